//! Encodes commands in the log: the header of raft, then the bytes of the state machine.
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 1 | kind: 1 command, 2 open a session, 3 renew one, 4 close one, 5 quarantine an entry, 6 record the state machine, 7 set the time back, 8 raise the level, 9 switch the program, 10 event, 11 resume effects, 12 an entry that names itself, 13 a part of a result; 128 more if the entry names its caller |
//! | 1 | 8 | the cluster's time in milliseconds since 1970, big-endian |
//! | 9 | 8 | session, big-endian; 0 = none. 2: a random number for the id of the new session |
//! | 17 | 8 | sequence number, big-endian. 6, for `kv`: the index that keys of format 1 get. 7, from level 2 on: how far the time goes back |
//! | 25 | 8 | `acked_below`: the client has all answers with a lower sequence number, big-endian |
//! | 33 | … | 1: the command; 2: the session's time to live in milliseconds, big-endian, or nothing = the default; 5: the index of the entry, big-endian; 6: the type of the state machine; 8: the level, 2 bytes, big-endian; 9: the version, and the first entry that it applies or 0 for the next one, and for a rollback the version that it takes back, all big-endian; 10: the event, as JSON, or from level 11 on an [edit](protocol::tables::edits); 12: its name and fields, as JSON; 13: protobuf; else nothing |
//!
//! A caller stands between the header and the rest: its length (1 byte), and its text.
//!
//! The time never goes back along the log, except at kind 7.
//!
//! Kind 6 with `acked_below` 1 makes all copies compute a checksum. It needs no level: for earlier
//! releases, it is a second record of the type, which changes nothing.

pub(crate) mod result_entry;
mod result_mark;
mod tagged;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use protocol::client::MAX_COMMAND_BYTES;
use protocol::level::Level;
use protocol::machine::agenda::Event;
use protocol::machine::versions::Version;

pub use self::result_entry::{Joiner, ResultPart};
pub(crate) use self::result_mark::{MAX_MARKED_ENTRIES, ResultMark};
pub(crate) use self::tagged::Tagged;
use crate::consensus::Index;

/// Length of the header.
pub const HEADER_BYTES: usize = 33;
/// Longest type of a state machine, in bytes.
pub(crate) const MAX_MACHINE_BYTES: usize = 255;
/// Longest payload of an entry with a command.
pub(crate) const MAX_PAYLOAD_BYTES: usize =
    HEADER_BYTES + 1 + MAX_CALLER_BYTES + protocol::kv::command::MAX_REQUEST_BYTES;
/// Longest caller, in bytes.
pub(crate) const MAX_CALLER_BYTES: usize = u8::MAX as usize;
/// A bit of the kind.
const HAS_CALLER: u8 = 128;

/// Size of a buffer that small payloads share.
const SHARED_BYTES: usize = 32 * 1024;

/// A command with its header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// Kind of the command.
    pub kind: Kind,
    /// The cluster's time, in milliseconds since 1970.
    pub time_ms: u64,
    /// Session id, or zero.
    pub session: u64,
    /// Number of the command within its session.
    pub sequence: u64,
    /// The client has all answers with a lower sequence number.
    pub acked_below: u64,
    /// - `Apply`: the bytes for the state machine
    /// - `OpenSession`: the time to live ([`Command::ttl_body`])
    /// - `Quarantine`: the entry ([`Command::quarantine_body`])
    /// - `Machine`: the type
    /// - `Level`: the level ([`Command::level_body`])
    /// - `Switch`: the version and its first entry ([`Command::switch_body`])
    /// - `Event`: an encoded [`Event`]
    /// - others: empty
    pub body: Bytes,
}

/// Kind of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Applied by the state machine.
    Apply = 1,
    /// Opens a session. Not sent to the state machine.
    OpenSession = 2,
    /// Keeps a session alive without a command. Not sent to the state machine.
    RenewSession = 3,
    /// Closes a session. Not sent to the state machine.
    CloseSession = 4,
    /// Makes every state machine skip an earlier entry that breaks it. Not sent to the state
    /// machine.
    Quarantine = 5,
    /// Records the type of the cluster's state machine, for example `kv`. Not sent to the state
    /// machine.
    Machine = 6,
    /// Sets the cluster's time back to the stamp of this entry. Sessions and timers keep the time
    /// that they have left.
    SetTime = 7,
    /// Raises the cluster's level for all later entries. Not sent to the state machine.
    Level = 8,
    /// Names the version of the program for the entries from some index on. Not sent to the state
    /// machine.
    Switch = 9,
    /// Time has passed, or an effect has ended. Sent to a state machine with an agenda.
    Event = 10,
    /// Lets a loaded cluster perform effects. Not sent to the state machine.
    Resume = 11,
}

