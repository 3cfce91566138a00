//! The commands `token`, `revoke` and `access`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use protocol::client::access::{Access, Change, Rights};
use protocol::client::log::utc;
use protocol::client::operator::{Operator, Request};
use protocol::compat::Seat;
use protocol::hex::from_hex;
use protocol::keys::ClusterKeys;
use protocol::spelling::nearest;
use protocol::tables::{OPENAPI_QUERY, SIZE_QUERY, SQL_QUERY};
use protocol::token::{Limits, Role, Token, TokenId, check_name};
use protocol::wall_clock_ms;
use protocol::wire::certificate::{Certificate, Flaw, shown_time};
use protocol::wire::{Credentials, pem};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::error::CliError;
use super::output::{Report, row, table};
use super::own_tables::{self, leader};
use crate::{Client, Options};

/// Time between two questions for the members of a new cluster.
const MEMBERS_INTERVAL: Duration = Duration::from_millis(200);
/// Longest wait for the names of a program's calls. A token must also be made while no node answers.
const CALLS_LIMIT: Duration = Duration::from_secs(2);
/// The name of a token with the role `monitor`, unless it gets another one.
const MONITOR: &str = "monitor";

/// The roles of the command line. [`Role`] has none for a monitor.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum RoleName {
    /// See only metrics and health, as Prometheus needs to
    Monitor,
    /// Read data and status
    Read,
    /// Also write data
    Write,
    /// Also operate the cluster: leadership, membership, snapshots, quarantine, effects, log filters
    Admin,
    /// Also get the cluster key, to join as a node
    Join,
}

impl RoleName {
    /// `None` for a monitor.
    fn with_data(self, limits: &Limits) -> Result<Option<Role>, CliError> {
        Ok(Some(match self {
            Self::Monitor if limits.is_empty() => return Ok(None),
            Self::Monitor => {
                return Err(CliError::usage(
                    "the role monitor reaches no data, so it can have no limits. Leave out --prefix and --call",
                ));
            }
            Self::Read => Role::Read,
            Self::Write => Role::Write,
            Self::Admin => Role::Admin,
            Self::Join => Role::Join,
        }))
    }
}

#[derive(Args, Debug)]
pub(crate) struct NewToken {
    /// Rights of the token
    #[arg(value_enum)]
    role: RoleName,
    /// How long the token is valid, 1 to 315360000 s
    #[arg(long, value_name = "S", default_value_t = 3600, value_parser = clap::value_parser!(u64).range(1..=315_360_000))]
    ttl_s: u64,
    /// Who gets it. The log and your program see this name, and `revoke` takes it
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    limits: Limits,
}

/// What to do about certificates.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Action {
    /// List the revocations, and the rights of certificates. This is the default
    List,
    /// Accept client certificates of these authorities on the HTTP and etcd ports, and of no others
    Trust {
        /// Their certificates, in PEM format
        #[arg(required_unless_present = "nobody")]
        files: Vec<PathBuf>,
        /// Accept no certificates any more
        #[arg(long, conflicts_with = "files")]
        nobody: bool,
    },
    /// Set the rights of the certificates whose common name is NAME. `revoke NAME` ends them
    Grant {
        name: String,
        #[arg(value_enum)]
        role: RoleName,
        #[command(flatten)]
        limits: Limits,
    },
}

