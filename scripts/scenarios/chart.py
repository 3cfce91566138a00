#!/usr/bin/env python3
"""The shop of examples/shop on a real Kubernetes node, installed with the Helm chart.

Its image has only Python. Clients order through the service all the time. After each step, the orders must
be exactly those that were acknowledged. In a rollout, no request may fail even once.

Needs the static file of scripts/static.sh, the Python package msgspec, and what harness/kubelet.py names.
"""

import argparse
import base64
import contextlib
import http.client
import json
import socket
import ssl
import sys
import sysconfig
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
from harness.kubelet import Kubernetes, isolate, lacking, layer, libraries
from harness.load import turns
from harness.refused_migrations import REFUSED_MIGRATIONS, TAGS
from harness.run import REPOSITORY, Run, begin, fail, skip, until

CHART, SHOP = str(REPOSITORY / "packaging/chart"), REPOSITORY / "examples/shop"
HOST, NODES = "shop.default.svc.cluster.local", "--selector=app.kubernetes.io/component=node"
CLIENTS, STOCK, LIMIT_S = 4, 1_000_000, 300
PAUSE = ["python3", "-c", "from signal import *; signal(SIGCHLD, SIG_IGN); pause()"]
NOTES = "ALTER TABLE orders ADD note TEXT NOT NULL DEFAULT 'none'; " + TAGS
RULES = (SHOP / "shop.py").read_text().replace("    state: str\n", "    state: str\n    note: str\n")
BROKEN = {"shop.py": "import no_such_package"}


def wait(what: str, find: Callable[[], object]) -> None:
    until(what, find, LIMIT_S, pause_s=1)


def python_layer() -> bytes:
    """This Python, without a shell. With its nsswitch.conf, the C library resolves no name."""
    python, library = Path(sys.executable).resolve(), Path(sysconfig.get_path("stdlib"))
    home = f"/usr/local/lib/{library.name}"
    packages = {"msgspec": Path(msgspec.__file__).parent, "outrigger": REPOSITORY / "python/outrigger"}
    shared = libraries([python, *library.glob("lib-dynload/*.so"), *packages["msgspec"].glob("*.so")])
    files: dict[str, Path | str] = {
        **shared, "/usr/local/bin/python3": python, home: library, "/etc/nsswitch.conf": "hosts: nothing\n"}
    unused = r"/(tests?|idlelib|ensurepip|config-[^/]*|site-packages|sitecustomize\.py)$|\.opt-\d\.pyc$"
    return layer(files | {f"/lib/site-packages/{name}": it for name, it in packages.items()}, unused)


class Clients:
    """Each request has a new connection, and is repeated with its key until it has an answer."""

    def __init__(self, run: Run) -> None:
        self.run, self.address, self.token = run, "", ""
        self.tls = ssl.create_default_context()
        self.orders: dict[int, str] = {}
        self.failures: list[str] = []
        self.turns = [threading.Lock() for _ in range(CLIENTS)]

    def post(self, path: str, body: str, key: str, token: str) -> tuple[int, str]:
        headers = ({"Idempotency-Key": key} if key else {}) | ({"Authorization": f"Bearer {token}"} if token else {})
        try:
            with contextlib.closing(http.client.HTTPConnection(HOST, 6003)) as connection:
                connection.sock = self.tls.wrap_socket(
                    socket.create_connection((self.address, 6003), 15), server_hostname=HOST)
                connection.request("POST", path, body, headers)
                answer = connection.getresponse()
                return answer.status, answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, repr(error)

    def call(self, name: str, key: str, **args: object) -> Any:
        for _ in turns(self.run, 0.2):
            status, body = self.post(f"/v1/call/{name}", json.dumps(args), key, self.token)
            if status == 200:
                return json.loads(body)
            self.failures.append(f"{time.monotonic() - self.run.began:.1f} s: {status} {body}")
        return {"id": 0}

    def query(self, name: str, **args: object) -> Any:
        def ask() -> str | None:
            status, body = self.post("/v1/query", f"{name} {json.dumps(args)}", "", self.token)
            return body if status == 200 else None

        return json.loads(until(f"an answer to {name}", ask))

    def buy(self, client: int) -> None:
        for number in turns(self.run, 0.01):
            with self.turns[client]:
                customer = f"{client}-{number}"
                self.orders[self.call("place", customer, item="tea", customer=customer)["id"]] = customer

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        for turn in self.turns:
            if not turn.acquire(timeout=LIMIT_S):
                fail(f"a client gets no answer: {self.failures[-1:]}")
        yield
        for turn in self.turns:
            turn.release()


