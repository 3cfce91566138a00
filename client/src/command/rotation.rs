//! Replaces the cluster key while the cluster runs.
//!
//! All nodes first accept the new key, then use it, then delete the old one. So two nodes always
//! have a key in common. Each step must succeed on all nodes. After an error, the command can be
//! repeated.

use std::time::Duration;

use super::error::{CliError, RotationError};
use super::naming;
use super::output::Report;
use crate::link::within;
use crate::{Client, MemberStatus, Options};
use protocol::client::connect;
use protocol::compat::Seat;
use protocol::keys::{ClusterKeys, KeyFile};
use protocol::wire::{Credentials, Endpoint};

/// Between two steps, the gossip daemons read the changed key file. They look at it once a second.
const STEP_PAUSE: Duration = Duration::from_secs(3);

/// Returns the nodes that get the new key. They include a majority of the voters.
async fn members_without(client: &Client, names: &[String]) -> Result<Vec<MemberStatus>, CliError> {
    let mut members = client.members().await?;
    let count =
        |members: &[MemberStatus]| members.iter().filter(|it| it.seat() == Seat::Voter).count();
    let (voters, mut lost) = (count(&members), Vec::new());
    for name in names {
        lost.push(format!("{:016x}", naming::find(&members, name)?));
    }
    // A node that is joining needs the new key, too.
    members.retain(|member| member.is_current() && !lost.contains(&member.id));
    let left = count(&members);
    if !lost.is_empty() && left <= voters / 2 {
        return Err(RotationError::NoMajority { left, voters }.into());
    }
    Ok(members)
}

/// Replaces the keys on the nodes, and in `file`.
pub(super) async fn rotate(
    client: &Client,
    file: &KeyFile,
    old: ClusterKeys,
    without: &[String],
    grace: Option<Duration>,
) -> Result<Report, CliError> {
    let members = members_without(client, without).await?;
    let addresses = members.into_iter().map(|member| member.raft_address);
    let addresses: Vec<String> = addresses.filter(|address| !address.is_empty()).collect();
    let new = ClusterKeys::random();
    let mut current = old.clone();
    // The first step changes nothing: it finds out whether all nodes answer.
    let steps = [old.clone(), old.followed_by(&new), new.followed_by(&old)];
    let last = || grace.map_or_else(|| new.clone(), |grace| new.retiring(&old, grace));
    for keys in steps.into_iter().chain(std::iter::once_with(last)) {
        for address in &addresses {
            let failed = |reason| RotationError::Node { address: address.clone(), reason };
            set_keys(client.options(), address, &current, &keys).await.map_err(failed)?;
        }
        if keys == current {
            continue;
        }
        file.write(&keys).map_err(RotationError::File)?;
        current = keys;
        tokio::time::sleep(STEP_PAUSE).await;
    }
    let (nodes, tokens) = (addresses.len(), "Old tokens are invalid");
    let rest = grace.map(|grace| {
        format!(
            ", except those for reading and writing: they end in {}",
            humantime::format_duration(grace)
        )
    });
    let text = format!(
        "Success! {nodes} nodes use a new cluster key. {tokens}{}",
        rest.unwrap_or_default()
    );
    Ok(Report::new(text, serde_json::json!({ "nodes": nodes })))
}

async fn set_keys(
    options: &Options,
    address: &str,
    current: &ClusterKeys,
    keys: &ClusterKeys,
) -> anyhow::Result<()> {
    let (endpoint, credentials) = (address.parse::<Endpoint>()?, Credentials::from_keys(current));
    let client = connect(&endpoint, Some(&credentials), 0, options.connect_timeout).await?.client;
    client.set_keys(within(options.timeout), keys.to_text()).await?.map_err(anyhow::Error::msg)
}
