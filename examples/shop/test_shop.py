"""Run with: pytest"""

from collections.abc import Iterator
from datetime import timedelta
from decimal import Decimal

import pytest
from shop import SoldOut, app, orders, pay, place, restock, search

from outrigger import Sandbox


@pytest.fixture
def shop() -> Iterator[Sandbox]:
    with Sandbox(app) as sandbox:
        sandbox.call(restock, "tea", Decimal("4.10"), 1)
        yield sandbox


def test_unpaid_order_expires_and_frees_its_item(shop: Sandbox) -> None:
    order = shop.call(place, "tea", "ann")
    assert (order.price, order.placed) == (Decimal("4.10"), shop.now)
    with pytest.raises(SoldOut, match="no tea is left"):
        shop.call(place, "tea", "bob")
    shop.advance(timedelta(hours=1))
    assert shop.sql("SELECT state, at FROM history") == [("expired", "2026-01-01 00:15:00")]
    assert shop.call(place, "tea", "bob").customer == "bob"


def test_paid_order_stays_and_gets_a_mail(shop: Sandbox) -> None:
    shop.call(pay, shop.call(place, "tea", "ann").id)
    shop.finish(shop.effects[0], "r1")
    shop.advance(timedelta(hours=1))
    assert [order.state for order in shop.query(orders, "ann")] == ["paid"]
    assert [it.data for it in shop.effects] == [{"to": "ann", "text": "You have paid 4.10: r1"}]


def test_declined_card_frees_the_item(shop: Sandbox) -> None:
    shop.call(pay, shop.call(place, "tea", "ann").id)
    shop.finish(shop.effects[0], error="no money")
    assert shop.sql("SELECT count, state FROM stock, orders") == [(1, "declined")]
    assert [it.name for it in shop.effects] == ["refund"]


def test_repeated_request_places_one_order(shop: Sandbox) -> None:
    first, second = (shop.with_key("7f3a").call(place, "tea", "ann") for _ in range(2))
    assert first == second


def test_owner_gets_a_report_each_night(shop: Sandbox) -> None:
    shop.call(pay, shop.call(place, "tea", "ann").id)
    shop.finish(shop.effects[0], "r1")
    shop.advance(timedelta(days=2))
    assert [it["text"][-4:] for it in shop.effects if it["to"] == "owner"] == ["4.10", "y: 0"]


def test_search_finds_an_order_by_the_beginnings_of_its_words(shop: Sandbox) -> None:
    order = shop.call(place, "tea", "Ann Müller")
    assert shop.query(search, 'teas, "mull') == [order]
    assert shop.query(search, "coffee OR tea") == shop.query(search, "*") == []
