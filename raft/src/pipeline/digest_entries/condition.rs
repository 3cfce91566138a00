//! Whether a write through this node can be committed, and if not, why.

use std::time::Duration;

use protocol::client::effects::EffectsStatus;
use protocol::level::{Level, LevelStatus};
use protocol::machine::versions::{ProgramStatus, Stage};
use serde::{Deserialize, Serialize};

use super::{DigestEntries, Verdicts, role_name};
use crate::consensus::{Index, NodeId, RoleName, Status};
use crate::membership::starts::Proof;
use crate::pipeline::clock::TOLERANCE_MS;
use crate::pipeline::levels::{HOLDS, Raise};

/// After this time without progress or answer, a node counts as failed.
const STALL_MS: u64 = 1_000;

/// Whether the cluster commits, and which voters do not help.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Majority {
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// Whether the leader reaches no majority, or has committed none of its waiting entries for a
    /// second.
    pub is_stalled: bool,
    /// Whether the leader has not applied an entry within the request timeout after its commit.
    pub is_behind: bool,
    /// Voters that do not store new entries.
    pub missing: Vec<NodeId>,
}

impl Majority {
    /// Whether new entries are committed.
    pub fn commits(&self) -> bool {
        self.leader.is_some() && !self.is_stalled
    }
}

