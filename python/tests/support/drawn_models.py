"""Models, their rows, and changes of these models, for test_judge_migrations.py.

`covering` and `draw` read the same tables, so both forms of the judge get each new row.
"""

import dataclasses
import itertools
import random
from collections.abc import Iterator
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any, NamedTuple
from uuid import UUID

import sqlalchemy as sa

ID = UUID("12345678-1234-4e34-8234-123456789012")
MOMENTS = ["2026-03-17 09:30:00", "2026-03-17T09:30", "0001-01-01 23:59:59.25Z", "2026-03-17"]
# A type, and groups of values. A column has the values of one group.
TYPES: dict[str, tuple[Any, list[list[Any]]]] = {
    "int": (sa.BigInteger(), [[0, 1], [-7, 2026, 0], [2**53 + 1, -(2**63) + 1]]),
    "bool": (sa.Boolean(), [[True, False]]),
    "float": (sa.Double(), [[1.0, -3.0], [0.1, 2.5, -1e-7], [0.1 + 0.2, 1e22]]),
    "cents": (sa.Numeric(30, 2), [[Decimal(3), Decimal(0)], [Decimal("-9.10"), Decimal("0.05")]]),
    "rate": (
        sa.Numeric(34, 4),
        [
            [Decimal("1.5"), Decimal(-20), Decimal(1)],
            [Decimal("0.0050"), Decimal("-2.9999"), Decimal("12345678901234567.89")],
        ],
    ),
    "date": (sa.Date(), [[date(2026, 3, 17), date(1, 1, 1)]]),
    "datetime": (
        sa.DateTime(),
        [
            [datetime.fromisoformat(it) for it in group]
            for group in (
                ["2026-03-17", "1999-12-31"],
                ["2026-03-17 00:00:00.000001"],
                ["2026-03-17 10:00"],
            )
        ],
    ),
    "time": (sa.Time(), [[time(9, 30), time(0, 0, 1, 500)]]),
    "interval": (sa.Interval(), [[timedelta(days=3), timedelta(seconds=-5)]]),
    "uuid": (sa.Uuid(), [[ID, UUID(int=2**128 - 1)]]),
    "json": (sa.JSON(none_as_null=True), [[{"a": [1, "é"]}, []], [1, "x", True]]),
    "bytes": (sa.LargeBinary(), [[b"12", b"\0\xff"]]),
    "enum": (sa.Enum("new", "paid", "sent", native_enum=False), [["new"], ["paid", "sent"]]),
    "other enum": (sa.Enum("new", "paid", "lost", native_enum=False), [["new", "paid"], ["lost"]]),
    "text": (sa.Text(), []),
    "short text": (sa.String(40), []),
}
# For a text that becomes this type: one group that fits, and texts that nearly fit.
TEXTS = {
    "int": [["12", "-7", "0"], ["007"], ["1.5"], ["12 kg"], ["9223372036854775808"], [""]],
    "bool": [
        ["true", "T", "yes", "y", "On", "1", "FALSE", "f", "no", "n", "off", "0"],
        ["2"],
        ["maybe"],
    ],
    "float": [["0.1", "-2"], ["9007199254740993"], ["1,5"], ["007"]],
    "cents": [["9.1", "-0.05", "3"], ["0.005"], ["-0.00001"], ["1e2"], ["$5"], ["007"]],
    "date": [
        ["2026-03-17", "2024-02-29"],
        ["2026-02-30"],
        ["2026-31-12"],
        ["0000-01-01"],
        ["2026"],
        MOMENTS,
    ],
    "datetime": [MOMENTS, ["2026-03-17 09:30+02:00"], ["2026-03-17 24:00:00"], ["2026-02-30"]],
    "time": [["09:30", "23:59:59.5"], ["24:00"], ["9"]],
    "uuid": [[str(ID), ID.hex.upper()], ["1234"]],
    "json": [['{"a": 1}', "[]"], ["1.10"], ["tea"]],
    "enum": [["new", "sent"], ["NEW"], [""]],
}
NUMBERS = ["int", "bool", "float", "cents", "rate"]
STRINGS = ["text", "short text"]
ENUMS = ["enum", "other enum"]
# The changes that docs/write/model-migrations.md lists. Any other change stops at any value.
PROMISED = {
    *itertools.product(NUMBERS, NUMBERS),
    *itertools.product(STRINGS + ENUMS, [*NUMBERS, "date", "datetime", "time", "uuid", "json"]),
    *itertools.product(STRINGS + ENUMS, STRINGS + ENUMS),
    *itertools.product(["int", "cents", "rate", "bool", "date", "uuid", "json"], STRINGS),
    *itertools.permutations(["date", "datetime"]),
}
COLUMNS_OF_TABLE = 40
RELATED = [NUMBERS, NUMBERS, ["date", "datetime", "interval"], ENUMS]
# The parts of a model. The first choice of each part is the usual one.
CHOICES: dict[str, list[Any]] = {
    "key": [("id",), ("word",), ("id", "word")],
    "counts": [False, True],
    "needs_n": [False, True],
    "check": [None, "n > 0", "n >= 0", "n < 9 AND word <> ''"],
    "default": [None, "1", "2"],
    "is_unique": [False, True],
    "index": [None, "", "n > 1", "n > 2"],
    "parent": [None, "RESTRICT", "CASCADE"],
    "computed": [None, "by hand", "n * 12", "n + 1"],
    "collation": [None, "NOCASE"],
    "extra": [None, "optional", "filled"],
    "empty": [False, True],
    "in_python": [None, "constant", "factory"],
}


