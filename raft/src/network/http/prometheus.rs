//! Metrics for Prometheus: the state of the pipeline stages, and the counters of the process.

use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use protocol::client::backups::Backups;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::api::Api;
use super::problem::Problem;
use super::resources::{Resources, resident_bytes};
use super::status::{core_status, readiness};
use crate::consensus::{RoleName, Status};
use crate::counters::Metrics;
use crate::network::gossip_link::GossipView;
use crate::network::server::Readiness;
use crate::pipeline::digest_commits::CommitsStatus;
use crate::snapshots::storage::StoredSnapshot;

const TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// With a disk that hangs, the other metrics are needed most.
const DISK_WAIT: Duration = Duration::from_secs(1);
const ROLES: [&str; 6] = ["follower", "pre-candidate", "candidate", "leader", "learner", "refused"];
const STATES: [&str; 4] = ["alive", "suspect", "dead", "left"];

pub(super) async fn metrics(State(api): State<Api>) -> Result<Response, Problem> {
    let scrape = Scrape {
        resources: timeout(DISK_WAIT, resources(&api)).await.ok().flatten().unwrap_or_default(),
        cluster: api.shared().node.cluster(),
        status: core_status(&api).await?,
        readiness: readiness(&api).await?,
        commits: api.shared().commits.borrow().clone(),
        gossip_view: api.shared().gossip_view.borrow().clone(),
        metrics: Arc::clone(&api.shared().metrics),
        name: api.shared().node.name.clone(),
        boot: api.shared().node.boot,
        fsync: api.shared().fsync,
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
    cluster: Option<u128>,
    status: Status,
    readiness: Readiness,
    commits: CommitsStatus,
    gossip_view: GossipView,
    metrics: Arc<Metrics>,
    name: String,
    boot: u64,
    fsync: bool,
    quota_bytes: Option<u64>,
    snapshot: Option<StoredSnapshot>,
}

impl Collector for Scrape {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = Page { encoder };
        self.encode_node(&mut page)?;
        self.encode_health(&mut page)?;
        self.encode_level(&mut page)?;
        self.encode_effects(&mut page)?;
        self.encode_raft(&mut page)?;
        self.encode_requests(&mut page)?;
        self.encode_log(&mut page)?;
        self.encode_snapshots(&mut page)?;
        self.encode_connections(&mut page)?;
        self.encode_resources(&mut page)?;
        self.encode_store(&mut page)?;
        self.encode_backups(&mut page)?;
        self.encode_failures(&mut page)?;
        encode_process(&mut page)
    }
}

impl Scrape {
    fn encode_node(&self, page: &mut Page<'_>) -> fmt::Result {
        let labels = [
            ("node", self.status.id.to_string()),
            ("name", self.name.clone()),
            ("version", protocol::release::NUMBER.to_owned()),
            ("commit", protocol::release::commit().unwrap_or_default().to_owned()),
            ("cluster", self.cluster.map(|id| format!("{id:032x}")).unwrap_or_default()),
        ];
        page.family(
            "outrigger_node_info",
            "Identity of this node",
            MetricType::Gauge,
            |mut family| ConstGauge::new(1_u64).encode(family.encode_family(&labels)?),
        )?;
        let program = self.readiness.condition.program.running.map(|it| (it.to_string(), 1));
        let help = "1 for the version of the program that this node runs";
        page.gauges("outrigger_program_info", help, "version", program)?;
        let fsync = u64::from(self.fsync);
        page.gauge(
            "outrigger_fsync",
            "0: acknowledged writes can be lost in a power failure",
            fsync,
        )
    }

    fn encode_health(&self, page: &mut Page<'_>) -> fmt::Result {
        let Readiness { condition, health, .. } = &self.readiness;
        let is_ready = u64::from(health.failure.is_none());
        page.gauge("outrigger_ready", "1 if writes through this node work", is_ready)?;
        let working = health.working_voters as u64;
        page.gauge("outrigger_voters_working", "Voters that can store new entries", working)?;
        let missing: BTreeSet<_> =
            health.missing_voters.iter().map(|name| (name.clone(), 1)).collect();
        page.gauges(
            "outrigger_voter_missing",
            "1 for a voter that cannot store new entries",
            "name",
            missing,
        )?;
        let agree = u64::from(condition.clocks_agree);
        page.gauge(
            "outrigger_clocks_agree",
            "1 if a majority of the voters' clocks agrees",
            agree,
        )?;
        page.family(
            "outrigger_clock_offset_seconds",
            "How far the clock of a node is ahead of the cluster's time",
            MetricType::Gauge,
            |mut family| {
                condition.clocks.iter().try_for_each(|(node, name, offset_ms)| {
                    let labels = [("node", node.to_string()), ("name", name.clone())];
                    #[allow(clippy::cast_precision_loss, reason = "exact up to 285,000 years")]
                    let seconds = *offset_ms as f64 / 1_000.0;
                    ConstGauge::new(seconds).encode(family.encode_family(&labels)?)
                })
            },
        )
    }

