"""Writes the next migration from the models, with Alembic.

    python -m outrigger.alembic main:app models:SQLModel > migrations/002_add_age.sql

It runs the app's migrations on empty tables, lets Alembic change these to fit the models, and prints the
statements. Read them before you use them: Alembic takes a renamed column for a dropped one and a new one.
"""

from __future__ import annotations

import argparse
import contextlib
import pkgutil
import sys
import textwrap
import warnings
from typing import Any

from alembic.autogenerate import produce_migrations
from alembic.migration import MigrationContext
from alembic.operations import Operations, ops
from sqlalchemy import Connection, DefaultClause, MetaData, event, exc, inspect, literal, text

from . import _rebuild
from ._app import App
from ._sandbox import Sandbox
from .sqlalchemy import engine

__all__ = ["next_migration"]

# Alembic does not know them. They would be lost with a table that it rebuilds, or would stop that.
_UNKNOWN = ("SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE type IN ('trigger', 'view') OR type = 'index' "
            "AND EXISTS (SELECT 1 FROM pragma_index_xinfo(sqlite_schema.name) WHERE cid = -2) ORDER BY type = 'trigger'")
_NO_MODELS = "SELECT name FROM pragma_table_list WHERE type IN ('virtual', 'shadow')"


def next_migration(app: App, metadata: MetaData) -> str:
    """Returns the SQL that brings the tables of the app to these models. It is empty if Alembic sees no difference."""
    lines: list[str] = []

    def note(_connection: Any, _cursor: Any, statement: str, *_: Any) -> None:
        if statement.split(None, 1)[0].upper() not in ("SELECT", "PRAGMA"):
            lines.append(textwrap.dedent(statement).strip().replace(" \n", "\n").replace("\t", "    ") + ";")

    with Sandbox(app) as sandbox, engine(sandbox).connect() as connection, warnings.catch_warnings():
        warnings.filterwarnings("ignore", ".*expression-based index")  # They are handled below.
        run, quote = connection.exec_driver_sql, connection.dialect.identifier_preparer.quote
        searches, unknown = set(run(_NO_MODELS).scalars()), run(_UNKNOWN).all()
        operations = Operations(MigrationContext.configure(connection, opts={
            "include_name": lambda name, kind, _: kind != "table" or name not in searches}))
        found = produce_migrations(operations.migration_context, metadata).upgrade_ops
        event.listen(connection, "before_cursor_execute", note)
        for change in found.ops if found else ():
            if isinstance(change, ops.DropTableOp):
                lines.append(f"-- Look at this: {change.table_name} has no model, so it is dropped, with its data")
            if not isinstance(change, ops.ModifyTableOps):
                operations.invoke(change)
                continue
            change.ops = [it for it in change.ops if not _is_about_rowid(it, change.table_name, connection)]
            for kind, name, _, sql in reversed(unknown):
                is_user = kind != "index" and change.table_name.lower() in sql.lower() or kind == "view"
                if is_user and not all(isinstance(it, (ops.CreateIndexOp, ops.DropIndexOp)) for it in change.ops):
                    run(f"DROP {kind.upper()} IF EXISTS {quote(name)}")
            first, notes = len(lines), _alter(operations, connection, change)
            lines[first:] = _rebuild.with_counter(lines[first:], change.table_name)
            lines += [f"-- Look at this: {it}" for it in notes]
        left = set(run("SELECT name FROM sqlite_schema").scalars())
        for kind, name, table, sql in unknown:
            if name not in left and (kind == "view" or table in left):
                run(sql)
                left.add(name)
        for index in (it for table in metadata.tables.values() for it in sorted(table.indexes, key=str)):
            if index.name not in left:
                index.create(connection)
    return "".join(f"{it}\n" for it in lines)


def _is_about_rowid(step: Any, table: str, connection: Connection) -> bool:
    """Alembic wants NOT NULL for an INTEGER PRIMARY KEY, which can never be NULL."""
    key = "SELECT group_concat(name || ' ' || upper(type)) FROM pragma_table_info(?) WHERE pk"
    return (isinstance(step, ops.AlterColumnOp) and step.modify_type is None
            and connection.exec_driver_sql(key, (table,)).scalar() == f"{step.column_name} INTEGER")


def _alter(operations: Operations, connection: Connection, change: ops.ModifyTableOps) -> list[str]:
    """Returns what the author must look at."""
    name, quote = change.table_name, connection.dialect.identifier_preparer.quote
    table, before = _rebuild.reflect(connection, name), _rebuild.clauses(connection, name)
    floats, notes = _rebuild.floats(connection, table), []
    dropped = {it.index_name for it in change.ops if isinstance(it, ops.DropIndexOp)}
    kept = {index: sql for index, sql in _rebuild.ordered_indexes(connection, name).items() if index not in dropped}
    table.indexes -= {it for it in table.indexes if it.name in kept}
    with operations.batch_alter_table(name, copy_from=table) as batch:
        for step in change.ops:
            if isinstance(step, (ops.AddConstraintOp, ops.DropConstraintOp)) and not step.constraint_name:  # type: ignore[union-attr]
                step.constraint_name = _rebuild.name_of(step.to_constraint(), name)  # type: ignore[union-attr]
            elif isinstance(step, ops.DropColumnOp):
                notes.append(f"{name}.{step.column_name} is dropped, with its data. "
                             "To keep the data under another name, write ALTER TABLE … RENAME COLUMN")
            elif isinstance(step, ops.AddColumnOp) and not _add_default(step, connection):
                notes.append(f"{name}.{step.column.name} is NOT NULL without a default, so this fails if the table has rows. Add a DEFAULT")
            batch.invoke(step)
    for index in sorted(kept.keys() - _rebuild.ordered_indexes(connection, name).keys()):
        connection.exec_driver_sql(kept[index])
    columns = {it["name"]: it["type"] for it in inspect(connection).get_columns(name)}
    for column in sorted({*floats} & {*columns} - {*_rebuild.floats(connection, table)}):
        it, scale = quote(column), getattr(columns[column], "scale", None)
        exact = f"decimal_add(CAST({it} AS REAL), 0)" if scale is None else f"printf('%.{scale}f', {it})"
        connection.exec_driver_sql(f"UPDATE {quote(name)} SET {it} = {exact} WHERE {it} IS NOT NULL")
    after = _rebuild.clauses(connection, name)
    notes += [f"{name} now has fewer clauses with {it}. Add them above, unless they belong to a dropped column"
              for it in before if after[it] < before[it]]
    return notes


def _add_default(step: ops.AddColumnOp, connection: Connection) -> bool:
    """Gives the rows that exist the default of the model. Returns whether they get a valid value."""
    default: Any = step.column.default
    step.column = step.column._copy()
    step.column.default = None  # A rebuild would pass it as a parameter.
    if step.column.server_default is None and default is not None and default.is_scalar:
        with contextlib.suppress(exc.CompileError):
            value = literal(default.arg, step.column.type).compile(connection, compile_kwargs={"literal_binds": True})
            step.column.server_default = DefaultClause(text(str(value).replace(":", r"\:")))
    return bool(step.column.nullable or step.column.server_default is not None)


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
        print(sql := next_migration(app, metadata), end="")
        sys.stderr.writelines(it for it in sql.splitlines(keepends=True) if it.startswith("-- Look"))
    except RuntimeError as error:
        parser.exit(1, f"error: {error}\n")


if __name__ == "__main__":
    main()
