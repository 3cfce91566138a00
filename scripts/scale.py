#!/usr/bin/env python3
"""Measures how the cost of a put grows with voters, the size of values, and clients.

Each case gets a new cluster. All nodes and the load share the cores of this machine; fsync is on.
Prints tables in Markdown, after about three minutes. With --keys, fills one cluster instead.
"""

import argparse
import base64
import contextlib
import http.client
import json
import math
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

from mishaps import is_whole, until

ROOT = Path(__file__).resolve().parent.parent
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
BIN = Path(os.environ.get("BIN") or TARGET / "release").resolve()
KIB, MIB = 1 << 10, 1 << 20
MAX_VALUE_BYTES = 1016 * KIB
# Large values get fewer than 1,000 keys, because the load keeps all values in memory.
MAX_DATA_BYTES = 64 * MIB
KEYS_PER_ROW, KEYS_PER_REQUEST, CONCURRENT_REQUESTS = 1_000_000, 128, 8
# These colours can be read on white and on black.
GREY, BLUE, ORANGE = "#7d8590", "#2f81f7", "#d1690a"
PANEL_WIDTH, PANEL_HEIGHT, PANEL_GAP = 250, 120, 20


class Case(NamedTuple):
    voters: int = 3
    value_bytes: int = 256
    clients: int = 256


class Series(NamedTuple):
    name: str
    constants: str
    is_logarithmic: bool
    # For each case: the number that changes, and its label.
    points: list[tuple[int, str, Case]]


class Result(NamedTuple):
    per_s: float
    p50_ms: float
    p99_ms: float
    cpu_us: float
    memory_mib: float
    errors: int


SIZES = {1: "1 B", 256: "256 B", 4 * KIB: "4 KiB", 64 * KIB: "64 KiB", MAX_VALUE_BYTES: "1016 KiB"}
SERIES = (
    Series("voters", "256 clients, 256 B", False, [
        (n, str(n), Case(voters=n)) for n in (1, 3, 5, 7)
    ]),
    Series("value", "3 voters, 64 clients", True, [
        (n, label, Case(value_bytes=n, clients=64)) for n, label in SIZES.items()
    ]),
    Series("clients", "3 voters, 256 B", True, [
        (n, f"{n:,}", Case(clients=n)) for n in (1, 16, 64, 256, 1000, 5000)
    ]),
)


class Cluster:
    def __init__(self, root: Path, voters: int, port_base: int) -> None:
        self.root, self.data, self.voters, self.port_base = root, root / "data", voters, port_base
        self.ports = [port_base + 10 * node + 3 for node in range(voters)]

    def script(self, *words: str) -> None:
        variables = {
            "DATA_DIR": str(self.data),
            "PORT_BASE": str(self.port_base),
            "BIN": str(BIN),
            "RAFT_FLAGS": f"--target-voters={self.voters} {os.environ.get('RAFT_FLAGS', '')}",
        }
        output_of([ROOT / "scripts/cluster.sh", *words], os.environ | variables)

    @contextlib.contextmanager
    def running(self) -> Iterator["Cluster"]:
        try:
            # `outrigger dev` waits for at most five voters, so further nodes join afterwards.
            self.script("up", str(min(self.voters, 5)))
            for node in range(6, self.voters + 1):
                self.script("start", str(node))
            until(f"{self.voters} voters work", self.all_vote)
            yield self
        except BaseException:
            with contextlib.suppress(SystemExit):
                self.script("down")
            print(f"The logs stay in {self.data}", file=sys.stderr)
            raise
        self.script("down", "--wipe")
        # Pending writes must not slow down the next cluster.
        os.sync()

    def all_vote(self) -> bool:
        return all(is_whole(status_of(port), self.voters) for port in self.ports)

    def leader_port(self) -> int | None:
        return next((it for it in self.ports if status_of(it).get("role") == "leader"), None)

    def term(self) -> int:
        return max(int(status_of(port).get("term", 0)) for port in self.ports)

    def stats(self) -> list[list[str]]:
        """Returns /proc/PID/stat of the three processes of each node, from its third field on."""
        names = ("raft", "state-machine", "member")
        files = [file for name in names for file in self.data.glob(f"node*/run/{name}.pid")]
        if len(files) != len(names) * self.voters:
            sys.exit("FAILED: a process of the cluster has ended")
        stats = [Path(f"/proc/{file.read_text().split()[0]}/stat").read_text() for file in files]
        return [stat.rpartition(")")[2].split() for stat in stats]

    def cpu_s(self) -> float:
        return sum(int(it[11]) + int(it[12]) for it in self.stats()) / os.sysconf("SC_CLK_TCK")

    def memory_mib(self) -> float:
        return sum(int(it[21]) for it in self.stats()) * os.sysconf("SC_PAGE_SIZE") / MIB

    def disk_mib(self) -> float:
        blocks = 0
        for directory, _, names in os.walk(self.data):
            for name in names:
                with contextlib.suppress(FileNotFoundError):
                    blocks += Path(directory, name).lstat().st_blocks
        return blocks * 512 / MIB


