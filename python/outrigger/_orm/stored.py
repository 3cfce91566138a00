"""Gives a value that a statement stores the type of its column, as PostgreSQL does, or refuses it.

SQLite would store any value in any column. `casts` does the same for expressions of SQL.
"""

from __future__ import annotations

import math
import re
import uuid
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import ROUND_HALF_UP, Decimal
from typing import Any

from sqlalchemy import types

from .. import dbapi
from .decimals import MAX_DIGITS, Decimals, Numeric, rounding
from .kinds import TIMES, Kind, Kinds, in_place_of

Processor = Callable[[Any], Any]
INTEGER = r"^\s*[-+]?[0-9]+\s*$"
NUMBER = r"^\s*[-+]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][-+]?[0-9]+)?\s*$"
_FLOAT = rf"(?i){NUMBER}|^\s*[-+]?inf(inity)?\s*$"
_MAX_SHOWN = 40
_COLLECTIONS = (bytes, bytearray, memoryview, list, tuple, set, frozenset, dict)
_NO_NUMBERS = (str, date, time, timedelta, uuid.UUID, *_COLLECTIONS)


def processor(kinds: Kinds, type_: Any, write: Processor | None) -> Processor | None:
    """Returns what converts a value for a column. `write` is what SQLAlchemy has for its type."""
    kind, stored = kinds.of_type(type_), kinds.stored_type(type_)
    first = write or (lambda value: value)

    def then(convert: Processor) -> Processor:
        return lambda value: None if (written := first(value)) is None else convert(written)

    if type_._has_bind_expression and kind is not Kind.DECIMAL:  # The column gets another value.
        return write
    if isinstance(stored, types.Enum):
        return then(lambda name: _member(name, stored))
    if kind is Kind.INTEGER:
        return then(_integer)
    if kind is Kind.FLOAT:
        return then(_float)
    if kind is Kind.DECIMAL:
        scale = Decimals(kinds).scale(type_)
        exact = amount_processor(kinds, type_, write)
        return exact if scale is None else rounding(exact, scale)
    if kind is Kind.TEXT:
        return then(lambda value: _text(value, stored.length))
    if kind in (Kind.DATE, *TIMES) and stored is type_:
        return lambda value: first(_time(value, kind))
    return write


def amount_processor(kinds: Kinds, type_: Any, write: Processor | None) -> Processor:
    """Returns what converts a value that becomes an amount. It does not round to a scale."""
    if kinds.of_type(type_) is Kind.DECIMAL:
        own = in_place_of(type_._variant_mapping.get("sqlite", type_), _Amount())
        write_amount: Processor = own.bind_processor(kinds.dialect)
        return write_amount

    def write_certain(value: Any) -> Any:
        written = write(value) if write else value
        return float(f"{written:.15g}") if isinstance(written, float) else written

    return write_certain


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
    if isinstance(value, (float, Decimal, *_NO_NUMBERS)):
        raise _refusal(value, "integers")
    return value


def _float(value: Any) -> Any:
    if isinstance(value, (int, Decimal)) or isinstance(value, str) and re.match(_FLOAT, value):
        return float(value)
    if isinstance(value, _NO_NUMBERS):
        raise _refusal(value, "floats")
    return value


class _Amount(Numeric):
    """A float keeps the 15 digits that are certain. As a type, it comes after the program's `TypeDecorator`."""

    def bind_processor(self, dialect: Any) -> Processor:
        write = super().bind_processor(dialect)

        def write_amount(value: Any) -> Any:
            if isinstance(value, bool):
                raise _refusal(value, "amounts")
            return write(Decimal(f"{value:.15g}") if isinstance(value, float) else value)

        return write_amount


def _text(value: Any, length: int | None) -> Any:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        short = f"{value:.15g}"
        return short if float(short) == value else repr(value).removesuffix(".0")
    if isinstance(value, Decimal):
        return f"{value:f}" if abs(value.adjusted()) <= MAX_DIGITS else str(value)
    if isinstance(value, uuid.UUID):
        return str(value)
    if isinstance(value, _COLLECTIONS):
        raise _refusal(value, "texts")
    # Only spaces are cut off. For a longer text, the table has a check.
    is_padded = isinstance(value, str) and length is not None and not value[length:].strip(" ")
    return value[:length] if is_padded else value


def _time(value: Any, kind: Kind) -> Any:
    if not isinstance(value, str):
        return value
    try:
        moment = datetime.fromisoformat(re.sub("Z$", "+00:00", value))
    except ValueError:
        raise _refusal(value, "dates" if kind is Kind.DATE else "times") from None
    # PostgreSQL passes over the offset of a text, unless the column has a zone.
    return moment if kind is Kind.ZONED else moment.replace(tzinfo=None)
