"""Results, arguments and rows follow their declared types. Needs `outrigger` on the path."""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any, NamedTuple

import msgspec
import pytest
from outrigger._program import app as _app
from outrigger._values import arguments as _types

from outrigger import App, Reader, Sandbox, Transaction

app = App("test", {"t": "CREATE TABLE t (v)"})
Read = Callable[[Any, str], Any]
NOON = datetime(2026, 2, 1, 12, tzinfo=timezone.utc)
NOON_WITHOUT_ZONE = NOON.replace(tzinfo=None)


@dataclass
class User:
    name: str


@dataclass
class StoredUser(User):
    hash: str = "secret"


@dataclass
class Profile:
    name: str
    currency: str = "EUR"
    key: object = field(default_factory=object)


@dataclass
class Careless:
    count: int = None  # type: ignore[assignment]


@dataclass
class Taxed:
    cents: int

    def __post_init__(self) -> None:
        self.cents += 19


class Guest(msgspec.Struct, tag=True, rename="camel", omit_defaults=True):
    invited_by: User
    seats: int = 1


class Host(msgspec.Struct, tag=True):
    pass


class Short(msgspec.Struct, array_like=True):
    user: User


class Long(Short):
    hash: str


class Transfer(NamedTuple):
    payer: int
    payee: int
    note: str = "none"
    data: bytes = b""


@dataclass
class Visit:
    at: datetime | None
    wall_clock: Annotated[datetime, msgspec.Meta(tz=False)]
    text: str


ANN = StoredUser("ann")
reads: list[Callable[[Reader], None]] = []


@app.query
def read(db: Reader) -> None:
    reads.pop()(db)


@app.timer
def greet(tx: Transaction, user: User) -> None:
    pass


@app.command
def sign_up(tx: Transaction) -> User:
    tx.after(timedelta(days=1), greet, ANN)
    tx.sql("INSERT INTO t VALUES (?)", tx.one(Transfer, "SELECT 2 AS payee, 1 AS payer").payer)
    return ANN


@pytest.fixture(scope="module")
def row() -> Iterator[Read]:
    """Returns the columns as this type."""
    def select(kind: Any, columns: str) -> Any:
        found: list[Any] = []
        reads.append(lambda db: found.append(db.one(kind, f"SELECT {columns}")))
        box.query(read)
        return found[0]

    with Sandbox(app) as box:
        yield select


def written(kind: Any, value: Any) -> str:
    def function() -> None:
        pass

    function.__annotations__["return"] = kind
    return _types.Function(function, 0).write_result(value).decode()


@pytest.mark.parametrize(("kind", "value", "expected"), [
    (User, ANN, '{"name":"ann"}'),
    (User | None, {"hash": "secret", "name": "ann"}, '{"name":"ann"}'),
    (dict[str, list[User]], {"a": [ANN]}, '{"a":[{"name":"ann"}]}'),
    (tuple[int, Annotated[User, msgspec.Meta(title="a")]], (1, ANN), '[1,{"name":"ann"}]'),
    (Host | Guest, Guest(ANN), '{"type":"Guest","invitedBy":{"name":"ann"}}'),
    (Short, Long(ANN, "secret"), '[{"name":"ann"}]'),
    (Profile, {"name": "ann"}, '{"name":"ann","currency":"EUR"}'),
    (Careless, {"hash": "secret"}, "{}"),
    (tuple[Taxed, User], (Taxed(100), ANN), '[{"cents":119},{"name":"ann"}]'),
])
def test_result_has_the_fields_of_its_declared_type(kind: Any, value: Any, expected: str) -> None:
    assert written(kind, value) == expected


@pytest.mark.parametrize(("kind", "value"), [
    (list[float], [1, 2.5]),
    (list[Decimal], [1, "1.10"]),
    (StoredUser, {"hash": "secret", "name": "ann"}),
    (dict[datetime, int], {"2026-01-01 00:00:00+00:00": 1}),
    (Transfer, (1, 2)),
    (dict[str, Any], {"user": ANN}),
    (Any, ANN),
])
def test_result_that_has_its_fields_keeps_its_bytes(kind: Any, value: Any) -> None:
    assert written(kind, value) == msgspec.json.encode(value).decode()


