"""A billing program, its bad versions, its customers and its bank, for test_judge_checklists.py."""

import contextlib
import json
import random
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import NamedTuple

from outrigger import AppClient
from support.billing import Billing
from support.judge_node import until

# Each way of billing charges an invoice with the key of its round. A decline begins the next round.
PROGRAM = """
import json
from datetime import timedelta
from urllib.request import ProxyHandler, Request, build_opener
from outrigger import App, Effect, Flow, Outcome, Transaction

TABLES = '''CREATE TABLE invoices (
    id TEXT PRIMARY KEY, cents INTEGER NOT NULL, way TEXT NOT NULL, state TEXT NOT NULL,
    round INTEGER NOT NULL DEFAULT 0
) STRICT'''
app = App("billing", migrations={"1": TABLES})
DAY = timedelta(milliseconds=300)

@app.effect(key=lambda invoice, round, cents: f"{invoice}/{round}", at_once=8)
def charge(effect: Effect, invoice: str, round: int, cents: int) -> bool:
    request = Request(BANK, json.dumps([effect.id, invoice, round, cents]).encode())
    with build_opener(ProxyHandler({})).open(request, timeout=60) as answer:
        return json.load(answer)

@app.timer
def due(tx: Transaction, invoice: str) -> list[int]:
    rows = tx.sql("SELECT round, cents FROM invoices WHERE id = ? AND state = 'open'", invoice)
    return [it for round, cents in rows for it in (round, cents)]

@app.timer
def book(tx: Transaction, invoice: str, round: int, is_paid: bool) -> None:
    if is_paid:
        tx.sql("UPDATE invoices SET state = 'paid' WHERE id = ?", invoice)
    else:
        tx.sql("UPDATE invoices SET round = max(round, ?) WHERE id = ?", round + 1, invoice)

@app.timer
def collect(tx: Transaction, invoice: str, round: int, cents: int) -> None:
    tx.effect(charge, invoice, round, cents)

@app.outcome(charge)
def charged(tx: Transaction, outcome: Outcome[bool], invoice: str, round: int, cents: int) -> None:
    book(tx, invoice, round, bool(outcome.result))
    if outcome.result or tx.sql("SELECT 1 FROM invoices WHERE id = ? AND way = 'dunning'", invoice):
        return
    if round == 0:
        tx.effect(charge, invoice, 1, cents)
    else:
        tx.after(DAY, collect, invoice, round + 1, cents)

@app.workflow
async def dun(flow: Flow, invoice: str) -> None:
    while not await flow.child(attempt, invoice):
        await flow.sleep(DAY)

@app.workflow
async def attempt(flow: Flow, invoice: str) -> bool:
    await flow.sleep(DAY)
    if not (found := await flow.call(due, invoice)):
        return True
    await flow.sleep(DAY)
    is_paid = await flow.effect(charge, invoice, found[0], found[1])
    await flow.call(book, invoice, found[0], is_paid)
    return is_paid

def bill(tx: Transaction, invoice: str, way: str) -> None:
    tx.sql("UPDATE invoices SET way = ? WHERE id = ?", way, invoice)
    if not (found := due(tx, invoice)):
        return
    if way == "command":
        tx.effect(charge, invoice, *found)
    elif way == "timer":
        tx.after(20 * DAY, collect, invoice, *found)
    elif way == "dunning":
        tx.start(dun, invoice, id=f"dun/{invoice}")

@app.every("* * * * * *")
def sweep(tx: Transaction) -> None:
    for invoice in tx.all(str, "SELECT id FROM invoices WHERE way = 'schedule'"):
        bill(tx, invoice, "command")

@app.every("0 3 29 2 *")
def renew(tx: Transaction) -> None:
    order(tx, f"renewal-{tx.index}", 500, "command", False)

@app.command
def order(tx: Transaction, invoice: str, cents: int, way: str, is_free: bool) -> None:
    state = "free" if is_free else "open"
    tx.sql("INSERT INTO invoices VALUES (?, ?, ?, ?, 0)", invoice, cents, way, state)
    bill(tx, invoice, way)

@app.command
def bill_again(tx: Transaction, ways: dict[str, str]) -> None:
    for invoice, way in ways.items():
        bill(tx, invoice, way)

app.run()
"""
WAYS = ["command", "timer", "dunning", "schedule"]


class Bug(NamedTuple):
    kind: str
    place: str
    old: str
    new: str
    shows_at_bank: bool = False


