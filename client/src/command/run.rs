//! Runs a command.

use std::ffi::{OsStr, OsString};
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;
use std::time::Duration;

use crate::endpoints::{EndpointsError, Sources, parse_one};
use crate::{
    Answer, CasResult, Client, CommandId, DEFAULT_ENDPOINT, DEFAULT_TIMEOUT, Endpoint,
    EndpointError, Error, LogFilter, MAX_COMMAND_BYTES, Options, Range, Receipt, Refusal, bench,
};
use bytes::Bytes;
use protocol::keys::{ClusterKeys, KeyFile, KeyFileError};
use protocol::kv::command::MAX_VALUE_BYTES;
use protocol::kv::json::with_bytes;
use protocol::token::{MalformedToken, Role, Token};
use protocol::wire::Credentials;
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep, timeout};

use super::cli::{Cli, Common, Verb};
use super::health;
use super::log;
use super::measure::{self, Measured};
use super::naming;
use super::operations;
use super::output::{Format, Report, result_text};
use super::quoting::quoted;
use super::rotation;
use super::status;

/// Default key file. `scripts/cluster.sh` and a node with default settings use it, too.
const DEFAULT_KEY_FILE: &str = "data/cluster.key";
/// Time between two questions for the members of a new cluster.
const MEMBERS_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum time to close a session. It expires by itself otherwise.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(250);

#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    #[error("{0}")]
    Usage(String),
    #[error(transparent)]
    Endpoints(#[from] EndpointsError),
    #[error(transparent)]
    Key(#[from] KeyFileError),
    #[error(
        "this command needs the cluster key, and {} does not exist; name the key file of a node with \
         --key-file", path.display()
    )]
    NoKey { path: PathBuf },
    #[error(transparent)]
    Rotation(#[from] rotation::RotationError),
    #[error(transparent)]
    Name(#[from] naming::NameError),
    #[error("there is no key {}", quoted(key))]
    NotFound { key: Bytes, read_index: u64 },
    #[error("there is no entry {index} yet; the last committed entry has index {last}")]
    NoSuchEntry { index: u64, last: u64 },
    #[error("refused: {}", present_value(key, present.as_ref()))]
    Mismatch {
        key: Bytes,
        /// Present value; `None` if the key does not exist.
        present: Option<Bytes>,
        index: u64,
        command_id: CommandId,
    },
    /// An earlier attempt of the CAS was applied, but its result is no longer kept.
    #[error(
        "applied at index {index}, but it is no longer known whether {} was set. Read the key to check",
        quoted(key)
    )]
    ResultNotKept { key: Bytes, index: u64, command_id: CommandId },
    #[error(transparent)]
    Request(#[from] Error),
    /// An error whose text has the names of the nodes.
    #[error("{text}")]
    WithNames { failure: Box<Self>, text: String },
    #[error("refused: standard input has more than the limit of {limit} bytes; nothing was sent")]
    LongInput { limit: usize },
    /// No node answered `status --all`.
    #[error(
        "no node answers ({reasons}); check that the nodes run and that the endpoints are correct"
    )]
    NoNodeAnswers { reasons: String },
    /// No request of a load succeeded.
    #[error("no request succeeded; first error: {0}")]
    Bench(bench::BenchError),
    /// The term changed during a load with --watch-term.
    #[error("{}\n\nan election happened during the load: {}", .0.text(), .0.terms())]
    Election(Box<Measured>),
    #[error("unhealthy: {reason}")]
    Unhealthy { reason: String },
    /// The runtime cannot start. Nothing was sent.
    #[error("cannot start: {0}")]
    Start(io::Error),
    /// The request succeeded, but the output failed.
    #[error("the request succeeded, but its result cannot be printed: {0}")]
    Print(io::Error),
}

impl From<Refusal> for CliError {
    fn from(refusal: Refusal) -> Self {
        Self::Request(refusal.into())
    }
}