impl NewToken {
    /// A token to join also contains the addresses of the nodes.
    pub(super) async fn run(self, client: &Client, keys: &ClusterKeys) -> Result<Report, CliError> {
        let Self { role, ttl_s, name, limits } = self;
        let ttl = Duration::from_secs(ttl_s);
        let Some(role) = role.with_data(&limits)? else {
            let token = Token::monitor(keys, name.as_deref().unwrap_or(MONITOR), ttl);
            return Ok(report_of(&token.map_err(CliError::usage)?));
        };
        if limits.prefixes.iter().any(|prefix| prefix.ends_with('*')) {
            super::warn("a prefix is no pattern: the keys must begin with its * too");
        }
        let (mut addresses, deadline) = (Vec::new(), Instant::now() + client.options().timeout);
        while role == Role::Join && addresses.is_empty() {
            let members = client.members().await?.into_iter();
            let members = members.filter(|member| member.seat() != Seat::None);
            addresses.extend(members.map(|member| member.raft_address));
            if addresses.is_empty() {
                // A new cluster has no members for a few seconds.
                if Instant::now() > deadline {
                    return Err(CliError::usage("the node belongs to no cluster yet"));
                }
                sleep(MEMBERS_INTERVAL).await;
            }
        }
        let token = Token::new(keys, role, ttl, &addresses);
        let token = match &name {
            Some(name) => token.named(keys, name, limits).map_err(CliError::usage)?,
            None if limits.is_empty() => token,
            None => {
                return Err(CliError::usage("a token with limits needs a name: add --name NAME"));
            }
        };
        if let Some(limits) = token.limits() {
            warn_of_unknown_calls(client, Some(&Credentials::from_keys(keys)), limits).await;
        }
        Ok(report_of(&token))
    }
}

fn report_of(token: &Token) -> Report {
    let (text, id) = (token.to_string(), token.id().to_string());
    Report::new(&*text, json!({ "token": text, "id": id, "name": token.name() }))
}

/// It is no error, because the next version of the program can have the name.
async fn warn_of_unknown_calls(
    client: &Client,
    credentials: Option<&Credentials>,
    limits: &Limits,
) {
    let is_own = |name: &&String| ![SQL_QUERY, OPENAPI_QUERY, SIZE_QUERY].contains(&name.as_str());
    let names: Vec<_> = limits.calls.iter().filter(is_own).collect();
    if names.is_empty() {
        return;
    }
    let ask = async |at| {
        let node = Operator::connect(at, credentials, 0, CALLS_LIMIT).await.ok()?;
        node.call::<Option<Vec<String>>>(&Request::Calls, CALLS_LIMIT).await.ok()?
    };
    let answers: FuturesUnordered<_> = client.options().endpoints.iter().map(ask).collect();
    let first = timeout(CALLS_LIMIT, answers.filter_map(std::future::ready).next()).await;
    let Ok(Some(known)) = first else { return };
    for name in names.into_iter().filter(|name| !known.contains(name)) {
        let meant = nearest(name, known.iter().map(String::as_str));
        let advice = meant.map_or_default(|it| format!(". Did you mean {it}?"));
        super::warn(&format!(
            "--call: the cluster has no command or query with the name {name:?}{advice}"
        ));
    }
}

/// Returns the certificates in hexadecimal. Those with a flaw are refused.
fn authorities_in(file: &Path) -> Result<Vec<String>, CliError> {
    let all = pem::certificates(file);
    let all =
        all.map_err(|error| CliError::Usage(format!("cannot read {}: {error}", file.display())))?;
    for der in all.iter().filter_map(|hex| from_hex(hex)) {
        let authority = Certificate(&der);
        let Some(flaw) = authority.flaw_as_authority(wall_clock_ms() / 1_000) else { continue };
        let fault = format!("{} in {} {flaw}", authority.shown_name(), file.display());
        if !matches!(flaw, Flaw::Early(_)) {
            return Err(CliError::Usage(format!(
                "{fault}. Name a valid certificate of the authority which signs your clients"
            )));
        }
        super::warn(&format!("{fault}. Until then, its clients are refused"));
    }
    Ok(all)
}

pub(super) async fn revoke(client: &Client, who: &str) -> Result<Report, CliError> {
    let (who, now_ms) = (who.trim(), wall_clock_ms());
    let id = TokenId::parse(who.rsplit('#').next().unwrap_or_default());
    if let Some(id) = id.or_else(|| Some(who.parse::<Token>().ok()?.id())) {
        return change(client, Change::RevokeToken(id, now_ms)).await;
    }
    // Its error would print a part of a token.
    check_name(who).or(Err(CliError::usage(
        "this is neither a name, nor an id of 16 hexadecimal digits, nor a complete token",
    )))?;
    super::warn(
        "tokens are not stored, so a wrong name is not noticed. Write it exactly as `log` shows it",
    );
    change(client, Change::RevokeName(who.to_owned(), now_ms)).await
}

