"""Carries the attributes of a refusal to the client: only those that its class lists in `for_clients`.

A client can be a browser, so no other attribute leaves the program. They travel as plain JSON, which any client reads.
"""

from __future__ import annotations

import contextlib
import typing
from typing import Any

import msgspec

from .._base.errors import Refused
from .arguments import check_finite, encode


def write_for_client(error: Refused) -> dict[str, Any]:
    """Returns the member `attributes` for the node. Raises `TypeError` if one of them cannot travel."""
    kind, values = type(error), {}
    names = _names(kind)
    for name in names:
        try:
            value = getattr(error, name)
            check_finite(value)
            values[name] = msgspec.Raw(encode(msgspec.to_builtins(value, enc_hook=_of_model)))
        except Exception as problem:  # noqa: BLE001 (The class of an attribute can raise anything.)
            raise TypeError(
                f"{kind.__name__}.{name} is in for_clients, but cannot be sent: {problem}"
            ) from error
    return {"attributes": values} if names else {}


def read_for_client(kind: type[Refused], json: str | bytes) -> dict[str, Any]:
    """Gives each attribute the type that the class declares. Without one, it stays plain JSON."""
    sent = msgspec.json.decode(json, type=dict[str, Any])
    values = {name: sent[name] for name in _names(kind) if name in sent}
    hints = _hints(kind) if values else {}

    for name in values.keys() & hints.keys():
        # The program can have a newer class, and the refusal matters more than one of its attributes.
        with contextlib.suppress(TypeError, ValueError, msgspec.ValidationError):
            values[name] = msgspec.convert(values[name], hints[name], dec_hook=_as_model)
    return values


def _names(kind: type) -> tuple[str, ...]:
    """A released class may have an attribute `for_clients` of its own, which lists no names."""
    names = getattr(kind, "for_clients", ())
    is_list = isinstance(names, (tuple, list)) and all(isinstance(name, str) for name in names)
    return tuple(names) if is_list else ()


def _hints(kind: Any) -> dict[str, Any]:
    hints: dict[str, Any] = {}
    for owner in kind.__init__, kind:
        with contextlib.suppress(
            NameError, TypeError
        ):  # A type may be imported only for type checkers.
            hints |= typing.get_type_hints(owner)
    return hints


def _of_model(value: Any) -> Any:
    """As in a result, a model hides its secrets and its excluded fields."""
    if not hasattr(value, "model_dump"):
        raise TypeError(f"JSON has no {type(value).__name__}")
    return value.model_dump(mode="json", by_alias=True)


def _as_model(kind: Any, value: Any) -> Any:
    if not hasattr(kind, "model_validate"):
        raise TypeError(f"{kind} is no model")
    return kind.model_validate(value)
