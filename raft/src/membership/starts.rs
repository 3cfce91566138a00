//! Finds out whether this node runs on an old copy of its directory, or runs twice. No I/O.
//!
//! Each start of `raft` draws a random number. A directory remembers its own starts, and the newest
//! start of each other node. In each greeting, a node tells its peer what it knows about that peer.
//! The peer compares this with its directory, and refuses *itself* on a [`Proof`]. Its own state is
//! always newer than what others have heard of it, so a late message cannot accuse a healthy node.
//!
//! A connection carries votes and entries only after both nodes have passed this check. A node
//! accepts one start of each peer at a time.
//!
//! The starts are not in the log: a node votes before any leader could record its start, and after
//! a power cut no node knows yet what is committed. So no single order decides between two copies
//! that start at the same moment. Both can be refused, and both then start over.

pub(crate) mod file;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::consensus::{LogId, Membership, NodeId, Term};

/// Number of its own starts that a directory remembers. An older start proves nothing.
const MAX_OWN_STARTS: usize = 1024;
/// Above this number of known nodes, those outside the configuration are forgotten.
const MAX_NODES: usize = 1024;
/// A connected process that was silent for this long can be replaced by a newer start.
const SILENCE_MS: u64 = 2_000;
/// This many greetings of a process prove that it was alive after the first of them was awaited. A
/// dead process leaves at most one greeting in each of its two connections.
const GREETINGS_OF_THE_LIVING: u8 = 4;

/// One start of `raft` in a data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// Boot counter of the directory. It orders the starts.
    pub boot: u64,
    /// Random. Two copies of a directory count alike, but draw different numbers.
    pub number: u64,
}

/// Why a node must not vote or lead with its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Proof {
    /// A peer has met a start of this node that this directory has not made.
    #[error("this node has run from another copy of its data directory since this copy was made")]
    OtherStart,
    /// The log lacks a committed entry that this node has acknowledged.
    #[error("the data directory lacks entry {}, which this node has acknowledged", .0.index)]
    LostEntry(LogId),
    /// An earlier start of this node is still alive.
    #[error("this node is already running from another copy of its data directory")]
    RunsTwice,
    /// The node has entries before a switch of the program, and no version that can apply them.
    #[error("this node cannot run the earlier version of the program that its log still needs")]
    LeftBehind,
    /// The state of the node's program is not that of the majority.
    #[error("the copy of this node differs from the majority")]
    Differs,
}

/// What one node knows about another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Testimony {
    /// The accepted start of the node.
    pub start: Option<Start>,
    /// The newest committed entry that the node has acknowledged. Term 0: unknown.
    pub acknowledged: LogId,
    /// A start that came while the accepted one was alive.
    pub twin: Option<Start>,
}

/// The part of [`Starts`] that survives a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Remembered {
    /// Oldest first. The last one is this process.
    own: Vec<Start>,
    peers: BTreeMap<NodeId, Start>,
    refusal: Option<Proof>,
}

impl Remembered {
    /// Adds the start of this process.
    pub(crate) fn begin(&mut self, start: Start) {
        self.own.retain(|earlier| earlier.boot < start.boot);
        self.own.push(start);
        self.own.drain(..self.own.len().saturating_sub(MAX_OWN_STARTS));

        // Its log is sound, and the others may have come to need its vote. If not, it is refused again.
        self.refusal.take_if(|proof| *proof == Proof::LeftBehind);
    }
}

/// Which side has opened a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Opener {
    ThisNode,
    Peer,
}

/// What this process has seen of a peer.
#[derive(Debug, Default)]
struct Seen {
    /// The connections of the accepted start, by [`Opener`], with the time of their last greeting.
    connections: [Option<(CancellationToken, u64)>; 2],
    acknowledged: LogId,
    /// A newer start that waits, and the greetings of the accepted start since it came.
    rival: Option<(Start, u8)>,
}

impl Seen {
    fn heard_at_ms(&self, opener: Opener) -> Option<u64> {
        let (connection, at_ms) = self.connections[opener as usize].as_ref()?;
        (!connection.is_cancelled()).then_some(*at_ms)
    }

    fn is_alive(&self, now_ms: u64) -> bool {
        let heard = self.heard_at_ms(Opener::ThisNode).max(self.heard_at_ms(Opener::Peer));
        heard.is_some_and(|at_ms| now_ms - at_ms < SILENCE_MS)
    }

    fn disconnect(&mut self) {
        self.rival = None;
        for (connection, _) in self.connections.iter_mut().filter_map(Option::take) {
            connection.cancel();
        }
    }
}

/// The starts of this node and of its peers. Times count only while this process runs.
#[derive(Debug, Default)]
pub(crate) struct Starts {
    remembered: watch::Sender<Remembered>,
    seen: BTreeMap<NodeId, Seen>,
}

impl Starts {
    /// The receivers of `remembered` store its changes.
    pub(crate) fn new(remembered: watch::Sender<Remembered>) -> Self {
        Self { remembered, seen: BTreeMap::new() }
    }

    /// The start of this process.
    pub(crate) fn own(&self) -> Start {
        self.remembered.borrow().own.last().copied().unwrap_or_default()
    }

