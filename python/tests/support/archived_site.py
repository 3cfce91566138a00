"""The nodes of a service that keeps its archive in a bucket."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from outrigger import AppClient
from support.cluster import harness
from support.s3_server import KEY_ID, SECRET, Server

# So a restore waits for 17 s, and not for 75.
LOOK_INTERVAL = "TEST_OF_OUTRIGGER_LOOK_INTERVAL_MS"
VALUE = "a-value-of-a-row"
PROGRAM = f"""
from outrigger import App, Transaction

app = App("notes", migrations={{"1": "CREATE TABLE notes (number INTEGER PRIMARY KEY, entry INTEGER, text TEXT); CREATE TABLE ballast (bytes BLOB)"}})

@app.command
def note(tx: Transaction, number: int) -> None:
    tx.sql("INSERT INTO notes VALUES (?, ?, '{VALUE}')", number, tx.index)

@app.command
def fill(tx: Transaction) -> None:
    numbers = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 4096)"
    tx.sql(numbers + " INSERT INTO ballast SELECT randomblob(1024) FROM n")

app.run()
"""


def read_of(pid: int, name: str) -> str:
    """Returns nothing for a process that has ended."""
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/{name}").read_text()
    return ""


def family(pid: int) -> list[int]:
    children = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, check=False).stdout
    return [pid, *(it for child in children.split() for it in family(int(child)))]


class Site:
    """The nodes of one service, and its prefix."""

    def __init__(self, stack: contextlib.ExitStack, s3: Server, prefix: str) -> None:
        # The paths of sockets are short.
        self.folder, self.base = (
            Path(stack.enter_context(tempfile.TemporaryDirectory())),
            harness.reserve_ports(stack),
        )
        self.stack, self.url, self.nodes = (
            stack,
            f"s3://backups/{prefix}",
            dict[int, subprocess.Popen[bytes]](),
        )
        self.acknowledged: list[float] = []
        self.patience_s = 180.0
        (self.folder / "app.py").write_text(PROGRAM)
        (self.folder / "credentials").write_text(
            f"[default]\r\naws_access_key_id = {KEY_ID}\r\naws_secret_access_key = {SECRET}\r\nendpoint_url = {s3.endpoint}\r\n"
        )
        self.plain = {
            name: value for name, value in os.environ.items() if not name.startswith("AWS_")
        } | {"HOME": str(self.folder), LOOK_INTERVAL: "2000"}
        self.variables = {
            "AWS_ACCESS_KEY_ID": KEY_ID,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_ENDPOINT_URL": s3.endpoint,
            "OUTRIGGER_ARCHIVE_KEY_FILE": "key",
        }
        assert "away from the machines" in self.run("new-key", "--archive", "key")

    def run(self, *words: str, code: int | None = 0, **variables: str) -> str:
        done = subprocess.run(
            ["outrigger", *words],
            cwd=self.folder,
            env=self.plain | self.variables | variables,
            capture_output=True,
            text=True,
            check=False,
        )
        assert code in (None, done.returncode) and SECRET not in done.stdout + done.stderr, (
            done.stdout + done.stderr
        )
        return done.stdout + done.stderr

    def ask(self, *words: str, node: int = 0) -> str:
        return self.run(f"--data=node{node}", *words, code=None)

    def command(self, node: int, *flags: str, verb: str = "node") -> list[str]:
        return [
            verb,
            f"node{node}",
            f"--port-base={self.base + 10 * node}",
            f"--name=node{node}",
            f"--archive={self.url}",
            "--archive-key-file=key",
            "--archive-credentials=credentials",
            "--raft-flags=--client-auth=remote",
            *flags,
            "--",
            sys.executable,
            "app.py",
        ]

    def launch(self, node: int, *flags: str) -> subprocess.Popen[bytes]:
        """An empty node begins a cluster, unless it joins one."""
        is_empty = not (self.folder / f"node{node}/raft").exists()
        with (self.folder / f"log{node}").open("a") as log:
            if is_empty and not any(it.startswith("--join") for it in flags):
                founding = ["outrigger", *self.command(node, *flags, verb="new-cluster")]
                subprocess.run(
                    founding, cwd=self.folder, env=self.plain, stdout=log, stderr=log, check=True
                )
            process = subprocess.Popen(
                ["outrigger", *self.command(node, *flags)],
                cwd=self.folder,
                env=self.plain,
                stdout=log,
                stderr=log,
            )
        self.nodes[node] = self.stack.enter_context(process)
        self.stack.callback(process.terminate)
        return process

    def start(self, node: int, *flags: str) -> None:
        process = self.launch(node, *flags)
        self.shows(
            lambda: (
                process.poll() is not None or self.ask("health", node=node).startswith("healthy")
            )
        )
        assert process.poll() is None, self.log(node)

    def start_archived(self, node: int, *flags: str) -> str:
        """Returns the id of its cluster."""
        self.start(node, *flags)
        self.shows(lambda: "Saved and tried" in self.log(node))
        return str(json.loads(self.ask("status", "--output=json", node=node))["cluster"])

    def join(self, node: int) -> None:
        """Adds a node to the cluster of node 0."""
        token = self.ask("token", "join").split()[0]
        self.start(node, "--join-token", token, f"--join=127.0.0.1:{self.base}")

    def leads(self, node: int) -> bool:
        return bool(json.loads(self.ask("status", "--output=json", node=node))["role"] == "leader")

    def log(self, node: int = 0) -> str:
        return (self.folder / f"log{node}").read_text()

    def shows(self, holds: Any) -> None:
        deadline = time.monotonic() + self.patience_s
        while not holds():
            assert time.monotonic() < deadline, [
                self.ask("status"),
                *(self.log(it)[-3000:] for it in self.nodes),
            ]
            time.sleep(0.1)

    def signal(self, node: int, sent: int) -> None:
        """Sends it to all processes of the node."""
        for pid in family(self.nodes[node].pid):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, sent)

    def kill(self, node: int) -> None:
        """As a loss of power does: no process of the node can finish anything."""
        processes = family(self.nodes[node].pid)
        for sent in signal.SIGSTOP, signal.SIGKILL:
            for pid in processes:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, sent)
        self.nodes[node].wait()
        names = f"{self.folder}/node{node} |--data-dir node{node} .*--port-base {self.base + 10 * node} "
        self.shows(
            lambda: (
                subprocess.run(
                    ["pgrep", "-f", "--", names], capture_output=True, check=False
                ).returncode
                and not any(read_of(pid, "cmdline") for pid in processes)
            )
        )

    @contextlib.contextmanager
    def load(self, *, ends_badly: bool = False) -> Iterator[None]:
        """Each write must succeed, unless the only node is ended meanwhile."""
        ended, failures = threading.Event(), list[Exception]()

        def write() -> None:
            with contextlib.closing(
                AppClient(
                    ",".join(f"127.0.0.1:{self.base + 10 * it + 3}" for it in range(3)),
                    3 if ends_badly else 120,
                )
            ) as client:
                while not ended.wait(0.02) and (ends_badly or not failures):
                    try:
                        client._exchange(
                            False,
                            f'note {{"number": {len(self.acknowledged)}}}',
                            {"Idempotency-Key": f"{len(self.acknowledged)}"},
                        )
                        self.acknowledged.append(time.time())
                    except Exception as error:  # noqa: BLE001
                        failures.append(error)

        (writer := threading.Thread(target=write)).start()
        try:
            yield
        finally:
            ended.set()
            writer.join()
        assert ends_badly or not failures

    def await_writes(self, count: int = 20) -> None:
        wanted = len(self.acknowledged) + count
        self.shows(lambda: len(self.acknowledged) >= wanted)

    def rows(self, *place: str, select: str = "SELECT number, entry FROM notes") -> list[list[int]]:
        return list(
            json.loads(
                next(
                    it
                    for it in self.run(*place, "sql", "--output=json", select).splitlines()
                    if it[0] == "{"
                )
            )["rows"]
        )
