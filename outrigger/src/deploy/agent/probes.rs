//! Whether a host can run a node. Nothing here changes the host, or leaves a file in the bucket.

use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use bucket::{Address, Bucket, Secrets};
use protocol::client::overview::size_text;
use tempfile::NamedTempFile;

use super::{command, run, service};
use crate::backups::succession::folders::Folders;
use crate::backups::succession::takeover::{Request, Takeover, Until};
use crate::backups::{places, restore};
use crate::deploy::messages::{BucketAccess, Runtime};
use crate::deploy::setup::{DATA, GROUP, HTTP_PORT};

const GOSSIP_PORT: u16 = 6000;
const RAFT_PORT: u16 = 6004;
const REACH_LIMIT: Duration = Duration::from_secs(4);
const UDP_TRIES: u32 = 8;
const HIDDEN: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

pub(super) fn check(runtime: &Runtime, node_settings: &str, needed_bytes: u64) -> Result<()> {
    let works = |program, arguments: &[&str]| run(&mut command(program, arguments)).is_ok();
    match runtime {
        Runtime::Python(python) => {
            let is_new = works(python, &["-c", "import sys; sys.exit(sys.version_info < (3, 10))"]);
            ensure!(
                is_new,
                "it has no {python} of version 3.10 or later. Install that, on Debian with: apt install python3-venv"
            );
            ensure!(
                works(python, &["-c", "import ensurepip"]),
                "its {python} lacks venv or pip. On Debian: apt install python3-venv"
            );
        }
        Runtime::Node { has_types } => {
            let (test, least) = if *has_types {
                ("process.features.typescript", "22.18")
            } else {
                ("parseInt(process.versions.node) >= 20", "20")
            };
            let is_new = works("node", &["-e", &format!("process.exit({test} ? 0 : 1)")])
                && works("sh", &["-c", "command -v npm"]);
            ensure!(
                is_new,
                "it lacks Node.js {least} or later, or npm. Install both in /usr/bin or /usr/local/bin, where a service finds them"
            );
        }
    }
    for place in ["/opt/outrigger", "/var/lib"] {
        let disk = rustix::fs::statvfs(place)?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        ensure!(
            free >= needed_bytes,
            "the disk of {place} has {} free, and this deployment needs {}",
            size_text(free),
            size_text(needed_bytes)
        );
    }
    let file = private_file(node_settings)?;
    let mut node = command(
        &std::env::current_exe()?.to_string_lossy(),
        &["node", DATA, "--print-config", "--config"],
    );
    run(node.arg(file.path()).args(["--", "sh"])).map(drop).map_err(|error| {
        let text = error.to_string().replace(&*file.path().to_string_lossy(), "node.toml");
        anyhow!(
            "a node refuses the settings below [node]: {}",
            text.trim_start_matches("outrigger: ")
        )
    })
}

/// It is in memory, and only root reads it.
fn private_file(text: &str) -> Result<NamedTempFile> {
    let mut file = NamedTempFile::new_in("/run")?;
    file.write_all(text.as_bytes())?;
    Ok(file)
}

/// A node keeps the address of its first deployment.
pub(super) fn check_address(address: IpAddr) -> Result<()> {
    UdpSocket::bind((address, 0)).map(drop).map_err(|error| {
        anyhow!(
            r#"it does not have the address {address} ({error}). Name the one at which the other hosts reach it now: {{ ssh = "…", address = "10.0.0.1" }}"#
        )
    })
}

pub(super) fn in_bucket<T>(
    access: &BucketAccess,
    work: impl FnOnce(&Bucket) -> Result<T>,
) -> Result<T> {
    let credentials = private_file(&access.credentials)?;
    let keys = private_file(&access.keys)?;
    let secrets = Secrets {
        key_file: Some(keys.path().to_owned()),
        credentials: Some(credentials.path().to_owned()),
    };
    work(&Bucket::open(Address::parse(Path::new(&access.address))?, secrets)?)
}

/// This process is root. A node has a user of its own, and sees neither the homes nor the temporary directories.
fn check_readable(file: &Path) -> Result<()> {
    let real =
        file.canonicalize().map_err(|error| anyhow!("cannot read {}: {error}", file.display()))?;
    let is_hidden = |path: &Path| HIDDEN.iter().any(|place| path.starts_with(place));
    let is_open = |path: &Path| {
        let wanted = if path == real { 0o004 } else { 0o001 };
        path == Path::new(GROUP.1) || path.metadata().is_ok_and(|found| found.mode() & wanted != 0)
    };
    ensure!(
        !is_hidden(file) && !is_hidden(&real) && real.ancestors().all(is_open),
        "a node could not read {}. Put it into /etc/ssl, with the mode 644, and name that in OUTRIGGER_BUCKET_CA_BUNDLE",
        file.display()
    );
    Ok(())
}

