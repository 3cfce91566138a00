"""Migrations that are generated from models. Needs `outrigger` on the path."""

import re
import subprocess
import sys
import uuid
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa
from outrigger.alembic import _generate, main, next_migration
from outrigger.sqlalchemy import engine
from sqlalchemy.dialects import postgresql
from support.cluster import dev
from support.judge_postgres import Postgres

from outrigger import App, Sandbox


def test_alembic_writes_the_next_migration_and_keeps_what_it_does_not_know() -> None:
    models = sa.MetaData()
    item = sa.Table(
        "item",
        models,
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("name", sa.String, nullable=False, unique=True),
        sa.Column("price", sa.Numeric(10, 2), index=True),
    )
    first = (
        next_migration(App("test", {}), models)
        + """
        INSERT INTO item (name, price) VALUES ('tea', '9.990');
        CREATE VIRTUAL TABLE words USING fts5(name); CREATE INDEX lower_names ON item (lower(name));
        CREATE TRIGGER learn AFTER INSERT ON item BEGIN INSERT INTO words VALUES (new.name); END;"""
    )
    item.c.price.nullable = False  # SQLite cannot change that without a new table.
    item.append_column(sa.Column("note", sa.Text))
    second = next_migration(App("test", {"1": first}), models)
    app = App("test", {"1": first, "2": second})
    assert next_migration(app, models) == ""
    with Sandbox(app) as box:
        assert box.sql("SELECT name, price, note FROM item WHERE price < 100") == [
            ("tea", "9.99", None)
        ]
        kept = "SELECT count(*) FROM sqlite_schema WHERE name IN ('words', 'learn', 'lower_names', 'ix_item_price')"
        assert box.sql(kept) == [(4,)]


def test_rebuilt_table_keeps_its_clauses_and_views_and_gets_exact_money() -> None:
    first = """CREATE TABLE bank (id INTEGER PRIMARY KEY);
        CREATE TABLE account (id INTEGER PRIMARY KEY AUTOINCREMENT, mail TEXT COLLATE NOCASE, old INTEGER UNIQUE,
            balance NUMERIC(10, 2), CHECK (balance >= 0));
        CREATE VIEW mails AS SELECT mail FROM account; INSERT INTO account VALUES (1, 'Ann', 1, 119.10 - 119)"""
    earlier = {"1": first, "2": "-- outrigger: has run 1"}
    models = sa.MetaData()
    sa.Table("bank", models, sa.Column("id", sa.Integer, primary_key=True))
    sa.Table(
        "account",
        models,
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("mail", sa.Text, unique=True),
        sa.Column("old", sa.Integer, unique=True),
        sa.Column("balance", sa.Numeric(10, 2)),
        sa.Column("bank", sa.ForeignKey("bank.id")),
        sa.Index("lower_mails", sa.text("unicode_lower(mail)")),
    )
    second = next_migration(App("test", earlier), models)
    assert "--" not in second and all(
        it in second for it in ("AUTOINCREMENT", "balance >= 0", "lower_mails")
    ), second
    app = App("test", {**earlier, "3": second})
    assert (third := next_migration(app, models)) == "", second + third
    with Sandbox(app) as box:
        assert box.sql(
            "SELECT balance FROM account JOIN mails USING (mail) WHERE account.mail = 'ANN'"
        ) == [("0.10",)]


def test_rebuilt_table_keeps_its_counter_its_cascade_and_the_collation_of_an_index() -> None:
    first = """CREATE TABLE team (id INTEGER PRIMARY KEY);
        CREATE TABLE user (id INTEGER PRIMARY KEY AUTOINCREMENT, mail TEXT, old TEXT, team INTEGER REFERENCES team (id) ON DELETE CASCADE);
        CREATE UNIQUE INDEX mails ON user (mail COLLATE NOCASE);
        INSERT INTO team VALUES (1); INSERT INTO user (mail, team) VALUES ('a', 1), ('b', 1); DELETE FROM user WHERE id = 2"""
    models = sa.MetaData()
    sa.Table("team", models, sa.Column("id", sa.Integer, primary_key=True))
    sa.Table(
        "user",
        models,
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("mail", sa.Text),
        sa.Column("team", sa.ForeignKey("team.id")),
        sa.Index("mails", "mail", unique=True),
    )
    second = next_migration(App("test", {"1": first}), models)
    third = "INSERT OR IGNORE INTO user (mail) VALUES ('c'), ('A')"
    with Sandbox(App("test", {"1": first, "2": second, "3": third})) as box:
        assert box.sql("SELECT id, mail FROM user ORDER BY id") == [(1, "a"), (3, "c")], second
        assert box.sql("SELECT on_delete FROM pragma_foreign_key_list('user')") == [("CASCADE",)]


