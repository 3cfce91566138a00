"""The key of an effect, from which the node makes the effect's id."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Any

from . import carrier
from .arguments import Function
from .names import code_name

_MAX_BYTES = 1000


def check_key(effect: Callable[..., Any], key: Any) -> None:
    names = [*inspect.signature(effect).parameters][1:]
    try:
        inspect.signature(key).bind(**dict.fromkeys(names))
    except (TypeError, ValueError) as error:
        raise TypeError(
            f"the key of {code_name(effect)} must be a function that takes the effect's arguments by "
            f'name, such as key=lambda {names[0] + ", " if names else ""}**_: f"…": {error}'
        ) from None


def with_key(plan: dict[str, Any], function: Function, json: bytes) -> dict[str, Any]:
    """Returns the members of a request. The key's function gets what the effect will get."""
    if "key" not in plan:
        return plan
    key = plan["key"](**function.keywords(carrier.read_args(function, json)))
    if not isinstance(key, str):
        raise TypeError(
            f"the key of {function.name} must be a text, not {type(key).__name__}. "
            'Write a text such as f"{customer}/{month}"'
        )
    if not 0 < (size := len(key.encode(errors="replace"))) <= _MAX_BYTES:
        raise ValueError(
            f"the key of {function.name} must have 1 to {_MAX_BYTES} bytes, not {size}. "
            "Make it of the ids that tell this effect from all others"
        )
    return {**plan, "key": str.__str__(key)}
