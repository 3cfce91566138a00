#!/usr/bin/env python3
"""Sends the same random JSON requests to etcd and to Outrigger, and reports each different answer.

Requests are made with etcd's revisions. Ours have gaps, so they are translated in both directions.
Fails if a status, an error text or an answer differs, and shows the shortest request of each kind.
"""

import argparse
import base64
import contextlib
import http.client
import json
import os
import random
import shutil
from typing import Any

from harness.run import Run, begin, fail

Json = dict[str, Any]
Answer = tuple[int, Any]

# At most 12: only up to that number, etcd's sort keeps the order of equal elements.
KEYS = [b"\0", b"a", b"a\0", b"a/1", b"a/2", b"a0", b"b", b"b/\xff", b"c", b"\xff\xff"]
VALUES = [b"", b"x", b"y", b"xy", b"\0\xff"]
LEASES = ["1", "2", "77", str(2**63 - 1), "-5"]
FUTURE = 10**9
TIMEOUT_S = 10
TARGETS = {"VERSION": "version", "CREATE": "create_revision", "MOD": "mod_revision"}
TARGETS |= {"VALUE": "value", "LEASE": "lease"}
FAULTS_OF_STATE = {
    "etcdserver: key not found",
    "etcdserver: requested lease not found",
    "etcdserver: mvcc: required revision has been compacted",
    "etcdserver: mvcc: required revision is a future revision",
}
INVALID: list[tuple[str, Json | str]] = [
    *(("kv/put", it) for it in ("", "{", "[]", {"key": "!"}, {"key": 5}, {"key": None})),
    *(("kv/put", {"key": "YQ==", "lease": it}) for it in ("x", 1.5, str(2**63))),
    *((f"kv/{call}", {"unknown": 1}) for call in ("put", "range", "deleterange", "txn", "none")),
    ("kv/range", {"key": "YQ==", "rangeEnd": "Yw==", "keysOnly": True, "sort_order": 2}),
    ("kv/txn", {"success": [{}]}),
    ("kv/txn", {"compare": [{}]}),
    ("kv/txn", {"failure": [{"request_range": {"key": "YQ=="}}] * 129}),
    ("lease/grant", {"ID": "9", "TTL": 9_000_000_001}),
]


def sometimes(share: float, **fields: object) -> Json:
    return {name: value for name, value in fields.items() if random.random() < share}


def one_of(choices: list[bytes]) -> str:
    return base64.b64encode(random.choice(choices)).decode()


class Requests:
    """Makes random requests. It knows etcd's current and compacted revision."""

    now, compacted = 1, 0

    def revision(self) -> int:
        known = random.randint(max(1, self.compacted, self.now - 40), self.now)
        return random.choice([known] * 8 + [self.now, self.compacted, self.compacted - 1, FUTURE])

    def key(self) -> Json:
        return sometimes(0.995, key=one_of(KEYS))

    def span(self) -> Json:
        return self.key() | sometimes(0.5, range_end=one_of([*KEYS, b"\0", b"\0", b"\0"]))

    def put(self) -> Json:
        usual = sometimes(0.8, value=one_of(VALUES)) | sometimes(0.3, prev_kv=True)
        rare = sometimes(0.06, ignore_value=True, ignore_lease=True)
        return self.key() | usual | rare | sometimes(0.2, lease=random.choice(LEASES))

    def range(self) -> Json:
        limits = [f"{end}_{of}_revision" for end in ("min", "max") for of in ("mod", "create")]
        request = (
            self.span()
            | sometimes(0.3, limit=random.randint(-1, 4), revision=self.revision())
            | sometimes(0.3, sort_order=random.choice(["NONE", "ASCEND", "DESCEND"]))
            | sometimes(
                0.3, sort_target=random.choice(["KEY", "VERSION", "CREATE", "MOD", "VALUE"])
            )
            | sometimes(0.15, keys_only=True, count_only=True, serializable=True)
            | sometimes(0.1, **{limit: self.revision() for limit in limits})
        )
        # With a target but no order, etcd applies the limit before it sorts. We sort first.
        if "limit" in request and request.get("sort_order", "NONE") == "NONE":
            request.pop("sort_target", None)
        return request

    def delete_range(self) -> Json:
        return random.choice([self.key, self.key, self.span])() | sometimes(0.5, prev_kv=True)

    def compare(self) -> Json:
        target = random.choice(list(TARGETS))
        operands: Json = {"VERSION": random.randint(0, 3), "VALUE": one_of(VALUES)}
        operands["LEASE"] = random.choice(["0", *LEASES])
        operand = operands.get(target, random.choice([0, self.revision(), self.revision()]))
        result = random.choice(["EQUAL", "GREATER", "LESS", "NOT_EQUAL"])
        fields = sometimes(0.95, target=target, result=result, **{TARGETS[target]: operand})
        return random.choice([self.key, self.span])() | fields

    def txn(self, depth: int = 0, nested_write: str = "") -> Json:
        # etcd overlooks a key that one nested transaction puts and a later one deletes.
        nested_write = nested_write or random.choice(["put", "delete_range"])
        writes = [nested_write] * 3 if depth else ["put", "put", "delete_range"]

        def operation() -> Json:
            kind = random.choice([*writes, "range"] + ["txn"] * (depth < 2))
            request = self.txn(depth + 1, nested_write) if kind == "txn" else getattr(self, kind)()
            # It could delete a key that the transaction has put. Then only etcd has both events.
            if kind == "delete_range" and request.get("range_end") == "AA==":
                request["range_end"] = "//8="
            return {f"request_{kind}": request}

        parts = {"compare": self.compare, "success": operation, "failure": operation}
        counts = [0, 1, 1, 1, 2, 3]
        return {name: [it() for _ in range(random.choice(counts))] for name, it in parts.items()}

    def write(self) -> tuple[str, Json]:
        lease = {"ID": random.choice(LEASES)}
        calls = [("kv/put", self.put()), ("kv/txn", self.txn())]
        calls += [("kv/deleterange", self.delete_range()), ("lease/revoke", lease)]
        calls += [("lease/grant", lease | {"TTL": random.choice([3600, 86400])})]
        return random.choices(calls, [10, 10, 2, 1, 3])[0]

    def other(self) -> tuple[str, Json | str]:
        lease = {"ID": random.choice(LEASES)}
        calls: list[tuple[str, Json | str]] = [("kv/range", self.range()), random.choice(INVALID)]
        calls += [("lease/timetolive", lease | sometimes(0.7, keys=True)), ("lease/leases", {})]
        calls += [("lease/keepalive", lease), ("kv/compaction", {"revision": self.revision() or -1})]
        return random.choices(calls, [30, 2, 2, 1, 1, 1])[0]


