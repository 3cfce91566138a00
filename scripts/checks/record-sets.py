#!/usr/bin/env python3
"""Records the sets with programs, crashes and archives of a release. release-fixtures.sh calls this script.

usage: record-sets.py COMMIT [SET…]

The release's own executable and packages write each set, and answer the questions about it. A set
that exists is kept. outrigger/tests/releases/README.md describes the sets.
"""

import contextlib
import dataclasses
import itertools
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from old_data import (
    PARTS,
    RECORDED_PORT_BASE,
    RELEASES,
    ROOT,
    Answers,
    Failed,
    Kind,
    Recording,
    Site,
    finish_work,
    order_of,
    wait_until,
)

PROGRAMS = RELEASES / "programs"
# The first level whose releases have each feature.
TIMERS = 3
TABLES = 7
ARCHIVES = 7
WORKFLOWS = 12
EDITION = 13
EXACT_ARITHMETIC = 14
# Release 0.0.1 has only the store, and no program `outrigger`.
OLDEST = "9e7614db"
# The release that upgrades the cluster of 0.1.12 in the set `rise`.
RISES = {"9c647e73": "3e42bcf2"}
CLIENTS = 4
TWO_CENTURIES_S = 200 * 365 * 86_400
# Larger files are copies of an executable, or space that a node has reserved.
MOST_FILE_BYTES = 1 << 20

FIRST_MIGRATION = """\
CREATE TABLE orders (
    item TEXT PRIMARY KEY, price {amount} NOT NULL, due TEXT, placed TEXT, stamped TEXT, luck INTEGER
);
CREATE TABLE events (item TEXT NOT NULL, event TEXT NOT NULL);
CREATE TABLE ticks (name TEXT NOT NULL);
"""
SECOND_MIGRATION = """\
ALTER TABLE orders ADD COLUMN note TEXT;
UPDATE orders SET note = 'migrated ' || item;
"""
# The tables of the program, and those of the node that have the program's waiting work.
TABLE_NAMES = (
    "orders events ticks outrigger_work outrigger_effects outrigger_keys outrigger_workflows "
    "outrigger_steps outrigger_messages"
)
# Of each listing, the fields that depend neither on the clock nor on the present leader.
LASTING_FIELDS = {
    "timers": ("waiting", ["id", "at_ms"]),
    "effects": ("effects", ["id", "name", "time_ms"]),
    "workflows": ("workflows", ["id", "name", "state", "started_ms", "waits_for"]),
}


@dataclass
class Release:
    commit: str
    # Its packages, examples and scripts.
    sources: Path

    @property
    def level(self) -> int:
        file = self.sources / "protocol/src/level.rs"
        known = file.exists() and re.search(r"const KNOWN: Level = (\d+);", file.read_text())
        return int(known[1]) if known else 0

    def built(self, program: str = "outrigger") -> Path:
        script = ROOT / "scripts/checks/build-release.sh"
        return Path(subprocess.check_output([script, self.commit, program], text=True).strip())

    def site(self, root: Path) -> Site:
        if self.commit == OLDEST:
            return OldestSite(self.built("raft-client"), root, RECORDED_PORT_BASE, release=self)
        variables = {"PYTHONPATH": str(self.sources / "site-packages")}
        return Site(self.built(), root, RECORDED_PORT_BASE, variables)


@dataclass(kw_only=True)
class OldestSite(Site):
    """Release 0.0.1 starts its three programs with a script."""

    release: Release

    @contextlib.contextmanager
    def dev(self, *flags: str | Path) -> Iterator[None]:
        for program in ("raft", "member", "state-machine"):
            self.release.built(program)
        script = self.release.sources / "scripts/cluster.sh"
        environment = self.environment() | {
            "BIN": str(self.outrigger.parent),
            "DATA_DIR": str(self.root / "data"),
            "PORT_BASE": str(self.port_base),
        }
        try:
            subprocess.run([script, "up", "3"], env=environment, check=True)
            yield
        finally:
            subprocess.run([script, "down"], env=environment, check=True)


