//! The hello: the first message in each direction. It names service, version, cluster and node.

use std::io;
use std::time::Duration;

use bytes::Buf as _;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::codec::MAX_FRAME_BYTES;
use super::io::Io;
use crate::level::STOP_ALL_NODES;

/// Longest wait for the hello of the peer.
pub const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

/// What to do if `raft` and its state machine are of releases that cannot work together.
const RESTART_OR_REBUILD: &str = "Restart `raft` and `state-machine` from the same release, as `outrigger upgrade` does. \
    If you use --executable, rebuild that file with this release, and run `outrigger upgrade --recompute`";

/// The service that a connection uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Service {
    /// Between `raft` processes.
    Peer = 1,
    /// From clients to `raft`.
    Client = 2,
    /// From `raft` to `state-machine`.
    StateMachine = 3,
    /// From `raft` to `member`.
    Member = 4,
    /// From health checks to `raft`.
    Health = 5,
}

impl Service {
    fn from_byte(byte: u8) -> Option<Self> {
        let all = [Self::Peer, Self::Client, Self::StateMachine, Self::Member, Self::Health];
        all.into_iter().find(|service| *service as u8 == byte)
    }

    /// Returns the lowest and highest protocol version that this build supports for the service.
    pub fn versions(self) -> (u8, u8) {
        match self {
            // Version 5: the first that later releases must still speak.
            Self::Peer => (5, 5),
            // Version 4: `join` has no seeds.
            Self::Member => (4, 4),
            // Version 2: clients learn the type of the state machine, and their queries can wait
            // for a change. `client::batch` has versions 3 and 4. So the next version for tarpc
            // is 5, and the lowest version of a tarpc client stays 2.
            Self::Client => (2, 2),
            // Version 3: one method for each request. Releases up to 0.1.22 name version 1.
            Self::StateMachine => (3, 3),
            // Version 2 is `client::operator`, whose clients name only that.
            Self::Health => (1, 2),
        }
    }

    /// Returns the longest frame of the service, without its length prefix.
    pub fn max_frame_bytes(self) -> usize {
        // A state machine is a process of the same node. It gets all writes of an entry in one message: those of its command, its
        // timers and its migrations, which each have a limit.
        if self == Self::StateMachine { 1 << 30 } else { MAX_FRAME_BYTES }
    }
}

/// First bytes of a connection, in both directions.
///
/// | offset | bytes | content |
/// |---|---|---|
/// | 0 | 4 | `OUTR` |
/// | 4 | 1 | [`Service`] |
/// | 5 | 1 | lowest supported version |
/// | 6 | 1 | highest supported version |
/// | 7 | 1 | client: 0; server: 0, or the reason for the rejection ([`HelloRefusal`]) |
/// | 8 | 16 | cluster id, big-endian; 0 = none yet |
/// | 24 | 8 | sender's node id, big-endian; 0 = not a node |
/// | 32 | 8 | sender's boot counter, big-endian |
/// | 40 | 8 | node id that the sender expects to reach, big-endian; 0 = any |
/// | 48 | 4 | CRC32C of the above, big-endian |
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The service that the sender wants or offers.
    pub service: Service,
    /// Lowest and highest supported version.
    pub versions: (u8, u8),
    /// Cluster id; zero means none yet.
    pub cluster: u128,
    /// Node id; zero for a client.
    pub node: u64,
    /// Boot counter of the node.
    pub boot: u64,
    /// Node id that the sender expects at this address; zero means any.
    pub expected: u64,
}

/// Why a connection is rejected at its hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[repr(u8)]
pub enum HelloRefusal {
    /// The supported version ranges do not overlap.
    #[error("no common protocol version")]
    Version = 1,
    /// The peer wants or offers another service.
    #[error("wrong service at this address; check the port")]
    Service = 2,
    /// Both sides have a cluster id, and the ids differ.
    #[error("the peer belongs to another cluster")]
    ForeignCluster = 3,
    /// The server is not the node that the client expects.
    #[error("another node answers at this address")]
    WrongNode = 4,
    /// A process with a higher boot counter has connected as the same node.
    #[error(
        "a newer process has already connected as this node: this process uses an old copy of the data directory"
    )]
    StaleBoot = 5,
    /// The server has reached its connection limit.
    #[error("too many connections")]
    Busy = 6,
    /// The connection does not prove that the peer may use the service.
    #[error(
        "not allowed without the cluster key. Use --key-file, or a token from `outrigger token`"
    )]
    Unauthenticated = 7,
}

