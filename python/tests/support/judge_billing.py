"""A second program for test_judge_upgrades.py. It has what the shop lacks: outcomes, kept messages and defaults.

The last parameter or field has a default, and its stored value differs from that default. So if it
is dropped, nothing fails by itself, and only the dry run can tell.
"""

from dataclasses import dataclass
from datetime import timedelta

import msgspec

from outrigger import App, Effect, Flow, Outcome, Reader, Refused, TimedOut, Transaction

TABLES = """
CREATE TABLE accounts (name TEXT PRIMARY KEY, credit INTEGER NOT NULL, card TEXT, is_open INTEGER);
CREATE TABLE events (name TEXT NOT NULL, what TEXT NOT NULL)"""
app = App("billing", {"1": TABLES})


@dataclass
class Account:
    name: str
    credit: int
    card: str | None = None


@dataclass
class Plan:
    fee: int
    discount: int = 0


@dataclass
class Debited:
    is_paid: bool = False


class Letter(msgspec.Struct):
    subject: str
    is_urgent: bool = False


@dataclass
class NewCard:
    digits: str
    is_verified: bool = False


class TooLittle(Refused):
    def __init__(self, lacking: int) -> None:
        super().__init__("the credit is too small")
        self.missing = lacking


class Closed(Refused):
    pass


@app.command
def sign_up(tx: Transaction, who: str, cents: int, rebate: int = 0) -> Account:
    account = tx.one(Account, "INSERT INTO accounts VALUES (?, ?, '1', 1) RETURNING *", who, cents)
    tx.start(dunning, who, Plan(100, rebate), 20, id=who)
    tx.effect(post, who, Letter("welcome", True), "de")
    # This timer does not fire before the dry run, so the log cannot show what it needs.
    tx.after(timedelta(days=30), follow_up, who, Letter("how is it?", True), "asked")
    return account


@app.command
def change_card(tx: Transaction, who: str, number: str) -> None:
    if not tx.first(bool, "SELECT is_open FROM accounts WHERE name = ?", who):
        raise Closed("this account is closed")
    tx.send(who, NewCard(number, True))


@app.command
def top_up(tx: Transaction, who: str, cents: int) -> None:
    tx.effect(collect, who, cents, "CHF")


@app.workflow
async def dunning(flow: Flow, who: str, plan: Plan, hours: int = 900) -> str:
    try:
        debited = await flow.call(debit, who, plan.fee - plan.discount)
    except TooLittle as error:
        await flow.effect(remind, who, error.missing)
        debited = Debited()
    if debited.is_paid:
        await flow.sleep(timedelta(days=30))
        return "paid"
    await flow.sleep(timedelta(hours=hours))
    try:
        new = await flow.receive(NewCard, timeout=timedelta(hours=1))
    except TimedOut:
        await flow.call(close, who)
        return "closed"
    await flow.call(store_card, who, new.digits if new.is_verified else "unverified")
    await flow.sleep(timedelta(days=30))
    return "has a new card"


@app.timer
def debit(tx: Transaction, who: str, cents: int) -> Debited:
    if (has := tx.one(int, "SELECT credit FROM accounts WHERE name = ?", who)) < cents:
        raise TooLittle(cents - has)
    tx.sql("UPDATE accounts SET credit = credit - ? WHERE name = ?", cents, who)
    return Debited(True)


@app.timer
def store_card(tx: Transaction, who: str, number: str) -> None:
    tx.sql("UPDATE accounts SET card = ? WHERE name = ?", number, who)


@app.timer
def close(tx: Transaction, who: str) -> None:
    tx.sql("UPDATE accounts SET is_open = 0 WHERE name = ?", who)


@app.timer
def follow_up(tx: Transaction, who: str, letter: Letter, event: str = "followed up") -> None:
    tx.sql("INSERT INTO events (name, what) VALUES (?, ?)", who, event)
    tx.effect(post, who, letter)


@app.effect
def post(effect: Effect, who: str, letter: Letter, language: str = "en") -> None:
    print(f"to {who} in {language}: {letter.subject}{'!' * letter.is_urgent}")


@app.effect
def remind(effect: Effect, who: str, cents: int) -> None:
    print(f"to {who}: {cents} are missing")


@app.effect(at_once=10, key=lambda who, cents, **_: f"{who}/{cents}")
def collect(effect: Effect, who: str, cents: int, currency: str = "EUR") -> Debited:
    print(f"collecting {cents} {currency} from {who}")
    return Debited(True)


@app.outcome(collect)
def collected(
    tx: Transaction, outcome: Outcome[Debited], who: str, cents: int, currency: str = "EUR"
) -> None:
    if outcome.result and outcome.result.is_paid:
        tx.sql("UPDATE accounts SET credit = credit + ? WHERE name = ?", cents, who)
    else:
        tx.sql("INSERT INTO events (name, what) VALUES (?, ?)", who, f"{currency} declined")


@app.every("0 4 * * *")
def count_accounts(tx: Transaction) -> None:
    tx.sql("INSERT INTO events SELECT 'all', count(*) FROM accounts WHERE is_open")


@app.query
def accounts(db: Reader, least: int) -> list[Account]:
    return db.all(Account, "SELECT * FROM accounts WHERE credit >= ? ORDER BY name", least)


if __name__ == "__main__":
    app.run()
