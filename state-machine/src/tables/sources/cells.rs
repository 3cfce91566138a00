//! Turns the cells of CSV into values, by the declared type of their column.
//!
//! Spreadsheets write numbers and dates as their country does. A cell such as `1.234` or `01/02/2024` is read as other
//! cells of its file prove, or as a flag says. Otherwise it is an error, because a guess would store a wrong value in silence.

use std::borrow::Cow;

use clap::ValueEnum;
use rusqlite::types::ValueRef;

use super::arrays::{self, json_text};
use super::currencies::{Bare, bare};
use super::targets::{Cell, Kind, Target, Unfit, is_json};
use super::times::{self, Moment, Times, has_zone_of_postgres};

/// What stands between the whole part of a number and its fraction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum DecimalSeparator {
    /// 1,234.56
    Point,
    /// 1.234,56
    Comma,
}

/// How dates are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum DateOrder {
    /// 31/12/2024
    Dmy,
    /// 12/31/2024
    Mdy,
    /// 24/12/31, with --years-from
    Ymd,
    /// Store them as they are written
    Text,
}

/// What the cells of a column are, where its type leaves that open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shown {
    Nothing,
    /// In a column of text, all cells are times.
    Times,
    /// And one of them has a zone as PostgreSQL writes it.
    TimesOfPostgres,
    /// In a column of JSON, a cell is an array of PostgreSQL with an item that can only be a text.
    ArraysOfTexts,
    Other,
}

/// What the cells of one column have shown.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) target: Target,
    /// Whether the user has said how times are written.
    has_chosen_times: bool,
    shown: Shown,
    pub(super) separator: Option<DecimalSeparator>,
    pub(super) order: Option<DateOrder>,
    /// A year of two digits is this one, or one of the next 99.
    pub(super) first_year: Option<i16>,
    /// For a column of text: whether it has anything but dates with the day or the month first.
    has_other_text: bool,
}

/// Why a cell has no value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unclear {
    #[error("can mean two numbers. Add --decimal point or --decimal comma")]
    Separator,
    #[error(
        "is no number, or has another decimal mark than its file. Correct the cell, delete the line if it is no row, or add --null WORD for a word that means NULL"
    )]
    NoNumber,
    #[error(
        "is no integer of 64 bits. If it has a separator of thousands, add --decimal point or --decimal comma"
    )]
    NoInteger,
    #[error(
        "has an exponent, so a spreadsheet may have cut its digits. Format the column as a number or as text, and save the file again"
    )]
    Exponent,
    #[error(
        "has a year of two digits. Add --dates dmy, mdy or ymd, and the earliest year that it can mean, as in --years-from 1970"
    )]
    Century,
    #[error(
        "would lose digits as a float. Declare the column NUMERIC, or Numeric in a model, or round the value"
    )]
    Digits,
    #[error("can mean two dates. Add --dates dmy or --dates mdy")]
    Order,
    #[error(
        "looks like a date, but its column is text. Add --dates dmy or --dates mdy to store YYYY-MM-DD, or --dates text to keep it"
    )]
    DateInText,
    #[error(
        "is no date, or has another order than its file or --dates. Save it as YYYY-MM-DD within the years 0001 to 9999, with a zone such as +01:00 if it has one. Or delete the line if it is no row, or add --dates text to keep it"
    )]
    NoDate,
    #[error(r"is no blob. Write \x and then two hexadecimal digits for each byte")]
    NoBytes,
    #[error(
        "is no time of day without a zone. Save it as HH:MM:SS, or add --dates text to keep it"
    )]
    NoClock,
    #[error(
        "is an array of PostgreSQL whose items can be numbers or texts. Export the column with to_json(), or import the output of pg_dump"
    )]
    Array,
    #[error(transparent)]
    Unfit(#[from] Unfit),
}

fn are_digits(text: &str) -> bool {
    text.bytes().all(|it| it.is_ascii_digit())
}