impl HelloRefusal {
    fn explain(self, theirs: &Hello) -> String {
        if self != Self::Version {
            return self.to_string();
        }
        let (lowest, highest) = theirs.versions;
        if theirs.service == Service::Peer && highest < theirs.service.versions().0 {
            return format!("{self}: the peer runs a release before 0.1.0. {STOP_ALL_NODES}");
        }
        if theirs.service == Service::StateMachine && highest < theirs.service.versions().0 {
            return format!(
                "{self}: the peer was built with release 0.1.22 or earlier. {RESTART_OR_REBUILD}"
            );
        }
        let older = if lowest > theirs.service.versions().1 { "this program" } else { "the peer" };
        format!("{self}: the peer speaks versions {lowest} to {highest}; upgrade {older}")
    }

    fn from_byte(byte: u8) -> Option<Self> {
        let all = [
            Self::Version,
            Self::Service,
            Self::ForeignCluster,
            Self::WrongNode,
            Self::StaleBoot,
            Self::Busy,
            Self::Unauthenticated,
        ];
        all.into_iter().find(|refusal| *refusal as u8 == byte)
    }
}

/// Why the hello failed. No request was sent.
#[derive(Debug, thiserror::Error)]
pub enum HelloError {
    /// An I/O error.
    #[error("connection failed during the hello: {0}")]
    Io(#[from] io::Error),
    /// The peer sent no hello within [`HELLO_TIMEOUT`].
    #[error("no hello within {} s", HELLO_TIMEOUT.as_secs())]
    Timeout,
    /// The first bytes are not `OUTR`.
    #[error("the peer does not speak this protocol (first bytes {0:02x?})")]
    NotOutrigger([u8; 4]),
    /// Wrong checksum or unknown service.
    #[error("damaged hello")]
    Damaged,
    /// This side rejected the peer.
    #[error("connection rejected: {} (peer: cluster {:032x}, node {:016x}, boot {})", refusal.explain(theirs), theirs.cluster, theirs.node, theirs.boot)]
    Refused {
        /// The reason.
        refusal: HelloRefusal,
        /// The peer's hello.
        theirs: Hello,
    },
    /// The peer rejected this side.
    #[error("connection rejected by the peer: {} (peer: cluster {:032x}, node {:016x})", refusal.explain(theirs), theirs.cluster, theirs.node)]
    RefusedByPeer {
        /// The reason.
        refusal: HelloRefusal,
        /// The peer's hello.
        theirs: Hello,
    },
    /// The peer rejected this side for a reason that this version does not know.
    #[error("connection rejected by the peer: unknown reason {0}; the peer is probably newer")]
    RefusedByNewerPeer(u8),
}

impl HelloError {
    pub(super) fn is_of_other_release(&self) -> bool {
        matches!(
            self,
            Self::Refused { refusal: HelloRefusal::Version, .. }
                | Self::RefusedByPeer { refusal: HelloRefusal::Version, .. }
        )
    }
}

impl Hello {
    const BYTES: usize = 52;
    const MAGIC: [u8; 4] = *b"OUTR";

    /// Creates a hello with the versions of this build.
    pub fn new(service: Service, cluster: u128, node: u64, boot: u64) -> Self {
        Self { service, versions: service.versions(), cluster, node, boot, expected: 0 }
    }

    /// Sets the node that must answer.
    #[must_use]
    pub fn expecting(self, node: u64) -> Self {
        Self { expected: node, ..self }
    }

    /// Returns the version that a connection uses: the highest one that both sides support.
    pub fn common_version(&self, theirs: &Self) -> Option<u8> {
        let highest = self.versions.1.min(theirs.versions.1);
        (highest >= self.versions.0.max(theirs.versions.0)).then_some(highest)
    }

    fn encode(&self, refusal: Option<HelloRefusal>) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[0..4].copy_from_slice(&Self::MAGIC);
        bytes[4] = self.service as u8;
        bytes[5] = self.versions.0;
        bytes[6] = self.versions.1;
        bytes[7] = refusal.map_or(0, |refusal| refusal as u8);
        bytes[8..24].copy_from_slice(&self.cluster.to_be_bytes());
        bytes[24..32].copy_from_slice(&self.node.to_be_bytes());
        bytes[32..40].copy_from_slice(&self.boot.to_be_bytes());
        bytes[40..48].copy_from_slice(&self.expected.to_be_bytes());
        let crc = crc32c::crc32c(&bytes[..48]);
        bytes[48..].copy_from_slice(&crc.to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8; Self::BYTES]) -> Result<(Self, u8), HelloError> {
        if bytes[..4] != Self::MAGIC {
            return Err(HelloError::NotOutrigger([bytes[0], bytes[1], bytes[2], bytes[3]]));
        }
        let crc = crc32c::crc32c(&bytes[..48]).to_be_bytes();
        let service = Service::from_byte(bytes[4]).filter(|_| bytes[48..] == crc);
        let mut ids = &bytes[8..48];
        let hello = Self {
            service: service.ok_or(HelloError::Damaged)?,
            versions: (bytes[5], bytes[6]),
            cluster: ids.get_u128(),
            node: ids.get_u64(),
            boot: ids.get_u64(),
            expected: ids.get_u64(),
        };
        Ok((hello, bytes[7]))
    }

