"""Writes the next migration from the models.

    python -m outrigger.alembic main:app models:SQLModel > migrations/002_add_age.sql

It runs the app's migrations on empty tables, compares these with the models, and prints the statements that change
them. Read them before you use them: a renamed column looks like a dropped one and a new one.
"""

from __future__ import annotations

import argparse
import functools
import pkgutil
import sys

import sqlalchemy as sa
from alembic.migration import MigrationContext
from sqlalchemy import Connection, MetaData, exc

from ._orm.changes import Change, change_of, index_stays
from ._orm.conversions import kind_of
from ._orm.declared import Declared
from ._orm.definitions import Column, Index, Table, names_in
from ._orm.rebuild import Migration, alter, quoted
from ._program.app import App
from ._sandbox import Sandbox
from .sqlalchemy import engine

__all__ = ["next_migration"]

_SCHEMA = """SELECT coalesce(list.type, it.type), it.name, lower(it.tbl_name), it.sql
    FROM sqlite_schema it LEFT JOIN pragma_table_list list ON list.name = it.name AND it.type = 'table'
    WHERE it.sql NOT NULL AND it.tbl_name NOT GLOB 'sqlite_*' AND it.tbl_name NOT GLOB 'outrigger_*' ORDER BY it.rowid"""
# The node rewrites a definition that computes with amounts. It creates this table for the first one.
_HAS_WRITTEN = "SELECT 1 FROM sqlite_schema WHERE name = 'outrigger_definitions'"
_WRITTEN = "SELECT stored, written FROM outrigger_definitions JOIN sqlite_schema ON stored = sql"


def next_migration(app: App, metadata: MetaData, *, add_limits: bool = False) -> str:
    """Returns the SQL that brings the tables of the app to these models. It is empty if they have all that the models declare.

    A new column gets a check for the limit of its type, such as the length of a `String(20)`. With `add_limits`, all columns do.
    """
    return _generate(app, metadata, add_limits)[0]


def _generate(app: App, metadata: MetaData, add_limits: bool = False) -> tuple[str, list[str]]:
    """Also returns notes on what differs from the models, and stays so."""
    with Sandbox(app) as sandbox, engine(sandbox).connect() as connection:
        schema, migration = _Schema(connection, _written(sandbox)), Migration()
        named = {it.name.lower(): it for it in metadata.tables.values() if it.name.lower() not in schema.without_models}
        models = {key: Declared.of(it, connection.dialect) for key, it in named.items()}
        keys = {key: it.table.key for key, it in models.items()}
        changes = {key: change_of(it, models[key], keys, functools.partial(schema.has_other_type, it, models[key]), add_limits)
                   for key, it in schema.tables.items() if key in models}
        written = {key: it.table for key, it in models.items() if key not in changes}
        written |= {key: it.new for key, it in changes.items() if it.needs_rebuild or it.added}
        lost = [note for key, it in changes.items() for note in models[key].lost_counters(it.old, schema.next_number(it.old))]
        lost += [note for key, it in changes.items() for note in models[key].reused_ids(it.new)]
        _write(migration, schema, models, changes)
        for key, model in models.items():
            if model.refusal and (key in written or any(it.sql in migration.statements for it in model.indexes)):
                raise model.refusal
        if any(key not in models for key in schema.tables) or any(it.added or it.dropped for it in changes.values()):
            for name, error in schema.broken_by(written, models).items():
                migration.notes.append(reason := f"{name} would no longer work: {error}")
                migration.stop(reason, "Drop or replace it in this migration")
    kept = [f"{change.place(it.owner) if it.owner else change.old.name} keeps {' '.join(it.text.split())}, "
            "which its model does not declare"
            for change in changes.values() for it in change.undeclared]
    return str(migration) if migration.statements else "", [*kept, *lost]


def _write(migration: Migration, schema: _Schema, models: dict[str, Declared], changes: dict[str, Change]) -> None:
    wanted = {it.name.lower(): it for model in models.values() for it in model.indexes}
    again = []
    for key, index in schema.indexes.items():
        if not (change := changes.get(index.table)):
            continue
        if not index_stays(index, wanted.get(key)):
            migration.statements.append(f"DROP INDEX {index.spelling}")
        elif index.mentions & {*change.dropped}:
            migration.notes.append(f"the index {index.name} is dropped, because it uses a dropped column")
            migration.statements.append(f"DROP INDEX {index.spelling}")
        else:
            wanted.pop(key, None)
            again += [index] * change.needs_rebuild
    for key, table in schema.tables.items():
        if key not in models:
            migration.drop(f"{table.name} has no model, so it is dropped, with its data", table.spelling)
            migration.statements.append(f"DROP TABLE {table.spelling}")
    for key, model in models.items():
        if key in changes:
            alter(migration, changes[key], schema.triggers.get(key, []), schema.searches)
            _stop_at_users(migration, schema, changes[key])
        else:
            migration.statements += model.creation()
        model.check_counters(changes[key].added if key in changes else model.columns)
        migration.notes += model.index_notes(wanted)
        migration.statements += [it.sql for it in [*again, *wanted.values()] if it.table == key]


def _stop_at_users(migration: Migration, schema: _Schema, change: Change) -> None:
    """A view with `paid = 'true'` would still run after `paid` has become a Boolean, and find no row."""
    for key in filter(change.has_other_values, change.converted if change.needs_rebuild else ()):
        for user in schema.users_of(change.old, key):
            migration.notes.append(reason := f"{user} was written for the old type of {change.place(key)}")
            migration.stop(reason, "Check it, or replace it in this migration")


