#!/usr/bin/env python3
"""Live queries and the numbers of functions: 1,000 watchers, one that does not read, tokens, and faults.

Fails if a watcher misses the present value, or sees an older value or id after a newer one; if a query runs
without need; if a name that does not exist gets a metric; or if the log of a slow call has its values.
Prints how long a change takes to reach a watcher, and does not judge that.

Needs the Python package msgspec. Partitions need root.
"""

import argparse
import asyncio
import contextlib
import itertools
import json
import os
import random
import re
import resource
import shutil
import socket
import statistics
import sys
import threading
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

from harness.cluster import Cluster
from harness.load import turns
from harness.namespaces import enter_namespace
from harness.node import HTTP, Node
from harness.run import PATIENCE_S, REPOSITORY, Run, begin, fail, until
from harness.usage import memory_mb
from harness.web import Answer, Connection
from shop import faults

WATCHERS, IDLE_S = 1000, 12
LARGE_BYTES, FILLING_CHANGES, LARGE_CHANGES = 400_000, 15, 60
SILENCE_S = 20  # Four heartbeats. After that, a client takes the node for dead.
NOT_FINAL = (0, 503, 504)  # A busy machine can have an election at any time, which causes these statuses.
# Each counter has its own table, because a node watches tables.
PROGRAM = '''import time
from dataclasses import dataclass

from outrigger import App, Flow, Reader, Transaction

EDITION = 0
TABLES = ["busy", "rare", "idle", "crowd", "other", "large", "divisor"]
SCHEMA = "".join(f"CREATE TABLE {it} (count INTEGER); INSERT INTO {it} VALUES (0);" for it in TABLES)
app = App("live", migrations={"1": SCHEMA})

@app.command
def add(tx: Transaction, table: str, amount: int = 1) -> int:
    return tx.one(int, f"UPDATE {table} SET count = count + ? RETURNING count", amount)

@app.query
def count(db: Reader, table: str) -> int:
    return db.one(int, f"SELECT count FROM {table}")

@app.query
def edition_and_count(db: Reader, table: str) -> tuple[int, int]:
    return EDITION, count(db, table)

@app.query
def crowd(db: Reader, plus: int) -> int:
    return count(db, "crowd") + plus

@app.query
def large(db: Reader, size: int) -> str:
    return str(count(db, "large")).ljust(size)

@app.query
def share(db: Reader) -> int:
    return 12 // count(db, "divisor")

@app.query
def time_of_library(db: Reader) -> str:
    return db.now.isoformat()

@app.query
def time_of_sql(db: Reader) -> str:
    return db.one(str, "SELECT datetime('now')")

@app.query
def sluggish(db: Reader, word: str) -> None:
    began = time.monotonic()
    while time.monotonic() < began + 0.15:
        db.sql("""WITH RECURSIVE n(i) AS (VALUES (0) UNION ALL SELECT i + 1 FROM n WHERE i < 200000)
            SELECT sum(i) FROM n, idle WHERE count NOT IN (?, 'secret-literal')""", word)

@dataclass
class Approval:
    by: str

@app.workflow
async def review(flow: Flow) -> str:
    return (await flow.receive(Approval)).by

@app.command
def submit(tx: Transaction) -> None:
    tx.start(review, id="review")

@app.command
def approve(tx: Transaction, by: str) -> None:
    tx.send("review", Approval(by))

@app.query
def own_clock(db: Reader) -> int:
    return int(time.time())

@app.query
def progress(db: Reader) -> str:
    found = db.workflow("review")
    return f"{found.state} {found.result}" if found else "none"

app.run()
'''


class Event(NamedTuple):
    at: float
    asked_at: float  # When its stream was requested. So it also tells the streams apart.
    id: int
    is_problem: bool
    data: Any


