//! What the log has decided about versions of the program that the cluster does not run.
//!
//! A node offers the files that it finds when it starts. So the refusal of a dry run must outlast the command that has made it, and
//! must reach every node. Snapshots contain [`Decision`] as JSON, so a new field needs a default.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::versions::Version;
use crate::level::Level;

/// The log takes decisions from this level on.
pub const LEVEL: Level = 15;
/// Longest reason of a refusal.
pub const MAX_REASON_BYTES: usize = 600;

/// The last decision about one version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// The version that was tried.
    pub version: Version,
    /// The version that the cluster ran at that time.
    pub replaces: Version,
    /// What was decided.
    pub outcome: Outcome,
}

/// Whether a node may offer the version by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// No node offers it.
    Refused {
        /// Each client may read it, so it quotes no arguments and no results.
        reason: String,
        /// What ends the refusal.
        until: Until,
    },
    /// A later dry run has ended the refusal.
    Passed,
    /// An operator wants it, also if it was rolled back or lacks a migration.
    Forced,
}

/// What ends a refusal. Each variant also ends the refusals of those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Until {
    /// A dry run that passes. Its cause was in the present data or on the machine, and each dry run meets those.
    Passes,
    /// A dry run whose differences an operator accepts.
    Accepted,
    /// `--force`. Old commands have shown its cause, and a later dry run may pass only because it has other commands.
    #[default]
    Forced,
}

impl Until {
    /// Returns the sentence that tells an operator the way on.
    pub fn advice(self) -> &'static str {
        match self {
            Self::Passes => "Remove the cause, and run `outrigger upgrade`",
            Self::Accepted => {
                "If you mean the differences, run `outrigger upgrade --accept-differences`"
            }
            Self::Forced => {
                "Correct the program. If the refusal is wrong, or its cause is gone, run `outrigger upgrade --force`"
            }
        }
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version;
        match &self.outcome {
            Outcome::Refused { reason, .. } => write!(f, "version {version} was refused: {reason}"),
            Outcome::Passed => write!(f, "version {version} has passed its dry run"),
            Outcome::Forced => write!(f, "version {version} may run in spite of any refusal"),
        }
    }
}
