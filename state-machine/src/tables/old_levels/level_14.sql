-- What the node's own tables get at their first entry of level 14. Each copy runs this text by itself, so it never changes.

-- A version has run the entries from `first` up to the next row. An operator can pause the work that it has begun.
CREATE TABLE outrigger_versions (first INTEGER PRIMARY KEY, version TEXT NOT NULL, paused_ms INTEGER);

-- The origins are the other versions that have had a hand in the cause of this work, each with a space after it.
ALTER TABLE outrigger_work ADD COLUMN origins TEXT;
ALTER TABLE outrigger_effects ADD COLUMN origins TEXT;
ALTER TABLE outrigger_workflows ADD COLUMN origins TEXT;

-- The entry that has begun a workflow, and the versions that have woken it before the one of `moved`.
ALTER TABLE outrigger_workflows ADD COLUMN began INTEGER;
ALTER TABLE outrigger_workflows ADD COLUMN continued TEXT;

-- Since when a receiver can know this id.
ALTER TABLE outrigger_effect_keys ADD COLUMN first_ms INTEGER;

-- Failed work has no rule, because only the next run of a schedule has that.
ALTER TABLE outrigger_work ADD COLUMN is_of_schedule INTEGER;

-- Since when effects are held after a restore.
ALTER TABLE outrigger_facts ADD COLUMN held_ms INTEGER;

-- The newest effects that have failed at their last try.
CREATE TABLE outrigger_given_up (
    number INTEGER PRIMARY KEY, id TEXT, name TEXT NOT NULL, time_ms INTEGER NOT NULL, error TEXT NOT NULL, args TEXT NOT NULL
);

-- The newest leaps of the cluster's time; one that goes back is negative, and 0 once it is undone. For the work from the
-- entries between the row before and this one, `net_ms` is the sum of all leaps since.
CREATE TABLE outrigger_leaps (entry INTEGER PRIMARY KEY, ms INTEGER NOT NULL, net_ms INTEGER NOT NULL);

-- The journal of a long workflow is near its limit of steps.
ALTER TABLE outrigger_workflows ADD COLUMN is_long INTEGER;
CREATE INDEX outrigger_long_workflows ON outrigger_workflows (name) WHERE is_long AND state = 'running';
