"""Judges what the dry run says about changes of logic. Needs `outrigger` on the path.

The right answer comes from two sandboxes, in which the old and the changed program each live through
the history of the node. A change is harmful if, after any event, an answer, a row, a timer, an effect,
a workflow, a message or a schedule differs. The dry run must stop at each harmful change, and
must show nothing for any other change, although the program uses random ids and the clock.

The covering changes are one of each kind, and one in each kind of function. A seed draws one harmful
change for 50 of `JUDGE_INPUTS`, and one harmless change for 250. The long form:

    JUDGE_INPUTS=5000 JUDGE_SEED=7 pytest -s python/tests/test_judge_changes.py
"""

import contextlib
import itertools
import json
import random
import re
import subprocess
import sys
import time
import uuid
from collections import Counter
from collections.abc import Iterator
from datetime import datetime, timedelta, timezone
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

import pytest
from support.cluster import dev
from support.drawn_logic import SOURCE, TABLES, Change, changes_of_logic, harmless_changes
from support.judge_node import until
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts

from outrigger import AppClient, Refused, Sandbox

pytestmark = pytest.mark.first_python
DRAWN_HARMFUL = DRAWN_INPUTS // 50
DRAWN_HARMLESS = DRAWN_INPUTS // 250
START = datetime(2028, 2, 29, tzinfo=timezone.utc)
SCHEDULE_HOURS = 4.5  # After the start.
HOUR = "an hour passes"
# Invoice 1 is paid early, 2 is paid late, 3 is charged, 4 is withdrawn, and 5 still waits.
HISTORY = [
    'sign_up {"who": "ann", "cents": 900}',
    'sign_up {"who": "bob", "cents": 20}',
    'sign_up {"who": "eve", "cents": 300}',
    'use {"who": "ann", "item": "calls", "units": 12}',
    'use {"who": "ann", "item": "mails", "units": 3}',
    'use {"who": "bob", "item": "calls", "units": 4}',
    'use {"who": "eve", "item": "calls", "units": 20}',
    'bill {"who": "ann"}',
    'bill {"who": "ann"}',
    'bill {"who": "bob"}',
    'bill {"who": "eve"}',
    'pay {"number": 1, "cents": 450}',
    'top_up {"who": "ann", "cents": 50}',
    'top_up {"who": "bob", "cents": 666}',
    'top_up {"who": "eve", "cents": 70}',
    HOUR,
    'pay {"number": 2, "cents": 120}',
    'use {"who": "ann", "item": "calls", "units": 1}',
    'bill {"who": "ann"}',
    'resend {"who": "ann"}',
    'withdraw {"number": 4}',
    'withdraw {"number": 1}',
    *[HOUR] * 4,
    'refund {"who": "ann", "cents": 40, "case": 1}',
    'refund {"who": "eve", "cents": 900, "case": 2}',
    'use {"who": "bob", "item": "mails", "units": 11}',
    'bill {"who": "bob"}',
]
WORK = [
    "SELECT name, args, at_ms, rule FROM outrigger_work",
    "SELECT name, args, id FROM outrigger_effects",
    "SELECT id, name, state, args, result, error FROM outrigger_workflows",
    "SELECT workflow, kind, name, args, value FROM outrigger_steps",
    "SELECT workflow, name, value FROM outrigger_messages",
]
# The node has other ids and times than a sandbox. The rest shows that both have had one history.
BOOKS = [
    *(f"SELECT * FROM {table}" for table in ("accounts", "usage", "notes", "ledger")),
    "SELECT number, name, cents, state, reminders FROM invoices",
    "SELECT name, cents, state FROM payments",
    "SELECT name, state, result FROM outrigger_workflows",
    "SELECT name FROM outrigger_work",
]
# How the dry run shows each sort of difference. The covering changes must bring out each.
DIFFERENCES = [
    r"\d answers? differ",
    r"other rows to \w+",
    r"other effects \w+",
    r"other timers \w+",
    r"other workflows \w+",
    r"other messages \w+",
    r"The schedule \w+ has the rule",
    r"The schedule \w+ is removed",
]
STRICT_OBJECTION = "does other things"
KEY_OBJECTION = "another key"
# A dry run takes over a second, so the short form leaves these variants of other kinds to the long form.
VARIANTS = re.compile(
    r"(repeated|lost AND) .*|missing (write|effect|message|cancellation|trigger)"
    r"|other (zone|stored time|argument of step)|lost WHERE of UPDATE without rowid"
)
KINDS_OF_KEYS = ("other key", "no key", "no random key")