def translated(it: Any, revisions: dict[int, int] | None, name: str = "") -> Any:
    """Replaces revisions; an unknown one becomes negative. Removes what differs by nature."""
    if isinstance(it, dict):
        own = ("cluster_id", "member_id", "raft_term")
        it = it | ({"TTL": "running"} if "grantedTTL" in it else {})
        return {key: translated(it[key], revisions, key) for key in sorted(it) if key not in own}
    if isinstance(it, list):
        items = [translated(item, revisions) for item in it]
        return sorted(items, key=str) if name in ("keys", "leases") else items
    if revisions and name.endswith("revision") and 0 < int(it) < FUTURE:
        return type(it)(revisions.get(int(it), -int(it)))
    return it


def difference(one: Any, other: Any) -> str:
    """Names the first place where two different messages differ."""
    if isinstance(one, dict) and isinstance(other, dict):
        key = next(key for key in sorted(one | other) if one.get(key) != other.get(key))
        return f".{key}{difference(one.get(key), other.get(key))}"
    if isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
        return next(difference(a, b) for a, b in zip(one, other) if a != b)
    return ""


def send(port: int, path: str, request: Json | str) -> http.client.HTTPResponse:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
    body = request if isinstance(request, str) else json.dumps(request)
    connection.request("POST", f"/v3/{path}", body.encode(), {"Connection": "close"})
    return connection.getresponse()


def ask(port: int, path: str, request: Json | str) -> Answer:
    try:
        with send(port, path, request) as response:
            body = response.read().decode(errors="replace")
        answer = json.loads(body) if body.startswith("{") else {"error": body}
        # Some builds of etcd do not repeat the text.
        answer = ({"error": answer["message"]} if "message" in answer else {}) | answer
        # The same builds have 400 for FailedPrecondition.
        return 400 if response.status == 412 else response.status, answer
    except (OSError, http.client.HTTPException) as error:
        return 0, {"error": repr(error)}


def watched(stream: http.client.HTTPResponse, last: int) -> Answer:
    """Reads up to revision `last`. Servers may distribute events over messages as they like."""
    seen: Json = {"events": [], "messages": []}
    with stream, contextlib.suppress(TimeoutError):
        for line in stream:
            message = json.loads(line)
            result = {k: v for k, v in message.get("result", message).items() if k != "header"}
            events = result.pop("events", [])
            seen["events"] += [event | result for event in events]
            seen["messages"] += [] if events else [result]
            if result.get("canceled") or (events and int(events[-1]["kv"]["mod_revision"]) >= last):
                break
    return stream.status, seen


