#!/usr/bin/env python3
"""What four clients notice of work on large tables: a long query, a comparison, a snapshot, an upgrade, a rollback and a new node.

Prints the slowest write of each, and what the nodes have written for it. Then it saves and restores the cluster, and
prints the most memory of a process and the most disk. Needs the Python package msgspec, and for each node free disk for
ten times the tables.
"""

import argparse
import compileall
import contextlib
import json
import os
import re
import resource
import shutil
import sys
import time
from collections.abc import Callable
from pathlib import Path

from harness.cluster import Cluster
from harness.faults import kill, programs_of
from harness.node import Node, pids_in
from harness.run import REPOSITORY, Run, begin, fail, until

ROWS_PER_MB = 940
PROGRAM = '''import time
from outrigger import App, Reader, Transaction

app = App("orders", migrations={"1": """
    CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER, note BLOB);
    CREATE INDEX by_customer ON orders (customer)"""})

@app.command
def place(tx: Transaction, count: int) -> None:
    tx.sql("""WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < ?)
        INSERT INTO orders SELECT NULL, abs(random()) % 100000, randomblob(1000) FROM n""", count)

@app.query
def report(db: Reader, seconds: int) -> None:
    ends = time.monotonic() + seconds
    while time.monotonic() < ends:
        db.sql("SELECT sum(length(note)) FROM orders WHERE customer BETWEEN 0 AND 1000")

app.run()
'''
LIMIT_S = 3600


def number_in(pid: int, file: str, name: str) -> int:
    with contextlib.suppress(OSError, IndexError):  # The process has ended.
        return int(re.findall(rf"(?m)^{name}:\s+(\d+)", Path(f"/proc/{pid}/{file}").read_text())[0])
    return 0


