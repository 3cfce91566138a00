"""SQLAlchemy 2 and SQLModel inside a command or a query, and for reading from outside.

    @app.command
    def rename(tx: Transaction, id: int, name: str) -> None:
        session(tx).get_one(Hero, id).name = name
"""

from __future__ import annotations

import contextlib
import contextvars
import functools
from typing import TYPE_CHECKING, Any, TypeVar, overload

from sqlalchemy import Engine, create_engine, event, exc, pool
from sqlalchemy.dialects import registry
from sqlalchemy.orm import Session

from . import dbapi
from ._base.errors import Refused
from ._client.app_clients import AppClient, AsyncAppClient
from ._functions.transaction import NotFound, Reader, SqlError, Transaction
from ._orm.reading import ReadingConnection, async_sender, sender
from ._sandbox import Sandbox

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine

# pyright: reportPrivateUsage=false

__all__ = ["async_read_only_engine", "engine", "read_only_engine", "session"]

S = TypeVar("S", bound=Session)
_URL = "sqlite+outrigger://"
_ASYNC_URL = "sqlite+outrigger_async://"
_FAILED_FLUSH = "a flush has failed, and the command has gone on. Write `with session.begin_nested():` around what may fail"
_opening = contextvars.ContextVar[Reader]("opening")
registry.register("sqlite.outrigger", "outrigger._dialect", "Dialect")
registry.register("sqlite.outrigger_async", "outrigger._dialect", "AsyncDialect")


@overload
def session(tables: Reader) -> Session: ...
@overload
def session(tables: Reader, kind: type[S]) -> S: ...
def session(tables: Reader, kind: type[Session] | None = None) -> Session:
    """Returns the session of a command or a query. The first call creates it; for SQLModel, pass its `Session`.

    The session is flushed when the command returns, and before each statement of `tx`. It must not commit.
    """
    if not isinstance(part := tables._session, _Part):
        part = tables._session = _Part(tables, kind or Session)
    if kind and not isinstance(part.session, kind):
        raise TypeError(f"the session was created as another class. Pass {kind.__module__}.{kind.__name__} each time")
    return part.session


def engine(sandbox: Sandbox) -> Engine:
    """Returns an engine for the tables of a test. It may create tables, and commit."""
    return create_engine(_URL, creator=sandbox.connect)


def read_only_engine(client: AppClient | AsyncAppClient | Sandbox) -> Engine:
    """Returns an engine that sends each SELECT to the cluster as `outrigger sql` does, and refuses writes.

    Each statement sees all commands that have been answered, so two statements can see different states.
    """
    return create_engine(_URL, creator=lambda: ReadingConnection(sender(client)), poolclass=pool.NullPool)


def async_read_only_engine(client: AppClient | AsyncAppClient | Sandbox) -> AsyncEngine:
    """Like `read_only_engine`, for an `AsyncSession`. Other tasks run while a statement waits for the cluster."""
    from sqlalchemy.ext.asyncio import (
        AsyncEngine,  # It needs greenlet, which other programs may lack.
    )

    return AsyncEngine(create_engine(_ASYNC_URL, creator=lambda: ReadingConnection(async_sender(client)),
                                     poolclass=pool.NullPool))


@functools.cache
def _engine() -> Engine:
    """All commands share it, for its cache of statements."""
    return create_engine(_URL, creator=lambda: dbapi.connect(_opening.get()), poolclass=pool.NullPool,
                         hide_parameters=True)


@functools.cache
def _with_blocks(kind: Any) -> type[Session]:
    """Returns a subclass whose `with` block is undone by an exception, as SQLAlchemy's is."""
    def enter(it: Any) -> Any:
        it._outrigger_part.begin_block()
        return it

    def leave(it: Any, *failure: Any) -> None:
        it._outrigger_part.end_block(*failure)

    own = type(kind.__name__, (kind,), {"__enter__": enter, "__exit__": leave, "__module__": kind.__module__})
    # SQLAlchemy would send SAVEPOINT only with its own next statement, after those of `tx`.
    event.listen(own, "after_transaction_create", lambda it, new: new.nested and it.connection())
    return own


class _Part:
    """The session, as a command sees it."""

    def __init__(self, tables: Reader, kind: Any) -> None:
        token = _opening.set(tables)
        try:
            self._connection = _engine().connect()
        finally:
            _opening.reset(token)
        self._tables, self._blocks = tables, list[Any]()  # The savepoint of each open `with` block.
        self.session = _with_blocks(kind)(self._connection)
        vars(self.session)["_outrigger_part"] = self
        # `close()` would otherwise drop what is not flushed yet.
        self.session.close = self._flush_if_active  # type: ignore[method-assign]

    def begin_block(self) -> None:
        can_undo = isinstance(self._tables, Transaction) and not self.session._flushing
        self._blocks.append(self.session.begin_nested() if can_undo else None)

    def end_block(self, kind: Any = None, *_: Any) -> None:
        block = self._blocks.pop() if self._blocks else None
        if block is None or block.session.get_nested_transaction() is not block:
            if kind is None:
                self._flush_if_active()
        elif kind is None:
            if not block.is_active:
                self._tables._spoil(_FAILED_FLUSH)
            with block:  # It flushes and releases the savepoint, or else undoes it.
                pass
        else:
            block.rollback()

    def _flush_if_active(self) -> None:
        if self.session.is_active:
            self.flush()

    def flush(self) -> None:
        if not self.session.is_active:
            raise SqlError(_FAILED_FLUSH)
        if not self.session._flushing:  # An event of the session may use `tx`.
            self.session.flush()

    def finish(self) -> None:
        while self._blocks:  # A generator may still be in its block.
            self.end_block()
        if self.session.in_nested_transaction():
            raise SqlError("a savepoint of the session was never released. Write `with session.begin_nested():`")
        self.flush()

    def savepoint(self) -> contextlib.AbstractContextManager[Any]:
        return self.session.begin_nested()

    def refusal(self, error: Exception) -> Exception:
        if isinstance(error, exc.NoResultFound):
            return NotFound("not found")
        return error.orig if isinstance(error, exc.StatementError) and isinstance(error.orig, Refused) else error

    def reset(self) -> None:
        with contextlib.suppress(exc.SQLAlchemyError):  # The node undoes what must be undone.
            Session.close(self.session)

    def close(self) -> None:
        self._tables._spoil("the command has ended")  # So the rollback of its connection asks the node nothing.
        self.reset()
        self._connection.close()
