"""Replicate a Python program with Outrigger. `App` is a program whose tables the node keeps.

`Machine`, `Entry`, `Simulation` and `run` are for programs that own their state.
"""

# ruff: noqa: F401 (See the end of this file.)
from typing import Any

from ._base.effect import Effect
from ._base.errors import Committed, Refused, Unavailable, Unknown
from ._client.app_clients import AppClient, AsyncAppClient
from ._client.http import Answer, Client
from ._functions.flow import Flow, Step
from ._functions.transaction import (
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
    T,
    TimedOut,
    TooManyMessages,
    Transaction,
    Workflow,
    WorkflowExists,
    _Session,
)
from ._own_state import DurableMachine, Entry, Machine, Simulation, _Agenda, run
from ._program.app import App
from ._program.effects import RetryLater
from ._sandbox import Sandbox
from ._values.arguments import InvalidValue
from ._values.names import dropped, named
from ._values.sql import FloatWarning

__all__ = [
    "Answer", "App", "AppClient", "AsyncAppClient", "Cancelled", "Client", "CommandFailed", "Committed",
    "ConstraintFailed", "DurableMachine", "Effect", "Entry", "FloatWarning", "Flow", "GivenUp",
    "InvalidArguments", "InvalidValue", "KeyReused", "Machine", "NoWorkflow", "NotFound", "Outcome",
    "QueryFailed", "Reader", "Refused", "RetryLater", "Sandbox", "Simulation", "SqlError", "Step",
    "TimedOut", "TooManyMessages", "Transaction", "Unavailable", "Unknown", "Workflow", "WorkflowExists", "dropped",
    "named", "run",
]

# Tracebacks, reprs and pickles show the public names. Python looks up the annotations of a class in
# the module that the class names, so this module imports `Any`, `T`, `_Agenda` and `_Session`.
for _name in __all__:
    globals()[_name].__module__ = __name__
