"""What a workflow can do. A step only describes itself: the replay checks it, where the workflow cannot catch an error."""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable, Coroutine, Generator
from datetime import datetime, timedelta
from typing import Any, Concatenate, Generic, NoReturn, ParamSpec, TypeVar, overload

import msgspec

from .._base.effect import Effect
from .._base.errors import Refused
from .transaction import EPOCH, MILLISECOND, Transaction

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)
A = TypeVar("A")
B = TypeVar("B")
C = TypeVar("C")
D = TypeVar("D")
E = TypeVar("E")
P = ParamSpec("P")
_NOTHING: dict[str, Any] = {}


class Refusal(msgspec.Struct, gc=False):
    kind: str = ""
    detail: str = ""
    data: msgspec.Raw = msgspec.Raw(b"{}")


class StoredStep(msgspec.Struct, gc=False):
    kind: str
    name: str = ""
    args: msgspec.Raw = msgspec.Raw(b"{}")
    value: msgspec.Raw = msgspec.Raw(b"null")
    refused: Refusal | None = None


class Wait(msgspec.Struct, gc=False):
    steps: list[StoredStep]
    first: bool = False
    ended_ms: int | None = None
    winner: int | None = None


class Journal(msgspec.Struct):
    id: str = ""
    started_ms: int = 0
    edition: int | None = None  # A workflow of release 0.1.22 or earlier can have begun without it.
    is_child: bool = False
    changes: list[str] = []
    changed_at: dict[str, int] = {}
    waits: list[Wait] = []


class KeptMessage(msgspec.Struct, gc=False):
    name: str
    value: msgspec.Raw = msgspec.Raw(b"{}")


class Proof(msgspec.Struct):
    messages: list[KeptMessage] = []


