"""Runs effects: one at a time for the request `perform`, and many at once for `begin`."""

from __future__ import annotations

import contextlib
import contextvars
import decimal
import functools
import inspect
import math
import os
import queue
import threading
import time
from collections.abc import Callable
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from .._base.effect import Effect
from .._base.errors import Refused, Unavailable, _text_of
from .._base.tracebacks import Tracebacks, members, traceback_of
from .._functions.refusals import is_by_author
from .._functions.transaction import MILLISECOND, QueryFailed
from .._values import carrier
from .._values.arguments import Function, encode, short_text
from .._values.sql import rules_of
from .conversation import Request, decode

if TYPE_CHECKING:
    import asyncio
    from concurrent.futures import Future

_MAX_AT_ONCE = 1000
_attempt: contextvars.ContextVar[Attempt] = contextvars.ContextVar("attempt")  # That of the running task.


class RetryLater(Exception):
    """Raise it in an effect to say when the next try comes: after a second at least, and a day at most.

    ```python
    raise RetryLater(timedelta(seconds=30), "the bank has answered 429")
    ```
    """

    def __init__(self, delay: timedelta, reason: str = "the effect has asked for a pause") -> None:
        if not isinstance(delay, timedelta):
            raise TypeError(f"RetryLater needs a timedelta, such as timedelta(seconds=30), not {delay!r}")
        super().__init__(delay, reason)
        self._delay, self._reason = delay, reason

    def __str__(self) -> str:
        return str(self._reason)  # A program may pass the error that it has caught.


def fresh_context() -> contextvars.Context:
    """Returns a copy of the program's context for one attempt. Call it in the thread that reads the requests."""
    context = contextvars.copy_context()
    # A copy would share the settings of `decimal`, which a function changes in place.
    context.run(decimal.setcontext, decimal.getcontext().copy())
    return context


class RunningEffect(Effect):
    """What the function of an effect gets. A program can send `vars(effect)` to its receiver, so the rest is in slots."""

    __slots__ = ("_deadline", "_stop_file", "rules", "stored_args")

    def __init__(self, request: Request) -> None:
        super().__init__(decode(request.effect), request.attempt)
        self.stored_args, self._stop_file = encode(self.data), request.stop_file
        self.rules = rules_of(request.without_edition)
        if isinstance(self.data, dict):
            self.data.pop(carrier.NOTES, None)
        self._deadline = math.inf if request.timeout_ms is None else time.monotonic() + request.timeout_ms / 1000

    @property
    def is_cancelled(self) -> bool:
        """Whether its workflow no longer wants this attempt, or its timeout is over."""
        return time.monotonic() >= self._deadline or self._stop_file is not None and os.path.exists(self._stop_file)


