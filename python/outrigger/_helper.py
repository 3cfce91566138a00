"""All names of the one-file library. Released programs and their pickles can name this module."""

from importlib import import_module

# Type checkers see only these.
from ._base.effect import *
from ._base.errors import *
from ._client.http import *
from ._own_state import *

_ROOM = ["agenda", "machine", "program", "saving", "simulation", "values"]
for _name in [
    "_base.files",
    "_client.http",
    "_base.process",
    *(f"_own_state.{it}" for it in _ROOM),
]:
    _names = vars(import_module(f".{_name}", __package__))
    globals().update({name: it for name, it in _names.items() if not name.startswith("__")})
