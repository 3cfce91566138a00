//! Finds the file of a program, and says why the system cannot run it.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use rustix::io::Errno;

/// The kernel reads this much of a script.
const FIRST_BYTES: u64 = 256;
const NOT_PERMITTED: &str = "its file system is mounted with noexec, or this user may not run it. \
    A node runs the kept versions of a program from its data directory, so allow programs there; \
    in a unit of systemd, with ExecPaths=";

/// Returns the file of a program. A name without a `/` is searched for in `PATH`.
pub fn find(program: &Path) -> Option<PathBuf> {
    if program.to_string_lossy().contains('/') {
        return program.is_file().then(|| program.to_owned());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut files = std::env::split_paths(&path).map(|directory| directory.join(program));
    files.find(|file| is_executable(file))
}

/// Returns why an existing program cannot run, and what to do. The system's own errors mislead:
/// "No such file or directory" can mean the interpreter.
pub fn fault(program: &Path) -> Option<String> {
    let file = find(program)?;
    if !is_executable(&file) {
        return Some(format!("it is not executable. Run: chmod +x {}", file.display()));
    }
    if access(&file, Access::EXEC_OK) == Err(Errno::ACCESS) {
        return Some(NOT_PERMITTED.to_owned());
    }
    let mut start = Vec::new();
    File::open(file).ok()?.take(FIRST_BYTES).read_to_end(&mut start).ok()?;
    fault_of_script(&start)
}

fn is_executable(file: &Path) -> bool {
    file.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

fn fault_of_script(start: &[u8]) -> Option<String> {
    if matches!(start, [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        return Some("it begins with a byte order mark. Save it as UTF-8 without BOM".to_owned());
    }
    let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    if !start.is_empty() && !start.starts_with(b"#!") && start.iter().all(is_text) {
        return Some("it has no #! line. Add one, such as #!/bin/sh".to_owned());
    }
    let line = start.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?;
    let mut words = str::from_utf8(line).ok()?.split([' ', '\t']).filter(|word| !word.is_empty());
    let interpreter = words.next()?;
    // Some interpreters accept CRLF after an option.
    let name = words.next().filter(|_| interpreter.ends_with("/env")).unwrap_or(interpreter);
    if name.contains('\r') {
        return Some("its #! line ends with CRLF. Save it with Unix line ends (LF)".to_owned());
    }
    let missing = || format!("its #! line names {interpreter:?}, which does not exist");
    (!Path::new(interpreter).exists()).then(missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_scripts_that_cannot_run_have_a_fault() {
        for (start, expected) in [
            (&b"#!/bin/sh\r\n"[..], "CRLF"),
            (b"#! /usr/bin/env python3\r\n", "CRLF"),
            (b"\xef\xbb\xbf#!/bin/sh\n", "byte order mark"),
            (b"\xff\xfe#\0!\0", "byte order mark"),
            (b"python3 app.py\n", "no #! line"),
            (b"#!/no/python -u\n", "names \"/no/python\""),
        ] {
            assert!(fault_of_script(start).unwrap().contains(expected), "{start:?}");
        }
        for start in [&b"#!/bin/sh\necho\r\n"[..], b"#!/bin/sh -w\r\n", b"\x7fELF", b""] {
            assert_eq!(fault_of_script(start), None);
        }
    }
}
