"""Effects that only wait. Each outcome asks for a new effect, so the number of waiting effects stays the same."""

import asyncio
import functools
import os
import time
from datetime import timedelta

from outrigger import App, Effect, Outcome, Transaction

AT_ONCE, TIMEOUT = 500, timedelta(hours=1)

app = App("effects", migrations={"1": "CREATE TABLE ended (count INTEGER); INSERT INTO ended VALUES (0)"})


@functools.cache
def calls_file() -> int:
    """No effect ends before this file exists, so that the backlog is made undisturbed."""
    while not os.path.exists(name := os.environ["CALLS_FILE"]):
        time.sleep(0.1)
    return os.open(name, os.O_WRONLY | os.O_APPEND)


def record(began: float) -> None:
    line = b"%d %f %f\n" % (os.getpid(), began, time.monotonic())  # Without the wait for the file.
    os.write(calls_file(), line)


@app.effect(at_once=AT_ONCE, timeout=TIMEOUT)
async def in_loop(effect: Effect, call_ms: int) -> None:
    began = time.monotonic()
    await asyncio.sleep(call_ms / 1000)
    record(began)


@app.effect(at_once=AT_ONCE, timeout=TIMEOUT)
def in_thread(effect: Effect, call_ms: int) -> None:
    began = time.monotonic()
    time.sleep(call_ms / 1000)
    record(began)


@app.outcome(in_loop)
def after_loop(tx: Transaction, outcome: Outcome[None], call_ms: int) -> None:
    tx.sql("UPDATE ended SET count = count + 1")
    tx.effect(in_loop, call_ms)


@app.outcome(in_thread)
def after_thread(tx: Transaction, outcome: Outcome[None], call_ms: int) -> None:
    tx.sql("UPDATE ended SET count = count + 1")
    tx.effect(in_thread, call_ms)


@app.command
def ask(tx: Transaction, count: int, is_async: bool, call_ms: int) -> None:
    for _ in range(count):
        tx.effect(in_loop if is_async else in_thread, call_ms)


if __name__ == "__main__":
    app.run()
