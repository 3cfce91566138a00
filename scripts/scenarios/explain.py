#!/usr/bin/env python3
"""Three nodes meet faults that cause an election, and `outrigger explain` has to name each cause.

Fails if fewer than 90 % of its answers are right. Partitions and failing syncs need root.
"""

import argparse
import functools
import itertools
import json
import random
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from harness.cluster import Cluster
from harness.faults import cut_power, kill, partition, paused, pids_of, restart_later
from harness.load import Writers
from harness.namespaces import enter_namespace, has_own_network
from harness.node import Node
from harness.run import begin, fail, skip, until

RIGHT_PERCENT = 90
FAIL_SYNCS = "strace -f -qq -e trace=fsync,fdatasync -e inject=fsync,fdatasync:error=EIO"


def can_trace() -> bool:
    if not shutil.which("strace"):
        return False
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as reader:
        command, status = [*FAIL_SYNCS.split(), "-p", str(reader.pid)], f"/proc/{reader.pid}/status"
        strace = subprocess.Popen(command, stderr=subprocess.DEVNULL)
        until("strace attaches or ends", lambda: (
            strace.poll() is not None or "TracerPid:\t0\n" not in Path(status).read_text()
        ))
    return strace.wait() == 0


class Faults:
    """Each fault gets the leader, and is over when it returns."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.term = cluster, 0
        # By name: the fault, and the cause that is expected.
        self.kinds: dict[str, tuple[Callable[[Node], object], str]] = {
            "kill -9 of the node": (self.cut_power, "killed"),
            "kill -9 of raft": (lambda node: kill(node.pids("raft")), "killed"),
            "SIGTERM": (self.terminate, "stopped"),
            "SIGSTOP of the node": (self.pause, "paused"),
            "SIGSTOP of raft": (lambda node: self.pause(node, "raft"), "paused"),
            "state machine hung": (lambda node: self.pause(node, "state-machine"), "machine"),
            "state machine stopped": (self.stop_machine, "machine"),
            "transfer": (lambda node: node.command("transfer"), "operator"),
            "both followers paused": (self.pause_followers, "majority-lost"),
        }
        if has_own_network():
            self.kinds["partition"] = (functools.partial(partition, cluster), "network")
        else:
            skip("partitions")
        if can_trace():
            self.kinds["failing sync"] = (self.fail_syncs, "error")
        else:
            skip("failing syncs")

    def await_election(self, nodes: list[Node]) -> None:
        def leads(node: Node) -> bool:
            status = node.status()
            return status.get("role") == "leader" and status["term"] > self.term

        until("an election", lambda: any(map(leads, nodes)))

    def cut_power(self, leader: Node) -> None:
        cut_power([leader])
        restart_later(self.cluster, leader)

    def terminate(self, leader: Node) -> None:
        leader.stop()
        self.await_election(self.cluster.others(leader))
        leader.start(*self.cluster.flags)

    def pause(self, leader: Node, process: str = "") -> None:
        with paused(leader.pids(process)):
            self.await_election(self.cluster.others(leader))
            time.sleep(random.uniform(0, 2))

    def stop_machine(self, leader: Node) -> None:
        leader.command("stop", leader.name, "state-machine")
        self.await_election(self.cluster.others(leader))
        leader.command("start", leader.name, "state-machine")

    def pause_followers(self, leader: Node) -> None:
        with paused(pids_of(self.cluster.others(leader))):
            until("the leader resigns", lambda: leader.status().get("role", "leader") != "leader")
            time.sleep(random.uniform(0, 2))

    def fail_syncs(self, leader: Node) -> None:
        command = [*FAIL_SYNCS.split(), "-p", str(leader.pids("raft")[0])]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as strace:
            try:
                until("the node ends", lambda: leader.exit_code() is not None)
            finally:
                strace.kill()
        leader.start(*self.cluster.flags)

    def is_explained(self, name: str) -> bool:
        (fault, expected), nodes = self.kinds[name], self.cluster.nodes
        leader = self.cluster.leader()
        self.term = leader.await_status()["term"]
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


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("faults", type=int, nargs="?", default=10, help="number of faults")
    enter_namespace(network=True)
    with begin(parser, "explain") as run:
        cluster = Cluster(run)
        cluster.start()
        Writers(run, pause_s=0.05).start(cluster.nodes, 3)
        faults = Faults(cluster)
        # Every kind occurs once before any repeats.
        rounds = (random.sample(list(faults.kinds), len(faults.kinds)) for _ in itertools.count())
        plan = list(itertools.islice(itertools.chain.from_iterable(rounds), run.given.faults))
        right = sum(map(faults.is_explained, plan))
        print(f"{right} of {len(plan)} causes are right")
        if 100 * right < RIGHT_PERCENT * len(plan):
            fail(f"fewer than {RIGHT_PERCENT} % are right")


if __name__ == "__main__":
    main()
