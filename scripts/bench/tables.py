#!/usr/bin/env python3
"""Commands per second of a Python program with tables, over HTTP. Needs the package msgspec.

A command is three statements: read the stock, lower it, and insert an order that has an index.
"""

import argparse
import itertools
import os
import select
import socket
import sys
import time

from harness.cluster import Cluster
from harness.node import HTTP
from harness.run import REPOSITORY, begin, fail

HEAD = b"POST /v1/call/place HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n"
PROGRAM = '''from outrigger import App, Transaction

app = App("orders", migrations={"1": """
    CREATE TABLE stock (item INTEGER PRIMARY KEY, count INTEGER);
    WITH RECURSIVE n(i) AS (VALUES (0) UNION ALL SELECT i + 1 FROM n WHERE i < 999)
        INSERT INTO stock SELECT i, 1000000 FROM n;
    CREATE TABLE orders (id INTEGER PRIMARY KEY, item INTEGER, customer TEXT, note TEXT);
    CREATE INDEX by_customer ON orders (customer)"""})

@app.command
def place(tx: Transaction, item: int, customer: str) -> int:
    [[count]] = tx.sql("SELECT count FROM stock WHERE item = ?", item)
    tx.sql("UPDATE stock SET count = ? WHERE item = ?", count - 1, item)
    return tx.one(int, "INSERT INTO orders VALUES (NULL, ?, ?, ?) RETURNING id", item, customer, "x" * 200)

if __name__ == "__main__":
    app.run()
'''


def load(port: int, clients: int, seconds: float) -> list[float]:
    """Returns the time of each answer, after a second of warm-up. It shares the cores, so it does little."""
    times: list[float] = []
    numbers, begins = itertools.count(), time.monotonic() + 1
    sockets = {it.fileno(): it for it in (socket.create_connection(("127.0.0.1", port)) for _ in range(clients))}
    sent: dict[int, float] = {}

    def send(client: int) -> None:
        number, sent[client] = next(numbers), time.monotonic()
        body = b'{"item": %d, "customer": "c%d"}' % (number * 7919 % 1000, number * 104729 % 50000)
        sockets[client].sendall(HEAD % len(body) + body)

    with select.epoll() as ready:
        for client in sockets:
            ready.register(client, select.EPOLLIN)
            send(client)
        while time.monotonic() < begins + seconds:
            for client, _ in ready.poll(1):
                # So short an answer comes in one piece.
                if not (answer := sockets[client].recv(4096)).startswith(b"HTTP/1.1 200"):
                    fail(answer.decode())
                if sent[client] >= begins:
                    times.append(time.monotonic() - sent[client])
                send(client)
    return sorted(times)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--clients", type=int, default=64)
    parser.add_argument("--seconds", type=float, default=10)
    with begin(parser, "tables", "release") as run:
        given, program = run.given, run.root / "orders.py"
        program.write_text(PROGRAM)
        os.environ["PYTHONPATH"] = str(REPOSITORY / "python")
        cluster = Cluster(run, given.nodes, dev="data")
        cluster.start("--raft-flags=--compare-interval-ms=600000", "--", sys.executable, str(program))
        times = load(cluster.leader().port + HTTP, given.clients, given.seconds)
        middle, slowest = (1000 * times[place] for place in (len(times) // 2, -1))
        print(f"{len(times) / given.seconds:.0f} commands/s, median {middle:.1f} ms, slowest {slowest:.0f} ms")


if __name__ == "__main__":
    main()
