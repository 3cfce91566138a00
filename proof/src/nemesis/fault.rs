//! Kinds of faults, and the order in which they occur.

use std::collections::BTreeMap;
use std::fmt;

use clap::ValueEnum;
use protocol::settings::Program;
use rand::RngExt as _;
use rand::rngs::ChaCha12Rng;
use rand::seq::SliceRandom as _;

/// Kind of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Kind {
    /// A node restarts with an empty disk.
    Wipe,
    /// SIGKILL to all processes of a node.
    KillNode,
    /// SIGKILL to `raft` on all nodes at once.
    KillRafts,
    /// SIGKILL to all processes of all nodes at once.
    KillAll,
    /// SIGKILL to `raft` on one node.
    KillRaft,
    /// SIGKILL to the state machine on one node.
    KillMachine,
    /// SIGKILL to the program behind the state machine on one node.
    KillProgram,
    /// SIGKILL to `member` on one node.
    KillMember,
    /// All processes of a node are paused.
    PauseNode,
    /// `raft` is paused on one node.
    PauseRaft,
    /// The state machine is paused on one node.
    PauseMachine,
    /// The program behind the state machine is paused on one node.
    PauseProgram,
    /// The nodes restart one after another.
    RollingRestart,
    /// A node can neither send nor receive.
    Isolate,
    /// A node can send, but not receive.
    Deaf,
    /// A node can receive, but not send.
    Mute,
    /// Two nodes cannot reach each other. All other nodes reach both.
    PartialPartition,
    /// Two nodes are separated from the others.
    Split,
    /// A node loses 20 % of the incoming packets.
    Lossy,
    /// The link of a node is slow.
    Slow,
    /// The disk of a node is full.
    FullDisk,
    /// A sync of a node's log fails.
    FailingSync,
    /// The clock of a node jumps.
    ClockJump,
    /// A node is added, then removed.
    Scale,
}

impl Kind {
    /// Returns the name for the command line.
    pub fn name(self) -> String {
        self.to_possible_value().map_or_default(|value| value.get_name().to_owned())
    }

    /// Returns the requirement that not every machine meets.
    #[allow(clippy::wildcard_enum_match_arm, reason = "few of many kinds matter")]
    pub(super) fn need(self) -> Option<Need> {
        Some(match self {
            Self::Isolate | Self::Deaf | Self::Mute | Self::PartialPartition | Self::Split => {
                Need::Cut
            }
            Self::Lossy => Need::Loss,
            Self::Slow => Need::Delay,
            Self::FullDisk => Need::SmallDisk,
            Self::FailingSync => Need::Trace,
            Self::ClockJump => Need::Clock,
            Self::Scale => Need::Scale,
            Self::KillProgram | Self::PauseProgram => Need::Program,
            Self::KillMachine | Self::PauseMachine | Self::KillMember => Need::Processes,
            _ => return None,
        })
    }
}

/// Requirement of a fault that some machines or users do not meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    /// Dropping packets between two nodes.
    Cut,
    /// Dropping packets at random.
    Loss,
    /// Delaying packets.
    Delay,
    /// A disk that can be filled.
    SmallDisk,
    /// Changing the results of system calls in another process.
    Trace,
    /// A separate clock for one node.
    Clock,
    /// A variable number of nodes.
    Scale,
    /// A program as the state machine.
    Program,
    /// A process for each part of a node.
    Processes,
}

/// Missing requirements and the reasons.
pub(super) type Obstacles = BTreeMap<Need, String>;

/// A fault and its target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// Kind of the fault.
    pub kind: Kind,
    /// Index of the target node.
    pub node: usize,
    /// Index of the second node, for faults that affect two.
    pub other: usize,
}

impl Fault {
    /// Returns the processes that the fault affects.
    #[allow(clippy::wildcard_enum_match_arm, reason = "few of many kinds matter")]
    pub(super) fn programs(&self) -> &'static [Program] {
        match self.kind {
            Kind::KillRaft | Kind::KillRafts | Kind::PauseRaft => &[Program::Raft],
            Kind::KillMachine | Kind::PauseMachine => &[Program::StateMachine],
            Kind::KillMember => &[Program::Member],
            _ => &Program::ALL,
        }
    }

    /// Whether the fault kills this program.
    pub(super) fn kills(&self, program: Program) -> bool {
        use Kind::{KillAll, KillMachine, KillMember, KillNode, KillRaft, KillRafts, Wipe};

        let kinds = [KillRaft, KillRafts, KillMachine, KillMember, KillNode, KillAll, Wipe];
        kinds.contains(&self.kind) && self.programs().contains(&program)
    }

    /// Returns pairs of nodes: the first does not receive packets from the second.
    #[allow(clippy::wildcard_enum_match_arm, reason = "few of many kinds matter")]
    pub(super) fn deaf_pairs(&self, nodes: usize) -> Vec<(usize, usize)> {
        let sides = |one: &[usize]| -> Vec<(usize, usize)> {
            let pairs = one.iter().flat_map(|&a| (0..nodes).map(move |b| (a, b)));
            pairs.filter(|(_, b)| !one.contains(b)).collect()
        };
        let both = |pairs: Vec<(usize, usize)>| {
            let back: Vec<_> = pairs.iter().map(|&(a, b)| (b, a)).collect();
            [pairs, back].concat()
        };
        match self.kind {
            Kind::Isolate => both(sides(&[self.node])),
            Kind::Split => both(sides(&[self.node, self.other])),
            Kind::PartialPartition => both(vec![(self.node, self.other)]),
            Kind::Deaf => sides(&[self.node]),
            Kind::Mute => sides(&[self.node]).into_iter().map(|(a, b)| (b, a)).collect(),
            _ => Vec::new(),
        }
    }
}

