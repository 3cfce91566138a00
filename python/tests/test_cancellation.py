"""A cancellation is delivered, or the end of its workflow says that it came too late. Needs `outrigger` on the path."""

import sys
from typing import Any

import pytest
from support.workflows import DAY, Shop

from outrigger import Refused

MAILING = """
for number in range(50):
    try:
        await flow.effect(charge, number)
    except GivenUp:
        continue
"""
RETRY = """
async def retry(flow, order):
    while True:
        try:
            return await flow.effect(refund, order)
        except GivenUp:
            await flow.sleep(DAY)
"""
CHILD = """
@app.workflow
async def child(flow: Flow) -> None:
    try:
        await flow.sleep(DAY)
        {then}
    except Cancelled:
        await flow.call(note, "undone")
        raise
"""


def cancel(shop: Shop) -> None:
    assert shop.do("tx.cancel_workflow('w')") is True


def finish_all(shop: Shop) -> list[str]:
    names = []
    while shop.effects:
        names.append(shop.effects[0].name)
        shop.finish(shop.effects[0], "receipt" if names[-1] == "charge" else None)
    return names


def end_of(shop: Shop) -> tuple[str, bool]:
    found = shop.workflow("w")
    assert found
    return found.state, found.cancelled_too_late


@pytest.mark.parametrize(("without_edition", "mails", "end"), [(False, 1, ("cancelled", False)), (True, 49, ("done", True))])
def test_mailing_that_has_handled_a_refusal_keeps_the_rule_with_which_it_began(
        shop_with: Any, without_edition: bool, mails: int, end: Any) -> None:
    """Found from outside: 45 more mails went out, and the state was `done`."""
    shop = shop_with(MAILING, without_edition=without_edition).start()
    shop.change(MAILING)
    shop.finish(shop.effects[0], error="it bounces")
    cancel(shop)
    assert (len(finish_all(shop)), end_of(shop)) == (mails, end)


def test_sandbox_that_is_called_inside_a_handler_sees_no_compensation(shop_with: Any) -> None:
    try:
        raise Refused("of the test")
    except Refused:
        shop = shop_with(MAILING).start()
        cancel(shop)
        assert (finish_all(shop), end_of(shop)) == (["charge"], ("cancelled", False))


@pytest.mark.parametrize("handler", ["except Refused:", "finally:"])
def test_refund_that_a_helper_retries_is_finished(shop_with: Any, handler: str) -> None:
    shop = shop_with(f"try:\n await flow.effect(charge, order)\n{handler}\n await retry(flow, order)\n"
                     " await flow.call(release, order)\nawait flow.effect(ask_for_review, order)", RETRY).start()
    shop.finish(shop.effects[0], error="declined")
    cancel(shop)
    for _ in range(2):
        shop.finish(shop.effects[0], error="the bank is down")
        shop.advance(DAY)
    assert (finish_all(shop), shop.done) == (["refund"], ["release"])
    assert end_of(shop) == (("refused", True) if handler == "finally:" else ("cancelled", False))


def test_exception_that_follows_from_a_refusal_is_compensated_too(shop_with: Any) -> None:
    shop = shop_with("try:\n try:\n  await flow.effect(charge, order)\n except GivenUp as error:\n  raise KeyError from error\n"
                     "except KeyError:\n await flow.effect(refund, order)\n await flow.call(release, order)").start()
    shop.finish(shop.effects[0], error="declined")
    cancel(shop)
    assert (finish_all(shop), shop.done, end_of(shop)) == (["refund"], ["release"], ("done", True))


def test_receive_inside_a_handler_is_interrupted(shop_with: Any) -> None:
    shop = shop_with("try:\n await flow.receive(Shipped, DAY)\nexcept TimedOut:\n await flow.receive(Shipped)").start()
    shop.advance(DAY)
    cancel(shop)
    assert end_of(shop) == ("cancelled", False)


@pytest.mark.parametrize("errors", [(None, None), (None, "stopped"), ("stopped", "stopped")])
def test_cancellation_during_all_is_delivered_once_and_compensated(shop_with: Any, errors: Any) -> None:
    shop = shop_with("try:\n await flow.all(flow.effect(charge, 1), flow.effect(charge, 2))\n await flow.effect(ask_for_review, 1)\n"
                     "except Cancelled:\n await flow.all(flow.effect(refund, 1), flow.effect(refund, 2))\n raise").start()
    cancel(shop)
    for effect, error in zip(shop.effects, errors):
        shop.finish(effect, "receipt", error)
    assert (finish_all(shop), end_of(shop)) == (["refund", "refund"], ("cancelled", False))


@pytest.mark.parametrize("without_edition", [False, True])
def test_cancellation_during_the_last_step_comes_too_late(shop_with: Any, without_edition: bool) -> None:
    shop = shop_with("await flow.effect(charge, order)", without_edition=without_edition).start()
    assert not shop.effects[0].is_cancelled
    cancel(shop)
    assert shop.effects[0].is_cancelled
    assert (finish_all(shop), end_of(shop)) == (["charge"], ("done", True))


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_child_that_has_failed_defeats_neither_deadline_nor_cancellation(shop_with: Any, is_cancelled: bool) -> None:
    body = "return (await flow.first(flow.child(child), flow.sleep(2 * DAY)))[0]"
    shop = shop_with(body, CHILD.format(then="1 / 0")).start()
    with pytest.raises(ZeroDivisionError):
        shop.advance(DAY)
    if is_cancelled:
        cancel(shop)
    shop.advance(DAY)
    assert shop.end == (("cancelled", None) if is_cancelled else ("done", 1))
    shop.change(body, CHILD.format(then="await flow.sleep(DAY)"))
    assert shop.done == ["undone"]


def test_child_that_fails_in_its_compensation_lets_its_parent_go_on(shop_with: Any) -> None:
    shop = shop_with("await flow.child(child)", CHILD.format(then="pass").replace("raise", "1 / 0")).start()
    with pytest.raises(ZeroDivisionError):
        cancel(shop)
    assert shop.end == ("cancelled", None)


@pytest.mark.skipif(sys.version_info < (3, 11), reason="Python 3.10 has no groups of exceptions")
def test_handler_of_a_group_of_refusals_compensates(shop_with: Any) -> None:
    shop = shop_with("try:\n await flow.effect(charge, order)\nexcept* GivenUp:\n await flow.call(note, 'a')\n"
                     " await flow.effect(refund, order)\n await flow.call(release, order)").start()
    shop.finish(shop.effects[0], error="declined")
    cancel(shop)
    assert (finish_all(shop), shop.done) == (["refund"], ["a", "release"])