/// Returns the number as SQL writes it, if it can have this separator.
fn number(cell: &str, separator: DecimalSeparator) -> Option<Cow<'_, str>> {
    let (point, other) = if separator == DecimalSeparator::Point { ('.', ',') } else { (',', '.') };
    let unsigned = cell.strip_prefix(['-', '+', '\u{2212}']).unwrap_or(cell);
    let (digits, exponent) = unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let (whole, fraction) = digits.split_once(point).unwrap_or((digits, ""));
    let mut groups = whole.split([other, ' ', '\u{a0}', '\u{202f}', '\'', '\u{2019}']);
    let first = groups.next()?;
    let is_grouped = first.len() < whole.len();
    let is_valid = are_digits(first)
        && are_digits(fraction)
        && whole.len() + fraction.len() > 0
        && (exponent.is_empty() || exponent[1..].parse::<i16>().is_ok())
        && (!is_grouped
            || (1..=3).contains(&first.len()) && !first.starts_with('0') && exponent.is_empty())
        && groups.all(|it| it.len() == 3 && are_digits(it));
    if !is_valid || !is_grouped && cell.is_ascii() && !cell.contains(',') {
        return is_valid.then_some(cell.into());
    }
    let sign = if unsigned.len() < cell.len() && !cell.starts_with('+') { "-" } else { "" };
    let whole: String = whole.chars().filter(char::is_ascii_digit).collect();
    Some(
        format!("{sign}{whole}{}{fraction}{exponent}", if fraction.is_empty() { "" } else { "." })
            .into(),
    )
}

/// Whether a number looks as spreadsheets write one of more than 11 digits: with an exponent in place of its last digits.
fn is_shortened(number: &str) -> bool {
    let Some((digits, exponent)) = number.split_once(['e', 'E']) else { return false };
    let places = digits.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    exponent.parse().is_ok_and(|exponent: usize| exponent >= 11 && exponent > places)
}

/// Returns the digits of a number, without its exponent and without the zeros at both ends.
fn significant(number: &str) -> String {
    let before = number.split(['e', 'E']).next().unwrap_or_default();
    let digits: String = before.chars().filter(char::is_ascii_digit).collect();
    digits.trim_matches('0').to_owned()
}

/// Reads a float that has all digits of the number. Some programs print more digits of a float than its shortest form has.
pub(super) fn float(number: &str) -> Result<f64, Unclear> {
    let value: f64 = number.parse().or(Err(Unclear::NoNumber))?;
    let digits = significant(number);
    // No float has more digits, and `format!` has a limit.
    let places = digits.len().saturating_sub(1).min(800);
    let is_whole = value.is_finite()
        && (significant(&format!("{value:e}")) == digits
            || significant(&format!("{value:.places$e}")) == digits);
    if is_whole { Ok(value) } else { Err(Unclear::Digits) }
}

/// Returns the three numbers of a date, what stands between them, and the rest.
fn date_parts(cell: &str) -> Option<([&str; 3], char, &str)> {
    cell.starts_with(|it: char| it.is_ascii_digit()).then_some(())?;
    let (date, rest) = cell.split_at(cell.find([' ', 'T', ',']).unwrap_or(cell.len()));
    let between = date.chars().find(|it| !it.is_ascii_digit()).filter(|it| "/.-".contains(*it))?;
    let mut parts = date.splitn(3, between);
    let parts = [parts.next()?, parts.next()?, parts.next()?];
    parts
        .iter()
        .all(|it| (1..=4).contains(&it.len()) && are_digits(it))
        .then_some((parts, between, rest))
}

