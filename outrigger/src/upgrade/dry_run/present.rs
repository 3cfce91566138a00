//! The second half of a dry run: the workflows, the migrations and the waiting work meet the present data.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::ensure;
use protocol::machine::agenda::Event;
use protocol::machine::entries::Entry;
use protocol::tables::Invocation;
use protocol::tables::execution::Turn;
use protocol::tables::inspection::Unfit;
use state_machine::tables::Logged;

use crate::os::output::print;
use crate::upgrade::comparison::{Terms, show_new_warnings};
use crate::upgrade::differences::one_line;
use crate::upgrade::findings::{Findings, Subject};
use crate::upgrade::history::Recorded;
use crate::upgrade::nodes::Change;
use crate::upgrade::objection::Objection;
use crate::upgrade::trial::Trial;
use crate::upgrade::waiting::{Pair, Point, Tried};
use crate::upgrade::{replay_check, waiting};

/// No timer fires just because it is due. Each version would write its own random ids, and all later runs would differ by them.
const WITHOUT_TIMERS: Turn = Turn { timers: Some(0), calls: None };

/// Why only the new version runs.
#[derive(Debug, thiserror::Error)]
pub(super) enum Alone {
    #[error(
        "the old version has run without the edition, and this release runs no command with it. \
         So only your tests show whether the edition changes an answer."
    )]
    NotAdmitted,
    #[error("the old version {0}")]
    Fails(String),
}

