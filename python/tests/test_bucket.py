"""Archives and backups in a real S3 server. The long form: BUCKET_KILLS=20 BUCKET_MIB=1000 BUCKET_LOST_S=3 BUCKET_OUTAGE_S=600."""

import contextlib
import os
import re
import shutil
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from http.server import ThreadingHTTPServer
from pathlib import Path

import pytest
from support import s3_server
from support.archived_site import LOOK_INTERVAL, PROGRAM, VALUE, Site, family, read_of
from support.s3_server import SECRET, Server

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
IDLE_S = float(os.environ.get("BUCKET_IDLE_S", "3"))
MOST_MB = 200
MOST_REQUESTS_A_DAY = 5000


@pytest.fixture(scope="module")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    with s3_server.running(tmp_path_factory.mktemp("s3"), "backups") as server:
        yield server


@pytest.fixture
def site(s3: Server, request: pytest.FixtureRequest) -> Iterator[Site]:
    s3.fault = lambda *_: None
    s3.needs_checksums = False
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


@contextlib.contextmanager
def self_signed(s3: Server, folder: Path) -> Iterator[str]:
    """Serves the bucket with the certificate `store.pem`, which is its own authority."""
    make = """openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=store
        -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:TRUE -keyout store.key -out store.pem"""
    subprocess.run(make.split(), cwd=folder, capture_output=True, check=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "store.pem", folder / "store.key")

    with ThreadingHTTPServer(("127.0.0.1", 0), s3.proxy.RequestHandlerClass) as front:
        front.handle_error = s3.proxy.handle_error
        front.socket = tls.wrap_socket(
            front.socket, server_side=True, do_handshake_on_connect=False
        )
        threading.Thread(target=front.serve_forever, daemon=True).start()
        try:
            yield f"https://127.0.0.1:{front.server_port}"
        finally:
            front.shutdown()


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
    assert "begins no new cluster" in refusal and f"--load {site.url}/{old}" in refusal
    site.run("new-cluster", "node0")
    assert "begins no new cluster" in site.run(*site.command(0), code=2)
    shutil.rmtree(site.folder / "node0")
    site.run("new-key", "--archive", "key")
    site.start(0, "--load", site.url, "--replaces", old)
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
            site.join(node)
        site.shows(lambda: site.ask("members").count(" voter") == 3)
        for _ in range(KILLS):
            site.await_writes()
            leader = next(it for it in range(3) if site.leads(it))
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
    source, site.url = f"{site.url}/{old}", f"{site.url}-test"
    site.start(3, "--load", source)
    assert f"{new} ends later" in site.log(3)


def test_node_that_stops_leaves_all_in_the_bucket_and_the_next_one_goes_on(
    site: Site, s3: Server
) -> None:
    files_of_entries = set[str]()

    def fault(method: str, path: str) -> str | None:
        if method == "PUT" and ".entries" in path:
            files_of_entries.add(path)
        if ".backup" not in path:
            return None
        # Only a file that ends before the first backup can be deleted below.
        if method == "PUT" and len(files_of_entries) < 2:
            return "AccessDenied"
        return "SlowDownRead" if method == "GET" else None

    s3.fault = fault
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
    s3.fault = lambda method, path: "one key" if "?delete" in path else None
    site.start(0, "--archive-keep-for=1s")
    site.shows(lambda: "Saved and tried" in site.log())
    site.shows(lambda: "cannot delete old files" in site.ask("status", "--check"))
    site.shows(lambda: "the credentials do not allow it" in site.ask("status", "--check"))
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
    s3.needs_checksums = True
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
    # Each answer brings half of the rest, and that more often than the library would try.
    breaks = iter(["half"] * 15)
    s3.fault = lambda method, path: (
        next(breaks, None) if method == "GET" and ".backup" in path else None
    )
    source, site.url = site.url, f"{site.url}-again"
    site.start(0, "--load", source)
    assert site.rows(*select, select=digest) == rows and rows[0][0] == MIB // 4 * 4096
    print(f"{MIB} MiB; the most MB of each process: {peaks}")
    assert any("uploadId" in path for _, path in s3.requests) and max(peaks.values()) <= MOST_MB


def test_idle_cluster_makes_few_requests(site: Site, s3: Server) -> None:
    del site.plain[LOOK_INTERVAL]
    site.patience_s += IDLE_S
    site.start_archived(0)
    first, ends = len(s3.requests), time.monotonic() + IDLE_S
    site.shows(lambda: time.monotonic() >= ends)

    requests = s3.requests[first:]
    print(f"{len(requests)} requests in {IDLE_S} s")
    # The last entries of its start, and one request of each periodic kind, may fall into any time.
    assert len(requests) <= MOST_REQUESTS_A_DAY * IDLE_S / 86_400 + 4, requests


def test_dev_loads_a_bucket_into_a_new_directory(site: Site, s3: Server) -> None:
    site.start(0)
    with site.load():
        site.shows(lambda: "Saved and tried" in site.log())
        site.await_writes()
    rows = site.rows("--data=node0")
    backup = f"{site.url}-once/backup"
    site.run("save", "--data=node0", backup)
    (site.folder / "backup").write_bytes(s3.read(backup.removeprefix("s3://")))
    site.shows(lambda: f'"number": {rows[-1][0]}' in site.run("log", "--archive", site.url))
    site.nodes[0].terminate()
    site.nodes[0].wait()

    for number, source in enumerate([backup, "backup", site.url]):
        data = f"--data=dev{number}"
        flags = ["--detach", "--nodes=1", f"--port-base={site.base}", f"--load={source}"]
        try:
            site.run("dev", data, *flags, "--", sys.executable, "app.py")
            assert site.rows(data) == rows, source
        finally:
            site.run("stop", data, code=None)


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
        ("InvalidStorageClass", "InvalidStorageClass: Not for …."),
        ("down", "no usable answer"),
    ]:
        s3.fault = lambda *_, fault=fault: fault
        assert cause in refusal()
    s3.fault = lambda *_: None
    with self_signed(s3, site.folder) as endpoint:
        assert "self-signed" in refusal(AWS_ENDPOINT_URL=endpoint)
        site.run(
            "unpack", site.url, "trusted", AWS_ENDPOINT_URL=endpoint, AWS_CA_BUNDLE="store.pem"
        )
        by_name = endpoint.replace("127.0.0.1", "localhost")
        assert "not valid for name" in refusal(AWS_ENDPOINT_URL=by_name, AWS_CA_BUNDLE="store.pem")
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
