//! Tests of the key-value state machine on both engines, and of the engine on disk.

use std::fs;
use std::path::Path;

use protocol::kv::command::{MAX_VALUE_BYTES, TransactionResult, encode_value};
use protocol::kv::{command, list};

use super::*;
use crate::test_support;

/// Runs a test with both engines.
fn on_both_engines(test: impl Fn(&mut dyn Machine)) {
    test(&mut Kv::new(MemoryEngine::new()));
    let directory = tempfile::tempdir().unwrap();
    test(&mut open(directory.path()));
}

pub(super) fn open(directory: &Path) -> Kv<DiskEngine> {
    Kv::new(DiskEngine::open(directory).unwrap())
}

/// Returns entries of term 2. `-` is an entry without a command.
pub(super) fn entries(commands: &[&[u8]]) -> Vec<Entry> {
    test_support::entries(2, commands)
}

/// Applies one batch. Returns its results as text.
pub(super) fn apply(machine: &mut dyn Machine, commands: &[&str]) -> Vec<String> {
    let commands: Vec<&[u8]> = commands.iter().map(|command| command.as_bytes()).collect();
    machine.apply(&entries(&commands)).unwrap().into_iter().map(text).collect()
}

fn text(result: CommandResult) -> String {
    match result {
        CommandResult::Done(bytes) => format!("done {}", bytes.escape_ascii()),
        CommandResult::Refused(bytes) => format!("refused {}", bytes.escape_ascii()),
        CommandResult::Skipped => "skipped".to_owned(),
    }
}

fn get(machine: &dyn Machine, key: &str) -> Option<String> {
    let query = Command::Get { key: Bytes::copy_from_slice(key.as_bytes()) }.encode().unwrap();
    match machine.query(&query).unwrap() {
        CommandResult::Done(answer) => {
            let value = command::decode_value(&answer).unwrap();
            value.map(|value| String::from_utf8(value.to_vec()).unwrap())
        }
        other @ (CommandResult::Refused(_) | CommandResult::Skipped) => panic!("{}", text(other)),
    }
}

pub(super) fn dump(machine: &dyn Machine) -> Vec<u8> {
    let mut body = Vec::new();
    machine.snapshot().unwrap().read_to_end(&mut body).unwrap();
    body
}

pub(super) fn restore(
    machine: &mut dyn Machine,
    body: &[u8],
    index: u64,
) -> Result<(), RestoreFailure> {
    machine.begin_restore()?;
    for piece in body.chunks(5) {
        machine.write_restore(piece)?;
    }
    machine.finish_restore(LogId { term: 2, index })
}

#[test]
fn commands_have_the_documented_results() {
    on_both_engines(|machine| {
        let cases = [
            ("PUT k a value", "done "),
            ("GET k", "done \\x01a value"),
            ("PUT k ", "done "),
            ("GET k", "done \\x01"),
            ("DEL k", "done 1"),
            ("DEL k", "done 0"),
            ("GET k", "done \\x00"),
            ("INCR n", "done 1"),
            ("INCR n 41", "done 42"),
            ("INCR n -50", "done -8"),
            ("PUT n 9223372036854775807", "done "),
            ("INCR n", "refused INCR: the sum is beyond 64 bits"),
            ("PUT n ten", "done "),
            ("INCR n", "refused INCR: the value is not a whole number of 64 bits"),
            ("GET n", "done \\x01ten"),
            (
                "FROB k",
                "refused unknown verb; write PUT, DEL, INCR, GET, GETS, CAS, APPEND or LIST in upper case",
            ),
            ("CAS c a b", "done \\x00"),
            ("CAS c --absent a", "done \\x02"),
            ("CAS c --absent b", "done \\x01a"),
            ("CAS c b c", "done \\x01a"),
            ("CAS c a ", "done \\x02"),
            ("CAS c  two words", "done \\x02"),
            ("GET c", "done \\x01two words"),
            ("APPEND a x", "done 1"),
            ("APPEND a  yz", "done 4"),
            ("APPEND a ", "done 4"),
            ("GET a", "done \\x01x yz"),
            ("LIST", "refused LIST is a query: send it as a query, not as a command"),
            ("PUT k", "refused PUT key value: the value is missing"),
            ("-", "skipped"),
            ("GETS a", "done \\x01\\x1a\\x00\\x00\\x00\\x00\\x00\\x00\\x00x yz"),
            ("GETS b", "done \\x00"),
        ];
        for (number, (command, result)) in (1..).zip(cases) {
            assert_eq!(apply(machine, &[command]), [result], "{command}");
            assert_eq!(machine.applied(), LogId { term: 2, index: number });
        }
    });
}

