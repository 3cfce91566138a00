"""The clients, and the routes of the shop, against a real node. Needs `outrigger` on the path."""

import asyncio
import contextlib
import importlib
import sqlite3
import subprocess
from collections.abc import Iterator
from datetime import timedelta
from decimal import Decimal
from pathlib import Path
from unittest import mock

import pytest
from support.cluster import ROOT, dev, harness, shop

from outrigger import (
    App,
    AppClient,
    AsyncAppClient,
    CommandFailed,
    QueryFailed,
    Refused,
    Sandbox,
    Unavailable,
)


@pytest.fixture(scope="module")
def endpoint(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with dev(tmp_path_factory.mktemp("shop"), ROOT / "examples/shop/shop.py") as (address, output):
        assert "warning" not in output
        yield address


def test_client_keeps_types_refusals_and_keys(endpoint: str) -> None:
    with contextlib.closing(AppClient(endpoint, harness.PATIENCE_S)) as client:
        assert client.call(shop.restock, "tea", Decimal("4.10"), 1) == 1
        order = client.with_key("a").call(shop.place, "tea", "ann")
        assert (type(order), str(order.price), order.placed.tzname()) == (shop.Order, "4.10", "UTC")
        assert client.with_key("a").call(shop.place, "tea", "ann") == order
        with pytest.raises(shop.SoldOut, match="no tea is left"):
            client.call(shop.place, "tea", "bob")
        with pytest.raises(Refused, match="key"):
            client.with_key("a").call(shop.place, "tea", "bob")
        assert client.query(shop.orders, "ann") == [order]


def test_paused_command_is_unavailable(tmp_path: Path) -> None:
    with dev(tmp_path, ROOT / "examples/shop/shop.py") as (address, _):
        subprocess.run(["outrigger", f"--data={tmp_path / 'data'}", "pause", "restock"], check=True)
        with pytest.raises(Unavailable, match="paused"):
            AppClient(address, 3).call(shop.restock, "tea", Decimal(1), 1)
        with pytest.raises(Unavailable, match="paused"):
            asyncio.run(AsyncAppClient(address, 3).call(shop.restock, "tea", Decimal(1), 1))


def test_answers_of_a_node_need_no_slow_parser(endpoint: str) -> None:
    with contextlib.closing(AppClient(endpoint, harness.PATIENCE_S)) as client:
        client.call(shop.restock, "mint", Decimal(1), 1)  # Opens the session.
        with mock.patch("http.client.HTTPResponse.begin", side_effect=AssertionError):
            assert client.call(shop.restock, "mint", Decimal(1), 1) == 2
            assert client.query(shop.orders, "nobody") == []


def test_tasks_share_a_client(endpoint: str) -> None:
    async def buy(client: AsyncAppClient) -> None:
        await client.call(shop.restock, "rice", Decimal(1), 3)
        orders = (client.call(shop.place, "rice", "cy") for _ in range(5))
        ends = await asyncio.gather(*orders, return_exceptions=True)
        assert sorted(type(it).__name__ for it in ends) == ["Order"] * 3 + ["SoldOut"] * 2
        assert len(await client.query(shop.orders, "cy")) == 3

    with contextlib.closing(AsyncAppClient(endpoint, harness.PATIENCE_S)) as client:
        asyncio.run(buy(client))


def test_route_of_the_shop_can_be_repeated(endpoint: str, monkeypatch: pytest.MonkeyPatch) -> None:
    pytest.importorskip("fastapi")
    monkeypatch.setenv("SHOP_NODES", endpoint)
    web = importlib.import_module("web")
    with contextlib.closing(web.shop):
        asyncio.run(web.shop.call(shop.restock, "salt", Decimal(1), 1))
        first, again = (asyncio.run(web.order("dee", "salt", "k")) for _ in range(2))
        assert asyncio.run(web.history("dee")) == [first] == [again]
        with pytest.raises(shop.SoldOut):
            asyncio.run(web.order("dee", "salt", "other"))
    # Found as an operator: a bad version gave only the status 422, which no alert saw.
    for kind, status in [(CommandFailed, 500), (QueryFailed, 500), (Unavailable, 503), (shop.SoldOut, 409), (Refused, 422)]:
        assert asyncio.run(web.api.exception_handlers[Refused](mock.Mock(), kind("why"))).status_code == status


def test_sandbox_begins_with_an_export_and_runs_the_newer_migrations(endpoint: str, tmp_path_factory: pytest.TempPathFactory) -> None:
    client = AppClient(endpoint, harness.PATIENCE_S)
    client.call(shop.restock, "exported tea", Decimal("4.10"), 2)
    order = client.call(shop.place, "exported tea", "zoe")
    base = tmp_path_factory.getbasetemp()
    subprocess.run(["outrigger", "export", base / "shop.sqlite", f"--data={base / 'shop0/data'}"], check=True)
    before = (base / "shop.sqlite").read_bytes()
    with contextlib.closing(sqlite3.connect(base / "shop.sqlite")) as plain:
        assert plain.execute("SELECT price FROM orders WHERE customer = 'zoe'").fetchall() == [("4.10",)]

    migrations = {it.name: it.read_text() for it in sorted((ROOT / "examples/shop/migrations").iterdir())}
    with Sandbox(shop.app, data=base / "shop.sqlite") as box:
        assert box.query(shop.search, "zoe") == [order]
        assert box.call(shop.place, "exported tea", "zoe").id > order.id
        box.advance(timedelta(hours=1))  # Only the new order has a workflow.
        assert [it.state for it in box.query(shop.orders, "zoe")] == ["expired", "open"]
    wrong = App("shop", {**migrations, "4": "ALTER TABLE orders ADD paid NOT NULL"})
    with pytest.raises(RuntimeError, match="NOT NULL"):
        Sandbox(wrong, data=base / "shop.sqlite")
    with pytest.raises(RuntimeError, match="no file of `outrigger export`"):
        Sandbox(shop.app, data=__file__)
    assert (base / "shop.sqlite").read_bytes() == before
