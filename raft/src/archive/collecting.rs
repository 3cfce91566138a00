//! Gets entries and versions from a node. All calls block.

use std::io::Cursor;
use std::time::Duration;

use protocol::client::archive::{Base64, Point, Stretch, VersionFile};
use protocol::client::operator::{CallError, Operator, Request};
use protocol::machine::versions::Version;
use protocol::wall_clock_ms;
use protocol::wire::{Credentials, Endpoint};
use serde::de::DeserializeOwned;
use tokio::runtime::Runtime;

use super::late::Late;
use super::name::Kind;
use super::{ArchiveError, NewFile, Origin};
use crate::command::{Command, Tagged};
use crate::consensus::{Entry, Index, LogId, Payload, Term};
use crate::pipeline::entries;

/// A node that takes longer may be gone, and another one has the same entries.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// A connection to a node.
#[derive(Debug)]
pub struct Link {
    node: Operator,
    runtime: Runtime,
    is_of_node: bool,
}

impl Link {
    /// # Errors
    /// The node does not answer, or refuses.
    pub fn connect(at: &Endpoint, credentials: Option<&Credentials>) -> Result<Self, ArchiveError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| CallError::Failed(error.to_string()))?;
        let node = runtime.block_on(Operator::connect(at, credentials, 0, ANSWER_LIMIT))?;
        Ok(Self { node, runtime, is_of_node: false })
    }

    /// Sets whether it belongs to the archiver that the node has started.
    #[must_use]
    pub fn of_node(self, is_of_node: bool) -> Self {
        Self { is_of_node, ..self }
    }

    /// Returns the entries from this one on. 0 asks for none, and for the end of the log.
    ///
    /// # Errors
    /// The node does not answer, or refuses.
    pub fn entries(&self, from: u64) -> Result<Collected, ArchiveError> {
        // The end of the log says nothing about what the archive has.
        let is_noted = self.is_of_node && from > 0;
        let request =
            if is_noted { Request::EntriesToArchive { from } } else { Request::Entries { from } };
        let Stretch {
            cluster,
            machine,
            first,
            entries,
            committed,
            leads,
            has_tables,
            runs_once,
            ..
        } = self.call(&request)?;
        let cluster = u128::from_str_radix(&cluster, 16).map_err(|_no_id| invalid())?;
        let bytes = entries.bytes().ok_or_else(invalid)?.into();
        let before = LogId::new(Term(0), Index(first.checked_sub(1).ok_or_else(invalid)?));
        let entries = entries::decode(before, &bytes).map_err(|_malformed| invalid())?;
        let next = first + entries.len() as u64;
        let mut new = Collected {
            origin: Origin { cluster, machine },
            first,
            next,
            leads,
            runs_once: has_tables.then_some(runs_once),
            complete: (leads && next > committed.index).then_some(committed),
            time_ms: entries.iter().find_map(stamp_ms),
            ..Collected::default()
        };
        new.begins_results = entries.iter().find(|it| begins_results(it)).map(|it| it.id.index.0);
        for (index, late) in entries.iter().filter_map(|it| Some((it.id.index.0, Late::of(it)?))) {
            new.has_decisions = true;
            new.reaches = new.reaches.into_iter().chain(late.reaches()).min();
            if matches!(late, Late::Recompute) {
                new.recompute = Some((new.recompute.map_or(index, |(from, _)| from), index));
            }
            if let Late::Switch(version, _) = late {
                new.versions.push((version, index));
            }
        }
        drop(entries);
        Ok(Collected { bytes: bytes.into(), ..new })
    }

    /// Returns the node's copy of a version, as the file for the entry `index`.
    ///
    /// # Errors
    /// The node has no copy, or does not answer.
    pub fn version(
        &self,
        origin: &Origin,
        version: Version,
        index: u64,
    ) -> Result<NewFile<'static>, ArchiveError> {
        let files: Vec<VersionFile> = self.call(&Request::VersionFiles { version })?;
        let mut content = Vec::new();
        for VersionFile { path, bytes, .. } in &files {
            let mut offset = 0;
            while offset < *bytes {
                let piece: Base64 =
                    self.call(&Request::ReadVersion { version, path: path.clone(), offset })?;
                let fits = |piece: &Vec<u8>| (1..=bytes - offset).contains(&(piece.len() as u64));
                let piece = piece.bytes().filter(fits).ok_or_else(invalid)?;
                offset += piece.len() as u64;
                content.extend(piece);
            }
        }
        let name = origin.name(Kind::Version(version), index, index, wall_clock_ms());
        let mut new = NewFile::new(origin, name, content.len() as u64, Cursor::new(content));
        new.header.files = files;
        Ok(new)
    }

    /// Makes any other call.
    ///
    /// # Errors
    /// The node does not answer, or refuses.
    pub fn call<T: DeserializeOwned>(&self, request: &Request) -> Result<T, CallError> {
        self.runtime.block_on(self.node.call(request, ANSWER_LIMIT))
    }
}

