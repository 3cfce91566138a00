#!/usr/bin/env python3
"""Commands per second of a Python program with tables, over HTTP. Needs the package msgspec.

A command is three statements: read the stock, lower it, and insert an order that has an index.
"""

import argparse
import asyncio
import itertools
import json
import os
import sys
import time

from harness.cluster import Cluster
from harness.node import HTTP
from harness.run import REPOSITORY, begin, fail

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


async def load(port: int, clients: int, seconds: float) -> list[float]:
    """Returns the time of each answer, after a second of warm-up."""
    times: list[float] = []
    numbers, begins = itertools.count(), time.monotonic() + 1

    async def client() -> None:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        while (sent := time.monotonic()) < begins + seconds:
            number = next(numbers)
            body = json.dumps({"item": number * 7919 % 1000, "customer": f"c{number * 104729 % 50000}"})
            head = f"POST /v1/call/place HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n"
            writer.write((head + body).encode())
            answer = await reader.readuntil(b"\r\n\r\n")
            result = await reader.readexactly(int(answer.split(b"content-length:")[1].split()[0]))
            if not answer.startswith(b"HTTP/1.1 200"):
                fail(result.decode())
            if sent >= begins:
                times.append(time.monotonic() - sent)
        writer.close()

    await asyncio.gather(*(client() for _ in range(clients)))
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
        times = asyncio.run(load(cluster.leader().port + HTTP, given.clients, given.seconds))
        middle, slowest = (1000 * times[place] for place in (len(times) // 2, -1))
        print(f"{len(times) / given.seconds:.0f} commands/s, median {middle:.1f} ms, slowest {slowest:.0f} ms")


if __name__ == "__main__":
    main()
