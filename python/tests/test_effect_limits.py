"""The limits of effects count the calls that really run, and a running attempt can be stopped. Needs `outrigger` on the path."""

import contextlib
import importlib
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.cluster import STEADY, dev, harness

from outrigger import AppClient, Sandbox

PROGRAM = '''
import asyncio, fcntl, os, threading, time
from datetime import timedelta
from pathlib import Path
from outrigger import App, Effect, Flow, Outcome, Reader, Refused, Transaction

app, notes, ANSWER_BYTES = App("limited", {"1": "CREATE TABLE ends (name TEXT, error TEXT)"}), Path(NOTES), 300_000

def note(name, text=""):
    with (notes / name).open("a") as file:
        print(text, file=file)

def alone(name, work):
    """Notes whether another call with this name runs, in any process."""
    with (notes / f"{name}.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            note(name, "alone")
        except BlockingIOError:
            note(name, "beside another")
        work()

def wait_for(name):
    while not (notes / name).exists():
        time.sleep(0.01)

@app.effect(at_once=1, tries=2, timeout=timedelta(milliseconds=300))
async def in_thread(effect: Effect) -> None:
    begun = threading.Event()
    call = asyncio.get_running_loop().run_in_executor(None, alone, "in_thread", lambda: (begun.set(), threading.Event().wait()))
    begun.wait()  # Otherwise the timeout could cancel the call before a busy machine has begun it.
    await call

@app.effect(at_once=1, tries=1)
def outlast(effect: Effect) -> None:
    alone("outlast", lambda: wait_for("may end"))

@app.effect(at_once=1, tries=2)
def crash(effect: Effect) -> None:
    wait_for("charge has begun")
    note("crash")
    os._exit(9)

@app.effect(at_once=5, tries=1)
def charge(effect: Effect) -> None:
    note("charge")
    note("charge has begun")  # The first file exists before it has its line.
    wait_for("crash has ended")

for effect in (in_thread, outlast, crash, charge):
    def ended(tx: Transaction, outcome: Outcome[None], name: str = effect.__name__) -> None:
        tx.sql("INSERT INTO ends VALUES (?, ?)", name, outcome.error)
    ended.__name__ = f"after_{effect.__name__}"
    app.outcome(effect)(ended)

def listen(effect):
    note(effect.name)
    while not effect.is_cancelled:
        time.sleep(0.01)
    raise ConnectionAbortedError

@app.effect
def stream_alone(effect: Effect) -> str:
    listen(effect)

@app.effect(at_once=2)
def stream_shared(effect: Effect) -> str:
    listen(effect)

@app.effect(tries=1)
def essay(effect: Effect) -> str:
    note("essay", effect.id)
    return "a" * ANSWER_BYTES

@app.effect(tries=1, at_once=1)
def mistyped(effect: Effect) -> str:
    note("mistyped", effect.id)
    return "a" if ANSWER_BYTES < 300_000 else 7

@app.workflow
async def one_step(flow: Flow, name: str) -> int:
    return len(await flow.effect(globals()[name]))

@app.command
def ask(tx: Transaction, name: str) -> None:
    tx.effect(globals()[name])

@app.command
def start(tx: Transaction, name: str) -> None:
    tx.start(one_step, name, id=name)

@app.command
def debug(tx: Transaction) -> int:
    breakpoint()
    return 7

@app.query
def state(db: Reader, name: str) -> str:
    return db.workflow(name).state

@app.query
def errors(db: Reader, name: str) -> list[str | None]:
    return db.all(str | None, "SELECT error FROM ends WHERE name = ?", name)

if __name__ == "__main__":
    app.run()
'''


class Limited:
    def __init__(self, directory: Path, client: AppClient) -> None:
        self.directory, self.client = directory, client
        self.program: Any = importlib.import_module("limited")

    def command(self, *words: str) -> str:
        return subprocess.check_output(["outrigger", f"--data={self.directory / 'data'}", *words], text=True)

    def notes(self, name: str, least: int = 0) -> list[str]:
        file = self.directory / name
        harness.until(f"{name} was called", lambda: file.exists() and len(file.read_text().splitlines()) >= least)
        return file.read_text().splitlines()

    def errors(self, name: str) -> Any:
        return harness.until(f"{name} has ended", lambda: self.client.query(self.program.errors, name))

    def await_state(self, name: str, state: str) -> None:
        harness.until(f"{name} is {state}", lambda: self.client.query(self.program.state, name) == state)


