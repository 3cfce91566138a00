"""What to compile in place of a cast, and of an expression whose value a column gets.

SQLite's CAST never fails, and its columns take any value.
"""

from __future__ import annotations

from typing import Any

from sqlalchemy import types
from sqlalchemy.sql import elements, visitors

from . import guards
from .decimals import Decimals
from .kinds import DATED, TEMPORAL, TIMES, Call, Kind, Kinds, Sql, bare, is_bind, is_stored
from .limits import bits_of
from .times import Times, name_of

_WITH_DASHES = " || '-' || ".join(
    f"substr({{0}}, {place})" for place in ("1, 8", "9, 4", "13, 4", "17, 4", "21")
)
# At level 14, the cast is exact only beside an amount.
_CERTAIN_DIGITS = "decimal(0) + CAST(CAST({} AS REAL) AS NUMERIC)"
# PostgreSQL lacks these functions, so a cast of their results means what it means in SQLite.
_ONLY_IN_SQLITE = ("julianday", "unixepoch", "strftime")
# The kinds that a column of this kind takes without a check, beside its own.
_READABLE = {
    Kind.FLOAT: {Kind.INTEGER, Kind.DECIMAL},
    Kind.DECIMAL: {Kind.INTEGER, Kind.FLOAT, Kind.UNKNOWN},
    Kind.CLOCK: TIMES,
    **dict.fromkeys(DATED, DATED),
}


