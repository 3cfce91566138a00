"""Replicate a Python program with Outrigger. `App` is a program whose tables the node keeps.

`Machine` and the other names of the helper file are for programs that own their state.
"""

from ._app import App
from ._client import AppClient, AsyncAppClient
from ._helper import (
    Answer,
    Client,
    Committed,
    DurableMachine,
    Effect,
    Entry,
    Machine,
    Refused,
    Simulation,
    Unavailable,
    Unknown,
    run,
)
from ._money import FloatWarning
from ._sandbox import Sandbox
from ._tables import (
    CommandFailed,
    ConstraintFailed,
    InvalidArguments,
    KeyReused,
    NotFound,
    Outcome,
    QueryFailed,
    Reader,
    SqlError,
    Transaction,
)
from ._types import InvalidValue

__all__ = [
    "Answer", "App", "AppClient", "AsyncAppClient", "Client", "CommandFailed", "Committed",
    "ConstraintFailed", "DurableMachine", "Effect", "Entry", "FloatWarning", "InvalidArguments",
    "InvalidValue", "KeyReused", "Machine", "NotFound", "Outcome", "QueryFailed", "Reader", "Refused",
    "Sandbox", "Simulation", "SqlError", "Transaction", "Unavailable", "Unknown", "run",
]
