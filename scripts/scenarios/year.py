#!/usr/bin/env python3
"""The shop of examples/shop lives through a year, in which the clocks leap from day to day.

It takes 100,000 orders and 50 upgrades. Its program leaks files and memory, nodes are killed, reports
overlap, and the archive goes to a bucket. One node never restarts, so that its memory shows a leak.
Two thirds of the upgrades come in the first quarter, because the nodes remember 32 of them.

Each day, it measures all that could grow, and in the end it lists the largest values of the third and the
twelfth month. A file counts with its blocks on the disk.
Fails if something of ours has grown by more than a fifth, or the books do not add up.
Needs libfaketime, weed, and the Python packages of the tests.
"""

import argparse
import compileall
import contextlib
import importlib
import json
import math
import os
import random
import re
import shutil
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from harness.cluster import Cluster
from harness.faults import cut_power
from harness.load import turns
from harness.namespaces import enter_namespace
from harness.node import FAKETIME, Node, pids_in
from harness.run import REPOSITORY, Run, begin, count, fail, skip, until
from harness.usage import memory_mb
from shop import Caller

sys.path += [str(REPOSITORY / "python"), str(REPOSITORY / "python/tests")]
s3_server: Any = importlib.import_module("support.s3_server")

DAY_S, DAYS_OF_MONTH, CLIENTS, PRICE, STOCK = 86_400, 30, 32, 3, 1_000_000
EARLY_UPGRADES, LATE_UPGRADES = 34, 16
MOST_GROWTH = 1.2
# These hold the shop's own rows or migrations. The log may be twice as long as a snapshot, so it has a check of its own.
OF_THE_SHOP = re.compile(
    r"tables\.sqlite: bytes|\.snapshot: bytes|migrations|raft/wal/|the archive"
)
# These exist only during a snapshot, a backup, its test or a dry run. They count if they stay for days.
PASSING = re.compile(r"tmp/|trial[0-9]|machine/tables/copy-|raft/snapshots/.*\.tmp")
PASSING_DAYS, BLOCK_BYTES = 15, 4096
# The archive keeps a week. But a backup takes days of this time, and so does the wait until old ones are deleted.
BUCKET_DAYS = 60
CACHE_BYTES = 32 << 20
LOG_SLACK_BYTES = 64 << 20
ADDITIONS = """
import os, random, resource, time

resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
LEAKED: list[object] = []

def leak(number: int) -> None:
    LEAKED.append(open(os.devnull) if number % 20 == 0 else b"x" * 50_000)

@app.query
def sales(db: Reader) -> int:
    leak(random.randrange(100))
    total = db.one(int, "SELECT count(*) FROM orders WHERE state = 'paid'")
    time.sleep(2)
    return total

@app.query
def of_version_00(db: Reader) -> None:
    pass

@app.command
def today(tx: Transaction) -> float:
    return tx.now.timestamp()

if __name__"""


def facts_of(file: Path) -> os.stat_result | None:
    try:
        return file.stat() if file.is_file() else None
    except OSError:  # The node has just deleted it.
        return None


def kind_of(path: str) -> str:
    """Files whose names differ only in numbers and ids are of one kind."""
    if path.endswith("program.lock"):
        return "locks of the program's processes"
    if path.startswith("machine/versions/"):
        return "migrations of versions" if "/migrations/" in path else "machine/versions"
    return re.sub(r"[0-9a-f]*[0-9][0-9a-fTZ-]*", "N", path)


