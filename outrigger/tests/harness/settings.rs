//! Settings of nodes, as lines of their configuration file.

/// Small files and short waiting times. With the slower ticks, an idle node needs half of the CPU.
pub(crate) const SMALL: &str = "segment_mib = 16
    promote_after_ms = 0
    compare_interval_ms = 600000
    tick_ms = 30
    heartbeat_ms = 150
    election_timeout_min_ms = 600
    election_timeout_max_ms = 1050
    probe_interval_ms = 400
    probe_timeout_ms = 190
    rejoin_interval_ms = 1000";
/// No election just because the machine is busy.
pub(crate) const PATIENT: &str = "election_timeout_min_ms = 3000\nelection_timeout_max_ms = 4000";
/// Snapshots only on request.
const ON_REQUEST: &str = "snapshot_floor_mib = 65536";
/// No log entries are kept before a snapshot.
pub(crate) const NO_TAIL: &str = "keep_trailing_mib = 0\nlog_cache_mib = 8";

/// The settings of most tests.
pub(crate) const QUICK: &[&str] = &[SMALL];
/// For tests that rely on who leads.
pub(crate) const STEADY: &[&str] = &[SMALL, PATIENT];
/// SIGTERM makes a node leave the cluster.
pub(crate) const LEAVERS: &[&str] = &[SMALL, "leave_on_terminate = true"];
/// Unreachable voters are replaced soon.
pub(crate) const IMPATIENT: &[&str] = &[SMALL, "dead_after_ms = 1000"];
/// Stopped voters are not replaced.
pub(crate) const LOYAL: &[&str] = &[SMALL, "dead_after_ms = 600000"];
/// A snapshot for each MiB of log.
pub(crate) const SNAPPY: &[&str] =
    &[SMALL, NO_TAIL, "snapshot_floor_mib = 1", "snapshot_ratio_percent = 50"];
pub(crate) const LONG_TAIL: &[&str] = &[SMALL, ON_REQUEST];
pub(crate) const ORDERED_SNAPSHOTS: &[&str] = &[SMALL, ON_REQUEST, NO_TAIL];
pub(crate) const SLOW_SNAPSHOTS: &[&str] =
    &[SMALL, PATIENT, ON_REQUEST, NO_TAIL, "snapshot_rate_mib = 4"];
/// Slow enough to interrupt every transfer in the middle.
pub(crate) const CRAWLING: &[&str] = &[SMALL, ON_REQUEST, NO_TAIL, "snapshot_rate_mib = 1"];
/// The state machine is a shell script that counts commands. The command `crash` ends it.
pub(crate) const FRAGILE: &[&str] = &[
    SMALL,
    concat!("program = ['sh', '", env!("CARGO_MANIFEST_DIR"), "/tests/harness/fragile.sh']"),
];
