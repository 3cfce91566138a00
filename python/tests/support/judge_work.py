"""The bank and the cluster of test_judge_work.py."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from outrigger import AppClient
from support.cluster import ROOT, harness
from support.drawn_work import ERRORS, Program

FAKETIME = sorted(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
PATIENCE_S = 120
# A busy machine should cause no election of its own, because races prove less after one.
CALM = "--raft-flags=--election-timeout-min-ms=1500 --heartbeat-ms=100"
# No table has a key, so that whatever happens twice leaves two rows.
TABLES = """
CREATE TABLE starts (program TEXT);
CREATE TABLE bookings (receipt TEXT);
CREATE TABLE due (error TEXT, receipt TEXT);
CREATE TABLE ticks (effect TEXT, time REAL);
CREATE TABLE switch (has_errors INTEGER NOT NULL);
"""


def until_none(what: str, left: Callable[[], Any]) -> None:
    """Waits until `left` returns nothing, and otherwise shows what it has returned."""
    deadline = time.monotonic() + PATIENCE_S
    while found := left():
        assert time.monotonic() < deadline, f"{what}: {str(found)[:2000]}"
        time.sleep(0.1)  # Each look costs the node a request.


class Server(ThreadingHTTPServer):
    request_queue_size = 1024


class Bank:
    """Charges once for each id of an effect, and that id is the receipt.

    A refund also works for a payment that was never charged, and blocks a later charge.
    """

    def __init__(self, programs: list[Program]) -> None:
        self.url = ""
        self.attempts = Counter[str]()
        self._answers = {name: answer for it in programs for name, answer in it.payments().items()}
        self._holds = {
            name: threading.Event()
            for it in programs
            if it.rival != "none"
            for name in it.payments()
        }
        self._receipts = defaultdict[str, set[str]](set)
        self._refunds = defaultdict[str, set[str]](set)
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def running(self) -> Iterator["Bank"]:
        bank = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                action, id, payment = json.loads(body)
                status = (bank._charge if action == "charge" else bank._refund)(id, payment)
                with contextlib.suppress(ConnectionError):  # The leader can have been killed.
                    self.send_response(status)
                    self.send_header("Retry-After", "1")
                    self.send_header("Content-Length", str(len(id)))
                    self.end_headers()
                    self.wfile.write(id.encode())

            def log_message(self, *_: object) -> None:
                pass

        with Server(("127.0.0.1", 0), Handler) as server:
            self.url = f"http://127.0.0.1:{server.server_port}"
            threading.Thread(target=server.serve_forever, args=[0.05]).start()
            try:
                yield self
            finally:
                self.release(*self._holds)
                server.shutdown()

    def release(self, *payments: str) -> None:
        for payment in payments:
            self._holds[payment].set()

    def receipts(self, payment: str) -> list[str]:
        with self._lock:
            return sorted(self._receipts[payment])

    def refunds(self, payment: str) -> int:
        with self._lock:
            return len(self._refunds[payment])

    def _charge(self, id: str, payment: str) -> int:
        answer = self._answers[payment]
        with self._lock:
            self.attempts[payment] += 1
            is_first = self.attempts[payment] == 1
            if answer == "is busy" and is_first:
                return 429
            if answer != "declines" and not self._refunds[payment]:
                self._receipts[payment].add(id)
            is_paid = id in self._receipts[payment]

        if hold := self._holds.get(payment):
            hold.wait()
        if answer == "loses its answer" and is_first:
            return 500
        return 200 if is_paid else 402

    def _refund(self, id: str, payment: str) -> int:
        with self._lock:
            self._refunds[payment].add(id)
        return 200


class Cluster:
    """Three nodes with the interpreter of one language. Their clocks follow one file."""

    def __init__(self, folder: Path, client: AppClient) -> None:
        self.folder = folder
        self._client = client

    @classmethod
    @contextlib.contextmanager
    def running(cls, folder: Path, language: str, bank: Bank) -> Iterator["Cluster"]:
        variables = os.environ | {
            "JUDGE_SETTINGS": json.dumps({"bank": bank.url, "tables": TABLES, "errors": ERRORS}),
            "LD_PRELOAD": str(FAKETIME[0]),
            "FAKETIME_TIMESTAMP_FILE": str(folder / "clock"),
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_CACHE_DURATION": "1",
            # A killed process could keep the semaphore that libfaketime otherwise shares.
            "FAKETIME_DISABLE_SHM": "1",
        }
        with contextlib.ExitStack() as stack:
            port = harness.reserve_ports(stack)
            client = AppClient([f"127.0.0.1:{port + it}" for it in (3, 13, 23)], PATIENCE_S)
            cluster = cls(folder, stack.enter_context(contextlib.closing(client)))
            cluster.set_clocks(0)

            stack.callback(cluster.run, "stop")
            flags = [f"--data={folder / 'data'}", "--detach", "--nodes=3", f"--port-base={port}"]
            start = ["outrigger", "dev", *flags, CALM, "--", *install(folder / "app", language)]
            subprocess.run(start, env=variables, stdout=subprocess.DEVNULL, check=True)
            yield cluster

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        command = ["outrigger", f"--data={self.folder / 'data'}", *words]
        return subprocess.run(
            command, capture_output=True, text=True, check=False, timeout=PATIENCE_S
        )

    def outrigger(self, *words: str) -> str:
        done = self.run(*words)
        assert done.returncode == 0, f"$ outrigger {' '.join(words)}\n{done.stdout}{done.stderr}"
        return done.stdout

    def json(self, *words: str) -> Any:
        return json.loads(self.outrigger(*words, "--output=json"))

    def call(self, name: str, key: str | None = None, **args: object) -> Any:
        options = f" {json.dumps({'key': key})}" if key else ""
        return json.loads(self._client._exchange(False, f"{name} {json.dumps(args)}{options}", {}))

    def rows(self, select: str) -> list[list[Any]]:
        return self.json("sql", select)["rows"]

    def column(self, select: str) -> list[Any]:
        return [row[0] for row in self.rows(select)]

    def term(self) -> int:
        return self.json("status")["term"]

    def kill_leader(self) -> str:
        """Returns the number of its node."""
        return re.findall(r"\d+", self.outrigger("kill", "leader"))[0]

    def set_clocks(self, ahead_s: float) -> None:
        (new := self.folder / "clock.new").write_text(f"{round(ahead_s):+}")
        new.rename(self.folder / "clock")


def install(folder: Path, language: str) -> list[str]:
    """Returns the command of the interpreter. A node keeps all files beside it as its version."""
    folder.mkdir()
    if language == "Python":
        return [sys.executable, shutil.copy(Path(__file__).with_name("judge_work_app.py"), folder)]

    package = folder / "node_modules/outrigger"
    shutil.copytree(ROOT / "typescript/src", package / "src")
    shutil.copy(ROOT / "typescript/package.json", package)
    (folder / "package.json").write_text("{}")
    return ["node", shutil.copy(Path(__file__).with_name("judge_work_app.js"), folder)]
