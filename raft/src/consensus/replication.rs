//! Log replication by the leader (paper §5.3; pipelining: thesis §10.2.1).
//!
//! Appends are sent at the end of a step. So all commands of a step share one append per peer. A
//! heartbeat is an empty append after the last entry sent. Its response does not wait for a sync.
//! It also reveals a lost append within one heartbeat interval.

use super::Raft;
use super::io::{Fetch, Output};
use super::leader::Leader;
use super::log::within_bytes;
use super::message::{AppendRequest, AppendResponse, Message, SnapshotResponse};
use super::progress::{Mode, Progress, Rejection};
use super::replica::{Common, Replica};
use super::types::{Entry, Index, NodeId};

/// Maximum number of entries per read from disk.
const MAX_FETCH_ENTRIES: u64 = 4096;

/// Pending reads from disk, for peers that are far behind. Peers share a read of the same entries.
#[derive(Clone, Debug, Default)]
pub(super) struct Fetches {
    running: Vec<(Fetch, u32)>,
}

impl Fetches {
    /// Requests the entries `from ..= to`, unless a pending read includes `from`.
    fn want(&mut self, from: Index, to: Index, output: &mut Output) {
        if self.running.iter().any(|(fetch, _)| (fetch.from..=fetch.to).contains(&from)) {
            return;
        }
        let to = to.min(Index(from.0 + MAX_FETCH_ENTRIES - 1));
        let fetch = Fetch { from, to };
        self.running.push((fetch, 0));
        output.fetch.push(fetch);
    }

    /// Removes the read that starts at `first`.
    fn done(&mut self, first: Index) {
        self.running.retain(|(fetch, _)| fetch.from != first);
    }

    /// Drops a read after an election timeout, so that it is requested again.
    pub(super) fn tick(&mut self, election_ticks: u32) {
        self.running.retain_mut(|(_, age_ticks)| {
            *age_ticks += 1;
            *age_ticks < election_ticks
        });
    }
}

impl Replica<Leader> {
    /// Sends pending entries to all peers. Called at the end of each step of a leader.
    pub(super) fn replicate(&mut self) {
        let read_seq = self.role.reads.seq();
        for (&peer, progress) in &mut self.role.progress {
            replicate_to(&mut self.common, &mut self.role.fetches, peer, progress, read_seq);
        }
        let sent = self.role.progress.values().map(|peer| peer.next_index.prev()).min();
        self.common.release_entries(sent.unwrap_or(Index(u64::MAX)));
    }

    /// Sends an empty append to all peers. It confirms leadership, carries commit index and read
    /// round, and probes.
    pub(super) fn heartbeat(&mut self) {
        let read_seq = self.role.reads.seq();
        for (&peer, progress) in &mut self.role.progress {
            if let Mode::Probe { waiting } = &mut progress.mode {
                *waiting = true;
            }
            send_append(&mut self.common, peer, progress.next_index.prev(), Vec::new(), read_seq);
        }
    }

    pub(super) fn on_append_response(mut self, peer: NodeId, response: AppendResponse) -> Raft {
        let last = self.common.log.last().index;
        let Some(progress) = self.role.progress.get_mut(&peer) else { return self.into() };
        if response.read_seq > self.role.reads.seq() {
            self.common.drop_message(peer, "response to an unknown read round");
            return self.into();
        }
        let outcome = Rejection::split(response.outcome);
        if outcome.is_ok_and(|match_index| match_index > last) {
            self.common.drop_message(peer, "match index after the end of the log");
            return self.into();
        }
        progress.record_response(response.read_seq);
        progress.applied = response.applied;
        let advanced = match outcome {
            Ok(match_index) => {
                let election_ticks = self.common.config.election_ticks_min;
                progress.accepted(match_index, &self.common.log, election_ticks)
            }
            Err(rejection) => {
                progress.rejected(rejection, &self.common.log);
                false
            }
        };
        self.advance_transfer();
        self.serve_reads();
        if advanced { self.advance_commit() } else { self.into() }
    }

    /// Handles the end of a snapshot transfer. If the peer still needs a snapshot, the next probe
    /// shows it.
    pub(super) fn on_snapshot_response(mut self, peer: NodeId, response: SnapshotResponse) -> Raft {
        let last = self.common.log.last().index;
        let installed = response.installed.map(|id| id.index);
        if installed.is_some_and(|index| index > last) {
            self.common.drop_message(peer, "snapshot after the end of the log");
            return self.into();
        }
        let Some(progress) = self.role.progress.get_mut(&peer) else { return self.into() };
        progress.record_response(0);
        let election_ticks = self.common.config.election_ticks_min;
        let advanced = installed
            .is_some_and(|index| progress.accepted(index, &self.common.log, election_ticks));
        // The transfer is over, but the peer still lacks entries before our log: the transfer
        // failed, or the installed snapshot is too old.
        if progress.is_sent_snapshot() {
            progress.probe(last_withheld(&self.common));
        }
        if advanced { self.advance_commit() } else { self.into() }
    }

    /// Probes the peer with the next heartbeat, because the messages in flight are lost. A snapshot
    /// transfer continues, and the log after the snapshot is still kept.
    pub(super) fn on_peer_unreachable(mut self, peer: NodeId) -> Raft {
        if let Some(progress) = self.role.progress.get_mut(&peer)
            && !progress.is_sent_snapshot()
        {
            progress.probe(last_withheld(&self.common));
        }
        self.into()
    }

