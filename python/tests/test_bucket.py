"""Archives and backups in a real S3 server. The long form: BUCKET_KILLS=20 BUCKET_MIB=1000 BUCKET_LOST_S=3 BUCKET_OUTAGE_S=600."""

import contextlib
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
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support import s3_server
from support.cluster import harness
from support.s3_server import KEY_ID, SECRET, Server

from outrigger import AppClient

pytestmark = [
    pytest.mark.first_python,
    pytest.mark.skipif(
        not shutil.which(s3_server.PROGRAM), reason=f"buckets: {s3_server.PROGRAM} is not installed"
    ),
]

KILLS = int(os.environ.get("BUCKET_KILLS", "1"))
MIB = int(os.environ.get("BUCKET_MIB", "12"))
# By default, it allows for a busy machine.
LOST_S = float(os.environ.get("BUCKET_LOST_S", "60"))
OUTAGE_S = float(os.environ.get("BUCKET_OUTAGE_S", "0"))
MOST_MB = 200
VALUE = "a-value-of-a-row"
PROGRAM = f"""
from outrigger import App, Transaction

app = App("notes", migrations={{"1": "CREATE TABLE notes (number INTEGER PRIMARY KEY, entry INTEGER, text TEXT); CREATE TABLE ballast (bytes BLOB)"}}, edition=2027)

@app.command
def note(tx: Transaction, number: int) -> None:
    tx.sql("INSERT INTO notes VALUES (?, ?, '{VALUE}')", number, tx.index)

@app.command
def fill(tx: Transaction) -> None:
    numbers = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 4096)"
    tx.sql(numbers + " INSERT INTO ballast SELECT randomblob(1024) FROM n")

app.run()
"""


@pytest.fixture(scope="module")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    with s3_server.running(tmp_path_factory.mktemp("s3"), "backups") as server:
        yield server


def read_of(pid: int, name: str) -> str:
    """Returns nothing for a process that has ended."""
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/{name}").read_text()
    return ""


def family(pid: int) -> list[int]:
    children = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, check=False).stdout
    return [pid, *(it for child in children.split() for it in family(int(child)))]


