"""Carries values between a program's own functions: a value arrives equal, or is refused where it is sent.

The sender reads its own JSON, and compares. If the value is equal, the JSON is all that is stored. Otherwise the
object of the arguments gets a last member with `_Notes`, and a result or a message gets an object that begins with them.
So a replay needs only the beginning of each to take its shortcut.

Only what the program has stored is read here, because the notes of a client could get round the validators.
"""

from __future__ import annotations

import contextlib
import dataclasses
import inspect
from collections.abc import Callable
from typing import Any

import msgspec

from .._base.errors import Refused
from .arguments import Function, describe, encode, read_members
from .differences import Differences, Fix, can_vary, mended
from .names import lost_member
from .sql import Values
from .unread import check_read

MAX_BYTES = 256 << 10  # The node's limit for a value.
NOTES = "outrigger.exact"  # No argument has this name.
_NOTES_KEY = b'"%b":' % NOTES.encode()  # Within a text of JSON, the quotes would be escaped.
_WRAPPED = b"{" + _NOTES_KEY
_FAILURES = (TypeError, ValueError, OverflowError, Refused, msgspec.MsgspecError)
_UNEQUAL = "a value would arrive as another value. Send it in a simpler type"
_carriers: dict[Any, Function] = {}


class _Notes(msgspec.Struct, omit_defaults=True):
    defaults: dict[str, msgspec.Raw] = {}  # Apart from the arguments, so that a replay need not repeat them.
    fixes: list[Fix] = []
    shown: msgspec.Raw = msgspec.Raw()  # For `db.workflow`: the result of a child as clients get it.


_NO_NOTES = _Notes()
_read_notes = msgspec.json.Decoder(_Notes).decode


@dataclasses.dataclass
class _Draft:
    """A way to store some arguments, and what it would lose."""

    members: dict[str, msgspec.Raw]
    notes: _Notes
    losses: list[str]

    def json(self, needs_notes: bool) -> bytes:
        return encode({**self.members, NOTES: self.notes} if needs_notes or self.notes != _NO_NOTES else self.members)


def write_args(function: Function, args: tuple[Any, ...], kwargs: dict[str, Any], rules: Values,
               outcome: Callable[..., Any] | None = None) -> bytes:
    """`outcome` gets the arguments, too. A mistake shows here, and not when the function runs."""
    def as_released() -> tuple[bytes, dict[str, Any]]:
        json = function.write_args(args, kwargs, is_exact=rules.is_exact)
        return json, function.read_args(json)

    if not rules.is_whole:
        return as_released()[0]
    sent = function.bind(args, kwargs)
    found = _choose(function, sent, rules, as_released)
    json = found if isinstance(found, bytes) else found.json(function.is_ambiguous)
    if outcome and rules.is_strict:
        own, other = read_args(function, json), read_args(describe(outcome, 2, True), json)
        differences = _compare(function, {it: own[it] for it in sent if it in other}, other)
        if differences.fixes or differences.losses:
            raise TypeError(f"{outcome.__name__} would get other values than {function.name}. Give its parameters the same types")
    return json


def read_args(function: Function, json: Any) -> dict[str, Any]:
    members, notes = _split(bytes(json))
    return function.read_args(json) if notes is None else _read(function, members, notes)


def read_keywords(function: Function, json: Any, drops_nothing: bool, has_defaults: bool = True) -> dict[str, Any]:
    """Returns stored arguments as the function takes them. Where it cannot, the error has the line to write."""
    if drops_nothing:
        check_args(function, bytes(json), has_defaults)
    try:
        return function.keywords(read_args(function, json))
    except msgspec.ValidationError:
        check_args(function, bytes(json), False)
        raise


def check_args(function: Function, json: bytes, has_defaults: bool) -> None:
    """Raises if the function would drop something stored. `has_defaults`: also the default of a former parameter."""
    members, notes = _split(json)
    members = {**notes.defaults, **members} if notes and has_defaults else members if notes else read_members(json)
    for name, it in members.items():
        if name in function.types:
            _check_member(function, name, bytes(it), members)
        elif name not in function.dropped:
            raise lost_member(function.function, name, [own for at, own in function.code_names.items() if at not in members])


def _check_member(function: Function, name: str, json: bytes, members: dict[str, msgspec.Raw]) -> None:
    def read(other: bytes) -> Any:
        return _read(function, {**members, name: msgspec.Raw(other)}, _NO_NOTES)[name]

    check_read(json, function.types[name], read if name in function.validated else None)


