"""Lets a statement fail where PostgreSQL fails, and SQLite would go on with 0, NULL or the first row."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from sqlalchemy import types
from sqlalchemy.sql import elements

from .. import dbapi
from .._values.parameters import tokens
from .conversions import CLOCK, DAY, literal
from .kinds import Call, Kind, Kinds, Sql, bare, is_stored, operands, selects
from .stored import INTEGER, NUMBER

_AGGREGATES = {"count", "sum", "avg", "min", "max", "bool_or", "bool_and", "every", "string_agg"}
_SEVERAL_ROWS = (
    "a subquery that stands for one value has several rows. Add limit(1), or a condition"
)
_BEFORE_START = (
    "substr takes no negative start or length, which PostgreSQL reads otherwise. "
    "For the last 3 characters, start at greatest(length(…) - 2, 1)"
)
_OVERFLOW = "an integer must fit into 64 bits"
_NO_INTEGER = "this text is no integer, and only a cast to Numeric would take a fraction"
_BEYOND_INTEGERS = 2.0**63
_FLOAT_AS_TEXT = (
    "this float has another text than in PostgreSQL. Write cast(…, Numeric(20, SCALE)) first"
)
# PostgreSQL rounds a float that lies between two integers to the even one.
TO_EVEN = "iif(abs(({0}) - CAST({0} AS INTEGER)) = 0.5, 2 * round(({0}) / 2), round({0}))"
_SHOWN = "': ' || substr({0}, 1, 40)"


def _lacks(pattern: str) -> str:
    """Returns the condition that the text of a value does not match this pattern."""
    return f"CAST({{0}} AS TEXT) NOT REGEXP {_in_template(literal(pattern))}"


def _in_template(sql: str) -> str:
    return sql.replace("{", "{{").replace("}", "}}")


_NO_NUMBER = f"typeof({{0}}) NOT IN ('integer', 'real') AND {_lacks(NUMBER)}"
_NO_DAY = "date(substr({0}, 1, 10), '+0 days') IS NOT substr({0}, 1, 10) OR ({0}) < '0001'"
_TIME = f"{DAY}([ T]{CLOCK})?"
_ZONE = "(Z|[-+][0-9]{2}:[0-9]{2})?"
# For a column of each kind: the condition that its model cannot read a value, and what it takes.
_UNREADABLE = {
    Kind.FLOAT: (_NO_NUMBER, "number"),
    Kind.DECIMAL: (_NO_NUMBER, "number"),
    Kind.BOOLEAN: ("CAST({0} AS TEXT) NOT IN ('0', '1')", "Boolean. Write a comparison"),
    Kind.JSON: ("typeof({0}) = 'text' AND NOT json_valid({0})", "JSON"),
    Kind.UUID: (_lacks("^(-?[0-9a-fA-F]){32}$"), "UUID"),
    Kind.CLOCK: (_lacks(f"^{CLOCK}$"), "time such as 08:30:00"),
    Kind.DATE: (f"{_lacks(f'^{DAY}$')} OR {_NO_DAY}", "date such as 2026-01-02"),
    Kind.TIME: (f"{_lacks(f'^{_TIME}$')} OR {_NO_DAY}", "time such as 2026-01-02 08:30:00"),
    Kind.ZONED: (f"{_lacks(f'^{_TIME}{_ZONE}$')} OR {_NO_DAY}", "time such as 2026-01-02 08:30:00"),
    Kind.INTERVAL: (f"{_lacks(f'^{_TIME}$')} OR {_NO_DAY}", "Interval. Pass a timedelta"),
}


def failure(problem: str, value: str = "''") -> str:
    """SQL has no function that raises an error. But this one does, unless the value is NULL.

    The node makes an `InvalidValue` of it. The SQL goes into a template of `Sql`.
    """
    reason = _in_template(literal(f"invalid value: {problem}"))
    return f"json_extract('0', {reason} || {value})"


def _unless(condition: str, problem: str, it: Any, shows_value: bool = False) -> Sql:
    """`condition` is a template, in which `{0}` is the value."""
    shown = _SHOWN if shows_value else "''"
    return Sql(f"CASE WHEN {condition} THEN {failure(problem, shown)} ELSE {{0}} END", it)


def divisor(dividend: Any, it: Any) -> Any:
    """NULL divided by zero is NULL. A number in the text gets no guard, so that an index still fits."""
    is_literal = getattr(bare(it), "is_literal", False)
    if is_literal and re.match(NUMBER, bare(it).name) and float(bare(it).name) != 0:
        return it

    fails = failure("division by zero")
    template = f"CASE WHEN ({{0}}) = 0 AND ({{1}}) IS NOT NULL THEN {fails} ELSE {{0}} END"
    return Sql(template, it, dividend)


def _not_negative(kinds: Kinds, it: Any) -> Any:
    """For a number of `substr`. A parameter is checked in Python, which keeps the statement short."""

    def check(value: Any) -> None:
        if isinstance(value, (int, float)) and value < 0:
            raise dbapi.DataError(_BEFORE_START)

    if isinstance(bare(it), elements.BindParameter):
        kinds.checks.append((bare(it), check))
        return it
    return _unless("({0}) < 0", _BEFORE_START, it)


def text_function(kinds: Kinds, call: Call) -> Any:
    """Returns what to compile in place of a call."""
    if call.name == "format":
        kinds.refuse(
            "format() of SQLite has other rules than that of PostgreSQL. Write concat(), or use Python"
        )
    if call.name not in ("substr", "substring"):
        return call.whole

    text, *numbers = call.arguments
    if Kind.TEXT in map(kinds.of, numbers):
        kinds.refuse("SQLite has no substring() with a pattern. Use Python")
    guarded = [_not_negative(kinds, it) for it in numbers]
    is_same = all(new is old for new, old in zip(guarded, numbers))
    return call.whole if is_same else call.of(call.name, text, *guarded)


def readable(it: Any, target: Kind) -> Sql:
    """Fails at a value that is not of this kind. CAST would make 0 of a word, and 1 of '1,000'."""
    condition, name = _UNREADABLE[target]
    is_wrong = f"({{0}}) IS NOT NULL AND ({condition})"
    return _unless(is_wrong, f"this value is no {name}", it, shows_value=True)


def integer(kinds: Kinds, it: Any) -> Any:
    """Returns what rounds a fraction, and fails at a word and beyond 64 bits.

    The kind does not tell what the value is: that of `coalesce(avg(n), 0)` is INTEGER.
    """
    kind = kinds.of(it)
    is_certain = is_stored(it) or isinstance(bare(it), (elements.Cast, elements.Extract))
    if kind is Kind.BOOLEAN or kind is Kind.INTEGER and is_certain:
        return it

    rounded = TO_EVEN if kinds.has_float(it) else "round({0})"
    too_large = f"abs({{0}}) >= {_BEYOND_INTEGERS:.1f}"
    of_float = f"iif({too_large}, {failure(_OVERFLOW)}, CAST({rounded} AS INTEGER))"
    if kind is Kind.FLOAT or operands(bare(it)) and kind is Kind.INTEGER:
        return Sql(f"CASE typeof({{0}}) WHEN 'real' THEN {of_float} ELSE {{0}} END", it)

    # A text without a type may be an amount such as 19.00.
    pattern = INTEGER if kind is Kind.TEXT else rf"{INTEGER}|^-?[0-9]+\.0+$"
    # Beyond 64 bits, CAST gives the largest integer, whose digits are not those of the text.
    largest = "ltrim(CAST({0} AS INTEGER), '-')"
    is_cut = f"abs(CAST({{0}} AS REAL)) >= 9e18 AND ltrim(trim({{0}}), '+-0') <> {largest}"
    of_text = (
        f"CASE WHEN {_lacks(pattern)} THEN {failure(_NO_INTEGER, _SHOWN)} "
        f"WHEN {is_cut} THEN {failure(_OVERFLOW)} ELSE CAST({{0}} AS INTEGER) END"
    )
    return Sql(
        "CASE typeof({0}) WHEN 'integer' THEN {0} WHEN 'null' THEN NULL "
        f"WHEN 'real' THEN {of_float} ELSE {of_text} END",
        it,
    )


def text_of_float(it: Any) -> Sql:
    """PostgreSQL writes the fewest digits that keep the value, and has an exponent where `%.15g` has one."""
    short = "printf('%.15g', {0})"
    return Sql(
        f"CASE WHEN ({{0}}) IS NULL THEN NULL WHEN CAST({short} AS REAL) = ({{0}}) THEN {short} "
        "WHEN abs({0}) >= 1e-4 AND abs({0}) < 1e15 THEN printf('%s', decimal_add({0}, 0)) "
        f"ELSE {failure(_FLOAT_AS_TEXT)} END",
        it,
    )


def member(it: Any, type_: types.Enum) -> Sql:
    names = _in_template(", ".join(map(literal, type_.enums)))
    return _unless(
        f"({{0}}) NOT IN ({names})",
        f"the Enum {type_.name or ''} has no such member",
        it,
        shows_value=True,
    )


def within_bits(it: Any, bits: int) -> Sql:
    is_beyond = f"({{0}}) NOT BETWEEN {-(2 ** (bits - 1))} AND {2 ** (bits - 1) - 1}"
    problem = f"this integer must fit into {bits} bits. Cast it to BigInteger"
    return Sql("CAST({} AS INTEGER)", _unless(is_beyond, problem, it))


def can_overflow(kinds: Kinds, it: Any) -> bool:
    """Whether it may be arithmetic of integers, which SQLite goes on with as a float."""
    parts = operands(bare(it))
    is_of_integers = bool(parts) and all(kinds.of(part) is Kind.INTEGER for part in [it, *parts])
    return is_of_integers and not kinds.has_float(it)


class ComputedInteger(types.Integer):
    """The type of a result that `can_overflow`. A smaller float is a quotient, or comes from an `avg`."""

    def result_processor(self, dialect: Any, coltype: object) -> Callable[[Any], Any]:
        def read(value: Any) -> Any:
            if isinstance(value, float) and abs(value) >= _BEYOND_INTEGERS:
                raise dbapi.DataError(
                    f"arithmetic of integers has given {value!r}, but {_OVERFLOW}"
                )
            return value

        return read


def has_one_row(query: Any) -> bool:
    """Whether the form of a subquery shows that it gives one value at most."""
    first, *others = selects(query)
    columns = [*getattr(first, "_all_selected_columns", ())]
    if len(columns) != 1 or _may_be_several(columns[0]):  # A row of values gets no guard.
        return True

    def is_aggregate(it: Any) -> bool:
        call = Call(it := bare(it))
        is_own = call.name in _AGGREGATES and not isinstance(it, elements.Over)
        return is_own or any(map(is_aggregate, operands(it) or call.arguments))

    return not others and is_aggregate(columns[0]) and not getattr(first, "_group_by_clauses", ())


def _may_be_several(column: Any) -> bool:
    """Whether this is SQL that can stand for several columns, such as `a, b` or `*`."""
    if isinstance(column, elements.TextClause):
        return True
    if not getattr(column, "is_literal", False):
        return False

    depth = 0
    for word in (token[0] for token in tokens(column.name)):
        depth += (word == "(") - (word == ")")
        if word == "," and depth == 0:
            return True
    return bool(column.name.rstrip().endswith("*"))


def one_row(subquery: str) -> str:
    """`subquery` has its brackets."""
    check = failure(_SEVERAL_ROWS, "substr(count(*), 1, 0)").format()
    return (
        f'(WITH "one row"(value) AS {subquery} SELECT value FROM (SELECT value FROM "one row" LIMIT 2) '
        f"GROUP BY NULL HAVING CASE WHEN count(*) > 1 THEN {check} ELSE 1 END)"
    )
