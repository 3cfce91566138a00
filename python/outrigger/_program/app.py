"""A program with tables, and its side of the pipe."""

from __future__ import annotations

import dataclasses
import functools
import inspect
import os
import sys
from collections.abc import Callable, Coroutine, Mapping
from datetime import timedelta
from io import BufferedReader
from typing import IO, Any, Literal, TypeVar, overload

import msgspec

from .._base.errors import Refused, _text_of
from .._base.files import _Files
from .._base.process import _event_loop, _take_over_process
from .._base.tracebacks import traceback_of
from .._functions.asks import Asks
from .._functions.flow import Journal
from .._functions.transaction import (
    MILLISECOND,
    InvalidArguments,
    Outcome,
    Reader,
    Transaction,
)
from .._values import carrier
from .._values.arguments import Function, describe, short_text
from .._values.keys import check_key
from .._values.models import REFERENCE
from .._values.names import Dropped, code_name, rename, rename_in_schemas
from .._values.spellings import Speller
from .._values.sql import rules_of
from .._workflows import bytecode
from .._workflows.replay import wake
from . import levels
from .conversation import (
    Conversation,
    Report,
    Request,
    read_request,
    report_error,
    send,
    tracebacks,
)
from .effects import Attempt, ManyEffects, RunningEffect, failure, fresh_context, limits, success
from .unawaited import run_without_unawaited
from .zone import use_utc

# pyright: reportPrivateUsage=false

F = TypeVar("F", bound=Callable[..., Any])
W = TypeVar("W", bound=Callable[..., Coroutine[Any, Any, Any]])
# The functions that a kind of run can name, where that is more than the functions of its own kind.
_CALLABLE_AS = {"timer": ("timer", "command"), "step": ("timer", "command")}
_ASKED_AS = {"command": "timer", "timer": "timer", "effect": "effect", "workflow": "start"}
_EDITION = 2027
_NEEDS_EDITION = (
    "this App names no edition, and a node of release 0.1.22 or earlier would change the rules of its tables "
    "unchecked. With the package outrigger 0.1.22, add edition=2027 by the steps of docs/reference/editions.md. "
    "Or upgrade the node to 0.2.0 or later")
_OLDER_TIMES = (
    'times="rfc3339" is not supported: a time is stored as SQLite writes it. Remove it, name edition=2027, '
    "and convert stored times as docs/reference/editions.md shows")


