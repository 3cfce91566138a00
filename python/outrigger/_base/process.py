"""The process of a program: its start, its pipes and its event loop."""

from __future__ import annotations

import atexit
import contextlib
import importlib.util
import marshal
import os
import sys
import warnings
from typing import Any

from .files import _own_modules


def _take_over_process() -> tuple[int, int]:
    """Can start the program again. Returns the descriptors for requests and answers."""
    if os.environ.get("PYTHONHASHSEED") != "0":
        # By default, the order of a set is different in each process.
        os.environ["PYTHONHASHSEED"] = "0"
        os.execv(sys.executable, [sys.executable, *_interpreter_arguments()])
    _avoid_stale_bytecode()
    if sys.flags.ignore_environment:
        warnings.warn("with -E or -I, the order of a set is different on each node")
    pipes = os.dup(0), os.dup(1)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    sys.stdout = sys.stderr
    return pipes


class _EventLoop:
    """Runs all `async` effects of a process. A connection belongs to the loop that has opened it."""

    def __init__(self) -> None:
        self.loop: Any = None

    def is_open(self) -> bool:
        return self.loop is not None and not self.loop.is_closed()

    def run(self, coroutine: Any) -> Any:
        import asyncio  # Slows down the start.

        if not self.is_open():
            self.loop = asyncio.new_event_loop()
            atexit.register(self.loop.close)
        asyncio.set_event_loop(self.loop)
        return self.loop.run_until_complete(coroutine)

    def wait_for(self, requests: Any) -> None:
        """Runs the loop until there is something to read. Idle connections need their heartbeats."""
        if not self.is_open():
            return
        is_readable = self.loop.create_future()
        try:
            self.loop.add_reader(requests, lambda: is_readable.done() or is_readable.set_result(0))
        except PermissionError:  # A file on a disk is always readable.
            return
        self.loop.run_until_complete(is_readable)
        self.loop.remove_reader(requests)


_event_loop = _EventLoop()


def _interpreter_arguments():
    """Unlike `sys.argv`, they include `-m` and the other options of Python."""
    if hasattr(sys, "orig_argv"):  # Since Python 3.10.
        return sys.orig_argv[1:]
    with contextlib.suppress(OSError), open("/proc/self/cmdline", "rb") as command:
        return command.read().split(b"\0")[1:-1]
    return sys.argv


def _avoid_stale_bytecode():
    """Starts the program again without cached bytecode, if a module differs from its source."""
    stale = [cache for path, cache in _own_modules().items() if cache and _is_stale(path, cache)]
    option = f"-Xpycache_prefix={os.devnull}"
    if stale and option not in map(os.fsdecode, _interpreter_arguments()):
        # Not deleted here: another node may have loaded it, and must still notice that.
        print(f"starting without cached bytecode: {stale[0]} is out of date; delete it",
              file=sys.stderr, flush=True)
        os.execv(sys.executable, [sys.executable, option, *_interpreter_arguments()])


def _is_stale(path, cache):
    """Python misses an edit that keeps the size of a file, and its time in seconds (PEP 552)."""
    try:
        with open(path, "rb") as source, open(cache, "rb") as bytecode:
            status, header = os.fstat(source.fileno()), bytecode.read(16)
            flags, *stamp = (int.from_bytes(header[at:at + 4], "little") for at in (4, 8, 12))
            is_trusted = flags == 1 or stamp == [int(status.st_mtime) % 2**32, status.st_size]
            if header[:4] != importlib.util.MAGIC_NUMBER or not is_trusted:
                return False
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")  # The import has shown them.
                code = compile(source.read(), path, "exec", dont_inherit=True)
            return code != marshal.loads(bytecode.read())
    except OSError:
        return False
    except (SyntaxError, ValueError, EOFError):
        return True