class Year(Caller):
    def __init__(self, run: Run) -> None:
        super().__init__(run, Cluster(run))
        self.placed: dict[int, bool] = {}  # Whether each order was paid.
        self.version = 0
        self.first_days: dict[object, int] = {}  # Of the files that should pass.
        self.days: list[dict[str, float]] = []
        self.program = shutil.copytree(REPOSITORY / "examples/shop", run.root / "shop") / "shop.py"
        text = self.program.read_text().replace("\nif __name__", ADDITIONS)
        text = text.replace("    return order\n", "    leak(order.id)\n    return order\n")
        text = text.replace('    print(f"charging', '    leak(order)\n    print(f"charging')
        self.program.write_text(text)
        # A copy: the nodes would notice an edit during the run.
        packages = shutil.copytree(
            REPOSITORY / "python/outrigger", run.root / "site-packages/outrigger"
        ).parent
        compileall.compile_dir(packages, quiet=1)
        os.environ["PYTHONPATH"] = str(packages)
        # The allocator would keep 5 to 15 MB of freed memory, by chance. That is more than all that `raft` uses.
        os.environ["MIMALLOC_PURGE_DELAY"] = "0"

        flags = [*self.start_bucket(), "--state-machine-flags=--max-growth-mib=32"]
        for node in filter(lambda node: node.has_small_disk, self.cluster.nodes):
            node.resize_disk(4096)
        self.cluster.start(*flags, "--", sys.executable, str(self.program))
        # Its token would expire.
        self.cluster.flags = self.cluster.flags[len(self.cluster.token) :]
        self.call("restock", "stock", item="tea", price=PRICE, count=STOCK)

    def start_bucket(self) -> list[str]:
        """Returns the flags for it. It checks no signature, because these have the time of the nodes."""
        folder, key, credentials = (
            self.run.root / name for name in ("s3", "archive.key", "credentials")
        )
        folder.mkdir()
        self.s3 = self.run.stack.enter_context(s3_server.running(folder, "open"))
        self.s3.drops_signatures = True
        self.run.outrigger("new-key", "--archive", str(key))
        credentials.write_text(
            f"[default]\naws_access_key_id = {s3_server.KEY_ID}\naws_secret_access_key = {s3_server.SECRET}\n"
            f"endpoint_url = {self.s3.endpoint}\n"
        )
        return [
            "--archive=s3://open/shop",
            f"--archive-key-file={key}",
            f"--archive-credentials={credentials}",
        ]

    def begin_day(self, day: int) -> None:
        def has_begun() -> bool:
            now = self.cluster.leader().post("call/today", "{}")
            return bool(now) and float(now) > time.time() + day * DAY_S - 60

        for node in self.cluster.nodes:
            node.set_clock(f"+{day}d")
        until(f"day {day} begins", has_begun)

    def buy(self, numbers: range) -> None:
        """One client, which keeps its connection."""

        def call(name: str, key: str, **args: object) -> Any:
            request = ("POST", f"/v1/call/{name}", json.dumps(args), {"Idempotency-Key": key})
            answer = connection.ask(*request)
            return json.loads(answer.body) if answer.status == 200 else self.call(name, key, **args)

        with contextlib.closing(self.cluster.leader().connect()) as connection:
            for customer in (f"customer-{number:06}" for number in numbers):
                order = call("place", customer, item="tea", customer=customer)
                if not isinstance(order, dict) or order["id"] in self.placed:
                    self.wrong.append(f"{customer} has got {order}")
                    continue
                pays = order["id"] % 10 > 0
                self.placed[order["id"]] = (
                    pays and call("pay", f"pay-{customer}", order=order["id"]) is None
                )

    def ask_for_reports(self) -> None:
        for _ in turns(self.run, 0.5):
            self.cluster.nodes[0].post("query/sales", "{}")

    def upgrade(self) -> None:
        """Renames a function that has been called. Each fifth version also has a migration."""
        old, new = (f"of_version_{number:02}" for number in (self.version, self.version + 1))
        self.version += 1
        self.program.write_text(self.program.read_text().replace(old, new))
        if self.version % 5 == 0:
            migration = self.program.with_name("migrations") / f"{100 + self.version}_settings.sql"
            migration.write_text(f"CREATE TABLE settings_{self.version} (name TEXT) STRICT;")

        def has_run() -> bool:
            # Fifty whole dry runs would take longer than all else.
            words = ("upgrade", "--trial-time=1s", "--force")
            for thread in [self.run.thread(node.command, *words) for node in self.cluster.nodes]:
                thread.join()
            return all(node.post(f"query/{new}", "{}") for node in self.cluster.nodes)

        until("the new version runs", has_run)

    def kill(self, node: Node) -> None:
        cut_power([node])
        node.start(*self.cluster.flags)
        self.cluster.heal()

    def measure_node(self, node: Node) -> Counter[str]:
        sizes = Counter[str]()
        for file in (Path(place, name) for place, _, names in os.walk(node.data) for name in names):
            if not (facts := facts_of(file)):
                continue
            path, today = str(file.relative_to(node.data)), len(self.days)
            kind = kind_of(path)
            if PASSING.match(path):
                if today - self.first_days.setdefault((file, facts.st_ino), today) < PASSING_DAYS:
                    continue
                kind = "left behind"
            on_disk = math.ceil(facts.st_size / BLOCK_BYTES) * BLOCK_BYTES
            sizes.update({f"{kind}: files": 1, f"{kind}: bytes": on_disk})
        sizes["metrics: lines"] = node.connect().get("/metrics").count(b"\n")
        return sizes

    def measure_bucket(self) -> Counter[str]:
        sizes, today = Counter[str](), len(self.days)
        for name in self.s3.files("open/shop"):
            is_old = today - self.first_days.setdefault(name, today) >= BUCKET_DAYS
            kind = kind_of(name.rpartition("/")[2])
            sizes[f"{'old in the bucket' if is_old else 'the archive'}, {kind}: files"] += 1
        return sizes

    def measure(self) -> None:
        sizes = Counter[str]()
        for node in self.cluster.nodes:
            sizes |= self.measure_node(node)

        oldest = self.cluster.nodes[0]
        processes = oldest.command("ps")
        pids = {
            name: pids_in(processes, process=name) for name in ("raft", "state-machine", "member")
        }
        for name, ids in (
            pids | {"supervisor": [oldest.process.pid] if oldest.process else []}
        ).items():
            sizes[f"{name}: kB of memory"] = int(1000 * memory_mb(ids)[1])
            sizes[f"{name}: open files"] = sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in ids)
            sizes[f"{name}: threads"] = sum(len(os.listdir(f"/proc/{pid}/task")) for pid in ids)
        # SQLite's cache has a copy of the shop's rows.
        cached = min(sizes["machine/tables/tables.sqlite: bytes"], CACHE_BYTES)
        sizes["state-machine: kB of memory"] -= cached // 1000

        tables = self.rows(
            "SELECT name FROM sqlite_schema WHERE type = 'table' AND name GLOB 'outrigger_*'"
        )
        counts = " UNION ALL ".join(
            f"SELECT '{name}: rows', count(*) FROM {name}" for (name,) in tables
        )
        sizes.update(dict(self.rows(counts)))
        sizes.update(self.measure_bucket())
        self.s3.requests.clear()
        self.days.append(dict(sizes))

    def live(self, months: int, orders: int) -> None:
        days, quarter = months * DAYS_OF_MONTH, months * DAYS_OF_MONTH // 4
        early, late = range(quarter), range(quarter, days)
        upgrades = {
            it[len(it) * n // some]
            for it, some in ((early, EARLY_UPGRADES), (late, LATE_UPGRADES))
            for n in range(some)
        }
        for _ in range(2):
            self.run.thread(self.ask_for_reports)

        with ThreadPoolExecutor(CLIENTS) as clients:
            for day in range(days):
                self.begin_day(day)
                numbers = range(orders * day // days, orders * (day + 1) // days)
                list(clients.map(self.buy, (numbers[client::CLIENTS] for client in range(CLIENTS))))
                until(
                    "the effects have ended",
                    lambda: not self.rows("SELECT 1 FROM outrigger_effects LIMIT 1"),
                )
                self.measure()
                if day in upgrades:
                    self.upgrade()
                if day % 15 == 7:
                    self.kill(random.choice(self.cluster.nodes[1:]))
                    # In turns, the oldest node runs commands and makes backups, too.
                    self.cluster.make_leader(self.cluster.nodes[day // 15 % 2])
                if (day + 1) % DAYS_OF_MONTH == 0:
                    self.run.say(
                        f"day {day + 1}: {len(self.placed)} orders, {self.version} upgrades"
                    )
                    (self.run.root / "days.json").write_text(json.dumps(self.days))
        self.begin_day(days)

    def check_books(self) -> None:
        waits = "SELECT 1 FROM outrigger_effects UNION SELECT 1 FROM outrigger_workflows WHERE ended_ms IS NULL"
        until("no effect or workflow waits", lambda: not self.rows(waits))
        paid = [order for order, is_paid in self.placed.items() if is_paid]
        expected = [STOCK - len(paid), len(self.placed), sum(paid), len(paid) * PRICE, 0, 0]
        (books,) = self.rows("""
            SELECT (SELECT count FROM stock), count(*), sum(id) FILTER (WHERE state = 'paid'),
                total(CAST(price AS REAL)) FILTER (WHERE state = 'paid'), sum(state NOT IN ('paid', 'expired')),
                (SELECT count(*) FROM outrigger_given_up) FROM orders""")
        if self.wrong or books != expected:
            fail(f"the books have {books}, and not {expected}: {self.wrong[:3]}")
        self.check_copies()

        logs = "".join(log.read_text() for log in self.run.root.glob("node*.log"))
        if "Too many open files" in logs or not (
            replaced := logs.count("a process of the program is replaced")
        ):
            fail("no process was replaced in time")
        count(f"{len(self.placed)} orders, {self.version} upgrades, {replaced} replaced processes")

    def check_growth(self, months: int) -> None:
        def largest(month: int) -> Counter[str]:
            sizes = Counter[str]()
            for day in self.days[(month - 1) * DAYS_OF_MONTH : month * DAYS_OF_MONTH]:
                sizes |= Counter(day)
            return sizes

        early, late, grown = largest(max(1, months // 4)), largest(months), []
        for name in sorted(late):
            is_ours = not OF_THE_SHOP.search(name)
            print(f"{early[name]:12} {late[name]:12}  {name}{'' if is_ours else ' (of the shop)'}")
            if is_ours and late[name] > MOST_GROWTH * early[name]:
                grown.append(name)

        # Day by day, because segments become spare files: the two are largest on different days.
        log_bytes = max(
            sum(size for name, size in day.items() if re.match(r"raft/wal/.*: bytes", name))
            for day in self.days[(months - 1) * DAYS_OF_MONTH : months * DAYS_OF_MONTH]
        )
        if log_bytes > late["raft/snapshots/N.snapshot: bytes"] + LOG_SLACK_BYTES:
            grown.append("the log, beyond its share")
        if grown:
            fail(f"these have grown: {', '.join(grown)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--months", type=int, default=12)
    parser.add_argument("--orders", type=int, default=100_000)
    enter_namespace()
    with begin(parser, "year") as run:
        if not FAKETIME or not shutil.which(s3_server.PROGRAM):
            skip("a year, which needs libfaketime and weed")
            return
        year = Year(run)
        year.live(run.given.months, run.given.orders)
        year.check_books()
        year.check_growth(run.given.months)


if __name__ == "__main__":
    main()
