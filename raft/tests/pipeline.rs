//! Tests of the two pipeline stages without tasks, network or disk: events in, actions out.

mod commits;
mod condition;
mod copies;
mod entries;
mod levels;
mod machine;
mod quarantine;
mod snapshots;
mod switches;
