//! The command `lock`: runs a command while it holds a lock.
//!
//! The lock is a [`Place`] with a lease. The cluster ends a lease no earlier than its time to live
//! after the last renewal was *sent*. So the [keeper](super::keeper) can end the command before that,
//! by the clock of this machine, even if this client reaches no node or does not run.

use std::ffi::OsString;
use std::io;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use protocol::etcd::messages::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest};
use protocol::etcd::{KeyRange, Place};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::common::{Common, duration};
use super::error::{CliError, LockError};
use super::input::key_of;
use super::keeper::child::Child;
use super::keeper::signals::{Signals, exit_code_of};
use super::keeper::{End, KILL_TIMEOUT, Purpose, UNKILLABLE};
use super::output::Report;
use super::quoting::quoted;
use super::warn;
use crate::{Client, Error};

/// Pause before a request is repeated that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Longest wait for the release. The lease also ends by itself.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const NOT_RENEWED: &str =
    "its lease was not renewed in time, because no leader answers or this process was paused";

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

fn ttl(text: &str) -> Result<Duration, &'static str> {
    let ttl = duration(text)?;
    let is_valid = (1..=86_400).contains(&ttl.as_secs()) && ttl.subsec_nanos() == 0;
    is_valid.then_some(ttl).ok_or("must be 1s to 24h, in whole seconds")
}

/// A lease that this client renews.
struct Lease<'a> {
    client: &'a Client,
    id: i64,
    ttl: Duration,
    /// When the last successful renewal was sent.
    renewed: watch::Sender<Instant>,
}

impl Lease<'_> {
    /// Returns when this many percent of the time to live have passed.
    fn at(&self, percent: u32) -> Instant {
        *self.renewed.borrow() + self.ttl * percent / 100
    }

    /// Returns when the cluster says that the lease is gone.
    async fn keep_alive(&self) -> LockError {
        loop {
            sleep_until(self.at(25)).await;
            let sent = Instant::now();
            match self.client.write_store(LeaseKeepAliveRequest { id: self.id }).await {
                Ok(Some(answer)) if answer.ttl == 0 => return lost("its lease has ended"),
                Ok(Some(_)) => self.renewed.send_modify(|renewed| *renewed = sent),
                Ok(None) | Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    fn is_doubtful(&self) -> bool {
        Instant::now() >= self.at(75)
    }
}

/// The value of the lock's key: who waits or holds.
fn description() -> Bytes {
    let system = rustix::system::uname();
    format!("{}, process {}", system.nodename().to_string_lossy(), std::process::id()).into()
}

fn lost(reason: &str) -> LockError {
    LockError::Lost { reason: reason.to_owned() }
}

impl Lock {
    pub(super) async fn run(self, client: &Client, common: &Common) -> Result<Report, CliError> {
        let name = key_of(self.name.clone(), common.key_hex).map_err(CliError::usage)?;
        let (ttl, sent) = (self.ttl, Instant::now());
        let granted =
            client.write_store(LeaseGrantRequest { ttl: ttl.as_secs().cast_signed(), id: 0 });
        let id =
            granted.await?.ok_or_else(|| lost("the answer of the cluster is no longer kept"))?.id;
        let lease = Lease { client, id, ttl, renewed: watch::Sender::new(sent) };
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
            signal = signals.next() => return Ok(exit_code_of(signal.as_raw())),
        }
        let not_started =
            |source| LockError::NotStarted { program: self.command[0].clone(), source };
        let mut child = Child::prepare(&self.command, |_| ()).await.map_err(not_started)?;
        let mut renewed = lease.renewed.subscribe();
        child
            .start(Purpose::Lock { fence: place.revision }, lease.at(75), lease.ttl * 15 / 100)
            .await;
        let mut deleted = pin!(until_deleted(lease.client, &place));
        let error = loop {
            tokio::select! {
                biased;
                end = child.wait() => match end {
                    Some(End::Exited(code)) => return Ok(code),
                    Some(End::Late) => return Err(lost(NOT_RENEWED).into()),
                    Some(End::NotStarted(why)) => return Err(not_started(io::Error::other(why)).into()),
                    None => break lost("the process that guards the command was killed"),
                },
                _ = renewed.changed() => child.allow(lease.at(75)),
                // The keeper has not acted. It may be paused, too.
                () = sleep_until(lease.at(95)) => break lost(NOT_RENEWED),
                signal = signals.next() => child.signal(signal),
                error = &mut keep_alive => break error,
                error = &mut deleted => break error,
            }
        };
        child.allow(lease.at(75).min(Instant::now()));
        let deadline = lease.at(95).min(Instant::now() + lease.ttl * 20 / 100);
        if !matches!(timeout_at(deadline, child.wait()).await, Ok(Some(_)))
            && timeout(KILL_TIMEOUT, child.kill()).await.is_err()
        {
            warn(UNKILLABLE);
        }
        Err(error.into())
    }

    async fn acquire(&self, lease: &Lease<'_>, place: &mut Place) -> Result<(), CliError> {
        let (client, until) =
            (lease.client, self.wait.and_then(|wait| Instant::now().checked_add(wait)));
        while place.revision == 0 {
            // Entering again keeps the place.
            let entered = client.write_store(place.enter(description())).await?;
            place.entered(&entered.unwrap_or_default());
        }
        let mut named = None;
        loop {
            match turn(client, place, until, &mut named).await {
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
/// `named` is the key of the last warning.
async fn turn(
    client: &Client,
    place: &Place,
    until: Option<Instant>,
    named: &mut Option<Bytes>,
) -> Result<bool, CliError> {
    let (_, answer) = client.read_store(place.look_ahead(), 0).await?;
    if !answer.succeeded {
        return Err(lost("its key was deleted while this client waited").into());
    }
    let Some(before) = Place::found(&answer) else { return Ok(true) };
    // Waiting for another client is normal, and cron would send a mail about each warning.
    if before.key != Place::new(place.name.clone(), before.lease).key
        && named.replace(before.key.clone()).as_ref() != Some(&before.key)
    {
        warn(&format!(
            "the key {} belongs to no client of this lock, but counts as its holder. Give the lock \
             a name that no other key begins with",
            quoted(&before.key)
        ));
    }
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
