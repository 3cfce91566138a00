"""What the dialect computes for `JSON`, which SQLite stores as a text."""

from __future__ import annotations

from typing import Any

from sqlalchemy import types
from sqlalchemy.sql import operators

from .decimals import Decimals
from .kinds import Kind, Kinds, Sql, with_sides

_INDEXING = (operators.json_getitem_op, operators.json_path_getitem_op)
# As in PostgreSQL, the text "10" is a number, too, and the text "ten" is an error.
_VALUE = (
    "CASE json_type({0}, {1}) WHEN 'text' THEN json_extract(json_extract({0}, {1}), '$') "
    "ELSE json_extract({0}, {1}) END"
)
# `json_extract` alone returns 1 for true, and NULL both for null and for a missing key.
_ELEMENTS = {
    Kind.JSON: "({} -> {})",
    Kind.TEXT: "CASE WHEN json_type({0}, {1}) IN ('true', 'false', 'real') THEN {0} -> {1} "
    "ELSE CAST(json_extract({0}, {1}) AS TEXT) END",
    Kind.INTEGER: _VALUE,
    Kind.BOOLEAN: _VALUE,
    Kind.FLOAT: f"CAST({_VALUE} AS REAL)",
}


def is_element(it: Any) -> bool:
    """Whether this is `data["key"]`, also with `as_integer()` or with PostgreSQL's `astext`."""
    index = getattr(getattr(it, "right", None), "type", None)
    return it.operator in _INDEXING or isinstance(index, types.JSON.JSONElementType)


def element(kinds: Kinds, it: Any) -> Any:
    if (kind := kinds.of(it)) is Kind.DECIMAL:
        return Decimals(kinds).of_json(it)
    return Sql(_ELEMENTS[kind], it.left, it.right) if kind in _ELEMENTS else it


def comparison(it: Any) -> Any:
    """Python writes spaces into JSON, and SQLite writes none."""
    if it.operator not in (operators.eq, operators.ne):
        return it
    return with_sides(it, Sql("json({})", it.left), [Sql("json({})", it.right)])
