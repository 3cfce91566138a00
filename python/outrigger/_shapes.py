"""Gives JSON the fields of a declared type. msgspec writes those of the value, also of a subclass.

It edits the JSON. To decode it and write it again would run `__post_init__` twice, and would change
right answers, such as 1 for a float.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

import msgspec
from msgspec import inspect as info

_CLASSES = (info.StructType, info.DataclassType, info.TypedDictType)
_ARRAYS = (info.CollectionType, info.TupleType, info.NamedTupleType)
_CONTAINERS = {dict, list}
_names: dict[int, tuple[info.Type, set[str]]] = {}  # By id, which the kept type cannot lose.
_decode = msgspec.json.Decoder(float_hook=lambda it: msgspec.Raw(it.encode())).decode  # All digits stay.


def as_declared(json: bytes, kind: info.Type, with_defaults: bool) -> bytes:
    """Returns the same object if it has the right fields."""
    return _shaped(json, kind, lambda it: with_defaults and not _omits_defaults(it))


def as_whole(json: bytes, kind: info.Type) -> bytes:
    """Like `as_declared`, and with the defaults that `omit_defaults` has left out, because a new version can change them."""
    return _shaped(json, kind, _omits_defaults)


def _shaped(json: bytes, kind: info.Type, with_defaults: Callable[[Any], bool]) -> bytes:
    if json[:1] not in b"[{" or isinstance(kind, (info.AnyType, info.RawType)):
        return json
    shaped = _shape(value := _decode(json), kind, with_defaults)
    return json if shaped == value else msgspec.json.encode(shaped)


def alternatives(kind: info.Type) -> list[info.Type]:
    """Returns the members of a union, or else the type itself, without their annotations."""
    if isinstance(kind, info.Metadata):
        return alternatives(kind.type)
    if isinstance(kind, info.UnionType):
        return [it for member in kind.types for it in alternatives(member)]
    return [kind]


def _shape(value: Any, kind: info.Type, with_defaults: Callable[[Any], bool]) -> Any:
    """Leaves a value alone that is not of the type: the reader refuses it."""
    if type(value) not in _CONTAINERS or type(value) is dict and _is_plain_row(value, kind):
        return value
    it: Any = next((it for it in alternatives(kind) if _takes(it, value)), None)
    if isinstance(it, info.DictType):
        return {key: _shape(item, it.value_type, with_defaults) for key, item in value.items()}
    if isinstance(it, info.CollectionType):
        return [_shape(item, it.item_type, with_defaults) for item in value]
    if it is None:
        return value
    is_tagged = getattr(it, "tag_field", None) is not None
    keeps_others = getattr(it, "forbid_unknown_fields", isinstance(it, _ARRAYS))
    if type(value) is list:
        kinds = it.item_types if isinstance(it, info.TupleType) else [at.type for at in it.fields]
        kinds = [info.AnyType(), *kinds] if is_tagged else kinds
        items = [_shape(item, kind, with_defaults) for item, kind in zip(value, kinds)]
        return items + value[len(items):] if keeps_others else items
    fields = {it.tag_field: it.tag} if is_tagged and it.tag_field in value else {}
    for field in it.fields:
        if (name := field.encode_name) in value:
            fields[name] = _shape(value[name], field.type, with_defaults)
        # Not from a factory: each node could get another value.
        elif with_defaults(it) and _has_json(field.default):
            fields[name] = field.default
    return {**value, **fields} if keeps_others else fields


def _is_plain_row(value: dict[str, Any], kind: info.Type) -> bool:
    """Most objects have their fields, and nothing within them. So this quick test comes first."""
    if id(kind) not in _names:
        _names[id(kind)] = kind, {it.encode_name for it in getattr(kind, "fields", ())}
    names = _names[id(kind)][1]
    return bool(names) and value.keys() == names and _CONTAINERS.isdisjoint(map(type, value.values()))


def _takes(kind: info.Type, value: Any) -> bool:
    """In a union, only the tags of structs tell two objects or two arrays apart."""
    is_array = type(value) is list
    if not isinstance(kind, info.StructType):
        return isinstance(kind, _ARRAYS if is_array else (*_CLASSES, info.DictType))
    if kind.array_like != is_array:
        return False
    if kind.tag_field is None:
        return True
    return bool(value[:1] == [kind.tag] if is_array else value.get(kind.tag_field, kind.tag) == kind.tag)


def _has_json(default: Any) -> bool:
    return math.isfinite(default) if isinstance(default, float) else default is not msgspec.NODEFAULT


def _omits_defaults(kind: Any) -> bool:
    return isinstance(kind, info.StructType) and kind.cls.__struct_config__.omit_defaults
