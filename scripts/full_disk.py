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
import http.client
import itertools
import json
import os
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable

from effects import Cluster
from mishaps import Node, begin, skip, until

DISK_MIB = 64
STEP_BYTES, STEP_S = 1 << 20, 0.05
HOLD_S = 5


def ask(node: Node, method: str, key: str, body: str = "") -> tuple[int, str]:
    """The status is 0 if there is no answer."""
    with (contextlib.closing(node.connect()) as connection,
          contextlib.suppress(OSError, http.client.HTTPException)):
        connection.request(method, f"/v1/kv/{key}?timeout_ms=2000", body)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    return 0, ""


def resize(node: Node, mib: int) -> None:
    subprocess.check_call(["mount", "-o", f"remount,size={mib}m", node.disk])


def grow(node: Node, size: int) -> bool:
    """Lets the filler take up to so many bytes more. Returns whether no byte is free."""
    with (node.disk / "filler").open("ab") as filler, contextlib.suppress(OSError):
        size = min(size, shutil.disk_usage(node.disk).free)
        os.posix_fallocate(filler.fileno(), filler.tell(), size)
    return shutil.disk_usage(node.disk).free == 0


class Clients:
    """A writer and a reader for each node."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.nodes, self.ended = cluster, cluster.nodes, cluster.ended
        self.acknowledged: list[str] = []
        # By node: when each answer came, and its status.
        self.writes: dict[Node, list[tuple[float, int]]] = {node: [] for node in self.nodes}
        self.reads: dict[Node, list[tuple[float, int]]] = {node: [] for node in self.nodes}
        for key in ("read", "gradually", "at_once"):
            if ask(self.nodes[0], "PUT", key, key)[0] // 100 != 2:
                sys.exit("FAILED: the first writes")
        for client, node in itertools.product((self.write, self.read), self.nodes):
            threading.Thread(target=client, args=(node,), daemon=True).start()

    def write(self, node: Node) -> None:
        while not self.ended.wait(0.01):
            key = f"{node.name}-{len(self.writes[node])}"
            status, _ = ask(node, "PUT", key, key.ljust(1000))
            self.writes[node].append((time.monotonic(), status))
            if status // 100 == 2:
                self.acknowledged.append(key)

    def read(self, node: Node) -> None:
        while not self.ended.wait(0.02):
            status, _ = ask(node, "GET", "read")
            self.reads[node].append((time.monotonic(), status))

    def let_write(self) -> None:
        def goes_on(node: Node) -> bool:
            return sum(at > began and status // 100 == 2 for at, status in self.writes[node]) >= 30

        began = time.monotonic()
        until("writes go on through each node", lambda: all(map(goes_on, self.nodes)))

    def gradually(self) -> None:
        """The filler also takes what the nodes release."""
        def step() -> bool:
            self.ended.wait(STEP_S)
            return sum(grow(node, STEP_BYTES) for node in self.nodes) == len(self.nodes)

        until("no byte is free", step)
        end = time.monotonic() + HOLD_S
        until("still no byte is free", lambda: step() and time.monotonic() > end)

    def at_once(self) -> None:
        """A tmpfs allocates slowly, so the filler grows while the disk is larger."""
        for node in self.nodes:
            free = shutil.disk_usage(node.disk).free
            resize(node, 2 * DISK_MIB)
            grow(node, free - STEP_BYTES // 4)
        for node in self.nodes:
            resize(node, DISK_MIB)
            until("no byte is free", functools.partial(grow, node, DISK_MIB << 20))
        self.ended.wait(HOLD_S)

    def suffer(self, fill: Callable[[], None]) -> list[str]:
        """Returns what went wrong."""
        name, began = fill.__name__, time.monotonic()
        fill()
        last_writes = [writes[-1][1] for writes in self.writes.values()]
        last_reads = [ask(node, "GET", "read")[0] for node in self.nodes]
        deleted, _ = ask(self.nodes[0], "DELETE", name)
        freed = time.monotonic()
        for node in self.nodes:
            (node.disk / "filler").unlink()
        print(f"{name}: on full disks, writes get {last_writes}, reads {last_reads},", end=" ")
        print(f"a delete {deleted}", flush=True)
        self.let_write()
        self.cluster.heal()
        writes = [it for its in self.writes.values() for it in its if it[0] > began]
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

    def lost(self, node: Node) -> set[str]:
        missing, page = set(self.acknowledged[:]), {"more": True, "after": ""}
        while page["more"]:
            path = f"/v1/kv?keys_only=true&limit=10000&after={page['after']}"
            listing = json.loads(node.get(path))
            missing.difference_update(pair["key"] for pair in listing.pop("pairs"))
            page = listing
        return missing


def run(nodes: list[Node]) -> None:
    for node in nodes:
        resize(node, DISK_MIB)
    clients = Clients(Cluster(nodes, []))
    clients.let_write()
    failures = clients.suffer(clients.gradually)
    until("the reserves are back", lambda: all((it.data / "raft/reserve").exists() for it in nodes))
    failures += clients.suffer(clients.at_once)
    clients.ended.set()
    lost = {key for node in nodes for key in clients.lost(node)}
    print(f"{len(clients.acknowledged)} writes acknowledged, {len(lost)} lost")
    if failures or lost:
        sys.exit(f"FAILED: {failures} {sorted(lost)[:3]}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port-base", type=int, default=19500, help="the first of 30 ports")
    given, root = begin(parser, "full-disk")
    nodes = [Node(given.outrigger, root, number, given.port_base) for number in range(3)]
    try:
        if all(node.has_small_disk for node in nodes):
            run(nodes)
        else:
            skip("full disks")
    finally:
        for node in nodes:
            node.remove()
    shutil.rmtree(root)


if __name__ == "__main__":
    main()
