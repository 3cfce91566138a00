#!/usr/bin/env python3
"""Three nodes under 16 clients get new versions of their program, while processes are killed.

The state is a checksum of all commands, and of the version that applied each. Fails if an answer
does not continue the one before it, if a version goes back, or if the copies differ at the end.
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
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

CLIENTS = 16
PATIENCE_S = 120
NODES = ("1", "2", "3")
HELPER = Path(__file__).parent.parent / "examples/python/outrigger.py"
PROGRAM = """import zlib
from outrigger import Machine, run

class Chain(Machine):
    state = {"count": 0, "sum": 0, "rest": [{"id": n, "text": f"{n:080}"} for n in range(RECORDS)]}

    def apply(self, command, entry):
        before = self.state["sum"]
        self.state["sum"] = zlib.crc32(f"VERSION {command}".encode(), before)
        self.state["count"] += 1
        return [self.state["count"], VERSION, before, self.state["sum"]]

    def query(self, query):
        return [self.state["count"], VERSION, self.state["sum"]]

run(Chain())
"""


def until(what: str, is_so: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not is_so():
        if time.monotonic() > deadline:
            sys.exit(f"FAILED: not within {PATIENCE_S} s: {what}")
        time.sleep(0.1)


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
        self.command("dev", *flags, "--", sys.executable, str(self.root / "chain.py")).wait()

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

    def upgrade(self, version: int, fault: str) -> None:
        self.save(version)
        upgrade = self.command("upgrade")
        if fault != "none":
            with contextlib.suppress(subprocess.TimeoutExpired):
                upgrade.wait(random.uniform(0, 4))
            victims = {"node": [random.choice(NODES)], "all": list(NODES)}.get(fault)
            kills = [[node] for node in victims] if victims else [[random.choice(NODES), fault]]
            for kill in [self.command("kill", *words) for words in kills]:
                kill.wait()
            self.start()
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
            status = json.loads(self.ask(node, "status") or "{}")
            if status.get("role") != "leader":
                self.command("transfer", status.get("id", node)).wait()
                return False
            states.append(self.ask(node, "query", b""))
            after = json.loads(self.ask(node, "status") or "{}")
            return bool(states[-1]) and after.get("term") == status["term"]

        until(f"node {node} leads and answers", has_answered)
        return states[-1]


def run(cluster: Cluster, upgrades: int, faults: list[str]) -> None:
    cluster.save(0)
    cluster.start()
    clients = [
        threading.Thread(target=cluster.write, args=(n,), daemon=True) for n in range(CLIENTS)
    ]
    for client in clients:
        client.start()
    began = time.monotonic()
    for version, fault in zip(range(1, upgrades + 1), itertools.cycle(faults)):
        print(f"{time.monotonic() - began:4.0f} s  version {version}, killed: {fault}", flush=True)
        cluster.upgrade(version, fault)
    cluster.ended.set()
    for client in clients:
        client.join()
    answers = sorted(cluster.answers)
    wrong = [
        (one, two) for one, two in itertools.pairwise(answers)
        if one[0] == two[0] or one[1] > two[1] or (one[0] + 1 == two[0] and one[3] != two[2])
    ]
    states = {cluster.state_of(node) for node in NODES}
    times = sorted(answer[4] for answer in answers)
    pause_s = max(later - earlier for earlier, later in itertools.pairwise(times))
    print(f"{len(answers)} answers of {len({answer[1] for answer in answers})} versions, ", end="")
    print(f"{len(wrong)} out of order; longest pause {pause_s:.2f} s; states: {states}")
    (count, _, checksum), last = json.loads(min(states)), answers[-1]
    if wrong or len(states) > 1 or count < last[0] or (count == last[0] and checksum != last[3]):
        sys.exit(f"FAILED: {wrong[:3]}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("upgrades", type=int, help="number of versions")
    parser.add_argument("--outrigger", default="target/debug/outrigger", help="the program")
    parser.add_argument("--port-base", type=int, default=19100, help="the first of 30 ports")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="chooses faults")
    parser.add_argument("--state-mb", type=int, default=0, help="size of the state")
    parser.add_argument("--no-faults", action="store_true", help="to measure the pause")
    given = parser.parse_args()
    if not shutil.which(given.outrigger):
        parser.error(f"{given.outrigger} does not exist. Build it: cargo build --workspace")
    random.seed(given.seed)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    cluster = Cluster(given, Path(tempfile.mkdtemp(prefix="upgrades-")))
    print(f"seed {given.seed}; after a failure, the logs stay in {cluster.root}")
    faults = ["none"] if given.no_faults else ["all", "raft", "state-machine", "node"]
    try:
        run(cluster, given.upgrades, faults)
    finally:
        cluster.command("stop").wait()
    shutil.rmtree(cluster.root)


if __name__ == "__main__":
    main()