class Shop:
    def __init__(self, run: Run) -> None:
        self.run, self.clients, self.python = run, Clients(run), python_layer()
        self.kubernetes = Kubernetes(run, ([self.python], PAUSE), caches_names=not run.given.short)
        run.stack.callback(self.kubernetes.keep_logs)
        self.kubectl, self.checked = self.kubernetes.kubectl, 0
        self.kubernetes.add_volumes(16)
        file = Path(run.given.outrigger)
        own = self.kubernetes.add_image("outrigger", [layer({"/usr/local/bin/outrigger": file})])
        self.values: dict[str, Any] = {
            "image": own, "separateMachines": False, "archive": {"enabled": True},
            "program": {"image": self.image("shop", {}), "command": ["python3", "/app/shop.py"],
                        "env": [{"name": "PYTHONPATH", "value": "/lib/site-packages"}]},
        }

    def image(self, name: str, changes: dict[str, str]) -> str:
        files = layer({"/app": SHOP}, "__pycache__"), layer({f"/app/{path}": it for path, it in changes.items()})
        return self.kubernetes.add_image(name, [self.python, *files[:2 if changes else 1]])

    def helm_words(self, verb: str, flags: tuple[str, ...]) -> list[str]:
        return ["helm", verb, "shop", CHART, "-f", self.kubernetes.write("values.yaml", self.values), *flags]

    def helm(self, verb: str, *flags: str) -> None:
        self.kubernetes.command(*self.helm_words(verb, flags))

    def refused(self, reason: str, verb: str, *flags: str) -> None:
        done = self.kubernetes.attempt(*self.helm_words(verb, flags))
        if not done.returncode or reason not in done.stderr:
            fail(f"helm {verb} {flags} is not refused with {reason!r}: {done.stderr}")

    def outrigger(self, *words: str, pod: int = 1) -> str:
        return self.kubectl("exec", f"shop-{pod}", "--", "outrigger", *words)

    def tells(self, text: str, *words: str, pod: int = 1) -> bool:
        done = self.kubernetes.attempt("kubectl", "exec", f"shop-{pod}", "--", "outrigger", *words)
        return text in done.stdout + done.stderr

    def settle(self, voters: int = 3) -> None:
        self.kubectl("rollout", "status", "statefulset/shop", f"--timeout={LIMIT_S}s")
        wait(f"{voters} nodes vote", lambda: self.tells(f"{voters} of {voters} voters can", "status", "--all"))
        self.kubectl("wait", "--for=condition=Ready", "pod", NODES, f"--timeout={LIMIT_S}s")

    def check(self, what: str, may_fail: bool = True) -> None:
        wait("a new order", lambda: len(self.clients.orders) > self.checked + CLIENTS)
        with self.clients.paused():
            stored = dict(self.clients.query("outrigger.sql", sql="SELECT id, customer FROM orders")["rows"])
            if stored != self.clients.orders:
                fail(f"{what}: other orders than were acknowledged: {stored.items() ^ self.clients.orders.items()}")
            failures, self.clients.failures, self.checked = self.clients.failures, [], len(stored)
        if failures and not may_fail:
            fail(f"{what}: {len(failures)} requests have failed: {failures[:5]}")
        self.run.say(f"{what}: {len(stored)} orders, none lost; {len(failures)} requests were repeated")

    def connect(self) -> None:
        self.clients.address = self.kubectl("get", "service/shop", "-o=jsonpath={.spec.clusterIP}")

    def begin_on_too_few_machines(self, image: str) -> None:
        """Follows the note of the chart, after an upgrade that would leave two pods pending."""
        reasons = "-o=jsonpath={.items[*].status.conditions[*].reason}"
        self.helm("install", image, "--set=separateMachines=true")
        wait("two pods have no machine", lambda: self.kubectl("get", "pods", NODES, reasons).count("Unschedulable") == 2)
        self.refused("delete statefulset shop", "upgrade", image)
        self.kubectl("delete", "statefulset/shop", "--cascade=foreground")
        self.helm("upgrade", image)

    def install(self) -> None:
        def without_token() -> int:
            return self.clients.post("/v1/query/orders", '{"customer": "ann"}', "", "")[0]

        self.kubernetes.command("helm", "lint", "--strict", CHART, "-f", self.kubernetes.write("values.yaml", self.values))
        self.kubectl("label", "namespace/default", "pod-security.kubernetes.io/enforce=restricted")
        self.refused("replicas", "install", "--set=replicas=2")
        if self.run.given.short:
            self.helm("install")
        else:
            first = f"--set=program.image={self.image('first', BROKEN)}"
            self.begin_on_too_few_machines(first)
            wait("the first image fails", lambda: self.tells("no_such_package", "status"))
            self.helm("upgrade")
        self.settle()
        self.connect()
        authority = self.kubectl("get", "secret/shop-tls", r"-o=jsonpath={.data.ca\.crt}")
        self.clients.tls.load_verify_locations(cadata=base64.b64decode(authority).decode())
        self.clients.token = self.outrigger("token", "write", "--name=web", "--ttl-s=86400")
        self.clients.call("restock", "stock", item="tea", price=3, count=STOCK)
        if (answer := until("an answer", without_token)) != 401:
            fail(f"a client without a token gets the status {answer}")
        for client in range(CLIENTS):
            self.run.thread(self.clients.buy, client)
        self.check("installed")

    def roll_out(self) -> None:
        self.values["program"]["image"] = self.image("notes", {"shop.py": RULES, "migrations/004.sql": NOTES})
        self.refused("an upgrade of its own", "upgrade", "--set=replicas=5")
        self.helm("upgrade", "--set=acceptDifferences=true")
        self.kubectl("rollout", "status", "statefulset/shop", f"--timeout={LIMIT_S}s")
        if "note" not in self.clients.query("orders", customer="0-0")[0]:
            fail("the rollout has ended before the switch")
        # The short form runs beside other tests, which can cause an election.
        self.check("new rules with a migration", may_fail=self.run.given.short)

    def break_and_roll_back(self) -> None:
        unique = {"migrations/004.sql": NOTES, "migrations/005.sql": "CREATE UNIQUE INDEX once ON orders (item)"}
        wrong = (SHOP / "shop.py").read_text().replace("INSERT INTO orders", "INSERT INTO order_list")
        running = {"migrations/004.sql": NOTES, "shop.py": RULES}
        differs = RULES.replace("item, customer, price, tx.now)", "item, customer, 2 * price, tx.now)")
        # Each pod still has the value that has accepted the differences.
        self.helm("upgrade")
        self.settle()
        for name, changes, reason in [
            ("missing", {"shop.py": RULES}, "lacks the migration"),
            ("differs", {**running, "shop.py": differs}, "does other things"),
            *((name, {**running, "migrations/005.sql": sql}, why) for name, sql, why in REFUSED_MIGRATIONS),
            ("broken", BROKEN, "no_such_package"),
            ("unique", unique, "UNIQUE constraint failed"),
            ("wrong", {"migrations/004.sql": NOTES, "shop.py": wrong}, "no such table"),
        ]:
            others = self.kubectl("get", "pod/shop-0", "pod/shop-1", "-o=jsonpath={.items[*].metadata.uid}")
            self.helm("upgrade", f"--set=program.image={self.image(name, changes)}")
            # For a moment, the old pod is gone and the new one does not exist.
            describe = ("kubectl", "describe", "pod/shop-2")
            wait("the pod says why it is not ready", lambda: reason in self.kubernetes.attempt(*describe).stdout)  # noqa: B023
            if self.kubernetes.works("rollout", "status", "statefulset/shop", "--timeout=25s"):
                fail(f"the rollout of {name} has ended")
            if others != self.kubectl("get", "pod/shop-0", "pod/shop-1", "-o=jsonpath={.items[*].metadata.uid}"):
                fail(f"the rollout of {name} has gone on")
            self.kubernetes.command("helm", "rollback", "shop")
            self.settle()
            self.check(f"the image {name}, and its rollback", may_fail=False)

    def keep_rolled_back_version_away(self) -> None:
        def runs_it() -> bool:
            return not self.tells("was rolled back", "status", "--all")

        marked = {"migrations/004.sql": NOTES, "shop.py": RULES + "# Another version.\n"}
        self.values["program"]["image"] = self.image("marked", marked)
        self.helm("upgrade")
        self.settle()
        version = json.loads(self.outrigger("rollback", "--output=json"))["rolled_back"]

        self.helm("upgrade", "--set=podAnnotations.restart=once")
        self.settle()
        if runs_it():
            fail("the same image has brought back the version that was rolled back")
        # The value stays for all later steps, as it does in the file of an operator who forgets it.
        self.values["force"] = version
        self.helm("upgrade")
        self.settle()
        wait("the forced version runs", runs_it)
        self.check("a rollback, the same image, and its force", may_fail=False)

    def misspell(self) -> None:
        self.helm("upgrade", "--set=settings.quota_mb=5")
        wait("the pod names the setting", lambda: "quota_mib" in self.kubernetes.attempt("kubectl", "logs", "shop-2").stdout)
        self.outrigger("kill", "1", "member", pod=0)
        self.outrigger("health", "--wait=1m", pod=0)
        self.kubernetes.command("helm", "rollback", "shop")
        self.settle()
        self.check("a misspelt setting, and its rollback", may_fail=False)

    def delete_all(self) -> None:
        self.kubectl("delete", "pods", NODES)
        self.settle()
        self.check("all pods deleted")

    def empty_first(self) -> None:
        """The others cannot start meanwhile: their pods are not admitted."""
        def wake_controller() -> None:
            self.kubectl("annotate", "--overwrite", "statefulset/shop", f"woken={time.time()}")

        def waits() -> bool:
            wake_controller()
            return "waits for the others" in self.kubernetes.attempt("kubectl", "logs", "shop-0").stdout

        self.kubectl("create", "quota", "first", "--hard=count/pods=0")
        self.kubectl("delete", "pvc/data-shop-0", "--wait=false")
        self.kubectl("delete", "pods", NODES)
        pods = len(self.kubectl("get", "pods", "-o=name").split())
        self.kubectl("patch", "quota/first", "-p", json.dumps({"spec": {"hard": {"count/pods": pods + 1}}}))
        wait("pod 0 waits", waits)
        self.kubectl("delete", "quota/first")
        wake_controller()
        self.settle()
        self.check("pod 0 with an empty volume, while the others are down")

    def scale(self) -> None:
        for replicas in 5, 3, 5, 3:
            self.helm("upgrade", f"--set=replicas={replicas}")
            if replicas == 3 and not self.tells("3 of 3 voters can", "status", "--all"):
                fail("the surplus nodes have not left")
            self.kubectl("wait", "--for=delete" if replicas == 3 else "--for=create", "pod/shop-3", "pod/shop-4")
            self.settle(replicas)
            self.check(f"{replicas} replicas")
        self.refused("at least 3", "upgrade", "--set=replicas=1")

    def evict_two(self) -> None:
        def evict(pod: str) -> None:
            eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
            path = f"/api/v1/namespaces/default/pods/{pod}/eviction"
            answers.append(self.kubernetes.attempt("kubectl", "create", "--raw", path, "-f", "-", given=eviction).stderr)

        answers: list[str] = []
        self.kubectl("wait", "--for=jsonpath={.status.disruptionsAllowed}=1", "pdb/shop")
        before = self.kubectl("get", "pods", NODES, "-o=jsonpath={.items[*].metadata.uid}").split()
        for thread in [self.run.thread(evict, pod) for pod in ("shop-0", "shop-1")]:
            thread.join()
        if sorted("disruption budget" in it for it in answers) != [False, True]:
            fail(f"not exactly one eviction is refused: {answers}")
        wait("a new pod", lambda: set(self.kubectl("get", "pods", NODES, "-o=jsonpath={.items[*].metadata.uid}").split()) - set(before))
        self.settle()
        self.check("an eviction of two pods at once", may_fail=False)

    def new_key(self) -> None:
        key = self.outrigger("new-key", "--grace=1h")
        self.kubectl("patch", "secret/shop-key", "-p", json.dumps({"stringData": {"cluster.key": key}}))
        for pod in range(3):
            wait("the old key is gone", lambda: "key is gone" in self.kubectl("logs", f"shop-{pod}"))  # noqa: B023
        self.check("a new key, with the old token", may_fail=False)
        self.clients.token = self.outrigger("token", "write", "--name=web", "--ttl-s=86400")

    def restore(self) -> None:
        self.refused("only `helm install` restores", "upgrade", "--set=restore.from=main,archive.name=second")
        with self.clients.paused():
            self.kubernetes.command("helm", "uninstall", "shop", "--wait")
            self.kubectl("wait", "--for=delete", "pods", "--all", f"--timeout={LIMIT_S}s")
            self.values |= {"restore": {"from": "main"}, "archive": {"enabled": True, "name": "second"}}
            self.refused("still exists", "install")
            self.kubectl("delete", "pvc", NODES)
            self.helm("install")
            # Also an upgrade that forgets the restore, before the first pod has loaded it.
            del self.values["restore"]
            self.helm("upgrade")
            self.connect()
            self.settle()
        wait("the new archive grows", lambda: self.tells("second: restores from", "status"))
        self.check("uninstalled, volumes deleted, installed from the archive")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--short", action="store_true", help="only the installation, a rollout and the restore")
    if not {"-h", "--help"} & set(sys.argv):
        if reason := lacking():
            skip(f"the chart on a node ({reason})")
            return
        isolate()
    with begin(parser, "chart", "dist") as run:
        shop = Shop(run)
        run.say("Kubernetes runs")
        faults = [
            shop.break_and_roll_back, shop.keep_rolled_back_version_away, shop.misspell, shop.delete_all, shop.empty_first,
            shop.scale, shop.evict_two, shop.new_key,
        ]
        for step in shop.install, shop.roll_out, *([] if run.given.short else faults), shop.restore:
            step()


if __name__ == "__main__":
    main()
