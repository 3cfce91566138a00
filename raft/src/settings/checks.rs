//! Checks the settings, and derives the values that are not set.

use std::fmt::Display;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use protocol::keys::{KEY_FILE, KeyFile};
use protocol::settings::{Common, DaemonSettings, Preset, SettingError, Source, Sources};
use protocol::token::Token;
use protocol::wire::Endpoint;
use rustls::ServerConfig;

use super::{Bootstrap, ClientAccess, ELECTION_TIMEOUT_MAX_MS, HEARTBEAT_MS, ORIGINAL, Settings};
use crate::api::http::{cors, https};
use crate::membership::peer_list::{PeerList, PeerListError};
use crate::pipeline::snapshot_capture::Schedule;

/// The longest host name fits.
const MAX_URL_BYTES: usize = 300;

/// How a node finds its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Discovery {
    /// By gossip, from the member daemon at this address.
    Gossip(Endpoint),
    /// By asking the addresses in the peers file.
    Peers(PeerList),
}

/// Settings after their values were checked.
#[derive(Clone, Debug)]
pub struct Config {
    /// Directory of the node; raft uses `raft/` in it.
    pub data_dir: PathBuf,
    /// File with the cluster key.
    pub key_file: KeyFile,
    /// Token with which a new node gets the cluster key.
    pub join_token: Option<Token>,
    /// Raft addresses of nodes that must not be in another cluster than this node alone.
    pub same_cluster_as: Vec<String>,
    /// Access of clients to this node.
    pub access: ClientAccess,
    /// Name of the node, for operators; not unique.
    pub name: String,
    /// IP address to listen on.
    pub bind: IpAddr,
    /// Host name or IP address at which other nodes reach this node.
    pub advertise: String,
    /// Port for peers and clients; zero = any free port.
    pub raft_port: u16,
    /// Port for HTTP; zero = any free port.
    pub http_port: u16,
    /// Port for the API of etcd, if it is served; zero = any free port.
    pub etcd_port: Option<u16>,
    /// URL of that port, if it does not follow from `advertise`.
    pub etcd_url: Option<String>,
    /// How long an HTTP connection stays open without a request.
    pub http_idle_timeout: Duration,
    /// How this node finds its peers.
    pub discovery: Discovery,
    /// Address of the state machine.
    pub state_machine: Endpoint,
    /// Unix socket for clients in the same program. They need no credentials.
    pub client_socket: Option<PathBuf>,
    /// When to create a cluster; `None` = never.
    pub bootstrap: Option<Bootstrap>,
    /// File with the state of a new cluster.
    pub load: Option<PathBuf>,
    /// File to write when the process is ready.
    pub ready_file: Option<PathBuf>,
    /// Unit of all timers of the core.
    pub tick: Duration,
    /// Time between heartbeats, in ticks.
    pub heartbeat_ticks: u32,
    /// Shortest election timeout, in ticks.
    pub election_ticks_min: u32,
    /// Longest election timeout, in ticks.
    pub election_ticks_max: u32,
    /// How long `--bootstrap` first looks for an existing cluster.
    pub discovery_window: Duration,
    /// How long a learner must be caught up and alive before it becomes a voter.
    pub promote_after: Duration,
    /// Target number of voters, 1–9.
    pub target_voters: usize,
    /// Maximum number of learners.
    pub max_learners: usize,
    /// Minimum number of voters to keep when nodes leave or fail.
    pub min_voters: usize,
    /// How long a node must be unreachable before it is removed.
    pub dead_after: Duration,
    /// Whether SIGTERM means to leave the cluster.
    pub leave_on_terminate: bool,
    /// Longest time to try to leave.
    pub leave_timeout: Duration,
    /// Memory for payloads of the newest entries, in bytes.
    pub log_cache_bytes: usize,
    /// Size of a log segment, in bytes.
    pub segment_bytes: u64,
    /// When to take a snapshot.
    pub snapshot_schedule: Schedule,
    /// Number of snapshots to keep.
    pub keep_snapshots: usize,
    /// Bytes of log entries to keep although a snapshot contains them.
    pub keep_trailing_bytes: u64,
    /// Most bytes of keys and values in the store; `None` = no limit.
    pub quota_bytes: Option<u64>,
    /// Bytes of the disk to keep free.
    pub min_free_bytes: u64,
    /// Maximum rate for taking a snapshot, and for sending one; `None` = no limit.
    pub snapshot_bytes_per_s: Option<u64>,
    /// Time between two comparisons of the copies; `None` = only on request.
    pub compare_interval: Option<Duration>,
    /// Longest wait of a request at this node.
    pub request_timeout: Duration,
    /// Whether the log is synced. `false` can lose acknowledged writes.
    pub fsync: bool,
}

