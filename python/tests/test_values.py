"""Values between a program's own functions: what the judge does not draw. Needs `outrigger` on the path."""

import dataclasses
import json
import re
import threading
from collections.abc import Callable
from datetime import datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any
from uuid import UUID, uuid4

import msgspec
import pydantic
import pytest
from outrigger._functions.flow import Journal
from outrigger._program.app import Request
from pydantic import BaseModel, Field, SecretStr
from support.drawn_values import BERLIN, Color
from support.without_edition import WithoutEdition

from outrigger import App, Effect, Flow, InvalidArguments, Refused, Sandbox, Transaction

DAY = timedelta(days=1)
LESSON = datetime(2026, 3, 25, 9, tzinfo=BERLIN)
BOTH_RULES = pytest.mark.parametrize("sandbox", [Sandbox, WithoutEdition])


class Login(BaseModel):
    password: SecretStr
    rebate: int = Field(0, exclude=True)


class Swapped(BaseModel):
    a: int = Field(alias="b")
    b: int = Field(alias="a")


class Shifted(BaseModel):
    name: str = Field("", alias="title")
    title: str = Field("", alias="heading")


@dataclasses.dataclass
class Charge:
    cents: int
    ref: UUID = dataclasses.field(default_factory=uuid4)


class NoSeat(Refused):
    color: Color

    def __init__(self, seat: int, charge: Charge) -> None:
        self.seat, self.charge, self.color, self.lock = seat, charge, Color.RED, threading.Lock()
        self.until, self.log = (LESSON, Decimal("1.10")), "x" * 300_000

    def __str__(self) -> str:
        return f"seat {self.seat} is taken, {len(self.log)}"


def app_of(**functions: list[Callable[..., Any]]) -> App:
    app = App("test", {"1": "CREATE TABLE t (v TEXT)"})
    app.command(run)
    for decorator, some in functions.items():
        for it in some:
            getattr(app, decorator)(it)
    return app


_actions: list[Callable[[Transaction], Any]] = []


def run(tx: Transaction) -> None:
    _actions.append(_actions.pop()(tx))


def within(box: Sandbox, action: Callable[[Transaction], Any]) -> Any:
    """Calls the function in a command."""
    _actions[:] = [action]
    box.call(run)
    return _actions.pop()


def stored(kind: Any, value: Any, without_edition: bool = False) -> str:
    """Returns the arguments of an effect as the node gets them."""
    def post(effect: Effect, it: kind, tries: int = 3) -> None: ...

    def ask(request: dict[str, Any]) -> Any:
        return {"value": bytes(request["args"]).decode()}

    _actions[:] = [lambda tx: tx.effect(post, value)]
    app_of(effect=[post])._call(Request(kind="step", name="run", level=14, without_edition=without_edition), ask)
    return _actions.pop()


@BOTH_RULES
def test_example_of_the_manual_gets_its_password_and_its_hour(sandbox: type[Sandbox]) -> None:
    page = (Path(__file__).parents[2] / "docs/write/values.md").read_text()
    code, _ = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    names: dict[str, Any] = {**globals(), "app": app_of()}
    exec(code, names)  # noqa: S102
    with sandbox(names["app"]) as box:
        within(box, lambda tx: tx.start(names["onboard"], LESSON))
        box.finish(box.effects[0], names["Login"](user="ann", password="words"))
        assert box.effects[0]["login"].password.get_secret_value() == "words"
        assert box.effects[0]["at"].isoformat() == "2026-04-01T09:00:00+02:00"


@BOTH_RULES
def test_parent_gets_a_secret_and_clients_get_its_mask(sandbox: type[Sandbox]) -> None:
    async def child(flow: Flow) -> Login:
        return Login(password="words", rebate=30)

    async def parent(flow: Flow) -> Login:
        login = await flow.child(child)
        assert login == Login(password="words", rebate=30)
        return login

    with sandbox(app_of(workflow=[child, parent])) as box:
        within(box, lambda tx: tx.start(parent))
        results = [box.workflow(id).result for (id,) in box.sql("SELECT id FROM outrigger_workflows")]
    assert results == [{"password": "**********"}] * 2


