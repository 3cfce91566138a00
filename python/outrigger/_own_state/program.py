"""Answers the requests of the node."""

from __future__ import annotations

import base64
import contextlib
import copy
import functools
import inspect
import itertools
import json
import os
import re
import sys
import traceback
from collections.abc import AsyncGenerator, Coroutine, Generator
from typing import Any

from .._base.effect import Effect
from .._base.errors import Refused, Unavailable, _text_of
from .._base.files import _Files
from .._base.process import _event_loop, _take_over_process
from .agenda import (
    _CAREFUL_RUNS,
    _FAILURES_PER_ENTRY,
    _MAX_ITEM_BYTES,
    _MAX_NOTES,
    _TIMERS_PER_ENTRY,
    _Agenda,
    _beginning,
    _cut_trailer,
    _describe,
    _id_of,
    _trailer_start,
    _with_failure,
)
from .machine import DurableMachine, Entry, Machine, _overrides
from .saving import _Guard, _Saver


def run(machine):
    """Answers Outrigger until standard input ends.

    Call it first: it can start the program again, with another environment. From then on, `print`
    writes to standard error, which Outrigger logs.
    """
    if isinstance(machine, type):
        raise TypeError(f"run needs an object, not a class: write run({machine.__name__}())")
    reading, writing = _take_over_process()
    machine.check()
    program = _Program(machine)
    requests, answers = os.fdopen(reading, "rb", buffering=0), os.fdopen(writing, "wb")

    def send(request, answer):
        text = json.dumps({"id": request["id"], **answer}, ensure_ascii=False)
        answers.write(text.encode("utf-8", "replace") + b"\n")
        answers.flush()

    with contextlib.closing(_Saver(program, send)) as saver:
        for line in _lines(requests, saver):
            request = json.loads(line)
            if request["op"] == "snapshot" and saver.start(request):
                continue
            try:
                answer = program.answer(request)
            except Exception as error:
                if program.applying is None or _is_of_the_machine(error):
                    raise
                work = {"work": program.spoiler} if program.spoiler else {}
                send(request, {"error": _report(error), "entry": program.applying, **work})
                sys.exit(1)
            if request["op"] == "apply":
                machine.check(types=False)
            send(request, answer)


def _lines(requests, saver):
    """Yields the lines of an unbuffered file. A buffer would hide waiting lines from `poll`."""
    parts = []
    while True:
        saver.wait_for(requests)
        _event_loop.wait_for(requests)
        if not (chunk := requests.read(1 << 16)):
            break
        end, *starts = chunk.split(b"\n")
        parts.append(end)
        for start in starts:
            yield b"".join(parts)
            parts = [start]
    if any(parts):
        yield b"".join(parts)


