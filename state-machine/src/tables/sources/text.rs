//! Reads a file of text as UTF-8, in whichever encoding it was saved.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use encoding_rs_io::DecodeReaderBytesBuilder;

use super::{SourceError, fault, unreadable};

const BUFFER_BYTES: usize = 64 << 10;
/// A row has 8 MiB, and escapes make its line longer.
pub(super) const MAX_LINE_BYTES: usize = 64 << 20;
pub(super) const TOO_LONG: &str = "this row is too long: a row has at most 8 MiB. Keep such values in files, or leave the table out with --without";
const GLANCE_BYTES: usize = 100;

/// A file that is valid in its encoding.
pub(super) struct Text {
    pub(super) path: PathBuf,
    /// How errors name it.
    pub(super) name: String,
    encoding: &'static Encoding,
    /// Whether it is read as Windows-1252 only because it is not UTF-8.
    pub(super) is_guessed: bool,
}

/// Reads a text line by line.
pub(super) struct Lines<'a> {
    source: &'a Text,
    reader: Box<dyn BufRead>,
    /// With its line break. Empty after the last line.
    pub(super) line: String,
    pub(super) number: u64,
}

impl Lines<'_> {
    /// Returns false after the last line.
    pub(super) fn advance(&mut self) -> Result<bool, SourceError> {
        if self.read(MAX_LINE_BYTES)? {
            Ok(!self.line.is_empty())
        } else {
            Err(self.fault(TOO_LONG))
        }
    }

    /// Like [`Self::advance`], but keeps only the beginning of the line.
    pub(super) fn glance(&mut self) -> Result<bool, SourceError> {
        if !self.read(GLANCE_BYTES)? {
            self.reader.skip_until(b'\n').map_err(unreadable(&self.source.path))?;
        }
        Ok(!self.line.is_empty())
    }

    /// Returns whether it has read the whole line.
    fn read(&mut self, limit_bytes: usize) -> Result<bool, SourceError> {
        let mut bytes = std::mem::take(&mut self.line).into_bytes();
        bytes.clear();
        let read = self.reader.by_ref().take(limit_bytes as u64).read_until(b'\n', &mut bytes);
        let read = read.map_err(unreadable(&self.source.path))?;
        let is_whole = read < limit_bytes || bytes.ends_with(b"\n");
        self.number += u64::from(read > 0);
        // The limit can divide a letter.
        self.line = String::from_utf8(bytes)
            .unwrap_or_else(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
        Ok(is_whole)
    }

    pub(super) fn fault(&self, what: impl std::fmt::Display) -> SourceError {
        fault(self.source.line(self.number), what)
    }
}

/// Where a file is not valid.
struct Invalid {
    line: u64,
    /// Whether valid characters beyond ASCII stand before it.
    follows_letters: bool,
}

impl Text {
    /// Finds the encoding, unless it has a `label`. A guess gets a note.
    pub(super) fn open(
        path: &Path,
        name: &str,
        label: Option<&str>,
        notes: &mut Vec<String>,
    ) -> Result<Self, SourceError> {
        let mut head = Vec::new();
        File::open(path)
            .and_then(|it| it.take(4).read_to_end(&mut head))
            .map_err(unreadable(path))?;
        let unknown = |it| {
            SourceError::Refused(format!(
                "{it} is no encoding. Examples are utf-8, windows-1250 and shift_jis"
            ))
        };
        let named = label
            .map(|it| Encoding::for_label_no_replacement(it.as_bytes()).ok_or_else(|| unknown(it)));
        let known =
            Encoding::for_bom(&head).map(|it| it.0).or(named.transpose()?).or(match head[..] {
                [1..=255, 0, ..] => Some(UTF_16LE),
                [0, 1..=255, ..] => Some(UTF_16BE),
                _ => None,
            });
        let mut text = Self {
            path: path.to_owned(),
            name: name.to_owned(),
            encoding: known.unwrap_or(UTF_8),
            is_guessed: false,
        };
        match text.first_invalid()? {
            None => {}
            Some(Invalid { line, follows_letters: false }) if known.is_none() => {
                notes.push(format!(
                    "{name} is not UTF-8 (line {line}), so it is read as Windows-1252. For another encoding, add --encoding NAME"
                ));
                (text.encoding, text.is_guessed) = (WINDOWS_1252, true);
            }
            Some(Invalid { line, .. }) => {
                let what = format!(
                    "this is not valid {}. The file may be cut, or have another encoding: add --encoding NAME",
                    text.encoding.name()
                );
                return Err(fault(format!("{name}, line {line}"), what));
            }
        }
        Ok(text)
    }

    fn first_invalid(&self) -> Result<Option<Invalid>, SourceError> {
        let failed = unreadable(&self.path);
        let mut file =
            BufReader::with_capacity(BUFFER_BYTES, File::open(&self.path).map_err(&failed)?);
        let (mut decoder, mut text) =
            (self.encoding.new_decoder(), String::with_capacity(4 * BUFFER_BYTES));
        let mut found = Invalid { line: 1, follows_letters: false };
        loop {
            let bytes = file.fill_buf().map_err(&failed)?;
            let is_end = bytes.is_empty();
            text.clear();
            let (outcome, read) =
                decoder.decode_to_string_without_replacement(bytes, &mut text, is_end);
            found.line += text.matches('\n').count() as u64;
            found.follows_letters |= !text.is_ascii();
            if matches!(outcome, DecoderResult::Malformed(..)) {
                return Ok(Some(found));
            } else if is_end {
                return Ok(None);
            }
            file.consume(read);
        }
    }

    /// Returns the text from its beginning, without a byte order mark.
    pub(super) fn read(&self) -> Result<impl BufRead + use<>, SourceError> {
        let file = File::open(&self.path).map_err(unreadable(&self.path))?;
        let mut decoder = DecodeReaderBytesBuilder::new();
        decoder.encoding(Some(self.encoding)).strip_bom(true);
        Ok(BufReader::with_capacity(BUFFER_BYTES, decoder.build(file)))
    }

    pub(super) fn lines(&self) -> Result<Lines<'_>, SourceError> {
        Ok(Lines { source: self, reader: Box::new(self.read()?), line: String::new(), number: 0 })
    }

    pub(super) fn line(&self, number: u64) -> String {
        format!("{}, line {number}", self.name)
    }
}