def test_new_column_gets_the_default_of_its_model_and_a_loss_is_named() -> None:
    first = {
        "1": "CREATE TABLE post (id INTEGER PRIMARY KEY, old TEXT); INSERT INTO post VALUES (1, 'a'); CREATE TABLE other (a)"
    }
    post = sa.Table(
        "post",
        sa.MetaData(),
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("title", sa.Text, nullable=False, default="it's :new"),
        sa.Column("price", sa.Numeric(10, 2), nullable=False, default=Decimal("0.00")),
    )
    second = next_migration(App("test", first), post.metadata)
    assert "post.old is dropped" in second and "other has no model" in second
    with Sandbox(App("test", {**first, "2": without_stops(second)})) as box:
        assert box.sql("SELECT * FROM post") == [(1, "it's :new", "0.00")]


def app_with(*migrations: str) -> App:
    return App("test", {str(at): it for at, it in enumerate(migrations, 1)})


def models_with(*parts: Any, **options: Any) -> sa.MetaData:
    return sa.Table("t", sa.MetaData(), *parts, **options).metadata


def key(kind: Any = sa.Integer) -> sa.Column[Any]:
    return sa.Column("id", kind, primary_key=True)


def rows_after(select: str, *migrations: str) -> list[tuple[Any, ...]]:
    with Sandbox(app_with(*migrations)) as box:
        return box.sql(select)


def without_stops(migration: str) -> str:
    return re.sub(r"INSERT INTO _stops .*(\n    FROM .*)?;\n", "", migration)


def test_date_and_text_keep_their_days_as_times() -> None:
    """Alembic's CAST made 2026 of each."""
    first = """CREATE TABLE t (a DATE, b VARCHAR, c VARCHAR);
        INSERT INTO t VALUES ('2026-03-17', '2026-03-17T09:30', 'true')"""
    models = models_with(
        sa.Column("a", sa.DateTime), sa.Column("b", sa.DateTime), sa.Column("c", sa.Boolean)
    )
    with Sandbox(app_with(first)) as box:
        box.upgrade(app_with(first, next_migration(app_with(first), models)))
        [row] = box.sql("SELECT * FROM t")
    assert row == ("2026-03-17 00:00:00.000000", "2026-03-17 09:30:00.000000", 1)


class Cents(sa.TypeDecorator[Decimal]):
    impl, cache_ok = sa.Integer, True

    def process_result_value(self, value: Any, dialect: Any) -> Decimal:
        return Decimal(value) / 100


@pytest.mark.parametrize(
    ("old", "value", "new", "reason", "decided"),
    [
        (sa.Numeric(9, 3), "'1.005'", sa.Numeric(9, 2), "does not fit", "1.01"),
        (sa.Enum("new", "old"), "'old'", sa.Enum("new", "due"), "does not fit", "old"),
        (sa.Numeric, "'1.005'", sa.Numeric(9, 2), "does not fit", "1.01"),
        (sa.String, "'old'", sa.Enum("new", "due"), "does not fit", "old"),
        (Cents, "910", sa.Numeric(9, 2), "no conversion", "910.00"),
    ],
)
def test_lossy_change_of_a_type_stops_until_a_person_has_decided(
    old: Any, value: str, new: Any, reason: str, decided: str
) -> None:
    first = next_migration(app_with(), models_with(sa.Column("a", old)))
    first += f"INSERT INTO t VALUES ({value})"
    second = next_migration(app_with(first), models_with(sa.Column("a", new)))
    with Sandbox(app_with(first)) as box:
        with pytest.raises(RuntimeError, match=f"t.a changes .*{reason}"):
            box.upgrade(app_with(first, second))
        box.upgrade(app_with(first, without_stops(second)))
        assert box.sql("SELECT a FROM t") == [(decided,)]


