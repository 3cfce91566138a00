//! Metrics for Prometheus: the state of the pipeline stages, and the counters of the process.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::fs;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{
    DescriptorEncoder, EncodeGaugeValue, EncodeLabelSet, EncodeMetric, NoLabelSet, text,
};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use protocol::client::archive::ArchiveNote;
use protocol::client::backups::Backups;
use protocol::machine::versions::Stage;
use protocol::tables::functions::{
    BOUNDS_US, Counts, Function, Functions, Kind, Queue, Replacements,
};
use protocol::task::spawn_blocking;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::api::Api;
use super::problem::Problem;
use super::resources::{Resources, resident_bytes};
use super::status::{core_status, readiness};
use crate::api::operator::{Readiness, lacks_backup, own_functions};
use crate::consensus::{RoleName, Status};
use crate::membership::expiries::Report;
use crate::observe::counters::Metrics;
use crate::observe::reports::Reports;
use crate::peer::gossip_link::GossipView;
use crate::pipeline::digest_commits::CommitsStatus;
use crate::snapshots::storage::StoredSnapshot;

const TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// With a disk that hangs, the other metrics are needed most.
const DISK_WAIT: Duration = Duration::from_secs(1);
const ROLES: [&str; 6] = ["follower", "pre-candidate", "candidate", "leader", "learner", "refused"];
const STATES: [&str; 4] = ["alive", "suspect", "dead", "left"];

pub(super) async fn metrics(api: Api) -> Result<Response, Problem> {
    let functions = timeout(DISK_WAIT, own_functions(&api.server, true));
    let (resources, functions) = tokio::join!(timeout(DISK_WAIT, resources(&api)), functions);
    let scrape = Scrape {
        resources: resources.ok().flatten().unwrap_or_default(),
        functions: functions.ok().flatten().unwrap_or_default(),
        cluster: api.shared().node.cluster(),
        status: core_status(&api).await?,
        readiness: readiness(&api).await?,
        commits: api.shared().commits.borrow().clone(),
        gossip_view: api.shared().gossip_view.borrow().clone(),
        metrics: Arc::clone(&api.shared().metrics),
        reports: Arc::clone(&api.shared().reports),
        expiries: api.shared().node.gate.expiries.report(),
        name: api.shared().node.name.clone(),
        boot: api.shared().node.boot,
        fsync: api.shared().fsync,
        lacks_backup: lacks_backup(api.shared()),
        quota_bytes: api.shared().quota_bytes,
        snapshot: api.shared().receiver.local_snapshots().store().newest(),
    };
    let mut registry = Registry::default();
    registry.register_collector(Box::new(scrape));
    let mut page = String::new();
    text::encode(&mut page, &registry).expect("writing to a String cannot fail");
    Ok(([(CONTENT_TYPE, TYPE)], page).into_response())
}

async fn resources(api: &Api) -> Option<Resources> {
    /// A disk that hangs holds up only one thread.
    static TURN: Semaphore = Semaphore::const_new(1);
    let (turn, directory) = (TURN.acquire().await, api.shared().node.directory.clone());
    let measure = move || {
        let _turn = turn;
        Resources::measure(&directory)
    };
    spawn_blocking(measure).await.ok()
}

/// All values, read at the same time.
#[derive(Debug)]
struct Scrape {
    resources: Resources,
    functions: Functions,
    cluster: Option<u128>,
    status: Status,
    readiness: Readiness,
    commits: CommitsStatus,
    gossip_view: GossipView,
    metrics: Arc<Metrics>,
    reports: Arc<Reports>,
    expiries: Arc<Report>,
    name: String,
    boot: u64,
    fsync: bool,
    lacks_backup: bool,
    quota_bytes: Option<u64>,
    snapshot: Option<StoredSnapshot>,
}

impl Collector for Scrape {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = Page(encoder);
        self.encode_node(&mut page)?;
        self.encode_health(&mut page)?;
        self.encode_level(&mut page)?;
        self.encode_deployment(&mut page)?;
        self.encode_effects(&mut page)?;
        self.encode_functions(&mut page)?;
        self.encode_limits_of_program(&mut page)?;
        self.encode_raft(&mut page)?;
        self.encode_requests(&mut page)?;
        self.encode_log(&mut page)?;
        self.encode_snapshots(&mut page)?;
        self.encode_connections(&mut page)?;
        self.encode_resources(&mut page)?;
        self.encode_store(&mut page)?;
        self.encode_backups(&mut page)?;
        self.encode_failures(&mut page)?;
        self.encode_credentials(&mut page)?;
        encode_process(&mut page)
    }
}