    fn encode_level(&self, page: &mut Page<'_>) -> fmt::Result {
        let condition = &self.readiness.condition;
        page.gauge("outrigger_level", "Level of the cluster", u64::from(condition.level.cluster))?;
        let known = u64::from(condition.level.known.unwrap_or_default());
        page.gauge("outrigger_level_known", "Highest level that this node knows", known)?;
        let halts = u64::from(condition.halt.is_some());
        page.gauge(
            "outrigger_upgrade_needed",
            "1 if this node is too old to apply the log",
            halts,
        )?;
        let holders: BTreeSet<_> = condition.holders().map(|name| (name.to_owned(), 1)).collect();
        let help = "1 for a node on which an operator holds the level";
        page.gauges("outrigger_level_held", help, "name", holders)?;
        let names: BTreeSet<_> =
            condition.not_upgraded().map(|(name, _)| (name.clone(), 1)).collect();
        page.gauges(
            "outrigger_level_waits_for",
            "1 for a member that holds back the next level",
            "name",
            names,
        )
    }

    fn encode_effects(&self, page: &mut Page<'_>) -> fmt::Result {
        // Without the word of a leader, a 0 could be untrue.
        let Some(effects) = &self.readiness.condition.effects else { return Ok(()) };
        page.gauge("outrigger_effects_waiting", "Effects that are not done yet", effects.waiting)?;
        let warnings = effects.warnings.len() as u64;
        page.gauge("outrigger_effects_warnings", "Warnings about timers and effects", warnings)?;
        let held = u64::from(effects.is_held);
        page.gauge("outrigger_effects_held", "1 if a loaded cluster performs no effects", held)
    }

    fn encode_raft(&self, page: &mut Page<'_>) -> fmt::Result {
        let Status { term, commit_index, last, membership, .. } = &self.status;
        let role = self.readiness.condition.role(&self.status);
        page.gauges(
            "outrigger_role",
            "1 for the present role of this node",
            "role",
            ROLES.map(|name| (name.to_owned(), u64::from(name == role))),
        )?;
        let knows_leader = u64::from(self.status.leader.is_some());
        page.gauge("outrigger_leader_known", "1 if this node knows a leader", knows_leader)?;
        page.gauge("outrigger_term", "Current term", term.0)?;
        page.gauge(
            "outrigger_commit_index",
            "Highest committed index that this node knows",
            commit_index.0,
        )?;
        let applied = self.commits.applied.0;
        page.gauge(
            "outrigger_applied_index",
            "Highest index that the state machine applied",
            applied,
        )?;
        page.gauge("outrigger_last_index", "Last index in the log", last.index.0)?;
        let voters = membership.voters.len() as u64;
        page.gauge("outrigger_voters", "Voters in the present configuration", voters)?;
        let learners = membership.learners.len() as u64;
        page.gauge("outrigger_learners", "Learners in the present configuration", learners)?;
        let metrics = &self.metrics;
        page.metric(
            "outrigger_leader_changes",
            "How often this node learned of a new leader",
            &metrics.leader_changes,
        )?;
        let elections = &metrics.elections;
        page.metric("outrigger_elections", "How often this node became a candidate", elections)?;
        let dropped = &metrics.dropped_messages;
        page.metric("outrigger_dropped_messages", "Invalid messages from peers", dropped)?;
        if self.status.role == RoleName::Leader { self.encode_peers(page) } else { Ok(()) }
    }

    fn encode_peers(&self, page: &mut Page<'_>) -> fmt::Result {
        let Status { first_index, last, membership, peers, .. } = &self.status;
        // A snapshot counts as one entry: after `--load`, most of its indexes never existed.
        let floor = first_index.0.saturating_sub(2);
        let help = "Entries that a peer has not acknowledged yet; only on the leader";
        page.family("outrigger_peer_lag_entries", help, MetricType::Gauge, |mut family| {
            peers.iter().try_for_each(|(id, peer)| {
                let name = membership.nodes.get(id).map_or("", |info| &info.name);
                let labels = [("peer", id.to_string()), ("name", name.to_owned())];
                let lag = last.index.0.saturating_sub(peer.match_index.0.max(floor));
                ConstGauge::new(lag).encode(family.encode_family(&labels)?)
            })
        })
    }

    fn encode_resources(&self, page: &mut Page<'_>) -> fmt::Result {
        let Resources { disk, machine_files, memory } = &self.resources;
        if let Some((free, size)) = *disk {
            page.gauge("outrigger_disk_free_bytes", "Free space for the data directory", free)?;
            page.gauge("outrigger_disk_size_bytes", "Size of its file system", size)?;
        }
        if let Some(bytes) = *machine_files {
            page.gauge(
                "outrigger_machine_bytes",
                "Disk space of the state machine's files",
                bytes,
            )?;
        }
        let help = "Resident memory of a process of this node, with its children";
        page.gauges("outrigger_memory_bytes", help, "process", memory.clone())
    }