class Watcher:
    """A client of server-sent events. When its stream ends, it asks any of its nodes again."""

    def __init__(self, nodes: list[Node], query: str, token: str = "", events_per_stream: int = 0) -> None:
        self.nodes, self.query, self.token, self.events_per_stream = nodes, query, token, events_per_stream
        self.events: list[Event] = []
        self.statuses: list[int] = []  # Of each answer.
        self.heartbeats = self.ended_streams = 0
        self.may_read = asyncio.Event()
        self.may_read.set()

    @property
    def value(self) -> Any:
        return self.events[-1].data if self.events else None

    @property
    def has_one_stream(self) -> bool:
        """A node may turn the watcher away before the first value, but must not end the stream."""
        return self.statuses[-1:] == [200] and all(it in NOT_FINAL for it in self.statuses[:-1])

    async def follow(self, connecting: asyncio.Semaphore) -> None:
        while True:
            with contextlib.suppress(OSError, EOFError, asyncio.TimeoutError), contextlib.ExitStack() as stack:
                async with connecting:
                    asked_at, port = time.monotonic(), random.choice(self.nodes).port + HTTP
                    reader, writer = await asyncio.open_connection("127.0.0.1", port)
                    stack.callback(writer.close)
                    # So that the node soon notices a watcher that does not read.
                    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
                    writer.write(self.request())
                    head = await asyncio.wait_for(reader.readuntil(b"\r\n\r\n"), SILENCE_S)
                self.statuses.append(int(head.split()[1]))
                if self.statuses[-1] == 200:
                    if b"text/event-stream" not in head:
                        raise ValueError(f"the answer is no stream: {head!r}")
                    await self.read(reader, asked_at)
            await asyncio.sleep(0.1)

    def request(self) -> bytes:
        lines = [f"GET /v1/query/{self.query} HTTP/1.1", "Host: 127.0.0.1", "Accept: text/event-stream"]
        lines += [f"Authorization: Bearer {self.token}"] if self.token else []
        lines += [f"Last-Event-ID: {self.events[-1].id}"] if self.events else []
        return "\r\n".join([*lines, "", ""]).encode()

    async def read(self, reader: asyncio.StreamReader, asked_at: float) -> None:
        async def read_chunk() -> bytes:
            size = int(await reader.readuntil(b"\r\n"), 16)
            return (await reader.readexactly(size + 2))[:-2]

        rest, enough = b"", len(self.events) + (self.events_per_stream or sys.maxsize)
        while len(self.events) < enough:
            await self.may_read.wait()
            # In HTTP/1.1, an empty chunk ends the answer.
            if not (chunk := await asyncio.wait_for(read_chunk(), SILENCE_S)):
                self.ended_streams += 1
                return
            *blocks, rest = (rest + chunk).split(b"\n\n")
            for block in blocks:
                self.take(block.decode(), asked_at)

    def take(self, block: str, asked_at: float) -> None:
        fields = {name: value for name, _, value in (it.partition(": ") for it in block.split("\n"))}
        if "data" in fields:
            data = json.loads(fields["data"])
            # The padding of large values would fill the memory of this process.
            data = data.rstrip() if isinstance(data, str) else data
            is_problem = fields.get("event") == "problem"
            self.events.append(Event(time.monotonic(), asked_at, int(fields["id"]), is_problem, data))
        else:
            self.heartbeats += 1


class Live:
    """The cluster with its program. All watchers share one event loop, in a thread of its own."""

    def __init__(self, run: Run) -> None:
        self.run, self.cluster = run, Cluster(run)
        self.nodes, self.program, self.edition = self.cluster.nodes, run.root / "live/live.py", 0
        self.program.parent.mkdir()
        self.program.write_text(PROGRAM)
        # A copy: the nodes would notice an edit during the run.
        os.environ["PYTHONPATH"] = str(shutil.copytree(REPOSITORY / "python", run.root / "site-packages"))
        # An upgrade waits until the old id of a wiped node counts as dead.
        self.cluster.start("--raft-flags=--dead-after-ms=10000", "--", sys.executable, str(self.program))
        self.add("other")
        self.loop = asyncio.new_event_loop()
        run.thread(self.loop.run_forever)

    @contextlib.contextmanager
    def watching(self, *watchers: Watcher) -> Iterator[None]:
        # A node closes connections if hundreds have not sent their request yet.
        connecting = asyncio.Semaphore(48)
        tasks = [asyncio.run_coroutine_threadsafe(it.follow(connecting), self.loop) for it in watchers]
        try:
            yield
        finally:
            for task in tasks:
                if not task.cancel():
                    task.result()  # Raises what has ended the watcher.

    def follower(self) -> Node:
        return self.cluster.others(self.cluster.leader())[0]

    def call(self, name: str, **args: object) -> Any:
        """Runs a command exactly once."""
        key = {"Idempotency-Key": str(uuid.uuid4())}

        def ask() -> bytes:
            with contextlib.closing(random.choice(self.nodes).connect()) as connection:
                answer = connection.ask("POST", f"/v1/call/{name}", json.dumps(args), key)
            return answer.body if answer.status == 200 else b""

        return json.loads(until(f"{name} is answered", ask))

    def add(self, table: str) -> int:
        return int(self.call("add", table=table))

    def upgrade(self) -> None:
        self.edition += 1
        self.program.write_text(PROGRAM.replace("EDITION = 0", f"EDITION = {self.edition}"))

        def has_switched() -> bool:
            # Other scenarios test the trial, which could take a minute here.
            words = ("upgrade", "--trial-time=1s", "--force")
            for thread in [self.run.thread(it.command, *words) for it in self.nodes]:
                thread.join()
            answer = self.cluster.leader().post("query/edition_and_count", '{"table": "rare"}')
            return bool(answer) and json.loads(answer)[0] == self.edition

        until("the new version answers", has_switched)


