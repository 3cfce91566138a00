from typing import Any

class Effect:
    id: str
    name: str
    time_ms: int
    data: Any
    attempt: int
    result: str | None
    error: str | None
    @property
    def is_cancelled(self) -> bool: ...
    def __init__(self, fields: dict[str, Any], attempt: int = 0) -> None: ...
    def __getitem__(self, key: str) -> Any: ...
