"""The dry run of an upgrade, where the tables or their log are large."""

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support.billing import Billing

pytestmark = pytest.mark.first_python

# More than a dry run repeats.
MEGABYTES = 140
COMMANDS = """
@app.command
def fill(tx: Transaction) -> None:
    tx.sql("INSERT INTO notes VALUES (zeroblob(1000000))")

@app.command
def ignore(tx: Transaction, text: str) -> None:
    pass

app.run()"""
WITH_COMMANDS = ("app.run()", COMMANDS)


def test_newest_command_of_a_long_log_is_tried(tmp_path: Path) -> None:
    it = Billing(tmp_path)
    it.write(WITH_COMMANDS)
    with it.running(1, "--raft-flags=--snapshot-floor-mib=1024"):
        for _ in range(MEGABYTES):
            it.call("ignore", text="x" * 1_000_000)
        it.call("note", text="newest")
        it.write(WITH_COMMANDS, ('return "old"', 'raise KeyError("a bug")'))
        said = it.outrigger("upgrade", code=1)
        assert "too long to repeat" in said
        assert "a bug" in said


def test_dry_run_does_not_repeat_the_growth_of_the_tables(tmp_path: Path) -> None:
    it = Billing(tmp_path)
    it.write(WITH_COMMANDS)
    with it.running():
        for _ in range(MEGABYTES):
            it.call("fill")
        saved = int(re.findall(r"entry (\d+)", it.outrigger("snapshot"))[0])
        with ThreadPoolExecutor(8) as clients:
            list(clients.map(lambda _: it.call("note", text="x"), range(1000)))
        it.write(WITH_COMMANDS, ("import uuid", "import uuid  # Changed."))
        assert f"Commands before entry {saved + 1} were not compared" in it.outrigger("upgrade")
