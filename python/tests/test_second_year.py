"""What only an old service meets: leaks, reports, long workflows, many upgrades and many migrations."""

import json
import os
import resource
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import datetime, timezone
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from support.cluster import STEADY, dev, harness

from outrigger import App, Effect, Reader, Sandbox, Transaction

pytestmark = pytest.mark.first_python

PROGRAM = """
import os, pathlib, resource, time
from dataclasses import dataclass
from datetime import timedelta
from outrigger import App, Effect, Flow, Outcome, Reader, Transaction

resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
app = App("old", migrations=pathlib.Path(__file__).with_name("migrations"))
HERE, LEAKED = pathlib.Path("FOLDER"), []
if (HERE / "pause").exists():
    (HERE / f"start-{time.time()}").touch()
    time.sleep(float((HERE / "pause").read_text()))

@dataclass
class Go:
    pass

def leak(files: int, mib: int) -> int:
    LEAKED.extend(open(os.devnull) for _ in range(files))
    LEAKED.append(b"x" * (mib << 20))
    return os.getpid()

@app.command
def command(tx: Transaction, files: int = 0, mib: int = 0) -> int:
    return leak(files, mib)

@app.query
def query(db: Reader, files: int = 0, mib: int = 0) -> int:
    return leak(files, mib)

def wait_for_end(number: int) -> None:
    (HERE / f"report-{number}").touch()
    while not (HERE / "reports-end").exists():
        time.sleep(0.01)

@app.query
def report(db: Reader, number: int) -> None:
    wait_for_end(number)

@app.effect(tries=1, at_once=1)
def shared(effect: Effect) -> int:
    return leak(50, 0)

@app.effect(tries=1)
def alone(effect: Effect) -> int:
    return leak(50, 0)

@app.effect(tries=1, at_once=10, timeout=timedelta(hours=1))
def long(effect: Effect, number: int) -> int:
    leak(140, 0)
    wait_for_end(number)
    return os.getpid()

@app.outcome(long)
def long_ended(tx: Transaction, outcome: Outcome[int], number: int) -> None:
    tx.sql("INSERT INTO ends VALUES (?)", outcome.result)

@app.command
def send_long(tx: Transaction, number: int) -> None:
    tx.effect(long, number)

@app.effect(tries=1, at_once=10, timeout=timedelta(seconds=1))
def brief(effect: Effect, leaks: bool) -> int:
    if leaks:
        leak(140, 0)
        (HERE / "pause").write_text("3")
        while not [*HERE.glob("start-*")]:
            time.sleep(0.01)
    return os.getpid()

@app.outcome(brief)
def brief_ended(tx: Transaction, outcome: Outcome[int], leaks: bool) -> None:
    tx.sql("INSERT INTO ends VALUES (?)", outcome.result)

@app.command
def send_brief(tx: Transaction, leaks: bool) -> None:
    tx.effect(brief, leaks)

@app.outcome(shared)
def shared_ended(tx: Transaction, outcome: Outcome[int]) -> None:
    tx.sql("INSERT INTO ends VALUES (?)", outcome.result)

@app.outcome(alone)
def alone_ended(tx: Transaction, outcome: Outcome[int]) -> None:
    tx.sql("INSERT INTO ends VALUES (?)", outcome.result)

@app.command
def send(tx: Transaction, is_shared: bool) -> None:
    tx.effect(shared if is_shared else alone)

@app.timer
def step(tx: Transaction) -> None:
    pass

@app.workflow
async def rounds(flow: Flow, first: int) -> None:
    await flow.all(*(flow.call(step) for _ in range(first)))
    while True:
        await flow.receive(Go)
        await flow.call(step)
        # A cure

@app.command
def begin(tx: Transaction, first: int) -> None:
    tx.start(rounds, first, id="long")

@app.query
def of_version_0(db: Reader) -> None:
    pass

app.run()
"""


class Service:
    def __init__(self, folder: Path, address: str) -> None:
        self.folder = folder
        self.address = address

    def post(self, route: str, **args: object) -> Any:
        with urlopen(f"http://{self.address}/v1/{route}", json.dumps(args).encode()) as answer:
            return json.load(answer)

    def metrics(self) -> str:
        with urlopen(f"http://{self.address}/metrics") as answer:
            return str(answer.read().decode())

    def run(self, *words: str) -> str:
        command = ["outrigger", f"--data={self.folder / 'data'}", *words]
        return subprocess.check_output(command, text=True)

    def column(self, select: str) -> list[Any]:
        return [row[0] for row in json.loads(self.run("--output=json", "sql", select))["rows"]]

    def upgrade(self, old: str, new: str) -> None:
        program = self.folder / "app/app.py"
        program.write_text(program.read_text().replace(old, new))
        self.run("upgrade")


