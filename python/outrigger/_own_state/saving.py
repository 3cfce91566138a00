"""Keeps the state fit to be saved, and saves a large state while commands continue."""

from __future__ import annotations

import contextlib
import gc
import json
import os
import selectors
import signal
import sys
import traceback
from typing import Any

from .._base.errors import _text_of
from .machine import DurableMachine, Entry, _overrides
from .values import _JSON_SCALARS, _MAX_DEPTH, _SCALARS, _from_table, _to_table

_SMALL_STATE_VALUES = 200  # Must be the same on all nodes.
_UNDO_AT_LIMIT_VALUES = 100_000  # This too.
_FORK_FROM_ITEMS = 1000  # Timers and effects.
_FORK_FROM_VALUES = 10_000  # Fewer are saved in a few milliseconds.


class _Guard:
    """Undoes and refuses a command that makes a small state impossible to save.

    That needs a copy for each command, which is too slow for a large state. Only the state decides
    whether there is a copy, so all nodes refuse the same commands.
    """

    def __init__(self, machine):
        self.machine, self.first_attributes = machine, {**vars(machine), "state": None}
        self.is_on = not _overrides(machine, "check", "snapshot", "save", "load") and (
            _overrides(machine, "restore") or not _may_have_cache(machine))
        self.remember()

    def remember(self):
        self.copies = _shallow_copies(self.machine.state) if self.is_on else None

    def large_copies(self) -> Any:
        """Returns the arguments for `undo`, also for a larger state. None if there is no way."""
        if self.copies or not self.is_on:
            return self.copies
        return _shallow_copies(self.machine.state, _UNDO_AT_LIMIT_VALUES)

    def undo_if_invalid(self, entry: Entry) -> str | None:
        """Must follow each change of the state. Returns the reason if it has undone the change."""
        before = self.copies
        self.remember()
        if before and not self.copies:
            try:
                _to_table(self.machine.state)
            except TypeError as error:
                print(f"entry {entry.index} is refused: {error}", file=sys.stderr)
                self.undo(*before)
                return str(error)
        return None

    def undo(self, state, copies):
        for holder, content in copies:
            holder.clear()
            (holder.update if type(holder) is dict else holder.extend)(content)
        machine = self.machine
        if _overrides(machine, "restore"):  # It may clear self.state before it reads its argument.
            machine.restore(_from_table(_to_table(state)))
        else:  # Drops caches that were built on demand, as a restart does.
            machine.__dict__ = {**self.first_attributes, "cluster": machine.cluster}
            machine.state = state
        self.remember()


class _Saver:
    """Saves a large state in a forked child, while commands continue.

    The child reports through a pipe. Only the parent answers requests, and it needs no thread.
    """

    def __init__(self, program, send):
        self.program, self.send, self.child, machine = program, send, None, program.machine
        # Methods of the program may change something, and a child would lose that change.
        methods = ("snapshot", "save", "load")
        self.is_on = not (isinstance(machine, DurableMachine) or _overrides(machine, *methods)
                          or vars(machine).keys() & methods)

    def start(self, request):
        """Returns whether a child saves the state. If not, the caller must save it."""
        if self.child:  # Outrigger waits only for the newest snapshot.
            self.close()
            self.send(self.request, {"error": "a newer snapshot was requested"})
        try:
            if not (self.is_on and self.is_large() and _can_fork()):
                return False
            self.child, self.pipe = _fork_and_save(self.program, request["file"])
        except Exception as error:
            print(f"commands wait for this snapshot: {error!r}", file=sys.stderr)
            return False
        self.request, self.report, self.thresholds = request, b"", gc.get_threshold()
        # A full garbage collection writes to all shared pages, which is slow. It can wait.
        gc.set_threshold(*self.thresholds[:2], 1 << 30)
        return True

    def is_large(self) -> bool:
        items = self.program.agenda.size()
        return items >= _FORK_FROM_ITEMS or _is_large(self.program.machine.state)

    def wait_for(self, requests):
        """Answers the snapshot if the child ends before there is a request to read."""
        while self.child:
            with selectors.PollSelector() as selector:
                selector.register(requests, selectors.EVENT_READ)
                selector.register(self.pipe, selectors.EVENT_READ)
                if all(key.fd != self.pipe for key, _ in selector.select()):
                    return
            if part := os.read(self.pipe, 1 << 16):
                self.report += part
            else:
                self.send(self.request, self.finish())

    def finish(self):
        """Returns the answer of a child that has ended."""
        status = self.reap()
        try:
            answer, log = json.loads(self.report)
        except ValueError:
            self.is_on = False  # Without a child, a snapshot needs less memory.
            how = f"by signal {-status}" if status < 0 else "without a result"
            hint = "; it may have lacked memory" if status == -signal.SIGKILL else ""
            answer = {"error": f"the process that saved the state ended {how}{hint}"}
            log = f"{answer['error']}. From now on, commands wait for snapshots\n"
        sys.stderr.write(log)
        return answer

    def reap(self):
        """Returns the exit status of the child, or minus the number of its signal."""
        child, self.child = self.child, None
        os.close(self.pipe)
        gc.set_threshold(*self.thresholds)
        with contextlib.suppress(ChildProcessError):  # The program has called `os.wait`.
            return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        return 0

    def close(self):
        if self.child:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.child, signal.SIGKILL)
            self.reap()


