"""What a command or a query can do, by requests to the node."""

from __future__ import annotations

import contextlib
import functools
import random
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any, Concatenate, Generic, ParamSpec, Protocol, TypeVar, overload

import msgspec

from .._base.effect import Effect
from .._base.errors import Refused
from .._values import carrier
from .._values.arguments import InvalidValue, describe, encode
from .._values.keys import with_key
from .._values.messages import message_name, write_message
from .._values.parameters import by_position, is_record, places
from .._values.spellings import Speller
from .._values.sql import RULES, Values, rows_from_sql, rows_of
from .asks import Asks

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from .flow import Flow

T = TypeVar("T")
P = ParamSpec("P")
EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
MILLISECOND = timedelta(milliseconds=1)
_AS_THEY_ARE = {int, str, bool, type(None)}
_PLAIN = {*_AS_THEY_ARE, float, bytes, datetime}


class ConstraintFailed(Refused):
    """A statement would break UNIQUE, CHECK, NOT NULL or a foreign key, or a trigger refuses it."""


class NotFound(Refused):
    """`one` has found no row."""


class InvalidArguments(Refused):
    """The arguments do not fit the types of the function."""


class KeyReused(Refused):
    """The idempotency key belongs to another command."""


class CommandFailed(Refused):
    """The command has raised an exception, or has taken too long. It has changed nothing."""


class QueryFailed(Refused):
    """The query has raised an exception, or has taken too long."""


class GivenUp(Refused):
    """The effect of a step has used up its tries, or has raised `Refused`. It may still have happened."""


class TimedOut(Refused):
    """No message has come before the timeout of `flow.receive`."""


class Cancelled(Refused):
    """A command, an operator or the parent has cancelled the workflow."""


class WorkflowExists(Refused):
    """A workflow with this id runs, or has ended and is still kept."""


class NoWorkflow(Refused):
    """The workflow does not exist or has ended, so nobody would read the message."""


class TooManyMessages(Refused):
    """The workflow has too many messages that it has not received."""


class SqlError(Exception):
    """The statement is wrong, or not allowed."""


_ERRORS = {it.__name__: it for it in (ConstraintFailed, InvalidValue, WorkflowExists, NoWorkflow, TooManyMessages)}


def exception_of(error: dict[str, str]) -> Exception:
    return _ERRORS.get(error["kind"], SqlError)(error["detail"])


@dataclass(frozen=True)
class Outcome(Generic[T]):
    """How an effect has ended. If it was given up, `error` says why."""

    id: str
    result: T | None
    error: str | None


@dataclass(frozen=True)
class Workflow:
    """A workflow as it is now. `result` is plain JSON, and None until `state` is "done".

    `cancelled_too_late` is true if it was cancelled, but has ended without getting `Cancelled`.
    """

    id: str
    name: str
    state: str
    result: Any
    error: str | None
    cancelled_too_late: bool = False


class _Session(Protocol):
    """Of an ORM. It keeps changes back until it is flushed."""

    def flush(self) -> None: ...
    def savepoint(self) -> contextlib.AbstractContextManager[Any]: ...
    def refusal(self, error: Exception) -> Exception: ...
    def finish(self) -> None: ...
    def reset(self) -> None: ...
    def close(self) -> None: ...


