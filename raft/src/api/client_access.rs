//! Which clients may use the ports of a node.

use std::sync::Arc;

use clap::ValueEnum;
use rustls::ServerConfig;
use serde::Serialize;

/// Access of clients to a node.
#[derive(Clone, Debug, Default)]
pub struct ClientAccess {
    /// Which clients need a token.
    pub auth: ClientAuth,
    /// Certificate for HTTPS.
    pub https: Option<Arc<ServerConfig>>,
    /// Host names of the node in URLs.
    pub http_hosts: Vec<String>,
    /// Origins of the web pages that may use the HTTP port.
    pub http_origins: Vec<String>,
}

/// Which clients need a token from `outrigger token`. Clients that need none can read and write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientAuth {
    /// Only clients on other machines. A proxy on this machine needs none, either
    Remote,
    /// All clients
    #[default]
    All,
    /// No client: every process that reaches the ports can read and write
    None,
}

#[cfg(test)]
impl ClientAccess {
    /// As for `outrigger dev`.
    pub(crate) fn open() -> Self {
        Self { auth: ClientAuth::Remote, ..Self::default() }
    }
}
