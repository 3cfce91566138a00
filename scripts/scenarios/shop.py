#!/usr/bin/env python3
"""The shop of examples/shop under 16 clients, among faults and upgrades with migrations.

Each order also gets a ticket from `uuid4()`, the clock and a library, which is changed by rolling restarts.
Each request is sent until it has two answers. Fails unless these are equal, stock and money add up, the
copies are equal, and the archive gives the rows of random moments without Python.

Needs the Python package msgspec. Partitions need root.
"""

import argparse
import itertools
import json
import os
import random
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness.cluster import Cluster
from harness.faults import cut_power, kill, partition, paused, programs_of, restart_later
from harness.load import turns
from harness.namespaces import enter_namespace, has_own_network
from harness.node import RAFT, Node
from harness.run import REPOSITORY, Run, begin, fail, skip, until

CLIENTS, STOCK, PRICE = 16, 1_000_000, 3
# The orders have children, which must stay.
REBUILD = """
CREATE TABLE new (id INTEGER PRIMARY KEY, item TEXT NOT NULL REFERENCES stock, customer TEXT NOT NULL,
    price TEXT NOT NULL, placed TEXT NOT NULL, state TEXT NOT NULL DEFAULT 'open', luck, since);
INSERT INTO new SELECT id, item, customer, price, placed, state, random(), datetime() FROM orders;
DROP TABLE orders;
ALTER TABLE new RENAME TO orders;
CREATE INDEX orders_by_customer ON orders (customer);
"""
TICKETS = "CREATE TABLE tickets (id INTEGER PRIMARY KEY, code TEXT, at INTEGER, library INTEGER, entry INTEGER)"
ISSUE = """    return tx.sql("INSERT INTO tickets VALUES (?, ?, ?, ?, entry_index()) RETURNING *",
                  order.id, str(uuid.uuid4()), time.time_ns() // 1000, library.VERSION)[0]
"""
PAGE = 10_000


def faults(cluster: Cluster) -> dict[str, Callable[[Node], None]]:
    def crash(nodes: list[Node], wipes: bool = False) -> None:
        cut_power(nodes)
        for node in nodes:
            if wipes:
                shutil.rmtree(node.data)
            restart_later(cluster, node)

    def pause(node: Node) -> None:
        with paused(node.pids() + programs_of(node.pids())):
            time.sleep(random.uniform(0.1, 6))

    kinds: dict[str, Callable[[Node], None]] = {
        "kill": lambda node: crash([node]),
        "kill all with": lambda _: crash(cluster.nodes),
        "wipe": lambda node: crash([node], wipes=True),
        "kill raft of": lambda node: kill(node.pids("raft")),
        "kill state-machine of": lambda node: kill(node.pids("state-machine")),
        "kill the programs of": lambda node: kill(programs_of(node.pids("state-machine"))),
        "pause": pause,
    }
    if has_own_network():
        kinds["cut off"] = lambda node: partition(cluster, node)
    else:
        skip("partitions")
    return kinds


class Caller:
    """Calls a program with tables through any node."""

    def __init__(self, run: Run, cluster: Cluster) -> None:
        self.run, self.cluster = run, cluster
        self.wrong: list[str] = []

    def call(self, name: str, key: str, **args: object) -> Any:
        """Returns the result, or the kind of a refusal."""
        answers: list[Any] = []
        while len(answers) < 2 and not self.run.ended.is_set():
            connection = random.choice(self.cluster.nodes).connect()
            status, body = connection.ask(
                "POST", f"/v1/call/{name}", json.dumps(args), {"Idempotency-Key": key})
            connection.close()
            if status in (200, 422):
                answers.append(json.loads(body) if status == 200 else json.loads(body).get("error", body))
            else:
                time.sleep(0.1)
        if answers[:1] != answers[1:]:
            self.wrong.append(f"{key} has the answers {answers}")
        return answers[0] if answers else None

    def rows(self, sql: str) -> Any:
        def ask() -> bytes:
            return self.cluster.leader().post("query", f"outrigger.sql {json.dumps({'sql': sql})}")

        return json.loads(until("the tables are read", ask))["rows"]

    def check_copies(self) -> None:
        until("the copies are equal", lambda: "All 3" in self.cluster.leader().command("compare"))
        for log in self.run.root.glob("node*.log"):
            if any(it in log.read_text() for it in ("gives another result", "differed from", "something else here")):
                fail(f"a copy has differed: see {log}")


