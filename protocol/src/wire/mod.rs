//! Connections between the processes: endpoints, the hello, and the encoding of messages.
//!
//! A connection starts with a handshake: each side sends a [`Hello`] with its protocol versions,
//! because the encoding of messages contains no version. After that, both sides send tarpc
//! messages. Each one is encoded by postcard, in a frame with a 4-byte big-endian length.
//!
//! Between nodes, and from clients on other machines, the connection is encrypted. See
//! [`Credentials`].
//!
//! The peer is not trusted. Frames and decoded sizes are bounded, deadlines are cut to
//! [`MAX_DEADLINE`], and malformed bytes cannot cause a panic.
//!
//! # How a contract grows
//!
//! A release must work with the next one. `proof/tests/messages/recorded.txt` holds what it sends.
//!
//! - **A new call or variant** goes at the end of its list, and raises the highest of
//!   [`Service::versions`]. Send it only if [`Hello::common_version`] has it. A server that gets a
//!   call that it does not know answers [`NotFound`](std::io::ErrorKind::NotFound), executes nothing,
//!   and keeps the connection, except in a [batch](crate::client::batch::Call).
//! - **A new field** that the receiver may ignore goes at the very end of a message, with
//!   [`or_default`]. Any other field needs a new call or variant.
//! - **A new call of the command line** is a variant of [`Request`](crate::client::operator::Request).
//! - The lowest version rises only when the previous release has a higher one, too.

#[doc(hidden)]
pub mod certificate;
mod codec;
mod connection;
mod endpoint;
mod frames;
mod hello;
mod hosts;
mod io;
pub mod net;
#[doc(hidden)]
pub mod pem;
#[cfg(feature = "resolver")]
mod resolver;
mod tls;

pub use codec::{
    Codec, Json, MAX_DEADLINE, MAX_FRAME_BYTES, MAX_REQUESTS_PER_CONNECTION, MalformedMessage,
    Transport, client_transport, closed_by_peer, or_default, serve_connection, why_undecodable,
};
pub(crate) use codec::{framing, malformed, serve_frames};
pub(crate) use connection::open;
pub use connection::{ConnectError, Connection, ServeError, connect, connect_sharing};
pub use endpoint::{Endpoint, EndpointError, Listener};
pub(crate) use frames::sharing;
pub use frames::{lent, shared};
pub use hello::{HELLO_TIMEOUT, Hello, HelloError, HelloRefusal, Service};
pub use hosts::Hosts;
pub use io::Io;
pub use tls::{Authenticator, Credentials, Grant, PublicKey, provider, server_provider};
