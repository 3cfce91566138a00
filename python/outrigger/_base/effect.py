"""What a command asks for outside. Both kinds of programs get it."""

from __future__ import annotations

from typing import Any


class Effect:
    """What `entry.effect` asked for. `effect["to"]` is short for `effect.data["to"]`."""

    is_cancelled = False  # Only an effect of a program with tables can be cancelled.

    def __init__(self, fields: dict[str, Any], attempt: int = 0) -> None:
        self.id: str = fields["id"]  # The same in all attempts: a receiver can drop repetitions.
        self.name: str = fields["name"]
        self.time_ms: int = fields["time_ms"]  # Of the entry that asked for it.
        self.data: Any = fields["data"]
        self.attempt = attempt  # In `perform`: 1, 2, …. A new leader begins with 1 again.
        self.result: str | None = None  # In `performed`: what `perform` returned.
        self.error: str | None = None  # In `performed`: why it was given up or dropped.

    def __getitem__(self, key: str) -> Any:
        return self.data[key]

    def __repr__(self) -> str:
        return f"<Effect {self.id} {self.name} {self.data}>"
