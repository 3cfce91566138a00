//! Messages between `state-machine` and a program, and their encoding as JSON lines.
//! `docs/own-state/protocol.md` describes them for authors of programs.

use std::io::Write;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use protocol::machine::agenda::{self, Agenda, Event};
use protocol::machine::entries::Entry;
use protocol::machine::failure::one_line;
use protocol::machine::timers::{Selection, Work};
use protocol::machine::{CommandResult, LogId};
use serde::de::{self, Deserializer};
use serde::ser::{SerializeMap, Serializer};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::frame::{self, ApplyFrame};
pub(super) use crate::tables::MAX_LINE_BYTES;
use crate::{machine::is_work, tables::even_null};

/// The protocol versions of this build: lowest and highest.
pub(super) const PROTOCOL: [u64; 2] = [1, 1];

/// Room after the last entry of an `apply` line, for `upto`.
const APPLY_END_BYTES: usize = 80;

/// How messages are encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// One JSON object a line.
    Lines,
    /// A JSON header, and a body with the raw bytes: commands, queries, results and states.
    Frames,
}

/// An encoded request.
#[derive(Debug)]
pub struct Message {
    /// The line, or the lengths and the header of a frame.
    pub head: Vec<u8>,
    /// The body of a frame.
    pub(super) body: Bytes,
}

impl Message {
    /// Takes the members of a JSON object, without braces.
    pub(super) fn of_members(encoding: Encoding, id: u64, members: &[u8]) -> Self {
        let json = [br#"{"id":"#, id.to_string().as_bytes(), b",", members, b"}\n"].concat();
        let head = match encoding {
            Encoding::Lines => json,
            Encoding::Frames => frame::head(json.trim_ascii_end(), 0),
        };
        Self { head, body: Bytes::new() }
    }

    pub(crate) fn len(&self) -> usize {
        self.head.len() + self.body.len()
    }
}

/// Bytes as JSON: a string if they are UTF-8, else `{"base64": "…"}`.
#[derive(Clone, Copy)]
pub(super) struct Text<'a>(pub(super) &'a [u8]);

impl Serialize for Text<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Ok(text) = std::str::from_utf8(self.0) {
            return serializer.serialize_str(text);
        }
        let mut map = serializer.serialize_map(Some(1))?;
        map.serialize_entry("base64", &BASE64_STANDARD.encode(self.0))?;
        map.end()
    }
}

/// Position in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    index: u64,
    term: u64,
}

impl From<LogId> for Position {
    fn from(LogId { index, term }: LogId) -> Self {
        Position { index, term }
    }
}

impl From<Position> for LogId {
    fn from(Position { index, term }: Position) -> Self {
        LogId { term, index }
    }
}

/// What a program with tables is told beside an effect.
#[derive(Serialize)]
pub(crate) struct AttemptOptions<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) level: Option<u16>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) without_edition: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) stop_file: Option<&'a str>,
}

/// A request other than `apply` (see [`ApplyRequest`]). Serde skips the raw bytes. `encode` adds
/// them to the line, or to the frame as its body.
#[derive(Serialize)]
#[serde(tag = "op", rename_all = "lowercase")]
pub(crate) enum Request<'a> {
    Hello {
        protocol: [u64; 2],
        cluster: String,
        node: String,
        dir: &'a str,
        /// Tells a package that this node guards tables which have run without the edition. Release 0.1.22 does not.
        edition: u16,
    },
    Query {
        #[serde(skip)]
        query: &'a Bytes,
        #[serde(skip_serializing_if = "Option::is_none")]
        time_ms: Option<u64>,
    },
    Effects {
        from: agenda::Position,
        limit: usize,
    },
    Timers(&'a Selection),
    Keep {
        keep: bool,
    },
    Failing {
        index: u64,
        work: &'a str,
    },
    Perform {
        /// JSON.
        #[serde(skip)]
        effect: &'a Bytes,
        attempt: u32,
        #[serde(flatten)]
        options: AttemptOptions<'a>,
    },
    Snapshot {
        file: &'a str,
    },
    Restore {
        /// JSON, if the encoding is [`Encoding::Lines`].
        #[serde(skip)]
        state: Option<&'a Bytes>,
        #[serde(skip_serializing_if = "Option::is_none")]
        file: Option<&'a str>,
        applied: Position,
    },
    Sync,
    Validate {
        #[serde(skip)]
        command: &'a Bytes,
    },
    #[serde(rename = "notice")]
    Leader {
        leader: Option<String>,
        is_leader: bool,
        term: u64,
    },
    #[serde(rename = "notice")]
    Membership {
        voters: Vec<String>,
        learners: Vec<String>,
    },
}

