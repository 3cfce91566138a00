"""Judges the dry run of an upgrade with small changes of two programs. Needs `outrigger` on the path.

The right answer comes from a sandbox in which the changed program takes over without any check, and
serves old clients. A change is harmful if an answer, an effect or a row then differs.
No harmful change may pass in silence, and no change may be refused once it has its former name.

The covering changes are one harmful change of each kind, and one for each objection of the dry run.
A seed draws further changes of each program, one for 100 of `JUDGE_INPUTS`. The long form:

    JUDGE_INPUTS=5000 JUDGE_SEED=7 pytest -s python/tests/test_judge_upgrades.py
"""

import contextlib
import json
import random
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

import pytest
from support.cluster import ROOT, dev
from support.drawn_changes import Change, all_with_former_names, changes, replaced
from support.judge_node import until
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts

from outrigger import AppClient, Effect, Refused, Sandbox

pytestmark = pytest.mark.first_python
DRAWN_OF_PROGRAM = DRAWN_INPUTS // 100
# What the dry run says for each reason that docs/operate/upgrade.md lists under "When the dry run
# objects", except for a lack of room or of time. The covering changes must bring out each.
OBJECTIONS = [
    "the new version fails at",
    "It refuses each call of",
    "Its clients get the refusal",
    "Its answers lack the field",
    "It cannot run",
    "It fails at",
    "waiting workflows do not fit",
    "the new version does not start",
    "the new version fails on the present data",
    "It refuses calls of",
    "the stored field",
    "the stored argument",
    "the stored attribute",
]
# Harmful changes of the program for billing that change no name: a title, an owner, and two texts.
REPLACEMENTS = [
    ("no start", "sign_up", "app = App(", "app = Ap("),
    (
        "failing migration",
        "sign_up",
        "TABLES}",
        'TABLES, "2": "UPDATE accounts SET credit = NULL"}',
    ),
    ("other step", "dunning", "flow.sleep(timedelta(hours=hours))", "flow.call(close, who)"),
    ("refusal of each call", "top_up", 'tx.effect(collect, who, cents, "CHF")', "raise Closed()"),
    (
        "type of a parameter",
        "change_card",
        "number: str) -> None:\n    if",
        "number: int):\n    if",
    ),
]
# Each effect prints. So this is the world outside, which declines 666, and can stop answering.
WORLD = """
import os, time
from outrigger import Refused, named

def print(text):
    if " 666 " in text:
        raise Refused("declined")
    if not text.endswith("for order 9"):  # So the mail for this order waits.
        wait()
    SEEN.append(text)

def wait():
    while os.path.exists(SILENCE):
        time.sleep(0.5)

SEEN, SILENCE = [], {silence!r}
"""
Calls = list[tuple[str, dict[str, Any]]]


def shop_day(day: int) -> Calls:
    """Of four orders, two are paid, one is declined, and one is not paid."""
    calls: Calls = [
        ("restock", {"item": "tea", "price": "4.10", "count": 3}),
        ("restock", {"item": "gold", "price": "666", "count": 1}),
    ]
    items = ["tea", "tea", "gold", "tea", "nothing"]
    calls += [("place", {"item": it, "customer": "ann"}) for it in items]
    return calls + [("pay", {"order": 4 * day + it}) for it in (1, 3, 2, 1)]


def billing_day(day: int) -> Calls:
    """One customer pays, one sends a new card, and one does neither."""
    rich, late, gone = (f"{it}{day}" for it in ("rich", "late", "gone"))
    return [
        ("sign_up", {"who": rich, "cents": 95, "rebate": 10}),
        ("sign_up", {"who": late, "cents": 20}),
        ("sign_up", {"who": gone, "cents": 0}),
        ("change_card", {"who": late, "number": "4242"}),
        ("change_card", {"who": "nobody", "number": "1"}),
        ("top_up", {"who": rich, "cents": 50}),
        ("top_up", {"who": gone, "cents": 666}),
    ]


SHOP_QUERIES = [
    "stock {}",
    'progress {"order": 1}',
    'orders {"customer": "ann"}',
    'search {"words": "tea"}',
]
PROGRAMS = {
    "shop": (ROOT / "examples/shop/shop.py", shop_day, SHOP_QUERIES),
    "billing": (
        ROOT / "python/tests/support/judge_billing.py",
        billing_day,
        ['accounts {"least": 0}'],
    ),
}


