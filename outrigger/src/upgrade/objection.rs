//! Why a trial ends an upgrade, and how an operator passes it.

use std::time::Duration;

use anyhow::{Result, anyhow};
use protocol::client::operator::{Operator, Request};
use protocol::internal::this_user;
use protocol::machine::decisions::Until;
use protocol::machine::versions::Version;
use raft_client::Options;

use super::differences::commands;
use super::nodes::{Change, unusable};
use crate::os::output::print;
use crate::supervisor::control::Description;

/// Longest wait for the entry that names the operator.
const NOTE_LIMIT: Duration = Duration::from_secs(20);
/// How release 0.1.22 begins the objections that old commands have shown.
const OF_OLD_COMMANDS: [&str; 3] =
    ["the new version fails at", "the new version breaks", "the same call gives"];

/// The first line of each says enough for the log.
#[derive(Debug, thiserror::Error)]
pub(super) enum Objection {
    /// Where the old version answers.
    #[error("the new version fails at {entries}")]
    Fails { entries: String },
    #[error("the time of the dry run ran out after {} of {}", .compared, commands(*.all))]
    OutOfTime { compared: usize, all: usize },
    /// It does not start, or cannot take over a state.
    #[error("the new version {0}")]
    Unusable(String),
    /// With what to do about it.
    #[error("{0}")]
    Workflows(String),
    /// Each line has something that works today, and would no longer.
    #[error("the new version breaks what works today:\n{0}")]
    Breaks(String),
    /// Unless the operator has accepted the differences. Release 0.1.22 has the same text.
    #[error("the new version does other things than the running one")]
    Differs,
    /// With their names.
    #[error("the same call gives these effects another key, or none: {0}")]
    OtherKey(String),
    /// With the names, and the SQL that mends it. Only a version with a migration is asked, so that no hot fix is held up.
    #[error("the new migrations leave what computes an amount with floats: {0}")]
    Floats(String),
    /// Such as `the migration 002_frozen`.
    #[error("the new version lacks {0}, which the running one has")]
    Lacks(String),
    #[error("the new version was rolled back")]
    RolledBack,
    /// With the reason that the log has.
    #[error("the new version was refused before: {reason}")]
    Refused { reason: String, until: Until },
    #[error("no node has said whether the new version has all migrations: {0}")]
    Untried(String),
    #[error("{0}")]
    NoRoom(String),
    /// As the command of the nodes' release says it, with what to do.
    #[error("{0}")]
    OfEarlierRelease(String),
    #[error("cannot read the old commands of {node}: {reason}")]
    Unreadable { node: String, reason: String },
}

impl Objection {
    /// Adds what to do. `old` is the cluster's version.
    pub(super) fn into_error(self, old: Version) -> anyhow::Error {
        match self {
            Self::Fails { .. } => {
                let fault = format!(
                    "{self}, as shown above.\nIt must answer or refuse every command. If the dry run is \
                     wrong, `upgrade --force` passes it."
                );
                unusable(&fault, old)
            }
            Self::OutOfTime { .. } => anyhow!(
                "{self}. That is too little to judge the new version.\nThe cluster keeps version {old}. \
                 Give the dry run more time with `upgrade --trial-time 10m`, or pass it with `upgrade --force`."
            ),
            Self::Unusable(_) => unusable(&self.to_string(), old),
            Self::Workflows(_) => anyhow!("{self}\nThe cluster keeps version {old}."),
            Self::Breaks(_) => anyhow!(
                "{self}The cluster keeps version {old}. If something was renamed, keep its stable name, as \
                 docs/write/refactoring.md shows. If you mean it, `upgrade --force` passes it."
            ),
            Self::Lacks(_) => anyhow!(
                "{self}. So its files are probably those of an old branch, and would not know what the tables now hold.\n\
                 The cluster keeps version {old}. Merge the newer files. If you mean to go back, `upgrade --force` passes it."
            ),
            Self::Differs => anyhow!(
                "{self}, as shown above.\nThe cluster keeps version {old}. If you mean all these differences, add --accept-differences."
            ),
            Self::OtherKey(_) => anyhow!(
                "{self}. Their receiver would take a repetition for a new request, and might charge twice.\n\
                 The cluster keeps version {old}. Keep the key. If no earlier call can be repeated any more, `upgrade --force` passes it."
            ),
            Self::Floats(_) => anyhow!(
                "{self}The cluster keeps version {old}. Add that migration. If it has to wait, `upgrade --force` passes it."
            ),
            Self::RolledBack => anyhow!(
                "{self}, and the files of the program still have it.\nThe cluster keeps version {old}. Correct the files, or put the \
                 earlier ones back. If you want that version again, `upgrade --force` brings it back."
            ),
            Self::Refused { until, .. } => {
                anyhow!("{self}.\nThe cluster keeps version {old}. {}.", until.advice())
            }
            Self::Untried(_) => {
                anyhow!("{self}. Nothing was changed. Try again, or pass it with `upgrade --force`")
            }
            Self::OfEarlierRelease(_) => anyhow!("{self}"),
            Self::NoRoom(_) => anyhow!("{self}. Nothing was changed"),
            Self::Unreadable { .. } => anyhow!("{self}. Nothing was changed. Run `upgrade` again"),
        }
    }

