#!/usr/bin/env python3
"""Another program fills the disks of all three nodes: first gradually, then at once.

Fails unless writes get HTTP 507, reads and deletes go on, writes go on by themselves when there is
room again, and every acknowledged write is there. While the disks fill gradually, no read may fail.
Needs root.
"""

import argparse
import collections
import contextlib
import functools
import itertools
import os
import shutil
import time
from collections.abc import Callable

from harness.cluster import Cluster
from harness.load import Writers, turns
from harness.namespaces import enter_namespace
from harness.node import Node
from harness.run import Run, begin, fail, skip, until

DISK_MIB = 64
STEP_BYTES, STEP_S = 1 << 20, 0.05
HOLD_S = 5


def ask(node: Node, method: str, key: str, body: str = "") -> int:
    """Returns the status."""
    return node.connect().ask_once(method, f"/v1/kv/{key}?timeout_ms=2000", body).status


def grow(node: Node, size: int) -> bool:
    """Lets the filler take up to so many bytes more. Returns whether no byte is free."""
    with (node.disk / "filler").open("ab") as filler, contextlib.suppress(OSError):
        size = min(size, shutil.disk_usage(node.disk).free)
        os.posix_fallocate(filler.fileno(), filler.tell(), size)
    return shutil.disk_usage(node.disk).free == 0


class Clients:
    """A writer and a reader for each node."""

    def __init__(self, run: Run, cluster: Cluster) -> None:
        self.run, self.cluster, self.nodes = run, cluster, cluster.nodes
        # By node: when each answer came, and its status.
        self.reads: dict[Node, list[tuple[float, int]]] = {node: [] for node in self.nodes}
        keys = ("read", "gradually", "at_once")
        if any(ask(self.nodes[0], "PUT", key, key) // 100 != 2 for key in keys):
            fail("the first writes")
        self.writers = Writers(run, value_bytes=1000, timeout_s=2)
        self.writers.start(self.nodes, len(self.nodes))
        for node in self.nodes:
            run.thread(self.read, node)

    def read(self, node: Node) -> None:
        for _ in turns(self.run, 0.02):
            status = ask(node, "GET", "read")
            self.reads[node].append((time.monotonic(), status))

    def let_write(self) -> None:
        def goes_on(node: Node) -> bool:
            return sum(at > began for at in self.writers.written_at(node)) >= 30

        began = time.monotonic()
        until("writes go on through each node", lambda: all(map(goes_on, self.nodes)))

    def gradually(self) -> None:
        """The filler also takes what the nodes release."""
        def step() -> bool:
            time.sleep(STEP_S)
            return sum(grow(node, STEP_BYTES) for node in self.nodes) == len(self.nodes)

        until("no byte is free", step)
        end = time.monotonic() + HOLD_S
        until("still no byte is free", lambda: step() and time.monotonic() > end)

    def at_once(self) -> None:
        """A tmpfs allocates slowly, so the filler grows while the disk is larger."""
        for node in self.nodes:
            free = shutil.disk_usage(node.disk).free
            node.resize_disk(2 * DISK_MIB)
            grow(node, free - STEP_BYTES // 4)
        for node in self.nodes:
            node.resize_disk(DISK_MIB)
            until("no byte is free", functools.partial(grow, node, DISK_MIB << 20))
        time.sleep(HOLD_S)

    def suffer(self, fill: Callable[[], None]) -> list[str]:
        """Returns what went wrong."""
        name, began = fill.__name__, time.monotonic()
        fill()
        last_writes = [writes[-1][1] for writes in self.writers.answers.values()]
        last_reads = [ask(node, "GET", "read") for node in self.nodes]
        deleted = ask(self.nodes[0], "DELETE", name)
        freed = time.monotonic()
        for node in self.nodes:
            (node.disk / "filler").unlink()
        print(f"{name}: on full disks, writes get {last_writes}, reads {last_reads},", end=" ")
        print(f"a delete {deleted}", flush=True)
        self.let_write()
        self.cluster.heal()
        writes = [it for its in self.writers.answers.values() for it in its if it[0] > began]
        again_s = min(at for at, status in writes if at > freed and status // 100 == 2) - freed
        statuses = dict(collections.Counter(status for _, status in writes))
        print(f"  writes by status: {statuses}; they go on {again_s:.2f} s after the filler's end")
        good, failed, gap_s = 0, collections.Counter[int](), 0.0
        for reads in self.reads.values():
            times = [at for at, status in reads if at > began and status == 200]
            good += len(times)
            failed.update(status for at, status in reads if at > began and status != 200)
            spans = itertools.pairwise([began, *times, time.monotonic()])
            gap_s = max(gap_s, *(after - before for before, after in spans))
        print(f"  {good} reads, {failed.total()} failed {dict(failed)};", end=" ")
        print(f"the longest gap on a node: {gap_s:.2f} s", flush=True)
        checks = {
            "writes do not get 507": set(last_writes) == {507},
            "reads do not go on": set(last_reads) == {200},
            "a delete fails": deleted // 100 == 2,
            "a read has failed": not failed or fill != self.gradually,
        }
        return [f"{name}: {what}" for what, holds in checks.items() if not holds]


def fill_disks(run: Run, cluster: Cluster) -> None:
    nodes = cluster.nodes
    for node in nodes:
        node.resize_disk(DISK_MIB)
    cluster.start()
    clients = Clients(run, cluster)
    clients.let_write()
    failures = clients.suffer(clients.gradually)
    until("the reserves are back", lambda: all((it.data / "raft/reserve").exists() for it in nodes))
    failures += clients.suffer(clients.at_once)
    run.ended.set()
    lost = {key for node in nodes for key in clients.writers.lost(node)}
    print(f"{len(clients.writers.acknowledged)} writes acknowledged, {len(lost)} lost")
    if failures or lost:
        fail(f"{failures} {sorted(lost)[:3]}")


def main() -> None:
    enter_namespace()
    with begin(argparse.ArgumentParser(description=__doc__), "full-disk") as run:
        cluster = Cluster(run)
        if all(node.has_small_disk for node in cluster.nodes):
            fill_disks(run, cluster)
        else:
            skip("full disks")


if __name__ == "__main__":
    main()
