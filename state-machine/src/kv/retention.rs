//! How much of the history is kept: what no client has compacted, up to a limit.
//!
//! From level 7 on, the log sets that limit, and one entry deletes only so many pages. A watch that keeps
//! up is still a few entries behind the store. So the newest pages outlive a compaction, and outlines
//! outlive their pages.

use protocol::etcd::Refusal;
use protocol::etcd::inquiry::{self, DEFAULT_HISTORY_BYTES};
use protocol::machine::agenda::Event;

use super::batch::{Batch, KEY_WEIGHT_BYTES, Stop};
use super::history::Page;
use super::outlines;
use super::own::{self, Ledger, PageId, Retention};
use crate::machine::MachineError;

/// Pages are deleted in bulk: down to this much below the limit, or a 32nd of it if that is less.
const BULK_BYTES: u64 = 1 << 20;
/// So much outlives a compaction (4 MiB), or an eighth of the limit if that is less.
const FOR_WATCHES_BYTES: u64 = 4 << 20;
/// Most bytes of outlines without a page (2 MiB). Each counts as at least [`MIN_ORPHAN_BYTES`].
const MAX_ORPHANS_BYTES: u64 = 2 << 20;
const MIN_ORPHAN_BYTES: u64 = 128;
/// Most pages that one entry deletes. The store then asks for the next entry.
const MAX_DELETED_PAGES: usize = 2048;

impl Retention {
    /// Returns the first revision from which a watch can see whether its keys have changed.
    pub(super) fn known_from(self, has_begun: bool) -> i64 {
        if has_begun { self.outlined } else { self.outlined.max(self.compacted) }.cast_signed()
    }
}

