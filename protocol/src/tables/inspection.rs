//! Whether a version of a program with tables could begin the work that waits.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What the program has said about all work that waits or has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Inspection {
    /// One for each kind and name.
    pub unfit: Vec<Unfit>,
    /// How much work there was no time for. The first of each name is never left out.
    pub left_out: u64,
}

/// Work of one kind and name that the program cannot begin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Unfit {
    /// Its kind.
    pub kind: WorkKind,
    /// Of its function.
    pub name: String,
    /// How much of it waits.
    pub count: u64,
    /// What the program says about the first one.
    pub reason: String,
}

impl Unfit {
    /// Has counted none yet.
    pub fn new(kind: WorkKind, name: &str, reason: String) -> Self {
        Self { kind, name: name.to_owned(), count: 0, reason }
    }
}

/// A call that no client has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum WorkKind {
    /// Acts outside.
    Effect,
    /// Follows an effect.
    Outcome,
    /// Runs at its time.
    Timer,
}

impl fmt::Display for WorkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Effect => "effect",
            Self::Outcome => "outcome",
            Self::Timer => "timer",
        })
    }
}