    /// The accepted start of a peer.
    pub(crate) fn of(&self, peer: NodeId) -> Option<Start> {
        self.remembered.borrow().peers.get(&peer).copied()
    }

    /// Why this node is refused. A refusal is final for its directory, but a restart ends [`Proof::LeftBehind`].
    pub(crate) fn refusal(&self) -> Option<Proof> {
        self.remembered.borrow().refusal
    }

    /// Refuses this node for a reason that no peer has to tell it.
    pub(crate) fn refuse(&mut self, proof: Proof) {
        self.remembered.send_modify(|all| all.refusal = all.refusal.or(Some(proof)));
    }

    pub(crate) fn testimony(&self, peer: NodeId) -> Testimony {
        let seen = self.seen.get(&peer);
        let rival = seen.and_then(|seen| seen.rival);
        let twin = rival.filter(|(_, greetings)| *greetings >= GREETINGS_OF_THE_LIVING);
        Testimony {
            start: self.of(peer),
            acknowledged: seen.map_or_default(|seen| seen.acknowledged),
            twin: twin.map(|(start, _)| start),
        }
    }

    /// Compares what a peer knows about this node with its directory. The log ends at `last`.
    /// `term_there`: its term at the index of the acknowledged entry.
    pub(crate) fn judge(&mut self, testimony: Testimony, last: LogId, term_there: Option<Term>) {
        let Testimony { start, acknowledged, twin } = testimony;
        let is_replaced =
            acknowledged.term > Term(0) && term_there.is_some_and(|term| term != acknowledged.term);
        self.remembered.send_if_modified(|Remembered { own, refusal, .. }| {
            let is_foreign = |start: Start| {
                own.first().is_some_and(|first| first.boot <= start.boot) && !own.contains(&start)
            };
            *refusal = Some(if refusal.is_some() {
                return false;
            } else if start.is_some_and(is_foreign) {
                Proof::OtherStart
            } else if last.index < acknowledged.index || is_replaced {
                Proof::LostEntry(acknowledged)
            } else if twin.is_some_and(|twin| own.last() == Some(&twin)) {
                Proof::RunsTwice
            } else {
                return false;
            });
            true
        });
    }

    /// Handles the greeting of a peer that has judged itself. Returns whether its start is the
    /// accepted one. `connection` is cancelled when that ends.
    pub(crate) fn meet(
        &mut self,
        (peer, start): (NodeId, Start),
        (opener, connection): (Opener, CancellationToken),
        now_ms: u64,
    ) -> bool {
        self.learn(peer, start, now_ms);
        let is_accepted = self.of(peer) == Some(start);
        let seen = self.seen.entry(peer).or_default();
        if is_accepted {
            seen.connections[opener as usize] = Some((connection, now_ms));
            seen.rival = seen.rival.map(|(rival, greetings)| (rival, greetings.saturating_add(1)));
        } else if seen.rival.is_none_or(|(_, greetings)| greetings > 2 * GREETINGS_OF_THE_LIVING)
            && seen.rival.is_none_or(|(rival, _)| rival != start)
        {
            // Several copies are convicted one after the other.
            seen.rival = Some((start, 0));
        }
        is_accepted
    }

    /// Accepts a newer start of a peer, unless the accepted one is alive.
    pub(crate) fn learn(&mut self, peer: NodeId, start: Start, now_ms: u64) {
        let is_newer = self.of(peer).is_none_or(|known| known.boot < start.boot);
        if is_newer && !self.is_alive(peer, now_ms) {
            self.disconnect(peer);
            self.remembered.send_modify(|remembered| {
                remembered.peers.insert(peer, start);
            });
        }
    }

    /// Ends the connections of the accepted start of a peer.
    pub(crate) fn disconnect(&mut self, peer: NodeId) {
        self.seen.entry(peer).and_modify(Seen::disconnect);
    }

    /// Records that a committed entry is durable on a peer.
    pub(crate) fn note_acknowledged(&mut self, peer: NodeId, entry: LogId) {
        let known = &mut self.seen.entry(peer).or_default().acknowledged;
        if entry.index > known.index {
            *known = entry;
        }
    }

    /// Whether the accepted start of a peer is connected, and greets.
    pub(crate) fn is_alive(&self, peer: NodeId, now_ms: u64) -> bool {
        self.seen.get(&peer).is_some_and(|seen| seen.is_alive(now_ms))
    }

    /// When a peer last answered on the open connection that this node sends its requests on.
    pub(crate) fn answered_at_ms(&self, peer: NodeId) -> Option<u64> {
        self.seen.get(&peer)?.heard_at_ms(Opener::ThisNode)
    }

    /// Keeps the tables within [`MAX_NODES`].
    pub(crate) fn trim(&mut self, membership: &Membership) {
        if self.remembered.borrow().peers.len().max(self.seen.len()) > MAX_NODES {
            self.seen.retain(|node, _| membership.contains(*node));
            self.remembered.send_modify(|all| all.peers.retain(|id, _| membership.contains(*id)));
        }
    }
}
