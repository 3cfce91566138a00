//! Stands between SQLite and its default VFS (<https://sqlite.org/vfs.html>).
//!
//! All `unsafe` code here relies on the contract of a VFS. SQLite gives `xOpen` `szOsFile` bytes, aligned
//! to 8. It calls the methods of a file only if `xOpen` has set them, one at a time, and none after
//! `xClose`. Buffers have the stated length, and names end with a zero.

use std::cell::RefCell;
use std::ffi::{CStr, OsStr, c_char, c_int, c_void};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::atomic::{AtomicPtr, Ordering};
use std::sync::{Arc, Once};
use std::{fs, ptr, slice};

use libsqlite3_sys::{
    self as ffi, SQLITE_CANTOPEN, SQLITE_CORRUPT, SQLITE_FULL, SQLITE_IOERR,
    SQLITE_IOERR_CORRUPTFS, SQLITE_IOERR_SHORT_READ, SQLITE_IOERR_WRITE, SQLITE_OK, sqlite3_file,
    sqlite3_io_methods, sqlite3_vfs,
};

use crate::page::{self, Damage, HEADER_BYTES, PAGE_BYTES};
use crate::pages::Pages;
use crate::savepoints::Head;
use crate::wal::{NOTE, WAL};

const NAME: &CStr = c"checked-pages";

/// The default VFS. SQLite never frees it.
static BELOW: AtomicPtr<sqlite3_vfs> = AtomicPtr::new(ptr::null_mut());

/// The file of the VFS below follows it in memory.
#[repr(C, align(8))]
struct Layer {
    base: sqlite3_file,
    role: Role,
}

enum Role {
    Unchecked,
    Database(Arc<Pages>),
    Wal(Arc<Pages>),
    /// SQLite only reads and writes such a file, and asks nothing about its size.
    Savepoints(RefCell<Head>),
}

/// Returns the name of the VFS that checks pages. It is not the default, so other users of SQLite in
/// this process are not affected.
pub fn vfs() -> &'static CStr {
    static REGISTERED: Once = Once::new();
    // SAFETY: both VFSs live as long as the process. The methods that we take over do not use the
    // fields that we change.
    REGISTERED.call_once(|| unsafe {
        let below = ffi::sqlite3_vfs_find(ptr::null());
        // Without a VFS, SQLite cannot start. Opening a file then fails.
        let (false, Ok(bytes)) = (below.is_null(), c_int::try_from(size_of::<Layer>())) else {
            return;
        };
        BELOW.store(below, Ordering::Release);
        let ours = sqlite3_vfs {
            szOsFile: (*below).szOsFile + bytes,
            pNext: ptr::null_mut(),
            zName: NAME.as_ptr(),
            xOpen: Some(open),
            xDelete: Some(delete),
            ..*below
        };
        ffi::sqlite3_vfs_register(Box::into_raw(Box::new(ours)), 0);
    });
    NAME
}

fn below(file: *mut sqlite3_file) -> *mut sqlite3_file {
    file.wrapping_byte_add(size_of::<Layer>())
}

/// # Safety
/// `file` is an open file of this VFS.
#[allow(clippy::cast_ptr_alignment, reason = "SQLite aligns it to 8")]
unsafe fn role<'a>(file: *mut sqlite3_file) -> &'a Role {
    // SAFETY: `open` has written a `Layer` there.
    unsafe { &(*file.cast::<Layer>()).role }
}

/// Calls a method of the file below, which must be open.
macro_rules! pass {
    ($file:expr, $method:ident($($argument:expr),*) or $missing:expr) => {
        match (*(*below($file)).pMethods).$method {
            Some(method) => method(below($file), $($argument),*),
            None => $missing,
        }
    };
    ($file:expr, $method:ident($($argument:expr),*)) => {
        pass!($file, $method($($argument),*) or SQLITE_IOERR)
    };
}

