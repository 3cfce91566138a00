from outrigger import App, Reader, Refused, Transaction

app = App("seats", migrations={"1": "CREATE TABLE seats (seat INTEGER PRIMARY KEY, guest TEXT) STRICT"})


@app.command
def book(tx: Transaction, seat: int, guest: str) -> str:
    if tx.sql("SELECT 1 FROM seats WHERE seat = ?", seat):
        raise Refused("this seat is taken")
    tx.sql("INSERT INTO seats VALUES (?, ?)", seat, guest)
    return f"seat {seat} is yours"


@app.query
def guests(db: Reader) -> list[str]:
    return db.all(str, "SELECT guest FROM seats ORDER BY seat")


app.run()
