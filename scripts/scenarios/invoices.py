#!/usr/bin/env python3
"""The invoices of examples/invoices, which use SQLModel, under 8 clients and the faults of the shop.

Fails unless the tables have exactly the invoices that were acknowledged, with the ids that the program has
drawn, the sums are exact, and the copies are equal. Needs the Python packages msgspec and sqlmodel.
"""

import argparse
import itertools
import os
import random
import shutil
import sys
import time
from decimal import Decimal

from harness.cluster import Cluster
from harness.load import turns
from harness.namespaces import enter_namespace
from harness.run import REPOSITORY, Run, begin, fail, until
from shop import Caller, faults

CLIENTS = 8


class Books(Caller):
    def __init__(self, run: Run) -> None:
        super().__init__(run, Cluster(run))
        self.amounts: dict[str, Decimal] = {}  # Of each acknowledged invoice.
        self.is_closed = False
        program = shutil.copytree(REPOSITORY / "examples/invoices", run.root / "invoices") / "invoices.py"
        os.environ["PYTHONPATH"] = str(shutil.copytree(REPOSITORY / "python", run.root / "site-packages"))
        self.cluster.start("--raft-flags=--dead-after-ms=10000", "--", sys.executable, str(program))

    def bill(self, client: int) -> None:
        customer = self.call("sign_up", f"customer-{client}", customer={"name": str(client), "monthly_fee": 0})
        for number in itertools.takewhile(lambda _: not self.is_closed, turns(self.run, 0.1)):
            amount = Decimal(random.randrange(100_000)).scaleb(-2)
            new = {"customer_id": customer["id"], "amount": str(amount), "text": "tea"}
            invoice = self.call("bill", f"{client}-{number}", invoice=new)
            if isinstance(invoice, dict):
                self.amounts[invoice["id"].replace("-", "")] = amount
            else:
                self.wrong.append(f"{new} has got {invoice}")

    def check(self) -> None:
        stored = {key: Decimal(it) for key, it in self.rows("SELECT id, amount FROM invoice WHERE text = 'tea'")}
        [[total]] = self.rows("SELECT decimal_sum(amount) FROM invoice")
        print(f"{len(stored)} invoices for {total}")
        if self.wrong or not stored or stored != self.amounts or Decimal(total) != sum(self.amounts.values()):
            fail(f"the invoices are not those that were acknowledged: {self.wrong[:3]}")
        self.check_copies()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("faults", type=int, help="how many; at first, each kind hits the leader")
    enter_namespace(network=True)
    with begin(parser, "invoices") as run:
        books = Books(run)
        clients, kinds = [run.thread(books.bill, it) for it in range(CLIENTS)], faults(books.cluster)
        plan = itertools.cycle(random.sample(sorted(kinds), len(kinds)))
        for count, name in zip(range(run.given.faults), plan):
            enough = len(books.amounts) + 30
            until("invoices are written", lambda enough=enough: len(books.amounts) >= enough)  # type: ignore[misc]
            time.sleep(random.random())
            victim = books.cluster.leader() if count < len(kinds) else random.choice(books.cluster.nodes)
            run.say(f"{name} {victim.name}")
            kinds[name](victim)
            books.cluster.heal()
        books.is_closed = True
        until("all clients have ended", lambda: not any(client.is_alive() for client in clients))
        books.check()


if __name__ == "__main__":
    main()
