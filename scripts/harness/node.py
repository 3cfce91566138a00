"""A node, as its clients and its operator see it."""

import glob
import json
import os
import subprocess
from pathlib import Path
from typing import Any

from .namespaces import has_own_network
from .run import Run, until
from .web import Connection

FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
HTTP, RAFT, ETCD = 3, 4, 5  # Offsets of ports. Gossip has the first port.


def pids_in(table: str, node: str = "", process: str = "") -> list[int]:
    """Reads the output of `outrigger ps`. An empty name stands for all."""
    rows = [row.split() for row in table.splitlines()]
    alive = [row for row in rows if row[3:4] in (["running"], ["starting"])]
    return [int(row[2]) for row in alive if node in ("", row[0]) and process in ("", row[1])]


class Node:
    """An `outrigger node` with its own disk and clock, or a node of `outrigger dev` in `dev`.

    The commands of its cluster start and stop a node of `dev`.
    """

    def __init__(self, run: Run, number: int, port_base: int, dev: Path | None = None) -> None:
        self.run, self.name, self.port = run, f"node{number}", port_base + 10 * (number - 1)
        self.disk = (dev or run.root) / self.name
        self.data = self.disk if dev else self.disk / "data"
        self.supervised_in = dev or self.data
        self.process: subprocess.Popen[bytes] | None = None
        self.executable: str = run.given.outrigger
        self.variables: dict[str, str] = {}  # More of its environment.
        # Of its processes, for rules of a firewall.
        self.group = self.port if has_own_network() else None
        self.has_small_disk = False
        if not dev:
            self.set_clock("+0")
            self.mount_disk()
            run.stack.callback(self.stop)

    def mount_disk(self) -> None:
        self.disk.mkdir()
        mount = ["mount", "-t", "tmpfs", "-o", "size=512m", "tmpfs", str(self.disk)]
        self.has_small_disk = subprocess.call(mount, stderr=subprocess.DEVNULL) == 0
        if self.has_small_disk:
            self.run.stack.callback(subprocess.call, ["umount", "--lazy", self.disk])

    def resize_disk(self, mib: int) -> None:
        subprocess.check_call(["mount", "-o", f"remount,size={mib}m", self.disk])

    def set_clock(self, offset: str) -> None:
        self.disk.with_suffix(".new").write_text(offset)
        self.disk.with_suffix(".new").rename(self.disk.with_suffix(".clock"))

    def found(self, *flags: str) -> None:
        """Starts the first node of a new cluster."""
        # An earlier release lacks this command, but begins a cluster because of the flag.
        self.run.outrigger("new-cluster", str(self.data)).check_returncode()
        self.start("--bootstrap", "now", *flags)

    def start(self, *flags: str) -> None:
        environment = os.environ | self.variables | {
            "LD_PRELOAD": "".join(FAKETIME[:1]),
            "FAKETIME_TIMESTAMP_FILE": str(self.disk.with_suffix(".clock")),
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_CACHE_DURATION": "1",
            "OUTRIGGER_CLIENT_AUTH": "remote",
            # So that the log soon needs new space.
            "OUTRIGGER_SEGMENT_MIB": "16",
            "OUTRIGGER_SNAPSHOT_FLOOR_MIB": "4",
            "OUTRIGGER_KEEP_TRAILING_MIB": "1",
        }
        command = [self.executable, "node", str(self.data), "--name", self.name]
        command += ["--port-base", str(self.port), *flags]
        with self.disk.with_suffix(".log").open("a") as log:
            self.process = subprocess.Popen(command, stderr=log, env=environment, group=self.group)

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait()

    def exit_code(self) -> int | None:
        return self.process.poll() if self.process else None

    def command(self, *words: str) -> str:
        return self.run.outrigger("--data", str(self.supervised_in), *words).stdout.strip()

    def pids(self, process: str = "") -> list[int]:
        """Returns the ids of its three processes, or of one."""
        # Not the pid files: they are empty if a process has started on a full disk.
        return pids_in(self.command("ps"), self.name, process)

    def connect(self, timeout_s: float = 5) -> Connection:
        return Connection(self.port + HTTP, timeout_s)

    def post(self, route: str, body: str = "") -> bytes:
        """Submits or queries. Returns nothing unless the status is 200."""
        status, answer = self.connect(15).ask_once("POST", f"/v1/{route}", body)
        return answer if status == 200 else b""

    def is_ready(self) -> bool:
        return bool(self.connect().get("/readyz"))

    def status(self) -> dict[str, Any]:
        """Returns nothing if the node does not answer."""
        return dict(json.loads(self.connect().get("/v1/status") or "{}"))

    def await_status(self) -> dict[str, Any]:
        return until(f"{self.name} answers", self.status)

    def leads(self) -> bool:
        return self.status().get("role") == "leader"

    def is_whole(self, voters: int) -> bool:
        """Whether this node votes and applies, and sees that all others do."""
        status = self.status()
        well: dict[str, object] = {"failure": None, "working_voters": voters, "missing_voters": []}
        is_well = well.items() <= status.get("health", {}).items()
        is_near = is_well and status["commit_index"] - status["applied_index"] < 1000
        runs = is_near and status["state_machine"] == "attached"
        return runs and status["member"] == "connected" and status["id"] in status["voters"]