def check_out(commit: str, work: Path) -> Release:
    sources = work / commit
    sources.mkdir()
    tree = subprocess.check_output(["git", "-C", ROOT, "archive", commit])
    subprocess.run(["tar", "-x", "-C", sources], input=tree, check=True)
    # Under this name, the package is no part of the program's version, as after `pip install`.
    if (sources / "python").exists():
        (sources / "python").rename(sources / "site-packages")
    return Release(commit, sources)


# --- The programs ---------------------------------------------------------------------------------


def install(release: Release, site: Site, recording: Recording) -> None:
    """Writes the files of the program, and notes the flags that start it."""
    directory = site.root / "program"
    match recording.kind:
        case "own state":
            shutil.copy(PROGRAMS / "seats.py", directory)
            if release.level < TABLES:
                shutil.copy(release.sources / "examples/python/outrigger.py", directory)
            recording.program = ["--", "python3", "seats.py"]
        case "executable":
            example = "seats" if release.level >= TIMERS else "bank"
            shutil.copy(release.built(example), directory)
            recording.program = ["--executable", f"./{example}"]
        case "python":
            install_ledger(release, directory / "ledger.py", recording)
            recording.program = ["--", "python3", "ledger.py"]
        case "typescript":
            install_ledger(release, directory / "ledger.mjs", recording)
            (directory / "package.json").write_text("{}\n")
            site.install_typescript(release.sources)
            recording.program = ["--", "node", "ledger.mjs"]


def install_ledger(release: Release, file: Path, recording: Recording) -> None:
    code = (PROGRAMS / file.name).read_text()
    if not recording.names_edition:
        code = re.sub(r", edition(=|: )2027", "", code)
    elif release.level < EXACT_ARITHMETIC:
        code = code.replace("price + ?", "decimal_add(price, ?)")
    if release.level < WORKFLOWS:
        code = re.sub(r"(?s)(#|//) Workflows begin.*Workflows end\.\n", "", code)
    file.write_text(code)

    amount = "TEXT COLLATE decimal" if release.level >= WORKFLOWS else "TEXT"
    (file.parent / "migrations").mkdir()
    (file.parent / "migrations/001_orders.sql").write_text(FIRST_MIGRATION.format(amount=amount))


def upgrade(release: Release, site: Site, recording: Recording) -> None:
    if recording.has_tables():
        (site.root / "program/migrations/002_note.sql").write_text(SECOND_MIGRATION)
        site.control("upgrade")
    elif recording.kind == "own state" and release.level >= TIMERS:
        with (site.root / "program/seats.py").open("a") as file:
            file.write("# The second version.\n")
        site.control("upgrade")


def write_part(release: Release, site: Site, recording: Recording, part: str) -> None:
    if recording.has_tables():
        write_order(release, site, recording, part)
    elif recording.kind == "store":
        site.http(f"PUT /v1/kv/{part}", f"value of {part}")
        site.http("PUT /v1/kv/changed", part)
    elif release.level >= TIMERS:
        for seat, seconds in (("held", TWO_CENTURIES_S), ("sold", TWO_CENTURIES_S), ("over", 0)):
            site.http("POST /v1/submit", f"hold {seat}-{part} {seconds}")
        site.http("POST /v1/submit", f"buy sold-{part}")
        wait_until("the hold ends", lambda: site.ask(f"POST /v1/query over-{part}") == "free")
    elif recording.kind == "own state":
        site.http("POST /v1/submit", f"give sold-{part}")
    else:
        site.http("POST /v1/submit", f"deposit sold-{part} {len(part)}")


def write_order(release: Release, site: Site, recording: Recording, part: str) -> None:
    def has_row(source: str) -> bool:
        return bool(site.ask(shlex.join(["sql", f"SELECT 1 FROM {source}"]))["rows"])

    key: dict[str, Any] = {"Idempotency-Key": f"key-{part}"}
    site.http("POST /v1/call/order", json.dumps(order_of(part)), **key)
    wait_until("the timer fires", lambda: has_row(f"events WHERE item = '{part}'"))

    if not recording.names_edition:
        site.call("be_lenient", item=part)

    if release.level >= WORKFLOWS:
        site.call("ship", **order_of(part))
        step = f"outrigger_steps WHERE workflow = '{part}' AND kind = 'receive'"
        wait_until("the workflow waits", lambda: has_row(step))


