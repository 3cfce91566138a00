"""Stable names, what a proof reads, and the keys of effects. It talks to the package as a node does."""

import io
import json
import sys
from datetime import datetime, timedelta, timezone
from inspect import getdoc
from types import ModuleType
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from outrigger._program.app import read_request
from outrigger._values.arguments import describe

import outrigger
from outrigger import Sandbox

HEAD = """
import dataclasses, msgspec, pydantic
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import *
from typing_extensions import TypedDict
from pydantic import BaseModel, Field
from outrigger import *
app = App("test", {"1": "CREATE TABLE t (is_paid, doc)"})
"""
STEP = """
@app.timer
def debit(tx: Transaction) -> RESULT: ...

@app.workflow
async def main(flow: Flow) -> str:
    try:
        return repr(await flow.call(debit))
    except Refused as error:
        return repr([type(error).__qualname__, vars(error)])
"""
CHARGED = "@dataclass\nclass Charged:\n    is_settled: bool = False\n"
STRUCT = "class Charged(msgspec.Struct):\n    is_settled: bool = False\n"
MODEL = "class Charged(BaseModel):\n    is_settled: bool = False\n"
PAID = {"is_paid": True}
PROOF: Any = {"proof": {"messages": []}}


def program(text: str) -> Any:
    module = ModuleType(f"version{len(sys.modules)}")
    sys.modules[module.__name__] = module
    exec(HEAD + text, vars(module))  # noqa: S102
    return module


def run(version: Any, replies: bytes = b"", **request: Any) -> list[Any]:
    answers = io.BytesIO()
    line = json.dumps({"op": "run", "level": 14, **request}, separators=(",", ":"))
    version.app._run(read_request(line), io.BytesIO(replies), answers, lambda error, _: str(error))
    return [*map(json.loads, answers.getvalue().splitlines())]


def wake(version: Any, *steps: Any, edition: int | None = None, **request: Any) -> Any:
    """Returns the value, or the text of the error."""
    waits = [{"ended_ms": 2, "steps": [it]} for it in steps]
    journal = {"id": "w", "started_ms": 1, "waits": waits, "edition": edition}
    [answer] = run(version, kind="workflow", name="main", workflow=journal, **request)
    return answer.get("value") or answer["error"]


def debit(**end: Any) -> Any:
    return {"kind": "call", "name": "debit", "args": {}, **end}


def inspect(version: Any, **request: Any) -> str | None:
    return version.app._inspect(read_request(json.dumps(request))).get("error")


@pytest.mark.parametrize(
    ("kind", "line", "cured"),
    [
        (CHARGED, '@named(is_settled="is_paid")', f"LINE\n{CHARGED}"),
        (STRUCT, 'msgspec.field(name="is_paid")', STRUCT.replace("False", "LINE")),
        (MODEL, 'Field(alias="is_paid")', MODEL.replace("False", "LINE")),
    ],
)
@pytest.mark.parametrize(
    ("result", "stored"),
    [
        ("Charged", PAID),
        ("Optional[Charged]", PAID),
        ("list[dict[str, tuple[int, Charged]]]", [{"a": [1, PAID]}]),
        ("Page[Charged]", {"items": [PAID]}),
        ("Row", {"charged": PAID}),
    ],
)
def test_proof_refuses_a_renamed_field_and_its_line_cures_it(
    kind: str, line: str, cured: str, result: str, stored: Any
) -> None:
    """Found as an operator: a customer who had paid was charged again."""
    rest = f"""
T = TypeVar("T")
@dataclass
class Page(Generic[T]):
    items: list[T]
class Row(TypedDict):
    charged: Charged
{STEP.replace("RESULT", result)}"""
    renamed, step = program(kind + rest), debit(value=stored)
    # A workflow that began without the edition drops the field.
    assert "is_settled=False" in wake(renamed, step)["result"]
    for error in (
        wake(renamed, step, **PROOF),
        wake(renamed, step, edition=2027),
    ):
        assert "the stored field is_paid of Charged would be dropped" in error
        assert ("validate_by_name=True" in error) == (kind == MODEL)
        assert line in error and '@dropped("is_paid") above class Charged' in error
    assert (
        "is_settled=True"
        in wake(program(cured.replace("LINE", line) + rest), step, **PROOF)["result"]
    )
    assert "result" in wake(program(f'@dropped("is_paid")\n{kind}{rest}'), step, **PROOF)


def test_proof_shows_the_line_for_a_field_without_a_default() -> None:
    version = program(CHARGED.replace(" = False", "") + STEP.replace("RESULT", "Charged"))
    assert '@named(is_settled="is_paid")' in wake(version, debit(value=PAID), **PROOF)


