"""What a column of PostgreSQL does by its type, and SQLite only if a migration says so: limits, and counting from a start."""

from __future__ import annotations

from typing import Any

import sqlalchemy as sa

from .definitions import LIMIT_COMMENT, Clause, Column, clause
from .kinds import Kind, Kinds

_BITS = [(sa.SmallInteger, 16), (sa.BigInteger, 64), (sa.Integer, 32)]
_COUNTING = (
    "SQLite counts only an integer that is the primary key, and only by 1. Keep the last number in a "
    "row, and count it up in the command. Commands take turns, so such numbers have no gaps"
)


def _type_in_postgresql(kinds: Kinds, type_: Any) -> Any:
    """`with_variant(Integer, "sqlite")` is the usual way to a large key that SQLite counts."""
    stored = kinds.stored_type(type_)
    theirs = type_._variant_mapping.get("postgresql", type_)
    return theirs if isinstance(theirs, stored._type_affinity) else stored


def bits_of(kinds: Kinds, type_: Any) -> int:
    """For a type of integers."""
    theirs = _type_in_postgresql(kinds, type_)
    return next(bits for base, bits in _BITS if isinstance(theirs, base))


def limit_of(kinds: Kinds, model: sa.Column[Any], column: Column) -> Clause | None:
    """Returns the check that refuses what PostgreSQL's type refuses."""
    type_, kind, it = _type_in_postgresql(kinds, model.type), kinds.of(model), column.spelling
    is_enum = any(isinstance(one, sa.Enum) for one in (type_, kinds.stored_type(model.type)))
    if model.computed is not None or is_enum:
        return None

    if kind is Kind.INTEGER:
        bits = bits_of(kinds, model.type)
        size = (
            f" AND {it} BETWEEN {-(2 ** (bits - 1))} AND {2 ** (bits - 1) - 1}" if bits < 64 else ""
        )
        check = f"{it} = CAST({it} AS INTEGER){size}"
    elif kind is Kind.TEXT and type_.length is not None:
        check = f"length({it}) <= {type_.length}"
    elif kind is Kind.DECIMAL and type_.precision is not None:
        digits = type_.precision - (type_.scale or 0)
        check = f"{it} > '-1e{digits}' AND {it} < '1e{digits}'"
    else:
        return None

    return clause(f"{LIMIT_COMMENT} CHECK ({check})", column.name.lower())


def counter_of(column: sa.Column[Any]) -> Any:
    """Returns the `Sequence` or the `Identity` of a column."""
    is_sequence = isinstance(column.default, sa.Sequence) and not column.default.optional
    return column.default if is_sequence else column.identity


def counted_key(table: sa.Table) -> sa.Column[Any] | None:
    """Returns the key that PostgreSQL would take from a sequence, which gives no number out twice.

    SQLite does that only with AUTOINCREMENT. A model can do without by `sqlite_autoincrement=False`.
    """
    options = dict(table.dialect_kwargs)
    is_wanted = options.get("sqlite_autoincrement", True) and options.get("sqlite_with_rowid", True)
    return table.autoincrement_column if is_wanted and len(table.primary_key) == 1 else None


def problem_of_counter(column: sa.Column[Any]) -> str | None:
    """Returns why SQLite cannot give this column the numbers that its model asks for."""
    if (counter := counter_of(column)) is None:
        return None

    def has_it(other: sa.Column[Any]) -> bool:
        return (
            other is not column
            and isinstance(other.default, sa.Sequence)
            and other.default.name == counter.name
        )

    others = (other for table in column.table.metadata.tables.values() for other in table.c)
    is_shared = isinstance(counter, sa.Sequence) and any(map(has_it, others))
    is_key = [*column.table.primary_key] == [column] and column is column.table.autoincrement_column
    is_plain = counter.increment in (None, 1) and not counter.cycle and first_number(column) >= 1
    if is_key and is_plain and not is_shared:
        return None
    return f"{column.table.name}.{column.name} would not get the numbers of its {type(counter).__name__}. {_COUNTING}"


def first_number(column: sa.Column[Any]) -> int:
    counter = counter_of(column)
    return next(int(it) for it in (counter.start, counter.minvalue, 1) if it is not None)


def check_insert(kinds: Kinds, table: Any, given: set[str]) -> None:
    """`given` has the keys of the columns for which an INSERT has values."""
    for column in table.c:
        if not isinstance(column, sa.Column) or (counter := counter_of(column)) is None:
            continue
        if column.key in given and getattr(counter, "always", False):
            kinds.refuse(
                f"{table.name}.{column.name} has Identity(always=True), so it takes no value. Leave it out"
            )
        elif (
            column.key not in given
            and not column.primary_key
            and (problem := problem_of_counter(column))
        ):
            kinds.refuse(problem)
