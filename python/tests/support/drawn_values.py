"""Types, and values of these types, for the judge in test_judge_values.py.

`covering` and `Draw` read the same tables, so both forms of the judge get each new row.
"""

import dataclasses
import enum
import itertools
import random
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any, Literal, NamedTuple, TypedDict
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import msgspec
import pydantic
from pydantic import Field, SecretBytes, SecretStr

from outrigger import named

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
    datetime(2026, 10, 25, 2, 30, fold=1), datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=timezone.utc)]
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
    (time, [time(9), time(2, 30, fold=1), time(9, tzinfo=timezone.utc), time(9, tzinfo=BERLIN),
            time(2, 30, 0, 1, fold=1, tzinfo=BERLIN)])]
OF_PYDANTIC = [
    (SecretStr, [SecretStr("words"), SecretStr("")]), (SecretBytes, [SecretBytes(b"key")]),
    (Annotated[SecretStr, Field(min_length=12)], [SecretStr("a long password")]),
    (pydantic.AwareDatetime, [*TIMES[:2], *TIMES[3:7]]),
    (Annotated[float, pydantic.PlainSerializer(round)], [1.0, 2.5]), (pydantic.PositiveInt, [1])]
# The package may refuse the values of the next two tables.
AWKWARD_OF_PYDANTIC = [
    (pydantic.Secret[datetime], [pydantic.Secret[datetime](TIMES[0])]), (pydantic.AwareDatetime, [TIMES[2]]),
    (Annotated[int, pydantic.AfterValidator(lambda it: it + 1)], [1])]
AWKWARD = [
    (float, [float("nan"), float("inf")]), (float | None, [float("nan")]), (Decimal, [Decimal("NaN")]),
    (str, [Text("a"), "\ud800"]), (int, [Size.SMALL, True]), (date, TIMES[:1]), (Sequence[int], [(1,), [1]]),
    (dict[str, int], [OrderedDict(a=1)]), (datetime | str, ["2026-01-01T00:00:00Z", TIMES[4]]),
    (int | float, [1, 1.0]), (dict[str, Any], [{"value": 1, "outrigger.exact": {"fixes": [[["value"], 2]]}}])]


# pydantic knows no msgspec.Struct, and before Python 3.12 no TypedDict of `typing`.
WITHOUT_PYDANTIC = ("TypedDict", "struct")
WITH_PYDANTIC = ("model", "checked dataclass")


def _named_tuple(item: Drawn, _: Drawn) -> Drawn:
    row: Any = NamedTuple(f"Row{next(_numbers)}", [("a", item.kind)])
    return Drawn(row, lambda: row(item.make()))


def _by_turns(*makers: Callable[[], Any]) -> Callable[[], Any]:
    turns = itertools.cycle(makers)
    return lambda: next(turns)()


def _list(item: Drawn, _: Drawn) -> Drawn:
    return Drawn(list[item.kind], _by_turns(lambda: [item.make(), item.make()], list))


# Each gets the type of its items, and a type whose values can be keys.
CONTAINERS: dict[str, Callable[[Drawn, Drawn], Drawn]] = {
    "list": _list,
    "tuple": lambda item, key: Drawn(tuple[item.kind, key.kind], lambda: (item.make(), key.make())),
    "tuple of any length": lambda item, _: Drawn(tuple[item.kind, ...], lambda: (item.make(), item.make())),
    "dict": lambda item, key: Drawn(dict[key.kind, item.kind], lambda: {key.make(): item.make() for _ in range(2)}),
    "dict of names": lambda item, _: Drawn(dict[str, item.kind], lambda: {"b": item.make(), "a": item.make()}),
    "set": lambda _, key: Drawn(set[key.kind], lambda: {key.make(), key.make()}),
    "frozenset": lambda _, key: Drawn(frozenset[key.kind], lambda: frozenset((key.make(), key.make()))),
    "NamedTuple": _named_tuple,
    "TypedDict": lambda item, _: Drawn(TypedDict(f"Row{next(_numbers)}", {"a": item.kind}), lambda: {"a": item.make()})}
# Each gets two types.
ALTERNATIVES: dict[str, Callable[[Drawn, Drawn], Drawn]] = {
    "Any": lambda one, _: Drawn(Any, one.make),
    "optional": lambda one, _: Drawn(one.kind | Literal[None], _by_turns(one.make, lambda: None)),  # noqa: PYI061
    "union": lambda one, two: Drawn(Annotated[one.kind, ""] | two.kind, _by_turns(one.make, two.make))}

Fields = dict[str, Drawn]
Options = dict[str, Any]
Build = Callable[[Any, dict[str, Any]], Any]  # Gets the class, and the values of the fields.


def _by_keywords(kind: Any, values: dict[str, Any]) -> Any:
    return kind(**values)


