//! The commands `token`, `revoke` and `access`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use futures_util::future::join_all;
use protocol::client::access::{Access, Change, Rights};
use protocol::client::log::utc;
use protocol::client::operator::{Operator, Request};
use protocol::compat::Seat;
use protocol::keys::ClusterKeys;
use protocol::token::{Limits, Role, Token, TokenId, check_name};
use protocol::wall_clock_ms;
use protocol::wire::pem;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::error::CliError;
use super::output::{Report, row, table};
use super::timers::leader;
use crate::{Client, Options};

/// Time between two questions for the members of a new cluster.
const MEMBERS_INTERVAL: Duration = Duration::from_millis(200);

/// The basic constraint CA:TRUE in DER, without and with a length of the path.
const IS_AUTHORITY: [&str; 2] = ["040530030101ff", "040830060101ff"];

#[derive(Args, Debug)]
pub(crate) struct NewToken {
    /// Rights of the token
    #[arg(value_enum)]
    role: Role,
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
        role: Role,
        #[command(flatten)]
        limits: Limits,
    },
}

impl NewToken {
    /// A token to join also contains the addresses of the nodes.
    pub(super) async fn run(self, client: &Client, keys: &ClusterKeys) -> Result<Report, CliError> {
        let Self { role, ttl_s, name, limits } = self;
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
        let token = Token::new(keys, role, Duration::from_secs(ttl_s), &addresses);
        let token = match &name {
            Some(name) => token.named(keys, name, limits).map_err(CliError::usage)?,
            None if limits.is_empty() => token,
            None => {
                return Err(CliError::usage("a token with limits needs a name: add --name NAME"));
            }
        };
        let (text, id) = (token.to_string(), token.id().to_string());
        Ok(Report::new(&*text, json!({ "token": text, "id": id, "name": name })))
    }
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
                let unreadable =
                    |error| CliError::Usage(format!("cannot read {}: {error}", file.display()));
                let own = pem::certificates(&file).map_err(unreadable)?;
                if !own.iter().all(|hex| IS_AUTHORITY.iter().any(|it| hex.contains(it))) {
                    let file = file.display();
                    return Err(CliError::Usage(format!(
                        "{file} has a certificate without CA:TRUE. Name that of the authority which signs your clients"
                    )));
                }
                all.extend(own);
            }
            change(client, Change::Trust(all)).await
        }
        Action::Grant { name, role, limits } => {
            check_name(&name).and(limits.check(role)).map_err(CliError::usage)?;
            change(client, Change::Grant(name, Rights::new(role, limits))).await
        }
    }
}

async fn change(client: &Client, change: Change) -> Result<Report, CliError> {
    let (words, request) = (change.to_string(), Request::ChangeAccess { change });
    let index: u64 = leader(client).await?.call(&request, client.options().timeout).await?;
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

fn list(Access { tokens, names, authorities, grants, .. }: &Access) -> Report {
    let ids = tokens.iter().map(|(id, at_ms)| (id.to_string(), *at_ms));
    let revoked: Vec<_> = names.clone().into_iter().chain(ids).collect();
    let rows = revoked.iter().map(|(who, at_ms)| row([who, &utc(*at_ms)]));
    let mut parts = vec![[row(["REVOKED", "AT"])].into_iter().chain(rows).collect::<Vec<_>>()];
    let rows =
        grants.iter().map(|(name, it)| row([name, &it.role.to_string(), &it.limits.to_string()]));
    parts.push([row(["CERTIFICATE", "ROLE", "FOR"])].into_iter().chain(rows).collect());
    let tables: String =
        parts.iter().filter(|it| it.len() > 1).map(|it| table(it) + "\n\n").collect();
    let (count, trusted) = (revoked.len(), authorities.len());
    let revoked: Vec<_> =
        revoked.iter().map(|(who, at_ms)| json!({ "who": who, "at_ms": at_ms })).collect();
    Report::new(
        format!("{tables}Revocations: {count}. Trusted authorities: {trusted}"),
        json!({ "revoked": revoked, "authorities": trusted, "certificates": grants }),
    )
}
