"""What a model's column takes, beyond what test_judge_writes.py compares: older programs and tables, and advice."""

import asyncio
import contextlib
import enum
import runpy
import uuid
from collections.abc import Callable, Iterator
from datetime import date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa
from outrigger.alembic import _generate, next_migration
from outrigger.sqlalchemy import async_read_only_engine, engine
from sqlalchemy.dialects import postgresql, sqlite
from sqlalchemy.ext.asyncio import AsyncSession
from support.cluster import dev, harness

from outrigger import App, AppClient, AsyncAppClient, Sandbox

OLD_TABLE = """CREATE TABLE t (id INTEGER NOT NULL, code VARCHAR(4) CHECK (code <> 'none'), PRIMARY KEY (id));
    INSERT INTO t VALUES (1, 'abc');"""


def table_with(*columns: sa.Column[Any]) -> sa.Table:
    return sa.Table("t", sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), *columns)


def app_of(*migrations: str) -> App:
    return App("columns", {str(number): sql for number, sql in enumerate(migrations)})


def app_for(table: sa.Table) -> App:
    return app_of(next_migration(app_of(), table.metadata))


@contextlib.contextmanager
def connected(app: App) -> Iterator[sa.Connection]:
    with Sandbox(app) as box, engine(box).connect() as db:
        yield db


def history(*steps: sa.Table | str) -> App:
    """Each step is a migration, or a model from which one is generated."""
    migrations: list[str] = []
    for step in steps:
        if isinstance(step, str):
            migrations.append(step)
        else:
            migrations.append(next_migration(app_of(*migrations), step.metadata))
            assert next_migration(app_of(*migrations), step.metadata) == ""
    return app_of(*migrations)


@pytest.mark.parametrize(
    ("type_", "text", "value", "wrong"),
    [
        (sa.Integer, "12", 12, "12abc"),
        (sa.Float, "1.5", 1.5, "1,5"),
        (sa.Boolean, "1", True, "7"),
        (sa.Date, "2026-01-02", date(2026, 1, 2), "2026-1-2"),
        (sa.DateTime, "2026-01-02 03:04:05", datetime(2026, 1, 2, 3, 4, 5), "2026-02-30 03:04:05"),
        (sa.Uuid, str(uuid.UUID(int=5)), uuid.UUID(int=5), "zz"),
        (sa.JSON, "[1]", [1], "abc"),
    ],
)
def test_column_takes_a_text_only_if_its_model_can_read_it(
    type_: Any, text: str, value: Any, wrong: str
) -> None:
    table = table_with(sa.Column("x", type_))
    with connected(app_for(table)) as db:
        for expression in sa.literal, sa.func.trim:
            insert = table.insert().returning(table.c.x)
            assert db.scalar(insert.values(x=expression(text))) == value
            assert db.scalar(insert.values(x=sa.func.nullif(expression(text), text))) is None
            with pytest.raises(sa.exc.DataError, match=wrong):
                db.execute(insert.values(x=expression(wrong)))


def test_float_in_arithmetic_of_integers_is_no_overflow() -> None:
    table = table_with(sa.Column("n", sa.Integer), sa.Column("f", sa.Float))
    n, update = table.c.n, table.update().returning(table.c.n)
    with connected(app_for(table)) as db:
        db.execute(table.insert(), [{"n": 2}, {"n": 3}])
        assert db.scalar(sa.select(sa.func.sum(n) / sa.func.nullif(sa.func.count(), 0))) == 2.5
        assert db.scalar(sa.select(sa.func.coalesce(sa.func.avg(n), 0) * 3)) == 7.5

        assert db.scalars(update.values(n=n * sa.bindparam("by")), {"by": 2.0}).all() == [4, 6]
        assert db.scalars(update.values(n=n / sa.func.abs(4))).all() == [1, 2]
        with pytest.raises(sa.exc.StatementError, match="column of floats cannot store"):
            db.execute(update.values(f=timedelta(seconds=2)))


def test_integer_column_takes_a_whole_amount_without_a_type() -> None:
    table = table_with(sa.Column("price", sa.Numeric(5, 2)), sa.Column("cents", sa.Integer))
    update = table.update().returning(table.c.cents)
    with connected(app_for(table)) as db:
        db.execute(table.insert().values(price=19))
        assert db.scalar(update.values(cents=sa.literal_column("price"))) == 19
        assert db.scalar(update.values(cents=sa.text("decimal_mul(price, '1.00')"))) == 19