impl<'a> Request<'a> {
    /// Encodes the request.
    pub(crate) fn encode(&self, encoding: Encoding, id: u64) -> Message {
        #[derive(Serialize)]
        struct WithId<'a> {
            id: u64,
            #[serde(flatten)]
            request: &'a Request<'a>,
        }
        let json = serde_json::to_vec(&WithId { id, request: self })
            .expect("strings and numbers can be encoded");
        match encoding {
            Encoding::Lines => Message { head: self.finish_line(json), body: Bytes::new() },
            Encoding::Frames => {
                let body = self.bytes().map_or_default(|(_, bytes)| bytes.clone());
                Message { head: frame::head(&json, body.len()), body }
            }
        }
    }

    /// Returns the raw bytes of the request, if it has any, and the name of their JSON field.
    fn bytes(&self) -> Option<(&'static str, &'a Bytes)> {
        match self {
            Request::Query { query, .. } => Some(("query", query)),
            Request::Perform { effect, .. } => Some(("effect", effect)),
            Request::Validate { command } => Some(("command", command)),
            Request::Restore { state, .. } => state.map(|state| ("state", state)),
            Request::Hello { .. }
            | Request::Effects { .. }
            | Request::Timers(_)
            | Request::Keep { .. }
            | Request::Failing { .. }
            | Request::Snapshot { .. }
            | Request::Sync
            | Request::Leader { .. }
            | Request::Membership { .. } => None,
        }
    }

    /// Adds the bytes to the JSON object, and the end of the line.
    fn finish_line(&self, mut json: Vec<u8>) -> Vec<u8> {
        if let Some((name, bytes)) = self.bytes() {
            json.pop();
            json.extend_from_slice(format!(r#","{name}":"#).as_bytes());
            if matches!(self, Request::Restore { .. } | Request::Perform { .. }) {
                json.extend_from_slice(bytes);
            } else {
                serde_json::to_writer(&mut json, &Text(bytes))
                    .expect("strings can be encoded, and memory can be written");
            }
            json.push(b'}');
        }
        json.push(b'\n');
        json
    }
}

/// An `apply` request that grows by one entry at a time.
pub(crate) enum ApplyRequest {
    Line(ApplyLine),
    Frame(ApplyFrame),
}

impl ApplyRequest {
    /// Starts with the entry `first_index`.
    pub(crate) fn new(
        encoding: Encoding,
        id: u64,
        first_index: u64,
        max_bytes: usize,
    ) -> ApplyRequest {
        match encoding {
            Encoding::Lines => ApplyRequest::Line(ApplyLine::new(id, max_bytes)),
            Encoding::Frames => ApplyRequest::Frame(ApplyFrame::new(id, first_index, max_bytes)),
        }
    }

    /// Adds the next entry. Returns false, and does not change the request, if there is no room for
    /// it. There is always room for the first one.
    pub(crate) fn push(&mut self, index: u64, entry: &Entry, caller: Option<&str>) -> bool {
        match self {
            ApplyRequest::Line(line) => !is_work(entry) || line.push(index, entry, caller),
            ApplyRequest::Frame(frame) => frame.push(index, entry, caller),
        }
    }

    /// Ends the request. `upto` is the position of the last log entry that it covers.
    pub(crate) fn finish(self, upto: LogId) -> Message {
        match self {
            ApplyRequest::Line(line) => Message { head: line.finish(upto), body: Bytes::new() },
            ApplyRequest::Frame(frame) => frame.finish(upto),
        }
    }
}

/// An `apply` request as a line. Contains only entries with a command or an event.
pub(crate) struct ApplyLine {
    line: Vec<u8>,
    max_bytes: usize,
}

impl ApplyLine {
    fn new(id: u64, max_bytes: usize) -> ApplyLine {
        let line = format!(r#"{{"id":{id},"op":"apply","entries":["#).into_bytes();
        ApplyLine { line, max_bytes }
    }

    fn push(&mut self, index: u64, entry: &Entry, caller: Option<&str>) -> bool {
        #[derive(Serialize)]
        struct Line<'a> {
            index: u64,
            time_ms: u64,
            #[serde(skip_serializing_if = "Option::is_none")]
            session: Option<String>,
            #[serde(skip_serializing_if = "Option::is_none")]
            caller: Option<&'a str>,
            #[serde(skip_serializing_if = "Option::is_none")]
            command: Option<Text<'a>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            event: Option<Event>,
        }
        let before = self.line.len();
        let is_first = self.line.ends_with(b"[");
        if !is_first {
            self.line.push(b',');
        }
        let session = entry.header.session;
        let session = (session != 0).then(|| format!("{session:016x}"));
        let (time_ms, event) = (entry.header.time_ms, entry.event());
        let command = event.is_none().then_some(Text(&entry.command));
        let entry = Line { index, time_ms, session, caller, command, event };
        serde_json::to_writer(&mut self.line, &entry)
            .expect("strings and numbers can be encoded, and memory can be written");
        // The first entry is always sent, even if the line is too long for the program: a committed
        // entry cannot be left out.
        if !is_first && self.line.len() + APPLY_END_BYTES > self.max_bytes {
            self.line.truncate(before);
            return false;
        }
        true
    }

    fn finish(mut self, upto: LogId) -> Vec<u8> {
        let LogId { index, term } = upto;
        writeln!(self.line, r#"],"upto":{{"index":{index},"term":{term}}}}}"#)
            .expect("memory can be written");
        self.line
    }
}

/// An answer of the program. Which fields it needs depends on the request.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Answer {
    pub(crate) id: Option<u64>,
    /// The line was too long, so the other fields are empty.
    #[serde(skip)]
    pub(crate) is_too_long: bool,
    /// The program is broken, for this reason.
    pub(crate) error: Option<AnyText>,
    pub(super) results: Vec<ProgramResult>,
    #[serde(deserialize_with = "even_null")]
    pub(super) result: Option<ProgramResult>,
    #[serde(deserialize_with = "even_null")]
    pub(super) state: Option<Box<RawValue>>,
    pub(crate) file: bool,
    pub(crate) refused: Option<AnyText>,
    pub(crate) applied: Option<Position>,
    pub(super) protocol: Option<u64>,
    pub(super) name: Option<String>,
    pub(super) version: Option<AnyText>,
    pub(super) can: Vec<String>,
    /// Any value: a released program may use this name for something else.
    pub(super) modules: serde_json::Value,
    /// Any value, for the same reason.
    pub(super) surroundings: serde_json::Value,
    /// Any value, for the same reason.
    pub(super) package: serde_json::Value,
    /// Any value, for the same reason.
    pub(crate) compare: serde_json::Value,
    /// With `error`: the command that is its cause. Any value, for the same reason.
    pub(crate) entry: serde_json::Value,
    /// These three describe the agenda. Any values, for the same reason.
    pub(super) wake_at_ms: serde_json::Value,
    pub(super) effects: serde_json::Value,
    pub(crate) warning: serde_json::Value,
    /// These four are about failed work. Any values, for the same reason.
    pub(super) failed: serde_json::Value,
    pub(crate) failures: serde_json::Value,
    pub(crate) refusals: serde_json::Value,
    pub(super) work: serde_json::Value,
    /// The entries at which a timer or an outcome has run. Any value, for the same reason.
    pub(crate) worked: serde_json::Value,
    /// These four are of a program with tables. Any values, for the same reason.
    pub(super) tables: serde_json::Value,
    pub(crate) ask: Option<Box<RawValue>>,
    #[serde(deserialize_with = "even_null")]
    pub(crate) value: Option<Box<RawValue>>,
    pub(crate) kind: Option<AnyText>,
    /// These three are remarks about a run. Any values, for the same reason.
    pub(crate) data: Option<Box<RawValue>>,
    /// Of a refusal, for its client.
    pub(crate) attributes: Option<Box<RawValue>>,
    pub(super) traceback: Option<AnyText>,
    pub(crate) timeless: serde_json::Value,
    /// Beside a refusal of a program with tables. Any value, for the same reason.
    pub(crate) by_author: serde_json::Value,
    /// Beside the `error` of an effect. Any value, for the same reason.
    pub(super) retry_after_ms: serde_json::Value,
    pub(super) max_line_bytes: Option<usize>,
    /// Body of a frame. `results`, `result` and `state` are in it.
    #[serde(skip)]
    pub(super) body: Option<Bytes>,
}

/// A string, or the text of any other JSON value.
#[derive(Debug)]
pub(crate) struct AnyText(pub(crate) String);

impl<'de> Deserialize<'de> for AnyText {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        let json = <&RawValue>::deserialize(json)?.get();
        let text = serde_json::from_str(json).unwrap_or_else(|_not_a_string| json.to_owned());
        Ok(AnyText(text))
    }
}