@pytest.mark.parametrize(
    ("body", "stored"),
    [
        ('model_config = {"extra": "allow"}', PAID),
        ("@pydantic.computed_field\n    def is_paid(self) -> bool: return True", PAID),
        (
            (
                '@pydantic.model_validator(mode="before")\n    @classmethod\n'
                '    def old(cls, it): return {"is_settled": it.get("is_paid", False)}'
            ),
            PAID,
        ),
        ("more: dict[str, Any] = {}", {"more": {"any": PAID}}),
    ],
)
def test_proof_accepts_a_key_that_a_model_reads_in_another_way(body: str, stored: Any) -> None:
    version = program(f"{MODEL}    {body}\n" + STEP.replace("RESULT", "Charged"))
    assert "result" in wake(version, debit(value=stored), **PROOF)


def test_proof_reads_the_member_of_a_union_that_its_tag_chooses() -> None:
    version = program(
        'class Card(BaseModel):\n    by: Literal["card"]\n'
        'class Cash(BaseModel):\n    by: Literal["cash"]\n    is_paid: bool\n'
        + STEP.replace("RESULT", "Card | Cash")
    )
    assert "result" in wake(version, debit(value={"by": "cash", **PAID}), **PROOF)
    assert "is_paid of Card" in wake(version, debit(value={"by": "card", **PAID}), **PROOF)


def test_proof_needs_the_class_and_the_attributes_of_a_stored_refusal() -> None:
    def replay(head: str, request: Any = PROOF) -> Any:
        text = f"{head}\nclass Lacking(Refused):\n    def __init__(self, n): self.lacking = n\n"
        return wake(program(text + STEP.replace("RESULT", "None")), debit(refused=end), **request)

    old = program("""
class TooFew(Refused):
    def __init__(self, n): self.missing = n

@app.timer
def debit(tx: Transaction) -> None:
    error = TooFew(3)
    error.note = "set from outside"
    raise error
""")
    [answer] = run(old, kind="step", name="debit")
    end = {"kind": answer["kind"], "detail": answer["refused"], "data": answer["data"]}
    assert "result" in replay("", {})
    assert (
        'no refusal TooFew, which the journal has. If the class has a new name, write @named("TooFew")'
        in replay("")
    )
    assert '@named(lacking="missing") above class Lacking' in replay('@named("TooFew")')
    assert (
        "['Lacking', {'lacking': 3, 'note'"
        in replay('@named("TooFew", lacking="missing")')["result"]
    )
    assert "result" in replay('@dropped("missing")\n@named("TooFew")')
    end = {"kind": "ConstraintFailed", "detail": ""}
    assert "ConstraintFailed" in replay("")["result"]


def test_proof_reads_each_kept_message() -> None:
    """Found as an operator: a new card was lost, because its class had got a new name."""

    def prove(head: str, value: Any) -> Any:
        version = program(f"""
{head}
@dataclass
class CardUpdated:
    card: str

async def helper(flow):
    await flow.receive(CardUpdated)

@app.workflow
async def main(flow: Flow) -> None:
    await flow.sleep(timedelta(days=1))
    await helper(flow)
""")
        return wake(version, proof={"messages": [{"name": "NewCard", "value": value}]})

    assert "wait" in prove('@named("NewCard")', {"card": "two"})
    assert 'write @named("NewCard") above it' in prove("", {"card": "two"})
    assert '@named(card="number")' in prove('@named("NewCard")', {"number": "two"})
    assert "its message NewCard: Expected `str`" in prove('@named("NewCard")', {"card": 2})


def test_replay_advises_the_former_name_of_a_step() -> None:
    text = """
@app.effect
def bill(effect: Effect, order_id: int) -> None: ...

@dataclass
class Paid: ...

@app.workflow
async def main(flow: Flow) -> None:
    await flow.effect(bill, order_id=7)
    await flow.receive(Paid)
"""
    charge = {"kind": "effect", "name": "charge", "args": {"order": 7}}
    payment = {"kind": "receive", "name": "Payment", "value": {}}
    for line, old, new in [
        ('@app.effect(name="charge") above def bill', "@app.effect", '@app.effect(name="charge")'),
        (
            '@named(order_id="order") above def bill',
            "def bill",
            '@named(order_id="order")\ndef bill',
        ),
        ('@named("Payment") above class Paid', "@dataclass", '@named("Payment")\n@dataclass'),
    ]:
        assert line in wake(program(text), charge, payment)["advice"]
        text = text.replace(old, new)
    assert wake(program(text), charge, payment, **PROOF)["passed"] == 2