class Reader:
    """The tables as they are at one moment."""

    _session: _Session | None = None
    _spoiled: str | None = None  # Why the function must not end with a value.
    _writes = 0  # How many requests have changed something.

    def __init__(self, ask: Asks | Callable[[dict[str, Any]], Any], time_ms: int,
                 values: Values = RULES, note_time: Callable[[], None] = lambda: None,
                 speller: Speller | None = None) -> None:
        self._asks = ask if isinstance(ask, Asks) else Asks(ask)
        self._time_ms, self._values = time_ms, values
        self._note_time, self._speller = note_time, speller

    @property
    def now(self) -> datetime:
        """The cluster's time, in UTC. SQL and timers use it, too, and `Sandbox` controls it.

        ```python
        is_evening = db.now.hour >= 18
        ```
        """
        self._note_time()
        return EPOCH + self._time_ms * MILLISECOND

    def sql(self, statement: str, *values: object) -> list[tuple[Any, ...]]:
        """Runs one statement, with a value for each `?`, or one dict or model for `:name`. Returns its rows.

        A list fills `IN (?)`. Elsewhere, a list, a dict or a model is JSON text.

        ```python
        rows = db.sql("SELECT seat, guest FROM seats WHERE seat IN (?)", [7, 8])
        ```
        """
        return rows_of(self._execute(statement, values))

    def batch(self, *statements: tuple[str, Unpack[tuple[object, ...]]]) -> list[list[tuple[Any, ...]]]:
        """Like `sql` for each tuple of a statement and its values, but in one trip to the node. Returns the rows of each.

        ```python
        paid, held = db.batch(
            ("SELECT seat FROM seats WHERE paid",),
            ("SELECT seat FROM seats WHERE NOT paid AND guest = ?", guest),
        )
        ```
        """
        def request(it: Any) -> dict[str, Any]:
            if not (isinstance(it, tuple) and it and isinstance(it[0], str)):
                raise TypeError('batch needs a tuple for each statement, such as ("SELECT ?", 7). For a list, write batch(*list)')
            return self._statement(it[0], it[1:])

        return [*map(rows_of, self._execute_all(map(request, statements)))]

    def all(self, kind: type[T], statement: str, *values: object) -> list[T]:
        """Returns the rows as dataclasses or models, or the only column as this type.

        ```python
        @dataclass
        class Booking:
            seat: int
            guest: str

        bookings = db.all(Booking, "SELECT seat, guest FROM seats ORDER BY seat")
        ```
        """
        columns, rows = self._rows(statement, values)
        return self._values.from_rows(kind, columns, rows)

    def first(self, kind: type[T], statement: str, *values: object) -> T | None:
        """Returns the first row. None if there is none, or if it is only a NULL.

        ```python
        if db.first(str, "SELECT guest FROM seats WHERE seat = ?", seat) != guest:
            raise Refused("this seat is not yours")
        ```
        """
        columns, rows = self._rows(statement, values)
        found: list[T] = self._values.from_rows(kind, columns, [it for it in rows[:1] if it != (None,)])
        return found[0] if found else None

    def one(self, kind: type[T], statement: str, *values: object) -> T:
        """Returns the only row. Without one, it refuses with `NotFound`.

        ```python
        taken = db.one(int, "SELECT count(*) FROM seats")
        ```
        """
        columns, rows = self._rows(statement, values)
        if not rows:
            raise NotFound("not found")
        if len(rows) > 1:
            raise SqlError(f"the statement returns {len(rows)} rows, not one")
        return self._values.from_rows(kind, columns, rows)[0]  # type: ignore[no-any-return]

    def workflow(self, id: str) -> Workflow | None:
        """Returns None if no workflow has this id, or if the workflow has ended and was deleted.

        ```python
        found = db.workflow(f"checkout/{seat}")
        is_open = found is not None and found.state == "running"
        ```
        """
        found = self._answer({"workflow": _workflow_id(id)})["value"]
        return msgspec.convert(found and {**found, "result": carrier.as_shown(found["result"])}, Workflow | None)

    def _rows(self, statement: str, values: Any) -> tuple[list[str], list[tuple[Any, ...]]]:
        answer = self._execute(statement, values)
        return answer["columns"], rows_from_sql(answer["rows"])

    def _execute(self, statement: str, values: Any) -> Any:
        if self._session:
            self._session.flush()
        return self._request(self._statement(statement, values))

    def _execute_all(self, requests: Iterable[dict[str, Any]]) -> list[Any]:
        self._flush()
        encoded, answers = list[msgspec.Raw](), []
        try:
            for it in requests:
                encoded.append(msgspec.Raw(encode(it)))
        finally:  # The statements before a mistake run, and their error comes first.
            for answer in map(_checked, self._asks.many(encoded)):
                self._writes += answer["changes"] > 0
                answers.append(answer)
        return answers

    def _statement(self, statement: str, values: Any) -> dict[str, Any]:
        if not _AS_THEY_ARE.issuperset(map(type, values)):
            if not _PLAIN.issuperset(map(type, values)):
                # An old entry must send the statement that it has sent, because a mark checks its text.
                keeps_identity = self._values.has_exact_amounts
                statement, values = by_position(statement, values, keeps_identity=keeps_identity)
            if self._values.has_exact_amounts:
                statement, values = self._spelled(statement, values)
            values = [*map(self._values.to_sql, values)]

        if self._values.has_exact_amounts:
            return {"sql": statement, "values": values, "amounts": True}
        return {"sql": statement, "values": values}

    def _spelled(self, statement: str, values: Sequence[Any]) -> tuple[str, Sequence[Any]]:
        """Without a speller of its own, it cannot know when a table changes, so it reads the schema each time."""
        def read(select: str) -> list[Any]:
            return rows_from_sql(self._answer({"sql": select, "values": []})["rows"])

        return (self._speller or Speller()).spelled(statement, values, read)

    def _flush(self) -> None:
        if self._session:
            self._session.flush()

    def _spoil(self, reason: str) -> None:
        self._spoiled = self._spoiled or reason

    def _run(self, function: Callable[[], Any], write: Callable[[Any], bytes]) -> bytes:
        """Calls the function that has got this object. Its result may need the ids that a flush gives."""
        try:
            result = function()
            if self._session and not self._spoiled:
                self._session.finish()
            if self._spoiled:
                raise SqlError(self._spoiled)
            return write(result)
        except Exception as error:
            if self._session and (refusal := self._session.refusal(error)) is not error:
                raise refusal from None
            raise
        finally:
            if self._session:
                self._session.close()

    def _request(self, request: dict[str, Any]) -> Any:
        answer = _checked(self._asks.one(request))
        self._writes += answer.get("changes", 1) > 0
        return answer

    def _answer(self, request: dict[str, Any]) -> Any:
        return _checked(self._asks.one(request))