def await_value(watchers: list[Watcher], value: object) -> None:
    what = f"the watchers of {watchers[0].query} have {value}"
    until(what, lambda: all(it.value == value for it in watchers), pause_s=0.005)


def final_answer(connection: Connection, route: str, body: str) -> Answer:
    """The request has no key, so a command may run more than once."""
    def ask() -> Answer | None:
        answer = connection.ask("POST", f"/v1/{route}", body)
        return None if answer.status in NOT_FINAL else answer

    return until(f"{route} gets a final answer at port {connection.port}", ask)


def metrics(node: Node) -> str:
    def ask() -> str:
        text = node.connect(30).get("/metrics").decode()
        # A node leaves the functions out if its state machine answers late.
        return text if "outrigger_function_calls_total{" in text else ""

    return until(f"{node.name} has the metrics of functions", ask)


def functions(node: Node) -> str:
    return until(f"{node.name} lists the functions", lambda: node.connect(30).get("/v1/functions")).decode()


def runs(nodes: list[Node], query: str) -> int:
    line = rf'outrigger_function_calls_total{{kind="query",name="{query}"}} (\d+)'
    return sum(int(count) for node in nodes for count in re.findall(line, metrics(node)))


def failing_query_recovers(live: Live) -> None:
    watcher = Watcher(live.nodes, "share")
    with live.watching(watcher):
        until("the first event", lambda: watcher.events)
        live.call("add", table="divisor", amount=3)
        await_value([watcher], 4)
        live.call("add", table="divisor", amount=-3)
        until("the query fails again", lambda: watcher.events[-1].is_problem)
        live.call("add", table="divisor", amount=2)
        await_value([watcher], 6)
    seen = [(it.data["status"], it.data["error"]) if it.is_problem else it.data for it in watcher.events]
    if seen != [(422, "QueryFailed"), 4, (422, "QueryFailed"), 6] or not watcher.has_one_stream:
        fail(f"one stream should have two problems and two values: {watcher.statuses}, {watcher.events}")


def client_waits_for_workflow(live: Live) -> None:
    watchers = [Watcher([node], "progress") for node in live.nodes]
    with live.watching(*watchers):
        await_value(watchers, "none")
        live.call("submit")
        await_value(watchers, "running None")
        live.call("approve", by="ann")
        await_value(watchers, "done ann")


def time_changes_by_itself(live: Live) -> None:
    """These queries read no table, so no write makes them run."""
    watchers = [Watcher([node], query) for node in live.nodes for query in ("time_of_library", "time_of_sql")]
    with live.watching(*watchers):
        until("each watcher has three times", lambda: all(len({e.data for e in it.events}) >= 3 for it in watchers))
    if any(not it.has_one_stream or any(event.is_problem for event in it.events) for it in watchers):
        fail(f"the times should come in one stream: {[(it.statuses, it.events) for it in watchers]}")


