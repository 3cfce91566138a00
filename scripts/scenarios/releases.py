#!/usr/bin/env python3
"""The shop of the previous release goes node by node to this code, back, and forward again.

The first way holds the level, and the second one lets it rise, if this code has a higher one. Clients order
and pay all the time, workflows wait from the first step to the last, and the cluster keeps an archive in a
bucket. While two releases run, a node of each leads. Fails unless the orders are exactly those that were
acknowledged, each workflow has ended, the copies are equal, and the archive has the right orders for
each step.

Needs the git history, weed, and the Python packages msgspec and minio.
"""

import argparse
import importlib
import json
import random
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.cluster import Cluster
from harness.load import turns
from harness.namespaces import enter_namespace
from harness.node import Node
from harness.run import REPOSITORY, Run, begin, count, fail, skip, until
from shop import Caller, faults

sys.path[:0] = [str(REPOSITORY / "python"), str(REPOSITORY / "python/tests")]
s3_server: Any = importlib.import_module("support.s3_server")

ARCHIVE = "s3://backups/shop"
STOCK = 1_000_000
# Of build-release.sh.
NO_HISTORY = 77


@dataclass
class Release:
    name: str
    executable: str
    # It has the package for Python, and the examples.
    sources: Path

    @property
    def version(self) -> str:
        said = subprocess.check_output([self.executable, "--version"], text=True)
        return said.split()[1].partition("+")[0]


@dataclass
class Moment:
    """An entry, and the number of changes that the history of the orders had there."""

    entry: int
    changes: int


