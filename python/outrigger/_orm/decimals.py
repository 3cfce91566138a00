"""What the dialect computes for `Numeric`. Each result is a text with the collation `decimal`."""

from __future__ import annotations

import functools
import itertools
import re
from collections.abc import Callable
from decimal import MAX_PREC, ROUND_HALF_UP, Context, Decimal, InvalidOperation
from typing import Any

from sqlalchemy import types
from sqlalchemy.sql import elements

from .. import dbapi
from .._values.parameters import tokens
from .kinds import (
    CHOICES,
    EXACT_FUNCTIONS,
    SIGNS,
    Call,
    Kind,
    Kinds,
    Sql,
    bare,
    is_bind,
    is_null,
    is_stored,
    operands,
    others,
    with_sides,
)

MAX_DIGITS = 10_000
_FUNCTIONS = {"+": "decimal_add", "-": "decimal_sub", "*": "decimal_mul", "/": "decimal_div"}
# These functions take the text of a decimal as it is.
_OF_TEXTS = re.compile(
    r"count|sign|typeof|quote|length|concat\w*|group_concat|string_agg|aggregate_strings"
    r"|decimal\w*|json\w*"
)


class Numeric(types.Numeric[Any]):
    """It rounds nothing, because it also binds a factor.

    A value with fewer digits than the scale is read with further zeros.
    """

    def bind_processor(self, dialect: Any) -> Callable[[Any], Any]:
        return lambda value: None if value is None else f"{_without_minus_zero(_finite(value)):f}"

    def literal_processor(self, dialect: Any) -> Callable[[Any], Any]:
        """A zero keeps its sign, as in the defaults and the checks of existing tables."""
        return lambda value: f"'{_finite(value):f}'"

    def result_processor(self, dialect: Any, coltype: object) -> Callable[[Any], Any]:
        scale = self.scale if self.decimal_return_scale is None else self.decimal_return_scale

        def read(value: Any) -> Any:
            if value is None or not self.asdecimal:
                return None if value is None else float(value)
            if isinstance(value, float):  # From a column that another driver has created.
                return Decimal(repr(value) if scale is None else f"{value:.{scale}f}")
            number = _without_minus_zero(Decimal(value))
            is_short = scale and -int(number.as_tuple().exponent) < scale
            return Decimal(f"{number:.{scale}f}") if is_short else number

        return read


def _finite(value: Any) -> Decimal:
    try:
        number = Decimal(repr(value) if isinstance(value, float) else value)
    except InvalidOperation:
        raise dbapi.DataError(
            f"an amount has to be a number such as 12.50, and not {value[:40]!r}"
        ) from None

    if not number.is_finite() or abs(number.adjusted()) > MAX_DIGITS:
        raise dbapi.DataError(f"{number} is no finite number, or has too many digits")
    return number


def _without_minus_zero(number: Decimal) -> Decimal:
    return number.copy_abs() if number.is_zero() else number


def rounding(write: Any, scale: int) -> Callable[[Any], str | None]:
    step, context = Decimal(1).scaleb(-scale), Context(MAX_PREC, ROUND_HALF_UP)

    def write_rounded(value: Any) -> str | None:
        text = write(value)
        return (
            None
            if text is None
            else f"{_without_minus_zero(context.quantize(Decimal(text), step)):f}"
        )

    return write_rounded


def collated(sql: str) -> str:
    """A comparison then turns a number on its other side into a text, and compares the values."""
    # It may be a float, which CAST alone would give 17 digits.
    exact = sql if re.fullmatch(r"decimal_\w+\([^()]*\)", sql) else f"decimal_add({sql}, 0)"
    return f"(CAST({exact} AS TEXT) COLLATE decimal)"


def has_collation(sql: str) -> bool:
    """Whether SQLite takes the collation of this expression from an amount somewhere in it."""
    if "COLLATE decimal" not in sql:
        return False
    in_subquery = [False]
    for word, following in itertools.pairwise(it[0] for it in tokens(sql)):
        if word == "(":
            in_subquery.append(in_subquery[-1] or following in ("SELECT", "WITH"))
        elif word == ")":
            in_subquery.pop()
        elif (word, following) == ("COLLATE", "decimal") and not in_subquery[-1]:
            return True
    return False


def decimal(template: str, *parts: Any) -> Sql:
    return Sql(lambda *sql: collated(template.format(*sql)), *parts)


