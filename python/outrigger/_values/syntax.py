"""Reads as much of a statement's structure as tells what stands beside a parameter.

It accepts any text, because SQLite says what is wrong with a statement.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator

from .parameters import tokens

_CLAUSES = {"with", "select", "values", "into", "update", "set", "from", "where", "group", "having"}
_CLAUSES |= {"window", "order", "limit", "on conflict", "do update", "returning"}
_JOINS = {"left", "right", "full", "inner", "outer", "cross", "natural"}
# The operands of these bind more tightly than they do, so each of them ends a term.
_DIVIDERS = _CLAUSES | {",", ";", "and", "or", "not", "when", "then", "else", "as", "on", "using"}
_DIVIDERS |= {"distinct", "all", "by", "asc", "desc", "offset", "union", "except", "intersect"}
_DIVIDERS |= {"join", *_JOINS, "insert", "delete", "recursive", "materialized", "indexed"}
_OPERATORS = {"is", "in", "between", "like", "glob", "regexp", "escape", "collate", "exists"}
_OPERATORS |= {"isnull", "notnull", "over", "filter", "case"}
_OPERANDS = {"name", "(", "case", "?", "literal"}
# SQLite takes these for names, unless they follow an operand or one of the words beside them.
_ALSO_NAMES: dict[str, set[str]] = {
    **{it: set() for it in ("window", "offset", "asc", "desc", "over", "filter")},
    **{it: set() for it in ("like", "glob", "regexp")},
    **{it: _JOINS for it in _JOINS},
    "by": {"order", "group", "indexed"},
    "indexed": {"not"},
    "materialized": {"as", "not"},
    "recursive": {"with"},
}
_ENDS_OF_OPERANDS = {"name", "?", "literal", ")", ".", "isnull", "notnull"}
_PAIRS = {(it[:-1], it[-1]): it for it in ("<=", ">=", "!=", "<<", ">>", "->", "->>", "||")}
_PAIRS |= {("not", it): f"not {it}" for it in ("in", "between")}
_PAIRS |= {("not", it): it for it in ("like", "glob", "regexp")}
_PAIRS |= {
    ("=", "="): "=",
    ("<", ">"): "!=",
    ("is", "not"): "is not",
    ("is", "distinct"): "is distinct",
    ("is distinct", "from"): "is not",
    ("is not", "distinct"): "is not distinct",
    ("is not distinct", "from"): "is",
    ("on", "conflict"): "on conflict",
    ("do", "update"): "do update",
    ("update", "or"): "update or",
    **{("update or", it): "update" for it in ("abort", "fail", "ignore", "replace", "rollback")},
}


@dataclasses.dataclass(eq=False)
class Item:
    """An operator, or an operand. A call, a bracket and a `CASE` are one item, with terms inside."""

    word: str  # An operator, or one of `_OPERANDS`.
    start: int
    end: int
    name: str = ""  # Of a column, a table or a function, in lower case.
    table: str = ""  # What stands before the name and a dot.
    terms: list[Term] = dataclasses.field(default_factory=list)
    term: Term | None = None  # In which it stands. The whole statement is a bracket without one.

    def walk(self) -> Iterator[Item]:
        yield self
        for term in self.terms:
            for item in term.items:
                yield from item.walk()


@dataclasses.dataclass(eq=False)
class Term:
    """The items between two dividers, such as `at <= ?`."""

    bracket: Item
    divider: str  # The one before it. `:=` stands for the `=` of `SET`.
    clause: str
    select: int  # Counts the `SELECT`s and `VALUES` of the bracket. A write's own clauses have 0.
    position: int  # Counts the commas of the clause.
    previous: Term | None
    items: list[Item] = dataclasses.field(default_factory=list)
    alias: str = ""


def parse(sql: str) -> Item:
    levels = [_Level(Item("(", 0, len(sql)))]
    for item in _items(sql):
        level = levels[-1]
        is_end = item.name == "end" and level.bracket.word == "case" and level.follows_operand()
        if (item.word == ")" or is_end) and len(levels) > 1:
            levels.pop().bracket.end = item.end
        elif item.word in ("(", "case"):
            levels.append(_Level(level.open(item)))
        else:
            level.add(item)
    return levels[0].bracket


def _items(sql: str) -> list[Item]:
    items: list[Item] = []
    for token in tokens(sql):
        text, last = token[0].lower(), items[-1] if items else Item("", 0, 0)
        if pair := _PAIRS.get((last.name or last.word, text)):
            last.word, last.name, last.end = pair, "", token.end()
        elif last.word == "." and len(items) > 1 and items[-2].name:
            items.pop()
            whole = items[-1]
            whole.table, whole.name, whole.end = whole.name, text.strip('"`[]'), token.end()
        else:
            word = _word_of(text, last.word)
            items.append(Item(word, *token.span(), text.strip('"`[]') if word == "name" else ""))
    return items


def _word_of(text: str, before: str) -> str:
    if text in _ALSO_NAMES:
        return text if before in _ENDS_OF_OPERANDS or before in _ALSO_NAMES[text] else "name"
    if text[0] in "?:@$":
        return "?"
    if text[0] == "'" or text[0].isdigit() or text == "null":
        return "literal"
    is_name = text[0] in '"`[_' or text[0].isalpha()
    return "name" if is_name and text not in _DIVIDERS and text not in _OPERATORS else text


class _Level:
    """Fills one bracket."""

    def __init__(self, bracket: Item) -> None:
        self.bracket, self._selects, self._is_between = bracket, 0, False
        self._next = Term(bracket, "(", "", 0, 0, None)

    def follows_operand(self) -> bool:
        return bool(self._next.items) and self._next.items[-1].word in _OPERANDS

    def open(self, item: Item) -> Item:
        """Returns the item that gets the terms of this bracket. A name before a bracket joins it."""
        items = self._next.items
        if item.word == "(" and items and items[-1].word == "name":
            items[-1].word = "("
            return items[-1]
        self.add(item)
        return item

    def add(self, item: Item) -> None:
        term = self._next
        is_target = term.clause == "set" and term.divider in ("set", ",")
        if item.word == "and" and self._is_between:
            self._is_between = False
        elif item.word in _DIVIDERS:
            return self._divide(item.word)
        elif item.word == "=" and is_target:
            return self._divide(":=")
        elif item.word == "name" and self.follows_operand():  # An alias needs no AS.
            self._divide("as")
            term = self._next

        self._is_between |= item.word.endswith("between")
        if not term.items:
            self.bracket.terms.append(term)
            if term.divider == "as" and term.previous:
                term.previous.alias = item.name
        term.items.append(item)
        item.term = term

    def _divide(self, divider: str) -> None:
        last = self._next
        previous = last if last.items else last.previous
        term = self._next = dataclasses.replace(last, divider=divider, previous=previous, items=[])
        term.position += divider == ","
        if divider in _CLAUSES:
            term.clause, term.position = divider, 0
        if divider in ("select", "values"):
            term.select = self._selects = self._selects + 1
        elif divider in ("on conflict", "returning"):
            term.select = 0
