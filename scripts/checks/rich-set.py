#!/usr/bin/env python3
"""Records the rich set of a release. release-fixtures.sh calls this script.

usage: rich-set.py OUTRIGGER LEVEL PORT_BASE DIR

OUTRIGGER is the program of the release, and LEVEL is the highest level that it knows. DIR gets
the directories `store` and `tables` of two stopped nodes, an encrypted archive, and what the tests need to check them.
outrigger/tests/releases/README.md describes the content.

Each kind of data is written twice: before the only snapshot, and after it. The names of these two
parts, "snapshot" and "log", appear in the keys, so a test that fails says which part is lost.
"""

import argparse
import base64
import importlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = ROOT / "outrigger/tests/releases/programs/orders.py"
# The first level with each feature.
TABLES, LARGER_VALUES, CALLERS, HISTORY_LIMIT, MONITORS, WORKFLOWS = 4, 5, 6, 7, 8, 12
BRAKES = BUCKETS = 13
# The offsets of the ports of a node.
HTTP, ETCD = 3, 5
ALL_KEYS = {"key": "AA==", "range_end": "AA=="}
# The longest lease, of 285 years. It outlasts the tests, although old levels count stopped time.
LEASE_TTL_S = 9_000_000_000
# This timer must outlast the recording. A test whose clock is behind has to wait as long for it.
REMIND_AFTER_S = 60
PATIENCE_S = 60


@dataclass
class Node:
    """A cluster of one node, run by the release."""

    outrigger: Path
    level: int
    port_base: int
    data: Path

    def run(self, *words: str, env: dict[str, str] | None = None, may_fail: bool = False) -> str:
        command = [str(self.outrigger), words[0], "--data", str(self.data), *words[1:]]
        environment = os.environ | (env or {})
        done = subprocess.run(
            command, cwd=self.data.parent, env=environment, stdout=subprocess.PIPE, text=True, check=not may_fail
        )
        return done.stdout.strip()

    def open(self, port: int, line: str, body: Any = None, **headers: str) -> Any:
        method, path = line.split()
        url = f"http://127.0.0.1:{self.port_base + port}{path}"
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(url, data, headers, method=method)
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return without_proxy.open(request, timeout=PATIENCE_S)

    def etcd(self, path: str, **request: Any) -> Any:
        return json.load(self.open(ETCD, f"POST /v3/{path}", request))

    def put(self, key: str, value: str, **more: Any) -> int:
        answer = self.etcd("kv/put", key=encode(key), value=encode(value), **more)
        return int(answer["header"]["revision"])

    def has_its_level(self) -> bool:
        metrics = self.open(HTTP, "GET /metrics").read().decode()
        return f"\noutrigger_level {self.level}\n" in metrics

    def snapshots(self) -> list[Path]:
        return sorted(self.data.glob("node1/raft/snapshots/*.snapshot"))

    @contextmanager
    def running(self, *flags: str) -> Iterator[None]:
        words = ["dev", "--detach", "--nodes", "1", "--port-base", str(self.port_base), *flags]
        try:
            self.run(*words, env={"MAIL_IS_DOWN": "1"})
            wait_until("the node has its level", self.has_its_level)
            yield
        finally:
            self.run("stop")

    def write_both_parts(self, write: Callable[[str], None]) -> list[Path]:
        """Returns the snapshots that end between the two parts."""
        write("snapshot")
        self.run("snapshot", "node1")
        wait_until("the snapshot is stored", lambda: bool(self.snapshots()))
        between = self.snapshots()
        write("log")
        return between


def require(is_so: bool, what: str) -> None:
    if not is_so:
        raise SystemExit(f"rich-set.py: expected that {what}")


