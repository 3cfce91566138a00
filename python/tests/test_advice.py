"""What an error advises in place of PostgreSQL's SQL gives PostgreSQL's answer, also for NULL, no rows, offsets and the ends of months."""

import contextlib
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
from support.cluster import dev
from support.judge_postgres import Postgres

from outrigger import App, Refused, Sandbox

pytestmark = pytest.mark.first_python

TABLES = r"""
CREATE TABLE t (id INTEGER PRIMARY KEY, k INTEGER, x INTEGER, at {time});
INSERT INTO t VALUES (1, 1, 5, '2024-01-31 10:20:30'), (2, 1, NULL, '2024-02-29 00:00:00'), (3, 1, 1, '2023-01-31 23:30:00-02:00'),
    (4, 2, NULL, NULL), (5, 3, 9, '2023-01-01 00:15:00+05:30'), (6, 3, 2, '2024-12-30 12:00:00'), (7, 3, 2, '2023-01-01 12:00:00');
CREATE TABLE s (g INTEGER, y INTEGER);
INSERT INTO s VALUES (1, 2), (1, 5), (2, 2), (2, NULL), (3, NULL);
CREATE TABLE w (id INTEGER PRIMARY KEY, x TEXT, y TEXT);
INSERT INTO w VALUES (1, 'JÜRGEN', 'jü%'), (2, '50%', '50\%'), (3, '50\x', '50\%'), (4, NULL, '%'), (5, 'False', 'f_LSE'), (6, 'TRUE', NULL),
    (7, '0', ''), (8, 'on', 'ON');
"""
# The groups of `s`: without NULL, with NULL, only NULL, and no row.
GROUPS = [f"FROM s WHERE g = {group}" for group in [1, 2, 3, 4]]
EACH = "SELECT {} FROM t ORDER BY id"
OPERATORS = [">", ">=", "<", "<=", "=", "<>", "!="]
MONTH = "CAST(strftime('%m', at) AS INTEGER)"
FIELDS = {"year": "%Y", "day": "%d", "hour": "%H", "minute": "%M", "dow": "%w", "week": "%V"}
NUMBERED = "row_number() OVER (PARTITION BY k ORDER BY x NULLS LAST)"
FIRST = "SELECT k, x FROM (SELECT k, x, {} AS n FROM t) WHERE n = 1 ORDER BY k"
MEDIAN = (
    "SELECT min(x) FROM (SELECT x, cume_dist() OVER (ORDER BY x) AS part FROM t WHERE x IS NOT NULL) "
    "WHERE part >= 0.5"
)

# PostgreSQL's statement; the words that its error must have; and the statement that follows from these words.
Case = tuple[str, str, str]


def of_each_row(theirs: str, advice: str, ours: str = "") -> Case:
    return EACH.format(theirs), advice, EACH.format(ours or advice)


def comparisons() -> Iterator[Case]:
    for rows in GROUPS:
        for operator in OPERATORS:
            for word, test in [("ALL", "FALSE NOT IN"), ("ANY", "TRUE IN"), ("SOME", "TRUE IN")]:
                theirs = f"t.x {operator} {word} (SELECT y {rows})"
                if operator in (["<>", "!="] if word == "ALL" else ["="]):
                    short = "x NOT IN (SELECT " if word == "ALL" else "x IN (SELECT "
                    yield of_each_row(theirs, short, f"{short}y {rows})")
                else:
                    ours = f"{test} (SELECT t.x {operator} y {rows})"
                    yield of_each_row(theirs, f"{test} (SELECT t.x > y FROM", ours)


def times() -> Iterator[Case]:
    start = "datetime(at, 'start of month')"
    for unit in ["year", "month", "day"]:
        yield of_each_row(f"date_trunc('{unit}', at)", start, start.replace("month", unit))
    yield of_each_row(
        "date_trunc('week', at)", "datetime(at, 'start of day', '-6 days', 'weekday 1')"
    )
    yield of_each_row("date_trunc('hour', at)", "strftime('%Y-%m-%d %H:00:00', at)")
    yield of_each_row("extract(month FROM at)", MONTH)
    for field, letter in FIELDS.items():
        yield of_each_row(f"date_part('{field}', at)", letter, MONTH.replace("%m", letter))
    yield of_each_row("extract(epoch FROM at)", "unixepoch(at, 'subsec')")
    yield of_each_row("to_char(at, 'YYYY-MM-DD HH24:MI:SS')", "strftime('%Y-%m-%d %H:%M:%S', at)")
    yield of_each_row("at + INTERVAL '1 day'", "datetime(at, '+1 day')")
    later = "datetime(at, '+1 month', 'floor')"
    for step in ["+1 month", "-1 month", "+1 year", "+13 months"]:
        yield of_each_row(f"at + INTERVAL '{step}'", later, later.replace("+1 month", step))
    yield of_each_row("at::date", "date(x)", "date(at)")
    yield of_each_row("CAST(at AS TIMESTAMP)", "datetime(x)", "datetime(at)")
    yield of_each_row("CAST(at AS TIME)", "time(x)", "time(at)")


