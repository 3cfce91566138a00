"""The programs of test_judge_work.py as data, and what must become of their charges."""

import itertools
import random
from typing import NamedTuple

WORKFLOWS = ["workflow", "child"]
CARRIERS = ["timer", "schedule", "outcome", *WORKFLOWS]
# The author raises these after a refund, and means that nothing is left to do.
OWN_REFUSALS = ["Refused", "OwnRefused", "OwnNoWorkflow"]
MISTAKES = [
    "ConstraintFailed",
    "InvalidValue",
    "NotFound",
    "NoWorkflow",
    "WorkflowExists",
    "TooManyMessages",
]
ERRORS = ["none", "exception", *OWN_REFUSALS, *MISTAKES]
CATCHES = ["caught", "caught by the parent"]
HANDLINGS = ["uncaught", "in a handler", *CATCHES]
# What ends the wait for a charge while the bank holds its answer.
RIVALS = ["message", "sleep", "declined effect", "second effect", "cancellation"]
ANSWERS = ["pays", "declines", "is busy", "loses its answer"]


class Program(NamedTuple):
    """Charges a customer, and then books the charge. The error comes at that booking."""

    carrier: str
    error: str = "none"
    handling: str = "uncaught"
    rival: str = "none"
    answer: str = "pays"
    # The leader is killed after the rival has won, and before the bank answers.
    loses_leader: bool = False
    id: str = ""

    def is_possible(self) -> bool:
        has_rival = self.rival != "none"
        has_catching_parent = self.handling == "caught by the parent"
        return not (
            (has_rival and (self.carrier not in WORKFLOWS or self.answer != "pays"))
            or (has_catching_parent and (self.carrier != "child" or self.rival == "cancellation"))
            or (self.handling in CATCHES and self.error in OWN_REFUSALS)
            # The programs of one error share a schedule, and so its transaction.
            or (self.carrier == "schedule" and self.handling != "uncaught")
            # A sleep ends when the clocks jump, which is after the failover.
            or (self.loses_leader and self.rival in ["none", "sleep"])
        )

    def payments(self) -> dict[str, str]:
        """Returns how the bank answers each payment, by its name."""
        second = {"declined effect": "declines", "second effect": "pays"}.get(self.rival)
        return {f"{self.id}/0": self.answer} | ({f"{self.id}/1": second} if second else {})

    def fate(self) -> str:
        """Returns what the manual promises for a charge, as long as the errors are switched on."""
        if self.error == "none":
            return "booked"
        is_caught = self.error in MISTAKES and self.handling in CATCHES
        return "refunded" if is_caught or self.error in OWN_REFUSALS else "failed"


def possible(*choices: list) -> list[Program]:
    return [
        it for it in itertools.starmap(Program, itertools.product(*choices)) if it.is_possible()
    ]


def numbered(programs: list[Program]) -> list[Program]:
    return [it._replace(id=f"p{number}") for number, it in enumerate(programs)]


def covering() -> list[Program]:
    some_errors = ["none", "Refused", "NoWorkflow"]
    return numbered(
        possible(CARRIERS, ERRORS, HANDLINGS)
        + possible(WORKFLOWS, some_errors, ["uncaught"], RIVALS)
        + possible(WORKFLOWS, ["NoWorkflow"], HANDLINGS[1:], RIVALS)
        + possible(["child"], ["exception", "NotFound"], CATCHES, RIVALS, ["pays"], [True])
        + possible(WORKFLOWS, ["none"], ["uncaught"], RIVALS, ["pays"], [True])
        + possible(CARRIERS, ["none"], ["uncaught"], ["none"], ANSWERS[1:])
    )


def drawn(chance: random.Random, count: int) -> list[Program]:
    choices = possible(CARRIERS, ERRORS, HANDLINGS, ["none", *RIVALS], ANSWERS, [False, True])
    # Only a program without an error shows work that fails for no reason.
    weights = [5 if it.error == "none" else 1 for it in choices]
    return numbered(chance.choices(choices, weights, k=count))
