"""Starts a real cluster with `outrigger dev`. Also has the shop, and the harness of the scenarios."""

import contextlib
import importlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path += [str(ROOT / "examples/shop"), str(ROOT / "scripts")]
shop, harness = map(importlib.import_module, ["shop", "harness.run"])
# For a cluster that must keep its leader, even on a machine that stalls.
STEADY = "--raft-flags=--election-timeout-min-ms=30000 --heartbeat-ms=100"


@contextlib.contextmanager
def dev(directory: Path, program: Path, nodes: int = 1, *flags: str, port: int = 0,
        interpreter: str = sys.executable, code: int = 0) -> Iterator[tuple[str, str]]:
    """Yields the address of a node, and what `outrigger dev` has printed. Its `code` is 1 if the nodes refuse the files."""
    with contextlib.ExitStack() as stack:
        data, port = f"--data={directory / 'data'}", port or harness.reserve_ports(stack)
        start = ["outrigger", "dev", data, "--detach", f"--nodes={nodes}", f"--port-base={port}", *flags]
        stack.callback(subprocess.run, ["outrigger", "stop", data], check=False)
        done = subprocess.run([*start, "--", interpreter, program], text=True, stdout=subprocess.PIPE, check=False)
        assert done.returncode == code, done.stdout
        yield f"127.0.0.1:{port + 3}", done.stdout
