//! Counts the timers, effects and workflows that wait or have failed, for monitors.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::Builder;
use std::time::{Duration, Instant};

use protocol::{tables::functions::Kind, wall_clock_ms};

use super::Database;
use crate::os::mutex::locked;
use crate::tables::{sql::Sql, work::numbers::Queues};

/// To count the queues reads all their rows. So the result is used this many times as long as that has taken.
const PAUSE_FACTOR: u32 = 20;
/// If the count takes longer, the caller gets the one before. A monitor needs the numbers most when the queues are long.
const COUNT_WAIT: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Counting {
    count: Mutex<Count>,
    count_ends: Condvar,
}

/// The last count of the queues.
#[derive(Debug, Default)]
struct Count {
    /// `None` if the tables could not be read, because a 0 would then be untrue.
    queues: Option<Queues>,
    used_until: Option<Instant>,
    is_running: bool,
}

pub(super) fn recent(database: &Arc<Database>) -> Option<Queues> {
    let (Counting { count, count_ends }, own) = (&database.queues, Arc::clone(database));
    let mut count = locked(count);
    if !count.is_running && count.used_until.is_none_or(|until| until <= Instant::now()) {
        let thread = Builder::new().name("queues".to_owned());
        count.is_running = thread.spawn(move || count_queues(&own)).is_ok();
    }
    let waited = count_ends.wait_timeout_while(count, COUNT_WAIT, |it| it.is_running);
    waited.unwrap_or_else(PoisonError::into_inner).0.queues.clone()
}

fn count_queues(database: &Database) {
    let began = Instant::now();
    let read = database.connect(None).and_then(|sql| {
        let _read = database.begin_read(&sql)?;
        read_queues(&sql, wall_clock_ms())
    });
    let used_until = Some(Instant::now() + PAUSE_FACTOR * began.elapsed());
    *locked(&database.queues.count) = Count { queues: read.ok(), used_until, is_running: false };
    database.queues.count_ends.notify_all();
}

fn read_queues(sql: &Sql, now_ms: u64) -> rusqlite::Result<Queues> {
    let has_workflows = sql.finds_workflows()?;
    let own = if has_workflows { "AND workflow IS NULL" } else { "" };
    let work = "SELECT name, failed_entry IS NOT NULL, at_ms FROM outrigger_work WHERE effect IS";
    let workflows = "SELECT name, state <> 'running', started_ms FROM outrigger_workflows \
                     WHERE state IN ('running', 'failed', 'parked')";
    let selects = [
        (Kind::Effect, "SELECT name, false, time_ms FROM outrigger_effects".to_owned()),
        (Kind::Timer, format!("{work} NULL {own}")),
        (Kind::Outcome, format!("{work} NOT NULL {own}")),
    ];
    let mut queues = Queues::new();
    for (kind, select) in
        selects.into_iter().chain(has_workflows.then(|| (Kind::Workflow, workflows.to_owned())))
    {
        // GROUP BY would sort all rows first.
        let mut statement = sql.db.prepare(&select)?;
        for row in statement.query_map([], |row| <(String, bool, Option<i64>)>::try_from(row))? {
            let (name, has_failed, since_ms) = row?;
            let queue = queues.entry((kind, name)).or_default();
            if has_failed {
                queue.failed += 1;
            } else {
                let age_ms = since_ms.map_or(0, |it| now_ms.saturating_sub(it.cast_unsigned()));
                (queue.waiting, queue.age_ms) = (queue.waiting + 1, queue.age_ms.max(age_ms));
            }
        }
    }
    Ok(queues)
}