class Casts:
    """Each method returns None where SQLite is right by itself."""

    def __init__(self, kinds: Kinds) -> None:
        self._kinds, self._decimals, self._times = kinds, Decimals(kinds), Times(kinds)

    def cast(self, it: Any, type_: Any) -> Any:
        """For a cast that the author has written. It also has the limit of its type."""
        found = self.converted(it, type_)
        if not self._kinds.has_guards:
            return found

        target, stored = self._kinds.of_type(type_), self._kinds.stored_type(type_)
        if target is Kind.INTEGER:
            return self._within_bits(it, found, bits_of(self._kinds, type_))
        if target is Kind.DECIMAL and stored.precision is not None:
            return Sql(f"CAST({{}} AS NUMERIC({stored.precision:d}, {stored.scale or 0:d}))", found)
        if target in (Kind.BOOLEAN, Kind.UUID) and found is None:
            # The node refuses a CAST to these types, because it makes a number of any text.
            is_same = self._kinds.of(it) is target
            return Sql("({})", it if is_same else guards.readable(it, target))
        if target is not Kind.TEXT:
            return found

        text = Sql("CAST({} AS TEXT)", it) if found is None else found
        if isinstance(stored, types.Enum):
            return guards.member(text, stored)
        return Sql(f"substr({{}}, 1, {stored.length:d})", text) if stored.length else found

    def _within_bits(self, it: Any, found: Any, bits: int) -> Any:
        source = self._kinds.of(it)
        is_column = source is Kind.INTEGER and is_stored(it)
        fits = source is Kind.BOOLEAN or is_column and bits_of(self._kinds, it.type) <= bits
        if bits == 64 or fits or _is_written_for_sqlite(it):
            return found
        return guards.within_bits(Sql("CAST({} AS INTEGER)", it) if found is None else found, bits)

    def converted(self, it: Any, type_: Any) -> Any:
        source, target = self._kinds.of(it), self._kinds.of_type(type_)
        has_guards = self._kinds.has_guards
        if target in TEMPORAL:
            return self._times.converted(it, target)
        if source in TEMPORAL and target in (Kind.INTEGER, Kind.FLOAT, Kind.DECIMAL):
            self._kinds.refuse(f"SQLite casts {name_of(source)} to its year. Write extract()")

        if target is Kind.INTEGER:
            return self._as_integer(it, source)
        if target is Kind.FLOAT and source in (Kind.TEXT, Kind.UNKNOWN) and has_guards:
            return Sql("CAST({} AS REAL)", guards.readable(it, target))
        if target is Kind.DECIMAL:
            exact = Sql(_CERTAIN_DIGITS, it) if self.is_float(it) else it
            return self._decimals.converted(exact, type_)
        if target is Kind.UUID and source is not Kind.UUID:
            return _without_dashes(guards.readable(it, target) if has_guards else it)
        if target is Kind.BOOLEAN and source is Kind.INTEGER:
            return Sql("(({}) <> 0)", it)
        if target is Kind.BOOLEAN and source in (Kind.TEXT, Kind.JSON):
            self._kinds.refuse(
                "SQLite casts the text 'true' to false. Compare the text, or write as_boolean()"
            )
        if target is Kind.JSON:  # CAST would make a number of it.
            return it if source is Kind.JSON else Sql("json({})", it)
        return self._as_text(it, source) if target is Kind.TEXT else None

    def is_float(self, it: Any) -> bool:
        """Whether an amount gets only the 15 certain digits of it, because PostgreSQL has a float."""
        has_float = self._kinds.of(it) is Kind.FLOAT or self._kinds.comes_from_float(it)
        return has_float and self._kinds.has_guards

    def _as_integer(self, it: Any, source: Kind) -> Any:
        if source is Kind.DECIMAL:
            return Sql("CAST({} AS INTEGER)", self._decimals.rounded(it))

        if self._kinds.has_guards and not (_is_written_for_sqlite(it) and source is not Kind.FLOAT):
            found = guards.integer(self._kinds, it)
            return None if found is it else Sql("CAST({} AS INTEGER)", found)
        if Call(bare(it)).name == "avg":
            return Sql("CAST(round({}) AS INTEGER)", it)
        return Sql(f"CAST({guards.TO_EVEN} AS INTEGER)", it) if source is Kind.FLOAT else None

    def _as_text(self, it: Any, kind: Kind) -> Any:
        is_rounded = Call(bare(it)).name == "round" or _is_cast_with_scale(it)
        has_scale = is_stored(it) or is_bind(it) or is_rounded
        if kind is Kind.INTERVAL or kind is Kind.DECIMAL and not has_scale:
            advice = "Write func.round(…, SCALE) first" if kind is Kind.DECIMAL else "Use Python"
            self._kinds.refuse(
                f"this {name_of(kind)} has another text than in PostgreSQL. {advice}"
            )

        if kind is Kind.FLOAT and self._kinds.has_guards:
            return guards.text_of_float(it)
        if kind in TIMES:
            return self._times.as_text(it)
        template = {
            Kind.DECIMAL: "(CAST({} AS TEXT) COLLATE BINARY)",  # CAST keeps a column's collation.
            Kind.UUID: f"({_WITH_DASHES})",
            Kind.BOOLEAN: "CASE ({}) WHEN 1 THEN 'true' WHEN 0 THEN 'false' END",
        }.get(kind)
        return Sql(template, it) if template else None

    def in_text(self, it: Any) -> Any:
        """Returns a part of a concatenation, or what stands in its place."""
        is_float = self._kinds.has_guards and self._kinds.of(it) is Kind.FLOAT
        return guards.text_of_float(it) if is_float else it

    def checked(self, it: Any, type_: Any) -> Any:
        """No column gets what its model could not read, and no integer gets a fraction."""
        source, target = self._kinds.of(it), self._kinds.of_type(type_)
        stored = self._kinds.stored_type(type_)

        if isinstance(stored, types.Enum):
            is_member = is_stored(it) or isinstance(it, elements.Cast)
            has_same_members = getattr(it.type, "enums", None) == stored.enums
            return None if is_member and has_same_members else guards.member(it, stored)

        if target is Kind.INTEGER and source is Kind.DECIMAL:
            return None  # It gets an exact cast.

        is_readable = target in (source, Kind.UNKNOWN) or source in _READABLE.get(target, ())
        if target is Kind.INTEGER:
            found = guards.integer(self._kinds, it)
        elif target is Kind.TEXT:
            found = self.in_text(it)
        elif target is Kind.UUID and source is not target:
            found = _without_dashes(guards.readable(it, target))
        elif is_readable or target is Kind.DECIMAL:  # Then the node checks it.
            found = it
        else:
            found = guards.readable(it, target)
        return None if found is it else found


def _without_dashes(it: Any) -> Sql:
    return Sql("lower(replace({}, '-', ''))", it)


def _is_cast_with_scale(it: Any) -> bool:
    return isinstance(bare(it), elements.Cast) and getattr(it.type, "scale", None) is not None


def _is_written_for_sqlite(it: Any) -> bool:
    return any(Call(part).name in _ONLY_IN_SQLITE for part in visitors.iterate(it))
