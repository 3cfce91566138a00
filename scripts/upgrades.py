#!/usr/bin/env python3
"""Three nodes under 16 clients get new versions of their program, among faults.

The state is a checksum of all commands, and of the version that applied each. Fails if an answer
does not continue the one before it, if the final state gives its command to another version, if a
version goes back, or if the copies differ at the end.
"""

import argparse
import contextlib
import itertools
import json
import random
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
import urllib.request
from pathlib import Path
from typing import Any

from mishaps import begin, cut_power, is_whole, paused, pids_in, until

CLIENTS = 16
NODES = ("1", "2", "3")
FAULTS = (
    "kill all", "kill raft", "kill state-machine", "kill node", "pause leader", "wipe disk",
    "kill program", "pause follower", "kill member",
)
HELPER = Path(__file__).parent.parent / "examples/python/outrigger.py"
PROGRAM = """import zlib
from outrigger import Machine, run

class Chain(Machine):
    state = {"count": 0, "sum": 0, "first": {}}
    state["rest"] = [{"id": n, "text": f"{n:080}"} for n in range(RECORDS)]

    def apply(self, command, entry):
        before = self.state["sum"]
        self.state["sum"] = zlib.crc32(f"VERSION {command}".encode(), before)
        self.state["count"] += 1
        self.state["first"].setdefault("VERSION", self.state["count"])
        return [self.state["count"], VERSION, before, self.state["sum"]]

    def query(self, query):
        return [self.state["count"], VERSION, self.state["sum"], self.state["first"]]

run(Chain())
"""


class Cluster:
    def __init__(self, given: argparse.Namespace, root: Path) -> None:
        self.given, self.root = given, root
        # Count, version, checksum before and after, and the time of the answer.
        self.answers: list[tuple[int, int, int, int, float]] = []
        self.ended = threading.Event()
        shutil.copy(HELPER, root)

    def command(self, *words: str) -> "subprocess.Popen[bytes]":
        command = [self.given.outrigger, *words[:1], "--data", str(self.root / "data"), *words[1:]]
        with (self.root / "commands.log").open("a") as log:
            print("$", *words, file=log, flush=True)
            return subprocess.Popen(command, stdout=log, stderr=log)

    def save(self, version: int) -> None:
        text = PROGRAM.replace("RECORDS", str(self.given.state_mb * 10_000))
        (self.root / "chain.new").write_text(text.replace("VERSION", str(version)))
        (self.root / "chain.new").rename(self.root / "chain.py")

    def start(self) -> None:
        flags = ["--detach", f"--port-base={self.given.port_base}"]
        # An upgrade waits until the old id of a wiped node counts as dead.
        flags.append("--raft-flags=--dead-after-ms=10000")
        if self.command("dev", *flags, "--", sys.executable, str(self.root / "chain.py")).wait():
            sys.exit("FAILED: the nodes do not start; see commands.log")

    def ask(self, node: str, route: str, body: bytes | None = None) -> bytes:
        """Returns nothing after a failure."""
        url = f"http://127.0.0.1:{self.given.port_base + 10 * int(node) - 7}/v1/{route}"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with contextlib.suppress(OSError), opener.open(url, body, timeout=15) as answer:
            return bytes(answer.read())
        return b""

    def write(self, client: int) -> None:
        for number in itertools.takewhile(lambda _: not self.ended.wait(0.02), itertools.count()):
            if answer := self.ask(NODES[client % 3], "submit", f"{client} {number}".encode()):
                count, version, before, after = json.loads(answer)
                self.answers.append((count, version, before, after, time.monotonic()))

    def status(self, node: str) -> dict[str, Any]:
        return dict(json.loads(self.ask(node, "status") or "{}"))

    def heal(self) -> None:
        until("three voters work", lambda: all(is_whole(self.status(node), 3) for node in NODES))

    def suffer(self, fault: str) -> None:
        """Afterwards, all processes run again, or their supervisor restarts them."""
        verb, victim = fault.split()
        roles = {node: self.status(node).get("role") for node in NODES}
        node = random.choice([node for node in NODES if roles[node] == victim] or list(NODES))
        ps = [self.given.outrigger, "ps", "--data", str(self.root / "data")]
        table, directory = subprocess.check_output(ps, text=True), self.root / f"data/node{node}"
        if verb == "pause":
            with paused(pids_in(table, f"node{node}"), signal.SIGCONT):
                self.ended.wait(random.uniform(0.5, 6))
        elif victim == "all":
            supervisors = re.findall(r"supervisor\D*(\d+)", table, re.IGNORECASE)
            cut_power([int(supervisors[0])], pids_in(table))
            self.start()
        elif victim == "program":
            cut_power([], programs_of(pids_in(table, f"node{node}")))
        elif victim in ("node", "disk"):
            self.command("kill", node).wait()
            if verb == "wipe":
                shutil.rmtree(directory)
            self.command("start", node).wait()
        else:
            self.command("kill", node, victim).wait()

    def upgrade(self, version: int, fault: str | None) -> None:
        self.save(version)
        upgrade = self.command("upgrade")
        if fault:
            self.ended.wait(random.uniform(0, 2))
            self.suffer(fault)
        upgrade.wait()

        def runs() -> bool:
            if json.loads(self.ask("1", "query", b"") or "[0, 0]")[1] == version:
                return True
            # The fault may have ended the first attempt.
            self.command("upgrade").wait()
            return False

        until(f"version {version} answers", runs)

    def state_of(self, node: str) -> bytes:
        """Only a leader answers queries."""
        states = []

        def has_answered() -> bool:
            status = self.status(node)
            if status.get("role") != "leader":
                self.command("transfer", status.get("id", node)).wait()
                return False
            states.append(self.ask(node, "query", b""))
            return bool(states[-1]) and self.status(node).get("term") == status["term"]

        until(f"node {node} leads and answers", has_answered)
        return states[-1]


