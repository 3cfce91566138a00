//! The versions of the program on one machine: its files, their copies, and which of them runs.
//! Models `state_machine::programs::versions`, which needs real files.
//!
//! The number of a version is its [rule](crate::kv_program::refuses): each refuses other commands.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use protocol::machine::versions::{Offer, Report, Version};

/// The version with which every cluster begins.
pub const FIRST_VERSION: Version = Version(1);
/// A version that cannot load the state of the others.
pub const UNFIT_VERSION: Version = Version(4);
/// A version that ends at some commands, each time.
pub const BREAKING_VERSION: Version = Version(5);
/// After this many failed starts in a row, a version cannot run.
const FAILED_STARTS: u32 = 3;

#[derive(Debug)]
pub struct Shelf {
    /// The version of the program's files. They are not in the directory of the node.
    pub files: Version,
    pub copies: BTreeSet<Version>,
    pub offer: Option<Offer>,
    /// The version that raft has named last. It is stored.
    needed: Option<Version>,
    /// The version that the process reports to raft.
    pub(super) running: Option<Version>,
    pub(super) failed_starts: u32,
    /// Planted violation: the files run in the place of a copy.
    ignores_copies: bool,
    /// Entries that were applied and not checked yet, each with the version whose rules they got.
    pub applied: Vec<(Version, RangeInclusive<u64>)>,
}

impl Shelf {
    /// Returns the shelf of a new node.
    pub fn new(files: Version, ignores_copies: bool) -> Self {
        let (copies, applied) = (BTreeSet::new(), Vec::new());
        let (offer, needed, running) = (None, None, None);
        Self { files, copies, offer, needed, running, failed_starts: 0, ignores_copies, applied }
    }

    /// Deletes what is in the directory of the node.
    pub fn erase(&mut self) {
        *self = Self::new(self.files, self.ignores_copies);
    }

    /// Keeps a copy of the files, and offers their version.
    pub fn offer_files(&mut self, by_operator: bool) {
        let number = self.offer.map_or(0, |last| last.number + 1);
        self.copies.insert(self.files);
        self.offer = Some(Offer { version: self.files, recompute: false, by_operator, number });
    }

    /// The offer with which a version has come is no longer an operator's once raft needs another version.
    pub fn spend_offer(&mut self, needed: Option<Version>) {
        if let Some(offer) =
            self.offer.as_mut().filter(|_| needed.is_some() && needed != self.needed)
        {
            offer.by_operator &= Some(offer.version) != self.needed;
        }
    }

    /// Records which version raft needs. `None` changes nothing.
    pub fn follow(&mut self, needed: Option<Version>) -> Report {
        if needed.is_some() && needed != self.needed {
            (self.needed, self.failed_starts) = (needed, 0);
        }
        let cannot_run = self.needed.filter(|_| self.failed_starts >= FAILED_STARTS);
        Report { offer: self.offer, cannot_run, ..Report::default() }
    }

    /// Begins a start. Returns the version whose rules the program has; `None` without a copy.
    pub(super) fn launch(&mut self) -> Option<Version> {
        // Until the program is ready.
        self.failed_starts += 1;
        let version = self.needed.unwrap_or(self.files);
        if version == self.files && self.copies.insert(version) {
            self.offer_files(false);
        }
        self.running = self.copies.get(&version).copied();
        self.running.map(|copy| if self.ignores_copies { self.files } else { copy })
    }

    /// Returns the needed version, if another one runs.
    pub(super) fn replacement(&self) -> Option<Version> {
        self.needed.filter(|needed| self.running.is_some_and(|running| running != *needed))
    }
}
