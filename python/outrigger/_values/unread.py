"""Finds the fields of a stored value that its present type would drop. msgspec and pydantic ignore them."""

from __future__ import annotations

import dataclasses
import functools
import types
import typing
from collections.abc import Callable, Iterator
from typing import Annotated, Any, Literal, NamedTuple

import msgspec

from .models import json_names, output_names
from .names import Dropped, code_name, dropped_names, lost_member, stable_names
from .survey import fields_of, named_type

_WRAPPERS = ("Annotated", "Required", "NotRequired", "ReadOnly", "Final")
_OTHER_VALUES = (["another value"], True, False)


class _Lost(NamedTuple):
    place: Any  # The object or the array in the JSON.
    key: Any
    error: Dropped


class _Record(NamedTuple):
    fields: dict[str, Any]  # The type of each field, by its name in the code.
    keys: dict[str, str | None]  # The field of each key that may be stored.
    tags: dict[str, tuple[Any, ...]]  # The values by which a union chooses this member.
    keeps_others: bool


def check_read(json: bytes, kind: Any, read: Callable[[bytes], Any] | None = None) -> None:
    """Raises `Dropped`, with the line to write.

    A validator of pydantic can read a key that is no field. With `read`, such a key counts as read.
    """
    if b"{" not in json and b"[" not in json:
        return
    value = msgspec.json.decode(json)
    for it in _lost(value, kind, {}):
        if not (read and _matters(value, it, read)):
            raise it.error


def _matters(value: Any, lost: _Lost, read: Callable[[bytes], Any]) -> bool:
    """Whether the reader notices another value in this place."""

    def result(part: Any) -> Any:
        stored, lost.place[lost.key] = lost.place[lost.key], part
        try:
            return [read(msgspec.json.encode(value))]
        except Exception:  # noqa: BLE001 (A validator can raise anything.)
            return None
        finally:
            lost.place[lost.key] = stored

    first, second = (result(lost.place[lost.key]) for _ in range(2))
    return (
        first is not None and first == second and any(result(it) != first for it in _OTHER_VALUES)
    )


def _lost(value: Any, kind: Any, given: dict[Any, Any]) -> Iterator[_Lost]:
    """`given` has the types for the variables of a generic class."""
    if type(value) is not dict and type(value) is not list:
        return
    members = [it for it in _alternatives(kind, given) if _takes(it, value)]
    if len(members) == 1:
        yield from _lost_of(value, members[0], given)
    elif members:
        yield from min(([*_lost_of(value, it, given)] for it in members), key=len)


def _alternatives(kind: Any, given: dict[Any, Any]) -> Iterator[Any]:
    base, inner = typing.get_origin(kind) or kind, typing.get_args(kind)
    if isinstance(kind, typing.TypeVar):
        yield from _alternatives(given.get(kind, kind.__bound__ or Any), {})
    elif base is typing.Union or base is types.UnionType:
        for it in inner:
            yield from _alternatives(it, given)
    elif base is Annotated or inner and getattr(base, "_name", "") in _WRAPPERS:
        yield from _alternatives(inner[0], given)
    elif named_type(base):
        variables = getattr(base, "__type_params__", ())
        meant = named_type(base)
        yield from _alternatives(meant[inner] if inner and variables else meant, given)
    elif getattr(base, "__pydantic_root_model__", False):
        yield from _alternatives(fields_of(base)["root"], given)
    else:
        yield kind


def _takes(kind: Any, value: Any) -> bool:
    base = typing.get_origin(kind) or kind
    if base is Any or base is object:
        return True
    if not isinstance(base, type):
        return False
    if (record := _record(base)) is None:
        is_container = hasattr(base, "__iter__") and not issubclass(base, (str, bytes))
        return is_container and hasattr(base, "keys") == (type(value) is dict)
    if _is_array(base) != (type(value) is list):
        return False
    found = value if type(value) is dict else dict(zip(record.keys, value))
    return all(found[key] in tags for key, tags in record.tags.items() if key in found)


def _is_array(kind: type) -> bool:
    config = getattr(kind, "__struct_config__", None)
    return issubclass(kind, tuple) or bool(config and config.array_like)


def _lost_of(value: Any, kind: Any, given: dict[Any, Any]) -> Iterator[_Lost]:
    base, inner = typing.get_origin(kind) or kind, typing.get_args(kind)
    if not isinstance(base, type) or (record := _record(base)) is None:
        is_fixed = base is tuple and ... not in inner
        for at, it in enumerate(value.values() if type(value) is dict else value):
            for item in inner[at : at + 1] if is_fixed else inner[type(value) is dict :][:1]:
                yield from _lost(it, item, given)
        return
    variables = zip(getattr(base, "__parameters__", ()), inner)
    given = {
        at: given.get(it, Any) if isinstance(it, typing.TypeVar) else it for at, it in variables
    }
    if type(value) is list and len(value) > len(record.keys) and not dropped_names(base):
        text = f"{code_name(base)} would drop the last of its stored fields. Keep that field"
        yield _Lost(value, len(record.keys), Dropped(text))
    found = value if type(value) is dict else dict(zip(record.keys, value))
    for key, it in found.items():
        if field := record.keys.get(key):
            yield from _lost(it, record.fields[field], given)
        elif not (key in record.keys or record.keeps_others or key in dropped_names(base)):
            used = {record.keys.get(at) for at in found}
            unused = [at for at in record.fields if at not in used]
            yield _Lost(value, key, lost_member(base, key, unused))


@functools.lru_cache(maxsize=1024)
def _record(kind: Any) -> _Record | None:
    """Returns `None` for a class without fields."""
    hints, keeps_others = fields_of(kind), False
    keys: dict[str, str | None] = {}
    tags: dict[str, tuple[Any, ...]] = {}
    if issubclass(kind, msgspec.Struct):
        if (config := kind.__struct_config__).tag_field:
            keys[config.tag_field], tags[config.tag_field] = None, (config.tag,)
        keys.update(zip(kind.__struct_encode_fields__, kind.__struct_fields__))
    elif hasattr(kind, "__pydantic_fields__"):
        keys.update(output_names(kind))
        keys.update({key: at for at in hints for key in json_names(kind, at)})
        keys.update({at: at for at in hints})
        options = getattr(kind, "model_config", None) or getattr(kind, "__pydantic_config__", {})
        # A serializer can write keys that were never meant to be read.
        serializers = kind.__pydantic_decorators__.model_serializers
        keeps_others = options.get("extra") == "allow" or bool(serializers)
    elif dataclasses.is_dataclass(kind):
        names = [it.name for it in dataclasses.fields(kind)]
        keys.update({stable_names(kind).get(at, at): at for at in names})
    elif hasattr(kind, "__attrs_attrs__"):
        hints = {it.name: it.type for it in kind.__attrs_attrs__}
        keys.update({at: at for at in hints})
    elif hasattr(kind, "__required_keys__") or issubclass(kind, tuple) and hints:
        keys.update({at: at for at in hints})
        keeps_others = not hints and bool(kind.__annotations__)  # A name in them is unknown.
    else:
        return None
    fields = {at: hints.get(at, Any) for at in keys.values() if at}
    for key, at in keys.items():
        if at and typing.get_origin(fields[at]) is Literal:
            tags[key] = tuple(getattr(it, "value", it) for it in typing.get_args(fields[at]))
    return _Record(fields, keys, tags, keeps_others)
