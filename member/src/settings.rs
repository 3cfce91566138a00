//! Settings of the process. Each field of [`Flags`] defines a setting with its default and range.
//! See [`protocol::settings`] for the sources of values.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use protocol::keys::{KEY_FILE, KeyFile};
use protocol::member::{MAX_ADDRESS_BYTES, MAX_SEEDS, check_text};
use protocol::settings::{Common, DaemonSettings, SettingError, Sources, within};
use serde::Serialize;

use crate::seeds::Seed;
use crate::swim::Settings;
use crate::swim::member::MAX_NAME_BYTES;

/// Offset of the highest port of the node, which is the raft port.
const LAST_OFFSET: u16 = 4;

/// All settings that a flag, variable or file can set.
#[derive(Debug, clap::Parser, Serialize)]
#[command(name = "member", version = protocol::release::version(), about = "Gossip membership daemon of Outrigger")]
pub struct Flags {
    /// TOML file with these settings; write names with underscores (`port_base = 6000`)
    #[arg(long, env = "OUTRIGGER_MEMBER_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    config: Option<PathBuf>,
    #[command(flatten)]
    #[serde(flatten)]
    common: Common,
    /// Data directory of the node. This process uses member/ and member.sock in it
    #[arg(long, env = "OUTRIGGER_DATA_DIR", value_name = "DIR", default_value = "data")]
    data_dir: PathBuf,
    /// Name of the node, for display [default: the host name]
    #[arg(long, env = "OUTRIGGER_NAME")]
    name: Option<String>,
    /// IP address to listen on
    #[arg(long, env = "OUTRIGGER_BIND", value_name = "IP", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    bind: IpAddr,
    /// Host name or IP address at which the other nodes reach this node [default: --bind]
    #[arg(long, env = "OUTRIGGER_ADVERTISE", value_name = "HOST")]
    advertise: Option<String>,
    /// First port of the node. Gossip uses this UDP port. With --introducer, the next port accepts
    /// new members. With 0, the system chooses all ports
    #[arg(long, env = "OUTRIGGER_PORT_BASE", value_name = "PORT", default_value_t = 6_000, value_parser = within::<u16>(0..=u16::MAX - LAST_OFFSET))]
    port_base: u16,
    /// UDP port for gossip [default: port base]
    #[arg(long, env = "OUTRIGGER_GOSSIP_PORT", value_name = "PORT")]
    gossip_port: Option<u16>,
    /// UDP port of the introducer [default: port base + 1]
    #[arg(long, env = "OUTRIGGER_INTRODUCER_PORT", value_name = "PORT")]
    introducer_port: Option<u16>,
    /// Also accept RPCs on this loopback port, without authentication: every local process can
    /// change the membership. For tests [default: only the socket member.sock]
    #[arg(long, hide = true, env = "OUTRIGGER_MEMBER_RPC_PORT", value_name = "PORT")]
    rpc_port: Option<u16>,
    /// Also accept new members on a second UDP port, --introducer-port. New members can use it as a
    /// fixed address to join
    #[arg(long, env = "OUTRIGGER_INTRODUCER", value_parser = BoolishValueParser::new(), num_args = 0..=1, default_missing_value = "true", require_equals = true, default_value_t = false)]
    introducer: bool,
    /// Gossip or introducer address of another member to join; repeat the flag or separate with
    /// commas. The process tries it again until it succeeds
    #[arg(long, env = "OUTRIGGER_SEED", value_name = "HOST:PORT", value_delimiter = ',')]
    seed: Vec<String>,
    /// File that gets the process id and addresses as JSON when the process is ready
    #[arg(long, env = "OUTRIGGER_MEMBER_READY_FILE", value_name = "FILE")]
    ready_file: Option<PathBuf>,
    /// File with the cluster key, which all nodes share. If it does not exist, the process waits
    /// until raft has written it [default: cluster.key in the data directory]
    #[arg(long, env = "OUTRIGGER_KEY_FILE", value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Time between two probes, 50–60000 ms
    #[arg(long, env = "OUTRIGGER_PROBE_INTERVAL_MS", value_name = "MS", default_value_t = Settings::default().probe_interval_ms, value_parser = within::<u64>(50..=60_000))]
    probe_interval_ms: u64,
    /// How long a member may take to answer a probe, before other members probe it, too: at least
    /// 10 ms, and less than half of --probe-interval-ms
    #[arg(long, env = "OUTRIGGER_PROBE_TIMEOUT_MS", value_name = "MS", default_value_t = Settings::default().probe_timeout_ms)]
    probe_timeout_ms: u64,
    /// A member that does not answer is declared dead after at least this number of probe
    /// intervals, 1–100. In a group of more than 10 members, it takes longer
    #[arg(long, env = "OUTRIGGER_SUSPICION_MULTIPLIER", value_name = "N", default_value_t = Settings::default().suspicion_multiplier, value_parser = within::<u32>(1..=100))]
    suspicion_multiplier: u32,
    /// Time between attempts to reach seeds and dead members, 1000–3600000 ms
    #[arg(long, env = "OUTRIGGER_REJOIN_INTERVAL_MS", value_name = "MS", default_value_t = Settings::default().rejoin_interval_ms, value_parser = within::<u64>(1_000..=3_600_000))]
    rejoin_interval_ms: u64,
}