def has_args(function: Function, args: tuple[Any, ...], kwargs: dict[str, Any], json: bytes) -> bool:
    """Whether a step has these arguments, in the form of any release. Fixes are not compared, because old steps have none.

    A new argument with a default matches, and so does another order of keys or of a set.
    """
    sent, (members, notes) = function.bind(args, kwargs), _split(json)
    forms: list[Callable[[], dict[str, msgspec.Raw]]] = [
        lambda: function.write_whole(sent, notes is not None),  # The quickest way to the usual bytes.
        lambda: read_members(function.write_args(args, kwargs)), lambda: function.write_whole(sent, notes is None)]
    members, written, errors, is_valid = members if notes else read_members(json), [], [], False
    members = {name: it for name, it in members.items() if name not in function.dropped}
    for form in forms:
        try:
            written.append(form())
        except _FAILURES as error:
            errors.append(error)
        if members in written:
            return True
    for new in [it for at, it in enumerate(written) if it not in written[:at]]:
        try:
            values = _read(function, new, _NO_NOTES)
        except _FAILURES as error:
            errors.append(error)
            continue
        is_valid = True
        with contextlib.suppress(*_FAILURES):
            old = _read(function, members, _Notes(notes.defaults)) if notes else function.read_args(json)
            old, values = ({at: it[at] for at in sorted({*members, *new})} for it in (old, values))
            # Not every class can compare its objects.
            if old == values or _in_order(function, old) == _in_order(function, values):
                return True
    if not is_valid:
        raise errors[-1]
    return False


def begins_with(json: bytes, args: bytes) -> bool:
    """Whether the stored arguments are these bytes, and notes."""
    return json.startswith(args[:-1] + (_NOTES_KEY if args == b"{}" else b"," + _NOTES_KEY))


def write_result(function: Function, result: Any, rules: Values, is_shown: bool = False) -> bytes:
    """`is_shown`: `db.workflow` gives it to clients, too."""
    def as_released() -> tuple[bytes, dict[str, Any]]:
        json = function.write_result(result)
        return json, {"result": function.read_result(json)}

    if result is None:
        return _write_none(function)
    carrier = _for_result(function)
    try:
        found = _choose(carrier, {"result": result if rules.is_strict else function.as_result(result)}, rules, as_released)
    except msgspec.ValidationError as error:
        raise TypeError(f"the result of {function.name} is not of its type: {error}") from None
    if is_shown and not isinstance(found, bytes):
        shown = b"null"
        with contextlib.suppress(*_FAILURES):
            shown = function.write_result(result)
        if shown != bytes(found.members["result"]):
            found.notes.shown = msgspec.Raw(shown)
    return _alone(carrier, found)


def _write_none(function: Function) -> bytes:
    """For `Secret[int] | Literal[None]`, pydantic makes a secret of `None`, and writes its mask."""
    json = function.write_result(None)
    with contextlib.suppress(*_FAILURES):
        if json != b"null" and function.read_result(b"null") is None:
            return b"null"
    return json


def read_result(function: Function, json: bytes, drops_nothing: bool = False) -> Any:
    if drops_nothing and json[:1] in b"[{":
        _check_value(_for_result(function), json)
    return read_value(_for_result(function), json) if json.startswith(_WRAPPED) else function.read_result(json)


def write_value(carrier: Function, value: Any, rules: Values) -> bytes:
    def as_released() -> tuple[bytes, dict[str, Any]]:
        json = carrier.write_args((value,), {})
        return bytes(read_members(json)[name]), carrier.read_args(json)

    [name] = carrier.positional
    return _alone(carrier, _choose(carrier, {name: value}, rules, as_released))


def read_value(carrier: Function, json: bytes, drops_nothing: bool = False) -> Any:
    if drops_nothing:
        _check_value(carrier, json)
    [name], (members, notes) = carrier.positional, _split(json) if json.startswith(_WRAPPED) else ({}, None)
    return (carrier.read_args(encode({name: msgspec.Raw(json)})) if notes is None else _read(carrier, members, notes))[name]


def _check_value(carrier: Function, json: bytes) -> None:
    [name] = carrier.positional
    _check_member(carrier, name, bytes(_split(json)[0][name]) if json.startswith(_WRAPPED) else json, {})


def as_shown(result: Any) -> Any:
    """Returns the plain JSON that clients may see of a workflow's result."""
    if isinstance(result, dict) and isinstance(notes := result.get(NOTES), dict):
        return notes.get("shown", result.get("result"))
    return result


def carrier_of(key: Any, kind: Any, name: str, parameter: str) -> Function:
    """Returns a function with one parameter of this type. It is kept under `key`, because not every type has a hash."""
    if (found := _carriers.get(key)) is None:
        def carry(_: Any) -> None: ...

        only = inspect.Parameter(parameter, inspect.Parameter.POSITIONAL_OR_KEYWORD)
        carry.__name__, carry.__annotations__ = name, {parameter: kind}
        vars(carry)["__signature__"] = inspect.Signature([only])
        found = _carriers[key] = Function(carry, 0)
    return found


def _for_result(function: Function) -> Function:
    return carrier_of(function, function.declared_result, function.name, "result")


