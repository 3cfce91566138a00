//! Finds the node for a name that a user typed, and the names for the nodes in an answer.

use std::time::Duration;

use futures_util::future::select_ok;
use protocol::spelling::nearest;
use tokio::time::Instant;

use super::error::{CliError, NameError};
use crate::client::ask_members;
use crate::{Client, Error, MemberStatus, Refusal};

/// Longest time to ask for names after a request got no result.
const NAMES_TIMEOUT: Duration = Duration::from_millis(250);

/// Minimum length of the beginning of an id. Fewer digits are probably the number of a node.
const MIN_PREFIX_BYTES: usize = 4;

/// Finds a node by its name, id or address, and returns its id. `1` selects the node `node1`. If no
/// node matches exactly, `text` can also be the beginning of the name, id or address of exactly one
/// node. Case counts only between names that differ in nothing else.
///
/// Ignores nodes that left, and nodes whose raft process has not registered. After a disk was
/// replaced, the old and the new id have the same name and address. Then the id that is alive is
/// returned.
///
/// # Errors
/// No node matches, or several do.
pub(crate) fn find(members: &[MemberStatus], text: &str) -> Result<u64, NameError> {
    let nodes: Vec<&MemberStatus> =
        members.iter().filter(|member| !member.id.is_empty() && member.is_current()).collect();
    let select = |fits: fn(&str, &str) -> bool| -> Vec<&MemberStatus> {
        let is_match = |member: &&&MemberStatus| {
            [&member.name, &member.id, &member.raft_address].iter().any(|of| fits(of, text))
        };
        nodes.iter().filter(is_match).copied().collect()
    };
    let mut exact = select(|of, text| of == text || of.strip_prefix("node") == Some(text));
    if exact.is_empty() {
        exact = select(str::eq_ignore_ascii_case);
    }
    if exact.iter().any(|member| member.is_alive()) {
        exact.retain(|member| member.is_alive());
    }
    let is_begin = |of: &str, text: &str| {
        let is_name = text.contains(|letter: char| !letter.is_ascii_hexdigit());
        (is_name || text.len() >= MIN_PREFIX_BYTES)
            && of.to_lowercase().starts_with(&text.to_lowercase())
    };
    let matches = if exact.is_empty() { select(is_begin) } else { exact };
    match matches[..] {
        [one] => parse_id(&one.id),
        [] => {
            let (text, known) = (text.to_owned(), list(&nodes));
            Err(match nearest(&text, nodes.iter().map(|node| node.name.as_str())) {
                Some(meant) => NameError::Misspelt { text, meant: meant.to_owned(), known },
                None => NameError::NotFound { text, known },
            })
        }
        _ => Err(NameError::Ambiguous { text: text.to_owned(), matches: list(&matches) }),
    }
}

/// Parses a node id: 16 hexadecimal digits.
///
/// # Errors
/// The text is not a node id.
pub(crate) fn parse_id(id: &str) -> Result<u64, NameError> {
    let not_found =
        |_no_number| NameError::NotFound { text: id.to_owned(), known: "none".to_owned() };
    u64::from_str_radix(id, 16).map_err(not_found)
}

/// Returns the name of a node, or its id if the name is not known.
pub(super) fn name_of(members: &[MemberStatus], node: u64) -> String {
    let id = format!("{node:016x}");
    let member = members.iter().find(|member| member.id == id && !member.name.is_empty());
    member.map_or(id, |member| member.name.clone())
}

/// Adds names to an error that has ids or addresses of nodes, if a node tells them.
pub(super) async fn add_names(client: &Client, failure: CliError) -> CliError {
    let (CliError::Request(error), options) = (&failure, client.options()) else {
        return failure;
    };
    let limit = match error {
        // A node has just answered.
        Error::Refused(Refusal::Operation(_)) => options.timeout,
        // Their texts can contain data of the user.
        Error::Refused(_) | Error::UnexpectedAnswer { .. } => return failure,
        Error::NoLeader { .. }
        | Error::Unknown { .. }
        | Error::CommittedNotApplied { .. }
        | Error::Undecided { .. }
        | Error::NoAnswer { .. } => NAMES_TIMEOUT,
    };
    let until = Instant::now() + limit;
    let asking = options.endpoints.iter().cloned().map(|endpoint| {
        Box::pin(async move { client.retrier.attempt(endpoint, until, ask_members).await.1 })
    });
    let Ok((members, _)) = select_ok(asking).await else { return failure };
    let text = with_names(error.to_string(), &members);
    CliError::WithNames { text, failure: Box::new(failure) }
}