/// Checked configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// Data directory of the node.
    pub data_dir: PathBuf,
    /// Name for display; None uses `member-ID`.
    pub name: Option<String>,
    /// IP address to listen on.
    pub bind: IpAddr,
    /// Host name or IP address at which the other members reach this one. Resolved at the start.
    pub advertise: String,
    /// UDP port for gossip; 0 = chosen by the system.
    pub gossip_port: u16,
    /// UDP port of the introducer; 0 = chosen by the system. None: not an introducer.
    pub introducer_port: Option<u16>,
    /// TCP port for RPCs; 0 = chosen by the system. None: only the Unix socket.
    pub rpc_port: Option<u16>,
    /// Members to join.
    pub seeds: Vec<Seed>,
    /// File for process id and addresses.
    pub ready_file: Option<PathBuf>,
    /// File with the cluster key.
    pub key_file: KeyFile,
    /// Settings of the protocol.
    pub settings: Settings,
}

impl DaemonSettings for Flags {
    type Config = Config;

    fn common(&self) -> &Common {
        &self.common
    }

    fn check(&mut self, sources: &Sources) -> Result<Config, SettingError> {
        let base = self.port_base;
        let port = |own: &mut Option<u16>, offset| {
            *own.get_or_insert(if base == 0 { 0 } else { base + offset })
        };
        let introducer_port = port(&mut self.introducer_port, 1);
        Ok(Config {
            advertise: self.checked_advertise(sources)?,
            gossip_port: port(&mut self.gossip_port, 0),
            introducer_port: self.introducer.then_some(introducer_port),
            rpc_port: self.rpc_port,
            name: self.checked_name(sources)?,
            seeds: self.checked_seeds(sources)?,
            key_file: KeyFile::new(
                self.key_file.get_or_insert_with(|| self.data_dir.join(KEY_FILE)).clone(),
            ),
            settings: self.checked_settings(sources)?,
            bind: self.bind,
            data_dir: self.data_dir.clone(),
            ready_file: self.ready_file.clone(),
        })
    }
}

impl Flags {
    fn checked_advertise(&mut self, sources: &Sources) -> Result<String, SettingError> {
        self.advertise = given(self.advertise.as_deref());
        if let Some(host) = &self.advertise {
            let checked = check_text("advertise", host, MAX_ADDRESS_BYTES);
            checked.map_err(|error| sources.wrong("advertise", format_args!("{host:?}"), error))?;
        } else if self.bind.is_unspecified() {
            let reason = "also needs --advertise: the host name or IP address at which the other nodes reach this node";
            return Err(sources.wrong("bind", self.bind, reason));
        }
        Ok(self.advertise.get_or_insert(self.bind.to_string()).clone())
    }

    fn checked_name(&mut self, sources: &Sources) -> Result<Option<String>, SettingError> {
        self.name = given(self.name.as_deref()).or_else(host_name);
        if let Some(name) = &self.name {
            let checked = check_text("name", name, MAX_NAME_BYTES);
            checked.map_err(|error| sources.wrong("name", format_args!("{name:?}"), error))?;
        }
        Ok(self.name.clone())
    }

    fn checked_seeds(&mut self, sources: &Sources) -> Result<Vec<Seed>, SettingError> {
        self.seed.retain(|text| !text.trim().is_empty());
        let parse = |text: &String| {
            text.parse().map_err(|error| sources.wrong("seed", format_args!("{text:?}"), error))
        };
        let mut seeds = self.seed.iter().map(parse).collect::<Result<Vec<Seed>, _>>()?;
        seeds.sort_unstable();
        seeds.dedup();
        if seeds.len() > MAX_SEEDS {
            let count = format_args!("{} values", seeds.len());
            return Err(sources.wrong(
                "seed",
                count,
                format_args!("more than the limit of {MAX_SEEDS}"),
            ));
        }
        Ok(seeds)
    }

