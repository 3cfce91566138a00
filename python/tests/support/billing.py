"""A billing program on real nodes, whose text a test can change."""

import contextlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from outrigger import AppClient
from support.cluster import dev
from support.judge_node import until

PROGRAM = """
import uuid
from datetime import timedelta
from outrigger import App, Effect, Flow, Transaction
from dataclasses import dataclass

MIGRATIONS = {"1": "CREATE TABLE notes (text TEXT)"}
app = App("billing", migrations=MIGRATIONS)

@dataclass
class Go:
    pass

@app.command
def note(tx: Transaction, text: str) -> str:
    tx.sql("INSERT INTO notes VALUES (?)", text)
    return "old"

@app.timer
def remind(tx: Transaction) -> None:
    note(tx, "timer")

@app.timer
def unpaused(tx: Transaction) -> None:
    note(tx, "unpaused")

@app.command
def plan(tx: Transaction) -> None:
    tx.after(timedelta(0), remind)
    tx.after(timedelta(milliseconds=1), unpaused)

@app.command
def pay(tx: Transaction, order: int, cents: int) -> None:
    tx.effect(charge, order, cents)

@app.effect(key=lambda order, **_: str(order), at_once=20, give_up_after=timedelta(hours=1))
def charge(effect: Effect, order: int, cents: int) -> None:
    with open(BANK, "a") as bank:
        bank.write(f"{effect.id} {order} {cents}\\n")

@app.command
def order(tx: Transaction, number: int) -> None:
    tx.start(fulfil, number, id=f"order/{number}")

@app.command
def go(tx: Transaction, number: int) -> None:
    tx.send(f"order/{number}", Go())

@app.workflow
async def fulfil(flow: Flow, number: int) -> None:
    await flow.call(note, "step")
    await flow.receive(Go)
    await flow.effect(charge, number, 100)

app.run()
"""


class Billing:
    def __init__(self, folder: Path, port: int = 0) -> None:
        self.folder, self.port, self.address = folder, port, ""
        self.write()

    def write(self, *changes: tuple[str, str]) -> None:
        text = PROGRAM.replace("BANK", repr(str(self.folder / "bank")))
        for old, new in changes:
            assert old in text
            text = text.replace(old, new)
        (self.folder / "app.py").write_text(text)

    @contextlib.contextmanager
    def running(self, nodes: int = 1, *flags: str, code: int = 0) -> Iterator[None]:
        with dev(self.folder, self.folder / "app.py", nodes, *flags, port=self.port, code=code) as (
            self.address,
            _,
        ):
            yield

    def outrigger(self, *words: str, code: int = 0) -> str:
        done = subprocess.run(
            ["outrigger", f"--data={self.folder / 'data'}", *words],
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def call(self, name: str, **args: object) -> Any:
        with contextlib.closing(AppClient(self.address, 120)) as client:
            return json.loads(client._exchange(False, f"{name} {json.dumps(args)}", {}))

    def column(self, select: str) -> list[Any]:
        return [
            row[0] for row in json.loads(self.outrigger("sql", "--output=json", select))["rows"]
        ]

    def shows(self, select: str, *wanted: object) -> None:
        until(lambda: self.column(select) == list(wanted))

    def charges(self) -> list[list[str]]:
        return (
            [line.split() for line in bank.read_text().splitlines()]
            if (bank := self.folder / "bank").exists()
            else []
        )


NOTES = "SELECT text FROM notes ORDER BY text"