impl Config {
    /// Returns the peers file, if the node runs without gossip.
    pub fn peers(&self) -> Option<&PeerList> {
        match &self.discovery {
            Discovery::Gossip(_) => None,
            Discovery::Peers(peers) => Some(peers),
        }
    }

    /// Returns the address of the member daemon, if the node uses gossip.
    pub fn member(&self) -> Option<&Endpoint> {
        match &self.discovery {
            Discovery::Gossip(member) => Some(member),
            Discovery::Peers(_) => None,
        }
    }
}

impl DaemonSettings for Settings {
    type Config = Config;
    const PRESETS: &'static [Preset] = &[ORIGINAL];

    fn common(&self) -> &Common {
        &self.common
    }

    fn check(&mut self, sources: &Sources) -> Result<Config, SettingError> {
        let peers = self.read_peers(sources)?;
        let (tick_ms, min_ms) = (self.tick_ms, self.election_timeout_min_ms);
        // Heartbeats take at least one tick, and at most half of the shortest election timeout.
        sources.within("tick_ms", tick_ms, (1, min_ms / 2))?;
        let longest_ms = ELECTION_TIMEOUT_MAX_MS.max(min_ms.saturating_mul(2));
        let max_ms = *self.election_timeout_max_ms.get_or_insert(longest_ms);
        sources.within("election_timeout_max_ms", max_ms, (min_ms + tick_ms, 120_000))?;
        let beat_ms = HEARTBEAT_MS.min(min_ms / 3).max(tick_ms);
        let heartbeat_ms = *self.heartbeat_ms.get_or_insert(beat_ms);
        sources.within("heartbeat_ms", heartbeat_ms, (tick_ms, min_ms / 2))?;
        let host_name = host_name();
        let bind = self.bind;
        let host = || if bind.is_unspecified() { host_name.clone() } else { bind.to_string() };
        let advertise = self.advertise.get_or_insert_with(host).clone();
        check_host(&advertise, sources)?;
        let key_file = self.key_file.get_or_insert_with(|| self.data_dir.join(KEY_FILE)).clone();
        let join_token = self.join_token.as_ref().filter(|token| !token.trim().is_empty());
        let join_token = join_token.map(|token| token.parse::<Token>()).transpose();
        let join_token =
            join_token.map_err(|error| sources.wrong("join_token", "(not shown)", error))?;
        if let Some(file) = self.load.as_ref().filter(|_| join_token.is_some()) {
            let reason = "creates a cluster, but a join token joins one. Remove one of them";
            return Err(sources.wrong("load", file.display(), reason));
        }
        let is_first = peers.as_ref().is_some_and(PeerList::is_first);
        let listed_bootstrap = is_first.then_some(Bootstrap::Window);
        let api_host = peers.as_ref().map(|peers| peers.http().0.to_owned());
        let etcd_url = self.checked_etcd_url(sources)?;
        let etcd_host = etcd_url.as_ref().and_then(|url| Some(url.split_once("://")?.1.to_owned()));
        let own_hosts = [advertise.clone()].into_iter().chain(api_host).chain(etcd_host);
        let discovery = if let Some(peers) = peers {
            Discovery::Peers(peers)
        } else {
            let socket = self.data_dir.join("member.sock");
            Discovery::Gossip(endpoint("member", &mut self.member, &socket, sources)?)
        };
        Ok(Config {
            key_file: KeyFile::new(key_file),
            // A token proves that a cluster exists.
            bootstrap: self.bootstrap.filter(|_| join_token.is_none()).or(listed_bootstrap),
            join_token,
            same_cluster_as: self.same_cluster_as.clone(),
            access: ClientAccess {
                auth: self.client_auth,
                https: self.checked_certificate(sources)?,
                http_hosts: self.http_host.iter().cloned().chain(own_hosts).collect(),
                http_origins: self.checked_origins(sources)?,
            },
            http_idle_timeout: millis(self.http_idle_timeout_ms),
            name: self.name.get_or_insert(host_name).clone(),
            advertise,
            bind,
            raft_port: port("raft_port", &mut self.raft_port, self.port_base, 4, sources)?,
            http_port: port("http_port", &mut self.http_port, self.port_base, 3, sources)?,
            etcd_port: self.checked_etcd_port(sources)?,
            etcd_url,
            discovery,
            state_machine: endpoint(
                "state_machine",
                &mut self.state_machine,
                &self.data_dir.join("machine.sock"),
                sources,
            )?,
            load: self.load.clone(),
            client_socket: None,
            ready_file: self.ready_file.clone(),
            tick: millis(tick_ms),
            heartbeat_ticks: heartbeat_ms / tick_ms,
            election_ticks_min: min_ms.div_ceil(tick_ms),
            election_ticks_max: max_ms.div_ceil(tick_ms),
            discovery_window: millis(self.discovery_window_ms),
            promote_after: millis(self.promote_after_ms),
            target_voters: self.target_voters,
            max_learners: self.max_learners,
            min_voters: self.min_voters,
            dead_after: millis(self.dead_after_ms),
            leave_on_terminate: self.leave_on_terminate,
            leave_timeout: millis(self.leave_timeout_ms),
            log_cache_bytes: self.log_cache_mib << 20,
            segment_bytes: self.segment_mib << 20,
            snapshot_schedule: Schedule {
                floor_bytes: self.snapshot_floor_mib << 20,
                ratio_percent: self.snapshot_ratio_percent,
            },
            keep_snapshots: self.keep_snapshots,
            keep_trailing_bytes: self.keep_trailing_mib << 20,
            quota_bytes: Some(self.quota_mib << 20).filter(|bytes| *bytes > 0),
            min_free_bytes: self.min_free_mib << 20,
            snapshot_bytes_per_s: Some(self.snapshot_rate_mib << 20).filter(|rate| *rate > 0),
            compare_interval: Some(millis(self.compare_interval_ms)).filter(|it| !it.is_zero()),
            request_timeout: millis(self.request_timeout_ms),
            fsync: !self.unsafe_no_fsync,
            data_dir: self.data_dir.clone(),
        })
    }
}

