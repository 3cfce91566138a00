//! Timers and effects: a hold on a seat ends by itself, and each sale gets a receipt.
//!
//! Commands: `hold SEAT SECONDS`, `buy SEAT`. A query names a seat. Receipts are files in the
//! directory that the variable `RECEIPTS` names.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use state_machine::state::{Context, Effect, InMemory, Outcome, State};

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Seats(BTreeMap<String, Seat>);

#[derive(PartialEq, Serialize, Deserialize)]
enum Seat {
    Held { timer: String },
    Sold { has_receipt: bool },
}

impl State for Seats {
    const NAME: &str = "seats";

    fn apply(&mut self, command: &[u8], context: &mut Context) -> Outcome {
        match str::from_utf8(command)?.split(' ').collect::<Vec<_>>()[..] {
            ["hold", seat, _] if self.0.contains_key(seat) => return Err("taken".into()),
            ["hold", seat, seconds] => {
                let delay = Duration::from_secs(seconds.parse()?);
                let timer = context.after(delay, format!("expire {seat}"));
                self.0.insert(seat.to_owned(), Seat::Held { timer });
            }
            // Clients cannot end the holds of others.
            ["expire", seat] if context.timer.is_some() => drop(self.0.remove(seat)),
            ["buy", seat] => {
                let Some(Seat::Held { timer }) = self.0.get(seat) else {
                    return Err("not held".into());
                };
                context.cancel(timer);
                context.effect("receipt", &seat)?;
                self.0.insert(seat.to_owned(), Seat::Sold { has_receipt: false });
            }
            _ => return Err("use: hold SEAT SECONDS, or: buy SEAT".into()),
        }
        Ok("ok".into())
    }

    fn query(&self, seat: &[u8]) -> Outcome {
        let text = match self.0.get(str::from_utf8(seat)?) {
            None => "free",
            Some(Seat::Held { .. }) => "held",
            Some(Seat::Sold { has_receipt: false }) => "sold",
            Some(Seat::Sold { has_receipt: true }) => "sold, with a receipt",
        };
        Ok(text.into())
    }

    /// The file is named after the id, so a repetition does no harm.
    fn perform(effect: &Effect, _attempt: u32) -> Outcome<String> {
        let directory = std::env::var_os("RECEIPTS").ok_or("RECEIPTS is not set")?;
        std::fs::write(Path::new(&directory).join(&effect.id), effect.data::<String>()?)?;
        Ok(String::new())
    }

    fn performed(&mut self, effect: &Effect, outcome: Result<&str, &str>, _: &mut Context) {
        if let Ok(seat) = effect.data() {
            self.0.insert(seat, Seat::Sold { has_receipt: outcome.is_ok() });
        }
    }
}

fn main() -> std::process::ExitCode {
    state_machine::serve(InMemory::new(Seats::default()))
}

#[cfg(test)]
mod tests {
    use state_machine::state::Simulation;

    use super::*;

    #[test]
    fn hold_ends_unless_the_seat_is_bought() -> Outcome<()> {
        let mut cinema = Simulation::new(Seats::default(), 0);
        for command in ["hold a1 300", "hold a2 300", "buy a2"] {
            cinema.submit(command)?;
        }
        cinema.restart()?;
        cinema.advance(Duration::from_secs(299))?;
        assert_eq!(cinema.query("a1")?, "held");
        cinema.advance(Duration::from_secs(1))?;
        assert_eq!([cinema.query("a1")?, cinema.query("a2")?], ["free", "sold"]);
        cinema.finish(&cinema.effects()[0], Ok(""))?;
        assert_eq!(cinema.query("a2")?, "sold, with a receipt");
        Ok(())
    }
}
