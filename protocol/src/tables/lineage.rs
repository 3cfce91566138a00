//! Where a service comes from, and what has come after it: the commit of each version, the refused versions, and the cluster that has replaced this one.
//!
//! A restore with `--replaces` leaves a [note](Succession) in the archive of the old cluster. When the old leader finds it, an entry
//! raises the *fence*: the cluster refuses writes, and performs no effects. Snapshots contain [`Lineage`] as JSON, so a new field needs a default.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::client::log::utc;
use crate::client::{DeclineCode, SubmitError};
use crate::compat::REPLACED;
use crate::machine::decisions::Decision;
use crate::machine::failure::one_line;
use crate::machine::versions::Version;

/// So many commits, so many decisions, and so many overruled notes are remembered.
const MAX_KEPT: usize = 64;
const MAX_TEXT_BYTES: usize = 200;
const SHOWN_DIGITS: usize = 10;
/// What an admin overrules in place of a note, when the cluster has been down and cannot look for one.
pub const GAP: &str = "gap";

/// What the log has decided.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Lineage {
    /// The note that stops this cluster.
    pub fence: Option<Succession>,
    /// The ids of the notes that stop it no longer.
    pub overruled: Vec<String>,
    /// The oldest first.
    pub commits: Vec<(Version, Commit)>,
    /// The last one for each version, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub decisions: Vec<Decision>,
    /// `None` unless release 0.2.0 or a later one has begun this cluster with `--load`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restoration: Option<Restoration>,
}

/// How a cluster has begun with the data of another one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoration {
    /// The id of that cluster.
    pub source: String,
    /// Whether notes name this cluster as the successor, so that the old one has stopped, or will stop before it acts.
    pub is_successor: bool,
}

/// What a node tells the archiver that looks for notes. A node of release 0.1.22 sends only the lineage.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FenceStatus {
    /// What the log has decided.
    #[serde(flatten)]
    pub lineage: Lineage,
    /// The node's steady clock. A look returns it, and so proves when it has begun.
    pub now_ms: Option<u64>,
    /// Whether the node leads after a gap, and waits for a look.
    pub needs_look: bool,
    /// Behind the fence, once no effect runs: the entry up to which the log has all that the cluster has done.
    pub settled_at: Option<u64>,
    /// Whether the node has an archiver of its own, which looks for notes while the node leads.
    pub has_archiver: bool,
    /// Whether an admin waits to overrule the fence, so that the successor needs a note in turn.
    pub needs_reversal: bool,
}

/// The note of a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Succession {
    /// Drawn for each restore.
    pub id: String,
    /// The cluster that it ends. So a copy of the note ends no other one.
    pub cluster: String,
    /// Who has restored, and on which machine.
    pub user: String,
    /// By the clock of that machine.
    pub time_ms: u64,
    /// The id of the cluster that goes on. A note of release 0.1.22 has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<String>,
    /// Whether no restore has written it, but the predecessor, in which an admin has overruled the restore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_reversal: bool,
}

/// What git has said about the files of a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// In hexadecimal.
    pub id: String,
    /// The author's name.
    pub author: String,
    /// Whether the files differed from the commit.
    pub has_changes: bool,
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// The leader has found this note.
    Fence(Succession),
    /// An admin lets the cluster go on in spite of one note.
    Overrule {
        /// Its id.
        note: String,
        /// The admin.
        user: String,
    },
    /// A version was made from this commit.
    Commit(Version, Commit),
    /// A version is refused, or a refusal ends.
    Decision(Decision),
}

/// Returns a text of a client as the log and a terminal can take it.
pub fn safe(text: &str) -> String {
    let text = &text[..text.floor_char_boundary(MAX_TEXT_BYTES)];
    one_line(&text.replace(char::is_control, " "))
}

fn keep_newest<T>(all: &mut Vec<T>) {
    all.drain(..all.len().saturating_sub(MAX_KEPT));
}

impl Lineage {
    /// Follows a committed entry.
    pub fn fold(&mut self, change: &Change) {
        match change {
            Change::Fence(note) if self.is_overruled(note) => {}
            Change::Fence(note) => self.fence = Some(note.clone()),
            Change::Overrule { note, .. } => {
                self.fence.take_if(|fence| fence.id == *note);
                self.overruled.push(note.clone());
                keep_newest(&mut self.overruled);
            }
            Change::Commit(version, commit) => {
                self.commits.retain(|(known, _)| known != version);
                self.commits.push((*version, commit.clone()));
                keep_newest(&mut self.commits);
            }
            Change::Decision(decision) => {
                self.decisions.retain(|known| known.version != decision.version);
                self.decisions.push(decision.clone());
                keep_newest(&mut self.decisions);
            }
        }
    }