class Step(Generic[T_co]):
    """Nothing happens until the workflow awaits it, or gives it to `flow.all` or `flow.first`.

    ```python
    payment = flow.effect(charge, seat)  # Nothing has happened yet.
    receipt = await payment
    ```
    """

    __slots__ = ("_args", "_handled", "_kind", "_kwargs", "_read", "_refusal", "_target")

    def __init__(self, flow: Flow, kind: str, target: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        self._kind, self._target, self._args, self._kwargs = kind, target, args, kwargs
        self._handled: BaseException | None = None  # In whose `except` or `finally` it is awaited.
        self._refusal: Refused | None = None
        self._read: Callable[[], T_co] | None = None  # Set when its wait has ended, if it has succeeded.
        flow._unawaited[self] = True

    @property
    def has_succeeded(self) -> bool:
        """For a step of `flow.all` or `flow.first` that has ended: whether this step has a result, even if it has lost.

        ```python
        one, other = flow.effect(charge, 7), flow.effect(charge, 8)
        await flow.first(one, other)
        is_paid_twice = one.has_succeeded and other.has_succeeded
        ```
        """
        return self._read is not None

    @property
    def result(self) -> T_co:
        """The result of a step that `has_succeeded`.

        ```python
        payments = [flow.effect(charge, seat) for seat in (7, 8)]
        await flow.first(*payments)
        receipts = [it.result for it in payments if it.has_succeeded]
        ```
        """
        if self._read is None:
            raise TypeError(f"{self} has no result. Await its flow.all or flow.first, and look at has_succeeded first")
        return self._read()

    def __await__(self) -> Generator[Any, Any, T_co]:
        self._handled = sys.exc_info()[1]
        value = yield self
        # Under `throw`, a helper would not see what its callers are handling.
        if self._refusal is not None:
            raise self._refusal
        self._read = lambda: value
        return value  # type: ignore[no-any-return]

    def __repr__(self) -> str:
        return f"flow.{self._kind}({getattr(self._target, '__name__', '…')})"


class Flow:
    """One workflow. Its function runs again from the beginning at each wake-up, so it must ask for the same steps."""

    def __init__(self, journal: Journal) -> None:
        self.id = journal.id
        self._journal = journal
        self._passed = 0  # The number of waits whose outcome the function has got.
        self._changes: dict[str, bool] = {}  # The first answer for each name.
        self._changed_at: dict[str, int] = {}  # For a name whose answer has turned true: `_passed` at that time.
        self._places: dict[str, list[int]] = {}  # The earliest place in the code at which a name has got the answer false.
        self._unawaited: dict[Step[Any], bool] = {}

    @property
    def now(self) -> datetime:
        """When the last step has ended, in UTC. Before the first step, when the workflow has begun.

        ```python
        midnight = flow.now.replace(hour=0, minute=0, second=0, microsecond=0) + timedelta(days=1)
        await flow.sleep(midnight - flow.now)
        ```
        """
        ended_ms = self._journal.waits[self._passed - 1].ended_ms if self._passed else None
        return EPOCH + (self._journal.started_ms if ended_ms is None else ended_ms) * MILLISECOND

    def call(self, command: Callable[Concatenate[Transaction, P], T], /,
             *args: P.args, **kwargs: P.kwargs) -> Step[T]:
        """Runs a command or a timer of the app, exactly once. Raises its `Refused`.

        ```python
        await flow.call(book, 8, guest)
        ```
        """
        return Step(self, "call", command, args, kwargs)

    @overload
    def effect(self, effect: Callable[Concatenate[Effect, P], Coroutine[Any, Any, T]], /,
               *args: P.args, **kwargs: P.kwargs) -> Step[T]: ...
    @overload
    def effect(self, effect: Callable[Concatenate[Effect, P], T], /,
               *args: P.args, **kwargs: P.kwargs) -> Step[T]: ...
    def effect(self, effect: Any, /, *args: Any, **kwargs: Any) -> Step[Any]:
        """Runs an effect of the app, at least once. Raises `GivenUp`; the effect may still have happened.

        ```python
        try:
            receipt = await flow.effect(charge, seat)
        except GivenUp:
            await flow.call(release, seat)
        ```
        """
        return Step(self, "effect", effect, args, kwargs)

    def sleep(self, delay: timedelta) -> Step[None]:
        """Waits by the cluster's time. A delay is rounded up to milliseconds, and a negative delay counts as 0.

        ```python
        await flow.sleep(timedelta(days=3))
        ```
        """
        return Step(self, "sleep", None, (delay,), _NOTHING)

    def receive(self, kind: type[T], /, timeout: timedelta | None = None) -> Step[T]:
        """Waits for the next message of `tx.send` that has this class. Raises `TimedOut`.

        ```python
        try:
            confirmed = await flow.receive(Confirmed, timeout=timedelta(minutes=15))
        except TimedOut:
            await flow.call(release, seat)
        ```
        """
        return Step(self, "receive", kind, () if timeout is None else (timeout,), _NOTHING)

    def child(self, workflow: Callable[Concatenate[Flow, P], Awaitable[T]], /,
              *args: P.args, **kwargs: P.kwargs) -> Step[T]:
        """Starts another workflow, and waits for its result. Raises its `Refused`.

        ```python
        await flow.child(checkout, seat)
        ```
        """
        return Step(self, "child", workflow, args, kwargs)

    @overload
    def all(self, a: Step[A], /) -> Step[tuple[A]]: ...
    @overload
    def all(self, a: Step[A], b: Step[B], /) -> Step[tuple[A, B]]: ...
    @overload
    def all(self, a: Step[A], b: Step[B], c: Step[C], /) -> Step[tuple[A, B, C]]: ...
    @overload
    def all(self, a: Step[A], b: Step[B], c: Step[C], d: Step[D], /) -> Step[tuple[A, B, C, D]]: ...
    @overload
    def all(self, a: Step[A], b: Step[B], c: Step[C], d: Step[D], e: Step[E], /) -> Step[tuple[A, B, C, D, E]]: ...
    @overload
    def all(self, *steps: Step[T]) -> Step[tuple[T, ...]]: ...
    def all(self, *steps: Step[Any]) -> Step[Any]:
        """Runs the steps at the same time. When all have ended, it raises the refusal of the first step that has one.

        ```python
        receipts = await flow.all(*(flow.effect(charge, seat) for seat in (7, 8, 9)))
        ```
        """
        return Step(self, "all", None, steps, _NOTHING)

    @overload
    def first(self, a: Step[A], b: Step[B], /) -> Step[tuple[int, A | B]]: ...
    @overload
    def first(self, a: Step[A], b: Step[B], c: Step[C], /) -> Step[tuple[int, A | B | C]]: ...
    @overload
    def first(self, *steps: Step[T]) -> Step[tuple[int, T]]: ...
    def first(self, *steps: Step[Any]) -> Step[Any]:
        """Returns the position, from 0, and the result of the step that ends first. It cancels the other steps.

        An effect or a child that still succeeds wins over a sleep, a message or a refusal.

        ```python
        position, _ = await flow.first(flow.receive(Confirmed), flow.sleep(timedelta(hours=1)))
        if position == 1:
            await flow.call(release, seat)
        ```
        """
        return Step(self, "first", None, steps, _NOTHING)

    def changed(self, name: str) -> bool:
        """False for a workflow that had passed this place before the code had this call.

        Each round of a loop asks anew. Later places in the code get the answer of the earliest place.

        ```python
        if flow.changed("grace period"):  # A step that the earlier version did not have.
            await flow.sleep(timedelta(minutes=5))
        await flow.call(release, seat)
        ```
        """
        journal, is_at_end = self._journal, self._passed == len(self._journal.waits)
        is_new = self._changes.setdefault(name, name in journal.changes or is_at_end)
        if is_new or name in self._changed_at:
            return True
        place = _place()
        has_come = self._passed >= journal.changed_at[name] if name in journal.changed_at else is_at_end
        if place <= self._places.setdefault(name, place):  # Only a new round comes back to there.
            self._places[name] = place
            if has_come:
                self._changed_at[name] = self._passed
        return name in self._changed_at

    def again(self, /, *args: Any, **kwargs: Any) -> Step[NoReturn]:
        """Begins this workflow again, with these arguments and an empty journal. Its id and its unread messages stay.

        ```python
        await flow.effect(charge, seat)
        await flow.sleep(timedelta(days=30))
        await flow.again(seat, guest)  # A subscription: its journal never grows beyond one month.
        ```
        """
        return Step(self, "again", None, args, kwargs)


def _place() -> list[int]:
    """Returns the lines that all callers are at, the outermost first. So places compare by their order in the code."""
    frame, lines = sys._getframe(1).f_back, []
    while frame:
        lines.append(frame.f_lineno)
        frame = frame.f_back
    return lines[::-1]
