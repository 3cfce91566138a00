"""Draws types, and values of these types, for the judge in test_judge_values.py."""

import dataclasses
import enum
import itertools
import random
from collections import OrderedDict
from collections.abc import Callable, Sequence
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any, Literal, NamedTuple, TypedDict
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import msgspec
import pydantic
from pydantic import Field, SecretBytes, SecretStr

BERLIN = ZoneInfo("Europe/Berlin")
_numbers = itertools.count()


class Drawn(NamedTuple):
    kind: Any
    make: Callable[[], Any]


class Color(enum.Enum):
    RED = "red"
    BLUE = "blue"


class Size(enum.IntEnum):
    SMALL = 1


class Text(str):
    __slots__ = ()


TIMES = [
    datetime(2026, 3, 25, 9, tzinfo=BERLIN), datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=BERLIN),
    datetime(1880, 1, 1, tzinfo=BERLIN), datetime(2026, 1, 1, tzinfo=ZoneInfo("UTC")),
    datetime(2026, 1, 1, 0, 0, 0, 1, timezone.utc), datetime(2026, 1, 1, tzinfo=timezone(timedelta(hours=-3.5))),
    datetime(2026, 1, 1, tzinfo=timezone(timedelta(hours=1), "CET")), datetime(1, 1, 1),
    datetime(2026, 10, 25, 2, 30, fold=1)]
# Each of them can be in a set, and be a key.
KEYS: list[tuple[Any, list[Any]]] = [
    (int, [0, -1, 7, 2**53 + 1, 2**63, -2**70, 10**40]),
    (str, ["", "ann", " ü\n\0😀", "**********", "null", "2026-01-01", '"outrigger.exact":']),
    (datetime, TIMES), (date, [date(2026, 2, 1), date.max]), (UUID, [UUID(int=7)]), (Color, [*Color]),
    (Decimal, [*map(Decimal, ["1.10", "-0", "0E-30", "1E+40", "0.1234567890123456789012345678901234567890"])])]
LEAVES = [
    *KEYS, (bool, [True, False]), (Size, [*Size]), (Literal["a", 1], ["a", 1]),
    (float, [0.0, -0.0, 1.0, 0.1, 5e-324, 1.7976931348623157e308, 1e22]),
    (bytes, [b"", b"abcd", b"\0\xff"]), (timedelta, [timedelta(0), timedelta(-400, 1, 1), timedelta.max]),
    (time, [time(9), time(2, 30, fold=1), time(9, tzinfo=timezone.utc), time(9, tzinfo=BERLIN)])]
OF_PYDANTIC = [
    (SecretStr, [SecretStr("words"), SecretStr("")]), (SecretBytes, [SecretBytes(b"key")]),
    (Annotated[SecretStr, Field(min_length=12)], [SecretStr("a long password")]),
    (pydantic.Secret[datetime], [pydantic.Secret[datetime](TIMES[0])]), (pydantic.AwareDatetime, TIMES[:7]),
    (Annotated[float, pydantic.PlainSerializer(round)], [1.0, 2.5]), (pydantic.PositiveInt, [1]),
    (Annotated[int, pydantic.AfterValidator(lambda it: it + 1)], [1])]
AWKWARD = [
    (float, [float("nan"), float("inf")]), (float | None, [float("nan")]), (Decimal, [Decimal("NaN")]),
    (str, [Text("a"), "\ud800"]), (int, [Size.SMALL, True]), (date, TIMES[:1]), (Sequence[int], [(1,), [1]]),
    (dict[str, int], [OrderedDict(a=1)]), (datetime | str, ["2026-01-01T00:00:00Z", TIMES[4]]),
    (int | float, [1, 1.0]), (dict[str, Any], [{"value": 1, "outrigger.exact": {"fixes": [[["value"], 2]]}}])]


