"""The judge for `Sandbox`: a real node has the right answer. Needs `outrigger` on the path.

Both get each shared case, a delay in each unit, and each limit from both sides. The long form adds delays that a seed
draws, the sizes far beyond the limits, and the very byte of each limit at which the node counts bytes of its own:

    JUDGE_INPUTS=5000 JUDGE_SEED=7 pytest -s python/tests/test_judge_sandbox.py
"""

import bisect
import collections
import functools
import inspect
import json
import random
import re
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest
from support import cases, judge_limits
from support.cases import CASES, take
from support.judge_limits import LIMITS, MIB, OTHER_SIZES, PARAMETERS, Limit, Probe
from support.judge_node import Node, WorkFailed
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts

from outrigger import CommandFailed, QueryFailed, Refused, Sandbox

Steps = list[dict[str, Any]]
CLOCK = re.compile(r"20\d\d-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?|(?<=after )\d+(?= ms)")
LONG_RESULT = re.compile(r"has happened, .* its result has more than")  # An operator and a test get other sentences.
EFFECT_ID = re.compile(r"(?<=free-key )[0-9a-f]+")  # Each cluster derives other ids from the same key.
UNITS_MS = [1, 1000, 60_000, 3_600_000, 86_400_000]
# The beginning of a case's name: a text in its first step that a node cannot take, and why.
UNCHECKED = {
    "idempotency key gives": ("86400000", "no command lets a key expire"),
    "id of a workflow is taken": ("3600000", "no command lets an ended workflow expire"),
    "schedule runs": ("advance", "a schedule follows the real calendar"),
    "times of SQLite": ('"bills"', "it selects rows by the time of the sandbox"),
    "times that were stored": ("is_now", "it compares a stored time with the time of the sandbox"),
}


def end_of(act: Callable[[], Any]) -> Any:
    try:
        return json.dumps(act())  # As text, 1 is neither True nor 1.0.
    except Exception as error:  # noqa: BLE001 (It is what we compare.)
        return error


def is_same_error(right: Exception, found: Exception) -> bool:
    """A test gets the exception of a bug itself, where a node has only its text, among words of its own."""
    if LONG_RESULT.search(str(right)):
        return bool(LONG_RESULT.search(str(found)))
    is_bug = isinstance(right, WorkFailed) or isinstance(right, (CommandFailed, QueryFailed)) and not isinstance(found, Refused)
    if is_bug:
        return str(found.__cause__ or found) in str(right)
    return type(right) is type(found) and EFFECT_ID.sub("ID", str(right)) == EFFECT_ID.sub("ID", str(found))


class Verdicts:
    def __init__(self) -> None:
        self.counts = collections.Counter[str]()
        self.faults: list[str] = []

    def compare(self, what: str, right: Any, found: Any) -> None:
        if isinstance(right, str) and isinstance(found, str):
            verdict = "equal" if right == found else "different"
        else:
            are_errors = isinstance(right, Exception) and isinstance(found, Exception)
            verdict = "refused by both" if are_errors and is_same_error(right, found) else "different"
        self.counts[verdict] += 1
        if verdict == "different":
            self.faults.append(f"{what}\n  node:    {brief(right)}\n  sandbox: {brief(found)}")

    def check(self, least_equal: int) -> None:
        assert not self.faults, "\n".join(self.faults)
        assert self.counts["equal"] >= least_equal


@pytest.fixture(scope="module")
def totals() -> Iterator[collections.Counter[str]]:
    counts = collections.Counter[str]()
    yield counts
    print_counts("sandbox", counts)


@pytest.fixture
def verdicts(totals: collections.Counter[str]) -> Iterator[Verdicts]:
    own = Verdicts()
    yield own
    totals.update(own.counts)


def brief(end: Any) -> str:
    text = end if isinstance(end, str) else f"{type(end).__name__}: {end}"
    return re.sub(r"a{20,}", lambda it: f"<{len(it[0])} a>", text)[:1000]