    fn encode_store(&self, page: &mut Page<'_>) -> fmt::Result {
        if let Some(size) = self.metrics.ask_store_size() {
            page.gauge("outrigger_store_keys", "Keys in the store at its last count", size.keys)?;
            page.gauge("outrigger_store_bytes", "Size of these keys and values", size.bytes)?;
        }
        if let Some(bytes) = self.quota_bytes {
            page.gauge("outrigger_quota_bytes", "Limit for the size of keys and values", bytes)?;
        }
        let refuses = u64::from(self.readiness.condition.no_room.is_some());
        page.gauge("outrigger_no_room", "1 if writes are refused for a quota or a disk", refuses)
    }

    fn encode_backups(&self, page: &mut Page<'_>) -> fmt::Result {
        let schedules = self.metrics.backups.borrow().clone();
        let values = |value: fn(&Backups) -> Option<u64>| -> Vec<_> {
            schedules.each().filter_map(|(name, it)| Some((name.to_owned(), value(it)?))).collect()
        };
        let times = values(|it| Some(it.good.as_ref()?.0 / 1_000));
        let help = "Time of the last backup that has passed its trial";
        page.gauges("outrigger_backup_good_timestamp_seconds", help, "schedule", times)?;
        let (help, intervals) = ("Time between two backups", values(|it| it.every_s));
        page.gauges("outrigger_backup_interval_seconds", help, "schedule", intervals)?;
        let (name, help) = ("outrigger_backup_failed", "1 if the last backup has failed");
        match values(|it| Some(it.failed.is_some().into())) {
            none if none.is_empty() => page.gauge(name, help, 0_u64),
            failed => page.gauges(name, help, "schedule", failed),
        }
    }

    fn encode_failures(&self, page: &mut Page<'_>) -> fmt::Result {
        let (metrics, starts) = (&self.metrics, ConstCounter::new(self.boot));
        page.metric("outrigger_starts", "How often raft has started with this directory", &starts)?;
        let help = "How often this node has lost a leader that did not hand over";
        page.metric("outrigger_leader_losses", help, &metrics.leader_losses)?;
        let help = "How often the state machine has ended, or stopped answering";
        page.metric("outrigger_machine_failures", help, &metrics.machine_failures)?;
        let Some(at_s) = metrics.certificate_expiry_s.get() else { return Ok(()) };
        let help = "When the certificate for HTTPS expires";
        page.gauge("outrigger_certificate_expiry_timestamp_seconds", help, *at_s)
    }

    fn encode_requests(&self, page: &mut Page<'_>) -> fmt::Result {
        let Metrics { submits, queries, .. } = &*self.metrics;
        page.counters(
            "outrigger_submits",
            "Commands from clients of this node, by outcome",
            &[
                ("applied", &submits.applied),
                ("refused-by-machine", &submits.refused_by_machine),
                ("refused", &submits.refused),
                ("committed", &submits.committed),
                ("unknown", &submits.unknown),
            ],
        )?;
        page.counters(
            "outrigger_queries",
            "Reads from clients of this node, by outcome",
            &[("answered", &queries.answered), ("failed", &queries.failed)],
        )?;
        page.metric(
            "outrigger_submit_seconds",
            "Latency of commands at this node",
            &self.metrics.submit_seconds,
        )?;
        page.metric(
            "outrigger_query_seconds",
            "Latency of reads at this node",
            &self.metrics.query_seconds,
        )
    }

    fn encode_log(&self, page: &mut Page<'_>) -> fmt::Result {
        let metrics = &self.metrics;
        page.metric(
            "outrigger_log_sync_seconds",
            "Time of a write to the log, with its sync",
            &metrics.sync_seconds,
        )?;
        page.metric(
            "outrigger_log_sync_entries",
            "Entries in a write to the log",
            &metrics.sync_entries,
        )?;
        let bytes = metrics.log_bytes.load(Ordering::Relaxed);
        page.gauge("outrigger_log_bytes", "Size of the log's files", bytes)?;
        let first = self.status.first_index.0;
        page.gauge("outrigger_log_first_index", "First index in the log", first)?;
        let stalled = metrics.log_stalled().as_secs_f64();
        page.gauge(
            "outrigger_log_stalled_seconds",
            "Time without progress of the log; 0 if idle",
            stalled,
        )
    }

