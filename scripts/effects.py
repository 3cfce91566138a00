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
import http.client
import itertools
import json
import os
import random
import shutil
import signal
import socketserver
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from typing import ClassVar

from mishaps import FAKETIME, Node, begin, cut_power, is_whole, paused, pids_in, skip, until
from upgrades import HELPER, programs_of

CLIENTS = 8
IN_NAMESPACE = "EFFECTS_IN_NAMESPACE"
# A new term is noticed this late at most.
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


class Cluster:
    def __init__(self, nodes: list[Node], program: list[str]) -> None:
        self.nodes, self.ended = nodes, threading.Event()
        self.due: dict[int, float] = {}  # By the true clock.
        self.terms: dict[int, float] = {}  # When each was first seen.
        self.kills: list[float] = []  # On a node that led.
        nodes[0].start("--bootstrap", "now", *program)
        until("the first node is ready", lambda: nodes[0].get("/readyz"))
        self.flags = ["--join-token", nodes[0].command("token", "join", "--ttl-s", "999999")]
        self.flags += ["--join", ",".join(f"127.0.0.1:{node.port}" for node in nodes), *program]
        for node in nodes[1:]:
            node.start(*self.flags)
        self.heal()
        for node in nodes:
            threading.Thread(target=self.watch, args=(node,), daemon=True).start()

    def watch(self, node: Node) -> None:
        while not self.ended.wait(0.1):
            self.terms.setdefault(node.status().get("term", 0), time.time())

    def heal(self) -> None:
        until("three voters work", lambda: all(is_whole(node.status(), 3) for node in self.nodes))

    def ask(self, route: str, body: str) -> bytes:
        while not self.ended.wait(0.01):
            with (contextlib.closing(random.choice(self.nodes).connect()) as connection,
                  contextlib.suppress(OSError, http.client.HTTPException)):
                connection.request("POST", f"/v1/{route}?timeout_ms=2000", body)
                if (answer := connection.getresponse()).status == 200:
                    return answer.read()
        return b""

    def set_timers(self, numbers: range, seconds: float) -> None:
        began = time.monotonic()
        for done, number in enumerate(numbers):
            self.ended.wait(began + seconds * done / len(numbers) - time.monotonic())
            delay_ms = random.randrange(10_000)
            self.due[number] = time.time() + delay_ms / 1000
            self.ask("submit", f"{number} {delay_ms}")

    def find(self, role: str) -> Node:
        nodes = [node for node in self.nodes if node.status().get("role") == role]
        return random.choice(nodes or self.nodes)

    def kill(self, node: Node, what: str) -> None:
        table = node.command("ps")
        rows = [row for row in table.splitlines() if row.split()[1:2] == [what]]
        pids = pids_in("\n".join(rows) or table)
        if node.status().get("role") == "leader":
            self.kills.append(time.time())
        if what == "node" and node.process:
            cut_power([node.process.pid], pids + programs_of(pids))
            node.process.wait()
            self.ended.wait(random.uniform(0, 3))
            node.start(*self.flags)
        else:
            cut_power([], programs_of(pids) if what == "programs" else pids)

    def pause(self, node: Node, seconds: float) -> None:
        pids = pids_in(node.command("ps"))
        with paused(pids + programs_of(pids), signal.SIGCONT):
            self.ended.wait(seconds)

    def partition(self, node: Node) -> None:
        """Clients and the receiver can still reach the node."""
        for one, other in itertools.permutations(self.nodes, 2):
            for protocol, port in (("tcp", other.port + 4), ("udp", other.port)):
                rule = f"-m owner --gid-owner {one.group} -p {protocol} --dport {port} -j DROP"
                if node in (one, other):
                    subprocess.check_call(["iptables", "-w", "-A", "OUTPUT", *rule.split()])
        term, leads = max(self.terms), node.status().get("role") == "leader"
        self.ended.wait(random.uniform(0.5, 6))
        until("the others elect a leader", lambda: not leads or max(self.terms) > term)
        subprocess.check_call(["iptables", "-w", "-F", "OUTPUT"])

    def wrong_clock(self, node: Node) -> None:
        node.set_clock(random.choice(["+1d", "-1d"]))
        self.ended.wait(4)
        node.set_clock("+0")
        self.ended.wait(2)


def faults_of(cluster: Cluster) -> dict[str, Callable[[Node], None]]:
    faults: dict[str, Callable[[Node], None]] = {
        f"kill {what} of": functools.partial(cluster.kill, what=what)
        for what in ("node", "raft", "state-machine", "programs")
    }
    faults["pause"] = lambda node: cluster.pause(node, random.uniform(0.1, 6))
    if is_in_namespace():
        faults["cut off"] = cluster.partition
    else:
        skip("partitions")
    if FAKETIME:
        faults["set the clock of"] = cluster.wrong_clock
    return faults


