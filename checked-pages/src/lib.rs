//! Checksums for the pages of SQLite, which has none and believes what a disk returns.
//!
//! A connection that is opened with [`vfs()`] checks each page that it reads. A bad one is the error
//! `SQLITE_CORRUPT`, and [`Pages::damage`] says where it is.
//!
//! ```text
//!  a page in the file:  │ 4084 bytes of SQLite │ number (4) │ XXH3 of all that (8) │
//! ```
//!
//! The last 12 bytes are *reserved* by the header of the file, so any SQLite can read it. A file
//! without reserved bytes passes unchecked; `VACUUM INTO` a [`new_file`] converts it.
//!
//! | module | content |
//! |---|---|
//! | `page` | the checksum of a page |
//! | `wal` | the checksums of the WAL, and the note of how much of it the file depends on |
//! | `pages` | what all connections to one file share; reads that look for damage |
//! | `savepoints` | keeps most journals of savepoints off the disk |
//! | `vfs` | the calls of SQLite. It has the only `unsafe` code of Outrigger |
//!
//! Only one process may write to a file. What another SQLite writes counts as damage. A page that has
//! missed a write as a whole still has a valid checksum, and temporary files have none.

mod page;
mod pages;
mod savepoints;
#[allow(
    unsafe_code,
    reason = "SQLite takes a layer over its files only as pointers to C functions"
)]
mod vfs;
mod wal;

use std::path::Path;

use percent_encoding::{NON_ALPHANUMERIC, percent_encode};

pub use self::page::{Damage, PAGE_BYTES, check_page};
pub use self::pages::{BASE, Pages};
pub use self::vfs::vfs;

/// What SQLite and this layer add to the name of a file, for the files beside it.
pub const COMPANIONS: [&str; 3] = [wal::NOTE, wal::WAL, "-shm"];

/// Returns the URI of a file for SQLite, to which a query can be added.
pub fn uri(path: &Path) -> String {
    format!("file:{}", percent_encode(path.as_os_str().as_encoded_bytes(), NON_ALPHANUMERIC))
}

/// Returns the URI under which an empty or missing file gets checksums. Only `VACUUM INTO` and the
/// backup of a file with checksums can fill it.
pub fn new_file(path: &Path) -> String {
    format!("{}?vfs={}&reserve={}", uri(path), vfs().to_string_lossy(), page::RESERVED_BYTES)
}
