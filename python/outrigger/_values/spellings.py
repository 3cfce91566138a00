"""Spells a UUID or a time for the model's column that it meets, or refuses the statement.

SQLite compares them as texts, and a model has its own: a UUID without hyphens, and a time with six
digits after the point. Such a column can also have what `CURRENT_TIMESTAMP` or an operator has
written. So a value is stored as the model stores it, and a comparison takes each spelling.
"""

from __future__ import annotations

import dataclasses
import functools
import sys
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import date, datetime, time, timedelta
from typing import Any, NamedTuple

from .meetings import Meeting, Meetings, Use
from .model_columns import DEFINITIONS, OWN_TYPE, PLAIN, UNKNOWN, Kinds, Names, Schema
from .parameters import LISTS, by_statement, check_count, is_compound, places
from .sql import in_utc
from .syntax import Item, parse

_SPELLED = (uuid.UUID, date, time, timedelta)
_MIDNIGHT = "0000-00-00 00:00:00.000000"


class _Type(NamedTuple):
    """Of a parameter."""

    name: str
    fits: set[str]  # The kinds of the columns that take it.
    as_model: str  # Python for its text in such a column.


_TYPES = {  # `datetime` is a subclass of `date`.
    uuid.UUID: _Type("UUID", {"Uuid"}, "VALUE.hex"),
    datetime: _Type("datetime", {"DateTime", "Date"}, 'f"{VALUE:%Y-%m-%d %H:%M:%S.%f}" in UTC'),
    date: _Type("date", {"DateTime"}, 'f"{VALUE} 00:00:00.000000"'),
    time: _Type("time", {"Time"}, 'f"{VALUE:%H:%M:%S.%f}"'),
    timedelta: _Type(
        "timedelta", {"Interval"}, 'f"{datetime(1970, 1, 1) + VALUE:%Y-%m-%d %H:%M:%S.%f}"'
    ),
}


class _Edit(NamedTuple):
    start: int
    end: int
    text: str
    values: Sequence[Any] = ()  # For the parameters in the text.


class Speller:
    """Keeps the schema, so it serves only as long as no table changes.

    A program's process needs only one, because each version has its own processes and its own migrations.
    """

    def __init__(self) -> None:
        self._statement_of: Callable[[str], _Statement | None] | None = None
        # Asked only now, or an import in one command would change the spellings of later ones.
        self._has_models = "sqlalchemy" in sys.modules

    def forget(self) -> None:
        self._statement_of = None

    def spelled(
        self, sql: str, values: Sequence[Any], read: Callable[[str], list[Any]]
    ) -> tuple[str, Sequence[Any]]:
        """`values` has one for each parameter. `read` returns the rows of a statement."""
        has_json = "json_" in sql.lower() and any(map(is_compound, values))
        if not has_json and not any(isinstance(value, _SPELLED) for value in values):
            return sql, values

        if self._statement_of is None:
            schema = Schema(read(DEFINITIONS), self._has_models)
            statement_of = functools.partial(_statement_of, schema)
            self._statement_of = by_statement(statement_of)
        statement = self._statement_of(sql)
        return statement.spelled(values) if statement else (sql, values)


def _statement_of(schema: Schema, sql: str) -> _Statement | None:
    """Returns `None` if the statement uses no column with a spelling of its own."""
    if not schema.tables:
        return None
    names = Names(schema, parse(sql))
    return _Statement(sql, names) if names.used_kinds else None


