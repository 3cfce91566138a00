from typing import Any

class Effect:
    """What the function of an effect gets. Its `id` is the same in all attempts, so a receiver can drop repetitions.

    ```python
    receipt = payments.charge(seat, idempotency_key=effect.id)
    ```
    """

    id: str
    name: str
    time_ms: int
    data: Any
    attempt: int
    result: str | None
    error: str | None
    @property
    def is_cancelled(self) -> bool:
        """Whether its workflow no longer wants this attempt, or its timeout is over.

        ```python
        for page in payments.statements():
            if effect.is_cancelled:
                raise InterruptedError
            print(page)
        ```
        """
    def __init__(self, fields: dict[str, Any], attempt: int = 0) -> None: ...
    def __getitem__(self, key: str) -> Any: ...
