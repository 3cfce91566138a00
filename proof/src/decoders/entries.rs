//! Payloads of log entries: bytes, commands and session operations.

use bytes::Bytes;
use raft::command::{Command, HEADER_BYTES, Kind};
use raft::consensus::{Entry, Index, LogId, Payload, Term};
use raft::pipeline::entries;
use raft::session::{SessionTable, Sessions};

/// If the kind has this bit, the length of a caller and its name follow the header.
const HAS_CALLER: u8 = 0x80;

/// Input: the log position before the entries, then the entries. The session table must answer each
/// of them.
pub(super) fn batch(bytes: &[u8]) -> bool {
    let Some((place, bytes)) = bytes.split_first_chunk::<16>() else { return false };
    let number = |at: usize| u64::from_le_bytes(place[at..at + 8].try_into().unwrap());
    let prev = LogId { term: Term(number(0)), index: Index(number(8)) };
    let batch = Bytes::copy_from_slice(bytes);
    match entries::decode(prev, &batch) {
        Ok(entries) => {
            let again = entries::decode(prev, &entries::encode(&entries)).unwrap();
            assert_eq!(again, entries);
            fold(&entries);
            !entries.is_empty()
        }
        Err(error) => {
            assert!(error.offset < bytes.len(), "{error}");
            false
        }
    }
}

fn fold(entries: &[Entry]) {
    let mut sessions = Sessions::default();
    for entry in entries {
        let Payload::Command(payload) = &entry.payload else { continue };
        let Some(command) = Command::decode(payload) else { continue };
        assert_eq!(command.encode(), without_caller(payload), "the command has a second encoding");
        sessions.fold(entry.id.index, &command);
    }
    let session_table = sessions.session_table();
    assert_eq!(SessionTable::decode(&session_table.encode()).unwrap(), session_table);
}

/// The caller is part of the payload, but not of the command.
fn without_caller(payload: &[u8]) -> Vec<u8> {
    let mut plain = payload.to_vec();
    if plain[0] & HAS_CALLER != 0 {
        plain[0] &= !HAS_CALLER;
        plain.drain(HEADER_BYTES..=HEADER_BYTES + usize::from(payload[HEADER_BYTES]));
    }
    plain
}

fn with_caller(payload: &[u8]) -> Bytes {
    let mut named = [&payload[..HEADER_BYTES], b"\x03ann", &payload[HEADER_BYTES..]].concat();
    named[0] |= HAS_CALLER;
    named.into()
}

pub(super) fn batch_seeds() -> Vec<Vec<u8>> {
    let encoded = |kind, session, sequence, body: &'static [u8]| {
        let (time_ms, body) = (1000, Bytes::from_static(body));
        Command { kind, time_ms, session, sequence, acked_below: 1, body }.encode()
    };
    let command =
        |kind, session, sequence, body| Payload::Command(encoded(kind, session, sequence, body));
    let payloads = [
        command(Kind::OpenSession, 0, 0, b"\0\0\0\0\0\0\x10\0"),
        command(Kind::OpenSession, 0, 0, b""),
        command(Kind::Apply, 8, 1, b"PUT a b"),
        command(Kind::Apply, 8, 1, b"PUT a b"),
        command(Kind::Apply, 8, 3, b"INCR n"),
        Payload::Command(with_caller(&encoded(Kind::Apply, 8, 4, b"INCR n"))),
        command(Kind::RenewSession, 9, 0, b""),
        command(Kind::CloseSession, 8, 0, b""),
        command(Kind::Quarantine, 0, 0, b"\0\0\0\0\0\0\0\x0a"),
        Payload::Noop,
        Payload::Membership(Box::new(crate::support::membership(&[1, 2, 3], &[4]))),
    ];
    let entry = |(index, payload): (u64, &Payload)| Entry {
        id: LogId::new(Term(2), Index(index)),
        payload: payload.clone(),
    };
    let batch = |payloads: &[Payload]| {
        let entries: Vec<_> = (8..).zip(payloads).map(entry).collect();
        [&2_u64.to_le_bytes()[..], &7_u64.to_le_bytes(), &entries::encode(&entries)].concat()
    };
    payloads.chunks(1).chain([&payloads[..]]).map(batch).collect()
}