class Decimals:
    """Each method returns what to compile in place of its argument."""

    def __init__(self, kinds: Kinds) -> None:
        self._kinds = kinds

    def scale(self, type_: Any) -> int | None:
        type_ = self._kinds.stored_type(type_)
        if type_.scale is None and type_.precision:
            return 0
        return None if type_.scale is None else int(type_.scale)

    def converted(self, it: Any, type_: Any) -> Sql:
        if (scale := self.scale(type_)) is not None:
            return decimal(f"decimal_round({{}}, {scale})", it)
        return decimal("{}", it)

    def comparable(self, it: Any) -> Any:
        return it if self._is_collated(it) or is_null(it) else decimal("{}", it)

    def _is_collated(self, it: Any) -> bool:
        is_given = isinstance(bare(it), (elements.BindParameter, elements.TypeCoerce))
        return not is_given and self._kinds.of(it) is Kind.DECIMAL

    def _as_number(self, it: Any) -> Any:
        """The node refuses to turn a decimal into a float unless the statement says so."""
        # The node keeps a cast to NUMERIC exact, except in the schema.
        name = "REAL" if self._kinds.has_guards else "NUMERIC"
        return Sql(f"CAST({{}} AS {name})", it) if self._is_collated(it) else it

    def comparison(self, it: Any) -> Any:
        def other(value: Any) -> Any:
            if isinstance(value, elements.BindParameter) and self._kinds.of(value) is Kind.FLOAT:
                return value._with_binary_element_type(types.Numeric())
            is_subquery = it.operator.__name__.endswith("in_op") and value is it.right
            return value if is_bind(value) or is_subquery else self.comparable(value)

        # A column keeps its index. It converts a parameter to its own type.
        keeps_left = is_stored(it.left) and all(map(is_bind, others(it)))
        left = it.left if keeps_left else self.comparable(it.left)
        return with_sides(it, left, [*map(other, others(it))])

    def arithmetic(self, it: Any) -> Any:
        sign, parts, is_exact = SIGNS[it.operator], operands(it), self._kinds.of(it) is Kind.DECIMAL
        if is_exact and Kind.FLOAT in map(self._kinds.of, parts):
            self._kinds.refuse(
                f"the digits of a Numeric {sign} a float depend on the driver in PostgreSQL. Write "
                'Decimal("1.19") or cast(…, Numeric) for the float, or cast the Numeric to Float'
            )
        if is_exact and sign in _FUNCTIONS:
            calls = functools.reduce(
                lambda left, right: f"{_FUNCTIONS[sign]}({left}, {right})", ["{}"] * len(parts)
            )
            return decimal(calls, *parts)
        has_decimal = Kind.DECIMAL in map(self._kinds.of, parts)
        if has_decimal and sign in ("//", "%"):
            self._kinds.refuse(
                f"SQLite computes {sign} of a Numeric with floats or integers. "
                "Use / and func.floor(), or compute it in Python"
            )
        copy = it._clone()
        if isinstance(it, elements.BinaryExpression):
            copy.left, copy.right = map(self._as_number, parts)
        else:
            copy.clauses = tuple(map(self._as_number, parts))
        return copy

    def call(self, call: Call) -> Any:
        name, arguments = call.name, call.arguments
        has_decimal = Kind.DECIMAL in map(self._kinds.of, arguments)
        is_exact = self._kinds.of(call.whole) is Kind.DECIMAL
        if name == "sum" and is_exact:
            return self._unless_empty(call, "{0}")
        if name in EXACT_FUNCTIONS and has_decimal:
            return self._exact(call)
        if name in ("min", "max", "nullif") and is_exact:
            arguments = call.changed(self.comparable)
        elif has_decimal and name not in CHOICES and not _OF_TEXTS.fullmatch(name):
            self._kinds.refuse(
                f"SQLite computes {name}() of a Numeric as a float. Compute it in Python, "
                "or write cast(…, Float) if a float is good enough"
            )
            arguments = call.changed(self._as_number)
        elif not is_exact:
            return call.whole
        found = call.of(".".join([*call.function.packagenames, call.function.name]), *arguments)
        return decimal("{}", found) if is_exact else found

    def _unless_empty(self, call: Call, template: str) -> Sql:
        """`decimal_sum` of NULLs is 0. The template gets the sum and the count."""
        values = call.changed(self.comparable)
        parts = call.of("decimal_sum", *values), call.of("count", *values)
        return decimal(f"CASE WHEN {{1}} THEN {template} END", *parts)

    def _exact(self, call: Call) -> Sql:
        value = call.arguments[0]
        if call.name == "avg":
            return self._unless_empty(call, "decimal_div({0}, {1})")
        if call.name == "abs":
            return decimal("ltrim(decimal_add({}, 0), '-')", value)
        if call.name == "round":
            scale = call.arguments[1] if call.arguments[1:] else Sql("0")
            return decimal("decimal_round({}, {})", value, scale)
        step, sign = ("sub", ">") if call.name == "floor" else ("add", "<")
        whole = "decimal_round({0}, 0)"
        return decimal(f"decimal_{step}({whole}, decimal_cmp({whole}, {{0}}) {sign} 0)", value)
