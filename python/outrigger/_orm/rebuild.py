"""Writes the statements that change one table, with a new table where SQLite cannot alter it."""

from __future__ import annotations

import dataclasses
import re

from .changes import Change
from .conversions import Conversion, convert, kind_of, literal
from .definitions import Table, names_in

_STOPS = """\
CREATE TEMP TABLE _stops (reason TEXT);
CREATE TEMP TRIGGER _stop BEFORE INSERT ON _stops BEGIN SELECT RAISE(ABORT, new.reason); END;
"""
_FILLING = (
    "Give its model a server_default, such as func.now(), or "
    'text("(lower(hex(randomblob(16))))") for a Uuid, and generate this file again. '
    "Or make it optional, fill it in a command, and require it in a later migration. "
    "Or write its values into this migration"
)


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


@dataclasses.dataclass
class Migration:
    notes: list[str] = dataclasses.field(default_factory=list)
    drops: list[str] = dataclasses.field(default_factory=list)  # What a node would take for a loss.
    stops: list[str] = dataclasses.field(default_factory=list)
    statements: list[str] = dataclasses.field(default_factory=list)

    def stop(self, reason: str, advice: str, rows: str = "") -> None:
        """Lets the migration fail, always or if it finds such `rows` before it has changed anything."""
        text = literal(f"{reason}. {advice}, then delete this statement")
        self.stops.append(f"INSERT INTO _stops SELECT {text}" + (rows and f"\n    FROM {rows}"))

    def drop(self, note: str, rows: str) -> None:
        """A value is dropped only after a person has deleted the statement that stops it."""
        self.notes.append(note)
        self.stop(note.partition(". ")[0], "Make sure that nobody needs the data", rows)

    def __str__(self) -> str:
        notes = "".join(f"-- Look at this: {' '.join(it.split())}\n" for it in self.notes)
        drops = "".join(f"-- outrigger: drops {' '.join(it.split())}\n" for it in self.drops)
        stops = [*self.stops, "DROP TABLE _stops"] if self.stops else []
        statements = "".join(f"{it};\n" for it in [*stops, *self.statements])
        return notes + drops + (_STOPS if stops else "") + statements


def alter(migration: Migration, change: Change, triggers: list[str], searches: dict[str, str]) -> None:
    """`triggers` are those of the table. `searches` has the statement of each full-text index."""
    old, new = change.old, change.new
    migration.notes += change.notes
    for key in change.unfilled:
        reason = f"{change.place(key)} is NOT NULL without a default that SQL can compute"
        migration.notes.append(f"{reason}, so this fails if the table has rows")
        migration.stop(reason, _FILLING, old.spelling)
    if not change.needs_rebuild:
        migration.statements += [
            f"ALTER TABLE {old.spelling} ADD COLUMN {new.column_sql(it)}" for it in change.added
        ]
        return
    migration.drops += [f"{old.name}({', '.join(columns)})" for columns in _lost_keys(old, new)]
    values, name = _values(migration, change), f"_new_{old.name}"
    spelling = name if re.fullmatch(r"\w+", name) else quoted(name)
    migration.statements.append(new.sql(spelling))
    if old.has_counter and new.has_counter:  # The new table would use deleted ids again.
        migration.statements.append(
            f"INSERT INTO sqlite_sequence SELECT {literal(name)}, seq "
            f"FROM sqlite_sequence WHERE name = {literal(old.name)}"
        )
    select = f"SELECT {', '.join(values.values())} FROM {old.spelling}"
    migration.statements += [
        # A constraint with ON CONFLICT would otherwise drop rows.
        f"INSERT OR ABORT INTO {spelling} ({', '.join(values)})\n    {select}",
        f"DROP TABLE {old.spelling}",
        # SQLite would otherwise fail at each view and trigger that names the dropped table.
        "PRAGMA legacy_alter_table = ON",
        f"ALTER TABLE {spelling} RENAME TO {old.spelling}",
        "PRAGMA legacy_alter_table = OFF",
        *triggers,
    ]
    changed = {
        key
        for key in change.converted
        if values.get(new.columns[key].spelling) != old.columns[key].spelling
    }
    _keep_searches(migration, change, changed, triggers, searches)


def _lost_keys(old: Table, new: Table) -> list[tuple[str, ...]]:
    """Returns the columns of each primary key and each `UNIQUE` that the new table lacks, or compares in another way."""

    def keys(table: Table) -> list[tuple[str, ...]]:
        return [it.columns for it in table.clauses if it.kind in ("PRIMARY", "UNIQUE")]

    def is_kept(columns: tuple[str, ...]) -> bool:
        return any({*other} == {*columns} for other in keys(new)) and all(
            _collation(old, key) in ("", _collation(new, key)) for key in columns
        )

    return [columns for columns in keys(old) if not is_kept(columns)]


def _collation(table: Table, key: str) -> str:
    if clause := table.find("COLLATE", key):
        return clause.value.exact
    return table.columns[key].type.lower().partition(" collate ")[2]