def _dataclass(name: str, fields: Fields, options: Options) -> tuple[Any, Build]:
    def count(record: Any) -> None:
        record.count += 1

    more = [("count", int, 0), ("key", UUID, dataclasses.field(default_factory=uuid4))]
    kind = dataclasses.make_dataclass(name, [*((at, it.kind) for at, it in fields.items()), *more],
                                      namespace={"__post_init__": count} if options["counts"] else {})
    return named(a="former")(kind) if options.get("has_former_name") else kind, _by_keywords


def _checked_dataclass(name: str, fields: Fields, options: Options) -> tuple[Any, Build]:
    kind, build = _dataclass(name, fields, options)
    return pydantic.dataclasses.dataclass(kind), build


def _struct(name: str, fields: Fields, options: Options) -> tuple[Any, Build]:
    more = [("some_count", int, 3), ("key", UUID, msgspec.field(default_factory=uuid4))]
    return msgspec.defstruct(name, [*((at, it.kind) for at, it in fields.items()), *more], **options), _by_keywords


# The aliases for the names of the fields. In the last two, an alias is the name of another field.
_SPELLINGS: dict[str, Callable[[list[str]], list[str]]] = {
    "upper": lambda names: [name.upper() for name in names],
    "rotated": lambda names: names[1:] + names[:1],
    "shifted": lambda names: [*names[1:], "z"]}
_ALIASES: dict[str, Callable[[str], dict[str, Any]]] = {
    "alias": lambda alias: {"alias": alias},
    "for writing": lambda alias: {"serialization_alias": alias},
    "for reading": lambda alias: {"validation_alias": alias},
    "choices": lambda alias: {"validation_alias": pydantic.AliasChoices(alias, f"other_{alias}")},
    "path": lambda alias: {"validation_alias": pydantic.AliasPath(alias, 0)}}


def _model(name: str, fields: Fields, options: Options) -> tuple[Any, Build]:
    body: dict[str, Any] = {"__annotations__": {at: it.kind for at, it in fields.items()}, "__module__": __name__}
    sort, spelling = options["aliases"] or (None, "upper")
    for at, alias in zip(fields, _SPELLINGS[spelling]([*fields])):
        body[at] = Field(exclude=at == options["excluded"], **_ALIASES[sort](alias) if sort else {})

    for at, kind, default in [("key", UUID, Field(default_factory=uuid4)), ("color", Color, Color.RED),
                              ("rebate", int, Field(0, exclude=True))]:
        if options[f"has_{at}"]:
            body["__annotations__"][at] = kind
            body[at] = default
    if options["computes"]:
        body["twice"] = pydantic.computed_field(return_type=int)(lambda _: 2)
    if options["private"]:
        body["_note"] = pydantic.PrivateAttr(None)
    body["model_config"] = {"extra": options["extra"], "strict": options["strict"]}

    def build(own: Any, values: dict[str, Any]) -> Any:
        more = {at: 30 for at, has in [("rebate", options["has_rebate"]), ("more", options["extra"] == "allow")] if has}
        value = own.model_validate({**values, **more}, by_alias=False, by_name=True)
        if options["private"]:
            value._note = options["private"]
        return value

    return type(name, (pydantic.BaseModel,), body), build


class Library(NamedTuple):
    define: Callable[[str, Fields, Options], tuple[Any, Build]]
    options: dict[str, list[Any]]  # The first choice of each option is the usual one.


_FLAG = [False, True]
# A private attribute has no declared type, so it shows how the package writes each class by itself.
_PRIVATE = [*(value for kind, values in LEAVES if kind not in (Color, Size) for value in values),
            (1, [2.5]), {1, 2}, frozenset({"a"}), {1: None}, SecretStr("words"), SecretBytes(b"key")]
RECORDS = {
    "dataclass": Library(_dataclass, {"counts": _FLAG, "has_former_name": _FLAG}),
    "checked dataclass": Library(_checked_dataclass, {"counts": _FLAG}),
    "struct": Library(_struct, {
        **dict.fromkeys(["omit_defaults", "tag", "array_like", "frozen"], _FLAG),
        "rename": [None, "camel", {"a": "b", "b": "a"}]}),
    "model": Library(_model, {
        **dict.fromkeys(["has_key", "has_color", "has_rebate", "computes", "strict"], _FLAG),
        "aliases": [None, *itertools.product(_ALIASES, _SPELLINGS)], "excluded": [None, "a"],
        "private": [None, _PRIVATE], "extra": ["ignore", "forbid", "allow"]})}


def record(library: str, fields: Fields, options: Options, is_subclass: bool = False) -> Drawn:
    """`is_subclass`: each value has a subclass of the declared class."""
    usual = {option: choices[0] for option, choices in RECORDS[library].options.items()}
    kind, build = RECORDS[library].define(f"Record{next(_numbers)}", fields, usual | options)
    own = type(f"Sub{kind.__name__}", (kind,), {"__module__": __name__}) if is_subclass else kind
    return Drawn(kind, lambda: build(own, {name: field.make() for name, field in fields.items()}))


