#!/usr/bin/env python3
"""Three nodes under 16 clients get new versions of their program, among faults.

The state is a checksum of all commands, and of the version that applied each. Fails if an answer
does not continue the one before it, if the final state gives its command to another version, if a
version goes back, or if the copies differ at the end.
"""

import argparse
import itertools
import json
import random
import re
import shutil
import time

from harness.cluster import Cluster
from harness.faults import kill, paused, programs_of
from harness.load import turns
from harness.node import Node, pids_in
from harness.run import Run, begin, fail, until

CLIENTS = 16
FAULTS = (
    "kill all", "kill raft", "kill state-machine", "kill node", "pause leader", "wipe disk",
    "kill program", "pause follower", "kill member",
)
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


class Upgrades:
    def __init__(self, run: Run) -> None:
        self.run, self.cluster = run, Cluster(run, dev="data")
        self.nodes = self.cluster.nodes
        # Count, version, checksum before and after, and the time of the answer.
        self.answers: list[tuple[int, int, int, int, float]] = []
        # An upgrade waits until the old id of a wiped node counts as dead.
        self.flags = ["--raft-flags=--dead-after-ms=10000", *self.save(0)]
        self.cluster.start(*self.flags)

    def save(self, version: int) -> list[str]:
        text = PROGRAM.replace("RECORDS", str(self.run.given.state_mb * 10_000))
        return self.run.save_program("chain.py", text.replace("VERSION", str(version)))

    def write(self, client: int) -> None:
        for number in turns(self.run, 0.02):
            if answer := self.nodes[client % 3].post("submit", f"{client} {number}"):
                count, version, before, after = json.loads(answer)
                self.answers.append((count, version, before, after, time.monotonic()))

    def suffer(self, fault: str) -> None:
        """Afterwards, all processes run again, or their supervisor restarts them."""
        (verb, victim), command = fault.split(), self.cluster.command
        in_role = [node for node in self.nodes if node.status().get("role") == victim]
        node = random.choice(in_role or self.nodes)
        if verb == "pause":
            with paused(node.pids()):
                time.sleep(random.uniform(0.5, 6))
        elif victim == "all":
            table = command("ps").stdout
            supervisors = re.findall(r"supervisor\D*(\d+)", table, re.IGNORECASE)
            kill([int(supervisors[0]), *pids_in(table)])
            # If this has ended a dry run, its version stays refused until the next `upgrade`.
            self.cluster.start(*self.flags, may_refuse_files=True)
        elif victim == "program":
            kill(programs_of(node.pids()))
        elif victim in ("node", "disk"):
            command("kill", node.name)
            if verb == "wipe":
                shutil.rmtree(node.data)
            command("start", node.name)
        else:
            command("kill", node.name, victim)

    def upgrade(self, version: int, fault: str | None) -> None:
        self.save(version)
        upgrade = self.run.thread(self.cluster.command, "upgrade")
        if fault:
            time.sleep(random.uniform(0, 2))
            self.suffer(fault)
        upgrade.join()

        def runs() -> bool:
            if json.loads(self.nodes[0].post("query") or "[0, 0]")[1] == version:
                return True
            # The fault may have ended the first attempt.
            self.cluster.command("upgrade")
            return False

        until(f"version {version} answers", runs)

    def upgrade_all(self, upgrades: int, seconds: float, faults: tuple[str | None, ...]) -> None:
        clients = [self.run.thread(self.write, client) for client in range(CLIENTS)]
        began = time.monotonic()
        for version, fault in zip(range(1, upgrades + 1), itertools.cycle(faults)):
            self.run.say(f"version {version}  {fault or ''}")
            self.upgrade(version, fault)
            self.cluster.heal()
            while (left_s := began + seconds * version / upgrades - time.monotonic()) > 0:
                time.sleep(min(left_s, random.uniform(1, 5)))
                if left_s > 5 and (fault := random.choice(faults)):
                    self.run.say(fault)
                    self.suffer(fault)
                    self.cluster.heal()
        self.run.ended.set()
        for client in clients:
            client.join()

    def state_of(self, node: Node) -> bytes:
        """Only a leader answers queries."""

        def own_answer() -> bytes | None:
            self.cluster.make_leader(node)
            before, state, after = node.status(), node.post("query"), node.status()
            has_led = before.get("role") == "leader" and before["term"] == after.get("term")
            return state if has_led else None

        return until(f"{node.name} leads and answers", own_answer)


def check(upgrades: Upgrades) -> None:
    answers = sorted(upgrades.answers)
    wrong = [
        (one, two) for one, two in itertools.pairwise(answers)
        if one[0] == two[0] or one[1] > two[1] or (one[0] + 1 == two[0] and one[3] != two[2])
    ]
    states = {upgrades.state_of(node) for node in upgrades.nodes}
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
        fail(f"{wrong[:3]} {moved[:3]} {states}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("upgrades", type=int, help="number of versions")
    parser.add_argument("--seconds", type=float, default=0, help="more faults fill this time")
    parser.add_argument("--state-mb", type=int, default=0, help="size of the state")
    parser.add_argument("--no-faults", action="store_true", help="to measure the pause")
    with begin(parser, "upgrades") as run:
        given, upgrades = run.given, Upgrades(run)
        upgrades.upgrade_all(given.upgrades, given.seconds, (None,) if given.no_faults else FAULTS)
        check(upgrades)


if __name__ == "__main__":
    main()