class _Program:
    """Answers requests, with a machine and its timers and effects."""

    def __init__(self, machine: Any, is_test: bool = False) -> None:
        kinds = (inspect.iscoroutinefunction, inspect.isgeneratorfunction,
                 inspect.isasyncgenfunction)
        if any(is_kind(machine.apply) for is_kind in kinds):
            raise TypeError("apply must not be async, or use yield: it would never run")
        self.machine, self.is_test = machine, is_test  # A test gets all exceptions.
        self.is_durable = isinstance(machine, DurableMachine)
        self.guard, self.agenda = _Guard(machine), _Agenda(machine)
        self.applying: int | None = None  # Index of the entry, while a client's command runs.
        self.spoiler: str | None = None  # Id of failed work there, whose changes cannot be undone.
        self.news: dict[str, Any] = {}  # For the next answer.
        self.keeps = False  # Whether failed work is kept. The cluster's level decides that.
        self.failing: set[tuple[int, str]] = set()  # The spoilers of earlier processes, by entry.
        self.careful_runs = 0  # Before so many timers and outcomes, a larger state is copied.
        self.query_has_time = False
        with contextlib.suppress(KeyError, TypeError, ValueError):  # It has no such parameter.
            time_ms = inspect.signature(machine.query).parameters["time_ms"]
            # With a default, it can have another meaning in an older program.
            self.query_has_time = time_ms.default is time_ms.empty

    def answer(self, request: dict[str, Any]) -> dict[str, Any]:
        operation = request["op"]
        if operation in ("apply", "hello", "restore"):
            answer = getattr(self, operation)(request)
            if (wake_at_ms := self.agenda.wake_at_ms()) is not None:
                answer["wake_at_ms"] = wake_at_ms
            if self.agenda.effects:
                answer["effects"] = len(self.agenda.effects)
            if self.agenda.failed:
                answer["failed"] = len(self.agenda.failed)
            news, self.news = self.news, {}
            return {**answer, **news}
        if operation == "query":
            return {"result": self.query(request)}
        if operation == "effects":
            return {"result": self.agenda.effects_from(tuple(request["from"]), request["limit"])}
        if operation == "timers":
            return {"result": self.agenda.listing(request)}
        if operation == "keep":
            self.keeps = request["keep"]
        if operation == "failing":
            self.failing.add((request["index"], request["work"]))
        if operation == "sync" and self.is_durable:
            self.machine.sync()
        try:
            if operation == "snapshot":
                self.save(request["file"])
                return {"file": True}
            if operation == "perform":
                effect = Effect(request["effect"], request["attempt"])
                return {"result": _perform(self.machine, effect)}
        except Exception as error:
            return {"error": _report(error)}
        return {}

    def hello(self, request: dict[str, Any]) -> dict[str, Any]:
        machine = self.machine
        machine.cluster = request["cluster"]
        answer: dict[str, Any] = {"protocol": 1, "name": type(machine).__name__,
                                  "max_line_bytes": 1 << 24, "can": ["events", "timers", "worked"]}
        if not self.is_test:  # Before `open`: what that imports can depend on the data.
            files = _Files(machine)
            answer.update(files.for_hello())
            if files.late:
                sys.meta_path.insert(0, files)  # type: ignore[arg-type]
        if self.is_durable and request["dir"]:
            position = machine.open(request["dir"])
            answer["applied"] = json.loads(position) if position else {"index": 0, "term": 0}
            self.agenda.replace(self.agenda.stored())
        if machine.compare_as in ("bytes", "json", "unordered", "never"):
            answer["compare"] = machine.compare_as
        elif not self.is_durable and not _overrides(machine, "snapshot", "save"):
            answer["compare"] = "json"  # No list stands for a set.
        return answer

    def apply(self, request: dict[str, Any]) -> dict[str, Any]:
        results, agenda = [], self.agenda
        with self.transaction(request["upto"]):
            for fields in request["entries"]:
                agenda.number, event = 0, fields.get("event")
                if event and event.get("back_ms"):
                    agenda.move_back(event["back_ms"])
                if agenda.timers:
                    self.fire_timers(fields)
                if event is None:
                    results.append(self.submit(fields))
                elif event:
                    self.apply_event(event, fields)
        return {"results": results}

    def transaction(self, position: Any) -> Any:
        if self.is_durable:
            return self.machine.transaction(json.dumps(position))
        return contextlib.nullcontext()

    def submit(self, fields: dict[str, Any]) -> Any:
        """Applies the command of a client. Returns the result for the protocol."""
        agenda, guard, before = self.agenda, self.guard, None
        # `entry.effect` cannot refuse: the state may be half changed by then.
        full = agenda.full() if agenda.timers or agenda.effects or agenda.failed else None
        if full and not (before := guard.large_copies()):
            return {"refused": next(iter(full.values()))}
        entry = Entry(self.machine.cluster, fields)
        self.applying, entry._agenda = entry.index, agenda
        try:
            result = _result(self.machine, self.machine.apply, fields["command"], entry)
        except BaseException:
            agenda.changes.clear()
            raise
        finally:
            entry._agenda = None
        self.applying = None
        if reason := guard.undo_if_invalid(entry):
            result = {"refused": reason}
        if agenda.changes:
            if type(result) is dict and "refused" in result:
                agenda.changes.clear()
            elif full and before and (reason := agenda.overflow(full)):
                guard.undo(*before)
                agenda.changes.clear()
                result = {"refused": reason}
            agenda.commit()
        return result

    def fire_timers(self, fields: dict[str, Any]) -> None:
        failures, due = 0, self.agenda.due(fields["index"], fields["time_ms"])
        for timer in itertools.islice(due, _TIMERS_PER_ENTRY):
            if (failures := failures + self.run_work(timer, fields)) == _FAILURES_PER_ENTRY:
                break

    def apply_event(self, event: dict[str, Any], fields: dict[str, Any]) -> None:
        agenda = self.agenda
        if (key := event.get("effect")) in agenda.effects:
            effect, error = agenda.effects[key][1], event.get("error")
            outcome = {"result": event.get("result", "")} if error is None else {"error": error}
            agenda.put(key, None)
            if hasattr(self.machine, "performed"):
                self.run_work({**effect, "outcome": outcome}, fields)
        elif (key := event.get("fire")) in agenda.timers:
            self.run_work(agenda.take_timer(key), fields)
        elif (key := event.get("retry")) in agenda.failed:
            work, failure = agenda.failed[key]
            agenda.put(key, None)
            if type(work) is list or hasattr(self.machine, "performed"):
                self.run_work(work, fields, failure["attempts"])
        elif (key := event.get("failed")) in agenda.failed:
            work, failure = agenda.failed[key]
            agenda.put(key, _with_failure(work, {**failure, "error": event.get("reason")}))
        elif (key := event.get("drop")) in agenda.failed:
            agenda.put(key, None)

    def run_work(self, work: Any, fields: dict[str, Any], attempts: int = 0) -> bool:
        """Runs a timer or an outcome. Returns whether it has failed, and is kept."""
        place, number = {"index": fields["index"], "time_ms": fields["time_ms"]}, self.agenda.number
        entry, key = Entry(self.machine.cluster, place), _id_of(work)
        if (worked := self.news.setdefault("worked", []))[-1:] != [entry.index]:
            worked.append(entry.index)
        if (entry.index, key) not in self.failing:
            if not (problem := self.call(work, entry)):
                return False
            what = (f'the timer "{_beginning(work[2])[:100]}"' if entry.timer else
                    f'`performed` for the effect {key} "{work["name"]}"')
            if self.is_test:
                raise TypeError(f"{what} failed: {problem}")
            if not self.keeps:
                self.news["warning"] = f"{what} failed and was dropped: {problem}"
                print(self.news["warning"], file=sys.stderr)
                return False
            print(f"{what} has failed and is kept: {problem}", file=sys.stderr)
            self.note("failures", work, entry, problem)
        self.agenda.number, self.careful_runs = number, _CAREFUL_RUNS  # As if it had not run.
        self.agenda.put(key, _with_failure(work, {**place, "attempts": attempts + 1}))
        return True

    def call(self, work: Any, entry: Entry) -> str | None:
        """Returns the error of a timer or outcome. To skip the entry would not help."""
        machine, guard, is_refused, problem = self.machine, self.guard, False, None
        before = guard.large_copies() if self.careful_runs else guard.copies
        entry._agenda, self.careful_runs = self.agenda, max(self.careful_runs - 1, 0)
        try:
            if type(work) is list:
                entry.timer = work[1]
                value = machine.apply(_argument(machine, work[2]), entry)
            else:
                effect = Effect(copy.deepcopy(work))  # If it fails, it is kept as it was.
                vars(effect).update(work["outcome"])
                value = machine.performed(effect, entry)
            if isinstance(value, (Coroutine, Generator, AsyncGenerator)):
                raise TypeError("apply and performed must not be async, or use yield")
        except Refused as reason:
            is_refused = True
            self.note("refusals", work, entry, _text_of(reason))
        except Exception as error:
            is_fatal = self.is_test or _is_of_the_machine(error)
            if self.keeps and not before and not is_fatal:  # Outrigger rebuilds the state.
                self.applying, self.spoiler = entry.index, _id_of(work)
            if is_fatal or self.spoiler:
                self.agenda.changes.clear()
                raise
            problem = _report(error)[:1000]
            if before:
                guard.undo(*before)
            else:
                problem += "; its changes stay"
        finally:
            entry._agenda = None
        problem = guard.undo_if_invalid(entry) or problem
        if is_refused or problem:
            self.agenda.changes.clear()
        self.agenda.commit()
        return problem

    def note(self, kind: str, work: Any, entry: Entry, error: str) -> None:
        if len(notes := self.news.setdefault(kind, [])) < _MAX_NOTES:
            run = {"index": entry.index, "time_ms": entry.time_ms, "error": error[:300]}
            notes.append(_describe(work, run))

    def query(self, request: dict[str, Any]) -> Any:
        query = self.machine.query
        if self.query_has_time:
            query = functools.partial(query, time_ms=request.get("time_ms"))
        try:
            return _result(self.machine, query, request["query"])
        except Exception as error:
            if self.is_test:
                raise
            return {"refused": _report(error)}

    def save(self, file: str) -> None:
        self.machine.save(file)
        # A program's own format can end with the text of a client, which can look like a trailer.
        if not self.is_durable and (self.agenda.size() or _trailer_start(file) is not None):
            with open(file, "ab") as output:
                output.write(self.agenda.trailer())

    def restore(self, request: dict[str, Any]) -> dict[str, Any]:
        items = []
        if "file" not in request:
            self.machine.restore(request["state"])
        else:
            items = [] if self.is_durable else _cut_trailer(request["file"])
            self.machine.load(request["file"])
        self.guard.remember()
        if self.is_durable:
            with self.transaction(request["applied"]):
                items = self.agenda.stored()
        self.agenda.replace(items)
        return {}


