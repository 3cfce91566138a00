"""Runs the programs of drawn_work.py on a node. judge_work_app.js does the same in JavaScript."""

import json
import math
import os
from dataclasses import dataclass
from datetime import timedelta
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

from outrigger import (
    App,
    Cancelled,
    Effect,
    Flow,
    GivenUp,
    NoWorkflow,
    Outcome,
    Refused,
    RetryLater,
    Step,
    Transaction,
)

SETTINGS = json.loads(os.environ["JUDGE_SETTINGS"])
BANK = build_opener(ProxyHandler({}))
app = App("work", migrations={"1": SETTINGS["tables"]})


@dataclass
class Program:
    id: str
    carrier: str
    error: str
    handling: str
    rival: str
    payments: list[str]


@dataclass
class Stop:
    pass


class OwnRefused(Refused):
    pass


class OwnNoWorkflow(NoWorkflow):
    pass


OWN_REFUSALS = {it.__name__: it for it in [Refused, OwnRefused, OwnNoWorkflow]}

# --- The bank ------------------------------------------------------------------------------------


def ask_bank(effect: Effect, action: str, payment: str) -> str:
    try:
        with BANK.open(SETTINGS["bank"], json.dumps([action, effect.id, payment]).encode()) as it:
            return it.read().decode()
    except HTTPError as error:
        if error.code == 402:
            raise Refused("declined") from None
        if error.code == 429:
            raise RetryLater(timedelta(seconds=int(error.headers["Retry-After"]))) from None
        raise


# No effect has a key, so that work which runs twice also charges twice.
@app.effect(at_once=1000)
def pay(effect: Effect, payment: str) -> str:
    return ask_bank(effect, "charge", payment)


@app.effect(at_once=20)
def refund(effect: Effect, payment: str) -> None:
    ask_bank(effect, "refund", payment)


@app.effect(at_once=20)
def charge(effect: Effect, program: Program) -> str:
    return ask_bank(effect, "charge", program.payments[0])


@app.effect(at_once=20)
def take_back(effect: Effect, program: Program, receipt: str) -> None:
    ask_bank(effect, "refund", program.payments[0])


# --- The booking ---------------------------------------------------------------------------------


@app.timer
def book(tx: Transaction, error: str, receipt: str) -> None:
    tx.sql("INSERT INTO bookings VALUES (?)", receipt)
    if error in OWN_REFUSALS:
        raise OWN_REFUSALS[error]("it was refunded")

    match error if tx.one(int, "SELECT has_errors FROM switch") else "none":
        case "exception":
            raise KeyError(receipt)
        case "ConstraintFailed":
            tx.sql("UPDATE switch SET has_errors = NULL")
        case "InvalidValue":
            tx.sql("SELECT ?", math.nan)
        case "NotFound":
            tx.one(int, "SELECT 1 FROM switch WHERE has_errors = 2")
        case "NoWorkflow":
            tx.send("ended", Stop())
        case "WorkflowExists":
            tx.start(idle, id="full")
        case "TooManyMessages":
            tx.send("full", Stop())


@app.timer
def object_to_it(tx: Transaction) -> None:
    raise OwnRefused("for a handler")


# --- Timers, schedules and outcome functions -----------------------------------------------------


@app.timer
def settle(tx: Transaction, program: Program, receipt: str) -> None:
    if program.handling == "caught":
        try:
            with tx.savepoint():
                book(tx, program.error, receipt)
        except Refused:
            tx.effect(refund, program.payments[0])
    elif program.handling == "in a handler":
        try:
            object_to_it(tx)
        except OwnRefused:
            book(tx, program.error, receipt)
    else:
        book(tx, program.error, receipt)


def hand_to_carrier(tx: Transaction, program: Program, receipt: str) -> None:
    if program.carrier == "timer":
        tx.after(timedelta(milliseconds=100), settle, program, receipt)
    elif program.carrier == "schedule":
        tx.sql("INSERT INTO due VALUES (?, ?)", program.error, receipt)
    else:
        settle(tx, program, receipt)


@app.outcome(charge)
def charged(tx: Transaction, outcome: Outcome[str], program: Program) -> None:
    if outcome.result is None:
        return
    if program.error in OWN_REFUSALS:
        tx.effect(take_back, program, outcome.result)
    else:
        hand_to_carrier(tx, program, outcome.result)


