"""An export opens in any SQLite, and a sandbox and an import get the real schema and rows from it."""

import contextlib
import dataclasses
import shutil
import sqlite3
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.cluster import dev

from outrigger import App, ConstraintFailed, Sandbox

pytestmark = pytest.mark.first_python

LONG = "123456789012345678901234567890.123456789010"
SCHEMA = """
CREATE TABLE tiers (start TEXT COLLATE decimal PRIMARY KEY, name TEXT CHECK (name <> '')) WITHOUT ROWID, STRICT;
CREATE TABLE "the ""rates"" " (rate TEXT, _rowid_ TEXT, PRIMARY KEY (rate COLLATE decimal_or_text DESC));
CREATE TABLE accounts (
    id INTEGER PRIMARY KEY AUTOINCREMENT, -- a comment, with a comma
    name TEXT COLLATE NOCASE NOT NULL CONSTRAINT "is a word" CHECK (name REGEXP '^[[:^digit:]]+$')UNIQUE,
    balance TEXT COLLATE "decimal" NOT NULL CHECK (balance >= 0) CHECK (length(balance) < 99),
    tier TEXT REFERENCES tiers ON DELETE SET DEFAULT DEFERRABLE INITIALLY DEFERRED NOT NULL DEFAULT '0',
    boss INTEGER REFERENCES accounts (id) ON DELETE CASCADE,
    entry INTEGER DEFAULT (entry_index()),
    most INTEGER DEFAULT -1_000,
    at TEXT DEFAULT '2020-01-01' CHECK (at <= datetime('now')),
    twice TEXT GENERATED ALWAYS AS (decimal_mul(balance, 2)) STORED,
    small AS (unicode_lower(name)),
    letters AS (length(small)),
    CHECK (sqrt(id) > 0) ON CONFLICT FAIL,
    CONSTRAINT again FOREIGN KEY (tier) REFERENCES tiers (start) ON UPDATE NO ACTION,
    UNIQUE (boss, balance)
);
CREATE TABLE notes (text TEXT, price TEXT COLLATE decimal);
CREATE TABLE log (line TEXT UNIQUE);
CREATE VIRTUAL TABLE words USING fts5(text, content = notes);
CREATE VIRTUAL TABLE own USING fts5(text);
CREATE INDEX by_balance ON accounts (balance);
CREATE INDEX by_small ON accounts (unicode_lower(name));
CREATE INDEX of_rich ON accounts (name) WHERE balance > 9;
CREATE INDEX by_day ON accounts (date(at));
CREATE VIEW names AS SELECT id, small FROM accounts;
CREATE VIEW sorted AS SELECT name, balance FROM accounts ORDER BY balance DESC;
CREATE VIEW rich AS SELECT name FROM accounts WHERE balance > 9.6;
CREATE VIEW on_rich AS SELECT count(*) AS number FROM rich;
CREATE VIEW prices AS SELECT DISTINCT price FROM notes;
CREATE VIEW total AS SELECT CAST(decimal_sum(balance) AS TEXT) COLLATE decimal AS sum FROM accounts;
CREATE VIEW indexed AS SELECT name FROM accounts INDEXED BY by_small WHERE unicode_lower(name) = 'ann';
CREATE VIEW joined AS SELECT group_concat(line ORDER BY line DESC) AS lines FROM log;
CREATE VIEW later AS SELECT date('2026-01-31', '+1 month', 'floor') AS day;
CREATE VIEW weeks AS SELECT strftime('%V', '2026-01-31') AS week;
CREATE VIEW this_year AS SELECT entry_index() >= 0 AND date('now') > '2020' AS is_late;
CREATE VIRTUAL TABLE found USING fts5(name, content = indexed_names, content_rowid = id);
CREATE VIEW indexed_names AS SELECT id, unicode_upper(name) AS name FROM accounts;
CREATE TRIGGER learn AFTER INSERT ON notes BEGIN INSERT INTO words (rowid, text) VALUES (new.rowid, new.text); END;
CREATE TRIGGER forget AFTER DELETE ON notes BEGIN INSERT INTO words (words, rowid, text) VALUES ('delete', old.rowid, old.text); END;
CREATE TRIGGER first AFTER UPDATE OF name ON accounts BEGIN INSERT INTO log VALUES (unicode_upper(new.name)); END;
CREATE TRIGGER second AFTER UPDATE OF text ON notes BEGIN INSERT INTO log VALUES (new.text) ON CONFLICT (line) DO NOTHING; END;
CREATE TRIGGER cheap BEFORE INSERT ON notes WHEN new.price > '50' BEGIN SELECT RAISE(ABORT, 'too dear'); END;
CREATE TRIGGER told BEFORE DELETE ON log BEGIN SELECT RAISE(ABORT, 'keep ' || old.line); END;
CREATE TRIGGER on_view INSTEAD OF DELETE ON rich BEGIN DELETE FROM accounts WHERE name = old.name; END;
"""
FAILING = """
CREATE VIEW divided AS SELECT length(decimal_div(balance, 0)) AS part FROM accounts;
CREATE VIEW endless AS WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT floor(i) AS i FROM n;
"""
ROWS = f"""
INSERT INTO tiers VALUES ('0', 'free'), ('9.50', 'low'), ('100', 'high');
INSERT INTO "the ""rates"" " (rowid, rate, _rowid_) VALUES (7, 'n/a', 'x'), (3, '10', 'y'), (5, '9', 'z');
INSERT INTO accounts (name, balance, tier, boss) VALUES
    ('Ann', '10.00', '9.5', NULL), ('ÄSA', '9.5', '100.0', 1), ('Bo', '{LONG}', '0', 1), ('Cy', '0.00', '0', 1), ('Gone', '1', '0', 1);
DELETE FROM accounts WHERE name = 'Gone';
INSERT INTO notes VALUES ('zzgone', '1'), ('green tea', '1.0'), ('black tea', '1.00');
DELETE FROM notes WHERE rowid = 1;
INSERT INTO log VALUES ('a'), ('b');
INSERT INTO own VALUES ('coffee');
INSERT INTO found (found) VALUES ('rebuild');
"""
MIGRATIONS = {"1": SCHEMA + FAILING}
TABLES = ["tiers", '"the ""rates"" "', "accounts", "notes", "log", "words", "own", "found"]
VIEWS = [line.split()[2] for line in SCHEMA.splitlines() if line.startswith("CREATE VIEW")]
READS = [
    *(f"SELECT * FROM {name}" for name in TABLES[1:] + VIEWS),
    *(f"SELECT count(*) FROM {name}" for name in TABLES + VIEWS),
    *(f"SELECT oid FROM {name} ORDER BY 1" for name in TABLES[1:]),
    "SELECT * FROM tiers ORDER BY name",
    "SELECT * FROM sqlite_sequence",
    "SELECT rowid, text FROM words('green')",
    "SELECT name FROM found('ann')",
]
DEFINITIONS = (
    "SELECT type, name, sql FROM sqlite_schema WHERE tbl_name NOT GLOB 'outrigger_*' ORDER BY 1, 2"
)


