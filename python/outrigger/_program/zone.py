"""The time zone of a program with tables. That of its machine would change with the leader."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator


def use_utc() -> bool:
    """Makes UTC the local time of this process, unless `TZ` names a zone. Returns whether it has done so."""
    if "TZ" in os.environ:
        return False
    os.environ["TZ"] = "UTC"
    time.tzset()
    # In a container, a mount of /etc/localtime follows its link, and so covers the file of UTC.
    if time.timezone or time.altzone:
        os.environ["TZ"] = "GMT"
        time.tzset()
    return True


@contextlib.contextmanager
def in_utc() -> Iterator[None]:
    """Like `use_utc`, but a test gets its own zone back."""
    has_changed = use_utc()
    try:
        yield
    finally:
        if has_changed:
            os.environ.pop("TZ", None)
            time.tzset()
