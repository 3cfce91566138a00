"""Plain SQL with UUIDs and times on the tables of models. PostgreSQL runs the same statements."""

import cProfile
import re
import runpy
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta, timezone
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
import sqlalchemy as sa
from outrigger._program import conversation
from outrigger._values.spellings import Speller
from outrigger.alembic import next_migration
from outrigger.sqlalchemy import engine, read_only_engine, session
from support.cluster import dev
from support.judge_postgres import Postgres

from outrigger import App, AppClient, Refused, Sandbox, SqlError, Transaction

MODELS = sa.MetaData()
LOGINS = sa.Table(
    "logins",
    MODELS,
    sa.Column("n", sa.Integer, primary_key=True, autoincrement=False),
    sa.Column("id", sa.Uuid, index=True),
    sa.Column("at", sa.DateTime, index=True),
    sa.Column("end", sa.DateTime),
    sa.Column("day", sa.Date),
    sa.Column("wake", sa.Time),
    sa.Column("pause", sa.Interval),
)
TABLES = next_migration(App("spellings", {}), MODELS)
BY_HAND = """CREATE TABLE notes (n INTEGER PRIMARY KEY, id TEXT, at TEXT);
    CREATE VIEW recent AS SELECT * FROM logins;
    CREATE VIEW renamed (n, login, since) AS SELECT r.n, r.id, r.at FROM recent r"""