/// A line for each metric, in the order of the page.
#[rustfmt::skip]
impl Scrape {
    fn encode_node(&self, page: &mut Page<'_>) -> fmt::Result {
        let labels = [
            ("node", self.status.id.to_string()),
            ("name", self.name.clone()),
            ("version", protocol::release::NUMBER.to_owned()),
            ("commit", protocol::release::commit().unwrap_or_default().to_owned()),
            ("cluster", self.cluster.map_or_default(|id| format!("{id:032x}"))),
        ];
        let running = self.readiness.condition.program.running;
        page.labelled("outrigger_node_info", "Identity of this node", [(labels, 1_u64)])?;
        page.flags("outrigger_program_info", "1 for the version of the program that this node runs", "version", running)?;
        page.flag("outrigger_fsync", "0: acknowledged writes can be lost in a power failure", self.fsync)
    }

    fn encode_health(&self, page: &mut Page<'_>) -> fmt::Result {
        let Readiness { condition, health, .. } = &self.readiness;
        #[allow(clippy::cast_precision_loss, reason = "exact up to 285,000 years")]
        let offsets = condition.clocks.iter().map(|(node, name, offset_ms)| {
            ([("node", node.to_string()), ("name", name.clone())], *offset_ms as f64 / 1_000.0)
        });
        page.flag("outrigger_ready", "1 if writes through this node work", health.failure.is_none())?;
        page.count("outrigger_voters_working", "Voters that can store new entries", health.working_voters)?;
        page.flags("outrigger_voter_missing", "1 for a voter that cannot store new entries", "name", &health.missing_voters)?;
        page.flag("outrigger_clocks_agree", "1 if a majority of the voters' clocks agrees", condition.clocks_agree)?;
        page.labelled("outrigger_clock_offset_seconds", "How far the clock of a node is ahead of the cluster's time", offsets)
    }

    fn encode_level(&self, page: &mut Page<'_>) -> fmt::Result {
        let condition = &self.readiness.condition;
        let (known, late) = (condition.level.known.unwrap_or_default(), condition.not_upgraded().map(|(name, _)| name));
        page.count("outrigger_level", "Level of the cluster", condition.level.cluster.into())?;
        page.count("outrigger_level_known", "Highest level that this node knows", known.into())?;
        page.flag("outrigger_upgrade_needed", "1 if this node is too old to apply the log", condition.halt.is_some())?;
        page.flags("outrigger_level_held", "1 for a node on which an operator holds the level", "name", condition.holders())?;
        page.flags("outrigger_level_waits_for", "1 for a member that holds back the next level", "name", late)
    }

    fn encode_deployment(&self, page: &mut Page<'_>) -> fmt::Result {
        let stage = &self.readiness.condition.program.stage;
        let missing = if let Stage::Waits { missing, .. } = stage { missing.as_slice() } else { &[] };
        page.flags("outrigger_program_waits_for", "1 for a voter that lacks the new version of the program which this node has", "name", missing)?;
        let brakes = &self.readiness.brakes;
        page.flags("outrigger_function_paused", "1 for a function that an operator has paused", "name", brakes.functions.keys())?;
        page.flag("outrigger_effects_paused", "1 if an operator has paused all effects", brakes.effects.is_some())?;
        page.flag("outrigger_program_refused", "1 if the program's files on this node cannot become the cluster's version", matches!(stage, Stage::Refused(_)))
    }

    fn encode_effects(&self, page: &mut Page<'_>) -> fmt::Result {
        // Without the word of a leader, a 0 could be untrue.
        let Some(effects) = &self.readiness.condition.effects else { return Ok(()) };
        page.gauge("outrigger_effects_waiting", "Effects that are not done yet", effects.waiting)?;
        page.count("outrigger_effects_warnings", "Warnings about timers and effects", effects.warnings.len())?;
        page.flag("outrigger_effects_held", "1 if a loaded cluster performs no effects", effects.is_held)
    }

