"""A program with tables. The nodes keep the tables, and make each command and query an HTTP route."""

from dataclasses import dataclass

from outrigger import App, Reader, Refused, Transaction

app = App("my-app", migrations="migrations")


@dataclass
class Note:
    id: int
    text: str


@app.command
def add(tx: Transaction, text: str) -> Note:
    """Adds a note. A command is one transaction, so a refusal or an exception undoes its writes."""
    if not text.strip():
        raise Refused("a note needs a text")
    return tx.one(Note, "INSERT INTO notes (text) VALUES (?) RETURNING id, text", text)


@app.query
def notes(db: Reader) -> list[Note]:
    """Lists the notes, the oldest first."""
    return db.all(Note, "SELECT id, text FROM notes ORDER BY id")


if __name__ == "__main__":  # Tests and clients only import this file.
    app.run()
