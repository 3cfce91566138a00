-- What the node's own tables get at their first entry of level 13. Each copy runs this text by itself, so it never changes.

-- The edition of the last version that has run an entry.
ALTER TABLE outrigger_facts ADD COLUMN edition INTEGER;

-- A workflow keeps the edition with which it has begun. `changed_at` is an object in JSON: for each change that a later
-- round of a loop has taken, the number of waits before that round.
ALTER TABLE outrigger_workflows ADD COLUMN edition INTEGER;
ALTER TABLE outrigger_workflows ADD COLUMN changed_at TEXT;
ALTER TABLE outrigger_workflows ADD COLUMN cancelled_too_late INTEGER;

-- A library can say whether a step is compensation, and can give a refusal its attributes, as JSON.
ALTER TABLE outrigger_steps ADD COLUMN compensates INTEGER;
ALTER TABLE outrigger_steps ADD COLUMN refusal_data TEXT;
