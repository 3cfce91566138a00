"""Converts the arguments and results of a program's functions, and the values of SQL."""

from __future__ import annotations

import base64
import dataclasses
import functools
import inspect
import math
import typing
from collections.abc import Callable
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any

import msgspec

from ._helper import Refused

_encode = msgspec.json.Encoder().encode
_SPECIAL: dict[Any, Callable[[Any], Any]] = {"int": int, "float": float, "base64": base64.b64decode}


class InvalidValue(Refused):
    """SQL or JSON cannot hold this value, such as NaN, or an integer of more than 64 bits."""


def encode(value: Any, order: Any = None) -> bytes:
    try:
        return msgspec.json.encode(value, order=order) if order else _encode(value)
    except UnicodeEncodeError:
        raise InvalidValue("a text has half of a surrogate pair") from None


def check_finite(value: Any) -> None:
    """JSON would turn such a float into null. Such a Decimal fails at the first comparison."""
    values = [msgspec.to_builtins(value, builtin_types=[Decimal])]
    for it in values:  # The list grows meanwhile.
        if isinstance(it, (dict, list, tuple)):
            values += it.values() if isinstance(it, dict) else it  # pyright: ignore
        elif isinstance(it, (float, Decimal)) and not Decimal(it).is_finite():
            raise InvalidValue(f"{it} is not a finite number")


def encode_exactly(value: Any, order: Any = None) -> bytes:
    json = encode(value, order)
    if b"null" in json:
        check_finite(value)
    return json


class Function:
    """A function of a program. Its first parameters are given by the library, not by a caller."""

    def __init__(self, function: Callable[..., Any], given: int) -> None:
        self.function, self.name = function, function.__name__
        parameters = list(inspect.signature(function).parameters.values())
        if len(parameters) < given:
            raise TypeError(f"{self.name} needs {given} parameter(s) before its arguments")
        self.signature = inspect.Signature(parameters[given:])
        hints = typing.get_type_hints(function, include_extras=True)
        fields: list[Any] = []
        for it in parameters[given:]:
            if it.kind not in (it.POSITIONAL_OR_KEYWORD, it.KEYWORD_ONLY):
                raise TypeError(f"{self.name}: each argument needs a name, and {it} has none")
            default = () if it.default is it.empty else (it.default,)
            fields.append((it.name, hints.get(it.name, Any), *default))
        self.args_type = msgspec.defstruct(
            f"{self.name}_arguments", fields, kw_only=True, forbid_unknown_fields=True)
        self.result_type: Any = hints.get("return", Any)
        self._args = msgspec.json.Decoder(self.args_type)
        self._args_from_text = msgspec.json.Decoder(self.args_type, strict=False)
        self.read_result: Callable[[Any], Any] = msgspec.json.Decoder(self.result_type).decode

    def write_args(self, args: tuple[Any, ...], kwargs: dict[str, Any], order: Any = None) -> bytes:
        return encode_exactly(self.signature.bind(*args, **kwargs).arguments, order)

    def read_args(self, json: Any, from_text: bool = False) -> dict[str, Any]:
        args = (self._args_from_text if from_text else self._args).decode(json)
        if b"nan" in (text := bytes(json).lower()) or b"inf" in text or b"\\u" in text:
            check_finite(args)
        return msgspec.structs.asdict(args)

    def write_result(self, result: Any) -> bytes:
        try:
            self.read_result(json := encode_exactly(result))
        except (TypeError, msgspec.ValidationError) as error:
            raise TypeError(f"the result of {self.name} is not of its type: {error}") from None
        return json


@functools.cache
def describe(function: Callable[..., Any], given: int = 1) -> Function:
    """It is called late, because a type can be defined after the function."""
    return Function(function, given)


def to_sql(value: Any) -> Any:
    if value is None or type(value) in (int, str, bool):
        return value
    if isinstance(value, float):
        return float(value) if math.isfinite(value) else {"float": str(value)}
    if isinstance(value, (bytes, bytearray, memoryview)):
        return {"base64": base64.b64encode(value).decode()}  # pyright: ignore
    if isinstance(value, datetime):  # As text, it can be compared with the times of SQLite.
        if value.utcoffset() is None:
            return value.isoformat(" ", "microseconds")
        try:
            return f"{to_sql(value.astimezone(timezone.utc).replace(tzinfo=None))}Z"
        except OverflowError:
            raise InvalidValue(f"{value} is out of range in UTC") from None
    plain = msgspec.to_builtins(value)
    if not isinstance(plain, (int, float, str)):
        raise TypeError(f"SQL has no {type(value).__name__}: pass each value by itself, or JSON text")
    return plain


def from_sql(row: list[Any]) -> tuple[Any, ...]:
    if dict not in map(type, row):
        return tuple(row)
    return tuple(_SPECIAL[min(it)](it[min(it)]) if type(it) is dict else it for it in row)  # pyright: ignore


def from_row(kind: Any, columns: list[str], row: tuple[Any, ...]) -> Any:
    """A class with fields takes the columns by name, a tuple in order, and any other type only one."""
    if len(row) == 1 and type(row[0]) is kind:
        return row[0]
    base: Any = typing.get_origin(kind) or kind
    is_class = inspect.isclass(base)
    if dataclasses.is_dataclass(base) or is_class and issubclass(base, (dict, msgspec.Struct)):
        if len(set(columns)) < len(columns):
            raise TypeError(f"two columns have the same name: {', '.join(columns)}")
        return msgspec.convert(dict(zip(columns, row)), kind, strict=False)
    if is_class and issubclass(base, tuple):
        return msgspec.convert(row, kind, strict=False)
    if len(row) != 1:
        raise TypeError(f"{kind} takes one column, and the statement has {len(row)}")
    return msgspec.convert(row[0], kind, strict=False)
