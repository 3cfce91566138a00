"""The program with tables of the rich sets. Each set has its own copy, so this file may change.

It uses no library, so the set needs no package of its release.
"""

import json
import os
import sys
from typing import Any

MIGRATION = """
CREATE TABLE orders (item TEXT PRIMARY KEY, note TEXT NOT NULL, last_timer TEXT);
CREATE TABLE events (item TEXT NOT NULL REFERENCES orders, event TEXT NOT NULL);
CREATE INDEX events_of_item ON events (item);
"""
TABLES = {
    "migrations": [{"name": "orders", "sql": MIGRATION}],
    "commands": {"order": {}, "cancel": {}, "ship": {}, "arrive": {}, "pack": {},
                 "charge": {}, "postpone": {}, "late_snapshot": {}, "late_log": {}},
    "queries": {"events": {}, "note": {}, "delivery": {}},
    "workflows": {"deliver": {}},
    "edition": 2027,
}
TWO_CENTURIES_MS = 200 * 365 * 86_400_000


def send(**message: Any) -> None:
    print(json.dumps({"id": request["id"], **message}), flush=True)


def ask(**question: Any) -> Any:
    send(ask=question)
    reply = json.loads(sys.stdin.buffer.readline())
    if "error" in reply:
        raise ValueError(reply["error"])
    return reply


def sql(statement: str, *values: Any) -> Any:
    return ask(sql=statement, values=values)["rows"]


def order(item: str, remind_after_ms: int) -> Any:
    """Leaves a row of many pages, two timers and an effect. Returns the number of orders."""
    args = {"item": item}
    ask(timer="remind", args=args, after_ms=remind_after_ms)
    last_timer = ask(timer="forget", args=args, after_ms=TWO_CENTURIES_MS)["value"]
    ask(effect="mail", args=args, then="mailed")
    sql("INSERT INTO orders VALUES (?, ?, ?)", item, item * 10_000, last_timer)
    return sql("SELECT count(*) FROM orders")[0][0]


def cancel(item: str) -> Any:
    """Returns whether the last timer of the order was still waiting."""
    return ask(cancel=sql("SELECT last_timer FROM orders WHERE item = ?", item)[0][0])["value"]


def charge(item: str, cents: int) -> Any:
    """Leaves an effect with a key, and returns its id."""
    return ask(effect="pay", args={"item": item, "cents": cents}, key=item)["value"]


def postpone(item: str) -> None:
    """Leaves a timer that is due, for a function that an operator has paused."""
    ask(timer=f"late_{item}", args={"item": item}, after_ms=0)


def events() -> Any:
    return [row[0] for row in sql("SELECT item || ': ' || event FROM events ORDER BY 1")]


def note(item: str) -> Any:
    return sql("SELECT note FROM orders WHERE item = ?", item)[0][0]


def ship(item: str) -> None:
    """Leaves a workflow that has ended one step, waits at the next one, and has the message for its last one."""
    ask(start="deliver", args={"item": item}, id=item)
    ask(send="Signed", to=item, args="signed")


def pack(item: str) -> str:
    return f"packed {item}"


def arrive(item: str) -> None:
    ask(send="Arrived", to=item, args="arrived")


def deliver(item: str) -> Any:
    """The workflow. It returns the values of its steps."""
    steps = [{"kind": "call", "name": "pack", "args": {"item": item}},
             *({"kind": "receive", "name": name, "args": {}} for name in ("Arrived", "Signed"))]
    waits = request["workflow"]["waits"]
    values = [it["steps"][0]["value"] for it in waits if "ended_ms" in it]
    passed = len(values)
    if passed == len(steps):
        return {"passed": passed, "result": values}
    return {"passed": passed, "wait": {"first": False, "steps": [steps[passed]]}, "matches": passed < len(waits)}


def delivery(item: str) -> Any:
    return ask(workflow=item)["value"]["result"]


def add_event(item: str) -> None:
    """Stands for all timers and outcomes, and notes that one of them has run."""
    outcome = request.get("outcome") or {}
    sql("INSERT INTO events VALUES (?, ?)", item, " ".join([request["name"], *outcome.values()]))


FUNCTIONS: dict[str, Any] = {it.__name__: it for it in (order, cancel, charge, postpone, events, note, ship, pack, arrive, deliver, delivery)}

while line := sys.stdin.buffer.readline():
    request = json.loads(line)
    if request["op"] == "hello":
        send(name="orders", can=["tables"], tables=TABLES)
    elif request["op"] != "perform":
        try:
            send(value=FUNCTIONS.get(request["name"], add_event)(**request["args"]))
        except ValueError as error:
            send(refused=str(error))
    elif "MAIL_IS_DOWN" in os.environ:
        send(error="the effect has to wait for a later release")
    else:
        send(result=f"about {request['effect']['data']['item']}")
