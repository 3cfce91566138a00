#!/usr/bin/env python3
"""Runs `outrigger deploy` against hosts with real sshd and systemd, in containers.

short       a new project on three hosts answers over HTTPS, gets a changed line, and goes back from a broken one
units       the two units of the Debian package: an executable program and one with a native library are rolled back
typescript  the same for TypeScript, with a library from a directory. Needs Node.js 22.18 in NEW_NODE
changes     under load: code, a migration, libraries, a secret, Outrigger itself, one host to three, a replaced host, a new key
restore     all hosts are destroyed, and the shop comes back from its bucket. Needs weed
history     old hosts come back after a restore, and so do an old commit and an old secret; a host changes. Needs weed
kills       deployments are killed at drawn moments, and a second run finishes each
refusals    bad hosts and bad input, each of which must change nothing
manual      each block of the operator's pages of the manual, from deploy.md to restore.md, on one host. Needs weed
web         the site of `init --web` in a browser, and under load behind the manual's Caddy. Needs chromium and caddy
web_typescript  the same for TypeScript
"""

import argparse
import hashlib
import json
import os
import random
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from harness.deployed_shop import SECRET, Shop, bucket, library
from harness.hosts import DEBIAN, Host, Network, prepare_engine
from harness.manual import follow_pages
from harness.one_history import one_history
from harness.project import Project
from harness.refused_migrations import REFUSED_MIGRATIONS, TAGS
from harness.run import Run, begin, count, fail, skip, until
from harness.units import units
from harness.web_site import web, web_typescript


def first_answer(project: Project, hosts: list[Host], file: str, query: str, broken: str) -> None:
    project.list_hosts(hosts)
    project.deploy("the plan", "--dry-run", says="begin the cluster on")
    if (project.directory / "production.env").exists():
        fail("--dry-run has written keys")
    project.deploy("three bare hosts", says="3 of 3 voters work")
    token = project.token()
    if "hello" not in project.curl(hosts[1], token, "call/add", '{"text": "hello"}'):
        fail("the command has no answer")
    if "hello" in project.curl(hosts[2], "", "query/notes"):
        fail("a client without a token has read the notes")
    project.command("sql", "SELECT text || ' $HOME `' FROM notes", "--remote", says="hello $HOME `")
    project.replace(file, "a note needs a text", "write something")
    project.deploy("a changed line", says="Nobody has called: add, notes")
    if "write something" not in project.curl(hosts[0], token, "call/add", '{"text": ""}'):
        fail("the changed line does not run")
    project.replace(file, "write something", "write more")
    project.deploy("another answer", code=1, says="--accept-differences")
    project.deploy("the same, accepted", "--accept-differences")
    project.curl(hosts[0], token, "query/notes")
    project.replace(file, query, broken)
    project.append("outrigger.toml", 'watch = "1m"\n')
    process = project.start("deploy")
    while process.poll() is None:
        project.curl(hosts[0], token, "query/notes")
        time.sleep(0.2)
    output = project.finish(process, "deploy")
    if process.returncode != 1 or "has gone back" not in output:
        fail(f"a broken query has stayed:\n{output}")
    if "hello" not in project.curl(hosts[0], token, "query/notes"):
        fail("the old version does not run")
    project.command("status", "--all", "--remote", says="3 of 3 voters")
    project.command("logs", "--remote", says=hosts[2].name)


def short(run: Run, network: Network) -> None:
    project = Project(run, network, "it's a $project")
    first_answer(project, network.add(3), "app.py", "FROM notes ORDER", "FROM nots ORDER")


def typescript(run: Run, network: Network) -> None:
    if not (node := os.environ.get("NEW_NODE")):
        return skip("deploy for TypeScript, which needs NEW_NODE")
    project = Project(run, network, "notes", "--language", "typescript")
    # As if a registry had it.
    (source := run.root / "pad").mkdir()
    (source / "package.json").write_text('{"name": "pad", "version": "1.0.0"}')
    (source / "index.js").write_text("")
    (packages := project.directory / "packages").mkdir()
    pack = ["npm", "pack", "--json", "--offline", "--pack-destination", str(packages)]
    variables = os.environ | {"PATH": f"{node}:{os.environ['PATH']}"}
    (packed,) = json.loads(subprocess.check_output(pack, cwd=source, env=variables))
    lock, manifest = map(json.loads, map(project.read, ("package-lock.json", "package.json")))
    manifest["dependencies"]["pad"] = lock["packages"][""]["dependencies"]["pad"] = "1.0.0"
    lock["packages"]["node_modules/pad"] = {
        "version": "1.0.0",
        "resolved": "https://registry.invalid/pad-1.0.0.tgz",
        "integrity": packed["integrity"],
    }
    project.write("package-lock.json", json.dumps(lock))
    project.write("package.json", json.dumps(manifest))
    project.write("app.ts", 'import "pad";\n' + project.read("app.ts"))
    project.append("outrigger.toml", 'packages = "packages"\n')
    hosts = network.add(3, Path(node).parent)
    return first_answer(project, hosts, "app.ts", "FROM notes ORDER", "FROM nots ORDER")


