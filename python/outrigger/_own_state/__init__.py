"""Programs that own their state. Nothing that a program with tables needs imports this room.

scripts/checks/one_file.py makes examples/python/outrigger.py from it and from the modules that it
imports. So all of those need only Python 3.9, and no two of them define the same name.
"""

from .agenda import _Agenda
from .machine import DurableMachine, Entry, Machine
from .program import run
from .simulation import Simulation

__all__ = ["DurableMachine", "Entry", "Machine", "Simulation", "_Agenda", "run"]
