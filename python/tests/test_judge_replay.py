"""The judge of changed workflows: the manual's rule has the right answer. Needs `outrigger` on the path.

A waiting workflow fits a version only if that version makes the same steps, with the same names and arguments, in
the same places. Each wait is replaced by each other one, while the workflow is at it and after it has passed it.
Nor may a version drop a stored field: each shape of a value loses one in each place that a workflow has.
"""

import contextlib
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, make_dataclass
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import msgspec
import pydantic
import pytest
from support.drawn_values import ALTERNATIVES, CONTAINERS, TIMES, Drawn
from support.judge_run import print_counts

from outrigger import App, Effect, Flow, Refused, Sandbox, Transaction

HOUR = timedelta(hours=1)
# The spellings in one row make the same steps.
WAITS = [
    ["await flow.call(book, 1)", "await flow.call(book, number=1)"],
    ["await flow.call(book, 2)"],
    ["await flow.call(book, 1, 'window')"],
    ["await flow.call(cancel, 1)"],
    ["await flow.effect(charge, 1)", "await flow.effect(charge, number=1)"],
    ["await flow.effect(charge, 2)"],
    ["await flow.effect(refund, 1)"],
    ["await flow.child(ship, 1)"],
    ["await flow.child(ship, 2)"],
    ["await flow.child(fetch, 1)"],
    ["await flow.sleep(HOUR)", "await flow.sleep(HOUR / 2)"],
    ["await flow.receive(Paid)", "await flow.receive(Paid, timeout=HOUR)"],
    ["await flow.receive(Sent)"],
    *(
        [f"await flow.{group}({', '.join(f'flow.effect(charge, {at})' for at in numbers)})"]
        for group in ("all", "first")
        for numbers in [(1, 2), (2, 1), (1, 3), (1, 2, 3)]
    ),
    ["await flow.first(flow.effect(charge, 1))"],
    ["await flow.effect(charge, 1); await flow.effect(charge, 2)"],
    ["await flow.again()"],
    ["return"],
    ["pass"],
]
LAST_WAIT = "await flow.receive(Done)"
# The rows that a workflow can be at, or can have passed. A command ends at once, so no workflow is at one.
STORED = WAITS[:-4]


@dataclass
class Paid:
    pass


@dataclass
class Sent:
    pass


@dataclass
class Done:
    pass


class Version:
    """Its workflow has this wait, and then `LAST_WAIT`."""

    def __init__(self, wait: str) -> None:
        self.app = app = App("changed", {})

        @app.command
        def book(tx: Transaction, number: int, seat: str = "aisle") -> None: ...

        @app.command
        def cancel(tx: Transaction, number: int) -> None: ...

        @app.effect(at_once=10)
        def charge(effect: Effect, number: int) -> None: ...

        @app.effect
        def refund(effect: Effect, number: int) -> None: ...

        @app.workflow
        async def ship(flow: Flow, number: int) -> None:
            await flow.sleep(HOUR)

        @app.workflow
        async def fetch(flow: Flow, number: int) -> None:
            await flow.sleep(HOUR)

        scope: dict[str, Any] = globals() | locals()
        exec(f"async def order(flow: Flow) -> None:\n {wait}\n {LAST_WAIT}", scope)  # noqa: S102
        order = app.workflow(scope["order"])

        @app.command
        def start(tx: Transaction) -> None:
            tx.start(order, id="order")

        @app.command
        def tell(tx: Transaction, name: str) -> None:
            tx.send("order", globals()[name]())

        self.start, self.tell = start, tell


def let_pass(box: Sandbox, version: Version, wait: str) -> None:
    for name in "Paid", "Sent":
        if name in wait:
            box.call(version.tell, name)
    while box.effects:
        box.finish(box.effects[0])
    box.advance(HOUR)


def fits(box: Sandbox, wait: str) -> bool:
    with contextlib.suppress(RuntimeError):
        box.upgrade(Version(wait).app)
        return True
    return False


def test_upgrade_takes_only_a_version_with_the_same_steps() -> None:
    counts = Counter[str]()
    wrong = []
    for same in STORED:
        for has_passed in False, True:
            old = Version(same[0])
            with Sandbox(old.app) as box:
                box.call(old.start)
                if has_passed:
                    let_pass(box, old, same[0])
                is_at_it = not has_passed and "flow.call" not in same[0]

                for wait in (spelling for row in WAITS for spelling in row):
                    # What comes after the furthest step may change freely.
                    is_right = wait in same or is_at_it and wait.startswith(f"{same[0]};")
                    counts["fit" if is_right else "refused"] += 1
                    if fits(box, wait) != is_right:
                        wrong.append(f"{same[0]}, {has_passed=}: {wait} must fit: {is_right}")

    print_counts("replay", counts)
    assert not wrong, "\n".join(wrong)


