"""The shop behind FastAPI. Start it with: uvicorn web:api"""

import os
from typing import Annotated

from fastapi import FastAPI, Header, HTTPException
from shop import Order, SoldOut, orders, place

from outrigger import AsyncAppClient, Refused, Unavailable, Unknown

api = FastAPI()
shop = AsyncAppClient(os.environ.get("SHOP_NODES", "127.0.0.1:6003,127.0.0.1:6013,127.0.0.1:6023"))


@api.post("/customers/{customer}/orders")
async def order(customer: str, item: str, idempotency_key: Annotated[str, Header()]) -> Order:
    try:
        return await shop.with_key(f"{customer}/{idempotency_key}").call(place, item, customer)
    except SoldOut as reason:
        raise HTTPException(409, str(reason)) from None
    except (Unavailable, Unknown) as reason:  # With its key, the request can be repeated.
        raise HTTPException(503, str(reason)) from None
    except Refused as reason:
        raise HTTPException(422, str(reason)) from None


@api.get("/customers/{customer}/orders")
async def history(customer: str) -> list[Order]:
    return await shop.query(orders, customer)