def test_secret_without_a_declared_type_stays_a_secret_without_the_edition() -> None:
    def create(tx):
        return Login(password="words")

    def use(effect: Effect, login: Login) -> None: ...

    async def onboard(flow):
        await flow.effect(use, login := await flow.call(create))
        return login

    with WithoutEdition(app_of(timer=[create], effect=[use], workflow=[onboard])) as box:
        id = within(box, lambda tx: tx.start(onboard))
        assert box.effects[0]["login"].password.get_secret_value() == "words"
        box.finish(box.effects[0])
        assert box.workflow(id).result == {"password": "**********"}


@BOTH_RULES
def test_workflow_gets_the_attributes_of_a_refusal_through_its_child(sandbox: type[Sandbox]) -> None:
    def book(tx: Transaction) -> None:
        raise NoSeat(7, charge)

    async def child(flow: Flow) -> None:
        await flow.call(book)

    async def parent(flow: Flow) -> None:
        try:
            await flow.child(child)
        except NoSeat as error:
            caught.append(error)

    charge, caught = Charge(5), list[Any]()
    with sandbox(app_of(timer=[book], workflow=[child, parent])) as box:
        within(box, lambda tx: tx.start(parent))
    error = caught[-1]
    assert (str(error), error.args, error.seat, error.charge, error.color) == (
        "seat 7 is taken, 300000", ("seat 7 is taken, 300000",), 7, charge, Color.RED)
    assert repr(error.until) == repr((LESSON, Decimal("1.10")))
    for name, reason in [("lock", "Write `lock: TYPE` in the class NoSeat"), ("log", "more than 192 KiB")]:
        lost = f"{name} of NoSeat has not reached .*{reason}"
        with pytest.raises(TypeError, match=lost) if sandbox is Sandbox else pytest.raises(AttributeError, match=name):
            getattr(error, name)


@BOTH_RULES
def test_alias_that_is_the_name_of_another_field_comes_back_from_a_column(sandbox: type[Sandbox]) -> None:
    class Row(BaseModel):
        swapped: list[Swapped]
        ours: Shifted
        by_alias: Shifted
        blobs: list[bytes]

    swapped, shifted = [Swapped(b=1, a=2)], Shifted(title="Dr", heading="News")
    values = swapped, shifted, shifted.model_dump_json(by_alias=True), [b"\0\xff"]
    with sandbox(app_of()) as box:
        row = within(box, lambda tx: tx.one(Row, "SELECT ? AS swapped, ? AS ours, ? AS by_alias, ? AS blobs", *values))
        assert within(box, lambda tx: tx.one(int, "SELECT ? ->> 'a'", swapped[0])) == 1
    assert row == Row(swapped=swapped, ours=shifted, by_alias=shifted, blobs=[b"\0\xff"])


@pytest.mark.parametrize(("kind", "value", "advice"), [
    (Any, {"at": LESSON}, "it.at has the class datetime, and would arrive as str. Declare the type"),
    (Charge, {"cents": 5, "ref": str(UUID(int=1))}, "it has the class dict, and would arrive as Charge"),
    (float, 2**53 + 1, "it has the class int, and would arrive as float"),
    (Annotated[str, pydantic.StringConstraints(to_upper=True)], "no", "Send what its validators"),
])
def test_only_a_workflow_that_began_without_the_edition_converts_a_value(kind: Any, value: Any, advice: str) -> None:
    assert stored(kind, value, without_edition=True) == msgspec.json.encode({"it": value}).decode()
    with pytest.raises(TypeError, match=advice):
        stored(kind, value)


def test_notes_have_the_zone_and_the_defaults() -> None:
    assert stored(datetime, LESSON, without_edition=True) == (
        '{"it":"2026-03-25T09:00:00+01:00","outrigger.exact":{"fixes":'
        '[[["it"],{"datetime":["2026-03-25T09:00:00",0,"Europe/Berlin"]}]]}}')
    assert stored(float, 5) == '{"it":5,"outrigger.exact":{"defaults":{"tries":3}}}'


def test_client_cannot_get_round_a_validator_with_notes() -> None:
    def pay(tx: Transaction, cents: pydantic.PositiveInt) -> None: ...

    with Sandbox(app_of(command=[pay])) as box, pytest.raises(InvalidArguments, match="unknown field"):
        box._exchange(False, 'pay {"cents":1,"outrigger.exact":{"fixes":[[["cents"],-1]]}}', {})


def test_dict_in_place_of_its_class_gets_a_default_once_and_matches_its_journal() -> None:
    def post(effect: Effect, charge: Charge) -> None: ...

    async def order(flow: Flow) -> None:
        await flow.effect(post, {"cents": 5})

    with WithoutEdition(app_of(effect=[post], workflow=[order])) as box:
        id = within(box, lambda tx: tx.start(order))
        assert box.effects[0]["charge"] == box.effects[0]["charge"]
        box.finish(box.effects[0])
        assert box.workflow(id).state == "done"