PLACES = [
    "start",
    "call",
    "open_effect",
    "result",
    "effect",
    "child",
    "message",
    "kept_message",
    "refusal",
]
Fields = list[tuple[str, Any, Any]]  # A name, a type and a default.
RECORDS: dict[str, Callable[[Fields], Any]] = {
    "dataclass": lambda fields: make_dataclass("Record", fields),
    "struct": lambda fields: msgspec.defstruct("Record", fields),
    "struct as an array": lambda fields: msgspec.defstruct("Record", fields, array_like=True),
    "model": lambda fields: pydantic.create_model("Record", **{it[0]: it[1:] for it in fields}),
}
NUMBER = Drawn(int, lambda: 7)
FOLDED = Drawn(type(TIMES[1]), lambda: TIMES[1])  # The package stores notes beside this time.
SHAPES: dict[str, Callable[[Drawn], Drawn]] = {
    **{name: lambda record: record for name in RECORDS},
    **{
        name: lambda record, contain=contain: contain(record, NUMBER)
        for name, contain in (CONTAINERS | ALTERNATIVES).items()
        if name not in ("set", "frozenset", "Any")  # They take no record.
    },
    "with a time": lambda record: CONTAINERS["tuple"](record, FOLDED),
    "nested": lambda record: CONTAINERS["list"](CONTAINERS["dict"](record, NUMBER), NUMBER),
}


def shaped(shape: str, has_note: bool) -> Drawn:
    """The note has a default, so nothing fails by itself without it."""
    fields = [("count", int, 0), ("note", str, "")][: 1 + has_note]
    kind = RECORDS.get(shape, RECORDS["dataclass"])(fields)
    values = {"count": 1, "note": "stored"} if has_note else {"count": 1}
    record = SHAPES[shape](Drawn(kind, lambda: kind(**values)))
    value = record.make()
    return Drawn(record.kind, lambda: value)


def storing(shape: str, lacking: str | None) -> tuple[App, Any]:
    """Returns a version whose record lacks its note in one place, and the command that starts its workflow."""
    app = App("stored", {})
    at = SimpleNamespace(**{place: shaped(shape, has_note=place != lacking) for place in PLACES})
    first = make_dataclass("First", [("value", at.message.kind)])
    kept = make_dataclass("Kept", [("value", at.kept_message.kind)])

    class Declined(Refused):
        value: at.refusal.kind

    @app.timer
    def take(tx: Transaction, value: at.call.kind) -> at.result.kind:
        return at.result.make()

    @app.timer
    def decline(tx: Transaction) -> None:
        error = Declined("no")
        error.value = at.refusal.make()
        raise error

    @app.effect
    def fetch(effect: Effect) -> at.effect.kind: ...

    if lacking == "default":

        @app.effect
        def post(effect: Effect, value: at.open_effect.kind) -> None: ...
    else:

        @app.effect
        def post(effect: Effect, value: at.open_effect.kind, note: str = "stored") -> None: ...

    @app.workflow
    async def child(flow: Flow) -> at.child.kind:
        return at.child.make()

    @app.workflow
    async def order(flow: Flow, value: at.start.kind) -> None:
        await flow.effect(fetch)
        await flow.call(take, at.call.make())
        await flow.child(child)
        await flow.receive(first)
        with contextlib.suppress(Declined):
            await flow.call(decline)
        await flow.effect(post, at.open_effect.make())
        await flow.receive(kept)

    @app.command
    def start(tx: Transaction) -> None:
        tx.start(order, at.start.make(), id="order")
        tx.send("order", first(at.message.make()))
        tx.send("order", kept(at.kept_message.make()))

    def begin(box: Sandbox) -> None:
        box.call(start)
        box.finish(box.effects[0], at.effect.make())
        assert [effect.name for effect in box.effects] == ["post"]

    return app, begin


@pytest.mark.parametrize("shape", SHAPES)
def test_upgrade_takes_no_version_that_drops_a_stored_field(shape: str) -> None:
    app, begin = storing(shape, None)
    with Sandbox(app) as box:
        begin(box)
        taken = []
        for place in [*PLACES, "default", None]:
            with contextlib.suppress(RuntimeError):
                box.upgrade(storing(shape, place)[0])
                taken.append(place)
    assert taken == [None]
