#!/usr/bin/env python3
"""Runs SQLAlchemy's own suite for dialects on our driver and on pysqlite, and lists the tests that differ.

Needs pytest and SQLAlchemy, `outrigger` on the path, and the unpacked source of the same release of SQLAlchemy,
because that says what SQLite can do:

    pip download --no-deps --no-binary sqlalchemy sqlalchemy==VERSION && tar -xf sqlalchemy-*.tar.gz

Fails if a test passes only with pysqlite, and `DIFFERENCES` has no reason for that.
"""

import argparse
import collections
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

# Patterns for the name and the error of a test, each with its reason.
DIFFERENCES = {
    "needs ATTACH|test_schema|^SameNamedSchema": "a second schema is an attached file, which the other copies would lack",
    "foreign key mismatch": "foreign keys are on, and the tables of the test have an invalid one",
    "test_non_default_isolation_level": "each transaction is serializable",
    "test_native_lastrowid_autoinc": "the suite runs it only for drivers that it knows by name",
    "test_distinct_on": "DISTINCT ON is refused, where SQLAlchemy only warns and leaves it out",
    "Unexpected success": "Numeric is exact, where the suite expects SQLite to lose digits",
    "depend on the driver in PostgreSQL": "a Numeric plus a float is refused, because its digits would be a guess",
    r"test_index_cross_casts.*\.\d+-allowed_targets\d+-integer": "as_integer() keeps a fraction, which pysqlite cuts off",
    r"test_server_defaults\[DateTime": "a default of now() has the spelling of the model's other times",
    "numeric_38_digit_divisor": "a division is of floats, as with pysqlite, but its result is not rounded",
}
CONFTEST = """
import pytest
pytest.register_assert_rewrite("sqlalchemy.testing.assertions")
from sqlalchemy.testing.plugin.pytestplugin import *
"""
OURS = """
import outrigger.sqlalchemy, sqlalchemy.dialects.sqlite.provision
from sqlalchemy.testing import exclusions, provision

provision.post_configure_engine.for_db("sqlite")(lambda *_: None)  # It would attach a file.
DefaultRequirements.schemas = property(lambda _: exclusions.closed("needs ATTACH"))
DefaultRequirements._sqlite_file_db = lambda *_: False
DefaultRequirements._sqlite_memory_db = lambda *_: True
"""


def run_suite(source: Path, driver: str, more: list[str]) -> dict[str, tuple[str, str]]:
    """Returns the outcome of each test, and its message."""
    with tempfile.TemporaryDirectory() as name:
        work = Path(name)
        needs = (source / "test/requirements.py").read_text()
        (work / "needs.py").write_text(needs + (OURS if driver == "outrigger" else ""))
        (work / "conftest.py").write_text("import outrigger.sqlalchemy" + CONFTEST)
        (work / "test_suite.py").write_text("from sqlalchemy.testing.suite import *")
        (work / "setup.cfg").write_text(
            "[tool:pytest]\npython_classes = *Test\n[sqla_testing]\nrequirement_cls = needs:DefaultRequirements\n"
            f"profile_file = profiles.txt\n[db]\ndefault = sqlite+{driver}://"
        )
        package = Path(__file__).resolve().parents[2] / "python"
        done = subprocess.run(
            [sys.executable, "-m", "pytest", "-q", "--tb=line", "--junitxml=report.xml", *more],
            cwd=work,
            check=False,
            env={**os.environ, "PYTHONPATH": str(package)},
            capture_output=True,
        )
        if done.returncode > 1:
            sys.exit((done.stdout + done.stderr).decode()[-3000:])
        found = {}
        for case in ElementTree.parse(work / "report.xml").iter("testcase"):
            test = f"{case.attrib['classname'].split('.')[1].partition('_sqlite')[0]}::{case.attrib['name']}"
            ends = [
                (it.tag, it.get("message", ""))
                for it in case
                if it.tag in ("skipped", "failure", "error")
            ]
            found[test] = ends[0] if ends else ("passed", "")
        return found


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("source", type=Path)
    given, more = parser.parse_known_args()
    theirs, ours = (run_suite(given.source, it, more) for it in ("pysqlite", "outrigger"))
    for driver, found in [("pysqlite", theirs), ("outrigger", ours)]:
        print(driver, dict(collections.Counter(it for it, _ in found.values())))
    reasons, unexplained = collections.Counter[str](), 0
    for test in (name for name, it in theirs.items() if it[0] == "passed" and ours.get(name) != it):
        line = f"{test}: {' '.join(' '.join(ours.get(test, ['is not collected'])).split())}"
        if reason := next(
            (it for pattern, it in DIFFERENCES.items() if re.search(pattern, line)), None
        ):
            reasons[reason] += 1
        else:
            unexplained += 1
            print(line[:300])
    for reason, count in reasons.items():
        print(f"{count:4} {reason}")
    sys.exit(unexplained > 0 or all(it != "passed" for it, _ in ours.values()))


if __name__ == "__main__":
    main()