def output_of(command: list[str | Path], variables: dict[str, str] | None = None) -> str:
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"FAILED: {' '.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout


def connect(port: int) -> http.client.HTTPConnection:
    return http.client.HTTPConnection("127.0.0.1", port, timeout=15)


def status_of(port: int) -> dict[str, Any]:
    """Returns nothing after a failure."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        connection = connect(port)
        with contextlib.closing(connection):
            connection.request("GET", "/v1/status")
            return dict(json.load(connection.getresponse()))
    return {}


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def print_head(title: str, *columns: str) -> None:
    print(f"\n{title}\n")
    print_row(*columns)
    print("|---:" * len(columns) + "|")


def measure(cluster: Cluster, case: Case, seconds: int) -> Result:
    before_s = cluster.cpu_s()
    report = json.loads(output_of([
        cluster.root / "raft-client", "--output=json", "bench",
        f"--endpoints-file={cluster.data / 'endpoints'}", f"--clients={case.clients}",
        f"--value-bytes={case.value_bytes}", "--warm-up-s=1", f"--duration-s={seconds}",
        f"--key-count={min(1000, MAX_DATA_BYTES // case.value_bytes)}",
    ]))
    cpu_us = (cluster.cpu_s() - before_s) * 1e6 / report["total_operations"]
    puts = report["puts"]
    p50_ms, p99_ms, memory_mib = puts["p50_us"] / 1000, puts["p99_us"] / 1000, cluster.memory_mib()
    until(f"all {case.voters} nodes are still voters", cluster.all_vote)
    return Result(puts["per_s"], p50_ms, p99_ms, cpu_us, memory_mib, report["error_count"])


def measure_series(given: argparse.Namespace, root: Path) -> dict[Case, Result]:
    print(f"{given.seconds} s for each case. CPU and memory: all server processes together.")
    results: dict[Case, Result] = {}
    for series in SERIES:
        if given.only not in (None, series.name):
            continue
        columns = ("puts/s", "p50 ms", "p99 ms", "CPU µs per put", "memory MiB", "failed puts")
        print_head(f"{series.constants}:", series.name, *columns)
        for _, label, case in series.points:
            if case not in results:
                with Cluster(root, case.voters, given.port_base).running() as cluster:
                    results[case] = measure(cluster, case, given.seconds)
            forms = (",.0f", ",.2f", ",.2f", ",.1f", ",.0f", ",")
            print_row(label, *map(format, results[case], forms))
    return results


def text(x: float, y: float, words: str, style: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}"{style}>{words}</text>'


def short(number: float) -> str:
    rounded = float(f"{number:.3g}")
    return f"{rounded / 1000:g}k" if rounded >= 1000 else f"{rounded:g}"


def positions(series: Series, left: int) -> list[float]:
    numbers = [math.log(n) if series.is_logarithmic else n for n, _, _ in series.points]
    step = (PANEL_WIDTH - 44) / (numbers[-1] - numbers[0])
    return [left + 22 + (number - numbers[0]) * step for number in numbers]


def curves(
    panels: dict[int, Series], values: dict[Case, float], name: str, colour: str, top: int
) -> Iterator[str]:
    """Draws one quantity in all panels, on one logarithmic axis."""
    low = math.floor(math.log10(min(values.values())))
    high = math.floor(math.log10(max(values.values()))) + 1

    def y_of(value: float) -> float:
        return top + PANEL_HEIGHT * (high - math.log10(value)) / (high - low)

    yield text(4, top - 18, name, f' fill="{colour}" text-anchor="start" font-weight="bold"')
    for value in (10.0**power for power in range(low, high + 1)):
        lines = "".join(f"M{left} {y_of(value):.0f}h{PANEL_WIDTH}" for left in panels)
        yield f'<path d="{lines}" stroke="{GREY}" opacity=".35"/>'
        yield text(min(panels) - 6, y_of(value) + 4, short(value), ' text-anchor="end"')
    for left, series in panels.items():
        points = list(zip(positions(series, left), (values[it] for _, _, it in series.points)))
        line = " ".join(f"{x:.0f},{y_of(value):.0f}" for x, value in points)
        yield f'<polyline points="{line}" fill="none" stroke="{colour}" stroke-width="2"/>'
        for x, value in points:
            yield f'<circle cx="{x:.0f}" cy="{y_of(value):.0f}" r="3" fill="{colour}"/>'
            yield text(x, y_of(value) - 9, short(value), f' fill="{colour}"')


def plot(results: dict[Case, Result]) -> str:
    """Returns an SVG with a panel for each series: the rate above, the cost below."""
    shown = [it for it in SERIES if all(case in results for _, _, case in it.points)]
    panels = {46 + (PANEL_WIDTH + PANEL_GAP) * n: series for n, series in enumerate(shown)}
    rates = {case: result.per_s for case, result in results.items()}
    costs = {case: result.cpu_us for case, result in results.items()}
    width, bottom = max(panels) + PANEL_WIDTH + 8, 2 * PANEL_HEIGHT + 84
    parts = [
        *curves(panels, rates, "puts per second", BLUE, 34),
        *curves(panels, costs, "server CPU per put, µs", ORANGE, bottom - PANEL_HEIGHT),
    ]
    for left, series in panels.items():
        for x, (_, label, _) in zip(positions(series, left), series.points):
            parts.append(text(x, bottom + 16, label.replace(" ", "").replace("iB", "")))
        title = f'<tspan font-weight="bold">{series.name}</tspan> ({series.constants})'
        parts.append(text(left + PANEL_WIDTH / 2, bottom + 36, title))
    return "\n".join([
        (
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{bottom + 46}"'
            f' viewBox="0 0 {width} {bottom + 46}" font-family="sans-serif" font-size="11"'
            f' text-anchor="middle" fill="{GREY}">'
        ),
        "<title>Rate and cost of puts, by voters, size of the value, and clients</title>",
        *parts,
        "</svg>\n",
    ])


def transaction(numbers: range) -> bytes:
    """Returns puts with keys of 24 bytes, and values of 100 bytes that compress little."""
    values = base64.b64encode(random.randbytes(75 * len(numbers)))
    # An odd factor scatters the numbers, and keeps them different.
    return b"[%b]" % b",".join([
        b'{"op":"put","key":"scatter/%016x","value":"%b"}'
        % (number * 0x9E3779B97F4A7C15 % 2**64, values[100 * n : 100 * n + 100])
        for n, number in enumerate(numbers)
    ])


class Writer(threading.local):
    """Each thread has its own connection to the leader."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.connection: http.client.HTTPConnection | None = None

    def write(self, numbers: range) -> float:
        """Returns the seconds until the keys were written, with all attempts."""
        body, began = transaction(numbers), time.monotonic()
        until("a transaction is applied", lambda: self.attempt(body))
        return time.monotonic() - began

    def attempt(self, body: bytes) -> bool:
        if not self.connection:
            if not (port := self.cluster.leader_port()):
                return False
            self.connection = connect(port)
        with contextlib.suppress(OSError, http.client.HTTPException):
            self.connection.request("POST", "/v1/kv", body, {"Outrigger-Forward": "no"})
            answer = self.connection.getresponse()
            detail = answer.read()
            if answer.status == 200:
                return True
            if answer.status not in (202, 421, 503, 504):
                sys.exit(f"FAILED: a transaction got {answer.status}: {detail.decode()}")
        self.connection.close()
        self.connection = None
        return False


