//! Reads times and intervals as ISO 8601 and PostgreSQL write them, and writes them as a program does.
//!
//! SQLite compares times as texts, so a query finds an imported time only if the time has the program's own spelling.

use clap::ValueEnum;
use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time, date};

const DAY_SECONDS: i64 = 24 * 60 * 60;

/// How a program writes its times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Times {
    /// 2024-12-31 13:05:00, as plain SQL does
    Sqlite,
    /// 2024-12-31 13:05:00.000000, as models do
    Sqlalchemy,
}

/// A date or a time in the years 1 to 9999, which are those of Python.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    /// In UTC, if it had a zone.
    pub(super) at: DateTime,
    pub(super) has_time: bool,
    pub(super) has_zone: bool,
}

/// Removes so many digits from the beginning of the text.
fn take<T: std::str::FromStr>(text: &mut &str, digits: usize) -> Option<T> {
    let (number, rest) = text.split_at_checked(digits)?;
    *text = rest;
    number.bytes().all(|it| it.is_ascii_digit()).then(|| number.parse().ok())?
}

/// Like [`take`], for two digits after a sign.
fn take_after(text: &mut &str, sign: char) -> Option<i8> {
    *text = text.strip_prefix(sign)?;
    take(text, 2)
}

/// Removes `:MM`, `:MM:SS` or `:MM:SS.fff`.
fn take_minutes(text: &mut &str, hour: i8) -> Option<Time> {
    let minute = take_after(text, ':')?;
    let (mut second, mut nanoseconds) = (0, 0);
    if text.starts_with(':') {
        second = take_after(text, ':')?;
        if let Some(rest) = text.strip_prefix('.') {
            *text = rest;
            let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
            let missing = u32::try_from(9_usize.checked_sub(digits)?).ok()?;
            nanoseconds = take::<i32>(text, digits)? * 10_i32.pow(missing);
        }
    }
    Time::new(hour, minute, second, nanoseconds).ok()
}

/// Reads a time of day without a zone.
pub(super) fn clock(mut text: &str) -> Option<Time> {
    let hour = take(&mut text, 2)?;
    take_minutes(&mut text, hour).filter(|_| text.is_empty())
}

/// The local times before 1900 have offsets with seconds.
fn offset(zone: &str) -> Option<SignedDuration> {
    if ["Z", "z", "UTC", "GMT"].contains(&zone) {
        return Some(SignedDuration::ZERO);
    }
    let (mut rest, mut seconds) = (zone.strip_prefix(['+', '-'])?, 0);
    for (unit, limit) in [(3600, 24), (60, 60), (1, 60)] {
        seconds += unit * take::<i64>(&mut rest, 2).filter(|it| *it < limit)?;
        if rest.is_empty() {
            let sign = if zone.starts_with('-') { -1 } else { 1 };
            return Some(SignedDuration::from_secs(sign * seconds));
        }
        rest = rest.strip_prefix(':').unwrap_or(rest);
    }
    None
}

/// Whether a time ends with a zone such as `+01` or `+05:30`. Other programs write `+01:00`, or a `T` before the hour.
pub(super) fn has_zone_of_postgres(time: &str) -> bool {
    let zone = time.split_once(' ').and_then(|it| it.1.split_once(['+', '-']));
    zone.is_some_and(|(_, it)| it.len() == 2 || it.contains(':') && !it.ends_with(":00"))
}

impl Moment {
    pub(super) fn parse(mut text: &str) -> Option<Self> {
        let rest = &mut text;
        let day = Date::new(take(rest, 4)?, take_after(rest, '-')?, take_after(rest, '-')?).ok()?;
        let (mut at, has_time) = (day.to_datetime(Time::midnight()), !rest.is_empty());
        if has_time {
            *rest = rest.strip_prefix([' ', 'T', 't'])?;
            let hour = take(rest, 2)?;
            at = day.to_datetime(take_minutes(rest, hour)?);
        }
        let has_zone = !rest.is_empty();
        if has_zone {
            at = at.checked_sub(offset(rest.trim_start())?).ok()?;
        }
        (at.year() > 0).then_some(Self { at, has_time, has_zone })
    }

    /// SQLAlchemy stores an interval as the time that is so long after the beginning of 1970.
    pub(super) fn after_epoch(interval: SignedDuration) -> Option<Self> {
        let at = date(1970, 1, 1).at(0, 0, 0, 0).checked_add(interval).ok()?;
        (at.year() > 0).then_some(Self { at, has_time: true, has_zone: false })
    }

