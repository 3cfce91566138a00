"""Wakes a workflow: runs its function from the beginning, and answers each step from the journal.

It needs no event loop, and keeps nothing. Only the outcomes of steps are sent into the function, so
the function can catch neither a mistake of its own nor a difference from the journal.
"""

from __future__ import annotations

import functools
import sys
from types import CoroutineType
from typing import Any

import msgspec

from .._base.errors import Refused, _text_of
from .._base.tracebacks import members
from .._functions.flow import Flow, Journal, KeptMessage, Step, Wait
from .._functions.refusals import kind_of
from .._values import carrier
from .._values.arguments import Function, encode, short_text
from .._values.attributes import write_attributes
from .._values.messages import check_kept
from .._values.names import Dropped
from .._values.sql import Values
from . import steps as _steps
from .traps import NO_STEP, Mistake, Traps, place

# pyright: reportPrivateUsage=false

_GROUPS = ("all", "first")
_PLAIN = frozenset(("call", "effect", "sleep", "receive", "child"))


def wake(function: Function, args: msgspec.Raw, journal: Journal, plans: _steps.Plans, rules: Values,
         kinds: dict[str, str], kept: list[KeptMessage]) -> bytes:
    """Returns the `value` for the node. It raises no `Refused`: that of the workflow is in the value."""
    had_asyncio = "asyncio" in sys.modules
    answer = _Replay(function, Flow(journal), plans, rules, kinds).run(args)
    if not had_asyncio and "asyncio" in sys.modules:  # The workflow has imported it, so it had no trap.
        answer = _Replay(function, Flow(journal), plans, rules, kinds).run(args)
    for it in kept:
        try:
            check_kept(it.name, bytes(it.value), (function.function, *plans))
        except Exception as error:  # noqa: BLE001 (The class of a message can raise anything.)
            raise TypeError(f"workflow {function.name} has not yet received its message {it.name}: {_text_of(error)}") from None
    return answer


