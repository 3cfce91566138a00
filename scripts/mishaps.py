#!/usr/bin/env python3
"""Five nodes under 16 clients meet what machines and people do to them, in turn.

Fails if an acknowledged write is lost, or if /readyz of a node still says yes 2 s after the last
write through it. The full disk needs root, and the wrong clock needs libfaketime.
"""

import argparse
import bisect
import contextlib
import glob
import http.client
import itertools
import json
import os
import random
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

CLIENTS = 16
GREEN_LIMIT_S = 2.0
WRITE_TIMEOUT_S = 1.0
PATIENCE_S = 90
FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")


def until(what: str, is_so: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not is_so():
        if time.monotonic() > deadline:
            sys.exit(f"FAILED: not within {PATIENCE_S} s: {what}")
        time.sleep(0.05)


def skip(what: str) -> None:
    print(f"skipped, not possible on this machine: {what}")
    with open(os.environ.get("SKIPPED_TESTS", os.devnull), "a") as skipped:
        print(f"{what}: not possible on this machine", file=skipped)


def pids_in(table: str, name: str = "") -> list[int]:
    """Reads the output of `outrigger ps`, for one node or all."""
    rows = [row.split() for row in table.splitlines() if row.startswith(name)]
    return [int(row[2]) for row in rows if row[3:4] in (["running"], ["starting"])]


@contextlib.contextmanager
def paused(pids: list[int], then: signal.Signals) -> Iterator[None]:
    """Stops these processes. At the end they get `then`, the first one last."""
    handles = []
    try:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                handles.append(os.pidfd_open(pid))
                signal.pidfd_send_signal(handles[-1], signal.SIGSTOP)
        yield
    finally:
        for handle in reversed(handles):
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(handle, then)
            if then == signal.SIGKILL:
                # A killed process keeps its ports until its last thread has ended.
                select.select([handle], [], [], PATIENCE_S)
            os.close(handle)


def cut_power(supervisors: list[int], others: list[int]) -> None:
    # The supervisors end last: their end would ask the other processes to stop in order.
    with paused(supervisors + others, signal.SIGKILL):
        pass


def is_whole(status: dict[str, Any], voters: int) -> bool:
    """Whether this node votes and applies, and sees that all others do."""
    well: dict[str, object] = {"failure": None, "working_voters": voters, "missing_voters": []}
    is_well = well.items() <= status.get("health", {}).items()
    is_near = is_well and status["commit_index"] - status["applied_index"] < 1000
    runs = is_near and status["state_machine"] == "attached"
    return runs and status["member"] == "connected" and status["id"] in status["voters"]


def begin(parser: argparse.ArgumentParser, name: str) -> tuple[argparse.Namespace, Path]:
    """Adds the common options. Returns the arguments, and a new directory."""
    parser.add_argument("--outrigger", default="target/debug/outrigger", help="the program")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="chooses faults")
    given = parser.parse_args()
    if not shutil.which(given.outrigger):
        parser.error(f"{given.outrigger} does not exist. Build it: cargo build --workspace")
    random.seed(given.seed)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    root = Path(tempfile.mkdtemp(prefix=f"{name}-"))
    print(f"seed {given.seed}; after a failure, the logs stay in {root}")
    return given, root