/// Defines a method that only calls the one below.
macro_rules! passed {
    ($method:ident($($argument:ident: $type:ty),*) $(-> $answer:ty)?, $missing:expr) => {{
        unsafe extern "C" fn method(file: *mut sqlite3_file, $($argument: $type),*) $(-> $answer)? {
            // SAFETY: the arguments are those of SQLite.
            unsafe { pass!(file, $method($($argument),*) or $missing) }
        }
        Some(method)
    }};
}

/// Version 2 has no memory mapping, by which SQLite would read past the checks.
static METHODS: sqlite3_io_methods = sqlite3_io_methods {
    iVersion: 2,
    xClose: Some(close),
    xRead: Some(read),
    xWrite: Some(write),
    xTruncate: Some(truncate),
    xSync: Some(sync),
    xDeviceCharacteristics: Some(characteristics),
    xFileSize: passed!(xFileSize(bytes: *mut i64) -> c_int, SQLITE_IOERR),
    xLock: passed!(xLock(level: c_int) -> c_int, SQLITE_IOERR),
    xUnlock: passed!(xUnlock(level: c_int) -> c_int, SQLITE_IOERR),
    xCheckReservedLock: passed!(xCheckReservedLock(out: *mut c_int) -> c_int, SQLITE_IOERR),
    xFileControl: passed!(xFileControl(code: c_int, it: *mut c_void) -> c_int, SQLITE_IOERR),
    xSectorSize: passed!(xSectorSize() -> c_int, 0),
    xShmMap: passed!(
        xShmMap(at: c_int, bytes: c_int, grows: c_int, out: *mut *mut c_void) -> c_int,
        SQLITE_IOERR
    ),
    xShmLock: passed!(xShmLock(first: c_int, count: c_int, how: c_int) -> c_int, SQLITE_IOERR),
    xShmBarrier: passed!(xShmBarrier(), ()),
    xShmUnmap: passed!(xShmUnmap(deletes: c_int) -> c_int, SQLITE_IOERR),
    xFetch: None,
    xUnfetch: None,
};

fn code_of(error: &io::Error) -> c_int {
    let is_full = matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
    if is_full { SQLITE_FULL } else { SQLITE_IOERR }
}

/// Returns the number of the page that begins at this offset.
fn number_at(offset: i64) -> Option<u32> {
    let offset = u64::try_from(offset).ok().filter(|it| it % PAGE_BYTES as u64 == 0)?;
    u32::try_from(offset / PAGE_BYTES as u64 + 1).ok()
}

#[allow(clippy::cast_ptr_alignment, reason = "SQLite aligns it to 8")]
unsafe extern "C" fn open(
    _: *mut sqlite3_vfs,
    name: *const c_char,
    file: *mut sqlite3_file,
    flags: c_int,
    out: *mut c_int,
) -> c_int {
    let vfs = BELOW.load(Ordering::Acquire);
    // SAFETY: `file` has room for both files. Ours gets its methods only when both are open.
    unsafe {
        ((*file).pMethods, (*below(file)).pMethods) = (ptr::null(), ptr::null());
        let code =
            (*vfs).xOpen.map_or(SQLITE_CANTOPEN, |it| it(vfs, name, below(file), flags, out));
        match if code == SQLITE_OK { choose_role(name, file, flags) } else { Err(code) } {
            Ok(role) => {
                let base = sqlite3_file { pMethods: &raw const METHODS };
                file.cast::<Layer>().write(Layer { base, role });
                SQLITE_OK
            }
            Err(code) if (*below(file)).pMethods.is_null() => code,
            Err(code) => {
                pass!(file, xClose());
                code
            }
        }
    }
}

