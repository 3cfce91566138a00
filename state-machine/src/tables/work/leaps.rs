//! What becomes of waiting work when the cluster's time leaps.
//!
//! Time *leaps* when it is set back, and when it moves ahead by more than a leader has measured. A leap ahead is either a
//! wrong clock or an outage, and nothing tells which. So work must be early in neither case:
//!
//! - While the leaps since its entry add up to zero or more, it is due at the time for which it was set.
//! - While they add up to less, it is due that much earlier, and so keeps its distance.
//!
//! Take a clock that is 20 days ahead for a minute. An older timer has seen +20 and −20 days, and stays as it is. A timer
//! from that minute has only seen −20 days, and moves. *Cost:* each later outage makes that timer as much later, by 20 days at most.
//!
//! Keys must not end early, and may end late. So they age by the [counted time](counted_ms), which has no leaps.

use rusqlite::{Result, params};

use super::keys;
use crate::machine::Event;
use crate::tables::sql::Sql;

/// Each election is a small leap. Time is set back only by more than twice this.
const LEAST_LEAP_MS: u64 = 2_000;
/// A clock is often corrected when its machine starts again, which takes up to this long.
const RESTART_MS: i64 = 600_000;
/// The work from before the oldest one shares its row.
const KEPT_LEAPS: usize = 16;

/// The entry that has an event, and the time of the entry before it.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    pub(crate) index: u64,
    pub(crate) time_ms: u64,
    pub(crate) last_ms: u64,
}

/// Call it before the timers of the entry fire. Returns whether the event is a leap.
pub(crate) fn follow(sql: &Sql, event: &Event, now: Moment) -> Result<bool> {
    if let Some(back_ms) = event.back_ms {
        set_back(sql, back_ms, now)?;
        return Ok(true);
    }

    // A leader that has lost count says 0.
    let Some(counted_ms) = event.counted_until_ms else { return Ok(false) };
    let from_ms = if counted_ms == 0 { now.last_ms } else { counted_ms };
    let ahead_ms = now.time_ms.saturating_sub(from_ms);
    let is_leap = !sql.has_first_schema() && from_ms > 0 && ahead_ms >= LEAST_LEAP_MS;
    if is_leap {
        leap_ahead(sql, ahead_ms.cast_signed(), now.index.cast_signed())?;
        forget_oldest(sql)?;
    }
    Ok(is_leap)
}

/// Returns the cluster's time without its leaps. At level 14, keys age by the cluster's time itself.
pub(super) fn counted_ms(sql: &Sql, time_ms: u64) -> Result<i64> {
    let select = "SELECT leaps_ms FROM outrigger_facts";
    let leaps_ms = if sql.accounts_for_work() {
        sql.own(select)?.query_one([], |row| row.get(0))?
    } else {
        0
    };
    Ok(time_ms.cast_signed().saturating_sub(leaps_ms))
}

fn set_back(sql: &Sql, back_ms: u64, now: Moment) -> Result<()> {
    if sql.accounts_for_work() {
        // A run that is due by the new time, too, is still owed.
        let delete = "DELETE FROM outrigger_work WHERE rule IS NOT NULL AND at_ms > ?";
        sql.change(delete, params![now.time_ms.cast_signed()])?;
    } else if sql.has_first_schema() {
        plan_schedules_again(sql)?;
        return set_back_in_first_schema(sql, back_ms.cast_signed());
    } else {
        plan_schedules_again(sql)?;
        // A key has no entry, but none can need more than its whole life.
        keys::forget_timeouts(sql, now.time_ms + back_ms)?;
        let update = "UPDATE outrigger_keys SET end_ms = ?1 WHERE end_ms > ?1";
        sql.change(update, params![(now.time_ms + keys::LIFE_MS).cast_signed()])?;
    }

    add_leap(sql, -back_ms.cast_signed(), now.index.cast_signed())?;
    forget_oldest(sql)
}

