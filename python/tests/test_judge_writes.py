"""The judge of writes through models: a column stores what PostgreSQL stores, or both refuse the value.

Our tables come from a generated migration. The short form gives
each value, right or wrong, to each column, and some values in each way of writing. It also has the
casts, the divisions and the functions of texts that fail in PostgreSQL. The long form draws a
quarter of `JUDGE_INPUTS` further writes:

    JUDGE_INPUTS=20000 JUDGE_SEED=7 pytest -s python/tests/test_judge_writes.py

The databases differ on purpose in what is not drawn: NaN, a NUL in a text, and the padding of a CHAR.
"""

import contextlib
import enum
import random
import uuid
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import date, datetime
from decimal import Decimal
from typing import Any, NamedTuple

import pytest
import sqlalchemy as sa
from outrigger.alembic import next_migration
from outrigger.sqlalchemy import session
from sqlalchemy import func, orm
from sqlalchemy.dialects import postgresql, sqlite
from support.judge_postgres import Postgres
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts

from outrigger import App, Refused, Sandbox, SqlError, Transaction

pytestmark = [
    pytest.mark.first_python,
    pytest.mark.filterwarnings("ignore::sqlalchemy.exc.SAWarning"),
]
MOST_SHOWN = 30
FAILURES = (TypeError, ValueError, SqlError, Refused, sa.exc.SQLAlchemyError)


class State(enum.Enum):
    open = "Open"
    paid = "Paid"


class Base(orm.DeclarativeBase):
    pass


class Row(Base):
    __tablename__ = "rows"
    id = sa.Column(sa.Integer, primary_key=True, autoincrement=False)
    small = sa.Column(sa.SmallInteger)
    count = sa.Column(sa.Integer)
    cents = sa.Column(sa.BigInteger)
    price = sa.Column(sa.Numeric(6, 2))
    whole = sa.Column(sa.Numeric(4))
    exact = sa.Column(sa.Numeric)
    rate = sa.Column(sa.Double)
    code = sa.Column(sa.String(4))
    note = sa.Column(sa.Text)
    state = sa.Column(sa.Enum(State))
    is_due = sa.Column(sa.Boolean)
    day = sa.Column(sa.Date)
    at = sa.Column(sa.DateTime)
    key = sa.Column(sa.Uuid)


ROWS = Row.__table__
COUNTED = [
    sa.Table(
        name,
        Base.metadata,
        sa.Column("id", sa.Integer, counter, primary_key=True),
        sa.Column("n", sa.Integer),
    )
    for name, counter in {
        "by_sequence": sa.Sequence("numbers", start=1000),
        "by_identity": sa.Identity(start=500),
        "always": sa.Identity(always=True),
    }.items()
]

NUMBERS = [0, -7, 32767, 32768, 2**31 - 1, 2**31, -(2**31) - 1, 2**63 - 1, 2**63, 9999, 10000]
NUMBERS += [0.5, 1.5, -2.5, 19.99 * 100, 0.1 + 0.2, 2.675, 1e10, 3.0]
NUMBERS += map(
    Decimal, ["0.5", "-2.5", "2378.81", "9999.994", "9999.995", "-0.001", "1E+3", "1e-30", "1e30"]
)
NUMBERS += ["12", " 12 ", "-3", "12.5", "1e2", "", "abc", "1,000.50", "12abc", [1], {"a": 1}, None]
TEXTS = [
    "",
    "abcd",
    "abcde",
    "äöüß",
    "äöüßé",
    "ab     ",
    "abcd x",
    "it's",
    12,
    12345,
    1.5,
    3.0,
    Decimal("1.50"),
    True,
    None,
]
TIMES = [
    date(2026, 2, 28),
    datetime(2026, 2, 28, 23, 59, 59, 5),
    "2026-02-28",
    "2026-02-28 10:00:00",
    "2026-02-30",
    "",
    5,
    None,
]
KEY = uuid.UUID("0a1b2c3d-0000-4000-8000-0000000001e5")
VALUES: dict[str, list[Any]] = {
    **dict.fromkeys(["small", "count", "cents", "price", "whole", "exact", "rate"], NUMBERS),
    **dict.fromkeys(["code", "note"], TEXTS),
    **dict.fromkeys(["day", "at"], TIMES),
    "state": [State.paid, "paid", "Paid", "PAID", "", "open ", 1, None],
    "is_due": [True, False, 0, 1, 2, "true", "", None],
    "key": [KEY, str(KEY), KEY.hex, str(KEY).upper(), "0a1b", "", None],
}
FIRST_ROW = {
    "id": 1,
    "small": 3,
    "count": 2**31 - 2,
    "cents": 2**62,
    "price": Decimal("19.99"),
    "exact": Decimal("2.5"),
}
FIRST_ROW |= {
    "rate": 2.5,
    "code": "Paid",
    "note": "12.5",
    "state": State.open,
    "day": date(2026, 5, 17),
}
FIRST_ROW |= {"at": datetime(2026, 5, 17, 8, 30, 15, 250000), "is_due": True}

