"""Tells which expressions of a statement are columns that SQLAlchemy spells in its own way.

It knows such a column by the definition of its table, because the models may not be imported.
"""

from __future__ import annotations

import dataclasses
import functools
import itertools
import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from .syntax import Item, Term, parse

# It has no rows unless a table may be that of a model, so other programs parse nothing.
DEFINITIONS = """SELECT lower(name), type, sql FROM sqlite_schema
    WHERE type IN ('table', 'view') AND name NOT GLOB 'outrigger_*' AND sql NOT LIKE 'CREATE VIRTUAL %'
    AND EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'table' AND (instr(sql, '/* model')
        OR instr(sql, ', ' || char(10)) OR instr(sql, char(10) || '    PRIMARY KEY (')))"""

# A kind is the name of a model's type, or one of these.
PLAIN = "plain"  # A column that takes the spelling of plain SQL.
UNKNOWN = "unknown"  # Something that is computed from a model's column.
OWN_TYPE = "own type"  # The comment of a type whose stored values only the program understands.
Kinds = frozenset[str]  # Empty for what has no spelling of its own, such as NULL.

CHOICES = {"coalesce", "ifnull", "min", "max", "least", "greatest"}
# They give the same for each spelling of a time.
OF_ANY_SPELLING = {"date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff"}

_TYPES = {"CHAR(32)": "Uuid", "UUID": "Uuid", "DATE": "Date", "TIME": "Time"}
_TYPES |= {"DATETIME": "DateTime", "TIMESTAMP": "DateTime"}
_COLUMN = re.compile(r"\s*(?:/\* model: (?P<comment>.*?) \*/\s*)?(?P<type>\w*(?:\(32\))?)")
_CONSTRAINT = re.compile(r"(?i)(CONSTRAINT|PRIMARY|UNIQUE|CHECK|FOREIGN)\b")
_OF_SQLALCHEMY = re.compile(r"[^\n]*\(\n(\t|    ).*, \n\1", re.DOTALL)
_KEY_IN_OWN_LINE = re.compile(r",\n    PRIMARY KEY \([^,)]+(?P<more>,)?")


class Column(NamedTuple):
    name: str
    kinds: Kinds
    is_generated: bool = False


class Schema:
    """`definitions` has the rows of `DEFINITIONS`."""

    def __init__(self, definitions: Iterable[tuple[str, str, str]], has_models: bool) -> None:
        rows = list(definitions)
        texts = {name: sql for name, kind, sql in rows if kind == "table"}
        of_models = _tables_of_models(texts, has_models)

        self.tables = {name: _columns(sql, name in of_models) for name, sql in texts.items()}
        self.views = {name: parse(sql) for name, kind, sql in rows if kind == "view"}


def _tables_of_models(tables: dict[str, str], has_models: bool) -> set[str]:
    """Those with a comment of our generator, or with the space that SQLAlchemy leaves at each line's end."""
    found = {
        name
        for name, sql in tables.items()
        if re.search(r"/\* model[: ]", sql) or _OF_SQLALCHEMY.match(sql) and ",\n" not in sql
    }
    if not has_models:
        return found

    # The first generators wrote no comments. People write a key of several columns as they did.
    keys = {name: _KEY_IN_OWN_LINE.search(tables[name]) for name in tables.keys() - found}
    if any(key and not key["more"] for key in keys.values()):
        found |= {name for name, key in keys.items() if key}
    return found


def _columns(sql: str, is_of_model: bool) -> list[Column]:
    body = next(item for term in parse(sql).terms for item in term.items if item.word == "(")
    parts: list[list[Term]] = []
    for term in body.terms:
        if term.divider == "," or not parts:
            parts.append([])
        parts[-1].append(term)

    columns = []
    for terms in parts:
        first = terms[0].items[0]
        if not _CONSTRAINT.match(sql, first.start):
            kind = _kind(sql[first.end :]) if is_of_model else PLAIN
            has_formula = any(term.divider == "as" and not term.items[0].name for term in terms)
            columns.append(Column(first.name, frozenset([kind]), has_formula))
    return columns


def _kind(definition: str) -> str:
    """`definition` begins after the name of the column."""
    found = _COLUMN.match(definition)
    assert found
    comment, type_ = found["comment"], found["type"].upper()
    if comment in ("Uuid", "DateTime", "Interval"):
        return comment
    is_own = comment == OWN_TYPE and not re.search("CHAR|TEXT|JSON", type_)
    return _TYPES.get(type_, OWN_TYPE if is_own else PLAIN)


