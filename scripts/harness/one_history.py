"""Old hosts, an old branch and old secrets come back, and each is stopped."""

import json
import subprocess
import time
from http.server import BaseHTTPRequestHandler

from .deployed_shop import Shop, bucket
from .hosts import Host, Network
from .run import Run, Server, count, fail, until

PAYMENTS = """
import urllib.request

@app.command
def withdraw(tx: Transaction) -> None:
    tx.effect(wire)

@app.effect
def wire(effect: Effect) -> None:
    urllib.request.urlopen(os.environ["BANK_URL"], b"", timeout=5).close()

if __name__ =="""
REFUSAL_S = 10


def start_bank(run: Run, network: Network, callers: list[str]) -> str:
    """Returns its URL. It takes no payment, so each cluster that has one tries again and again."""

    class Bank(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            callers.append(self.client_address[0])
            self.send_error(503)

        def log_message(self, *_: object) -> None:
            pass

    server = Server((network.gateway, 0), Bank)
    run.thread(server.serve_forever)
    return f"http://{network.gateway}:{server.server_address[1]}/"


def git(shop: Shop, *words: str) -> None:
    identity = ["-c", "user.name=Tester", "-c", "user.email=t@localhost"]
    subprocess.run(["git", *identity, *words], cwd=shop.directory, capture_output=True, check=True)


def old_files(shop: Shop, hosts: list[Host], staging: Host) -> None:
    git(shop, "add", "--all")
    git(shop, "commit", "--message=the id")
    shop.write("migrations/004_frozen.sql", "ALTER TABLE stock ADD COLUMN frozen INTEGER;")
    git(shop, "add", "--all")
    git(shop, "commit", "--message=a migration")
    shop.replace("production.env", "BANK_KEY=first", "BANK_KEY=second")
    shop.deploy("a migration and a secret", says="by Tester")
    shop.command("status", "--all", "--remote", says="by Tester")

    git(shop, "checkout", "HEAD~")
    shop.deploy("the plan of an old commit", "--dry-run", says="is older than the running commit")
    shop.deploy("an old commit", code=1, says="lacks the migration 004_frozen.sql")
    git(shop, "checkout", "-")

    shop.replace("production.env", "BANK_KEY=second", "BANK_KEY=first")
    shop.deploy("an old secret", code=1, says="a value of BANK_KEY")
    shop.deploy("the same by force", "--force", code=1, says="--earlier-secret BANK_KEY")
    shop.replace("production.env", "BANK_KEY=first", "BANK_KEY=second")

    settings = shop.read("outrigger.toml")
    lines = [it for it in settings.splitlines() if not it.startswith(("cluster", "archive"))]
    shop.write("outrigger.toml", "\n".join(lines))
    shop.list_hosts([staging])
    shop.deploy("staging with the keys of production", code=1, says="those of another cluster")
    shop.write(
        "outrigger.toml",
        settings.replace(
            f'"admin@{hosts[0].name}"', f'{{ssh = "admin@{hosts[0].name}", address = "10.255.0.1"}}'
        ),
    )
    shop.deploy("an address that the host lacks", code=1, says="does not have the address")
    shop.write("outrigger.toml", settings)


def changed_hosts(shop: Shop, hosts: list[Host]) -> None:
    def status() -> str:
        return shop.command("status", "--all", "--remote")

    hosts[0].shell("echo 'echo Welcome' >~admin/.ssh/rc; chmod 644 ~admin/.ssh/rc")
    with shop.network.settings.open("a") as settings:
        print("Host *", "RemoteCommand tmux", sep="\n", file=settings)
    logs = shop.command("logs", "--since", "1h", "--remote")
    if not all(logs.count(f" {it.name} ") > 10 for it in hosts):
        fail(f"the logs since a time lack a host:\n{logs}")
    answer = subprocess.run(
        [shop.executable, "status", "--output", "json", "--remote"],
        cwd=shop.directory,
        env=shop.variables,
        capture_output=True,
        check=True,
    )
    json.loads(answer.stdout)

    # The service finds it before /usr/bin/python3.
    hosts[1].shell(
        "printf '#!/bin/sh\\necho another\\n' >/usr/local/bin/python3; chmod +x /usr/local/bin/python3"
    )
    until("status warns of another Python", lambda: "another python3" in status(), pause_s=1)
    hosts[1].shell("rm /usr/local/bin/python3")
    until("that warning ends", lambda: "another python3" not in status(), pause_s=1)


def old_hosts(shop: Shop, old: list[Host], new: list[Host], callers: list[str]) -> None:
    shop.command("call", "withdraw", "--remote")
    until("the bank is called", lambda: callers)
    status = json.loads(old[0].shell("outrigger status --output json"))
    for host in old:
        host.shell("systemctl kill --signal=SIGKILL outrigger || true; systemctl stop outrigger")

    shop.list_hosts(new)
    restore = ["--restore", "--replaces", status["cluster"]]
    shop.deploy("a plan without the flag", "--restore", "--dry-run", code=1, says="--replaces")
    shop.deploy(
        "a moment before the archive",
        *restore,
        "--until",
        "9h",
        "--dry-run",
        code=1,
        says="does not reach",
    )
    shop.deploy(
        "another id",
        "--restore",
        "--replaces",
        "0" * 32,
        "--dry-run",
        code=1,
        says="only these clusters",
    )
    interrupted = shop.start("deploy", *restore)
    until(
        "the restore has drawn its id",
        lambda: new[0].shell("cat /var/lib/private/outrigger/successor 2>/dev/null || true"),
        limit_s=300,
        pause_s=1,
    )
    # Its note follows at once, and then it waits for more than a minute.
    new[0].shell("sleep 5; pkill -KILL -f 'outrigger new-cluste[r]'")
    shop.finish(interrupted, "a restore that is killed")
    if interrupted.returncode == 0:
        fail("an interrupted restore has succeeded")
    shop.deploy("the restore", *restore, says=f"end the cluster {status['cluster']}")

    callers.clear()
    began = time.monotonic()
    for host in old:
        host.shell("systemctl start --no-block outrigger")
    for host in old:
        until(
            f"the status of {host.name} says why it has stopped",
            lambda host=host: (
                "WRITES FAIL: replaced: " in host.shell("outrigger status --all 2>&1 || true")
            ),  # type: ignore[misc]
        )
    took_s = time.monotonic() - began
    refusals = [host.shell("outrigger call withdraw 2>&1 || true") for host in old]
    if took_s > REFUSAL_S or not all("replaced: " in it for it in refusals):
        fail(f"after {took_s:.1f} s, the old hosts answer: {refusals}")

    # The new cluster calls the bank as often as the old one would have.
    shop.command("call", "withdraw", "--remote")
    shop.command("effects", "resume", "--remote")
    until("the new cluster has called the bank", lambda: len(callers) >= 5)
    if set(callers) - {it.address for it in new}:
        fail(f"an old host has called the bank: {callers}")
    count(f"the old hosts refused writes after {took_s:.1f} s")

    own = json.loads(new[0].shell("outrigger status --output json"))["cluster"]
    shop.deploy("its own id", "--replaces", own, code=1, says="Name the old one")
    note = old[0].shell("outrigger status --all 2>&1 || true").split("--overrule ")[1].split()[0]
    old[0].shell(f"outrigger resume --overrule {note}")
    until(
        "the new hosts stop in turn",
        lambda: "replaced: " in new[0].shell("outrigger call withdraw 2>&1 || true"),
        limit_s=180,
        pause_s=1,
    )
    old[0].shell("outrigger call withdraw")


def drill(shop: Shop, hosts: list[Host], staging: Host) -> None:
    """Production is idle, and the drill has its credentials."""
    settings = shop.read("outrigger.toml")
    shop.list_hosts([staging])
    shop.deploy("a drill with the prefix of production", "--restore", code=1, says="--from")
    shop.replace("outrigger.toml", "s3://backups/shop", "s3://backups/drill")
    shop.deploy("a drill", "--restore", "--from=s3://backups/shop", says="holds its effects")
    shop.command("sql", "SELECT count(*) FROM stock", "--remote")
    if "--old-cluster-is-off" not in staging.shell("outrigger effects resume 2>&1 || true"):
        fail("a drill has resumed its effects without a question")

    staging.destroy()
    shop.write("outrigger.toml", settings)
    hosts[0].shell("outrigger status --check")


def one_history(run: Run, network: Network) -> None:
    callers: list[str] = []
    bank = start_bank(run, network, callers)
    credentials = bucket(run, network)
    old = network.add(3)
    new = network.add(3)

    shop = Shop(run, network, "shop", old)
    shop.replace("app.py", "\nif __name__ ==", PAYMENTS)
    shop.append("outrigger.toml", 'archive = "s3://backups/shop"\n')
    # The program has a bucket of its own.
    own = "AWS_ENDPOINT_URL_S3=https://elsewhere.invalid\nAWS_CA_BUNDLE=/missing\n"
    shop.write("production.env", f"BANK_KEY=first\nBANK_URL={bank}\n{own}{credentials}")
    git(shop, "init")
    git(shop, "add", "--all")
    git(shop, "commit", "--message=the shop")
    shop.deploy("three hosts and a bucket")
    until(
        "the archive has a backup",
        lambda: "Last good backup" in shop.command("status", "--all", "--remote"),
        pause_s=1,
    )

    old_files(shop, old, new[0])
    changed_hosts(shop, old)
    drill(shop, old, network.add(1)[0])
    old_hosts(shop, old, new, callers)
