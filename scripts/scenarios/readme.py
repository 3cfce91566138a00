#!/usr/bin/env python3
"""Types the lines of README.md into a shell, in a copy of this repository, as a new user does.

Each line must succeed, and its comment is its answer: the last line of its output, perhaps followed by
a colon and a remark. Only the lines in NOT_RUN are left out. python/tests/test_manual.py compares the block
of Python with the example that these lines run.

A wheel of --outrigger stands in for the build of `pip install .`. Needs curl, the Python package msgspec,
and a network namespace, because the lines use the default ports, and the only cluster that they see.
"""

import argparse
import importlib.metadata
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path
from typing import NamedTuple

from harness.manual import BLOCK
from harness.namespaces import NETWORK, enter, has_own_network
from harness.run import REPOSITORY, Run, fail, running, skip

NOT_RUN = {
    "$EDITOR outrigger.toml": "it names hosts; deploy.py does that",
    "outrigger deploy": "it needs hosts; deploy.py runs it",
    "docker-compose up --scale worker=N": "it needs Docker; e2e-docker.sh runs it",
}
INSTALL = "pip install ."
COMMANDS = ("outrigger", "raft-client")
DEFAULT_PORT_BASE = 6000
PATIENCE_S = 300
BUILD_PATIENCE_S = 7200


class Line(NamedTuple):
    command: str
    comment: str


# A user combines two blocks. The first node has the default endpoint of `raft-client`.
AFTERWARDS = [
    Line("outrigger kill 1 && raft-client GET key", "value"),
    Line("! raft-client status --timeout-ms 2000", ""),  # It asks about that very node.
    Line("! raft-client log-filter --timeout-ms 2000", ""),
    Line("raft-client status --all", ""),
]


def read_lines(text: str) -> list[Line]:
    blocks = BLOCK.findall(text)
    if 2 * len(blocks) != len(re.findall("```|~~~", text)):
        fail("README.md has a block that is not recognized")

    lines = []
    for language, block in blocks:
        if language == "sh":
            for line in filter(str.strip, block.splitlines()):
                command, _, comment = line.partition("  # ")
                lines.append(Line(command.strip(), comment))
        elif language != "python":
            fail(f"nothing runs this block of {language!r}:\n{block}")

    if stale := NOT_RUN.keys() - {line.command for line in lines}:
        fail(f"README.md no longer has these lines of NOT_RUN: {stale}")
    if INSTALL not in lines[0].command:
        fail(f"the first line of README.md lacks `{INSTALL}`")
    return lines


def pack_installed(name: str, directory: Path) -> None:
    """Makes a wheel of a library of this Python, because the namespace reaches no registry."""
    library = importlib.metadata.distribution(name)
    tag = re.findall(r"(?m)^Tag: (.*)", library.read_text("WHEEL") or "")[0]
    with zipfile.ZipFile(directory / f"{name}-{library.version}-{tag}.whl", "w") as wheel:
        for file in library.files or ():
            if file.suffix != ".pyc":
                wheel.writestr(str(file), file.read_binary())


def make_wheels(run: Run) -> str:
    """Returns the command that takes the place of INSTALL."""
    wheels = run.root / "wheels"
    wheels.mkdir()
    pack_installed("msgspec", wheels)

    # Its symbols would take long to compress.
    executable = run.root / "stripped"
    subprocess.check_call(["strip", "-o", executable, run.given.outrigger])
    version = re.findall(r"\d+\.\d+\.\d+", run.outrigger("--version").stdout)[0]
    script = REPOSITORY / "packaging/wheel.py"
    subprocess.check_output([sys.executable, script, executable, version, wheels])
    return f"pip install --no-index --find-links {shlex.quote(str(wheels))} outrigger-db"