impl CliError {
    /// Exit code, as documented in `--help`.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::WithNames { failure, .. } => failure.exit_code(),
            Self::NotFound { .. }
            | Self::LongInput { .. }
            | Self::NoSuchEntry { .. }
            | Self::Mismatch { .. }
            | Self::Unhealthy { .. }
            | Self::Name(_)
            | Self::Election(_)
            | Self::Rotation(_)
            | Self::Request(Error::Refused(_)) => 1,
            Self::Bench(error) => match error.kind {
                bench::Kind::Busy | bench::Kind::Refused => 1,
                bench::Kind::NotLeader => 4,
                bench::Kind::Connection
                | bench::Kind::Timeout
                | bench::Kind::Unknown
                | bench::Kind::WrongAnswer => 3,
            },
            Self::Usage(_) | Self::Endpoints(_) | Self::Key(_) | Self::NoKey { .. } => 2,
            Self::Print(_)
            | Self::ResultNotKept { .. }
            | Self::Request(
                Error::Unknown { .. }
                | Error::Undecided { .. }
                | Error::NoAnswer { .. }
                | Error::UnexpectedAnswer { .. },
            ) => 3,
            Self::Start(_) | Self::NoNodeAnswers { .. } | Self::Request(Error::NoLeader { .. }) => {
                4
            }
            Self::Request(Error::CommittedNotApplied { .. }) => 5,
        }
    }

    /// Kind of the error in JSON output.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Usage(_) | Self::Endpoints(_) | Self::Key(_) | Self::NoKey { .. } => "usage",
            Self::Rotation(_) => "not-rotated",
            Self::NotFound { .. } => "not-found",
            Self::NoSuchEntry { .. } => "no-such-entry",
            Self::Mismatch { .. } => "mismatch",
            Self::Bench(error) => error.kind.name(),
            Self::Election(_) => "election",
            Self::Unhealthy { .. } => "unhealthy",
            Self::Request(Error::Refused(Refusal::Busy { .. } | Refusal::WindowFull)) => "busy",
            Self::Name(_) => "no-such-node",
            Self::WithNames { failure, .. } => failure.kind(),
            Self::LongInput { .. } | Self::Request(Error::Refused(_)) => "refused",
            Self::ResultNotKept { .. }
            | Self::Request(Error::Unknown { .. } | Error::Undecided { .. }) => "unknown",
            Self::Request(Error::CommittedNotApplied { .. }) => "committed-not-applied",
            Self::Request(Error::NoAnswer { .. }) => "no-answer",
            Self::Request(Error::UnexpectedAnswer { .. }) => "misunderstood",
            Self::Request(Error::NoLeader { .. }) | Self::NoNodeAnswers { .. } => "no-leader",
            Self::Start(_) => "not-started",
            Self::Print(_) => "not-printed",
        }
    }
}

fn present_value(key: &[u8], present: Option<&Bytes>) -> String {
    match present {
        Some(value) => format!("{} is {}", quoted(key), quoted(value)),
        None => format!("there is no key {}", quoted(key)),
    }
}

/// Runs a command and passes the result to `print`. Then closes the session of the command. Keeps
/// the session open if the user may need it for a retry: its id was printed, or the outcome is
/// unknown.
pub(crate) fn run<T>(cli: Cli, print: impl FnOnce(Result<Report, CliError>) -> T) -> T {
    match start(&cli) {
        Ok((runtime, client, options)) => {
            let is_session_hidden = cli.common.output == Format::Human;
            let outcome = runtime.block_on(ask(&client, options, &cli.common, cli.verb));
            let outcome =
                outcome.map_err(|error| runtime.block_on(naming::add_names(&client, error)));
            let is_settled = outcome.as_ref().err().is_none_or(|failure| failure.exit_code() == 1);
            let printed = print(outcome);
            if is_settled && is_session_hidden {
                // If this takes too long, the session expires by itself.
                let _open =
                    runtime.block_on(async { timeout(CLOSE_TIMEOUT, client.close()).await });
            }
            // Do not wait for a DNS request that hangs.
            runtime.shutdown_background();
            printed
        }
        Err(failure) => print(Err(failure)),
    }
}

