"""Refuses the orders, operators and defaults that SQLite accepts, and takes for something else."""

from __future__ import annotations

import re
import uuid
from collections.abc import Iterable
from typing import Any

from sqlalchemy import types
from sqlalchemy.sql import elements, operators

from .conversions import FALSE, TRUE
from .kinds import SIGNS, TEMPORAL, TIMES, Kind, Kinds
from .times import name_of

_DAY = r"\d{4}-\d\d-\d\d"
_TIME = rf"{_DAY} \d\d:\d\d:\d\d(\.\d{{1,6}})?"
_SPELLINGS = {Kind.DATE: _DAY, **dict.fromkeys([*TIMES, Kind.INTERVAL], _TIME)}
_NOW = re.compile(r"(?i)\(?(current_timestamp|(datetime|strftime)\(.*'now'\))\)?")


def check_order(kinds: Kinds, values: Iterable[Any]) -> None:
    for it in values:
        type_ = kinds.stored_type(getattr(it, "type", None))
        if isinstance(type_, types.JSON):
            kinds.refuse("SQLite sorts JSON as a text, so 9 > 10. Write as_integer() or the like")
        names = [*type_.enums] if isinstance(type_, types.Enum) and type_.native_enum else []
        if names != sorted(names):
            kinds.refuse(
                "SQLite sorts an Enum by the names of its members. Write cast(…, String) for that "
                "order, or case((column == MEMBER, 1), …) for the declared one"
            )


def check_operator(kinds: Kinds, it: Any) -> None:
    parts = it.clauses if isinstance(it, elements.ExpressionClauseList) else [it.left, it.right]
    if any(isinstance(part, elements.CollectionAggregate) for part in parts):
        raise TypeError("SQLite has no any_() and all_(). Write in_(), or compare with max or min")
    own = getattr(it.operator, "opstring", None)  # Of `op()`, and of the methods of JSONB.
    sign = own or {**SIGNS, operators.concat_op: "||"}.get(it.operator)
    found = {*map(kinds.of, parts)} if sign else set()
    # `contains` and `startswith` join their pattern with ||, and the result is a text.
    if Kind.JSON in found and sign != "->" and (own or kinds.of(it) is not Kind.TEXT):
        kinds.refuse(
            f'SQLite cannot compute {sign} of JSON. Write column["key"].as_string() or the like, '
            "or change the value in Python"
        )
    elif own in SIGNS.values() and found & {Kind.DECIMAL, *TEMPORAL}:
        kinds.refuse(f"SQLite computes op({own!r}) with floats. Write Python's operator {own}")
    elif sign == "||":
        check_texts(kinds, parts)


def check_texts(kinds: Kinds, parts: Iterable[Any]) -> None:
    if found := {*map(kinds.of, parts)} & {Kind.UUID, Kind.BOOLEAN, Kind.INTERVAL, *TIMES}:
        name = name_of(max(found))
        kinds.refuse(f"this {name} has another text than in PostgreSQL. Write cast(…, String)")


def stored_default(kinds: Kinds, column: Any, sql: str) -> str:
    """Returns a server default in the spelling of its column, because no query finds another one."""
    kind = kinds.of(column)
    if kind is Kind.DATE and _NOW.fullmatch(sql):
        return "CURRENT_DATE"
    if not re.fullmatch(r"'[^']*'", sql):
        return sql
    text = sql[1:-1]
    if kind is Kind.BOOLEAN and not text.isdigit() and text.lower() in TRUE + FALSE:
        return str(int(text.lower() in TRUE))
    if kind is Kind.UUID and re.fullmatch(r"(?i)(-?[0-9a-f]){32}", text):
        return f"'{uuid.UUID(text).hex}'"
    spelling = _SPELLINGS.get(kind)
    if spelling and not re.fullmatch(spelling, text):
        kinds.refuse(
            f"SQLite would store the default {sql} of {column} as it is written. "
            "Write server_default=literal(VALUE), with a value that fits the type of the column"
        )
    return sql
