#!/usr/bin/env python3
"""Eight clients compete for one lock, while clients and nodes are killed, paused and cut off.

Each job starts a grandchild in a new session, which ignores SIGTERM. Both keep a file locked in the
kernel. Fails if a job finds that file locked, or if the fencing numbers do not rise.
"""

import argparse
import collections
import itertools
import random
import subprocess
import time
from collections.abc import Callable

from harness.cluster import Cluster
from harness.faults import cut_power, kill, partition, paused, programs_of, restart_later
from harness.load import turns
from harness.namespaces import enter_namespace, has_own_network
from harness.node import RAFT, Node
from harness.run import Run, begin, fail, skip, until

CLIENTS, TTL_S = 8, 4
# Its arguments are the number of its client, and how long it works.
JOB = """
exec 9>>held
flock -n 9 || { echo "$OUTRIGGER_FENCE" >>overlaps; exit 1; }
(trap '' TERM; setsid sleep 60 &)
echo "$OUTRIGGER_FENCE $1 $2" >>jobs
sleep "$2"
"""
# Longer than any fault takes to cost a lock. Only such jobs suffer.
LONG_S = 3 * TTL_S


class Contest:
    def __init__(self, run: Run) -> None:
        self.run, self.cluster = run, Cluster(run)
        self.cluster.start()
        self.clients: dict[int, subprocess.Popen[bytes]] = {}
        self.exit_codes = collections.Counter[int]()
        self.threads = [run.thread(self.compete, number) for number in range(1, CLIENTS + 1)]
        run.stack.callback(self.stop)

    def compete(self, number: int) -> None:
        endpoints = ",".join(f"127.0.0.1:{node.port + RAFT}" for node in self.cluster.nodes)
        lock = [self.run.given.outrigger, "--endpoints", endpoints, "lock", "job"]
        with (self.run.root / "clients.log").open("a") as log:
            for _ in turns(self.run, 0.05):
                job = ["sh", "-c", f'cd "$0" && {JOB}', str(self.run.root), str(number)]
                seconds = str(random.choice([0.1, 0.3, LONG_S]))
                self.clients[number] = subprocess.Popen(
                    [*lock, f"--ttl={TTL_S}s", "--", *job, seconds], stdin=subprocess.DEVNULL,
                    stderr=log, group=number if has_own_network() else None,
                )
                self.exit_codes[self.clients[number].wait()] += 1

    def stop(self) -> None:
        self.run.ended.set()
        while any(thread.is_alive() for thread in self.threads):
            for client in list(self.clients.values()):
                client.terminate()
            time.sleep(0.05)

    def lines(self, name: str) -> list[list[str]]:
        file = self.run.root / name
        return [line.split() for line in file.read_text().splitlines()] if file.exists() else []

    def next_holder(self) -> int:
        """Waits for the start of a long job. Returns the number of its client."""
        seen = len(self.lines("jobs"))

        def long_job() -> list[str] | None:
            self.check()
            newest = self.lines("jobs")[seen:][-1:]
            return next((job for job in newest if job[2] == str(LONG_S)), None)

        return int(until("a job starts", long_job)[1])

    def await_successor(self) -> None:
        seen = len(self.lines("jobs"))
        until("another job starts", lambda: self.lines("jobs")[seen:] or self.lines("overlaps"))

    def pause_client(self, number: int) -> None:
        with paused([self.clients[number].pid]):
            self.await_successor()

    def cut_off_client(self, number: int) -> None:
        rule = f"OUTPUT -m owner --gid-owner {number} -j DROP".split()
        subprocess.check_call(["iptables", "-w", "-A", *rule])
        self.await_successor()
        subprocess.check_call(["iptables", "-w", "-D", *rule])

    def kill_nodes(self, nodes: list[Node]) -> None:
        cut_power(nodes)
        for node in nodes:
            restart_later(self.cluster, node)

    def pause_leader(self) -> None:
        with paused(self.cluster.leader().pids()):
            time.sleep(random.uniform(1, 2 * TTL_S))

    def faults(self) -> dict[str, Callable[[int], None]]:
        cluster = self.cluster
        faults: dict[str, Callable[[int], None]] = {
            "the holder is killed": lambda number: kill([self.clients[number].pid]),
            "its keeper is killed": lambda number: kill(programs_of([self.clients[number].pid])),
            "the holder is paused": self.pause_client,
            "the leader is killed": lambda _: self.kill_nodes([cluster.leader()]),
            "the leader is paused": lambda _: self.pause_leader(),
            "all nodes are killed": lambda _: self.kill_nodes(cluster.nodes),
        }
        if has_own_network():
            faults["the holder is cut off"] = self.cut_off_client
            faults["the leader is cut off"] = lambda _: partition(cluster, cluster.leader())
        else:
            skip("partitions")
        return faults

    def suffer(self, seconds: float) -> None:
        faults, end = self.faults(), time.monotonic() + seconds
        for turn, name in enumerate(itertools.cycle(faults)):
            if turn >= len(faults) and time.monotonic() > end:
                return
            faults[name](self.next_holder())
            self.run.say(name)
            self.cluster.heal()
            self.await_successor()
            self.check()

    def check(self) -> None:
        if overlaps := self.lines("overlaps"):
            fail(f"these holders began while the job of another one ran: {overlaps}")
        fences = [int(job[0]) for job in self.lines("jobs")]
        if fences != sorted(set(fences)):
            fail(f"the fencing numbers do not rise: {fences}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", type=float, help="duration; each fault happens at least once")
    enter_namespace(network=True)
    with begin(parser, "locks") as run:
        contest = Contest(run)
        contest.suffer(run.given.seconds)
        jobs, codes = len(contest.lines("jobs")), dict(contest.exit_codes)
        run.say(f"{jobs} jobs, never two at once. Exit codes of the clients: {codes}")


if __name__ == "__main__":
    main()
