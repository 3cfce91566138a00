"""Converts the messages of workflows, by the rules for arguments."""

from __future__ import annotations

import dataclasses
import functools
from typing import Any

import msgspec

from ._types import Function

_read_names = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


@functools.cache
def _carrier(kind: type) -> Function:
    """Returns a function whose only argument is such a message."""
    def carry(message: Any) -> None: ...

    carry.__name__, carry.__annotations__ = kind.__name__, {"message": kind}
    return Function(carry, 0)


def message_name(kind: object) -> str:
    if isinstance(kind, type) and (dataclasses.is_dataclass(kind) or issubclass(kind, msgspec.Struct)
                                   or hasattr(kind, "__pydantic_fields__")):
        return kind.__name__
    raise TypeError("a message is known by the name of its class, so it needs a dataclass, a msgspec.Struct "
                    f"or a pydantic model, not {kind!r}")


def write_message(message: Any) -> msgspec.Raw:
    kind: type = type(message)
    json = _carrier(kind).write_args((message,), {})
    _carrier(kind).read_args(json)  # The sender sees a mistake, and not the workflow.
    return _read_names(json)["message"]


def read_message(kind: type, json: bytes) -> Any:
    return _carrier(kind).read_args(b'{"message":%b}' % json)["message"]