Write = Callable[[orm.Session, Any], Any]  # It gets the module of the dialect.


def added(db: orm.Session, values: dict[str, Any]) -> None:
    db.add(Row(id=2, **values))


def assigned(db: orm.Session, values: dict[str, Any]) -> None:
    row = db.get_one(Row, 1)
    for name, value in values.items():
        setattr(row, name, value)


def upserted(db: orm.Session, dialect: Any, values: dict[str, Any]) -> None:
    insert = dialect.insert(ROWS).values(id=1, **values)
    db.execute(
        insert.on_conflict_do_update(
            index_elements=["id"], set_={name: insert.excluded[name] for name in values}
        )
    )


def bound(db: orm.Session, values: dict[str, Any]) -> None:
    update = sa.update(ROWS).values({name: sa.bindparam(f"new_{name}") for name in values})
    db.execute(update, {f"new_{name}": value for name, value in values.items()})


WAYS: dict[str, Callable[[orm.Session, Any, dict[str, Any]], Any]] = {
    "add": lambda db, _, values: added(db, values),
    "assign": lambda db, _, values: assigned(db, values),
    "insert": lambda db, _, values: db.execute(sa.insert(ROWS).values(id=2, **values)),
    "many": lambda db, _, values: db.execute(
        sa.insert(Row), [{"id": id, **values} for id in (2, 3)]
    ),
    "rows": lambda db, _, values: db.execute(
        sa.insert(ROWS).values([{"id": id, **values} for id in (2, 3)])
    ),
    "update": lambda db, _, values: db.execute(sa.update(Row).values(**values)),
    "bindparam": lambda db, _, values: bound(db, values),
    "upsert": upserted,
}
C = ROWS.c
OTHER = ROWS.alias()
MEAN = sa.select(func.avg(OTHER.c.small)).scalar_subquery()
NOTHING = func.nullif(C.small, 3, type_=sa.Integer)
# SQLAlchemy takes these for integers, or gives them no type.
FRACTIONS = [
    C.small * 3 / func.nullif(C.small - 1, 0),
    C.small + func.greatest(0, func.floor(C.rate)),
    C.small + func.abs(C.rate),
    func.abs(C.rate),
    func.abs(C.small * 1.19),
    func.coalesce(MEAN, 0) * 100,
    MEAN,
]
NEARLY_HALF = 2.4999999999999996  # Its 15 certain digits are 2.5.
# Each is a float in PostgreSQL, whatever type SQLAlchemy gives it.
FLOATS = [
    *(sa.literal(NEARLY_HALF, type_) for type_ in (None, sa.Double, sa.Numeric, sa.Numeric(9, 2))),
    sa.type_coerce(NEARLY_HALF, sa.Numeric),
    sa.cast(NEARLY_HALF, sa.Numeric),
    sa.cast(NEARLY_HALF, sa.Numeric(4)),
    C.rate - 4e-16,
    sa.select(OTHER.c.rate - 4e-16).scalar_subquery(),
    func.coalesce(C.rate - 4e-16, C.exact),
    func.coalesce(C.whole, NEARLY_HALF),
    sa.case((C.is_due, NEARLY_HALF), else_=C.exact),
    sa.case((C.is_due, NEARLY_HALF)),
]
STORED_EXPRESSIONS = [
    *({name: value} for name in ("exact", "whole") for value in FLOATS),
    *(
        {"small": value}
        for value in (
            C.small * 1.5,
            C.small * 20000,
            C.price,
            C.exact,
            C.rate,
            C.small / 2,
            C.count,
        )
    ),
    *({"count": C.count + step} for step in (1, 2)),
    *(
        {"cents": value}
        for value in (C.cents * 2, C.cents * 4 - C.cents, C.cents - 1, sa.literal(Decimal("2.5")))
    ),
    *({"price": value} for value in (C.price * 500, C.price * 501, C.price / 3, C.rate, C.small)),
    *(
        {"code": value}
        for value in (C.code + "!", func.lower(C.code), C.note, sa.cast(C.code + "!", sa.String(4)))
    ),
    *({"state": sa.cast(value, sa.Enum(State))} for value in (C.code, func.lower(C.code))),
    *({"cents": value} for value in FRACTIONS),
    *({name: C.code} for name in ("count", "rate", "exact", "is_due", "day", "at", "key")),
    *({name: func.lower(C.code)} for name in ("count", "rate", "day", "at", "key")),
    *({"is_due": value} for value in (C.small, C.small > 1)),
    {"key": sa.cast(C.code, sa.Uuid)},
    {"note": C.rate * 2},
]
EXPRESSIONS = [
    *(
        sa.cast(text, type_)
        for text in (C.note, C.code, sa.literal(" 12 "), sa.literal(""))
        for type_ in (sa.Integer, sa.Double, sa.Numeric)
    ),
    *(
        sa.cast(C.rate * factor, type_)
        for factor in (0.1 + 0.2, 1e30)
        for type_ in (sa.BigInteger, sa.Numeric)
    ),
    *(sa.cast(value, sa.Integer) for value in (*FRACTIONS, 2.5, Decimal("2.5"), "12")),
    *(sa.cast(NEARLY_HALF, type_) for type_ in (sa.Numeric, sa.Numeric(4))),
    *(
        sa.cast(text, type_)
        for text in (func.substr(C.code, 2), func.substr(C.note, 1, 2), func.trim(C.note))
        for type_ in (sa.Integer, sa.Double)
    ),
    *(sa.cast(sa.literal("9" * digits), sa.BigInteger) for digits in (18, 19, 20)),
    *(sa.cast(C.cents, type_) for type_ in (sa.SmallInteger, sa.Integer, sa.BigInteger)),
    *(sa.cast(C.price * factor, sa.Numeric(4, 2)) for factor in (5, 6, -6)),
    sa.cast(C.price * C.cents, sa.BigInteger),
    *(sa.cast(sa.cast(text, sa.Uuid), sa.String) for text in (C.code, sa.literal(str(KEY)))),
    *(func.round(C.rate + step) for step in (0, 1, -5, 0.1)),
    *(sa.cast(C.rate * factor, sa.String) for factor in (1, 2, 1 / 3, -1e-7, 4e14)),
    func.concat(C.code, C.rate * 2),
    C.code.concat(C.rate * 2),
    *(dividend // divisor for dividend in (NOTHING, C.small) for divisor in (0, C.small - 3)),
    sa.case((C.small > 5, C.small // 0), else_=0),
    C.small.bool_op("IN")(
        sa.union_all(sa.select(OTHER.c.id), sa.select(OTHER.c.small)).scalar_subquery()
    ),
    sa.tuple_(C.id, C.small) == sa.select(sa.literal_column("1, 3")).scalar_subquery(),
    sa.cast(C.code, sa.String(2)),
    sa.cast(C.count, sa.String(3)),
    sa.cast(sa.cast(C.rate, sa.Numeric(9, 2)), sa.String),
    *(left / right for left in (C.small, C.price) for right in (0, 2, C.small - 3, C.small)),
    *(C.rate / right for right in (0, 2, C.rate - 2.5)),
    *(C.small // right for right in (0, 2, -2, C.small - 3)),
    *(C.small % right for right in (0, -2, C.small - 3)),
    *(C.cents * factor for factor in (1, 2)),
    *(
        func.substr(C.code, start, length)
        for start in (0, 2, C.small, 9)
        for length in (2, -1, C.small - 4)
    ),
    *(
        function(C.code)
        for function in (func.length, func.char_length, func.octet_length, func.trim, func.upper)
    ),
    func.replace(C.code, "", "x"),
    func.ltrim(C.code, "aP"),
    func.concat(C.code, None, C.small, C.price),
    func.concat_ws("-", C.code, "", None, C.small),
    *(function(C.is_due) for function in (func.bool_or, func.bool_and, func.every)),
    *(
        func.date_part(field, time)
        for field in ("year", "week", "dow", "second", "epoch")
        for time in (C.at, C.day)
    ),
    sa.select(OTHER.c.small).where(OTHER.c.id == C.id).scalar_subquery(),
    sa.select(OTHER.c.small).where(OTHER.c.id > C.id).scalar_subquery(),
    sa.union_all(sa.select(OTHER.c.small), sa.select(OTHER.c.id)).scalar_subquery(),
    sa.exists(sa.union_all(sa.select(OTHER.c.small), sa.select(OTHER.c.id))),
]
QUERIES = [
    *(sa.select(expression).select_from(ROWS) for expression in EXPRESSIONS),
    sa.select(C.small // 0).where(C.id < 0),
    *(
        sa.select(func.sum(column) / func.count()).where(C.id < 0)
        for column in (C.small, C.rate, C.price)
    ),
    sa.update(ROWS)
    .values(small=4)
    .returning(sa.select(OTHER.c.code).where(OTHER.c.id == C.id).scalar_subquery()),
    sa.union_all(
        sa.select(sa.literal(0).label("x")), sa.select(C.price), sa.select(C.small)
    ).order_by("x"),
    sa.union_all(sa.select(Row.small), sa.select(Row.price)).order_by("small"),
    sa.select(
        func.max(sa.union_all(sa.select(C.price), sa.select(sa.literal(100))).subquery().c.price)
    ),
]
# PostgreSQL has an answer, and we say what to write instead.
REFUSED = [
    func.substr(C.code, -2),
    func.substring(C.code, "a."),
    func.format("%s", C.code),
    sa.cast(C.rate * 1e30 / 3, sa.String),
    func.date_part("day", C.at - C.at),
]

app = App("judged", {"1": next_migration(App("judged", {}), Base.metadata)})
works: list[Callable[[Transaction], None]] = []


class Undone(Refused): ...


@app.command
def work(tx: Transaction) -> None:
    works.pop()(tx)
    raise Undone("the next write gets the same rows")


def comparable(value: Any) -> Any:
    """The text shows the class of a value, and the sign of a zero."""
    return repr(value.normalize()) if isinstance(value, Decimal) else repr(value)


def with_parameters(value: Any) -> Any:
    """The text of an expression of SQL. Any other value shows itself."""
    if not isinstance(value, sa.ColumnElement):
        return value
    compiled = value.compile()
    return " ".join(f"{compiled} {compiled.params} as {value.type}".split())


def outcome(db: orm.Session, dialect: Any, write: Write) -> Any:
    """Returns what a statement gives, or else the rows that the models then read. A failure to read them is no refusal."""
    try:
        result = write(db, dialect)
        db.flush()
    except FAILURES as error:
        return error
    rows = result if isinstance(result, list) else db.execute(sa.select(ROWS).order_by(C.id))
    return [[*map(comparable, row)] for row in rows]


class Databases(NamedTuple):
    box: Sandbox
    theirs: sa.Connection

    def judge(self, name: str, write: Write) -> tuple[str, str]:
        def in_rows(db: orm.Session, dialect: Any) -> Any:
            db.execute(sa.insert(ROWS), FIRST_ROW)
            return outcome(db, dialect, write)

        with orm.Session(self.theirs) as db:
            right = in_rows(db, postgresql)

        came: list[Any] = []
        works.append(lambda tx: came.append(in_rows(session(tx), sqlite)))
        with contextlib.suppress(Undone):
            self.box.call(work)

        if isinstance(came[0], Exception):
            return "both refuse" if isinstance(
                right, Exception
            ) else "refused", f"{name}: {came[0]}"
        if came[0] == right:
            return "equal", name
        pairs = () if isinstance(right, Exception) else zip(sum(came[0], []), sum(right, []))  # noqa: RUF017 (There are three rows.)
        return (
            "different",
            f"{name}: {[pair for pair in pairs if pair[0] != pair[1]] or str(right)[:200]}",
        )

    def judge_values(self, way: str, values: dict[str, Any]) -> tuple[str, str]:
        shown = {name: with_parameters(value) for name, value in values.items()}
        return self.judge(f"{way} {shown}", lambda db, dialect: WAYS[way](db, dialect, values))


@pytest.fixture(scope="module")
def databases(postgres: Postgres) -> Iterator[Databases]:
    server = sa.create_engine(postgres.url(postgres.new_database()), poolclass=sa.NullPool)
    Base.metadata.create_all(server)
    with Sandbox(app) as box, server.connect() as theirs:
        yield Databases(box, theirs)


def drawn_value(chance: random.Random, name: str) -> Any:
    if VALUES[name] is NUMBERS and chance.random() < 0.7:
        number = Decimal(chance.randint(-(10 ** chance.randint(1, 12)), 10**6)).scaleb(
            -chance.randint(0, 4)
        )
        return chance.choice([number, float(number), int(number), str(number)])
    if VALUES[name] is TEXTS and chance.random() < 0.7:
        return "".join(chance.choices("a é'😀", k=chance.randint(0, 6)))
    return chance.choice(VALUES[name])


def wrong_among(verdicts: list[tuple[str, str]]) -> list[str]:
    wrong = [
        f"{name}: {detail[:300]}" for name, detail in verdicts if name in ("different", "refused")
    ]
    print(*sorted(wrong, key=len)[:MOST_SHOWN], sep="\n")
    return wrong


@naming_the_seed()
def test_column_stores_what_postgresql_stores(databases: Databases) -> None:
    verdicts = [
        databases.judge_values("add", {name: value})
        for name, values in VALUES.items()
        for value in values
    ]
    tricky = [
        {"cents": 19.99 * 100},
        {"cents": "abc"},
        {"exact": 19.99 * 100},
        {"whole": NEARLY_HALF},
        {"exact": True},
        {"price": Decimal("-0.001")},
        {"state": "Paid"},
        {"code": "abcde"},
    ]
    verdicts += [databases.judge_values(way, values) for way in WAYS for values in tricky]
    verdicts += [databases.judge_values("update", values) for values in STORED_EXPRESSIONS]

    chance = random.Random(SEED)
    for _ in range(DRAWN_INPUTS // 4):
        names = chance.sample([*VALUES], chance.randint(1, 2))
        verdicts.append(
            databases.judge_values(
                chance.choice([*WAYS]), {name: drawn_value(chance, name) for name in names}
            )
        )

    counts = Counter(name for name, _ in verdicts)
    wrong = wrong_among(verdicts)
    print_counts("writes", counts)
    assert wrong == []
    assert counts["equal"] > len(verdicts) / 3


@pytest.mark.parametrize("table", COUNTED, ids=str)
def test_key_counts_as_its_sequence_or_identity(databases: Databases, table: sa.Table) -> None:
    def count(db: orm.Session, _: Any) -> list[Any]:
        db.execute(sa.insert(table), [{"n": 1}, {"n": 2}])
        db.execute(sa.delete(table).where(table.c.n == 2))
        db.execute(sa.insert(table).values(n=3))
        return [*db.execute(sa.select(table).order_by(table.c.id))]

    assert databases.judge("counted", count)[0] == "equal"
    given = databases.judge(
        "given", lambda db, _: [*db.execute(sa.insert(table).values(id=7).returning(table.c.id))]
    )
    assert given[0] == ("both refuse" if table.name == "always" else "equal")


def test_expression_gives_what_postgresql_gives_or_fails_as_there(databases: Databases) -> None:
    def judge(query: Any) -> tuple[str, str]:
        shown = query.compile(databases.theirs)
        return databases.judge(
            " ".join(f"{shown} {shown.params}".split()), lambda db, _: [*db.execute(query)]
        )

    verdicts = [*map(judge, QUERIES)]
    assert wrong_among(verdicts) == []
    assert Counter(name for name, _ in verdicts)["both refuse"] >= 20
    assert [judge(sa.select(expression))[0] for expression in REFUSED] == ["refused"] * len(REFUSED)
