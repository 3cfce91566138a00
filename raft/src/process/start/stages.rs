//! Builds the two stages from the settings, and from what the node has stored.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::consensus::{self, Index, Raft, Restored};
use crate::control::LoggedLevel;
use crate::in_ticks;
use crate::membership::autopilot::{self, Autopilot, Policy};
use crate::membership::node::Node;
use crate::membership::start_over;
use crate::membership::starts::Starts;
use crate::peer::leaving::LEAVE_REQUEST_INTERVAL;
use crate::pipeline::digest_commits::{self, DigestCommits, Passed};
use crate::pipeline::digest_entries::DigestEntries;
use crate::process::drain::ARCHIVER_VARIABLE;
use crate::process::replay::scratch_time_ms;
use crate::process::tasks::in_ms;
use crate::session::SessionTable;
use crate::settings::Config;

/// What the files of the node remember.
pub(super) struct Memory {
    pub(super) restored: Restored,
    /// That of the newest snapshot.
    pub(super) session_table: Option<SessionTable>,
    pub(super) starts: Starts,
    pub(super) passed: Option<Passed>,
    /// Whether the state may have wrong results.
    pub(super) is_doubted: bool,
    pub(super) holds_level: Arc<AtomicBool>,
    pub(super) logged_level: LoggedLevel,
    /// Whether the node first applies the entries that `--load` has copied.
    pub(super) is_loading: bool,
}

/// Returns the first stage, which contains the second.
pub(super) fn build(
    config: &Config,
    node: &Node,
    memory: Memory,
    etcd_url: Option<String>,
) -> DigestEntries {
    let Memory {
        restored,
        session_table,
        starts,
        passed,
        is_doubted,
        holds_level,
        logged_level,
        is_loading,
    } = memory;
    let ticks = |time| in_ticks(time, config.tick);
    let log_time_ms = session_table.as_ref().map_or(0, SessionTable::time_ms);

    // The session table has seen the entries up to its own.
    let first_new = match &session_table {
        Some(table) => table.last_index().next(),
        None => first_index(&restored),
    };
    let commits = DigestCommits::new(first_new, session_table)
        .with_doubt(is_doubted)
        .with_passed(passed)
        .with_loading(is_loading, scratch_time_ms())
        .with_machine_timeout(ticks(digest_commits::MACHINE_TIMEOUT))
        .with_compare_interval(config.compare_interval.map(ticks));

    entries_stage(config, node, restored, commits)
        .with_archiver(std::env::var_os(ARCHIVER_VARIABLE).is_some())
        .with_level_hold(holds_level)
        .with_logged_level(logged_level)
        .awaiting_machine()
        .with_memory(starts, start_over::differences(&config.data_dir))
        .with_ports(in_ms(config.request_timeout), etcd_url)
        .after_time(log_time_ms)
}

/// Returns the first index in the log.
fn first_index(restored: &Restored) -> Index {
    restored.base.as_ref().map_or(Index(1), |base| base.last.index.next())
}

fn entries_stage(
    config: &Config,
    node: &Node,
    restored: Restored,
    commits: DigestCommits,
) -> DigestEntries {
    let tail = restored.tail.clone();
    let raft = Raft::new(
        consensus::Config {
            heartbeat_ticks: config.heartbeat_ticks,
            election_ticks_min: config.election_ticks_min,
            election_ticks_max: config.election_ticks_max,
            log_cache_bytes: config.log_cache_bytes,
            ..consensus::Config::new(node.id, rand::random())
        },
        restored,
    );
    let ticks = |time| in_ticks(time, config.tick);
    let policy = Policy {
        target_voters: config.target_voters,
        max_learners: config.max_learners,
        min_voters: config.min_voters,
        promote_after_ticks: ticks(config.promote_after),
        dead_after_ticks: ticks(config.dead_after),
        leave_request_ticks: ticks(LEAVE_REQUEST_INTERVAL * autopilot::MISSED_LEAVE_REQUESTS),
        settle_ticks: ticks(autopilot::LEAVE_SETTLE),
        silent_ticks: config.election_ticks_min,
    };
    DigestEntries::new(raft, &tail, commits, Autopilot::new(policy))
        .with_tick_ms(in_ms(config.tick))
}