def programs_of(pids: list[int]) -> list[int]:
    """Returns the children of these processes: the program, and its trials."""
    children = []
    for file in (file for pid in pids for file in Path(f"/proc/{pid}").glob("task/*/children")):
        with contextlib.suppress(OSError):
            children += file.read_text().split()
    return [int(child) for child in children]


def run(cluster: Cluster, upgrades: int, seconds: float, faults: tuple[str | None, ...]) -> None:
    cluster.save(0)
    cluster.start()
    clients = [
        threading.Thread(target=cluster.write, args=(n,), daemon=True) for n in range(CLIENTS)
    ]
    for client in clients:
        client.start()
    began = time.monotonic()
    for version, fault in zip(range(1, upgrades + 1), itertools.cycle(faults)):
        print(f"{time.monotonic() - began:4.0f} s  version {version}  {fault or ''}", flush=True)
        cluster.upgrade(version, fault)
        cluster.heal()
        while (left_s := began + seconds * version / upgrades - time.monotonic()) > 0:
            cluster.ended.wait(min(left_s, random.uniform(1, 5)))
            if left_s > 5 and (fault := random.choice(faults)):
                print(f"{time.monotonic() - began:4.0f} s  {fault}", flush=True)
                cluster.suffer(fault)
                cluster.heal()
    cluster.ended.set()
    for client in clients:
        client.join()
    answers = sorted(cluster.answers)
    wrong = [
        (one, two) for one, two in itertools.pairwise(answers)
        if one[0] == two[0] or one[1] > two[1] or (one[0] + 1 == two[0] and one[3] != two[2])
    ]
    states = {cluster.state_of(node) for node in NODES}
    (count, _, checksum, first), last = json.loads(min(states)), answers[-1]
    begins = sorted((at, int(version)) for version, at in first.items())
    moved = [it for it in answers if max(at for at in begins if at[0] <= it[0])[1] != it[1]]
    times = sorted(answer[4] for answer in answers)
    pause_s = max(later - earlier for earlier, later in itertools.pairwise(times))
    print(f"{len(answers)} answers of {len({answer[1] for answer in answers})} versions: ", end="")
    print(f"{len(wrong)} out of order, {len(moved)} of another version than in the state")
    print(f"longest pause {pause_s:.2f} s; {count} commands; different states: {len(states)}")
    is_lost = count < last[0] or (count == last[0] and checksum != last[3])
    if wrong or moved or len(states) > 1 or is_lost:
        sys.exit(f"FAILED: {wrong[:3]} {moved[:3]} {states}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("upgrades", type=int, help="number of versions")
    parser.add_argument("--seconds", type=float, default=0, help="more faults fill this time")
    parser.add_argument("--port-base", type=int, default=19100, help="the first of 30 ports")
    parser.add_argument("--state-mb", type=int, default=0, help="size of the state")
    parser.add_argument("--no-faults", action="store_true", help="to measure the pause")
    given, root = begin(parser, "upgrades")
    cluster = Cluster(given, root)
    try:
        run(cluster, given.upgrades, given.seconds, (None,) if given.no_faults else FAULTS)
    finally:
        cluster.command("stop").wait()
    shutil.rmtree(cluster.root)


if __name__ == "__main__":
    main()
