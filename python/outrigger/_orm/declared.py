"""What a SQLAlchemy model declares, as the definitions that a migration compares and writes."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import math
import re
from collections.abc import Container, Iterable, Iterator
from typing import Any

import sqlalchemy as sa
from sqlalchemy.dialects import sqlite
from sqlalchemy.schema import CreateIndex, CreateTable

from .._values.model_columns import OWN_TYPE
from .conversions import FALSE, TRUE, kind_of, literal
from .decimals import Decimals, rounding
from .definitions import Clause, Column, Expression, Index, Table, clause
from .kinds import Kind, Kinds
from .limits import counted_key, counter_of, first_number, limit_of, problem_of_counter

# SQLite would turn some texts in such a column into numbers, so the node warns of these names.
_BETTER_TYPES = {"UUID": "CHAR(32)", "JSONB": "JSON"}
_WITH_COMMENT = ("CHECK", "DEFAULT", "COLLATE", "GENERATED", "UNIQUE")
_CONVERTERS = ("process_bind_param", "process_result_value", "bind_processor", "result_processor")


@dataclasses.dataclass
class Declared:
    model: sa.Table
    table: Table
    indexes: list[Index]
    columns: dict[str, sa.Column[Any]]  # By their names in lower case.
    dialect: sa.Dialect
    refusal: TypeError | None  # Why no migration may write this model.

    @classmethod
    def of(cls, model: sa.Table, dialect: sa.Dialect) -> Declared:
        if model.schema not in (None, "main"):
            raise RuntimeError(f"there is only one schema, so remove that of {model.fullname}")
        try:
            (table, indexes), refusal = _compiled(model, dialect), None
        except TypeError as error:  # A table that exists can stay as it is.
            lenient: Any = type(dialect)()
            lenient.describes_existing_tables = True
            (table, indexes), refusal = _compiled(model, lenient), error
        # An index gets no such form, because with the decimal functions it would serve no query.
        before: Any = type(dialect)()
        before.describes_existing_tables = before.spells_out_amounts = True
        for it, old in zip(table.clauses, _compiled(model, before)[0].clauses):
            it.value.spelled_out = old.value
        # Earlier releases have written most expressions as SQLAlchemy's own dialect does.
        with contextlib.suppress(sa.exc.CompileError):
            plain, plain_indexes = _compiled(model, sqlite.dialect())
            for its, other in zip(_expressions(table, indexes), _expressions(plain, plain_indexes)):
                # An index on `lower` would serve no query, because these have `unicode_lower`.
                its.earlier = None if re.search(r"\b(unicode_|glob\b)", its.loose) else other.loose
        columns = {it.name.lower(): it for it in model.columns}
        for key, column in table.columns.items():
            column.comment = _comment(columns[key].type, dialect)
            column.type = _BETTER_TYPES.get(column.type, column.type)
            # No other name of the type numbers new rows, and this one has 64 bits, too.
            if columns[key] is model.autoincrement_column and kind_of(column) == "integer":
                column.type = "INTEGER"
            table.clauses += filter(None, [limit_of(Kinds(dialect), columns[key], column)])
        table.clauses = [with_stored_default(it, table) for it in table.clauses]
        for it in table.clauses:
            it.has_comment = it.kind in _WITH_COMMENT
        # A table that exists is not rebuilt only for the counter, unless its model asks for that.
        table = table.with_counter(bool(model.dialect_options["sqlite"]["autoincrement"]))
        return cls(model, table, indexes, columns, dialect, refusal)

    @property
    def counts(self) -> bool:
        """Whether a new or a rebuilt table gets `AUTOINCREMENT`."""
        return counted_key(self.model) is not None

    def creation(self) -> list[str]:
        """Returns the statements that create the table, and let its key count from the start of its sequence."""
        key = self.table.rowid_column
        if (
            key is None
            or counter_of(self.columns[key]) is None
            or problem_of_counter(self.columns[key])
        ):
            table = self.table.with_counter(self.table.has_counter or self.counts)
            return [table.sql(table.spelling)]

        table = self.table.with_counter(True)
        last = first_number(self.columns[key]) - 1
        start = f"INSERT INTO sqlite_sequence VALUES ({literal(table.name)}, {last})"
        return [table.sql(table.spelling), *([start] if last else [])]

    def check_counters(self, new_columns: Iterable[str]) -> None:
        """Refuses a new column that SQLite cannot count."""
        for key in new_columns:
            if problem := problem_of_counter(self.columns[key]):
                raise TypeError(problem)

    def lost_counters(self, old: Table, next_number: int) -> list[str]:
        """Returns what the counters of existing columns do not do. `next_number` is that of the key."""
        notes = []
        for key, column in self.columns.items():
            if key not in old.columns or counter_of(column) is None:
                continue
            if problem := problem_of_counter(column):
                notes.append(problem)
            elif (start := first_number(column)) > next_number:
                notes.append(
                    f"{old.name}.{column.name} exists, so it does not count from {start}. "
                    f"For that, insert a row with the key {start - 1} in a migration"
                )
        return notes

    def reused_ids(self, table: Table) -> list[str]:
        """Returns a note if the table, as the migration leaves it, lacks the counter."""
        if not self.counts or table.has_counter or not table.rowid_column:
            return []
        advice = 'To rebuild it with a counter, give its model __table_args__ = {"sqlite_autoincrement": True}'
        return [f"{table.name} gives the id of a deleted last row out again. {advice}"]

    def python_default(self, key: str) -> Clause | None:
        """Returns a `DEFAULT` that gives the existing rows what Python would give a new row."""
        default: Any = self.columns[key].default
        if default is None or not default.is_scalar:
            return None
        kinds, type_ = Kinds(self.dialect), self.columns[key].type
        write: Any = type_.dialect_impl(self.dialect).bind_processor(self.dialect)
        if kinds.of_type(type_) is Kind.DECIMAL:
            scale = Decimals(kinds).scale(type_)
            write = write if scale is None else rounding(write, scale)
        match write(default.arg) if write else default.arg:
            case str(text):
                return clause(f"DEFAULT {literal(text)}", key)
            case bytes(data):
                return clause(f"DEFAULT x'{data.hex()}'", key)
            case int(number) | float(number) if math.isfinite(number):
                return clause(f"DEFAULT {number + 0}", key)  # Also for a bool or an IntEnum.
        return None

    def index_notes(self, names: Container[str]) -> list[str]:
        """Returns what the author must know about these new indexes."""
        return [
            f"the index {it.name} has postgresql_where, which SQLite ignores. Add sqlite_where"
            for it in sorted(self.model.indexes, key=str)
            if str(it.name).lower() in names
            and it.dialect_kwargs.get("postgresql_where") is not None
            and it.dialect_kwargs.get("sqlite_where") is None
        ]


def _compiled(model: sa.Table, dialect: sa.Dialect) -> tuple[Table, list[Index]]:
    table = Table.read(str(CreateTable(model).compile(dialect=dialect)))
    indexes = [
        Index.read(str(CreateIndex(it).compile(dialect=dialect)), True) for it in model.indexes
    ]
    return table, sorted(indexes, key=lambda it: it.name)


def _expressions(table: Table, indexes: list[Index]) -> Iterator[Expression]:
    yield from (it.value for it in table.clauses)
    for index in indexes:
        yield from (index.where, *(value for value, _ in index.parts))


def with_stored_default(it: Clause, table: Table) -> Clause:
    """Models for PostgreSQL have `server_default="false"`, and Python takes that text for true."""
    if it.kind == "DEFAULT" and kind_of(table.columns[it.columns[0]]) == "boolean":
        value = it.value.exact.strip("'").lower()
        if value in TRUE + FALSE:
            return clause(f"DEFAULT {int(value in TRUE)}", it.columns[0])
    return it


def _comment(kind: Any, dialect: sa.Dialect) -> str | None:
    """Returns what the name of the type in SQLite does not tell a later migration."""
    kind = kind._variant_mapping.get(dialect.name, kind)
    if isinstance(kind, sa.Enum):
        return "Enum " + json.dumps(kind.enums).replace("/", r"\/")
    if isinstance(kind, sa.types.UserDefinedType | sqlite.DATETIME | sqlite.DATE | sqlite.TIME):
        return OWN_TYPE
    if type(kind) is getattr(sqlite, "JSONB", None):  # It is binary, unlike that for PostgreSQL.
        return "JSONB"
    for it in (sa.Interval, sa.DateTime, sa.Uuid):
        if isinstance(kind, it):
            return it.__name__
    if not isinstance(kind, sa.TypeDecorator):
        return None
    if any(getattr(type(kind), it) is not getattr(sa.TypeDecorator, it) for it in _CONVERTERS):
        return OWN_TYPE
    return _comment(kind.impl_instance, dialect)


def is_same_type(old: Column, new: Column) -> bool:
    """Compares only the names, of which some are written in another way today."""
    was, now = (_BETTER_TYPES.get(it.type.upper(), it.type).upper().split() for it in (old, new))
    return "".join(was).replace(",0)", ")") == "".join(now).replace(",0)", ")")
