//! What `deploy` and its agent on a host tell each other, in lines of JSON. Both are the same build.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use protocol::client::health::Health;
use protocol::machine::versions::Version;
use protocol::tables::lineage::Commit;
use raft_client::{MemberStatus, NodeStatus};
use serde::{Deserialize, Serialize};

use crate::backups::succession::takeover::Until;
use crate::supervisor::web::Condition;
use crate::upgrade::deployed::Strictness;

/// An answer begins with this. Any other line is progress, or the noise of a login script.
pub(super) const ANSWER_PREFIX: &str = "\u{1e}";
/// The agent ends after this time without a byte, so that a lost connection does not keep its lock.
pub(super) const SILENCE: Duration = Duration::from_mins(1);

/// Each can be repeated, and can be interrupted at any moment.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Takes the lock of the host. Returns the holder, if there is another one.
    Lock { holder: String },
    /// Returns [`Facts`].
    Look,
    /// Refuses unless the host can run the program, and a node with these settings.
    Check {
        runtime: Runtime,
        node_settings: String,
        needed_bytes: u64,
        address: IpAddr,
        web_port: Option<u16>,
    },
    /// Refuses unless the running node could be restarted with this release of Outrigger.
    CheckNewRelease,
    /// Writes, reads and deletes a file there, as a node would. Returns the ids of the clusters that have an archive there.
    TryBucket(BucketAccess),
    /// Returns their [`Folders`](crate::backups::succession::folders::Folders), which costs further requests.
    ListBucket(BucketAccess),
    /// Refuses what `new-cluster` would refuse before its first note. `source` has the archive of `cluster`, and `target` gets the new one.
    CheckTakeover {
        source: BucketAccess,
        target: BucketAccess,
        cluster: String,
        replaces: Vec<String>,
        until: Until,
    },
    /// Lets the running cluster `own` replace these clusters.
    Replace { access: BucketAccess, own: String, clusters: Vec<String>, user: String },
    /// Returns the note that stops the cluster, if any, and its [`Past`](crate::upgrade::commits::Past).
    Lineage,
    /// Lets the log say where this version has come from, or else the running one.
    NoteCommit { version: Option<Version>, commit: Commit },
    /// Answers [`Request::Reach`] on the ports of a node, until that node starts.
    Listen { address: IpAddr },
    /// Refuses unless the ports of this host can be reached. Only one that listens answers over UDP.
    Reach { address: IpAddr, listens: bool },
    /// Begins a tree, with those of its files that the present release has. Returns the other paths.
    Begin(Tree),
    /// Adds files to the tree that was begun, in Base64.
    Add(Vec<(String, String)>),
    /// Completes that tree.
    Seal,
    /// Installs the libraries of a release.
    Install { release: String, libraries: Libraries, packages: Option<String> },
    /// Installs Outrigger, and these files in their order. Starts the service of the web server, if they have one.
    Write(Vec<(String, String)>),
    /// Stops a node that belongs to no cluster, and moves its directory away, because a new cluster needs an empty one.
    SetAside,
    /// Stops a node that belongs to no cluster, and runs `outrigger new-cluster` with the node's settings.
    NewCluster,
    /// Writes or removes [this file](super::setup::UNWATCHED).
    NoteUnwatched(Option<String>),
    /// Starts or restarts the service. A new node gets this release first.
    Restart { release: Option<String> },
    /// Returns when the node has caught up, and runs the program.
    Await,
    /// Makes the dry run of a release. Returns [`Tried`](crate::upgrade::deployed::Tried).
    Try { release: String, strictness: Strictness },
    /// Offers a release. Returns whether the cluster runs it; unless it `waits`, other hosts may still lack it.
    Switch { release: String, version: Version, waits: bool },
    /// Refuses if the web server of a release does not start.
    TryWeb { release: String },
    /// Keeps the host from starting the web server of this release, until `AwaitWeb` names it.
    /// Unless the hold `lasts`, it also ends with the connection.
    HoldWeb { release: String, lasts: bool },
    /// Waits for the web server of this release, or else for the present one. Returns why it does not work.
    AwaitWeb { release: Option<String> },
    /// Returns the [numbers](protocol::tables::functions::Functions) of this node.
    Functions,
    /// Runs a command of `outrigger` for the cluster of this host, and returns its output.
    Run(Vec<String>),
    /// Keeps the service from starting at a boot. With `stops`, also stops it.
    Disable { stops: bool },
    /// Lets the service start at a boot, and deletes the releases and libraries that no version needs.
    Tidy,
}

/// What a node will get for its archive.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct BucketAccess {
    /// Such as `s3://bucket/prefix`.
    pub(super) address: String,
    pub(super) credentials: String,
    pub(super) keys: String,
}

/// Why a request has failed, for the user.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
#[error("{0}")]
pub(super) struct Failure(pub(super) String);

/// What a host is now.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Facts {
    /// Those of [the setup](super::setup) that exist, by their paths.
    pub(super) files: BTreeMap<String, String>,
    /// The checksum of the installed executable, and its release.
    pub(super) outrigger: Option<(String, String)>,
    pub(super) has_data: bool,
    /// From the data directory.
    pub(super) cluster: Option<String>,
    /// The key with which the node works now.
    pub(super) key: Option<String>,
    /// The [stamp](super::setup::STAMP_VARIABLE) of the service, if it runs.
    pub(super) stamp: Option<String>,
    /// The release that the node would offer.
    pub(super) release: Option<String>,
    /// The releases of the versions that the node keeps.
    pub(super) kept: Vec<String>,
    pub(super) libraries: Vec<String>,
    pub(super) node: Option<Running>,
    pub(super) web: Option<WebState>,
}

/// What the service of the web server says.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WebState {
    /// The checksum of the server's release, variables and endpoints. `None` if no server should run.
    pub(super) sum: Option<String>,
    pub(super) port: Option<u16>,
    /// The server's release, if a lasting hold keeps it from following the cluster.
    pub(super) kept: Option<String>,
    pub(super) condition: Condition,
    pub(super) token_problem: Option<String>,
}

/// What a node says.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Running {
    pub(super) status: NodeStatus,
    pub(super) health: Health,
    pub(super) members: Vec<MemberStatus>,
    /// The cluster's version, and its release if this host has that.
    pub(super) version: Option<Version>,
    pub(super) release: Option<String>,
    /// Whether it runs that version.
    pub(super) works: bool,
}

/// A directory that never changes. Its name is the checksum of its files.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Tree {
    pub(super) name: String,
    pub(super) files: BTreeMap<String, Entry>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) sum: String,
    pub(super) bytes: u64,
    pub(super) is_executable: bool,
}

/// What a lock installs.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Libraries {
    /// The checksum of all that goes into them.
    pub(super) name: String,
    pub(super) runtime: Runtime,
    /// The files of the release that the installation reads.
    pub(super) inputs: Vec<String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Runtime {
    /// With the name of the interpreter.
    Python(String),
    Node {
        has_types: bool,
    },
}

/// A command with `--remote`.
#[derive(Serialize, Deserialize)]
pub(super) struct Remote {
    pub(super) user: String,
    pub(super) cluster: Option<String>,
    pub(super) arguments: Vec<String>,
}