/// Returns ` HH:MM:SS` for a time such as `1:05 PM`.
fn time(rest: &str) -> Option<String> {
    let rest = rest.trim_start_matches([' ', 'T', ',']).to_ascii_uppercase();
    if rest.is_empty() {
        return Some(rest);
    }
    let half = [("AM", 0), ("PM", 12)]
        .into_iter()
        .find_map(|(end, hours)| Some((rest.strip_suffix(end)?, hours)));
    let (hour, rest) = half.map_or(&*rest, |it| it.0).trim_end().split_once(':')?;
    let hour: u8 = hour.parse().ok()?;
    let hour = half
        .map_or(Some(hour), |(_, hours)| (1..=12).contains(&hour).then_some(hour % 12 + hours))?;
    let time = format!("{hour:02}:{rest}{}", if rest.contains(':') { "" } else { ":00" });
    let is_plain = time.bytes().all(|it| it.is_ascii_digit() || b":.".contains(&it));
    (is_plain && time.parse::<jiff::civil::Time>().is_ok()).then(|| format!(" {time}"))
}

/// Returns the date as SQL writes it, if it can have this order. No country writes points with the month first.
fn date(cell: &str, order: DateOrder) -> Option<String> {
    let (year, month, day, rest) = match date_parts(cell)? {
        ([year, month, day], _, rest) if year.len() == 4 => (year, month, day, rest),
        ([day, month, year], _, rest) if order == DateOrder::Dmy => (year, month, day, rest),
        ([month, day, year], '/' | '-', rest) if order == DateOrder::Mdy => {
            (year, month, day, rest)
        }
        _ => return None,
    };
    let year = Some(year).filter(|it| it.len() == 4)?.parse().ok()?;
    let date = jiff::civil::Date::new(year, month.parse().ok()?, day.parse().ok()?).ok()?;
    Some(format!("{date}{}", time(rest)?))
}

/// Returns the date with four digits for its year, if it has only two.
fn with_century(
    cell: &str,
    order: Option<DateOrder>,
    first_year: Option<i16>,
) -> Result<Cow<'_, str>, Unclear> {
    let is_short = |(parts, ..): &([&str; 3], char, &str)| parts.iter().all(|it| it.len() <= 2);
    let Some((parts, _, rest)) = date_parts(cell).filter(is_short) else { return Ok(cell.into()) };

    // No cell can prove the order, because 24/12/31 has three readings.
    let (order, first_year) = order.zip(first_year).ok_or(Unclear::Century)?;
    let ((DateOrder::Dmy, [day, month, year])
    | (DateOrder::Mdy, [month, day, year])
    | (DateOrder::Ymd | DateOrder::Text, [year, month, day])) = (order, parts);
    let year = year.parse::<i16>().ok().filter(|_| year.len() == 2).ok_or(Unclear::NoDate)?;
    let year = first_year + (year - first_year).rem_euclid(100);
    Ok(format!("{year}/{month}/{day}{rest}").into())
}

/// Whether an array of PostgreSQL has an item that is neither a number nor a truth value.
fn has_text_item(array: &str) -> bool {
    let mut has_text = false;
    let is_array = arrays::to_json(array, |item| {
        has_text |= item.parse::<f64>().is_err() && !["t", "f"].contains(&item);
        Some("0".to_owned())
    });
    is_array.is_some() && has_text
}

fn is_iso(cell: &str) -> bool {
    date_parts(cell).is_some_and(|(parts, between, rest)| {
        parts.map(str::len) == [4, 2, 2]
            && between == '-'
            && (rest.is_empty() || rest.find(':') == Some(3) && !rest.ends_with(['M', 'm']))
    })
}

/// Returns the only one of two readings that fits.
fn proven<T: Copy>(both: [T; 2], fits: impl Fn(T) -> bool) -> Option<T> {
    match both.map(fits) {
        [true, false] => Some(both[0]),
        [false, true] => Some(both[1]),
        _ => None,
    }
}

const SEPARATORS: [DecimalSeparator; 2] = [DecimalSeparator::Point, DecimalSeparator::Comma];
const ORDERS: [DateOrder; 2] = [DateOrder::Dmy, DateOrder::Mdy];

impl Reading {
    pub(super) fn new(target: Target, has_chosen_times: bool) -> Self {
        let shown = Shown::Nothing;
        Self {
            target,
            has_chosen_times,
            shown,
            separator: None,
            order: None,
            first_year: None,
            has_other_text: false,
        }
    }

