//! Asks the nodes of `--join`, without a process of this node.

use std::time::Duration;

use futures_util::future::join_all;
use protocol::client::health;
use protocol::wire::ConnectError;
use raft_client::{Credentials, Endpoint};
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) enum Answer {
    /// It belongs to a cluster.
    Member,
    /// It waits for one.
    New,
    /// It runs, but rejects the connection for this reason.
    Refuses(String),
    Silent(String),
}

/// Returns the answer from each of these raft addresses.
pub(super) async fn ask<'a>(
    addresses: &'a [String],
    credentials: &Credentials,
) -> Vec<(&'a str, Answer)> {
    let ask = async |address: &'a String| {
        let endpoint = Endpoint::Tcp(address.clone());
        let answer =
            match timeout(2 * LIMIT, health::connect_monitor(&endpoint, Some(credentials), LIMIT))
                .await
            {
                Ok(Ok(node)) if node.theirs.cluster == 0 => Answer::New,
                Ok(Ok(_)) => Answer::Member,
                Ok(Err(ConnectError::Io { source, .. }))
                    if source.kind() != std::io::ErrorKind::PermissionDenied =>
                {
                    Answer::Silent(source.to_string())
                }
                Ok(Err(ConnectError::Io { source, .. })) => Answer::Refuses(source.to_string()),
                Ok(Err(ConnectError::Hello { source, .. })) => Answer::Refuses(source.to_string()),
                Err(_elapsed) => Answer::Silent("no answer".to_owned()),
            };
        (address.as_str(), answer)
    };
    join_all(addresses.iter().map(ask)).await
}