fn with_names(mut text: String, members: &[MemberStatus]) -> String {
    let known = members
        .iter()
        .filter(|node| node.is_current() && !node.id.is_empty() && !node.name.is_empty());
    for MemberStatus { name, id, raft_address, .. } in known {
        for before in ["node ", "leader: "] {
            text = text.replace(&format!("{before}{id}"), &format!("{before}{name} ({id})"));
        }
        for before in ["(", "; "] {
            let named = format!("{before}{name} at {raft_address}: ");
            text = text.replace(&format!("{before}{raft_address}: "), &named);
        }
    }
    text
}

fn list(members: &[&MemberStatus]) -> String {
    let one = |member: &&MemberStatus| {
        format!("{} ({}, {})", member.name, member.id, member.raft_address)
    };
    members.iter().map(one).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    fn member(name: &str, id: &str, port: u16, configured: &str, state: &str) -> MemberStatus {
        MemberStatus {
            name: name.to_owned(),
            id: id.to_owned(),
            state: state.to_owned(),
            configured: configured.to_owned(),
            raft_address: format!("host:{port}"),
            gossip_address: String::new(),
            http_address: String::new(),
        }
    }

    #[test]
    fn node_is_found_by_unique_prefix() {
        let members = [
            member("node1", "00000000000000a1", 6004, "voter", "alive"),
            member("node2", "0b000000000000a2", 6014, "voter", "unseen"),
            member("node22", "0c000000000000a3", 6024, "learner", "alive"),
            member("gone", "0d000000000000a4", 6034, "none", "left"),
            member("new", "", 6044, "none", "alive"),
        ];
        for (text, expected) in [
            ("node1", Some(0xa1)),
            ("node2", Some(0x0b00_0000_0000_00a2)),
            ("node22", Some(0x0c00_0000_0000_00a3)),
            ("NODE2", Some(0x0b00_0000_0000_00a2)),
            ("0C00", Some(0x0c00_0000_0000_00a3)),
            ("1", Some(0xa1)),
            ("22", Some(0x0c00_0000_0000_00a3)),
            ("0000", Some(0xa1)),
            ("0c", None),
            ("0c00", Some(0x0c00_0000_0000_00a3)),
            ("host:6014", Some(0x0b00_0000_0000_00a2)),
            ("host:602", Some(0x0c00_0000_0000_00a3)),
            ("node", None),
            ("0", None),
            ("host", None),
            ("gone", None),
            ("new", None),
            ("elsewhere", None),
        ] {
            assert_eq!(find(&members, text).ok(), expected, "{text}");
        }
        let error = find(&members, "node").unwrap_err().to_string();
        assert!(error.contains("node22") && error.contains("host:6014"), "{error}");
    }

    #[test]
    fn live_node_is_preferred_over_dead_node_of_same_name() {
        let dead = member("node1", "00000000000000a1", 6004, "voter", "dead");
        let living = member("node1", "00000000000000a2", 6004, "learner", "alive");
        let twin = member("node1", "00000000000000a3", 6034, "voter", "alive");
        let members = [dead.clone(), living.clone()];
        for (text, expected) in [("node1", 0xa2), ("host:6004", 0xa2), (dead.id.as_str(), 0xa1)] {
            assert_eq!(find(&members, text), Ok(expected), "{text}");
        }
        assert!(find(&[dead, living, twin], "node1").is_err(), "two of them are alive");
    }

    #[test]
    fn error_gets_the_names_of_its_nodes() {
        let members = [member("m72", "00000000000000a1", 6004, "voter", "dead")];
        let text = "(host:6004: node 00000000000000a1 is down; ghost:6004: no)".to_owned();
        let expected = "(m72 at host:6004: node m72 (00000000000000a1) is down; ghost:6004: no)";
        assert_eq!(with_names(text, &members), expected);
    }

    #[test]
    fn name_means_the_node_with_the_recorded_state_of_the_living() {
        let dead = member("node1", "00000000000000a1", 6004, "voter", "dead");
        let living = member("node1", "00000000000000a2", 6004, "voter", sentence("state/alive"));
        assert_eq!(find(&[dead, living], "node1").unwrap(), 0xa2);
    }
}
