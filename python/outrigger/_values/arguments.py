"""Converts the arguments and results of a program's functions."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import inspect
import re
import typing
from collections.abc import Callable
from decimal import Decimal
from typing import Any

import msgspec

from .._base.errors import Refused
from .constraints import Check, checker
from .models import Modelled, as_output
from .names import by_stable_names, dropped_names, give_stable_names, stable_names
from .shapes import as_declared, as_whole, json_by_code_names
from .survey import Survey, is_field

_encode = msgspec.json.Encoder(enc_hook=as_output).encode
read_members = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_SIMPLE = {int, str, bool, type(None)}  # Each value of such a type arrives as it is.
_RESULT = "return"  # No argument has this name.
_MAX_DIGITS = 25_000  # Of an amount in SQL. Far beyond that, Python's arithmetic overflows.
_HUGE_EXPONENT = re.compile(rb"e[+-]?[\d_]{5,}[\"\s,\]}]")


class InvalidValue(Refused):
    """SQL or JSON cannot hold this value, such as NaN, or an integer of more than 64 bits."""


def encode(value: Any, order: Any = None) -> bytes:
    try:
        return msgspec.json.encode(value, enc_hook=as_output, order=order) if order else _encode(value)
    except UnicodeEncodeError:
        raise InvalidValue("a text has half of a surrogate pair") from None


def short_text(text: str) -> str:
    """Returns a text that an answer can hold."""
    return text[:1 << 16].encode(errors="replace").decode()


def _contents(value: Any) -> Any:
    if hasattr(value, "_mapping"):
        return tuple(value)
    return value.model_dump(warnings=False) if hasattr(value, "model_dump") else None


def check_finite(value: Any) -> None:
    """JSON would turn such a float into null. Such a Decimal fails at the first comparison."""
    values = [msgspec.to_builtins(value, builtin_types=[Decimal], enc_hook=_contents)]
    for it in values:  # The list grows meanwhile.
        if isinstance(it, (dict, list, tuple)):
            values += it.values() if isinstance(it, dict) else it  # pyright: ignore
        elif isinstance(it, (float, Decimal)) and not Decimal(it).is_finite():
            raise InvalidValue(f"{it} is not a finite number")
        elif isinstance(it, Decimal) and abs(it.adjusted()) > _MAX_DIGITS:
            raise InvalidValue(f"a number has more than {_MAX_DIGITS} digits")


def encode_exactly(value: Any, order: Any = None) -> bytes:
    json = encode(by_stable_names(value), order)
    if b"null" in json:
        check_finite(value)
    return json


def _knows(kind: Any) -> bool:
    """Whether msgspec can read this type."""
    try:
        msgspec.json.Decoder(kind)
        msgspec.json.schema(kind)
    except (TypeError, NameError, RecursionError):
        return False
    return True


class Function:
    """A function of a program. Its first parameters are given by the library, not by a caller.

    Its arguments go by their stable names, from `bind` up to `keywords`.
    `is_checked` is false for an entry that each node runs: earlier releases have ignored the constraints of pydantic.
    """

    def __init__(self, function: Callable[..., Any], given: int, is_checked: bool = True) -> None:
        self.function, self.name, self._is_checked = function, function.__name__, is_checked
        parameters = list(inspect.signature(function).parameters.values())
        if len(parameters) < given:
            raise TypeError(f"{self.name} needs {given} parameter(s) before its arguments")
        self._signature = inspect.Signature(parameters[given:])
        self._stable, self.dropped = stable_names(function), dropped_names(function)
        hints = typing.get_type_hints(function, include_extras=True)
        self.code_names = {self._stable.get(it.name, it.name): it.name for it in parameters[given:]}
        self.dropped -= self.code_names.keys()
        self.types = {name: hints.get(it, Any) for name, it in self.code_names.items()}
        parameters = [it.replace(name=name) for it, name in zip(parameters[given:], self.code_names)]
        self.positional = [it.name for it in parameters if it.kind == it.POSITIONAL_OR_KEYWORD]
        self.flaws: list[str] = []  # The constraints that nothing checks.
        self.schemas: dict[str, Any] = {}  # Of its models.
        self._models: dict[str, Modelled] = {}
        self._constrained: dict[str, Check] = {}
        self.defaults: dict[str, Callable[[], Any]] = {}
        self.factories: dict[str, Any] = {}  # Of the defaults that are a `Field(…)`.
        fields = [self._field(it, self.types[it.name]) for it in parameters]
        self.args_type = msgspec.defstruct(
            f"{self.name}_arguments", fields, kw_only=True, forbid_unknown_fields=True)
        self.declared_result = hints.get("return", Any)
        self.result_type: Any = self._for_msgspec(_RESULT, self.declared_result)
        self._result_model, self._result_check = self._models.pop(_RESULT, None), self._constrained.pop(_RESULT, None)
        self.validated = {*self._models, *self._constrained}  # The arguments that pydantic sees.
        self.is_ambiguous = any(it.is_ambiguous for it in self._models.values())  # An alias is another field's name.
        self._args = msgspec.json.Decoder(self.args_type)
        self._args_from_text = msgspec.json.Decoder(self.args_type, strict=False)
        self.read_result: Callable[[Any], Any] = (
            self._result_model.read_result if self._result_model else msgspec.json.Decoder(self.result_type).decode)
        self._args_info, self._result_info = msgspec.inspect.multi_type_info(
            [self.args_type, self.result_type])
        self._renamed_in_args = give_stable_names(self._args_info)
        if in_result := give_stable_names(self._result_info):
            read = self.read_result
            self.read_result = lambda json: read(json_by_code_names(json, self._result_info))
        self.renamed_classes = {*self._renamed_in_args, *in_result}

    def bind(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        if not kwargs and len(args) == len(self.positional) == len(self.types):  # `inspect` is slow.
            return dict(zip(self.positional, args))
        return self.by_stable_names(self._signature.bind(*args, **kwargs).arguments)

    def by_stable_names(self, kwargs: dict[str, Any]) -> dict[str, Any]:
        return {self._stable.get(name, name): it for name, it in kwargs.items()} if self._stable else kwargs

    def keywords(self, args: dict[str, Any]) -> dict[str, Any]:
        """Returns the arguments as the function takes them."""
        return {self.code_names[name]: it for name, it in args.items()} if self._stable else args

    def _field(self, it: inspect.Parameter, kind: Any) -> Any:
        if it.kind not in (it.POSITIONAL_OR_KEYWORD, it.KEYWORD_ONLY):
            raise TypeError(f"{self.name}: each argument needs a name, and {it} has none")
        default, make = it.default, lambda: it.default
        if is_field(it.default):  # As in FastAPI: `count: int = Field(1, gt=0)`.
            kind = typing.Annotated[(kind, *it.default.metadata)] if it.default.metadata else kind
            make = functools.partial(it.default.get_default, call_default_factory=True)
            default = it.empty if it.default.is_required() else msgspec.field(default_factory=make)
            self.factories[it.name] = it.default.default_factory
        kind = self._for_msgspec(it.name, kind)
        if default is it.empty:
            return it.name, kind
        self.defaults[it.name] = make
        return it.name, kind, msgspec.field(default_factory=msgspec.Raw) if it.name in self._models else default

    def _for_msgspec(self, name: str, kind: Any) -> Any:
        """Notes what pydantic must do for an argument or the result. Returns the type that msgspec reads."""
        found, place = Survey(kind), "result" if name == _RESULT else name
        if flaw := found.flaw():
            self.flaws.append(f"{self.name}, {place}: {flaw}")
        has_models = found.models and (self._is_checked or not all(map(dataclasses.is_dataclass, found.models)))
        if has_models or found.constraints and not flaw and not _knows(kind):
            self._models[name] = model = Modelled(kind, place)
            return model.stand_in(self.schemas, "serialization" if name == _RESULT else "validation")
        if found.constraints and self._is_checked and not flaw:
            self._constrained[name] = checker(kind)
        return kind

    def write_args(self, args: tuple[Any, ...], kwargs: dict[str, Any], order: Any = None,
                   is_exact: bool = True) -> bytes:
        """`is_exact`: without fields that the types lack. The receiver adds its own defaults."""
        values = self.bind(args, kwargs)
        for name in self._models.keys() & values.keys():
            check_finite(values[name])
            values[name] = msgspec.Raw(self._models[name].write_argument(values[name]))
        json = encode_exactly(values, order)
        return as_declared(json, self._args_info, with_defaults=False) if is_exact else json

    def write_whole(self, values: dict[str, Any], has_unset: bool = True, order: Any = None) -> dict[str, msgspec.Raw]:
        """Writes all fields of these arguments, for `read_args` with `by_name`. `has_unset`: also those with their default."""
        values = {**values}
        for name in self._models.keys() & values.keys():
            check_finite(values[name])
            values[name] = msgspec.Raw(self._models[name].write_whole(values[name], has_unset))
        json = encode_exactly(values, order)
        return read_members(as_whole(json, self._args_info) if has_unset else as_declared(json, self._args_info, False))

    def read_args(self, json: Any, from_text: bool = False, by_name: bool = False) -> dict[str, Any]:
        if self.dropped:
            json = encode({name: it for name, it in read_members(json).items() if name not in self.dropped})
        if self._renamed_in_args:
            json = json_by_code_names(json, self._args_info)
        args = msgspec.structs.asdict((self._args_from_text if from_text else self._args).decode(json))
        for name, model in self._models.items():
            args[name] = model.read(args[name], by_name) if len(args[name]) else self.defaults[name]()
        # With bytes, `in` raises and catches an exception inside.
        lower = bytes(json).lower()
        if max(map(lower.find, (b"nan", b"inf", b"\\u"))) >= 0 or _HUGE_EXPONENT.search(lower):
            check_finite(args)
        if self._constrained:  # As in pydantic, a default is not checked.
            for name in self._constrained.keys() & read_members(json).keys():
                args[name] = self._constrained[name](args[name], name)
        return args

    def as_result(self, result: Any) -> Any:
        """Returns the declared model for a dict or a row of an ORM."""
        return self._result_model.as_result(result) if self._result_model else result

    def write_result(self, result: Any, is_exact: bool = True) -> bytes:
        """`is_exact`: with the fields of the declared type, and no others."""
        if type(result) is self.declared_result and type(result) in _SIMPLE:
            return encode(result)
        try:
            if self._result_model:
                if b"null" in (json := self._result_model.write_result(result)):
                    check_finite(result)
                return json
            value = self.read_result(json := encode_exactly(result))
            if self._result_check:
                self._result_check(value, "result")
        except (TypeError, msgspec.ValidationError) as error:
            raise TypeError(f"the result of {self.name} is not of its type: {error}") from None
        if not is_exact:
            return json
        # A default need not be of its type, as in `count: int = None`. Then it stays with the reader.
        with contextlib.suppress(TypeError, msgspec.ValidationError):
            if (exact := as_declared(json, self._result_info, with_defaults=True)) is not json:
                self.read_result(exact)
            return exact
        return as_declared(json, self._result_info, with_defaults=False)


@functools.cache
def describe(function: Callable[..., Any], given: int = 1, is_checked: bool = True) -> Function:
    """It is called late, because a type can be defined after the function."""
    return Function(function, given, is_checked)
