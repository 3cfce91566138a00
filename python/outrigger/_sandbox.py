"""Tests of an `App` without a cluster. The node's own code runs as a subprocess."""

from __future__ import annotations

import atexit
import functools
import os
import re
import shutil
import subprocess
import sysconfig
import tempfile
import threading
from collections.abc import AsyncGenerator, Callable
from datetime import datetime, timedelta, timezone
from typing import Any, Concatenate, ParamSpec, TypeVar

import msgspec

from ._base.effect import Effect
from ._base.errors import _text_of
from ._client.app_clients import AsyncAppClient, Caller
from ._functions.refusals import refusal
from ._functions.transaction import EPOCH, MILLISECOND, Reader, Transaction, Workflow
from ._program.app import App
from ._program.conversation import Request, read_request, send
from ._program.zone import in_utc
from ._values import carrier
from ._values.arguments import encode
from ._values.spellings import Speller
from ._values.sql import rules_of
from .dbapi import SandboxConnection

# pyright: reportPrivateUsage=false

T = TypeVar("T")
P = ParamSpec("P")
S = TypeVar("S", bound="Sandbox")
_START = datetime(2026, 1, 1, tzinfo=timezone.utc)
# The node's advice for a statement that writes is meant for the command `outrigger sql`.
_FOR_OPERATORS = "An admin can allow that with --write"
_FOR_TESTS = "To prepare rows, use connect() of the sandbox"
_KEEPS_SCHEMA = re.compile(r"(?i)\s*(SELECT|INSERT|UPDATE|DELETE|WITH|BEGIN)\b")


@functools.cache
def _migrated_tables() -> str:
    """The node keeps migrated tables there for the next test. It creates the directory only if it needs it."""
    directory = os.path.join(tempfile.gettempdir(), f"outrigger-{os.urandom(16).hex()}")
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    return directory


def _declare(app: App) -> dict[str, Any]:
    if (tables := app._declare())["flaws"]:
        raise TypeError(tables["flaws"][0])
    return tables


