//! The arguments of `outrigger dev`, from which its cluster is defined.

use std::path::PathBuf;

use clap::Args;
use raft::process::MAX_FIRST_INDEX;

use crate::supervisor::Programs;

/// Arguments of `outrigger dev`.
#[derive(Args, Debug)]
pub(crate) struct Dev {
    /// Number of nodes, 1 to 20 [default: 3, or all nodes in --data]
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=20))]
    pub(crate) nodes: Option<u16>,
    /// Keep the data in this directory. The next start uses the same data and the same program
    /// [default: a temporary directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,
    /// Begin with saved data: a file from `outrigger save`, an archive, or the directory of a stopped node
    #[arg(long, value_name = "PATH")]
    pub(crate) load: Option<PathBuf>,
    /// With an archive: begin at this entry or time, such as 10m for ten minutes ago, or
    /// 2026-05-04T14:30:00Z [default: its end]
    #[arg(long, value_name = "WHEN", requires = "load")]
    pub(crate) until: Option<String>,
    /// With --load: continue at this index, for clients that cannot read 16 digits. It must be higher than
    /// any index or revision that a client of the old cluster has seen [default: the time in microseconds]
    #[arg(long, value_name = "N", requires = "load", value_parser = clap::value_parser!(u64).range(1..=MAX_FIRST_INDEX))]
    pub(crate) first_index: Option<u64>,
    /// First port. Each node has ten ports: node 1 from 6000, node 2 from 6010 [default: 6000]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub(crate) port_base: Option<u16>,
    /// Return when the cluster is ready. `outrigger stop` stops it
    #[arg(long)]
    pub(crate) detach: bool,
    /// Run the program and the web server of outrigger.toml. The server starts again when you save a file [default: its `web_port`]
    #[arg(long, value_name = "PORT", require_equals = true)]
    #[allow(clippy::option_option, reason = "for clap, a flag whose value can be left out")]
    pub(crate) web: Option<Option<u16>>,
    /// Longest time to wait until the cluster is ready, in seconds. It begins again while a program
    /// restores a snapshot or catches up
    #[arg(long, value_name = "S", default_value_t = 60)]
    pub(crate) wait_s: u64,
    #[command(flatten)]
    pub(crate) programs: Programs,
}