class Bench:
    def __init__(self, run: Run) -> None:
        self.run, self.program = run, run.root / "app/orders.py"
        self.cluster = Cluster(run, run.given.nodes, dev="data")
        self.backup = str(run.root / "backup")
        self.waits: list[float] = []
        self.writes = True
        self.pids: dict[str, list[int]] = {}
        self.memory_mb = dict.fromkeys(("raft", "state-machine", "program", "a command"), 0.0)
        self.free_at_first = self.least_free = shutil.disk_usage(run.root).free
        self.idle_rate = 0.0  # Bytes in a second that the four clients alone cause.
        self.program.parent.mkdir()
        self.program.write_text(PROGRAM)
        # As pip installs it: with bytecode, and apart from the program's own files.
        os.environ["PYTHONPATH"] = str(shutil.copytree(run.given.package, run.root / "site-packages"))
        compileall.compile_dir(run.root / "site-packages", quiet=1)
        self.start()

    def start(self, *flags: str) -> None:
        self.cluster.start(*flags, "--raft-flags=--request-timeout-ms=30000", "--", sys.executable, str(self.program))
        self.leader = self.cluster.leader()
        self.find_processes()

    def find_processes(self) -> None:
        table = self.cluster.command("ps").stdout
        self.pids = {name: pids_in(table, process=name) for name in ("raft", "state-machine")}

    def size(self) -> int:
        return (self.leader.data / "machine/tables/tables.sqlite").stat().st_size

    def written(self) -> int:
        """By the nodes, their supervisor, and the commands that have ended."""
        pids = {pid for pids in self.pids.values() for pid in pids}
        pids |= {number_in(pid, "status", "PPid") for pid in pids}
        of_commands = 512 * resource.getrusage(resource.RUSAGE_CHILDREN).ru_oublock
        return of_commands + sum(number_in(pid, "io", "write_bytes") for pid in pids)

    def fill(self, megabytes: int) -> None:
        # At this speed, the disk can stall a node, which then hands over.
        order, failures = json.dumps({"count": 10 * ROWS_PER_MB}), 0
        while self.size() < megabytes * 1e6:
            if (failures := failures + (not self.leader.post("call/place", order))) > 10:
                fail("the writes fail")
        self.cluster.heal()
        self.leader = self.cluster.leader()
        self.run.say(f"the tables have {self.size() / 1e6:.0f} MB")

    def write(self) -> None:
        connection = self.leader.connect(60)
        while not self.run.ended.wait(0.02) and self.writes:
            began = time.monotonic()
            while connection.ask("POST", "/v1/call/place", '{"count": 1}')[0] != 200:
                if self.run.ended.wait(0.01) or not self.writes:
                    return
            self.waits.append(time.monotonic() - began)

    def watch(self) -> None:
        while not self.run.ended.wait(0.5):
            self.least_free = min(self.least_free, shutil.disk_usage(self.run.root).free)
            self.note_memory()

    def note_memory(self) -> None:
        for name, pids in (self.pids | {"program": programs_of(self.pids["state-machine"])}).items():
            peaks = (number_in(pid, "status", "VmHWM") * 1024 / 1e6 for pid in pids)
            self.memory_mb[name] = max([self.memory_mb[name], *peaks])

    def measure(self, what: str, action: Callable[[], object], copies: int = 0) -> None:
        """`copies`: how many nodes do the work, if not all."""
        first, began, term, before = len(self.waits), time.monotonic(), self.cluster.term(), self.written()
        action()
        took, wanted = time.monotonic() - began, len(self.waits) + 400
        until("writes go on", lambda: len(self.waits) >= wanted)
        until("no snapshot is taken", lambda: not any(self.run.root.glob("data/*/raft/snapshots/*.tmp")), LIMIT_S)
        written, seconds, waits = self.written() - before, time.monotonic() - began, sorted(self.waits[first:])
        self.idle_rate = self.idle_rate or written / seconds
        share = max(0, written - self.idle_rate * seconds) / self.size() / (copies or len(self.cluster.nodes))
        self.run.say(
            f"{what}: {took:.1f} s, {self.cluster.term() - term} elections, {share:.1f} times the data written; "
            f"median write {1000 * waits[len(waits) // 2]:.1f} ms, slowest {1000 * waits[-1]:.0f} ms")

    def succeed(self, *words: str) -> None:
        if self.cluster.command(*words).returncode:
            fail(" ".join(words))

    def compare(self) -> None:
        until("the copies are equal", lambda: self.cluster.command("compare").returncode == 0, LIMIT_S)

    def snapshot(self) -> None:
        """Of each node, because any of them can make the dry run, which begins at a snapshot."""
        for node in self.cluster.nodes:
            self.succeed("snapshot", node.name)

    def upgrade(self) -> None:
        self.program.write_text(f"{self.program.read_text()}# Another version.\n")
        self.succeed("upgrade")

    def add_node(self) -> None:
        nodes = self.cluster.nodes
        nodes.append(Node(self.run, len(nodes) + 1, nodes[0].port, self.cluster.dev))
        self.succeed("add")
        self.find_processes()
        until("the new node works", lambda: nodes[-1].status().get("state_machine") == "attached", LIMIT_S)

    def back_up(self) -> None:
        if not self.run.given.archive:
            self.succeed("save", self.backup)
            return
        log = self.run.root / "save.log"
        save = [self.run.given.outrigger, "save", f"--data={self.cluster.dev}", "--archive", self.backup]
        archiver = self.run.start_server("save", save, lambda: True)
        until("a backup is tested", lambda: "Saved and tried" in log.read_text() or archiver.poll(), LIMIT_S)
        if archiver.poll():
            fail("save --archive")
        archiver.terminate()
        archiver.wait()

    def restore(self) -> None:
        """Lets one new node begin with the backup."""
        self.writes = False
        self.note_memory()
        self.succeed("stop")
        shutil.rmtree(self.run.root / "data")
        self.cluster, self.pids = Cluster(self.run, 1, dev="restored"), {name: [] for name in self.pids}
        began, before = time.monotonic(), self.written()
        self.start("--load", self.backup)
        until("the node answers", lambda: self.leader.post("call/place", '{"count": 1}'), LIMIT_S)
        share = (self.written() - before) / self.size()
        self.run.say(f"a restore: {time.monotonic() - began:.1f} s, {share:.1f} times the data written")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--archive", action="store_true", help="back up into an archive, with its restore test")
    parser.add_argument("--package", default=REPOSITORY / "python", help="the directory with our Python package")
    with begin(parser, "tables-large", "release") as run:
        bench = Bench(run)
        run.thread(bench.watch)
        bench.fill(run.given.megabytes)
        for _ in range(4):
            run.thread(bench.write)
        leader = bench.leader
        bench.measure("a query of 10 s", lambda: leader.post("query/report", '{"seconds": 10}') or fail("no report"))
        bench.measure("a comparison", bench.compare)
        bench.measure("a snapshot of each node", bench.snapshot)
        bench.measure("an upgrade", bench.upgrade, copies=1)
        bench.measure("a new node", bench.add_node, copies=1)
        bench.measure("a rollback", lambda: bench.succeed("rollback"), copies=1)
        bench.measure("kill -9 of the leader's program", lambda: kill(programs_of(leader.pids("state-machine"))))
        bench.measure("a backup", bench.back_up, copies=1)
        bench.restore()
        bench.note_memory()
        bench.memory_mb["a command"] = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss * 1024 / 1e6
        print(", ".join(f"{name}: at most {mb:.0f} MB" for name, mb in bench.memory_mb.items()))
        print(f"disk: at most {(bench.free_at_first - bench.least_free) / 1e9:.1f} GB")


if __name__ == "__main__":
    main()