def check_one_cluster(shop: Shop, hosts: list[Host]) -> None:
    shop.command("status", "--check", "--remote", says=f"{len(hosts)} of {len(hosts)} voters")
    nodes = [json.loads(it.shell("outrigger status --output json")) for it in hosts]
    links = {it.shell("readlink /opt/outrigger/current") for it in hosts}
    if len(links) != 1 or any(it["cluster"] not in shop.read("outrigger.toml") for it in nodes):
        fail(f"the hosts differ: {links} {nodes}")


def keep_version(shop: Shop, hosts: list[Host]) -> None:
    """Each kind of refusal leaves the hosts with their version."""

    def refused(what: str, reason: str) -> None:
        shop.deploy(what, code=1, says=reason)
        shop.expect("1")
        check_one_cluster(shop, hosts)

    for name, sql, reason in REFUSED_MIGRATIONS:
        shop.write("migrations/005_refused.sql", sql)
        refused(f"a migration with a {name}", reason)
    (shop.directory / "migrations/005_refused.sql").unlink()

    migration = shop.read("migrations/004_note.sql")
    (shop.directory / "migrations/004_note.sql").unlink()
    refused("a missing migration", "lacks the migration")
    shop.write("migrations/004_note.sql", migration)

    shop.replace("app.py", '"load", Decimal(1)', '"load", Decimal(2)')
    refused("other rows", "--accept-differences")
    shop.replace("app.py", '"load", Decimal(2)', '"load", Decimal(1)')


def changes(run: Run, network: Network) -> None:
    hosts = network.add(5)
    shop = Shop(run, network, "shop", hosts[:1])
    shop.deploy("one host")
    shop.connect(hosts, shop.token())
    with shop.load():
        shop.deploy("nothing", says="have this release")
        shop.change_code()
        shop.deploy("new code on one host", says="Calls without a failure: count")
        shop.list_hosts(hosts[:3])
        shop.deploy("from one host to three", says="3 of 3 voters")
        note = "ALTER TABLE stock ADD COLUMN note TEXT AS ('x');"
        shop.write("migrations/004_note.sql", note + TAGS)
        shop.deploy("a migration")
        shop.command("sql", "SELECT note FROM stock", "--remote", says="x")
        keep_version(shop, hosts[:3])
        shop.lock_library("2", library("2"))
        shop.deploy("a library")
        shop.expect("2")
        shop.command("rollback", "--remote")
        shop.expect("1")
        shop.append("production.env", "BANK_KEY\n")
        shop.variables["BANK_KEY"] = SECRET
        said = shop.deploy("a secret, after a rollback", code=1, says="was rolled back")
        if "for the variable BANK_KEY" not in said:
            fail(f"the nodes were not restarted for the secret:\n{said}")
        shop.expect("1", SECRET)
        shop.deploy("the version that was rolled back", "--force")
        shop.expect("2", SECRET)

        shop.replace(
            "app.py", "import os, rates", "import os, rates\nassert os.environ['BANK_KEY']"
        )
        shop.deploy("code that needs the secret")
        shop.replace("production.env", "BANK_KEY\n", "BANK_KEY=\n")
        shop.deploy("a bad secret", code=1, says="No further node was restarted")
        shop.replace("production.env", "BANK_KEY=\n", "BANK_KEY\n")
        shop.deploy("its correction")

        shop.lock_library("3", "def name(): raise OSError('no rates')\n")
        shop.deploy("a broken library", code=1, says="has gone back")
        shop.expect("2", SECRET)
        shop.write("migrations/005_more.sql", "CREATE TABLE more (id INTEGER PRIMARY KEY);")
        shop.deploy("the same with a migration", code=1, says="outrigger rollback --remote")
        shop.deploy("the same again", code=1, says="has begun to fail")
        shop.lock_library("4", "raise ImportError('no rates')\n")
        shop.deploy("a library that does not start", code=1, says="no rates")
        shop.lock_library("5", library("5"))
        shop.replace("outrigger.toml", '"python3", "app.py"', '"python3", "-m", "app"')
        shop.deploy("its correction, and another command")
        shop.replace("app.py", 'restock(tx, "load"', 'restok(tx, "load"')
        shop.deploy("a typo", code=1, says="restok")
        shop.replace("app.py", "restok(", "restock(")

        other = run.root / "outrigger"
        shutil.copy(shop.executable, other)
        with other.open("ab") as file:
            file.write(b"another build")
        shop.executable = str(other)
        shop.deploy("Outrigger itself", says="for Outrigger")
        if hashlib.sha256(other.read_bytes()).hexdigest() not in hosts[0].shell(
            "sha256sum /proc/$(systemctl show --value -p MainPID outrigger)/exe"
        ):
            fail("the old Outrigger runs")

        shop.list_hosts(hosts[1:4])
        shop.deploy("a member that the list lacks", code=1, says=f"--remove {hosts[0].name}")
        shop.deploy("a replaced host", "--remove", hosts[0].name, says="--new-key")
        hosts[0].shell("""test -s /var/lib/outrigger/raft/identity
            if systemctl is-enabled outrigger || systemctl is-active outrigger; then false; fi""")
        hosts[1].destroy()
        shop.change_code()
        shop.deploy("a host that is down", code=1, says="--skip")
        shop.deploy("code without that host", "--skip", hosts[1].name, says="2 of 3 voters")
        shop.list_hosts(hosts[2:])
        shop.deploy("a replaced dead host", "--remove", hosts[1].name, says="3 of 3 voters")
        shop.deploy("a new key", "--new-key", "30d", says="replace the cluster key")
        shop.expect("5", SECRET)
    check_one_cluster(shop, hosts[2:])
    lines = [it.partition("=")[2].strip('"') for it in shop.read("production.env").splitlines()]
    logs = (run.root / "commands.log").read_text() + hosts[3].shell("journalctl --all")
    if any(it in logs for it in [*(it for it in lines if len(it) > 30), "second line"]):
        fail("a log has a secret")


