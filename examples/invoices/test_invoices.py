"""Run with: pytest"""

from datetime import timedelta
from decimal import Decimal

import pytest
from invoices import NewCustomer, NewInvoice, app, bill, owed, sign_up
from outrigger.alembic import next_migration
from sqlmodel import SQLModel

from outrigger import ConstraintFailed, Sandbox


def test_migrations_fit_the_models() -> None:
    assert next_migration(app, SQLModel.metadata) == ""


def test_money_is_exact() -> None:
    with Sandbox(app) as books:
        ann = books.call(sign_up, NewCustomer(name="ann", monthly_fee=Decimal(0)))
        assert ann.id is not None
        for amount in ("0.10", "0.20"):
            books.call(bill, NewInvoice(customer_id=ann.id, amount=Decimal(amount), text="tea"))
        assert str(books.query(owed, "ann")) == "0.30"
        with pytest.raises(ConstraintFailed, match="FOREIGN KEY"):
            books.call(bill, NewInvoice(customer_id=99, amount=Decimal(1), text="for nobody"))


def test_each_customer_gets_one_fee_a_month() -> None:
    with Sandbox(app) as books:
        for number in range(250):
            books.call(sign_up, NewCustomer(name=f"customer {number}", monthly_fee=Decimal("9.99")))
        books.advance(timedelta(days=1))
        assert books.sql("SELECT count(DISTINCT customer_id), sum(amount) FROM invoice") == [(250, Decimal("2497.50"))]
