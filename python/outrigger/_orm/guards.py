"""Lets a statement fail where PostgreSQL fails, and SQLite would go on with 0, NULL or the first row.

A parameter is checked in Python, so that the text of the statement stays that of an index.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from sqlalchemy import types
from sqlalchemy.sql import elements

from .. import dbapi
from .conversions import literal
from .kinds import Call, Kind, Kinds, Sql, bare, operands, selects
from .stored import INTEGER, NUMBER

_AGGREGATES = {"count", "sum", "avg", "min", "max", "bool_or", "bool_and", "every", "string_agg"}
_SEVERAL_ROWS = (
    "a subquery that stands for one value has several rows. Add limit(1), or a condition"
)
_BEFORE_START = "substr takes no negative start or length, which PostgreSQL reads otherwise. Count from length(…)"
_OVERFLOW = "an integer must fit into 64 bits"


def failure(problem: str, value: str) -> str:
    """SQL has no function that raises an error. But this one does, unless the value is NULL.

    The node makes an `InvalidValue` of it. The SQL goes into a template of `Sql`.
    """
    reason = literal(f"invalid value: {problem}").replace("{", "{{").replace("}", "}}")
    return f"json_extract('0', {reason} || {value})"


def _unless(condition: str, problem: str, it: Any, shows_value: bool = False) -> Sql:
    """`condition` is a template, in which `{0}` is the value."""
    shown = "': ' || substr({0}, 1, 40)" if shows_value else "''"
    return Sql(f"CASE WHEN {condition} THEN {failure(problem, shown)} ELSE {{0}} END", it)


def _checked(
    kinds: Kinds, it: Any, is_wrong: Callable[[Any], bool], condition: str, problem: str
) -> Any:
    def check(value: Any) -> None:
        if isinstance(value, (int, float)) and is_wrong(value):
            raise dbapi.DataError(problem)

    if isinstance(bare(it), elements.BindParameter):
        kinds.checks.append((bare(it), check))
        return it
    return _unless(condition, problem, it)


def divisor(kinds: Kinds, it: Any) -> Any:
    return _checked(kinds, it, lambda value: value == 0, "({0}) = 0", "division by zero")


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
    guarded = [
        _checked(kinds, it, lambda value: value < 0, "({0}) < 0", _BEFORE_START) for it in numbers
    ]
    is_same = all(new is old for new, old in zip(guarded, numbers))
    return call.whole if is_same else call.of(call.name, text, *guarded)


def number_of_text(it: Any, target: Kind) -> Sql:
    """CAST would make 0 of a word, and 1 of '1,000'."""
    is_integer = target is Kind.INTEGER
    pattern, name = (INTEGER, "INTEGER") if is_integer else (NUMBER, "REAL")
    problem = f"this text is no {'integer' if is_integer else 'number'}"
    return Sql(
        f"CAST({{}} AS {name})",
        _unless(f"({{0}}) NOT REGEXP '{pattern}'", problem, it, shows_value=True),
    )


def member(it: Any, type_: types.Enum) -> Sql:
    names = ", ".join(map(literal, type_.enums)).replace("{", "{{").replace("}", "}}")
    return _unless(
        f"({{0}}) NOT IN ({names})",
        f"the Enum {type_.name or ''} has no such member",
        it,
        shows_value=True,
    )


def within_integers(it: Any) -> Sql:
    """For a float or an amount that is cast to an integer. CAST would give the largest one."""
    return _unless("abs(CAST({0} AS REAL)) > 9223372036854775807.0", _OVERFLOW, it)


def can_overflow(kinds: Kinds, it: Any) -> bool:
    """Whether it is arithmetic of integers, which SQLite goes on with as a float."""
    parts = operands(bare(it))
    return bool(parts) and all(kinds.of(part) is Kind.INTEGER for part in [it, *parts])


def without_overflow(it: Any) -> Sql:
    return _unless("typeof({0}) = 'real'", _OVERFLOW, it)


class ComputedInteger(types.Integer):
    """The type of a result that `can_overflow`."""

    def result_processor(self, dialect: Any, coltype: object) -> Callable[[Any], Any]:
        def read(value: Any) -> Any:
            if isinstance(value, float):
                raise dbapi.DataError(
                    f"arithmetic of integers has given {value!r}, but {_OVERFLOW}"
                )
            return value

        return read


def has_one_row(query: Any) -> bool:
    """Whether the form of a subquery shows that it gives one value at most."""
    first, *others = selects(query)
    columns = [*getattr(first, "selected_columns", ())]
    if len(columns) != 1:  # A row of values, or a text.
        return True

    def is_aggregate(it: Any) -> bool:
        call = Call(it := bare(it))
        is_own = call.name in _AGGREGATES and not isinstance(it, elements.Over)
        return is_own or any(map(is_aggregate, operands(it) or call.arguments))

    return not others and is_aggregate(columns[0]) and not getattr(first, "_group_by_clauses", ())


def one_row(subquery: str) -> str:
    """`subquery` has its brackets."""
    check = failure(_SEVERAL_ROWS, "substr(count(*), 1, 0)").format()
    return (
        f'(WITH "one row"(value) AS {subquery} SELECT value FROM (SELECT value FROM "one row" LIMIT 2) '
        f"GROUP BY NULL HAVING CASE WHEN count(*) > 1 THEN {check} ELSE 1 END)"
    )