class Draw:
    def __init__(self, seed: str) -> None:
        self._random = random.Random(seed)
        self._has_models = self._random.random() < 0.5  # pydantic knows no msgspec.Struct.

    def any(self, depth: int = 2) -> Drawn:
        if depth == 0 or self._sometimes(0.15):
            return self._leaf(AWKWARD if self._sometimes(0.08) else
                              OF_PYDANTIC if self._has_models and self._sometimes(0.3) else LEAVES)
        return self._random.choice([self._container, self._container, self._other, *[self.record] * 3])(depth - 1)

    def record(self, depth: int = 1) -> Drawn:
        fields = {name: self.any(depth) for name in "abc"[:self._random.randint(1, 3)]}
        define = self._random.choice([self._dataclass, *[self._model if self._has_models else self._struct] * 2])
        kind, build = define(f"Record{next(_numbers)}", fields)
        own = type(f"Sub{kind.__name__}", (kind,), {"__module__": __name__}) if self._sometimes(0.04) else kind
        return Drawn(kind, lambda: build(own, {name: it.make() for name, it in fields.items()}))

    def _sometimes(self, share: float = 0.25) -> bool:
        return self._random.random() < share

    def _leaf(self, table: list[tuple[Any, list[Any]]]) -> Drawn:
        kind, values = self._random.choice(table)
        return Drawn(kind, lambda: self._random.choice(values))

    def _container(self, depth: int) -> Drawn:
        (kind, make), key, name = self.any(depth), self._leaf(KEYS), f"Row{next(_numbers)}"
        row: Any = NamedTuple(name, [("a", kind)])
        return self._random.choice([
            Drawn(list[kind], lambda: [make() for _ in range(self._random.randint(0, 2))]),
            Drawn(tuple[kind, key.kind], lambda: (make(), key.make())),
            Drawn(dict[key.kind, kind], lambda: {key.make(): make(), key.make(): make()}),
            Drawn(frozenset[key.kind], lambda: frozenset((key.make(), key.make()))),
            Drawn(row, lambda: row(make())),
            *[Drawn(TypedDict(name, {"a": kind}), lambda: {"a": make()})] * (not self._has_models)])

    def _other(self, depth: int) -> Drawn:
        one, two = self.any(depth), self.any(depth)
        return self._random.choice([
            Drawn(Any, one.make), Drawn(one.kind | Literal[None], lambda: self._random.choice([None, one.make()])),  # noqa: PYI061
            Drawn(Annotated[one.kind, ""] | two.kind, lambda: self._random.choice([one, two]).make())])

    def _dataclass(self, name: str, fields: dict[str, Drawn]) -> tuple[Any, Any]:
        def count(it: Any) -> None:
            it.count += 1

        more = [("count", int, 0), ("key", UUID, dataclasses.field(default_factory=uuid4))]
        kind = dataclasses.make_dataclass(name, [*((at, it.kind) for at, it in fields.items()), *more],
                                          namespace={"__post_init__": count} if self._sometimes() else {})
        is_checked = self._has_models and self._sometimes(0.4)
        return pydantic.dataclasses.dataclass(kind) if is_checked else kind, lambda own, values: own(**values)

    def _struct(self, name: str, fields: dict[str, Drawn]) -> tuple[Any, Any]:
        options = {it: self._sometimes() for it in ("omit_defaults", "tag", "array_like", "frozen")}
        more = [("some_count", int, 3), ("key", UUID, msgspec.field(default_factory=uuid4))]
        kind = msgspec.defstruct(name, [*((at, it.kind) for at, it in fields.items()), *more],
                                 rename=self._random.choice([None, "camel", {"a": "b", "b": "a"}]), **options)
        return kind, lambda own, values: own(**values)

    def _model(self, name: str, fields: dict[str, Drawn]) -> tuple[Any, Any]:
        names, choose = [*fields], self._random.choice
        sort = choose([None, None, "alias", "validation_alias", "serialization_alias"])
        aliases = choose([[it.upper() for it in names], names[1:] + names[:1], [*names[1:], "z"]])
        body: dict[str, Any] = {"__annotations__": {at: it.kind for at, it in fields.items()}, "__module__": __name__}
        for at, alias in zip(names, aliases):
            if sort == "validation_alias":
                alias = choose([alias, pydantic.AliasChoices(alias, f"other_{at}"), pydantic.AliasPath(alias, 0)])
            body[at] = Field(exclude=self._sometimes(0.15), **{sort: alias} if sort else {})
        for at, kind, default in [("key", UUID, Field(default_factory=uuid4)), ("color", Color, Color.RED),
                                  ("rebate", int, Field(0, exclude=True))]:
            if self._sometimes():
                body["__annotations__"][at], body[at] = kind, default
        if self._sometimes():
            body["twice"] = pydantic.computed_field(return_type=int)(lambda _: 2)
        private = self._leaf(LEAVES) if self._sometimes(0.2) else None
        if private:
            body["_note"] = pydantic.PrivateAttr(None)
        extra = choose(["ignore", "ignore", "forbid", "allow"])
        body["model_config"] = {"extra": extra, "strict": self._sometimes(0.1)}

        def build(own: Any, values: dict[str, Any]) -> Any:
            more = {at: 30 for at, has in [("rebate", "rebate" in own.model_fields), ("more", extra == "allow")] if has}
            value = own.model_validate({**values, **more}, by_alias=False, by_name=True)
            if private:
                value._note = private.make()
            return value

        return type(name, (pydantic.BaseModel,), body), build