MIDNIGHT = datetime.fromisoformat("2026-03-01")
NOON = MIDNIGHT + timedelta(hours=12)
MOMENTS = [MIDNIGHT, *(NOON + timedelta(microseconds=it) for it in (-1, 0, 1, 500_000))]
ID = UUID(int=2**127 // 7)
ROWS = [
    {
        "n": number,
        "id": UUID(int=2**127 // (5 + number)),
        "at": moment,
        "end": NOON,
        "day": moment.date() + timedelta(number - 2),
        "wake": moment.time(),
        "pause": moment - MIDNIGHT,
    }
    for number, moment in enumerate(MOMENTS)
]
ROWS += [{**row, "n": row["n"] + 10} for row in ROWS] + [dict.fromkeys(ROWS[0]) | {"n": 9}]
# As CURRENT_TIMESTAMP, datetime('subsec') and time() write them.
SHORTENED = """UPDATE logins SET at = replace(at, '.000000', ''), wake = replace(wake, '.000000', ''),
    "end" = substr("end", 1, 23) WHERE n >= 10"""

IN_INDIA = NOON.replace(tzinfo=timezone.utc).astimezone(timezone(timedelta(hours=5.5)))
VALUES: dict[str, list[Any]] = {
    "id": [ID, UUID(int=1)],
    "at": [*MOMENTS, IN_INDIA, MIDNIGHT.date()],
    "day": [MIDNIGHT.date(), MIDNIGHT, NOON],
    "wake": [moment.time() for moment in MOMENTS],
    "pause": [timedelta(hours=12)],
}
SIGNS = ["=", "<>", "!=", "<", "<=", ">", ">=", "IS DISTINCT FROM", "IS NOT DISTINCT FROM"]
CONDITIONS = [
    *(f"X {sign} :v" for sign in SIGNS),
    *(f":v {sign} logins.X" for sign in SIGNS),
    "X IN (:v, :v)",
    "X NOT IN (:v)",
    "X BETWEEN :v AND :v AND n > 0",
    "X NOT BETWEEN :v AND :v",
    ":v BETWEEN X AND X OR n = 1",
    "NOT :v NOT BETWEEN X AND X",
    'NOT("X"=:v)AND:v>=X',
    "X <= coalesce(:v, X) AND X >= coalesce(:v, X)",
    "coalesce(X, NULL) = :v -- X = ?",
    "CASE WHEN X = :v THEN 1 ELSE 0 END = 1",
    "CASE WHEN n > 0 THEN X END <= :v",
    "(SELECT l.X FROM logins l WHERE l.n = logins.n) = :v",
]
QUERIES = [
    "SELECT n FROM recent WHERE id = :id AND at = :at",
    "SELECT n FROM renamed WHERE login = :id AND since <= :at",
    "SELECT n FROM (SELECT n, at AS since, id login FROM logins) s WHERE since = :at AND login = :id",
    "WITH l (k, t) AS (SELECT n, at FROM logins) SELECT k FROM l WHERE t <= :at",
    "WITH notes AS (SELECT l.* FROM logins l) SELECT n FROM notes WHERE id = :id",
    "SELECT n FROM logins WHERE id = :id AND n NOT IN (SELECT n FROM notes WHERE id IS NULL)",
    "SELECT l.n FROM logins AS l LEFT JOIN notes ON l.n = notes.n WHERE l.id = :id",
    "SELECT n FROM (logins LEFT JOIN notes USING (n)) WHERE pause <= :pause AND wake > :wake",
    "SELECT n FROM logins GROUP BY n HAVING max(at) <= :at",
    "SELECT n FROM logins WHERE at < :at UNION SELECT n FROM recent WHERE id = :id",
    'SELECT n FROM logins WHERE :at BETWEEN at AND coalesce("end", :at)',
    'SELECT n FROM logins WHERE "end" = :at',
    "SELECT n FROM logins WHERE date(at) = :day",
    "SELECT n FROM logins WHERE (n, id) >= (2, :id)",
    "SELECT n FROM logins WHERE :id IN (id, NULL)",
    "SELECT n FROM logins WHERE id = coalesce(:id, id)",
    """WITH RECURSIVE r AS (SELECT n, id FROM logins WHERE id = :id
        UNION SELECT l.n, l.id FROM logins l JOIN r ON l.n = r.n + 1) SELECT n FROM r WHERE id <> :id""",
]
WRITES = [
    "INSERT INTO logins VALUES (20, :id, :at, :day, :at, :wake, :pause)",
    "INSERT INTO logins (at, n, id) VALUES (:at, 21, :id), (coalesce(:at, :at), 22, NULL)",
    "INSERT INTO logins AS l (n, id, at) SELECT 23, :id, :at WHERE 1 = 1",
    """INSERT INTO logins (n, at) VALUES (1, :at)
        ON CONFLICT (n) DO UPDATE SET id = :id, "end" = :at WHERE excluded.at = :at""",
    "UPDATE logins SET wake = :wake, at = CASE WHEN n = 0 THEN :at ELSE at END WHERE at < :at",
    "UPDATE logins SET (id, at) = (:id, :at) WHERE n = 4",
    "UPDATE logins SET id = :id FROM (SELECT 0 AS n, 'a' AS id) s WHERE s.n = logins.n",
    "DELETE FROM logins WHERE id = :id AND at <= :at AND n < 20",
]
NAMED = {"id": ID, "at": NOON, "day": NOON.date(), "wake": time(7), "pause": timedelta(days=2)}

bodies: list[Callable[[Transaction], Any]] = []
results: list[Any] = []


def app_of(*migrations: str) -> App:
    app = App("spellings", {str(number): sql for number, sql in enumerate(migrations)})

    @app.command
    def play(tx: Transaction) -> None:
        results.append(bodies.pop()(tx))

    return app


def call(box: Sandbox, body: Callable[[Transaction], Any]) -> Any:
    bodies.append(body)
    box.call(box._app._functions["play"][1])
    return results.pop()


@pytest.fixture
def box() -> Iterator[Sandbox]:
    with Sandbox(app_of(TABLES, BY_HAND)) as box:
        call(box, lambda tx: session(tx).execute(LOGINS.insert(), ROWS))
        call(box, lambda tx: tx.sql(SHORTENED))
        yield box


@pytest.fixture
def judge(postgres: Postgres) -> Iterator[sa.Connection]:
    with sa.create_engine(
        postgres.url(postgres.new_database()), poolclass=sa.NullPool
    ).connect() as db:
        MODELS.create_all(db)
        db.exec_driver_sql(BY_HAND)
        db.execute(LOGINS.insert(), ROWS)
        yield db


def judged(judge: sa.Connection, sql: str, values: dict[str, Any]) -> Any:
    return judge.exec_driver_sql(re.sub(r":(\w+)", r" %(\1)s", sql), values)


def test_each_comparison_finds_the_rows_of_postgresql(box: Sandbox, judge: sa.Connection) -> None:
    cases = [(sql, NAMED) for sql in QUERIES] + [
        (f"SELECT n FROM logins WHERE {condition.replace('X', column)}", {"v": value})
        for condition in CONDITIONS
        for column, values in VALUES.items()
        for value in values
    ]
    found = call(box, lambda tx: tx.batch(*cases))
    for (sql, values), rows in zip(cases, found):
        assert sorted(rows) == sorted(map(tuple, judged(judge, sql, values))), (sql, values)
    print(f"counted: {len(cases)} statements with UUIDs and times")


def test_each_write_stores_what_the_model_stores(box: Sandbox, judge: sa.Connection) -> None:
    everything = LOGINS.select().order_by(LOGINS.c.n)
    for sql in WRITES:
        count = call(box, lambda tx, sql=sql: tx.execute(sql, NAMED))
        assert count == judged(judge, sql, NAMED).rowcount > 0, sql
        rows = call(box, lambda tx: session(tx).execute(everything).all())
        assert rows == judge.execute(everything).all(), sql

    assert box.sql('SELECT id, at, "end", day, wake, pause FROM logins WHERE n = 20') == [
        (
            ID.hex,
            "2026-03-01 12:00:00.000000",
            "2026-03-01 00:00:00.000000",
            "2026-03-01",
            "07:00:00.000000",
            "1970-01-03 00:00:00.000000",
        )
    ]


def test_each_way_to_send_a_statement_finds_the_rows(box: Sandbox) -> None:
    where, both = "FROM logins WHERE id = ? AND at = ?", [(2,), (12,)]
    text = sa.text("SELECT n FROM logins WHERE id = :id AND at = :at ORDER BY n")
    assert sorted(box.sql(f"SELECT n {where}", ID, NOON)) == both
    assert sorted(box.connect().execute(f"SELECT n {where}", (ID, NOON))) == both
    assert call(box, lambda tx: session(tx).execute(text, NAMED).all()) == both
    with read_only_engine(box).connect() as db:
        assert db.execute(text, NAMED).all() == both

    for condition, *values in [
        ("id IN (?) AND at IN (?)", [ID, UUID(int=1)], {NOON}),
        ("id IN (SELECT value FROM json_each(?)) AND n > ?", [ID, None], 0),
        ("at IN (SELECT value FROM json_each(?))", [IN_INDIA]),
        ("at = $2 AND n >= $1 AND n <> $1 + 1", 2, NOON),
        ("(?1 IS NULL OR id IS ?1) AND end = ?2", ID, NOON),
        (
            "id = replace(?, '-', '') AND at = strftime('%Y-%m-%d %H:%M:%f000', ?) OR n = 12",
            ID,
            NOON,
        ),
        (
            "id = ? AND at >= datetime(?, '-1 day') AND julianday(at) <= julianday(?)",
            ID,
            NOON,
            NOON,
        ),
    ]:
        assert sorted(box.sql(f"SELECT n FROM logins WHERE {condition}", *values)) == both, (
            condition
        )
    assert call(box, lambda tx: tx.executemany(f"DELETE {where}", [(ID, NOON), (ID, NOON)])) == 2


def test_comparison_uses_the_index_of_its_column(box: Sandbox) -> None:
    for condition, value in ("id = ?", ID), ("? = at", NOON), ("id IS ?", ID), ("at > ?", NOON):
        plan = box.sql(f"EXPLAIN QUERY PLAN SELECT * FROM logins WHERE {condition}", value)
        assert "SEARCH logins USING INDEX" in plan[0][-1], condition


def test_plain_sql_reads_what_a_model_or_a_default_has_written() -> None:
    @dataclass
    class Row:
        id: UUID
        at: datetime
        wake: time
        day: date

    table = sa.Table(
        "t",
        sa.MetaData(),
        sa.Column("id", sa.Uuid, primary_key=True),
        sa.Column("at", sa.DateTime, server_default=sa.text("CURRENT_TIMESTAMP")),
        sa.Column("wake", sa.Time, server_default=sa.text("CURRENT_TIME")),
        sa.Column("day", sa.Date, server_default=sa.text("CURRENT_DATE")),
    )
    with Sandbox(app_of(next_migration(app_of(), table.metadata))) as box:
        row, other = Row(ID, box.now, box.now.time(), box.now.date()), UUID(int=1)
        call(box, lambda tx: session(tx).execute(table.insert().values(id=ID)))
        call(box, lambda tx: session(tx).execute(table.insert().values(vars(row) | {"id": other})))

        select = "SELECT * FROM t WHERE at = :at AND wake = :wake AND day = :day ORDER BY id DESC"
        rows = call(box, lambda tx: tx.all(Row, select, row))
        assert rows == [row, Row(other, row.at, row.wake, row.day)]
        assert call(box, lambda tx: tx.one(UUID, "SELECT id FROM t WHERE id = ?", ID)) == ID


@pytest.mark.parametrize(
    ("condition", "value", "advice"),
    [
        ("lower(id) = ?", ID, "VALUE.hex"),
        ("id = CAST(? AS TEXT)", ID, "VALUE.hex"),
        ("id LIKE ?", ID, "VALUE.hex"),
        ("id IN (SELECT ?)", ID, "VALUE.hex"),
        ("(n, id) IN (VALUES (2, ?))", ID, "VALUE.hex"),
        ("id IN (SELECT j.value ->> 'id' FROM json_each(?) j)", [{"id": ID}], "VALUE.hex"),
        (
            "n IN (SELECT n FROM (logins l JOIN notes USING (n)) WHERE l.wake = ?)",
            time(7),
            "itself",
        ),
        ("(at, n) > (?, 2)", NOON, "itself"),
        ("at = coalesce(?, at)", NOON, "itself"),
        ("at <= datetime(?, '+1 day')", NOON, "in Python"),
        ("CASE at WHEN ? THEN 1 END", NOON, "itself"),
        ("nullif(at, ?) IS NULL", NOON, "itself"),
        ("id = ?", NOON, "a datetime meets a model's Uuid column"),
        ("wake = ?", time(7, tzinfo=timezone.utc), "has no zone"),
        ("id IN (?)", [ID] * 17_000, "json_each"),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_what_could_compare_wrongly_is_refused(
    box: Sandbox, condition: str, value: Any, advice: str
) -> None:
    with pytest.raises(TypeError, match=advice):
        box.sql(f"SELECT n FROM logins WHERE {condition}", value)


def test_wrong_statement_gets_the_error_of_sqlite(box: Sandbox) -> None:
    """Each word of each statement is left out once."""
    for sql in QUERIES + WRITES:
        words = re.findall(r":?\w+|\S", sql)
        for at in range(len(words)):
            try:
                box.sql("EXPLAIN " + " ".join(words[:at] + words[at + 1 :]), NAMED)
            except (SqlError, Refused):
                continue
            except TypeError as error:
                assert re.search("model's|parameters", str(error)), error


def test_other_tables_and_other_columns_keep_their_spelling(box: Sandbox) -> None:
    insert = """INSERT INTO notes SELECT n, 'id ' || ?1, ?2 FROM logins WHERE id = ?1 AND at = ?2
        AND NOT EXISTS (SELECT 1 FROM notes WHERE id = ?1) ORDER BY n LIMIT 1"""
    call(box, lambda tx: tx.sql(insert, ID, NOON))
    found = box.sql("SELECT * FROM notes WHERE at = ?", NOON)
    assert found == [(2, f"id {ID}", "2026-03-01 12:00:00")]


def test_row_that_was_stored_with_hyphens_is_still_found(box: Sandbox) -> None:
    call(box, lambda tx: tx.sql("UPDATE logins SET id = ? WHERE n = 2", str(ID)))
    assert sorted(box.sql("SELECT n FROM logins WHERE id = ?", ID)) == [(2,), (12,)]


@pytest.mark.parametrize(
    ("columns", "is_of_model"),
    [
        ("id CHAR(32) PRIMARY KEY, at DATETIME", False),
        ("\n  id CHAR(32) NOT NULL,\n  at DATETIME,\n  PRIMARY KEY (id)\n", False),
        ("\n    id CHAR(32) NOT NULL,\n    at DATETIME,\n    PRIMARY KEY (id)\n", True),
        ("\n    id CHAR(32) NOT NULL, \n    at DATETIME\n", True),
        ("id CHAR(32) NOT NULL, \n    at DATETIME", False),
        ("id /* model: own type */ CHAR(32), at /* model: own type */ DATETIME", True),
    ],
)
def test_table_of_an_older_generator_or_of_alembic_is_known(
    columns: str, is_of_model: bool
) -> None:
    with Sandbox(app_of(f"CREATE TABLE t ({columns})")) as box:
        call(box, lambda tx: tx.sql("INSERT INTO t VALUES (?, ?)", ID, NOON))
        stored = (ID.hex, f"{NOON}.000000") if is_of_model else (str(ID), str(NOON))
        assert box.sql("SELECT * FROM t") == [stored]


def test_import_in_a_command_changes_no_spelling(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the first command of a process would decide for all others."""
    table = "CREATE TABLE t (\n    id CHAR(32) NOT NULL,\n    PRIMARY KEY (id)\n)"
    monkeypatch.delitem(sys.modules, "sqlalchemy")
    with Sandbox(app_of(table)) as box:
        monkeypatch.undo()
        insert = "INSERT INTO t VALUES (?) RETURNING id"
        assert call(box, lambda tx: tx.sql(insert, ID)) == [(str(ID),)]


@pytest.mark.parametrize(
    "word", ["window", "offset", "left", "desc", "by", "filter", "like", "indexed", "recursive"]
)
def test_column_may_have_a_keyword_as_its_name(word: str) -> None:
    tables = f"""CREATE TABLE t (n INTEGER, {word} INTEGER, id /* model: Uuid */ CHAR(32), at DATETIME);
        CREATE VIEW v (a, b) AS SELECT {word}, id FROM t"""

    def write(tx: Transaction) -> None:
        tx.sql("INSERT INTO t VALUES (1, 1, ?, NULL)", ID)
        tx.sql(f"INSERT INTO t ({word}, id) VALUES (1, ?)", ID)
        tx.sql(f"UPDATE t SET {word} = 2, at = ?", NOON)

    with Sandbox(app_of(tables)) as box:
        call(box, write)
        assert box.sql("SELECT id, at FROM t") == [(ID.hex, f"{NOON}.000000")] * 2
        assert box.sql("SELECT a FROM v WHERE b = ?", ID) == [(2,), (2,)]


@pytest.mark.parametrize(
    ("statement", "part"),
    [
        ("UPDATE t SET at = CASE id {} END", "WHEN ? THEN ?"),
        ("UPDATE t SET at = CASE {} END", "WHEN id = ? THEN ?"),
        ("SELECT 1 FROM t WHERE 0 {}", "OR id = ? AND at = ?"),
    ],
)
def test_work_grows_like_the_statement(statement: str, part: str) -> None:
    tables = [("t", "table", "CREATE TABLE t (id /* model: Uuid */ CHAR(32), at DATETIME)")]

    def calls(parts: int) -> int:
        with cProfile.Profile() as profile:
            sql = statement.format(f"{part} " * parts)
            Speller().spelled(sql, [ID, NOON] * parts, lambda _: tables)
        return sum(it.callcount for it in profile.getstats())

    assert calls(200) < 2.2 * calls(100)


def test_schema_is_read_once_and_again_after_it_has_changed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    asks, send = list[Any](), conversation.send
    monkeypatch.setattr(conversation, "send", lambda pipe, it: (asks.append(it), send(pipe, it)))
    insert, first = "INSERT INTO logins (n, id) VALUES (1, ?) RETURNING id", "CREATE TABLE t (v)"
    with Sandbox(app_of(first)) as box:
        for _ in range(3):
            call(box, lambda tx: tx.sql("INSERT INTO t VALUES (?)", ID))
        assert sum("ask" in it for it in asks) == 1 + 3

        box.upgrade(app_of(first, TABLES))
        assert call(box, lambda tx: tx.sql(insert, ID)) == [(ID.hex,)]

    with Sandbox(app_of(first)) as box:
        box.sql("SELECT ?", ID)
        MODELS.create_all(engine(box))
        assert call(box, lambda tx: tx.sql(insert, ID)) == [(ID.hex,)]


PROGRAM = """
import sys, uuid
from outrigger import App, Reader, Transaction

app = App("spellings", "migrations")

@app.command
def add(tx: Transaction, id: uuid.UUID) -> str:
    assert "sqlalchemy" not in sys.modules
    return tx.one(str, "INSERT INTO t VALUES (?) RETURNING id", id)

@app.query
def count(db: Reader, id: uuid.UUID) -> int:
    return db.one(int, "SELECT count(*) FROM t WHERE id = ?", id)

if __name__ == "__main__":
    app.run()
"""


def test_running_program_follows_a_migration_although_its_code_stays(tmp_path: Path) -> None:
    (migrations := tmp_path / "migrations").mkdir()
    (migrations / "1.sql").write_text("CREATE TABLE t (id TEXT)")
    (tmp_path / "program.py").write_text(PROGRAM)
    with dev(tmp_path, tmp_path / "program.py") as (address, _):
        client, names = AppClient(address), runpy.run_path(str(tmp_path / "program.py"))
        add, count = names["add"], names["count"]
        assert (client.call(add, ID), client.query(count, ID)) == (str(ID), 1)

        (migrations / "2.sql").write_text(
            "DELETE FROM t; DROP TABLE t; CREATE TABLE t (id /* model: Uuid */ CHAR(32))"
        )
        upgrade = ["outrigger", "upgrade", f"--data={tmp_path / 'data'}", "--accept-differences"]
        subprocess.run(upgrade, check=True)
        assert (client.call(add, ID), client.query(count, ID)) == (ID.hex, 1)
