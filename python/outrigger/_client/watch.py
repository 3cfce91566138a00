"""Follows a live query from node to node; see docs/write/live.md.

`Watch` decides, and does no I/O. `follow` and `follow_async` only move its bytes. So a watch of the
async client needs no thread, and a web service can have one for each of its visitors.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import random
import socket
import ssl
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from typing import Any, TypeVar
from urllib.parse import quote

import msgspec

from .._base.errors import Refused, Unknown
from .._functions.refusals import named_refusal
from .._values.arguments import Function
from .async_link import AsyncLink
from .connection import CONNECT_SECONDS, READ_BYTES, address_of, connect
from .events import Event, Events, Response
from .http import _MAX_BODY_BYTES, _TRY_AGAIN, _check_body_size, _Link

# pyright: reportPrivateUsage=false

T = TypeVar("T")
SILENCE_SECONDS = 15.0  # A node sends a heartbeat every 5 seconds.
FAILOVER_SECONDS = 30.0  # A watch that has had a value looks for a node this long, however short its timeout is.
_FIRST_PAUSE_SECONDS = 0.05
_MAX_BACKLOG_BYTES = 8 << 20


class Watch:
    """For each connection: `begin`, then `feed` and `take` while `is_open`, then `pause`."""

    def __init__(self, link: _Link | AsyncLink, timeout: float, function: Function, args: bytes) -> None:
        _check_body_size(args)
        self._nodes, self._position, self._timeout = link.nodes, link.in_use, timeout
        self._function, self._args = function, args
        self._index: int | None = None  # Of the newest value.
        self._newest: bytes | None = None
        self._taken: bytes | None = None
        self._deadline: float | None = None  # For the next value, while no connection has brought one.
        self._pause = _FIRST_PAUSE_SECONDS
        self._rejections: dict[int, str] = {}  # By position: why an endpoint cannot serve any watch.
        self._final: Exception | None = None
        self._cause = ""  # Why the last connection has ended, unless the deadline has cut it short.
        self._reset()

    def _reset(self) -> None:
        self._node = self._nodes[self._position]
        self._response, self._events, self._problem = Response(), Events(), b""
        self.is_open, self._reason = True, f"{self._node.name}: no value has come in time"

    def begin(self) -> tuple[str, int, ssl.SSLContext | None, bytes]:
        """Returns where to connect, and what to send."""
        self._reset()
        self._deadline = self._deadline or time.monotonic() + self._timeout
        headers = {"Accept": "text/event-stream", "Connection": "close", "Content-Type": "application/json"}
        if self._index is not None:
            headers["Last-Event-ID"] = str(self._index)
        route = f"query/{quote(self._function.name)}?"
        return *address_of(self._node), self._node.encode(route, self.patience, headers, self._args)

    @property
    def patience(self) -> float:
        """How many seconds the next bytes may take."""
        if self._deadline is None:
            return SILENCE_SECONDS
        return max(min(self._timeout / 3, self._deadline - time.monotonic()), 0.01)

    def feed(self, data: bytes) -> None:
        """Empty data is the end of the connection."""
        response = self._response
        try:
            body = response.feed(data)
            has_ended = response.is_complete or not data
            if response.status == 200 and response.media_type == "text/event-stream":
                for event in self._events.feed(body):
                    if self.is_open:
                        self._read_event(event)
            elif response.status:
                self._problem += body
                if has_ended or len(self._problem) > _MAX_BODY_BYTES:
                    self._read_problem(response.status, self._problem)
        except ValueError as error:
            self.lose(error)
        else:
            if has_ended:
                self.lose("the stream has ended")
            elif self._deadline and time.monotonic() > self._deadline:
                self.is_open = False

    def take(self) -> list[Any]:
        """Returns the newest value, if the caller has not had it. So a slow caller does not fall behind."""
        if self._newest == self._taken:
            return []
        self._taken = self._newest
        return [self._function.read_result(self._newest)]

    def lose(self, cause: object) -> None:
        if self.is_open:
            self.is_open, self._reason = False, self._node.explain(cause, is_connected=self._response.status != 0)

    def pause(self) -> float:
        """Returns the seconds until the next connection, or raises the error that ends the watch."""
        if self._final:
            raise self._final
        now = time.monotonic()
        self._deadline = self._deadline or now + max(self._timeout, FAILOVER_SECONDS)
        pause = self._pause * random.uniform(0.5, 1)  # The watchers of a lost node must not return all at once.
        self._cause = self._reason if now < self._deadline else self._cause or self._reason
        if now + pause >= self._deadline:
            raise Unknown("; ".join(dict.fromkeys([self._cause, *self._rejections.values()])))
        self._position, self._pause = (self._position + 1) % len(self._nodes), min(2 * self._pause, 1)
        return pause

    def _read_event(self, event: Event) -> None:
        if event.type == b"problem":
            self._read_problem(msgspec.json.decode(event.data, type=_Problem).status, event.data)
        elif event.type == b"message" and int(event.id) < (self._index or 0):
            self.lose(f"its value is of the log index {int(event.id)}, but this watch has seen {self._index}")
        elif event.type == b"message":
            self._index, self._newest = int(event.id), event.data
            self._deadline, self._pause, self._rejections = None, _FIRST_PAUSE_SECONDS, {}

    def _read_problem(self, status: int, document: bytes) -> None:
        if status == 200 and self._response.index is not None:
            self._reject(f"{self._node.name} has answered without a stream: let your proxy pass on the header Accept")
            return
        kind, reason, status, is_foreign, *_ = self._node.failure(status, document).args
        self.is_open, self._reason = False, reason
        if status >= 500 or status in _TRY_AGAIN:
            return
        if is_foreign:
            self._reject(reason)
        elif (problem := msgspec.json.decode(document, type=_Problem)).error:
            scope = getattr(self._function.function, "__globals__", {})
            self._final = named_refusal(problem.error, reason, scope, bytes(problem.attributes))
        else:
            self._final = kind(reason)

    def _reject(self, reason: str) -> None:
        self.is_open, self._reason, self._rejections[self._position] = False, reason, reason
        # After a value, it can be a proxy's page for a failed node, or one old node behind that proxy.
        if len(self._rejections) == len(self._nodes) and self._index is None:
            self._final = Refused(reason)


class _Problem(msgspec.Struct):
    status: int = 422
    error: str = ""
    attributes: msgspec.Raw = msgspec.Raw(b"{}")


def follow(watch: Watch) -> Generator[Any, None, None]:
    while True:
        host, port, tls, request = watch.begin()
        try:
            with contextlib.ExitStack() as stack:
                link = stack.enter_context(
                    socket.create_connection((host, port), min(watch.patience, CONNECT_SECONDS)))
                if tls:
                    link = stack.enter_context(tls.wrap_socket(link, server_hostname=host))
                link.settimeout(watch.patience)
                link.sendall(request)
                while watch.is_open:
                    link.settimeout(watch.patience)
                    watch.feed(link.recv(READ_BYTES))
                    _read_backlog(link, watch)
                    yield from watch.take()
        except OSError as error:
            watch.lose(error)
        time.sleep(watch.pause())


def _read_backlog(link: socket.socket, watch: Watch) -> None:
    link.setblocking(False)
    left = _MAX_BACKLOG_BYTES
    with contextlib.suppress(OSError):  # Nothing waits. After any other error, the next read fails, too.
        while watch.is_open and left > 0:
            watch.feed(data := link.recv(READ_BYTES))
            left -= len(data)


async def follow_async(watch: Watch) -> AsyncGenerator[Any, None]:
    while True:
        host, port, tls, request = watch.begin()
        try:
            start = functools.partial(_open_stream, host, port, tls, time.monotonic() + watch.patience)
            reader, writer = await _within(watch.patience, start)
            try:
                writer.write(request)
                while watch.is_open:
                    watch.feed(await _within(watch.patience, functools.partial(reader.read, _MAX_BACKLOG_BYTES)))
                    for value in watch.take():
                        yield value
            finally:
                writer.transport.abort()
        except OSError as error:
            watch.lose(error)
        await asyncio.sleep(watch.pause())


async def _open_stream(host: str, port: int, tls: ssl.SSLContext | None,
                       deadline: float) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """A stream also reads while the caller's loop is busy with a value, so that the next value is the newest."""
    return await asyncio.open_connection(
        sock=await connect(host, port, deadline), limit=_MAX_BACKLOG_BYTES // 8,
        ssl=tls, server_hostname=host if tls else None, ssl_handshake_timeout=CONNECT_SECONDS if tls else None)


async def _within(seconds: float, start: Callable[[], Awaitable[T]]) -> T:
    """Before Python 3.12, `asyncio.wait_for` can swallow a cancellation, and the watch would go on."""
    task = asyncio.ensure_future(start())
    try:
        await asyncio.wait([task], timeout=seconds)
        if not task.done():
            raise TimeoutError("timed out")
        return task.result()
    finally:
        task.cancel()
