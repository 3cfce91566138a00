"""Writes the values of the standard library, and secrets, as JSON that names their classes. It needs no declared type."""

from __future__ import annotations

import base64
from collections.abc import Callable
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID

_PLAIN = (type(None), bool, int, str)
_SECRETS = ("SecretStr", "SecretBytes")
_READERS: dict[str, Callable[..., Any]] = {
    "float": float, "Decimal": Decimal, "UUID": UUID, "date": date.fromisoformat, "timedelta": timedelta,
    "bytes": base64.b64decode, "dict": lambda *pairs: dict(pairs),
    "tuple": lambda *items: items, "set": lambda *items: set(items), "frozenset": lambda *items: frozenset(items),
    "datetime": lambda text, fold, zone: datetime.fromisoformat(text).replace(fold=fold, tzinfo=_read_zone(zone)),
    "time": lambda text, fold, zone: time.fromisoformat(text).replace(fold=fold, tzinfo=_read_zone(zone))}


def tagged(value: Any) -> Any:
    """Raises `TypeError` for any other class, also for a subclass."""
    kind = type(value)
    if kind in _PLAIN:
        return value
    if kind is list:
        return [*map(tagged, value)]
    return {kind.__name__: [*map(tagged, _contents(value))]}


def untagged(json: Any) -> Any:
    if type(json) is not dict:
        return [*map(untagged, json)] if type(json) is list else json
    [(name, contents)] = json.items()
    if name in _SECRETS:
        import pydantic

        return getattr(pydantic, name)(*untagged(contents))
    return _READERS[name](*untagged(contents))


def _contents(value: Any) -> Any:
    kind = type(value)
    if kind in (float, Decimal, UUID, date):
        return [str(value)]
    if kind in (datetime, time):
        zone = zone_of(value)
        if zone is None or isinstance(zone, (str, list)):
            return [value.replace(tzinfo=None).isoformat(), value.fold, zone]
        raise TypeError(f"its zone is a {type(zone).__name__}, and no ZoneInfo with a name")
    if kind is timedelta:
        return [value.days, value.seconds, value.microseconds]
    if kind is bytes:
        return [base64.b64encode(value).decode()]
    if kind is tuple:
        return value
    if kind in (set, frozenset):  # The id of an effect follows from these bytes.
        return sorted(value, key=lambda it: repr(tagged(it)))
    if kind is dict:
        return map(list, value.items())
    if kind.__name__ in _SECRETS and kind.__module__ == "pydantic.types":
        return [value.get_secret_value()]
    raise TypeError(f"a {kind.__name__} needs a declared type")


def zone_of(value: datetime | time) -> Any:
    """Returns the name of a `ZoneInfo`, or a list for a fixed offset of any library, or else the zone itself."""
    if (zone := value.tzinfo) is None:
        return None
    if type(zone).__name__ == "ZoneInfo" and (key := getattr(zone, "key", None)):
        return key
    if (offset := zone.utcoffset(None)) is None:
        return zone
    has_name = type(zone) is timezone and zone.tzname(None) != timezone(offset).tzname(None)
    return [offset, zone.tzname(None)] if has_name else [offset]


def _read_zone(zone: Any) -> Any:
    if isinstance(zone, str):
        from zoneinfo import ZoneInfo  # Slows down the start.

        return ZoneInfo(zone)
    return zone and timezone(*zone)