/// Result of a command or query.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ProgramResult(pub(super) CommandResult);

impl<'de> Deserialize<'de> for ProgramResult {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "lowercase")]
        enum Special {
            Base64(String),
            Refused(Box<RawValue>),
        }
        let json = <&RawValue>::deserialize(json)?.get();
        let done = |bytes: Vec<u8>| Ok(ProgramResult(CommandResult::Done(bytes.into())));
        if json.starts_with('"') {
            // Half of a surrogate pair is valid JSON, but not text.
            let text = serde_json::from_str(json).unwrap_or_else(|_no_text| json.to_owned());
            return done(text.into());
        }
        match serde_json::from_str(json) {
            Ok(Special::Base64(text)) => {
                let bytes = BASE64_STANDARD.decode(text);
                done(bytes.map_err(|error| de::Error::custom(format!("invalid base64: {error}")))?)
            }
            Ok(Special::Refused(reason)) => {
                let reason = serde_json::from_str::<AnyText>(reason.get());
                let AnyText(reason) = reason.map_err(de::Error::custom)?;
                Ok(ProgramResult(CommandResult::Refused(Bytes::from(reason))))
            }
            Err(_other_json) => done(json.as_bytes().to_vec()),
        }
    }
}

/// What is wrong with an answer. Results are counted from 1.
#[derive(Debug, thiserror::Error)]
pub(super) enum Malformed {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("the field \"id\" is missing")]
    NoId,
    #[error("\"state\" must be true; write the state itself into the body")]
    StateInHeader,
    #[error("the record of result {0} is incomplete")]
    Incomplete(usize),
    #[error("result {number} has the unknown kind {kind}")]
    UnknownKind { number: usize, kind: u8 },
}

