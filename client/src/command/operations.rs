//! The commands for one node: `transfer`, `campaign`, `leave`, `snapshot`.

use protocol::client::operation::OperationError;
use protocol::client::operator::{Operator, Request};
use protocol::compat::Seat;
use serde_json::json;

use super::common::Common;
use super::error::CliError;
use super::naming::{self, name_of};
use super::nodes;
use super::output::Report;
use crate::{
    Client, DEFAULT_LEAVE_TIMEOUT, DEFAULT_SNAPSHOT_TIMEOUT, Error, LeaderHint, MemberStatus,
    Options, Refusal, SnapshotTaken,
};

pub(super) async fn transfer(client: &Client, name: Option<String>) -> Result<Report, CliError> {
    let members = client.members().await?;
    let node = name.map(|name| naming::find(&members, &name)).transpose()?;
    Ok(report_of_leader(&client.transfer(node).await?, &members))
}

pub(super) async fn campaign(client: &Client, name: Option<String>) -> Result<Report, CliError> {
    let (node, members) = find_node(client, name).await?;
    Ok(report_of_leader(&client.campaign(node).await?, &members))
}

pub(super) async fn leave(
    client: &Client,
    name: Option<String>,
    force: bool,
    common: &Common,
) -> Result<Report, CliError> {
    let (node, members) = find_node(client, name).await?;
    let limit = common.timeout_or(DEFAULT_LEAVE_TIMEOUT);
    let was_forced = match client.leave(node, limit).await {
        Err(
            refusal @ (Error::Refused(Refusal::Operation(OperationError::CannotLeave { .. }))
            | Error::Undecided { .. }),
        ) if force => {
            let (leader, _) = client.leader().await.ok_or(refusal)?;
            let Options { credentials, connect_timeout, .. } = client.options();
            let leader = Operator::connect(&leader, credentials.as_ref(), 0, *connect_timeout);
            leader.await?.call::<()>(&Request::Remove { node }, limit).await?;
            true
        }
        left => left.map(|()| false)?,
    };
    let (id, name) = (format!("{node:016x}"), name_of(&members, node));
    let demoted = demoted(client, &members, &id).await;
    let mut lines = vec![format!("Success! {name} ({id}) has left")];
    if was_forced {
        lines.push("Until another node joins, writes fail if one more voter does".to_owned());
    }
    lines.extend(demoted.iter().flatten().map(|other| {
        format!(
            "{other} stops voting, so that the number of voters stays odd. It keeps its data, and \
             can vote again when a node joins or a voter fails"
        )
    }));
    Ok(Report::new(lines.join("\n"), json!({ "left": id, "name": name, "demoted": demoted })))
}

/// Removes all members but those with these names. It can be repeated.
pub(super) async fn shrink(
    client: &Client,
    kept: &[String],
    common: &Common,
) -> Result<Report, CliError> {
    // The first node that answers may be far behind, or empty.
    let (best, _) = nodes::leader(client).await?;
    let mut members = Client::new(Options { endpoints: vec![best], ..client.options().clone() })
        .members()
        .await?;
    members.retain(|member| member.seat() != Seat::None);
    let is_kept = |member: &&MemberStatus| {
        kept.iter().any(|name| name.trim().eq_ignore_ascii_case(&member.name))
    };
    let (staying, mut surplus): (Vec<_>, Vec<_>) = members.iter().partition(is_kept);
    if staying.is_empty() {
        return Err(CliError::usage(
            "no member has one of these names; `outrigger members` lists them",
        ));
    }
    // A learner that goes anyway must not replace a voter.
    surplus.sort_by_key(|member| member.seat() == Seat::Voter);
    let (mut lines, mut left) = (Vec::new(), Vec::new());
    for MemberStatus { name, id, .. } in surplus {
        client.leave(naming::parse_id(id)?, common.timeout_or(DEFAULT_LEAVE_TIMEOUT)).await?;
        lines.push(format!("{name} ({id}) has left"));
        left.push(id);
    }
    lines.push(format!("Success! Members that stay: {}", staying.len()));
    Ok(Report::new(lines.join("\n"), json!({ "left": left })))
}

pub(super) async fn snapshot(
    client: &Client,
    name: Option<String>,
    common: &Common,
) -> Result<Report, CliError> {
    let (node, members) = find_node(client, name).await?;
    let limit = common.timeout_or(DEFAULT_SNAPSHOT_TIMEOUT);
    let SnapshotTaken { index, bytes } = client.snapshot(node, limit).await?;
    let (id, name) = (format!("{node:016x}"), name_of(&members, node));
    let text =
        format!("Success! {name} ({id}) holds a snapshot up to entry {index}, {bytes} bytes");
    let json = json!({ "node": id, "name": name, "snapshot_index": index, "bytes": bytes });
    Ok(Report::new(text, json))
}

fn report_of_leader(leader: &LeaderHint, members: &[MemberStatus]) -> Report {
    let name = name_of(members, leader.node);
    let text = format!("Success! {name} ({:016x}) at {} leads", leader.node, leader.address);
    Report::new(text, json!({ "leader": leader.to_json(), "name": name }))
}

/// Returns the id of the named node, or of the first node that answers; and all members.
async fn find_node(
    client: &Client,
    name: Option<String>,
) -> Result<(u64, Vec<MemberStatus>), CliError> {
    let members = client.members().await?;
    let node = match name {
        Some(name) => naming::find(&members, &name)?,
        None => naming::parse_id(&client.status().await?.id)?,
    };
    Ok((node, members))
}

/// Returns the names of the other voters in `before` that became learners. `None` if none of the
/// other nodes answers.
async fn demoted<'a>(
    client: &Client,
    before: &'a [MemberStatus],
    left: &str,
) -> Option<Vec<&'a str>> {
    let voters = before.iter().filter(|member| member.seat() == Seat::Voter && member.id != left);
    // The node that left can be the only endpoint.
    let mut options = client.options().clone();
    options.endpoints.extend(voters.clone().filter_map(|voter| voter.raft_address.parse().ok()));
    let statuses = Client::new(options).ask_all().await;
    let statuses = statuses.into_iter().filter_map(|(_, status)| status.ok());
    let newest = statuses.max_by_key(|status| (status.term, status.last_index))?;
    let demoted = voters.filter(|voter| newest.learners.contains(&voter.id));
    Some(demoted.map(|voter| voter.name.as_str()).collect())
}