    /// Returns why this side must reject the peer: service, version, cluster or node. A cluster id
    /// of zero matches any cluster.
    fn mismatch(&self, theirs: &Self) -> Option<HelloRefusal> {
        let clusters_differ =
            self.cluster != 0 && theirs.cluster != 0 && self.cluster != theirs.cluster;
        if theirs.service != self.service {
            Some(HelloRefusal::Service)
        } else if self.common_version(theirs).is_none() {
            Some(HelloRefusal::Version)
        } else if clusters_differ {
            Some(HelloRefusal::ForeignCluster)
        } else if theirs.expected != 0 && theirs.expected != self.node {
            Some(HelloRefusal::WrongNode)
        } else {
            None
        }
    }

    /// Sends this hello as a client and returns the server's hello.
    ///
    /// # Errors
    /// See [`HelloError`]. The connection cannot be used afterwards.
    pub async fn open(self, io: &mut Io) -> Result<Self, HelloError> {
        let exchange = async {
            io.write_all(&self.encode(None)).await?;
            Self::read(io).await
        };
        let (theirs, verdict) =
            timeout(HELLO_TIMEOUT, exchange).await.unwrap_or(Err(HelloError::Timeout))?;
        match (verdict, HelloRefusal::from_byte(verdict)) {
            (0, _) => {}
            (_, Some(refusal)) => return Err(HelloError::RefusedByPeer { refusal, theirs }),
            (_, None) => return Err(HelloError::RefusedByNewerPeer(verdict)),
        }
        let wrong_node =
            (self.expected != 0 && theirs.node != self.expected).then_some(HelloRefusal::WrongNode);
        match wrong_node.or_else(|| self.mismatch(&theirs)) {
            Some(refusal) => Err(HelloError::Refused { refusal, theirs }),
            None => Ok(theirs),
        }
    }

    /// Answers a client: reads its hello, checks it, and sends this hello. `authorize` can reject
    /// the client for further reasons.
    ///
    /// # Errors
    /// See [`HelloError`]. A rejected client receives the reason.
    pub async fn answer(
        self,
        io: &mut Io,
        authorize: impl FnOnce(&Self) -> Result<(), HelloRefusal>,
    ) -> Result<Self, HelloError> {
        self.answer_as(&[self.service], io, authorize).await
    }

    /// Does the same as [`Hello::answer`] on a port with several services. The client chooses one
    /// of `services`.
    ///
    /// # Errors
    /// As for [`Hello::answer`].
    pub async fn answer_as(
        self,
        services: &[Service],
        io: &mut Io,
        authorize: impl FnOnce(&Self) -> Result<(), HelloRefusal>,
    ) -> Result<Self, HelloError> {
        let reading = timeout(HELLO_TIMEOUT, Self::read(io)).await;
        let (theirs, _) = reading.unwrap_or(Err(HelloError::Timeout))?;
        let service = theirs.service;
        let is_other = service != self.service && services.contains(&service);
        let ours =
            if is_other { Self { service, versions: service.versions(), ..self } } else { self };
        let refusal = ours.mismatch(&theirs).or_else(|| authorize(&theirs).err());
        let writing = timeout(HELLO_TIMEOUT, io.write_all(&ours.encode(refusal))).await;
        writing.map_err(|_elapsed| HelloError::Timeout)??;
        match refusal {
            Some(refusal) => Err(HelloError::Refused { refusal, theirs }),
            None => Ok(theirs),
        }
    }

