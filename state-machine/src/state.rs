//! The small trait for a state that fits into memory: implement [`State`], wrap it in [`InMemory`],
//! and pass that to [`serve`](crate::serve) or to a replica. `examples/rust` has two programs.

use std::error::Error;
use std::io::{self, Cursor, Read};
use std::time::Instant;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::bindings::timing::Timing;
use crate::machine::{
    Bytes, CommandResult, Comparable, Entry, EntryKind, Equality, LogId, Machine, MachineError,
    NoSnapshot, RestoreFailure,
};

/// An answer, or the reason why there is none. `?` accepts any error, and text.
pub type Outcome<T = Bytes> = Result<T, Box<dyn Error>>;

/// A state with a copy on every node. After a restart, it is rebuilt from the newest snapshot and
/// the log. Like a program, it gets a snapshot when the commands since the last one took 5 s.
///
/// All copies must compute the same: no clock, no random numbers, no order of a hash map. See
/// [`Machine`], which is also the trait for a state with files of its own.
///
/// Each snapshot is loaded again and compared with the state. If they differ, the snapshot fails,
/// and `outrigger status` says why. Commands continue, and the log keeps them.
pub trait State: Serialize + DeserializeOwned + PartialEq + Send + 'static {
    /// Type of the state machine, 1 to 255 bytes. It must never change, because a cluster refuses
    /// state machines of another type.
    const NAME: &'static str;

    /// How the saved states of the copies are compared; `None`: not at all. By default, arrays count
    /// in any order, because a `HashSet` is saved as one.
    const EQUALITY: Option<Equality> = Some(Equality::UnorderedJson);

    /// Executes a command, and returns the answer for the client. If it panics on a majority of the
    /// nodes, the command is skipped, and the client gets the text. A replica inside a program ends.
    ///
    /// # Errors
    /// The command is refused with the text of the error. Changes are not undone, so check first.
    fn apply(&mut self, command: &[u8], context: &mut Context) -> Outcome;

    /// Answers a read.
    ///
    /// # Errors
    /// The query is refused with the text of the error.
    fn query(&self, query: &[u8]) -> Outcome;

    /// Returns the state as bytes; by default as JSON. Commands wait meanwhile.
    ///
    /// # Errors
    /// The snapshot fails.
    fn save(&self) -> Outcome {
        Ok(serde_json::to_vec(self)?.into())
    }

    /// Reads what `save` has returned, in this version of the program or an earlier one.
    ///
    /// # Errors
    /// The snapshot is refused.
    fn load(saved: &[u8]) -> Outcome<Self> {
        Ok(serde_json::from_slice(saved)?)
    }
}

/// What the cluster knows about a command. Equal on every node. In a test, begin with the default.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Context {
    /// Log index of the command.
    pub index: u64,
    /// The cluster's time, in ms since 1970.
    pub time_ms: u64,
    /// Session id of the client; 0 if there is none.
    pub session: u64,
}

/// A [`State`] as a [`Machine`].
#[derive(Debug)]
pub struct InMemory<S> {
    state: S,
    applied: LogId,
    restoring: Vec<u8>,
    timing: Timing,
}

impl<S: State> InMemory<S> {
    /// Takes the state before the first command. It must be the same on all nodes.
    pub fn new(state: S) -> Self {
        Self { state, applied: LogId::default(), restoring: Vec::new(), timing: Timing::default() }
    }

    fn save_exactly(&self) -> Result<Bytes, String> {
        let saved = self.state.save().map_err(|error| format!("`save` failed: {error}"))?;
        let loaded = S::load(&saved).map_err(|error| format!("`load` failed: {error}"))?;
        let differs = "`load` returns another state than `save` had; look for skipped fields, \
                       `Some(None)` and floats that are not finite";
        if loaded == self.state { Ok(saved) } else { Err(differs.to_owned()) }
    }
}

