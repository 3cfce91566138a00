//! Makes the snapshot of a store from the keys of an etcd. They keep their revisions and versions.

use std::io::Read;

use bytes::Bytes;
use protocol::etcd::messages::{KeyValue, LeaseGrantRequest};
use protocol::etcd::{MAX_TTL_S, Refusal};
use protocol::kv::command::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
use protocol::kv::purpose::text;

use super::batch::{Batch, Stop};
use super::dump::DumpReader;
use super::memory::MemoryEngine;
use super::own;
use super::stored::Record;
use super::walk::merged;
use crate::machine::{Entry, MachineError};

/// A lease that begins again with its full time.
#[derive(Debug)]
pub struct ImportedLease {
    id: i64,
    ttl_s: i64,
    keys: Vec<Bytes>,
}

impl ImportedLease {
    /// Joins the parts. The id is not 0.
    pub fn new(id: i64, ttl_s: i64, keys: Vec<Bytes>) -> Self {
        Self { id, ttl_s, keys }
    }
}

/// Returns the body of a snapshot at this revision and time. It reads `pairs`, which are in the order of
/// their keys, while it is read.
///
/// # Errors
/// A lease is not valid. The reader fails at a pair that the store cannot have.
pub fn import(
    (revision, time_ms): (u64, u64),
    leases: &[ImportedLease],
    pairs: impl Iterator<Item = Result<KeyValue, String>> + Send + 'static,
) -> Result<Box<dyn Read + Send>, MachineError> {
    let empty = MemoryEngine::new();
    let mut batch = Batch::new(&empty);
    batch.index = revision;
    batch.begin_history()?;
    batch.ledger.began_empty_at = 0;
    let mut header = Entry::with_command(Bytes::new()).header;
    header.time_ms = time_ms;
    batch.note_time(&header);
    for ImportedLease { id, ttl_s, keys } in leases {
        let grant = LeaseGrantRequest { id: *id, ttl: *ttl_s.min(&MAX_TTL_S) };
        batch.grant(&grant).map_err(|stop| match stop {
            Stop::Refused(why) => MachineError::Program(format!("lease {id:x}: {}", why.text())),
            Stop::Broken(error) => error,
        })?;
        keys.iter().try_for_each(|key| batch.move_key(key, 0, *id))?;
    }
    let (ledger, own) = (batch.ledger, batch.into_changes());
    let pairs = pairs.map(move |kv| stored(kv.map_err(MachineError::Program)?, revision));
    Ok(Box::new(DumpReader::new(Box::new(merged(pairs, own.into_iter())), Some(&ledger))))
}

fn stored(kv: KeyValue, revision: u64) -> Result<(Bytes, Bytes), MachineError> {
    let KeyValue { key, create_revision, mod_revision, version, value, lease } = kv;
    let [created, index, version] =
        [create_revision, mod_revision, version].map(i64::cast_unsigned);
    let fault = if !(1..=MAX_KEY_BYTES).contains(&key.len()) {
        format!("it has {} bytes, and the limit is {MAX_KEY_BYTES}", key.len())
    } else if value.len() > MAX_VALUE_BYTES {
        format!("its value has {} bytes, and the limit is {MAX_VALUE_BYTES}", value.len())
    } else if key.starts_with(own::PREFIX) {
        Refusal::KeyReserved.text().to_owned()
    } else if !(1..=revision).contains(&index) {
        format!("its revision {index} is not between 1 and {revision}")
    } else {
        return Ok((key, Record { index, created, version, lease, value }.encode()));
    };
    let key = text(&key[..key.len().min(200)]);
    Err(MachineError::Program(format!("the store cannot have the key \"{key}\": {fault}")))
}
