//! Recognises a saved state that was copied as if it were text, is compressed, or comes from etcd.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use crate::snapshots::storage::SnapshotError;

/// Bytes to look at, at each end of the file.
const SAMPLE_BYTES: u64 = 64 * 1024;

/// Adds the probable cause to an error about a damaged file.
pub(crate) fn explain(mut error: SnapshotError) -> SnapshotError {
    let SnapshotError::Damaged(damage) = &mut error else { return error };
    if is_compressed(&damage.file) {
        "the file is compressed. Unpack it first".clone_into(&mut damage.what);
    } else if is_from_etcd(&damage.file) {
        "the file is a database of etcd, which cannot be loaded. Start etcd with it, and run \
         `outrigger import-etcd URL FILE`"
            .clone_into(&mut damage.what);
    } else if let Ok(Some(sign)) = sign(&damage.file) {
        damage.what = format!(
            "{}. {sign}, so it was probably copied in text mode: by FTP, git, an editor, ssh -t, \
             docker -t, or > in PowerShell. Copy the original in binary mode, for example with scp",
            damage.what
        );
    }
    error
}

/// Knows gzip, zstd, xz, bzip2 and zip.
fn is_compressed(path: &Path) -> bool {
    let signatures: [&[u8]; 5] =
        [b"\x1f\x8b\x08", b"\x28\xb5\x2f\xfd", b"\xfd7zX", b"BZh", b"PK\x03\x04"];
    let mut head = [0; 4];
    File::open(path).and_then(|mut file| file.read_exact(&mut head)).is_ok()
        && signatures.iter().any(|signature| head.starts_with(signature))
}

/// Looks for the signature of bbolt, after the header of the first page.
fn is_from_etcd(path: &Path) -> bool {
    let mut head = [0; 20];
    File::open(path).and_then(|mut file| file.read_exact(&mut head)).is_ok()
        && head.ends_with(&0xED0C_DAED_u32.to_le_bytes())
}

fn sign(path: &Path) -> io::Result<Option<&'static str>> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let sample = |from| {
        let mut bytes = Vec::new();
        (&file).seek(SeekFrom::Start(from))?;
        (&file).take(SAMPLE_BYTES).read_to_end(&mut bytes).map(|_| bytes)
    };
    let (head, tail) = (sample(0)?, sample(length.saturating_sub(SAMPLE_BYTES))?);
    let count = |part: &[u8]| head.windows(part.len()).filter(|bytes| *bytes == part).count();
    Ok(if count(b"O\0U\0T\0R\0") > 0 {
        Some("The file is UTF-16")
    } else if count(b"OUTRRAFT") == 0 {
        None
    } else if let Some(written) =
        written_length(&tail).filter(|at| at.abs_diff(length) < length / 8)
    {
        (written != length).then_some("The file has its end, but not its original length")
    } else if count(b"\n") > 1 && count(b"\n") == count(b"\r\n") {
        Some("All line ends in the file are CRLF")
    } else if head.len() > 100 && str::from_utf8(&head).is_ok() {
        Some("The file was converted to UTF-8")
    } else {
        None
    })
}

/// Returns the length of the file according to its end frame. A line end can follow the frame.
fn written_length(tail: &[u8]) -> Option<u64> {
    const END_BYTES: usize = 29;
    let mut frames = tail.windows(END_BYTES).rev().take(8);
    let end = frames.find(|frame| matches!(frame, [20, 0, 0, 0, _, _, _, _, 4, ..]))?;
    u64::from_le_bytes(*end[17..].first_chunk()?).checked_add(END_BYTES as u64)
}