class Site:
    """The nodes of one service, and its prefix."""

    def __init__(self, stack: contextlib.ExitStack, s3: Server, prefix: str) -> None:
        # The paths of sockets are short.
        self.folder, self.base = (
            Path(stack.enter_context(tempfile.TemporaryDirectory())),
            harness.reserve_ports(stack),
        )
        self.stack, self.url, self.nodes = (
            stack,
            f"s3://backups/{prefix}",
            dict[int, subprocess.Popen[bytes]](),
        )
        self.acknowledged: list[float] = []
        self.patience_s = 180
        (self.folder / "app.py").write_text(PROGRAM)
        (self.folder / "credentials").write_text(
            f"[default]\r\naws_access_key_id = {KEY_ID}\r\naws_secret_access_key = {SECRET}\r\nendpoint_url = {s3.endpoint}\r\n"
        )
        self.plain = {
            name: value for name, value in os.environ.items() if not name.startswith("AWS_")
        } | {"HOME": str(self.folder)}
        self.variables = {
            "AWS_ACCESS_KEY_ID": KEY_ID,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_ENDPOINT_URL": s3.endpoint,
            "OUTRIGGER_ARCHIVE_KEY_FILE": "key",
        }
        assert "away from the machines" in self.run("new-key", "--archive", "key")

    def run(self, *words: str, code: int | None = 0, **variables: str) -> str:
        done = subprocess.run(
            ["outrigger", *words],
            cwd=self.folder,
            env=self.plain | self.variables | variables,
            capture_output=True,
            text=True,
            check=False,
        )
        assert code in (None, done.returncode) and SECRET not in done.stdout + done.stderr, (
            done.stdout + done.stderr
        )
        return done.stdout + done.stderr

    def ask(self, *words: str, node: int = 0) -> str:
        return self.run(f"--data=node{node}", *words, code=None)

    def command(self, node: int, *flags: str) -> list[str]:
        return [
            "node",
            f"node{node}",
            f"--port-base={self.base + 10 * node}",
            f"--name=node{node}",
            f"--archive={self.url}",
            "--archive-key-file=key",
            "--archive-credentials=credentials",
            *flags,
            "--",
            sys.executable,
            "app.py",
        ]

    def start(self, node: int, *flags: str) -> None:
        with (self.folder / f"log{node}").open("a") as log:
            process = subprocess.Popen(
                ["outrigger", *self.command(node, *flags)],
                cwd=self.folder,
                env=self.plain,
                stdout=log,
                stderr=log,
            )
        self.nodes[node] = self.stack.enter_context(process)
        self.stack.callback(process.terminate)
        self.shows(
            lambda: (
                process.poll() is not None or self.ask("health", node=node).startswith("healthy")
            )
        )
        assert process.poll() is None, self.log(node)

    def log(self, node: int = 0) -> str:
        return (self.folder / f"log{node}").read_text()

    def shows(self, holds: Any) -> None:
        deadline = time.monotonic() + self.patience_s
        while not holds():
            assert time.monotonic() < deadline, [
                self.ask("status"),
                *(self.log(it)[-3000:] for it in self.nodes),
            ]
            time.sleep(0.1)

    def kill(self, node: int) -> None:
        """As a loss of power does: no process of the node can finish anything."""
        processes = family(self.nodes[node].pid)
        for sent in signal.SIGSTOP, signal.SIGKILL:
            for pid in processes:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, sent)
        self.nodes[node].wait()
        names = f"{self.folder}/node{node} |--data-dir node{node} .*--port-base {self.base + 10 * node} "
        self.shows(
            lambda: (
                subprocess.run(
                    ["pgrep", "-f", "--", names], capture_output=True, check=False
                ).returncode
                and not any(read_of(pid, "cmdline") for pid in processes)
            )
        )

    @contextlib.contextmanager
    def load(self, *, ends_badly: bool = False) -> Iterator[None]:
        """Each write must succeed, unless the only node is ended meanwhile."""
        ended, failures = threading.Event(), list[Exception]()

        def write() -> None:
            with contextlib.closing(
                AppClient(
                    ",".join(f"127.0.0.1:{self.base + 10 * it + 3}" for it in range(3)),
                    3 if ends_badly else 120,
                )
            ) as client:
                while not ended.wait(0.02) and (ends_badly or not failures):
                    try:
                        client._exchange(
                            False,
                            f'note {{"number": {len(self.acknowledged)}}}',
                            {"Idempotency-Key": f"{len(self.acknowledged)}"},
                        )
                        self.acknowledged.append(time.time())
                    except Exception as error:  # noqa: BLE001
                        failures.append(error)

        (writer := threading.Thread(target=write)).start()
        try:
            yield
        finally:
            ended.set()
            writer.join()
        assert ends_badly or not failures

    def await_writes(self, count: int = 20) -> None:
        wanted = len(self.acknowledged) + count
        self.shows(lambda: len(self.acknowledged) >= wanted)

    def rows(self, *place: str, select: str = "SELECT number, entry FROM notes") -> list[list[int]]:
        return list(
            json.loads(
                next(
                    it
                    for it in self.run(*place, "sql", "--output=json", select).splitlines()
                    if it[0] == "{"
                )
            )["rows"]
        )


@pytest.fixture
def site(s3: Server, request: pytest.FixtureRequest) -> Iterator[Site]:
    s3.fault = lambda *_: None
    with contextlib.ExitStack() as stack:
        yield (site := Site(stack, s3, request.node.name[5:20]))
        # pytest shows it after a failure.
        for node in site.nodes:
            print(
                *(
                    it
                    for it in site.log(node).splitlines()[-400:]
                    if " archive: " in it or "WARN" in it
                ),
                sep="\n",
                file=sys.stderr,
            )


