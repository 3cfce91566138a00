//! Replicated bank accounts. To run them, in the root of the repository:
//!
//! ```sh
//! cargo build --release -p bank
//! export STATE_MACHINE=$PWD/target/release/bank    # for each start of a node
//! scripts/cluster.sh up 3
//! curl -d 'deposit ann 100' http://127.0.0.1:6003/v1/submit
//! curl -d 'transfer ann bob 30' http://127.0.0.1:6003/v1/submit
//! curl -d 'ann' http://127.0.0.1:6003/v1/query
//! ```
//!
//! This program takes the place of the process `state-machine`, so commands do not cross another
//! process boundary. `bank --help` lists its settings.

use std::collections::BTreeMap;
use std::io::{Cursor, Read};
use std::process::ExitCode;

use state_machine::machine::{
    Bytes, CommandResult, Entry, EntryKind, LogId, Machine, MachineError, RestoreFailure,
};

fn main() -> ExitCode {
    state_machine::serve(Bank::default())
}

/// Balances by name, in memory. After a restart, they are restored from the newest snapshot and the
/// log.
#[derive(Default)]
struct Bank {
    balances: BTreeMap<String, u64>,
    applied: LogId,
    restoring: Vec<u8>,
}

impl Bank {
    /// Returns the new balance, or why the command is refused.
    fn run(&mut self, command: &[u8]) -> Result<u64, String> {
        let text = str::from_utf8(command).unwrap_or_default();
        let amount = |digits: &str| digits.parse().map_err(|_| format!("not an amount: {digits}"));
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["deposit", name, digits] => {
                let amount: u32 = amount(digits)?;
                Ok(self.add(name, amount))
            }
            ["transfer", from, to, digits] => {
                let amount = amount(digits)?;
                let balance = self.balances.get(from).copied().unwrap_or(0);
                let rest = balance.checked_sub(amount.into());
                let rest = rest.ok_or_else(|| format!("{from} has only {balance}"))?;
                self.balances.insert(from.to_owned(), rest);
                self.add(to, amount);
                Ok(self.balances[from])
            }
            _ => Err("use: deposit NAME AMOUNT, or: transfer FROM TO AMOUNT".to_owned()),
        }
    }

    fn add(&mut self, name: &str, amount: u32) -> u64 {
        let balance = self.balances.entry(name.to_owned()).or_default();
        *balance += u64::from(amount);
        *balance
    }
}

impl Machine for Bank {
    fn name(&self) -> &'static str {
        "bank"
    }

    fn applied(&self) -> LogId {
        self.applied
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        let results = entries.iter().map(|entry| {
            self.applied = LogId { term: entry.header.term, index: self.applied.index + 1 };
            match entry.header.kind {
                EntryKind::Skip => CommandResult::Skipped,
                EntryKind::Command => match self.run(&entry.command) {
                    Ok(balance) => CommandResult::Done(balance.to_string().into()),
                    Err(reason) => CommandResult::Refused(reason.into()),
                },
            }
        });
        Ok(results.collect())
    }

    fn query(&self, name: &Bytes) -> Result<CommandResult, MachineError> {
        let balance = str::from_utf8(name).ok().and_then(|name| self.balances.get(name));
        Ok(CommandResult::Done(balance.unwrap_or(&0).to_string().into()))
    }

    /// One line for each account.
    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        let lines = self.balances.iter().map(|(name, balance)| format!("{name} {balance}\n"));
        Ok(Box::new(Cursor::new(lines.collect::<String>())))
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.restoring.clear();
        Ok(())
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.restoring.extend_from_slice(bytes);
        Ok(())
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        let text = String::from_utf8(std::mem::take(&mut self.restoring)).ok();
        let account = |line: &str| {
            let (name, balance) = line.split_once(' ')?;
            Some((name.to_owned(), balance.parse().ok()?))
        };
        let balances = text.and_then(|text| text.lines().map(account).collect::<Option<_>>());
        let damaged = || RestoreFailure::BadSnapshot("not a list of balances".to_owned());
        (self.balances, self.applied) = (balances.ok_or_else(damaged)?, applied);
        Ok(())
    }

    fn abandon_restore(&mut self) {
        self.restoring.clear();
    }

    // The state is in memory, so nothing is durable.

    fn durable_index(&self) -> u64 {
        0
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        Ok(())
    }
}
