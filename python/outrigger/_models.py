"""Types that need pydantic. Only such a type imports it.

A type with a model belongs to pydantic alone. One that only has its constraints, such as `PositiveInt`, is read
and written by msgspec, as any other, and pydantic then checks the value.
"""

from __future__ import annotations

import contextlib
import dataclasses
import importlib.util
import typing
from collections.abc import Iterator
from typing import Any, Literal

import msgspec

_OF_CONSTRAINTS = ("annotated_types", "pydantic", "fastapi", "sqlmodel")
# pydantic passes over these.
_IGNORED = ("Timezone", "Unit")
_MASK = b"**********"
REFERENCE = "#/components/schemas/{name}"


def is_model(kind: Any) -> bool:
    return isinstance(kind, type) and any(
        hasattr(kind, it) for it in ("__get_pydantic_core_schema__", "__pydantic_validator__"))


def is_field(it: Any) -> bool:
    """Whether this is what `Field(…)` returns."""
    return any(kind.__name__ == "FieldInfo" for kind in type(it).__mro__)


def _is_constraint(it: Any) -> bool:
    if is_field(it):
        return bool(it.metadata)
    kind = it if isinstance(it, type) else type(it)
    return (hasattr(it, "__get_pydantic_core_schema__") or kind.__name__ != "Doc"
            and any(base.__module__.startswith(_OF_CONSTRAINTS) for base in kind.__mro__))


@dataclasses.dataclass
class Survey:
    """What a type has, at any depth."""

    models: list[type] = dataclasses.field(default_factory=list)
    constraints: list[Any] = dataclasses.field(default_factory=list)
    of_msgspec: list[Any] = dataclasses.field(default_factory=list)
    out_of_reach: list[Any] = dataclasses.field(default_factory=list)
    _seen: set[tuple[type, bool]] = dataclasses.field(default_factory=set)

    def add(self, kind: Any, is_in_struct: bool = False) -> Survey:
        base = typing.get_origin(kind) or kind
        inner = [] if base is Literal else list(typing.get_args(kind))
        notes = getattr(kind, "__metadata__", ()) if base is typing.Annotated else ()
        if notes:
            inner = inner[:1]
        elif isinstance(base, type) and (base, is_in_struct) not in self._seen:
            self._seen.add((base, is_in_struct))
            self.models += [base] * is_model(base)
            is_in_struct |= issubclass(base, msgspec.Struct)
            inner += _fields(base)
        elif type(kind).__name__ in ("NewType", "TypeAliasType") and (kind, is_in_struct) not in self._seen:
            self._seen.add((kind, is_in_struct))
            inner.append(getattr(kind, "__supertype__", None) or kind.__value__)
        for note in notes:
            if isinstance(note, msgspec.Meta):
                self.of_msgspec.append(note)
            elif _is_constraint(note):
                is_ignored = is_in_struct or type(note).__name__ in _IGNORED
                (self.out_of_reach if is_ignored else self.constraints).append(note)
        for it in inner:
            self.add(it, is_in_struct)
        return self

    def flaw(self) -> str | None:
        """Returns what nothing would check."""
        if self.out_of_reach:
            return (f"nothing checks {self.out_of_reach[0]!r} there. "
                    "Write msgspec.Meta in a msgspec.Struct, or check it in the function")
        if self.models and self.of_msgspec:
            return f"pydantic does not check {self.of_msgspec[0]!r} beside a model. Write pydantic.Field"
        if self.constraints and not importlib.util.find_spec("pydantic"):
            return f"nothing checks {self.constraints[0]!r}. Install pydantic, or write msgspec.Meta"
        return None


def _fields(kind: type) -> list[Any]:
    if hasattr(kind, "model_fields"):
        return [it.rebuild_annotation() for it in kind.model_fields.values()]
    if not (dataclasses.is_dataclass(kind) or issubclass(kind, (msgspec.Struct, tuple, dict))):
        return []
    try:
        hints = typing.get_type_hints(kind, include_extras=True)
    except NameError:  # msgspec or pydantic says more about it.
        return []
    defaults = [getattr(kind, name, None) for name in hints]
    return [*hints.values(), *(typing.Annotated[Any, it] for it in defaults if is_field(it))]


@contextlib.contextmanager
def _as_msgspec(place: str) -> Iterator[None]:
    """Callers know one kind of error. It has no values, because those can be secret."""
    import pydantic

    try:
        yield
    except pydantic.ValidationError as error:
        found = error.errors(include_input=False)[:10]
        raise msgspec.ValidationError("; ".join(
            f"{'.'.join(filter(None, [place, *map(str, it['loc'])]))}: {it['msg']}".removeprefix(": ")
            for it in found)) from None