/// What the first stage knows about the health of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// Why no write through this node can be committed now.
    pub failure: Option<String>,
    /// [`Majority::is_behind`].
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
    #[doc(hidden)]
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
    pub fn program_warning(&self) -> Option<String> {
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
    pub fn clock_warnings(&self) -> Vec<String> {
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

/// Progress of the log. A voter whose disk hangs still answers, so answers are not enough.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// The commit index, and when it last advanced or had nothing to wait for.
    committed: (Index, u64),
    /// The end of the log at the last two half periods of [`STALL_MS`], the older first.
    ends: [Index; 2],
    ends_at_ms: u64,
    /// The commit index at each tenth of the request timeout. The first is a whole timeout old.
    commits: [Index; 11],
    commits_at_ms: u64,
    /// From the last greeting of a leader.
    pub(super) of_leader: Majority,
}

impl Pace {
    pub(super) fn forget_leader(&mut self) {
        self.of_leader = Majority::default();
    }

    pub(super) fn observe(&mut self, status: &Status, now_ms: u64, request_timeout_ms: u64) {
        let waits = status.role == RoleName::Leader && status.commit_index < status.last.index;
        if !waits || status.commit_index > self.committed.0 {
            self.committed = (status.commit_index, now_ms);
        }
        if now_ms >= self.ends_at_ms + STALL_MS / 2 {
            (self.ends, self.ends_at_ms) = ([self.ends[1], status.last.index], now_ms);
        }
        if now_ms >= self.commits_at_ms + request_timeout_ms / 10 {
            self.commits.rotate_left(1);
            (self.commits[10], self.commits_at_ms) = (status.commit_index, now_ms);
        }
    }
}

impl DigestEntries {
    /// The leader knows which voters store entries. Other nodes repeat what it has told them.
    /// Without its word, they count who greets.
    pub(super) fn majority(&self, status: &Status) -> Majority {
        let (now_ms, is_refused) = (self.running_ms(), self.starts.refusal().is_some());
        let leader = status.leader.filter(|_| !is_refused);
        if leader.is_some() && leader == self.pace.of_leader.leader {
            return self.pace.of_leader.clone();
        }
        let works = |voter: NodeId| match status.peers.iter().find(|(peer, _)| *peer == voter) {
            Some((_, peer)) => {
                self.answers(voter)
                    && peer.silent_ticks < self.autopilot.silent_ticks()
                    && peer.match_index >= self.pace.ends[0].min(status.last.index)
            }
            None if voter == status.id => !is_refused,
            None => self.answers(voter),
        };
        let voters = status.membership.voters.union(&status.membership.outgoing).copied();
        let (committed, since_ms) = self.pace.committed;
        // With long election timeouts, a leader without a majority is slow to resign.
        let is_cut_off = leader == Some(status.id)
            && !status.membership.is_quorum(|voter| voter == status.id || self.answers(voter));
        Majority {
            leader,
            is_stalled: is_cut_off
                || committed == status.commit_index && now_ms >= since_ms + STALL_MS,
            is_behind: leader == Some(status.id) && self.commits.applied() < self.pace.commits[0],
            missing: voters.filter(|voter| !works(*voter)).collect(),
        }
    }

    pub(super) fn answers(&self, peer: NodeId) -> bool {
        let answered = self.starts.answered_at_ms(peer);
        answered.is_some_and(|at_ms| self.running_ms() < at_ms + STALL_MS * 3 / 2)
    }

    pub(super) fn condition(&self) -> Condition {
        let status = self.raft().status();
        let majority = self.majority(&status);
        let voters = status.membership.voters.iter();
        let clocks = self.clock.offsets_ms().map(|(node, ms)| (node, name(&status, node), ms));
        let mut missing: Vec<_> = majority.missing.iter().map(|id| name(&status, *id)).collect();
        missing.sort();
        let mut waits = if let Some(Raise::WaitsFor(waits)) = self.next_level(&status) {
            waits
        } else {
            Vec::new()
        };
        waits.retain(|(_, known)| *known != HOLDS);
        let holders = self.commits.levels.holders(status.id, &status.membership);
        waits.extend(holders.into_iter().map(|node| (node, HOLDS)));
        Condition {
            level: self.commits.levels.status(),
            level_waits_for: waits.iter().map(|(id, known)| (name(&status, *id), *known)).collect(),
            halt: self.commits.levels.halt(),
            program: self.program_status(&status),
            copies: self.verdicts(&status),
            skipped: self.skipped(),
            effects: self.effects_status(),
            wake_at_ms: self.wake_at_ms(),
            no_room: self.room.refusal.clone(),
            failure: self.failure(&status, &majority, &missing.join(", ")),
            is_leader_behind: majority.is_behind,
            refusal: self.starts.refusal(),
            may_start_over: self.may_start_over,
            working_voters: voters.filter(|voter| !majority.missing.contains(voter)).count(),
            missing,
            clocks_agree: self.clock.is_agreed(),
            clocks: clocks.collect(),
            time_set_back_at: self.clock.set_back_at(),
        }
    }

    fn failure(&self, status: &Status, majority: &Majority, missing: &str) -> Option<String> {
        if let Some(proof) = self.starts.refusal() {
            return Some(format!("refused: {proof}. {}", way_out(status, majority)));
        }
        let are_enough = status.membership.is_quorum(|voter| !majority.missing.contains(&voter));
        Some(match majority.leader {
            _ if self.draining => "this node is stopping".to_owned(),
            None if status.membership.voters.is_empty() => "this node is no member yet".to_owned(),
            _ if !majority.commits() && !are_enough => {
                format!("no majority of the voters can commit; missing: {missing}")
            }
            None => "no leader is elected".to_owned(),
            Some(leader) if majority.is_stalled => {
                format!("the leader {} cannot commit its entries", name(status, leader))
            }
            Some(leader) if leader != status.id && !self.answers(leader) => {
                format!("the leader {} does not answer this node", name(status, leader))
            }
            Some(_) => return None,
        })
    }
}

/// Says what a refused node waits for.
fn way_out(status: &Status, majority: &Majority) -> String {
    let others = majority.missing.iter().filter(|voter| **voter != status.id);
    let others: Vec<_> = others.map(|voter| name(status, *voter)).collect();
    let waits = if others.is_empty() { "a leader".to_owned() } else { others.join(", ") };
    format!(
        "It starts over as a new node when the cluster has a majority without it; waiting for \
         {waits}. If most voters are refused or lost, waiting does not help: begin a new cluster \
         with --load and the directory of a node that is not refused"
    )
}

pub(super) fn name(status: &Status, node: NodeId) -> String {
    let known = status.membership.nodes.get(&node).filter(|info| !info.name.is_empty());
    known.map_or_else(|| node.to_string(), |info| info.name.clone())
}
