"""The classes that such a program extends, and the entry that its commands get."""

from __future__ import annotations

import functools
import json
import math
import random
import warnings
from typing import TYPE_CHECKING, Any

from .._base.errors import Refused
from .values import _check_json, _from_text, _is_json, _to_table, _to_text

if TYPE_CHECKING:
    from .agenda import _Agenda

_MAX_TIME_MS = 1 << 53  # Larger numbers are not exact in all readers of JSON.


class Machine:
    """A program that keeps its state in memory, in `self.state`.

    Only `self.state` is saved. It can hold dicts, lists, tuples, text, bytes, numbers, booleans and
    None. They are restored exactly, also a dict or list that the state holds twice. For other
    types, override `snapshot` and `restore`. Otherwise a command that stores one is undone and
    refused; in a state of more than 200 values, snapshots fail instead. Other attributes are lost
    at a restart. So the program stops if there are any, unless their names begin with `_`.
    If they hold a cache, build it again in `restore`.

    All nodes run the same commands and must reach the same state. So `apply` must not use the
    clock, the module `random`, files or the network. Run the same version of Python on all nodes.

    A program that calls `entry.effect` has one or two more methods:

    `perform(self, effect)` carries out an `Effect`, at least once. It runs in another process on
    the leader's node, without the state, and may use the network. It returns a text when it is
    done, or raises `Refused` to give up. After any other exception, it is called again later.
    It can be `async`. All its calls in a process share one event loop, so they can share a client.

    `performed(self, effect, entry)` is optional. It gets `effect.result` or `effect.error`, once
    and on all nodes. The rules of `apply` hold for it.
    """

    state = None
    binary = False  # True: commands and queries are bytes. False: they are str; others are refused.
    compare_as = None  # How saved states are compared; see docs/own-state/copies.md. None: by their type.
    cluster = ""  # Id of the cluster. Set by `run`.

    def apply(self, command, entry):
        """Changes the state. Returns the result: str, bytes, or any value for `json.dumps`.

        Any exception except `Refused` restarts the program, on every node. The command is then
        skipped, and its client gets the error. That takes time, so refuse invalid commands. After
        an error of the machine, such as `OSError`, the command is repeated until it works.

        After an exception in the command of a timer, its changes are undone. The timer is kept,
        and runs again with the next version: see `outrigger timers`. So does `performed`.
        """
        raise NotImplementedError(f"{type(self).__name__} has no method apply")

    def query(self, query):
        """Reads the state, and must not change it. Returns a result like `apply`.

        An exception refuses the query. The program continues. To get the cluster's time, add a
        parameter with the name `time_ms`, and no default.
        """
        raise Refused("this program has no queries")

    def snapshot(self):
        """Returns the state as a value for `json.dumps`. `restore` gets it from `json.loads`."""
        _check_json(self.state)
        return self.state

    def check(self, types=True):
        """Fails if data could not be saved. Called at the start, and after each `apply`.

        `types`: also check the types of all values. Only the first call does that.
        """
        if not _overrides(self, "snapshot", "save"):
            kept = ("binary", "cluster", "state")
            lost = [name for name in vars(self) if name not in kept and name[0] != "_"]
            if lost:
                raise TypeError(f"only self.state is saved: put self.{lost[0]} into it")
            if types and not _is_json(self.state):
                _to_table(self.state)

    def restore(self, state):
        """Replaces the state with a value that `snapshot` returned."""
        self.state = state

    def save(self, file):
        """Writes the state to a new file.

        For a large state, a forked process does that while commands continue. If you override
        `save`, `load` or `snapshot`, there is no such process, and commands wait.
        """
        if _overrides(self, "snapshot", "load"):
            value = self.snapshot()
            text = json.dumps(value)
            if not _is_json(value):
                warnings.warn("JSON changes the value of snapshot(): keys become text, tuples "
                              "become lists, and shared objects become copies")
        else:
            text = _to_text(self.state)
        with open(file, "w", encoding="utf-8", errors="surrogatepass") as output:
            output.write(text)

    def load(self, file):
        """Replaces the state with a file that `save` wrote."""
        with open(file, encoding="utf-8", errors="surrogatepass") as saved:
            self.restore(_from_text(saved.read()))


