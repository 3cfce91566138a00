#!/usr/bin/env python3
"""A kube-apiserver keeps its objects in three nodes, over mutual TLS, through a killed leader.

Fails if an object or an event is lost, or if the apiserver complains about its store.
Needs kube-apiserver, kubeadm and openssl.
"""

import argparse
import itertools
import json
import re
import subprocess
import urllib.parse

from harness.cluster import Cluster
from harness.kubernetes import ApiServer, Object, make_certificates, named, start_store
from harness.node import ETCD, pids_in
from harness.run import Run, begin, fail, until

COMPLAINTS = r".*(?:compact failed|watch chan error|unexpected ListAndWatch|RequestWatchProgress feature is not).*"


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        fail(f"{what}: {str(found)[:300]}, not {str(expected)[:300]}")


def names(objects: list[Object]) -> list[str]:
    return sorted(it["metadata"]["name"] for it in objects)


def check_preflight(run: Run, urls: list[str]) -> None:
    files = {"caFile": "ca.pem", "certFile": "client.pem", "keyFile": "client.key"}
    external = {"endpoints": urls} | {field: str(run.root / file) for field, file in files.items()}
    version = subprocess.check_output(["kubeadm", "version", "-o", "short"], text=True).strip().split("-")[0]
    node = {"name": "node", "criSocket": f"unix://{run.root}/none.sock"}
    documents: list[Object] = [
        {"kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": "192.0.2.1"}, "nodeRegistration": node},
        {"kind": "ClusterConfiguration", "kubernetesVersion": version, "etcd": {"external": external}},
    ]
    texts = (json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4", **it}) for it in documents)
    (run.root / "kubeadm.yaml").write_text("\n---\n".join(texts))
    command = f"env KUBEADM_INIT_DRYRUN_DIR={run.root}/kubeadm kubeadm init phase preflight --dry-run"
    done = subprocess.run(
        [*command.split(), "--config=kubeadm.yaml", "--ignore-preflight-errors=IsPrivilegedUser"],
        cwd=run.root, capture_output=True, text=True, check=False,
    )
    # Its other checks are about this machine.
    expect("kubeadm has checked", "Running pre-flight checks" in done.stdout or done.stderr, True)
    expect("kubeadm's complaints", re.findall(r"\[\w+ ExternalEtcd.*", done.stdout + done.stderr), [])


def check_lists(api: ApiServer) -> None:
    path = api.namespace("lists")
    api.create(path, 30, 4000, 4)
    page = api.call("GET", f"{path}?limit=20")
    expect("objects after the first page", page["metadata"]["remainingItemCount"], 10)
    api.call("DELETE", f"{path}/o000025")
    rest = api.call("GET", f"{path}?{urllib.parse.urlencode({'continue': page['metadata']['continue']})}")
    expect("the pages", names(page["items"] + rest["items"]), [f"o{number:06}" for number in range(30)])
    api.call("PUT", f"{path}/o000000", page["items"][0] | {"data": {}})
    expect("a change of an old version", api.ask("PUT", f"{path}/o000000", page["items"][0])[0], 409)
    # The cache answers only when progress tells it that it has missed nothing.
    api.namespace("other")
    expect("a consistent list", len(api.call("GET", path)["items"]), 29)
    from_cache = rb'watch_cache_consistent_read_total.*resource="configmaps",success="true"'
    expect("the cache has served it", bool(re.search(from_cache, api.ask("GET", "/metrics")[1])), True)
    stream = api.watch(f"{path}?sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan")
    expect("a streaming list", [it["type"] for it in itertools.islice(stream, 30)], ["ADDED"] * 29 + ["BOOKMARK"])


def check_killed_leader(api: ApiServer, cluster: Cluster) -> None:
    path = api.namespace("failover")
    events = api.watch(f"{path}?resourceVersion={api.call('GET', path)['metadata']['resourceVersion']}")
    acknowledged = set()
    for number in range(100):
        if number == 20:
            killing = api.run.thread(cluster.command, "kill", "leader")
        if number == 80:
            killing.join()
        if api.ask("POST", path, named(f"o{number}", 200))[0] == 201:
            acknowledged.add(f"o{number}")
    expect("running processes", len(pids_in(cluster.command("ps").stdout)), 6)
    stored = names(api.call("GET", path)["items"])
    expect("lost objects", acknowledged - set(stored), set())
    expect("writes go on", "o99" in acknowledged, True)
    expect("the events", names([it["object"] for it in itertools.islice(events, len(stored))]), stored)


def check_compaction(api: ApiServer) -> None:
    path = api.namespace("compaction")
    old = api.call("POST", path, named("it"))["metadata"]["resourceVersion"]
    at_old = f"{path}?resourceVersion={old}&resourceVersionMatch=Exact"
    until("the old revision is gone", lambda: (
        api.call("PUT", f"{path}/it", named("it", 8)) and api.ask("GET", at_old)[0] == 410
    ))


def main() -> None:
    with begin(argparse.ArgumentParser(description=__doc__), "kubernetes") as run:
        make_certificates(run)
        cluster = Cluster(run, dev="data")
        api = ApiServer(run, start_store(cluster))
        stranger = f"curl -s --noproxy * --cacert ca.pem -d {{}} https://127.0.0.1:{run.port_base + ETCD}/v3/lease/leases"
        refusal = subprocess.check_output(stranger.split(), cwd=run.root)
        expect("a client without a certificate is refused", b"user name is empty" in refusal, True)
        api.start()
        check_preflight(run, api.urls)
        check_lists(api)
        run.say("kubeadm accepts the store; pages, cache and streaming lists are right")
        # Each is the largest that Kubernetes allows.
        path = api.namespace("helm", "secrets")
        api.create(path, 70, (1 << 20) * 4 // 3, 2)
        expect("complaints of the apiserver", re.findall(COMPLAINTS, api.log()), [])
        api.start("--etcd-compaction-interval=2s")
        expect("secrets", api.call("GET", f"{path}?limit=1")["metadata"]["remainingItemCount"], 69)
        check_compaction(api)
        # On a busy machine, its own compaction comes between a list and the watch that follows it.
        others = [it for it in re.findall(COMPLAINTS, api.log()) if not re.search("watch chan error.*compacted", it)]
        expect("complaints of the apiserver", others, [])
        run.say("the apiserver starts again with 70 MiB of secrets, and compacts")
        check_killed_leader(api, cluster)
        run.say("a killed leader has cost no object and no event")


if __name__ == "__main__":
    main()
