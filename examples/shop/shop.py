"""A shop on tables: stock, a workflow for each order, mails, a daily report, a search."""

import re
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Annotated

from msgspec import Meta

from outrigger import App, Effect, Flow, Reader, Refused, Transaction, Workflow

app = App("shop", migrations="migrations")
Name = Annotated[str, Meta(max_length=200)]


@dataclass
class Stock:
    item: str
    price: Decimal
    count: int


@dataclass
class Order:
    id: int
    item: str
    customer: str
    price: Decimal
    placed: datetime
    state: str


@dataclass
class Payment:
    amount: Decimal
    placed: datetime | None = None  # The payments of an earlier version lack it.


class SoldOut(Refused):
    """Clients get this class, too."""

    status = 409  # For the web server.


@app.command
def restock(tx: Transaction, item: str, price: Decimal, count: int) -> int:
    """Adds to the stock. Returns how many there are."""
    if not 0 <= price < 1_000_000 or len(str(price)) > 20:
        raise Refused("not a price")
    return tx.one(int, """
        INSERT INTO stock VALUES (?, ?, ?)
        ON CONFLICT DO UPDATE SET price = excluded.price, count = count + excluded.count
        RETURNING count""", item, price, count)


@app.command
def place(tx: Transaction, item: str, customer: Name) -> Order:
    """Holds an item for 15 minutes."""
    price = tx.first(Decimal, """
        UPDATE stock SET count = count - 1 WHERE item = ? AND count > 0 RETURNING price""", item)
    if price is None:
        raise SoldOut(f"no {item} is left")
    order = tx.one(Order, """
        INSERT INTO orders (item, customer, price, placed) VALUES (?, ?, ?, ?) RETURNING *""",
                   item, customer, price, tx.now)
    tx.start(checkout, order.id, id=f"order/{order.id}")
    return order


@app.command
def pay(tx: Transaction, order: int) -> None:
    """Begins to charge the customer."""
    if not (found := change(tx, order, "open", "paying")):
        raise Refused("this order is not open")
    tx.send(f"order/{order}", Payment(found.price, found.placed))


@app.workflow
async def checkout(flow: Flow, order: int) -> None:
    try:
        payment = await flow.receive(Payment, timeout=timedelta(minutes=15))
    except Refused:  # The time is over, or an operator has cancelled the order.
        await flow.call(put_back, order, "expired")
        raise
    try:
        receipt = await flow.effect(charge, order, payment.amount, payment.placed)
        await flow.call(confirm, order, receipt)
    except Refused:
        await flow.call(put_back, order, "declined")
        # A charge that was given up may still have happened.
        await flow.effect(refund, order, payment.placed)
        raise


@app.timer
def confirm(tx: Transaction, order: int, receipt: str) -> None:
    if paid := change(tx, order, "paying", "paid"):
        tx.effect(mail, paid.customer, f"You have paid {paid.price}: {receipt}")


@app.timer
def put_back(tx: Transaction, order: int, state: str) -> None:
    if ended := change(tx, order, "open", state) or change(tx, order, "paying", state):
        tx.sql("UPDATE stock SET count = count + 1 WHERE item = ?", ended.item)


# After a restore, a new order can get the number of a lost one. So the key has its time, too.
@app.effect(tries=3, at_once=100, key=lambda order, placed, **_: f"{order}/{placed}")
async def charge(effect: Effect, order: int, amount: Decimal, placed: datetime | None = None) -> str:
    # Call the bank here. Give it effect.id as its idempotency key: this can run twice.
    print(f"charging {amount} for order {order}")
    return f"receipt-{effect.id}"


@app.effect(key=lambda order, placed: f"{order}/{placed}")
async def refund(effect: Effect, order: int, placed: datetime | None = None) -> None:
    print(f"refunding order {order}, if it was charged")


@app.effect(give_up_after=timedelta(days=1))
def mail(effect: Effect, to: str, text: str) -> None:
    print(f"mail {effect.id} to {to}: {text}")


@app.every("0 3 * * *", zone="Europe/Berlin")
def report(tx: Transaction) -> None:
    sold = tx.first(Decimal, "SELECT sum(decimal(price)) FROM orders WHERE state = 'paid' AND placed >= ?",
                    tx.now - timedelta(days=1))
    tx.effect(mail, "owner", f"Sold in the last day: {sold or 0}")


@app.query
def stock(db: Reader) -> list[Stock]:
    """The first 100 items. The page of the shop watches this query."""
    return db.all(Stock, "SELECT item, price, count FROM stock ORDER BY item LIMIT 100")


@app.query
def progress(db: Reader, order: int) -> Workflow | None:
    """The checkout of an order. A client watches this query to wait for its end."""
    return db.workflow(f"order/{order}")


@app.query
def orders(db: Reader, customer: str) -> list[Order]:
    """The newest 100 orders of a customer."""
    return db.all(Order, "SELECT * FROM orders WHERE customer = ? ORDER BY id DESC LIMIT 100",
                  customer)


@app.query
def search(db: Reader, words: Name) -> list[Order]:
    """The 100 orders whose item and customer fit the words best."""
    # Within quotes, a word of a user is no operator of FTS5.
    quoted = " ".join(f'"{word}"*' for word in re.findall(r"\w+", words))
    return db.all(Order, """
        SELECT orders.* FROM order_search(?) JOIN orders ON orders.id = order_search.rowid
        ORDER BY rank, orders.id LIMIT 100""", quoted) if quoted else []


def change(tx: Transaction, order: int, old: str, new: str) -> Order | None:
    return tx.first(Order, "UPDATE orders SET state = ? WHERE id = ? AND state = ? RETURNING *",
                    new, order, old)


if __name__ == "__main__":
    app.run()
