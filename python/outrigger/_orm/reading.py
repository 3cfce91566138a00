"""A DB-API connection that reads the tables of a running cluster, as `outrigger sql` does."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import msgspec
from sqlalchemy.util import await_only

from .. import dbapi
from .._base.errors import Committed, Refused, Unknown
from .._client.app_clients import AppClient, AsyncAppClient, Caller
from .._functions.transaction import Reader
from .._values.arguments import encode
from .._values.parameters import tokens

# pyright: reportPrivateUsage=false

_READS = ("SELECT", "VALUES", "PRAGMA", "EXPLAIN")
_WRITES = ("INSERT", "REPLACE", "UPDATE", "DELETE")
_ADVICE = (
    "this engine only reads. Move the write into a command, which gets a session from "
    "outrigger.sqlalchemy.session(tx), and call that command with the client"
)


def sender(client: Caller) -> Callable[[str], str]:
    return lambda query: client._exchange(True, query, {})


def async_sender(client: Caller) -> Callable[[str], str]:
    """Its function lets other tasks run while it waits. It works only within the asyncio of SQLAlchemy."""
    if isinstance(client, AsyncAppClient):
        return lambda query: await_only(client._exchange_async(True, query, {}))
    if isinstance(client, AppClient):
        return lambda query: await_only(asyncio.to_thread(sender(client), query))
    return sender(client)  # A sandbox answers at once, and is not for several threads.


class _Cursor(dbapi.Cursor):
    async def _async_soft_close(self) -> None:
        """SQLAlchemy awaits it after each statement of an `AsyncSession`."""


class ReadingConnection(dbapi.Connection):
    """It holds nothing open: each statement is one request of the client."""

    def __init__(self, send: Callable[[str], str]) -> None:
        def ask(request: dict[str, Any]) -> Any:
            request.pop("amounts", None)  # An operator always gets them.
            text = f"outrigger.sql {encode(request).decode()}"
            try:
                return msgspec.json.decode(send(text))
            except (Unknown, Committed) as error:  # A read has changed nothing.
                raise Refused(str(error)) from None

        super().__init__(Reader(ask, 0))

    def cursor(self) -> dbapi.Cursor:
        return _Cursor(self._send)

    def commit(self) -> None: ...
    def rollback(self) -> None: ...

    def _send(self, statement: str, parameters: dbapi.Parameters) -> Any:
        if _verb(statement) not in _READS:
            raise dbapi.NotSupportedError(_ADVICE)
        return super()._send(statement, parameters)


def _verb(statement: str) -> str | None:
    """Returns the word that says what a statement does. The node refuses a write in any case."""
    words, depth = [it[0].upper() for it in tokens(statement)], 0
    if words[:1] != ["WITH"]:
        return words[0] if words else None
    for word in words:
        depth += (word == "(") - (word == ")")
        if depth == 0 and word in (*_READS, *_WRITES):
            return word
    return None
