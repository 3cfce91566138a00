//! Entries of the log for people: with their callers, and selected by caller, key and time.

use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};

use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use serde::{Deserialize, Deserializer, de};
use serde_json::{Value, json};

use super::CommittedEntry;
use crate::etcd::KeyRange;
use crate::kv::command::Command;

/// An entry with all that is known about it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Line {
    /// The entry.
    pub entry: CommittedEntry,
    /// `NAME#ID` of a token, or the name of a certificate.
    pub caller: Option<String>,
    /// The entry in words, unless it is a command that is text.
    pub text: Option<String>,
    /// The command, if it is for the key-value store.
    command: Option<Command>,
}

impl Line {
    /// `is_store`: whether the cluster runs the key-value store.
    pub fn new(
        entry: CommittedEntry,
        caller: Option<String>,
        text: Option<String>,
        is_store: bool,
    ) -> Self {
        let command = is_store.then(|| Command::decode(&entry.command).ok()).flatten();
        let is_binary = entry.command.first().is_some_and(u8::is_ascii_control);
        let text = text.or_else(|| command.as_ref().filter(|_| is_binary).map(Command::to_string));
        Self { entry, caller, text, command }
    }

    /// Converts to JSON. It has `caller` and `text` only if the entry has them.
    pub fn to_json(&self) -> Value {
        let mut json = self.entry.to_json();
        for (name, value) in [("caller", &self.caller), ("text", &self.text)] {
            if let Some(value) = value {
                json[name] = json!(value);
            }
        }
        json
    }
}

/// Returns the name in a caller. A token may have none.
pub fn name_of(caller: &str) -> Option<&str> {
    caller.split('#').next().filter(|name| !name.is_empty())
}

/// A place in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// An entry.
    Index(u64),
    /// The cluster's time, in milliseconds since 1970.
    Time(u64),
}

/// The text is no [`Moment`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "write the index of an entry, a time ago such as 10m, or a time such as 2026-05-04T14:30:00Z or \
     '2026-05-04 16:30+02:00'. A time without a zone is UTC"
)]
pub struct NoMoment;

impl FromStr for Moment {
    type Err = NoMoment;

    fn from_str(text: &str) -> Result<Self, NoMoment> {
        let text = text.trim();
        if let Ok(index) = text.parse() {
            return Ok(Self::Index(index));
        }
        time_ago_ms(text).or_else(|| calendar_time_ms(text)).map(Self::Time).ok_or(NoMoment)
    }
}

fn time_ago_ms(text: &str) -> Option<u64> {
    let ago = humantime::parse_duration(text.trim_end_matches("ago").trim()).ok()?;
    Some(crate::wall_clock_ms().saturating_sub(ago.as_millis().try_into().ok()?))
}

fn calendar_time_ms(text: &str) -> Option<u64> {
    // Many programs print a space before the offset, which RFC 3339 does not allow.
    let text = text.replace(" +", "+").replace(" -", "-");
    // The name of a zone would be ignored.
    let pieces = Pieces::parse(&text).ok().filter(|it| it.time_zone_annotation().is_none())?;

    let local = pieces.date().to_datetime(pieces.time()?);
    let time = pieces.to_numeric_offset().unwrap_or(Offset::UTC).to_timestamp(local).ok()?;
    time.as_millisecond().try_into().ok()
}

impl<'de> Deserialize<'de> for Moment {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from)?.parse().map_err(de::Error::custom)
    }
}

/// Returns a time in milliseconds since 1970 as people read it, and as a [`Moment`] takes it.
pub fn utc(time_ms: u64) -> String {
    const YEAR_10000_MS: u64 = 253_402_300_800_000;
    if !(1..YEAR_10000_MS).contains(&time_ms) {
        return "-".to_owned();
    }
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(time_ms)).to_string()
}

