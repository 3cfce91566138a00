"""Money, times and sessions through the dialect.

Trials from outside and test_judge_sql.py have found these cases. Needs `outrigger` on the path.
"""

import contextlib
import operator
import shutil
import subprocess
from collections.abc import Callable, Iterator
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
import sqlalchemy as sa
from outrigger._dialect import Dialect
from outrigger.sqlalchemy import engine, read_only_engine, session
from sqlalchemy import func, select
from sqlalchemy.dialects import postgresql, sqlite
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column
from support.cluster import dev

from outrigger import App, AppClient, Reader, Sandbox, SqlError, Transaction, dbapi

UTC = timezone.utc
NOON = datetime.fromisoformat("2026-01-01 12:00:00")
NOW = datetime(2026, 1, 1, 12, 0, 0, 250_000, UTC)
DAY = timedelta(days=1)


class Base(DeclarativeBase): ...


class Bill(Base):
    __tablename__ = "bill"
    id: Mapped[int] = mapped_column(primary_key=True)
    total: Mapped[Decimal | None] = mapped_column("amount", sa.Numeric(10, 2))
    due: Mapped[datetime | None] = mapped_column(index=True)
    paid: Mapped[datetime | None] = mapped_column(sa.DateTime(timezone=True))
    made: Mapped[datetime] = mapped_column(server_default=func.now())
    key: Mapped[UUID | None] = mapped_column(sa.UUID)
    count: Mapped[int | None]
    note: Mapped[str | None]
    state: Mapped[str | None] = mapped_column(sa.Enum("new", "due"))
    data: Mapped[Any] = mapped_column(sa.JSON, nullable=True)


class Tagged(sa.TypeDecorator[Any]):
    impl, cache_ok = sa.Integer, True

    def process_result_value(self, value: Any, dialect: Any) -> Any:
        return "tagged", value


ID, TOTAL, DUE = Bill.id, Bill.total, Bill.due


class Bills:
    """Runs functions as commands, on four bills."""

    def __init__(self) -> None:
        app = App("bills", {})
        self._works: list[Callable[[Any], Any]] = []
        self._results: list[Any] = []

        @app.command
        def command(tx: Transaction) -> None:
            self._results.append(self._works.pop()(tx))

        @app.query
        def query(db: Reader) -> None:
            self._results.append(self._works.pop()(db))

        self.box, self._command, self._query = Sandbox(app, NOW), command, query
        Base.metadata.create_all(engine(self.box))

    def reset(self) -> None:
        def work(tx: Transaction) -> None:
            tx.sql("DELETE FROM bill")
            for id, total in enumerate(["9.50", "0.00", "25.00", "100.00"], 1):
                session(tx).add(Bill(id=id, total=Decimal(total), due=NOON + id * DAY))

        self.run(work)

    def run(self, work: Callable[[Any], Any], is_query: bool = False) -> Any:
        self._works.append(work)
        self.box.query(self._query) if is_query else self.box.call(self._command)
        return self._results.pop()

    def values(self, statement: Any) -> list[Any]:
        found: list[Any] = self.run(lambda tx: [*session(tx).scalars(statement)])
        return found


@pytest.fixture(scope="module")
def program() -> Iterator[Bills]:
    bills = Bills()
    with bills.box:
        yield bills


@pytest.fixture
def bills(program: Bills) -> Bills:
    program.reset()
    return program


EARLIER = select(ID, func.lag(TOTAL).over(order_by=ID).label("total")).subquery()
LEDGER = sa.union_all(select(sa.literal(Decimal(0)).label("total")), select(TOTAL)).subquery()
SIZE = sa.case((TOTAL - 20 > 0, "large"), else_="small")
LISTED = sa.values(sa.column("total", sa.Numeric), name="it").data([(Decimal(9),), (Decimal(10),)])
LONG = sa.cast(sa.literal('{"n": 12345678901234567.89}'), sa.JSON)
DATA = sa.literal({"n": 10, "yes": True, "list": [1, 2], "no": "false"}, postgresql.JSONB)


