"""One wake-up of a workflow, with journals written by hand. It needs no node."""

import asyncio
import datetime as dates
import gc
import io
import json
import logging
import os
import random
import secrets
import subprocess
import sys
import time
import uuid
import warnings
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from random import choice
from typing import Any

import pytest
from outrigger._program.app import read_request

from outrigger import App, Effect, Flow, GivenUp, Refused, Transaction

pytestmark = pytest.mark.filterwarnings("error")
DAY = timedelta(days=1)


@dataclass
class Card:
    digits: str


class SoldOut(Refused):
    pass


def reserve(tx: Transaction, order: int, tags: frozenset[str] = frozenset(), extra: dict[str, int] | None = None) -> Card:
    return tx.one(Card, "SELECT digits FROM cards")


def charge(effect: Effect, order: int) -> str:
    return ""


@pytest.fixture(autouse=True)
def no_noise(capfd: pytest.CaptureFixture[str]) -> Iterator[None]:
    with warnings.catch_warnings():  # Earlier tests can have left garbage.
        warnings.simplefilter("ignore", ResourceWarning)
        gc.collect()
    yield
    gc.collect()
    assert capfd.readouterr() == ("", "")


def app_with(workflow: Any) -> App:
    app = App("test", {})
    app.command(reserve)
    app.effect(tries=3)(charge)
    app.workflow(workflow)
    return app


def run(app: App, replies: bytes = b"", **request: Any) -> Any:
    answers, line = io.BytesIO(), json.dumps({"op": "run", "level": 14, **request}, separators=(",", ":"))
    app._run(read_request(line), io.BytesIO(replies), answers, lambda error, _: f"{type(error).__name__}: {error}")
    return json.loads(answers.getvalue().splitlines()[-1])


def wake(workflow: Any, *waits: dict[str, Any], changes: tuple[str, ...] = ()) -> Any:
    """Returns the value, or the text of the error."""
    journal = {"id": "order/7", "started_ms": 1000, "changes": changes, "waits": waits}
    answer = run(app_with(workflow), kind="workflow", name=workflow.__name__, workflow=journal)
    return answer.get("value") or answer["error"]


def ended(kind: str, name: str, args: Any, **outcome: Any) -> dict[str, Any]:
    return {"ended_ms": 2000, "steps": [{"kind": kind, "name": name, "args": args, **outcome}]}


RESERVED = ended("call", "reserve", {"order": 7}, value={"digits": "42"})
CHARGING = {"steps": [{"kind": "effect", "name": "charge", "args": {"order": 7}}]}
CHARGE = {"first": False, "steps": [{**CHARGING["steps"][0], "tries": 3}]}  # type: ignore[dict-item]


def test_replay_gives_stored_values_and_stops_at_the_open_wait() -> None:
    async def order(flow: Flow) -> None:
        assert (flow.id, flow.now.timestamp()) == ("order/7", 1)
        assert await flow.all() == ()
        assert await flow.call(reserve, 7) == Card("42")
        assert flow.now.timestamp() == 2
        await flow.effect(charge, order=7)

    assert wake(order, RESERVED) == {"passed": 1, "changes": {}, "wait": CHARGE}
    assert wake(order, RESERVED, CHARGING) == {"passed": 1, "changes": {}, "wait": CHARGE, "matches": True}


@pytest.mark.parametrize(("stored", "matches"), [
    ({"order": 7, "tags": ["a", "b", "c"], "extra": {"x": 1, "y": 2}}, True),
    ({"extra": {"y": 2, "x": 1}, "tags": ["c", "a", "b"], "order": 7}, True),
    ({"order": 8, "tags": ["a", "b", "c"], "extra": {"x": 1, "y": 2}}, False),
    ({"order": "7"}, False),
    ({"order": 7, "gone": 1}, False),
])
def test_arguments_match_by_meaning(stored: dict[str, Any], matches: bool) -> None:
    async def order(flow: Flow) -> None:
        await flow.call(reserve, 7, frozenset("abc"), {"x": 1, "y": 2})

    assert wake(order, ended("call", "reserve", stored, value={"digits": ""}))["passed"] == matches


def test_new_argument_with_its_default_matches() -> None:
    async def order(flow: Flow) -> None:
        await flow.call(reserve, 7, extra=None)

    assert wake(order, RESERVED) == {"passed": 1, "changes": {}, "result": None}


def test_body_can_catch_neither_a_mismatch_nor_a_value_that_does_not_fit() -> None:
    async def order(flow: Flow) -> str:
        try:
            await flow.call(reserve, 7)
        except BaseException:  # noqa: BLE001
            return "caught"
        return "done"

    assert wake(order, CHARGING).keys() == {"passed", "changes", "wait"}
    error = wake(order, ended("call", "reserve", {"order": 7}, value=42))
    assert "workflow order at test_replay.py:" in error
    assert "flow.call(reserve): its result in the journal does not fit the present type: Expected `object`" in error


