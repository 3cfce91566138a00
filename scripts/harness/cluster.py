"""A cluster of real processes on this machine."""

import subprocess

from .node import Node
from .run import Run, fail, until


class Cluster:
    """Each node has its own supervisor. With `dev`, one `outrigger dev` in that directory runs all.

    A second cluster of a run needs a `port_offset`.
    """

    def __init__(self, run: Run, size: int = 3, dev: str = "", port_offset: int = 0) -> None:
        self.run, self.dev = run, run.root / dev if dev else None
        base = run.port_base + port_offset
        self.nodes = [Node(run, number, base, self.dev) for number in range(1, size + 1)]
        # With these flags, a node joins or starts again.
        self.token: list[str] = []
        self.join = ["--join", ",".join(f"127.0.0.1:{node.port}" for node in self.nodes)]
        self.flags: list[str] = []
        if dev:
            run.stack.callback(self.command, "stop")

    def start(self, *flags: str, may_refuse_files: bool = False) -> None:
        """Returns when the nodes work. A cluster of `dev` can start again."""
        first, *others = self.nodes
        if self.dev:
            dev = ["dev", "--detach", f"--data={self.dev}", f"--port-base={first.port}"]
            done = self.run.outrigger(*dev, f"--nodes={len(self.nodes)}", *flags)
            keeps_version = may_refuse_files and "the cluster keeps its version" in done.stderr
            if done.returncode and not keeps_version:
                fail("the nodes do not start")
            return
        first.found(*flags)
        until("the first node is ready", first.is_ready)
        self.take_token(flags)
        for node in others:
            node.start(*self.flags)
        self.heal()
        # The first token names only the first node, which could not use it after a wipe.
        self.take_token(flags)

    def take_token(self, flags: tuple[str, ...]) -> None:
        token = until("a token", lambda: self.nodes[0].command("token", "join", "--ttl-s", "999999"))
        self.token = ["--join-token", token]
        self.flags = [*self.token, *self.join, *flags]

    def command(self, *words: str) -> "subprocess.CompletedProcess[str]":
        return self.run.outrigger("--data", str(self.nodes[0].supervised_in), *words)

    def heal(self) -> None:
        size = len(self.nodes)
        until(f"{size} voters work", lambda: all(node.is_whole(size) for node in self.nodes))

    def term(self) -> int:
        return max(int(node.status().get("term", 0)) for node in self.nodes)

    def leader(self) -> Node:
        return until("a node leads", lambda: next(filter(Node.leads, self.nodes), None))

    def others(self, node: Node) -> list[Node]:
        return [other for other in self.nodes if other is not node]

    def make_leader(self, node: Node) -> None:
        def leads() -> bool:
            if (status := node.status()).get("role") == "leader":
                return True
            self.command("transfer", status.get("id", node.name))
            return False

        until(f"{node.name} leads", leads)
