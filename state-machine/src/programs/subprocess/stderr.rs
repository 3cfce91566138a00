//! Logs what a program prints, and keeps the line that most likely says why it ended.
//!
//! A traceback of Python or a stack of Node.js is one record: its message is the line with the error, and
//! its field `traceback` has the whole text. A field has no line breaks in any format of the log, so a
//! collector that reads lines keeps the record together, too.

use std::io::{BufRead, ErrorKind, Read};
use std::os::fd::AsFd;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use protocol::compat::{is_error_line, is_place_of_panic};
use rustix::event::PollFlags;
use tracing::info;

use super::processes::wait_for;
use crate::os::mutex::locked;

/// Length of a bad line in an error message.
pub(super) const SHOWN_BYTES: usize = 200;
/// A longer line of a program is logged in parts.
pub(super) const MAX_LOG_LINE_BYTES: usize = 4096;
/// Longest wait for the last line. A child of the program can keep the pipe open.
const END_WAIT: Duration = Duration::from_secs(1);
/// The capacity of a pipe, so that one read gets all of one write.
const READ_BYTES: usize = 64 * 1024;
/// Longest wait for the rest of a traceback that comes in pieces, as Python writes an uncaught exception.
const PIECES_WAIT: Duration = Duration::from_millis(200);
/// A traceback with more lines is logged without a wait for its rest.
const MAX_HELD_LINES: usize = 1000;
/// A longer traceback keeps its start and its end.
const MAX_TRACEBACK_BYTES: usize = 12 * 1024;
/// Most lines of an error's message between two parts of a traceback.
const MAX_MESSAGE_LINES: usize = 50;

const PYTHON_HEAD: &str = "Traceback (most recent call last):";
/// The sentences between a cause and the next exception.
const PYTHON_LINKS: [&str; 2] = [
    "The above exception was the direct cause of the following exception:",
    "During handling of the above exception, another exception occurred:",
];
/// How the lines begin that `sqlalchemy` and our package add to the message of an exception.
const PYTHON_DETAILS: [&str; 4] =
    ["[SQL: ", "[parameters: ", "(Background on this error", REPETITIONS];
/// Begins the line in which our packages count the equal exceptions that they have not logged.
const REPETITIONS: &str = "(and ";

/// The last error message, or the last message if there is no error.
#[derive(Clone, Debug, Default)]
pub(super) struct LastError(Arc<(Mutex<Heard>, Condvar)>);

#[derive(Debug, Default)]
struct Heard {
    line: String,
    is_complete: bool,
}

impl LastError {
    /// Logs text until its end.
    pub(super) fn log_lines(&self, text: impl Read + AsFd) {
        self.read_records(text, |message, traceback| {
            info!(target: "program", traceback, "{message}");
        });
    }

    /// Calls `log` with the message of each record, and with its traceback if it is one.
    fn read_records(&self, mut text: impl Read + AsFd, mut log: impl FnMut(&str, Option<&str>)) {
        let (mut buffer, mut unread, mut held) = (vec![0; READ_BYTES], Vec::new(), Vec::new());
        let mut held_since: Option<Instant> = None;
        loop {
            match text.read(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Ok(0) | Err(_) => break,
                Ok(bytes) => unread.extend_from_slice(&buffer[..bytes]),
            }
            held.extend(self.take_lines(&mut unread, false));
            // A traceback that has come whole, in one piece, waits for nothing.
            let may_grow = |last: &Traceback| !last.is_whole || held_since.is_some();
            if log_records(&mut held, may_grow, &mut log) > 0 {
                held_since = None;
            }
            if held.is_empty() {
                continue;
            }
            let wait =
                PIECES_WAIT.saturating_sub(held_since.get_or_insert_with(Instant::now).elapsed());
            let has_room = !wait.is_zero() && held.len() < MAX_HELD_LINES;
            if !(has_room && wait_for(text.as_fd(), PollFlags::IN, wait)) {
                log_records(&mut held, |_| false, &mut log);
                held_since = None;
            }
        }
        held.extend(self.take_lines(&mut unread, true));
        log_records(&mut held, |_| false, &mut log);
        self.heard().is_complete = true;
        self.0.1.notify_all();
    }

