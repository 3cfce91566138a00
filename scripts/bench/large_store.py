#!/usr/bin/env python3
"""Fills the store with values of 4 KiB, lists them all, starts it again, and adds a node.

Prints the time of each step, and the highest memory of a node. Needs curl with HTTP/2, and free disk for
four times the data in each node.
"""

import argparse
import base64
import contextlib
import json
import os
import struct
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster
from harness.node import ETCD, Node
from harness.run import Run, begin, fail, until
from harness.usage import memory_mb
from harness.web import Connection

VALUE_BYTES, KEYS_PER_REQUEST = 4096, 100
# As the resources of Kubernetes. Each is listed as one answer of about 400 MB.
KEYS_PER_PREFIX = 100_000


class Bench:
    def __init__(self, run: Run) -> None:
        self.run, self.cluster = run, Cluster(run, run.given.nodes, dev="data")
        self.keys = int(run.given.gigabytes * 1e9 / VALUE_BYTES) // KEYS_PER_REQUEST * KEYS_PER_REQUEST
        self.prefixes = -(-self.keys // KEYS_PER_PREFIX)
        self.highest_mb = 0.0
        self.cluster.start("--etcd")
        run.thread(self.watch_memory)

    def watch_memory(self) -> None:
        while not self.run.ended.wait(0.5):
            for node in self.cluster.nodes:
                words = (file.read_text().split() for file in node.data.glob("run/*.pid"))
                with contextlib.suppress(OSError):  # The node stops.
                    self.highest_mb = max(self.highest_mb, memory_mb([int(it[0]) for it in words if it])[0])

    @contextlib.contextmanager
    def step(self, what: str) -> Iterator[None]:
        began, self.highest_mb = time.monotonic(), 0.0
        yield
        took_s = time.monotonic() - began
        time.sleep(1)  # For the memory after it.
        self.run.say(f"{what}: {took_s:.1f} s, at most {self.highest_mb:.0f} MB in a node")

    def put(self, first: int) -> None:
        values = base64.b64encode(os.urandom(VALUE_BYTES * KEYS_PER_REQUEST * 3 // 4))
        # An odd factor scatters the numbers, and keeps them different.
        body = b"[%b]" % b",".join(
            b'{"op":"put","key":"%03d/%08x","value":"%b"}'
            % (first // KEYS_PER_PREFIX, (first + n) * 0x9E3779B1 % 2**32, values[n * VALUE_BYTES :][:VALUE_BYTES])
            for n in range(KEYS_PER_REQUEST)
        )
        until("a write", lambda: self.cluster.nodes[0].connect(30).ask_once("POST", "/v1/kv", body).is_success)

    def count(self, node: Node) -> int:
        """Reads a first page from the node's own copy."""
        page = json.dumps({"key": "AA==", "range_end": "AA==", "limit": 500, "serializable": True})
        answer = Connection(node.port + ETCD, 60).ask_once("POST", "/v3/kv/range", page)
        return int(json.loads(answer.body).get("count", 0)) if answer.is_success else 0

    def list_bytes(self, node: Node, prefix: int) -> int:
        request = b"\x0a\x04%03d/\x12\x04%03d0" % (prefix, prefix)
        curl = "curl -sS --noproxy * --http2-prior-knowledge -H content-type:application/grpc --data-binary @-"
        command = [*curl.split(), "-o", os.devnull, "-w", "%{size_download}"]
        command.append(f"http://127.0.0.1:{node.port + ETCD}/etcdserverpb.KV/Range")
        return int(subprocess.check_output(command, input=struct.pack(">BI", 0, len(request)) + request))

    def check_lists(self, node: Node) -> None:
        with ThreadPoolExecutor(4) as pool:
            size = sum(pool.map(lambda prefix: self.list_bytes(node, prefix), range(self.prefixes)))
        if not 1 < size / (self.keys * VALUE_BYTES) < 1.02:
            fail(f"the lists of {self.keys} keys have {size} bytes")

    def lags(self, node: Node) -> bool:
        committed = self.cluster.leader().await_status()["commit_index"]
        return bool(node.await_status()["applied_index"] < committed)

    def await_keys(self, node: Node) -> None:
        deadline = time.monotonic() + 120 * max(1, self.run.given.gigabytes)
        # Without a store of its own, the node would ask the leader.
        while node.status().get("state_machine") != "attached" or self.lags(node) or self.count(node) != self.keys:
            if time.monotonic() > deadline:
                fail(f"{node.name} lacks keys")
            time.sleep(0.5)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gigabytes", type=float)
    parser.add_argument("--nodes", type=int, default=3, choices=[1, 3])
    with begin(parser, "large-store", "release") as run:
        bench = Bench(run)
        cluster, last = bench.cluster, bench.cluster.nodes[-1]
        with bench.step(f"{bench.keys} puts"), ThreadPoolExecutor(4) as pool:
            list(pool.map(bench.put, range(0, bench.keys, KEYS_PER_REQUEST)))
        with bench.step("a page that counts all keys"):
            bench.await_keys(last)
        with bench.step("lists of all, four at a time"):
            bench.check_lists(last)
        with bench.step("restart, until a page has counted all keys"):
            cluster.command("stop")
            cluster.start()
            bench.await_keys(last)
        new = Node(run, len(cluster.nodes) + 1, run.port_base, cluster.dev)
        cluster.nodes.append(new)
        with bench.step("a new node, until it has all keys"):
            cluster.command("add")
            bench.await_keys(new)
        with bench.step("lists of all at the new node"):
            bench.check_lists(new)


if __name__ == "__main__":
    main()
