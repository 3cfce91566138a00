//! Commands of the key-value state machine, and its answers as a client decodes them.

use bytes::Bytes;
use protocol::etcd::inquiry::Inquiry;
use protocol::etcd::messages::{
    CompactionRequest, Compare, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest,
    TxnRequest,
};
use protocol::etcd::{HistoryRequest, KeyRange, Request};
use protocol::kv::command::{
    Command, decode_cas_result, decode_transaction, decode_value, decode_versioned,
    encode_cas_result, encode_transaction, encode_value, encode_versioned,
};
use protocol::kv::list::{Range, decode_list};
use protocol::machine::CommandResult;
use protocol::machine::entries::{Entry, EntryHeader, EntryKind};
use state_machine::kv::{Kv, MemoryEngine};
use state_machine::machine::Machine;

/// Applies commands with a length prefix of 2 bytes. Applies each command twice: the original
/// bytes, and the bytes that our client would encode.
pub(super) fn commands(mut bytes: &[u8]) -> bool {
    let mut machines = [Kv::new(MemoryEngine::new()), Kv::new(MemoryEngine::new())];
    let mut understood = false;
    while let Some((length, rest)) = bytes.split_first_chunk::<2>() {
        let length = usize::from(u16::from_le_bytes(*length)).min(rest.len());
        let (command, rest) = rest.split_at(length);
        bytes = rest;
        let command = Bytes::copy_from_slice(command);
        let decoded = Command::decode(&command);
        let again = decoded.as_ref().map_or(command.clone(), |known| known.encode().unwrap());
        if let Ok(known) = &decoded {
            assert_eq!(Command::decode(&again).as_ref(), Ok(known));
        }
        understood |= decoded.is_ok() || Inquiry::of(&command).is_some();
        let [first, second] = &mut machines;
        assert_eq!(apply(first, command.clone()), apply(second, again.clone()));
        assert_eq!(first.query(&command).unwrap(), second.query(&again).unwrap());
    }
    understood
}

fn apply(machine: &mut Kv<MemoryEngine>, command: Bytes) -> Vec<CommandResult> {
    let (kind, time_ms) = (EntryKind::Command, 1000);
    let header = EntryHeader { kind, term: 1, time_ms, session: 0, sequence: 0 };
    machine.apply(&[Entry { header, command }]).unwrap()
}

fn etcd(request: impl Into<Request>) -> Command {
    Command::Etcd(Box::new(request.into()))
}

pub(super) fn command_seeds() -> Vec<Vec<u8>> {
    let lines: [&[u8]; 10] = [
        b"PUT a 1",
        b"INCR a 41",
        b"GET a",
        b"GETS a",
        b"CAS a 42 b",
        b"CAS n --absent x",
        b"APPEND a tail of it",
        b"LIST a",
        b"LIST",
        b"DEL a",
    ];
    let binary = [
        Command::Put { key: "a b".into(), value: "\r\n".into() },
        Command::Cas { key: "\0".into(), expected: None, value: "--absent\n".into() },
        Command::List(Range { after: "aa".into(), limit: 3, ..Range::of_prefix("a".into()) }),
        Command::Transaction(vec![
            Command::Check { key: "a".into(), index: None },
            Command::Incr { key: "a".into(), by: 1 },
            Command::Check { key: "n".into(), index: Some(0) },
        ]),
        Command::put_with_ttl("t".into(), "1".into(), 5),
        etcd(LeaseGrantRequest { ttl: 1, id: 7 }),
        etcd(TxnRequest {
            compare: vec![Compare { key: "a".into(), range_end: "b".into(), ..Compare::default() }],
            success: vec![PutRequest { key: "a".into(), lease: 7, ..PutRequest::default() }.into()],
            failure: vec![
                RangeRequest { revision: 2, ..KeyRange::of_prefix("a".into()).into() }.into(),
            ],
        }),
        etcd(HistoryRequest::new(KeyRange::of_prefix("a".into()), 1)),
        etcd(LeaseRevokeRequest { id: 7 }),
        etcd(CompactionRequest { revision: 3 }),
    ];
    let binary = binary.map(|command| command.encode().unwrap().to_vec());
    let range = RangeRequest { limit: 1, ..KeyRange::of_prefix("a".into()).into() };
    let inquiries = [
        Inquiry::open(TxnRequest { success: vec![range.into()], ..TxnRequest::default() }, Some(1)),
        Inquiry::next(1, 1),
        Inquiry::follow(HistoryRequest::new(KeyRange::of_prefix("a".into()), 1), true),
    ];
    let binary = binary.into_iter().chain(inquiries.map(|it| it.into_query().to_vec()));
    let all: Vec<Vec<u8>> = lines.iter().map(|line| line.to_vec()).chain(binary).collect();
    let with_length = |command: &Vec<u8>| {
        let length = u16::try_from(command.len()).unwrap().to_le_bytes();
        [&length[..], command].concat()
    };
    let alone = all.iter().map(with_length);
    let together = all.iter().flat_map(with_length).collect();
    alone.chain([together]).collect()
}

/// Decodes answers as the client does.
pub(super) fn answers(bytes: &[u8]) -> bool {
    let answer = Bytes::copy_from_slice(bytes);
    let value = decode_value(&answer);
    if let Ok(value) = &value {
        assert_eq!(decode_value(&encode_value(value.as_deref())), Ok(value.clone()));
    }
    let swap = decode_cas_result(&answer);
    if let Ok(swap) = &swap {
        assert_eq!(decode_cas_result(&encode_cas_result(swap)).as_ref(), Ok(swap));
    }
    let versioned = decode_versioned(&answer);
    if let Ok(found) = &versioned {
        assert_eq!(decode_versioned(&encode_versioned(found.as_ref())).as_ref(), Ok(found));
    }
    let transacted = decode_transaction(&answer);
    if let Ok(transacted) = &transacted {
        assert_eq!(encode_transaction(transacted), answer);
    }
    value.is_ok()
        | swap.is_ok()
        | versioned.is_ok()
        | transacted.is_ok()
        | decode_list(&answer).is_ok()
}

pub(super) fn answer_seeds() -> Vec<Vec<u8>> {
    let mut machine = Kv::new(MemoryEngine::new());
    let commands: [&[u8]; 6] =
        [b"PUT a 1", b"GET a", b"GETS a", b"GET b", b"CAS a 2 3", b"CAS a 1 3"];
    let check = |index| Command::Check { key: "a".into(), index };
    let transactions =
        [vec![check(None), check(None)], vec![check(Some(9))]].map(Command::Transaction);
    let mut results: Vec<_> = commands
        .iter()
        .flat_map(|command| apply(&mut machine, Bytes::from_static(command)))
        .collect();
    for transaction in transactions {
        results.extend(apply(&mut machine, transaction.encode().unwrap()));
    }
    results.push(machine.query(&"LIST".into()).unwrap());
    let answer = |result| match result {
        CommandResult::Done(answer) => Some(answer.to_vec()),
        CommandResult::Refused(_) | CommandResult::Skipped => None,
    };
    results.into_iter().filter_map(answer).filter(|answer| answers(answer)).collect()
}