impl Settings {
    /// Reads the peers file. Its values become the defaults of other settings.
    fn read_peers(&mut self, sources: &Sources) -> Result<Option<PeerList>, SettingError> {
        let (path, id) = match (&self.peers, self.id) {
            (None, None) => return Ok(None),
            (Some(path), Some(id)) => (path, id),
            (Some(path), None) => {
                let reason = "also needs --id N, the number of this node in the file, from 1";
                return Err(sources.wrong("peers", path.display(), reason));
            }
            (None, Some(id)) => return Err(sources.wrong("id", id, "also needs --peers FILE")),
        };
        let list = match PeerList::read(path, id) {
            Ok(list) => list,
            Err(error @ PeerListError::NoSuchId { .. }) => {
                return Err(sources.wrong("id", id, format_args!("{}: {error}", path.display())));
            }
            Err(PeerListError::Unreadable(source)) => {
                return Err(unreadable("peers", path, source, sources));
            }
            Err(error) => return Err(sources.wrong("peers", path.display(), error)),
        };
        if let Some(file) = self.load.as_ref().filter(|_| id != 1) {
            let reason = "with --peers, only the node with --id 1 creates a cluster";
            return Err(sources.wrong("load", file.display(), reason));
        }
        let unused = [
            ("bootstrap", self.bootstrap.is_some()),
            ("join_token", self.join_token.as_ref().is_some_and(|token| !token.trim().is_empty())),
            ("member", self.member.is_some()),
        ];
        if let Some((key, _)) = unused.iter().find(|(_, is_set)| *is_set) {
            let reason = "cannot be combined with --peers. Remove this setting";
            return Err(sources.wrong(key, "(set)", reason));
        }
        let ((host, raft_port), (_, http_port)) = (list.raft(), list.http());
        agree("raft_port", &mut self.raft_port, raft_port, sources)?;
        agree("http_port", &mut self.http_port, http_port, sources)?;
        agree("advertise", &mut self.advertise, host.to_owned(), sources)?;
        self.key_file.get_or_insert_with(|| list.key_file());
        self.name.get_or_insert_with(|| format!("node{id}"));
        if *sources.of("bind") == Source::Default {
            self.bind = list.bind();
        }
        Ok(Some(list))
    }

