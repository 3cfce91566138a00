#!/usr/bin/env python3
"""Tests packaging/alerts.yml with promtool, and with a real Prometheus that watches three nodes.

Fails if an alert fires under load or for one election, if a fault does not fire its alert, or if
an alert stays after the repair. Prometheus gets a copy of the rules in which each minute lasts 3 s.
Needs prometheus and promtool. The nearly full disk needs permission for a mount namespace.
"""

import argparse
import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from mishaps import Node, is_whole, paused, pids_in, request, skip, until

REPOSITORY = Path(__file__).resolve().parents[1]
RULES = REPOSITORY / "packaging/alerts.yml"
MINUTE_S = 3

MACHINE = """
import os, time
from outrigger import Machine, run

class Counter(Machine):
    state = 0

    def apply(self, command, entry):
        if os.path.exists(os.environ["FAULTS"] + ".slow"):
            time.sleep(0.1)
        if os.path.exists(os.environ["FAULTS"] + ".broken"):
            raise OSError("broken for the test")
        self.state += 1
        return self.state

run(Counter())
"""

CONFIGURATION = """
global: {{scrape_interval: 1s, evaluation_interval: 1s}}
rule_files: [alerts.yml]
scrape_configs: [{{job_name: outrigger, static_configs: [{{targets: {targets}}}]}}]
"""


class Prometheus:
    def __init__(self, stack: contextlib.ExitStack, root: Path, port: int, nodes: list[Node]):
        self.port = port
        print(f"in a copy of the rules, each minute of `for`, ranges and offsets is {MINUTE_S} s")
        minutes = re.compile(r"(for: |offset |\[)(\d+)m\b")
        rules = minutes.sub(lambda it: f"{it[1]}{int(it[2]) * MINUTE_S}s", RULES.read_text())
        (root / "alerts.yml").write_text(rules)
        targets = [f"127.0.0.1:{node.port + 3}" for node in nodes]
        (root / "prometheus.yml").write_text(CONFIGURATION.format(targets=targets))
        command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=series"]
        command += [f"--web.listen-address=127.0.0.1:{port}"]
        with (root / "prometheus.log").open("w") as log:
            self.process = stack.enter_context(subprocess.Popen(command, cwd=root, stderr=log))
        stack.callback(self.process.kill)
        until("Prometheus is ready", lambda: self.get("/-/ready"))

    def get(self, path: str) -> bytes:
        if self.process.poll() is not None:
            sys.exit("FAILED: Prometheus has ended")
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=5)
        with contextlib.closing(connection):
            return request(connection, path) or b""

    def api(self, path: str) -> Any:
        time.sleep(0.2)  # Polling at the rate of `until` would take CPU from the nodes.
        return json.loads(self.get(f"/api/v1/{path}"))["data"]

    def query(self, expression: str) -> Any:
        return self.api(f"query?query={urllib.parse.quote(expression)}")["result"]

    def alerts(self) -> list[Any]:
        """Returns those that are pending or firing."""
        rules = [rule for group in self.api("rules")["groups"] for rule in group["rules"]]
        for rule in rules:
            if rule["health"] == "err":
                sys.exit(f"FAILED: the rule {rule['name']}: {rule['lastError']}")
        return [alert for rule in rules for alert in rule.get("alerts", [])]

    def await_scrapes(self, count: int) -> None:
        enough = f"min(sum_over_time(up[1h])) >= {count}"
        until(f"{count} scrapes of each node", lambda: self.query(enough))

    def await_firing(self, name: str, node: Node) -> None:
        labels = {"alertname": name, "name": node.name, "cluster": node.status()["cluster"]}

        def summaries() -> list[str]:
            firing = [alert for alert in self.alerts() if alert["state"] == "firing"]
            ours = [alert for alert in firing if labels.items() <= alert["labels"].items()]
            return [alert["annotations"]["summary"] for alert in ours]

        until(f"{name} fires for {node.name}", summaries)
        found = summaries()
        if not found or node.name not in found[0] or labels["cluster"] not in found[0]:
            sys.exit(f"FAILED: {name} does not stay, or lacks the node or the cluster: {found}")
        print(f"  {name}: {found[0]}")

    def await_silence(self) -> None:
        until("no alert is pending or firing", lambda: not self.alerts())


def write(node: Node, ended: threading.Event) -> None:
    with contextlib.closing(node.connect()) as connection:
        while not ended.wait(0.05):
            try:
                connection.request("POST", "/v1/submit?timeout_ms=200", b"add")
                connection.getresponse().read()
            except (OSError, http.client.HTTPException):
                connection.close()


def start_nodes(stack: contextlib.ExitStack, root: Path, program: str, ports: int) -> list[Node]:
    """Returns when three voters work. Each node has a client."""
    (root / "program").mkdir()
    shutil.copy(REPOSITORY / "examples/python/outrigger.py", root / "program")
    (root / "program/counter.py").write_text(MACHINE)
    nodes: list[Node] = []
    flags = ["--bootstrap", "now"]
    for number in range(3):
        nodes.append(node := Node(program, root, number, ports))
        stack.callback(node.remove)
        os.environ["FAULTS"] = str(node.disk)
        node.start(*flags, "--", sys.executable, str(root / "program/counter.py"))
        until("the first node is ready", lambda: nodes[0].get("/readyz"))
        flags = ["--join", f"127.0.0.1:{ports}", "--join-token", nodes[0].command("token", "join")]
    heal(nodes)
    ended = threading.Event()
    stack.callback(ended.set)
    for node in nodes:
        threading.Thread(target=write, args=(node, ended), daemon=True).start()
    return nodes