    fn encode_functions(&self, page: &mut Page<'_>) -> fmt::Result {
        let functions = &self.functions.functions;
        if functions.is_empty() {
            return Ok(());
        }
        let counts = |value: fn(&Counts) -> u64| functions.iter().map(move |it| (labels_of(it), value(&it.counts)));
        let queues = |value: fn(&Queue) -> u64| functions.iter().filter_map(move |it| Some((labels_of(it), value(&it.queue?))));
        let ages = queues(|it| it.age_ms).map(|(labels, ms)| (labels, Duration::from_millis(ms).as_secs_f64()));
        page.labelled_counters("outrigger_function_calls", "Calls of a function that the program of this node has run", counts(|it| it.calls))?;
        page.labelled_counters("outrigger_function_refusals", "Those of them that the program has refused", counts(|it| it.refusals))?;
        page.labelled_counters("outrigger_function_failures", "Those of them that have raised an exception, or broken a limit", counts(|it| it.failures))?;
        let of = |value: fn(&Function) -> u64| functions.iter().map(move |it| (labels_of(it), value(it)));
        page.labelled("outrigger_function_failures_in_row", "Failures since the last success of this version", of(|it| it.failures_in_row))?;
        let given_up = of(|it| it.given_up).filter(|([(_, kind), _], _)| *kind == Kind::Effect.word());
        page.labelled_counters("outrigger_function_given_up", "Effects that have failed at their last try", given_up)?;
        page.times_of("outrigger_function_seconds", "Time of these calls in the program", functions)?;
        page.labelled("outrigger_function_waiting", "Timers, effects or workflows of this name that wait", queues(|it| it.waiting))?;
        page.labelled("outrigger_function_failed", "Those that have failed or are parked, and need an operator or a new version", queues(|it| it.failed))?;
        page.labelled("outrigger_function_age_seconds", "Age of the oldest one that waits; for a timer, how long it is overdue", ages)
    }

    fn encode_limits_of_program(&self, page: &mut Page<'_>) -> fmt::Result {
        let Functions { long_workflows, replacements, .. } = &self.functions;
        if replacements.is_empty() {
            return Ok(());
        }
        let labels = |it: &Replacements| [("process", it.role.word()), ("leak", it.leak.word())];
        let counts = replacements.iter().map(|it| (labels(it), it.count));
        let frequent = replacements.iter().map(|it| (labels(it), u64::from(it.is_frequent)));
        page.labelled_counters("outrigger_program_replacements", "Processes of the program that were replaced for their memory or their files", counts)?;
        page.labelled("outrigger_program_leaks", "1 if that has been needed often lately", frequent)?;
        page.flags("outrigger_workflow_near_limit", "1 for a function with a workflow that nears its limit of steps", "name", long_workflows.iter().map(|it| &it.name))
    }

    fn encode_raft(&self, page: &mut Page<'_>) -> fmt::Result {
        let (Status { term, leader, commit_index, last, membership, .. }, metrics) = (&self.status, &self.metrics);
        let role = self.readiness.condition.role(&self.status);
        let roles = ROLES.map(|name| (name, u64::from(name == role)));
        page.gauges("outrigger_role", "1 for the present role of this node", "role", roles)?;
        page.flag("outrigger_leader_known", "1 if this node knows a leader", leader.is_some())?;
        page.gauge("outrigger_term", "Current term", term.0)?;
        page.gauge("outrigger_commit_index", "Highest committed index that this node knows", commit_index.0)?;
        page.gauge("outrigger_applied_index", "Highest index that the state machine applied", self.commits.applied.0)?;
        page.gauge("outrigger_last_index", "Last index in the log", last.index.0)?;
        page.count("outrigger_voters", "Voters in the present configuration", membership.voters.len())?;
        page.count("outrigger_learners", "Learners in the present configuration", membership.learners.len())?;
        page.metric("outrigger_leader_changes", "How often this node learned of a new leader", &metrics.leader_changes)?;
        page.metric("outrigger_elections", "How often this node became a candidate", &metrics.elections)?;
        page.metric("outrigger_dropped_messages", "Invalid messages from peers", &metrics.dropped_messages)?;
        if self.status.role == RoleName::Leader { self.encode_peers(page) } else { Ok(()) }
    }

    fn encode_peers(&self, page: &mut Page<'_>) -> fmt::Result {
        let Status { first_index, last, membership, peers, .. } = &self.status;
        // A snapshot counts as one entry: after `--load`, most of its indexes never existed.
        let floor = first_index.0.saturating_sub(2);
        let lags = peers.iter().map(|(id, peer)| {
            let name = membership.nodes.get(id).map_or("", |info| &info.name);
            let lag = last.index.0.saturating_sub(peer.match_index.0.max(floor));
            ([("peer", id.to_string()), ("name", name.to_owned())], lag)
        });
        page.labelled("outrigger_peer_lag_entries", "Entries that a peer has not acknowledged yet; only on the leader", lags)
    }

