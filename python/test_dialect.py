"""Money, times and sessions through the dialect, with and without the edition.

Trials from outside and test_judge_sql.py have found these cases. Needs `outrigger` on the path.
"""

import contextlib
import warnings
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
from sqlalchemy.dialects import postgresql
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column
from test_clients import dev

from outrigger import App, AppClient, FloatWarning, Reader, Sandbox, SqlError, Transaction, dbapi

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


ID, TOTAL, DUE = Bill.id, Bill.total, Bill.due


class Bills:
    """Runs functions as commands, on four bills."""

    def __init__(self, edition: Any) -> None:
        app = App("bills", {}, edition=edition, times="sqlite")
        self._works: list[Callable[[Any], Any]] = []
        self._results: list[Any] = []

        @app.command
        def command(tx: Transaction) -> None:
            self._results.append(self._works.pop()(tx))

        @app.query
        def query(db: Reader) -> None:
            self._results.append(self._works.pop()(db))

        self.box, self._command, self._query = Sandbox(app, NOW), command, query
        self.has_edition = bool(edition)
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

    def refusal(self, match: str) -> Any:
        if self.has_edition:
            return pytest.raises(TypeError, match=match)
        return pytest.warns(FloatWarning, match=match)


@pytest.fixture(scope="module", params=[None, 2027])
def program(request: pytest.FixtureRequest) -> Iterator[Bills]:
    bills = Bills(request.param)
    with bills.box:
        yield bills


@pytest.fixture
def bills(program: Bills) -> Bills:
    program.reset()
    return program


EARLIER = select(ID, func.lag(TOTAL).over(order_by=ID).label("total")).subquery()
LEDGER = sa.union_all(select(sa.literal(Decimal(0)).label("total")), select(TOTAL)).subquery()
SIZE = sa.case((TOTAL - 20 > 0, "large"), else_="small")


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
        (select(ID).where(DUE + 3 * DAY < func.now() + 4.5 * DAY), [1]),
        (select(func.max(DUE) - func.min(DUE)), [3 * DAY]),
        (select(sa.cast(DUE, sa.Date)).where(ID == 1), [date(2026, 1, 2)]),
        (select(sa.cast(DUE, sa.Date) - func.least(NOON.date())).where(ID == 2), [2]),
        (select(ID).where(DUE - DAY / 2 == date(2026, 1, 3)), [2]),
    ],
)
def test_result_is_right_for_each_program(bills: Bills, statement: Any, expected: Any) -> None:
    with warnings.catch_warnings():
        warnings.simplefilter("error", FloatWarning)
        assert bills.values(statement) == expected


def test_only_the_edition_divides_and_rounds_exactly(bills: Bills) -> None:
    statement = select(func.avg(TOTAL * 2), func.round(func.sum(TOTAL) / 3, 2))
    with contextlib.nullcontext() if bills.has_edition else bills.refusal("With the edition"):
        row = bills.run(lambda tx: session(tx).execute(statement).one())
    assert row == ((Decimal("67.25"), Decimal("44.83")) if bills.has_edition else (67.25, 44.83))


def test_edition_rounds_a_computed_value_to_its_column(bills: Bills) -> None:
    def work(tx: Transaction) -> Any:
        third = TOTAL * Decimal("0.333")
        session(tx).execute(sa.update(Bill).where(ID == 1).values(total=third))
        session(tx).get_one(Bill, 3).total = third
        upsert = postgresql.insert(Bill).values(id=4)
        session(tx).execute(upsert.on_conflict_do_update(None, [ID], set_={"amount": third}))
        session(tx).execute(sa.insert(Bill).values([{"id": 5, "total": sa.literal(Decimal(1))}]))
        return tx.all(str, "SELECT amount FROM bill WHERE id <> 2 ORDER BY id")

    rounded, whole = ["3.16", "8.33", "33.30", "1.00"], ["3.1635", "8.325", "33.30", "1"]
    assert bills.run(work) == (rounded if bills.has_edition else whole)


@pytest.mark.parametrize(
    ("statement", "advice"),
    [
        (select(TOTAL % 3), r"func.floor"),
        (select(func.sqrt(TOTAL + 1)), r"cast\(…, Float\)"),
        (select(func.avg(DUE - DUE).is_(None)), "epoch"),
        (select(sa.extract("day", DUE - DUE)), "only epoch"),
        (select(func.count().over(order_by=TOTAL.desc(), range_=(-5, 0))), "rows="),
        (sa.union(select(ID), select(TOTAL)), r"cast\(…, Numeric\)"),
    ],
)
def test_what_is_not_listed_is_refused(bills: Bills, statement: Any, advice: str) -> None:
    with bills.refusal(advice):
        bills.values(statement)