@contextmanager
def running(folder: Path, flags: str = "") -> Iterator[Service]:
    program = folder / "app/app.py"
    program.with_name("migrations").mkdir(parents=True)
    (folder / "app/migrations/1_ends.sql").write_text("CREATE TABLE ends (pid INTEGER)")
    program.write_text(PROGRAM.replace("FOLDER", str(folder)))
    own = f"--state-machine-flags=--max-growth-mib=32 {flags}"
    with dev(folder, program, 1, STEADY, own) as (address, _):
        yield Service(folder, address)


@pytest.fixture
def service(tmp_path: Path) -> Iterator[Service]:
    with running(tmp_path) as started:
        yield started


def test_no_query_and_no_effect_fails_for_leaked_files(service: Service) -> None:
    assert len({service.post("query/query", files=50) for _ in range(16)}) >= 4

    for is_shared in (True, False):
        for number in range(1, 13):
            service.post("call/send", is_shared=is_shared)
            harness.until(
                "it ends", lambda n=number: len(service.column("SELECT pid FROM ends")) == n
            )
        pids = service.column("SELECT pid FROM ends")
        assert None not in pids and len(set(pids)) >= 3
        service.run("sql", "--write", "DELETE FROM ends")

    status = service.run("status")
    assert "leaks files, so its process for queries" in status and "for effects" in status
    assert 'outrigger_program_leaks{process="queries",leak="files"} 1' in service.metrics()


@pytest.mark.parametrize("route", ["call/command", "query/query"])
def test_grown_process_is_replaced_once_and_then_status_tells(service: Service, route: str) -> None:
    first = service.post(route, mib=40)
    harness.until("the successor takes over", lambda: service.post(route) != first)
    harness.until("the old process ends", lambda: not Path(f"/proc/{first}").exists())
    assert "leaks" not in service.run("status")

    second = service.post(route, mib=40)
    harness.until("status tells", lambda: "leaks memory" in service.run("status"))
    assert service.post(route) == second

    # Files are a reason all the same.
    service.post(route, files=130)
    harness.until("the next one takes over", lambda: service.post(route) != second)
    assert "program failed" not in service.run("logs", "--lines=1000")


def test_kept_copy_is_replaced_like_the_files_on_the_disk(service: Service) -> None:
    service.upgrade("# A cure", "pass")
    service.run("rollback")
    first = service.post("call/command", files=130)
    harness.until("the successor takes over", lambda: service.post("call/command") != first)
    assert "program failed" not in service.run("logs", "--lines=1000")


def ends(service: Service, count: int) -> list[int | None]:
    harness.until("they end", lambda: len(service.column("SELECT pid FROM ends")) == count)
    return service.column("SELECT pid FROM ends")


def test_long_effects_of_old_processes_stop_no_replacement(service: Service) -> None:
    try:
        for number in range(7):
            service.post("call/send_long", number=number)
            began = service.folder / f"report-{number}"
            harness.until("it runs", lambda began=began: began.exists(), 20)
    finally:
        (service.folder / "reports-end").touch()
    assert len(set(ends(service, 7)) - {None}) == 7


def test_effect_that_ends_during_a_slow_start_is_not_overdue(service: Service) -> None:
    service.post("call/send_brief", leaks=True)
    harness.until("it has leaked", (service.folder / "pause").exists, pause_s=0.01)
    service.post("call/send_brief", leaks=False)
    assert None not in ends(service, 2)


def test_short_query_does_not_wait_when_reports_have_all_workers(tmp_path: Path) -> None:
    with running(tmp_path, "--max-queries=2") as service, ThreadPoolExecutor() as pool:
        reports = [pool.submit(service.post, "query/report", number=it) for it in range(3)]
        try:
            harness.until("two reports run", lambda: len([*tmp_path.glob("report-*")]) == 2)
            assert service.post("query/query")
            assert len([*tmp_path.glob("report-*")]) == 2 and not any(it.done() for it in reports)
        finally:
            (tmp_path / "reports-end").touch()


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    if subprocess.call(["mount", "-t", "tmpfs", "-o", "size=900m", "small", tmp_path]):
        pytest.skip("a small disk needs root")
    yield tmp_path
    subprocess.check_call(["umount", "--lazy", tmp_path])


def test_client_and_status_say_why_a_report_fails_on_a_short_disk(small_disk: Path) -> None:
    with running(small_disk) as service, ThreadPoolExecutor() as pool:
        try:
            pool.submit(service.post, "query/report", number=0)
            harness.until("it runs", (small_disk / "report-0").exists)
            for _ in range(20):
                service.run("sql", "--write", "INSERT INTO ends VALUES (zeroblob(4000000))")

            for number in range(1, 4):
                with pytest.raises(HTTPError) as failure:
                    service.post("query/report", number=number)
                with failure.value as answer:
                    assert b"Free some disk space" in answer.read()
            harness.until("status tells", lambda: "Free some disk" in service.run("status"))
        finally:
            (small_disk / "reports-end").touch()


