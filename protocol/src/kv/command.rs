//! Commands and queries of the key-value store as bytes, and their limits. [`table`](super::table)
//! has the verbs, with their numbers, fields and answers.
//!
//! A command or query is one **line** of UTF-8 text: the verb and its fields, such as `PUT key value`.
//! Verbs are upper case. Exactly one space separates the parts. In a line, a key cannot contain
//! white space or control characters, and a value cannot contain a line break. One line break at
//! the end of the line is ignored.
//!
//! All other commands use the **binary form**. Its first byte is different from that of every line:
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 1 | `0x01` |
//! | 1 | 1 | number of the verb |
//! | 2 | 2 | length of the key (LIST: of the prefix; a transaction: 0) |
//! | 4 | .. | key, then the other fields. All numbers are little-endian |
//!
//! | field | in a line | in the binary form |
//! |---|---|---|
//! | `Expected` | one word, or `--absent`; a key named `--absent` needs the binary form | its length (4 bytes; `0xFFFFFFFF` = absent), then the bytes |
//! | `Value` | the rest of the line; may be empty | all bytes to the end |
//! | `By` | a signed 64-bit number; 1 if it is missing | 8 bytes, signed |
//! | `Index` | | 8 bytes, or nothing |
//! | `Ttl` | | 8 bytes |
//! | `Request` | | see [`etcd::Request`] |
//! | [`Range`] | the prefix, or nothing | 1 byte (bit 0: keys only); the limit (4 bytes); `after`, to the end |
//! | `Operations` | | up to [`MAX_OPERATIONS`] commands: the length of each (4 bytes), then its line or binary form |
//!
//! Keys have 1 to [`MAX_KEY_BYTES`] bytes, values 0 to [`MAX_VALUE_BYTES`]. Both can contain any
//! bytes. The two values of a CAS together have at most [`MAX_VALUE_BYTES`]. The values to which
//! one transaction appends have at most [`MAX_APPENDED_BYTES`] together.

use std::mem::take;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use thiserror::Error;

pub use super::answer::{
    CasResult, HOLDS, MalformedAnswer, TransactionResult, Versioned, decode_cas_result,
    decode_failed_check, decode_transaction, decode_value, decode_versioned, encode_cas_result,
    encode_check, encode_transaction, encode_value, encode_versioned,
};
use super::answer::{put_sized, take_sized};
use super::line;
use super::list::Range;
pub use super::table::Command;
use super::table::{Field, Slot, VERBS};
use crate::etcd;
use crate::level::Level;

/// Longest key, in bytes (4 KiB).
pub const MAX_KEY_BYTES: usize = 4096;

/// Longest value, in bytes (1.5 MiB).
pub const MAX_VALUE_BYTES: usize = 3 << 19;

/// Longest command or query of the store, in bytes. The longest value fits, with the longest key.
pub const MAX_REQUEST_BYTES: usize = MAX_VALUE_BYTES + (8 << 10);

/// Longest answer to a query, in bytes. A change fits, with the value before it.
#[doc(hidden)]
pub const MAX_ANSWER_BYTES: usize = 2 * MAX_REQUEST_BYTES;

/// Below this level, the limits of the store are those of programs: a command has 1 MiB.
#[doc(hidden)]
pub const LARGE_LEVEL: Level = 5;

/// Returns the longest value at a level.
#[doc(hidden)]
pub fn max_value_bytes(level: Level) -> usize {
    if level >= LARGE_LEVEL { MAX_VALUE_BYTES } else { 1016 << 10 }
}

/// Most operations in a transaction.
pub const MAX_OPERATIONS: usize = 128;

/// Longest total of the values to which one transaction appends, in bytes (8 MiB). The store copies
/// these values.
pub const MAX_APPENDED_BYTES: usize = 8 << 20;

/// Longest time to live of a key, in milliseconds.
pub const MAX_TTL_MS: u64 = etcd::MAX_TTL_S.unsigned_abs() * 1000;

const BINARY_PREFIX: u8 = 0x01;
const ABSENT_BYTES: u32 = u32::MAX;

