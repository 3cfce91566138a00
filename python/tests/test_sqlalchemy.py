"""SQLAlchemy and SQLModel inside commands. Needs `outrigger` on the path."""

import contextlib
from collections.abc import Callable
from decimal import Decimal
from typing import Any

import pytest
import sqlalchemy as sa
import sqlmodel
from outrigger.sqlalchemy import engine, session
from sqlalchemy import func, select
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, registry

from outrigger import (
    App,
    ConstraintFailed,
    InvalidArguments,
    NotFound,
    Reader,
    Sandbox,
    SqlError,
    Transaction,
    dbapi,
)


class Base(DeclarativeBase): ...


class Item(Base):
    __tablename__ = "item"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(unique=True)
    price: Mapped[Decimal | None] = mapped_column(sa.Numeric(10, 2), index=True)


class Apart(sqlmodel.SQLModel, registry=registry()):
    metadata = sa.MetaData()


class Hero(Apart, table=True):
    id: int | None = sqlmodel.Field(default=None, primary_key=True)
    age: int = sqlmodel.Field(gt=0)


class Cart(Apart, table=True):
    id: int = sqlmodel.Field(primary_key=True, gt=0)
    items: list["Line"] = sqlmodel.Relationship()
    values: list["Line"] = sqlmodel.Relationship(sa_relationship_kwargs={"viewonly": True})
    keys: list["Line"] = sqlmodel.Relationship(sa_relationship_kwargs={"viewonly": True})


class Line(Apart, table=True):
    id: int = sqlmodel.Field(primary_key=True, foreign_key="cart.id")
    update: Cart = sqlmodel.Relationship(sa_relationship_kwargs={"viewonly": True})


TABLES = {"1": """CREATE TABLE item (id INTEGER PRIMARY KEY, name VARCHAR NOT NULL UNIQUE, price DECIMAL_TEXT(10, 2) COLLATE decimal);
    CREATE INDEX ix_item_price ON item (price); CREATE TABLE hero (id INTEGER PRIMARY KEY, age INTEGER NOT NULL);
    INSERT INTO item (name, price) VALUES ('tea', '9.99'), ('pot', '119.10'), ('cup', '20')"""}


def run(work: Callable[[Transaction], Any], raises: Any = None, match: str | None = None) -> tuple[Any, list[str]]:
    """Returns the result of a command, and the names that it has added."""
    app, result = App("test", TABLES), None

    @app.command
    def command(tx: Transaction) -> Any:
        return work(tx)

    with Sandbox(app) as box:
        with pytest.raises(raises, match=match) if raises else contextlib.nullcontext():
            result = box.call(command)
        return result, [name for (name,) in box.sql("SELECT name FROM item WHERE id > 3 ORDER BY id")]


def test_session_is_flushed_before_a_statement_and_at_the_end() -> None:
    def work(tx: Transaction) -> int:
        session(tx).add(Item(name="a"))
        count = tx.one(int, "SELECT count(*) FROM item")
        with session(tx) as same:
            same.add(Item(name="b"))
        session(tx).add(Item(name="c"))
        return count

    assert run(work) == (4, ["a", "b", "c"])


def test_errors_of_the_session_are_the_refusals_of_plain_sql() -> None:
    assert run(lambda tx: session(tx).add_all([Item(name="a"), Item(name="tea")]), ConstraintFailed, "UNIQUE")[1] == []
    run(lambda tx: session(tx).get_one(Item, 99), NotFound)


@pytest.mark.parametrize("is_caught", [False, True])
def test_commit_fails_its_command(is_caught: bool) -> None:
    def work(tx: Transaction) -> None:
        session(tx).add(Item(name="a"))
        with contextlib.suppress(*[Exception] * is_caught):
            session(tx).commit()

    assert run(work, (SqlError, sa.exc.ProgrammingError), r"commit\(\) is not allowed")[1] == []


@pytest.mark.parametrize("rolls_back", [False, True])
def test_command_cannot_keep_half_of_a_flush(rolls_back: bool) -> None:
    def work(tx: Transaction) -> None:
        session(tx).add_all([Item(name="a"), Item(name="tea", price=1)])
        with contextlib.suppress(sa.exc.IntegrityError):
            session(tx).flush()
        if rolls_back:
            session(tx).rollback()

    assert run(work, SqlError, "begin_nested")[1] == []


def test_savepoints_undo_their_part() -> None:
    def work(tx: Transaction) -> None:
        for name, block in [("a", tx.savepoint), ("b", tx.savepoint), ("c", lambda: session(tx).begin_nested())]:
            with contextlib.suppress(sa.exc.IntegrityError if name == "c" else ConstraintFailed), block():
                tx.sql("INSERT INTO item (name) VALUES (?)", f"undone before {name}")
                session(tx).add_all([Item(name=f"undone {name}"), Item(name="tea", price=1)])
            with block():
                session(tx).add(Item(name=name))

    assert run(work)[1] == ["a", "b", "c"]


def test_session_from_a_failed_savepoint_goes_on() -> None:
    def work(tx: Transaction) -> None:
        with contextlib.suppress(ConstraintFailed), tx.savepoint():
            (opened := session(tx)).add(Item(name="tea"))
        opened.add(Item(name="a"))

    assert run(work)[1] == ["a"]


@pytest.mark.parametrize(("end", "error"), [("begin_nested", "never released"), ("rollback", "rolled back")])
def test_session_drops_no_write_in_silence(end: str, error: str) -> None:
    def work(tx: Transaction) -> None:
        session(tx).get(Item, 1)
        tx.sql("INSERT INTO item (name) VALUES ('a')")
        getattr(session(tx), end)()

    assert run(work, SqlError, error)[1] == []


