"""The rules of a run by the level of its entry. No other module names a level.

Below level 9, an entry has no writes. Each copy runs it again, and a mark in the log checks its result and its
rows. The package is no part of a version, so it must run such an entry as release 0.1.12 did.
All later entries are repeated from their writes, and need no program.
"""

from __future__ import annotations

from .._values.sql import Values

_LEVEL_OF_EXACT_TYPES = 8
_LEVEL_OF_RESULTS = 9
_LOWEST_NEW_LEVEL = 14
_LEVEL_OF_MISTAKES = 15
HIGHEST = 15


def runs_on_each_copy(kind: str, level: int) -> bool:
    """A query has no level, and workflows are younger than such entries."""
    return level < _LEVEL_OF_RESULTS and kind in ("command", "timer", "outcome")


def names_author(level: int) -> bool:
    """Whether the node wants to hear who has raised a refusal, and keeps the work unless the author has."""
    return level >= _LEVEL_OF_MISTAKES


def rules_for_each_copy(level: int, times: str | None) -> Values:
    """`times` is what the program names. A cluster can have run it while its level was rising."""
    return Values(
        is_strict=False,
        is_whole=False,
        is_checked=False,
        is_exact=level >= _LEVEL_OF_EXACT_TYPES,
        has_exact_amounts=False,
        has_older_times=times != "sqlite",
    )


def check_level_of_older_node(level: int) -> None:
    """A node of release 0.1.22 can still write new entries at a level whose rules this package lacks."""
    if level < _LOWEST_NEW_LEVEL:
        raise RuntimeError(
            f"this package needs a cluster at level {_LOWEST_NEW_LEVEL}, and this one has a lower level. Upgrade all nodes "
            "to release 0.1.22 or later, and end a hold with `outrigger level release`. "
            "Until then, install the package of the nodes' release"
        )
