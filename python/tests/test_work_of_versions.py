"""The work of a version, and what a pause, a hold or a restart must keep, on a real node."""

import contextlib
import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.billing import NOTES, Billing
from support.cluster import harness
from support.judge_node import until

from outrigger import Refused

pytestmark = pytest.mark.first_python

PROGRAM = """
import os, signal
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from outrigger import App, Effect, Flow, Outcome, Transaction

app = App("billing", migrations={"1": "CREATE TABLE notes (text TEXT)"})
CENTS = 9

@dataclass
class Go:
    pass

@app.command
def note(tx: Transaction, text: str) -> None:
    tx.sql("INSERT INTO notes VALUES (?)", text)

@app.effect(key=lambda invoice, **_: invoice[:20], at_once=8)
def charge(effect: Effect, invoice: str, cents: int) -> None:
    with open(Path(FOLDER, "bank"), "a") as bank:
        bank.write(f"{effect.id} {invoice} {cents}\\n")

@app.timer
def collect(tx: Transaction, invoice: str, cents: int) -> None:
    note(tx, "collected " + invoice[:20])
    tx.effect(charge, invoice, cents)

@app.workflow
async def dun(flow: Flow, invoice: str, cents: int) -> None:
    await flow.receive(Go)
    await flow.effect(charge, invoice, cents)

@app.workflow
async def renew(flow: Flow, invoice: str) -> None:
    await flow.receive(Go)
    await flow.effect(charge, invoice, CENTS)

@app.workflow
async def parent(flow: Flow, invoice: str) -> None:
    await flow.child(child, invoice)

@app.workflow
async def child(flow: Flow, invoice: str) -> None:
    await flow.receive(Go)
    await flow.effect(charge, invoice, CENTS)

@app.command
def bill(tx: Transaction, way: str, invoice: str, delay_s: int = 3600) -> None:
    if way == "effect":
        tx.effect(charge, invoice, CENTS)
    elif way == "timer":
        tx.after(timedelta(seconds=delay_s), collect, invoice, CENTS)
    elif way == "workflow":
        tx.start(dun, invoice, CENTS, id=invoice[:20])
    else:
        tx.start({"renewal": renew, "family": parent}[way], invoice, id=invoice)

@app.command
def go(tx: Transaction, id: str) -> None:
    tx.send(id, Go())

@app.effect(tries=1)
def mail(effect: Effect, to: str) -> None:
    if to == "killed":
        os.kill(os.getpid(), signal.SIGKILL)
    raise ValueError(f"the mailbox of {to} is full")

@app.outcome(mail)
def mailed(tx: Transaction, outcome: Outcome[None], to: str) -> None:
    note(tx, f"{to}: {outcome.error}")

@app.effect(give_up_after=timedelta(seconds=5))
def call_up(effect: Effect) -> None:
    if not (tried := Path(FOLDER, "tried")).exists():
        tried.touch()
        raise ConnectionError("busy")

@app.outcome(call_up)
def called_up(tx: Transaction, outcome: Outcome[None]) -> None:
    note(tx, outcome.error or "reached")

@app.command
def contact(tx: Transaction, to: str | None = None) -> None:
    tx.effect(mail, to) if to else tx.effect(call_up)

app.run()
"""
BAD = ("CENTS = 9", "CENTS = 900")
ROLLED_BACK = "--version=rolled-back"
WAYS = ["effect", "timer", "workflow"]
EFFECTS = "SELECT count(*) FROM outrigger_effects"
STATES = "SELECT state FROM outrigger_workflows ORDER BY id"
EACH_SECOND = "* * * * * *"
SELDOM = "0 3 29 2 *"