class DurableMachine(Machine):
    """A program that stores its state itself, for example in a database.

    It stores its position in the log (a short text) in the same transaction as its data. So each
    command takes effect exactly once. Also override `apply`, `query`, `save` and `load`.

    Timers and effects must be stored with the data, and be in its snapshots. To use them, add:

    `save_pending(self, id, text)` stores the text under the id, in the open transaction. If the
    text is None, it deletes the id.

    `load_pending(self)` returns all stored texts, in any order.
    """

    def check(self, types=True):
        """Needs no check: the program stores its data itself."""

    def open(self, directory):
        """Opens the data in this directory. Returns the stored position, or None if it is new.

        Everything up to this position must be on the disk, as after `sync`.
        """
        raise NotImplementedError

    def transaction(self, position):
        """Starts a transaction that stores the position. Commands are applied inside of it.

        Returns a context manager that commits at its end, or rolls back after an exception.
        """
        raise NotImplementedError

    def sync(self):
        """Waits until all commits are on the disk. Not needed if each commit waits for it."""


class Entry:
    """Describes a command. It is the same on all nodes.

    Its timers and effects are saved beside the state. A refused command leaves none behind.
    """

    timer: str | None = None  # Id of the timer that gives this command. None: a client sent it.
    _agenda: _Agenda | None = None  # Only while the command runs.

    def __init__(self, cluster, fields):
        self.index = fields["index"]  # Position in the log.
        self.time_ms = fields["time_ms"]  # Unix time in milliseconds. Use it instead of the clock.
        self.session = fields.get("session")  # Session of the client, or None.
        self.caller = fields.get("caller")  # The name in its token or certificate, or None.
        self._seed = f"{cluster}/{self.index}"

    @functools.cached_property
    def random(self):
        """Random numbers, the same on all nodes. Clients can predict them: not for secrets."""
        return random.Random(f"{self._seed}/{self.timer}" if self.timer else self._seed)

    def after(self, command: str | bytes, *, ms: float = 0, seconds: float = 0, minutes: float = 0,
              hours: float = 0, days: float = 0) -> str:
        """Sets a timer: after this time, `apply` gets the command once. Returns the timer's id.

        The command has at most 64 KiB. Its result is dropped. A negative time counts as 0.
        """
        at_ms = self.time_ms + _duration_ms(ms, seconds, minutes, hours, days)
        return self._running().set_timer(self, at_ms, command)

    def cancel(self, timer: str | None) -> None:
        """Cancels the timer with this id. Also if it has failed, and is kept. Ignores other ids."""
        self._running().cancel(timer)

    def effect(self, name: str, /, **data: Any) -> str:
        """Asks for something outside, such as a mail: `perform` gets it. Returns the effect's id.

        The data is copied as JSON, and has at most 64 KiB.
        """
        return self._running().add_effect(self, name, data)

    def _running(self) -> _Agenda:
        if self._agenda is None:
            raise RuntimeError("the command of this entry has ended: use the entry that apply "
                               "or performed gets now. In a test, use Simulation")
        return self._agenda


def _overrides(machine, *methods):
    return any(getattr(type(machine), name) is not getattr(Machine, name) for name in methods)


def _duration_ms(ms: float, seconds: float, minutes: float, hours: float, days: float) -> int:
    total = ms + 1000 * (seconds + 60 * (minutes + 60 * (hours + 24 * days)))
    if not -math.inf < total <= _MAX_TIME_MS:
        raise ValueError(f"a time must be a finite number of at most 2^53 ms, not {total}")
    return max(round(total), 0)
