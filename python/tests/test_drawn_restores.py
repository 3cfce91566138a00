"""Draws histories of an old cluster, its successors, a bucket and a bank, with real processes.

The clients ask each cluster for each balance. The simulation beside `succession` draws the many orders of events.
"""

import contextlib
import json
import random
import re
import shutil
import signal
import subprocess
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from urllib.request import Request, urlopen

import pytest
from support import s3_server
from support.archived_site import Site
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts
from support.s3_server import Server

pytestmark = [
    pytest.mark.first_python,
    pytest.mark.skipif(
        not shutil.which(s3_server.PROGRAM), reason=f"buckets: {s3_server.PROGRAM} is not installed"
    ),
]

PROGRAM = """
from outrigger import App, Effect, Refused, Transaction

app = App("pay", migrations={{"1": "CREATE TABLE paid (balance INTEGER PRIMARY KEY)"}})

@app.command
def payout(tx: Transaction, balance: int) -> None:
    if not tx.execute("INSERT OR IGNORE INTO paid VALUES (?)", balance):
        raise Refused("it is paid")
    tx.effect(wire, balance)

@app.effect
def wire(effect: Effect, balance: int) -> None:
    with open({bank!r}, "a") as bank:
        bank.write(f"{{balance}} {{effect.id}}\\n")

app.run()
"""
HISTORIES = DRAWN_INPUTS // 250 or 2
# Most of a history is waiting.
AT_ONCE = 3
BALANCE_S = 0.5
FATES = ("freezes", "runs", "is killed", "is stopped", "is idle")
MISHAPS = ("a test", "no flag", "a killed restore", "a lost restore", "an outage", "two at once")
# The nodes of the old cluster come first.
FIRST, SECOND, THIRD, OF_TEST = 3, 4, 5, 6