class Simulation:
    """It notes all that a client, the world outside or an operator can see."""

    def __init__(self, file: Path, world: str, source: str) -> None:
        self._file, self._world, self.seen = file, world, list[Any]()
        self._program = self._load(source)
        self.box = Sandbox(self._program.app)

    def _load(self, source: str) -> Any:
        module = sys.modules["judged"] = ModuleType("judged")
        module.__file__ = str(self._file)
        exec(self._world + source, vars(module))  # noqa: S102
        vars(module).update(SEEN=self.seen, wait=lambda: None)
        return module

    def take_over(self, source: str) -> None:
        self._program = self._load(source)
        with contextlib.suppress(RuntimeError):  # The proof must not decide.
            self.box.upgrade(self._program.app)
        self.box._app = self._program.app

    def send(self, text: str, is_query: bool = False) -> None:
        try:
            self.seen.append(self.box._exchange(is_query, text, {}))
        except Refused as reason:
            self.seen.append([type(reason).__name__, str(reason), self.box._last.get("refused")])

    def call(self, calls: Calls) -> None:
        for name, args in calls:
            self.send(f"{name} {json.dumps(args)}")

    def run_effects(self) -> None:
        begun: set[str] = set()
        while it := next((it for it in self.box.effects if it.id not in begun), None):
            begun.add(it.id)
            effect = Effect({"id": "id", "name": "", "time_ms": 0, "data": {}})
            try:
                result = self._program.app._functions[it.name][1](effect, **it.data)
                if hasattr(result, "send"):
                    result.send(None)
            except StopIteration as end:
                result = end.value
            except TimeoutError:
                continue
            except Refused as reason:
                self.box.finish(it, error=str(reason))
                continue
            self.box.finish(it, result)

    def advance(self, days: int) -> None:
        self.box.advance(timedelta(days=days))

    def stop_answering(self) -> None:
        def wait() -> None:
            raise TimeoutError

        self._program.wait = wait


class Node:
    def __init__(self, folder: Path, address: str) -> None:
        self._folder, self._client = folder, AppClient(address)

    def outrigger(self, *words: str) -> subprocess.CompletedProcess[str]:
        command = ["outrigger", f"--data={self._folder / 'data'}", *words]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def _rows(self, sql: str) -> Any:
        text = json.dumps({"sql": sql, "values": []})
        return json.loads(self._client._exchange(True, f"outrigger.sql {text}", {}))["rows"]

    def call(self, calls: Calls) -> None:
        for name, args in calls:
            with contextlib.suppress(Refused):
                self._client._exchange(False, f"{name} {json.dumps(args)}", {})

    def run_effects(self) -> None:
        due = "SELECT 1 FROM outrigger_work WHERE ifnull(at_ms, 0) < unixepoch() * 1000 + 1000"
        due += " UNION ALL SELECT 1 FROM outrigger_effects"
        if (self._folder / "silence").exists():  # The other effects wait.
            due += " WHERE args GLOB '*[\":]666[\",}]*' OR name = 'charge' AND args ->> 'order' = 9"
        until(lambda: not self._rows(due))

    def advance(self, _: int) -> None:
        """Fires the timers of the next day, and the short ones that these set."""
        due = "SELECT entry || '-' || number FROM outrigger_work WHERE at_ms < (unixepoch() + "
        for rest in ("90000) * 1000", "7200) * 1000 AND rule IS NULL"):
            for [id] in self._rows(due + rest):
                self.outrigger("timers", "fire", id)
            self.run_effects()

    def stop_answering(self) -> None:
        (self._folder / "silence").touch()


def ordinary_load(service: Node | Simulation, day: Any) -> None:
    """It leaves timers, effects, workflows and messages that wait."""
    service.call(day(0))
    service.run_effects()
    service.advance(1)
    service.run_effects()
    service.call(day(1))
    service.run_effects()
    service.stop_answering()
    for it in day(2):
        service.call([it])
        service.run_effects()


def consequences(name: str, world: str, old: str, new: str) -> Any:
    file, day, queries = PROGRAMS[name]
    run = Simulation(file, world, old)
    with run.box:
        ordinary_load(run, day)
        try:
            run.take_over(new)
            run.call(day(3))
            for days in (1, 40):
                run.run_effects()
                for it in queries:
                    run.send(it, is_query=True)
                run.advance(days)
            run.run_effects()
        except Exception as error:  # noqa: BLE001 (A sandbox raises the program's exceptions.)
            return repr(error)
        own = "SELECT name FROM sqlite_schema WHERE sql GLOB 'CREATE TABLE [a-z]*' AND name NOT GLOB 'outrigger*' AND name != 'history'"
        return run.seen, [run.box.sql(f"SELECT * FROM {it}") for (it,) in run.box.sql(own)]