    /// Whether an admin has said that this note does not count.
    pub fn is_overruled(&self, note: &Succession) -> bool {
        self.overruled.contains(&note.id)
    }

    /// Returns the last decision about a version.
    pub fn decision_about(&self, version: Version) -> Option<&Decision> {
        self.decisions.iter().find(|known| known.version == version)
    }

    /// Returns where a version has come from.
    pub fn commit_of(&self, version: Version) -> Option<&Commit> {
        self.commits.iter().find(|(known, _)| *known == version).map(|(_, commit)| commit)
    }
}

impl Succession {
    /// Returns why the cluster refuses writes, and the way on.
    pub fn reason(&self) -> String {
        let cause = if self.is_reversal {
            "an admin has let the cluster from before the restore go on".to_owned()
        } else {
            format!("{} has restored this cluster elsewhere", safe(&self.user))
        };
        let successor = self
            .successor
            .as_deref()
            .map_or_else(|| "the new cluster".to_owned(), |id| format!("the cluster {}", safe(id)));
        format!(
            "{REPLACED}{cause} at {}, so this cluster takes no writes and performs no effects. \
             Use {successor}. If that is gone, and this one is to go on: outrigger resume --overrule {}",
            utc(self.time_ms),
            safe(&self.id)
        )
    }

    /// Returns the answer to a write.
    pub fn refusal(&self) -> SubmitError {
        SubmitError::Declined { code: DeclineCode::Replaced, reason: self.reason() }
    }
}

impl fmt::Display for Commit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = &self.id[..self.id.floor_char_boundary(SHOWN_DIGITS)];
        let changes = if self.has_changes { ", with changes that were not committed" } else { "" };
        write!(f, "commit {} by {}{changes}", safe(id), safe(&self.author))
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fence(note) => f.write_str(&note.reason()),
            Self::Overrule { note, user } => {
                write!(f, "{} overrules the note {} of a restore", safe(user), safe(note))
            }
            Self::Commit(version, commit) => write!(f, "version {version} is {commit}"),
            Self::Decision(decision) => decision.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(id: &str) -> Succession {
        Succession { id: id.to_owned(), ..Succession::default() }
    }

    #[test]
    fn admin_overrules_only_one_note() {
        let overrule = |id: &str| Change::Overrule { note: id.to_owned(), user: "u".to_owned() };
        let mut lineage = Lineage::default();
        for (change, fence) in [
            (Change::Fence(note("a")), Some("a")),
            (overrule("b"), Some("a")),
            (overrule("a"), None),
            (Change::Fence(note("a")), None),
            (Change::Fence(note("c")), Some("c")),
        ] {
            lineage.fold(&change);
            assert_eq!(lineage.fence, fence.map(note), "{change}");
        }
    }

    /// Snapshots and logs contain these bytes. Never change them.
    #[test]
    fn lineage_keeps_its_json() {
        let changes = r#"[{"fence":{"id":"a","cluster":"c","user":"u","time_ms":1}},{"overrule":{"note":"b","user":"v"}},{"commit":[3,{"id":"f","author":"w","has_changes":true}]}]"#;
        let folded = r#"{"fence":{"id":"a","cluster":"c","user":"u","time_ms":1},"overruled":["b"],"commits":[[3,{"id":"f","author":"w","has_changes":true}]]}"#;

        let mut lineage = Lineage::default();
        for change in serde_json::from_str::<Vec<Change>>(changes).unwrap() {
            lineage.fold(&change);
        }
        assert_eq!(serde_json::to_string(&lineage).unwrap(), folded);
    }

    /// Snapshots and logs contain these bytes. Never change them.
    #[test]
    fn last_decision_about_each_version_keeps_its_json() {
        let decisions = [
            r#"{"version":2,"replaces":1,"outcome":{"refused":{"reason":"a","until":"accepted"}}}"#,
            r#"{"version":3,"replaces":1,"outcome":{"refused":{"reason":"b","until":"passes"}}}"#,
            r#"{"version":4,"replaces":1,"outcome":"forced"}"#,
            r#"{"version":2,"replaces":1,"outcome":"passed"}"#,
        ];

        let mut lineage = Lineage::default();
        for decision in decisions {
            lineage.fold(&serde_json::from_str(&format!(r#"{{"decision":{decision}}}"#)).unwrap());
        }
        let kept = decisions[1..].join(",");
        let folded =
            format!(r#"{{"fence":null,"overruled":[],"commits":[],"decisions":[{kept}]}}"#);
        assert_eq!(serde_json::to_string(&lineage).unwrap(), folded);
    }
}
