"""Replicate a Python program with Outrigger. Copy this file beside your program.

The program that is replicated:

    class Counter(Machine):
        state = 0

        def apply(self, command, entry):
            self.state += 1
            return self.state

    if __name__ == "__main__":
        run(Counter())  # Start it with: outrigger dev -- python3 counter.py

Its clients, anywhere:

    client = Client(["node1:6003", "node2:6003", "node3:6003"])
    client.submit("add")  # Returns "1".

Its tests need no cluster: see `Simulation`.

Needs Python 3.9 or later, and no other package.
"""

# In Outrigger's repository, scripts/checks/one_file.py generates this file from python/outrigger.

from __future__ import annotations

import ast
import atexit
import base64
import binascii
import collections
import contextlib
import copy
import functools
import gc
import heapq
import importlib
import importlib.util
import inspect
import io
import ipaddress
import itertools
import json
import marshal
import math
import os
import random
import re
import select
import selectors
import signal
import sys
import tempfile
import threading
import time
import traceback
import typing
import urllib.parse
import warnings
from collections.abc import AsyncGenerator, Coroutine, Generator, Iterator
from typing import Any, NamedTuple

# ---- Errors -------------------------------------------------------------------------------------


class Refused(Exception):
    """The command was not applied, and will not be. The text is the reason.

    Raise it in `apply` to refuse a command. The state must then be unchanged: check first, then
    change.

    The client of an `App` gets the class, the text, and the attributes that the class lists in `for_clients`.
    """

    if not typing.TYPE_CHECKING:  # A type checker would allow any name.
        def __getattr__(self, name: str) -> object:
            # A property runs again, so that its own error shows.
            is_computed = isinstance(getattr(type(self), name, None), (property, functools.cached_property))
            if is_computed or not vars(self).get("_outrigger_has_travelled") or name.startswith("_"):
                return getattr(super(), "__getattr__", self.__getattribute__)(name)
            raise AttributeError(f"{type(self).__name__}.{name} has not reached the client. To send it, "
                                 f"write for_clients = ({name!r},) in that class")


class Unavailable(Refused):
    """No node took the command in time. It was not applied, and may work later."""


class Committed(Exception):
    """The command is in the log, but its result is not known. Do not submit it again.

    If it breaks the program, an operator can still skip it.
    """


class Unknown(Exception):
    """The command may have been applied, or may be applied later. Read the data to find out."""


def _text_of(error: BaseException, show: typing.Callable[[object], str] = str) -> str:
    """A request must get its answer, even if the class of the program's exception fails to make a text."""
    try:
        return show(error)
    except BaseException:  # Even SystemExit must not cost the answer.
        return "<exception str() failed>"


# ---- The replicated program ---------------------------------------------------------------------


_MAX_TIME_MS = 1 << 53  # Larger numbers are not exact in all readers of JSON.


class Machine:
    """A program that keeps its state in memory, in `self.state`.

    Only `self.state` is saved. It can hold dicts, lists, tuples, text, bytes, numbers, booleans and
    None. They are restored exactly, also a dict or list that the state holds twice. For other
    types, override `snapshot` and `restore`. Otherwise a command that stores one is undone and
    refused; in a state of more than 200 values, snapshots fail instead. Other attributes are lost
    at a restart. So the program stops if there are any, unless their names begin with `_`.
    If they hold a cache, build it again in `restore`.

    All nodes run the same commands and must reach the same state. So `apply` must not use the
    clock, the module `random`, files or the network. Run the same version of Python on all nodes.

    A program that calls `entry.effect` has one or two more methods:

    `perform(self, effect)` carries out an `Effect`, at least once. It runs in another process on
    the leader's node, without the state, and may use the network. It returns a text when it is
    done, or raises `Refused` to give up. After any other exception, it is called again later.
    It can be `async`. All its calls in a process share one event loop, so they can share a client.

    `performed(self, effect, entry)` is optional. It gets `effect.result` or `effect.error`, once
    and on all nodes. The rules of `apply` hold for it.
    """

    state = None
    binary = False  # True: commands and queries are bytes. False: they are str; others are refused.
    compare_as = None  # How saved states are compared; see docs/own-state/copies.md. None: by their type.
    cluster = ""  # Id of the cluster. Set by `run`.

    def apply(self, command, entry):
        """Changes the state. Returns the result: str, bytes, or any value for `json.dumps`.

        Any exception except `Refused` restarts the program, on every node. The command is then
        skipped, and its client gets the error. That takes time, so refuse invalid commands. After
        an error of the machine, such as `OSError`, the command is repeated until it works.

        After an exception in the command of a timer, its changes are undone. The timer is kept,
        and runs again with the next version: see `outrigger timers`. So does `performed`.
        """
        raise NotImplementedError(f"{type(self).__name__} has no method apply")

    def query(self, query):
        """Reads the state, and must not change it. Returns a result like `apply`.

        An exception refuses the query. The program continues. To get the cluster's time, add a
        parameter with the name `time_ms`, and no default.
        """
        raise Refused("this program has no queries")

    def snapshot(self):
        """Returns the state as a value for `json.dumps`. `restore` gets it from `json.loads`."""
        _check_json(self.state)
        return self.state

    def check(self, types=True):
        """Fails if data could not be saved. Called at the start, and after each `apply`.

        `types`: also check the types of all values. Only the first call does that.
        """
        if not _overrides(self, "snapshot", "save"):
            kept = ("binary", "cluster", "state")
            lost = [name for name in vars(self) if name not in kept and name[0] != "_"]
            if lost:
                raise TypeError(f"only self.state is saved: put self.{lost[0]} into it")
            if types and not _is_json(self.state):
                _to_table(self.state)

    def restore(self, state):
        """Replaces the state with a value that `snapshot` returned."""
        self.state = state

    def save(self, file):
        """Writes the state to a new file.

        For a large state, a forked process does that while commands continue. If you override
        `save`, `load` or `snapshot`, there is no such process, and commands wait.
        """
        if _overrides(self, "snapshot", "load"):
            value = self.snapshot()
            text = json.dumps(value)
            if not _is_json(value):
                warnings.warn("JSON changes the value of snapshot(): keys become text, tuples "
                              "become lists, and shared objects become copies")
        else:
            text = _to_text(self.state)
        with open(file, "w", encoding="utf-8", errors="surrogatepass") as output:
            output.write(text)

    def load(self, file):
        """Replaces the state with a file that `save` wrote."""
        with open(file, encoding="utf-8", errors="surrogatepass") as saved:
            self.restore(_from_text(saved.read()))


class DurableMachine(Machine):
    """A program that stores its state itself, for example in a database.

    It stores its position in the log (a short text) in the same transaction as its data. So each
    command takes effect exactly once. Also override `apply`, `query`, `save` and `load`.

    Timers and effects must be stored with the data, and be in its snapshots. To use them, add:

    `save_pending(self, id, text)` stores the text under the id, in the open transaction. If the
    text is None, it deletes the id.

    `load_pending(self)` returns all stored texts, in any order.
    """

    def check(self, types=True):
        """Needs no check: the program stores its data itself."""

    def open(self, directory):
        """Opens the data in this directory. Returns the stored position, or None if it is new.

        Everything up to this position must be on the disk, as after `sync`.
        """
        raise NotImplementedError

    def transaction(self, position):
        """Starts a transaction that stores the position. Commands are applied inside of it.

        Returns a context manager that commits at its end, or rolls back after an exception.
        """
        raise NotImplementedError

    def sync(self):
        """Waits until all commits are on the disk. Not needed if each commit waits for it."""


class Entry:
    """Describes a command. It is the same on all nodes.

    Its timers and effects are saved beside the state. A refused command leaves none behind.
    """

    timer: str | None = None  # Id of the timer that gives this command. None: a client sent it.
    _agenda: _Agenda | None = None  # Only while the command runs.

    def __init__(self, cluster, fields):
        self.index = fields["index"]  # Position in the log.
        self.time_ms = fields["time_ms"]  # Unix time in milliseconds. Use it instead of the clock.
        self.session = fields.get("session")  # Session of the client, or None.
        self.caller = fields.get("caller")  # The name in its token or certificate, or None.
        self._seed = f"{cluster}/{self.index}"

    @functools.cached_property
    def random(self):
        """Random numbers, the same on all nodes. Clients can predict them: not for secrets."""
        return random.Random(f"{self._seed}/{self.timer}" if self.timer else self._seed)

    def after(self, command: str | bytes, *, ms: float = 0, seconds: float = 0, minutes: float = 0,
              hours: float = 0, days: float = 0) -> str:
        """Sets a timer: after this time, `apply` gets the command once. Returns the timer's id.

        The command has at most 64 KiB. Its result is dropped. A negative time counts as 0.
        """
        at_ms = self.time_ms + _duration_ms(ms, seconds, minutes, hours, days)
        return self._running().set_timer(self, at_ms, command)

    def cancel(self, timer: str | None) -> None:
        """Cancels the timer with this id. Also if it has failed, and is kept. Ignores other ids."""
        self._running().cancel(timer)

    def effect(self, name: str, /, **data: Any) -> str:
        """Asks for something outside, such as a mail: `perform` gets it. Returns the effect's id.

        The data is copied as JSON, and has at most 64 KiB.
        """
        return self._running().add_effect(self, name, data)

    def _running(self) -> _Agenda:
        if self._agenda is None:
            raise RuntimeError("the command of this entry has ended: use the entry that apply "
                               "or performed gets now. In a test, use Simulation")
        return self._agenda


