"""Stable names: the names in storage and on the wire, which stay when the code gets other names.

The stable name of a function or a class is its `__name__`, which all other modules use anyway.
Its `__qualname__` keeps the name in the code, for tracebacks and pickles.
"""

from __future__ import annotations

import copy
import dataclasses
import functools
import inspect
import re
from collections.abc import Callable
from typing import Any, TypeVar

import msgspec
from msgspec import inspect as info

T = TypeVar("T", bound=Callable[..., Any])
_NAME = re.compile(r"\w{1,100}", re.ASCII)
_NAMES, _DROPPED = "_outrigger_names", "_outrigger_dropped"
# msgspec cannot rename the fields of a dataclass. Only a program that does so pays for it.
_has_renamed_fields = False


class Dropped(TypeError):
    """Something stored would be lost. The text has the line to write."""


def named(name: str | None = None, /, **members: str) -> Callable[[T], T]:
    """Keeps former names in storage and on the wire, after you have changed them in the code.

    `name` is for the class of a refusal or a message. Each keyword is a parameter of a function, a
    field of a dataclass or an attribute of a refusal, with its stable name.

    ```python
    @named("Charged", is_settled="is_paid")
    @dataclass
    class Debited:
        is_settled: bool = False
    ```
    """

    def add(it: T) -> T:
        global _has_renamed_fields
        if name is not None and not isinstance(it, type):
            raise TypeError(f'give {code_name(it)} its name in its decorator: name="{name}"')
        if members:
            stable = {**stable_names(it), **members}
            _check_members(it, members, stable)
            setattr(it, _NAMES, stable)
            _has_renamed_fields |= isinstance(it, type) and not issubclass(it, BaseException)
        return rename(it, name)

    if not isinstance(name, (str, type(None))):
        raise TypeError('write @named("FORMER_NAME"), or @named(new_name="former_name")')
    return add


def dropped(*names: str) -> Callable[[T], T]:
    """Says that these former fields, parameters or attributes are no longer needed.

    Without it, an upgrade is refused as long as a stored value has one of them.

    ```python
    @dropped("coupon")
    @dataclass
    class Basket:
        items: list[str]
    ```
    """

    def add(it: T) -> T:
        setattr(it, _DROPPED, dropped_names(it) | {*names})
        return it

    if not all(isinstance(it, str) for it in names):
        raise TypeError('write @dropped("FORMER_NAME")')
    return add


def rename(it: T, name: str | None) -> T:
    if name is not None:
        if not (isinstance(name, str) and _NAME.fullmatch(name)):
            raise ValueError(f"a name has 1 to 100 letters, digits and _, not {name!r}")
        if (it.__doc__ or "").startswith(
            f"{it.__name__}("
        ):  # So OpenAPI sees that @dataclass has made it.
            it.__doc__ = name + str(it.__doc__).removeprefix(it.__name__)
        it.__name__ = name
    return it


def code_name(it: Any) -> str:
    """Returns the name by which the author finds a function or a class."""
    return str(getattr(it, "__qualname__", it)).rpartition(".")[2]


def stable_names(it: Any) -> dict[str, str]:
    """Returns the stable name of each member that has another name in the code."""
    return getattr(it, _NAMES, {})


def dropped_names(it: Any) -> frozenset[str]:
    return getattr(it, _DROPPED, frozenset())


def line_to_rename(owner: Any, new: str, old: str) -> str:
    """Says how a member keeps its former name, by the means of its library."""
    if isinstance(owner, type) and issubclass(owner, msgspec.Struct):
        return f'write {new}: … = msgspec.field(name="{old}") in {_head(owner)}'
    if hasattr(owner, "__pydantic_fields__"):
        return (
            f'write {new}: … = Field(alias="{old}") in {_head(owner)}, and validate_by_name=True in its '
            f"model_config, or pydantic ignores {new}=… in your code"
        )
    return f'write @named({new}="{old}") above {_head(owner)}'


def lost_member(owner: Any, old: str, unused: list[str]) -> Dropped:
    """`unused` are the members for which nothing is stored. One of them is probably the new name."""
    word = "field" if isinstance(owner, type) else "argument"
    if isinstance(owner, type) and issubclass(owner, BaseException):
        word = "attribute"
    text = f"the stored {word} {old} of {code_name(owner)} would be dropped. "
    if not (isinstance(owner, type) and issubclass(owner, dict)):  # Its keys are its names.
        new = unused[0] if len(unused) == 1 else "NEW_NAME"
        text += f"If it has a new name, {line_to_rename(owner, new, old)}. "
    return Dropped(f'{text}If it is no longer needed, write @dropped("{old}") above {_head(owner)}')