fn start(cli: &Cli) -> Result<(Runtime, Client, Options), CliError> {
    let command_id = cli.command_id().map_err(CliError::Usage)?;
    let options = if let Verb::Health { endpoint, .. } = &cli.verb {
        let first = cli.common.endpoints.as_deref().and_then(|list| list.split(',').next());
        let given = || parse_one(first.unwrap_or(DEFAULT_ENDPOINT));
        let endpoint = endpoint.clone().map_or_else(given, Ok);
        let endpoint =
            endpoint.map_err(|error: EndpointError| CliError::Usage(error.to_string()))?;
        let credentials = credentials(&cli.common, &cli.verb, std::slice::from_ref(&endpoint))?;
        let timeout = cli.common.timeout_or(DEFAULT_TIMEOUT);
        Options { credentials, ..health::options(endpoint, timeout) }
    } else {
        options(&cli.common, &cli.verb)?
    };
    let runtime = Builder::new_current_thread().enable_all().build().map_err(CliError::Start)?;
    let client = Client::new(options.clone());
    let client =
        command_id.map_or_else(|| client.clone(), |command_id| client.repeating(command_id));
    Ok((runtime, client, options))
}

fn options(common: &Common, verb: &Verb) -> Result<Options, CliError> {
    let sources = Sources::new(common.endpoints.clone(), common.endpoints_file.clone());
    let endpoints = sources.resolve()?;
    Ok(Options {
        credentials: credentials(common, verb, &endpoints)?,
        timeout: common.timeout_or(DEFAULT_TIMEOUT),
        cluster: common.cluster.unwrap_or_default(),
        forward: !common.no_forward,
        // Not useful for a single request.
        discover: false,
        ..Options::new(endpoints)
    })
}

/// Returns the credentials that the user named, or that the command needs. Nodes on this machine
/// accept reads and writes without credentials.
fn credentials(
    common: &Common,
    verb: &Verb,
    endpoints: &[Endpoint],
) -> Result<Option<Credentials>, CliError> {
    if let Some(token) = common.token.as_ref().filter(|token| !token.trim().is_empty()) {
        let token: Token = token.parse().map_err(|error: MalformedToken| {
            CliError::Usage(format!("--token or OUTRIGGER_TOKEN: {error}"))
        })?;
        return Ok(Some(Credentials::from_token(&token)));
    }
    let needs_none = !verb.operates_cluster() && endpoints.iter().all(Endpoint::is_local);
    if common.key_file.is_none() && needs_none {
        return Ok(None);
    }
    let file = key_file(common);
    let keys = if common.key_file.is_some() && !needs_none {
        Some(existing_keys(&file)?)
    } else {
        file.read()?
    };
    Ok(keys.map(|keys| Credentials::from_keys(&keys)))
}

fn existing_keys(file: &KeyFile) -> Result<ClusterKeys, CliError> {
    file.read()?.ok_or_else(|| CliError::NoKey { path: file.path().to_owned() })
}

fn key_file(common: &Common) -> KeyFile {
    KeyFile::new(common.key_file.clone().unwrap_or_else(|| DEFAULT_KEY_FILE.into()))
}

/// Creates a token. A token to join also contains the addresses of the nodes.
async fn new_token(
    client: &Client,
    common: &Common,
    role: Role,
    ttl_s: u64,
) -> Result<Token, CliError> {
    let keys = existing_keys(&key_file(common))?;
    let mut addresses = Vec::new();
    let deadline = Instant::now() + common.timeout_or(DEFAULT_TIMEOUT);
    while role == Role::Join && addresses.is_empty() {
        let members = client.members().await?.into_iter();
        let members = members.filter(|member| member.configured != "none");
        addresses.extend(members.map(|member| member.raft_address));
        if addresses.is_empty() {
            // A new cluster has no members for a few seconds.
            if Instant::now() > deadline {
                return Err(CliError::Usage("the node belongs to no cluster yet".to_owned()));
            }
            sleep(MEMBERS_INTERVAL).await;
        }
    }
    Ok(Token::new(&keys, role, Duration::from_secs(ttl_s), &addresses))
}

