"""Workflows on the node's real code. Needs `outrigger` on the path."""

from datetime import timedelta
from typing import Any

import msgspec
import pytest
from support.workflows import DAY, Shop, SoldOut, version

from outrigger import (
    Cancelled,
    GivenUp,
    NotFound,
    NoWorkflow,
    Refused,
    TimedOut,
    TooManyMessages,
    Workflow,
    WorkflowExists,
)

FIRST = """@app.workflow
async def checkout(flow: Flow, order: int) -> str:
    await flow.call(reserve, order)
    receipt = await flow.effect(charge, order)
    await flow.sleep(timedelta(days=1))
    await flow.effect(ask_for_review, order)
    return receipt

@app.command
def place(tx: Transaction, item: str) -> int:
    order = tx.one(int, "INSERT INTO orders (item) VALUES (?) RETURNING id", item)
    tx.start(checkout, order, id=f"order/{order}")
    return order

@app.query
def progress(db: Reader, order: int) -> str | None:
    found = db.workflow(f"order/{order}")
    return found and found.state
"""
COMPENSATION = """await flow.call(reserve, order)
try:
    await flow.effect(charge, order)
    await flow.receive(Shipped, timeout=timedelta(days=3))
except Refused:
    await flow.call(release, order)
    await flow.effect(refund, order)
    raise
"""
APPROVAL = """@dataclass
class Approval:
    by: str

@app.command
def approve(tx: Transaction, order: int) -> None:
    tx.send(f"order/{order}", Approval(tx.caller or "nobody"))
"""
CHANGE = """if flow.changed("fraud-check"):
    await flow.effect(check_fraud, order)
await flow.effect(charge, order)
"""
LATER = "await flow.sleep(DAY)"


def test_workflow_takes_its_steps_and_keeps_its_result() -> None:
    names = version("", FIRST)
    with Shop(names["app"]) as shop:
        order = shop.call(names["place"], "tea")
        shop.finish(shop.effects[0], "receipt-1")
        shop.advance(10 * DAY)
        assert (shop.waiting, shop.query(names["progress"], order)) == (["ask_for_review"], "running")
        shop.finish(shop.effects[0])
        assert [shop.query(names["progress"], it) for it in (order, 99)] == ["done", None]
        assert shop.workflow("order/1") == Workflow("order/1", "checkout", "done", "receipt-1", None)


def test_approval_names_its_caller() -> None:
    names = version("return (await flow.receive(Approval, timeout=7 * DAY)).by", APPROVAL)
    with Shop(names["app"]) as shop:
        shop.do("tx.start(checkout, 7, id='order/7')")
        shop.caller = "ann"
        shop.call(names["approve"], 7)
        assert shop.workflow("order/7") == Workflow("order/7", "checkout", "done", "ann", None)


@pytest.mark.parametrize("error", [GivenUp, TimedOut])
def test_compensation_follows_each_refusal(shop_with: Any, error: type) -> None:
    shop = shop_with(COMPENSATION).start()
    shop.finish(shop.effects[0], "receipt", error="no money" if error is GivenUp else None)
    shop.advance(3 * DAY)
    assert (shop.done, shop.waiting) == (["reserve", "release"], ["refund"])
    shop.finish(shop.effects[0])
    assert shop.end == ("refused", None)


@pytest.mark.parametrize("error", [None, "no money"])
def test_cancellation_waits_for_the_charge_and_spares_the_compensation(shop_with: Any, error: str | None) -> None:
    shop = shop_with(COMPENSATION).start()
    assert [shop.do("tx.cancel_workflow('w')") for _ in range(2)] == [True, False]
    assert (shop.done, shop.waiting) == (["reserve"], ["charge"])
    shop.finish(shop.effects[0], "receipt", error=error)
    assert (shop.done, shop.waiting) == (["reserve", "release"], ["refund"])
    shop.finish(shop.effects[0])
    assert shop.end == ("cancelled", None)
    assert not shop.do("tx.cancel_workflow('w') or tx.cancel_workflow('nobody')")


def test_cancellation_during_compensation_comes_at_the_next_sleep(shop_with: Any) -> None:
    shop = shop_with(COMPENSATION.replace("    raise", f"    await flow.call(note, 'refunded')\n{LATER}")).start()
    shop.finish(shop.effects[0], error="no money")
    assert shop.do("tx.cancel_workflow('w')")
    shop.finish(shop.effects[0])
    assert (shop.done, shop.end) == (["reserve", "release", "refunded"], ("cancelled", None))