def others() -> Iterator[Case]:
    for rows in GROUPS:
        ours = f"SELECT json(nullif(json_group_array(y), '[]')) {rows}"
        yield f"SELECT json_agg(y) {rows}", "json(nullif(json_group_array(x), '[]'))", ours
    like = r"unicode_lower(x) LIKE unicode_lower(y) ESCAPE '\'"
    yield "SELECT x ILIKE y FROM w ORDER BY id", like, f"SELECT {like} FROM w ORDER BY id"
    truth = "lower(x) IN ('t', 'true', 'y', 'yes', 'on', '1')"
    of_truths = "SELECT {} FROM w WHERE id > 3 ORDER BY id"
    yield of_truths.format("CAST(x AS BOOLEAN)"), truth, of_truths.format(truth)
    yield of_each_row("CAST(x AS BOOLEAN)", "x <> 0")
    yield of_each_row("x::text", "CAST(x AS TEXT)")
    yield "SELECT DISTINCT ON (k) k, x FROM t ORDER BY k, x", NUMBERED, FIRST.format(NUMBERED)
    downward = FIRST.format(NUMBERED.replace("NULLS LAST", "DESC NULLS FIRST"))
    yield "SELECT DISTINCT ON (k) k, x FROM t ORDER BY k, x DESC", "x DESC NULLS FIRST", downward
    for rows in ["t", "(SELECT x FROM t WHERE k = 1) t", "(SELECT x FROM t WHERE k = 2) t"]:
        theirs = f"SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY x) FROM {rows}"
        yield theirs, MEDIAN, MEDIAN.replace("FROM t", f"FROM {rows}")


def spelled(rows: list[Any]) -> list[list[str]]:
    """Writes the values of both databases in one way."""

    def spell(value: Any) -> str:
        if isinstance(value, list):
            return str(value).replace(" ", "").replace("None", "null")
        with contextlib.suppress(TypeError, ValueError):
            return str(float(value))
        return str(value).removesuffix("+00:00")

    return [[spell(value) for value in row] for row in rows]


@pytest.fixture(scope="module")
def box() -> Iterator[Sandbox]:
    with Sandbox(App("advice", {"1": TABLES.format(time="TEXT")})) as box:
        yield box


@pytest.fixture(scope="module")
def theirs(postgres: Postgres) -> Iterator[psycopg.Connection[Any]]:
    address = f"host={postgres.directory} user=postgres dbname={postgres.new_database()}"
    with psycopg.connect(address, autocommit=True) as connection:
        connection.execute(TABLES.format(time="TIMESTAMPTZ"))
        yield connection


def error_of(box: Sandbox, statement: str) -> str:
    with pytest.raises(Refused) as caught:
        box.sql(statement)
    return str(caught.value)


def refusal_of(migration: str) -> str:
    with pytest.raises(RuntimeError) as caught:
        Sandbox(App("advice", {"1": migration}))
    return str(caught.value)


def test_advised_query_gives_the_rows_of_postgresql(
    box: Sandbox, theirs: psycopg.Connection[Any]
) -> None:
    for statement, advice, ours in [*comparisons(), *times(), *others()]:
        assert advice in error_of(box, statement), statement
        assert spelled(box.sql(ours)) == spelled(theirs.execute(statement).fetchall()), statement


COUNTED = "INTEGER PRIMARY KEY AUTOINCREMENT"
GIVES_IDS = (
    "INSERT INTO u (n) VALUES (1), (2); DELETE FROM u WHERE n = 2; INSERT INTO u (n) VALUES (3)"
)
ID = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"


