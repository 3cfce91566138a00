//! The address at which the other members reach this one: that of `--advertise`.

use std::net::SocketAddr;
use std::time::Duration;

use protocol::wire::Hosts;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

/// Pause between two lookups of a name without any address.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Pause between later lookups.
const FOLLOW_PAUSE: Duration = Duration::from_secs(5);

/// The advertised host, with the port and the IP version of the gossip socket.
pub(crate) struct Advertised {
    hosts: Hosts,
    name: String,
    is_ipv4: bool,
}

impl Advertised {
    pub(crate) fn new(hosts: Hosts, host: &str, bound: SocketAddr) -> Self {
        let (host, port) = (host.trim_start_matches('[').trim_end_matches(']'), bound.port());
        let name =
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        Self { hosts, name, is_ipv4: bound.is_ipv4() }
    }

    /// Waits until the name has addresses. `None` if all of them have the other IP version.
    pub(crate) async fn first(&self) -> Option<SocketAddr> {
        let mut is_reported = false;
        loop {
            match self.hosts.resolve(&self.name).await {
                Ok(found) => return self.choose(&found),
                Err(error) if !std::mem::replace(&mut is_reported, true) => warn!(
                    name = self.name, %error,
                    "cannot resolve --advertise; retrying. It must be a host name or IP address at \
                     which the other nodes reach this node"
                ),
                Err(_again) => {}
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Publishes each new address. The first one may be outdated: remembered, or from a cache.
    pub(crate) async fn follow(self, address: watch::Sender<SocketAddr>) {
        loop {
            sleep(FOLLOW_PAUSE).await;
            let found = self.hosts.resolve(&self.name).await.unwrap_or_default();
            let old = *address.borrow();
            if let Some(new) = self.choose(&found).filter(|_| !found.contains(&old)) {
                info!(name = self.name, %old, %new, "the advertised address has changed");
                address.send_replace(new);
            }
        }
    }

    fn choose(&self, found: &[SocketAddr]) -> Option<SocketAddr> {
        found.iter().copied().find(|address| address.is_ipv4() == self.is_ipv4)
    }
}
