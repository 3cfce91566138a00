#!/usr/bin/env python3
"""The executable for ARM runs under qemu: the README's tour, and then beside two nodes for x86-64.

Those three get drawn writes with floats, decimals and searches, and must have equal tables, without a repair.
Needs Debian's qemu-user-static, Linux 6.7 (for binfmt_misc in a namespace), and the Python package msgspec.
"""

import argparse
import json
import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

from harness.cluster import Cluster
from harness.run import REPOSITORY, Run, begin, fail, until

INSIDE = "ARM_IN_NAMESPACE"
ELF_FOR_ARM = r"\x7fELF\x02\x01\x01" + r"\x00" * 9 + r"\x02\x00\xb7\x00"
# Any ABI, and also a position-independent file.
MASK = r"\xff" * 7 + r"\x00" + r"\xff" * 8 + r"\xfe\xff\xff\xff"
PROGRAM = """from outrigger import App, Transaction

app = App("floats", migrations={"1": '''
    CREATE TABLE inputs (a REAL, b REAL, c REAL, text TEXT);
    CREATE TABLE results (value);
    CREATE VIRTUAL TABLE words USING fts5(text);'''})

@app.command
def draw(tx: Transaction, rows: list[tuple[float, float, float, str]], statements: list[str]) -> None:
    tx.sql("DELETE FROM inputs")
    for row in rows:
        tx.sql("INSERT INTO inputs VALUES (?, ?, ?, ?)", *row)
    for statement in statements:
        tx.sql(statement)

app.run()
"""
VALUES = [
    *(
        "a * b + c",
        "a / b - c * a",
        "sum(a)",
        "avg(a * b)",
        "total(c)",
        "sum(a) OVER (ROWS 3 PRECEDING)",
    ),
    *(
        "round(a, 2)",
        "round(b * c, 7)",
        "CAST(a AS TEXT)",
        "CAST(text AS REAL)",
        "printf('%!.20g', a / b)",
    ),
    *(
        "sqrt(abs(a))",
        "pow(abs(a), 0.37)",
        "exp(a / 1e9)",
        "ln(abs(b))",
        "sin(c)",
        "atan2(a, b)",
        "degrees(a)",
    ),
    *("julianday(2460000.5, (a / 1e6) || ' days')", "unixepoch(abs(b), 'unixepoch', 'subsec')"),
    *("json_array(a, b) ->> 0", "percent_rank() OVER (ORDER BY a)", "CAST(a * b AS INTEGER)"),
    *("decimal_mul(text, text)", "decimal_add(text, '0.1')", "decimal_sum(text)"),
]
STATEMENTS = [
    *(f"INSERT INTO results SELECT {value} FROM inputs" for value in VALUES),
    "INSERT INTO words SELECT 'Tee für ' || text FROM inputs",
    "INSERT INTO results SELECT highlight(words, 0, '[', ']') FROM words('fur AND 1*') ORDER BY rowid DESC LIMIT 9",
]


def run_arm_files() -> None:
    """Outrigger starts its own file under other names, so the kernel must hand that to qemu: in a namespace of this run."""
    if INSIDE not in os.environ:
        os.environ[INSIDE] = "1"
        os.execvp("unshare", ["unshare", "--map-root-user", "--mount", sys.executable, *sys.argv])
    qemu, place = (
        shutil.which("qemu-aarch64-static") or fail("no qemu-aarch64-static"),
        "/proc/sys/fs/binfmt_misc",
    )
    subprocess.check_call(["mount", "-t", "binfmt_misc", "none", place])
    Path(place, "register").write_text(f":arm:M::{ELF_FOR_ARM}:{MASK}:{qemu}:PF")


def tour(run: Run) -> None:
    cluster = Cluster(run, dev="tour", port_offset=40)
    cluster.start("--", sys.executable, str(REPOSITORY / "examples/seats.py"))
    if (
        answer := cluster.nodes[0].post("call/book", '{"seat": 7, "guest": "ann"}')
    ) != b'"seat 7 is yours"':
        fail(f"book has the answer {answer!r}")
    steps = {
        "kill leader": "",
        "query guests": '["ann"]',
        "sql SELECT * FROM seats": "ann",
        "explain": "killed",
        "stop": "",
    }
    for step, wanted in steps.items():
        done = cluster.command(*step.split(" ", 1))
        if done.returncode or wanted not in done.stdout:
            fail(f"{step}: {done.stdout}{done.stderr}")
    run.say("the tour has passed")


def drawn_row() -> list[object]:
    numbers = [random.uniform(-1, 1) * 10 ** random.randint(-6, 9) for _ in range(3)]
    return [*numbers, f"{random.randrange(10**9)}.{random.randrange(10**12)}"]


def mixed(run: Run, arm: str) -> None:
    cluster = Cluster(run)
    cluster.nodes[2].executable = arm
    (program := run.root / "floats.py").write_text(PROGRAM)
    cluster.start("--", sys.executable, str(program))
    for leader in cluster.nodes[0], cluster.nodes[2]:
        cluster.make_leader(leader)
        for _ in range(run.given.rounds):
            call = json.dumps({"rows": [drawn_row() for _ in range(100)], "statements": STATEMENTS})
            status, answer = leader.connect(60).ask_once("POST", "/v1/call/draw", call)
            if status != 200:
                fail(f"the write has the answer {status} {answer!r}")
        until(
            "the copies are equal", lambda: "All 3" in cluster.command("compare").stdout, pause_s=1
        )
        count = cluster.command("sql", "SELECT count(*) FROM results").stdout.split()
        run.say(f"{leader.name} leads, and the copies are equal: {' '.join(count)}")
    # A copy that differs is restored, and would be equal again.
    for node in cluster.nodes:
        log = node.disk.with_suffix(".log").read_text()
        if " ERROR " in log or "differ" in log:
            fail(f"{node.name} has met a difference, or an error")


def main() -> None:
    run_arm_files()
    os.environ["PYTHONPATH"] = str(REPOSITORY / "python")
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("arm", help="the executable for ARM")
    parser.add_argument(
        "--rounds", type=int, default=25, help="of 100 drawn rows, for each leader [25]"
    )
    with begin(parser, "arm") as run:
        own, run.given.outrigger = run.given.outrigger, run.given.arm
        tour(run)
        run.given.outrigger = own
        mixed(run, run.given.arm)


if __name__ == "__main__":
    main()