    /// Whether it is a column of text whose cells get the program's spelling of times.
    fn has_times_as_text(self) -> bool {
        self.order != Some(DateOrder::Text)
            && (self.shown == Shown::TimesOfPostgres
                || self.shown == Shown::Times && self.has_chosen_times)
    }

    pub(super) fn note_on_times(self) -> Option<String> {
        let has_times = matches!(self.target.kind, Kind::Moment | Kind::Clock)
            && self.order != Some(DateOrder::Text);
        let is_due = !self.has_chosen_times && (has_times || self.has_times_as_text());
        self.target.note_on_times().filter(|_| is_due)
    }

    /// Whether a value of the column can begin with an apostrophe.
    pub(super) fn takes_apostrophes(self) -> bool {
        let kind = self.target.kind;
        !matches!(kind, Kind::Integer | Kind::Number | Kind::Decimal | Kind::Bytes | Kind::Json)
    }

    /// Returns the currency of a cell in a column of numbers.
    pub(super) fn currency_of(self, cell: &str) -> Option<&str> {
        let has_numbers = matches!(self.target.kind, Kind::Integer | Kind::Number | Kind::Decimal);
        bare(Some(cell.trim()).filter(|_| has_numbers)?)?.currency
    }

    fn shown_with(self, cell: &str) -> Shown {
        match (self.target.kind, self.shown) {
            (Kind::Text | Kind::Any, Shown::Nothing | Shown::Times | Shown::TimesOfPostgres)
                if Moment::parse(cell).is_some_and(|it| it.has_time) =>
            {
                let is_proven = self.shown == Shown::TimesOfPostgres || has_zone_of_postgres(cell);
                if is_proven { Shown::TimesOfPostgres } else { Shown::Times }
            }
            (Kind::Text | Kind::Any, _) => Shown::Other,
            (Kind::Moment, Shown::Nothing) if times::interval(cell).is_none() => Shown::Other,
            (Kind::Json, Shown::Nothing) if has_text_item(cell) => Shown::ArraysOfTexts,
            _ => self.shown,
        }
    }

    /// Looks at a cell that is not empty, before any cell is read.
    pub(super) fn learn(&mut self, cell: &str) {
        let cell = cell.trim();
        self.shown = self.shown_with(cell);
        match self.target.kind {
            Kind::Integer | Kind::Number | Kind::Decimal
                if self.separator.is_none() && !are_digits(cell) =>
            {
                let Some(Bare { number: text, .. }) = bare(cell) else { return };
                self.separator = proven(SEPARATORS, |it| number(&text, it).is_some());
            }
            Kind::Day | Kind::Moment if self.order.is_none() && !is_iso(cell) => {
                self.order = proven(ORDERS, |it| date(cell, it).is_some());
            }
            Kind::Text | Kind::Any if !self.has_other_text => {
                let whole = with_century(cell, self.order, self.first_year).unwrap_or(cell.into());
                self.has_other_text =
                    is_iso(cell) || ORDERS.iter().all(|it| date(&whole, *it).is_none());
            }
            Kind::Integer
            | Kind::Number
            | Kind::Decimal
            | Kind::Day
            | Kind::Moment
            | Kind::Clock
            | Kind::Json
            | Kind::Hex
            | Kind::Bytes
            | Kind::Text
            | Kind::Any => {}
        }
    }

    /// In a file with commas between its cells, a point is taken for the decimal mark, except in an integer and beside a currency.
    fn read_number(self, cell: &str, has_commas: bool) -> Result<String, Unclear> {
        let Bare { number: text, currency } = bare(cell).ok_or(Unclear::NoNumber)?;
        let prefers_point = has_commas
            && !text.contains(',')
            && self.target.kind != Kind::Integer
            && currency.is_none();

        let read = match (self.separator, SEPARATORS.map(|it| number(&text, it))) {
            (Some(DecimalSeparator::Point), [point, _]) => point,
            (Some(DecimalSeparator::Comma), [_, comma]) => comma,
            (None, [Some(point), Some(comma)]) if point != comma && !prefers_point => {
                return Err(Unclear::Separator);
            }
            (None, [point, comma]) => point.or(comma),
        };
        read.map(Cow::into_owned).ok_or(Unclear::NoNumber)
    }