fn index_of(machine: &dyn Machine, key: &str) -> Option<u64> {
    let query = Bytes::from(format!("GETS {key}"));
    let CommandResult::Done(answer) = machine.query(&query).unwrap() else { panic!() };
    command::decode_versioned(&answer).unwrap().map(|found| found.index)
}

#[test]
fn transaction_applies_everything_or_nothing() {
    let key = |name: &'static str| Bytes::from_static(name.as_bytes());
    let put = |name, value| Command::Put { key: key(name), value: key(value) };
    let check = |name, index| Command::Check { key: key(name), index };
    let incr = |name| Command::Incr { key: key(name), by: 1 };
    let cas =
        |name, old, new| Command::Cas { key: key(name), expected: Some(key(old)), value: key(new) };
    let append = |name| Command::Append { key: key(name), value: key("+") };
    let done = |answers: &[&'static str]| {
        TransactionResult::Done(answers.iter().map(|answer| key(answer)).collect())
    };
    let failed = |operation, answer| TransactionResult::Failed {
        operation,
        answer: Bytes::from_static(answer),
    };
    on_both_engines(|machine| {
        apply(machine, &["PUT a 1", "PUT b x"]);
        let mut before = dump(machine);
        for (operations, result) in [
            (vec![], done(&[])),
            (vec![put("a", "2"), check("a", Some(9))], failed(1, &b"\0\x04\0\0\0\0\0\0\0"[..])),
            (vec![check("a", Some(1)), incr("a"), incr("a")], done(&["\x02", "2", "3"])),
            (
                vec![incr("a"), append("a"), append("b"), append("b"), cas("b", "x+", "y")],
                failed(4, b"\x01x++"),
            ),
            (
                vec![incr("a"), Command::Del { key: key("a") }, incr("b")],
                TransactionResult::Refused {
                    operation: 2,
                    reason: "INCR: the value is not a whole number of 64 bits".into(),
                },
            ),
            (
                vec![check("a", None), check("b", None), check("c", Some(0))],
                done(&["\x02", "\x02", "\x02"]),
            ),
            (vec![put("c", "1"), check("c", Some(0))], failed(1, b"\0\x09\0\0\0\0\0\0\0")),
            (vec![check("c", None)], failed(0, &[0; 9])),
        ] {
            let command = Command::Transaction(operations).encode().unwrap();
            let answer = machine.apply(&entries(&[&command])).unwrap().remove(0);
            let CommandResult::Done(answer) = answer else { panic!("{}", text(answer)) };
            assert_eq!(command::decode_transaction(&answer), Ok(result.clone()));
            let after = dump(machine);
            let is_done = matches!(result, TransactionResult::Done(_));
            assert!(is_done || after == before, "{result:?} changed the state");
            before = after;
        }
        assert_eq!((index_of(machine, "a"), get(machine, "a").as_deref()), (Some(5), Some("3")));
    });
}

#[test]
fn failed_transaction_reverts_only_its_own_changes() {
    on_both_engines(|machine| {
        let key = Bytes::from_static(b"k");
        let operations = vec![
            Command::Append { key: key.clone(), value: "c".into() },
            Command::Put { key: "new".into(), value: "x".into() },
            Command::Check { key, index: Some(1) },
        ];
        let transaction = Command::Transaction(operations).encode().unwrap();
        let batch = [&b"APPEND k a"[..], b"APPEND k b", &transaction, b"APPEND k d"];
        machine.apply(&entries(&batch)).unwrap();
        assert_eq!((get(machine, "k").as_deref(), index_of(machine, "k")), (Some("abd"), Some(4)));
        assert_eq!(get(machine, "new"), None);
    });
}

