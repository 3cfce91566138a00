"""The timers and effects that wait."""

from __future__ import annotations

import base64
import collections
import heapq
import itertools
import json
import os
from collections.abc import Iterator
from typing import Any

from .machine import _MAX_TIME_MS, DurableMachine, Entry
from .values import _MAX_DEPTH, _for_protocol, _is_json

# These must be the same on all nodes.
_MAX_TIMERS = 1_000_000
_MAX_EFFECTS = 10_000
_TIMERS_PER_ENTRY = 1000
_FAILURES_PER_ENTRY = 10
_MAX_ITEM_BYTES = 1 << 16
_TRAILER_NAME = b'["outrigger-agenda-1",'
_LAST_LINE_BYTES = len(_TRAILER_NAME) + 22
_CAREFUL_RUNS = 16  # One bug often fails many timers. A copy is cheaper than a rebuild.
_MAX_NOTES = 5000  # Failures in one answer, and refusals.
_compact = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode


class _Agenda:
    """The timers and effects that wait.

    An *item* is one of them as it is saved: a list [at_ms, id, command], or the dict of an effect.
    *Work* is a timer, or an effect with its "outcome". Failed work is saved with its *failure*.
    """

    def __init__(self, machine: Any) -> None:
        self.machine, self.is_durable = machine, isinstance(machine, DurableMachine)
        self.is_stored = self.is_durable and all(
            hasattr(machine, name) for name in ("save_pending", "load_pending"))
        self.timers: dict[str, Any] = {}  # By id: (at_ms, index, number, id, command).
        self.heap: list[Any] = []  # The same tuples, and some of cancelled timers.
        self.effects: dict[str, Any] = {}  # By id, in the order of positions: (position, item).
        self.failed: dict[str, Any] = {}  # By id: (work, failure). It counts for the limits.
        self.failed_outcomes = 0
        self.changes: dict[str, Any] = {}  # Of the running command, by id: an item, or None.
        self.number = 0  # For the next id in this entry.

    def set_timer(self, entry: Entry, at_ms: int, command: str | bytes) -> str:
        if not isinstance(command, (str, bytes) if self.machine.binary else str):
            raise TypeError(f"the command of a timer is text, not {type(command).__name__}")
        if at_ms > _MAX_TIME_MS:
            raise ValueError(f"the time of a timer must be at most 2^53 ms, not {at_ms}")
        data = command.encode() if isinstance(command, str) else command
        _check_size("the command of a timer", data)
        timer = self.new_id(entry)
        self.changes[timer] = [at_ms, timer, _for_protocol(data)]
        return timer

    def cancel(self, timer: Any) -> None:
        if timer in self.timers or timer in self.failed and type(self.failed[timer][0]) is list:
            self.changes[timer] = None
        elif type(self.changes.get(timer)) is list:
            del self.changes[timer]

    def add_effect(self, entry: Entry, name: str, data: dict[str, Any]) -> str:
        if not hasattr(self.machine, "perform"):
            raise TypeError(f"entry.effect needs a method perform in {type(self.machine).__name__}")
        if not isinstance(name, str) or not 1 <= len(name) <= 100 or not name.isprintable():
            raise ValueError(f"an effect's name has 1 to 100 printable characters: {name!r:.120}")
        try:
            text = _compact(data).encode()
        except (TypeError, ValueError) as error:
            raise TypeError(f"the data of the effect {name} is not JSON: {error}") from None
        _check_size(f"the data of the effect {name}", text)
        if not _is_json(data := json.loads(text)):
            raise ValueError(f"the data of the effect {name} has {_MAX_DEPTH} levels or more")
        effect = f"{self.new_id(entry)}-{self.machine.cluster[:8]}"
        self.changes[effect] = {"id": effect, "name": name, "time_ms": entry.time_ms, "data": data}
        return effect

    def new_id(self, entry: Entry) -> str:
        if self.is_durable and not self.is_stored:
            raise TypeError("timers and effects of a DurableMachine need the methods save_pending "
                            f"and load_pending in {type(self.machine).__name__}")
        self.number += 1
        return f"{entry.index}-{self.number - 1}"

    def size(self) -> int:
        return len(self.timers) + len(self.effects) + len(self.failed)

    def full(self) -> dict[type, str]:
        """Returns the reason for a refusal, for each type of item that is at its limit."""
        reasons: dict[type, str] = {}
        failed = "; failed work counts, too: see `outrigger timers`" if self.failed else ""
        if len(self.effects) + self.failed_outcomes >= _MAX_EFFECTS:
            reasons[dict] = f"{_MAX_EFFECTS} effects are waiting: see `outrigger effects`{failed}"
        if len(self.timers) + len(self.failed) - self.failed_outcomes >= _MAX_TIMERS:
            reasons[list] = f"{_MAX_TIMERS} timers are waiting{failed}"
        return reasons

    def overflow(self, full: dict[type, str]) -> str | None:
        """Returns the reason, if the running command has added to what is full."""
        added = collections.Counter(map(type, self.changes.values()))
        added[list] -= added[type(None)]  # Cancelled timers make room.
        return next((reason for kind, reason in full.items() if added[kind] > 0), None)

    def commit(self) -> None:
        for key, item in self.changes.items():
            self.put(key, item)
        self.changes.clear()

    def put(self, key: str, item: Any) -> None:
        """Adds an item. None removes the one with this id."""
        if self.is_stored:
            self.machine.save_pending(key, None if item is None else _compact(item))
        if item is not None:
            self.add(item)
        elif key in self.failed:
            self.failed_outcomes -= type(self.failed.pop(key)[0]) is dict
        elif self.timers.pop(key, None) is None:
            del self.effects[key]
        elif len(self.heap) > 2 * len(self.timers):
            self.heap = list(self.timers.values())
            heapq.heapify(self.heap)

    def add(self, item: Any) -> None:
        if type(item) is dict and "failure" in item:
            work = dict(item)
            self.failed_outcomes += item["id"] not in self.failed
            self.failed[item["id"]] = work, work.pop("failure")
        elif type(item) is dict:
            self.effects[item["id"]] = _position(item["id"]), item
        elif len(item) > 3:
            self.failed[item[1]] = item[:3], item[3]
        else:
            at_ms, key, command = item
            self.timers[key] = timer = (at_ms, *_position(key), key, command)
            heapq.heappush(self.heap, timer)

    def replace(self, items: list[Any]) -> None:
        self.timers, self.heap, self.effects, self.failed, self.failed_outcomes = {}, [], {}, {}, 0
        for item in items:
            self.add(item)
        self.effects = dict(sorted(self.effects.items(), key=lambda pair: pair[1][0]))

    def stored(self) -> list[Any]:
        return [json.loads(text) for text in self.machine.load_pending()] if self.is_stored else []

    def wake_at_ms(self) -> int | None:
        while self.heap and self.heap[0][3] not in self.timers:
            heapq.heappop(self.heap)
        return self.heap[0][0] if self.heap else None

    def due(self, index: int, time_ms: int) -> Iterator[list[Any]]:
        """Removes and yields the due timers. Those that this entry sets are last, and wait."""
        while (at_ms := self.wake_at_ms()) is not None and at_ms <= time_ms:
            if self.heap[0][1] == index:
                return
            yield self.take_timer(heapq.heappop(self.heap)[3])

    def take_timer(self, key: str) -> list[Any]:
        at_ms, *_, command = self.timers[key]
        self.put(key, None)
        return [at_ms, key, command]

    def move_back(self, back_ms: int) -> None:
        timers, self.timers, self.heap = self.timers, {}, []
        for at_ms, _, _, key, command in sorted(timers.values()):  # As all copies store them.
            self.put(key, [max(at_ms - back_ms, 0), key, command])

    def effects_from(self, first: tuple[int, ...], limit: int) -> list[Any]:
        items = (item for position, item in self.effects.values() if position >= first)
        return list(itertools.islice(items, limit))

    def listing(self, request: dict[str, Any]) -> dict[str, Any]:
        skip, only = request["skip"], request.get("only")
        waiting = heapq.nsmallest(skip + request["waiting"], self.timers.values())[skip:]
        failed = [pair for key, pair in self.failed.items() if only in (None, key)]
        failed = heapq.nsmallest(request["failed"], failed, key=lambda pair: pair[1]["index"])
        return {
            "waiting_count": len(self.timers), "failed_count": len(self.failed),
            "waiting": [{"id": key, "at_ms": at_ms, "command": _beginning(command)}
                        for at_ms, _, _, key, command in waiting],
            "failed": [_describe(*pair) for pair in failed],
        }

    def trailer(self) -> bytes:
        """Returns what follows the state in a snapshot. The last line has the length before it."""
        timers = [(timer[0], *timer[3:]) for timer in sorted(self.timers.values())]
        effects = [item for _, item in self.effects.values()]
        # In a list of its own, an earlier helper file would overlook the failed work.
        for key in sorted(self.failed, key=_position):
            item = _with_failure(*self.failed[key])
            (timers if type(item) is list else effects).append(item)
        effects.sort(key=lambda item: _position(item["id"]))
        lines = b"\n%s\n" % _compact({"timers": timers, "effects": effects}).encode()
        return b"%s%s%20d]\n" % (lines, _TRAILER_NAME, len(lines))