    /// Removes the lines that have ended from `unread`, and looks for an error in them.
    fn take_lines(&self, unread: &mut Vec<u8>, is_end: bool) -> Vec<String> {
        let (mut rest, mut line, mut lines) = (unread.as_slice(), Vec::new(), Vec::new());
        while (is_end || rest.len() > MAX_LOG_LINE_BYTES || rest.contains(&b'\n'))
            && read_line(&mut rest, &mut line, MAX_LOG_LINE_BYTES)
        {
            let text = String::from_utf8_lossy(&line).into_owned();
            self.note(text.trim());
            lines.push(text);
        }
        *unread = rest.to_vec();
        lines
    }

    fn note(&self, text: &str) {
        // Node.js prints these below the error, and the name of a function can have that word.
        if text.starts_with("at ") && text.contains(':')
            || text.starts_with("Emitted 'error' event")
        {
            return;
        }

        let last = &mut self.heard().line;
        if is_place_of_panic(last) {
            *last = start_of(format!("{last} {text}").as_bytes(), SHOWN_BYTES);
        } else if !text.is_empty() && (is_error_line(text) || !is_error_line(last)) {
            *last = start_of(text.as_bytes(), SHOWN_BYTES);
        }
    }

    /// Returns the line of a program that has ended.
    pub(super) fn wait(&self) -> String {
        let heard = self.0.1.wait_timeout_while(self.heard(), END_WAIT, |heard| !heard.is_complete);
        heard.unwrap_or_else(PoisonError::into_inner).0.line.clone()
    }

    fn heard(&self) -> MutexGuard<'_, Heard> {
        locked(&self.0.0)
    }
}

/// A traceback at the start of some lines.
struct Traceback {
    /// How many of the lines belong to it.
    lines: usize,
    /// The position of the line that names the error.
    error: usize,
    /// False while the line of its error is missing.
    is_whole: bool,
}

/// Logs and removes lines, except for a traceback at their end that `may_grow`. Returns how many.
fn log_records(
    lines: &mut Vec<String>,
    may_grow: impl Fn(&Traceback) -> bool,
    log: &mut impl FnMut(&str, Option<&str>),
) -> usize {
    let mut done = 0;
    while done < lines.len() {
        let rest = &lines[done..];
        let Some(found) = python_traceback(rest).or_else(|| node_stack(rest)) else {
            log(&rest[0], None);
            done += 1;
            continue;
        };
        let (own, after) = rest.split_at(found.lines);
        if after.iter().all(String::is_empty) && may_grow(&found) {
            break;
        }
        let message = own[found.error].trim_start_matches([' ', '|']);
        log(message, Some(&start_and_end(own.join("\n"))));
        done += found.lines;
    }
    lines.drain(..done);
    done
}

fn start_and_end(text: String) -> String {
    if text.len() <= MAX_TRACEBACK_BYTES {
        return text;
    }
    let half = MAX_TRACEBACK_BYTES / 2;
    let (cut, end) = (text.floor_char_boundary(half), text.floor_char_boundary(text.len() - half));
    format!("{}\n… {} bytes are left out …\n{}", &text[..cut], end - cut, &text[end..])
}