@pytest.mark.parametrize(
    ("more", "reason"),
    [
        ("INSERT INTO t VALUES (1, 'a')", "t.old is dropped"),
        ("CREATE TABLE other AS SELECT 1", "other has no model"),
        ("CREATE VIEW olds AS SELECT old FROM t", "the view olds would no longer work"),
        ("CREATE TRIGGER a AFTER DELETE ON t BEGIN SELECT old.old; END", "a trigger of t would"),
        ("CREATE VIRTUAL TABLE s USING fts5(old, content = t)", "the search s would"),
    ],
)
def test_drop_stops_at_data_and_at_its_users(more: str, reason: str) -> None:
    first = f"CREATE TABLE t (id INTEGER PRIMARY KEY, old TEXT); {more}"
    with pytest.raises(RuntimeError, match=reason):
        Sandbox(app_with(first, next_migration(app_with(first), models_with(key()))))


def test_change_of_a_type_stops_at_a_view_that_was_written_for_the_old_type() -> None:
    """The view still ran, and found no row."""
    first = "CREATE TABLE t (a VARCHAR); CREATE VIEW paid AS SELECT * FROM t WHERE a = 'true'"
    second = next_migration(app_with(first), models_with(sa.Column("a", sa.Boolean)))
    with pytest.raises(RuntimeError, match="the view paid was written for the old type of t.a"):
        Sandbox(app_with(first, second))


def test_unique_constraint_that_would_let_nulls_repeat_is_refused() -> None:
    unique = sa.UniqueConstraint("a", postgresql_nulls_not_distinct=True)
    with pytest.raises(TypeError, match="coalesce"):
        next_migration(app_with(), models_with(sa.Column("a", sa.Integer), unique))


NOTES = """CREATE TABLE t (id VARCHAR NOT NULL PRIMARY KEY, n INTEGER, word VARCHAR);
    CREATE VIRTUAL TABLE s USING fts5(word{});
    CREATE TRIGGER added AFTER INSERT ON t BEGIN
        INSERT INTO s (rowid, word) VALUES (new.rowid, new.word); END;
    INSERT INTO t (rowid, id, n, word) VALUES (2, 'b', 7, 'banana'), (3, 'c', 2, 'cherry')"""


@pytest.mark.parametrize("new_key", ["id", "n", "added"])
def test_search_finds_the_same_rows_after_a_rebuild(new_key: str) -> None:
    """The new table had other rowids, so a search for banana found cherry."""
    first = NOTES.format(", content = 't'")
    models = models_with(
        sa.Column("id", sa.String),
        *(sa.Column(it, sa.Integer) for it in sorted({"n", new_key} - {"id"})),
        sa.Column("word", sa.String, nullable=False),
        sa.PrimaryKeyConstraint(new_key),
    )
    found = "SELECT t.word FROM s JOIN t ON t.rowid = s.rowid WHERE s MATCH 'banana'"
    assert rows_after(found, first, next_migration(app_with(first), models)) == [("banana",)]


def test_new_rowids_stop_at_a_search_that_cannot_fill_itself() -> None:
    first = NOTES.format("")
    columns = sa.Column("id", sa.String), sa.Column("n", sa.Integer), sa.Column("word", sa.String)
    second = next_migration(app_with(first), models_with(*columns, sa.PrimaryKeyConstraint("n")))
    with pytest.raises(RuntimeError, match="the search s refers to rowids"):
        Sandbox(app_with(first, second))


def test_new_key_invents_no_number_and_a_new_constraint_drops_no_row() -> None:
    first = "CREATE TABLE t (id INTEGER); INSERT INTO t VALUES (1), (1), (NULL)"
    unique = sa.UniqueConstraint("id", sqlite_on_conflict="REPLACE")
    cases = {"has NULL": models_with(key()), "UNIQUE": models_with(sa.Column("id", sa.INT), unique)}
    for reason, models in cases.items():
        with pytest.raises(RuntimeError, match=reason):
            Sandbox(app_with(first, next_migration(app_with(first), models)))


def test_table_with_a_generated_column_is_rebuilt() -> None:
    """The copy named that column, which SQLite refuses."""
    first = (
        "CREATE TABLE t (boxes INTEGER, pieces INTEGER AS (boxes * 12)); INSERT INTO t VALUES (2)"
    )
    models = models_with(
        sa.Column("boxes", sa.Integer, nullable=False),
        sa.Column("pieces", sa.Integer, sa.Computed("boxes * 12")),
    )
    second = next_migration(app_with(first), models)
    assert rows_after("SELECT * FROM t", first, second) == [(2, 24)]


