"""Only the author's own refusal ends work quietly, and a race hides no success. Needs `outrigger` on the path."""

from collections.abc import Callable
from functools import partial
from typing import Any

import pytest
from support.workflows import DAY, Shop

from outrigger import NotFound

# `book` notes its name, and then does `act`.
PROGRAM = """
class Gone(NotFound): ...

def throw(error):
    raise error

@app.timer
def book(tx: Transaction) -> None:
    note(tx, "book")
    {act}

@app.effect
def pay(effect: Effect) -> None: ...

@app.outcome(pay)
def paid(tx: Transaction, outcome: Outcome[None]) -> None:
    book(tx)

@app.workflow
async def idle(flow: Flow) -> None:
    await flow.sleep(DAY)

@app.workflow
async def child(flow: Flow) -> str:
    receipt = await flow.effect(charge, 1)
    await flow.call(book)
    return receipt

@app.workflow
async def undoing_child(flow: Flow) -> None:
    try:
        await flow.sleep(DAY)
    except Cancelled:
        await flow.call(book)
        raise
"""
MISTAKES = {
    "ConstraintFailed": "tx.sql('INSERT INTO orders (id) VALUES (1), (1)')",
    "InvalidValue": "tx.sql('SELECT ?', float('nan'))",
    "NotFound": "tx.one(int, 'SELECT 1 WHERE 0')",
    "NoWorkflow": "tx.send('nobody', Shipped())",
    "TooManyMessages": "[tx.send(it, Shipped()) for it in 1001 * [tx.start(idle)]]",
    "WorkflowExists": "[tx.start(idle, id='twice') for _ in range(2)]",
}
BOOK = "await flow.call(book)"
BROKEN, MENDED = PROGRAM.format(act=MISTAKES["NoWorkflow"]), PROGRAM.format(act="pass")
FAILED = ("failed", None)


def ways_to_book(shop: Shop) -> list[Callable[[], object]]:
    """As a timer, as an outcome, and as a step."""
    shop.do("tx.after(DAY, book), tx.effect(pay)")
    return [partial(shop.advance, DAY), partial(shop.finish, shop.effects[0]), shop.start]


def settle(shop: Shop) -> None:
    while shop.effects:
        shop.finish(shop.effects[0], "receipt" if shop.waiting[0] == "charge" else None)


def failed_work(shop: Shop) -> list[str]:
    return [
        it for (it,) in shop.sql("SELECT name FROM outrigger_work WHERE failed_entry ORDER BY 1")
    ]


@pytest.mark.parametrize("kind", MISTAKES)
def test_refusal_of_the_package_makes_failed_work(shop_with: Any, kind: str) -> None:
    shop = shop_with(BOOK, PROGRAM.format(act=MISTAKES[kind]))
    for run in ways_to_book(shop):
        with pytest.raises((RuntimeError, NotFound), match=f"{kind}: |^not found$"):
            run()
    assert failed_work(shop) == ["book", "checkout", "paid"]
    shop.change(BOOK, MENDED)
    assert (shop.end, shop.done) == (FAILED, []), "only an operator repeats a step"


@pytest.mark.parametrize(
    "kind", ["Refused", "SoldOut", "Gone", "type('KeyReused', (Refused,), {})"]
)
def test_refusal_of_the_author_ends_work_quietly(shop_with: Any, kind: str) -> None:
    shop = shop_with(BOOK, PROGRAM.format(act=f"throw({kind}('no'))"))
    for run in ways_to_book(shop):
        run()
    assert (shop.end, shop.done, failed_work(shop)) == (("refused", None), [], [])


@pytest.mark.parametrize(
    "body",
    [
        f"try:\n await flow.call(reserve, 0)\nexcept SoldOut:\n {BOOK}\n raise",
        f"try:\n {BOOK}\nexcept NoWorkflow:\n raise",
        "await flow.child(child)",
        "await flow.first(flow.child(child), flow.sleep(DAY))",
        "await flow.all(flow.effect(charge, 1), flow.call(book))",
        "await flow.all(flow.call(reserve, 0), flow.call(book))",
    ],
)
def test_workflow_that_ends_on_the_spot_fails(shop_with: Any, body: str) -> None:
    shop = shop_with(body, BROKEN)
    with pytest.raises(RuntimeError, match="NoWorkflow: .*workflows retry"):
        settle(shop.start())
    shop.change(body, MENDED)
    assert (shop.end, shop.done, shop.waiting) == (FAILED, [], [])


