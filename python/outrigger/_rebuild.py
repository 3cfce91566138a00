"""Tells Alembic what it would lose when it rebuilds a table, because SQLAlchemy does not reflect it."""

from __future__ import annotations

import itertools
from typing import Any

import sqlalchemy as sa

from ._parameters import tokens

# What a rebuilt table must still have.
_CLAUSES = ("COLLATE", "CHECK", "AUTOINCREMENT", "CONFLICT", "DEFERRABLE", "STRICT", "WITHOUT")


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
    return table


def floats(connection: sa.Connection, table: sa.Table) -> list[str]:
    """Returns the columns of the type `Numeric` that another driver has created."""
    plain = "SELECT name FROM pragma_table_info(?) WHERE type LIKE 'NUMERIC%' OR type LIKE 'DECIMAL' OR type LIKE 'DECIMAL(%'"
    return [*connection.exec_driver_sql(plain, (table.name,)).scalars()]
