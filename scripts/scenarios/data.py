#!/usr/bin/env python3
"""Takes data in, out, back and away, while a client writes: import, export, bring-back and purge.

The leader is killed during the import. Fails if the export differs from the imported file, if an erased value stays in a
file of a node, if an acknowledged write is lost, or if the archive gets a gap. Prints the times, how long the client has
waited, and the most memory of a process.
"""

import argparse
import contextlib
import json
import os
import random
import re
import sqlite3
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from harness.cluster import Cluster
from harness.load import turns
from harness.run import REPOSITORY, Run, begin, fail, until

ROWS_PER_MIB = 4000
SCHEMA = """
    CREATE TABLE customers (id INTEGER PRIMARY KEY, email TEXT NOT NULL UNIQUE);
    CREATE TABLE orders (id INTEGER PRIMARY KEY AUTOINCREMENT, customer INTEGER REFERENCES customers ON DELETE CASCADE,
        cents INTEGER CHECK (cents >= 0), note TEXT);
    CREATE INDEX of_customer ON orders (customer);
    CREATE VIRTUAL TABLE emails USING fts5(email, content = customers, content_rowid = id);"""
TRIGGERS = """
    CREATE TRIGGER learn AFTER INSERT ON customers BEGIN INSERT INTO emails (rowid, email) VALUES (new.id, new.email); END;
    CREATE TRIGGER forget AFTER DELETE ON customers BEGIN
        INSERT INTO emails (emails, rowid, email) VALUES ('delete', old.id, old.email); END;"""
RULES = f'TABLES["migrations"].append({{"name": "shop", "sql": """{SCHEMA}{TRIGGERS}"""}})\nwhile line :='
NUMBERS = "WITH n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT ?)"
# No index can shorten this word, because no other one begins like it.
ERASED = "qerasedq"


