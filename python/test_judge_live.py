"""The judge of live queries: after each write, each watcher must come to the answer of the plain query.

A seed draws the schemas, the queries and the spellings of the writes. Each query is watched at the
leader and at a follower. Needs `outrigger` on the path. The long form:

    JUDGE_INPUTS=5000 JUDGE_SEED=7 pytest -s python/test_judge_live.py
"""

import contextlib
import http.client
import json
import os
import random
import socket
import subprocess
import threading
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from test_clients import STEADY, dev

INPUTS = int(os.environ.get("JUDGE_INPUTS", "50"))
SEED = int(os.environ.get("JUDGE_SEED", "1"))
INPUTS_OF_SCHEMA = 100
QUERIES_OF_SCHEMA = 14
# A watcher that still has another answer after this time has missed a write.
PATIENCE_S = float(os.environ.get("JUDGE_PATIENCE_S", "90"))

PROGRAM = '''
import contextlib
from datetime import timedelta
from typing import Any
from outrigger import App, ConstraintFailed, Reader, Refused, Transaction

app = App("judged", migrations={"1": SCHEMA}, times="sqlite")

@app.command
def write(tx: Transaction, way: str, sql: str, values: list[Any]) -> None:
    if way == "batch":
        tx.batch(("SELECT 1",), (sql, *values))
    elif way == "executemany":
        tx.executemany(sql, [tuple(values)])
    elif way == "timer":
        tx.after(timedelta(0), write, "caught", sql, values)
    elif way == "caught":
        with contextlib.suppress(ConstraintFailed):
            tx.sql(sql, *values)
    elif way == "savepoint":
        with contextlib.suppress(Refused), tx.savepoint():
            tx.sql(sql, *values)
            raise Refused("undone")
        with tx.savepoint():
            tx.sql(sql, *values)
    else:
        tx.sql(sql, *values)

@app.query
def read(db: Reader, sql: str) -> list[str]:
    return sorted(map(repr, db.sql(sql)))

app.run()
'''
WAYS = ["plain"] * 4 + ["batch", "executemany", "timer", "caught", "savepoint", "operator"]
# `terms` is a virtual table, so some of these look like the tables of FTS5.
NAMES = ["items", "Stock", "order", "two words", "Größe", 'a"b', "it's", "x.y", "a;b", "--", "t$1",
         "terms_data", "terms_config", "terms_content", "main", "1st", "[z]", "n"]
BEFORE = ["", "", " ", "\n\t", "/* ; */", "-- a remark\n"]
AFTER = ["", "", " ", "\n", ";", "; ", " -- a remark", "/**/ ", "\u00a0"]
READS = ["SELECT * FROM {}", "SELECT count(*), total(n) FROM {}", "WITH c AS (SELECT n FROM {}) SELECT * FROM c",
         "SELECT count(*) FROM (SELECT 1 AS n UNION SELECT 2) JOIN {} USING (n)",
         "SELECT (SELECT max(word) FROM {})", "SELECT count(*) FROM (SELECT 1 AS id) NATURAL JOIN {}"]
# A `?` with a letter takes a value of that kind.
WRITES = ["INSERT INTO {} (id, n, word) VALUES (?i, ?n, ?w)", "REPLACE INTO {} (id, n, word) VALUES (?i, ?n, ?w)",
          "INSERT OR IGNORE INTO {} (id, n, word) VALUES (?i, ?n, ?w) RETURNING id",
          "INSERT OR FAIL INTO {} (id, n, word) VALUES (?i, ?n, ?w), (1, 1, 'tea')",
          "INSERT OR ROLLBACK INTO {} (id, n, word) VALUES (?i, ?n, ?w)",
          "INSERT INTO {} (id, n, word) VALUES (?i, ?n, ?w) ON CONFLICT DO UPDATE SET n = n % 4 + 1",
          "WITH c(i, m) AS (VALUES (?i, ?n)) REPLACE INTO {} (id, n, word) SELECT i, m, ?w FROM c",
          "UPDATE {} SET n = ?n, word = ?w", "UPDATE OR REPLACE {} SET id = ?i WHERE id = ?i",
          "UPDATE {} SET word = c.w FROM (SELECT ?w AS w) AS c", "DELETE FROM {} WHERE id = ?i", "DELETE FROM {}"]
WORDS = ["tea", "green tea", "milk", "mate"]


