#!/usr/bin/env python3
"""Tests packaging/alerts.yml with promtool, and with a real Prometheus that watches three nodes.

Fails if an alert fires under load or for one election, if a fault does not fire its alert, or if
an alert stays after the repair. Prometheus gets a copy of the rules in which each minute lasts 3 s.
Meanwhile, a second Prometheus watches a program with tables, whose functions fire their alerts.
A third watches the list `BREAKAGES`: each must show in `status --check` and as an alert, and go away after its repair.
Needs prometheus, promtool and the Python package msgspec. The nearly full disk needs permission for a mount namespace.
"""

import argparse
import compileall
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import time
import urllib.parse
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from harness.cluster import Cluster
from harness.faults import paused, pids_of
from harness.load import turns
from harness.namespaces import enter_namespace
from harness.node import HTTP, Node
from harness.run import REPOSITORY, Run, begin, fail, skip, until
from harness.web import Connection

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

# Its functions ail while the table has a row.
PROGRAM = """
import time
from datetime import timedelta
from outrigger import App, Effect, Flow, Reader, Refused, Transaction

app = App("ailing", migrations={"1": "CREATE TABLE ailments (id INTEGER)"})

@app.command
def ail(tx: Transaction) -> None:
    tx.sql("INSERT INTO ailments VALUES (1)")
    tx.after(timedelta(0), remind)
    tx.start(checkout, id="checkout")
    tx.effect(mail)

@app.command
def recover(tx: Transaction) -> None:
    tx.sql("DELETE FROM ailments")

@app.command
def book(tx: Transaction) -> None:
    if tx.sql("SELECT 1 FROM ailments"):
        raise KeyError("seat")
    raise Refused("a refusal is no failure")

@app.timer
def remind(tx: Transaction) -> None:
    raise KeyError("guest")

@app.query
def report(db: Reader) -> None:
    if db.sql("SELECT 1 FROM ailments"):
        time.sleep(1.1)

@app.effect
def mail(effect: Effect) -> None:
    time.sleep(3600)

@app.workflow
async def checkout(flow: Flow) -> None:
    raise KeyError("order")

app.run()
"""

BILLING = """
import os
from datetime import timedelta
from outrigger import App, Effect, Flow, Transaction

app = App("billing", migrations={"1": "CREATE TABLE notes (id INTEGER)"})

def use_library() -> None:
    if os.path.exists("BROKEN"):
        raise ImportError("broken for the test")

@app.command
def book(tx: Transaction) -> None:
    use_library()

@app.command
def pay(tx: Transaction) -> None:
    tx.effect(charge)

@app.effect(tries=1)
def charge(effect: Effect) -> None:
    use_library()

@app.command
def note(tx: Transaction) -> None:
    tx.sql("INSERT INTO notes VALUES (1)")

@app.command
def order(tx: Transaction) -> None:
    tx.start(checkout, id="checkout")

@app.workflow
async def checkout(flow: Flow) -> None:
    # A new step
    await flow.sleep(timedelta(days=1))

app.run()
"""

# Each alert, with what `status --check` says meanwhile.
BREAKAGES = {
    "OutriggerWorkflowsFailed": "checkout",
    "OutriggerFunctionBroken": "the command book has failed 3 times",
    "OutriggerEffectsGivenUp": "effects charge were given up",
    "OutriggerFunctionPaused": "has paused the function note",
    "OutriggerEffectsPaused": "has paused all effects",
    "OutriggerBackupMissing": "knows of no backup",
}

CONFIGURATION = """
global: {{scrape_interval: 1s, evaluation_interval: 1s}}
rule_files: [alerts.yml]
scrape_configs: [{{job_name: outrigger, static_configs: [{{targets: {targets}}}]}}]
"""