impl Batch<'_> {
    /// Gives the history the form of the current level. No command can take this back.
    pub(super) fn follow_level(&mut self) -> Result<(), MachineError> {
        if !self.has_history || !self.semantics.has_retention || self.ledger.retention.is_some() {
            return Ok(());
        }
        let Ledger { first_revision, deleted_revision, term_began_ms, .. } = self.ledger;
        let oldest = PageId::first_with(deleted_revision.cast_signed());
        let outline = |(id, events)| Ok((id, outlines::of(Page { id, events })?));
        let all = self.older(own::PAGES, oldest).map(|page| page.and_then(outline));
        for (id, outline) in all.collect::<Result<Vec<_>, _>>()? {
            self.add_outline(id, outline);
        }
        self.ledger.retention = Some(Retention {
            compacted: first_revision,
            outlined: first_revision,
            oldest_page: oldest,
            oldest_outline: oldest,
            ..Retention::default()
        });
        self.ledger.pauses =
            own::Pauses { total_ms: 0, noted_ms: term_began_ms, full_from_ms: term_began_ms };
        Ok(())
    }

    /// Takes the limit that an event names.
    pub(super) fn set_limit(&mut self, event: &Event) -> Result<(), MachineError> {
        if self.semantics.has_retention && event.history_bytes.is_some() {
            self.begin_history()?;
        }
        if let Some(Retention { limit_bytes, .. }) = &mut self.ledger.retention {
            *limit_bytes = event.history_bytes.or(*limit_bytes).or(event.first_history_bytes);
        }
        Ok(())
    }

    fn limit_bytes(&self) -> u64 {
        self.ledger.retention.and_then(|it| it.limit_bytes).unwrap_or(DEFAULT_HISTORY_BYTES)
    }

    pub(super) fn report(&self, misses: u64) -> inquiry::Retention {
        let mut report = inquiry::Retention::default();
        report.limit_bytes = self.ledger.retention.and_then(|it| it.limit_bytes);
        report.first_revision = self.ledger.first_revision.cast_signed();
        (report.bytes, report.revision, report.misses) =
            (self.ledger.pages_bytes, self.revision(), misses);
        report
    }

    /// Notes whether the limit is to blame that a reader does not get this revision.
    pub(super) fn note_refused(&self, revision: i64) {
        let Ledger { first_revision, retention, .. } = self.ledger;
        let cut = retention.map(|it| it.compacted.cast_signed()..first_revision.cast_signed());
        self.has_missed.set(self.has_missed.get() || cut.is_some_and(|it| it.contains(&revision)));
    }

    /// Forgets the history before a revision. It succeeds if only the limit has done that before.
    pub(super) fn compact(&mut self, revision: i64) -> Result<(), Stop> {
        if revision > self.revision() {
            return Err(Refusal::FutureRevision.into());
        }
        let Ledger { first_revision, began_empty_at, retention, .. } = self.ledger;
        let compacted = retention.map_or(first_revision, |it| it.compacted);
        // Nobody has compacted the first revision of a new store.
        if revision < compacted.cast_signed().saturating_add((compacted != began_empty_at).into()) {
            return Err(Refusal::Compacted.into());
        }
        let revision = revision.cast_unsigned();
        (self.ledger.first_revision, self.ledger.began_empty_at) =
            (first_revision.max(revision), 0);
        self.ledger.retention.iter_mut().for_each(|it| it.compacted = revision);
        Ok(self.trim()?)
    }

    pub(super) fn is_trim_due(&self) -> bool {
        self.ledger.pages_bytes > self.limit_bytes()
            || self.ledger.retention.is_some_and(|it| it.is_trimming)
    }

    /// Deletes the pages that are compacted, and the oldest ones beyond the limit.
    pub(super) fn trim(&mut self) -> Result<(), MachineError> {
        let (mut ledger, mut ids, limit) = (self.ledger, Vec::new(), self.limit_bytes());
        let (kind, from, spared_bytes, most) = match ledger.retention {
            Some(it) => {
                (own::OUTLINES, it.oldest_page, FOR_WATCHES_BYTES.min(limit / 8), MAX_DELETED_PAGES)
            }
            None => (
                own::PAGES,
                PageId::first_with(ledger.deleted_revision.cast_signed()),
                0,
                usize::MAX,
            ),
        };
        for sheet in self.older(kind, from).take(most) {
            let (id, sheet) = sheet?;
            let own_bytes = sheet.len() as u64;
            let page_bytes = if kind == own::OUTLINES { outlines::page_bytes(&sheet)? } else { 0 };
            let left_bytes = ledger.pages_bytes.saturating_sub(own_bytes + page_bytes);
            let is_compacted =
                id.last_revision < ledger.first_revision && left_bytes >= spared_bytes;
            if !is_compacted && ledger.pages_bytes <= limit - BULK_BYTES.min(limit / 32) {
                break;
            }
            ledger.pages_bytes = left_bytes;
            ledger.first_revision = ledger.first_revision.max(id.last_revision.saturating_add(1));
            ledger.deleted_revision = id.last_revision;
            if let Some(retention) = &mut ledger.retention {
                retention.oldest_page = id.next();
                retention.orphans_bytes += own_bytes.max(MIN_ORPHAN_BYTES);
            }
            ids.push(id);
        }
        ledger.retention.iter_mut().for_each(|it| it.is_trimming = ids.len() == most);
        self.ledger = ledger;
        self.delete(own::PAGES, ids);
        self.trim_orphans()
    }

    fn trim_orphans(&mut self) -> Result<(), MachineError> {
        let too_many = |it: &Retention| it.orphans_bytes > MAX_ORPHANS_BYTES;
        let Some(mut retention) = self.ledger.retention.filter(too_many) else { return Ok(()) };
        let mut ids = Vec::new();
        for outline in self.older(own::OUTLINES, retention.oldest_outline) {
            let (id, outline) = outline?;
            if !too_many(&retention) {
                break;
            }
            let bytes = (outline.len() as u64).max(MIN_ORPHAN_BYTES);
            retention.orphans_bytes = retention.orphans_bytes.saturating_sub(bytes);
            retention.outlined = retention.outlined.max(id.last_revision.saturating_add(1));
            retention.oldest_outline = id.next();
            ids.push(id);
        }
        self.ledger.retention = Some(retention);
        self.delete(own::OUTLINES, ids);
        Ok(())
    }

    fn delete(&mut self, kind: u8, ids: Vec<PageId>) {
        self.copied_bytes += ids.len() * KEY_WEIGHT_BYTES;
        for id in ids {
            self.write_own(id.key(kind), None);
        }
    }
}
