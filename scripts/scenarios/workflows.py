#!/usr/bin/env python3
"""Orders as workflows with compensation, among the faults of the shop and upgrades that add a step.

A mock bank fails, answers late, and loses answers. Orders are shipped, forgotten or cancelled, also during their charge.
Fails unless each acknowledged order has one workflow, which has ended, each database step ran once, the bank has
one id for each charge, its money equals the books, and the copies are equal. A reordered step must be refused.

Needs the Python package msgspec. Partitions need root.
"""

import argparse
import collections
import contextlib
import itertools
import json
import os
import random
import re
import shutil
import socketserver
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

from harness.cluster import Cluster
from harness.load import turns
from harness.namespaces import enter_namespace
from harness.node import Node
from harness.run import PATIENCE_S, REPOSITORY, Run, begin, fail, until
from shop import Caller, faults

CLIENTS, PAGE, LEAST_FAULTS = 16, 2000, 3
TIMEOUT_S = 2  # Of a call to the bank, and of the wait for the shipment.
# What happens to the orders, in turn. All but the first four fates begin at the bank.
FATES = ["shipped at once", "cancelled at once", "forgotten", "held", "cancelled in charge", "cancelled later",
         "declined", "never answered", "charged after refund", *["shipped later"] * 7]
PROGRAM = '''import asyncio
from dataclasses import dataclass
from datetime import timedelta

from outrigger import App, Effect, Flow, Reader, Refused, Transaction

app = App("orders", migrations={"001_orders.sql": """
    CREATE TABLE orders (id INTEGER PRIMARY KEY, number INTEGER NOT NULL, paid INTEGER NOT NULL DEFAULT 0);
    CREATE TABLE steps (id INTEGER, name TEXT, runs INTEGER NOT NULL, UNIQUE (id, name));"""})
TIMEOUT = timedelta(seconds=TIMEOUT_S)

@dataclass
class Approved:
    pass

@dataclass
class Shipped:
    pass

@app.workflow
async def checkout(flow: Flow, order: int, number: int, price: int, is_held: bool) -> None:
    await flow.call(reserve, order)
    await flow.call(invoice, order)
    try:
        # More steps
        if is_held:
            await flow.receive(Approved)
        amount = await flow.effect(charge, number, price)
        await flow.call(book, order, amount)
        await flow.receive(Shipped, timeout=TIMEOUT)
    except Refused:
        await flow.call(release, order)
        await flow.effect(refund, number)
        await flow.call(write_off, order)
        raise

@app.command
def place(tx: Transaction, number: int, price: int, is_held: bool) -> int:
    order = tx.one(int, "INSERT INTO orders (number) VALUES (?) RETURNING id", number)
    tx.start(checkout, order, number, price, is_held, id=f"order/{order}")
    return order

@app.command
def approve(tx: Transaction, order: int) -> bool:
    tx.send(f"order/{order}", Approved())
    return True

@app.command
def ship(tx: Transaction, order: int) -> bool:
    tx.send(f"order/{order}", Shipped())
    return True

@app.command
def cancel(tx: Transaction, order: int) -> bool:
    return tx.cancel_workflow(f"order/{order}")

def count(tx: Transaction, order: int, step: str) -> None:
    tx.sql("INSERT INTO steps VALUES (?, ?, 1) ON CONFLICT DO UPDATE SET runs = runs + 1", order, step)

@app.timer
def reserve(tx: Transaction, order: int) -> None:
    count(tx, order, "reserve")

@app.timer
def invoice(tx: Transaction, order: int) -> None:
    count(tx, order, "invoice")

@app.timer
def screen(tx: Transaction, order: int, rule: int) -> None:
    count(tx, order, f"screen{rule}")

@app.timer
def book(tx: Transaction, order: int, amount: int) -> None:
    count(tx, order, "book")
    tx.sql("UPDATE orders SET paid = paid + ? WHERE id = ?", amount, order)

@app.timer
def release(tx: Transaction, order: int) -> None:
    count(tx, order, "release")

@app.timer
def write_off(tx: Transaction, order: int) -> None:
    count(tx, order, "write_off")
    tx.sql("UPDATE orders SET paid = 0 WHERE id = ?", order)

async def ask_bank(request: str) -> int:
    reader, writer = await asyncio.open_connection("127.0.0.1", BANK_PORT)
    try:
        writer.write(f"{request}\\n".encode())
        answer = await reader.readline()
    finally:
        writer.close()
    if answer == b"refused\\n":
        raise Refused("the bank refuses")
    if not answer:
        raise ConnectionError("the bank has not answered")
    return int(answer)

@app.effect(tries=3, at_once=50, timeout=TIMEOUT)
async def charge(effect: Effect, number: int, price: int) -> int:
    return await ask_bank(f"charge {effect.id} {number} {price}")

@app.effect(at_once=50, timeout=TIMEOUT)
async def refund(effect: Effect, number: int) -> None:
    await ask_bank(f"refund {effect.id} {number} 0")

@app.query
def upgrades(db: Reader) -> int:
    return UPGRADES

app.run()
'''
IN_ORDER = "    await flow.call(reserve, order)\n    await flow.call(invoice, order)\n"
NEW_STEP = 'if flow.changed("rule-{0}"):\n            await flow.call(screen, order, {0})\n        '
# The database steps of a workflow, by its last state. A cancellation can come before the `try`.
UNDONE = r"reserve invoice( screen\d+)*( book)? release write_off"
STEPS = {"done": r"reserve invoice( screen\d+)* book", "refused": UNDONE, "cancelled": f"|reserve|{UNDONE}"}


