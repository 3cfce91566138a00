//! Compares both engines with a `BTreeMap` under random commands: all results, and snapshots that
//! are read while more entries are applied.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;
use protocol::kv::command::{TransactionResult, encode_transaction};
use protocol::kv::list;

use super::execute::refused;
use super::tests::{dump, entries, restore};
use super::*;

/// For each key, the index of its last change and its value.
type Model = BTreeMap<Vec<u8>, (u64, Vec<u8>)>;

#[derive(Debug, Clone)]
enum Step {
    /// Applies a batch.
    Apply(Vec<Command>),
    /// Lists the keys after this one.
    List(Bytes),
    /// Begins a snapshot.
    Pin,
    /// Reads this many bytes of the oldest unfinished snapshot.
    Read(usize),
    /// Syncs.
    Sync,
    /// Restores the last snapshot that was read completely.
    Restore,
    /// Syncs, closes, and opens the engine.
    Reopen,
    /// Opens the state of the last sync, as after a crash.
    Die,
}

fn key() -> impl Strategy<Value = Bytes> {
    (0_u8..5).prop_map(|number| Bytes::from(vec![b'k', number]))
}

fn value() -> impl Strategy<Value = Bytes> {
    prop_oneof![
        Just(Bytes::new()),
        (0_u8..20).prop_map(|number| Bytes::from(number.to_string())),
        prop::collection::vec(any::<u8>(), 0..9).prop_map(Bytes::from),
    ]
}

fn command() -> impl Strategy<Value = Command> {
    prop_oneof![
        9 => write(),
        1 => key().prop_map(|key| Command::Get { key }),
        1 => key().prop_map(|key| Command::Gets { key }),
        3 => prop::collection::vec(write(), 0..4).prop_map(Command::Transaction),
    ]
}

fn write() -> impl Strategy<Value = Command> {
    prop_oneof![
        2 => (key(), value()).prop_map(|(key, value)| Command::Put { key, value }),
        1 => key().prop_map(|key| Command::Del { key }),
        2 => (key(), -9_i64..9).prop_map(|(key, by)| Command::Incr { key, by }),
        1 => (key(), prop::option::of(0_u64..20)).prop_map(|(key, index)| Command::Check { key, index }),
        3 => (key(), prop::option::of(value()), value())
            .prop_map(|(key, expected, value)| Command::Cas { key, expected, value }),
        3 => (key(), value()).prop_map(|(key, value)| Command::Append { key, value }),
    ]
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        12 => prop::collection::vec(command(), 1..8).prop_map(Step::Apply),
        2 => key().prop_map(Step::List),
        2 => Just(Step::Pin),
        4 => (1_usize..40).prop_map(Step::Read),
        1 => Just(Step::Sync),
        1 => Just(Step::Restore),
        1 => Just(Step::Reopen),
        1 => Just(Step::Die),
    ];
    prop::collection::vec(step, 1..60)
}