def test_workflow_can_go_on_after_a_cancellation(shop_with: Any) -> None:
    shop = shop_with(f"try: {LATER}\nexcept Cancelled: {LATER}\nreturn 'spared'").start()
    shop.do("tx.cancel_workflow('w')")
    shop.advance(DAY)
    assert shop.end == ("done", "spared") and issubclass(Cancelled, Refused)


@pytest.mark.parametrize(("step", "kind"), [("reserve, 0", SoldOut), ("find", NotFound)])
def test_refused_command_changes_nothing_and_keeps_its_class(shop_with: Any, step: str, kind: type) -> None:
    find = "@app.timer\ndef find(tx): return tx.one(int, 'DELETE FROM done RETURNING 1')"
    shop = shop_with(f"try: await flow.call({step})\nexcept {kind.__name__}: return 'caught'", find).start()
    assert (shop.done, shop.end) == ([], ("done", "caught"))


def test_exception_stops_the_workflow_until_the_next_version(shop_with: Any) -> None:
    body = "await flow.call(note, 'a')\ntry: await flow.call(reserve, order)\nexcept BaseException: return 'caught'"
    shop = shop_with(body, "@app.command\ndef reserve(tx, order: int): note(tx, 'lost'), 1 / 0")
    with pytest.raises(ZeroDivisionError):
        shop.start()
    assert (shop.done, shop.end) == (["a"], ("failed", None))
    shop.change(body)
    shop.advance(timedelta())
    assert (shop.done, shop.end) == (["a", "reserve"], ("done", None))


def test_query_does_not_get_the_text_of_a_failure() -> None:
    query = "@app.query\ndef why(db: Reader) -> str | None: return db.workflow('order/7').error"
    names = version("{}['4111-1111']", query)
    with Shop(names["app"]) as shop:
        with pytest.raises(KeyError):
            shop.do("tx.start(checkout, 7, id='order/7')")
        assert "4111-1111" in shop.workflow("order/7").error
        told = shop.query(names["why"])
        assert "outrigger workflows show" in told and "4111" not in told


def test_forgotten_await_stops_the_workflow_before_the_next_step(shop_with: Any) -> None:
    shop = shop_with("flow.call(reserve, order)\nawait flow.effect(charge, order)")
    with pytest.raises(TypeError, match="not awaited"):
        shop.start()
    assert (shop.done, shop.waiting, shop.end) == ([], [], ("failed", None))


def test_finally_acts_once_when_the_workflow_gets_there(shop_with: Any) -> None:
    shop = shop_with(f"try: {LATER}\nfinally: await flow.call(release, order)").start()
    assert shop.done == []
    shop.advance(DAY)
    assert shop.done == ["release"]


def test_version_with_the_clock_in_a_workflow_is_refused(shop_with: Any) -> None:
    with pytest.raises(TypeError, match="calls datetime.now, but .* Write flow.now"):
        shop_with("return datetime.now()")


def test_id_is_taken_until_the_ended_workflow_is_deleted(shop_with: Any) -> None:
    shop = shop_with(LATER, "", "@app.workflow(keep=2 * DAY)").start()
    for state in "running", "done", "done":
        assert shop.end == (state, None)
        with pytest.raises(WorkflowExists):
            shop.start()
        shop.advance(DAY)
    shop.advance(timedelta(hours=1))
    assert shop.end is None
    assert shop.start().end == ("running", None)


def test_start_makes_up_ids_and_is_undone_with_its_command(shop_with: Any) -> None:
    shop = shop_with(LATER)
    ids = shop.do("[tx.start(checkout, 1), tx.start(checkout, order=1)]")
    assert len({shop.workflow(it).id for it in ids}) == 2
    for code, error, text in [
        ("tx.start(checkout, 1, id='w') and reserve(tx, 0)", SoldOut, "no tea"),
        ("tx.start(reserve, 1, id='w')", TypeError, "reserve needs @app.workflow"),
        ("tx.start(checkout, 'one', id='w')", msgspec.ValidationError, "Expected `int`"),
        ("tx.start(checkout, 1, id=1)", TypeError, "the id of a workflow is a text"),
        ("tx.send('w', Shipped)", TypeError, "it needs a dataclass"),
        ("tx.send('w', Shipped('one'))", msgspec.ValidationError, "Expected `int`"),
    ]:
        with pytest.raises(error, match=text):
            shop.do(code)
    assert shop.end is None


