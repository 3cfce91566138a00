"""pydantic's models and constraints, and the warnings about floats. Needs `outrigger` on the path."""

import dataclasses
import json
import subprocess
import sys
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Annotated, Any, Literal, TypedDict

import annotated_types
import msgspec
import pydantic
import pytest
from outrigger._values.arguments import describe
from outrigger._values.models import as_stored
from pydantic import BaseModel, Field, PositiveInt, SecretStr, StringConstraints, field_validator

from outrigger import (
    App,
    Effect,
    InvalidArguments,
    InvalidValue,
    Outcome,
    Reader,
    Sandbox,
    Transaction,
)

TABLES = {"1": """CREATE TABLE people (name TEXT, born TEXT, tags TEXT, home TEXT);
                  CREATE TABLE prices (plain TEXT, exact TEXT COLLATE decimal); INSERT INTO prices VALUES ('9.99', '9.99')"""}


class Home(BaseModel):
    city: str = Field(min_length=1)


class Person(BaseModel):
    name: str = Field(alias="fullName")
    born: datetime | None = None
    tags: list[str] = []
    home: Home | None = None

    @field_validator("name")
    @classmethod
    def is_no_admin(cls, name: str) -> str:
        if name == "admin":
            raise ValueError("this name is taken")
        return name


class Account(Person):
    password: SecretStr


class Cat(BaseModel):
    kind: Literal["cat"] = "cat"


class Dog(BaseModel):
    kind: Literal["dog"] = "dog"


@dataclasses.dataclass
class Line:
    count: PositiveInt


class Basket(TypedDict):
    lines: list[Line]


class Packed(msgspec.Struct):
    count: PositiveInt


def sandbox(*functions: Callable[..., Any]) -> Sandbox:
    app = App("test", TABLES)
    for function in functions:
        app.command(function)
    return Sandbox(app)


def test_model_is_an_argument_a_row_and_a_result() -> None:
    def add(tx: Transaction, people: list[Person]) -> list[Person]:
        assert tx.executemany("INSERT INTO people VALUES (:name, :born, :tags, :home)", people) == 2
        return tx.all(Person, "SELECT * FROM people")

    ann = Person(fullName="ann", born=datetime(2000, 1, 1, tzinfo=timezone.utc), home=Home(city="Oslo"))
    ann.tags.append("changed in place")
    with sandbox(add) as box:
        assert [it.model_dump() for it in box.call(add, [ann, Person(fullName="bob")])] == [
            ann.model_dump(), Person(fullName="bob").model_dump()]
        assert box.sql("SELECT home ->> 'city', tags FROM people") == [("Oslo", '["changed in place"]'), (None, "[]")]


@pytest.mark.parametrize(("person", "error"), [
    ({"fullName": "admin"}, r"person.fullName: .*this name is taken"),
    ({"fullName": "ann", "home": {"city": ""}}, r"person.home.city: .*at least 1"),
    ({}, "required"),
])
def test_invalid_model_is_refused(person: Any, error: str) -> None:
    def add(tx: Transaction, person: Person) -> None: ...

    with sandbox(add) as box, pytest.raises(InvalidArguments, match=error):
        box.call(add, person)


def test_argument_keeps_its_secret_its_unset_fields_and_its_member_of_a_union() -> None:
    def take(tx: Transaction, account: Account, pet: Annotated[Cat | Dog, Field(discriminator="kind")],
             home: Home | None = None) -> list[str]:
        return [account.password.get_secret_value(), type(pet).__name__, str(home), *sorted(account.model_fields_set)]

    with sandbox(take) as box:
        told = box.call(take, Account(fullName="ann", password="s3cret", born=None), Dog())
    assert told == ["s3cret", "Dog", "None", "born", "name", "password"]


def test_result_has_only_its_declared_fields_and_fits_them() -> None:
    def get(tx: Transaction) -> Person:
        return Account(fullName="ann", password="s3cret")

    def wrong(tx: Transaction) -> Home:
        return {"city": ""}

    assert json.loads(describe(get).write_result(get(None))) == {"fullName": "ann", "born": None, "tags": [], "home": None}
    with sandbox(wrong) as box, pytest.raises(TypeError, match="result.city"):
        box.call(wrong)


