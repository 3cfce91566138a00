"""Neither an old cluster, nor an old branch, nor a second archiver takes the history of a service away."""

import contextlib
import json
import shutil
import subprocess
import threading
from collections.abc import Iterator
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from support import s3_server
from support.archived_site import Site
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
    with contextlib.ExitStack() as stack:
        site = Site(stack, s3, request.node.name[5:20])
        write_program(site, FIRST)
        yield site


def write_program(site: Site, migrations: dict[str, str]) -> None:
    (site.folder / "app.py").write_text(
        PAYING.format(folder=str(site.folder), migrations=migrations)
    )


def start_archived(site: Site, node: int, *flags: str) -> str:
    """Returns the id of its cluster."""
    site.start(node, *flags)
    site.shows(lambda: "Saved and tried" in site.log(node))
    return str(json.loads(site.ask("status", "--output=json", node=node))["cluster"])


def files_of(site: Site, s3: Server, kind: str = "") -> list[str]:
    return [it for it in s3.files(site.url.removeprefix("s3://")) if kind in it]


def test_replaced_cluster_stops_until_an_admin_overrules_that(site: Site, s3: Server) -> None:
    old = start_archived(site, 0)
    site.run("--data=node0", "call", "pay")
    site.kill(0)
    source = ("--load", f"{site.url}/{old}")
    assert "only these clusters" in site.run(
        *site.command(1, *source, "--replaces", "0" * 32, verb="new-cluster"), code=2
    )
    # The old hosts do not know the newest key.
    old_keys = (site.folder / "key").read_text()
    site.run("new-key", "--archive", "key")
    new = start_archived(site, 1, *source, "--replaces", old)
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
    assert "replaced: " in site.ask("sql", "--write", "DELETE FROM accounts")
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
    site.run("--data=node0", "resume", "--overrule", note)
    site.run("--data=node0", "call", "pay")
    site.shows(lambda: (site.folder / "paid").exists() and not files_of(site, s3, "successor"))
    site.shows(lambda: not files_of(site, s3, "stopped"))

    site.url += "-again"
    site.start(2, "--load", "fenced.backup")
    site.run("--data=node2", "call", "pay")


def test_restore_without_the_flag_and_a_forged_note_stop_nobody(site: Site, s3: Server) -> None:
    old = start_archived(site, 0)
    new = start_archived(site, 1, "--load", site.url)
    assert f"add --replaces {old}" in site.log(1)

    s3.write(
        f"{site.url.removeprefix('s3://')}/{old}/successor", json.dumps({"cluster": old}).encode()
    )
    site.kill(0)
    site.start(0)
    site.shows(lambda: f"the cluster {new} has written there" in site.ask("status", "--check"))
    site.shows(lambda: f"delete {site.url}/{old}/successor" in site.ask("status", "--check"))
    site.run("--data=node0", "status", "--check", code=1)
    site.run("--data=node0", "call", "pay")


def test_cluster_that_still_writes_is_replaced_only_at_a_named_moment(
    site: Site, s3: Server
) -> None:
    old = start_archived(site, 0)
    has_written = threading.Event()

    def write_during_the_download(method: str, path: str) -> None:
        if (
            method == "GET"
            and ".backup" in path.split("?", maxsplit=1)[0]
            and not has_written.is_set()
        ):
            has_written.set()
            before = files_of(site, s3)
            site.run("--data=node0", "call", "pay")
            site.shows(lambda: files_of(site, s3) != before)

    s3.fault = write_during_the_download
    unpack = ("unpack", site.url, "unpacked", "--replaces", old)
    assert "still grows" in site.run(*unpack, code=2)
    assert not files_of(site, s3, "successor")
    site.run(*unpack, "--until=0s")
    assert files_of(site, s3, "successor")


def test_archive_outlasts_a_second_writer_and_an_emptied_bucket(site: Site, s3: Server) -> None:
    start_archived(site, 0)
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
    start_archived(site, 0)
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