    fn checked_etcd_port(&mut self, sources: &Sources) -> Result<Option<u16>, SettingError> {
        match (self.etcd, self.etcd_port) {
            (false, None) => Ok(None),
            (false, Some(port)) => Err(sources.wrong("etcd_port", port, "also needs --etcd")),
            (true, chosen) => {
                self.etcd_port = chosen.or(super::default_etcd_port(self.port_base));
                port("etcd_port", &mut self.etcd_port, self.port_base, 5, sources).map(Some)
            }
        }
    }

    fn checked_etcd_url(&self, sources: &Sources) -> Result<Option<String>, SettingError> {
        let Some(text) = &self.etcd_url else { return Ok(None) };
        let wrong = |reason| sources.wrong("etcd_url", format_args!("{text:?}"), reason);
        let is_url = |url: String| url.starts_with("http://") || url.starts_with("https://");
        if text.len() > MAX_URL_BYTES || !cors::parse_origin(text).is_some_and(is_url) {
            return Err(wrong("must be like https://db1.example.org:2379, without a path"));
        }
        let url = text.trim().trim_end_matches('/').to_ascii_lowercase();
        self.etcd.then_some(Some(url)).ok_or_else(|| wrong("also needs --etcd"))
    }

    fn checked_origins(&self, sources: &Sources) -> Result<Vec<String>, SettingError> {
        let wanted = "must be like https://app.example.org or http://localhost:3000, without a \
                      path and without *";
        let wrong = |text| sources.wrong("http_allow_origin", format_args!("{text:?}"), wanted);
        let origins = self.http_allow_origin.iter();
        origins.map(|text| cors::parse_origin(text).ok_or_else(|| wrong(text))).collect()
    }

    fn checked_certificate(
        &self,
        sources: &Sources,
    ) -> Result<Option<Arc<ServerConfig>>, SettingError> {
        let (certificate, key) = match (&self.http_certificate, &self.http_certificate_key) {
            (None, None) => return Ok(None),
            (Some(certificate), Some(key)) => (certificate, key),
            (Some(file), None) => {
                let reason = "also needs --http-certificate-key";
                return Err(sources.wrong("http_certificate", file.display(), reason));
            }
            (None, Some(file)) => {
                let reason = "also needs --http-certificate";
                return Err(sources.wrong("http_certificate_key", file.display(), reason));
            }
        };
        https::load(certificate, key).map(Some).map_err(|(file, error)| {
            let setting =
                if file == certificate { "http_certificate" } else { "http_certificate_key" };
            unreadable(setting, file, error, sources)
        })
    }
}

/// The setting is wrong, unless a shortage is the cause.
fn unreadable(key: &str, path: &Path, source: io::Error, sources: &Sources) -> SettingError {
    if protocol::shortage::is_cause_of(&source) {
        return SettingError::Unreadable { path: path.to_owned(), source };
    }
    sources.wrong(key, path.display(), format_args!("cannot read the file: {source}"))
}

fn millis(ms: u32) -> Duration {
    Duration::from_millis(ms.into())
}

/// Uses a value from the peers file. The setting may repeat it, but not contradict it.
fn agree<T: PartialEq + Display>(
    key: &str,
    setting: &mut Option<T>,
    listed: T,
    sources: &Sources,
) -> Result<(), SettingError> {
    match setting {
        Some(other) if *other != listed => {
            let reason = format_args!("the peers file says {listed}. Remove this setting");
            Err(sources.wrong(key, other, reason))
        }
        _ => {
            *setting = Some(listed);
            Ok(())
        }
    }
}

