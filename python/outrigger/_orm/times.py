"""What the dialect computes for `DateTime`, `Date` and `Interval`.

A time is stored as a text in UTC with six digits after the point, and an interval as the time that
long after 1970. SQLite's date functions know only milliseconds, so the dialect computes with
integers of microseconds. Plain SQL and CURRENT_TIMESTAMP write fewer digits into the same columns,
so a comparison takes each of these spellings.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import datetime, timezone
from typing import Any

from sqlalchemy import types
from sqlalchemy.dialects import sqlite
from sqlalchemy.sql import elements, operators

from .. import dbapi
from . import guards
from .decimals import amount
from .kinds import (
    CHOICES,
    DATED,
    FRACTIONAL_FIELDS,
    NOW,
    OF_TIMES,
    SIGNS,
    TEMPORAL,
    TIMES,
    Call,
    Kind,
    Kinds,
    Sql,
    bare,
    choices,
    is_bind,
    is_null,
    is_stored,
    operands,
    others,
    with_sides,
)

# mypy: disable-error-code="no-untyped-call"

_DAY_US = 86_400_000_000
_SECONDS_BEFORE_1970 = 62_167_219_200  # From the year 0 on, no division has a negative operand.
_SHORTEST = "rtrim(rtrim({}, '0'), '.')"
_ISO_FIELDS = {"isodow": "%u", "isoyear": "%G", "week": "%V"}
_LENGTHS = {"year": 4, "quarter": 7, "month": 7, "week": 10, "day": 10}
_LENGTHS |= {"hour": 13, "minute": 16, "second": 19}
_OF_CLOCK = ("hour", "minute", "second")
_PARTS = {
    Kind.INTERVAL: ("epoch",),
    Kind.CLOCK: _OF_CLOCK,
    Kind.TIME: ("year", "quarter", "month", "day", "dow", "doy", *_ISO_FIELDS, *_OF_CLOCK, "epoch"),
}
_OTHER_UNIT = f"date_trunc knows {', '.join(_LENGTHS)}, but not"
# SQLite's own functions for times, and those that take the text of a time as it is.
_OF_TEXTS = re.compile(
    r"date|time|datetime|julianday|unixepoch|strftime|timediff|count|typeof|quote|length|substr\w*"
    r"|concat\w*|group_concat|string_agg|aggregate_strings|json\w*"
)
_ARITHMETIC = (
    "SQLite cannot compute {} {} {}. You can add and subtract times, dates and timedeltas, add "
    "days to a date, and multiply a timedelta by an integer. For the seconds of a timedelta, write "
    'extract("epoch", …)'
)
_NAMES = {Kind.TIME: "DateTime", Kind.ZONED: "DateTime", Kind.CLOCK: "Time"}
_NAMES |= {Kind.DECIMAL: "Numeric", Kind.UNKNOWN: "an expression without a type"}


class DateTime(sqlite.DATETIME):
    def bind_processor(self, dialect: Any) -> Callable[[Any], Any]:
        write: Any = super().bind_processor(dialect)

        def write_in_utc(value: Any) -> Any:
            if isinstance(value, datetime) and value.utcoffset():
                try:
                    value = value.astimezone(timezone.utc)
                except OverflowError:
                    raise dbapi.DataError(f"{value} is out of range in UTC") from None
            return write(value)

        return write_in_utc

    def result_processor(self, dialect: Any, coltype: object) -> Callable[[Any], Any]:
        read: Any = super().result_processor(dialect, coltype)

        def read_in_utc(text: Any) -> Any:
            if (value := read(text)) is None:
                return None
            utc = timezone.utc
            return value.astimezone(utc) if value.tzinfo else value.replace(tzinfo=utc)

        return read_in_utc if self.timezone else read


def name_of(kind: Kind) -> str:
    return _NAMES.get(kind, kind.name.title())


def _released_failure(problem: str, value: str) -> str:
    """Like `guards.failure`, in the text that existing indexes have. New SQL takes that function."""
    return f"json_extract('0', '{problem}: ' || {value})"


def _check_unit(unit: Any) -> None:
    if isinstance(unit, str) and unit.lower() not in _LENGTHS:
        raise TypeError(f"{_OTHER_UNIT} {unit}. Use extract(), or compute it in Python")


def _from_microseconds(count: Any) -> Sql:
    since = f"({{0}} + {_SECONDS_BEFORE_1970}000000)"
    whole = f"datetime({since} / 1000000 - {_SECONDS_BEFORE_1970}, 'unixepoch')"
    failure = _released_failure("a time is out of range", "{0}")
    return Sql(f"coalesce({whole} || printf('.%06d', {since} % 1000000), {failure})", count)


def _is_computed(it: Any) -> bool:
    if isinstance(it, (elements.Cast, elements.TypeCoerce)):
        return _is_computed(it.clause)

    call = Call(it)
    if operands(it) or getattr(it, "operator", None) is operators.neg or call.name == "sum":
        return True
    return any(map(_is_computed, choices(it) or call.arguments))


def padded(sql: str) -> str:
    """Returns a date or a time with all its digits."""
    return f"substr({sql} || substr(' 00:00:00.000000', length({sql}) - 9), 1, 26)"


class Times:
    """Each method returns what to compile in place of its argument."""

    def __init__(self, kinds: Kinds) -> None:
        self._kinds = kinds

    def comparable(self, it: Any) -> Any:
        kind = self._kinds.of(it)
        if kind is Kind.DATE and getattr(it, "expanding", False):
            return it._with_binary_element_type(types.DateTime())
        is_padded = kind in TIMES and (is_bind(it) or operands(bare(it)))
        return it if is_padded or kind not in DATED else Sql(padded, it)

    def mixes_dates(self, it: Any) -> bool:
        """Whether a time can be the value of a date."""
        return self._kinds.of(it) in TIMES and Kind.DATE in map(self._kinds.of, choices(it))

    def comparison(self, it: Any) -> Any:
        sides = [it.left, *others(it)]
        kinds = {self._kinds.of(side) for side in sides if not is_null(side)}
        if not kinds <= DATED:  # The author has chosen a text.
            return it
        is_list = it.operator in (operators.in_op, operators.not_in_op)
        if is_list and sides[1] is it.right and not is_bind(it.right):
            if Kind.DATE in kinds:
                self._kinds.refuse("IN compares a Date with a DateTime as text. Use cast()")
            return it
        columns = [side for side in sides if is_stored(side) and self._kinds.of(side) in TIMES]
        if len(columns) == len(sides) and len({bare(side).table for side in sides}) > 1:
            return it  # A join needs the indexes of both sides.
        left, *rights = map(self.comparable, sides)
        if is_list or not columns or it.operator.__name__.startswith("is_"):
            return with_sides(it, left, rights)
        if columns[0] is it.left:
            return self._of_column(it, it.left, rights)
        if len(rights) == 2:
            return with_sides(it, left, rights)
        mirrored = it._clone()
        mirrored.operator = operators.mirror(it.operator)
        return self._of_column(mirrored, it.right, [left])

    def _of_column(self, it: Any, column: Any, values: list[Any]) -> Any:
        """Leaves the column as it is, for its index. As texts, all spellings of a time lie between
        the shortest and the padded one."""
        if it.operator in (operators.gt, operators.le):
            return with_sides(it, column, values)
        bounds = [Sql(_SHORTEST, values[0]), values[-1]]
        if it.operator in (operators.eq, operators.ne):
            is_equal, it = it.operator is operators.eq, it._clone()
            it.operator = operators.between_op if is_equal else operators.not_between_op
        return with_sides(it, column, bounds)

    def arithmetic(self, it: Any) -> Sql:
        count, kind = self._microseconds(it), self._kinds.of(it)
        if kind is Kind.INTEGER:
            return Sql(f"({{}} / {_DAY_US})", count)
        time = _from_microseconds(count)
        return Sql("substr({}, 1, 10)", time) if kind is Kind.DATE else time

    def readable(self, it: Any, value: Any) -> Any:
        """Returns `value`, which is stored for `it`, or fails before the year 1, which no program reads.

        Arithmetic itself must not check that, because its text would no longer match that of an index.
        """
        if not isinstance(it, elements.ClauseElement) or not _is_computed(it):
            return value
        if self._kinds.of(it) not in (Kind.INTERVAL, *DATED):
            return value
        failure = _released_failure("a time is out of range", "{0}")
        return Sql(
            f"coalesce(nullif(max(({{0}}) COLLATE BINARY, '0001'), '0001'), {failure})", value
        )

    def negated(self, it: Any) -> Sql:
        if (kind := self._kinds.of(it)) is not Kind.INTERVAL:
            raise TypeError(f"a {name_of(kind)} has no negative. To sort by it, write desc(…)")
        return _from_microseconds(Sql("(- {})", self._microseconds(it)))

    def _microseconds(self, it: Any) -> Sql:
        """Returns those of an interval, or those since 1970."""
        if not (parts := operands(bare(it))):
            seconds = "unixepoch(substr({0}, 1, 19))"
            fraction = "CAST(substr({0} || '000000', 21, 6) AS INTEGER)"
            return Sql(f"({seconds} * 1000000 + {fraction})", it)

        def count(part: Any) -> Any:
            if self._kinds.of(part) is not Kind.INTEGER:
                return self._microseconds(part)
            return Sql("({})" if sign == "*" else f"(({{}}) * {_DAY_US})", part)

        sign, (kind, *kinds) = SIGNS[bare(it).operator], map(self._kinds.of, parts)
        for other in kinds:
            if (kind, sign, other) not in OF_TIMES:
                raise TypeError(_ARITHMETIC.format(name_of(kind), sign, name_of(other)))
            kind = OF_TIMES[kind, sign, other]
        return Sql(lambda *sql: f"({f' {sign} '.join(sql)})", *map(count, parts))

    def call(self, call: Call) -> Any:
        name, kinds = call.name, [*map(self._kinds.of, call.arguments)]
        if name in NOW:
            return Sql("strftime('%Y-%m-%d %H:%M:%f000', 'now')")
        if name == "date_trunc" and len(kinds) == 2 and kinds[1] in DATED:
            return self._truncated(*call.arguments)
        if name == "date_part" and len(kinds) == 2 and kinds[1] in TEMPORAL:
            return self._part(*call.arguments)
        if name == "sum" and kinds == [Kind.INTERVAL]:
            return _from_microseconds(call.of(name, *call.changed(self._microseconds)))
        if name == "nullif" and TIMES.intersection(kinds) and DATED.issuperset(kinds):
            return call.of(name, *call.changed(self.comparable))
        if self.mixes_dates(call.whole):
            return Sql(padded, call.of(name, *call.arguments))
        if TEMPORAL.intersection(kinds) and name not in CHOICES and not _OF_TEXTS.fullmatch(name):
            self._kinds.refuse(
                f"SQLite cannot compute {name}() of {name_of(max(TEMPORAL.intersection(kinds)))}. "
                'Compute it in Python, or from the seconds that extract("epoch", …) gives'
            )
        return call.whole

    def _truncated(self, unit: Any, time: Any) -> Sql:
        """The unit is a parameter, so a statement in SQLAlchemy's cache must serve each unit."""
        self._kinds.checks.append((unit, _check_unit))
        cases = " ".join(f"WHEN '{name}' THEN {length}" for name, length in _LENGTHS.items())
        length = f"CASE lower({{0}}) {cases} ELSE {_released_failure(_OTHER_UNIT, '{0}')} END"
        start = (
            "CASE lower({0}) WHEN 'week' THEN date(substr({1}, 1, 10), '-6 days', 'weekday 1') "
            "WHEN 'quarter' THEN substr({1}, 1, 5) "
            "|| printf('%02d', (substr({1}, 6, 2) - 1) / 3 * 3 + 1) ELSE {1} END"
        )
        rest = f"substr('0000-01-01 00:00:00.000000', {length} + 1)"
        return Sql(f"(substr({start}, 1, {length}) || {rest})", unit, self.comparable(time))

    def _part(self, field: Any, time: Any) -> Sql:
        """Like `extract`, but it gives a float, and its field is a parameter."""
        fields = _PARTS.get(self._kinds.of(time), _PARTS[Kind.TIME])
        cases = " ".join(
            f"WHEN '{name}' THEN CAST({{{at}}} AS REAL)" for at, name in enumerate(fields, 1)
        )
        problem = f"here date_part knows {', '.join(fields)}, but not "
        other = guards.failure(problem, "{0}")
        moment = (
            elements.Cast(time, types.DateTime()) if self._kinds.of(time) is Kind.DATE else time
        )
        parts = (elements.Extract(name, moment) for name in fields)
        return Sql(f"CASE lower({{0}}) {cases} ELSE {other} END", field, *parts)

    def extracted(self, it: elements.Extract) -> Any:
        field, kind = it.field.lower(), self._kinds.of(it.expr)
        if kind in (Kind.INTERVAL, Kind.CLOCK):
            listed = _PARTS[kind]
            if field not in listed:
                self._kinds.refuse(
                    f"SQLite cannot extract {field} from {name_of(kind)}, only {', '.join(listed)}"
                )
        if field in FRACTIONAL_FIELDS:
            time = Sql("('1970-01-01 ' || {})", it.expr) if kind is Kind.CLOCK else it.expr
            if field == "second":
                return amount(Sql("substr({}, 18)", Sql(padded, time)))
            return Sql("decimal_mul({}, '0.000001')", self._microseconds(time))
        if field == "quarter":
            return Sql("((strftime('%m', {}) + 2) / 3)", it.expr)
        if field in ("isodow", "isoyear", "week"):
            return Sql(f"CAST(strftime('{_ISO_FIELDS[field]}', {{}}) AS INTEGER)", it.expr)
        return it

    def converted(self, it: Any, target: Kind) -> Any:
        """CAST would keep only the year, because SQLite takes these types for numbers."""
        source = self._kinds.of(it)
        if source in DATED and target in TIMES:
            return self.comparable(it)
        if source is target or is_null(it):
            return it
        if source in TIMES and target in (Kind.DATE, Kind.CLOCK):
            part = "1, 10" if target is Kind.DATE else "12"
            return Sql(f"substr({{}}, {part})", self.comparable(it))
        raise TypeError(
            f"SQLite cannot cast {name_of(source)} to {name_of(target)}. Convert the value in "
            "Python, or write type_coerce() if it already has the spelling of such a column"
        )

    def as_text(self, it: Any) -> Sql:
        """As PostgreSQL writes a time in UTC."""
        zone = " || '+00'" if self._kinds.of(it) is Kind.ZONED else ""
        return Sql(f"({_SHORTEST}{zone})", self.comparable(it))
