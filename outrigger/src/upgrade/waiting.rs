//! Tries the timers, effects and failed work that the old version leaves to the new one: one of each kind.
//!
//! A new version with its own state first takes over that of the old one, as at the switch. After its own run of the
//! newest commands, it would have its own timers. Tables have undone those runs.
//!
//! A timer runs before its time, and an effect gets an invented result. A correct program can fail
//! at either. So a finding counts only if the old version works there.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use protocol::level::Level;
use protocol::machine::CommandResult;
use protocol::machine::agenda::{Agenda, Event, MAX_LISTED_EFFECTS, MAX_WAITING_EFFECTS, Position};
use protocol::machine::entries::Entry;
use protocol::machine::timers::{MAX_LISTED, Selection};
use protocol::tables::execution::Turn;
use protocol::tables::inspection::Unfit;
use raft::consensus::LogId;
use state_machine::machine::Callers;
use state_machine::tables::Logged;

use super::differences::{Answer, are_equal, kind_of, one_line, side_by_side};
use super::history::History;
use super::trial::Trial;

pub(super) const NOT_TRIED: &str = "Waiting timers and effects were not tried.\n";

/// A longer time could overflow the clock.
const LONGEST_LIMIT: Duration = Duration::from_hours(24);
/// Most kinds of timers that are tried, and most kinds of effects.
const MAX_KINDS: usize = 100;
/// Most lists in which the kinds of timers are looked for. For each, the program sorts all timers.
const MAX_LISTS: u64 = 20;
/// Of each kind, tables compare so many, because the first one may find nothing to do.
const COMPARED_OF_KIND: usize = 5;
const MAX_SHOWN_FINDINGS: usize = 10;
/// Timers that cannot be listed get this much time. One that sets itself again never ends.
const HORIZON_DAYS: u64 = 400;
const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// A waiting timer or effect that stands for its kind.
pub(super) struct Sample {
    id: String,
    pub(super) kind: String,
    /// For operators.
    pub(super) name: String,
    pub(super) event: Event,
    /// When a timer is due, and otherwise 0.
    pub(super) due_ms: u64,
    /// How many timers fire before this timer.
    place: Option<u32>,
}

#[derive(Default)]
struct Samples {
    /// How many were seen of each kind.
    kinds: BTreeMap<String, usize>,
    /// The first one of each kind.
    chosen: Vec<Sample>,
    /// The next ones of each kind.
    further: Vec<Sample>,
    /// How many timers or effects were looked at.
    seen: u64,
}

impl Samples {
    fn add(&mut self, sample: Sample) {
        self.seen += 1;
        let of_kind = self.kinds.entry(sample.kind.clone()).or_default();
        *of_kind += 1;

        if *of_kind == 1 && self.chosen.len() < MAX_KINDS {
            self.chosen.push(sample);
        } else if *of_kind <= COMPARED_OF_KIND && self.further.len() < MAX_KINDS * COMPARED_OF_KIND
        {
            self.further.push(sample);
        }
    }
}

/// What was tried and found.
#[derive(Default)]
pub(super) struct Tried {
    pub(super) text: String,
    /// The work at which only the new version fails.
    pub(super) broken: Vec<String>,
    /// Whether the versions do other things. It says nothing about tables, because each version keeps its own random values here.
    pub(super) has_difference: bool,
}

/// Both versions, while they apply entries that no log has.
struct Preview<'a> {
    /// `None` if the old version cannot run on this data.
    old: Option<&'a Trial>,
    new: &'a Trial,
    at: Point,
    /// For each of failed work, timers and outcomes.
    limit: Duration,
    deadline: Instant,
    found: Tried,
}

/// Where a trial is, and so what its next entry is like.
#[derive(Clone, Copy)]
pub(super) struct Point {
    pub(super) last: LogId,
    pub(super) time_ms: u64,
    pub(super) level: Level,
}

impl Point {
    /// For a trial that has loaded the state of this history.
    pub(super) fn before(history: &History) -> Self {
        Self { last: history.start(), time_ms: history.time_ms, level: history.level }
    }
}