def _written(sandbox: Sandbox) -> dict[str, str]:
    """Returns the author's text for each text that the node has rewritten. Only an operator may read that."""
    return {stored: written for stored, written in sandbox.sql(_WRITTEN)} if sandbox.sql(_HAS_WRITTEN) else {}


class _Schema:
    """What the app's migrations have created. Its keys are names in lower case."""

    def __init__(self, connection: Connection, written: dict[str, str]) -> None:
        self._run = connection.exec_driver_sql
        self._mentions = dict[str, frozenset[str]]()  # The names in each view and each trigger.
        self._inspector, self._alembic = sa.inspect(connection), MigrationContext.configure(connection).impl
        self.tables, self.indexes = dict[str, Table](), dict[str, Index]()
        self.triggers, self.searches, self._views = dict[str, list[str]](), dict[str, str](), list[str]()
        self.without_models = {"alembic_version"}
        for kind, name, table, stored in self._run(_SCHEMA).all():
            sql = written.get(stored, stored)
            if kind in ("view", "trigger"):
                self._mentions[f"the {kind} {name}"] = names_in(sql)
            if kind == "trigger":
                self.triggers.setdefault(table, []).append(sql)
            elif kind == "index":
                self.indexes[name.lower()] = Index.read(sql)
            elif kind == "table" and name != "alembic_version":
                self.tables[name.lower()] = Table.read(sql)
            else:
                self.without_models.add(name.lower())
                self._views += [name] * (kind == "view")
                self.searches |= {name: sql} if kind == "virtual" else {}

    def has_other_type(self, table: Table, model: Declared, column: Column) -> bool:
        """Alembic knows which names mean the same, such as INT and INTEGER. But it passes over a length that only one side has."""
        is_narrow = kind_of(model.table.columns[column.name.lower()]) in ("decimal", "enum", "uuid")
        if is_narrow and kind_of(column) in ("decimal", "text"):
            return True
        old = next(it["type"] for it in self._inspector.get_columns(table.name) if it["name"] == column.name)
        new = model.columns[column.name.lower()]
        return not isinstance(old, sa.types.NullType) and self._alembic.compare_type(sa.Column(column.name, old), new)

    def next_number(self, table: Table) -> int:
        """Returns the key that a new row would get after the app's migrations."""
        if table.has_counter:
            last = self._run("SELECT seq FROM sqlite_sequence WHERE name = ?", (table.name,)).scalar()
        elif key := table.rowid_column:
            last = self._run(f"SELECT max({table.columns[key].spelling}) FROM {table.spelling}").scalar()
        else:
            last = None
        return int(last or 0) + 1

    def users_of(self, table: Table, key: str) -> list[str]:
        return [name for name, it in self._mentions.items() if {table.name.lower(), key} <= it]

    def broken_by(self, written: dict[str, Table], models: dict[str, Declared]) -> dict[str, str]:
        """Changes the tables, and returns the error of each view, search and trigger that has worked before.

        SQLite would report it only to the first command that uses them.
        """
        if not (self._views or self.searches or self.triggers):
            return {}
        before = self._errors()
        for key, table in self.tables.items():
            if key in written or key not in models:
                self._run(f"DROP TABLE {table.spelling}")
        for key, table in written.items():
            for sql in [table.sql(table.spelling), *self.triggers.get(key, [])]:
                self._run(sql)
        return {name: error for (name, use), error in self._errors().items() if (name, use) not in before}

    def _errors(self) -> dict[tuple[str, str], str]:
        uses = [(f"the view {it}", f"SELECT * FROM {quoted(it)} LIMIT 0") for it in self._views]
        uses += [(f"the search {it}", f"SELECT * FROM {quoted(it)} LIMIT 1") for it in self.searches]
        for table in self.triggers:
            columns = self._run("SELECT name FROM pragma_table_info(?)", (table,)).scalars().all()
            it, nulls = quoted(table), ", ".join(f"{quoted(name)} = NULL" for name in columns)
            writes = [f"INSERT INTO {it} DEFAULT VALUES", f"UPDATE {it} SET {nulls}", f"DELETE FROM {it}"]
            uses += [(f"a trigger of {table}", f"EXPLAIN {write}") for write in writes if columns]
        errors = {}
        for name, sql in uses:
            try:
                self._run(sql).close()
            except exc.OperationalError as error:
                errors[name, sql[:14]] = str(error.orig)
        return errors


def main() -> None:
    parser = argparse.ArgumentParser("python -m outrigger.alembic", description="Prints the next migration.")
    parser.add_argument("app", help="MODULE:NAME of the App")
    parser.add_argument("models", help="MODULE:NAME of the base class of the models, or of their MetaData")
    parser.add_argument("--add-limits", action="store_true",
                        help="give existing columns the limits of their types, too, such as the length of a String(20)")
    given = parser.parse_args()
    try:
        app, models = map(pkgutil.resolve_name, (given.app, given.models))
    except (ImportError, AttributeError, ValueError) as error:
        parser.error(str(error))
    if not isinstance(app, App) or not isinstance(metadata := getattr(models, "metadata", models), MetaData):
        parser.error("name an App, and then the base class of the models")
    try:
        sql, notes = _generate(app, metadata, given.add_limits)
        print(sql, end="")
        sys.stderr.writelines(it for it in sql.splitlines(keepends=True) if it.startswith("-- Look"))
        sys.stderr.writelines(f"note: {it}\n" for it in notes)
    except (RuntimeError, TypeError, exc.CompileError) as error:
        parser.exit(1, f"error: {error}\n")


if __name__ == "__main__":
    main()
