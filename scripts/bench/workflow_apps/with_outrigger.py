"""Sends orders to the leader over HTTP. One poller learns for all callers which orders have ended."""

import asyncio
import json
import re
import sys
from typing import Any

from shop import Load

HEAD = b"POST /v1/%s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n"
PAUSE_ALONE_S, PAUSE_S = 0.001, 0.01


class Shop:
    def __init__(self, port: int) -> None:
        self.port = port
        self.idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []
        self.waiting: dict[int, asyncio.Future[None]] = {}
        self.has_waiting = asyncio.Event()

    async def connect(self, count: int) -> None:
        """Each connection sends a request at once, because a node limits those that have sent nothing."""
        for _ in range(count):
            self.idle.append(await asyncio.open_connection("127.0.0.1", self.port))
            await self.post("query/ended", orders=[])

    async def post(self, route: str, **arguments: object) -> Any:
        reader, writer = self.idle.pop()
        body = json.dumps(arguments).encode()
        writer.write(HEAD % (route.encode(), len(body)) + body)
        head = await reader.readuntil(b"\r\n\r\n")
        answer = await reader.readexactly(int(re.findall(rb"(?i)content-length: (\d+)", head)[0]))
        if not head.startswith(b"HTTP/1.1 200"):
            sys.exit(f"{route}: {(head + answer).decode()}")
        self.idle.append((reader, writer))
        return json.loads(answer)

    async def order(self, order: int, call_ms: int) -> None:
        await self.post("call/place", order=order, call_ms=call_ms)
        end = self.waiting[order] = asyncio.get_running_loop().create_future()
        self.has_waiting.set()
        await end

    async def poll(self) -> None:
        while await self.has_waiting.wait():
            await asyncio.sleep(PAUSE_ALONE_S if len(self.waiting) == 1 else PAUSE_S)
            for order in await self.post("query/ended", orders=list(self.waiting)):
                self.waiting.pop(order).set_result(None)
            if not self.waiting:
                self.has_waiting.clear()


async def main() -> None:
    load = Load()
    shop = Shop(load.port)
    await shop.connect(load.at_once + 2)
    tasks = map(asyncio.create_task, [shop.poll(), load.measure(shop.order, lambda: shop.post("query/books"))])
    [first], _ = await asyncio.wait(list(tasks), return_when=asyncio.FIRST_COMPLETED)
    first.result()


if __name__ == "__main__":
    asyncio.run(main())
