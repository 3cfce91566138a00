"""What a model's column takes, beyond what test_judge_writes.py compares: older programs and tables, and advice."""

import asyncio
import contextlib
import enum
import runpy
import uuid
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa
from outrigger.alembic import next_migration
from outrigger.sqlalchemy import async_read_only_engine, engine
from sqlalchemy.dialects import postgresql
from sqlalchemy.ext.asyncio import AsyncSession
from support.cluster import dev, harness

from outrigger import App, AppClient, AsyncAppClient, Sandbox

OLD_TABLE = """CREATE TABLE t (id INTEGER NOT NULL, code VARCHAR(4) CHECK (code <> 'none'), PRIMARY KEY (id));
    INSERT INTO t VALUES (1, 'abc');"""


def table_with(*columns: sa.Column[Any]) -> sa.Table:
    return sa.Table("t", sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), *columns)


def app_of(*migrations: str, edition: int | None = 2027) -> App:
    return App(
        "columns",
        {str(number): sql for number, sql in enumerate(migrations)},
        edition=edition,
        times="sqlite",
    )


def app_for(table: sa.Table, edition: int | None = 2027) -> App:
    return app_of(next_migration(app_of(edition=edition), table.metadata), edition=edition)


@pytest.mark.parametrize("edition", [None, 2027])
def test_no_program_stores_what_its_model_cannot_read(edition: int | None) -> None:
    state = sa.Column("state", sa.Enum(enum.Enum("State", "open paid"), native_enum=False))
    table = table_with(
        state, sa.Column("cents", sa.BigInteger), sa.Column("price", sa.Numeric(5, 2))
    )
    with Sandbox(app_for(table, edition)) as box, engine(box).connect() as db:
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
    "column",
    [
        lambda: sa.Column("number", sa.Integer, sa.Sequence("numbers")),
        lambda: sa.Column("number", sa.Integer, sa.Identity()),
    ],
)
@pytest.mark.filterwarnings("ignore::outrigger.FloatWarning")
def test_counter_that_sqlite_lacks_is_refused(column: Any) -> None:
    table = table_with(column())
    with pytest.raises(TypeError, match="Keep the last number in a row"):
        app_for(table)
    assert "Look at this: t.number would not get" in next_migration(
        app_of(edition=None), table.metadata
    )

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
        f"from outrigger import App\napp = App('codes', {{'1': {OLD_TABLE!r}}}, edition=2027)\n"
        "if __name__ == '__main__':\n    app.run()"
    )

    with Sandbox(runpy.run_path(str(program))["app"]) as box:
        asyncio.run(read_in_session(box))
    with dev(tmp_path, program) as (address, _):
        for kind in AsyncAppClient, AppClient:
            with contextlib.closing(kind(address, harness.PATIENCE_S)) as client:
                asyncio.run(read_in_session(client))
