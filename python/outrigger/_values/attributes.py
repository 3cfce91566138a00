"""Carries the attributes of a refusal from a step or a child to its workflow.

An attribute that cannot travel is an error only when it is read, because most programs read none.
"""

from __future__ import annotations

import contextlib
import dis
import functools
import inspect
import typing
from types import CodeType
from typing import Any, NoReturn

import msgspec

from .._base.errors import Refused, _text_of
from .arguments import Function, encode
from .carrier import MAX_BYTES, carrier_of, read_value, write_value
from .names import dropped_names, lost_member, stable_names
from .sql import RULES
from .tagged import tagged, untagged

_MAX_NAMES = 100
_ROOM_FOR_LOST = 64 << 10  # For the name and the reason of each of these attributes.
_MAX_TEXT = 200


class _Attributes(msgspec.Struct, omit_defaults=True):
    tagged: dict[str, msgspec.Raw] = {}
    declared: dict[str, msgspec.Raw] = {}  # They are read by the annotations of the class.
    lost: dict[str, str] = {}  # With the reason.
    foreign: list[str] = []  # The class did not know them, so a version cannot drop them from the class.


_read = msgspec.json.Decoder(_Attributes).decode


def write_attributes(error: Refused) -> dict[str, Any]:
    """Returns the member `data` for the node, if the refusal has any attribute."""
    found, room = _Attributes(lost={**getattr(error, "_outrigger_lost", {})}), MAX_BYTES - _ROOM_FOR_LOST
    kind: type = type(error)
    declared = _declared(kind)
    for own, value in [*_attributes(error, found.lost).items()][:_MAX_NAMES]:
        name = stable_names(error).get(own, own)
        try:
            try:
                place, json = found.tagged, encode(tagged(value))
            except TypeError:
                place, json = found.declared, write_value(_carrier(type(error), own), value, RULES)
            if len(json) > room:
                raise ValueError(f"the attributes have more than {(MAX_BYTES - _ROOM_FOR_LOST) >> 10} KiB")
            place[name], room = msgspec.Raw(json), room - len(json)
            found.foreign += [name] * (own != "args" and own not in declared)
        except Exception as problem:  # noqa: BLE001 (The class of an attribute can raise anything.)
            found.lost[name] = _text_of(problem).encode("ascii", "replace")[:_MAX_TEXT].decode()
    return {"data": found} if found != _Attributes() and len(encode(found)) <= MAX_BYTES else {}


def read_refusal(kind: Any, detail: str, data: msgspec.Raw, is_strict: bool, drops_nothing: bool) -> Refused:
    """Returns the refusal as the class that the program has raised, with the same text."""
    name, found, values = kind.__name__, _read(data), {}
    stored, code_names = {**found.tagged, **found.declared}, {old: new for new, old in stable_names(kind).items()}
    for key, json in stored.items():
        if key in dropped_names(kind):
            continue
        at = code_names.get(key, key)
        if drops_nothing and key not in ("args", *found.foreign) and at not in _declared(kind):
            raise lost_member(kind, key, [it for it in _declared(kind) if stable_names(kind).get(it, it) not in stored])
        try:
            values[at] = (untagged(msgspec.json.decode(json)) if key in found.tagged
                          else read_value(_carrier(kind, at), bytes(json), drops_nothing))
        except Exception as problem:  # noqa: BLE001 (The class of an attribute can raise anything.)
            if drops_nothing:
                raise TypeError(f"the attribute {at} of {name} does not fit the present type: {_text_of(problem)}") from None
            found.lost[at] = f"it does not fit the present type: {_text_of(problem)}"[:_MAX_TEXT]
    if not is_strict:  # A workflow that began without the edition finds no attribute, or that of the class.
        found.lost.clear()
    with contextlib.suppress(Exception):  # Its `__str__` may read what has not come.
        if not found.lost and str(error := _built(kind, detail, values)) == detail:
            return error
    members = {code_names.get(at, at): _Unreadable(TypeError(f"the attribute {at} of {name} has not reached the workflow: {reason}"))
               for at, reason in found.lost.items() if at != "args"}
    own = type(kind.__name__, (kind,), {**members, "__str__": lambda _: detail, "_outrigger_lost": found.lost})
    return _built(own, detail, values)


def _attributes(error: Refused, lost: dict[str, str]) -> dict[str, Any]:
    slots = [name for kind in type(error).__mro__ if "__slots__" in vars(kind)
             for name, it in vars(kind).items() if inspect.ismemberdescriptor(it) and name not in lost]
    found = {**{it: getattr(error, it) for it in slots if hasattr(error, it)}, **vars(error)}
    if not (len(error.args) == 1 and type(error.args[0]) is str and error.args[0] == _text_of(error)):
        found["args"] = error.args
    return {name: it for name, it in found.items() if not name.startswith("__")}


@functools.lru_cache(maxsize=1024)
def _declared(kind: type) -> list[str]:
    """Returns the attributes that the class declares or sets."""
    found: list[str] = []
    for base in kind.__mro__[:kind.__mro__.index(Refused)]:
        found += [*inspect.get_annotations(base), *getattr(base, "__slots__", ())]
        for name, it in vars(base).items():
            if isinstance(code := getattr(it, "__code__", None), CodeType):
                found += [one.argval for one in dis.get_instructions(code) if one.opname == "STORE_ATTR"]
            elif not name.startswith("_"):
                found.append(name)
    return [*dict.fromkeys(found)]


def _carrier(kind: type, name: str) -> Function:
    hints = {**typing.get_type_hints(kind.__init__, include_extras=True),  # type: ignore[misc]
             **typing.get_type_hints(kind, include_extras=True)}
    if name not in hints:
        raise TypeError(f"it needs a declared type. Write `{name}: TYPE` in the class {kind.__name__}")
    return carrier_of((kind, name), hints[name], kind.__name__, name)


def _built(kind: Any, detail: str, values: dict[str, Any]) -> Refused:
    error: Refused = Exception.__new__(kind, detail)  # Its `__init__` can have other parameters.
    for name, value in values.items():
        with contextlib.suppress(AttributeError):  # A new version computes it in a property.
            object.__setattr__(error, name, value)
    return error


class _Unreadable:
    """Unlike a property, it lets the workflow set the attribute."""

    def __init__(self, error: Exception) -> None:
        self._error = error

    def __get__(self, *_: object) -> NoReturn:
        raise self._error