@dataclasses.dataclass
class Names:
    """Resolves the names of one statement."""

    schema: Schema
    statement: Item
    _results: dict[Item, list[Column]] = dataclasses.field(default_factory=dict)

    def __post_init__(self) -> None:
        # Each parameter of a long condition or a long CASE asks for the same.
        self._sources = functools.cache(_sources)
        self.of_item = functools.cache(lambda item: self.kinds([item]))

        names, unread = set[str](), [self.statement]
        while unread:
            new = {item.name for item in unread.pop().walk()} - names
            names |= new
            unread += [self.schema.views[name] for name in new & self.schema.views.keys()]

        tables = (self.schema.tables[name] for name in names & self.schema.tables.keys())
        used = [column for table in tables for column in table if column.name in names]
        used += self.inserted()
        self._of_models = {column.name for column in used if column.kinds - {PLAIN}}
        # Of the columns that the statement or one of its views names or fills.
        self.used_kinds = Kinds().union(*(column.kinds for column in used)) - {PLAIN}

    def inserted(self) -> list[Column]:
        """Returns the columns that an INSERT fills, in its order."""
        if not (target := next((it for it in self.statement.terms if it.divider == "into"), None)):
            return []

        columns = self._source(target.items[0])
        alias = next(
            (it for it in self.statement.terms if it.previous is target and target.alias), target
        )
        if not (listed := alias.items[0].terms):
            return [column for column in columns if not column.is_generated]
        names = (term.items[0].name for term in listed)
        return [Column(name, _kinds_among(columns, name)) for name in names]

    def kinds(self, items: list[Item]) -> Kinds:
        """Returns the kinds that the value of this expression can have."""
        first = items[0] if len(items) == 1 else Item("", 0, 0)
        if first.word == "name":
            return self._column(first)
        if first.word == "(" and first.name in (*OF_ANY_SPELLING, "substr", "substring"):
            return Kinds()
        if any(term.clause == "select" for term in first.terms):
            return Kinds().union(*(column.kinds for column in self._result(first)[:1]))
        if (terms := choices(first)) is not None:
            return Kinds().union(*(self.kinds(term.items) for term in terms))

        inner = [term.items for term in first.terms] if first.word else [[it] for it in items]
        return Kinds([UNKNOWN] if any(self.kinds(part) - {PLAIN} for part in inner) else [])

    def _column(self, item: Item) -> Kinds:
        for term in _scopes(item):
            found = [
                column.kinds
                for column in self._visible(term, item.table)
                if column.name == item.name
            ]
            if not found and not item.table and term.clause != "select":
                aliased = (it for it in _clause(term, "select") if it.alias == item.name)
                found = [self.kinds(it.items) for it in aliased]
            if found:
                return Kinds().union(*found)
        return Kinds([UNKNOWN] if item.name in self._of_models else [])

    def _visible(self, term: Term, table: str) -> list[Column]:
        """Returns the columns of the tables of the query in which this term stands, or of one of them."""
        is_assigned = term.clause == "set" and term.divider in ("set", ",")
        columns = []
        for source in self._sources(term.bracket):
            if is_assigned and source.clause == "from":
                continue
            if source.select == term.select:
                name = "excluded" if (table, source.divider) == ("excluded", "into") else ""
                if table in ("", name, source.alias or source.items[0].name):
                    columns += self._source(source.items[0])
        return columns

    def _source(self, item: Item) -> list[Column]:
        if not item.name and any(term.clause for term in item.terms):
            return self._result(item)
        if not item.name:  # A join in brackets.
            joined = (term for term in item.terms if term.divider in ("(", ",", "join"))
            return [column for term in joined for column in self._source(term.items[0])]

        outer: Item | None = item
        while outer and outer.term:
            outer = outer.term.bracket
            for head, body in itertools.pairwise(outer.terms):
                if head.clause == "with" and head.items[0].name == item.name:
                    return _renamed(self._result(body.items[0]), head.items[0])

        if view := self.schema.views.get(item.name):
            heads = (term.items[0] for term in view.terms if not term.clause)
            return _renamed(self._result(view), [*heads][-1])
        return self.schema.tables.get(item.name, [])

    def _result(self, query: Item) -> list[Column]:
        """A recursive query finds the columns of its first SELECT here, while the others are read."""
        if query in self._results:
            return self._results[query]

        self._results[query] = []
        listed = (term for term in query.terms if term.clause == "select" and term.divider != "as")
        for _, terms in itertools.groupby(listed, lambda term: term.select):
            parts = itertools.groupby(terms, lambda term: term.position)
            columns = [column for _, part in parts for column in self._selected([*part])]
            earlier = self._results[query] or columns
            self._results[query] = [
                Column(one.name, one.kinds | other.kinds) for one, other in zip(earlier, columns)
            ]
        return self._results[query]

    def _selected(self, terms: list[Term]) -> list[Column]:
        """Returns the columns for what stands between two commas of a SELECT."""
        term, items = terms[-1], terms[-1].items
        if is_star(term):
            return self._visible(term, items[0].table)
        name = items[0].name if len(items) == 1 and items[0].word == "name" else ""
        return [Column(term.alias or name, self.kinds(items))]


def choices(item: Item) -> list[Term] | None:
    """Returns the terms of which one is the value of this item, if the item only chooses."""
    if item.word == "case":
        return [term for term in item.terms if term.divider in ("then", "else")]
    if item.word == "(" and item.name in ("iif", "if"):
        return [term for term in item.terms if term.position]
    return item.terms if item.word == "(" and item.name in ("", *CHOICES) else None


def is_star(term: Term) -> bool:
    return len(term.items) == 1 and "*" in (term.items[0].word, term.items[0].name)


def _is_source(term: Term) -> bool:
    is_listed = term.divider == "," and term.clause == "from"
    return is_listed or term.divider in ("from", "join", "update", "into")


def _sources(bracket: Item) -> list[Term]:
    return [term for term in bracket.terms if _is_source(term)]


def _clause(term: Term, clause: str) -> Iterator[Term]:
    return (it for it in term.bracket.terms if (it.select, it.clause) == (term.select, clause))


def _scopes(item: Item) -> Iterator[Term]:
    """Yields the terms around the item, from the inside. A subquery in FROM cannot see its neighbours."""
    while term := item.term:
        is_table = not item.name and (_is_source(term) or term.clause == "with")
        if term.clause and not is_table:
            yield term
        item = term.bracket


def _kinds_among(columns: list[Column], name: str) -> Kinds:
    return Kinds().union(*(column.kinds for column in columns if column.name == name))


def _renamed(columns: list[Column], head: Item) -> list[Column]:
    """`head` is the name of a view or of a `WITH`, which can list the names of the columns."""
    names = [term.items[0].name for term in head.terms]
    return [Column(name, column.kinds) for name, column in zip(names, columns)] or columns