fn invalid() -> CallError {
    CallError::NoAnswer("its answer is invalid".to_owned())
}

fn begins_results(entry: &Entry) -> bool {
    matches!(&entry.payload, Payload::Command(it) if Tagged::begins_results(it))
}

pub(super) fn stamp_ms(entry: &Entry) -> Option<u64> {
    let Payload::Command(payload) = &entry.payload else { return None };
    Some(Command::time_ms_of(payload)).filter(|time_ms| *time_ms > 0)
}

/// Consecutive entries that no file has yet.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Collected {
    /// Their cluster.
    pub origin: Origin,
    /// The index of the first one.
    pub first: u64,
    /// The index after the last one.
    pub next: u64,
    /// Whether the last ones came from the leader.
    pub leads: bool,
    /// Whether the log keeps what the commands write, so that a new backup needs no program. `None` without tables.
    pub runs_once: Option<bool>,
    /// The last moment up to which they are known to be all.
    pub complete: Option<Point>,
    /// The versions that they name, each with its entry.
    pub versions: Vec<(Version, u64)>,
    /// The earliest entry that they skip, or give to another version.
    reaches: Option<u64>,
    recompute: Option<(u64, u64)>,
    /// The entry at which results begin. Only a later backup can be restored without the program.
    begins_results: Option<u64>,
    bytes: Vec<u8>,
    time_ms: Option<u64>,
    has_decisions: bool,
}

impl Collected {
    /// Their size.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn entries(&self) -> Result<Vec<Entry>, ArchiveError> {
        let before = LogId::new(Term(0), Index(self.first - 1));
        Ok(entries::decode(before, &self.bytes.clone().into()).map_err(|_malformed| invalid())?)
    }

    /// Whether a backup up to this entry does not lead past them.
    pub fn outdate(&self, backup: u64) -> bool {
        self.recompute.is_some()
            || self.reaches.is_some_and(|entry| entry <= backup)
            || self.begins_results.is_some_and(|entry| entry > backup)
    }

    /// Adds those that follow.
    pub fn extend(&mut self, later: Self) {
        debug_assert_eq!(self.next, later.first);
        (self.origin, self.next, self.leads) = (later.origin, later.next, later.leads);
        (self.complete, self.time_ms) =
            (later.complete.or(self.complete), self.time_ms.or(later.time_ms));
        self.versions.extend(later.versions);
        self.reaches = self.reaches.into_iter().chain(later.reaches).min();
        let both = self.recompute.zip(later.recompute).map(|((from, _), (_, to))| (from, to));
        self.recompute = both.or(self.recompute).or(later.recompute);
        self.begins_results = self.begins_results.or(later.begins_results);
        self.has_decisions |= later.has_decisions;
        self.bytes.extend(later.bytes);
    }

    /// Forgets them, and waits for the entry `next`.
    pub fn begin_at(&mut self, next: u64) {
        let Self { origin, mut bytes, leads, .. } = std::mem::take(self);
        bytes.clear();
        *self = Self { origin, first: next, next, leads, bytes, ..Self::default() };
    }

    /// Returns their file, unless there are none.
    pub fn file(&self) -> Option<NewFile<'_>> {
        let kind = if self.has_decisions { Kind::Decisions } else { Kind::Entries };
        let kind = self.recompute.map_or(kind, |(from, to)| Kind::Recompute(from, to));
        (self.next > self.first).then(|| {
            let name = self.origin.name(
                kind,
                self.first,
                self.next - 1,
                self.time_ms.unwrap_or_else(wall_clock_ms),
            );
            NewFile::new(&self.origin, name, self.bytes.len() as u64, &self.bytes[..])
        })
    }
}
