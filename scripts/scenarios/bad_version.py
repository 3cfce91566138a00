#!/usr/bin/env python3
"""The drill for a bad version: three nodes under load get a version that charges 100 times the price.

Fails if an attempt to charge starts later than 1 s after `pause` has returned, or if `rollback` takes too long.
After the corrected version, each workflow must end, and the books must equal those of the bank. The bank is a
mock in this process, which drops a request whose id it knows. Needs the Python package msgspec.
"""

import argparse
import collections
import compileall
import http.server
import json
import os
import shutil
import sys
import threading
import time
from typing import Any

from harness.cluster import Cluster
from harness.load import turns
from harness.run import PATIENCE_S, REPOSITORY, Run, begin, fail, until
from shop import Caller

BATCH, FILL_MIB, CENTS, LATEST_ATTEMPT_S, BANK_S = 250, 4, 1999, 1, 0.02
PROGRAM = '''import json, time, urllib.request
from dataclasses import dataclass

from outrigger import App, Effect, Flow, Transaction

app = App("billing", migrations={"001_billing.sql": """
    CREATE TABLE books (id INTEGER PRIMARY KEY, cents INTEGER NOT NULL);
    CREATE TABLE ballast (id INTEGER PRIMARY KEY, bytes BLOB NOT NULL);"""})

@dataclass
class Delivered:
    pass

@app.workflow
async def checkout(flow: Flow, order: int) -> None:
    # A new step
    cents = await flow.effect(charge, order, CENTS)
    await flow.call(book, order, cents)
    await flow.receive(Delivered)
    # A refund

def ask_bank(effect: Effect, order: int, cents: int) -> int:
    body = json.dumps([effect.id, order, cents, time.monotonic()]).encode()
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open("BANK", body, 30) as answer:
        return json.load(answer)

@app.effect(key=lambda order, **_: str(order), at_once=20)
def charge(effect: Effect, order: int, cents: int) -> int:
    return ask_bank(effect, order, cents)  # The amount

@app.effect(key=lambda order, **_: str(order), at_once=20)
def refund(effect: Effect, order: int, cents: int) -> int:
    return ask_bank(effect, order, -cents)

@app.command
def book(tx: Transaction, order: int, cents: int) -> None:
    tx.sql("INSERT INTO books VALUES (?, ?) ON CONFLICT DO UPDATE SET cents = cents + excluded.cents", order, cents)

@app.command
def place(tx: Transaction, first: int, count: int) -> str:
    for order in range(first, first + count):
        tx.start(checkout, order, id=f"order/{order}")
    return "VERSION"

@app.command
def deliver(tx: Transaction, first: int, count: int) -> None:
    for order in range(first, first + count):
        tx.send(f"order/{order}", Delivered())

@app.command
def fill(tx: Transaction, rows: int) -> None:
    tx.sql("""WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
              INSERT INTO ballast (bytes) SELECT randomblob(1000) FROM n""", rows)

app.run()
'''
# With this step, the workflows that begin under the bad version do not fit the first version.
NEW_STEP = 'if flow.changed("opening"):\n        await flow.call(book, order, 0)'
REFUND = """if cents > CENTS:
        await flow.call(book, order, await flow.effect(refund, order, cents - CENTS))"""
# The dry run performs no effect, so it cannot find the wrong amount.
VERSIONS = {
    "first": {},
    "bad": {"# A new step": NEW_STEP, "cents)  # The amount": "cents * 100)"},
    "corrected": {"# A new step": NEW_STEP, "# A refund": REFUND},
}


class Bank:
    def __init__(self, run: Run) -> None:
        self.payments: dict[str, tuple[int, int]] = {}  # By id: the order, and the cents.
        self.starts: list[float] = []  # Of each attempt. All processes share the monotonic clock.
        bank = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                effect, order, cents, started = json.loads(body)
                bank.starts.append(started)
                _, paid = bank.payments.setdefault(effect, (order, cents))
                time.sleep(BANK_S)
                self.send_response_only(200)
                self.end_headers()
                self.wfile.write(str(paid).encode())

        self.url = f"http://127.0.0.1:{run.serve(Handler)}/"

    def overcharged(self) -> int:
        return sum(cents > CENTS for _, cents in list(self.payments.values()))

    def balances(self) -> dict[int, int]:
        balances = collections.Counter[int]()
        for order, cents in self.payments.values():
            balances[order] += cents
        return balances


