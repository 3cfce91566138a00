#!/usr/bin/env python3
"""What three nodes cost while a kube-apiserver creates ConfigMaps, and while it starts again.

Prints their CPU time and their highest memory. Needs kube-apiserver and openssl.
"""

import argparse
import threading
import time
from collections.abc import Callable

from harness.cluster import Cluster
from harness.kubernetes import ApiServer, make_certificates, start_store
from harness.run import Run, begin, fail
from harness.usage import cpu_s, memory_mb


def start_etcd(run: Run) -> tuple[list[str], list[int]]:
    """With the settings of kubeadm. Returns the URLs and the processes."""
    urls, peers = ([f"https://127.0.0.1:{run.port_base + 10 * n + port}" for n in range(3)] for port in (5, 4))
    flags = "--snapshot-count=10000 --experimental-watch-progress-notify-interval=5s --initial-cluster="
    flags += ",".join(f"m{number}={peer}" for number, peer in enumerate(peers))
    for side in "--", "--peer-":
        flags += f" {side}cert-file=server.pem {side}key-file=server.key {side}trusted-ca-file=ca.pem {side}client-cert-auth"
    pids = []
    for number, (url, peer) in enumerate(zip(urls, peers)):
        own = f"--name=m{number} --listen-client-urls={url} --advertise-client-urls={url}"
        own += f" --listen-peer-urls={peer} --initial-advertise-peer-urls={peer}"
        pids.append(run.start_server(f"etcd{number}", [run.given.etcd, *f"{own} {flags}".split()], lambda: True).pid)
    return urls, pids


def measure(run: Run, what: str, pids: list[int], work: Callable[[], object]) -> None:
    began, first_cpu_s, is_done, samples = time.monotonic(), cpu_s(pids), threading.Event(), [memory_mb(pids)]

    def sample() -> None:
        while not is_done.wait(0.5):
            samples.append(memory_mb(pids))

    run.thread(sample)
    work()
    is_done.set()
    total, anonymous = (max(column) for column in zip(*samples))
    took = f"{time.monotonic() - began:.0f} s, CPU {cpu_s(pids) - first_cpu_s:.2f} s"
    run.say(f"{what}: {took}, memory {total:.0f} MB, without mapped files {anonymous:.0f} MB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("objects", type=int, nargs="?", default=100_000, help="each has 4 KiB")
    parser.add_argument("--etcd", metavar="FILE", help="run this etcd as the store, to compare")
    with begin(parser, "apiserver", "release") as run:
        make_certificates(run)
        if run.given.etcd:
            urls, pids = start_etcd(run)
        else:
            cluster = Cluster(run, dev="data")
            urls, pids = start_store(cluster), [pid for node in cluster.nodes for pid in node.pids()]
        api, count = ApiServer(run, urls), run.given.objects
        api.start()
        path = api.namespace("many")
        measure(run, f"{count} creations", pids, lambda: api.create(path, count, 4096, 32))
        measure(run, "restart of the apiserver", pids, api.start)
        if api.call("GET", f"{path}?limit=1")["metadata"]["remainingItemCount"] != count - 1:
            fail("objects are missing")


if __name__ == "__main__":
    main()
