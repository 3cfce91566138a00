//! Opens the parts of a node's directory in the order in which a process opens them.

use std::path::Path;
use std::sync::Arc;

use raft::membership::identity::{DataDir, Identity, IdentityError};
use raft::snapshots::continuity::join;
use raft::snapshots::storage::Store;
use raft::wal::Wal;

use super::log_model::{carry_out, open_or_damage};
use super::snapshot_model::{
    CLUSTER, Content, damage_of, disk_with, frame_starts, read, take, try_open,
};
use super::workload::{Act, State};
use crate::support::simulated_disk::SimulatedDisk;

/// Everything that a running process has open.
pub(crate) struct Node {
    disk: Arc<SimulatedDisk>,
    data_dir: DataDir,
    wal: Wal,
    store: Store,
}

pub(crate) fn open_identity(disk: &Arc<SimulatedDisk>) -> Result<DataDir, IdentityError> {
    DataDir::open_on(Arc::<SimulatedDisk>::clone(disk), Path::new("/"))
}

impl Node {
    /// Opens the parts in startup order.
    fn start(disk: &Arc<SimulatedDisk>, seed: u64) -> Self {
        let mut data_dir = open_identity(disk).unwrap();
        let (wal, restored) = open_or_damage(disk, seed).unwrap();
        let is_blank = data_dir.identity().cluster.is_none();
        let (store, _) = try_open(disk).unwrap();
        join(restored, store.newest().map(|newest| newest.meta)).unwrap();
        data_dir.begin_boot(is_blank).unwrap();
        Self { disk: Arc::clone(disk), data_dir, wal, store }
    }

    fn act(&mut self, act: &Act) {
        match act {
            Act::Boot => unreachable!("`run` restarts the node"),
            Act::Bootstrap => drop(self.data_dir.bootstrap_cluster().unwrap()),
            Act::FinishBootstrap => self.data_dir.finish_bootstrap().unwrap(),
            Act::Log(step) => carry_out(&mut self.wal, step).unwrap(),
            Act::Take(content) => drop(take(&self.store, content).unwrap()),
            Act::Receive(content) => self.receive(content),
            Act::Damage => self.damage_newest(),
            Act::SetAside => self.set_aside(),
        }
    }

    fn receive(&self, content: &Content) {
        let (_, offered, _, file) = disk_with(content);
        self.store.receive(&offered, CLUSTER).unwrap().push(0, &file[..file.len() / 2]).unwrap();
        let mut receiving = self.store.receive(&offered, CLUSTER).unwrap();
        let have = usize::try_from(receiving.offset()).unwrap();
        receiving.push(receiving.offset(), &file[have..]).unwrap();
        receiving.finish().unwrap();
    }

    fn damage_newest(&self) {
        let (path, file) = self.disk.files(".snapshot").pop().unwrap();
        let starts = frame_starts(&file);
        self.disk.flip(&path, (starts[1] + 9) * 8);
    }

    fn set_aside(&self) {
        let newest = self.store.newest().unwrap();
        let damage = damage_of(read(&self.store, &newest));
        self.store.set_aside(&newest, &damage).unwrap();
    }
}

/// Runs the acts and fills in the identities that they create. The disk's mark counts finished
/// acts.
pub(crate) fn run(disk: &Arc<SimulatedDisk>, acts: &mut [(Act, State)]) {
    let mut node: Option<Node> = None;
    for (number, (act, state)) in acts.iter_mut().enumerate() {
        if matches!(act, Act::Boot) {
            drop(node.take());
            node = Some(Node::start(disk, number as u64));
        } else {
            node.as_mut().unwrap().act(act);
        }
        let node = node.as_mut().unwrap();
        state.identity = Some(node.data_dir.identity());
        state.log.check_entries(&mut node.wal);
        disk.mark(number + 1);
    }
}

/// Whether `found` is allowed; without an expected identity, only that of a node that never
/// started.
pub(crate) fn is_identity(found: Identity, expected: Option<Identity>) -> bool {
    expected.map_or(found.boot == 0 && found.cluster.is_none(), |expected| found == expected)
}
