"""One run of a script: its options, directory, ports, threads and servers, and how it waits."""

import argparse
import contextlib
import os
import random
import shutil
import signal
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NoReturn, TypeVar

T = TypeVar("T")

REPOSITORY = Path(__file__).resolve().parents[2]
PATIENCE_S = 90
# Above the ports of the Rust tests and of ports.sh, and below those of outgoing connections.
PORT_BASES = range(28_000, 32_700, 100)


def fail(why: str) -> NoReturn:
    sys.exit(f"FAILED: {why}")


def until(what: str, find: Callable[[], T | None], limit_s: int = PATIENCE_S, pause_s: float = 0.05) -> T:
    """Returns the first result of `find` that is not false or empty."""
    deadline = time.monotonic() + limit_s
    while not (found := find()):
        if time.monotonic() > deadline:
            fail(f"not within {limit_s} s: {what}")
        time.sleep(pause_s)
    return found


def skip(what: str) -> None:
    print(f"skipped, not possible on this machine: {what}")
    with open(os.environ.get("SKIPPED_TESTS", os.devnull), "a") as skipped:
        print(f"{what}: not possible on this machine", file=skipped)


def count(what: str) -> None:
    """Says how much a scenario has tried. The record of the long stages keeps this line."""
    print(f"counted: {what}", flush=True)


def reserve_ports(stack: contextlib.ExitStack) -> int:
    """Returns the first of 99 ports. A listener on the next one keeps other runs away."""
    for base in PORT_BASES:
        with contextlib.suppress(OSError):
            stack.enter_context(socket.create_server(("127.0.0.1", base + 99)))
            # The nodes of a killed run may still be there.
            for port in range(base, base + 99):
                socket.create_server(("127.0.0.1", port)).close()
            return base
    fail("no free ports")


class Server(socketserver.ThreadingTCPServer):
    daemon_threads, request_queue_size = True, 64


class Run:
    """All that is started through a run ends with it."""

    def __init__(self, given: argparse.Namespace, root: Path, stack: contextlib.ExitStack) -> None:
        self.given, self.root, self.stack = given, root, stack
        self.port_base: int = given.port_base or reserve_ports(stack)
        self.began = time.monotonic()
        self.ended = threading.Event()  # Tells the threads to end.

    def say(self, what: str) -> None:
        print(f"{time.monotonic() - self.began:4.0f} s  {what}", flush=True)

    def outrigger(self, *words: str, variables: dict[str, str] | None = None) -> "subprocess.CompletedProcess[str]":
        """Runs a command. Its output is also written to commands.log."""
        command, began = [self.given.outrigger, *words], time.monotonic() - self.began
        environment = os.environ | (variables or {})
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        with (self.root / "commands.log").open("a") as log:
            when = f"{began:.1f} to {time.monotonic() - self.began:.1f} s"
            log.write(f"{when}: {' '.join(words)}\n{done.stdout}{done.stderr}")
        return done

    def save_program(self, name: str, text: str) -> list[str]:
        """Writes a state machine beside the helper file. Returns the flags that run it."""
        file = self.root / name
        file.parent.mkdir(exist_ok=True)
        if not file.with_name("outrigger.py").exists():
            shutil.copy(REPOSITORY / "examples/python/outrigger.py", file.parent)
        file.with_suffix(".new").write_text(text)
        file.with_suffix(".new").rename(file)
        return ["--", sys.executable, str(file)]

    def thread(self, work: Callable[..., object], *arguments: object) -> threading.Thread:
        thread = threading.Thread(target=work, args=arguments, daemon=True)
        thread.start()
        return thread

    def serve(self, handler: Callable[..., socketserver.BaseRequestHandler]) -> int:
        """Answers connections in threads of this process. Returns the port."""
        server = Server(("127.0.0.1", 0), handler)
        self.thread(server.serve_forever)
        return server.server_address[1]

    def start_server(
        self, name: str, command: list[str], is_ready: Callable[[], object], **variables: str
    ) -> "subprocess.Popen[bytes]":
        """Starts a program in the directory of the run. Its output goes to NAME.log."""
        program = os.path.abspath(shutil.which(command[0]) or fail(f"cannot find {command[0]}"))
        with (self.root / f"{name}.log").open("w") as log:
            server = self.stack.enter_context(subprocess.Popen(
                [program, *command[1:]], cwd=self.root, env=os.environ | variables,
                stdout=log, stderr=log,
            ))
        self.stack.callback(server.terminate)
        until(f"{name} is ready", lambda: server.poll() is not None or is_ready())
        if server.poll() is not None:
            fail(f"{name} has ended")
        return server


@contextlib.contextmanager
def running(given: argparse.Namespace, root: Path) -> Iterator[Run]:
    """Deletes the directory after a success. After a failure, shows the end of its logs."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.ExitStack() as stack:
        run = Run(given, root, stack)
        try:
            yield run
        except KeyboardInterrupt:
            sys.exit(130)
        except BaseException:
            for log in sorted(root.glob("*.log")):
                lines = log.read_text(errors="replace").splitlines()
                print(f"-- the end of {log}", *lines[-15:], sep="\n", flush=True)
            print(f"The logs stay in {root}", flush=True)
            raise
        finally:
            run.ended.set()
    shutil.rmtree(root)


def begin(
    parser: argparse.ArgumentParser, name: str, profile: str = "debug"
) -> contextlib.AbstractContextManager[Run]:
    """Adds the options of all scenarios, and reads the arguments."""
    parser.add_argument("--outrigger", default=f"target/{profile}/outrigger", help="the program")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="chooses faults")
    parser.add_argument("--port-base", type=int, help="the first of at most 70 ports [free ones]")
    given = parser.parse_args()
    if not shutil.which(given.outrigger):
        build = "cargo build --workspace" + (" --release" if profile == "release" else "")
        parser.error(f"{given.outrigger} does not exist. Build it: {build}")
    random.seed(given.seed)
    root = Path(tempfile.mkdtemp(prefix=f"{name}-"))
    print(f"seed {given.seed}, directory {root}", flush=True)
    return running(given, root)
