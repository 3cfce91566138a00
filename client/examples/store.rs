//! Uses the key-value store of a cluster, with each method that `docs/store/rust.md` names.
//!
//! ```sh
//! outrigger dev --detach
//! cargo run -p raft-client --example store -- 127.0.0.1:6004
//! ```
#![allow(clippy::print_stdout, reason = "printing is its purpose")]

use std::error::Error;
use std::time::Duration;

use raft_client::{Client, KeyRange, Options, Range};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let endpoint = std::env::args().nth(1).ok_or("name the raft port of a node")?.parse()?;
    // It stays with this node, whose own copy then answers the stale reads.
    let options = Options { discover: false, ..Options::new(vec![endpoint]) };
    let client = Client::new(options);

    let mut changes = client.watch_keys(KeyRange::of_prefix("co".into()), None).await?;
    let written = client.put("color", "blue").await?;
    println!("changes: {:?}", changes.next().await?);
    println!("entries: {:?}", client.watch(written.index).await?.entries);

    client.put_with_ttl("coupon", "10 %", Duration::from_mins(1)).await?;
    println!("visits: {:?}", client.incr("visits", 1).await?.result);
    println!("color: {:?}", client.get("color").await?.result);
    println!("all keys: {:?}", client.list(Range::default()).await?.result);

    // These send bytes to any state machine. The store reads them as a line of text.
    client.submit("PUT size large".into()).await?;
    println!("size: {:?}", client.query("GET size".into()).await?.result);

    let max_stale = Duration::from_secs(1);
    println!("{:?}", client.get_recent("color", max_stale).await?);
    println!("{:?}", client.list_recent(Range::default(), max_stale).await?);
    println!("{:?}", client.query_recent("GET size".into(), max_stale).await?);
    Ok(())
}