def _overrides(machine, *methods):
    return any(getattr(type(machine), name) is not getattr(Machine, name) for name in methods)


def _duration_ms(ms: float, seconds: float, minutes: float, hours: float, days: float) -> int:
    total = ms + 1000 * (seconds + 60 * (minutes + 60 * (hours + 24 * days)))
    if not -math.inf < total <= _MAX_TIME_MS:
        raise ValueError(f"a time must be a finite number of at most 2^53 ms, not {total}")
    return max(round(total), 0)


class Effect:
    """What `entry.effect` asked for. `effect["to"]` is short for `effect.data["to"]`."""

    is_cancelled = False  # Only an effect of a program with tables can be cancelled.

    def __init__(self, fields: dict[str, Any], attempt: int = 0) -> None:
        self.id: str = fields["id"]  # The same in all attempts: a receiver can drop repetitions.
        self.name: str = fields["name"]
        self.time_ms: int = fields["time_ms"]  # Of the entry that asked for it.
        self.data: Any = fields["data"]
        self.attempt = attempt  # In `perform`: 1, 2, …. A new leader begins with 1 again.
        self.result: str | None = None  # In `performed`: what `perform` returned.
        self.error: str | None = None  # In `performed`: why it was given up or dropped.

    def __getitem__(self, key: str) -> Any:
        return self.data[key]

    def __repr__(self) -> str:
        return f"<Effect {self.id} {self.name} {self.data}>"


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


def _take_over_process() -> tuple[int, int]:
    """Can start the program again. Returns the descriptors for requests and answers."""
    if os.environ.get("PYTHONHASHSEED") != "0":
        # By default, the order of a set is different in each process.
        os.environ["PYTHONHASHSEED"] = "0"
        os.execv(sys.executable, [sys.executable, *_interpreter_arguments()])
    _avoid_stale_bytecode()
    if sys.flags.ignore_environment:
        warnings.warn("with -E or -I, the order of a set is different on each node")
    pipes = os.dup(0), os.dup(1)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    sys.stdout = sys.stderr
    return pipes


class _EventLoop:
    """Runs all `async` effects of a process. A connection belongs to the loop that has opened it."""

    def __init__(self) -> None:
        self.loop: Any = None

    def is_open(self) -> bool:
        return self.loop is not None and not self.loop.is_closed()

    def run(self, coroutine: Any) -> Any:
        import asyncio  # Slows down the start.

        if not self.is_open():
            self.loop = asyncio.new_event_loop()
            atexit.register(self.loop.close)
        asyncio.set_event_loop(self.loop)
        return self.loop.run_until_complete(coroutine)

    def wait_for(self, requests: Any) -> None:
        """Runs the loop until there is something to read. Idle connections need their heartbeats."""
        if not self.is_open():
            return
        is_readable = self.loop.create_future()
        try:
            self.loop.add_reader(requests, lambda: is_readable.done() or is_readable.set_result(0))
        except PermissionError:  # A file on a disk is always readable.
            return
        self.loop.run_until_complete(is_readable)
        self.loop.remove_reader(requests)


_event_loop = _EventLoop()


def _interpreter_arguments():
    """Unlike `sys.argv`, they include `-m` and the other options of Python."""
    if hasattr(sys, "orig_argv"):  # Since Python 3.10.
        return sys.orig_argv[1:]
    with contextlib.suppress(OSError), open("/proc/self/cmdline", "rb") as command:
        return command.read().split(b"\0")[1:-1]
    return sys.argv


def _avoid_stale_bytecode():
    """Starts the program again without cached bytecode, if a module differs from its source."""
    stale = [cache for path, cache in _own_modules().items() if cache and _is_stale(path, cache)]
    option = f"-Xpycache_prefix={os.devnull}"
    if stale and option not in map(os.fsdecode, _interpreter_arguments()):
        # Not deleted here: another node may have loaded it, and must still notice that.
        print(f"starting without cached bytecode: {stale[0]} is out of date; delete it",
              file=sys.stderr, flush=True)
        os.execv(sys.executable, [sys.executable, option, *_interpreter_arguments()])


def _is_stale(path, cache):
    """Python misses an edit that keeps the size of a file, and its time in seconds (PEP 552)."""
    try:
        with open(path, "rb") as source, open(cache, "rb") as bytecode:
            status, header = os.fstat(source.fileno()), bytecode.read(16)
            flags, *stamp = (int.from_bytes(header[at:at + 4], "little") for at in (4, 8, 12))
            is_trusted = flags == 1 or stamp == [int(status.st_mtime) % 2**32, status.st_size]
            if header[:4] != importlib.util.MAGIC_NUMBER or not is_trusted:
                return False
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")  # The import has shown them.
                code = compile(source.read(), path, "exec", dont_inherit=True)
            return code != marshal.loads(bytecode.read())
    except OSError:
        return False
    except (SyntaxError, ValueError, EOFError):
        return True


# ---- Timers and effects -------------------------------------------------------------------------


# These must be the same on all nodes.
_MAX_TIMERS = 1_000_000
_MAX_EFFECTS = 10_000
_TIMERS_PER_ENTRY = 1000
_FAILURES_PER_ENTRY = 10
_MAX_ITEM_BYTES = 1 << 16
_TRAILER_NAME = b'["outrigger-agenda-1",'
_LAST_LINE_BYTES = len(_TRAILER_NAME) + 22
_CAREFUL_RUNS = 16  # One bug often fails many timers. A copy is cheaper than a rebuild.
_MAX_NOTES = 5000  # Failures in one answer, and refusals.
_compact = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode


class _Agenda:
    """The timers and effects that wait.

    An *item* is one of them as it is saved: a list [at_ms, id, command], or the dict of an effect.
    *Work* is a timer, or an effect with its "outcome". Failed work is saved with its *failure*.
    """

    def __init__(self, machine: Any) -> None:
        self.machine, self.is_durable = machine, isinstance(machine, DurableMachine)
        self.is_stored = self.is_durable and all(
            hasattr(machine, name) for name in ("save_pending", "load_pending"))
        self.timers: dict[str, Any] = {}  # By id: (at_ms, index, number, id, command).
        self.heap: list[Any] = []  # The same tuples, and some of cancelled timers.
        self.effects: dict[str, Any] = {}  # By id, in the order of positions: (position, item).
        self.failed: dict[str, Any] = {}  # By id: (work, failure). It counts for the limits.
        self.failed_outcomes = 0
        self.changes: dict[str, Any] = {}  # Of the running command, by id: an item, or None.
        self.number = 0  # For the next id in this entry.

    def set_timer(self, entry: Entry, at_ms: int, command: str | bytes) -> str:
        if not isinstance(command, (str, bytes) if self.machine.binary else str):
            raise TypeError(f"the command of a timer is text, not {type(command).__name__}")
        if at_ms > _MAX_TIME_MS:
            raise ValueError(f"the time of a timer must be at most 2^53 ms, not {at_ms}")
        data = command.encode() if isinstance(command, str) else command
        _check_size("the command of a timer", data)
        timer = self.new_id(entry)
        self.changes[timer] = [at_ms, timer, _for_protocol(data)]
        return timer

    def cancel(self, timer: Any) -> None:
        if timer in self.timers or timer in self.failed and type(self.failed[timer][0]) is list:
            self.changes[timer] = None
        elif type(self.changes.get(timer)) is list:
            del self.changes[timer]

    def add_effect(self, entry: Entry, name: str, data: dict[str, Any]) -> str:
        if not hasattr(self.machine, "perform"):
            raise TypeError(f"entry.effect needs a method perform in {type(self.machine).__name__}")
        if not isinstance(name, str) or not 1 <= len(name) <= 100 or not name.isprintable():
            raise ValueError(f"an effect's name has 1 to 100 printable characters: {name!r:.120}")
        try:
            text = _compact(data).encode()
        except (TypeError, ValueError) as error:
            raise TypeError(f"the data of the effect {name} is not JSON: {error}") from None
        _check_size(f"the data of the effect {name}", text)
        if not _is_json(data := json.loads(text)):
            raise ValueError(f"the data of the effect {name} has {_MAX_DEPTH} levels or more")
        effect = f"{self.new_id(entry)}-{self.machine.cluster[:8]}"
        self.changes[effect] = {"id": effect, "name": name, "time_ms": entry.time_ms, "data": data}
        return effect

    def new_id(self, entry: Entry) -> str:
        if self.is_durable and not self.is_stored:
            raise TypeError("timers and effects of a DurableMachine need the methods save_pending "
                            f"and load_pending in {type(self.machine).__name__}")
        self.number += 1
        return f"{entry.index}-{self.number - 1}"

    def size(self) -> int:
        return len(self.timers) + len(self.effects) + len(self.failed)

    def full(self) -> dict[type, str]:
        """Returns the reason for a refusal, for each type of item that is at its limit."""
        reasons: dict[type, str] = {}
        failed = "; failed work counts, too: see `outrigger timers`" if self.failed else ""
        if len(self.effects) + self.failed_outcomes >= _MAX_EFFECTS:
            reasons[dict] = f"{_MAX_EFFECTS} effects are waiting: see `outrigger effects`{failed}"
        if len(self.timers) + len(self.failed) - self.failed_outcomes >= _MAX_TIMERS:
            reasons[list] = f"{_MAX_TIMERS} timers are waiting{failed}"
        return reasons

    def overflow(self, full: dict[type, str]) -> str | None:
        """Returns the reason, if the running command has added to what is full."""
        added = collections.Counter(map(type, self.changes.values()))
        added[list] -= added[type(None)]  # Cancelled timers make room.
        return next((reason for kind, reason in full.items() if added[kind] > 0), None)

    def commit(self) -> None:
        for key, item in self.changes.items():
            self.put(key, item)
        self.changes.clear()

    def put(self, key: str, item: Any) -> None:
        """Adds an item. None removes the one with this id."""
        if self.is_stored:
            self.machine.save_pending(key, None if item is None else _compact(item))
        if item is not None:
            self.add(item)
        elif key in self.failed:
            self.failed_outcomes -= type(self.failed.pop(key)[0]) is dict
        elif self.timers.pop(key, None) is None:
            del self.effects[key]
        elif len(self.heap) > 2 * len(self.timers):
            self.heap = list(self.timers.values())
            heapq.heapify(self.heap)

    def add(self, item: Any) -> None:
        if type(item) is dict and "failure" in item:
            work = dict(item)
            self.failed_outcomes += item["id"] not in self.failed
            self.failed[item["id"]] = work, work.pop("failure")
        elif type(item) is dict:
            self.effects[item["id"]] = _position(item["id"]), item
        elif len(item) > 3:
            self.failed[item[1]] = item[:3], item[3]
        else:
            at_ms, key, command = item
            self.timers[key] = timer = (at_ms, *_position(key), key, command)
            heapq.heappush(self.heap, timer)

    def replace(self, items: list[Any]) -> None:
        self.timers, self.heap, self.effects, self.failed, self.failed_outcomes = {}, [], {}, {}, 0
        for item in items:
            self.add(item)
        self.effects = dict(sorted(self.effects.items(), key=lambda pair: pair[1][0]))

    def stored(self) -> list[Any]:
        return [json.loads(text) for text in self.machine.load_pending()] if self.is_stored else []

    def wake_at_ms(self) -> int | None:
        while self.heap and self.heap[0][3] not in self.timers:
            heapq.heappop(self.heap)
        return self.heap[0][0] if self.heap else None

    def due(self, index: int, time_ms: int) -> Iterator[list[Any]]:
        """Removes and yields the due timers. Those that this entry sets are last, and wait."""
        while (at_ms := self.wake_at_ms()) is not None and at_ms <= time_ms:
            if self.heap[0][1] == index:
                return
            yield self.take_timer(heapq.heappop(self.heap)[3])

    def take_timer(self, key: str) -> list[Any]:
        at_ms, *_, command = self.timers[key]
        self.put(key, None)
        return [at_ms, key, command]

    def move_back(self, back_ms: int) -> None:
        timers, self.timers, self.heap = self.timers, {}, []
        for at_ms, _, _, key, command in sorted(timers.values()):  # As all copies store them.
            self.put(key, [max(at_ms - back_ms, 0), key, command])

    def effects_from(self, first: tuple[int, ...], limit: int) -> list[Any]:
        items = (item for position, item in self.effects.values() if position >= first)
        return list(itertools.islice(items, limit))

    def listing(self, request: dict[str, Any]) -> dict[str, Any]:
        skip, only = request["skip"], request.get("only")
        waiting = heapq.nsmallest(skip + request["waiting"], self.timers.values())[skip:]
        failed = [pair for key, pair in self.failed.items() if only in (None, key)]
        failed = heapq.nsmallest(request["failed"], failed, key=lambda pair: pair[1]["index"])
        return {
            "waiting_count": len(self.timers), "failed_count": len(self.failed),
            "waiting": [{"id": key, "at_ms": at_ms, "command": _beginning(command)}
                        for at_ms, _, _, key, command in waiting],
            "failed": [_describe(*pair) for pair in failed],
        }

    def trailer(self) -> bytes:
        """Returns what follows the state in a snapshot. The last line has the length before it."""
        timers = [(timer[0], *timer[3:]) for timer in sorted(self.timers.values())]
        effects = [item for _, item in self.effects.values()]
        # In a list of its own, an earlier helper file would overlook the failed work.
        for key in sorted(self.failed, key=_position):
            item = _with_failure(*self.failed[key])
            (timers if type(item) is list else effects).append(item)
        effects.sort(key=lambda item: _position(item["id"]))
        lines = b"\n%s\n" % _compact({"timers": timers, "effects": effects}).encode()
        return b"%s%s%20d]\n" % (lines, _TRAILER_NAME, len(lines))


def _id_of(work: Any) -> str:
    return work[1] if type(work) is list else work["id"]


def _with_failure(work: Any, failure: dict[str, Any]) -> Any:
    return [*work, failure] if type(work) is list else {**work, "failure": failure}


def _describe(work: Any, run: dict[str, Any]) -> dict[str, Any]:
    what = {"command": _beginning(work[2])} if type(work) is list else {"effect": work["name"]}
    return {"id": _id_of(work), **what, **run}


def _beginning(command: Any) -> str:
    if isinstance(command, str):
        return command[:200]
    return base64.b64decode(command["base64"][:268]).decode(errors="replace")


def _position(key: str) -> tuple[int, int]:
    index, number = key.split("-")[:2]
    return int(index), int(number)


def _check_size(what: str, data: bytes) -> None:
    if len(data) > _MAX_ITEM_BYTES:
        raise ValueError(f"{what} has {len(data)} bytes; the limit is {_MAX_ITEM_BYTES}")


def _trailer_start(file: str) -> int | None:
    """Returns the length of the state in a snapshot, or None if nothing follows it."""
    size = os.path.getsize(file) - _LAST_LINE_BYTES
    if size < 0:
        return None
    with open(file, "rb") as saved:
        saved.seek(size)
        line = saved.read()
    length = line[len(_TRAILER_NAME):-2].lstrip(b" ")
    is_trailer = line.startswith(_TRAILER_NAME) and line.endswith(b"]\n") and length.isdigit()
    return size - int(length) if is_trailer and int(length) <= size else None


def _cut_trailer(file: str) -> list[Any]:
    """Leaves what `save` wrote. Returns the items that followed it."""
    if (start := _trailer_start(file)) is None:
        return []
    with open(file, "r+b") as saved:  # The file of a restore belongs to the program.
        saved.seek(start)
        agenda = json.loads(saved.read()[:-_LAST_LINE_BYTES])
        saved.truncate(start)
    return [*agenda["timers"], *agenda["effects"]]


# ---- Tests of a program -------------------------------------------------------------------------


# One simulation compares no more than this, so that a long test with a large state stays quick.
_MAX_COMPARED_CHARACTERS = 20_000_000


class _TestedProgram(_Program):
    """Raises if a refused command has changed the state. A cluster would keep that change."""

    def __init__(self, machine: Machine) -> None:
        super().__init__(machine, is_test=True)
        # Two files of a program's own `save` can differ although the state is the same.
        is_opaque = self.is_durable or _overrides(machine, "save") or machine.compare_as == "never"
        self.characters_left = 0 if is_opaque else _MAX_COMPARED_CHARACTERS

    def submit(self, fields: dict[str, Any]) -> Any:
        before = self.state_text() if self.characters_left > 0 else None
        result = super().submit(fields)
        if before is None:
            return result

        self.characters_left -= len(before)
        if isinstance(result, dict) and "refused" in result and self.state_text() != before:
            raise RuntimeError(f"the command {fields['command']!r:.100} has changed the state, and "
                               f"was then refused ({result['refused']}). Refused undoes no change, "
                               "so check a command before you change the state")
        return result

    def state_text(self) -> str | None:
        try:
            if _overrides(self.machine, "snapshot", "load"):
                return json.dumps(self.machine.snapshot())
            return _to_text(self.machine.state)
        except (TypeError, ValueError):  # `restart` reports a state that cannot be saved.
            return None