def test_lost_machine_comes_back_and_grows_to_three(site: Site, s3: Server) -> None:
    site.start(0)
    with site.load(ends_badly=True):
        site.shows(
            lambda: (
                "Saved and tried" in site.log() and "1 node; the archive is" in site.ask("status")
            )
        )
        site.await_writes()
        before, killed = site.rows("--data=node0"), time.time()
        site.kill(0)
    [old] = {it.split("/")[2] for it in s3.files(site.url.removeprefix("s3://"))}
    shutil.rmtree(site.folder / "node0")
    refusal = site.run(*site.command(0), code=2)
    assert "begins no new cluster" in refusal
    site.run("new-key", "--archive", "key")
    site.start(0, "--load", site.url)
    assert "Loading the state after entry" in site.log() and "may lack" not in site.log()
    kept = site.rows("--data=node0")
    lost_s = killed - min([killed, *site.acknowledged[len(kept) :]])
    print(f"the writes of the last {lost_s:.1f} s are lost")
    assert kept[: len(before)] == before[: len(kept)] and lost_s <= LOST_S
    site.acknowledged = [0] * len(kept)
    site.shows(
        lambda: (
            "other clusters beside it" in site.ask("status")
            and site.log().count("Saved and tried") == 2
        )
    )
    assert "gap" not in site.ask("status") + site.log()
    (site.folder / "key").rename(site.folder / "lost-key")
    site.run("new-key", "--archive", "key")
    # If an entry has come between the backups, the trial of the new one misses the old key.
    site.shows(
        lambda: site.log().count("Saved and tried") == 3 or "fails its restore test" in site.log()
    )
    with (site.folder / "key").open("a") as key:
        key.write((site.folder / "lost-key").read_text())
    several = site.run("as-of", site.url, "0s", "sql", "SELECT 1", code=2)
    new = next(line.split()[0] for line in several.splitlines() if "ends at" in line)

    with site.load():
        for node in (1, 2):
            site.start(
                node,
                "--join-token",
                site.ask("token", "join").split()[0],
                f"--join=127.0.0.1:{site.base}",
            )
        site.shows(lambda: site.ask("members").count(" voter") == 3)
        for _ in range(KILLS):
            site.await_writes()
            leader = next(
                it
                for it in range(3)
                if json.loads(site.ask("status", "--output=json", node=it))["role"] == "leader"
            )
            site.kill(leader)
            site.await_writes()
            site.start(leader, f"--join=127.0.0.1:{site.base + 10 * ((leader + 1) % 3)}")
        s3.fault = lambda *_: "SlowDown"
        site.shows(lambda: "overloaded" in site.ask("status", "--check"))
        ends = time.time() + OUTAGE_S
        site.await_writes()
        while time.time() < ends:
            site.await_writes(200)
            assert "overloaded" in site.ask("status", "--check")
        s3.fault = lambda *_: None
        site.await_writes()
    final = site.rows("--data=node0")
    assert len(final) == len(site.acknowledged)
    site.shows(lambda: f'"number": {final[-1][0]}' in site.run("log", "--archive", new))
    assert "lacks" not in site.run("log", "--archive", new)
    s3.fault = lambda method, path: (
        "half" if method == "GET" and len(s3.requests) % 5 == 0 else None
    )
    later = final[len(kept) :]
    for _, entry in [*later[1 :: len(later) // KILLS + 1][: KILLS - 1], later[-1]]:
        assert site.rows("as-of", new, str(entry)) == final[: len(kept)] + [
            it for it in later if it[1] <= entry
        ]
    everything = b"".join(s3.read(it) for it in s3.files(site.url.removeprefix("s3://")))
    assert not any(
        it in everything
        for it in (VALUE.encode(), b"Transaction", b"SQLite", b"\x04\x22\x4d\x18\x70")
    )
    assert not any(SECRET in site.log(it) for it in range(3))
    # The first answer to the first listing breaks off.
    broken = iter(["half"])
    s3.fault = lambda _, path: next(broken, None) if "list-type" in path and old in path else None
    site.start(3, "--load", f"{site.url}/{old}")
    assert f"{new} ends later" in site.log(3)


def test_node_that_stops_leaves_all_in_the_bucket_and_the_next_one_goes_on(
    site: Site, s3: Server
) -> None:
    s3.fault = lambda method, path: "SlowDown" if method == "GET" and ".backup" in path else None
    # The archiver begins first. A backup from before the first version would lead to no later entry.
    (site.folder / "app.py").write_text(f"import time\ntime.sleep(2)\n{PROGRAM}")
    site.start(0)
    with site.load(ends_badly=True):
        site.shows(
            lambda: any(
                method == "GET" and ".backup" in path and "node_that" in path
                for method, path in s3.requests
            )
        )
        site.await_writes()
        site.nodes[0].terminate()
        assert site.nodes[0].wait() == 0
    s3.fault = lambda *_: None
    assert "may lack" not in site.log()
    assert len(site.rows("as-of", site.url, "0s")) >= len(site.acknowledged)
    # The backup has had no trial so far.
    assert "Saved and tried" not in site.log()
    s3.fault = lambda method, path: "AccessDenied" if "?delete" in path else None
    site.start(0, "--archive-keep-for=1s")
    site.shows(lambda: "Saved and tried" in site.log())
    site.shows(lambda: "cannot delete old files" in site.ask("status", "--check"))
    s3.fault = lambda *_: None
    site.shows(lambda: "cannot delete old files" not in site.ask("status", "--check"))
    s3.fault = lambda *_: "SlowDown"
    with site.load():
        site.await_writes()
    site.nodes[0].terminate()
    assert site.nodes[0].wait() == 0 and "may lack the last entries" in site.log()


def test_large_data_goes_up_and_comes_back_in_little_memory(site: Site, s3: Server) -> None:
    peaks, ended = dict[str, int](), threading.Event()

    def watch() -> None:
        while not ended.wait(0.5):
            for pid in [it for node in list(site.nodes.values()) for it in family(node.pid)]:
                name = " ".join(Path(it).name for it in read_of(pid, "cmdline").split("\0")[:2])
                for kib in re.findall(r"VmHWM:\s*(\d+)", read_of(pid, "status")):
                    peaks[name] = max(peaks.get(name, 0), int(kib) * 1024 // 10**6)

    threading.Thread(target=watch, daemon=True).start()
    site.stack.callback(ended.set)
    site.patience_s += MIB
    site.start(0)
    for _ in range(MIB // 4):
        site.run("--data=node0", "--timeout-ms=120000", "submit", "fill")
    digest = "SELECT count(*), sum(unicode(substr(hex(bytes), 2000))) FROM ballast"
    select = ("--timeout-ms=120000", "--data=node0")
    rows = site.rows(*select, select=digest)
    site.nodes[0].terminate()
    site.nodes[0].wait()
    # Under a new prefix, the first backup has all rows.
    site.url += "-whole"
    site.start(0)
    site.shows(lambda: re.search(f"Saved and tried.*{site.url}/", site.log()))
    site.nodes[0].terminate()
    site.nodes[0].wait()
    shutil.rmtree(site.folder / "node0")
    site.start(0, "--load", site.url)
    assert site.rows(*select, select=digest) == rows and rows[0][0] == MIB // 4 * 4096
    print(f"{MIB} MiB; the most MB of each process: {peaks}")
    assert any("uploadId" in path for _, path in s3.requests) and max(peaks.values()) <= MOST_MB


def test_each_mistake_and_each_bad_file_is_named(site: Site, s3: Server) -> None:
    assert "archive_credentials" in site.run("node", "x", f"--archive={site.url}", code=2)
    site.start(0)
    with site.load():
        site.shows(lambda: "Saved and tried" in site.log())
        site.await_writes()
    rows = site.rows("--data=node0")
    site.run("save", "--data=node0", f"{site.url}-once/b")
    assert "it exists" in site.run("save", "--data=node0", f"{site.url}-once/b", code=1)
    assert "new-key --archive" in site.run(
        "save", "--data=node0", f"{site.url}-once/c", code=1, OUTRIGGER_ARCHIVE_KEY_FILE=""
    )
    site.run("export", "--from", f"{site.url}-once/b", "rows.sqlite")
    site.shows(lambda: f'"number": {rows[-1][0]}' in site.run("log", "--archive", site.url))
    site.ask("sql", "--write", "DELETE FROM notes")
    site.run("bring-back", "--data=node0", site.url, str(rows[-1][1]), "notes")
    assert site.rows("--data=node0") == rows
    site.kill(0)

    def refusal(url: str = site.url, **variables: str) -> str:
        said = site.run("unpack", url, "unpacked", code=None, **variables)
        assert not (site.folder / "unpacked").exists(), said
        return said

    site.run("new-key", "--archive", "other")
    assert "is encrypted with the key" in refusal(OUTRIGGER_ARCHIVE_KEY_FILE="other")
    assert "secret access key is wrong" in refusal(AWS_SECRET_ACCESS_KEY="wrong")
    assert "is not known" in refusal(AWS_ACCESS_KEY_ID="wrong")
    assert "no credentials" in refusal(AWS_ACCESS_KEY_ID="")
    assert "does not exist" in refusal("s3://missing/x")
    for fault, cause in [
        ("RequestTimeTooSkewed", "clock"),
        ("AuthorizationHeaderMalformed", "another region"),
        ("down", "no usable answer"),
    ]:
        s3.fault = lambda *_, fault=fault: fault
        assert cause in refusal()
    s3.fault = lambda *_: None
    files = s3.files(site.url.removeprefix("s3://"))
    backup, entries = (max(it for it in files if kind in it) for kind in (".backup", ".entries"))
    good = s3.read(backup)
    for bad, cause in [
        (good[:-9], "changed or cut"),
        (good[:-1] + bytes([good[-1] ^ 1]), "changed or cut"),
        (s3.read(entries), "has the content of"),
        (b"planted", "not encrypted"),
    ]:
        s3.write(backup, bad)
        assert cause in refusal()
    s3.write(backup, good)
    for number in range(1001):  # They come first, so the archive is on the second page of the list.
        s3.write(f"{backup.rpartition('/')[0]}/!{number}", b"x")
    site.run("unpack", site.url, "unpacked")
    (site.folder / "copied").mkdir()
    for file in files:
        (site.folder / "copied" / file.rpartition("/")[2]).write_bytes(s3.read(file))
    assert site.rows("as-of", "copied", str(rows[-1][1])) == rows
    site.url, good_url = "s3:/backups/typo", site.url
    site.start(0)
    site.shows(lambda: "archive needs s3://" in site.ask("status", "--check"))
    site.kill(0)
    site.url = f"{good_url}-new"
    site.start(1, "--load", site.url.replace("-new", "-once/b"))
    assert site.rows("--data=node1") == rows
    assert not (site.folder / "node1/from-bucket.backup").exists()