def test_cancelled_child_fails_by_itself_because_no_parent_would_hear_of_it(shop_with: Any) -> None:
    shop = shop_with("await flow.child(undoing_child)", BROKEN).start()
    with pytest.raises(RuntimeError, match="NoWorkflow: .*workflows retry"):
        shop.do("tx.cancel_workflow('w')")
    assert (shop.end, failed_work(shop)) == (("cancelled", None), ["undoing_child"])


@pytest.mark.parametrize("step", [BOOK, "await flow.child(child)"])
@pytest.mark.parametrize(
    ("handler", "end", "done"),
    [
        ("await flow.call(release, order); raise", ("refused", None), ["release"]),
        ("raise SoldOut('no')", ("refused", None), []),
        ("return 7", ("done", 7), []),
    ],
)
def test_workflow_that_handles_the_refusal_ends(
    shop_with: Any, step: str, handler: str, end: Any, done: list[str]
) -> None:
    shop = shop_with(f"try:\n {step}\nexcept NoWorkflow:\n {handler}", BROKEN).start()
    settle(shop)
    assert (shop.end, shop.done) == (end, done)


def test_version_that_catches_the_refusal_goes_on_without_repeating_the_step(
    shop_with: Any,
) -> None:
    shop = shop_with(BOOK, BROKEN)
    with pytest.raises(RuntimeError, match="NoWorkflow: "):
        shop.start()
    shop.change(f"try:\n {BOOK}\nexcept NoWorkflow:\n await flow.call(release, order)", MENDED)
    assert (shop.end, shop.done) == (("done", None), ["release"])


@pytest.mark.parametrize(
    ("error", "result"), [(None, [1, [1, 2]]), ("stopped", [0, [2, 3]])], ids=["late", "stopped"]
)
def test_late_success_wins_over_a_message_which_keeps_its_place(
    shop_with: Any, error: str | None, result: Any
) -> None:
    shop = shop_with(
        "at, _ = await flow.first(flow.receive(Shipped), flow.effect(charge, order))\n"
        "return [at, [(await flow.receive(Shipped)).parcel for _ in range(2)]]"
    ).start()
    for parcel in 1, 2, 3:
        shop.do(f"tx.send('w', Shipped({parcel}))")
    shop.finish(shop.effects[0], "receipt", error)
    assert shop.end == ("done", result)


def test_child_that_succeeds_late_wins_over_a_message(shop_with: Any) -> None:
    shop = shop_with(
        "return await flow.first(flow.receive(Shipped), flow.child(paying))",
        "@app.workflow\nasync def paying(flow: Flow) -> str:\n return await flow.effect(charge, 1)",
    ).start()
    shop.do("tx.send('w', Shipped())")
    settle(shop)
    assert shop.end == ("done", [1, "receipt"])


@pytest.mark.parametrize(
    ("error", "result"),
    [("declined", [[1, "b"], [False, "b", "c"]]), (None, [[0, "a"], ["a", "b", "c"]])],
)
def test_late_success_wins_over_a_refusal_and_each_step_tells_of_its_own(
    shop_with: Any, error: str | None, result: Any
) -> None:
    shop = shop_with(
        "steps = [flow.effect(charge, it) for it in range(3)]\n"
        "return [await flow.first(*steps), [it.has_succeeded and it.result for it in steps]]"
    ).start()
    for end in ("a", error), ("b",), ("c",):
        shop.finish(shop.effects[0], *end)
    assert shop.end == ("done", result)


def test_steps_of_a_refused_all_and_single_steps_tell_of_their_success(shop_with: Any) -> None:
    shop = shop_with(
        "await (single := flow.effect(charge, 1))\n"
        "steps = flow.call(reserve, 0), flow.effect(charge, 2)\n"
        "try:\n await flow.all(*steps)\n"
        "except SoldOut:\n return [it.has_succeeded and it.result for it in (single, *steps)]"
    ).start()
    settle(shop)
    assert shop.end == ("done", ["receipt", False, "receipt"])


def test_step_that_has_lost_has_no_result(shop_with: Any) -> None:
    shop = shop_with(
        "await flow.first(flow.call(note, 'a'), loser := flow.sleep(DAY))\nloser.result"
    )
    with pytest.raises(TypeError, match="has no result.*has_succeeded"):
        shop.start()


def test_child_fails_by_itself_if_all_raises_another_refusal_in_its_place(shop_with: Any) -> None:
    shop = shop_with(
        "try:\n await flow.all(flow.call(reserve, 0), flow.child(child))\n"
        "except SoldOut:\n return 'sold out'",
        BROKEN,
    ).start()
    with pytest.raises(RuntimeError, match="NoWorkflow"):
        settle(shop)
    assert (shop.end, failed_work(shop)) == (("done", "sold out"), ["child"])
