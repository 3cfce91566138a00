//! The *outline* of a page of the history names its keys. So a reader passes the changes of other keys
//! without their values. It stays for a while after its page, so those changes end no watch.
//!
//! In postcard: the size of the page, and the list of its [`Change`]s.

use std::iter::once_with;

use bytes::Bytes;
use protocol::etcd::KeyRange;
use protocol::etcd::messages::Event;
use serde::{Deserialize, Serialize};

use super::batch::{Batch, KEY_WEIGHT_BYTES};
use super::history::Page;
use super::own::{self, PageId};
use crate::machine::MachineError;

#[derive(Serialize, Deserialize)]
pub(super) struct Change<'a> {
    /// How far its revision is before the last one of the page.
    age: u64,
    /// Whether the key existed before.
    pub(super) had_pair: bool,
    pub(super) key: &'a [u8],
}

pub(super) struct Outline<'a> {
    last_revision: u64,
    page_bytes: usize,
    changes: Vec<Change<'a>>,
}

/// Returns the encoded outline of a page.
pub(super) fn of(page: Page) -> Result<Bytes, MachineError> {
    let (last_revision, page_bytes) = (page.id.last_revision, page.events.len());
    let events: Vec<Event> =
        page.changes(&KeyRange::of_prefix(Bytes::new()), 0).collect::<Result<_, _>>()?;
    let changes = events.iter().map(|event| Change {
        age: last_revision.saturating_sub(event.revision().cast_unsigned()),
        had_pair: event.prev_kv.is_some(),
        key: event.key(),
    });
    Ok(own::encode(&(page_bytes, changes.collect::<Vec<_>>())))
}

/// Returns the size of the page that an outline belongs to.
pub(super) fn page_bytes(outline: &[u8]) -> Result<u64, MachineError> {
    own::decode(outline)
}

impl<'a> Outline<'a> {
    pub(super) fn decode(id: PageId, bytes: &'a [u8]) -> Result<Self, MachineError> {
        let (page_bytes, changes) = own::decode(bytes)?;
        Ok(Self { last_revision: id.last_revision, page_bytes, changes })
    }

    /// Returns the changes of a range from a revision on.
    pub(super) fn changes(&self, keys: &KeyRange, from: i64) -> impl Iterator<Item = &Change<'a>> {
        self.changes.iter().filter(move |it| {
            self.last_revision.saturating_sub(it.age).cast_signed() >= from && keys.contains(it.key)
        })
    }
}

/// What a reader first gets of a page.
pub(super) enum Sheet {
    Outline(PageId, Bytes),
    /// The newest page has no outline, and none has below level 7.
    Page(Page),
}

impl Sheet {
    pub(super) fn id(&self) -> PageId {
        let (Self::Outline(id, _) | Self::Page(Page { id, .. })) = self;
        *id
    }

    /// Returns whether the page must be read for these changes, and the bytes that it costs the reader.
    pub(super) fn weigh(&self, keys: &KeyRange, from: i64) -> Result<(bool, usize), MachineError> {
        Ok(match self {
            Self::Page(page) => (true, page.events.len()),
            Self::Outline(id, bytes) => {
                let outline = Outline::decode(*id, bytes)?;
                let is_wanted = outline.changes(keys, from).next().is_some();
                (
                    is_wanted,
                    if is_wanted { outline.page_bytes } else { bytes.len() + KEY_WEIGHT_BYTES },
                )
            }
        })
    }

    /// Returns the encoded outline, and the bytes that were read for it.
    pub(super) fn into_outline(self) -> Result<(Bytes, usize), MachineError> {
        let (Self::Outline(_, bytes) | Self::Page(Page { events: bytes, .. })) = &self;
        let read_bytes = bytes.len();
        match self {
            Self::Outline(_, bytes) => Ok((bytes, read_bytes)),
            Self::Page(page) => Ok((of(page)?, read_bytes)),
        }
    }
}

impl Batch<'_> {
    pub(super) fn add_outline(&mut self, id: PageId, outline: Bytes) {
        self.ledger.pages_bytes += outline.len() as u64;
        self.write_own(id.key(own::OUTLINES), Some(outline));
    }

    /// Returns a sheet for each page from this one on.
    pub(super) fn sheets(&self, from: PageId) -> impl Iterator<Item = Result<Sheet, MachineError>> {
        let has_outlines = self.ledger.retention.is_some();
        let sheet = move |(id, bytes)| {
            if has_outlines {
                Sheet::Outline(id, bytes)
            } else {
                Sheet::Page(Page { id, events: bytes })
            }
        };
        let older = self.older(if has_outlines { own::OUTLINES } else { own::PAGES }, from);
        older.map(move |it| it.map(sheet)).chain(once_with(|| self.newest_page().map(Sheet::Page)))
    }

    /// Returns `None` if only the outline is left.
    pub(super) fn page_of(&self, sheet: Sheet) -> Result<Option<Page>, MachineError> {
        match sheet {
            Sheet::Outline(id, _) => self.page_at(id),
            Sheet::Page(page) => Ok(Some(page)),
        }
    }
}
