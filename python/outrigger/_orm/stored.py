"""Gives a value that a statement stores the type of its column, as PostgreSQL does, or refuses it.

SQLite would store any value in any column. `Compiler.stored` does the same for expressions of SQL.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from datetime import date, datetime
from decimal import ROUND_HALF_UP, Decimal
from typing import Any

from sqlalchemy import types

from .. import dbapi
from .decimals import Decimals, rounding
from .kinds import TIMES, Kind, Kinds

Processor = Callable[[Any], Any]
INTEGER = r"^\s*[-+]?[0-9]+\s*$"
NUMBER = r"^\s*[-+]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][-+]?[0-9]+)?\s*$"
_MAX_SHOWN = 40


def processor(kinds: Kinds, type_: Any, write: Processor | None) -> Processor | None:
    """Returns what converts a value for a column. `write` is what SQLAlchemy has for its type."""
    kind, stored = kinds.of_type(type_), kinds.stored_type(type_)
    first = write or (lambda value: value)

    def then(convert: Processor) -> Processor:
        return lambda value: None if (written := first(value)) is None else convert(written)

    if isinstance(stored, types.Enum):
        return then(lambda name: _member(name, stored))
    if kind is Kind.INTEGER:
        return then(_integer)
    if kind is Kind.FLOAT:
        return then(_float)
    if kind is Kind.DECIMAL:
        scale = Decimals(kinds).scale(type_)
        exact = (lambda value: first(_amount(value))) if kinds.has_edition else first
        return exact if scale is None else rounding(exact, scale)
    if kind is Kind.TEXT and kinds.has_edition:
        return then(lambda value: _text(value, stored.length))
    if kind in (Kind.DATE, *TIMES) and stored is type_:
        return lambda value: first(_time(value, kind))
    return write


def _refusal(value: Any, column: str) -> Exception:
    return dbapi.DataError(f"a column of {column} cannot store {repr(value)[:_MAX_SHOWN]}")


def _member(name: Any, type_: types.Enum) -> Any:
    """SQLAlchemy lets any text pass, and then fails at each read of its row."""
    if name not in type_.enums:
        raise _refusal(name, f"the Enum {type_.name or ''} ({', '.join(type_.enums)})")
    return name


def _integer(value: Any) -> Any:
    """A float that lies between two integers goes to the even one, and a `Decimal` away from zero."""
    if isinstance(value, float) and math.isfinite(value):
        return round(value)
    if isinstance(value, Decimal) and value.is_finite() and value.adjusted() < 20:
        return int(value.to_integral_value(ROUND_HALF_UP))
    if isinstance(value, str) and re.match(INTEGER, value):
        return int(value)
    if isinstance(value, (float, Decimal, str, bytes, list, tuple, dict, date)):
        raise _refusal(value, "integers")
    return value


def _float(value: Any) -> Any:
    if isinstance(value, (int, Decimal)) or isinstance(value, str) and re.match(NUMBER, value):
        return float(value)
    if isinstance(value, (str, bytes, list, tuple, dict, date)):
        raise _refusal(value, "floats")
    return value


def _amount(value: Any) -> Any:
    """A float keeps the 15 digits that are certain."""
    if isinstance(value, bool):
        raise _refusal(value, "amounts")
    return Decimal(f"{value:.15g}") if isinstance(value, float) else value


def _text(value: Any, length: int | None) -> Any:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return repr(value).removesuffix(".0")
    if isinstance(value, (bytes, list, tuple, dict)):
        raise _refusal(value, "texts")
    # Only spaces are cut off. For a longer text, the table has a check.
    is_padded = isinstance(value, str) and length is not None and not value[length:].strip(" ")
    return value[:length] if is_padded else value


def _time(value: Any, kind: Kind) -> Any:
    if not isinstance(value, str):
        return value
    try:
        time = datetime.fromisoformat(re.sub("Z$", "+00:00", value))
    except ValueError:
        raise _refusal(value, "dates" if kind is Kind.DATE else "times") from None
    # PostgreSQL passes over the offset of a text, unless the column has a zone.
    return time if kind is Kind.ZONED else time.replace(tzinfo=None)
