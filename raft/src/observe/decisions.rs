//! The history of this node for `outrigger explain`: the newest [`Decision`]s, also over restarts.
//!
//! The file `raft/decisions` has a fixed number of lines of a fixed length. Each is a decision in JSON,
//! padded with spaces, and the newest replaces the oldest. So it needs no space when the disk is full.
//! Nothing depends on it: it is never synced, errors are ignored, and so are lines that make no sense.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

use protocol::client::decisions::{Decision, What};
use protocol::wall_clock_ms;
use tokio::sync::oneshot;

const LINES: usize = 512;
const LINE_BYTES: usize = 512;
/// While the disk hangs, further decisions stay only in memory.
const QUEUE_LINES: usize = 64;
/// This many failures of a kind within [`RECENT_MINUTES`] cause a warning.
const OFTEN: usize = 5;
const RECENT_MINUTES: u64 = 10;

#[derive(Debug, Default)]
pub(crate) struct Decisions(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    newest: VecDeque<Decision>,
    writer: Option<SyncSender<Decision>>,
    /// Closed when the writer has ended.
    written: Option<oneshot::Receiver<()>>,
}

impl Decisions {
    /// Reads the decisions of earlier starts, and writes the next ones to the same file.
    pub(crate) fn keep_in(&self, path: &Path) -> io::Result<()> {
        let mut options = File::options();
        let file = options.read(true).write(true).create(true).mode(0o600).open(path)?;
        let mut bytes = Vec::new();
        (&file).take((LINES * LINE_BYTES) as u64).read_to_end(&mut bytes)?;
        let lines = bytes.chunks(LINE_BYTES).flat_map(serde_json::from_slice::<Decision>);
        let mut stored: Vec<_> = lines.collect();
        stored.sort_by_key(|decision| decision.number);
        self.lock().newest = stored.into();

        let ((writer, queue), (ended, written)) = (sync_channel(QUEUE_LINES), oneshot::channel());
        thread::Builder::new().name("decisions".to_owned()).spawn(move || {
            let rest = vec![b' '; LINES * LINE_BYTES - bytes.len()];
            drop(file.write_all_at(&rest, bytes.len() as u64));
            drop((rest, bytes));
            for decision in queue {
                let Decision { number, .. } = decision;
                let line = format!("{}", serde_json::json!(decision));
                let line =
                    [line.as_bytes(), &vec![b' '; LINE_BYTES - 1 - line.len()], b"\n"].concat();
                drop(file.write_all_at(&line, number % LINES as u64 * LINE_BYTES as u64));
            }
            drop(ended);
        })?;
        let mut kept = self.lock();
        (kept.writer, kept.written) = (Some(writer), Some(written));
        Ok(())
    }

    /// `term` is that of the last known leader.
    pub(crate) fn note(&self, term: u64, what: What) {
        let mut kept = self.lock();
        let number = kept.newest.back().map_or(0, |last| last.number.wrapping_add(1));
        let mut decision = Decision { number, at_ms: wall_clock_ms(), term, what };
        while serde_json::json!(decision).to_string().len() >= LINE_BYTES {
            shorten(&mut decision.what);
        }
        if let Some(writer) = &kept.writer {
            drop(writer.try_send(decision.clone()));
        }
        if kept.newest.len() >= LINES {
            kept.newest.pop_front();
        }
        kept.newest.push_back(decision);
    }

    /// The oldest first.
    pub(crate) fn all(&self) -> Vec<Decision> {
        self.lock().newest.iter().cloned().collect()
    }

