//! The entries and session tables in `recorded_log.txt` keep their meaning and their bytes.

use bytes::Bytes;
use protocol::client::Outcome;
use protocol::hex::{from_hex, to_hex};
use protocol::machine::agenda::Event;
use protocol::machine::versions::Version;
use raft::command::{Command, HEADER_BYTES, Kind};
use raft::consensus::{Entry, Index, LogId, Membership, NodeId, NodeInfo, Payload, Term};
use raft::pipeline::entries;
use raft::session::{CommandId, SessionTable, Sessions, session_id};

fn recorded(name: &str) -> Bytes {
    let mut lines = include_str!("recorded_log.txt").lines();
    let hex = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).expect(name);
    from_hex(&hex.replace(' ', "")).expect(name)
}

/// A log from index 1 on. It also records the rules: the tables follow from it.
fn commands() -> [(&'static str, Command); 16] {
    let session = session_id(9, Index(2));
    let of = |kind, session, sequence, body| {
        let acked_below = u64::from(kind == Kind::Apply);
        Command { kind, time_ms: 0x1000, session, sequence, acked_below, body }
    };
    [
        ("machine", of(Kind::Machine, 0, 1, "kv".into())),
        ("open session", of(Kind::OpenSession, 9, 0, Command::ttl_body(0x2000))),
        ("open session, defaults", of(Kind::OpenSession, 0, 0, Bytes::new())),
        ("apply", of(Kind::Apply, session, 2, "DEL a".into())),
        ("apply, empty", of(Kind::Apply, session, 3, Bytes::new())),
        ("apply, no session", of(Kind::Apply, 0, 0, "x".into())),
        ("renew session", of(Kind::RenewSession, session, 0, Bytes::new())),
        ("close session", of(Kind::CloseSession, 3, 0, Bytes::new())),
        ("quarantine", of(Kind::Quarantine, 0, 0, Command::quarantine_body(Index(6)))),
        ("set time", of(Kind::SetTime, 0, 0, Bytes::new())),
        ("level", of(Kind::Level, 0, 0, Command::level_body(1))),
        ("switch", of(Kind::Switch, 0, 0, Command::switch_body(Version(0xab), Some(Index(1))))),
        ("set time, with timers", of(Kind::SetTime, 0, 0x500, Bytes::new())),
        ("wake", of(Kind::Event, 0, 0, Event::default().encode())),
        ("outcome", of(Kind::Event, 0, 0, Event::outcome("4-0", Ok("y".to_owned())).encode())),
        ("resume", of(Kind::Resume, 0, 0, Bytes::new())),
    ]
}

#[test]
fn every_kind_of_command_has_its_recorded_bytes() {
    for (name, command) in commands() {
        assert_eq!(to_hex(&command.encode()), to_hex(&recorded(name)), "{name}");
        assert_eq!(Command::time_ms_of(&recorded(name)), command.time_ms, "{name}");
        assert_eq!(Command::decode(&recorded(name)), Some(command), "{name}");
    }
    let kind_of = |byte| (HEADER_BYTES..256).find_map(|length| Kind::of(&vec![byte; length]));
    for kind in (0..=u8::MAX).filter_map(kind_of) {
        assert!(commands().iter().any(|(_, command)| command.kind == kind), "record {kind:?}");
    }
}

#[test]
fn every_kind_of_entry_has_its_recorded_bytes() {
    let info = NodeInfo { name: "n".into(), raft_address: "r".into(), http_address: "h".into() };
    let [voters, outgoing, learners] = [1, 2, 3].map(|id| [NodeId(id)].into());
    let nodes = [1, 2, 3].map(|id| (NodeId(id), info.clone())).into();
    let membership = Box::new(Membership { voters, outgoing, learners, nodes });
    for (name, payload) in [
        ("no-op", Payload::Noop),
        ("command", Payload::Command("hi".into())),
        ("membership", Payload::Membership(membership)),
    ] {
        let batch = vec![Entry { id: LogId::new(Term(3), Index(1)), payload }];
        assert_eq!(to_hex(&entries::encode(&batch)), to_hex(&recorded(name)), "{name}");
        assert_eq!(entries::decode(LogId::default(), &recorded(name)), Ok(batch), "{name}");
    }
}

#[test]
fn session_table_keeps_its_old_format_until_the_level_is_raised() {
    let mut sessions = Sessions::default();
    let command_id = CommandId { session: session_id(9, Index(2)), sequence: 2 };
    let mut tables = Vec::new();
    for (index, (_, command)) in (1..).zip(commands()) {
        sessions.fold(Index(index), &command);
        sessions.keep_result(command_id, Index(4), &Outcome::Done("1".into()));
        tables.push(sessions.session_table());
    }
    for ((name, level), table) in
        [("table 3", 0), ("table 4", 1), ("table 5", 1)].into_iter().zip(&tables[9..])
    {
        assert_eq!(to_hex(&table.encode()), to_hex(&recorded(name)), "{name}");
        assert_eq!(SessionTable::decode(&recorded(name)).as_ref(), Ok(table), "{name}");
        assert_eq!(SessionTable::header(&recorded(name)).map(|header| header.level), Some(level));
    }
    let mut held = Sessions::from_table(SessionTable::decode(&recorded("table 6")).unwrap());
    assert!(held.holds_effects());
    assert_eq!(to_hex(&held.session_table().encode()), to_hex(&recorded("table 6")));
    for name in ["table 8", "table 9"] {
        let table = SessionTable::decode(&recorded(name)).expect(name);
        assert_eq!(to_hex(&table.encode()), to_hex(&recorded(name)), "{name}");
    }
    held.fold(Index(13), &commands()[15].1);
    assert_eq!(held.session_table().encode()[..2], [5, 0], "after the resume");
    for (name, machine) in [("table 1", ""), ("table 2", "kv")] {
        let old = Sessions::from_table(SessionTable::decode(&recorded(name)).expect(name));
        assert_eq!((&**old.machine(), old.level(), old.skips(Index(6))), (machine, 0, true));
        assert_eq!(old.result(command_id, Index(4)), Some(&Outcome::Done("1".into())), "{name}");
    }
}
