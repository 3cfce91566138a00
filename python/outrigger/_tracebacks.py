"""Keeps a bug that each client meets from filling the log."""

from __future__ import annotations

import sys
import time
import traceback
from collections.abc import Callable

_QUIET_SECONDS = 60
_MAX_PLACES = 1000


class Tracebacks:
    """Logs exceptions of one class from one place once a minute."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._places: dict[object, tuple[float, int]] = {}  # When it was logged; how many since.

    def log(self, error: BaseException) -> None:
        frames = traceback.walk_tb(error.__traceback__)
        place = type(error), tuple((frame.f_code.co_filename, line) for frame, line in frames)
        now = self._clock()
        logged_at, left_out = self._places.get(place, (now - _QUIET_SECONDS - 1, 0))
        if now - logged_at < _QUIET_SECONDS:
            self._places[place] = logged_at, left_out + 1
            return
        if len(self._places) >= _MAX_PLACES:
            self._places.clear()
        self._places[place] = now, 0
        traceback.print_exception(type(error), error, error.__traceback__)
        if left_out:
            print(f"(and {left_out} more like it since the last one in this log)", file=sys.stderr)
