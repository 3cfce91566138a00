//! What the page and `top` show. It travels as JSON, so each release reads the fields that it knows.
//!
//! A node describes itself with the same type as the cluster. [`Overview::merge`] joins the two.

use serde::{Deserialize, Serialize};

use super::backups::Backups;
use super::effects::EffectsAnswer;
use crate::compat::Role;

/// Number of seconds in [`Overview::seconds`].
pub const SECONDS: usize = 60;
/// Most applied commands in an overview. It has as many others, and as many lines of the log.
pub const MAX_ROWS: usize = 100;

/// One node, or all.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Overview {
    /// Name of the node that was asked.
    pub asked: String,
    /// Its wall clock, in milliseconds since 1970.
    pub now_ms: u64,
    /// The worst that can be said of the cluster.
    pub verdict: Verdict,
    /// The verdict in a sentence.
    pub headline: String,
    /// The members, by name.
    pub nodes: Vec<NodeRow>,
    /// The newest commands first.
    pub commands: Vec<CommandRow>,
    /// The last whole seconds, the oldest first.
    pub seconds: Vec<Second>,
    /// The newest lines of `raft` first.
    pub log: Vec<LogLine>,
    /// The state machine, as the leader sees it.
    pub machine: Machine,
    /// What is known about backups.
    pub backups: Backups,
}

/// Whether somebody must act.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Nothing is wrong.
    Well,
    /// Writes work, but something is wrong.
    Attention,
    /// Writes fail.
    #[default]
    Failing,
}

/// A member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeRow {
    /// Its name.
    pub name: String,
    /// As in its status, or `unreachable`.
    pub role: String,
    /// Its term.
    pub term: u64,
    /// Its release.
    pub version: String,
    /// The version of the program that it runs.
    pub program: Option<String>,
    /// `host:port` of its HTTP port.
    pub http_address: String,
    /// Highest committed index that it knows.
    pub commit_index: u64,
    /// Highest index that it has applied.
    pub applied_index: u64,
    /// Committed entries of the cluster that it has not applied. `None` if it is unreachable.
    pub lag: Option<u64>,
    /// Free space for its data.
    pub disk_free_bytes: Option<u64>,
    /// Why writes through it fail.
    pub failure: Option<String>,
    /// What else is wrong.
    pub warnings: Vec<String>,
}

/// A command of a client, at the node that the client has asked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CommandRow {
    /// When it ended, in milliseconds since 1970.
    pub at_ms: u64,
    /// Name of the node.
    pub node: String,
    /// The address of the client, or its protocol.
    pub client: String,
    /// Its entry, if it has got one.
    pub index: Option<u64>,
    /// The beginning of the command.
    pub command: String,
    /// `applied`, `refused`, `committed` or `unknown`.
    pub outcome: String,
    /// The beginning of the result, or the reason.
    pub answer: String,
    /// Time until the answer.
    pub took_us: u64,
}

/// The commands that have ended in one second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Second {
    /// Number of applied ones.
    pub writes: u64,
    /// Number of the others.
    pub failures: u64,
    /// Sum of the times of all.
    pub total_us: u64,
    /// Time of the slowest.
    pub max_us: u64,
}

impl Second {
    /// Adds other commands of the same second.
    pub fn add(&mut self, other: Self) {
        self.writes = self.writes.saturating_add(other.writes);
        self.failures = self.failures.saturating_add(other.failures);
        self.total_us = self.total_us.saturating_add(other.total_us);
        self.max_us = self.max_us.max(other.max_us);
    }

    /// Mean time of a command.
    pub fn mean_us(&self) -> u64 {
        self.total_us / self.writes.saturating_add(self.failures).max(1)
    }
}

/// A line of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogLine {
    /// Its time, in milliseconds since 1970.
    pub at_ms: u64,
    /// Name of the node.
    pub node: String,
    /// `INFO`, `WARN` or `ERROR`.
    pub level: String,
    /// The event, then its fields.
    pub text: String,
}

/// The state machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Machine {
    /// Its type, such as `kv`.
    pub kind: String,
    /// `attached`, or why it gets no entries.
    pub state: String,
    /// The cluster's version of the program.
    pub version: Option<String>,
    /// Time and text of its last failure on any node.
    pub last_error: Option<(u64, String)>,
    /// When the next timer is due, in the cluster's time.
    pub next_timer_ms: Option<u64>,
    /// The effects that wait.
    pub effects: Option<EffectsAnswer>,
    /// The size of the key-value store, once it is counted.
    pub size: Option<StoreSize>,
    /// The limit for [`StoreSize::bytes`].
    pub quota_bytes: Option<u64>,
}

/// What the key-value store contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoreSize {
    /// Number of keys.
    pub keys: u64,
    /// Size of all keys and values.
    pub bytes: u64,
}

