"""The program of program_page.py: it has a slow query, a command that fails, and workflows that get stuck."""

from dataclasses import dataclass

from outrigger import App, Effect, Flow, Reader, Refused, Transaction

TABLE = "CREATE TABLE parcels (id INTEGER PRIMARY KEY, street TEXT NOT NULL)"
app = App("parcels", migrations={"1": TABLE})


@dataclass
class Signature:
    by: str


@app.command
def accept(tx: Transaction, street: str, count: int) -> None:
    if count < 1:
        raise Refused("no parcel")
    tx.sql("""
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
        INSERT INTO parcels (street) SELECT ? FROM n""", count, street)


@app.command
def complain(tx: Transaction, text: str) -> None:
    raise ValueError(text)


@app.command
def send(tx: Transaction, ids: list[str], street: str) -> None:
    for it in ids:
        tx.start(deliver, street, id=it)


@app.timer
def weigh(tx: Transaction, street: str) -> str:
    if street == "bug":
        raise KeyError("<b>no scales</b>")
    return f"2 kg for {street}"


@app.effect
def drive(effect: Effect, street: str) -> None:
    raise OSError(f"no road to {street}")


@app.workflow
async def deliver(flow: Flow, street: str) -> str:
    await flow.call(weigh, street)
    if street == "next door":
        return "handed over"
    if street != "depot":
        await flow.effect(drive, street)
    return (await flow.receive(Signature)).by


@app.query
def neighbours(db: Reader) -> int:
    """Its time grows with the square of the number of parcels."""
    return db.one(int, "SELECT count(*) FROM parcels a, parcels b WHERE a.street >= b.street")


if __name__ == "__main__":
    app.run()
