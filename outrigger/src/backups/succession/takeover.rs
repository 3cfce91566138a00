//! The part of a restore: it stops the old cluster first, and reads the end of its archive only then.
//!
//! So an old cluster that runs and reaches its bucket loses no acknowledged write, and acts no more when its successor begins.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use protocol::tables::lineage::Succession;
use raft::pipeline::digest_entries::GAP_MS;
use serde::{Deserialize, Serialize};

use super::folders::Folders;
use super::prefix::{LOOK_INTERVAL_MS, Prefix};

/// An archive that has ended so recently may be that of a cluster that takes writes.
const RECENT_MS: u64 = 120_000;
/// Such a cluster adds a file within this time.
const GROWTH_MS: u64 = 5_000;
/// After the interval of its look, a cluster may need a failover that is no gap, and then some time for its fence and its upload.
const SLACK_MS: u64 = GAP_MS + 5_000;
const POLL_MS: u64 = 500;

/// What `--until` says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Until {
    /// The flag is missing: the end of the archive, whose cluster the operator takes for dead.
    End,
    /// `0s`: the end, also of a cluster that takes writes.
    Now,
    /// The operator gives up all that follows.
    Moment,
}

impl Until {
    pub(crate) fn of(flag: Option<&str>) -> Self {
        match flag.map(|text| humantime::parse_duration(text.trim())) {
            None => Self::End,
            Some(Ok(Duration::ZERO)) => Self::Now,
            Some(_) => Self::Moment,
        }
    }
}

/// How far an old cluster has come.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Silent,
    /// It has obeyed its note, but an effect still runs, or its archive lacks entries.
    Stopping,
    Stopped,
}

/// What a restore knows before it begins.
pub(crate) struct Request<'a> {
    /// The prefix from which it reads an archive, and the cluster of that archive.
    pub(crate) source: Option<(&'a dyn Prefix, &'a str)>,
    /// The prefix below which the new cluster will archive, if that is known.
    pub(crate) target: Option<&'a dyn Prefix>,
    pub(crate) replaces: &'a [String],
    pub(crate) until: Until,
    /// The id that an earlier attempt in the same directory has drawn.
    pub(crate) earlier_id: Option<String>,
    pub(crate) new_id: String,
}

/// A restore that has passed its checks, and replaces at least one cluster.
pub(crate) struct Takeover<'a> {
    /// The id of the new cluster. Keep it on the disk before [`Self::run`], so that another attempt can finish this one.
    pub(crate) successor: String,
    places: Vec<Place<'a>>,
    until: Until,
}

/// One prefix. There are two only if the new cluster moves to another prefix that has an archive, too.
struct Place<'a> {
    prefix: &'a dyn Prefix,
    /// The cluster whose archive is read here.
    source: Option<&'a str>,
    listed: Folders,
    /// The clusters that get a note, or have got it from an earlier attempt.
    ended: Vec<String>,
}

/// The notes in one prefix.
struct Fenced {
    notes: Vec<Succession>,
    at_ms: u64,
    /// Whether the provider lets only one restore write a note.
    is_exclusive: bool,
}

impl<'a> Takeover<'a> {
    /// Changes nothing. Returns `None` for a restore that replaces no cluster, and need not.
    pub(crate) fn check(request: Request<'a>) -> Result<Option<Self>> {
        let Request { replaces, until, .. } = request;
        let mut places = Place::all_of(&request)?;

        // A cluster with that id may have run here, before somebody has emptied its directory.
        let is_unused = |id: &String| {
            let mut folders = places.iter().filter_map(|place| place.listed.0.get(id));
            folders.all(|folder| folder.files.newest.is_none() && folder.note.is_none())
        };
        let successor = request.earlier_id.filter(is_unused).unwrap_or(request.new_id);
        for place in &mut places {
            place.check(&successor, replaces, until)?;
        }

        places.retain(|place| !place.ended.is_empty());
        Ok((!places.is_empty()).then_some(Self { successor, places, until }))
    }

