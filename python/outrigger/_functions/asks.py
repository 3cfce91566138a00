"""The requests of one run. Those of `batch` and `executemany` travel to the node in lists."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import msgspec

# No further request joins a list from this size on, so that a list stays far below the limit of a line.
_LIST_BYTES = 1 << 16


class Asks:
    """`one` sends a request, or a list of requests if the node `takes_lists`, and returns the reply."""

    __slots__ = ("_takes_lists", "one")

    def __init__(self, one: Callable[[Any], Any], takes_lists: bool = False) -> None:
        self.one, self._takes_lists = one, takes_lists

    def many(self, requests: list[msgspec.Raw]) -> Iterator[Any]:
        """Yields the answers. The caller stops at the first error, as the node does."""
        done = 0
        while done < len(requests):
            if self._takes_lists:
                end, size = done + 1, len(requests[done])
                while end < len(requests) and (size := size + len(requests[end])) <= _LIST_BYTES:
                    end += 1
                answers = self.one(requests[done:end])["answers"]
            else:
                answers = [self.one(requests[done])]
            done += len(answers)
            yield from answers