class Simulation:
    """Runs a program in a test, without a cluster. Time passes only when the test says so.

        cinema = Simulation(Cinema())
        cinema.submit("hold 7 ann@example.org")
        cinema.advance(minutes=5)
        assert cinema.query() == "{}"

    The test gets all exceptions of the program, also those of timers. No effect is carried out.
    A command that changes the state and is then refused raises `RuntimeError`.
    A `DurableMachine` needs an empty `directory`.
    """

    def __init__(self, machine: Machine, time_ms: int = 1_767_225_600_000,
                 directory: str = "") -> None:
        if isinstance(machine, DurableMachine) and not directory:
            raise TypeError("the Simulation of a DurableMachine needs a directory")
        if "state" not in vars(machine) and not hasattr(type(machine).state, "__get__"):
            machine.state = copy.deepcopy(machine.state)  # All tests share that of the class.
        machine.check()
        self.machine, self.time_ms = machine, time_ms  # By default, 2026-01-01 00:00 UTC.
        self._program, self._index = _TestedProgram(machine), 0
        self._program.hello({"cluster": "0" * 16, "dir": os.fspath(directory)})

    def submit(self, command: str | bytes) -> Any:
        """Applies a command. Returns the result, or raises `Refused`, as `Client` does."""
        (result,) = self._apply(command=_for_protocol(_to_bytes(command)))
        return self._returned(result, command)

    def query(self, query: str | bytes = "") -> Any:
        """Returns the result, or raises `Refused`, as `Client` does."""
        request = {"query": _for_protocol(_to_bytes(query)), "time_ms": self.time_ms}
        return self._returned(self._program.query(request), query)

    def advance(self, *, ms: float = 0, seconds: float = 0, minutes: float = 0, hours: float = 0,
                days: float = 0) -> None:
        """Lets time pass. Each timer fires at its own time."""
        agenda = self._program.agenda
        end_ms = self.time_ms + _duration_ms(ms, seconds, minutes, hours, days)
        while (at_ms := agenda.wake_at_ms()) is not None and at_ms <= end_ms:
            self.time_ms = max(self.time_ms, at_ms)
            last_index, most_timers = self._index + 10_000, len(agenda.timers) + 100_000
            while (at_ms := agenda.wake_at_ms()) is not None and at_ms <= self.time_ms:
                if self._index > last_index or len(agenda.timers) > most_timers:
                    raise RuntimeError("time cannot pass: timers keep setting timers without a "
                                       f"delay, such as {agenda.heap[0][4]!r:.100}")
                self._apply(event={})
        self.time_ms = end_ms

    @property
    def effects(self) -> list[Effect]:
        """The effects that wait, the oldest first."""
        waiting = self._program.agenda.effects.values()
        return [Effect(copy.deepcopy(item), attempt=1) for _, item in waiting]

    def finish(self, effect: Effect, result: str = "", error: str | None = None) -> None:
        """Ends an effect, as if `perform` had returned `result`, or given up with `error`."""
        if effect.id not in self._program.agenda.effects:
            raise ValueError(f"{effect} does not wait")
        self._apply(event={"effect": effect.id, "result": result, "error": error})

    def restart(self) -> None:
        """Saves the state with its timers and effects, and loads it again."""
        with tempfile.TemporaryDirectory() as directory:
            self._program.save(file := os.path.join(directory, "snapshot"))
            self._program.restore({"file": file, "applied": {"index": self._index, "term": 1}})

    def _apply(self, **fields: Any) -> list[Any]:
        self._index += 1
        entry = {"index": self._index, "time_ms": self.time_ms, **fields}
        upto = {"index": self._index, "term": 1}
        answer = self._program.apply({"entries": [entry], "upto": upto})
        self.machine.check(types=False)
        return answer["results"]

    @staticmethod
    def _returned(result: Any, request: str | bytes) -> Any:
        if isinstance(result, dict) and "refused" in result:
            raise Refused(result["refused"])
        data = (result.encode(errors="replace") if isinstance(result, str)
                else base64.b64decode(result["base64"]))
        return data if isinstance(request, bytes) else data.decode(errors="replace")


# ---- The files of the program -------------------------------------------------------------------


_SAMPLE_BYTES = 1 << 17  # Of a larger file, the digest covers this much at each end, and its size.
# Installers load these at the start of Python. They differ between machines, and have no rules.
_START_HOOKS = ("__editable__", "_editable_", "_distutils_hack", "_virtualenv", "sitecustomize",
                "usercustomize", "apport_python_hook")


def _loaded_modules() -> Iterator[tuple[str, str, dict[str, Any]]]:
    """Yields name, file and variables of each loaded module outside of the standard library."""
    # Not all of a prefix is installed: a program can be in /usr/src, or beside its pyvenv.cfg.
    library = tuple(
        os.path.join(prefix, name, f"python{sys.version_info.major}")
        for prefix in (sys.prefix, sys.base_prefix, sys.base_exec_prefix)
        for name in ("lib", sys.platlibdir))
    for name, module in list(sys.modules.items()):
        with contextlib.suppress(AttributeError, KeyError, TypeError):  # It has no file.
            fields = object.__getattribute__(module, "__dict__")  # Does not load a lazy module.
            path = os.path.abspath(os.fsdecode(fields["__file__"]))
            if (_installed(path) or not path.startswith(library)) and os.path.isfile(path):
                yield str(getattr(fields.get("__spec__"), "name", name)), path, fields


def _own_modules():
    """Returns the files of loaded modules that are not installed, each with its bytecode file."""
    files = {}
    for _, path, fields in _loaded_modules():
        if not _installed(path):
            files[path] = files.get(path) or getattr(fields.get("__spec__"), "cached", None)
    return files


def _installed(path: str) -> str | None:
    """Returns the installed package that contains a file: a directory, or the file itself."""
    found = re.match(r".*/(site|dist)-packages/[^/]+", path)
    return found[0] if found else None


def _package_of(name: str, path: str) -> str | None:
    """Returns the directory or file that `import` finds for the first part of a module's name."""
    for _ in range(name.count(".") + os.path.basename(path).startswith("__init__.")):
        path = os.path.dirname(path)
    return path if _import_name(path) == name.partition(".")[0] else None


def _import_name(package: str) -> str:
    return os.path.basename(package).partition(".")[0]


def _files_of(package: str) -> list[str]:
    """Returns all files of an installed package. Of another one, only the modules."""
    files, is_installed = [package] if os.path.isfile(package) else [], _installed(package)
    for directory, below, names in os.walk(package):
        below[:] = [it for it in below if it != "__pycache__" and it[0] != "."
                    and (is_installed or it.isidentifier())]
        files += [os.path.join(directory, it) for it in names if it[0] != "."
                  and not it.endswith(".pyc") and (is_installed or it.endswith((".py", ".so")))]
    return sorted(filter(os.path.isfile, files))


def _imported_by(path: str, roots: list[str]) -> Iterator[str]:
    """Yields the files that the `import` statements of a file name, also those in functions."""
    try:
        with open(path, "rb") as source, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            tree = ast.parse(source.read())
    except (OSError, SyntaxError, ValueError, RecursionError):
        return
    for node in ast.walk(tree):
        if isinstance(node, (ast.Import, ast.ImportFrom)):
            level, module = getattr(node, "level", 0), getattr(node, "module", None) or ""
            starts = [os.path.normpath(path + "/.." * level)] if level else roots
            for place, alias in itertools.product(starts, node.names):
                for part in filter(None, f"{module}.{alias.name}".split(".")):
                    place = os.path.join(place, part)
                    yield from filter(os.path.isfile, (f"{place}.py", f"{place}/__init__.py"))


def _digest(package: str) -> str:
    """Depends on the names and the content of its files, and not on their place or time."""
    digest = 0
    for path in _files_of(package):
        with contextlib.suppress(OSError), open(path, "rb") as file:
            size = os.fstat(file.fileno()).st_size
            data = os.fsencode(f"{path[len(package):]} {size} ") + file.read(_SAMPLE_BYTES)
            file.seek(max(size - _SAMPLE_BYTES, _SAMPLE_BYTES))
            digest = binascii.crc32(data + file.read(_SAMPLE_BYTES), digest)
    return f"{digest:08x}"


def _stamp(path: str) -> Any:
    with contextlib.suppress(OSError):
        status = os.stat(path)
        return status.st_ino, status.st_size, status.st_mtime_ns
    return None


class _Files:
    """The files of the program's version, and its surroundings. See docs/operate/upgrade.md."""

    def __init__(self, machine: Any) -> None:
        self.loaded = list(_loaded_modules())
        self.package, self.roots = None, []  # Modules below the roots are the program's own.
        for name, path, fields in self.loaded:
            is_main = fields.get("__name__") == "__main__"
            if is_main and not fields.get("__spec__"):
                self.roots.append(os.path.dirname(os.path.realpath(path)))
            elif fields.get("__name__") == type(machine).__module__ != Refused.__module__:
                self.package = _package_of(name, path)
        if self.package and not _installed(self.package):
            root = os.path.dirname(self.package)
            if root not in self.roots:
                self.roots.append(root)
            elif os.path.isfile(self.package):
                self.package = None  # A module like any other beside the script.
        self.own = {*_own_modules(), *(_files_of(self.package) if self.package else ())}
        unread = [path for path in self.own if self.is_below_root(path) and path != __file__]
        while unread:
            found = set(_imported_by(unread.pop(), self.roots)) - self.own
            self.own |= found
            unread += found
        late = self.own - {path for _, path, _ in self.loaded}
        self.late = {path: _stamp(path) for path in late if path.endswith((".py", ".so"))}
        self.late_names = {_import_name(part) for path in self.late for part in path.split(os.sep)}

    def is_below_root(self, path: str) -> bool:
        roots = tuple(os.path.join(root, "") for root in self.roots)
        return path.startswith(roots) and not _installed(path)

    def for_hello(self) -> dict[str, Any]:
        answer: dict[str, Any] = {"modules": [], "surroundings": self.surroundings()}
        for path in sorted(self.own):
            with contextlib.suppress(UnicodeError):  # JSON cannot name such a file.
                answer["modules"].append(os.fsencode(path).decode())
        with contextlib.suppress(UnicodeError):
            if self.package:
                answer["package"] = {"python": os.fsencode(self.package).decode()}
        return answer

    def surroundings(self) -> dict[str, str]:
        packages, versions = collections.defaultdict(set), {}
        for name, path, fields in self.loaded:
            package = _installed(path) or _package_of(name, path) or path
            if package != self.package and not self.is_below_root(path):
                packages[_import_name(package)].add(package)
                if name == _import_name(package) and type(fields.get("__version__")) is str:
                    versions[name] = [fields["__version__"][:40]]
        found = {name: " ".join(versions.get(name, []) + sorted(map(_digest, places)))
                 for name, places in packages.items() if not name.startswith(_START_HOOKS)}
        return {**found, "python": f"{sys.implementation.name} {sys.version.split()[0]}"}

    def find_spec(self, name: str, *_: Any) -> None:
        """Python calls it before each first import. The next start runs the copy of the version."""
        if name.rpartition(".")[2] in self.late_names:
            for path in (path for path, stamp in self.late.items() if _stamp(path) != stamp):
                print(f"{path} has changed since the start", file=sys.stderr, flush=True)
                os._exit(1)  # The program could catch an exception.


