//! Address of a service: TCP or a Unix socket.

use std::fmt;
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use tokio::net::{UnixListener, UnixStream};
use tokio::time::{sleep, timeout};

use super::io::Io;
use super::net::{self, TcpListener, TcpStream};
use super::tls::Credentials;
use crate::shortage;

/// Pause after a failed accept, to avoid a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Address of a service: `host:port`, or `unix:/path` for a Unix socket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Endpoint {
    /// `host:port`. The host is resolved at each connect.
    Tcp(String),
    /// Path of a Unix socket.
    Unix(PathBuf),
}

/// The text is not an [`Endpoint`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid endpoint \"{0}\": write {expected}", expected = expected_instead_of(.0))]
pub struct EndpointError(String);

fn expected_instead_of(text: &str) -> String {
    let url =
        text.split_once("://").filter(|(scheme, _)| scheme.to_lowercase().starts_with("http"));
    let Some((scheme, rest)) = url else {
        return "host:port, [ipv6]:port or unix:/path".to_owned();
    };
    let http = rest.split('/').next().unwrap_or_default();
    let raft = http.rsplit_once(':').and_then(|(host, port)| {
        Some(format!("{host}:{}", port.parse::<u16>().ok()?.checked_add(1)?))
    });
    let raft = raft.unwrap_or_else(|| format!("{http}:6004"));
    format!(
        "host:port without {scheme}://, and use the raft port, by default the HTTP port + 1: {raft}"
    )
}

impl FromStr for Endpoint {
    type Err = EndpointError;

    fn from_str(text: &str) -> Result<Self, EndpointError> {
        if let Some(path) = text.strip_prefix("unix:").filter(|path| !path.is_empty()) {
            return Ok(Self::Unix(PathBuf::from(path)));
        }
        match text.rsplit_once(':') {
            Some((host, port))
                if !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok() =>
            {
                Ok(Self::Tcp(text.to_owned()))
            }
            _ => Err(EndpointError(text.to_owned())),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => f.write_str(address),
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
        }
    }
}

impl Endpoint {
    /// Whether the endpoint is certainly on this machine.
    pub fn is_local(&self) -> bool {
        let Self::Tcp(address) = self else { return true };
        let host = address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }

    /// Connects within `limit`, including name resolution. `credentials` encrypt a TCP connection.
    ///
    /// # Errors
    /// The system's error, `TimedOut`, or the node has another cluster key.
    pub async fn connect(
        &self,
        credentials: Option<&Credentials>,
        limit: Duration,
    ) -> io::Result<Io> {
        let connecting = async {
            match self {
                Self::Tcp(address) => {
                    let stream = TcpStream::connect(&net::resolve(address).await?[..]).await?;
                    net::prepare(&stream)?;
                    match credentials {
                        Some(credentials) => credentials.connect(stream).await,
                        None => Ok(Io::Tcp(stream)),
                    }
                }
                Self::Unix(path) => UnixStream::connect(path).await.map(Io::Unix),
            }
        };
        match timeout(limit, connecting).await {
            Ok(outcome) => outcome,
            Err(_elapsed) => Err(io::Error::new(
                io::ErrorKind::TimedOut,
                format!("not connected within {} ms", limit.as_millis()),
            )),
        }
    }
}

/// A listening TCP or Unix socket.
pub enum Listener {
    /// TCP.
    Tcp(TcpListener),
    /// Unix.
    Unix(UnixListener),
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(listener) => write!(f, "Tcp({:?})", listener.local_addr()),
            Self::Unix(listener) => write!(f, "Unix({:?})", listener.local_addr()),
        }
    }
}

impl Listener {
    /// Listens on a TCP address.
    ///
    /// # Errors
    /// Names the address; most often it is in use.
    pub async fn tcp(address: &str) -> io::Result<Self> {
        let bind = async { TcpListener::bind(&net::resolve(address).await?[..]).await };
        bind.await.map(Self::Tcp).map_err(|error| cannot_listen(address, error))
    }

