//! Events of the simulation, and the messages that they carry.

use bytes::Bytes;
use protocol::client::Outcome;
use protocol::client::operator::Plea;
use protocol::machine::{Applied, Attach, Restoring, SnapshotChunk, SnapshotInfo};
use raft::command::Kind;
use raft::consensus::{Envelope, NodeId, SnapshotMeta, Term};
use raft::peer::peer_contract::{
    InstallReply, LeaveAnswer, SnapshotOffer, SnapshotPiece, SnapshotRefusal,
};
use raft::pipeline::digest_commits::{MachineCall, MachineEvent};
use raft::pipeline::digest_entries::{EntriesEvent, Greeting};

use super::features::Feature;
use super::queue::Time;

/// One of a machine's three processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Consensus.
    Raft,
    /// The state machine.
    Machine,
    /// Gossip.
    Member,
}

/// Timer events of a client.
#[derive(Clone, Copy, Debug)]
pub enum ClientTimer {
    /// Starts the next operation.
    Next,
    /// This attempt has timed out.
    Timeout(u64),
    /// Retries the operation, if this is still the current attempt.
    Retry(u64),
}

/// The end of a fault. The `usize` is the slot.
#[derive(Clone, Copy, Debug)]
pub enum FaultEnd {
    /// A partition, by number.
    Network(u64),
    /// A full disk.
    FullDisk(usize),
    /// A disk that reports syncs without doing them. The `u64` is the generation of the slot: it
    /// grows when the disks are replaced.
    LyingSyncs(usize, u64),
}

/// One run of a process, from its start to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    pub slot: usize,
    pub part: Part,
    /// Counts the starts of this process on its machine. So an event for an earlier run is
    /// recognised.
    pub start: u64,
}

#[derive(Debug)]
pub enum Event {
    /// A tick of raft's clock.
    Tick(Process),
    /// Raft's pipeline handles its events.
    RunPipeline(Process),
    /// The write and sync of the log complete.
    Synced(Process),
    /// An event for the first stage.
    ToEntries(Process, Box<EntriesEvent>),
    /// A message arrives.
    Packet(Box<Packet>),
    /// An answer of the state machine, or a change of the link to it.
    Link(Process, Box<LinkEvent>),
    /// Raft connects to its state machine.
    Connect(Process),
    /// A call to the state machine.
    Machine(Process, Box<MachineRequest>),
    /// The state machine syncs its disk, and rejects batches that have waited too long for the
    /// previous one.
    MachineSync(Process),
    /// The snapshot task checks whether a snapshot is due.
    CheckSnapshot(Process),
    /// The node asks the leader to remove it.
    Leaving(Process),
    /// Raft announces itself to gossip and reads the gossip view.
    GossipLink(Process),
    /// A step of a snapshot transfer to this peer has timed out. The number is the attempt.
    SendLate(Process, NodeId, u64),
    /// A gossip timer.
    Gossip(Process),
    /// A timer of this client.
    Client(usize, ClientTimer),
    /// A process starts.
    Start(usize, Part),
    /// An operator replaces the disks of a machine, unless they were replaced in the meantime. The
    /// number is the generation of the disks.
    Replace(usize, u64),
    /// Raft is killed, or its machine loses power.
    End(Process),
    /// The nemesis injects a fault.
    Nemesis,
    /// A fault ends.
    FaultEnd(FaultEnd),
    /// Raft greets its peers.
    Greet(Process),
    /// Raft and the state machine compare their versions of the program.
    FollowVersions(Process),
    /// An operator continues to upgrade the program.
    Upgrade,
    /// Raft records the type of its state machine, and looks whether it has room.
    Poll(Process),
    /// The data directory now says whether the state must not be used after a restart of raft.
    NoteDoubt(Process, bool),
    /// The next fault or request for this feature.
    Feature(Feature),
}

impl Event {
    /// Returns the process that handles the event. If this process no longer runs, the event is
    /// dropped.
    pub fn process(&self) -> Option<Process> {
        match self {
            Self::Tick(process)
            | Self::RunPipeline(process)
            | Self::Synced(process)
            | Self::ToEntries(process, _)
            | Self::Link(process, _)
            | Self::Connect(process)
            | Self::Machine(process, _)
            | Self::MachineSync(process)
            | Self::CheckSnapshot(process)
            | Self::Leaving(process)
            | Self::GossipLink(process)
            | Self::SendLate(process, ..)
            | Self::Gossip(process)
            | Self::Greet(process)
            | Self::FollowVersions(process)
            | Self::Poll(process)
            | Self::NoteDoubt(process, _)
            | Self::End(process) => Some(*process),
            Self::Packet(_)
            | Self::Client(..)
            | Self::Start(..)
            | Self::Replace(..)
            | Self::Nemesis
            | Self::Upgrade
            | Self::Feature(_)
            | Self::FaultEnd(_) => None,
        }
    }
}

/// A message between machines, or between a client and a machine.
#[derive(Clone, Debug)]
pub struct Packet {
    /// Slot of the sender; `None` for a client.
    pub from: Option<usize>,
    /// Slot of the receiver; for a reply, the index of the client.
    pub to: usize,
    pub body: Body,
}