class Drill(Caller):
    def __init__(self, run: Run) -> None:
        super().__init__(run, Cluster(run, dev="cluster"))
        self.bank, self.orders, self.is_closed = Bank(run), 0, threading.Event()
        self.program = run.root / "program/billing.py"
        self.program.parent.mkdir()
        self.save_program("first")
        # A copy: the nodes would notice an edit during the run.
        packages = shutil.copytree(REPOSITORY / "python", run.root / "site-packages")
        # As pip does, because a rollback consists mostly of starts of the program.
        compileall.compile_dir(packages / "outrigger", quiet=1)
        os.environ["PYTHONPATH"] = str(packages)
        self.cluster.start("--", sys.executable, str(self.program))

    def save_program(self, version: str) -> None:
        text = PROGRAM
        values = {"VERSION": version, "BANK": self.bank.url, "CENTS": str(CENTS)}
        for old, new in (VERSIONS[version] | values).items():
            text = text.replace(old, new)
        self.program.write_text(text)

    def operate(self, *words: str) -> float:
        """Runs a command of `outrigger`, which must succeed. Returns its time in seconds."""
        began = time.monotonic()
        if (done := self.cluster.command(*words)).returncode:
            fail(f"`{' '.join(words)}` has failed:\n{done.stdout}{done.stderr}")
        return time.monotonic() - began

    def submit(self, name: str, key: str, **args: object) -> Any:
        """Calls in a thread, because a `Caller` never gives up."""
        answers: list[Any] = []
        self.run.thread(lambda: answers.append(self.call(name, key, **args)))
        return until(f"{name} is answered", lambda: answers, pause_s=0.005)[0]

    def count(self, rows: str) -> int:
        return int(self.rows(f"SELECT count(*) FROM {rows}")[0][0])

    def workflows(self, state: str) -> int:
        return self.count(f"outrigger_workflows WHERE state = '{state}'")

    def prepare(self) -> None:
        waiting, mib = self.run.given.waiting, self.run.given.rows_mib
        for part in range(0, mib, FILL_MIB):
            if refusal := self.submit("fill", f"fill-{part}", rows=1024 * FILL_MIB):
                fail(f"fill is refused: {refusal}")
        while count := min(BATCH, waiting - self.orders):
            self.submit("place", f"place-{self.orders}", first=self.orders, count=count)
            self.orders += count
            until("the orders are paid", lambda: self.count("books") >= self.orders - BATCH)
        until("all orders are paid", lambda: self.count("books") == waiting)
        [[rows]] = self.rows("SELECT coalesce(max(id), 0) FROM ballast")
        self.run.say(f"{waiting} workflows wait, beside {rows} rows of 1,000 bytes")

    def place_orders(self) -> None:
        for _ in turns(self.run, 0.05):
            if self.is_closed.is_set():
                return
            self.call("place", f"place-{self.orders}", first=self.orders, count=1)
            self.orders += 1

    def deploy(self, version: str) -> None:
        self.save_program(version)
        # The dry run begins with the commands that have filled the tables, and a slow machine needs more than a minute for enough of them.
        took_s = self.operate("upgrade", "--trial-time=3m")
        self.run.say(f"the {version} version is deployed in {took_s:.1f} s")

    def pause(self) -> float:
        """Returns when `pause` has returned."""
        until("the bank has wrong charges", lambda: self.bank.overcharged() >= 5)
        took_s, returned = self.operate("pause", "charge"), time.monotonic()
        self.run.say(f"pause takes {took_s:.2f} s")
        # Otherwise, a late attempt would have no chance to show.
        until("charges wait", lambda: self.count("outrigger_effects") >= 5)
        time.sleep(max(0, returned + 2 * LATEST_ATTEMPT_S - time.monotonic()))
        return returned

    def roll_back(self) -> None:
        waiting, began = self.workflows("running"), time.monotonic()
        took_s = self.operate("rollback")
        version = self.submit("place", "after-rollback", first=0, count=0)
        write_s, most_s = time.monotonic() - began, self.run.given.most_rollback_s
        self.run.say(
            f"rollback takes {took_s:.2f} s with {waiting} waiting workflows; "
            f"the next write has its answer {write_s - took_s:.2f} s later"
        )
        if version != "first":
            fail(f"after the rollback, this version answers: {version}")
        if took_s > most_s:
            fail(f"rollback has taken more than {most_s} s")
        until("the workflows that do not fit fail", lambda: self.workflows("failed"))

    def resume(self, paused_at: float) -> None:
        late_s, overcharged = max(self.bank.starts) - paused_at, self.bank.overcharged()
        side = "after" if late_s > 0 else "before"
        self.run.say(f"the last attempt has started {abs(late_s):.2f} s {side} pause has returned")
        if late_s > LATEST_ATTEMPT_S:
            fail(f"that is later than {LATEST_ATTEMPT_S} s")
        enough = len(self.bank.payments) + self.count("outrigger_effects")
        self.operate("resume", "charge")
        until("the charges that have waited go out", lambda: len(self.bank.payments) >= enough)
        self.run.say(f"{overcharged} orders are overcharged; {self.workflows('failed')} do not fit")
        if self.bank.overcharged() != overcharged:
            fail("the bad version has charged after the rollback")

    def check(self) -> None:
        for first in range(0, self.orders, BATCH):
            count = min(BATCH, self.orders - first)
            if refusal := self.submit("deliver", f"deliver-{first}", first=first, count=count):
                fail(f"deliver is refused: {refusal}")
        limit_s = PATIENCE_S + self.orders // 50
        until("each workflow ends", lambda: self.workflows("done") == self.orders, limit_s, 0.2)
        books = self.rows("SELECT count(*), min(cents), max(cents) FROM books")
        if books != [[self.orders, CENTS, CENTS]]:
            fail(f"the books should have {self.orders} orders of {CENTS} cents, and have {books}")
        if self.bank.balances() != dict.fromkeys(range(self.orders), CENTS):
            fail("the bank differs from the books")
        if len(self.bank.payments) != self.orders + self.bank.overcharged() or self.wrong:
            fail(f"an order was charged twice, or a client got two answers: {self.wrong[:3]}")
        until("the copies are equal", lambda: "All 3" in self.cluster.command("compare").stdout)
        self.run.say(f"all {self.orders} workflows have ended, and the books add up")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("waiting", type=int, help="how many workflows wait before the deployment")
    parser.add_argument("--rows-mib", type=int, default=0, help="of further rows [none]")
    parser.add_argument("--most-rollback-s", type=float, default=5, help="its time limit [5]")
    with begin(parser, "bad-version", "release") as run:
        drill = Drill(run)
        drill.prepare()
        client = run.thread(drill.place_orders)
        drill.deploy("bad")
        paused_at = drill.pause()
        drill.roll_back()
        drill.resume(paused_at)
        drill.deploy("corrected")
        drill.is_closed.set()
        until("the client has ended", lambda: not client.is_alive())
        drill.check()


if __name__ == "__main__":
    main()