    /// Stops the old clusters, and returns what `read` has made of the archive's final state. It may call `read` twice.
    pub(crate) fn run<T>(&self, user: &str, mut read: impl FnMut() -> Result<T>) -> Result<T> {
        let fence = |place: &Place<'_>| place.fence(&self.successor, user);
        let fenced: Vec<_> = self.places.iter().map(fence).collect::<Result<_>>()?;

        // The old cluster is usually off, and then this is the end of its archive already.
        let early = read()?;

        let (mut has_grown, mut reports) = (false, Vec::new());
        for (place, fenced) in self.places.iter().zip(&fenced) {
            let awaited: Vec<_> = place.earlier_note().into_iter().chain(&fenced.notes).collect();
            let progress = place.wait_until_stopped(&awaited, fenced)?;
            let now = Folders::below(place.prefix)?;
            for note in &fenced.notes {
                place.prefix.confirm(note)?;
            }
            now.to_replace(&self.successor, &[], &place.prefix.place())?;
            place.check_is_newest(&now, self.until)?;
            for (note, progress) in awaited.iter().zip(progress) {
                reports.push(self.report(&note.cluster, progress, place.end_of_source(&now))?);
            }
            has_grown |= place.source.is_some_and(|id| place.has_grown(id, &now));
        }

        let say = |line: &str| self.places[0].prefix.say(line);
        let data = if has_grown {
            say("The old cluster has added to its archive, so that is read again.");
            read()?
        } else {
            early
        };
        say(&reports.join("\n"));
        Ok(data)
    }

    /// Returns what has become of an old cluster. Fails if the restore reads an archive up to its `end`, and more is about to come.
    fn report(&self, cluster: &str, progress: Progress, end: Option<u64>) -> Result<String> {
        let unfinished = format!(
            "the cluster {cluster} has stopped, but its archive lacks its last writes, or one of its effects still runs"
        );
        Ok(match (progress, end.filter(|_| self.until != Until::Moment)) {
            (Progress::Stopped, _) => format!(
                "The cluster {cluster} has stopped, and its archive has all that it has acknowledged."
            ),
            (Progress::Silent, _) => format!(
                "The cluster {cluster} has not confirmed its stop. If it starts again, it looks for its note before it performs an effect."
            ),
            (Progress::Stopping, None) => {
                format!("warning: {unfinished}. Stop its hosts before you resume effects.")
            }
            (Progress::Stopping, Some(end)) => bail!(
                "{unfinished}. Keep its hosts running: their `outrigger status` says why. To give those writes up, add --until {end}"
            ),
        })
    }
}

impl<'a> Place<'a> {
    fn list(prefix: &'a dyn Prefix, source: Option<&'a str>) -> Result<Self> {
        Ok(Self { prefix, source, listed: Folders::below(prefix)?, ended: Vec::new() })
    }

    fn all_of(request: &Request<'a>) -> Result<Vec<Self>> {
        let Request { mut source, target, replaces, .. } = *request;
        let mut all = Vec::new();
        if let Some(target) = target {
            let own = source.take_if(|(prefix, _)| prefix.place() == target.place());
            all.push(Self::list(target, own.map(|(_, id)| id))?);
        }
        if let Some((prefix, id)) = source.filter(|_| !replaces.is_empty()) {
            all.push(Self::list(prefix, Some(id))?);
        }

        ensure!(
            replaces.is_empty() || !all.is_empty(),
            "--replaces needs a bucket in --load or in --archive, because only there the old cluster looks for its note. \
             Stop that cluster yourself"
        );
        check_are_known(replaces, all.iter().flat_map(|place| place.listed.0.keys()))?;

        // A test may replace the previous test below its own prefix. That must not concern production.
        all.retain(|place| {
            let is_target = target.is_some_and(|target| target.place() == place.prefix.place());
            is_target || replaces.iter().any(|id| place.listed.0.contains_key(id))
        });
        Ok(all)
    }