class App:
    """A program whose data is in tables of the node.

    `migrations` is a directory with files such as `001_tables.sql`, or in the layout of another tool,
    beside the file that creates the app. Or it maps names to SQL, in order.

    `edition` and `times` are only for a cluster that comes from an earlier release: see docs/reference/editions.md.

    The leader runs each command, timer and outcome, and all nodes repeat what it wrote. So it may use
    the clock and any library. It runs again if its leader fails first: act outside only in an effect.

    ```python
    app = App("cinema", "migrations")
    ```
    """

    def __init__(self, name: str, migrations: str | os.PathLike[str] | Mapping[str, str], *,
                 edition: Literal[2027] | None = None, times: Literal["sqlite", "rfc3339"] | None = None) -> None:
        if edition is not None and (type(edition) is not int or edition != _EDITION):
            raise ValueError(f"this release knows only the edition {_EDITION}, not {edition!r}")
        if times not in (None, "sqlite", "rfc3339"):
            raise ValueError(f'times must be "sqlite" or "rfc3339", not {times!r}')
        if edition and times == "rfc3339":
            raise ValueError(_OLDER_TIMES)
        self._names_edition, self._times = edition is not None, times
        self._has_older_node = False  # Whether a node of release 0.1.22 or earlier has sent `hello`.
        creator = sys._getframe(1).f_globals
        self.name, self._module, self._cluster = name, creator.get("__name__"), ""
        if isinstance(migrations, Mapping):
            listed = [{"name": name, "sql": sql} for name, sql in migrations.items()]
            self._migrations: dict[str, Any] = {"migrations": listed}
        else:
            beside = os.path.dirname(os.path.realpath(creator.get("__file__", "_")))
            self._migrations = {"directory": os.path.join(beside, migrations)}
        self._functions: dict[str, tuple[str, Callable[..., Any]]] = {}
        self._kinds: dict[str, str] = {}
        self._plans: dict[Any, dict[str, Any]] = {}  # How the node is asked for a function.
        self._schedules: dict[str, dict[str, str]] = {}
        self._effects: dict[str, Callable[..., Any]] = {}  # By the name of their outcome.
        self._limits: dict[str, dict[str, Any]] = {}  # Of the effects that share a process.
        self._workflows: dict[str, dict[str, int]] = {}

    @overload
    def command(self, function: F) -> F: ...
    @overload
    def command(self, *, name: str | None = None) -> Callable[[F], F]: ...
    def command(self, function: Any = None, *, name: str | None = None) -> Any:
        """`function(tx, …)` changes the tables. Clients call it by its name.

        Each decorator takes `name`: the name in storage and for clients, which stays if you rename the function.

        ```python
        @app.command
        def book(tx: Transaction, seat: int, guest: str) -> None:
            if tx.sql("SELECT 1 FROM seats WHERE seat = ?", seat):
                raise Refused(f"seat {seat} is taken")
            tx.sql("INSERT INTO seats (seat, guest) VALUES (?, ?)", seat, guest)
        ```
        """
        return self._decorate("command", function, name)

    @overload
    def query(self, function: F) -> F: ...
    @overload
    def query(self, *, name: str | None = None) -> Callable[[F], F]: ...
    def query(self, function: Any = None, *, name: str | None = None) -> Any:
        """`function(db, …)` reads. It runs beside the commands, for at most 30 seconds.

        ```python
        @app.query
        def guest_of(db: Reader, seat: int) -> str | None:
            return db.first(str, "SELECT guest FROM seats WHERE seat = ?", seat)
        ```
        """
        return self._decorate("query", function, name)

    @overload
    def timer(self, function: F) -> F: ...
    @overload
    def timer(self, *, name: str | None = None) -> Callable[[F], F]: ...
    def timer(self, function: Any = None, *, name: str | None = None) -> Any:
        """`function(tx, …)` is for `tx.after`. No client can call it.

        ```python
        @app.timer
        def release(tx: Transaction, seat: int) -> None:
            tx.sql("DELETE FROM seats WHERE seat = ? AND NOT paid", seat)
        ```
        """
        return self._decorate("timer", function, name)

    def every(self, cron: str, zone: str = "UTC", *, name: str | None = None) -> Callable[[F], F]:
        """`function(tx)` runs at these times: minute, hour, day, month and weekday, as for cron.

        ```python
        @app.every("0 3 * * *", zone="Europe/Berlin")
        def clear_hall(tx: Transaction) -> None:
            tx.sql("DELETE FROM seats")
        ```
        """
        def add(function: F) -> F:
            if function not in self._plans or name not in (None, function.__name__):
                self._add("timer", function, name)
            self._schedules[function.__name__] = {"cron": cron, "zone": zone}
            return function

        return add

    @overload
    def effect(self, function: F, /) -> F: ...
    @overload
    def effect(self, /, *, name: str | None = None, key: Callable[..., str] | None = None,
               tries: int | None = None, give_up_after: timedelta | None = None,
               at_once: int | None = None, per_second: float | None = None,
               timeout: timedelta | None = None) -> Callable[[F], F]: ...
    def effect(self, function: Any = None, /, *, name: str | None = None, key: Callable[..., str] | None = None,
               tries: int | None = None, give_up_after: timedelta | None = None,
               at_once: int | None = None, per_second: float | None = None,
               timeout: timedelta | None = None) -> Any:
        """`function(effect, …)` acts outside, on the leader's node. It can be `async`.

        The `async` effects of a process share one event loop, so they can share a client.
        After an exception, it is tried again: by default, for ever. `RetryLater` says when, and `Refused` gives it up.

        With `at_once` (1 to 1000, by default 8), `per_second` or `timeout`, many run in one process:
        `async` effects in its event loop, which they must not block, and other effects in threads.
        At its timeout, an `async` effect is cancelled, and that counts as a try.

        A long effect can look at `effect.is_cancelled`, and raise an exception to end early.

        `key` makes a text of the arguments. `effect.id` then follows from that text, so it stays
        the same even after a restore. Give each effect that moves money a key.

        ```python
        @app.effect(tries=5, key=lambda seat: f"premiere/{seat}")
        def charge(effect: Effect, seat: int) -> str:
            return payments.charge(seat, idempotency_key=effect.id)
        ```
        """
        if tries is not None and tries < 1:
            raise ValueError(f"tries must be 1 or more, not {tries}")
        after_ms = None if give_up_after is None else max(give_up_after // MILLISECOND, 0)
        named = limits(at_once, per_second, timeout)

        def add(it: F) -> F:
            if key is not None:
                check_key(it, key)
            self._add("effect", it, name, tries=tries, give_up_after_ms=after_ms, **{} if key is None else {"key": key})
            if named:
                self._limits[it.__name__] = named
            return it

        return add(function) if function else add

    @overload
    def workflow(self, function: W, /) -> W: ...
    @overload
    def workflow(self, /, *, name: str | None = None, keep: timedelta | None = None) -> Callable[[W], W]: ...
    def workflow(self, function: Any = None, /, *, name: str | None = None, keep: timedelta | None = None) -> Any:
        """`async function(flow, …)` awaits the steps of its `Flow`, for minutes or months. `tx.start` starts it.

        It runs again from its beginning at each wake-up, so it must be deterministic.
        An ended workflow is deleted after `keep`: by default, seven days.

        ```python
        @app.workflow
        async def checkout(flow: Flow, seat: int) -> None:
            try:
                await flow.receive(Confirmed, timeout=timedelta(minutes=15))
                await flow.effect(charge, seat)
            except (TimedOut, GivenUp, Cancelled):
                await flow.call(release, seat)
        ```
        """
        if keep is not None and not (isinstance(keep, timedelta) and keep >= timedelta()):
            raise ValueError(f"keep must be a timedelta that is not negative, not {keep!r}")

        def add(it: W) -> W:
            if not inspect.iscoroutinefunction(inspect.unwrap(it)):
                raise TypeError(f"the workflow {it.__name__} awaits its steps, so write it with async def, and without yield")
            self._add("workflow", it, name)
            self._workflows[it.__name__] = {} if keep is None else {"keep_ms": keep // MILLISECOND}
            return it

        return add(function) if function else add

    def outcome(self, effect: Callable[..., Any], *, name: str | None = None) -> Callable[[F], F]:
        """`function(tx, outcome, …)` runs once when this effect has ended, with its arguments.

        ```python
        @app.outcome(charge)
        def charged(tx: Transaction, outcome: Outcome[str], seat: int) -> None:
            tx.sql("UPDATE seats SET paid = ? WHERE seat = ?", outcome.error is None, seat)
        ```
        """
        plan = self._plans.get(effect, {})
        if "effect" not in plan or "then" in plan:
            raise TypeError("write @app.outcome(EFFECT), once for a function with @app.effect")

        def add(function: F) -> F:
            self._add("outcome", function, name)
            plan["then"], self._effects[function.__name__] = function.__name__, effect
            return function

        return add

    def _decorate(self, kind: str, function: Any, name: str | None) -> Any:
        add = functools.partial(self._add, kind, name=name)
        return add if function is None else add(function)

    def _add(self, kind: str, function: F, name: str | None, **plan: Any) -> F:
        if not callable(function):
            raise TypeError(f"@app.{kind} needs a function. To give it a name, write @app.{kind}(name={function!r})")
        if name is not None and function in self._plans:
            raise TypeError(f"{code_name(function)} has the name {function.__name__} already, and can have only one")
        name = rename(function, name).__name__
        if name in self._functions:
            raise TypeError(f"the app has two functions with the name {name}")
        if (kind not in ("effect", "workflow") and inspect.iscoroutinefunction(function)
                or inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)):
            raise TypeError(f"{name} must not use yield, and only an effect or a workflow can be async")
        self._functions[name], self._kinds[name] = (kind, function), kind
        self._plans[function] = {_ASKED_AS[kind]: name, **plan} if kind in _ASKED_AS else plan
        return function

    def run(self) -> None:
        """Answers Outrigger until standard input ends. From now on, `print` goes to its log.

        ```python
        if __name__ == "__main__":
            app.run()  # Start it with: outrigger dev -- python3 cinema.py
        ```
        """
        if sys.stdin.isatty():
            sys.exit(f"Start this program with: outrigger dev -- python3 {sys.argv[0]}")
        reading, writing = _take_over_process()
        use_utc()
        if sys.breakpointhook is sys.__breakpointhook__ and not os.environ.get("PYTHONBREAKPOINT"):
            sys.breakpointhook = _pass_breakpoint
        requests, answers = os.fdopen(reading, "rb"), os.fdopen(writing, "wb")
        effects, speller = None, Speller()
        while line := _next_line(requests):
            request = read_request(line)
            if request.op == "run":
                self._run(request, requests, answers, report_error, speller)
                continue
            if request.op == "begin":
                self._begin(request, effects := effects or ManyEffects(), answers)
                continue
            answer = (self._hello(request) if request.op == "hello"
                      else fresh_context().run(self._perform, request) if request.op == "perform"
                      else self._inspect(request) if request.op == "inspect"
                      else {"error": f"a program with tables has no operation {request.op}"})
            send(answers, {"id": request.id, **answer})
        if effects:
            os._exit(0)  # Python would wait for the threads of effects that hang.

    def _hello(self, request: Request) -> dict[str, Any]:
        self._has_older_node = request.edition is None
        if self._has_older_node and not self._names_edition:
            return {"error": _NEEDS_EDITION}

        self._cluster, tables = request.cluster, self._declare()
        files = _Files(type("App", (), {"__module__": self._module})())
        if files.late:
            sys.meta_path.insert(0, files)
        return {"name": self.name, "can": ["tables", "inspect"], "tables": tables,
                **files.for_hello()}

    def _declare(self) -> dict[str, Any]:
        described = [(kind, describe(function, 2 if kind == "outcome" else 1, True))
                     for kind, function in self._functions.values()]
        public = [(kind, it) for kind, it in described if kind in ("command", "query")]
        types = [kind for _, it in public for kind in (it.args_type, it.result_type)]
        schemas, shared = msgspec.json.schema_components(types, ref_template=REFERENCE)
        rename_in_schemas(shared, {kind for _, it in public for kind in it.renamed_classes})
        for _, it in public:
            shared.update(it.schemas)
        tables: dict[str, Any] = {
            **self._migrations, "commands": {}, "queries": {}, "schemas": shared,
            "functions": {kind: [name for name, it in self._kinds.items() if it == kind] for kind in ("timer", "outcome", "effect")},
            "schedules": self._schedules, "edition": _EDITION, "level": levels.HIGHEST,
            "lacks_models": "sqlalchemy" not in sys.modules,
            "flaws": [flaw for _, it in described for flaw in it.flaws]}
        for (kind, it), args, result in zip(public, schemas[::2], schemas[1::2]):
            tables["commands" if kind == "command" else "queries"][it.name] = {
                "description": inspect.getdoc(it.function), "args": args, "result": result}
        if not self._names_edition:
            tables["assumes_edition"] = True  # Tables that have run without the edition must not follow it unasked.
        if self._times == "rfc3339":
            tables["flaws"].append(_OLDER_TIMES)  # It is no error, because a kept version with it must start.
        if self._limits:
            tables["effects"] = self._limits
        for name, fields in self._workflows.items():
            function = self._functions[name][1]
            tables.setdefault("workflows", {})[name] = {**fields, "changes": bytecode.changes(function)}
            tables["flaws"] += bytecode.flaws(function)
        return tables

    def _run(self, request: Request, requests: IO[bytes], answers: IO[bytes], report: Report,
             speller: Speller | None = None) -> None:
        run = Conversation(request, requests, answers, report)
        call = functools.partial(self._call, request, run.asks, run.note_time, speller)
        # A workflow has its own traps, and an old entry must end as it did at first.
        if request.kind != "workflow" and not levels.runs_on_each_copy(request.kind, request.level):
            call = functools.partial(run_without_unawaited, request.name, call)
        run.finish(call)

    def _call(self, request: Request, ask: Asks | Callable[[dict[str, Any]], Any],
              note_time: Callable[[], None] = lambda: None, speller: Speller | None = None) -> bytes:
        kind, name = request.kind, request.name
        if self._has_older_node and kind != "query" and not request.proof:
            levels.check_level_of_older_node(request.level)

        if kind == "workflow":
            journal = request.workflow or Journal()
            rules = rules_of(without_edition=journal.edition is None)  # A workflow keeps the rules with which it began.
            if request.proof:
                rules = dataclasses.replace(rules, is_proof=True)
            return wake(self._describe(kind, name), request.args, journal, self._plans, rules,
                        self._kinds, request.proof.messages if request.proof else [])

        if levels.runs_on_each_copy(kind, request.level):
            values = levels.rules_for_each_copy(request.level, self._times)
        else:
            values = rules_of(request.without_edition)
        it = self._describe(kind, name, values.is_checked)
        function = it.function
        try:
            args = (it.keywords(it.read_args(request.args, kind == "query")) if kind in ("command", "query")
                    else carrier.read_keywords(it, request.args, values.is_strict, kind != "outcome"))
        except (msgspec.ValidationError, Refused, Dropped) as error:
            if isinstance(error, Refused) and kind != "step":
                raise
            # Work that an earlier version has left must be kept, and not refused.
            raise (TypeError if request.work or kind == "step" else InvalidArguments)(f"{name}: {_text_of(error)}") from None
        if kind == "query":
            db = Reader(ask, request.time_ms, values, note_time, speller)
            return db._run(lambda: function(db, **args), it.write_result)
        # Each client can compute this seed, so it is only for runs that another run must equal.
        is_repeated = request.repeatable or levels.runs_on_each_copy(kind, request.level)
        seed = f"{self._cluster}/{request.index}/{request.work}" if is_repeated else None
        tx = Transaction(ask, request.time_ms, request.index, seed, self._plans, request.caller,
                         values, speller)
        if kind == "step":
            return tx._run(lambda: function(tx, **args), lambda result: carrier.write_result(it, result, values))
        if kind != "outcome":
            return tx._run(lambda: function(tx, **args), lambda result: it.write_result(result, values.is_exact))
        text, failure = request.outcome.get("result"), request.outcome.get("error")
        if text == "":  # Only the trial of an upgrade sends that. It cannot know a value of the type.
            text, failure = None, "the effect has no result"
        result = None if text is None else carrier.read_result(describe(self._effects[name]), text.encode(), values.is_strict)
        return tx._run(lambda: function(tx, Outcome(request.work, result, failure), **args), lambda _: b"null")

    def _describe(self, kind: str, name: str, is_checked: bool = True) -> Function:
        found, function = self._functions.get(name, ("", print))
        if found not in _CALLABLE_AS.get(kind, (kind,)):
            line = {"step": "command(", "outcome": "outcome(EFFECT, "}.get(kind, f"{kind}(") + f'name="{name}")'
            raise LookupError(f"this version has no {'command' if kind == 'step' else kind} {name}. "
                              f"If the function has a new name, write @app.{line} above it")
        return describe(function, 2 if kind == "outcome" else 1, is_checked)

    def _inspect(self, request: Request) -> dict[str, Any]:
        """Answers whether this version could begin waiting work. It does not begin it."""
        it = None
        try:
            it = self._describe(request.kind, request.name)
            carrier.read_keywords(it, request.args, not request.without_edition, request.kind != "outcome")
        except Exception as error:  # noqa: BLE001 (The class of an argument can raise anything.)
            return {"error": short_text(f"{it.name}: {_text_of(error)}" if it else _text_of(error))}
        return {}

    def _perform(self, request: Request) -> dict[str, Any]:
        effect = RunningEffect(request)
        try:
            it = self._describe("effect", effect.name)
            result = it.function(effect, **carrier.read_keywords(it, effect.stored_args, False))
            if inspect.iscoroutine(result):
                result = _event_loop.run(result)
        except Exception as error:  # noqa: BLE001 (It reports whatever the program raises.)
            return failure(effect, error, tracebacks.log)
        return success(it, effect, result)

    def _begin(self, request: Request, effects: ManyEffects, answers: IO[bytes]) -> None:
        def answer(end: dict[str, Any]) -> None:
            send(answers, {"id": request.id, **end})

        effect, it = RunningEffect(request), None
        try:
            it = self._describe("effect", effect.name)
            args = carrier.read_keywords(it, effect.stored_args, effect.rules.is_strict)
        except Exception as error:  # noqa: BLE001 (The class of an argument can raise anything.)
            answer({"error": short_text(f"{it.name}: {_text_of(error)}" if it else _text_of(error)), "kind": "unfit",
                    "traceback": traceback_of(error)})
        else:
            effects.begin(Attempt(it, effect, args, request.timeout_ms, answer))


def _pass_breakpoint(*_: object, **__: object) -> None:
    """A debugger would find no input, and end the program."""
    frame = sys._getframe(1)
    print(f"breakpoint() at {frame.f_code.co_filename}:{frame.f_lineno} is passed over, because a node gives its "
          "program no terminal. To use a debugger, call the function in a test, with Sandbox", file=sys.stderr)


def _next_line(requests: BufferedReader) -> bytes:
    if _event_loop.is_open():
        os.set_blocking(requests.fileno(), False)
        has_begun = requests.peek(1)  # The loop cannot see what is in the buffer.
        os.set_blocking(requests.fileno(), True)
        if not has_begun:
            _event_loop.wait_for(requests)
    return requests.readline()