def test_own_type_gets_the_value_of_its_caller() -> None:
    class Percent(sa.TypeDecorator[float]):
        impl, cache_ok = sa.Numeric, True

        def process_bind_param(self, value: Any, dialect: Any) -> float:
            return value / 100.0 + 0.2

    table = table_with(sa.Column("rate", Percent))
    with connected(app_for(table)) as db:
        assert db.scalar(table.insert().values(rate=10.0).returning(table.c.rate)) == Decimal("0.3")


def test_subquery_in_returning_keeps_its_tables() -> None:
    table = table_with(sa.Column("n", sa.Integer))
    names = sa.table("names", sa.column("id"), sa.column("name"))
    rows = "CREATE TABLE names (id, name); INSERT INTO names VALUES (2, 'b')"
    name = sa.select(names.c.name).where(names.c.id == table.c.id).scalar_subquery()
    with connected(history(table, rows)) as db:
        db.execute(table.insert(), [{"id": 1}, {"id": 2}])
        assert db.scalars(table.update().values(n=1).returning(name)).all() == [None, "b"]


def test_upsert_finds_the_index_of_an_expression() -> None:
    table = table_with(sa.Column("code", sa.String))
    number = sa.cast(sa.func.trim(table.c.code), sa.Integer)
    sa.Index("numbers", number, unique=True)
    upsert = sqlite.insert(table).on_conflict_do_nothing(index_elements=[number])
    with connected(app_for(table)) as db:
        assert [db.execute(upsert, {"code": code}).rowcount for code in ("7", "07")] == [1, 0]


def test_no_program_stores_what_its_model_cannot_read() -> None:
    state = sa.Column("state", sa.Enum(enum.Enum("State", "open paid"), native_enum=False))
    table = table_with(
        state, sa.Column("cents", sa.BigInteger), sa.Column("price", sa.Numeric(5, 2))
    )
    with Sandbox(app_for(table)) as box, engine(box).connect() as db:
        db.execute(
            table.insert().values(id=1, state="open", cents=19.99 * 100, price=Decimal("-0.001"))
        )
        db.execute(table.update().values(cents=sa.cast(table.c.cents, sa.Float) * 1.19))
        assert (
            repr([*db.execute(sa.select(table.c.cents, table.c.price))])
            == "[(2379, Decimal('0.00'))]"
        )

        for value in "Paid", sa.func.upper(table.c.state):
            with pytest.raises(sa.exc.StatementError, match="Enum state"):
                db.execute(table.update().values(state=value))


def test_existing_column_gets_its_limit_only_when_the_author_asks() -> None:
    table = table_with(sa.Column("code", sa.String(4)))
    assert next_migration(app_of(OLD_TABLE), table.metadata) == ""

    limits = next_migration(app_of(OLD_TABLE), table.metadata, add_limits=True)
    with pytest.raises(RuntimeError, match=r"t\.code has a value beyond the limit"):
        Sandbox(app_of(OLD_TABLE + "INSERT INTO t VALUES (2, 'abcde')", limits))

    app = app_of(OLD_TABLE, limits)
    assert (
        next_migration(app, table.metadata)
        == next_migration(app, table.metadata, add_limits=True)
        == ""
    )
    with Sandbox(app) as box, engine(box).connect() as db:
        for code, error in ("abcde", r"length\(code\) <= 4"), ("none", "code <> 'none'"):
            with pytest.raises(sa.exc.IntegrityError, match=error):
                db.execute(table.update().values(code=code))


def test_new_column_gets_its_limit_and_a_limit_follows_its_model() -> None:
    def wider(length: int) -> sa.MetaData:
        return table_with(
            sa.Column("code", sa.String(4)), sa.Column("name", sa.String(length))
        ).metadata

    added = next_migration(app_of(OLD_TABLE), wider(2))
    assert added.startswith("ALTER TABLE t ADD COLUMN") and "length(name) <= 2" in added

    changed = next_migration(app_of(OLD_TABLE, added), wider(9))
    assert [line.strip() for line in changed.splitlines() if "limit */" in line] == [
        "name VARCHAR(9) /* model: limit */ CHECK (length(name) <= 9),"
    ]


