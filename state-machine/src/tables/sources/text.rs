//! Reads a file of text as UTF-8.
//!
//! No code page is guessed, because each file is valid in nearly all of them: the wrong one would store other letters.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use encoding_rs_io::DecodeReaderBytesBuilder;

use super::{SourceError, fault, unreadable};

const BUFFER_BYTES: usize = 64 << 10;
/// A row has 8 MiB, and escapes make its line longer.
pub(super) const MAX_LINE_BYTES: usize = 64 << 20;
pub(super) const TOO_LONG: &str = "this row is too long: a row has at most 8 MiB. Keep such values in files, or leave the table out with --without";
const GLANCE_BYTES: usize = 100;
/// `pg_dump` names its encoding within so many bytes.
const HEAD_BYTES: u64 = 4096;

/// A file that is valid in its encoding.
pub(super) struct Text {
    pub(super) path: PathBuf,
    /// How errors name it.
    pub(super) name: String,
    encoding: &'static Encoding,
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

/// Returns the encoding in `SET client_encoding`, for which PostgreSQL has names of its own.
fn encoding_of_dump(head: &[u8]) -> Option<&'static Encoding> {
    let head = String::from_utf8_lossy(head);
    let (_, rest) = head.strip_prefix("--")?.split_once("\nSET client_encoding = '")?;
    let label = match rest.split_once('\'')?.0 {
        "WIN866" => "ibm866".to_owned(),
        "LATIN7" => "iso-8859-13".to_owned(),
        "LATIN8" => "iso-8859-14".to_owned(),
        "LATIN9" => "iso-8859-15".to_owned(),
        "LATIN10" => "iso-8859-16".to_owned(),
        "UHC" => "euc-kr".to_owned(),
        "EUC_CN" => "gbk".to_owned(),
        name => name.replace("WIN", "windows-").replace("KOI8", "koi8-").replace('_', "-"),
    };
    Encoding::for_label_no_replacement(label.as_bytes())
}

impl Text {
    /// The encoding is that of a byte order mark, or else the one with this `label`, or else the one that a dump names, or else UTF-8 or UTF-16.
    pub(super) fn open(path: &Path, name: &str, label: Option<&str>) -> Result<Self, SourceError> {
        let mut head = Vec::new();
        File::open(path)
            .and_then(|it| it.take(HEAD_BYTES).read_to_end(&mut head))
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
        let mut text =
            Self { path: path.to_owned(), name: name.to_owned(), encoding: known.unwrap_or(UTF_8) };
        if let Some(of_dump) = encoding_of_dump(&head).filter(|it| known.is_none() && *it != UTF_8)
        {
            text.take_encoding_of_dump(of_dump)?;
        }

        let Some(line) = text.first_invalid_line()? else { return Ok(text) };
        let what = format!(
            "this is not valid {}. The file may be cut, or have another encoding: name that, as in --encoding windows-1252",
            text.encoding.name()
        );
        Err(fault(text.line(line), what))
    }

    /// An editor may have saved the dump as UTF-8, and has then left the line that names the old encoding.
    fn take_encoding_of_dump(&mut self, named: &'static Encoding) -> Result<(), SourceError> {
        let is_utf_8 = self.first_invalid_line()?.is_none();
        let mut bytes = self.read()?.bytes().map_while(Result::ok);
        if is_utf_8 && bytes.any(|byte| !byte.is_ascii()) {
            let what = format!(
                "it names the encoding {0}, but looks like UTF-8. Add --encoding utf-8 or --encoding {0}",
                named.name()
            );
            return Err(fault(&self.name, what));
        }
        self.encoding = named;
        Ok(())
    }

    /// The reader of [`Self::read`] would replace invalid bytes without a word.
    fn first_invalid_line(&self) -> Result<Option<u64>, SourceError> {
        let failed = unreadable(&self.path);
        let mut file =
            BufReader::with_capacity(BUFFER_BYTES, File::open(&self.path).map_err(&failed)?);
        let (mut decoder, mut text) =
            (self.encoding.new_decoder(), String::with_capacity(4 * BUFFER_BYTES));
        let mut line = 1;
        loop {
            let bytes = file.fill_buf().map_err(&failed)?;
            let is_end = bytes.is_empty();
            text.clear();
            let (outcome, read) =
                decoder.decode_to_string_without_replacement(bytes, &mut text, is_end);
            line += text.matches('\n').count() as u64;
            if matches!(outcome, DecoderResult::Malformed(..)) {
                return Ok(Some(line));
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

#[cfg(test)]
mod tests {
    use super::*;

    fn last_line(encoding: &str, last: &[u8]) -> Result<String, SourceError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        let head =
            format!("--\r\n-- PostgreSQL database dump\r\nSET client_encoding = '{encoding}';\n");
        std::fs::write(&file, [head.as_bytes(), last].concat()).unwrap();
        let text = Text::open(file.path(), "menu.sql", None)?;
        Ok(text.read().unwrap().lines().last().unwrap().unwrap())
    }

    #[test]
    fn dump_is_read_in_the_encoding_that_it_names_unless_an_editor_has_changed_that() {
        for (encoding, bytes, expected) in [
            ("WIN1252", &b"caf\xe9"[..], "café"),
            ("LATIN9", b"5 \xa4", "5 €"),
            ("LATIN2", b"z\xb3", "zł"),
            ("KOI8R", b"\xc4\xc1", "да"),
            ("SJIS", b"\x89\x7e", "円"),
            ("WIN1252", b"tea", "tea"),
            ("SQL_ASCII", "café".as_bytes(), "café"),
        ] {
            assert_eq!(last_line(encoding, bytes).unwrap(), expected, "{encoding}");
        }
        let error = last_line("WIN1252", "café".as_bytes()).unwrap_err().to_string();
        assert!(error.contains("--encoding utf-8 or --encoding windows-1252"), "{error}");
    }
}
