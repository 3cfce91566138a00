//! Reads log files, also while they grow.

use std::fs::File;
use std::io::{ErrorKind, Read, Seek, SeekFrom};
use std::mem;
use std::path::{Path, PathBuf};

use protocol::compat::ProgramLine;
use protocol::settings::Program;

/// Bytes that are read at a time, and the longest line.
const MAX_BYTES: u64 = 64 * 1024;

/// Returns the log file of a process of a node.
pub(crate) fn file_of(node: &Path, program: Program) -> PathBuf {
    node.join("log").join(format!("{program}.log"))
}

/// Returns the last lines of a file, or why it cannot be read.
pub(crate) fn tail(path: &Path, lines: usize) -> String {
    match read(path, |length| length.saturating_sub(MAX_BYTES)) {
        Ok((bytes, _)) => {
            let text = String::from_utf8_lossy(&bytes);
            let all: Vec<&str> = text.lines().collect();
            all[all.len().saturating_sub(lines)..].join("\n")
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            format!(
                "there is no {}: `outrigger node` writes it only with --log-files",
                path.display()
            )
        }
        Err(error) => format!("cannot read {}: {error}", path.display()),
    }
}

fn read(path: &Path, from: impl Fn(u64) -> u64) -> std::io::Result<(Vec<u8>, u64)> {
    let mut file = File::open(path)?;
    let start = from(file.metadata()?.len());
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(MAX_BYTES).read_to_end(&mut bytes)?;
    Ok((bytes, start))
}

/// Returns the new lines of a file.
#[derive(Debug)]
pub(crate) struct Follower {
    path: PathBuf,
    position: u64,
}

impl Follower {
    /// Begins at the end of the file. It does not need to exist yet.
    pub(crate) fn at_end(path: PathBuf) -> Self {
        let position = path.metadata().map_or(0, |file| file.len());
        Self { path, position }
    }

    /// Returns complete lines that were written since the last call.
    pub(crate) fn new_lines(&mut self) -> Vec<String> {
        // Begins again if the file was replaced by a shorter one.
        let from = |length| if length < self.position { 0 } else { self.position };
        let Ok((bytes, start)) = read(&self.path, from) else { return Vec::new() };
        let is_full = bytes.len() as u64 >= MAX_BYTES;
        let last = bytes.iter().rposition(|byte| *byte == b'\n');
        let end = last.map_or(if is_full { bytes.len() } else { 0 }, |end| end + 1);
        self.position = start + end as u64;
        String::from_utf8_lossy(&bytes[..end]).lines().map(str::to_owned).collect()
    }
}

/// Longest part of a run that is compared with the run before.
const MAX_COMPARED_LINES: usize = 1000;

/// Standard error of a program, read from the log of its state machine.
///
/// A program that fails is started again and again. Each run is shown only from the line at which
/// it differs from the failed run before.
#[derive(Debug, Default)]
pub(crate) struct ProgramOutput {
    run: Vec<String>,
    failed_run: Vec<String>,
}

impl ProgramOutput {
    /// Handles the next line of the log. Returns the text to show, if any.
    pub(crate) fn look_at(&mut self, line: &str) -> Option<String> {
        let text = match ProgramLine::of(line)? {
            ProgramLine::Output(text) => text,
            ProgramLine::Poison(advice) => return Some(advice.to_owned()),
            ProgramLine::Failed => {
                self.failed_run = mem::take(&mut self.run);
                return None;
            }
        };
        let is_repeated = self.failed_run.get(self.run.len()).is_some_and(|before| before == text);
        if !is_repeated {
            self.failed_run.clear();
        }
        if self.run.len() < MAX_COMPARED_LINES {
            self.run.push(text.to_owned());
        }
        (!is_repeated).then(|| text.to_owned())
    }
}

/// Returns the last lines that a program wrote, from the log of its state machine.
pub(crate) fn last_output(path: &Path, lines: usize) -> String {
    let (log, mut output) = (tail(path, usize::MAX), ProgramOutput::default());
    let texts = log.lines().filter_map(|line| output.look_at(line));
    let texts: Vec<_> = texts.map(|text| with_line_breaks(&text)).collect();
    let shown: Vec<_> = texts.iter().flat_map(|text| text.split('\n')).collect();
    shown[shown.len().saturating_sub(lines)..].join("\n")
}

/// Returns what the program has printed. A line of its own can also end with such a field, and then stays as it is.
pub(crate) fn with_line_breaks(message: &str) -> String {
    let (error, traceback) = split_traceback(message);
    traceback.filter(|it| it.contains(error)).unwrap_or_else(|| message.to_owned())
}

/// Splits the field `traceback` from the end of a program's record, and gives it its line breaks again.
pub(crate) fn split_traceback(record: &str) -> (&str, Option<String>) {
    let parts = record.strip_suffix('"').and_then(|rest| rest.rsplit_once(" traceback=\""));
    parts
        .and_then(|(start, field)| Some((start, Some(unescaped(field)?))))
        .unwrap_or((record, None))
}

