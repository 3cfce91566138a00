//! Tests of the linearizability checker: known violations, correct histories, and a comparison with
//! brute force.

mod brute_force;
mod planted;
mod register;
mod size;

use proof::history::{Answer, Call, Operation, Outcome};

/// An operation without its outcome. The methods add the outcome.
struct Begun(Operation);

fn begin(client: u64, key: &str, call: Call, invoked: u64) -> Begun {
    Begun(Operation { client, key: key.to_owned(), call, invoked, outcome: Outcome::Unknown })
}

impl Begun {
    fn ok(mut self, at: u64, answer: Answer) -> Operation {
        self.0.outcome = Outcome::Ok { at, answer };
        self.0
    }

    fn refused(mut self, at: u64) -> Operation {
        self.0.outcome = Outcome::Refused { at };
        self.0
    }

    fn unknown(self) -> Operation {
        self.0
    }
}

/// Returns the new value of the key and the answer, or `None` if the store refuses the call.
fn apply(call: &Call, before: Option<&str>) -> Option<(Option<String>, Answer)> {
    let unchanged = before.map(str::to_owned);
    Some(match call {
        Call::Put(value) => (Some(value.clone()), Answer::Applied),
        Call::Append(text) => {
            let value = format!("{}{text}", before.unwrap_or_default());
            let length = value.len() as u64;
            (Some(value), Answer::Length(length))
        }
        Call::Increment => {
            let number = before.unwrap_or("0").parse::<i64>().ok()? + 1;
            (Some(number.to_string()), Answer::Number(number))
        }
        Call::CompareAndSet { expected, new } if expected.as_deref() == before => {
            (Some(new.clone()), Answer::Swapped)
        }
        Call::CompareAndSet { .. } => (unchanged.clone(), Answer::NotSwapped(unchanged)),
        Call::Delete => (None, Answer::Removed(before.is_some())),
        Call::Get => (unchanged.clone(), Answer::Value(unchanged)),
    })
}
