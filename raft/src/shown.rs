//! Entries of the log as clients and operators get them.

use bytes::Bytes;
use protocol::client::log::Line;
use protocol::client::overview::size_text;
use protocol::client::{CommittedEntry, EntryKind};
use protocol::machine::agenda::Event;
use protocol::tables::edits::Edit;
use protocol::tables::without_arguments;

use crate::command::{Command, Kind, ResultPart, Tagged};
use crate::consensus::{Entry, LogId, Membership, NodeId, Payload};
use crate::session::{public_session_id, session_id};

/// `is_store`: whether the cluster runs the key-value store.
pub(crate) fn line(entry: &Entry, is_store: bool) -> Line {
    Line::new(committed_entry(entry), caller(entry), words(entry), is_store)
}

/// Like [`line`], for a client that may read neither the arguments nor the results of a program with tables.
pub(crate) fn line_for_reader(entry: &Entry) -> Line {
    Line::new(entry_for_reader(entry), caller(entry), words_for_reader(entry), false)
}

pub(crate) fn entry_for_reader(entry: &Entry) -> CommittedEntry {
    let mut shown = committed_entry(entry);
    if shown.is_command() {
        shown.command = without_arguments(&String::from_utf8_lossy(&shown.command)).into();
    }
    shown
}

/// The SQL of an operator counts as an argument, because its values can be secrets that no row keeps.
pub(crate) fn words_for_reader(entry: &Entry) -> Option<String> {
    let Payload::Command(payload) = &entry.payload else { return words(entry) };
    if let Some(Tagged::SqlResult { entry, .. }) = Tagged::decode(payload) {
        return Some(format!("the SQL of entry {entry} has ended"));
    }
    let Some(Command { kind: Kind::Event, body, .. }) = Command::decode(payload) else {
        return words(entry);
    };

    let hidden_sql = || Some("an operator runs SQL (only an admin may read this)".to_owned());
    match (Edit::decode(&body), serde_json::from_slice(&body)) {
        (Some(Edit::Sql { .. }), _) | (None, Ok(Event { sql: Some(_), .. })) => hidden_sql(),
        (None, Ok(Event { effect: Some(id), error: None, .. })) => {
            Some(format!("the effect {id} is done"))
        }
        _ => words(entry),
    }
}

pub(crate) fn caller(entry: &Entry) -> Option<String> {
    let Payload::Command(payload) = &entry.payload else { return None };
    Command::caller_of(payload).map(str::to_owned)
}

pub(crate) fn committed_entry(entry: &Entry) -> CommittedEntry {
    let LogId { term, index } = entry.id;
    let without_header = |kind| CommittedEntry {
        index: index.0,
        term: term.0,
        kind,
        time_ms: 0,
        session: 0,
        sequence: 0,
        command: Bytes::new(),
    };
    let payload = match &entry.payload {
        Payload::Noop => return without_header(EntryKind::Noop),
        Payload::Membership(_) => return without_header(EntryKind::Membership),
        Payload::Command(payload) => payload,
    };
    let Some(Command { kind, time_ms, session, sequence, body, .. }) = Command::decode(payload)
    else {
        return own_words(payload).map_or(without_header(EntryKind::Unknown), |_| CommittedEntry {
            time_ms: Command::time_ms_of(payload),
            ..without_header(EntryKind::Noop)
        });
    };
    // The entry that opens a session contains the secret from which the session id is computed.
    let session = if kind == Kind::OpenSession { session_id(session, index) } else { session };
    CommittedEntry {
        time_ms,
        session: public_session_id(session),
        sequence,
        command: if kind == Kind::Apply { body } else { Bytes::new() },
        ..without_header(entry_kind(kind))
    }
}

fn entry_kind(kind: Kind) -> EntryKind {
    match kind {
        Kind::Apply => EntryKind::Command,
        Kind::OpenSession => EntryKind::OpenSession,
        Kind::RenewSession => EntryKind::RenewSession,
        Kind::CloseSession => EntryKind::CloseSession,
        Kind::Quarantine => EntryKind::Quarantine,
        Kind::Machine => EntryKind::Machine,
        // Clients of 0.1.22 cannot decode a new kind.
        Kind::SetTime | Kind::Level | Kind::Switch | Kind::Event | Kind::Resume => EntryKind::Noop,
    }
}

