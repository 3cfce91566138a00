//! An *edit* is what an operator does to the tables of a program: a script of SQL, a step of an import or of a purge, a pause, or
//! something to a workflow or a timer.
//!
//! An edit is the body of an event, so only the leader runs it, and it has a result and writes like a command. Its first
//! byte is 0, with which no JSON begins, and the rest is postcard. The log keeps these bytes, so a variant never changes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::brakes::subject;
use super::later_effects::LaterEffect;

/// Most bytes of rows in one step of an import. Commands wait while the tables take a step.
pub const SLICE_BYTES: usize = 512 << 10;
/// Most ids in an [`Edit::Many`]. Commands wait while the tables go through them.
pub const MAX_SELECTED: usize = 250;
const FIRST_BYTE: u8 = 0;
/// The second byte of [`Edit::Pause`], and of [`Edit::Resume`].
const OF_PAUSES: [u8; 2] = [5, 6];

/// What an operator does to the tables.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Edit {
    /// Runs statements as one transaction. The result has `rows`, `columns` and `changes`.
    Sql {
        /// One statement, or several.
        script: String,
        /// Whether all is undone at the end. The result then also names the `tables` that it can change.
        is_dry: bool,
    },
    /// Takes a step of an import. A step that comes again changes nothing, so its sender may repeat it.
    Import {
        /// A random number, the same for all steps.
        id: i64,
        /// Counts the steps from 0.
        number: u32,
        /// What it does.
        step: Step,
    },
    /// Replaces some stored answers by hashes. The result is the `rest` for the next step, or null after the last one.
    Purge {
        /// The first and the last row of the idempotency keys that are left. `None` begins with all keys.
        rest: Option<(i64, i64)>,
    },
    /// Acts on a workflow. The result has its `state` and its `error` afterwards, and whether a message `is_unread`.
    Workflow {
        /// Of the workflow.
        id: String,
        /// What happens to it.
        action: Action,
    },
    /// Ends a timer that waits. The result says whether it `has_failed`.
    Timer {
        /// Of the timer.
        id: String,
        /// Whether it runs now. Otherwise it never runs.
        fires: bool,
    },
    /// Stops a function, or all effects, from the [commit](super::brakes) of this entry on.
    Pause {
        /// `None` stands for all effects.
        function: Option<String>,
        /// The operator.
        user: String,
    },
    /// Ends a pause in the same way. Its run gives the effects that have waited their time back.
    Resume {
        /// `None` stands for all effects.
        function: Option<String>,
        /// The operator.
        user: String,
        /// When the pause has begun.
        since_ms: u64,
    },
    /// Acts on work that an operator has selected. What is gone meanwhile is left out. The result is a [`Handled`].
    Many {
        /// What happens to each.
        action: Bulk,
        /// At most [`MAX_SELECTED`].
        ids: Vec<String>,
    },
    /// Holds the work that a version has begun, or lets it go on. The result says whether that `is_news`.
    PauseVersion {
        /// As people see it.
        version: String,
        /// Otherwise it ends the pause.
        is_paused: bool,
    },
    /// Stores what the old cluster has done after the moment of a restore. Only a restore writes it, and only into the log that it loads.
    LaterEffects {
        /// The id of that cluster.
        source: String,
        /// The time of the restore.
        restored_ms: u64,
        /// The next ones.
        effects: Vec<LaterEffect>,
    },
}

/// What an operator does to selected work. None of it calls the program, which might take a drop for a failure, and try again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Bulk {
    /// With their children and their effects. A parent that stays is parked.
    DropWorkflows,
    /// A workflow that has waited for one is parked.
    DropEffects,
    /// Also outcomes, and failed work.
    DropTimers,
    /// Those that have failed, or are parked.
    RetryWorkflows,
    /// Those that have ended.
    DeleteWorkflows,
    /// The ids are those for the receivers of effects. Their keys can then have other arguments.
    FreeKeys,
}

/// What an [`Edit::Many`] has done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handled {
    /// The ids that it has acted on.
    pub done: Vec<String>,
    /// Those of the dropped effects that their receiver may have got, by the id for that receiver.
    pub maybe_sent: Vec<String>,
}

/// What an operator does to a workflow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// A workflow that has failed, or is parked, goes on.
    Retry,
    /// Its function gets `Cancelled`.
    Cancel,
    /// Its function is neither woken nor proven.
    Park,
    /// It ends without its function.
    Drop,
    /// It gets a message: the name of its type, and its JSON.
    Send(String, String),
    /// A workflow that has ended is deleted before its time.
    Delete,
}

