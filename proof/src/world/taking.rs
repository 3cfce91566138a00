//! Takes snapshots of the state machine. Models the real snapshot task as states between its calls.

use std::sync::atomic::Ordering;

use protocol::machine::{SnapshotChunk, SnapshotInfo};
use raft::consensus::{Index, LogId, SnapshotMeta, Term};
use raft::pipeline::digest_commits::{Capture, CaptureRefused};
use raft::pipeline::digest_entries::EntriesEvent;
use raft::pipeline::snapshot_capture::Schedule;
use raft::session::SessionTable;
use raft::snapshots::storage::{NewSnapshot, SnapshotError};
use rand::RngExt;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::World;
use super::event::{Event, MachineWork};
use super::queue::{MS, SECOND, Time};

/// An attempt without progress is given up after this time.
const TIMEOUT: Time = 5 * SECOND;

/// Progress of the snapshot that is being taken.
#[derive(Default)]
pub struct Taking {
    state: State,
    since: Time,
}

#[derive(Default)]
enum State {
    #[default]
    Idle,
    /// Waits until the state machine has pinned its state.
    Pin,
    /// Waits for the session table of the second stage.
    Capture(SnapshotInfo, oneshot::Receiver<Result<SessionTable, CaptureRefused>>),
    /// Waits for the metadata of the first stage.
    Describe(SnapshotInfo, Box<SessionTable>, oneshot::Receiver<Option<SnapshotMeta>>),
    /// Copies the pinned state to the file.
    Read { snapshot: u64, file: Box<NewSnapshot>, offset: u64 },
}

impl Taking {
    fn enter(&mut self, state: State, now: Time) {
        *self = Self { state, since: now };
    }
}

impl World {
    /// Starts a snapshot if one is due. Gives up one that makes no progress.
    pub fn check_snapshot(&mut self, slot: usize) {
        let process = self.raft_of(slot);
        let pause = self.rng.random_range(200 * MS..600 * MS);
        self.at(pause, Event::CheckSnapshot(process));
        let (now, node) = (self.now, self.slots[slot].node);
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if !matches!(raft.taking.state, State::Idle) {
            if now - raft.taking.since <= TIMEOUT {
                return;
            }
            raft.taking.enter(State::Idle, now);
        }
        let newest = raft.store.newest();
        let taken = newest.as_ref().map_or(0, |newest| newest.meta.last.index.0);
        let status = raft.entries.commits().status();
        let leads = raft.leader == Some(node);
        let bytes = newest.map_or(0, |newest| newest.bytes);
        let grown = raft.metrics.log_grown_bytes.load(Ordering::Relaxed);
        let schedule = Schedule { floor_bytes: self.plan.snapshot_floor_bytes, ratio_percent: 100 };
        if status.is_attached() && status.applied.0 > taken && schedule.is_due(grown, bytes, leads)
        {
            self.begin_snapshot(slot);
        }
    }

