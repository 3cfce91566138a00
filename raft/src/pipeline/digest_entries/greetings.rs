//! Greetings in the first stage: what this node tells a peer, and what it learns from the peer.

use protocol::client::effects::EffectsStatus;
use protocol::level::LevelStatus;
use protocol::wire::or_default;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use super::{AgedMark, DigestEntries};
use crate::consensus::{Index, LogId, NodeId, Raft, Status};
use crate::control::{self, Findings, Majority, Raised, Said, Standing};
use crate::membership::starts::{Opener, Start, Testimony};
use crate::pipeline::digest_commits::CommitsEvent;

/// What two nodes tell each other several times a second, whatever their roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Greeting {
    /// The start of the sender.
    pub start: Start,
    /// Whether the directory of the sender is refused. It asks that its id is replaced.
    pub is_refused: bool,
    /// The newest committed entry that is durable on the sender.
    pub acknowledged: LogId,
    /// What the sender knows about the receiver.
    pub about_you: Testimony,
    /// The starts of the members that the sender accepts, for a receiver that has missed them.
    pub starts: Vec<(NodeId, Start)>,
    /// Wall clock of the sender, in milliseconds since 1970.
    pub clock_ms: u64,
    /// Whether the cluster commits, as far as the sender knows.
    pub majority: Majority,
    /// The cluster's level, and the highest one that the sender knows.
    pub level: LevelStatus,
    /// The versions of the sender's program.
    pub program: Standing,
    /// The checksums of the sender's copy. `None` from a release that has none.
    #[serde(deserialize_with = "or_default")]
    pub findings: Option<Findings>,
    /// The command that the sender's program has blamed for its failure, and the error.
    #[serde(deserialize_with = "or_default")]
    pub raised: Option<(Raised, String)>,
    /// From a leader: the timers and effects of its program.
    #[serde(deserialize_with = "or_default")]
    pub effects: Option<EffectsStatus>,
    /// How far the log was some time ago. The receiver learns from it how old its copy is.
    #[serde(deserialize_with = "or_default")]
    pub mark: Option<AgedMark>,
    /// URL of the sender's etcd port.
    #[serde(deserialize_with = "or_default")]
    pub etcd_url: Option<String>,
    /// Why the sender has no room for more data.
    #[serde(deserialize_with = "or_default")]
    pub lack_of_room: Option<String>,
    /// Whether the sender would run no command, because its tables have run without the edition. A node of 0.1.22 runs them.
    #[serde(deserialize_with = "or_default")]
    pub is_not_admitted: bool,
    /// How long ago the cluster was last known to have [no gap](control::Fence).
    #[serde(deserialize_with = "or_default")]
    pub sure_ago_ms: Option<u64>,
}

/// A greeting from a peer.
#[derive(Debug)]
pub struct Heard {
    /// The greeting.
    pub greeting: Greeting,
    /// Its place in the conversation.
    pub turn: Turn,
    /// Cancelled when the connection ends. Cancelling it ends the connection.
    pub connection: CancellationToken,
}

/// The place of a greeting in the conversation on its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// The first request. The peer has not heard yet what this node knows about it.
    First,
    /// A later request.
    Later,
    /// The answer to a greeting with this [`Greeted::steady_ms`].
    Answer(u64),
}

/// A greeting for a peer.
#[derive(Debug, Default)]
pub struct Greeted {
    /// The greeting.
    pub greeting: Greeting,
    /// Steady clock of this node.
    pub steady_ms: u64,
    /// Whether both nodes accept each other's start, by the greeting that was heard.
    pub is_trusted: bool,
}

impl DigestEntries {
    pub(super) fn greet(&mut self, peer: NodeId, heard: Option<Heard>) -> Greeted {
        let status = self.raft().status();
        self.note_acknowledged(&status);
        let is_trusted = heard.is_some_and(|heard| self.hear(peer, heard, &status));
        let (members, mark) = (status.membership.nodes.keys(), self.freshness.for_peer());
        let (controllers, view) = self.view();
        let (starts, own) = (view.starts, view.reports.of(status.id));
        let greeting = Greeting {
            start: starts.own(),
            is_refused: starts.refusal().is_some(),
            acknowledged: id_at(view.core, view.core.ready_index()),
            about_you: starts.testimony(peer),
            starts: members.filter_map(|node| Some((*node, starts.of(*node)?))).collect(),
            clock_ms: view.clock.wall_ms(),
            majority: controllers.health.majority(&view),
            level: LevelStatus {
                cluster: view.copy.logged_level,
                known: controllers.level.offered(&view),
            },
            program: control::standing(&view),
            raised: view.copy.raised.map(|(raised, text)| (raised, text.to_owned())),
            effects: controllers.timers.status(&view).filter(|_| status.leader == Some(status.id)),
            mark,
            etcd_url: own.and_then(|own| own.etcd_url.clone()),
            lack_of_room: own.and_then(|own| own.lack_of_room.clone()),
            is_not_admitted: view.copy.not_admitted.is_some(),
            sure_ago_ms: controllers.fence.sure_ago_ms(),
            findings: Some(view.copy.findings),
        };
        Greeted { greeting, steady_ms: self.clock.steady_ms(), is_trusted }
    }

