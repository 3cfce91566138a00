"""Makes Python import the kept copy of a program's package, wherever the original is installed."""

import os
import sys
from importlib.machinery import PathFinder

ROOT = os.environ["OUTRIGGER_KEPT_ROOT"]
# The links lead to what is no part of the version.
NAMES = {it.name.partition(".")[0] for it in os.scandir(ROOT) if not it.is_symlink()}


class KeptFinder:
    @staticmethod
    def find_spec(name, path=None, target=None):
        spec = PathFinder.find_spec(name, [ROOT]) if name in NAMES else None
        if spec and not spec.origin:  # A namespace package can have further parts elsewhere.
            others = getattr(PathFinder.find_spec(name), "submodule_search_locations", None)
            spec.submodule_search_locations = [os.path.join(ROOT, name), *(others or ())]
        return spec


sys.meta_path.insert(sys.meta_path.index(PathFinder), KeptFinder)

# This file is no module of the program, and must not hide another one of its name.
sys.path.remove(os.path.dirname(os.path.abspath(globals().pop("__file__"))))
this = sys.modules.pop(__name__)
try:
    __import__(__name__)
except ModuleNotFoundError as error:
    if error.name != __name__:
        raise
finally:
    sys.modules.setdefault(__name__, this)
