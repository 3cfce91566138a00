#!/usr/bin/env python3
"""Copies keys and their leases from etcd to Outrigger, or back, and checks the copy.

Stop the programs that write first. All keys are read at one revision, and held in memory. The
copies get new revisions and versions. A lease keeps its id, and starts again with its full TTL.
Users, roles and past revisions are not copied.

environment:
  FROM_USER, FROM_PASSWORD   for the source, if it needs them. The user is root if not given
  TO_USER, TO_PASSWORD       for the target. Outrigger's password is a token; any user will do

exit codes: 0 copied; 1 failed; 2 wrong arguments; 3 copied, but the source has changed meanwhile
"""

import argparse
import base64
import http.client
import json
import os
import ssl
import sys
import urllib.parse
from collections.abc import Iterator
from typing import Any, NamedTuple

# The limits of Outrigger. Those of etcd are higher.
MAX_KEY_BYTES = 4096
MAX_VALUE_BYTES = 1536 * 1024
PAGE_KEYS = 500
# The default of etcd's --max-txn-ops.
TXN_PUTS = 128
TXN_BYTES = 512 * 1024
TIMEOUT_S = 60
MAX_NAMED_KEYS = 20
UNAUTHENTICATED = 16

Json = dict[str, Any]


class Failure(Exception):
    """A message for the user, and the gRPC code if a server has sent one."""

    def __init__(self, message: str, code: int | None = None) -> None:
        super().__init__(message)
        self.code = code


class Pair(NamedTuple):
    value: bytes
    lease: int  # 0: none.
    mod_revision: int


Pairs = dict[bytes, Pair]


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def shown(key: bytes) -> str:
    return repr(key[:100])[1:] + ("…" if len(key) > 100 else "")


def listed(lines: list[str]) -> str:
    rest = [f"and {len(lines) - MAX_NAMED_KEYS} more"] if len(lines) > MAX_NAMED_KEYS else []
    return "".join(f"\n  {line}" for line in lines[:MAX_NAMED_KEYS] + rest)


class Store:
    """The keys with one prefix, through the JSON API of one node. `side` is FROM or TO."""

    def __init__(self, url: str, side: str, prefix: bytes, tls: ssl.SSLContext) -> None:
        self.url, self.side, self.tls, self.token = url, side, tls, ""
        stem = prefix.rstrip(b"\xff")
        self.first = prefix or b"\0"
        self.end = stem[:-1] + bytes([stem[-1] + 1]) if stem else b"\0"
        self.log_in()

    def log_in(self) -> None:
        self.token = ""
        if password := os.environ.get(f"{self.side}_PASSWORD"):
            user = {"name": os.environ.get(f"{self.side}_USER", "root"), "password": password}
            try:
                self.token = self.post("auth/authenticate", user)["token"]
            except Failure as failure:
                if "authentication is not enabled" not in str(failure):
                    raise

    def post(self, path: str, request: Json) -> Json:
        url = urllib.parse.urlsplit(self.url)
        connection = (
            http.client.HTTPSConnection(url.netloc, timeout=TIMEOUT_S, context=self.tls)
            if url.scheme == "https"
            else http.client.HTTPConnection(url.netloc, timeout=TIMEOUT_S)
        )
        headers = {"Authorization": self.token} if self.token else {}
        try:
            connection.request("POST", f"/v3/{path}", json.dumps(request).encode(), headers)
            response = connection.getresponse()
            body = response.read()
        except ssl.SSLCertVerificationError as error:
            raise Failure(f"{self.url}: {error.verify_message}. See --ca-file") from error
        except (OSError, http.client.HTTPException) as error:
            raise Failure(f"{self.url} does not answer {path}: {error}") from error
        finally:
            connection.close()
        try:
            answer = dict(json.loads(body))
        except (ValueError, TypeError):
            answer = {}
        if response.status == 200 and answer.keys() & {"header", "result"}:
            return answer
        reason = answer.get("message") or f"not etcd's API: {response.status} {body[:100]!r}"
        if answer.get("code") == UNAUTHENTICATED or "user name is empty" in reason:
            reason += f". Check {self.side}_USER and {self.side}_PASSWORD"
        raise Failure(f"{self.url} refuses {path}: {reason}", answer.get("code"))

    def call(self, path: str, **request: object) -> Json:
        try:
            return self.post(path, request)
        except Failure as failure:
            if failure.code != UNAUTHENTICATED or not self.token:
                raise
        # The tokens of etcd end after five idle minutes.
        self.log_in()
        return self.post(path, request)

    def page(self, first: bytes, **options: object) -> Json:
        return self.call("kv/range", key=encoded(first), range_end=encoded(self.end), **options)

    def read(self, keys_only: bool = False) -> tuple[int, Pairs]:
        """Returns the current revision, and all pairs at that revision."""
        first, revision, pairs = self.first, 0, {}
        while True:
            page = self.page(first, limit=PAGE_KEYS, revision=revision, keys_only=keys_only)
            revision = revision or int(page["header"]["revision"])
            for found in page.get("kvs", []):
                key, value = (
                    base64.b64decode(found["key"]),
                    base64.b64decode(found.get("value", "")),
                )
                pairs[key] = Pair(value, int(found.get("lease", 0)), int(found["mod_revision"]))
                first = key + b"\0"
            if not page.get("more"):
                return revision, pairs

    def granted_s(self, lease: int) -> int:
        """Returns 0 if the lease does not exist."""
        return int(self.call("lease/timetolive", ID=str(lease)).get("grantedTTL", 0))

    def hold(self, lease: int, ttl_s: int) -> None:
        """Creates the lease, or gives it its full time again."""
        if not self.call("lease/keepalive", ID=str(lease))["result"].get("TTL"):
            self.call("lease/grant", ID=str(lease), TTL=ttl_s)


