#!/usr/bin/env python3
"""The cinema runs on three nodes, with its web service and 16 clients, while leaders are killed.

Fails if a seat is sold twice, if a sale is not mailed, or if a hold ends early or late. Holds are
timed on the idle cluster, some of them across a failover.
"""

import argparse
import collections
import contextlib
import email
import json
import os
import random
import re
import shutil
import socketserver
import statistics
import sys
import time
from datetime import datetime
from typing import ClassVar

from harness.cluster import Cluster
from harness.load import turns
from harness.node import HTTP
from harness.run import PATIENCE_S, REPOSITORY, Run, begin, fail, until
from harness.web import Connection, listens

CLIENTS = 16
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


class Cinema:
    def __init__(self, run: Run) -> None:
        self.run, self.cluster, self.web_port = run, Cluster(run, dev="data"), run.port_base + 30
        self.sales: list[tuple[int, str]] = []
        self.statuses: list[int] = []
        self.taken: dict[str, str] = {}  # As a page shows it.
        self.freed_ms: dict[str, float] = {}  # When that page saw the end of a hold.
        shutil.copy(REPOSITORY / "examples/python/cinema.py", run.root)
        os.environ["SMTP"] = f"127.0.0.1:{run.serve(Smtp)}"
        self.cluster.start(*run.save_program("quick.py", PROGRAM))
        run.start_server(
            "web", [sys.executable, "cinema.py", "web"], lambda: listens(self.web_port),
            CLUSTER=",".join(f"127.0.0.1:{node.port + HTTP}" for node in self.cluster.nodes),
            PORT=str(self.web_port),
        )
        self.is_following = False
        run.thread(self.follow)
        until("the page shows the seats", lambda: self.is_following)

    def follow(self) -> None:
        with contextlib.closing(Connection(self.web_port, PATIENCE_S)) as connection:
            connection.request("GET", "/events")
            for line in connection.getresponse():
                if line.startswith(b"data: "):
                    now_ms, taken = time.time() * 1000, json.loads(line[6:])["taken"]
                    self.freed_ms |= dict.fromkeys(self.taken.keys() - taken.keys(), now_ms)
                    self.taken, self.is_following = taken, True

    def put(self, command: str) -> bytes:
        """Returns nothing unless the command is known to be applied."""
        status, answer = Connection(self.web_port, PATIENCE_S).ask_once("PUT", "/", command)
        self.statuses.append(status)
        return answer if status == 200 else b""

    def shop(self, client: int, began: float) -> None:
        """All clients want the same few seats. Some buy at about the end of their hold."""
        for number in turns(self.run, 0.02):
            seat = 1000 + int((time.monotonic() - began) * SEATS_PER_SECOND) + random.randrange(30)
            who = f"{client}.{number}@example.org"
            if self.put(f"hold {seat} {who}"):
                time.sleep(random.choice([0, random.uniform(0.9, 1.1) * HOLD_MS / 1000]))
                if self.put(f"buy {seat} {who}"):
                    self.sales.append((seat, who))

    def hold(self, seat: int) -> int | None:
        """Returns when the hold is due, once the page shows it. A busy machine can miss a hold."""
        def is_shown() -> bool:
            return str(seat) in self.taken or str(seat) in self.freed_ms

        due_ms = int(self.put(f"hold {seat} {seat}@example.org") or fail(f"no hold of seat {seat}"))
        until("the page shows the hold", lambda: is_shown() or time.time() > due_ms / 1000 + 5)
        if not is_shown():
            print(f"the page has missed the hold of seat {seat}", flush=True)
        return due_ms if is_shown() else None

    def time_hold(self, seat: int, kill: bool) -> tuple[float, float]:
        """Returns how late the hold ended, in the log and on a page, in milliseconds."""
        cluster, leader = self.cluster, self.cluster.leader()
        due_ms = self.hold(seat) or self.hold(seat) or fail("the page misses holds")
        if kill:
            # The hold is to end while nobody leads.
            time.sleep(max(due_ms / 1000 - 0.1 - time.time(), 0))
            cluster.command("kill", leader.name)
        until(f"the hold of seat {seat} ends", lambda: str(seat) in self.freed_ms)
        ended_ms = int(until("an answer", lambda: cluster.leader().post("query", "ended")))
        if ended_ms < due_ms:
            fail(f"the hold of seat {seat} ended early")
        since_ms = max([due_ms, *(at_ms for at_ms in self.elections_ms() if at_ms < ended_ms + 1)])
        if kill:
            cluster.command("start", leader.name)
            cluster.heal()
        return ended_ms - since_ms, self.freed_ms[str(seat)] - since_ms

    def elections_ms(self) -> list[float]:
        logs = "".join((node.data / "log/raft.log").read_text() for node in self.cluster.nodes)
        times = re.findall(r"^(\S+)Z .* role changed role=Leader", logs, re.MULTILINE)
        return [datetime.fromisoformat(f"{text}+00:00").timestamp() * 1000 for text in times]


def time_holds(cinema: Cinema, what: str, seats: range, kill: bool) -> None:
    in_log, on_page = zip(*(cinema.time_hold(seat, kill) for seat in seats))
    print(f"{len(seats)} holds {what}, median and most:", end=" ")
    print(f"{statistics.median(in_log):.0f} and {max(in_log):.0f} ms late in the log,", end=" ")
    print(f"{statistics.median(on_page):.0f} and {max(on_page):.0f} ms on a page", flush=True)
    if max(in_log) > cinema.run.given.late_ms:
        fail(f"a hold ended more than {cinema.run.given.late_ms} ms late")


def sell(cinema: Cinema, seconds: float) -> None:
    began, kills, cluster = time.monotonic(), 0, cinema.cluster
    clients = [cinema.run.thread(cinema.shop, client, began) for client in range(CLIENTS)]
    while not kills or time.monotonic() < began + seconds:
        time.sleep(random.uniform(1, 3))
        cluster.command("kill", leader := cluster.leader().name)
        time.sleep(random.uniform(0, 2))
        cluster.command("start", leader)
        cluster.heal()
        kills += 1
    until("a seat is sold", lambda: cinema.sales)
    cinema.run.ended.set()
    for client in clients:
        client.join()
    print(f"{kills} leaders killed; statuses: {dict(collections.Counter(cinema.statuses))}")


def check_sales(cinema: Cinema) -> None:
    until("the page shows no hold", lambda: "held" not in cinema.taken.values())
    until("the page shows the state", lambda: cinema.taken == json.loads(
        cinema.cluster.leader().post("query") or "{}").get("taken"))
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
        fail(f"sold twice: {twice[:9]}; lost: {sorted(lost)[:9]}")

    def differ() -> bool:
        return "the copies differ" in (cinema.run.root / "commands.log").read_text()

    # A program that has just restarted has no checksum yet.
    until("a comparison", lambda: cinema.cluster.command("compare").returncode == 0 or differ())
    if differ():
        fail("the copies differ; see commands.log")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=60, help="how long the clients buy")
    parser.add_argument("--late-ms", type=int, default=100, help="limit for the end of a hold")
    with begin(parser, "cinema") as run:
        cinema, holds = Cinema(run), 3 + int(run.given.seconds / 3)
        time_holds(cinema, "on an idle cluster", range(1, 1 + min(holds, 400)), kill=False)
        time_holds(cinema, "across a failover", range(500, 500 + min(holds // 3, 400)), kill=True)
        sell(cinema, run.given.seconds)
        check_sales(cinema)


if __name__ == "__main__":
    main()
