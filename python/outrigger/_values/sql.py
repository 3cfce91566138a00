"""Converts the values and the rows of SQL."""

from __future__ import annotations

import base64
import dataclasses
import enum
import functools
import inspect
import itertools
import math
import re
import typing
from collections.abc import Callable
from datetime import datetime, timezone
from decimal import Decimal
from types import GenericAlias
from typing import Any

import msgspec
from msgspec import inspect as info

from .._base.errors import _text_of
from .arguments import InvalidValue, check_finite, encode
from .differences import Differences, place_of
from .models import Modelled, as_stored, as_stored_whole
from .names import by_stable_names, give_stable_names
from .shapes import alternatives, by_code_names
from .survey import Survey, is_model

_SPECIAL: dict[Any, Callable[[Any], Any]] = {"int": int, "float": float, "base64": base64.b64decode}
_WITHOUT_ZONE = re.compile(r"\d{4}-\d\d-\d\d[ Tt]\d\d:\d\d:\d\d(\.\d+)?")
_NUMBER = re.compile(r"-?[0-9]+(\.[0-9]+)?")
_OF_PLAIN_JSON = (type(None), bool, int, float, str)
_BYTES = (info.BytesType, info.ByteArrayType, info.MemoryViewType)
_OF_JSON = (info.CollectionType, info.DictType, info.TupleType, info.NamedTupleType, info.StructType,
            info.DataclassType, info.TypedDictType)


class FloatWarning(UserWarning):
    """Nothing gives this warning. A program can still import it, or name it in a filter."""


@dataclasses.dataclass(frozen=True)
class Values:
    """The rules for one run of a function."""

    # A value that would arrive as another value is refused, except in a workflow that began without the edition.
    is_strict: bool = True
    is_proof: bool = False  # The run tells whether a version fits what is stored.

    # The rest differs only for an entry that each copy runs: see `_program/levels.py`.
    is_whole: bool = True  # Stored arguments have the notes of `carrier`.
    is_checked: bool = True  # The constraints of pydantic count.
    is_exact: bool = True  # A value has the fields of its declared type, and no others.
    has_exact_amounts: bool = True  # The node takes a `Decimal` as an amount, and not only as a text.
    has_older_times: bool = False  # A time has six digits after the seconds, and `Z` if it has a zone.

    @property
    def drops_nothing(self) -> bool:
        """Whether a stored field that the present types lack is an error."""
        return self.is_strict or self.is_proof

    def to_sql(self, value: Any) -> Any:
        if value is None or type(value) in (int, str, bool):
            return value
        if isinstance(value, str) and not isinstance(value, enum.Enum):
            return str.__str__(value)
        if isinstance(value, float):
            return float(value) if math.isfinite(value) else {"float": str(value)}
        if isinstance(value, (bytes, bytearray, memoryview)):
            return {"base64": base64.b64encode(value).decode()}  # pyright: ignore
        if isinstance(value, datetime):
            return self._time(value)
        if isinstance(value, Decimal) and self.has_exact_amounts:
            if not value.is_finite():
                raise InvalidValue(f"{value} is not a finite number, so it is no amount")
            return {"decimal": Decimal.__str__(value)}
        if hasattr(value, "get_secret_value"):
            return self.to_sql(value.get_secret_value())
        plain = msgspec.to_builtins(by_stable_names(value), enc_hook=as_stored_whole if self.is_strict else as_stored)
        if isinstance(plain, (list, tuple, dict)):
            check_finite(value)
            if self.is_strict:
                self._check_column(value)
            return encode(plain).decode()
        if not isinstance(plain, (int, float, str)):
            raise TypeError(f"SQL has no {type(value).__name__}: pass each value by itself, or JSON text")
        return plain

    def _check_column(self, value: Any) -> None:
        """SQL reads this JSON, so it can have no notes. Only a class with fields tells as what type it will be read."""
        if type(value) in _OF_PLAIN_JSON:
            return
        if isinstance(value, (dict, list, tuple, set, frozenset)):
            for it in [*value, *value.values()] if isinstance(value, dict) else value:
                self._check_column(it)
            return
        kind, found = type(value), Differences()
        text = encode(msgspec.to_builtins([by_stable_names(value)], enc_hook=as_stored_whole)).decode()
        try:
            [([read],)] = self.from_rows(GenericAlias(tuple, GenericAlias(list, kind)), ["value"], [(text,)])
        except (ValueError, msgspec.ValidationError) as error:
            raise TypeError(f"a {kind.__name__} could not be read from its JSON column: {_text_of(error)}") from None
        found.add(kind.__name__, value, read)
        if found.losses:
            raise TypeError(f"in a JSON column, {found.losses[0]}")
        if found.fixes:
            raise TypeError(f"a JSON column would change {place_of(found.fixes[0][0])}. It keeps no zone, no private attribute, "
                            "and nothing that a validator or __post_init__ changes again. Convert a time with "
                            "astimezone(timezone.utc), and give whatever else you need a plain field")

    def _time(self, value: datetime) -> str:
        has_zone, value = value.utcoffset() is not None, in_utc(value)
        text = value.isoformat(" ", "microseconds")
        if self.has_older_times:
            return f"{text}Z" if has_zone else text
        # Each time has one text, and the texts have the order of the times.
        return text.removesuffix(".000000") if not value.microsecond else text.removesuffix("000")

    def from_rows(self, kind: Any, columns: list[str], rows: list[tuple[Any, ...]]) -> list[Any]:
        """A class with fields takes the columns by name, a tuple in order, and any other type only one."""
        if len(columns) == 1 and all(type(row[0]) is kind for row in rows) or not rows:
            return [row[0] for row in rows]
        read = _reader if _is_hashable(kind) else _reader.__wrapped__
        return [*map(read(self, kind, tuple(columns)), rows)]