def tokens_limit_and_end_watches(live: Live) -> None:
    token = live.nodes[0].command("token", "read", "--name", "kiosk", "--call", "count")
    allowed = [Watcher([node], "count?table=other", token) for node in live.nodes]
    forbidden, bystander = Watcher(live.nodes[:1], "progress", token), Watcher(live.nodes, "count?table=other")
    # The query already has a watcher, whose run the forbidden watcher must not share.
    neighbour = Watcher(forbidden.nodes, forbidden.query)
    with live.watching(*allowed, forbidden, bystander, neighbour):
        until("the first events", lambda: all(it.events for it in [*allowed, bystander, neighbour]))
        refusals = len(forbidden.statuses)
        until("further refusals", lambda: len(forbidden.statuses) > refusals + 3)
        if set(forbidden.statuses) != {403}:
            fail(f"a token with limits gets {forbidden.statuses} for another query")
        await_value([*allowed, bystander], last := live.add("other"))
        began = time.monotonic()
        live.nodes[0].command("revoke", "kiosk")
        until("the watches end, and are refused", lambda: all(it.statuses[-1] == 401 for it in allowed))
        print(f"  the watches have ended {time.monotonic() - began:.1f} s after `revoke` began")
        await_value([bystander], live.add("other"))
    if any(it.value != last or not it.ended_streams for it in allowed) or not bystander.has_one_stream:
        fail("the nodes should end the streams of the revoked token, and no other")


def slow_call_is_logged(live: Live) -> None:
    for _ in range(3):
        until("the slow query is answered", lambda: live.nodes[0].post("query/sluggish", '{"word": "secret-argument"}'))

    def log(node: Node) -> str:
        return node.disk.with_suffix(".log").read_text()

    def logged() -> dict[Node, list[str]]:
        return {it: lines for it in live.nodes if (lines := re.findall(r".*a call was slow.*sluggish.*", log(it)))}

    # Each node suppresses only its own repetitions, and after an election another node runs the query.
    for node, lines in until("the call is logged", logged).items():
        print(f"  {lines[0]}")
        if len(lines) != 1 or "SELECT sum(i) FROM n, idle" not in lines[0] or "SCAN idle" not in lines[0]:
            fail(f"one line of {node.name} should have the statement and its plan: {lines}")
        if "SCAN idle" not in (numbers := functions(node)):
            fail(f"/v1/functions of {node.name} lacks the plan: {numbers}")
    for node in live.nodes:
        if "secret-" in log(node) + functions(node):
            fail(f"the log or /v1/functions of {node.name} has a value of the slow call")


def unknown_names_add_no_metric(live: Live) -> None:
    def names() -> list[set[str]]:
        return [set(re.findall(r'kind="\w+",name="[^"]*"', metrics(node))) for node in live.nodes]

    def ask(client: int) -> None:
        route = "call" if client % 2 else "query"
        with contextlib.closing(live.nodes[client % 3].connect(PATIENCE_S)) as connection:
            for number in range(client, live.run.given.names, clients):
                if (answer := final_answer(connection, f"{route}/nobody{number}", "{}")).status != 404:
                    fail(f"a {route} of a name that does not exist gets {answer}")

    before, clients = names(), 24
    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(ask, range(clients)))
    for node in live.nodes:
        if "nobody" in metrics(node) + functions(node):
            fail(f"{node.name} counts a name that does not exist")
    if names() != before:
        fail(f"the metrics had {before}, and now have {names()}")
    print(f"  {len(before[0])} functions have metrics, before and after {live.run.given.names} calls")


def change_shows_soon(live: Live) -> None:
    leader = live.cluster.leader()
    watchers = [Watcher([node], "count?table=other") for node in (leader, live.follower())]
    delays_ms: list[list[float]] = [[], []]
    with live.watching(*watchers), contextlib.closing(leader.connect(PATIENCE_S)) as connection:
        await_value(watchers, live.add("other"))
        # Slower than the 50 runs a second that a node allows.
        for _ in itertools.islice(turns(live.run, 0.025), live.run.given.changes):
            answer = connection.ask("POST", "/v1/call/add", '{"table": "other"}')
            answered_at = time.monotonic()
            if answer.status == 200:
                await_value(watchers, json.loads(answer.body))
                for watcher, delays in zip(watchers, delays_ms):
                    delays.append((watcher.events[-1].at - answered_at) * 1000)
    for role, delays in zip(("the leader", "a follower"), delays_ms):
        median, worst = statistics.median(delays), statistics.quantiles(delays, n=100, method="inclusive")[-1]
        print(f"  from the answer to the event at {role}: median {median:.1f} ms, 99th percentile {worst:.1f} ms, of {len(delays)}")