class Node:
    """An `outrigger node` with its own disk and clock, and what its clients saw."""

    def __init__(self, program: str, root: Path, number: int, port_base: int) -> None:
        self.program, self.name, self.port = program, f"n{number}", port_base + 10 * number
        self.disk = root / self.name
        self.data, self.clock = self.disk / "data", root / f"{self.name}.clock"
        self.process: subprocess.Popen[bytes] | None = None
        self.group: int | None = None  # Of its processes, for rules of a firewall.
        self.written_at: list[float] = []
        self.green_at: list[float] = []
        self.disk.mkdir()
        self.set_clock("+0")
        mount = ["mount", "-t", "tmpfs", "-o", "size=512m", "tmpfs", str(self.disk)]
        self.has_small_disk = subprocess.call(mount, stderr=subprocess.DEVNULL) == 0

    def set_clock(self, offset: str) -> None:
        self.clock.with_suffix(".new").write_text(offset)
        self.clock.with_suffix(".new").rename(self.clock)

    def start(self, *flags: str) -> None:
        variables = {
            "LD_PRELOAD": "".join(FAKETIME[:1]),
            "FAKETIME_TIMESTAMP_FILE": str(self.clock),
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_CACHE_DURATION": "1",
            # So that the log soon needs new space.
            "OUTRIGGER_SEGMENT_MIB": "16",
            "OUTRIGGER_SNAPSHOT_FLOOR_MIB": "4",
            "OUTRIGGER_KEEP_TRAILING_MIB": "1",
        }
        command = [self.program, "node", str(self.data), "--name", self.name]
        with self.clock.with_suffix(".log").open("a") as log:
            command += ["--port-base", str(self.port), *flags]
            environment = os.environ | variables
            self.process = subprocess.Popen(command, stderr=log, env=environment, group=self.group)

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait()

    def remove(self) -> None:
        self.stop()
        if self.has_small_disk:
            subprocess.call(["umount", "--lazy", self.disk])

    def command(self, *words: str) -> str:
        command = [self.program, "--data", str(self.data), *words]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()

    def connect(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection("127.0.0.1", self.port + 3, timeout=5)

    def get(self, path: str) -> bytes:
        """Returns nothing unless the status is 200."""
        with contextlib.closing(self.connect()) as connection:
            return request(connection, path) or b""

    def status(self) -> dict[str, Any]:
        return dict(json.loads(self.get("/v1/status") or "{}"))

    def longest_false_green_s(self) -> float:
        """Returns how long after a write /readyz said yes, although no further write followed."""
        greens = self.green_at[:]
        writes = [*sorted(self.written_at), time.monotonic()]
        longest = 0.0
        for green in greens:
            after = bisect.bisect(writes, green)
            # When the node recovers, its clients can still wait for an earlier write.
            if after > 0 and writes[after] - green > WRITE_TIMEOUT_S:
                longest = max(longest, green - writes[after - 1])
        return longest


def request(connection: http.client.HTTPConnection, path: str, put_bytes: int = 0) -> bytes | None:
    try:
        connection.request("PUT" if put_bytes else "GET", path, bytes(put_bytes))
        answer = connection.getresponse()
        body = answer.read()
    except (OSError, http.client.HTTPException):
        connection.close()
        return None
    return body if answer.status < 300 else None


class Cluster:
    def __init__(self, nodes: list[Node]) -> None:
        *self.nodes, self.copy, self.stray = nodes
        self.acknowledged: list[str] = []
        self.ended = threading.Event()
        self.nodes[0].start("--bootstrap", "now")
        until("the first node is ready", lambda: self.nodes[0].get("/readyz"))
        self.join = ["--join-token", self.nodes[0].command("token", "join", "--ttl-s", "999999")]
        self.join += ["--join", ",".join(f"127.0.0.1:{node.port}" for node in self.nodes)]
        for node in self.nodes[1:]:
            node.start(*self.join)
        self.heal()
        served = [*self.nodes, self.copy]
        for client, node in zip(range(CLIENTS), itertools.cycle(served)):
            threading.Thread(target=self.write, args=(client, node), daemon=True).start()
        for node in served:
            threading.Thread(target=self.watch, args=(node,), daemon=True).start()

    def write(self, client: int, node: Node) -> None:
        connection, keys = node.connect(), (f"{client}-{n}" for n in itertools.count())
        while not self.ended.wait(0.01):
            key, timeout_ms = next(keys), int(WRITE_TIMEOUT_S * 1000)
            if request(connection, f"/v1/kv/{key}?timeout_ms={timeout_ms}", 10) is not None:
                node.written_at.append(time.monotonic())
                self.acknowledged.append(key)

    def watch(self, node: Node) -> None:
        while not self.ended.wait(0.05):
            if node.get("/readyz"):
                node.green_at.append(time.monotonic())

    def heal(self) -> None:
        until("five voters work", lambda: all(is_whole(node.status(), 5) for node in self.nodes))

    def let_write(self) -> None:
        enough = len(self.acknowledged) + 500
        until("clients write", lambda: len(self.acknowledged) >= enough)

    def lost(self) -> set[str]:
        missing, pages = set(self.acknowledged[:]), [{"more": True, "after": ""}]

        def read_all() -> bool:
            path = f"/v1/kv?keys_only=true&limit=10000&after={pages[-1]['after']}"
            if page := json.loads(self.nodes[0].get(path) or "{}"):
                missing.difference_update(pair["key"] for pair in page.pop("pairs"))
                pages.append(page)
            return not pages[-1]["more"]

        until("all keys are read", read_all)
        return missing

    def take_copy(self, node: Node) -> None:
        node.stop()
        shutil.rmtree(self.copy.data, ignore_errors=True)
        subprocess.check_call(["cp", "-a", node.data, self.copy.data])
        node.start(*self.join)
        self.heal()
        self.let_write()

    def old_directory(self, node: Node) -> None:
        old_id = node.status()["id"]
        self.take_copy(node)
        node.stop()
        shutil.rmtree(node.data)
        subprocess.check_call(["cp", "-a", self.copy.data, node.data])
        node.start(*self.join)
        until("the node starts over", lambda: node.status().get("id", old_id) != old_id)

    def clone(self, node: Node) -> None:
        own_id = node.status()["id"]
        self.take_copy(node)
        self.copy.start(*self.join)
        until("the clone starts over", lambda: self.copy.status().get("id", own_id) != own_id)
        until("the clone is a member", lambda: self.copy.get("/readyz"))
        self.copy.command("leave")
        self.copy.stop()
        until("the original keeps its id", lambda: node.status().get("id") == own_id)

    def forgotten_join(self, _: Node) -> None:
        self.stray.start()
        until("the node has a cluster of its own", lambda: self.stray.get("/readyz"))
        self.stray.stop()
        self.stray.start(*random.choice([self.join[:2], self.join[2:]]))
        until("exit code 12", lambda: self.stray.process and self.stray.process.poll() == 12)
        shutil.rmtree(self.stray.data)

    def wrong_clock(self, node: Node) -> None:
        node.set_clock(random.choice(["+1d", "-1d"]))
        until("a warning", lambda: f"the clock of {node.name} is 864" in node.command("status"))
        until("it leads", lambda: node.status()["role"] == "leader" or node.command("campaign"))
        self.let_write()
        log = node.command("--output=json", "log", str(node.status()["applied_index"] - 10))
        time_ms = max(json.loads(line)["time_ms"] or 0 for line in log.splitlines())
        if abs(time_ms / 1000 - time.time()) > 60:
            sys.exit(f"FAILED: the cluster's time is {time_ms} ms")
        node.set_clock("+0")

    def full_disk(self, node: Node) -> None:
        """First on one node, then on a majority."""
        spared, *others = random.sample([other for other in self.nodes if other is not node], 3)
        full = [node, *others]

        def fill(nodes: list[Node]) -> bool:
            for each in nodes:
                with contextlib.suppress(OSError), (each.disk / "filler").open("ab") as filler:
                    while True:
                        filler.write(bytes(1 << 20))
            # Large writes use up the space that the log has reserved.
            with contextlib.closing(spared.connect()) as connection:
                request(connection, "/v1/kv/ballast?timeout_ms=1000", 200_000)
            return all(time.monotonic() - each.written_at[-1] > 2 * GREEN_LIMIT_S for each in nodes)

        until("the node fails", lambda: fill([node]))
        until("a majority fails", lambda: fill(full))
        for each in full:
            (each.disk / "filler").unlink()

    def power_cut(self, _: Node) -> None:
        ids = [node.status()["id"] for node in self.nodes]
        # Not the pid files: they are empty if a process has started on a full disk.
        pids = [pid for node in self.nodes for pid in pids_in(node.command("ps"))]
        cut_power([node.process.pid for node in self.nodes if node.process], pids)
        for node in self.nodes:
            node.stop()
        for node in random.sample(self.nodes, len(self.nodes)):
            node.start(*self.join)
        self.heal()
        until("no node is refused", lambda: ids == [node.status()["id"] for node in self.nodes])


def run(nodes: list[Node], seconds: float) -> None:
    cluster = Cluster(nodes)
    mishaps: list[tuple[Callable[[Node], None], bool]] = [
        (cluster.old_directory, True),
        (cluster.clone, True),
        (cluster.forgotten_join, True),
        (cluster.wrong_clock, bool(FAKETIME)),
        (cluster.full_disk, all(node.has_small_disk for node in nodes)),
        (cluster.power_cut, True),
    ]
    began = time.monotonic()
    for turn, (mishap, is_possible) in enumerate(itertools.cycle(mishaps)):
        if turn >= len(mishaps) and time.monotonic() > began + seconds:
            break
        if not is_possible:
            skip(mishap.__name__)
            continue
        node = random.choice(cluster.nodes)
        print(f"{time.monotonic() - began:4.0f} s  {mishap.__name__} {node.name}", flush=True)
        mishap(node)
        cluster.heal()
        cluster.let_write()
    green_s, name = max((node.longest_false_green_s(), node.name) for node in nodes)
    cluster.ended.set()
    lost = cluster.lost()
    print(f"{len(cluster.acknowledged)} writes acknowledged, {len(lost)} lost")
    print(f"/readyz said yes at most {green_s:.2f} s after writes had stopped ({name})")
    if lost or green_s > GREEN_LIMIT_S:
        sys.exit("FAILED")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", type=float, help="duration; each mishap happens at least once")
    parser.add_argument("--port-base", type=int, default=19000, help="the first of 70 ports")
    given, root = begin(parser, "mishaps")
    nodes = [Node(given.outrigger, root, number, given.port_base) for number in range(7)]
    try:
        run(nodes, given.seconds)
    finally:
        for node in nodes:
            node.remove()
    shutil.rmtree(root)


if __name__ == "__main__":
    main()