def test_rules_follow_the_model_and_those_written_by_hand_stay() -> None:
    def models(*more: Any, default: str | None = None) -> sa.MetaData:
        columns = sa.Column("a", sa.Integer, server_default=default), sa.Column("b", sa.Integer)
        return models_with(*columns, *more)

    first = next_migration(
        app_with(),
        models(
            sa.CheckConstraint("a > 0"),
            sa.UniqueConstraint("a"),
            sa.Index("some", "b", unique=True, sqlite_where=sa.text("b > 9")),
            sa.Index("sums", sa.text("a + b")),
            default="1",
        ),
    ).replace("b INTEGER", "b INTEGER DEFAULT 5 CHECK (b <> 6)")
    second = next_migration(app_with(first), models(sa.Index("some", "b", unique=True)))
    third = """INSERT OR IGNORE INTO t VALUES (0, 1), (0, 2), (7, 2), (8, 6);
        INSERT INTO t DEFAULT VALUES; CREATE INDEX sums ON t (a)"""
    assert rows_after("SELECT * FROM t", first, second, third) == [(0, 1), (0, 2), (None, 5)]


def test_node_takes_a_migration_in_which_the_model_gives_up_a_uniqueness(tmp_path: Path) -> None:
    """A sandbox is not checked for losses."""
    before = models_with(
        key(),
        sa.Column("mail", sa.Text, unique=True),
        sa.Column("nick", sa.Text(collation="NOCASE"), unique=True),
        sa.Column("code", sa.Text, unique=True),
        sa.Column("old", sa.Text),
        sa.Index("olds", sa.text("length(old)"), unique=True),
    )
    after = models_with(
        sa.Column("id", sa.Integer),
        sa.Column("mail", sa.Text),
        sa.Column("nick", sa.Text, unique=True),
        sa.Column("code", sa.Text, unique=True),
    )
    first = next_migration(app_with(), before).replace("/* model */ (length", "(length")
    first += "INSERT INTO t (id, mail) VALUES (1, 'ann');"
    second = next_migration(app_with(first), after)
    drops = re.findall("-- outrigger: drops (.*)", second)
    assert sorted(drops) == ["t(id)", "t(mail)", "t(nick)"], second

    def install(*migrations: str) -> Path:
        app = f"App('test', {dict(zip('12', migrations))!r})"
        (program := tmp_path / "app.py").write_text(f"from outrigger import App\n{app}.run()")
        return program

    with dev(tmp_path, install(first)):
        install(first, second)
        subprocess.run(["outrigger", "upgrade", f"--data={tmp_path / 'data'}"], check=True)


def test_changed_check_replaces_that_of_an_earlier_release() -> None:
    first = "CREATE TABLE t (a INTEGER, CHECK (a > 0))"
    models = models_with(sa.Column("a", sa.Integer), sa.CheckConstraint("a >= 0"))
    second = next_migration(app_with(first), models)
    assert "Look at this: t loses CHECK (a > 0)" in second
    third = "INSERT OR IGNORE INTO t VALUES (0), (-1)"
    assert rows_after("SELECT * FROM t", first, second, third) == [(0,)]


WRITTEN = """CREATE TABLE parent (id INTEGER PRIMARY KEY AUTOINCREMENT);
    CREATE TABLE "T" ( -- A comment, with a comma (and a bracket.
        [id] TEXT CONSTRAINT named PRIMARY KEY ON CONFLICT FAIL,
        "a ""b" INT DEFAULT -1 CONSTRAINT small CHECK(("a ""b")!=9) NOT NULL,
        parent INTEGER REFERENCES parent ON DELETE SET NULL NOT DEFERRABLE,
        mail TEXT COLLATE NOCASE UNIQUE DEFAULT 'it''s' CHECK (mail <> ''),
        at DATETIME DEFAULT (datetime('now')), is_new BOOLEAN DEFAULT TRUE, anything,
        price DECIMAL_TEXT(9, 2) COLLATE decimal DEFAULT '0.00', state VARCHAR(3),
        twice INTEGER AS (parent * 2) STORED
    ) WITHOUT ROWID;
    CREATE UNIQUE INDEX mails ON t (mail COLLATE BINARY DESC) WHERE is_new;
    CREATE INDEX lengths ON t (length(mail));
    CREATE VIEW ids AS SELECT id FROM t"""


