#!/usr/bin/env python3
"""Five nodes under 16 clients meet what machines and people do to them, in turn.

Fails if an acknowledged write is lost, or if /readyz of a node still says yes 2 s after the last
write through it. The full disk needs root, and the wrong clock needs libfaketime.
"""

import argparse
import bisect
import contextlib
import itertools
import json
import random
import shutil
import subprocess
import time
from collections.abc import Callable

from harness.cluster import Cluster
from harness.faults import cut_power
from harness.load import Writers, turns
from harness.namespaces import enter_namespace
from harness.node import FAKETIME, Node
from harness.run import Run, begin, fail, skip, until

CLIENTS = 16
GREEN_LIMIT_S = 2.0
WRITE_TIMEOUT_S = 1.0


class Mishaps:
    def __init__(self, run: Run) -> None:
        self.run, self.cluster = run, Cluster(run, 5)
        self.copy, self.stray = Node(run, 6, run.port_base), Node(run, 7, run.port_base)
        self.cluster.start()
        self.nodes, self.join = self.cluster.nodes, self.cluster.flags
        self.green_at: dict[Node, list[float]] = {node: [] for node in [*self.nodes, self.copy]}
        self.red_at: dict[Node, list[float]] = {node: [0.0] for node in self.green_at}
        self.writers = Writers(run, timeout_s=WRITE_TIMEOUT_S)
        self.writers.start(list(self.green_at), CLIENTS)
        for node in self.green_at:
            run.thread(self.watch, node)

    def watch(self, node: Node) -> None:
        for _ in turns(self.run, 0.05):
            # Not the time of the answer: on a busy machine, this thread may read it much later.
            asked_at = time.monotonic()
            (self.green_at if node.is_ready() else self.red_at)[node].append(asked_at)

    def longest_false_green_s(self, node: Node) -> float:
        """Returns how long after a write, or after its last no, /readyz said yes, although no write followed."""
        greens, reds = self.green_at[node][:], self.red_at[node][:]
        writes = [*self.writers.written_at(node), time.monotonic()]
        longest = 0.0
        for green in greens:
            after = bisect.bisect(writes, green)
            # When the node recovers, its clients can still wait for an earlier write.
            if after > 0 and writes[after] - green > WRITE_TIMEOUT_S:
                longest = max(longest, green - max(writes[after - 1], reds[bisect.bisect(reds, green) - 1]))
        return longest

    def let_write(self) -> None:
        enough = len(self.writers.acknowledged) + 500
        until("clients write", lambda: len(self.writers.acknowledged) >= enough)

    def take_copy(self, node: Node) -> None:
        node.stop()
        shutil.rmtree(self.copy.data, ignore_errors=True)
        subprocess.check_call(["cp", "-a", node.data, self.copy.data])
        node.start(*self.join)
        self.cluster.heal()
        self.let_write()

    def old_directory(self, node: Node) -> None:
        old_id = node.await_status()["id"]
        self.take_copy(node)
        node.stop()
        shutil.rmtree(node.data)
        subprocess.check_call(["cp", "-a", self.copy.data, node.data])
        node.start(*self.join)
        until("the node starts over", lambda: node.status().get("id", old_id) != old_id)

    def clone(self, node: Node) -> None:
        own_id = node.await_status()["id"]
        self.take_copy(node)
        self.copy.start(*self.join)
        until("the clone starts over", lambda: self.copy.status().get("id", own_id) != own_id)
        until("the clone is a member", self.copy.is_ready)
        self.copy.command("leave")
        self.copy.stop()
        until("the original keeps its id", lambda: node.status().get("id") == own_id)

    def forgotten_join(self, _: Node) -> None:
        self.stray.start()
        until("exit code 2", lambda: self.stray.exit_code() == 2)
        self.stray.found()
        until("the node has a cluster of its own", self.stray.is_ready)
        self.stray.stop()
        self.stray.start(*random.choice([self.cluster.token, self.cluster.join]))
        until("exit code 12", lambda: self.stray.exit_code() == 12)
        shutil.rmtree(self.stray.data)

    def wrong_clock(self, node: Node) -> None:
        node.set_clock(random.choice(["+1d", "-1d"]))
        until("a warning", lambda: f"the clock of {node.name} is 864" in node.command("status"))
        until("it leads", lambda: node.leads() or node.command("campaign"))
        self.let_write()
        first = str(node.await_status()["applied_index"] - 10)
        log = until("the log is read", lambda: node.command("--output=json", "log", first))
        time_ms = max(json.loads(line)["time_ms"] or 0 for line in log.splitlines())
        if abs(time_ms / 1000 - time.time()) > 60:
            fail(f"the cluster's time is {time_ms} ms")
        node.set_clock("+0")

    def full_disk(self, node: Node) -> None:
        """First on one node, then on a majority."""
        spared, *others = random.sample(self.cluster.others(node), 3)
        full = [node, *others]

        def fill(nodes: list[Node]) -> bool:
            for each in nodes:
                with contextlib.suppress(OSError), (each.disk / "filler").open("ab") as filler:
                    while True:
                        filler.write(bytes(1 << 20))
            # Large writes use up the space that the log has reserved.
            spared.connect().ask_once("PUT", "/v1/kv/ballast?timeout_ms=1000", bytes(1_000_000))
            last_write = max(self.writers.written_at(each)[-1] for each in nodes)
            return time.monotonic() - last_write > 2 * GREEN_LIMIT_S

        until("the node fails", lambda: fill([node]))
        until("a majority fails", lambda: fill(full))
        for each in full:
            (each.disk / "filler").unlink()

    def power_cut(self, _: Node) -> None:
        ids = [node.await_status()["id"] for node in self.nodes]
        cut_power(self.nodes)
        for node in random.sample(self.nodes, len(self.nodes)):
            node.start(*self.join)
        self.cluster.heal()
        until("no node is refused", lambda: ids == [it.status().get("id") for it in self.nodes])

    def suffer(self, seconds: float) -> None:
        mishaps: list[tuple[Callable[[Node], None], bool]] = [
            (self.old_directory, True),
            (self.clone, True),
            (self.forgotten_join, True),
            (self.wrong_clock, bool(FAKETIME)),
            (self.full_disk, all(node.has_small_disk for node in self.nodes)),
            (self.power_cut, True),
        ]
        end = time.monotonic() + seconds
        for turn, (mishap, is_possible) in enumerate(itertools.cycle(mishaps)):
            if turn >= len(mishaps) and time.monotonic() > end:
                break
            if not is_possible:
                skip(mishap.__name__)
                continue
            node = random.choice(self.nodes)
            self.run.say(f"{mishap.__name__} {node.name}")
            mishap(node)
            self.cluster.heal()
            self.let_write()

    def check(self) -> None:
        green_s, name = max((self.longest_false_green_s(node), node.name) for node in self.green_at)
        self.run.ended.set()
        lost = self.writers.lost(self.nodes[0])
        print(f"{len(self.writers.acknowledged)} writes acknowledged, {len(lost)} lost")
        print(f"/readyz said yes at most {green_s:.2f} s after writes had stopped ({name})")
        if lost or green_s > GREEN_LIMIT_S:
            fail(f"writes are lost, or /readyz said yes for more than {GREEN_LIMIT_S} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", type=float, help="duration; each mishap happens at least once")
    enter_namespace()
    with begin(parser, "mishaps") as run:
        mishaps = Mishaps(run)
        mishaps.suffer(run.given.seconds)
        mishaps.check()


if __name__ == "__main__":
    main()
