"""Compares the steps of a workflow with its journal, writes new steps, and reads their outcomes."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import msgspec

from .._base.errors import Refused, _text_of
from .._functions.flow import Refusal, Step, StoredStep, Wait
from .._functions.refusals import refusal_class
from .._functions.transaction import MILLISECOND, Cancelled, GivenUp, TimedOut, outcome_of
from .._values import attributes, carrier
from .._values.arguments import Function, describe
from .._values.classes import classes_named, knows_refusal
from .._values.keys import with_key
from .._values.messages import message_name, read_message
from .._values.names import Dropped, by_stable_names, code_name
from .._values.sql import Values

# pyright: reportPrivateUsage=false

Plans = dict[Any, dict[str, Any]]
# For each kind of step with a function: the key of its name in the plan, and its decorator.
_FUNCTIONS = {"call": ("timer", "@app.command or @app.timer"), "effect": ("effect", "@app.effect"),
              "child": ("start", "@app.workflow")}
_OF_THE_NODE: dict[str, type[Refused]] = {it.__name__: it for it in (Cancelled, GivenUp, TimedOut)}
_encode = msgspec.json.Encoder().encode
UNUSUAL = object()


def usual_value(step: Step[Any], wait: Wait, plans: Plans, rules: Values) -> Any:
    """A shortcut for most waits of a replay: one function, the same bytes as its arguments, and a value.

    It returns `UNUSUAL` for all other waits, and leaves errors to the other functions of this module.
    """
    try:
        (stored,), kind, args, kwargs = wait.steps, step._kind, step._args, step._kwargs
        if (kind != stored.kind or kind not in _FUNCTIONS or stored.refused or wait.first or wait.ended_ms is None
                or plans[step._target][_FUNCTIONS[kind][0]] != stored.name):
            return UNUSUAL
        function = describe(step._target, 1, True)
        values = dict(zip(function.positional, args), **function.by_stable_names(kwargs))
        new, old = _encode(by_stable_names(values)), bytes(stored.args)
        if len(values) == len(args) + len(kwargs) and (new == old or carrier.begins_with(old, new)):
            return carrier.read_result(function, bytes(stored.value), rules.drops_nothing)
    except Exception:  # noqa: BLE001, S110
        pass
    return UNUSUAL


def matches(step: Step[Any], stored: StoredStep, plans: Plans, rules: Values, is_open: bool) -> bool:
    """Durations are not compared, so that a version can change them. Only an open step still needs its stored defaults."""
    if step._kind != stored.kind or _name(step, plans) != stored.name:
        return False
    if step._kind not in _FUNCTIONS:
        return True
    function = describe(step._target, 1, True)
    if rules.drops_nothing:
        carrier.check_args(function, bytes(stored.args), is_open)
    return carrier.has_args(function, step._args, step._kwargs, bytes(stored.args))


def advice(step: Step[Any], stored: StoredStep, plans: Plans, kinds: dict[str, str]) -> str | None:
    """Returns the line to write, if the step looks like the stored step under another name."""
    if step._kind != stored.kind or step._kind == "sleep":
        return None
    own, old = code_name(step._target), stored.name
    if _name(step, plans) == old:
        try:
            if step._kind in _FUNCTIONS:
                carrier.check_args(describe(step._target, 1, True), bytes(stored.args), False)
        except TypeError as error:
            return f"{str(error)[0].upper()}{str(error)[1:]}"
        return None
    if step._kind == "receive":
        return None if classes_named(old, tuple(plans)) else f'If {own} is the former {old}, write @named("{old}") above class {own}'
    if old in kinds:
        return None
    return f'If {own} is the former {old}, write @app.{kinds[step._target.__name__]}(name="{old}") above def {own}'


def write(step: Step[Any], plans: Plans, rules: Values) -> dict[str, Any]:
    written: dict[str, Any] = {"kind": step._kind, "name": _name(step, plans), "args": {}}
    if step._kind in _FUNCTIONS:
        written["args"] = write_args(describe(step._target, 1, True), step, rules, outcome_of(plans[step._target], plans))
    elif step._args:
        if not isinstance(delay := step._args[0], timedelta):
            raise TypeError(f"it needs a timedelta, such as timedelta(seconds=30), not {delay!r}. "
                            "For a point in time, write TIME - flow.now")
        # Rounded up, or a loop that sleeps until a deadline would never reach the deadline.
        written["after_ms"] = max(-(-delay // MILLISECOND), 0)
    if step._kind == "effect":
        plan = with_key(plans[step._target], describe(step._target, 1, True), bytes(written["args"]))
        written.update((key, it) for key, it in plan.items() if key != "effect" and it is not None)
    return written


def write_args(function: Function, step: Step[Any], rules: Values, outcome: Any = None) -> msgspec.Raw:
    return msgspec.Raw(carrier.write_args(function, step._args, step._kwargs, rules, outcome))


def read_value(step: Step[Any], stored: StoredStep, rules: Values) -> Any:
    if step._kind == "sleep":
        return None
    try:
        if step._kind == "receive":
            return read_message(step._target, bytes(stored.value), rules.drops_nothing)
        return carrier.read_result(describe(step._target, 1, True), bytes(stored.value), rules.drops_nothing)
    except Dropped:
        raise
    except Exception as error:  # noqa: BLE001 (The class of a result can raise anything.)
        if step._kind == "receive":
            raise TypeError(f"the message does not fit its type: {_text_of(error)}. Correct the message, or if the workflow "
                            "has it already, choose a type that can also read it") from None
        raise TypeError(f"its result in the journal does not fit the present type: {_text_of(error)}. "
                        "Choose a type that can also read the old results") from None


def read_refusal(step: Step[Any], refused: Refusal, plans: Plans, rules: Values) -> Refused:
    # A command or a child can raise a class of the program that has the name of one of ours.
    if refused.kind == "Cancelled" or refused.kind in _OF_THE_NODE and step._kind not in ("call", "child"):
        return _OF_THE_NODE[refused.kind](refused.detail)
    name, functions = refused.kind or "Refused", tuple(plans)
    if rules.drops_nothing and not knows_refusal(name, functions):
        raise LookupError(f"this version has no refusal {name}, which the journal has. If the class has a new name, "
                          f'write @named("{name}") above it. Otherwise keep the class until the workflow has ended')
    own = [it for it in classes_named(name, functions) if issubclass(it, Refused)]
    kind = refusal_class(name, {code_name(it): it for it in own[:1]} | getattr(step._target, "__globals__", {}))
    return attributes.read_refusal(kind, refused.detail, refused.data, rules.is_strict, rules.drops_nothing)


def _name(step: Step[Any], plans: Plans) -> str:
    if step._kind not in _FUNCTIONS:
        return message_name(step._target) if step._kind == "receive" else ""
    key, decorator = _FUNCTIONS[step._kind]
    plan = plans.get(step._target, ()) if callable(step._target) else ()
    if key in plan:
        return plan[key]  # type: ignore[no-any-return, call-overload]
    name = getattr(step._target, "__name__", repr(step._target))
    for kind, (key, own) in _FUNCTIONS.items():
        if key in plan:
            raise TypeError(f"{name} has {own}, so write flow.{kind}({name}, …)")
    raise TypeError(f"it needs a function with {decorator}, and then its arguments, but has got {name}")
