//! The tables of a trial lie over a [base](checked_pages::BASE), which is the snapshot that it has loaded. The file of the tables
//! takes disk space only for the pages that change. So both versions of a dry run need one copy of the data, and not two.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use checked_pages::{BASE, PAGE_BYTES, check_page};

use crate::tables::sql::disk::file_of;

/// Gives a trial the base of another trial of its node. Both are named by their directories. Returns the snapshot that the
/// first must then load. It has no pages.
///
/// # Errors
/// The other trial has no base: it has loaded a snapshot of the first format.
pub fn share_base(trial: &Path, other: &Path) -> io::Result<&'static [u8]> {
    let [to, from] = [trial, other].map(|it| file_of(it).with_file_name(BASE));
    fs::hard_link(from, to).map(|()| super::KIND)
}

/// Returns the first page of a file with checksums.
fn first_page(path: &Path) -> Option<[u8; PAGE_BYTES]> {
    let mut page = [0; PAGE_BYTES];
    File::open(path).ok()?.read_exact_at(&mut page, 0).ok()?;
    check_page(1, &page).ok().map(|()| page)
}

/// Makes a received file the base, and puts a file of holes in its place. An empty one stands for the base that is there.
pub(super) fn lay_under(received: &Path) -> io::Result<()> {
    let (base, is_shared) = (received.with_file_name(BASE), received.metadata()?.len() == 0);
    let Some(first) = first_page(if is_shared { &base } else { received }) else { return Ok(()) };
    if !is_shared {
        fs::rename(received, &base)?;
    }
    let file = File::create(received)?;
    file.set_len(base.metadata()?.len())?;
    // SQLite reads parts of this page, too.
    file.write_all_at(&first, 0)
}
