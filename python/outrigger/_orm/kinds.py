"""Tells the dialect what PostgreSQL would take a SQLAlchemy expression for.

SQLAlchemy's own type is not enough: `lag(price)` has none, and `case((free, 0), else_=price)` has
that of its first part.
"""

from __future__ import annotations

import enum
import functools
from collections.abc import Callable
from typing import Any

from sqlalchemy import types
from sqlalchemy.dialects import sqlite
from sqlalchemy.sql import elements, functions, operators, selectable

# mypy: disable-error-code="no-untyped-call"


class Kind(enum.IntEnum):
    """A choice among values of several kinds has the last of these kinds."""

    UNKNOWN = enum.auto()
    TEXT = enum.auto()
    JSON = enum.auto()
    BOOLEAN = enum.auto()
    INTEGER = enum.auto()
    FLOAT = enum.auto()
    UUID = enum.auto()
    CLOCK = enum.auto()  # A time of day.
    DATE = enum.auto()
    TIME = enum.auto()
    ZONED = enum.auto()
    INTERVAL = enum.auto()
    DECIMAL = enum.auto()


TIMES = {Kind.TIME, Kind.ZONED}
DATED = {Kind.DATE, *TIMES}
TEMPORAL = {Kind.CLOCK, Kind.INTERVAL, *DATED}
SIGNS: dict[Any, str] = {
    operators.add: "+",
    operators.sub: "-",
    operators.mul: "*",
    operators.truediv: "/",
    operators.floordiv: "//",
    operators.mod: "%",
}
# The kinds of the sums, differences and products of times that the dialect computes.
OF_TIMES = {
    **{(it, sign, Kind.INTERVAL): max(it, Kind.TIME) for it in DATED for sign in "+-"},
    **{(Kind.INTERVAL, "+", it): max(it, Kind.TIME) for it in DATED},
    **{(left, "-", right): Kind.INTERVAL for left in DATED for right in DATED},
    **{(Kind.INTERVAL, sign, Kind.INTERVAL): Kind.INTERVAL for sign in "+-"},
    **{(Kind.DATE, sign, Kind.INTEGER): Kind.DATE for sign in "+-"},
    (Kind.INTEGER, "+", Kind.DATE): Kind.DATE,
    (Kind.DATE, "-", Kind.DATE): Kind.INTEGER,
    (Kind.INTERVAL, "*", Kind.INTEGER): Kind.INTERVAL,
    (Kind.INTEGER, "*", Kind.INTERVAL): Kind.INTERVAL,
}
# The functions that return one of their arguments, and which arguments those can be.
CHOICES = {
    **dict.fromkeys(["coalesce", "ifnull", "min", "max", "greatest", "least"], slice(None)),
    **dict.fromkeys(["first_value", "last_value", "nth_value", "distinct"], slice(1)),
    **dict.fromkeys(["lag", "lead"], slice(0, 3, 2)),
    "nullif": slice(None),
    "iif": slice(1, None),
}
# The node computes these functions of an amount exactly.
EXACT_FUNCTIONS = ("avg", "round", "abs", "floor", "ceil", "ceiling")
BETWEEN = (operators.between_op, operators.not_between_op)
OF_TRUTHS = {"bool_or": "max", "bool_and": "min", "every": "min"}
NOW = ("now", "current_timestamp")
FRACTIONAL_FIELDS = ("second", "epoch")

# In PostgreSQL, these functions give a float for integers, too.
_OF_FLOATS = ("sqrt", "power", "pow", "exp", "ln", "log", "random")
_DECIMAL_FUNCTIONS = {f"decimal_{it}" for it in ("add", "sub", "mul", "div", "round", "sum")}
_OF_TYPES: list[tuple[Any, Kind]] = [
    (types.Float, Kind.FLOAT),
    (types.Numeric, Kind.DECIMAL),
    (types.Integer, Kind.INTEGER),
    (types.String, Kind.TEXT),
    (types.Boolean, Kind.BOOLEAN),
    (types.Interval, Kind.INTERVAL),
    (types.DateTime, Kind.TIME),
    (types.Date, Kind.DATE),
    (types.Time, Kind.CLOCK),
    (types.Uuid, Kind.UUID),
    (types.JSON, Kind.JSON),
]
_FORMATS = {it._storage_format for it in (sqlite.DATETIME, sqlite.DATE, sqlite.TIME)}


class Sql(elements.ColumnElement[Any]):
    """SQL around other expressions. `write` gets the SQL of each part, and may repeat it."""

    __visit_name__ = "outrigger_sql"
    inherit_cache = False

    def __init__(self, write: str | Callable[..., str], *parts: Any) -> None:
        self.write = write.format if isinstance(write, str) else write
        self.parts = parts

    @property
    def _from_objects(self) -> Any:
        return [table for it in self.parts for table in it._from_objects]


