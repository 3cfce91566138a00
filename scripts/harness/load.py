"""Clients that run until the end of a run."""

import collections
import contextlib
import itertools
import json
import time
from collections.abc import Iterator

from .node import Node
from .run import Run, until


def turns(run: Run, pause_s: float) -> Iterator[int]:
    """Counts until the run ends, with a pause before each number."""
    return itertools.takewhile(lambda _: not run.ended.wait(pause_s), itertools.count())


class Writers:
    """Clients that put new keys into the store, and remember the answers."""

    def __init__(
        self, run: Run, pause_s: float = 0.01, value_bytes: int = 10, timeout_s: float = 1
    ) -> None:
        self.run, self.pause_s, self.value_bytes = run, pause_s, value_bytes
        self.timeout_ms = int(timeout_s * 1000)
        self.acknowledged: list[str] = []
        # By node: when each answer came, and its status.
        self.answers = collections.defaultdict[Node, list[tuple[float, int]]](list)

    def start(self, nodes: list[Node], clients: int) -> None:
        for client, node in zip(range(clients), itertools.cycle(nodes)):
            self.run.thread(self.write, client, node, self.answers[node])

    def write(self, client: int, node: Node, answers: list[tuple[float, int]]) -> None:
        with contextlib.closing(node.connect()) as connection:
            for number in turns(self.run, self.pause_s):
                key = f"{client}-{number}"
                path = f"/v1/kv/{key}?timeout_ms={self.timeout_ms}"
                answer = connection.ask("PUT", path, key.ljust(self.value_bytes))
                answers.append((time.monotonic(), answer.status))
                if answer.is_success:
                    self.acknowledged.append(key)

    def written_at(self, node: Node) -> list[float]:
        return sorted(at for at, status in self.answers[node][:] if status // 100 == 2)

    def lost(self, node: Node) -> set[str]:
        """Returns the acknowledged keys that a listing through this node lacks."""
        missing, path = set(self.acknowledged[:]), "/v1/kv?keys_only=true&limit=10000&after="

        def read(after: str) -> bytes:
            return until("the keys are listed", lambda: node.connect().get(path + after))

        after = ""
        while True:
            page = json.loads(read(after))
            missing.difference_update(pair["key"] for pair in page["pairs"])
            if not page["more"]:
                return missing
            after = page["after"]
