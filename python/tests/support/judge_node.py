"""A real node with the methods of `Sandbox`, for test_judge_sandbox.py.

The node's clock cannot stand still. So its program stretches each delay until no timer fires by itself, and `advance`
fires the timers that would be due. Each effect waits until `finish` writes its end into a file.
"""

import contextlib
import dataclasses
import functools
import importlib
import json
import pickle
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any
from unittest import mock

from outrigger import App, AppClient, Effect, Flow, Reader, Refused, Transaction, Workflow

STRETCH = 100_000  # A millisecond of the test takes 100 s.
PATIENCE_S = 300  # A journal at its limit can take a minute on a busy machine.
START = datetime(2026, 1, 1, tzinfo=timezone.utc)  # Of the time of the test, as in a sandbox.
MAIN = """import sys
sys.path.append({folder!r})
from support import judge_node
judge_node.serve({module!r}, {name!r}, {words!r})
"""


def describe_workflow(db: Reader, id: str) -> Workflow | None:
    return db.workflow(id)


def serve(module: str, name: str, words: str) -> None:
    """Runs in the node's processes."""
    def wait_for_word(function: Any) -> Any:
        @functools.wraps(function)
        def waiting(effect: Effect, **_: Any) -> Any:
            Path(words, f"{effect.id}.began").touch()
            while not (file := Path(words, effect.id)).exists():
                time.sleep(0.02)
            result, error = pickle.loads(file.read_bytes())
            if error is not None:
                raise Refused(error)
            return result

        return waiting

    def effect(app: App, function: Any = None, **options: Any) -> Any:
        return add_effect(app, wait_for_word(function), **options) if function else functools.partial(effect, app, **options)

    add_effect, add_workflow, after, sleep, receive = App.effect, App.workflow, Transaction.after, Flow.sleep, Flow.receive
    App.effect = effect
    App.workflow = lambda app, *function, keep=None: add_workflow(app, *function, keep=keep and keep * STRETCH)
    Transaction.after = lambda tx, delay, /, *args, **kwargs: after(tx, delay * STRETCH, *args, **kwargs)
    Flow.sleep = lambda flow, delay: sleep(flow, delay * STRETCH)
    Flow.receive = lambda flow, kind, timeout=None: receive(flow, kind, timeout and timeout * STRETCH)
    # The program of the cases shares its file with a test, and pytest would be most of the start of each process.
    sys.modules["pytest"] = mock.Mock()
    app = getattr(importlib.import_module(module), name)
    if app._workflows:
        app.query(describe_workflow)
    app.run()


class WorkFailed(Exception):
    """What a node shows to its operator, and a sandbox raises."""