def replacing(shop: Shop) -> list[str]:
    return ["--restore", "--replaces", shop.read("outrigger.toml").split('"')[1]]


def restore(run: Run, network: Network) -> None:
    if not shutil.which("weed"):
        return skip("deploy --restore, which needs weed")
    credentials = bucket(run, network)
    old = network.add(3)
    new = network.add(3)
    shop = Shop(run, network, "archived", old)
    shop.append("outrigger.toml", 'archive = "s3://backups/shop"\n')
    shop.deploy("an archive without credentials", code=2, says="OUTRIGGER_BUCKET_KEY_ID")
    shop.write("production.env", f"BANK_KEY=kept\n{credentials}")
    shop.deploy("three hosts and a bucket")
    shop.connect(old, token := shop.token())
    with shop.load():
        shop.change_code()
        shop.deploy("new code")
        shop.list_hosts(new)
        shop.deploy(
            "a restore beside the old cluster", *replacing(shop), code=1, says="still grows"
        )
        shop.list_hosts(old)
    last = json.loads(shop.command("status", "--output", "json", "--remote"))["commit_index"]

    def is_archived() -> bool:
        line = shop.command("status", "--all", "--remote").partition("restores from")[2]
        return any(int(it.partition(")")[0]) >= last for it in line.split("(entry ")[2:3])

    until("the archive has the last write", is_archived, pause_s=1)
    git = (
        "git init -q && git add -A && git -c user.name=t -c user.email=t@localhost commit -qm shop"
    )
    subprocess.check_call(f"{git} && git clone -q . ../clone", shell=True, cwd=shop.directory)
    for host in old:
        host.destroy()
    secrets, shop.directory = shop.read("production.env"), run.root / "clone"
    first_id = shop.read("outrigger.toml").partition("\n")[0]
    shop.list_hosts(new)
    # The clone is newer than the archive's version, whose libraries no host has.
    shop.change_code()
    shop.lock_library("2", library("2"))
    shop.deploy("no secrets", "--restore", code=2, says="production.env")
    shop.variables["OUTRIGGER_SECRETS"] = secrets
    shop.deploy("only new hosts", code=1, says="--restore")
    shop.deploy("no word about the old cluster", "--restore", code=1, says="--replaces")
    shop.deploy("the restore", *replacing(shop), says="holds its effects")
    shop.connect(new, token)
    shop.expect("2", "kept")
    shop.count()
    if shop.errors or subprocess.call(
        ["git", "diff", "--quiet", "outrigger.pem"], cwd=shop.directory
    ):
        fail(f"a write is lost, or the authority has changed: {shop.errors}")
    shop.command("effects", "--remote", says="effects resume")
    shop.deploy("a second restore", "--restore", code=1, says="second one")
    shop.deploy("nothing", says="have this release")
    until(
        "the new cluster has its archive",
        lambda: "Last good backup" in shop.command("status", "--all", "--remote"),
        pause_s=1,
    )
    # The nodes start again, and wait for a cluster.
    for host in new:
        host.shell("systemctl stop outrigger; rm -r /var/lib/private/outrigger")
    for host in new:
        host.shell("systemctl start outrigger")
    shop.replace(
        "outrigger.toml", second_id := shop.read("outrigger.toml").partition("\n")[0], first_id
    )
    shop.deploy("an outdated id", "--restore", code=1, says="goes on to")
    shop.replace("outrigger.toml", first_id, second_id)
    shop.deploy("the same hosts, which have lost their data", *replacing(shop))
    shop.connect(new, token)
    shop.command("sql", "SELECT item FROM stock", "--remote", says="load")
    shop.replace("outrigger.toml", shop.read("outrigger.toml").partition("\n")[0], "")
    shop.list_hosts(network.add(1))
    shop.deploy("a new cluster beside the archive", code=1, says="has an archive already")
    return None


