//! Gets the cluster key of this node.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use protocol::backoff::Backoff;
use protocol::client::{self, JoinResponse};
use protocol::keys::{ClusterKeys, KeyFileError};
use protocol::member::PEERS_FILE;
use protocol::token::Token;
use protocol::wire::{Credentials, Endpoint};

use crate::deadline;
use crate::membership::{identity, start_over};
use crate::settings::Config;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the cluster keys.
///
/// A node without a cluster uses its join token to get the keys, together with the addresses of the
/// members. Any other node reads its key file. If there is no key file, a bootstrap node or a node
/// with a peers file creates it. Other nodes wait for it.
///
/// # Errors
/// The key file cannot be used.
pub async fn cluster_keys(config: &Config) -> Result<ClusterKeys, KeyFileError> {
    let file = &config.key_file;
    match &config.join_token {
        Some(token) if needs_token(config, token) => {
            let (keys, seeds) = request_keys(token).await;
            // Write this file first: when the member daemon finds the key file, it reads the peers.
            write_peers(&config.data_dir.join("member"), &seeds)
                .map_err(|source| KeyFileError { path: file.path().to_owned(), source })?;
            file.write(&keys)?;
            Ok(keys)
        }
        _ if config.bootstrap.is_some() || config.peers().is_some() => file.create(),
        _ => Ok(file.wait().await),
    }
}

/// Whether this node must ask for the keys. A node without a cluster may have a key of its own, from
/// a start without the token.
fn needs_token(config: &Config, token: &Token) -> bool {
    let directory = config.data_dir.join("raft");
    // Directories of format 1 have no cluster key.
    let Ok(Some(keys)) = config.key_file.read() else {
        return !config.key_file.path().exists() || !identity::exists(&directory);
    };
    let has_a_wrong_key = identity::waits_for_cluster(&directory) && !token.is_of(&keys);
    !start_over::has_happened(&config.data_dir)
        && (!identity::exists(&directory) || has_a_wrong_key)
}

fn write_peers(directory: &Path, seeds: &[String]) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    fs::write(directory.join(PEERS_FILE), seeds.join("\n"))
}

/// Asks the nodes in the token until one answers.
async fn request_keys(token: &Token) -> (ClusterKeys, Vec<String>) {
    let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2));
    let mut reported = String::new();
    loop {
        let mut reason = "this is not a join token; get one with `outrigger token join`".to_owned();
        for address in token.addresses() {
            match request_keys_at(address, token).await {
                Ok(joined) => {
                    tracing::info!(address, "got the cluster key");
                    return joined;
                }
                Err(error) => reason = format!("{address}: {error}"),
            }
        }
        if token.is_expired() {
            "the join token has expired; get a new one with `outrigger token join`"
                .clone_into(&mut reason);
        }
        if reason != reported {
            tracing::warn!(reason, "cannot get the cluster key; retrying");
            reported = reason;
        }
        tokio::time::sleep(backoff.next()).await;
    }
}

async fn request_keys_at(
    address: &str,
    token: &Token,
) -> Result<(ClusterKeys, Vec<String>), Box<dyn std::error::Error + Send + Sync>> {
    let endpoint: Endpoint = address.parse()?;
    let credentials = Credentials::from_token(token);
    let connected = client::connect(&endpoint, Some(&credentials), 0, CONNECT_TIMEOUT).await?;
    let JoinResponse { keys, seeds } = connected.client.join(deadline(CALL_TIMEOUT)).await??;
    Ok((keys.parse()?, seeds))
}