def timer_case(delays_ms: list[int]) -> Steps:
    """Time passes to one millisecond before each timer, and then to the timer."""
    steps: Steps = [{"call": "later", "args": {"ms": delay, "text": str(delay)}} for delay in delays_ms]
    passed_ms = 0
    for delay in sorted(delays_ms):
        steps += [{"advance": delay - passed_ms - 1}, {"query": "notes"}, {"advance": 1}, {"query": "notes"}]
        passed_ms = delay
    return steps


def timer_cases() -> dict[str, Steps]:
    cases = {"delay in each unit": timer_case([*UNITS_MS, 3 * sum(UNITS_MS)])}
    chance = random.Random(SEED)
    for number in range(DRAWN_INPUTS // 250):
        delays_ms = {chance.randint(1, 7 * chance.choice(UNITS_MS)) for _ in range(4)}
        cases[f"drawn delays {number}"] = timer_case([*delays_ms])
    return cases


def with_own_ids(step: dict[str, Any], prefix: str) -> dict[str, Any]:
    """A node keeps the workflows of earlier cases."""
    if "workflow" in step:
        return step | {"workflow": prefix + step["workflow"]}
    if "id" in step.get("args", {}):
        return step | {"args": step["args"] | {"id": prefix + step["args"]["id"]}}
    return step


def beside_the_answer(box: Sandbox | Node) -> Any:
    """Returns what a step changes although few cases ask for it."""
    return box.now.isoformat(), [(effect.name, effect.data, effect.is_cancelled) for effect in box.effects]


def judge_case(verdicts: Verdicts, node: Node, name: str, steps: Steps, prefix: str = "") -> None:
    unchecked = next((text for start, (text, _) in UNCHECKED.items() if name.startswith(start)), None)
    with Sandbox(cases.app) as box:
        for number, step in enumerate((with_own_ids(it, prefix) for it in steps), 1):
            if unchecked and unchecked in json.dumps(step):
                break
            what = f"step {number} of '{name}'"
            right, found = (end_of(functools.partial(take, it, step)) for it in (node, box))

            # A node has the real time, so the right times are those that the case expects.
            expected = json.dumps(step.get("gives"))
            if isinstance(right, str) and CLOCK.search(right):
                assert CLOCK.sub("", right).replace(prefix, "") == CLOCK.sub("", expected), what
                right, found = expected, found.replace(prefix, "") if isinstance(found, str) else found
            verdicts.compare(what, right, found)

            right, found = (end_of(functools.partial(beside_the_answer, it)) for it in (node, box))
            if right != found:
                verdicts.compare(f"time and effects after {what}", right, found)


@pytest.fixture(scope="module")
def shared_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node.start(tmp_path_factory.mktemp("cases"), cases) as node:
        yield node


def emptied(node: Node) -> Node:
    node.caller = None
    node.clear()
    for table in "notes", "timers":
        node.call(cases.write, f"DELETE FROM {table}")
    return node


@pytest.mark.first_python
@naming_the_seed()
def test_cases_end_as_on_a_node(verdicts: Verdicts, shared_node: Node, tmp_path: Path) -> None:
    for number, (name, steps) in enumerate((CASES | timer_cases()).items()):
        if any("upgrade" in step for step in steps):  # Nothing undoes a migration.
            with Node.start(tmp_path / str(number), cases) as node:
                judge_case(verdicts, node, name, steps)
        else:
            judge_case(verdicts, emptied(shared_node), name, steps, f"case {number}/")
    verdicts.check(least_equal=250)


@pytest.mark.first_python
def test_sandbox_begins_with_an_export_and_at_a_time(verdicts: Verdicts, shared_node: Node, tmp_path: Path) -> None:
    node = emptied(shared_node)
    node.call(cases.note, "exported")
    node.export(tmp_path / "export.sqlite")
    # An export has the time of the node, and no time goes back.
    start = datetime(2126, 3, 29, 1, 2, 3, 4000, timezone(timedelta(hours=-3.5)))

    with Sandbox(cases.app, start, data=tmp_path / "export.sqlite") as box:
        insert = "INSERT INTO notes (text) VALUES ('by an operator')"
        node.write(insert)
        connection = box.connect()
        connection.execute(insert)
        connection.commit()
        connection.execute("DELETE FROM notes")
        connection.rollback()

        verdicts.compare("rows", *(json.dumps(it.sql("SELECT * FROM notes")) for it in (node, box)))
        assert box.now == start
        assert box.call(cases.context)["now"] == "2126-03-29 04:32:03.004"
    verdicts.check(least_equal=1)


def test_judge_knows_each_method_and_argument() -> None:
    """Give `Node` what is new in `Sandbox`, and use it in a case."""
    def arguments(kind: type, name: str) -> list[str]:
        member = getattr(kind, name)
        return [*inspect.signature(member).parameters] if callable(member) else []

    assert arguments(Sandbox, "__init__") == ["self", "app", "now", "data"]
    own = {"async_client", "close", "connect"}  # The first one only passes `call` and `query` on.
    for name in {name for name in dir(Sandbox) if not name.startswith("_")} - own:
        assert arguments(Node, name) == arguments(Sandbox, name), name


def in_sandbox(probe: Probe, n: int, id: str) -> Any:
    with Sandbox(judge_limits.app) as box:
        return end_of(lambda: probe(box, n, id))


def most_in_sandbox(limit: Limit, id: str) -> int:
    """The node must then have its limit at the same byte."""
    candidates = range(limit.most - limit.slack + 1, limit.most + 1)
    fit = bisect.bisect(candidates, False, key=lambda n: isinstance(in_sandbox(limit.probe, n, id), Exception))
    return limit.most - limit.slack + fit


@pytest.mark.first_python
@naming_the_seed()
def test_limits_hold_as_on_a_node(verdicts: Verdicts, tmp_path: Path) -> None:
    """A debugger may hold a test, so a sandbox has no limits of time. Nor has it those of a cluster and its files."""
    def judge(name: str, probe: Probe, n: int) -> Any:
        id = f"id {verdicts.counts.total():04}"
        node.forget()
        right = end_of(lambda: probe(node, n, id))
        verdicts.compare(f"{name}: {n}", right, in_sandbox(probe, n, id))
        return right

    with Node.start(tmp_path, judge_limits) as node:
        for name, limit in LIMITS.items():
            sides = [limit.most - limit.slack, limit.most + 1]
            if DRAWN_INPUTS:
                most = most_in_sandbox(limit, "id 0000")
                sides = [most, most + 1]
            at, past = (judge(name, limit.probe, n) for n in sides)
            if isinstance(at, Exception) or not isinstance(past, Exception):  # Then the judge has seen only one side.
                verdicts.faults.append(f"{name}: the node's limit is not in {sides}\n  at:   {brief(at)}\n  past: {brief(past)}")

        # A test must find the rows of its program, and the program those of its test.
        with Sandbox(judge_limits.app) as box:
            for at, value in enumerate(PARAMETERS):
                right = json.dumps(node.query(judge_limits.read, "db.sql('SELECT quote(?)', PARAMETERS[n])", at, ""))
                verdicts.compare(f"sql with {value!r}", right, json.dumps(box.sql("SELECT quote(?)", value)))
                connection = box.connect()
                verdicts.compare(f"connect with {value!r}", right, json.dumps(connection.execute("SELECT quote(?)", [value]).fetchall()))
                connection.rollback()

        for name, (probe, sizes) in OTHER_SIZES.items():
            for n in sizes:
                if DRAWN_INPUTS or n < 2 * MIB:
                    judge(name, probe, n)
    verdicts.check(least_equal=len(LIMITS))