/// A step of an import. Its rows wait in tables of the node, and the last step lets all of them become visible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Makes the tables in which the rows wait.
    Begin(Plan),
    /// The beginning of the next `Rows`, which are too long for one entry.
    Piece(Bytes),
    /// Adds rows. Only the tables can read them.
    Rows {
        /// Their place in [`Plan::parts`].
        part: u32,
        /// The encoded rows.
        rows: Bytes,
    },
    /// The result is a list of [`Tally`].
    Finish,
    /// Drops the rows that wait.
    Abandon,
}

/// Which rows come, and what becomes of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// For a merge, a parent comes before the rows that refer to it.
    pub parts: Vec<Part>,
    /// `None` fills empty tables.
    pub merge: Option<Merge>,
}

/// How `bring-back` writes rows beside those that are there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Merge {
    /// What becomes of a row whose key has another row.
    pub taken: Taken,
    /// Whether the triggers of the tables fire.
    pub fires_triggers: bool,
}

/// What a [`Merge`] does with a row whose key has another row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Taken {
    /// The row stays away.
    Leave,
    /// The row replaces the other one.
    Overwrite,
    /// The row gets a new id, if SQLite gives the ids of its table out again.
    Renumber,
}

/// Rows for one table, from one source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// As the schema spells it.
    pub table: String,
    /// Of each row. `_rowid_` can be among them.
    pub columns: Vec<String>,
    /// Stands before the number of a row in an error, such as `orders.csv, line`.
    pub origin: String,
    /// How far AUTOINCREMENT had counted in the source.
    pub counter: Option<i64>,
    /// For a merge: the rows only give a foreign key its value back, where `ON DELETE SET NULL` has removed it.
    pub relinks: bool,
}

/// What has become of the rows of a [`Part`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tally {
    /// Rows that were added.
    pub added: u64,
    /// Rows that have replaced the row with their key.
    pub replaced: Keys,
    /// Of the added rows: those that have got a new id, and these ids in the same order.
    pub renumbered: (Keys, Keys),
    /// Rows that were there already.
    pub equal: u64,
    /// Rows whose key has another row.
    pub differing: Keys,
    /// Rows that a constraint or a trigger has refused.
    pub refused: Keys,
    /// Rows that would lack children, because new rows have taken the ids of these.
    pub incomplete: Keys,
    /// Rows that refer to a row that is not back.
    pub orphans: Keys,
    /// Why the first refused row was refused.
    pub refusal: Option<String>,
}

impl Tally {
    /// Returns how many rows were written.
    pub fn written(&self) -> u64 {
        self.added + self.replaced.count
    }
}

/// The keys of some rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keys {
    /// The number of rows.
    pub count: u64,
    /// Their keys as SQL, with `7..9` for a run of integers.
    pub named: Vec<String>,
    /// The rows for which the list has no room.
    pub unnamed: u64,
}

/// The answer of a node to an edit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Edited {
    /// It is applied.
    Done {
        /// What the tables have answered.
        result: serde_json::Value,
        /// Its entry.
        entry: u64,
        /// The log has the results of this entry and of all earlier ones up to here.
        committed: u64,
    },
    /// It has changed nothing, for this reason.
    Refused(String),
    /// It may be applied, or another try may succeed.
    Undecided(String),
}

/// What a node has done for a purge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purged {
    /// The archives that the node has heard of.
    pub archives: Vec<String>,
}

impl Edit {
    /// Returns the body of its event.
    pub fn encode(&self) -> Bytes {
        let mut bytes = vec![FIRST_BYTE];
        postcard::to_extend(self, &mut bytes).expect("memory can be written");
        bytes.into()
    }

    /// Returns `None` for any other event.
    pub fn decode(event: &[u8]) -> Option<Self> {
        postcard::from_bytes(event.strip_prefix(&[FIRST_BYTE])?).ok()
    }

    /// Like [`Self::decode`], for a pause or its end. Other edits can be long.
    pub fn of_pauses(event: &[u8]) -> Option<Self> {
        event.get(1).filter(|it| OF_PAUSES.contains(it)).and_then(|_| Self::decode(event))
    }

    /// Whether a full disk or quota refuses this event. An operator's SQL passes, because it may free the room.
    pub fn needs_room(event: &[u8]) -> bool {
        matches!(
            Self::decode(event),
            Some(Self::Import { step: Step::Begin(_) | Step::Piece(_) | Step::Rows { .. }, .. })
        )
    }

    /// Whether a cluster that was replaced takes this event. An admin may want a pause before it goes on.
    pub fn passes_fence(event: &[u8]) -> bool {
        matches!(Self::decode(event), Some(Self::Pause { .. } | Self::Resume { .. }))
    }

