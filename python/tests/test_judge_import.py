"""The judge of imports: rows from a real PostgreSQL must be equal through the same models.

The covering rows have the edges of each type, and a seed draws more rows. They come as each kind of
dump, and as CSV. The models read each value, and
look for its row by that value; so does plain SQL, in a table that was written by hand. Needs
`outrigger` on the path. The long form:

    JUDGE_INPUTS=100000 JUDGE_SEED=7 pytest -s python/tests/test_judge_import.py
"""

import contextlib
import enum
import itertools
import random
import struct
import subprocess
import uuid
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import sqlalchemy as sa
from outrigger.alembic import next_migration
from outrigger.sqlalchemy import engine
from sqlalchemy.dialects import postgresql
from support.cluster import dev
from support.judge_postgres import Postgres
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts

from outrigger import App, Reader, Sandbox

ROWS_OF_IMPORT = 5000
WAYS = {
    "copy": [],
    "inserts": ["--inserts"],
    "long inserts": ["--column-inserts", "--rows-per-insert=7", "--on-conflict-do-nothing"],
    "quoted names": ["--quote-all-identifiers", "--clean", "--create"],
    "csv": None,
}
# PostgreSQL prints times in the zone of its database. Before 1900, these have offsets with seconds.
ZONES = ["UTC", "Europe/Berlin", "Asia/Kolkata", "America/St_Johns"]
PIECES = r"""a|ß|🙂|'|''|"|\|\N|\.|\x00|,|;|{|}|NULL|t|--|$$|=1|'-5|007|1e5| """.split("|")  # noqa: SIM905
PIECES += ["\t", "\n", "\r", "\r\n", "\b\f\v", "');\n", "\n\\.\n"]

Draw = Callable[[random.Random], Any]


class Mood(enum.Enum):
    glad = 1
    sad = 2


def text(draw: random.Random) -> str:
    return "".join(draw.choices(PIECES, k=draw.randrange(4)))


def integer(draw: random.Random, bits: int = 63) -> int:
    limit = 2 ** draw.choice([3, bits])
    return draw.choice([-limit, limit - 1, *[draw.randrange(-limit, limit)] * 8])


def real(draw: random.Random) -> float:
    any_bits = struct.unpack("d", draw.randbytes(8))[0]
    return draw.choice([0.1, 1e20, float("-inf"), 2.0, any_bits if any_bits < 1e308 else 0.0])


def micros(draw: random.Random) -> int:
    return draw.choice([0, 500_000, 123_000, 120, draw.randrange(10**6)])


def moment(draw: random.Random) -> datetime:
    year = draw.choice([1, 1850, 1969, 2024, 2024, 9999])
    since = timedelta(draw.randrange(2, 363), draw.choice([0, draw.randrange(86400)]), micros(draw))
    return datetime(year, 1, 1, tzinfo=timezone.utc) + since


def interval(draw: random.Random) -> timedelta:
    return timedelta(
        draw.choice([0, 1, -1, 400]), draw.choice([0, integer(draw, 17)]), micros(draw)
    )


def document(draw: random.Random) -> Any:
    items = [text(draw), integer(draw), draw.random(), True, [], {}]
    return draw.choice([*items, items, {text(draw): [None, *items]}])


def items(item: Draw) -> Draw:
    return lambda draw: [
        draw.choice([None, item(draw), item(draw)]) for _ in range(draw.randrange(4))
    ]


def array(item: Any) -> Any:
    return sa.JSON(none_as_null=True).with_variant(postgresql.ARRAY(item), "postgresql")


class Column(NamedTuple):
    model: Any  # Its type in a model.
    by_hand: str  # Its type in the table that is written by hand, if that table has it.
    plain: Any  # The type as which plain SQL reads it.
    edges: list[Any]
    draw: Draw | None = None  # Without it, a drawn row has one of the edges.