/// Two versions, and where both are.
pub(super) struct Pair {
    pub(super) trials: [Trial; 2],
    pub(super) at: Point,
}

impl Pair {
    /// For trials that have applied all of this history.
    pub(super) fn after(history: &History, trials: [Trial; 2]) -> Self {
        Self { trials, at: Point { last: history.last(), ..Point::before(history) } }
    }

    /// Returns the timers and the outcomes that tables compare, beginning with one of each kind.
    pub(super) async fn samples(&self, limit: Duration) -> Result<Vec<Sample>> {
        let mut holder = Preview::new(None, &self.trials[0], self.at, limit);
        let (timers, _) = holder.timers().await?;
        let effects = holder.effects().await?;
        let all = [timers.chosen, effects.chosen, timers.further, effects.further];
        Ok(all.into_iter().flatten().collect())
    }

    /// `limit` is the time that the commands had. Tables must have had their migrations.
    pub(super) async fn try_waiting(&self, limit: Duration) -> Tried {
        let [old, new] = &self.trials;
        Preview::new(Some(old), new, self.at, limit).report().await
    }
}

/// Like [`Pair::try_waiting`], for tables on which the old version cannot run. A failure may be an old one, so it is only named.
pub(super) async fn try_alone(new: &Trial, at: Point, limit: Duration) -> String {
    Preview::new(None, new, at, limit).report().await.text
}

impl<'a> Preview<'a> {
    fn new(old: Option<&'a Trial>, new: &'a Trial, at: Point, limit: Duration) -> Self {
        Self {
            old,
            new,
            at,
            limit: (limit / 2).min(LONGEST_LIMIT),
            deadline: Instant::now(),
            found: Tried::default(),
        }
    }

    async fn report(mut self) -> Tried {
        if let Err(error) = Box::pin(self.run()).await {
            let reason = one_line(format!("{error:#}").as_bytes());
            self.say(&format!(
                "The dry run is incomplete. Not all waiting timers and effects were tried: {reason}"
            ));
        }
        self.found
    }

    async fn run(&mut self) -> Result<()> {
        let holder = self.old.unwrap_or(self.new);
        let Agenda { wake_at_ms, effects: count, .. } = holder.review(None).await?.agenda;
        let failed = self.failed(holder).await?;
        if wake_at_ms.is_none() && count == 0 && failed.0.chosen.is_empty() {
            return Ok(());
        }
        if !self.new.has_tables() {
            self.new.take_over(holder).await.context("the new version did not get the state")?;
        }
        let agenda = self.new.review(None).await?.agenda;
        if wake_at_ms.is_some() && agenda.wake_at_ms.is_none() || agenda.effects < count {
            self.say("The new version loses timers or effects that wait in the state.");
            self.found.has_difference = true;
        }
        // Before the timers add more. But an outcome often cancels a timer, so these run first.
        let effects = self.effects().await?;
        self.inspect(&effects).await?;
        // As after the switch, it runs first.
        self.try_all("failed work", failed.0, failed.1).await?;
        if agenda.wake_at_ms.is_some() && self.new.lists_timers() {
            let (timers, count) = self.timers().await?;
            self.try_timers(timers, count).await?;
        } else if let Some(old) = self.old.filter(|_| agenda.wake_at_ms.is_some()) {
            self.let_time_pass(old).await?;
        }
        self.try_all(
            "outcomes of waiting effects (the effects themselves are not tried)",
            effects,
            agenda.effects,
        )
        .await
    }

    /// A program with its own state is deterministic, so its state shows whether the timers do the same.
    async fn try_timers(&mut self, timers: Samples, count: u64) -> Result<()> {
        let mut old = self.old.filter(|old| old.lists_timers() && !old.has_tables());
        if let Some(trial) = old
            && self.are_states_equal(trial).await != Some(true)
        {
            old = None;
        }
        self.try_all("waiting timers", timers, count).await?;

        if let Some(old) = old
            && self.are_states_equal(old).await == Some(false)
        {
            self.say("After these timers, the states of the two versions differ.");
            self.note_other_state(old).await;
        }
        Ok(())
    }