def earlier_release(run: Run, commit: str) -> Release | None:
    build = [str(REPOSITORY / "scripts/checks/build-release.sh"), commit]
    built = subprocess.run(build, stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode == NO_HISTORY:
        return None
    built.check_returncode()

    sources = run.root / commit
    sources.mkdir()
    files = ["git", "-C", str(REPOSITORY), "archive", commit, "python", "examples"]
    subprocess.run(["tar", "-x", "-C", sources], input=subprocess.check_output(files), check=True)
    return Release(commit, built.stdout.strip(), sources)


def present_release(run: Run) -> Release:
    # A copy, because the nodes would notice an edit during the run.
    shutil.copytree(REPOSITORY / "python/outrigger", run.root / "present/python/outrigger")
    return Release("this code", run.given.outrigger, run.root / "present")


def start_bucket(run: Run) -> dict[str, str]:
    """Returns the variables with which a node or a command uses the bucket."""
    folder = run.root / "bucket"
    folder.mkdir()
    server = run.stack.enter_context(s3_server.running(folder, "backups"))

    credentials = run.root / "credentials"
    credentials.write_text(
        f"aws_access_key_id = {s3_server.KEY_ID}\n"
        f"aws_secret_access_key = {s3_server.SECRET}\n"
        f"endpoint_url = {server.endpoint}\n"
    )
    key = run.root / "archive.key"
    run.outrigger("new-key", "--archive", str(key)).check_returncode()
    return {
        "OUTRIGGER_ARCHIVE_CREDENTIALS": str(credentials),
        "OUTRIGGER_ARCHIVE_KEY_FILE": str(key),
    }


class Shop(Caller):
    """The program stays that of the earlier release. Each node runs it with the package of its own release."""

    def __init__(self, run: Run, earlier: Release) -> None:
        self.bucket = start_bucket(run)
        super().__init__(run, Cluster(run))
        self.customers: dict[int, str] = {}
        self.unpaid: list[int] = []
        self.moments: list[Moment] = []
        self.is_closed = False

        program = earlier.sources / "examples/shop/shop.py"
        # No order may expire during a long run.
        program.write_text(program.read_text().replace("minutes=15", "days=1"))
        for node in self.cluster.nodes:
            self.install(node, earlier)
        self.cluster.start("--raft-flags=--dead-after-ms=10000", "--", sys.executable, str(program))
        self.call("restock", "stock", item="tea", price=3, count=STOCK)

    def install(self, node: Node, release: Release) -> None:
        node.executable = release.executable
        node.variables = self.bucket | {
            "PYTHONPATH": str(release.sources / "python"),
            "OUTRIGGER_ARCHIVE": ARCHIVE,
        }

    def place(self, customer: str) -> int:
        answer = self.call("place", customer, item="tea", customer=customer)
        if not isinstance(answer, dict) or answer["id"] in self.customers:
            self.wrong.append(f"{customer} has got {answer}")
            return 0
        self.customers[answer["id"]] = customer
        return int(answer["id"])

    def pay(self, order: int) -> None:
        if refusal := self.call("pay", f"pay-{order}", order=order):
            self.wrong.append(f"the payment of order {order} has got {refusal}")

    def buy(self, client: int) -> None:
        for number in turns(self.run, 0.3):
            if self.is_closed:
                return
            self.pay(self.place(f"{client}-{number}"))

    def work_under(self, leader: Node) -> None:
        """This leader begins a workflow that waits, and ends the one that has waited longest."""
        self.cluster.make_leader(leader)
        self.unpaid.append(self.place(f"waiting-{len(self.customers)}-{leader.name}"))
        oldest = self.unpaid.pop(0)
        self.pay(oldest)

        paid = f"SELECT 1 FROM orders WHERE id = {oldest} AND state = 'paid'"
        until(f"order {oldest} is paid", lambda: self.rows(paid))
        enough = len(self.customers) + self.run.given.orders
        until("the clients order", lambda: len(self.customers) >= enough or self.wrong)
        if self.wrong:
            fail(self.wrong[0])
        self.note_moment(leader)

    def note_moment(self, leader: Node) -> None:
        """Waits until the archiver of this leader has stored a new payment."""
        until("the archive has a backup", lambda: "restores from" in leader.command("status"))
        order = self.place(f"moment-{len(self.moments)}")
        self.pay(order)
        ((entry,),) = self.rows(f"SELECT min(entry) FROM history WHERE order_id = {order}")
        ((changes,),) = self.rows(f"SELECT count(*) FROM history WHERE entry <= {entry}")

        def is_archived() -> bool:
            return f'"order": {order}' in self.with_bucket("log", "--archive", ARCHIVE, str(entry))

        until(f"the archive has entry {entry}", is_archived, pause_s=0.5)
        self.moments.append(Moment(entry, changes))

    def with_bucket(self, *words: str) -> str:
        return self.run.outrigger(*words, variables=self.bucket).stdout

    def go_to(self, release: Release, level: int | None) -> None:
        """Restarts one node after the other. `level` must stay until the end, or else until the last node."""
        nodes = random.sample(self.cluster.nodes, len(self.cluster.nodes))
        first_level = self.level()
        for node in nodes:
            if self.level() != first_level:
                fail(f"the level has risen before {node.name} has got {release.name}")
            self.run.say(f"{node.name} gets {release.name}")
            # The next release then begins from a snapshot and a log of this one.
            node.command("snapshot", node.name)
            node.stop()
            self.install(node, release)
            node.start(*self.cluster.flags)
            self.cluster.heal()
            if release.version not in node.await_status()["version"]:
                fail(f"{node.name} does not run {release.name}: {node.status()}")

            self.work_under(node)
            if node is not nodes[-1]:
                self.work_under(nodes[-1])
            self.suffer()
        if level is not None and self.level() != level:
            fail(f"the level is {self.level()}, and not {level}")

    def suffer(self) -> None:
        kinds = faults(self.cluster) if self.run.given.faults else {}
        # The hold of the level would be lost with the disk.
        kinds.pop("wipe", None)
        for name in random.sample(sorted(kinds), self.run.given.faults):
            victim = random.choice(self.cluster.nodes)
            self.run.say(f"{name} {victim.name}")
            kinds[name](victim)
            self.cluster.heal()

    def level(self) -> int:
        return int(self.cluster.leader().await_status()["level"]["cluster"])

    def tell_each(self, *words: str) -> None:
        for node in self.cluster.nodes:
            self.run.outrigger("--data", str(node.data), *words).check_returncode()

    def check_tables(self) -> None:
        for order in self.unpaid:
            self.pay(order)
        running = "SELECT 1 FROM outrigger_workflows WHERE ended_ms IS NULL LIMIT 1"
        until("each workflow has ended", lambda: not self.rows(running))

        expected = [[order, customer, "paid"] for order, customer in sorted(self.customers.items())]
        if (
            self.wrong
            or self.rows("SELECT id, customer, state FROM orders ORDER BY id") != expected
        ):
            fail(f"the orders are not those that were acknowledged: {self.wrong[:3]}")
        if self.rows("SELECT count FROM stock") != [[STOCK - len(expected)]]:
            fail("the stock does not fit the orders")
        self.check_copies()

    def check_archive(self) -> None:
        *earlier, last = self.moments
        for moment in [*random.sample(earlier, min(self.run.given.moments, len(earlier))), last]:
            read = ["as-of", ARCHIVE, str(moment.entry), "--output=json", "sql"]
            found = self.with_bucket(*read, "SELECT count(*) FROM history")
            if not found or json.loads(found)["rows"] != [[moment.changes]]:
                fail(f"the archive does not have {moment}: {found}")


def upgrade_from(run: Run, earlier: Release) -> None:
    present = present_release(run)
    shop = Shop(run, earlier)
    shop.unpaid = [shop.place(f"first-{number}") for number in range(run.given.waiting)]
    clients = [run.thread(shop.buy, client) for client in range(run.given.clients)]
    shop.work_under(shop.cluster.leader())

    held = shop.level()
    shop.tell_each("level", "hold")
    shop.go_to(present, held)
    shop.go_to(earlier, held)
    shop.tell_each("level", "release")
    shop.go_to(present, None)

    known = shop.cluster.leader().await_status()["level"]["known"]
    until(f"the level is {known}", lambda: shop.level() == known)
    shop.work_under(shop.cluster.leader())
    shop.is_closed = True
    until("all clients have ended", lambda: not any(client.is_alive() for client in clients))

    shop.check_tables()
    shop.check_archive()
    levels = f"at level {held}" if known == held else f"level {held} to {known}"
    count(f"from {earlier.name}, {levels}: {len(shop.customers)} orders")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="of the earlier release")
    parser.add_argument("--waiting", type=int, default=30, help="workflows at the beginning")
    parser.add_argument("--clients", type=int, default=2)
    parser.add_argument("--orders", type=int, default=3, help="under each leader, at least")
    parser.add_argument("--faults", type=int, default=0, help="after the restart of each node")
    parser.add_argument(
        "--moments", type=int, default=1, help="to read from the archive, and the last"
    )
    enter_namespace(network=True)
    with begin(parser, "releases") as run:
        if not shutil.which(s3_server.PROGRAM):
            skip(f"an upgrade from an earlier release, which needs {s3_server.PROGRAM}")
        elif earlier := earlier_release(run, run.given.commit):
            upgrade_from(run, earlier)
        else:
            skip(f"an upgrade from {run.given.commit}, which needs the git history")


if __name__ == "__main__":
    main()
