"""A program that goes to each limit of programs with tables, for test_judge_sandbox.py.

docs/write/commands.md and its neighbours have the numbers.
"""

import contextlib
import json
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any, NamedTuple
from uuid import UUID

from outrigger import App, Effect, Flow, Outcome, Reader, Refused, Transaction

KIB, MIB = 1 << 10, 1 << 20
STEP = 256 * KIB
SECOND = timedelta(seconds=1)
COUNT = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < ?)"
app = App("limits", {"1": "CREATE TABLE notes (id TEXT, text TEXT); CREATE TABLE heap (text TEXT)"})


def value(size: int) -> str:
    """Its JSON has this many bytes."""
    return "a" * (size - len('""'))


def argument(size: int, before: str = "") -> str:
    """As the only argument `text`, it has this many bytes together with `before`."""
    return value(size - len(before + '{"text":}'))


@dataclass
class Message:
    text: str


class Declined(Refused):
    pass


@app.command
def take(tx: Transaction, text: str) -> int:
    return len(text)


@app.query
def look(db: Reader, text: str) -> int:
    return len(text)


@app.command
def give(tx: Transaction, size: int) -> str:
    return value(size)


@app.command
def decline(tx: Transaction, size: int, attribute: int = 0) -> None:
    error = Declined("a" * size)
    error.why = "a" * attribute
    raise error


@app.command
def write(tx: Transaction, code: str, n: int, id: str) -> Any:
    """The table below has the code."""
    return eval(code, globals() | locals())


@app.query
def read(db: Reader, code: str, n: int, id: str) -> Any:
    return eval(code, globals() | locals())


@app.workflow
async def work(flow: Flow, code: str, n: int) -> Any:
    scope = {**globals(), "flow": flow, "n": n}
    exec(f"async def it(): return {code}", scope)  # noqa: S102
    return await scope["it"]()


@app.workflow
async def carry(flow: Flow, text: str) -> int:
    if text.isdecimal():
        await flow.again(argument(int(text)))
    return len(text)


@app.effect(at_once=100)
def send(effect: Effect, text: str) -> str:
    raise NotImplementedError


@app.effect
def ask(effect: Effect, id: str) -> str:
    raise NotImplementedError


@app.outcome(ask)
def answered(tx: Transaction, outcome: Outcome[str], id: str) -> None:
    tx.sql("INSERT INTO notes VALUES (?, ?)", id, json.dumps([outcome.result, outcome.error]))


@app.effect
def fetch(effect: Effect) -> list[Message]:
    raise NotImplementedError


@app.outcome(fetch)
def fetched(tx: Transaction, outcome: Outcome[list[Message]]) -> None:
    """Without a reader, a node drops a result that it cannot use."""


def nest(tx: Transaction, count: int) -> None:
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            stack.enter_context(tx.savepoint())
        tx.sql("SELECT 1")


def fill(tx: Transaction, size: int) -> None:
    for at in range(0, size, 4 * MIB):
        tx.sql("INSERT INTO heap VALUES (?)", "a" * min(size - at, 4 * MIB))
    tx.sql("DELETE FROM heap")


async def fill_journal(flow: Flow, size: int) -> None:
    sizes = [min(size - at, 250_000) for at in range(0, size, 250_000)]
    for at in range(0, len(sizes), 8):
        await flow.all(*[flow.call(take, "a" * it) for it in sizes[at:at + 8]])