    async fn note_other_state(&mut self, old: &Trial) {
        self.found.has_difference = true;
        let (old, new) = tokio::join!(old.query(self.at.time_ms), self.new.query(self.at.time_ms));
        if matches!(old, Ok(CommandResult::Done(_))) && !are_equal(&old, &new) {
            self.say("  an empty query");
            self.found.text += &side_by_side(&old, &new);
        }
    }

    /// Names the work that the new version cannot begin. No trial may run an effect to find that out.
    async fn inspect(&mut self, effects: &Samples) -> Result<()> {
        let Some(inspection) = self.new.inspect().await? else {
            if self.new.has_tables() && !effects.kinds.is_empty() {
                let names: Vec<_> = effects.kinds.keys().map(String::as_str).collect();
                self.say(&format!(
                    "The new version cannot be asked whether it can run the effects that wait: {}.",
                    names.join(", ")
                ));
            }
            return Ok(());
        };
        if !inspection.unfit.is_empty() {
            self.say("The new version cannot run this work, which is kept until a version can:");
        }
        for unfit in &inspection.unfit {
            self.say(&format!("  {}", in_words(unfit)));
        }
        if inspection.left_out > 0 {
            self.say(&format!(
                "The dry run is incomplete: there was no time for the arguments of {} timers, effects and outcomes.",
                inspection.left_out
            ));
        }
        Ok(())
    }

    /// Also returns how much work has failed.
    async fn failed(&self, holder: &Trial) -> Result<(Samples, u64)> {
        let mut samples = Samples::default();
        if !holder.lists_timers() || !self.new.lists_timers() {
            return Ok((samples, 0));
        }
        let listing = holder.timers(Selection::first(0, MAX_LISTED)).await?;
        for work in listing.failed {
            let kind = work.command.as_ref().map(|command| kind_of(command.as_bytes()));
            samples.add(Sample {
                kind: format!("{kind:?} {:?}", work.effect),
                due_ms: 0,
                name: work.name(),
                event: Event::retry(&work.id),
                id: work.id,
                place: None,
            });
        }
        Ok((samples, listing.failed_count))
    }

    async fn effects(&self) -> Result<Samples> {
        let (mut samples, mut from) = (Samples::default(), Position::default());
        for _ in 0..=MAX_WAITING_EFFECTS / MAX_LISTED_EFFECTS {
            let listed = self.new.review(Some(from)).await?.listed;
            let Some((last, _)) = listed.last() else { break };
            from = last.next();
            for (_, effect) in listed {
                samples.add(Sample {
                    kind: effect.name.clone(),
                    due_ms: 0,
                    name: format!("the outcome of the effect {} ({})", effect.id, effect.name),
                    event: Event::outcome(&effect.id, Ok(String::new())),
                    id: effect.id,
                    place: None,
                });
            }
        }
        Ok(samples)
    }

    /// Also returns the number of all timers. If there are many, the lists are spread over them.
    async fn timers(&mut self) -> Result<(Samples, u64)> {
        self.start_clock();
        let (mut samples, mut skip) = (Samples::default(), 0);
        loop {
            let listing = self.new.timers(list_after(skip)).await?;
            for (place, timer) in (skip..).zip(listing.waiting) {
                samples.add(Sample {
                    kind: kind_of(timer.command.as_bytes()),
                    due_ms: timer.at_ms,
                    name: format!("the timer {} \"{}\"", timer.id, timer.command),
                    event: Event::fire(&timer.id),
                    id: timer.id,
                    place: Some(place),
                });
            }
            let count = listing.waiting_count;
            // The last list reaches the last timer: a rare kind is often due late.
            let step = count.saturating_sub(MAX_LISTED.into()).div_ceil(MAX_LISTS - 1);
            let next = u64::from(skip) + step.max(MAX_LISTED.into());
            match u32::try_from(next) {
                Ok(next) if u64::from(next) < count && self.has_time() => skip = next,
                Ok(_) | Err(_) => return Ok((samples, count)),
            }
        }
    }

