//! Expected content of a log, and random histories.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use raft::consensus::{
    BatchNo, Entry, HardState, Index, LogId, Membership, NodeId, NodeInfo, Payload, Persist,
    Restored, SnapshotMeta, Term,
};
use raft::wal::{Damage, OpenError, Options, Wal, WriteError};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

pub(crate) use crate::support::log::LogContent;
use crate::support::simulated_disk::SimulatedDisk;

/// Log directory of these tests.
pub(crate) const DIR: &str = "/wal";
const MAX_COMMAND_BYTES: usize = 900;

/// Small segments, and no background threads, for deterministic runs.
pub(crate) fn options() -> Options {
    Options { segment_bytes: 4096, tail_cache_bytes: 3000, sync: true, background: false, seed: 1 }
}

/// Opens the log with new salts.
pub(crate) fn open(disk: &Arc<SimulatedDisk>, seed: u64) -> Result<(Wal, Restored), OpenError> {
    Wal::open(Arc::<SimulatedDisk>::clone(disk), Path::new(DIR), Options { seed, ..options() })
}

pub(crate) fn empty() -> (Arc<SimulatedDisk>, Wal) {
    let disk = SimulatedDisk::new();
    let (wal, _) = open(&disk, 0).unwrap();
    (disk, wal)
}

/// Opens the log. Panics at errors other than damage.
pub(crate) fn open_or_damage(
    disk: &Arc<SimulatedDisk>,
    seed: u64,
) -> Result<(Wal, Restored), Damage> {
    open(disk, seed).map_err(|error| {
        let OpenError::Damaged(damage) = error else { panic!("{error}\n{:#?}", disk.trace()) };
        damage
    })
}

/// An entry of term 1.
pub(crate) fn entry(index: u64, command_bytes: usize) -> Entry {
    let payload = Payload::Command(vec![7; command_bytes].into());
    Entry { id: LogId::new(Term(1), Index(index)), payload }
}

/// A batch with one entry. Both have this number.
pub(crate) fn batch(number: u64, command_bytes: usize) -> Persist {
    let append = vec![entry(number, command_bytes)];
    Persist { batch: BatchNo(number), append, ..Persist::default() }
}

/// Metadata of a snapshot that ends at this entry.
pub(crate) fn snapshot_at(last: LogId) -> SnapshotMeta {
    SnapshotMeta { last, membership: Membership::default(), membership_index: Index(0) }
}

/// One step of a history.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Appends these batches.
    Append(Vec<Persist>),
    /// Compacts the log up to this snapshot.
    Compact(SnapshotMeta),
    /// Compacts the log up to `base`. `keep_bytes` of entries up to `index` stay.
    Trail { index: Index, keep_bytes: u64, base: SnapshotMeta },
    /// Closes and reopens the log without loss.
    Reopen,
}

/// Comparison with a real log.
impl LogContent {
    /// Applies a step to the model.
    pub(crate) fn follow(&mut self, step: &Step) {
        match step {
            Step::Append(batches) => batches.iter().for_each(|batch| self.persist(batch)),
            Step::Compact(base) | Step::Trail { base, .. } => self.compact(base),
            Step::Reopen => {}
        }
    }

    /// Applies a step to the log and to the model.
    pub(crate) fn write(&mut self, wal: &mut Wal, step: &Step) {
        carry_out(wal, step).unwrap();
        self.follow(step);
    }

    /// Opens the log. Panics unless it equals the model.
    pub(crate) fn reopen(&self, disk: &Arc<SimulatedDisk>, seed: u64) -> Wal {
        let (mut wal, restored) = open(disk, seed).unwrap();
        self.check(&mut wal, &restored);
        wal
    }

    /// Describes a snapshot that ends at an entry of the log, or at its base.
    pub(crate) fn describe(&self, last: LogId) -> SnapshotMeta {
        let (membership_index, membership) = self.membership_at(last.index);
        SnapshotMeta { last, membership, membership_index }
    }

    /// The compaction point that keeps at least `keep_bytes` of records up to `index`.
    fn compaction_index(&self, index: Index, keep_bytes: u64) -> LogId {
        let mut bytes = 0;
        for entry in self.entries.iter().rev().filter(|entry| entry.id.index <= index) {
            if bytes >= keep_bytes {
                return entry.id;
            }
            bytes += record_bytes(entry);
        }
        self.base_id()
    }

    /// Compares only ids and metadata. [`LogContent::check`] compares everything.
    pub(crate) fn is_like(&self, restored: &Restored) -> bool {
        (self.last(), self.hard_state, self.commit_index, &self.base)
            == (restored.last, restored.hard_state, restored.commit_index, &restored.base)
    }

