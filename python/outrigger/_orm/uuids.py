"""Spells a `UUID` that is a parameter of `text()`, where it has no type.

A model's `Uuid` column has 32 digits, and any other column has the text with dashes. So the column beside the
parameter decides. Where no column does, the statement is refused, because the wrong spelling finds no row.
"""

from __future__ import annotations

import dataclasses
import functools
import re
import uuid
from collections.abc import Iterable, Sequence
from typing import Any

from .._values.parameters import tokens
from .definitions import Table

TABLES = (
    "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND sql NOT LIKE 'CREATE VIRTUAL %'"
)
_UNCERTAIN = (
    "this text() does not show whether its UUID meets a Uuid column, which has no dashes. "
    'Write .bindparams(bindparam("NAME", type_=Uuid)), or pass str(VALUE) for a text'
)

# These patterns read words with one space between them.
_COLUMN = r"(?:(?P<table>\w+) \. )?(?P<column>\w+)"
_COMPARES = r"(?:= =|=|! =|< >|< =|> =|<|>|is(?: not)?(?: distinct from)?)"
_COLUMN_BEFORE = re.compile(rf"{_COLUMN} (?:{_COMPARES}|(?:not )?in \()$")
_COLUMN_AFTER = re.compile(rf"{_COMPARES} {_COLUMN}(?! [(.|])\b")
_CAST_TO_TEXT = re.compile(r"as (text|varchar|char)\b")
_INSERT_OF_QUERY = re.compile(r"\binto (\w+) (?:select|with)\b")
_INSERT = re.compile(r"\binto (?P<table>\w+) (?:\( (?P<columns>[\w ,]+) \) )?values (?P<rows>.*)")


@dataclasses.dataclass(frozen=True)
class Untyped:
    """A parameter that still needs its spelling."""

    value: uuid.UUID


def marked(value: Any) -> Any:
    return Untyped(value) if isinstance(value, uuid.UUID) else value


class Spelling:
    """For one statement. `schema` has the rows of `TABLES`."""

    def __init__(self, statement: str, schema: Iterable[tuple[str, str]]) -> None:
        self._words = [_word_of(token[0]) for token in tokens(statement)]
        self._text = " ".join(self._words)
        self._places = _places(self._words)
        self._meets_uuid = functools.cache(self._decide)
        self._tables = {
            name.lower(): Table.read(sql) for name, sql in schema if name.lower() in self._words
        }

    def of_row(self, row: Sequence[Any]) -> tuple[Any, ...]:
        return tuple(map(self._spelled, row, self._places))

    def _spelled(self, parameter: Any, place: int) -> Any:
        if not isinstance(parameter, Untyped):
            return parameter
        return parameter.value.hex if self._meets_uuid(place) else str(parameter.value)

    def _decide(self, place: int) -> bool:
        """Whether the parameter at this place among the words meets a `Uuid` column."""
        before, after = " ".join(self._words[:place]), " ".join(self._words[place + 1 :])
        if before.endswith("cast (") and _CAST_TO_TEXT.match(after):
            return False

        if beside := _COLUMN_BEFORE.search(before) or _COLUMN_AFTER.match(after):
            answers = self._is_uuid(beside["column"], beside["table"])
        else:
            answers = self._is_inserted_as_uuid(before)

        if len(answers) > 1 or not answers and self._uses_uuids():
            raise TypeError(_UNCERTAIN)
        return True in answers

    def _uses_uuids(self) -> bool:
        columns = {*self._words}
        if (insert := _INSERT_OF_QUERY.search(self._text)) and insert[1] in self._tables:
            columns.update(self._tables[insert[1]].columns)
        return any(True in self._is_uuid(column) for column in columns)

    def _is_uuid(self, column: str, table: str | None = None) -> set[bool]:
        """Has an answer for each table that this column can belong to. `table` may be an alias."""
        if table not in self._tables:
            table = next((name for name in self._tables if self._has_alias(name, table)), None)
        tables = [self._tables[table]] if table else self._tables.values()
        return {it.columns[column].comment == "Uuid" for it in tables if column in it.columns}

    def _has_alias(self, table: str, alias: str | None) -> bool:
        pattern = rf"(from|join|update|,) {re.escape(table)} (as )?{alias}\b"
        return alias is not None and bool(re.search(pattern, self._text))

    def _is_inserted_as_uuid(self, before: str) -> set[bool]:
        """Like `_is_uuid`, for a parameter in the VALUES of an INSERT."""
        insert = _INSERT.search(before)
        if not insert or insert["table"] not in self._tables:
            return set()

        depth = place = 0
        for word in insert["rows"].split():
            if depth == 0 and word not in ("(", ","):  # The rows have ended.
                return set()
            depth += (word == "(") - (word == ")")
            place = 0 if depth == 0 else place + (depth == 1 and word == ",")

        table = self._tables[insert["table"]]
        columns = insert["columns"].split(" , ") if insert["columns"] else [*table.columns]
        return self._is_uuid(columns[place], insert["table"]) if place < len(columns) else set()


def _word_of(token: str) -> str:
    """A literal text becomes an empty one, so that no pattern matches its content."""
    return "''" if token.startswith("'") else token.strip('"`[]').lower()


def _places(words: list[str]) -> list[int]:
    """Returns the place of each parameter. All items of `IN (?, ?)` have that of the first one."""
    places: list[int] = []
    for at in (at for at, word in enumerate(words) if word == "?"):
        follows_parameter = words[at - 2 : at] == ["?", ","]
        is_item = follows_parameter and words[places[-1] - 2 : places[-1]] == ["in", "("]
        places.append(places[-1] if is_item else at)
    return places
