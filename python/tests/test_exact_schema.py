"""Exact amounts in the schema of real nodes, and in the migrations of earlier releases. test_judge_schema.py compares the values."""

import contextlib
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
from support.billing import Billing
from support.cluster import ROOT, harness
from support.judge_node import until

from outrigger import App, Sandbox

pytestmark = pytest.mark.first_python

FEES = """CREATE TABLE fees (id INTEGER PRIMARY KEY, paid TEXT COLLATE decimal);
INSERT INTO fees VALUES (1, '0.10'), (2, '0.20');
CREATE VIEW total AS SELECT sum(x) AS sum FROM (SELECT paid AS x FROM fees);"""
# By the line in the third one, the nodes run the second one as release 0.1.22 did.
OLD = [FEES, "-- outrigger: has run 2"]
TOTAL = "SELECT sum FROM total"


def with_migrations(*more: str) -> tuple[str, str]:
    listed = "".join(f", '{number}': {text!r}" for number, text in enumerate(more, 2))
    return '(text TEXT)"}', f'(text TEXT)"{listed}}}'


def test_old_view_keeps_its_floats_until_a_version_with_a_migration_creates_it_again(
    tmp_path: Path,
) -> None:
    site = Billing(tmp_path)
    site.write(with_migrations(*OLD))
    with site.running(3):
        site.shows(TOTAL, 0.1 + 0.2)
        until(lambda: "created the view total" in site.outrigger("status", "--all"))
        site.outrigger("status", "--all", "--check")

        site.write(with_migrations(*OLD), ("import uuid", "import uuid  # A hot fix."))
        site.outrigger("upgrade", "--strict")

        other = "CREATE TABLE more (price NUMERIC(8, 2) CHECK (price * 2 < 100))"
        site.write(with_migrations(*OLD, other))
        objection = site.outrigger("upgrade", "--strict", code=1)
        assert "That changes 1 row of the view total" in objection
        repair = objection.partition("exact:\n\n")[2].partition("\n\n")[0]
        assert site.column(TOTAL) == [0.1 + 0.2]

        site.write(with_migrations(*OLD, other, repair))
        plan = site.outrigger("upgrade", "--strict")
        assert "Exact amounts change 1 row of the view total" in plan
        site.shows(TOTAL, "0.30")
        assert "floats" not in site.outrigger("status", "--all")
        assert "CHECK (price * 2 < 100)" in site.outrigger("sql", ".schema more")
        site.outrigger("compare")

    with site.running(3):
        site.shows(TOTAL, "0.30")


def test_row_comes_back_as_the_exact_migration_has_left_the_others(tmp_path: Path) -> None:
    site = Billing(tmp_path)
    site.write(with_migrations(FEES))
    with site.running():
        site.shows(TOTAL, "0.30")
        site.outrigger("save", str(backup := tmp_path / "backup"))
        site.outrigger("sql", "--write", "DELETE FROM fees WHERE id = 1")

        taxed = """UPDATE fees SET paid = paid * 3; ALTER TABLE fees RENAME paid TO net;
            ALTER TABLE fees ADD tax NUMERIC(8, 2) AS (net * 0.35)"""
        site.write(with_migrations(FEES, taxed))
        site.outrigger("upgrade")
        site.shows(TOTAL, "0.60")

        site.outrigger("bring-back", str(backup), "fees")
        assert site.column("SELECT net || ' ' || tax FROM fees") == ["0.30 0.11", "0.60 0.21"]


def test_migration_that_a_held_level_has_stopped_runs_when_the_level_rises(tmp_path: Path) -> None:
    site = Billing(tmp_path)
    site.write(with_migrations(FEES))
    node = ["--", sys.executable, str(tmp_path / "app.py")]
    with contextlib.ExitStack() as stack:
        data, port = str(tmp_path / "data"), f"--port-base={harness.reserve_ports(stack)}"
        subprocess.run(["outrigger", "new-cluster", data], check=True)
        (tmp_path / "data/hold-level").touch()
        process = stack.enter_context(subprocess.Popen(["outrigger", "node", data, port, *node]))
        stack.callback(process.terminate)

        status = ["outrigger", f"--data={data}", "status"]
        until(
            lambda: (
                b"needs level 15" in subprocess.run(status, capture_output=True, check=False).stdout
            )
        )
        site.outrigger("level", "release")
        until(lambda: subprocess.run([*status, "--all", "--check"], check=False).returncode == 0)
        site.shows(TOTAL, "0.30")


def test_cluster_goes_back_from_a_version_whose_migration_needs_the_held_level(
    tmp_path: Path,
) -> None:
    site = Billing(tmp_path)
    node = ["--", sys.executable, str(tmp_path / "app.py")]
    with contextlib.ExitStack() as stack:
        data, port = str(tmp_path / "data"), f"--port-base={harness.reserve_ports(stack)}"
        subprocess.run(["outrigger", "new-cluster", data], check=True)
        (tmp_path / "data/hold-level").touch()
        process = stack.enter_context(subprocess.Popen(["outrigger", "node", data, port, *node]))
        stack.callback(process.terminate)
        check = ["outrigger", f"--data={data}", "health"]
        until(lambda: subprocess.run(check, check=False).returncode == 0)
        site.outrigger("sql", "--write", "INSERT INTO notes VALUES ('before')")

        site.write(with_migrations(FEES))
        assert "needs level 15" in site.outrigger("upgrade", "--force", code=1)
        site.outrigger("sql", "--write", "INSERT INTO notes VALUES ('after')")
        assert site.column("SELECT text FROM notes") == ["before", "after"]


RECORDED = sorted((ROOT / "outrigger/tests/releases").glob("*/python*.tar.xz"))


@pytest.mark.parametrize("archive", RECORDED, ids=lambda it: f"{it.parent.name}/{it.name}")
def test_migrations_of_a_recorded_program_run_in_a_sandbox(archive: Path) -> None:
    migrations = {}
    with tarfile.open(archive) as files:
        for member in files:
            if member.name.startswith("./program/migrations/") and (
                file := files.extractfile(member)
            ):
                migrations[Path(member.name).stem] = file.read().decode()

    with Sandbox(App("old", dict(sorted(migrations.items())))) as box:
        assert box.sql("SELECT count(*) FROM outrigger_migrations") == [(len(migrations),)]
        assert box.sql("SELECT count(*) FROM orders") == [(0,)]
