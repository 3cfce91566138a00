"""Replicate a Python program with Outrigger. `App` is a program whose tables the node keeps.

`Machine` and the other names of the helper file are for programs that own their state.
"""

from ._app import App
from ._client import AppClient, AsyncAppClient
from ._flow import Flow, Step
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
    Cancelled,
    CommandFailed,
    ConstraintFailed,
    GivenUp,
    InvalidArguments,
    KeyReused,
    NotFound,
    NoWorkflow,
    Outcome,
    QueryFailed,
    Reader,
    SqlError,
    TimedOut,
    TooManyMessages,
    Transaction,
    Workflow,
    WorkflowExists,
)
from ._types import InvalidValue

__all__ = [
    "Answer", "App", "AppClient", "AsyncAppClient", "Cancelled", "Client", "CommandFailed", "Committed",
    "ConstraintFailed", "DurableMachine", "Effect", "Entry", "FloatWarning", "Flow", "GivenUp",
    "InvalidArguments", "InvalidValue", "KeyReused", "Machine", "NoWorkflow", "NotFound", "Outcome",
    "QueryFailed", "Reader", "Refused", "Sandbox", "Simulation", "SqlError", "Step", "TimedOut",
    "TooManyMessages", "Transaction", "Unavailable", "Unknown", "Workflow", "WorkflowExists", "run",
]
