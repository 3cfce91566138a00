#!/usr/bin/env python3
"""What four clients notice of a restart, a snapshot, a comparison, a long query and an upgrade of large tables.

Prints the slowest write of each, and the most memory of a process. Needs the Python package msgspec,
and free disk for twenty times the tables.
"""

import argparse
import compileall
import contextlib
import json
import os
import re
import shutil
import sys
import time
from collections.abc import Callable
from pathlib import Path

from harness.cluster import Cluster
from harness.faults import kill, programs_of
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


class Bench:
    def __init__(self, run: Run) -> None:
        self.run, self.cluster, self.program = run, Cluster(run, dev="data"), run.root / "app/orders.py"
        self.waits: list[tuple[float, float]] = []  # How long a write took, and when it began.
        self.memory_mb = {"state-machine": 0.0, "program": 0.0}
        self.program.parent.mkdir()
        self.program.write_text(PROGRAM)
        # As pip installs it: with bytecode, and apart from the program's own files.
        os.environ["PYTHONPATH"] = str(shutil.copytree(REPOSITORY / "python", run.root / "site-packages"))
        compileall.compile_dir(run.root / "site-packages", quiet=1)
        self.cluster.start("--raft-flags=--request-timeout-ms=30000", "--", sys.executable, str(self.program))
        self.leader = self.cluster.leader()

    def fill(self, megabytes: int) -> None:
        # At this speed, the disk can stall a node, which then hands over.
        order, failures = json.dumps({"count": 10 * ROWS_PER_MB}), 0
        while (size := (self.leader.data / "machine/tables/tables.sqlite").stat().st_size) < megabytes * 1e6:
            if (failures := failures + (not self.leader.post("call/place", order))) > 10:
                fail("the writes fail")
        self.cluster.heal()
        self.leader = self.cluster.leader()
        self.run.say(f"the tables have {size / 1e6:.0f} MB")

    def write(self) -> None:
        connection = self.leader.connect(60)
        while not self.run.ended.wait(0.02):
            began = time.time()
            while connection.ask("POST", "/v1/call/place", '{"count": 1}')[0] != 200:
                if self.run.ended.wait(0.01):
                    return
            self.waits.append((time.time() - began, began))

    def watch_memory(self) -> None:
        machines = [pid for node in self.cluster.nodes for pid in node.pids("state-machine")]
        while not self.run.ended.wait(1):
            for name, pids in [("state-machine", machines), ("program", programs_of(machines))]:
                for pid in pids:
                    with contextlib.suppress(OSError):
                        for peak in re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text()):
                            self.memory_mb[name] = max(self.memory_mb[name], int(peak) * 1024 / 1e6)

    def measure(self, what: str, action: Callable[[], object]) -> None:
        first, began, term = len(self.waits), time.monotonic(), self.cluster.term()
        action()
        took, wanted = time.monotonic() - began, len(self.waits) + 400
        until("writes go on", lambda: len(self.waits) >= wanted)
        waits = sorted(self.waits[first:])
        (median, _), (slowest, at) = waits[len(waits) // 2], waits[-1]
        self.run.say(
            f"{what}: {took:.1f} s, {self.cluster.term() - term} elections; median write {1000 * median:.1f} ms, "
            f"slowest {1000 * slowest:.0f} ms at {time.strftime('%T', time.gmtime(at))}")

    def succeed(self, *words: str) -> None:
        if self.cluster.command(*words).returncode:
            fail(" ".join(words))

    def compare(self) -> None:
        until("the copies are equal", lambda: "All 3" in self.cluster.command("compare").stdout)

    def upgrade(self) -> None:
        self.program.write_text(f"{self.program.read_text()}# Another version.\n")
        self.succeed("upgrade")
        switched = (self.leader.data / "raft/passed").stat().st_mtime
        slowest = max(took for took, began in self.waits if abs(began - switched) < 1)
        self.run.say(f"the switch: slowest write {1000 * slowest:.0f} ms")

    def kill_program(self) -> None:
        kill(programs_of(self.cluster.leader().pids("state-machine")))

    def await_snapshots(self) -> None:
        for node in self.cluster.nodes:
            switch = json.loads((node.data / "raft/passed").read_text())["entry"]
            while node.await_status()["snapshot_index"] < switch:
                time.sleep(0.5)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=2000)
    with begin(parser, "tables-large", "release") as run:
        bench = Bench(run)
        run.thread(bench.watch_memory)
        bench.fill(run.given.megabytes)
        for _ in range(4):
            run.thread(bench.write)
        leader = bench.leader
        bench.measure("nothing", lambda: None)
        bench.measure("a query of 10 s", lambda: leader.post("query/report", '{"seconds": 10}') or fail("no report"))
        bench.measure("a comparison", bench.compare)
        bench.measure("a snapshot of the leader", lambda: bench.succeed("snapshot", leader.name))
        bench.measure("an upgrade with its trials", bench.upgrade)
        bench.measure("the snapshots after it", bench.await_snapshots)
        bench.measure("kill -9 of the leader's program", bench.kill_program)
        print(", ".join(f"{name}: at most {mb:.0f} MB" for name, mb in bench.memory_mb.items()))


if __name__ == "__main__":
    main()
