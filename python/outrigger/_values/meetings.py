"""Finds the column that a parameter meets, and what the statement does with the two."""

from __future__ import annotations

import dataclasses
import enum
import functools

from .model_columns import OF_ANY_SPELLING, UNKNOWN, Kinds, Names, choices, is_star
from .syntax import Item, Term


class Use(enum.Enum):
    """`x` is the column, or an expression with its values."""

    STORED = enum.auto()
    LOWER = enum.auto()  # x >= ?, and x < ?
    UPPER = enum.auto()  # x <= ?, and x > ?
    EQUAL = enum.auto()  # x = ?, x IS ?, and their negations
    LISTED = enum.auto()  # x IN (?, ?)
    IN_JSON = enum.auto()  # x IN (SELECT value FROM json_each(?))
    WITHIN = enum.auto()  # ? BETWEEN x AND y
    ONCE = enum.auto()  # Another comparison, which has room for only one spelling.
    OTHER = enum.auto()


class _Way(enum.IntEnum):
    """What happens to the value before it meets the column."""

    NOTHING = enum.auto()
    CHOSEN = enum.auto()  # As by `coalesce`, which keeps its spelling.
    DATED = enum.auto()  # A date function of SQLite spells it anew.
    COMPUTED = enum.auto()


@dataclasses.dataclass
class Meeting:
    kinds: Kinds
    use: Use = Use.OTHER
    term: list[Item] = dataclasses.field(default_factory=list)  # Of a comparison.


_NONE, _UNCERTAIN = Meeting(Kinds()), Meeting(Kinds([UNKNOWN]))
_BOUNDS = {">=": Use.LOWER, "<": Use.LOWER, "<=": Use.UPPER, ">": Use.UPPER}
_MIRRORED = {Use.LOWER: Use.UPPER, Use.UPPER: Use.LOWER}
_IN, _BETWEEN = ("in", "not in"), ("between", "not between")
_EQUALS = ("=", "!=", "is", "is not")
_COMPARISONS = {*_BOUNDS, *_IN, *_BETWEEN, *_EQUALS, "and", "like", "glob", "regexp"}


