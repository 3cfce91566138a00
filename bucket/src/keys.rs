//! The file with the keys of an archive. Its first key encrypts, and all of them decrypt.
//!
//! A line is `outrigger-archive-key-ID-KEY`, in hexadecimal. The id follows from the key, so it also finds a typo. The line `none`
//! stands for files that are not encrypted.

use std::fs;
use std::path::{Path, PathBuf};

use protocol::hex::to_hex;
use ring::digest::{SHA256, digest};
use ring::rand::{SystemRandom, generate};

use crate::error::Error;

const START: &str = "outrigger-archive-key-";
const NONE: &str = "none";

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Key(pub(crate) [u8; 32]);

/// The keys of a file. `None` among them stands for plain files.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Keys(pub(crate) Vec<Option<Key>>);

/// The files with the secrets. They are read at each use, so they can change while an archive is written.
#[derive(Clone, Debug, Default)]
pub struct Secrets {
    /// The keys, or `none`.
    pub key_file: Option<PathBuf>,
    /// In the format of AWS. Without it, the usual variables and files count.
    pub credentials: Option<PathBuf>,
}

impl Secrets {
    /// # Errors
    /// The file is unusable.
    pub fn keys(&self) -> Result<Keys, Error> {
        Keys::read(self.key_file.as_deref())
    }
}

pub(crate) fn random() -> Result<[u8; 32], Error> {
    let bytes = generate(&SystemRandom::new())
        .map_err(|_none| std::io::Error::other("the system gives no random numbers"))?;
    Ok(bytes.expose())
}

impl Key {
    pub(crate) fn id(&self) -> [u8; 8] {
        let hash = digest(&SHA256, &[START.as_bytes(), &self.0].concat());
        std::array::from_fn(|at| hash.as_ref()[at])
    }

    fn line(&self) -> String {
        format!("{START}{}-{}", to_hex(&self.id()), to_hex(&self.0))
    }

    fn parse(line: &str) -> Option<Self> {
        let digits = line.rsplit('-').next()?;
        let bytes = (0..32).map(|at| u8::from_str_radix(digits.get(2 * at..2 * at + 2)?, 16).ok());
        let key = Self(bytes.collect::<Option<Vec<_>>>()?.try_into().ok()?);
        key.line().eq_ignore_ascii_case(line).then_some(key)
    }
}

impl Keys {
    /// Whether a line of this file is a key.
    pub fn are_in(content: &[u8]) -> bool {
        let text = String::from_utf8_lossy(content);
        text.trim_start_matches('\u{feff}').lines().any(|line| Key::parse(line.trim()).is_some())
    }

    /// Returns the line of a new key.
    ///
    /// # Errors
    /// The system gives no random numbers.
    pub fn new_line() -> Result<String, Error> {
        Ok(Key(random()?).line())
    }

    /// Without a file, there is no key.
    ///
    /// # Errors
    /// The file cannot be read, or has another line.
    pub fn read(file: Option<&Path>) -> Result<Self, Error> {
        match file {
            None => Ok(Self::default()),
            Some(file) if file.as_os_str() == NONE => Ok(Self(vec![None])),
            Some(file) => Self::parse(
                file,
                &fs::read(file).map_err(|error| Error::File(file.to_owned(), error))?,
            ),
        }
    }

    pub(crate) fn parse(file: &Path, bytes: &[u8]) -> Result<Self, Error> {
        let text = String::from_utf8_lossy(bytes);
        let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim));
        let keys =
            lines.filter(|(_, it)| !it.is_empty() && !it.starts_with('#')).map(|(number, line)| {
                let plain = line.eq_ignore_ascii_case(NONE).then_some(None);
                plain
                    .or_else(|| Key::parse(line).map(Some))
                    .ok_or_else(|| Error::BadKey(file.to_owned(), number))
            });
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        if keys.is_empty() { Err(Error::EmptyKeys(file.to_owned())) } else { Ok(Self(keys)) }
    }

    /// # Errors
    /// Nobody has said how files are written.
    pub fn check(&self) -> Result<(), Error> {
        self.0.first().map(drop).ok_or(Error::NoKey)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_may_have_any_line_end_but_no_typo() {
        let line = Keys::new_line().unwrap();
        let read = |text: String| {
            Keys::parse("f".as_ref(), text.as_bytes())
                .map(|it| it.0.len())
                .map_err(|it| it.to_string())
        };
        assert_eq!(read(format!("\u{feff}# new\r\n {} \r\n\r\nnone", line.to_uppercase())), Ok(2));
        let typo = format!("{}{}", &line[..line.len() - 1], u8::from(line.ends_with('0')));
        for bad in [typo, line[..60].to_owned(), format!("{line}0")] {
            assert!(
                read(format!("\n{bad}")).unwrap_err().starts_with("line 2 of f is no whole key")
            );
        }
    }
}
