//! The next run of a schedule is a timer. When there is none, the leader computes its time, and
//! writes a [`Plan`] into the log. So times that pass while the cluster is down give one late run.

use std::collections::BTreeMap;

use croner::Cron;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use protocol::machine::timers::Plan;
use rusqlite::{Result, params};
use serde::{Deserialize, Deserializer, de};

use super::sql::Sql;
use crate::machine::Position;

pub(super) type Schedules = BTreeMap<String, Schedule>;

#[derive(Debug)]
pub(super) struct Schedule {
    /// As the program has written it. Another text is another schedule.
    pub(super) rule: String,
    cron: Cron,
    zone: TimeZone,
}

impl<'de> Deserialize<'de> for Schedule {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Texts {
            cron: String,
            zone: Option<String>,
        }
        let Texts { cron, zone } = Texts::deserialize(json)?;
        let zone = zone.as_deref().unwrap_or("UTC");
        let rule = format!("{cron} in {zone}");
        let invalid = |why: &dyn std::fmt::Display| {
            de::Error::custom(format!("the schedule {rule:?}: {why}"))
        };
        let example = "Write minute, hour, day, month and weekday, such as 0 3 * * *";
        let cron = cron.parse().map_err(|why| invalid(&format!("{why} {example}")))?;
        let zone = TimeZone::get(zone)
            .map_err(|_unknown| invalid(&"write a zone such as Europe/Berlin"))?;
        let schedule = Self { rule: rule.clone(), cron, zone };
        schedule.next(0).ok_or_else(|| invalid(&"there is no such day"))?;
        Ok(schedule)
    }
}

impl Schedule {
    fn next(&self, after_ms: u64) -> Option<u64> {
        let after = Timestamp::from_second((after_ms / 1000).try_into().ok()?).ok()?;
        let next = self
            .cron
            .find_next_occurrence(&after.to_zoned_datetime(self.zone.clone()), false)
            .ok()?;
        next.timestamp().as_millisecond().try_into().ok()
    }
}

/// Returns the rule of each schedule that has a timer.
fn planned(sql: &Sql) -> Result<BTreeMap<String, String>> {
    let mut select = sql.own("SELECT name, rule FROM outrigger_work WHERE rule IS NOT NULL")?;
    select.query_map([], |row| row.try_into())?.collect()
}

/// Returns what the log must say, so that the timers fit the schedules of this version.
pub(super) fn plans(sql: &Sql, all: &Schedules, time_ms: u64) -> Result<Vec<Plan>> {
    let planned = planned(sql)?;
    let names = all.keys().chain(planned.keys().filter(|name| !all.contains_key(*name)));
    let plan = |name: &String| {
        let (schedule, has, mut plan) = (all.get(name), planned.get(name), Plan::default());
        (has != schedule.map(|it| &it.rule)).then_some(())?;
        (plan.name, plan.at_ms) = (name.clone(), schedule.and_then(|it| it.next(time_ms)));
        plan.rule = schedule.map(|it| it.rule.clone()).unwrap_or_default();
        (has.is_some() || plan.at_ms.is_some()).then_some(plan)
    };
    Ok(names.filter_map(plan).collect())
}

/// A plan can be from an earlier version or leader, or from before a long pause. The next one corrects that.
pub(super) fn follow(
    sql: &Sql,
    all: &Schedules,
    plan: &Plan,
    at: Position,
    time_ms: u64,
) -> Result<()> {
    let rule = all.get(&plan.name).map(|it| &it.rule);
    sql.own("DELETE FROM outrigger_work WHERE name = ? AND rule IS NOT NULL AND rule IS NOT ?")?
        .execute(params![plan.name, rule])?;
    if let Some(at_ms) = plan.at_ms.filter(|at_ms| *at_ms > time_ms && rule == Some(&plan.rule)) {
        let [entry, number, at_ms] = [at.0, at.1, at_ms].map(u64::cast_signed);
        let insert = "INSERT OR IGNORE INTO outrigger_work (entry, number, name, args, at_ms, rule) \
                      VALUES (?, ?, ?, '{}', ?, ?)";
        sql.own(insert)?.execute(params![entry, number, plan.name, at_ms, plan.rule])?;
    }
    Ok(())
}