def check_sizes(pairs: Pairs) -> None:
    large = [
        f"{shown(key)}: key of {len(key)} bytes, value of {len(pair.value)} bytes"
        for key, pair in pairs.items()
        if len(key) > MAX_KEY_BYTES or len(pair.value) > MAX_VALUE_BYTES
    ]
    if large:
        limits = f"{MAX_KEY_BYTES} bytes for a key, {MAX_VALUE_BYTES} for a value"
        raise Failure(f"these keys are over the limits ({limits}):{listed(large)}")


def check_target(source: Store, target: Store, overwrite: bool) -> None:
    here, there = (it.page(it.first, count_only=True) for it in (source, target))
    is_same = here["header"]["cluster_id"] == there["header"]["cluster_id"]
    if is_same and here["header"]["revision"] == there["header"]["revision"]:
        raise Failure("the source and the target are the same cluster")
    if there.get("count") and not overwrite:
        raise Failure(f"{target.url} already has {there['count']} such keys. See --overwrite")


def read_leases(source: Store, target: Store, pairs: Pairs, all_leases: bool) -> dict[int, int]:
    """Returns the TTL of each lease that still exists."""
    ids = {pair.lease for pair in pairs.values()} - {0}
    if all_leases:
        ids |= {int(lease["ID"]) for lease in source.call("lease/leases").get("leases", [])}
    leases = {lease: ttl_s for lease in sorted(ids) if (ttl_s := source.granted_s(lease))}
    for lease, ttl_s in leases.items():
        if target.granted_s(lease) not in (0, ttl_s):
            raise Failure(f"{target.url} already has the lease {lease:x}, with another TTL")
    return leases


def batches(pairs: Pairs) -> Iterator[Pairs]:
    """Keys with a lease come last, so that they have most of their time left at the end."""
    batch: Pairs = {}
    size = 0
    for key, pair in sorted(pairs.items(), key=lambda item: (item[1].lease != 0, item[1].lease)):
        if batch and (len(batch) == TXN_PUTS or size + len(key) + len(pair.value) > TXN_BYTES):
            yield batch
            batch, size = {}, 0
        batch[key] = pair
        size += len(key) + len(pair.value)
    if batch:
        yield batch


