#!/usr/bin/env python3
"""The shop of examples/shop under 16 clients, among faults and upgrades with migrations.

Each request is sent until it has two answers. Fails unless these are equal, stock and money add up,
and the copies are equal. Needs the Python package msgspec. Partitions need root.
"""

import argparse
import itertools
import json
import os
import random
import shutil
import sys
import time
from collections.abc import Callable
from typing import Any

from harness.cluster import Cluster
from harness.faults import cut_power, kill, partition, paused, programs_of, restart_later
from harness.load import turns
from harness.namespaces import enter_namespace, has_own_network
from harness.node import Node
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


class Shop:
    def __init__(self, run: Run) -> None:
        self.run, self.cluster = run, Cluster(run)
        self.placed: dict[int, str] = {}  # The customer of each acknowledged order.
        self.paid: set[int] = set()
        self.wrong: list[str] = []
        self.is_closed = False
        self.program = shutil.copytree(REPOSITORY / "examples/shop", run.root / "shop") / "shop.py"
        self.program.write_text(self.program.read_text().replace("minutes=15", "seconds=2"))
        # A copy: the nodes would notice an edit during the run.
        os.environ["PYTHONPATH"] = str(shutil.copytree(REPOSITORY / "python", run.root / "site-packages"))
        # An upgrade waits until the old id of a wiped node counts as dead.
        self.cluster.start("--raft-flags=--dead-after-ms=10000", "--", sys.executable, str(self.program))
        self.call("restock", "stock", item="tea", price=PRICE, count=STOCK)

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

    def buy(self, client: int) -> None:
        for number in itertools.takewhile(lambda _: not self.is_closed, turns(self.run, 0.1)):
            customer = f"{client}-{number}"
            order = self.call("place", customer, item="tea", customer=customer)
            if not isinstance(order, dict) or self.placed.setdefault(order["id"], customer) != customer:
                self.wrong.append(f"{customer} has got {order}")
            elif number % 2 and self.call("pay", f"pay-{customer}", order=order["id"]) is None:
                self.paid.add(order["id"])

    def rows(self, sql: str) -> Any:
        def ask() -> bytes:
            return self.cluster.leader().post("query", f"outrigger.sql {json.dumps({'sql': sql})}")

        return json.loads(until("the tables are read", ask))["rows"]

    def upgrade(self, number: int) -> None:
        migrations = self.program.with_name("migrations")
        trigger = (migrations / "002_history.sql").read_text().partition("STRICT;")[2]
        (migrations / f"{number + 3}_rebuild.sql").write_text(REBUILD + trigger)

        def has_run() -> bool:
            for thread in [self.run.thread(it.command, "upgrade") for it in self.cluster.nodes]:
                thread.join()
            return bool(self.rows("SELECT count(*) FROM outrigger_migrations") == [[number + 3]])

        until("the migration has run", has_run)

    def faults(self) -> dict[str, Callable[[Node], None]]:
        def crash(nodes: list[Node], wipes: bool = False) -> None:
            cut_power(nodes)
            for node in nodes:
                if wipes:
                    shutil.rmtree(node.data)
                restart_later(self.cluster, node)

        def pause(node: Node) -> None:
            with paused(node.pids() + programs_of(node.pids())):
                time.sleep(random.uniform(0.1, 6))

        faults: dict[str, Callable[[Node], None]] = {
            "kill": lambda node: crash([node]),
            "kill all with": lambda _: crash(self.cluster.nodes),
            "wipe": lambda node: crash([node], wipes=True),
            "kill raft of": lambda node: kill(node.pids("raft")),
            "kill state-machine of": lambda node: kill(node.pids("state-machine")),
            "kill the programs of": lambda node: kill(programs_of(node.pids("state-machine"))),
            "pause": pause,
        }
        if has_own_network():
            faults["cut off"] = lambda node: partition(self.cluster, node)
        else:
            skip("partitions")
        return faults

    def suffer(self, seconds: float, upgrades: int) -> None:
        """Each fault hits the leader once, and then any node."""
        began, faults, done, count = time.monotonic(), self.faults(), 0, 0
        plan = list(faults)
        while plan or done < upgrades or time.monotonic() < began + seconds:
            if done < upgrades and time.monotonic() > began + seconds * (done + 0.5) / upgrades:
                self.run.say("upgrade")
                self.upgrade(done)
                done += 1
            victim = self.cluster.leader() if plan else random.choice(self.cluster.nodes)
            name = plan.pop(0) if plan else random.choice(list(faults))
            time.sleep(random.uniform(0.5, 2))
            self.run.say(f"{name} {victim.name}")
            faults[name](victim)
            self.cluster.heal()
            count += 1
        print(f"{count} faults, {done} upgrades")

    def check(self) -> None:
        waits = "SELECT 1 FROM outrigger_work WHERE rule IS NULL UNION SELECT 1 FROM outrigger_effects"
        until("no timer or effect waits", lambda: not self.rows(waits))
        orders = self.rows("SELECT id, customer, state = 'paid' FROM orders")
        ((stock, money, history, unfinished),) = self.rows("""
            SELECT (SELECT count FROM stock), (SELECT total(price) FROM orders WHERE state = 'paid'),
                (SELECT count(*) FROM history),
                (SELECT count(*) FROM orders WHERE state NOT IN ('paid', 'expired'))""")
        paid = len(self.paid)
        print(f"{len(orders)} orders, {paid} paid; {STOCK - stock} sold for {money:.0f}")
        expected = [[order, it, order in self.paid] for order, it in sorted(self.placed.items())]
        if self.wrong or not paid or orders != expected:
            fail(f"the orders are not those that were acknowledged: {self.wrong[:3]}")
        if (stock, money, history, unfinished) != (STOCK - paid, paid * PRICE, len(orders) + paid, 0):
            fail(f"it does not add up: {history} changes, {unfinished} unfinished orders")
        until("the copies are equal", lambda: "All 3" in self.cluster.leader().command("compare"))
        for log in self.run.root.glob("node*.log"):
            if any(it in log.read_text() for it in ("gives another result", "differed from")):
                fail(f"a copy has differed: see {log}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", type=float, help="how long faults go on, at least")
    parser.add_argument("--upgrades", type=int, default=5)
    enter_namespace(network=True)
    with begin(parser, "shop") as run:
        shop = Shop(run)
        clients = [run.thread(shop.buy, client) for client in range(CLIENTS)]
        shop.suffer(run.given.seconds, run.given.upgrades)
        shop.is_closed = True
        until("all clients have ended", lambda: not any(client.is_alive() for client in clients))
        shop.check()


if __name__ == "__main__":
    main()
