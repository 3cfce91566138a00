"""The cases that the package for TypeScript passes, too, and their program.

A case is a list of steps in one sandbox. A step does one of `call`, `query`, `sql`, `advance` (ms),
`finish` (the position of a waiting effect) and `upgrade` (to the next version, or to a named app); or it lists the waiting `effects`,
or the state and the result of a `workflow`. It ends with a value (`gives`), a refusal (`refused`, and a pattern for its `text`),
or another exception (`throws`, a pattern). typescript/test/notes.js is the twin of the program here.
"""

import contextlib
import json
import math
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any, TypedDict

import outrigger
from outrigger import App, Effect, Flow, Outcome, Reader, Refused, Sandbox, TimedOut, Transaction

CASES = json.loads((Path(__file__).parents[3] / "typescript/test/cases.json").read_bytes())
TABLES = """CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT UNIQUE);
    CREATE TABLE timers (text TEXT PRIMARY KEY, id TEXT)"""

app = App("notes", {"1": TABLES})
next_version = App("notes", {"1": TABLES, "2": "CREATE TABLE added AS SELECT 7"})
BILLS = """CREATE TABLE bills (at TEXT DEFAULT CURRENT_TIMESTAMP); INSERT INTO bills SELECT text FROM notes;
    UPDATE bills SET at = CASE WHEN at GLOB '*.000000*' THEN substr(at, 1, 19)
    WHEN at GLOB '*.???000*' THEN substr(at, 1, 23) ELSE rtrim(at, 'Z') END"""
billing = App("notes", {"1": TABLES, "2": BILLS})
START, MS = datetime(2026, 1, 1, tzinfo=timezone.utc), timedelta(milliseconds=1)
STORED_USER: Any = {"name": "ann", "hash": "secret"}


class User(TypedDict):
    name: str


class SoldOut(Refused):
    def __init__(self, item: str) -> None:
        super().__init__(f"{item} is sold out")


def add(tx: Transaction, text: object) -> int:
    return tx.one(int, "INSERT INTO notes (text) VALUES (?) RETURNING id", text)


@app.command
def note(tx: Transaction, text: str, end: str = "") -> float | int:
    number, wrong = add(tx, text), json.loads("7")
    if end == "plan_and_refuse":
        tx.after(timedelta(), note, "timer")
        tx.effect(charge, 1)
    match end:
        case "refuse" | "plan_and_refuse": raise Refused("no")
        case "sell_out": raise SoldOut("tea")
        case "throw": raise ValueError("a bug")
        case "repeat": add(tx, text)
        case "miss": tx.one(int, "SELECT 1 WHERE 0")
        case "misspell": tx.sql("SELEC")
        case "bind_list": tx.sql("SELECT ?", [1])
        case "bind_nan": tx.sql("SELECT ?", math.nan)
        case "bind_half_a_pair": tx.sql("SELECT ?", "\ud83d")
        case "plan_wrongly": tx.after(timedelta(), note, wrong)
        case "plan_too_much": tx.after(timedelta(), note, "a" * 270_000)
        case "catch":
            with contextlib.suppress(outrigger.ConstraintFailed):
                add(tx, text)
    return math.nan if end == "return_nan" else number


@app.command
def write(tx: Transaction, sql: str, values: Any = (), rows: Any = None) -> int:
    return tx.executemany(sql, rows) if rows else tx.execute(sql, *values)


@app.command
def attempt(tx: Transaction, texts: list[str]) -> list[int | None]:
    def one(text: str) -> int | None:
        with contextlib.suppress(outrigger.ConstraintFailed), tx.savepoint():
            tx.effect(charge, len(text))
            add(tx, f"before {text}")
            with tx.savepoint():
                return add(tx, text)
        return None

    return [*map(one, texts)]


@app.query
def read(db: Reader, sql: str, values: list[Any]) -> Any:
    return db.sql(sql, *values)


@app.query
def documents(db: Reader) -> Any:
    return db.all(list | dict, "SELECT text FROM notes")


@app.effect(tries=3)
async def charge(effect: Effect, cents: int) -> str:
    return "never runs"


@app.outcome(charge)
def charged(tx: Transaction, outcome: Outcome[str], cents: int) -> None:
    add(tx, f"{cents} has the receipt '{outcome.result}'" if outcome.error is None
        else f"{cents} has failed: {outcome.error}")


@app.every("0 4 1 7 *", zone="Europe/Berlin")
def yearly(tx: Transaction) -> None:
    add(tx, tx.now)


@app.command
def pay(tx: Transaction, cents: int) -> None:
    tx.effect(charge, cents)


@app.command
def later(tx: Transaction, ms: int, text: str, end: str = "") -> None:
    timer = tx.after(timedelta(milliseconds=ms), note, text, end)
    tx.sql("INSERT INTO timers VALUES (?, ?)", text, timer)


@app.command
def cancel(tx: Transaction, text: str) -> bool:
    return tx.cancel(tx.first(str, "SELECT id FROM timers WHERE text = ?", text))


@app.command
def context(tx: Transaction) -> dict[str, Any]:
    [(now, index)] = tx.sql("SELECT ?, entry_index()", tx.now)
    draws = len({it for it in (tx.random.random(), tx.random.random()) if 0 <= it < 1})
    return {"now": now, "is_index_of_sql": index == tx.index, "caller": tx.caller, "draws": draws}


@app.query
def notes(db: Reader) -> list[str]:
    return db.all(str, "SELECT text FROM notes ORDER BY id")


@app.query
def echo(db: Reader, value: Any) -> Any:
    return value


