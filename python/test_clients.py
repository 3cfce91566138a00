"""The clients, and the routes of the shop, against a real node. Needs `outrigger` on the path."""

import asyncio
import contextlib
import importlib
import subprocess
import sys
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path

import pytest

from outrigger import AppClient, AsyncAppClient, Refused

ROOT = Path(__file__).resolve().parents[1]
sys.path += [str(ROOT / "examples/shop"), str(ROOT / "scripts")]
shop, harness = map(importlib.import_module, ["shop", "harness.run"])


@pytest.fixture(scope="module")
def endpoint(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with contextlib.ExitStack() as stack:
        data, port = f"--data={tmp_path_factory.mktemp('data')}", harness.reserve_ports(stack)
        start = ["outrigger", "dev", data, "--detach", "--nodes=1", f"--port-base={port}"]
        stack.callback(subprocess.run, ["outrigger", "stop", data], check=False)
        subprocess.run([*start, "--", sys.executable, str(ROOT / "examples/shop/shop.py")], check=True)
        yield f"127.0.0.1:{port + 3}"


def test_client_keeps_types_refusals_and_keys(endpoint: str) -> None:
    with contextlib.closing(AppClient(endpoint)) as client:
        assert client.call(shop.restock, "tea", Decimal("4.10"), 1) == 1
        order = client.with_key("a").call(shop.place, "tea", "ann")
        assert (type(order), str(order.price), order.placed.tzname()) == (shop.Order, "4.10", "UTC")
        assert client.with_key("a").call(shop.place, "tea", "ann") == order
        with pytest.raises(shop.SoldOut, match="no tea is left"):
            client.call(shop.place, "tea", "bob")
        with pytest.raises(Refused, match="key"):
            client.with_key("a").call(shop.place, "tea", "bob")
        assert client.query(shop.orders, "ann") == [order]


def test_tasks_share_a_client(endpoint: str) -> None:
    async def buy(client: AsyncAppClient) -> None:
        await client.call(shop.restock, "rice", Decimal(1), 3)
        orders = (client.call(shop.place, "rice", "cy") for _ in range(5))
        ends = await asyncio.gather(*orders, return_exceptions=True)
        assert sorted(type(it).__name__ for it in ends) == ["Order"] * 3 + ["SoldOut"] * 2
        assert len(await client.query(shop.orders, "cy")) == 3

    with contextlib.closing(AsyncAppClient(endpoint)) as client:
        asyncio.run(buy(client))


def test_route_of_the_shop_can_be_repeated(endpoint: str, monkeypatch: pytest.MonkeyPatch) -> None:
    fastapi = pytest.importorskip("fastapi")
    monkeypatch.setenv("SHOP_NODES", endpoint)
    web = importlib.import_module("web")
    with contextlib.closing(web.shop):
        asyncio.run(web.shop.call(shop.restock, "salt", Decimal(1), 1))
        first, again = (asyncio.run(web.order("dee", "salt", "k")) for _ in range(2))
        assert asyncio.run(web.history("dee")) == [first] == [again]
        with pytest.raises(fastapi.HTTPException, match="409"):
            asyncio.run(web.order("dee", "salt", "other"))