    /// Panics unless the log equals the model.
    pub(crate) fn check(&self, wal: &mut Wal, restored: &Restored) {
        let expected = self.restored(0);
        assert_eq!((&restored.base, &restored.snapshot), (&expected.base, &None));
        assert_eq!(
            (restored.hard_state, restored.last, restored.commit_index),
            (expected.hard_state, expected.last, expected.commit_index)
        );
        assert_eq!(restored.terms, expected.terms);
        assert_eq!(restored.memberships, expected.memberships);
        assert!(self.entries.ends_with(&restored.tail), "the tail is the end of the log");
        let limit = options().tail_cache_bytes;
        let next = self.entries.len().checked_sub(restored.tail.len() + 1);
        assert!(command_bytes(&restored.tail) <= limit, "the tail is within its limit");
        assert!(
            next.is_none_or(|at| weight_bytes(&self.entries[at..]) > limit),
            "the tail uses its limit"
        );
        self.check_entries(wal);
    }

    /// Panics unless reads return exactly the model's entries.
    pub(crate) fn check_entries(&self, wal: &mut Wal) {
        assert_eq!((wal.last(), wal.hard_state()), (self.last(), self.hard_state));
        let (mut next, last) = (self.base_id().index.0 + 1, self.last().index.0);
        assert_eq!(wal.first_index(), Index(next));
        let mut read = Vec::new();
        while next <= last {
            let some = wal.read(Index(next), Index(last), 1500).unwrap();
            assert!(!some.is_empty());
            next += some.len() as u64;
            read.extend(some);
        }
        assert_eq!(read, self.entries);
    }
}

/// Size of an entry's record on disk.
fn record_bytes(entry: &Entry) -> u64 {
    let payload = match &entry.payload {
        Payload::Noop => 0,
        Payload::Command(command) => command.len(),
        Payload::Membership(membership) => postcard::to_vec(&**membership).unwrap().len(),
    };
    21 + payload as u64
}

fn command_bytes(entries: &[Entry]) -> usize {
    let is_command = |entry: &&Entry| matches!(entry.payload, Payload::Command(_));
    entries.iter().filter(is_command).map(Entry::weight_bytes).sum()
}

fn weight_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(Entry::weight_bytes).sum()
}

/// Opens the log and checks that it holds the first `acknowledged` steps, or one more.
pub(crate) fn open_to(
    disk: &Arc<SimulatedDisk>,
    steps: &[(Step, LogContent)],
    acknowledged: usize,
    seed: u64,
) -> (Wal, LogContent) {
    let state = |count: usize| match count.min(steps.len()) {
        0 => LogContent::default(),
        count => steps[count - 1].1.clone(),
    };
    let opened = open(disk, seed);
    let (mut wal, restored) = opened.unwrap_or_else(|error| panic!("{error}\n{:#?}", disk.trace()));
    let states = [state(acknowledged), state(acknowledged + 1)];
    let model = states.into_iter().find(|model| model.is_like(&restored));
    let model = model
        .unwrap_or_else(|| panic!("neither the acknowledged state nor the next one: {restored:?}"));
    model.check(&mut wal, &restored);
    (wal, model)
}

/// Prints the position in the history when a test fails.
pub(crate) struct At {
    pub(crate) seed: u64,
    pub(crate) operation: usize,
}

impl Drop for At {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("history {}, operation {}", self.seed, self.operation);
        }
    }
}

/// Runs a step on a log. The caller handles `Reopen`.
pub(crate) fn carry_out(wal: &mut Wal, step: &Step) -> Result<(), WriteError> {
    match step {
        Step::Append(batches) => {
            let durable = wal.append(batches)?;
            assert_eq!(durable.batch, batches.last().unwrap().batch);
            assert_eq!((durable.last, durable.hard_state), (wal.last(), wal.hard_state()));
            Ok(())
        }
        Step::Compact(meta) => wal.compact(meta),
        Step::Trail { index, keep_bytes, base } => {
            assert_eq!(
                wal.compaction_index(*index, *keep_bytes),
                base.last.index,
                "{index} {keep_bytes}"
            );
            wal.compact(base)
        }
        Step::Reopen => Ok(()),
    }
}

/// Runs the steps until one fails, and compares the log with the model after each. The disk's mark
/// counts the finished steps.
pub(crate) fn run(
    disk: &Arc<SimulatedDisk>,
    steps: &[(Step, LogContent)],
) -> Result<(), Box<dyn Error>> {
    let (mut wal, _) = open(disk, 0)?;
    for (number, (step, model)) in steps.iter().enumerate() {
        if matches!(step, Step::Reopen) {
            drop(wal);
            let (again, restored) = open(disk, number as u64)?;
            wal = again;
            model.check(&mut wal, &restored);
        } else if let Err(error) = carry_out(&mut wal, step) {
            assert_stopped(&mut wal, disk);
            return Err(error.into());
        }
        model.check_entries(&mut wal);
        disk.mark(number + 1);
    }
    Ok(())
}