impl Overview {
    /// Joins what this node says about itself with what the others say. `silent` are the members
    /// that have not answered.
    #[must_use]
    pub fn merge(mut self, others: Vec<Self>, silent: Vec<NodeRow>) -> Self {
        let lead = |nodes: &[NodeRow]| leader(nodes).map(|leader| leader.term);
        for mut other in others {
            if lead(&other.nodes) > lead(&self.nodes) {
                std::mem::swap(&mut self.machine, &mut other.machine);
            }
            self.machine.last_error = self.machine.last_error.take().max(other.machine.last_error);
            self.machine.size = self.machine.size.or(other.machine.size);
            self.backups.merge(other.backups);
            self.nodes.extend(other.nodes);
            self.commands.extend(other.commands);
            self.log.extend(other.log);
            self.seconds.iter_mut().zip(other.seconds).for_each(|(sum, more)| sum.add(more));
        }
        let committed = self.nodes.iter().map(|node| node.commit_index).max().unwrap_or_default();
        for node in &mut self.nodes {
            node.lag = Some(committed.saturating_sub(node.applied_index));
        }
        self.nodes.extend(silent);
        self.nodes.sort_by(|a, b| a.name.cmp(&b.name));
        (self.verdict, self.headline) = judge(&self.nodes, &self.asked);

        self.commands.sort_by_key(|row| std::cmp::Reverse((row.at_ms, row.index)));
        let mut counts = [0, 0];
        self.commands.retain(|row| {
            let count = &mut counts[usize::from(row.is_applied())];
            *count += 1;
            *count <= MAX_ROWS
        });
        self.log.sort_by_key(|line| std::cmp::Reverse(line.at_ms));
        self.log.truncate(MAX_ROWS);
        self
    }
}

fn leader(nodes: &[NodeRow]) -> Option<&NodeRow> {
    nodes.iter().filter(|node| Role::of(&node.role) == Role::Leader).max_by_key(|node| node.term)
}

fn judge(nodes: &[NodeRow], asked: &str) -> (Verdict, String) {
    let own = nodes.iter().find(|node| node.name == asked);
    let leader = match (leader(nodes), own.and_then(|own| own.failure.as_ref())) {
        (Some(NodeRow { failure: Some(failure), .. }), _) | (None, Some(failure)) => {
            return (Verdict::Failing, format!("Writes fail: {failure}"));
        }
        (None, None) => return (Verdict::Failing, "The leader does not answer".to_owned()),
        (Some(leader), _) => &leader.name,
    };
    let unwell = nodes.iter().filter(|node| node.failure.is_some() || !node.warnings.is_empty());
    match unwell.map(|node| &*node.name).collect::<Vec<_>>().join(", ") {
        names if names.is_empty() => (Verdict::Well, format!("Writes work. {leader} leads")),
        names => (Verdict::Attention, format!("Writes work. {leader} leads. Look at {names}")),
    }
}

/// Returns a size for people, such as `1.5 MiB`.
pub fn size_text(bytes: u64) -> String {
    let power = (bytes.max(1).ilog2() / 10).min(4);
    let (unit, tenths) = (power as usize, (u128::from(bytes) * 10) >> (10 * power));
    match ["bytes", "KiB", "MiB", "GiB", "TiB"][unit] {
        "bytes" => format!("{bytes} bytes"),
        unit => format!("{}.{} {unit}", tenths / 10, tenths % 10),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str, role: &str, term: u64, failure: Option<&str>) -> Overview {
        let (name, role, failure) = (name.to_owned(), role.to_owned(), failure.map(str::to_owned));
        let machine = Machine { state: name.clone(), ..Machine::default() };
        let row = NodeRow { name: name.clone(), role, term, failure, ..NodeRow::default() };
        Overview { asked: name, nodes: vec![row], machine, ..Overview::default() }
    }

    #[test]
    fn verdict_is_well_only_if_every_node_is() {
        let (follower, leader) = (node("a", "follower", 2, None), node("b", "leader", 2, None));
        let deposed = node("c", "leader", 1, Some("no majority"));
        let gone = node("c", "unreachable", 0, Some("refused")).nodes;
        for (others, silent, verdict, headline) in [
            (vec![leader.clone()], vec![], Verdict::Well, "Writes work. b leads"),
            (vec![deposed.clone(), leader.clone()], vec![], Verdict::Attention, "Look at c"),
            (vec![leader], gone.clone(), Verdict::Attention, "Look at c"),
            (vec![deposed], vec![], Verdict::Failing, "Writes fail: no majority"),
            (vec![], gone, Verdict::Failing, "The leader does not answer"),
        ] {
            let all = follower.clone().merge(others, silent);
            assert!(all.verdict == verdict && all.headline.ends_with(headline), "{all:?}");
            assert_eq!(all.machine.state == "b", verdict != Verdict::Failing);
        }
    }

    #[test]
    fn refusal_stays_among_many_newer_commands() {
        let row =
            |at_ms, outcome: &str| CommandRow { at_ms, outcome: outcome.into(), ..<_>::default() };
        let applied = (2..200).map(|at_ms| row(at_ms, "applied")).collect();
        let own = Overview { commands: vec![row(1, "refused")], ..Overview::default() };
        let all = own.merge(vec![Overview { commands: applied, ..Overview::default() }], vec![]);
        assert_eq!(
            (all.commands[0].at_ms, &all.commands[MAX_ROWS..]),
            (199, &[row(1, "refused")][..])
        );
    }

    #[test]
    fn sizes_have_a_unit() {
        let texts = [0, 1023, 1536, 5 << 30, u64::MAX].map(size_text);
        assert_eq!(texts, ["0 bytes", "1023 bytes", "1.5 KiB", "5.0 GiB", "16777215.9 TiB"]);
    }
}
