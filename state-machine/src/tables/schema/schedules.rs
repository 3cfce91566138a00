//! The next run of a schedule is a timer. When there is none, the leader computes its time, and
//! writes a [`Plan`] into the log. So times that pass while the cluster is down give one late run.
//! Only the leader computes times, so a corrected rule for them needs no level.

use std::collections::BTreeMap;
use std::path::Path;

use croner::Cron;
use croner::errors::CronError;
use croner::parser::CronParser;
use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, TimeZone};
use protocol::machine::timers::Plan;
use rusqlite::{Connection, Result, params};
use serde::{Deserialize, Deserializer, de};

use super::{CheckedMigrations, schedule_runs};
use crate::machine::{MachineError, Position};
use crate::tables::sql::{Sql, disk::open_of_node};

/// The files of time zones have these names, too. They are settings of a machine, or stand for no zone.
const NO_ZONES: [&str; 4] = ["localtime", "posixrules", "Factory", "Etc/Unknown"];

pub(super) type Schedules = BTreeMap<String, Schedule>;

#[derive(Debug)]
pub(crate) struct Schedule {
    /// As the program has written it. Another text is another schedule.
    pub(crate) rule: String,
    cron: Cron,
    zone: TimeZone,
    /// Whether its minute or its hour begins with `*`. It then runs whenever the clock shows such a time.
    /// Others run once for each of their times, also if a change of the clocks skips or repeats it.
    is_wildcard: bool,
    /// A mistake that earlier releases have accepted. A version that a cluster runs must still start.
    flaw: Option<String>,
}

impl<'de> Deserialize<'de> for Schedule {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Texts {
            cron: String,
            zone: Option<String>,
        }
        let Texts { cron, zone } = Texts::deserialize(json)?;
        let name = zone.as_deref().unwrap_or("UTC");
        let rule = format!("{cron} in {name}");
        let about = |why: &str| format!("the schedule {rule:?}: {why}");
        let invalid = |why: &str| de::Error::custom(about(why));
        let example = "Write minute, hour, day, month and weekday, such as 0 3 * * *";
        let unreadable = |why: CronError| invalid(&format!("{why} {example}"));
        let loose: Cron = cron.parse().map_err(unreadable)?;
        let [minute, hour, day, _, weekday] = stars(&loose);
        // Unlike cron, the library does not count `*/2` as a star, and would take either of the two days.
        let parser = CronParser::builder().dom_and_dow(day || weekday).build();
        let cron = parser.parse(&cron).map_err(unreadable)?;
        let advice = "write a zone such as Europe/Berlin";
        let zone = TimeZone::get(name).map_err(|_unknown| invalid(advice))?;
        let flaw = NO_ZONES.iter().any(|it| it.eq_ignore_ascii_case(name)).then(|| {
            about(&format!("{name} names no place, and can differ between nodes; {advice}"))
        });
        let mut schedule =
            Self { rule: rule.clone(), cron, zone, is_wildcard: minute || hour, flaw };
        if schedule.next(0).is_none() {
            let why = "there is no such day";
            (schedule.cron, schedule.flaw) = (loose, Some(about(why)));
            schedule.next(0).ok_or_else(|| invalid(why))?;
        }
        Ok(schedule)
    }
}

/// Returns which of minute, hour, day, month and weekday begin with a star.
fn stars(cron: &Cron) -> [bool; 5] {
    // This text has fields in place of a name such as `@hourly`.
    let fields: Vec<_> = cron.as_str().split_whitespace().collect();
    let seconds = usize::from(fields.len() > 5);
    std::array::from_fn(|at| fields.get(seconds + at).is_some_and(|it| it.starts_with(['*', '?'])))
}

impl Schedule {
    pub(crate) fn next(&self, after_ms: u64) -> Option<u64> {
        let after = Timestamp::from_second((after_ms / 1000).try_into().ok()?).ok()?;
        let next = if self.is_wildcard {
            let after = after.to_zoned_datetime(self.zone.clone());
            self.cron.find_next_occurrence(&after, false).ok()?.timestamp()
        } else {
            self.next_fixed(after)?
        };
        next.as_millisecond().try_into().ok()
    }

    /// Returns its next time for which it has not run yet.
    fn next_new(&self, sql: &Sql, name: &str, mut after_ms: u64) -> Result<Option<u64>> {
        while let Some(at_ms) = self.next(after_ms) {
            match schedule_runs::end_of_span(sql, name, &self.rule, at_ms)? {
                Some(last_ms) => after_ms = last_ms,
                None => return Ok(Some(at_ms)),
            }
        }
        Ok(None)
    }

