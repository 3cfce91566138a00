"""Mistakes that Python itself lets pass, and that would store wrong data."""

import asyncio
import gc
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from outrigger import (
    App,
    Effect,
    Machine,
    Outcome,
    Reader,
    Refused,
    Sandbox,
    Simulation,
    Transaction,
)

app = App("test", {"1": "CREATE TABLE t (v)"})
ADVICE = (
    r"check\(…\) at test_mistakes.py:\d+ has never run, because it is async, and \w+ cannot await"
)


async def check() -> None:
    raise Refused("not enough")


@app.command
def do(tx: Transaction, code: str) -> Any:
    tx.sql("INSERT INTO t VALUES (1)")
    return ACTIONS[code](tx)


@app.query
def look(db: Reader) -> None:
    check()


@app.timer
def later(tx: Transaction) -> None:
    tx.sql("INSERT INTO t VALUES (2)")
    check()


@app.effect
def mail(effect: Effect) -> None:
    pass


@app.outcome(mail)
def mailed(tx: Transaction, outcome: Outcome[None]) -> Any:
    tx.sql("INSERT INTO t VALUES (3)")
    return check()


def keep(tx: Transaction) -> None:
    _result = check()


def refuse(tx: Transaction) -> None:
    if check():
        raise Refused("taken")


def leave_in_a_cycle(tx: Transaction) -> None:
    cycle: list[object] = [check()]
    cycle.append(cycle)


ACTIONS: dict[str, Callable[[Transaction], object]] = {
    "test": lambda tx: bool(check()),
    "keep": keep,
    "refuse": refuse,
    "timer": lambda tx: tx.after(timedelta(seconds=1), later),
    "effect": lambda tx: tx.effect(mail),
    "run": lambda tx: asyncio.run(asyncio.sleep(0)),
    "cycle": leave_in_a_cycle,
    "collect": lambda tx: gc.collect(),
    "hour": lambda tx: time.localtime(0).tm_hour,
}


@pytest.fixture
def box() -> Iterator[Sandbox]:
    with Sandbox(app) as sandbox:
        yield sandbox


def test_function_that_drops_an_async_helper_fails_and_writes_nothing(box: Sandbox) -> None:
    box.call(do, "timer")
    box.call(do, "effect")

    for action in (
        lambda: box.call(do, "test"),
        lambda: box.call(do, "keep"),
        lambda: box.call(do, "refuse"),
        lambda: box.query(look),
        lambda: box.advance(timedelta(seconds=1)),
        lambda: box.finish(box.effects[0]),
    ):
        with pytest.raises(TypeError, match=ADVICE):
            action()
    assert box.sql("SELECT v FROM t") == [(1,), (1,)]


def test_coroutine_that_runs_or_is_of_other_code_fails_no_command(box: Sandbox) -> None:
    box.call(do, "run")

    gc.collect()  # So that no collection comes before that of the last command.
    box.call(do, "cycle")
    with pytest.warns(RuntimeWarning, match="never awaited"):
        box.call(do, "collect")
    assert len(box.sql("SELECT v FROM t")) == 3
    assert sys.get_coroutine_origin_tracking_depth() == 0


@pytest.fixture
def machine_in_tokyo() -> Iterator[None]:
    """If a test deletes the variable, the process keeps the zone, as if `/etc/localtime` named it."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "JST-9")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.usefixtures("machine_in_tokyo")
def test_sandbox_runs_in_utc_unless_a_variable_names_a_zone(box: Sandbox) -> None:
    assert box.call(do, "hour") == 9

    del os.environ["TZ"]
    assert box.call(do, "hour") == 0
    assert "TZ" not in os.environ


PROGRAM = """
import os, time
from outrigger import App

if "TZ" not in os.environ:  # Stands for /etc/localtime.
    os.environ["TZ"] = "JST-9"
    time.tzset()
    del os.environ["TZ"]

app = App("test", {})

async def check(): ...

@app.query
def hour(db):
    return time.localtime(0).tm_hour

@app.command
def pay(tx):
    check()

app.run()
"""


def answers(directory: Path, zone: dict[str, str], *requests: dict[str, object]) -> list[Any]:
    (directory / "app.py").write_text(PROGRAM)
    variables = {name: value for name, value in os.environ.items() if name != "TZ"} | zone
    lines = "".join(json.dumps({"op": "run", **request}) + "\n" for request in requests)
    output = subprocess.check_output(
        [sys.executable, directory / "app.py"], input=lines, text=True, env=variables
    )
    return [json.loads(line) for line in output.splitlines()]


@pytest.mark.parametrize(("zone", "hour"), [({}, 0), ({"TZ": "XXX-14"}, 14)])
def test_program_runs_in_utc_unless_a_variable_names_a_zone(
    tmp_path: Path, zone: dict[str, str], hour: int
) -> None:
    assert answers(tmp_path, zone, {"kind": "query", "name": "hour"})[0]["value"] == hour


def test_old_entry_that_has_dropped_an_async_helper_still_succeeds(tmp_path: Path) -> None:
    old, new = answers(
        tmp_path, {}, *({"kind": "command", "name": "pay", "level": level} for level in (8, 15))
    )
    assert "value" in old and "has never run" in new["error"]


class Bank(Machine):
    def __init__(self) -> None:
        self.state = {"ann": 100, "others": list(range(1000))}

    def apply(self, command: str, entry: Any) -> None:
        if command == "later":
            entry.after("1")
            return
        if not command.isdigit():
            raise Refused("no amount")
        self.state["ann"] -= int(command)
        if self.state["ann"] < 0:
            raise Refused("not enough")


class BankWithSnapshot(Bank):
    def snapshot(self) -> Any:
        return self.state


@pytest.mark.parametrize("kind", [Bank, BankWithSnapshot])
def test_simulation_raises_if_a_refused_command_has_changed_the_state(kind: type[Bank]) -> None:
    bank = Simulation(kind())
    bank.submit("later")
    with pytest.raises(Refused, match="no amount"):  # The timer fires in the same entry.
        bank.submit("all")
    assert bank.machine.state["ann"] == 99

    with pytest.raises(
        RuntimeError, match=r"'500' has changed the state, and was then refused \(not enough\)"
    ):
        bank.submit("500")