def suffer(cluster: Cluster, seconds: float) -> None:
    """Each fault hits the leader once, and then any node."""
    began, faults = time.monotonic(), faults_of(cluster)
    plan, counts = [(name, "leader") for name in faults], collections.Counter[str]()
    if seconds >= 300:
        plan.append(("pause for a minute", "leader"))
    while plan or time.monotonic() < began + seconds:
        roles = ["leader", "leader", "follower"]
        name, role = plan.pop(0) if plan else (random.choice(list(faults)), random.choice(roles))
        cluster.ended.wait(random.uniform(1, 1 + min(seconds / 100, 4)))
        print(f"{time.monotonic() - began:4.0f} s  {name} the {role}", flush=True)
        faults.get(name, lambda node: cluster.pause(node, 60))(cluster.find(role))
        cluster.heal()
        counts[name] += 1
    print(f"{sum(counts.values())} faults, {len(cluster.terms)} terms: {dict(counts)}")


def check(cluster: Cluster, count: int) -> None:
    until("all effects are done", lambda: int(cluster.ask("query", "")) >= count)
    state, calls = json.loads(cluster.ask("query", "all")), Receiver.calls.copy()
    timers = state["timers"].values()
    not_once = [times for times in timers if len(times) != 2]
    early = [times for times in timers if min(times) < times[0]]
    # Times in the log are whole milliseconds.
    early += [[number] for _, number, _, at in calls if at < cluster.due[number] - 0.002]
    print(f"{len(timers)} timers: {len(not_once)} not exactly once, {len(early)} early")
    arrivals = collections.Counter(effect for effect, *_ in calls)
    spans = {effect: (added, at) for effect, _, added, at in calls if arrivals[effect] > 1}
    excuses = [*cluster.terms.values(), *cluster.kills]
    unexcused = [effect for effect, (added, last) in spans.items()
                 if not any(added - NOTICE_S <= at <= last + NOTICE_S for at in excuses)]
    print(f"{len(calls)} calls with {len(arrivals)} different ids; {len(spans)} effects", end=" ")
    print(f"repeated, {len(unexcused)} of them without an excuse; {state['done']} outcomes")
    counts = {len(timers), len(arrivals), len({call[1] for call in calls}), state["done"]}
    if not_once or early or unexcused or counts != {count}:
        sys.exit(f"FAILED: {not_once[:3]} {early[:3]} {unexcused[:3]}")
    until("the copies are equal", lambda: "All 3" in cluster.find("leader").command("compare"))


def is_in_namespace() -> bool:
    return os.environ.get(IN_NAMESPACE) == str(os.getpid())


def enter_namespace() -> None:
    """Starts this script again in a network of its own, if that can have partitions."""
    setup = "ip link set lo up && iptables -w -A OUTPUT -m owner --gid-owner 1 && iptables -w -F"
    shell = ["unshare", "--net", "sh", "-c"]
    may_try = not is_in_namespace() and shutil.which("unshare")
    if may_try and subprocess.call([*shell, setup], stderr=subprocess.DEVNULL) == 0:
        command = [*shell, 'ip link set lo up && exec "$@"', "-", sys.executable, *sys.argv]
        os.execvpe("unshare", command, os.environ | {IN_NAMESPACE: str(os.getpid())})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("timers", type=int, help="number of timers, and of effects")
    parser.add_argument("--seconds", type=float, default=30, help="over which they are set")
    parser.add_argument("--port-base", type=int, default=19300, help="the first of 31 ports")
    enter_namespace()
    given, root = begin(parser, "effects")
    shutil.copy(HELPER, root)
    (root / "timers.py").write_text(PROGRAM.replace("PORT", str(given.port_base + 30)))
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer.request_queue_size = 64
    receiver = socketserver.ThreadingTCPServer(("127.0.0.1", given.port_base + 30), Receiver)
    receiver.daemon_threads = True
    threading.Thread(target=receiver.serve_forever, daemon=True).start()
    with contextlib.ExitStack() as stack:
        nodes = [Node(given.outrigger, root, number, given.port_base) for number in range(3)]
        for node in nodes:
            stack.callback(node.remove)
            node.group = node.port if is_in_namespace() else None
        cluster = Cluster(nodes, ["--", sys.executable, str(root / "timers.py")])
        stack.callback(cluster.ended.set)
        clients = [
            threading.Thread(target=cluster.set_timers, daemon=True,
                             args=(range(first, given.timers, CLIENTS), given.seconds))
            for first in range(CLIENTS)
        ]
        for client in clients:
            client.start()
        suffer(cluster, given.seconds)
        until("all timers are set", lambda: not any(client.is_alive() for client in clients))
        check(cluster, given.timers)
    shutil.rmtree(root)


if __name__ == "__main__":
    main()
