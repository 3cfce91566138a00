"""The judge for `Sandbox`: a real node has the right answer. Needs `outrigger` on the path.

Both get the shared cases, and each limit from both sides. `JUDGE_INPUTS=1 pytest -s` runs all of them, and prints the counts.
"""

import bisect
import collections
import functools
import json
import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import judge_limits
import pytest
import test_cases
from judge_limits import LIMITS, MIB, OTHER_SIZES, Limit, Probe
from judge_node import Node, WorkFailed
from test_cases import CASES, take

from outrigger import CommandFailed, QueryFailed, Refused, Sandbox

IS_WHOLE = bool(os.environ.get("JUDGE_INPUTS"))
CLOCK = re.compile(r"20\d\d-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?|(?<=after )\d+(?= ms)")
LONG_RESULT = re.compile(r"has happened, .* its result has more than")  # An operator and a test get other sentences.
# A case that leaves more than notes behind needs a node of its own. The short form has time for only one.
SHORT_CASES = ["workflow compensates after a timeout"]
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
    return str(found.__cause__ or found) in str(right) if is_bug else (type(right), str(right)) == (type(found), str(found))


class Verdicts:
    def __init__(self) -> None:
        self.counts = collections.Counter({"equal": 0, "refused by both": 0, "different": 0})
        self.faults: list[str] = []

    def compare(self, what: str, right: Any, found: Any) -> None:
        if isinstance(right, str) and isinstance(found, str):
            verdict = "equal" if CLOCK.sub("", right) == CLOCK.sub("", found) else "different"
            if verdict == "equal" and right != found:
                self.skip(f"the time in {what}", "a node has the real time")
        else:
            are_errors = isinstance(right, Exception) and isinstance(found, Exception)
            verdict = "refused by both" if are_errors and is_same_error(right, found) else "different"
        self.counts[verdict] += 1
        if verdict == "different":
            self.faults.append(f"{what}\n  node:    {brief(right)}\n  sandbox: {brief(found)}")

    def skip(self, what: str, why: str) -> None:
        print(f"not checked: {what}, because {why}")

    def close(self, least_equal: int) -> None:
        print(*self.faults, dict(self.counts), sep="\n")
        assert not self.faults
        assert self.counts["equal"] >= least_equal


def brief(end: Any) -> str:
    text = end if isinstance(end, str) else f"{type(end).__name__}: {end}"
    return re.sub(r"a{20,}", lambda it: f"<{len(it[0])} a>", text)[:1000]


def leaves_only_notes(steps: list[dict[str, Any]]) -> bool:
    return all({"query", "sql"} & set(it) or it.get("call") in ("note", "write") and "key" not in it for it in steps)


def judge_case(verdicts: Verdicts, node: Node, name: str) -> None:
    mark, why = next((it for start, it in UNCHECKED.items() if name.startswith(start)), (None, ""))
    with Sandbox(test_cases.app) as box:
        for number, step in enumerate(CASES[name], 1):
            if mark and mark in json.dumps(step):
                verdicts.skip(f"steps {number} to {len(CASES[name])} of '{name}'", why)
                break
            verdicts.compare(f"step {number} of '{name}'", *(end_of(functools.partial(take, it, step)) for it in (node, box)))


@pytest.mark.first_python
def test_shared_cases_end_as_on_a_node(tmp_path: Path) -> None:
    verdicts, plain = Verdicts(), [name for name, steps in CASES.items() if leaves_only_notes(steps)]
    with Node.start(tmp_path / "plain", test_cases) as node:
        for name in plain:
            judge_case(verdicts, node, name)
            node.call(test_cases.write, "DELETE FROM notes")
    others = [name for name in CASES if name not in plain] if IS_WHOLE else SHORT_CASES
    for number, name in enumerate(others):
        with Node.start(tmp_path / str(number), test_cases) as node:
            judge_case(verdicts, node, name)
    if not IS_WHOLE:
        verdicts.skip(f"{len(CASES) - len(plain) - len(others)} of {len(CASES)} cases", "JUDGE_INPUTS is not set")
    verdicts.close(least_equal=225 if IS_WHOLE else 50)


def in_sandbox(probe: Probe, n: int, id: str) -> Any:
    with Sandbox(judge_limits.app) as box:
        return end_of(lambda: probe(box, n, id))


def most_in_sandbox(limit: Limit, id: str) -> int:
    """The node must then have its limit at the same byte."""
    candidates = range(limit.most - limit.slack + 1, limit.most + 1)
    fit = bisect.bisect(candidates, False, key=lambda n: isinstance(in_sandbox(limit.probe, n, id), Exception))
    return limit.most - limit.slack + fit


@pytest.mark.first_python
def test_limits_hold_as_on_a_node(tmp_path: Path) -> None:
    def judge(name: str, probe: Probe, n: int) -> Any:
        id = f"id {verdicts.counts.total():04}"
        node.forget()
        right = end_of(lambda: probe(node, n, id))
        verdicts.compare(f"{name}: {n}", right, in_sandbox(probe, n, id))
        return right

    verdicts = Verdicts()
    with Node.start(tmp_path, judge_limits) as node:
        for name, limit in LIMITS.items():
            if limit.is_slow and not IS_WHOLE:
                verdicts.skip(name, "JUDGE_INPUTS is not set")
                continue
            most = most_in_sandbox(limit, "id 0000")
            at, past = (judge(name, limit.probe, n) for n in (most, most + 1))
            if isinstance(at, Exception) or not isinstance(past, Exception):  # Then the judge has seen only one side.
                verdicts.faults.append(f"{name}: the node's limit is not {most}\n  at:   {brief(at)}\n  past: {brief(past)}")
        for name, (probe, sizes) in OTHER_SIZES.items():
            for n in sizes:
                if IS_WHOLE or name in LIMITS and n < 5 * MIB:
                    judge(name, probe, n)
    if not IS_WHOLE:
        verdicts.skip("most sizes that are no limit", "JUDGE_INPUTS is not set")
    verdicts.skip("limits of time", "a debugger may hold a test")
    verdicts.skip("limits of load, disk, versions, migrations and imports", "they depend on a cluster and its files")
    verdicts.close(least_equal=65 if IS_WHOLE else 20)