class Shop:
    def __init__(self, run: Run) -> None:
        self.run, self.cluster = run, Cluster(run, dev="cluster")
        # When each write has begun, and how long it has taken.
        self.writes: list[tuple[float, float]] = []
        self.memory_mb: dict[str, int] = {}
        example = (REPOSITORY / "examples/python/tables_without_library.py").read_text()
        program = run.root / "shop/shop.py"
        program.parent.mkdir()
        program.write_text(example.replace("\nwhile line :=", "\n" + RULES))
        self.cluster.start("--", sys.executable, str(program))
        self.data = f"--data={self.cluster.dev}"

    def add(self, name: str, key: str) -> int:
        """Returns the status of the first final answer."""
        while not self.run.ended.is_set():
            with contextlib.closing(random.choice(self.cluster.nodes).connect()) as connection:
                status, _ = connection.ask("POST", "/v1/call/add", json.dumps({"name": name}), {"Idempotency-Key": key})
            if status in (200, 409):
                return status
            time.sleep(0.02)
        return 0

    def write(self) -> None:
        for number in turns(self.run, 0.02):
            began = time.monotonic()
            if self.add("paid", str(number)):
                self.writes.append((began, time.monotonic() - began))

    def longest_wait(self, since: float, *apart_from: tuple[float, float]) -> float:
        enough = len(self.writes) + 2
        until("the client proceeds", lambda: len(self.writes) >= enough)
        others = [(at, took) for at, took in self.writes if all(at + took < first or at > last for first, last in apart_from)]
        return max((took for at, took in others if at + took >= since), default=0)

    def processes(self) -> dict[str, list[int]]:
        nodes = self.cluster.nodes
        return {name: [pid for node in nodes for pid in node.pids(name)] for name in ("raft", "state-machine", "member")}

    def note_memory(self, processes: dict[str, list[int]]) -> None:
        for name, pids in processes.items():
            for pid in pids:
                with contextlib.suppress(OSError):
                    peak = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
                    self.memory_mb[name] = max(self.memory_mb.get(name, 0), int(peak[1]) * 1024 // 10**6 if peak else 0)

    def command(self, name: str, *words: str, output: Path | None = None) -> str:
        """Runs a command that must succeed, and notes its memory."""
        with tempfile.TemporaryFile("w+") as told, open(output or os.devnull, "w") as file:
            command = [self.run.given.outrigger, self.data, name, *words]
            child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file if output else told, stderr=told)
            _, child.returncode, usage = os.wait4(child.pid, 0)
            told.seek(0)
            text = told.read()
        self.memory_mb[name] = max(self.memory_mb.get(name, 0), usage.ru_maxrss * 1024 // 10**6)
        return text if child.returncode == 0 else fail(f"{name} has failed: {text}")

    def number(self, select: str) -> int:
        return int(json.loads(self.command("sql", "--output=json", select))["rows"][0][0])

    def files_with(self, word: str) -> list[str]:
        found = subprocess.run(["grep", "-rlFa", "-D", "skip", word, str(self.cluster.dev)], capture_output=True, text=True, check=False)
        return found.stdout.split()


def make_source(file: Path, rows: int) -> None:
    with contextlib.closing(sqlite3.connect(file)) as db, db:
        db.executescript(SCHEMA)
        db.execute(f"{NUMBERS} INSERT INTO customers SELECT i, printf('c%09d@example.org', i) FROM n", [rows // 100])
        db.execute(f"{NUMBERS} INSERT INTO orders SELECT i, (i + 99) / 100, i % 5000, hex(randomblob(115)) FROM n", [rows])


def take_in(shop: Shop, source: Path, rows: int, kills: bool) -> None:
    told: list[str] = []
    processes = shop.processes()  # Listed in advance, because the import could end while they are listed.
    dead_ms = 0.0
    began, leader, election = time.monotonic(), shop.cluster.leader(), (0.0, 0.0)
    first = leader.await_status()["commit_index"]
    importing = shop.run.thread(lambda: told.append(shop.command("import", str(source))))
    if kills:
        sent = ("log", str(first))
        until("rows are on their way", lambda: shop.command(*sent).count("an operator sends") > 3 or told)
        shop.note_memory(processes)
        killed = time.monotonic()
        shop.cluster.command("kill", leader.name)
        dead_ms = time.time() * 1000
        # This query waits for the election. The new leader may end the import before it answers the query.
        if (seen := shop.number("SELECT count(*) FROM orders")) not in (0, rows):
            fail(f"a part of the import is visible: {seen} of {rows} orders")
        election = (killed, time.monotonic())
        shop.cluster.command("start", leader.name)
    importing.join()
    ended = time.monotonic()
    if not told:
        fail("the import has failed")
    entry = re.search(r"at entry (\d+)", told[0])
    line = json.loads(shop.command("log", "--output=json", entry[1] if entry else "").splitlines()[0])
    if line["time_ms"] < dead_ms:
        fail("the import has ended before the leader was killed. Take more rows")
    last_step = (line["time_ms"] / 1000 - time.time() + time.monotonic(), ended)
    shop.run.say(
        f"import: {ended - began:.1f} s, of which the last entry {ended - last_step[0]:.2f} s and the election "
        f"{election[1] - election[0]:.2f} s; another write has waited {shop.longest_wait(began, election, last_step):.2f} s at most, "
        f"and with those two {shop.longest_wait(began):.2f} s")


def take_out(shop: Shop, source: Path, rows: int) -> None:
    export, csv, began = shop.run.root / "export.sqlite", shop.run.root / "orders.csv", time.monotonic()
    shop.command("export", str(export))
    shop.run.say(f"export: {time.monotonic() - began:.1f} s; a write has waited {shop.longest_wait(began):.2f} s at most")
    began = time.monotonic()
    shop.command("sql", "--format=csv", "SELECT * FROM orders", output=csv)
    shop.run.say(f"sql as CSV: {time.monotonic() - began:.1f} s; a write has waited {shop.longest_wait(began):.2f} s at most")
    with contextlib.closing(sqlite3.connect(export)) as db, csv.open() as lines:
        db.execute("ATTACH ? AS source", [str(source)])
        same = "SELECT (SELECT count(*) FROM main.orders), count(*) FROM main.orders NATURAL JOIN source.orders"
        found = db.execute("SELECT count(*) FROM main.emails('example')").fetchone()
        if db.execute(same).fetchone() != (rows, rows) or found != (rows // 100,) or sum(1 for _ in lines) != rows + 1:
            fail("other rows have come out than have gone in")
    export.unlink()
    if shop.run.given.beside_sqlite:
        began = time.monotonic()
        subprocess.run(["sqlite3", str(export), SCHEMA, f".import --csv --skip 1 {csv} orders"], check=True)
        shop.run.say(f"sqlite3 imports that CSV in {time.monotonic() - began:.1f} s")
        export.unlink()
    csv.unlink()


def bring_back(shop: Shop, archive: Path, rows: int) -> None:
    deleted = min(rows, 100_000) // 100
    shop.command("sql", "--write", f"DELETE FROM customers WHERE id <= {deleted}")
    blamed = ("log", "--archive", str(archive), "--since=1m", "--table=customers", "--output=json")
    line = until("the archive has the entry", lambda: [it for it in shop.command(*blamed).splitlines() if "DELETE FROM" in it])[0]
    began = time.monotonic()
    shop.command("bring-back", str(archive), str(json.loads(line)["index"] - 1), "customers", f"--where=id <= {deleted}")
    shop.run.say(f"bring-back of {100 * deleted} orders: {time.monotonic() - began:.1f} s; a write has waited {shop.longest_wait(began):.2f} s at most")
    if (shop.number("SELECT count(*) FROM orders"), shop.number("SELECT count(*) FROM emails('example')")) != (rows, rows // 100):
        fail("not all rows are back")


def purge(shop: Shop) -> None:
    shop.add(ERASED, ERASED)
    shop.command("sql", "--write", f"INSERT INTO customers VALUES (0, '{ERASED}'); INSERT INTO orders VALUES (0, 0, 0, '{ERASED}')")
    for node in shop.cluster.nodes:
        until("a snapshot", lambda: "holds a snapshot" in node.command("snapshot", node.name))  # noqa: B023
    shop.command("sql", "--write", f"DELETE FROM customers WHERE id = 0; DELETE FROM counts WHERE name = '{ERASED}'")
    before, began = shop.files_with(ERASED), time.monotonic()
    shop.command("purge")
    shop.run.say(f"purge: {time.monotonic() - began:.1f} s; a write has waited {shop.longest_wait(began):.2f} s at most")
    if len(before) < 6 or shop.files_with(ERASED):
        fail(f"the erased value was in {before}, and is in {shop.files_with(ERASED)}")
    shop.run.say(f"the erased value was in {len(before)} files, and is in none")
    if "gaps before it" in shop.command("status"):
        fail("the archive has a gap")
    if shop.add(ERASED, ERASED) != 409 or shop.number("SELECT count(*) FROM counts") != 1:
        fail("a command with a key has run again")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mib", type=int, help="the size of the imported file")
    parser.add_argument("--beside-sqlite", action="store_true", help="also measure the import of the shell sqlite3")
    parser.add_argument("--no-kill", action="store_true", help="let the leader live")
    parser.add_argument("--only-in-and-out", action="store_true", help="leave out bring-back and purge")
    with begin(parser, "data") as run:
        source, archive, rows = run.root / "source.sqlite", run.root / "archive", run.given.mib * ROWS_PER_MIB
        make_source(source, rows)
        run.say(f"the file has {rows} orders and {source.stat().st_size // 10**6} MB")
        shop = Shop(run)
        run.thread(shop.write)
        take_in(shop, source, rows, not run.given.no_kill)
        take_out(shop, source, rows)
        if not run.given.only_in_and_out:
            save = [run.given.outrigger, "save", "--archive", str(archive), shop.data]
            run.start_server("archiver", save, lambda: True)
            until("the archive has a backup", lambda: "restores from" in shop.command("status"), limit_s=900, pause_s=0.5)
            bring_back(shop, archive, rows)
            purge(shop)
        until("the copies are equal", lambda: "All 3" in shop.cluster.command("compare").stdout, limit_s=600)
        acknowledged = len(shop.writes)
        if not acknowledged <= shop.number("SELECT count FROM counts") <= len(shop.writes) + 1:
            fail("a write is lost, or has run twice")
        shop.note_memory(shop.processes())
        run.say(f"all {acknowledged} writes are there once; most memory in MB: {shop.memory_mb}")


if __name__ == "__main__":
    main()
