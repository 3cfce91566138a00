#!/usr/bin/env python3
"""Three nodes run timers, each of which causes an effect, among kills, pauses and partitions.

Fails unless each timer fires exactly once and never early, and each effect happens at least once.
A repetition needs an excuse: a new term, or a killed process of the leader's node. Partitions need
root, and happen in a network namespace of this script. The wrong clock needs libfaketime.
"""

import argparse
import collections
import contextlib
import functools
import json
import random
import socketserver
import time
from collections.abc import Callable
from typing import ClassVar

from harness.cluster import Cluster
from harness.faults import cut_power, kill, partition, paused, programs_of, restart_later
from harness.load import turns
from harness.namespaces import enter_namespace, has_own_network
from harness.node import FAKETIME, Node
from harness.run import Run, begin, fail, skip, until

CLIENTS = 8
# An excuse counts for the effects that ran this long before or after it.
NOTICE_S = 1.0
PROGRAM = """import socket
from outrigger import Machine, run

class Timers(Machine):
    state = {"timers": {}, "done": 0}

    def apply(self, command, entry):
        number, delay_ms = command.split()
        timers = self.state["timers"]
        if entry.timer:
            timers[number].append(entry.time_ms)
            entry.effect("call", number=number)
        elif number not in timers:
            timers[number] = [entry.time_ms + int(delay_ms)]
            entry.after(command, ms=int(delay_ms))

    def query(self, query):
        return self.state if query else self.state["done"]

    def perform(self, effect):
        with socket.create_connection(("127.0.0.1", PORT), 100) as receiver:
            receiver.sendall(f"{effect.id} {effect['number']} {effect.time_ms}\\n".encode())
            if not receiver.recv(1):
                raise OSError("not accepted")

    def performed(self, effect, entry):
        self.state["done"] += 1

run(Timers())
"""


class Receiver(socketserver.StreamRequestHandler):
    """Refuses one call in twenty. It answers late, so that faults fall into effects."""

    # By id: the number of the timer, when the effect was added, and when it arrived.
    calls: ClassVar[list[tuple[str, int, float, float]]] = []

    def handle(self) -> None:
        with contextlib.suppress(OSError, ValueError):  # The sender was killed.
            effect, number, time_ms = self.rfile.readline().decode().split()
            if random.random() < 0.95:
                self.calls.append((effect, int(number), int(time_ms) / 1000, time.time()))
                time.sleep(random.uniform(0, 0.1))
                self.wfile.write(b"+")


class Timers:
    def __init__(self, run: Run) -> None:
        self.run, self.cluster = run, Cluster(run)
        self.due: dict[int, float] = {}  # By the true clock.
        # Between which times each term began, and a process of a leading node was killed.
        self.terms: dict[int, tuple[float, float]] = {}
        self.kills: list[tuple[float, float]] = []
        program = PROGRAM.replace("PORT", str(run.serve(Receiver)))
        self.cluster.start(*run.save_program("timers.py", program))
        for node in self.cluster.nodes:
            run.thread(self.watch, node)

    def watch(self, node: Node) -> None:
        asked_before = time.time()
        for _ in turns(self.run, 0.1):
            asked = time.time()
            if term := node.status().get("term"):
                self.terms.setdefault(term, (asked_before, time.time()))
            asked_before = asked

    def ask(self, route: str, body: str) -> bytes:
        for _ in turns(self.run, 0.01):
            connection = random.choice(self.cluster.nodes).connect()
            status, answer = connection.ask_once("POST", f"/v1/{route}?timeout_ms=2000", body)
            if status == 200:
                return answer
        return b""

    def set_timers(self, numbers: range, seconds: float) -> None:
        began = time.monotonic()
        for done, number in enumerate(numbers):
            self.run.ended.wait(began + seconds * done / len(numbers) - time.monotonic())
            delay_ms = random.randrange(10_000)
            self.due[number] = time.time() + delay_ms / 1000
            self.ask("submit", f"{number} {delay_ms}")

    def kill(self, node: Node, what: str) -> None:
        pids = programs_of(node.pids()) if what == "programs" else node.pids(what)
        before, leads = time.time(), node.leads()
        if what == "node":
            cut_power([node])
        else:
            kill(pids)
        if leads:
            self.kills.append((before, time.time()))
        if what == "node":
            restart_later(self.cluster, node)


