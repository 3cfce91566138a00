//! The last commands of the clients of this node, and their rate, for the page and `top`.
//!
//! Each command is noted, so that costs only a copy into a used buffer. Text is made when somebody
//! looks. Commands that were not applied have their own list: under load, the other one covers only
//! milliseconds.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use protocol::client::overview::{CommandRow, MAX_ROWS, SECONDS, Second};
use protocol::client::{Outcome, SubmitError, Submitted};
use protocol::etcd::Request;
use protocol::etcd::messages::TxnResponse;
use protocol::kv::command::Command;
use protocol::kv::purpose::text;

/// This much of a command and of its answer is kept.
const KEPT_BYTES: usize = 1024;
/// This much of their text is shown.
const SHOWN_BYTES: usize = 300;

#[derive(Debug, Default)]
pub(crate) struct Activity(Mutex<Lists>);

#[derive(Debug, Default)]
struct Lists {
    applied: VecDeque<Noted>,
    others: VecDeque<Noted>,
    /// By their number since 1970. Seconds without a command are left out.
    seconds: VecDeque<(u64, Second)>,
}

#[derive(Debug, Default)]
struct Noted {
    at_ms: u64,
    took_us: u64,
    client: Arc<str>,
    caller: Option<Arc<str>>,
    index: Option<u64>,
    outcome: &'static str,
    command: Vec<u8>,
    answer: Vec<u8>,
}

impl Activity {
    /// Drops the commands and their answers, for a purge.
    pub(crate) fn forget(&self) {
        let Lists { applied, others, .. } = &mut *self.lock();
        (*applied, *others) = (VecDeque::new(), VecDeque::new());
    }

    pub(crate) fn note(
        &self,
        (at_ms, took): (u64, Duration),
        (client, caller): (&Arc<str>, Option<&Arc<str>>),
        command: &[u8],
        end: &Result<Submitted, SubmitError>,
    ) {
        let reason = end.as_ref().err().map_or_default(SubmitError::to_string);
        let (outcome, answer) = match end.as_ref().map(|submitted| &submitted.outcome) {
            Ok(Outcome::Done(result)) => ("applied", &result[..]),
            Ok(Outcome::AlreadyApplied) => ("applied", &[][..]),
            Ok(Outcome::Refused(reason)) => ("refused", &reason[..]),
            Err(SubmitError::CommittedNotApplied { .. }) => ("committed", reason.as_bytes()),
            Err(SubmitError::Unknown { .. }) => ("unknown", reason.as_bytes()),
            Err(_) => ("refused", reason.trim_start_matches("refused: ").as_bytes()),
        };
        let is_applied = end.as_ref().is_ok_and(|it| !matches!(it.outcome, Outcome::Refused(_)));
        let took_us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let Lists { applied, others, seconds } = &mut *self.lock();
        let list = if is_applied { applied } else { others };
        let mut noted =
            if list.len() < MAX_ROWS { None } else { list.pop_back() }.unwrap_or_default();
        (noted.at_ms, noted.took_us, noted.outcome) = (at_ms, took_us, outcome);
        (noted.client, noted.index) = (Arc::clone(client), end.as_ref().ok().map(|it| it.index));
        noted.caller = caller.cloned();
        command[..command.len().min(KEPT_BYTES)].clone_into(&mut noted.command);
        answer[..answer.len().min(KEPT_BYTES)].clone_into(&mut noted.answer);
        list.push_front(noted);

        if seconds.front().is_none_or(|(second, _)| *second != at_ms / 1_000) {
            seconds.truncate(SECONDS);
            seconds.push_front((at_ms / 1_000, Second::default()));
        }
        let (writes, failures) = (is_applied.into(), (!is_applied).into());
        seconds[0].1.add(Second { writes, failures, total_us: took_us, max_us: took_us });
    }

    /// `is_kv`: whether the commands are those of the key-value store.
    pub(crate) fn commands(&self, node: &str, is_kv: bool) -> Vec<CommandRow> {
        let lists = self.lock();
        let applied = lists.applied.iter().map(|noted| noted.row(node, is_kv, true));
        applied.chain(lists.others.iter().map(|noted| noted.row(node, is_kv, false))).collect()
    }

    /// Returns the last whole seconds, the oldest first.
    pub(crate) fn seconds(&self, now_ms: u64) -> Vec<Second> {
        let lists = self.lock();
        let before = |ago| {
            let found = lists.seconds.iter().find(|(second, _)| second + ago == now_ms / 1_000);
            found.map_or_default(|(_, counts)| *counts)
        };
        (1..=SECONDS as u64).rev().map(before).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Lists> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Noted {
    fn row(&self, node: &str, is_kv: bool, is_applied: bool) -> CommandRow {
        let decoded = is_kv.then(|| Command::decode(&Bytes::copy_from_slice(&self.command)).ok());
        let decoded = decoded.flatten();
        let is_txn = matches!(&decoded, Some(Command::Etcd(it)) if matches!(**it, Request::Txn(_)));
        // The store answers numbers and reasons as text, and all else in binary forms.
        let is_binary = is_kv && self.answer.first().is_some_and(u8::is_ascii_control);
        let answer = match (is_binary, is_applied) {
            (false, _) => text(&self.answer),
            (true, true) if is_txn && has_failed(&self.answer) => "a compare failed".to_owned(),
            (true, true) => String::new(),
            (true, false) => {
                "a condition does not hold, or an operation is not possible".to_owned()
            }
        };
        CommandRow {
            at_ms: self.at_ms,
            node: node.to_owned(),
            client: self
                .caller
                .as_ref()
                .map_or_else(|| self.client.to_string(), |it| format!("{it} at {}", self.client)),
            index: self.index,
            command: shortened(decoded.map_or_else(|| text(&self.command), |it| it.to_string())),
            outcome: self.outcome.to_owned(),
            answer: shortened(answer),
            took_us: self.took_us,
        }
    }
}

fn has_failed(answer: &[u8]) -> bool {
    TxnResponse::decode(answer).is_ok_and(|txn| !txn.succeeded)
}

fn shortened(mut text: String) -> String {
    if text.len() > SHOWN_BYTES {
        text.truncate(text.floor_char_boundary(SHOWN_BYTES));
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_outlasts_many_writes_and_memory_is_bounded() {
        let (activity, client) = (Activity::default(), Arc::from("HTTP"));
        let ended = |index, outcome| Ok(Submitted { index, outcome });
        let at = |at_ms| (at_ms, Duration::from_millis(2));
        activity.note(
            at(1_000),
            (&client, None),
            b"INCR a",
            &ended(1, Outcome::Refused("no".into())),
        );
        let put = format!("PUT a {}", "ü".repeat(5_000));
        for index in 2..1_000 {
            let done = ended(index, Outcome::Done(Bytes::new()));
            activity.note(at(index * 500), (&client, None), put.as_bytes(), &done);
        }
        let rows = activity.commands("n", true);
        assert_eq!((rows.len(), rows[0].index), (MAX_ROWS + 1, Some(999)));
        assert_eq!(rows[0].outcome, crate::recorded::sentence("outcome/applied"));
        assert!(rows[0].command.starts_with("PUT a üü") && rows[0].command.ends_with("ü…"));
        let CommandRow { command, outcome, answer, .. } = &rows[MAX_ROWS];
        assert_eq!([command, outcome, answer], ["INCR a 1", "refused", "no"]);

        let seconds = activity.seconds(501_000);
        let busy = Second { writes: 2, failures: 0, total_us: 4_000, max_us: 2_000 };
        assert_eq!(seconds, [vec![busy; SECONDS - 1], vec![Second::default()]].concat());
    }
}
