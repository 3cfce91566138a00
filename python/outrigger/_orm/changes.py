"""Decides what a table becomes when its model has changed.

The table gets all that its model declares. What only the table has stays, because a person may
have written it, unless it has the comment of a model, or the model has something else in its place.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping

from .conversions import kind_of, members
from .declared import Declared, is_same_type, with_stored_default
from .definitions import Clause, Column, Index, Table

# The node warns of these types, so a rebuilt table gets those of its model.
_FOREIGN_TYPES = ("NUMERIC", "DECIMAL", "MONEY", "UUID", "JSONB")
_ONE_FOR_A_COLUMN = ("DEFAULT", "COLLATE", "GENERATED", "NOT NULL")


@dataclasses.dataclass
class Change:
    old: Table
    new: Table
    converted: list[str] = dataclasses.field(default_factory=list)  # If the table is rebuilt.
    retyped: list[str] = dataclasses.field(default_factory=list)  # Their models have other types.
    needs_rebuild: bool = False
    notes: list[str] = dataclasses.field(default_factory=list)  # For the author to look at.
    undeclared: list[Clause] = dataclasses.field(default_factory=list)  # They stay.
    unfilled: list[str] = dataclasses.field(default_factory=list)  # New, and without a value.

    @property
    def added(self) -> list[str]:
        return [it for it in self.new.columns if it not in self.old.columns]

    @property
    def dropped(self) -> list[str]:
        return [it for it in self.old.columns if it not in self.new.columns]

    def has_other_values(self, key: str) -> bool:
        """Whether SQL that was written for the old type of this column may not fit the new type."""
        old, new = (kind_of(table.columns[key]) for table in (self.old, self.new))
        return old != new and {old, new} not in ({"inexact decimal", "decimal"}, {"text", "enum"})

    def place(self, key: str) -> str:
        return f"{self.old.name}.{(self.old.columns.get(key) or self.new.columns[key]).name}"


def change_of(
    old: Table,
    model: Declared,
    keys: Mapping[str, tuple[str, ...]],
    has_other_type: Callable[[Column], bool],
    adds_limits: bool,
) -> Change:
    """`keys` has the primary key of each model. `has_other_type` asks Alembic about an old column."""
    amounts = {key for key, it in model.table.columns.items() if kind_of(it) == "decimal"}
    old = old.with_amounts(amounts)
    new = Table(old.name, old.spelling, {}, [], old.options | model.table.options)
    change = Change(old, new, needs_rebuild=new.options != old.options)
    _merge_columns(change, model.table, has_other_type)
    _merge_lengths(change, model.table, adds_limits)

    # A column that has lived without the limit of its type gets it only with a new type, or if the author asks.
    limited = {*change.added, *change.retyped, *old.limited}
    wanted = [
        it for it in model.table.clauses if adds_limits or not it.is_limit or it.owner in limited
    ]
    _merge_clauses(change, dataclasses.replace(model.table, clauses=wanted), keys)

    for key in change.added:
        is_filled = key == new.rowid_column or new.find("GENERATED", key)
        if is_filled or new.find("DEFAULT", key):
            continue
        if default := model.python_default(key):
            new.clauses.append(default)
        elif new.find("NOT NULL", key):
            change.unfilled.append(key)

    if change.needs_rebuild:  # The counter then costs nothing.
        change.new = new.with_counter(new.has_counter or model.counts)
    return change


def _merge_columns(change: Change, model: Table, has_other_type: Callable[[Column], bool]) -> None:
    for key, old in change.old.columns.items():
        if not (new := model.columns.get(key)):
            change.needs_rebuild = True
            continue
        is_changed = not is_same_type(old, new) and has_other_type(old)
        # A text with a limit was a plain String, because an Enum or a Uuid has a comment in its place.
        if old.comment or key in change.old.limited and kind_of(old) == "text":
            is_changed |= kind_of(old) != kind_of(new) or not {*members(old)} <= {*members(new)}
        if is_changed or old.type.upper().partition("(")[0].strip() in _FOREIGN_TYPES:
            change.converted.append(key)
        else:
            new = dataclasses.replace(old, comment=new.comment)
        change.new.columns[key] = new
        change.retyped += [key] * is_changed
        change.needs_rebuild |= is_changed
    for key, new in model.columns.items():
        change.new.columns.setdefault(key, new)


def _merge_lengths(change: Change, model: Table, adds_limits: bool) -> None:
    """Alembic passes over a length that only one side has.

    So a table from before the limits may lack that length although its model is as it was. Such a table stays.
    """
    gets_limits = adds_limits or model.limited & {*change.added, *change.retyped}
    if not (change.old.limited or gets_limits):
        return

    for key, old in change.old.columns.items():
        if key in change.retyped or not (new := model.columns.get(key)):
            continue

        is_text = kind_of(old) == kind_of(new) == "text"
        has_limit = key in change.old.limited or key in model.limited
        has_one_length = ("(" in old.type) != ("(" in new.type)
        if is_text and has_limit and has_one_length:
            change.new.columns[key] = new
            change.retyped.append(key)
            change.needs_rebuild = True


def _merge_clauses(change: Change, model: Table, keys: Mapping[str, tuple[str, ...]]) -> None:
    old, new = change.old, change.new
    left, added = [*old.clauses], []
    for wanted in model.clauses:
        same = next((it for it in left if _says(it, wanted, change, keys)), None)
        if not same:
            added.append(wanted)
            new.clauses.append(wanted)
            change.needs_rebuild |= not _is_free(wanted, change)
            continue
        left.remove(same)
        # A clause that says no more than the model follows the model from now on.
        has_more = same.details != wanted.details or same.kind in ("PRIMARY", "UNIQUE")
        if has_more and (same.owner is None or same.owner in new.columns):
            has_comment = wanted.has_comment and same.details == wanted.details
            wanted = dataclasses.replace(same, has_comment=has_comment)
        new.clauses.append(wanted)
    for it in left:
        lost = it.mentions & {*change.dropped}
        if old.is_part_of_type(it):
            has_heir = any(by.is_limit and by.owner == it.owner for by in added)
            new.clauses += [it] * (not lost and not has_heir and it.owner not in change.retyped)
        elif _follows_model(it, model):
            change.needs_rebuild |= not _is_implied(it, old)
        elif lost or _is_outdated(it, change) or any(_replaces(by, it, old) for by in added):
            change.needs_rebuild = True
            if it.kind != "PRIMARY" and it.owner not in lost and not _has_heir(it, added):
                text = " ".join(it.text.split())
                change.notes.append(
                    f"{change.place(it.owner) if it.owner else old.name} loses {text}"
                )
        else:
            new.clauses.append(it)
            change.undeclared.append(it)


def _says(it: Clause, wanted: Clause, change: Change, keys: Mapping[str, tuple[str, ...]]) -> bool:
    """Whether a clause of the table has all that this clause of the model has."""
    if it.kind != wanted.kind or it.is_limit != wanted.is_limit or _is_outdated(it, change):
        return False
    if it.kind == "REFERENCES":
        parent = it.parent if it.parent[1:] else it.parent + keys.get(it.parent[0], ())
        # Alembic has always removed the actions of a key in this form, which SQLAlchemy writes.
        is_exact = it.owner is None and len(it.parent) > 1
        is_same = (it.columns, parent) == (wanted.columns, wanted.parent)
    else:
        is_exact = it.has_comment
        value = with_stored_default(it, change.old).value
        is_same = {*it.columns} == {*wanted.columns} and value.is_like(wanted.value, is_exact)
    return is_same and (it.details == wanted.details if is_exact else it.details >= wanted.details)


def _is_outdated(it: Clause, change: Change) -> bool:
    """Whether the clause was written for a type that its column no longer has."""
    if it.kind not in ("DEFAULT", "COLLATE", "PRIMARY") or it.owner not in change.converted:
        return False
    return change.has_other_values(it.columns[0])


def _is_implied(it: Clause, table: Table) -> bool:
    """Whether this is the `NOT NULL` of a key that can never be NULL."""
    is_strict_key = bool(table.options) and it.owner in table.key
    return it.kind == "NOT NULL" and (it.owner == table.rowid_column or is_strict_key)


def _is_free(wanted: Clause, change: Change) -> bool:
    """Whether the table can get this clause without a rebuild."""
    if wanted.owner not in change.added:
        return _is_implied(wanted, change.old)
    if wanted.kind == "DEFAULT":  # ADD COLUMN takes only a constant.
        return not wanted.text.upper().startswith(("DEFAULT (", "DEFAULT CURRENT_"))
    return wanted.kind not in ("PRIMARY", "UNIQUE") and "STORED" not in wanted.details


def _follows_model(it: Clause, model: Table) -> bool:
    """Whether the clause goes when the model lacks it."""
    if it.kind == "NOT NULL":
        return not model.find("GENERATED", it.owner)
    is_apart = it.owner is None and (it.kind == "PRIMARY" or (it.kind == "UNIQUE" and it.name))
    return bool(it.has_comment or it.kind == "REFERENCES" or is_apart)


def _replaces(new: Clause, it: Clause, table: Table) -> bool:
    if new.kind != it.kind or new.is_limit:
        return False
    if it.kind == "CHECK":
        columns = [{*table.columns} & clause.mentions for clause in (new, it)]
        return (it.name is not None and it.name == new.name) or columns[0] == columns[1]
    return it.kind == "PRIMARY" or {*new.columns} == {*it.columns}


def _has_heir(it: Clause, added: list[Clause]) -> bool:
    """Whether the model plainly has a new form of this clause."""
    place = (it.kind, it.columns)
    return it.kind in _ONE_FOR_A_COLUMN and any((new.kind, new.columns) == place for new in added)


def index_stays(old: Index, wanted: Index | None) -> bool:
    """`wanted` is the index of the models that has the same name."""
    if wanted is None:
        return old.has_expression and not old.has_comment
    if (old.table, old.is_unique, len(old.parts)) != (
        wanted.table,
        wanted.is_unique,
        len(wanted.parts),
    ):
        return False
    is_exact = old.has_comment
    has_where = old.where.is_like(wanted.where, is_exact) or not (is_exact or wanted.where.exact)
    return has_where and all(
        value.is_like(other, is_exact) and (order == its if is_exact else order >= its)
        for (value, order), (other, its) in zip(old.parts, wanted.parts)
    )