#[test]
fn refused_command_advances_the_applied_index() {
    on_both_engines(|machine| {
        let before = dump(machine);
        let results = apply(machine, &["FROB", "-", "INCR"]);
        assert!(results[0].starts_with("refused unknown verb"), "{results:?}");
        assert_eq!(results[1..], ["skipped", "refused INCR key [by]: the key is missing"]);
        assert_eq!((machine.applied().index, dump(machine)), (3, before));
    });
}

#[test]
fn keys_and_values_may_hold_any_bytes() {
    on_both_engines(|machine| {
        let every_byte: Vec<u8> = (0..=255).collect();
        let large = every_byte.repeat(1 << 10);
        for value in
            [b"".as_slice(), b"\n\x00\x80", b"a\r\nb", every_byte.as_slice(), large.as_slice()]
        {
            let (key, value) = (Bytes::from_static(b"\x00 \xff"), Bytes::copy_from_slice(value));
            let put = Command::Put { key: key.clone(), value: value.clone() }.encode().unwrap();
            machine.apply(&entries(&[&put])).unwrap();
            let answer = machine.query(&Command::Get { key }.encode().unwrap()).unwrap();
            assert_eq!(answer, CommandResult::Done(encode_value(Some(&value))));
        }
    });
}

#[test]
fn query_never_writes() {
    on_both_engines(|machine| {
        for query in
            ["PUT k v", "DEL k", "INCR k", "CAS k --absent v", "APPEND k v", "nonsense", ""]
        {
            let answer = text(machine.query(&Bytes::from(query)).unwrap());
            assert!(answer.starts_with("refused"), "{query}: {answer}");
        }
        assert_eq!((get(machine, "k"), machine.applied()), (None, LogId::default()));
    });
}

#[test]
fn validate_refuses_an_invalid_command() {
    on_both_engines(|machine| {
        assert_eq!(machine.validate(&Bytes::from("PUT k v")).unwrap(), ValidationResult::Accepted);
        let verdict = machine.validate(&Bytes::from("PUT k")).unwrap();
        assert_eq!(
            verdict,
            ValidationResult::Refused("PUT key value: the value is missing".to_owned())
        );
    });
}

#[test]
fn list_is_sorted_and_can_continue() {
    on_both_engines(|machine| {
        apply(machine, &["PUT b 2", "PUT a 1", "PUT ab 3", "PUT ac ", "PUT ÿ 4", "DEL b"]);
        let list = |prefix: &str, after: &str, limit| {
            let (prefix, after) = (prefix.to_owned().into(), after.to_owned().into());
            let range = list::Range { prefix, after, limit, keys_only: false };
            let query = Command::List(range).encode().unwrap();
            let CommandResult::Done(answer) = machine.query(&query).unwrap() else { panic!() };
            let list = list::decode_list(&answer).unwrap();
            let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
            let pair = |list::KeyValue { key, value, .. }: &list::KeyValue| {
                format!("{}={}", text(key), text(value.as_ref().unwrap()))
            };
            (list.pairs.iter().map(pair).collect::<Vec<_>>().join(" "), list.more)
        };
        for (prefix, after, limit, pairs, more) in [
            ("", "", 9, "a=1 ab=3 ac= ÿ=4", false),
            ("a", "", 9, "a=1 ab=3 ac=", false),
            ("a", "", 2, "a=1 ab=3", true),
            ("a", "ab", 2, "ac=", false),
            ("ab", "a", 9, "ab=3", false),
            ("ab", "b", 9, "", false),
            ("a", "", 3, "a=1 ab=3 ac=", false),
            ("x", "", 3, "", false),
        ] {
            let expected = (pairs.to_owned(), more);
            assert_eq!(list(prefix, after, limit), expected, "{prefix} {after} {limit}");
        }
    });
}