def await_end(what: str, threads: list[threading.Thread], limit_s: int = PATIENCE_S) -> None:
    """A `Caller` never gives up, so only threads call the program."""
    until(what, lambda: not any(it.is_alive() for it in threads), limit_s)


@dataclass
class Order:
    number: int
    fate: str
    price: int = field(default_factory=lambda: random.randrange(1, 1000))
    id: int = 0  # Once the order is acknowledged.
    # The commands for this order that the cluster has accepted.
    accepted: set[str] = field(default_factory=set)
    # If that is certain: how many upgrades have come before its first steps.
    upgrades: int | None = None


class Bank:
    """Knows a repeated charge by its id. After a refund, it refuses all charges of the order, because one can be late."""

    def __init__(self) -> None:
        self.changed = threading.Condition()
        self.balances = collections.Counter[int]()
        self.charges: set[str] = set()
        self.refunded: set[int] = set()
        self.ids = collections.defaultdict[tuple[str, int], set[str]](set)  # By kind and order.
        self.seen = collections.Counter[str]()

    def note(self, kind: str, effect: str, number: int) -> bool:
        """Returns whether this is the first request of its kind for the order."""
        with self.changed:
            is_first = not self.ids[kind, number]
            self.ids[kind, number].add(effect)
            return is_first

    def charge(self, effect: str, number: int, amount: int) -> str:
        with self.changed:
            if number in self.refunded:
                self.seen["charges after their refund"] += 1
                return "refused"
            if effect in self.charges:
                self.seen["repeated charges"] += 1
            else:
                self.charges.add(effect)
                self.balances[number] += amount
            return str(amount)

    def refund(self, number: int) -> str:
        with self.changed:
            self.refunded.add(number)
            self.changed.notify_all()
            return str(self.balances.pop(number, 0))

    def await_refund(self, number: int) -> None:
        with self.changed:
            self.changed.wait_for(lambda: number in self.refunded, PATIENCE_S)


