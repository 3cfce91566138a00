"""The judge of changed workflows: the manual's rule has the right answer. Needs `outrigger` on the path.

A waiting workflow fits a version only if that version makes the same steps, with the same names and arguments, in
the same places. Each wait is replaced by each other one, while the workflow is at it and after it has passed it.
"""

import contextlib
from collections import Counter
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from judge_run import print_counts

from outrigger import App, Effect, Flow, Sandbox, Transaction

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
        self.app = app = App("changed", {}, edition=2027)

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