class _Replay:
    def __init__(self, function: Function, flow: Flow, plans: _steps.Plans, rules: Values, kinds: dict[str, str]) -> None:
        self._kinds = kinds  # The decorator of each function, by its name.
        self._function, self._plans, self._flow, self._rules = function, plans, flow, rules
        self._outside = sys.exc_info()[1]  # A test can call its `Sandbox` inside `except`.
        self._mistakes: list[Mistake] = []
        self._body: Any = None  # The coroutine. No variable may hold it: see `_close`.

    def run(self, json: msgspec.Raw) -> bytes:
        try:
            args = carrier.read_keywords(self._function, json, self._rules.drops_nothing)
        except (msgspec.ValidationError, Refused, Dropped) as error:
            raise self._mistake(f"its stored arguments do not fit its parameters: {_text_of(error)}") from None
        with Traps(self._flow, self._mistakes):
            self._body = self._function.function(self._flow, **args)
            try:
                end = self._drive()
                if self._flow._changed_at:
                    end["changed_at"] = self._flow._changed_at
                return encode({"passed": self._flow._passed, "changes": self._flow._changes, **end})
            finally:
                self._close()

    def _drive(self) -> dict[str, Any]:
        flow, waits = self._flow, self._flow._journal.waits
        value, unawaited = None, flow._unawaited
        while True:
            try:
                asked = self._body.send(value)
            except BaseException as end:  # noqa: BLE001 (It reports whatever the program raises.)
                return self._end(end)
            wait = waits[flow._passed] if flow._passed < len(waits) else None
            if wait and type(asked) is Step and len(unawaited) == 1 and asked in unawaited and not self._mistakes:
                value = _steps.usual_value(asked, wait, self._plans, self._rules)
                if value is not _steps.UNUSUAL:
                    unawaited.clear()
                    flow._passed += 1
                    continue
            steps = self._take(asked)
            if asked._kind == "again":
                return {"again": self._checked(asked, _steps.write_args, self._function, asked, self._rules)}
            if not steps:
                value = ()
                continue
            is_first = asked._kind == "first"
            if wait is None or not self._matches(steps, is_first, wait):
                return {**self._wait(asked, steps), **self._advice(steps, wait)}
            if wait.ended_ms is None:
                return {**self._wait(asked, steps), "matches": True}
            value, asked._refusal = self._outcome(asked, steps, wait)
            flow._passed += 1

    def _take(self, asked: Any) -> tuple[Step[Any], ...]:
        """Returns the steps of what the function awaits."""
        unawaited = self._flow._unawaited
        if type(asked) is not Step:
            raise self._mistake(NO_STEP)
        if not unawaited.pop(asked, False):
            raise self._twice(asked)
        steps = self._members(asked) if asked._kind in _GROUPS else (asked,)
        if unawaited or self._mistakes:
            self._raise_mistakes()
        return steps

    def _members(self, group: Step[Any]) -> tuple[Step[Any], ...]:
        if not group._args and group._kind == "first":
            raise self._mistake("flow.first() has no step, so it would wait for ever")
        for step in group._args:
            if type(step) is not Step or step._kind not in _PLAIN:
                got = f"{step.__name__}(…)" if isinstance(step, CoroutineType) else repr(step)
                for it in group._args:
                    if isinstance(it, CoroutineType):
                        it.close()  # Or Python warns of it.
                raise self._mistake(
                    f"flow.{group._kind} takes only call, effect, sleep, receive and child, each as an argument "
                    f"of its own and without await, not {got}. For several steps in one place, write a child workflow")
            if not self._flow._unawaited.pop(step, False):
                raise self._twice(step)
        return group._args

    def _matches(self, steps: tuple[Step[Any], ...], is_first: bool, wait: Wait) -> bool:
        if is_first != wait.first or len(steps) != len(wait.steps):
            return False
        for step, stored in zip(steps, wait.steps):
            if not self._checked(step, _steps.matches, step, stored, self._plans, self._rules, wait.ended_ms is None):
                return False
        return True

    def _advice(self, steps: tuple[Step[Any], ...], wait: Wait | None) -> dict[str, str]:
        found = (_steps.advice(*it, self._plans, self._kinds) for it in zip(steps, wait.steps if wait else ()))
        return {"advice": text} if (text := next(filter(None, found), None)) else {}

    def _wait(self, asked: Step[Any], steps: tuple[Step[Any], ...]) -> dict[str, Any]:
        written = [self._checked(it, _steps.write, it, self._plans, self._rules) for it in steps]
        wait = {"first": asked._kind == "first", "steps": written}
        if self._flow._journal.edition:  # Otherwise the node has the rule with which the workflow began.
            wait["compensates"] = self._follows_refusal(asked._handled)
        return {"wait": wait}

    def _follows_refusal(self, handled: BaseException | None) -> bool:
        """Whether this exception is a refusal, or was raised while one was being handled."""
        seen = {id(self._outside)}
        while handled is not None and id(handled) not in seen:
            if any(isinstance(it, Refused) for it in members(handled)):
                return True
            seen.add(id(handled))
            handled = handled.__context__ or handled.__cause__
        return False

    def _outcome(self, asked: Step[Any], steps: tuple[Step[Any], ...], wait: Wait) -> tuple[Any, Refused | None]:
        for step, stored in zip(steps, wait.steps):
            if asked._kind in _GROUPS and not stored.refused:
                # Only on demand, so that a result which nobody reads need not fit this version.
                step._read = functools.partial(self._checked, step, _steps.read_value, step, stored, self._rules)
        if asked._kind == "all":
            for step, stored in zip(steps, wait.steps):
                if stored.refused:
                    return None, self._checked(step, _steps.read_refusal, step, stored.refused, self._plans, self._rules)
            return tuple(self._checked(it, _steps.read_value, it, stored, self._rules) for it, stored in zip(steps, wait.steps)), None
        at = wait.winner or 0
        step, stored = steps[at], wait.steps[at]
        if stored.refused:
            return None, self._checked(step, _steps.read_refusal, step, stored.refused, self._plans, self._rules)
        value = self._checked(step, _steps.read_value, step, stored, self._rules)
        return (at, value) if wait.first else value, None

    def _end(self, end: BaseException) -> dict[str, Any]:
        """The function has returned, or has raised an exception."""
        if isinstance(end, KeyboardInterrupt):
            raise end
        if self._mistakes or isinstance(end, (StopIteration, Refused)):
            self._raise_mistakes(end if self._mistakes else None)
        has_reader = self._flow._journal.is_child  # The end of another workflow is only for clients.
        if isinstance(end, Refused):
            data = write_attributes(end) if has_reader else {}
            return {"refused": {"kind": kind_of(end), "detail": short_text(_text_of(end)), **data}}
        if isinstance(end, StopIteration) and has_reader:
            json = self._checked("return", carrier.write_result, self._function, end.value, self._rules, True)
            return {"result": msgspec.Raw(json)}
        if isinstance(end, StopIteration):
            return {"result": msgspec.Raw(self._checked("return", self._function.write_result, end.value))}
        if isinstance(end, Exception):
            raise end
        raise self._mistake(f"it has raised {_text_of(end, repr)}. To end a workflow, return, or raise Refused") from end

    def _close(self) -> None:
        """Python runs `finally` and `except:` when it closes a coroutine. Nobody answers the steps in there.

        A coroutine that awaits such a step stays open. Python closes it once more when the last
        reference goes, reports that it is still open, and drops it. That report is silenced.
        """
        hook, sys.unraisablehook = sys.unraisablehook, _ignore
        try:
            self._body.close()
        except BaseException:  # noqa: BLE001, S110 (The answer is fixed by now.)
            pass
        finally:
            self._body = None
            self._flow._unawaited.clear()
            sys.unraisablehook = hook

    def _checked(self, subject: object, function: Any, *args: Any) -> Any:
        try:
            return function(*args)
        except Exception as error:  # noqa: BLE001 (The class of an argument can raise anything.)
            raise self._mistake(f"{subject}: {_text_of(error)}") from None

    def _raise_mistakes(self, cause: BaseException | None = None) -> None:
        if self._mistakes:
            raise self._mistake(*self._mistakes[0]) from cause
        for step in self._flow._unawaited:
            raise self._mistake(f"{step} was made, but not awaited before the workflow went on. "
                                "Write await before it, or give it to flow.all") from None

    def _twice(self, step: Step[Any]) -> TypeError:
        return self._mistake(f"{step} is awaited twice. Keep its result in a variable, or make a new step")

    def _mistake(self, text: str, known_place: str = "") -> TypeError:
        """Without a known place, it names the innermost line of the program at which the workflow waits."""
        waits_at, inner = "", self._body
        while frame := getattr(inner, "cr_frame", None):
            waits_at, inner = place(frame) or waits_at, inner.cr_await
        return TypeError(f"workflow {self._function.name}{known_place or waits_at}: {text}")


def _ignore(_: object) -> None:
    pass
