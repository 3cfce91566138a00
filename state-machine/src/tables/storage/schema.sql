-- The node's own tables, in format 1. A position is an entry of the log, and a number within it.

CREATE TABLE outrigger_position (term INTEGER NOT NULL, entry INTEGER NOT NULL, time_ms INTEGER NOT NULL);
INSERT INTO outrigger_position VALUES (0, 0, 0);

-- An export has it already. SQLite does not store the words IF NOT EXISTS.
CREATE TABLE IF NOT EXISTS outrigger_migrations (
    number INTEGER PRIMARY KEY, name TEXT NOT NULL, sql TEXT NOT NULL, time_ms INTEGER NOT NULL
);

-- Calls that no client has sent. A waiting timer has at_ms. Failed work has failed_entry instead.
-- What follows an effect has its name and its outcome. The next run of a schedule has its rule.
CREATE TABLE outrigger_work (
    entry INTEGER, number INTEGER, name TEXT NOT NULL, args TEXT NOT NULL, at_ms INTEGER,
    effect TEXT, outcome TEXT, rule TEXT,
    failed_entry INTEGER, failed_ms INTEGER, attempts INTEGER NOT NULL DEFAULT 0, error TEXT,
    PRIMARY KEY (entry, number)
) WITHOUT ROWID;
CREATE INDEX outrigger_due ON outrigger_work (at_ms) WHERE at_ms IS NOT NULL;
CREATE UNIQUE INDEX outrigger_schedules ON outrigger_work (name) WHERE rule IS NOT NULL;
CREATE INDEX outrigger_failed ON outrigger_work (failed_entry) WHERE failed_entry IS NOT NULL;

CREATE TABLE outrigger_effects (
    entry INTEGER, number INTEGER, name TEXT NOT NULL, args TEXT NOT NULL, time_ms INTEGER NOT NULL,
    tries INTEGER, give_up_ms INTEGER, next TEXT,
    PRIMARY KEY (entry, number)
) WITHOUT ROWID;
CREATE INDEX outrigger_effect_names ON outrigger_effects (name);

-- The caller is empty as long as entries name none.
CREATE TABLE outrigger_keys (
    caller TEXT NOT NULL, key TEXT NOT NULL, name TEXT NOT NULL, args TEXT NOT NULL,
    is_refused INTEGER NOT NULL, result BLOB NOT NULL, end_ms INTEGER NOT NULL,
    UNIQUE (caller, key)
);
CREATE INDEX outrigger_key_ends ON outrigger_keys (end_ms);
