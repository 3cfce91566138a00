#!/usr/bin/env python3
"""Measures how the cost of a put grows with voters, the size of values, and clients.

Each case gets a new cluster. All nodes and the load share the cores of this machine; fsync is on.
Prints tables in Markdown, after about three minutes. With --keys, fills one cluster instead.
"""

import argparse
import base64
import contextlib
import json
import math
import os
import random
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from harness.cluster import Cluster
from harness.run import REPOSITORY, Run, fail, running, until
from harness.web import Connection

TARGET = REPOSITORY / os.environ.get("CARGO_TARGET_DIR", "target")
BIN = Path(os.environ.get("BIN") or TARGET / "dist").resolve()
KIB, MIB = 1 << 10, 1 << 20
LARGE_VALUE_BYTES = 1016 * KIB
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


SIZES = {1: "1 B", 256: "256 B", 4 * KIB: "4 KiB", 64 * KIB: "64 KiB", LARGE_VALUE_BYTES: "1016 KiB"}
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


@contextlib.contextmanager
def new_cluster(run: Run, voters: int) -> Iterator[Cluster]:
    cluster = Cluster(run, voters, dev="data")
    variables = os.environ | {
        "DATA_DIR": str(cluster.dev),
        "PORT_BASE": str(run.port_base),
        "BIN": str(BIN),
        "RAFT_FLAGS": f"--target-voters={voters} {os.environ.get('RAFT_FLAGS', '')}",
    }
    script = REPOSITORY / "scripts/cluster.sh"
    # `outrigger dev` waits for at most five voters, so further nodes join afterwards.
    output_of([script, "up", str(min(voters, 5))], variables)
    for node in range(6, voters + 1):
        output_of([script, "start", str(node)], variables)
    cluster.heal()
    yield cluster
    output_of([script, "down", "--wipe"], variables)
    # Pending writes must not slow down the next cluster.
    os.sync()


def stats(cluster: Cluster) -> list[list[str]]:
    """Returns /proc/PID/stat of the three processes of each node, from its third field on."""
    names = ("raft", "state-machine", "member")
    files = [node.data / f"run/{name}.pid" for name in names for node in cluster.nodes]
    if not all(map(Path.exists, files)):
        fail("a process of the cluster has ended")
    lines = [Path(f"/proc/{file.read_text().split()[0]}/stat").read_text() for file in files]
    return [line.rpartition(")")[2].split() for line in lines]


def cpu_s(cluster: Cluster) -> float:
    return sum(int(it[11]) + int(it[12]) for it in stats(cluster)) / os.sysconf("SC_CLK_TCK")


def memory_mib(cluster: Cluster) -> float:
    return sum(int(it[21]) for it in stats(cluster)) * os.sysconf("SC_PAGE_SIZE") / MIB


def disk_mib(cluster: Cluster) -> float:
    blocks = 0
    for directory, _, names in os.walk(cluster.run.root / "data"):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                blocks += Path(directory, name).lstat().st_blocks
    return blocks * 512 / MIB


def output_of(command: list[str | Path], variables: dict[str, str] | None = None) -> str:
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    if done.returncode:
        fail(f"{' '.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def print_head(title: str, *columns: str) -> None:
    print(f"\n{title}\n")
    print_row(*columns)
    print("|---:" * len(columns) + "|")


def measure(cluster: Cluster, case: Case, seconds: int) -> Result:
    before_s = cpu_s(cluster)
    report = json.loads(output_of([
        cluster.run.root / "raft-client", "--output=json", "bench",
        f"--endpoints-file={cluster.run.root / 'data/endpoints'}", f"--clients={case.clients}",
        f"--value-bytes={case.value_bytes}", "--warm-up-s=1", f"--duration-s={seconds}",
        f"--key-count={min(1000, MAX_DATA_BYTES // case.value_bytes)}",
    ]))
    cpu_us = (cpu_s(cluster) - before_s) * 1e6 / report["total_operations"]
    puts = report["puts"]
    p50_ms, p99_ms, memory = puts["p50_us"] / 1000, puts["p99_us"] / 1000, memory_mib(cluster)
    cluster.heal()  # All nodes must still be voters.
    return Result(puts["per_s"], p50_ms, p99_ms, cpu_us, memory, report["error_count"])


def measure_series(run: Run) -> dict[Case, Result]:
    given = run.given
    print(f"{given.seconds} s for each case. CPU and memory: all server processes together.")
    results: dict[Case, Result] = {}
    for series in SERIES:
        if given.only not in (None, series.name):
            continue
        columns = ("puts/s", "p50 ms", "p99 ms", "CPU µs per put", "memory MiB", "failed puts")
        print_head(f"{series.constants}:", series.name, *columns)
        for _, label, case in series.points:
            if case not in results:
                with new_cluster(run, case.voters) as cluster:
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
        self.connection: Connection | None = None

    def write(self, numbers: range) -> float:
        """Returns the seconds until the keys were written, with all attempts."""
        body, began = transaction(numbers), time.monotonic()
        until("a transaction is applied", lambda: self.attempt(body))
        return time.monotonic() - began

    def attempt(self, body: bytes) -> bool:
        if not self.connection:
            self.connection = self.cluster.leader().connect(15)
        status, detail = self.connection.ask("POST", "/v1/kv", body, {"Outrigger-Forward": "no"})
        if status == 200:
            return True
        if status not in (0, 421, 503, 504):
            fail(f"a transaction got {status}: {detail.decode()}")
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
            memory, disk = memory_mib(cluster), disk_mib(cluster)
            figures = (row.stop, per_s, slowest_ms, memory, disk, term - before)
            print_row(*(f"{figure:,.0f}" for figure in figures))


def main() -> None:
    epilog = "The variable BIN names the directory of the built `outrigger`, and skips the build."
    parser = argparse.ArgumentParser(description=__doc__, epilog=epilog)
    parser.add_argument("--plot", type=Path, metavar="FILE", help="write a plot, as SVG")
    parser.add_argument("--seconds", type=int, default=8, help="for a case, after 1 s of warm-up")
    parser.add_argument("--only", choices=[it.name for it in SERIES], help="measure one table")
    parser.add_argument("--keys", type=int, help="write this many keys; a row for each million")
    parser.add_argument("--port-base", type=int, help="the first of 70 ports [free ones]")
    given = parser.parse_args()
    if given.seconds < 1 or (given.keys is not None and given.keys < 1):
        parser.error("--seconds and --keys must be at least 1")
    if given.keys and (given.plot or given.only):
        parser.error("--keys cannot be used with --plot or --only")
    if given.plot and not given.plot.parent.is_dir():
        parser.error(f"the directory {given.plot.parent} does not exist")
    build = ["cargo", "build", "--profile", "dist", "--locked", "-p", "outrigger"]
    if not os.environ.get("BIN") and subprocess.call(build, cwd=REPOSITORY):
        fail("the build")
    if not shutil.which(BIN / "outrigger"):
        parser.error(f"{BIN / 'outrigger'} does not exist")
    given.outrigger = str(BIN / "outrigger")
    # Not in /tmp, which may be in memory.
    (REPOSITORY / "target").mkdir(exist_ok=True)
    root = Path(tempfile.mkdtemp(prefix="scale-", dir=REPOSITORY / "target"))
    (root / "raft-client").symlink_to(given.outrigger)
    with running(given, root) as run:
        if given.keys:
            with new_cluster(run, 3) as cluster:
                fill(cluster, given.keys)
        else:
            results = measure_series(run)
            if given.plot:
                given.plot.write_text(plot(results), encoding="utf-8")


if __name__ == "__main__":
    main()
