"""What a limit has stopped comes back by itself, and no cache takes the room."""

import contextlib
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.error import HTTPError, URLError
from urllib.request import urlopen

import pytest
from support.cluster import dev, harness

pytestmark = pytest.mark.first_python

PROGRAM = """
import pathlib, time
from outrigger import App, Reader, Transaction

app = App("notes", {"1": "CREATE TABLE notes (id INTEGER PRIMARY KEY, text BLOB)"})

@app.command
def edit(tx: Transaction, number: int) -> None:
    # Each other note is a new row, which needs room in the WAL, and later in the file.
    values = number if number % 2 else 0, number % 10
    tx.sql("REPLACE INTO notes VALUES (?, printf('%.2000000c', char(48 + ?)))", *values)

@app.query
def report(db: Reader, folder: str) -> None:
    db.sql("SELECT count(*) FROM notes")
    pathlib.Path(folder, "begun").touch()
    while not pathlib.Path(folder, "end").exists():
        time.sleep(0.05)

@app.query
def among(db: Reader, length: int) -> int:
    return db.one(int, "SELECT count(*) FROM notes WHERE id IN (?)", [*range(length)])

@app.query
def long_statement(db: Reader, number: int) -> int:
    return db.one(int, f"SELECT length(:name || '{'a' * 1_000_000}{number}')", {"name": ""})

app.run()
"""


def post(address: str, route: str, **arguments: Any) -> int:
    try:
        with urlopen(f"http://{address}/v1/{route}", json.dumps(arguments).encode()) as answer:
            return int(answer.status)
    except HTTPError as error:
        return error.code
    except URLError:
        return 0


def memory_mib(folder: Path) -> int:
    """Of the state machine and the processes of its program."""
    table = subprocess.check_output(["outrigger", f"--data={folder / 'data'}", "ps"], text=True)
    (pid,) = re.findall(r"state-machine +(\d+)", table)
    sizes = subprocess.check_output(["ps", "-o", "rss=", "--pid", pid, "--ppid", pid], text=True)
    return sum(map(int, sizes.split())) >> 10


def test_long_statements_do_not_fill_the_memory(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(PROGRAM)
    with dev(tmp_path, tmp_path / "app.py") as (address, _):
        assert post(address, "query/among", length=30_000) == 200
        before_mib = memory_mib(tmp_path)
        for number in range(60):
            assert post(address, "query/among", length=30_001 + number) == 200
            assert post(address, "query/long_statement", number=number) == 200
        assert memory_mib(tmp_path) - before_mib < 80


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[tuple[str, int]]:
    """Yields the address of a node, and a process that sees its disk."""
    (tmp_path / "app.py").write_text(PROGRAM)
    (tmp_path / "disk").mkdir()
    on_small_disk = ["unshare", "--mount", "sh", "-c"]
    on_small_disk += ['mount -t tmpfs -o size=300m tmpfs disk && exec "$@"', "sh"]
    if subprocess.run([*on_small_disk, "true"], cwd=tmp_path, check=False).returncode:
        pytest.skip("a small disk: only root can mount one")

    with contextlib.ExitStack() as stack:
        base = harness.reserve_ports(stack)
        start = ["outrigger", "dev", "--data=disk/data", "--nodes=1", f"--port-base={base}"]
        start += ["--", sys.executable, "app.py"]
        log = tmp_path / "log"
        output = stack.enter_context(log.open("w"))
        node = subprocess.Popen([*on_small_disk, *start], cwd=tmp_path, stdout=output)
        stack.enter_context(node)
        stack.callback(node.terminate)
        harness.until("the cluster is ready", lambda: "Leader" in log.read_text())
        yield f"127.0.0.1:{base + 3}", node.pid


def test_writes_resume_when_the_report_that_has_filled_the_disk_has_ended(
    small_disk: tuple[str, int], tmp_path: Path
) -> None:
    address, _ = small_disk
    with ThreadPoolExecutor() as threads:
        threads.submit(post, address, "query/report", folder=str(tmp_path))
        try:
            harness.until("the report reads", (tmp_path / "begun").exists)
            assert 507 in (post(address, "call/edit", number=number) for number in range(1, 400))
        finally:
            (tmp_path / "end").touch()
    harness.until("writes resume", lambda: post(address, "call/edit", number=0) == 200)


def test_state_machine_that_has_started_on_a_full_disk_comes_back(
    small_disk: tuple[str, int],
) -> None:
    address, pid = small_disk

    def shell(line: str) -> str:
        command = ["nsenter", "--mount", "--wd", f"--target={pid}", "sh", "-c", line]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    outrigger, fill = "outrigger --data=disk/data", "cat /dev/zero >>disk/filler"
    assert post(address, "call/edit", number=0) == 200
    shell(f"{outrigger} stop 1 state-machine")
    # `raft` gives its reserve up, so the filler goes on.
    has_reserve = f"{fill}; ls disk/data/node1/raft"
    harness.until("raft has no reserve left", lambda: "reserve" not in shell(has_reserve))

    # That is enough for the process to start, but not for the index of the WAL.
    shell(f"{fill}; truncate --size=-20K disk/filler; {outrigger} start 1 state-machine")
    harness.until("the tables fail", lambda: "ended before" in shell(f"{outrigger} ps"))

    shell("rm disk/filler")
    harness.until("writes resume", lambda: post(address, "call/edit", number=0) == 200)