@pytest.mark.parametrize(("level", "user", "payer"), [
    ({}, {"name": "ann", "hash": "secret"}, 2),
    ({"level": 8}, {"name": "ann"}, 1),
])
def test_entry_of_an_earlier_level_writes_and_answers_what_it_did_then(
    level: dict[str, Any], user: dict[str, str], payer: int
) -> None:
    def ask(what: dict[str, Any]) -> Any:
        asked.append(json.loads(msgspec.json.encode(what)))
        return {"value": "1-0", "columns": ["payee", "payer"], "rows": [[2, 1]]}

    asked: list[Any] = []
    request = _app.Request(kind="command", name="sign_up", **level)
    assert json.loads(app._call(request, ask)) == user
    assert (asked[0]["args"], asked[2]["values"][0]) == ({"user": user}, payer)


def test_node_names_the_level() -> None:
    with Sandbox(app) as box, pytest.raises(TypeError, match="would arrive as User"):
        box.call(sign_up)


@pytest.mark.parametrize(("kind", "columns", "expected"), [
    (Transfer, "2 AS payee, 1 AS payer", Transfer(1, 2)),
    (Transfer, "x'ff' AS data, 2 AS payee, 1 AS payer", Transfer(1, 2, "none", b"\xff")),
    (Transfer, "0 AS id, '' AS data, 'a' AS note, 2 AS payee, 1 AS payer", Transfer(1, 2, "a")),
    (Transfer, "count(*), 2 AS payer", Transfer(1, 2)),
    (Transfer, "1 AS payer, 2 AS payer", Transfer(1, 2)),
    (bytes | None, "NULL", None),
    (datetime, "'2026-02-01 12:00:00'", NOON),
    (tuple[datetime, ...], "'2026-02-01T13:00:00+01:00', '2026-02-01 12:00:00.000'", (NOON, NOON)),
    (Annotated[datetime, msgspec.Meta(tz=True), []], "'2026-02-01 12:00:00'", NOON),
    (Visit, "at AS text, at, at AS wall_clock FROM (SELECT '2026-02-01 12:00:00' AS at)",
     Visit(NOON, NOON_WITHOUT_ZONE, "2026-02-01 12:00:00")),
])
def test_row_is_read_as_its_type_says(row: Read, kind: Any, columns: str, expected: Any) -> None:
    assert row(kind, columns) == expected


@pytest.mark.parametrize(("kind", "columns", "error"), [
    (bytes, "'cafe' AS hash", "column hash has a text, and bytes need a blob"),
    (dict[str, bytearray], "'cafe' AS hash", "column hash has a text"),
    (Transfer, "1, 2, '', 'cafe' AS hash", "column hash has a text"),
    (Transfer, "2 AS payee, 'a' AS note", "Transfer needs the column payer"),
])
def test_row_that_would_be_misread_is_an_error(row: Read, kind: Any, columns: str, error: str) -> None:
    with pytest.raises(TypeError, match=error):
        row(kind, columns)


def test_texts_of_times_have_the_order_of_the_times() -> None:
    times = [NOON_WITHOUT_ZONE, *(NOON.replace(microsecond=it) for it in (1, 1000, 1001, 500_000))]
    with Sandbox(app) as box:
        [texts] = box.sql("SELECT ?, ?, ?, ?, ?", *times)
    assert [it[17:] for it in sorted(texts)] == ["00", "00.000001", "00.001", "00.001001", "00.500"]


class Limit(msgspec.Struct):
    raw: msgspec.Raw
    most: float | None = float("inf")


def test_numbers_keep_their_digits_and_json_gets_no_default_that_it_lacks() -> None:
    value = {"raw": msgspec.Raw(b"[0.10000000000000000001,1e999]"), "secret": 1}
    assert written(Limit, value) == '{"raw":[0.10000000000000000001,1e999]}'