@pytest.mark.parametrize(
    ("statement", "expected"),
    [
        (select(func.max(TOTAL - 20, 0)).order_by(ID), [0, 0, 5, 80]),
        (select(func.min(TOTAL, 10)).order_by(ID), [9.5, 0, 10, 10]),
        (select(func.nullif(TOTAL, 0)).order_by(ID), [9.5, None, 25, 100]),
        (select(func.count(ID)).having(func.sum(ID).between(Decimal(1), Decimal(99))), [4]),
        (select(EARLIER.c.id).where(EARLIER.c.total > 20), [4]),
        (select(func.max(LEDGER.c.total)), [100]),
        (select(func.sum(func.nullif(TOTAL, 0))).where(ID == 2), [None]),
        (select(ID).order_by(SIZE, ID), [3, 4, 1, 2]),
        (select(ID).where(TOTAL - Decimal("0.4") == 9.1), [1]),
        (select(-TOTAL % 3).order_by(ID), [-0.5, 0, -1, -1]),
        (select(-TOTAL // 3).order_by(ID), [-4, 0, -9, -34]),
        (select(sa.cast(TOTAL * TOTAL, sa.Numeric(6, 1))).where(ID == 1), [Decimal("90.3")]),
        (select(sa.cast(ID, sa.Numeric) / 4).where(ID == 1), [0.25]),
        (select(sa.cast(sa.literal(Decimal("1E-7")), sa.Text)), ["0.0000001"]),
        (select(ID).where(sa.type_coerce(sa.cast(ID * 5, sa.Text), sa.Numeric) > 15), [4]),
        (select(LONG["n"].as_numeric(30, 2)), [Decimal("12345678901234567.89")]),
        (select(sa.case((ID > 1, ID // 2 + 1), else_=Decimal("0.5")) * 3).where(ID == 2), [6]),
        (select(0.5 * TOTAL).where(ID == 1), [4.75]),
        (select(ID).where(DUE + 3 * DAY < func.now() + 4.5 * DAY), [1]),
        (select(func.max(DUE) - func.min(DUE)), [3 * DAY]),
        (select(sa.cast(DUE, sa.Date)).where(ID == 1), [date(2026, 1, 2)]),
        (select(sa.cast(DUE, sa.Date) - func.least(NOON.date())).where(ID == 2), [2]),
        (select(ID).where(DUE - DAY / 2 == date(2026, 1, 3)), [2]),
        (select(func.sum(func.distinct(TOTAL * 0 + 1))), [1]),
        (select(func.count(func.distinct(func.date(DUE)))), [4]),
        (select(func.distinct(TOTAL * 0)), [0]),
        (select(ID).where(sa.tuple_(TOTAL, ID) > sa.tuple_(Decimal(25), 3)), [4]),
        (select(func.max(LISTED.cte("listed").c.total)), [10]),
        (select(func.coalesce(sa.cast(None, Tagged), TOTAL)).where(ID == 1), [("tagged", 9.5)]),
        (select(sa.cast(sa.literal('{"a": 1}'), sa.JSON)), [{"a": 1}]),
        (select(sa.cast(ID == 1, sa.Boolean)).where(ID < 3).order_by(ID), [True, False]),
        (select(sa.cast(sa.literal_column("1 = 1"), sa.Boolean)), [True]),
        (select(sa.cast(sa.literal(UUID(int=7 << 124), sa.Uuid), sa.UUID)), [UUID(int=7 << 124)]),
        (select(ID).where(Bill.state == "new"), []),
        (select(ID).where(ID == 1).order_by(sa.cast(Bill.state, sa.String)), [1]),
    ],
)
def test_result_is_right(bills: Bills, statement: Any, expected: Any) -> None:
    assert bills.values(statement) == expected


YES, NO, UNKNOWN = (sa.cast(sa.literal(it), sa.Boolean) for it in (True, False, None))


@pytest.mark.parametrize(
    ("truth", "expected"),
    [
        ((~NO) < NO, False),
        (operator.lt(YES, ~YES), False),
        (YES.is_distinct_from(~UNKNOWN), True),
        (NO.between(NO, ~NO), True),
        ((~UNKNOWN).is_(True), False),
        ((~NO).label("open") < NO, False),
        (YES.is_distinct_from((~UNKNOWN).label("open")), True),
    ],
)
def test_negation_is_one_operand(bills: Bills, truth: Any, expected: bool) -> None:
    assert bills.values(select(truth)) == [expected]


def test_division_and_rounding_are_exact(bills: Bills) -> None:
    statement = select(func.avg(TOTAL * 2), func.round(func.sum(TOTAL) / 3, 2))
    row = bills.run(lambda tx: session(tx).execute(statement).one())
    assert row == (Decimal("67.25"), Decimal("44.83"))


def test_product_keeps_its_zeros(bills: Bills) -> None:
    [square] = bills.values(select(TOTAL * TOTAL).where(ID == 1))
    assert str(square) == "90.2500"


def test_column_of_another_driver_is_computed_exactly() -> None:
    old = sa.Table("old", sa.MetaData(), sa.Column("price", sa.Numeric))
    price = old.c.price
    with sa.create_engine("sqlite+outrigger://").connect() as connection:
        connection.exec_driver_sql("CREATE TABLE old (price NUMERIC)")
        connection.exec_driver_sql("INSERT INTO old VALUES (0.1), (0.2), (10)")

        assert connection.scalar(select(func.sum(price)).where(price < 1)) == Decimal("0.3")
        assert connection.scalar(select(price / 4).where(price == Decimal(10))) == Decimal("2.5")
        assert connection.scalar(select(price).where(price + Decimal("0.2") == Decimal("0.3")))


def test_computed_value_is_rounded_to_its_column(bills: Bills) -> None:
    def work(tx: Transaction) -> Any:
        third = TOTAL * Decimal("0.333")
        session(tx).execute(sa.update(Bill).where(ID == 1).values(total=third))
        session(tx).get_one(Bill, 3).total = third
        upsert = postgresql.insert(Bill).values(id=4)
        session(tx).execute(upsert.on_conflict_do_update(None, [ID], set_={"amount": third}))
        session(tx).execute(sa.insert(Bill).values([{"id": 5, "total": sa.literal(Decimal(1))}]))
        return tx.all(str, "SELECT amount FROM bill WHERE id <> 2 ORDER BY id")

    assert bills.run(work) == ["3.16", "8.33", "33.30", "1.00"]


def test_json_is_read_and_columns_are_filled_as_in_postgresql(bills: Bills) -> None:
    for expression, expected in [
        (DATA["n"].astext, "10"),
        (DATA["yes"].astext, "true"),
        (DATA["list", 1].astext, "2"),
        (DATA["no"].as_boolean(), False),
        (DATA["list"] == [1, 2], True),
        (sa.cast(func.avg(ID + 1), sa.Integer), 4),
    ]:
        assert bills.values(select(expression)) == [expected]
    bills.run(lambda tx: session(tx).execute(sa.update(Bill).values(count=ID * 1.25, note=DUE)))
    assert str(bills.values(select(Bill.count).order_by(ID))) == "[1, 2, 4, 5]"
    assert bills.values(select(func.min(Bill.note))) == ["2026-01-02 12:00:00"]


IS_2_0 = sa.__version__.startswith("2.0.")


@pytest.mark.parametrize(
    ("statement", "advice"),
    [
        # SQLAlchemy 2.0 gives a float the type of the Numeric beside it.
        *([] if IS_2_0 else [(select(TOTAL * 1.19), r'Decimal\("1.19"\)')]),
        (select(ID).limit(-1), "must not be negative"),
        (select(ID).offset(sa.bindparam("skip", -1)), "must not be negative"),
        (select(func.sqrt(TOTAL + 1)), r"cast\(…, Float\)"),
        (select(func.avg(DUE - DUE).is_(None)), "epoch"),
        (select(sa.extract("day", DUE - DUE)), "only epoch"),
        (select(func.count().over(order_by=TOTAL.desc(), range_=(-5, 0))), "rows="),
        (sa.union(select(sa.cast(ID, sa.Float)), select(TOTAL)), r"cast\(…, Numeric\)"),
        (select(ID).order_by(Bill.state.desc().nulls_last()), "sorts an Enum"),
        (select(Bill.state.label("it")).order_by(sa.desc("it")), "sorts an Enum"),
        (select(func.rank().over(order_by=Bill.state)), "sorts an Enum"),
        (select(func.max(Bill.state)), "sorts an Enum"),
        (select(ID).where(Bill.state > "new"), "sorts an Enum"),
        (select(ID).order_by(Bill.data["n"]), "as_integer"),
        (select(sa.cast(DATA["yes"], sa.Boolean)), "as_boolean"),
        (select(DATA.concat({"a": 1}).is_(None)), r"\|\| of JSON"),
        (select(DATA.op("-")("n")), "- of JSON"),
        (select(TOTAL.op("*")(3)), "Python's operator"),
        (select(func.concat("bill ", Bill.key)), r"cast\(…, String\)"),
        (select(Bill.note.concat(DUE)), r"cast\(…, String\)"),
    ],
)
def test_what_is_not_listed_is_refused(bills: Bills, statement: Any, advice: str) -> None:
    with pytest.raises(TypeError, match=advice):
        bills.values(statement)


@pytest.mark.filterwarnings("ignore::sqlalchemy.exc.SADeprecationWarning")
def test_distinct_on_is_refused(bills: Bills) -> None:
    with pytest.raises(TypeError, match="row_number"):
        bills.values(select(ID, TOTAL).distinct(TOTAL))
    if not IS_2_0:
        with pytest.raises(TypeError, match="row_number"):
            bills.values(select(ID, TOTAL).ext(postgresql.distinct_on(TOTAL)))


def test_statement_from_the_cache_is_checked_with_its_own_parameters(bills: Bills) -> None:
    def starts(unit: str, limit: int) -> Any:
        return bills.values(select(func.date_trunc(unit, DUE, type_=sa.DateTime)).limit(limit))

    assert starts("Week", 1) == [datetime.fromisoformat("2025-12-29")]
    with pytest.raises(TypeError, match="must not be negative"):
        starts("week", -1)
    with pytest.raises(TypeError, match="knows year"):
        starts("decade", 1)


def test_texts_match_as_in_postgresql(bills: Bills) -> None:
    name = sa.literal("Jürgen_")
    found = [name.icontains("JÜR"), func.upper(name) == "JÜRGEN_", name.like("J%\\_")]
    for it in *found, name.not_like("j%"):
        assert bills.values(select(it)) == [True]


@pytest.mark.parametrize(
    ("expression", "error", "advice"),
    [
        (TOTAL >= sa.all_(select(TOTAL).scalar_subquery()), TypeError, "compare with max"),
        (DUE + 1, TypeError, r"DateTime \+ Integer"),
        (DUE + sa.text("interval '1 day'"), TypeError, "timedelta"),
        (sa.cast(sa.cast(ID, sa.Text), sa.Date), TypeError, "type_coerce"),
        (DUE + 2_920_000 * DAY, sa.exc.OperationalError, "a time is out of range"),
        (func.date_trunc("decade", DUE), TypeError, "knows year, quarter"),
        (func.date_trunc(sa.cast(ID, sa.Text), DUE), sa.exc.OperationalError, "knows year"),
    ],
)
def test_what_never_worked_is_an_error(
    bills: Bills, expression: Any, error: Any, advice: str
) -> None:
    with pytest.raises(error, match=advice):
        bills.values(select(expression))


def test_time_plus_timedelta_is_stored_as_a_time(bills: Bills) -> None:
    later = sa.update(Bill).values(due=DUE + timedelta(days=30, microseconds=7))
    bills.run(lambda tx: session(tx).execute(later))
    assert bills.box.sql("SELECT min(due) FROM bill") == [("2026-02-01 12:00:00.000007",)]


@pytest.mark.parametrize("days", [739_800, 800_000])
def test_time_before_the_year_1_is_compared_but_not_stored(bills: Bills, days: int) -> None:
    early = DUE - days * DAY
    assert bills.values(select(ID).where(ID == 1, early < NOON)) == [1]

    wrapped = [
        func.coalesce(early, DUE),
        sa.cast(early, sa.DateTime),
        sa.type_coerce(early, sa.DateTime),
        func.date_trunc("day", early),
    ]
    updates = [sa.update(Bill).values(due=value) for value in wrapped]
    for statement in *updates, sa.insert(Bill).from_select(["due"], select(early)):
        with pytest.raises(sa.exc.OperationalError, match="a time is out of range"):
            bills.run(lambda tx, statement=statement: session(tx).execute(statement))


def test_insert_takes_a_computed_time_beside_a_text(bills: Bills) -> None:
    later = select(sa.text("9"), DUE + DAY).where(ID == 1)
    bills.run(lambda tx: session(tx).execute(sa.insert(Bill).from_select(["id", "due"], later)))

    [first] = bills.values(select(DUE).where(ID == 1))
    assert bills.values(select(DUE).where(ID == 9)) == [first + DAY]


def test_choice_between_a_float_and_an_amount_is_a_float(bills: Bills) -> None:
    rate = sa.cast(Bill.count, sa.Float)
    earlier = func.lag(rate, 1, TOTAL).over(order_by=ID)

    for choice in func.coalesce(rate, TOTAL), earlier, func.max(func.coalesce(rate, TOTAL)):
        [value] = bills.values(select(choice).where(ID == 1))
        assert (type(value), value) == (float, 9.5)
    [amount] = bills.values(select(func.coalesce(TOTAL, rate)).where(ID == 1))
    assert type(amount) is Decimal


def test_computed_time_matches_the_text_of_its_index(bills: Bills) -> None:
    stays = sa.Table(
        "stays", sa.MetaData(), sa.Column("start", sa.DateTime), sa.Column("length", sa.Interval)
    )
    end = stays.c.start + stays.c.length
    sa.Index("ends", end, unique=True)
    with engine(bills.box).begin() as connection:
        stays.create(connection)

    insert = sqlite.insert(stays).values(start=NOON, length=DAY).on_conflict_do_nothing([end])
    for _ in range(2):
        bills.run(lambda tx: session(tx).execute(insert))
    assert bills.box.sql("SELECT count(*) FROM stays") == [(1,)]


def test_time_with_a_zone_keeps_its_moment(bills: Bills) -> None:
    paid = NOON.replace(tzinfo=timezone(timedelta(hours=5, minutes=45)))
    bills.run(lambda tx: session(tx).add(Bill(id=5, paid=paid, due=paid)))
    [found] = bills.values(select(Bill.paid).where(Bill.paid == paid.astimezone(UTC)))
    assert str(found) == "2026-01-01 06:15:00+00:00"
    [due] = bills.values(select(DUE).where(ID == 5))
    assert due == found.replace(tzinfo=None)


def test_choice_has_a_zone_only_from_its_parts_or_from_its_author(bills: Bills) -> None:
    """SQLAlchemy takes the sum for a time with a zone, and PostgreSQL does not."""
    bills.run(lambda tx: session(tx).add(Bill(id=5, paid=NOW, due=NOON)))
    day = sa.cast(DUE, sa.Date)
    plain, zoned = (Bill.paid - day) + day, sa.DateTime(timezone=True)
    inner = select(plain.label("at")).where(ID == 5).subquery()
    for it in (func.min(plain), func.coalesce(func.max(plain), DUE), func.min(inner.c.at)):
        assert bills.values(select(it)) == [NOW.replace(tzinfo=None)]

    for it in (
        func.min(plain, type_=zoned),
        func.min(Bill.paid, type_=sa.DateTime()),
        func.coalesce(func.min(plain), func.min(Bill.paid)),
    ):
        assert bills.values(select(it)) == [NOW]
    assert bills.values(select(func.min(DUE, type_=zoned))) == [NOON.replace(tzinfo=UTC)]


def test_comparison_takes_each_spelling_of_a_time_and_uses_its_index(bills: Bills) -> None:
    spellings = ["2026-01-01 12:00:00", "2026-01-01 12:00:00.000", "2026-01-01 12:00:00.000000"]
    rows = [(it, id) for id, it in enumerate(spellings, 1)]
    bills.run(lambda tx: tx.executemany("UPDATE bill SET due = ? WHERE id = ?", rows))
    for condition, count in [
        (DUE == NOON, 3),
        (sa.literal(NOON) <= DUE, 4),
        (DUE != NOON, 1),
        (DUE < NOON, 0),
        (DUE > NOON, 1),
        (DUE.between(NOON, NOON), 3),
    ]:
        assert bills.values(select(func.count()).where(condition)) == [count], condition
    statement = select(ID).where(DUE == func.now() - DAY)
    sql = statement.compile(engine(bills.box), compile_kwargs={"literal_binds": True})
    assert "SEARCH" in str(bills.box.sql(f"EXPLAIN QUERY PLAN {sql}"))


def test_now_is_the_time_of_the_command(bills: Bills) -> None:
    [now], [made] = bills.values(select(func.now())), bills.values(select(func.max(Bill.made)))
    assert (now, made) == (NOW, NOW.replace(tzinfo=None))


def test_uuid_that_looks_like_a_number_stays_and_is_found_by_its_text(bills: Bills) -> None:
    key = UUID(int=0x1E5)
    bills.run(lambda tx: session(tx).add(Bill(id=5, key=key)))
    assert bills.values(select(Bill.key).where(Bill.key == str(key).upper())) == [key]


def table(*more: Any) -> sa.Table:
    columns = [sa.Column(it, sa.Numeric(10, 2)) for it in ("net", "tax")]
    return sa.Table("line", sa.MetaData(), *columns, sa.Column("due", sa.DateTime), *more)


def test_text_in_the_schema_that_computes_with_a_time_is_refused(program: Bills) -> None:
    formula = "due - 1 > 0"
    for it in sa.CheckConstraint(formula), sa.Column("it", sa.Boolean, sa.Computed(formula)):
        with pytest.raises(TypeError, match="as an expression of the columns"):
            sa.schema.CreateTable(table(it)).compile(engine(program.box))


def test_text_in_the_schema_is_exact(program: Bills) -> None:
    gross = sa.Column("gross", sa.Numeric(10, 2), sa.Computed("net * 1.19"))
    line = table(gross, sa.CheckConstraint("net + coalesce(tax, 0) <= 0.3"))
    with engine(program.box).connect() as connection:
        line.create(connection)
        connection.execute(line.insert(), {"net": Decimal("0.1"), "tax": Decimal("0.2")})
        assert str(connection.scalar(select(gross))) == "0.12"

        with pytest.raises(sa.exc.IntegrityError):
            connection.execute(line.insert(), {"net": Decimal("0.31")})


def test_index_on_a_computed_amount_serves_its_statements(program: Bills) -> None:
    line = table()
    product = line.c.net * line.c.tax
    sa.Index("products", product, unique=True)
    with engine(program.box).connect() as connection:
        line.create(connection)
        for net, tax in (2, 3), (3, 2):
            insert = sqlite.insert(line).values(net=net, tax=tax)
            connection.execute(insert.on_conflict_do_nothing([product]))
        assert connection.scalar(select(func.count()).select_from(line)) == 1

        search = select(line).where(product > 5)
        sql = search.compile(connection, compile_kwargs={"literal_binds": True})
        assert "SEARCH" in str(connection.exec_driver_sql(f"EXPLAIN QUERY PLAN {sql}").all())


def test_expression_in_the_schema_is_exact(program: Bills) -> None:
    line = table(sa.CheckConstraint("net > -1 AND (tax IN (0, 0.2)) AND date(due) > '2000'"))
    line.append_column(sa.Column("gross", sa.Numeric(10, 2), sa.Computed(line.c.net + line.c.tax)))
    line.append_constraint(sa.CheckConstraint(line.c.net + line.c.tax <= Decimal("0.3")))
    line.append_constraint(sa.CheckConstraint(line.c.due + DAY > NOON))
    with engine(program.box).connect() as connection:
        line.create(connection)
        connection.execute(
            line.insert(), {"net": Decimal("0.1"), "tax": Decimal("0.2"), "due": NOON}
        )
        assert str(connection.scalar(select(line.c.gross))) == "0.30"

        with pytest.raises(sa.exc.IntegrityError):
            connection.execute(line.insert(), {"net": Decimal("0.11"), "tax": Decimal("0.2")})


def test_server_default_has_the_spelling_of_its_column(program: Bills) -> None:
    paid = NOW.astimezone(timezone(timedelta(hours=2)))
    defaults: list[tuple[Any, Any, Any]] = [
        (sa.Date, func.now(), NOW.date()),
        (sa.Date, sa.text("CURRENT_TIMESTAMP"), NOW.date()),
        (sa.Uuid, str(UUID(int=10)), UUID(int=10)),
        (sa.Boolean, "false", False),
        (sa.Numeric(9, 2), "0.125", Decimal("0.13")),
        (sa.DateTime(timezone=True), sa.literal(paid), NOW),
        (sa.Interval, sa.literal(DAY), DAY),
    ]
    columns = [sa.Column(f"c{at}", it[0], server_default=it[1]) for at, it in enumerate(defaults)]
    line = table(*columns)
    with engine(program.box).connect() as connection:
        line.create(connection)
        connection.execute(line.insert())
        found = select(*(column == it[2] for column, it in zip(columns, defaults)))
        assert connection.execute(found).one() == (True,) * len(defaults)


def test_default_that_its_column_would_not_convert_is_refused(program: Bills) -> None:
    for kind, text in (sa.DateTime, "2026-01-01"), (sa.Interval, "1 day"):
        line = table(sa.Column("it", kind, server_default=text))
        with pytest.raises(TypeError, match=r"server_default=literal\(VALUE\)"):
            sa.schema.CreateTable(line).compile(engine(program.box))
    line = table(sa.Column("day", sa.Date, default=func.now(), onupdate=func.now()))
    for statement in line.insert(), line.update():
        with pytest.raises(TypeError, match=r"cast\(…, Date\(\)\)"):
            statement.compile(engine(program.box))


@pytest.mark.parametrize("is_flushed", [False, True])
def test_exception_undoes_its_block_of_the_session(bills: Bills, is_flushed: bool) -> None:
    def work(tx: Transaction) -> None:
        session(tx).add(Bill(id=5))
        with contextlib.suppress(ValueError), session(tx) as it:
            it.add(Bill(id=6))
            it.get_one(Bill, 1).total = None
            if is_flushed:
                it.flush()
            raise ValueError
        with contextlib.suppress(sa.exc.IntegrityError), session(tx) as it:
            it.execute(sa.insert(Bill), [{"id": 8}, {"id": 5}])
        with session(tx) as it:
            it.add(Bill(id=7))

    bills.run(work)
    assert bills.values(select(ID).where(TOTAL.is_(None)).order_by(ID)) == [5, 7]


def test_block_that_hides_a_failed_flush_fails_its_command(bills: Bills) -> None:
    def work(tx: Transaction) -> None:
        with session(tx) as it, contextlib.suppress(sa.exc.IntegrityError):
            it.add(Bill(id=1))
            it.flush()

    with pytest.raises(SqlError, match="a flush has failed"):
        bills.run(work)


def test_block_may_stay_open_and_may_be_in_a_query(bills: Bills) -> None:
    def sessions(tables: Reader) -> Iterator[Session]:
        with session(tables) as it:
            yield it

    def work(tx: Transaction) -> Any:
        next(unfinished := sessions(tx)).add(Bill(id=5))
        return unfinished

    bills.run(work)
    assert bills.run(lambda db: [it.get_one(Bill, 5).id for it in sessions(db)], True) == [5]


def test_rollback_does_not_keep_what_the_trigger_of_a_view_has_written(bills: Bills) -> None:
    with engine(bills.box).begin() as connection:
        connection.exec_driver_sql("CREATE VIEW ids AS SELECT id FROM bill")
        connection.exec_driver_sql(
            "CREATE TRIGGER adding INSTEAD OF INSERT ON ids "
            "BEGIN INSERT INTO bill (id) VALUES (new.id); END"
        )

    def undo(write: Callable[[Transaction], Any]) -> None:
        bills.run(lambda tx: (session(tx).get(Bill, 1), write(tx), session(tx).rollback()))

    undo(lambda tx: session(tx).execute(sa.text("DELETE FROM bill WHERE id = 9")))
    undo(lambda tx: tx.sql("DELETE FROM bill WHERE id IN (SELECT id + 9 FROM ids)"))
    for write in [
        lambda tx: session(tx).execute(sa.text("INSERT INTO ids VALUES (9)")),
        lambda tx: tx.sql('INSERT INTO "main"."ids" VALUES (9)'),
        lambda tx: tx.executemany("INSERT INTO ids VALUES (?)", [(9,)]),
    ]:
        with pytest.raises(SqlError, match="rolled back"):
            undo(write)


def test_module_has_the_type_objects_of_pep_249() -> None:
    assert len({dbapi.STRING, dbapi.BINARY, dbapi.NUMBER, dbapi.DATETIME, dbapi.ROWID}) == 5
    assert dbapi.TimestampFromTicks(NOW.timestamp()) == NOW
    assert (dbapi.DateFromTicks(0), str(dbapi.TimeFromTicks(61))) == (date(1970, 1, 1), "00:01:01")


def test_read_only_engine_reads_a_sandbox(bills: Bills) -> None:
    with Session(read_only_engine(bills.box)) as reading:
        assert reading.scalar(select(func.avg(TOTAL))) == Decimal("33.625")


PROGRAM = """
from outrigger import App, Transaction
app = App("bills", {{"1": {schema!r}}})

@app.command
def add(tx: Transaction) -> None:
    tx.sql("INSERT INTO bill (amount, paid) VALUES ('9.10', '2026-01-01 12:00:00.250')")

app.run()
"""


@pytest.mark.first_python
@pytest.mark.skipif(not shutil.which("openssl"), reason="needs openssl")
def test_read_only_engine_reads_with_a_token_and_refuses_writes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def add(tx: Transaction) -> None: ...

    def token(*rights: str) -> str | None:
        make = ["outrigger", "token", *rights, f"--data={tmp_path / 'data'}"]
        return subprocess.check_output(make, text=True).strip() if rights else None

    schema = sa.schema.CreateTable(Base.metadata.tables["bill"]).compile(dialect=Dialect(2027))
    (program := tmp_path / "bills.py").write_text(PROGRAM.format(schema=str(schema)))
    # A node that requires tokens accepts them only over HTTPS.
    words = "req -x509 -newkey ed25519 -nodes -keyout key -out cert -subj /CN=node -addext"
    subprocess.run(
        ["openssl", *words.split(), "subjectAltName=IP:127.0.0.1"], cwd=tmp_path, check=True
    )
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "cert"))
    https = f"--http-certificate={tmp_path}/cert --http-certificate-key={tmp_path}/key"
    with (
        dev(tmp_path, program, 1, f"--raft-flags=--client-auth=all {https}") as (address, _),
        contextlib.closing(AppClient(f"https://{address}", token=token("write"))) as client,
    ):
        reading = Session(read_only_engine(client))
        assert reading.get(Bill, 1) is None
        client.call(add)
        bill = reading.get_one(Bill, 1)
        assert (bill.total, bill.paid) == (Decimal("9.10"), NOW)
        assert reading.scalar(select(select(TOTAL).where(TOTAL > 9).cte())) == bill.total
        reading.commit()
        for write in "DELETE FROM bill", "WITH it AS (SELECT 1) DELETE FROM bill":
            with pytest.raises(sa.exc.NotSupportedError, match="into a command"):
                reading.execute(sa.text(write))
        large = sa.text("SELECT printf('%.*c', 1000000, 'x') FROM (VALUES (1), (2), (3))")
        with pytest.raises(sa.exc.OperationalError, match="MiB|bytes"):
            reading.execute(large)
        bill.total = None
        with pytest.raises(sa.exc.NotSupportedError, match="into a command"):
            reading.commit()

        def count(*rights: str) -> Any:
            with contextlib.closing(AppClient(f"https://{address}", token=token(*rights))) as other:
                return Session(read_only_engine(other)).scalar(select(func.count(ID)))

        assert count("read") == count("read", "--name=web", "--call=outrigger.sql") == 1
        for rights, reason in [
            (["write", "--name=kiosk", "--call=add"], "may use only the calls"),
            (["monitor"], "monitor"),
            ([], "token"),
        ]:
            with pytest.raises(sa.exc.OperationalError, match=reason):
                count(*rights)