async def take_steps(flow: Flow, count: int, step: Callable[[], Any], at_once: int) -> int:
    """Each wait replays the whole journal, so only the last steps come one by one."""
    together = (count - 2) // at_once * at_once
    for _ in range(together // at_once):
        await flow.all(*[step() for _ in range(at_once)])
    for _ in range(count - together):
        await step()
    return count


def nested(depth: int) -> Any:
    return json.loads("[" * depth + "]" * depth)


async def caught(step: Any) -> Any:
    try:
        return await step
    except Refused as error:
        return [type(error).__name__, len(str(error)), len(getattr(error, "why", ""))]


@app.query
def echo(db: Reader, it: Any) -> Any:
    return it


Probe = Callable[[Any, int, str], Any]  # Gets a sandbox or a node, a number, and an id that it has not seen.


def command(code: str) -> Probe:
    def probe(box: Any, n: int, id: str) -> Any:
        result = box.call(write, code, n, id)
        box.advance(SECOND)
        return result, [it.data for it in box.effects]

    return probe


def query(code: str) -> Probe:
    return lambda box, n, id: box.query(read, code, n, id)


def workflow(code: str, then: Probe = lambda *_: None) -> Probe:
    def probe(box: Any, n: int, id: str) -> Any:
        box.call(write, f"tx.start(work, {code!r}, n, id=id)", n, id)
        then(box, n, id)
        found = box.workflow(id)
        return found.state, found.result, found.error, [it.data for it in box.effects]

    return probe


def finish(end: Callable[[int], tuple[Any, ...]]) -> Probe:
    return lambda box, n, _: box.finish(box.effects[0], *end(n))


def outcome(end: Callable[[int], tuple[Any, ...]]) -> Probe:
    def probe(box: Any, n: int, id: str) -> Any:
        box.call(write, "tx.effect(ask, id) and None", n, id)
        finish(end)(box, n, id)
        return box.sql("SELECT text FROM notes WHERE id = ?", id)

    return probe


def effects_after_bad_result(box: Any, n: int, id: str) -> Any:
    with contextlib.suppress(Exception):
        outcome(lambda n: (value(n) if n else 7,))(box, n, id)
    return [it.name for it in box.effects], box.sql("SELECT text FROM notes WHERE id = ?", id)


def effects_after_result(box: Any, n: int, id: str) -> Any:
    """The package takes only the first two `RESULTS`, although JSON would make the last two equal to the first."""
    box.call(write, "tx.effect(fetch) and None", n, id)
    with contextlib.suppress(Exception):
        box.finish(box.effects[0], RESULTS[n])
    return [it.name for it in box.effects]


class Limit(NamedTuple):
    """`most` is allowed, and one more is not. Where the node counts bytes of its own, too, that is up to `slack` less."""

    most: int
    probe: Probe
    slack: int = 0


RESULTS = [[Message("a")], [], None, (Message("a"),), [{"text": "a"}]]
PARAMETERS = [None, True, -1, 0.5, "é", b"\0", Decimal("1.10"), UUID(int=7), date(2026, 3, 1), Message("a"),
              datetime(2026, 3, 1, 9, tzinfo=timezone.utc), datetime(2026, 3, 1, 9, 0, 0, 250, timezone(timedelta(hours=2)))]
RECEIVE = "len((await flow.receive(Message)).text)"
LIMITS = {
    "request of a command": Limit(MIB, lambda box, n, _: box.call(take, argument(n, "take "))),
    "request with a key": Limit(MIB, lambda box, n, id: box.with_key(id).call(take, argument(n, f'take  {{"key":"{id}"}}'))),
    "request of a query": Limit(MIB, lambda box, n, _: box.query(look, argument(n, "look "))),
    "statement of sql": Limit(MIB, lambda box, n, _: box.sql("SELECT 1".ljust(n)), 64),
    "result of a command": Limit(2 * MIB, lambda box, n, _: box.call(give, n)),
    "result of a command with a key": Limit(2 * MIB, lambda box, n, id: box.with_key(id).call(give, n)),
    "result of a query": Limit(2 * MIB, query("value(n)")),
    "result of sql": Limit(2 * MIB, lambda box, n, _: box.sql("SELECT printf('%.*c', ?, 'a') AS a", n), 64),
    "idempotency key": Limit(255, lambda box, n, id: box.with_key(id.ljust(n)).call(take, "")),
    "arguments of a timer": Limit(STEP, command("tx.after(SECOND, take, argument(n)) and None")),
    "result of a timer": Limit(2 * MIB, command("tx.after(SECOND, give, n) and None")),
    "arguments of an effect": Limit(STEP, command("tx.effect(send, argument(n)) and None")),
    "result of an effect": Limit(STEP, outcome(lambda n: (value(n),))),
    "id of a workflow": Limit(200, command("tx.start(carry, '', id=id.ljust(n))")),
    "arguments of a workflow": Limit(STEP, command("tx.start(carry, argument(n), id=id)")),
    "arguments of again": Limit(STEP, workflow("await flow.child(carry, str(n))")),
    "result of a workflow": Limit(STEP, workflow("value(n)")),
    "arguments of a command as a step": Limit(STEP, workflow("await flow.call(take, argument(n))")),
    "result of a command as a step": Limit(STEP, workflow("len(await flow.call(give, n))")),
    "arguments of an effect as a step": Limit(STEP, workflow("await flow.effect(send, argument(n))")),
    "result of an effect as a step": Limit(STEP, workflow("len(await flow.effect(send, ''))", finish(lambda n: (value(n),)))),
    "arguments of a child": Limit(STEP, workflow("await flow.child(carry, argument(n))")),
    "result of a child": Limit(STEP, workflow("len(await flow.child(work, 'value(n)', n))")),
    "message": Limit(STEP, workflow(RECEIVE, command("tx.send(id, Message(argument(n)))"))),
    "waiting messages": Limit(1000, workflow("await flow.sleep(SECOND * 60)", command("[tx.send(id, Message('')) for _ in range(n)]"))),
    "steps of one wait": Limit(1000, workflow("await flow.all(*[flow.call(take, '') for _ in range(n)])")),
    "steps of a journal": Limit(1000, workflow("await take_steps(flow, n, lambda: flow.call(take, ''), 199)")),
    "bytes of a journal, in arguments": Limit(12 * MIB, workflow("await fill_journal(flow, n)"), 2 * KIB),
    "bytes of a journal, in results of 256 KiB": Limit(49, workflow("await take_steps(flow, n, lambda: flow.call(give, STEP), 15)"), 2),
    "names of flow.changed": Limit(100, workflow("[flow.changed(str(it)) for it in range(n)]")),
    "name of flow.changed": Limit(100, workflow("flow.changed('a' * n)")),
    "parameters of a statement": Limit(32_766, query("db.sql('SELECT 1 IN (?)', [*range(n)])")),
    "open savepoints": Limit(1000, command("nest(tx, n)")),
    "rows of a query's statement": Limit(100_000, query("len(db.sql(COUNT + ' SELECT n FROM c', n))")),
    "rows of a command's statement": Limit(100_000, command("len(tx.sql(COUNT + ' SELECT n FROM c', n))")),
    "rows of RETURNING": Limit(100_000, command(
        "len(tx.sql(COUNT + ' INSERT INTO heap SELECT n FROM c RETURNING 1', n) + tx.sql('DELETE FROM heap'))")),
    "bytes of the rows of a statement": Limit(8 * MIB, query("len(db.one(str, 'SELECT ?', 'a' * n))"), 64),
    "value of a statement": Limit(8 * MIB, command("tx.sql('SELECT length(?)', 'a' * n)")),
    "bytes of a row": Limit(8 * MIB, command("[tx.sql('INSERT INTO heap VALUES (?)', 'a' * n), tx.sql('DELETE FROM heap')]"), 64),
    "writes of a command": Limit(64 * MIB, command("fill(tx, n)"), 1024),
    "digits of a decimal number": Limit(25_000, query("db.sql('SELECT decimal_add(?, 0)', '1' * n)")),
    "pattern of REGEXP": Limit(10_000, query("db.sql('SELECT 1 REGEXP ?', 'a' * n)")),
}
# Sizes at which the manual names no limit, or far beyond one: there, another limit can come first.
OTHER_SIZES: dict[str, tuple[Probe, list[int]]] = {
    "request of a command": (LIMITS["request of a command"].probe, [5_000_000]),
    "result of an effect": (LIMITS["result of an effect"].probe, [100_000, 17 * MIB]),
    "result of an effect as a step": (LIMITS["result of an effect as a step"].probe, [100_000, 17 * MIB]),
    "result of a command": (LIMITS["result of a command"].probe, [17 * MIB]),
    "result of a query": (LIMITS["result of a query"].probe, [17 * MIB]),
    "result of a workflow": (LIMITS["result of a workflow"].probe, [17 * MIB]),
    "arguments of a timer": (LIMITS["arguments of a timer"].probe, [17 * MIB]),
    "value of a statement": (LIMITS["value of a statement"].probe, [17 * MIB]),
    "values of a statement": (command("tx.sql('SELECT length(?) + length(?) + length(?)', *['a' * (n // 3)] * 3)"), [15 * MIB, 17 * MIB]),
    "value that JSON escapes": (command("tx.sql('SELECT length(?)', '\\1' * n)"), [2 * MIB, 3 * MIB]),
    "blob": (command("tx.sql('SELECT length(?)', bytes(n))"), [7 * MIB, 8 * MIB]),
    "text of a statement": (command("tx.sql('SELECT 1'.ljust(n))"), [MIB + 1, 17 * MIB]),
    "statements of a command": (command("sum(tx.execute('DELETE FROM heap') for _ in range(n))"), [2000]),
    "statements of a batch": (command("len(tx.batch(*[('SELECT 1',)] * n))"), [50_000]),
    "values of executemany": (command("tx.executemany('DELETE FROM heap WHERE text = ?', [['a' * MIB]] * (n // MIB))"), [17 * MIB]),
    "rows of a batch": (query("len(db.batch(*[('SELECT printf(?, ?, 1)', '%.*c', n // 3)] * 3))"), [17 * MIB]),
    "arguments of one wait": (workflow("await flow.all(*[flow.call(take, argument(STEP)) for _ in range(n // STEP)])"), [9 * STEP]),
    "depth of an argument": (lambda box, n, _: box.query(echo, nested(n)), [127, 128, 129, 500]),
    "depth of a workflow's result": (workflow("nested(n)"), [127, 128, 129, 300]),
    "text of a refusal": (lambda box, n, _: box.call(decline, n), [64 * KIB + 1, STEP + 1, 17 * MIB]),
    "text of a step's refusal": (workflow("await caught(flow.call(decline, n))"), [64 * KIB + 1, STEP + 1]),
    "attributes of a step's refusal": (workflow("await caught(flow.call(decline, 1, n))"), [STEP - 10, STEP - 9]),
    "error of an effect": (outcome(lambda n: (None, "a" * n)), [0, 100, 10_000, STEP + 1]),
    "error of an effect as a step": (workflow("await caught(flow.effect(send, ''))", finish(lambda n: (None, "a" * n))), [100, 10_000]),
    "result of an effect that has another type": (outcome(lambda n: (n,)), [7]),
    "result of an effect that would arrive changed": (effects_after_result, [*range(len(RESULTS))]),
    "effect that waits after a bad result": (effects_after_bad_result, [0, STEP + 1]),
}
