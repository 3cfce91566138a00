//! Bytes from arguments and from standard input.

use std::ffi::{OsStr, OsString};
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;

use bytes::Bytes;
use protocol::hex::from_hex;

use super::error::CliError;
use crate::MAX_COMMAND_BYTES;

pub(super) fn bytes_of(word: OsString) -> Bytes {
    word.into_vec().into()
}

pub(super) fn key_of(word: OsString, is_hex: bool) -> Result<Bytes, &'static str> {
    let key = if is_hex { word.to_str().and_then(from_hex) } else { Some(bytes_of(word)) };
    key.ok_or("with --key-hex, write two hexadecimal digits for each byte of a key")
}

pub(super) fn joined(words: &[OsString]) -> Bytes {
    bytes_of(words.join(OsStr::new(" ")))
}

/// Returns the text of a command or a query. A single dash stands for standard input.
pub(super) fn text_of(words: &[OsString], is_escaped: bool) -> Result<Bytes, CliError> {
    if words != ["-"] || is_escaped {
        return Ok(joined(words));
    }
    let text = Some(read_input(MAX_COMMAND_BYTES)?).filter(|text| !text.is_empty());
    text.ok_or(CliError::usage("standard input is empty. To send a dash, write -- before it"))
}

pub(super) fn read_input(limit: usize) -> Result<Bytes, CliError> {
    let mut value = Vec::new();
    let read = io::stdin().lock().take(limit as u64 + 1).read_to_end(&mut value);
    read.map_err(|error| CliError::Usage(format!("cannot read standard input: {error}")))?;
    if value.len() > limit { Err(CliError::LongInput { limit }) } else { Ok(value.into()) }
}