    fn encode_requests(&self, page: &mut Page<'_>) -> fmt::Result {
        let Metrics { submits, queries, submit_seconds, query_seconds, .. } = &*self.metrics;
        let submits = [
            ("applied", &submits.applied),
            ("refused-by-machine", &submits.refused_by_machine),
            ("refused", &submits.refused),
            ("committed", &submits.committed),
            ("unknown", &submits.unknown),
        ];
        let queries = [("answered", &queries.answered), ("failed", &queries.failed)];
        page.counters("outrigger_submits", "Commands from clients of this node, by outcome", &submits)?;
        page.metric("outrigger_commands_failed", "Those of them at which the program has failed", &self.metrics.commands_failed)?;
        page.counters("outrigger_queries", "Reads from clients of this node, by outcome", &queries)?;
        page.metric("outrigger_submit_seconds", "Latency of commands at this node", submit_seconds)?;
        page.metric("outrigger_query_seconds", "Latency of reads at this node", query_seconds)
    }

    fn encode_log(&self, page: &mut Page<'_>) -> fmt::Result {
        let (metrics, stalled_s) = (&self.metrics, self.metrics.log_stalled().as_secs_f64());
        page.metric("outrigger_log_sync_seconds", "Time of a write to the log, with its sync", &metrics.sync_seconds)?;
        page.metric("outrigger_log_sync_entries", "Entries in a write to the log", &metrics.sync_entries)?;
        page.gauge("outrigger_log_bytes", "Size of the log's files", metrics.log_bytes.load(Ordering::Relaxed))?;
        page.gauge("outrigger_log_first_index", "First index in the log", self.status.first_index.0)?;
        page.gauge("outrigger_log_stalled_seconds", "Time without progress of the log; 0 if idle", stalled_s)
    }

    fn encode_snapshots(&self, page: &mut Page<'_>) -> fmt::Result {
        let metrics = &self.metrics;
        let (index, bytes) = self.snapshot.as_ref().map_or((0, 0), |it| (it.meta.last.index.0, it.bytes));
        let outcomes = [
            ("taken", &metrics.snapshots_taken),
            ("failed", &metrics.snapshots_failed),
            ("installed", &metrics.snapshots_installed),
        ];
        page.gauge("outrigger_snapshot_index", "Last index in the newest snapshot", index)?;
        page.gauge("outrigger_snapshot_bytes", "Size of the newest snapshot", bytes)?;
        page.counters("outrigger_snapshots", "Snapshots, by outcome", &outcomes)?;
        page.metric("outrigger_snapshot_sent_bytes", "Bytes of snapshots sent to peers", &metrics.snapshot_bytes_sent)?;
        page.metric("outrigger_snapshot_received_bytes", "Bytes of snapshots received from leaders", &metrics.snapshot_bytes_received)
    }

    fn encode_connections(&self, page: &mut Page<'_>) -> fmt::Result {
        let (metrics, reports, view) = (&self.metrics, &self.reports, &self.gossip_view);
        let states = STATES.map(|state| (state, view.members.iter().filter(|it| it.state == state).count() as u64));
        page.count("outrigger_peers_connected", "Open connections to peers", metrics.peers_connected.outstanding())?;
        page.flag("outrigger_machine_attached", "1 if the state machine is connected", self.commits.is_attached())?;
        page.flag("outrigger_member_connected", "1 if the member daemon is connected, or not used", view.is_connected())?;
        page.gauges("outrigger_gossip_members", "Cluster members by gossip state", "state", states)?;
        page.count("outrigger_requests_waiting", "Requests that wait, forwarded or not", reports.requests_waiting.outstanding())?;
        page.count("outrigger_backlog_bytes", "Memory for large queries and unread answers", reports.backlog_bytes.load(Ordering::Relaxed))?;
        page.count("outrigger_http_connections", "Open HTTP connections", reports.http_connections.outstanding())?;
        page.metric("outrigger_http_turned_away", "Connections over the limit of the HTTP or the etcd port. Those of HTTP still serve health checks", &metrics.http_turned_away)
    }