    fn checked_settings(&self, sources: &Sources) -> Result<Settings, SettingError> {
        let longest_ms = self.probe_interval_ms / 2 - 1;
        sources.within("probe_timeout_ms", self.probe_timeout_ms, (10, longest_ms))?;
        Ok(Settings {
            probe_interval_ms: self.probe_interval_ms,
            probe_timeout_ms: self.probe_timeout_ms,
            suspicion_multiplier: self.suspicion_multiplier,
            rejoin_interval_ms: self.rejoin_interval_ms,
            ..Settings::default()
        })
    }
}

/// Treats an empty value as not set, because configuration templates can create empty values.
fn given(text: Option<&str>) -> Option<String> {
    text.map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned)
}

/// Returns the host name, if it is a valid member name.
fn host_name() -> Option<String> {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?;
    let name: String = name.trim().chars().filter(|c| !c.is_control()).collect();
    (!name.is_empty() && name.len() <= MAX_NAME_BYTES).then_some(name)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use protocol::settings;

    use super::*;

    fn load(args: &[&str]) -> Result<Config, SettingError> {
        let loaded = settings::load::<Flags>([&["member"], args].concat());
        loaded.map(|loaded| loaded.config)
    }

    #[test]
    fn defaults_match_documentation() {
        let config = load(&[]).unwrap();
        assert_eq!(
            (config.gossip_port, config.introducer_port, config.rpc_port),
            (6_000, None, None)
        );
        assert_eq!(
            (config.bind.to_string(), config.advertise.as_str()),
            ("127.0.0.1".into(), "127.0.0.1")
        );
        assert_eq!(config.data_dir, Path::new("data"));
        assert_eq!(config.key_file.path(), Path::new("data/cluster.key"));
        assert_eq!(config.settings, Settings::default());
        assert!(config.seeds.is_empty());
    }

    #[test]
    fn flags_override_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("member.toml");
        let text =
            "port_base = 7000\nintroducer = true\nseed = [\"a:1\", \"b:2\"]\nname = \"file\"";
        std::fs::write(&path, text).unwrap();
        let load_file =
            |args: &[&str]| load(&[&["--config", path.to_str().unwrap()], args].concat()).unwrap();
        let config = load_file(&["--name", "flag"]);
        assert_eq!((config.gossip_port, config.introducer_port), (7_000, Some(7_001)));
        assert_eq!((config.name.as_deref(), config.seeds.len()), (Some("flag"), 2));
        let config = load_file(&["--introducer=0", "--seed", "c:3", "--port-base=0"]);
        assert_eq!((config.gossip_port, config.introducer_port, config.rpc_port), (0, None, None));
        assert_eq!(config.seeds.iter().map(ToString::to_string).collect::<Vec<_>>(), ["c:3"]);
    }

    #[test]
    fn invalid_value_error_names_valid_range() {
        for (args, expected) in [
            (&["--bind", "host"][..], "bind = \"host\": invalid IP address"),
            (&["--bind", "0.0.0.0"], "needs --advertise"),
            (&["--port-base", "65532"], "port_base = 65532: must be 0 to 65531 (flag --port-base)"),
            (&["--seed", "nowhere"], "host:port"),
            (&["--seed", "a:0"], "host:port"),
            (&["--name", &"n".repeat(65)], "more than the limit of 64"),
            (&["--probe-interval-ms", "49"], "50 to 60000"),
            (&["--probe-timeout-ms", "250"], "10 to 249"),
            (&["--suspicion-multiplier", "0"], "1 to 100"),
            (&["--rejoin-interval-ms", "5"], "1000 to 3600000"),
            (&["--config", "/nowhere/toml"], "cannot read configuration file \"/nowhere/toml\""),
        ] {
            let error = load(args).unwrap_err().to_string();
            assert!(error.contains(expected), "{args:?}: {error}");
        }
    }

    #[test]
    fn empty_values_count_as_not_set() {
        let empty = load(&["--advertise", "", "--seed", "", "--name", ""]).unwrap();
        assert_eq!((empty.advertise.as_str(), empty.seeds.len()), ("127.0.0.1", 0));
        assert_ne!(empty.name.as_deref(), Some(""));
    }
}