# --- The questions --------------------------------------------------------------------------------


def all_rows(site: Site) -> str:
    """Returns one question for all rows. It names the columns, because a later release may add some."""
    tables = site.ask("sql 'SELECT name FROM sqlite_schema'")["rows"]
    selects = []
    for table in TABLE_NAMES.split():
        if table == "outrigger_keys":
            # Its other columns are secret.
            selects.append(f"SELECT '{table}', json_array(key, name, end_ms) FROM {table}")
        elif [table] in tables:
            columns = site.ask(f"sql 'SELECT * FROM {table} LIMIT 0'")["columns"]
            selects.append(f"SELECT '{table}', json_array({', '.join(columns)}) FROM {table}")
    return f'sql "{" UNION ALL ".join(selects)} ORDER BY 1, 2"'


def only(fields: list[str], items: list[Any]) -> list[Any]:
    return [{name: item[name] for name in fields if name in item} for item in items]


def lasting(answer: Any) -> Any:
    """Leaves out what a restore changes: the indexes of the answer and of its pairs."""
    if not isinstance(answer, dict):
        return answer
    if "pairs" in answer:
        return {"pairs": only(["key", "value"], answer["pairs"])}
    return {name: answer[name] for name in ("rows", "result", "value") if name in answer} or answer


def ask_all(release: Release, site: Site, recording: Recording) -> Answers:
    if recording.kind == "store":
        return {"GET /v1/kv": lasting(site.ask("GET /v1/kv"))}
    if recording.has_tables():
        questions = [all_rows(site)]
    else:
        seats = itertools.product(("held", "sold", "over"), PARTS)
        questions = [f"POST /v1/query {seat}-{part}" for seat, part in seats]
    answers = {question: lasting(site.ask(question)) for question in questions}

    listings = ["effects"] if release.level >= TIMERS else []
    listings += ["timers"] if release.level >= TABLES else []
    listings += ["workflows"] if release.level >= WORKFLOWS and recording.has_tables() else []
    for listing in listings:
        name, fields = LASTING_FIELDS[listing]
        answers[listing] = {name: only(fields, site.ask(listing)[name])}
    return answers


def questions_of_moment(site: Site, recording: Recording) -> list[str]:
    if recording.has_tables():
        return [all_rows(site)]
    return ["list"] if recording.kind == "store" else ["query sold-middle", "query held-log"]


@contextlib.contextmanager
def reopened(release: Release, site: Site, recording: Recording) -> Iterator[Site]:
    """Runs a copy of the stopped cluster, so that the set stays as it is."""
    root = site.root.with_name(f"{site.root.name}-copy")
    subprocess.run(["cp", "-a", "--sparse=always", site.root, root], check=True)
    shutil.rmtree(root / "switches")
    copy = release.site(root)
    copy.switch_on(*recording.switches)
    with copy.dev(*recording.program):
        copy.take_steps()
        yield copy


# --- The sets -------------------------------------------------------------------------------------


def new_cluster(site: Site, recording: Recording) -> contextlib.AbstractContextManager[None]:
    flags = ["--nodes", str(recording.nodes), "--port-base", str(site.port_base)]
    return site.dev(*flags, *recording.program)


@contextlib.contextmanager
def archived(site: Site, recording: Recording) -> Iterator[Callable[[], None]]:
    """Keeps an archive. Yields a function that notes the present moment, with the answers of `as-of`."""

    def note_moment() -> None:
        entry = str(site.status()["applied_index"])
        answers = {it: lasting(site.ask(it)) for it in questions_of_moment(site, recording)}

        def has_moment() -> bool:
            return all(lasting(site.ask_archive(entry, it)) == answers[it] for it in answers)

        wait_until("the archive answers as the cluster does", has_moment)
        recording.moments[entry] = answers

    with site.in_background(
        "save", "--archive", site.root / "archive", "--data", site.root / "data"
    ):
        wait_until("the archive has a backup", lambda: "restores from" in site.control("status"))
        yield note_moment