def _rowid(*tables: Table) -> str | None:
    """Returns a name for the rowid that no column has taken."""
    if any("WITHOUT" in it.options for it in tables):
        return None
    free = (it for it in ("rowid", "_rowid_", "oid") if all(it not in t.columns for t in tables))
    return next(free, None)


def _values(migration: Migration, change: Change) -> dict[str, str]:
    """Returns what each column of the new table gets, and adds the stops for what would be lost."""
    old, new, values = change.old, change.new, {}
    if rowid := _rowid(old, new):
        if new.rowid_column is None:
            values[rowid] = rowid
        elif new.rowid_column in change.added:
            values[new.columns[new.rowid_column].spelling] = rowid
    for key, column in old.columns.items():
        place, rows = change.place(key), f"{old.spelling} WHERE {column.spelling} IS NOT NULL"
        if key in new.columns and not new.find("GENERATED", key):
            values[new.columns[key].spelling] = _value(migration, change, key, rows)
        elif old.find("GENERATED", key):
            continue
        elif key in new.columns:
            migration.notes.append(reason := f"{place} is computed now, so its values are lost")
            migration.stop(reason, "Make sure that nobody needs them", rows)
        else:
            migration.drop(
                f"{place} is dropped, with its data. "
                "To keep the data under another name, write ALTER TABLE … RENAME COLUMN",
                rows,
            )
    _stop_at_limits(migration, change, values)
    key = new.rowid_column or ""
    if key in old.columns and key != old.rowid_column and not old.find("NOT NULL", key):
        # SQLite would invent a number for each NULL.
        rows = f"{old.spelling} WHERE {old.columns[key].spelling} IS NULL"
        migration.stop(f"{change.place(key)} is the key now, but a row has NULL", "Fill it first", rows)
    return values


def _stop_at_limits(migration: Migration, change: Change, values: dict[str, str]) -> None:
    """The check itself would fail, too, but would not say which rows to correct."""
    kept = {it.value.exact for it in change.old.clauses if it.is_limit}
    for it in (it for it in change.new.clauses if it.is_limit):
        key = it.owner or ""
        column = change.new.columns[key]
        if it.value.exact in kept or key not in change.old.columns or column.spelling not in values:
            continue

        is_converted = values[column.spelling] != column.spelling and key in change.converted
        rows = _converted_rows(change, key) if is_converted else change.old.spelling
        migration.stop(
            f"{change.place(key)} has a value beyond the limit of its type",
            "Correct the rows that this statement finds",
            f"{rows} WHERE NOT {it.text.removeprefix('CHECK ')}",
        )


def _converted_rows(change: Change, key: str) -> str:
    """Returns a subquery with the new values of a column. A value that does not fit has a stop of its own."""
    old, new = change.old.columns[key], change.new.columns[key]
    found = convert(old, new) or Conversion(old.spelling)

    value = f"iif({found.fits}, {found.value}, NULL)" if found.fits else found.value
    typed = f"CAST({value} AS TEXT) COLLATE decimal" if kind_of(new) == "decimal" else value
    return f"(SELECT {typed} AS {new.spelling} FROM {change.old.spelling})"


def _value(migration: Migration, change: Change, key: str, rows: str) -> str:
    old, new = change.old.columns[key], change.new.columns[key]
    if key not in change.converted:
        return old.spelling
    was, now = ((it.comment or it.type).removesuffix(" COLLATE decimal") for it in (old, new))
    reason = f"{change.place(key)} changes from {was} to {now}"
    if not (found := convert(old, new)):
        migration.notes.append(reason := f"{reason}, and no conversion is known to be right")
        migration.stop(reason, f"Write one into the SELECT from {change.old.name}", rows)
        return old.spelling
    if found.fits:
        migration.stop(
            f"{reason}, and a value does not fit",
            "Correct the rows that this statement finds. "
            f"Or check what the SELECT from {change.old.name} makes of them",
            f"{rows} AND ({found.fits}) IS NOT 1",
        )
    return found.value


def _keep_searches(
    migration: Migration,
    change: Change,
    changed: set[str],
    triggers: list[str],
    searches: dict[str, str],
) -> None:
    """A full-text index refers to the rowids and the texts of the table that it covers."""
    old, new = change.old, change.new
    has_rowids = _rowid(old, new) and new.rowid_column in (None, old.rowid_column, *change.added)
    if not has_rowids and "WITHOUT" not in old.options:
        changed = changed | {"rowid", "_rowid_", "oid"}
    for name, sql in searches.items():
        content = re.search(r"""(?i)\bcontent\s*=\s*(?:['"`[](.*?)['"`\]]|(\w+))""", sql)
        if content and (content[1] or content[2] or "").lower() == old.name.lower():
            if changed & (names_in(sql.replace("'", '"')) | {"rowid"}):
                it = quoted(name)
                migration.statements.append(f"INSERT INTO {it} ({it}) VALUES ('rebuild')")
        elif any(name.lower() in it and changed & it for it in map(names_in, triggers)):
            reason = f"the search {name} refers to rowids or values of {old.name} that change"
            migration.notes.append(reason)
            migration.stop(reason, "Fill the search again at the end", old.spelling)
