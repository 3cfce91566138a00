"""The driver `sqlite+outrigger` of SQLAlchemy. It differs from pysqlite in one thing: `Numeric` is exact."""

from __future__ import annotations

import functools
import re
from collections.abc import Callable
from decimal import MAX_PREC, ROUND_HALF_UP, Context, Decimal
from typing import Any

from sqlalchemy import cast, pool, types, util
from sqlalchemy.dialects.sqlite.base import SQLiteCompiler, SQLiteDialect, SQLiteTypeCompiler
from sqlalchemy.sql import elements, functions, operators, selectable

from . import dbapi
from ._app import App
from ._money import warn
from ._sandbox import Sandbox

# mypy: disable-error-code="no-untyped-call, no-any-return"

_COMPARISONS = {operators.eq, operators.ne, operators.lt, operators.le, operators.gt, operators.ge}
_ARITHMETIC: dict[Any, str] = {
    operators.add: "decimal_add", operators.sub: "decimal_sub", operators.mul: "decimal_mul"}
_DIVISIONS = {operators.truediv, operators.floordiv, operators.mod}
_CHOICES = ("coalesce", "ifnull", "nullif", "iif", "min", "max", "sum")


def _is_exact(it: Any) -> bool:
    """SQLAlchemy often takes the type of an expression from its first part, as in `case((free, 0), else_=price)`."""
    parts: Any = ()
    if isinstance(it, elements.Case):
        parts = [it.else_, *(value for _, value in it.whens)]
    elif isinstance(it, functions.Function) and it.name.lower() in _CHOICES:
        parts = [*it.clauses][it.name.lower() == "iif":]
    elif isinstance(it, (elements.Grouping, elements.Label, elements.Over)):
        parts = [it.element]
    elif getattr(it, "operator", None) in _ARITHMETIC and not isinstance(it.type, (types.Float, types.String)):
        parts = it.clauses if isinstance(it, elements.ExpressionClauseList) else [it.left, it.right]
    return _is_numeric(getattr(it, "type", None)) or any(map(_is_exact, parts))


def _is_numeric(kind: Any) -> bool:
    while isinstance(kind, types.TypeDecorator):
        kind = kind.impl_instance
    return isinstance(kind, types.Numeric) and not isinstance(kind, types.Float)


def _as_decimal(sql: str) -> str:
    """A comparison then turns a number on its other side into a text, too, and compares the values."""
    # It may be a float, which CAST alone would give 17 digits.
    exact = sql if re.fullmatch(r"decimal_\w+\([^()]*\)", sql) else f"decimal_add({sql}, 0)"
    return f"(CAST({exact} AS TEXT) COLLATE decimal)"


def _rounding(write: Any, scale: int) -> Callable[[Any], str | None]:
    step, context = Decimal(1).scaleb(-scale), Context(MAX_PREC, ROUND_HALF_UP)
    return lambda value: None if (text := write(value)) is None else f"{context.quantize(Decimal(text), step):f}"


class _Numeric(types.Numeric[Any]):
    """It rounds nothing, because it also binds a factor. A value with fewer digits than the scale is read with further zeros."""

    def bind_processor(self, dialect: Any) -> Callable[[Any], Any]:
        def write(value: Any) -> str | None:
            if value is None:
                return None
            number = Decimal(repr(value) if isinstance(value, float) else value)
            if not number.is_finite() or abs(number.adjusted()) > 10_000:
                raise dbapi.DataError(f"{number} is no finite number, or has too many digits")
            return f"{number:f}"

        return write

    def literal_processor(self, dialect: Any) -> Callable[[Any], Any]:
        write = self.bind_processor(dialect)
        return lambda value: f"'{write(value)}'"

    def result_processor(self, dialect: Any, coltype: object) -> Callable[[Any], Any]:
        scale = self.scale if self.decimal_return_scale is None else self.decimal_return_scale

        def read(value: Any) -> Any:
            if value is None or not self.asdecimal:
                return None if value is None else float(value)
            if isinstance(value, float):  # From a column that another driver has created.
                return Decimal(repr(value) if scale is None else f"{value:.{scale}f}")
            number = Decimal(value)
            return Decimal(f"{number:.{scale}f}") if scale and -int(number.as_tuple().exponent) < scale else number

        return read


class _TypeCompiler(SQLiteTypeCompiler):
    def visit_NUMERIC(self, type_: Any, **kw: Any) -> str:
        # SQLite keeps a text as it is if the name of the type has TEXT in it.
        return super().visit_NUMERIC(type_, **kw).replace("NUMERIC", "DECIMAL_TEXT") + " COLLATE decimal"

    visit_DECIMAL = visit_NUMERIC


