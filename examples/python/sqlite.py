"""A replicated SQLite database.

A command is an SQL statement, or a JSON list of statements with values. The statements of a list
are applied together, or not at all:

    INSERT INTO users VALUES ('ann', datetime('now'))
    [["UPDATE a SET n = n - ? WHERE id = ?", 5, 1], ["UPDATE a SET n = n + ? WHERE id = ?", 5, 2]]

The result is the number of changed rows, or a JSON list of rows if the last statement returns rows.
A query is a SELECT, written in the same way. Bytes are returned in hexadecimal.

`SELECT run_after(60000, 'DELETE FROM holds')` sets a timer: the command runs after 60,000 ms. It
returns an id for `cancel_timer(id)`.

random() and datetime('now') have the same values on all nodes. Statements that change only the
connection, such as PRAGMA, BEGIN and CREATE TEMP TABLE, are refused. A command that takes longer
than `--answer-timeout-ms` stops the program on all nodes.

The file is `database.sqlite`. Other programs can read it, but must not write to it.
"""

import contextlib
import functools
import json
import os
import re
import sqlite3
import time

from outrigger import DurableMachine, Refused, run

FORBIDDEN = {
    sqlite3.SQLITE_PRAGMA, sqlite3.SQLITE_ATTACH, sqlite3.SQLITE_DETACH,
    sqlite3.SQLITE_TRANSACTION, sqlite3.SQLITE_SAVEPOINT, sqlite3.SQLITE_CREATE_TEMP_TABLE,
    sqlite3.SQLITE_CREATE_TEMP_TRIGGER, sqlite3.SQLITE_CREATE_TEMP_VIEW,
}
OUR_TABLES = {"outrigger", "outrigger_pending"}
# Problems of this node, not of the command. The program stops, and gets the command again.
NODE_ERRORS = {
    "attempt to write a readonly database", "database disk image is malformed",
    "database is locked", "database or disk is full", "disk I/O error",
    "unable to open database file",
}
QUERY_SECONDS = 2  # Longer queries are refused, because commands wait for them.