fn leap_ahead(sql: &Sql, ahead_ms: i64, index: i64) -> Result<()> {
    let select = "SELECT entry, -ms FROM outrigger_leaps WHERE ms < 0 ORDER BY entry DESC";
    let backwards: Vec<(i64, i64)> =
        sql.own(select)?.query_map([], |row| row.try_into())?.collect::<Result<_>>()?;
    add_leap(sql, ahead_ms, index)?;

    // An outage is hardly as long as the time has gone back. So a wrong clock has set it back, and is right again.
    // Then the work from the time in between keeps its distance, too.
    let is_undone = |(_, back_ms): &(i64, i64)| {
        (-back_ms / 100..=back_ms / 100 + RESTART_MS).contains(&(ahead_ms - back_ms))
    };
    let Some((first, back_ms)) = backwards.into_iter().find(is_undone) else { return Ok(()) };
    if sql.accounts_for_work() {
        // A run that follows the latest one is right by both clocks, and may have become due meanwhile.
        let delete = "DELETE FROM outrigger_work AS next WHERE rule IS NOT NULL AND at_ms IS NOT NULL \
                      AND (at_ms > (SELECT max(last_ms) FROM outrigger_schedule_runs WHERE name = next.name)) IS NOT TRUE";
        sql.change(delete, &[])?;
    } else {
        plan_schedules_again(sql)?;
        sql.change("UPDATE outrigger_keys SET end_ms = end_ms + ?", params![back_ms])?;
    }
    move_work(sql, first, index, back_ms)?;

    let update = "UPDATE outrigger_leaps SET net_ms = max(net_ms - ?, 0) WHERE entry > ?";
    sql.change(update, params![back_ms, first])?;
    sql.change("UPDATE outrigger_leaps SET ms = 0 WHERE entry = ?", params![first]).map(drop)
}

fn add_leap(sql: &Sql, leap_ms: i64, index: i64) -> Result<()> {
    sql.change("INSERT INTO outrigger_leaps VALUES (?, ?, 0)", params![index, leap_ms])?;
    if sql.accounts_for_work() {
        sql.change("UPDATE outrigger_facts SET leaps_ms = leaps_ms + ?", params![leap_ms])?;
    }

    let mut first = 0;
    for (end, net_ms) in spans(sql)? {
        let by_ms = net_ms.saturating_add(leap_ms).min(0) - net_ms.min(0);
        move_work(sql, first, end, by_ms)?;
        first = end;
    }
    sql.change("UPDATE outrigger_leaps SET net_ms = net_ms + ?", params![leap_ms]).map(drop)
}

/// The work of two rows gets the larger sum, with which neither is early.
fn forget_oldest(sql: &Sql) -> Result<()> {
    let spans = spans(sql)?;
    let [(oldest, oldest_ms), (next, next_ms), ..] = spans[..] else { return Ok(()) };
    if spans.len() <= KEPT_LEAPS {
        return Ok(());
    }

    let net_ms = oldest_ms.max(next_ms);
    move_work(sql, 0, oldest, net_ms.min(0) - oldest_ms.min(0))?;
    move_work(sql, oldest, next, net_ms.min(0) - next_ms.min(0))?;
    sql.change("DELETE FROM outrigger_leaps WHERE entry = ?", params![oldest])?;
    let update = "UPDATE outrigger_leaps SET net_ms = ? WHERE entry = ?";
    sql.change(update, params![net_ms, next]).map(drop)
}

/// Returns the entry of each leap, and the sum for the work before it.
fn spans(sql: &Sql) -> Result<Vec<(i64, i64)>> {
    let select = "SELECT entry, net_ms FROM outrigger_leaps ORDER BY entry";
    sql.own(select)?.query_map([], |row| row.try_into())?.collect()
}

/// Moves the deadlines that the entries from `first` on and before `end` have set. The time of a schedule follows from its rule.
fn move_work(sql: &Sql, first: i64, end: i64, by_ms: i64) -> Result<()> {
    if by_ms == 0 {
        return Ok(());
    }
    [
        "UPDATE outrigger_work SET at_ms = max(at_ms + ?3, 0), due_ms = max(due_ms + ?3, 0) \
         WHERE entry >= ?1 AND entry < ?2 AND failed_entry IS NULL AND rule IS NULL",
        "UPDATE outrigger_effects SET give_up_ms = give_up_ms + ?3 WHERE entry >= ?1 AND entry < ?2",
        "UPDATE outrigger_workflows SET delete_ms = max(delete_ms + ?3, 1) WHERE delete_ms IS NOT NULL AND moved >= ?1 AND moved < ?2",
    ]
    .into_iter()
    .try_for_each(|update| sql.change(update, params![first, end, by_ms]).map(drop))
}

/// The leader plans each schedule that has no next run.
fn plan_schedules_again(sql: &Sql) -> Result<()> {
    sql.change("DELETE FROM outrigger_work WHERE rule IS NOT NULL", &[]).map(drop)
}

/// These tables know no leaps, so all that waits keeps its distance.
fn set_back_in_first_schema(sql: &Sql, back_ms: i64) -> Result<()> {
    for update in [
        "UPDATE outrigger_work SET at_ms = max(at_ms - ?, 0) WHERE at_ms IS NOT NULL",
        "UPDATE outrigger_effects SET give_up_ms = give_up_ms - ?",
        "UPDATE outrigger_keys SET end_ms = end_ms - ?",
    ] {
        sql.change(update, params![back_ms])?;
    }
    Ok(())
}
