"""The process for effects, over its standard input."""

import json
import socket
import subprocess
import sys
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest.mock import ANY

import pytest

from outrigger import App

NO_BUY = 'this version has no effect buy. If the function has a new name, write @app.effect(name="buy") above it'
PROGRAM = """
import asyncio, contextvars, decimal, sys, threading
from datetime import timedelta
from outrigger import App, NoWorkflow, Refused, RetryLater

app, kept = App("shop", {}), []
tenant = contextvars.ContextVar("tenant")
tenant.set("program")
decimal.getcontext().rounding = decimal.ROUND_HALF_UP

def swap_context():
    before = [tenant.get(), decimal.getcontext().rounding]
    tenant.set("attempt")
    decimal.getcontext().rounding = decimal.ROUND_DOWN
    return before

async def swap_context_in_task():
    await asyncio.sleep(0)
    return swap_context()

async def answer_ping(reader, writer):
    writer.write(await reader.readline())

@app.effect
async def connect(effect, port: int) -> None:
    kept.extend(await asyncio.open_connection("127.0.0.1", port))
    kept.append(asyncio.create_task(answer_ping(*kept)))

@app.effect
async def charge(effect, order: int) -> str:
    kept[1].write(b"%d" % order)
    return (await kept[0].readline()).decode()

@app.effect
def with_own_loop(effect) -> int:
    return asyncio.run(asyncio.sleep(0, 7))

in_threads, in_loop, ended = threading.Barrier(500), [], threading.Event()

@app.effect(at_once=500)
def meet_in_threads(effect, number: int) -> int:
    in_threads.wait()
    return number

@app.effect(at_once=500, per_second=0.5)
async def meet_in_loop(effect, number: int) -> int:
    in_loop.append(met := asyncio.Event())
    if len(in_loop) == 500:
        for it in in_loop:
            it.set()
    await met.wait()
    return number

@app.effect(at_once=1)
def do(effect, code: str) -> object:
    return eval(code)

@app.effect(at_once=1)
async def do_async(effect, code: str) -> object:
    return await eval(code)

async def throw(error):
    raise error

async def hang():
    try:
        await asyncio.Event().wait()
    finally:
        in_loop.append("cancelled")
        await asyncio.to_thread(ended.wait)

@app.outcome(charge)
def charged(tx, outcome, order: int) -> None: ...

@app.command
def buy(tx) -> None: ...

app.run()
"""


class Worker:
    def __init__(self, process: "subprocess.Popen[bytes]") -> None:
        assert process.stdin and process.stdout
        self.requests, self.answers = process.stdin, process.stdout

    def send(self, *requests: dict[str, Any]) -> None:
        self.requests.write("".join(f"{json.dumps(it)}\n" for it in requests).encode())
        self.requests.flush()

    def receive(self) -> Any:
        return json.loads(self.answers.readline())


def begin(number: int, name: str, /, timeout_ms: int = 60_000, **data: object) -> dict[str, Any]:
    return {**perform(name, **data), "op": "begin", "id": number, "attempt": 2, "timeout_ms": timeout_ms}


def perform(name: str, **data: object) -> dict[str, Any]:
    return {"op": "perform", "effect": {"id": "1-0", "name": name, "time_ms": 0, "data": data}}


@pytest.fixture
def worker(tmp_path: Path) -> Iterator[Worker]:
    (tmp_path / "shop.py").write_text(PROGRAM)
    pipe = subprocess.PIPE
    with subprocess.Popen([sys.executable, tmp_path / "shop.py"], stdin=pipe, stdout=pipe, stderr=pipe) as it:
        yield Worker(it)
        assert (it.communicate(timeout=60), it.returncode) == ((b"", b""), 0)