@pytest.fixture(scope="module")
def limited(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Limited]:
    directory = tmp_path_factory.mktemp("limited")
    (program := directory / "app/limited.py").parent.mkdir()
    program.write_text(PROGRAM.replace("NOTES", repr(str(directory))))
    with pytest.MonkeyPatch.context() as patch, dev(directory, program, 2, STEADY) as (address, _):
        patch.syspath_prepend(program.parent)
        patch.delenv("PYTHONBREAKPOINT", raising=False)
        with contextlib.closing(AppClient(address, harness.PATIENCE_S)) as client:
            yield Limited(directory, client)


@pytest.mark.first_python
def test_death_of_the_shared_process_costs_other_functions_no_try(limited: Limited) -> None:
    limited.client.call(limited.program.ask, "charge")
    limited.client.call(limited.program.ask, "crash")
    assert "in an effect" in limited.errors("crash")[0]
    (limited.directory / "crash has ended").touch()
    assert limited.errors("charge") == [None]
    assert (len(limited.notes("charge")), len(limited.notes("crash"))) == (2, 3)


def test_next_try_waits_for_the_thread_of_an_attempt_that_has_timed_out(limited: Limited) -> None:
    limited.client.call(limited.program.ask, "in_thread")
    assert limited.errors("in_thread") == ["it has not ended within 300ms"]
    assert set(limited.notes("in_thread")) == {"alone"}


@pytest.mark.first_python
def test_next_leader_does_not_run_beside_an_attempt_that_has_outlasted_the_handover(limited: Limited) -> None:
    limited.client.call(limited.program.ask, "outlast")
    limited.notes("outlast", 1)
    for timeout_ms in 2000, 10_000, 60_000:  # The leader waits for the attempt during half of it, and then hands over.
        with contextlib.suppress(subprocess.CalledProcessError):
            limited.command("transfer", f"--timeout-ms={timeout_ms}")
            break
    assert set(limited.notes("outlast", 2)) == {"alone"}
    (limited.directory / "may end").touch()
    assert limited.errors("outlast") == [None]


@pytest.mark.parametrize("name", ["stream_alone", "stream_shared"])
def test_running_attempt_is_told_of_its_cancellation(limited: Limited, name: str) -> None:
    limited.client.call(limited.program.start, name)
    limited.notes(name, 1)
    limited.command("workflows", "cancel", name)
    limited.await_state(name, "cancelled")
    assert len(limited.notes(name)) == 1


def test_breakpoint_is_passed_over_in_a_cluster(limited: Limited) -> None:
    assert limited.client.call(limited.program.debug) == 7
    logs = (limited.directory / "data").glob("node*/log/*.log")
    harness.until("the log says so", lambda logs=[*logs]: any("breakpoint() at" in it.read_text() for it in logs))


@pytest.mark.first_python
def test_effect_with_a_result_that_cannot_be_used_shows_and_waits_for_the_next_version(limited: Limited) -> None:
    """Found from outside: the cluster gave a paid answer up, and `Sandbox` did not."""
    names = {"essay": "more than 256 KiB", "mistyped": "not of its type"}
    for name in names:
        limited.client.call(limited.program.start, name)
    harness.until("both show", lambda: all(it in limited.command("effects") for it in names.values()))
    assert "it has happened" in limited.command("status")
    limited.command("effects", "retry")
    harness.until("both were attempted again", lambda: limited.command("effects", "--output=json").count('"attempts":1') == 0)
    assert [len(limited.notes(it)) for it in names] == [1, 1]
    program = limited.directory / "app/limited.py"
    program.write_text(program.read_text().replace("), 300_000", "), 256 * 1024 - 2"))
    limited.command("upgrade")
    for name in names:
        limited.await_state(name, "done")
        assert len(limited.notes(name)) == 2 and len(set(limited.notes(name))) == 1


def test_sandbox_raises_for_such_a_result(limited: Limited) -> None:
    with Sandbox(limited.program.app) as box:
        box.call(limited.program.start, "essay")
        with pytest.raises(RuntimeError, match="has happened, but its result has more than 256 KiB"):
            box.finish(box.effects[0], "a" * (256 * 1024 - 1))
        box.finish(box.effects[0], "a" * (256 * 1024 - 2))
        assert box.query(limited.program.state, "essay") == "done"
