#!/usr/bin/env python3
"""The cinema runs on three nodes, with its web service and 16 clients, while leaders are killed.

Fails if a seat is sold twice, if a sale is not mailed, or if a hold ends early or late. Holds are
timed on the idle cluster, some of them across a failover.
"""

import argparse
import collections
import contextlib
import email
import http.client
import itertools
import json
import os
import random
import re
import shutil
import socketserver
import statistics
import subprocess
import sys
import threading
import time
from datetime import datetime
from pathlib import Path
from typing import ClassVar

from mishaps import PATIENCE_S, begin, until
from upgrades import CLIENTS, HELPER, NODES, Cluster

HOLD_MS = 600
SEATS_PER_SECOND = 20
PROGRAM = f"""from cinema import Cinema
from outrigger import run

class Quick(Cinema):
    seats, hold_minutes = 10**8, {HOLD_MS} / 60_000

    def hold(self, seat, who, entry):
        super().hold(seat, who, entry)
        return entry.time_ms + {HOLD_MS}

    def apply(self, command, entry):
        if entry.timer:
            self._ended_ms = entry.time_ms
        return super().apply(command, entry)

    def query(self, query):
        return self._ended_ms if query == "ended" else super().query(query)

run(Quick())
"""


class Smtp(socketserver.StreamRequestHandler):
    """Accepts every mail."""

    mails: ClassVar[list[tuple[int, str, str]]] = []  # Seat, receiver and id.

    def handle(self) -> None:
        with contextlib.suppress(OSError):  # The sender was killed.
            self.wfile.write(b"220 ready\r\n")
            for line in self.rfile:
                verb = line[:4].upper()
                if verb == b"DATA":
                    self.wfile.write(b"354 continue\r\n")
                    self.receive()
                self.wfile.write(b"221 bye\r\n" if verb == b"QUIT" else b"250 ok\r\n")

    def receive(self) -> None:
        text = b""
        for line in self.rfile:
            if line == b".\r\n":
                mail = email.message_from_bytes(text)
                seat = int(mail["Subject"].split()[-1])
                self.mails.append((seat, mail["To"], mail["Message-ID"]))
                return
            text += line


class Cinema(Cluster):
    def __init__(self, given: argparse.Namespace, root: Path) -> None:
        super().__init__(given, root)
        self.web_port = given.port_base + 30
        self.sales: list[tuple[int, str]] = []
        self.statuses: list[int] = []
        self.taken: dict[str, str] = {}  # As a page shows it.
        self.freed_ms: dict[str, float] = {}  # When that page saw the end of a hold.
        shutil.copy(HELPER.with_name("cinema.py"), root)
        (root / "quick.py").write_text(PROGRAM)

    def start(self) -> None:
        flags = ["--detach", f"--port-base={self.given.port_base}"]
        if self.command("dev", *flags, "--", sys.executable, str(self.root / "quick.py")).wait():
            sys.exit("FAILED: the nodes do not start; see commands.log")

    def start_web(self, stack: contextlib.ExitStack) -> None:
        nodes = ",".join(f"127.0.0.1:{self.given.port_base + 10 * int(n) - 7}" for n in NODES)
        with (self.root / "web.log").open("w") as log:
            web = stack.enter_context(subprocess.Popen(
                [sys.executable, self.root / "cinema.py", "web"],
                stdout=subprocess.PIPE, stderr=log,
                env=os.environ | {"CLUSTER": nodes, "PORT": str(self.web_port)},
            ))
        stack.callback(web.kill)
        if not web.stdout or not web.stdout.readline():
            sys.exit("FAILED: the web service does not start; see web.log")
        threading.Thread(target=self.follow, daemon=True).start()

    def connect(self) -> "contextlib.closing[http.client.HTTPConnection]":
        connection = http.client.HTTPConnection("127.0.0.1", self.web_port, timeout=PATIENCE_S)
        return contextlib.closing(connection)

    def follow(self) -> None:
        with self.connect() as connection:
            connection.request("GET", "/events")
            for line in connection.getresponse():
                if line.startswith(b"data: "):
                    now_ms, taken = time.time() * 1000, json.loads(line[6:])["taken"]
                    self.freed_ms |= dict.fromkeys(self.taken.keys() - taken.keys(), now_ms)
                    self.taken = taken

    def put(self, command: str) -> bytes:
        """Returns nothing unless the command is known to be applied."""
        with self.connect() as connection:
            connection.request("PUT", "/", command)
            answer = connection.getresponse()
            self.statuses.append(answer.status)
            return answer.read() if answer.status == 200 else b""

    def shop(self, client: int, began: float) -> None:
        """All clients want the same few seats. Some buy at about the end of their hold."""
        for number in itertools.takewhile(lambda _: not self.ended.wait(0.02), itertools.count()):
            seat = 1000 + int((time.monotonic() - began) * SEATS_PER_SECOND) + random.randrange(30)
            who = f"{client}.{number}@example.org"
            if self.put(f"hold {seat} {who}"):
                self.ended.wait(random.choice([0, random.uniform(0.9, 1.1) * HOLD_MS / 1000]))
                if self.put(f"buy {seat} {who}"):
                    self.sales.append((seat, who))

    def leader(self) -> str:
        found: list[str] = []

        def has_leader() -> bool:
            found.extend(node for node in NODES if self.status(node).get("role") == "leader")
            return bool(found)

        until("a node leads", has_leader)
        return found[0]

    def time_hold(self, seat: int, kill: bool) -> tuple[float, float]:
        """Returns how late the hold ended, in the log and on a page, in milliseconds."""
        leader = self.leader()
        due_ms = int(self.put(f"hold {seat} {seat}@example.org"))
        if kill:
            until("the page shows the hold", lambda: str(seat) in self.taken | self.freed_ms)
            # The hold is to end while nobody leads.
            time.sleep(max(due_ms / 1000 - 0.1 - time.time(), 0))
            self.command("kill", leader).wait()
        until(f"the hold of seat {seat} ends", lambda: str(seat) in self.freed_ms)
        ended_ms = int(self.ask(self.leader(), "query", b"ended"))
        if ended_ms < due_ms:
            sys.exit(f"FAILED: the hold of seat {seat} ended early")
        since_ms = max([due_ms, *(at_ms for at_ms in self.elections_ms() if at_ms < ended_ms + 1)])
        if kill:
            self.command("start", leader).wait()
            self.heal()
        return ended_ms - since_ms, self.freed_ms[str(seat)] - since_ms

    def elections_ms(self) -> list[float]:
        logs = "".join(file.read_text() for file in self.root.glob("data/node*/log/raft.log"))
        times = re.findall(r"^(\S+)Z .* role changed role=Leader", logs, re.MULTILINE)
        return [datetime.fromisoformat(f"{text}+00:00").timestamp() * 1000 for text in times]