TEXTS = ["", *PIECES, "".join(PIECES)]
MOMENTS = [
    datetime.fromisoformat(it + "+00:00")
    for it in (
        "0001-01-03 00:00:00",
        "1850-06-01 12:00:00.000120",
        "1969-12-31 23:59:59.999999",
        "2024-02-29 23:30:00.500000",
        "2024-10-27 00:30:00.123000",  # In Berlin, these two have the same time of day.
        "2024-10-27 01:30:00.123000",
        "2026-01-01 00:00:00",
        "9999-12-29 10:00:10",
    )
]
INTERVALS = [
    *(timedelta(days=it) for it in (0, 1, -1, 400)),
    *(timedelta(seconds=it) for it in (0.000001, -0.5, 59, -3661.25, 90_000, -90_000)),
]
FLOATS = [0.1, 0.1 + 0.2, 2.0, -2.5, 1e20, 5e-324, 1.7976931348623157e308, float("-inf")]
DECIMALS = "0 -0.5 1.10 100 1E-30 9007199254740993 -123456789012345678901234567890.123"
PRICES = ["0.00", "-0.05", "9.10", "100.00", "9999999999.99"]
DOCUMENTS = [True, 0, -(2**63), 0.1, "7", "null", [], {}, {"".join(PIECES): [None, 1.5, TEXTS]}]
JSON = sa.JSON(none_as_null=True)
COLUMNS = {
    "truth": Column(sa.Boolean, "BOOLEAN", bool, [True, False]),
    "small": Column(sa.SmallInteger, "INTEGER", int, [-(2**15), 2**15 - 1]),
    "whole": Column(
        sa.BigInteger, "INTEGER", int, [0, -1, 2**53 + 1, -(2**63), 2**63 - 1], integer
    ),
    "single": Column(sa.REAL, "REAL", float, [0.5, -3.0, float("inf")]),
    "ratio": Column(sa.Double, "REAL", float, FLOATS, real),
    "price": Column(
        sa.Numeric(12, 2),
        "TEXT COLLATE decimal",
        Decimal,
        [*map(Decimal, PRICES)],
        lambda draw: Decimal(integer(draw, 30)).scaleb(-2),
    ),
    "exact": Column(
        sa.Numeric,
        "TEXT COLLATE decimal",
        Decimal,
        [*map(Decimal, DECIMALS.split())],
        lambda draw: Decimal(integer(draw, 80)).scaleb(draw.randrange(-30, 3)),
    ),
    'Odd "name"': Column(sa.Text, "TEXT", str, TEXTS, text),
    "code": Column(sa.String(5), "VARCHAR(5)", str, ["007", " a ", "1e5"]),
    "letters": Column(sa.CHAR(3), "TEXT", str, ["abc", "a"]),
    "mood": Column(sa.Enum(Mood), "", None, [*Mood]),
    "uid": Column(
        sa.Uuid,
        "TEXT",
        uuid.UUID,
        [uuid.UUID(int=it) for it in (0, 0x1E5, 2**127 // 7, 2**128 - 1)],
        lambda draw: uuid.UUID(int=abs(integer(draw, 127))),
    ),
    "body": Column(
        sa.LargeBinary,
        "BLOB",
        bytes,
        [b"", b"12", b"\\x00", bytes(range(256))],
        lambda draw: draw.randbytes(draw.randrange(5)),
    ),
    "day": Column(
        sa.Date, "DATE", date, [it.date() for it in MOMENTS], lambda draw: moment(draw).date()
    ),
    "wake": Column(
        sa.Time, "TIME", time, [it.time() for it in MOMENTS], lambda draw: moment(draw).time()
    ),
    "local": Column(
        sa.DateTime,
        "TIMESTAMP",
        datetime,
        [it.replace(tzinfo=None) for it in MOMENTS],
        lambda draw: moment(draw).replace(tzinfo=None),
    ),
    "zoned": Column(sa.DateTime(timezone=True), "TEXT", datetime, MOMENTS, moment),
    "pause": Column(sa.Interval, "TEXT", timedelta, INTERVALS, interval),
    "doc": Column(
        JSON.with_variant(postgresql.JSONB(none_as_null=True), "postgresql"),
        "",
        None,
        DOCUMENTS,
        document,
    ),
    "written": Column(JSON, "", None, DOCUMENTS, document),
    "words": Column(
        array(sa.Text), "TEXT", list[str | None], [[], [None], [""], TEXTS], items(text)
    ),
    "numbers": Column(
        array(sa.Integer),
        "TEXT",
        list[int | None],
        [[], [None, 0], [-(2**31), 2**31 - 1]],
        items(lambda draw: integer(draw, 31)),
    ),
    "flags": Column(array(sa.Boolean), "", None, [[True, None, False]]),
}
BY_HAND = [name for name, it in COLUMNS.items() if it.by_hand]
# CSV does not tell their types, so the manual asks for a dump, or for a conversion.
UNTOLD_BY_CSV = {"models": ["numbers", "flags"], "plain": ["numbers", "words", "pause"]}
# SQL compares JSON as text, so no program looks for it by its value.
OF_JSON = ["doc", "written", "words", "numbers", "flags"]
# Each must give the right row, or be refused.
ODD_VALUES = [
    ("zoned", "infinity"),
    ("zoned", "0001-01-01 00:00:00+01"),
    ("zoned", "0001-01-01 00:00:00+00"),
    ("day", "10000-01-01"),
    ("wake", "24:00:00"),
    ("ratio", "NaN"),
    ("exact", "NaN"),
    ("pause", "1 mon"),
    ("doc", "123456789012345678901234567890"),
    ("numbers", "[0:1]={1,2}"),
    ("numbers", "{{1,2},{3,4}}"),
]


def table(name: str, metadata: sa.MetaData, columns: list[str]) -> sa.Table:
    key = sa.Column("id", sa.Integer, primary_key=True)
    others = (sa.Column(it, COLUMNS[it].model) for it in columns)
    return sa.Table(name, metadata, key, *others, sqlite_autoincrement=True)


MODELS, OTHERS = sa.MetaData(), sa.MetaData()
MODEL, PLAIN = table("models", MODELS, [*COLUMNS]), table("plain", OTHERS, BY_HAND)


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def schema() -> str:
    by_hand = ", ".join(f"{quoted(it)} {COLUMNS[it].by_hand}" for it in BY_HAND)
    generated = next_migration(App("judged", {}), MODELS)
    return f"{generated}CREATE TABLE plain (id INTEGER PRIMARY KEY AUTOINCREMENT, {by_hand});"


def in_utc(value: Any) -> Any:
    """On purpose: whether a time comes back with a zone is a matter of the reader."""
    if isinstance(value, datetime):
        return (
            value.astimezone(timezone.utc) if value.tzinfo else value.replace(tzinfo=timezone.utc)
        )
    return value


class Move:
    """A database of PostgreSQL, and a cluster that imports it."""

    def __init__(self, postgres: Postgres, directory: Path, stack: contextlib.ExitStack) -> None:
        self.postgres, self.directory, self.database = postgres, directory, postgres.new_database()
        self.schema, self.has_rows = schema(), False
        source = sa.create_engine(
            postgres.url(self.database), isolation_level="AUTOCOMMIT", poolclass=sa.NullPool
        )
        self.source = stack.enter_context(source.connect())
        for it in (MODELS, OTHERS):
            it.create_all(self.source)
        program = f"import outrigger\noutrigger.App('judged', {{'1': {self.schema!r}}}).run()"
        (directory / "app.py").write_text(program)
        stack.enter_context(dev(directory, directory / "app.py"))

    def outrigger(self, *words: Any, given: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        command = ["outrigger", f"--data={self.directory / 'data'}", *words]
        return subprocess.run(command, input=given, capture_output=True, check=False)

    def clear(self, zone: str) -> None:
        self.source.exec_driver_sql("TRUNCATE models, plain")
        self.source.exec_driver_sql(f"ALTER DATABASE {self.database} SET timezone = '{zone}'")
        # After a refusal, the next import shows that the tables are still empty.
        if self.has_rows:
            self.outrigger(
                "sql", "--write", "DELETE FROM models; DELETE FROM plain"
            ).check_returncode()

    def send(self, way: str) -> bool:
        """Returns whether the rows were imported."""
        if (flags := WAYS[way]) is not None:
            done = self.outrigger(
                "import", "-", given=self.postgres.run("pg_dump", *flags, self.database)
            )
        else:
            for it in (MODEL, PLAIN):
                columns = [
                    quoted(one.name) for one in it.c if one.name not in UNTOLD_BY_CSV[it.name]
                ]
                copy = f"COPY (SELECT {', '.join(columns)} FROM {it.name}) TO STDOUT (FORMAT csv, HEADER)"
                (self.directory / f"{it.name}.csv").write_bytes(
                    self.postgres.run("psql", "-Xc", copy, self.database)
                )
            done = self.outrigger("import", "--apostrophes=keep", self.directory)
        if done.returncode:
            print(done.stderr.decode().splitlines()[-1])
            assert done.returncode == 1 and b", line " in done.stderr
        self.has_rows = not done.returncode
        return self.has_rows

    def wrong_rows(self, way: str) -> set[int]:
        """Returns the ids of the rows that have a value which differs, or by which they are not found."""
        (export := self.directory / "export.sqlite").unlink(missing_ok=True)
        self.outrigger("export", export).check_returncode()
        app, wrong = App("judged", {"1": self.schema}), set()

        @app.query
        def read_plainly(db: Reader, name: str) -> None:
            def find(rows: list[Any]) -> list[int]:
                pairs = ", ".join(["(?, ?)"] * len(rows))
                select = f"SELECT id FROM (VALUES {pairs}), plain WHERE id = column1 AND {quoted(name)} = column2"
                return db.all(int, select, *(it for row in rows for it in row))

            kind = tuple[int, COLUMNS[name].plain | None]
            values = db.all(kind, f"SELECT id, {quoted(name)} FROM plain")
            wrong.update(self.differing(way, PLAIN.c[name], values, find))

        def read_by_models(db: sa.Connection, column: Any) -> None:
            def find(rows: list[Any]) -> Any:
                return db.scalars(sa.select(key).where(sa.tuple_(key, column).in_(rows)))

            key = MODEL.c.id
            wrong.update(
                self.differing(way, column, db.execute(sa.select(key, column)).all(), find)
            )

        with Sandbox(app, data=export) as sandbox:
            with engine(sandbox).connect() as copy:
                for name in COLUMNS:
                    read_by_models(copy, MODEL.c[name])
            for name in BY_HAND:
                sandbox.query(read_plainly, name)
        return wrong

    def differing(self, way: str, column: Any, values: Any, find: Callable[[Any], Any]) -> set[int]:
        """`values` has pairs of an id and a value. `find` gets such pairs, and returns the ids that it finds."""
        if way == "csv" and column.name in UNTOLD_BY_CSV[column.table.name]:
            return set()
        # The padding of a `char(n)` is no part of its value, but CSV does not tell that type.
        is_padded = isinstance(column.type, sa.CHAR) and way != "csv"
        value = sa.cast(column, sa.Text) if is_padded else column
        right = dict(self.source.execute(sa.select(column.table.c.id, value)).all())
        read = dict(values)
        wrong = {
            it for it in {*right, *read} if in_utc(right.get(it, ...)) != in_utc(read.get(it, ...))
        }
        sought = [it for it in right.items() if it[1] is not None and column.name not in OF_JSON]
        for start in range(0, len(sought), 500):
            some = sought[start : start + 500]
            wrong |= {key for key, _ in some} - {*find(some)}
        for it in sorted(wrong)[:3]:
            print(f"{way}, {column}: {right.get(it)!r} is {read.get(it)!r}, or is not found")
        return wrong

    def judge(self, way: str, rows: int) -> Counter[str]:
        if not self.send(way):
            return Counter(refused=rows)
        wrong = len(self.wrong_rows(way))
        return Counter(equal=rows - wrong, different=wrong)


@pytest.fixture(scope="module")
def move(postgres: Postgres, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Move]:
    with contextlib.ExitStack() as stack:
        yield Move(postgres, tmp_path_factory.mktemp("import"), stack)


class Batch(NamedTuple):
    way: str
    zone: str
    rows: list[dict[str, Any]]


def covering() -> Iterator[Batch]:
    """Each edge comes in each way. Each zone has a way."""
    count = 1 + max(len(column.edges) for column in COLUMNS.values())
    values = [itertools.cycle([None, *column.edges]) for column in COLUMNS.values()]
    rows = [dict(zip(COLUMNS, row)) for row in itertools.islice(zip(*values), count)]
    assert len(ZONES) <= len(WAYS)
    for way, zone in zip(reversed(WAYS), itertools.cycle(reversed(ZONES))):
        yield Batch(way, zone, rows)


def drawn() -> Iterator[Batch]:
    def value(column: Column) -> Any:
        if draw.random() < 0.1:
            return None
        return column.draw(draw) if column.draw else draw.choice(column.edges)

    draw = random.Random(SEED)
    size = min(ROWS_OF_IMPORT, DRAWN_INPUTS // len(WAYS) + 1)
    for done, way in zip(range(0, DRAWN_INPUTS, size), itertools.cycle(WAYS)):
        count = min(size, DRAWN_INPUTS - done)
        rows = [{name: value(column) for name, column in COLUMNS.items()} for _ in range(count)]
        yield Batch(way, draw.choice(ZONES), rows)


@pytest.mark.first_python
@naming_the_seed()
def test_imported_rows_are_read_and_found_as_in_postgresql(move: Move) -> None:
    counts = Counter[str]()
    for batch in itertools.chain(covering(), drawn()):
        move.clear(batch.zone)
        rows = [{"id": id} | row for id, row in enumerate(batch.rows, 1)]
        move.source.execute(MODEL.insert(), rows)
        move.source.exec_driver_sql(
            f"INSERT INTO plain SELECT id, {', '.join(map(quoted, BY_HAND))} FROM models"
        )
        counts.update(move.judge(batch.way, len(rows)))
    print_counts("import", counts)
    assert counts["equal"] == counts.total(), counts


@pytest.mark.first_python
def test_odd_value_is_imported_rightly_or_refused_with_its_line(move: Move) -> None:
    """In the short form, the values take turns at the two ways."""
    counts = Counter[str]()
    for number, (name, value) in enumerate(ODD_VALUES):
        ways = ["copy", "inserts"]
        for way in ways if DRAWN_INPUTS else [ways[number % 2]]:
            move.clear("UTC")
            move.source.exec_driver_sql(f"INSERT INTO models ({name}) VALUES ('{value}')")
            counts.update(move.judge(way, 1))
    assert counts["different"] == 0
    assert counts["equal"] == (4 if DRAWN_INPUTS else 2)


@pytest.mark.first_python
def test_sequence_counts_on(move: Move) -> None:
    move.clear("UTC")
    move.source.exec_driver_sql("SELECT setval('plain_id_seq', 7000000)")
    assert move.send("quoted names")
    insert = "INSERT INTO plain DEFAULT VALUES RETURNING id"
    assert b"7000001" in move.outrigger("sql", "--write", insert).stdout
