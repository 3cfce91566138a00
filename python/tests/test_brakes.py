"""`pause`, `resume`, `rollback`, and the effects around a restore, on real nodes."""

import contextlib
import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support.billing import NOTES, Billing
from support.cluster import harness
from support.judge_node import until

from outrigger import InvalidValue, Unavailable

pytestmark = pytest.mark.first_python


@pytest.fixture
def port() -> Iterator[int]:
    """For a cluster that starts twice, and must find its ports again."""
    with contextlib.ExitStack() as stack:
        yield harness.reserve_ports(stack)


STATES = "SELECT state FROM outrigger_workflows ORDER BY id"


def eventually(check: Callable[[], object]) -> None:
    def holds() -> bool:
        try:
            check()
        except AssertionError:
            time.sleep(0.05)
            return False
        return True

    until(holds)


def test_pause_holds_each_kind_of_work_over_a_failover_and_an_upgrade(tmp_path: Path) -> None:
    it = Billing(tmp_path)
    with it.running(3):
        assert "has no function" in it.outrigger("pause", "chrage", code=1)
        for name in ["note", "remind", "charge"]:
            assert "Success" in it.outrigger("pause", name)
        assert "Nothing was changed" in it.outrigger("pause", "note")
        it.outrigger("transfer")
        it.write(('return "old"', 'return "new"'))
        it.outrigger("upgrade")
        with pytest.raises(Unavailable, match="paused"):
            it.call("note", text="refused")
        it.call("pay", order=1, cents=5)
        it.call("order", number=2)
        it.call("plan")
        it.shows(NOTES, "unpaused")
        [give_up_ms] = it.column("SELECT give_up_ms FROM outrigger_effects")
        assert "until `resume remind`" in it.outrigger("timers")
        assert "paused" in it.outrigger("effects").splitlines()[1]
        assert "has paused the function charge" in it.outrigger("status", "--check", code=1)
        assert "pauses the function note" in it.outrigger("log")
        assert "Still paused" in it.outrigger("resume", "nite", code=1)

        it.outrigger("pause", "--effects")
        it.outrigger("pause", "fulfil")
        for name in ["note", "remind", "charge"]:
            it.outrigger("resume", name)
        it.shows(NOTES, "timer", "unpaused")
        assert it.column("SELECT give_up_ms FROM outrigger_effects") > [give_up_ms]
        assert it.charges() == []
        it.outrigger("resume", "fulfil")
        it.outrigger("resume", "--effects")
        it.call("go", number=2)
        it.shows(STATES, "done")
        until(lambda: len(it.charges()) == 2)
        assert "Cancel or drop" not in it.outrigger("workflows", "delete", "order/2")
        assert (
            it.column("SELECT 1 FROM outrigger_steps UNION SELECT 1 FROM outrigger_workflows") == []
        )
        it.outrigger("sql", "--write", "DELETE FROM notes")
        assert ": `sql --write`" in it.outrigger("log")
        assert "outrigger_" not in it.outrigger("log", "--table=notes")
        eventually(lambda: it.outrigger("status", "--check"))


