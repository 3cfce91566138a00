"""Tests of a program without a cluster."""

from __future__ import annotations

import base64
import copy
import json
import os
import tempfile
from typing import Any

from .._base.effect import Effect
from .._base.errors import Refused
from .._client.http import _to_bytes
from .machine import DurableMachine, Machine, _duration_ms, _overrides
from .program import _Program
from .values import _for_protocol, _to_text

# One simulation compares no more than this, so that a long test with a large state stays quick.
_MAX_COMPARED_CHARACTERS = 20_000_000


class _TestedProgram(_Program):
    """Raises if a refused command has changed the state. A cluster would keep that change."""

    def __init__(self, machine: Machine) -> None:
        super().__init__(machine, is_test=True)
        # Two files of a program's own `save` can differ although the state is the same.
        is_opaque = self.is_durable or _overrides(machine, "save") or machine.compare_as == "never"
        self.characters_left = 0 if is_opaque else _MAX_COMPARED_CHARACTERS

    def submit(self, fields: dict[str, Any]) -> Any:
        before = self.state_text() if self.characters_left > 0 else None
        result = super().submit(fields)
        if before is None:
            return result

        self.characters_left -= len(before)
        if isinstance(result, dict) and "refused" in result and self.state_text() != before:
            raise RuntimeError(f"the command {fields['command']!r:.100} has changed the state, and "
                               f"was then refused ({result['refused']}). Refused undoes no change, "
                               "so check a command before you change the state")
        return result

    def state_text(self) -> str | None:
        try:
            if _overrides(self.machine, "snapshot", "load"):
                return json.dumps(self.machine.snapshot())
            return _to_text(self.machine.state)
        except (TypeError, ValueError):  # `restart` reports a state that cannot be saved.
            return None


class Simulation:
    """Runs a program in a test, without a cluster. Time passes only when the test says so.

        cinema = Simulation(Cinema())
        cinema.submit("hold 7 ann@example.org")
        cinema.advance(minutes=5)
        assert cinema.query() == "{}"

    The test gets all exceptions of the program, also those of timers. No effect is carried out.
    A command that changes the state and is then refused raises `RuntimeError`.
    A `DurableMachine` needs an empty `directory`.
    """

    def __init__(self, machine: Machine, time_ms: int = 1_767_225_600_000,
                 directory: str = "") -> None:
        if isinstance(machine, DurableMachine) and not directory:
            raise TypeError("the Simulation of a DurableMachine needs a directory")
        if "state" not in vars(machine) and not hasattr(type(machine).state, "__get__"):
            machine.state = copy.deepcopy(machine.state)  # All tests share that of the class.
        machine.check()
        self.machine, self.time_ms = machine, time_ms  # By default, 2026-01-01 00:00 UTC.
        self._program, self._index = _TestedProgram(machine), 0
        self._program.hello({"cluster": "0" * 16, "dir": os.fspath(directory)})

    def submit(self, command: str | bytes) -> Any:
        """Applies a command. Returns the result, or raises `Refused`, as `Client` does."""
        (result,) = self._apply(command=_for_protocol(_to_bytes(command)))
        return self._returned(result, command)

    def query(self, query: str | bytes = "") -> Any:
        """Returns the result, or raises `Refused`, as `Client` does."""
        request = {"query": _for_protocol(_to_bytes(query)), "time_ms": self.time_ms}
        return self._returned(self._program.query(request), query)

    def advance(self, *, ms: float = 0, seconds: float = 0, minutes: float = 0, hours: float = 0,
                days: float = 0) -> None:
        """Lets time pass. Each timer fires at its own time."""
        agenda = self._program.agenda
        end_ms = self.time_ms + _duration_ms(ms, seconds, minutes, hours, days)
        while (at_ms := agenda.wake_at_ms()) is not None and at_ms <= end_ms:
            self.time_ms = max(self.time_ms, at_ms)
            last_index, most_timers = self._index + 10_000, len(agenda.timers) + 100_000
            while (at_ms := agenda.wake_at_ms()) is not None and at_ms <= self.time_ms:
                if self._index > last_index or len(agenda.timers) > most_timers:
                    raise RuntimeError("time cannot pass: timers keep setting timers without a "
                                       f"delay, such as {agenda.heap[0][4]!r:.100}")
                self._apply(event={})
        self.time_ms = end_ms

    @property
    def effects(self) -> list[Effect]:
        """The effects that wait, the oldest first."""
        waiting = self._program.agenda.effects.values()
        return [Effect(copy.deepcopy(item), attempt=1) for _, item in waiting]

    def finish(self, effect: Effect, result: str = "", error: str | None = None) -> None:
        """Ends an effect, as if `perform` had returned `result`, or given up with `error`."""
        if effect.id not in self._program.agenda.effects:
            raise ValueError(f"{effect} does not wait")
        self._apply(event={"effect": effect.id, "result": result, "error": error})

    def restart(self) -> None:
        """Saves the state with its timers and effects, and loads it again."""
        with tempfile.TemporaryDirectory() as directory:
            self._program.save(file := os.path.join(directory, "snapshot"))
            self._program.restore({"file": file, "applied": {"index": self._index, "term": 1}})

    def _apply(self, **fields: Any) -> list[Any]:
        self._index += 1
        entry = {"index": self._index, "time_ms": self.time_ms, **fields}
        upto = {"index": self._index, "term": 1}
        answer = self._program.apply({"entries": [entry], "upto": upto})
        self.machine.check(types=False)
        return answer["results"]

    @staticmethod
    def _returned(result: Any, request: str | bytes) -> Any:
        if isinstance(result, dict) and "refused" in result:
            raise Refused(result["refused"])
        data = (result.encode(errors="replace") if isinstance(result, str)
                else base64.b64decode(result["base64"]))
        return data if isinstance(request, bytes) else data.decode(errors="replace")