/// Panics unless the log refuses all calls without a write.
pub(crate) fn assert_stopped(wal: &mut Wal, disk: &SimulatedDisk) {
    let operations = disk.operations();
    assert!(matches!(wal.append(&[Persist::default()]), Err(WriteError::Stopped)));
    assert!(wal.read(Index(1), Index(1), 1).is_err());
    assert_eq!(disk.operations(), operations, "no operation is retried");
}

/// Generates random steps that a correct core can request.
pub(crate) struct History {
    rng: ChaCha8Rng,
    batch: u64,
}

impl History {
    pub(crate) fn new(seed: u64) -> Self {
        Self { rng: ChaCha8Rng::seed_from_u64(seed), batch: 0 }
    }

    /// Random steps, with the expected state after each.
    pub(crate) fn steps(&mut self, count: usize) -> Vec<(Step, LogContent)> {
        let mut model = LogContent::default();
        let mut steps = Vec::new();
        for _ in 0..count {
            let step = self.step(&model);
            model.follow(&step);
            steps.push((step, model.clone()));
        }
        steps
    }

    /// A random valid next step.
    pub(crate) fn step(&mut self, model: &LogContent) -> Step {
        match self.rng.random_range(0..20) {
            0 => Step::Reopen,
            1 | 2 => self.snapshot(model).map_or(Step::Reopen, Step::Compact),
            3 | 4 => self.trail(model),
            _ => self.append(model),
        }
    }

    fn append(&mut self, model: &LogContent) -> Step {
        let mut after = model.clone();
        let batches = (0..self.rng.random_range(1..4)).map(|_| {
            let batch = self.persist(&after);
            after.persist(&batch);
            batch
        });
        Step::Append(batches.collect())
    }

    fn persist(&mut self, model: &LogContent) -> Persist {
        self.batch += 1;
        let mut persist = Persist { batch: BatchNo(self.batch), ..Persist::default() };
        let (mut last, mut term) = (model.last(), model.hard_state.term);
        if self.rng.random_bool(0.3) {
            term = Term(term.0.max(last.term.0) + 1);
            let vote = self.rng.random_bool(0.5).then(|| NodeId(self.rng.random_range(1..5)));
            persist.hard_state = Some(HardState { term, vote });
            if last.index > model.commit_index && self.rng.random_bool(0.6) {
                let from = Index(self.rng.random_range(model.commit_index.0 + 1..=last.index.0));
                persist.truncate_from = Some(from);
                last.index = from.prev();
            }
        }
        let count = if self.rng.random_bool(0.1) { 0 } else { self.rng.random_range(0..5) };
        for _ in 0..count {
            last = LogId::new(Term(term.0.max(last.term.0)), last.index.next());
            persist.append.push(Entry { id: last, payload: self.payload() });
        }
        let commit = model.commit_index.0..=last.index.0.max(model.commit_index.0);
        persist.commit_index = Index(self.rng.random_range(commit));
        persist
    }

    fn payload(&mut self) -> Payload {
        match self.rng.random_range(0..10) {
            0 => Payload::Noop,
            1 => Payload::Membership(Box::new(self.membership())),
            _ => {
                let bytes = self.rng.random_range(0..MAX_COMMAND_BYTES);
                let start = self.rng.random_range(0..251);
                Payload::Command((0..=250).cycle().skip(start).take(bytes).collect())
            }
        }
    }

    fn membership(&mut self) -> Membership {
        let ids = (0..self.rng.random_range(1..6)).map(|_| NodeId(self.rng.random_range(1..9)));
        let nodes =
            ids.map(|id| (id, NodeInfo { name: format!("node {id}"), ..NodeInfo::default() }));
        let nodes: std::collections::BTreeMap<_, _> = nodes.collect();
        Membership { voters: nodes.keys().copied().collect(), nodes, ..Membership::default() }
    }

    fn trail(&mut self, model: &LogContent) -> Step {
        let index = Index(self.rng.random_range(0..=model.commit_index.0));
        let keep_bytes = self.rng.random_range(0..6000);
        Step::Trail {
            index,
            keep_bytes,
            base: model.describe(model.compaction_index(index, keep_bytes)),
        }
    }

    /// A snapshot of the log up to the commit index, or sometimes a received one.
    fn snapshot(&mut self, model: &LogContent) -> Option<SnapshotMeta> {
        let (membership_index, membership) = model.membership_at(model.last().index);
        let base = model.base_id().index.0;
        let last = if self.rng.random_bool(0.2) {
            let term = Term(model.last().term.0.max(model.hard_state.term.0));
            LogId::new(term, Index(model.last().index.0 + self.rng.random_range(0..5)))
        } else {
            if base >= model.commit_index.0 {
                return None;
            }
            let index = Index(self.rng.random_range(base + 1..=model.commit_index.0));
            model.entries.iter().find(|entry| entry.id.index == index)?.id
        };
        Some(SnapshotMeta { last, membership, membership_index: membership_index.min(last.index) })
    }
}