impl<S: State> Machine for InMemory<S> {
    fn name(&self) -> &'static str {
        S::NAME
    }

    fn applied(&self) -> LogId {
        self.applied
    }

    fn durable_index(&self) -> u64 {
        0
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        let began = Instant::now();
        let results = entries.iter().map(|Entry { header, command }| {
            let index = self.applied.index + 1;
            self.applied = LogId { term: header.term, index };
            let mut context = Context { index, time_ms: header.time_ms, session: header.session };
            match header.kind {
                EntryKind::Skip => CommandResult::Skipped,
                EntryKind::Command => result_of(self.state.apply(command, &mut context)),
            }
        });
        let results = results.collect();
        self.timing.applied(began.elapsed());
        Ok(results)
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        Ok(result_of(self.state.query(query)))
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        Ok(())
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        self.timing.snapshot_began();
        let (began, saved) = (Instant::now(), self.save_exactly());
        self.timing.snapshot_ended(began.elapsed());
        Ok(match saved {
            Ok(saved) => Box::new(Cursor::new(saved)),
            Err(reason) => Box::new(Unsaved(reason)),
        })
    }

    fn panics_only_at_commands(&self) -> bool {
        true
    }

    fn comparable(&self) -> Result<Option<Comparable>, MachineError> {
        let Some(equality) = S::EQUALITY else { return Ok(None) };
        let saved: Box<dyn Read + Send> = match self.state.save() {
            Ok(saved) => Box::new(Cursor::new(saved)),
            Err(error) => Box::new(Unsaved(error.to_string())),
        };
        Ok(Some(Comparable { saved, equality }))
    }

    fn wants_snapshot(&self) -> bool {
        self.timing.is_snapshot_due()
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.abandon_restore();
        Ok(())
    }

    fn write_restore(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.restoring.extend_from_slice(bytes);
        Ok(())
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        let refuse = |error| RestoreFailure::BadSnapshot(format!("`load` failed: {error}"));
        self.state = S::load(&std::mem::take(&mut self.restoring)).map_err(refuse)?;
        self.applied = applied;
        self.timing.started();
        Ok(())
    }

    fn abandon_restore(&mut self) {
        self.restoring = Vec::new();
    }
}

fn result_of(outcome: Outcome) -> CommandResult {
    match outcome {
        Ok(answer) => CommandResult::Done(answer),
        Err(reason) => CommandResult::Refused(reason.to_string().into()),
    }
}

/// A snapshot that fails when it is read. An error of [`Machine::snapshot`] would end the process.
struct Unsaved(String);

impl Read for Unsaved {
    fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other(NoSnapshot(format!("the state cannot be saved: {}", self.0))))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use super::*;
    use crate::test_support::entries;

    #[derive(Default, PartialEq, Serialize, serde::Deserialize)]
    struct Sample {
        number: f64,
        seats: BTreeMap<(u8, u8), bool>,
        #[serde(skip)]
        is_marked: bool,
    }

    impl State for Sample {
        const NAME: &str = "sample";

        fn apply(&mut self, command: &[u8], context: &mut Context) -> Outcome {
            match str::from_utf8(command)? {
                "seat" => self.seats = [((1, 1), true)].into(),
                "mark" => self.is_marked = true,
                number => self.number = number.parse().or(Err("no number"))?,
            }
            Ok(context.index.to_string().into())
        }

        fn query(&self, _query: &[u8]) -> Outcome {
            Ok(self.number.to_string().into())
        }
    }

    #[test]
    fn state_is_restored_and_survives_a_bad_snapshot() {
        use CommandResult::{Done, Refused, Skipped};
        let [mut first, mut second] = [(); 2].map(|()| InMemory::new(Sample::default()));
        let results = first.apply(&entries(2, &["-", "1.5", "x"])).unwrap();
        assert_eq!(results, [Skipped, Done("2".into()), Refused("no number".into())]);
        let saved = io::read_to_string(first.snapshot().unwrap()).unwrap();
        for (saved, index, is_valid) in [(&saved[..], 9, true), (&saved[1..], 12, false)] {
            second.begin_restore().unwrap();
            saved.as_bytes().chunks(3).for_each(|piece| second.write_restore(piece).unwrap());
            assert_eq!(second.finish_restore(LogId { term: 2, index }).is_ok(), is_valid);
            assert_eq!(second.query(&Bytes::new()).unwrap(), Done("1.5".into()));
            assert_eq!(second.applied().index, 9);
        }
    }

    /// Found by review.
    #[test]
    fn state_wants_a_snapshot_after_five_seconds_of_commands() {
        let mut machine = InMemory::new(Sample::default());
        machine.timing.applied(Duration::from_nanos(4_999_999_999));
        assert!(!machine.wants_snapshot());
        machine.apply(&entries(1, &["1"; 100])).unwrap();
        assert!(machine.wants_snapshot());
        machine.snapshot().unwrap();
        assert!(!machine.wants_snapshot());
    }

    #[test]
    fn state_that_cannot_be_saved_exactly_gets_no_snapshot() {
        for (command, reason) in
            [("seat", "`save` failed"), ("inf", "`load` failed"), ("mark", "another state")]
        {
            let mut machine = InMemory::new(Sample::default());
            machine.apply(&[Entry::with_command(command)]).unwrap();
            let error = io::read_to_string(machine.snapshot().unwrap()).unwrap_err();
            assert!(error.downcast::<NoSnapshot>().unwrap().0.contains(reason), "{command}");
        }
    }
}