class Drawn:
    """A schema, with queries and writes for it."""

    def __init__(self, seed: str) -> None:
        self.random = draw = random.Random(seed)
        names = draw.sample(NAMES, 8)
        self.tables, self.views = names[:5], names[5:]
        self.schema = ["CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT)"]
        for place, table in enumerate(self.tables):
            self.add_table(table, self.tables[:place])
        for place, view in enumerate(self.views):
            self.add_view(view, self.tables + self.views[:place])
        self.add_search(draw.choice(self.tables))
        others = ["SELECT rowid FROM search('tea')", "SELECT * FROM search", "SELECT * FROM terms",
                  "SELECT count(*) FROM search_docsize", "SELECT * FROM sqlite_sequence",
                  "SELECT sum(ncell) FROM dbstat WHERE name = " + self.literal(draw.choice(self.tables))]
        reads = [draw.choice(READS).format(self.name(it)) for it in names + draw.sample(names, 2)]
        self.queries = [self.spelt(it) for it in reads + draw.sample(others, QUERIES_OF_SCHEMA - len(reads))]
        # They are few, so that a statement often meets another spelling of itself in a cache.
        self.writes = [it.format(self.name(table)) for table in self.tables for it in [WRITES[1], *draw.sample(WRITES, 2)]]
        self.writes += [draw.choice(WRITES[:2] + WRITES[-2:]).format(self.name(it)) for it in self.views]
        self.writes += ["DELETE FROM sqlite_sequence", "INSERT INTO search (search) VALUES ('optimize')"]

    def literal(self, value: object) -> str:
        return "'" + value.replace("'", "''") + "'" if isinstance(value, str) else str(value)

    def name(self, name: str, schemas: tuple[str, ...] = ("", "", "main.", '"MAIN" . ')) -> str:
        name = "".join(self.random.choice([it, it.swapcase()]) if it.isascii() else it for it in name)
        forms = ['"' + name.replace('"', '""') + '"', f"`{name}`", self.literal(name)]
        forms += [f"[{name}]"] * ("]" not in name) + [name] * 4 * (name.isidentifier() and name.lower() != "order")
        return self.random.choice(schemas) + self.random.choice(forms)

    def plain(self, name: str) -> str:
        return self.name(name, ("",))

    def spelt(self, sql: str) -> str:
        return self.random.choice(BEFORE) + sql + self.random.choice(AFTER)

    def add_table(self, table: str, earlier: list[str]) -> None:
        choice = self.random.choice
        key, end = choice([("", ""), (" AUTOINCREMENT", ""), ("", " WITHOUT ROWID")])
        action = choice(["CASCADE", "SET NULL", "SET DEFAULT"])
        parent = f"REFERENCES {self.plain(choice(earlier))} ON DELETE {action} ON UPDATE {action}" if earlier else ""
        more = choice(["", ", twice AS (2 * n)", ", loud AS (upper(word)) STORED", ", UNIQUE (word) ON CONFLICT REPLACE"])
        columns = f"id INTEGER PRIMARY KEY{key}, n INTEGER {choice(['', parent])}, word TEXT{more}"
        self.schema.append(f'CREATE TABLE "{table.replace(chr(34), chr(34) * 2)}" ({columns}){end}')
        self.schema.append(f"INSERT INTO {self.plain(table)} (id, n, word) VALUES (1, 1, 'tea'), (2, 2, 'milk'), (3, 3, 'mate')")
        if earlier and choice([False, True]):
            event = choice(["BEFORE", "AFTER"]) + " " + choice(["INSERT", "UPDATE", "UPDATE OF word", "DELETE"])
            self.add_trigger(event, table, f"UPDATE OR IGNORE {self.plain(choice(earlier))} SET word = word || '+' WHERE id < 3")

    def add_view(self, view: str, earlier: list[str]) -> None:
        first, second = (self.name(it) for it in self.random.sample(earlier, 2))
        select = self.random.choice([
            f"SELECT id, n, word FROM {first}", f"SELECT id, a.n, a.word FROM {first} AS a JOIN {second} AS b USING (id)",
            f"SELECT id, n, word FROM {first} UNION SELECT id, n, word FROM {second}",
            f"SELECT id, n, word FROM {first} WHERE id IN (SELECT n FROM {second})"])
        self.schema.append(f"CREATE VIEW {self.plain(view)} AS {select}")
        target = self.plain(self.random.choice(self.tables))
        self.add_trigger("INSTEAD OF INSERT", view, f"REPLACE INTO {target} (id, n, word) VALUES (new.id, new.n, new.word)")
        self.add_trigger("INSTEAD OF DELETE", view, f"DELETE FROM {target} WHERE id = old.id")

    def add_search(self, table: str) -> None:
        content = self.random.choice(["", ", content = '', contentless_delete = 1", f", content = {self.plain(table)}, content_rowid = id"])
        self.schema += [f"CREATE VIRTUAL TABLE search USING fts5(word{content})", "CREATE VIRTUAL TABLE terms USING fts5vocab(search, row)"]
        if "content_rowid" in content:
            self.schema.append("INSERT INTO search (search) VALUES ('rebuild')")
            forget = learn = "INSERT INTO search (search) VALUES ('rebuild')"
        else:
            forget, learn = "DELETE FROM search WHERE rowid = old.id", "INSERT INTO search (word) VALUES (new.word)"
        for event, body in [("INSERT", learn), ("UPDATE", learn), ("DELETE", forget)]:
            self.add_trigger(f"AFTER {event}", table, body)

    def add_trigger(self, event: str, table: str, body: str) -> None:
        self.schema.append(f"CREATE TRIGGER trigger{len(self.schema)} {event} ON {self.plain(table)} BEGIN {body}; END")

    def write(self) -> dict[str, Any]:
        choice, way = self.random.choice, self.random.choice(WAYS)
        sql, *parts = choice(self.writes).split("?")
        values = [choice({"i": range(1, 7), "n": range(1, 4), "w": WORDS}[it[0]]) for it in parts]
        numbers = list(range(1, len(parts) + 1))
        form = choice(["?", "?", "?", "?{} ", "${}", ":{}"])
        if form != "?":
            numbers.reverse()
        for part, number, value in zip(parts, numbers, values, strict=True):
            sql += (self.literal(value) if way == "operator" else form.format(number)) + part[1:]
        if choice(range(6)) == 0:
            sql = sql.encode().lower().decode()  # As for SQLite, only the letters of ASCII have a case.
        sql = self.spelt(sql)
        return {"way": way, "sql": sql.strip("\u00a0") if way == "operator" else sql, "values": values if form == "?" else values[::-1]}