def _choose(function: Function, sent: dict[str, Any], rules: Values,
            as_released: Callable[[], tuple[bytes, dict[str, Any]]]) -> bytes | _Draft:
    """In a workflow that began without the edition, a value keeps the bytes of earlier releases unless a draft is better,
    because these bytes make the id of an effect. And no value is refused that those releases have taken.
    """
    if rules.is_strict:
        return _without_loss(function, _draft(function, sent, True))
    try:
        json, read = as_released()
    except _FAILURES:
        with contextlib.suppress(*_FAILURES):
            return _without_loss(function, _draft(function, sent, False))
        raise
    found = _compare(function, sent, read)
    is_needed = bool(found.fixes or _has_notes(json) or _left_out(function, sent, False))
    if not (is_needed or found.losses):
        return json
    with contextlib.suppress(Exception):  # The bytes of earlier releases are still there.
        draft = _draft(function, sent, False)
        # A dict in place of a model has the aliases as its keys.
        if ((is_needed or len(draft.losses) < len(found.losses)) and len(draft.json(True)) <= MAX_BYTES
                and not (draft.losses and function.is_ambiguous)):
            return draft
    return json


def _without_loss(function: Function, draft: _Draft) -> _Draft:
    if draft.losses:
        raise TypeError(f"{function.name}: {draft.losses[0]}")
    return draft


def _draft(function: Function, sent: dict[str, Any], is_strict: bool) -> _Draft:
    """A default need not be of its type, as in `count: int = None`. Then it stays with the reader."""
    factories = _left_out(function, sent, is_strict)
    defaults = {name: make() for name, make in factories.items()}
    with contextlib.suppress(*_FAILURES):
        if not (draft := _written(function, sent, defaults, True)).losses:
            return draft
    for name, value in [*defaults.items()]:
        if not can_vary(function.factories.get(name)) and not _can_carry(function, sent, {name: value}):
            del defaults[name]
    drafts, errors = [], []
    for has_unset in (True, False):
        try:
            drafts.append(_written(function, sent, defaults, has_unset))
        except _FAILURES as error:
            errors.append(error)
    if not drafts:
        raise errors[-1]
    return min(drafts, key=lambda it: len(it.losses))


def _can_carry(function: Function, sent: dict[str, Any], default: dict[str, Any]) -> bool:
    try:
        return not _written(function, sent, default, False).losses
    except _FAILURES:
        return False


def _left_out(function: Function, sent: dict[str, Any], is_strict: bool) -> dict[str, Callable[[], Any]]:
    """Returns the defaults that must be stored."""
    return {name: make for name, make in function.defaults.items()
            if name not in sent and (is_strict or can_vary(function.factories.get(name)))}


def _written(function: Function, sent: dict[str, Any], defaults: dict[str, Any], has_unset: bool) -> _Draft:
    members, notes = function.write_whole(sent, has_unset), _Notes(defaults and function.write_whole(defaults, has_unset))
    values, read = {**sent, **defaults}, _read(function, members, notes)
    found = _compare(function, values, read)
    notes.fixes = found.fixes + found.set_fields
    if found.fixes and not found.losses:  # Only a reader can tell whether they are enough.
        found = _compare(function, values, _read(function, members, notes))
        found.losses += [_UNEQUAL] * bool(found.fixes)
    return _Draft(members, notes, found.losses)


def _compare(function: Function, sent: dict[str, Any], read: dict[str, Any]) -> Differences:
    found = Differences()
    for name, value in sent.items():
        found.add(name, value, read[name], name in function.validated)
    return found


def _alone(carrier: Function, found: bytes | _Draft) -> bytes:
    if isinstance(found, bytes):
        return found
    [json] = map(bytes, found.members.values())
    is_plain = found.notes == _NO_NOTES and not (carrier.is_ambiguous or _has_notes(json))
    return json if is_plain else encode({NOTES: found.notes, **found.members})


def _has_notes(json: bytes) -> bool:
    return json.startswith(b"{") and _NOTES_KEY in json


def _split(json: bytes) -> tuple[dict[str, msgspec.Raw], _Notes | None]:
    if _has_notes(json) and NOTES in (members := read_members(json)):
        return members, _read_notes(members.pop(NOTES))
    return {}, None


def _read(function: Function, members: dict[str, msgspec.Raw], notes: _Notes) -> dict[str, Any]:
    # An outcome, or a new version, need not have the parameter of a default.
    defaults = {name: it for name, it in notes.defaults.items() if name in function.types}
    args = function.read_args(encode({**defaults, **members}), by_name=True)
    return mended(args, notes.fixes) if notes.fixes else args


def _in_order(function: Function, values: dict[str, Any]) -> dict[str, msgspec.Raw]:
    return function.write_whole(values, order="deterministic")
