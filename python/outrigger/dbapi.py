"""The tables as a DB-API connection (PEP 249), for libraries that want one.

`connect(tx)` belongs to one command or query, which is its transaction. `Sandbox.connect()` is for tests: it
may create tables, and commits by itself.
"""

from __future__ import annotations

import builtins
import itertools
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime, time, timezone
from typing import Any

from ._base.errors import Refused
from ._functions.transaction import ConstraintFailed, Reader, SqlError
from ._values.arguments import InvalidValue
from ._values.parameters import by_position
from ._values.sql import from_sql, rows_of

# pyright: reportPrivateUsage=false

apilevel, threadsafety, paramstyle = "2.0", 1, "qmark"
sqlite_version_info = (3, 55, 0)  # Of the node.
Binary, Date, Time, Timestamp = bytes, date, time, datetime
STRING, BINARY, NUMBER, DATETIME, ROWID = str, bytes, float, datetime, int
Row = tuple[Any, ...]
Parameters = Sequence[Any] | Mapping[str, Any]

_READS = re.compile(r"\s*(SELECT|PRAGMA|EXPLAIN)\b", re.IGNORECASE)
_NAME = r""""[^"]+"|'[^']+'|`[^`]+`|\[[^]]+]|\w+"""
_TARGET = re.compile(rf"(?i)\b(?:INTO|UPDATE(?:\s+OR\s+\w+)?|DELETE\s+FROM)\b\s*(?:(?:{_NAME})\s*\.\s*)?({_NAME})")
# SQLite counts no row if a trigger writes in place of its statement.
_UNCOUNTED = {"values": [], "sql": """SELECT tbl_name FROM sqlite_schema
    WHERE type = 'view' OR type = 'trigger' AND sql LIKE '%RAISE%(%IGNORE%)%'"""}
_COMMIT = ("commit() is not allowed: a command is one transaction, which is committed when the command returns. "
           "Remove it, or write flush() to get the ids of new rows")
_ROLLBACK = ("the connection was rolled back after a write, but a command is undone only as a whole. Raise Refused, "
             "or write `with session.begin_nested():` around what may fail")


class Warning(builtins.Warning): ...
class Error(Exception): ...
class InterfaceError(Error): ...
class DatabaseError(Error): ...
class InternalError(DatabaseError): ...
class NotSupportedError(DatabaseError): ...
class ProgrammingError(DatabaseError): ...
class OperationalError(DatabaseError, SqlError): ...


class IntegrityError(DatabaseError, ConstraintFailed):
    """A client gets `ConstraintFailed`."""


class DataError(DatabaseError, InvalidValue):
    """A client gets `InvalidValue`."""


def DateFromTicks(ticks: float) -> date:
    return TimestampFromTicks(ticks).date()


def TimeFromTicks(ticks: float) -> time:
    return TimestampFromTicks(ticks).time()


def TimestampFromTicks(ticks: float) -> datetime:
    """In UTC, because the nodes may have different zones."""
    return datetime.fromtimestamp(ticks, timezone.utc)


def connect(tables: Reader) -> Connection:
    """Returns a connection for the command or query that has got `tables`."""
    return Connection(tables)


def _statements_of(tables: Reader) -> list[str]:
    """Returns a list that also gets the statements of `tx.sql` from now on. A program without a connection keeps no such list."""
    if "_statements" not in (members := vars(tables)):
        statements, prepare = list[str](), tables._statement

        def note(statement: str, values: Any) -> Any:
            statements.append(statement)
            return prepare(statement, values)

        members.update(_statements=statements, _statement=note)
    found: list[str] = members["_statements"]
    return found