/// Content of a packet. Messages between raft processes begin with the start number of the
/// requesting process.
#[derive(Clone, Debug)]
pub enum Body {
    /// A request to a peer's core.
    Ask(u64, Envelope),
    /// The answer of a peer's core.
    Answer(u64, Envelope),
    /// A forwarded request: start number, request number, request.
    Forward(u64, u64, Call),
    /// The answer to a forwarded request.
    Forwarded(u64, u64, Reply),
    /// A step of a snapshot transfer: start number, attempt, step.
    Snapshot(u64, u64, SnapshotStep),
    /// The answer to a step. The node is the receiver of the snapshot.
    SnapshotReply(u64, u64, NodeId, SnapshotReply),
    /// A greeting: start number, steady clock of the sender, sender and receiver.
    Greet(u64, u64, [NodeId; 2], Box<Greeting>),
    /// The answer to a greeting: start number, that steady clock, the node that answers.
    Greeted(u64, u64, NodeId, Box<Greeting>),
    /// A node whose results differ asks the leader for help.
    Plea(NodeId, Plea),
    /// Gossip.
    Datagram(Vec<u8>),
    /// A client's request: client, attempt, request.
    Request(usize, u64, Call),
    /// The answer to a client: client, attempt, answer.
    Reply(usize, u64, Reply),
}

/// A request to a node.
#[derive(Clone, Debug)]
pub enum Call {
    /// A command.
    Submit {
        /// Kind of the command.
        kind: Kind,
        /// Session ID; zero without a session.
        session: u64,
        /// Sequence number within the session.
        sequence: u64,
        /// The client knows the results of lower sequence numbers.
        acked_below: u64,
        /// Payload for the state machine.
        body: Bytes,
    },
    /// A linearizable read.
    Query(Bytes),
    /// A read whose answer may be this many milliseconds old.
    Recent(Bytes, u64),
    /// Asks the leader to remove this node.
    Leave(NodeId),
}

/// The answer to a request.
#[derive(Clone, Debug)]
pub enum Reply {
    /// Applied at this index.
    Applied(u64, Outcome),
    /// Result of a linearizable read, and its read index.
    Read(u64, Outcome),
    /// Result of a read from a copy, which the node says was current at this time or later.
    Recent(Time, Outcome),
    /// Not applied. Contains the leader, if known.
    NotLeader(Option<NodeId>),
    /// Not applied: the node is busy or not ready.
    Busy,
    /// Not applied: the cluster lacks room. An earlier attempt may have been applied.
    NoRoom,
    /// The session is unknown. An earlier attempt may have been applied.
    Expired,
    /// The command is or was in the log. Its outcome is unknown.
    Unknown,
    /// The answer to a leave request.
    Leave(LeaveAnswer),
}

/// A step of a snapshot transfer.
#[derive(Clone, Debug)]
pub enum SnapshotStep {
    /// Starts or resumes the transfer.
    Offer(SnapshotOffer),
    /// A piece of the snapshot.
    Piece(SnapshotPiece),
    /// All pieces were sent: installs the snapshot.
    Install(Term, SnapshotMeta),
}

/// The answer to a step.
#[derive(Clone, Debug)]
pub enum SnapshotReply {
    /// Number of bytes received so far.
    Have(Result<u64, SnapshotRefusal>),
    /// Result of the installation.
    Installed(InstallReply),
}

/// A call of raft to its state machine.
#[derive(Debug)]
pub struct MachineRequest {
    /// See [`Process::start`].
    pub start: u64,
    /// Number of raft starts of this node, from its identity file. A new disk starts again at zero.
    pub boot: u64,
    /// Number of the attachment.
    pub attachment: u64,
    pub what: MachineWork,
}

#[derive(Debug)]
pub enum MachineWork {
    /// Attaches the node.
    Attach(NodeId),
    /// An attach request of another cluster or node, which must be rejected.
    Stray(Attach),
    /// A task of the second stage.
    Task(MachineCall),
    /// A step of a restore.
    Restore(RestoreStep),
    /// Pins the state for a snapshot.
    Pin,
    /// Reads a piece of the pinned state: snapshot, offset.
    ReadPinned(u64, u64),
}

/// A step of a restore.
#[derive(Debug)]
pub enum RestoreStep {
    /// Prepares an empty store.
    Begin(SnapshotMeta, Option<protocol::level::Level>),
    /// A piece of the snapshot: restore, offset, bytes.
    Write(u64, u64, Bytes),
    /// All pieces were sent: restore, size of the snapshot.
    Finish(u64, u64),
}

/// Events of the link to the state machine. The number is the attachment.
#[derive(Debug)]
pub enum LinkEvent {
    /// An event for the second stage.
    Event(u64, MachineEvent),
    /// The answer to `attach`.
    Attached(u64, Box<protocol::machine::Info>),
    /// The answer to a batch.
    Applied(u64, Applied),
    /// The answer to a run or a repetition.
    Executed(u64, MachineEvent),
    /// The connection is closed.
    Down(u64, String),
    /// The state machine rejected the attachment or the snapshot.
    Refused(u64, String),
    /// The state machine is ready for the next piece of a restore.
    Restoring(u64, Restoring),
    /// The state is pinned; `None` if that failed.
    Pinned(Option<SnapshotInfo>),
    /// A piece of the pinned state; `None` if the read failed.
    Piece(Option<SnapshotChunk>),
}