def _report(error):
    """Logs an exception after which the program can continue. Returns its short text."""
    traceback.print_exc()
    return f"{type(error).__name__}: {_text_of(error)}"


# SQLite reports the mistakes of a statement in the same class as a full disk.
_SQL_MISTAKE = re.compile(
    r"no such (column|table|index):|has no column named|syntax error|ambiguous column name"
    r"|incomplete input|unrecognized token|values for \d+ columns|values were supplied"
    r"|integer overflow|malformed JSON|misuse of aggregate|already exists|duplicate column name"
    r"|no such function:|wrong number of arguments|ON CONFLICT clause|term out of range"
    r"|sub-select returns|same number of result columns")


def _is_of_the_machine(error):
    """Whether the error, or one behind it, may come from the disk, the memory or the setup."""
    errors = [error]
    for cause in errors:  # The list grows meanwhile.
        # All drivers of databases use these names (PEP 249).
        names = {kind.__name__ for kind in type(cause).__mro__}
        is_operational = "OperationalError" in names and not _SQL_MISTAKE.search(str(cause))
        if (isinstance(cause, (OSError, MemoryError, ImportError)) or is_operational
                or type(cause).__name__ in ("DatabaseError", "InternalError")):
            return True
        behind = [cause.__cause__, cause.__context__]
        if "BaseExceptionGroup" in names:
            behind += cause.exceptions
        errors += [other for other in behind if other is not None and other not in errors]
    return False


