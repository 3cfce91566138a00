"""A machine for patroni.py: a network namespace with store, Patroni, PostgreSQL and watchdog."""

import contextlib
import glob
import json
import os
import re
import select
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.faults import paused
from harness.web import Connection

IN_NAMESPACE = "PATRONI_TEST_IN_NAMESPACE"
ADDRESSES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
USER = "postgres"
# The shortest time that Patroni allows, so that a run has many faults.
TTL_S = 20


def run(command: str) -> None:
    subprocess.check_call(command.split())


def enter_namespace() -> None:
    """Runs this script again where its network and its processes end with it."""
    if os.environ.get(IN_NAMESPACE):
        run("mount -t tmpfs tmpfs /run")
        run("mount -t tmpfs tmpfs /dev/shm")
        run("ip link set lo up")
        run("ip link add bridge type bridge")
        run("ip address add 10.0.0.254/24 dev bridge")
        run("ip link set bridge up")
        return
    unshare = "setpriv --pdeathsig KILL unshare --net --ipc --pid --mount-proc --kill-child"
    # The shell is process 1. It collects dead orphans, which PostgreSQL would take for alive.
    command = [*unshare.split(), "sh", "-c", '"$@"; exit $?', "-", sys.executable, *sys.argv]
    sys.exit(subprocess.call(command, env=os.environ | {IN_NAMESPACE: "1"}))


class Machine:
    def __init__(self, root: Path, address: str) -> None:
        self.address, self.name = address, f"db{ADDRESSES.index(address) + 1}"
        self.others = [other for other in ADDRESSES if other != address]
        self.disk = root / self.name
        self.commands: dict[str, list[str]] = {}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.resets = 0  # By the watchdog.
        self.disk.mkdir()
        shutil.chown(self.disk, USER)
        run(f"ip netns add {self.name}")
        run(f"ip link add {self.name} up master bridge type veth peer eth0 netns {self.name}")
        run(f"ip -n {self.name} address add {address}/24 dev eth0")
        run(f"ip -n {self.name} link set eth0 up")
        run(f"ip -n {self.name} link set lo up")

    def install_patroni(self, program: str, has_watchdog: bool) -> None:
        postgresql = {
            "use_pg_rewind": True,
            "remove_data_directory_on_rewind_failure": True,
            "parameters": {"shared_buffers": "16MB"},
            "pg_hba": ["host all all 10.0.0.0/24 trust", "host replication all 10.0.0.0/24 trust"],
        }
        timings = {"ttl": TTL_S, "loop_wait": 2, "retry_timeout": 5}
        settings = {
            "scope": "test",
            "name": self.name,
            "etcd3": {"hosts": [f"{address}:2379" for address in ADDRESSES]},
            "restapi": dict.fromkeys(["listen", "connect_address"], f"{self.address}:8008"),
            "bootstrap": {"dcs": timings | {"postgresql": postgresql}},
            "watchdog": self.add_watchdog() if has_watchdog else {"mode": "off"},
            "postgresql": {
                "listen": f"{self.address}:5432",
                "connect_address": f"{self.address}:5432",
                "bin_dir": max(glob.glob("/usr/lib/postgresql/*/bin"), default=""),
                "data_dir": str(self.disk / "postgres"),
                "pgpass": str(self.disk / "pgpass"),
                "parameters": {"unix_socket_directories": ""},
                "basebackup": {"checkpoint": "fast"},
                "authentication": {
                    "superuser": {"username": USER},
                    "replication": {"username": "replicator"},
                },
            },
        }
        file = self.disk / "patroni.yml"
        file.write_text(json.dumps(settings))
        as_user = f"setpriv --reuid {USER} --regid {USER} --init-groups --reset-env"
        self.commands["Patroni"] = [*as_user.split(), program, str(file)]

    def add_watchdog(self) -> dict[str, str]:
        """Patroni's driver `testing` writes to a pipe what it would tell /dev/watchdog."""
        pipe = self.disk / "watchdog"
        os.mkfifo(pipe)
        shutil.chown(pipe, USER)
        threading.Thread(target=self.guard, args=(os.open(pipe, os.O_RDWR),), daemon=True).start()
        return {"mode": "required", "driver": "testing", "device": str(pipe)}

    def guard(self, pipe: int) -> None:
        timeout_s, is_armed = 0, False
        while True:
            if select.select([pipe], [], [], timeout_s if is_armed else None)[0]:
                said = os.read(pipe, 4096)
                for seconds in re.findall(rb"timeout=(\d+)", said):
                    timeout_s = int(seconds)
                is_armed = timeout_s > 0 and not said.endswith(b"V")
            else:
                self.kill("machine")
                self.resets, is_armed = self.resets + 1, False

    def start(self) -> None:
        """Starts what does not run, as systemd would. Patroni starts PostgreSQL."""
        for part, command in self.commands.items():
            if part not in self.processes or self.processes[part].poll() is not None:
                with (self.disk / f"{part}.log").open("a") as log:
                    inside = ["ip", "netns", "exec", self.name, *command]
                    self.processes[part] = subprocess.Popen(
                        inside, stdout=log, stderr=log, cwd=self.disk
                    )

    def pids(self, part: str) -> list[int]:
        """`part` is store, Patroni, PostgreSQL or machine."""
        found = []
        for pid in map(int, subprocess.check_output(["ip", "netns", "pids", self.name]).split()):
            with contextlib.suppress(OSError):  # The process has ended.
                name = Path(f"/proc/{pid}/comm")
                of_user = "PostgreSQL" if name.read_text() == "postgres\n" else "Patroni"
                if part in ("machine", of_user if name.owner() == USER else "store"):
                    found.append(pid)
        return sorted(found)

    @contextlib.contextmanager
    def paused(self, part: str, then: signal.Signals = signal.SIGCONT) -> Iterator[None]:
        # The second list has the children that were born during the first.
        with paused(self.pids(part), then), paused(self.pids(part), then):
            yield

    def kill(self, part: str) -> None:
        with self.paused(part, signal.SIGKILL):
            pass

    @contextlib.contextmanager
    def cut_off(self, *rules: str) -> Iterator[None]:
        """Drops the packets from and to the other machines that match one of the rules."""
        iptables, others = f"ip netns exec {self.name} iptables -w", ",".join(self.others)
        for rule in rules:
            run(f"{iptables} -A INPUT -s {others} {rule} -j DROP")
            run(f"{iptables} -A OUTPUT -d {others} {rule} -j DROP")
        yield
        run(f"{iptables} -F")

    def ask(self, port: int, path: str, body: str = "") -> dict[str, Any]:
        """Returns nothing unless the status is 200."""
        method = "POST" if body else "GET"
        status, answer = Connection(port, 2, self.address).ask_once(method, path, body)
        return dict(json.loads(answer)) if status == 200 else {}

    def store_works(self) -> bool:
        return self.ask(2379, "/health").get("health") == "true"

    def store_leads(self) -> bool:
        status = self.ask(2379, "/v3/maintenance/status", "{}")
        return bool(status) and status.get("leader") == status["header"]["member_id"]

    def is_primary(self) -> bool:
        return bool(self.ask(8008, "/primary"))

    def is_streaming(self) -> bool:
        return self.ask(8008, "/replica").get("replication_state") == "streaming"
