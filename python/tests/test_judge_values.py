"""The judge of values between a program's own functions: the right answer is the value that was sent.

The covering inputs have each value, container and option of a record, and must arrive unless they are marked. A seed
draws more types, which may be refused. It needs `outrigger` on the path. The long form:

    JUDGE_INPUTS=20000 JUDGE_SEED=7 pytest -s python/tests/test_judge_values.py
"""

import contextlib
import dataclasses
import itertools
import re
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import datetime, time, timedelta
from typing import Any, NamedTuple

import msgspec
import pydantic
import pytest
from support.drawn_values import Draw, Input, covering
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts
from support.without_edition import WithoutEdition

from outrigger import App, Refused, Sandbox

DAY = timedelta(days=1)
IN_A_WORKFLOW = ["call argument", "call result", "effect argument", "effect result", "child argument", "child result",
                 "again", "refusal of a call", "refusal of a child", "default of a step"]
WAYS = ["timer", "effect", "default of an effect", "outcome", "workflow", "message", "column", *IN_A_WORKFLOW]
_numbers = itertools.count()
AFTER_IT_WAS_SENT = re.compile(r"not fit|journal|has no attribute")
LEAST_WAYS = 3  # Of one input.
LEAST_INPUTS = 1000  # Among fewer drawn inputs, the share of equal values is a matter of luck.


class Trip(NamedTuple):
    way: str
    value: Any


class Verdict(NamedTuple):
    name: str
    came: Any  # The values that have arrived, or the error.


def facts(value: Any, with_set_fields: bool = False) -> Any:
    """Returns all that a program can tell about a value. It shares no code with the package."""
    def of(part: Any) -> Any:
        return facts(part, with_set_fields)

    if isinstance(value, (datetime, time)):
        zone = getattr(value.tzinfo, "key", None) or (value.tzname() == "CET")
        return type(value), value.isoformat(), value.fold, zone
    if hasattr(value, "get_secret_value"):
        inner = of(value.get_secret_value())
    elif isinstance(value, pydantic.BaseModel):
        inner = of([vars(value), value.__pydantic_extra__, value.__pydantic_private__, with_set_fields and value.model_fields_set])
    elif dataclasses.is_dataclass(value) or isinstance(value, msgspec.Struct):
        inner = [of(getattr(value, it)) for it in getattr(value, "__struct_fields__", None) or vars(value)]
    elif isinstance(value, (dict, set, frozenset)):
        inner = sorted(map(of, value.items() if isinstance(value, dict) else value), key=repr)
    else:
        inner = [*map(of, value)] if isinstance(value, (list, tuple)) else repr(value)
    return type(value), inner


