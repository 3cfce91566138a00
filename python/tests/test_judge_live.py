"""The judge of live queries: after each write, each watcher must come to the answer of the plain query.

The inputs are schemas, queries, and spellings of writes. The covering schemas go on until each option of each choice has
been dealt, and each way and form of a write has changed an answer. A seed draws more of them. Each query is watched at
the leader and at a follower. Needs `outrigger` on the path. The long form:

    JUDGE_INPUTS=5000 JUDGE_SEED=7 pytest -s python/tests/test_judge_live.py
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
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from support.cluster import STEADY, dev
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts

INPUTS_OF_SCHEMA = 100
MOST_COVERING_SCHEMAS = 6
# A watcher that still has another answer after this time has missed a write.
PATIENCE_S = float(os.environ.get("JUDGE_PATIENCE_S", "90"))

PROGRAM = '''
import contextlib
from datetime import timedelta
from typing import Any, NamedTuple
from outrigger import App, ConstraintFailed, Reader, Refused, Transaction

app = App("judged", migrations={"1": SCHEMA})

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

@app.query
def read_each(db: Reader, queries: list[str]) -> list[list[str]]:
    return [read(db, sql) for sql in queries]

app.run()
'''
WAYS = ["plain", "plain", "batch", "executemany", "timer", "caught", "savepoint", "operator"]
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


# Each table gets these first, while it has its rows, so that each trigger fires and each foreign key acts.
FIRST_WRITES = {"INSERT INTO {} (id, n, word) VALUES (?i, ?n, ?w)": [5, 3, "cocoa"], "UPDATE {} SET word = ?w WHERE id = ?i": ["oolong", 3],
                "UPDATE OR REPLACE {} SET id = ?i WHERE id = ?i": [6, 1], "DELETE FROM {} WHERE id = ?i": [2]}
ROWS = "(1, 1, 'tea'), (2, 2, 'milk'), (3, 3, 'mate')"


class Dealer:
    """Deals the options of each choice like a deck of cards: no option comes again before all have come."""

    def __init__(self, seed: str) -> None:
        self.random = random.Random(seed)
        self.unfinished = set[str]()  # The choices with an option that has never come.
        self._decks: dict[str, list[int]] = {}

    def deal(self, choice: str, options: Sequence[Any]) -> Any:
        if choice not in self._decks:
            self.unfinished.add(choice)
        if not self._decks.get(choice):
            self._decks[choice] = self.random.sample(range(len(options)), len(options))
        position = self._decks[choice].pop()
        if not self._decks[choice]:
            self.unfinished.discard(choice)
        return options[position]


class Statement(NamedTuple):
    form: str  # It has `{}` in place of the table.
    table: str  # As it is spelt.
    values: list[Any] | None = None  # Without them, each write draws its own.


class Write(NamedTuple):
    form: str
    way: str
    sql: str
    values: list[Any]


class Drawn:
    """A schema, with queries and writes for it."""

    def __init__(self, dealer: Dealer) -> None:
        self.random, self.deal = dealer.random, dealer.deal
        names: list[str] = []
        while len(names) < 9:
            names += {self.deal("name", NAMES)} - {*names}
        self.tables, self.views = names[:6], names[6:]
        self.schema = ["CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT)"]
        for place, table in enumerate(self.tables):
            self.add_table(table, self.tables[:place])
        for place, view in enumerate(self.views):
            self.add_view(view, self.tables + self.views[:place])
        self.add_search(self.random.choice(self.tables))

        others = ["SELECT rowid FROM search('tea')", "SELECT * FROM search", "SELECT * FROM terms",
                  "SELECT count(*) FROM search_docsize", "SELECT * FROM sqlite_sequence",
                  "SELECT sum(ncell) FROM dbstat WHERE name = " + self.literal(self.random.choice(self.tables))]
        reads = [self.deal("read", READS).format(self.name(it)) for it in names]
        # A watcher of all columns sees each change, also one that only a trigger or a foreign key makes.
        reads += [READS[0].format(self.name(it)) for it in self.tables]
        self.queries = [*dict.fromkeys(self.spelt(it) for it in reads + others)]

        # They are few, so that a statement often meets another spelling of itself in a cache.
        self.statements = [Statement(self.deal("write", WRITES), self.name(table)) for table in self.tables * 2]
        self.statements += [Statement(self.deal("write to a view", WRITES[:2] + WRITES[-2:]), self.name(it)) for it in self.views]
        self.statements += [Statement(it, "") for it in ("DELETE FROM sqlite_sequence", "INSERT INTO search (search) VALUES ('optimize')")]

    def each_write(self) -> list[Write]:
        first = [Statement(form, self.name(table), values) for form, values in FIRST_WRITES.items() for table in self.tables]
        return [*map(self.write, first + self.statements)]

    def drawn_writes(self, count: int) -> list[Write]:
        refills = [Statement(WRITES[1], self.name(table)) for table in self.tables]
        return [*map(self.write, self.random.choices(self.statements + refills, k=count))]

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
        return self.deal("before", BEFORE) + sql + self.deal("after", AFTER)

    def add_table(self, table: str, earlier: list[str]) -> None:
        choice = self.random.choice
        key, end = self.deal("key", [("", ""), (" AUTOINCREMENT", ""), ("", " WITHOUT ROWID")])
        action = earlier and self.deal("action", ["", "CASCADE", "SET NULL", "SET DEFAULT"])
        parent = f"REFERENCES {self.plain(choice(earlier))} ON DELETE {action} ON UPDATE {action}" if action else ""
        more = self.deal("more", ["", ", twice AS (2 * n)", ", loud AS (upper(word)) STORED", ", UNIQUE (word) ON CONFLICT REPLACE"])
        columns = f"id INTEGER PRIMARY KEY{key}, n INTEGER {parent}, word TEXT{more}"
        self.schema.append(f'CREATE TABLE "{table.replace(chr(34), chr(34) * 2)}" ({columns}){end}')
        self.schema.append(f"INSERT INTO {self.plain(table)} (id, n, word) VALUES {ROWS}")
        events = [f"{time} {what}" for time in ("BEFORE", "AFTER") for what in ("INSERT", "UPDATE", "UPDATE OF word", "DELETE")]
        if event := earlier and self.deal("trigger", [*events, *[""] * 4]):
            self.add_trigger(event, table, f"UPDATE OR IGNORE {self.plain(choice(earlier))} SET word = word || '+' WHERE id < 3")

    def add_view(self, view: str, earlier: list[str]) -> None:
        first, second = (self.name(it) for it in self.random.sample(earlier, 2))
        select = self.deal("view", [
            f"SELECT id, n, word FROM {first}", f"SELECT id, a.n, a.word FROM {first} AS a JOIN {second} AS b USING (id)",
            f"SELECT id, n, word FROM {first} UNION SELECT id, n, word FROM {second}",
            f"SELECT id, n, word FROM {first} WHERE id IN (SELECT n FROM {second})"])
        self.schema.append(f"CREATE VIEW {self.plain(view)} AS {select}")
        target = self.plain(self.random.choice(self.tables))
        self.add_trigger("INSTEAD OF INSERT", view, f"REPLACE INTO {target} (id, n, word) VALUES (new.id, new.n, new.word)")
        self.add_trigger("INSTEAD OF DELETE", view, f"DELETE FROM {target} WHERE id = old.id")

    def add_search(self, table: str) -> None:
        content = self.deal("search", ["", ", content = '', contentless_delete = 1", f", content = {self.plain(table)}, content_rowid = id"])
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

    def write(self, statement: Statement) -> Write:
        choice = self.random.choice
        way = self.deal("way", WAYS)
        sql, *parts = statement.form.format(statement.table).split("?")
        values = statement.values or [choice({"i": range(1, 7), "n": range(1, 4), "w": WORDS}[it[0]]) for it in parts]
        numbers = list(range(1, len(parts) + 1))
        form = self.deal("parameter", ["?", "?", "?", "?{} ", "${}", ":{}"]) if parts and way != "operator" else "?"
        if form != "?":
            numbers.reverse()
        for part, number, value in zip(parts, numbers, values, strict=True):
            sql += (self.literal(value) if way == "operator" else form.format(number)) + part[1:]
        if self.deal("lower case", range(6)) == 0:
            sql = sql.encode().lower().decode()  # As for SQLite, only the letters of ASCII have a case.
        sql = self.spelt(sql)
        return Write(statement.form, way, sql.strip("\u00a0") if way == "operator" else sql, values if form == "?" else values[::-1])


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

    def answers(self, queries: list[str]) -> dict[str, Any]:
        """One request costs less than many, but one failing query fails it."""
        status, answers = self.ask("/v1/query/read_each", {"queries": queries})
        if status != 200:
            answers = [rows_of(self.ask("/v1/query/read", {"sql": sql})[1]) for sql in queries]
        return dict(zip(queries, answers, strict=True))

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


def verdicts(directory: Path, drawn: Drawn, writes: list[Write]) -> Iterator[tuple[Write, str]]:
    """Ends at the first difference, because each watcher that stays behind costs all the patience."""
    directory.mkdir()
    (directory / "app.py").write_text(PROGRAM.replace("SCHEMA", repr(";\n".join(drawn.schema))))
    with dev(directory, directory / "app.py", 2, STEADY) as (address, _), contextlib.ExitStack() as stack:
        nodes = [Node(int(address.partition(":")[2]) + it, stack) for it in (0, 10)]
        for node in nodes:
            for sql in drawn.queries:
                node.watch(sql)
        plain = nodes[0].answers(drawn.queries)
        assert "failed" not in plain.values(), plain

        for write in writes:
            node = drawn.random.choice(nodes)
            if write.way == "operator":
                words = ["outrigger", f"--data={directory / 'data'}", "sql", "--write", "--", write.sql]
                has_run = subprocess.run(words, capture_output=True, check=False).returncode == 0
            else:
                has_run = node.ask("/v1/call/write", {"way": write.way, "sql": write.sql, "values": write.values})[0] == 200
            if write.way == "timer":
                # A timer that is due fires before the next command.
                node.ask("/v1/call/write", {"way": "plain", "sql": "SELECT 1", "values": []})

            before = plain
            plain = node.answers(drawn.queries)
            if not all(it.comes_to(plain[sql], sql) for sql in plain for it in nodes):
                print(f"  after {write}, with the schema", *drawn.schema, sep="\n")
                yield write, "different"
                return
            yield write, "refused" if not has_run else "equal" if plain != before else "without a change"


def covering_verdicts(directory: Path) -> Iterator[str]:
    dealer = Dealer("covering")
    unseen = {*WAYS, *WRITES}  # They have not yet changed an answer.
    for number in range(MOST_COVERING_SCHEMAS):
        drawn = Drawn(dealer)
        for write, verdict in verdicts(directory / f"covering{number}", drawn, drawn.each_write()):
            if verdict == "equal":
                unseen -= {write.way, write.form}
            yield verdict
        if not unseen and not dealer.unfinished:
            return
    raise AssertionError(f"the covering schemas lack {unseen | dealer.unfinished}")


def drawn_verdicts(directory: Path) -> Iterator[str]:
    """An input costs more than in most other judges, so this judge takes half of them."""
    inputs = DRAWN_INPUTS // 2
    for done in range(0, inputs, INPUTS_OF_SCHEMA):
        drawn = Drawn(Dealer(f"{SEED}/{done}"))
        writes = drawn.drawn_writes(min(INPUTS_OF_SCHEMA, inputs - done))
        yield from (verdict for _, verdict in verdicts(directory / str(done), drawn, writes))


@pytest.mark.first_python
@naming_the_seed()
def test_watchers_come_to_the_answer_of_the_plain_query(tmp_path: Path) -> None:
    counts = Counter[str]()
    for source in covering_verdicts, drawn_verdicts:
        with contextlib.closing(source(tmp_path)) as found:
            for verdict in found:
                assert verdict != "different", "a watcher has missed a write, as the output shows"
                counts[verdict] += 1
    print_counts("live", counts)
    assert counts["refused"] <= 0.4 * counts.total()