    async fn try_all(&mut self, what: &str, samples: Samples, count: u64) -> Result<()> {
        let (mut tried, mut findings, mut end) = (0, Vec::new(), Ok(()));
        let mut is_late = false;
        self.start_clock();
        for sample in &samples.chosen {
            is_late = tried > 0 && !self.has_time();
            if end.is_err() || is_late {
                break;
            }
            if !self.still_waits(sample).await? {
                continue;
            }
            tried += 1;
            let [old, new];
            ([old, new], end) = self.try_one(sample).await;
            if let (Ok(CommandResult::Done(_)), Err(_)) = (&old, &new) {
                // An objection reaches logs and warnings, so it must not have the arguments of a timer.
                let name = match sample.name.split_once(" {") {
                    Some((beginning, _)) => format!("{beginning}\""),
                    None => sample.name.clone(),
                };
                self.found.broken.push(name);
            }
            if !matches!(new, Ok(CommandResult::Done(_))) {
                self.found.has_difference |= matches!(old, Ok(CommandResult::Done(_)));
                findings.push(format!(
                    "  {}\n{}",
                    one_line(sample.name.as_bytes()),
                    side_by_side(&old, &new)
                ));
            }
        }
        let kinds = match samples.kinds.len() {
            0 if count == 0 => return Ok(()),
            1 if tried == 1 => "1 kind".to_owned(),
            all if tried == all => format!("{all} kinds"),
            all => format!("{tried} of {all} kinds"),
        };
        let verdict = if self.new.lists_timers() { "refuses or fails at" } else { "fails at" };
        let found =
            if findings.is_empty() { "none".to_owned() } else { findings.len().to_string() };
        self.say(&format!("Tried {kinds} of {what}: the new version {verdict} {found}."));
        let hidden = findings.len().saturating_sub(MAX_SHOWN_FINDINGS);
        self.found.text.extend(findings.into_iter().take(MAX_SHOWN_FINDINGS));
        if hidden > 0 {
            self.say(&format!("  … and {hidden} more"));
        }
        if is_late {
            self.say("The dry run is incomplete: there was no time for the other kinds.");
        }
        if samples.seen < count {
            self.say(&format!("The kinds are those of {} of the {count} that wait.", samples.seen));
        }
        end
    }

    /// A timer that was tried before can have cancelled this one.
    async fn still_waits(&self, sample: &Sample) -> Result<bool> {
        let Some(place) = sample.place else { return Ok(true) };
        let around = self.new.timers(list_after(place.saturating_sub(MAX_LISTED / 2))).await?;
        Ok(around.waiting.iter().any(|timer| timer.id == sample.id))
    }

    /// Returns what the old and the new version do, and whether both programs still run.
    async fn try_one(&mut self, sample: &Sample) -> ([Answer; 2], Result<()>) {
        let (index, entry) = self.next_entry(&sample.event, 0);
        let id = Some(&*sample.id);
        let not_tried = || Ok(CommandResult::Done("(not tried)".into()));
        let of_old = async {
            let Some(old) = self.old else { return Ok(not_tried()) };
            let answer = outcome(old, index, &entry, self.at.level, id).await?;
            anyhow::Ok(if sample.place.is_none() || old.lists_timers() {
                answer
            } else {
                not_tried()
            })
        };
        let (old, new) = tokio::join!(of_old, outcome(self.new, index, &entry, self.at.level, id));
        let end =
            if old.is_ok() && new.is_ok() { Ok(()) } else { Err(anyhow!("a program has ended")) };
        ([old.flatten(), new.flatten()], end)
    }