def equal_watchers_share_a_run(live: Live) -> None:
    node, changes = live.follower(), 5
    crowd = [Watcher([node], "crowd?plus=0") for _ in range(WATCHERS)]
    # It shows that the node has dealt with a write to the other table.
    witness = Watcher([node], "count?table=other")
    with live.watching(*crowd, witness):
        until("the first events", lambda: all(it.events for it in crowd))
        await_value(crowd, live.add("crowd"))
        before = runs(live.nodes, "crowd")
        for _ in range(20):
            await_value([witness], live.add("other"))
        between = runs(live.nodes, "crowd")
        began = time.monotonic()
        for _ in range(changes):
            await_value(crowd, live.add("crowd"))
        took_ms = (time.monotonic() - began) * 1000 / changes
        after = runs(live.nodes, "crowd")
    if between != before or after != between + changes:
        fail(f"{before} runs, {between} after other writes, {after} after {changes} changes")
    print(f"  {WATCHERS} watchers: one run and {took_ms:.0f} ms for a change; no run for 20 other writes")


def different_watchers_get_their_change(live: Live) -> None:
    follower = live.follower()
    crowd = [Watcher([follower], f"crowd?plus={number}") for number in range(WATCHERS)]
    waits_s: list[float] = []

    def all_have(count: int) -> bool:
        for node, route in itertools.product(live.nodes, ("query/count", "call/add")):
            asked_at = time.monotonic()
            with contextlib.closing(node.connect(15)) as connection:
                if (answer := final_answer(connection, route, '{"table": "other"}')).status != 200:
                    fail(f"among the watchers, {node.name} answers {route} with {answer}")
            waits_s.append(time.monotonic() - asked_at)
        return all(it.value == count + plus for plus, it in enumerate(crowd))

    with live.watching(*crowd):
        until("the first events", lambda: all(it.events for it in crowd))
        count, began = live.add("crowd"), time.monotonic()
        until("each watcher has its own new value", lambda: all_have(count))
    if any(len(it.events) != 2 for it in crowd):
        fail("each watcher should have one event before the change, and one after it")
    print(f"  {WATCHERS} watchers have their change after {max(it.events[-1].at for it in crowd) - began:.2f} s;"
          f" the slowest of {len(waits_s)} queries and commands meanwhile took {max(waits_s) * 1000:.0f} ms")


def watcher_that_does_not_read_holds_up_nobody(live: Live) -> None:
    node = live.follower()
    reader, *stalled = (Watcher([node], f"large?size={LARGE_BYTES}") for _ in range(5))
    pids, used_mb = node.pids(), []
    with live.watching(reader, *stalled):
        await_value([reader, *stalled], "0")
        for watcher in stalled:
            live.loop.call_soon_threadsafe(watcher.may_read.clear)
        # The first values fill the buffers. A node that kept the later ones would grow by all of them.
        for changes in (FILLING_CHANGES, LARGE_CHANGES):
            for _ in range(changes):
                await_value([reader], str(live.add("large")))
            used_mb.append(memory_mb(pids)[1])
        for watcher in stalled:
            live.loop.call_soon_threadsafe(watcher.may_read.set)
        await_value(stalled, reader.value)
    grown_mb, unread_mb = used_mb[1] - used_mb[0], LARGE_CHANGES * LARGE_BYTES / 1e6
    most = max(len(it.events) for it in stalled)
    print(f"  the node grew by {grown_mb:.1f} MB while {len(stalled)} watchers left {unread_mb:.0f} MB unread each;"
          f" they then got at most {most} of {len(reader.events)} values")
    if grown_mb > unread_mb / 2 or most > LARGE_CHANGES / 2:
        fail("the node keeps the values that a watcher does not read")


def check_order(watcher: Watcher, acknowledged: list[tuple[float, int]]) -> None:
    """`acknowledged` has the time and the result of each command that has changed the watcher's table."""
    for old, new in itertools.pairwise(watcher.events):
        if new.id < old.id or (new.asked_at, new.data) == (old.asked_at, old.data):
            fail(f"{watcher.query}: an older id, or the same value again: {old}, then {new}")
    values = [it for it in watcher.events if not it.is_problem]
    for old, new in itertools.pairwise(values):
        if any(now < earlier for earlier, now in zip(old.data, new.data)):
            fail(f"{watcher.query}: an older value after a newer one: {old}, then {new}")
    for asked_at, stream in itertools.groupby(values, lambda it: it.asked_at):
        first, known = next(stream), max((count for at, count in acknowledged if at < asked_at), default=0)
        if first.data[1] < known:
            fail(f"{watcher.query}: {known} was acknowledged before the request, but it got {first}")