pub(super) struct Present<'a> {
    pub(super) change: &'a Change,
    pub(super) terms: Terms,
    /// What the past has found already.
    pub(super) findings: Findings,
    /// The result of the replay check, if that is made already.
    pub(super) proven: Option<Result<(), Objection>>,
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
        let proven = self.prove(new, pair.at).await;
        if proven.is_err() && !self.terms.is_forced {
            return proven;
        }
        let unfit = newly_unfit(old, new).await;

        // The next entry runs the migrations. The old version gets it, too, so that both stay at the same entry.
        let migrated = migrate(new, pair.at).await?;
        let is_old_able = migrate(old, pair.at).await.is_ok();
        pair.at.last.index = pair.at.last.index.next();

        self.findings.begin_with(new).await;
        self.compare(&pair, commands).await;
        self.compare_schedules(&pair).await;
        let can_try_waiting = self.findings.comparison.failure.is_none() && is_old_able;
        if can_try_waiting && let Err(why) = self.compare_waiting(&pair).await {
            let why = one_line(why.to_string().as_bytes());
            print(&format!(
                "The dry run is incomplete. Not all waiting work was compared: {why}\n"
            ));
        }
        if let Some(first) = first_entry {
            self.findings.comparison.first = first;
        }
        print(&self.findings.to_string());
        show_migrations(migrated.as_ref());

        let tried = if can_try_waiting {
            Box::pin(pair.try_waiting(self.terms.limit)).await
        } else {
            Tried { text: waiting::NOT_TRIED.to_owned(), ..Tried::default() }
        };
        print(&tried.text);
        proven.and(self.decide(&unfit, &tried.broken, migrated))
    }

    /// The old version cannot run on the data, and the new one may be the repair for that.
    pub(super) async fn try_new_alone(
        mut self,
        new: &Trial,
        mut at: Point,
        why: Alone,
    ) -> Result<(), Objection> {
        show_new_warnings(None, new).await;
        print(&format!("Nothing is compared, because {why}\n"));

        let proven = self.prove(new, at).await;
        if proven.is_err() && !self.terms.is_forced {
            return proven;
        }
        let unfit = unfit_work(new).await;
        show_migrations(migrate(new, at).await?.as_ref());
        at.last.index = at.last.index.next();

        print(&Box::pin(waiting::try_alone(new, at, self.terms.limit)).await);
        match why {
            // The waiting work was fit for the old version, which only this release does not run.
            Alone::NotAdmitted => proven.and(self.decide(&unfit, &[], None)),
            Alone::Fails(_) => proven,
        }
    }

    async fn prove(&mut self, new: &Trial, at: Point) -> Result<(), Objection> {
        if let Some(proven) = self.proven.take() {
            return proven;
        }
        replay_check::run(new, self.change, at.last.index.0, self.terms.is_forced).await
    }

    /// Runs each command as the next entry, with both versions, and undoes it.
    async fn compare(&mut self, pair: &Pair, commands: &[Recorded]) {
        for (done, Recorded { index, command, caller }) in commands.iter().enumerate() {
            // With its idempotency key, it would get its first answer without a run.
            let Ok(Invocation { name, args, .. }) = Invocation::parse(command) else { continue };
            let mut entry = Entry::with_command(format!("{name} {args}"));
            entry.header.time_ms = pair.at.time_ms.max(1);

            if !self.findings.goes_on(commands.len() - done) {
                break;
            }
            let subject = Subject { caller: caller.as_deref(), ..as_next(&entry, pair.at) };
            self.findings.compare(&pair.trials, *index, &subject).await;
        }
    }

    async fn compare_schedules(&mut self, pair: &Pair) {
        let entry = Entry::with_event(&Event::default(), pair.at.time_ms.max(1));
        self.findings.compare_schedules(&pair.trials, &as_next(&entry, pair.at)).await;
    }

    /// Runs each sample as the next entry, with both versions, and undoes it.
    async fn compare_waiting(&mut self, pair: &Pair) -> anyhow::Result<()> {
        let samples = pair.samples(self.terms.limit).await?;
        let began = Instant::now();
        let mut kinds = BTreeSet::new();

        for sample in &samples {
            let is_new_kind = kinds.insert(&sample.kind);
            if began.elapsed() > self.terms.limit / 2 {
                ensure!(!is_new_kind, "the time has run out");
                continue;
            }

            // A function that looks at the time, such as a monthly bill, may do nothing before it is due.
            let entry = Entry::with_event(&sample.event, sample.due_ms.max(pair.at.time_ms).max(1));
            self.findings.compare_waiting(&pair.trials, sample, &as_next(&entry, pair.at)).await;
        }
        Ok(())
    }

    /// A failure ends each upgrade. So does what breaks today's clients or waiting work, unless an author has saved a file.
    fn decide(
        &self,
        unfit: &[Unfit],
        broken_work: &[String],
        migrated: Option<Migrated>,
    ) -> Result<(), Objection> {
        let Findings { comparison, recorded_changes, .. } = &self.findings;
        if let Some(objection) = comparison.objection() {
            return Err(objection);
        } else if self.terms.is_of_author {
            return Ok(());
        }

        if let Some(effects) = recorded_changes.rekeyed() {
            return Err(Objection::OtherKey(effects));
        } else if let Some(objection) = self.findings.breaks(unfit, broken_work) {
            return Err(objection);
        } else if let Some(floats) = migrated.map(|it| it.floats).filter(|it| !it.is_empty()) {
            return Err(Objection::Floats(floats));
        }
        self.terms.admit(comparison.differences.different > 0 || recorded_changes.has_difference())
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

/// What the new migrations have done to the present data.
struct Migrated {
    time: Duration,
    /// A sentence for each table that loses rows on purpose, and for the amounts that become exact.
    remarks: Vec<String>,
    /// See [`Objection::Floats`].
    floats: String,
}

/// Commits the next entry, at which the migrations run, if there are any.
async fn migrate(trial: &Trial, at: Point) -> Result<Option<Migrated>, Objection> {
    let mut entry = Entry::with_event(&Event::default(), at.time_ms.max(1));
    entry.header.term = at.last.term.0;

    let began = Instant::now();
    match trial.commit(at.last.index.0 + 1, &entry, at.level, WITHOUT_TIMERS).await {
        Ok(run) => {
            let Logged { migrations, remarks, floats, .. } = Logged::of(&run.writes);
            Ok(migrations.map(|_| Migrated { time: began.elapsed(), remarks, floats }))
        }
        Err(fault) => Err(Objection::Unusable(format!("fails on the present data:\n{fault}"))),
    }
}

/// The entry runs as the next one after this point.
fn as_next(entry: &Entry, at: Point) -> Subject<'_> {
    let index = at.last.index.0 + 1;
    Subject { index, entry, caller: None, level: at.level, turn: WITHOUT_TIMERS }
}

fn show_migrations(migrated: Option<&Migrated>) {
    let Some(Migrated { time, remarks, .. }) = migrated else { return };
    for remark in remarks {
        print(&format!("{remark}\n"));
    }

    let seconds = time.as_secs_f64().max(0.1);
    print(&format!(
        "The migrations work on the present data. They will hold up writes for about {seconds:.1} s.\n\
         They stay if you go back, so the old version must work with them.\n"
    ));
}