class Prometheus:
    def __init__(self, run: Run, nodes: list[Node], name: str) -> None:
        root, self.port = run.root / name, nodes[-1].port + 10
        root.mkdir()
        minutes = re.compile(r"(for: |offset |\[)(\d+)m\b")
        rules = minutes.sub(lambda it: f"{it[1]}{int(it[2]) * MINUTE_S}s", RULES.read_text())
        rules = re.sub(r"(> \d+ \*) 60\b", rf"\1 {MINUTE_S}", rules)
        (root / "alerts.yml").write_text(rules)
        targets = [f"127.0.0.1:{node.port + HTTP}" for node in nodes]
        (root / "prometheus.yml").write_text(CONFIGURATION.format(targets=targets))
        command = ["prometheus", f"--config.file={root}/prometheus.yml", f"--storage.tsdb.path={root}/series"]
        command += [f"--web.listen-address=127.0.0.1:{self.port}"]
        run.start_server(name, command, lambda: Connection(self.port).get("/-/ready"))

    def api(self, path: str) -> Any:
        time.sleep(0.2)  # Polling at the rate of `until` would take CPU from the nodes.
        answer = until("Prometheus answers", lambda: Connection(self.port).get(f"/api/v1/{path}"))
        return json.loads(answer)["data"]

    def query(self, expression: str) -> Any:
        return self.api(f"query?query={urllib.parse.quote(expression)}")["result"]

    def alerts(self) -> list[Any]:
        """Returns those that are pending or firing."""
        rules = [rule for group in self.api("rules")["groups"] for rule in group["rules"]]
        for rule in rules:
            if rule["health"] == "err":
                fail(f"the rule {rule['name']}: {rule['lastError']}")
        return [alert for rule in rules for alert in rule.get("alerts", [])]

    def await_scrapes(self, count: int) -> None:
        enough = f"min(sum_over_time(up[1h])) >= {count}"
        until(f"{count} scrapes of each node", lambda: self.query(enough))

    def await_firing(self, name: str, node: Node) -> None:
        labels = {"alertname": name, "name": node.name, "cluster": node.await_status()["cluster"]}

        def summaries() -> list[str]:
            firing = [alert for alert in self.alerts() if alert["state"] == "firing"]
            ours = [alert for alert in firing if labels.items() <= alert["labels"].items()]
            return [alert["annotations"]["summary"] for alert in ours]

        until(f"{name} fires for {node.name}", summaries)
        found = summaries()
        if not found or node.name not in found[0] or labels["cluster"] not in found[0]:
            fail(f"{name} does not stay, or lacks the node or the cluster: {found}")
        print(f"  {name}: {found[0]}")

    def await_silence(self) -> None:
        until("no alert is pending or firing", lambda: not self.alerts())


def write(node: Node) -> None:
    with contextlib.closing(node.connect()) as connection:
        for _ in turns(node.run, 0.05):
            connection.ask("POST", "/v1/submit?timeout_ms=200", "add")


def start_cluster(run: Run) -> Cluster:
    """Each node gets a client."""
    cluster = Cluster(run)
    for node in cluster.nodes:
        node.variables["FAULTS"] = str(node.disk)
    cluster.start(*run.save_program("program/counter.py", MACHINE))
    for node in cluster.nodes:
        run.thread(write, node)
    return cluster


@contextlib.contextmanager
def file(path: Path, size_bytes: int = 0) -> Iterator[None]:
    path.write_bytes(bytes(size_bytes))
    try:
        yield
    finally:
        path.unlink()


def healthy(prometheus: Prometheus, cluster: Cluster) -> None:
    prometheus.await_scrapes(2 * MINUTE_S)
    cluster.heal()
    leader = cluster.leader()
    term = leader.await_status()["term"]
    leader.command("kill", "1", "raft")
    until("an election", lambda: leader.status().get("term", term) > term)
    cluster.heal()
    prometheus.await_scrapes(6 * MINUTE_S)
    load = 'sum(outrigger_submits_total{outcome="applied"}) > 100'
    until("the clients cause load", lambda: prometheus.query(load))
    if fired := prometheus.query('count_over_time(ALERTS{alertstate="firing"}[1h])'):
        fail(f"false alarms: {fired}")


