"""Clients that call the functions of an `App`, with their types and their refusals."""

from __future__ import annotations

import copy
import os
from collections.abc import AsyncGenerator, Callable, Generator, Iterable
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

from .._base.errors import Refused
from .._functions.refusals import refusal
from .._functions.transaction import Reader, Transaction
from .._values.arguments import describe, encode
from .http import Client

if TYPE_CHECKING:
    from .async_link import AsyncLink

T = TypeVar("T")
P = ParamSpec("P")
C = TypeVar("C", bound="Caller")


class Caller:
    """What the clients and `Sandbox` have in common."""

    _key: str | None = None

    def with_key(self: C, key: str) -> C:  # noqa: PYI019 (Self needs Python 3.11.)
        """Returns a client for one command. For a day, a repetition gets the first answer.

        ```python
        client.with_key("request 4711").call(book, 9, "eve")
        client.with_key("request 4711").call(book, 9, "eve")  # It is not refused, and changes nothing.
        ```
        """
        keyed = copy.copy(self)
        keyed._key = str(key)
        return keyed

    def _exchange(self, is_query: bool, text: str, scope: dict[str, Any]) -> str:
        raise NotImplementedError

    def _invoke(self, is_query: bool, function: Callable[..., Any], args: tuple[Any, ...],
                kwargs: dict[str, Any]) -> Any:
        text = self._request(is_query, function, args, kwargs)
        return describe(function).read_result(self._exchange(is_query, text, getattr(function, "__globals__", {})))

    def _request(self, is_query: bool, function: Callable[..., Any], args: tuple[Any, ...],
                 kwargs: dict[str, Any]) -> str:
        it = describe(function)
        key = b"" if is_query or self._key is None else b" " + encode({"key": self._key})
        # A set has another order in each process, and a repetition must have the same arguments.
        json = it.write_args(args, kwargs, "deterministic" if key else None)
        return f"{it.name} {(json + key).decode()}"


class _Remote(Caller):
    def __init__(self, endpoints: str | Iterable[str] | None = None, timeout: float = 30,
                 token: str | None = None, *, ca_file: str | os.PathLike[str] | None = None,
                 token_file: str | os.PathLike[str] | None = None) -> None:
        if endpoints is None:  # Only then, so that the token of the variables goes to no other server.
            endpoints = os.environ.get("OUTRIGGER_APP_ENDPOINTS") or "127.0.0.1:6003"
            ca_file = ca_file or os.environ.get("OUTRIGGER_APP_CA_FILE")
            token_file = token_file or (None if token else os.environ.get("OUTRIGGER_APP_TOKEN_FILE"))
        self._client = Client(endpoints, timeout, token, ca_file=ca_file, token_file=token_file)

    def close(self) -> None:
        """Closes the idle connections.

        ```python
        client.close()
        ```
        """
        self._client.close()

    def _exchange(self, is_query: bool, text: str, scope: dict[str, Any]) -> str:
        try:
            return str(self._client.query(text) if is_query else self._client.submit(text))
        except Refused as reason:
            if type(reason) is not Refused:
                raise
            raise refusal(vars(reason).get("_outrigger_code"), str(reason), scope) from None


class AppClient(_Remote):
    """Takes the arguments of `Client`, and repeats a request as that does: it is applied once.

    The web server of `outrigger.toml` needs no arguments.
    Raises the program's own `Refused`, or `CommandFailed`, `Unavailable`, `Committed` or `Unknown`.

    ```python
    client = AppClient(["node1:6003", "node2:6003", "node3:6003"], timeout=10)
    ```
    """

    def call(self, command: Callable[Concatenate[Transaction, P], T], /,
             *args: P.args, **kwargs: P.kwargs) -> T:
        """Runs a command once, and returns its result. After `Unknown`, the command may have been applied.

        ```python
        try:
            client.call(book, 8, "bob")
        except Refused as reason:
            print(f"not booked: {reason}")
        ```
        """
        return self._invoke(False, command, args, kwargs)  # type: ignore[no-any-return]

    def query(self, query: Callable[Concatenate[Reader, P], T], /,
              *args: P.args, **kwargs: P.kwargs) -> T:
        """Runs a query, and returns its result. The query sees each command that has been answered.

        ```python
        guest = client.query(guest_of, 7)
        ```
        """
        return self._invoke(True, query, args, kwargs)  # type: ignore[no-any-return]

    def watch(self, query: Callable[Concatenate[Reader, P], T], /,
              *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
        """Yields the result of a query now, and again whenever it has changed. To end it, leave the loop.

        It moves to another node by itself, and never yields an older value after a newer one. A slow
        loop skips values, and gets the newest. Raises what `query` raises.

        ```python
        for guest in client.watch(guest_of, 12):
            if guest is None:
                break  # The seat is free.
        ```
        """
        from .watch import Watch, follow  # Slows down the start.

        it = describe(query)
        return follow(Watch(self._client._link(), self._client._timeout, it, it.write_args(args, kwargs, "deterministic")))


class AsyncAppClient(_Remote):
    """Like `AppClient`, for asyncio. Any number of tasks can call at once, and each timeout counts from its call.

    A command whose task is cancelled may still be applied.

    ```python
    client = AsyncAppClient(["node1:6003", "node2:6003", "node3:6003"], timeout=10)
    ```
    """

    async def call(self, command: Callable[Concatenate[Transaction, P], T], /,
                   *args: P.args, **kwargs: P.kwargs) -> T:
        """Runs a command once, and returns its result. After `Unknown`, the command may have been applied.

        ```python
        await asyncio.gather(client.call(book, 10, "kim"), client.call(book, 11, "lee"))
        ```
        """
        return await self._invoke_async(False, command, args, kwargs)  # type: ignore[no-any-return]

    async def query(self, query: Callable[Concatenate[Reader, P], T], /,
                    *args: P.args, **kwargs: P.kwargs) -> T:
        """Runs a query, and returns its result. The query sees each command that has been answered.

        ```python
        guest = await client.query(guest_of, 7)
        ```
        """
        return await self._invoke_async(True, query, args, kwargs)  # type: ignore[no-any-return]

    def watch(self, query: Callable[Concatenate[Reader, P], T], /,
              *args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[T, None]:
        """Like `AppClient.watch`, for `async for`. It needs no thread, and also ends when its task is cancelled.

        ```python
        async for guest in client.watch(guest_of, 12):
            if guest is None:
                break  # The seat is free.
        ```
        """
        from .watch import Watch, follow_async

        it = describe(query)
        return follow_async(Watch(self._link(), self._client._timeout, it, it.write_args(args, kwargs, "deterministic")))

    def close(self) -> None:
        """Closes the idle connections.

        ```python
        client.close()
        ```
        """
        self._link().close()

    def _link(self) -> AsyncLink:
        from .async_link import link_of  # asyncio slows down the start.

        return link_of(self._client)

    async def _invoke_async(self, is_query: bool, function: Callable[..., Any], args: tuple[Any, ...],
                            kwargs: dict[str, Any]) -> Any:
        text = self._request(is_query, function, args, kwargs)
        answer = await self._exchange_async(is_query, text, getattr(function, "__globals__", {}))
        return describe(function).read_result(answer)

    async def _exchange_async(self, is_query: bool, text: str, scope: dict[str, Any]) -> str:
        try:
            answer = await self._link().exchange(is_query, text.encode())
        except Refused as reason:
            if type(reason) is not Refused:
                raise
            raise refusal(vars(reason).get("_outrigger_code"), str(reason), scope) from None
        return answer.decode(errors="replace")