class Shop(Caller):
    def __init__(self, run: Run) -> None:
        super().__init__(run, Cluster(run))
        self.archive = str(run.root / "archive")
        self.placed: dict[int, str] = {}  # The customer of each acknowledged order.
        self.tickets: dict[int, list[Any]] = {}
        self.paid: set[int] = set()
        self.is_closed = False
        self.program = shutil.copytree(REPOSITORY / "examples/shop", run.root / "shop") / "shop.py"
        self.migrations = self.program.with_name("migrations")
        self.search = (self.migrations / "003_search.sql").read_text()
        (self.migrations / "004_tickets.sql").write_text(TICKETS)
        # A copy: the nodes would notice an edit during the run.
        self.packages: Path = shutil.copytree(REPOSITORY / "python", run.root / "site-packages")
        os.environ["PYTHONPATH"] = str(self.packages)
        (self.packages / "library.py").write_text("VERSION = 0")
        self.save_program()
        # An upgrade waits until the old id of a wiped node counts as dead.
        self.cluster.start("--raft-flags=--dead-after-ms=10000", "--", sys.executable, str(self.program))
        self.call("restock", "stock", item="tea", price=PRICE, count=STOCK)
        self.archiver = self.start_archiver()

    def save_program(self) -> None:
        text = self.program.read_text().replace("minutes=15", "seconds=2")
        text = text.replace("Name) -> Order:", "Name) -> tuple[int, str, int, int, int]:")
        text = text.replace("    return order\n", ISSUE)
        self.program.write_text(text.replace("\nfrom dataclasses", "\nimport library, time, uuid\nfrom dataclasses"))

    def start_archiver(self) -> "subprocess.Popen[bytes]":
        nodes, log = self.cluster.nodes, self.run.root / "archiver.log"
        key = shutil.copy(nodes[0].data / "cluster.key", self.run.root)
        endpoints = ",".join(f"127.0.0.1:{node.port + RAFT}" for node in nodes)
        words = ["save", "--archive", self.archive, "--every=60s", f"--endpoints={endpoints}", f"--key-file={key}"]
        command = [nodes[0].executable, *words]
        archiver = self.run.start_server("archiver", command, lambda: "Archiving" in log.read_text())
        until("the first backup", lambda: "restores from" in nodes[0].command("status"))
        return archiver

    def restart_each(self) -> None:
        for node in self.cluster.nodes:
            node.stop()
            node.start(*self.cluster.flags)
            self.cluster.heal()
            self.await_orders(20)

    def await_orders(self, count: int) -> None:
        enough = len(self.placed) + count
        until("orders are placed", lambda: len(self.placed) >= enough)

    def change_library(self, version: int) -> None:
        (self.packages / "library.py").write_text(f"VERSION = {version}")
        self.restart_each()
        until("the new library answers", lambda: self.tickets[max(self.placed)][3] == version)

    def buy(self, client: int) -> None:
        for number in itertools.takewhile(lambda _: not self.is_closed, turns(self.run, 0.1)):
            customer = f"{client}-{number}"
            ticket = self.call("place", customer, item="tea", customer=customer)
            if not isinstance(ticket, list) or self.tickets.setdefault(ticket[0], ticket) is not ticket:
                self.wrong.append(f"{customer} has got {ticket}")
                continue
            self.placed[order := ticket[0]] = customer
            if number % 2 and self.call("pay", f"pay-{customer}", order=order) is None:
                self.paid.add(order)

    def all_rows(self, select: str) -> list[Any]:
        starts = range(0, self.rows("SELECT max(id) FROM orders")[0][0] + 1, PAGE)
        return [row for at in starts for row in self.rows(f"{select} WHERE id >= {at} AND id < {at + PAGE}")]

    def upgrade(self, number: int) -> None:
        triggers = ((self.migrations / "002_history.sql").read_text().partition("STRICT;")[2]
                    + self.search.partition("FROM orders;")[2])
        (self.migrations / f"{number + 5}_rebuild.sql").write_text(REBUILD + triggers)

        def has_run() -> bool:
            words = ("upgrade", "--accept-differences")  # The rebuilt table has other random values.
            for thread in [self.run.thread(it.command, *words) for it in self.cluster.nodes]:
                thread.join()
            return bool(self.rows("SELECT count(*) FROM outrigger_migrations") == [[number + 5]])

        until("the migration has run", has_run)

    def suffer(self, seconds: float, upgrades: int) -> None:
        """Each fault hits the leader once, and then any node."""
        began, kinds, done, count = time.monotonic(), faults(self.cluster), 0, 0
        plan = list(kinds)
        while plan or done < upgrades or time.monotonic() < began + seconds:
            if done < upgrades and time.monotonic() > began + seconds * (done + 0.5) / upgrades:
                self.run.say("upgrade")
                self.upgrade(done)
                done += 1
                self.run.say("change the library")
                self.change_library(done)
            victim = self.cluster.leader() if plan else random.choice(self.cluster.nodes)
            name = plan.pop(0) if plan else random.choice(list(kinds))
            time.sleep(random.uniform(0.5, 2))
            self.run.say(f"{name} {victim.name}")
            kinds[name](victim)
            self.cluster.heal()
            count += 1
        print(f"{count} faults, {done} upgrades and changes of the library")

    def check(self) -> None:
        waits = """SELECT 1 FROM outrigger_work WHERE rule IS NULL UNION SELECT 1 FROM outrigger_effects
            UNION SELECT 1 FROM outrigger_workflows WHERE ended_ms IS NULL"""
        until("no timer, effect or workflow waits", lambda: not self.rows(waits))
        orders = self.all_rows("SELECT id, customer, state = 'paid' FROM orders")
        ((stock, money, history, unfinished),) = self.rows("""
            SELECT (SELECT count FROM stock), (SELECT total(price) FROM orders WHERE state = 'paid'),
                (SELECT count(*) FROM history),
                (SELECT count(*) FROM orders WHERE state NOT IN ('paid', 'expired'))""")
        paid = len(self.paid)
        print(f"{len(orders)} orders, {paid} paid; {STOCK - stock} sold for {money:.0f}")
        expected = [[order, it, order in self.paid] for order, it in sorted(self.placed.items())]
        if self.wrong or not paid or orders != expected:
            fail(f"the orders are not those that were acknowledged: {self.wrong[:3]}")
        if self.all_rows("SELECT * FROM tickets") != sorted(self.tickets.values()):
            fail("the tickets are not those that the clients have got")
        if (stock, money, history, unfinished) != (STOCK - paid, paid * PRICE, len(orders) + paid, 0):
            fail(f"it does not add up: {history} changes, {unfinished} unfinished orders")
        self.check_search()
        self.check_copies()

    def check_search(self) -> None:
        order, customer = random.choice(sorted(self.placed.items()))
        found = self.cluster.leader().post("query", f"search {json.dumps({'words': f'teas {customer}'})}")
        if (not any(it["id"] == order for it in json.loads(found)) and len(json.loads(found)) < 100
                or self.rows("SELECT count(*) FROM order_search('tea')") != [[len(self.placed)]]):
            fail(f"the search misses orders, perhaps {order}")

    def check_moment(self, entry: int) -> None:
        sql = f"""SELECT count(*), sum(at % 1000003), (SELECT code FROM tickets ORDER BY id DESC LIMIT 1),
            (SELECT count FROM stock) + (SELECT count(*) FROM orders WHERE state != 'expired'),
            (SELECT count(*) FROM orders), (SELECT count(*) FROM history WHERE entry > {entry}) FROM tickets"""
        done = self.run.outrigger("as-of", self.archive, str(entry), "--output=json", "sql", sql)
        known = sorted(it for it in self.tickets.values() if it[4] <= entry)
        expected = [len(known), sum(it[2] % 1000003 for it in known), known[-1][1], STOCK, len(known), 0]
        if done.returncode or json.loads(done.stdout)["rows"] != [expected]:
            fail(f"entry {entry} had {expected}, but the archive has {done.stdout}{done.stderr}")

    def check_archive(self, moments: int) -> None:
        entries = sorted(it[4] for it in self.tickets.values())
        last = ("log", "--results", "--archive", self.archive, str(entries[-1]))
        until("the archive is complete", lambda: self.tickets[max(self.tickets)][1] in self.run.outrigger(*last).stdout)
        self.archiver.terminate()
        for node in self.cluster.nodes:
            node.stop()
        for files in (self.packages, self.program.parent):
            shutil.rmtree(files)
        if has_own_network():  # Then the mounts are its own, too.
            subprocess.check_call(["mount", "--bind", os.devnull, os.path.realpath(sys.executable)])
        for entry in random.sample(entries, moments):
            self.check_moment(entry)
        self.run.say(f"{moments} moments have the right rows, without the program")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", type=float, help="how long faults go on, at least")
    parser.add_argument("--upgrades", type=int, default=5)
    parser.add_argument("--moments", type=int, default=20, help="that are read from the archive")
    enter_namespace(network=True)
    with begin(parser, "shop") as run:
        shop = Shop(run)
        clients = [run.thread(shop.buy, client) for client in range(CLIENTS)]
        shop.suffer(run.given.seconds, run.given.upgrades)
        shop.is_closed = True
        until("all clients have ended", lambda: not any(client.is_alive() for client in clients))
        shop.check()
        shop.check_archive(run.given.moments)


if __name__ == "__main__":
    main()