class Transaction(Reader):
    """One command. Any exception undoes its statements, timers and effects."""

    def __init__(self, ask: Asks | Callable[[dict[str, Any]], Any], time_ms: int, index: int, seed: str | None,
                 plans: dict[Any, dict[str, Any]], caller: str | None = None,
                 values: Values = RULES, speller: Speller | None = None) -> None:
        super().__init__(ask, time_ms, values, speller=speller)
        self._seed, self._plans = seed, plans
        self.index = index  # Of its entry in the log.
        self.caller = caller  # The name in the client's token or certificate.

    @functools.cached_property
    def random(self) -> random.Random:
        """Random numbers that nobody can predict. In a `Sandbox`, each run of a test gets the same ones.

        ```python
        winner = tx.random.choice(tx.all(str, "SELECT guest FROM seats"))
        ```
        """
        return random.SystemRandom() if self._seed is None else random.Random(self._seed)

    def execute(self, statement: str, *values: object) -> int:
        """Like `sql`, but returns how many rows the statement has inserted, changed or deleted.

        ```python
        if not tx.execute("UPDATE seats SET paid = 1 WHERE seat = ?", seat):
            raise Refused(f"seat {seat} is not booked")
        ```
        """
        return int(self._execute(statement, values)["changes"])

    def executemany(self, statement: str, rows: Iterable[Any]) -> int:
        """Runs the statement for each tuple of values, dict or model. Returns the count of all changed rows.

        The rows of a list travel to the node together.

        ```python
        tx.executemany("INSERT INTO seats (seat, guest) VALUES (?, ?)", [(8, "bob"), (9, "eve")])
        ```
        """
        def values(row: Any) -> Any:
            if not is_record(row) and not isinstance(row, (tuple, list)):
                raise TypeError(f"executemany needs a tuple, a dict or a model for each row, not {type(row).__name__}")
            if is_record(row) and not any(it.name for it in places(statement)):
                raise TypeError("a dict or a model for each row needs a statement with names, such as :name")
            return [row] if is_record(row) else row

        if not (isinstance(rows, (list, tuple)) and rows):  # An iterator may read what the earlier rows have written.
            return sum(self.execute(statement, *values(it)) for it in rows)
        requests = (self._statement(statement, tuple(values(it))) for it in rows)
        return sum(int(it["changes"]) for it in self._execute_all(requests))

    @contextlib.contextmanager
    def savepoint(self) -> Iterator[None]:
        """An exception undoes the statements, timers and effects of the block. The command can catch it, and go on.

        ```python
        try:
            with tx.savepoint():  # Both seats, or neither.
                book(tx, 6, guest)
                book(tx, 7, guest)
        except Refused:
            book(tx, 20, guest)
        ```
        """
        try:
            with self._session.savepoint() if self._session else self._savepoint():
                yield
        except Exception as error:
            if self._session and (refusal := self._session.refusal(error)) is not error:
                raise refusal from None
            raise

    @contextlib.contextmanager
    def _savepoint(self) -> Iterator[None]:
        self.sql("SAVEPOINT block")
        try:
            yield
            self._flush()
        except Exception:
            if self._session:  # It was opened in the block, so all that it has is undone.
                self._session.reset()
                self._spoiled = None
            with contextlib.suppress(SqlError, Refused):  # The node may have ended the whole command.
                self.sql("ROLLBACK TO block")
                self.sql("RELEASE block")
            raise
        self.sql("RELEASE block")

    def after(self, delay: timedelta, timer: Callable[Concatenate[Transaction, P], object], /,
              *args: P.args, **kwargs: P.kwargs) -> str:
        """Calls a timer or a command of the app after this time, once. Returns an id.

        ```python
        timer = tx.after(timedelta(minutes=15), release, seat)
        ```
        """
        if not isinstance(delay, timedelta):
            raise TypeError(f"tx.after needs a timedelta, not {delay!r}. For a point in time, write TIME - tx.now")
        return self._plan("timer", timer, args, kwargs, after_ms=max(delay // MILLISECOND, 0))

    def cancel(self, timer: str | None) -> bool:
        """Cancels a timer, also one that has failed. Returns whether there was one.

        ```python
        timer = tx.after(timedelta(minutes=15), release, seat)
        tx.cancel(timer)  # To cancel it in a later command, store the id in a row.
        ```
        """
        return timer is not None and bool(self._request({"cancel": timer})["value"])

    def effect(self, effect: Callable[Concatenate[Effect, P], object], /,
               *args: P.args, **kwargs: P.kwargs) -> str:
        """Asks for an effect of the app. It runs after the commit, at least once. Returns its id.

        ```python
        tx.effect(charge, seat)
        ```
        """
        return self._plan("effect", effect, args, kwargs)

    # A signature cannot have `id` beside the parameters of the workflow. So with an id, only the run checks them.
    @overload
    def start(self, workflow: Callable[Concatenate[Flow, P], Awaitable[object]], /,
              *args: P.args, **kwargs: P.kwargs) -> str: ...
    @overload
    def start(self, workflow: Callable[Concatenate[Flow, P], Awaitable[object]], /,
              *args: Any, id: str | None, **kwargs: Any) -> str: ...
    def start(self, workflow: Any, /, *args: Any, id: Any = None, **kwargs: Any) -> str:
        """Starts a workflow of the app. Returns its id: yours, or a new one. Refuses with `WorkflowExists`.

        ```python
        tx.start(checkout, 8, id="checkout/8")
        ```
        """
        return self._plan("start", workflow, args, kwargs, **{} if id is None else {"id": _workflow_id(id)})

    def send(self, id: str, message: object) -> None:
        """Gives a dataclass or a model to the next `flow.receive` of its class. Refuses with `NoWorkflow`.

        ```python
        tx.send(f"checkout/{seat}", Confirmed(by=guest))
        ```
        """
        self._request({"send": message_name(type(message)), "to": _workflow_id(id),
                       "args": write_message(message, self._values)})

    def cancel_workflow(self, id: str) -> bool:
        """Raises `Cancelled` in a workflow, once. False if it has ended, does not exist, or was cancelled before.

        ```python
        if not tx.cancel_workflow(f"checkout/{seat}"):
            raise Refused("the checkout has ended")
        ```
        """
        return bool(self._request({"cancel_workflow": _workflow_id(id)})["value"])

    def _plan(self, kind: str, function: Callable[..., object], args: tuple[Any, ...],
              kwargs: dict[str, Any], **more: object) -> str:
        if kind not in (plan := self._plans.get(function, {})):
            decorator = "workflow" if kind == "start" else kind
            raise TypeError(f"{getattr(function, '__name__', function)} needs @app.{decorator}")
        it = describe(function, 1, self._values.is_checked)
        json = carrier.write_args(it, args, kwargs, self._values, outcome_of(plan, self._plans))
        return str(self._request({**with_key(plan, it, json), **more, "args": msgspec.Raw(json)})["value"])


def outcome_of(plan: dict[str, Any], plans: dict[Any, dict[str, Any]]) -> Any:
    """Returns the outcome function of an effect, if it has one."""
    return next(it for it in plans if it.__name__ == plan["then"]) if "then" in plan else None


def _checked(answer: Any) -> Any:
    if error := answer.get("error"):
        raise exception_of(error)
    return answer


def _workflow_id(id: object) -> str:
    if not isinstance(id, str):
        raise TypeError(f'the id of a workflow is a text, such as "order/7", not {id!r}')
    return id