class Node:
    caller: str | None = None

    def __init__(self, folder: Path, module: Any) -> None:
        self._folder, self._module, self._address = folder, module, ""
        self._clients: dict[str | None, AppClient] = {}
        self._now_ms, self._first_entry = 0, 0
        self._due_ms: dict[str, int] = {}  # By the id of a timer, in the time of the test.
        self._shown: set[Any] = set()
        self._key: str | None = None

    @classmethod
    @contextlib.contextmanager
    def start(cls, folder: Path, module: Any, name: str = "app") -> Iterator["Node"]:
        from support.cluster import dev  # The program needs none of its imports.

        (folder / "words").mkdir(parents=True)
        node = cls(folder, module)
        patience = f"--state-machine-flags=--answer-timeout-ms={PATIENCE_S}000"  # The judge leaves out limits of time.
        with dev(folder, node._write_program(name), 1, patience) as (node._address, _):
            yield node

    def forget(self) -> None:
        """From now on, only new timers and effects count, as in a new sandbox."""
        self._first_entry = self.sql("SELECT entry FROM outrigger_position")[0][0] + 1
        self._now_ms = 0

    def clear(self) -> None:
        """Ends all work but the schedules, so that the next case can have this node. The rows stay."""
        effects = self.effects
        for (id,) in self.sql("SELECT id FROM outrigger_workflows WHERE ended_ms ISNULL AND parent ISNULL"):
            self._outrigger("workflows", "drop", id).check_returncode()
        for effect in effects:
            self._end_effect(effect, None, "its case is over")
        until(lambda: not self.effects)

        for id, has_failed in self.sql("SELECT entry || '-' || number, failed_entry FROM outrigger_work WHERE rule ISNULL"):
            self._outrigger("timers", "drop" if has_failed else "cancel", id).check_returncode()
        self._due_ms = {}
        self.forget()

    @property
    def now(self) -> datetime:
        return START + timedelta(milliseconds=self._now_ms)

    def export(self, file: Path) -> None:
        self._outrigger("export", str(file)).check_returncode()

    def write(self, statement: str) -> None:
        """As an operator, and as `Sandbox.connect` does."""
        self._outrigger("sql", "--write", statement).check_returncode()

    def with_key(self, key: str) -> "Node":
        self._key = key
        return self

    def call(self, command: Any, /, *args: Any, **kwargs: Any) -> Any:
        client, key, self._key = self._client(), self._key, None
        result = (client if key is None else client.with_key(key)).call(command, *args, **kwargs)
        self._settle()
        return result

    def query(self, query: Any, /, *args: Any, **kwargs: Any) -> Any:
        return self._client().query(query, *args, **kwargs)

    def sql(self, statement: str, *values: object) -> list[tuple[Any, ...]]:
        def ask(request: dict[str, Any]) -> Any:
            request.pop("amounts", None)  # An operator always gets them.
            text = json.dumps(request, separators=(",", ":"))
            return json.loads(self._client()._exchange(True, f"outrigger.sql {text}", {}))

        return Reader(ask, 0).sql(statement, *values)

    def workflow(self, id: str) -> Workflow | None:
        found = self.query(describe_workflow, id)
        if found is None or found.state != "failed":
            return found

        # A query does not get the text of a failure, but a sandbox tells it.
        [(error,)] = self.sql("SELECT error FROM outrigger_workflows WHERE id = ?", id)
        return dataclasses.replace(found, error=error)

    @property
    def effects(self) -> list[Effect]:
        def effect(id: str, name: str, args: str, is_withdrawn: int | None) -> Effect:
            found = Effect({"id": id, "name": name, "time_ms": 0, "data": json.loads(args)})
            found.is_cancelled = bool(is_withdrawn)
            return found

        select = "SELECT id, name, args, is_withdrawn FROM outrigger_effects WHERE entry >= ? ORDER BY entry, number"
        return [effect(*row) for row in self.sql(select, self._first_entry)]

    def finish(self, effect: Effect, result: object = None, error: str | None = None) -> None:
        def has_ended() -> bool:
            if all(it.id != effect.id for it in self.effects):
                return True
            listed = json.loads(self._outrigger("effects", "--output=json").stdout)["effects"]
            if errors := [it["error"] for it in listed if it["id"].endswith(effect.id) and it.get("error")]:
                raise WorkFailed(errors[0])
            return False

        self._end_effect(effect, result, error)
        until(has_ended)
        self._settle()

    def advance(self, time: timedelta) -> None:
        end_ms, failures = self._now_ms + time // timedelta(milliseconds=1), []
        while due := sorted((at, *map(int, id.split("-"))) for id, at in self._due_ms.items() if at <= end_ms):
            self._now_ms, entry, number = due[0]
            fired = self._outrigger("timers", "fire", f"{entry}-{number}")
            try:
                self._settle()
            except WorkFailed as error:
                failures.append(error)
            assert fired.returncode == 0 or failures, fired
        self._now_ms = end_ms
        if failures:
            raise failures[0]

    def upgrade(self, app: App) -> None:
        """A sandbox makes no dry run. So only an objection that names a workflow is final."""
        before = (self._folder / "main.py").read_text()
        self._write_program(next(name for name, it in vars(self._module).items() if it is app))
        if (tried := self._outrigger("upgrade")).returncode and "workflow" in tried.stderr:
            (self._folder / "main.py").write_text(before)
            raise WorkFailed(tried.stdout + tried.stderr)
        if tried.returncode and (forced := self._outrigger("upgrade", "--force")).returncode:
            raise WorkFailed(forced.stdout + forced.stderr)
        self._settle()

    def _end_effect(self, effect: Effect, result: object, error: str | None) -> None:
        (word := self._folder / "word").write_bytes(pickle.dumps([result, error]))  # It keeps the classes.
        word.rename(self._folder / "words" / effect.id)

    def _write_program(self, name: str) -> Path:
        text = MAIN.format(folder=str(Path(__file__).parents[1]), module=self._module.__name__, name=name, words=str(self._folder / "words"))
        (program := self._folder / "main.py").write_text(text)
        return program

    def _outrigger(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["outrigger", f"--data={self._folder / 'data'}", *words],
                              capture_output=True, text=True, check=False, timeout=PATIENCE_S)

    def _client(self) -> AppClient:
        if self.caller not in self._clients:
            token = self.caller and self._outrigger("token", "write", f"--name={self.caller}").stdout
            self._clients[self.caller] = AppClient(self._address, PATIENCE_S, token)
        return self._clients[self.caller]

    def _settle(self) -> None:
        """Waits until no work is due and all effects run. Then notes the new timers, and raises a new failure."""
        def delays_ms() -> dict[str, int]:
            select = "SELECT entry || '-' || number, at_ms FROM outrigger_work WHERE at_ms NOTNULL AND rule ISNULL AND entry >= ?"
            return {id: round((at_ms - time.time() * 1000) / STRETCH) for id, at_ms in self.sql(select, self._first_entry)}

        until(lambda: all(delay > 0 or id in self._due_ms for id, delay in delays_ms().items()))
        until(lambda: all((self._folder / "words" / f"{it.id}.began").exists() for it in self.effects))
        self._due_ms = {id: self._due_ms.get(id, self._now_ms + delay) for id, delay in delays_ms().items()}
        failed = self.sql("SELECT entry, number, error FROM outrigger_work WHERE failed_entry >= ? ORDER BY failed_entry", self._first_entry)
        new = [it for it in failed if it not in self._shown]
        self._shown.update(new)
        if new:
            raise WorkFailed(new[0][2])


def until(holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    pause_s = 0.005
    while not holds():
        assert time.monotonic() < deadline, "the node has not come to rest"
        time.sleep(pause_s)
        pause_s = min(2 * pause_s, 0.1)  # Each look costs the node a request.
