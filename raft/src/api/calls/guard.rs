//! Keeps a client from data that is not its own. All ports pass these checks.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::client::{DeclineCode, Outcome, QueryError, Submit, SubmitError, WatchError};
use protocol::etcd::messages::{LeaseGrantRequest, LeaseTimeToLiveRequest};
use protocol::etcd::{Call, KeyRange};
use protocol::machine::KV_TYPE;
use protocol::token::{Denied, Role};
use tokio::time::{sleep, timeout};

use super::ClientServer;
use super::requests::{encode, without_session};
use super::secrecy::Secrecy;
use crate::api::identity::{Barred, Identity};
use crate::api::limits::{Limited, Rest};

/// Time between two checks of a client that only listens.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The connection of a revoked client stays open this long. It gets no data meanwhile.
const LAST_ANSWER: Duration = Duration::from_millis(200);

impl From<Barred> for SubmitError {
    fn from(barred: Barred) -> Self {
        if barred == Barred::Unconfirmed {
            Self::NotLeader { hint: None }
        } else {
            Self::Declined { code: DeclineCode::NotAllowed, reason: barred.to_string() }
        }
    }
}

impl From<Barred> for QueryError {
    fn from(barred: Barred) -> Self {
        if barred == Barred::Unconfirmed {
            Self::NotLeader { hint: None }
        } else {
            Self::NotAllowed { reason: barred.to_string() }
        }
    }
}

impl From<Barred> for WatchError {
    fn from(barred: Barred) -> Self {
        let reason = barred.to_string();
        if barred == Barred::Unconfirmed {
            Self::Unavailable { reason }
        } else {
            Self::NotAllowed { reason }
        }
    }
}

impl ClientServer {
    /// Sets who the client is. Its role stays.
    pub(crate) fn with_identity(self, identity: Option<Arc<Identity>>) -> Self {
        Self { identity, ..self }
    }

    /// Returns the client for the lines of the log.
    pub(crate) fn who(&self) -> String {
        let caller = self.identity.as_ref().map(|it| format!("{} at ", it.caller));
        format!("{}{}", caller.unwrap_or_default(), self.client)
    }

    /// Returns the caller for an entry.
    pub(crate) fn signature(&self) -> Option<Arc<str>> {
        if self.forwarded_for.is_some() {
            return self.forwarded_for.clone();
        }
        self.identity.as_ref().map(|identity| Arc::clone(&identity.caller))
    }

    /// Checks that the client may get any data.
    pub(crate) fn check_client(&self) -> Result<(), Barred> {
        let (Some(identity), node) = (&self.identity, &self.shared.node) else { return Ok(()) };
        identity.check(node)?;
        if identity.is_monitor() {
            return Err(Barred::Monitor);
        }
        if identity.name().is_none() || node.gate.is_confirmed() {
            return Ok(());
        }
        Err(Barred::Unconfirmed)
    }

    /// Checks an operation. It must also work without a leader, because it may bring one back.
    pub(crate) fn check_operator(&self, needed: Role) -> Result<(), Denied> {
        let is_revoked =
            self.identity.as_ref().is_some_and(|it| it.check(&self.shared.node).is_err());
        if is_revoked { Role::Read } else { self.role }.require(needed)
    }

    /// Checks a call that gives or takes the cluster key. A node that cannot know whether the client is
    /// revoked does not answer, so the client tries another one.
    pub(crate) async fn check_key_holder(&self) -> Result<(), Denied> {
        self.check_operator(Role::Join)?;
        while self.check_client() == Err(Barred::Unconfirmed) {
            sleep(CHECK_INTERVAL).await;
        }
        self.check_operator(Role::Join)
    }

    /// Checks that the client may get all data, which `what` can contain.
    pub(crate) fn check_unlimited(&self, what: &str) -> Result<(), Barred> {
        self.check_client()?;
        self.limited().map_or(Ok(()), |it| Err(Barred::Beyond(what.to_owned(), it.limits.clone())))
    }