impl Kind {
    /// Returns the kind of a payload that [`Command::decode`] accepts.
    pub fn of(payload: &[u8]) -> Option<Self> {
        let (kind, _, body) = parts(payload)?;
        Self::from_byte(kind).filter(|kind| kind.takes(body.len()))
    }

    fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            1 => Some(Self::Apply),
            2 => Some(Self::OpenSession),
            3 => Some(Self::RenewSession),
            4 => Some(Self::CloseSession),
            5 => Some(Self::Quarantine),
            6 => Some(Self::Machine),
            7 => Some(Self::SetTime),
            8 => Some(Self::Level),
            9 => Some(Self::Switch),
            10 => Some(Self::Event),
            11 => Some(Self::Resume),
            _ => None,
        }
    }

    /// Whether a body of this length is valid.
    fn takes(self, body_bytes: usize) -> bool {
        match self {
            Self::Apply => body_bytes <= protocol::kv::command::MAX_REQUEST_BYTES,
            Self::OpenSession => body_bytes == 0 || body_bytes == size_of::<u64>(),
            Self::RenewSession | Self::CloseSession | Self::SetTime | Self::Resume => {
                body_bytes == 0
            }
            Self::Event => (1..=MAX_COMMAND_BYTES).contains(&body_bytes),
            Self::Quarantine => body_bytes == size_of::<u64>(),
            Self::Machine => (1..=MAX_MACHINE_BYTES).contains(&body_bytes),
            Self::Level => body_bytes == size_of::<Level>(),
            Self::Switch => [2, 3].map(|it| it * size_of::<u64>()).contains(&body_bytes),
        }
    }
}

impl Command {
    /// Encodes the payload of the entry.
    pub fn encode(&self) -> Bytes {
        self.encode_in(None, &mut BytesMut::with_capacity(HEADER_BYTES + self.body.len()))
    }

    /// Encodes the payload in the free capacity of an empty buffer, or replaces that.
    pub(crate) fn encode_in(&self, caller: Option<&str>, buffer: &mut BytesMut) -> Bytes {
        let bytes = HEADER_BYTES + caller.map_or(0, |it| 1 + it.len()) + self.body.len();
        if buffer.capacity() < bytes {
            let is_small = bytes <= SHARED_BYTES / 16;
            *buffer = BytesMut::with_capacity(if is_small { SHARED_BYTES } else { bytes });
        }
        let numbers = [self.time_ms, self.session, self.sequence, self.acked_below];
        put_head(buffer, self.kind as u8, numbers, caller);
        buffer.put_slice(&self.body);
        buffer.split().freeze()
    }

    /// Reads only the time stamp of a payload; zero if there is none.
    pub fn time_ms_of(payload: &[u8]) -> u64 {
        payload.get(1..9).map_or(0, |mut stamp| stamp.get_u64())
    }

    /// The same, but for an entry that sets the time back, it is the time before that.
    pub(crate) fn stamp_before_set_back(payload: &Bytes) -> u64 {
        let sets_back = payload.first() == Some(&(Kind::SetTime as u8));
        let back_ms =
            sets_back.then(|| Self::decode(payload)).flatten().map_or(0, |it| it.sequence);
        Self::time_ms_of(payload).saturating_add(back_ms)
    }

    /// Reads only the caller of a payload: `NAME#ID` of a token, or the name of a certificate.
    pub fn caller_of(payload: &[u8]) -> Option<&str> {
        str::from_utf8(parts(payload)?.1?).ok()
    }

    /// Turns a record of the state machine into the entry at which the copies are compared.
    #[must_use]
    pub(crate) fn into_comparison(self) -> Self {
        Self { acked_below: 1, ..self }
    }

    /// Whether the copies are compared at this entry.
    pub(crate) fn is_comparison(&self) -> bool {
        self.kind == Kind::Machine && self.acked_below == 1
    }

    /// Returns the encoded [`Event`] that a state machine with an agenda gets for this entry.
    pub fn event(&self) -> Option<Bytes> {
        if self.kind == Kind::SetTime && self.sequence > 0 {
            return Some(Event::set_back(self.sequence).encode());
        }
        (self.kind == Kind::Event).then(|| self.body.clone())
    }

    /// If this is a pause, the time from there to this entry counts against no lease or session.
    pub(crate) fn counted_until_ms(&self) -> Option<u64> {
        let body = Some(&self.body).filter(|_| self.kind == Kind::Event)?;
        serde_json::from_slice::<Event>(body).ok()?.counted_until_ms
    }

    /// Encodes the time to live for `OpenSession`.
    pub fn ttl_body(ttl_ms: u64) -> Bytes {
        Bytes::copy_from_slice(&ttl_ms.to_be_bytes())
    }