#[test]
fn append_over_the_size_limit_of_its_level_is_refused() {
    on_both_engines(|machine| {
        let put = format!("PUT k {}", "v".repeat(1016 << 10));
        assert_eq!(apply(machine, &[put.as_str(), "APPEND k "]), ["done ", "done 1040384"]);
        let refused =
            "refused APPEND: the value would have 1040385 bytes; up to 1040384 are possible";
        assert_eq!(apply(machine, &["APPEND k v"]), [refused]);
        let batch = ["APPEND k ", "APPEND k v", "DEL k", "APPEND k v", "APPEND k w", "GET k"];
        let results = ["done 1040384", refused, "done 1", "done 1", "done 2", "done \\x01vw"];
        assert_eq!(apply(machine, &batch), results);
        assert_eq!(apply(machine, &[put.as_str()]), ["done "]);
        machine.follow_level(5);
        let rest = format!("APPEND k {}", "v".repeat(MAX_VALUE_BYTES - (1016 << 10)));
        let refused =
            "refused APPEND: the value would have 1572865 bytes; up to 1572864 are possible";
        assert_eq!(apply(machine, &[&rest, "APPEND k v"]), ["done 1572864", refused]);
        assert_eq!(get(machine, "k").map(|value| value.len()), Some(MAX_VALUE_BYTES));
    });
}

#[test]
fn restore_replaces_the_whole_state() {
    on_both_engines(|machine| {
        let mut source = Kv::new(MemoryEngine::new());
        apply(&mut source, &["PUT new 1", "PUT shared 2"]);
        apply(machine, &["PUT old 1", "PUT shared 1"]);
        restore(machine, &dump(&source), 2).unwrap();
        assert_eq!(dump(machine), dump(&source), "keys that the snapshot lacks are gone");
        assert_eq!(apply(machine, &["INCR new"]), ["done 2"]);
        assert_eq!(machine.applied().index, 3);
    });
}

#[test]
fn unsynced_batches_are_flushed_whole() {
    let directory = tempfile::tempdir().unwrap();
    let mut machine = open(directory.path());
    let value = "v".repeat(1 << 19);
    let puts: Vec<String> = (1..=20).map(|number| format!("PUT key-{number} {value}")).collect();
    for put in &puts {
        apply(&mut machine, &[put, "INCR n"]);
    }
    drop(machine);
    let machine = open(directory.path());
    let applied = machine.applied().index;
    assert!((2..40).contains(&applied) && applied.is_multiple_of(2), "{applied}");
    let mut expected = Kv::new(MemoryEngine::new());
    for put in &puts[..usize::try_from(applied / 2).unwrap()] {
        apply(&mut expected, &[put, "INCR n"]);
    }
    assert!(dump(&machine) == dump(&expected), "not the state at {applied}");
}

#[test]
fn durable_index_advances_only_on_sync() {
    let directory = tempfile::tempdir().unwrap();
    let mut machine = open(directory.path());
    apply(&mut machine, &["PUT k v"]);
    assert_eq!(machine.durable_index(), 0);
    machine.sync().unwrap();
    assert_eq!(machine.durable_index(), 1);
    apply(&mut machine, &["PUT k v"]);
    assert_eq!(machine.durable_index(), 1);
    drop(machine);
    let machine = open(directory.path());
    assert_eq!(machine.durable_index(), machine.applied().index, "the opened state is durable");
}

#[test]
fn unfinished_restore_is_deleted_at_the_next_start() {
    let mut source = Kv::new(MemoryEngine::new());
    apply(&mut source, &["PUT new 1"]);
    let directory = tempfile::tempdir().unwrap();
    let mut machine = open(directory.path());
    apply(&mut machine, &["PUT old 1"]);
    machine.sync().unwrap();
    machine.begin_restore().unwrap();
    machine.write_restore(&dump(&source)).unwrap();
    drop(machine);
    assert!(directory.path().join("store-2").exists());
    let machine = open(directory.path());
    assert!(!directory.path().join("store-2").exists());
    assert_eq!((get(&machine, "old").as_deref(), machine.applied().index), (Some("1"), 1));
}