class Trial:
    """A program that can send the values of one type along each way."""

    def __init__(self, given: Input, has_edition: bool) -> None:
        self.kind, self.values = given.kind, given.values
        self.sent = self.default = given.values[0]
        self.came = list[Any]()
        self.has_edition = has_edition
        self.app = App("judge", {"1": "CREATE TABLE t (v TEXT)"})
        self.message = self.kind if self.kind is type(self.sent) and hasattr(self.kind, "__pydantic_fields__") else (
            dataclasses.make_dataclass("Message", [("value", self.kind)]))
        self.declare(self.app, self.kind, self.came.append)

    def declare(self, app: App, kind: Any, note: Callable[[Any], None]) -> None:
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
            return self.sent

        @add(app.timer)
        def decline(tx: Any) -> None:
            error = Declined("no")
            error.value = self.sent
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
            return self.sent

        @add(app.workflow)
        async def declines(flow: Any) -> None:
            await flow.call(decline)

        @add(app.workflow)
        async def repeats(flow: Any, value: list[kind]) -> None:
            note(value[0]) if value else await flow.again([self.sent])

        @add(app.workflow)
        async def steps(flow: Any, way: str) -> None:
            make, *args = {
                "call argument": (flow.call, take, self.sent), "call result": (flow.call, give),
                "effect argument": (flow.effect, post, self.sent), "effect result": (flow.effect, fetch),
                "child argument": (flow.child, takes, self.sent), "child result": (flow.child, gives),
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
        # A factory gives another value each time.
        self.default = next((it for it in self.values if it is not self.sent), self.sent)
        for effect in box.effects:
            self.came += [effect["value"], box.effects[0]["value"]]  # Two attempts.
            box.finish(effect)
        if way == "column":
            self.action = lambda tx: self.came.append(tx.one(tuple[self.message], "SELECT v FROM t")[0])
            box.call(self.run)
            self.came[:] = self.came if self.message is self.kind else [self.came[0].value]
        box.advance(2 * DAY)
        assert not self.id or box.workflow(self.id).state == "done"

    def judge(self, box: Sandbox, way: str, value: Any) -> Verdict:
        self.came.clear()
        self.sent = value
        keeps_set_fields = self.has_edition and way != "column"
        right = facts(value, keeps_set_fields)

        try:
            self.send(box, way)
        except Exception as error:  # noqa: BLE001
            for effect in box.effects:
                with contextlib.suppress(Exception):
                    box.finish(effect, error="refused")
            return Verdict("different" if AFTER_IT_WAS_SENT.search(str(error)) else "refused", error)

        try:
            self.receive(box, way)
        except Exception as error:  # noqa: BLE001
            return Verdict("different", error)
        is_equal = self.came and all(facts(it, keeps_set_fields) == right for it in self.came)
        return Verdict("equal" if is_equal else "different", [*self.came])


def draws() -> Iterator[Input]:
    for number in itertools.count():
        with contextlib.suppress(TypeError, ValueError):  # Its own library refuses it.
            drawn = Draw(f"{SEED}/{number}").any()
            yield Input(f"{SEED}/{number}", drawn.kind, [drawn.make(), drawn.make()])


def trips_of(given: Input, turns: Iterator[str]) -> list[Trip]:
    """Each value takes the next way of the `turns`. A column has rules of its own, so it gets each value."""
    count = max(len(WAYS) if given.takes_each_way else LEAST_WAYS, len(given.values))
    trips = [Trip(next(turns), value) for value in itertools.islice(itertools.cycle(given.values), count)]
    return trips + [Trip("column", value) for value in given.values]


def verdicts(given: Input, trips: list[Trip], has_edition: bool) -> list[Verdict]:
    trial = Trial(given, has_edition)
    try:
        box = Sandbox(trial.app) if has_edition else WithoutEdition(trial.app)
    except TypeError as error:  # No program can have this type, such as a union of two dataclasses.
        return [Verdict("refused", error) for _ in trips]
    with box:
        return [trial.judge(box, trip.way, trip.value) for trip in trips]


def excludes(kind: Any) -> bool:
    from outrigger._values.survey import Survey

    return any(it.exclude for model in Survey(kind).models for it in getattr(model, "__pydantic_fields__", {}).values())


def faults_of(given: Input, turns: Iterator[str], counts: Counter[str]) -> Iterator[str]:
    trips = trips_of(given, turns)
    for trip, strict, lenient in zip(trips, verdicts(given, trips, True), verdicts(given, trips, False)):
        # A workflow that began without the edition refuses no value that a release has taken. And it may rely on
        # `exclude=True` to keep a password out of its tables.
        is_excused = strict.name == "refused" or trip.way == "column" and excludes(given.kind)
        if lenient.name == "different" and is_excused:
            lenient = Verdict("changed without the edition", lenient.came)

        may_be_refused = given.may_be_refused or trip.way == "column" and not given.fits_a_column
        for edition, verdict in (2027, strict), (None, lenient):
            counts[verdict.name] += 1
            if verdict.name == "different" or verdict.name == "refused" and not may_be_refused:
                yield (f"{verdict.name}: {given.name}, {trip.way}, edition {edition}: {given.kind}: "
                       f"sent {trip.value!r}, got {verdict.came!r}")


@pytest.mark.filterwarnings("ignore")
@naming_the_seed()
def test_value_arrives_equal_or_is_refused_where_it_is_sent() -> None:
    counts = Counter[str]()
    turns = itertools.cycle(way for way in WAYS if way != "column")
    wrong = [fault for given in covering() for fault in faults_of(given, turns, counts)]

    drawn_counts = Counter[str]()
    for given in itertools.takewhile(lambda _: drawn_counts.total() < 2 * DRAWN_INPUTS, draws()):
        wrong += faults_of(given, turns, drawn_counts)

    print(*wrong, sep="\n")
    print_counts("values", counts + drawn_counts)
    assert not wrong, f"{len(wrong)} values have not arrived. The first: {wrong[0]}"
    if DRAWN_INPUTS >= LEAST_INPUTS:
        assert drawn_counts["equal"] >= 0.6 * drawn_counts.total(), drawn_counts


class Rejected(Refused):
    pass


@pytest.mark.parametrize("args", [(), ("no",), (7,), ("no", 7), (DAY, [b"a", None])])
def test_refusal_arrives_with_its_arguments_and_its_text(args: tuple[Any, ...]) -> None:
    app, came = App("refusals", {}), list[Any]()

    @app.timer
    def reject(tx: Any) -> None:
        raise Rejected(*args)

    @app.workflow
    async def asks(flow: Any) -> None:
        try:
            await flow.call(reject)
        except Rejected as error:
            came.append((error.args, str(error)))

    @app.command
    def start(tx: Any) -> None:
        tx.start(asks)

    with Sandbox(app) as box:
        box.call(start)
    assert came == [(args, str(Rejected(*args)))]


RECORDS_WITH_DEFAULT: dict[str, Callable[[int], Any]] = {
    "dataclass": lambda default: dataclasses.make_dataclass("Record", [("count", int, default)]),
    "struct": lambda default: msgspec.defstruct("Record", [("count", int, default)]),
    "model": lambda default: pydantic.create_model("Record", count=(int, default))}


def with_default(record: str, default: int, came: list[Any]) -> tuple[App, Any]:
    """Returns a version of a program, and its command that leaves a value of each way waiting."""
    app = App("defaults", {})
    kind = RECORDS_WITH_DEFAULT[record](default)

    @app.timer
    def take(tx: Any, value: kind, count: int = default) -> None:
        came.append([count, value.count])

    @app.effect
    def post(effect: Any, value: kind, count: int = default) -> None: ...

    @app.workflow
    async def waits(flow: Any, value: kind, count: int = default) -> None:
        await flow.effect(post, value)
        await flow.call(take, value, count)

    @app.workflow
    async def parent(flow: Any, value: kind) -> None:
        await flow.child(waits, value)

    @app.command
    def send(tx: Any) -> None:
        value = kind()
        tx.after(DAY, take, value)
        tx.effect(post, value)
        tx.start(waits, value)
        tx.start(parent, value)

    return app, send


@pytest.mark.parametrize("record", RECORDS_WITH_DEFAULT)
def test_stored_value_keeps_the_defaults_of_the_version_that_has_sent_it(record: str) -> None:
    came = list[Any]()
    first, send = with_default(record, 1, came)
    with Sandbox(first) as box:
        box.call(send)
        box.upgrade(with_default(record, 2, came)[0])
        for effect in box.effects:
            came.append([effect["count"], effect["value"].count])
            box.finish(effect)
        box.advance(DAY)
    assert came == [[1, 1]] * 6


@pytest.mark.filterwarnings("ignore")
@naming_the_seed()
def test_workflow_without_the_edition_takes_what_release_0_1_20_took_and_keeps_its_bytes() -> None:
    from outrigger._values import carrier as _carrier
    from outrigger._values.sql import Values

    inputs = [*covering(), *itertools.islice(draws(), DRAWN_INPUTS // 2)]
    for at, name, kind, value in [(at, it.name, it.kind, value) for at, it in enumerate(inputs) for value in it.values]:
        try:
            function = _carrier.carrier_of((__name__, at), kind, "step", "value")
            old = _carrier.write_args(function, (value,), {}, Values(is_strict=False, is_whole=False))
        except (TypeError, ValueError, Refused, msgspec.ValidationError):
            continue
        new = _carrier.write_args(function, (value,), {}, Values(is_strict=False))
        assert _carrier.has_args(function, (value,), {}, old), name
        assert _carrier.has_args(function, (value,), {}, new), name
        if facts(function.read_args(old)["value"]) == facts(value) and _carrier.NOTES.encode() not in old:
            assert new == old, name  # The id of an effect follows from them.
