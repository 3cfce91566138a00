//! Finds the cluster on this machine for a command of `raft-client`.

use std::ffi::OsString;
use std::fs::File;
use std::net::TcpStream;
use std::path::{Path, PathBuf};

use clap::ArgMatches;
use clap::parser::ValueSource;
use protocol::settings::environment;
use protocol::token::Token;
use raft_client::command::{can_leave_default_node, endpoints_without_credentials, matches};
use raft_client::{DEFAULT_ENDPOINT, KeyFile};

use crate::os::output::eprint_line;
use crate::supervisor::control::{self, ControlError, NodeDescription};

/// The client reads its nodes from this file, if nothing else names them.
const DEFAULT_FILE: &str = "data/endpoints";

/// Adds the addresses and the key of the cluster that runs on this machine, unless the user named
/// nodes or credentials. `--data` has priority over the environment.
pub(crate) fn with_cluster(arguments: &[OsString]) -> Result<Vec<OsString>, ControlError> {
    let (data, rest) = find_data(arguments).unzip();
    let mut arguments = rest.unwrap_or_else(|| arguments.to_vec());
    // The client prints the help, or the mistake.
    let Ok(given) = matches(&arguments) else { return Ok(arguments) };
    let Some((command, given)) = given.subcommand() else { return Ok(arguments) };
    // It needs the key, but no node that answers.
    let makes_token = command == "token";
    let is_given = |id| given.value_source(id) == Some(ValueSource::CommandLine);
    if command == "log" && is_given("archive") {
        return Ok(arguments);
    }
    let has_credentials = is_given("key_file") || is_given("token");
    let has_endpoints = is_given("endpoints")
        || is_given("endpoints_file")
        || command == "health" && is_given("endpoint");
    if has_endpoints || data.is_none() && (has_credentials || environment_names_nodes()) {
        return Ok(with_local_key(arguments));
    }
    let found = match control::find(data.as_deref()) {
        Ok(found) => found,
        Err(ControlError::Hidden(names)) if data.is_some() => {
            return Err(ControlError::HiddenFromClient(names));
        }
        // A command must not go to the wrong cluster.
        Err(error) if data.is_some() => return Err(error),
        Err(error @ (ControlError::Several(_) | ControlError::NotThere { .. })) => {
            return Err(error);
        }
        // Nodes can run without a supervisor.
        Err(_) if makes_token || TcpStream::connect(DEFAULT_ENDPOINT).is_ok() => {
            return Ok(arguments);
        }
        Err(ControlError::Hidden(_)) if Path::new(DEFAULT_FILE).exists() => {
            return Ok(arguments);
        }
        Err(ControlError::Hidden(names)) => return Err(ControlError::HiddenFromClient(names)),
        Err(error) => return Err(error),
    };
    if found.description.is_down() && !makes_token {
        return Err(ControlError::NodeStopped);
    }
    let nodes = found.description.nodes.iter();
    let endpoints: Vec<_> = nodes.map(|node| node.endpoint().to_string()).collect();
    let mut cluster: Vec<OsString> = vec!["--endpoints".into(), endpoints.join(",").into()];
    let key_file = found.description.nodes.first().map(|node| node.key_file.clone());
    if let Some(file) = key_file.as_ref().filter(|file| matches!(file.try_exists(), Ok(false)))
        && !makes_token
    {
        // A node that has just started gets it in a moment, so the command is still sent.
        let advice = "Start it with OUTRIGGER_JOIN_TOKEN, or copy the key of another node to";
        let file = file.display();
        eprint_line(&format!("warning: the node waits for the cluster key. {advice} {file}"));
    }
    let has_credentials = has_credentials || key_file.as_deref().and_then(named_token).is_some();
    let wants_key = !has_credentials && (data.is_some() || !is_set("OUTRIGGER_KEY_FILE"));
    if let Some(key_file) = key_file.filter(|_| wants_key) {
        cluster.extend(["--key-file".into(), key_file.into()]);
        if data.is_some() {
            // A token in the environment is for another cluster.
            cluster.push("--token=".into());
        }
    }
    arguments.splice(1..1, cluster);
    Ok(arguments)
}