def test_async_effects_share_one_event_loop_that_also_runs_between_them(worker: Worker) -> None:
    """With a loop for each effect, a shared connection sent a charge, failed, and sent it again."""
    with socket.create_server(("127.0.0.1", 0)) as bank:
        worker.send(perform("connect", port=bank.getsockname()[1]))
        assert worker.receive()["result"] == "null"
        with bank.accept()[0] as connection:
            connection.settimeout(60)
            connection.sendall(b"ping\n")
            assert connection.recv(99) == b"ping\n"
            worker.send(perform("with_own_loop"), perform("charge", order=4))
            assert (worker.receive()["result"], connection.recv(99)) == ("7", b"4")
            connection.sendall(b"paid\n")
            assert worker.receive()["result"] == r'"paid\n"'


def test_inspect_says_whether_waiting_work_could_begin_and_begins_none(worker: Worker) -> None:
    worker.send({"op": "hello", "edition": 2027})
    assert worker.receive()["can"] == ["tables", "inspect"]
    for kind, name, args, error in [
        ("effect", "charge", {"order": 1}, None),
        ("outcome", "charged", {"order": 1}, None),
        ("timer", "buy", {}, None),
        ("effect", "buy", {}, NO_BUY),
        ("timer", "gone", {}, 'this version has no timer gone. If the function has a new name, write @app.timer(name="gone") above it'),
        ("effect", "charge", {}, "charge: Object missing required field `order`"),
        ("outcome", "charged", {"order": "1"}, "charged: Expected `int`, got `str` - at `$.order`"),
    ]:
        worker.send({"op": "inspect", "kind": kind, "name": name, "args": args})
        assert worker.receive().get("error") == error


def test_only_effects_with_a_limit_share_a_process(worker: Worker) -> None:
    worker.send({"op": "hello", "edition": 2027})
    assert worker.receive()["tables"]["effects"] == {
        "meet_in_threads": {"at_once": 500}, "meet_in_loop": {"at_once": 500, "per_second": 0.5},
        "do": {"at_once": 1}, "do_async": {"at_once": 1}}


@pytest.mark.parametrize(("name", "value"), [
    ("at_once", 0), ("at_once", 1001), ("at_once", 2.5), ("per_second", 0), ("per_second", float("nan")),
    ("timeout", 30), ("timeout", timedelta(microseconds=999)), ("timeout", timedelta(seconds=-1))])
def test_limit_out_of_range_is_refused_at_once(name: str, value: Any) -> None:
    with pytest.raises(ValueError, match=f"{name} must be"):
        App("shop", {}).effect(**{name: value})


@pytest.mark.parametrize("name", ["meet_in_threads", "meet_in_loop"])
def test_500_effects_run_at_once(worker: Worker, name: str) -> None:
    worker.send(*(begin(it, name, number=it) for it in range(500)))
    answers = [worker.receive() for _ in range(500)]
    assert {it["id"]: it["result"] for it in answers} == {it: str(it) for it in range(500)}


def test_effects_that_hang_stop_neither_200_others_nor_the_end_of_the_process(worker: Worker) -> None:
    worker.send(begin(900, "do", timeout_ms=1, code="ended.wait()"), begin(901, "do_async", code="hang()"),
                begin(902, "do_async", code="asyncio.to_thread(ended.wait)"))
    worker.send(*(begin(it, "do_async" if it % 2 else "do", code="asyncio.sleep(0)") for it in range(200)))
    assert sorted(worker.receive()["id"] for _ in range(200)) == [*range(200)]


def test_effect_is_cancelled_at_its_timeout_and_answered_when_it_has_ended(worker: Worker) -> None:
    worker.send(begin(1, "do_async", timeout_ms=1, code="hang()"))
    while True:
        worker.send(begin(2, "do", code="in_loop"))
        if worker.receive()["result"] == '["cancelled"]':
            break
    worker.send(begin(3, "do", code="ended.set()"))
    answers = sorted((worker.receive() for _ in range(2)), key=lambda it: it["id"])
    assert ", in hang\n" in answers[0].pop("traceback")
    assert answers == [
        {"id": 1, "error": "TimeoutError: do_async was cancelled after its timeout of 1 ms"}, {"id": 3, "result": "null"}]