#[test]
fn restore_ignores_files_of_an_earlier_restore() {
    let mut source = Kv::new(MemoryEngine::new());
    apply(&mut source, &["PUT new 1"]);
    let directory = tempfile::tempdir().unwrap();
    let mut machine = open(directory.path());
    let leftover = fjall_store(&directory.path().join("store-2"));
    leftover.1.insert(b"\x01left", b"over").unwrap();
    leftover.0.persist(fjall::PersistMode::SyncAll).unwrap();
    drop(leftover);
    restore(&mut machine, &dump(&source), 9).unwrap();
    assert_eq!(dump(&machine), dump(&source));
    assert_eq!(machine.durable_index(), 9);
    assert!(!directory.path().join("store-1").exists(), "the old store is deleted");
}

fn fjall_store(path: &Path) -> (fjall::Database, fjall::Keyspace) {
    let database = fjall::Database::builder(path).open().unwrap();
    let keyspace = database.keyspace("kv", fjall::KeyspaceCreateOptions::default).unwrap();
    (database, keyspace)
}

type Damage = fn(&Path);

#[test]
fn damaged_directory_error_names_the_file() {
    let cases: [(Damage, &str); 3] = [
        (|path| fs::remove_file(path.join("current")).unwrap(), "current is missing"),
        (|path| fs::write(path.join("current"), "x").unwrap(), "current does not contain a number"),
        (remove_applied, "has data but no applied index"),
    ];
    for (damage, message) in cases {
        let directory = tempfile::tempdir().unwrap();
        let mut machine = open(directory.path());
        apply(&mut machine, &["PUT k v"]);
        machine.sync().unwrap();
        drop(machine);
        damage(directory.path());
        let error = DiskEngine::open(directory.path()).err().unwrap();
        assert!(matches!(error, MachineError::Damaged { .. }), "{error}");
        assert!(error.to_string().contains(message), "{error}");
    }
}

#[test]
fn store_of_a_newer_format_is_not_damage() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path()));
    let (database, keyspace) = fjall_store(&directory.path().join("store-1"));
    keyspace.insert([0], [200; 17]).unwrap();
    drop((keyspace, database));
    let error = DiskEngine::open(directory.path()).err().unwrap();
    assert!(matches!(error, MachineError::UnknownFormat(_)), "{error}");
}

/// Like etcd#6882: after an upgrade, the index of a key differed between the nodes.
#[test]
fn copies_that_were_converted_at_different_entries_agree() {
    let mut log = entries(&[b"PUT a 1", b"PUT b 2", b"APPEND a 3", b"-", b"PUT c 4", b"-"]);
    log[5].header.sequence = 4;

    let mut from_snapshot = Kv::new(MemoryEngine::new());
    restore(&mut from_snapshot, b"\x01\0\x01\0\0\0a1", 1).unwrap();
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path()));
    let (database, keyspace) = fjall_store(&directory.path().join("store-1"));
    keyspace.insert([0], [2_u64.to_le_bytes(); 2].concat()).unwrap();
    keyspace.insert(b"\x01a", b"1").unwrap();
    keyspace.insert(b"\x01b", b"2").unwrap();
    drop((keyspace, database));
    let (mut from_log, mut from_store) = (Kv::new(MemoryEngine::new()), open(directory.path()));

    let copies: [&mut dyn Machine; 3] = [&mut from_log, &mut from_snapshot, &mut from_store];
    for (applied, machine) in copies.into_iter().enumerate() {
        machine.apply(&log[applied..]).unwrap();
        for (key, value, index) in [("a", "13", 4), ("b", "2", 4), ("c", "4", 5)] {
            assert_eq!(get(machine, key).as_deref(), Some(value));
            assert_eq!(index_of(machine, key), Some(index), "{key} after {applied}");
        }
    }
}