def _head(owner: Any) -> str:
    return f"{'class' if isinstance(owner, type) else 'def'} {code_name(owner)}"


def _check_members(it: Any, members: dict[str, str], stable: dict[str, str]) -> None:
    if not isinstance(it, type):
        own = [*inspect.signature(it).parameters]
    elif issubclass(it, BaseException):
        own = [*stable]  # Its attributes need no declaration.
    elif issubclass(it, msgspec.Struct) or hasattr(it, "__pydantic_fields__"):
        raise TypeError(f"in place of @named, {line_to_rename(it, *min(members.items()))}")
    elif dataclasses.is_dataclass(it):
        own = [field.name for field in dataclasses.fields(it)]
    else:
        raise TypeError(f"@named can rename the fields of {code_name(it)} only above @dataclass")
    for new, old in members.items():
        if new not in own:
            raise TypeError(f'{code_name(it)} has no {new}: write @named(new_name="former_name")')
        if not (isinstance(old, str) and old.isidentifier()):
            raise ValueError(f"the stable name of {new} must be an identifier, not {old!r}")
        if [stable.get(at, at) for at in own].count(old) > 1:
            raise TypeError(f"{code_name(it)} would have the stable name {old} twice")


def by_stable_names(value: Any) -> Any:
    """Returns what msgspec must write for a value. It is the value itself if no field is renamed."""
    if not _has_renamed_fields or type(value) in (str, int, float, bool, type(None)):
        return value
    parts: dict[Any, Any]
    if isinstance(value, dict):
        parts = value
    elif isinstance(value, (list, tuple, set, frozenset)):
        parts = dict(enumerate(value))
    elif isinstance(value, msgspec.Struct):
        parts = msgspec.structs.asdict(value)
    elif dataclasses.is_dataclass(value):
        names = [it.name for it in dataclasses.fields(value)]
        parts = {it: getattr(value, it) for it in names if hasattr(value, it)}
    else:
        return value
    new, stable = {at: by_stable_names(it) for at, it in parts.items()}, stable_names(type(value))
    if not stable and all(new[at] is it for at, it in parts.items()):
        return value
    if isinstance(value, dict):
        return new
    if isinstance(value, msgspec.Struct):
        value = copy.copy(value)
        for at, it in new.items():
            msgspec.structs.force_setattr(value, at, it)
        return value
    if isinstance(value, (list, tuple, set, frozenset)):
        items = [*new.values()]
        return items if isinstance(value, (list, tuple)) else sorted(items, key=repr)
    return _struct(tuple(stable.get(at, at) for at in new))(*new.values())


@functools.lru_cache(maxsize=1024)
def _struct(names: tuple[str, ...]) -> Any:
    """Unlike a dict, it keeps the order of its fields when keys are sorted."""
    return msgspec.defstruct("Renamed", names)


def give_stable_names(kind: info.Type) -> list[type]:
    """Changes the `encode_name` of each renamed field in this description. Returns their classes."""
    found: list[type] = []
    left: list[Any] = [kind] * _has_renamed_fields
    seen = set()
    for it in left:  # The list grows meanwhile.
        if isinstance(it, tuple):
            left += it
        elif isinstance(it, (info.Type, info.Field)) and id(it) not in seen:
            seen.add(id(it))
            left += msgspec.structs.astuple(it)
            if isinstance(it, info.DataclassType):
                base = getattr(it.cls, "__origin__", it.cls)
                found += [base] * bool(stable := stable_names(base))
                for field in it.fields:
                    field.encode_name = stable.get(field.name, field.name)
    return found


def rename_in_schemas(schemas: dict[str, Any], kinds: set[type]) -> None:
    for kind in kinds:
        stable, own = stable_names(kind), {it.name for it in dataclasses.fields(kind)}
        for it in schemas.values():
            if it.get("title", "").partition("[")[0] == kind.__name__ and own == {
                *it["properties"]
            }:
                it["properties"] = {stable.get(at, at): one for at, one in it["properties"].items()}
                it["required"] = [stable.get(at, at) for at in it.get("required", ())]
