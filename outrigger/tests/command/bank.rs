//! The bank of `examples/rust`, with a rule that tests change without a compiler. They append words
//! to the file: the highest balance, and where the bank panics.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::process::ExitCode;
use std::sync::LazyLock;

use state_machine::state::{Context, InMemory, Outcome, State};

#[path = "../../../examples/rust/src/main.rs"]
#[allow(dead_code, reason = "it is a program of its own")]
mod example;

static RULE: LazyLock<(u64, String)> = LazyLock::new(|| {
    let mut file = File::open("/proc/self/exe").expect("it runs");
    let end = file.seek(SeekFrom::End(-32)).and_then(|_| io::read_to_string(file)).expect("a rule");
    let (limit, bug) = end.split_once(' ').expect("a rule");
    (limit.parse().expect("a number"), bug.trim().to_owned())
});

#[derive(Default, PartialEq, serde::Serialize, serde::Deserialize)]
struct Limited(example::Bank);

impl Limited {
    fn balance(&self) -> Outcome<u64> {
        Ok(str::from_utf8(&self.0.query(b"ann")?)?.parse()?)
    }
}

impl State for Limited {
    const NAME: &str = "bank";

    fn apply(&mut self, command: &[u8], context: &mut Context) -> Outcome {
        assert!(command != RULE.1.as_bytes(), "a bug");
        if self.balance()? >= RULE.0 {
            return Err("sold out".into());
        }
        self.0.apply(b"deposit ann 1", context)
    }

    fn query(&self, _query: &[u8]) -> Outcome {
        Ok(format!("{} of {}", self.balance()?, RULE.0).into())
    }

    fn save(&self) -> Outcome {
        self.0.save()
    }

    fn load(saved: &[u8]) -> Outcome<Self> {
        if RULE.1 == "restore" { Err("a bug".into()) } else { example::Bank::load(saved).map(Self) }
    }
}

fn main() -> ExitCode {
    assert!(RULE.1 != "start", "a bug");
    state_machine::serve(InMemory::new(Limited::default()))
}