def written_models(*more: Any) -> sa.MetaData:
    models = models_with(
        key(sa.Text),
        sa.Column('a "b', sa.Integer, nullable=False, server_default="-1"),
        sa.Column("parent", sa.ForeignKey("parent.id")),
        sa.Column("mail", sa.Text, unique=True),
        sa.Column("at", sa.DateTime, server_default=sa.func.now()),
        sa.Column("is_new", sa.Boolean, server_default="true"),
        sa.Column("anything", sa.Integer),
        sa.Column("price", sa.Numeric(9, 2), server_default="0"),
        sa.Column("state", sa.Enum("new", "old")),
        sa.Column("twice", sa.Integer),
        sa.CheckConstraint('"a ""b" <> 9'),
        sa.Index("mails", "mail", unique=True),
        *more,
    )
    sa.Table("parent", models, key())
    return models


def test_unchanged_models_give_no_migration_whoever_has_written_the_tables() -> None:
    assert next_migration(app_with(WRITTEN), written_models()) == ""
    with Sandbox(app_with()) as box, engine(box).begin() as connection:
        written_models().create_all(connection)
        created = connection.exec_driver_sql(
            "SELECT sql FROM sqlite_schema WHERE tbl_name IN ('t', 'parent') AND sql NOT NULL"
        )
        first = ";".join(created.scalars())
    assert next_migration(app_with(first), written_models()) == ""


def test_rebuilt_table_keeps_each_clause_that_was_written_by_hand() -> None:
    models = written_models(sa.UniqueConstraint("state"))
    second = next_migration(app_with(WRITTEN), models)
    clauses = ["ON CONFLICT FAIL", "SET NULL NOT DEFERRABLE", "COLLATE NOCASE", "'it''s'", "STORED"]
    clauses += ["mail <> ''", "WITHOUT ROWID", "BINARY DESC) WHERE is_new", "length(mail)"]
    assert [it for it in clauses if it not in second] == [] and "--" not in second
    assert next_migration(app_with(WRITTEN, second), models) == ""


def test_command_names_what_only_the_table_has(monkeypatch: Any, capsys: Any) -> None:
    program = sys.modules[__name__]
    monkeypatch.setattr(program, "APP", app_with(WRITTEN), raising=False)
    monkeypatch.setattr(program, "MODELS", written_models(), raising=False)
    monkeypatch.setattr(sys, "argv", ["", f"{__name__}:APP", f"{__name__}:MODELS"])
    main()
    printed = capsys.readouterr()
    assert printed.out == "" and "T.mail keeps CHECK (mail <> '')" in printed.err


def test_models_for_postgresql_give_tables_that_work() -> None:
    models = models_with(
        key(sa.BigInteger),
        sa.Column("is_paid", sa.Boolean, server_default="false"),
        sa.Column("token", postgresql.UUID),
        sa.Index("some", "token", unique=True, postgresql_where=sa.text("is_paid")),
    )
    first = next_migration(app_with(), models)
    assert "Look at this: the index some has postgresql_where" in first
    assert rows_after("SELECT * FROM t", first, "INSERT INTO t DEFAULT VALUES") == [(1, 0, None)]
    assert next_migration(app_with(first), models) == ""


def test_existing_rows_get_a_default_as_the_model_would_store_it() -> None:
    first = "CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1)"
    defaults: list[tuple[Any, Any]] = [
        (sa.LargeBinary, b"a"),
        (sa.JSON, {"a": 1}),
        (sa.Boolean, True),
        (sa.Float, -0.5),
        (sa.Numeric(9, 2), Decimal("0.125")),
    ]
    columns = [sa.Column(f"c{at}", kind, default=it) for at, (kind, it) in enumerate(defaults)]
    second = next_migration(app_with(first), models_with(key(), *columns))
    assert rows_after("SELECT * FROM t", first, second) == [(1, b"a", '{"a": 1}', 1, -0.5, "0.13")]


def test_new_column_whose_default_only_python_computes_stops_with_a_recipe() -> None:
    first = "CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1), (2)"

    def second(**more: Any) -> str:
        token = sa.Column("token", sa.Uuid, nullable=False, default=uuid.uuid4, **more)
        return next_migration(app_with(first), models_with(key(), token))

    with pytest.raises(RuntimeError, match="server_default") as stop:
        rows_after("SELECT 1", first, second())
    [recipe] = re.findall(r'text\("(.*?)"\)', str(stop.value))
    filled = second(server_default=sa.text(recipe))
    tokens = rows_after("SELECT token FROM t", first, filled)
    assert len({uuid.UUID(it) for (it,) in tokens if uuid.UUID(it).hex == it}) == 2


