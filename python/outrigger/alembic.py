"""Writes the next migration from the models, with Alembic.

    python -m outrigger.alembic main:app models:SQLModel > migrations/002_add_age.sql

It runs the app's migrations on empty tables, lets Alembic change these to fit the models, and prints the
statements. Read them before you use them: Alembic takes a renamed column for a dropped one and a new one.
"""

from __future__ import annotations

import argparse
import pkgutil
import textwrap
import warnings
from typing import Any

from alembic.autogenerate import produce_migrations
from alembic.migration import MigrationContext
from alembic.operations import Operations, ops
from sqlalchemy import MetaData, event

from ._app import App
from ._sandbox import Sandbox
from .sqlalchemy import engine

__all__ = ["next_migration"]

# Alembic does not know them, so they would be lost with a table that it rebuilds.
_UNKNOWN = ("SELECT name, tbl_name, sql FROM sqlite_schema WHERE type = 'trigger' OR type = 'index' "
            "AND EXISTS (SELECT 1 FROM pragma_index_xinfo(sqlite_schema.name) WHERE cid = -2)")
_NO_MODELS = "SELECT name FROM pragma_table_list WHERE type IN ('virtual', 'shadow')"


def next_migration(app: App, metadata: MetaData) -> str:
    """Returns the SQL that brings the tables of the app to these models. It is empty if they fit."""
    statements: list[str] = []

    def note(_connection: Any, _cursor: Any, statement: str, *_: Any) -> None:
        if statement.split(None, 1)[0].upper() not in ("SELECT", "PRAGMA"):
            statements.append(textwrap.dedent(statement).strip().replace(" \n", "\n").replace("\t", "    "))

    with Sandbox(app) as sandbox, engine(sandbox).connect() as connection, warnings.catch_warnings():
        searches = set(connection.exec_driver_sql(_NO_MODELS).scalars())
        before = connection.exec_driver_sql(_UNKNOWN).all()
        warnings.filterwarnings("ignore", ".*expression-based index")  # They are restored below.
        context = MigrationContext.configure(connection, opts={
            "include_name": lambda name, kind, _: kind != "table" or name not in searches})
        changes = produce_migrations(context, metadata).upgrade_ops
        event.listen(connection, "before_cursor_execute", note)
        operations = Operations(context)
        for change in changes.ops if changes else ():
            if isinstance(change, ops.ModifyTableOps):
                with operations.batch_alter_table(change.table_name) as batch:
                    for step in change.ops:
                        batch.invoke(step)
            else:
                operations.invoke(change)
        left = set(connection.exec_driver_sql("SELECT name FROM sqlite_schema").scalars())
        for name, table, sql in before:
            if name not in left and table in left:
                connection.exec_driver_sql(sql)
    return "".join(f"{it};\n" for it in statements)


def main() -> None:
    parser = argparse.ArgumentParser("python -m outrigger.alembic", description="Prints the next migration.")
    parser.add_argument("app", help="MODULE:NAME of the App")
    parser.add_argument("models", help="MODULE:NAME of the base class of the models, or of their MetaData")
    given = parser.parse_args()
    try:
        app, models = map(pkgutil.resolve_name, (given.app, given.models))
    except (ImportError, AttributeError, ValueError) as error:
        parser.error(str(error))
    if not isinstance(app, App) or not isinstance(metadata := getattr(models, "metadata", models), MetaData):
        parser.error("name an App, and then the base class of the models")
    try:
        print(next_migration(app, metadata), end="")
    except RuntimeError as error:
        parser.exit(1, f"error: {error}\n")


if __name__ == "__main__":
    main()