def record_stopped(release: Release, site: Site, recording: Recording) -> None:
    """One node that has stopped in good order, and its archive."""
    with new_cluster(site, recording), contextlib.ExitStack() as stack:
        write_part(release, site, recording, "snapshot")
        site.run("--data", site.root / "data", "snapshot", "node1")
        # An archive is not whole without its copy of the executable, which is too large for a set.
        has_archive = release.level >= ARCHIVES and recording.kind != "executable"
        note_moment = (
            stack.enter_context(archived(site, recording)) if has_archive else lambda: None
        )
        note_moment()

        write_part(release, site, recording, "middle")
        note_moment()

        upgrade(release, site, recording)
        write_part(release, site, recording, "log")
        note_moment()
    note_answers(release, site, recording)


def note_answers(release: Release, site: Site, recording: Recording) -> None:
    with reopened(release, site, recording) as copy:
        wait_until("the cluster answers", lambda: ask_all(release, copy, recording))
        recording.answers = ask_all(release, copy, recording)
        if "effects" in recording.answers:
            recording.finished = finish_work(copy, recording)


def load_name(client: int, number: int) -> str:
    return f"load/{client}/{number:04}"


@contextlib.contextmanager
def load(site: Site, recording: Recording, clients: int = CLIENTS) -> Iterator[list[int]]:
    """Yields how many writes of each client are acknowledged. A client ends at its first failure."""
    acknowledged = [0] * clients
    has_ended = threading.Event()

    def write(client: int) -> None:
        with contextlib.suppress(Failed):
            while not has_ended.is_set():
                name = load_name(client, acknowledged[client])
                if recording.has_tables():
                    site.call("tick", name=name)
                else:
                    site.http(f"PUT /v1/kv/{name}", name)
                acknowledged[client] += 1

    threads = [threading.Thread(target=write, args=[client]) for client in range(clients)]
    for thread in threads:
        thread.start()
    try:
        wait_until("each client has written", lambda: min(acknowledged) >= 3)
        yield acknowledged
    finally:
        has_ended.set()
        for thread in threads:
            thread.join()


def kill_all(site: Site) -> None:
    """Ends all processes of the site at one moment. Each has inherited the variable with its directory."""
    mark = f"SWITCHES={site.root / 'switches'}".encode()
    pids = []
    for file in Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            if mark in file.read_bytes().split(b"\0"):
                pids.append(int(file.parent.name))

    for number, pid in itertools.product((signal.SIGSTOP, signal.SIGKILL), pids):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def leader_of(site: Site, recording: Recording) -> int:
    nodes = range(1, recording.nodes + 1)
    return next(node for node in nodes if site.status(node)["role"] == "leader")


def record_crashed_store(release: Release, site: Site, recording: Recording) -> None:
    with new_cluster(site, recording):
        recording.leader = leader_of(site, recording)
        with load(site, recording) as acknowledged:
            kill_all(site)

    # A write without an answer survives or not, as the next election goes.
    with reopened(release, site, recording) as copy:
        for client, count in enumerate(acknowledged):
            for name in (load_name(client, number) for number in range(count)):
                question = f"GET /v1/kv/{name}"
                wait_until("the write has survived", partial(copy.ask, question))
                recording.answers[question] = copy.ask(question)


def record_crashed_tables(release: Release, site: Site, recording: Recording) -> None:
    """The last commands are in the log of each node, but have no result, because the first of them hangs."""

    def have_same_log() -> bool:
        """The log must also stay the same for a while, because the last command of a client may be on its way."""
        ends = set()
        for _, node in itertools.product(range(20), range(1, recording.nodes + 1)):
            status = site.status(node)
            ends |= {status["last_index"], status["commit_index"]}
        return len(ends) == 1

    with new_cluster(site, recording):
        write_part(release, site, recording, "snapshot")
        recording.leader = leader_of(site, recording)
        with load(site, recording, 1 if recording.switches else CLIENTS) as acknowledged:
            site.switch_on("hang")
            wait_until("a command hangs", (site.root / "switches/hangs").exists)
            wait_until("all nodes have the same log", have_same_log)
            kill_all(site)
    recording.unanswered = [load_name(*it) for it in enumerate(acknowledged)]
    note_answers(release, site, recording)