    fn encode_snapshots(&self, page: &mut Page<'_>) -> fmt::Result {
        let metrics = &self.metrics;
        let index = self.snapshot.as_ref().map_or(0, |snapshot| snapshot.meta.last.index.0);
        page.gauge("outrigger_snapshot_index", "Last index in the newest snapshot", index)?;
        let bytes = self.snapshot.as_ref().map_or(0, |snapshot| snapshot.bytes);
        page.gauge("outrigger_snapshot_bytes", "Size of the newest snapshot", bytes)?;
        page.counters(
            "outrigger_snapshots",
            "Snapshots, by outcome",
            &[
                ("taken", &metrics.snapshots_taken),
                ("failed", &metrics.snapshots_failed),
                ("installed", &metrics.snapshots_installed),
            ],
        )?;
        page.metric(
            "outrigger_snapshot_sent_bytes",
            "Bytes of snapshots sent to peers",
            &metrics.snapshot_bytes_sent,
        )?;
        page.metric(
            "outrigger_snapshot_received_bytes",
            "Bytes of snapshots received from leaders",
            &metrics.snapshot_bytes_received,
        )
    }

    fn encode_connections(&self, page: &mut Page<'_>) -> fmt::Result {
        let peers = self.metrics.peers_connected.outstanding() as u64;
        page.gauge("outrigger_peers_connected", "Open connections to peers", peers)?;
        let attached = u64::from(self.commits.is_attached());
        page.gauge("outrigger_machine_attached", "1 if the state machine is connected", attached)?;
        let connected = u64::from(self.gossip_view.is_connected());
        page.gauge(
            "outrigger_member_connected",
            "1 if the member daemon is connected, or not used",
            connected,
        )?;
        let in_state = |state: &str| {
            self.gossip_view.members.iter().filter(|member| member.state == state).count() as u64
        };
        page.gauges(
            "outrigger_gossip_members",
            "Cluster members by gossip state",
            "state",
            STATES.map(|state| (state.to_owned(), in_state(state))),
        )?;
        let waiting = self.metrics.requests_waiting.outstanding() as u64;
        page.gauge("outrigger_requests_waiting", "Requests that wait, forwarded or not", waiting)?;
        let backlog = self.metrics.backlog_bytes.load(Ordering::Relaxed) as u64;
        page.gauge(
            "outrigger_backlog_bytes",
            "Memory for large requests and unread answers",
            backlog,
        )?;
        let connections = self.metrics.http_connections.outstanding() as u64;
        page.gauge("outrigger_http_connections", "Open HTTP connections", connections)?;
        page.metric(
            "outrigger_http_turned_away",
            "HTTP connections over the limit, which only serve health checks",
            &self.metrics.http_turned_away,
        )
    }
}

/// Adds the metrics of the operating system that are available.
fn encode_process(page: &mut Page<'_>) -> fmt::Result {
    if let Some(bytes) = resident_bytes("self") {
        page.gauge("process_resident_memory_bytes", "Resident memory", bytes)?;
    }
    if let Ok(files) = fs::read_dir("/proc/self/fd") {
        // One of the files is the directory that is being read.
        let open = files.count().saturating_sub(1) as u64;
        page.gauge("process_open_fds", "Open files", open)?;
    }
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    page.gauge("process_max_fds", "Maximum number of open files", limit.unwrap_or(u64::MAX))
}

/// Writes metrics for Prometheus.
struct Page<'e> {
    encoder: DescriptorEncoder<'e>,
}

impl Page<'_> {
    fn family(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        fill: impl FnOnce(MetricEncoder<'_>) -> fmt::Result,
    ) -> fmt::Result {
        fill(self.encoder.encode_descriptor(name, help, None, kind)?)
    }

    /// Writes one value, or a histogram. The encoder appends `_total` to the name of a counter.
    fn metric(&mut self, name: &str, help: &str, metric: &impl EncodeMetric) -> fmt::Result {
        self.family(name, help, metric.metric_type(), |encoder| metric.encode(encoder))
    }

    fn gauge<N>(&mut self, name: &str, help: &str, value: N) -> fmt::Result
    where
        ConstGauge<N>: EncodeMetric,
    {
        self.metric(name, help, &ConstGauge::new(value))
    }

    fn gauges(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: impl IntoIterator<Item = (String, u64)>,
    ) -> fmt::Result {
        self.family(name, help, MetricType::Gauge, |mut family| {
            values.into_iter().try_for_each(|(of, value)| {
                let labels = [(label, of)];
                ConstGauge::new(value).encode(family.encode_family(&labels)?)
            })
        })
    }

    /// The encoder appends `_total` to the name.
    fn counters(&mut self, name: &str, help: &str, outcomes: &[(&str, &Counter)]) -> fmt::Result {
        self.family(name, help, MetricType::Counter, |mut family| {
            outcomes.iter().try_for_each(|(outcome, counter)| {
                counter.encode(family.encode_family(&[("outcome", *outcome)])?)
            })
        })
    }
}
