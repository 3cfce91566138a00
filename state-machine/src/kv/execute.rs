//! Executes commands. The changes of a batch are collected, and written to the engine at the end of
//! the batch, or earlier if they take too much memory.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use protocol::kv::command::{
    CasResult, Command, HOLDS, MAX_APPENDED_BYTES, MAX_VALUE_BYTES, TransactionResult, Versioned,
    encode_cas_result, encode_check, encode_transaction, encode_value, encode_versioned,
};
use protocol::machine::CommandResult;
use protocol::machine::entries::{Entry, EntryKind};

use super::engine::{Changes, Engine};
use super::{list, stored};
use crate::machine::MachineError;

/// A batch that has copied this many bytes (8 MiB) is written before the next entry.
const MAX_COPIED_BYTES: usize = 8 << 20;

pub(super) const LIST_IN_LOG: &str = "LIST is a query: send it as a query, not as a command";

/// Answers a read.
///
/// # Errors
/// The engine is broken.
pub(super) fn query<E: Engine>(engine: &E, query: &Bytes) -> Result<CommandResult, MachineError> {
    match Command::decode(query) {
        Ok(Command::List(range)) => Ok(CommandResult::Done(list::read(engine, &range)?)),
        Ok(command) if command.verb().is_query => Batch::new(engine).execute(command),
        Ok(_) => Ok(refused("this command cannot be a query: submit it")),
        Err(error) => Ok(refused(&error.to_string())),
    }
}

/// Changes of the batch so far. Later entries of the batch see them before the engine does.
pub(super) struct Batch<'a, E> {
    engine: &'a E,
    changes: BTreeMap<Bytes, Option<Versioned>>,
    /// Index of the current entry.
    index: u64,
    /// Size of the values that the current entry has appended to. An entry over the limit is
    /// refused. So other entries must not count: batches can differ between nodes.
    appended_bytes: usize,
    /// Bytes copied to append to values. Short entries can copy a lot.
    copied_bytes: usize,
}