def pause(node: Node, seconds: float) -> None:
    pids = node.pids()
    with paused(pids + programs_of(pids)):
        time.sleep(seconds)


def wrong_clock(node: Node) -> None:
    node.set_clock(random.choice(["+1d", "-1d"]))
    time.sleep(4)
    node.set_clock("+0")
    time.sleep(2)


def faults_of(timers: Timers) -> dict[str, Callable[[Node], None]]:
    faults: dict[str, Callable[[Node], None]] = {
        f"kill {what} of": functools.partial(timers.kill, what=what)
        for what in ("node", "raft", "state-machine", "programs")
    }
    faults["pause"] = lambda node: pause(node, random.uniform(0.1, 6))
    if has_own_network():
        faults["cut off"] = functools.partial(partition, timers.cluster)
    else:
        skip("partitions")
    if FAKETIME:
        faults["set the clock of"] = wrong_clock
    return faults


def suffer(timers: Timers, seconds: float) -> None:
    """Each fault hits the leader once, and then any node."""
    began, faults, cluster = time.monotonic(), faults_of(timers), timers.cluster
    plan, counts = [(name, "leader") for name in faults], collections.Counter[str]()
    if seconds >= 300:
        plan.append(("pause for a minute", "leader"))
    while plan or time.monotonic() < began + seconds:
        roles = ["leader", "leader", "follower"]
        name, role = plan.pop(0) if plan else (random.choice(list(faults)), random.choice(roles))
        time.sleep(random.uniform(1, 1 + min(seconds / 100, 4)))
        timers.run.say(f"{name} the {role}")
        leader = cluster.leader()
        victim = leader if role == "leader" else random.choice(cluster.others(leader))
        faults.get(name, lambda node: pause(node, 60))(victim)
        cluster.heal()
        counts[name] += 1
    print(f"{sum(counts.values())} faults, {len(timers.terms)} terms: {dict(counts)}")


def check(seen: Timers, count: int) -> None:
    until("all effects are done", lambda: int(seen.ask("query", "")) >= count)
    state, calls = json.loads(seen.ask("query", "all")), Receiver.calls.copy()
    timers = state["timers"].values()
    not_once = [times for times in timers if len(times) != 2]
    early = [times for times in timers if min(times) < times[0]]
    # Times in the log are whole milliseconds.
    early += [[number] for _, number, _, at in calls if at < seen.due[number] - 0.002]
    print(f"{len(timers)} timers: {len(not_once)} not exactly once, {len(early)} early")
    arrivals = collections.Counter(effect for effect, *_ in calls)
    spans = {effect: (added, at) for effect, _, added, at in calls if arrivals[effect] > 1}
    excuses = [(first - NOTICE_S, last + NOTICE_S)
               for first, last in [*seen.terms.values(), *seen.kills]]
    unexcused = [effect for effect, (added, arrived) in spans.items()
                 if not any(first <= arrived and added <= last for first, last in excuses)]
    print(f"{len(calls)} calls with {len(arrivals)} different ids; {len(spans)} effects", end=" ")
    print(f"repeated, {len(unexcused)} of them without an excuse; {state['done']} outcomes")
    counts = {len(timers), len(arrivals), len({call[1] for call in calls}), state["done"]}
    if not_once or early or unexcused or counts != {count}:
        fail(f"{not_once[:3]} {early[:3]} {unexcused[:3]}")
    until("the copies are equal", lambda: "All 3" in seen.cluster.leader().command("compare"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("timers", type=int, help="number of timers, and of effects")
    parser.add_argument("--seconds", type=float, default=30, help="over which they are set")
    enter_namespace(network=True)
    with begin(parser, "effects") as run:
        given, timers = run.given, Timers(run)
        clients = [
            run.thread(timers.set_timers, range(first, given.timers, CLIENTS), given.seconds)
            for first in range(CLIENTS)
        ]
        suffer(timers, given.seconds)
        until("all timers are set", lambda: not any(client.is_alive() for client in clients))
        check(timers, given.timers)


if __name__ == "__main__":
    main()