def _id_of(work: Any) -> str:
    return work[1] if type(work) is list else work["id"]


def _with_failure(work: Any, failure: dict[str, Any]) -> Any:
    return [*work, failure] if type(work) is list else {**work, "failure": failure}


def _describe(work: Any, run: dict[str, Any]) -> dict[str, Any]:
    what = {"command": _beginning(work[2])} if type(work) is list else {"effect": work["name"]}
    return {"id": _id_of(work), **what, **run}


def _beginning(command: Any) -> str:
    if isinstance(command, str):
        return command[:200]
    return base64.b64decode(command["base64"][:268]).decode(errors="replace")


def _position(key: str) -> tuple[int, int]:
    index, number = key.split("-")[:2]
    return int(index), int(number)


def _check_size(what: str, data: bytes) -> None:
    if len(data) > _MAX_ITEM_BYTES:
        raise ValueError(f"{what} has {len(data)} bytes; the limit is {_MAX_ITEM_BYTES}")


def _trailer_start(file: str) -> int | None:
    """Returns the length of the state in a snapshot, or None if nothing follows it."""
    size = os.path.getsize(file) - _LAST_LINE_BYTES
    if size < 0:
        return None
    with open(file, "rb") as saved:
        saved.seek(size)
        line = saved.read()
    length = line[len(_TRAILER_NAME):-2].lstrip(b" ")
    is_trailer = line.startswith(_TRAILER_NAME) and line.endswith(b"]\n") and length.isdigit()
    return size - int(length) if is_trailer and int(length) <= size else None


def _cut_trailer(file: str) -> list[Any]:
    """Leaves what `save` wrote. Returns the items that followed it."""
    if (start := _trailer_start(file)) is None:
        return []
    with open(file, "r+b") as saved:  # The file of a restore belongs to the program.
        saved.seek(start)
        agenda = json.loads(saved.read()[:-_LAST_LINE_BYTES])
        saved.truncate(start)
    return [*agenda["timers"], *agenda["effects"]]