    /// Reads a cell that is not empty.
    pub(super) fn read(self, cell: &str, has_commas: bool) -> Result<Cell<'_>, Unclear> {
        let (plain, trimmed) = (|it| Ok(Cell::Plain(it)), cell.trim());
        let number = || self.read_number(trimmed, has_commas);
        match self.target.kind {
            Kind::Integer | Kind::Number
                if let Some(it) = trimmed.parse::<i64>().ok().filter(|_| !self.target.is_float) =>
            {
                plain(ValueRef::Integer(it))
            }
            Kind::Integer
                if let Some(it) = ["false", "true", "f", "t"]
                    .iter()
                    .position(|it| trimmed.eq_ignore_ascii_case(it)) =>
            {
                plain(ValueRef::Integer((it % 2 == 1).into()))
            }
            Kind::Integer => {
                let number = number()?;
                if number.contains(['e', 'E']) {
                    return Err(Unclear::Exponent);
                }
                let whole = number
                    .split_once('.')
                    .filter(|it| it.1.bytes().all(|it| it == b'0'))
                    .map_or(&*number, |it| it.0);
                plain(ValueRef::Integer(whole.parse().or(Err(Unclear::NoInteger))?))
            }
            Kind::Number if ["Infinity", "-Infinity"].contains(&trimmed) => {
                plain(ValueRef::Real(trimmed.parse().or(Err(Unclear::NoNumber))?))
            }
            Kind::Number => plain(ValueRef::Real(float(&number()?)?)),
            Kind::Decimal => Some(number()?)
                .filter(|it| !is_shortened(it))
                .map(Cell::Text)
                .ok_or(Unclear::Exponent),
            Kind::Bytes | Kind::Any
                if let Some(bytes) =
                    trimmed.strip_prefix(r"\x").and_then(protocol::hex::from_hex) =>
            {
                Ok(Cell::Bytes(bytes))
            }
            Kind::Bytes => Err(Unclear::NoBytes),
            Kind::Day | Kind::Moment if self.order != Some(DateOrder::Text) => {
                self.read_date(trimmed)
            }
            Kind::Clock if self.order != Some(DateOrder::Text) => {
                let clock = time(trimmed).and_then(|it| times::clock(it.trim_start()));
                Ok(self.target.clock(clock.ok_or(Unclear::NoClock)?)?)
            }
            Kind::Json => self.read_json(cell),
            Kind::Text | Kind::Any if self.has_times_as_text() => self.read_date(trimmed),
            Kind::Text | Kind::Any
                if !self.has_other_text && self.order != Some(DateOrder::Text) =>
            {
                let order = self.order.ok_or(Unclear::DateInText)?;
                let whole = with_century(trimmed, self.order, self.first_year)?;
                Ok(Cell::Text(date(&whole, order).ok_or(Unclear::NoDate)?))
            }
            Kind::Text if !self.target.prefers_numbers => plain(cell.into()),
            Kind::Text | Kind::Any
                if let Some(it) = cell.parse().ok().filter(|it: &i64| it.to_string() == cell) =>
            {
                plain(ValueRef::Integer(it))
            }
            Kind::Text | Kind::Any
                if let Some(it) = cell
                    .parse()
                    .ok()
                    .filter(|it: &f64| it.is_finite() && format!("{it:?}") == cell) =>
            {
                plain(ValueRef::Real(it))
            }
            Kind::Text | Kind::Hex => Ok(self.target.text(cell)?),
            Kind::Day | Kind::Moment | Kind::Clock | Kind::Any => plain(cell.into()),
        }
    }

    fn read_json(self, cell: &str) -> Result<Cell<'_>, Unclear> {
        match arrays::to_json(cell, |it| Some(json_text(it))) {
            Some(json) if self.shown == Shown::ArraysOfTexts => Ok(Cell::Text(json)),
            Some(_) if !is_json(cell) => Err(Unclear::Array),
            Some(_) | None => Ok(self.target.json(cell)?),
        }
    }

    /// Whether a cell is seconds since 1970, or a Julian day. A smaller number is a day as a spreadsheet counts it, and
    /// 8 or 14 digits are a date without its signs.
    fn is_counted_time(self, cell: &str) -> bool {
        self.target.kind == Kind::Moment
            && self.target.times != Times::Sqlalchemy
            && !(are_digits(cell) && [8, 14].contains(&cell.len()))
            && cell.parse().is_ok_and(|it: f64| it.is_finite() && !(1.0..100_000.0).contains(&it))
    }

    fn read_date(self, cell: &str) -> Result<Cell<'_>, Unclear> {
        let Target { kind, times, .. } = self.target;
        if let Some(moment) = Moment::parse(cell) {
            // With six digits, it comes from a program. Only the user knows whether that is the present program.
            if kind == Kind::Moment
                && !self.has_chosen_times
                && Times::Sqlalchemy.moment(moment) == cell
                && times.moment(moment) != cell
            {
                return Err(Unfit::Spelling.into());
            }
            return Ok(self.target.moment(moment)?);
        } else if self.is_counted_time(cell) {
            return Ok(Cell::Plain(cell.into()));
        } else if (kind, times, self.shown) == (Kind::Moment, Times::Sqlalchemy, Shown::Nothing)
            && let Some(moment) = times::interval(cell).and_then(Moment::after_epoch)
        {
            return Ok(self.target.moment(moment)?);
        }

        let cell = with_century(cell, self.order, self.first_year)?;
        let text = match (self.order, ORDERS.map(|it| date(&cell, it))) {
            (Some(order), _) => date(&cell, order),
            (None, [Some(dmy), Some(mdy)]) if dmy != mdy => return Err(Unclear::Order),
            (None, [dmy, mdy]) => dmy.or(mdy),
        };
        Ok(self.target.moment(text.as_deref().and_then(Moment::parse).ok_or(Unclear::NoDate)?)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the first of the cells of a column, in a file with semicolons.
    fn first(kind: Kind, cells: &[&str]) -> Result<rusqlite::types::Value, Unclear> {
        let mut reading = Reading::new(
            Target {
                kind,
                times: Times::Sqlite,
                is_in_doubt: false,
                prefers_numbers: false,
                is_float: false,
            },
            false,
        );
        for cell in cells {
            reading.learn(cell);
        }
        reading.read(cells[0], false).map(|it| it.value().try_into().unwrap())
    }

    #[test]
    fn number_is_read_as_its_column_proves_and_never_guessed() {
        for (cells, expected) in [
            (&["1,5"][..], Ok("1.5")),
            (&["-1.234,50"], Ok("-1234.50")),
            (&["1'234.5"], Ok("1234.5")),
            (&["\u{2212}1\u{202f}234"], Ok("-1234")),
            (&["0.125"], Ok("0.125")),
            (&["1.234", "0,5"], Ok("1234")),
            (&["1,234", "0,5"], Ok("1.234")),
            (&["1.234", "7"], Err(Unclear::Separator)),
            (&["12,34,56"], Err(Unclear::NoNumber)),
            (&["-"], Err(Unclear::NoNumber)),
            (&["5 €"], Ok("5")),
            (&["($1,234)", "$0.50"], Ok("-1234")),
            (&["1.234-", "30,50- EUR"], Ok("-1234")),
            (&["1.234E+03"], Ok("1.234E+03")),
            (&["4.00001E+15"], Err(Unclear::Exponent)),
        ] {
            assert_eq!(
                first(Kind::Decimal, cells),
                expected.map(|it| it.to_owned().into()),
                "{cells:?}"
            );
        }
        for (cell, expected) in [
            ("5.0", Ok(5)),
            (" TRUE ", Ok(1)),
            ("t", Ok(1)),
            ("f", Ok(0)),
            ("1,234,567", Ok(1_234_567)),
            ("1.23457E+11", Err(Unclear::Exponent)),
            ("9223372036854775808", Err(Unclear::NoInteger)),
        ] {
            assert_eq!(first(Kind::Integer, &[cell]), expected.map(|it: i64| it.into()), "{cell}");
        }
    }

    #[test]
    fn year_of_two_digits_is_within_a_century_from_the_named_one() {
        for (cell, order, expected) in [
            ("30.01.26", DateOrder::Dmy, "2026/01/30"),
            ("1/30/70 1:05 PM", DateOrder::Mdy, "1970/1/30 1:05 PM"),
            ("69-01-30", DateOrder::Ymd, "2069/01/30"),
            ("30.01.1926", DateOrder::Dmy, "30.01.1926"),
        ] {
            assert_eq!(with_century(cell, Some(order), Some(1970)), Ok(expected.into()));
        }
    }

    #[test]
    fn date_is_read_as_its_column_proves_and_never_guessed() {
        for (cells, expected) in [
            (&["2024-02-01T10:00:00+01:00"][..], Ok("2024-02-01 09:00:00")),
            (&["2024-02-01 10:00:00.000000Z"], Ok("2024-02-01 10:00:00")),
            (&["2024-02-01 10:00:00.000000"], Err(Unfit::Spelling.into())),
            (&["2024-02-01 10:00:00.123456"], Ok("2024-02-01 10:00:00.123456")),
            (&["2024-02-01 10:00"], Ok("2024-02-01 10:00:00")),
            (&["1706781600"], Ok("1706781600")),
            (&["20241231"], Err(Unclear::NoDate)),
            (&["2024-31-12"], Err(Unclear::NoDate)),
            (&["0000-00-00"], Err(Unclear::NoDate)),
            (&["infinity"], Err(Unclear::NoDate)),
            (&["1.2.2024"], Ok("2024-02-01 00:00:00")),
            (&["2024/2/1 9:05"], Ok("2024-02-01 09:05:00")),
            (&["1/2/2024 12:05:07 AM", "1/13/2024"], Ok("2024-01-02 00:05:07")),
            (&["1/2/2024", "13/1/2024"], Ok("2024-02-01 00:00:00")),
            (&["1/2/2024", "1/1/2024"], Err(Unclear::Order)),
            (&["31.02.2024"], Err(Unclear::NoDate)),
            (&["13/1/24", "13/1/2024"], Err(Unclear::Century)),
            (&["45293"], Err(Unclear::NoDate)),
        ] {
            assert_eq!(
                first(Kind::Moment, cells),
                expected.map(|it| it.to_owned().into()),
                "{cells:?}"
            );
        }
        for (cell, expected) in [
            ("2024-02-01 10:00:00+05:30", "2024-02-01 04:30:00"),
            ("2024-02-01 10:00:00+01:00", "2024-02-01 10:00:00+01:00"),
        ] {
            assert_eq!(first(Kind::Text, &[cell]), Ok(expected.to_owned().into()));
        }
        assert_eq!(first(Kind::Day, &["1.2.2024 0:00"]), Ok("2024-02-01".to_owned().into()));
        assert_eq!(first(Kind::Day, &["1.2.2024 9:00"]), Err(Unfit::TimeOfDay.into()));
        assert_eq!(first(Kind::Text, &["13.1.24"]), Ok("13.1.24".to_owned().into()));
        assert_eq!(first(Kind::Text, &["13.1.2024"]), Err(Unclear::DateInText));
        assert_eq!(first(Kind::Text, &["13.1.2024", "soon"]), Ok("13.1.2024".to_owned().into()));
    }
}
