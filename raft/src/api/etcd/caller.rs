//! What a handler knows about its call, and the errors that it answers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use prost::Message;
use protocol::etcd::messages::{Done, ResponseHeader};
use protocol::etcd::{Call, HistoryRequest, Json};
use protocol::token::Role;
use tokio::sync::watch;
use tokio::time::{sleep, sleep_until, timeout, timeout_at};
use tonic::Status;

use crate::api::calls::ClientServer;
use crate::api::handles::Handles;
use crate::api::http::client_certificate::Presented;
use crate::api::http::parse_json;
use crate::api::identity::Barred;
use crate::api::operator::OperatorServer;
use crate::api::store::{Source, StoreClient, StoreError};

/// Time between two looks at the leader of a stream.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The node gives up this much before a deadline. It must not do so before its client.
const DEADLINE_MARGIN: Duration = Duration::from_millis(250);
/// Most bytes of a request. JSON needs a third more than a command.
const MAX_REQUEST_BYTES: usize = protocol::kv::command::MAX_REQUEST_BYTES * 3 / 2;
/// The same for a client without a role. A token fits.
pub(super) const MAX_OPEN_REQUEST_BYTES: usize = 8 << 10;

/// The messages of one direction. An error is the last one.
pub(super) type Messages<T> = BoxStream<'static, Result<T, Status>>;

/// Serves a call. Messages are in the encoding of the caller.
#[derive(Clone, Copy)]
pub(super) enum Handler {
    Unary(UnaryHandler),
    Stream(StreamHandler),
}

pub(super) type UnaryHandler = fn(Caller, Bytes) -> BoxFuture<'static, Result<Reply, Status>>;
pub(super) type StreamHandler = fn(Caller, Messages<Bytes>) -> Messages<Bytes>;

/// The answer to a call with one message.
pub(super) enum Reply {
    Whole(Bytes),
    /// Its size in protobuf, and its bytes.
    Long(u64, Messages<Bytes>),
}

/// The client of a connection.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) server: ClientServer,
    pub(super) address: String,
    /// Its role without a token.
    pub(super) role: Option<Role>,
    pub(super) is_local: bool,
    /// Whether it has made a call that needs a role. Otherwise its connection is closed soon.
    pub(super) has_had_a_role: AtomicBool,
    /// If the connection is encrypted.
    pub(super) presented: Option<Arc<Presented>>,
    pub(super) stopping: watch::Receiver<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Protobuf,
    Json,
}

impl Encoding {
    pub(super) fn decode<T: Message + Json>(self, bytes: Bytes) -> Result<T, Status> {
        match self {
            Self::Protobuf => T::decode(bytes).map_err(invalid_request),
            Self::Json if bytes.trim_ascii().is_empty() => Ok(T::default()),
            Self::Json => {
                let value = parse_json(&bytes).map_err(invalid_request)?;
                T::from_json(value, &[]).map_err(invalid_request)
            }
        }
    }

    pub(super) fn encode(self, message: &(impl Message + Json)) -> Bytes {
        match self {
            Self::Protobuf => message.encode_to_vec().into(),
            Self::Json => message.to_json(&[]).to_string().into(),
        }
    }
}

/// One call of a client.
#[derive(Clone, Debug)]
pub(super) struct Caller {
    pub(super) peer: Arc<Peer>,
    pub(super) encoding: Encoding,
    /// `None` in the calls that anybody may make.
    pub(super) role: Option<Role>,
    /// The server for the holder of a token or a certificate.
    pub(super) known: Option<Arc<ClientServer>>,
    /// Whether the call must fail while no leader is known.
    pub(super) needs_leader: bool,
    /// The deadline of the client.
    pub(super) ends: Option<Instant>,
}

impl Caller {
    pub(super) fn server(&self) -> &ClientServer {
        self.known.as_deref().unwrap_or(&self.peer.server)
    }