def history(run: Run, network: Network) -> None:
    if not shutil.which("weed"):
        return skip("deploy --replaces, which needs weed")
    return one_history(run, network)


def kills(run: Run, network: Network) -> None:
    def interrupt(shop: Shop, what: str, most_s: float, *flags: str) -> None:
        process, after_s = shop.start("deploy", *flags), random.uniform(0, most_s)
        how = random.choice(["SIGKILL", "Ctrl-C", "a lost connection"])
        try:
            process.wait(after_s)
            how = "too late"
        except subprocess.TimeoutExpired:
            if how == "a lost connection":
                subprocess.call(["pkill", "-KILL", "-n", "-P", str(process.pid)])
            else:
                os.killpg(process.pid, signal.SIGKILL if how == "SIGKILL" else signal.SIGINT)
        shop.finish(process, f"{how} after {after_s:.1f} s")
        counts.append(process.returncode != 0)
        shop.deploy(f"{what}, {how} after {after_s:.1f} s; the second run", *flags)

    counts: list[bool] = []
    while sum(counts) < run.given.kills:
        hosts = network.add(4)
        first = hosts[: random.choice([1, 3])]
        shop = Shop(run, network, f"killed{len(counts)}", first)
        interrupt(shop, "the first deployment", run.given.slowness * 12)
        check_one_cluster(shop, first)
        shop.connect(hosts, shop.token())
        with shop.load():
            if len(first) == 1:
                shop.list_hosts(hosts[:3])
                interrupt(shop, "two more hosts", run.given.slowness * 10)
            shop.change_code()
            interrupt(shop, "code", run.given.slowness * 4)
            shop.expect("1")
            check_one_cluster(shop, hosts[:3])
            shop.append("production.env", "BANK_KEY=new\n")
            interrupt(shop, "a secret", run.given.slowness * 6)
            shop.lock_library("2", library("2"))
            shop.write("migrations/004_more.sql", "CREATE TABLE more (id INTEGER PRIMARY KEY);")
            interrupt(shop, "a library and a migration", run.given.slowness * 12)
            check_one_cluster(shop, hosts[:3])
            shop.list_hosts(hosts[1:])
            interrupt(shop, "a replacement", run.given.slowness * 10, "--remove", hosts[0].name)
            shop.expect("2", "new")
        check_one_cluster(shop, hosts[1:])
        for host in hosts:
            host.destroy()
    count(f"{sum(counts)} interrupted deployments")


