#!/usr/bin/env python3
"""Flips bits, and swaps and zeroes pages, in the tables, their WAL and their snapshots, under load.

Leaders and followers get that in turn, while they run, after a kill, and after a clean stop. Fails if a client
gets a wrong value, or if a copy without damage is rebuilt.
"""

import argparse
import contextlib
import itertools
import json
import random
import shutil
import sys
import time
from pathlib import Path
from typing import Any

from harness.cluster import Cluster
from harness.faults import cut_power
from harness.load import turns
from harness.node import Node
from harness.run import REPOSITORY, Run, begin, fail, until

ACCOUNTS, PAGE, FRAME = 3000, 4096, 4096 + 24
# No column has the rowid, and the rowids have gaps.
RULES = f'''
TABLES["migrations"] = [{{"name": "accounts", "sql": """
    CREATE TABLE accounts (name TEXT, cents INTEGER, note TEXT); CREATE INDEX names ON accounts (name);
    WITH RECURSIVE n(i) AS (VALUES (0) UNION ALL SELECT i + 1 FROM n LIMIT 2 * {ACCOUNTS})
        INSERT INTO accounts SELECT 'a' || (i / 2), 0, iif(i % 2, hex(randomblob(60)), NULL) FROM n;
    DELETE FROM accounts WHERE note IS NULL"""}}]

def add(name):
    sql("UPDATE accounts SET cents = cents + 1 WHERE name = ?", name)
    return count()

def count():
    return sql("SELECT sum(cents), count(*), sum(length(note)) FROM accounts")[0]

while line :='''


def harm(file: Path, kind: str, size: int) -> None:
    """Changes the file in place, as a disk does."""
    with file.open("r+b", buffering=0) as opened:
        length = opened.seek(0, 2)
        first, second = (length % size + size * it for it in random.sample(range(length // size), 2))

        def read(at: int, count: int) -> bytes:
            opened.seek(at)
            return opened.read(count)

        bit = first + random.randrange(size)
        changes = {
            "flipped": {bit: bytes([read(bit, 1)[0] ^ 1 << random.randrange(8)])},
            "swapped": {first: read(second, size), second: read(first, size)},
            "zeroed": {first: bytes(size)},
        }
        for at, content in changes[kind].items():
            opened.seek(at)
            opened.write(content)


def tables_of(node: Node) -> Path:
    return node.data / "machine/tables/tables.sqlite"


class Bank:
    def __init__(self, run: Run) -> None:
        self.run, self.cluster = run, Cluster(run)
        self.paid = 0
        self.wrong: list[str] = []
        example = (REPOSITORY / "examples/python/tables_without_library.py").read_text()
        program = run.root / "bank/bank.py"
        program.parent.mkdir()
        program.write_text(example.replace("\nwhile line :=", RULES))
        self.cluster.start("--", sys.executable, str(program))

    def ask(self, route: str, key: str = "", **args: object) -> Any:
        while not self.run.ended.is_set():
            with contextlib.closing(random.choice(self.cluster.nodes).connect()) as connection:
                headers = {"Idempotency-Key": key} if key else {}
                status, body = connection.ask("POST", f"/v1/{route}", json.dumps(args), headers)
            if status == 200:
                return json.loads(body)
            if status == 422:
                self.wrong.append(f"{route} is refused: {body!r}")
            time.sleep(0.05)
        return None

    def pay(self) -> None:
        """There is one client, so it knows each answer."""
        for number in turns(self.run, 0.02):
            answers = [self.ask("call/add", str(number), name=f"a{random.randrange(ACCOUNTS)}")]
            answers.append(self.ask("query/count"))
            self.paid += 1
            if answers != [[self.paid, ACCOUNTS, 120 * ACCOUNTS]] * 2 and not self.run.ended.is_set():
                self.wrong.append(f"payment {self.paid} has the answers {answers}")

    def proceeds(self) -> None:
        enough = self.paid + 20
        until("the client proceeds", lambda: self.paid >= enough or self.wrong)
        if self.wrong:
            fail(self.wrong[0])

    def restart(self, node: Node) -> None:
        node.stop()
        node.start(*self.cluster.flags)
        self.cluster.heal()

    def compare(self) -> None:
        until("the copies are equal", lambda: "All 3" in self.cluster.leader().command("compare"))

    def suffer(self, target: str, kind: str, role: str, state: str) -> None:
        leader = self.cluster.leader()
        victim = leader if role == "leader" else random.choice(self.cluster.others(leader))
        for _ in range(2 if target == "snapshot" else 0):
            # The node can go back to the first one.
            self.proceeds()
            until("a snapshot", lambda: "holds a snapshot" in victim.command("snapshot", victim.name))
        if state == "stopped":
            victim.stop()
        elif state == "killed":
            cut_power([victim])
        tables = tables_of(victim)
        if target == "snapshot":
            harm(max(victim.data.glob("raft/snapshots/*.snapshot")), kind, PAGE)
            tables.unlink()
        else:
            harm(*((tables, kind, PAGE) if target == "file" else (Path(f"{tables}-wal"), kind, FRAME)))
        if state != "running":
            victim.start(*self.cluster.flags)
        # It answers the client, and then all its pages are read.
        self.cluster.make_leader(victim)
        self.proceeds()
        until("a snapshot", lambda: "holds a snapshot" in victim.command("snapshot", victim.name))
        self.restart(victim)
        self.compare()
        self.proceeds()
        rebuilt = [it for it in self.cluster.nodes if (it.data / "machine/damaged").exists()]
        if rebuilt not in ([], [victim]):
            fail(f"a sound copy was rebuilt: {[it.name for it in rebuilt]}")
        is_found = rebuilt or any(victim.data.glob("raft/snapshots/*.damaged"))
        self.run.say(f"{kind} in the {target} of a {state} {role}: {'repaired' if is_found else 'harmless'}")
        # A node repairs its tables only once in ten minutes.
        shutil.rmtree(victim.data / "machine/damaged", ignore_errors=True)
        for file in victim.data.glob("raft/snapshots/*.damaged"):
            file.unlink()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", type=int)
    with begin(parser, "tables-damage") as run:
        bank = Bank(run)
        run.thread(bank.pay)
        bank.proceeds()
        # Afterwards, the pages are in the file, and not only in the WAL.
        for node in bank.cluster.nodes:
            bank.restart(node)
        bank.proceeds()
        cases = list(itertools.product(
            ("file", "WAL", "snapshot"), ("flipped", "swapped", "zeroed"),
            ("leader", "follower"), ("running", "killed", "stopped")))
        # A clean stop leaves no WAL.
        cases = [it for it in cases if (it[0], it[3]) != ("WAL", "stopped")]
        random.shuffle(cases)
        for case in itertools.islice(itertools.cycle(cases), run.given.cases):
            bank.suffer(*case)
        for log in run.root.glob("node*.log"):
            if any(it in log.read_text() for it in ("gives another result", "differed from", "starts over")):
                fail(f"a copy has differed: see {log}")
        print(f"{run.given.cases} cases; all {bank.paid} payments had the right answers")


if __name__ == "__main__":
    main()
