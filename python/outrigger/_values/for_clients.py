"""Carries the attributes of a refusal to the client: only those that its class lists in `for_clients`.

A client can be a browser, so no other attribute leaves the program. They travel as plain JSON, which any client reads.
"""

from __future__ import annotations

import contextlib
import inspect
import sys
import types
import typing
from typing import Any

import msgspec

from .._base.errors import Refused, _text_of
from .arguments import check_finite, encode

_COLLECTIONS = (tuple, list, set, frozenset)
# From Python 3.14 on, reading an annotation evaluates it. The format 3 is `annotationlib.Format.FORWARDREF`.
_WITH_UNDEFINED_NAMES: dict[str, Any] = {"format": 3} if sys.version_info >= (3, 14) else {}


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
                f"{kind.__name__}.{name} is in for_clients, but cannot be sent: {_text_of(problem)}"
            ) from error
    return {"attributes": values} if names else {}


def read_for_client(kind: type[Refused], json: str | bytes) -> dict[str, Any]:
    """Gives each attribute the type that the class declares. Without one, it stays plain JSON."""
    sent = msgspec.json.decode(json, type=dict[str, Any])
    values = {name: sent[name] for name in _names(kind) if name in sent}

    for name, value in values.items():
        # The program can have a newer class, and the refusal matters more than one of its attributes.
        with contextlib.suppress(TypeError, ValueError, msgspec.ValidationError):
            values[name] = msgspec.convert(value, _hint(kind, name), dec_hook=_as_model)
    return values


def _names(kind: type) -> list[str]:
    """Returns those of the class and of its bases. `("status")` lacks its comma, and means one name."""
    names: list[str] = []
    for base in reversed(kind.__mro__):
        listed = vars(base).get("for_clients")
        if isinstance(listed, str):
            names.append(listed)
        elif isinstance(listed, _COLLECTIONS):
            # Each node must write the same answer, and the order of a set differs by process.
            names += listed if isinstance(listed, (tuple, list)) else sorted(listed)
    return [*dict.fromkeys(names)]


def _hint(kind: type, name: str) -> Any:
    """Returns the nearest annotation of an attribute: in a class, or else in an `__init__`."""
    initializers = [vars(base)["__init__"] for base in kind.__mro__ if "__init__" in vars(base)]
    owners: list[Any] = [*kind.__mro__, *filter(inspect.isfunction, initializers)]

    for owner in owners:
        annotations = inspect.get_annotations(owner, **_WITH_UNDEFINED_NAMES)
        if name not in annotations:
            continue

        # It is resolved alone, because another type may be imported only for type checkers.
        alone: Any = types.SimpleNamespace(__annotations__={name: annotations[name]})
        with contextlib.suppress(NameError, AttributeError, TypeError):
            return typing.get_type_hints(alone, _names_around(owner))[name]
    return Any


def _names_around(owner: Any) -> dict[str, Any]:
    """Returns the names that the annotations of a class or a function can use."""
    if not isinstance(owner, type):
        return dict(getattr(inspect.unwrap(owner), "__globals__", {}))
    return {**vars(owner), **getattr(sys.modules.get(owner.__module__), "__dict__", {})}


def _of_model(value: Any) -> Any:
    """As in a result, a model hides its secrets and its excluded fields."""
    if not hasattr(value, "model_dump"):
        raise TypeError(f"JSON has no {type(value).__name__}")
    return value.model_dump(mode="json", by_alias=True)


def _as_model(kind: Any, value: Any) -> Any:
    if not hasattr(kind, "model_validate"):
        raise TypeError(f"{kind} is no model")
    return kind.model_validate(value)
