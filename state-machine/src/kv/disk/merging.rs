//! When the new tables of the store are merged into the older ones.
//!
//! For writes, that should be rare. But an iterator must search each new table. So they are merged
//! early once the iterators have spent about as much time on them as the merge takes. A large memtable
//! counts as such a table, because an iterator passes all its old values of a key.

use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};

use fjall::compaction::Leveled;
use fjall::{Database, Keyspace};
use lsm_tree::AbstractTree;

use crate::os::mutex::locked;

/// New tables are merged when there are this many. With fjall's defaults, each 12 MiB of changes
/// would rewrite up to 256 MiB.
pub(super) const NEW_TABLES: u8 = 12;
/// Size of the first level below the new tables.
const LEVEL_BYTES: u64 = 96 << 20;
/// A memtable of this size is large.
const LARGE_MEMTABLE_BYTES: u64 = 512 << 10;
/// An early merge begins after this many searches in new tables, for each [`SEARCHES_BYTES`] that it
/// may rewrite.
const SEARCHES: u64 = 20_000;
const SEARCHES_BYTES: u64 = 8 << 20;
/// Most usual merges that follow an early one.
const MISSED_MERGES: usize = 8;

/// The rule for writes.
pub(super) fn usual() -> Arc<Leveled> {
    at(NEW_TABLES)
}

/// The library takes the product of both settings as the size of the first level.
fn at(new_tables: u8) -> Arc<Leveled> {
    let rule = Leveled::default().with_l0_threshold(new_tables);
    Arc::new(rule.with_table_target_size(LEVEL_BYTES / u64::from(new_tables)))
}

/// Dropping it waits for the end of a merge.
#[derive(Default)]
pub(super) struct EarlyMerges(Mutex<(u64, Option<JoinHandle<()>>)>);

impl EarlyMerges {
    /// fjall looks for due merges only after its own new tables.
    pub(super) fn note_new_table(&self, database: &Database, keyspace: &Keyspace) {
        let (_, thread) = &mut *locked(&self.0);
        if thread.as_ref().is_some_and(|it| !it.is_finished()) {
            return;
        }
        let keyspace = keyspace.clone();
        let unused_below = database.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        // A merge of fjall meets the same error, and reports it.
        let merge = move || {
            drop((0..MISSED_MERGES).try_for_each(|_| keyspace.tree.compact(usual(), unused_below)));
        };
        *thread = Builder::new().name("merge".to_owned()).spawn(merge).ok();
    }

    pub(super) fn note_iterator(&self, database: &Database, keyspace: &Keyspace) {
        let (searches, thread) = &mut *locked(&self.0);
        let tables = keyspace.l0_table_count();
        let is_large = keyspace.tree.active_memtable().size() >= LARGE_MEMTABLE_BYTES;
        let new = tables as u64 + u64::from(is_large);
        *searches = if new == 0 { 0 } else { *searches + new };
        if *searches < SEARCHES
            || *searches < keyspace.disk_space().min(LEVEL_BYTES) / SEARCHES_BYTES * SEARCHES
            || thread.as_ref().is_some_and(|it| !it.is_finished())
        {
            return;
        }
        let keyspace = keyspace.clone();
        let unused_below = database.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        let merge = move || {
            // The old tables stay in use. The next usual merge meets the same error, and reports it.
            if let Err(error) = merge_early(&keyspace, unused_below, is_large) {
                tracing::debug!(%error, "cannot merge the new tables early");
            }
        };
        (*searches, *thread) = (0, Builder::new().name("merge".to_owned()).spawn(merge).ok());
    }
}

fn merge_early(keyspace: &Keyspace, unused_below: u64, is_large: bool) -> fjall::Result<()> {
    keyspace.tree.compact(at(1), unused_below)?;
    // Meanwhile fjall could not merge the tables that came. It tries again only after a further one,
    // but with too many of them it halts all writes.
    for _ in (0..MISSED_MERGES).take_while(|_| keyspace.l0_table_count() >= NEW_TABLES.into()) {
        keyspace.tree.compact(usual(), unused_below)?;
    }
    if is_large {
        keyspace.rotate_memtable()?;
    }
    Ok(())
}

impl Drop for EarlyMerges {
    fn drop(&mut self) {
        let (_, thread) = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        drop(thread.take().map(JoinHandle::join));
    }
}