class Service(Billing):
    def write(self, *changes: tuple[str, str]) -> None:
        text = PROGRAM.replace("FOLDER", repr(str(self.folder)))
        for old, new in changes:
            assert old in text
            text = text.replace(old, new)
        (self.folder / "app.py").write_text(text)

    def json(self, *words: str) -> Any:
        return json.loads(self.outrigger(*words, "--output=json"))

    def force(self, *changes: tuple[str, str]) -> None:
        self.write(*changes)
        self.outrigger("upgrade", "--force")

    def bill_in_each_way(self, prefix: str) -> None:
        for way in WAYS:
            self.call("bill", way=way, invoice=f"{prefix}-{way}")

    def has_charged(self, *wanted: str) -> None:
        """Waits until no effect is left that could add to the charges."""
        self.shows(EFFECTS, 0)
        assert self.charged() == sorted(wanted)

    def charged(self) -> list[str]:
        return sorted(" ".join(it[1:]) for it in self.charges())

    def key_is_free(self, invoice: str) -> bool:
        try:
            self.call("bill", way="effect", invoice=invoice)
        except Refused as error:
            assert "effects free-key" in str(error)
            return False
        return True


def schedule(rule: str, body: str = 'note(tx, "digest")') -> tuple[str, str]:
    function = f"@app.every({rule!r})\ndef digest(tx: Transaction) -> None:\n    {body}\n"
    return "app.run()", function + "app.run()"


def invoices(items: list[dict[str, str]]) -> list[str]:
    return sorted(json.loads(it["args"])["invoice"] for it in items)


@pytest.fixture
def stopped(tmp_path: Path) -> Iterator[Service]:
    """It finds its ports again at each start."""
    with contextlib.ExitStack() as stack:
        yield Service(tmp_path, harness.reserve_ports(stack))


@pytest.fixture
def it(stopped: Service) -> Iterator[Service]:
    with stopped.running():
        yield stopped


# --- Select, hold and drop -----------------------------------------------------------------------


def test_lists_and_drop_take_only_the_work_of_their_version(it: Service) -> None:
    it.outrigger("pause", "--effects")
    it.bill_in_each_way("before")
    it.force(BAD)
    it.bill_in_each_way("bad")
    rollback = it.json("rollback")
    it.bill_in_each_way("after")

    def listed(version: str) -> list[str]:
        effects, timers, workflows = (
            it.json(kind, f"--version={version}")[kind]
            for kind in ["effects", "timers", "workflows"]
        )
        return invoices(effects + timers) + sorted(each["id"] for each in workflows)

    bad = [f"bad-{way}" for way in WAYS]
    good = sorted(f"{prefix}-{way}" for prefix in ["before", "after"] for way in WAYS)
    assert listed("rolled-back") == listed(rollback["rolled_back"]) == bad
    assert sorted(listed(rollback["version"])) == good

    assert "Nothing was changed" in it.outrigger("drop", ROLLED_BACK)
    shown = it.json("drop", ROLLED_BACK)
    assert listed("rolled-back") == bad
    assert it.column(STATES) == ["running"] * 3
    assert not it.key_is_free("bad-effect")

    assert it.json("drop", ROLLED_BACK, "--all", "--yes") == shown | {"maybe_sent": []}
    assert it.json("drop", ROLLED_BACK) == {"workflows": [], "effects": [], "timers": []}
    assert it.column(STATES) == ["running", "dropped", "running"]
    assert sorted(listed(rollback["version"])) == good
    it.outrigger("resume", "--effects")
    it.has_charged("before-effect 9", "after-effect 9")


def test_drop_refuses_without_names_and_spares_the_functions_that_are_not_named(
    it: Service,
) -> None:
    it.outrigger("pause", "--effects")
    it.force(BAD)
    it.bill_in_each_way("bad")
    it.outrigger("rollback")
    shown = it.json("drop", ROLLED_BACK)

    refusal = it.outrigger("drop", ROLLED_BACK, "--yes", code=1)
    assert all(word in refusal for word in ["--name", "--all", "charge", "collect", "dun"])
    for choice in ["--all", "--name=charge"]:
        assert "Nothing was changed" in it.outrigger("drop", ROLLED_BACK, choice)
    assert it.json("drop", ROLLED_BACK) == shown

    it.outrigger("drop", ROLLED_BACK, "--name=charge,dun", "--yes")
    left = it.json("drop", ROLLED_BACK)
    assert left["workflows"] == left["effects"] == []
    assert invoices(left["timers"]) == ["bad-timer"]


