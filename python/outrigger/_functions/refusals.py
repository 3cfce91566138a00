"""Turns a refusal into the name under which it travels, and that name back into its class."""

from __future__ import annotations

import contextlib
from typing import Any

import msgspec

from .._base.errors import Refused, Unavailable
from .._values.arguments import InvalidValue
from .._values.for_clients import read_for_client
from .._values.names import code_name
from .transaction import Cancelled, CommandFailed, ConstraintFailed, GivenUp, TimedOut

_PACKAGE = __name__.partition(".")[0]
_DBAPI = f"{_PACKAGE}.dbapi"


def kind_of(refusal: Refused) -> str:
    """Clients need not know the classes of the DB-API."""
    if type(refusal).__module__ == _DBAPI:
        return (ConstraintFailed if isinstance(refusal, ConstraintFailed) else InvalidValue).__name__
    return type(refusal).__name__


def is_by_author(refusal: Refused) -> bool:
    """Whether it is `Refused` itself or a class of the program, and has not come from a client. Only that ends work quietly."""
    kind = type(refusal)
    # Our clients raise `Refused` itself, too, as for a read that has got no answer.
    module = _raising_module(refusal) if kind is Refused else kind.__module__
    is_ours = module.partition(".")[0] == _PACKAGE
    return not is_ours and not is_of_cluster(refusal) and "_outrigger_has_travelled" not in vars(refusal)


def _raising_module(error: Exception) -> str:
    name, link = "", error.__traceback__
    while link:
        name, link = link.tb_frame.f_globals.get("__name__", ""), link.tb_next
    return name


def refusal(code: str | None, reason: str, scope: dict[str, Any]) -> Refused:
    """Returns a refusal in its class. `code` ends the `type` of a problem document, or comes from the node of a `Sandbox`."""
    if code == "refused-by-machine":
        return _stored_refusal(reason, scope)
    if code in ("no-room", "paused", "replaced"):
        return Unavailable(reason)
    if code == "failed":
        return CommandFailed(reason)
    return Refused(reason) if code == "too-large" else _of_cluster(Refused(reason))


def _stored_refusal(stored: str, scope: dict[str, Any]) -> Refused:
    """`/v1/submit` and `/v1/query` serve any state machine, so they pass on a result as the log stores it.

    Its first bytes are a tag that never changes; see protocol/src/tables/rejection.rs. The program's own text is within JSON.
    """
    for tag, code in ("not applied: ", "failed"), ("paused: ", "paused"), ("no room for writes: ", "no-room"):
        if stored.startswith(tag):
            return refusal(code, stored, scope)
    try:
        found = msgspec.json.decode(stored, type=dict[str, str])
        name, detail = found["error"], found["detail"]
    except (msgspec.DecodeError, KeyError):  # It is not from a program with tables.
        return _of_cluster(Refused(stored))
    return named_refusal(name, detail, scope, found.get("attributes", "{}"))


def is_of_cluster(error: Exception) -> bool:
    """Whether neither the program nor the request is to blame, as with a bad token. Such a refusal has no class."""
    return "_outrigger_is_of_cluster" in vars(error)


def _of_cluster(error: Refused) -> Refused:
    vars(error)["_outrigger_is_of_cluster"] = True
    return error


def refusal_class(name: str, scope: dict[str, Any]) -> Any:
    """Of several classes with this name, it prefers the class in `scope`."""
    kinds = [Refused]
    for kind in kinds:  # The list grows meanwhile.
        kinds += kind.__subclasses__()
    named = [kind for kind in kinds
             if kind.__name__ == name and kind not in (Unavailable, CommandFailed)]
    named.sort(key=lambda it: it in (Cancelled, GivenUp, TimedOut))  # A program can have had these names first.
    own = [it for it in named if scope.get(code_name(it)) is it]
    return (*own, *named, Refused)[0]


def named_refusal(name: str, detail: str, scope: dict[str, Any], attributes: str | bytes = "{}") -> Refused:
    """`attributes` is the JSON of those that the class has declared for clients."""
    own = refusal_class(name, scope)
    values = read_for_client(own, attributes)
    if own.__str__ is not Exception.__str__:  # It may read attributes, which have not travelled.
        own = type(name, (own,), {"__str__": Exception.__str__})

    error: Refused = Exception.__new__(own, detail)  # Its `__init__` can have other parameters.
    vars(error)["_outrigger_has_travelled"] = True
    if name == "UnknownName":
        _of_cluster(error)
    for attribute, value in values.items():
        with contextlib.suppress(AttributeError):  # The class computes it in a property.
            object.__setattr__(error, attribute, value)
    return error