    pub(super) fn store(&self) -> StoreClient<'_> {
        StoreClient::of(self.server())
    }

    pub(super) fn operator(&self) -> OperatorServer {
        OperatorServer::new(self.server().clone())
    }

    pub(super) fn shared(&self) -> &Handles {
        &self.peer.server.shared
    }

    /// Returns the deadline for the next request to the store.
    pub(super) fn deadline(&self) -> Instant {
        let own = Instant::now() + self.shared().request_timeout;
        self.ends.map_or(own, |ends| own.min(ends + DEADLINE_MARGIN))
    }

    /// Serves a call with one message.
    pub(super) async fn call(self, handler: UnaryHandler, message: Bytes) -> Result<Reply, Status> {
        let ends = self.ends;
        let answering = async {
            // An election is no reason to fail.
            if self.needs_leader && !self.has_leader() {
                let mut leader = self.shared().leader.clone();
                let elected =
                    timeout(self.shared().election_timeout, leader.wait_for(Option::is_some));
                Box::pin(elected).await.or(Err(StoreError::NoLeader)).map(drop)?;
            }
            handler(self, message).await
        };
        match ends {
            Some(ends) => {
                timeout_at(ends.into(), answering).await.unwrap_or_else(|_late| Err(too_late()))
            }
            None => answering.await,
        }
    }

    pub(super) fn max_request_bytes(&self) -> usize {
        if self.role.is_some() { MAX_REQUEST_BYTES } else { MAX_OPEN_REQUEST_BYTES }
    }

    pub(super) fn require(&self, needed: Role) -> Result<(), Status> {
        let is_allowed = self.role >= Some(needed);
        is_allowed.then_some(()).ok_or_else(permission_denied)
    }

    /// Clients would repeat the call after the text of etcd.
    pub(super) fn require_admin(&self) -> Result<(), Status> {
        let text = "permission denied: the password must be a token of `outrigger token admin`";
        self.require(Role::Admin).map_err(|_too_low| Status::permission_denied(text))
    }

    /// Sends a write, or a linearizable read.
    pub(super) async fn ask<C: Call>(&self, call: C) -> Result<C::Answer, Status> {
        self.read(Source::Leader, call).await
    }

    pub(super) async fn read<C: Call>(&self, source: Source, call: C) -> Result<C::Answer, Status> {
        Ok(self.store().ask_store(self.deadline(), source, call).await?)
    }

    pub(super) async fn revision(&self, source: Source) -> Result<i64, Status> {
        Ok(self.read(source, HistoryRequest::default()).await?.revision)
    }

    /// No later answer of this node has a lower revision, except with the events of a watch.
    pub(super) fn told_revision(&self) -> i64 {
        self.shared().reports.told_revision.load(Ordering::Relaxed).cast_signed()
    }

    pub(super) fn header(&self, revision: i64) -> Option<ResponseHeader> {
        let (node, reports) = (&self.shared().node, &self.shared().reports);
        reports.told_revision.fetch_max(revision.try_into().unwrap_or(0), Ordering::Relaxed);
        // Some clients have no unsigned numbers.
        let cluster_id = u64::try_from(node.cluster().unwrap_or_default() >> 65).ok()?.max(1);
        let raft_term = self.shared().reports.leader_term.load(Ordering::Relaxed).max(1);
        Some(ResponseHeader { cluster_id, member_id: node.id.0, revision, raft_term })
    }

    /// Completes the header of an answer of the store.
    pub(super) fn complete(&self, header: Option<&ResponseHeader>) -> Option<ResponseHeader> {
        self.header(ResponseHeader::revision(header))
    }

    pub(super) fn done(&self, header: Option<&ResponseHeader>) -> Done {
        Done { header: self.complete(header) }
    }

    pub(super) fn has_leader(&self) -> bool {
        self.shared().leader.borrow().is_some()
    }

    /// Waits until a call that has no end of its own must end. Its client tries another node.
    pub(super) async fn interruption(self) -> Status {
        let (mut stopping, mut had_leader) = (self.peer.stopping.clone(), true);
        let mut barred = Box::pin(self.server().until_barred());
        loop {
            tokio::select! {
                barred = &mut barred => return barred.into(),
                _ = stopping.wait_for(|stop| *stop) => return Status::unavailable("etcdserver: server stopped"),
                () = async { sleep_until(self.ends.unwrap_or_else(Instant::now).into()).await }, if self.ends.is_some() => {
                    return too_late();
                }
                () = sleep(CHECK_INTERVAL) => {}
            }
            // An election is no reason.
            if !std::mem::replace(&mut had_leader, self.has_leader())
                && !had_leader
                && self.needs_leader
            {
                return StoreError::NoLeader.into();
            }
        }
    }
}

/// Clients know these texts.
impl From<StoreError> for Status {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Refused(refusal) => Self::new(refusal.code().into(), refusal.text()),
            StoreError::Unsupported(reason) => Self::failed_precondition(reason),
            StoreError::OverQuota(_) => {
                Self::resource_exhausted("etcdserver: mvcc: database space exceeded")
            }
            StoreError::NotAllowed(reason) => {
                tracing::debug!(reason, "a request of the etcd port is not allowed");
                permission_denied()
            }
            StoreError::NoLeader => Self::unavailable("etcdserver: no leader"),
            StoreError::Busy => Self::resource_exhausted("etcdserver: too many requests"),
            StoreError::NoAnswer(reason) => {
                tracing::debug!(reason, "a request of the etcd port has no answer");
                Self::unavailable("etcdserver: request timed out")
            }
        }
    }
}

impl From<Barred> for Status {
    fn from(barred: Barred) -> Self {
        match barred {
            Barred::Revoked | Barred::Ended => invalid_token(),
            Barred::Beyond(..) | Barred::Monitor => permission_denied(),
            // The client connects again, and learns there what it may do.
            Barred::Unconfirmed | Barred::Changed => Self::unavailable(barred.to_string()),
        }
    }
}

fn too_late() -> Status {
    Status::deadline_exceeded("context deadline exceeded")
}

pub(super) fn permission_denied() -> Status {
    Status::permission_denied("etcdserver: permission denied")
}

pub(super) fn invalid_token() -> Status {
    Status::unauthenticated("etcdserver: invalid auth token")
}

pub(super) fn invalid_request(reason: impl std::fmt::Display) -> Status {
    Status::invalid_argument(format!("invalid request: {reason}"))
}