/// Why a line is not an answer.
#[derive(Debug, PartialEq, Eq)]
pub enum NoAnswer {
    /// Something else, for example a debug message.
    OtherText,
    /// A JSON object that is not a valid answer.
    Invalid(String),
}

impl Answer {
    pub(crate) fn traceback(&self) -> Option<String> {
        self.traceback.as_ref().map(|it| it.0.clone())
    }

    /// Whether this answer to `hello` names this ability.
    pub(crate) fn can(&self, ability: &str) -> bool {
        self.can.iter().any(|name| name == ability)
    }

    /// Whether this answer to `hello` is that of a program with tables.
    pub(super) fn asks_for_tables(&self) -> bool {
        self.can("tables")
    }

    /// Takes the place of an answer that did not come. It has no id.
    pub(super) fn failed(reason: String) -> Answer {
        Answer { error: Some(AnyText(reason)), ..Answer::default() }
    }

    /// Creates an answer for a line that is too long. Reads only the id. Returns `None` if the line
    /// does not start with the id.
    pub(super) fn too_long(start: &[u8]) -> Option<Answer> {
        let rest = start.trim_ascii_start().strip_prefix(b"{\"id\":")?.trim_ascii_start();
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let id = std::str::from_utf8(&rest[..digits]).ok()?.parse().ok()?;
        Some(Answer { id: Some(id), is_too_long: true, ..Answer::default() })
    }

