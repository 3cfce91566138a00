//! Reads certificates and keys from files in PEM format.

use std::io;
use std::path::Path;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::hex::to_hex;
use crate::text_file;

const MAX_FILE_BYTES: u64 = 1 << 20;

/// Returns at least one section. The parser's errors are not shown: they can contain the key.
///
/// # Errors
/// The file cannot be read, or has no such section.
pub fn sections<T: PemObject>(file: &Path, what: &str) -> io::Result<Vec<T>> {
    let text = text_file::read_bytes(file, MAX_FILE_BYTES)?;
    // The parser would skip an indented section without an error.
    let lines: Vec<_> = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).collect();
    let found: Result<Vec<T>, _> = T::pem_slice_iter(&lines.join(&b'\n')).collect();
    let found = found.ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| io::Error::other(format!("it must be a complete {what}, in PEM format")))
}

/// Returns the certificates in a file, in hexadecimal.
///
/// # Errors
/// As for [`sections`].
pub fn certificates(file: &Path) -> io::Result<Vec<String>> {
    Ok(sections::<CertificateDer<'_>>(file, "certificate")?.iter().map(|it| to_hex(it)).collect())
}
