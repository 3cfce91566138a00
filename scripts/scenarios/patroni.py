#!/usr/bin/env python3
"""Three machines run a store, Patroni and PostgreSQL among kills, pauses and partitions.

Clients write to all three PostgreSQLs. Fails if two of them take writes at the same time, or if the
cluster does not heal. Prints how long no write succeeded, by kind of fault.

With any store, PostgreSQL stays a primary while its Patroni hangs or is dead. So each machine has a
watchdog, as Patroni recommends: it kills all processes 5 s before the leader key can expire. Like
one in hardware, it also runs while the machine is paused.

Needs root, iproute2, iptables, PostgreSQL, and a Patroni that the user postgres can run.
"""

import argparse
import collections
import contextlib
import itertools
import os
import random
import shutil
import socket
import statistics
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

from harness.run import begin, fail, until
from patroni_machine import ADDRESSES, TTL_S, USER, Machine, enter_namespace, run

LONG_S = TTL_S + 10
# On a busy machine, crash recovery and pg_rewind take minutes.
HEAL_S = 300
PARTS = ["store", "Patroni", "PostgreSQL", "machine"]
OF_ONE_MACHINE = [
    *itertools.product(["kill", "pause"], PARTS),
    ("cut off", "store"),
    ("cut off", "machine"),
]
KINDS = [*OF_ONE_MACHINE, ("kill all", "store")]
BETWEEN_STORES = ["-p udp", "-p tcp -m multiport --ports 2380,6004"]
# Each promotion begins a timeline. Its number is the beginning of the names of WAL files.
WRITE = """CREATE TABLE IF NOT EXISTS writes (at timestamp);
INSERT INTO writes VALUES (now()) RETURNING left(pg_walfile_name(pg_current_wal_lsn()), 8)"""


class Write(NamedTuple):
    acknowledged: float
    sent: float
    primary: str  # The machine and its timeline.


class Fault(NamedTuple):
    action: str
    part: str
    hits_leader: bool  # That of the store for a fault of the store, otherwise the primary.
    seconds: float

    def row(self) -> str:
        if not self.hits_leader:
            return "any fault of a replica or follower"
        return f"{self.action} {self.part}" if self.seconds == LONG_S else "any shorter fault"


def exchange(server: socket.socket, kind: bytes, body: bytes) -> str:
    """Sends a message of PostgreSQL's protocol. Returns the only value in the answer."""
    server.sendall(kind + struct.pack("!I", len(body) + 4) + body)
    messages: dict[bytes, bytes] = {}
    with server.makefile("rb") as answer:
        while b"Z" not in messages:  # Ready for the next query.
            kind, length = struct.unpack("!cI", answer.read(5))
            messages[kind] = answer.read(length - 4)
    return "" if b"E" in messages else messages.get(b"D", b"")[6:].decode()


def start_etcd(machines: list[Machine], program: str) -> None:
    peers = ",".join(f"{machine.name}=http://{machine.address}:2380" for machine in machines)
    for machine in machines:
        flags = f"--name {machine.name} --data-dir store --initial-cluster {peers}"
        for flag in ("listen-client", "advertise-client", "listen-peer", "initial-advertise-peer"):
            flags += f" --{flag}-urls http://{machine.address}:{2380 if 'peer' in flag else 2379}"
        machine.commands["store"] = [program, *flags.split()]
        machine.start()


def start_outrigger(machines: list[Machine], program: str) -> None:
    first = machines[0]
    for machine in machines:
        flags = f"node store --etcd --name {machine.name} --bind {machine.address}"
        machine.commands["store"] = [program, *flags.split(), "--raft-flags=--client-auth none"]
    subprocess.check_call([program, "new-cluster", first.disk / "store"])
    first.start()
    until("the first node is ready", first.store_works)
    command = f"--data {first.disk / 'store'} token join --ttl-s 999999".split()
    inside = ["ip", "netns", "exec", first.name, program, *command]
    token = subprocess.check_output(inside, text=True).strip()
    for machine in machines:
        machine.commands["store"] += ["--join-token", token, "--join", ",".join(machine.others)]
        machine.start()
    until("three nodes vote", lambda: len(first.ask(6003, "/v1/status").get("voters", [])) == 3)