def test_refusals_keep_their_classes() -> None:
    async def order(flow: Flow) -> None:
        with pytest.raises(SoldOut, match="no tea"):
            await flow.call(reserve, 7)
        try:
            await flow.effect(charge, 7)
        except GivenUp as error:
            raise SoldOut(f"after {error}") from None

    sold_out = ended("call", "reserve", {"order": 7}, refused={"kind": "SoldOut", "detail": "no tea"})
    given_up = ended("effect", "charge", {"order": 7}, refused={"kind": "GivenUp", "detail": "3 tries"})
    assert wake(order, sold_out, given_up)["refused"] == {"kind": "SoldOut", "detail": "after 3 tries"}


def test_changed_keeps_its_first_answer() -> None:
    async def order(flow: Flow) -> list[bool]:
        early = flow.changed("early")
        await flow.call(reserve, 7)
        return [early, flow.changed("early"), flow.changed("late")]

    assert wake(order, RESERVED) == {"passed": 1, "changes": {"early": False, "late": True}, "result": [False, False, True]}
    assert wake(order, RESERVED, changes=("early",))["result"] == [True, True, True]
    assert app_with(order)._declare()["workflows"] == {"order": {"changes": ["early", "late"]}}


@pytest.mark.parametrize(("delay", "after_ms"), [(timedelta(microseconds=1), 1), (-DAY, 0), (DAY, 86_400_000)])
def test_sleep_never_ends_early_and_takes_a_deadline_that_has_passed(delay: timedelta, after_ms: int) -> None:
    async def order(flow: Flow) -> None:
        await flow.first(flow.sleep(delay), flow.receive(Card, timeout=delay), flow.receive(Card))

    assert [it.get("after_ms") for it in wake(order)["wait"]["steps"]] == [after_ms, after_ms, None]


async def with_finally(flow: Flow) -> None:
    try:
        await flow.effect(charge, 7)
    finally:
        flow.changed("while closing")
        await flow.call(reserve, 7)


async def with_bare_except(flow: Flow) -> None:
    while True:
        try:
            await flow.effect(charge, 7)
        except:  # noqa: E722, S112
            continue


async def with_stubborn_helpers(flow: Flow) -> None:
    while True:
        try:
            await with_bare_except(flow)
        except:  # noqa: E722
            await with_finally(flow)


async def with_error_in_finally(flow: Flow) -> None:
    try:
        await flow.effect(charge, 7)
    finally:
        flow.call(reserve, 7)
        raise SoldOut


@pytest.mark.parametrize("workflow", [with_finally, with_bare_except, with_stubborn_helpers, with_error_in_finally])
def test_no_step_acts_while_a_waiting_workflow_is_closed(workflow: Any) -> None:
    assert wake(workflow) == {"passed": 0, "changes": {}, "wait": CHARGE}


async def helper(flow: Flow) -> str:
    return await flow.effect(charge, 7)


async def hidden_sleep(flow: Flow) -> None:
    try:
        await asyncio.sleep(1)
    except BaseException:  # noqa: BLE001
        await flow.sleep(DAY)


async def retried_gather(flow: Flow) -> None:
    while True:
        try:
            await asyncio.gather(flow.effect(charge, 7), flow.effect(charge, 8))
        except RuntimeError:
            continue


async def forgotten(flow: Flow) -> None:
    flow.call(reserve, 7)
    await flow.effect(charge, 7)


async def forgotten_helper(flow: Flow) -> None:
    helper(flow)  # type: ignore[unused-coroutine]
    await flow.sleep(DAY)


async def twice(flow: Flow) -> None:
    step = flow.call(reserve, 7)
    await step
    await step


@pytest.mark.parametrize(("body", "text"), [
    (lambda flow: asyncio.sleep(0), "can await only the steps of its flow"),
    (lambda flow: asyncio.sleep(1), "it uses asyncio, but a workflow can await only the steps"),
    (hidden_sleep, "Write flow.sleep for asyncio.sleep"),
    (retried_gather, "flow.all for asyncio.gather"),
    (forgotten, "flow.call(reserve) was made, but not awaited before the workflow went on. Write await"),
    (forgotten_helper, "helper(…) was never awaited. Write await"),
    (twice, "flow.call(reserve) is awaited twice"),
    (lambda flow: flow.all(*[flow.sleep(DAY)] * 2), "flow.sleep(…) is awaited twice"),
    (lambda flow: flow.call(charge, 7), "charge has @app.effect, so write flow.effect(charge, …)"),
    (lambda flow: flow.effect(reserve, 7), "so write flow.call(reserve, …)"),
    (lambda flow: flow.child(helper), "it needs a function with @app.workflow"),
    (lambda flow: flow.effect(charge), "flow.effect(charge): missing a required argument: 'order'"),
    (lambda flow: flow.effect(charge, "7"), "Expected `int`, got `str`"),
    (lambda flow: flow.sleep(30), "it needs a timedelta"),
    (lambda flow: flow.receive(str), "it needs a dataclass"),
    (lambda flow: flow.first(), "would wait for ever"),
    (lambda flow: flow.all(flow.first(flow.sleep(DAY))), "not flow.first(…). For several steps in one place"),
    (lambda flow: flow.all(helper(flow), helper(flow)), "not helper(…)"),
    (lambda flow: flow.again(1), "flow.again(…): too many positional arguments"),
])
def test_mistake_says_what_and_where_and_cannot_be_caught(body: Callable[[Flow], Any], text: str) -> None:
    async def order(flow: Flow) -> None:
        try:
            await body(flow)
        except Exception:  # noqa: BLE001
            return

    error = wake(order, *[RESERVED] * (body is twice))
    assert text in error and error.startswith("TypeError: workflow order at test_replay.py:")