def refusals(run: Run, network: Network) -> None:
    hosts = network.add(4)
    shop = Shop(run, network, "refused", hosts[:3])
    odd = "/usr/local/bin/uname"
    drop = "iptables-legacy -{} INPUT -p {} --dport {} -j DROP"
    for says, harm, repair in [
        ("no sudo", "mv /usr/bin/sudo /root", "mv /root/sudo /usr/bin"),
        ("without a password", "mv /etc/sudoers.d/admin /root", "mv /root/admin /etc/sudoers.d"),
        ("no python3", "mv /usr/bin/python3 /root", "mv /root/python3 /usr/bin"),
        ("aarch64-linux.tar.gz", f"echo echo Linux aarch64 >{odd}; chmod +x {odd}", f"rm {odd}"),
        ("No space left", "mount -t tmpfs -o size=1m none /opt", "umount -l /opt"),
        ("this deployment needs", "mount -t tmpfs -o size=9m none /var/lib", "umount -l /var/lib"),
        ("6004/tcp of", drop.format("A", "tcp", 6004), drop.format("D", "tcp", 6004)),
        ("6000/udp of", drop.format("A", "udp", 6000), drop.format("D", "udp", 6000)),
        ("has not set up", "mkdir -p /var/lib/outrigger/raft", "rm -r /var/lib/outrigger"),
        ("refused", "systemctl stop ssh", "systemctl start ssh"),
    ]:
        hosts[2].shell(harm)
        shop.deploy(says, code=1, says=says)
        hosts[2].shell(repair)

    def refuse(file: Path, change: Callable[[str], str], says: str, code: int = 1) -> None:
        text = file.read_text()
        file.write_text(change(text))
        shop.deploy(says, code=code, says=says)
        file.write_text(text)

    settings, secrets = shop.directory / "outrigger.toml", shop.directory / "production.env"
    other_key = network.key.with_suffix(".pub").read_text()
    refuse(network.known, lambda _: f"host1 {other_key}", "key for SSH has changed")
    refuse(network.known, lambda _: "", "does not know its key")
    refuse(settings, lambda it: it + "archiv = 1", "unknown field `archiv`", 2)
    refuse(settings, lambda it: it + "[node]\nlog_formt = 'json'", "log_format")
    secrets.write_text("")
    subprocess.check_call(
        "git init -q && git add -f production.env", shell=True, cwd=shop.directory
    )
    shop.deploy("a file of secrets in git", code=1, says="git rm --cached")
    subprocess.check_call(["git", "rm", "-qf", "production.env"], cwd=shop.directory)
    if secrets.exists() or any(it.shell("ls /etc/outrigger 2>/dev/null || true") for it in hosts):
        fail("a refused deployment has changed something")
    refuse(shop.directory / "requirements.txt", lambda it: it.replace("==1", "==9"), "rates==9")
    refuse(shop.directory / "app.py", lambda it: "import absent\n" + it, "No module named 'absent'")

    settings.write_bytes(b"\xef\xbb\xbf" + settings.read_bytes().replace(b"\n", b"\r\n"))
    shop.append("production.env", "BANK_KEY=first\n")
    both = [shop.start("deploy") for _ in range(2)]
    outputs = [shop.finish(it, "one of two") for it in both]
    if {it.returncode for it in both} != {0, 1} or "another deployment" not in "".join(outputs):
        fail(f"two deployments at once: {outputs}")
    refuse(secrets, lambda it: it.replace("BANK_KEY=first", ""), "`BANK_KEY=` to remove")
    refuse(secrets, lambda it: it.replace("BANK_KEY=first", "BANK_KEY"), "BANK_KEY has no value", 2)
    refuse(secrets, lambda _: "", "has keys already", 2)
    other = Shop(run, network, "other", hosts[3:])
    other.deploy("another cluster")
    refuse(secrets, lambda _: other.read("production.env"), "another cluster key")
    refuse(
        settings, lambda it: it.replace('host3"', 'host3", "admin@host4"'), "a node of the cluster"
    )
    check_one_cluster(shop, hosts[:3])


def manual(run: Run, network: Network) -> None:
    if not shutil.which("weed"):
        return skip("the operator's pages of the manual, which need weed")
    return follow_pages(run, network)


PARTS = {
    it.__name__: it
    for it in (short, units, typescript, changes, restore, history, kills, refusals, manual)
} | {"web": web, "web_typescript": web_typescript}


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("part", choices=PARTS)
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument("--slowness", type=float, default=1, help="stretches the drawn moments")
    parser.add_argument(
        "--debian", nargs="+", choices=DEBIAN, default=["13", "12"], help="of the hosts, in turn"
    )
    with begin(parser, "deploy") as run:
        if prepare_engine(run, run.given.debian):
            network = Network(run, run.given.debian)
            PARTS[run.given.part](run, network)
            count(f"{network.count} hosts with Debian {' and '.join(sorted(run.given.debian))}")
        else:
            skip("deploy, which needs Docker and ssh")


if __name__ == "__main__":
    main()