class Simulation:
    """One version in a sandbox. Its ids and its clock follow from the place in the history."""

    def __init__(self, source: str) -> None:
        self._program = sys.modules["judged"] = ModuleType("judged")
        self._program.__file__ = __file__
        exec(source, vars(self._program))  # noqa: S102
        self.box = Sandbox(self._program.app, START)

    def live(self) -> Iterator[Any]:
        """Yields each answer, and all rows and all work after each command, timer and effect."""
        for number, event in enumerate(HISTORY):
            self._fix_chance(number)
            if event == HOUR:
                yield from self._pass_hour()
                continue
            yield self._answer(event)
            yield from self._settle()
            self.box.advance(timedelta(seconds=1))  # So no two timers are due together.

    def _pass_hour(self) -> Iterator[Any]:
        """It stops at each timer, because the next timer could hide a difference."""
        end = self.box.now + timedelta(hours=1)
        while (due := self._next_due()) <= end:
            self.box.advance(due - self.box.now)
            yield from self._settle()
        self.box.advance(end - self.box.now)

    def _next_due(self) -> datetime:
        [(at_ms,)] = self.box.sql("SELECT min(at_ms) FROM outrigger_work")
        return datetime.fromtimestamp(at_ms // 1000, timezone.utc)

    def _settle(self) -> Iterator[Any]:
        yield self._state()
        while self.box.effects:
            effect = self.box.effects[0]
            self.box.finish(effect, getattr(self._program, effect.name)(effect, **effect.data))
            yield self._state()

    def _fix_chance(self, number: int) -> None:
        chance = random.Random(number)
        self._program.uuid4 = lambda: uuid.UUID(int=chance.getrandbits(128))
        self._program.time_ns = lambda: number

    def _answer(self, command: str) -> str:
        try:
            return self.box._exchange(False, command, {})
        except Refused as reason:
            return repr(reason)

    def _state(self) -> list[Counter[Any]]:
        """A row is the same row if a new column has only NULL."""
        rows = [
            Counter(
                tuple((at, value) for at, value in enumerate(row) if value is not None)
                for row in self.box.sql(f"SELECT * FROM {table}")
            )
            for table in TABLES
        ]
        return rows + [Counter(self.box.sql(select)) for select in WORK]


class Node:
    def __init__(self, folder: Path, address: str) -> None:
        self._folder = folder
        self._client = AppClient(address)
        self._hours = 0.0  # Of the history.
        self._due: dict[str, float] = {}  # The hour of each timer, by its id.

    def live(self) -> None:
        for event in HISTORY:
            if event == HOUR:
                self._pass_hour()
                continue
            with contextlib.suppress(Refused):
                self._client._exchange(False, event, {})
            self._settle()

    def sql(self, select: str) -> list[tuple[Any, ...]]:
        text = json.dumps({"sql": select, "values": []})
        answer = json.loads(self._client._exchange(True, f"outrigger.sql {text}", {}))
        return [*map(tuple, answer["rows"])]

    def upgrade(self, change: Change, *flags: str) -> subprocess.CompletedProcess[str]:
        (self._folder / "program.py").write_text(change.source)
        tried = self._outrigger("upgrade", *flags)
        assert tried.returncode in (0, 1), tried.stdout
        return tried

    def _outrigger(self, *words: str) -> subprocess.CompletedProcess[str]:
        command = ["outrigger", f"--data={self._folder / 'data'}", *words]
        return subprocess.run(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
        )

    def _pass_hour(self) -> None:
        """The node's clock cannot jump, so this fires the timers that would be due."""
        end = self._hours + 1
        while due := [id for id, hour in self._due.items() if hour <= end]:
            first = min(due, key=self._due.__getitem__)
            self._hours = self._due[first]
            self._outrigger("timers", "fire", first).check_returncode()
            self._settle()
        self._hours = end

    def _settle(self) -> None:
        """Waits until all effects have ended and all workflows wait. Then notes the new timers."""
        running = "SELECT 1 FROM outrigger_work WHERE ifnull(at_ms, 0) < (unixepoch() + 60) * 1000"
        until(lambda: not self.sql(f"{running} UNION ALL SELECT 1 FROM outrigger_effects"))
        # The leader sets a schedule a moment after the start, and after `timers fire`.
        until(lambda: bool(self.sql("SELECT 1 FROM outrigger_work WHERE rule NOTNULL")))

        known, self._due = self._due, {}
        timers = "SELECT entry || '-' || number, at_ms, rule FROM outrigger_work"
        for id, at_ms, rule in self.sql(f"{timers} ORDER BY entry, number"):
            delay_hours = round((at_ms / 1000 - time.time()) / 3600)
            if not rule:
                self._due[id] = known.get(id, self._hours + delay_hours)
            elif self._hours < SCHEDULE_HOURS:
                self._due[id] = SCHEDULE_HOURS


class Judged(NamedTuple):
    change: Change
    is_harmful: bool
    verdict: str
    said: str  # By the dry run.

    def __str__(self) -> str:
        return f"{self.summary}: {self.change}\n{self.said}"

    @property
    def summary(self) -> str:
        return f"{'harmful' if self.is_harmful else 'harmless'} {self.verdict}"

    @property
    def is_right(self) -> bool:
        return self.summary in ("harmful shown", "harmful objected", "harmless passed")


def verdict(change: Change, tried: subprocess.CompletedProcess[str]) -> str:
    is_shown = any(re.search(pattern, tried.stdout) for pattern in DIFFERENCES)
    if tried.returncode == 0:
        return "shown without a stop" if is_shown else "passed"
    if change.kind in KINDS_OF_KEYS:
        return "objected" if KEY_OBJECTION in tried.stdout else "stopped without a word on the key"
    if STRICT_OBJECTION in tried.stdout:
        return "shown" if is_shown else "stopped without a difference"
    return "objected"  # By another check, such as that of the waiting workflows.


class Judge:
    def __init__(self, node: Node) -> None:
        self.node = node
        node.live()

        old = Simulation(SOURCE)
        with old.box:
            self._right = [*old.live()]
            for select in BOOKS:
                assert Counter(node.sql(select)) == Counter(old.box.sql(select))

    def is_harmful(self, change: Change) -> bool:
        """Up to the first difference, both versions have had the same data, as in a dry run."""
        new = Simulation(change.source)
        with new.box:
            return any(
                seen != right for seen, right in itertools.zip_longest(new.live(), self._right)
            )

    def judged(self, change: Change, is_harmful: bool) -> Judged:
        # A cluster of `dev` stops at a difference only with this flag. A key must stop it without the flag, too.
        flags = [] if is_harmful and change.kind in KINDS_OF_KEYS else ["--strict"]
        tried = self.node.upgrade(change, "--dry-run", *flags)
        return Judged(change, is_harmful, verdict(change, tried), tried.stdout)

    def judged_harmless(self, change: Change) -> Judged:
        """A removed schedule is among these changes, although it does change what happens."""
        is_removal = change.kind.startswith("removed schedule")
        assert is_removal or not self.is_harmful(change), change
        return self.judged(change, is_harmful=is_removal)


@pytest.fixture(scope="module")
def judge(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Judge]:
    folder = tmp_path_factory.mktemp("changes")
    (folder / "program.py").write_text(SOURCE)
    with dev(folder, folder / "program.py") as (address, _):
        yield Judge(Node(folder, address))


def covering(judge: Judge) -> Iterator[Judged]:
    chance = random.Random(1)
    changes = [change for change in changes_of_logic(chance) if not VARIANTS.fullmatch(change.kind)]
    chance.shuffle(changes)
    uncovered = {change.kind for change in changes} | {"timer", "outcome", "step", "every"}
    for change in changes:
        covers = {change.kind, change.place.split()[0]}
        if covers & uncovered and judge.is_harmful(change):
            uncovered -= covers
            yield judge.judged(change, is_harmful=True)
    assert not uncovered

    # The first change of a kind is in a command with a random id.
    harmless = {change.kind: change for change in reversed(harmless_changes(chance))}
    yield from map(judge.judged_harmless, harmless.values())


def drawn(judge: Judge) -> Iterator[Judged]:
    """A change of logic that this history does not reach counts as one more harmless change."""
    chance = random.Random(SEED)
    changes = changes_of_logic(chance)
    chance.shuffle(changes)
    harmful_count = 0
    while changes and harmful_count < DRAWN_HARMFUL:
        change = changes.pop()
        is_harmful = judge.is_harmful(change)
        harmful_count += is_harmful
        yield judge.judged(change, is_harmful)

    harmless = harmless_changes(chance)
    chance.shuffle(harmless)
    yield from map(judge.judged_harmless, harmless[:DRAWN_HARMLESS])


@naming_the_seed()
def test_dry_run_shows_each_harmful_change_and_no_other(judge: Judge) -> None:
    covered = [*covering(judge)]
    judged = [*covered, *drawn(judge)]
    print_counts("changes", Counter(one.summary for one in judged))

    wrong = [one for one in judged if not one.is_right]
    assert not wrong, "\n".join(map(str, wrong))

    said = "".join(one.said for one in covered)
    assert [pattern for pattern in DIFFERENCES if not re.search(pattern, said)] == []


def test_each_flag_passes_only_its_own_objection(judge: Judge) -> None:
    """It comes last, because it ends with an upgrade."""
    changes = {change.kind: change for change in changes_of_logic(random.Random(1))}
    accepting = ["--dry-run", "--strict", "--accept-differences"]

    for flags in (["--dry-run"], accepting):
        tried = judge.node.upgrade(changes["other trigger"], *flags)
        assert tried.returncode == 0, tried.stdout
        assert re.search(r"other rows to ledger.*\n +old: .*\n +new: ", tried.stdout), tried.stdout

    for flags, code in ((accepting, 1), (["--strict", "--force"], 0)):
        tried = judge.node.upgrade(changes["other key"], *flags)
        assert tried.returncode == code and KEY_OBJECTION in tried.stdout, tried.stdout
