"""Finds what a type has of pydantic, without importing that."""

from __future__ import annotations

import dataclasses
import importlib.util
import typing
from typing import Annotated, Any, ClassVar, Literal

import msgspec

_OF_CONSTRAINTS = ("annotated_types", "pydantic", "fastapi", "sqlmodel")
# pydantic passes over these.
_IGNORED = ("Timezone", "Unit")


def is_model(kind: Any) -> bool:
    """Whether only pydantic can read this class. msgspec has always read a dataclass of pydantic, but runs no validator."""
    if dataclasses.is_dataclass(kind) and (decorators := getattr(kind, "__pydantic_decorators__", None)):
        return bool(decorators.field_validators or decorators.model_validators)
    return isinstance(kind, type) and hasattr(kind, "__get_pydantic_core_schema__")


def is_field(it: Any) -> bool:
    """Whether this is what `Field(…)` returns."""
    return any(kind.__name__ == "FieldInfo" for kind in type(it).__mro__)


def is_constraint(it: Any) -> bool:
    if is_field(it):
        return bool(it.metadata)
    kind = it if isinstance(it, type) else type(it)
    return (hasattr(it, "__get_pydantic_core_schema__") or kind.__name__ != "Doc"
            and any(base.__module__.startswith(_OF_CONSTRAINTS) for base in kind.__mro__))


def named_type(kind: Any) -> Any:
    """Returns the type for which a `NewType` or an alias stands, or else `None`."""
    if type(kind).__name__ in ("NewType", "TypeAliasType"):
        return getattr(kind, "__supertype__", None) or kind.__value__
    return None


def fields_of(kind: type) -> dict[str, Any]:
    """Returns the types of the fields of a class, with the constraints of a `Field(…)` that is the default."""
    if hasattr(kind, "__pydantic_fields__"):
        return {name: it.rebuild_annotation() for name, it in kind.__pydantic_fields__.items()}
    if not (dataclasses.is_dataclass(kind) or issubclass(kind, (msgspec.Struct, tuple, dict))):
        return {}
    try:
        hints = typing.get_type_hints(kind, include_extras=True)
    except NameError:  # msgspec or pydantic says more about it.
        return {}
    return {name: Annotated[it, default] if is_field(default := getattr(kind, name, None)) else it
            for name, it in hints.items() if typing.get_origin(it) is not ClassVar}


class Survey:
    """What a type has, at any depth."""

    def __init__(self, kind: Any) -> None:
        self.models: list[type] = []
        self.constraints: list[Any] = []
        self.records: list[Any] = []  # The classes whose fields are those of pydantic.
        self._of_msgspec: list[Any] = []
        self.seen: set[Any] = set()
        self._add(kind)

    def _add(self, kind: Any) -> None:
        base = typing.get_origin(kind) or kind
        inner = [] if base is Literal else list(typing.get_args(kind))
        if base is Annotated:
            self._of_msgspec += [it for it in inner[1:] if isinstance(it, msgspec.Meta)]
            self.constraints += filter(is_constraint, inner[1:])
            del inner[1:]
        elif (isinstance(base, type) or named_type(base)) and base not in self.seen:
            self.seen.add(base)
            self.models += [base] * is_model(base)
            self.records += [base] * hasattr(base, "__pydantic_fields__")
            inner += fields_of(base).values() if isinstance(base, type) else [named_type(base)]
        for it in inner:
            self._add(it)

    def has(self, kind: type) -> bool:
        return kind in self.seen

    def flaw(self) -> str | None:
        """Returns what nothing would check."""
        if ignored := [it for it in self.constraints if type(it).__name__ in _IGNORED]:
            return f"nothing checks {ignored[0]!r}. Check it in the function"
        if self.models and self._of_msgspec:
            return f"pydantic does not check {self._of_msgspec[0]!r} beside a model. Write pydantic.Field"
        if self.constraints and not importlib.util.find_spec("pydantic"):
            return f"nothing checks {self.constraints[0]!r}. Install pydantic, or write msgspec.Meta"
        return None
