//! The options that all commands have.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::output::Format;

#[derive(Debug, Args)]
#[command(next_help_heading = "Common options")]
pub(crate) struct Common {
    /// Nodes to connect to, separated by commas: `host:port`, `[ipv6]:port` or `unix:/path`. For a
    /// cluster on this machine, the program outrigger takes --data DIR instead
    #[arg(long, global = true, value_name = "LIST")]
    pub(crate) endpoints: Option<String>,
    /// File with nodes to connect to, one per line; # starts a comment
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) endpoints_file: Option<PathBuf>,
    /// Format of results and errors
    #[arg(long, global = true, value_enum, default_value = "human", env = "OUTRIGGER_OUTPUT")]
    pub(crate) output: Format,
    /// Maximum time for a request, 1–3600000 ms
    /// [default: 10000; for leave: 20000; for snapshot: 600000]
    #[arg(long, global = true, value_name = "MS", env = "OUTRIGGER_TIMEOUT_MS", value_parser = clap::value_parser!(u64).range(1..=3_600_000))]
    pub(crate) timeout_ms: Option<u64>,
    /// Id of the cluster; nodes of other clusters are refused
    /// [default: the first cluster that answers]
    #[arg(long, global = true, value_name = "HEX", env = "OUTRIGGER_CLUSTER", value_parser = cluster_id)]
    pub(crate) cluster: Option<u128>,
    /// File with the cluster key. It gives all rights
    /// [default: the key of the node on this machine, or data/cluster.key]
    #[arg(long, global = true, value_name = "FILE", env = "OUTRIGGER_KEY_FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// Token to use instead of the cluster key. Prefer the environment variable: other users can
    /// see flags
    #[arg(
        long,
        global = true,
        value_name = "TOKEN",
        env = "OUTRIGGER_TOKEN",
        hide_env_values = true
    )]
    pub(crate) token: Option<String>,
    /// Send requests directly to the leader; other nodes do not forward them
    #[arg(long, global = true)]
    pub(crate) no_forward: bool,
    /// The answer to get, list or query may miss the writes of the last MS milliseconds. The first
    /// of --endpoints then answers from its own copy, even without a leader. --output json shows the age
    #[arg(long, global = true, value_name = "MS")]
    pub(crate) max_stale_ms: Option<u64>,
    /// KEY, PREFIX and --after are hexadecimal, two digits for each byte
    #[arg(long, global = true)]
    pub(crate) key_hex: bool,
    /// Session id that an earlier attempt printed. With it, a retried write is not applied twice
    #[arg(long, global = true, value_name = "HEX", requires = "sequence", value_parser = session_id)]
    pub(crate) session: Option<u64>,
    /// Sequence number that an earlier attempt printed, 1 or more
    #[arg(long, global = true, value_name = "N", requires = "session", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) sequence: Option<u64>,
    /// The command line has `--`: the words after it are only text.
    #[arg(skip)]
    pub(crate) is_escaped: bool,
}

impl Common {
    /// An empty token counts as none.
    pub(crate) fn token(&self) -> Option<&str> {
        self.token.as_deref().filter(|token| !token.trim().is_empty())
    }

    /// Returns --timeout-ms, or `default` if it is not set.
    pub(crate) fn timeout_or(&self, default: Duration) -> Duration {
        self.timeout_ms.map_or(default, Duration::from_millis)
    }
}

/// Parses a time such as `30s`.
pub(super) fn duration(text: &str) -> Result<Duration, &'static str> {
    humantime::parse_duration(text).or(Err("write a unit, such as 500ms, 30s or 2h"))
}

fn cluster_id(text: &str) -> Result<u128, &'static str> {
    let id = u128::from_str_radix(text, 16).ok().filter(|id| *id != 0);
    id.ok_or("must be up to 32 hexadecimal digits, not all 0")
}

fn session_id(text: &str) -> Result<u64, &'static str> {
    let id = u64::from_str_radix(text, 16).ok().filter(|id| *id != 0);
    id.ok_or("must be up to 16 hexadecimal digits, not all 0")
}
