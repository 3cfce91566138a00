"""Migrations that no node takes, for the scenarios that bring a version by `deploy` and by the chart."""

# A migration before them runs this.
TAGS = "CREATE TABLE tags (name TEXT); INSERT INTO tags VALUES ('a'), ('b');"

# Each has its name, its SQL, and a part of the refusal.
REFUSED_MIGRATIONS = [
    (
        "trigger",
        "CREATE TRIGGER tagged AFTER INSERT ON tags BEGIN DELETE FROM tags WHERE name = new.title; END;",
        "title",
    ),
    (
        "loss",
        "CREATE TABLE fewer (name TEXT); INSERT INTO fewer SELECT name FROM tags WHERE name <> 'a'; "
        "DROP TABLE tags; ALTER TABLE fewer RENAME TO tags;",
        "outrigger: drops tags",
    ),
]
