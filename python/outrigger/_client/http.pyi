import threading
from collections.abc import Iterable, Iterator
from os import PathLike
from ssl import SSLContext
from typing import Any, AnyStr, NamedTuple, overload
from urllib.parse import SplitResult

class Answer(NamedTuple):
    result: Any
    index: int  # type: ignore[assignment]

class Client:
    def __init__(self, endpoints: str | Iterable[str] = ..., timeout: float = 30,
                 token: str | None = None, *, ca_file: str | PathLike[str] | None = None,
                 token_file: str | PathLike[str] | None = None) -> None: ...
    def submit(self, command: AnyStr) -> AnyStr: ...
    @overload
    def query(self, query: str | bytes = "", *, max_stale_ms: int | None = None) -> Any: ...
    @overload
    def query(self, query: str | bytes = "", after_index: int = ...) -> Answer: ...
    def watch(self, query: str | bytes = "", stop: threading.Event | None = None) -> Iterator[Any]: ...
    def close(self) -> None: ...
    _timeout: float
    def _link(self) -> _Link: ...

# For the other modules of the package.
class _Node:
    url: SplitResult
    name: str
    path: str
    tls: SSLContext | None
    def encode(self, route: str, wait: float, headers: dict[str, str], body: bytes) -> bytes: ...
    def broken(self, error: Exception, outcome: type[Exception]) -> Exception: ...
    def failure(self, status: int, answer: bytes) -> Exception: ...

class _Link:
    nodes: list[_Node]
    in_use: int

class _Retries:
    position: int
    def __init__(self, link: Any, deadline: float, known: type[Exception], session: Any) -> None: ...
    def time_left(self) -> float: ...
    def pause_after(self, *failure: Any) -> float | None: ...
    def last_error(self) -> Exception: ...

def _check_body_size(body: bytes) -> None: ...

_MAX_BODY_BYTES: int
_TRY_AGAIN: tuple[int, ...]