    /// Listens on a Unix socket. Replaces a socket file that no process listens on.
    ///
    /// # Errors
    /// Names the path: another process listens on it, it is too long (about 100 bytes), or not
    /// writable.
    pub async fn unix(path: &Path) -> io::Result<Self> {
        let explain = |error| cannot_listen(&format!("unix:{}", path.display()), error);
        match UnixStream::connect(path).await {
            Ok(_) => {
                let in_use = io::Error::new(io::ErrorKind::AddrInUse, "another process uses it");
                return Err(explain(in_use));
            }
            // This does not show that the socket is unused.
            Err(error) if shortage::is_cause_of(&error) => return Err(error),
            Err(_unused) => {}
        }
        if path.symlink_metadata().is_ok_and(|file| !file.file_type().is_socket()) {
            let other = io::Error::new(io::ErrorKind::AlreadyExists, "the file is not a socket");
            return Err(explain(other));
        }
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(explain(error)),
            _ => {}
        }
        UnixListener::bind(path).map(Self::Unix).map_err(explain)
    }

    /// Returns the bound TCP address; None for a Unix socket.
    pub fn local_address(&self) -> Option<std::net::SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr().ok(),
            Self::Unix(_) => None,
        }
    }

    /// Like [`Self::accept`], but retries after errors. Logs their beginning and their end.
    pub async fn next_connection(&self) -> Io {
        match self.accept().await {
            Ok(io) => return io,
            Err(error) => {
                tracing::warn!(listener = ?self, %error, "cannot accept a connection; retrying");
            }
        }
        loop {
            sleep(ACCEPT_PAUSE).await;
            if let Ok(io) = self.accept().await {
                tracing::info!(listener = ?self, "accepting connections again");
                return io;
            }
        }
    }

    /// Waits for the next connection.
    ///
    /// # Errors
    /// Temporary errors, such as too many open files. Retry after a pause.
    pub async fn accept(&self) -> io::Result<Io> {
        match self {
            Self::Tcp(listener) => {
                let (stream, _) = listener.accept().await?;
                net::prepare(&stream)?;
                Ok(Io::Tcp(stream))
            }
            Self::Unix(listener) => listener.accept().await.map(|(stream, _)| Io::Unix(stream)),
        }
    }
}

/// Adds the address, unless it is not the cause.
fn cannot_listen(address: &str, error: io::Error) -> io::Error {
    if shortage::is_cause_of(&error) {
        return error;
    }
    io::Error::new(error.kind(), format!("cannot listen on {address}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_parsed_and_printed() {
        for text in ["localhost:1", "127.0.0.1:65535", "[::1]:80", "unix:/run/x.sock"] {
            assert_eq!(text.parse::<Endpoint>().unwrap().to_string(), text);
        }
        for text in ["", "host", ":1", "host:", "host:65536", "unix:"] {
            let error = text.parse::<Endpoint>().unwrap_err().to_string();
            assert!(error.contains("host:port"), "{text}: {error}");
        }
        let error = "http://127.0.0.1:6003".parse::<Endpoint>().unwrap_err().to_string();
        assert!(error.contains("raft port, by default the HTTP port + 1"), "{error}");
    }

    #[test]
    fn addresses_of_this_machine_are_local() {
        for (text, local) in [
            ("127.0.0.1:1", true),
            ("[::1]:1", true),
            ("localhost:1", true),
            ("unix:/s", true),
            ("10.0.0.1:1", false),
            ("localhost.example:1", false),
        ] {
            assert_eq!(text.parse::<Endpoint>().unwrap().is_local(), local, "{text}");
        }
    }

    #[tokio::test]
    async fn client_and_server_enable_tcp_keepalive() {
        let listener = Listener::tcp("127.0.0.1:0").await.unwrap();
        let endpoint = Endpoint::Tcp(listener.local_address().unwrap().to_string());
        let (client, server) =
            tokio::join!(endpoint.connect(None, Duration::from_secs(5)), listener.accept());
        for end in [client.unwrap(), server.unwrap()] {
            let Io::Tcp(stream) = end else { panic!("it is TCP") };
            assert!(rustix::net::sockopt::socket_keepalive(&stream).unwrap());
        }
    }

    #[tokio::test]
    async fn only_unused_socket_file_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("s");
        drop(Listener::unix(&path).await.unwrap());
        let _living = Listener::unix(&path).await.unwrap();
        let error = Listener::unix(&path).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
        assert!(error.to_string().contains("unix:"), "{error}");
        let file = directory.path().join("file");
        std::fs::write(&file, "data").unwrap();
        let error = Listener::unix(&file).await.unwrap_err().to_string();
        assert!(error.contains("not a socket"), "{error}");
        assert_eq!(std::fs::read(&file).unwrap(), b"data");
    }
}
