//! Opens connections.

use std::io;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tarpc::client::{Config, NewClient};
use tarpc::{ClientMessage, Response};
use tokio::task::JoinHandle;

use super::codec::{Transport, client_transport, decode};
use super::frames::Frames;
use super::{Credentials, Endpoint, Hello, HelloError, HelloRefusal, Io};

/// A connection to a server. It does not reconnect: after it closes, every call fails.
#[derive(Debug)]
pub struct Connection<C> {
    /// The tarpc client.
    pub client: C,
    /// The server's hello.
    pub theirs: Hello,
    /// Finishes when the connection closes.
    pub closed: JoinHandle<()>,
}

/// Why a connection was not opened. No request was sent.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The endpoint cannot be reached.
    #[error("cannot connect to {endpoint}: {source}")]
    Io {
        /// The endpoint.
        endpoint: Endpoint,
        /// The system's error.
        source: io::Error,
    },
    /// The hello failed, or one side rejected the other.
    #[error("{endpoint}: {source}")]
    Hello {
        /// The endpoint.
        endpoint: Endpoint,
        /// The reason.
        source: HelloError,
    },
}

impl ConnectError {
    /// Whether the two sides have no protocol version in common. Trying again does not help.
    pub fn is_of_other_release(&self) -> bool {
        matches!(self, Self::Hello { source, .. } if source.is_of_other_release())
    }
}

/// Why a connection failed.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The hello failed.
    #[error(transparent)]
    Hello(#[from] HelloError),
    /// A malformed or oversized frame, or an I/O error.
    #[error("connection failed: {0}")]
    Connection(#[from] io::Error),
}

/// Connects within `limit` and exchanges hellos. `credentials` encrypt a TCP connection.
///
/// `new_client` is the `new` function of the client that tarpc generates. Needs a tokio runtime: a
/// task drives the connection.
///
/// # Errors
/// See [`ConnectError`].
pub async fn connect<Req, Resp, C, D, E>(
    endpoint: &Endpoint,
    credentials: Option<&Credentials>,
    hello: Hello,
    limit: Duration,
    new_client: impl FnOnce(Config, Transport<Response<Resp>, ClientMessage<Req>>) -> NewClient<C, D>,
) -> Result<Connection<C>, ConnectError>
where
    Req: Serialize,
    Resp: DeserializeOwned,
    D: Future<Output = Result<(), E>> + Send + 'static,
{
    let (io, theirs) = open(endpoint, credentials, hello, limit).await?;
    Ok(drive(new_client(Config::default(), client_transport(io)), theirs))
}

/// Like [`connect`], but large fields are not copied.
///
/// # Errors
/// See [`ConnectError`].
pub async fn connect_sharing<Req, Resp, C, D, E>(
    endpoint: &Endpoint,
    credentials: Option<&Credentials>,
    hello: Hello,
    limit: Duration,
    new_client: impl FnOnce(Config, Frames<Response<Resp>, ClientMessage<Req>>) -> NewClient<C, D>,
) -> Result<Connection<C>, ConnectError>
where
    Resp: DeserializeOwned,
    D: Future<Output = Result<(), E>> + Send + 'static,
{
    let (io, theirs) = open(endpoint, credentials, hello, limit).await?;
    let frames = Frames::new(io, hello.service.max_frame_bytes(), decode);
    Ok(drive(new_client(Config::default(), frames), theirs))
}

fn drive<C, D, E>(NewClient { client, dispatch }: NewClient<C, D>, theirs: Hello) -> Connection<C>
where
    D: Future<Output = Result<(), E>> + Send + 'static,
{
    // The error can be dropped: each waiting call also gets it.
    let closed = crate::task::spawn(async move { drop(dispatch.await) });
    Connection { client, theirs, closed }
}

/// Connects and exchanges hellos. Returns the connection, and the server's hello.
pub(crate) async fn open(
    endpoint: &Endpoint,
    credentials: Option<&Credentials>,
    hello: Hello,
    limit: Duration,
) -> Result<(Io, Hello), ConnectError> {
    let connected = endpoint.connect(credentials, limit).await;
    let mut io =
        connected.map_err(|source| ConnectError::Io { endpoint: endpoint.clone(), source })?;
    let answered = hello.open(&mut io).await;
    // The node has proved that it has the token's key. The hello has no other refusal for
    // a token, so the reason is found here.
    if let Err(HelloError::RefusedByPeer { refusal: HelloRefusal::Unauthenticated, .. }) = answered
        && let Some(token) = credentials.and_then(|credentials| credentials.token.as_ref())
    {
        let source = io::Error::new(io::ErrorKind::PermissionDenied, token.explain_refusal());
        return Err(ConnectError::Io { endpoint: endpoint.clone(), source });
    }
    let theirs =
        answered.map_err(|source| ConnectError::Hello { endpoint: endpoint.clone(), source })?;
    Ok((io, theirs))
}
