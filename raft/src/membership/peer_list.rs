//! The file of `raft --peers`: the addresses of a cluster that runs without gossip.

use std::ffi::OsString;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protocol::client::introduction::MAX_PEERS;
use protocol::member::MAX_ADDRESS_BYTES;
use protocol::text_file;
use serde::Deserialize;

/// Large enough for [`MAX_PEERS`] nodes with the longest addresses.
const MAX_FILE_BYTES: u64 = 64 * 1024;

/// The content of a peers file, and which entry is this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerList {
    path: PathBuf,
    /// Position of this node, from 0.
    position: usize,
    peers: Arc<[String]>,
    apis: Arc<[String]>,
}

/// Why a peers file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PeerListError {
    /// The file cannot be read.
    #[error("cannot read the file: {0}")]
    Unreadable(#[from] io::Error),
    /// The file is too long.
    #[error("the file has more than {MAX_FILE_BYTES} bytes")]
    TooLong,
    /// The file is not JSON, or has other fields.
    #[error("{0}. Write {{\"peers\": [\"host:port\", …], \"apis\": [\"host:port\", …]}}")]
    Malformed(#[from] serde_json::Error),
    /// The list is empty.
    #[error("the list of peers is empty. Add the raft address of each node")]
    Empty,
    /// The list is too long.
    #[error("{0} peers are more than the limit of {MAX_PEERS}")]
    TooMany(usize),
    /// The two lists have different lengths.
    #[error("the file has {peers} peers and {apis} apis. Write one address per node in both lists")]
    Uneven {
        /// Number of raft addresses.
        peers: usize,
        /// Number of HTTP addresses.
        apis: usize,
    },
    /// Other nodes cannot connect to an address.
    #[error("{0:?} is not the address of a node. Write host:port or [ipv6]:port")]
    NoAddress(String),
    /// An address appears twice.
    #[error("{0} is listed twice. Each node needs its own addresses")]
    Doubled(String),
    /// The list has no such entry.
    #[error("must be 1 to {peers}, the position of this node in the list")]
    NoSuchId {
        /// Number of entries.
        peers: usize,
    },
}

/// The first place at which two lists of peers differ.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("peer {id} is {theirs} there and {ours} here")]
pub struct Difference {
    /// Number of the entry, from 1.
    pub id: usize,
    /// Address in this node's list.
    pub ours: String,
    /// Address in the other list.
    pub theirs: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Content {
    peers: Vec<String>,
    apis: Vec<String>,
}

impl PeerList {
    /// Reads the file. `id` is the number of this node in the list, from 1.
    ///
    /// # Errors
    /// See [`PeerListError`].
    pub fn read(path: &Path, id: usize) -> Result<Self, PeerListError> {
        let text = match text_file::read(path, MAX_FILE_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => {
                return Err(PeerListError::TooLong);
            }
            text => text?,
        };
        let Content { peers, apis } = serde_json::from_slice(text.as_bytes())?;
        check(&peers, &apis)?;
        let position = id.checked_sub(1).filter(|position| *position < peers.len());
        let position = position.ok_or(PeerListError::NoSuchId { peers: peers.len() })?;
        let path = path.to_owned();
        Ok(Self { path, position, peers: peers.into(), apis: apis.into() })
    }

    /// Creates the list of node `id`, without a file.
    #[cfg(test)]
    pub(crate) fn of(peers: &[&str], id: usize) -> Self {
        let peers: Arc<[String]> = peers.iter().map(|peer| (*peer).to_owned()).collect();
        Self { path: PathBuf::new(), position: id - 1, apis: Arc::clone(&peers), peers }
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path of the key file: the name of the peers file with `.key` at its end.
    pub fn key_file(&self) -> PathBuf {
        let mut path = OsString::from(&self.path);
        path.push(".key");
        path.into()
    }

    /// Whether this node is the first in the list, which creates the cluster.
    pub fn is_first(&self) -> bool {
        self.position == 0
    }

    /// Returns the raft addresses of all nodes.
    pub fn peers(&self) -> &Arc<[String]> {
        &self.peers
    }

    /// Returns the raft addresses of the other nodes.
    pub fn others(&self) -> impl Iterator<Item = &String> {
        let others = self.peers.iter().enumerate().filter(|(at, _)| *at != self.position);
        others.map(|(_, address)| address)
    }

    /// Returns the raft address of this node.
    pub fn raft_address(&self) -> &str {
        &self.peers[self.position]
    }

    /// Returns the HTTP address of this node.
    pub fn http_address(&self) -> &str {
        &self.apis[self.position]
    }

    /// Returns host and port of the raft address of this node.
    pub fn raft(&self) -> (&str, u16) {
        split(self.raft_address()).expect("checked when it was read")
    }

    /// Returns host and port of the HTTP address of this node.
    pub fn http(&self) -> (&str, u16) {
        split(self.http_address()).expect("checked when it was read")
    }

    /// Returns the IP address to listen on. For a host name, these are all addresses, because the
    /// name can have several.
    pub fn bind(&self) -> IpAddr {
        let ip = |host: &str| match host {
            "localhost" => Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            _ => host.parse().ok(),
        };
        let (raft, http) = (ip(self.raft().0), ip(self.http().0));
        let all: IpAddr = match raft {
            Some(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
            Some(IpAddr::V4(_)) | None => Ipv4Addr::UNSPECIFIED.into(),
        };
        raft.filter(|_| raft == http).unwrap_or(all)
    }

    /// Compares this list with the list of another node. One list may be longer: new nodes are
    /// added at the end.
    pub fn difference(&self, theirs: &[String]) -> Option<Difference> {
        let mut pairs = self.peers.iter().zip(theirs).enumerate();
        let (at, (ours, theirs)) = pairs.find(|(_, (ours, theirs))| ours != theirs)?;
        Some(Difference { id: at + 1, ours: ours.clone(), theirs: theirs.clone() })
    }
}

fn check(peers: &[String], apis: &[String]) -> Result<(), PeerListError> {
    match peers.len() {
        0 => return Err(PeerListError::Empty),
        1..=MAX_PEERS => {}
        many => return Err(PeerListError::TooMany(many)),
    }
    if peers.len() != apis.len() {
        return Err(PeerListError::Uneven { peers: peers.len(), apis: apis.len() });
    }
    let all: Vec<&String> = peers.iter().chain(apis).collect();
    for (at, address) in all.iter().enumerate() {
        if address.len() > MAX_ADDRESS_BYTES || split(address).is_none() {
            return Err(PeerListError::NoAddress(
                address.chars().take(MAX_ADDRESS_BYTES).collect(),
            ));
        }
        if all[..at].iter().any(|other| other.eq_ignore_ascii_case(address)) {
            return Err(PeerListError::Doubled((*address).clone()));
        }
    }
    Ok(())
}

/// Returns host and port, if other nodes can connect to them.
fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port != 0)?;
    let in_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_right = match in_brackets {
        Some(host) => host.parse().is_ok_and(|ip: IpAddr| ip.is_ipv6() && !ip.is_unspecified()),
        None => is_host(host),
    };
    is_right.then_some((in_brackets.unwrap_or(host), port))
}

/// Whether this is a host name, or an IPv4 address of a node.
fn is_host(host: &str) -> bool {
    let is_letter = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    let is_unspecified = || host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    !host.is_empty() && host.chars().all(is_letter) && !is_unspecified()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn read(text: &str, id: usize) -> Result<PeerList, PeerListError> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("peers.json");
        fs::write(&path, text).unwrap();
        PeerList::read(&path, id)
    }

    fn three(id: usize) -> PeerList {
        let text = r#"{"peers": ["a:1", "b:1", "c:1"], "apis": ["a:2", "b:2", "c:2"]}"#;
        read(text, id).unwrap()
    }

    #[test]
    fn id_selects_the_addresses_of_the_node() {
        let list = three(2);
        assert_eq!((list.raft(), list.http()), (("b", 1), ("b", 2)));
        assert_eq!(list.others().collect::<Vec<_>>(), ["a:1", "c:1"]);
        assert!(three(1).is_first() && !list.is_first());
        assert!(list.key_file().ends_with("peers.json.key"));
    }

    #[test]
    fn invalid_peers_files_are_refused() {
        let longest = format!("{}:1", "x".repeat(300));
        for (text, id, reason) in [
            ("", 1, "line 1"),
            ("[]", 1, r#"Write {"peers": ["host:port", …]"#),
            (r#"{"peers": ["a:1"]}"#, 1, "apis"),
            (r#"{"peers": ["a:1"], "apis": ["a:2"], "extra": 1}"#, 1, "extra"),
            (r#"{"peers": [], "apis": []}"#, 1, "is empty"),
            (r#"{"peers": ["a:1", "b:1"], "apis": ["a:2"]}"#, 1, "2 peers and 1 apis"),
            (r#"{"peers": ["a:1", "A:1"], "apis": ["a:2", "b:2"]}"#, 1, "A:1 is listed twice"),
            (r#"{"peers": ["a:1"], "apis": ["a:1"]}"#, 1, "a:1 is listed twice"),
            (r#"{"peers": ["a"], "apis": ["a:2"]}"#, 1, "host:port"),
            (r#"{"peers": ["a:0"], "apis": ["a:2"]}"#, 1, "host:port"),
            (r#"{"peers": ["0.0.0.0:1"], "apis": ["a:2"]}"#, 1, "host:port"),
            (r#"{"peers": ["::1:1"], "apis": ["a:2"]}"#, 1, "host:port"),
            (r#"{"peers": ["a:1"], "apis": ["a:2"]}"#, 0, "must be 1 to 1"),
            (r#"{"peers": ["a:1"], "apis": ["a:2"]}"#, 2, "must be 1 to 1"),
            (&format!(r#"{{"peers": ["{longest}"], "apis": ["a:2"]}}"#), 1, "host:port"),
            (&" ".repeat(70_000), 1, "more than 65536 bytes"),
        ] {
            let error = read(text, id).unwrap_err().to_string();
            assert!(error.contains(reason), "{text}: {error}");
        }
        let missing = PeerList::read(Path::new("/nowhere/peers.json"), 1).unwrap_err().to_string();
        assert!(missing.contains("cannot read"), "{missing}");
    }

    #[test]
    fn node_listens_on_its_own_address() {
        for (raft, http, bind) in [
            ("10.0.0.1:1", "10.0.0.1:2", "10.0.0.1"),
            ("[::1]:1", "[::1]:2", "::1"),
            ("localhost:1", "127.0.0.1:2", "127.0.0.1"),
            ("10.0.0.1:1", "10.1.0.1:2", "0.0.0.0"),
            ("node1:1", "node1:2", "0.0.0.0"),
        ] {
            let list = read(&format!(r#"{{"peers": ["{raft}"], "apis": ["{http}"]}}"#), 1);
            assert_eq!(list.unwrap().bind().to_string(), bind, "{raft}");
        }
    }

    #[test]
    fn lists_fit_if_one_is_the_beginning_of_the_other() {
        let peers = |text: &[&str]| text.iter().map(|peer| (*peer).to_owned()).collect::<Vec<_>>();
        for (theirs, differs_at) in [
            (&["a:1", "b:1", "c:1"][..], None),
            (&["a:1", "b:1", "c:1", "d:1"], None),
            (&["a:1"], None),
            (&["b:1", "a:1", "c:1"], Some(1)),
            (&["a:1", "b:1", "d:1"], Some(3)),
        ] {
            let difference = three(1).difference(&peers(theirs));
            assert_eq!(difference.map(|difference| difference.id), differs_at, "{theirs:?}");
        }
    }
}