def two_nodes_hang(prometheus: Prometheus, cluster: Cluster) -> None:
    leader = cluster.leader()
    with paused(pids_of(cluster.others(leader))):
        prometheus.await_firing("OutriggerNoMajority", leader)
        prometheus.await_firing("OutriggerNoLeader", leader)


def each_node_ails(prometheus: Prometheus, cluster: Cluster) -> None:
    """Three faults at once. Each has its own node and its own alert."""
    leader = cluster.leader()
    slow, broken = cluster.others(leader)
    with contextlib.ExitStack() as faults:
        faults.enter_context(file(slow.disk.with_suffix(".slow")))
        faults.enter_context(file(broken.disk.with_suffix(".broken")))
        if leader.has_small_disk:
            leader.resize_disk(128)
            disk = shutil.disk_usage(leader.disk)
            # Above the 80 % of the alert, and below the 87.5 % at which writes are refused.
            faults.enter_context(file(leader.disk / "filler", disk.total * 83 // 100 - disk.used))
            prometheus.await_firing("OutriggerDiskNearlyFull", leader)
        else:
            skip("the alert for a nearly full disk")
        prometheus.await_firing("OutriggerProgramFails", broken)
        prometheus.await_firing("OutriggerNodeLags", slow)


def leader_keeps_crashing(prometheus: Prometheus, cluster: Cluster) -> None:
    victim = cluster.leader()
    missing = {"OutriggerNodeRestarts", "OutriggerLeaderChanges"}

    def crash() -> bool:
        cluster.make_leader(victim)
        term = cluster.term()
        victim.command("kill", "1", "raft")
        other = cluster.others(victim)[0]
        until("an election", lambda: other.status().get("term", term) > term)
        cluster.heal()
        for alert in prometheus.alerts():
            if alert["state"] == "firing" and (name := alert["labels"]["alertname"]) in missing:
                print(f"  {name}: {alert['annotations']['summary']}")
                missing.remove(name)
        return not missing

    until("restarts and lost leaders fire their alerts", crash)


def certificate_expires(prometheus: Prometheus, cluster: Cluster) -> None:
    if not shutil.which("openssl"):
        skip("the alert for a certificate")
        return
    node = cluster.others(cluster.leader())[0]
    key, certificate = node.run.root / "node.key", node.run.root / "node.pem"
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=node"]
    command += ["-days", "2", "-keyout", str(key), "-out", str(certificate)]
    subprocess.run(command, check=True, stderr=subprocess.DEVNULL)
    flag = f"--raft-flags=--http-certificate {certificate} --http-certificate-key {key}"
    node.stop()
    node.start(flag, *cluster.flags)
    prometheus.await_firing("OutriggerCertificateExpires", node)
    node.stop()
    node.start(*cluster.flags)


def functions_ail(prometheus: Prometheus, node: Node) -> None:
    """`book`, `remind` and `checkout` fail only once. The counter of `remind` begins with that failure."""
    expected = {
        ("OutriggerFunctionFails", "command", "book"),
        ("OutriggerFunctionFails", "timer", "remind"),
        ("OutriggerFunctionFails", "workflow", "checkout"),
        ("OutriggerFunctionSlow", "query", "report"),
        ("OutriggerQueueOld", "effect", "mail"),
        ("OutriggerWorkflowsFailed", "workflow", "checkout"),
    }
    fired: dict[tuple[str, str, str], str] = {}

    def look() -> list[Any]:
        node.post("query/report", "{}")
        alerts = [alert for alert in prometheus.alerts() if "kind" in alert["labels"]]
        for alert in alerts:
            if alert["state"] == "firing":
                labels = alert["labels"]
                fired[labels["alertname"], labels["kind"], labels["name"]] = alert["annotations"]["summary"]
        return alerts

    until("the program answers", lambda: node.post("query/report", "{}"))
    node.post("call/book", "{}")
    until("Prometheus sees the refusal", lambda: prometheus.query("outrigger_function_refusals_total > 0"))
    prometheus.await_scrapes(2 * MINUTE_S)
    if alerts := look():
        fail(f"false alarms: {alerts}")
    node.post("call/ail", "{}")
    node.post("call/book", "{}")
    until(f"these fire: {sorted(expected)}", lambda: look() and expected <= fired.keys())
    node.post("call/recover", "{}")
    node.command("workflows", "drop", "checkout")
    node.command("effects", "drop", node.command("effects").splitlines()[1].split()[0])
    until("the alerts of functions end", lambda: not look())
    cluster = node.await_status()["cluster"]
    if fired.keys() != expected or not all(key[2] in it and cluster in it for key, it in fired.items()):
        fail(f"a false alarm, or an alert lacks the function or the cluster: {fired}")
    node.run.say("functions_ail" + "".join(f"\n  {key[0]}: {it}" for key, it in sorted(fired.items())))


class Breakages:
    """The breakages of one node overlap, because each alert has to wait for its time."""

    def __init__(self, run: Run) -> None:
        self.run, self.cluster = run, Cluster(run, size=1, dev="billing-node", port_offset=52)
        self.node, self.broken = self.cluster.nodes[0], run.root / "library-is-broken"
        self.program = run.root / "billing/billing.py"
        self.program.parent.mkdir()
        self.prometheus = Prometheus(run, [self.node], "prometheus-of-breakages")

    def save_program(self, step: str) -> list[str]:
        self.program.write_text(BILLING.replace("BROKEN", str(self.broken)).replace("# A new step", step))
        return ["--", sys.executable, str(self.program)]

    def operate(self, *words: str) -> None:
        if (done := self.cluster.command(*words)).returncode:
            fail(f"`{' '.join(words)}`: {done.stdout}{done.stderr}")

    def await_signs(self, alerts: set[str], *, are_shown: bool) -> None:
        self.await_alerts(alerts, are_shown=are_shown)
        self.await_status(alerts, are_shown=are_shown)

    def await_alerts(self, alerts: set[str], *, are_shown: bool) -> None:
        def agrees() -> bool:
            firing = {it["labels"]["alertname"] for it in self.prometheus.alerts() if it["state"] == "firing"}
            return all((it in firing) == are_shown for it in alerts)

        until(f"{sorted(alerts)} {'fire' if are_shown else 'end'}", agrees, pause_s=0.5)

    def await_status(self, alerts: set[str], *, are_shown: bool) -> None:
        def agrees() -> bool:
            done = self.cluster.command("status", "--check")
            has_all = all((BREAKAGES[it] in done.stdout + done.stderr) == are_shown for it in alerts)
            return has_all and (done.returncode == 1 or not are_shown)

        until(f"`status --check` {'shows' if are_shown else 'is rid of'} {sorted(alerts)}", agrees, pause_s=0.5)

    def bad_deployment(self) -> None:
        step = 'if flow.changed("note"):\n        await flow.call(note)'
        self.save_program(step)
        self.operate("upgrade")
        until("a workflow takes the new step", lambda: self.node.post("call/order", "{}"))
        self.operate("rollback")
        with file(self.broken):
            for name in ("pay", "book", "book", "book"):
                self.node.post(f"call/{name}", "{}")
            self.await_status({"OutriggerEffectsGivenUp"}, are_shown=True)
        self.operate("pause", "note")
        self.operate("pause", "--effects")
        alerts = BREAKAGES.keys() - {"OutriggerBackupMissing"}
        self.await_signs(alerts, are_shown=True)
        for view in (self.node.command("top", "--once"), self.node.connect().get("/v1/overview").decode()):
            if BREAKAGES["OutriggerFunctionPaused"] not in view:
                fail(f"`top` or the data of the page lacks the pause: {view}")
        self.node.post("call/book", "{}")
        self.await_signs({"OutriggerFunctionBroken"}, are_shown=False)
        self.operate("resume", "note")
        self.operate("resume", "--effects")
        self.save_program(f"{step}  # Corrected")
        self.operate("upgrade")
        # Nothing repairs an effect that was given up, so `status` shows it for an hour.
        self.await_signs(alerts - {"OutriggerEffectsGivenUp"}, are_shown=False)

    def restore(self) -> None:
        backup, program = str(self.run.root / "backup"), ["--", sys.executable, str(self.program)]
        self.operate("save", backup)
        self.operate("stop")
        self.node.supervised_in.rename(self.run.root / "lost-node")
        self.cluster.start("--load", backup, *program)
        self.operate("effects", "resume", "--old-cluster-is-off")
        self.operate("upgrade")  # With the same files, it is a planned restart.
        self.await_signs({"OutriggerBackupMissing"}, are_shown=True)
        self.operate("save", "--trial", f"{backup}-2")

    def shows_only_given_up_effect(self) -> bool:
        done = self.cluster.command("status", "--check")
        problems = re.findall(r"(?m)^node1: .*", done.stdout + done.stderr)
        return len(problems) == 1 and BREAKAGES["OutriggerEffectsGivenUp"] in problems[0]

    def check(self) -> None:
        self.cluster.start(*self.save_program(""))
        self.prometheus.await_scrapes(1)
        until("`status --check` passes", lambda: not self.cluster.command("status", "--check").returncode, pause_s=0.5)
        self.bad_deployment()
        self.restore()

        # The effect that was given up outlasts the restore and the restart. Its alert only tells of new ones.
        self.await_alerts(set(BREAKAGES), are_shown=False)
        until("`status --check` names only the effect", self.shows_only_given_up_effect, pause_s=0.5)
        if fired := self.prometheus.query('count_over_time(ALERTS{alertname="OutriggerNodeRestarts"}[1h])'):
            fail(f"a false alarm: {fired}")
        self.run.say(f"each breakage has shown, and its alert has ended: {', '.join(BREAKAGES)}")


def start_program_with_tables(run: Run) -> Node:
    """One node is enough, and takes little CPU from the cluster beside it."""
    cluster, program = Cluster(run, size=1, dev="dev", port_offset=40), run.root / "ailing/ailing.py"
    program.parent.mkdir()
    program.write_text(PROGRAM)
    # A copy: the node would notice an edit during the run.
    os.environ["PYTHONPATH"] = str(shutil.copytree(REPOSITORY / "python", run.root / "site-packages"))
    compileall.compile_dir(run.root / "site-packages/outrigger", quiet=1)  # As pip does, or each start would.
    cluster.start("--", sys.executable, str(program))
    return cluster.nodes[0]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    enter_namespace()
    with begin(parser, "alerts", "release") as run, ThreadPoolExecutor() as beside:
        if not shutil.which("promtool"):
            fail("cannot find promtool")
        for verb, path in (("check", RULES), ("test", RULES.with_suffix(".test.yml"))):
            if subprocess.call(["promtool", verb, "rules", path]) != 0:
                fail(f"promtool {verb} rules")
        print(f"in a copy of the rules, each minute of `for`, ranges, offsets and ages is {MINUTE_S} s")
        node = start_program_with_tables(run)
        functions = beside.submit(functions_ail, Prometheus(run, [node], "prometheus-of-functions"), node)
        breakages = beside.submit(Breakages(run).check)
        cluster = start_cluster(run)
        prometheus = Prometheus(run, cluster.nodes, "prometheus")
        faults = (two_nodes_hang, certificate_expires, each_node_ails, leader_keeps_crashing)
        for step in (healthy, *faults):
            cluster.heal()
            run.say(step.__name__)
            step(prometheus, cluster)
            prometheus.await_silence()
        run.say("the faults of nodes are done")
        functions.result()
        breakages.result()
        run.say("no false alarm; each alert fired and ended")


if __name__ == "__main__":
    main()