    fn encode_resources(&self, page: &mut Page<'_>) -> fmt::Result {
        let Resources { disk, machine_files, memory } = &self.resources;
        let (free, size) = disk.unzip();
        page.if_known("outrigger_disk_free_bytes", "Free space for the data directory", free)?;
        page.if_known("outrigger_disk_size_bytes", "Size of its file system", size)?;
        page.if_known("outrigger_machine_bytes", "Disk space of the state machine's files", *machine_files)?;
        page.gauges("outrigger_memory_bytes", "Resident memory of a process of this node, with its children", "process", memory.clone())
    }

    fn encode_store(&self, page: &mut Page<'_>) -> fmt::Result {
        let (keys, bytes) = self.reports.ask_store_size().map(|size| (size.keys, size.bytes)).unzip();
        page.if_known("outrigger_store_keys", "Keys in the store at its last count", keys)?;
        let bytes = bytes.or(*self.reports.tables_bytes.borrow());
        page.if_known("outrigger_store_bytes", "Size of these keys and values, or of a program's tables", bytes)?;
        page.if_known("outrigger_quota_bytes", "Limit for that size", self.quota_bytes)?;
        page.flag("outrigger_no_room", "1 if writes are refused for a quota or a disk", self.readiness.condition.no_room.is_some())
    }

    fn encode_backups(&self, page: &mut Page<'_>) -> fmt::Result {
        let schedules = self.reports.backups.borrow().clone();
        let values = |value: fn(&Backups) -> Option<u64>| -> Vec<_> {
            schedules.each().filter_map(|(name, it)| Some((name, value(it)?))).collect()
        };
        let times = values(|it| Some(it.good.as_ref()?.0 / 1_000));
        page.gauges("outrigger_backup_good_timestamp_seconds", "Time of the last backup that has passed its restore test", "schedule", times)?;
        page.gauges("outrigger_backup_interval_seconds", "Time between two backups", "schedule", values(|it| it.every_s))?;
        let archives = |value: fn(&ArchiveNote) -> Option<u64>| -> Vec<_> {
            schedules.archives().filter_map(|(name, it)| Some((name, value(it)?))).collect()
        };
        let (first, last) = (archives(|it| Some(it.span?.0.time_ms / 1_000)), archives(|it| Some(it.span.map_or(0, |it| it.1.time_ms / 1_000))));
        page.gauges("outrigger_archive_first_timestamp_seconds", "The archive restores each moment from this one on", "schedule", first)?;
        page.gauges("outrigger_archive_last_timestamp_seconds", "The last moment that the archive restores; 0 if none", "schedule", last)?;
        page.gauges("outrigger_archive_gaps", "Gaps in the archive, before its first moment", "schedule", archives(|it| Some(it.gaps)))?;
        page.flag("outrigger_backup_missing", "1 if the cluster began with --load, and this node knows of no backup since", self.lacks_backup)?;
        let (name, help) = ("outrigger_backup_failed", "1 if the last backup has failed");
        match values(|it| Some(it.failed.is_some().into())) {
            none if none.is_empty() => page.flag(name, help, false),
            failed => page.gauges(name, help, "schedule", failed),
        }
    }

    fn encode_failures(&self, page: &mut Page<'_>) -> fmt::Result {
        let (metrics, expiry_s) = (&self.metrics, *self.reports.certificate_expiry_s.borrow());
        page.metric("outrigger_starts", "How often raft has started with this directory", &ConstCounter::new(self.boot))?;
        page.metric("outrigger_leader_losses", "How often this node has lost a leader that did not hand over", &metrics.leader_losses)?;
        page.metric("outrigger_machine_failures", "How often the state machine has ended, or stopped answering", &metrics.machine_failures)?;
        page.if_known("outrigger_certificate_expiry_timestamp_seconds", "When the certificate for HTTPS expires", expiry_s)
    }

    fn encode_credentials(&self, page: &mut Page<'_>) -> fmt::Result {
        let ends = || self.expiries.ends.iter().map(|((kind, holder), end)| ([("kind", (*kind).to_owned()), ("holder", holder.clone())], *end));
        let (times, due) = (ends().map(|(of, end)| (of, end.at_s)), ends().map(|(of, end)| (of, u64::from(end.is_due))));
        page.labelled("outrigger_credential_expiry_timestamp_seconds", "When a token or certificate in use, or a trusted authority, expires", times)?;
        page.labelled("outrigger_credential_due", "1 if it expires soon, or does not work any more", due)
    }
}

