"""Neither an old cluster, nor an old branch, nor a second archiver takes the history of a service away."""

import contextlib
import itertools
import json
import os
import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from support import s3_server
from support.archived_site import PROGRAM, Site
from support.s3_server import Server

from outrigger import AppClient, Transaction, Unavailable

pytestmark = [
    pytest.mark.first_python,
    pytest.mark.skipif(
        not shutil.which(s3_server.PROGRAM), reason=f"buckets: {s3_server.PROGRAM} is not installed"
    ),
]

# The bank takes a payment once the file `open` exists.
PAYING = """
import os
from outrigger import App, Effect, Transaction

HERE = {folder!r}
app = App("pay", migrations={migrations!r})

@app.command
def pay(tx: Transaction) -> None:
    tx.effect(wire)

@app.effect
def wire(effect: Effect) -> None:
    os.stat(HERE + "/open")
    with open(HERE + "/paid", "a") as file:
        print(effect.id, file=file)

app.run()
"""
FIRST = {"1": "CREATE TABLE accounts (cents INTEGER)"}


def pay(tx: Transaction) -> None:
    """Stands for the command of the program, in a client."""


@pytest.fixture(scope="module")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    with s3_server.running(tmp_path_factory.mktemp("s3"), "backups") as server:
        yield server


@pytest.fixture
def site(s3: Server, request: pytest.FixtureRequest) -> Iterator[Site]:
    s3.fault = lambda *_: None
    s3.ignores_conditions = False
    with contextlib.ExitStack() as stack:
        site = Site(stack, s3, request.node.name[5:20])
        write_program(site, FIRST)
        yield site


def write_program(site: Site, migrations: dict[str, str]) -> None:
    (site.folder / "app.py").write_text(
        PAYING.format(folder=str(site.folder), migrations=migrations)
    )


def files_of(site: Site, s3: Server, kind: str = "") -> list[str]:
    return [it for it in s3.files(site.url.removeprefix("s3://")) if kind in it]


@contextlib.contextmanager
def frozen_state_machine(site: Site) -> Iterator[None]:
    """It then answers no question, as on a host that has just booted."""
    lines = site.run("--data=node0", "ps").splitlines()
    (words,) = (line.split() for line in lines if "state-machine" in line)
    pid = int(next(word for word in words if word.isdigit()))
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def test_replaced_cluster_stops_until_an_admin_overrules_that(site: Site, s3: Server) -> None:
    old = site.start_archived(0)
    site.run("--data=node0", "call", "pay")
    site.kill(0)
    source = ("--load", f"{site.url}/{old}")
    assert "only these clusters" in site.run(
        *site.command(1, *source, "--replaces", "0" * 32, verb="new-cluster"), code=2
    )
    # The old hosts do not know the newest key.
    old_keys = (site.folder / "key").read_text()
    site.run("new-key", "--archive", "key")
    new = site.start_archived(1, *source, "--replaces", old)
    site.kill(1)
    all_keys = (site.folder / "key").read_text()
    (site.folder / "key").write_text(old_keys)

    (site.folder / "open").touch()
    site.launch(0)
    site.shows(lambda: "WRITES FAIL: replaced: " in site.ask("status", "--check"))
    client = site.stack.enter_context(contextlib.closing(AppClient(f"127.0.0.1:{site.base + 3}")))
    with pytest.raises(Unavailable, match="has restored this cluster elsewhere"):
        client.call(pay)
    with pytest.raises(HTTPError, match="503"):
        urlopen(f"http://127.0.0.1:{site.base + 3}/readyz?exclude=room")
    site.shows(lambda: files_of(site, s3, "stopped"))
    (site.folder / "key").write_text(all_keys)
    refusal = site.ask("sql", "--write", "DELETE FROM accounts")
    assert f"Use the cluster {new}" in refusal and "may have succeeded" not in refusal
    assert site.rows("--data=node0", select="SELECT count(*) FROM accounts") == [[0]]

    # The fence needs no bucket any more, and is in each snapshot.
    site.run("save", "--data=node0", "fenced.backup")
    site.kill(0)
    s3.fault = lambda _, path: "AccessDenied" if old in path else None
    site.launch(0)
    site.shows(lambda: "WRITES FAIL: replaced: " in site.ask("status", "--check"))
    s3.fault = lambda *_: None
    assert not (site.folder / "paid").exists()
    assert f"--replaces {old},{new}" in site.run(
        *site.command(2, *source, "--replaces", old, verb="new-cluster"), code=2
    )

    note = site.ask("status", "--check").split("--overrule ")[1].split()[0]
    assert "another note" in site.ask("resume", "--overrule", "typo")
    # Found by the simulation: a restore has trusted a fence whose end the bucket did not know yet.
    s3.fault = lambda method, _: "AccessDenied" if method == "PUT" else None
    assert "stays stopped" in site.ask("resume", "--overrule", note)
    s3.fault = lambda *_: None
    site.run("--data=node0", "resume", "--effects")
    with frozen_state_machine(site):
        assert "Effects are paused" in site.run("--data=node0", "resume", "--overrule", note)
    site.run("--data=node0", "call", "pay")
    assert not (site.folder / "paid").exists()
    site.run("--data=node0", "resume", "--effects")
    site.shows(lambda: (site.folder / "paid").exists())
    site.shows(lambda: not files_of(site, s3, f"{old}/s"))

    # So the successor stops in turn.
    site.launch(1)
    site.shows(lambda: "before the restore go on" in site.ask("status", "--check", node=1))

    site.url += "-again"
    site.start(2, "--load", "fenced.backup")
    site.run("--data=node2", "call", "pay")


