"""The program of test_judge_changes.py. `drawn_logic` changes each of its statements.

`uuid4` and `time_ns` give other values in each run, and some later calls read these values from the
rows. Each delay is a whole number of hours, and the schedule is due only on a leap day, so that
nothing fires on a node before the judge asks for it.
"""

from dataclasses import dataclass
from datetime import timedelta
from time import time_ns
from uuid import uuid4

from outrigger import App, Effect, Flow, Outcome, Refused, TimedOut, Transaction

TABLES = """
CREATE TABLE accounts (name TEXT PRIMARY KEY, balance INTEGER, points INTEGER, state TEXT);
CREATE TABLE invoices (
    number INTEGER PRIMARY KEY, token TEXT, name TEXT, cents INTEGER, state TEXT,
    due TEXT, written_ns INTEGER, reminders INTEGER DEFAULT 0
);
CREATE TABLE usage (name TEXT, item TEXT, units INTEGER, PRIMARY KEY (name, item)) WITHOUT ROWID;
CREATE TABLE payments (id TEXT PRIMARY KEY, name TEXT, cents INTEGER, state TEXT) WITHOUT ROWID;
CREATE TABLE coupons (code TEXT PRIMARY KEY, name TEXT, cents INTEGER);
CREATE TABLE notes (name TEXT, what TEXT);
CREATE TABLE ledger (name TEXT, cents INTEGER);
"""
TRIGGER = """
CREATE TRIGGER booked AFTER UPDATE OF balance ON accounts WHEN new.balance <> old.balance
BEGIN INSERT INTO ledger (name, cents) VALUES (new.name, new.balance - old.balance); END;
"""
MIGRATIONS = {"1": TABLES + TRIGGER}
app = App("invoicing", MIGRATIONS)


@dataclass
class Paid:
    cents: int


@app.command
def sign_up(tx: Transaction, who: str, cents: int) -> None:
    code = str(uuid4())
    tx.sql(
        "INSERT INTO accounts (name, balance, points, state) VALUES (?, ?, 0, 'new')", who, cents
    )
    tx.sql("INSERT INTO coupons (code, name, cents) VALUES (?, ?, ?)", code, who, 5 * 10)
    tx.effect(mail, who, "welcome", code)
    tx.after(timedelta(hours=2), end_trial, who, 7)
    tx.after(timedelta(days=90), expire, who, code)


@app.command
def use(tx: Transaction, who: str, item: str, units: int) -> None:
    tx.sql("INSERT OR IGNORE INTO usage (name, item, units) VALUES (?, ?, 0)", who, item)
    tx.sql("UPDATE usage SET units = units + ? WHERE name = ? AND item = ?", units, who, item)
    if units > 10:
        tx.sql("UPDATE accounts SET points = points + ? WHERE name = ?", units * 2, who)


@app.command
def bill(tx: Transaction, who: str) -> int:
    units = tx.one(int, "SELECT ifnull(sum(units), 0) FROM usage WHERE name = ?", who)
    if units == 0:
        raise Refused("nothing was used")

    cents = units * 30
    token = str(uuid4())
    due = tx.now + timedelta(days=14)
    number = tx.one(
        int,
        "INSERT INTO invoices (token, name, cents, state, due, written_ns)"
        " VALUES (?, ?, ?, 'open', ?, ?) RETURNING number",
        token,
        who,
        cents,
        due,
        time_ns(),
    )
    tx.sql("DELETE FROM usage WHERE name = ?", who)
    tx.start(collect, number, who, cents, token, id=f"invoice/{number}")
    return number


@app.command
def pay(tx: Transaction, number: int, cents: int) -> None:
    tx.sql("UPDATE invoices SET state = 'announced' WHERE number = ?", number)
    tx.send(f"invoice/{number}", Paid(cents))


@app.command
def withdraw(tx: Transaction, number: int) -> None:
    tx.sql("DELETE FROM invoices WHERE number = ? AND state = 'open'", number)
    tx.cancel_workflow(f"invoice/{number}")


@app.command
def resend(tx: Transaction, who: str) -> None:
    token = tx.one(str, "SELECT token FROM invoices WHERE name = ? ORDER BY number LIMIT 1", who)
    tx.effect(mail, who, "copy", token)