#[test]
fn interrupted_conversion_is_repeated() {
    let directory = tempfile::tempdir().unwrap();
    let (mut machine, mut expected) = (open(directory.path()), machine_of_large_values(9, 900_000));
    restore(&mut machine, &dump(&expected), 9).unwrap();
    let mut log = entries(&[b"-"]);
    log[0].header.sequence = 10;
    machine.apply(&log).unwrap();
    drop(machine);
    let mut machine = open(directory.path());
    assert_eq!((index_of(&machine, "k0"), index_of(&machine, "k8")), (Some(10), Some(9)));
    assert_eq!(machine.applied().index, 9);
    machine.apply(&log).unwrap();
    expected.apply(&log).unwrap();
    assert!(dump(&machine) == dump(&expected));
}

fn remove_applied(directory: &Path) {
    let (_database, keyspace) = fjall_store(&directory.join("store-1"));
    keyspace.remove([0]).unwrap();
}

/// Returns a state machine with keys `k0`, `k1` and so on, each with a value of `large` bytes.
fn machine_of_large_values(keys: usize, large: usize) -> Kv<MemoryEngine> {
    let mut machine = Kv::new(MemoryEngine::new());
    let value = "x".repeat(large);
    for key in 0..keys {
        apply(&mut machine, &[&format!("PUT k{key} {value}")]);
    }
    machine
}

#[test]
fn appends_to_large_values_use_bounded_memory() {
    const KEYS: usize = 40;
    const LARGE: usize = 1_000_000;
    let mut machine = machine_of_large_values(KEYS, LARGE);
    let appends: Vec<String> = (0..2 * KEYS).map(|at| format!("APPEND k{} y", at % KEYS)).collect();
    let appends: Vec<&str> = appends.iter().map(String::as_str).collect();
    let results = apply(&mut machine, &appends);
    let lengths = (0..2 * KEYS).map(|at| format!("done {}", LARGE + 1 + at / KEYS));
    assert_eq!(results, lengths.collect::<Vec<_>>());
    assert_eq!(machine.applied(), LogId { term: 2, index: 3 * KEYS as u64 });
    let expected = "x".repeat(LARGE) + "yy";
    for key in 0..KEYS {
        assert_eq!(get(&machine, &format!("k{key}")).as_ref(), Some(&expected));
    }
    let max = machine.engine.max_write_bytes;
    assert!(max <= 10 << 20, "{max} bytes at once");
}

/// Regression: 128 appends of one byte copied 128 MB on every node.
#[test]
fn transaction_with_too_many_large_appends_is_refused() {
    const KEYS: usize = 40;
    const LARGE: usize = 1_000_000;
    let appends = |keys: usize| {
        let appends = (0..2 * keys)
            .map(|at| Command::Append { key: format!("k{}", at % keys).into(), value: "y".into() });
        Command::Transaction(appends.collect()).encode().unwrap()
    };
    for earlier in [&[][..], &[&b"APPEND k0 y"[..], b"APPEND k9 y"]] {
        let mut machine = machine_of_large_values(KEYS, LARGE);
        let (fitting, too_many) = (appends(8), appends(KEYS));
        let batch = [earlier, &[&fitting, &too_many]].concat();
        let results = machine.apply(&entries(&batch)).unwrap();
        let transacted = results[earlier.len()..].iter().map(|result| {
            let CommandResult::Done(answer) = result else { panic!("{result:?}") };
            command::decode_transaction(answer).unwrap()
        });
        let [TransactionResult::Done(lengths), TransactionResult::Refused { operation: 8, reason }] =
            &transacted.collect::<Vec<_>>()[..]
        else {
            panic!("not as expected: {results:?}")
        };
        assert_eq!(lengths.len(), 16);
        assert!(reason.starts_with(b"APPEND: the values that a transaction appends to may have"));
        assert_eq!(get(&machine, "k8"), Some("x".repeat(LARGE)));
        let max = machine.engine.max_write_bytes;
        assert!(max <= 10 << 20, "{max} bytes at once");
    }
}