RULES = Values()
_WITHOUT_EDITION = Values(is_strict=False)


def rules_of(without_edition: bool) -> Values:
    """`without_edition`: the run belongs to a workflow that began without the edition."""
    return _WITHOUT_EDITION if without_edition else RULES


def in_utc(value: datetime) -> datetime:
    """Returns it without a zone. A time that has none counts as UTC."""
    if value.utcoffset() is None:
        return value
    try:
        return value.astimezone(timezone.utc).replace(tzinfo=None)
    except OverflowError:
        raise InvalidValue(f"{value} is out of range in UTC") from None


def rows_of(answer: dict[str, Any]) -> list[tuple[Any, ...]]:
    """Returns the rows of an answer. What ordinary arithmetic has made of amounts stays a number: a `Decimal`."""
    rows = rows_from_sql(answer["rows"])
    if not (amounts := answer.get("amounts")):
        return rows
    return [tuple(_as_decimal(value) if at in amounts else value for at, value in enumerate(row)) for row in rows]


def _as_decimal(value: Any) -> Any:
    """A column can also have words, as `coalesce(sum(amount), 'n/a')` has."""
    return Decimal(value) if type(value) is str and _NUMBER.fullmatch(value) else value


def rows_from_sql(rows: list[list[Any]]) -> list[tuple[Any, ...]]:
    if len(rows) < 2:
        return [from_sql(rows[0])] if rows else []
    has_special = dict in map(type, itertools.chain.from_iterable(rows))
    return [*map(from_sql if has_special else tuple, rows)]


def from_sql(row: list[Any]) -> tuple[Any, ...]:
    if dict not in map(type, row):
        return tuple(row)
    return tuple(_SPECIAL[min(it)](it[min(it)]) if type(it) is dict else it for it in row)  # pyright: ignore


@functools.lru_cache(maxsize=1024)
def _reader(rules: Values, kind: Any, columns: tuple[str, ...]) -> Callable[[Any], Any]:
    """Returns a function that converts a row with these columns."""
    base: Any = typing.get_origin(kind) or kind
    is_class = inspect.isclass(base)
    arrange: Callable[[Any], Any]
    if (dataclasses.is_dataclass(base) or is_class and issubclass(base, (dict, msgspec.Struct))
            or hasattr(base, "model_fields") and not getattr(base, "__pydantic_root_model__", False)):
        if len(set(columns)) < len(columns):
            raise TypeError(f"two columns have the same name: {', '.join(columns)}")
        places: Any = columns
        arrange = lambda row: dict(zip(columns, row))
    elif is_class and issubclass(base, tuple):
        order = _order(base, columns) if rules.is_exact else None
        places = range(len(columns)) if order is None else columns
        arrange = tuple if order is None else order
    elif len(columns) == 1:
        places, arrange = [None], lambda row: row[0]
    else:
        raise TypeError(f"{kind} takes one column, and the statement has {len(columns)}")
    model = Modelled(kind, "") if Survey(kind).models else None
    described = None if model else info.type_info(kind)
    if described and give_stable_names(described):
        by_columns = arrange
        arrange = lambda row: by_code_names(by_columns(row), described)
    declared = [_declared_at(kind, it) if model else Any for it in places]
    kinds = [_type_at(described, it) for it in places] if described else [*map(_type_beside_model, declared)]
    texts = [(at, read) for at, it in enumerate(kinds) if (read := _text_reader(rules, it, columns[at], declared[at]))]
    exact = [at for at, it in enumerate(kinds) if any(isinstance(one, info.DecimalType) for one in alternatives(it))]

    def convert(row: Any) -> Any:
        for at in exact:
            if type(row[at]) is float and rules.has_exact_amounts:
                raise TypeError(f"SQLite has computed or stored {columns[at]} as a float, and it is read as a Decimal. "
                                "Declare money NUMERIC, or write CAST(… AS NUMERIC) around the values")
        if texts:
            row = list(row)
            for at, read in texts:
                row[at] = read(row[at]) if type(row[at]) is str else row[at]
        return model.convert(arrange(row)) if model else msgspec.convert(arrange(row), kind, strict=False)

    return convert