def test_version_that_never_ran_is_refused(it: Service) -> None:
    it.call("bill", way="timer", invoice="ann")
    for command in ["workflows", "effects", "timers", "pause", "resume", "drop --all --yes"]:
        never = it.outrigger(*command.split(), "--version=0123456789abcdef", code=1)
        assert "has run no entry" in never
        assert "no version was rolled back" in it.outrigger(*command.split(), ROLLED_BACK, code=1)
    assert it.json("timers")["waiting_count"] == 1


def test_pause_of_a_version_holds_only_its_work_also_over_a_restart(stopped: Service) -> None:
    it = stopped

    def only_other_work_goes_on(*earlier: str, prefix: str) -> list[str]:
        it.call("bill", way="effect", invoice=f"{prefix}-effect")
        it.call("bill", way="timer", invoice=f"{prefix}-timer", delay_s=0)
        it.call("bill", way="workflow", invoice=f"{prefix}-workflow")
        it.call("go", id=f"{prefix}-workflow")

        wanted = sorted([*earlier, *(f"{prefix}-{way} 9" for way in WAYS)])
        until(lambda: len(it.charges()) >= len(wanted))
        it.shows(EFFECTS, 1)
        assert it.charged() == wanted
        assert "collected bad-timer" not in it.column(NOTES)
        return wanted

    with it.running():
        it.force(BAD)
        for function in ["charge", "collect"]:
            it.outrigger("pause", function)
        for way in WAYS:
            it.call("bill", way=way, invoice=f"bad-{way}", delay_s=0)
        it.outrigger("rollback")

        assert "workflows: 1, effects: 1, timers: 1" in it.outrigger("pause", ROLLED_BACK)
        assert "Nothing was changed" in it.outrigger("pause", ROLLED_BACK)
        for function in ["charge", "collect"]:
            it.outrigger("resume", function)
        it.call("go", id="bad-workflow")
        charged = only_other_work_goes_on(prefix="first")
    with it.running(code=1):
        charged = only_other_work_goes_on(*charged, prefix="second")
        assert "resume --version" in it.outrigger("status", "--check", code=1)

        assert "Success" in it.outrigger("resume", ROLLED_BACK)
        until(lambda: len(it.charges()) >= len(charged) + len(WAYS))
        it.has_charged(*charged, *(f"bad-{way} 900" for way in WAYS))
        assert "Nothing was changed" in it.outrigger("resume", ROLLED_BACK)


def test_workflow_that_the_bad_version_has_continued_asks_again_for_its_effect(it: Service) -> None:
    for invoice in ["continued", "untouched"]:
        it.call("bill", way="renewal", invoice=invoice)
    it.force(BAD)
    it.outrigger("pause", "--effects")
    it.call("go", id="continued")
    it.outrigger("rollback")

    assert it.json("workflows", ROLLED_BACK)["workflows"] == []
    [continued] = it.json("workflows", ROLLED_BACK, "--continued")["workflows"]
    assert continued["id"] == "continued"
    assert invoices(it.json("drop", ROLLED_BACK, "--continued")["workflows"]) == ["continued"]
    assert "--continued selects them" in it.outrigger("drop", ROLLED_BACK)

    assert "Parked workflows: 1" in it.outrigger("drop", ROLLED_BACK, "--all", "--yes")
    assert it.column(STATES) == ["parked", "running"]
    it.outrigger("resume", "--effects")
    it.outrigger("workflows", "retry", ROLLED_BACK, "--continued")
    it.shows(STATES, "done", "running")
    it.has_charged("continued 9")