class Node:
    def __init__(self, port: int, stack: contextlib.ExitStack) -> None:
        self.port, self.stack = port, stack
        self.link = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)))
        self.watched: dict[str, Any] = {}
        self.news = threading.Condition()

    def ask(self, path: str, body: object = None) -> tuple[int, Any]:
        self.link.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body))
        answer = self.link.getresponse()
        return answer.status, json.loads(answer.read() or "null")

    def watch(self, sql: str) -> None:
        def follow() -> None:
            with answer, contextlib.suppress(OSError, http.client.HTTPException):
                for line in answer:
                    if line.startswith(b"data:"):
                        with self.news:
                            self.watched[sql] = rows_of(json.loads(line[5:]))
                            self.news.notify()

        link = self.stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port)))
        link.request("POST", "/v1/query/read", json.dumps({"sql": sql}), {"Accept": "text/event-stream"})
        ends, answer = link.sock, link.getresponse()
        assert answer.status == 200, (sql, answer.read())
        (thread := threading.Thread(target=follow)).start()
        self.stack.callback(thread.join)
        self.stack.callback(ends.shutdown, socket.SHUT_RDWR)

    def comes_to(self, plain: Any, sql: str) -> bool:
        """Whether the watcher of this query comes to its plain answer."""
        with self.news:
            if not (is_equal := self.news.wait_for(lambda: self.watched.get(sql) == plain, PATIENCE_S)):
                print(f"{sql!r} gives {plain}, but its watcher has {self.watched.get(sql)}")
        return is_equal


def rows_of(answer: Any) -> Any:
    return answer if isinstance(answer, list) else "failed"


def verdicts(directory: Path, seed: str, inputs: int) -> Iterator[str]:
    drawn = Drawn(seed)
    directory.mkdir()
    (directory / "app.py").write_text(PROGRAM.replace("SCHEMA", repr(";\n".join(drawn.schema))))
    with dev(directory, directory / "app.py", 2, STEADY) as (address, _), contextlib.ExitStack() as stack:
        nodes = [Node(int(address.partition(":")[2]) + it, stack) for it in (0, 10)]
        for node in nodes:
            for sql in drawn.queries:
                assert node.ask("/v1/query/read", {"sql": sql})[0] == 200, sql
                node.watch(sql)
        for _ in range(inputs):
            write, node = drawn.write(), drawn.random.choice(nodes)
            if write["way"] == "operator":
                words = ["outrigger", f"--data={directory / 'data'}", "sql", "--write", "--", write["sql"]]
                has_run = subprocess.run(words, capture_output=True, check=False).returncode == 0
            else:
                has_run = node.ask("/v1/call/write", write)[0] == 200
            if write["way"] == "timer":
                # A timer that is due fires before the next command.
                node.ask("/v1/call/write", {"way": "plain", "sql": "SELECT 1", "values": []})
            plain = {sql: rows_of(node.ask("/v1/query/read", {"sql": sql})[1]) for sql in drawn.queries}
            right = [sql for sql in plain if all(it.comes_to(plain[sql], sql) for it in nodes)]
            if right != drawn.queries:
                print(f"  with the schema {seed}, after {write}")
            yield "different" if right != drawn.queries else "equal" if has_run else "refused"
            # A watcher that stays behind would count again for each later write.
            drawn.queries = right


@pytest.mark.first_python
def test_watchers_come_to_the_answer_of_the_plain_query(tmp_path: Path) -> None:
    counts: Counter[str] = Counter(equal=0, refused=0, different=0)
    for done in range(0, INPUTS, INPUTS_OF_SCHEMA):
        counts.update(verdicts(tmp_path / str(done), f"{SEED}/{done}", min(INPUTS_OF_SCHEMA, INPUTS - done)))
    print(f"live queries, seed {SEED}: {dict(counts)}")
    assert counts["different"] == 0
    assert counts["equal"] >= 0.6 * INPUTS
