//! The smallest replicated program. A command is a number to add; a query returns the sum.

use state_machine::state::{Context, InMemory, Outcome, State};

#[derive(PartialEq, serde::Serialize, serde::Deserialize)]
struct Counter(i64);

impl State for Counter {
    const NAME: &str = "counter";

    fn apply(&mut self, command: &[u8], _context: &mut Context) -> Outcome {
        let number = str::from_utf8(command)?.parse()?;
        self.0 = self.0.checked_add(number).ok_or("the sum is too large")?;
        Ok(self.0.to_string().into())
    }

    fn query(&self, _query: &[u8]) -> Outcome {
        Ok(self.0.to_string().into())
    }
}

fn main() -> std::process::ExitCode {
    state_machine::serve(InMemory::new(Counter(0)))
}