def heal(nodes: list[Node]) -> None:
    until("three voters work", lambda: all(is_whole(node.status(), 3) for node in nodes))


def leader_last(nodes: list[Node]) -> list[Node]:
    heal(nodes)
    return sorted(nodes, key=lambda node: node.status().get("role") == "leader")


@contextlib.contextmanager
def file(path: Path, size_bytes: int = 0) -> Iterator[None]:
    path.write_bytes(bytes(size_bytes))
    try:
        yield
    finally:
        path.unlink()


def healthy(prometheus: Prometheus, nodes: list[Node]) -> None:
    prometheus.await_scrapes(2 * MINUTE_S)
    leader = leader_last(nodes)[-1]
    term = leader.status()["term"]
    leader.command("kill", "1", "raft")
    until("an election", lambda: leader.status().get("term", term) > term)
    heal(nodes)
    prometheus.await_scrapes(6 * MINUTE_S)
    if not prometheus.query('sum(outrigger_submits_total{outcome="applied"}) > 100'):
        sys.exit("FAILED: the clients cause no load")
    if fired := prometheus.query('count_over_time(ALERTS{alertstate="firing"}[1h])'):
        sys.exit(f"FAILED: false alarms: {fired}")


def two_nodes_hang(prometheus: Prometheus, nodes: list[Node]) -> None:
    *followers, leader = leader_last(nodes)
    with paused([pid for node in followers for pid in pids_in(node.command("ps"))], signal.SIGCONT):
        prometheus.await_firing("OutriggerNoMajority", leader)
        prometheus.await_firing("OutriggerNoLeader", leader)


def slow_program(prometheus: Prometheus, nodes: list[Node]) -> None:
    node = leader_last(nodes)[0]
    with file(node.disk.with_suffix(".slow")):
        prometheus.await_firing("OutriggerNodeLags", node)


def broken_program(prometheus: Prometheus, nodes: list[Node]) -> None:
    node = leader_last(nodes)[0]
    with file(node.disk.with_suffix(".broken")):
        prometheus.await_firing("OutriggerProgramFails", node)


def nearly_full_disk(prometheus: Prometheus, nodes: list[Node]) -> None:
    node = leader_last(nodes)[0]
    if not node.has_small_disk:
        return skip("the alert for a nearly full disk")
    subprocess.check_call(["mount", "-o", "remount,size=128m", node.disk])
    disk = shutil.disk_usage(node.disk)
    # Above the 80 % of the alert, and below the 87.5 % at which writes are refused.
    with file(node.disk / "filler", disk.total * 83 // 100 - disk.used):
        prometheus.await_firing("OutriggerDiskNearlyFull", node)


def run(root: Path, program: str, port_base: int) -> None:
    began = time.monotonic()
    with contextlib.ExitStack() as stack:
        nodes = start_nodes(stack, root, program, port_base)
        prometheus = Prometheus(stack, root, port_base + 30, nodes)
        for step in (healthy, two_nodes_hang, slow_program, broken_program, nearly_full_disk):
            print(f"{time.monotonic() - began:4.0f} s  {step.__name__}", flush=True)
            step(prometheus, nodes)
            prometheus.await_silence()
    print(f"{time.monotonic() - began:4.0f} s  no false alarm; each alert fired and ended")


def enter_mount_namespace() -> None:
    """Starts this script again in one, if possible. Then no mount can outlive the processes."""
    unshare = ["unshare", "--mount", *(["--map-root-user"] if os.geteuid() else [])]
    if os.environ.get("ALERTS_UNSHARED") or not shutil.which("unshare"):
        return
    if subprocess.call([*unshare, "true"], stderr=subprocess.DEVNULL) == 0:
        os.environ["ALERTS_UNSHARED"] = "1"
        os.execvp("unshare", [*unshare, sys.executable, *sys.argv])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--outrigger", default="target/release/outrigger", help="the program")
    parser.add_argument("--port-base", type=int, default=24_000, help="the first of 31 ports")
    given = parser.parse_args()
    for program in (given.outrigger, "prometheus", "promtool"):
        if not shutil.which(program):
            parser.error(f"cannot find {program}")
    enter_mount_namespace()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    for verb, path in (("check", RULES), ("test", RULES.with_suffix(".test.yml"))):
        if subprocess.call(["promtool", verb, "rules", path]) != 0:
            sys.exit(f"FAILED: promtool {verb} rules")
    with tempfile.TemporaryDirectory(prefix="alerts-") as directory:
        try:
            run(Path(directory), given.outrigger, given.port_base)
        except BaseException:
            for log in sorted(Path(directory).glob("*.log")):
                print(f"-- the end of {log.name}", *log.read_text().splitlines()[-15:], sep="\n")
            raise


if __name__ == "__main__":
    main()
