"""Tells Alembic what it would lose when it rebuilds a table, because SQLAlchemy does not reflect it."""

from __future__ import annotations

import itertools
from typing import Any

import sqlalchemy as sa

from ._parameters import tokens

# What a rebuilt table must still have.
_CLAUSES = ("COLLATE", "CHECK", "AUTOINCREMENT", "CONFLICT", "DEFERRABLE", "STRICT", "WITHOUT", "CASCADE")


def name_of(constraint: Any, table: str) -> str:
    """Alembic copies, adds and drops only constraints that have a name."""
    prefix = "fk" if isinstance(constraint, sa.ForeignKeyConstraint) else "uq"
    return "_".join([prefix, table, *constraint.columns.keys()])


def _words(connection: sa.Connection, table: str) -> list[str]:
    sql = connection.exec_driver_sql("SELECT sql FROM sqlite_schema WHERE name = ?", (table,)).scalar_one()
    return [it[0] for it in tokens(sql)]


def clauses(connection: sa.Connection, table: str) -> dict[str, int]:
    words = [it.upper() for it in _words(connection, table)]
    return {it: words.count(it) for it in _CLAUSES}


def reflect(connection: sa.Connection, name: str) -> sa.Table:
    """Returns a table with its collations, and with a name for each constraint."""
    words = _words(connection, name)
    counts = "AUTOINCREMENT" in map(str.upper, words)
    table = sa.Table(name, sa.MetaData(), autoload_with=connection, sqlite_autoincrement=counts)
    depth, column = 0, None
    for word, following in itertools.pairwise(words):
        depth += (word == "(") - (word == ")")
        if depth == 1 and word in ("(", ","):
            column = table.c.get(following.strip("\"`[]'"))
        elif depth == 1 and word.upper() == "COLLATE" and column is not None and isinstance(column.type, sa.String):
            column.type.collation = following.strip("\"`[]'")
    checks = sorted((it for it in table.constraints if isinstance(it, sa.CheckConstraint)), key=lambda it: str(it.sqltext))
    for number, check in enumerate(checks, 1):
        while not check.name or [it.name for it in checks].count(check.name) > 1:
            check.name, number = f"ck_{name}_{number}", number + 1
    for it in table.constraints:
        if isinstance(it, (sa.ForeignKeyConstraint, sa.UniqueConstraint)) and not it.name:
            it.name = name_of(it, name)
    # SQLAlchemy does not see them where a column has its own REFERENCES.
    actions = """SELECT "from", "table", nullif(on_delete, 'NO ACTION'), nullif(on_update, 'NO ACTION') FROM pragma_foreign_key_list(?)"""
    for own, parent, on_delete, on_update in connection.exec_driver_sql(actions, (name,)).all():
        for key in table.foreign_key_constraints:
            if key.columns.keys() == [own] and key.referred_table.name == parent:
                key.ondelete, key.onupdate = on_delete, on_update
                key.elements[0].ondelete, key.elements[0].onupdate = on_delete, on_update
    return table


def ordered_indexes(connection: sa.Connection, table: str) -> dict[str, str]:
    """Returns the statement of each index that names a collation or a direction."""
    indexes = "SELECT name, sql FROM sqlite_schema WHERE type = 'index' AND tbl_name = ? AND sql NOT NULL"
    return {name: sql for name, sql in connection.exec_driver_sql(indexes, (table,))
            if {"COLLATE", "DESC"} & {it[0].upper() for it in tokens(sql)}}


def with_counter(statements: list[str], table: str) -> list[str]:
    """Lets a new table go on with the AUTOINCREMENT of the one that it replaces. It would use deleted ids again."""
    for at, statement in enumerate(statements):
        words = [it[0].strip('"') for it in tokens(statement)]
        if words[:2] == ["CREATE", "TABLE"] and "AUTOINCREMENT" in words:
            new, old = (it.replace("'", "''") for it in (words[2], table))
            count = f"INSERT INTO sqlite_sequence SELECT '{new}', seq FROM sqlite_sequence WHERE name = '{old}';"
            return [*statements[:at + 1], count, *statements[at + 1:]]
    return statements


def floats(connection: sa.Connection, table: sa.Table) -> list[str]:
    """Returns the columns of the type `Numeric` that another driver has created."""
    plain = "SELECT name FROM pragma_table_info(?) WHERE type LIKE 'NUMERIC%' OR type LIKE 'DECIMAL' OR type LIKE 'DECIMAL(%'"
    return [*connection.exec_driver_sql(plain, (table.name,)).scalars()]