class Orders(Caller):
    def __init__(self, run: Run) -> None:
        super().__init__(run, Cluster(run))
        self.bank = Bank()
        self.orders: dict[int, Order] = {}  # By number.
        self.numbers = itertools.count(run.given.orders)  # For the orders around an upgrade.
        self.followers: list[threading.Thread] = []
        self.upgrades = 0
        # How much of the given time is used. It passes slowly during an upgrade, so that most orders meet faults.
        self.elapsed_s, self.is_upgrading = 0.0, False
        answer = self.answer

        class Teller(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                with contextlib.suppress(OSError, ValueError):  # The sender was killed, or no longer waits.
                    kind, effect, number, amount = self.rfile.readline().decode().split()
                    if text := answer(kind, effect, int(number), int(amount)):
                        self.wfile.write(f"{text}\n".encode())

        self.source = PROGRAM.replace("BANK_PORT", str(run.serve(Teller))).replace("TIMEOUT_S", str(TIMEOUT_S))
        self.program = run.root / "program/orders.py"
        self.program.parent.mkdir()
        self.save_program(self.source)
        # A copy: the nodes would notice an edit during the run.
        os.environ["PYTHONPATH"] = str(shutil.copytree(REPOSITORY / "python", run.root / "site-packages"))
        # An upgrade waits until the old id of a wiped node counts as dead.
        self.cluster.start("--raft-flags=--dead-after-ms=10000", "--", sys.executable, str(self.program))

    def save_program(self, source: str) -> None:
        steps = "".join(NEW_STEP.format(rule) for rule in range(self.upgrades))
        self.program.write_text(source.replace("# More steps", steps).replace("UPGRADES", str(self.upgrades)))

    def answer(self, kind: str, effect: str, number: int, amount: int) -> str:
        """What the bank answers. Without a text, it closes the connection."""
        order, luck = self.orders[number], random.random()
        if self.bank.note(kind, effect, number) and kind == "charge":
            self.follow_charge(order)
        if luck < 0.05:
            return ""
        if luck < 0.08:
            time.sleep(random.uniform(0.5, 2) * TIMEOUT_S)
        if kind == "refund":
            text = self.bank.refund(number)
        elif order.fate == "declined":
            text = "refused"
        else:
            if order.fate == "charged after refund":
                self.bank.await_refund(number)
            text = self.bank.charge(effect, number, amount)
        time.sleep(random.uniform(0, 0.3))  # So that faults fall into effects.
        return "" if luck > 0.95 or (kind, order.fate) == ("charge", "never answered") else text

    def follow_charge(self, order: Order) -> None:
        if order.fate == "cancelled in charge":
            self.followers.append(follower := self.run.thread(self.tell, order, "cancel"))
            follower.join()
        elif order.fate.endswith("later"):
            command = "ship" if order.fate == "shipped later" else "cancel"
            # Some come too late, and some together with the timeout.
            self.followers.append(self.run.thread(self.tell, order, command, random.uniform(0, 1.3) * TIMEOUT_S))

    def tell(self, order: Order, command: str, delay_s: float = 0) -> None:
        time.sleep(delay_s)
        until("the order is acknowledged", lambda: order.id)
        answer = self.call(command, f"{command}-{order.number}", order=order.id)
        if answer is True:
            order.accepted.add(command)
        elif answer not in (False, "NoWorkflow"):
            self.wrong.append(f"{command} of {order} has got {answer}")

    def place(self, number: int, fate: str) -> None:
        order = self.orders[number] = Order(number, fate)
        answer = self.call("place", f"place-{number}", number=number, price=order.price, is_held=fate == "held")
        if not isinstance(answer, int):
            self.wrong.append(f"{order} has got {answer}")
            return
        order.id = answer
        if fate.endswith("at once"):
            self.tell(order, "ship" if fate == "shipped at once" else "cancel")

    def keep_time(self) -> None:
        for _ in turns(self.run, 0.05):
            self.elapsed_s += 0.01 if self.is_upgrading else 0.05

    def buy(self, client: int) -> None:
        given = self.run.given
        for number in range(client, given.orders, CLIENTS):
            while (early_s := given.seconds * number / given.orders - self.elapsed_s) > 0:
                time.sleep(max(early_s, 0.05))
            self.place(number, FATES[(number + number // CLIENTS) % len(FATES)])

    def hold_order(self) -> None:
        """The order waits until the end, so each later upgrade has a workflow to prove."""
        await_end("the order is placed", [self.run.thread(self.place, number := next(self.numbers), "held")])
        order = self.orders[number]
        order.upgrades = self.upgrades
        waits = f"SELECT 1 FROM outrigger_steps WHERE workflow = 'order/{order.id}' AND kind = 'receive'"
        until("the order waits for its approval", lambda: self.rows(waits))

    def upgrade_at(self, node: Node) -> tuple[int, str]:
        done = self.run.outrigger("--data", str(node.data), "upgrade", "--accept-differences")
        return done.returncode, done.stdout + done.stderr

    def reorder_steps(self) -> None:
        self.save_program(self.source.replace(IN_ORDER, "".join(reversed(IN_ORDER.splitlines(keepends=True)))))
        code, output = self.upgrade_at(self.cluster.leader())
        if code == 0 or "do not fit" not in output:
            fail(f"the trial has not refused a reordered step: {output}")
        self.save_program(self.source)

    def add_step(self) -> None:
        self.is_upgrading = True
        until("orders are under way", lambda: self.bank.charges)
        self.upgrades += 1
        self.save_program(self.source)

        def has_switched() -> bool:
            with ThreadPoolExecutor() as pool:
                for _, output in pool.map(self.upgrade_at, self.cluster.nodes):
                    if "not fit" in output:
                        fail(f"a step behind flow.changed is refused: {output}")
            return self.cluster.leader().post("query", "upgrades {}") == str(self.upgrades).encode()

        until("the new version runs", has_switched, 3 * PATIENCE_S)
        self.is_upgrading = False
        self.run.say("the new version runs")
        self.hold_order()

    def suffer(self, seconds: float, upgrades: int) -> None:
        """In the first round of the faults, each hits the leader. The first upgrade is early, so its trial is short."""
        kinds = faults(self.cluster)
        for count, name in enumerate(itertools.cycle(random.sample(sorted(kinds), len(kinds))), 1):
            if self.upgrades < upgrades and self.elapsed_s >= seconds * self.upgrades / upgrades:
                self.run.say("upgrade with a new step")
                self.add_step()
            time.sleep(random.uniform(0.5, 2))
            victim = self.cluster.leader() if count <= len(kinds) else random.choice(self.cluster.nodes)
            self.run.say(f"{name} {victim.name}")
            kinds[name](victim)
            self.cluster.heal()
            if count >= LEAST_FAULTS and self.upgrades == upgrades and self.elapsed_s > seconds:
                print(f"{count} faults, {upgrades} upgrades")
                return

    def finish(self) -> None:
        def approve(orders: list[Order]) -> None:
            for order in orders:
                self.tell(order, "ship")
                self.tell(order, "approve")

        held = [it for it in self.orders.values() if it.fate == "held"]
        await_end("all are approved", [self.run.thread(approve, held[at::CLIENTS]) for at in range(CLIENTS)])
        runs = "SELECT 1 FROM outrigger_workflows WHERE state = 'running' LIMIT 1"
        until("no workflow runs", lambda: not self.rows(runs), PATIENCE_S + len(self.orders) // 50, pause_s=0.3)
        await_end("all messages are answered", self.followers)
        if left := self.rows("SELECT name FROM outrigger_work UNION SELECT name FROM outrigger_effects"):
            fail(f"timers, effects or failed work are left: {left}; {self.cluster.leader().command('timers')}")

    def books(self) -> list[Any]:
        select = """
            SELECT o.id, number, paid, state, error, (SELECT json_group_array(json_array(name, runs))
                FROM (SELECT name, runs FROM steps WHERE id = o.id ORDER BY rowid))
            FROM orders o LEFT JOIN outrigger_workflows w ON w.id = 'order/' || o.id"""
        starts = range(0, self.rows("SELECT max(id) FROM orders")[0][0] + 1, PAGE)
        return [row for at in starts for row in self.rows(f"{select} WHERE o.id >= {at} AND o.id < {at + PAGE}")]

    def flaw(self, order: Order, paid: int, state: str, runs: dict[str, int]) -> str:
        screens = [it for it in runs if it.startswith("screen")]
        flaws = {
            "its workflow has not ended": state not in STEPS,
            "a step has run twice": any(it != 1 for it in runs.values()),
            "its steps do not fit its end": not re.fullmatch(STEPS.get(state, ""), " ".join(runs)),
            "it has the steps of another version": order.upgrades not in (None, len(screens)),
            "its books are wrong": paid != (order.price if state == "done" else 0),
            f"the bank has {self.bank.balances[order.number]}": paid != self.bank.balances[order.number],
            "an effect has two ids": any(len(self.bank.ids[it, order.number]) > 1 for it in ("charge", "refund")),
            "nobody has shipped it": state == "done" and "ship" not in order.accepted,
            "nobody has cancelled it": state == "cancelled" and "cancel" not in order.accepted,
        }
        return ", and ".join(text for text, is_true in flaws.items() if is_true)

    def check(self) -> None:
        books, [[workflows]] = self.books(), self.rows("SELECT count(*) FROM outrigger_workflows")
        acknowledged = sorted([it.id, it.number] for it in self.orders.values())
        if self.wrong or sorted(row[:2] for row in books) != acknowledged or workflows != len(books):
            fail(f"{len(books)} orders and {workflows} workflows, but {len(acknowledged)} were placed: {self.wrong[:3]}")
        ends = collections.Counter[str]()
        for _, number, paid, state, error, runs in books:
            if flaw := self.flaw(order := self.orders[number], paid, state, dict(json.loads(runs))):
                shown = self.cluster.leader().command("workflows", "show", f"order/{order.id}")
                fail(f"{order}: {flaw}. It has paid {paid}, with the steps {runs}\n{shown}")
            ends[(error or state).partition(":")[0]] += 1
        print(f"{len(books)} orders: {dict(ends)}; the bank and the books have {self.bank.balances.total()}")
        print(f"the bank has seen {dict(self.bank.seen)}")
        if ends.keys() != {"done", "Cancelled", "GivenUp", "TimedOut"}:
            fail("the workflows have not ended in each of the four ways")
        self.check_copies()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("orders", type=int)
    parser.add_argument("seconds", type=float, help="over which the orders are spread; faults go on at least as long")
    parser.add_argument("--upgrades", type=int, default=3)
    enter_namespace(network=True)
    with begin(parser, "workflows") as run:
        orders = Orders(run)
        orders.hold_order()
        run.say("upgrade with a reordered step")
        orders.reorder_steps()
        run.thread(orders.keep_time)
        clients = [run.thread(orders.buy, client) for client in range(CLIENTS)]
        orders.suffer(run.given.seconds, run.given.upgrades)
        await_end("all clients have ended", clients, PATIENCE_S + run.given.orders // 20)
        run.say("the held orders are approved")
        orders.finish()
        orders.check()
        run.say("all adds up")


if __name__ == "__main__":
    main()
