"""Checks the constraints of pydantic, such as `PositiveInt`, in a value that msgspec has read.

pydantic gets only the constrained parts. So the JSON of such a type stays that of msgspec, and no object is built twice.
"""

from __future__ import annotations

import contextlib
import functools
import types
import typing
from collections.abc import Callable, Iterator
from typing import Annotated, Any

import msgspec

from .survey import Survey, fields_of, is_constraint, named_type

# Takes a value and its place, and returns the value. A constraint such as `to_upper` changes it.
Check = Callable[[Any, str], Any]
_UNIONS = (typing.Union, types.UnionType)


@contextlib.contextmanager
def as_msgspec(place: str) -> Iterator[None]:
    """Callers know one kind of error. It has no values, because those can be secret."""
    import pydantic

    try:
        yield
    except pydantic.ValidationError as error:
        found = error.errors(include_input=False)[:10]
        raise msgspec.ValidationError("; ".join(
            f"{'.'.join(filter(None, [place, *map(str, it['loc'])]))}: {it['msg']}".removeprefix(": ")
            for it in found)) from None


def checker(kind: Any) -> Check:
    if not Survey(kind).constraints:
        return lambda value, _: value
    base, inner = typing.get_origin(kind) or kind, typing.get_args(kind)
    if base is Annotated:
        return _annotated(inner[0], [*filter(is_constraint, inner[1:])])
    if base in _UNIONS:  # msgspec allows no two members of one class.
        members = [(_class_of(it), checker(it)) for it in inner]
        return lambda value, place: next(
            (check(value, place) for it, check in members if isinstance(value, it) and (
                it is not int or type(value) is not bool)), value)
    if not isinstance(base, type):  # An alias, or a word such as `Required`.
        return _later(_filled(named_type(base), base, inner) if named_type(base) else inner[0])
    if fields := fields_of(base):
        return _of_fields(base, {name: _later(_filled(it, base, inner)) for name, it in fields.items()})
    checks = [checker(it) for it in inner if it is not ...]
    if issubclass(base, typing.Mapping):
        return lambda value, place: {checks[0](key, place): checks[1](it, f"{place}.{key}") for key, it in value.items()}
    return lambda value, place: type(value)(checks[at % len(checks)](it, f"{place}.{at}") for at, it in enumerate(value))


def _later(kind: Any) -> Check:
    """A type can contain itself."""
    check = functools.cache(lambda: checker(kind))
    return lambda value, place: check()(value, place)


def _filled(kind: Any, generic: Any, arguments: tuple[Any, ...]) -> Any:
    known = dict(zip(getattr(generic, "__parameters__", ()), arguments))
    if isinstance(kind, typing.TypeVar):
        return known.get(kind, Any)
    open_ones = getattr(kind, "__parameters__", ()) if typing.get_origin(kind) else ()
    return kind[tuple(known.get(it, Any) for it in open_ones)] if open_ones else kind


def _class_of(kind: Any) -> Any:
    base, inner = typing.get_origin(kind) or kind, typing.get_args(kind)
    if base is Annotated or named_type(base):
        return _class_of(named_type(base) or inner[0])
    if base in _UNIONS or base is typing.Literal:
        return tuple(map(_class_of if base in _UNIONS else type, inner))
    return object if not isinstance(base, type) or base is Any else dict if issubclass(base, dict) else base


def _annotated(kind: Any, constraints: list[Any]) -> Check:
    import pydantic

    config, inner = pydantic.ConfigDict(arbitrary_types_allowed=True), checker(kind)
    # What is within the value has been checked, and pydantic need not know its type.
    outer = _class_of(kind)
    outer = typing.Union[outer] if isinstance(outer, tuple) else Any if outer is object else outer  # noqa: UP007
    checked: Any = Annotated[(outer, *constraints)]
    adapter = pydantic.TypeAdapter(checked, config=config)

    def check(value: Any, place: str) -> Any:
        value = inner(value, place)
        with as_msgspec(place):
            return adapter.validate_python(value)

    return check


def _of_fields(kind: Any, checks: dict[str, Check]) -> Check:
    """As in pydantic, a default is not checked."""
    defaults = {it.name: it.default for it in getattr(kind, "__dataclass_fields__", {}).values()}
    defaults.update(getattr(kind, "_field_defaults", {}))
    if issubclass(kind, msgspec.Struct):
        defaults = {it.name: it.default for it in msgspec.structs.fields(kind)}

    def check(value: Any, place: str) -> Any:
        if isinstance(value, dict):
            return {name: checks[name](it, f"{place}.{name}") for name, it in value.items()}
        for name, check_field in checks.items():
            old = getattr(value, name, msgspec.UNSET)
            if old is msgspec.UNSET or old is defaults.get(name, msgspec.UNSET):
                continue
            if (new := check_field(old, f"{place}.{name}")) is old:
                continue
            if isinstance(value, tuple):
                value = value._replace(**{name: new})  # type: ignore[attr-defined]
            else:  # Also if it is frozen.
                (msgspec.structs.force_setattr if isinstance(value, msgspec.Struct) else object.__setattr__)(value, name, new)
        return value

    return check
