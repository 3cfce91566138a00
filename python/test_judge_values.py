"""The judge of values between a program's own functions: the right answer is the value that was sent.

It needs `outrigger` on the path. The long form:

    JUDGE_INPUTS=20000 JUDGE_SEED=7 pytest -s python/test_judge_values.py
"""

import contextlib
import dataclasses
import inspect
import itertools
import os
import re
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import datetime, time, timedelta
from typing import Any

import msgspec
import pydantic
import pytest
from drawn_values import Draw, Drawn

from outrigger import App, Refused, Sandbox

INPUTS, SEED = int(os.environ.get("JUDGE_INPUTS", "250")), os.environ.get("JUDGE_SEED", "1")
HAS_EDITIONS = "edition" in inspect.signature(App).parameters  # So it can also judge an earlier release.
DAY = timedelta(days=1)
IN_A_WORKFLOW = ["call argument", "call result", "effect argument", "effect result", "child argument", "child result",
                 "again", "refusal of a call", "refusal of a child", "default of a step"]
WAYS = ["timer", "effect", "default of an effect", "outcome", "workflow", "message", "column", *IN_A_WORKFLOW]
_numbers = itertools.count()
AFTER_IT_WAS_SENT = re.compile(r"not fit|journal|has no attribute")


def facts(value: Any) -> Any:
    """Returns all that a program can tell about a value. It shares no code with the package."""
    if isinstance(value, (datetime, time)):
        zone = getattr(value.tzinfo, "key", None) or (value.tzname() == "CET")
        return type(value), value.isoformat(), value.fold, zone
    if hasattr(value, "get_secret_value"):
        inner = facts(value.get_secret_value())
    elif isinstance(value, pydantic.BaseModel):
        inner = facts([vars(value), value.__pydantic_extra__, value.__pydantic_private__])
    elif dataclasses.is_dataclass(value) or isinstance(value, msgspec.Struct):
        inner = [facts(getattr(value, it)) for it in getattr(value, "__struct_fields__", None) or vars(value)]
    elif isinstance(value, (dict, set, frozenset)):
        inner = sorted(map(facts, value.items() if isinstance(value, dict) else value), key=repr)
    else:
        inner = [*map(facts, value)] if isinstance(value, (list, tuple)) else repr(value)
    return type(value), inner


class Trial:
    """A program that sends one value along each way."""

    def __init__(self, drawn: Drawn, values: list[Any], edition: int | None) -> None:
        self.values, self.sent, self.came = values, values[0], list[Any]()
        self.kind, self.right, self.default = drawn.kind, facts(self.sent), self.sent
        self.app = App("judge", {"1": "CREATE TABLE t (v TEXT)"}, **{"edition": edition} if edition else {"times": "sqlite"})
        self.message = self.kind if self.kind is type(self.sent) and hasattr(self.kind, "__pydantic_fields__") else (
            dataclasses.make_dataclass("Message", [("value", self.kind)]))
        self.declare(self.app, self.kind, self.sent, self.came.append)

    def declare(self, app: App, kind: Any, sent: Any, note: Callable[[Any], None]) -> None:
        class Declined(Refused):
            value: kind

        Declined.__name__ = f"Declined{next(_numbers)}"  # A workflow finds the class by its name.

        def add(decorator: Any) -> Any:
            def without_any(function: Any) -> Any:
                function.__annotations__ = {at: it for at, it in function.__annotations__.items() if it is not Any}
                setattr(self, function.__name__, decorator(function))
                return function
            return without_any

        @add(app.command)
        def run(tx: Any) -> None:
            self.action(tx)

        @add(app.timer)
        def take(tx: Any, value: kind) -> None:
            note(value)

        @add(app.timer)
        def give(tx: Any) -> kind:
            return sent

        @add(app.timer)
        def decline(tx: Any) -> None:
            error = Declined("no")
            error.value = sent
            raise error

        @add(app.effect)
        def post(effect: Any, value: kind) -> None: ...

        @add(app.outcome(post))
        def posted(tx: Any, outcome: Any, value: kind) -> None:
            note(value)

        @add(app.effect)
        def invent(effect: Any, value: kind = pydantic.Field(default_factory=lambda: self.default)) -> None: ...  # noqa: B008

        @add(app.effect)
        def fetch(effect: Any) -> kind: ...

        @add(app.outcome(fetch))
        def fetched(tx: Any, outcome: Any) -> None:
            note(outcome.result)

        @add(app.workflow)
        async def takes(flow: Any, value: kind) -> None:
            note(value)

        @add(app.workflow)
        async def gives(flow: Any) -> kind:
            return sent

        @add(app.workflow)
        async def declines(flow: Any) -> None:
            await flow.call(decline)

        @add(app.workflow)
        async def repeats(flow: Any, value: list[kind]) -> None:
            note(value[0]) if value else await flow.again([sent])

        @add(app.workflow)
        async def steps(flow: Any, way: str) -> None:
            make, *args = {
                "call argument": (flow.call, take, sent), "call result": (flow.call, give),
                "effect argument": (flow.effect, post, sent), "effect result": (flow.effect, fetch),
                "child argument": (flow.child, takes, sent), "child result": (flow.child, gives),
                "again": (flow.child, repeats, []), "message": (flow.receive, self.message),
                "refusal of a call": (flow.call, decline), "refusal of a child": (flow.child, declines),
                "default of a step": (flow.effect, invent)}[way]
            try:
                value = await make(*args)
            except Declined as error:
                value = error.value
            await flow.sleep(DAY)  # So a replay must match the step.
            if way == "message" and self.message is not kind:
                note(value.value)
            elif way == "message" or "result" in way or "refusal" in way:
                note(value)

    def send(self, box: Sandbox, way: str) -> None:
        def action(tx: Any) -> None:
            if way in IN_A_WORKFLOW or way == "message":
                self.id = tx.start(self.steps, way)
            {"timer": lambda: tx.after(DAY, self.take, self.sent), "effect": lambda: tx.effect(self.post, self.sent),
             "default of an effect": lambda: tx.effect(self.invent), "outcome": lambda: tx.effect(self.fetch),
             "workflow": lambda: tx.start(self.takes, self.sent),
             "message": lambda: tx.send(self.id, self.wrapped()),
             "column": lambda: tx.sql("REPLACE INTO t (rowid, v) VALUES (1, ?)", self.wrapped()),
             }.get(way, lambda: None)()

        self.action, self.id, self.default = action, "", self.sent
        box.call(self.run)
        for effect in box.effects:
            if effect.name == "fetch":
                box.finish(effect, self.sent)
        if self.id and (workflow := box.workflow(self.id)).state == "refused":
            raise Refused(workflow.error)  # The step has raised `InvalidValue`.

    def wrapped(self) -> Any:
        return self.sent if self.message is self.kind else self.message(self.sent)

    def receive(self, box: Sandbox, way: str) -> None:
        self.default = self.values[1]  # A factory gives another value each time.
        for effect in box.effects:
            self.came += [effect["value"], box.effects[0]["value"]]  # Two attempts.
            box.finish(effect)
        if way == "column":
            self.action = lambda tx: self.came.append(tx.one(tuple[self.message], "SELECT v FROM t")[0])
            box.call(self.run)
            self.came[:] = self.came if self.message is self.kind else [self.came[0].value]
        box.advance(2 * DAY)
        assert not self.id or box.workflow(self.id).state == "done"

    def judge(self, box: Sandbox, way: str) -> tuple[str, Any]:
        self.came.clear()
        try:
            self.send(box, way)
        except Exception as error:  # noqa: BLE001
            for effect in box.effects:
                with contextlib.suppress(Exception):
                    box.finish(effect, error="refused")
            return "different" if AFTER_IT_WAS_SENT.search(str(error)) else "refused", error
        try:
            self.receive(box, way)
        except Exception as error:  # noqa: BLE001
            return "different", error
        return "equal" if self.came and all(facts(it) == self.right for it in self.came) else "different", [*self.came]


