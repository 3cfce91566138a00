"""Rows, SQLAlchemy expressions and plain SQL for test_judge_sql.py.

The functions `covering_…` and `Drawing` read the same tables, so both forms of the judge get each
new type, operator and place.
"""

import functools
import itertools
import operator
import random
from collections.abc import Callable, Iterator
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any, NamedTuple
from uuid import UUID

import sqlalchemy as sa
from sqlalchemy import func, select

TYPES: dict[str, Any] = {
    "Integer": sa.Integer(),
    "Numeric": sa.Numeric(40, 2),
    "DateTime": sa.DateTime(),
    "Zoned": sa.DateTime(timezone=True),
    "Date": sa.Date(),
    "Time": sa.Time(),
    "Interval": sa.Interval(),
    "Uuid": sa.Uuid(),
    "Text": sa.Text(),
    "Boolean": sa.Boolean(),
    "JSON": sa.JSON(none_as_null=True),
}
TIMES = [
    datetime.fromisoformat(it)
    for it in (
        "2026-01-01 00:00:00",
        "2026-01-01 00:00:00.000001",
        "2025-12-31 23:59:59.999999",
        "2024-02-29 12:30:10.120000",
        "2027-01-03 12:00:00",
        "1969-12-31 23:59:59.500000",
        "1900-03-01 06:07:08.000090",
        # With these, there is a time in each month, and on each day of the week.
        "2024-12-30 13:00:00",
        "2026-04-01 00:00:00",
        "2026-05-15 23:00:59",
        "2026-06-30 23:59:59.999500",
        "2026-07-01 00:30:00",
        "2026-08-08 08:08:08",
        "2026-09-30 12:00:00.250000",
        "2026-10-01 00:00:00",
        "2026-11-29 18:45:00",
    )
]
ZONES = [timezone(timedelta(minutes=it)) for it in (60, -210, 345)]
WORDS = ["Tea", "Jürgen", "JÜRGEN", "ßİΣж", "t_a", "t%", "t*a", "[t]ea", "t?a", "t\\_a", "tea\\"]
# PostgreSQL refuses a pattern that ends in its escape, as the last word does.
PATTERNS = [
    *WORDS[:-1],
    "%",
    "_",
    "%Ü%",
    "j_rgen",
    "\\tea",
    "t\\%",
    "%\\\\",
    "t*_a",
    "t**a",
    "t/_a",
]
AMOUNTS = "0 0.00 1 -1 0.10 0.20 0.30 9.10 9.99 20 100.10 -490.90 2.5 -2.5 0.005 -0.075 1E+3"
VALUES: dict[str, list[Any]] = {
    "Integer": [0, 1, -1, 2, 3, 20, 31, -7],
    "Numeric": [*map(Decimal, AMOUNTS.split()), Decimal("90071992547409.93")],
    "DateTime": TIMES,
    "Zoned": [
        *(it.replace(tzinfo=timezone.utc) for it in TIMES),
        *(it.replace(tzinfo=zone) for it, zone in zip(TIMES, itertools.cycle(ZONES))),
        TIMES[0].replace(hour=1, tzinfo=ZONES[0]),  # The first time, in another zone.
    ],
    "Time": [time(0), time(0, 0, 0, 1), time(9, 5, 7), time(23, 59, 59, 999_999)],
    "Date": [*(it.date() for it in TIMES), date(2026, 1, 31)],
    "Interval": [
        *(timedelta(days=it) for it in (0, 1, 30, -1, 366, -0.25)),
        *(timedelta(microseconds=it) for it in (1, -1, 1_500_000, 5_400_000_000)),
    ],
    "Uuid": [UUID(int=it) for it in (0, 1, 0x1E5, 2**128 - 1, 2**127 // 3, 2**127 // 7)],
    "Text": ["tea", "pot", "9", "10", "1.0", "1", "", *WORDS],
    "Pattern": PATTERNS,
    "Float": [1.19, 0.5, -2.0, 1.5, 2.5, -0.5, -3.5, 2.7, -2.7],
    "Rate": [*map(Decimal, "0 1 0.0050 -0.0050 0.0049 2.4951 -2.5 0.1 99.9999".split())],  # noqa: SIM905
    "Boolean": [True, False],
    "JSON": [
        {"text": "tea", "count": 3, "price": 9.99, "is": True, "list": [1, {"a": "é"}]},
        {"text": "", "count": -20, "price": 100.1, "is": False, "list": []},
        {"text": None, "count": None, "price": 0.005},
        {"text": "7", "count": "10", "price": -2.5, "is": "true"},
        {},
    ],
}
# These can be operands, but the dialect promises nothing for a result of such a type.
OPERAND_TYPES: dict[str, Any] = {
    "Float": sa.Double(),
    "Pattern": sa.Text(),
    "Rate": sa.Numeric(40, 4),
}
COLUMNS_OF_TYPE = (1, 2, 3)
METADATA = sa.MetaData()
ROWS = sa.Table(
    "drawn",
    METADATA,
    sa.Column("id", sa.Integer, primary_key=True, autoincrement=False),
    *(
        sa.Column(f"{name.lower()}_{number}", kind)
        for name, kind in (TYPES | OPERAND_TYPES).items()
        for number in COLUMNS_OF_TYPE
    ),
)
ID = ROWS.c.id
FIRST, GROUP = sa.text("1"), sa.text("drawn.id % 4")
SUMMED = ["Numeric", "Interval"]
ORDERED = ["Numeric", "DateTime", "Zoned", "Date", "Time", "Interval"]
# PostgreSQL converts a value to the type of the column in which it is stored.
ALSO_STORED_AS = {
    "Integer": ["Numeric"],
    "Numeric": ["Integer", "Rate"],
    "Rate": ["Numeric", "Integer"],
    "Float": ["Integer"],
    "Date": ["Zoned", "DateTime"],
    "DateTime": ["Date", "Time", "Text"],
    "Zoned": ["Date"],
    "Uuid": ["Text"],
    "Boolean": ["Text"],
}
FIELDS = "year quarter month week day hour minute dow isodow doy isoyear".split()  # noqa: SIM905
UNITS = ["year", "quarter", "month", "week", "day", "hour", "minute", "second"]

Row = tuple[str, str, list[str], Any]  # The fields of an `Operator`, without its group.


class Operator(NamedTuple):
    group: str
    name: str
    result: str  # The type.
    operands: list[str]  # Their types.
    build: Callable[..., Any]


class Input(NamedTuple):
    names: set[tuple[str, str]]  # Each type and operator in it, and its place in the statement.
    # Makes the statements from the module of a dialect. The last one reads.
    statements: Callable[[Any], list[Any]]
    plain: str | None = None  # The plain SQL that we get in place of the statements.

    @property
    def is_listed(self) -> bool:
        """Whether the dialect promises to compute it."""
        return all(group != "other" for group, _ in self.names)


def _of_each_type(kind: str, *others: str) -> list[Row]:
    """An operand may also have one of the other types, which PostgreSQL converts."""
    found: list[Row] = []
    for pair in [[kind, kind], *([kind, it] for it in others), *([it, kind] for it in others)]:
        found += [
            (it.__name__, "Boolean", pair, it)
            for it in (operator.eq, operator.ne, operator.lt, operator.le, operator.gt, operator.ge)
        ]
        found += [
            ("is_distinct_from", "Boolean", pair, lambda a, b: a.is_distinct_from(b)),
            ("is_not_distinct_from", "Boolean", pair, lambda a, b: a.is_not_distinct_from(b)),
            ("not between", "Boolean", [*pair, kind], lambda a, b, c: ~a.between(b, c)),
            ("between", "Boolean", [*pair, kind], lambda a, b, c: a.between(b, c)),
            ("in", "Boolean", [*pair, kind], lambda a, b, c: a.in_([b, c])),
            ("not in", "Boolean", [*pair, kind], lambda a, b, c: a.not_in([b, c])),
            ("coalesce", kind, pair, func.coalesce),
            ("greatest", kind, pair, func.greatest),
            ("least", kind, pair, func.least),
            ("case", kind, ["Boolean", *pair], lambda a, b, c: sa.case((a, b), else_=c)),
        ]
    return [
        *found,
        ("in", "Boolean", [kind], lambda a: a.in_(VALUES[kind][::2])),
        ("is null", "Boolean", [kind], lambda a: a.is_(None)),
        ("nullif", kind, [kind, kind], func.nullif),
    ]


def _extract(field: str) -> Callable[[Any], Any]:
    return lambda it: sa.extract(field, it)


def _of_times(kind: str) -> list[Row]:
    return [
        ("+", kind, [kind, "Interval"], operator.add),
        ("+", kind, ["Interval", kind], operator.add),
        ("+", kind, [kind, "Interval", "Interval"], lambda a, b, c: a + b + c),
        ("-", kind, [kind, "Interval"], operator.sub),
        *(("-", "Interval", [kind, it], operator.sub) for it in ("DateTime", "Zoned", "Date")),
        ("cast", "Time", [kind], lambda a: sa.cast(a, sa.Time)),
        ("cast", "Text", [kind], lambda a: sa.cast(a, sa.Text)),
        ("cast", "Date", [kind], lambda a: sa.cast(a, sa.Date)),
        ("cast", kind, ["Date"], lambda a: sa.cast(a, TYPES[kind])),
        ("date", "Date", [kind], func.date),
        *(("extract", "Integer", [kind], _extract(it)) for it in FIELDS),
        *(("extract", "Numeric", [kind], _extract(it)) for it in ("second", "epoch")),
        *(
            ("date_trunc", kind, [kind], lambda a, unit=it: func.date_trunc(unit, a))
            for it in UNITS
        ),
    ]


def _like(name: str, **options: Any) -> list[Row]:
    def build(a: Any, b: Any) -> Any:
        return getattr(a, name)(b, **options)

    return [
        (name, "Boolean", ["Text", "Pattern"], build),
        (name, "Boolean", ["Text", "Pattern"], lambda a, b: ~build(a, b)),
    ]


_LIKES = [it + name for it in ("", "i") for name in ("like", "contains", "startswith", "endswith")]
_ROUNDINGS = ["abs", "floor", "ceil", "ceiling"]
_PAIRS = [
    ["Numeric", "Numeric"],
    ["Numeric", "Rate"],
    ["Numeric", "Integer"],
    ["Integer", "Numeric"],
]
_UNPRINTED = ["Numeric", "Date", "Interval"]
_GROUPS: dict[str, list[Row]] = {
    "Numeric": [
        *_of_each_type("Numeric", "Integer", "Rate"),
        *(("+", "Numeric", it, operator.add) for it in _PAIRS),
        *(("-", "Numeric", it, operator.sub) for it in _PAIRS),
        *(("*", "Numeric", it, operator.mul) for it in _PAIRS),
        *(("/", "Numeric", it, lambda a, b: a / func.nullif(b, 0, type_=b.type)) for it in _PAIRS),
        *(
            ("//", "Numeric", it, lambda a, b: a // func.nullif(b, 0, type_=b.type))
            for it in _PAIRS
        ),
        *(("%", "Numeric", it, lambda a, b: a % func.nullif(b, 0, type_=b.type)) for it in _PAIRS),
        ("neg", "Numeric", ["Numeric"], operator.neg),
        *((it, "Numeric", ["Numeric"], getattr(func, it)) for it in _ROUNDINGS),
        ("round", "Numeric", ["Numeric"], func.round),
        ("round", "Numeric", ["Numeric"], lambda a: func.round(a, 1)),
        ("round", "Numeric", ["Numeric"], lambda a: func.round(a, -1)),
        ("cast", "Numeric", ["Numeric"], lambda a: sa.cast(a, sa.Numeric(60, 1))),
        ("cast", "Numeric", ["Integer"], lambda a: sa.cast(a, sa.Numeric)),
        ("cast", "Numeric", ["Numeric"], lambda a: sa.cast(a, sa.Numeric(60))),
        ("cast", "Integer", ["Numeric"], lambda a: sa.cast(a, sa.BigInteger)),
        ("cast", "Integer", ["Float"], lambda a: sa.cast(a, sa.Integer)),
        ("cast", "Numeric", ["Rate"], lambda a: sa.cast(a, TYPES["Numeric"])),
        ("sign", "Integer", ["Numeric"], func.sign),
    ],
    "DateTime": [*_of_each_type("DateTime", "Date"), *_of_times("DateTime")],
    "Zoned": [*_of_each_type("Zoned", "Date", "DateTime"), *_of_times("Zoned")],
    "Date": [
        *_of_each_type("Date"),
        ("+", "Date", ["Date", "Integer"], operator.add),
        ("+", "DateTime", ["Date", "Interval"], operator.add),
        ("-", "Date", ["Date", "Integer"], operator.sub),
        ("-", "DateTime", ["Date", "Interval"], operator.sub),
        ("-", "Integer", ["Date", "Date"], operator.sub),
        ("+", "Date", ["Integer", "Date"], operator.add),
        ("+", "DateTime", ["Interval", "Date"], operator.add),
        *(("-", "Interval", ["Date", it], operator.sub) for it in ("DateTime", "Zoned")),
        *(
            ("extract", "Integer", ["Date"], _extract(it))
            for it in FIELDS
            if it not in ("hour", "minute")
        ),
        ("extract", "Numeric", ["Date"], _extract("epoch")),
        ("date_trunc", "Zoned", ["Date"], lambda a: func.date_trunc("month", a)),
    ],
    "Time": [
        *_of_each_type("Time"),
        *(("extract", "Integer", ["Time"], _extract(it)) for it in ("hour", "minute")),
        ("extract", "Numeric", ["Time"], _extract("second")),
    ],
    "Interval": [
        *_of_each_type("Interval"),
        ("+", "Interval", ["Interval", "Interval"], operator.add),
        ("-", "Interval", ["Interval", "Interval"], operator.sub),
        ("*", "Interval", ["Interval", "Integer"], operator.mul),
        ("*", "Interval", ["Integer", "Interval"], operator.mul),
        ("neg", "Interval", ["Interval"], operator.neg),
        ("extract", "Numeric", ["Interval"], _extract("epoch")),
    ],
    "Uuid": [
        *_of_each_type("Uuid"),
        ("cast", "Text", ["Uuid"], lambda a: sa.cast(a, sa.Text)),
        ("cast", "Uuid", ["Uuid"], lambda a: sa.cast(func.upper(sa.cast(a, sa.Text)), sa.Uuid)),
    ],
    "Boolean": [
        ("and", "Boolean", ["Boolean", "Boolean"], sa.and_),
        ("or", "Boolean", ["Boolean", "Boolean"], sa.or_),
        ("not", "Boolean", ["Boolean"], sa.not_),
        ("eq", "Boolean", ["Boolean", "Boolean"], operator.eq),
        ("lt", "Boolean", ["Boolean", "Boolean"], operator.lt),
        ("is_distinct_from", "Boolean", ["Boolean"] * 2, lambda a, b: a.is_distinct_from(b)),
        ("between", "Boolean", ["Boolean"] * 3, lambda a, b, c: a.between(b, c)),
        ("is", "Boolean", ["Boolean"], lambda a: a.is_(True)),
        ("is", "Boolean", ["Boolean"], lambda a: a.is_not(False)),
        ("coalesce", "Boolean", ["Boolean", "Boolean"], func.coalesce),
        ("cast", "Boolean", ["Integer"], lambda a: sa.cast(a, sa.Boolean)),
        ("cast", "Integer", ["Boolean"], lambda a: sa.cast(a, sa.Integer)),
        ("cast", "Text", ["Boolean"], lambda a: sa.cast(a, sa.Text)),
    ],
    "Text": [
        ("case", "Text", ["Numeric", "Text", "Text"], lambda a, b, c: sa.case((a > 0, b), else_=c)),
        ("round", "Text", ["Numeric"], lambda a: sa.cast(func.round(a, 2), sa.Text) + " EUR"),
        ("lt", "Boolean", ["Text", "Text"], operator.lt),
        *((it, "Text", ["Text"], getattr(func, it)) for it in ("lower", "upper")),
        *(it for name in _LIKES for one in (None, "*", "/") for it in _like(name, escape=one)),
        ("icontains", "Boolean", ["Text"], lambda a: a.icontains("T_", autoescape=True)),
    ],
    "JSON": [
        *(("[]", "Part", ["JSON"], operator.itemgetter(it)) for it in VALUES["JSON"][0]),
        ("[]", "Part", ["JSON"], lambda a: a["list"][1]["a"]),
        ("[]", "Part", ["JSON"], lambda a: a["list", 1]),
        ("is null", "Boolean", ["JSON"], lambda a: a["text"].is_(None)),
        ("as_string", "Text", ["JSON"], lambda a: a["text"].as_string()),
        ("as_string", "Text", ["JSON"], lambda a: a["count"].as_string()),
        ("as_string", "Text", ["JSON"], lambda a: a["is"].as_string()),
        ("as_string", "Text", ["JSON"], lambda a: a["price"].as_string()),
        ("as_integer", "Integer", ["JSON"], lambda a: a["count"].as_integer()),
        ("as_float", "Float", ["JSON"], lambda a: a["price"].as_float()),
        ("as_boolean", "Boolean", ["JSON"], lambda a: a["is"].as_boolean()),
        ("as_numeric", "Numeric", ["JSON"], lambda a: a["price"].as_numeric(10, 2)),
    ],
    # The dialect does not list these, so it may refuse each of them.
    "other": [
        ("* float", "Numeric", ["Numeric", "Float"], operator.mul),
        ("float *", "Float", ["Float"], lambda a: a * ROWS.c.numeric_1),
        ("sqrt", "Numeric", ["Numeric"], func.sqrt),
        ("trunc", "Numeric", ["Numeric"], func.trunc),
        ("/", "Interval", ["Interval", "Integer"], operator.truediv),
        ("*", "Interval", ["Interval", "Numeric"], operator.mul),
        ("extract", "Integer", ["Interval"], _extract("day")),
        ("age", "Interval", ["DateTime", "DateTime"], func.age),
        *(("cast", "Text", [it], lambda a: sa.cast(a, sa.Text)) for it in _UNPRINTED),
    ],
}
OPERATORS = [Operator(group, *row) for group, rows in _GROUPS.items() for row in rows]


# Our SQL, and that of PostgreSQL if it differs: its `greatest` and `least` pass over a NULL.
_CHOICES = {
    "max": ["max({0}, {1})", "(greatest({0}, {1}) + 0 * {0} * {1})"],
    "min": ["min({1}, {0})", "(least({0}, {1}) + 0 * {0} * {1})"],
    "coalesce": ["coalesce({0}, {1})"],
    "nullif": ["nullif({0}, {1})"],
    "iif": ["iif(id % 2, {1}, {0})", "CASE WHEN id % 2 = 1 THEN {1} ELSE {0} END"],
    "CASE": ["CASE WHEN {0} > {1} THEN {0} ELSE {1} END"],
    "subquery": ["(SELECT {0} FROM drawn AS other WHERE other.id = drawn.id + 1)"],
    "aggregate": ["(SELECT max(coalesce({0}, {1})) FROM drawn AS other WHERE other.id < 5)"],
}


_ARITHMETIC = {"add": "+", "sub": "-", "mul": "*", "div": "/"}
_SCALES = [-1, 0, 1, 3]
_SIGNS = ["<", "<=", "=", ">", ">=", "<>"]
_PLAIN_PLACES = {
    "SELECT": "SELECT {a} FROM drawn ORDER BY id",
    "WHERE": "SELECT id FROM drawn WHERE {a} {sign} {number} ORDER BY id",
    "BETWEEN": "SELECT id FROM drawn WHERE {number} BETWEEN {a} AND {b} ORDER BY id",
    "IN": "SELECT id FROM drawn WHERE {a} IN (0, {number}, {b}) ORDER BY id",
    "CASE": "SELECT CASE WHEN {a} {sign} {b} THEN 1 ELSE 0 END FROM drawn ORDER BY id",
    "CASE of texts": "SELECT id FROM drawn "
    "ORDER BY CASE WHEN {a} {sign} 0 THEN 'tea' ELSE 'pot' END, id",
    "ORDER BY": "SELECT id, {a} AS it FROM drawn ORDER BY it NULLS LAST, id",
    "DISTINCT": "SELECT count(DISTINCT {a}), min({a}), max({a}) FROM drawn",
    "HAVING": "SELECT id / 3 FROM drawn GROUP BY 1 HAVING {sum} {sign} {number} ORDER BY 1",
    "decimal_sum": "SELECT id / 3, {sum} FROM drawn GROUP BY 1 ORDER BY 1",
    "subquery": "SELECT id FROM (SELECT id, {a} AS it FROM drawn) AS s "
    "WHERE it {sign} {number} ORDER BY id",
    "coalesce": "SELECT id FROM drawn WHERE coalesce({a}, 0) {sign} {number} ORDER BY id",
    "UPDATE": "UPDATE drawn SET integer_1 = 1 WHERE id = 3 AND {a} {sign} 0 RETURNING id",
}
# The node may refuse each of these.
_OTHER_PLAIN_PLACES = {
    "abs": "SELECT id FROM drawn WHERE abs({a}) {sign} {number} ORDER BY id",
    "sum": "SELECT sum({a}) FROM drawn",
    "+": "SELECT {a} + 1 FROM drawn ORDER BY id",
}
ROWS_WITH_EACH_VALUE = 2 * max(map(len, VALUES.values()))


def column_of(kind: str, number: int) -> Any:
    return ROWS.c[f"{kind.lower()}_{number}"]


def rows_by(count: int, value: Callable[[int, list[Any], int], Any]) -> list[dict[str, Any]]:
    """`value` gets the id of a row, the values of a type, and the number of a column."""
    columns = [(kind, number) for kind in TYPES | OPERAND_TYPES for number in COLUMNS_OF_TYPE]
    return [
        {"id": id}
        | {
            column_of(kind, number).name: value(id, VALUES[kind], number)
            for kind, number in columns
        }
        for id in range(count)
    ]


# SQLAlchemy's expressions in each place


def reads(it: Any, kind: str, value: Any, is_cte: bool) -> dict[str, Callable[[], Any]]:
    """Only the chosen statement is built, because that costs more than running it."""
    every = select(ID, it.label("it")).select_from(ROWS)
    inner: Any = every.cte() if is_cte else every.subquery()
    found: dict[str, Callable[[], Any]] = {
        "SELECT": lambda: every.order_by(ID),
        "subquery": lambda: select(inner).order_by(inner.c.id),
    }
    if kind == "Boolean":
        found["WHERE"] = lambda: select(ID).where(it).order_by(ID)
        found["FILTER"] = lambda: select(func.count(ID).filter(it))
    if kind not in TYPES:
        return found
    other = column_of(kind, 3)

    def compound(combine: Any) -> Any:
        both = combine(select(it.label("it")).where(ID > 3), select(other).where(ID < 9)).subquery()
        return select(both).order_by(both.c.it.nulls_last())

    def scalar() -> Any:
        one = select(inner.c.it).where(inner.c.id == 1).scalar_subquery()
        return select(ID).where(one != other).order_by(ID)

    def neighbour(name: str, *more: Any) -> Any:
        window = getattr(func, name)(it, *more).over(order_by=ID, rows=(-1, 1))
        return select(window, window == value).order_by(ID)

    found |= {
        "ORDER BY": lambda: select(ID).order_by(it.desc().nulls_last(), ID),
        "LIMIT": lambda: select(ID).order_by(it.asc().nulls_first(), ID).limit(5).offset(2),
        "GROUP BY": lambda: select(func.min(inner.c.id)).group_by(inner.c.it).order_by(FIRST),
        "DISTINCT": lambda: select(func.count(it.distinct())).select_from(ROWS),
        "UNION": lambda: compound(sa.union),
        "INTERSECT": lambda: compound(sa.intersect),
        "EXCEPT": lambda: compound(sa.except_),
        "JOIN": lambda: select(func.count()).join_from(ROWS, inner, other == inner.c.it),
        "IN": lambda: select(ID).where(other.in_(select(inner.c.it))).order_by(ID),
        "scalar subquery": scalar,
        "nth_value": lambda: neighbour("nth_value", 2),
        "lag with a default": lambda: neighbour("lag", 1, other),
    }
    for name in "lag", "lead", "first_value", "last_value":
        found[name] = functools.partial(neighbour, name)
    for name in ["min", "max"] * (kind in ORDERED) + ["sum"] * (kind in SUMMED):
        found |= _totals(name, it, value)
    if kind == "Numeric":  # A mean is a quotient, so it takes a plain value.
        found["avg"] = lambda: select(func.avg(other), func.avg(other) > 1).where(it > 0)
    if kind == "Integer":
        mean = sa.cast(func.avg(other), sa.Integer)
        found["avg"] = lambda: select(mean).group_by(GROUP).order_by(func.min(ID))
    return found


def _totals(name: str, it: Any, value: Any) -> dict[str, Callable[[], Any]]:
    total = getattr(func, name)(it)
    groups = select(func.min(ID)).group_by(GROUP)
    window = total.filter(ID != 2).over(order_by=ID, rows=(-2, -1))
    return {
        name: lambda: groups.add_columns(total).order_by(FIRST),
        f"{name} of no row": lambda: select(total).where(ID < 0),
        f"{name} with DISTINCT": lambda: select(getattr(func, name)(it.distinct())).where(ID >= 0),
        f"{name} in HAVING": lambda: groups.having(total >= value).order_by(total, FIRST),
        f"{name} with OVER": lambda: select(window).order_by(ID),
    }


def writes(it: Any, kind: str, value: Any) -> dict[str, Callable[[Any], list[Any]]]:
    """`kind` is the type of the column that gets the expression."""
    column = column_of(kind, 1)
    read = select(column, column == sa.literal(value), column > sa.literal(value)).order_by(ID)

    def insert(_: Any) -> list[Any]:
        one = select(it).where(ID == 1).scalar_subquery()
        return [ROWS.insert().values({ID: 100, column: one}), read]

    def copy(_: Any) -> list[Any]:
        return [ROWS.insert().from_select([ID, column], select(ID + 100, it)), read]

    def upsert(dialect: Any) -> list[Any]:
        change = {"index_elements": [ID], "set_": {column.name: it}}
        return [dialect.insert(ROWS).values(id=1).on_conflict_do_update(**change), read]

    def several(_: Any) -> list[Any]:
        rows = [{"id": 100 + at, column.name: one} for at, one in enumerate(VALUES[kind])]
        return [ROWS.insert().values(rows), read]

    return {
        "UPDATE": lambda _: [ROWS.update().values({column.name: it}), read],
        "UPDATE with a value": lambda _: [ROWS.update().values({column.name: value}), read],
        "INSERT": insert,
        "INSERT SELECT": copy,
        "ON CONFLICT": upsert,
        "VALUES": several,
    }


def _reading(names: set[tuple[str, str]], statement: Any) -> Input:
    return Input(names, lambda _: [statement])


# Plain SQL


class Amount(NamedTuple):
    ours: str
    theirs: str


def _number(value: Decimal) -> Amount:
    return Amount(f"'{value}'", f"({value:f}::numeric)")


def _stored(number: int) -> Amount:
    return Amount(f"numeric_{number}", f"numeric_{number}")


def _computed(name: str, a: Amount, b: Amount) -> Amount:
    if name == "div":  # PostgreSQL has no answer for a zero.
        b = Amount(f"nullif({b.ours}, 0)", f"nullif({b.theirs}, 0)") if b in _STORED else b
    return Amount(
        f"decimal_{name}({a.ours}, {b.ours})", f"({a.theirs} {_ARITHMETIC[name]} {b.theirs})"
    )


def _rounded(a: Amount, scale: int) -> Amount:
    return Amount(f"decimal_round({a.ours}, {scale})", f"round({a.theirs}, {scale})")


def _chosen(name: str, a: Amount, b: Amount) -> Amount:
    """One of several amounts, of which the first is a column."""
    return Amount(
        _CHOICES[name][0].format(a.ours, b.ours), _CHOICES[name][-1].format(a.theirs, b.theirs)
    )


_STORED = [*map(_stored, COLUMNS_OF_TYPE)]


def _plain(place: str, a: Amount, b: Amount, sign: str, number: int) -> Input:
    """The statement returns only numbers."""
    text = (_PLAIN_PLACES | _OTHER_PLAIN_PLACES)[place]
    shared = {"sign": sign, "number": number}
    ours = text.format(a=a.ours, b=b.ours, sum=f"decimal_sum({a.ours})", **shared)
    # `decimal_sum` of NULLs is 0, as in SQLite's extension.
    theirs = text.format(a=a.theirs, b=b.theirs, sum=f"coalesce(sum({a.theirs}), 0)", **shared)
    name = ("plain SQL", place) if place in _PLAIN_PLACES else ("other", f"plain {place}")
    return Input({name}, lambda _: [sa.text(theirs)], ours)


# The covering inputs


def covering_rows() -> list[dict[str, Any]]:
    """In these rows, each value meets each value of its type, and NULL.

    Only times with a zone are too many for that. The first rows have the equal values.
    """

    def value(id: int, values: list[Any], number: int) -> Any:
        choices = [*values, None]
        turn, position = divmod(id, len(choices))
        # The first column of patterns meets the first column of texts, so it must move on, too.
        distance = turn if values is PATTERNS and number == 1 else 0
        distance += [0, turn, 2 * turn + 1][number - 1]
        return choices[(position + distance) % len(choices)]

    return rows_by((len(PATTERNS) + 1) ** 2, value)


def _columns_for(kinds: list[str]) -> list[Any]:
    return [column_of(kind, 1 + kinds[:at].count(kind)) for at, kind in enumerate(kinds)]


def _comparisons(result: Any, kind: str) -> list[Any]:
    """A reader takes several spellings of a value, but a comparison with a column takes only one."""
    if kind not in TYPES or kind in ("Boolean", "JSON"):
        return []
    return [result == column_of(kind, 1), result < column_of(kind, 3)]


def covering_operators() -> Iterator[Input]:
    """Gives each operator on columns, and with a parameter in the place of each operand."""
    values = {kind: itertools.cycle(VALUES[kind]) for kind in VALUES}
    for it in OPERATORS:
        names = {(it.group, it.name)}
        columns = _columns_for(it.operands)
        result = it.build(*columns)
        yield _reading(names, select(ID, result, *_comparisons(result, it.result)).order_by(ID))

        mixed = [
            it.build(*columns[:at], sa.literal(next(values[kind])), *columns[at + 1 :])
            for at, kind in enumerate(it.operands)
            if kind != "JSON"
        ]
        if mixed:
            yield _reading(names, select(ID, *mixed).where(ID < ROWS_WITH_EACH_VALUE).order_by(ID))

    a, b, _ = _STORED
    amounts = [_computed(name, a, b) for name in _ARITHMETIC]
    amounts += [_rounded(a, scale) for scale in _SCALES]
    amounts += [_chosen(name, a, b) for name in _CHOICES]
    for amount in amounts:
        yield _plain("ORDER BY", amount, b, "", 0)


# The dialect writes SQL of its own for these, so they have no type and no collation of a column.
_COMPUTED: dict[str, Callable[[Any], Any]] = {
    "Numeric": lambda column: column * Decimal("1.5"),
    "DateTime": lambda column: column + timedelta(microseconds=1),
    "Zoned": lambda column: column - timedelta(hours=1),
    "Date": lambda column: column + 1,
    "Interval": operator.neg,
}


def _stored_as(it: Any, kind: str, target: str) -> Iterator[Input]:
    # The largest amount is too large for an integer of PostgreSQL.
    stored = sa.case((it < 10**9, it)) if (kind, target) == ("Numeric", "Integer") else it
    for place, write in writes(stored, target, VALUES[target][1]).items():
        yield Input({(kind, "any"), ("place", place)}, write)


def covering_places() -> Iterator[Input]:
    """Gives an expression of each type in each place. They need only the rows with each value."""
    is_cte = itertools.cycle([False, True])
    for kind in [kind for kind in TYPES if kind != "JSON"]:
        column = column_of(kind, 2)
        it = (
            _COMPUTED[kind](column)
            if kind in _COMPUTED
            else func.coalesce(column, column_of(kind, 3))
        )
        for place, read in reads(it, kind, VALUES[kind][1], next(is_cte)).items():
            yield _reading({(kind, "any"), ("place", place)}, read())
        for target in [kind, *ALSO_STORED_AS.get(kind, [])]:
            yield from _stored_as(it, kind, target)

    # The dialect knows the type of a plain column, and may take a shortcut for it.
    for kind, targets in ALSO_STORED_AS.items():
        for target in targets:
            yield from _stored_as(column_of(kind, 2), kind, target)

    a, b, _ = _STORED
    amounts = [a, _computed("sub", a, _number(Decimal("0.10")))]
    for place, text in (_PLAIN_PLACES | _OTHER_PLAIN_PLACES).items():
        for amount, sign in itertools.product(amounts, _SIGNS if "{sign}" in text else [""]):
            yield _plain(place, amount, b, sign, 20)
    for name, sign in itertools.product(_CHOICES, _SIGNS):
        yield _plain("WHERE", _chosen(name, a, Amount("3", "3")), b, sign, 20)


# The drawn inputs


def drawn_rows(chance: random.Random) -> list[dict[str, Any]]:
    def value(_id: int, values: list[Any], _number: int) -> Any:
        return None if chance.random() < 0.2 else chance.choice(values)

    return rows_by(12, value)


class Drawing:
    """Draws one input."""

    def __init__(self, chance: random.Random) -> None:
        self.chance = chance
        self.names = set[tuple[str, str]]()

    def input(self) -> Input:
        return self.plain() if self.chance.random() < 0.2 else self.statements()

    def operand(self, kind: str, depth: int) -> Any:
        if depth and self.chance.random() < 0.5:
            fitting = [it for it in OPERATORS if it.result == kind and it.group != "other"]
            if fitting:
                return self.apply(self.chance.choice(fitting), depth - 1)
        if kind != "JSON" and self.chance.random() < 0.3:
            # With the column's type, PostgreSQL's dialect could round the value.
            return sa.literal(self.chance.choice(VALUES[kind]))
        return column_of(kind, self.chance.choice(COLUMNS_OF_TYPE))

    def apply(self, it: Operator, depth: int) -> Any:
        self.names.add((it.group, it.name))
        return it.build(*(self.operand(kind, depth) for kind in it.operands))

    def statements(self) -> Input:
        choice = self.chance.choice
        group = choice([*_GROUPS])
        name = choice(sorted({it.name for it in OPERATORS if it.group == group}))
        chosen = choice([it for it in OPERATORS if (it.group, it.name) == (group, name)])
        expression = self.apply(chosen, choice((0, 1, 2)))

        kind = chosen.result
        value = choice(VALUES.get(kind, [None]))
        reading = reads(expression, kind, value, is_cte=self.chance.random() < 0.5)
        writing = {}
        if kind in TYPES:
            target = choice([kind, choice(ALSO_STORED_AS.get(kind, [kind]))])
            writing = writes(expression, target, choice(VALUES[target]))

        place = choice([*reading, *writing])
        names = {(group, name)} if group == "other" else {*self.names, ("place", place)}
        if place in writing:
            return Input(names, writing[place])
        return _reading(names, reading[place]())

    def amount(self, depth: int) -> Amount:
        choice = self.chance.choice
        if not depth:
            return choice([*_STORED, _number(choice(VALUES["Numeric"]))])

        if self.chance.random() < 0.4:
            name = choice([*_CHOICES])
            self.names.add(("plain SQL", f"amount in {name}"))
            integer = str(choice(VALUES["Integer"]))
            is_integer = self.chance.random() < 0.3
            other = Amount(integer, integer) if is_integer else self.amount(depth - 1)
            return _chosen(name, choice(_STORED), other)

        name = choice([*_ARITHMETIC, "round"])
        self.names.add(("plain SQL", f"decimal_{name}"))
        a, b = (self.amount(self.chance.randrange(depth) * (name != "div")) for _ in range(2))
        return _rounded(a, choice(_SCALES)) if name == "round" else _computed(name, a, b)

    def plain(self) -> Input:
        choice = self.chance.choice
        place = choice([*_PLAIN_PLACES, *_OTHER_PLAIN_PLACES])
        a = self.amount(choice((1, 2)))
        b = self.amount(1)
        found = _plain(place, a, b, choice(_SIGNS), choice(VALUES["Integer"]))
        return found._replace(names=found.names | self.names) if found.is_listed else found
