"""The tables of the judges of amounts, and the values from which their rows and literals are drawn."""

import random
import re
from typing import NamedTuple

TABLES = """
CREATE TABLE accounts (id INTEGER PRIMARY KEY, name TEXT, balance {amount} NOT NULL, credit {amount}, n INTEGER);
CREATE TABLE lines (id INTEGER PRIMARY KEY, account INTEGER, amount {amount} NOT NULL, fee {cents}, qty INTEGER,
    rate {float}, code TEXT, doc TEXT);
CREATE INDEX by_amount ON lines (amount);
CREATE VIEW renamed AS SELECT id, amount AS price, fee AS balance, qty AS amount FROM lines;
CREATE VIEW totals (account, total, lines) AS SELECT account, sum(amount), count(*) FROM lines GROUP BY account;
"""
OUR_TABLES = TABLES.format(
    amount="TEXT COLLATE decimal", cents="DECIMAL_TEXT(20, 2) COLLATE decimal", float="REAL"
)
THEIR_TABLES = TABLES.format(amount="NUMERIC", cents="NUMERIC(20, 2)", float="DOUBLE PRECISION")

AMOUNTS = [
    "0",
    "0.10",
    "0.20",
    "0.3",
    "-5",
    "9",
    "10",
    "9.99",
    "100.00",
    "-0.001",
    "2.675",
    "1000.5",
    "-20.50",
    "12345678901234567.89",
]
CENTS = ["0.10", "0.20", "9.00", "10.00", "-3.35"]
INTEGERS = [0, 1, 2, 3, 7, -4, 10, 100]
FRACTIONS = [
    "0.1",
    "1.19",
    "2.50",
    "100.0",
    ".5",
    "1e2",
    "0.30",
    "10.0",
    "9.990",
    "0.123456789012345678",
]
# PostgreSQL keeps 15 digits of a float, so these have no more.
FLOATS = ["19.99", "2.675", "0.1", "3.0", "-0.075", "0.00001", "1e15", "1234567.89012345"]
JSON_NUMBERS = [*AMOUNTS, "1999", "0.123456789012345678", "9999999999999999999", "1.5e3", "null"]
ROWS = 6

_TWO_TEXTS = re.compile("«(.*?)¦(.*?)»")


def for_us(text: str) -> str:
    return _TWO_TEXTS.sub(r"\1", text)


def for_postgres(text: str) -> str:
    return _TWO_TEXTS.sub(r"\2", text)


class Columns(NamedTuple):
    """A source has each of the last three kinds, or none of them."""

    amounts: tuple[str, ...] = ()
    integers: tuple[str, ...] = ()
    fractions: tuple[str, ...] = ()
    floats: tuple[str, ...] = ()
    texts: tuple[str, ...] = ()  # Each is the text of a number.
    documents: tuple[str, ...] = ()

    def of(self, table: str) -> "Columns":
        return Columns(*(tuple(f"{table}.{name}" for name in names) for names in self))

    def beside(self, other: "Columns") -> "Columns":
        return Columns(*(own + more for own, more in zip(self, other)))


NO_COLUMNS = Columns()
STORED = {
    "accounts": Columns(("balance", "credit"), ("id", "n")),
    "lines": Columns(
        ("amount", "fee"), ("id", "account", "qty"), (), ("rate",), ("code",), ("doc",)
    ),
}
VIEWS = {
    "renamed": Columns(("price", "balance"), ("id", "amount")),
    "totals": Columns(("total",), ("account", "lines")),
}


def _text_or_null(chance: random.Random, texts: list[str]) -> str:
    return "NULL" if chance.random() < 0.2 else f"'{chance.choice(texts)}'"


def _integer_or_null(chance: random.Random) -> str:
    return chance.choice([*map(str, INTEGERS), "NULL"])


def drawn_line(chance: random.Random, id: int) -> dict[str, str]:
    """Returns a literal for each column of `lines`."""
    members = f'"number": {chance.choice(JSON_NUMBERS)}, "string": "{chance.choice(AMOUNTS)}"'
    return {
        "id": str(id),
        "account": str(chance.randint(1, 3)),
        "amount": f"'{chance.choice(AMOUNTS)}'",
        "fee": _text_or_null(chance, CENTS),
        "qty": _integer_or_null(chance),
        "rate": chance.choice([*FLOATS, "NULL"]),
        "code": _text_or_null(chance, AMOUNTS),
        "doc": f"'{{{members}}}'",
    }


def inserting(lines: list[dict[str, str]]) -> str:
    rows = (f"({', '.join(line.values())})" for line in lines)
    return f"INSERT INTO lines VALUES {', '.join(rows)}"


def drawn_rows(chance: random.Random) -> list[str]:
    def account(id: int) -> str:
        amounts = f"'{chance.choice(AMOUNTS)}', {_text_or_null(chance, AMOUNTS)}"
        return f"({id}, 'n{id % 3}', {amounts}, {_integer_or_null(chance)})"

    ids = range(1, ROWS + 1)
    return [
        "DELETE FROM accounts",
        "DELETE FROM lines",
        f"INSERT INTO accounts VALUES {', '.join(map(account, ids))}",
        inserting([drawn_line(chance, id) for id in ids]),
    ]
