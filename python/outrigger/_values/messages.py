"""Converts the messages of workflows, by the rules for arguments."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any

import msgspec

from .carrier import carrier_of, read_value, write_value
from .classes import classes_named
from .sql import Values


def _is_message(kind: type) -> bool:
    return dataclasses.is_dataclass(kind) or issubclass(kind, msgspec.Struct) or hasattr(kind, "__pydantic_fields__")


def message_name(kind: object) -> str:
    if isinstance(kind, type) and _is_message(kind):
        return kind.__name__
    raise TypeError("a message is known by the name of its class, so it needs a dataclass, a msgspec.Struct "
                    f"or a pydantic model, not {kind!r}")


def write_message(message: Any, rules: Values) -> msgspec.Raw:
    kind: type = type(message)
    return msgspec.Raw(write_value(carrier_of(kind, kind, kind.__name__, "message"), message, rules))


def read_message(kind: type, json: bytes, drops_nothing: bool = False) -> Any:
    return read_value(carrier_of(kind, kind, kind.__name__, "message"), json, drops_nothing)


def check_kept(name: str, json: bytes, functions: tuple[Callable[..., Any], ...]) -> None:
    """Raises unless a later step could receive this message whole."""
    if not (kind := next(filter(_is_message, classes_named(name, functions)), None)):
        raise LookupError(f"this version has no class {name}. If the class has a new name, "
                          f'write @named("{name}") above it. Otherwise keep the class at the top of its module until the workflow has ended')
    read_message(kind, json, True)