def test_new_version_does_not_change_a_stored_default() -> None:
    def version(default: int) -> tuple[App, Any]:
        class Plan(BaseModel):
            days: int = default

        class Offer(msgspec.Struct, omit_defaults=True):
            days: int = default

        def post(effect: Effect, plan: Plan, offer: Offer, days: int = default, note: str = None) -> None: ...  # noqa: RUF013

        async def order(flow: Flow, plan: Plan, offer: Offer) -> None:
            await flow.effect(post, plan, offer)

        return app_of(effect=[post], workflow=[order]), lambda tx: tx.start(order, Plan(), Offer())

    app, start = version(3)
    with Sandbox(app) as box:
        within(box, start)
        box.upgrade(version(5)[0])
        [it] = box.effects
        assert (it["plan"].days, it["plan"].model_fields_set, it["offer"].days, it["days"]) == (3, set(), 3, 3)


def test_outcome_with_other_types_than_its_effect_is_refused_where_the_effect_is_asked_for() -> None:
    def post(effect: Effect, at: datetime) -> None: ...
    def posted(tx, outcome, at): ...

    (app := app_of(effect=[post])).outcome(post)(posted)
    with Sandbox(app) as box, pytest.raises(TypeError, match="posted would get other values than post"):
        within(box, lambda tx: tx.effect(post, LESSON))


def test_attempt_gets_the_stored_values_and_sees_no_notes() -> None:
    def post(effect: Effect, it: datetime, tries: int = 5) -> list[str]:
        return [str(it.tzinfo), str(tries), *effect.data]

    effect = f'{{"id":"1","name":"post","time_ms":0,"data":{stored(datetime, LESSON)}}}'
    answer = app_of(effect=[post])._perform(Request(effect=msgspec.Raw(effect), level=14))
    assert json.loads(answer["result"]) == ["Europe/Berlin", "3", "it"]


def test_workflow_that_began_without_the_edition_keeps_its_rule() -> None:
    def post(effect, at): ...

    async def order(flow: Flow) -> None:
        await flow.effect(post, LESSON)

    app = app_of(effect=[post], workflow=[order])
    assert b'"at":"2026' in app._call(Request(kind="workflow", name="order", level=14), print)
    with pytest.raises(TypeError, match="would arrive as str"):
        app._call(Request(kind="workflow", name="order", level=14, workflow=Journal(edition=2027)), print)


def test_step_that_returns_a_dict_for_its_model_keeps_its_secret_without_the_edition() -> None:
    def create(effect: Effect) -> Login: ...
    def use(effect: Effect, login: Login) -> None: ...

    async def onboard(flow: Flow) -> None:
        await flow.effect(use, await flow.effect(create))

    with WithoutEdition(app_of(effect=[create, use], workflow=[onboard])) as box:
        within(box, lambda tx: tx.start(onboard))
        box.finish(box.effects[0], {"password": "words", "rebate": 30})
        assert box.effects[0]["login"] == Login(password="words", rebate=30)


def test_private_attribute_that_contains_itself_passes_only_without_the_edition() -> None:
    class Client:
        def __init__(self) -> None:
            self.pool = [self]

    class Account(BaseModel):
        name: str = "ann"
        _client: Client = pydantic.PrivateAttr(default_factory=Client)

    assert stored(Account, Account(), without_edition=True) == '{"it":{}}'
    with pytest.raises(TypeError, match=r"it\._client is a private attribute"):
        stored(Account, Account())


@dataclasses.dataclass
class Labelled:
    cents: int
    times: dict[int, datetime]

    def __post_init__(self) -> None:
        self.cents *= 100
        self.label = f"{self.cents} ct"


def test_mended_value_keeps_the_order_of_its_keys_and_what_post_init_has_derived() -> None:
    """Found by review."""
    app, sent = App("mended", {}), Labelled(5, dict.fromkeys((2, 3, 10), LESSON))

    @app.effect
    def send(effect: Effect, value: Labelled) -> None: ...

    @app.command
    def ask(tx: Transaction) -> None:
        tx.effect(send, sent)

    with Sandbox(app) as box:
        box.call(ask)
        assert repr(vars(box.effects[0]["value"])) == repr(vars(sent))
