"""The messages of one run: from the node's request to the answer that ends it."""

from __future__ import annotations

import errno
import sys
from collections.abc import Callable
from typing import IO, Any

import msgspec

from .._base.errors import Refused, _text_of
from .._base.tracebacks import Tracebacks, traceback_of
from .._functions.asks import Asks
from .._functions.flow import Journal, Proof
from .._functions.refusals import is_by_author, kind_of
from .._functions.transaction import NotFound
from .._values.arguments import encode, short_text
from .._values.attributes import write_attributes
from .._values.for_clients import write_for_client
from .levels import names_author, runs_on_each_copy

_SHORTAGES = (errno.EIO, errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOSPC)
tracebacks = Tracebacks()


class Request(msgspec.Struct):
    """The members of all requests that a program with tables reads."""

    op: str = ""
    id: int = 0
    cluster: str = ""
    edition: int | None = None  # In `hello`, from release 0.2.0 on.
    kind: str = ""
    name: str = ""
    args: msgspec.Raw = msgspec.Raw(b"{}")
    index: int = 0
    time_ms: int = 0
    caller: str | None = None
    work: str = ""
    outcome: dict[str, str] = {}
    effect: msgspec.Raw = msgspec.Raw(b"{}")
    attempt: int = 0
    timeout_ms: int | None = None
    stop_file: str | None = None
    without_edition: bool = False  # It belongs to a workflow that has begun without the edition.
    repeatable: bool = False  # It is a run of a `Sandbox` or of a dry run.
    workflow: Journal | None = None
    proof: Proof | None = None
    level: int = 0
    done: Any = None


Report = Callable[[Exception, Request], str]  # Logs an exception, and returns its text.
read_request, decode = msgspec.json.Decoder(Request).decode, msgspec.json.Decoder().decode


class Conversation:
    """The messages of one run."""

    def __init__(self, request: Request, requests: IO[bytes], answers: IO[bytes], report: Report) -> None:
        self._request, self._answers, self._report = request, answers, report
        self._pipe = pipe = _Pipe(request.id, requests, answers)
        self.asks = Asks(pipe.exchange, takes_lists=True)
        self._has_read_time = False

    def note_time(self) -> None:
        self._has_read_time = True

    def finish(self, function: Callable[[], bytes]) -> None:
        """Calls the function, and tells the node how it has ended."""
        try:
            end: dict[str, Any] = {"value": msgspec.Raw(function())}
        except Exception as error:  # noqa: BLE001 (It reports whatever the program raises.)
            end = self._failed(error)
        self._pipe.has_ended = True
        if self._request.kind == "query" and not self._has_read_time and "error" not in end:
            end["timeless"] = True  # The node then repeats a watched query only after a write.
        send(self._answers, {"id": self._request.id, **end})

    def _failed(self, error: Exception) -> dict[str, Any]:
        request = self._request
        # A missing row may be a bug. As an error, it is kept at each level, with its traceback. A workflow can handle it.
        is_named = names_author(request.level)
        is_bug = (isinstance(error, NotFound) and request.work and request.kind != "step"
                  and not (is_named and is_by_author(error)))
        if isinstance(error, Refused) and not is_bug:
            data = write_attributes(error) if request.kind == "step" else {}
            if request.work and is_named:
                data = {**data, "by_author": is_by_author(error)}
            if request.kind in ("command", "query") and not request.work:
                try:
                    data = write_for_client(error)
                except TypeError as problem:
                    return self._failed(problem)
            return {"refused": short_text(_text_of(error)), "kind": kind_of(error), **data}
        end = {"error": short_text(self._report(error, request)), "traceback": traceback_of(error)}
        if _is_trouble(error) and not runs_on_each_copy(request.kind, request.level):
            end["kind"] = "machine"  # Another node may run it.
        return end


class _Pipe:
    def __init__(self, id: int, requests: IO[bytes], answers: IO[bytes]) -> None:
        self._id, self._requests, self._answers = id, requests, answers
        self.has_ended = self._is_closed = False

    def exchange(self, ask: Any) -> Any:
        if self.has_ended:
            raise RuntimeError("the command or query of this object has ended")
        if not self._is_closed:
            send(self._answers, {"id": self._id, "ask": ask})
            if line := self._requests.readline():
                return decode(line)
        self._is_closed = True
        sys.exit(0)


def _is_trouble(error: Exception) -> bool:
    """Whether this machine is to blame, and not the code."""
    return (isinstance(error, (MemoryError, ModuleNotFoundError))
            or getattr(error, "errno", None) in _SHORTAGES)


def report_error(error: Exception, request: Request) -> str:
    is_shortage = getattr(error, "errno", None) in _SHORTAGES
    if request.work and is_shortage and runs_on_each_copy(request.kind, request.level):
        raise error  # The program restarts, and runs it again. About a command, a majority decides.
    tracebacks.log(error)
    return f"{type(error).__name__}: {_text_of(error)}"


def send(pipe: IO[bytes], message: dict[str, Any]) -> None:
    pipe.write(encode(message) + b"\n")
    pipe.flush()
