-- What the node's own tables get at their first entry of level 14. Each copy runs this text by itself, so it never changes.

-- A version has run the entries from `first` up to the next row. An operator can pause the work that it has begun.
CREATE TABLE outrigger_versions (first INTEGER PRIMARY KEY, version TEXT NOT NULL, paused_ms INTEGER);

-- The origin is an entry of the last other version that has had a hand in this work.
ALTER TABLE outrigger_work ADD COLUMN origin INTEGER;
ALTER TABLE outrigger_effects ADD COLUMN origin INTEGER;
ALTER TABLE outrigger_workflows ADD COLUMN began INTEGER;
ALTER TABLE outrigger_workflows ADD COLUMN origin INTEGER;

-- Failed work has no rule, because only the next run of a schedule has that.
ALTER TABLE outrigger_work ADD COLUMN is_of_schedule INTEGER;

-- Since when effects are held after a restore.
ALTER TABLE outrigger_facts ADD COLUMN held_ms INTEGER;

-- The newest effects that have failed at their last try.
CREATE TABLE outrigger_given_up (
    number INTEGER PRIMARY KEY, id TEXT, name TEXT NOT NULL, time_ms INTEGER NOT NULL, error TEXT NOT NULL, args TEXT NOT NULL
);
