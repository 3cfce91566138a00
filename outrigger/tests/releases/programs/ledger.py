"""The program of the sets with tables of the Python package. Each set has its own copy.

The recorder cuts out the edition and the part with workflows for a release that lacks them.
"""

import os
import time
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any

import outrigger
from outrigger import App, Effect, Outcome, Reader, Transaction

app = App("ledger", migrations="migrations", edition=2027)

TWO_CENTURIES = timedelta(days=200 * 365)


@dataclass
class Letter:
    item: str
    price: Decimal
    copies: int = 1


@dataclass
class UrgentLetter(Letter):
    hours: int = 2


def is_set(switch: str) -> bool:
    return Path(os.environ["SWITCHES"], switch).exists()


@app.command
def order(tx: Transaction, item: str, price: Decimal, due: datetime) -> int:
    """Stores times and an amount, and leaves a timer that fires, one that waits, and an effect."""
    tx.sql(
        "INSERT INTO orders (item, price, due, placed, stamped, luck) "
        "VALUES (?, ?, ?, ?, CURRENT_TIMESTAMP, ?)",
        *(item, price, due, tx.now, tx.random.randrange(10**9)),
    )
    # Without the edition, this sum is computed with floats.
    tx.sql("UPDATE orders SET price = price + ? WHERE item = ?", Decimal("0.20"), item)
    tx.after(timedelta(0), remind, item, due)
    tx.after(TWO_CENTURIES, remind, item, due)
    tx.effect(mail, Letter(item, price))
    return tx.one(int, "SELECT count(*) FROM orders")


@app.command
def be_lenient(tx: Transaction, item: str) -> None:
    """Passes values that only a program without the edition may pass."""
    tx.effect(mail, UrgentLetter(f"urgent {item}", Decimal("1.50")))
    letter: Any = {"item": f"plain {item}", "price": "2.50"}
    tx.effect(mail, letter)


@app.command
def tick(tx: Transaction, name: str) -> None:
    """The load. The switches let it hang, or end the program."""
    if is_set("break"):
        os._exit(1)
    while is_set("hang"):
        Path(os.environ["SWITCHES"], "hangs").touch()
        time.sleep(0.05)
    tx.sql("INSERT INTO ticks VALUES (?)", name)


@app.timer
def remind(tx: Transaction, item: str, due: datetime, tone: str = "kind") -> None:
    tx.sql("INSERT INTO events VALUES (?, ?)", item, f"{tone} reminder of {due.isoformat()}")


@app.effect
def mail(effect: Effect, letter: Letter) -> str:
    if not is_set("mail"):
        raise ConnectionError("the mail has to wait")
    return f"{effect.id} for {letter.price}"


@app.outcome(mail)
def mailed(tx: Transaction, outcome: Outcome[str], letter: Letter) -> None:
    tx.sql("INSERT INTO events VALUES (?, ?)", letter.item, f"mailed {outcome.result}")


@app.query
def due(db: Reader, item: str) -> str:
    found = db.one(datetime, "SELECT due FROM orders WHERE item = ?", item)
    return found.isoformat()


# Workflows begin.
import pydantic


class Parcel(pydantic.BaseModel):
    """The edition stores its default in another way, which gives an effect another id."""

    item: str
    grams: int = 500


@dataclass
class Arrived:
    place: str


@app.effect
def label(effect: Effect, parcel: Parcel, due: datetime) -> str:
    return str(effect.id)


@app.timer
def note(tx: Transaction, item: str, event: str, times: int = 1) -> str:
    tx.sql("INSERT INTO events VALUES (?, ?)", item, event)
    return event * times


@app.workflow
async def deliver(flow: outrigger.Flow, item: str, due: datetime, price: Decimal) -> None:
    packed = await flow.call(note, item, "packed")
    first = await flow.effect(label, Parcel(item=item), due)
    arrived = await flow.receive(Arrived, timeout=TWO_CENTURIES)
    second = await flow.effect(label, Parcel(item=arrived.place), due)
    await flow.call(note, item, f"delivered: {packed}, {first}, {second}, {price}")


@app.command
def ship(tx: Transaction, item: str, price: Decimal, due: datetime) -> None:
    tx.start(deliver, item, due, price, id=item)


@app.command
def arrive(tx: Transaction, item: str) -> None:
    tx.send(item, Arrived(f"door of {item}"))


# Workflows end.

app.run()