class _Compiler(SQLiteCompiler):
    """Each expression of the type `Numeric` is a text with the collation `decimal`."""

    @util.memoized_property
    def _bind_processors(self) -> Any:
        """A value that is stored in a column is rounded to the scale of that column, as in PostgreSQL."""
        found = dict(SQLiteCompiler._bind_processors.fget(self))
        for it, name in self.bind_names.items():
            if it._is_crud and _is_numeric(it.type) and (scale := getattr(it.type, "scale", None)) is not None:
                found[name] = _rounding(found[name], scale)
        return found

    def visit_binary(self, binary: Any, *more: Any, **kw: Any) -> str:
        operator, sides = binary.operator, (binary.left, binary.right)
        if not any(map(_is_exact, (binary, *sides))) or kw.get("override_operator"):
            return super().visit_binary(binary, *more, **kw)
        if operator in _ARITHMETIC and _is_exact(binary):
            left, right = (self.process(it, **kw) for it in sides)
            return _as_decimal(f"{_ARITHMETIC[operator]}({left}, {right})")
        if operator in _COMPARISONS and not any(
                _is_exact(it) and not isinstance(it, elements.BindParameter) for it in sides):
            binary = binary._clone()
            binary.left, binary.right = (cast(it, it.type) if _is_exact(it) else it for it in sides)
        if operator in _DIVISIONS and any(map(_is_exact, sides)):
            warn("SQLite divides a Numeric as a float. Divide in Python, or multiply with a Decimal")
        sql = super().visit_binary(binary, *more, **kw)
        return _as_decimal(sql) if _is_exact(binary) else sql

    def visit_expression_clauselist(self, clauselist: Any, **kw: Any) -> str:
        """Such as `a + b + c`."""
        if not (name := _ARITHMETIC.get(clauselist.operator)) or not _is_exact(clauselist):
            return super().visit_expression_clauselist(clauselist, **kw)
        parts = [self.process(it, **kw) for it in clauselist.clauses]
        return _as_decimal(functools.reduce(lambda left, right: f"{name}({left}, {right})", parts))

    def _add_to_result_map(self, keyname: Any, name: Any, objects: Any, type_: Any) -> None:
        is_mistaken = not _is_numeric(type_) and any(map(_is_exact, objects))
        super()._add_to_result_map(keyname, name, objects, types.Numeric() if is_mistaken else type_)

    def visit_neg_unary_operator(self, unary: Any, operator: Any, **kw: Any) -> str:
        sql = self.process(unary.element, **kw)
        return _as_decimal(f"decimal_sub(0, {sql})") if _is_exact(unary) else f"-{sql}"

    def visit_cast(self, cast: Any, **kw: Any) -> str:
        return _as_decimal(self.process(cast.clause, **kw)) if _is_exact(cast) else super().visit_cast(cast, **kw)

    def visit_function(self, func: Any, *more: Any, **kw: Any) -> str:
        is_bare, name = kw.pop("outrigger_bare", None) is func, func.name.lower()
        if name in ("avg", "total", "round", "abs") and any(map(_is_exact, func.clauses)):
            warn(f"SQLite computes {name}() of a Numeric as a float. Use sum() and count(), and round in Python")
        sql = super().visit_function(func, *more, **kw)
        if not _is_exact(func):
            return sql
        sql = f"decimal_{sql}" if name == "sum" else sql
        return sql if is_bare else _as_decimal(sql)

    def visit_over(self, over: Any, **kw: Any) -> str:
        """Nothing may stand between a function and its OVER or FILTER."""
        sql = super().visit_over(over, **{**kw, "outrigger_bare": over.element})
        return _as_decimal(sql) if _is_exact(over) else sql

    def visit_funcfilter(self, funcfilter: Any, **kw: Any) -> str:
        sql = super().visit_funcfilter(funcfilter, **{**kw, "outrigger_bare": funcfilter.func})
        return _as_decimal(sql) if _is_exact(funcfilter) and kw.get("outrigger_bare") is not funcfilter else sql

    def visit_case(self, clause: Any, **kw: Any) -> str:
        sql = super().visit_case(clause, **kw)
        return _as_decimal(sql) if _is_exact(clause) else sql

    def visit_grouping(self, grouping: Any, *more: Any, **kw: Any) -> str:
        is_list = kw.pop("outrigger_list", None) is grouping
        sql = super().visit_grouping(grouping, *more, **kw)
        is_value = isinstance(grouping, selectable.ScalarSelect) and not is_list
        return _as_decimal(sql) if is_value and _is_exact(grouping) else sql

    def visit_in_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return self._generate_generic_binary(binary, " IN ", **{**kw, "outrigger_list": binary.right})

    def visit_not_in_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return super().visit_not_in_op_binary(binary, operator, **{**kw, "outrigger_list": binary.right})


class Dialect(SQLiteDialect):
    driver = "outrigger"
    supports_statement_cache = True
    supports_native_decimal = True
    returns_native_bytes = True
    statement_compiler = _Compiler
    type_compiler_cls = _TypeCompiler
    colspecs = util.update_copy(SQLiteDialect.colspecs, {types.Numeric: _Numeric, types.Float: types.Float})
    ischema_names = util.update_copy(SQLiteDialect.ischema_names, {"DECIMAL_TEXT": types.NUMERIC})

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
        sandbox = Sandbox(App("test", {}, times="sqlite"))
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
