#!/usr/bin/env python3
"""A program that has run without the edition goes from release 0.1.22 to this code, in each way.

The program has stored times in the older spelling, and has a waiting workflow. Its operator takes the
steps of the changelog, or installs this code and then follows only the error messages. Fails if a
command runs with other rules before a version has named the edition, if a read hangs, or if a row
or the workflow is lost.

Needs the git history, and the Python package msgspec.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from typing import Any

from harness.cluster import Cluster
from harness.node import Node
from harness.run import REPOSITORY, Run, begin, count, fail, skip, until
from releases import Release, earlier_release, present_release

COMMIT = "11a38790"
PROGRAM = """
from dataclasses import dataclass
from datetime import datetime

from outrigger import App, Flow, Reader, Transaction

app = App("bills", migrations="migrations")

@dataclass
class Paid:
    cents: int

@app.command
def bill(tx: Transaction, id: int, due: datetime) -> None:
    tx.sql("INSERT INTO bills VALUES (?, ?, 0)", id, due)
    tx.start(collect, id, id=f"bill-{id}")

@app.workflow
async def collect(flow: Flow, bill: int) -> None:
    paid = await flow.receive(Paid)
    await flow.call(book, bill, paid.cents)

@app.timer
def book(tx: Transaction, bill: int, cents: int) -> None:
    tx.sql("UPDATE bills SET cents = ? WHERE id = ?", cents, bill)

@app.command
def pay(tx: Transaction, id: int, cents: int) -> None:
    tx.send(f"bill-{id}", Paid(cents))

@app.query
def due_at(db: Reader, due: datetime) -> list[int]:
    return db.all(int, "SELECT id FROM bills WHERE due = ? ORDER BY id", due)

