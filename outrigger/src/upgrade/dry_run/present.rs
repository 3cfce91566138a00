//! The second half of a dry run: the workflows, the migrations and the waiting work meet the present data.

use std::time::Instant;

use protocol::level::Level;
use protocol::machine::agenda::Event;
use protocol::machine::entries::Entry;
use protocol::machine::inspection::Unfit;
use protocol::machine::tables::Invocation;
use raft::consensus::LogId;
use state_machine::machine::Callers;

use crate::os::output::print;
use crate::upgrade::comparison::{Terms, show_new_warnings};
use crate::upgrade::findings::{Findings, Subject};
use crate::upgrade::history::{History, Recorded};
use crate::upgrade::nodes::Change;
use crate::upgrade::objection::Objection;
use crate::upgrade::trial::Trial;
use crate::upgrade::waiting::Pair;
use crate::upgrade::{proof, waiting};

pub(super) struct Present<'a> {
    pub(super) change: &'a Change,
    pub(super) terms: Terms,
    /// What the past has found already.
    pub(super) findings: Findings,
}

impl Present<'_> {
    /// `commands` are those that could not run in the past. `first_entry` is where the report says that the dry run began.
    pub(super) async fn try_both(
        mut self,
        mut pair: Pair,
        commands: &[Recorded],
        first_entry: Option<u64>,
    ) -> Result<(), Objection> {
        let [old, new] = &pair.trials;
        show_new_warnings(Some(old), new).await;

        // Before any entry, because its timers would let workflows move with the new code.
        let proven = self.prove(new, pair.last, pair.level).await;
        if proven.is_err() && !self.terms.is_forced {
            return proven;
        }
        let unfit = newly_unfit(old, new).await;

        // The next entry runs the migrations. The old version gets it, too, so that both stay at the same entry.
        let has_migrations = new.awaits_migration().await.unwrap_or(false);
        let began = Instant::now();
        migrate(new, pair.last, pair.time_ms, pair.level).await?;
        let migration_time = began.elapsed();
        let is_old_able = migrate(old, pair.last, pair.time_ms, pair.level).await.is_ok();
        pair.last.index = pair.last.index.next();

        self.compare(&pair, commands).await;
        self.compare_schedules(&pair).await;
        if let Some(first) = first_entry {
            self.findings.comparison.first = first;
        }
        print(&self.findings.to_string());
        if has_migrations {
            print(&(waiting::migrations_work(migration_time) + "\n"));
        }

        let broken_work = self.try_waiting_work(&pair, is_old_able).await;
        self.show_ends(new).await;
        proven.and(self.decide(new, &unfit, &broken_work).await)
    }

    /// The old version cannot load the data, and the new one may be the repair for that.
    pub(super) async fn try_new_alone(
        mut self,
        new: &Trial,
        now: &History,
        fault_of_old: &anyhow::Error,
    ) -> Result<(), Objection> {
        show_new_warnings(None, new).await;
        print(&format!(
            "Nothing is compared, because the old version {fault_of_old}\n{}",
            waiting::NOT_TRIED
        ));

        let proven = self.prove(new, now.start(), now.level).await;
        migrate(new, now.start(), now.time_ms, now.level).await?;
        self.show_ends(new).await;
        proven
    }

    async fn prove(&self, new: &Trial, last: LogId, level: Level) -> Result<(), Objection> {
        proof::run(new, self.change, (last.index.0, level), self.terms.is_forced).await
    }

    /// Runs each command as the next entry, with both versions, and undoes it.
    async fn compare(&mut self, pair: &Pair, commands: &[Recorded]) {
        for (done, Recorded { index, command, caller }) in commands.iter().enumerate() {
            // With its idempotency key, it would get its first answer without a run.
            let Ok(Invocation { name, args, .. }) = Invocation::parse(command) else { continue };
            let mut entry = Entry::with_command(format!("{name} {args}"));
            entry.header.time_ms = pair.time_ms.max(1);

            if !self.findings.goes_on(commands.len() - done) {
                break;
            }
            let subject = Subject {
                logged_at: *index,
                index: pair.last.index.0 + 1,
                entry: &entry,
                caller: caller.as_deref(),
                level: pair.level,
            };
            self.findings.compare(&pair.trials, &subject).await;
        }
    }

    async fn compare_schedules(&mut self, pair: &Pair) {
        let entry = Entry::with_event(&Event::default(), pair.time_ms.max(1));
        let index = pair.last.index.0 + 1;
        let subject =
            Subject { logged_at: index, index, entry: &entry, caller: None, level: pair.level };
        self.findings.compare_schedules(&pair.trials, &subject).await;
    }

    /// Returns the timers and effects at which only the new version fails.
    async fn try_waiting_work(&self, pair: &Pair, is_old_able: bool) -> Vec<String> {
        if self.findings.comparison.failure.is_some() || !is_old_able {
            print(waiting::NOT_TRIED);
            return Vec::new();
        }

        let (text, broken) = Box::pin(waiting::run(pair, true, self.terms.limit)).await;
        print(&text);
        broken
    }

    /// Says which functions of the new version have run to their end, and which were not tried.
    async fn show_ends(&mut self, new: &Trial) {
        self.findings.count_ends(new).await;
        print(&self.findings.ends_in_words());
    }

    /// A failure ends each upgrade. What only breaks today's clients or waiting work ends it with the edition.
    async fn decide(
        &self,
        new: &Trial,
        unfit: &[Unfit],
        broken_work: &[String],
    ) -> Result<(), Objection> {
        let Findings { comparison, deeds, .. } = &self.findings;
        if let Some(objection) = comparison.objection() {
            return Err(objection);
        } else if self.terms.is_of_author {
            return Ok(());
        }

        if let Some(effects) = deeds.rekeyed() {
            return Err(Objection::OtherKey(effects));
        } else if let Some(objection) = self.findings.breaks(unfit, broken_work)
            && new.has_edition().await
        {
            return Err(objection);
        }
        self.terms.admit(comparison.differences.different > 0 || deeds.has_difference())
    }
}

/// Returns the waiting work that the new version cannot run, unless the old version cannot run it, either.
/// A version that was rolled back can have left such work.
async fn newly_unfit(old: &Trial, new: &Trial) -> Vec<Unfit> {
    let mut unfit = unfit_work(new).await;
    if unfit.is_empty() {
        return unfit;
    }

    for known in unfit_work(old).await {
        let is_same = |work: &Unfit| work.kind == known.kind && work.name == known.name;
        unfit.retain(|work| !is_same(work) || work.count > known.count);
    }
    unfit
}

async fn unfit_work(trial: &Trial) -> Vec<Unfit> {
    trial.inspect().await.ok().flatten().unwrap_or_default().unfit
}

/// Applies the entry after `last`, at which the migrations run.
async fn migrate(trial: &Trial, last: LogId, time_ms: u64, level: Level) -> Result<(), Objection> {
    let mut entry = Entry::with_event(&Event::default(), time_ms.max(1));
    entry.header.term = last.term.0;

    match trial.apply(last.index.0 + 1, &[entry], &Callers::default(), level).await {
        Ok(_) => Ok(()),
        Err(fault) => Err(Objection::Unusable(format!("fails on the present data:\n{fault}"))),
    }
}
