"""A program with tables that needs no library: a counter for each name."""

import json
import sys

MIGRATION = "CREATE TABLE counts (name TEXT PRIMARY KEY, count INTEGER CHECK (count >= 0))"
TABLES = {
    "migrations": [{"name": "counts", "sql": MIGRATION}],
    "commands": {"add": {}},
    "queries": {"count": {}},
}


def send(**message):
    print(json.dumps({"id": request["id"], **message}), flush=True)


def sql(statement, *values):
    send(ask={"sql": statement, "values": values})
    answer = json.loads(sys.stdin.buffer.readline())
    if "error" in answer:
        raise ValueError(answer["error"]["detail"])
    return answer["rows"]


def add(name, amount=1):
    sql("INSERT OR IGNORE INTO counts VALUES (?, 0)", name)
    sql("UPDATE counts SET count = count + ? WHERE name = ?", amount, name)
    return count(name)


def count(name):
    return sql("SELECT coalesce(max(count), 0) FROM counts WHERE name = ?", name)[0][0]


while line := sys.stdin.buffer.readline():
    request = json.loads(line)
    if request["op"] == "hello":
        send(name="counts", can=["tables"], tables=TABLES)
        continue
    try:
        send(value={"add": add, "count": count}[request["name"]](**request["args"]))
    except ValueError as reason:
        send(refused=str(reason))
    except TypeError as error:
        send(error=repr(error))