@pytest.mark.parametrize("is_by_hand", [False, True])
def test_index_on_lower_of_an_earlier_release_follows_the_queries(is_by_hand: bool) -> None:
    mail = sa.Column("mail", sa.Text)
    models = models_with(key(), mail, sa.Index("mails", sa.func.lower(mail), unique=True))
    first = next_migration(app_with(), models).replace("unicode_lower", "lower")
    first = first.replace("/* model */", "") if is_by_hand else first
    app = app_with(first, next_migration(app_with(first), models))
    assert next_migration(app, models) == ""
    with Sandbox(app) as box:
        query = sa.select(mail).where(sa.func.lower(mail) == "jü")
        sql = query.compile(engine(box), compile_kwargs={"literal_binds": True})
        assert "unicode_lower" in str(sql)
        assert "SEARCH" in str(box.sql(f"EXPLAIN QUERY PLAN {sql}"))


def test_index_whose_text_has_lower_is_refused() -> None:
    index = sa.Index("mails", sa.text("LOWER(mail)"), unique=True)
    with pytest.raises(TypeError, match="unicode_lower"):
        next_migration(app_with(), models_with(key(), sa.Column("mail", sa.Text), index))


def test_sqlalchemy_reflects_a_generated_table() -> None:
    first = next_migration(app_with(), written_models())
    with Sandbox(app_with(first)) as box, engine(box).connect() as connection:
        found = sa.inspect(connection)
        assert [it["column_names"] for it in found.get_unique_constraints("t")] == [["mail"]]
        checks = [it["sqltext"] for it in found.get_check_constraints("t")]
        assert '"a ""b" <> 9' in checks and "price > '-1e7' AND price < '1e7'" in checks
        columns = {it["name"]: (str(it["type"]), it["default"]) for it in found.get_columns("t")}
        assert columns["is_new"] == ("BOOLEAN", "1") and columns["at"][0] == "DATETIME"


def test_formulas_of_an_earlier_release_give_no_migration() -> None:
    first = """CREATE TABLE t (price DECIMAL_TEXT(9, 2) COLLATE decimal, n INTEGER,
        total DECIMAL_TEXT(9, 2) COLLATE decimal
            GENERATED ALWAYS AS ((CAST(decimal_mul(price, n) AS TEXT) COLLATE decimal)),
        CHECK (price >= '0.50'))"""
    price, n = sa.Column("price", sa.Numeric(9, 2)), sa.Column("n", sa.Integer)
    total = sa.Column("total", sa.Numeric(9, 2), sa.Computed(price * n))
    models = models_with(price, n, total, sa.CheckConstraint(price >= Decimal("0.50")))
    assert next_migration(app_with(first), models) == ""


def spelled_out(sql: str) -> str:
    """Returns a computed amount as release 0.1.22 has written it."""
    return f"(CAST({sql} AS TEXT) COLLATE decimal)"


SUM = spelled_out("decimal_add(price, n)")
WHOLE = "decimal_round(price, 0)"


@pytest.mark.parametrize(
    ("written", "same", "other"),
    [
        (f"{SUM} > 0", lambda a, n: a + n > 0, lambda a, n: a - n > 0),
        (
            spelled_out(f"decimal_add(decimal_mul(({SUM}), 2), 0)") + " > 0",
            lambda a, n: (a + n) * 2 > 0,
            lambda a, n: a + n * 2 > 0,
        ),
        (
            spelled_out("decimal_div(n, 2)") + " < price",
            lambda a, n: n / 2 < a,
            lambda a, n: n // 2 < a,
        ),
        (
            "price = " + spelled_out("decimal_round(price, 1)"),
            lambda a, n: a == sa.func.round(a, 1),
            lambda a, n: a == sa.func.round(a, 2),
        ),
        (
            spelled_out(f"decimal_add(decimal_sub({WHOLE}, decimal_cmp({WHOLE}, price) > 0), 0)")
            + " > 0",
            lambda a, n: sa.func.floor(a) > 0,
            lambda a, n: sa.func.ceil(a) > 0,
        ),
    ],
)
def test_check_with_decimal_functions_changes_only_with_its_model(
    written: str, same: Any, other: Any
) -> None:
    first = (
        "CREATE TABLE t (price DECIMAL_TEXT COLLATE decimal, n INTEGER, "
        f"/* model */ CHECK ({written}))"
    )

    def migration(condition: Any, *earlier: str) -> str:
        price, n = sa.Column("price", sa.Numeric), sa.Column("n", sa.Integer)
        models = models_with(price, n, sa.CheckConstraint(condition(price, n)))
        return next_migration(app_with(*earlier), models)

    assert migration(same, first) == ""
    second = migration(other, first)
    assert "CREATE TABLE" in second and "AS TEXT" not in second
    assert migration(other, first, second) == ""


