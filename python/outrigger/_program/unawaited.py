"""Notices an `async` helper that a command calls. A command cannot await it, so it would never run."""

from __future__ import annotations

import gc
import os
import sys
import warnings
from collections.abc import Callable
from typing import Any

from .._base.errors import Refused

# Python calls this function of `warnings` when it drops a coroutine that has never begun. It has no public hook.
_HOOK = "_warn_unawaited_coroutine"


def run_without_unawaited(name: str, function: Callable[[], bytes]) -> bytes:
    """Calls the function, and raises `TypeError` if that has made a coroutine and dropped it unstarted."""
    dropped: list[str] = []
    is_collecting = False
    warn, depth = vars(warnings)[_HOOK], sys.get_coroutine_origin_tracking_depth()

    def note_collection(phase: str, _: object) -> None:
        nonlocal is_collecting
        is_collecting = phase == "start"

    def note_coroutine(coroutine: Any) -> None:
        # The garbage collector drops coroutines of earlier runs, and those of other threads have no origin.
        if is_collecting or not coroutine.cr_origin:
            warn(coroutine)
            return
        file, line, _ = coroutine.cr_origin[0]
        dropped.append(f"{coroutine.__name__}(…) at {os.path.basename(file)}:{line}")

    vars(warnings)[_HOOK] = note_coroutine
    gc.callbacks.append(note_collection)
    sys.set_coroutine_origin_tracking_depth(depth or 1)
    try:
        result = function()
    except Refused:
        # A coroutine counts as true, so it can be the cause of the refusal.
        if not dropped:
            raise
    finally:
        sys.set_coroutine_origin_tracking_depth(depth)
        gc.callbacks.remove(note_collection)
        vars(warnings)[_HOOK] = warn

    if dropped:
        raise TypeError(
            f"{dropped[0]} has never run, because it is async, and {name} cannot await. "
            "Remove async and await from that function, or do its work in an effect"
        )
    return result
