from datetime import timedelta

from outrigger import App, Transaction

app = App("users", migrations={
    "1": "CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT NOT NULL) STRICT",
    "2": "ALTER TABLE users ADD COLUMN domain TEXT"})


@app.command
def sign_up(tx: Transaction, email: str) -> None:
    tx.sql("INSERT INTO users (email, domain) VALUES (?, ?)", email, email.partition("@")[2])


@app.command
def backfill(tx: Transaction, after: int = 0) -> None:
    last = tx.first(int, """SELECT max(id) FROM (
        SELECT id FROM users WHERE id > ? AND domain IS NULL ORDER BY id LIMIT 5000)""", after)
    if last is not None:
        tx.sql("UPDATE users SET domain = substr(email, instr(email, '@') + 1) WHERE id > ? AND id <= ?", after, last)
        tx.after(timedelta(milliseconds=50), backfill, last)


if __name__ == "__main__":
    app.run()
