"""Describes exceptions for the node, and keeps a bug that each client meets from filling the log."""

from __future__ import annotations

import sys
import textwrap
import time
import traceback
from collections.abc import Callable, Iterator
from types import TracebackType

from .errors import _text_of

_QUIET_SECONDS = 60
_MAX_PLACES = 1000
_MAX_EXCEPTIONS = 20  # In one traceback: its causes, and the members of groups.
_MAX_MESSAGE_CHARACTERS = 2000  # A longer message would push the frames out of what the node keeps.
_MAX_CHARACTERS = 16_000
# These packages call the program. An `async` effect is called through asyncio.
_CALLERS = (__name__.partition(".")[0], "asyncio")
_CAUSE = "\nThe above exception was the direct cause of the following exception:\n\n"
_CONTEXT = "\nDuring handling of the above exception, another exception occurred:\n\n"

_Place = tuple[tuple[str, int, int], ...]
# To format frames takes many times as long as a whole command, because Python parses their source.
_formatted: dict[_Place, str] = {}


def traceback_of(error: BaseException) -> str:
    """Returns the traceback in Python's format, from the first frame of the program on."""
    text = _chain(error, set())
    if len(text) > _MAX_CHARACTERS:
        text = f"{text[:_MAX_CHARACTERS // 2]}\n…\n{text[-_MAX_CHARACTERS // 2:]}"
    return text.rstrip("\n").encode(errors="replace").decode()


def members(error: BaseException) -> Iterator[BaseException]:
    """Yields the exceptions in a group, as a `TaskGroup` raises it, or else the exception itself."""
    if _is_group(error):
        for member in getattr(error, "exceptions", ()):
            yield from members(member)
    else:
        yield error


def _is_group(error: BaseException) -> bool:
    return any(it.__name__ == "BaseExceptionGroup" for it in type(error).__mro__)  # Python 3.10 lacks the class.


def _chain(error: BaseException, seen: set[int]) -> str:
    def is_new(other: object) -> bool:
        return isinstance(other, BaseException) and id(other) not in seen and len(seen) < _MAX_EXCEPTIONS

    seen.add(id(error))
    text = _frames(error) + _message(error)
    if _is_group(error):
        for member in filter(is_new, getattr(error, "exceptions", ())):
            text += "  +----\n" + textwrap.indent(_chain(member, seen), "  | ", lambda _: True)
    earlier, link = (error.__cause__, _CAUSE) if error.__suppress_context__ else (error.__context__, _CONTEXT)
    return _chain(earlier, seen) + link + text if earlier is not None and is_new(earlier) else text


def _frames(error: BaseException) -> str:
    if not (first := _first_of_program(error)):
        return ""
    if not (text := _formatted.get(place := _place(first))):
        if len(_formatted) >= _MAX_PLACES:
            _formatted.clear()
        text = _formatted[place] = "".join(["Traceback (most recent call last):\n", *traceback.format_tb(first)])
    return text


def _first_of_program(error: BaseException) -> TracebackType | None:
    at = error.__traceback__
    while at and str(at.tb_frame.f_globals.get("__name__")).partition(".")[0] in _CALLERS:
        at = at.tb_next
    return at


def _place(at: TracebackType | None) -> _Place:
    frames = []
    while at:
        frames.append((at.tb_frame.f_code.co_filename, at.tb_lineno, at.tb_lasti))
        at = at.tb_next
    return tuple(frames)


def _message(error: BaseException) -> str:
    kind = type(error)
    name = kind.__qualname__ if kind.__module__ in ("builtins", "__main__") else f"{kind.__module__}.{kind.__qualname__}"
    try:
        text = "\n".join([_text_of(error), *getattr(error, "__notes__", ())])[:_MAX_MESSAGE_CHARACTERS]
    except Exception:  # noqa: BLE001 (Its notes can be anything.)
        text = _text_of(error)[:_MAX_MESSAGE_CHARACTERS]
    return f"{name}: {text}\n" if text else f"{name}\n"


class Tracebacks:
    """Logs exceptions of one class from one place once a minute."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._places: dict[object, tuple[float, int]] = {}  # When it was logged; how many since.

    def log(self, error: BaseException) -> None:
        # Without the instructions, because they change when Python optimises a function that runs often.
        place = type(error), tuple(it[:2] for it in _place(error.__traceback__))
        now = self._clock()
        logged_at, left_out = self._places.get(place, (now - _QUIET_SECONDS - 1, 0))
        if now - logged_at < _QUIET_SECONDS:
            self._places[place] = logged_at, left_out + 1
            return
        if len(self._places) >= _MAX_PLACES:
            self._places.clear()
        self._places[place] = now, 0
        more = f"(and {left_out} more like it since the last one in this log)\n" if left_out else ""
        sys.stderr.write(f"{traceback_of(error)}\n{more}")  # The node logs one write as one record.
        sys.stderr.flush()