def test_message_is_kept_before_its_wait_and_after_its_timeout(shop_with: Any) -> None:
    shop = shop_with(f"""{LATER}
early = await flow.receive(Shipped, timeout=DAY)
try: await flow.receive(Shipped, timeout=DAY)
except TimedOut: {LATER}
return early.parcel, (await flow.receive(Shipped)).parcel, flow.now""").start()
    shop.do("tx.send('w', Shipped(1))")
    shop.advance(2 * DAY)
    shop.do("tx.send('w', Shipped(2))")
    shop.advance(5 * DAY)
    assert shop.end == ("done", [1, 2, "2026-01-04T00:00:00Z"])


def test_message_that_nobody_would_read_is_refused(shop_with: Any) -> None:
    shop = shop_with(LATER).start()
    with pytest.raises(TooManyMessages):
        shop.do("[tx.send('w', Shipped()) for tx in [tx] * 20_000]")
    shop.advance(DAY)
    for id in "w", "nobody":
        with pytest.raises(NoWorkflow):
            shop.do(f"tx.send({id!r}, Shipped())")


def test_messages_keep_their_types(shop_with: Any) -> None:
    pytest.importorskip("pydantic")
    card = "import pydantic\nclass Card(pydantic.BaseModel):\n    digits: pydantic.SecretStr"
    shop = shop_with("""card, priced = await flow.all(flow.receive(Card), flow.receive(Priced))
return card.digits.get_secret_value(), repr(priced.price), priced.at == flow.now""", card).start()
    shop.do("tx.send('w', Priced(Decimal('4.10'), tx.now)), tx.send('w', Card(digits='42'))")
    assert shop.end == ("done", ["42", "Decimal('4.10')", True])


def test_all_runs_its_steps_at_once_and_refuses_when_all_have_ended(shop_with: Any) -> None:
    both = "await flow.all(flow.effect(charge, 1), flow.call(note, 'a'), flow.effect(charge, 2))"
    shop = shop_with(f"results = {both}\ntry: {both}\nexcept GivenUp: return results").start()
    for effect in reversed(shop.effects):
        shop.finish(effect, f"receipt-{effect['order']}")
    shop.finish(shop.effects[0], error="no money")
    assert shop.end == ("running", None)
    shop.finish(shop.effects[0], "")
    assert shop.end == ("done", ["receipt-1", 1, "receipt-2"])


@pytest.mark.parametrize(("days", "result"), [(0, [0, {"parcel": 5}]), (1, [1, None])])
def test_first_returns_its_winner_and_cancels_the_others(shop_with: Any, days: int, result: Any) -> None:
    shop = shop_with("won = await flow.first(flow.receive(Shipped), flow.sleep(DAY))\n"
                     "await flow.sleep(3 * DAY)\nreturn won").start()
    shop.advance(days * DAY)
    shop.do("tx.send('w', Shipped(5))")
    shop.advance(2 * DAY)
    assert shop.end == ("running", None)
    shop.advance(DAY)
    assert shop.end == ("done", result)


PARCEL = """@app.workflow
async def parcel(flow: Flow, order: int) -> Shipped:
    await flow.call(reserve, order)
    try:
        await flow.sleep(order * DAY)
    except Cancelled:
        await flow.call(release, order)
        raise
    return Shipped(order)"""


def test_child_gives_its_result_or_its_refusal(shop_with: Any) -> None:
    shop = shop_with("try: await flow.child(parcel, 0)\nexcept SoldOut: pass\n"
                     "return [it.parcel for it in await flow.all(*(flow.child(parcel, n) for n in (2, 1)))]", PARCEL).start()
    shop.advance(2 * DAY)
    assert shop.end == ("done", [2, 1])


def test_child_that_loses_or_whose_parent_is_cancelled_compensates(shop_with: Any) -> None:
    shop = shop_with("await flow.first(flow.child(parcel, 5), flow.sleep(DAY))\nawait flow.child(parcel, 5)", PARCEL).start()
    shop.advance(DAY)
    shop.do("tx.cancel_workflow('w')")
    assert (shop.done, shop.end) == (["reserve", "release"] * 2, ("cancelled", None))


