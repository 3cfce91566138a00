#!/usr/bin/env python3
"""Keeps an archive under load and faults, then destroys all machines, and restores from it.

An observer reads the whole state again and again. Each state contains the index of its last command,
so a restore to that entry must equal it. Programs get two upgrades, and a command that kills them.
"""

import argparse
import contextlib
import json
import os
import random
import re
import shutil
import signal
import subprocess
import time
from dataclasses import dataclass
from typing import Any

from harness.cluster import Cluster
from harness.load import turns
from harness.node import Node, pids_in
from harness.run import REPOSITORY, Run, begin, fail, until

MOST_LOST_S = 5
MEMORY = """import os, outrigger

class Sums(outrigger.Machine):
    state = {"last": 0, "sums": [0] * 20}

    def apply(self, command, entry):
        if command == "crash":
            os._exit(3)
        sums, at = self.state["sums"], int(command) % 20
        sums[at] = (sums[at] * FACTOR + int(command)) % 1000003
        self.state["last"] = entry.index
        return sums[at]

    def query(self, query):
        return self.state

outrigger.run(Sums())
"""
TABLES = (REPOSITORY / "examples/python/tables_without_library.py").read_text().replace(
    "\nwhile line :=",
    """
import os
TABLES["migrations"] += [
    {"name": f"for-{it}", "sql": f"ALTER TABLE counts ADD COLUMN since_{it} DEFAULT {it}"}
    for it in range(3, FACTOR + 1)
]

def add(name, amount):
    if name == "crash":
        os._exit(3)
    sql("INSERT OR REPLACE INTO counts (name, count) VALUES (?, ?), ('last', entry_index())",
        name, (count(name) * FACTOR + amount) % 1000003)

while line :=""",
)
SELECT = "SELECT name, count FROM counts ORDER BY name"


@dataclass
class Kind:
    name: str
    program: str
    question: list[str]

    def command(self, number: int) -> tuple[str, str]:
        """Returns a route and a body."""
        if self.name == "store":
            key, other = f"k{number % 20}", f"k{number % 17}x"
            steps = [{"op": "put", "key": key, "value": str(number)}, {"op": "incr", "key": "last"}]
            last = {"op": "delete", "key": other} if number % 3 else {"op": "incr", "key": other}
            return "kv", json.dumps([*steps, last])
        arguments = json.dumps({"name": f"k{number % 20}", "amount": number})
        return "submit", f"add {arguments}" if self.name == "tables" else str(number)

    def read(self, node: Node) -> Any:
        if self.name == "store":
            return json.loads(node.connect().get("/v1/kv") or "null")
        query = f"outrigger.sql {json.dumps({'sql': SELECT})}" if self.name == "tables" else ""
        return json.loads(node.post("query", query) or "null")

    def state(self, answer: Any) -> tuple[int, Any]:
        """Returns the index of the last command, and what must be equal."""
        if self.name == "store":
            pairs = [(it["key"], it["value"], it["index"]) for it in answer["pairs"]]
            return max((index for *_, index in pairs), default=0), pairs
        if self.name == "tables":
            return dict(answer["rows"]).get("last", 0), answer["rows"]
        return answer["last"], answer


KINDS = [
    Kind("store", "", ["--output=json", "list"]),
    Kind("memory", MEMORY, ["query"]),
    Kind("tables", TABLES, ["--output=json", "sql", SELECT]),
]