def _order(kind: Any, columns: tuple[str, ...]) -> Callable[[Any], Any] | None:
    """A `NamedTuple` takes the columns by name if they name its fields. Others, such as `count(*)`, have only their order."""
    fields, names = getattr(kind, "_fields", ()), set(columns)
    defaults = getattr(kind, "_field_defaults", {})
    if not fields or len(names) < len(columns) or not (names <= {*fields} or names >= {*fields}):
        return None
    if missing := [it for it in fields if it not in names and it not in defaults]:
        raise TypeError(f"{kind.__name__} needs the column {missing[0]}")
    last = max(at for at, it in enumerate(fields) if it in names)  # msgspec adds the later defaults.
    places = [(columns.index(it) if it in names else None, it) for it in fields[:last + 1]]
    return lambda row: [defaults[it] if at is None else row[at] for at, it in places]


def _type_at(kind: Any, place: str | int | None) -> info.Type:
    """Returns the type of the column with this name or position. `None`: it is the whole value."""
    if place is None:
        return kind  # type: ignore[no-any-return]
    kinds: dict[str | int, info.Type] = dict(enumerate(getattr(kind, "item_types", ())))
    for at, field in enumerate(getattr(kind, "fields", ())):
        kinds[at] = kinds[field.encode_name] = field.type
    return kinds.get(place, getattr(kind, "value_type", getattr(kind, "item_type", info.AnyType())))


def _declared_at(kind: Any, place: str | int | None) -> Any:
    """Like `_type_at`, for a type that msgspec cannot describe."""
    if hasattr(kind, "model_fields") and place is not None:
        kind = next((it.annotation for name, it in kind.model_fields.items() if place in (name, it.alias, it.validation_alias)), Any)
    elif place is not None:
        hints, items = typing.get_type_hints(typing.get_origin(kind) or kind), typing.get_args(kind)
        items = items or tuple(hints.values())
        kind = hints.get(place, Any) if hints and isinstance(place, str) else (
            items[place] if isinstance(place, int) and place < len(items) and ... not in items
            else items[0 if ... in items else -1])
    return kind


def _type_beside_model(kind: Any) -> info.Type:
    """A model counts as an object."""
    if any(hasattr(it, "model_fields") or dataclasses.is_dataclass(it) for it in Survey(kind).models):
        return info.DictType(info.StrType(), info.AnyType())
    if any(it.__name__ == "AwareDatetime" for it in Survey(kind).models):
        return info.DateTimeType()
    try:
        return info.AnyType() if is_model(kind) else info.type_info(kind)
    except TypeError:
        return info.AnyType()


def _text_reader(rules: Values, kind: info.Type, column: str, declared: Any) -> Callable[[str], Any] | None:
    """Returns what must happen to a text before msgspec reads it as this type."""
    def with_zone(text: str) -> str:
        return f"{text}Z" if _WITHOUT_ZONE.fullmatch(text) else text

    def refuse(text: str) -> str:
        if text:  # msgspec would take it for Base64.
            raise TypeError(f"the column {column} has a text, and bytes need a blob: "
                            "read it as str, or write CAST(… AS BLOB)")
        return text

    def as_json(text: str) -> Any:
        try:
            return msgspec.json.decode(text)
        except msgspec.DecodeError as error:
            raise TypeError(f"the column {column} is read as a list or an object, but has no JSON: {error}") from None

    members = [it for it in alternatives(kind) if not isinstance(it, info.NoneType)]
    if members and all(isinstance(it, _OF_JSON) for it in members):
        prepare = _before_pydantic(declared, column) if rules.is_checked else None
        return as_json if prepare is None else lambda text: prepare(as_json(text))
    for it in members:
        if isinstance(it, info.DateTimeType) and it.tz is not False and not rules.has_older_times:
            return with_zone
        if isinstance(it, _BYTES) and rules.is_exact:
            return refuse
    return None


def _before_pydantic(kind: Any, column: str) -> Callable[[Any], Any] | None:
    """Returns what reads the JSON of a column, if the model of its row would misread what `to_sql` has written."""
    def with_base64(value: Any) -> Any:
        try:
            return msgspec.convert(value, kind, strict=False)
        except (TypeError, msgspec.ValidationError):
            return value

    if (found := Survey(kind)).records and (model := Modelled(kind, column)).is_ambiguous:
        return model.convert_stored
    return with_base64 if found.has(bytes) and not (found.models or found.constraints) else None


def _is_hashable(kind: Any) -> bool:
    """`Annotated` can hold anything."""
    try:
        hash(kind)
    except TypeError:
        return False
    return True