def record_rise(release: Release, site: Site, recording: Recording) -> None:
    """A later release takes over, and raises the level while clients write."""
    later = check_out(RISES[release.commit], site.root.parent)
    with new_cluster(site, recording):
        write_part(release, site, recording, "snapshot")

    site = later.site(site.root)
    site.run("level", "hold", "--data", site.root / "data")
    with site.dev(*recording.program), archived(site, recording) as note_moment:
        note_moment()
        write_part(release, site, recording, "middle")
        with load(site, recording, clients=16):
            site.run("level", "release", "--data", site.root / "data")
            wait_until("the level rises", lambda: site.status()["level"]["cluster"] == later.level)
        note_moment()

        write_part(release, site, recording, "log")
        note_moment()
    note_answers(later, site, recording)


Recorder = Callable[[Release, Site, Recording], None]


def sets_of(release: Release) -> dict[str, tuple[Recorder, Recording]]:
    sets: dict[str, tuple[Recorder, Recording]] = {}
    sets["crashed-store"] = (record_crashed_store, Recording("store", nodes=3))
    if release.commit != OLDEST:
        sets["own-state"] = (record_stopped, Recording("own state"))
        sets["executable"] = (record_stopped, Recording("executable"))
    if release.level >= ARCHIVES:
        sets["store"] = (record_stopped, Recording("store"))

    packages: list[Kind] = ["python", "typescript"] if release.level >= TABLES else []
    for package in packages:
        sets[package] = (record_stopped, Recording(package))
        if release.level >= EDITION:
            sets[f"{package}-edition"] = (record_stopped, Recording(package, names_edition=True))
    if release.level >= TABLES:
        crashed = Recording("python", names_edition=release.level >= EDITION, nodes=3)
        sets["crashed-tables"] = (record_crashed_tables, crashed)
    if release.commit in RISES:
        sets["rise"] = (record_rise, Recording("python"))
        sets["breaking-command"] = (record_crashed_tables, Recording("python", switches=["break"]))
    return sets


def pack(site: Site, recording: Recording, file: Path) -> None:
    if recording.kind == "executable":
        for path in site.root.rglob("*"):
            is_node_file = path.is_relative_to(site.root / "data/node1/raft")
            if path.is_file() and not is_node_file and path.stat().st_size > MOST_FILE_BYTES:
                path.unlink()

    # Files end with megabytes of zeros, which holes replace.
    sparse = site.root.with_name(f"{site.root.name}-sparse")
    subprocess.run(["cp", "-a", "--sparse=always", site.root, sparse], check=True)
    # The kept versions of early releases have links to all that lies around the program.
    for path in [*sparse.rglob("*")]:
        if path.is_symlink() and not path.readlink().is_relative_to(site.root):
            path.unlink()

    left_out = ["log", "run", "binaries", "*.log", "*.sock", "__pycache__", "./switches"]
    left_out.append("./program/node_modules")
    flags = ["--sort=name", "--owner=0", "--group=0", *(f"--exclude={it}" for it in left_out)]
    file.parent.mkdir(exist_ok=True)
    subprocess.run(["tar", "-C", sparse, "-cJSf", file, *flags, "."], check=True)
    file.with_suffix("").with_suffix(".json").write_text(
        json.dumps(dataclasses.asdict(recording), indent=1) + "\n"
    )


def main() -> None:
    if len(sys.argv) < 2:
        raise SystemExit(__doc__)
    commit, *chosen = sys.argv[1:]

    with tempfile.TemporaryDirectory(prefix="sets-") as work:
        release = check_out(commit, Path(work))
        sets = sets_of(release)
        for name in chosen or sets:
            file = RELEASES / commit / f"{name}.tar.xz"
            if file.exists():
                print(f"Kept {file}")
                continue
            record, recording = sets[name]
            with tempfile.TemporaryDirectory(dir=work) as directory:
                site = release.site(Path(directory, name))
                install(release, site, recording)
                record(release, site, recording)
                pack(site, recording, file)
            print(f"Wrote {file}")


if __name__ == "__main__":
    main()
