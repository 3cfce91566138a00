"""The order as a program with tables."""

import asyncio

from shop import BOOKS, ITEMS, SCHEMA

from outrigger import App, Effect, Flow, Reader, Transaction

app = App("shop", migrations={"1": SCHEMA})


@app.command
def reserve(tx: Transaction, order: int) -> None:
    tx.sql("UPDATE stock SET count = count - 1 WHERE item = ?", order % ITEMS)
    tx.sql("INSERT INTO orders (id, item) VALUES (?, ?)", order, order % ITEMS)


@app.effect(at_once=1000)
async def charge(effect: Effect, order: int, call_ms: int) -> str:
    await asyncio.sleep(call_ms / 1000)
    return f"receipt-{order}"


@app.command
def mark_paid(tx: Transaction, order: int, receipt: str) -> None:
    tx.sql("UPDATE orders SET receipt = ? WHERE id = ?", receipt, order)


@app.workflow
async def checkout(flow: Flow, order: int, call_ms: int) -> None:
    await flow.call(reserve, order)
    receipt = await flow.effect(charge, order, call_ms)
    await flow.call(mark_paid, order, receipt)


@app.command
def place(tx: Transaction, order: int, call_ms: int) -> str:
    return tx.start(checkout, order, call_ms, id=f"order/{order}")


@app.query
def ended(db: Reader, orders: list[int]) -> list[int]:
    """One statement finds the paid orders, so that only their workflows are looked up."""
    paid = db.all(int, "SELECT id FROM orders WHERE id IN (?) AND receipt IS NOT NULL", orders)
    return [order for order in paid if (it := db.workflow(f"order/{order}")) and it.state == "done"]


@app.query
def books(db: Reader) -> list[int]:
    return list(db.sql(BOOKS)[0])


if __name__ == "__main__":
    app.run()
