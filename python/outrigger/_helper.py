"""All names of the one-file library. Released programs and their pickles can name this module."""

from importlib import import_module

# Type checkers see only these.
from ._effect import *
from ._errors import *
from ._http import *
from ._own_state import *

_ROOM = ["agenda", "machine", "program", "saving", "simulation", "values"]
for _name in ["_files", "_http", "_process", *(f"_own_state.{it}" for it in _ROOM)]:
    _names = vars(import_module(f".{_name}", __package__))
    globals().update({name: it for name, it in _names.items() if not name.startswith("__")})
