//! Replicated bank accounts. To run them, in the root of the repository:
//!
//! ```sh
//! cargo build --release -p bank
//! outrigger dev --detach --executable target/release/bank
//! curl -d 'deposit ann 100' http://127.0.0.1:6003/v1/submit
//! curl -d 'transfer ann bob 30' http://127.0.0.1:6003/v1/submit
//! curl -d 'ann' http://127.0.0.1:6003/v1/query
//! ```
//!
//! This program gets its commands directly from `raft`. `bank --help` lists its settings. To change a
//! rule, build it again, and run `outrigger upgrade`. To test whether all copies compute the same:
//! `outrigger check --commands FILE --queries FILE --executable target/release/bank`.

use std::collections::BTreeMap;
use std::process::ExitCode;

use state_machine::state::{Context, InMemory, Outcome, State};

fn main() -> ExitCode {
    state_machine::serve(InMemory::new(Bank::default()))
}

/// Balances by name, in memory. After a restart, they are restored from the newest snapshot and the
/// log.
#[derive(Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Bank {
    balances: BTreeMap<String, u64>,
}

impl Bank {
    fn add(&mut self, name: &str, amount: u32) -> u64 {
        let balance = self.balances.entry(name.to_owned()).or_default();
        *balance += u64::from(amount);
        *balance
    }
}

impl State for Bank {
    const NAME: &str = "bank";

    /// Returns the new balance, or why the command is refused.
    fn apply(&mut self, command: &[u8], _context: &mut Context) -> Outcome {
        let text = str::from_utf8(command).unwrap_or_default();
        let amount =
            |digits: &str| digits.parse().map_err(|_why| format!("not an amount: {digits}"));
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["deposit", name, digits] => {
                let amount: u32 = amount(digits)?;
                Ok(self.add(name, amount).to_string().into())
            }
            ["transfer", from, to, digits] => {
                let amount = amount(digits)?;
                let balance = self.balances.get(from).copied().unwrap_or(0);
                let rest = balance.checked_sub(amount.into());
                let rest = rest.ok_or_else(|| format!("{from} has only {balance}"))?;
                self.balances.insert(from.to_owned(), rest);
                self.add(to, amount);
                Ok(self.balances[from].to_string().into())
            }
            _ => Err("use: deposit NAME AMOUNT, or: transfer FROM TO AMOUNT".into()),
        }
    }

    fn query(&self, name: &[u8]) -> Outcome {
        let balance = str::from_utf8(name).ok().and_then(|name| self.balances.get(name));
        Ok(balance.unwrap_or(&0).to_string().into())
    }

    /// One line for each account. Without `save` and `load`, the state is saved as JSON.
    fn save(&self) -> Outcome {
        let lines = self.balances.iter().map(|(name, balance)| format!("{name} {balance}\n"));
        Ok(lines.collect::<String>().into())
    }

    fn load(saved: &[u8]) -> Outcome<Self> {
        let mut bank = Bank::default();
        for line in str::from_utf8(saved)?.lines() {
            let (name, balance) = line.split_once(' ').ok_or("not a list of balances")?;
            bank.balances.insert(name.to_owned(), balance.parse()?);
        }
        Ok(bank)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfer_needs_enough_money() {
        let (mut bank, context) = (Bank::default(), &mut Context::default());
        assert_eq!(bank.apply(b"deposit ann 5", context).unwrap(), "5");
        let refused = bank.apply(b"transfer ann bob 6", context).unwrap_err();
        assert_eq!(refused.to_string(), "ann has only 5");
    }
}
