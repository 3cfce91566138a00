//! Reads the files that people write: settings, keys, certificates, lists of addresses.
//!
//! Editors and shells save the same text in different ways. After this module, a text is UTF-8
//! without a byte order mark, and its lines end with `\n`. Line numbers stay the same. No error
//! contains text of the file, because it can be a secret.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};

const BOM: &[u8] = "\u{feff}".as_bytes();

/// Reads a file of at most `max_bytes`. A line that begins with `#` can have any encoding.
///
/// # Errors
/// As [`read_bytes`]. [`ErrorKind::InvalidData`] names a line that is not text.
pub fn read(path: &Path, max_bytes: u64) -> io::Result<String> {
    to_text(&read_bytes(path, max_bytes)?)
}

/// Like [`read`], for a file whose lines can contain any bytes.
///
/// # Errors
/// The error of the system, [`ErrorKind::FileTooLarge`], or [`ErrorKind::InvalidData`] for damaged
/// UTF-16. The caller adds the path.
pub fn read_bytes(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(max_bytes.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max_bytes {
        let reason = format!("it is longer than {max_bytes} bytes");
        return Err(io::Error::new(ErrorKind::FileTooLarge, reason));
    }
    normalize(bytes)
}

/// Replaces a file, so that readers see the old or the new text. It is not synced.
///
/// # Errors
/// The error of the system. The old file stays.
pub fn replace(path: &Path, text: &str) -> io::Result<()> {
    let new = path.with_added_extension("new");
    fs::write(&new, text).and_then(|()| fs::rename(new, path))
}

/// Returns the lines of a list with their numbers, from 1. Omits comments after `#`, spaces at both
/// ends, and empty lines.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let contents = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
    (1..).zip(contents).filter(|(_, content)| !content.is_empty())
}

fn normalize(bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    let bytes = match Encoding::for_bom(&bytes) {
        Some((encoding, mark)) if encoding != UTF_8 => {
            let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes[mark..]);
            text.ok_or_else(|| wrong_encoding("only a part of it is UTF-16"))?
                .into_owned()
                .into_bytes()
        }
        _ => bytes,
    };
    let is_zero_from = |first| bytes.iter().skip(first).step_by(2).all(|byte| *byte == 0);
    if bytes.len().is_multiple_of(2) && bytes.len() > 2 && (is_zero_from(0) || is_zero_from(1)) {
        return Err(wrong_encoding("it is UTF-32, or UTF-16 without a byte order mark"));
    }
    let line_end = if bytes.contains(&b'\n') { b'\n' } else { b'\r' };
    let lines = bytes.split(|byte| *byte == line_end).map(|mut line| {
        // Files that were joined with `cat` have marks in the middle.
        while let Some(rest) = line.strip_prefix(BOM).or(line.strip_suffix(b"\r")) {
            line = rest;
        }
        line
    });
    Ok(lines.collect::<Vec<_>>().join(&b'\n'))
}

fn to_text(bytes: &[u8]) -> io::Result<String> {
    for (number, line) in (1_usize..).zip(bytes.split(|byte| *byte == b'\n')) {
        let is_comment = line.trim_ascii_start().starts_with(b"#");
        if line.contains(&0) || !is_comment && str::from_utf8(line).is_err() {
            return Err(wrong_encoding(&format!("line {number} is not UTF-8 text")));
        }
    }
    Ok(String::from_utf8_lossy(bytes).into_owned())
}

fn wrong_encoding(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("{what}; save the file as UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved(bytes: &[u8]) -> io::Result<String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, bytes).unwrap();
        read(file.path(), 40)
    }

    #[test]
    fn text_is_the_same_however_it_was_saved() {
        let windows = "\u{feff}é\r\n\r\nb\r\n";
        let little: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<_> = windows.encode_utf16().flat_map(u16::to_be_bytes).collect();
        let texts = [windows, "é\n\nb\n", "é\r\rb\r", "é\r\r\n\n\u{feff}b\r\n"].map(str::as_bytes);
        for bytes in texts.into_iter().chain([&little[..], &big[..]]) {
            assert_eq!(saved(bytes).unwrap(), "é\n\nb\n", "{bytes:?}");
        }
    }

    #[test]
    fn list_has_no_comments_and_no_empty_lines() {
        let text = saved(b"# Z\xfcrich\n\n a # first\n\t\nb").unwrap();
        assert_eq!(lines(&text).collect::<Vec<_>>(), [(3, "a"), (5, "b")]);
    }

    #[test]
    fn unknown_encoding_is_not_guessed() {
        for (bytes, reason) in [
            (&b"a\nZ\xfcrich"[..], "line 2 is not UTF-8 text; save the file as UTF-8"),
            (b"a\nb\0\r\0\n\0", "line 2 is not UTF-8 text; save the file as UTF-8"),
            (b"\xff\xfea\0b", "only a part of it is UTF-16; save the file as UTF-8"),
            (
                b"5\0\n\0",
                "it is UTF-32, or UTF-16 without a byte order mark; save the file as UTF-8",
            ),
            (&[b'a'; 41], "it is longer than 40 bytes"),
        ] {
            assert_eq!(saved(bytes).unwrap_err().to_string(), reason);
        }
    }
}
