"""SQLAlchemy 2 and SQLModel inside a command or a query.

    @app.command
    def rename(tx: Transaction, id: int, name: str) -> None:
        session(tx).get_one(Hero, id).name = name
"""

from __future__ import annotations

import contextlib
import contextvars
import functools
from typing import Any, TypeVar, overload

from sqlalchemy import Engine, create_engine, event, exc, pool
from sqlalchemy.dialects import registry
from sqlalchemy.orm import Session

from . import dbapi
from ._errors import Refused
from ._sandbox import Sandbox
from ._tables import NotFound, Reader, SqlError

# pyright: reportPrivateUsage=false

__all__ = ["engine", "session"]

S = TypeVar("S", bound=Session)
_URL = "sqlite+outrigger://"
_opening = contextvars.ContextVar[Reader]("opening")
registry.register("sqlite.outrigger", "outrigger._dialect", "Dialect")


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


@functools.cache
def _engine() -> Engine:
    """All commands share it, for its cache of statements."""
    return create_engine(_URL, creator=lambda: dbapi.connect(_opening.get()), poolclass=pool.NullPool,
                         hide_parameters=True)


class _Part:
    """The session, as a command sees it."""

    def __init__(self, tables: Reader, kind: type[Session]) -> None:
        token = _opening.set(tables)
        try:
            self._connection = _engine().connect()
        finally:
            _opening.reset(token)
        self.session = kind(self._connection)
        # SQLAlchemy would send SAVEPOINT only with its own next statement, after those of `tx`.
        event.listen(self.session, "after_transaction_create", lambda it, new: new.nested and it.connection())
        # `with session(tx) as it:` would otherwise drop what is not flushed yet.
        self.session.close = self._flush_if_active  # type: ignore[method-assign]

    def _flush_if_active(self) -> None:
        if self.session.is_active:
            self.flush()

    def flush(self) -> None:
        if not self.session.is_active:
            raise SqlError("a flush has failed, and the command has gone on. "
                           "Write `with session.begin_nested():` around what may fail")
        if not self.session._flushing:  # An event of the session may use `tx`.
            self.session.flush()

    def finish(self) -> None:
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
        self.reset()
        self._connection.close()