def test_proof_reads_the_arguments_of_a_workflow_and_of_its_steps() -> None:
    text = f"""{CHARGED}
@app.timer
def debit(tx: Transaction, it: Charged) -> None: ...

@app.workflow
async def main(flow: Flow, it: Charged, days: int = 3) -> None:
    await flow.call(debit, it)
"""
    version, whole = program(text), {"it": {"is_settled": False}}
    assert "is_paid of Charged" in wake(version, args={"it": PAID}, **PROOF)
    assert "is_paid of Charged" in wake(version, debit(args={"it": PAID}), args=whole, **PROOF)
    assert "result" in wake(version, debit(args={"it": PAID}), args=whole)
    stored = {**whole, "outrigger.exact": {"defaults": {"grace": 5}}}
    assert '@named(days="grace") above def main' in wake(version, args=stored, **PROOF)
    version = program(text.replace("@app.timer", '@app.timer\n@dropped("note")'))
    assert "result" in wake(version, debit(args={**whole, "note": 1}), args=whole, **PROOF)


def test_inspect_reports_what_waiting_work_would_lose() -> None:
    text = (
        f"{CHARGED}\n@app.effect\ndef bill(effect: Effect, it: Charged, to: str = '') -> None: ..."
    )
    version = program(text)
    bill = {"kind": "effect", "name": "bill"}
    assert "is_paid of Charged" in str(inspect(version, **bill, args={"it": PAID}))
    assert inspect(version, **bill, args={"it": PAID}, without_edition=True) is None
    assert '@named(to="who") above def bill' in str(
        inspect(version, **bill, args={"it": {}, "who": ""})
    )
    assert '@app.outcome(EFFECT, name="paid")' in str(inspect(version, kind="outcome", name="paid"))


VERSION = """
{1}
@dataclass(frozen=True)
class {Charged}:
    {is_paid}: bool
    {at}: datetime

class Box(msgspec.Struct):
    inner: list[{Charged}]
    {due}: datetime{2}

{3}
class {Broke}(Refused): ...

@app.effect(name="charge", key=lambda {order}, **_: str({order}.date()))
{4}
def {charge}(effect: Effect, {order}: datetime, box: Box) -> None: ...

@app.outcome({charge}, name="charged")
{4}
def {charged}(tx: Transaction, outcome: Outcome[None], {order}: datetime, box: Box) -> None: ...

@app.every("0 3 * * *", name="nightly")
def {nightly}(tx: Transaction) -> None: ...

@app.command(name="store")
{4}
def {store}(tx: Transaction, {order}: datetime, it: {Charged}) -> {Charged}:
    if not it.{is_paid}:
        raise {Broke}("no")
    tx.sql("INSERT INTO t VALUES (?, ?)", it.{is_paid}, [it])
    tx.start({main}, {order}, {Charged}(True, {order}.astimezone(ZoneInfo("Europe/Berlin"))), id="w")
    return it

@app.workflow(name="main")
{4}
async def {main}(flow: Flow, {order}: datetime, it: {Charged}) -> str:
    await flow.sleep(timedelta(days=1))
    return str(it.{at}.tzinfo)

@app.command
def pay(tx: Transaction, at: datetime) -> None:
    at = at.astimezone(ZoneInfo("Europe/Berlin"))
    tx.effect({charge}, {order}=at, box=Box([{Charged}(True, at)], at))

@app.query(name="read")
def {read}(db: Reader) -> list[{Charged}]:
    row = db.one({Charged}, "SELECT is_paid, doc ->> '$[0].at' AS at FROM t")
    return [row, *db.one(list[{Charged}], "SELECT doc FROM t")]
from zoneinfo import ZoneInfo
"""
NAMES = "Charged is_paid at due Broke order charge charged nightly store main read"
NOON = datetime(2026, 1, 1, 12, tzinfo=timezone.utc)


def versions() -> tuple[Any, Any]:
    """The second has a new name in the code for everything."""
    lines = [
        '@named("Charged", is_paid2="is_paid", at2="at")',
        ' = msgspec.field(name="due")',
        '@named("Broke")',
        '@named(order2="order")',
    ]
    old = VERSION.format(*[""] * 5, **{it: it for it in NAMES.split()})
    new = VERSION.format("", *lines, **{it: f"{it}2" for it in NAMES.split()})
    return program(old), program(new)


