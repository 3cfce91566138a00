"""The driver `sqlite+outrigger` of SQLAlchemy. Unlike pysqlite, it computes money and times as PostgreSQL does."""

from __future__ import annotations

import re
import uuid
from collections.abc import Callable
from typing import Any, NoReturn

from sqlalchemy import CheckConstraint, exc, pool, types, util
from sqlalchemy.dialects.sqlite.base import (
    SQLiteDDLCompiler,
    SQLiteDialect,
    SQLiteExecutionContext,
    SQLiteTypeCompiler,
)
from sqlalchemy.sql import elements

from . import dbapi
from ._orm import decimals
from ._orm import times as _times
from ._orm.compiler import Compiler
from ._orm.kinds import TEMPORAL, Kind, Kinds
from ._orm.limits import counted_key
from ._orm.unlisted import stored_default
from ._program.app import App
from ._sandbox import Sandbox
from ._values.parameters import tokens

# mypy: disable-error-code="no-untyped-call, no-any-return"

_IN_PLACE_OF_TYPES = {
    "ARRAY": "JSON for a list, or a table with a row for each item",
    "CITEXT": 'String(collation="NOCASE"), which ignores the case of ASCII letters, or String with a unique Index on func.lower(…)',
    "TSVECTOR": "a full-text index in a migration of your own",
    "MONEY": "Numeric(19, 2)",
    "INTERVAL": "sqlalchemy.Interval",
    "BYTEA": "LargeBinary",
    "HSTORE": "JSON",
    **dict.fromkeys(["INET", "CIDR", "MACADDR", "MACADDR8"], "String"),
}
_ARITHMETIC = {"+", "-", "*", "/", "%"}
# A bracket after these words is no call, or a call that takes the text of a time as it is.
_KEEP_TIMES = {"and", "or", "not", "in", "between", "case", "when", "then", "else", "cast", "typeof", "length"}


class _Uuid(types.Uuid[Any]):
    def bind_processor(self, dialect: Any) -> Callable[[Any], Any]:
        """PostgreSQL also takes a text, in any spelling."""
        return lambda value: None if value is None else (uuid.UUID(value) if isinstance(value, str) else value).hex


class _TypeCompiler(SQLiteTypeCompiler):
    def visit_NUMERIC(self, type_: Any, **kw: Any) -> str:
        # SQLite keeps a text as it is if the name of the type has TEXT in it.
        return super().visit_NUMERIC(type_, **kw).replace("NUMERIC", "DECIMAL_TEXT") + " COLLATE decimal"

    visit_DECIMAL = visit_NUMERIC

    def visit_UUID(self, type_: Any, **kw: Any) -> str:
        """A column of the type UUID would turn an id such as 00…1e5 into a number."""
        return "CHAR(32)"

    def visit_unsupported_compilation(self, element: Any, err: Exception, **kw: Any) -> NoReturn:
        name = type(element).__name__
        instead = _IN_PLACE_OF_TYPES.get(name, "String, or JSON")
        raise exc.CompileError(f"SQLite has no type {name}. Write {instead}. To keep the type for PostgreSQL, "
                               'write with_variant(TYPE, "sqlite")')


class _DdlCompiler(SQLiteDDLCompiler):
    def visit_create_table(self, create: Any, **kw: Any) -> str:
        table, kinds = create.element, Kinds(self.dialect)
        constraints = [*table.constraints, *(it for column in table.c for it in column.constraints)]
        if any(dict(it.dialect_kwargs).get("postgresql_nulls_not_distinct") for it in [*constraints, *table.indexes]):
            kinds.refuse(f"SQLite ignores postgresql_nulls_not_distinct in {table.name}. Write a unique Index on func.coalesce(…)")
        formulas = [it.sqltext for it in constraints if isinstance(it, CheckConstraint)]
        columns = {it.name.lower(): kinds.of(it) for it in table.c}
        for it in [*formulas, *(it.computed.sqltext for it in table.c if it.computed is not None)]:
            if isinstance(it, elements.TextClause) and (name := _misused_column(it.text, columns)):
                kinds.refuse(f"SQLite would take {table.name}.{name} for a number in: {it.text}. "
                             "Write this formula as an expression of the columns, and not as a text")
        compiler: Any = self.sql_compiler
        compiler.kinds.is_for_table = True
        return super().visit_create_table(create, **kw)

    def visit_primary_key_constraint(self, constraint: Any, **kw: Any) -> Any:
        sql, key = super().visit_primary_key_constraint(constraint, **kw), counted_key(constraint.table)
        if not sql or key is None or self.type_compiler.process(key.type, type_expression=key) != "INTEGER":
            return sql
        columns, _, rest = sql.rpartition(")")
        return f"{columns} AUTOINCREMENT){rest}"

    def visit_create_index(self, create: Any, *more: Any, **kw: Any) -> str:
        texts = [it.text for it in create.element.expressions if isinstance(it, elements.TextClause)]
        if re.search(r"(?i)\b(lower|upper)\s*\(", " ".join(texts)):
            Kinds(self.dialect).refuse(
                f"in the text of the index {create.element.name}, lower and upper know only ASCII, and would not "
                "serve func.lower or func.upper. Write unicode_lower or unicode_upper there")
        return super().visit_create_index(create, *more, **kw)

    def get_column_default_string(self, column: Any) -> str | None:
        sql = super().get_column_default_string(column)
        return sql and stored_default(Kinds(self.dialect), column, sql)

    def visit_computed_column(self, generated: Any, **kw: Any) -> str:
        if not isinstance(generated.sqltext, elements.TextClause):
            compiler: Any = self.sql_compiler
            formula = compiler.stored(generated.sqltext, generated.column.type)
            generated = type(generated)(formula, generated.persisted)
        return super().visit_computed_column(generated, **kw)