async fn ask(
    client: &Client,
    options: Options,
    common: &Common,
    verb: Verb,
) -> Result<Report, CliError> {
    match verb {
        Verb::Put { key, value } if value == ["-"] => {
            let key = bytes_of(key);
            let value = read_input(MAX_VALUE_BYTES)?;
            let bytes = value.len();
            let receipt = client.put(key.clone(), value).await?;
            let json = with_bytes(json!({ "bytes": bytes }), "key", Some(&key));
            let text = format!("Success! Set {} to {bytes} bytes", quoted(&key));
            Ok(Report::of_write(&receipt, text, json))
        }
        Verb::Put { key, value } => {
            let key = bytes_of(key);
            let value = joined(&value);
            let receipt = client.put(key.clone(), value.clone()).await?;
            Ok(report_of_value(&key, &value, &receipt, json!({})))
        }
        Verb::Get { key } => {
            let key = bytes_of(key);
            let Answer { read_index, result } = client.get(key.clone()).await?;
            let Some(value) = result else { return Err(CliError::NotFound { key, read_index }) };
            let json = with_bytes(json!({ "read_index": read_index }), "key", Some(&key));
            Ok(Report::new(&value[..], with_bytes(json, "value", Some(&value))))
        }
        Verb::Del { key } => {
            let key = bytes_of(key);
            let receipt = client.delete(key.clone()).await?;
            let json = with_bytes(json!({ "removed": receipt.result }), "key", Some(&key));
            let text = result_text(&receipt, |existed| {
                if *existed {
                    format!("Success! Removed {}", quoted(&key))
                } else {
                    format!("There was no {} to remove", quoted(&key))
                }
            });
            Ok(Report::of_write(&receipt, text, json))
        }
        Verb::Incr { key, by } => {
            let key = bytes_of(key);
            let receipt = client.incr(key.clone(), by).await?;
            let json = with_bytes(json!({ "value": receipt.result }), "key", Some(&key));
            Ok(Report::of_write(&receipt, result_text(&receipt, i64::to_string), json))
        }
        Verb::Cas { key, values } => compare_and_set(client, bytes_of(key), values).await,
        Verb::Append { key, value } => {
            let key = bytes_of(key);
            let receipt = client.append(key.clone(), joined(&value)).await?;
            let json = with_bytes(json!({ "bytes": receipt.result }), "key", Some(&key));
            Ok(Report::of_write(&receipt, result_text(&receipt, u64::to_string), json))
        }
        Verb::List { prefix, limit, after, keys_only } => {
            let range =
                Range { prefix: bytes_of(prefix), after: bytes_of(after), limit, keys_only };
            Ok(Report::of_list(&client.list(range).await?, common.key_hex))
        }
        Verb::LogFilter { filter } => {
            let LogFilter { node, filter } = client.log_filter(filter).await?;
            let text = format!("{node} logs {filter}");
            Ok(Report::new(text, json!({ "node": node, "filter": filter })))
        }
        Verb::Submit { text } => {
            let receipt = client.submit(text_of(&text, common)?).await?;
            let json = with_bytes(json!({}), "result", receipt.result.as_deref());
            let text = result_text(&receipt, |result| match &result[..] {
                [] => format!("Success! Applied at index {}", receipt.index).into_bytes(),
                result => result.to_vec(),
            });
            Ok(Report::of_write(&receipt, text, json))
        }
        Verb::Query { text } => {
            let Answer { read_index, result } = client.query(text_of(&text, common)?).await?;
            let json = with_bytes(json!({ "read_index": read_index }), "result", Some(&result));
            Ok(Report::new(&result[..], json))
        }
        Verb::Log { from, follow } => log::print(client, common.output, from, follow).await,
        Verb::Status { all: false } => status::of_one(client, &options).await,
        Verb::Status { all: true } => status::of_all(client, &options).await,
        Verb::Members => Ok(Report::of_members(&client.members().await?)),
        Verb::Bench(bench) => {
            let measured = measure::run(options, bench).await?;
            Ok(Report::new(measured.text(), measured.json()))
        }
        Verb::Token { role, ttl_s } => {
            let token = new_token(client, common, role, ttl_s).await?.to_string();
            let json = json!({ "token": token });
            Ok(Report::new(token, json))
        }
        Verb::RotateKey => {
            let file = key_file(common);
            let nodes = rotation::rotate(&options, &file, existing_keys(&file)?).await?;
            let text =
                format!("Success! {nodes} nodes use a new cluster key. Old tokens are invalid");
            Ok(Report::new(text, json!({ "nodes": nodes })))
        }
        Verb::Health { local, .. } => match health::probe(client, &options, local).await {
            Ok(()) => Ok(Report::new("healthy", json!({ "healthy": true }))),
            Err(reason) => Err(CliError::Unhealthy { reason }),
        },
        Verb::Transfer { node } => operations::transfer(client, node).await,
        Verb::Campaign { node } => operations::campaign(client, node).await,
        Verb::Leave { node } => operations::leave(client, node, common).await,
        Verb::Snapshot { node } => operations::snapshot(client, node, common).await,
        Verb::Quarantine { index } => {
            let quarantined_at = client.quarantine(index).await?;
            let text = format!(
                "Success! All state machines skip entry {index}. Programs that it has broken start \
                 again within 3 s"
            );
            Ok(Report::new(text, json!({ "quarantined": index, "index": quarantined_at })))
        }
    }
}