class Sandbox(Caller):
    """Runs an app on empty tables. Time passes only when the test says so, and no effect runs.

    The test gets all exceptions of the program, also those of timers and workflows.
    With `data`, it begins with a copy of a file of `outrigger export`, and runs the newer migrations on that.

    ```python
    with Sandbox(app) as cinema:
        cinema.call(book, 7, "ann")
        cinema.advance(timedelta(minutes=15))
    ```
    """

    caller: str | None = None  # Set it to call commands with this name.

    def __init__(self, app: App, now: datetime = _START, *, data: str | os.PathLike[str] | None = None) -> None:
        path = os.pathsep.join([sysconfig.get_path("scripts"), os.environ.get("PATH", "")])
        if not (command := shutil.which("outrigger", path=path)):
            raise FileNotFoundError("the command outrigger is not on the PATH")
        self._app, self._last, self._speller = app, dict[str, Any](), Speller()
        self._turn = threading.RLock()  # A web framework runs handlers in several threads.
        self._directory = tempfile.TemporaryDirectory()
        variables = os.environ | {"STARTED_WITH_OUTRIGGER_MIGRATED_TABLES": _migrated_tables()}
        # It ends with its input. Ctrl-C in a debugger must not end it.
        self._node = subprocess.Popen([command, "simulate-tables", self._directory.name], env=variables,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        try:
            if data is not None:
                self._order(load=os.path.abspath(data))
            self._order(start=[_declare(app), (now - EPOCH) // MILLISECOND])
        except BaseException:
            self.close()
            raise

    def call(self, command: Callable[Concatenate[Transaction, P], T], /,
             *args: P.args, **kwargs: P.kwargs) -> T:
        """Runs a command, and returns its result. Raises what the command raises.

        ```python
        cinema.call(book, 8, "bob")
        with pytest.raises(Refused, match="taken"):
            cinema.call(book, 8, "eve")
        ```
        """
        return self._invoke(False, command, args, kwargs)  # type: ignore[no-any-return]

    def query(self, query: Callable[Concatenate[Reader, P], T], /,
              *args: P.args, **kwargs: P.kwargs) -> T:
        """Runs a query, and returns its result.

        ```python
        assert cinema.query(guest_of, 7) == "ann"
        ```
        """
        return self._invoke(True, query, args, kwargs)  # type: ignore[no-any-return]

    def async_client(self) -> AsyncAppClient:
        """Returns a stand-in for an `AsyncAppClient`. Its `watch` ends after the present result, and so does a stream that sends it.

        ```python
        import asyncio

        asyncio.run(cinema.async_client().call(book, 8, "bob"))
        assert cinema.query(guest_of, 8) == "bob"
        ```
        """
        return _AsyncClient(self)

    def sql(self, statement: str, *values: object) -> list[tuple[Any, ...]]:
        """Reads, as `outrigger sql` does.

        ```python
        assert cinema.sql("SELECT guest FROM seats WHERE seat = ?", 7) == [("ann",)]
        ```
        """
        def ask(request: dict[str, Any]) -> Any:
            request.pop("amounts", None)  # An operator always gets them.
            return msgspec.json.decode(self._exchange(True, f"outrigger.sql {encode(request).decode()}", {}))

        return Reader(ask, 0, speller=self._speller).sql(statement, *values)

    def connect(self) -> SandboxConnection:
        """Returns a DB-API connection that may write and create tables. Commit before the next call of the app.

        ```python
        connection = cinema.connect()
        connection.execute("INSERT INTO seats (seat, guest) VALUES (8, 'bob')")
        connection.commit()
        ```
        """
        def ask(request: dict[str, Any]) -> Any:
            if not _KEEPS_SCHEMA.match(request["sql"]):
                self._speller.forget()
            self._order(execute=[request["sql"], request["values"]])
            return msgspec.json.decode(self._last["value"])

        return SandboxConnection(Reader(ask, 0, speller=self._speller))

    @property
    def now(self) -> datetime:
        """The time that the app sees, in UTC. Only `advance` moves it.

        ```python
        before = cinema.now
        cinema.advance(timedelta(hours=1))
        assert cinema.now - before == timedelta(hours=1)
        ```
        """
        return EPOCH + int(self._last["time_ms"]) * MILLISECOND

    def advance(self, time: timedelta) -> None:
        """Lets time pass. Each timer fires at its own time.

        ```python
        cinema.advance(timedelta(minutes=15))
        assert cinema.query(guest_of, 7) is None
        ```
        """
        self._order(advance=time // MILLISECOND)

    @property
    def effects(self) -> list[Effect]:
        """The effects that wait, the oldest first. `data` has their arguments.

        Each counts as running, so one whose workflow is cancelled has `is_cancelled`, and waits for `finish`.

        ```python
        cinema.call(confirm, 7)
        assert [(it.name, it.data) for it in cinema.effects] == [("charge", {"seat": 7})]
        ```
        """
        def effect(fields: dict[str, Any]) -> Effect:
            found = Effect({**fields, "data": carrier.read_keywords(self._effect(fields["name"]), fields["args"].encode(), False)}, 1)
            if fields.get("is_cancelled"):
                vars(found)["is_cancelled"] = True
            return found

        return [*map(effect, self._last["effects"])]

    def finish(self, effect: Effect, result: object = None, error: str | None = None) -> None:
        """Ends an effect, as if it had returned `result`, or was given up with `error`.

        ```python
        cinema.call(confirm, 7)
        cinema.finish(cinema.effects[0], error="the card was declined")
        assert cinema.query(guest_of, 7) is None
        ```
        """
        if not (found := next((it for it in self._last["effects"] if it["id"] == effect.id), None)):
            raise ValueError(f"{effect} does not wait")
        rules = rules_of(found["without_edition"])
        text = carrier.write_result(self._effect(effect.name), result, rules).decode() if error is None else None
        self._order(finish={"effect": effect.id, "result": text, "error": error})

    def workflow(self, id: str) -> Workflow | None:
        """Returns what `db.workflow` would return, but with the whole text of a failure.

        ```python
        found = cinema.workflow("checkout/7")
        assert found and found.state == "running"
        ```
        """
        def ask(request: dict[str, Any]) -> Any:
            self._order(**request)
            return {"value": msgspec.json.decode(self._last["value"])}

        return Reader(ask, 0).workflow(id)

    def upgrade(self, app: App) -> None:
        """Goes on with another version of the app, and runs its new migrations.

        If a waiting workflow does not fit the new version, it raises `RuntimeError`, and the old version stays.

        ```python
        cinema.upgrade(next_version.app)
        assert cinema.query(next_version.guest_of, 7) == "ann"
        ```
        """
        self._speller.forget()
        self._order(app, start=[_declare(app), 0])

    def close(self) -> None:
        """Deletes the tables. The end of a `with` block does that, too.

        ```python
        cinema = Sandbox(app)
        cinema.close()
        ```
        """
        if self._node.returncode is None:
            self._node.communicate()
        self._directory.cleanup()

    def __enter__(self: S) -> S:  # noqa: PYI019 (Self needs Python 3.11.)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _effect(self, name: str) -> Any:
        return self._app._describe("effect", name)

    def _exchange(self, is_query: bool, text: str, scope: dict[str, Any]) -> str:
        command = {"signed": [text, self.caller]} if self.caller else {"submit": text}
        with self._turn:
            self._order(**{"query": text} if is_query else command)
            if "refused" in self._last:
                code = self._last.get("code", "refused-by-machine")  # Release 0.1.22 gives no code.
                raise refusal(code, self._last["refused"].replace(_FOR_OPERATORS, _FOR_TESTS), scope)
            return str(self._last["value"])

    def _order(self, new_app: App | None = None, /, **order: Any) -> None:
        def report(error: Exception, _: Request) -> str:
            raised.append(error)
            return _text_of(error, repr)

        raised, requests, answers = list[Exception](), self._node.stdout, self._node.stdin
        assert requests and answers
        send(answers, order)
        with in_utc():
            while (request := read_request(requests.readline())).done is None:
                (new_app or self._app)._run(request, requests, answers, report, self._speller)
        done, known = request.done, {it["id"] for it in self._last.get("failed", ())}
        problems = [it["error"] for it in done.get("failed", ()) if it["id"] not in known]
        if "error" in done and new_app:  # The node's text names the workflow.
            raise RuntimeError(done["error"]) from (raised[0] if raised else None)
        if "error" in done:
            problems.append(done["error"])
        self._app = new_app or self._app
        if "time_ms" in done:  # Timers can have fired before an error.
            self._last.clear()  # `with_key` shares it.
            self._last.update(done)
        if raised or problems:
            raise raised[0] if raised else RuntimeError(problems[0])


class _AsyncClient(AsyncAppClient):
    def __init__(self, sandbox: Sandbox) -> None:  # pyright: ignore[reportMissingSuperCall] (It has no nodes.)
        self._sandbox = sandbox

    async def watch(self, query: Callable[Concatenate[Reader, P], T], /,
                    *args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[T, None]:
        yield await self.query(query, *args, **kwargs)

    def close(self) -> None:
        """The test closes the sandbox."""

    async def _exchange_async(self, is_query: bool, text: str, scope: dict[str, Any]) -> str:
        return self._sandbox._exchange(is_query, text, scope)