pub(super) fn try_bucket(access: &BucketAccess) -> Result<Vec<String>> {
    let bundle = access.credentials.lines().find_map(|line| line.strip_prefix("ca_bundle = "));
    bundle.map_or(Ok(()), |file| check_readable(Path::new(file)))?;

    in_bucket(access, |bucket| {
        let clusters = places::clusters_in(bucket)?;
        let name = format!("probe-{:016x}", rand::random::<u64>());
        let failed = |verb, error| anyhow!("cannot {verb} a file in {}: {error}", bucket.address());

        bucket
            .put(&name, name.as_bytes(), name.len() as u64)
            .map_err(|error| failed("write", error))?;
        let read = bucket.read_note(&name).map_err(|error| failed("read", error));
        let deleted = bucket.delete([name.clone()]).map_err(|error| failed("delete", error));
        ensure!(
            read? == Some(name.into_bytes()),
            "{} has taken a file, but does not give it back",
            bucket.address()
        );
        deleted.map(|()| clusters)
    })
}

pub(super) fn list_bucket(access: &BucketAccess) -> Result<Folders> {
    in_bucket(access, |prefix| Folders::below(prefix))
}

pub(super) fn check_takeover(
    (source, cluster): (&BucketAccess, &str),
    target: &BucketAccess,
    replaces: &[String],
    until: Until,
) -> Result<()> {
    let check = |source: &Bucket, target: &Bucket| {
        let request = Request {
            source: Some((source, cluster)),
            target: Some(target),
            replaces,
            until,
            earlier_id: restore::earlier_id(Path::new(service::data_directory())),
            new_id: restore::draw_id(),
        };
        Takeover::check(request).map(drop)
    };
    in_bucket(source, |source| in_bucket(target, |target| check(source, target)))
}

/// Stands in for a node. Dropping it frees the ports.
pub(super) struct Listeners {
    _tcp: Vec<TcpListener>,
    is_wanted: Arc<AtomicBool>,
    echo: Option<JoinHandle<()>>,
}

impl Listeners {
    pub(super) fn at(address: IpAddr) -> Result<Self> {
        let refused = |port, error| {
            anyhow!("a node cannot listen at {}: {error}", SocketAddr::new(address, port))
        };
        let tcp = [HTTP_PORT, RAFT_PORT]
            .map(|port| TcpListener::bind((address, port)).map_err(|error| refused(port, error)));
        let tcp = tcp.into_iter().collect::<Result<_>>()?;
        let udp =
            UdpSocket::bind((address, GOSSIP_PORT)).map_err(|error| refused(GOSSIP_PORT, error))?;
        udp.set_read_timeout(Some(Duration::from_millis(50)))?;
        let is_wanted = Arc::new(AtomicBool::new(true));
        let goes_on = Arc::clone(&is_wanted);
        let echo = std::thread::Builder::new().spawn(move || {
            while goes_on.load(Ordering::Relaxed) {
                // The gossip of running nodes is longer, and gets no answer.
                if let Ok((1, from)) = udp.recv_from(&mut [0; 2]) {
                    drop(udp.send_to(b"!", from));
                }
            }
        })?;
        Ok(Self { _tcp: tcp, is_wanted, echo: Some(echo) })
    }
}

impl Drop for Listeners {
    fn drop(&mut self) {
        self.is_wanted.store(false, Ordering::Relaxed);
        drop(self.echo.take().map(JoinHandle::join));
    }
}

pub(super) fn reach(address: IpAddr, listens: bool) -> Result<()> {
    let advice = "Open 6000/udp and 6004/tcp between the hosts. If they share another network, give each its `address` there";
    TcpStream::connect_timeout(&(address, RAFT_PORT).into(), REACH_LIMIT).map_err(|error| {
        anyhow!("it cannot reach {RAFT_PORT}/tcp of {address}: {error}. {advice}")
    })?;
    let any: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let udp = UdpSocket::bind((any, 0))?;
    udp.set_read_timeout(Some(REACH_LIMIT / UDP_TRIES))?;
    let echoes =
        |_| udp.send_to(b"?", (address, GOSSIP_PORT)).and_then(|_| udp.recv(&mut [0])).is_ok();
    ensure!(
        !listens || (0..UDP_TRIES).any(echoes),
        "it cannot reach {GOSSIP_PORT}/udp of {address}. {advice}"
    );
    Ok(())
}