def test_nan_in_a_model_is_refused() -> None:
    class Point(BaseModel):
        x: float | None

    def take(tx: Transaction, point: Point) -> None: ...

    with pytest.raises(InvalidValue):
        describe(take).read_args(b'{"point": {"x": "NaN"}}')
    with pytest.raises(InvalidValue):
        describe(take).write_args((Point(x=float("nan")),), {})


def test_timers_effects_and_outcomes_take_models() -> None:
    app = App("test", TABLES)

    @app.effect
    def find(effect: Effect, person: Person) -> Home: ...

    @app.outcome(find)
    def found(tx: Transaction, outcome: Outcome[Home], person: Person) -> None:
        tx.sql("INSERT INTO people (name, home) VALUES (?, ?)", person.name, outcome.result)

    @app.command
    def begin(tx: Transaction, person: Person, now: bool = False) -> None:
        tx.effect(find, person) if now else tx.after(timedelta(seconds=1), begin, person, True)

    with Sandbox(app) as box:
        box.call(begin, Person(fullName="ann"))
        box.advance(timedelta(seconds=1))
        box.finish(box.effects[0], Home(city="Oslo"))
        assert box.sql("SELECT name, home FROM people") == [("ann", '{"city":"Oslo"}')]


def test_constraints_are_checked_wherever_they_stand() -> None:
    def take(tx: Transaction, count: PositiveInt = 1, basket: Basket | None = None, limit: int = Field(5, le=9),
             packed: Packed | None = None, prices: dict[str, tuple[PositiveInt, ...]] | None = None,
             code: Annotated[str, StringConstraints(to_upper=True), msgspec.Meta(max_length=2)] = "") -> str:
        return f"{count} {basket} {limit} {code}"

    with sandbox(take) as box:
        assert box.call(take, basket={"lines": [Line(2)]}, code="no") == "1 {'lines': [Line(count=2)]} 5 NO"
        for wrong in ({"count": -5}, {"count": "5"}, {"basket": {"lines": [Line(0)]}}, {"limit": 10}, {"code": "abc"},
                      {"packed": Packed(0)}, {"prices": {"tea": (1, 0)}}):
            with pytest.raises(InvalidArguments, match=min(wrong)):
                box.call(take, **wrong)
    # Below level 9, an entry must run as it did in earlier releases.
    assert describe(take, 1, False).read_args(b'{"count": -5}')["count"] == -5


@pytest.mark.parametrize("kind", [
    Annotated[datetime, annotated_types.Timezone(None)], Annotated[list[Home], msgspec.Meta(max_length=2)]])
def test_constraint_that_nothing_checks_stops_a_new_program(kind: Any) -> None:
    def take(tx: Transaction, value: kind) -> None: ...

    with pytest.raises(TypeError, match=r"take, value: .* check"):
        sandbox(take)


def arrives(kind: Any, value: Any) -> Any:
    def take(tx: Transaction, it: kind) -> None: ...

    return describe(take).read_args(describe(take).write_args((value,), {}))["it"]


def returns(kind: Any, value: Any) -> tuple[Any, Any]:
    """Returns the JSON of a result, and what a client reads from it."""
    def give(tx: Transaction) -> kind: ...

    text = describe(give).write_result(value)
    return json.loads(text), describe(give).read_result(text)


def test_dataclass_with_a_constraint_is_built_once_and_keeps_its_json() -> None:
    """Found by review: pydantic built it again, and read its bytes as UTF-8."""
    @dataclasses.dataclass
    class Price:
        euros: PositiveInt
        note: str = None
        count: PositiveInt = 0

        def __post_init__(self) -> None:
            self.euros *= 100

    @pydantic.dataclasses.dataclass
    class File:
        content: bytes
        copies: PositiveInt

    assert dataclasses.astuple(arrives(Price, {"euros": 1})) == (100, None, 0)
    assert arrives(File, {"content": "aGk=", "copies": 1}).content == b"hi"
    with pytest.raises(msgspec.ValidationError, match="copies"):
        arrives(File, {"content": "", "copies": 0})


