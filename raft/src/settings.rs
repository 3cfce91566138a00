//! Settings of `raft`. Each field of [`Settings`] has its default and its range.
//! [`protocol::settings`] describes where values come from.

mod checks;

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::{Parser, ValueEnum};
use protocol::settings::{Common, Preset, within};
use serde::Serialize;

pub use self::checks::{Config, Discovery};
pub use crate::api::client_access::{ClientAccess, ClientAuth};
use crate::api::connection_limits::HTTP_IDLE_TIMEOUT_MS;
use crate::membership::autopilot::{DEAD_AFTER_MS, PROMOTE_AFTER_MS};
use crate::wal::SEGMENT_MIB;

/// Default time between heartbeats, in milliseconds. A short election timeout reduces it.
const HEARTBEAT_MS: u32 = 50;
/// Default of the longest election timeout, in milliseconds. If twice the shortest timeout is more,
/// that is the default.
const ELECTION_TIMEOUT_MAX_MS: u32 = 600;

/// The port on which clients expect etcd. Other nodes of the same machine have their own ports.
const ETCD_PORT: u16 = 2379;
const PORT_BASE: u16 = 6000;

/// Timings for slow links, taken from the program that Outrigger is modelled on.
const ORIGINAL: Preset = Preset {
    name: "original",
    values: &[
        ("heartbeat_ms", "375"),
        ("election_timeout_min_ms", "750"),
        ("election_timeout_max_ms", "1500"),
    ],
};

/// When this node may create a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Bootstrap {
    /// If no existing cluster is found within --discovery-window-ms
    Window,
    /// Immediately, without a search for an existing cluster
    Now,
}

/// Sets of timings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Timings {
    /// The default of each setting
    #[default]
    Default,
    /// For slow links: heartbeat 375 ms, election timeout 750–1500 ms
    Original,
}