/// Executes a command as [`Command`] documents it.
fn run(model: &mut Model, command: &Command, index: u64) -> CommandResult {
    let found = model.get(&command.key()[..]).cloned();
    let last_index = found.as_ref().map_or(0, |(index, _)| *index);
    let present = found.map(|(_, value)| value);
    let done = |answer: &[u8]| CommandResult::Done(Bytes::copy_from_slice(answer));
    match command {
        Command::Put { key, value } => {
            model.insert(key.to_vec(), (index, value.to_vec()));
            done(b"")
        }
        Command::Del { key } => done(if model.remove(&key[..]).is_some() { b"1" } else { b"0" }),
        Command::Incr { key, by } => {
            let number = present.as_deref().map_or(Some("0"), |value| str::from_utf8(value).ok());
            let Some(number) = number.and_then(|text| text.parse::<i64>().ok()) else {
                return refused("INCR: the value is not a whole number of 64 bits");
            };
            let sum = (number + by).to_string();
            model.insert(key.to_vec(), (index, sum.clone().into()));
            done(sum.as_bytes())
        }
        Command::Cas { key, expected, value } if present.as_deref() == expected.as_deref() => {
            model.insert(key.to_vec(), (index, value.to_vec()));
            done(&[2])
        }
        Command::Get { .. } | Command::Cas { .. } => match present {
            None => done(&[0]),
            Some(value) => done(&[&[1], &value[..]].concat()),
        },
        Command::Append { key, value } => {
            let grown = [&present.unwrap_or_default()[..], value].concat();
            let bytes = grown.len().to_string();
            model.insert(key.to_vec(), (index, grown));
            done(bytes.as_bytes())
        }
        Command::Gets { .. } => match present {
            None => done(&[0]),
            Some(value) => done(&[&[1], &last_index.to_le_bytes()[..], &value].concat()),
        },
        Command::Check { index: wanted, .. } => {
            let holds = wanted.map_or(last_index > 0, |wanted| wanted == last_index);
            if holds { done(&[2]) } else { done(&[&[0], &last_index.to_le_bytes()[..]].concat()) }
        }
        Command::Transaction(operations) => {
            let (mut trial, mut answers) = (model.clone(), Vec::new());
            for (position, operation) in operations.iter().enumerate() {
                let is_condition = matches!(operation, Command::Cas { .. } | Command::Check { .. });
                let position = u8::try_from(position).unwrap();
                let stopped = |kind, text: &[u8]| done(&[&[kind, position], text].concat());
                match run(&mut trial, operation, index) {
                    CommandResult::Done(answer) if is_condition && answer[..] != [2] => {
                        return stopped(0, &answer);
                    }
                    CommandResult::Done(answer) => answers.push(answer),
                    CommandResult::Refused(reason) => return stopped(1, &reason),
                    CommandResult::Skipped => unreachable!("every command has a result"),
                }
            }
            *model = trial;
            CommandResult::Done(encode_transaction(&TransactionResult::Done(answers)))
        }
        Command::List(_) => unreachable!("LIST is a query"),
        Command::Expire { .. } | Command::Etcd(_) => {
            unreachable!("`history_tests` has their model")
        }
    }
}

/// Returns the snapshot of a state.
fn body_of(model: &Model) -> Vec<u8> {
    let pair = |(key, (index, value)): (&Vec<u8>, &(u64, Vec<u8>))| {
        Ok((Bytes::copy_from_slice(key), stored::encode(*index, value)))
    };
    let pairs: Vec<_> = model.iter().map(pair).collect();
    let mut body = Vec::new();
    DumpReader::new(Box::new(pairs.into_iter()), None).read_to_end(&mut body).unwrap();
    body
}

/// A snapshot that is being read, and its expected content.
struct Pinned {
    reader: Box<dyn Read + Send>,
    read: Vec<u8>,
    model: Model,
    index: u64,
}

/// A state machine with its expected state, and a function that opens it again.
struct Checked<E, F> {
    machine: Option<Kv<E>>,
    open: F,
    model: Model,
    index: u64,
    pinned: Vec<Pinned>,
    whole: Option<(Vec<u8>, Model, u64)>,
    /// State of the last sync; `None` for the engine in memory.
    synced: Option<(Model, u64)>,
}

impl<E: Engine, F: Fn(Option<Kv<E>>) -> Kv<E>> Checked<E, F> {
    fn new(open: F, survives: bool) -> Self {
        let machine = Some(open(None));
        let (model, synced) = (Model::new(), survives.then(Default::default));
        Checked { machine, open, model, index: 0, pinned: Vec::new(), whole: None, synced }
    }

    fn machine(&mut self) -> &mut Kv<E> {
        self.machine.as_mut().unwrap()
    }

    fn step(&mut self, step: &Step) -> TestCaseResult {
        match step {
            Step::Apply(commands) => self.apply(commands)?,
            Step::List(after) => self.list(after)?,
            Step::Pin => {
                let reader = self.machine().snapshot().unwrap();
                let (model, index) = (self.model.clone(), self.index);
                self.pinned.push(Pinned { reader, read: Vec::new(), model, index });
            }
            Step::Read(bytes) => self.read(*bytes)?,
            Step::Sync => self.sync(),
            Step::Restore => self.restore(),
            Step::Reopen => {
                self.sync();
                self.reopen();
            }
            Step::Die => {
                if let Some((model, index)) = self.synced.clone() {
                    self.reopen();
                    (self.model, self.index) = (model, index);
                }
            }
        }
        prop_assert_eq!(self.machine().applied().index, self.index);
        Ok(())
    }

