//! The command `lock`: runs a command while it holds a lock.
//!
//! The lock is a [`Place`] with a lease. The cluster ends a lease no earlier than its time to live
//! after the last renewal was *sent*. So this client can end its command before that, by its own
//! clock, even if it reaches no node.

mod child;

use std::cell::Cell;
use std::ffi::OsString;
use std::pin::pin;
use std::time::Duration;

use clap::Args;
use protocol::etcd::messages::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest};
use protocol::etcd::{KeyRange, Place};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::child::{Child, Signals};
use super::cli::{Common, duration};
use super::error::{CliError, LockError};
use super::input::key_of;
use super::output::Report;
use crate::{Client, Error};

/// Pause before a request is repeated that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Longest wait for the release. The lease also ends by itself.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Args, Debug)]
pub(crate) struct Lock {
    /// Name of the lock. Its keys begin with NAME/
    name: OsString,
    /// If this client dies, the next one gets the lock after this time; 1s to 24h, in whole seconds
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = ttl)]
    ttl: Duration,
    /// Longest wait for the lock; 0s does not wait [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    wait: Option<Duration>,
    /// The program, and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

fn ttl(text: &str) -> Result<Duration, String> {
    let is_valid =
        |ttl: &Duration| (1..=86_400).contains(&ttl.as_secs()) && ttl.subsec_nanos() == 0;
    Some(duration(text)?)
        .filter(is_valid)
        .ok_or_else(|| "must be 1s to 24h, in whole seconds".to_owned())
}

/// A lease that this client renews.
struct Lease<'a> {
    client: &'a Client,
    id: i64,
    ttl: Duration,
    /// When the last successful renewal was sent.
    renewed: Cell<Instant>,
}

impl Lease<'_> {
    /// Returns when this many percent of the time to live have passed.
    fn at(&self, percent: u32) -> Instant {
        self.renewed.get() + self.ttl * percent / 100
    }

    /// Returns when the cluster says that the lease is gone.
    async fn keep_alive(&self) -> LockError {
        loop {
            sleep_until(self.at(25)).await;
            let sent = Instant::now();
            match self.client.write_store(LeaseKeepAliveRequest { id: self.id }).await {
                Ok(Some(answer)) if answer.ttl == 0 => return lost("its lease has ended"),
                Ok(Some(_)) => self.renewed.set(sent),
                Ok(None) | Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    fn is_doubtful(&self) -> bool {
        Instant::now() >= self.at(75)
    }

    async fn doubt(&self) -> LockError {
        while !self.is_doubtful() {
            sleep_until(self.at(75)).await;
        }
        lost(
            "its lease was not renewed in time, because no leader answers or this process was paused",
        )
    }
}

fn lost(reason: &str) -> LockError {
    LockError::Lost { reason: reason.to_owned() }
}

impl Lock {
    pub(super) async fn run(self, client: &Client, common: &Common) -> Result<Report, CliError> {
        let name = key_of(self.name.clone(), common.key_hex);
        let name = name.map_err(|text| CliError::Usage(text.to_owned()))?;
        let (ttl, sent) = (self.ttl, Instant::now());
        let granted =
            client.write_store(LeaseGrantRequest { ttl: ttl.as_secs().cast_signed(), id: 0 });
        let id =
            granted.await?.ok_or_else(|| lost("the answer of the cluster is no longer kept"))?.id;
        let lease = Lease { client, id, ttl, renewed: Cell::new(sent) };
        let outcome = Box::pin(self.hold(&lease, Place::new(name, id))).await;
        drop(timeout(RELEASE_TIMEOUT, client.write_store(LeaseRevokeRequest { id })).await);
        outcome.map(Report::silent)
    }

    async fn hold(&self, lease: &Lease<'_>, mut place: Place) -> Result<u8, CliError> {
        let mut signals = Signals::listen().map_err(CliError::Start)?;
        let mut keep_alive = pin!(lease.keep_alive());
        tokio::select! {
            acquired = self.acquire(lease, &mut place) => acquired?,
            error = &mut keep_alive => return Err(error.into()),
            signal = signals.next() => return Ok(child::exit_code_of(signal)),
        }
        let mut child = Child::start(&self.command, place.revision)?;
        let mut deleted = pin!(until_deleted(lease.client, &place));
        let outcome = loop {
            tokio::select! {
                biased;
                error = lease.doubt() => break Err(error),
                code = child.wait() => break Ok(code),
                signal = signals.next() => child.signal(signal),
                error = &mut keep_alive => break Err(error),
                error = &mut deleted => break Err(error),
            }
        };
        child.end(lease.at(90).min(Instant::now() + lease.ttl * 15 / 100)).await;
        Ok(outcome?)
    }

    async fn acquire(&self, lease: &Lease<'_>, place: &mut Place) -> Result<(), CliError> {
        let (client, until) =
            (lease.client, self.wait.and_then(|wait| Instant::now().checked_add(wait)));
        while place.revision == 0 {
            // Entering again keeps the place.
            let entered = client.write_store(place.enter(child::description())).await?;
            place.entered(&entered.unwrap_or_default());
        }
        loop {
            match turn(client, place, until).await {
                // The lease may have ended since the last renewal.
                Ok(true) if lease.is_doubtful() => sleep(RETRY_PAUSE).await,
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(CliError::Request(_)) if until.is_none_or(|until| Instant::now() < until) => {
                    sleep(RETRY_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }
}

/// Returns true if the place holds the lock. Otherwise waits until the one before it changes.
async fn turn(client: &Client, place: &Place, until: Option<Instant>) -> Result<bool, CliError> {
    let (_, answer) = client.read_store(place.look_ahead(), 0).await?;
    if !answer.succeeded {
        return Err(lost("its key was deleted while this client waited").into());
    }
    let Some(before) = Place::found(&answer) else { return Ok(true) };
    let seen = answer.header.as_ref().map_or(0, |header| header.revision);
    let changed = change_of(client, KeyRange::of_key(before.key.clone()), seen);
    tokio::select! {
        changed = changed => Ok(changed.map(|()| false)?),
        () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => Err(LockError::Held(before.key.clone()).into()),
    }
}

async fn change_of(client: &Client, keys: KeyRange, after: i64) -> Result<(), Error> {
    client.watch_keys(keys, Some(after.cast_unsigned() + 1)).await?.next().await.map(drop)
}

/// Somebody can delete the key, or revoke the lease.
async fn until_deleted(client: &Client, place: &Place) -> LockError {
    loop {
        let changed = match client.read_store(place.look_ahead(), 0).await {
            Ok((_, answer)) if !answer.succeeded => return lost("its key was deleted"),
            Ok((_, answer)) => {
                let seen = answer.header.map_or(0, |header| header.revision);
                change_of(client, KeyRange::of_key(place.key.clone()), seen).await
            }
            Err(error) => Err(error),
        };
        if changed.is_err() {
            sleep(RETRY_PAUSE).await;
        }
    }
}