/// `None` for the command of a client.
pub(crate) fn words(entry: &Entry) -> Option<String> {
    let command = match &entry.payload {
        Payload::Noop => return Some("a new leader begins".to_owned()),
        Payload::Membership(membership) => return Some(members(membership)),
        Payload::Command(payload) => match Command::decode(payload) {
            Some(command) => command,
            None => return own_words(payload),
        },
    };
    Some(match command.kind {
        Kind::Apply => return None,
        Kind::OpenSession => "a session is opened".to_owned(),
        Kind::RenewSession => "the session is renewed".to_owned(),
        Kind::CloseSession => "the session is closed".to_owned(),
        Kind::Quarantine => format!("entry {} is skipped", command.quarantined()),
        Kind::Machine if command.is_comparison() => "the copies are compared".to_owned(),
        Kind::Machine => format!("the state machine is {}", String::from_utf8_lossy(&command.body)),
        Kind::SetTime => "the cluster's time is set back".to_owned(),
        Kind::Level => format!("the level rises to {}", command.level()),
        Kind::Switch if let Some(bad) = command.rolled_back() => {
            format!("version {bad} of the program is rolled back to {}", command.switch().0)
        }
        Kind::Switch => match command.switch() {
            (version, None) => {
                format!("version {version} of the program begins, with all entries that have not run yet")
            }
            (version, Some(from)) => {
                format!("version {version} of the program begins at entry {from}")
            }
        },
        Kind::Event if let Some(edit) = Edit::decode(&command.body) => edit.words(),
        Kind::Event => match serde_json::from_slice(&command.body).ok()? {
            Event { effect: Some(id), error: Some(error), .. } => {
                format!("the effect {id} is given up: {error}")
            }
            Event { effect: Some(id), result: Some(result), .. } if !result.is_empty() => {
                format!("the effect {id} is done: {result}")
            }
            Event { effect: Some(id), .. } => format!("the effect {id} is done"),
            Event { failed: Some(id), reason, .. } => {
                format!("the work {id} has failed: {}", reason.unwrap_or_default())
            }
            Event { retry: Some(id), .. } => format!("the failed work {id} runs again"),
            Event { drop: Some(id), .. } => format!("the failed work {id} is dropped"),
            Event { sql: Some(statement), .. } => format!("an operator runs: {statement}"),
            Event { plan: Some(plan), .. } => {
                format!("the schedule {} gets its next time", plan.name)
            }
            Event { counted_until_ms: Some(_), .. } => {
                "leases and sessions were paused: there was no leader, or the clocks have stepped"
                    .to_owned()
            }
            Event { history_bytes: Some(bytes), .. } => {
                format!("the history gets a limit of {}", size_text(bytes))
            }
            Event { first_history_bytes: Some(bytes), .. } => {
                format!("the history gets a limit of {}, unless it has one", size_text(bytes))
            }
            Event { .. } => "time passes: timers and steps of workflows that are due run, and leases and sessions end".to_owned(),
        },
        Kind::Resume => "effects are resumed".to_owned(),
    })
}

/// For the entries that are no [`Command`].
fn own_words(payload: &Bytes) -> Option<String> {
    Tagged::decode(payload)
        .map(|it| it.to_string())
        .or_else(|| Some(ResultPart::of(payload)?.words()))
}

fn members(Membership { voters, outgoing, learners, nodes }: &Membership) -> String {
    let name = |id: &NodeId| {
        let info = nodes.get(id).filter(|info| !info.name.is_empty());
        info.map_or_else(|| id.to_string(), |info| info.name.clone())
    };
    let groups = [("voters", voters), ("voters before", outgoing), ("learners", learners)];
    let lists = groups.into_iter().filter(|(_, ids)| !ids.is_empty()).map(|(what, ids)| {
        let mut names: Vec<_> = ids.iter().map(name).collect();
        names.sort();
        format!("{what}: {}", names.join(", "))
    });
    lists.collect::<Vec<_>>().join("; ")
}