def test_drop_of_a_continued_child_leaves_no_parent_that_the_operator_cannot_find(
    it: Service,
) -> None:
    it.call("bill", way="family", invoice="ann")
    [child] = it.column("SELECT id FROM outrigger_workflows WHERE name = 'child'")
    it.force(BAD)
    it.outrigger("pause", "--effects")
    it.call("go", id=child)
    it.outrigger("rollback")

    said = it.outrigger("drop", ROLLED_BACK, "--continued", "--all", "--yes")
    listed = it.json("workflows", ROLLED_BACK, "--continued")["workflows"]
    assert "ann" in [each["id"] for each in listed], said + it.outrigger("workflows")


def test_timer_that_fires_after_the_rollback_passes_its_version_on(it: Service) -> None:
    it.force(BAD)
    it.outrigger("pause", "collect")
    it.call("bill", way="timer", invoice="bad", delay_s=0)
    it.outrigger("rollback")
    it.call("bill", way="timer", invoice="good", delay_s=0)
    it.outrigger("pause", "--effects")
    it.outrigger("resume", "collect")
    it.shows(EFFECTS, 2)

    assert invoices(it.json("drop", ROLLED_BACK, "--all", "--yes")["effects"]) == ["bad"]
    it.outrigger("resume", "--effects")
    it.has_charged("good 9")


def test_run_that_a_bad_rule_has_set_belongs_to_the_bad_version(stopped: Service) -> None:
    """The judge of the checklists has found this with a run that fell due during the rollback."""
    it = stopped
    body = 'tx.effect(charge, "too early", CENTS)'
    it.write(schedule(SELDOM, body))
    with it.running():
        it.outrigger("pause", "digest")
        it.force(schedule(EACH_SECOND, body))
        until(lambda: "until `resume digest`" in it.outrigger("timers"))
        it.outrigger("pause", "--effects")
        it.outrigger("rollback")
        it.outrigger("resume", "digest")
        until(lambda: "-02-29T03:00" in it.outrigger("timers"))

        it.outrigger("drop", ROLLED_BACK, "--all", "--yes")
        it.outrigger("resume", "--effects")
        it.has_charged()


@pytest.mark.parametrize("command", ["drop", "workflows drop", "effects drop"])
def test_drop_frees_a_key_only_if_its_effect_was_queued_during_a_pause(
    it: Service, command: str
) -> None:
    (it.folder / "bank").mkdir()  # So each attempt fails.
    it.force(BAD)
    for invoice in ["tried", "untried"]:
        it.call("bill", way="workflow", invoice=invoice)
    it.call("go", id="tried")
    it.outrigger("pause", "--effects")
    it.call("go", id="untried")
    it.outrigger("rollback")
    tried, untried = (each["id"] for each in it.json("effects", ROLLED_BACK)["effects"])

    if command == "drop":
        dropped = it.json("drop", ROLLED_BACK, "--all", "--yes")
        assert dropped["maybe_sent"] == [tried.split("-")[-1]]
    else:
        for id in [tried, untried] if command == "effects drop" else ["tried", "untried"]:
            it.outrigger(*command.split(), id)
    it.shows(EFFECTS, 0)
    assert it.key_is_free("untried")
    assert not it.key_is_free("tried")

    assert "Nothing was changed" in it.outrigger("effects", "free-key", "0" * 32)
    assert "Success" in it.outrigger("effects", "free-key", tried)
    assert it.key_is_free("tried")
    (it.folder / "bank").rmdir()
    it.outrigger("resume", "--effects")
    it.has_charged("tried 9", "untried 9")


# --- Whole values --------------------------------------------------------------------------------


