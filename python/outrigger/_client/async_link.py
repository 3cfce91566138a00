"""The session, the retries and the queues of `AsyncAppClient`.

`_Link` of the other client can only block. The two share `_Retries`, and test_async_client.py compares them.

A node serves 512 connections for all of its clients, and a process may have only 256 descriptors. So calls beyond
`_MAX_REQUESTS` wait here. Commands and queries wait apart, because a query can take seconds.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import json
import threading
import time
import warnings
import weakref
from dataclasses import dataclass

from .._base.errors import Committed, Refused, Unavailable, Unknown
from .connection import Connection, until
from .http import (  # type: ignore[attr-defined]
    _MANY_CLIENTS,
    _MAX_REQUESTS,
    _WINDOW,
    Client,
    _check_body_size,
    _clients,
    _Failure,
    _Link,
    _Node,
    _Retries,
)

# pyright: reportPrivateUsage=false

_links: weakref.WeakKeyDictionary[_Link, AsyncLink] = weakref.WeakKeyDictionary()


def link_of(client: Client) -> AsyncLink:
    """The client has another `_Link` in a forked process and as a copy, and so it gets another session there."""
    link = client._link()
    return _links.get(link) or _links.setdefault(link, AsyncLink(link.nodes, client._timeout))


class _Places:
    """A semaphore of one event loop. It serves in order, and each wait has a deadline."""

    def __init__(self, count: int) -> None:
        self._free = count
        self._waiting = collections.OrderedDict[asyncio.Future[None], None]()

    async def take(self, deadline: float, error: type[Exception]) -> None:
        if self._free:
            self._free -= 1
            return
        turn = asyncio.get_running_loop().create_future()
        self._waiting[turn] = None
        try:
            await until(deadline, turn)
        except TimeoutError:
            raise error("not sent: earlier requests have no answer yet") from None
        except asyncio.CancelledError:
            if not turn.cancelled() and not turn.exception():  # The place has come together with the cancellation.
                self.give_back()
            raise
        finally:
            self._waiting.pop(turn, None)

    def give_back(self) -> None:
        while self._waiting:
            if not (turn := self._waiting.popitem(last=False)[0]).done():
                turn.set_result(None)
                return
        self._free += 1


class _Queues:
    """Each event loop has its own, so a loop that has stopped holds up no other."""

    def __init__(self) -> None:
        self.commands, self.queries, self.opening = _Places(_MAX_REQUESTS), _Places(_MAX_REQUESTS), _Places(1)


class _Session:
    """Numbers the commands of all event loops."""

    def __init__(self, name: str) -> None:
        self._name, self._last, self.has_ended = name, 0, False
        self._unanswered: set[int] = set()
        self._lock = threading.Lock()

    def begin(self) -> dict[str, str] | None:
        """Returns the headers of the next command, or None if that command needs a new session."""
        with self._lock:
            sequence = self._last + 1
            lowest = min(self._unanswered.copy(), default=sequence)
            if sequence - lowest >= _WINDOW:  # The old command keeps this session, and holds up no other.
                self.has_ended = True
                return None
            self._last = sequence
            self._unanswered.add(sequence)
        return {"Outrigger-Session": self._name, "Outrigger-Sequence": str(sequence), "Outrigger-Acked-Below": str(lowest)}

    def end(self, headers: dict[str, str]) -> None:
        """Afterwards, nobody asks for this result again. No lock: for a closed loop, the garbage collector calls it."""
        self._unanswered.discard(int(headers["Outrigger-Sequence"]))


@dataclass
class _Call:
    deadline: float
    queues: _Queues
    is_cancelled: bool = False

    def stop_if_cancelled(self) -> None:
        if self.is_cancelled:
            raise asyncio.CancelledError


class AsyncLink:
    """The session and the connections of one client in one process."""

    def __init__(self, nodes: list[_Node], timeout: float) -> None:
        self.nodes, self.in_use, self._timeout = nodes, 0, timeout  # A request begins at the node `in_use`.
        self._session: _Session | None = None
        self._idle = {node: collections.deque[Connection]() for node in nodes}  # Its methods need no lock.
        self._queues = weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Queues]()

    async def exchange(self, is_query: bool, data: bytes) -> bytes:
        """Returns the result, or raises what `Client` raises.

        A cancelled call sends nothing more. But an attempt that has begun goes on in its own task, and keeps its
        place, because the node goes on, too: otherwise cancelled queries could take all connections of the node. That
        attempt also finds out that a node hangs, even if no caller ever waits so long.
        """
        def end(task: asyncio.Task[bytes]) -> None:
            places.give_back()
            if not task.cancelled():
                task.exception()  # Otherwise asyncio logs it, if the caller has gone.

        _check_body_size(data)
        loop = asyncio.get_running_loop()
        queues = self._queues.get(loop) or self._queues.setdefault(loop, _Queues())
        call, places = _Call(time.monotonic() + self._timeout, queues), queues.queries if is_query else queues.commands
        await places.take(call.deadline, Unknown if is_query else Unavailable)
        # The loop keeps the task alive, because the task always waits with a timer.
        task = loop.create_task(self._query(call, data) if is_query else self._submit(call, data))
        task.add_done_callback(end)
        try:
            await asyncio.wait([task])
        finally:
            call.is_cancelled = True
        return task.result()

    def close(self) -> None:
        for node in self.nodes:
            self._close_idle(node)

    async def _query(self, call: _Call, data: bytes) -> bytes:
        return await self._request(call, "query", data, Unknown, {}) or b""

    async def _submit(self, call: _Call, data: bytes) -> bytes:
        answer = None
        while answer is None:
            session = await self._open_session(call)
            if headers := session.begin():
                try:
                    answer = await self._request(call, "submit", data, Refused, headers, session)
                finally:
                    session.end(headers)
        return answer

    async def _open_session(self, call: _Call) -> _Session:
        """Returns the session. If there is none, one call opens it."""
        if (session := self._session) and not session.has_ended:
            return session
        await call.queues.opening.take(call.deadline, Unavailable)
        try:
            if (old := self._session) and not old.has_ended:
                return old
            try:
                body = await self._request(call, "sessions", b"", Refused, {})
            except (Unknown, Committed) as error:
                raise Unavailable(f"not sent, because no session was opened: {error}") from error
            try:
                session = self._session = _Session(json.loads(body or b"")["session"])
            except (ValueError, LookupError, TypeError):
                raise Refused(f"not sent: {self.nodes[self.in_use].name} is not an Outrigger node") from None
            if not old and next(_clients) == _MANY_CLIENTS:
                warnings.warn(f"{_MANY_CLIENTS} Outrigger clients have each opened a session: "
                              "create one Client and keep it", stacklevel=1)
            return session
        finally:
            call.queues.opening.give_back()

    async def _request(self, call: _Call, route: str, data: bytes, known: type[Exception], headers: dict[str, str],
                       session: _Session | None = None) -> bytes | None:
        """Repeats a request until an answer is final.

        `known` is the error to raise if time runs out. It changes when an attempt may have been applied.
        Returns None if the session has expired and no attempt was applied.
        """
        retries = _Retries(self, call.deadline, known, session)
        while retries.time_left():
            node = self.nodes[retries.position]
            try:
                return await self._post(call, node, route, data, headers)
            except _Failure as failure:
                end, before = failure.args, self.nodes[self.in_use]
            if (pause := retries.pause_after(*end)) is None:
                return None
            if self.nodes[self.in_use] is not before:
                self._close_idle(node)  # They would keep their descriptors until the client returns.
            call.stop_if_cancelled()
            await asyncio.sleep(min(pause, call.deadline - time.monotonic()))
        raise retries.last_error()

    async def _post(self, call: _Call, node: _Node, route: str, data: bytes, headers: dict[str, str]) -> bytes:
        """Sends a request once. Returns the result, or raises `_Failure`."""
        call.stop_if_cancelled()
        wait = min(call.deadline - time.monotonic(), self._timeout / 3)
        request, connection, status = node.encode(f"{route}?", wait, headers, data), None, 0
        try:
            while (connection := self._take_idle(node)) and not connection.is_usable():
                connection.close()
            connection = connection or await Connection.open(node, time.monotonic() + wait)
            call.stop_if_cancelled()
            status, answer, index = await connection.exchange(request, wait, call.deadline)
        except (OSError, ValueError) as error:
            raise node.broken(error, Unknown if connection else Refused) from None
        finally:
            if connection and status in (200, 201, 422) and len(self._idle[node]) < 2 * _MAX_REQUESTS:
                self._idle[node].append(connection)
            elif connection:
                connection.close()
        return node.result(route, status, answer, index)

    def _close_idle(self, node: _Node) -> None:
        while connection := self._take_idle(node):
            connection.close()

    def _take_idle(self, node: _Node) -> Connection | None:
        with contextlib.suppress(IndexError):
            return self._idle[node].pop()
        return None
