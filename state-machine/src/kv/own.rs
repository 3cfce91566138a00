//! The records that the store keeps for itself, beside the keys of its users. So they are in the same
//! atomic writes and snapshots, with any [`Engine`](super::Engine).
//!
//! Their keys begin with [`PREFIX`], which commands refuse. Numbers are 8 bytes, big-endian.
//!
//! | key after the prefix | value |
//! |---|---|
//! | 0 | the [`Ledger`], in postcard |
//! | 1, time, id of a lease | empty: check this lease at this time |
//! | 2 | the newest page of the [history](super::history) |
//! | 3, its last revision, its number | an older page |
//! | 4, id of a lease, 0, a key | empty: this key belongs to the lease |
//! | 4, id of a lease, 1 | the lease, in postcard |
//! | 5, its last revision, its number | the [outline](super::outlines) of an older page; from level 7 on |

use bytes::Bytes;
use protocol::wire::why_undecodable;
use serde::{Deserialize, Serialize};

use crate::machine::MachineError;

/// Random bytes, which no key of an earlier release has by accident.
pub(super) const PREFIX: &[u8; 12] = b"\x00\x00\xd7\x1c\x9e\x62\xfb\x08\xa5\x43\xe1\x7a";
/// The first key after all of these.
pub(super) const END: &[u8; 12] = b"\x00\x00\xd7\x1c\x9e\x62\xfb\x08\xa5\x43\xe1\x7b";
/// Most bytes that such a key has, besides the key of a user.
pub(super) const MAX_HEAD_BYTES: usize = PREFIX.len() + 17;

pub(super) const LEDGER: &[u8; 13] = b"\x00\x00\xd7\x1c\x9e\x62\xfb\x08\xa5\x43\xe1\x7a\x00";
pub(super) const CHECKS: u8 = 1;
pub(super) const NEWEST_PAGE: u8 = 2;
pub(super) const PAGES: u8 = 3;
pub(super) const LEASES: u8 = 4;
pub(super) const OUTLINES: u8 = 5;
/// Length of the prefix and the kind.
pub(super) const KIND_BYTES: usize = PREFIX.len() + 1;

/// Where history and leases stand. A store has it from its first command of level 3 on. Until then,
/// a put reads nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ledger {
    /// The last applied entry. The engine has another one only after `--load`.
    pub(super) applied: u64,
    /// Index of the last entry that has changed a key.
    pub(super) revision: u64,
    /// The history is complete from this revision on.
    pub(super) first_revision: u64,
    /// Index at which the history has begun, if the store had no key then. Otherwise, and after a
    /// compaction, 0.
    pub(super) began_empty_at: u64,
    /// Number of the newest page.
    pub(super) newest_page: u64,
    /// Size of the older pages, with their outlines.
    pub(super) pages_bytes: u64,
    /// Last revision of the older pages.
    pub(super) paged_revision: u64,
    /// Last revision of the deleted pages.
    pub(super) deleted_revision: u64,
    /// Term of the last entry that has concerned leases, and the first time of such an entry in it.
    pub(super) term: u64,
    pub(super) term_began_ms: u64,
    /// How far the cluster's time was set back. The times of leases have this added.
    pub(super) set_back_ms: u64,
    /// No lease needs a check before this time. `None` if there is no lease.
    pub(super) next_check_ms: Option<u64>,
    /// From level 7 on. It is stored after the fields above, and so is the next one.
    #[serde(skip)]
    pub(super) retention: Option<Retention>,
    #[serde(skip)]
    pub(super) pauses: Pauses,
}

/// Names a page, and orders it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PageId {
    pub(super) last_revision: u64,
    pub(super) number: u64,
}

impl PageId {
    /// Returns an id before all pages that have this revision, or a later one.
    pub(super) fn first_with(revision: i64) -> Self {
        Self { last_revision: revision.cast_unsigned(), number: 0 }
    }

    /// Returns an id between this page and the next one.
    pub(super) fn next(self) -> Self {
        Self { number: self.number.saturating_add(1), ..self }
    }

    /// Returns the key of the page, or of its outline.
    pub(super) fn key(self, kind: u8) -> Bytes {
        key(kind, &[self.last_revision, self.number], &[])
    }
}

/// How much of the history is [kept](super::retention).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Retention {
    /// `None` until it is set.
    pub(super) limit_bytes: Option<u64>,
    /// Without the limit, the history would begin at this revision.
    pub(super) compacted: u64,
    /// The outlines are complete from this revision on.
    pub(super) outlined: u64,
    /// There is no page before this one, and no outline before the second.
    pub(super) oldest_page: PageId,
    pub(super) oldest_outline: PageId,
    /// Size of the outlines whose page is deleted.
    pub(super) orphans_bytes: u64,
    /// Whether the last entry has left pages that must be deleted.
    pub(super) is_trimming: bool,
}

/// The time that has counted against no lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::struct_field_names, reason = "the unit")]
pub(super) struct Pauses {
    /// All of it. The times of leases have this subtracted.
    pub(super) total_ms: u64,
    /// The time of leases at the last entry that has concerned them.
    pub(super) noted_ms: u64,
    /// When the last term below level 7 began. It has given all leases their full time.
    pub(super) full_from_ms: u64,
}

impl Ledger {
    pub(super) fn encode(&self) -> Bytes {
        match self.retention {
            Some(retention) => encode(&(self, retention, self.pauses)),
            None => encode(self),
        }
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, MachineError> {
        let (mut ledger, rest): (Self, _) =
            postcard::take_from_bytes(bytes).map_err(|error| damaged(why_undecodable(&error)))?;
        if !rest.is_empty() {
            let (retention, pauses) = decode(rest)?;
            (ledger.retention, ledger.pauses) = (Some(retention), pauses);
        }
        Ok(ledger)
    }
}

pub(super) fn key(kind: u8, numbers: &[u64], rest: &[u8]) -> Bytes {
    let mut key = Vec::with_capacity(MAX_HEAD_BYTES + rest.len());
    key.extend(PREFIX);
    key.push(kind);
    key.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
    key.extend(rest);
    key.into()
}

/// Returns the first numbers of a key, if it is of this kind.
pub(super) fn numbers<const N: usize>(kind: u8, key: &[u8]) -> Option<[u64; N]> {
    let (numbers, _) = key.strip_prefix(PREFIX)?.strip_prefix(&[kind])?.as_chunks();
    Some(numbers.first_chunk()?.map(u64::from_be_bytes))
}

pub(super) fn encode(record: &impl Serialize) -> Bytes {
    postcard::to_vec(record).expect("memory can be written").into()
}

pub(super) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, MachineError> {
    postcard::from_bytes(bytes).map_err(|error| damaged(why_undecodable(&error)))
}

pub(super) fn damaged(error: impl std::fmt::Display) -> MachineError {
    MachineError::Damaged { doing: "reading the history or a lease", what: error.to_string() }
}