    async fn read(io: &mut Io) -> Result<(Self, u8), HelloError> {
        let mut bytes = [0; Self::BYTES];
        // An HTTP client, for example, may send fewer bytes than a hello has. The first four show
        // that it is no peer.
        io.read_exact(&mut bytes[..4]).await?;
        if bytes[..4] == Self::MAGIC {
            io.read_exact(&mut bytes[4..]).await?;
        }
        Self::decode(&bytes)
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixStream;

    use super::*;

    fn pair() -> (Io, Io) {
        let (a, b) = UnixStream::pair().unwrap();
        (Io::Unix(a), Io::Unix(b))
    }

    async fn meet(
        caller: Hello,
        server: Hello,
    ) -> (Result<Hello, HelloError>, Result<Hello, HelloError>) {
        let (mut a, mut b) = pair();
        tokio::join!(caller.open(&mut a), server.answer(&mut b, |_| Ok(())))
    }

    fn hello(cluster: u128, node: u64) -> Hello {
        Hello::new(Service::Peer, cluster, node, 3)
    }

    #[tokio::test]
    async fn client_and_server_exchange_hellos() {
        let (seen_by_caller, seen_by_server) = meet(hello(7, 1), hello(7, 2)).await;
        assert_eq!(seen_by_caller.unwrap(), hello(7, 2));
        assert_eq!(seen_by_server.unwrap(), hello(7, 1));
    }

    #[tokio::test]
    async fn mismatched_hello_is_rejected_with_reason() {
        let newer = Hello { versions: (8, 9), ..hello(7, 1) };
        let client = Hello { service: Service::Client, ..hello(7, 1) };
        for (caller, expected) in [
            (hello(8, 1), HelloRefusal::ForeignCluster),
            (newer, HelloRefusal::Version),
            (client, HelloRefusal::Service),
            (hello(7, 1).expecting(9), HelloRefusal::WrongNode),
        ] {
            let (seen_by_caller, seen_by_server) = meet(caller, hello(7, 2)).await;
            assert!(matches!(seen_by_caller, Err(HelloError::RefusedByPeer { refusal, theirs })
                    if refusal == expected && theirs.node == 2));
            assert!(
                matches!(seen_by_server, Err(HelloError::Refused { refusal, .. }) if refusal == expected)
            );
        }
    }

    #[tokio::test]
    async fn releases_use_their_highest_common_version_or_name_the_older_one() {
        let (ours, (_, highest)) = (hello(7, 1), Service::Peer.versions());
        for (versions, expected) in [
            ((highest, highest + 1), Ok(highest)),
            ((4, 4), Err("before 0.1.0. Stop all nodes")),
            ((highest + 1, highest + 2), Err("upgrade this program")),
        ] {
            let other = Hello { versions, ..hello(7, 2) };
            for seen in [meet(ours, other).await.0, meet(other, ours).await.1] {
                match expected {
                    Ok(version) => assert_eq!(ours.common_version(&seen.unwrap()), Some(version)),
                    Err(words) => assert!(seen.unwrap_err().to_string().contains(words)),
                }
            }
        }
    }

    #[tokio::test]
    async fn server_can_reject_valid_hello() {
        let (mut a, mut b) = pair();
        let server = hello(7, 2);
        let (caller, _) = tokio::join!(
            hello(7, 1).open(&mut a),
            server.answer(&mut b, |theirs| {
                assert_eq!(theirs.boot, 3);
                Err(HelloRefusal::StaleBoot)
            })
        );
        assert!(matches!(
            caller,
            Err(HelloError::RefusedByPeer { refusal: HelloRefusal::StaleBoot, .. })
        ));
    }

    #[tokio::test]
    async fn unknown_refusal_is_no_damage() {
        let (mut a, mut b) = pair();
        let mut answer = hello(7, 2).encode(None);
        answer[7] = 99;
        let crc = crc32c::crc32c(&answer[..48]);
        answer[48..].copy_from_slice(&crc.to_be_bytes());
        b.write_all(&answer).await.unwrap();
        let refused = hello(7, 1).open(&mut a).await.unwrap_err().to_string();
        assert!(refused.contains("unknown reason 99"), "{refused}");
    }

    #[tokio::test]
    async fn hello_error_shows_bytes_of_other_protocol() {
        let (mut a, mut b) = pair();
        let (_, answer) =
            tokio::join!(a.write_all(b"GET / HTTP/1.1"), hello(7, 2).answer(&mut b, |_| Ok(())));
        assert!(matches!(answer, Err(HelloError::NotOutrigger(bytes)) if &bytes == b"GET "));
    }

    #[test]
    fn flipped_bit_in_hello_is_detected() {
        let whole = hello(7, 2).encode(None);
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole;
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(Hello::decode(&damaged).is_err(), "bit {bit}");
        }
    }
}