/// Undoes the escapes of `{:?}`. A control character stays escaped, so that it cannot steer the terminal.
fn unescaped(field: &str) -> Option<String> {
    let (mut text, mut letters) = (String::new(), field.chars());
    while let Some(letter) = letters.next() {
        match (letter, if letter == '\\' { letters.next()? } else { letter }) {
            ('"', _) => return None,
            ('\\', 'n') => text.push('\n'),
            ('\\', 't') => text.push('\t'),
            ('\\', other) if !matches!(other, '"' | '\\') => text.extend(['\\', other]),
            (_, plain) => text.push(plain),
        }
    }
    Some(text)
}

/// Returns a line of a log for a reader: a program's traceback follows it, indented.
pub(crate) fn unfolded(line: &str) -> String {
    match (ProgramLine::of(line), split_traceback(line)) {
        (Some(ProgramLine::Output(_)), (start, Some(traceback))) => {
            format!("{start}\n    {}", traceback.replace('\n', "\n    "))
        }
        _ => line.to_owned(),
    }
}

/// Returns why a program failed last, from the log of its state machine.
pub(crate) fn last_failure(path: &Path) -> Option<String> {
    let log = tail(path, usize::MAX);
    let line =
        log.lines().rfind(|line| matches!(ProgramLine::of(line), Some(ProgramLine::Failed)))?;
    let (reason, _pause) = line.split_once("reason=")?.1.rsplit_once(" pause_ms=")?;
    // The log has escaped the text, nearly as JSON does.
    Some(serde_json::from_str(reason).unwrap_or_else(|_other| reason.trim_matches('"').to_owned()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;

    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn follower_returns_each_complete_line_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        fs::write(&path, "old\n").unwrap();
        let mut follower = Follower::at_end(path.clone());
        let mut file = File::options().append(true).open(&path).unwrap();
        file.write_all(b"one\ntw").unwrap();
        assert_eq!(follower.new_lines(), ["one"]);
        file.write_all(b"o\n").unwrap();
        assert_eq!(follower.new_lines(), ["two"]);
        file.write_all(b"Stra\xdfe\n").unwrap();
        assert_eq!(follower.new_lines(), ["Stra\u{fffd}e"]);
        assert!(follower.new_lines().is_empty());
        fs::write(&path, "new\n").unwrap();
        assert_eq!(follower.new_lines(), ["new"]);
        assert_eq!(tail(&path, 5), "new");
    }

    #[test]
    fn repeated_failures_of_a_program_are_shown_once() {
        let run = "started\napplied 1\nTraceback\nValueError\n!program failed reason=\"\"\n";
        let log = run.repeat(2)
            + "!entry 7 breaks the program\n"
            + run
            + "started\napplied 1\napplied 1\nstarted";
        let mut output = ProgramOutput::default();
        let shown = log.lines().filter_map(|line| {
            let event = line.strip_prefix('!');
            let target = event.map_or("program", |_| "state_machine::bindings::program");
            output
                .look_at(&format!("2026-12-22T16:00:00Z  INFO {target}: {}", event.unwrap_or(line)))
        });
        let expected = "started\napplied 1\nTraceback\nValueError\nentry 7 breaks the program\napplied 1\nstarted";
        assert_eq!(shown.collect::<Vec<_>>().join("\n"), expected);
    }

    #[test]
    fn traceback_gets_its_lines_back() {
        let traceback = "Traceback:\n  File \"a\\n.py\"\n\tKeyError: 'ä' traceback=\"";
        let start = "2026-12-22T16:00:00Z  INFO program: KeyError";
        let line = format!("{start} traceback={traceback:?}");
        assert_eq!(split_traceback(&line), (start, Some(traceback.to_owned())));
        assert_eq!(unfolded(&line).lines().nth(1), Some("    Traceback:"));
        assert_eq!(split_traceback(r#"a traceback="\u{1b}""#).1.as_deref(), Some(r"\u{1b}"));
        let own = r#"msg="payment 7 failed" traceback="b""#;
        assert_eq!(with_line_breaks(own), own);
        let other = r#"a traceback="b" c="d""#;
        assert_eq!(split_traceback(other), (other, None));
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), line).unwrap();
        assert_eq!(last_output(file.path(), 2), traceback.split_once('\n').unwrap().1);
    }

    #[test]
    fn log_has_the_reason_of_the_last_failure() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert_eq!(last_failure(file.path()), None);
        let lines = ["log/failed", "log/output"]
            .map(|name| format!("2026-12-22T16:00:00Z  WARN {}\n", sentence(name)));
        fs::write(file.path(), lines.concat()).unwrap();
        let reason = "the program ended (exit status: 3): ValueError (at entry 1)";
        assert_eq!(last_failure(file.path()).as_deref(), Some(reason));
    }

    #[test]
    fn recorded_lines_of_a_state_machine_are_recognised() {
        let mut output = ProgramOutput::default();
        let shown = ["log/output", "log/failed", "log/output", "log/breaks"]
            .map(|name| output.look_at(&format!("2026-12-22T16:00:00Z  WARN {}", sentence(name))));
        let advice = sentence("log/breaks").split_once(": ").map(|(_target, text)| text);
        assert_eq!(
            shown.each_ref().map(Option::as_deref),
            [Some("ValueError"), None, None, advice]
        );
    }
}