def test_index_with_decimal_functions_is_created_again_for_the_statements_of_today() -> None:
    first = f"""CREATE TABLE t (price DECIMAL_TEXT COLLATE decimal, n INTEGER);
        CREATE INDEX sums ON t /* model */ ({SUM});
        CREATE INDEX dear ON t /* model */ (n) WHERE price > '9.50';"""
    price, n = sa.Column("price", sa.Numeric), sa.Column("n", sa.Integer)
    dear = sa.Index("dear", n, sqlite_where=price > Decimal("9.50"))
    models = models_with(price, n, sa.Index("sums", price + n), dear)

    second = next_migration(app_with(first), models)
    assert re.findall(r"(DROP|CREATE) (\w+ \w+)", second) == [
        ("DROP", "INDEX sums"),
        ("CREATE", "INDEX sums"),
    ]
    assert next_migration(app_with(first, second), models) == ""


def test_wrong_formula_is_refused_only_in_a_table_that_is_written() -> None:
    first = "CREATE TABLE t (a DATE, CHECK (a + 2 > 1))"
    models = models_with(sa.Column("a", sa.Date), sa.CheckConstraint("a + 2 > 1"))
    assert next_migration(app_with(first), models) == ""
    with pytest.raises(TypeError, match="for a number"):
        next_migration(app_with(), models)


def id_after_a_deletion(db: sa.Connection, table: sa.Table) -> Any:
    for _ in range(2):
        db.execute(table.insert())
    db.execute(table.delete().where(table.c.id == 2))
    return db.execute(table.insert()).inserted_primary_key


@pytest.mark.parametrize("kind", [sa.Integer, sa.BigInteger, sa.SmallInteger])
def test_new_table_gives_no_id_out_twice(kind: Any, postgres: Postgres) -> None:
    models = models_with(key(kind), sa.PrimaryKeyConstraint("id", name="named"))
    with sa.create_engine(
        postgres.url(postgres.new_database()), poolclass=sa.NullPool
    ).begin() as db:
        models.create_all(db)
        expected = id_after_a_deletion(db, models.tables["t"])

    app = app_with(first := next_migration(app_with(), models))
    assert "CONSTRAINT named" in first and _generate(app, models) == ("", [])
    with Sandbox(app) as box, engine(box).connect() as db:
        assert id_after_a_deletion(db, models.tables["t"]) == expected


def test_create_all_gives_no_id_out_twice() -> None:
    models = models_with(key())
    with Sandbox(app_with()) as box, engine(box).connect() as db:
        models.create_all(db)
        assert id_after_a_deletion(db, models.tables["t"]) == (3,)


@pytest.mark.parametrize(
    "models",
    [
        models_with(key(sa.Text)),
        models_with(key(), sa.Column("other", sa.Integer, primary_key=True)),
        models_with(sa.Column("id", sa.Integer, primary_key=True, autoincrement=False)),
        models_with(key(), sqlite_with_rowid=False),
        models_with(key(), sqlite_autoincrement=False),
    ],
)
def test_key_that_does_not_count_gets_no_counter(models: sa.MetaData) -> None:
    first = next_migration(app_with(), models)
    assert "AUTOINCREMENT" not in first and _generate(app_with(first), models) == ("", [])


@pytest.mark.parametrize(
    "columns", ["id INTEGER NOT NULL, PRIMARY KEY (id)", "id INTEGER PRIMARY KEY"]
)
def test_existing_table_gets_the_counter_only_with_a_rebuild(columns: str) -> None:
    first = f"CREATE TABLE t (note TEXT, {columns}); INSERT INTO t VALUES ('a', 7)"
    sql, [note] = _generate(app_with(first), models_with(key(), sa.Column("note", sa.Text)))
    assert sql == "" and '{"sqlite_autoincrement": True}' in note

    for models in (
        models_with(key(), sa.Column("note", sa.Text), sqlite_autoincrement=True),
        models_with(key(), sa.Column("note", sa.Text, nullable=False)),
    ):
        second, notes = _generate(app_with(first), models)
        assert notes == [] and _generate(app_with(first, second), models) == ("", [])
        third = "DELETE FROM t; INSERT INTO t (note) VALUES ('b')"
        assert rows_after("SELECT id FROM t", first, second, third) == [(8,)]


