"""Statements that travel together. A command must end as if each one had made its own trip."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import pytest
from outrigger._program import conversation as _conversation

from outrigger import App, ConstraintFailed, Sandbox, Transaction

INSERT = "INSERT INTO t VALUES (?)"
COUNT = "SELECT count(*) FROM t"
app, bodies, sent = App("trips", {"1": "CREATE TABLE t (v UNIQUE)"}), list[Any](), list[Any]()


@app.command
def play(tx: Transaction) -> Any:
    return bodies[-1](tx)


@pytest.fixture
def sandbox(monkeypatch: pytest.MonkeyPatch) -> Iterator[Sandbox]:
    def send(pipe: Any, message: dict[str, Any]) -> None:
        sent.append(len(message["ask"]) if isinstance(message.get("ask"), list) else int("ask" in message))
        original(pipe, message)

    original = _conversation.send
    monkeypatch.setattr(_conversation, "send", send)
    with Sandbox(app) as sandbox:
        yield sandbox


def call(sandbox: Sandbox, body: Callable[[Transaction], Any]) -> Any:
    """Afterwards, `sent` has the number of requests in each message of the program."""
    bodies.append(body)
    sent.clear()
    return sandbox.call(play)


def test_statement_runs_at_once_also_if_nobody_reads_its_answer(sandbox: Sandbox) -> None:
    """Found by a loop that worked until a time: its statements all ran afterwards."""
    reached = []

    def body(tx: Transaction) -> None:
        for value in (1, 1, 2):
            tx.sql(INSERT, value)
            reached.append(value)

    with pytest.raises(ConstraintFailed):
        call(sandbox, body)
    assert (reached, sent) == ([1], [1, 1, 0])


@pytest.mark.first_python
def test_long_statements_and_long_answers_take_several_trips(sandbox: Sandbox) -> None:
    def body(tx: Transaction) -> None:
        tx.executemany(INSERT, [(number,) for number in range(10_000)])
        for number in range(10_000, 10_020):
            tx.batch(("SELECT zeroblob(1000000)",), (INSERT, number))
        # Last, because SQLite would read these keys for each later row.
        tx.executemany(INSERT, [(f"{number}" * 1_000_000,) for number in range(20)])

    call(sandbox, body)
    assert sandbox.sql(COUNT) == [(10_040,)]
    assert len(sent) < 100


def test_batch_and_a_list_of_rows_take_one_trip(sandbox: Sandbox) -> None:
    def body(tx: Transaction) -> Any:
        return tx.executemany(INSERT, [(1,), (2,)]), tx.batch((COUNT,), ("SELECT v FROM t WHERE v IN (?)", [2, 3])), tx.batch()

    assert (call(sandbox, body), sent) == ([2, [[[2]], [[2]]], []], [2, 2, 0])
    with pytest.raises(TypeError, match="batch needs a tuple for each statement"):
        call(sandbox, lambda tx: tx.batch(COUNT))
    with pytest.raises(TypeError, match=r"write batch\(\*list\)"):
        call(sandbox, lambda tx: tx.batch([(COUNT,), (COUNT,)]))


@pytest.mark.parametrize(("wrong", "kind"), [((1,), ConstraintFailed), (7, TypeError), ((object(),), TypeError)])
def test_rows_before_a_wrong_one_stay_and_those_after_it_do_not_run(sandbox: Sandbox, wrong: Any, kind: Any) -> None:
    def body(tx: Transaction) -> None:
        with pytest.raises(kind):
            tx.executemany(INSERT, [(1,), wrong, (2,)])

    call(sandbox, body)
    assert sandbox.sql("SELECT v FROM t") == [(1,)]


def test_iterator_of_rows_sees_what_its_earlier_rows_have_written(sandbox: Sandbox) -> None:
    call(sandbox, lambda tx: tx.executemany(INSERT, ((tx.one(int, COUNT),) for _ in range(3))))
    assert sandbox.sql("SELECT v FROM t ORDER BY v") == [(0,), (1,), (2,)]