    /// The requested time to live in milliseconds; zero asks for the default.
    pub(crate) fn asked_ttl_ms(&self) -> u64 {
        self.number_in_body()
    }

    /// Encodes the entry for `Quarantine`.
    pub fn quarantine_body(entry: Index) -> Bytes {
        Bytes::copy_from_slice(&entry.0.to_be_bytes())
    }

    /// The entry to quarantine.
    pub fn quarantined(&self) -> Index {
        Index(self.number_in_body())
    }

    /// Encodes the level for `Level`.
    pub fn level_body(level: Level) -> Bytes {
        Bytes::copy_from_slice(&level.to_be_bytes())
    }

    /// Returns the new level, if this payload raises the level.
    pub(crate) fn level_of(payload: &Bytes) -> Option<Level> {
        let raise = Some(payload).filter(|it| it.first() == Some(&(Kind::Level as u8)));
        raise.and_then(Self::decode).map(|it| it.level())
    }

    /// The new level.
    pub fn level(&self) -> Level {
        self.body.as_ref().try_into().map_or(0, Level::from_be_bytes)
    }

    /// Encodes a `Switch`. Without `from`, the version begins with the next entry.
    pub fn switch_body(version: Version, from: Option<Index>) -> Bytes {
        [version.0, from.unwrap_or_default().0].map(u64::to_be_bytes).concat().into()
    }

    /// The new version, and its first entry if that is not the next one.
    pub fn switch(&self) -> (Version, Option<Index>) {
        let mut body = self.body.as_ref();
        let [version, from] = [(); 2].map(|()| body.try_get_u64().unwrap_or_default());
        (Version(version), (from > 0).then_some(Index(from)))
    }

    /// Returns the body of a [`Kind::Switch`] that takes back the version `bad`.
    pub fn rollback_body(bad: Version, target: Version) -> Bytes {
        [target.0, 0, bad.0].map(u64::to_be_bytes).concat().into()
    }

    /// Returns the version that a [`Kind::Switch`] takes back, if it is a rollback.
    pub fn rolled_back(&self) -> Option<Version> {
        Some(Version(self.body.get(2 * size_of::<u64>()..)?.try_get_u64().ok()?))
    }

    fn number_in_body(&self) -> u64 {
        self.body.as_ref().try_into().map_or(0, u64::from_be_bytes)
    }

    /// Decodes the payload of an entry. The body is a slice of it, not a copy. Returns `None` for
    /// a payload that has none of the [`Kind`]s.
    pub fn decode(payload: &Bytes) -> Option<Self> {
        let (kind, _, body) = parts(payload)?;
        let kind = Kind::from_byte(kind).filter(|kind| kind.takes(body.len()))?;
        let mut header = &payload[1..HEADER_BYTES];
        Some(Self {
            kind,
            time_ms: header.get_u64(),
            session: header.get_u64(),
            sequence: header.get_u64(),
            acked_below: header.get_u64(),
            body: payload.slice(payload.len() - body.len()..),
        })
    }
}

fn put_head(buffer: &mut BytesMut, kind: u8, numbers: [u64; 4], caller: Option<&str>) {
    buffer.put_u8(kind | caller.map_or(0, |_| HAS_CALLER));
    for number in numbers {
        buffer.put_u64(number);
    }
    if let Some(caller) = caller {
        buffer.put_u8(u8::try_from(caller.len()).expect("callers are checked"));
        buffer.put_slice(caller.as_bytes());
    }
}

/// The kind, the caller and the body.
type Parts<'a> = (u8, Option<&'a [u8]>, &'a [u8]);

fn parts(payload: &[u8]) -> Option<Parts<'_>> {
    let (header, rest) = payload.split_at_checked(HEADER_BYTES)?;
    if header[0] & HAS_CALLER == 0 {
        return Some((header[0], None, rest));
    }
    let (length, rest) = rest.split_first()?;
    let (caller, body) = rest.split_at_checked((*length).into())?;
    Some((header[0] & !HAS_CALLER, Some(caller), body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_command_payload_is_none() {
        assert_eq!(Command::decode(&Bytes::from(vec![1; HEADER_BYTES - 1])), None);
        for (kind, body_bytes) in [
            (0, 0),
            (2, 7),
            (2, 9),
            (3, 1),
            (4, 8),
            (5, 0),
            (5, 9),
            (6, 0),
            (6, 256),
            (7, 1),
            (8, 0),
            (9, 8),
            (255, 0),
        ] {
            let payload = vec![kind; HEADER_BYTES + body_bytes];
            assert_eq!(Command::decode(&Bytes::from(payload)), None, "{kind} {body_bytes}");
        }
    }
}