    /// No setting of the library does this for steps, or if the clocks jump to the next day.
    fn next_fixed(&self, after: Timestamp) -> Option<Timestamp> {
        let mut shown = after.to_zoned_datetime(self.zone.clone()).datetime();
        loop {
            shown = self.cron.find_next_occurrence(&shown, false).ok()?;
            let times = self.zone.to_ambiguous_timestamp(shown);
            let is_skipped = matches!(times.offset(), AmbiguousOffset::Gap { .. });
            let mut at = times.earlier().ok()?;
            if is_skipped {
                at = self.zone.following(at).next()?.timestamp();
            }
            if at > after {
                return Some(at);
            }
        }
    }
}

/// Returns each rule for which a new version is refused, and the reason.
pub(crate) fn flaws(all: &Schedules) -> impl Iterator<Item = (&String, &String)> {
    all.values().filter_map(|it| Some((&it.rule, it.flaw.as_ref()?)))
}

/// Refuses a flaw, unless the cluster may run it already. `file` is that of the tables.
pub(crate) fn admit(
    all: &Schedules,
    checked_migrations: CheckedMigrations,
    file: &Path,
) -> Result<(), MachineError> {
    for (rule, why) in flaws(all) {
        let is_new = match checked_migrations {
            CheckedMigrations::All => true,
            CheckedMigrations::After(_) => open_of_node(file)
                .and_then(|db| planned(&db))
                .is_ok_and(|rules| rules.values().all(|it| it != rule)),
            CheckedMigrations::ByLevel => false,
        };
        if is_new {
            return Err(MachineError::Program(why.clone()));
        }
        tracing::warn!("{why}");
    }
    Ok(())
}

/// Returns the rule of each schedule that has a timer.
fn planned(db: &Connection) -> Result<BTreeMap<String, String>> {
    let mut select =
        db.prepare_cached("SELECT name, rule FROM outrigger_work WHERE rule IS NOT NULL")?;
    select.query_map([], |row| row.try_into())?.collect()
}

/// Returns what the log must say, so that the timers fit the schedules of this version.
pub(crate) fn plans(sql: &Sql, all: &Schedules, time_ms: u64) -> Result<Vec<Plan>> {
    let planned = planned(&sql.db)?;
    let names = all.keys().chain(planned.keys().filter(|name| !all.contains_key(*name)));
    let mut plans = Vec::new();
    for name in names {
        let (schedule, has) = (all.get(name), planned.get(name));
        if has == schedule.map(|it| &it.rule) {
            continue;
        }

        let mut plan = Plan::default();
        plan.name.clone_from(name);
        if let Some(schedule) = schedule {
            plan.rule.clone_from(&schedule.rule);
            plan.at_ms = schedule.next_new(sql, name, time_ms)?;
        }
        plans.extend((has.is_some() || plan.at_ms.is_some()).then_some(plan));
    }
    Ok(plans)
}

/// A plan can be from an earlier version or leader, or from before a long pause. The next one corrects that.
pub(crate) fn follow(
    sql: &Sql,
    all: &Schedules,
    plan: &Plan,
    at: Position,
    time_ms: u64,
) -> Result<()> {
    let rule = all.get(&plan.name).map(|it| &it.rule);
    if rule.is_some() && !sql.has_first_schema() {
        // A run that a pause holds was due, whatever the rule is now. But it belongs to the version of its rule, which may be wrong.
        let update = "UPDATE outrigger_work SET rule = ?2, \
                      origins = (SELECT version || ' ' FROM outrigger_versions WHERE first <= entry ORDER BY first DESC LIMIT 1) \
                      WHERE name = ?1 AND rule <> ?2 AND waits_for IS NOT NULL";
        sql.change(update, params![plan.name, rule])?;
    }
    let outdated =
        "DELETE FROM outrigger_work WHERE name = ? AND rule IS NOT NULL AND rule IS NOT ?";
    sql.change(outdated, params![plan.name, rule])?;

    let at_ms = match all.get(&plan.name) {
        _ if !sql.accounts_for_work() => plan.at_ms.filter(|at_ms| *at_ms > time_ms),
        // The time can have been set back since the plan was made.
        Some(schedule) => schedule.next_new(sql, &plan.name, time_ms)?,
        None => schedule_runs::forget(sql, &plan.name).map(|()| None)?,
    };
    if let Some(at_ms) = at_ms.filter(|_| rule == Some(&plan.rule)) {
        let [entry, number, at_ms] = [at.0, at.1, at_ms].map(u64::cast_signed);
        let insert = "INSERT OR IGNORE INTO outrigger_work (entry, number, name, args, at_ms, rule) \
                      VALUES (?, ?, ?, '{}', ?, ?)";
        sql.change(insert, params![entry, number, plan.name, at_ms, plan.rule])?;
    }
    Ok(())
}