def test_again_keeps_the_id_and_the_unread_messages(shop_with: Any) -> None:
    shop = shop_with(f"""{LATER}
if order < 9: await flow.again(order + 1)
return flow.id, order, (await flow.receive(Shipped)).parcel""").start()
    shop.do("tx.send('w', Shipped(5))")
    shop.advance(2 * DAY)
    assert shop.sql("SELECT count(*) FROM outrigger_steps") == [(1,)]
    shop.advance(DAY)
    assert shop.end == ("done", ["w", 9, 5])


def test_journal_ends_at_1000_steps(shop_with: Any) -> None:
    shop = shop_with(f"for _ in range(10): await flow.all(*(flow.call(note, 'a') for _ in range(100)))\n{LATER}")
    with pytest.raises(RuntimeError, match="again"):
        shop.start().advance(DAY)
    assert (len(shop.done), shop.end) == (1000, ("failed", None))


STEPS = ["await flow.call(reserve, order)", "await flow.call(note, 'a')", LATER, "await flow.call(release, order)"]
RESERVE = "@app.command\ndef reserve(tx: Transaction, order: int{}: ..."


@pytest.mark.parametrize(("steps", "more"), [
    ([STEPS[1], STEPS[0], *STEPS[2:]], ""),
    (STEPS[1:], ""),
    (STEPS[:2], ""),
    (["await flow.effect(check_fraud, order)", *STEPS], ""),
    (["await flow.call(reserve, order + 1)", *STEPS[1:]], ""),
    (STEPS, RESERVE.format(") -> int")),
    (["1 / 0"], ""),
    ([], ""),
], ids=["reordered", "removed", "shorter", "added", "arguments", "result", "exception", "gone"])
def test_upgrade_that_a_waiting_workflow_does_not_fit_is_refused(shop_with: Any, steps: list[str], more: str) -> None:
    shop = shop_with("\n".join(STEPS)).start()
    with pytest.raises(RuntimeError, match="checkout"):
        shop.change("\n".join(steps), more)
    shop.advance(DAY)
    assert (shop.done, shop.end) == (["reserve", "a", "release"], ("done", None))


def test_upgrade_may_change_delays_defaults_and_later_steps(shop_with: Any) -> None:
    shop = shop_with("\n".join(STEPS)).start()
    steps = ["await flow.call(reserve, order, fast=False)", STEPS[1], "await flow.sleep(9 * DAY)", "return 'new'"]
    shop.change("\n".join(steps), RESERVE.format(", fast: bool = False) -> None"))
    shop.advance(DAY)
    assert shop.end == ("done", "new")


def test_changed_keeps_both_ways_and_blocks_a_rollback(shop_with: Any) -> None:
    old = CHANGE.splitlines()[-1]
    shop = shop_with(old).start()
    shop.change(CHANGE)
    shop.change(old)  # No workflow has taken the new way yet.
    shop.change(CHANGE)
    shop.do("tx.start(checkout, 8)")
    assert shop.waiting == ["charge", "check_fraud"]
    shop.finish(shop.effects[1])
    shop.finish(shop.effects[0], "receipt")
    assert (shop.end, shop.waiting) == (("done", None), ["charge"])
    with pytest.raises(RuntimeError, match="checkout"):
        shop.change(old)
    shop.change(f"await flow.effect(check_fraud, order)\n{old}")  # No workflow takes the old way any more.


def test_outcome_of_an_effect_also_runs_for_a_step(shop_with: Any) -> None:
    outcome = "@app.outcome(charge)\ndef charged(tx, outcome, order: int): note(tx, outcome.result)"
    shop = shop_with("return await flow.effect(charge, order)", outcome).start()
    shop.finish(shop.effects[0], "receipt")
    assert (shop.done, shop.end) == (["receipt"], ("done", "receipt"))


@pytest.mark.parametrize(("step", "told"), [
    ("flow.call(note, 'other secret')", "step 1 was `call note`, but the code now gives step 1 another argument `what`$"),
    ("flow.call(release, 7)", "step 1 was `call note`, but the code now asks for `call release`$")])
def test_refused_upgrade_names_the_argument_that_differs_and_quotes_no_text(shop_with: Any, step: str, told: str) -> None:
    shop = shop_with(f"await flow.call(note, 'secret')\n{LATER}").start()
    with pytest.raises(RuntimeError, match=told):
        shop.change(f"await {step}\n{LATER}")