def time_holds(cinema: Cinema, what: str, seats: range, kill: bool) -> None:
    in_log, on_page = zip(*(cinema.time_hold(seat, kill) for seat in seats))
    print(f"{len(seats)} holds {what}, median and most:", end=" ")
    print(f"{statistics.median(in_log):.0f} and {max(in_log):.0f} ms late in the log,", end=" ")
    print(f"{statistics.median(on_page):.0f} and {max(on_page):.0f} ms on a page", flush=True)
    if max(in_log) > cinema.given.late_ms:
        sys.exit(f"FAILED: a hold ended more than {cinema.given.late_ms} ms late")


def sell(cinema: Cinema, seconds: float) -> None:
    began, kills = time.monotonic(), 0
    clients = [
        threading.Thread(target=cinema.shop, args=(n, began), daemon=True) for n in range(CLIENTS)
    ]
    for client in clients:
        client.start()
    while not kills or time.monotonic() < began + seconds:
        cinema.ended.wait(random.uniform(1, 3))
        cinema.command("kill", leader := cinema.leader()).wait()
        cinema.ended.wait(random.uniform(0, 2))
        cinema.command("start", leader).wait()
        cinema.heal()
        kills += 1
    cinema.ended.set()
    for client in clients:
        client.join()
    print(f"{kills} leaders killed; statuses: {dict(collections.Counter(cinema.statuses))}")


def check_sales(cinema: Cinema) -> None:
    until("the page shows no hold", lambda: "held" not in cinema.taken.values())
    until("the page shows the state", lambda: cinema.taken == json.loads(
        cinema.ask(cinema.leader(), "query", b"") or "{}").get("taken"))
    sold = {int(seat) for seat in cinema.taken}
    until("each sale is mailed", lambda: sold <= {mail[0] for mail in Smtp.mails.copy()})
    mails = Smtp.mails.copy()
    # A client may have no answer, but then its mail tells of the sale.
    sales = collections.Counter(seat for seat, _ in {*cinema.sales, *(it[:2] for it in mails)})
    twice, lost = [seat for seat, count in sales.items() if count > 1], sales.keys() - sold
    ids = {mail[2] for mail in mails}
    print(f"{len(sold)} seats sold, {len(twice)} of them twice, {len(lost)} sales lost;", end=" ")
    print(f"{len(mails)} mails with {len(ids)} different ids")
    if twice or lost or not sold or not len(sold) == len(ids) == len(set(mails)):
        sys.exit(f"FAILED: sold twice: {twice[:9]}; lost: {sorted(lost)[:9]}")

    def differ() -> bool:
        return "the copies differ" in (cinema.root / "commands.log").read_text()

    # A program that has just restarted has no checksum yet.
    until("all copies are compared", lambda: cinema.command("compare").wait() == 0 or differ())
    if differ():
        sys.exit("FAILED: the copies differ; see commands.log")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=60, help="how long the clients buy")
    parser.add_argument("--late-ms", type=int, default=100, help="limit for the end of a hold")
    parser.add_argument("--port-base", type=int, default=19200, help="the first of 32 ports")
    given, root = begin(parser, "cinema")
    cinema, holds = Cinema(given, root), 3 + int(given.seconds / 3)
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer.request_queue_size = 64
    smtp = socketserver.ThreadingTCPServer(("127.0.0.1", given.port_base + 31), Smtp)
    smtp.daemon_threads = True
    threading.Thread(target=smtp.serve_forever, daemon=True).start()
    os.environ["SMTP"] = f"127.0.0.1:{given.port_base + 31}"
    with contextlib.ExitStack() as stack:
        stack.callback(lambda: cinema.command("stop").wait())
        cinema.start()
        cinema.start_web(stack)
        time_holds(cinema, "on an idle cluster", range(1, 1 + min(holds, 400)), kill=False)
        time_holds(cinema, "across a failover", range(500, 500 + min(holds // 3, 400)), kill=True)
        sell(cinema, given.seconds)
        check_sales(cinema)
    shutil.rmtree(root)


if __name__ == "__main__":
    main()
