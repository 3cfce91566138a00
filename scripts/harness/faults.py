"""Faults of processes and of the network. `Node` has those of disks and clocks."""

import contextlib
import itertools
import os
import random
import select
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from .cluster import Cluster
from .node import RAFT, Node
from .run import PATIENCE_S, until


@contextlib.contextmanager
def paused(pids: list[int], then: signal.Signals = signal.SIGCONT) -> Iterator[None]:
    """Stops these processes. At the end they get `then`, the first one last."""
    handles = []
    try:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                handles.append(os.pidfd_open(pid))
                signal.pidfd_send_signal(handles[-1], signal.SIGSTOP)
        yield
    finally:
        for handle in reversed(handles):
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(handle, then)
            if then == signal.SIGKILL:
                # A killed process keeps its ports until its last thread has ended.
                select.select([handle], [], [], PATIENCE_S)
            os.close(handle)


def kill(pids: list[int]) -> None:
    """Kills all at once. Name supervisors first: their end asks the others to stop in order."""
    with paused(pids, signal.SIGKILL):
        pass


def pids_of(nodes: list[Node]) -> list[int]:
    return [pid for node in nodes for pid in node.pids()]


def programs_of(pids: list[int]) -> list[int]:
    """Returns the children of these processes: the program, and its trials."""
    children = []
    for pid in pids:
        with contextlib.suppress(OSError):  # The process has ended.
            for file in Path(f"/proc/{pid}").glob("task/*/children"):
                with contextlib.suppress(OSError):  # The thread has ended.
                    children += file.read_text().split()
    return [int(child) for child in children]


def cut_power(nodes: list[Node]) -> None:
    """Kills these nodes with their own supervisors, and their programs."""
    supervisors, pids = [node.process for node in nodes if node.process], pids_of(nodes)
    kill([supervisor.pid for supervisor in supervisors] + pids + programs_of(pids))
    for supervisor in supervisors:
        supervisor.wait()


def restart_later(cluster: Cluster, node: Node) -> None:
    time.sleep(random.uniform(0, 3))
    node.start(*cluster.flags)


def partition(cluster: Cluster, node: Node) -> None:
    """Cuts a node off from the others for a while, not from clients. Needs `has_own_network`."""
    term, leads = cluster.term(), node.leads()
    for one, other in itertools.permutations(cluster.nodes, 2):
        for protocol, port in (("tcp", other.port + RAFT), ("udp", other.port)):
            rule = f"-m owner --gid-owner {one.group} -p {protocol} --dport {port} -j DROP"
            if node in (one, other):
                subprocess.check_call(["iptables", "-w", "-A", "OUTPUT", *rule.split()])
    time.sleep(random.uniform(0.5, 6))
    until("the others elect a leader", lambda: not leads or cluster.term() > term)
    subprocess.check_call(["iptables", "-w", "-F", "OUTPUT"])