def draws() -> Iterator[tuple[str, Drawn, list[Any]]]:
    for number in itertools.count():
        with contextlib.suppress(TypeError, ValueError):  # Its own library refuses it.
            drawn = Draw(f"{SEED}/{number}").any()
            yield f"{SEED}/{number}", drawn, [drawn.make(), drawn.make()]


def verdicts(drawn: Drawn, values: list[Any], edition: int | None) -> dict[str, tuple[str, Any]]:
    trial = Trial(drawn, values, edition)
    try:
        box = Sandbox(trial.app)
    except TypeError:  # No program can have this type, such as a union of two dataclasses.
        return {}
    with box:
        return {way: trial.judge(box, way) for way in WAYS}


def excludes(kind: Any) -> bool:
    from outrigger._survey import Survey

    return any(it.exclude for model in Survey(kind).models for it in getattr(model, "__pydantic_fields__", {}).values())


@pytest.mark.filterwarnings("ignore")
def test_value_arrives_equal_or_is_refused_where_it_is_sent() -> None:
    counts, wrong = {2027: Counter[str](), None: Counter[str]()}, []
    for name, drawn, values in itertools.takewhile(lambda _: counts[None].total() < INPUTS, draws()):
        strict = verdicts(drawn, values, 2027) if HAS_EDITIONS else {}
        for edition, found in [(2027, strict), (None, verdicts(drawn, values, None))]:
            for way, (verdict, came) in found.items():
                if not edition and verdict == "different" and strict.get(way, [""])[0] == "refused":
                    verdict = "refused only with the edition"
                # A released program may rely on `exclude=True` to keep a password out of its tables.
                if not edition and verdict == "different" and way == "column" and strict and excludes(drawn.kind):
                    verdict = "excluded from a column without the edition"
                counts[edition][verdict] += 1
                if verdict == "different":
                    wrong.append(f"{name}, {way}, edition {edition}: {drawn.kind}: sent {values[0]!r}, got {came!r}")
    print(*wrong, *(f"edition {edition}: {dict(it)}" for edition, it in counts.items()), sep="\n")
    assert not wrong, f"{len(wrong)} values differ. The first: {wrong[0]}"
    assert all(it["equal"] >= 0.6 * it.total() for it in counts.values()), counts


@pytest.mark.filterwarnings("ignore")
def test_level_13_takes_what_level_12_took_and_keeps_the_bytes_of_what_arrived_equal() -> None:
    from outrigger._values import Values

    from outrigger import _carrier

    for name, drawn, (value, _) in itertools.islice(draws(), INPUTS // 2):
        try:
            function = _carrier.carrier_of(name, drawn.kind, "step", "value")
            old = _carrier.write_args(function, (value,), {}, Values())
        except (TypeError, ValueError, Refused, msgspec.ValidationError):
            continue
        new = _carrier.write_args(function, (value,), {}, Values(is_whole=True))
        assert _carrier.has_args(function, (value,), {}, old), name
        assert _carrier.has_args(function, (value,), {}, new), name
        if facts(function.read_args(old)["value"]) == facts(value) and _carrier.NOTES.encode() not in old:
            assert new == old, name  # The id of an effect follows from them.
