//! The receiver of a program's effects: a directory, with a file for each arrival.
//!
//! The kernel stamps the files. So their time is true, also if the clock of the node has jumped.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use protocol::kv::command::decode_value;
use protocol::machine::agenda::{Effect, Position};
use raft_client::Client;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::report::Counts;
use super::{POLL_INTERVAL, RECOVERY_LIMIT};
use crate::history::Call;
use crate::history::kv::encode;
use crate::kv_program::{KEY, Plans, Receipts};

/// A leader with a wrong clock reads those of its peers, with at most this error.
const CLOCK_ERROR: Duration = Duration::from_millis(250);

/// Answers `perform`. Some first attempts fail, and some effects are given up after they arrived.
///
/// # Errors
/// The attempt has failed.
pub fn perform(receiver: &Path, request: &Value) -> anyhow::Result<Value> {
    let effect = &request["effect"];
    let Position(index, _) = effect["id"].as_str().and_then(Position::of).context("no id")?;
    ensure!(index % 7 != 0 || request["attempt"] != 1, "the first attempt fails");
    let (mut file, _) = tempfile::NamedTempFile::new_in(receiver)?.keep()?;
    file.write_all(effect.to_string().as_bytes())?;
    Ok(json!({"result": if index % 11 == 0 { json!({"refused": "given up"}) } else { json!("") }}))
}

/// Waits until no timer and no effect is left, and checks what has arrived.
pub(super) async fn check(receiver: &Path, client: &Client) -> anyhow::Result<Counts> {
    let plans = wait_for_end(client).await?;
    let mut receipts = Receipts::default();
    for file in fs::read_dir(receiver)? {
        let path = file?.path();
        let (bytes, arrived) = (fs::read(&path)?, path.metadata()?.modified()?);
        // Otherwise its process was killed before the write.
        if !bytes.is_empty()
            && let Some(timer) = receipts.add(&serde_json::from_slice::<Effect>(&bytes)?)?
        {
            let due = UNIX_EPOCH + Duration::from_millis(timer.at_ms);
            ensure!(arrived + CLOCK_ERROR >= due, "{timer:?} has fired early: {arrived:?}");
        }
    }
    receipts.check_complete(&plans)?;
    ensure!(plans.timers_set > 0, "the program has set no timer");
    let counts = [
        ("timers that fired once, and not early", plans.timers_set as u64),
        ("effects that arrived", plans.effects_added as u64),
        ("repetitions of effects", receipts.repetitions()),
    ];
    Ok(counts.map(|(what, count)| (what.to_owned(), count)).into())
}

/// Queries write no entry, so only the cluster itself can wake the program.
async fn wait_for_end(client: &Client) -> anyhow::Result<Plans> {
    let deadline = Instant::now() + RECOVERY_LIMIT;
    loop {
        match read_ended(client).await {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            ended => return ended,
        }
    }
}

async fn read_ended(client: &Client) -> anyhow::Result<Plans> {
    let answer = client.query(encode(KEY, &Call::Get)).await?.result;
    let plans = Plans::decode(decode_value(&answer)?.as_deref())?;
    let (timers, effects) = plans.waiting();
    ensure!(timers + effects == 0, "{timers} timers and {effects} effects are left at the end");
    Ok(plans)
}
