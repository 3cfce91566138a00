"""A program of release 0.1.12, whose functions meet each rule that has changed since.

older_entries.txt has lines for it, after `>`, and what the package of that release has answered, after `<`.
"""

import enum
from dataclasses import dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Annotated, NamedTuple
from uuid import UUID

import annotated_types

from outrigger import App, Effect, Outcome, Refused, Transaction

app = App("older", {})
DAY = timedelta(days=1)


class Size(enum.Enum):
    LARGE = "large"


class Transfer(NamedTuple):
    payer: int
    payee: int


class SoldOut(Refused):
    pass


@dataclass
class User:
    name: str
    visits: int = 0


@dataclass
class StoredUser(User):
    hash: str = "secret"


@app.timer
def greet(tx: Transaction, user: User, at: datetime, tries: int = 3) -> None:
    tx.sql("SELECT ?, ?, ?", user.name, at, tries)


@app.effect(tries=2)
def charge(effect: Effect, user: User) -> Decimal:
    return Decimal(1)


@app.outcome(charge)
def charged(tx: Transaction, outcome: Outcome[Decimal], user: User) -> None:
    tx.sql("SELECT ?, ?, ?", outcome.result, outcome.error, user.name)


@app.command
def write(tx: Transaction) -> float:
    in_nepal = tx.now.astimezone(timezone(timedelta(minutes=345)))
    tx.sql("SELECT ?, ?, ?, ?", tx.now, in_nepal, tx.now.replace(tzinfo=None), date(2026, 1, 2))
    tx.sql("SELECT 1 + ?, 2 < ?", Decimal("0.10"), Decimal("NaN"))
    tx.sql("SELECT ?, ?, ?, ?, ?", Size.LARGE, UUID(int=7), b"\xff", DAY, float("inf"))
    return tx.random.random()


@app.command
def read(tx: Transaction) -> str:
    kinds = [Decimal, datetime, datetime, bytes, Transfer]
    return " ".join(str(tx.one(kind, "SELECT")) for kind in kinds)


@app.command
def plan(tx: Transaction) -> User:
    tx.after(DAY, greet, StoredUser("ann"), tx.now.astimezone(timezone(timedelta(hours=1))))
    tx.effect(charge, {"name": "bob"})
    return StoredUser("eve")


@app.command
def take(tx: Transaction, count: Annotated[int, annotated_types.Gt(0)]) -> int:
    if count == 7:
        raise SoldOut("tea is sold out")
    return count


if __name__ == "__main__":
    app.run()