# ---- Saving the state ---------------------------------------------------------------------------


_SMALL_STATE_VALUES = 200  # Must be the same on all nodes.
_UNDO_AT_LIMIT_VALUES = 100_000  # This too.
_FORK_FROM_ITEMS = 1000  # Timers and effects.
_FORK_FROM_VALUES = 10_000  # Fewer are saved in a few milliseconds.


class _Guard:
    """Undoes and refuses a command that makes a small state impossible to save.

    That needs a copy for each command, which is too slow for a large state. Only the state decides
    whether there is a copy, so all nodes refuse the same commands.
    """

    def __init__(self, machine):
        self.machine, self.first_attributes = machine, {**vars(machine), "state": None}
        self.is_on = not _overrides(machine, "check", "snapshot", "save", "load") and (
            _overrides(machine, "restore") or not _may_have_cache(machine))
        self.remember()

    def remember(self):
        self.copies = _shallow_copies(self.machine.state) if self.is_on else None

    def large_copies(self) -> Any:
        """Returns the arguments for `undo`, also for a larger state. None if there is no way."""
        if self.copies or not self.is_on:
            return self.copies
        return _shallow_copies(self.machine.state, _UNDO_AT_LIMIT_VALUES)

    def undo_if_invalid(self, entry: Entry) -> str | None:
        """Must follow each change of the state. Returns the reason if it has undone the change."""
        before = self.copies
        self.remember()
        if before and not self.copies:
            try:
                _to_table(self.machine.state)
            except TypeError as error:
                print(f"entry {entry.index} is refused: {error}", file=sys.stderr)
                self.undo(*before)
                return str(error)
        return None

    def undo(self, state, copies):
        for holder, content in copies:
            holder.clear()
            (holder.update if type(holder) is dict else holder.extend)(content)
        machine = self.machine
        if _overrides(machine, "restore"):  # It may clear self.state before it reads its argument.
            machine.restore(_from_table(_to_table(state)))
        else:  # Drops caches that were built on demand, as a restart does.
            machine.__dict__ = {**self.first_attributes, "cluster": machine.cluster}
            machine.state = state
        self.remember()


class _Saver:
    """Saves a large state in a forked child, while commands continue.

    The child reports through a pipe. Only the parent answers requests, and it needs no thread.
    """

    def __init__(self, program, send):
        self.program, self.send, self.child, machine = program, send, None, program.machine
        # Methods of the program may change something, and a child would lose that change.
        methods = ("snapshot", "save", "load")
        self.is_on = not (isinstance(machine, DurableMachine) or _overrides(machine, *methods)
                          or vars(machine).keys() & methods)

    def start(self, request):
        """Returns whether a child saves the state. If not, the caller must save it."""
        if self.child:  # Outrigger waits only for the newest snapshot.
            self.close()
            self.send(self.request, {"error": "a newer snapshot was requested"})
        try:
            if not (self.is_on and self.is_large() and _can_fork()):
                return False
            self.child, self.pipe = _fork_and_save(self.program, request["file"])
        except Exception as error:
            print(f"commands wait for this snapshot: {error!r}", file=sys.stderr)
            return False
        self.request, self.report, self.thresholds = request, b"", gc.get_threshold()
        # A full garbage collection writes to all shared pages, which is slow. It can wait.
        gc.set_threshold(*self.thresholds[:2], 1 << 30)
        return True

    def is_large(self) -> bool:
        items = self.program.agenda.size()
        return items >= _FORK_FROM_ITEMS or _is_large(self.program.machine.state)

    def wait_for(self, requests):
        """Answers the snapshot if the child ends before there is a request to read."""
        while self.child:
            with selectors.PollSelector() as selector:
                selector.register(requests, selectors.EVENT_READ)
                selector.register(self.pipe, selectors.EVENT_READ)
                if all(key.fd != self.pipe for key, _ in selector.select()):
                    return
            if part := os.read(self.pipe, 1 << 16):
                self.report += part
            else:
                self.send(self.request, self.finish())

    def finish(self):
        """Returns the answer of a child that has ended."""
        status = self.reap()
        try:
            answer, log = json.loads(self.report)
        except ValueError:
            self.is_on = False  # Without a child, a snapshot needs less memory.
            how = f"by signal {-status}" if status < 0 else "without a result"
            hint = "; it may have lacked memory" if status == -signal.SIGKILL else ""
            answer = {"error": f"the process that saved the state ended {how}{hint}"}
            log = f"{answer['error']}. From now on, commands wait for snapshots\n"
        sys.stderr.write(log)
        return answer

    def reap(self):
        """Returns the exit status of the child, or minus the number of its signal."""
        child, self.child = self.child, None
        os.close(self.pipe)
        gc.set_threshold(*self.thresholds)
        with contextlib.suppress(ChildProcessError):  # The program has called `os.wait`.
            return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        return 0

    def close(self):
        if self.child:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.child, signal.SIGKILL)
            self.reap()


def _is_large(state):
    """Looks at no more than `_FORK_FROM_VALUES` values. 100 characters count as a value."""
    values, left = [state], _FORK_FROM_VALUES
    for value in values:  # The list grows meanwhile.
        kind = type(value)
        if kind in (str, bytes):
            left -= len(value) // 100
        elif kind in (dict, list, tuple) and (left := left - len(value)) > 0:
            values += [*value, *value.values()] if kind is dict else value
        if left <= 0:
            return True
    return False


def _can_fork():
    """Another thread could hold a lock forever in the child. A handler would notice the child."""
    return (sys.platform == "linux" and len(os.listdir("/proc/self/task")) == 1
            and signal.getsignal(signal.SIGCHLD) == signal.SIG_DFL)


def _fork_and_save(program, file):
    """Returns the id of the child, and the pipe with its report."""
    collects = gc.isenabled()
    reader, writer = os.pipe()
    # The child must run no finalizer and no signal handler of the program.
    gc.disable()
    blocked = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    try:
        if child := os.fork():
            return child, reader
        try:
            _save_in_child(program, file, writer)
        finally:
            os._exit(0)  # Runs no `atexit` handler, and flushes no buffer of the parent.
    except BaseException:
        os.close(reader)
        raise
    finally:
        os.close(writer)
        if collects:
            gc.enable()
        signal.pthread_sigmask(signal.SIG_SETMASK, blocked)