/// Returns the port that is set, or else the port at `offset` from the base. Stores it in `port`.
fn port(
    key: &str,
    port: &mut Option<u16>,
    base: u16,
    offset: u16,
    sources: &Sources,
) -> Result<u16, SettingError> {
    let in_block = if base == 0 { Some(0) } else { base.checked_add(offset) };
    match port.or(in_block) {
        Some(found) => Ok(*port.insert(found)),
        None => Err(sources.wrong(
            "port_base",
            base,
            format_args!("{key} would be {base} + {offset}; the highest port is 65535"),
        )),
    }
}

fn endpoint(
    key: &str,
    text: &mut Option<String>,
    socket: &Path,
    sources: &Sources,
) -> Result<Endpoint, SettingError> {
    let text = text.get_or_insert_with(|| format!("unix:{}", socket.display()));
    text.parse::<Endpoint>().map_err(|error| sources.wrong(key, format_args!("{text:?}"), error))
}

/// Refuses an address that other nodes cannot use.
fn check_host(host: &str, sources: &Sources) -> Result<(), SettingError> {
    let is_letter = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    let is_right = match host.parse::<IpAddr>() {
        Ok(ip) => !ip.is_unspecified(),
        Err(_no_ip) => !host.is_empty() && host.chars().all(is_letter),
    };
    if is_right {
        return Ok(());
    }
    let wanted = "must be a host name or IP address of this node, without a port";
    Err(sources.wrong("advertise", format_args!("{host:?}"), wanted))
}

fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::Ipv4Addr;

    use protocol::settings::{Loaded, load};

    use super::*;

    fn with_file(flags: &[&str], file: &str) -> Result<Loaded<Settings>, SettingError> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft.toml");
        fs::write(&path, file).unwrap();
        load([&["raft", "--config", path.to_str().unwrap()], flags].concat())
    }

    #[test]
    fn flags_override_file_and_file_overrides_defaults() {
        let file = "port_base = 8000\nname = \"file\"";
        let config = with_file(&["--port-base", "7000"], file).unwrap().config;
        assert_eq!((config.raft_port, config.name.as_str()), (7004, "file"));
        assert_eq!(config.http_port, 7003);
        assert_eq!(
            (config.heartbeat_ticks, config.election_ticks_min, config.election_ticks_max),
            (5, 30, 60)
        );
        assert!(config.fsync);
        assert_eq!(config.bootstrap, None);
    }

    #[test]
    fn single_setting_overrides_the_preset() {
        let ticks = |flags: &[&str], file| {
            let config = with_file(flags, file).unwrap().config;
            (config.heartbeat_ticks, config.election_ticks_min, config.election_ticks_max)
        };
        assert_eq!(ticks(&["--preset=original"], ""), (37, 75, 150));
        assert_eq!(ticks(&["--preset=original"], "heartbeat_ms = 100"), (10, 75, 150));
        assert_eq!(ticks(&[], "preset = \"original\""), (37, 75, 150));
        assert_eq!(ticks(&["--preset=default"], "preset = \"original\""), (5, 30, 60));
    }

    #[test]
    fn print_config_shows_derived_defaults() {
        let text = with_file(&["--port-base=7000", "--data-dir=d"], "").unwrap().print().unwrap();
        for shown in [
            "raft_port = 7004",
            "member = \"unix:d/member.sock\"",
            "heartbeat_ms = 50",
            "# bootstrap is not set",
        ] {
            assert!(text.contains(shown), "{shown}: {text}");
        }
        assert_eq!(with_file(&[], &text).unwrap().config.raft_port, 7004);
    }

    #[test]
    fn boolean_flags_work_with_and_without_value() {
        let load = |flag| with_file(&[flag], "unsafe_no_fsync = true").unwrap().config;
        assert_eq!(load("--bootstrap").bootstrap, Some(Bootstrap::Window));
        assert_eq!(load("--bootstrap=now").bootstrap, Some(Bootstrap::Now));
        assert!(!load("--unsafe-no-fsync").fsync);
        assert!(load("--unsafe-no-fsync=false").fsync);
    }

    #[test]
    fn invalid_settings_are_named() {
        for (file, named) in [
            ("prot_base = 1", "prot_base"),
            ("port_base = 65535", "raft_port would be 65535 + 4"),
            ("heartbeat_ms = 200", "heartbeat_ms = 200: must be 10 to 150"),
            ("election_timeout_min_ms = 10", "50 to 60000"),
            ("election_timeout_max_ms = 300", "310 to 120000"),
            ("member = \"nowhere\"", "member"),
            ("http_allow_origin = [\"*\"]", "without *"),
            ("tick_ms = \"ten\"", "tick_ms"),
            ("tick_ms = 100\nelection_timeout_min_ms = 150", "tick_ms = 100: must be 1 to 75"),
            ("advertise = \"host:6004\"", "without a port"),
            ("advertise = \"\"", "advertise"),
            ("advertise = \"0.0.0.0\"", "advertise = \"0.0.0.0\": must be a host name"),
        ] {
            let error = with_file(&[], file).unwrap_err().to_string();
            assert!(error.contains(named) && error.contains("line 1"), "{file}: {error}");
        }
    }

    #[test]
    fn advertised_host_is_kept_unchanged() {
        for host in ["node-1.example", "10.0.0.1", "fd00::1"] {
            let config = with_file(&["--advertise", host], "").unwrap().config;
            assert_eq!(config.advertise, host);
        }
    }

    #[test]
    fn peers_file_sets_the_addresses_of_the_node() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("peers.json");
        let text = r#"{"peers": ["[::1]:1", "[::1]:2"], "apis": ["[::1]:3", "api.example:4"]}"#;
        fs::write(&path, text).unwrap();
        let peers = format!("--peers={}", path.display());
        let load = |flags: &[&str], file| with_file(&[&[peers.as_str()], flags].concat(), file);
        let first = load(&["--id=1"], "").unwrap().config;
        assert_eq!(
            (first.raft_port, first.http_port, first.bind.to_string()),
            (1, 3, "::1".into())
        );
        assert_eq!((first.name.as_str(), first.advertise.as_str()), ("node1", "::1"));
        assert_eq!((first.bootstrap, first.member()), (Some(Bootstrap::Window), None));
        assert!(first.key_file.path().ends_with("peers.json.key"));
        let second = load(&["--id=2", "--bind=127.0.0.1"], "").unwrap();
        assert_eq!(second.config.bootstrap, None);
        assert_eq!(second.config.bind, Ipv4Addr::LOCALHOST);
        assert!(second.config.access.http_hosts.contains(&"api.example".to_owned()));
        let printed = second.print().unwrap();
        assert_eq!(with_file(&[], &printed).unwrap().config.raft_port, 2);

        for (flags, file, reason) in [
            (&[][..], "", "also needs --id"),
            (&["--id=3"], "", "id = 3: "),
            (&["--id=3"], "", "must be 1 to 2"),
            (&["--id=0"], "", "must be 1 to 2"),
            (&["--id=1", "--bootstrap"], "", "bootstrap = (set): cannot be combined with --peers"),
            (
                &["--id=1"],
                "member = \"unix:/m\"",
                "member = (set): cannot be combined with --peers",
            ),
            (&["--id=1", "--raft-port=9"], "", "raft_port = 9: the peers file says 1"),
        ] {
            let error = load(flags, file).unwrap_err().to_string();
            assert!(error.contains(reason), "{flags:?} {file}: {error}");
        }
        let lonely = with_file(&["--id=1"], "").unwrap_err().to_string();
        assert!(lonely.contains("also needs --peers"), "{lonely}");
    }

    #[test]
    fn port_base_zero_means_any_free_port() {
        let config = with_file(&["--http-port", "80"], "port_base = 0").unwrap().config;
        assert_eq!((config.raft_port, config.http_port), (0, 80));
        assert_eq!(with_file(&[], "port_base = 0").unwrap().config.http_port, 0);
    }
}
