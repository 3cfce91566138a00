"""Gives JSON the fields of a declared type. msgspec writes those of the value, also of a subclass.

It edits the JSON. To decode it and write it again would run `__post_init__` twice, and would change
right answers, such as 1 for a float.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any, NamedTuple

import msgspec
from msgspec import inspect as info

_CLASSES = (info.StructType, info.DataclassType, info.TypedDictType)
_ARRAYS = (info.CollectionType, info.TupleType, info.NamedTupleType)
_CONTAINERS = {dict, list}
_decode = msgspec.json.Decoder(float_hook=lambda it: msgspec.Raw(it.encode())).decode  # All digits stay.


def as_declared(json: bytes, kind: info.Type, with_defaults: bool) -> bytes:
    """Returns the same object if it has the right fields."""
    return _shaped(json, kind, lambda it: with_defaults and not _omits_defaults(it))


def as_whole(json: bytes, kind: info.Type) -> bytes:
    """Like `as_declared`, and with the defaults that `omit_defaults` has left out, because a new version can change them."""
    return _shaped(json, kind, _omits_defaults)


def _shaped(json: bytes, kind: info.Type, with_defaults: Callable[[Any], bool]) -> bytes:
    if json[:1] not in b"[{" or not _facts_of(kind).has_class:
        return json
    shaped = _shape(value := _decode(json), kind, with_defaults)
    return json if shaped == value else msgspec.json.encode(shaped)


def by_code_names(value: Any, kind: info.Type) -> Any:
    """Gives the renamed fields of dataclasses the keys that msgspec reads. See `give_stable_names`."""
    if type(value) not in (dict, list, tuple):
        return value
    value = value if type(value) is dict else list(value)
    it: Any = next((it for it in alternatives(kind) if _takes(it, value)), None)
    if isinstance(it, info.DictType):
        return {key: by_code_names(item, it.value_type) for key, item in value.items()}
    if isinstance(it, info.CollectionType):
        return [by_code_names(item, it.item_type) for item in value]
    if it is None:
        return value
    if type(value) is list:
        kinds = it.item_types if isinstance(it, info.TupleType) else [at.type for at in it.fields]
        kinds = [info.AnyType(), *kinds] if getattr(it, "tag_field", None) else kinds
        return [*map(by_code_names, value, kinds), *value[len(kinds):]]
    is_dataclass = isinstance(it, info.DataclassType)
    fields = {at.name if is_dataclass else at.encode_name: by_code_names(value[at.encode_name], at.type)
              for at in it.fields if at.encode_name in value}
    return fields if is_dataclass else {**value, **fields}


def json_by_code_names(json: Any, kind: info.Type) -> bytes:
    return msgspec.json.encode(by_code_names(_decode(json), kind))


def alternatives(kind: info.Type) -> list[info.Type]:
    """Returns the members of a union, or else the type itself, without their annotations."""
    if isinstance(kind, info.Metadata):
        return alternatives(kind.type)
    if isinstance(kind, info.UnionType):
        return [it for member in kind.types for it in alternatives(member)]
    return [kind]


def _shape(value: Any, kind: info.Type, with_defaults: Callable[[Any], bool]) -> Any:
    """Leaves a value alone that is not of the type: the reader refuses it."""
    if type(value) not in _CONTAINERS:
        return value
    facts = _facts_of(kind)
    if not facts.has_class or type(value) is dict and _is_plain_row(value, facts):
        return value
    it: Any = next((it for it in facts.alternatives if _takes(it, value)), None)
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


class _Facts(NamedTuple):
    """What `_shape` needs to know about a type, worked out once."""

    kind: info.Type  # While it is kept, no other type gets its id.
    alternatives: list[info.Type]
    has_class: bool  # Only a class has fields that its JSON can lack, or have too many of.
    names: tuple[str, ...]  # Of its fields.
    deep: list[str]  # Those that can hold a class.


_facts: dict[int, _Facts] = {}


def _facts_of(kind: info.Type) -> _Facts:
    if (known := _facts.get(id(kind))) is None:
        fields = getattr(kind, "fields", ())
        known = _facts[id(kind)] = _Facts(
            kind, alternatives(kind), _has_class(kind), tuple(it.encode_name for it in fields),
            [it.encode_name for it in fields if _has_class(it.type)])
    return known


def _is_plain_row(value: dict[str, Any], facts: _Facts) -> bool:
    """Most objects have their fields, and no class within them. So this quick test comes first."""
    if value and tuple(value) == facts.names:
        return _CONTAINERS.isdisjoint([type(value[name]) for name in facts.deep])
    return bool(facts.names) and value.keys() == {*facts.names} and _CONTAINERS.isdisjoint(map(type, value.values()))


def _has_class(kind: info.Type) -> bool:
    unread, seen = alternatives(kind), set[int]()
    for it in unread:  # The list grows meanwhile.
        if isinstance(it, _CLASSES):
            return True
        if id(it) not in seen:  # A named tuple can contain itself.
            seen.add(id(it))
            parts = [getattr(it, name) for name in ("item_type", "value_type") if hasattr(it, name)]
            parts += [*getattr(it, "item_types", ()), *(field.type for field in getattr(it, "fields", ()))]
            unread += [one for part in parts for one in alternatives(part)]
    return False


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