@app.query
def half_a_pair(db: Reader) -> str:
    return "\ud83d"


@app.query
def bind(db: Reader, value: Any) -> Any:
    return db.sql("SELECT ?1, typeof(?1)", value)[0]


@app.query
def rebind(db: Reader, literal: str) -> bool:
    [(value,)] = db.sql(f"SELECT {literal}")
    return db.one(bool, f"SELECT ? IS {literal}", value)


@app.query
def rows(db: Reader, take: str, sql: str) -> Any:
    return getattr(db, take)(dict, sql)


@app.effect
def welcome(effect: Effect) -> User:
    return {"name": "ann"}


@app.outcome(welcome)
def welcomed(tx: Transaction, outcome: Outcome[User]) -> None:
    add(tx, json.dumps(outcome.result, separators=(",", ":")))


@app.command
def sign_up(tx: Transaction) -> User:
    tx.effect(welcome)
    return STORED_USER


@app.query
def users(db: Reader) -> list[User]:
    return [STORED_USER]


@dataclass
class Approval:
    by: str


@app.effect(at_once=100)
def debit(effect: Effect, cents: int) -> str:
    return "never runs"


@app.effect
def refund(effect: Effect, cents: int) -> None:
    pass


@app.effect(key=lambda key, **_: key)
def transfer(effect: Effect, key: Any, cents: int) -> None:
    pass


@app.command
def send_money(tx: Transaction, key: Any, cents: int) -> None:
    tx.effect(transfer, key, cents)


@app.command
def have_one_id(tx: Transaction, keys: list[str]) -> bool:
    return len({tx.effect(transfer, it, 1) for it in keys}) == 1


@app.workflow
async def payout(flow: Flow, key: Any, cents: int) -> None:
    await flow.effect(transfer, key, cents)


@app.workflow
async def checkout(flow: Flow, cents: int) -> str:
    await flow.call(note, "reserved")
    try:
        receipt = await flow.effect(debit, cents)
        approval = await flow.receive(Approval, timeout=1000 * MS)
        await flow.sleep(timedelta(days=1))
        return f"{receipt} for {approval.by} after {(flow.now - START) // MS} ms"
    except Refused as error:
        await flow.call(note, type(error).__name__)
        await flow.effect(refund, cents)
        raise


@app.workflow(keep=5000 * MS)
async def patient(flow: Flow) -> str:
    with contextlib.suppress(TimedOut):
        return (await flow.receive(Approval, timeout=1000 * MS)).by
    await flow.sleep(1000 * MS)
    return f"{(await flow.receive(Approval)).by}, late"


@app.workflow
async def together(flow: Flow, end: str) -> Any:
    steps = flow.effect(charge, 1), flow.effect(debit, 2)
    return [await flow.all(*steps, flow.call(note, "a", end)), await flow.all()]


@app.workflow
async def race(flow: Flow) -> Any:
    position, result = await flow.first(flow.sleep(1000 * MS), flow.receive(Approval))
    return [position, result and result.by]


@app.workflow
async def worker(flow: Flow, end: str) -> float | int:
    await flow.sleep(1000 * MS)
    return await flow.call(note, "work", end)


@app.workflow
async def parent(flow: Flow, end: str) -> Any:
    try:
        return await flow.child(worker, end)
    except SoldOut as error:
        return str(error)


@app.workflow
async def rounds(flow: Flow, left: int) -> str:
    await flow.call(note, (await flow.receive(Approval)).by)
    await flow.sleep(1000 * MS)
    if left > 1:
        await flow.again(left - 1)
    return flow.id


@app.command
def start(tx: Transaction, name: str, id: str, args: Any = None) -> str:
    return tx.start(globals()[name], id=id, **args or {})


@app.command
def approve(tx: Transaction, id: str, by: str) -> None:
    tx.send(id, Approval(by))


@app.command
def abort(tx: Transaction, id: str) -> bool:
    return tx.cancel_workflow(id)


@app.query
def progress(db: Reader, id: str) -> Any:
    found = db.workflow(id)
    return found and [found.id, found.name, found.state, found.result, found.error is not None]


@billing.command
def bill(tx: Transaction) -> Any:
    return tx.sql("INSERT INTO bills DEFAULT VALUES RETURNING at, ?", tx.now)[0]


@billing.query
def bills(db: Reader, from_ms: int, to_ms: int) -> list[int]:
    found = db.all(datetime, "SELECT at FROM bills WHERE at >= ? AND at < ? ORDER BY at",
                   START + from_ms * MS, START + to_ms * MS)
    return [(at - START) // MS for at in found]


@billing.query
def is_now(db: Reader, sql: str) -> bool:
    return db.one(datetime, f"SELECT {sql}") == db.now


def take(box: Sandbox, step: dict[str, Any]) -> Any:
    box.caller, args = step.get("caller"), step.get("args", {})
    match step:
        case {"call": name, "key": key}: return box.with_key(key).call(globals()[name], **args)
        case {"call": name}: return box.call(globals()[name], **args)
        case {"query": name}: return box.query(globals()[name], **args)
        case {"sql": sql}: return box.sql(sql)
        case {"advance": ms}: box.advance(timedelta(milliseconds=ms))
        case {"finish": at}: box.finish(box.effects[at], step.get("result"), step.get("error"))
        case {"workflow": id}: return (found := box.workflow(id)) and [found.state, found.result]
        case {"upgrade": True}: box.upgrade(next_version)
        case {"upgrade": name}: box.upgrade(globals()[name])
        case _: return [[it.name, it.data] for it in box.effects]