/// # Safety
/// The arguments are those of `xOpen`, and the file below is open.
unsafe fn choose_role(
    name: *const c_char,
    file: *mut sqlite3_file,
    flags: c_int,
) -> Result<Role, c_int> {
    if flags & ffi::SQLITE_OPEN_WAL != 0 {
        // SAFETY: the database of a WAL is open, and has the same VFS.
        let database = unsafe { role(ffi::sqlite3_database_file_object(name)) };
        let Role::Database(pages) = database else { return Ok(Role::Unchecked) };
        let is_sound = pages.open_wal().map_err(|error| code_of(&error))?;
        return if is_sound { Ok(Role::Wal(Arc::clone(pages))) } else { Err(SQLITE_CORRUPT) };
    } else if flags & ffi::SQLITE_OPEN_SUBJOURNAL != 0 {
        return Ok(Role::Savepoints(RefCell::default()));
    } else if flags & ffi::SQLITE_OPEN_MAIN_DB == 0 || name.is_null() {
        return Ok(Role::Unchecked);
    }
    let mut header = [0; HEADER_BYTES];
    // SAFETY: the header has 100 bytes. The name of a database has the parameters of its URI.
    let (code, path, is_new) = unsafe {
        (
            pass!(file, xRead(header.as_mut_ptr().cast(), 100, 0)),
            Path::new(OsStr::from_bytes(CStr::from_ptr(name).to_bytes())),
            !ffi::sqlite3_uri_parameter(name, c"reserve".as_ptr()).is_null(),
        )
    };
    let has_checksums = match code {
        SQLITE_OK => !page::is_unchecked(&header),
        SQLITE_IOERR_SHORT_READ => is_new,
        SQLITE_IOERR_CORRUPTFS => return Err(SQLITE_CORRUPT),
        code => return Err(code),
    };
    if has_checksums || Pages::of(path).is_some() {
        Pages::open(path).map(Role::Database).map_err(|error| code_of(&error))
    } else {
        Ok(Role::Unchecked)
    }
}

/// SQLite deletes a WAL when the file has all its frames. The note must go first.
unsafe extern "C" fn delete(_: *mut sqlite3_vfs, name: *const c_char, syncs: c_int) -> c_int {
    // SAFETY: it is a name.
    let path = unsafe { CStr::from_ptr(name) }.to_bytes();
    if let Some(database) = path.strip_suffix(WAL.as_bytes())
        && let Err(error) =
            fs::remove_file(OsStr::from_bytes(&[database, NOTE.as_bytes()].concat()))
        && error.kind() != ErrorKind::NotFound
    {
        return code_of(&error);
    }
    let vfs = BELOW.load(Ordering::Acquire);
    // SAFETY: the arguments are those of SQLite.
    unsafe { (*vfs).xDelete.map_or(SQLITE_IOERR, |it| it(vfs, name, syncs)) }
}

#[allow(clippy::cast_ptr_alignment, reason = "SQLite aligns it to 8")]
unsafe extern "C" fn close(file: *mut sqlite3_file) -> c_int {
    // SAFETY: this is the last call, so nobody uses the `Layer` afterwards.
    let (code, layer) = unsafe { (pass!(file, xClose()), file.cast::<Layer>().read()) };
    if let Role::Wal(pages) = layer.role {
        pages.close_wal();
    }
    code
}

unsafe extern "C" fn read(
    file: *mut sqlite3_file,
    to: *mut c_void,
    bytes: c_int,
    at: i64,
) -> c_int {
    // SAFETY: the file is open.
    if let Role::Savepoints(head) = unsafe { role(file) } {
        // SAFETY: the buffer has this length, and gets a value first. The file below gets its rest.
        return unsafe {
            to.cast::<u8>().write_bytes(0, length(bytes));
            let buffer = slice::from_raw_parts_mut(to.cast::<u8>(), length(bytes));
            let done = head.borrow().read(at, buffer);
            rest(done, bytes, at)
                .map_or(SQLITE_OK, |(bytes, at)| pass!(file, xRead(to.byte_add(done), bytes, at)))
        };
    }
    // SAFETY: the arguments are those of SQLite.
    let (code, role) = unsafe { (pass!(file, xRead(to, bytes, at)), role(file)) };
    let (Role::Database(pages) | Role::Wal(pages)) = role else { return code };
    let outcome = match code {
        SQLITE_OK | SQLITE_IOERR_SHORT_READ => {
            // SAFETY: both codes mean that the whole buffer is filled.
            let bytes = unsafe { slice::from_raw_parts_mut(to.cast::<u8>(), length(bytes)) };
            let end = at.cast_unsigned() + bytes.len() as u64;
            match (role, number_at(at).zip(bytes.try_into().ok())) {
                (Role::Wal(_), _) => pages.wal().check(at.cast_unsigned(), bytes),
                (_, Some((number, page))) => pages.check(number, page),
                _ if end <= HEADER_BYTES as u64 => Ok(()),
                // The header names another size of the pages.
                _ => Err(Damage::Page(1)),
            }
        }
        SQLITE_IOERR_CORRUPTFS => Err(Damage::Unreadable("input/output error".to_owned())),
        _ => Ok(()),
    };
    if pages.passes(outcome) { code } else { SQLITE_CORRUPT }
}