def test_restore_that_names_nothing_or_fails_its_checks_stops_nobody(
    site: Site, s3: Server
) -> None:
    old = site.start_archived(0)
    site.run("save", "--data=node0", "single.backup")
    for flags, cause in [
        (["--load", site.url], f"--replaces {old}"),
        (["--load", "single.backup"], f"--replaces {old}"),
        (["--load", site.url, "--replaces", old, "--until=9h"], "restores"),
        (["--load", site.url, "--replaces", old, "--state-machine-flags=--typo"], "--typo"),
    ]:
        assert cause in site.run(*site.command(1, *flags, verb="new-cluster"), code=2)
    assert not files_of(site, s3, "successor")

    # A copy for a test, whose operator later gives it the prefix of production.
    url, site.url = site.url, f"{site.url}-test"
    site.start(1, "--load", url)
    assert "--old-cluster-is-off" in site.run("--data=node1", "effects", "resume", code=1)
    site.kill(1)
    site.url = url
    new = site.start_archived(1)
    site.shows(lambda: files_of(site, s3, f"{new}/"))

    s3.write(
        f"{site.url.removeprefix('s3://')}/{old}/successor", json.dumps({"cluster": old}).encode()
    )
    site.kill(0)
    site.start(0)
    site.shows(lambda: f"the cluster {new} has written there" in site.ask("status", "--check"))
    site.shows(lambda: f"delete {site.url}/{old}/successor" in site.ask("status", "--check"))
    site.run("--data=node0", "status", "--check", code=1)
    site.run("--data=node0", "call", "pay")

    # The flag also works afterwards.
    s3.delete(f"{site.url.removeprefix('s3://')}/{old}/successor")
    site.kill(1)
    site.start(1, "--replaces", "0" * 32)
    site.shows(lambda: "only these clusters" in site.log(1))
    site.kill(1)
    site.start(1, "--replaces", old)
    site.shows(lambda: "WRITES FAIL: replaced: " in site.ask("status", "--check"))


def test_cluster_that_takes_writes_is_replaced_only_on_request_and_loses_none(
    site: Site, s3: Server
) -> None:
    (site.folder / "app.py").write_text(PROGRAM)
    old = site.start_archived(0)
    unpack = ("unpack", site.url, "unpacked", "--replaces", old)
    with site.load(ends_badly=True):
        site.await_writes()
        assert "still grows" in site.run(*unpack, code=2)
        assert not files_of(site, s3, "successor")

        # It obeys its note, but cannot upload its last writes.
        s3.fault = lambda method, path: (
            "AccessDenied" if method == "PUT" and ".entries" in path else None
        )
        site.await_writes()
        assert "lacks its last writes" in site.run(*unpack, "--until=0s", code=1)

    s3.fault = lambda *_: None
    assert "its archive has all" in site.run(*unpack, "--until=0s")
    shutil.copytree(site.folder / "unpacked", site.folder / "copy")

    # As the chart does.
    new = site.start_archived(1, "--load", "unpacked")
    assert len(site.rows("--data=node1")) >= len(site.acknowledged)
    assert f"Use the cluster {new}" in site.ask("status", "--check")
    assert "effects are held" in site.run("--data=node1", "status", "--check", code=1)
    site.run("--data=node1", "effects", "resume")

    site.run(*site.command(2, "--load", "copy", verb="new-cluster"))
    assert "has begun with the same data" in site.run(*site.command(2), code=2)
    older = ("--load", f"{site.url}/{old}", "--replaces", new, "--until=0s")
    assert f"Restore {site.url}/{new}" in site.run(
        *site.command(3, *older, verb="new-cluster"), code=2
    )


