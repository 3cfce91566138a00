"""Migrations that no node takes, for the scenarios that bring a version by `deploy` and by the chart."""

# A migration before them runs this.
TAGS = "CREATE TABLE tags (name TEXT); INSERT INTO tags VALUES ('a'), ('b');"

TRIGGER = (
    "CREATE TRIGGER tagged AFTER INSERT ON tags BEGIN DELETE FROM tags WHERE name = new.title; END;"
)
LOSS = (
    "CREATE TABLE fewer (name TEXT); INSERT INTO fewer SELECT name FROM tags WHERE name <> 'a'; "
    "DROP TABLE tags; ALTER TABLE fewer RENAME TO tags;"
)

# Each has its name, its SQL, and a part of the refusal.
REFUSED_MIGRATIONS = [("trigger", TRIGGER, "title"), ("loss", LOSS, "outrigger: drops tags")]