def test_step_that_is_forgotten_at_the_end_is_an_error() -> None:
    async def returns(flow: Flow) -> None:
        flow.again()

    async def refuses(flow: Flow) -> None:
        flow.call(reserve, 7)
        raise SoldOut

    assert "flow.again(…) was made, but not awaited" in wake(returns)
    assert "flow.call(reserve) was made, but not awaited" in wake(refuses)


def test_steps_can_be_made_first_and_awaited_together() -> None:
    async def order(flow: Flow) -> None:
        a = flow.effect(charge, 7)
        b = flow.effect(charge, 8)
        await flow.all(a, b)

    assert [it["args"] for it in wake(order)["wait"]["steps"]] == [{"order": 7}, {"order": 8}]


def test_exit_and_a_result_of_another_type_are_errors() -> None:
    async def exits(flow: Flow) -> None:
        sys.exit(1)

    async def returns(flow: Flow) -> float:
        return float("nan")

    assert "it has raised SystemExit(1)" in wake(exits)
    assert "nan is not a finite number" in wake(returns)


def test_workflow_runs_within_the_event_loop_of_a_test() -> None:
    async def test() -> None:
        assert "it uses asyncio" in wake(hidden_sleep)
        await asyncio.sleep(0.001)

    asyncio.run(test())


def test_asyncio_is_noticed_when_the_workflow_is_the_first_to_import_it() -> None:
    code = """if True:
        import outrigger, sys
        app = outrigger.App("test", {})

        @app.workflow
        async def order(flow):
            try:
                await __import__("asyncio").sleep(1)
            except RuntimeError:
                pass

        app._declare()
        assert "asyncio" not in sys.modules
        app._call(outrigger._program.app.Request(kind="workflow", name="order"), print)"""
    assert b"it uses asyncio" in subprocess.run([sys.executable, "-c", code], capture_output=True, check=False).stderr


def test_every_refusal_of_a_step_goes_to_the_workflow_but_wrong_arguments_do_not() -> None:
    step: dict[str, Any] = {"kind": "step", "name": "reserve", "work": "3-0"}
    assert run(app_with(helper), b'{"columns": [], "rows": []}\n', args={"order": 7}, **step)["kind"] == "NotFound"
    assert "missing required field" in run(app_with(helper), args={}, **step)["error"]


def test_workflow_must_be_async() -> None:
    with pytest.raises(TypeError, match="write it with async def"):
        app_with(lambda flow: None)


def test_direct_calls_that_a_replay_cannot_repeat_are_flaws() -> None:
    now = datetime.utcnow

    async def order(flow: Flow) -> None:
        from time import monotonic

        def nested() -> object:
            return [uuid.uuid4() for _ in os.urandom(2)], uuid.uuid1(), now()

        print(random.random(), choice("ab"), secrets.token_hex(), time.time(), monotonic())
        print(dates.datetime.now(dates.timezone.utc), date.today())
        time.sleep(1)  # noqa: ASYNC251
        await asyncio.gather()

    flaws = app_with(order)._declare()["flaws"]
    assert all(it.startswith("workflow order at test_replay.py:") and len(it) <= 300 for it in flaws)
    assert sorted(it.split(" calls ")[1].split(",")[0] for it in flaws) == [
        "asyncio.gather", "datetime.now", "datetime.today", "datetime.utcnow", "os.urandom", "random.choice",
        "random.random", "secrets.token_hex", "time.monotonic", "time.sleep", "time.time", "uuid.uuid1", "uuid.uuid4"]


def test_logging_helpers_and_pure_functions_are_no_flaws() -> None:
    async def order(flow: Flow, random: int = 0) -> None:
        logging.getLogger("shop").debug("%s %s", random.real, uuid.uuid5(uuid.NAMESPACE_URL, flow.id))
        try:
            await flow.sleep(datetime.fromisoformat("2030-01-01T00:00+00:00") - flow.now)
        except asyncio.CancelledError:
            flow.now.time()
        await helper(flow)

    assert app_with(order)._declare()["flaws"] == []
    assert wake(order, ended("sleep", "", {}, value=None))["wait"] == CHARGE