def test_stable_names_keep_the_declaration_and_the_stored_bytes() -> None:
    old, new = versions()
    assert new.app._declare() == old.app._declare()
    functions = {"timer": ["nightly"], "outcome": ["charged"], "effect": ["charge"]}
    assert new.app._declare()["functions"] == functions
    request = {"kind": "command", "name": "pay", "args": {"at": NOON.isoformat()}}
    asked, _ = run(new, b'{"value": "id"}\n', **request)
    assert [asked, _] == run(old, b'{"value": "id"}\n', **request)
    assert asked["ask"]["key"] == "2026-01-01"
    error = inspect(new, kind="effect", name="charge", args=asked["ask"]["args"])
    assert error is None


def test_old_clients_and_old_data_work_with_the_new_names() -> None:
    old, new = versions()
    with Sandbox(old.app) as box:
        box.call(old.store, NOON, sent := old.Charged(True, NOON))
        box.upgrade(new.app)
        assert box.query(old.read) == [sent, sent]
        assert box.query(new.read2) == [new.Charged2(True, NOON)] * 2
        with pytest.raises(old.Broke):
            box.call(old.store, NOON, old.Charged(False, NOON))
        with pytest.raises(new.Broke2):
            box.call(new.store2, order2=NOON, it=new.Charged2(False, NOON))
        box.advance(timedelta(days=1))
        assert (found := box.workflow("w")) and found.result == str(ZoneInfo("Europe/Berlin"))
    ordered = [(old.store, sent), (new.store2, new.Charged2(True, NOON))]
    assert (
        len({describe(it).write_args((NOON, value), {}, "deterministic") for it, value in ordered})
        == 1
    )


def test_sandbox_refuses_an_upgrade_that_would_lose_a_kept_message() -> None:
    text = """
@dataclass
class NewCard: ...

@app.workflow
async def main(flow: Flow) -> None:
    await flow.sleep(timedelta(days=1))
    await flow.receive(NewCard)

@app.command
def begin(tx: Transaction) -> None:
    tx.send(tx.start(main), NewCard())
"""
    with Sandbox((old := program(text)).app) as box:
        box.call(old.begin)
        with pytest.raises(RuntimeError, match='@named\\("NewCard"\\)'):
            box.upgrade(program(text.replace("NewCard", "CardUpdated")).app)


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        (f'@named(is_settled="a")\n{STRUCT}', 'msgspec.field(name="a")'),
        (f'@named(is_settled="a")\n{MODEL}', 'Field(alias="a")'),
        (f'@named(is_paid="is_settled")\n{CHARGED}', "Charged has no is_paid"),
        (f'@named(is_settled="b")\n{CHARGED}    b: int = 0', "the stable name b twice"),
        (f"@named\n{CHARGED}", 'write @named("FORMER_NAME")'),
        (f"@dropped\n{CHARGED}", 'write @dropped("FORMER_NAME")'),
        ('@named("a")\ndef b(tx): ...', 'name="a"'),
        ('@app.command("a")\ndef b(tx): ...', "@app.command(name='a')"),
        ('@app.command(name="a b")\ndef b(tx): ...', "1 to 100 letters"),
        ('@app.timer(name="a")\n@app.command\ndef b(tx): ...', "can have only one"),
        ("@app.effect(key=lambda a: a)\ndef b(effect, a, c): ...", "key=lambda a, **_:"),
        ('@app.effect(key="a")\ndef b(effect, a): ...', "must be a function"),
        (
            (
                f'@named(is_settled="a")\n{CHARGED}class M(BaseModel):\n    it: Charged\n'
                "@app.command\ndef b(tx, m: M): ...\napp._declare()"
            ),
            'Make it a pydantic model, and write is_settled: … = Field(alias="a")',
        ),
    ],
)
def test_mistake_in_a_name_or_a_key_shows_at_the_start(text: str, advice: str) -> None:
    with pytest.raises((TypeError, ValueError)) as raised:
        program(text)
    assert advice in str(raised.value)


def test_key_is_checked() -> None:
    version = program("""
@app.effect(key=lambda times, text: times * text)
def bill(effect: Effect, times: int, text: str = "é") -> None: ...

@app.workflow
async def main(flow: Flow, times: int) -> None:
    await flow.effect(bill, times)
""")
    assert wake(version, args={"times": 500})["wait"]["steps"][0]["key"] == "é" * 500
    assert "1 to 1000 bytes, not 1002" in wake(version, args={"times": 501})


@pytest.mark.parametrize("function", [outrigger.named, outrigger.dropped])
def test_example_of_the_docstring_runs(function: Any) -> None:
    program(str(getdoc(function)).split("```")[1].removeprefix("python"))