class Input(NamedTuple):
    name: str
    kind: Any
    values: list[Any]
    may_be_refused: bool = True
    fits_a_column: bool = False  # A column holds plain JSON for SQL, and must refuse what needs more, such as a zone or -0.
    takes_each_way: bool = True  # Otherwise the inputs take turns at the ways.


def _in_order(kind: Any, values: list[Any]) -> Drawn:
    return Drawn(kind, itertools.cycle(values).__next__)


def covering() -> Iterator[Input]:
    """Gives each value of each type, each container, and each option of each record."""
    def two_of(name: str, drawn: Drawn, **promises: bool) -> Input:
        return Input(name, drawn.kind, [drawn.make(), drawn.make()], False, False, False)._replace(**promises)

    for table in LEAVES, OF_PYDANTIC, AWKWARD, AWKWARD_OF_PYDANTIC:
        for kind, values in table:
            yield Input(str(kind), kind, values, may_be_refused=table in (AWKWARD, AWKWARD_OF_PYDANTIC),
                        fits_a_column=table is LEAVES and kind not in (datetime, time, Decimal),
                        takes_each_way=kind in (datetime, Decimal, bytes, SecretStr))

    # pydantic would make a secret of this value.
    yield Input("optional secret", pydantic.Secret[datetime] | Literal[None], [None])  # noqa: PYI061

    # JSON alone does not keep these times, so the package must find their place in each container.
    folded = _in_order(datetime, [TIMES[1], TIMES[0]])
    number = _in_order(int, [2**63, -1])
    for name, contain in (CONTAINERS | ALTERNATIVES).items():
        yield two_of(name, contain(folded, number if name == "union" else folded), may_be_refused=name == "Any")
    keys = {f"key{at}": CONTAINERS["dict"](number, _in_order(*row)) for at, row in enumerate(KEYS)}
    yield two_of("each type of keys", record("dataclass", keys, {}))

    fields = {"a": _in_order(Decimal, [Decimal("1.10"), Decimal(-2)]), "b": number}
    for name, library in RECORDS.items():
        yield two_of(name, record(name, fields, {}), fits_a_column=True)
        yield two_of(f"{name} with a time", record(name, fields | {"c": folded}, {}), takes_each_way=True)
        if "private" in library.options:
            yield two_of("private object", record(name, fields, {"private": Text("a")}), may_be_refused=True)
        yield two_of(f"subclass of a {name}", record(name, fields, {}, is_subclass=True), may_be_refused=True)
        for option, choices in library.options.items():
            for choice in choices[1:]:
                # What the package notes about the time must not get in the way of what it notes about the option.
                for own in fields, fields | {"c": folded}:
                    yield two_of(f"{name} of {[*own]} with {option}={choice!r:.40}", record(name, own, {option: choice}))


class Draw:
    def __init__(self, seed: str) -> None:
        self._random = random.Random(seed)
        self._has_models = self._random.random() < 0.5

    def any(self, depth: int = 2) -> Drawn:
        if depth == 0 or self._sometimes(0.15):
            return self._leaf(AWKWARD if self._sometimes(0.08) else
                              OF_PYDANTIC + AWKWARD_OF_PYDANTIC if self._has_models and self._sometimes(0.3) else LEAVES)
        return self._random.choice([self._container, self._container, self._other, *[self._record] * 3])(depth - 1)

    def _sometimes(self, share: float = 0.25) -> bool:
        return self._random.random() < share

    def _name_in(self, table: dict[str, Any]) -> str:
        unfit = WITHOUT_PYDANTIC if self._has_models else WITH_PYDANTIC
        return self._random.choice([name for name in table if name not in unfit])

    def _leaf(self, table: list[tuple[Any, list[Any]]]) -> Drawn:
        kind, values = self._random.choice(table)
        return Drawn(kind, lambda: self._random.choice(values))

    def _container(self, depth: int) -> Drawn:
        return CONTAINERS[self._name_in(CONTAINERS)](self.any(depth), self._leaf(KEYS))

    def _other(self, depth: int) -> Drawn:
        return ALTERNATIVES[self._name_in(ALTERNATIVES)](self.any(depth), self.any(depth))

    def _record(self, depth: int) -> Drawn:
        library = self._name_in(RECORDS)
        fields = {name: self.any(depth) for name in "abc"[:self._random.randint(1, 3)]}
        options = {option: self._random.choice(choices) for option, choices in RECORDS[library].options.items()
                   if self._sometimes(0.4)}
        return record(library, fields, options, is_subclass=self._sometimes(0.04))
