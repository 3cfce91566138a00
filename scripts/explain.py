#!/usr/bin/env python3
"""Three nodes meet faults that cause an election, and `outrigger explain` has to name each cause.

Fails if fewer than 90 % of its answers are right. Partitions and failing syncs need root.
"""

import argparse
import contextlib
import itertools
import json
import random
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable

from effects import Cluster, enter_namespace, is_in_namespace
from mishaps import Node, begin, paused, pids_in, request, skip, until

RIGHT_PERCENT = 90
FAIL_SYNCS = "strace -f -qq -e trace=fsync,fdatasync -e inject=fsync,fdatasync:error=EIO"


def pids_of(node: Node, process: str = "") -> list[int]:
    rows = node.command("ps").splitlines()
    return pids_in("\n".join(row for row in rows if not process or process in row.split()[1:2]))


def can_trace() -> bool:
    if not shutil.which("strace"):
        return False
    with subprocess.Popen(["sleep", "0.3"]) as sleeper:
        command = [*FAIL_SYNCS.split(), "-p", str(sleeper.pid)]
        return subprocess.call(command, stderr=subprocess.DEVNULL) == 0


class Faults:
    """Each fault gets the leader, and is over when it returns."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.term = cluster, 0
        # By name: the fault, and the cause that is expected.
        self.kinds: dict[str, tuple[Callable[[Node], object], str]] = {
            "kill -9 of the node": (lambda node: cluster.kill(node, "node"), "killed"),
            "kill -9 of raft": (lambda node: cluster.kill(node, "raft"), "killed"),
            "SIGTERM": (self.terminate, "stopped"),
            "SIGSTOP of the node": (self.pause, "paused"),
            "SIGSTOP of raft": (lambda node: self.pause(node, "raft"), "paused"),
            "state machine hung": (lambda node: self.pause(node, "state-machine"), "machine"),
            "state machine stopped": (self.stop_machine, "machine"),
            "transfer": (lambda node: node.command("transfer"), "operator"),
            "both followers paused": (self.pause_followers, "majority-lost"),
        }
        if is_in_namespace():
            self.kinds["partition"] = (cluster.partition, "network")
        else:
            skip("partitions")
        if can_trace():
            self.kinds["failing sync"] = (self.fail_syncs, "error")
        else:
            skip("failing syncs")

    def others(self, leader: Node) -> list[Node]:
        return [node for node in self.cluster.nodes if node is not leader]

    def await_election(self, nodes: list[Node]) -> None:
        def leads(node: Node) -> bool:
            status = node.status()
            return status.get("role") == "leader" and status["term"] > self.term

        until("an election", lambda: any(map(leads, nodes)))

    def terminate(self, leader: Node) -> None:
        leader.stop()
        self.await_election(self.others(leader))
        leader.start(*self.cluster.flags)

    def pause(self, leader: Node, process: str = "") -> None:
        with paused(pids_of(leader, process), signal.SIGCONT):
            self.await_election(self.others(leader))
            self.cluster.ended.wait(random.uniform(0, 2))

    def stop_machine(self, leader: Node) -> None:
        leader.command("stop", leader.name, "state-machine")
        self.await_election(self.others(leader))
        leader.command("start", leader.name, "state-machine")

    def pause_followers(self, leader: Node) -> None:
        with paused([pid for node in self.others(leader) for pid in pids_of(node)], signal.SIGCONT):
            until("the leader resigns", lambda: leader.status().get("role", "leader") != "leader")
            self.cluster.ended.wait(random.uniform(0, 2))

    def fail_syncs(self, leader: Node) -> None:
        command = [*FAIL_SYNCS.split(), "-p", str(pids_of(leader, "raft")[0])]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as strace:
            try:
                until("the node ends", lambda: leader.process and leader.process.poll() is not None)
            finally:
                strace.kill()
        leader.start(*self.cluster.flags)

    def is_explained(self, name: str) -> bool:
        (fault, expected), nodes = self.kinds[name], self.cluster.nodes
        until("a leader", lambda: any(node.status().get("role") == "leader" for node in nodes))
        leader = self.cluster.find("leader")
        self.term = leader.status()["term"]
        until("the term is noticed", lambda: self.term in self.cluster.terms)
        fault(leader)
        self.await_election(nodes)
        self.cluster.heal()
        asked = random.choice(nodes)
        answer = json.loads(asked.command("--output", "json", "explain", "--last", "99") or "{}")
        later = [it for it in answer.get("elections", []) if it["term"] > self.term]
        found = (later[0]["old_leader"], later[0]["cause"]) if later else ("no", "election")
        is_right = found == (leader.name, expected)
        verdict = "right" if is_right else f"WRONG, expected {leader.name} {expected}"
        print(f"term {self.term:2}  {name:22} {' '.join(found):17} {verdict}", flush=True)
        if not is_right:
            print(asked.command("explain", "--last", str(len(later) or 1)))
            for node in nodes:
                lines = (node.data / "raft/decisions").read_text(errors="replace").splitlines()
                print(f"decisions of {node.name}:", *lines[-12:], sep="\n  ", flush=True)
        return is_right


def write(node: Node, ended: threading.Event) -> None:
    with contextlib.closing(node.connect()) as connection:
        while not ended.wait(0.05):
            request(connection, f"/v1/kv/{node.name}?timeout_ms=1000", 10)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("faults", type=int, nargs="?", default=10, help="number of faults")
    parser.add_argument("--port-base", type=int, default=19400, help="the first of 30 ports")
    enter_namespace()
    given, root = begin(parser, "explain")
    with contextlib.ExitStack() as stack:
        nodes = [Node(given.outrigger, root, number, given.port_base) for number in range(3)]
        for node in nodes:
            stack.callback(node.remove)
            node.group = node.port if is_in_namespace() else None
        cluster = Cluster(nodes, [])
        stack.callback(cluster.ended.set)
        for node in nodes:
            threading.Thread(target=write, args=(node, cluster.ended), daemon=True).start()
        faults = Faults(cluster)
        # Every kind occurs once before any repeats.
        rounds = (random.sample(list(faults.kinds), len(faults.kinds)) for _ in itertools.count())
        plan = list(itertools.islice(itertools.chain.from_iterable(rounds), given.faults))
        right = sum(map(faults.is_explained, plan))
        print(f"{right} of {len(plan)} causes are right")
        if 100 * right < RIGHT_PERCENT * len(plan):
            sys.exit("FAILED")
    shutil.rmtree(root)


if __name__ == "__main__":
    main()