def fill(cluster: Cluster, keys: int) -> None:
    print_head(
        f"3 voters; keys of 24 B in a scattered order, values of 100 B; {KEYS_PER_REQUEST} puts in"
        f" a request, {CONCURRENT_REQUESTS} requests at a time.\nMemory and disk: all nodes"
        " together. Each new term counts as a leader change.",
        "keys", "keys/s", "slowest request ms", "memory MiB", "disk MiB", "leader changes",
    )
    writer, term = Writer(cluster), cluster.term()
    with ThreadPoolExecutor(CONCURRENT_REQUESTS) as threads:
        for first in range(0, keys, KEYS_PER_ROW):
            row, began = range(first, min(first + KEYS_PER_ROW, keys)), time.monotonic()
            requests = (row[n : n + KEYS_PER_REQUEST] for n in range(0, len(row), KEYS_PER_REQUEST))
            slowest_ms = 1000 * max(threads.map(writer.write, requests))
            per_s = len(row) / (time.monotonic() - began)
            before, term = term, cluster.term()
            memory_mib, disk_mib = cluster.memory_mib(), cluster.disk_mib()
            figures = (row.stop, per_s, slowest_ms, memory_mib, disk_mib, term - before)
            print_row(*(f"{figure:,.0f}" for figure in figures))


