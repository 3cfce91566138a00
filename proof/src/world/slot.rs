//! A machine: its disks, identity, clock and processes.

use raft::consensus::{HardState, Index, LogId, NodeId};

use super::event::{Part, Process};
use super::machine::{MachineDisk, MachineProcess, Script};
use super::member_process::MemberProcess;
use super::queue::Time;
use super::raft_process::RaftProcess;
use super::shadow::Shadow;
use crate::support::invariants::Durable;
use crate::support::simulated_disk::SimulatedDisk;

pub struct Slot {
    /// ID of the node that runs here.
    pub node: NodeId,
    /// Number of disk replacements. Each one creates a new node.
    pub generation: u64,
    /// Number of raft starts of this node. The identity file stores it.
    pub boot: u64,
    /// The cluster, once known.
    pub cluster: Option<u128>,
    /// Whether the data directory says that the state must not be used.
    pub is_doubted: bool,
    /// Raft's disk.
    pub disk: SimulatedDisk,
    /// The state machine's disk.
    pub machine_disk: MachineDisk,
    /// The program behind the state machine, if this run has programs.
    pub script: Option<Script>,
    /// True contents of raft's log.
    pub shadow: Shadow,
    /// Other possible contents of the log, after an interrupted write.
    pub possible_logs: Vec<Shadow>,
    /// Last entry of the newest durable snapshot, which covers all earlier entries.
    pub snapshot: LogId,
    pub raft: Option<RaftProcess>,
    pub machine: Option<MachineProcess>,
    pub member: Option<MemberProcess>,
    /// Gossip incarnation, as stored on disk.
    pub incarnation: u64,
    /// Start number of each process.
    pub starts: [u64; 3],
    /// End of the pause of each process.
    pub paused_until: [Time; 3],
    /// Length of a tick on this machine.
    pub tick: Time,
    /// Error of the wall clock, in ms.
    pub wall_offset_ms: i64,
    /// Longest duration of a sync.
    pub sync: Time,
    /// No sync completes before this time.
    pub hangs_until: Time,
    /// The machine reports that it has no room until this time.
    pub lacks_room_until: Time,
    /// Number of restores that the nemesis still has to interrupt.
    pub restore_ends: u32,
    /// Number of raft starts that the nemesis still has to interrupt.
    pub start_faults: u32,
    /// Raft has refused its disk, or has left the cluster. It does not start again before the disk
    /// is replaced.
    pub needs_new_disk: bool,
}

impl Slot {
    pub fn is_up(&self, part: Part) -> bool {
        match part {
            Part::Raft => self.raft.is_some(),
            Part::Machine => self.machine.is_some(),
            Part::Member => self.member.is_some(),
        }
    }

    /// Returns whether this run of the process is still active.
    pub fn runs(&self, process: Process) -> bool {
        self.is_up(process.part) && self.starts[process.part as usize] == process.start
    }

    /// Returns the current run of a process.
    pub fn process(&self, slot: usize, part: Part) -> Process {
        Process { slot, part, start: self.starts[part as usize] }
    }

    /// Returns the end of the pause, if the process is paused.
    pub fn paused(&self, part: Part, now: Time) -> Option<Time> {
        Some(self.paused_until[part as usize]).filter(|until| *until > now)
    }

    /// Returns the wall clock in ms.
    pub fn wall_ms(&self, now: Time) -> u64 {
        const BEGIN_MS: i64 = 1_700_000_000_000;
        let now = i64::try_from(now / 1_000).unwrap_or(i64::MAX / 2);
        u64::try_from(BEGIN_MS + now + self.wall_offset_ms).unwrap_or_default()
    }
}

impl Durable for Slot {
    fn hard_state(&self) -> HardState {
        self.shadow.hard_state
    }

    fn last(&self) -> Index {
        self.shadow.last().index.max(self.snapshot.index)
    }

    fn holds(&self, id: LogId) -> bool {
        self.shadow.holds(id) || id.index <= self.snapshot.index
    }
}