def _misused_column(formula: str, columns: dict[str, Kind]) -> str | None:
    """Returns a time that this SQL computes with."""
    words, calls = ["", *(it[0].lower() for it in tokens(formula)), ""], [""]
    plain = [it for it in words if it not in ("(", ")")]
    at = -1  # In `plain`.
    for before, word in zip(["", *words], words):
        if word == "(":
            calls.append(before if before.isidentifier() and before not in _KEEP_TIMES else "")
        elif word == ")":
            calls = calls[:-1] or [""]
        else:
            at += 1
            kind, call = columns.get(name := word.strip('"`[]')), next(filter(None, reversed(calls)), "")
            is_operand = not call and _ARITHMETIC.intersection(plain[at - 1:at + 2])
            if kind in TEMPORAL and is_operand:
                return name
    return None


class _Context(SQLiteExecutionContext):
    def pre_exec(self) -> None:
        if isinstance(self.compiled, Compiler) and self.compiled.kinds.checks:
            for values in self.compiled_parameters:
                self.compiled.check_parameters(values)
        if isinstance(self.compiled, Compiler) and not self.compiled.kinds.may_be_cached:
            self._leave_cache()

    def _leave_cache(self) -> None:
        cache = self.execution_options.get("compiled_cache", self.root_connection.engine._compiled_cache) or {}
        own = self.compiled and self.compiled.cache_key
        for key in [key for key in [*cache] if own and key[1] == own.key]:
            cache.pop(key, None)

    def create_server_side_cursor(self) -> Any:
        """For `AsyncSession.stream`. The rows arrive at once all the same."""
        return self.create_default_cursor()


class Dialect(SQLiteDialect):
    driver = "outrigger"
    supports_statement_cache = True
    supports_native_decimal = True
    returns_native_bytes = True
    statement_compiler = Compiler
    execution_ctx_cls = _Context
    ddl_compiler = _DdlCompiler
    type_compiler_cls = _TypeCompiler
    colspecs = util.update_copy(SQLiteDialect.colspecs, {
        types.Numeric: decimals.Numeric, types.Float: types.Float, types.DateTime: _times.DateTime, types.Uuid: _Uuid})
    ischema_names = util.update_copy(SQLiteDialect.ischema_names, {"DECIMAL_TEXT": types.NUMERIC})
    describes_existing_tables = False  # See `Kinds.refuse`.
    spells_out_amounts = False  # For the comparison of a model with a table of release 0.1.22.

    @classmethod
    def import_dbapi(cls) -> Any:
        return dbapi

    @classmethod
    def get_pool_class(cls, url: Any) -> type[pool.Pool]:
        return pool.StaticPool

    def create_connect_args(self, url: Any) -> Any:
        if url.host or url.database:
            raise ValueError("sqlite+outrigger:// names no cluster: it opens empty tables for a test. "
                             "In a command or a query, use outrigger.sqlalchemy.session(tx)")
        return [], {}

    def connect(self, *args: Any, **options: Any) -> Any:
        sandbox = Sandbox(App("test", {}))
        connection = sandbox.connect()
        connection._end = sandbox.close
        return connection

    def _get_server_version_info(self, connection: Any) -> Any:
        return dbapi.sqlite_version_info

    def get_isolation_level_values(self, dbapi_connection: Any) -> Any:
        return ["SERIALIZABLE", *["AUTOCOMMIT"] * hasattr(dbapi_connection, "autocommit")]

    def get_isolation_level(self, dbapi_connection: Any) -> Any:
        return "SERIALIZABLE"

    def set_isolation_level(self, dbapi_connection: Any, level: str) -> None:
        if hasattr(dbapi_connection, "autocommit"):
            dbapi_connection.autocommit = level == "AUTOCOMMIT"

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        return bool(getattr(dbapi_conn, "autocommit", False))

    def do_rollback_to_savepoint(self, connection: Any, name: str) -> None:
        """SQLAlchemy would leave it open, which the node takes for a mistake."""
        super().do_rollback_to_savepoint(connection, name)
        self.do_release_savepoint(connection, name)

    def get_table_names(self, connection: Any, *more: Any, **kw: Any) -> list[str]:
        return [it for it in super().get_table_names(connection, *more, **kw) if not it.startswith("outrigger_")]

    def get_temp_table_names(self, connection: Any, *more: Any, **kw: Any) -> list[str]:
        return [it for it in super().get_temp_table_names(connection, *more, **kw) if not it.startswith("outrigger_")]


class AsyncDialect(Dialect):
    """For an engine whose connection waits in the event loop."""

    is_async = True
    supports_statement_cache = True
    supports_server_side_cursors = True
