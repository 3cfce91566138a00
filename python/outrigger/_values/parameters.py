"""Gives a statement its values by name, and a list to `IN (?)`."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple, TypeVar

import msgspec

_TOKEN = re.compile(
    r"""'[^']*'?|"[^"]*"?|`[^`]*`?|\[[^]]*]?|--.*|/\*(?s:.*?)(?:\*/|\Z)|\?\d*|[:@$]\w+(?:::\w+)*|[\w$]+|\S""")
_COMMA = re.compile(r"\s*,")
LISTS = (list, tuple, set, frozenset)
_MAX_VALUES = 32_766
_MAX_KNOWN_CHARACTERS = 1 << 19
_T = TypeVar("_T")


class _Place(NamedTuple):
    start: int
    end: int
    name: str | None  # `None` for `?` and for numbers.
    number: int  # Of its value, from 0.
    before: tuple[str, ...]  # The two tokens before it, in lower case.
    is_item: bool  # Of `IN (…)`.


def tokens(statement: str) -> list[re.Match[str]]:
    """Divides SQL as SQLite does, and leaves out the comments."""
    return [it for it in _TOKEN.finditer(statement) if not it[0].startswith(("--", "/*"))]


def by_statement(read: Callable[[str], _T]) -> Callable[[str], _T]:
    """Keeps what `read` makes of each statement. That grows with the statement, so their characters are counted."""
    known, characters = dict[str, _T](), 0

    def cached(statement: str) -> _T:
        nonlocal characters
        try:
            return known[statement]
        except KeyError:
            pass
        if characters > _MAX_KNOWN_CHARACTERS:
            known.clear()
            characters = 0

        characters += len(statement)
        found = known[statement] = read(statement)
        return found

    return cached


@by_statement
def places(statement: str) -> list[_Place]:
    """Returns the parameters of a statement."""
    all_tokens, found, numbers, count = tokens(statement), [], dict[str, int](), 0
    texts = ["", "", *(it[0].lower() for it in all_tokens), ""]
    brackets = [""]  # The word before each open one.
    for at, token in enumerate(all_tokens):
        if token[0] == "(":
            brackets.append(texts[at + 1])
        elif token[0] == ")" and len(brackets) > 1:
            brackets.pop()
        sign, name = token[0][0], token[0][1:].partition("::")[0]
        if sign != "?" and (sign not in ":@$" or not name):
            continue
        number = int(name) - 1 if name.isdecimal() else numbers.setdefault(name, count) if name else count
        count = max(count, number + 1)
        found.append(_Place(token.start(), token.end(), None if name.isdecimal() else name or None,
                            number, tuple(texts[at:at + 2]),
                            brackets[-1] == "in" and texts[at + 1] in ("(", ",") and texts[at + 3] in (")", ",")))
    return found


def is_record(value: object) -> bool:
    return (isinstance(value, (Mapping, msgspec.Struct)) or dataclasses.is_dataclass(value)
            or hasattr(value, "__pydantic_fields_set__"))


def is_compound(value: object) -> bool:
    return isinstance(value, LISTS) or is_record(value)


def by_position(statement: str, values: Sequence[Any], keeps_identity: bool = False) -> tuple[str, Sequence[Any]]:
    """Returns a statement that takes one value for each parameter, and these values.

    With `keeps_identity`, a parameter that stands twice stays one, so it is an amount in both places or in none.
    """
    if not any(map(is_compound, values)):
        return statement, values
    found = places(statement)
    is_named = len(values) == 1 and is_record(values[0]) and any(it.name for it in found)
    if is_named:
        own = [_named(values[0], it) for it in found]
    elif {it.number for it in found} == set(range(len(values))):
        own = [values[it.number] for it in found]
    else:
        raise TypeError(f"the statement has {len({it.number for it in found})} parameters, and has got "
                        f"{len(values)} values: pass each value by itself, and count from 1")
    pieces, flat, done = list[str](), list[Any](), 0
    new_numbers: dict[int | str, int] = {}
    for place, value in zip(found, own):
        has_brackets, between, done = place.is_item, statement[done:place.start], place.end
        if is_compound(value) and (has_brackets or place.before[1] == "in"):
            if is_record(value) or any(map(is_compound, value)):
                raise TypeError("IN needs a list of plain values, and no rows or objects")
            placeholders = ", ".join("?" * len(value))
            flat += value
            if has_brackets and not value:  # One of its commas must go, too.
                between, gone = re.subn(r",(?=\s*\Z)", "", between)
                if not gone and (comma := _COMMA.match(statement, done)):
                    done = comma.end()
        else:
            # Users of sqlite3 pass all values as one list. That must not become JSON.
            if (isinstance(value, LISTS) and len(values) == 1 and not is_named
                    and not place.before[0].startswith("json")):
                raise TypeError("pass each value by itself. For a list, write IN (?), or json(?) for JSON text")
            has_brackets = True
            identity = place.name if place.name is not None and is_named else place.number
            if keeps_identity and identity in new_numbers:
                placeholders = f"?{new_numbers[identity]}"
            else:
                placeholders = "?"
                flat.append(value)
                new_numbers[identity] = len(flat)
        pieces += [between, placeholders if has_brackets else f"({placeholders})"]
    check_count(flat)
    return "".join(pieces) + statement[done:], flat


def check_count(values: Sequence[Any]) -> None:
    if len(values) > _MAX_VALUES:
        raise TypeError(f"a statement takes at most {_MAX_VALUES} values. "
                        "For a longer list, write IN (SELECT value FROM json_each(?))")


def _named(record: Any, place: _Place) -> Any:
    if place.name is None:
        raise TypeError("a statement that takes its values by name cannot have ? or a number")
    try:
        return record[place.name] if isinstance(record, Mapping) else getattr(record, place.name)
    except (KeyError, AttributeError):
        raise TypeError(f"no value has the name {place.name}") from None
