#!/usr/bin/env python3
"""What an operator notices of 100,000 waiting workflows and a million timers, on three nodes.

Prints the times of `status`, of what the page and Prometheus ask for, of a failover, and of an upgrade with a migration.
Fails if any of these fails, or some work is lost. Needs the Python package msgspec.
"""

import argparse
import json
import os
import shutil
import sys
import time
from collections.abc import Callable
from functools import partial

from harness.cluster import Cluster
from harness.faults import kill
from harness.run import REPOSITORY, Run, begin, fail, until

PROGRAM = """from dataclasses import dataclass
from datetime import timedelta
from outrigger import App, Flow, Transaction

app = App("backlog", migrations={"1": "CREATE TABLE writes (count INTEGER); INSERT INTO writes VALUES (0)"})

@dataclass
class Paid:
    pass

@app.workflow
async def delivery(flow: Flow, order: int) -> None:
    await flow.receive(Paid, timeout=timedelta(days=30))

@app.timer
def remind(tx: Transaction, order: int) -> None:
    pass

@app.command
def place(tx: Transaction, first: int, count: int) -> None:
    for order in range(first, first + count):
        tx.start(delivery, order, id=f"order/{order}")
        for days in range(1, 11):
            tx.after(timedelta(days=days), remind, order)

@app.command
def write(tx: Transaction) -> None:
    tx.sql("UPDATE writes SET count = count + 1")

app.run()
"""
ORDINARY_COMMANDS = 1500
BATCH, TIMERS_OF_WORKFLOW, LIMIT_S = 200, 10, 900


class Bench:
    def __init__(self, run: Run) -> None:
        self.run, self.program = run, run.root / "app/backlog.py"
        self.cluster = Cluster(run, dev="data")
        self.waits: list[float] = []
        self.program.parent.mkdir()
        self.program.write_text(PROGRAM)
        os.environ["PYTHONPATH"] = str(
            shutil.copytree(REPOSITORY / "python", run.root / "site-packages")
        )
        self.cluster.start("--", sys.executable, str(self.program))

    def call(self, name: str, key: str, **args: int) -> None:
        """Repeats it at each node in turn, until one has the answer."""

        def is_answered() -> bool:
            request = ("POST", f"/v1/call/{name}", json.dumps(args), {"Idempotency-Key": key})
            return any(node.connect(15).ask(*request).status == 200 for node in self.cluster.nodes)

        until(f"{name} is answered", is_answered, LIMIT_S, pause_s=0.01)

    def succeed(self, *words: str) -> str:
        done = self.cluster.command(*words)
        return fail(f"{' '.join(words)}: {done.stderr}") if done.returncode else done.stdout

    def check_work(self) -> None:
        workflows = self.run.given.workflows
        count = "SELECT count(*), count(workflow) FROM outrigger_work WHERE at_ms AND coalesce(step, workflow, 1) IS NOT 0"
        expected = [[workflows * (TIMERS_OF_WORKFLOW + 1), workflows]]
        until(
            "all work waits",
            lambda: json.loads(self.succeed("--output=json", "sql", count))["rows"] == expected,
            pause_s=1,
        )

    def write(self) -> None:
        while not self.run.ended.wait(0.02):
            began = time.monotonic()
            self.call("write", f"write-{len(self.waits)}")
            self.waits.append(time.monotonic() - began)

    def measure(self, what: str, action: Callable[[], object]) -> None:
        first, began = len(self.waits), time.monotonic()
        action()
        took, enough = time.monotonic() - began, len(self.waits) + 20
        until("writes go on", lambda: len(self.waits) >= enough, LIMIT_S)
        self.run.say(f"{what}: {took:.2f} s; the slowest write {max(self.waits[first:]):.2f} s")

    def get(self, path: str) -> None:
        if not self.cluster.leader().connect(60).get(path):
            fail(path)

    def fail_over(self) -> None:
        leader, term = self.cluster.leader(), self.cluster.term()
        kill(leader.pids())
        until("another term begins", lambda: self.cluster.term() > term)
        self.call("write", "after the failover")

    def upgrade(self) -> None:
        self.program.write_text(
            PROGRAM.replace('(0)"}', '(0)", "2": "CREATE TABLE settings (name TEXT)"}')
        )
        self.succeed("upgrade")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--workflows", type=int, default=100_000, help="each brings ten timers")
    with begin(parser, "backlog", "release") as run:
        bench = Bench(run)
        for first in range(0, run.given.workflows, BATCH):
            bench.call(
                "place",
                f"place-{first}",
                first=first,
                count=min(BATCH, run.given.workflows - first),
            )
        bench.check_work()
        # The dry run repeats recent commands, which must be ordinary ones.
        bench.succeed("snapshot")
        for number in range(ORDINARY_COMMANDS):
            bench.call("write", f"ordinary-{number}")
        bench.cluster.heal()
        run.say("all work waits")

        run.thread(bench.write)
        for command in ("status", "timers", "workflows"):
            bench.measure(command, partial(bench.succeed, command))
        for path in ("/v1/overview", "/v1/functions", "/metrics"):
            bench.measure(path, partial(bench.get, path))
        bench.measure("a failover", bench.fail_over)
        bench.cluster.heal()
        bench.measure("an upgrade", bench.upgrade)
        bench.check_work()


if __name__ == "__main__":
    main()
