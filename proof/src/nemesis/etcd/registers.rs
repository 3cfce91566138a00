//! A client that puts, reads, lists, deletes, and compares and swaps a few shared keys.

use std::time::Duration;

use rand::RngExt as _;
use tokio::sync::watch;
use tokio::time::sleep;

use super::User;
use super::client::Response;
use super::exchange::{Compare, Request};
use crate::nemesis::workload::PAUSE_MS;

const REGISTERS: u64 = 8;

pub(super) async fn run(user: &mut User, stopping: &watch::Receiver<bool>) -> anyhow::Result<()> {
    while !*stopping.borrow() {
        let directory = user.directory();
        let key = format!("{directory}register{}", user.rng.random_range(0..REGISTERS));
        match user.rng.random_range(0..10) {
            0 if user.rng.random_bool(0.5) => list_in_pages(user, &directory).await?,
            0 => drop(user.send(&directory, Request::List).await?),
            1 => drop(user.send(&key, Request::Delete).await?),
            2..5 => {
                let value = user.unique();
                user.send(&key, Request::Put { value, lease: 0 }).await?;
            }
            5 => drop(user.send(&key, Request::Get).await?),
            _ => read_and_swap(user, &key).await?,
        }
        pause(user).await;
    }
    Ok(())
}

/// As Kubernetes does: all pages are of the revision of the first one.
async fn list_in_pages(user: &mut User, prefix: &str) -> anyhow::Result<()> {
    let (mut from, mut revision) = (prefix.to_owned(), 0);
    loop {
        let page = user.send(prefix, Request::Page { from, revision }).await?;
        let Response::Answered(reply) = page else { return Ok(()) };
        let Some(last) = reply.pairs.last().filter(|_| reply.has_more) else { return Ok(()) };
        from = format!("{}\0", last.key);
        if revision == 0 {
            revision = reply.revision;
        }
        pause(user).await;
    }
}

/// Other clients can write during the pause, so some swaps fail.
async fn read_and_swap(user: &mut User, key: &str) -> anyhow::Result<()> {
    let Response::Answered(mut reply) = user.send(key, Request::Get).await? else { return Ok(()) };
    pause(user).await;
    let by = if user.rng.random_bool(0.5) { Compare::Value } else { Compare::ModRevision };
    let swap = Request::Swap { value: user.unique(), seen: reply.pairs.pop(), by };
    user.send(key, swap).await.map(drop)
}

async fn pause(user: &mut User) {
    sleep(Duration::from_millis(user.rng.random_range(PAUSE_MS))).await;
}