fn labels_of(function: &Function) -> [(&'static str, &str); 2] {
    [("kind", function.kind.word()), ("name", &function.name)]
}

/// Adds the metrics of the operating system that are available.
fn encode_process(page: &mut Page<'_>) -> fmt::Result {
    // One of the files is the directory that is being read.
    let open = fs::read_dir("/proc/self/fd").map(|files| files.count().saturating_sub(1) as u64);
    page.if_known("process_resident_memory_bytes", "Resident memory", resident_bytes("self"))?;
    page.if_known("process_open_fds", "Open files", open.ok())?;
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    page.gauge("process_max_fds", "Maximum number of open files", limit.unwrap_or(u64::MAX))
}

/// Writes metrics for Prometheus. The encoder appends `_total` to the name of a counter.
struct Page<'e>(DescriptorEncoder<'e>);

impl Page<'_> {
    /// Writes one value, or a histogram.
    fn metric(&mut self, name: &str, help: &str, metric: &impl EncodeMetric) -> fmt::Result {
        metric.encode(self.0.encode_descriptor(name, help, None, metric.metric_type())?)
    }

    fn gauge(&mut self, name: &str, help: &str, value: impl EncodeGaugeValue) -> fmt::Result {
        self.metric(name, help, &ConstGauge::new(value))
    }

    fn if_known(&mut self, name: &str, help: &str, value: Option<u64>) -> fmt::Result {
        value.map_or(Ok(()), |value| self.gauge(name, help, value))
    }

    fn count(&mut self, name: &str, help: &str, count: usize) -> fmt::Result {
        self.gauge(name, help, count as u64)
    }

    fn flag(&mut self, name: &str, help: &str, is_set: bool) -> fmt::Result {
        self.gauge(name, help, u64::from(is_set))
    }

    /// Writes 1 for each value of a label, once and in order.
    fn flags(
        &mut self,
        name: &str,
        help: &str,
        label: &'static str,
        values: impl IntoIterator<Item: Display>,
    ) -> fmt::Result {
        let values: BTreeSet<_> = values.into_iter().map(|value| value.to_string()).collect();
        self.gauges(name, help, label, values.into_iter().map(|value| (value, 1)))
    }

    /// Writes a gauge for each value of one label.
    fn gauges(
        &mut self,
        name: &str,
        help: &str,
        label: &'static str,
        rows: impl IntoIterator<Item = (impl Into<String>, u64)>,
    ) -> fmt::Result {
        self.labelled(name, help, rows.into_iter().map(|(of, value)| ([(label, of.into())], value)))
    }

    /// Writes a gauge for each set of labels.
    fn labelled(
        &mut self,
        name: &str,
        help: &str,
        rows: impl IntoIterator<Item = (impl EncodeLabelSet, impl EncodeGaugeValue)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        rows.into_iter()
            .try_for_each(|(labels, value)| family.encode_family(&labels)?.encode_gauge(&value))
    }

    fn counters(&mut self, name: &str, help: &str, outcomes: &[(&str, &Counter)]) -> fmt::Result {
        let rows =
            outcomes.iter().map(|(outcome, counter)| ([("outcome", *outcome)], counter.get()));
        self.labelled_counters(name, help, rows)
    }

    fn labelled_counters(
        &mut self,
        name: &str,
        help: &str,
        mut rows: impl Iterator<Item = (impl EncodeLabelSet, u64)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        rows.try_for_each(|(labels, count)| {
            ConstCounter::new(count).encode(family.encode_family(&labels)?)
        })
    }

    /// Writes a histogram for each function that was called.
    fn times_of(&mut self, name: &str, help: &str, functions: &[Function]) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Histogram)?;
        let seconds = |us| Duration::from_micros(us).as_secs_f64();
        for function in functions.iter().filter(|it| it.counts.calls > 0) {
            let bounds = BOUNDS_US.into_iter().map(seconds).chain([f64::INFINITY]);
            let buckets: Vec<_> = bounds.zip(function.buckets).collect();
            let Counts { calls, total_us, .. } = function.counts;
            let labels = labels_of(function);
            let mut histogram = family.encode_family(&labels)?;
            histogram.encode_histogram::<NoLabelSet>(seconds(total_us), calls, &buckets, None)?;
        }
        Ok(())
    }
}
