//! Three replicas of a counter in one program: `cargo run -p replica --example counter`.
//!
//! Each replica has its own log, ports and copy of the counter, as it would on its own machine.
//! Every replica accepts commands. The program stops the leader, and the other two continue. It
//! prints:
//!
//! ```text
//! replica 1 adds 1: the sum is 1
//! replica 2 adds 2: the sum is 3
//! replica 3 adds 3: the sum is 6
//! the leader stops
//! the others read 6
//! ```

use std::error::Error;
use std::fs;
use std::io::{self, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use replica::state::{Context, InMemory, Outcome, State};
use replica::{Notice, Replica, settings};

/// A sum in memory. After a restart, it is restored from the newest snapshot and the log.
#[derive(PartialEq, serde::Serialize, serde::Deserialize)]
struct Counter(u64);

impl State for Counter {
    const NAME: &str = "counter";

    fn apply(&mut self, command: &[u8], _context: &mut Context) -> Outcome {
        let number = str::from_utf8(command)?.parse()?;
        self.0 = self.0.checked_add(number).ok_or("the sum is too large")?;
        Ok(self.0.to_string().into())
    }

    fn query(&self, _query: &[u8]) -> Outcome {
        Ok(self.0.to_string().into())
    }
}

/// Writes a peers file for replicas on this machine, with free ports.
fn write_peers(directory: &Path, replicas: usize) -> Result<PathBuf, Box<dyn Error>> {
    let listeners: Vec<_> =
        (0..2 * replicas).map(|_| TcpListener::bind("127.0.0.2:0")).collect::<Result<_, _>>()?;
    let addresses: Vec<_> = listeners
        .iter()
        .map(|listener| Ok(listener.local_addr()?.to_string()))
        .collect::<io::Result<_>>()?;
    let (peers, apis) = addresses.split_at(replicas);
    let path = directory.join("peers.json");
    fs::write(&path, serde_json::json!({ "peers": peers, "apis": apis }).to_string())?;
    Ok(path)
}

/// Waits until three replicas vote, so that one of them can stop.
async fn three_voters(replica: &Replica) -> Result<(), Box<dyn Error>> {
    // Subscribe before reading the status, so that no change is missed.
    let mut notices = replica.notices();
    let mut voters = replica.status().await?.voters.len();
    while voters < 3 {
        let notice = notices.next().await.ok_or("the replica has stopped")?;
        if let Notice::MembershipChanged { voters: now, .. } = notice {
            voters = now.len();
        }
    }
    Ok(())
}

/// Returns the position of the leader.
async fn leader(replicas: &[Replica]) -> Result<usize, Box<dyn Error>> {
    for (position, replica) in replicas.iter().enumerate() {
        if replica.status().await?.role == "leader" {
            return Ok(position);
        }
    }
    Err("there is no leader".into())
}

async fn run(out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let peers = write_peers(directory.path(), 3)?;
    let mut replicas = Vec::new();
    for id in 1..=3 {
        let settings = settings(&peers, id, directory.path().join(id.to_string()))?;
        replicas.push(Replica::start(settings, InMemory::new(Counter(0))).await?);
    }
    for (id, replica) in (1..).zip(&replicas) {
        let receipt = replica.submit(format!("{id}")).await?;
        let sum = receipt.result.unwrap_or_default();
        writeln!(out, "replica {id} adds {id}: the sum is {}", String::from_utf8_lossy(&sum))?;
    }
    three_voters(&replicas[0]).await?;
    let leader = replicas.remove(leader(&replicas).await?);
    leader.stop().await?;
    writeln!(out, "the leader stops")?;
    let sum = replicas[0].query("").await?.result;
    writeln!(out, "the others read {}", String::from_utf8_lossy(&sum))?;
    for replica in replicas {
        replica.stop().await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    run(&mut io::stdout()).await
}

#[cfg(test)]
#[tokio::test]
async fn example_prints_what_its_description_says() {
    let mut out = Vec::new();
    run(&mut out).await.unwrap();
    let out = String::from_utf8(out).unwrap();
    let lines = include_str!("counter.rs").lines().filter_map(|line| line.strip_prefix("//! "));
    let description = lines.collect::<Vec<_>>().join("\n");
    assert!(description.contains(out.trim_end()), "{out}");
}