@app.command
def top_up(tx: Transaction, who: str, cents: int) -> str:
    payment = str(uuid4())
    tx.sql(
        "INSERT INTO payments (id, name, cents, state) VALUES (?, ?, ?, 'asked')",
        payment,
        who,
        cents,
    )
    tx.effect(debit, payment, who, cents, time_ns())
    return payment


@app.command
def refund(tx: Transaction, who: str, cents: int, case: int) -> None:
    if cents > 500:
        raise Refused("a manager must agree")

    tx.sql("UPDATE accounts SET balance = balance - ?, points = 0 WHERE name = ?", cents, who)
    tx.sql("INSERT INTO notes (name, what) VALUES (?, 'refund')", who)
    tx.effect(transfer, who, cents, case)


@app.timer
def end_trial(tx: Transaction, who: str, bonus: int) -> None:
    tx.sql("UPDATE accounts SET points = points + ?, state = 'full' WHERE name = ?", bonus * 3, who)
    tx.sql("DELETE FROM coupons WHERE name = ?", who)
    if tx.one(int, "SELECT balance FROM accounts WHERE name = ?", who) < 100:
        tx.effect(mail, who, "little credit", "")
        tx.after(timedelta(days=20), expire, who, "")
        tx.start(win_back, who, 15)


@app.timer
def expire(tx: Transaction, who: str, code: str) -> None:
    tx.sql("DELETE FROM coupons WHERE name = ? AND code = ?", who, code)


@app.every("30 4 29 2 *")
def add_interest(tx: Transaction) -> None:
    tx.sql("UPDATE accounts SET balance = balance + ? WHERE balance > 100", 2 * 4)


@app.workflow
async def collect(flow: Flow, number: int, who: str, cents: int, token: str) -> str:
    await flow.sleep(timedelta(hours=1))
    try:
        paid = await flow.receive(Paid, timeout=timedelta(hours=2))
    except TimedOut:
        await flow.call(remind, number, who)
        await flow.effect(charge, token, cents + 4 * 25)
        await flow.call(settle, number, who, cents)
        return "charged"

    await flow.call(settle, number, who, paid.cents)
    return "paid"


@app.workflow
async def win_back(flow: Flow, who: str, percent: int) -> None:
    await flow.sleep(timedelta(days=30))
    await flow.effect(mail, who, f"{percent} % off", "")


@app.timer
def remind(tx: Transaction, number: int, who: str) -> None:
    tx.sql("UPDATE invoices SET reminders = reminders + 1, state = 'late' WHERE number = ?", number)
    tx.effect(mail, who, "reminder", "")
    tx.after(timedelta(days=10), expire, who, "")


@app.timer
def settle(tx: Transaction, number: int, who: str, cents: int) -> None:
    tx.sql("UPDATE invoices SET state = 'paid' WHERE number = ?", number)
    tx.sql("UPDATE accounts SET points = points + ? WHERE name = ?", cents * 5, who)
    if cents > 300:
        tx.sql("INSERT INTO notes (name, what) VALUES (?, 'good customer')", who)


@app.effect
def mail(effect: Effect, who: str, subject: str, code: str) -> None:
    pass


@app.effect(key=lambda token, **_: f"invoice/{token}")
def charge(effect: Effect, token: str, cents: int) -> None:
    pass


@app.effect(key=lambda case, **_: f"refund/{case}")
def transfer(effect: Effect, who: str, cents: int, case: int) -> None:
    pass


@app.effect(key=lambda payment, **_: payment)
def debit(effect: Effect, payment: str, who: str, cents: int, asked_ns: int) -> bool:
    return cents != 666


@app.outcome(debit)
def debited(
    tx: Transaction, outcome: Outcome[bool], payment: str, who: str, cents: int, asked_ns: int
) -> None:
    if outcome.result:
        tx.sql("UPDATE payments SET state = 'done' WHERE id = ?", payment)
        tx.sql("UPDATE accounts SET balance = balance + ? WHERE name = ?", cents * 1, who)
        tx.effect(mail, who, "receipt", payment)
    else:
        tx.sql("UPDATE payments SET state = 'declined' WHERE id = ?", payment)
        tx.after(timedelta(days=5), expire, who, payment)


if __name__ == "__main__":
    app.run()
