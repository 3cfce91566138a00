//! A panic of the state machine: its text, and the entry that causes it.
//!
//! After a panic, the state may be half changed, so the process ends. It notes the entries of the
//! batch in a file. The next process applies them one by one, and so finds the entry.

use std::any::Any;
use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;

use protocol::machine::failure::{
    Failure, FailureKind, PANICKED, PANICKED_AT_COMMAND, at_entries, one_line,
};

use super::LiveHost;
use crate::machine::hosted::Hosted;

const SUSPECTS_FILE: &str = "panicked-at";

#[derive(Debug)]
pub(crate) struct Panic {
    /// The message in one line, and the entries.
    pub(crate) text: String,
    /// The entry that has also caused the panic of the process before.
    poison: Option<u64>,
    entries: Option<RangeInclusive<u64>>,
    blames_command: bool,
}

/// Returns the message of a panic, in one line.
pub(crate) fn panic_text(payload: &(dyn Any + Send)) -> String {
    let message = payload.downcast_ref::<String>().map(String::as_str);
    one_line(message.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("no message"))
}

impl Panic {
    pub(super) fn new<M: Hosted>(payload: &(dyn Any + Send), host: &LiveHost<M>) -> Panic {
        let entries = host.applying.clone();
        let text = at_entries(&panic_text(payload), entries.as_ref());
        let first = entries.as_ref().map(|entries| *entries.start());
        let blames_command = first.is_some() && host.machine().panics_only_at_commands();
        Panic {
            text,
            poison: first.filter(|index| host.is_suspect(*index)),
            entries,
            blames_command,
        }
    }

    /// Returns the status of the state machine.
    pub(crate) fn reason(&self) -> String {
        format!(
            "{}: {}",
            if self.blames_command { PANICKED_AT_COMMAND } else { PANICKED },
            self.text
        )
    }

    /// Returns what `raft` is told.
    pub(crate) fn failure(&self) -> Failure {
        let Self { poison, blames_command, .. } = *self;
        Failure { kind: FailureKind::Panicked, reason: self.reason(), poison, blames_command }
    }

    /// Notes the entries for the next process. If that fails, it only names the whole batch again.
    pub(crate) fn note_suspects(&self, directory: &Path) {
        if let Some(entries) = &self.entries {
            let text = format!("{} {}", entries.start(), entries.end());
            drop(fs::write(directory.join(SUSPECTS_FILE), text));
        }
    }

    /// Returns the entries that the process before has noted, once.
    pub(crate) fn take_suspects(directory: &Path) -> Option<RangeInclusive<u64>> {
        let path = directory.join(SUSPECTS_FILE);
        let text = fs::read_to_string(&path).ok()?;
        drop(fs::remove_file(path));
        let (first, last) = text.split_once(' ')?;
        Some(first.parse().ok()?..=last.parse().ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::register::Register;
    use crate::recorded::sentence;
    use crate::test_support::attached;

    #[test]
    fn panics_are_said_as_recorded() {
        for (name, blames_command) in
            [("failure/panicked", false), ("failure/panicked-at-command", true)]
        {
            let mut host = attached(Register::new());
            host.applying = Some(1..=1);
            let panic = Panic { blames_command, ..Panic::new(&"no seat", &host) };
            assert_eq!(panic.reason(), sentence(name));
        }
    }
}