class Call:
    """A function with its FILTER and its OVER. `function` is None if `whole` is something else."""

    def __init__(self, whole: Any) -> None:
        self.whole = inner = whole
        while place := _place_of_function(inner):
            inner = getattr(inner, place)
        self.function: Any = inner if isinstance(inner, functions.Function) else None
        self.name: str = "" if self.function is None else inner.name.lower()
        self.arguments: list[Any] = [*getattr(inner.clauses, "clauses", ())] if self.name else []

    def of(self, name: str, *arguments: Any) -> Any:
        """Returns the call of another function of SQLite, with the same FILTER and OVER."""

        def replaced(it: Any) -> Any:
            if not (place := _place_of_function(it)):
                return Sql(lambda *parts: f"{name}({', '.join(parts)})", *arguments)
            setattr(it := it._clone(), place, replaced(getattr(it, place)))
            return it

        return replaced(self.whole)

    def changed(self, change: Callable[[Any], Any]) -> list[Any]:
        """Returns the arguments after a change of each value."""
        return [
            Sql("DISTINCT {}", change(choices(bare(it))[0])) if _is_distinct(it) else change(it)
            for it in self.arguments
        ]


def _is_distinct(it: Any) -> bool:
    it = bare(it)
    return getattr(it, "operator", None) is operators.distinct_op or Call(it).name == "distinct"


def _place_of_function(it: Any) -> str | None:
    if isinstance(it, elements.FunctionFilter):
        return "func"
    return "element" if isinstance(it, elements.Over) else None


def bare(it: Any) -> Any:
    while isinstance(it, (elements.Grouping, elements.Label)):
        it = it.element
    return it


def is_bind(it: Any) -> bool:
    it = bare(it)
    return isinstance(getattr(it, "typed_expression", it), elements.BindParameter)


def is_null(it: Any) -> bool:
    return isinstance(bare(it), elements.Null)


def is_stored(it: Any) -> bool:
    """Whether it is a column of a table, which can have an index."""
    it = bare(it)
    return isinstance(it, elements.ColumnClause) and all(map(is_stored, _sources(it)))


def _sources(column: Any) -> list[Any]:
    """Returns what a column of a subquery or of an alias stands for."""
    return [*{id(it): it for it in map(bare, getattr(column, "_proxies", ()))}.values()]


def selects(it: Any) -> list[Any]:
    """Returns the parts of a UNION and its like, or the one SELECT."""
    if isinstance(it, selectable.SelectStatementGrouping):
        return selects(it.element)
    is_compound = isinstance(it, selectable.CompoundSelect)
    return [one for part in it.selects for one in selects(part)] if is_compound else [it]


def operands(it: Any) -> list[Any]:
    """Returns the operands of arithmetic, or nothing."""
    if isinstance(it, elements.BinaryExpression) and it.operator in SIGNS:
        return [it.left, it.right]
    is_chain = isinstance(it, elements.ExpressionClauseList) and it.operator in SIGNS
    return [*it.clauses] if is_chain else []


def choices(it: Any) -> list[Any]:
    """Returns the expressions of which `it` gives one value, or nothing."""
    if isinstance(it, elements.Case):
        return [*(value for _, value in it.whens), it.else_]
    if isinstance(it, selectable.ScalarSelect):
        return [one for part in selects(it.element) for one in [*part.selected_columns][:1]]
    if isinstance(it, elements.ColumnClause):
        return _sources(it)
    if isinstance(it, (elements.Grouping, elements.Label)):
        return [it.element]
    if isinstance(it, elements.UnaryExpression):
        return [it.element] if it.operator in (None, operators.neg, operators.distinct_op) else []
    call = Call(it)
    return call.arguments[CHOICES.get(call.name, slice(0))]


def others(comparison: Any) -> list[Any]:
    """Returns that with which the left side is compared: one value, two bounds or a list."""
    right = bare(comparison.right)
    has_bounds = comparison.operator in BETWEEN
    is_list = has_bounds or isinstance(right, elements.ClauseList)
    return [*right.clauses] if is_list else [comparison.right]


def with_sides(comparison: Any, left: Any, rights: list[Any]) -> Any:
    """Returns a copy of a comparison with another left side, and a value for each of `others`."""
    copy = comparison._clone()
    copy.left, copy.right = left, rights[0]
    if comparison.operator in BETWEEN:
        copy.right = Sql("{} AND {}", *rights)
    elif isinstance(bare(comparison.right), elements.ClauseList):
        copy.right = Sql(lambda *parts: f"({', '.join(parts)})", *rights)
    return copy


def in_place_of(type_: Any, right: Any) -> Any:
    """The program's own type still gets each value, as it does with PostgreSQL."""
    if not isinstance(type_, types.TypeDecorator) or isinstance(type_, types.Interval):
        return right
    copy, inner = type_.copy(), in_place_of(type_.impl_instance, right)
    vars(copy).update(impl=inner, impl_instance=inner, load_dialect_impl=lambda _: inner)
    return copy


