"""The shop behind FastAPI. Start it with: uvicorn web:api --timeout-graceful-shutdown 1

Without that option, the server waits until each visitor has closed the page with the live stock.
"""

import os
from collections.abc import AsyncIterator
from contextlib import aclosing, suppress
from pathlib import Path
from typing import Annotated

from fastapi import FastAPI, Header
from fastapi.responses import FileResponse
from fastapi.sse import EventSourceResponse
from outrigger.fastapi import add_error_handlers
from shop import Order, Stock, orders, place, stock

from outrigger import AsyncAppClient, Unknown

api = FastAPI()
add_error_handlers(api)
shop = AsyncAppClient(os.environ.get("SHOP_NODES", "127.0.0.1:6003,127.0.0.1:6013,127.0.0.1:6023"))


@api.get("/")
async def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("index.html"))


@api.get("/stock", response_class=EventSourceResponse)
async def live_stock() -> AsyncIterator[list[Stock]]:
    # When the browser leaves, FastAPI cancels this function, and that ends the watch.
    with suppress(Unknown):  # No node answers. The stream ends, and the browser connects again.
        async with aclosing(shop.watch(stock)) as changes:
            async for items in changes:
                yield items


@api.post("/customers/{customer}/orders")
async def order(customer: str, item: str, idempotency_key: Annotated[str, Header()]) -> Order:
    return await shop.with_key(f"{customer}/{idempotency_key}").call(place, item, customer)


@api.get("/customers/{customer}/orders")
async def history(customer: str) -> list[Order]:
    return await shop.query(orders, customer)
