"""A refusal lasts: three nodes keep their version, for each kind of refusal and each way by which files arrive.

The long stages `deploy-changes` and `chart` try the ways that need hosts and pods.
"""

import contextlib
import json
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
from support.billing import Billing
from support.cluster import harness
from support.judge_node import until

pytestmark = pytest.mark.first_python

SECOND = ', "2": "CREATE TABLE more (n)"'
BASE = [
    ('(text TEXT)"}', '(text TEXT)"' + SECOND + "}"),
    ("import App,", "import Reader, App,"),
    ("app.run()", '@app.query\ndef which(db: Reader) -> str:\n    return "kept"\n\napp.run()'),
]
TRIGGER = "CREATE TRIGGER copy AFTER INSERT ON notes BEGIN INSERT INTO more VALUES (new.txt); END"
LOSS = (
    "CREATE TABLE fewer (text TEXT); INSERT INTO fewer SELECT text FROM notes WHERE text <> 'a'; "
    "DROP TABLE notes; ALTER TABLE fewer RENAME TO notes"
)


class Kind(NamedTuple):
    change: tuple[str, str]
    reason: str
    can_be_forced: bool = True


KINDS = {
    "missing migration": Kind((SECOND, ""), "lacks the migration 2"),
    "other key": Kind(("str(order)", 'f"order/{order}"'), "another key"),
    "differences": Kind(('VALUES (?)", text', 'VALUES (?)", text.upper()'), "does other things"),
    "rolled back": Kind(("import uuid", "import uuid, time"), "was rolled back"),
    "trigger": Kind((SECOND, f'{SECOND}, "3": "{TRIGGER}"'), "txt", can_be_forced=False),
    "loss": Kind(
        (SECOND, f'{SECOND}, "3": "{LOSS}"'), "outrigger: drops notes", can_be_forced=False
    ),
}


class Site(Billing):
    """Three nodes of `outrigger dev`, which share their files."""

    def start(self, code: int) -> str:
        words = ["dev", "--detach", "--nodes=3", f"--port-base={self.port}"]
        return self.outrigger(*words, "--", sys.executable, str(self.folder / "app.py"), code=code)

    def install(self, kind: Kind) -> None:
        self.write(*BASE, kind.change, ('"kept"', '"new"'))

    def refuses(self, node: int) -> bool:
        address = f"http://127.0.0.1:{self.port + 10 * node + 3}/metrics"
        with contextlib.suppress(OSError), urllib.request.urlopen(address, timeout=10) as answer:
            return b"\noutrigger_program_refused 1" in answer.read()
        return False

    def runs(self) -> str:
        return self.outrigger("query", "which").strip().strip('"')

    def keeps_its_version(self) -> None:
        """A node that refuses its files has decided, so no switch is under way."""
        until(lambda: all(map(self.refuses, range(3))))
        assert self.runs() == "kept"


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with contextlib.ExitStack() as stack:
        it = Site(tmp_path, harness.reserve_ports(stack))
        it.address = f"127.0.0.1:{it.port + 3}"
        stack.callback(
            subprocess.run, ["outrigger", "stop", f"--data={tmp_path / 'data'}"], check=False
        )
        it.write(*BASE)
        it.start(code=0)
        it.call("note", text="a")
        it.call("note", text="b")
        it.call("pay", order=1, cents=5)
        yield it


@pytest.mark.parametrize("name", KINDS)
def test_three_nodes_keep_their_version_however_refused_files_arrive(site: Site, name: str) -> None:
    kind = KINDS[name]
    site.install(kind)
    if name == "rolled back":
        site.outrigger("upgrade")
        site.outrigger("rollback")

    # A cluster of `dev` stops at differences only with this flag, and the node makes the other checks without the command.
    if name in ("differences", "other key", "rolled back"):
        assert kind.reason in site.outrigger("upgrade", "--strict", code=1)
    for node in "123":
        site.outrigger("kill", node, "state-machine")
    site.keeps_its_version()
    assert kind.reason in site.outrigger("status", "--all")

    # The probe of the chart lets a pod with files that were rolled back serve the cluster's version.
    if name == "rolled back":
        site.outrigger("health", "--rollout", "--wait=1m")
        # A probe looks once, and fails while any node is behind.
        probe = ["outrigger", f"--data={site.folder / 'data'}", "upgrade", "--check", "--strict"]
        until(lambda: subprocess.run(probe, check=False).returncode == 0)
    else:
        site.outrigger("upgrade", "--check", "--strict", code=1)
    assert kind.reason in site.outrigger("upgrade", "--strict", code=1)
    site.keeps_its_version()

    site.outrigger("snapshot")
    site.outrigger("stop")
    assert kind.reason in site.start(code=1)
    site.keeps_its_version()

    other = site.folder / "other/app.py"
    other.parent.mkdir()
    other.write_bytes((site.folder / "app.py").read_bytes())
    assert kind.reason in site.outrigger("upgrade", "--", sys.executable, str(other), code=1)
    site.keeps_its_version()

    site.outrigger("upgrade", "--force", code=int(not kind.can_be_forced))
    assert site.runs() == ("new" if kind.can_be_forced else "kept")
    assert site.column("SELECT count(*) FROM notes") == [2]


def test_refusal_outlasts_the_commands_that_have_shown_it(site: Site) -> None:
    site.install(KINDS["other key"])
    site.outrigger("upgrade", code=1)
    assert "was refused: the same call gives these effects another key" in site.outrigger("log")

    site.outrigger("purge")
    assert "was refused before" in site.outrigger("upgrade", code=1)
    assert "upgrade --force" in site.outrigger("upgrade", "--accept-differences", code=1)
    assert site.runs() == "kept"


def test_probe_forces_only_the_named_version_and_only_once(site: Site) -> None:
    site.install(KINDS["rolled back"])
    site.outrigger("upgrade")
    version = json.loads(site.outrigger("rollback", "--output=json"))["rolled_back"]
    site.keeps_its_version()

    def probe(named: str) -> int:
        words = [
            "outrigger",
            f"--data={site.folder / 'data'}",
            "upgrade",
            "--check",
            f"--force={named}",
        ]
        return subprocess.run(words, check=False).returncode

    assert "--force=VERSION" in site.outrigger("upgrade", "--check", "--force", code=2)
    until(lambda: probe("0123456789abcdef") == 0)
    assert site.runs() == "kept"
    until(lambda: probe(version) == 0)
    until(lambda: site.runs() == "new")

    site.outrigger("rollback")
    until(lambda: probe(version) == 0)
    site.keeps_its_version()
