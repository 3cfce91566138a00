//! Runs a command.

use std::time::Duration;

use super::read::read;
use crate::endpoints::{Sources, parse_one};
use crate::{Answer, Client, DEFAULT_ENDPOINT, DEFAULT_TIMEOUT, Endpoint, LogFilter, Options};
use bytes::Bytes;
use protocol::keys::{ClusterKeys, KeyFile};
use protocol::kv::json::with_bytes;
use protocol::token::Token;
use protocol::wire::{ConnectError, Credentials, HelloError};
use serde_json::json;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use super::cli::{Cli, Verb};
use super::common::Common;
use super::error::CliError;
use super::input::text_of;
use super::output::{Format, Report};
use super::{access, health, measure, naming, operations, program, rotation, status};

/// Default key file. `scripts/cluster.sh` and a node with default settings use it, too.
const DEFAULT_KEY_FILE: &str = "data/cluster.key";
/// Where a `raft` with the default directory has its key, without and with `--peers peers.json`.
const LOCAL_KEY_FILES: [&str; 2] = [DEFAULT_KEY_FILE, "peers.json.key"];
/// Maximum time to learn whether a node wants credentials.
const ASK_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum time to close a session. It expires by itself otherwise.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(250);

/// Runs a command and passes the result to `print`. Then closes the session of the command. Keeps
/// the session open if the user may need it for a retry: its id was printed, or the outcome is
/// unknown.
pub(crate) fn run<T>(cli: Cli, print: impl FnOnce(Result<Report, CliError>) -> T) -> T {
    let (runtime, client) = match start(&cli) {
        Ok(started) => started,
        Err(failure) => return print(Err(failure)),
    };
    let outcome = runtime.block_on(ask(&client, &cli.common, cli.verb));
    let outcome = outcome.map_err(|error| runtime.block_on(naming::add_names(&client, error)));
    let is_settled = outcome.as_ref().err().is_none_or(|failure| failure.exit_code() == 1);
    let is_session_hidden = cli.common.output == Format::Human;
    let printed = print(outcome);
    if is_settled && is_session_hidden {
        // If this takes too long, the session expires by itself.
        let _open = runtime.block_on(async { timeout(CLOSE_TIMEOUT, client.close()).await });
    }
    // Do not wait for a DNS request that hangs.
    runtime.shutdown_background();
    printed
}

fn start(cli: &Cli) -> Result<(Runtime, Client), CliError> {
    let command_id = cli.command_id().map_err(CliError::usage)?;
    cli.check_max_stale().map_err(CliError::usage)?;
    let runtime = Builder::new_current_thread().enable_all().build().map_err(CliError::Start)?;
    let client = Client::new(options(&cli.common, &cli.verb, &runtime)?);
    Ok((runtime, command_id.map(|id| client.repeating(id)).unwrap_or(client)))
}

/// Returns the nodes to which the command goes.
pub(super) fn endpoints(common: &Common, verb: &Verb) -> Result<Vec<Endpoint>, CliError> {
    if let Verb::Health { endpoint, .. } = verb {
        let first = common.endpoints.as_deref().and_then(|list| list.split(',').next());
        let given = || parse_one(first.unwrap_or(DEFAULT_ENDPOINT)).map_err(CliError::usage);
        return Ok(vec![endpoint.clone().map_or_else(given, Ok)?]);
    }
    Ok(Sources::new(common.endpoints.clone(), common.endpoints_file.clone()).resolve()?)
}

fn options(common: &Common, verb: &Verb, runtime: &Runtime) -> Result<Options, CliError> {
    let timeout = common.timeout_or(DEFAULT_TIMEOUT);
    let endpoints = endpoints(common, verb)?;
    let credentials = credentials(common, verb, &endpoints, runtime)?;
    if let (Verb::Health { .. }, [only]) = (verb, &endpoints[..]) {
        return Ok(Options { credentials, ..health::options(only.clone(), timeout) });
    }
    Ok(Options {
        credentials,
        timeout,
        cluster: common.cluster.unwrap_or_default(),
        forward: !common.no_forward,
        // Not useful for a single request.
        discover: false,
        ..Options::new(endpoints)
    })
}

/// Returns the credentials that the user named, or that the command needs.
fn credentials(
    common: &Common,
    verb: &Verb,
    endpoints: &[Endpoint],
    runtime: &Runtime,
) -> Result<Option<Credentials>, CliError> {
    if let Some(token) = common.token() {
        let malformed = |error| CliError::Usage(format!("--token or OUTRIGGER_TOKEN: {error}"));
        let token: Token = token.parse().map_err(malformed)?;
        return Ok(Some(Credentials::from_token(&token)));
    }
    let needs_none = !verb.operates_cluster() && endpoints.iter().all(Endpoint::is_local);
    if common.key_file.is_none() && needs_none {
        // The file may be left from another cluster, so a node that is open does not get it.
        let keys = LOCAL_KEY_FILES.iter().find_map(|file| KeyFile::new(file).read().ok()?);
        let wanted = keys.filter(|_| runtime.block_on(are_closed(endpoints)));
        return Ok(wanted.map(|keys| Credentials::from_keys(&keys)));
    }
    let file = key_file(common);
    let keys = if common.key_file.is_some() && !needs_none {
        Some(existing_keys(&file)?)
    } else {
        file.read()?
    };
    Ok(keys.map(|keys| Credentials::from_keys(&keys)))
}

