#!/usr/bin/env python3
"""Upgrades while many workflows wait, and the commands of an operator for workflows and timers.

Fails unless a reordered step is refused, also if a workflow gets there only after the trial, a step behind
`flow.changed` is accepted, and parked and failed workflows go on with the next correct version.
Prints the time of the trial, and how long the correct upgrade holds a write. Needs the Python package msgspec.
"""

import argparse
import contextlib
import json
import os
import shutil
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness.cluster import Cluster
from harness.run import PATIENCE_S, REPOSITORY, Run, begin, fail, until
from shop import Caller

BATCH, LEAST_WAITING, FEW_WAITING = 250, 20, 1000
# For a busy machine: `operate` cannot repeat an edit that an election interrupts, and the gate holds one command for long.
PATIENT = ("--raft-flags=--election-timeout-min-ms=3000", f"--state-machine-flags=--answer-timeout-ms={PATIENCE_S * 1000}")
PROGRAM = '''import pathlib, time
from dataclasses import dataclass
from datetime import timedelta

from outrigger import App, Flow, Reader, Refused, Transaction

app = App("deliveries", migrations={"001_deliveries.sql": """
    CREATE TABLE orders (id INTEGER PRIMARY KEY, steps TEXT NOT NULL);
    CREATE TABLE writes (count INTEGER NOT NULL);
    INSERT INTO writes VALUES (0);"""})

@dataclass
class Paid:
    pass

@dataclass
class Arrived:
    at: str

@app.workflow
async def delivery(flow: Flow, order: int) -> str:
    await flow.call(reserve, order)
    await flow.call(pack, order)
    # A new step
    try:
        await flow.receive(Paid, timeout=timedelta(days=30))
    except Refused:
        await flow.call(release, order)
        raise
    await flow.call(bill, order)
    await flow.call(ship, order)
    return (await flow.receive(Arrived)).at

@app.command
def place(tx: Transaction, first: int, count: int) -> None:
    for order in range(first, first + count):
        tx.start(delivery, order, id=f"order/{order}")

@app.command
def remind_later(tx: Transaction, order: int) -> str:
    return tx.after(timedelta(days=1), remind, order)

@app.command
def write(tx: Transaction) -> int:
    # A gate
    return tx.one(int, "UPDATE writes SET count = count + 1 RETURNING count")

@app.query
def version(db: Reader) -> str:
    return "VERSION"

def note(tx: Transaction, order: int, step: str) -> None:
    tx.sql("INSERT INTO orders VALUES (?, ?) ON CONFLICT DO UPDATE SET steps = steps || ' ' || excluded.steps",
           order, step)
''' + "".join(f'''
@app.timer
def {step}(tx: Transaction, order: int) -> None:
    note(tx, order, "{step}")
''' for step in ("reserve", "pack", "screen", "release", "bill", "ship", "remind")) + "\napp.run()\n"


def swap(first: str, second: str) -> tuple[str, str]:
    lines = [f"    await flow.call({it}, order)\n" for it in (first, second)]
    return lines[0] + lines[1], lines[1] + lines[0]


# The changes of which a version is made: a text of the program, and what takes its place.
CHANGES = {
    "early-swap": swap("reserve", "pack"),
    "late-swap": swap("bill", "ship"),
    "new-step": ("# A new step", 'if flow.changed("screening"):\n        await flow.call(screen, order)'),
    # A trial runs recent commands after its snapshot and its proof. So this command holds the trial at that point.
    "gate": ("# A gate", """pathlib.Path("ROOT/at-gate").touch()
    while not pathlib.Path("ROOT/gate-is-open").exists():
        time.sleep(0.01)"""),
}
WAITING, PAID = "reserve pack", "reserve pack bill ship"


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        fail(f"{what}: expected {expected!r}, but found {found!r}")