def write(target: Store, pairs: Pairs, leases: dict[int, int]) -> None:
    for batch in batches(pairs):
        for lease in sorted({pair.lease for pair in batch.values()} - {0}):
            target.hold(lease, leases[lease])
        puts = [
            {"key": encoded(key), "value": encoded(pair.value), "lease": str(pair.lease)}
            for key, pair in batch.items()
        ]
        target.call("kv/txn", success=[{"request_put": put} for put in puts])
    for lease in sorted(leases.keys() - {pair.lease for pair in pairs.values()}):
        target.hold(lease, leases[lease])


def verify(target: Store, pairs: Pairs) -> None:
    _, copies = target.read()
    wrong, expired = [], []
    for key, pair in pairs.items():
        copy = copies.get(key)
        if not copy and pair.lease and not target.granted_s(pair.lease):
            expired.append(shown(key))
        elif not copy or (copy.value, copy.lease) != (pair.value, pair.lease):
            wrong.append(f"{shown(key)} {'differs' if copy else 'is missing'}")
    if wrong:
        raise Failure(f"the copy is wrong. Does a program write to the target?{listed(wrong)}")
    if expired:
        print(f"These keys have already ended in the target, with their leases:{listed(expired)}")
    if others := [shown(key) for key in copies if key not in pairs]:
        print(f"These keys are only in the target, and stay there:{listed(others)}")


def changes(source: Store, pairs: Pairs) -> list[str]:
    """Returns the keys that were written or deleted since `pairs` were read."""
    _, now = source.read(keys_only=True)
    old, new = ({(key, pair.mod_revision) for key, pair in it.items()} for it in (pairs, now))
    return [shown(key) for key in sorted({key for key, _ in old ^ new})]


def copy(source: Store, target: Store, given: argparse.Namespace) -> int:
    """Returns the exit code."""
    try:
        check_target(source, target, given.overwrite)
        revision, pairs = source.read()
        check_sizes(pairs)
        leases = read_leases(source, target, pairs, all_leases=not given.prefix)
    except Failure as failure:
        raise Failure(f"{failure}\nNothing was written.") from failure
    alive = {key: pair for key, pair in pairs.items() if not pair.lease or pair.lease in leases}
    try:
        write(target, alive, leases)
        verify(target, alive)
    except (Failure, KeyboardInterrupt) as failure:
        advice = "The target may have a part of the keys. Repeat with --overwrite."
        raise Failure(f"{str(failure) or 'interrupted'}\n{advice}") from failure
    print(f"Copied and checked {len(alive)} keys and {len(leases)} leases of revision {revision}.")
    if changed := changes(source, pairs):
        print(f"The source has changed meanwhile. The copy lacks that for:{listed(changed)}")
        return 3
    print("The source has not changed meanwhile.")
    return 0


def node_url(text: str) -> str:
    url = urllib.parse.urlsplit(text)
    if url.scheme not in ("http", "https") or not url.port or url.path.strip("/") or url.username:
        raise argparse.ArgumentTypeError("must be http://HOST:PORT or https://HOST:PORT")
    return text


def main() -> int:
    layout = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=layout)
    add = parser.add_argument
    add("source", metavar="FROM_URL", type=node_url, help="a node, such as http://127.0.0.1:2379")
    add("target", metavar="TO_URL", type=node_url, help="a node of the other cluster")
    add("--prefix", default="", help="copy only the keys that begin with this, and their leases")
    add("--overwrite", action="store_true", help="allow keys in the target; none is deleted")
    add("--ca-file", action="append", default=[], help="trust this CA (PEM); can be repeated")
    add("--certificate", help="client certificate (PEM), for an etcd that asks for one")
    add("--certificate-key", help="its key, if that is in another file")
    given = parser.parse_args()
    tls = ssl.create_default_context()
    try:
        for file in given.ca_file:
            tls.load_verify_locations(file)
        if file := given.certificate:
            tls.load_cert_chain(file, given.certificate_key)
    except OSError as error:
        parser.error(f"cannot load {file}: {error}")
    try:
        prefix = os.fsencode(given.prefix)
        source = Store(given.source, "FROM", prefix, tls)
        return copy(source, Store(given.target, "TO", prefix, tls), given)
    except Failure as failure:
        print(f"etcd_copy.py: {failure}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