class Comparison:
    def __init__(self, etcd_port: int, our_port: int) -> None:
        self.ports, self.requests = (etcd_port, our_port), Requests()
        self.to_ours: dict[int, int] = {}
        self.to_etcd: dict[int, int] = {}
        self.differences: dict[str, list[str]] = {}
        self.count = self.refused = 0
        self.both("kv/range", {"key": "YQ=="})

    def both(self, path: str, request: Json | str) -> tuple[Answer, Answer]:
        etcd = ask(self.ports[0], path, request)
        ours = ask(self.ports[1], path, translated(request, self.to_ours))
        new, our = (int(it.get("header", {}).get("revision", 0)) for _, it in (etcd, ours))
        self.requests.now = max(self.requests.now, new)
        if new and new not in self.to_ours and our > max(self.to_etcd, default=0):
            self.to_ours[new], self.to_etcd[our] = our, new
        if path == "kv/compaction" and etcd[0] == 200 and isinstance(request, dict):
            self.requests.compacted = request["revision"]
        return etcd, ours

    def judge(self, path: str, request: Json | str, etcd: Answer, ours: Answer) -> bool:
        expected, found = translated(etcd[1], None), translated(ours[1], self.to_etcd)
        self.count += 1
        self.refused += etcd[0] != 200
        if (etcd[0], expected) == (ours[0], found):
            return True
        # Clients compare only etcd's own texts, not those of its JSON parser or its HTTP server.
        is_foreign = etcd[0] in (400, 404) and "etcdserver:" not in expected["error"]
        if is_foreign and etcd[0] == ours[0] and expected.get("code") in (None, found.get("code")):
            return True
        # The request has two faults.
        if len({expected.get("error"), found.get("error")} & FAULTS_OF_STATE) == 2:
            return True
        kind = f"{path}: {etcd[0]} {expected.get('error', '')} | {ours[0]} {found.get('error', '')}"
        if etcd[0] == ours[0] == 200:
            kind = f"{path}: {difference(expected, found)}"
        parts = {f"request {self.count}": request, "etcd": expected, "ours": found}
        example = "".join(f"\n  {name}: {json.dumps(it)}" for name, it in parts.items())
        self.differences.setdefault(kind, []).append(example)
        return False

    def step(self, path: str, request: Json | str) -> bool:
        """Returns whether both still have the same keys."""
        etcd, ours = self.both(path, request)
        reads = path in ("kv/range", "lease/timetolive", "lease/leases", "lease/keepalive")
        if self.judge(path, request, etcd, ours) or reads or 200 not in (etcd[0], ours[0]):
            return True
        # One difference must not cause others.
        for lease in LEASES:
            self.both("lease/revoke", {"ID": lease})
        self.both("kv/deleterange", {"key": "AA==", "range_end": "AA=="})
        for _ in range(2):
            self.both("kv/put", {"key": "YQ=="})
        self.both("kv/compaction", {"revision": self.requests.now})
        return False

    def watch(self) -> None:
        """Watches past and new writes. A put and a delete of the first key mark the end."""
        key, start = {"key": one_of(KEYS)}, min(self.requests.revision(), self.requests.now)
        hidden = random.choice([[], [], ["NOPUT"], ["NODELETE"]])
        create = self.requests.span() | key | sometimes(0.5, prev_kv=True, watch_id=7)
        # At the compacted revision itself, etcd 3.4 loses deletes and previous values.
        if start > 0 and start != self.requests.compacted:
            create["start_revision"] = start
        request = {"create_request": create | {"filters": hidden}}
        etcd = send(self.ports[0], "watch", request)
        ours = send(self.ports[1], "watch", translated(request, self.to_ours))
        writes = [self.requests.write() for _ in range(random.randint(0, 5))]
        writes += [("kv/put", key), ("kv/deleterange", key)]
        with etcd, ours:
            if all(self.step(*write) for write in writes):
                last = self.requests.now - (hidden == ["NODELETE"])
                self.judge("watch", request, watched(etcd, last), watched(ours, self.to_ours[last]))


def start_servers(run: Run) -> tuple[int, int]:
    """Returns the ports of etcd and of Outrigger."""
    def answers(port: int) -> bool:
        return ask(port, "kv/range", {"key": "YQ=="})[0] == 200

    base = run.port_base
    url, peer = (f"http://127.0.0.1:{base + offset}" for offset in (10, 11))
    etcd = [run.given.etcd, "--data-dir=etcd", f"--initial-cluster=default={peer}"]
    etcd += [f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
    etcd += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
    ours = [run.given.outrigger, "dev", "--etcd", "--nodes=1", "--data=ours", f"--port-base={base}"]
    run.start_server("etcd", etcd, lambda: answers(base + 10))
    run.start_server("outrigger", ours, lambda: answers(base + 5))
    return base + 10, base + 5


def compare(both: Comparison, requests: int) -> None:
    while both.count < requests:
        if random.random() < 0.02:
            both.watch()
        both.step(*random.choice([both.requests.write, both.requests.other])())
    for kind, examples in sorted(both.differences.items()):
        print(f"{len(examples)} times {kind}{min(examples, key=len)}")
    different = sum(map(len, both.differences.values()))
    print(f"{both.count} requests, of which etcd refused {both.refused};", end=" ")
    print(f"{different} answers differ")
    if different:
        fail("answers differ")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("requests", type=int, nargs="?", default=5000, help="how many [5000]")
    parser.add_argument("--etcd", default=os.environ.get("ETCD", "etcd"), help="etcd 3.5 [$ETCD]")
    with begin(parser, "etcd-compare") as run:
        if not shutil.which(run.given.etcd):
            fail(f"{run.given.etcd} does not exist. Install etcd, or give its path with --etcd")
        compare(Comparison(*start_servers(run)), run.given.requests)


if __name__ == "__main__":
    main()
