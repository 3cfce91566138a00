#!/usr/bin/env python3
"""Orders for one item from Python: three nodes with tables, and PostgreSQL with a synchronous standby.

An order reads the stock, lowers it, and inserts a row. Each client is a thread with its own connection.
Needs the Python packages msgspec and psycopg, and the programs of PostgreSQL.
"""

import argparse
import importlib
import os
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from harness.cluster import Cluster
from harness.node import HTTP
from harness.run import REPOSITORY, Run, begin, fail, until
from tables import PROGRAM

Order = Callable[[str], object]
SCHEMA = """
CREATE TABLE stock (item INTEGER PRIMARY KEY, count INTEGER);
INSERT INTO stock VALUES (0, 1000000);
CREATE TABLE orders (id SERIAL PRIMARY KEY, item INTEGER, customer TEXT, note TEXT);
CREATE INDEX by_customer ON orders (customer)"""


def start_outrigger(run: Run) -> Callable[[], Order]:
    program = run.root / "orders.py"
    program.write_text(PROGRAM)
    os.environ["PYTHONPATH"] = str(REPOSITORY / "python")
    sys.path[:0] = [str(REPOSITORY / "python"), str(run.root)]
    cluster = Cluster(run, dev="data")
    cluster.start("--raft-flags=--compare-interval-ms=600000", "--", sys.executable, str(program))
    outrigger, orders = map(importlib.import_module, ["outrigger", "orders"])

    def connect() -> Order:
        client = outrigger.AppClient(f"127.0.0.1:{cluster.leader().port + HTTP}")
        return lambda customer: client.call(orders.place, 0, customer)

    return connect


def start_postgres(run: Run) -> Callable[[], Order]:
    psycopg, port, home = importlib.import_module("psycopg"), run.port_base + 50, run.root / "postgres"
    user = "nobody" if os.getuid() == 0 else None  # PostgreSQL refuses to run as root.
    home.mkdir()
    run.root.chmod(0o755)
    if user:
        shutil.chown(home, user)

    def command(name: str, *words: str) -> None:
        program = f"{run.given.postgres}/{name}"
        subprocess.run([program, *words], cwd=home, user=user, check=True, stdout=subprocess.DEVNULL)

    def start(name: str, port: int) -> None:
        options = f"-p {port} -k '' -h 127.0.0.1 -c synchronous_standby_names=walreceiver"
        command("pg_ctl", "start", "-D", name, "-l", f"{name}.log", "-o", options)
        run.stack.callback(command, "pg_ctl", "stop", "-D", name, "-m", "immediate")

    def connection() -> Any:
        return psycopg.connect(host="127.0.0.1", port=port, user="bench", dbname="postgres", autocommit=True)

    command("initdb", "-U", "bench", "-A", "trust", "primary")
    start("primary", port)
    command("pg_basebackup", "-h", "127.0.0.1", "-p", str(port), "-U", "bench", "-R", "-c", "fast", "-D", "standby")
    start("standby", port + 1)
    with connection() as db:
        synchronous = "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'"
        until("the standby is synchronous", lambda: db.execute(synchronous).fetchall())
        db.execute(SCHEMA)

    def connect() -> Order:
        db = connection()

        def order(customer: str) -> object:
            with db.transaction():
                [count] = db.execute("SELECT count FROM stock WHERE item = %s FOR UPDATE", [0]).fetchone()
                db.execute("UPDATE stock SET count = %s WHERE item = %s", [count - 1, 0])
                insert = "INSERT INTO orders (item, customer, note) VALUES (%s, %s, %s) RETURNING id"
                return db.execute(insert, [0, customer, "x" * 200]).fetchone()

        return order

    return connect


def rate(run: Run, connect: Callable[[], Order], clients: int) -> float:
    """Returns the orders per second, after a second of warm-up."""
    orders = [connect() for _ in range(clients)]
    begins, counts = time.monotonic() + 1, list[int]()

    def client(order: Order) -> None:
        count = 0
        while (now := time.monotonic()) < begins + run.given.seconds:
            order(f"c{int(now * 1e6) % 50000}")
            count += now >= begins
        counts.append(count)

    for thread in [run.thread(client, order) for order in orders]:
        thread.join()
    if len(counts) < clients:
        fail("a client has failed")
    return sum(counts) / float(run.given.seconds)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--postgres", default="/usr/lib/postgresql/15/bin", help="the directory of its programs")
    parser.add_argument("--seconds", type=float, default=8)
    with begin(parser, "tables-postgres", "release") as run:
        both = [start_outrigger(run), start_postgres(run)]
        for clients in (1, 64):
            turns = [[rate(run, connect, clients) for connect in both] for _ in range(3)]
            ours, theirs = map(statistics.median, zip(*turns))
            print(f"{clients} clients: Outrigger {ours:.0f}/s, PostgreSQL {theirs:.0f}/s, ratio {ours / theirs:.2f}")


if __name__ == "__main__":
    main()