def variables_of_new_user(root: Path) -> dict[str, str]:
    """Nothing of ours is installed, and `python3` is this Python without its libraries."""
    own = root / "bin"
    own.mkdir()
    (own / "python3").symlink_to(os.path.realpath(sys.executable))
    others = [
        directory
        for directory in os.get_exec_path()
        if not Path(directory).resolve().is_relative_to(REPOSITORY)
        and not any(shutil.which(name, path=directory) for name in COMMANDS)
    ]

    kept = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("OUTRIGGER_", "PYTHON", "VIRTUAL_ENV", "CARGO_TARGET_DIR"))
    }
    return kept | {"PATH": os.pathsep.join([str(own), *others])}


class Shell:
    """Each line gets the directory and the variables that the line before has left."""

    def __init__(self, run: Run) -> None:
        self.run = run
        self.clone = run.root / "clone"
        self.clusters = run.root / "tmp"

        ignored = shutil.ignore_patterns("target", ".git", ".venv", "__pycache__", ".*_cache")
        shutil.copytree(REPOSITORY, self.clone, symlinks=True, ignore=ignored)
        self.clusters.mkdir()
        places = {"PWD": str(self.clone), "TMPDIR": str(self.clusters)}
        self.variables = variables_of_new_user(run.root) | places

    def type(self, command: str) -> str:
        """Returns the last line of the output."""
        kept = self.run.root / "variables"
        # With `set -e`, bash would go on after a failure before `&&`.
        script = f'{{ {command}\n}} && env -0 >"$0"'
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-c", script, kept],
            cwd=self.variables["PWD"],
            env=self.variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=BUILD_PATIENCE_S if INSTALL in command else PATIENCE_S,
            check=False,
        )
        with (self.run.root / "commands.log").open("a") as log:
            print(f"$ {command}\n{done.stdout}{done.stderr}", file=log)
        if done.returncode != 0:
            fail(f"`{command}` has ended with {done.returncode}")

        self.variables = dict(pair.split("=", 1) for pair in kept.read_text().split("\0") if pair)
        return done.stdout.strip().rpartition("\n")[2]

    def stop_clusters(self) -> None:
        """The README leaves its last cluster running, for a look at the page."""
        outrigger = self.clone / ".venv/bin/outrigger"
        for directory in self.clusters.glob("outrigger*"):
            command = [str(outrigger), "stop", "--data", str(directory)]
            subprocess.run(command, capture_output=True, timeout=PATIENCE_S, check=False)


def follow(run: Run, lines: list[Line]) -> None:
    install = INSTALL if run.given.build else make_wheels(run)
    shell = Shell(run)
    run.stack.callback(shell.stop_clusters)

    for line in lines:
        if line.command in NOT_RUN:
            run.say(f"not run, because {NOT_RUN[line.command]}: {line.command}")
            continue
        answer = shell.type(line.command.replace(INSTALL, install))
        if line.comment and not f"{line.comment}: ".startswith(f"{answer}: "):
            fail(f"`{line.command}` answers {answer}, but its comment is {line.comment}")
        run.say(line.command)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--outrigger", default="target/debug/outrigger", help="the program")
    source.add_argument(
        "--build",
        action="store_true",
        help=f"run `{INSTALL}` as printed, in this machine's network, which must have no other cluster",
    )
    parser.set_defaults(port_base=DEFAULT_PORT_BASE)
    given = parser.parse_args()
    lines = read_lines((REPOSITORY / "README.md").read_text())

    if given.build:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", DEFAULT_PORT_BASE + 3)) == 0:
                fail("a node has the default ports, and the README would kill it")
    elif not shutil.which(given.outrigger):
        parser.error(f"{given.outrigger} does not exist. Build it: cargo build --workspace")
    elif not has_own_network():
        if shutil.which("unshare"):
            as_root = ["--map-root-user"] if os.geteuid() else []
            enter("network", ["--mount", "--net", *as_root], NETWORK, "true")
        skip("the lines of the README, in a network namespace")
        return

    with running(given, Path(tempfile.mkdtemp(prefix="readme-"))) as run:
        follow(run, lines + AFTERWARDS)


if __name__ == "__main__":
    main()