/// Settings from flags, environment variables and the configuration file.
#[derive(Clone, Debug, Parser, Serialize)]
#[command(name = "raft", version = protocol::release::version(), about = "Consensus sidecar: agrees with its peers on the order of commands", after_help = EXIT_CODES)]
// The offline tools take none of these settings. The module `offline` runs the tools before the
// settings are read.
#[command(subcommands = crate::offline::commands(), args_conflicts_with_subcommands = true, subcommand_help_heading = "Offline tools")]
pub struct Settings {
    /// TOML file with these settings, with underscores in the names (`port_base = 6000`)
    #[arg(long, env = "OUTRIGGER_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// Preset timings. Flags, environment variables and the configuration file override them
    #[arg(long, env = "OUTRIGGER_PRESET", value_name = "NAME", value_enum, default_value_t)]
    pub preset: Timings,
    /// Settings that all daemons share.
    #[command(flatten)]
    #[serde(flatten)]
    pub common: Common,
    /// Data directory of the node; raft uses `raft/` in it
    #[arg(long, env = "OUTRIGGER_DATA_DIR", value_name = "DIR", default_value = "data")]
    pub data_dir: PathBuf,
    /// File with the cluster key, which all nodes share. With --bootstrap, it is created if it does
    /// not exist [default: cluster.key in the data directory; with --peers FILE: FILE.key]
    #[arg(long, env = "OUTRIGGER_KEY_FILE", value_name = "FILE")]
    pub key_file: Option<PathBuf>,
    /// Token with which a new node gets the cluster key. The key replaces an existing key file.
    /// `outrigger token join` prints a token. Prefer the environment variable: other users can see
    /// flags
    #[arg(long, env = "OUTRIGGER_JOIN_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    #[serde(skip)]
    pub join_token: Option<String>,
    /// Raft addresses of nodes that this one should join. If it is alone in another cluster than
    /// they are, it ends with exit code 12. `outrigger node` sets this from --join
    #[arg(
        long,
        env = "OUTRIGGER_SAME_CLUSTER_AS",
        value_name = "HOST:PORT",
        value_delimiter = ','
    )]
    pub same_cluster_as: Vec<String>,
    /// Which clients need a token to read and write
    #[arg(long, env = "OUTRIGGER_CLIENT_AUTH", value_name = "KIND", value_enum, default_value_t)]
    pub client_auth: ClientAuth,
    /// Certificate for HTTPS, in PEM format. Clients on other machines need HTTPS and a token
    #[arg(long, env = "OUTRIGGER_HTTP_CERTIFICATE", value_name = "FILE")]
    pub http_certificate: Option<PathBuf>,
    /// Private key of --http-certificate, in PEM format
    #[arg(long, env = "OUTRIGGER_HTTP_CERTIFICATE_KEY", value_name = "FILE")]
    pub http_certificate_key: Option<PathBuf>,
    /// Host names that HTTP requests may use for this node, separated by commas. IP addresses,
    /// names without a dot and --advertise always work. Other names are refused, to prevent DNS
    /// rebinding
    #[arg(long, env = "OUTRIGGER_HTTP_HOST", value_name = "NAME", value_delimiter = ',')]
    pub http_host: Vec<String>,
    /// Origins of web pages that may read and write through HTTP (CORS), separated by commas. For
    /// example `https://app.example.org`
    #[arg(long, env = "OUTRIGGER_HTTP_ALLOW_ORIGIN", value_name = "ORIGIN", value_delimiter = ',')]
    pub http_allow_origin: Vec<String>,
    /// Close an HTTP connection after this long without a request, 100–86400000 ms. Choose more
    /// than the idle timeout of your load balancer
    #[arg(long, env = "OUTRIGGER_HTTP_IDLE_TIMEOUT_MS", value_name = "MS", default_value_t = HTTP_IDLE_TIMEOUT_MS, value_parser = within::<u32>(100..=86_400_000))]
    pub http_idle_timeout_ms: u32,
    /// Name of the node, for people [default: host name, or node1, node2… with --peers]
    #[arg(long, env = "OUTRIGGER_NAME")]
    pub name: Option<String>,
    /// IP address to listen on. With --peers, the default is the address of this node in the peers
    /// file, or 0.0.0.0 if the file gives a host name
    #[arg(long, env = "OUTRIGGER_BIND", value_name = "IP", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    pub bind: IpAddr,
    /// Host name or IP address at which other nodes reach this node [default: --bind, or the host
    /// name if that is 0.0.0.0]
    #[arg(long, env = "OUTRIGGER_ADVERTISE", value_name = "HOST")]
    pub advertise: Option<String>,
    /// First port of the node; raft listens on base + 3 and base + 4; 0 = any free ports
    #[arg(long, env = "OUTRIGGER_PORT_BASE", value_name = "PORT", default_value_t = PORT_BASE)]
    pub port_base: u16,
    /// Port for peers and clients [default: base + 4]
    #[arg(long, env = "OUTRIGGER_RAFT_PORT", value_name = "PORT")]
    pub raft_port: Option<u16>,
    /// Port for HTTP [default: base + 3]
    #[arg(long, env = "OUTRIGGER_HTTP_PORT", value_name = "PORT")]
    pub http_port: Option<u16>,
    /// Serve the API of etcd for the key-value store, as gRPC and JSON
    #[arg(long, env = "OUTRIGGER_ETCD", default_value_t = false, value_parser = BoolishValueParser::new(), num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub etcd: bool,
    /// Port for --etcd [default: 2379 if --port-base is 6000, otherwise base + 5]
    #[arg(long, env = "OUTRIGGER_ETCD_PORT", value_name = "PORT")]
    pub etcd_port: Option<u16>,
    /// URL at which clients reach that port. They find it in the list of members [default: from
    /// --advertise; https with --http-certificate]
    #[arg(long, env = "OUTRIGGER_ETCD_URL", value_name = "URL")]
    pub etcd_url: Option<String>,
    /// File with the addresses of all nodes, for a cluster without gossip:
    /// `{"peers": ["host:port", …], "apis": ["host:port", …]}`. `apis` are the addresses for
    /// HTTP. The first node creates the cluster. Needs --id
    #[arg(long, env = "OUTRIGGER_PEERS", value_name = "FILE")]
    pub peers: Option<PathBuf>,
    /// Number of this node in the file of --peers, from 1
    #[arg(long, env = "OUTRIGGER_ID", value_name = "N")]
    pub id: Option<usize>,
    /// Address of the member daemon [default: the socket member.sock in the data directory]
    #[arg(long, env = "OUTRIGGER_MEMBER", value_name = "ENDPOINT")]
    pub member: Option<String>,
    /// Address of the state machine [default: the socket machine.sock in the data directory]
    #[arg(long, env = "OUTRIGGER_STATE_MACHINE", value_name = "ENDPOINT")]
    pub state_machine: Option<String>,
    /// Create a new cluster. Set this on exactly one node
    #[arg(long, env = "OUTRIGGER_BOOTSTRAP", value_name = "WHEN", num_args = 0..=1, require_equals = true, default_missing_value = "window")]
    pub bootstrap: Option<Bootstrap>,
    /// Create a new cluster with saved data: a file from `outrigger save`, or the directory of a
    /// stopped node. Remove this flag after the first start. Otherwise, the node creates another
    /// cluster if its disk is empty
    #[arg(long, env = "OUTRIGGER_LOAD", value_name = "PATH")]
    pub load: Option<PathBuf>,
    /// JSON file for the addresses and the process id, written when this process is ready
    #[arg(long, env = "OUTRIGGER_READY_FILE", value_name = "FILE")]
    pub ready_file: Option<PathBuf>,
    /// Length of a tick, the unit of all timers: 1 to 100 ms, and at most half of
    /// --election-timeout-min-ms
    #[arg(long, env = "OUTRIGGER_TICK_MS", value_name = "MS", default_value_t = 10, value_parser = within::<u32>(1..=100))]
    pub tick_ms: u32,
    /// Time between heartbeats. Minimum: --tick-ms. Maximum: half of --election-timeout-min-ms
    /// [default: 50, or a third of the shortest election timeout if that is less]
    #[arg(long, env = "OUTRIGGER_HEARTBEAT_MS", value_name = "MS")]
    pub heartbeat_ms: Option<u32>,
    /// Shortest election timeout, 50–60000 ms
    #[arg(long, env = "OUTRIGGER_ELECTION_TIMEOUT_MIN_MS", value_name = "MS", default_value_t = 300, value_parser = within::<u32>(50..=60_000))]
    pub election_timeout_min_ms: u32,
    /// Longest election timeout, more than the shortest, up to 120000 ms [default: 600, or twice
    /// the shortest if that is more]
    #[arg(long, env = "OUTRIGGER_ELECTION_TIMEOUT_MAX_MS", value_name = "MS")]
    pub election_timeout_max_ms: Option<u32>,
    /// How long --bootstrap first looks for an existing cluster, 0–60000 ms
    #[arg(long, env = "OUTRIGGER_DISCOVERY_WINDOW_MS", value_name = "MS", default_value_t = 3000, value_parser = within::<u32>(0..=60_000))]
    pub discovery_window_ms: u32,
    /// How long a learner (a node without a vote) must be caught up and alive before it becomes a
    /// voter, 0–3600000 ms
    #[arg(long, env = "OUTRIGGER_PROMOTE_AFTER_MS", value_name = "MS", default_value_t = PROMOTE_AFTER_MS, value_parser = within::<u32>(0..=3_600_000))]
    pub promote_after_ms: u32,
    /// Target number of voters, 1–9; the cluster keeps an odd number
    #[arg(long, env = "OUTRIGGER_TARGET_VOTERS", value_name = "N", default_value_t = 5, value_parser = within::<usize>(1..=9))]
    pub target_voters: usize,
    /// Maximum number of learners, 0–100
    #[arg(long, env = "OUTRIGGER_MAX_LEARNERS", value_name = "N", default_value_t = 20, value_parser = within::<usize>(0..=100))]
    pub max_learners: usize,
    /// Minimum number of voters to keep when nodes leave or fail, 1–9; an even number is rounded up
    #[arg(long, env = "OUTRIGGER_MIN_VOTERS", value_name = "N", default_value_t = 3, value_parser = within::<usize>(1..=9))]
    pub min_voters: usize,
    /// Remove a node after it has been unreachable for this long, 1000–86400000 ms. If it was a
    /// voter, a learner that is ready replaces it
    #[arg(long, env = "OUTRIGGER_DEAD_AFTER_MS", value_name = "MS", default_value_t = DEAD_AFTER_MS, value_parser = within::<u32>(1_000..=86_400_000))]
    pub dead_after_ms: u32,
    /// Leave the cluster on SIGTERM. If that fails, or on a second signal, stop without leaving
    #[arg(long, env = "OUTRIGGER_LEAVE_ON_TERMINATE", default_value_t = false, value_parser = BoolishValueParser::new(), num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub leave_on_terminate: bool,
    /// Longest time to try to leave, 100–600000 ms
    #[arg(long, env = "OUTRIGGER_LEAVE_TIMEOUT_MS", value_name = "MS", default_value_t = 15_000, value_parser = within::<u32>(100..=600_000))]
    pub leave_timeout_ms: u32,
    /// Most memory for log entries that a peer or the state machine still needs, 8–4096 MiB
    #[arg(long, env = "OUTRIGGER_LOG_CACHE_MIB", value_name = "MIB", default_value_t = 16, value_parser = within::<usize>(8..=4096))]
    pub log_cache_mib: usize,
    /// Size of one log file (segment), 16–1024 MiB
    #[arg(long, env = "OUTRIGGER_SEGMENT_MIB", value_name = "MIB", default_value_t = SEGMENT_MIB, value_parser = within::<u64>(16..=1024))]
    pub segment_mib: u64,
    /// The next snapshot is taken when the log has grown by at least this size, 1–65536 MiB, and
    /// also by --snapshot-ratio-percent
    #[arg(long, env = "OUTRIGGER_SNAPSHOT_FLOOR_MIB", value_name = "MIB", default_value_t = 64, value_parser = within::<u64>(1..=65_536))]
    pub snapshot_floor_mib: u64,
    /// The next snapshot is taken when the log has grown by this percentage of the last snapshot's
    /// size, 0–10000, and also by --snapshot-floor-mib
    #[arg(long, env = "OUTRIGGER_SNAPSHOT_RATIO_PERCENT", value_name = "PERCENT", default_value_t = 100, value_parser = within::<u64>(0..=10_000))]
    pub snapshot_ratio_percent: u64,
    /// Number of snapshots to keep, 1–16
    #[arg(long, env = "OUTRIGGER_KEEP_SNAPSHOTS", value_name = "N", default_value_t = 2, value_parser = within::<usize>(1..=16))]
    pub keep_snapshots: usize,
    /// How much of the old log to keep after a snapshot, 0–65536 MiB. Slow followers can then catch
    /// up without the snapshot
    #[arg(long, env = "OUTRIGGER_KEEP_TRAILING_MIB", value_name = "MIB", default_value_t = 16, value_parser = within::<u64>(0..=65_536))]
    pub keep_trailing_mib: u64,
    /// Limit for the keys and values of the store, or for a program's tables, 0–16777216 MiB. At it,
    /// only reads and deletes go on; 0 disables the limit
    #[arg(long, env = "OUTRIGGER_QUOTA_MIB", value_name = "MIB", default_value_t = 0, value_parser = within::<u64>(0..=1 << 24))]
    pub quota_mib: u64,
    /// Disk space to keep free, 0–16777216 MiB, and an eighth of the disk at most. With less, only reads
    /// and deletes go on
    #[arg(long, env = "OUTRIGGER_MIN_FREE_MIB", value_name = "MIB", default_value_t = 256, value_parser = within::<u64>(0..=1 << 24))]
    pub min_free_mib: u64,
    /// Maximum rate for taking a snapshot and for sending one to a node, 0–65536 MiB per second; 0
    /// disables the limit
    #[arg(long, env = "OUTRIGGER_SNAPSHOT_RATE_MIB", value_name = "MIB", default_value_t = 64, value_parser = within::<u64>(0..=65_536))]
    pub snapshot_rate_mib: u64,
    /// Compare the copies of a program after this time, if it has run meanwhile, 0–86400000 ms. 0:
    /// only for `outrigger compare`. `outrigger dev` sets 3000
    #[arg(long, env = "OUTRIGGER_COMPARE_INTERVAL_MS", value_name = "MS", default_value_t = 600_000, value_parser = within::<u32>(0..=86_400_000))]
    pub compare_interval_ms: u32,
    /// Maximum time that a request waits at this node, 100–3600000 ms
    #[arg(long, env = "OUTRIGGER_REQUEST_TIMEOUT_MS", value_name = "MS", default_value_t = 10_000, value_parser = within::<u32>(100..=3_600_000))]
    pub request_timeout_ms: u32,
    /// Do not wait for the disk: acknowledged writes can be lost in a power failure. `outrigger
    /// status` shows this setting
    #[arg(long, env = "OUTRIGGER_UNSAFE_NO_FSYNC", default_value_t = false, value_parser = BoolishValueParser::new(), num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub unsafe_no_fsync: bool,
}

/// Returns the default of `--etcd-port`. `None` if it would be too high.
pub fn default_etcd_port(port_base: u16) -> Option<u16> {
    match port_base {
        0 => Some(0),
        PORT_BASE => Some(ETCD_PORT),
        _ => port_base.checked_add(5),
    }
}

const EXIT_CODES: &str = "\
Exit codes:
   0  stopped by a signal, or left the cluster
   1  unexpected failure
   2  wrong flag, configuration or cluster key
   3  cannot listen: the address is in use
   4  data directory not writable, or used by another process
  11  log, snapshot or identity damaged, or written by another version
  12  data directory of another cluster or node
  13  a write or sync of the log failed
  14  no space left on the disk
  15  old or copied data directory, or a copy that differs: the node must start over as a new node
  16  no free file descriptor, memory or thread
A restart does not help after 2, 11, 12 or 13.";