/// Reports that a key was set to a value.
fn report_of_value(key: &[u8], value: &[u8], receipt: &Receipt<()>, json: Value) -> Report {
    let json = with_bytes(with_bytes(json, "key", Some(key)), "value", Some(value));
    Report::of_write(receipt, format!("Success! Set {} to: {}", quoted(key), quoted(value)), json)
}

fn bytes_of(word: OsString) -> Bytes {
    word.into_vec().into()
}

fn joined(words: &[OsString]) -> Bytes {
    bytes_of(words.join(OsStr::new(" ")))
}

/// Returns the text of a command or a query. A single dash stands for standard input.
fn text_of(words: &[OsString], common: &Common) -> Result<Bytes, CliError> {
    if words != ["-"] || common.is_escaped {
        return Ok(joined(words));
    }
    Some(read_input(MAX_COMMAND_BYTES)?).filter(|text| !text.is_empty()).ok_or_else(|| {
        CliError::Usage("standard input is empty. To send a dash, write -- before it".to_owned())
    })
}

fn read_input(limit: usize) -> Result<Bytes, CliError> {
    let mut value = Vec::new();
    let read = io::stdin().lock().take(limit as u64 + 1).read_to_end(&mut value);
    read.map_err(|error| CliError::Usage(format!("cannot read standard input: {error}")))?;
    if value.len() > limit { Err(CliError::LongInput { limit }) } else { Ok(value.into()) }
}

async fn compare_and_set(
    client: &Client,
    key: Bytes,
    mut values: Vec<OsString>,
) -> Result<Report, CliError> {
    if values.len() < 2 {
        let usage = "the new value is missing: CAS KEY EXPECTED VALUE, or CAS KEY --absent VALUE";
        return Err(CliError::Usage(usage.to_owned()));
    }
    let expected = Some(values.remove(0)).filter(|word| word != "--absent").map(bytes_of);
    let value = joined(&values);
    let receipt = client.compare_and_set(key.clone(), expected, value.clone()).await?;
    let Receipt { command_id, index, result } = receipt;
    match result {
        Some(CasResult::Mismatch { present }) => {
            Err(CliError::Mismatch { key, present, index, command_id })
        }
        Some(CasResult::Done) => {
            let receipt = Receipt { command_id, index, result: Some(()) };
            Ok(report_of_value(&key, &value, &receipt, json!({ "swapped": true })))
        }
        None => Err(CliError::ResultNotKept { key, index, command_id }),
    }
}
