"""Connections for asyncio that use none of its threads, and belong to no event loop.

A transport of asyncio dies with its loop, and only that loop can close it. A plain socket can wait in a pool
from one `asyncio.run` to the next, and any thread can close it.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import os
import socket
import ssl
import threading
import time
from collections.abc import Callable
from typing import Any, TypeVar

from .events import Response
from .http import _Node

# pyright: reportPrivateUsage=false

T = TypeVar("T")
CONNECT_SECONDS = 2  # The address of a pod that has gone does not even refuse a connection.
READ_BYTES = 1 << 16
_IDLE_SECONDS = 20  # Firewalls forget idle connections.
_MAX_ANSWER_BYTES = 32 << 20  # Twice the longest answer of a program.
_lookups: dict[tuple[int, str, int], concurrent.futures.Future[Any]] = {}  # In progress, by process, host and port.


def address_of(node: _Node) -> tuple[str, int, ssl.SSLContext | None]:
    if node.tls:
        return node.url.hostname or "", node.url.port or 443, node.tls
    if node.url.scheme != "https":
        return node.url.hostname or "", node.url.port or 80, None
    paths = ssl.get_default_verify_paths()
    files = [(it, os.stat(it).st_mtime_ns) for it in (paths.cafile, paths.capath) if it]
    return node.url.hostname or "", node.url.port or 443, _tls(*files)


@functools.lru_cache(4)
def _tls(*_certificates: tuple[str, int]) -> ssl.SSLContext:
    """To load the certificates for each connection would hold up an event loop."""
    return ssl.create_default_context()


async def until(deadline: float, future: asyncio.Future[T]) -> T:
    """Before Python 3.12, `asyncio.wait_for` can swallow a cancellation. It also needs a task."""
    def expire() -> None:
        if not future.done():
            future.set_exception(TimeoutError("timed out"))

    timer = future.get_loop().call_later(deadline - time.monotonic(), expire)
    try:
        return await future
    finally:
        timer.cancel()


async def _look_up(host: str, port: int, deadline: float) -> Any:
    """Python can look up a name only by blocking. So all who wait for a name share a thread, which then ends."""
    def look_up() -> None:
        try:
            lookup.set_result(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
        except Exception as error:  # noqa: BLE001 (Those who wait get it.)
            lookup.set_result(error)  # As an exception, asyncio would log it if nobody waits any more.
        finally:
            del _lookups[key]

    for family in socket.AF_INET, socket.AF_INET6:
        with contextlib.suppress(OSError):
            socket.inet_pton(family, host)
            return [(family, socket.SOCK_STREAM, 0, "", (host, port))]
    key, lookup = (os.getpid(), host, port), concurrent.futures.Future[Any]()
    lookup.set_running_or_notify_cancel()  # Now no waiter can cancel it for the others.
    if (shared := _lookups.setdefault(key, lookup)) is lookup:
        try:
            threading.Thread(target=look_up, name="outrigger-lookup", daemon=True).start()
        except RuntimeError as error:  # The system has no thread left.
            _lookups.pop(key).set_result(OSError(error))
    waiter = asyncio.wrap_future(shared)
    try:
        await asyncio.wait([waiter], timeout=deadline - time.monotonic())
    finally:
        waiter.cancel()
    if waiter.cancelled():
        raise TimeoutError("the lookup of the name has timed out")
    if isinstance(found := waiter.result(), Exception):
        raise found
    return found


async def _until_ready(link: socket.socket, deadline: float, is_for_writing: bool) -> None:
    loop, number = asyncio.get_running_loop(), link.fileno()
    add, remove = (loop.add_writer, loop.remove_writer) if is_for_writing else (loop.add_reader, loop.remove_reader)
    ready = loop.create_future()
    add(number, lambda: None if ready.done() else ready.set_result(None))
    try:
        await until(deadline, ready)
    finally:
        remove(number)


async def _when_ready(link: socket.socket, deadline: float, act: Callable[[], T], is_write: bool = False) -> T:
    while True:
        try:
            return act()
        except BlockingIOError:
            is_for_writing = is_write
        except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
            is_for_writing = isinstance(error, ssl.SSLWantWriteError)
        await _until_ready(link, deadline, is_for_writing)


def _soon(seconds: float, deadline: float) -> float:
    return min(time.monotonic() + seconds, deadline)


async def connect(host: str, port: int, deadline: float) -> socket.socket:
    """Tries each address of the host. Returns a socket that does not block, or raises `OSError`."""
    problem = OSError("the name has no address")
    for family, kind, protocol, _, address in await _look_up(host, port, deadline):
        try:
            with contextlib.ExitStack() as unless_connected:
                link = unless_connected.enter_context(socket.socket(family, kind, protocol))
                link.setblocking(False)
                link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                with contextlib.suppress(BlockingIOError, InterruptedError):
                    link.connect(address)
                await _until_ready(link, _soon(CONNECT_SECONDS, deadline), is_for_writing=True)
                if code := link.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                    raise OSError(code, os.strerror(code))
                unless_connected.pop_all()
                return link
        except OSError as error:
            problem = error
    raise problem


class Connection:
    """Carries one request at a time."""

    def __init__(self, link: socket.socket) -> None:
        self._link, self._usable_until = link, 0.0

    @classmethod
    async def open(cls, node: _Node, deadline: float) -> Connection:
        host, port, tls = address_of(node)
        link = await connect(host, port, deadline)
        try:
            if tls:
                link = tls.wrap_socket(link, server_hostname=host, do_handshake_on_connect=False)
                await _when_ready(link, _soon(CONNECT_SECONDS, deadline), link.do_handshake)
        except BaseException:
            link.close()
            raise
        return cls(link)

    def is_usable(self) -> bool:
        """Whether the last answer has allowed another request, and the other side has been silent since."""
        if time.monotonic() < self._usable_until:
            try:
                self._link.recv(1)
            except OSError as error:
                return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    async def exchange(self, request: bytes, patience: float, deadline: float) -> tuple[int, bytes, int | None]:
        """Returns the status, the body and the index of the answer. The other side may be silent for `patience` seconds.

        Raises `OSError`, or `ValueError` if the answer is no HTTP.
        """
        link, unsent, self._usable_until = self._link, memoryview(request), 0.0
        try:
            while unsent:
                send = functools.partial(link.send, unsent)
                unsent = unsent[await _when_ready(link, _soon(patience, deadline), send, is_write=True):]
        except OSError:  # A server can answer before it has read the body.
            patience = 0.1
        response, body = Response(), bytearray()
        while not response.is_complete:
            data = await _when_ready(link, _soon(patience, deadline), functools.partial(link.recv, READ_BYTES))
            body += response.feed(data)
            if not (data or response.is_complete):
                raise ConnectionError("the connection has ended before the end of the answer")
            if len(body) > _MAX_ANSWER_BYTES:
                raise ValueError(f"the answer has more than {_MAX_ANSWER_BYTES} bytes")
            if not response.is_complete and time.monotonic() > deadline:
                raise TimeoutError("timed out")
        if response.keeps_connection and not unsent:
            self._usable_until = time.monotonic() + _IDLE_SECONDS
        return response.status, bytes(body), response.index

    def close(self) -> None:
        self._link.close()
