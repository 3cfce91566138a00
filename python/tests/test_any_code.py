"""A command runs once, so its code may use random ids and the clock. `Sandbox` must not run it again."""

import time
import uuid

from outrigger import App, Sandbox, Transaction

app = App("tickets", {"t": "CREATE TABLE tickets (code TEXT, at INTEGER)"})
runs: list[str] = []


@app.command
def issue(tx: Transaction) -> str:
    runs.append(code := str(uuid.uuid4()))
    tx.sql("INSERT INTO tickets VALUES (?, ?)", code, time.time_ns())
    return code


def test_answer_and_row_are_of_the_same_run_also_under_a_repeated_key() -> None:
    with Sandbox(app) as sandbox:
        first, second = (sandbox.with_key("k").call(issue) for _ in range(2))
        assert [first] == [second] == runs == [code for (code,) in sandbox.sql("SELECT code FROM tickets")]