/// Finds a traceback with its chained causes.
fn python_traceback(lines: &[String]) -> Option<Traceback> {
    let is_link = |line: &String| PYTHON_LINKS.contains(&line.as_str());
    // A cause that was never raised has no frames.
    let is_bare_cause = matches!(lines, [_, empty, link, ..] if empty.is_empty() && is_link(link));
    if !is_python_head(lines.first()?) && !is_bare_cause {
        return None;
    }
    let (mut start, mut error) = (0, 0);
    loop {
        let frames = start + usize::from(lines.get(start).is_some_and(|it| it == PYTHON_HEAD));
        let mut end = frames + count_frames(&lines[frames..]);
        let part = &lines[start..end];
        if part.last().is_some_and(|line| line.trim_start().starts_with("+--")) {
            // All lines of an exception group are indented, in a box.
            let is_error = |line: &String| line.starts_with("  | ") && !line.starts_with("  |  ");
            error = start + part.iter().position(is_error).unwrap_or_default();
        } else if end < lines.len() {
            error = end;
            end += lines_of_message(&lines[end..]);
        } else {
            return Some(Traceback { lines: end, error, is_whole: false });
        }
        let further = lines[end..].iter().take(MAX_MESSAGE_LINES);
        match further.take_while(|line| !is_python_head(line)).position(is_link) {
            Some(link) => start = lines.len().min(end + link + 2),
            None => return Some(Traceback { lines: end, error, is_whole: true }),
        }
    }
}

/// A syntax error in the main file begins with its frame.
fn is_python_head(line: &str) -> bool {
    line == PYTHON_HEAD
        || line.strip_prefix("  + Exception Group ") == Some(PYTHON_HEAD)
        || line.starts_with("  File \"")
}

/// Counts the line of an exception, and those after it that do not look like the next `print`.
fn lines_of_message(lines: &[String]) -> usize {
    let is_detail = |at: usize| {
        lines.get(at).is_some_and(|line| line.starts_with(' ') && !is_python_head(line))
    };
    let belongs = |at: &usize| {
        let line = &lines[*at];
        // pydantic writes the name of a field, and below it the indented reason.
        let is_heading = !line.is_empty() && !is_python_head(line) && is_detail(at + 1);
        is_detail(*at)
            || is_heading
            || lines[at - 1].len() > MAX_LOG_LINE_BYTES
            || PYTHON_DETAILS.iter().any(|start| line.starts_with(start))
    };
    1 + (1..lines.len()).take(MAX_MESSAGE_LINES).take_while(belongs).count()
}

/// Finds an error with its frames, its properties and its causes.
fn node_stack(lines: &[String]) -> Option<Traceback> {
    // An uncaught error begins with its place, its source, a pointer and an empty line.
    let is_pointer = |line: &str| line.trim_start().starts_with('^');
    let has_source =
        matches!(lines, [_, _, pointer, empty, _, ..] if is_pointer(pointer) && empty.is_empty());
    let error = if has_source { 4 } else { 0 };
    let most = if is_node_error(lines.get(error)?) { MAX_MESSAGE_LINES } else { 1 };
    let frames = error + 1 + before_node_frames(&lines[error + 1..], most)?;
    let mut end = frames + count_frames(&lines[frames..]);
    let has_properties = lines[frames..end].iter().any(|line| line.ends_with(" {"));
    end += usize::from(has_properties && lines.get(end).is_some_and(|line| line == "}"));
    // Our package writes the causes below the frames. The frames of a cause follow its whole message.
    while lines.get(end).is_some_and(|line| line.starts_with("Caused by: ")) {
        end += 1 + before_node_frames(&lines[end + 1..], MAX_MESSAGE_LINES).unwrap_or_default();
        end += count_frames(&lines[end..]);
    }
    end += match &lines[end..] {
        [count, ..] if count.starts_with(REPETITIONS) => 1,
        [empty, release, ..] if empty.is_empty() && release.starts_with("Node.js v") => 2,
        _ => 0,
    };
    Some(Traceback { lines: end, error, is_whole: true })
}

fn is_node_error(line: &str) -> bool {
    line.split([' ', ':']).next().is_some_and(|class| class.ends_with("Error"))
}

