//! Prints the records of the log, one per line.

use std::io::{self, Write};

use serde_json::{Value, json};

use super::report::{
    Report, hard_state_text, id_json, membership_json, membership_text, printable,
};
use crate::command::{Command, Kind, ResultPart, Tagged};
use crate::consensus::{Entry, Payload};
use crate::wal::{Item, LogState};

/// Maximum number of bytes to show of a command.
const BODY_BYTES: usize = 60;

pub(super) fn print<W: Write>(item: &Item, report: &mut Report<W>) -> io::Result<()> {
    match item {
        Item::Segment { file, log, state } => report.line(
            || format!("{}  log {log:016x}, {}", file.display(), state_text(state)),
            || {
                json!({
                    "type": "segment", "file": file.display().to_string(), "log": format!("{log:016x}"), "after": id_json(state.last),
                    "base": state.base.as_ref().map(|base| id_json(base.last)), "term": state.hard_state.term.0,
                    "vote": state.hard_state.vote.map(|vote| vote.to_string()), "commit_index": state.commit_index.0,
                    "membership": state.membership.as_ref().map(|(_, membership)| membership_json(membership)),
                })
            },
        ),
        Item::HardState(state) => report.line(
            || row("", "hard state", &hard_state_text(state)),
            || {
                let vote = state.vote.map(|vote| vote.to_string());
                json!({"type": "hard-state", "term": state.term.0, "vote": vote})
            },
        ),
        Item::Truncation(from) => report.line(
            || row("", "truncation", &format!("entries from {from} on are dropped")),
            || json!({"type": "truncation", "from": from.0}),
        ),
        Item::CommitHint(index) => report.line(
            || row("", "commit", &format!("up to {index}")),
            || json!({"type": "commit-hint", "index": index.0}),
        ),
        Item::Base { meta, keeps_suffix } => report.line(
            || {
                let rest = if *keeps_suffix { "kept" } else { "dropped" };
                let (last, members) = (meta.last, membership_text(&meta.membership));
                row("", "base", &format!("the log starts after {last}, later entries are {rest}; {members}"))
            },
            || {
                json!({
                    "type": "base", "last": id_json(meta.last), "keeps_suffix": keeps_suffix,
                    "membership": membership_json(&meta.membership), "membership_index": meta.membership_index.0,
                })
            },
        ),
        Item::Entry(entry) => print_entry(entry, report),
    }
}

fn print_entry<W: Write>(entry: &Entry, report: &mut Report<W>) -> io::Result<()> {
    let (kind, text, json) = match &entry.payload {
        Payload::Noop => ("no-op", String::new(), json!({})),
        Payload::Membership(membership) => {
            let json = json!({"membership": membership_json(membership)});
            ("membership", membership_text(membership), json)
        }
        Payload::Command(payload) => {
            if let Some(command) = Command::decode(payload) {
                let (text, json) = describe(&command);
                ("command", text, json)
            } else if let Some(tagged) = Tagged::decode(payload) {
                ("tagged", tagged.to_string(), json!({"body": tagged}))
            } else if let Some(part) = ResultPart::of(payload) {
                (
                    "result",
                    printable(part.words().as_bytes()),
                    json!({"last": part.last, "bytes": payload.len()}),
                )
            } else {
                let text = format!("{} bytes that are not a raft command", payload.len());
                ("unknown", text, json!({"bytes": payload.len()}))
            }
        }
    };
    let (id, mut text, mut json) = (entry.id, text, json);
    if let Payload::Command(payload) = &entry.payload
        && let Some(caller) = Command::caller_of(payload)
    {
        (text, json["caller"]) =
            (format!("by {}: {text}", printable(caller.as_bytes())), json!(caller));
    }
    report.line(
        || row(&id.to_string(), kind, &text),
        || {
            let mut line = json!({
                "type": "entry", "index": id.index.0, "term": id.term.0, "kind": kind,
            });
            if let (Value::Object(line), Value::Object(more)) = (&mut line, json) {
                line.extend(more);
            }
            line
        },
    )
}

fn describe(command: &Command) -> (String, Value) {
    let Command { kind, time_ms, session, sequence, acked_below, body } = command;
    let shown = if *kind == Kind::Level {
        command.level().to_string()
    } else if *kind == Kind::Switch {
        let (version, from) = command.switch();
        from.map_or_else(|| version.to_string(), |from| format!("{version} from entry {from}"))
    } else {
        printable(&body[..shown_bytes(body)])
    };
    let kind = if command.is_comparison() { "compare" } else { kind_name(*kind) };
    let more = if body.len() > BODY_BYTES { "…" } else { "" };
    let text = format!(
        "{kind}, session {session}, sequence {sequence}, acknowledged below {acked_below}, time {time_ms} ms, \
         {} bytes: {shown}{more}",
        body.len()
    );
    let json = json!({
        "command": kind, "session": session, "sequence": sequence, "acked_below": acked_below, "time_ms": time_ms,
        "body_bytes": body.len(), "body": shown,
    });
    (text, json)
}

/// Returns how many bytes of a body to show, without cutting a UTF-8 character.
fn shown_bytes(body: &[u8]) -> usize {
    let most = body.len().min(BODY_BYTES);
    let is_text = |count: &usize| str::from_utf8(&body[..*count]).is_ok();
    (most.saturating_sub(3)..=most).rev().find(is_text).unwrap_or(most)
}

fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Apply => "apply",
        Kind::OpenSession => "open-session",
        Kind::RenewSession => "renew-session",
        Kind::CloseSession => "close-session",
        Kind::Quarantine => "quarantine",
        Kind::Machine => "state-machine",
        Kind::SetTime => "set-time",
        Kind::Level => "level",
        Kind::Switch => "switch",
        Kind::Event => "event",
        Kind::Resume => "resume-effects",
    }
}

fn state_text(state: &LogState) -> String {
    let base = state.base.as_ref().map_or(String::new(), |base| format!(" (base {})", base.last));
    let hard_state = hard_state_text(&state.hard_state);
    format!(
        "starts after {}{base}; committed up to {}, {hard_state}",
        state.last, state.commit_index
    )
}

fn row(id: &str, kind: &str, text: &str) -> String {
    // After `--load`, an index has 16 digits. The term follows.
    format!("{id:>22}  {kind:<10}  {text}").trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_bodies_are_cut_at_character_boundaries() {
        assert_eq!(shown_bytes(b"PUT a b"), 7);
        assert_eq!(shown_bytes(&[b'a'; 100]), BODY_BYTES);
        assert_eq!(shown_bytes("a".repeat(59).replace('a', "ä").as_bytes()), BODY_BYTES);
        assert_eq!(shown_bytes(format!("a{}", "ä".repeat(59)).as_bytes()), BODY_BYTES - 1);
        assert_eq!(shown_bytes(&[0xff; 100]), BODY_BYTES);
    }

    #[test]
    fn columns_are_aligned_for_indexes_after_a_load() {
        let column = |id| row(id, "command", "").len();
        assert_eq!(column("1798177055000000@1234"), column(""));
    }
}