class Trial:
    def __init__(self, run: Run, kind: Kind) -> None:
        self.run, self.kind, self.archive = run, kind, str(run.root / f"{kind.name}-archive")
        self.cluster = Cluster(run, dev=kind.name)
        self.is_loaded = True
        # By index: the state, and when it was last seen.
        self.seen: dict[int, tuple[Any, float]] = {}
        self.skipped = 0

    def save_program(self, factor: int) -> list[str]:
        text = self.kind.program.replace("FACTOR", str(factor))
        return self.run.save_program(f"{self.kind.name}-app/app.py", text) if text else []

    def start_archiver(self) -> "subprocess.Popen[bytes]":
        words = ["save", "--archive", self.archive, "--every=7s", f"--data={self.cluster.dev}"]
        log = self.run.root / "archiver.log"
        command = [self.run.given.outrigger, *words]
        return self.run.start_server("archiver", command, lambda: "Archiving" in log.read_text())

    def write(self) -> None:
        for _ in turns(self.run, 0.002):
            if not self.is_loaded:
                return
            random.choice(self.cluster.nodes).post(*self.kind.command(random.randrange(10**6)))

    def observe(self) -> None:
        for _ in turns(self.run, 0.05):
            if not self.is_loaded:
                return
            asked = time.monotonic()
            if answer := self.kind.read(random.choice(self.cluster.nodes)):
                index, state = self.kind.state(answer)
                self.seen[index] = state, asked

    def pass_time(self, seconds: float) -> None:
        end, count = time.monotonic() + seconds, len(self.seen)
        until("commands are applied", lambda: time.monotonic() > end and len(self.seen) > count + 5)

    def kill(self, node: Node) -> None:
        self.cluster.command("kill", node.name)
        self.pass_time(0)
        self.cluster.command("start", node.name)
        self.cluster.heal()

    def upgrade(self, factor: int) -> None:
        self.save_program(factor)
        until("the upgrade works", lambda: self.cluster.command("upgrade").returncode == 0)

    def skip_a_command(self) -> None:
        if self.kind.name == "tables":  # The cluster gives such a command up by itself.
            done = self.cluster.command("submit", "--timeout-ms=60000", 'add {"name": "crash", "amount": 0}')
            found = re.search(r"not applied: .*\(at entry (\d+)\)", done.stderr) or fail(done.stderr)
            self.skipped = int(found[1])
            return
        self.cluster.command("submit", "--timeout-ms=3000", "crash")

        def poisons() -> int:
            return int(max(it.status().get("poison_index", 0) for it in self.cluster.nodes))

        self.skipped = until("the command breaks the program", poisons)
        until("it is skipped", lambda: not self.cluster.command("quarantine", str(self.skipped)).returncode)

    def live(self) -> float:
        """Returns when all machines were destroyed."""
        self.cluster.start(*self.save_program(2))
        archiver = self.start_archiver()
        until("the first backup", lambda: "restores from" in self.cluster.command("status").stdout)
        threads = [self.run.thread(work) for work in [self.observe, *[self.write] * 4]]
        steps = ["leader", "node", "archiver"]
        steps += ["upgrade", "upgrade", "skip"] if self.kind.program else []
        random.shuffle(steps)
        factors = iter([3, 4])
        for step in steps:
            self.pass_time(self.run.given.seconds / len(steps))
            self.run.say(f"{self.kind.name}: {step}")
            if step == "archiver":
                archiver.kill()
                archiver.wait()
                self.pass_time(0)
                archiver = self.start_archiver()
            elif step == "upgrade":
                self.upgrade(next(factors))
            elif step == "skip":
                self.skip_a_command()
            else:
                self.kill(self.cluster.leader() if step == "leader" else random.choice(self.cluster.nodes))
        self.pass_time(MOST_LOST_S + 1)
        pids = pids_in(self.cluster.command("ps").stdout)
        destroyed = time.monotonic()
        for pid in [archiver.pid, *pids]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.is_loaded = False
        self.cluster.command("stop")
        for thread in threads:
            thread.join()
        shutil.rmtree(self.run.root / self.kind.name)
        return destroyed

    def as_of(self, index: int) -> tuple[int, Any]:
        done = self.run.outrigger("as-of", self.archive, str(index), *self.kind.question)
        if done.returncode:
            fail(f"as-of {index}: {done.stderr}")
        return self.kind.state(json.loads(done.stdout))

    def load(self, *flags: str) -> tuple[int, Any]:
        new = Cluster(self.run, size=1, dev="loaded", port_offset=30)
        new.start("--load", self.archive, *flags, *self.save_program(4))
        state = self.kind.state(until("the state is read", lambda: self.kind.read(new.nodes[0])))
        new.command("stop")
        shutil.rmtree(self.run.root / "loaded")
        return state

    def check(self, destroyed: float) -> None:
        shutil.rmtree(self.run.root / f"{self.kind.name}-app", ignore_errors=True)
        if self.skipped and self.as_of(self.skipped)[0] >= self.skipped:
            fail("the skipped command was applied")
        end, _ = self.load()
        kept = sorted(index for index in self.seen if 0 < index <= end)
        lost_s = destroyed - self.seen[kept[-1]][1]
        self.run.say(f"{self.kind.name}: the archive lacks at most the last {max(lost_s, 0):.1f} s")
        if lost_s > MOST_LOST_S:
            fail("too much is lost")
        for index in random.sample(kept, self.run.given.restores):
            expected = index, self.seen[index][0]
            for found in self.as_of(index), self.load(f"--until={index}"):
                if found != expected:
                    fail(f"the cluster had {expected}, and the restore has {found}")
        count = self.run.given.restores
        self.run.say(f"{self.kind.name}: {count} restores among {end} entries are equal, in both ways")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("restores", type=int, nargs="?", default=20, help="for each kind")
    parser.add_argument("--seconds", type=int, default=20, help="of load between all faults")
    parser.add_argument("--only", choices=[kind.name for kind in KINDS], help="one kind")
    with begin(parser, "archive", "release") as run:
        for kind in KINDS:
            if run.given.only in (None, kind.name):
                trial = Trial(run, kind)
                trial.check(trial.live())
    print("ok")


if __name__ == "__main__":
    main()