@pytest.mark.parametrize(
    ("types", "value", "reason"),
    [
        ([sa.String(), sa.String(3)], "'abcd'", "beyond the limit"),
        ([sa.String(3), sa.String(), sa.String(3)], "'abcd'", "beyond the limit"),
        ([sa.String(4), sa.Enum("open", "paid")], "'Paid'", "a value does not fit"),
        ([sa.Numeric(9, 2), sa.Numeric(4, 2)], "'100.00'", "beyond the limit"),
        ([sa.String(20), sa.Integer()], "'3000000000'", "beyond the limit"),
    ],
)
def test_narrower_type_stops_at_a_value_that_does_not_fit(
    types: list[Any], value: str, reason: str
) -> None:
    *earlier, last = (table_with(sa.Column("x", type_)) for type_ in types)
    Sandbox(history(*earlier, "INSERT INTO t VALUES (1, NULL)", last)).close()
    with pytest.raises(RuntimeError, match=rf"t\.x .*{reason}"):
        Sandbox(history(*earlier, f"INSERT INTO t VALUES (1, {value})", last))


def test_old_table_without_the_length_of_its_model_stays() -> None:
    old = "CREATE TABLE t (id INTEGER NOT NULL, code VARCHAR, PRIMARY KEY (id))"
    assert next_migration(app_of(old), table_with(sa.Column("code", sa.String(4))).metadata) == ""
    history(old, table_with(sa.Column("code", sa.String(4)), sa.Column("n", sa.Integer)))

    models = table_with(sa.Column("code", sa.String(4))).metadata
    limits = next_migration(app_of(old), models, add_limits=True)
    assert next_migration(app_of(old, limits), models) == ""


def test_limit_is_that_of_the_type_for_postgresql() -> None:
    table = table_with(
        sa.Column("n", sa.Integer().with_variant(sa.BigInteger, "postgresql")),
        sa.Column("code", sa.String(2).with_variant(sa.Text, "postgresql")),
    )
    with connected(app_for(table)) as db:
        db.execute(table.insert().values(n=2**40, code="abc"))


@pytest.mark.parametrize(
    ("column", "formula"),
    [
        (
            lambda c: sa.Column("x", sa.Float, sa.Computed(c.f * c.price)),
            "FLOAT /* model */ GENERATED ALWAYS AS (f * CAST(price AS NUMERIC))",
        ),
        (
            lambda c: sa.Column("x", sa.String, sa.Computed(sa.func.lower(c.code))),
            "VARCHAR /* model */ GENERATED ALWAYS AS (unicode_lower(code))",
        ),
    ],
)
def test_table_of_the_previous_release_needs_no_migration(
    column: Callable[[Any], sa.Column[Any]], formula: str
) -> None:
    table = table_with(
        sa.Column("f", sa.Float),
        sa.Column("price", sa.Numeric),
        sa.Column("code", sa.String),
        sa.Column("number", sa.Integer, sa.Sequence("numbers")),
    )
    table.append_column(column(table.c))
    app = app_of(
        "CREATE TABLE t (id INTEGER NOT NULL, f FLOAT, price DECIMAL_TEXT COLLATE decimal, "
        f"code VARCHAR, number INTEGER, x {formula}, PRIMARY KEY (id))"
    )
    assert next_migration(app, table.metadata) == ""

    table.append_column(sa.Column("more", sa.Text))
    assert next_migration(app, table.metadata) == "ALTER TABLE t ADD COLUMN more TEXT;\n"


@pytest.mark.parametrize(
    ("counter", "note"),
    [
        ({"start": 1000}, "does not count from 1000"),
        ({"increment": 5}, "would not get the numbers"),
    ],
)
def test_new_counter_of_an_existing_key_gets_a_note(counter: dict[str, Any], note: str) -> None:
    key = sa.Column("id", sa.Integer, sa.Identity(**counter), primary_key=True)
    table = sa.Table("t", sa.MetaData(), key)
    migration, [printed] = _generate(app_for(table_with()), table.metadata)
    assert migration == "" and note in printed


@pytest.mark.parametrize(
    "column",
    [
        lambda: sa.Column("number", sa.Integer, sa.Sequence("numbers")),
        lambda: sa.Column("number", sa.Integer, sa.Identity()),
    ],
)
def test_counter_that_sqlite_lacks_is_refused(column: Any) -> None:
    table = table_with(column())
    with pytest.raises(TypeError, match="Keep the last number in a row"):
        app_for(table)

    with pytest.raises(TypeError, match="Keep the last number in a row"):
        history(table_with(), table)

    with (
        Sandbox(app_of("CREATE TABLE t (id INTEGER PRIMARY KEY, number)")) as box,
        engine(box).connect() as db,
    ):
        db.execute(table.insert(), {"number": 7})
        with pytest.raises(TypeError, match="would not get the numbers"):
            db.execute(table.insert())