def test_each_end_of_an_effect_is_its_own(worker: Worker) -> None:
    for name, code, answer in [
        ("do", "sys.exit(3)", {"error": "SystemExit: 3"}),
        ("do_async", "throw(SystemExit(3))", {"error": "SystemExit: 3"}),
        ("do_async", "asyncio.create_task(throw(KeyboardInterrupt()))", {"error": "KeyboardInterrupt: "}),
        ("do_async", "throw(asyncio.CancelledError())", {"error": "CancelledError: "}),
        ("do_async", "throw(Refused('no money'))", {"result": {"refused": "no money"}}),
        ("do", "float('nan')", {"error": "nan is not a finite number", "kind": "result"}),
        ("do", 7, {"error": "do: Expected `str`, got `int` - at `$.code`", "kind": "unfit"}),
        ("buy", "", {"error": NO_BUY, "kind": "unfit"}),
        ("do_async", "asyncio.sleep(0, 7)", {"result": "7"}),
    ]:
        worker.send(begin(1, name, code=code))
        has_traceback = "error" in answer and answer.get("kind") != "result"
        assert worker.receive() == {"id": 1, **answer, **({"traceback": ANY} if has_traceback else {})}


@pytest.mark.skipif(sys.version_info < (3, 11), reason="Python 3.10 has no groups of exceptions")
def test_refusal_inside_a_task_group_gives_the_effect_up(worker: Worker) -> None:
    worker.send(begin(1, "do_async", code="throw(ExceptionGroup('', [OSError(), ExceptionGroup('', [Refused('no money')])]))"))
    assert worker.receive() == {"id": 1, "result": {"refused": "no money"}}


def test_failed_attempt_does_not_wait_for_a_thread_that_it_has_only_started(worker: Worker) -> None:
    worker.send(begin(1, "do_async", code="(asyncio.get_running_loop().run_in_executor(None, ended.wait), throw(OSError()))[1]"))
    assert worker.receive()["error"] == "OSError: "


@pytest.mark.skipif(sys.version_info < (3, 11), reason="Python 3.10 has no groups of exceptions")
def test_refusal_of_the_author_hides_none_of_the_package(worker: Worker) -> None:
    worker.send(begin(1, "do_async", code="throw(ExceptionGroup('', [Refused('no money'), NoWorkflow('gone')]))"))
    assert worker.receive() == {"id": 1, "result": {"refused": "gone"}, "by_author": False}


def test_plain_refusal_that_the_package_raises_is_not_the_authors(worker: Worker) -> None:
    worker.send(begin(1, "do", code="sys.modules['outrigger'].Machine.query(None, '')"))
    assert worker.receive() == {"id": 1, "result": {"refused": "this program has no queries"}, "by_author": False}


@pytest.mark.parametrize("op", ["perform", "begin"])
def test_effect_says_when_to_try_again(worker: Worker, op: str) -> None:
    for arguments, error, pause_ms in [
        ("timedelta(seconds=30), 'busy'", "RetryLater: busy", 30_000),
        ("timedelta(microseconds=1), OSError('busy')", "RetryLater: busy", 1),
        ("timedelta(seconds=-1)", "RetryLater: the effect has asked for a pause", -1000),
        ("timedelta(days=365), 'busy'", "RetryLater: busy", 365 * 86_400_000),
        ("30", "TypeError: RetryLater needs a timedelta, such as timedelta(seconds=30), not 30", None),
    ]:
        worker.send({**begin(1, "do_async", code=f"throw(RetryLater({arguments}))"), "op": op})
        answer = worker.receive()
        assert (answer["error"], answer.get("retry_after_ms")) == (error, pause_ms)


@pytest.mark.parametrize("op", ["perform", "begin"])
def test_each_attempt_begins_with_the_context_of_the_program(worker: Worker, op: str) -> None:
    for name, code in 2 * [("do", "swap_context()"), ("do", "swap_context_in_task()"), ("do_async", "swap_context_in_task()")]:
        worker.send({**begin(1, name, code=code), "op": op})
        assert worker.receive()["result"] == '["program","ROUND_HALF_UP"]'