impl fmt::Display for Fault {
    #[allow(clippy::wildcard_enum_match_arm, reason = "few of many kinds matter")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Kind::Split | Kind::PartialPartition => {
                write!(f, "{} of nodes {} and {}", self.kind.name(), self.node, self.other)
            }
            // These affect all nodes, or only the node on the small disk.
            Kind::KillRafts
            | Kind::KillAll
            | Kind::RollingRestart
            | Kind::FullDisk
            | Kind::Scale => f.write_str(&self.kind.name()),
            _ => write!(f, "{} of node {}", self.kind.name(), self.node),
        }
    }
}

/// Minimum number of other faults before a disk is wiped, in each round.
const BEFORE_A_WIPE: usize = 3;

/// Chooses faults at random. Every kind occurs once before any kind repeats, so even a short run
/// has many kinds.
pub(super) struct Schedule {
    kinds: Vec<Kind>,
    left: Vec<Kind>,
}

/// State of the cluster that affects the choice.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClusterState {
    pub(super) nodes: usize,
    pub(super) leader: Option<usize>,
    /// Whether the beginning of the log is deleted. A node with an empty disk then needs a
    /// snapshot.
    pub(super) is_compacted: bool,
}

impl Schedule {
    pub(super) fn new(kinds: Vec<Kind>) -> Self {
        Self { kinds, left: Vec::new() }
    }

    /// Returns the next fault. About half of the faults affect the leader.
    pub(super) fn next(&mut self, rng: &mut ChaCha12Rng, state: ClusterState) -> Fault {
        let ClusterState { nodes, leader, is_compacted } = state;
        if self.left.is_empty() {
            self.shuffle(rng);
        }
        // Postpones the wiped disk until the log is compacted, if another fault is left. `pop`
        // takes from the end.
        if let [.., before, last @ Kind::Wipe] = self.left.as_mut_slice()
            && !is_compacted
        {
            std::mem::swap(before, last);
        }
        let kind = self.left.pop().expect("there are kinds");
        let any = rng.random_range(0..nodes);
        let on_leader = rng.random_bool(0.5);
        let node = leader.filter(|_| on_leader).unwrap_or(any);
        let other = (node + rng.random_range(1..nodes)) % nodes;
        Fault { kind, node, other }
    }

    fn shuffle(&mut self, rng: &mut ChaCha12Rng) {
        self.left.clone_from(&self.kinds);
        self.left.shuffle(rng);
        if let Some(place) = self.left.iter().position(|kind| *kind == Kind::Wipe) {
            let wipe = self.left.remove(place);
            self.left.insert(self.left.len().saturating_sub(BEFORE_A_WIPE), wipe);
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    #[test]
    fn every_fault_kind_occurs_once_before_any_repeats() {
        let mut rng = ChaCha12Rng::seed_from_u64(1);
        let mut schedule = Schedule::new(Kind::value_variants().to_vec());
        for is_compacted in [false, true, false] {
            let state = ClusterState { nodes: 5, leader: Some(2), is_compacted };
            let kinds = Kind::value_variants();
            let mut possible: Vec<_> =
                kinds.iter().map(|_| schedule.next(&mut rng, state).kind).collect();
            let wipe = possible.iter().position(|kind| *kind == Kind::Wipe);
            let expected = if is_compacted { BEFORE_A_WIPE } else { kinds.len() - 1 };
            assert_eq!(wipe, Some(expected));
            possible.sort();
            assert_eq!(possible, kinds);
        }
    }

    #[test]
    fn partition_kinds_cut_the_expected_links() {
        let cut = |kind| Fault { kind, node: 0, other: 1 }.deaf_pairs(3);
        assert_eq!(cut(Kind::Isolate), [(0, 1), (0, 2), (1, 0), (2, 0)]);
        assert_eq!(cut(Kind::Deaf), [(0, 1), (0, 2)]);
        assert_eq!(cut(Kind::Mute), [(1, 0), (2, 0)]);
        assert_eq!(cut(Kind::PartialPartition), [(0, 1), (1, 0)]);
        assert_eq!(cut(Kind::Split), [(0, 2), (1, 2), (2, 0), (2, 1)]);
        assert_eq!(cut(Kind::KillAll), []);
    }
}