@pytest.mark.parametrize(
    ("type_", "advice"),
    [
        (sa.ARRAY(sa.Integer), "JSON for a list"),
        (postgresql.INET, "String"),
        (postgresql.CITEXT, "NOCASE"),
    ],
)
def test_type_that_sqlite_lacks_says_what_to_write(type_: Any, advice: str) -> None:
    with pytest.raises(sa.exc.CompileError, match=f"column 'x'.*SQLite has no type.*{advice}"):
        app_for(table_with(sa.Column("x", type_)))


def test_uuid_in_a_text_has_the_spelling_of_its_table() -> None:
    table, key = table_with(sa.Column("key", sa.Uuid)), uuid.uuid4()
    plain = f"CREATE TABLE plain (key TEXT); INSERT INTO plain VALUES ('{key}')"
    with (
        Sandbox(app_of(next_migration(app_of(), table.metadata), plain)) as box,
        engine(box).connect() as db,
    ):
        db.execute(table.insert().values(key=key))
        for name in "t", "plain":
            assert (
                db.scalar(sa.text(f"SELECT count(*) FROM {name} WHERE key = :key"), {"key": key})
                == 1
            )


def test_uuid_has_the_spelling_of_the_column_that_it_meets() -> None:
    table, key = (
        table_with(sa.Column("key", sa.Uuid), sa.Column("ref", sa.String(36))),
        uuid.uuid4(),
    )
    with connected(app_for(table)) as db:
        db.execute(table.insert().values(key=key, ref=key))
        for insert in "(ref, key) VALUES (:key, :key)", "VALUES (max(7, 8), :key, :key)":
            db.execute(sa.text(f"INSERT INTO t {insert}"), {"key": key})
        stored = db.exec_driver_sql("SELECT DISTINCT key, ref FROM t")
        assert stored.all() == [(key.hex, str(key))]

        count = sa.select(sa.func.count()).select_from(table)
        assert db.scalar(count.where(table.c.ref == sa.cast(key, sa.String))) == 3
        for condition in "ref = CAST(:key AS TEXT)", ":key = t.key AND ref IN (:key, :key)":
            assert db.scalar(count.where(sa.text(condition)), {"key": key}) == 3
        listed = sa.text("key IN :keys").bindparams(sa.bindparam("keys", expanding=True))
        assert db.scalar(count.where(listed), {"keys": [uuid.uuid4(), key]}) == 3

        uncertain = sa.text("key = lower(:key)")
        with pytest.raises(sa.exc.ProgrammingError, match=r"give bindparam\(\) a type"):
            db.execute(count.where(uncertain), {"key": key})
        typed = uncertain.bindparams(sa.bindparam("key", type_=sa.Uuid))
        assert db.scalar(count.where(typed), {"key": key}) == 3


async def read_in_session(client: Any) -> None:
    table = table_with(sa.Column("code", sa.String(4)))
    turns = 0

    async def count_turns() -> None:
        nonlocal turns
        while True:
            turns += 1
            await asyncio.sleep(0)

    counting = asyncio.ensure_future(count_turns())
    async with AsyncSession(async_read_only_engine(client)) as db:
        assert await db.scalar(sa.select(table.c.code)) == "abc"
        before = turns
        assert [row async for row in await db.stream(sa.select(table))] == [(1, "abc")]
        assert turns > before or isinstance(client, Sandbox), "the statement has blocked the loop"
        with pytest.raises(sa.exc.NotSupportedError, match="only reads"):
            await db.execute(table.delete())
    counting.cancel()


def test_async_session_reads_a_sandbox_and_a_cluster(tmp_path: Path) -> None:
    program = tmp_path / "app/codes.py"
    program.parent.mkdir()
    program.write_text(
        f"from outrigger import App\napp = App('codes', {{'1': {OLD_TABLE!r}}})\n"
        "if __name__ == '__main__':\n    app.run()"
    )

    with Sandbox(runpy.run_path(str(program))["app"]) as box:
        asyncio.run(read_in_session(box))
    with dev(tmp_path, program) as (address, _):
        for kind in AsyncAppClient, AppClient:
            with contextlib.closing(kind(address, harness.PATIENCE_S)) as client:
                asyncio.run(read_in_session(client))
