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

-- Work that is due while an operator has paused the function `waits_for`. Its time is `due_ms` meanwhile, and not `at_ms`.
ALTER TABLE outrigger_work ADD COLUMN waits_for TEXT;
ALTER TABLE outrigger_work ADD COLUMN due_ms INTEGER;
CREATE INDEX outrigger_held ON outrigger_work (waits_for) WHERE waits_for IS NOT NULL;

-- The ids of the effects that have had a key, each with a hash of its arguments.
CREATE TABLE outrigger_effect_keys (id TEXT PRIMARY KEY, args_hash TEXT NOT NULL, end_ms INTEGER NOT NULL) WITHOUT ROWID;
CREATE INDEX outrigger_effect_key_ends ON outrigger_effect_keys (end_ms);
