//! CSV as spreadsheets save it. The names of the table's columns tell the separator, and which line is the header.
//!
//! A file is read twice. The first pass counts the rows, and [learns](super::cells) how its numbers and dates are written.

use std::io::BufRead;

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};
use protocol::internal::without_guard;
use protocol::tables::edits::Part;
use rusqlite::Connection;
use rusqlite::types::ValueRef;

use super::cells::Reading;
use super::choices::{Apostrophes, Choices, is_same_name};
use super::targets::{Kind, Target};
use super::text::Text;
use super::{Slicer, SourceError, bad_value, fault, unreadable};
use crate::tables::import::shape::Shape;
use crate::tables::sql::MAX_VALUE_BYTES;

const SEPARATORS: [u8; 4] = *b",;\t|";
/// The header is among the first so many rows.
const TITLE_ROWS: usize = 50;
/// A blob has two digits for each byte.
const MAX_RECORD_BYTES: usize = 3 * MAX_VALUE_BYTES;
const EMPTY_LINE: &str = "in a file with one column, PostgreSQL writes an empty line for NULL. Write \"\" into the line if it is a row, or else delete it";
const TWO_CURRENCIES: &str = "Only the numbers would be stored, so a sum would mix two currencies. If another column has the currency, add --mixed-currencies";
/// Nothing in a file tells for certain who has written it.
const WHOSE_APOSTROPHE: &str = "a cell begins with an apostrophe as in '=1+1, which `outrigger sql` adds for spreadsheets. If `outrigger sql` has written the file, add --apostrophes remove. If the apostrophe belongs to the text, add --apostrophes keep";

/// One row of a file.
#[derive(Default)]
struct Record {
    text: String,
    /// The end of each cell in the text, and whether the cell was in quotes.
    cells: Vec<(usize, bool)>,
    line: u64,
    /// Whether a cell goes on after its closing quote. The library would drop the quotes, and keep the rest.
    has_stray_quote: bool,
}

impl Record {
    /// Spreadsheets save such rows. A single `""` is the only way to write a row of one empty cell.
    fn is_blank(&self) -> bool {
        self.text.trim().is_empty() && self.cells != [(0, true)]
    }

    fn cells(&self) -> impl Iterator<Item = (&str, bool)> {
        let mut start = 0;
        self.cells.iter().map(move |(end, is_quoted)| {
            (&self.text[std::mem::replace(&mut start, *end)..*end], *is_quoted)
        })
    }

    fn is_all_quoted(&self) -> bool {
        self.cells.iter().all(|it| it.1)
    }
}

/// The library's reader of whole records tells neither which cells were in quotes, nor that the last quote is missing.
struct Records<'a, R> {
    source: &'a Text,
    text: R,
    reader: Reader,
    separator: Separator,
    line: u64,
    /// The last byte that was read.
    last: u8,
}

/// What stands between two cells.
#[derive(Clone, Copy)]
struct Separator {
    byte: u8,
    /// Whether spaces follow it, as in a file that was typed.
    is_padded: bool,
}

fn records(source: &Text, separator: Separator) -> Result<Records<'_, impl BufRead>, SourceError> {
    let reader = ReaderBuilder::new().delimiter(separator.byte).build();
    Ok(Records { source, text: source.read()?, reader, separator, line: 1, last: b'\n' })
}