class Deliveries(Caller):
    def __init__(self, run: Run) -> None:
        super().__init__(run, Cluster(run, dev="cluster"))
        self.waiting: int = run.given.waiting
        self.waits: list[float] = []  # Of each write, in seconds.
        self.program = run.root / "program/deliveries.py"
        self.program.parent.mkdir()
        self.save_program()
        # A copy: the nodes would notice an edit during the run.
        os.environ["PYTHONPATH"] = str(shutil.copytree(REPOSITORY / "python", run.root / "site-packages"))
        # A large run keeps the default limits, because it must show that the upgrade of many workflows stays within them.
        flags = PATIENT if self.waiting <= FEW_WAITING else ()
        self.cluster.start(*flags, "--", sys.executable, str(self.program))

    def save_program(self, *changes: str) -> None:
        text = PROGRAM.replace("VERSION", " ".join(changes))
        for change in changes:
            text = text.replace(*CHANGES[change])
        self.program.write_text(text.replace("ROOT", str(self.run.root)))

    def operate(self, line: str, *says: str, code: int = 0) -> str:
        """Runs a command of `outrigger`, which must end with this code, and print these texts."""
        done = self.cluster.command(*line.split())
        output = done.stdout + done.stderr
        if done.returncode != code or not all(it in output for it in says):
            fail(f"`{line}` should end with {code} and say {says}, but has ended with {done.returncode}:\n{output}")
        return done.stdout

    def read(self, line: str) -> Any:
        return json.loads(self.operate(f"--output=json {line}"))

    def submit(self, name: str, key: str, **args: object) -> Any:
        """Calls in a thread, because a `Caller` never gives up."""
        answers: list[Any] = []
        self.run.thread(lambda: answers.append(self.call(name, key, **args)))
        return until(f"{name} is answered", lambda: answers)[0]

    def expect_version(self, *changes: str) -> None:
        answer = until("the program answers", lambda: self.cluster.leader().post("query", "version {}"))
        expect("the version", json.loads(answer), " ".join(changes))

    def await_order(self, order: int, state: str, steps: str) -> None:
        select = f"SELECT state, steps FROM outrigger_workflows w, orders o WHERE w.id = 'order/{order}' AND o.id = {order}"
        until(f"order {order} is {state} after {steps}", lambda: self.rows(select) == [[state, steps]])

    def await_count(self, state: str, count: int) -> None:
        """Waits while the number moves. An entry lets only ten workflows fail, so many take minutes."""
        select = f"SELECT count(*) FROM outrigger_workflows WHERE state = '{state}'"

        def await_change(seen: object) -> None:
            until(f"{count} workflows are {state}, and not {seen}", lambda: self.rows(select) != seen, pause_s=0.2)

        while (seen := self.rows(select)) != [[count]]:
            await_change(seen)

    def pay(self, order: int) -> None:
        self.operate(f"workflows send order/{order} Paid")
        self.await_order(order, "running", PAID)

    def deliver(self, order: int) -> None:
        self.operate(f'workflows send order/{order} Arrived {{"at":"door"}}')
        self.await_order(order, "done", PAID)

    def write(self, pause_s: float, ended: threading.Event) -> None:
        """A wait lasts from the first attempt to the answer."""
        connection = self.cluster.nodes[0].connect(PATIENCE_S)
        while not ended.wait(pause_s):
            began, number = time.monotonic(), len(self.waits) + 1
            key = {"Idempotency-Key": f"write-{number}"}
            while (answer := connection.ask("POST", "/v1/call/write", "{}", key)).status != 200:
                if self.run.ended.wait(0.02):
                    return
            self.waits.append(time.monotonic() - began)
            if json.loads(answer.body) != number:
                self.wrong.append(f"write {number} has got {answer.body!r}")

    @contextlib.contextmanager
    def writing(self, pause_s: float) -> Iterator[None]:
        """No client writes at other times, because each later trial runs the commands again."""
        writer = self.run.thread(self.write, pause_s, ended := threading.Event())
        self.await_writes()
        yield
        self.await_writes()
        ended.set()
        until("the client has ended", lambda: not writer.is_alive())

    def await_writes(self) -> None:
        enough = len(self.waits) + 2
        until("writes are answered", lambda: len(self.waits) >= enough)

    def place_all(self) -> None:
        def await_waiting(count: int) -> None:
            waits = "SELECT count(*) FROM outrigger_work WHERE step IS NOT NULL"
            until(f"{count} workflows wait", lambda: self.rows(waits)[0][0] >= count, pause_s=0.2)

        for first in range(0, self.waiting, BATCH):
            count = min(BATCH, self.waiting - first)
            expect("the answer of place", self.submit("place", f"place-{first}", first=first, count=count), None)
            await_waiting(first - 4 * BATCH)  # Each wait is short, however many workflows there are.
        await_waiting(self.waiting)
        self.run.say(f"{self.waiting} workflows wait")

    def refuse_in_trial(self) -> None:
        self.save_program("early-swap")
        began = time.monotonic()
        self.operate("upgrade", f"{self.waiting} of {self.waiting} waiting workflows do not fit", "order/", "step 1",
                     "reserve", "pack", "flow.changed", code=1)
        self.run.say(f"the trial refuses a reordered step in {time.monotonic() - began:.1f} s")
        self.expect_version()

    def refuse_at_switch(self) -> None:
        self.save_program("late-swap", "gate")
        with self.writing(0.3), ThreadPoolExecutor() as pool:
            upgrade = pool.submit(self.operate, "upgrade", f"All {self.waiting} waiting workflows reach the same wait",
                                  "order/0", "step 4", "flow.changed", "has gone back", code=1)
            try:
                until("the trial is past its proof", lambda: upgrade.done() or (self.run.root / "at-gate").exists(),
                      PATIENCE_S + self.waiting // 100)
                self.pay(0)
            finally:
                (self.run.root / "gate-is-open").touch()
            upgrade.result()
        self.expect_version()
        self.deliver(0)
        self.run.say("the switch refuses a step that a workflow has reached after the trial; "
                     f"the longest write waits {max(self.waits):.2f} s")

    def park(self) -> None:
        self.pay(1)
        self.save_program("late-swap")
        self.operate("upgrade", f"1 of {self.waiting - 1} waiting workflows", "order/1", "workflows park", code=1)
        self.operate("workflows park order/1", "is parked")
        self.operate("upgrade")
        self.expect_version("late-swap")
        self.operate('workflows send order/1 Arrived {"at":"door"}', "is parked", "workflows retry")
        self.operate("workflows retry order/1", "has failed again", "step 4", code=1)
        self.run.say("a parked workflow lets an upgrade pass")

    def force(self) -> None:
        self.operate("workflows park order/3")
        self.save_program("early-swap")
        self.operate("upgrade --force", "do not fit")
        self.expect_version("early-swap")
        self.await_count("failed", self.waiting - 2)
        self.operate("workflows park order/2")
        self.operate("workflows send order/2 Paid", "is parked")
        self.operate("workflows retry order/2", "step 1", code=1)
        self.operate("workflows send order/3 Paid", "is parked")
        self.await_order(2, "failed", WAITING)
        expect("the parked workflows", self.listed("--state parked"), ["order/3"])
        self.operate("timers", "FAILED", "delivery")
        self.run.say("the workflows that do not fit fail after a forced upgrade")

    def repair(self) -> None:
        self.save_program()
        self.operate("upgrade")
        self.await_count("failed", 0)
        self.await_order(1, "done", PAID)
        self.await_order(2, "running", PAID)
        self.operate('workflows send order/2 Arrived {"typo":"door"}', "nothing was sent", "field typo", code=1)
        self.deliver(2)
        self.await_order(3, "parked", WAITING)
        self.operate("workflows retry order/3", "is running")
        self.deliver(3)
        self.run.say("the failed workflows go on with the next version")

    def add_step(self) -> None:
        self.save_program("new-step")
        began, old = time.monotonic(), self.waiting - 4
        self.operate("upgrade --dry-run", f"{old} workflows still take the old way")
        trial_s, first = time.monotonic() - began, len(self.waits)
        self.expect_version()
        with self.writing(0.02):
            began = time.monotonic()
            self.operate("upgrade", f"All {old} waiting workflows reach the same wait")
            upgrade_s = time.monotonic() - began
        longest_s, most_s = max(self.waits[first:]), self.run.given.most_wait_s
        self.run.say(f"a correct upgrade takes {upgrade_s:.1f} s, and its trial alone {trial_s:.1f} s; "
                     f"the longest of {len(self.waits) - first} writes waits {longest_s:.2f} s")
        if most_s is not None and longest_s > most_s:
            fail(f"a write has waited for more than {most_s} s")
        self.expect_version("new-step")
        self.operate("upgrade --dry-run", f"{old} workflows still take the old way")

    def listed(self, flags: str) -> list[str]:
        return sorted(it["id"] for it in self.read(f"workflows {flags}")["workflows"])

    def change_workflows(self) -> None:
        self.operate("workflows cancel order/4", "is cancelled")
        self.await_order(4, "cancelled", f"{WAITING} release")
        self.operate("workflows drop order/5", "is dropped")
        self.await_order(5, "dropped", WAITING)
        self.operate('workflows send order/6 Arrived {"at":"early"}', "does not wait for that name")
        self.operate("workflows show order/6", "call reserve", "receive Paid", "waits until", "UNREAD MESSAGE", "early")
        self.operate("workflows send order/6 Paid", "is done")
        expect("the result", self.read("workflows show order/6")["result"], '"early"')
        for action in ("show {}", "send {} Paid", "cancel {}", "retry {}", "park {}", "drop {}"):
            self.operate(f"workflows {action.format('nobody')}", "there is no workflow", code=1)
            if "show" not in action:
                self.operate(f"workflows {action.format('order/4')}", "has ended", code=1)
        self.operate("workflows retry order/7", "neither failed nor been parked", code=1)
        self.operate("workflows send order/7 Paid {", "no JSON", code=1)

    def change_timers(self) -> None:
        timeout = self.read("workflows show order/7")["steps"][-1]["timer"]
        self.operate(f"timers cancel {timeout}", "cannot be cancelled", code=1)
        self.operate(f"timers fire {timeout}")
        self.await_order(7, "refused", f"{WAITING} release")
        self.operate("workflows show order/7", "TimedOut")
        fired, cancelled = (self.submit("remind_later", f"remind-{it}", order=8) for it in range(2))
        self.operate(f"timers fire {fired}")
        self.operate(f"timers cancel {cancelled}")
        for timer in (fired, cancelled, "nonsense"):
            self.operate(f"timers fire {timer}", "no timer", code=1)
        self.await_order(8, "running", f"{WAITING} remind")

    def list_workflows(self) -> None:
        self.submit("place", "place-last", first=self.waiting, count=1)
        self.await_order(self.waiting, "running", f"{WAITING} screen")
        counts = {"running": self.waiting - 7, "done": 5, "cancelled": 1, "dropped": 1, "refused": 1}
        expect("the states", self.read("workflows")["counts"], counts)
        expect("the newest workflow", self.listed("--limit 1"), [f"order/{self.waiting}"])
        expect("the filtered workflows", self.listed("list --name delivery --state done --prefix order/6"), ["order/6"])
        self.operate("workflows --state running --limit 3", "receive Paid", "The newest 3 are shown")
        self.operate("workflows --name other", "none")
        self.operate("workflows --state asleep", "running", code=2)
        self.run.say("the commands for workflows and timers work")

    def check(self) -> None:
        expect("wrong answers", self.wrong[:3], [])
        expect("the writes", self.rows("SELECT count FROM writes"), [[len(self.waits)]])
        untouched = self.rows(f"SELECT count(*) FROM orders WHERE steps = '{WAITING}' AND id > 8")
        expect("the orders that have only waited", untouched, [[self.waiting - 9]])
        until("the copies are equal", lambda: "All 3" in self.cluster.command("compare").stdout)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("waiting", type=int, help=f"how many workflows wait; at least {LEAST_WAITING}")
    parser.add_argument("--most-wait-s", type=float, help="that the correct upgrade may hold a write [no limit]")
    with begin(parser, "proof") as run:
        if run.given.waiting < LEAST_WAITING:
            parser.error(f"at least {LEAST_WAITING} workflows must wait")
        deliveries = Deliveries(run)
        deliveries.place_all()
        deliveries.refuse_in_trial()
        deliveries.refuse_at_switch()
        deliveries.park()
        deliveries.force()
        deliveries.repair()
        deliveries.add_step()
        deliveries.change_workflows()
        deliveries.change_timers()
        deliveries.list_workflows()
        deliveries.check()


if __name__ == "__main__":
    main()