app.run()
"""
SCHEMA = (
    "CREATE TABLE bills (id INTEGER PRIMARY KEY, due TEXT NOT NULL, cents INTEGER NOT NULL) STRICT;"
)
DUE = "2026-01-01T12:00:00Z"
ARGUMENT = ", edition=2027"


def updates_in(text: str) -> str:
    return "\n".join(re.findall(r"UPDATE [^;]+;", text))


class Bills:
    """Three machines, each with an installation of its own."""

    def __init__(self, run: Run, earlier: Release) -> None:
        self.run = run
        self.cluster = Cluster(run)
        self.program = run.root / "bills/app.py"
        self.migrations = run.root / "bills/migrations"
        self.migrations.mkdir(parents=True)
        self.program.write_text(PROGRAM)
        (self.migrations / "001_bills.sql").write_text(SCHEMA)

        for node in self.cluster.nodes:
            self.install(node, earlier)
        self.cluster.start("--", sys.executable, str(self.program))
        self.expect("call/bill", 200, id=1, due=DUE)

    def install(self, node: Node, release: Release) -> None:
        """Replaces the executable and the package under the running node, as pip does."""
        place = self.run.root / f"{node.name}-installed"
        shutil.rmtree(place, ignore_errors=True)
        shutil.copytree(release.sources / "python/outrigger", place / "site-packages/outrigger")
        (place / "bin").mkdir()
        node.executable = str(shutil.copy(release.executable, place / "bin/outrigger"))
        node.variables = {"PYTHONPATH": str(place / "site-packages")}

    def type_on(self, node: Node, *words: str) -> "subprocess.CompletedProcess[str]":
        command = [node.executable, *words, "--data", str(node.data)]
        done = subprocess.run(
            command,
            env=os.environ | node.variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        self.run.say(f"{node.name}: {' '.join(words)}\n{done.stdout}")
        return done

    def await_step(self, node: Node, *words: str) -> None:
        until(
            f"{words} names the step", lambda: "edition=2027" in self.type_on(node, *words).stdout
        )

    def upgrade(self) -> None:
        for node in self.cluster.nodes:
            if self.type_on(node, "upgrade", "--accept-differences").returncode:
                fail(f"the upgrade has failed on {node.name}")

    def expect(self, route: str, status: int, **args: object) -> Any:
        def ask() -> list[Any]:
            connection = self.cluster.leader().connect(15)
            found, body = connection.ask_once("POST", f"/v1/{route}", json.dumps(args))
            if found != status and b"no-leader" not in body and b"busy" not in body:
                fail(f"{route} has got {found}, and not {status}: {body!r}")
            return [json.loads(body)] if found == status else []

        return until(f"{route} is answered", ask)[0]

    def rows(self) -> Any:
        select = json.dumps({"sql": "SELECT * FROM bills ORDER BY id"})
        answer = until(
            "SQL works", lambda: self.cluster.leader().post("query", f"outrigger.sql {select}")
        )
        return json.loads(answer)["rows"]

    def name_edition(self, migration: str) -> None:
        (self.migrations / "002_times.sql").write_text(migration)
        self.program.write_text(PROGRAM.replace('"migrations"', '"migrations"' + ARGUMENT))

    def follow(self, error: str) -> None:
        if "edition=2027" not in error or "outrigger upgrade" not in error:
            fail(f"this does not say what to do: {error}")
        self.name_edition(updates_in(error))
        self.upgrade()

    def releases(self) -> set[str]:
        return {node.await_status()["version"].partition("+")[0] for node in self.cluster.nodes}

    def check_end(self, present: Release) -> None:
        """The argument can go again, the old row is found by its time, and the old workflow ends."""
        self.cluster.heal()
        if self.releases() != {present.version}:
            fail(f"the nodes run {self.releases()}")
        self.program.write_text(PROGRAM)
        self.upgrade()

        self.expect("call/bill", 200, id=2, due=DUE)
        if self.expect("query/due_at", 200, due=DUE) != [1, 2]:
            fail(f"the two times have different spellings: {self.rows()}")
        self.expect("call/pay", 200, id=1, cents=900)
        expected = [[1, "2026-01-01 12:00:00", 900], [2, "2026-01-01 12:00:00", 0]]
        until("the old workflow has booked its payment", lambda: self.rows() == expected)
        until("the copies are equal", lambda: "All 3" in self.cluster.leader().command("compare"))


def by_the_changelog(bills: Bills, present: Release) -> None:
    page = (REPOSITORY / "docs/reference/editions.md").read_text()
    (migration,) = re.findall(r"(?s)```sql\n(.*?)```", page)
    bills.name_edition(re.sub(r"\bat\b", "due", migration))
    bills.upgrade()

    for node in bills.cluster.nodes:
        bills.install(node, present)
    bills.upgrade()


def by_the_errors_of_upgrade(bills: Bills, present: Release) -> None:
    before = bills.releases()
    for node in bills.cluster.nodes:
        bills.install(node, present)
    refused = bills.type_on(bills.cluster.nodes[0], "upgrade")
    if refused.returncode == 0 or bills.releases() != before:
        fail("upgrade has restarted a node")
    bills.expect("call/pay", 422, id=7, cents=1)

    bills.follow(refused.stdout)
    # The first machines have waited for the switch, and have said to run it again.
    bills.upgrade()


def by_the_errors_of_the_nodes(bills: Bills, present: Release) -> None:
    first, *others = bills.cluster.nodes
    before = bills.rows()

    def restart(node: Node) -> None:
        node.stop()
        bills.install(node, present)
        node.start(*bills.cluster.flags)

    # While a node of the earlier release can lead, the service goes on.
    restart(first)
    bills.cluster.heal()
    bills.await_step(first, "health", "--rollout")
    bills.cluster.command("transfer", first.await_status()["id"])
    until(
        "the new node has handed over again", lambda: not first.leads() and bills.cluster.leader()
    )
    bills.expect("call/pay", 422, id=7, cents=1)

    for node in others:
        restart(node)
    for node in bills.cluster.nodes:
        bills.await_step(node, "health", "--rollout")
    until("the status has the migration", lambda: "UPDATE" in str(bills.cluster.leader().status()))

    def refusal_with_migration() -> Any:
        # A node that has just begun to lead has not looked for old times yet.
        found = bills.expect("call/pay", 503, id=1, cents=1)
        return found if "UPDATE" in found["detail"] else None

    refusal = until("the refusal has the migration", refusal_with_migration)
    bills.expect("query/due_at", 503, due=DUE)
    if "index" in refusal or bills.rows() != before:
        fail(f"the command has reached the log: {refusal}")
    if bills.type_on(first, "status", "--check").returncode == 0:
        fail("status --check passes")

    for words in (["effects", "retry"], ["workflows", "cancel", "bill-1"], ["upgrade"]):
        bills.await_step(first, *words)

    # A migration alone does not say that the author knows of the other rules.
    (bills.migrations / "002_times.sql").write_text(updates_in(refusal["detail"]))
    if bills.type_on(first, "upgrade").returncode == 0:
        fail("a version that names no edition has passed")
    bills.follow(refusal["detail"])


WAYS: dict[str, Callable[[Bills, Release], None]] = {
    "changelog": by_the_changelog,
    "upgrade": by_the_errors_of_upgrade,
    "nodes": by_the_errors_of_the_nodes,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("way", choices=WAYS, help="whose words the operator follows")
    with begin(parser, "edition") as run:
        earlier = earlier_release(run, COMMIT)
        if not earlier:
            skip(f"an upgrade from {COMMIT}, which needs the git history")
            return

        present = present_release(run)
        bills = Bills(run, earlier)
        WAYS[run.given.way](bills, present)
        bills.check_end(present)
        count(f"by the way {run.given.way}")


if __name__ == "__main__":
    main()