class _Statement:
    def __init__(self, sql: str, names: Names) -> None:
        self._sql, self._used_kinds, self._places = sql, names.used_kinds, places(sql)
        self._parameters = {it.start: it for it in names.statement.walk() if it.word == "?"}
        self._meeting = functools.cache(Meetings(sql, names).of)

    def spelled(self, values: Sequence[Any]) -> tuple[str, Sequence[Any]]:
        if {place.number for place in self._places} != {*range(len(values))}:
            return self._sql, values  # The node says what is wrong.

        edits = {
            place.start: self._edits(self._parameters[place.start], values[place.number])
            for place in self._places
        }
        if not any(edits.values()):
            return self._sql, values
        return self._edited(edits, values)

    def _edited(
        self, edits: dict[int, list[_Edit]], values: Sequence[Any]
    ) -> tuple[str, Sequence[Any]]:
        """`edits` has those of each parameter, by its start. All parameters get new numbers."""
        if any("::" in self._sql[place.start : place.end] for place in self._places):
            raise TypeError("remove each :: from this statement, or write CAST(… AS …)")

        kept = {it.start: it for it in self._places if not edits[it.start]}
        steps = [edit for own in edits.values() for edit in own]
        steps += [_Edit(it.start, it.end, "?", [values[it.number]]) for it in kept.values()]

        pieces, flat, done, numbers = list[str](), list[Any](), 0, dict[int, int]()
        for edit in sorted(steps, key=lambda edit: edit[:2]):
            # A parameter that stands twice stays one, so it is an amount in both places or in none.
            if edit.start < edit.end and (place := kept.get(edit.start)):
                if place.number in numbers:
                    edit = edit._replace(text=f"?{numbers[place.number]}", values=())
                numbers.setdefault(place.number, len(flat) + 1)
            pieces += [self._sql[done : edit.start], edit.text]
            flat += edit.values
            done = edit.end
        check_count(flat)
        return "".join(pieces) + self._sql[done:], flat

    def _edits(self, parameter: Item, value: Any) -> list[_Edit]:
        if not isinstance(value, _SPELLED) and not is_compound(value):
            return []
        meeting = self._meeting(parameter)
        if meeting.kinds <= {PLAIN}:
            return []

        def alone(*values: Any) -> list[_Edit]:
            return [_Edit(parameter.start, parameter.end, _marks(values), values)]

        if meeting.use is Use.IN_JSON and isinstance(value, LISTS):
            return alone([text for it in value for text in self._texts(it, meeting) or [it]])
        if is_compound(value):
            for part in _parts(value) if meeting.use is not Use.STORED else ():
                self._texts(part, Meeting(meeting.kinds))
            return []
        if not (texts := self._texts(value, meeting)):
            return []

        is_uuid = isinstance(value, uuid.UUID)
        least, greatest = texts[-1] if is_uuid else texts[0], texts[-1]
        match meeting.use:
            case Use.STORED if meeting.kinds == {"Date"}:
                return alone(greatest[:10])
            case Use.LOWER:
                return alone(least)
            case Use.LISTED:
                return alone(*texts)
            case Use.EQUAL:
                return self._equality(parameter, meeting.term, texts)
            case Use.WITHIN:
                return _range(meeting.term, least, greatest)
            case _:
                return alone(greatest)

    def _texts(self, value: Any, meeting: Meeting) -> list[str]:
        """Returns the spellings that the column can have, with the model's last. Empty if the plain one is right."""
        type_ = next((it for base, it in _TYPES.items() if isinstance(value, base)), None)
        kinds = meeting.kinds
        if type_ is None or type_.name == "date" and kinds <= {"Date", PLAIN}:
            return []
        if UNKNOWN in kinds or len(kinds) > 1:
            if self._used_kinds.isdisjoint(type_.fits):
                return []
            raise _uncertain(type_)
        if kinds.isdisjoint(type_.fits):
            raise _misfit(type_, kinds)

        has_one_spelling = type_.name == "UUID"
        if meeting.use is Use.OTHER or meeting.use is Use.ONCE and not has_one_spelling:
            raise _uncertain(type_)
        return _spellings(value)

    def _equality(self, parameter: Item, term: list[Item], texts: list[str]) -> list[_Edit]:
        """Writes `IN`, which uses the index of the column."""
        is_left = term[0] is parameter
        operator, other = (term[1], term[2:]) if is_left else (term[-2], term[:-2])
        start, end = other[0].start, other[-1].end
        before, after = {
            "=": ("", " IN ({marks})"),
            "!=": ("", " NOT IN ({marks})"),
            "is": (" (", " IN ({marks}) AND {other} IS NOT NULL)"),
            "is not": (" (", " NOT IN ({marks}) OR {other} IS NULL)"),
        }[operator.word]
        after = after.format(marks=_marks(texts), other=self._sql[start:end])
        return [
            _Edit(term[0].start, start, before or " "),
            _Edit(end, term[-1].end, after, texts),
        ]


def _range(term: list[Item], least: str, greatest: str) -> list[_Edit]:
    """The two ends of `? BETWEEN x AND y` need different spellings."""
    between, middle = term[1], next(item for item in term if item.word == "and")
    negation = "NOT " if between.word == "not between" else ""
    return [
        _Edit(term[0].start, between.end, f" {negation}(? >= ", [greatest]),
        _Edit(middle.start, middle.end, " AND ? <= ", [least]),
        _Edit(term[-1].end, term[-1].end, ")"),
    ]


def _spellings(value: Any) -> list[str]:
    """As texts, those of a time are in order, and no other time lies between them."""
    if isinstance(value, uuid.UUID):
        return [str(value), value.hex]
    if isinstance(value, time):
        if value.utcoffset() is not None:
            raise TypeError("a model's Time column has no zone. Pass VALUE.replace(tzinfo=None)")
        text, zeros, lengths = value.isoformat("microseconds"), _MIDNIGHT[11:], [8, 12, 15]
    else:
        text, zeros, lengths = _moment(value).isoformat(" ", "microseconds"), _MIDNIGHT, [10, 19]
        lengths += [23, 26]
    return [text[:length] for length in lengths if text[length:] == zeros[length:]]


def _moment(value: date | timedelta) -> datetime:
    if isinstance(value, timedelta):
        return datetime.combine(date(1970, 1, 1), time()) + value
    return in_utc(value) if isinstance(value, datetime) else datetime.combine(value, time())


def _marks(values: Sequence[Any]) -> str:
    return ", ".join("?" * len(values))


def _parts(value: Any) -> Iterator[Any]:
    """Yields the plain values within what becomes JSON."""
    if not is_compound(value):
        yield value
        return

    if dataclasses.is_dataclass(value):
        value = [getattr(value, field.name) for field in dataclasses.fields(value)]
    elif hasattr(value, "__struct_fields__"):
        value = [getattr(value, name) for name in value.__struct_fields__]
    elif not isinstance(value, LISTS):
        value = (value if isinstance(value, Mapping) else vars(value)).values()
    for part in value:
        yield from _parts(part)


def _uncertain(type_: _Type) -> TypeError:
    return TypeError(
        f"a model's column has its own spelling of a {type_.name}, and this statement does not show "
        "how the parameter meets that column. Compute the value in Python, and compare it with the "
        f"column itself, as in COLUMN = ? or COLUMN < ?. Or pass a text: {type_.as_model} for a "
        "model's column, and str(VALUE) for another. In text(), you can also give bindparam() a type"
    )


def _misfit(type_: _Type, kinds: Kinds) -> TypeError:
    if kinds == {OWN_TYPE}:
        return TypeError(
            f"a {type_.name} meets a column whose model has a type of its own, which plain SQL "
            "cannot spell. Pass the value that this type stores, or use the model"
        )
    return TypeError(f"a {type_.name} meets a model's {min(kinds)} column. Convert it in Python")