def test_rollback_bars_the_bad_files_and_keeps_the_workflows_that_do_not_fit(
    tmp_path: Path, port: int
) -> None:
    it = Billing(tmp_path, port)
    bad = [
        ('return "old"', 'return "bad"'),
        (
            "    await flow.receive(Go)",
            '    if flow.changed("more"):\n        await flow.call(plan)\n    await flow.receive(Go)',
        ),
    ]
    with it.running(3):
        assert "no earlier version" in it.outrigger("rollback", code=1)
        it.call("order", number=1)
        it.write(*bad)
        assert "rollback" in it.outrigger("upgrade")
        it.call("order", number=2)
        assert "does not remember" in it.outrigger("rollback", "--to=0123456789abcdef", code=1)
        assert "no majority" in it.outrigger("rollback", "--to=0123456789abcdef", "--force", code=1)
        it.outrigger("kill", "node3")
        barred = json.loads(it.outrigger("rollback", "--output=json"))["rolled_back"]
        assert "was rolled back" in it.outrigger("rollback", f"--to={barred}", "--force", code=1)
        assert it.call("note", text="x") == "old"
        assert "Nothing was changed" in it.outrigger("rollback")
        it.outrigger("start", "node3")
        it.shows(STATES, "running", "failed")
        until(lambda: "order/2" in it.outrigger("status", "--check", code=1))
        assert "is rolled back to" in it.outrigger("log")
        it.outrigger("snapshot")
    with it.running(3, code=1):
        eventually(lambda: it.outrigger("health", "--rollout"))
        until(lambda: "was rolled back" in it.outrigger("status"))
        assert it.call("note", text="x") == "old"
        it.write(*bad, ('(text TEXT)"}', '(text TEXT)", "2": "CREATE TABLE more (n)"}'))
        it.outrigger("upgrade")
        it.call("go", number=1)
        it.call("go", number=2)
        it.shows(STATES, "done", "done")
        assert "lacks the migration 2" in it.outrigger("rollback", code=1)
        assert "The tables keep the migration 2" in it.outrigger("rollback", "--force")
        assert it.call("note", text="x") == "old"
        assert "was rolled back" in it.outrigger("upgrade", code=1)
        it.outrigger("upgrade", "--force")
        assert it.call("note", text="x") == "bad"


@contextlib.contextmanager
def without_a_leader(it: Billing) -> Iterator[None]:
    """Freezes `raft` on two of three nodes."""
    rows = [row.split() for row in it.outrigger("ps").splitlines()]
    frozen = [int(row[2]) for row in rows if row[1:2] == ["raft"] and row[0] != "node1"]
    with contextlib.ExitStack() as stack:
        for pid in frozen:
            os.kill(pid, signal.SIGSTOP)
            stack.callback(os.kill, pid, signal.SIGCONT)
        eventually(lambda: assert_no_leader(it))
        yield


def assert_no_leader(it: Billing) -> None:
    """A leader would refuse this rollback for its version."""
    said = it.outrigger("rollback", "--to=0123456789abcdef", "--timeout-ms=2000", code=1)
    assert "not the leader" in said


def test_commands_of_an_operator_wait_for_the_end_of_an_election(tmp_path: Path) -> None:
    it = Billing(tmp_path)
    commands = [
        ["rollback"],
        ["pause", "--effects"],
        ["sql", "--write", "INSERT INTO notes VALUES ('by hand')"],
    ]
    with it.running(3), ThreadPoolExecutor() as pool:
        it.write(('return "old"', 'return "bad"'))
        it.outrigger("upgrade")

        with without_a_leader(it):
            runs = [pool.submit(it.outrigger, *words, "--timeout-ms=60000") for words in commands]
            # It has begun later, so the others have found no leader either.
            assert_no_leader(it)

        for run in runs:
            assert "Success" in run.result()
        assert it.column(NOTES) == ["by hand"]
        assert it.call("note", text="x") == "old"