def test_argument_arrives_unchanged_or_is_an_error() -> None:
    class User(BaseModel):
        role: str = "user"
        note: str | None = Field(None, exclude=True)

    class Admin(User):
        role: str = "admin"

    class Guest(BaseModel):
        role: str = "guest"

    assert arrives(User, Admin()).role == "admin"
    assert arrives(pydantic.JsonValue, {"a": [1]}) == {"a": [1]}
    for kind, value in [(User, User(note="lost")), (User | Guest, Guest())]:
        with pytest.raises(TypeError, match="another value"):
            arrives(kind, value)


def test_client_reads_aliases_and_computed_fields_and_gets_nothing_undeclared() -> None:
    class Public(BaseModel, extra="forbid"):
        user_id: int = Field(0, serialization_alias="userId")

        @pydantic.computed_field
        def twice(self) -> int:
            return 2 * self.user_id

    @dataclasses.dataclass
    class Page:
        homes: list[Home]

    value = {"a": [Public(user_id=7)]}
    assert returns(dict[str, list[Public] | None], value) == ({"a": [{"userId": 7, "twice": 14}]}, value)
    assert returns(Page, Page([{"city": "Oslo", "password": "s3cret"}]))[0] == {"homes": [{"city": "Oslo"}]}


def test_secret_is_stored_as_it_is() -> None:
    def store(tx: Transaction, account: Account) -> list[str]:
        [(password, whole)] = tx.sql("SELECT ?, ?", account.password, account)
        return [password, tx.one(tuple[Account], "SELECT ?", whole)[0].password.get_secret_value()]

    with sandbox(store) as box:
        assert box.call(store, Account(fullName="ann", password="s3cret")) == ["s3cret"] * 2


def test_secret_with_its_own_mask_and_stars_in_a_text_are_stored_as_they_are() -> None:
    class Card(pydantic.Secret[str]):
        def _display(self) -> str:
            return "****" + self.get_secret_value()[-4:]

    class Wallet(BaseModel, ser_json_bytes="base64", val_json_bytes="base64"):
        cards: list[Card] = []
        key: pydantic.SecretBytes | None = None
        note: str = "**********"
        picture: bytes = b"abcd"

    for wallet in (Wallet(), Wallet(cards=["4111111111111111"], key=b"abcd")):
        assert Wallet.model_validate_json(json.dumps(as_stored(wallet))) == wallet


def test_validator_may_change_a_plain_value() -> None:
    class Tidy(BaseModel, str_strip_whitespace=True):
        name: str

    assert arrives(Tidy, {"name": " ann "}).name == "ann"


def test_description_of_the_routes_has_the_schemas_of_models() -> None:
    app = App("test", TABLES)

    @app.query
    def find(db: Reader, home: Home, like: Person | None = None) -> list[Person]: ...

    schemas = app._declare()["schemas"]
    assert schemas["find_arguments"]["required"] == ["home"]
    assert schemas["find_arguments"]["properties"]["home"]["properties"]["city"]["minLength"] == 1
    assert "fullName" in schemas["Person"]["properties"]


def test_program_without_models_does_not_load_pydantic() -> None:
    shop = Path(__file__).parents[2] / "examples/shop"
    code = "import sys, shop; shop.app._declare(); assert not {'pydantic', 'sqlalchemy'} & {*sys.modules}"
    subprocess.run([sys.executable, "-c", code], cwd=shop, check=True)


def test_check_shows_the_warning_of_a_command_once(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text("""if True:
        from outrigger import App

        app = App("a", {"1": "CREATE TABLE t (day TEXT)"})

        @app.command
        def clear(tx):
            tx.sql("DELETE FROM t WHERE day = $1::text", "monday")

        app.run()""")
    (tmp_path / "commands").write_text("clear\nclear")
    told = subprocess.check_output(["outrigger", "check", "--commands=commands", "--", sys.executable, "app.py"], cwd=tmp_path, text=True)
    assert told.count("a cast of a parameter") == 1, told
