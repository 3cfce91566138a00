//! Changes the clock of a single node. Its processes load a library that reads the clock offset
//! from a file.
//!
//! Only the wall clock jumps. The monotonic clock does not, as on a real system.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::process::Pid;

use super::tools::run_words;

const NAME: &str = "libfaketimeMT.so.1";
/// Directories to search, including their direct subdirectories.
const PLACES: [&str; 4] = ["/usr/lib", "/usr/lib64", "/usr/local/lib", "/lib"];
/// Size of a jump. Longer than the lifetime of any session.
const JUMP_SECONDS: i64 = 5400;
/// Minimum difference between a log timestamp and the real time that counts as a jump.
const MIN_JUMP_SECONDS: u64 = 3600;
const DAY_SECONDS: u64 = 24 * 3600;

/// Maximum wait for a log line that shows the jump. On SIGHUP, a process logs that it has reloaded
/// its log filter.
pub(super) const EVIDENCE_LIMIT: Duration = Duration::from_secs(5);
/// Interval between two checks for this line.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the path of the library, if it is installed.
pub(super) fn library() -> Option<PathBuf> {
    let places = PLACES.iter().flat_map(|place| {
        let deeper = fs::read_dir(place).into_iter().flatten().flatten().map(|entry| entry.path());
        std::iter::once(PathBuf::from(place)).chain(deeper)
    });
    places.map(|place| place.join("faketime").join(NAME)).find(|path| path.is_file())
}

/// Returns the environment that makes a process use the clock offset in `file`.
pub(super) fn environment(library: &Path, file: &Path) -> Vec<(&'static str, String)> {
    vec![
        ("LD_PRELOAD", library.display().to_string()),
        ("FAKETIME_TIMESTAMP_FILE", file.display().to_string()),
        ("FAKETIME_NO_CACHE", "1".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ("NO_FAKE_STAT", "1".to_owned()),
    ]
}

/// Resets the clock to the real time.
pub(super) fn reset(file: &Path) -> anyhow::Result<()> {
    replace(file, "+0\n")
}

/// Moves the clock far ahead or far back.
pub(super) fn jump(file: &Path, ahead: bool) -> anyhow::Result<()> {
    let seconds = if ahead { JUMP_SECONDS } else { -JUMP_SECONDS };
    replace(file, &format!("{seconds:+}\n"))
}

/// Replaces the file atomically. The library terminates a process that finds the file empty.
fn replace(file: &Path, text: &str) -> anyhow::Result<()> {
    let next = file.with_extension("next");
    fs::write(&next, text)?;
    Ok(fs::rename(next, file)?)
}

/// Returns why clock jumps are not possible here. Writes to `file`. A library for another platform
/// may have no effect, or crash the process.
pub(super) async fn obstacle(file: &Path) -> Option<String> {
    let Some(library) = library() else {
        return Some(format!("needs {NAME} (Debian: libfaketime)"));
    };
    try_out(&library, file).await.err().map(|why| format!("{why:#}"))
}

async fn try_out(library: &Path, file: &Path) -> anyhow::Result<()> {
    let environment = environment(library, file);
    let settings: Vec<_> =
        environment.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let mut words = vec!["env"];
    words.extend(settings.iter().map(String::as_str));
    words.extend(["date", "+%s"]);
    let mut output = [0; 2];
    for (ahead, time) in [false, true].into_iter().zip(&mut output) {
        jump(file, ahead)?;
        *time = run_words(&words).await?.trim().parse()?;
    }
    let [behind, ahead]: [i64; 2] = output;
    anyhow::ensure!(
        ahead - behind >= 2 * JUMP_SECONDS,
        "{} does not change the clock",
        library.display()
    );
    reset(file)
}

/// Whether the process has loaded the library.
pub(super) fn is_in(pid: Pid) -> bool {
    let maps = fs::read_to_string(format!("/proc/{}/maps", pid.as_raw_nonzero()));
    maps.is_ok_and(|maps| maps.contains(NAME))
}

/// Whether the timestamp of a log line is far from the real time.
pub(super) fn is_far_off(line: &str, now: SystemTime) -> bool {
    let now_seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() % DAY_SECONDS;
    written_at_seconds(line).is_some_and(|written_seconds| {
        let apart_seconds = written_seconds.abs_diff(now_seconds);
        apart_seconds.min(DAY_SECONDS - apart_seconds) > MIN_JUMP_SECONDS
    })
}

/// Returns the time of a log line in seconds since midnight. Format: "2026-03-01T10:00:00.123456Z
/// INFO …".
fn written_at_seconds(line: &str) -> Option<u64> {
    let (_date, time) = line.split_whitespace().next()?.strip_suffix('Z')?.split_once('T')?;
    let (time, _fraction) = time.split_once('.')?;
    let numbers: Option<Vec<u64>> = time.split(':').map(|number| number.parse().ok()).collect();
    match numbers?.as_slice() {
        &[hours @ ..24, minutes @ ..60, seconds] => Some(hours * 3600 + minutes * 60 + seconds),
        _ => None,
    }
}

/// Deletes the two small files that the library creates for each process.
pub(super) fn delete_files(pid: Pid) {
    for name in ["faketime_shm", "sem.faketime_sem"] {
        let _none = fs::remove_file(format!("/dev/shm/{name}_{}", pid.as_raw_nonzero()));
    }
}

/// Does the same for ended processes of a container. `pid` is the host process id of its first
/// process.
pub(super) fn delete_container_files(pid: &str) {
    let root = Path::new("/proc").join(pid).join("root");
    for file in fs::read_dir(root.join("dev/shm")).into_iter().flatten().flatten() {
        let name = file.file_name();
        let name = name.to_string_lossy();
        let owner = name.rsplit_once('_').map_or_default(|(_, owner)| owner);
        let is_of_a_clock = name.contains("faketime_") && owner.parse::<u32>().is_ok();
        if is_of_a_clock && !root.join("proc").join(owner).exists() {
            let _gone = fs::remove_file(file.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_off_at(line: &str, hours: u64, minutes: u64) -> bool {
        let now_seconds = 20_000 * DAY_SECONDS + hours * 3600 + minutes * 60;
        is_far_off(line, UNIX_EPOCH + Duration::from_secs(now_seconds))
    }

    #[test]
    fn clock_jump_is_detected_in_log_timestamp() {
        let line = "2026-03-01T11:30:00.123456Z  INFO raft: SIGHUP: log filter set";
        assert!(is_off_at(line, 10, 0), "ahead");
        assert!(is_off_at(line, 13, 0), "behind");
        assert!(!is_off_at(line, 11, 31));
        assert!(!is_off_at(line, 10, 40));
    }

    #[test]
    fn midnight_does_not_count_as_clock_jump() {
        let line = "2026-03-01T23:59:59.999999Z  INFO raft: role changed";
        assert!(!is_off_at(line, 0, 1));
        assert!(is_off_at(line, 1, 30), "behind");
    }

    #[test]
    fn lines_without_timestamp_show_no_clock_jump() {
        for line in [
            "",
            "no time",
            "2026-03-01T11:30:00+0000 raft: started, pid 12",
            "2026-03-01T11:30Z",
            "2026-03-01T99:30:00.5Z  INFO raft: role changed",
        ] {
            assert!(!is_off_at(line, 10, 0), "{line}");
        }
    }
}
