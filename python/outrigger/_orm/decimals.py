"""What the dialect writes for `Numeric`: ordinary SQL, which the node makes exact for amounts.

The node knows only the types of the tables. So the dialect marks as an amount what only the model calls `Numeric`.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Callable
from decimal import MAX_PREC, ROUND_HALF_UP, Context, Decimal, InvalidOperation
from typing import Any

from sqlalchemy import types
from sqlalchemy.sql import elements

from .. import dbapi
from .kinds import (
    CHOICES,
    EXACT_FUNCTIONS,
    SIGNS,
    Call,
    Kind,
    Kinds,
    Sql,
    bare,
    choices,
    is_bind,
    is_null,
    is_stored,
    operands,
    others,
)

MAX_DIGITS = 10_000
_MIXED = {Kind.DECIMAL, Kind.FLOAT}
# It makes an amount of an integer, a text or a float, and leaves an amount as it is. At level 14, a cast to NUMERIC
# would leave an integer an integer, and `decimal` would give a float its binary error.
AMOUNT = "decimal_add({}, 0)"
_WHOLE = "decimal_round({0}, 0)"
# What the checks and computed columns of release 0.1.22 have. It is only compared with them, and never runs.
_SPELLED_OUT = {
    "+": "decimal_add({}, {})",
    "-": "decimal_sub({}, {})",
    "*": "decimal_mul({}, {})",
    "/": "decimal_div({}, {})",
    "negate": "decimal_sub(0, {})",
    "round": "decimal_round({}, {})",
    "abs": "ltrim({}, '-')",
    "floor": f"decimal_sub({_WHOLE}, decimal_cmp({_WHOLE}, {{0}}) > 0)",
    "ceil": f"decimal_add({_WHOLE}, decimal_cmp({_WHOLE}, {{0}}) < 0)",
    "float": "CAST({} AS NUMERIC)",
    "json": "json_extract({}, {})",
}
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


def amount(it: Any) -> Sql:
    return Sql(AMOUNT, it)


def is_lookup(comparison: Any) -> bool:
    """Whether a column meets only parameters. It converts them to its own type, and keeps its index."""
    return is_stored(comparison.left) and all(map(is_bind, others(comparison)))


class Decimals:
    """Each method returns what to compile in place of its argument."""

    def __init__(self, kinds: Kinds) -> None:
        self._kinds = kinds

    def scale(self, type_: Any) -> int | None:
        type_ = self._kinds.stored_type(type_)
        if type_.scale is None and type_.precision:
            return 0
        return None if type_.scale is None else int(type_.scale)

    def _sql(self, operation: str, template: str, *parts: Any) -> Sql:
        spellings = _SPELLED_OUT if self._kinds.dialect.spells_out_amounts else {}
        return Sql(spellings.get(operation, template), *parts)

    def is_amount(self, it: Any, trusts_columns: bool = True) -> bool:
        """Whether the node takes what is compiled for this expression for an amount."""
        if self._kinds.of(it := bare(it)) is not Kind.DECIMAL:
            return False
        if is_stored(it):
            return trusts_columns
        if parts := choices(it):
            # The node would refuse to compute with a choice if it cannot tell the type of a part.
            given = [part for part in parts if part is not None and not is_null(part)]
            rest = [part for part in given if not self.is_amount(part, trusts_columns)]
            return len(rest) < len(given) and all(map(is_bind, rest))
        if isinstance(it, elements.BindParameter):
            return self.has_mark(it)
        is_conversion = isinstance(it, (elements.Cast, elements.Extract))
        return bool(is_conversion or operands(it) or Call(it).name)

    def has_mark(self, parameter: Any) -> bool:
        """Whether a parameter, which is a text, gets `decimal(…)`. The schema has it as a plain text."""
        is_one_text = not parameter.expanding and not parameter.type._has_bind_expression
        is_amount = self._kinds.of(parameter) is Kind.DECIMAL and is_one_text
        return is_amount and not parameter._is_crud and self._kinds.has_guards

    def _exact(self, it: Any) -> Any:
        """For a value to compute with. A column that another driver has created holds floats and integers.

        Such a column compares rightly as it is, and a table that is being created has none.
        """
        return it if self.is_amount(it, self._kinds.is_for_table) else amount(it)

    def _operands(self, parts: list[Any]) -> list[Any]:
        """Beside an amount, the node needs no mark on a value whose type it sees."""

        def is_plain(it: Any) -> bool:
            is_seen = is_bind(it) or self._kinds.is_for_table and is_stored(it)
            return is_seen and self._kinds.of(it) in (Kind.INTEGER, Kind.DECIMAL)

        has_amount = any(not is_plain(it) or self.is_amount(it) for it in parts[:2])
        found = [it if is_plain(it) else self._exact(it) for it in parts]
        return found if has_amount else [amount(parts[0]), *found[1:]]

    def converted(self, it: Any, type_: Any) -> Any:
        if (scale := self.scale(type_)) is None:
            return Sql("{}", self._exact(it))
        return self.rounded(it, Sql(str(scale)))

    def rounded(self, it: Any, scale: Any = None) -> Sql:
        scale = Sql("0") if scale is None else scale
        return self._sql("round", "round({}, {})", self._exact(it), scale)

    def negated(self, it: Any) -> Sql:
        return self._sql("negate", "(-{})", self._exact(it))

    def of_json(self, it: Any) -> Any:
        """`json_extract` would give a number only the digits of a float."""
        digits = self._sql("json", """trim(nullif({} -> {}, 'null'), '"')""", it.left, it.right)
        return self.converted(digits, it.type)

    def _as_float(self, it: Any) -> Any:
        """The node refuses to turn an amount into a float unless the statement says so."""
        is_given = isinstance(bare(it), (elements.BindParameter, elements.TypeCoerce))
        is_bare = is_given and not self._kinds.has_guards  # As in existing tables.
        if self._kinds.of(it) is not Kind.DECIMAL or is_bare:
            return it
        return self._sql("float", "CAST({} AS REAL)", it)

    def comparison(self, it: Any) -> Any:
        if is_lookup(it) or any(map(self.is_amount, [it.left, *others(it)])):
            return it
        copy = it._clone()
        copy.left = amount(it.left)
        return copy

    def arithmetic(self, it: Any) -> Any:
        sign, parts, is_exact = SIGNS[it.operator], operands(it), self._kinds.of(it) is Kind.DECIMAL
        kinds = {*map(self._kinds.of, parts)}
        if is_exact and Kind.FLOAT in kinds or sign in ("//", "%") and kinds >= _MIXED:
            self._kinds.refuse(
                f"the digits of a Numeric {sign} a float depend on the driver in PostgreSQL. Write "
                'Decimal("1.19") or cast(…, Numeric) for the float, or cast the Numeric to Float'
            )
        if is_exact:
            template = "floor({} / {})" if sign == "//" else f"({{}} {sign} {{}})"
            return functools.reduce(
                lambda left, right: self._sql(sign, template, left, right), self._operands(parts)
            )

        copy = it._clone()
        if isinstance(it, elements.BinaryExpression):
            copy.left, copy.right = map(self._as_float, parts)
        else:
            copy.clauses = tuple(map(self._as_float, parts))
        return copy

    def compared(self, call: Call) -> list[Any]:
        """Returns the arguments of a function such as `max`."""
        is_right = self._kinds.of(call.whole) is not Kind.DECIMAL or self.is_amount(call.whole)
        return call.arguments if is_right else call.changed(amount)

    def call(self, call: Call) -> Any:
        name, arguments = call.name, call.arguments
        has_decimal = Kind.DECIMAL in map(self._kinds.of, arguments)
        is_exact = self._kinds.of(call.whole) is Kind.DECIMAL
        if name == "sum" and is_exact or name in EXACT_FUNCTIONS and has_decimal:
            return self._exact_call(call)

        if name in ("min", "max", "nullif"):
            arguments = self.compared(call)
        elif has_decimal and name not in CHOICES and not _OF_TEXTS.fullmatch(name):
            self._kinds.refuse(
                f"SQLite computes {name}() of a Numeric as a float. Compute it in Python, "
                "or write cast(…, Float) if a float is good enough"
            )
            arguments = call.changed(self._as_float)

        is_known = name.startswith("decimal") or name in CHOICES and self.is_amount(call.whole)
        needs_mark = is_exact and not is_known
        if arguments is call.arguments and not needs_mark:
            return call.whole
        found = call.of(".".join([*call.function.packagenames, call.function.name]), *arguments)
        return amount(found) if needs_mark else found

    def _exact_call(self, call: Call) -> Any:
        if call.name in ("sum", "avg"):
            return call.of(call.name, *call.changed(self._exact))
        if call.name == "round":
            return self.rounded(*call.arguments)
        name = "ceil" if call.name == "ceiling" else call.name
        return self._sql(name, f"{name}({{}})", self._exact(call.arguments[0]))