    /// Returns a sentence for each failure that repeats. Each of them alone is soon over.
    pub(crate) fn warnings(&self, now_ms: u64) -> Vec<String> {
        let kept = self.lock();
        let is_recent = |it: &&Decision| now_ms.abs_diff(it.at_ms) < RECENT_MINUTES * 60_000;
        let (mut crashes, mut losses, mut failures, mut runs) = (0, 0, 0, false);
        for decision in &kept.newest {
            let counts = usize::from(is_recent(&decision));
            if matches!(decision.what, What::Started | What::Stopping) {
                let has_started = decision.what == What::Started;
                crashes += counts * usize::from(runs && has_started);
                runs = has_started;
            }
            losses += counts * usize::from(matches!(decision.what, What::LeaderLost { .. }));
            failures += counts * usize::from(matches!(decision.what, What::MachineFails { .. }));
        }
        let kinds = [
            (crashes, "raft was killed or has failed", "Read its log"),
            (losses, "the leader was lost", "`outrigger explain` says why"),
            (failures, "the state machine has failed", "Read its log"),
        ];
        let often = kinds.into_iter().filter(|(count, ..)| *count >= OFTEN);
        let sentence = |(count, what, advice)| {
            format!("{what} {count} times in the last {RECENT_MINUTES} minutes. {advice}")
        };
        often.map(sentence).collect()
    }

    /// Waits until all decisions are written. Later ones are not.
    pub(crate) async fn close(&self) {
        let written = {
            let mut kept = self.lock();
            kept.writer = None;
            kept.written.take()
        };
        if let Some(written) = written {
            written.await.unwrap_or_default();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Removes the last quarter of the longest text.
fn shorten(what: &mut What) {
    let text = match what {
        What::Operation { client, operation } if client.len() > operation.len() => client,
        What::Operation { operation: text, .. }
        | What::Failed { reason: text }
        | What::MachineFails { reason: text }
        | What::Resigned { reason: text }
        | What::NotReady { reason: text }
        | What::HandsOver { leader: text }
        | What::LeaderLost { leader: text, .. }
        | What::NewLeader { leader: text, .. } => text,
        What::Started
        | What::Stopping
        | What::Paused { .. }
        | What::DiskStalled
        | What::MachineWorks
        | What::Ready
        | What::OfALaterRelease => return,
    };
    text.truncate(text.floor_char_boundary(text.len() / 4 * 3));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_that_repeat_cause_a_warning_and_planned_restarts_do_not() {
        let lost = What::LeaderLost { leader: "a".to_owned(), has_closed: true };
        for (round, expected) in [
            (vec![What::Started, What::Stopping], None),
            (vec![What::Started], Some("raft was killed or has failed 5 times")),
            (vec![lost], Some("the leader was lost 6 times")),
            (vec![What::MachineFails { reason: String::new() }], Some("has failed 6 times")),
        ] {
            let decisions = Decisions::default();
            (0..6).flat_map(|_| round.clone()).for_each(|what| decisions.note(1, what));
            let warnings = decisions.warnings(wall_clock_ms());
            assert_eq!(warnings.len(), usize::from(expected.is_some()), "{round:?}");
            assert!(warnings.concat().contains(expected.unwrap_or_default()), "{warnings:?}");
            assert_eq!(decisions.warnings(wall_clock_ms() + RECENT_MINUTES * 60_000), [""; 0]);
        }
    }

    #[tokio::test]
    async fn newest_decisions_survive_restarts_and_damage_in_a_file_of_one_size() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("decisions");
        std::fs::write(&path, b"\xff{\"number\": 7").unwrap();
        for term in 0..20 {
            let decisions = Decisions::default();
            decisions.keep_in(&path).unwrap();
            (0..49).for_each(|ms| decisions.note(term, What::Paused { ms }));
            decisions.note(term, What::Failed { reason: "\u{1}ü".repeat(900) });
            decisions.close().await;
            assert_eq!(path.metadata().unwrap().len(), (LINES * LINE_BYTES) as u64);
        }
        let decisions = Decisions::default();
        decisions.keep_in(&path).unwrap();
        let all = decisions.all();
        assert!(all.iter().map(|it| it.number).eq(1_000 - LINES as u64..1_000));
        assert!(all[LINES - 1].what.to_string().contains("error: \u{1}ü\u{1}ü"));
    }
}
