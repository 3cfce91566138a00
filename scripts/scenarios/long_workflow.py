#!/usr/bin/env python3
"""One workflow at the limits of a step and of a journal, under killed leaders, beside clients with small commands.

Its first steps have the largest arguments and results, and fill the journal. So each further step replays all 12 MiB.
Fails unless the workflow ends with the right result, each of its commands ran once, the copies are equal, and no
other command has waited too long for it. A command that has met a killed leader does not count for that.

Needs the Python package msgspec.
"""

import argparse
import contextlib
import os
import signal
import statistics
import sys
import time

from harness.cluster import Cluster
from harness.run import REPOSITORY, Run, begin, fail, until
from shop import Caller

CLIENTS, STEP_BYTES, JOURNAL_BYTES = 8, 256 << 10, 12 << 20
PROGRAM = '''from outrigger import App, Effect, Flow, Transaction

app = App("chat", {"1": "CREATE TABLE turns (number INTEGER); CREATE TABLE visits (count INTEGER); INSERT INTO visits VALUES (0)"})

@app.effect(at_once=1)
def answer(effect: Effect, text: str, size: int) -> str:
    return ("Yes. " * size)[:size - len('""')]

@app.timer
def turn(tx: Transaction, number: int) -> int:
    return tx.execute("INSERT INTO turns VALUES (?)", number)

@app.workflow
async def chat(flow: Flow, sizes: list[int], turns: int) -> int:
    total = 0
    for size in sizes:
        question = ("Why? " * size)[:size - len(f'{{"text":"","size":{size}}}')]
        total += len(await flow.effect(answer, question, size))
    for number in range(turns):
        total += await flow.call(turn, number)
    return total

@app.command
def begin(tx: Transaction, sizes: list[int], turns: int) -> str:
    return tx.start(chat, sizes, turns, id="chat")

@app.command
def visit(tx: Transaction) -> None:
    tx.sql("UPDATE visits SET count = count + 1")

app.run()
'''


class Chat(Caller):
    def __init__(self, run: Run) -> None:
        super().__init__(run, Cluster(run, dev="cluster"))
        self.waits: list[tuple[float, float]] = []  # When each command has begun and ended.
        self.outages: list[tuple[float, float]] = []
        (program := run.root / "chat/chat.py").parent.mkdir()
        program.write_text(PROGRAM)
        os.environ["PYTHONPATH"] = str(REPOSITORY / "python")
        self.cluster.start("--", sys.executable, str(program))

    def visit(self, client: int) -> None:
        connection = self.cluster.nodes[client % 3].connect(60)
        while not self.run.ended.wait(0.02):
            began = time.monotonic()
            connection.ask("POST", "/v1/call/visit", "{}")
            self.waits.append((began, time.monotonic()))

    def await_step(self, number: int) -> None:
        def has_come() -> bool:
            [[state, error, count]] = self.rows("SELECT state, error, (SELECT count(*) FROM outrigger_steps) FROM outrigger_workflows")
            if state not in ("running", "done"):
                fail(f"the workflow is {state}: {error}")
            return bool(state == "done" or count >= number)

        until(f"the workflow has {number} steps", has_come, 1800, 0.2)

    def kill_leader(self) -> None:
        leader = self.cluster.leader()
        pids, began = leader.pids(), time.monotonic()
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        until("the leader is back", lambda: len(now := leader.pids()) == len(pids) and not set(now) & set(pids))
        self.cluster.heal()
        self.outages.append((began, time.monotonic()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--steps", type=int, default=1000, choices=range(25, 1001), metavar="25..1000")
    parser.add_argument("--kills", type=int, default=5)
    parser.add_argument("--most-wait-s", type=float, default=1)
    with begin(parser, "long-workflow") as run:
        steps, kills, large = run.given.steps, run.given.kills, JOURNAL_BYTES // (2 * STEP_BYTES)
        turns = steps - large
        left = JOURNAL_BYTES - sum(len(f'{{"number":{it}}}1') for it in range(turns)) - len("turn")
        sizes = [STEP_BYTES] * (large - 1) + [left // 2 - (large - 1) * STEP_BYTES]
        chat = Chat(run)
        chat.call("begin", "begin", sizes=sizes, turns=turns)
        for client in range(CLIENTS):
            run.thread(chat.visit, client)
        for kill in range(kills):
            chat.await_step(number := large // 2 + kill * turns // kills)
            run.say(f"the leader is killed after step {number}")
            chat.kill_leader()
        chat.await_step(steps + 1)
        waits = [end - began for began, end in chat.waits if all(end < first or began > last for first, last in chat.outages)]
        [[result, count, size]] = chat.rows(
            "SELECT result, count(*), sum(octet_length(s.args) + octet_length(value)) FROM outrigger_workflows, outrigger_steps s")
        run.say(f"{count} steps, {size} bytes. {len(waits)} other commands have waited {statistics.median(waits):.3f} s "
                f"in the median, and {max(waits):.3f} s at most")
        if (int(result), count) != (sum(sizes) - 2 * large + turns, steps):
            fail(f"the workflow has the result {result}")
        if chat.rows("SELECT count(*), count(DISTINCT number) FROM turns") != [[turns, turns]]:
            fail("a command of the workflow has not run exactly once")
        chat.check_copies()
        if max(waits) > run.given.most_wait_s:
            fail(f"a command has waited for more than {run.given.most_wait_s} s")


if __name__ == "__main__":
    main()