/// Counts the further lines of a message, if a frame follows within `most` lines.
fn before_node_frames(lines: &[String], most: usize) -> Option<usize> {
    let message = lines.iter().take(most);
    let mut message = message.take_while(|line| !is_node_error(line) && !is_python_head(line));
    message.position(|line| line.starts_with("    at "))
}

/// Counts indented lines. Our packages cut a long traceback with a line `…`, in the middle of a frame.
fn count_frames(lines: &[String]) -> usize {
    let is_cut = |at: usize| lines[at.saturating_sub(1)..=at].iter().any(|line| line == "…");
    (0..lines.len()).take_while(|at| lines[*at].starts_with(' ') || is_cut(*at)).count()
}

pub(super) fn start_of(line: &[u8], max_bytes: usize) -> String {
    let shown = &line[..line.len().min(max_bytes)];
    format!("{}{}", String::from_utf8_lossy(shown), if shown.len() < line.len() { "…" } else { "" })
}

/// Reads the next line, without its LF or CRLF. Stops after `max_bytes` + 1 bytes if the line is
/// longer. Returns false at the end of the input.
pub(super) fn read_line(input: &mut impl BufRead, line: &mut Vec<u8>, max_bytes: usize) -> bool {
    line.clear();
    let read = input.take(max_bytes as u64 + 1).read_until(b'\n', line);
    if line.ends_with(b"\n") {
        line.pop();
        line.pop_if(|last| *last == b'\r');
    }
    read.is_ok_and(|bytes| bytes > 0)
}

#[cfg(test)]
mod tests {
    use std::io::{Write, pipe};
    use std::sync::mpsc::sync_channel;
    use std::thread;

    use super::*;

    const PYTHON: &str = "Traceback (most recent call last):\n  File \"app.py\", line 3, in book\n    \
                          seats[7]\nKeyError: 7";
    const NODE: &str = "TypeError: no seat\n    at book (app.js:3:9)\n    at run (serve.js:1:1)";

    type Record = (String, Option<String>);

    fn record(message: &str, traceback: Option<&str>) -> Record {
        (message.to_owned(), traceback.map(str::to_owned))
    }

    /// Returns the records of one write, and the last error.
    fn read(text: &str) -> (Vec<Record>, String) {
        let (reader, mut writer) = pipe().unwrap();
        writer.write_all(text.as_bytes()).unwrap();
        drop(writer);
        let (last, mut records) = (LastError::default(), Vec::new());
        last.read_records(reader, |message, traceback| records.push(record(message, traceback)));
        (records, last.wait())
    }

    #[test]
    fn traceback_is_one_record_between_other_lines() {
        let [cause, context] = PYTHON_LINKS;
        let group = "  + Exception Group Traceback (most recent call last):\n  |   File \"a.py\"\n  \
                     | ExceptionGroup: two\n  +-+---- 1 ----\n    | KeyError: 7\n    +-------";
        for (text, error) in [
            (PYTHON.to_owned(), "KeyError: 7"),
            (
                format!("{PYTHON}\nmore\n\n{cause}\n\n{PYTHON}\n\n{context}\n\n{PYTHON}0"),
                "KeyError: 70",
            ),
            (format!("OSError: full\n\n{cause}\n\n{PYTHON}"), "KeyError: 7"),
            (format!("{PYTHON}\nseat\n  Field required\n[SQL: SELECT 1]"), "KeyError: 7"),
            (
                "  File \"a.py\", line 1\n    (\n    ^\nSyntaxError: open".to_owned(),
                "SyntaxError: open",
            ),
            (group.to_owned(), "ExceptionGroup: two"),
            (format!("{PYTHON}\n  +----\n  | OSError\n(and 2 more like it)"), "KeyError: 7"),
            (PYTHON.replace("    seats", "  Fi\n…\nook\n    seats"), "KeyError: 7"),
            (NODE.to_owned(), "TypeError: no seat"),
            (
                format!("{NODE}\nCaused by: Error: a\nb\n    at c\nCaused by: 7"),
                "TypeError: no seat",
            ),
            (format!("{NODE}\n(and 2 more like it)"), "TypeError: no seat"),
            (
                format!("{NODE} {{\n  [cause]: Error: full\n      at a.js:1:1\n}}"),
                "TypeError: no seat",
            ),
            (
                format!("app.js:3\n  throw it;\n  ^\n\n{NODE}\n\nNode.js v20.0.0"),
                "TypeError: no seat",
            ),
            ("Error: two\n\nlines\n    at a.js:1:1".to_owned(), "Error: two"),
        ] {
            let expected =
                [record("Error: before", None), record(error, Some(&text)), record("after", None)];
            assert_eq!(read(&format!("Error: before\n{text}\nafter")).0, expected);
            assert_eq!(read(&format!("{text}\n{PYTHON}\n")).0.len(), 2, "{text}");
        }
    }

