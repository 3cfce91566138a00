"""Invoices with SQLModel: models as arguments and results, exact money, and a monthly run in slices."""

import uuid
from datetime import date, timedelta
from decimal import Decimal

from outrigger.sqlalchemy import session
from sqlmodel import Field, Relationship, Session, SQLModel, col, func, select

from outrigger import App, Reader, Transaction

app = App("invoices", migrations="migrations")
SLICE = 100


class NewCustomer(SQLModel):
    name: str = Field(min_length=1, max_length=200, unique=True)
    monthly_fee: Decimal = Field(ge=0, max_digits=10, decimal_places=2)


class Customer(NewCustomer, table=True):
    id: int | None = Field(default=None, primary_key=True)
    invoices: list["Invoice"] = Relationship(back_populates="customer")


class NewInvoice(SQLModel):
    customer_id: int = Field(foreign_key="customer.id", index=True)
    amount: Decimal = Field(ge=0, max_digits=10, decimal_places=2)
    text: str = Field(max_length=1000)


class Invoice(NewInvoice, table=True):
    id: uuid.UUID = Field(default_factory=uuid.uuid4, primary_key=True)
    customer: Customer = Relationship(back_populates="invoices")


@app.command
def sign_up(tx: Transaction, customer: NewCustomer) -> Customer:
    """A name that is taken is refused with ConstraintFailed."""
    session(tx, Session).add(added := Customer.model_validate(customer))
    return added  # The session is flushed first, so it has its id.


@app.command
def bill(tx: Transaction, invoice: NewInvoice) -> Invoice:
    session(tx, Session).add(added := Invoice.model_validate(invoice))
    return added


@app.every("0 3 1 * *")
def begin_month(tx: Transaction) -> None:
    bill_fees(tx, tx.now.date(), 0)


@app.timer
def bill_fees(tx: Transaction, month: date, after: int) -> None:
    """Bills one slice of the customers, and sets itself again. Other commands run in between."""
    customers = session(tx, Session).exec(
        select(Customer).where(col(Customer.id) > after).order_by(col(Customer.id)).limit(SLICE)).all()
    for it in customers:
        session(tx, Session).add(Invoice(customer_id=it.id or 0, amount=it.monthly_fee, text=f"Fee for {month:%Y-%m}"))
    if len(customers) == SLICE:
        tx.after(timedelta(milliseconds=100), bill_fees, month, customers[-1].id or 0)


@app.query
def owed(db: Reader, name: str) -> Decimal:
    total = func.coalesce(func.sum(Invoice.amount), 0)
    return session(db, Session).exec(select(total).join(Customer).where(Customer.name == name)).one()


if __name__ == "__main__":
    app.run()