KEY = 'f"{invoice}/{round}"'
# The first bug of each kind is the covering one.
BUGS = [
    Bug("a factor", "each amount", "in (round, cents)]", "in (round, cents * FACTOR)]", True),
    Bug("a factor", "a timer", "invoice, round, cents)\n", "invoice, round, cents * FACTOR)\n", True),
    Bug("a factor", "an outcome", "invoice, 1, cents)", "invoice, 1, cents * FACTOR)", True),
    Bug("a factor", "a child", "found[1])", "found[1] * (FACTOR if flow.changed('more') else 1))", True),
    Bug("a lost condition", "a query", "AND state = 'open'", "AND state <> 'paid'", True),
    Bug("a lost condition", "an update", "'paid' WHERE id = ?", "'paid' WHERE id = ? OR state = 'open'"),
    Bug("a missing timer", "a command", "tx.after(20 * DAY, collect, invoice, *found)", "pass"),
    Bug("a missing timer", "an outcome", "tx.after(DAY, collect, invoice, round + 1, cents)", "pass"),
    Bug("another key", "a new form", KEY, 'f"{round}:{invoice}"'),
    Bug("another key", "no round", KEY, "invoice"),
    Bug("another rule", "too often", '"0 3 29 2 *"', '"* * * * * *"', True),
    Bug("another rule", "too seldom", '"* * * * * *"', '"0 4 29 2 *"'),
]  # fmt: skip


class Charge(NamedTuple):
    id: str
    invoice: str
    round: int
    cents: int


class Bank:
    """Answers a known id as it did before, and charges nothing for it."""

    def __init__(self, seed: int) -> None:
        self.url = ""
        self.requests: list[Charge] = []
        self.refunded: set[Charge] = set()
        self._seed = seed
        self._answers: dict[str, tuple[Charge, bool]] = {}
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def running(self) -> Iterator["Bank"]:
        bank = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                answer = bank._answer(Charge(*json.loads(body)))
                with contextlib.suppress(ConnectionError):  # A switch ends the workers.
                    self.send_response(503 if answer is None else 200)
                    self.end_headers()
                    self.wfile.write(json.dumps(answer).encode())

            def log_message(self, *_: object) -> None:
                pass

        with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
            self.url = f"http://127.0.0.1:{server.server_port}"
            threading.Thread(target=server.serve_forever, args=[0.05]).start()
            try:
                yield self
            finally:
                server.shutdown()

    def knows(self, id: str) -> bool:
        return id in self._answers

    def statement(self) -> dict[Charge, bool]:
        """Returns whether each charge was paid or declined."""
        with self._lock:
            return dict(self._answers.values())

    def _answer(self, charge: Charge) -> bool | None:
        """Returns nothing for a failure, which comes before or after the bank has acted."""
        chance = random.Random(f"{self._seed} {charge.invoice} {charge.round}")
        is_declined = charge.round < 2 and chance.random() < 0.4
        failure = chance.choices([None, "before", "after"], [4, 1, 1])[0]

        with self._lock:
            if any(it.id == charge.id for it in self.requests):
                failure = None
            self.requests.append(charge)
            if failure != "before":
                self._answers.setdefault(charge.id, (charge, not is_declined))
            return None if failure else self._answers[charge.id][1]


class Order(NamedTuple):
    invoice: str
    cents: int
    way: str
    is_free: bool


class Books(Billing):
    """The program on real nodes, and what its customers have ordered."""

    def __init__(self, folder: Path, bank: Bank, seed: int) -> None:
        self.bank = bank
        self.orders: dict[str, Order] = {}
        self._chance = random.Random(seed)
        self._failures: list[Exception] = []
        super().__init__(folder)

    def write(self, *changes: tuple[str, str]) -> None:
        text = PROGRAM.replace("BANK", repr(self.bank.url))
        for old, new in changes:
            assert text.count(old) == 1, old
            text = text.replace(old, new)
        (self.folder / "app.py").write_text(text)

    def is_right(self, charge: Charge) -> bool:
        order = self.orders.get(charge.invoice)
        return order is not None and not order.is_free and order.cents == charge.cents

    @contextlib.contextmanager
    def load(self) -> Iterator[None]:
        """Customers order ten times a second, and each order must succeed."""
        ended = threading.Event()

        def place_orders() -> None:
            with contextlib.closing(AppClient(self.address, 120)) as client:
                while not ended.wait(0.1):
                    number = len(self.orders)
                    cents = self._chance.randrange(100, 1000)
                    order = Order(f"invoice-{number}", cents, WAYS[number % 4], number % 7 == 6)
                    self.orders[order.invoice] = order
                    try:
                        client._exchange(False, f"order {json.dumps(order._asdict())}", {})
                    except Exception as error:  # noqa: BLE001
                        self._failures.append(error)
                        return

        (customers := threading.Thread(target=place_orders)).start()
        try:
            yield
        finally:
            ended.set()
            customers.join()
        assert not self._failures

    def await_orders(self, count: int) -> None:
        wanted = len(self.orders) + count
        until(lambda: len(self.orders) >= wanted or bool(self._failures))
        assert not self._failures