    /// Reads an answer from a line.
    ///
    /// # Errors
    /// The line is not an answer.
    pub fn parse(line: &[u8]) -> Result<Answer, NoAnswer> {
        if !line.trim_ascii_start().starts_with(b"{\"") {
            return Err(NoAnswer::OtherText);
        }
        match serde_json::from_slice::<Answer>(line) {
            Ok(answer) if answer.id.is_some() => Ok(answer),
            Ok(_) => Err(NoAnswer::Invalid(Malformed::NoId.to_string())),
            Err(error) => Err(NoAnswer::Invalid(error.to_string())),
        }
    }

    /// Reads an answer from the header and the body of a frame.
    pub(super) fn from_frame(header: &[u8], body: Bytes) -> Result<Answer, Malformed> {
        let answer: Answer = serde_json::from_slice(header)?;
        let has_state_in_body = answer.state.as_ref().is_none_or(|state| state.get() == "true");
        match answer.id {
            None => Err(Malformed::NoId),
            Some(_) if !has_state_in_body => Err(Malformed::StateInHeader),
            Some(_) => Ok(Answer { body: Some(body), ..answer }),
        }
    }

    /// Brings an agenda up to date, with an answer that describes the state at this time. Only
    /// the answer to an entry has a time, and can warn.
    pub(crate) fn update(&self, agenda: &mut Agenda, time_ms: u64) {
        if self.is_too_long {
            // Its fields are unknown. The answer to the wake-up has them.
            agenda.wake_at_ms = Some(0);
            return;
        }
        // A fraction is rounded up, and a negative time is due.
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it saturates")]
        let whole = |number: f64| number.ceil() as u64;
        agenda.wake_at_ms = self.wake_at_ms.as_f64().map(whole);
        agenda.effects = self.effects.as_f64().map_or(0, whole);
        if let Some(text) = self.warning.as_str().filter(|_| time_ms > 0) {
            agenda.warning = Some((one_line(text), time_ms));
        }
    }

    /// Whether the state after it may have failed work.
    pub(crate) fn has_failed_work(&self) -> bool {
        self.is_too_long || self.failed.as_f64().is_some_and(|count| count > 0.0)
    }

    /// Returns the work whose changes the program cannot undo.
    pub(crate) fn spoiler(&self) -> Option<Work> {
        let mut work = Work::default();
        (work.index, work.id) = (self.entry.as_u64()?, self.work.as_str()?.to_owned());
        work.error = Some(self.error.as_ref()?.0.clone());
        Some(work)
    }

    /// Returns the results of `apply`, or the result of `query`.
    pub(super) fn into_results(mut self) -> Result<Vec<CommandResult>, Malformed> {
        if let Some(body) = self.body {
            return frame::results(body);
        }
        self.results.extend(self.result);
        Ok(self.results.into_iter().map(|result| result.0).collect())
    }

    /// Returns the state from the answer to `snapshot`.
    pub(crate) fn into_state(self) -> Option<Bytes> {
        let json = self.state?;
        Some(self.body.unwrap_or_else(|| Box::<str>::from(json).into_string().into()))
    }
}

#[cfg(test)]
mod tests {
    use protocol::machine::entries::{EntryHeader, EntryKind};

    use super::*;

    fn entry(session: u64, command: &'static [u8]) -> Entry {
        let header =
            EntryHeader { kind: EntryKind::Command, term: 2, time_ms: 99, session, sequence: 1 };
        Entry { header, command: Bytes::from_static(command) }
    }