/// Why bytes are not a valid [`Command`]. Never contains the command itself: it can be
/// confidential.
///
/// The texts are answers to entries of the log, and all releases must give the same. So they do not
/// name later verbs.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CommandError {
    /// No command.
    #[error("empty command; write PUT, DEL, INCR, GET, GETS, CAS, APPEND or LIST, and a key")]
    Empty,
    /// Not UTF-8, and not the binary form.
    #[error("the command is neither UTF-8 text nor the binary form (first byte 0x01)")]
    NotText,
    /// A line break inside the command.
    #[error("more than one line; use the binary form for values with line breaks")]
    ManyLines,
    /// Unknown first word.
    #[error("unknown verb; write PUT, DEL, INCR, GET, GETS, CAS, APPEND or LIST in upper case")]
    UnknownVerb,
    /// `CAS --absent …`: the key is missing or in the wrong place.
    #[error("CAS key expected value, or CAS key --absent value: write the key before --absent")]
    AbsentBeforeKey,
    /// A read or a transaction inside a transaction.
    #[error("a transaction can only contain PUT, DEL, INCR, CAS, APPEND and CHECK")]
    NotInTransaction,
    /// More than [`MAX_OPERATIONS`].
    #[error("a transaction has at most {MAX_OPERATIONS} operations")]
    TooManyOperations,
    /// An argument is missing.
    #[error("{usage}: {missing} is missing")]
    Missing {
        /// Syntax of the command.
        usage: &'static str,
        /// The missing argument.
        missing: &'static str,
    },
    /// Too many arguments.
    #[error("{usage}: too many arguments")]
    TooMuch {
        /// Syntax of the command.
        usage: &'static str,
    },
    /// In a line, the key contains white space or control characters.
    #[error("the key contains white space or control characters; use the binary form")]
    KeyNotPlain,
    /// The key is empty or too long.
    #[error("the key has {bytes} bytes; allowed are 1 to {MAX_KEY_BYTES}")]
    KeySize {
        /// Length in bytes.
        bytes: usize,
    },
    /// The value is too long.
    #[error("the value has {bytes} bytes, more than the limit of {MAX_VALUE_BYTES}")]
    ValueTooLarge {
        /// Length in bytes.
        bytes: usize,
    },
    /// The number to add is not a signed 64-bit number.
    #[error("INCR needs an integer from {} to {}", i64::MIN, i64::MAX)]
    NotANumber,
    /// The binary form is incomplete.
    #[error("the binary form is incomplete")]
    Truncated,
}

impl Command {
    /// Decodes a line or the binary form. Keys and values share the buffer.
    ///
    /// # Errors
    /// [`CommandError`], the same on every node.
    pub fn decode(bytes: &Bytes) -> Result<Command, CommandError> {
        let command = match bytes.first() {
            None => return Err(CommandError::Empty),
            Some(&BINARY_PREFIX) => decode_binary(bytes),
            Some(_) => line::decode(bytes),
        };
        // Checked in place: moving the command takes longer than the check.
        if let Ok(command) = &command {
            command.with_fields(check)?;
        }
        command
    }

    /// Encodes the command: as a line if possible, else in the binary form.
    ///
    /// # Errors
    /// [`CommandError`] if the key or value exceeds its limit.
    pub fn encode(&self) -> Result<Bytes, CommandError> {
        self.with_fields(|fields| {
            check(fields)?;
            Ok(line::encode(self, fields).unwrap_or_else(|| encode_binary(self, fields)))
        })
    }

    /// Returns a transaction that sets a key, and deletes it after a time.
    pub fn put_with_ttl(key: Bytes, value: Bytes, ttl_ms: u64) -> Command {
        Self::Transaction(vec![Self::Put { key: key.clone(), value }, Self::Expire { key, ttl_ms }])
    }

    /// Returns the key. For LIST, returns the prefix; for a transaction, an empty key.
    pub fn key(&self) -> &Bytes {
        static NONE: Bytes = Bytes::new();
        self.with_fields(|fields| match *fields {
            [Field::Key(key) | Field::Range(Range { prefix: key, .. }), ..] => key,
            _ => &NONE,
        })
    }

    /// Returns the level that a cluster needs for this command, including its operations.
    pub fn level(&self) -> u16 {
        let is_large = self.most_value_bytes() > max_value_bytes(LARGE_LEVEL - 1);
        self.level_of_verbs().max(if is_large { LARGE_LEVEL } else { 0 })
    }

