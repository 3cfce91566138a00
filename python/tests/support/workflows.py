"""A shop in a sandbox, whose workflow a test writes as text. That text can use all names of this module."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from textwrap import indent
from typing import Any

import msgspec

import outrigger
from outrigger import (
    App,
    Effect,
    Refused,
    Sandbox,
    Transaction,
)

from .without_edition import WithoutEdition

MIGRATIONS = {"1": "CREATE TABLE done (what TEXT); CREATE TABLE orders (id INTEGER PRIMARY KEY, item TEXT)"}
DAY = timedelta(days=1)


@dataclass
class Shipped:
    parcel: int = 0


class Priced(msgspec.Struct):
    price: Decimal
    at: datetime


class SoldOut(Refused):
    pass


def note(tx: Transaction, what: str) -> int:
    return tx.one(int, "INSERT INTO done VALUES (?) RETURNING rowid", what)


def reserve(tx: Transaction, order: int) -> None:
    note(tx, "reserve")
    if order == 0:
        raise SoldOut("no tea")


def release(tx: Transaction, order: int) -> None:
    note(tx, "release")


def charge(effect: Effect, order: int) -> str:
    raise AssertionError


async def refund(effect: Effect, order: int) -> None: ...
def check_fraud(effect: Effect, order: int) -> None: ...
def ask_for_review(effect: Effect, order: int) -> None: ...


def version(body: str, more: str = "", decorator: str = "@app.workflow") -> Any:
    """Returns the names of a program whose workflow `checkout` has this body."""
    app = App("shop", MIGRATIONS)
    names: dict[str, Any] = {**vars(outrigger), **globals(), "app": app}
    if "def reserve" not in more:
        app.command(reserve)
    for timer in note, release:
        app.timer(timer)
    for effect in charge, refund, check_fraud, ask_for_review:
        app.effect(tries=3)(effect)
    workflow = f"{decorator}\nasync def checkout(flow: Flow, order: int):\n{indent(body, '    ')}\n" if body else ""
    exec(f"""{workflow}{more}
@app.command
def do(tx: Transaction, code: str):
    return eval(code)""", names)  # noqa: S102
    return names


class Shop(Sandbox):
    def do(self, code: str) -> Any:
        return self.call(self._app._functions["do"][1], code)

    def start(self, order: int = 7) -> "Shop":
        self.do(f"tx.start(checkout, {order}, id='w')")
        return self

    def change(self, body: str, more: str = "") -> None:
        self.upgrade(version(body, more)["app"])

    @property
    def done(self) -> list[str]:
        return [it for (it,) in self.sql("SELECT what FROM done")]

    @property
    def waiting(self) -> list[str]:
        return [it.name for it in self.effects]

    @property
    def end(self) -> tuple[str, Any] | None:
        found = self.workflow("w")
        return (found.state, found.result) if found else None


class ShopWithoutEdition(WithoutEdition, Shop):
    pass
