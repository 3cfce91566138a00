"""The SQL that gives the values of a column another type, and finds those that would not survive.

SQLite's `CAST` never fails: it makes 2026 of a date, and 0 of `'true'`. So there is a list of the
conversions that are right, and a person decides each other one. The results are spelled as
SQLAlchemy stores them, because a query would not find another spelling.
"""

from __future__ import annotations

import json
import re
from typing import NamedTuple

from .._values.model_columns import OWN_TYPE
from .definitions import Column

TRUE, FALSE = ("true", "t", "yes", "y", "on", "1"), ("false", "f", "no", "n", "off", "0")
_KINDS = {
    "decimal": "DECIMAL_TEXT.*",
    "inexact decimal": "NUMERIC|DECIMAL|MONEY",
    "boolean": "BOOL(EAN)?",
    "datetime": "DATETIME|TIMESTAMP(TZ)?",
    "date": "DATE",
    "time": "TIME",
    "json": "JSONB?",
    "uuid": "UUID",
    "integer": ".*(INT|SERIAL).*",
    "text": "(?!DATE|TIME).*(CHAR|CLOB|TEXT).*",
    "float": ".*(REAL|FLOA|DOUB).*",
}
_NUMBER = r"'^-?(0|[1-9][0-9]*)(\.[0-9]+)?$'"  # Zeros at the beginning would be lost.
DAY = "[0-9]{4}-[0-9]{2}-[0-9]{2}"
CLOCK = r"([01][0-9]|2[0-3]):[0-5][0-9](:[0-5][0-9](\.[0-9]{1,6})?)?"


class Conversion(NamedTuple):
    value: str  # It is NULL for NULL.
    fits: str | None = None  # It is 1 for each value that the conversion keeps.


def literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def kind_of(column: Column) -> str:
    if column.comment and column.comment != OWN_TYPE:
        return column.comment.split()[0].lower()
    name = column.type.partition("(")[0].strip().upper()
    return next((kind for kind, names in _KINDS.items() if re.fullmatch(names, name)), name)


def members(column: Column) -> list[str]:
    """Returns the values of an `Enum`, and nothing for another type."""
    return json.loads(column.comment[4:]) if column.comment and kind_of(column) == "enum" else []


def _scale(column: Column) -> int | None:
    found = re.search(r",\s*(\d+)\s*\)", column.type)
    return int(found[1]) if found else None


def _both(first: str | None, then: str | None) -> str | None:
    """Unlike `AND`, it never gives a decimal function what the first test has rejected."""
    return f"iif({first}, {then}, 0)" if first and then else first or then


def _among(it: str, texts: tuple[str, ...] | list[str]) -> str:
    return f"{it} IN ({', '.join(map(literal, texts))})"


def _padded(it: str, zeros: str) -> str:
    return f"{it} || substr('{zeros}', length({it}) + 1)"


def convert(old: Column, new: Column) -> Conversion | None:
    """Returns `None` if a person must say what the values become."""
    it, before, after = old.spelling, kind_of(old), kind_of(new)
    if before == after and after not in ("decimal", "enum"):
        return Conversion(it)
    is_own = OWN_TYPE in (old.comment, new.comment)
    if is_own and before != after and (before, after) != ("inexact decimal", "decimal"):
        return None
    if before in ("text", "enum"):
        # A Uuid has this type, too, but only the program knows whether it expects the hyphens.
        may_be_uuid = old.type.upper() == "CHAR(32)"
        return _from_text(it, new) if after != "text" or not may_be_uuid else None
    if before == "inexact decimal":
        return _from_inexact(it, _scale(old), new)
    if before in ("boolean", "integer", "float", "decimal"):
        return _from_number(it, old, new)
    is_day = f"{it} REGEXP '^{DAY}$'"
    groups = [f"substr({it}, {at})" for at in ("1, 8", "9, 4", "13, 4", "17, 4", "21")]
    return {
        ("date", "datetime"): Conversion(f"{it} || ' 00:00:00.000000'", is_day),
        ("date", "text"): Conversion(it),
        ("datetime", "date"): Conversion(
            f"substr({it}, 1, 10)", f"{it} REGEXP '^{DAY}([ T][0:.]+Z?)?$'"
        ),
        ("uuid", "text"): Conversion(" || '-' || ".join(groups), f"length({it}) = 32"),
        ("json", "text"): Conversion(it, f"typeof({it}) <> 'real'"),
    }.get((before, after))


