//! tokio's sockets, and the options that we set on them.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd;
use std::time::Duration;

use rustix::net::sockopt;
pub use tokio::net::{TcpListener, TcpStream, UdpSocket, lookup_host};

/// Idle time before the first keepalive probe. TCP keepalive finds peers that disappeared without
/// closing the connection (power failure, expired NAT entry).
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
/// Time between two keepalive probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// Unanswered keepalive probes before the connection is closed. If [`limit_unacknowledged`] is set,
/// the system uses that limit instead.
const KEEPALIVE_PROBES: u32 = 3;

/// Returns the addresses of `host:port`. Give a socket these, and never a host name: the static file
/// must not ask the C library.
///
/// # Errors
/// The name has no address, or the name server fails.
pub async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    #[cfg(feature = "resolver")]
    return super::resolver::resolve(address).await;
    #[cfg(not(feature = "resolver"))]
    Ok(lookup_host(address).await?.collect())
}

/// Disables Nagle's algorithm and enables TCP keepalive.
///
/// # Errors
/// The system's error; most often the connection is closed.
pub fn prepare(stream: &TcpStream) -> io::Result<()> {
    sockopt::set_tcp_keepidle(stream, KEEPALIVE_IDLE)?;
    sockopt::set_tcp_keepintvl(stream, KEEPALIVE_INTERVAL)?;
    sockopt::set_tcp_keepcnt(stream, KEEPALIVE_PROBES)?;
    sockopt::set_socket_keepalive(stream, true)?;
    stream.set_nodelay(true)
}

/// Closes the connection after `limit_ms` if sent bytes stay unacknowledged, or if the peer's
/// receive window stays zero (`TCP_USER_TIMEOUT`, tcp(7)).
///
/// # Errors
/// The system's error; most often the connection is closed.
pub fn limit_unacknowledged(stream: &TcpStream, limit_ms: u32) -> io::Result<()> {
    crate::system::limit_unacknowledged(stream.as_fd(), limit_ms)
}

/// Writes without waiting: the send buffer of a new socket is empty.
///
/// # Errors
/// The system's error.
pub fn write_at_once(stream: TcpStream, bytes: &[u8]) -> io::Result<()> {
    io::Write::write_all(&mut stream.into_std()?, bytes)
}

/// Returns the address for a port without authentication, which no other machine may reach.
pub fn on_loopback(mut address: SocketAddr) -> SocketAddr {
    if !address.ip().is_loopback() {
        tracing::warn!(%address, "address replaced by 127.0.0.1: the port has no authentication");
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    tracing::warn!(%address, "port without authentication: every user of this machine can use it");
    address
}