/// Selects entries. An entry must pass all parts.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
#[non_exhaustive]
pub struct Filter {
    /// Only entries of this caller: a name, or the id of a token
    #[arg(long, value_name = "NAME")]
    pub caller: Option<String>,
    /// Only commands that name a key with this prefix, also in a range. For a program: that contain
    /// this text
    #[arg(long, value_name = "PREFIX")]
    pub key: Option<String>,
    /// Only entries from this time or index on: 10m for ten minutes ago, or 2026-05-04T14:30:00Z
    #[arg(long, value_name = "WHEN")]
    pub since: Option<Moment>,
    /// Only entries up to this time or index
    #[arg(long, value_name = "WHEN")]
    pub until: Option<Moment>,
}

impl Filter {
    /// Whether it selects all entries.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether it selects this entry. One without a time passes no limit of time.
    pub fn selects(&self, line: &Line) -> bool {
        let CommittedEntry { index, time_ms, .. } = line.entry;
        let order = |moment| match moment {
            Moment::Index(other) => Some(index.cmp(&other)),
            Moment::Time(other_ms) => (time_ms > 0).then(|| time_ms.cmp(&other_ms)),
        };
        let caller = line.caller.as_deref().unwrap_or_default();
        let is_caller = |it: &str| {
            !caller.is_empty() && (caller == it || caller.split('#').any(|part| part == it))
        };
        self.since.is_none_or(|since| order(since).is_some_and(std::cmp::Ordering::is_ge))
            && self.until.is_none_or(|until| order(until).is_some_and(std::cmp::Ordering::is_le))
            && self.caller.as_deref().is_none_or(is_caller)
            && self.key.as_deref().is_none_or(|key| names(line, key))
    }
}

fn names(line: &Line, key: &str) -> bool {
    let Some(command) = &line.command else {
        let text = line.text.as_deref().map(Into::into);
        return text.unwrap_or_else(|| String::from_utf8_lossy(&line.entry.command)).contains(key);
    };
    let meets =
        |range: KeyRange| range.start.starts_with(key.as_bytes()) || range.contains(key.as_bytes());
    !command.all_ranges(&mut |range| !meets(range))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::EntryKind;
    use crate::etcd::messages::DeleteRangeRequest;

    #[test]
    fn moment_is_an_index_a_time_in_any_zone_or_a_time_ago() {
        for text in [
            "1970-01-02T00:00:00Z",
            "1970-01-02 00:00",
            "1970-01-02T02:30+02:30",
            "1970-01-01 23:00:00 -0100",
            " 1970-01-01 23:00:00.000 -01:00",
        ] {
            assert_eq!(text.parse(), Ok(Moment::Time(86_400_000)), "{text}");
        }
        assert_eq!("17".parse(), Ok(Moment::Index(17)));
        let earliest_ms = crate::wall_clock_ms() - 600_000;
        let Ok(Moment::Time(time_ms)) = "10m ago".parse() else { panic!("no time") };
        assert!((earliest_ms..=crate::wall_clock_ms() - 600_000).contains(&time_ms));
        for text in ["", "yesterday", "14:30", "1970-01-01T00:00:00+01:00", "ééééééé"] {
            assert_eq!(text.parse::<Moment>(), Err(NoMoment), "{text}");
        }
    }

    #[test]
    fn filter_finds_a_key_in_a_deleted_range_and_a_caller_by_each_part() {
        let range = DeleteRangeRequest { key: "a/".into(), range_end: "a0".into(), prev_kv: false };
        let command = Command::Etcd(Box::new(range.into())).encode().unwrap();
        let kind = EntryKind::Command;
        let entry = CommittedEntry {
            index: 5,
            term: 1,
            kind,
            time_ms: 9,
            session: 0,
            sequence: 0,
            command,
        };
        let line = Line::new(entry, Some("ann#12".into()), None, true);
        for (key, is_named) in
            [("a", true), ("a/", true), ("a/x", true), ("a0", false), ("A", false)]
        {
            let filter = Filter { key: Some(key.into()), ..Filter::default() };
            assert_eq!(filter.selects(&line), is_named, "{key}");
        }
        for (caller, is_it) in [("ann", true), ("12", true), ("ann#12", true), ("an", false)] {
            let filter = Filter { caller: Some(caller.into()), ..Filter::default() };
            assert_eq!(filter.selects(&line), is_it, "{caller}");
        }
    }
}