    fn result(json: &str) -> CommandResult {
        let line = format!(r#"{{"id":1,"result":{json}}}"#);
        Answer::parse(line.as_bytes()).unwrap().result.unwrap().0
    }

    #[test]
    fn apply_line_holds_as_many_entries_as_fit() {
        let upto = LogId { term: 2, index: 9 };
        let mut line = ApplyLine::new(3, 260);
        assert!(line.push(7, &entry(0, b"+1"), None));
        assert!(line.push(8, &entry(12, b"\xff"), None));
        assert!(!line.push(9, &entry(0, b"+3"), None), "there is no room for a third");
        assert!(ApplyLine::new(3, 50).push(7, &entry(0, b"the first one always fits"), None));
        let expected = concat!(
            r#"{"id":3,"op":"apply","entries":[{"index":7,"time_ms":99,"command":"+1"},"#,
            r#"{"index":8,"time_ms":99,"session":"000000000000000c","command":{"base64":"/w=="}}],"#,
            r#""upto":{"index":9,"term":2}}"#,
            "\n"
        );
        assert_eq!(String::from_utf8(line.finish(upto)).unwrap(), expected);
    }

    #[test]
    fn finished_apply_line_stays_below_the_limit() {
        let end = ApplyLine::new(0, 0);
        let start_bytes = end.line.len();
        let upto = LogId { term: u64::MAX, index: u64::MAX };
        assert!(end.finish(upto).len() - start_bytes <= APPLY_END_BYTES);
    }

    #[test]
    fn results_are_text_bytes_refusals_or_json() {
        let done = |text: &'static [u8]| CommandResult::Done(Bytes::from_static(text));
        let refused =
            |text: &'static str| CommandResult::Refused(Bytes::from_static(text.as_bytes()));
        let cases = [
            (r#""a\nb""#, done(b"a\nb")),
            (r#"{"base64":"/w=="}"#, done(b"\xff")),
            (r#"{"refused":"no money"}"#, refused("no money")),
            (r#"{"refused":17}"#, refused("17")),
            ("17", done(b"17")),
            ("null", done(b"null")),
            (r#""\ud83d""#, done(br#""\ud83d""#)),
            (r#"{"refused":"a","b":1}"#, done(br#"{"refused":"a","b":1}"#)),
            (r#"[1, "x"]"#, done(br#"[1, "x"]"#)),
        ];
        for (json, expected) in cases {
            assert_eq!(result(json), expected, "{json}");
        }
    }

    #[test]
    fn other_output_is_not_an_answer() {
        let reason = |line: &str| match Answer::parse(line.as_bytes()) {
            Err(NoAnswer::Invalid(reason)) => reason,
            other => panic!("{line}: {other:?}"),
        };
        for line in ["", "loaded 5 rows", "{'id': 1}", "17", "[1]", "\u{fffd}"] {
            let outcome = Answer::parse(line.as_bytes());
            assert!(matches!(outcome, Err(NoAnswer::OtherText)), "{line}: {outcome:?}");
        }
        assert!(reason(r#"{"result":"1"}"#).contains("\"id\" is missing"));
        assert!(reason(r#"{"id":1"#).contains("EOF"));
        assert!(reason(r#"{"id":1,"results":3}"#).contains("expected a sequence"));
        assert!(reason(r#"{"id":1,"result":{"base64":"*"}}"#).contains("invalid base64"));
    }

    #[test]
    fn too_long_answer_keeps_its_id() {
        let id = |start: &[u8]| Answer::too_long(start).map(|answer| answer.id.unwrap());
        assert_eq!(id(br#"{"id": 12, "result": "xxx"#), Some(12));
        assert_eq!(id(br#"{"result": "xxx"#), None);
        assert_eq!(id(br#"{"id": "#), None);
    }

    #[test]
    fn null_is_a_valid_state() {
        let state = |line: &[u8]| Answer::parse(line).unwrap().state.map(|json| json.to_string());
        assert_eq!(state(br#"{"id":1,"state":null}"#).as_deref(), Some("null"));
        assert_eq!(state(br#"{"id":1}"#), None);
    }
}