def verdict(change: Change, tried: subprocess.CompletedProcess[str]) -> str:
    assert tried.returncode in (0, 1), tried
    if tried.returncode:
        return "refused"
    rows = re.findall(
        r"(?m)^(?:new_)?(\w+) +(?:command|query|timer|outcome|effect|workflow) +(\w+)", tried.stdout
    )
    untried = {name for name, _ in rows} - {name for name, word in rows if word == "yes"}
    return "named" if untried >= change.functions.keys() else "passed"


class Judged(NamedTuple):
    change: Change
    is_harmful: bool
    verdict: str
    said: str  # By the dry run.

    def __str__(self) -> str:
        return f"{self.summary}: {self.change.title}\n{self.said}"

    @property
    def summary(self) -> str:
        sort = "kept" if self.change.has_former_name else "harmless"
        return f"{'harmful' if self.is_harmful else sort} {self.verdict}"

    @property
    def is_wrong(self) -> bool:
        if self.change.has_former_name:
            return self.is_harmful or self.verdict == "refused"
        return self.is_harmful and self.verdict == "passed"


class Program:
    """One of the `PROGRAMS`, on a node that has had the ordinary load."""

    def __init__(self, name: str, folder: Path, stack: contextlib.ExitStack) -> None:
        file, day, _ = PROGRAMS[name]
        self.source = file.read_text()
        self._name = name
        self._world = WORLD.format(silence=str(folder / "silence"))
        self._right = consequences(name, self._world, self.source, self.source)
        assert not isinstance(self._right, str), self._right

        shutil.copytree(ROOT / "examples/shop/migrations", folder / "migrations")
        self._file = folder / "program.py"
        self._file.write_text(self._world + self.source)
        address, _ = stack.enter_context(dev(folder, self._file))
        self._node = Node(folder, address)
        stack.callback((folder / "silence").unlink, missing_ok=True)
        ordinary_load(self._node, day)

    def is_harmed_by(self, change: Change) -> bool:
        return consequences(self._name, self._world, self.source, change.source) != self._right

    def judge(self, change: Change, is_harmful: bool) -> Judged:
        self._file.write_text(self._world + change.source)
        tried = self._node.outrigger("upgrade", "--dry-run")
        return Judged(change, is_harmful, verdict(change, tried), tried.stdout + tried.stderr)


def covering(billing: Program) -> Iterator[Judged]:
    kept = all_with_former_names(billing.source)
    yield billing.judge(kept, billing.is_harmed_by(kept))

    # The dry run runs no query, so it can only name the query, whatever has changed.
    judged_kinds = {"typo in query", "parameter of query"}
    for change in changes(billing.source):
        is_new = not change.has_former_name and change.kind not in judged_kinds
        if is_new and billing.is_harmed_by(change):
            judged_kinds.add(change.kind)
            yield billing.judge(change, is_harmful=True)

    for row in REPLACEMENTS:
        yield billing.judge(replaced(billing.source, *row), is_harmful=True)


def drawn(program: Program) -> Iterator[Judged]:
    every = [*changes(program.source)]
    for change in random.Random(SEED).sample(every, min(len(every), DRAWN_OF_PROGRAM)):
        yield program.judge(change, program.is_harmed_by(change))


@naming_the_seed()
def test_no_harmful_change_passes_in_silence(tmp_path: Path) -> None:
    with contextlib.ExitStack() as stack:
        billing = Program("billing", tmp_path / "billing", stack)
        covered = [*covering(billing)]
        judged = [*covered, *drawn(billing)]
    if DRAWN_OF_PROGRAM:
        with contextlib.ExitStack() as stack:
            judged += drawn(Program("shop", tmp_path / "shop", stack))
    print_counts("upgrades", Counter(it.summary for it in judged))

    wrong = [it for it in judged if it.is_wrong]
    # The table names each effect as not compared, so it would excuse any change of an effect.
    wrong += [
        it
        for it in covered
        if it.is_harmful and it.verdict == "named" and it.change.kind != "name of query"
    ]
    assert not wrong, "\n".join(map(str, wrong))
    assert [text for text in OBJECTIONS if not any(text in it.said for it in covered)] == []