def _save_in_child(program, file, pipe):
    import fcntl  # Not on Windows, where the client must work.

    # Among them are the pipes of the protocol, and the lock that the program has inherited.
    for descriptor in set(map(int, os.listdir("/proc/self/fd"))) - {0, 1, 2, pipe}:
        with contextlib.suppress(OSError):
            os.close(descriptor)
    # When the parent ends, the pipe loses its reader. Then SIGIO ends the child.
    signal.signal(signal.SIGIO, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGIO])
    fcntl.fcntl(pipe, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(pipe, fcntl.F_SETFL, os.O_ASYNC)
    with selectors.PollSelector() as selector:
        selector.register(pipe, selectors.EVENT_READ)
        if selector.select(0):  # An error: the reader has gone already.
            return
    with contextlib.suppress(OSError), open("/proc/self/oom_score_adj", "w") as score:
        score.write("1000")  # If memory runs out, the kernel kills the child first.
    try:
        program.save(file)
        report = {"file": True}, ""
    except Exception as error:
        report = {"error": f"{type(error).__name__}: {_text_of(error)}"}, traceback.format_exc()
    fcntl.fcntl(pipe, fcntl.F_SETFL, 0)  # A read from the pipe would send SIGIO, too.
    with open(pipe, "w", closefd=False) as output:  # Stays open until the memory is free.
        json.dump(report, output)


def _may_have_cache(machine):
    """Whether a private attribute holds an object, other than a method or a _CONSTANT."""
    return any(
        name[0] == "_" and not (name.endswith("__") or name.isupper() or name == "_abc_impl")
        and type(value) not in _JSON_SCALARS and not hasattr(value, "__get__")
        for owner in (machine, *type(machine).__mro__) for name, value in vars(owner).items())


def _shallow_copies(state, left=_SMALL_STATE_VALUES):
    """Returns the state, and its dicts and lists with a copy of each. None if large or invalid."""
    level, copies = [state], {}
    for _ in range(_MAX_DEPTH):
        holders, level = [value for value in level if type(value) not in _SCALARS], []
        if not holders:
            return state, copies.values()
        for holder in holders:
            kind = type(holder)
            if id(holder) in copies:
                continue
            if kind not in (dict, list, tuple) or (left := left - len(holder)) < 0:
                return None
            level += holder
            if kind is dict:
                level += holder.values()
            if kind is not tuple:
                copies[id(holder)] = holder, holder.copy()
    return None


_MAX_DEPTH = 100  # Far below the limit of recursion.
_JSON_SCALARS = {str, int, float, bool, type(None)}
_SCALARS = {*_JSON_SCALARS, bytes}
_TABLE_HEADER = '"outrigger-python-1"\n'  # A reader that expects plain JSON fails after this line.


def _check_json(value):
    """Refuses types that would come back from JSON as other types, such as `defaultdict`."""
    if type(value) is dict:
        for key in value:
            if type(key) is not str:
                raise TypeError(f"the key {key!r} in self.state is not text: use str({key!r})")
        value = value.values()
    elif type(value) is not list:
        if value is None or type(value) in (str, int, float, bool):
            return
        raise TypeError(f"{type(value).__name__} in self.state: use only JSON types")
    for item in value:
        _check_json(item)


def _for_protocol(data: bytes) -> Any:
    try:
        return data.decode()
    except UnicodeError:
        return {"base64": base64.b64encode(data).decode()}


def _to_text(state):
    """Returns plain JSON if that is exact, and otherwise a table."""
    # With ensure_ascii, two halves of a surrogate pair would come back as one character.
    encode = json.JSONEncoder(ensure_ascii=False, allow_nan=False, check_circular=False).encode
    if _is_json(state):
        with contextlib.suppress(ValueError):  # NaN, or thousands of digits.
            return encode(state)
    return _TABLE_HEADER + encode(_to_table(state))


def _from_text(text):
    if text.startswith(_TABLE_HEADER):
        return _from_table(json.loads(text[len(_TABLE_HEADER):]))
    return json.loads(text)


def _is_json(state):
    """Whether the state is a tree of JSON types. Checks a level at a time, which is fastest."""
    level, seen, flatten = [state], set(), itertools.chain.from_iterable
    for _ in range(_MAX_DEPTH):
        types = set(map(type, level)) - _JSON_SCALARS
        if not types:
            return True
        dicts = [value for value in level if type(value) is dict] if dict in types else []
        lists = [value for value in level if type(value) is list] if list in types else []
        count = len(seen) + len(dicts) + len(lists)
        seen.update(map(id, dicts), map(id, lists))
        if types - {dict, list} or len(seen) < count or set(map(type, flatten(dicts))) - {str}:
            return False
        level = [*flatten(map(dict.values, dicts)), *flatten(lists)]
    return False


def _to_table(state):
    """Returns a row for each dict and list.

    A row is ["list", value, …] or ["dict", key, value, …]. The first row holds the state. A value
    that is not plain JSON is [type, content], or [number of a row].
    """
    objects, numbers, rows = [[state]], {}, []

    def cell(value, depth=0):
        kind = type(value)
        if kind is int:
            return value if value.bit_length() < 64 else ["int", hex(value)]
        if kind is dict or kind is list:
            if id(value) not in numbers:
                numbers[id(value)] = len(objects)
                objects.append(value)
            return [numbers[id(value)]]
        if kind is str or kind is bool or value is None:
            return value
        if kind is float:
            return value if math.isfinite(value) else ["float", str(value)]
        if kind is bytes:
            return ["bytes", base64.b64encode(value).decode()]
        if kind is tuple and depth < _MAX_DEPTH:
            return ["tuple", [cell(item, depth + 1) for item in value]]
        keys = [key for key in holder if holder[key] is value] if type(holder) is dict else []
        place = f" at the key {keys[0]!r}" if keys else ""
        raise TypeError(f"{kind.__name__} in self.state{place} cannot be saved: "
                        "use a dict, a list or text, or override snapshot and restore")

    for holder in objects:  # The list grows meanwhile.
        items = itertools.chain.from_iterable(holder.items()) if type(holder) is dict else holder
        cells = [item if type(item) is str else cell(item) for item in items]
        rows.append([type(holder).__name__, *cells])
    return rows


def _from_table(rows):
    objects = [{} if row[0] == "dict" else [] for row in rows]
    readers = {
        "int": lambda digits: int(digits, 16), "float": float, "bytes": base64.b64decode,
        "tuple": lambda cells: tuple(map(value, cells)),
    }

    def value(cell):
        if type(cell) is not list:
            return cell
        return objects[cell[0]] if len(cell) == 1 else readers[cell[0]](cell[1])

    for holder, row in zip(objects, rows):
        items = map(value, row[1:])
        if type(holder) is dict:
            holder.update(zip(items, items))
        else:
            holder.extend(items)
    return objects[0][0]


# ---- The client ---------------------------------------------------------------------------------


class Answer(NamedTuple):
    """Of a query with `after_index`."""

    result: Any
    index: int  # type: ignore[assignment]  # The result contains all entries up to this one.


class Client:
    """Sends commands and queries to a cluster, through the HTTP port of any node.

    `endpoints` is a list, or one text with commas. An endpoint is the `host:port` of a node, or a
    URL. Always name a proxy by its URL, such as `https://user:password@proxy/path`. Nodes other than
    those of `outrigger dev` need a `token`, or a `token_file`, which is read again for each request.
    `ca_file` has the certificates to trust. With it, `host:port` means HTTPS. With a token,
    `host:port` means HTTPS unless the host is `localhost` or a loopback address.

    The client repeats a request until it gets an answer, for at most `timeout` seconds. A repeated
    command is applied only once. Create one client and keep it. Threads can share it: it sends up
    to 32 requests at a time, besides those that wait for a change. In a forked process, and as a
    copy, it opens its own session.
    """

    def __init__(self, endpoints=("127.0.0.1:6003",), timeout=30, token=None, *,
                 ca_file=None, token_file=None):
        _http()  # Not in the first request, when other threads may fork.
        endpoints = endpoints.split(",") if isinstance(endpoints, str) else endpoints
        self._urls = [_parse_endpoint(text.strip()) for text in endpoints if text.strip()]
        if not self._urls:
            raise ValueError("no endpoints: name at least one node, as host:port")
        self._timeout, self._token = timeout, token
        self._ca_file = self._token_file = None
        self._links = {}  # By process.

        if token and token_file:
            raise ValueError("pass only one of token and token_file")
        if token_file:
            self._token_file = os.path.abspath(token_file)
            _read_token(self._token_file)
        if ca_file:
            self._ca_file = os.path.abspath(ca_file)
            _trusting(self._ca_file)
            if any(url.scheme == "http" for url in self._urls):
                raise ValueError("an endpoint with http:// does not use ca_file: write https://")

    def __getstate__(self):
        return {**vars(self), "_links": {}}

    def submit(self, command):
        """Sends a command. Returns the result: str if the command is str, bytes if it is bytes.

        Raises `Refused`, `Committed` or `Unknown`, and no other error of the cluster or network.
        """
        return self._call(_Link.submit, command).result

    def query(self, query="", after_index=None, *, max_stale_ms=None):
        """Reads the newest state. Returns a result like `submit`.

        With `after_index`, it first waits for an entry after that index, or for a third of the
        timeout. It then returns an `Answer`, with the index for the next call. Begin with 0.

        With `max_stale_ms`, the result may miss the commands of the last milliseconds. The node
        then answers from its own copy, even without a leader.

        Raises `Refused`, or `Unknown` if no node answered. You can always repeat a query.
        """
        if after_index is None:
            return self._call(_Link.query, query, max_stale_ms).result
        if max_stale_ms is not None:
            raise ValueError("pass only one of after_index and max_stale_ms")
        return self._call(_Link.wait, query, int(after_index))

    def watch(self, query: Any = "", stop: threading.Event | None = None) -> Iterator[Any]:
        """Yields the result of a query now, and again whenever it has changed.

        A slow reader misses results, but gets the newest. While no node answers, it keeps trying.
        Raises `Refused` if the query is refused. To end it, leave the loop. Or set `stop` in
        another thread: it then ends after the request in progress.
        """
        stop, last, index = stop or threading.Event(), None, 0
        while not stop.is_set():
            try:
                # The index is taken as it comes: it can go back when a cluster begins again.
                result, index = self.query(query, after_index=index)
            except (Unknown, Committed):
                stop.wait(0.2)
                continue
            if result != last and not stop.is_set():
                last = result
                yield result

    def close(self):
        """Closes the idle connections. The next request opens them again."""
        for node in self._link().nodes:
            while connection := node.take_idle():
                connection.http.close()

    def _call(self, method, body, *arguments):
        data = _to_bytes(body)
        _check_body_size(data)
        result, index = method(self._link(), data, time.monotonic() + self._timeout, *arguments)
        return Answer(result if data is body else result.decode(errors="replace"), index)

    def _link(self):
        # No lock: a thread that held it at a fork does not exist in the child.
        process, links = (os.getpid(), len(_forks)), self._links
        if process not in links:
            nodes = [_Node(url, self._token, self._ca_file, self._token_file) for url in self._urls]
            link = _Link(nodes, self._timeout / 3)
            self._links = {process: links.setdefault(process, link)}
        return links[process]


_MAX_BODY_BYTES = 1 << 20
_MAX_REQUESTS = 32  # At a time. A node serves 512 connections.
_WINDOW = 1024  # Of a session: from the lowest unanswered sequence number.
_MANY_CLIENTS = 100
_clients = itertools.count(1)  # Those that have submitted a command.
# A process can get the id of an ancestor. But a server that forks in C may not call this hook.
_forks = []
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: _forks.append(None))