impl<'a, E: Engine> Batch<'a, E> {
    /// Starts with no changes.
    pub(super) fn new(engine: &'a E) -> Batch<'a, E> {
        Batch { engine, changes: BTreeMap::new(), index: 0, appended_bytes: 0, copied_bytes: 0 }
    }

    /// Returns whether the batch must be written before the next entry.
    pub(super) fn is_full(&self) -> bool {
        self.copied_bytes >= MAX_COPIED_BYTES
    }

    /// Returns the changes of all entries.
    pub(super) fn into_changes(self) -> Changes {
        let encode = |Versioned { index, value }: Versioned| stored::encode(index, &value);
        self.changes.into_iter().map(|(key, change)| (key, change.map(encode))).collect()
    }

    /// Executes the entry at this index.
    ///
    /// # Errors
    /// The engine is broken.
    pub(super) fn run(&mut self, entry: &Entry, index: u64) -> Result<CommandResult, MachineError> {
        self.index = index;
        self.appended_bytes = 0;
        match entry.header.kind {
            EntryKind::Skip => Ok(CommandResult::Skipped),
            EntryKind::Command => match Command::decode(&entry.command) {
                Ok(command) => self.execute(command),
                Err(error) => Ok(refused(&error.to_string())),
            },
        }
    }

    fn execute(&mut self, command: Command) -> Result<CommandResult, MachineError> {
        match command {
            Command::Put { key, value } => {
                self.set(key, value);
                Ok(CommandResult::Done(Bytes::new()))
            }
            Command::Del { key } => {
                let was_there = self.get(&key)?.is_some();
                self.changes.insert(key, None);
                Ok(CommandResult::Done(Bytes::from_static(if was_there { b"1" } else { b"0" })))
            }
            Command::Incr { key, by } => self.increment(key, by),
            Command::Get { key } => {
                Ok(CommandResult::Done(encode_value(self.get(&key)?.as_deref())))
            }
            Command::Gets { key } => {
                Ok(CommandResult::Done(encode_versioned(self.get_versioned(&key)?.as_ref())))
            }
            Command::Check { key, index } => {
                let present = self.get_versioned(&key)?.map_or(0, |found| found.index);
                let holds = index.map_or(present > 0, |index| index == present);
                Ok(CommandResult::Done(encode_check(holds, present)))
            }
            Command::Transaction(operations) => self.transact(operations),
            Command::Cas { key, expected, value } => {
                let present = self.get(&key)?;
                if present != expected {
                    return Ok(CommandResult::Done(encode_cas_result(&CasResult::Mismatch {
                        present,
                    })));
                }
                self.set(key, value);
                Ok(CommandResult::Done(encode_cas_result(&CasResult::Done)))
            }
            Command::Append { key, value } => self.append(key, &value),
            Command::List(_) => Ok(refused(LIST_IN_LOG)),
        }
    }

    /// Executes all operations, or none: if one fails, the changes of the others are reverted.
    fn transact(&mut self, operations: Vec<Command>) -> Result<CommandResult, MachineError> {
        let mut before = BTreeMap::new();
        let mut answers = Vec::with_capacity(operations.len());
        let last = operations.len().saturating_sub(1);
        for (position, operation) in operations.into_iter().enumerate() {
            let key = operation.key();
            // Saves only what may be reverted, because the next APPEND to a saved value must copy
            // it. The last operation is never reverted: if it fails, it changes nothing.
            let may_be_reverted = position < last && !matches!(operation, Command::Check { .. });
            if may_be_reverted && !before.contains_key(key) {
                before.insert(key.clone(), self.changes.get(key).cloned());
            }
            let is_condition = operation.verb().is_condition();
            let stopped = match self.execute(operation)? {
                CommandResult::Done(answer) if is_condition && answer[..] != [HOLDS] => {
                    TransactionResult::Failed { operation: position, answer }
                }
                CommandResult::Refused(reason) => {
                    TransactionResult::Refused { operation: position, reason }
                }
                CommandResult::Done(answer) => {
                    answers.push(answer);
                    continue;
                }
                CommandResult::Skipped => unreachable!("every command has a result"),
            };
            for (key, change) in before {
                match change {
                    Some(change) => drop(self.changes.insert(key, change)),
                    None => drop(self.changes.remove(&key)),
                }
            }
            return Ok(CommandResult::Done(encode_transaction(&stopped)));
        }
        Ok(CommandResult::Done(encode_transaction(&TransactionResult::Done(answers))))
    }

    fn append(&mut self, key: Bytes, value: &[u8]) -> Result<CommandResult, MachineError> {
        let (index, present) =
            self.get_versioned(&key)?.map(|found| (found.index, found.value)).unwrap_or_default();
        let bytes = present.len() + value.len();
        if bytes > MAX_VALUE_BYTES {
            return Ok(refused(&format!(
                "APPEND: the value would have {bytes} bytes; up to {MAX_VALUE_BYTES} are possible"
            )));
        }
        // A value written by this entry is already counted, or limited by the size of the entry.
        self.appended_bytes += if index == self.index { value.len() } else { bytes };
        if self.appended_bytes > MAX_APPENDED_BYTES {
            return Ok(refused(&format!(
                "APPEND: the values that a transaction appends to may have {MAX_APPENDED_BYTES} \
                 bytes together; use several transactions"
            )));
        }
        // Removed from the map, the value is not shared and can grow in place. Copying it for each
        // of many short appends would take quadratic time.
        let is_in_batch = matches!(self.changes.remove(&key), Some(Some(_)));
        let present = present.try_into_mut();
        self.copied_bytes += if is_in_batch && present.is_ok() { value.len() } else { bytes };
        let mut grown = present.unwrap_or_else(|shared| BytesMut::from(&shared[..]));
        grown.extend_from_slice(value);
        self.set(key, grown.freeze());
        Ok(CommandResult::Done(bytes.to_string().into()))
    }

    fn increment(&mut self, key: Bytes, by: i64) -> Result<CommandResult, MachineError> {
        let old = match self.get(&key)? {
            None => Some(0),
            Some(value) => str::from_utf8(&value).ok().and_then(|text| text.parse().ok()),
        };
        let Some(old): Option<i64> = old else {
            return Ok(refused("INCR: the value is not a whole number of 64 bits"));
        };
        let Some(new) = old.checked_add(by) else {
            return Ok(refused("INCR: the sum is beyond 64 bits"));
        };
        let new = Bytes::from(new.to_string());
        self.set(key, new.clone());
        Ok(CommandResult::Done(new))
    }

    fn set(&mut self, key: Bytes, value: Bytes) {
        self.changes.insert(key, Some(Versioned { index: self.index, value }));
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, MachineError> {
        Ok(self.get_versioned(key)?.map(|found| found.value))
    }

    fn get_versioned(&self, key: &[u8]) -> Result<Option<Versioned>, MachineError> {
        match self.changes.get(key) {
            Some(change) => Ok(change.clone()),
            None => stored::get(self.engine, key),
        }
    }
}

/// Returns the answer for a command that changed nothing, with the reason.
pub(super) fn refused(reason: &str) -> CommandResult {
    CommandResult::Refused(Bytes::copy_from_slice(reason.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::MemoryEngine;
    use crate::kv::tests::entries;

    /// Regression: each transaction copied the whole value that it appended to.
    #[test]
    fn transaction_appends_in_place() {
        let (engine, key) = (MemoryEngine::new(), Bytes::from_static(b"k"));
        let mut batch = Batch::new(&engine);
        let mut place_after = |command: Command| {
            let entry = entries(&[&command.encode().unwrap()]).remove(0);
            batch.run(&entry, batch.index + 1).unwrap();
            let value = &batch.changes[&key].as_ref().unwrap().value;
            (value.as_ptr(), value.len())
        };
        let append = |bytes| Command::Append { key: key.clone(), value: vec![b'x'; bytes].into() };
        let check = Command::Check { key: key.clone(), index: None };
        place_after(append(100_000));
        // The value now has spare capacity.
        let (place, bytes) = place_after(append(1));
        for (operations, added) in
            [(vec![append(1)], 1), (vec![check, append(1)], 2), (vec![append(MAX_VALUE_BYTES)], 2)]
        {
            let after = place_after(Command::Transaction(operations));
            assert_eq!(after, (place, bytes + added));
        }
    }
}