class Constrained:
    """Checks a value that msgspec has read."""

    def __init__(self, kind: Any, place: str) -> None:
        import pydantic

        config = pydantic.ConfigDict(revalidate_instances="always", arbitrary_types_allowed=True)
        # A dataclass takes no settings, unless it stands within another type.
        try:
            self._adapter = pydantic.TypeAdapter(dict[str, kind], config=config)
        except pydantic.PydanticUserError as error:
            raise TypeError(f"pydantic cannot check its constraints: {str(error).splitlines()[0]}") from None
        self._place = place

    def check(self, value: Any) -> Any:
        with _as_msgspec(""):
            return self._adapter.validate_python({self._place: value})[self._place]


class Modelled:
    """Reads and writes a type that has a model."""

    def __init__(self, kind: Any, place: str) -> None:
        import pydantic

        try:
            self._adapter: Any = pydantic.TypeAdapter(kind)
        except pydantic.PydanticUserError as error:
            raise TypeError(f"{place or kind} has a pydantic model, so pydantic must know all of its type, and it knows "
                            f"no msgspec.Struct: {str(error).splitlines()[0]}") from None
        self._place = place

    def read(self, json: Any) -> Any:
        with _as_msgspec(self._place):
            value = self._adapter.validate_json(json if isinstance(json, str) else bytes(json), by_name=True)
            return _with_checked_tables(value)

    def convert(self, value: Any) -> Any:
        with _as_msgspec(self._place):
            return _with_checked_tables(self._adapter.validate_python(value, by_name=True))

    def write_result(self, value: Any) -> bytes:
        """As in FastAPI, any object with the attributes will do, and only the declared ones are written."""
        _load(value)
        with _as_msgspec(self._place):
            value = self._adapter.validate_python(value, from_attributes=True, by_name=True)
        return bytes(self._adapter.dump_json(value, by_alias=True, warnings=False))

    def write_argument(self, value: Any) -> bytes:
        """The receiver gets the secrets, and can still tell which fields were set."""
        import pydantic_core

        options = {"round_trip": True, "by_alias": False, "warnings": False, "exclude": _untouched(value)}
        json = self._adapter.dump_json(value, **options)
        if _MASK in json:
            json = pydantic_core.to_json(_revealed(self._adapter.dump_python(value, **options)))
        return bytes(json)

    def stand_in(self, schemas: dict[str, Any], mode: str) -> Any:
        """Returns a type that keeps JSON as it is, and has our schema. Adds those to which that refers."""
        import pydantic

        try:
            schema = self._adapter.json_schema(ref_template=REFERENCE.replace("name", "model"), mode=mode)
        except pydantic.PydanticUserError:  # It only describes the route.
            schema = {}
        schemas.update(schema.pop("$defs", {}))
        return typing.Annotated[msgspec.Raw, msgspec.Meta(extra_json_schema=schema)]


def _is_table(value: Any) -> bool:
    return bool(getattr(value, "model_config", {}).get("table"))


def _items(value: Any) -> Any:
    if isinstance(value, (list, tuple)):
        return enumerate(value)
    if isinstance(value, dict):
        return value.items()
    return vars(value).items() if hasattr(value, "__pydantic_fields_set__") else ()


def _load(value: Any) -> None:
    """pydantic would leave out the columns of a table model that SQLAlchemy has not read yet."""
    if _is_table(value):
        for name in type(value).model_fields:
            getattr(value, name)
    elif isinstance(value, (list, tuple, dict)):
        for _, item in _items(value):
            _load(item)


def _with_checked_tables(value: Any) -> Any:
    """SQLModel checks nothing when it creates a model with `table=True`."""
    if _is_table(value):
        return type(value).model_validate({it: getattr(value, it) for it in value.model_fields_set})
    changed = {at: new for at, item in _items(value) if (new := _with_checked_tables(item)) is not item}
    if isinstance(value, tuple):
        return tuple(changed.get(at, it) for at, it in enumerate(value)) if changed else value
    for at, new in changed.items():
        (value if isinstance(value, (list, dict)) else vars(value))[at] = new
    return value


def _untouched(value: Any) -> dict[Any, Any]:
    """Returns the fields that were not set and still have their default, as pydantic takes them to leave out."""
    found: dict[Any, Any] = {}
    fields = getattr(type(value), "model_fields", {})
    for at, item in _items(value):
        field = fields.get(at)
        if field is None and fields:
            continue
        # A union needs the Literal to choose its member.
        if (field and at not in value.model_fields_set and typing.get_origin(field.annotation) is not Literal
                and (item == field.default or field.default_factory in (list, dict, set) and not item)):
            found[at] = True
        elif inner := _untouched(item):
            found[at] = inner
    return found


def _revealed(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _revealed(item) for key, item in value.items()}
    if isinstance(value, (list, tuple, set, frozenset)):
        return [*map(_revealed, value)]
    return value.get_secret_value() if hasattr(value, "get_secret_value") else value


def as_builtins(value: Any) -> Any:
    """Lets msgspec write a model where no type is declared."""
    if not is_model(type(value)):
        raise TypeError(f"Encoding objects of type {type(value).__name__} is unsupported")
    import pydantic

    _load(value)
    return pydantic.TypeAdapter(type(value)).dump_python(value, mode="json", by_alias=True)
