//! What the controllers tell operators.

use std::time::Duration;

use protocol::client::effects::EffectsStatus;
use protocol::level::{Level, LevelStatus};
use protocol::machine::versions::{ProgramStatus, Stage};

use super::clock::TOLERANCE_MS;
use super::level::HOLDS;
use super::view::name;
use crate::consensus::{Index, NodeId, RoleName, Status};
use crate::membership::starts::Proof;

/// What the first stage knows about the health of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// Why no write through this node can be committed now.
    pub failure: Option<String>,
    /// [`Majority::is_behind`](super::Majority::is_behind).
    pub is_leader_behind: bool,
    /// Why this node must not vote or lead.
    pub refusal: Option<Proof>,
    /// Whether this node is refused, and the cluster commits without it.
    pub may_start_over: bool,
    /// Number of voters that can store new entries.
    pub working_voters: usize,
    /// Names of the other voters.
    pub missing: Vec<String>,
    /// Whether the clocks of a majority of the voters agree.
    pub clocks_agree: bool,
    /// Id and name of each node, and how far its clock is ahead of the cluster's time, in ms.
    pub clocks: Vec<(NodeId, String, i64)>,
    /// The last entry that has set the cluster's time back.
    pub time_set_back_at: Option<Index>,
    /// The cluster's level, and the highest one that this node knows.
    pub level: LevelStatus,
    /// On the leader: the members that hold back the next level, with the level that each reports.
    /// On all nodes: those on which an operator holds the level. They report level 0.
    pub level_waits_for: Vec<(String, Option<Level>)>,
    /// A sentence for each peer whose release or hold keeps it below the floor.
    pub excluded: Vec<String>,
    /// Why this node applies nothing until it is upgraded.
    pub halt: Option<String>,
    /// The versions of the program.
    pub program: ProgramStatus,
    /// What the comparisons of the copies have found.
    pub copies: Verdicts,
    /// A sentence about the last command that was skipped after an exception.
    pub skipped: Option<String>,
    /// What the leader says about timers and effects.
    pub effects: Option<EffectsStatus>,
    /// On the leader: when the next timer is due, in the cluster's time.
    pub wake_at_ms: Option<u64>,
    /// What an operator must do, if the tables of this node have run without the edition.
    pub not_admitted: Option<String>,
    /// Why commands that need room are refused.
    pub no_room: Option<String>,
}

impl Condition {
    /// Name of the role, for operators and clients.
    pub fn role(&self, status: &Status) -> &'static str {
        if self.refusal.is_some() { "refused" } else { role_name(status) }
    }

    /// Returns the names of the nodes on which an operator holds the level.
    pub(crate) fn holders(&self) -> impl Iterator<Item = &str> {
        self.level_waits_for.iter().filter(|(_, known)| *known == HOLDS).map(|(name, _)| &**name)
    }

    /// Returns the other members that hold back the next level.
    pub(crate) fn not_upgraded(&self) -> impl Iterator<Item = &(String, Option<Level>)> {
        self.level_waits_for.iter().filter(|(_, known)| *known != HOLDS)
    }

    /// Returns who holds the level and who does not, and how to let go.
    pub fn hold_warning(&self, status: &Status) -> Option<String> {
        let mut holders: Vec<_> = self.holders().collect();
        holders.first()?;
        let mut others: Vec<_> =
            status.membership.nodes.keys().map(|id| name(status, *id)).collect();
        holders.sort_unstable();
        others.sort();
        // Two members can have the same name.
        for holder in &holders {
            others.iter().position(|other| other == holder).map(|at| others.remove(at));
        }
        let (level, holders) = (self.level.cluster, holders.join(", "));
        let held = format!(
            "level {level} is held by {holders}. To let go, run `outrigger level release` there"
        );
        if others.is_empty() {
            return Some(held);
        }
        Some(format!(
            "{held}. No hold is known of {}: the level can rise if the nodes that hold it are down, \
             cut off or replaced",
            others.join(", ")
        ))
    }

    /// Returns a sentence with the members that do not know the next level.
    pub fn level_warning(&self) -> Option<String> {
        let members = self.not_upgraded().map(|(name, known)| match known {
            Some(known) => format!("{name} (knows {known}: upgrade it)"),
            None => format!("{name} (reports no level: check that it runs)"),
        });
        let members = members.reduce(|all, next| format!("{all}, {next}"))?;
        Some(format!("the cluster stays at level {} because of {members}", self.level.cluster))
    }

    /// Returns a sentence about files of the program that the cluster does not run.
    pub(crate) fn program_warning(&self) -> Option<String> {
        let ProgramStatus { cluster, offer, stage, .. } = &self.program;
        let (ready, missing) = match stage {
            Stage::Refused(reason) => {
                return Some(format!("the program's files are not used: {reason}"));
            }
            Stage::Waits { ready, missing } if !missing.is_empty() => (ready, missing),
            Stage::Waits { .. } | Stage::Unversioned | Stage::Trying | Stage::Current => {
                return None;
            }
        };
        let meanwhile = cluster.map_or_else(
            || "Until all have the same files, a changed program runs old commands".to_owned(),
            |version| format!("The cluster runs version {version}"),
        );
        Some(format!(
            "{ready} of {} voters have version {} of the program; missing: {}. {meanwhile}",
            ready + missing.len(),
            offer.as_ref()?.version,
            missing.join(", ")
        ))
    }

    /// Returns a sentence for each wrong clock.
    pub(crate) fn clock_warnings(&self) -> Vec<String> {
        let wrong = self.clocks.iter().filter(|(.., ms)| ms.unsigned_abs() > TOLERANCE_MS);
        let mut warnings: Vec<String> = wrong
            .map(|(_, name, offset_ms)| {
                let seconds = Duration::from_millis(offset_ms.unsigned_abs()).as_secs_f64();
                let side = if *offset_ms > 0 { "ahead of" } else { "behind" };
                format!("the clock of {name} is {seconds:.0} s {side} the cluster's time")
            })
            .collect();
        if !self.clocks_agree && !warnings.is_empty() {
            if self.failure.is_some() {
                // Without a majority of nodes, there is no time to compare with.
                return Vec::new();
            }
            let steady = "no majority of the voters' clocks agrees within 1 s; the cluster's time \
                          continues on the leader's monotonic clock";
            warnings.push(steady.to_owned());
        }
        warnings
    }
}

/// The result of the comparisons, as sentences for operators.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdicts {
    /// The copy of this node differs.
    pub difference: Option<String>,
    /// It has differed, and was rebuilt within the last hour.
    pub rebuilt: Option<String>,
    /// The copies differ, and nothing is done about it.
    pub split: Option<String>,
    /// The last entry at which this copy had a majority, if another one differed there.
    pub outvoted_at: Option<Index>,
}

/// Name of the role, for operators and clients.
pub fn role_name(status: &Status) -> &'static str {
    match status.role {
        RoleName::Leader => "leader",
        RoleName::Candidate => "candidate",
        RoleName::PreCandidate => "pre-candidate",
        RoleName::Follower if status.membership.learners.contains(&status.id) => "learner",
        RoleName::Follower => "follower",
    }
}