    /// Like [`Command::level`], whatever the sizes are.
    #[doc(hidden)]
    pub fn level_of_verbs(&self) -> u16 {
        let operations = if let Self::Transaction(all) = self { &all[..] } else { &[] };
        operations.iter().map(Self::level_of_verbs).fold(self.verb().level, u16::max)
    }

    /// Returns the largest size that is limited to [`MAX_VALUE_BYTES`].
    #[doc(hidden)]
    pub fn most_value_bytes(&self) -> usize {
        let bytes = |field: &Field<'_>| match *field {
            Field::Value(value) | Field::Expected(Some(value)) => value.len(),
            Field::Operations(all) => all.iter().map(Self::most_value_bytes).max().unwrap_or(0),
            Field::Request(request) => request.most_value_bytes(),
            Field::Key(_)
            | Field::Range(_)
            | Field::Expected(None)
            | Field::By(_)
            | Field::Index(_)
            | Field::Ttl(_) => 0,
        };
        self.with_fields(|fields| fields.iter().map(bytes).sum())
    }

    /// Returns the bytes to store; empty if the command has none.
    pub fn value(&self) -> &[u8] {
        self.with_fields(
            |fields| if let [.., Field::Value(value)] = *fields { &value[..] } else { &[] },
        )
    }
}