    /// As the packages write a time within JSON.
    pub(super) fn in_json(self) -> String {
        let zone = if self.has_zone { "Z" } else { "" };
        format!("{}T{}{zone}", self.at.date(), Times::Sqlite.clock(self.at.time()))
    }
}

fn with_digits(time: Time, least: usize) -> String {
    let all = format!("{:09}", time.subsec_nanosecond());
    let digits = all.trim_end_matches('0').len().next_multiple_of(3).max(least);
    let point = if digits > 0 { "." } else { "" };
    format!("{:02}:{:02}:{:02}{point}{}", time.hour(), time.minute(), time.second(), &all[..digits])
}

impl Times {
    pub(super) fn moment(self, Moment { at, .. }: Moment) -> String {
        let time = with_digits(at.time(), if self == Self::Sqlite { 0 } else { 6 });
        format!("{} {time}", at.date())
    }

    pub(super) fn clock(self, time: Time) -> String {
        let has_digits = self == Self::Sqlalchemy || time.subsec_nanosecond() > 0;
        with_digits(time, if has_digits { 6 } else { 0 })
    }
}

/// Reads `3 days`, `-26:00:00` or `-1 days +02:00:00.5`. Months and years have no fixed length.
pub(super) fn interval(text: &str) -> Option<SignedDuration> {
    let (days, time) = match text.split(' ').collect::<Vec<_>>()[..] {
        [time] => ("0", time),
        [days, "day" | "days"] => (days, "0:00"),
        [days, "day" | "days", time] => (days, time),
        _ => return None,
    };
    let mut rest = time.strip_prefix(['+', '-']).unwrap_or(time);
    let digits = rest.find(':')?;
    let hours = SignedDuration::from_secs(i64::from(take::<u32>(&mut rest, digits)?) * 3600);
    let minutes = take_minutes(&mut rest, 0).filter(|_| rest.is_empty())?;
    let length = hours + minutes.duration_since(Time::midnight());
    let days = SignedDuration::from_secs(i64::from(days.parse::<i32>().ok()?) * DAY_SECONDS);
    let sum = if time.starts_with('-') { days - length } else { days + length };
    // The limit of Python's `timedelta`.
    (sum.as_secs().abs() < 999_999_999 * DAY_SECONDS).then_some(sum)
}

/// As plain SQL in Python writes a `timedelta`.
pub(super) fn iso_duration(interval: SignedDuration) -> String {
    let (sign, length) = (if interval.is_negative() { "-" } else { "" }, interval.abs());
    let (days, seconds) = (length.as_secs() / DAY_SECONDS, length.as_secs() % DAY_SECONDS);
    let time = match (seconds, length.subsec_micros()) {
        (0, 0) => String::new(),
        (_, 0) => format!("T{seconds}S"),
        (_, micros) => format!("T{seconds}.{}S", format!("{micros:06}").trim_end_matches('0')),
    };
    if days == 0 && !time.is_empty() {
        format!("{sign}P{time}")
    } else {
        format!("{sign}P{days}D{time}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_written_in_utc_or_refused() {
        for (text, expected) in [
            ("2024-03-02 05:00:00.5+05:30", Some("2024-03-01 23:30:00.500")),
            ("2024-03-01T23:30:00.000Z", Some("2024-03-01 23:30:00")),
            ("2024-03-01 23:30 UTC", Some("2024-03-01 23:30:00")),
            ("2024-03-01 23:30:00.1234-0100", Some("2024-03-02 00:30:00.123400")),
            ("0001-01-01 00:53:28+00:53:28", Some("0001-01-01 00:00:00")),
            ("9999-12-31 23:59:59.999999+00", Some("9999-12-31 23:59:59.999999")),
            ("0001-01-01 00:00:00+01", None),
            ("9999-12-31 23:00:00-01", None),
            ("0044-03-15 12:00:00+00 BC", None),
            ("2024-03-01 23:30:00 CET", None),
            ("2024-03-01 23:30:00.", None),
            ("2024-31-12", None),
            ("202é-01-01", None),
            ("infinity", None),
        ] {
            let written = Moment::parse(text).map(|it| Times::Sqlite.moment(it));
            assert_eq!(written.as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn interval_has_a_sign_for_each_part_and_no_months() {
        for (text, expected) in [
            ("00:00:00", Some("P0D")),
            ("1 day", Some("P1D")),
            ("-1 days +02:00:00.5", Some("-PT79199.5S")),
            ("-100:00:01", Some("-P4DT14401S")),
            ("1 mon", None),
            ("1 year 2 days", None),
            ("2147483647 days", None),
        ] {
            assert_eq!(interval(text).map(iso_duration).as_deref(), expected, "{text}");
        }
    }
}