def test_only_a_few_workers_start_at_a_time(service: Service) -> None:
    turns = max(2, len(os.sched_getaffinity(0)))
    (service.folder / "pause").write_text("1")
    with ThreadPoolExecutor(8) as pool:
        # Reports that ended at once could all be answered by the first workers.
        reports = [pool.submit(service.post, "query/report", number=it) for it in range(8)]
        try:
            harness.until(
                "a third worker starts", lambda: len([*service.folder.glob("start-*")]) > 2
            )
        finally:
            (service.folder / "reports-end").touch()
        for report in reports:
            report.result()

    starts = sorted(float(it.name.removeprefix("start-")) for it in service.folder.glob("start-*"))
    assert all(later - earlier >= 1 for earlier, later in zip(starts, starts[turns:], strict=False))


def test_schedule_for_each_second_runs_each_second_on_an_idle_cluster(service: Service) -> None:
    schedule = """@app.every("* * * * * *")
def tick(tx: Transaction) -> None:
    tx.sql("INSERT INTO ends VALUES (?)", int(tx.now.timestamp()))

app.run()"""
    service.upgrade("app.run()", schedule)

    def has_four_in_a_row() -> bool:
        seconds = set(service.column("SELECT pid FROM ends"))
        return any(seconds >= {*range(first, first + 4)} for first in seconds)

    harness.until("it runs each second", has_four_in_a_row, pause_s=1)


def test_status_names_a_long_workflow_while_a_version_can_save_it(service: Service) -> None:
    def steps() -> int:
        return int(service.column("SELECT count(*) FROM outrigger_steps")[0])

    def next_round() -> None:
        before = steps()
        service.run("workflows", "send", "long", "Go")
        harness.until("it goes on", lambda: steps() != before)

    service.post("call/begin", first=797)
    harness.until("it waits", lambda: steps() == 798)
    assert "steps" not in service.run("status")
    next_round()
    harness.until("status tells", lambda: "long has 800 of at most 1000" in service.run("status"))
    assert 'outrigger_workflow_near_limit{name="rounds"} 1' in service.metrics()

    service.upgrade("# A cure", 'if flow.changed("again"):\n            await flow.again(1)')
    next_round()
    harness.until("the warning ends", lambda: "steps" not in service.run("status"))
    assert steps() < 5


def test_metrics_forget_a_removed_function_when_the_functions_change_again(
    service: Service,
) -> None:
    for version in range(2):
        service.post(f"query/of_version_{version}")
        service.upgrade(f"of_version_{version}", f"of_version_{version + 1}")
    metrics = service.metrics()
    assert "of_version_0" not in metrics and "of_version_1" in metrics


def old_app(tables: int) -> tuple[App, Any, Any]:
    migrations = {
        f"{it:03}": f"""CREATE TABLE t{it} (id INTEGER PRIMARY KEY, luck);
            INSERT INTO t{it} VALUES (1, random()), (2, datetime())"""
        for it in range(tables)
    }
    app = App("old", migrations=migrations)

    @app.effect
    def mail(effect: Effect) -> None:
        pass

    @app.every("0 3 * * *")
    def nightly(tx: Transaction) -> None:
        tx.effect(mail)

    @app.command
    def add(tx: Transaction) -> None:
        tx.sql("INSERT INTO t0 VALUES (NULL, entry_index())")
        tx.effect(mail)

    @app.query
    def rows(db: Reader) -> list[str]:
        return db.all(str, "SELECT CAST(luck AS TEXT) FROM t0 WHERE sqlite_version() NOT NULL")

    return app, add, rows


def test_second_sandbox_is_like_the_first_without_running_the_migrations() -> None:
    def cpu_s() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    def story(now: datetime) -> tuple[float, list[Any]]:
        app, add, rows = old_app(200)
        before = cpu_s()
        with Sandbox(app, now) as box:
            told = [box.now, box.query(rows), box.call(add), box.query(rows)]
            box.advance(datetime(2030, 1, 2, tzinfo=timezone.utc) - now)
            told.append([it.id for it in box.effects])
        return cpu_s() - before, told

    first_s, first = story(datetime(2030, 1, 1, tzinfo=timezone.utc))
    second_s, second = story(datetime(2030, 1, 1, tzinfo=timezone.utc))
    assert second == first and len(first[-1]) == 2
    assert second_s < first_s / 2
    assert story(datetime(2030, 1, 1, 1, tzinfo=timezone.utc))[1][1][1] == "2030-01-01 01:00:00"


def test_migrated_tables_end_with_the_process_of_the_tests(tmp_path: Path) -> None:
    code = """
import os, sys
from outrigger import App, Sandbox
Sandbox(App("old", migrations={f"{it:03}": f"CREATE TABLE t{it} (a)" for it in range(300)})).close()
assert os.listdir(sys.argv[1])
"""
    variables = os.environ | {"TMPDIR": str(tmp_path)}
    subprocess.run([sys.executable, "-c", code, tmp_path], env=variables, check=True)
    assert not [*tmp_path.iterdir()]