class Database:
    """The three PostgreSQLs, and what their clients saw."""

    def __init__(self, machines: list[Machine]) -> None:
        self.machines = machines
        self.writes: list[Write] = []
        self.outages_s = collections.defaultdict[str, list[float]](list)
        for machine in machines:
            threading.Thread(target=self.write, args=(machine,), daemon=True).start()
        self.heal()

    def write(self, machine: Machine) -> None:
        login = struct.pack("!HH", 3, 0) + f"user\0{USER}\0\0".encode()
        while True:
            time.sleep(0.1)
            with (contextlib.suppress(OSError, struct.error),
                  socket.create_connection((machine.address, 5432), 1) as server):
                exchange(server, b"", login)
                while True:
                    sent = time.monotonic()
                    if timeline := exchange(server, b"Q", f"{WRITE}\0".encode()):
                        primary = f"{machine.name} on timeline {int(timeline, 16)}"
                        self.writes.append(Write(time.monotonic(), sent, primary))
                    time.sleep(0.05)

    def heal(self) -> None:
        began = time.monotonic()
        while not self.is_whole(began):
            if time.monotonic() > began + HEAL_S:
                fail(f"not within {HEAL_S} s: three stores, a primary, two replicas")
            for machine in self.machines:
                machine.start()
            time.sleep(1)  # The questions are expensive for Patroni.

    def is_whole(self, since: float) -> bool:
        return (
            any(write.sent > since for write in self.writes[-1:])
            and all(machine.store_works() for machine in self.machines)
            and sum(machine.is_primary() for machine in self.machines) == 1
            and sum(machine.is_streaming() for machine in self.machines) == 2
        )

    def victim(self, fault: Fault) -> Machine:
        leads = Machine.store_leads if fault.part == "store" else Machine.is_primary
        return max(self.machines, key=lambda machine: leads(machine) == fault.hits_leader)

    @contextlib.contextmanager
    def suffering(self, fault: Fault, machine: Machine) -> Iterator[None]:
        if fault.action == "pause":
            with machine.paused(fault.part):
                yield
        elif fault.action == "cut off":  # The clients still reach the machine.
            with machine.cut_off(*(BETWEEN_STORES if fault.part == "store" else [""])):
                yield
        elif fault.part == "machine":  # Without power, it does not even close its connections.
            run(f"ip link set {machine.name} down")
            machine.kill("machine")
            yield
            run(f"ip link set {machine.name} up")
        else:
            for each in self.machines if fault.action == "kill all" else [machine]:
                each.kill(fault.part)
            yield

    def suffer(self, fault: Fault) -> str:
        machine, first = self.victim(fault), len(self.writes) - 1
        # If the leader of the store goes too, all leases get their full time again.
        where = machine.name + (", leader of the store" if machine.store_leads() else "")
        with self.suffering(fault, machine):
            time.sleep(fault.seconds)
        self.heal()
        writes = sorted(self.writes[first:])
        outage_s = max(b.acknowledged - a.acknowledged for a, b in itertools.pairwise(writes))
        self.outages_s[fault.row()].append(outage_s)
        what = f"{fault.action} {fault.part} ({where}) for {fault.seconds:.0f} s"
        return f"{what}: {outage_s:.1f} s without writes, then {writes[-1].primary}"

    def report(self) -> bool:
        """Returns whether each primary had ended before the next one began."""
        print(f"{'seconds without writes':36} faults  median     max")
        for row, times in sorted(self.outages_s.items()):
            print(f"{row:36} {len(times):6} {statistics.median(times):7.1f} {max(times):7.1f}")
        # A primary surely took writes from its first answer to the last request that it accepted.
        began: dict[str, float] = {}
        ended: dict[str, float] = {}
        for write in sorted(self.writes):
            began.setdefault(write.primary, write.acknowledged)
            ended[write.primary] = write.sent
        overlaps = [(a, b) for a, b in itertools.combinations(began, 2) if ended[a] > began[b]]
        for old, new in overlaps:
            print(f"{old} still took writes {ended[old] - began[new]:.1f} s after {new} began")
        faults = sum(map(len, self.outages_s.values()))
        resets = sum(machine.resets for machine in self.machines)
        print(f"{faults} faults, {resets} resets by a watchdog, {len(self.writes)} writes")
        print(f"{len(began)} primaries, {len(overlaps)} times two at once")
        return not overlaps


def plan() -> Iterator[Fault]:
    """In each round, every kind hits a leader for longer than the ttl. Six more are drawn."""
    while True:
        faults = [Fault(*kind, True, LONG_S) for kind in KINDS]
        for hits_leader, kinds in ((True, KINDS), (False, OF_ONE_MACHINE)):
            for kind in random.sample(kinds, 3):
                faults.append(Fault(*kind, hits_leader, random.uniform(1, TTL_S + 2)))
        yield from random.sample(faults, len(faults))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", type=float, help="duration; a round of all faults takes 600")
    parser.add_argument("--patroni", default="patroni", help="the program")
    parser.add_argument("--etcd", metavar="FILE", help="run this etcd as the store, to compare")
    parser.add_argument("--no-watchdog", action="store_true", help="the check must then fail")
    if os.geteuid() != 0:
        parser.error("network namespaces need root")
    enter_namespace()

    def find(program: str) -> str:
        return os.path.abspath(shutil.which(program) or parser.error(f"{program} does not exist"))

    with begin(parser, "patroni") as this:
        given = this.given
        patroni, store = find(given.patroni), find(given.etcd or given.outrigger)
        this.root.chmod(0o755)
        machines = [Machine(this.root, address) for address in ADDRESSES]
        (start_etcd if given.etcd else start_outrigger)(machines, store)
        for machine in machines:
            machine.install_patroni(patroni, not given.no_watchdog)
        database, faults, began = Database(machines), plan(), time.monotonic()
        try:
            while (now := time.monotonic() - began) < given.seconds:
                print(f"{now:4.0f} s  {database.suffer(next(faults))}", flush=True)
        finally:
            is_safe = database.report()
        if not is_safe:
            fail("two primaries at once")
        for machine in machines:
            machine.kill("machine")


if __name__ == "__main__":
    main()
