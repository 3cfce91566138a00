"""Converts the messages of workflows, by the rules for arguments."""

from __future__ import annotations

import dataclasses
from typing import Any

import msgspec

from ._carrier import carrier_of, read_value, write_value
from ._values import Values


def message_name(kind: object) -> str:
    if isinstance(kind, type) and (dataclasses.is_dataclass(kind) or issubclass(kind, msgspec.Struct)
                                   or hasattr(kind, "__pydantic_fields__")):
        return kind.__name__
    raise TypeError("a message is known by the name of its class, so it needs a dataclass, a msgspec.Struct "
                    f"or a pydantic model, not {kind!r}")


def write_message(message: Any, rules: Values) -> msgspec.Raw:
    kind: type = type(message)
    return msgspec.Raw(write_value(carrier_of(kind, kind, kind.__name__, "message"), message, rules))


def read_message(kind: type, json: bytes) -> Any:
    return read_value(carrier_of(kind, kind, kind.__name__, "message"), json)