class Sqlite(DurableMachine):
    entry = None  # Of the command that is being applied.

    def open(self, directory):
        file = os.path.join(directory, "database.sqlite")
        self.db, self.reader = sqlite3.connect(file), sqlite3.connect(file)
        for connection in (self.db, self.reader):
            connection.text_factory = lambda data: data.decode(errors="replace")
        self.db.executescript("""
            PRAGMA journal_mode = WAL; PRAGMA foreign_keys = ON;
            CREATE TABLE IF NOT EXISTS outrigger (id INTEGER PRIMARY KEY, position TEXT);
        """)
        self.sync()
        self.db.set_authorizer(self.authorize)
        self.replace_functions()
        self.reader.execute("PRAGMA query_only = ON")
        self.reader.set_authorizer(lambda action, *_: int(action in FORBIDDEN))
        self.reader.set_progress_handler(lambda: time.monotonic() > self.query_end, 10_000)
        return self.db.execute("SELECT max(position) FROM outrigger").fetchone()[0]

    def transaction(self, position):
        self.db.execute("REPLACE INTO outrigger VALUES (1, ?)", [position])  # Python adds BEGIN.
        return self.db

    def sync(self):
        # Commits with NORMAL do not wait for the disk. One with FULL also waits for earlier ones.
        self.db.execute("PRAGMA synchronous = FULL")
        with self.db:
            self.db.execute("REPLACE INTO outrigger VALUES (2, NULL)")
        self.db.execute("PRAGMA synchronous = NORMAL")

    def apply(self, command, entry):
        # Resets last_insert_rowid(), as a restart does.
        self.db.execute("REPLACE INTO outrigger VALUES (2, NULL)")
        self.db.execute("SAVEPOINT command")
        changes, self.entry = self.db.total_changes, entry
        try:
            rows = execute(self.db, command)
            return self.db.total_changes - changes if rows is None else rows
        except Exception as error:
            if isinstance(error, MemoryError) or str(error) in NODE_ERRORS:
                raise
            self.entry = None
            self.db.execute("ROLLBACK TO command")
            raise Refused(str(error)) from error
        finally:
            self.entry = None
            self.db.execute("RELEASE command")

    def query(self, query):
        self.query_end = time.monotonic() + QUERY_SECONDS
        try:
            return execute(self.reader, query)
        except Exception as error:
            raise Refused(str(error)) from error

    def save(self, file):
        with contextlib.closing(sqlite3.connect(file)) as copy:
            self.db.backup(copy)

    def load(self, file):
        with contextlib.closing(sqlite3.connect(file)) as copy:
            copy.backup(self.db)

    def save_pending(self, id, text):
        self.db.execute("CREATE TABLE IF NOT EXISTS outrigger_pending (id TEXT PRIMARY KEY, text)")
        if text is None:
            self.db.execute("DELETE FROM outrigger_pending WHERE id = ?", [id])
        else:
            self.db.execute("REPLACE INTO outrigger_pending VALUES (?, ?)", [id, text])

    def load_pending(self):
        if not self.db.execute("PRAGMA table_info(outrigger_pending)").fetchall():
            return []
        return [text for (text,) in self.db.execute("SELECT text FROM outrigger_pending")]

    def authorize(self, action, first, second, *_):
        """Refuses what a restart or a restore would undo. Allows everything between commands."""
        total_changes = action == sqlite3.SQLITE_FUNCTION and second == "total_changes"
        is_ours = any(str(name).lower() in OUR_TABLES for name in (first, second))
        refused = action in FORBIDDEN or is_ours or total_changes
        return sqlite3.SQLITE_DENY if self.entry and refused else sqlite3.SQLITE_OK

    def replace_functions(self):
        """Replaces the functions for random numbers and the current time. Adds timers."""
        os.environ["TZ"] = "UTC"  # For the modifier 'localtime'.
        time.tzset()
        define = self.db.create_function
        define("random", 0, lambda: self.entry.random.getrandbits(64) - 2**63)
        define("randomblob", 1, lambda length: self.entry.random.randbytes(max(length, 1)))
        define("run_after", 2, lambda ms, command: self.entry.after(command, ms=ms))
        define("cancel_timer", 1, lambda timer: self.entry.cancel(timer))
        for name in ("date", "time", "datetime", "julianday", "unixepoch", "strftime"):
            define(name, -1, functools.partial(self.date, name), deterministic=True)
        define("current_date", 0, lambda: self.date("date"), deterministic=True)
        define("current_time", 0, lambda: self.date("time"), deterministic=True)
        define("current_timestamp", 0, lambda: self.date("datetime"), deterministic=True)

    def date(self, function, *values):
        """Calls a date function of SQLite, with the time of the command as 'now'."""
        values, first = list(values), 1 if function == "strftime" else 0
        if not values[first:] or str(values[first]).startswith("subsec"):
            values.insert(first, "now")
        now = 2440587.5 + self.entry.time_ms / 86_400_000  # As a Julian day.
        values = [now if str(value).lower() == "now" else value for value in values]
        call = f"SELECT {function}({', '.join('?' * len(values))})"
        return self.reader.execute(call, values).fetchone()[0]


def execute(db, text):
    """Returns the rows of the last statement as JSON, or None if it does not return rows."""
    names, rows = [], []
    for sql, *values in json.loads(text) if text.startswith("[") else [[text]]:
        # These make the whole transaction fail, with the other commands in it.
        if word := re.search(r"\b(rollback|deferred)\b", sql, re.IGNORECASE):
            raise Refused(f"{word[0]} is not supported. Text with this word must be a value")
        # The authorizer does not learn the new name of a table.
        if "outrigger_pending" in sql.lower() and "rename" in sql.lower():
            raise Refused("the name outrigger_pending is reserved")
        # The space keeps these statements apart from our own in the statement cache.
        cursor = db.execute(" " + sql, values)
        names = [column[0] for column in cursor.description or ()]
        rows = [dict(zip(names, row)) for row in cursor]
    return json.dumps(rows, default=bytes.hex) if names else None


if __name__ == "__main__":
    run(Sqlite())