    /// The snapshot transfer failed: probes the peer with the next heartbeat.
    pub(super) fn on_snapshot_failed(mut self, peer: NodeId) -> Raft {
        if let Some(progress) = self.role.progress.get_mut(&peer)
            && progress.is_sent_snapshot()
        {
            progress.probe(last_withheld(&self.common));
        }
        self.into()
    }

    /// Returns the last entry that may be compacted. Peers need the entries after it.
    pub(super) fn needed_by_peers(&self) -> Option<Index> {
        let silence_ticks = self.common.config.election_ticks_min;
        self.role.progress.values().filter_map(|peer| peer.keep_log_after(silence_ticks)).min()
    }

    /// Sends entries that were read from disk to the peers that need them. They are not cached.
    pub(super) fn on_fetched(mut self, entries: &[Entry]) -> Raft {
        let Some(first) = entries.first().map(|entry| entry.id.index) else { return self.into() };
        self.role.fetches.done(first);
        if !entries.iter().all(|entry| self.common.log.contains(entry.id)) {
            return self.into();
        }
        let read_seq = self.role.reads.seq();
        for (&peer, progress) in &mut self.role.progress {
            let skip = progress
                .next_index
                .0
                .checked_sub(first.0)
                .and_then(|skip| usize::try_from(skip).ok());
            let wanted = skip.and_then(|skip| entries.get(skip..)).unwrap_or_default();
            send_window(&mut self.common, peer, progress, wanted, read_seq);
        }
        self.into()
    }
}

/// Sends a peer everything that its mode and its window allow.
fn replicate_to(
    common: &mut Common,
    fetches: &mut Fetches,
    peer: NodeId,
    progress: &mut Progress,
    read_seq: u64,
) {
    if needs_snapshot(common, progress) {
        offer_snapshot(common, peer, progress);
    }
    match &mut progress.mode {
        Mode::Probe { waiting } if !*waiting => {
            *waiting = true;
            send_append(common, peer, progress.next_index.prev(), Vec::new(), read_seq);
        }
        Mode::Replicate { window }
            if window.has_room(&common.config)
                && progress.next_index <= common.log.last().index =>
        {
            let first_cached = common.log.first_cached();
            if progress.next_index < first_cached {
                fetches.want(progress.next_index, first_cached.prev(), &mut common.output);
            } else {
                send_cached(common, peer, progress, read_seq);
            }
        }
        Mode::Probe { .. } | Mode::Replicate { .. } | Mode::Snapshot { .. } => {}
    }
}

/// Returns the last entry that peers get only as part of a snapshot. With a snapshot, that includes
/// entry 1, even if the log has it. So a new node does not run old commands with newer code.
fn last_withheld(common: &Common) -> Index {
    common.log.base().index.max(Index(common.snapshot.is_some().into()))
}

/// Whether to offer a snapshot: the next entry for the peer is withheld, and no snapshot is being
/// sent.
fn needs_snapshot(common: &Common, progress: &Progress) -> bool {
    !progress.is_sent_snapshot() && progress.next_index <= last_withheld(common)
}

fn offer_snapshot(common: &mut Common, peer: NodeId, progress: &mut Progress) {
    let meta = common.snapshot.clone().expect("the log is compacted only up to a snapshot");
    progress.offer_snapshot(meta.last.index);
    common.send(peer, Message::InstallSnapshot(meta));
}

/// Sends cached entries until the window is full.
fn send_cached(common: &mut Common, peer: NodeId, progress: &mut Progress, read_seq: u64) {
    loop {
        let (from, last) = (progress.next_index, common.log.last().index);
        let Mode::Replicate { window } = &mut progress.mode else { return };
        if from > last || !window.has_room(&common.config) {
            return;
        }
        let entries = common.log.cached(from, last, common.config.max_append_bytes);
        send_entries(common, peer, progress, entries, read_seq);
    }
}

/// Sends `entries`, which start at `next_index`, until the window is full.
fn send_window(
    common: &mut Common,
    peer: NodeId,
    progress: &mut Progress,
    mut entries: &[Entry],
    read_seq: u64,
) {
    while !entries.is_empty() {
        let Mode::Replicate { window } = &mut progress.mode else { return };
        if !window.has_room(&common.config) {
            return;
        }
        let chunk: Vec<Entry> =
            within_bytes(entries.iter(), common.config.max_append_bytes).cloned().collect();
        entries = &entries[chunk.len()..];
        send_entries(common, peer, progress, chunk, read_seq);
    }
}

fn send_entries(
    common: &mut Common,
    peer: NodeId,
    progress: &mut Progress,
    entries: Vec<Entry>,
    read_seq: u64,
) {
    let Some(last) = entries.last().map(|entry| entry.id.index) else { return };
    if let Mode::Replicate { window } = &mut progress.mode {
        window.push(last, entries.iter().map(Entry::weight_bytes).sum());
    }
    let prev = progress.next_index.prev();
    progress.next_index = last.next();
    send_append(common, peer, prev, entries, read_seq);
}

/// Sends an append after `prev`. If `prev` is withheld, sends it further on: the response
/// still shows that the peer is alive, and whether it still needs a snapshot.
fn send_append(common: &mut Common, peer: NodeId, prev: Index, entries: Vec<Entry>, read_seq: u64) {
    let prev = if entries.is_empty() { prev.max(last_withheld(common)) } else { prev };
    let prev = common.log.id_at(prev).unwrap_or_else(|| common.log.base());
    let (commit_index, serves) = (common.commit_index(), common.serves());
    let request = AppendRequest { prev, entries, commit_index, read_seq, serves };
    common.send(peer, Message::Append(request));
}