def test_query_cannot_write() -> None:
    app = App("test", TABLES)

    @app.query
    def rename(db: Reader) -> None:
        session(db).get_one(Item, 1).name = "other"

    with Sandbox(app) as box, pytest.raises(sa.exc.OperationalError, match="a query cannot write"):
        box.query(rename)


PRICE, TOTAL = Item.price, select(func.sum(Item.price))


@pytest.mark.parametrize(("statement", "expected"), [
    (select(PRICE).order_by(PRICE), "9.99 20.00 119.10"),
    (select(PRICE - Decimal("119.00")).where(PRICE > 100), "0.10"),
    (select(PRICE * Decimal("0.075")).where(PRICE.between(9, Decimal("9.995"))), "0.74925"),
    (select(-PRICE).order_by(PRICE * 2 + 1), "-9.99 -20.00 -119.10"),
    (TOTAL, "149.09"),
    (select(PRICE + Decimal("0.11") + Decimal("-10.1"), Item.id).where(PRICE * Item.id * 3 < 30), "0.00"),
    (select(Item.name).where(func.ifnull(PRICE, 0) < 20, func.max(0, PRICE) < 20), "tea"),
    (select(func.sum(sa.case((Item.id == 3, 0), else_=PRICE)) - 129), "0.09"),
    (TOTAL.group_by(Item.id).having(func.sum(PRICE) > 10).order_by(func.sum(PRICE)), "20.00 119.10"),
    (select(func.sum(PRICE).filter(PRICE < 100).over(order_by=PRICE)), "9.99 29.99 29.99"),
    (select(func.max(PRICE)), "119.10"),
    (select(func.iif(PRICE, Item.name, Item.name)).order_by(PRICE), "tea cup pot"),
    (select(Item.name).where(PRICE.in_(select(PRICE).where(PRICE < 100)), PRICE.not_in([Decimal(20)])), "tea"),
    (select(Item.name).where(TOTAL.scalar_subquery() > PRICE * 8), "tea"),
    (select(Item.name).order_by(sa.case((Item.id > 0, PRICE))), "tea cup pot"),
    (select(Item.name).where(func.length(Item.name) > Decimal("2.5"), Item.name.regexp_match("^t")), "tea"),
])
def test_numeric_is_exact(statement: Any, expected: str) -> None:
    assert run(lambda tx: " ".join(map(str, session(tx).scalars(statement))))[0] == expected


def test_stored_value_is_rounded_to_its_scale_and_a_row_is_a_result() -> None:
    def work(tx: Transaction) -> Any:
        session(tx).get_one(Item, 1).price *= Decimal("1.5")
        session(tx).add(Item(name="a", price=1))
        session(tx).execute(sa.update(Item).where(PRICE > Decimal("119.095")).values(price=Decimal("-0.005")))
        return [tx.all(str, "SELECT price FROM item ORDER BY id"), session(tx).execute(select(Item.id, PRICE)).first()]

    assert run(work)[0] == [["14.99", "-0.01", "20.00", "1.00"], [2, "-0.01"]]


def test_division_of_a_numeric_is_exact() -> None:
    assert run(lambda tx: str(session(tx).scalar(select(PRICE / 4).where(PRICE / 4 == 5))))[0] == "5.0000000000000000"


def test_table_model_is_checked_as_an_argument_and_whole_as_a_result() -> None:
    app = App("test", TABLES)

    @app.command
    def add(tx: Transaction, heroes: list[Hero]) -> list[Hero]:
        session(tx, sqlmodel.Session).add_all(heroes)
        session(tx).flush()
        session(tx).expire_all()
        return heroes

    with Sandbox(app) as box:
        assert [it.model_dump() for it in box.call(add, [Hero(age=30)])] == [{"id": 1, "age": 30}]
        with pytest.raises(InvalidArguments, match="age"):
            box.call(add, [Hero(age=-1)])


def test_relationship_may_have_the_name_of_a_method_of_dict() -> None:
    """Found by a trial with FastAPI's template, whose users have `items`."""
    app = App("test", TABLES)

    @app.command
    def echo(tx: Transaction, cart: Cart, line: Line) -> tuple[Cart, Line]:
        return cart, line

    with Sandbox(app) as box:
        cart, line = box.call(echo, Cart(id=1), Line(id=2))
        assert (cart.id, cart.items, cart.keys, line.id, line.update) == (1, [], [], 2, None)
        with pytest.raises(InvalidArguments, match="id"):
            box.call(echo, Cart(id=0), Line(id=2))


def test_plain_connection_has_rowids_counts_and_refusals() -> None:
    def work(tx: Transaction) -> Any:
        cursor = dbapi.connect(tx).cursor()
        rowid = cursor.execute("INSERT INTO item (name) VALUES (:name)", {"name": "a"}).lastrowid
        count = cursor.executemany("UPDATE item SET price = ? WHERE id <= ?", [(1, 1), (2, 2)]).rowcount
        return [rowid, count, cursor.execute("SELECT sqlite_version() AS it").fetchone(), cursor.description[0][0]]

    assert run(work)[0] == [4, 3, [".".join(map(str, dbapi.sqlite_version_info))], "it"]
    run(lambda tx: dbapi.connect(tx).execute("INSERT INTO item (name) VALUES ('tea')"), ConstraintFailed)


def test_connection_of_a_test_commits_and_rolls_back() -> None:
    with Sandbox(App("test", TABLES)) as box, sa.orm.Session(engine(box)) as fixtures:
        for name, end in [("kept", fixtures.commit), ("undone", fixtures.rollback)]:
            fixtures.add(Item(name=name))
            fixtures.flush()
            with pytest.raises(RuntimeError, match="Commit it first"):
                box.sql("SELECT 1")
            end()
        assert box.sql("SELECT name FROM item WHERE id > 3") == [("kept",)]
