//! Executes commands.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use protocol::etcd::Refusal;
use protocol::kv::command::{
    CasResult, Command, HOLDS, MAX_APPENDED_BYTES, MAX_TTL_MS, TransactionResult,
    encode_cas_result, encode_check, encode_transaction, encode_value, encode_versioned,
};
use protocol::machine::CommandResult;
use protocol::machine::entries::{Entry, EntryKind};

use super::batch::Batch;
use super::engine::Engine;
use super::stored::Record;
use super::{list, own};
use crate::machine::MachineError;

pub(super) const LIST_IN_LOG: &str = "LIST is a query: send it as a query, not as a command";

/// Answers a read. Also returns whether it has [missed](Batch::has_missed) a revision.
///
/// # Errors
/// The engine is broken.
pub(super) fn query<E: Engine>(
    engine: &E,
    query: &Bytes,
) -> Result<(CommandResult, bool), MachineError> {
    let result = match Command::decode(query) {
        Ok(Command::List(range)) => CommandResult::Done(list::read(engine, &range)?),
        Ok(command) if command.verb().is_query => Batch::new(engine).execute(command)?,
        Ok(Command::Etcd(request)) if request.is_query() => {
            let mut batch = Batch::open(engine)?;
            return Ok((batch.execute_etcd(&request)?, batch.has_missed.get()));
        }
        Ok(_) => refused("this command cannot be a query: submit it"),
        Err(error) => refused(&error.to_string()),
    };
    Ok((result, false))
}

impl Batch<'_> {
    /// Executes the entry at this index.
    ///
    /// # Errors
    /// The engine is broken.
    pub(super) fn run(&mut self, entry: &Entry, index: u64) -> Result<CommandResult, MachineError> {
        self.follow_level()?;
        self.begin_entry(index);
        let result = match entry.header.kind {
            EntryKind::Skip => {
                if let Some(event) = entry.event() {
                    self.set_limit(&event)?;
                    if self.has_history {
                        self.pass_time(&entry.header, &event)?;
                    }
                }
                CommandResult::Skipped
            }
            EntryKind::Command => match Command::decode(&entry.command) {
                Ok(command) => self.run_command(command, entry)?,
                Err(error) => refused(&error.to_string()),
            },
        };
        if self.has_history {
            self.end_entry()?;
        }
        Ok(result)
    }

    /// A value that is too large for its level has the effects that it had in earlier releases.
    fn run_command(
        &mut self,
        command: Command,
        entry: &Entry,
    ) -> Result<CommandResult, MachineError> {
        let most = self.semantics.max_value_bytes;
        let bytes = if entry.command.len() > most { command.most_value_bytes() } else { 0 };
        if bytes > most && !matches!(command, Command::Etcd(_)) {
            return Ok(refused(&format!(
                "the value has {bytes} bytes, more than the limit of {most}"
            )));
        }
        if super::old_levels::begins_history(&command) {
            self.begin_history()?;
            self.note_time(&entry.header);
        }
        if bytes > most { Ok(refused(Refusal::TooLarge.text())) } else { self.execute(command) }
    }

    fn execute(&mut self, command: Command) -> Result<CommandResult, MachineError> {
        match command {
            _ if command.key().starts_with(own::PREFIX) => Ok(refused(Refusal::KeyReserved.text())),
            Command::Put { key, value } => {
                self.set(key, value, false)?;
                Ok(CommandResult::Done(Bytes::new()))
            }
            Command::Del { key } => {
                let before = self.get(&key)?;
                let was_there = before.is_some();
                if self.has_history {
                    self.change(key, before, None)?;
                } else {
                    self.write(key, None);
                }
                Ok(CommandResult::Done(Bytes::from_static(if was_there { b"1" } else { b"0" })))
            }
            Command::Incr { key, by } => self.increment(key, by),
            Command::Get { key } => {
                Ok(CommandResult::Done(encode_value(self.value(&key)?.as_deref())))
            }
            Command::Gets { key } => {
                Ok(CommandResult::Done(encode_versioned(self.get(&key)?.map(Into::into).as_ref())))
            }
            Command::Check { key, index } => {
                let present = self.get(&key)?.map_or(0, |found| found.index);
                let holds = index.map_or(present > 0, |index| index == present);
                Ok(CommandResult::Done(encode_check(holds, present)))
            }
            Command::Transaction(operations) => self.transact(operations),
            Command::Cas { key, expected, value } => {
                let present = self.value(&key)?;
                if present != expected {
                    return Ok(CommandResult::Done(encode_cas_result(&CasResult::Mismatch {
                        present,
                    })));
                }
                self.set(key, value, false)?;
                Ok(CommandResult::Done(encode_cas_result(&CasResult::Done)))
            }
            Command::Append { key, value } => self.append(key, &value),
            Command::List(_) => Ok(refused(LIST_IN_LOG)),
            Command::Expire { key, ttl_ms } => match self.get(&key)? {
                _ if !(1..=MAX_TTL_MS).contains(&ttl_ms) => {
                    Ok(refused(&format!("the time to live must be 1 to {MAX_TTL_MS} ms")))
                }
                None => Ok(refused("EXPIRE: the key does not exist")),
                Some(before) => {
                    self.expire(key, before, ttl_ms).map(|()| CommandResult::Done(Bytes::new()))
                }
            },
            Command::Etcd(request) => self.execute_etcd(&request),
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
            self.revert();
            return Ok(CommandResult::Done(encode_transaction(&stopped)));
        }
        Ok(CommandResult::Done(encode_transaction(&TransactionResult::Done(answers))))
    }

    fn append(&mut self, key: Bytes, value: &[u8]) -> Result<CommandResult, MachineError> {
        let (index, present) = self.get(&key)?.map_or_default(|found| (found.index, found.value));
        let bytes = present.len() + value.len();
        let most = self.semantics.max_value_bytes;
        if bytes > most {
            return Ok(refused(&format!(
                "APPEND: the value would have {bytes} bytes; up to {most} are possible"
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
        // But the history needs the value before, too.
        let is_in_batch = !self.has_history && matches!(self.changes.remove(&key), Some(Some(_)));
        let present = present.try_into_mut();
        self.copied_bytes += if is_in_batch && present.is_ok() { value.len() } else { bytes };
        let mut grown = present.unwrap_or_else(|shared| BytesMut::from(&shared[..]));
        grown.extend_from_slice(value);
        self.set(key, grown.freeze(), true)?;
        Ok(CommandResult::Done(bytes.to_string().into()))
    }

    fn increment(&mut self, key: Bytes, by: i64) -> Result<CommandResult, MachineError> {
        let old = match self.value(&key)? {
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
        self.set(key, new.clone(), true)?;
        Ok(CommandResult::Done(new))
    }

    fn set(&mut self, key: Bytes, value: Bytes, keeps_lease: bool) -> Result<(), MachineError> {
        if !self.has_history {
            self.write(key, Some(Record::new(self.index, value)));
            return Ok(());
        }
        let before = self.get(&key)?;
        let lease = before.as_ref().filter(|_| keeps_lease).map_or(0, |before| before.lease);
        self.change(key, before, Some((value, lease)))
    }

    fn value(&self, key: &[u8]) -> Result<Option<Bytes>, MachineError> {
        Ok(self.get(key)?.map(|found| found.value))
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
        let too_much = append(protocol::kv::command::MAX_VALUE_BYTES - 1000);
        for (operations, added) in
            [(vec![append(1)], 1), (vec![check, append(1)], 2), (vec![too_much], 2)]
        {
            let after = place_after(Command::Transaction(operations));
            assert_eq!(after, (place, bytes + added));
        }
    }
}
