"""Reads and writes the types that have a model of pydantic. Only such a type imports pydantic."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import json
import types
import typing
from collections import Counter, deque
from typing import Any, Literal

import msgspec

from .._base.errors import _text_of
from .constraints import as_msgspec
from .names import code_name, stable_names
from .survey import Survey, fields_of, is_model

_MASK = "**********"
REFERENCE = "#/components/schemas/{name}"


class Modelled:
    def __init__(self, kind: Any, place: str, config: Any = None) -> None:
        import pydantic

        try:
            self._adapter: Any = pydantic.TypeAdapter(kind, config=config)
        except pydantic.PydanticUserError as error:
            raise TypeError(f"{place or kind} has a pydantic model, so pydantic must know all of its type, and it knows "
                            f"no msgspec.Struct: {str(error).splitlines()[0]}") from None
        self._kind, self._place = kind, place
        found = Survey(kind)
        for it in filter(stable_names, found.seen):
            new, old = min(stable_names(it).items())
            raise TypeError(f"pydantic reads {code_name(it)} here, and does not know @named. Make it a pydantic "
                            f'model, and write {new}: … = Field(alias="{old}"), with validate_by_name=True in its model_config')
        self._is_written_otherwise = any(map(output_names, found.models))
        self.is_ambiguous = any(map(_is_ambiguous, found.records))
        self._excludes = any(_is_excluded(it) for record in found.records for it in record.__pydantic_fields__.values())

    def read(self, text: Any, by_name: bool = False) -> Any:
        """`by_name`: no key is an alias. That matters only if an alias is the name of another field."""
        with as_msgspec(self._place):
            value = self._adapter.validate_json(text if isinstance(text, str) else bytes(text), by_name=True,
                                                by_alias=False if by_name and self.is_ambiguous else None)
            return _with_checked_tables(value)

    def read_result(self, text: Any) -> Any:
        return self.read(json.dumps(_as_input(json.loads(text), self._kind)) if self._is_written_otherwise else text)

    def convert(self, value: Any) -> Any:
        """For a row of SQL, which has only a few types."""
        with as_msgspec(self._place):
            return _with_checked_tables(self._adapter.validate_python(value, strict=False, by_name=True))

    def convert_stored(self, value: Any) -> Any:
        """For the JSON of a column. We write the names of the fields, but SQL may have written their aliases."""
        text = msgspec.json.encode(value)
        with contextlib.suppress(TypeError, ValueError, msgspec.ValidationError):
            read = self.read(text, by_name=True)
            others = _keys(value) - _keys(json.loads(self.write_whole(read)))
            if not any(it in others for kind in Survey(self._kind).records for name in kind.__pydantic_fields__
                       for it in json_names(kind, name)):
                return read
        return value

    def as_result(self, value: Any) -> Any:
        """As in FastAPI, any object with the attributes will do."""
        _load(value)
        with as_msgspec(self._place):
            return self._adapter.validate_python(value, from_attributes=True, by_name=True)

    def write_result(self, value: Any) -> bytes:
        """Only the declared fields are written."""
        import pydantic_core

        value = self.as_result(value)
        with as_msgspec(self._place):
            try:
                return bytes(self._adapter.dump_json(value, by_alias=True, warnings="error"))
            except pydantic_core.PydanticSerializationError:
                # An instance has a field of another type, which pydantic would write whole.
                plain = self._adapter.dump_python(value, round_trip=True, by_alias=False, warnings=False)
                value = self._adapter.validate_python(plain, from_attributes=True, by_name=True)
                return bytes(self._adapter.dump_json(_with_checked_tables(value), by_alias=True, warnings=False))

    def write_input(self, value: Any, left_out: Any = None) -> bytes:
        """Returns JSON from which `read` makes the value again, with its secrets."""
        import pydantic_core

        _load(value)
        options = {"round_trip": True, "by_alias": False, "warnings": False, "exclude": left_out}
        text, plain = self._adapter.dump_json(value, **options), self._adapter.dump_python(value, **options)
        if _has_secret(plain):
            bytes_mode = getattr(value, "model_config", {}).get("val_json_bytes", "utf8")
            text = pydantic_core.to_json(_revealed(json.loads(text), plain), bytes_mode=bytes_mode)
        return bytes(text)

    def write_whole(self, value: Any, has_unset: bool = True) -> bytes:
        """Like `write_input`, and with the fields that clients do not get."""
        try:
            text = self.write_input(value, None if has_unset else _untouched(value))
        except ValueError as error:
            if "utf-8" not in _text_of(error):
                raise
            raise TypeError(f"{self._place or self._kind.__name__} has no valid UTF-8. For any bytes, give the model "
                            'ser_json_bytes="base64" and val_json_bytes="base64"') from None
        return msgspec.json.encode(_with_excluded(json.loads(text), value, has_unset)) if self._excludes else text

    def write_argument(self, value: Any) -> bytes:
        """The receiver gets an equal value, and where possible can still tell which fields were set."""
        for left_out in (_untouched(value), None):
            text = self.write_input(value, left_out)
            try:
                if _is_same(value, self.read(text)):
                    return text
            except msgspec.ValidationError:  # The receiver says so.
                return text
        raise TypeError(
            f"{self._place} would arrive as another value. A field with exclude=True, a serializer that loses something, "
            "a validator that changes its own result, and a union without a Literal can cause that")

    def stand_in(self, schemas: dict[str, Any], mode: str) -> Any:
        """Returns a type that keeps JSON as it is, and has our schema. Adds those to which that refers."""
        import pydantic

        try:
            schema = self._adapter.json_schema(ref_template=REFERENCE.replace("name", "model"), mode=mode)
        except pydantic.PydanticUserError:  # It only describes the route.
            schema = {}
        schemas.update(schema.pop("$defs", {}))
        return typing.Annotated[msgspec.Raw, msgspec.Meta(extra_json_schema=schema)]


def is_table(value: Any) -> bool:
    return bool(getattr(value, "model_config", {}).get("table"))


def _items(value: Any) -> Any:
    if isinstance(value, (list, tuple)):
        return enumerate(value)
    if isinstance(value, dict):
        return value.items()
    # SQLAlchemy reads a column of a table model when it is asked for.
    names = getattr(type(value), "__pydantic_fields__", None) or (
        [it.name for it in dataclasses.fields(value)] if dataclasses.is_dataclass(value) else ())
    return [(name, getattr(value, name, None)) for name in names]


def _load(value: Any) -> None:
    """pydantic would leave out the columns of a table model that SQLAlchemy has not read yet."""
    for _, item in _items(value):
        _load(item)


@functools.lru_cache(maxsize=1024)
def _without_methods(table: Any) -> Any:
    """Returns a class of dicts. SQLModel would take the method `items` of a dict for the relationship of that name."""
    missing = {it: property() for it in getattr(table, "__sqlmodel_relationships__", ()) if hasattr(dict, it)}
    return type("Fields", (dict,), missing) if missing else dict


def _with_checked_tables(value: Any) -> Any:
    """SQLModel checks nothing when it creates a model with `table=True`."""
    if is_table(value):
        given = _without_methods(value.__class__)({it: getattr(value, it) for it in value.model_fields_set})
        return type(value).model_validate(given)
    changed = {at: new for at, item in _items(value) if (new := _with_checked_tables(item)) is not item}
    if isinstance(value, tuple) and changed:
        return getattr(value, "_make", tuple)(changed.get(at, it) for at, it in enumerate(value))
    for at, new in changed.items():
        (type(value).__setitem__ if isinstance(value, (list, dict)) else object.__setattr__)(value, at, new)
    return value


def _is_same(sent: Any, read: Any, is_validated: bool = False) -> bool:
    """A dict may become a model, a text a number, and an instance that of its declared class."""
    if not is_validated and isinstance(sent, (str, int, float)) and read is not None:
        return True  # A validator sees it for the first time, and may change it.
    if is_model(type(sent)) and not isinstance(sent, type(read)):
        return False
    if items := dict(_items(read)):
        own = dict(_items(sent))
        return all(_is_same(own[at], it, is_validated or is_model(type(sent))) for at, it in items.items() if at in own)
    return bool(sent == read or read is not None and type(sent) is not type(read))


def _untouched(value: Any) -> dict[Any, Any]:
    """Returns the fields that were not set and still have their default, as pydantic takes them to leave out."""
    found: dict[Any, Any] = {}
    fields = getattr(type(value), "model_fields", {})
    for at, item in _items(value):
        # A union needs the Literal to choose its member.
        if ((field := fields.get(at)) and at not in value.model_fields_set
                and typing.get_origin(field.annotation) is not Literal
                and (item == field.default or field.default_factory in (list, dict, set) and not item)):
            found[at] = True
        elif inner := _untouched(item):
            found[at] = inner
    return found


def _has_secret(value: Any) -> bool:
    if isinstance(value, (dict, list, tuple, set, frozenset, deque)):
        return any(map(_has_secret, value.values() if isinstance(value, dict) else value))
    return hasattr(value, "get_secret_value")


def _revealed(written: Any, value: Any) -> Any:
    """Returns the JSON that pydantic has written for a value, with each secret in place of its mask."""
    if not _has_secret(value):
        return written
    if hasattr(value, "get_secret_value"):
        return value.get_secret_value() if written in (_MASK, str(value)) else written
    if isinstance(value, (set, frozenset)):  # It has no order.
        return [it.get_secret_value() if hasattr(it, "get_secret_value") else it for it in value]
    if not isinstance(written, dict if isinstance(value, dict) else list) or len(written) != len(value):
        if _MASK in json.dumps(written):
            raise TypeError("a serializer hides a secret, so its value would be lost")
        return written
    if isinstance(written, dict):
        return {key: _revealed(it, value.get(key, item)) for (key, it), item in zip(written.items(), value.values())}
    return [*map(_revealed, written, value)]


def _is_excluded(field: Any) -> bool:
    return bool(field.exclude or getattr(field, "exclude_if", None))


def _with_excluded(written: Any, value: Any, has_unset: bool) -> Any:
    """Returns the JSON that pydantic has written for a value, with the fields that it has left out."""
    if getattr(value, "__pydantic_root_model__", False):
        return _with_excluded(written, value.root, has_unset)
    if isinstance(value, (dict, list, tuple, set, frozenset, deque)):
        if isinstance(written, dict if isinstance(value, dict) else list) and len(written) == len(value):
            for at, it in zip(written, value.values()) if isinstance(value, dict) else enumerate(value):
                written[at] = _with_excluded(written[at], it, has_unset)
    elif isinstance(written, dict):
        fields = getattr(type(value), "__pydantic_fields__", {})
        for name, it in _items(value):
            if name in written:
                written[name] = _with_excluded(written[name], it, has_unset)
            elif name in fields and _is_excluded(fields[name]) and (has_unset or name not in _untouched(value)):
                with contextlib.suppress(TypeError, ValueError):  # It may be excluded because JSON cannot hold it.
                    [written[name]] = json.loads(_of_field(value.__class__, name).write_whole((it,), has_unset))
    return written


@functools.lru_cache(maxsize=1024)
def _of_field(kind: Any, name: str) -> Modelled:
    """It takes the value in a tuple, because a model as the whole type would refuse the configuration of `kind`."""
    config = getattr(kind, "model_config", None) or getattr(kind, "__pydantic_config__", None)
    return Modelled(types.GenericAlias(tuple, fields_of(kind)[name]), name, config)


def json_names(kind: Any, name: Any) -> list[str]:
    """Returns the keys by which pydantic reads or writes a field, other than its name."""
    if (field := getattr(kind, "__pydantic_fields__", {}).get(name)) is None:
        return []
    aliases = [*getattr(field.validation_alias, "choices", [field.validation_alias]), field.serialization_alias]
    return [key for it in aliases if (key := getattr(it, "path", [it])[0]) not in (None, name)]


def _is_ambiguous(kind: Any) -> bool:
    """Whether an alias is the name of another field."""
    return any(it in kind.__pydantic_fields__ for name in kind.__pydantic_fields__ for it in json_names(kind, name))


def _keys(value: Any) -> Counter[str]:
    """Counts the keys of JSON, at any depth."""
    found = Counter(value.keys() if isinstance(value, dict) else ())
    for _, it in _items(value):
        found.update(_keys(it))
    return found


def output_names(kind: Any) -> dict[str, str | None]:
    """Returns the names that a model writes but does not read, each with its field. A computed one has none."""
    names: dict[str, str | None] = {
        it.alias or name: None for name, it in getattr(kind, "model_computed_fields", {}).items()}
    for name, it in getattr(kind, "model_fields", {}).items():
        if it.serialization_alias not in (None, name, it.validation_alias):
            names[it.serialization_alias] = name
    return names


def _as_input(value: Any, kind: Any) -> Any:
    """Gives the JSON of a result the names that its models read."""
    base, inner = typing.get_origin(kind) or kind, typing.get_args(kind)
    if not isinstance(value, (dict, list)) or base is Literal:
        return value
    if base is typing.Annotated or not isinstance(base, type) or base is types.UnionType:
        return functools.reduce(_as_input, inner[:1] if base is typing.Annotated else inner, value)
    if isinstance(value, list):
        kinds = [it for it in inner if it is not ...] or [*fields_of(base).values()] or [Any]
        return [_as_input(it, kinds[at % len(kinds)]) for at, it in enumerate(value)]
    names, kinds_by_name = output_names(base), fields_of(base)
    kinds_by_name.update({it.alias: it.annotation for it in getattr(base, "model_fields", {}).values()})
    renamed = ((names.get(key, key), it) for key, it in value.items())
    return {key: _as_input(it, kinds_by_name.get(key, inner[-1] if inner else Any)) for key, it in renamed if key is not None}


@functools.lru_cache(maxsize=1024)
def _of_class(kind: type) -> Modelled:
    if not is_model(kind) and not hasattr(kind, "get_secret_value"):
        raise TypeError(f"Encoding objects of type {kind.__name__} is unsupported")
    return Modelled(kind, "")


def as_output(value: Any) -> Any:
    """Lets msgspec write a row of SQLAlchemy, and a model where no type is declared."""
    if hasattr(value, "_mapping"):
        return tuple(value)
    return msgspec.Raw(_of_class(value.__class__).write_result(value))


def as_stored(value: Any) -> Any:
    """Lets msgspec write a model for SQL, from where the same value must come back."""
    return json.loads(_of_class(value.__class__).write_input(value))


def as_stored_whole(value: Any) -> Any:
    """Like `as_stored`, and with the fields that clients do not get."""
    return json.loads(_of_class(value.__class__).write_whole(value))
