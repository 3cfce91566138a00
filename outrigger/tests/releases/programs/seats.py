"""The program of the sets with a state of its own. Each set has its own copy.

It has the commands and the answers of the example `seats` in Rust. Release 0.0.2 has no timers and
no effects, so its set uses only `give`.
"""

import os
from pathlib import Path
from typing import Any

from outrigger import Machine, run


class Seats(Machine):
    def __init__(self) -> None:
        self.state: dict[str, Any] = {}

    def apply(self, command: str, entry: Any) -> str:
        verb, seat, *seconds = command.split()
        if verb == "give":
            self.state[seat] = {"is": f"given at {entry.index}"}
        elif verb == "hold":
            timer = entry.after(f"expire {seat}", seconds=int(seconds[0]))
            self.state[seat] = {"is": "held", "timer": timer}
        elif verb == "buy":
            entry.cancel(self.state[seat]["timer"])
            entry.effect("receipt", seat=seat)
            self.state[seat] = {"is": "sold"}
        else:
            del self.state[seat]
        return "ok"

    def query(self, query: str) -> str:
        return str(self.state.get(query, {"is": "free"})["is"])

    def perform(self, effect: Any) -> None:
        Path(os.environ["RECEIPTS"], effect.id).write_text(effect["seat"])


run(Seats())