def outrigger(folder: Path, *words: str) -> str:
    """Returns what the command says beside its result."""
    done = subprocess.run(
        ["outrigger", f"--data={folder / 'data'}", *words],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stderr


@contextlib.contextmanager
def node(folder: Path, migrations: dict[str, str]) -> Iterator[None]:
    program = folder / "app.py"
    program.write_text(
        f"from outrigger import App\nApp('books', {migrations!r}, edition=2027).run()"
    )
    with dev(folder, program):
        yield


def sandbox(data: Path | None = None, migrations: dict[str, str] = MIGRATIONS) -> Sandbox:
    return Sandbox(App("books", migrations), data=data)


@dataclasses.dataclass
class Export:
    file: Path
    notes: list[str]

    def read(self, statement: str) -> list[Any]:
        with contextlib.closing(sqlite3.connect(self.file)) as db:
            return db.execute(statement).fetchall()


def export_of(folder: Path) -> Export:
    said = outrigger(folder, "export", str(folder / "export.sqlite"))
    return Export(folder / "export.sqlite", [line.strip() for line in said.splitlines()[1:]])


@pytest.fixture(scope="module")
def export(tmp_path_factory: pytest.TempPathFactory) -> Export:
    folder = tmp_path_factory.mktemp("export")
    with node(folder, MIGRATIONS):
        outrigger(folder, "sql", "--write", ROWS)
        return export_of(folder)


def test_plain_sqlite_checks_an_export_and_reads_the_rows_of_the_program(export: Export) -> None:
    assert export.read("PRAGMA integrity_check") == [("ok",)]
    assert export.read("PRAGMA foreign_key_check") == []
    assert export.read("SELECT * FROM sorted") == [
        ("Bo", LONG),
        ("Ann", "10.00"),
        ("ÄSA", "9.5"),
        ("Cy", "0.00"),
    ]
    assert export.read("SELECT * FROM on_rich, prices, joined, later, weeks, this_year") == [
        (2, "1.0", "b,a", "2026-02-28", "05", 1)
    ]
    assert export.read("SELECT twice, small, letters FROM accounts WHERE id = 2") == [
        ("19", "äsa", 3)
    ]
    assert export.read("SELECT * FROM sqlite_sequence") == [("accounts", 5)]
    assert export.read("SELECT oid, text FROM words('green')") == [(2, "green tea")]
    assert export.read(f"SELECT oid FROM {TABLES[1]} WHERE rate = 'n/a'") == [(7,)]
    assert b"zzgone" not in export.file.read_bytes()


def test_export_lists_what_it_has_changed_and_keeps_the_rest(export: Export) -> None:
    stored = [name for name in VIEWS if name != "names"]
    expected = [
        "table tiers: the amounts in start compare as texts",
        'table the "rates" : the amounts in rate compare as texts',
        "table accounts: the amounts in balance compare as texts",
        "table notes: the amounts in price compare as texts",
        *(f"table accounts: left out the default of {name}" for name in ["entry", "most"]),
        "table accounts: the generated column twice has plain values",
        "table accounts: the generated column small has plain values",
        *(f"index {name}: left out" for name in ["by_balance", "by_small", "of_rich"]),
        *(f"trigger {name}: left out" for name in ["first", "cheap", "told", "on_view"]),
        *(f"view {name}: a table has its rows" for name in stored),
    ]
    assert set(expected) <= set(export.notes)

    others = [note for note in export.notes if note not in expected]
    parts = ["is a word", "balance >= 0", "REFERENCES tiers ON", "'now'", "sqrt", "again FOREIGN"]
    parts += ["divided: left out, because it cannot be read", "endless: left out, because"]
    assert len(others) == len(parts) and all(map(str.__contains__, others, parts)), others

    [(accounts,)] = export.read("SELECT sql FROM sqlite_schema WHERE name = 'accounts'")
    for kept in [
        "NOCASE NOT NULL UNIQUE",
        "length(balance)",
        "TEXT NOT NULL DEFAULT '0'",
        "CASCADE",
    ]:
        assert kept in accounts
    rest = export.read("SELECT name FROM sqlite_schema WHERE type <> 'table' AND sql NOT NULL")
    assert sorted(name for (name,) in rest) == ["by_day", "forget", "learn", "names", "second"]


def test_shell_checks_an_export_and_loads_its_dump(export: Export, tmp_path: Path) -> None:
    if shutil.which("sqlite3") is None:
        pytest.skip("an export in the shell: sqlite3 is not installed")

    def shell(file: Path, script: str) -> str:
        command = ["sqlite3", "-bail", str(file)]
        return subprocess.check_output(command, input=script, text=True)

    again = Export(tmp_path / "again.sqlite", [])
    shell(again.file, shell(export.file, ".dump --preserve-rowids"))
    for file in [export.file, again.file]:
        assert shell(file, "PRAGMA integrity_check") == "ok\n"
        shell(file, ";\n".join(READS))
    assert [again.read(read) for read in READS if "sequence" not in read] == [
        export.read(read) for read in READS if "sequence" not in read
    ]


def test_sandbox_gets_the_real_schema_and_its_rules_back(export: Export) -> None:
    with sandbox() as new, sandbox(export.file) as box:
        assert box.sql(DEFINITIONS) == new.sql(DEFINITIONS)
        for read in (read for read in READS if "this_year" not in read):
            rows = [tuple(map(str, row)) for row in box.sql(read)]
            assert rows == [tuple(map(str, row)) for row in export.read(read)], read

        with contextlib.closing(box.connect()) as db:
            for wrong in [
                "UPDATE accounts SET balance = '-1' WHERE id = 1",
                "INSERT INTO tiers VALUES ('9.500', 'again')",
                "INSERT INTO notes VALUES ('gold', '100')",
            ]:
                with pytest.raises((ConstraintFailed, sqlite3.IntegrityError)):
                    db.execute(wrong)

    later = {**MIGRATIONS, "2": "DROP VIEW on_rich; ALTER TABLE accounts ADD COLUMN city TEXT"}
    with sandbox(export.file, later) as box:
        assert box.sql("SELECT count(*) FROM accounts WHERE city IS NULL") == [(4,)]


def test_import_takes_the_tables_of_an_export_and_not_its_views(
    export: Export, tmp_path: Path
) -> None:
    with node(tmp_path, MIGRATIONS):
        # An import cannot tell this table's column `_rowid_` from its rowid.
        outrigger(tmp_path, "import", str(export.file), "--without", 'the "rates" ')
        again = export_of(tmp_path)
    for name in ["tiers", "accounts", "notes", "own", "sorted", "total", "sqlite_sequence"]:
        assert again.read(f"SELECT * FROM {name}") == export.read(f"SELECT * FROM {name}")


def test_export_has_no_view_with_a_function_that_pythons_sqlite_lacks(tmp_path: Path) -> None:
    listed = "SELECT name, max(narg) FROM pragma_function_list WHERE type = 's' GROUP BY 1"
    with contextlib.closing(sqlite3.connect(":memory:")) as plain, sandbox() as box:
        known = dict(plain.execute(listed))
        lacking = [(name, count) for name, count in box.sql(listed) if name not in known]
    calls = {
        name: f"{name}({', '.join(['NULL'] * (count if count >= 0 else 3))})"
        for name, count in lacking
        if not name.startswith(("sqlite_", "outrigger_"))
    }
    views = "".join(
        f"CREATE VIEW of_{name} AS SELECT typeof({call}) AS x;" for name, call in calls.items()
    )
    with node(tmp_path, {"1": views}):
        export = export_of(tmp_path)
    assert "decimal_add" in calls
    assert export.read("SELECT name FROM sqlite_schema WHERE type = 'view'") == []


def test_plain_schema_is_exported_as_it_is(tmp_path: Path) -> None:
    plain = {
        "1": """CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT COLLATE NOCASE CHECK (name <> "x"), decimal AS (id / 10));
            CREATE INDEX by_name ON t (lower(name)) WHERE id > 0;
            CREATE VIEW v AS SELECT name, rank() OVER (ORDER BY id), max((SELECT 1 ORDER BY 1), 2), date('now') FROM t;
            CREATE TRIGGER a AFTER DELETE ON t BEGIN INSERT INTO v (name) VALUES (old.name); END;
            CREATE TRIGGER b INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (NULL, new.name); END"""
    }
    with node(tmp_path, plain):
        export = export_of(tmp_path)
    with sandbox(migrations=plain) as new:
        assert (export.notes, export.read(DEFINITIONS)) == ([], new.sql(DEFINITIONS))
    assert export.read("SELECT name FROM sqlite_schema WHERE name GLOB 'outrigger_*'") == [
        ("outrigger_migrations",)
    ]
