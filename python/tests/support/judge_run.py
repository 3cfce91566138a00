"""What a run of the judges is: its form, its seed, and the line that each judge prints at its end.

The short form has only the covering inputs, which are the same in each run. The long form adds
`JUDGE_INPUTS` inputs that `JUDGE_SEED` draws. A judge with costly inputs takes a share of them.
"""

import contextlib
import os
from collections import Counter
from collections.abc import Iterator

DRAWN_INPUTS = int(os.environ.get("JUDGE_INPUTS") or 0)
SEED = int(os.environ.get("JUDGE_SEED") or 1)


@contextlib.contextmanager
def naming_the_seed() -> Iterator[None]:
    """Any failure of the long form says how to repeat it, also an unexpected exception."""
    try:
        yield
    except Exception as error:
        if not DRAWN_INPUTS:
            raise
        repetition = f"JUDGE_SEED={SEED} JUDGE_INPUTS={DRAWN_INPUTS}"
        raise AssertionError(f"with {repetition}: {type(error).__name__}: {error}") from error


def print_counts(judge: str, counts: Counter[str]) -> None:
    """The record of the long stages collects this line. pytest may have left a dot before it."""
    listed = ", ".join(f"{count} {verdict}" for verdict, count in sorted(counts.items()) if count)
    print(f"\ncounted: {judge} {listed}")