impl<R: BufRead> Records<'_, R> {
    /// Reads the next row that has a cell with more than white space.
    fn next(&mut self, record: &mut Record) -> Result<bool, SourceError> {
        while self.read(record)? {
            if !record.is_blank() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn read(&mut self, record: &mut Record) -> Result<bool, SourceError> {
        let (mut text, mut piece) = (std::mem::take(&mut record.text).into_bytes(), [0; 1024]);
        text.clear();
        record.cells.clear();
        record.has_stray_quote = false;
        // Of the present cell: its first byte, and the number of its quotes.
        let (mut first, mut quotes) = (None, 0_usize);
        loop {
            let input = self.text.fill_buf().map_err(unreadable(&self.source.path))?;
            if self.separator.is_padded
                && first.is_none()
                && !record.cells.is_empty()
                && input.starts_with(b" ")
            {
                self.text.consume(1);
                continue;
            }
            let (outcome, read, written) = self.reader.read_field(input, &mut piece);
            for &byte in &input[..read] {
                if first.is_none() && (!record.cells.is_empty() || !b"\r\n".contains(&byte)) {
                    first = Some(byte);
                    record.line = if record.cells.is_empty() { self.line } else { record.line };
                }
                record.has_stray_quote |= first == Some(b'"')
                    && quotes % 2 == 0
                    && byte != self.separator.byte
                    && (!b"\" \r\n".contains(&byte)
                        || quotes > 0 && byte == b'"' && self.last == b' ');
                quotes += usize::from(byte == b'"');
                self.line += u64::from(byte == b'\r' || byte == b'\n' && self.last != b'\r');
                self.last = byte;
            }
            self.text.consume(read);
            text.extend_from_slice(&piece[..written]);
            let is_quoted = first == Some(b'"');
            let what = match outcome {
                ReadFieldResult::End => return Ok(false),
                _ if text.len() + record.cells.len() > MAX_RECORD_BYTES => {
                    "this row is too long: a row has at most 8 MiB. A quote may be missing"
                }
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => continue,
                ReadFieldResult::Field { .. } if is_quoted && quotes % 2 == 1 => {
                    "a quote is not closed, so the file may be cut. Within a cell, write a quote twice"
                }
                ReadFieldResult::Field { record_end } => {
                    record.cells.push((text.len(), is_quoted));
                    (first, quotes) = (None, 0);
                    if !record_end {
                        continue;
                    }
                    match String::from_utf8(text) {
                        Ok(text) => {
                            record.text = text;
                            return Ok(true);
                        }
                        Err(_) => "this is no text",
                    }
                }
            };
            return Err(fault(self.source.line(record.line), what));
        }
    }
}

/// What becomes of the cells under one name of the header.
enum Use {
    Column {
        name: String,
        reading: Reading,
        is_required: bool,
        is_key: bool,
    },
    LeftOut,
    /// The header has no name there, so the cells must be empty.
    Unnamed,
}

pub(super) struct Csv {
    text: Text,
    separator: Separator,
    /// The rows up to the header.
    head_rows: usize,
    is_all_quoted: bool,
    uses: Vec<Use>,
    null: Option<String>,
    apostrophes: Option<Apostrophes>,
    pub(super) part: Part,
    pub(super) rows: u64,
}

/// Returns the separator, the number of rows up to the header, and the header.
fn find_header(text: &Text, table: &Shape) -> Result<(Separator, usize, Record), SourceError> {
    let (names, mut best) = (table.column_names(), None);
    for separator in SEPARATORS.map(|byte| Separator { byte, is_padded: false }) {
        let mut records = records(text, separator)?;
        for rows in 1..=TITLE_ROWS {
            let mut record = Record::default();
            // With a wrong separator, the quotes make no sense.
            if !records.next(&mut record).unwrap_or(false) {
                break;
            }
            let known = names
                .iter()
                .filter(|name| record.cells().any(|it| is_same_name(it.0, name)))
                .count();
            if known > best.as_ref().map_or(0, |it: &(usize, _)| it.0) {
                best = Some((known, (separator, rows, record)));
            }
        }
    }
    let what = || {
        format!(
            "no line names a column of {}. The file needs a header such as: {}",
            table.name,
            names.join(",")
        )
    };
    let (mut separator, rows, mut header) =
        best.map(|it| it.1).ok_or_else(|| fault(&text.name, what()))?;
    separator.is_padded =
        header.cells().skip(1).all(|(cell, is_quoted)| cell.starts_with(' ') && !is_quoted);
    let mut records = records(text, separator)?;
    (0..rows).try_for_each(|_| records.next(&mut header).map(drop))?;
    Ok((separator, rows, header))
}

impl Csv {
    pub(super) fn open(
        text: Text,
        (schema, table): (&Connection, &Shape),
        choices: &Choices,
        notes: &mut Vec<String>,
    ) -> Result<Self, SourceError> {
        let (separator, head_rows, header) = find_header(&text, table)?;
        let (mut uses, mut columns) = (Vec::new(), Vec::new());
        for (cell, _) in header.cells() {
            let cell = without_guard(cell.trim());
            let refuse = |what: String| fault(text.line(header.line), what);
            uses.push(if cell.is_empty() {
                Use::Unnamed
            } else if let Some(column) =
                choices.column(table, cell).map_err(|it| refuse(it.to_string()))?
            {
                if columns.contains(&column.name) {
                    return Err(refuse(format!(
                        "the header names the column {} twice",
                        column.name
                    )));
                }
                columns.push(column.name.clone());
                let target = Target::of((schema, table), column, choices.times)?;
                let mut reading = Reading::new(target, choices.times.is_some());
                (reading.order, reading.first_year) = (choices.dates, choices.years_from);
                Use::Column {
                    name: column.name.clone(),
                    reading,
                    is_required: column.is_required,
                    is_key: table.key.contains(&column.name),
                }
            } else {
                Use::LeftOut
            });
        }
        if head_rows > 1 {
            notes.push(format!(
                "{} has its header in line {}. The lines above it are left out",
                text.name, header.line
            ));
        }
        let part = Part {
            table: table.name.clone(),
            columns,
            origin: format!("{}, line", text.name),
            ..Part::default()
        };
        let (is_all_quoted, null) = (header.is_all_quoted(), choices.null.clone());
        let apostrophes = choices.apostrophes;
        let mut csv = Self {
            text,
            separator,
            head_rows,
            is_all_quoted,
            uses,
            null,
            apostrophes,
            part,
            rows: 0,
        };
        csv.learn(choices, notes).map(|()| csv)
    }

    /// Whether a row without any text is a row of the table. That needs a file as databases write it, with commas and
    /// without the CR of spreadsheets, and a table that can have such a row.
    fn is_row(&self, blank: &Record, last_byte: u8) -> bool {
        let can_be = |(it, (cell, is_quoted)): (&Use, (&str, bool))| match it {
            Use::Column { reading, is_required, is_key, .. } => {
                let is_text = matches!(reading.target.kind, Kind::Text | Kind::Any);
                is_text && (is_quoted || !cell.is_empty())
                    || cell.is_empty() && !is_required && !is_key
            }
            Use::LeftOut => true,
            Use::Unnamed => false,
        };
        (self.separator.byte, last_byte, self.head_rows) == (b',', b'\n', 1)
            && !self.is_all_quoted
            && blank.cells.len() == self.uses.len()
            && self.uses.iter().zip(blank.cells()).all(can_be)
    }

    /// Calls `each` for the rows below the header. Returns whether the file ends with a line break.
    fn read(
        &self,
        mut each: impl FnMut(&Record) -> Result<(), SourceError>,
    ) -> Result<bool, SourceError> {
        let (mut records, mut record) = (records(&self.text, self.separator)?, Record::default());
        (0..self.head_rows).try_for_each(|_| records.next(&mut record).map(drop))?;
        let named =
            self.uses.iter().rposition(|it| !matches!(it, Use::Unnamed)).map_or(0, |at| at + 1);
        let empty = Record { cells: vec![(0, false)], ..Record::default() };
        loop {
            let (due, last_byte) = (records.line, records.last);
            let has_record = records.read(&mut record)?;
            // The library skips empty lines.
            let reached = if has_record { record.line } else { records.line };
            if reached > due && self.is_row(&empty, last_byte) {
                return Err(fault(self.text.line(due), EMPTY_LINE));
            } else if !has_record {
                break;
            }
            if record.is_blank() && !self.is_row(&record, records.last) {
                continue;
            }
            let is_unnamed = |at| matches!(self.uses.get(at), None | Some(Use::Unnamed));
            let what = if record.has_stray_quote {
                "a cell goes on after its closing quote. Put the whole cell in quotes, and write each quote within it twice, without a backslash".to_owned()
            } else if record.cells.len() < named {
                format!(
                    "the row has {} of {named} cells. The file may be cut, or this line is no row",
                    record.cells.len()
                )
            } else if let Some(at) = record
                .cells()
                .enumerate()
                .position(|(at, it)| is_unnamed(at) && !it.0.trim().is_empty())
            {
                format!(
                    "the header has no name for cell {}. A cell that contains the separator needs quotes",
                    at + 1
                )
            } else {
                each(&record)?;
                continue;
            };
            return Err(fault(self.text.line(record.line), what));
        }
        Ok(b"\r\n".contains(&records.last))
    }

    fn learn(&mut self, choices: &Choices, notes: &mut Vec<String>) -> Result<(), SourceError> {
        let of =
            |it: &Use| if let Use::Column { reading, .. } = it { Some(*reading) } else { None };
        let (mut readings, mut rows): (Vec<_>, _) = (self.uses.iter().map(of).collect(), 0);
        let mut first_blank = None;
        let mut currencies = vec![None::<String>; readings.len()];
        let is_ended = self.read(|record| {
            let columns = readings.iter_mut().zip(&mut currencies);
            for ((reading, first_currency), (cell, _)) in columns.zip(record.cells()) {
                if let Some(reading) = reading
                    .as_mut()
                    .filter(|_| !cell.trim().is_empty() && self.null.as_deref() != Some(cell))
                {
                    reading.learn(without_guard(cell));
                    if let Some(currency) = reading.currency_of(without_guard(cell))
                        && let first = first_currency.get_or_insert_with(|| currency.to_owned())
                        && first != currency
                        && !choices.mixed_currencies
                    {
                        let what =
                            format!("{cell:?} stands below amounts in {first}. {TWO_CURRENCIES}");
                        return Err(fault(self.text.line(record.line), what));
                    }
                    if self.apostrophes.is_none()
                        && reading.takes_apostrophes()
                        && without_guard(cell) != cell
                    {
                        return Err(fault(self.text.line(record.line), WHOSE_APOSTROPHE));
                    }
                }
            }
            first_blank = first_blank.or(record.is_blank().then_some(record.line));
            rows += 1;
            Ok(())
        })?;
        if !is_ended {
            notes.push(format!(
                "{} does not end with a line break. If it was cut, its last cell is incomplete",
                self.text.name
            ));
        }
        notes.extend(first_blank.map(|line| {
            format!("{}: a line of empty cells is imported as a row. Delete such lines if they are no rows", self.text.line(line))
        }));
        let separator = readings.iter().flatten().find_map(|it| it.separator);
        let order = readings.iter().flatten().find_map(|it| it.order);
        for (it, learnt) in self.uses.iter_mut().zip(readings) {
            if let (Use::Column { reading, .. }, Some(learnt)) = (it, learnt) {
                *reading = learnt;
                // Each currency can bring the marks of its own country.
                let proven = learnt.separator.or(separator).filter(|_| !choices.mixed_currencies);
                reading.separator = choices.decimal.or(proven);
                let is_date = matches!(learnt.target.kind, Kind::Day | Kind::Moment);
                reading.order = learnt.order.or(order.filter(|_| is_date));
                notes.extend(reading.note_on_times());
            }
        }
        self.rows = rows;
        Ok(())
    }

    pub(super) fn send(&self, slicer: &mut Slicer<'_, '_>) -> Result<(), SourceError> {
        let each = |record: &Record| {
            // Where all cells have quotes, they say nothing about NULL.
            let quotes_tell =
                !(self.is_all_quoted && record.is_all_quoted()) && record.cells.len() > 1;
            slicer.begin_row(record.line);
            for (it, (cell, is_quoted)) in self.uses.iter().zip(record.cells()) {
                let Use::Column { name, reading, is_required, .. } = it else { continue };
                let is_text = matches!(reading.target.kind, Kind::Text | Kind::Hex | Kind::Any);
                if self.null.as_deref() == Some(cell) {
                    slicer.add(ValueRef::Null);
                } else if cell.trim().is_empty() {
                    let keeps = !cell.is_empty()
                        || *is_required
                        || self.null.is_some()
                        || is_quoted && quotes_tell;
                    slicer.add(if is_text && keeps { cell.into() } else { ValueRef::Null });
                } else {
                    let is_kept =
                        self.apostrophes == Some(Apostrophes::Keep) && reading.takes_apostrophes();
                    let cell = if is_kept { cell } else { without_guard(cell) };
                    let unclear = |why| bad_value(&self.text.line(record.line), cell, name, &why);
                    slicer.add(
                        reading.read(cell, self.separator.byte == b',').map_err(unclear)?.value(),
                    );
                }
            }
            slicer.end_row(|| self.text.line(record.line))
        };
        self.read(each).and_then(|_| slicer.end_part())
    }
}