def _is_large(state):
    """Looks at no more than `_FORK_FROM_VALUES` values. 100 characters count as a value."""
    values, left = [state], _FORK_FROM_VALUES
    for value in values:  # The list grows meanwhile.
        kind = type(value)
        if kind in (str, bytes):
            left -= len(value) // 100
        elif kind in (dict, list, tuple) and (left := left - len(value)) > 0:
            values += [*value, *value.values()] if kind is dict else value
        if left <= 0:
            return True
    return False


def _can_fork():
    """Another thread could hold a lock forever in the child. A handler would notice the child."""
    return (sys.platform == "linux" and len(os.listdir("/proc/self/task")) == 1
            and signal.getsignal(signal.SIGCHLD) == signal.SIG_DFL)


def _fork_and_save(program, file):
    """Returns the id of the child, and the pipe with its report."""
    collects = gc.isenabled()
    reader, writer = os.pipe()
    # The child must run no finalizer and no signal handler of the program.
    gc.disable()
    blocked = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    try:
        if child := os.fork():
            return child, reader
        try:
            _save_in_child(program, file, writer)
        finally:
            os._exit(0)  # Runs no `atexit` handler, and flushes no buffer of the parent.
    except BaseException:
        os.close(reader)
        raise
    finally:
        os.close(writer)
        if collects:
            gc.enable()
        signal.pthread_sigmask(signal.SIG_SETMASK, blocked)


def _save_in_child(program, file, pipe):
    import fcntl  # Not on Windows, where the client must work.

    # Among them are the pipes of the protocol, and the lock that the program has inherited.
    for descriptor in set(map(int, os.listdir("/proc/self/fd"))) - {0, 1, 2, pipe}:
        with contextlib.suppress(OSError):
            os.close(descriptor)
    # When the parent ends, the pipe loses its reader. Then SIGIO ends the child.
    signal.signal(signal.SIGIO, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGIO])
    fcntl.fcntl(pipe, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(pipe, fcntl.F_SETFL, os.O_ASYNC)
    with selectors.PollSelector() as selector:
        selector.register(pipe, selectors.EVENT_READ)
        if selector.select(0):  # An error: the reader has gone already.
            return
    with contextlib.suppress(OSError), open("/proc/self/oom_score_adj", "w") as score:
        score.write("1000")  # If memory runs out, the kernel kills the child first.
    try:
        program.save(file)
        report = {"file": True}, ""
    except Exception as error:
        report = {"error": f"{type(error).__name__}: {_text_of(error)}"}, traceback.format_exc()
    fcntl.fcntl(pipe, fcntl.F_SETFL, 0)  # A read from the pipe would send SIGIO, too.
    with open(pipe, "w", closefd=False) as output:  # Stays open until the memory is free.
        json.dump(report, output)


def _may_have_cache(machine):
    """Whether a private attribute holds an object, other than a method or a _CONSTANT."""
    return any(
        name[0] == "_" and not (name.endswith("__") or name.isupper() or name == "_abc_impl")
        and type(value) not in _JSON_SCALARS and not hasattr(value, "__get__")
        for owner in (machine, *type(machine).__mro__) for name, value in vars(owner).items())


def _shallow_copies(state, left=_SMALL_STATE_VALUES):
    """Returns the state, and its dicts and lists with a copy of each. None if large or invalid."""
    level, copies = [state], {}
    for _ in range(_MAX_DEPTH):
        holders, level = [value for value in level if type(value) not in _SCALARS], []
        if not holders:
            return state, copies.values()
        for holder in holders:
            kind = type(holder)
            if id(holder) in copies:
                continue
            if kind not in (dict, list, tuple) or (left := left - len(holder)) < 0:
                return None
            level += holder
            if kind is dict:
                level += holder.values()
            if kind is not tuple:
                copies[id(holder)] = holder, holder.copy()
    return None