def main() -> None:
    epilog = "The variable BIN names the directory of the built `outrigger`, and skips the build."
    parser = argparse.ArgumentParser(description=__doc__, epilog=epilog)
    parser.add_argument("--plot", type=Path, metavar="FILE", help="write a plot, as SVG")
    parser.add_argument("--seconds", type=int, default=8, help="for a case, after 1 s of warm-up")
    parser.add_argument("--only", choices=[it.name for it in SERIES], help="measure one table")
    parser.add_argument("--keys", type=int, help="write this many keys; a row for each million")
    parser.add_argument("--port-base", type=int, default=22600, help="the first of 70 ports")
    given = parser.parse_args()
    if given.seconds < 1 or (given.keys is not None and given.keys < 1):
        parser.error("--seconds and --keys must be at least 1")
    if given.keys and (given.plot or given.only):
        parser.error("--keys cannot be used with --plot or --only")
    if given.plot and not given.plot.parent.is_dir():
        parser.error(f"the directory {given.plot.parent} does not exist")
    build = ["cargo", "build", "--release", "--locked", "-p", "outrigger"]
    if not os.environ.get("BIN") and subprocess.call(build, cwd=ROOT):
        sys.exit("FAILED: the build")
    if not shutil.which(BIN / "outrigger"):
        parser.error(f"{BIN / 'outrigger'} does not exist")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    # Not in /tmp, which may be in memory.
    (ROOT / "target").mkdir(exist_ok=True)
    root = Path(tempfile.mkdtemp(prefix="scale-", dir=ROOT / "target"))
    (root / "raft-client").symlink_to(BIN / "outrigger")
    if given.keys:
        with Cluster(root, 3, given.port_base).running() as cluster:
            fill(cluster, given.keys)
    else:
        results = measure_series(given, root)
        if given.plot:
            given.plot.write_text(plot(results), encoding="utf-8")
    shutil.rmtree(root)


if __name__ == "__main__":
    main()