def _argument(machine: Machine, argument: Any) -> Any:
    """Converts a command or query of the protocol for the program."""
    is_text = isinstance(argument, str)
    if machine.binary:
        return argument.encode() if is_text else base64.b64decode(argument["base64"])
    if not is_text:
        raise Refused("not UTF-8 text")
    return argument


def _result(machine, function, argument, *entry):
    try:
        result = function(_argument(machine, argument), *entry)
    except Refused as reason:
        return {"refused": _text_of(reason)}
    return _encode(result)


def _encode(result: Any) -> Any:
    if isinstance(result, bytes):
        return {"base64": base64.b64encode(result).decode()}
    if isinstance(result, str):
        return result
    try:
        text = json.dumps(result)
    except (TypeError, ValueError) as error:
        raise TypeError(f"the result is not JSON: {_text_of(error)}") from None
    if "NaN" in text or "Infinity" in text:  # JSON has neither. JavaScript writes null, too.
        text = json.dumps(json.loads(text, parse_constant=lambda _: None))
    return text


def _perform(machine: Any, effect: Effect) -> Any:
    """Returns the result for the protocol."""
    def no_state(*_: Any) -> None:
        raise RuntimeError("perform has no state: pass what it needs to entry.effect")

    kind = type(machine)
    if not hasattr(machine, "perform"):
        raise NotImplementedError(f"{kind.__name__} has no method perform")
    # This process has the first state, which would look like a valid one.
    # The class itself is changed: `pickle` would not find another one by its name.
    own = {name: value for name, value in vars(kind).items() if name == "state"}
    kind.state = property(no_state, no_state)
    try:
        result = machine.perform(effect)
        if inspect.iscoroutine(result):
            result = _event_loop.run(result)
    except Unavailable:
        raise  # It is tried again.
    except Refused as reason:
        return {"refused": _text_of(reason)[:_MAX_ITEM_BYTES]}
    finally:
        del kind.state
        if own:
            kind.state = own["state"]
    if isinstance(result, bytes):
        result = result.decode(errors="replace")
    if isinstance(result, (Generator, AsyncGenerator)):
        raise TypeError("perform must not use yield: it would never run")
    try:
        return "" if result is None else _encode(result)[:_MAX_ITEM_BYTES]
    except (TypeError, RecursionError) as error:  # An exception would repeat the effect for ever.
        return {"refused": f"done, but {_text_of(error)}"}