def test_json_has_whole_arguments(it: Service) -> None:
    long = {way: f"{way} ".ljust(200 * 1024, "x") + " end" for way in WAYS}
    it.outrigger("pause", "--effects")
    for way, invoice in long.items():
        it.call("bill", way=way, invoice=invoice)
    [version] = it.column("SELECT version FROM outrigger_facts")

    [effect] = it.json("effects")["effects"]
    assert json.loads(effect["data"]) == {"invoice": long["effect"], "cents": 9}
    assert invoices(it.json("timers")["waiting"]) == [long["timer"]]
    for way in ["effect", "timer"]:
        assert invoices(it.json(f"{way}s", f"--version={version}")[f"{way}s"]) == [long[way]]

    it.call("go", id=long["workflow"][:20])
    shown = it.json("workflows", "show", long["workflow"][:20])
    assert invoices([shown, shown["steps"][-1]]) == [long["workflow"]] * 2

    for flags in [[], ["--all", "--yes"]]:
        work = it.json("drop", f"--version={version}", *flags)
        assert invoices(work["effects"]) == [long["effect"], long["workflow"]]
        assert invoices(work["timers"] + work["workflows"]) == [long["timer"], long["workflow"]]


def test_killed_effect_does_not_get_the_error_of_another_one(it: Service) -> None:
    for count, to in enumerate(["ann", "killed"], 1):
        it.call("contact", to=to)
        it.shows("SELECT count(*) FROM notes", count)

    of_ann, of_killed = it.column(NOTES)
    assert "the mailbox of ann is full" in of_ann
    assert "mailbox" not in of_killed and of_killed != "killed: None"


# --- Nothing is used up or lost ------------------------------------------------------------------


def test_effect_that_was_given_up_stays_visible_over_a_restart(stopped: Service) -> None:
    it = stopped
    with it.running():
        it.call("contact", to="ann")
        it.shows(EFFECTS, 0)
        it.outrigger("snapshot")  # So the restart does not meet its entry again.
    with it.running():
        [given_up] = it.json("effects")["given_up"]
        assert (given_up["name"], json.loads(given_up["args"])) == ("mail", {"to": "ann"})
        assert "the mailbox of ann is full" in it.outrigger("effects")
        assert "mail were given up" in it.outrigger("status", "--check", code=1)


def test_hold_after_a_restore_uses_up_no_give_up_after(stopped: Service) -> None:
    it = stopped
    backup = str(it.folder / "backup")
    with it.running():
        it.outrigger("pause", "call_up")
        it.outrigger("save", backup)
    (it.folder / "data").rename(it.folder / "lost")

    with it.running(1, "--load", backup):
        it.outrigger("resume", "call_up")
        it.call("contact")
        [give_up_ms] = it.column("SELECT give_up_ms FROM outrigger_effects")
        until(lambda: time.time() * 1000 > give_up_ms)

        # Its first attempt fails, which would be its last after the deadline.
        it.outrigger("effects", "resume", "--old-cluster-is-off")
        it.shows(EFFECTS, 0)
        assert it.column(NOTES) == ["reached"]


def test_paused_schedule_keeps_its_run_over_a_new_rule(stopped: Service) -> None:
    it = stopped
    it.write(schedule(EACH_SECOND))
    with it.running():
        it.outrigger("pause", "digest")
        until(lambda: "until `resume digest`" in it.outrigger("timers"))
        before = it.column(NOTES)
        it.write(schedule(SELDOM))
        it.outrigger("upgrade")
        assert it.column(NOTES) == before

        it.outrigger("resume", "digest")
        it.shows(NOTES, *before, "digest")
        until(lambda: "-02-29T03:00" in it.outrigger("timers"))
        assert it.column(NOTES) == [*before, "digest"]


def test_schedule_that_has_failed_often_runs_once_after_its_fix(stopped: Service) -> None:
    it = stopped
    it.write(schedule(EACH_SECOND, 'raise KeyError("a bug")'))
    with it.running():
        until(lambda: it.column("SELECT sum(attempts) >= 3 FROM outrigger_work") == [1])
        it.write(schedule(SELDOM))
        it.outrigger("upgrade")
        until(lambda: it.json("timers")["failed_count"] == 0)
        assert it.column(NOTES) == ["digest"]


def test_removed_schedule_needs_no_force(stopped: Service) -> None:
    it = stopped
    it.write(schedule(SELDOM))
    with it.running():
        until(lambda: "digest" in it.outrigger("timers"))
        it.write()
        it.outrigger("upgrade")
        until(lambda: "digest" not in it.outrigger("timers"))
