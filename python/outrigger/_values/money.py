"""Warns where a `Decimal` meets the floats of SQLite, or its order of texts. With the edition, that is an error.

From level 14 on, the node makes such statements exact for a program with the edition. So `check_values`, which
goes only by the neighbours of a parameter, is the guard for other programs, and for older nodes.
"""

from __future__ import annotations

import contextvars
import re
import warnings
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Any

from .parameters import places, tokens

_MAX_STATEMENTS, _MAX_UNTOLD = 10_000, 100
_EXACT = {"+": "decimal_add(a, b)", "-": "decimal_sub(a, b)", "*": "decimal_mul(a, b)",
          "/": "decimal_div(a, b)"}
_seen: set[tuple[str, bool]] = set()
_is_strict = contextvars.ContextVar("is_strict", default=False)
untold: list[str] = []  # Warnings for the node, which logs them, and shows them in `outrigger check`.


class FloatWarning(UserWarning):
    """A `Decimal` is not exact here."""


class strictness:
    """It is no argument of `warn`, because the readers of rows are shared by all programs of a process."""

    __slots__ = ("_is_strict", "_token")

    def __init__(self, is_strict: bool) -> None:
        self._is_strict = is_strict

    def __enter__(self) -> None:
        self._token = _is_strict.set(self._is_strict)

    def __exit__(self, *_: object) -> None:
        _is_strict.reset(self._token)


def is_strict() -> bool:
    return _is_strict.get()


# For the path of each call, where `strictness` would cost a fortieth of a short command.
set_strictness, reset_strictness = _is_strict.set, _is_strict.reset


def warn(problem: str) -> None:
    if _is_strict.get():
        raise TypeError(problem)
    tell(problem)
    warnings.warn(problem, FloatWarning, stacklevel=1)


def tell(problem: str) -> None:
    if problem not in untold and len(untold) < _MAX_UNTOLD:
        untold.append(problem)


def check_values(statement: str, values: Sequence[Any], schema: Callable[[], str]) -> None:
    """Lets a statement that has passed once pass again. `schema` returns the SQL of all tables."""
    if (key := (statement, _is_strict.get())) not in _seen:
        _check(statement, values, schema)
        if len(_seen) >= _MAX_STATEMENTS:
            _seen.clear()
        _seen.add(key)


def _check(statement: str, values: Sequence[Any], schema: Callable[[], str]) -> None:
    words = [it for it in tokens(statement) if re.match(r'[\w"]', it[0])]
    for place in places(statement):
        if not isinstance(values[place.number % len(values)], Decimal):
            continue
        if sign := next((it for it in (place.before[1], place.after) if it in _EXACT), None):
            warn(f"SQLite computes {sign} with floats. Write {_EXACT[sign]} in: {_short(statement)}")
        elif {"<", ">", "between"} & {*place.before} and "collate decimal" not in statement.lower():
            names = [it[0].strip('"') for it in words if it.end() <= place.start and it[0].lower() != "between"]
            column = rf'[(,]\s*["`[]?{re.escape(names[-1] if names else "")}\b\W*\s(?:TEXT|VARCHAR)([^,]*)'
            found = re.findall(column, schema(), re.IGNORECASE)
            if found and not any(re.search(r"(?i)collate\W+decimal", it) for it in found):
                warn(f"the column {names[-1]} is compared as text, so 9.99 > 100. "
                     f"Declare it TEXT COLLATE decimal, for: {_short(statement)}")


def _short(statement: str) -> str:
    return " ".join(statement.split())[:200]