@pytest.mark.parametrize(
    ("expression", "error", "advice"),
    [
        (DUE + 1, TypeError, r"DateTime \+ Integer"),
        (DUE + sa.text("interval '1 day'"), TypeError, "timedelta"),
        (sa.cast(sa.cast(ID, sa.Text), sa.Date), TypeError, "type_coerce"),
        (DUE + 2_920_000 * DAY, sa.exc.OperationalError, "a time is out of range"),
        (func.date_trunc("decade", DUE), sa.exc.OperationalError, "knows year, month"),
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


def test_time_with_a_zone_keeps_its_moment(bills: Bills) -> None:
    paid = NOON.replace(tzinfo=timezone(timedelta(hours=5, minutes=45)))
    bills.run(lambda tx: session(tx).add(Bill(id=5, paid=paid, due=paid)))
    [found] = bills.values(select(Bill.paid).where(Bill.paid == paid.astimezone(UTC)))
    assert str(found) == "2026-01-01 06:15:00" + "+00:00" * bills.has_edition
    [due] = bills.values(select(DUE).where(ID == 5))
    assert due == (found.replace(tzinfo=None) if bills.has_edition else NOON)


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


def test_now_of_the_edition_is_the_time_of_the_command(bills: Bills) -> None:
    [now], [made] = bills.values(select(func.now())), bills.values(select(func.max(Bill.made)))
    assert (now, made) == ((NOW, NOW.replace(tzinfo=None)) if bills.has_edition else (NOON, NOON))


def test_uuid_that_looks_like_a_number_stays_and_is_found_by_its_text(bills: Bills) -> None:
    key = UUID(int=0x1E5)
    bills.run(lambda tx: session(tx).add(Bill(id=5, key=key)))
    assert bills.values(select(Bill.key).where(Bill.key == str(key).upper())) == [key]


def table(*more: Any) -> sa.Table:
    columns = [sa.Column(it, sa.Numeric(10, 2)) for it in ("net", "tax")]
    return sa.Table("line", sa.MetaData(), *columns, sa.Column("due", sa.DateTime), *more)


@pytest.mark.parametrize(
    "formula", ["net + tax < 100", "(net) * 2 > 0", "coalesce(tax, 0) >= 0", "due - 1 > 0"]
)
def test_text_in_the_schema_that_computes_is_refused(program: Bills, formula: str) -> None:
    for it in sa.CheckConstraint(formula), sa.Column("it", sa.Boolean, sa.Computed(formula)):
        with program.refusal("as an expression of the columns"):
            sa.schema.CreateTable(table(it)).compile(engine(program.box))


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

    def undo(tx: Transaction, statement: str) -> None:
        session(tx).execute(sa.text(statement))
        session(tx).rollback()

    bills.run(lambda tx: undo(tx, "DELETE FROM bill WHERE id = 9"))
    with pytest.raises(SqlError, match="rolled back"):
        bills.run(lambda tx: undo(tx, "INSERT INTO ids VALUES (9)"))


def test_module_has_the_type_objects_of_pep_249() -> None:
    assert len({dbapi.STRING, dbapi.BINARY, dbapi.NUMBER, dbapi.DATETIME, dbapi.ROWID}) == 5
    assert dbapi.TimestampFromTicks(NOW.timestamp()) == NOW
    assert (dbapi.DateFromTicks(0), str(dbapi.TimeFromTicks(61))) == (date(1970, 1, 1), "00:01:01")


def test_read_only_engine_reads_a_sandbox(bills: Bills) -> None:
    with Session(read_only_engine(bills.box)) as reading:
        assert reading.scalar(select(func.avg(TOTAL))) == Decimal("33.625")


PROGRAM = """
from outrigger import App, Transaction
app = App("bills", {{"1": {schema!r}}}, edition=2027)

@app.command
def add(tx: Transaction) -> None:
    tx.sql("INSERT INTO bill (amount, paid) VALUES ('9.10', '2026-01-01 12:00:00.250')")

app.run()
"""


@pytest.mark.first_python
def test_read_only_engine_reads_a_cluster_and_refuses_writes(tmp_path: Path) -> None:
    def add(tx: Transaction) -> None: ...

    schema = sa.schema.CreateTable(Base.metadata.tables["bill"]).compile(dialect=Dialect(2027))
    (program := tmp_path / "bills.py").write_text(PROGRAM.format(schema=str(schema)))
    with dev(tmp_path, program) as (address, _), contextlib.closing(AppClient(address)) as client:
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