/// Checks the limits of a command.
#[inline(always)]
#[allow(clippy::inline_always, reason = "measured: the loop disappears for each verb")]
fn check(fields: &[Field<'_>]) -> Result<(), CommandError> {
    let check_key = |key: &Bytes, least_bytes| {
        let fits = (least_bytes..=MAX_KEY_BYTES).contains(&key.len());
        fits.then_some(()).ok_or(CommandError::KeySize { bytes: key.len() })
    };
    let mut bytes = 0;
    for field in fields {
        match *field {
            Field::Key(key) => check_key(key, 1)?,
            Field::Range(range) => check_key(&range.prefix, 0).and(check_key(&range.after, 0))?,
            Field::Value(value) | Field::Expected(Some(value)) => bytes += value.len(),
            Field::Operations(operations) => check_operations(operations)?,
            Field::Expected(None)
            | Field::By(_)
            | Field::Index(_)
            | Field::Ttl(_)
            | Field::Request(_) => {}
        }
    }
    if bytes > MAX_VALUE_BYTES { Err(CommandError::ValueTooLarge { bytes }) } else { Ok(()) }
}

fn check_operations(operations: &[Command]) -> Result<(), CommandError> {
    if operations.len() > MAX_OPERATIONS {
        return Err(CommandError::TooManyOperations);
    }
    operations.iter().try_for_each(|operation| {
        operation.verb().json.ok_or(CommandError::NotInTransaction)?;
        operation.with_fields(check)
    })
}

fn encode_binary(command: &Command, fields: &[Field<'_>]) -> Bytes {
    let key = command.key();
    let mut bytes = BytesMut::with_capacity(4 + key.len() + command.value().len().max(8));
    let [low, high] = u16::try_from(key.len()).expect("at most MAX_KEY_BYTES").to_le_bytes();
    bytes.put_slice(&[BINARY_PREFIX, command.verb().number, low, high]);
    bytes.put_slice(key);
    for field in fields {
        match *field {
            Field::Key(_) | Field::Index(None) => {}
            Field::Expected(None) => bytes.put_u32_le(ABSENT_BYTES),
            Field::Expected(Some(expected)) => put_sized(&mut bytes, expected),
            Field::Value(value) => bytes.put_slice(value),
            Field::By(by) => bytes.put_i64_le(*by),
            Field::Index(Some(number)) | Field::Ttl(number) => bytes.put_u64_le(*number),
            Field::Request(request) => request.encode(&mut bytes),
            Field::Range(range) => {
                bytes.put_u8(range.keys_only.into());
                bytes.put_u32_le(range.limit);
                bytes.put_slice(&range.after);
            }
            Field::Operations(operations) => {
                for one in operations {
                    put_sized(&mut bytes, &one.with_fields(|fields| encode_binary(one, fields)));
                }
            }
        }
    }
    bytes.freeze()
}

fn decode_binary(bytes: &Bytes) -> Result<Command, CommandError> {
    use CommandError::{NotANumber, TooMuch, Truncated, UnknownVerb};
    let (&[_, number, low, high], rest) = bytes.split_first_chunk().ok_or(Truncated)?;
    let key_bytes = u16::from_le_bytes([low, high]).into();
    let (key, mut rest) = rest.split_at_checked(key_bytes).ok_or(Truncated)?;
    let verb = VERBS.iter().find(|verb| verb.number == number).ok_or(UnknownVerb)?;
    let part = |part| bytes.slice_ref(part);
    let command = verb.command(
        #[inline(always)]
        |slot| {
            match slot {
                Slot::Key(slot) => *slot = bytes.slice(4..4 + key_bytes),
                Slot::Expected(expected) => match rest.try_get_u32_le().or(Err(Truncated))? {
                    ABSENT_BYTES => *expected = None,
                    size => {
                        *expected = Some(part(rest.split_off(..size as usize).ok_or(Truncated)?));
                    }
                },
                Slot::Value(value) => *value = bytes.slice(bytes.len() - take(&mut rest).len()..),
                Slot::By(by) => {
                    *by = i64::from_le_bytes(take(&mut rest).try_into().or(Err(NotANumber))?);
                }
                Slot::Index(index) => *index = rest.try_get_u64_le().ok(),
                Slot::Range(range) => {
                    range.keys_only = match rest.try_get_u8().or(Err(Truncated))? {
                        flags @ (0 | 1) => flags == 1,
                        _ => return Err(TooMuch { usage: verb.usage }),
                    };
                    range.limit = rest.try_get_u32_le().or(Err(Truncated))?;
                    (range.prefix, range.after) = (part(key), part(take(&mut rest)));
                }
                Slot::Ttl(ttl_ms) => *ttl_ms = rest.try_get_u64_le().or(Err(Truncated))?,
                Slot::Operations(_) | Slot::Request(_) if !key.is_empty() => {
                    return Err(UnknownVerb);
                }
                Slot::Request(request) => {
                    **request = etcd::Request::decode(part(take(&mut rest))).ok_or(Truncated)?;
                }
                Slot::Operations(all) => *all = decode_operations(part(take(&mut rest)))?,
            }
            Ok(())
        },
    );
    if rest.is_empty() || command.is_err() { command } else { Err(TooMuch { usage: verb.usage }) }
}

fn decode_operations(mut rest: Bytes) -> Result<Vec<Command>, CommandError> {
    let mut operations = Vec::new();
    while !rest.is_empty() {
        let operation = take_sized(&mut rest).ok_or(CommandError::Truncated)?;
        // Checked before decoding: nested transactions could exhaust the stack.
        if operation.starts_with(&[BINARY_PREFIX, Command::Transaction(Vec::new()).verb().number]) {
            return Err(CommandError::NotInTransaction);
        }
        if operations.len() == MAX_OPERATIONS {
            return Err(CommandError::TooManyOperations);
        }
        operations.push(Command::decode(&operation)?);
    }
    Ok(operations)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::list::DEFAULT_LIST_PAIRS;
    use proptest::prelude::*;

    fn decode(bytes: &[u8]) -> Result<Command, CommandError> {
        Command::decode(&Bytes::copy_from_slice(bytes))
    }

    fn put(key: &str, value: &str) -> Command {
        Command::Put { key: key.to_owned().into(), value: value.to_owned().into() }
    }

    fn cas(key: &str, expected: Option<&str>, value: &str) -> Command {
        let part = |text: &str| Bytes::copy_from_slice(text.as_bytes());
        Command::Cas { key: part(key), expected: expected.map(part), value: part(value) }
    }

    fn incr(key: &str, by: i64) -> Command {
        Command::Incr { key: key.to_owned().into(), by }
    }

    #[test]
    fn value_that_an_earlier_level_has_refused_needs_level_5() {
        use etcd::messages::{PutRequest, RequestOp, TxnRequest};
        for (bytes, is_large) in [(1016 << 10, false), ((1016 << 10) + 1, true)] {
            let (key, value) = (Bytes::from("k"), Bytes::from(vec![0; bytes]));
            let put = Command::Put { key: key.clone(), value: value.clone() };
            let of_etcd = PutRequest { value: value.clone(), ..PutRequest::default() };
            let inside = |it| TxnRequest { failure: vec![it], ..TxnRequest::default() };
            let nested =
                RequestOp { request_put: Some(of_etcd.clone().into()), ..RequestOp::default() };
            let nested =
                RequestOp { request_txn: Some(inside(nested).into()), ..RequestOp::default() };
            for command in [
                Command::Transaction(vec![put.clone(), put.clone()]),
                put,
                Command::Cas { key, expected: Some(value.slice(..9)), value: value.slice(9..) },
                Command::Etcd(Box::new(of_etcd.into())),
                Command::Etcd(Box::new(inside(nested).into())),
            ] {
                assert_eq!(command.level() == LARGE_LEVEL, is_large, "{}", command.verb().usage);
            }
        }
    }

    #[test]
    fn command_lines_are_decoded() {
        let key = Bytes::from_static(b"k");
        let cases: &[(&str, Command)] = &[
            ("PUT k v", put("k", "v")),
            ("PUT k peporoni peppr cheddar", put("k", "peporoni peppr cheddar")),
            ("PUT k ", put("k", "")),
            ("PUT k  two  spaces ", put("k", " two  spaces ")),
            ("PUT k v\n", put("k", "v")),
            ("PUT k v\r\n", put("k", "v")),
            ("PUT käse ☃", put("käse", "☃")),
            ("DEL k", Command::Del { key: key.clone() }),
            ("GET k", Command::Get { key: key.clone() }),
            ("GETS k", Command::Gets { key }),
            ("INCR k", incr("k", 1)),
            ("INCR k -5", incr("k", -5)),
            ("INCR k 9223372036854775807", incr("k", i64::MAX)),
            ("CAS k old new", cas("k", Some("old"), "new")),
            ("CAS k old two  words ", cas("k", Some("old"), "two  words ")),
            ("CAS k old ", cas("k", Some("old"), "")),
            ("CAS k  v", cas("k", Some(""), "v")),
            ("CAS k --absent v", cas("k", None, "v")),
            ("APPEND k  v", Command::Append { key: "k".into(), value: " v".into() }),
            ("LIST", Command::List(Range::of_prefix(Bytes::new()))),
            ("LIST\n", Command::List(Range::of_prefix(Bytes::new()))),
            ("LIST k", Command::List(Range::of_prefix("k".into()))),
        ];
        for (line, command) in cases {
            assert_eq!(decode(line.as_bytes()).as_ref(), Ok(command), "{line}");
        }
    }

    #[test]
    fn invalid_lines_are_rejected_with_reason() {
        let long_key = format!("GET {}", "k".repeat(MAX_KEY_BYTES + 1));
        let long_value = format!("PUT k {}", "v".repeat(MAX_VALUE_BYTES + 1));
        let cases: &[(&[u8], &str)] = &[
            (b"", "empty command"),
            (b"\n", "empty command"),
            (b" PUT k v", "empty command"),
            (b"\xff", "the command is neither"),
            (b"FROB k", "unknown verb"),
            (b"put k v", "unknown verb"),
            (b"PUT", "PUT key value: the key is missing"),
            (b"PUT k", "PUT key value: the value is missing"),
            (b"PUT  v", "PUT key value: the key is missing"),
            (b"PUT k v\nDEL k", "more than one line"),
            (b"PUT k v\n\n", "more than one line"),
            (b"PUT k\tk v", "the key contains white space"),
            (b"PUT k\x02 v", "the key contains white space"),
            (b"DEL", "DEL key: the key is missing"),
            (b"DEL k j", "DEL key: too many arguments"),
            (b"GET k ", "GET key: too many arguments"),
            (b"CAS", "CAS key expected value: the key is missing"),
            (b"CAS k", "CAS key expected value: the expected value is missing"),
            (b"CAS k old", "CAS key expected value: the new value is missing"),
            (b"CAS k --absent", "CAS key expected value: the new value is missing"),
            (b"CAS --absent k v", "CAS key expected value, or CAS key --absent value: write"),
            (b"APPEND k", "APPEND key value: the value is missing"),
            (b"LIST a b", "LIST [prefix]: too many arguments"),
            (b"LIST a\tb", "the key contains white space"),
            (b"INCR k x", "INCR needs an integer"),
            (b"INCR k 1.5", "INCR needs an integer"),
            (b"INCR k 9223372036854775808", "INCR needs an integer"),
            (long_key.as_bytes(), "the key has 4097 bytes"),
            (long_value.as_bytes(), "the value has 1572865 bytes"),
        ];
        for (line, reason) in cases {
            let error = decode(line).unwrap_err().to_string();
            assert!(error.starts_with(reason), "{:?}: {error}", line.escape_ascii().to_string());
        }
    }

    #[test]
    fn binary_form_matches_documentation() {
        let cases: &[(Command, &[u8])] = &[
            (put("a b", "v\n"), b"\x01\x01\x03\x00a bv\n"),
            (put("a b", ""), b"\x01\x01\x03\x00a b"),
            (Command::Del { key: Bytes::from_static(b"\xff") }, b"\x01\x02\x01\x00\xff"),
            (incr("a b", -2), b"\x01\x03\x03\x00a b\xfe\xff\xff\xff\xff\xff\xff\xff"),
            (Command::Get { key: Bytes::from_static(b" ") }, b"\x01\x04\x01\x00 "),
            (cas("k", Some("a b"), "v"), b"\x01\x05\x01\x00k\x03\0\0\0a bv"),
            (cas("k", Some("--absent"), ""), b"\x01\x05\x01\x00k\x08\0\0\0--absent"),
            (cas(" ", None, "v"), b"\x01\x05\x01\x00 \xff\xff\xff\xffv"),
            (cas("--absent", None, "v"), b"\x01\x05\x08\x00--absent\xff\xff\xff\xffv"),
            (Command::Gets { key: " ".into() }, b"\x01\x08\x01\x00 "),
            (Command::Check { key: "k".into(), index: None }, b"\x01\x09\x01\x00k"),
            (
                Command::Transaction(vec![
                    Command::Check { key: "k".into(), index: Some(7) },
                    put("k", "v"),
                ]),
                b"\x01\x0a\0\0\x0d\0\0\0\x01\x09\x01\0k\x07\0\0\0\0\0\0\0\x06\0\0\0\x01\x01\x01\0kv",
            ),
            (Command::Append { key: " ".into(), value: "v".into() }, b"\x01\x06\x01\x00 v"),
            (
                Command::List(Range {
                    prefix: "k".into(),
                    after: "k1".into(),
                    limit: 7,
                    keys_only: true,
                }),
                b"\x01\x07\x01\x00k\x01\x07\0\0\0k1",
            ),
        ];
        for (command, bytes) in cases {
            assert_eq!(command.encode().unwrap(), bytes);
            assert_eq!(decode(bytes).as_ref(), Ok(command));
        }
    }

    #[test]
    fn invalid_binary_form_is_rejected_with_reason() {
        let too_many =
            [b"\x01\x0a\0\0", &b"\x05\0\0\0DEL k".repeat(MAX_OPERATIONS + 1)[..]].concat();
        let cases: &[(&[u8], CommandError)] = &[
            (b"\x01", CommandError::Truncated),
            (b"\x01\x01\x02\x00k", CommandError::Truncated),
            (b"\x01\x01\x00\x00v", CommandError::KeySize { bytes: 0 }),
            (b"\x01\x02\x01\x00kx", CommandError::TooMuch { usage: "DEL key" }),
            (b"\x01\x03\x01\x00k\x01", CommandError::NotANumber),
            (b"\x01\x05\x01\x00k", CommandError::Truncated),
            (b"\x01\x05\x01\x00k\x02\0\0\0v", CommandError::Truncated),
            (b"\x01\x05\x00\x00\x00\0\0\0v", CommandError::KeySize { bytes: 0 }),
            (b"\x01\x07\x01\x00k", CommandError::Truncated),
            (b"\x01\x07\x00\x00\x02\x01\0\0\0", CommandError::TooMuch { usage: "LIST [prefix]" }),
            (b"\x01\x09\x01\x00k\0\0", CommandError::TooMuch { usage: "CHECK key [index]" }),
            (b"\x01\x0a\x01\x00k", CommandError::UnknownVerb),
            (b"\x01\x0a\x00\x00\x06\0\0\0GET k", CommandError::Truncated),
            (b"\x01\x0a\x00\x00\x05\0\0\0GET k", CommandError::NotInTransaction),
            (b"\x01\x0a\x00\x00\x04\0\0\0\x01\x0a\0\0", CommandError::NotInTransaction),
            (&too_many, CommandError::TooManyOperations),
            (b"\x01\xff\x01\x00k", CommandError::UnknownVerb),
        ];
        for (bytes, error) in cases {
            assert_eq!(decode(bytes).as_ref(), Err(error), "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn largest_command_fits_into_entry() {
        let command = Command::Put {
            key: vec![0; MAX_KEY_BYTES].into(),
            value: vec![0; MAX_VALUE_BYTES].into(),
        };
        assert!(command.encode().unwrap().len() <= MAX_REQUEST_BYTES);
        let too_large =
            Command::Put { key: "k".into(), value: vec![0; MAX_VALUE_BYTES + 1].into() };
        let bytes = MAX_VALUE_BYTES + 1;
        assert_eq!(too_large.encode(), Err(CommandError::ValueTooLarge { bytes }));
        let both = |expected_bytes| Command::Cas {
            key: vec![0; MAX_KEY_BYTES].into(),
            expected: Some(vec![0; expected_bytes].into()),
            value: vec![0; MAX_VALUE_BYTES - 5].into(),
        };
        assert!(both(5).encode().unwrap().len() <= MAX_REQUEST_BYTES);
        assert_eq!(both(6).encode(), Err(CommandError::ValueTooLarge { bytes }));
    }

    fn any_command() -> impl Strategy<Value = Command> {
        let writes = any_single_command().prop_filter("a write", |one| one.verb().json.is_some());
        let transaction = prop::collection::vec(writes, 0..4).prop_map(Command::Transaction);
        prop_oneof![9 => any_single_command(), 1 => transaction]
    }

    /// A command of any row, so two rows with one name or number are noticed.
    fn any_single_command() -> impl Strategy<Value = Command> {
        let text = prop_oneof!["[a-z äß☃\t\r\n]{1,8}", "[a-z]{1,4}"].prop_map(Bytes::from);
        let raw = prop::collection::vec(any::<u8>(), 1..8).prop_map(Bytes::from);
        let part = prop_oneof![text, raw].boxed();
        let value = prop_oneof![Just(Bytes::new()), part.clone()];
        let verb = prop::sample::select(VERBS.iter().collect::<Vec<_>>());
        let limit = prop_oneof![Just(DEFAULT_LIST_PAIRS), 1_u32..3];
        let parts = (verb, part, value.clone(), value, limit, any::<(i64, bool)>());
        parts.prop_map(|(verb, key, value, other, limit, (number, flag))| {
            let command = verb.command::<()>(|slot| {
                let (value, other) = (value.clone(), other.clone());
                match slot {
                    Slot::Key(slot) => *slot = key.clone(),
                    Slot::Expected(slot) => *slot = flag.then_some(other),
                    Slot::Value(slot) => *slot = value,
                    Slot::By(slot) => *slot = number,
                    Slot::Ttl(slot) => *slot = number.cast_unsigned(),
                    Slot::Request(slot) => {
                        let (key, lease) = (key.clone(), number);
                        **slot =
                            etcd::messages::PutRequest { key, value, lease, ..Default::default() }
                                .into();
                    }
                    Slot::Index(slot) => *slot = flag.then_some(number.cast_unsigned()),
                    Slot::Range(slot) => {
                        *slot = Range { prefix: value, after: other, limit, keys_only: flag };
                    }
                    Slot::Operations(_) => {}
                }
                Ok(())
            });
            command.unwrap()
        })
    }

    proptest! {
        #[test]
        fn encoded_commands_decode_to_themselves(command in any_command()) {
            prop_assert_eq!(Command::decode(&command.encode().unwrap()), Ok(command));
        }
    }
}
