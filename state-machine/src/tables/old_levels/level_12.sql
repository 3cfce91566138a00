-- What the node's own tables get at their first entry of level 12. Each copy runs this text by itself, so it never changes.

-- One row. The causes of effects begin at the origin. The version is the last one that has run an entry.
CREATE TABLE outrigger_facts (origin TEXT NOT NULL, version TEXT);

-- The timer of a workflow ends its step. Without a step, it only wakes the workflow.
ALTER TABLE outrigger_work ADD COLUMN cause TEXT;
ALTER TABLE outrigger_work ADD COLUMN workflow TEXT;
ALTER TABLE outrigger_work ADD COLUMN step INTEGER;
CREATE INDEX outrigger_work_of_workflows ON outrigger_work (workflow, step) WHERE workflow IS NOT NULL;

-- The id is the one for the receiver. An effect is withdrawn when its workflow no longer wants it.
ALTER TABLE outrigger_effects ADD COLUMN id TEXT;
ALTER TABLE outrigger_effects ADD COLUMN workflow TEXT;
ALTER TABLE outrigger_effects ADD COLUMN step INTEGER;
ALTER TABLE outrigger_effects ADD COLUMN is_withdrawn INTEGER;
CREATE INDEX outrigger_withdrawn ON outrigger_effects (entry, number) WHERE is_withdrawn IS NOT NULL;
DROP INDEX outrigger_effect_names;

-- The state is running, failed or parked, and in the end done, refused, cancelled or dropped.
-- It has last been woken at the entry `moved`. The changes are a list in JSON.
CREATE TABLE outrigger_workflows (
    id TEXT PRIMARY KEY, name TEXT NOT NULL, state TEXT NOT NULL, moved INTEGER NOT NULL,
    started_ms INTEGER NOT NULL, ended_ms INTEGER, delete_ms INTEGER, is_cancelled INTEGER NOT NULL DEFAULT 0,
    parent TEXT, parent_step INTEGER, cause TEXT NOT NULL, changes TEXT NOT NULL DEFAULT '[]',
    args TEXT NOT NULL, result TEXT, error TEXT
) WITHOUT ROWID;
CREATE INDEX outrigger_workflow_states ON outrigger_workflows (state, moved);
CREATE INDEX outrigger_workflow_ends ON outrigger_workflows (delete_ms) WHERE delete_ms IS NOT NULL;

-- The journal. The steps of one wait have the number of its first step as `wait`. A step ends with a value, or with a
-- refusal and its detail. It is withdrawn as 'lost' if another step has won, and as 'cancelled' with its workflow.
-- The link is the id of its effect or of its child.
CREATE TABLE outrigger_steps (
    workflow TEXT, number INTEGER, wait INTEGER NOT NULL, is_first INTEGER NOT NULL, kind TEXT NOT NULL, name TEXT NOT NULL,
    began_ms INTEGER NOT NULL, ended_ms INTEGER, withdrawn TEXT, link TEXT,
    args TEXT NOT NULL, value TEXT, refusal TEXT, detail TEXT,
    PRIMARY KEY (workflow, number)
) WITHOUT ROWID;

-- The messages that no step has received yet.
CREATE TABLE outrigger_messages (
    workflow TEXT, entry INTEGER, number INTEGER, name TEXT NOT NULL, time_ms INTEGER NOT NULL, value TEXT NOT NULL,
    PRIMARY KEY (workflow, entry, number)
) WITHOUT ROWID;
