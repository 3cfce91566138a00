"""Migrations that are generated from models. Needs `outrigger` on the path."""

from decimal import Decimal

import sqlalchemy as sa
from outrigger.alembic import next_migration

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
        next_migration(App("test", {}, times="sqlite"), models)
        + """
        INSERT INTO item (name, price) VALUES ('tea', '9.990');
        CREATE VIRTUAL TABLE words USING fts5(name); CREATE INDEX lower_names ON item (lower(name));
        CREATE TRIGGER learn AFTER INSERT ON item BEGIN INSERT INTO words VALUES (new.name); END;"""
    )
    item.c.price.nullable = False  # SQLite cannot change that without a new table.
    item.append_column(sa.Column("note", sa.Text))
    second = next_migration(App("test", {"1": first}, times="sqlite"), models)
    app = App("test", {"1": first, "2": second}, times="sqlite")
    assert next_migration(app, models) == ""
    with Sandbox(app) as box:
        assert box.sql("SELECT name, price, note FROM item WHERE price < 100") == [
            ("tea", "9.990", None)
        ]
        kept = "SELECT count(*) FROM sqlite_schema WHERE name IN ('words', 'learn', 'lower_names', 'ix_item_price')"
        assert box.sql(kept) == [(4,)]


def test_rebuilt_table_keeps_its_clauses_and_views_and_gets_exact_money() -> None:
    first = """CREATE TABLE bank (id INTEGER PRIMARY KEY);
        CREATE TABLE account (id INTEGER PRIMARY KEY AUTOINCREMENT, mail TEXT COLLATE NOCASE, old INTEGER UNIQUE,
            balance NUMERIC(10, 2), CHECK (balance >= 0));
        CREATE VIEW mails AS SELECT mail FROM account; INSERT INTO account VALUES (1, 'Ann', 1, 119.10 - 119)"""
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
        sa.Index("lower_mails", sa.text("lower(mail)")),
    )
    second = next_migration(App("test", {"1": first}, times="sqlite"), models)
    assert "--" not in second and all(
        it in second for it in ("AUTOINCREMENT", "balance >= 0", "lower_mails")
    ), second
    app = App("test", {"1": first, "2": second}, times="sqlite")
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
    second = next_migration(App("test", {"1": first}, times="sqlite"), models)
    third = "INSERT OR IGNORE INTO user (mail) VALUES ('c'), ('A')"
    with Sandbox(App("test", {"1": first, "2": second, "3": third}, times="sqlite")) as box:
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
    second = next_migration(App("test", first, times="sqlite"), post.metadata)
    assert "post.old is dropped" in second and "other has no model" in second
    with Sandbox(App("test", {**first, "2": second}, times="sqlite")) as box:
        assert box.sql("SELECT * FROM post") == [(1, "it's :new", "0.00")]
