//! What a node knows about itself, for its own tasks and for operators.
//!
//! | module | content |
//! |---|---|
//! | [`reports`] | state that tasks share, and that can decide what the node does |
//! | [`counters`] | the metrics |
//! | `activity` | the last commands of clients |
//! | `decisions` | what the node has decided, and why |

pub(crate) mod activity;
pub mod counters;
pub(crate) mod decisions;
pub mod reports;