class Connection:
    def __init__(self, tables: Reader) -> None:
        self._tables, self._writes = tables, tables._writes
        self._statements = _statements_of(tables)
        self._first = len(self._statements)

    def cursor(self) -> Cursor:
        return Cursor(self._send)

    def execute(self, statement: str, parameters: Parameters = ()) -> Cursor:
        return self.cursor().execute(statement, parameters)

    def commit(self) -> None:
        self._tables._spoil(_COMMIT)
        raise ProgrammingError(_COMMIT)

    def rollback(self) -> None:
        if not self._tables._spoiled and (self._tables._writes > self._writes or self._has_written_view()):
            self._tables._spoil(_ROLLBACK)

    def _has_written_view(self) -> bool:
        writes = (it for it in {*self._statements[self._first:]} if not _READS.match(it))
        targets = {name.strip("\"'`[]").lower() for it in writes for name in _TARGET.findall(it)}
        try:
            views = self._tables._answer(_UNCOUNTED)["rows"] if targets else []
        except (Refused, SqlError):  # The node has ended the command.
            return True
        return any(name.lower() in targets for (name,) in views)

    def close(self) -> None:
        """The command goes on, and keeps what was written."""

    def _send(self, statement: str, parameters: Parameters) -> Any:
        try:
            if isinstance(parameters, Mapping):
                statement, parameters = by_position(statement, [parameters] if parameters else [])
            if self._tables._values.has_exact_amounts:  # An old entry must write what it has written.
                statement, parameters = self._tables._spelled(statement, parameters)
            values = [*map(self._tables._values.to_sql, parameters)]
            answer = self._tables._request({"sql": statement, "values": values, "amounts": True})
            self._statements.append(statement)
            return answer
        except (Refused, SqlError, TypeError) as error:
            kinds = {ConstraintFailed: IntegrityError, InvalidValue: DataError, TypeError: ProgrammingError}
            raise kinds.get(type(error), OperationalError)(str(error)) from None


class SandboxConnection(Connection):
    """A transaction begins before the first statement that is no SELECT."""

    def __init__(self, tables: Reader, end: Callable[[], None] = lambda: None) -> None:
        super().__init__(tables)
        self.autocommit, self._is_open, self._end = False, False, end

    def commit(self) -> None:
        self._finish("COMMIT")

    def rollback(self) -> None:
        self._finish("ROLLBACK")

    def close(self) -> None:
        self.rollback()
        self._end()

    def _finish(self, statement: str) -> None:
        if self._is_open:
            super()._send(statement, ())
        self._is_open = False

    def _send(self, statement: str, parameters: Parameters) -> Any:
        if not self.autocommit and not _READS.match(statement):
            super()._send("BEGIN", ())  # It does nothing in a transaction. A failure may have ended the last one.
            self._is_open = True
        return super()._send(statement, parameters)


class Cursor:
    def __init__(self, send: Callable[[str, Parameters], Any]) -> None:
        self._send, self._rows = send, iter(list[Row]())
        self._answer: dict[str, Any] = {}
        self.description: list[Row] | None = None
        self.rowcount, self.arraysize = -1, 1

    @property
    def lastrowid(self) -> int | None:
        rowid: int | None = from_sql([self._answer.get("last_rowid")])[0]
        return rowid

    def execute(self, statement: str, parameters: Parameters = ()) -> Cursor:
        self._answer = answer = self._send(statement, parameters)
        self._rows = iter(rows_of(answer))
        self.description = [(name, *[None] * 6) for name in answer["columns"]] or None
        self.rowcount = -1 if _READS.match(statement) else answer["changes"]
        return self

    def executemany(self, statement: str, rows: Iterable[Parameters]) -> Cursor:
        self.rowcount = sum(self.execute(statement, it).rowcount for it in rows)
        return self

    def fetchone(self) -> Row | None:
        return next(self._rows, None)

    def fetchmany(self, size: int | None = None) -> list[Row]:
        return [*itertools.islice(self._rows, self.arraysize if size is None else size)]

    def fetchall(self) -> list[Row]:
        return [*self._rows]

    def __iter__(self) -> Iterator[Row]:
        return self._rows

    def close(self) -> None:
        self._rows = iter(())

    def setinputsizes(self, sizes: object) -> None: ...
    def setoutputsize(self, size: object, column: object = None) -> None: ...