pub(super) async fn run(client: &Client, action: Option<Action>) -> Result<Report, CliError> {
    match action.unwrap_or(Action::List) {
        Action::List => {
            Ok(list(&leader(client).await?.call(&Request::Access, client.options().timeout).await?))
        }
        Action::Trust { files, .. } => {
            let mut all = Vec::new();
            for file in files {
                all.extend(authorities_in(&file)?);
            }
            change(client, Change::Trust(all)).await
        }
        Action::Grant { name, role, limits } => {
            check_name(&name).map_err(CliError::usage)?;
            let Some(role) = role.with_data(&limits)? else {
                return change(client, Change::GrantMonitor(name)).await;
            };
            limits.check(role).map_err(CliError::usage)?;
            warn_of_unknown_calls(client, client.options().credentials.as_ref(), &limits).await;
            change(client, Change::Grant(name, Rights::new(role, limits))).await
        }
    }
}

async fn change(client: &Client, change: Change) -> Result<Report, CliError> {
    let (words, request) = (change.to_string(), Request::ChangeAccess { change });
    let index: u64 = own_tables::write(client, &request, client.options().timeout).await?;
    // Each node asks the leader at once. The others follow within 2 s.
    let Options { credentials, connect_timeout, .. } = client.options();
    let tell = async |at| {
        let node = Operator::connect(at, credentials.as_ref(), 0, *connect_timeout).await?;
        node.call::<Access>(&Request::Access, *connect_timeout).await
    };
    let nodes = client.status_of_all().await;
    join_all(nodes.iter().filter(|(_, status)| status.is_ok()).map(|(at, _)| tell(at))).await;
    Ok(Report::new(format!("Success! From entry {index} on: {words}"), json!({ "index": index })))
}

fn list(Access { tokens, names, authorities, grants, monitors, .. }: &Access) -> Report {
    let ids = tokens.iter().map(|(id, at_ms)| (id.to_string(), *at_ms));
    let revoked: Vec<_> = names.clone().into_iter().chain(ids).collect();
    let rows = revoked.iter().map(|(who, at_ms)| row([who, &utc(*at_ms)]));
    let mut parts = vec![[row(["REVOKED", "AT"])].into_iter().chain(rows).collect::<Vec<_>>()];
    let rows =
        grants.iter().map(|(name, it)| row([name, &it.role.to_string(), &it.limits.to_string()]));
    let rows = rows.chain(monitors.iter().map(|name| row([name, MONITOR, "metrics and health"])));
    parts.push([row(["CERTIFICATE", "ROLE", "FOR"])].into_iter().chain(rows).collect());
    let ends: Vec<_> = authorities
        .iter()
        .filter_map(|hex| from_hex(hex))
        .map(|der| {
            (Certificate(&der).shown_name(), Certificate(&der).not_after_s().unwrap_or_default())
        })
        .collect();
    let rows = ends.iter().map(|(name, until_s)| row([name, &shown_time(*until_s)]));
    parts.push([row(["AUTHORITY", "EXPIRES"])].into_iter().chain(rows).collect());
    let ends: Vec<_> = ends
        .iter()
        .map(|(name, until_s)| json!({ "name": name, "expires_ms": until_s * 1_000 }))
        .collect();
    let tables: String =
        parts.iter().filter(|it| it.len() > 1).map(|it| table(it) + "\n\n").collect();
    let (count, trusted) = (revoked.len(), authorities.len());
    let revoked: Vec<_> =
        revoked.iter().map(|(who, at_ms)| json!({ "who": who, "at_ms": at_ms })).collect();
    Report::new(
        format!("{tables}Revocations: {count}. Trusted authorities: {trusted}"),
        json!({ "revoked": revoked, "authorities": trusted, "certificates": grants, "monitors": monitors, "trusted": ends }),
    )
}