fn length(bytes: c_int) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}

/// Returns the length and the offset of what is left of an access after `done` bytes.
fn rest(done: usize, bytes: c_int, at: i64) -> Option<(c_int, i64)> {
    let done = c_int::try_from(done).ok().filter(|done| *done < bytes)?;
    Some((bytes - done, at + i64::from(done)))
}

unsafe extern "C" fn write(
    file: *mut sqlite3_file,
    from: *const c_void,
    bytes: c_int,
    at: i64,
) -> c_int {
    // SAFETY: the arguments are those of SQLite.
    let (given, role) =
        unsafe { (slice::from_raw_parts(from.cast::<u8>(), length(bytes)), role(file)) };
    // SAFETY: each buffer that this gets is as long as the given one.
    let write = |buffer: &[u8]| unsafe { pass!(file, xWrite(buffer.as_ptr().cast(), bytes, at)) };
    match role {
        Role::Unchecked => write(given),
        Role::Savepoints(head) => {
            let done = head.borrow_mut().write(at, given);
            // SAFETY: this is the rest of the buffer.
            let write =
                |(bytes, at)| unsafe { pass!(file, xWrite(from.byte_add(done), bytes, at)) };
            rest(done, bytes, at).map_or(SQLITE_OK, write)
        }
        Role::Database(pages) => {
            let whole = number_at(at).zip(given.try_into().ok());
            let sealed = whole.and_then(|(number, page)| page::sealed(number, page));
            sealed.map_or(SQLITE_IOERR_WRITE, |page| pages.write_file(|| write(&page)))
        }
        Role::Wal(pages) => {
            if at == 0
                && let Err(error) = pages.release_wal()
            {
                return code_of(&error);
            }
            let mut wal = pages.wal();
            match write(given) {
                SQLITE_OK if !wal.written(at.cast_unsigned(), given) => SQLITE_IOERR_WRITE,
                code => code,
            }
        }
    }
}

unsafe extern "C" fn truncate(file: *mut sqlite3_file, bytes: i64) -> c_int {
    // SAFETY: the file is open.
    if let (Role::Wal(pages), 0) = (unsafe { role(file) }, bytes)
        && let Err(error) = pages.release_wal()
    {
        return code_of(&error);
    }
    // SAFETY: the arguments are those of SQLite.
    unsafe { pass!(file, xTruncate(bytes)) }
}

unsafe extern "C" fn sync(file: *mut sqlite3_file, flags: c_int) -> c_int {
    // SAFETY: the arguments are those of SQLite.
    let sync = || unsafe { pass!(file, xSync(flags)) };
    // SAFETY: the file is open.
    let Role::Wal(pages) = (unsafe { role(file) }) else { return sync() };
    let end = pages.wal().end;
    let code = sync();
    if code == SQLITE_OK {
        pages.note_synced(end);
    }
    code
}

/// Keeps SQLite from reading a part of a page, as it would for long values.
unsafe extern "C" fn characteristics(file: *mut sqlite3_file) -> c_int {
    // SAFETY: the file is open.
    let (all, role) = unsafe { (pass!(file, xDeviceCharacteristics() or 0), role(file)) };
    if matches!(role, Role::Unchecked) { all } else { all & !ffi::SQLITE_IOCAP_SUBPAGE_READ }
}