    /// Returns the reason for the log, and what ends the refusal. `None` if the objection says nothing new about the version.
    pub(super) fn lasting(&self) -> Option<(String, Until)> {
        let text = self.to_string();
        // Details follow a colon or a line break, and can quote arguments or rows.
        let head =
            |line: &str| line.split([':', '\n']).next().unwrap_or_default().trim().to_owned();
        Some(match self {
            Self::Lacks(_) => (text, Until::Passes),
            Self::OfEarlierRelease(_) if OF_OLD_COMMANDS.iter().any(|it| text.starts_with(it)) => {
                (head(&text), Until::Forced)
            }
            Self::Unusable(_) | Self::Workflows(_) | Self::OfEarlierRelease(_) => {
                (head(&text), Until::Passes)
            }
            Self::Differs => (text, Until::Accepted),
            Self::OtherKey(_) => (text, Until::Forced),
            Self::Fails { .. } | Self::Floats(_) => (head(&text), Until::Forced),
            Self::Breaks(lines) => {
                let first = lines.lines().next().map_or_default(head);
                (format!("{}. {first}", head(&text)), Until::Forced)
            }
            Self::RolledBack
            | Self::Refused { .. }
            | Self::OutOfTime { .. }
            | Self::Untried(_)
            | Self::NoRoom(_)
            | Self::Unreadable { .. } => return None,
        })
    }

    /// Writes into the log who passes this objection.
    pub(super) async fn overrule(&self, cluster: &Description, change: &Change) -> Result<()> {
        let text = self.to_string();
        print(&format!("The dry run objects: {}\n", text.trim_end()));
        let objection = text.lines().next().unwrap_or_default().trim_end_matches(':').to_owned();
        let request = Request::ForceUpgrade { version: change.new, user: this_user(), objection };
        let Options { credentials, timeout, .. } = cluster.client_options();
        let mut failure = String::new();
        for node in &change.nodes {
            let noted = async {
                let endpoint = node.description.endpoint();
                let node = Operator::connect(&endpoint, credentials.as_ref(), 0, timeout).await?;
                node.call::<u64>(&request, NOTE_LIMIT).await
            };
            match noted.await {
                Ok(index) => {
                    print(&format!("It is passed (--force). Entry {index} of the log says so.\n"));
                    return Ok(());
                }
                Err(error) => failure = format!("{}: {error}", node.name()),
            }
        }
        // The new version may be what lets the cluster answer again.
        if change.nodes.iter().any(|node| node.status.poison_index > 0) {
            print(&format!("It is passed (--force), but the log may not say so. {failure}\n"));
            return Ok(());
        }
        Err(anyhow!(
            "cannot write into the log who passes the dry run. {failure}\nThe cluster keeps version {}.",
            change.old
        ))
    }
}