class History:
    def __init__(self, site: Site, s3: Server, outages: set[str], seed: int) -> None:
        self.site, self.s3, self.outages, self.draw = site, s3, outages, random.Random(seed)
        self.prefix = site.url.rpartition("/")[2]
        self.bank = site.folder / "bank"
        self.bank.touch()
        (site.folder / "app.py").write_text(PROGRAM.format(bank=str(self.bank)))
        self.counts = Counter[str]()

        # The balances that each node has acknowledged, and the nodes that have a client.
        self.acknowledged = defaultdict[int, list[int]](list)
        self.asked = set[int]()
        # What no restore may lose.
        self.owed = set[int]()

    @contextlib.contextmanager
    def clients(self) -> Iterator[None]:
        ended = threading.Event()

        def ask(node: int) -> None:
            url = f"http://127.0.0.1:{self.site.base + 10 * node + 3}/v1/call/payout"
            while not ended.wait(BALANCE_S / 2):
                balance = int(time.time() / BALANCE_S)
                request = Request(url, json.dumps({"balance": balance}).encode())
                with contextlib.suppress(OSError):
                    if node in self.asked and urlopen(request, timeout=5).status == 200:
                        self.acknowledged[node].append(balance)

        with ThreadPoolExecutor(4) as pool:
            askers = [pool.submit(ask, node) for node in (0, FIRST, SECOND, THIRD)]
            try:
                yield
            finally:
                ended.set()
        for asker in askers:
            asker.result()

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        self.outages.add(self.prefix)
        try:
            yield
        finally:
            self.outages.discard(self.prefix)

    def await_payouts(self, node: int) -> None:
        self.asked.add(node)
        count = len(self.acknowledged[node])
        self.site.shows(lambda: len(self.acknowledged[node]) >= count + 3)
        self.site.shows(lambda: f"{self.acknowledged[node][count]} " in self.bank.read_text())

    def await_archive(self, node: int, cluster: str) -> None:
        """What it has acknowledged so far is then owed, whatever becomes of the cluster."""
        so_far = list(self.acknowledged[node])
        log = ("log", "--archive", f"{self.site.url}/{cluster}")
        self.site.shows(lambda: f": {so_far[-1]}}}" in self.site.run(*log, code=None))
        self.owed.update(so_far)

    def await_fence(self, node: int) -> None:
        self.site.shows(
            lambda: "WRITES FAIL: replaced: " in self.site.ask("status", "--check", node=node)
        )

    def restore(self, node: int, source: str, *flags: str) -> subprocess.Popen[str]:
        words = self.site.command(
            node, f"--load={self.site.url}/{source}", *flags, verb="new-cluster"
        )
        process = subprocess.Popen(
            ["outrigger", *words],
            cwd=self.site.folder,
            env=self.site.plain,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.site.stack.enter_context(process)
        self.site.stack.callback(process.kill)
        return process

    def has_note(self) -> bool:
        files = self.s3.files(self.site.url.removeprefix("s3://"))
        return any(file.endswith("/successor") for file in files)

    def begin(self, node: int) -> str:
        """Starts a restored node. With a note, `resume` needs no word of the operator."""
        cluster = self.site.start_archived(node)
        self.site.run(f"--data=node{node}", "effects", "resume")
        self.await_payouts(node)
        return cluster

    def replace_old(self, old: str, mishap: str, *more: str) -> int:
        """Returns the node that has the data of the only restore that has succeeded."""
        flags = ["--replaces", old, *more]
        if mishap == "a test":
            self.site.run("new-cluster", f"node{OF_TEST}", "--load", self.site.url)
            said = self.site.run(*self.site.command(OF_TEST), code=2)
            assert f"--replaces {old}" in said and not self.has_note(), said
        elif mishap == "no flag":
            said = self.restore(FIRST, old, *more).communicate()[0]
            assert f"--replaces {old}" in said and not self.has_note(), said

        first = self.restore(FIRST, old, *flags)
        if mishap == "two at once":
            both = {FIRST: first, SECOND: self.restore(SECOND, old, *flags)}
            said_by = {node: process.communicate()[0] for node, process in both.items()}
            winners = [node for node, process in both.items() if process.returncode == 0]
            assert len(winners) == 1, said_by
            return winners[0]

        if mishap in ("a killed restore", "a lost restore", "an outage"):
            self.site.shows(lambda: self.has_note() or first.poll() is not None)
            with self.outage() if mishap == "an outage" else contextlib.nullcontext():
                if mishap != "an outage":
                    first.kill()
                first.wait()
            if mishap == "a lost restore":
                shutil.rmtree(self.site.folder / f"node{FIRST}")
                said = self.restore(FIRST, old, *flags).communicate()[0]
                advice = re.search(f"--replaces ({old},[0-9a-f]{{32}})", said)
                assert advice, said
                flags[1] = advice[1]
            if first.returncode != 0 or mishap == "a lost restore":
                first = self.restore(FIRST, old, *flags)
        said = first.communicate()[0]
        assert first.returncode == 0, said + self.site.ask("status", "--all") + self.site.log()
        return FIRST

    def end_old(self, fate: str, nodes: range, old: str) -> list[str]:
        """Returns the flags that a restore needs beside `--replaces`."""
        if fate == "runs":
            said = self.restore(FIRST, old, "--replaces", old).communicate()[0]
            assert "still grows" in said and not self.has_note(), said
            return ["--until=0s"]

        for node in nodes:
            if fate == "freezes":
                self.site.signal(node, signal.SIGSTOP)
                self.site.stack.callback(self.site.signal, node, signal.SIGCONT)
            elif fate == "is killed":
                self.site.kill(node)
            elif fate == "is stopped":
                self.site.nodes[node].terminate()
                self.site.nodes[node].wait()
            else:
                self.asked.discard(0)
        # Its last files may still be on their way.
        return ["--until=0s"] if fate == "is idle" or self.draw.random() < 0.5 else []

    def bring_old_back(self, fate: str, nodes: range) -> None:
        has_outage = fate not in ("runs", "is idle") and self.draw.random() < 0.5
        before = len(self.acknowledged[0])
        with self.outage() if has_outage else contextlib.nullcontext():
            for node in nodes:
                if fate == "freezes":
                    self.site.signal(node, signal.SIGCONT)
                elif fate in ("is killed", "is stopped"):
                    self.site.launch(node)
            self.asked.add(0)
            if has_outage:
                self.counts["returns during an outage"] += 1
                self.site.shows(lambda: "--overrule gap" in self.site.ask("status", "--check"))
                self.site.shows(lambda: len(self.acknowledged[0]) > before)
        self.await_fence(0)
        self.counts["writes during an outage" if has_outage else "writes before a slow look"] += (
            len(self.acknowledged[0]) - before
        )

    def run(self, fate: str, mishap: str) -> None:
        nodes = range(self.draw.choice([1, 1, 3]))
        old = self.site.start_archived(0)
        for node in nodes[1:]:
            self.site.join(node)
        self.await_payouts(0)
        self.await_archive(0, old)

        live = self.replace_old(old, mishap, *self.end_old(fate, nodes, old))
        if fate in ("runs", "is idle") or fate == "is stopped" and len(nodes) == 1:
            self.owed.update(self.acknowledged[0])
        cluster = self.begin(live)
        self.bring_old_back(fate, nodes)

        if self.draw.random() < 0.3:
            self.counts["second successors"] += 1
            third = self.restore(THIRD, cluster, "--replaces", cluster, "--until=0s")
            said = third.communicate()[0]
            assert third.returncode == 0, said
            self.begin(THIRD)
            self.await_fence(live)
            self.owed.update(self.acknowledged[live])
            live = THIRD
        self.await_payouts(live)
        self.check(live)

    def check(self, live: int) -> None:
        rows = self.site.rows(
            f"--data=node{live}", "--timeout-ms=60000", select="SELECT balance FROM paid"
        )
        assert self.owed - {balance for [balance] in rows} == set(), "these writes are lost"

        # The bank drops an id that it knows.
        payments = {tuple(line.split()) for line in self.bank.read_text().splitlines()}
        times = Counter(balance for balance, _ in payments)
        assert [balance for balance, count in times.items() if count > 1] == [], "paid twice"
        self.counts.update({"histories": 1, "balances": len(times)})


def test_no_balance_is_paid_twice(tmp_path_factory: pytest.TempPathFactory) -> None:
    outages = set[str]()
    draw = random.Random(SEED if DRAWN_INPUTS else 1)
    fates, mishaps = draw.sample(FATES, len(FATES)), draw.sample(MISHAPS, len(MISHAPS))

    def run(number: int, seed: int) -> Counter[str]:
        fate, mishap = fates[number % len(fates)], mishaps[number % len(mishaps)]
        with contextlib.ExitStack() as stack:
            history = History(Site(stack, s3, f"history-{number}x"), s3, outages, seed)
            try:
                with history.clients():
                    history.run(fate, mishap)
            except AssertionError as error:
                raise AssertionError(f"the old cluster {fate}, with {mishap}: {error}") from error
            return history.counts

    with naming_the_seed(), s3_server.running(tmp_path_factory.mktemp("s3"), "backups") as s3:
        s3.fault = lambda _, path: "down" if any(it in path for it in list(outages)) else None
        seeds = [draw.getrandbits(32) for _ in range(HISTORIES)]
        with ThreadPoolExecutor(AT_ONCE) as pool:
            print_counts("restores", sum(pool.map(run, range(HISTORIES), seeds), Counter()))