/// Whether the first of these nodes that answers refuses a client without credentials.
async fn are_closed(endpoints: &[Endpoint]) -> bool {
    for endpoint in endpoints {
        let asking = protocol::client::connect(endpoint, None, 0, ASK_TIMEOUT);
        match timeout(ASK_TIMEOUT, asking).await {
            Ok(Ok(_)) => return false,
            Ok(Err(ConnectError::Hello { source: HelloError::RefusedByPeer { .. }, .. })) => {
                return true;
            }
            Ok(Err(_)) | Err(_) => {}
        }
    }
    // The node may still be starting, and then has probably written that key.
    true
}

fn existing_keys(file: &KeyFile) -> Result<ClusterKeys, CliError> {
    file.read()?.ok_or_else(|| CliError::NoKey { path: file.path().to_owned() })
}

fn key_file(common: &Common) -> KeyFile {
    KeyFile::new(common.key_file.clone().unwrap_or_else(|| DEFAULT_KEY_FILE.into()))
}

async fn ask(client: &Client, common: &Common, verb: Verb) -> Result<Report, CliError> {
    match verb {
        Verb::Kv(command) => command.run(client, common).await,
        Verb::Watch(watch) => watch.run(client, common).await,
        Verb::History { limit_mib } => super::history::run(client, limit_mib).await,
        Verb::Lock(lock) => Box::pin(lock.run(client, common)).await,
        Verb::LogFilter { filter } => {
            let LogFilter { node, filter } = client.log_filter(filter).await?;
            let text = format!("{node} logs {filter}");
            Ok(Report::new(text, json!({ "node": node, "filter": filter })))
        }
        Verb::Submit { text } => {
            let receipt = client.submit(text_of(&text, common.is_escaped)?).await?;
            let json = with_bytes(json!({}), "result", receipt.result.as_deref());
            let show = |result: &Bytes| match &result[..] {
                [] => format!("Success! Applied at index {}", receipt.index).into_bytes(),
                result => result.to_vec(),
            };
            Ok(Report::of_result(&receipt, show, json))
        }
        Verb::Query { text } => {
            let query = text_of(&text, common.is_escaped)?;
            let (Answer { result, .. }, json) = read(client, common, false, query).await?;
            let json = with_bytes(json, "result", Some(&result));
            Ok(Report::new(&result[..], json))
        }
        Verb::Log(log) => log.print(client, common.output).await,
        Verb::Status { all: false, check: false } => status::of_one(client).await,
        Verb::Status { check, .. } => status::of_all(client, check).await,
        Verb::Top { once } => Box::pin(super::top::run(client, common.output, once)).await,
        Verb::Explain(explain) => Box::pin(explain.run(client)).await,
        Verb::Members => Ok(Report::of_members(&client.members().await?)),
        Verb::Bench(bench) => measure::run(client.options().clone(), bench).await,
        Verb::Token(token) => token.run(client, &existing_keys(&key_file(common))?).await,
        Verb::Revoke { who } => access::revoke(client, &who).await,
        Verb::Access { action } => access::run(client, action).await,
        Verb::RotateKey { without, grace } => {
            let file = key_file(common);
            rotation::rotate(client, &file, existing_keys(&file)?, &without, grace).await
        }
        Verb::Health { local, rollout, wait, .. } => {
            let check = async || {
                if rollout {
                    health::for_rollout(client).await
                } else {
                    health::probe(client, local).await?;
                    Ok(Report::new("healthy", json!({ "healthy": true })))
                }
            };
            health::repeat(check, wait.unwrap_or_default()).await.map_err(CliError::Unhealthy)
        }
        Verb::Transfer { node } => operations::transfer(client, node).await,
        Verb::Campaign { node } => operations::campaign(client, node).await,
        Verb::Leave { all_but, .. } if !all_but.is_empty() => {
            operations::shrink(client, &all_but, common).await
        }
        Verb::Leave { node, force, .. } => operations::leave(client, node, force, common).await,
        Verb::Snapshot { node } => operations::snapshot(client, node, common).await,
        Verb::Compare => program::compare(client, common).await,
        Verb::Recompute { unchecked } => program::recompute(client, unchecked, common).await,
        Verb::Sql(sql) => Box::pin(sql.run(client, common.output)).await,
        Verb::Timers { version, action } => {
            Box::pin(super::timers::run(client, version, action)).await
        }
        Verb::Drop(drop) => Box::pin(drop.run(client)).await,
        Verb::Workflows(workflows) => Box::pin(workflows.run(client)).await,
        Verb::Effects { version, action } => {
            Box::pin(super::effects::run(client, version, action, common.output)).await
        }
        Verb::Pause(target) => Box::pin(target.pause(client)).await,
        Verb::Resume(stop) => Box::pin(stop.end(client)).await,
        Verb::Rollback(back) => Box::pin(back.run(client)).await,
        Verb::Quarantine { index } => {
            let quarantined_at = client.quarantine(index).await?;
            let text = format!(
                "Success! All state machines skip entry {index}. Programs that it has broken start \
                 again within 3 s, or after their timeout if they hang"
            );
            Ok(Report::new(text, json!({ "quarantined": index, "index": quarantined_at })))
        }
    }
}
