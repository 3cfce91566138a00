"""Notices what a workflow does beside its steps, even if the workflow catches the exception."""

from __future__ import annotations

import os
import sys
import warnings
from types import CoroutineType, FrameType
from typing import Any, NoReturn

from .._functions.flow import Flow

NO_STEP = ("a workflow can await only the steps of its flow. Write flow.sleep for asyncio.sleep, "
           "flow.all for asyncio.gather, and an effect for all that waits for the outside")
Mistake = tuple[str, str]  # Its text and its place.


def place(frame: FrameType | None) -> str:
    """Returns the line of the program that this frame runs, or from which it was called within asyncio."""
    while frame and frame.f_globals.get("__name__", "").startswith("asyncio."):
        frame = frame.f_back
    return f" at {os.path.basename(frame.f_code.co_filename)}:{frame.f_lineno}" if frame else ""


class Trapped(BaseException):
    """Not an `Exception`, so that a loop of retries does not catch it."""


class _NoLoop:
    """Stands in for the running event loop, which nearly all functions of asyncio ask for."""

    def __init__(self, mistakes: list[Mistake]) -> None:
        self._mistakes = mistakes

    def __getattr__(self, _: str) -> Any:
        def refuse(*args: object, **_: object) -> NoReturn:
            for it in args:
                if isinstance(it, CoroutineType):
                    it.close()  # Or Python warns of it.
            self._mistakes.append((f"it uses asyncio, but {NO_STEP}", place(sys._getframe(1))))
            raise Trapped

        return refuse


class Traps:
    """Within this block, `mistakes` gets each use of asyncio, and each helper of the flow that nobody awaits."""

    def __init__(self, flow: Flow, mistakes: list[Mistake]) -> None:
        self._flow, self._mistakes = flow, mistakes

    def __enter__(self) -> None:
        self._asyncio = sys.modules.get("asyncio")
        if self._asyncio:
            self._loop = self._asyncio._get_running_loop()
            self._asyncio._set_running_loop(_NoLoop(self._mistakes))
        # Python calls this function when it drops a coroutine that has never begun. It has no public hook.
        self._warn: Any = vars(warnings).get("_warn_unawaited_coroutine")
        vars(warnings)["_warn_unawaited_coroutine"] = self._note_unawaited

    def __exit__(self, *_: object) -> None:
        vars(warnings)["_warn_unawaited_coroutine"] = self._warn
        if self._asyncio:
            self._asyncio._set_running_loop(self._loop)

    def _note_unawaited(self, coroutine: Any) -> None:
        if any(it is self._flow for it in coroutine.cr_frame.f_locals.values()):
            text = f"{coroutine.__name__}(…) was never awaited. Write await before it"
            self._mistakes.append((text, place(sys._getframe().f_back)))
        elif not self._mistakes:  # The garbage collector can drop a coroutine of other code.
            self._warn(coroutine)
