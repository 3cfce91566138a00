//! Access control of the etcd port. The rules are those of the HTTP port.
//!
//! A client of etcd logs in with a password, and gets a token. Here, the password is a token of
//! `outrigger token`, and the client gets it back. So every node accepts it, also after a restart.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, HeaderName};
use protocol::etcd::messages::{AuthenticateRequest, AuthenticateResponse};
use protocol::token::{Role, Token};
use tonic::Status;

use super::caller::{Caller, Encoding, Peer, invalid_token};
use crate::api::http::may_be_of_another_site;

const LEADER_HEADERS: [&str; 2] = ["hasleader", "grpc-metadata-hasleader"];
static TOKEN: HeaderName = HeaderName::from_static("token");

/// Checks a call that needs this role, or none.
pub(super) fn admit(
    peer: Arc<Peer>,
    encoding: Encoding,
    headers: &HeaderMap,
    needed: Option<Role>,
) -> Result<Caller, Status> {
    let needs_leader = headers.keys().any(|name| LEADER_HEADERS.contains(&name.as_str()));
    let mut caller = Caller { role: peer.role, peer, encoding, token: None, needs_leader };
    let access = &caller.shared().access;
    if caller.role.is_some() && may_be_of_another_site(access, headers) {
        return Err(Status::permission_denied(
            "by its header Host or Origin, the request may come from a web page of another site. If \
             the host name belongs to this node, start raft with --http-host NAME",
        ));
    }
    let Some(needed) = needed else { return Ok(caller) };
    require_encryption(&caller)?;
    match headers.get(&TOKEN).or_else(|| headers.get(AUTHORIZATION)) {
        // A token also limits a client that needs none.
        Some(text) => {
            let token = text.to_str().ok().and_then(|text| text.rsplit(' ').next()?.parse().ok());
            let token: Token = token.ok_or_else(invalid_token)?;
            caller.role =
                Some(token.check(&caller.shared().node.keys()).ok_or_else(invalid_token)?);
            caller.token = Some(Arc::new(token));
        }
        None if caller.role.is_none() => {
            return Err(Status::invalid_argument("etcdserver: user name is empty"));
        }
        None => {}
    }
    caller.peer.has_had_a_role.store(true, Ordering::Relaxed);
    caller.require(needed).map(|()| caller)
}

fn require_encryption(caller: &Caller) -> Result<(), Status> {
    if caller.peer.role.is_some() || caller.peer.is_encrypted {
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
    match password.parse::<Token>() {
        Ok(token) if token.check(&caller.shared().node.keys()).is_some() => {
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