def test_restore_lists_later_effects_and_lets_single_ones_go(tmp_path: Path) -> None:
    old, archive = Billing(tmp_path), str(tmp_path / "archive")
    with old.running():
        saver = subprocess.Popen(
            ["outrigger", f"--data={tmp_path / 'data'}", "save", "--archive", archive]
        )
        try:
            until(lambda: "rchive" in old.outrigger("status"))
            old.outrigger("pause", "charge")
            for order in [1, 2, 3]:
                old.call("pay", order=order, cents=5)
            with pytest.raises(Exception, match="has had this key"):
                old.call("pay", order=1, cents=6)
            [moment] = old.column("SELECT entry FROM outrigger_position")
            old.outrigger("resume", "charge")
            old.call("pay", order=4, cents=5)
            old.shows("SELECT count(*) FROM outrigger_effects", 0)
            old.call("note", text="last")
            until(lambda: '"last"' in old.outrigger("log", "--archive", archive))
        finally:
            saver.terminate()
            saver.wait()
    before = old.charges()
    (tmp_path / "data").rename(tmp_path / "lost")
    with old.running(1, "--load", archive, "--until", str(moment)):
        listed = old.outrigger("effects")
        assert "charge: 4 done" in listed
        assert listed.count("held; done in the old cluster") == 3
        later = [
            json.loads(line)
            for line in old.outrigger("effects", "after-restore", "--format=jsonl").splitlines()[:4]
        ]
        assert sorted(it["id"] for it in later) == sorted(it[0] for it in before)
        assert "knows of no backup" in old.outrigger("status", "--check", code=1)
        first, second, _ = [
            it["id"] for it in json.loads(old.outrigger("effects", "--output=json"))["effects"]
        ]
        assert "paused" in old.outrigger("effects", "release", first, code=1)
        old.outrigger("resume", "charge")
        old.outrigger("effects", "release", first)
        old.outrigger("effects", "drop", second)
        old.shows("SELECT count(*) FROM outrigger_effects", 1)

        # The bank knows both keys from the old cluster, which has had the second one only after the moment.
        for order in 2, 4:
            with pytest.raises(InvalidValue, match="other arguments"):
                old.call("pay", order=order, cents=6)
        assert "--old-cluster-is-off" in old.outrigger("effects", "resume", code=1)
        old.outrigger("effects", "resume", "--old-cluster-is-off")
        old.call("pay", order=4, cents=5)
        old.call("pay", order=5, cents=5)
        old.shows("SELECT count(*) FROM outrigger_effects", 0)
        assert [it[1] for it in old.charges()[4:]] == ["5"]

        [key] = [it["id"] for it in later if json.loads(it["args"])["order"] == 4]
        old.outrigger("effects", "free-key", key)
        old.call("pay", order=4, cents=6)
        until(lambda: len(old.charges()) == 6)
        old.outrigger("save", backup := str(tmp_path / "backup"))
        old.outrigger("purge")
        assert old.column("SELECT count(args) + count(outcome) FROM outrigger_later_effects") == [0]

    # The next restore does not ask to settle them again, but repeats none of them.
    (tmp_path / "data").rename(tmp_path / "lost-too")
    with old.running(3, "--load", backup):
        assert (
            json.loads(old.outrigger("effects", "after-restore", "--output=json"))["effects"] == []
        )
        old.outrigger("effects", "resume", "--old-cluster-is-off")
        old.call("pay", order=1, cents=5)
        old.shows("SELECT count(*) FROM outrigger_effects", 0)
        assert len(old.charges()) == 6


def test_dry_run_meets_earlier_data_and_names_what_it_has_not_tried(tmp_path: Path) -> None:
    it = Billing(tmp_path)
    with it.running():
        it.write(('return "old"', 'return "new"'))
        assert "yes, in" not in it.outrigger("upgrade", "--dry-run")
        it.call("order", number=1)
        assert re.search("fulfil +workflow +not to its end", it.outrigger("upgrade", "--dry-run"))
        it.call("go", number=1)
        it.shows(STATES, "done")
        it.outrigger("snapshot")
        it.write(("charge, number, 100", "charge, number, 10000"))
        for _ in range(3):
            said = it.outrigger("upgrade", "--dry-run")
            assert "1 entry plans other effects" in said
            assert re.findall(r"(\w+) +command +no:", said) == ["pay", "plan"]
        it.write(("def go(", "def proceed("))
        assert "It refuses each call of go" in it.outrigger("upgrade", code=1)
        slow = "CREATE TABLE more AS WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500000) SELECT max(i) AS i FROM n"
        it.call("plan")
        it.shows(NOTES, "step", "timer", "unpaused")
        it.write(
            ('(text TEXT)"}', f'(text TEXT)", "2": "{slow}"}}'),
            ('note(tx, "unpaused")', 'tx.sql("DELETE FROM ntoes")'),
        )
        assert "no such table: ntoes" in it.outrigger("upgrade", code=1)
        it.outrigger("purge")
        it.write(('return "old"', 'return "new"'))
        assert re.search("go +command +no:.*\nnote +command +no:", it.outrigger("upgrade"))