/// For the name `raft-client`: if the node at the default endpoint is down, adds the other nodes of its cluster.
/// It never chooses another cluster, so a command that works without it does the same with it.
pub(crate) fn with_other_nodes(arguments: &[OsString]) -> Vec<OsString> {
    let mut arguments = arguments.to_vec();
    if !can_leave_default_node(&arguments) || TcpStream::connect(DEFAULT_ENDPOINT).is_ok() {
        return arguments;
    }
    let Ok(found) = control::find(None) else { return arguments };

    let nodes = found.description.nodes.iter();
    let endpoints: Vec<_> = nodes.map(|node| node.endpoint().to_string()).collect();
    if endpoints.iter().any(|endpoint| endpoint == DEFAULT_ENDPOINT) {
        arguments.splice(1..1, ["--endpoints".into(), endpoints.join(",").into()]);
    }
    arguments
}

/// If the command has no credentials, and goes to a node on this machine that wants some, adds that node's key. A user who
/// can read the key has all rights anyway.
pub(crate) fn with_local_key(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let endpoints = endpoints_without_credentials(&arguments).unwrap_or_default();
    let Some(found) = control::find_at(&endpoints) else { return arguments };

    let cluster = &found.description;
    let is_closed = cluster.nodes.iter().find_map(NodeDescription::is_closed);
    let key_file = cluster.nodes.first().map(|node| &node.key_file);
    if let Some(key_file) = key_file.filter(|file| File::open(file).is_ok())
        && is_closed.unwrap_or(!cluster.is_whole_cluster)
    {
        arguments.splice(1..1, ["--key-file".into(), key_file.into()]);
    }
    arguments
}

fn environment_names_nodes() -> bool {
    is_set("OUTRIGGER_ENDPOINTS") || is_set("OUTRIGGER_ENDPOINTS_FILE")
}

fn is_set(variable: &str) -> bool {
    environment::value(variable).is_some()
}

/// Returns the token of the environment, if it has a name and is of the cluster with this key. Its limits and its name
/// must count.
pub(crate) fn named_token(key_file: &Path) -> Option<Token> {
    let token =
        environment::value("OUTRIGGER_TOKEN").and_then(|it| it.to_str()?.parse::<Token>().ok());
    let keys = KeyFile::new(key_file).read().ok().flatten();
    token.filter(|token| token.name().is_some() && keys.is_some_and(|keys| token.is_of(&keys)))
}

/// Finds `--data DIR`, which `raft-client` does not know. Among the words of a value, it counts only
/// at the beginning or the end, if DIR is the directory of a cluster, and no flag names other nodes.
/// Directly after the name of a command, it always counts.
fn find_data(arguments: &[OsString]) -> Option<(PathBuf, Vec<OsString>)> {
    let mut places = (1..arguments.len()).take_while(|at| arguments[*at] != "--");
    let (at, (data, rest)) = places.find_map(|at| Some((at, data_at(arguments, at)?)))?;
    let Ok(given) = matches(arguments) else { return Some((data, rest)) };
    let is_at_edge = at == rest.len() || words_of_value(&given) == Some(arguments.len() - at);
    let names_nodes = given.contains_id("endpoints") || given.contains_id("endpoints_file");
    if !is_at_edge || names_nodes {
        return None;
    }
    let follows_name = given.subcommand().is_some_and(|(name, given)| {
        arguments[at - 1] == name && given.try_get_raw("text").is_ok_and(|text| text.is_some())
    });
    if follows_name || data.join("supervisor.lock").exists() {
        return Some((data, rest));
    }
    let warning = "is sent as a part of the value, because that directory has no cluster";
    eprint_line(&format!("warning: --data {} {warning}", data.display()));
    None
}

/// Counts the words of the value or text with which a command ends.
fn words_of_value(given: &ArgMatches) -> Option<usize> {
    let (_, given) = given.subcommand()?;
    ["value", "values", "text"].iter().find_map(|id| Some(given.try_get_raw(id).ok()??.len()))
}

/// If `--data DIR` begins at this position, returns the directory and all other arguments.
pub(crate) fn data_at(arguments: &[OsString], at: usize) -> Option<(PathBuf, Vec<OsString>)> {
    let (data, words) = match arguments.get(at)?.to_str()?.strip_prefix("--data")? {
        "" => (arguments.get(at + 1)?.into(), 2),
        rest => (rest.strip_prefix('=')?.into(), 1),
    };
    Some((data, [&arguments[..at], &arguments[at + words..]].concat()))
}