class Conversion(NamedTuple):
    old: str
    new: str
    values: list[Any]  # At most three.


def table(name: str, models: sa.MetaData, has: dict[str, Any], kinds: dict[str, str]) -> sa.Table:
    """`has` has one of each of the `CHOICES`, and `kinds` the types of further columns."""
    parts: list[Any] = [
        sa.Column("id", sa.Integer, nullable=False),
        sa.Column("word", sa.String(collation=has["collation"]), nullable=False),
        *(sa.Column(column, TYPES[kind][0]) for column, kind in kinds.items()),
        sa.Column("n", sa.Integer, nullable=not has["needs_n"], server_default=has["default"]),
        sa.PrimaryKeyConstraint(*has["key"]),
    ]
    if has["check"]:
        parts.append(sa.CheckConstraint(has["check"]))
    if has["is_unique"]:
        parts.append(sa.UniqueConstraint("n"))
    if has["index"] is not None:
        where = sa.text(has["index"]) if has["index"] else None
        parts.append(sa.Index(f"{name}_n", "n", unique=True, sqlite_where=where))
    if has["parent"]:
        parts.append(sa.ForeignKeyConstraint(["n"], ["parent.id"], ondelete=has["parent"]))

    if has["computed"] == "by hand":
        parts.append(sa.Column("computed", sa.Integer, server_default="7"))
    elif has["computed"]:
        parts.append(sa.Column("computed", sa.Integer, sa.Computed(has["computed"])))
    if has["extra"]:
        is_optional = has["extra"] == "optional"
        parts.append(sa.Column("extra", sa.Text, nullable=is_optional, server_default="it's"))
    if has["empty"]:
        parts.append(sa.Column("empty", sa.Text))
    if has["in_python"] == "constant":
        parts.append(
            sa.Column("constant", sa.Numeric(9, 2), nullable=False, default=Decimal("2.5"))
        )
    elif has["in_python"]:
        parts.append(sa.Column("made", sa.Text, nullable=False, default=lambda: "by a factory"))

    counts = has["counts"] and has["key"] == ("id",)
    return sa.Table(name, models, *parts, sqlite_autoincrement=counts)


@dataclasses.dataclass
class Case:
    """The change of one table."""

    old: dict[str, Any]  # One of each of the `CHOICES`.
    new: dict[str, Any] | None  # `None` drops the table.
    conversions: dict[str, Conversion]  # By the name of the column.
    has_search: bool = False


def _groups(old: str, new: str) -> list[list[Any]]:
    like = {"rate": "cents", "other enum": "enum"}
    return TYPES[old][1] or TEXTS.get(like.get(new, new), [["tea", "007", ""]])


def _named(conversions: list[Conversion]) -> dict[str, Conversion]:
    return {f"it{number}": conversion for number, conversion in enumerate(conversions)}


def _each_conversion() -> Iterator[Conversion]:
    """Each value has a column of its own, because a stop at one value would hide the others."""
    for old, new in itertools.product(TYPES, repeat=2):
        values = [value for group in _groups(old, new) for value in group]
        if old == new or (old, new) in PROMISED and old != "short text":
            yield from (Conversion(old, new, [value, None]) for value in values)
        else:
            yield Conversion(old, new, values[:1])
    # Without a value, nothing needs a stop. With two values, the second can need it.
    yield Conversion("date", "int", [None])
    yield Conversion("rate", "cents", [Decimal("1.5"), Decimal("-0.001")])


def covering() -> Iterator[Case]:
    """Gives each change of a type with each value, and each change of one part of a model."""
    usual = {part: among[0] for part, among in CHOICES.items()}
    conversions = [*_each_conversion()]
    for start in range(0, len(conversions), COLUMNS_OF_TABLE):
        yield Case(usual, usual, _named(conversions[start : start + COLUMNS_OF_TABLE]))

    # A part changes alone, because any other change that rebuilds the table would bring it along.
    has_search = itertools.cycle([True, False, False])
    for part, among in CHOICES.items():
        for old, new in itertools.permutations(among, 2):
            yield Case(usual | {part: old}, usual | {part: new}, {}, next(has_search))

    # A rebuilt table must keep each part that has not changed.
    rebuilding = _named([Conversion("int", "text", [7])])
    for part, among in CHOICES.items():
        kept = usual | {part: among[-1]}
        yield Case(kept, kept, rebuilding, has_search=True)
    yield Case(usual, None, {})


def draw(chance: random.Random) -> Case:
    old, new = chance.choice(
        [
            chance.sample(list(TYPES), 2),
            chance.sample(chance.choice(RELATED), 2),
            ["text", chance.choice(list(TEXTS))],
            [chance.choice(list(TYPES)), "text"],
            *[[chance.choice(list(TYPES))] * 2] * 3,
        ]
    )
    groups = _groups(old, new)
    values = chance.choices(chance.choice([groups[0], chance.choice(groups)]), k=2)

    has = {part: chance.choice(among) for part, among in CHOICES.items()}
    changed = dict(has)
    for part in chance.sample(list(CHOICES), chance.randint(old == new, 2)):
        changed[part] = chance.choice([it for it in CHOICES[part] if it != has[part]])
    return Case(has, changed, _named([Conversion(old, new, values)]), chance.random() < 0.25)