    fn check(&mut self, successor: &str, replaces: &[String], until: Until) -> Result<()> {
        let live = self.listed.to_replace(successor, replaces, &self.prefix.place())?;
        self.check_is_newest(&self.listed, until)?;
        if until == Until::End {
            self.check_none_grows(&live)?;
        }

        let begun =
            self.listed.0.iter().filter(|(_, folder)| folder.successor() == Some(successor));
        self.ended = begun.map(|(id, _)| id.clone()).chain(live).collect();
        // Two restores then meet at the same note first.
        self.ended.sort();
        Ok(())
    }

    /// Each restore begins a new archive. To restore an older one would lose all writes since that restore.
    fn check_is_newest(&self, folders: &Folders, until: Until) -> Result<()> {
        let source = self.source.filter(|_| until != Until::Moment);
        let Some((later, end)) = source.and_then(|id| folders.later_than(id)) else {
            return Ok(());
        };
        bail!(
            "the cluster {later} has gone on after this archive, until about {end}. Restore {}/{later}. \
             If you mean the older archive, name its moment with --until",
            self.prefix.place()
        )
    }

    /// Whoever restores a cluster that takes writes has probably mistaken it for dead.
    fn check_none_grows(&self, live: &[String]) -> Result<()> {
        let is_recent = |id: &&String| {
            let end = self.listed.0[*id].end();
            end.is_some_and(|end| self.prefix.wall_ms().abs_diff(end.time_ms) < RECENT_MS)
        };
        let recent: Vec<_> = live.iter().filter(is_recent).collect();
        if !recent.is_empty() {
            self.prefix.pause(GROWTH_MS);
        }

        for id in recent {
            ensure!(
                self.prefix.files(id)? == self.listed.0[id].files,
                "the archive of the cluster {id} still grows, so that cluster runs. Stop its hosts first. \
                 If you cannot, add --until 0s: the restore then stops it, and waits for its last writes"
            );
        }
        Ok(())
    }

    /// Returns the note that another restore has left for the source. That restore may have failed because the source still uploads.
    fn earlier_note(&self) -> Option<&Succession> {
        let source = self.source.filter(|id| self.ended.iter().all(|ended| ended != id))?;
        self.listed.0.get(source)?.note.as_ref()
    }

    fn end_of_source(&self, now: &Folders) -> Option<u64> {
        Some(now.0.get(self.source?)?.end()?.index)
    }

    fn has_grown(&self, cluster: &str, now: &Folders) -> bool {
        let files = |folders: &Folders| folders.0.get(cluster).map(|folder| folder.files.clone());
        files(now) != files(&self.listed)
    }

    fn fence(&self, successor: &str, user: &str) -> Result<Fenced> {
        let (mut notes, mut is_exclusive) = (Vec::new(), true);
        for cluster in &self.ended {
            let files = &self.listed.0[cluster].files;
            let note = self.prefix.claim(&self.prefix.new_note(cluster, successor, user), files)?;
            // A provider that takes the same note again would also take that of another restore.
            is_exclusive &= !self.prefix.create_note(&note, files)?;
            self.prefix.say(&format!(
                "The cluster {cluster} is replaced by {successor}. In case it still runs, this waits up to {} s for its answer. \
                 If you interrupt this, that cluster stays replaced, and the same command finishes the restore.",
                longest_wait_ms() / 1000
            ));
            notes.push(note);
        }

        if !is_exclusive {
            self.prefix.say(
                "warning: this provider ignores conditional writes (If-None-Match). Of two restores at once, the later one wins, \
                 but one that hangs for a minute could win, too. Make sure that nobody else restores this cluster",
            );
        }
        Ok(Fenced { notes, at_ms: self.prefix.steady_ms(), is_exclusive })
    }