    /// Returns whether both nodes accept each other.
    fn hear(&mut self, peer: NodeId, heard: Heard, status: &Status) -> bool {
        let (Heard { mut greeting, turn, connection }, now_ms) = (heard, self.now * self.tick_ms);
        let (controllers, view) = self.view();
        if !controllers.floor.admits(&view, peer, greeting.level) {
            // The peer may remember this start, and would then ask for votes, or send entries.
            connection.cancel();
            return false;
        }

        self.starts.trim(&status.membership);
        // A stray copy of the peer may know a stray copy of this node. Its word does not count.
        let is_stray = self.starts.of(peer) != Some(greeting.start)
            && (greeting.is_refused || self.starts.is_alive(peer, now_ms));
        if !is_stray {
            let term_there = self.raft().term_at(greeting.about_you.acknowledged.index);
            self.starts.judge(greeting.about_you, status.last, term_there);
            // Also from a refused peer: its checksum may be the reason.
            if let Some(findings) = greeting.findings.take() {
                self.reports.note(peer, status).findings = Some(findings);
            }
        }
        if greeting.is_refused {
            self.hear_refused(peer, &greeting, status);
            return false;
        }
        let opener = match turn {
            Turn::First => return false,
            Turn::Later => Opener::Peer,
            Turn::Answer(_) => Opener::ThisNode,
        };
        if !self.starts.meet((peer, greeting.start), (opener, connection), now_ms) {
            return false;
        }
        self.autopilot.note_refused(peer, false);
        self.commits.handle(CommitsEvent::PeerLevel(greeting.level.cluster));
        if let Some((raised, text)) = &greeting.raised {
            self.commits.handle(CommitsEvent::PeerRaised(*raised, text));
        }
        self.reports.highest_applied = self.reports.highest_applied.max(greeting.program.applied);
        let said = self.reports.note(peer, status);
        *said = Said {
            known_level: greeting.level.known,
            program: Some(greeting.program),
            raised: greeting.raised.map(|(raised, _)| raised),
            findings: said.findings.take(),
            etcd_url: greeting.etcd_url,
            lack_of_room: greeting.lack_of_room,
            is_not_admitted: greeting.is_not_admitted,
        };
        self.starts.note_acknowledged(peer, greeting.acknowledged);
        for (node, start) in greeting.starts {
            if node != status.id && status.membership.contains(node) {
                self.starts.learn(node, start, now_ms);
            }
        }
        if let Turn::Answer(asked_ms) = turn {
            self.clock.read_peer(peer, greeting.clock_ms, asked_ms);
            if let Some(ago_ms) = greeting.sure_ago_ms {
                self.controllers.fence.note_sure(asked_ms, ago_ms);
            }
            if let Some(mark) = greeting.mark {
                self.freshness.note_of_peer(mark, asked_ms, self.commits.applied());
            }
        }
        if self.starts.refusal().is_some() {
            let (controllers, view) = self.view();
            controllers.health.note_while_refused(&view, &greeting.majority);
            return false;
        }
        if status.leader == Some(peer) && greeting.majority.leader == Some(peer) {
            self.reports.of_leader = Some((greeting.majority, greeting.effects));
        }
        greeting.about_you.start == Some(self.starts.own())
    }

    /// Lets the id of a refused peer be replaced, unless another process runs with it.
    fn hear_refused(&mut self, peer: NodeId, greeting: &Greeting, status: &Status) {
        if self.starts.of(peer) == Some(greeting.start) {
            self.starts.disconnect(peer);
        }
        if status.membership.contains(peer) && !self.starts.is_alive(peer, self.now * self.tick_ms)
        {
            self.autopilot.note_refused(peer, true);
        }
    }

    /// A leader knows earlier than by greetings what its followers have acknowledged.
    pub(super) fn note_acknowledged(&mut self, status: &Status) {
        for (peer, progress) in &status.peers {
            let entry = id_at(self.raft(), progress.match_index.min(status.commit_index));
            self.starts.note_acknowledged(*peer, entry);
        }
    }
}

/// The term of a compacted entry is 0, which proves nothing.
fn id_at(core: &Raft, index: Index) -> LogId {
    LogId::new(core.term_at(index).unwrap_or_default(), index)
}
