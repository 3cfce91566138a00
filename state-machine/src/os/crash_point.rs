//! Crash points: places where a test can abort its own process, to check what stays on disk.

/// Environment variable with the name of the active crash point.
#[cfg(test)]
pub(crate) const CRASH_POINT: &str = "STATE_MACHINE_CRASH_POINT";

/// Aborts the process if this crash point is active.
#[cfg(test)]
pub(crate) fn crash_point(name: &str) {
    if std::env::var_os(CRASH_POINT).is_some_and(|wanted| wanted == name) {
        std::process::abort();
    }
}

/// Does nothing outside of tests.
#[cfg(not(test))]
pub(crate) fn crash_point(_name: &str) {}
