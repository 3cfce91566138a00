//! Access control of the etcd port. The rules are those of the HTTP port.
//!
//! A client of etcd logs in with a password, and gets a token. Here, the password is a token of
//! `outrigger token`, and the client gets it back. So every node accepts it, also after a restart.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use axum::http::header::{AUTHORIZATION, ORIGIN};
use axum::http::{HeaderMap, HeaderName};
use protocol::etcd::messages::{AuthenticateRequest, AuthenticateResponse};
use protocol::token::{Role, Token};
use tonic::Status;

use super::caller::{Caller, Encoding, Peer, invalid_request, invalid_token, permission_denied};
use crate::api::http::client_certificate::Unusable;
use crate::api::http::may_be_of_another_site;
use crate::api::identity::Identity;
use crate::api::store::StoreError;

const LEADER_HEADERS: [&str; 2] = ["hasleader", "grpc-metadata-hasleader"];
static TOKEN: HeaderName = HeaderName::from_static("token");
static TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

/// Checks a call that needs this role, or none.
pub(super) fn admit(
    peer: Arc<Peer>,
    encoding: Encoding,
    headers: &HeaderMap,
    needed: Option<Role>,
) -> Result<Caller, Status> {
    let needs_leader = headers.keys().any(|name| LEADER_HEADERS.contains(&name.as_str()));
    let patience = headers.get(&TIMEOUT).map(|text| patience(text.as_bytes())).transpose()?;
    let ends = patience.and_then(|patience| Instant::now().checked_add(patience));
    let mut caller = Caller { role: peer.role, peer, encoding, known: None, needs_leader, ends };
    // A browser names the origin of each POST. So other clients may use any name of the node.
    let is_browser = headers.contains_key(ORIGIN);
    if caller.role.is_some()
        && is_browser
        && may_be_of_another_site(&caller.shared().access, headers)
    {
        return Err(Status::permission_denied(
            "by its header Host or Origin, the request may come from a web page of another site. If \
             the host name belongs to this node, start raft with --http-host NAME",
        ));
    }
    let Some(needed) = needed else { return Ok(caller) };
    require_encryption(&caller)?;
    let (peer, node) = (&caller.peer, &caller.shared().node);
    // A token or a certificate also limits a client that needs none.
    let identity = match headers.get(&TOKEN).or_else(|| headers.get(AUTHORIZATION)) {
        Some(text) => {
            let token = text.to_str().ok().and_then(|text| text.rsplit(' ').next()?.parse().ok());
            Some(
                token
                    .and_then(|token| Identity::of_token(node, token))
                    .ok_or_else(invalid_token)?,
            )
        }
        None => certified(peer, headers)?,
    };
    if let Some(identity) = identity {
        identity.check(node)?;
        let known = peer.server.clone().with_identity(Some(Arc::clone(&identity)));
        (caller.role, caller.known) = (Some(identity.role), Some(known.into()));
    } else if caller.role.is_none() {
        return Err(without_name(&caller));
    }
    caller.peer.has_had_a_role.store(true, Ordering::Relaxed);
    caller.require(needed).map(|()| caller)
}

/// A node that has heard from no leader may only not know yet that it should ask for a certificate.
fn without_name(caller: &Caller) -> Status {
    if caller.shared().node.gate.awaits_first_answer() {
        StoreError::NoLeader.into()
    } else {
        Status::invalid_argument("etcdserver: user name is empty")
    }
}

/// Reads a `grpc-timeout`: a number and a unit, such as `500m`.
fn patience(text: &[u8]) -> Result<Duration, Status> {
    let read = text.split_last().and_then(|(unit, digits)| {
        let number = u64::from(str::from_utf8(digits).ok()?.parse::<u32>().ok()?);
        match unit {
            b'H' => Some(Duration::from_hours(number)),
            b'M' => Some(Duration::from_mins(number)),
            b'S' => Some(Duration::from_secs(number)),
            b'm' => Some(Duration::from_millis(number)),
            b'u' => Some(Duration::from_micros(number)),
            b'n' => Some(Duration::from_nanos(number)),
            _ => None,
        }
    });
    read.ok_or_else(|| invalid_request("grpc-timeout must be a number and a unit, such as 500m"))
}

fn certified(peer: &Peer, headers: &HeaderMap) -> Result<Option<Arc<Identity>>, Status> {
    let node = &peer.server.shared.node;
    match peer.presented.as_ref().and_then(|it| it.identity(node, peer.role.is_none())).transpose()
    {
        // A browser shows its certificate whichever page sends the request.
        Ok(Some(_)) if headers.contains_key(ORIGIN) => Err(permission_denied()),
        Ok(identity) => Ok(identity),
        Err(error @ Unusable::NotAsked) => Err(Status::unavailable(error.to_string())),
        Err(error) => Err(Status::permission_denied(error.to_string())),
    }
}

fn require_encryption(caller: &Caller) -> Result<(), Status> {
    if caller.peer.role.is_some() || caller.peer.is_local || caller.peer.presented.is_some() {
        return Ok(());
    }
    Err(Status::permission_denied(if caller.shared().access.https.is_some() {
        "clients on other machines need TLS, and a token as their password. Use https:// in the URL"
    } else {
        "clients on other machines need TLS, and a token as their password. Start raft with \
         --http-certificate, or with --client-auth none if all clients can be trusted"
    }))
}

#[allow(clippy::unused_async, reason = "the form of all handlers")]
pub(super) async fn authenticate(
    caller: &Caller,
    AuthenticateRequest { password }: AuthenticateRequest,
) -> Result<AuthenticateResponse, Status> {
    require_encryption(caller)?;
    let node = &caller.shared().node;
    let is_valid = |token: &Token| {
        Identity::of_token(node, token.clone()).is_some_and(|it| it.check(node).is_ok())
    };
    match password.parse::<Token>() {
        Ok(token) if is_valid(&token) => {
            Ok(AuthenticateResponse { header: caller.header(0), token: token.to_string() })
        }
        // The client continues without a token.
        Err(_) if caller.peer.role.is_some() => {
            Err(Status::failed_precondition("etcdserver: authentication is not enabled"))
        }
        Ok(_) | Err(_) => Err(Status::invalid_argument(
            "etcdserver: authentication failed, invalid user ID or password",
        )),
    }
}