def wait_until(what: str, is_so: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not is_so():
        require(time.monotonic() < deadline, what)
        time.sleep(0.1)


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def numbered_blocks(kib: int) -> str:
    """Returns a text that compresses well, but in which a misplaced block shows."""
    return "".join(str(block).ljust(8192, ".") for block in range(kib // 8 + 1))[: kib * 1024]


def a_century_ahead() -> dict[str, str]:
    """A token lasts ten years at most. One that is made by this clock outlasts the tests."""
    libraries = sorted(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    require(bool(libraries), "libfaketime is installed")
    return {"LD_PRELOAD": str(libraries[0]), "FAKETIME": "+100y", "DONT_FAKE_MONOTONIC": "1"}


def make_token(node: Node, name: str, *limits: str) -> str:
    words = ["token", "write", "--name", name, *limits]
    return node.run(*words, env=a_century_ahead()).splitlines()[0]


def write_keys(node: Node, part: str) -> dict[str, Any]:
    """Writes a history, a lease, a time to live, and a value for each way to store one."""
    first_revision = node.put(f"{part}/changed", "first")
    node.put(f"{part}/deleted", "gone")
    node.put(f"{part}/changed", "second")
    node.etcd("kv/deleterange", key=encode(f"{part}/deleted"))
    lease = node.etcd("lease/grant", TTL=LEASE_TTL_S)["ID"]
    for key in "ab":
        node.put(f"{part}/leased/{key}", key, lease=lease)
    node.open(HTTP, f"PUT /v1/kv/{part}/expiring?ttl_ms={LEASE_TTL_S * 1000}", 1).read()
    largest_kib = 1536 if node.level >= LARGER_VALUES else 1016
    # One value of the largest size is enough, because the tests read it without optimisation.
    large_kib = largest_kib if part == "snapshot" else 200
    node.put(f"{part}/medium", numbered_blocks(3))
    node.put(f"{part}/large", numbered_blocks(large_kib))
    return {"first_revision": first_revision, "lease": lease, "large_bytes": large_kib * 1024}


def write_access(node: Node, part: str) -> dict[str, Any]:
    """Revokes a token by its id and another one by its name, and grants rights to certificates."""
    by_id, valid = (make_token(node, part, "--prefix", f"{part}/") for _ in range(2))
    by_name = make_token(node, f"former-{part}")
    for who in (by_id, f"former-{part}"):
        node.run("revoke", who, env=a_century_ahead())
    node.run("access", "grant", f"writer-{part}", "write", "--prefix", f"{part}/")
    if node.level >= MONITORS:
        node.run("access", "grant", f"monitor-{part}", "monitor")
    return {"valid_token": valid, "revoked_tokens": [by_id, by_name]}


def changes(node: Node, first: int, last: int) -> list[Any]:
    """Returns the events of a watch of all keys, between these revisions."""
    request = {"create_request": {**ALL_KEYS, "start_revision": first, "prev_kv": True}}
    events: list[Any] = []
    with node.open(ETCD, "POST /v3/watch", request) as watch:
        while not events or int(events[-1]["kv"]["mod_revision"]) < last:
            events += json.loads(watch.readline())["result"].get("events", [])
    return events


def record_store(node: Node) -> dict[str, Any]:
    """Returns what the release has answered about the data."""
    recorded: dict[str, Any] = {}

    def write(part: str) -> None:
        recorded[part] = write_keys(node, part)
        if node.level >= CALLERS:
            recorded[part] |= write_access(node, part)

    with node.running("--etcd"):
        if node.level >= HISTORY_LIMIT:
            node.run("history", "--limit-mib", "48")
            recorded["history_limit_bytes"] = 48 << 20
        recorded["compacted_revision"] = node.put("compacted", "first")
        node.etcd("kv/compaction", revision=node.put("compacted", "second"))
        between = node.write_both_parts(write)
        pairs = node.etcd("kv/range", **ALL_KEYS)
        first, last = recorded["snapshot"]["first_revision"], int(pairs["header"]["revision"])
        recorded |= {"pairs": pairs["kvs"], "changes": changes(node, first, last)}
        if node.level >= CALLERS:
            recorded["access"] = json.loads(node.run("access", "--output=json"))
    require(node.snapshots() == between, "no snapshot has the second part")
    return recorded


def write_brakes(node: Node, part: str) -> str:
    """Leaves a pause with a timer that it holds, a rollback, and an effect with a key, whose id it returns."""
    node.run("pause", f"late_{part}")
    node.open(HTTP, "POST /v1/call/postpone", {"item": part}).read()

    installed = node.data.parent / PROGRAM.name
    installed.write_text(f"{PROGRAM.read_text()}# A bad version, in the {part}.\n")
    node.run("upgrade", "--force")
    node.run("rollback")
    shutil.copy(PROGRAM, installed)

    return str(json.load(node.open(HTTP, "POST /v1/call/charge", {"item": part, "cents": 900})))


def record_tables(node: Node) -> dict[str, str]:
    """Returns the id of each effect with a key, by that key."""
    effects = {}

    def write(part: str) -> None:
        headers = {"Idempotency-Key": f"key-{part}"}
        if node.level >= CALLERS and part == "log":
            headers["Authorization"] = f"Bearer {make_token(node, 'ann')}"
        args = {"item": part, "remind_after_ms": REMIND_AFTER_S * 1000}
        node.open(HTTP, "POST /v1/call/order", args, **headers).read()
        node.run("sql", "--write", f"INSERT INTO events VALUES ('{part}', 'repaired')")
        if node.level >= WORKFLOWS:
            node.open(HTTP, "POST /v1/call/ship", {"item": part}).read()
            steps = f"SELECT count(*) || ' steps' AS n FROM outrigger_steps WHERE workflow = '{part}'"
            wait_until("the workflow waits", lambda: "2 steps" in node.run("sql", steps))
        if node.level >= BRAKES:
            effects[part] = write_brakes(node, part)

    shutil.copy(PROGRAM, node.data.parent)
    with node.running("--", "python3", PROGRAM.name):
        began = time.monotonic()
        between = node.write_both_parts(write)
    require(time.monotonic() - began < REMIND_AFTER_S, "the node stops before a timer is due")
    require(node.snapshots() == between, "no snapshot has the second part")
    return effects


def archive_orders(node: Node, folder: str, variables: dict[str, str]) -> dict[str, int]:
    """Puts one order into a backup, and one into the entries after it. Returns the entry of each."""

    def order(part: str) -> int:
        args = {"item": part, "remind_after_ms": LEASE_TTL_S * 1000}
        return int(node.open(HTTP, "POST /v1/call/order", args).headers["Outrigger-Index"])

    shutil.copy(PROGRAM, node.data.parent)
    with node.running("--", "python3", PROGRAM.name):
        entries = {"snapshot": order("snapshot")}
        node.run("save", f"{folder}/single.backup", env=variables)

        archive = f"{folder}/archive"
        command = [str(node.outrigger), "save", "--archive", archive, "--data", str(node.data)]
        with subprocess.Popen(command, env=os.environ | variables) as archiver:
            try:
                wait_until("the archive has a backup", lambda: "restores from" in node.run("status"))
                entries["log"] = order("log")
                logged = ["--archive", archive, str(entries["log"])]
                wait_until(
                    "the archive has the last order",
                    lambda: '"log"' in node.run("log", *logged, env=variables, may_fail=True),
                )
            finally:
                archiver.terminate()
    return entries


def record_bucket(node: Node, out: Path) -> dict[str, int]:
    """Copies the encrypted files of a bucket to `out/bucket`. Returns the entry of each order."""
    sys.path[:0] = [str(ROOT / "python"), str(ROOT / "python/tests")]
    s3_server: Any = importlib.import_module("support.s3_server")
    key = out / "archive.key"
    subprocess.check_call([node.outrigger, "new-key", "--archive", key])

    with tempfile.TemporaryDirectory() as work, s3_server.running(Path(work), "backups") as s3:
        variables = {
            "AWS_ACCESS_KEY_ID": s3_server.KEY_ID,
            "AWS_SECRET_ACCESS_KEY": s3_server.SECRET,
            "AWS_ENDPOINT_URL": s3.endpoint,
            "OUTRIGGER_ARCHIVE_KEY_FILE": str(key),
        }
        entries = archive_orders(node, "s3://backups/bucket", variables)
        for path in s3.files("backups/bucket"):
            file = out / path.removeprefix("backups/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(s3.read(path))
    shutil.rmtree(node.data)
    return entries


def write_json(file: Path, value: object) -> None:
    file.write_text(json.dumps(value, indent=1) + "\n")


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    for name, kind in (("outrigger", Path), ("level", int), ("port_base", int), ("dir", Path)):
        parser.add_argument(name, type=kind)
    args = parser.parse_args()

    def node(name: str) -> Node:
        return Node(args.outrigger.resolve(), args.level, args.port_base, args.dir.resolve() / name)

    write_json(args.dir / "store.json", record_store(node("store")))
    if args.level >= TABLES:
        write_json(args.dir / "effects.json", record_tables(node("tables")))
    if args.level >= BUCKETS:
        write_json(args.dir / "bucket.json", record_bucket(node("archived"), args.dir.resolve()))

    # `outrigger` keeps backups and keys out of git, but these are made to be committed.
    for rules in args.dir.rglob(".gitignore"):
        rules.unlink()


if __name__ == "__main__":
    main()