    /// Checks a command or a query.
    pub(crate) fn check_request(&self, request: &Bytes) -> Result<Rest, Barred> {
        self.check_client()?;
        let Some(client) = self.limited() else { return Ok(Rest::Nothing) };
        let checked = match &*self.shared.commits.borrow().cluster_machine {
            "" => return Err(Barred::Unconfirmed),
            KV_TYPE => client.check_store(request),
            _ => client.check_call(request).map(|()| Rest::Nothing),
        };
        checked.map_err(|what| Barred::Beyond(what, client.limits.clone()))
    }

    /// Checks a command, and returns it as the log must get it.
    pub(super) async fn check_command(
        &self,
        due: Instant,
        request: Submit,
    ) -> Result<Submit, SubmitError> {
        match (self.check_request(&request.command)?, self.limited()) {
            (Rest::NameLease(ttl), Some(client)) => {
                // A retry must have the same bytes.
                let of_command = [request.session, request.sequence].map(u64::to_le_bytes).concat();
                let unique =
                    if request.session == 0 { rand::random() } else { crc32c::crc32c(&of_command) };
                let grant = LeaseGrantRequest { ttl, id: client.lease_id(unique) };
                Ok(Submit { command: encode(grant.into()), ..request })
            }
            (Rest::CheckLease(id), Some(client)) => {
                Box::pin(self.check_lease(due, client, id)).await.map(|()| request)
            }
            (Rest::Nothing, _) | (_, None) => Ok(request),
        }
    }

    async fn check_lease(
        &self,
        due: Instant,
        client: Limited<'_>,
        id: i64,
    ) -> Result<(), SubmitError> {
        let list = encode(LeaseTimeToLiveRequest { id, keys: true }.into());
        let list = Submit { forward: true, for_kv: true, ..without_session(list) };
        // Whatever has become of the listing, the command itself was not sent.
        let listed =
            self.submit_until(due, list).await.or(Err(SubmitError::NotLeader { hint: None }))?;
        let keys = match listed.outcome {
            Outcome::Done(answer) => {
                LeaseTimeToLiveRequest::decode_answer(answer).ok().map(|it| it.keys)
            }
            Outcome::Refused(_) | Outcome::AlreadyApplied => None,
        };
        if keys
            .is_some_and(|keys| keys.into_iter().all(|key| client.covers(&KeyRange::of_key(key))))
        {
            return Ok(());
        }
        let what = format!("the lease {id:x}, which has keys of others, or too many to check");
        Err(Barred::Beyond(what, client.limits.clone()).into())
    }

    pub(crate) fn is_monitor(&self) -> bool {
        self.identity.as_ref().is_some_and(|it| it.is_monitor())
    }

    /// Comes before a check of the role, whose refusal would call a monitor a reader.
    pub(crate) fn refuse_monitor(&self) -> Result<(), Barred> {
        if self.is_monitor() { Err(Barred::Monitor) } else { Ok(()) }
    }

    /// Whether the client may get texts that can quote any data, such as the errors of a program.
    pub(crate) fn may_see_quotes(&self) -> bool {
        self.limited().is_none() && !self.is_monitor()
    }

    pub(crate) fn secrecy(&self) -> Secrecy {
        Secrecy::of(self.identity.as_ref().map(|it| it.role), &self.shared)
    }

    pub(super) fn limited(&self) -> Option<Limited<'_>> {
        let identity = self.identity.as_ref()?;
        Some(Limited { limits: identity.limits()?, name: identity.name()? })
    }

    /// Waits until a stream must end.
    pub(crate) async fn until_barred(&self) -> Barred {
        let Some(identity) = &self.identity else { return std::future::pending().await };
        let mut access = self.shared.node.gate.access.subscribe();
        loop {
            if let Err(barred) =
                identity.check_again(&self.shared.node).and_then(|()| self.check_client())
            {
                return barred;
            }
            drop(timeout(CHECK_INTERVAL, access.changed()).await);
        }
    }

    /// Waits until a connection must end. One to a node without a leader may still ask for the status.
    pub(crate) async fn until_revoked(&self) {
        let Some(identity) = &self.identity else { return std::future::pending().await };
        let mut access = self.shared.node.gate.access.subscribe();
        while identity.check(&self.shared.node).is_ok() && access.changed().await.is_ok() {}
        // The client may have revoked itself, and waits for that answer.
        sleep(LAST_ANSWER).await;
    }
}