def test_key_that_becomes_a_text_loses_its_counter() -> None:
    first = next_migration(app_with(), models_with(key())) + "INSERT INTO t VALUES (7)"
    second = next_migration(app_with(first), models_with(key(sa.Text)))
    assert rows_after("SELECT id FROM t", first, second) == [("7",)]


def test_generator_reads_what_the_author_has_written() -> None:
    """The node rewrites the type, the check and the trigger."""
    check, trigger = (
        "CHECK (price + 1 > 0)",
        "WHEN new.price + 1 > 9 BEGIN SELECT 1; END",
    )
    models = models_with(key(), sa.Column("price", sa.Numeric(10, 2)))
    first = next_migration(app_with(), models).replace("PRIMARY KEY", f"{check}, PRIMARY KEY")
    first = first.replace("DECIMAL_TEXT(10, 2) COLLATE decimal", "NUMERIC(10, 2)")
    first += f"CREATE TRIGGER dear AFTER INSERT ON t {trigger}; INSERT INTO t VALUES (1, '0.10')"
    assert next_migration(app_with(first), models) == ""

    models.tables["t"].c.price.nullable = False
    second = next_migration(app_with(first), models)
    assert check in second and trigger in second and "outrigger_" not in second
    assert rows_after("SELECT price FROM t", first, second) == [("0.10",)]


def priced(kind: Any, *more: Any, nullable: bool = True) -> sa.MetaData:
    price = sa.Column("price", kind, nullable=nullable)
    return models_with(key(), price, *more, sqlite_autoincrement=False)


@pytest.mark.parametrize("options", ["", "STRICT"])
@pytest.mark.parametrize(
    ("written", "kind"),
    [
        ("NUMERIC(12, 2)", sa.Numeric(12, 2)),
        ("decimal(12,2) COLLATE decimal", sa.Numeric(12, 2)),
        ("NUMERIC(12)", sa.Numeric(12)),
        ("NUMERIC", sa.Numeric()),
    ],
)
def test_numeric_that_was_written_by_hand_is_that_of_the_model(
    written: str, kind: Any, options: str
) -> None:
    first = f"CREATE TABLE t (id INTEGER PRIMARY KEY, price {written}) {options};"
    first += "INSERT INTO t VALUES (1, '9.125')"
    assert _generate(app_with(first), priced(kind)) == ("", [])

    later = "INSERT INTO t (id, price) VALUES (2, '10.125')"
    expected = rows_after("SELECT price FROM t ORDER BY 1", first, later)
    for models in (priced(kind, nullable=False), priced(kind, sa.Column("vat", kind))):
        second = next_migration(app_with(first), models)
        assert _generate(app_with(first, second), models) == ("", [])
        assert rows_after("SELECT price FROM t ORDER BY 1", first, second, later) == expected
        if kind.precision:
            with pytest.raises(RuntimeError, match="CHECK"):
                rows_after("SELECT 1", first, second, "UPDATE t SET price = 1e12")


@pytest.mark.parametrize("options", ["", "STRICT"])
@pytest.mark.parametrize("kind", [sa.Numeric(14, 2), sa.Numeric()])
def test_wider_numeric_loses_the_limit_of_the_type_that_was_written_by_hand(
    kind: Any, options: str
) -> None:
    first = f"CREATE TABLE t (id INTEGER PRIMARY KEY, price NUMERIC(4, 2)) {options}"
    second = next_migration(app_with(first), priced(kind))
    third = "INSERT INTO t VALUES (1, '100.25')"
    assert rows_after("SELECT price FROM t", first, second, third) == [("100.25",)]


@pytest.mark.parametrize("kind", [sa.Text(), sa.Text(collation="decimal")])
def test_amount_of_a_strict_table_stays_as_it_is_beside_a_model_with_a_text(kind: Any) -> None:
    first = "CREATE TABLE t (id INTEGER PRIMARY KEY, price NUMERIC(4, 2)) STRICT"
    assert next_migration(app_with(first), priced(kind)) == ""

    second = next_migration(app_with(first), priced(kind, nullable=False))
    third = "INSERT INTO t VALUES (1, '1.255')"
    assert rows_after("SELECT price FROM t", first, second, third) == [("1.26",)]
