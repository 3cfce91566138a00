"""Finds how a value differs from the value that its JSON gives, and mends the second value."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
from collections import deque
from collections.abc import Iterable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

import msgspec

from .models import as_stored, is_table, json_names
from .names import stable_names
from .tagged import tagged, untagged, zone_of

Path = tuple[Any, ...]
Fix = tuple[Path, Any]  # A place in a value, and what belongs there, from `tagged`.
_EXTRA, _PRIVATE, _SET = "__pydantic_extra__", "__pydantic_private__", "__pydantic_fields_set__"
_SIMPLE = frozenset((type(None), bool, int, str, bytes, date, timedelta, UUID))  # `==` tells all about them.
_MISSING: Any = object()
_sort_key = msgspec.json.Encoder(enc_hook=as_stored, order="deterministic").encode


class Differences:
    """`fixes` make the values that were read equal to the values that were sent, except for the `losses`."""

    def __init__(self) -> None:
        self.fixes: list[Fix] = []
        self.set_fields: list[Fix] = []  # Fixes for `model_fields_set`, which `==` ignores.
        self.losses: list[str] = []  # They name no values, because those can be secret.
        self._has_validators = False

    def add(self, name: str, sent: Any, read: Any, has_validators: bool = False) -> None:
        """`has_validators`: the declared type may change a plain value on purpose, and no fix must undo that."""
        self._has_validators = has_validators
        try:
            self._compare(sent, read, (name,), not has_validators)
        except Exception as error:  # noqa: BLE001 (A class can raise anything, and an object can contain itself.)
            self._lose((name,), f"cannot be compared with its copy ({type(error).__name__}). Send it in a simpler type")

    def _compare(self, sent: Any, read: Any, path: Path, may_fix: bool) -> None:
        kind = type(sent)
        if kind is not type(read) and _origin(kind) is not _origin(type(read)):
            self._compare_classes(sent, read, path, may_fix)
        elif kind is datetime or kind is time:
            self._compare_times(sent, read, path, may_fix)
        elif kind is float or kind is Decimal:
            if str(sent) != str(read):
                self._fix(sent, path, may_fix)
        elif (own := _parts(sent)) is None:
            if sent is not read and sent != read:
                self._fix(sent, path, may_fix)
        else:
            self._compare_parts(sent, own, read, path, may_fix)

    def _compare_parts(self, sent: Any, own: dict[Any, Any], read: Any, path: Path, may_fix: bool) -> None:
        other = _parts(read) or {}
        if hasattr(sent, "__pydantic_fields__"):  # Its validators have already seen it.
            may_fix = may_fix or not is_table(sent)
            if getattr(sent, _SET, None) != getattr(read, _SET, None):
                self.set_fields.append(((*path, _SET), sorted(getattr(sent, _SET))))
            for name, it in (getattr(sent, _PRIVATE, None) or {}).items():
                self._compare_private(it, getattr(read, _PRIVATE).get(name, _MISSING), (*path, _PRIVATE, name))
        if own.keys() != other.keys():
            self._fix(sent, path, may_fix and not isinstance(sent, dict), "would arrive with other keys or items")
            if not isinstance(sent, dict):
                return
        if len(getattr(sent, "__dict__", ())) > len(own):
            own, other = {**_derived(sent), **own}, {**_derived(read), **other}
        for at, it in own.items():
            came = other.get(at, it)
            if it is not came and ((kind := type(it)) not in _SIMPLE or kind is not type(came) or it != came):
                self._compare(it, came, (*path, _stable(sent, at)), may_fix)

    def _compare_times(self, sent: Any, read: Any, path: Path, may_fix: bool) -> None:
        if sent.tzinfo is read.tzinfo and sent.fold == read.fold and sent == read:
            return
        if sent.isoformat() != read.isoformat():
            self._fix(sent, path, may_fix or not self._has_validators)
        elif zone_of(sent) != zone_of(read) or sent.fold != read.fold:
            self._fix(sent, path, True, "would lose its zone. Use zoneinfo.ZoneInfo")

    def _compare_private(self, sent: Any, read: Any, path: Path) -> None:
        (found := Differences()).add("", sent, read)
        if found.fixes or found.losses:
            self._fix(sent, path, True, "is a private attribute of a class that cannot travel. Make it a field")

    def _compare_classes(self, sent: Any, read: Any, path: Path, may_fix: bool) -> None:
        if type(sent) is int and type(read) in (float, Decimal) and sent == read:
            return  # For type checkers, too, an int is a float.
        if may_fix and (sent is None or read is None):
            self._fix(sent, path, True)
            return
        if hasattr(sent, "get_secret_value") and read == str(sent):  # No type is declared, so it was masked.
            self._fix(sent, path, True)
            return
        self._lose(path, f"has the class {type(sent).__name__}, and would arrive as {type(read).__name__}. "
                         "Declare the type that it has, or convert it to the declared type")
        # In a workflow that began without the edition it still travels, so its parts must be right.
        own, other = _parts(sent), _parts(read)
        if own is None or other is None:
            return
        if isinstance(read, dict):
            own = {key: it for at, it in own.items() for key in _names(sent, at) if key in other}
        for at, came in other.items():
            key = next((it for it in _names(read, at) if it in own), _MISSING)
            if key is not _MISSING:
                self._compare(own[key], came, (*path, at), False)
            elif at in _made_by_factories(read.__class__):
                self._pin(came, (*path, at))

    def _pin(self, value: Any, path: Path) -> None:
        try:
            self.fixes.append((path, tagged(value)))
        except TypeError:
            for at, it in (_parts(value) or {}).items():
                self._pin(it, (*path, at))

    def _fix(self, sent: Any, path: Path, may_fix: bool,
             problem: str = "would arrive as another value. Send what its validators and serializers leave unchanged") -> None:
        if may_fix:
            with contextlib.suppress(TypeError):
                self.fixes.append((path, tagged(sent)))
                return
        self._lose(path, problem)

    def _lose(self, path: Path, problem: str) -> None:
        self.losses.append(f"{place_of(path)} {problem}")


def place_of(path: Path) -> str:
    return ".".join(str(it) for it in path if it not in (_EXTRA, _PRIVATE))


def mended(value: Any, fixes: Iterable[Fix]) -> Any:
    """Changes the value in place, where it can. It skips a fix for a place that a new version lacks, or gives another type."""
    inner: dict[Any, list[Fix]] = {}
    for path, json in fixes:
        if not path:
            new = untagged(json)
            fits = type(new) is type(value) or new is None or value is None or hasattr(new, "get_secret_value")
            return new if fits else value
        inner.setdefault(path[0], []).append((path[1:], json))
    if _SET in inner and hasattr(value, _SET):
        object.__setattr__(value, _SET, {_field_of(value, it) for it in inner[_SET][0][1]})
    if _PRIVATE in inner and (private := getattr(value, _PRIVATE, None)) is not None:
        private.update((path[0], untagged(json)) for path, json in inner[_PRIVATE])
    parts = {**_derived(value), **(_parts(value) or {})}
    changed = {at: mended(parts[at], own) for key, own in inner.items() if (at := _field_of(value, key)) in parts}
    if not changed:
        return value
    if isinstance(value, dict):  # It keeps its order, and a `defaultdict` its factory.
        pairs = {at: (at, it) for at, it in changed.items()} if _has_names(value) else {parts[at][0]: it for at, it in changed.items()}
        items = [pairs.get(key, (key, it)) for key, it in value.items()]
        value.clear()
        for key, it in items:
            value[key] = it
        return value
    if isinstance(value, (list, tuple, deque, set, frozenset)):
        return getattr(value, "_make", type(value))({**parts, **changed}.values())
    for at, new in changed.items():  # Also if it is frozen.
        (msgspec.structs.force_setattr if isinstance(value, msgspec.Struct) else object.__setattr__)(value, at, new)
    return value


def _stable(value: Any, field: Any) -> Any:
    """Returns the name of a field in a fix, which must still find the field after a renaming."""
    return _names(value, field)[0] if isinstance(value, msgspec.Struct) else stable_names(type(value)).get(field, field)


def _field_of(value: Any, key: Any) -> Any:
    fields = _fields(value.__class__) or ()
    found = [it for it in fields if _stable(value, it) == key] or [it for it in fields if key in _names(value, it)]
    return found[0] if found else key


def _parts(value: Any) -> dict[Any, Any] | None:
    """Returns what is in a value, by names that are the same in each process."""
    if (names := _fields(value.__class__)) is not None:
        return {at: it for at in names if (it := getattr(value, at, _MISSING)) is not _MISSING}
    if isinstance(value, (list, tuple, deque)):
        return dict(enumerate(value))
    if isinstance(value, dict):
        return value if _has_names(value) else dict(enumerate(sorted(value.items(), key=lambda it: _sort_key(it[0]))))
    if isinstance(value, (set, frozenset)):
        return dict(enumerate(sorted(value, key=_sort_key)))
    if hasattr(value, "get_secret_value") or value.__class__.__eq__ is object.__eq__ and not isinstance(value, Enum):
        return getattr(value, "__dict__", None)
    return None


def _derived(value: Any) -> dict[str, Any]:
    """Returns the plain attributes of a dataclass, because `__post_init__` can have set some that are no fields."""
    attributes = getattr(value, "__dict__", {}) if dataclasses.is_dataclass(value) else {}
    return {name: it for name, it in attributes.items() if type(it) in _SIMPLE or type(it) in (float, Decimal, datetime)}


def _has_names(value: dict[Any, Any]) -> bool:
    return all(type(it) is str for it in value)


@functools.lru_cache(maxsize=1024)
def _fields(kind: Any) -> tuple[str, ...] | None:
    if dataclasses.is_dataclass(kind):
        return tuple(it.name for it in dataclasses.fields(kind))
    if hasattr(kind, "__pydantic_fields__"):
        return (*kind.__pydantic_fields__, _EXTRA)
    if hasattr(kind, "__attrs_attrs__"):
        return tuple(it.name for it in kind.__attrs_attrs__)
    return getattr(kind, "__struct_fields__", None)


def _origin(kind: type) -> type:
    """pydantic makes a class for `Page[int]`, and its objects are equal to those of `Page`."""
    return getattr(kind, "__pydantic_generic_metadata__", {}).get("origin") or kind


def _names(value: Any, field: Any) -> list[Any]:
    """Returns the keys that a field can have in a dict."""
    if isinstance(value, msgspec.Struct):
        return [value.__struct_encode_fields__[value.__struct_fields__.index(field)], field]
    return [*json_names(type(value), field), stable_names(type(value)).get(field, field)]


@functools.lru_cache(maxsize=1024)
def _made_by_factories(kind: Any) -> set[str]:
    fields: Any = getattr(kind, "__pydantic_fields__", None) or getattr(kind, "__dataclass_fields__", {})
    if issubclass(kind, msgspec.Struct):
        fields = {it.name: it for it in msgspec.structs.fields(kind)}
    return {name for name, it in fields.items() if can_vary(it.default_factory)}


def can_vary(factory: Any) -> bool:
    """Whether this default factory can give another value each time."""
    return callable(factory) and factory not in (list, dict, set, frozenset, tuple, str, int)