@pytest.mark.parametrize(
    ("kind", "advice", "writes", "read"),
    [
        ("SERIAL PRIMARY KEY", COUNTED, GIVES_IDS, "x FROM u ORDER BY n"),
        ("INTEGER GENERATED ALWAYS AS IDENTITY", COUNTED, GIVES_IDS, "x FROM u ORDER BY n"),
        (
            "UUID",
            "TEXT COLLATE NOCASE",
            f"INSERT INTO u VALUES ('{ID}', 1)",
            f"x = '{ID.lower()}' FROM u",
        ),
        (
            "JSONB",
            "TEXT CHECK (json_valid(x))",
            """INSERT INTO u VALUES ('{"a": "007"}', 1), (NULL, 2)""",
            "x ->> 'a' FROM u ORDER BY n",
        ),
    ],
)
def test_advised_type_keeps_the_rows_of_postgresql(
    theirs: psycopg.Connection[Any], kind: str, advice: str, writes: str, read: str
) -> None:
    table = "CREATE TABLE u (x {}, n INTEGER); {}"
    assert advice in refusal_of(table.format(kind, writes))
    with (
        Sandbox(App("advice", {"1": table.format(advice, writes)})) as box,
        theirs.transaction(force_rollback=True),
    ):
        theirs.execute(table.format(kind, writes))
        assert spelled(box.sql(f"SELECT {read}")) == spelled(
            theirs.execute(f"SELECT {read}").fetchall()
        )


def test_advice_for_truncate_restarts_the_ids(box: Sandbox) -> None:
    advice = ["DELETE FROM t", "DELETE FROM sqlite_sequence WHERE name = 't'"]
    assert all(step in error_of(box, "TRUNCATE t RESTART IDENTITY") for step in advice)
    with Sandbox(App("advice", {"1": f"CREATE TABLE t (id {COUNTED})"})) as new:
        with contextlib.closing(new.connect()) as db:
            for statement in [
                "INSERT INTO t VALUES (NULL)",
                *advice,
                "INSERT INTO t VALUES (NULL)",
            ]:
                db.execute(statement)
            db.commit()
        assert new.sql("SELECT id FROM t") == [(1,)]


def test_advised_uuid_is_spelled_as_postgresql_and_python_spell_one(box: Sandbox) -> None:
    made = error_of(box, "SELECT gen_random_uuid()").partition("In SQLite, write ")[2]
    table = "CREATE TABLE u (id TEXT DEFAULT {}, n);"
    for default in ["gen_random_uuid()", "(gen_random_uuid())"]:
        assert made in refusal_of(table.format(default))
    rows = "INSERT INTO u (n) VALUES (1), (2), (3)"
    with Sandbox(App("advice", {"1": table.format(made) + rows})) as new:
        ids = {id for (id,) in new.sql("SELECT id FROM u")}
    assert len(ids) == 3 and all(str(uuid.UUID(id, version=4)) == id for id in ids)


def test_time_zone_gets_advice(box: Sandbox) -> None:
    assert "no time zones" in error_of(box, "SELECT now() AT TIME ZONE 'Europe/Berlin'")


@pytest.mark.parametrize(
    "call",
    [
        "datetime('now', 'Europe/Berlin')",
        "DATE(coalesce(at, date('now', '+1 day')), 'start of week', '+1 day')",
        "strftime('%H', at, '+1 day', '+1 week')",
        "unixepoch(at, '1 day 2 hours')",
        "time(x, '+1 hour', 'unixepoch')",
    ],
)
def test_modifier_that_sqlite_cannot_read_is_refused(box: Sandbox, call: str) -> None:
    assert "cannot read the modifier" in error_of(box, f"SELECT {call} FROM t")
    for statement in [
        f"CREATE VIEW v AS SELECT {call} FROM t",
        f"INSERT INTO t (at) SELECT {call} FROM t",
    ]:
        assert "cannot read the modifier" in refusal_of(f"CREATE TABLE t (x, at); {statement}")


def test_modifier_that_sqlite_reads_is_taken(box: Sandbox) -> None:
    calls = [
        "datetime(0, 'unixepoch', 'localtime', 'UTC', 'subsec')",
        "date(2460000, 'auto', 'weekday 0', '-01:30', '+0001-02-03', 'floor')",
        "date('0001-01-01', '+9000 years')",
        "strftime('%Y', 'now', '+' || 1 || ' day', printf('%d %s', 1, 'day'))",
        "coalesce(date('never'), 'Europe/Berlin')",
        "timediff('2026-01-02', '2026-01-01')",
    ]
    assert None not in box.sql(f"SELECT {', '.join(calls)}")[0]


def test_operator_is_told_of_such_a_modifier(tmp_path: Path) -> None:
    program = tmp_path / "app.py"
    program.write_text(
        "from outrigger import App\nApp('advice', {'1': 'CREATE TABLE t (x)'}, edition=2027).run()"
    )
    with dev(tmp_path, program):
        read = [
            "outrigger",
            "sql",
            f"--data={tmp_path / 'data'}",
            "SELECT datetime('now', 'Europe/Berlin')",
        ]
        done = subprocess.run(read, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "cannot read the modifier 'Europe/Berlin'" in done.stderr