@app.outcome(take_back)
def taken_back(tx: Transaction, outcome: Outcome[None], program: Program, receipt: str) -> None:
    hand_to_carrier(tx, program, receipt)


def add_schedule(error: str) -> None:
    @app.every("*/2 * * * * *", name=f"sweep_{error}")
    def sweep(tx: Transaction) -> None:
        for receipt in tx.all(str, "DELETE FROM due WHERE error = ? RETURNING receipt", error):
            book(tx, error, receipt)


for error in SETTINGS["errors"]:
    add_schedule(error)


@app.effect(at_once=20)
def nothing(effect: Effect) -> None:
    pass


@app.every("* * * * * *")
def tick(tx: Transaction) -> None:
    """The id of the effect follows from the time for which the schedule runs."""
    tx.sql("INSERT INTO ticks VALUES (?, ?)", tx.effect(nothing), tx.now.timestamp())


# --- Workflows -----------------------------------------------------------------------------------


async def collect(flow: Flow, program: Program, receipts: dict[str, str]) -> None:
    """Fills `receipts` with the charges that the workflow learns of."""
    first = program.payments[0]
    if program.rival in ["none", "cancellation"]:
        receipts[first] = await flow.effect(pay, first)
        if program.rival == "cancellation":
            await flow.receive(Stop)
    elif program.rival in ["message", "sleep"]:
        is_message = program.rival == "message"
        rival: Step = flow.receive(Stop) if is_message else flow.sleep(timedelta(hours=1))
        position, receipt = await flow.first(flow.effect(pay, first), rival)
        if position == 0:
            receipts[first] = receipt
            if is_message:
                await flow.receive(Stop)  # The message has lost, so it must still be there.
    else:
        steps = {it: flow.effect(pay, it) for it in program.payments}
        await flow.first(*steps.values())
        receipts.update({it: step.result for it, step in steps.items() if step.has_succeeded})


async def settle_in_steps(flow: Flow, program: Program, receipts: dict[str, str]) -> None:
    if program.error in OWN_REFUSALS:
        for payment in program.payments:
            await flow.effect(refund, payment)

    for payment, receipt in receipts.items():
        if program.handling == "caught":
            try:
                await flow.call(book, program.error, receipt)
            except Refused:
                await flow.effect(refund, payment)
        elif program.handling == "in a handler":
            try:
                await flow.call(object_to_it)
            except OwnRefused:
                await flow.call(book, program.error, receipt)
        else:
            await flow.call(book, program.error, receipt)

    # An effect that was given up or cancelled may still have happened.
    for payment in program.payments:
        if payment not in receipts and program.error not in OWN_REFUSALS:
            await flow.effect(refund, payment)


@app.workflow
async def sale(flow: Flow, program: Program) -> None:
    receipts: dict[str, str] = {}
    try:
        await collect(flow, program, receipts)
    except Cancelled:
        await settle_in_steps(flow, program, receipts)
        raise
    except GivenUp:
        pass
    await settle_in_steps(flow, program, receipts)


@app.workflow
async def parent(flow: Flow, program: Program) -> None:
    try:
        await flow.child(sale, program)
    except Refused:
        if program.handling == "caught by the parent":
            for payment in program.payments:
                await flow.effect(refund, payment)
        raise


@app.workflow
async def idle(flow: Flow) -> None:
    if flow.id == "full":
        await flow.sleep(timedelta(days=365))


# --- Commands ------------------------------------------------------------------------------------


@app.command
def prepare(tx: Transaction) -> None:
    tx.sql("INSERT INTO switch VALUES (1)")
    tx.start(idle, id="ended")
    tx.start(idle, id="full")
    for _ in range(1000):
        tx.send("full", Stop())


@app.command
def begin(tx: Transaction, program: Program) -> int:
    tx.sql("INSERT INTO starts VALUES (?)", program.id)
    if program.carrier in ["workflow", "child"]:
        tx.start(parent if program.carrier == "child" else sale, program)
    else:
        tx.effect(charge, program)
    return tx.index


@app.command
def interrupt(tx: Transaction, stop: list[str], cancel: list[str]) -> None:
    for id in stop:
        tx.send(id, Stop())
    for id in cancel:
        tx.cancel_workflow(id)


if __name__ == "__main__":
    app.run()
