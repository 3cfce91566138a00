//! Compares the checksums of the copies, which greetings carry.
//!
//! Each node judges only itself. If a majority of the voters has another checksum, its state
//! machine gets nothing more. It hands over, and starts over as a new node once the others are a
//! majority without it. Until then, and if it stays out, it still votes and stores entries.
//!
//! A program without versions is only reported: its copies also differ during a rolling upgrade.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use protocol::client::health::Comparison;
use protocol::machine::failure::name_entries;

use super::DigestEntries;
use super::condition::name;
use crate::command::Kind;
use crate::consensus::{Index, Membership, NodeId, Proposal, ProposalId, Status, Term};
use crate::membership::start_over::Differences;
use crate::membership::starts::Proof;
use crate::pipeline::digest_commits::Findings;

/// A copy that differs again within this time is not rebuilt. Warnings stay for as long.
pub(super) const HOUR_MS: u64 = 3_600_000;

const NO_MAJORITY: &str = "no majority agrees, so none is rebuilt";
const NO_VERSIONS: &str = "this one is outvoted. It is not rebuilt, because the program has no \
                           versions, and may be in a rolling upgrade";

/// What the first stage knows about the copies.
#[derive(Debug, Default)]
pub(super) struct Copies {
    peers: BTreeMap<NodeId, Findings>,
    /// The last comparison that this node has proposed, and the newest one that was committed then.
    pub(super) proposed: Option<(ProposalId, Term, Index)>,
    /// The last entry at which this copy was that of a majority.
    agreed: Index,
    /// A later entry at which copies differed, and why this one is not rebuilt.
    split: Option<(Index, &'static str)>,
    /// Why this node was last rebuilt, and until when that counts, in running time.
    rebuilt: Option<(String, u64)>,
    /// What this node has found, once it differs.
    difference: Option<String>,
    stays_out: bool,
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

impl Copies {
    pub(super) fn note_peer(&mut self, peer: NodeId, theirs: Findings, members: &Membership) {
        self.peers.insert(peer, theirs);
        self.peers.retain(|node, _| members.contains(*node));
    }
}

impl DigestEntries {
    /// Sets what the data directory remembers. After a restart, a node no longer stays out.
    pub(crate) fn with_differences(mut self, Differences { present, last }: Differences) -> Self {
        let left_ms = |age_ms| HOUR_MS.saturating_sub(age_ms);
        self.copies.rebuilt = last.map(|(text, age_ms)| (text, left_ms(age_ms)));
        if let Some(text) = present {
            self.set_difference(text, false);
        }
        self
    }

    pub(super) fn differs(&self) -> bool {
        self.copies.difference.is_some()
    }

    /// Returns the entry that compares the copies, if this node leads and a member wants one.
    pub(super) fn propose_comparison(&mut self, status: &Status) -> Option<Proposal> {
        let (newest, own) = (self.commits.checksums.newest, self.commits.findings());
        let peers = || self.copies.peers.iter().filter(|(peer, _)| self.answers(**peer));
        let is_due = own.is_due && (peers().count() > 0 || self.commits.checksums.is_urgent)
            || peers().any(|(_, theirs)| theirs.is_due && theirs.seen >= newest);
        let is_proposed = |(_, term, before)| (term, before) == (status.term, newest);
        let machine = self.commits.cluster_machine();
        if !is_due
            || own.is_busy
            || !self.commits.may_compare()
            || machine.is_empty()
            || self.draining
            || !self.leads_and_is_current(status)
            || self.copies.proposed.is_some_and(is_proposed)
        {
            return None;
        }
        let record = self.stamped(Kind::Machine, Bytes::copy_from_slice(machine.as_bytes()));
        let proposal = self.proposal(&record.into_comparison());
        self.copies.proposed = Some((proposal.id, status.term, newest));
        Some(proposal)
    }

    pub(super) fn judge_copy(&mut self, status: &Status) {
        let has_versions = self.programs.own.is_some() && self.commits.newest_switch().is_some();
        for (index, own) in self.commits.findings().checksums {
            if index <= self.copies.agreed || self.differs() {
                continue;
            }
            let checksums = self.checksums_at(index, status);
            match majority(&checksums, &status.membership) {
                Some(sum) if sum == own => (self.copies.agreed, self.copies.split) = (index, None),
                Some(_) if !has_versions => self.copies.split = Some((index, NO_VERSIONS)),
                Some(_) => self.set_difference(self.difference(index), self.rebuilt().is_some()),
                None if self.is_complete(index) && checksums.values().any(|sum| *sum != own) => {
                    self.copies.split = Some((index, NO_MAJORITY));
                }
                None => {}
            }
        }
        // After an upgrade, the cause may be gone.
        let is_upgraded = self.commits.newest_switch().is_some_and(|newest| {
            self.commits.versions().needed.is_some_and(|needed| needed != newest.version)
        });
        let is_sound = |node| self.copies.peers.get(&node).is_none_or(|theirs| !theirs.differs);
        let helps = |node| node != status.id && self.answers(node) && is_sound(node);
        if !status.leader.is_some_and(helps) || !status.membership.is_quorum(helps) {
            return;
        }
        if !self.differs() && self.commits.is_beyond_repair() {
            let text = "the copy of this node has applied an entry that the others have not";
            self.set_difference(text.to_owned(), false);
        }
        let stays_out = self.copies.stays_out && self.rebuilt().is_some() && !is_upgraded;
        if self.differs() && !stays_out {
            self.starts.refuse(Proof::Differs);
        }
    }

    fn difference(&self, index: Index) -> String {
        let (first, last) = (self.copies.agreed.next(), self.commits.applied().max(index));
        format!(
            "the copy of this node differed from the majority at entry {index}. If it has led, its \
             answers to {} may be wrong. Usual causes: the clock, or a query that changes the state \
             (docs/repairs.md)",
            name_entries(&(first.0..=last.0))
        )
    }

    fn set_difference(&mut self, text: String, stays_out: bool) {
        let next = if stays_out {
            "It is the second time within an hour, so it stays out for the rest of that hour, and \
             only votes. Correct the program and upgrade, or restart this node"
        } else {
            "It is rebuilt when the other nodes are a majority without it"
        };
        self.commits.checksums.difference = Some(Arc::from(format!("{text}. {next}")));
        (self.copies.difference, self.copies.stays_out) = (Some(text), stays_out);
    }

    fn rebuilt(&self) -> Option<&str> {
        let (text, until_ms) = self.copies.rebuilt.as_ref()?;
        (self.running_ms() < *until_ms).then_some(text)
    }

    fn checksums_at(&self, index: Index, status: &Status) -> BTreeMap<NodeId, u64> {
        let own = self.commits.findings();
        let all = self.copies.peers.iter().chain([(&status.id, &own)]);
        all.filter_map(|(node, findings)| {
            let (_, sum) = findings.checksums.iter().find(|(at, _)| *at == index)?;
            Some((*node, *sum))
        })
        .collect()
    }

    /// Whether no node that answers will tell another checksum for this entry.
    fn is_complete(&self, index: Index) -> bool {
        let own = self.commits.findings();
        let peers = self.copies.peers.iter().filter(|(peer, _)| self.answers(**peer));
        peers.map(|(_, theirs)| theirs).chain([&own]).all(|it| {
            it.seen >= index && !it.is_busy || it.checksums.iter().any(|(at, _)| *at >= index)
        })
    }

    /// Returns the newest comparison, and whether it is complete. `asks`: for another one.
    pub(super) fn comparison(&mut self, asks: bool) -> (Comparison, bool) {
        self.commits.checksums.is_urgent |= asks;
        let (status, index) = (self.raft().status(), self.commits.checksums.newest);
        let (checksums, nodes) =
            (self.checksums_at(index, &status), status.membership.nodes.keys());
        let mut copies: Vec<_> =
            nodes.map(|node| (name(&status, *node), checksums.get(node).copied())).collect();
        copies.sort();
        let majority = majority(&checksums, &status.membership);
        let problem = self.commits.checksums.problem.clone();
        (Comparison { index: index.0, copies, majority, problem }, self.is_complete(index))
    }

    pub(super) fn verdicts(&self, status: &Status) -> Verdicts {
        let Copies { agreed, split, difference, .. } = &self.copies;
        let checksums = self.checksums_at(*agreed, status);
        let is_outvoted = checksums.values().min() != checksums.values().max();
        Verdicts {
            difference: difference.clone(),
            rebuilt: self.rebuilt().map(|text| format!("{text}. It was rebuilt")),
            split: split.map(|(index, why)| {
                format!(
                    "the copies differ at entry {index}, and {why}. Answers may depend on which \
                     node leads. Correct the program (`outrigger check` helps), and then choose a \
                     copy: see docs/repairs.md"
                )
            }),
            outvoted_at: is_outvoted.then_some(*agreed),
        }
    }
}

fn majority(checksums: &BTreeMap<NodeId, u64>, membership: &Membership) -> Option<u64> {
    let is_shared = |sum: &u64| membership.is_quorum(|node| checksums.get(&node) == Some(sum));
    checksums.values().copied().find(is_shared)
}
