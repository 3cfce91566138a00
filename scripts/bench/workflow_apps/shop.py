"""What the three systems share: the tables, the load, and the check of the books."""

import asyncio
import itertools
import json
import statistics
import sys
import time
from collections.abc import Awaitable, Callable, Sequence

ITEMS, STOCK = 1000, 1_000_000
SCHEMA = f"""
CREATE TABLE stock (item INTEGER PRIMARY KEY, count INTEGER NOT NULL);
WITH RECURSIVE n(i) AS (VALUES (0) UNION ALL SELECT i + 1 FROM n WHERE i < {ITEMS - 1})
    INSERT INTO stock SELECT i, {STOCK} FROM n;
CREATE TABLE orders (id INTEGER PRIMARY KEY, item INTEGER NOT NULL, receipt TEXT)"""
BOOKS = f"""SELECT (SELECT sum({STOCK} - count) FROM stock), (SELECT count(*) FROM orders),
    (SELECT count(*) FROM orders WHERE receipt = 'receipt-' || id)"""

# Gets the number of an order and the time of its call in ms. Returns when the workflow has ended.
Order = Callable[[int, int], Awaitable[object]]


class Load:
    """The arguments of the process are a port, the seconds of a cell, and the orders at once."""

    def __init__(self) -> None:
        self.port, self.seconds, self.at_once = int(sys.argv[1]), float(sys.argv[2]), int(sys.argv[3])
        self.numbers, self.ended = itertools.count(), 0

    async def cell(self, order: Order, callers: int, call_ms: int, seconds: float) -> list[float]:
        """Each caller begins its next order when the last one has ended. Returns their times."""
        times, ends = [], time.monotonic() + seconds

        async def caller() -> None:
            while (began := time.monotonic()) < ends:
                await order(next(self.numbers), call_ms)
                times.append(time.monotonic() - began)

        await asyncio.gather(*(caller() for _ in range(callers)))
        self.ended += len(times)
        return times

    async def measure(self, order: Order, books: Callable[[], Awaitable[Sequence[int]]]) -> None:
        """Prints the two rates and the median time in ms of one order alone, as JSON."""
        figures = []

        async def check() -> None:
            if set(found := await books()) != {self.ended}:
                sys.exit(f"{self.ended} orders have ended, but the books say {found}")

        await self.cell(order, min(self.at_once, 40), 0, 1)  # Opens connections, and warms up.
        alone = await self.cell(order, 1, 0, self.seconds / 2)
        await check()
        for call_ms in (0, 300):
            began = time.monotonic()
            times = await self.cell(order, self.at_once, call_ms, self.seconds)
            figures.append(len(times) / (time.monotonic() - began))
            await check()
        print(json.dumps([*figures, 1000 * statistics.median(alone)]), flush=True)