def limits(at_once: int | None, per_second: float | None, timeout: timedelta | None) -> dict[str, Any]:
    """Returns the limits of an effect as `hello` names them."""
    if at_once is not None and not (type(at_once) is int and 1 <= at_once <= _MAX_AT_ONCE):
        raise ValueError(f"at_once must be an integer from 1 to {_MAX_AT_ONCE}, not {at_once!r}")
    if per_second is not None and not (type(per_second) in (int, float) and 0 < per_second < math.inf):
        raise ValueError(f"per_second must be a number above 0, not {per_second!r}")
    if timeout is not None and not (isinstance(timeout, timedelta) and timeout >= MILLISECOND):
        raise ValueError(f"timeout must be a timedelta of a millisecond or more, not {timeout!r}")
    named = {"at_once": at_once, "per_second": per_second, "timeout_ms": timeout and timeout // MILLISECOND}
    return {name: it for name, it in named.items() if it is not None}


def success(function: Function, effect: RunningEffect, result: object) -> dict[str, Any]:
    """Returns the answer for an effect that has returned."""
    try:
        json = carrier.write_result(function, result, effect.rules)
        if len(json) > carrier.MAX_BYTES:  # The node could not even read the id of a very long answer.
            raise ValueError(f"its result has more than {carrier.MAX_BYTES >> 10} KiB as JSON: {len(json)} bytes. "
                             "Keep the data in a table or a bucket, and return its key")
        return {"result": json.decode()}
    except Exception as error:  # noqa: BLE001 (Another try would repeat the effect.)
        return {"error": short_text(_text_of(error)), "kind": "result"}


def failure(effect: Effect, error: BaseException, log: Callable[[BaseException], object]) -> dict[str, Any]:
    """Returns the answer for an effect that has raised an exception."""
    if refusals := [it for it in members(error) if isinstance(it, Refused) and not isinstance(it, (Unavailable, QueryFailed))]:
        mistakes = [it for it in refusals if not is_by_author(it)]
        result = {"refused": short_text(_text_of((mistakes or refusals)[0]))}
        return {"result": result, "by_author": False} if mistakes else {"result": result}
    end = {"error": short_text(f"{type(error).__name__}: {_text_of(error)}"), "traceback": traceback_of(error)}
    if delays := [it._delay for it in members(error) if isinstance(it, RetryLater)]:
        return {**end, "retry_after_ms": -(-max(delays) // MILLISECOND)}
    if effect.attempt <= 1:  # One stack is enough.
        log(error)
    return end


class Attempt:
    """One request `begin`. `answer` gets its end, once, in any thread."""

    def __init__(self, function: Function, effect: RunningEffect, args: dict[str, Any], timeout_ms: int | None,
                 answer: Callable[[dict[str, Any]], None]) -> None:
        self.function, self.effect, self.args, self.answer = function, effect, args, answer
        self.timeout_ms, self.began = timeout_ms, time.monotonic()
        self.context = fresh_context()
        # The calls that it has given to threads, and that have not ended. Each has the future that a task can await.
        self.threads: dict[Future[Any], asyncio.Future[Any]] = {}

    def fail(self, end: dict[str, Any], has_timed_out: bool) -> None:
        """Nothing can cancel a thread. So the attempt runs, and keeps its place, until the threads have ended for which it was waiting.

        Any other thread may belong to a client that the effects share, and need never end.
        """
        left = (call for call, awaited in self.threads.copy().items() if has_timed_out or awaited.cancelled())
        if running := next((it for it in left if not it.done()), None):
            running.add_done_callback(lambda _: self.fail(end, has_timed_out))
        else:
            self.answer(end)

    def call(self) -> Any:
        return self.context.run(self.function.function, self.effect, **self.args)


class ManyEffects:
    """The event loop has a thread of its own, so the process reads its requests whatever an effect does."""

    def __init__(self) -> None:
        self._idle: list[queue.SimpleQueue[Attempt]] = []  # One for each thread without an effect.
        self._loop: asyncio.AbstractEventLoop | None = None
        self._starting = threading.Lock()
        self._tasks: set[asyncio.Task[Any]] = set()  # The loop has only weak references.
        self._log = Tracebacks().log

    def begin(self, attempt: Attempt) -> None:
        try:
            if inspect.iscoroutinefunction(attempt.function.function):
                self._give_to_loop(attempt, attempt.call())
                return
            if self._idle:
                inbox = self._idle.pop()
            else:
                inbox = queue.SimpleQueue()
                threading.Thread(target=self._serve, args=[inbox], daemon=True).start()
            inbox.put(attempt)
        except (RuntimeError, OSError) as error:  # The system has no thread or no descriptor left.
            attempt.answer(failure(attempt.effect, error, self._log))

    def _serve(self, inbox: queue.SimpleQueue[Attempt]) -> None:
        while True:
            attempt, end = inbox.get(), None
            try:
                if inspect.iscoroutine(result := attempt.call()):  # A decorator has hidden the `async`.
                    self._give_to_loop(attempt, result)
                else:
                    end = success(attempt.function, attempt.effect, result)
            except BaseException as error:  # noqa: BLE001 (Even SystemExit ends only its effect.)
                end = failure(attempt.effect, error, self._log)
            self._idle.append(inbox)  # Before the answer, so that the next effect needs no new thread.
            if end:
                attempt.answer(end)

    def _give_to_loop(self, attempt: Attempt, coroutine: Any) -> None:
        with self._starting:
            loop = self._loop = self._loop or _start_loop()
        loop.call_soon_threadsafe(self._start_task, loop, attempt, coroutine, context=attempt.context)

    def _start_task(self, loop: asyncio.AbstractEventLoop, attempt: Attempt, coroutine: Any) -> None:
        _attempt.set(attempt)  # This callback has the context of the attempt, and the task gets a copy.
        task, timer = loop.create_task(coroutine), None
        if attempt.timeout_ms is not None:
            timer = loop.call_at(attempt.began + attempt.timeout_ms / 1000, task.cancel)
        self._tasks.add(task)
        task.add_done_callback(functools.partial(self._end_task, attempt, timer))

    def _end_task(self, attempt: Attempt, timer: asyncio.TimerHandle | None, task: asyncio.Task[Any]) -> None:
        self._tasks.remove(task)
        if timer:
            timer.cancel()
        try:
            end = success(attempt.function, attempt.effect, task.result())
        except BaseException as error:  # noqa: BLE001 (Even SystemExit ends only its effect.)
            end = failure(attempt.effect, error, self._log)
            has_timed_out = timer is not None and time.monotonic() >= timer.when()
            if has_timed_out and task.cancelled():
                # The traceback stays, because it shows where the effect was waiting.
                end["error"] = (f"TimeoutError: {attempt.effect.name} was cancelled after its timeout "
                                f"of {attempt.timeout_ms} ms")
            attempt.fail(end, has_timed_out)
        else:
            attempt.answer(end)


def _start_loop() -> asyncio.AbstractEventLoop:
    import asyncio  # Slows down the start.
    from concurrent.futures import ThreadPoolExecutor

    def run() -> None:
        asyncio.set_event_loop(loop)
        while True:
            # A task passes these on to the loop. It also keeps them, so its effect gets an answer.
            with contextlib.suppress(SystemExit, KeyboardInterrupt):
                loop.run_forever()

    def run_in_executor(executor: Any, function: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        call = (executor or default[-1]).submit(function, *args)
        awaited = asyncio.wrap_future(call, loop=loop)
        if attempt := _attempt.get(None):
            attempt.threads[call] = awaited
            call.add_done_callback(attempt.threads.pop)
        return awaited

    def set_default_executor(executor: ThreadPoolExecutor) -> None:
        default[-1] = executor

    # By default, `asyncio.to_thread` and the lookup of host names share a few threads.
    loop, default = asyncio.new_event_loop(), [ThreadPoolExecutor(_MAX_AT_ONCE)]
    vars(loop).update(run_in_executor=run_in_executor, set_default_executor=set_default_executor)
    threading.Thread(target=run, daemon=True).start()
    return loop
