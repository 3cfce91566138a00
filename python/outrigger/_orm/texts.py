"""Matches texts as PostgreSQL does.

SQLite's LIKE ignores the case of ASCII letters, and has no escape character by default. Its GLOB
tells the case, so the dialect turns each pattern into that of a GLOB. SQL does that, because a
pattern can be a column.
"""

from __future__ import annotations

from typing import Any

from .conversions import literal
from .kinds import Sql

_LITERALS = {"[": "[[]", "*": "[*]", "?": "[?]"}
_WILDCARDS = {"%": "*", "_": "?"}
# They hold the place of an escaped character. Unicode keeps them out of texts for such uses.
_HOLDERS = "char(64976)", "char(64977)", "char(64978)"


def like(it: Any, sign: str) -> Sql:
    """`sign` is GLOB or NOT GLOB."""
    escape = "\\" if it.modifiers.get("escape") is None else it.modifiers["escape"]
    held = [*zip(_HOLDERS, (escape, "%", "_"))] if escape else []
    steps = [
        *((literal(escape + letter), holder) for holder, letter in held),
        (literal(escape), "''"),
        *((literal(old), literal(new)) for old, new in (_LITERALS | _WILDCARDS).items()),
        *((holder, literal(_LITERALS.get(letter, letter))) for holder, letter in held),
    ]

    def write(text: str, pattern: str) -> str:
        # With one more character on both sides, a pattern that ends in its escape matches nothing.
        pattern = f"({pattern}) || '_'"
        for old, new in steps:
            pattern = f"replace({pattern}, {old}, {new})"
        return f"({text}) || '.' {sign} {pattern}"

    return Sql(write, it.left, it.right)