def watchers_survive_faults(live: Live) -> None:
    """`busy` changes all the time. `rare` changes once during a fault, so no later write hides a missed one."""
    cluster, kinds, is_over = live.cluster, faults(live.cluster), threading.Event()
    acknowledged: dict[str, list[tuple[float, int]]] = {"busy": [], "rare": []}
    # Each node has watchers that return to it. Others go to any node, and some of these after every third event.
    places = [*(([node], 0) for node in live.nodes), *[(live.nodes, 0)] * 4, *[(live.nodes, 3)] * 2]
    watchers = {
        table: [Watcher(nodes, f"edition_and_count?table={table}", events_per_stream=most) for nodes, most in places]
        for table in acknowledged
    }

    def add(table: str) -> None:
        count = live.add(table)
        acknowledged[table].append((time.monotonic(), count))

    def write() -> None:
        while not is_over.wait(0.02):
            add("busy")

    def await_present(table: str) -> None:
        await_value(watchers[table], [live.edition, acknowledged[table][-1][1]])

    def suffer(name: str, role: str) -> None:
        if name == "upgrade":
            live.run.say(name)
            live.upgrade()
        else:
            leader = cluster.leader()
            victim = leader if role == "leader" else random.choice(cluster.others(leader))
            live.run.say(f"{name} {victim.name}, the {role}")
            change = threading.Timer(random.uniform(0, 0.5), add, ["rare"])
            change.start()
            kinds[name](victim)
            change.join()
        cluster.heal()
        await_present("rare")

    plan = [("kill", "leader"), ("kill state-machine of", "follower"), ("upgrade", ""), ("pause", "leader"), ("kill", "follower")]
    every = [*watchers["busy"], *watchers["rare"]]
    with live.watching(*every), ThreadPoolExecutor() as pool:
        add("rare")
        await_present("rare")
        writer, began = pool.submit(write), time.monotonic()
        try:
            while plan or time.monotonic() < began + live.run.given.seconds:
                suffer(*plan.pop(0) if plan else (random.choice([*kinds, "upgrade"]), random.choice(["leader", "follower"])))
        finally:
            is_over.set()
        writer.result()
        await_present("busy")
    for table, group in watchers.items():
        for watcher in group:
            check_order(watcher, acknowledged[table])
    events = [event for it in every for event in it.events]
    print(f"  {len(every)} watchers saw {sum(map(len, acknowledged.values()))} writes and {live.edition} upgrades in order:"
          f" {len(events)} events, {sum(it.is_problem for it in events)} of them problems,"
          f" in {sum(it.statuses.count(200) for it in every)} streams")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", type=float, help="how long faults go on, at least")
    parser.add_argument("--changes", type=int, default=50, help="whose way to a watcher is timed")
    parser.add_argument("--names", type=int, default=10_000, help="that are called, and do not exist")
    enter_namespace(network=True)
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    with begin(parser, "live") as run:
        live = Live(run)
        idle = [Watcher([node], "count?table=idle") for node in live.nodes]
        own_clock = Watcher(live.nodes[:1], "own_clock")
        with live.watching(own_clock, *idle):
            await_value(idle, 0)
            run.say("failures, workflows, the time, tokens and a slow call, side by side")
            with ThreadPoolExecutor() as pool:
                list(pool.map(lambda step: step(live), (
                    failing_query_recovers, client_waits_for_workflow, time_changes_by_itself,
                    tokens_limit_and_end_watches, slow_call_is_logged,
                )))
            for step in (
                change_shows_soon, equal_watchers_share_a_run, unknown_names_add_no_metric,
                watcher_that_does_not_read_holds_up_nobody, different_watchers_get_their_change,
            ):
                run.say(step.__name__)
                step(live)
            until(f"{IDLE_S} idle seconds", lambda: all(time.monotonic() > it.events[0].at + IDLE_S for it in idle))
            await_value(idle, live.add("idle"))
            until("a query that reads the program's clock has run again", lambda: len(own_clock.events) > 1)
        if any(not it.has_one_stream or len(it.events) != 2 or it.heartbeats < 2 for it in idle):
            fail(f"an idle watch should stay open, with heartbeats: {[(it.statuses, it.heartbeats) for it in idle]}")
        run.say(f"idle watches stayed open for {idle[0].events[1].at - idle[0].events[0].at:.0f} s")
        watchers_survive_faults(live)
        run.say("each watcher has the present value, and none went back")


if __name__ == "__main__":
    main()
