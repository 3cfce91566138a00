"""What processes cost."""

import contextlib
import os
import re
from pathlib import Path


def cpu_s(pids: list[int]) -> float:
    fields = (Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids)
    return sum(int(it[11]) + int(it[12]) for it in fields) / os.sysconf("SC_CLK_TCK")


def memory_mb(pids: list[int]) -> tuple[float, float]:
    """Returns what is resident, and the part of that which is no file. Shared pages count in shares."""
    text = ""
    for pid in pids:
        with contextlib.suppress(OSError):  # The process has ended.
            text += Path(f"/proc/{pid}/smaps_rollup").read_text()
    total, anonymous = (sum(map(int, re.findall(rf"{name}:\s+(\d+)", text))) for name in ("Pss", "Pss_Anon"))
    return total * 1024 / 1e6, anonymous * 1024 / 1e6