    /// Only time in which the bucket answers counts, because the old cluster cannot look at another. So an error ends this attempt.
    fn wait_until_stopped(&self, notes: &[&Succession], fenced: &Fenced) -> Result<Vec<Progress>> {
        let passed_ms = self.prefix.steady_ms().saturating_sub(fenced.at_ms);
        let left_ms = longest_wait_ms().saturating_sub(passed_ms).max(SLACK_MS);
        self.prefix.say(&format!(
            "Waiting for the old cluster to answer, for up to {} s…",
            left_ms.div_ceil(1000)
        ));

        // A cluster that has obeyed its note gets further time, for its running effects and its last upload.
        let limit_ms = |all: &[Progress]| {
            left_ms + if all.contains(&Progress::Stopping) { longest_wait_ms() } else { 0 }
        };
        let (mut all, mut waited_ms) = (Vec::new(), 0);
        while waited_ms < limit_ms(&all) {
            self.prefix.pause(POLL_MS);
            waited_ms += POLL_MS;
            all = notes.iter().map(|note| self.progress(note)).collect::<Result<_>>()?;
            // Without conditional writes, another restore needs the whole time to show itself.
            if fenced.is_exclusive && all.iter().all(|it| *it == Progress::Stopped) {
                break;
            }
        }
        Ok(all)
    }

    fn progress(&self, note: &Succession) -> Result<Progress> {
        let mark = self.prefix.mark_of(&note.cluster)?.filter(|mark| mark.note == note.id);
        let Some(mark) = mark else { return Ok(Progress::Silent) };
        let Some(last) = mark.last else { return Ok(Progress::Stopping) };

        let spans = self.prefix.files(&note.cluster)?.spans;
        let is_whole = spans.last().is_some_and(|(_, end)| end.index >= last);
        Ok(if is_whole { Progress::Stopped } else { Progress::Stopping })
    }
}

fn check_are_known<'a>(replaces: &[String], known: impl Iterator<Item = &'a String>) -> Result<()> {
    let known: Vec<_> = known.map(String::as_str).collect();
    if let Some(unknown) = replaces.iter().find(|id| !known.contains(&id.as_str())) {
        let known = known.join(", ");
        bail!("--replaces names {unknown}, but the archive has only these clusters: [{known}]");
    }
    Ok(())
}

/// By then, a cluster that runs has found its note, and one that does not run has a gap.
pub(crate) fn longest_wait_ms() -> u64 {
    *LOOK_INTERVAL_MS + SLACK_MS
}

/// Refuses a loaded cluster that would begin beside a live one. `own` is its id, if a restore has drawn that.
pub(crate) fn check_is_alone(folders: &Folders, own: Option<&str>, place: &str) -> Result<()> {
    let own = own.unwrap_or_default();
    let has_run = folders.0.get(own).is_some_and(|folder| folder.files.newest.is_some());
    ensure!(
        !has_run,
        "the cluster {own} has begun with the same data already, and has an archive in {place}"
    );
    folders.to_replace(own, &[], place).map(drop)
}

/// For `--replaces` at a cluster that has begun already. Returns the clusters that have got a note.
pub(crate) fn replace_late(
    prefix: &dyn Prefix,
    own: &str,
    replaces: &[String],
    user: &str,
) -> Result<Vec<String>> {
    let folders = Folders::below(prefix)?;
    let live = check_late(&folders, own, replaces, &prefix.place())?;
    for cluster in &live {
        prefix.claim(&prefix.new_note(cluster, own, user), &folders.0[cluster].files)?;
    }
    Ok(live)
}

/// Returns the clusters to which [`replace_late`] would give a note.
pub(crate) fn check_late(
    folders: &Folders,
    own: &str,
    replaces: &[String],
    place: &str,
) -> Result<Vec<String>> {
    ensure!(
        replaces.iter().all(|id| id != own),
        "--replaces names {own}, which is this cluster. Name the old one"
    );
    check_are_known(replaces, folders.0.keys())?;
    folders.to_replace(own, replaces, place)
}
