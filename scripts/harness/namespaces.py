"""Mounts and rules of a firewall that no other run sees, and that end with the processes."""

import os
import shutil
import subprocess
import sys

KIND = "OUTRIGGER_SCENARIO_NAMESPACE"
# Where it can, libfaketime shares a semaphore between a process and its children. If one is killed
# while it holds that, all later ones hang at their start.
MOUNTS = "mount -t tmpfs -o ro tmpfs /dev/shm"
NETWORK = f"{MOUNTS} && ip link set lo up"
FIREWALL = "iptables -w -A OUTPUT -m owner --gid-owner 1"


def has_own_network() -> bool:
    return os.environ.get(KIND) == f"network {os.getpid()}"


def enter_namespace(network: bool = False) -> None:
    """Starts this script again with its own mounts and network, as far as the machine allows."""
    if os.environ.get(KIND, "").endswith(f" {os.getpid()}") or not shutil.which("unshare"):
        return
    if network:
        enter("network", ["--mount", "--net"], NETWORK, FIREWALL)
    enter("mounts", ["--mount", *(["--map-root-user"] if os.geteuid() else [])], MOUNTS, "true")


def enter(kind: str, flags: list[str], setup: str, trial: str) -> None:
    """Returns only if `setup` or `trial` fails in such a namespace."""
    shell = ["unshare", *flags, "sh", "-c"]
    if subprocess.call([*shell, f"{setup} && {trial}"], stderr=subprocess.DEVNULL) == 0:
        command = [*shell, f'{setup} && exec "$@"', "-", sys.executable, *sys.argv]
        os.execvpe("unshare", command, os.environ | {KIND: f"{kind} {os.getpid()}"})