def _to_bytes(body: str | bytes) -> bytes:
    if not isinstance(body, (str, bytes)):
        raise TypeError(f"commands and queries are str or bytes, not {type(body).__name__}")
    return body.encode() if isinstance(body, str) else body


def _check_body_size(body: bytes) -> None:
    if len(body) > _MAX_BODY_BYTES:
        reason = f"too large: {len(body)} bytes; the limit is {_MAX_BODY_BYTES}"
        raise _with_code(Refused(reason), "too-large")


def _with_code(error: Exception, code: str) -> Exception:
    """`code` ends the `type` of a problem document. The client of an `App` chooses a class by it."""
    vars(error)["_outrigger_code"] = code
    return error


def _read_token(file: str) -> str:
    with open(file, encoding="utf-8-sig", errors="replace") as lines:
        token = lines.read(1 << 16).strip()
    if not re.fullmatch("[!-~]+", token):
        raise ValueError(f"{file} must have the one line that `outrigger token` prints")
    return token


@functools.cache
def _trusting(ca_file: str) -> Any:
    """Returns the settings of TLS. To load the file for each connection would be slow."""
    with open(ca_file, encoding="ascii", errors="ignore") as file:
        certificates = file.read()
    if "-----BEGIN CERTIFICATE-----" not in certificates:
        raise ValueError(f"{ca_file} has no certificate in the format PEM, as outrigger.pem has")
    return importlib.import_module("ssl").create_default_context(cadata=certificates)


def _parse_endpoint(text):
    host, _, port = text.rpartition(":")
    if ":" in host and not set(host) & set("[/@"):
        text = f"[{host}]:{port}"
    with contextlib.suppress(ValueError):
        url = urllib.parse.urlsplit(text if "://" in text else f"//{text}")
        has_more = url.query or url.fragment or "@" in url.path
        if url.scheme in ("", "http", "https") and url.hostname and url.port != 0 and not has_more:
            return url
    shown = text.rpartition("@")[2]  # Without the password.
    raise ValueError(f"invalid endpoint {shown!r}: use host:port or http://host:port")


