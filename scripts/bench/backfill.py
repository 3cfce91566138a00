#!/usr/bin/env python3
"""How long the commands of 8 clients wait beside the backfill of examples/backfill.py. Needs the package msgspec."""

import argparse
import contextlib
import json
import os
import sys
import threading
import time

from harness.cluster import Cluster
from harness.load import turns
from harness.run import REPOSITORY, begin, fail, until

CLIENTS, ROWS_AT_ONCE = 8, 100_000
FILL = f"""WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < {ROWS_AT_ONCE})
    INSERT INTO users (email) SELECT 'user' || i || '@example' || (i % 997) || '.org' FROM n"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000)
    with begin(parser, "backfill", "release") as run:
        os.environ["PYTHONPATH"] = str(REPOSITORY / "python")
        cluster, is_done, waits = Cluster(run), threading.Event(), list[float]()
        cluster.start("--", sys.executable, str(REPOSITORY / "examples/backfill.py"))
        leader = cluster.leader()

        def value(sql: str) -> object:
            return json.loads(leader.post("query", f"outrigger.sql {json.dumps({'sql': sql})}"))["rows"][0][0]

        def sign_up() -> None:
            with contextlib.closing(leader.connect()) as connection:
                for _ in turns(run, 0.01):
                    began = time.monotonic()
                    answer = connection.ask("POST", "/v1/call/sign_up", '{"email": "new@example.org"}')
                    waits.append(time.monotonic() - began if answer.status == 200 else float("inf"))
                    if is_done.is_set():
                        return

        for _ in range(run.given.rows // ROWS_AT_ONCE):
            leader.command("sql", "--write", FILL)
        rows, began = value("SELECT count(*) FROM users"), time.monotonic()
        clients = [run.thread(sign_up) for _ in range(CLIENTS)]
        leader.command("submit", "backfill")
        until("the backfill has ended", lambda: not value("SELECT count(*) FROM outrigger_work"), 600)
        is_done.set()
        seconds = time.monotonic() - began
        for client in clients:
            client.join()
        if value("SELECT count(*) FROM users WHERE domain IS NULL"):
            fail("the backfill has missed rows")
        waits.sort()
        print(f"{rows} rows in {seconds:.0f} s. {len(waits)} commands beside them: "
              f"median {waits[len(waits) // 2] * 1000:.0f} ms, longest {waits[-1] * 1000:.0f} ms")


if __name__ == "__main__":
    main()