class Meetings:
    """For one statement."""

    def __init__(self, sql: str, names: Names) -> None:
        self._sql, self._names, self._inserted = sql, names, names.inserted()
        self._lists: dict[Item, Meeting] = {}  # A list can have thousands of parameters.
        # So can a CASE.
        self._choices = functools.cache(lambda item: {*(choices(item) or ())})
        self._tested = functools.cache(self._tested_kinds)

    def of(self, parameter: Item) -> Meeting:
        """Goes outwards from the parameter, until its value is stored or compared."""
        item, way, beside = parameter, _Way.NOTHING, Kinds()
        while term := item.term:
            is_compared = any(it.word in _COMPARISONS for it in term.items)
            operand = next(side for side in _sides(term.items) if item in side)
            way = way if len(operand) == 1 else _Way.COMPUTED
            if found := self._compared(term, item) if is_compared else self._placed(term):
                return _after(way, found, beside)

            item = term.bracket
            if self._has_own_spelling(item):
                return _NONE
            if term in self._choices(item):
                way, beside = max(way, _Way.CHOSEN), beside or self._names.of_item(item)
            elif item.name in OF_ANY_SPELLING:
                way, beside = _Way.DATED, Kinds()
            elif item.word == "case" or item.name == "nullif":
                if kinds := self._tested(item):
                    return _after(way, Meeting(kinds, Use.ONCE), beside)
                way = _Way.COMPUTED
            else:
                way = _Way.COMPUTED
        return _NONE

    def _tested_kinds(self, item: Item) -> Kinds:
        """Of what a `CASE` or `nullif` compares."""
        parts = (it for it in item.terms if it.divider not in ("then", "else"))
        return Kinds().union(*(self._names.kinds(it.items) for it in parts))

    def _has_own_spelling(self, call: Item) -> bool:
        """Whether the author has said what becomes of the value."""
        if call.name == "replace":
            return "".join(self._sql[call.start : call.end].split()).endswith(",'-','')")
        return call.name in OF_ANY_SPELLING - {"date", "time", "datetime"}

    def _compared(self, term: Term, item: Item) -> Meeting:
        sides = _sides(term.items)
        operator, *more = (it.word for it in term.items if it.word in _COMPARISONS)
        if more != (["and"] if operator in _BETWEEN else []) or not all(sides):
            return _UNCERTAIN

        is_left = item in sides[0]
        others = sides[1:] if is_left else sides[:1]
        kinds = Kinds().union(*map(self._names.kinds, others))
        if operator in _BETWEEN:
            use = Use.WITHIN if is_left else Use.LOWER if item in sides[1] else Use.UPPER
        elif operator in _BOUNDS:
            use = _MIRRORED[_BOUNDS[operator]] if is_left else _BOUNDS[operator]
        elif operator in _EQUALS:
            # The rewritten IS names its other side twice.
            can_repeat = not any(part.word == "?" for it in others[0] for part in it.walk())
            use = Use.EQUAL if can_repeat or operator in ("=", "!=") else Use.ONCE
        else:
            use = Use.ONCE if operator in _IN else Use.OTHER
        return Meeting(kinds, use, term.items)

    def _placed(self, term: Term) -> Meeting | None:
        """For a term that compares nothing. Returns `None` if its value goes into the bracket around it."""
        bracket, outer = term.bracket, term.bracket.term
        if term.divider == ":=" and term.previous:
            return Meeting(self._names.kinds(term.previous.items), Use.STORED)
        if outer is None and term.clause == "select":
            earlier = (it for it in bracket.terms if it.select == term.select)
            has_star = any(is_star(it) and it.position < term.position for it in earlier)
            return _UNCERTAIN if has_star and self._inserted else self._stored_at(term.position)
        if outer is None or term.clause:
            return _UNCERTAIN if term.clause in ("select", "from") else _NONE

        if bracket.name == "json_each" and (query := _query_of_values(bracket)):
            return dataclasses.replace(self._listed(query), use=Use.IN_JSON)
        if bracket.name or bracket.word == "case":
            return None
        if outer.clause == "values":
            return _UNCERTAIN if outer.bracket.term else self._stored_at(term.position)
        if _is_list(bracket):
            return self._listed(bracket)
        return self._in_row(term, outer) if bracket.terms[-1].position else None

    def _stored_at(self, position: int) -> Meeting:
        columns = self._inserted[position : position + 1]
        return Meeting(columns[0].kinds, Use.STORED) if columns else _NONE

    def _listed(self, bracket: Item) -> Meeting:
        if bracket not in self._lists and bracket.term:
            found = self._compared(bracket.term, bracket)
            self._lists[bracket] = Meeting(found.kinds, Use.LISTED)
        return self._lists[bracket]

    def _in_row(self, term: Term, outer: Term) -> Meeting:
        """As in `(at, id) > (?, ?)`."""
        is_stored = outer.divider == ":="
        beside = outer.previous.items if is_stored and outer.previous else outer.items
        rows = [it for it in beside if it is not term.bracket and it.word not in _COMPARISONS]
        if len(rows) != 1 or any(it.clause for it in rows[0].terms) or "in" in _words(beside):
            return _UNCERTAIN

        parts = (it.items for it in rows[0].terms if it.position == term.position)
        kinds = Kinds().union(*map(self._names.kinds, parts))
        return Meeting(kinds, Use.STORED if is_stored else Use.ONCE)


def _after(way: _Way, found: Meeting, beside: Kinds) -> Meeting:
    """`beside` has the kinds of what could have been chosen in place of the parameter."""
    if way is _Way.NOTHING:
        return found
    if way is _Way.CHOSEN:
        if not found.kinds:
            return Meeting(beside, Use.STORED)
        if found.use in (Use.EQUAL, Use.WITHIN):
            return Meeting(found.kinds, Use.ONCE)
        return found if found.use is not Use.LISTED else Meeting(found.kinds, Use.ONCE)

    # SQLite writes the shortest spelling of a time, which is the right one for these.
    is_short_enough = found.use in (Use.STORED, Use.LOWER) or found.kinds <= {"Date", UNKNOWN}
    return _NONE if way is _Way.DATED and is_short_enough else Meeting(found.kinds)


def _words(items: list[Item]) -> list[str]:
    return [item.word.removeprefix("not ") for item in items]


def _sides(items: list[Item]) -> list[list[Item]]:
    sides: list[list[Item]] = [[]]
    for item in items:
        if item.word in _COMPARISONS:
            sides.append([])
        else:
            sides[-1].append(item)
    return sides


def _is_list(bracket: Item) -> bool:
    items = bracket.term.items if bracket.term else []
    return _words(items[-2:]) == ["in", "("] and items[-1] is bracket


def _query_of_values(call: Item) -> Item | None:
    """Returns the bracket of `IN (SELECT value FROM json_each(?))`, if that is where the call stands."""
    if not call.term or not _is_list(query := call.term.bracket):
        return None
    names = [item.name for term in query.terms for item in term.items]
    return query if names == ["value", "json_each"] and len(call.terms) == 1 else None
