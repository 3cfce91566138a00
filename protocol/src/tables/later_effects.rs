//! The effects that an archive shows after the moment of a restore. Their receivers remember them, so the restored cluster must, too.

use serde::{Deserialize, Serialize};

/// Has a row for each. Its column `source` is the id of the cluster whose archive has shown it.
pub const TABLE: &str = "outrigger_later_effects";
/// Release 0.1.22 has kept them in this file, as a line of JSON each: in an unpacked archive, and then beside the log of the node that has loaded it.
pub const FILE: &str = "effects-after-restore.jsonl";

/// An effect that the old cluster has planned or ended after the moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LaterEffect {
    /// As its receiver has got it.
    pub id: String,
    /// `None` if it was planned before the archive begins.
    pub name: Option<String>,
    /// The same holds for these.
    pub args: Option<String>,
    /// How far it has come.
    pub state: State,
    /// Of its end, or else of the entry that has planned it.
    pub time_ms: u64,
    /// Its result, or why it was given up.
    pub outcome: Option<String>,
}

/// How far an effect has come in the old cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// It has happened.
    Done,
    /// It was given up, cancelled or dropped.
    GivenUp,
    /// The archive has no end of it, but an attempt may have reached its receiver.
    #[default]
    Open,
}

impl State {
    /// Returns it for people.
    pub fn words(self) -> &'static str {
        ["done", "given up", "perhaps begun"][self as usize]
    }
}

/// Returns how many effects of each name are in each state, such as `charge: 3 done, 1 given up; mail: 2 done`.
pub fn summary(all: &[LaterEffect]) -> String {
    let mut counts = std::collections::BTreeMap::<_, [u64; 3]>::new();
    for it in all {
        let name = it.name.as_deref().unwrap_or("(planned before the archive)");
        counts.entry(name).or_default()[it.state as usize] += 1;
    }
    let line = |(name, counts): (&str, [u64; 3])| {
        let states = counts.into_iter().zip([State::Done, State::GivenUp, State::Open]);
        let states =
            states.filter(|it| it.0 > 0).map(|(count, it)| format!("{count} {}", it.words()));
        format!("{name}: {}", states.collect::<Vec<_>>().join(", "))
    };
    counts.into_iter().map(line).collect::<Vec<_>>().join("; ")
}