    /// Returns what `outrigger log` shows.
    pub fn words(&self) -> String {
        match self {
            Self::Sql { script, is_dry: false } => format!("an operator runs: {script}"),
            Self::Sql { script, is_dry: true } => format!("an operator tries and undoes: {script}"),
            Self::Timer { id, fires: true } => format!("an operator fires the timer {id}"),
            Self::Timer { id, fires: false } => format!("an operator cancels the timer {id}"),
            Self::Workflow { id, action } => {
                let verb = match action {
                    Action::Retry => "retries".to_owned(),
                    Action::Cancel => "cancels".to_owned(),
                    Action::Park => "parks".to_owned(),
                    Action::Drop => "drops".to_owned(),
                    Action::Delete => "deletes".to_owned(),
                    Action::Send(name, _) => format!("sends {name} to"),
                };
                format!("an operator {verb} the workflow {id}")
            }
            Self::Pause { function, user } => {
                format!("{user} pauses {}", subject(function.as_deref()))
            }
            Self::Resume { function, user, .. } => {
                format!("{user} resumes {}", subject(function.as_deref()))
            }
            Self::Many { action, ids } => {
                let what = match action {
                    Bulk::DropWorkflows => "drops the workflows",
                    Bulk::DropEffects => "drops the effects",
                    Bulk::DropTimers => "drops the timers",
                    Bulk::RetryWorkflows => "retries the workflows",
                    Bulk::DeleteWorkflows => "deletes the workflows",
                    Bulk::FreeKeys => "frees the keys of the effects",
                };
                format!("an operator {what} {}", ids.join(", "))
            }
            Self::PauseVersion { version, is_paused } => {
                let verb = if *is_paused { "pauses" } else { "resumes" };
                format!("an operator {verb} the work of version {version}")
            }
            Self::LaterEffects { effects, .. } => {
                format!("a restore notes {} later effects of the old cluster", effects.len())
            }
            Self::Purge { .. } => "an operator purges the stored answers".to_owned(),
            Self::Import { step: Step::Begin(Plan { parts, merge }), .. } => {
                let tables: Vec<_> = parts.iter().map(|it| it.table.as_str()).collect();
                let verb = if merge.is_some() { "bring back" } else { "import" };
                format!("an operator begins to {verb} rows of {}", tables.join(", "))
            }
            Self::Import { step: Step::Piece(bytes) | Step::Rows { rows: bytes, .. }, .. } => {
                format!("an operator sends {} bytes of rows", bytes.len())
            }
            Self::Import { step: Step::Finish, .. } => {
                "an operator writes the rows that were sent".to_owned()
            }
            Self::Import { step: Step::Abandon, .. } => {
                "an operator drops the rows that were sent".to_owned()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hex::to_hex;

    /// Logs contain these bytes. Never change them.
    #[test]
    fn edits_keep_their_bytes() {
        let part = Part {
            table: "t".into(),
            columns: vec!["c".into()],
            origin: "o".into(),
            counter: Some(2),
            relinks: true,
        };
        let merge = Some(Merge { taken: Taken::Overwrite, fires_triggers: false });
        let import = |step| Edit::Import { id: 3, number: 4, step };
        let workflow = |action| Edit::Workflow { id: "w".into(), action };
        for (edit, bytes) in [
            (Edit::Sql { script: "s".into(), is_dry: true }, "0000017301"),
            (
                import(Step::Begin(Plan { parts: vec![part], merge })),
                "0001060400010174010163016f010401010100",
            ),
            (import(Step::Piece("p".into())), "00010604010170"),
            (import(Step::Rows { part: 5, rows: "r".into() }), "0001060402050172"),
            (import(Step::Finish), "0001060403"),
            (import(Step::Abandon), "0001060404"),
            (Edit::Purge { rest: Some((1, 2)) }, "0002010204"),
            (workflow(Action::Retry), "0003017700"),
            (workflow(Action::Cancel), "0003017701"),
            (workflow(Action::Park), "0003017702"),
            (workflow(Action::Drop), "0003017703"),
            (workflow(Action::Send("n".into(), "1".into())), "0003017704016e0131"),
            (Edit::Timer { id: "t".into(), fires: true }, "0004017401"),
            (workflow(Action::Delete), "0003017705"),
            (Edit::Pause { function: Some("f".into()), user: "u".into() }, "00050101660175"),
            (Edit::Resume { function: None, user: "u".into(), since_ms: 7 }, "000600017507"),
            (Edit::Many { action: Bulk::FreeKeys, ids: vec!["i".into()] }, "000705010169"),
            (Edit::PauseVersion { version: "v".into(), is_paused: true }, "0008017601"),
        ] {
            let is_of_pauses = matches!(edit, Edit::Pause { .. } | Edit::Resume { .. });
            assert_eq!(Edit::of_pauses(&edit.encode()).is_some(), is_of_pauses);
            assert_eq!(to_hex(&edit.encode()), bytes);
            assert_eq!(Edit::decode(&edit.encode()), Some(edit));
        }
        assert_eq!(Edit::decode(b"{}"), None);
    }
}