    /// Starts a snapshot, unless one is being taken.
    pub fn begin_snapshot(&mut self, slot: usize) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if matches!(raft.taking.state, State::Idle) {
            raft.taking.enter(State::Pin, self.now);
            self.send_to_machine(slot, MachineWork::Pin);
        }
    }

    /// Handles the result of pinning the state.
    pub fn on_pinned(&mut self, slot: usize, info: Option<SnapshotInfo>) {
        let now = self.now;
        let Some(raft) = &mut self.slots[slot].raft else { return };
        if !matches!(raft.taking.state, State::Pin) {
            return;
        }
        let newest = raft.store.newest().map_or(0, |newest| newest.meta.last.index.0);
        let Some(info) = info.filter(|info| info.applied_index > newest) else {
            return self.finish_taking(slot);
        };
        let (reply, session_table) = oneshot::channel();
        let at_least = Index(info.applied_index);
        raft.taking.enter(State::Capture(info, session_table), now);
        self.send_to_entries(slot, EntriesEvent::Capture(Capture { at_least, reply }));
    }

    /// Continues the snapshot when a stage has answered.
    pub fn continue_taking(&mut self, slot: usize) {
        let now = self.now;
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let taking = &mut raft.taking;
        match std::mem::take(&mut taking.state) {
            State::Capture(info, mut session_table) => match session_table.try_recv() {
                Ok(Ok(session_table)) => {
                    let (reply, meta) = oneshot::channel();
                    let index = Index(info.applied_index);
                    taking.enter(State::Describe(info, Box::new(session_table), meta), now);
                    self.send_to_entries(slot, EntriesEvent::Describe { index, reply });
                }
                Err(TryRecvError::Empty) => taking.state = State::Capture(info, session_table),
                Ok(Err(_)) | Err(TryRecvError::Closed) => self.finish_taking(slot),
            },
            State::Describe(info, session_table, mut meta) => match meta.try_recv() {
                Ok(Some(meta)) => self.begin_file(slot, &info, &session_table, &meta),
                Err(TryRecvError::Empty) => {
                    taking.state = State::Describe(info, session_table, meta);
                }
                Ok(None) | Err(TryRecvError::Closed) => self.finish_taking(slot),
            },
            state @ (State::Idle | State::Pin | State::Read { .. }) => taking.state = state,
        }
    }

    fn begin_file(
        &mut self,
        slot: usize,
        info: &SnapshotInfo,
        session_table: &SessionTable,
        meta: &SnapshotMeta,
    ) {
        let now = self.now;
        self.check_described(meta);
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let pinned = LogId::new(Term(info.applied_term), Index(info.applied_index));
        assert_eq!(meta.last, pinned, "the snapshot and the log differ at this entry");
        let taken = raft.store.take(meta, super::CLUSTER, &session_table.encode());
        match taken {
            Ok(file) => {
                let (snapshot, offset) = (info.snapshot, 0);
                let state = State::Read { snapshot, file: Box::new(file), offset };
                raft.taking.enter(state, now);
                self.send_to_machine(slot, MachineWork::ReadPinned(snapshot, 0));
            }
            Err(error) => self.file_failed(slot, &error),
        }
    }

    /// Writes a piece of the pinned state to the file.
    pub fn on_pinned_piece(&mut self, slot: usize, piece: Option<SnapshotChunk>) {
        let now = self.now;
        let Some(raft) = &mut self.slots[slot].raft else { return };
        let State::Read { snapshot, mut file, offset } = std::mem::take(&mut raft.taking.state)
        else {
            return;
        };
        let Some(piece) = piece.filter(|piece| piece.offset == offset) else {
            drop(file);
            return self.finish_taking(slot);
        };
        if let Err(error) = file.push(&piece.bytes) {
            drop(file);
            return self.file_failed(slot, &error);
        }
        let offset = offset + piece.bytes.len() as u64;
        if !piece.last {
            raft.taking.enter(State::Read { snapshot, file, offset }, now);
            return self.send_to_machine(slot, MachineWork::ReadPinned(snapshot, offset));
        }
        match file.finish() {
            Ok(taken) => {
                self.coverage.count("snapshots taken");
                let kept = raft.store.all();
                let here = &mut self.slots[slot];
                // A newer snapshot may have arrived from the leader.
                here.snapshot = here.snapshot.max(taken.meta.last);
                let oldest =
                    kept.first().map_or(taken.meta.last.index, |kept| kept.meta.last.index);
                self.send_to_entries(
                    slot,
                    EntriesEvent::SnapshotTaken { meta: taken.meta, oldest },
                );
                self.finish_taking(slot);
            }
            Err(error) => self.file_failed(slot, &error),
        }
    }

    fn file_failed(&mut self, slot: usize, error: &SnapshotError) {
        self.coverage.count("snapshots that failed");
        self.print(|| format!("slot {slot}: {error}"));
        self.finish_taking(slot);
        self.end_if_failed(slot);
    }

    fn finish_taking(&mut self, slot: usize) {
        let Some(raft) = &mut self.slots[slot].raft else { return };
        raft.taking.enter(State::Idle, self.now);
    }
}