def _is_loopback(host: str) -> bool:
    """Any other name can lead to another machine tomorrow, so it is not looked up."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


class _Session:
    """Numbers the commands of all threads."""

    def __init__(self, name: str) -> None:
        self.name, self.last, self.has_ended = name, 0, False
        self.unanswered: set[int] = set()
        self.answered = threading.Condition()

    @contextlib.contextmanager
    def next_command(self, deadline: float) -> Iterator[dict[str, str]]:
        """Yields the headers of a command. Afterwards, nobody asks for its result again."""
        def is_in_window() -> bool:
            return self.last + 1 - min(self.unanswered, default=self.last) < _WINDOW

        sequence = None
        try:
            with self.answered:
                if not self.answered.wait_for(is_in_window, deadline - time.monotonic()):
                    raise Refused("not sent: a much older command has no answer yet")
                self.last = sequence = self.last + 1
                self.unanswered.add(sequence)
                lowest = min(self.unanswered)
            yield {"Outrigger-Session": self.name, "Outrigger-Sequence": str(sequence),
                   "Outrigger-Acked-Below": str(lowest)}
        finally:
            with self.answered:
                self.unanswered -= {sequence}
                self.answered.notify_all()


class _Places:
    """A semaphore that serves threads in order. With that of Python, busy threads starve others."""

    def __init__(self, count: int) -> None:
        self.count, self.lock = count, threading.Lock()
        self.queue: list[object] = []  # The first `count` have a place. Each other one is an `Event`.

    @contextlib.contextmanager
    def take(self, deadline: float, error: type[Exception]) -> Iterator[None]:
        turn = object()
        try:
            with self.lock:
                if len(self.queue) >= self.count:
                    turn = threading.Event()
                self.queue.append(turn)
            if isinstance(turn, threading.Event) and not turn.wait(deadline - time.monotonic()):
                error = Unavailable if error is Refused else error
                raise error("not sent: earlier requests have no answer yet")
            yield
        finally:
            with self.lock:
                if turn in self.queue:
                    self.queue.remove(turn)
                for last in self.queue[self.count - 1:self.count]:
                    if isinstance(last, threading.Event):
                        last.set()


class _Link:
    """The session and the connections of one client in one process."""

    def __init__(self, nodes, attempt_seconds):
        self.nodes, self.in_use = nodes, 0  # A request begins at the node with this position.
        self.attempt_seconds = attempt_seconds
        self.session = None
        self.opening, self.places = _Places(1), _Places(_MAX_REQUESTS)

    def submit(self, data, deadline):
        answer = None
        with self.places.take(deadline, Refused):
            while answer is None:
                session = self.open_session(deadline)
                with session.next_command(deadline) as headers:
                    answer = self.request("submit?", data, deadline, Refused, headers, session)
        return answer

    def query(self, data, deadline, max_stale_ms):
        # Only in the first attempt: a query that breaks one copy must not break all.
        once = "" if max_stale_ms is None else f"max_stale_ms={int(max_stale_ms)}&"
        with self.places.take(deadline, Unknown):
            return self.request("query?", data, deadline, Unknown, {}, once=once)

    def wait(self, data: bytes, deadline: float, after_index: int) -> Any:
        """Takes none of the places: it would keep it for seconds."""
        return self.request(f"query?after_index={after_index}&", data, deadline, Unknown, {})

    def open_session(self, deadline):
        """Returns the session. If there is none, one thread opens it."""
        if (session := self.session) and not session.has_ended:
            return session
        with self.opening.take(deadline, Refused):
            if self.session and not self.session.has_ended:
                return self.session
            is_first = self.session is None
            try:
                body, _ = self.request("sessions?", b"", deadline, Refused, {})
                self.session = _Session(json.loads(body)["session"])
            except (Unknown, Committed) as error:
                raise Unavailable(f"not sent, because no session was opened: {error}") from error
            except (ValueError, LookupError, TypeError):
                name = self.nodes[self.in_use].name
                raise Refused(f"not sent: {name} is not an Outrigger node") from None
            if is_first and next(_clients) == _MANY_CLIENTS:
                warnings.warn(f"{_MANY_CLIENTS} Outrigger clients have each opened a session: "
                              "create one Client and keep it", stacklevel=5)
            return self.session

    def request(self, route, data, deadline, known, headers, session=None, once=""):
        """Repeats a request until an answer is final. Returns its body and its index.

        `known` is the error to raise if time runs out. It changes when an attempt may have been
        applied. Returns None if the session has expired and no attempt was applied. `once` has
        parameters for the first attempt.
        """
        retries = _Retries(self, deadline, known, session)
        while left := retries.time_left():
            node = self.nodes[retries.position]
            try:
                return node.post(route + once, data, headers, min(left, self.attempt_seconds))
            except _Failure as failure:
                once, end = "", failure.args
            if (pause := retries.pause_after(*end)) is None:
                return None
            time.sleep(min(pause, left))
        raise retries.last_error()


class _Retries:
    """Decides where a request goes next, and how it ends. It does no I/O. A command has a session."""

    def __init__(self, link, deadline, known, session):
        self.link, self.deadline, self.known, self.session = link, deadline, known, session
        self.reason, self.pause, self.rejections, self.position = None, 0.05, 0, link.in_use

    def time_left(self):
        """Returns 0 if it is too late for an attempt."""
        return left if (left := self.deadline - time.monotonic()) > 0.01 else 0

    def pause_after(self, error, reason, status, is_foreign, code=""):
        """Takes a `_Failure`, and raises it if it is final. Returns None for an expired session."""
        link, session = self.link, self.session
        if is_foreign:  # Another endpoint may work.
            is_rejected = error is Refused or not session
            self.rejections += is_rejected and 300 <= status < 500 and status not in _TRY_AGAIN
            is_final = self.rejections == len(link.nodes) or status == 413
        else:
            is_final = status < 500 and status not in _TRY_AGAIN
            if status in (413, 422):  # These hold for earlier attempts, too.
                raise _with_code(error(reason), code)
            if session and status in (409, 410):
                session.has_ended = True
                if status == 410 and self.known is Refused:
                    return None
        if error is not Refused and self.known not in (error, Committed):
            self.known, self.reason = error, reason
        if is_final:
            kind = self.known if session else Refused if is_foreign else error
            raise _with_code(kind(reason), code)
        # An attempt that the deadline has cut short would hide the cause behind "timed out".
        if status or self.time_left() or not self.reason:
            self.reason = reason
        failed, self.position = self.position, (self.position + 1) % len(link.nodes)
        if link.in_use == failed:  # Otherwise another request has moved on already.
            link.in_use = self.position
        pause, self.pause = self.pause, min(2 * self.pause, 1)
        return pause

    def last_error(self):
        return (Unavailable if self.known is Refused else self.known)(self.reason or "no time left")


_TRY_AGAIN = (202, 408, 421, 429)  # And all statuses from 500. Nodes of 0.1.22 send 202 for 504.
# Other statuses of a proxy, such as 302 and 404, can be its error page for a node that failed.
_NOT_FORWARDED = (401, 407, 413, 429)


class _Failure(Exception):
    """Of one attempt: its outcome, the reason, the status or 0, and whether no node answered.

    The code of the node's problem document can follow.
    """


@functools.cache
def _http() -> Any:
    """Only clients need it. It would be a third of the start of a program, for which writes wait."""
    return importlib.import_module("http.client")


# The head of a node's answer when all is well. `http.client` would read it with the parser for mails.
_USUAL_HEAD = re.compile(
    rb"HTTP/1\.1 200 OK\r\n(?:(?:content-length: (?P<length>\d{1,9})|outrigger-index: (?P<index>\d+)"
    rb"|(?:content-type|x-content-type-options|cache-control|date): [^\r\n]*)\r\n)+\r\n")


class _Resumed(io.RawIOBase):
    """A socket for `http.client`, from which the beginning of an answer was already read."""

    def __init__(self, beginning: bytes, sock: Any) -> None:
        self._beginning, self._sock = io.BytesIO(beginning), sock

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._beginning.readinto(buffer) or self._sock.recv_into(buffer)


class _Connection:
    """A kept connection. `http.client` follows no redirect and uses no proxy of the environment."""

    def __init__(self, url: urllib.parse.SplitResult, wait: float, tls: Any = None) -> None:
        kind = _http().HTTPSConnection if tls or url.scheme == "https" else _http().HTTPConnection
        self.http = kind(url.hostname or "", url.port or kind.default_port, timeout=min(wait, 2),
                         **({"context": tls} if tls else {}))
        self.usable_until = -math.inf

    def is_usable(self) -> bool:
        if time.monotonic() >= self.usable_until or not self.http.sock:
            return False
        # If it is readable, the other side has closed it. On Linux, `select` fails for a process with many files.
        if not hasattr(select, "poll"):
            return not select.select([self.http.sock], [], [], 0)[0]
        poll = select.poll()
        poll.register(self.http.sock, select.POLLIN)
        return not poll.poll(0)

    def post(self, request: bytes, wait: float) -> Any:
        """Returns the status, the body and the index of the answer."""
        sock = self.http.sock
        if sock.gettimeout() != wait:
            sock.settimeout(wait)
        try:
            sock.sendall(request)  # Sent one by one, the head and the body would wake the node twice.
        except OSError:  # A server can answer before it has read the body.
            sock.settimeout(0.1)

        # For the usual answer, `http.client` would be half of the client's work.
        beginning = sock.recv(1 << 14)
        head = _USUAL_HEAD.match(beginning)
        if head and head["length"] and head["index"]:
            length = int(head["length"])
            body = beginning[head.end():]
            if len(body) != length:
                body = _Resumed(body, sock).makefile("rb").read(length)
            if len(body) != length:
                raise _http().IncompleteRead(body, length - len(body))
            return 200, body, int(head["index"])

        with _http().HTTPResponse(_Resumed(beginning, sock), method="POST") as response:
            response.begin()
            while response.status in (102, 103):  # A proxy can send these before the answer.
                response.headers = None
                response.begin()
            body = response.read()
            if response.will_close:
                self.http.close()
            index = response.headers.get("Outrigger-Index", "")
            return response.status, body, int(index) if index.isdecimal() else None


class _Node:
    """An endpoint, and its connections that no request uses."""

    def __init__(self, url, token, ca_file=None, token_file=None):
        self.tls, self.token_file = ca_file and _trusting(ca_file), token_file
        self.url, self.idle = url, collections.deque()  # Its methods need no lock.
        self.name = url.netloc.rpartition("@")[2]
        self.path = urllib.parse.quote(url.path.rstrip("/"), safe="/%:!$&'()*+,;=")
        self.may_be_proxy = bool(url.scheme)
        has_secret = token or token_file or url.username
        if has_secret and not url.scheme and not _is_loopback(url.hostname):
            self.url = url._replace(scheme="https")
        self.headers = {"Authorization": f"Bearer {token.strip()}"} if token else {}
        if url.username:
            login = urllib.parse.unquote_to_bytes(f"{url.username}:{url.password or ''}")
            self.headers = {"Authorization": f"Basic {base64.b64encode(login).decode()}"}

    def credentials(self):
        """Returns their header. While the file of the token is being replaced, the last token counts."""
        if self.token_file:
            with contextlib.suppress(OSError, ValueError):
                self.headers = {"Authorization": f"Bearer {_read_token(self.token_file)}"}
        return self.headers

    def encode(self, route, wait, headers, body):
        """Returns a request, which asks the node to answer a little before `wait` seconds are over.

        `route` ends with `?` or `&`. To write the head with `http.client` would be a quarter of the client's work.
        """
        host = self.name if self.name.isascii() else self.name.encode("idna").decode()
        headers = {**self.credentials(), "Host": host, "Accept-Encoding": "identity",
                   "Content-Length": len(body), **headers}
        lines = [f"POST {self.path}/v1/{route}timeout_ms={int(wait * 900) + 1} HTTP/1.1"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        if not "".join(lines).isprintable():
            raise ValueError("the token must be the one line that `outrigger token` prints")
        return "\r\n".join([*lines, "", ""]).encode() + body

    def post(self, route, data, headers, wait):
        """Sends a request once. Returns the result and its index, or raises `_Failure`."""
        request, outcome = self.encode(route, wait, headers, data), Refused
        connection, status = None, 0
        try:
            while (connection := self.take_idle()) and not connection.is_usable():
                connection.http.close()
            if not connection:
                connection = _Connection(self.url, wait, self.tls)
                connection.http.connect()
            outcome = Unknown
            status, answer, index = connection.post(request, wait)
        except (OSError, _http().HTTPException) as error:
            raise self.broken(error, outcome) from None
        finally:
            # Only a complete answer makes it usable again: any exception can interrupt a request.
            if status in (200, 201, 422) and len(self.idle) < _MAX_REQUESTS:
                connection.usable_until = time.monotonic() + 20  # Firewalls forget idle ones.
                self.idle.append(connection)
            elif connection:
                connection.http.close()
        return self.result(route, status, answer, index), index

    def result(self, route, status, answer, index):
        """Returns the result in an answer, or raises `_Failure`.

        A proxy's own page can have any status. So a result needs the header Outrigger-Index. A new
        session has no index, and the caller knows it by its body.
        """
        is_result = status == 201 if route.startswith("sessions") else status == 200 and index is not None
        if is_result:
            return answer
        if status == 204 and index is not None:  # From a node of 0.1.22.
            raise _Failure(Committed, "the command has run, but its result is no longer kept", status, False)
        raise self.failure(status, answer)

    def take_idle(self) -> _Connection | None:
        try:
            return self.idle.pop()
        except IndexError:
            return None

    def broken(self, error, outcome):
        """Returns the `_Failure` of an attempt that has got no answer."""
        reason, port = self.explain(error, is_connected=outcome is Unknown), self.url.port or 0
        if outcome is Unknown and port % 10 == 4:
            reason += f". If this is the raft port, use {port - 1} for HTTP"
        return _Failure(outcome, reason, 0, True)

    def explain(self, error, is_connected):
        """Returns why a connection has failed, and for a handshake of TLS what to do."""
        reason = f"{self.name}: {str(error) or type(error).__name__}"
        if hasattr(error, "verify_code"):
            return f"{reason}. For your own certificate, pass ca_file, or set SSL_CERT_FILE"
        if is_connected or not (self.tls or self.url.scheme == "https"):
            return reason
        if not isinstance(error, (importlib.import_module("ssl").SSLError, ConnectionResetError)):
            return reason
        return (f"{reason}. The TLS handshake has failed: give the node a certificate with --http-certificate. "
                f"In a network that you trust, write http://{self.name}, which sends a token as plain text")

    def failure(self, status, answer):
        errors = {
            "refused": Refused, "committed": Committed, "applied": Committed, "unknown": Unknown,
        }
        try:
            problem = {} if status == 200 else json.loads(answer)  # A result can look like a problem.
            error, reason = errors[problem["outcome"]], problem["detail"]
        except (ValueError, LookupError, TypeError):
            meaning = _http().responses.get(status, "")
            reason = f"{self.name}: status {status} {meaning}, not from Outrigger"
            if status == 200:
                reason += ", or a proxy has removed the header Outrigger-Index"
            return _Failure(Refused if status in _NOT_FORWARDED else Unknown, reason, status, True)
        if status == 401 and self.token_file:  # After a new cluster key, the file gets a new token.
            return _Failure(Refused, reason, 503, False)
        if status == 424 and problem.get("index"):
            error = Committed
        # With these, `unknown` only means an earlier attempt. But a proxy can have made one.
        if status in (408, 421, 503) and not self.may_be_proxy:
            error = Refused
        code = str(problem.get("type")).removeprefix("urn:outrigger:problem:")
        return _Failure(error, reason, status, False, code)