def _from_text(it: str, new: Column) -> Conversion | None:
    if (kind := kind_of(new)) in ("decimal", "float"):
        found = _from_decimal(it, new)
        return found and Conversion(found.value, _both(f"{it} REGEXP {_NUMBER}", found.fits))
    day = f"substr({it}, 1, 10)"
    has_day = f"{day} >= '0001' AND date({day}, '+0 days') = {day}"
    digits = f"lower(replace({it}, '-', ''))"
    return {
        "text": Conversion(it),
        "enum": Conversion(it, _among(f"{it} COLLATE BINARY", members(new))),
        "integer": Conversion(
            f"CAST({it} AS INTEGER)", f"CAST(CAST({it} AS INTEGER) AS TEXT) = {it}"
        ),
        "boolean": Conversion(_among(f"lower({it})", TRUE), _among(f"lower({it})", TRUE + FALSE)),
        "date": Conversion(day, _both(f"{it} REGEXP '^{DAY}$'", has_day)),
        "datetime": Conversion(
            _padded(f"replace(rtrim({it}, 'Z'), 'T', ' ')", "0000-00-00 00:00:00.000000"),
            _both(f"{it} REGEXP '^{DAY}([ T]{CLOCK}Z?)?$'", has_day),
        ),
        "time": Conversion(_padded(it, "00:00:00.000000"), f"{it} REGEXP '^{CLOCK}$'"),
        "uuid": Conversion(digits, f"{digits} REGEXP '^[0-9a-f]{{32}}$'"),
        # A column of the type JSON would store a bare number as a float.
        "json": Conversion(
            it, _both(f"json_valid({it})", f"json_type({it}) NOT IN ('integer', 'real')")
        ),
    }.get(kind)


def _from_number(it: str, old: Column, new: Column) -> Conversion | None:
    before, after = kind_of(old), kind_of(new)
    is_valid = {
        "boolean": f"{it} IN (0, 1)",
        "integer": f"typeof({it}) = 'integer'",
        "float": f"typeof({it}) = 'real' AND abs({it}) < 9e999",
    }.get(before)
    if (before, after) == ("decimal", "text"):
        value = _with_scale(it, _scale(old))
        return Conversion(value, f"decimal_cmp({it}, {value}) = 0")
    found = {
        ("boolean", "text"): Conversion(f"CASE {it} WHEN 1 THEN 'true' WHEN 0 THEN 'false' END"),
        ("integer", "text"): Conversion(it),
        ("float", "integer"): Conversion(f"CAST({it} AS INTEGER)", f"CAST({it} AS INTEGER) = {it}"),
    }.get((before, after)) or _from_decimal(it, new)
    return found and Conversion(found.value, _both(is_valid, found.fits))


def _with_scale(it: str, scale: int | None) -> str:
    return f"decimal_add({it}, 0)" if scale is None else f"decimal_round({it}, {scale})"


def _from_decimal(it: str, new: Column) -> Conversion | None:
    """The decimal functions also take integers, and a float as its shortest text."""
    value = {
        "decimal": _with_scale(it, _scale(new)),
        "integer": f"CAST(decimal_round({it}, 0) AS INTEGER)",
        "float": f"CAST({it} AS REAL)",
        "boolean": f"decimal_cmp({it}, 0) <> 0",
    }.get(kind_of(new))
    return Conversion(value, f"decimal_cmp({it}, {value}) = 0") if value else None


def _from_inexact(it: str, scale: int | None, new: Column) -> Conversion | None:
    """Another driver has stored floats. Each counts as what the program has read, at its scale."""
    scale = _scale(new) if scale is None and kind_of(new) == "decimal" else scale
    is_valid = f"typeof({it}) IN ('integer', 'real')"
    if scale is None:
        found = _from_decimal(it, new)
        return found and Conversion(found.value, _both(is_valid, found.fits))
    read = f"decimal_round(decimal({it}), {scale})"
    # Python rounds a tie such as 2.675 by its binary value, and SQL away from zero.
    fits = _both(is_valid, rf"decimal({it}) NOT REGEXP '\.[0-9]{{{scale}}}50*$'")
    found = Conversion(read) if _scale(new) == scale else _from_decimal(read, new)
    return found and Conversion(found.value, _both(fits, found.fits))