class Kinds:
    """The kinds in the statements of one dialect."""

    def __init__(self, dialect: Any, is_for_schema: bool = False) -> None:
        self.dialect = dialect
        # A check, an index or a computed column keeps the text that it has in existing tables.
        self.is_for_schema = is_for_schema
        self.has_guards = not is_for_schema
        # Unlike an index, a check or a computed column need not have the text of any statement.
        self.is_for_table = False
        self.may_be_cached = True
        # Each gets the value of its parameter at each run, because SQLAlchemy compiles only once.
        self.checks: list[tuple[Any, Callable[[Any], None]]] = []

    def refuse(self, problem: str) -> None:
        """A table that an earlier release has created may have what is refused, and stay as it is."""
        if not self.dialect.describes_existing_tables:
            raise TypeError(problem)

    def stored_type(self, type_: Any) -> Any:
        type_ = getattr(type_, "_variant_mapping", {}).get("sqlite", type_)
        if isinstance(type_, types.TypeDecorator) and not isinstance(type_, types.Interval):
            return self.stored_type(type_.load_dialect_impl(self.dialect))
        return type_

    def of_type(self, type_: Any) -> Kind:
        type_ = self.stored_type(type_)
        kind = next((kind for it, kind in _OF_TYPES if isinstance(type_, it)), Kind.UNKNOWN)
        if kind in TEMPORAL and getattr(type_, "_storage_format", None) not in (None, *_FORMATS):
            return Kind.UNKNOWN
        return Kind.ZONED if kind is Kind.TIME and type_.timezone else kind

    def of(self, it: Any) -> Kind:
        declared = self.of_type(getattr(it, "type", None))
        if parts := operands(it):
            return self._of_arithmetic(declared, SIGNS[it.operator], [*map(self.of, parts)])
        if parts := choices(it):
            found = max(map(self.of, parts))
            if declared is Kind.TEXT and found is not Kind.DECIMAL:
                return declared
            if {declared, found} == TIMES and (found is Kind.ZONED or self._has_own_type(it)):
                return Kind.ZONED
            # SQLAlchemy has the type from a part, and may be wrong about that part.
            is_days = found is Kind.INTEGER and declared is Kind.DATE
            return found if found in TEMPORAL or found > declared or is_days else declared
        if getattr(it, "operator", None) in (*BETWEEN, operators.inv) and declared is Kind.UNKNOWN:
            return Kind.BOOLEAN
        if isinstance(it, elements.Extract):
            return Kind.DECIMAL if it.field.lower() in FRACTIONAL_FIELDS else declared
        return self._of_call(declared, Call(it))

    def _has_own_type(self, choice: Any) -> bool:
        """Whether the author has given the type. Otherwise SQLAlchemy has taken that of a part."""
        of_parts = [getattr(part, "type", None) for part in choices(choice)]
        # The key of SQLAlchemy's cache is the same if the author gives a type that equals a part's.
        self.may_be_cached &= self.of_type(choice.type) not in map(self.of_type, of_parts)
        return not any(it is choice.type for it in of_parts)

    def comes_from_float(self, it: Any) -> bool:
        """Whether PostgreSQL has a float here, as for a choice between a float and a decimal."""
        if (kind := self.of(it)) is not Kind.DECIMAL:
            # The type of a parameter depends on the driver.
            return kind is Kind.FLOAT and not is_bind(it)

        call = Call(it)
        keeps_type = call.name in ("sum", *EXACT_FUNCTIONS)
        parts = call.arguments[:1] if keeps_type else operands(it) or choices(it)
        return any(map(self.comes_from_float, parts))

    def has_float(self, it: Any) -> bool:
        """Whether PostgreSQL computes it as a float, whatever its kind. Otherwise a fraction is a decimal there."""
        kind, call = self.of(it), Call(it)
        if kind in (Kind.FLOAT, Kind.DECIMAL):
            return kind is Kind.FLOAT

        keeps_type = call.name in ("sum", *EXACT_FUNCTIONS)
        parts = call.arguments[:1] if keeps_type else operands(it) or choices(it)
        return call.name in _OF_FLOATS or any(map(self.has_float, parts))

    def _of_arithmetic(self, declared: Kind, sign: str, kinds: list[Kind]) -> Kind:
        if TEMPORAL.intersection(kinds):
            return functools.reduce(lambda a, b: OF_TIMES.get((a, sign, b), Kind.UNKNOWN), kinds)
        if declared in (Kind.FLOAT, Kind.TEXT):
            return declared
        if Kind.DECIMAL in kinds:
            return Kind.DECIMAL
        return max(kinds) if declared is Kind.UNKNOWN and sign in "+-*" else declared

    def _of_call(self, declared: Kind, call: Call) -> Kind:
        if call.name in NOW:
            return Kind.ZONED
        if not call.arguments or declared is Kind.TEXT:
            return declared
        if call.name in OF_TRUTHS:
            return Kind.BOOLEAN
        if call.name == "date_part":
            return Kind.FLOAT
        if call.name in _DECIMAL_FUNCTIONS:
            return Kind.DECIMAL
        if call.name == "date_trunc":
            return Kind.TIME if self.of(call.arguments[-1]) is Kind.TIME else Kind.ZONED
        if call.name in ("date", "datetime") and declared is Kind.UNKNOWN:
            return Kind.DATE if call.name == "date" else Kind.TIME
        if call.name in ("sum", *EXACT_FUNCTIONS):
            first = self.of(call.arguments[0])
            return first if first in (Kind.DECIMAL, Kind.INTERVAL) else declared
        return declared