    fn sync(&mut self) {
        self.machine().sync().unwrap();
        self.is_synced();
    }

    fn is_synced(&mut self) {
        if let Some(synced) = &mut self.synced {
            *synced = (self.model.clone(), self.index);
        }
    }

    fn reopen(&mut self) {
        // Pinned snapshots do not survive the process.
        self.pinned.clear();
        self.machine = Some((self.open)(self.machine.take()));
    }

    fn apply(&mut self, commands: &[Command]) -> TestCaseResult {
        let encoded: Vec<Bytes> =
            commands.iter().map(|command| command.encode().unwrap()).collect();
        let encoded: Vec<&[u8]> = encoded.iter().map(|command| &command[..]).collect();
        let results = self.machine().apply(&entries(&encoded)).unwrap();
        for (command, result) in commands.iter().zip(&results) {
            self.index += 1;
            prop_assert_eq!(result, &run(&mut self.model, command, self.index), "{:?}", command);
        }
        Ok(())
    }

    fn list(&mut self, after: &Bytes) -> TestCaseResult {
        let range = list::Range { after: after.clone(), ..list::Range::of_prefix(Bytes::new()) };
        let query = Command::List(range).encode().unwrap();
        let answer = self.machine().query(&query).unwrap();
        let CommandResult::Done(answer) = answer else { panic!("{answer:?}") };
        let above = self.model.range((Bound::Excluded(after.to_vec()), Bound::Unbounded));
        let pairs = above.map(|(key, (index, value))| list::KeyValue {
            key: key.clone().into(),
            value: Some(value.clone().into()),
            index: *index,
        });
        let expected = list::List { pairs: pairs.collect(), more: false };
        prop_assert_eq!(list::decode_list(&answer).unwrap(), expected);
        Ok(())
    }

    fn read(&mut self, bytes: usize) -> TestCaseResult {
        let Some(pinned) = self.pinned.first_mut() else { return Ok(()) };
        let mut piece = vec![0; bytes];
        let got = pinned.reader.read(&mut piece).unwrap();
        pinned.read.extend(&piece[..got]);
        if got == 0 {
            let pinned = self.pinned.remove(0);
            prop_assert_eq!(&pinned.read, &body_of(&pinned.model), "at {}", pinned.index);
            self.whole = Some((pinned.read, pinned.model, pinned.index));
        }
        Ok(())
    }

    fn restore(&mut self) {
        let Some((body, model, index)) = self.whole.take() else { return };
        restore(self.machine(), &body, index).unwrap();
        (self.model, self.index) = (model, index);
        self.pinned.clear();
        self.is_synced();
    }

    fn follow(mut self, steps: &[Step]) -> TestCaseResult {
        steps.iter().try_for_each(|step| self.step(step))?;
        while !self.pinned.is_empty() {
            self.read(64)?;
        }
        let body = body_of(&self.model);
        prop_assert_eq!(dump(self.machine()), body.clone());
        self.step(&Step::Reopen)?;
        prop_assert_eq!(dump(self.machine()), body);
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn memory_engine_behaves_like_a_map(steps in steps()) {
        let open = |old: Option<Kv<MemoryEngine>>| old.unwrap_or_else(|| Kv::new(MemoryEngine::new()));
        Checked::new(open, false).follow(&steps)?;
    }

    #[test]
    fn disk_engine_behaves_like_a_map(steps in steps()) {
        let directory = tempfile::tempdir().unwrap();
        let open = |old: Option<Kv<DiskEngine>>| {
            drop(old);
            Kv::new(DiskEngine::open(directory.path()).unwrap())
        };
        Checked::new(open, true).follow(&steps)?;
    }
}