    /// For a program that cannot list its timers. Only its state can show a refusal.
    async fn let_time_pass(&mut self, old: &Trial) -> Result<()> {
        let begin_ms = self.at.time_ms;
        let were_equal = self.are_states_equal(old).await == Some(true);
        self.say(&format!(
            "The new version cannot list its timers, as its helper file or library is older. So both \
             versions got up to {HORIZON_DAYS} days of time."
        ));
        self.start_clock();
        let end_ms = begin_ms + HORIZON_DAYS * DAY_MS;
        while let Some(wake_at_ms) = self.new.review(None).await?.agenda.wake_at_ms
            && wake_at_ms <= end_ms
        {
            if !self.has_time() {
                bail!("the time for them is over");
            }
            // The steps grow, so that many timers need few entries.
            let doubled_ms =
                if wake_at_ms > self.at.time_ms { 2 * self.at.time_ms - begin_ms } else { 0 };
            let (index, entry) =
                self.next_entry(&Event::default(), wake_at_ms.max(doubled_ms).min(end_ms));
            let (old, new) = tokio::join!(
                outcome(old, index, &entry, self.at.level, None),
                outcome(self.new, index, &entry, self.at.level, None)
            );
            let (old, new) = (old.flatten(), new.flatten());
            if new.is_err() {
                self.found.has_difference |= old.is_ok();
                self.say("The new version fails at a timer:");
                self.found.text += &side_by_side(&old, &new);
                self.say("Later timers were not tried.");
                return Ok(());
            }
        }
        match if were_equal { self.are_states_equal(old).await } else { None } {
            Some(true) => self.say("No timer fails, and both versions reach the same state."),
            Some(false) => {
                self.say("No timer fails, but the states then differ: the new version refuses a timer, or does something else.");
                self.note_other_state(old).await;
            }
            None => self.say("No timer fails. Whether the new version refuses one is not known."),
        }
        Ok(())
    }

    async fn are_states_equal(&self, old: &Trial) -> Option<bool> {
        let index = self.at.last.index.0;
        let (old, new) = tokio::join!(old.checksum(index), self.new.checksum(index));
        Some(old.ok()? == new.ok()?)
    }

    /// Each entry has a time of its own, because a warning names only the time.
    fn next_entry(&mut self, event: &Event, not_before_ms: u64) -> (u64, Entry) {
        let Point { last, time_ms, .. } = &mut self.at;
        last.index = last.index.next();
        *time_ms = not_before_ms.max(*time_ms + 1);

        let mut entry = Entry::with_event(event, *time_ms);
        entry.header.term = last.term.0;
        (last.index.0, entry)
    }

    fn start_clock(&mut self) {
        self.deadline = Instant::now() + self.limit;
    }

    fn has_time(&self) -> bool {
        Instant::now() < self.deadline
    }

    fn say(&mut self, line: &str) {
        self.found.text.extend([line, "\n"]);
    }
}

/// Returns what a version does with the work `id` at an entry. The outer error: its program has ended.
async fn outcome(
    trial: &Trial,
    index: u64,
    entry: &Entry,
    level: Level,
    id: Option<&str>,
) -> Result<Answer> {
    let failure = if trial.has_tables() {
        let run = trial.commit(index, entry, level, Turn::default()).await?;
        Logged::of(&run.writes).failures.into_iter().next()
    } else {
        let entries = std::slice::from_ref(entry);
        trial.apply(index, entries, &Callers::default()).await?;
        trial.warning_of(entries).await
    };
    if let Some(failure) = failure {
        return Ok(Err(anyhow!(failure)));
    }

    if !trial.lists_timers() {
        return Ok(Ok(CommandResult::Done("(does not fail)".into())));
    }
    let refused = trial.timers(Selection::first(0, 0)).await?.refused;
    Ok(Ok(match refused.iter().find(|work| Some(&*work.id) == id) {
        Some(work) => CommandResult::Refused(work.error_text().to_owned().into()),
        None => CommandResult::Done("(works)".into()),
    }))
}

pub(super) fn in_words(Unfit { kind, name, count, reason, .. }: &Unfit) -> String {
    format!("{count} {kind}{} {name}: {reason}", if *count == 1 { "" } else { "s" })
}

fn list_after(skip: u32) -> Selection {
    let mut selection = Selection::first(MAX_LISTED, 0);
    selection.skip = skip;
    selection
}