def test_provider_without_conditional_writes_is_found_out(site: Site, s3: Server) -> None:
    old = site.start_archived(0)
    site.kill(0)

    def restore(node: int) -> str:
        flags = ("--load", f"{site.url}/{old}", "--replaces", old, "--until=0s")
        return site.run(*site.command(node, *flags, verb="new-cluster"), code=None)

    # Both have seen no note before either writes one.
    both, arrived = threading.Barrier(2), itertools.count()
    s3.ignores_conditions = True

    def wait_for_the_other(method: str, path: str) -> None:
        if method == "PUT" and "successor" in path and next(arrived) < 2:
            both.wait(60)

    s3.fault = wait_for_the_other
    with ThreadPoolExecutor() as pool:
        outputs = list(pool.map(restore, [1, 2]))

    [winner] = [it for it in outputs if "begins a cluster" in it]
    assert "ignores conditional writes" in winner
    assert any("another restore" in it for it in outputs), outputs


def test_only_a_gap_lets_effects_wait_for_the_bucket(site: Site, s3: Server) -> None:
    paid = site.folder / "paid"
    (site.folder / "open").touch()
    site.start_archived(0)
    for node in 1, 2:
        site.join(node)
    site.shows(lambda: site.ask("members").count(" voter") == 3)

    def pay_once() -> int:
        """Returns how many were paid before."""
        before = len(paid.read_text().split()) if paid.exists() else 0
        site.run("--data=node0", "--timeout-ms=60000", "call", "pay")
        return before

    def await_more_than(count: int) -> None:
        site.shows(lambda: paid.exists() and len(paid.read_text().split()) > count)

    s3.fault = lambda *_: "down"
    for node in 1, 2, 0, 1:
        site.nodes[node].terminate()
        site.nodes[node].wait()
        site.start(node)
        await_more_than(pay_once())

    for way_out in "the bucket", "an admin":
        s3.fault = lambda *_: "down"
        for node in range(3):
            site.kill(node)
        for node in range(3):
            site.launch(node)
        site.shows(lambda: "--overrule gap" in site.ask("status", "--check"))
        before = pay_once()

        # The next leader inherits the doubt.
        leader = next(it for it in range(3) if site.leads(it))
        site.kill(leader)
        site.start(leader)
        site.shows(lambda: "--overrule gap" in site.ask("status", "--check"))
        assert len(paid.read_text().split()) == before

        if way_out == "an admin":
            assert "Success" in site.run("--data=node0", "resume", "--overrule", "gap")
        else:
            s3.fault = lambda *_: None
        await_more_than(before)


def test_archive_outlasts_a_second_writer_and_an_emptied_bucket(site: Site, s3: Server) -> None:
    site.start_archived(0)
    (first,) = files_of(site, s3, ".backup")
    words = [
        "save",
        site.url,
        "--archive",
        "--every=1s",
        "--keep-for=1s",
        "--name=second",
        "--data=node0",
    ]
    variables = site.plain | site.variables
    with subprocess.Popen(
        ["outrigger", *words], cwd=site.folder, env=variables, stdout=subprocess.DEVNULL
    ) as second:
        try:
            site.shows(
                lambda: len(files_of(site, s3, ".backup")) > 5 or first not in files_of(site, s3)
            )
        finally:
            second.kill()
    assert first in files_of(site, s3)

    for file in files_of(site, s3):
        s3.delete(file)
    site.shows(lambda: files_of(site, s3, ".backup"))
    assert "somebody has deleted the newest backup" in site.log()
    site.shows(lambda: files_of(site, s3, "keep-for"))
    assert site.rows("as-of", site.url, "0s", select="SELECT count(*) FROM accounts") == [[0]]


def test_old_branch_comes_back_only_by_force(site: Site) -> None:
    def git(*words: str) -> str:
        identity = ["-c", "user.name=Tester", "-c", "user.email=t@localhost"]
        return subprocess.check_output(
            ["git", *identity, *words], cwd=site.folder, text=True
        ).strip()

    git("init", "--quiet")
    git("add", "app.py")
    git("commit", "--message=first")
    site.start_archived(0)
    write_program(site, FIRST | {"2_frozen": "ALTER TABLE accounts ADD frozen INTEGER"})
    git("commit", "--all", "--message=second")
    site.run("--data=node0", "upgrade")
    named = f"commit {git('rev-parse', 'HEAD')[:10]} by Tester"
    for words in (["status"], ["status", "--all"], ["log"]):
        assert named in site.ask(*words)

    git("checkout", "--quiet", "HEAD~")
    assert "lacks the migration 2_frozen" in site.run("--data=node0", "upgrade", code=1)
    assert f"is older than the running {named}" in site.run("--data=node0", "upgrade", "--force")

    # Now the running version lacks that migration, too.
    with (site.folder / "app.py").open("a") as file:
        file.write("# A correction.\n")
    assert "lacks the migration" not in site.run("--data=node0", "upgrade")