    /// Found with a web server in the program: the reason for its end was a frame of the stack.
    #[test]
    fn frame_is_not_taken_for_the_error() {
        let text = "Error: listen EADDRINUSE\n    at Server.listen (node:net:2008:16)\n\
                    Emitted 'error' event on Server instance at:\n    at emitErrorNT (node:net:2044:8)\n\nNode.js v24";
        assert_eq!(read(text).1, "Error: listen EADDRINUSE");
    }

    #[test]
    fn other_lines_stay_records_of_their_own() {
        let (records, last) = read("one\n  indented\n\nValueError: x\r\nbye");
        let expected = ["one", "  indented", "", "ValueError: x", "bye"].map(|it| record(it, None));
        assert_eq!((records, last.as_str()), (expected.to_vec(), "ValueError: x"));
        assert_eq!(read(&format!("{PYTHON}\nbye\n")).1, "KeyError: 7");
    }

    #[test]
    fn long_traceback_keeps_its_start_and_its_end() {
        let frames = "  File \"ä.py\", line 1\n".repeat(900);
        let (records, _) = read(&format!("{PYTHON_HEAD}\n{frames}RecursionError: deep\n"));
        let [(message, Some(text))] = records.as_slice() else { panic!("{records:?}") };
        assert_eq!(message, "RecursionError: deep");
        assert!(text.starts_with(PYTHON_HEAD) && text.ends_with(message.as_str()));
        assert!(text.contains("bytes are left out") && text.len() < MAX_TRACEBACK_BYTES + 100);
    }

    #[test]
    fn traceback_in_pieces_is_kept_until_it_is_whole() {
        let text = format!("{PYTHON}\n\n{}\n\n{PYTHON}0", PYTHON_LINKS[0]);
        let (mut held, mut records) = (Vec::new(), Vec::new());
        let mut log = |message: &str, all: Option<&str>| records.push(record(message, all));
        for line in text.lines().chain(["after"]) {
            held.push(line.to_owned());
            log_records(&mut held, |_| true, &mut log);
        }
        assert_eq!(records, [record("KeyError: 70", Some(&text)), record("after", None)]);
    }

    #[test]
    fn traceback_is_logged_although_the_program_writes_no_more() {
        let (reader, mut writer) = pipe().unwrap();
        let (sender, messages) = sync_channel(10);
        let logger = thread::spawn(move || {
            LastError::default().read_records(reader, |it, _| sender.send(it.to_owned()).unwrap());
        });
        for (text, message) in [
            (format!("{PYTHON}\n"), "KeyError: 7"),
            (format!("{NODE}\n"), "TypeError: no seat"),
            (format!("{PYTHON_HEAD}\n  File \"app.py\"\n    half a li"), PYTHON_HEAD),
        ] {
            writer.write_all(text.as_bytes()).unwrap();
            assert_eq!(messages.recv_timeout(Duration::from_mins(1)).unwrap(), message);
        }
        drop(writer);
        logger.join().unwrap();
    }
}
