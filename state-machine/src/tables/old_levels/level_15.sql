-- What the node's own tables get at their first entry of level 15. Each copy runs this text by itself, so it never changes once it is released.

-- The sum of all leaps of the cluster's time since then. Keys age by the cluster's time without it.
ALTER TABLE outrigger_facts ADD COLUMN leaps_ms INTEGER NOT NULL DEFAULT 0;

-- A schedule has run for all its times from `first_ms` to `last_ms`. `entry` has planned the last of those runs.
CREATE TABLE outrigger_schedule_runs (
    name TEXT, entry INTEGER, rule TEXT NOT NULL, first_ms INTEGER NOT NULL, last_ms INTEGER NOT NULL,
    PRIMARY KEY (name, entry)
) WITHOUT ROWID;

-- The refusal of a step is a mistake if the node or the package has raised it. It is unhandled once it has ended the function.
ALTER TABLE outrigger_steps ADD COLUMN is_mistake INTEGER;
ALTER TABLE outrigger_steps ADD COLUMN is_unhandled INTEGER;

-- Whether the node guesses which steps of a workflow are compensation, as it did when that workflow began.
ALTER TABLE outrigger_workflows ADD COLUMN guesses_compensation INTEGER;
UPDATE outrigger_workflows SET guesses_compensation = 1 WHERE ended_ms IS NULL;
