//! `save --archive`: keeps an [archive](raft::archive) up to date.
//!
//! Four threads share it, so that neither a large backup nor a silent node delays the entries: one
//! follows the leader's log, one makes and tries backups, one lists the files, and one tells the nodes what can be restored.
//! Two more [watch](watch) a bucket.

mod backup_loop;
mod backups;
mod ending;
mod entries;
mod neighbours;
mod of_node;
mod retention;
mod target;
mod watch;

use std::process::ExitCode;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use protocol::client::archive::{ArchiveNote, Point};
use protocol::client::schedules::safe_name;
use protocol::machine::Capabilities;
use protocol::machine::versions::Version;
use protocol::wall_clock_ms;
use raft::archive::{Catalogue, Link, Origin};

pub(super) use self::ending::Ending;
pub(crate) use self::ending::LAST_UPLOAD;
use self::neighbours::Neighbours;
pub(super) use self::of_node::run_while_leading;
use self::target::Target;
use super::Save;
use crate::backups::places;
use crate::backups::succession::lookout::Findings;
use crate::os::error::usage;
use crate::os::output::{eprint_line, print};
use crate::os::waiting::pause;

pub(super) const DEFAULT_EVERY: Duration = Duration::from_hours(1);
/// A bucket bills each backup, so they also follow the growth of the log. It is listed as seldom.
pub(super) const EVERY_IN_BUCKET: Duration = Duration::from_hours(24);
/// Time between two looks at the other clusters and archivers in a bucket.
const NEIGHBOUR_INTERVAL: Duration = Duration::from_mins(10);
const NOTE_INTERVAL: Duration = Duration::from_secs(5);
/// A new cluster with tables raises its level within this time. One that holds its level does not.
const NEW_CLUSTER_PATIENCE: Duration = Duration::from_secs(10);
/// The directory is listed again after this many times the duration of the last listing.
const LISTING_SHARE: u32 = 200;

type Work = Box<dyn FnOnce(&Archiver) -> Result<!> + Send>;

#[derive(Debug, thiserror::Error)]
#[error(
    "{0} is the archive of another cluster. Also a cluster that was loaded from it needs a new directory"
)]
struct OtherCluster(String);

struct Archiver {
    save: Arc<Save>,
    target: Target,
    cluster: u128,
    progress: Mutex<Progress>,
    /// Of the look for the note of a successor.
    findings: Arc<Mutex<Findings>>,
}

#[derive(Default)]
struct Progress {
    origin: Origin,
    /// The archive has all entries that the cluster had at this moment.
    complete: Point,
    /// Of the entries since the last backup has begun.
    bytes: u64,
    /// The backups so far do not lead to the newest entries.
    needs_backup: bool,
    /// Why entries are not stored.
    problem: Option<String>,
    /// Whether the files were listed. Until then, those of a bucket are known only from the nodes.
    is_listed: bool,
    /// Why the last listing has failed.
    unlisted: Option<String>,
    /// Why old files are still there.
    undeleted: Option<String>,
    /// The other clusters beside the archive.
    others: Vec<String>,
    /// Those of them that still write.
    rivals: Vec<String>,
    /// Why the last look of the watch has failed.
    unwatched: Option<String>,
    /// How long the archivers of a bucket keep its files. `None` while that is not known, or not the affair of this one.
    agreed_keep_for: Option<Duration>,
    /// Somebody has deleted the newest backup, and no other one has followed yet.
    has_lost_backup: bool,
}

/// Returns only with an error that a restart would not cure.
pub(super) fn run(save: &Arc<Save>) -> Result<ExitCode> {
    if !save.source.names_a_cluster() {
        // Any cluster that is started here later could be found in its place.
        return Err(usage("--archive needs --data DIR or --endpoints LIST"));
    }
    super::schedule::require_lasting_token(save)?;
    let Err(error) = keep(save);
    // Without a name, it is more likely a first attempt than a service that nobody watches.
    if save.of_node {
        tell_failure(save, &error);
    } else if (save.name.is_some() || error.is::<OtherCluster>()) && tell_failure(save, &error) {
        eprint_line(&format!(
            "The nodes now warn of this archive. If you give it up: outrigger save --forget '{}'",
            safe_name(save.schedule())
        ));
    }
    Err(if error.is::<OtherCluster>() { usage(error) } else { error })
}

/// Without this, the nodes would never hear of an archive that cannot begin. Returns whether they were told.
fn tell_failure(save: &Save, error: &anyhow::Error) -> bool {
    let Some(source) = save.source.find().ok().filter(|it| it.by_progress().is_ok()) else {
        return false;
    };
    let known = source.note_archive(save.schedule(), None);
    // Another process may keep it. If not, its note becomes a warning within a minute.
    if !save.of_node && known.as_ref().is_some_and(|it| it.warning(wall_clock_ms()).is_none()) {
        return false;
    }
    let mut note = known.unwrap_or_default();
    note.problem = Some(error.to_string());
    source.note_archive(save.schedule(), Some(note));
    source.note_archive(save.schedule(), None).is_some()
}

fn keep(save: &Arc<Save>) -> Result<!> {
    if save.pipe.as_ref().is_some_and(|line| !line.contains("BACKUP_NAME")) {
        eprint_line(
            "warning: the command must keep each file under the name in $BACKUP_NAME. Write it in single quotes",
        );
    }
    // A wrong directory must fail before a cluster that does not answer.
    let (source, early) =
        (save.source.find()?, (!save.is_for_bucket()).then(|| Target::open(save, 0)).transpose()?);
    places::IS_QUIET.get_or_init(|| true);
    let ((node, mut collected), mut since) = (entries::connect(save, 0)?, Instant::now());
    let findings = watch::start_lookout(save, collected.origin.cluster)?;
    // A node starts this process before its program has said whether it has tables.
    while save.of_node && collected.origin.machine.is_empty() {
        pause(NOTE_INTERVAL / 100);
        (collected, since) = (node.entries(0)?, Instant::now());
    }
    // From a backup before results have begun, no moment could be restored without the program.
    while collected.runs_once == Some(false) && since.elapsed() < NEW_CLUSTER_PATIENCE {
        pause(NOTE_INTERVAL / 100);
        collected = node.entries(0)?;
    }
    let origin = collected.origin.clone();
    let target = early.map_or_else(|| Target::open(save, origin.cluster), Ok)?;
    if !target.files().belongs_to(&origin) {
        bail!(OtherCluster(target.place()));
    }
    if !origin.machine.is_empty()
        && Capabilities::of_type(&origin.machine).has_user_code()
        && collected.runs_once != Some(true)
    {
        backups::programs(save, &source)?;
    }
    if let Some(span) = source
        .note_archive(save.schedule(), None)
        .and_then(|it| it.span)
        .filter(|_| target.is_pipe() || target.is_bucket() && save.of_node)
    {
        // A new leader must not wait for the listing of a week.
        *target.files() = Catalogue::of_span(&origin, span);
    } else if target.is_bucket() {
        target.list_again()?;
    }
    let next = target.files().end().map_or(collected.next, |end| end + 1);
    collected.begin_at(next);
    print(&format!("Archiving to {}, from entry {next} on.\n", target.place()));
    // An earlier process may have ended before it had a version.
    let needs_backup = target.is_pipe() || target.files().has_recent_decisions();
    let progress = Progress { origin, needs_backup, ..Progress::default() };
    let (cluster, progress) = (progress.origin.cluster, Mutex::new(progress));
    let archiver =
        Arc::new(Archiver { save: Arc::clone(save), target, cluster, progress, findings });
    let (ended, end) = mpsc::sync_channel(1);
    let mut works: Vec<Work> = vec![
        Box::new(|it| it.follow(collected)),
        Box::new(backup_loop::make_backups),
        Box::new(|it| it.keep_listing()),
        Box::new(|it| it.tell_nodes()),
    ];
    if let Some(folder) = archiver.target.folder().cloned() {
        works.push(Box::new(move |it| it.keep_watching(&folder)));
    }
    for work in works {
        let (archiver, ended) = (Arc::clone(&archiver), ended.clone());
        thread::Builder::new().spawn(move || {
            let outcome =
                std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work(&archiver)));
            drop(ended.send(outcome.unwrap_or_else(|_panic| Err(anyhow!("a thread has failed")))));
        })?;
    }
    end.recv()?
}

impl Archiver {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Prints a problem once, and its end.
    fn set_problem(&self, problem: Option<String>) {
        let before = std::mem::replace(&mut self.progress().problem, problem.clone());
        match problem {
            Some(problem) if before.is_none() => {
                eprint_line(&format!("outrigger: {problem}\nTrying again."));
            }
            None if before.is_some() => print("The archive grows again.\n"),
            Some(_) | None => {}
        }
    }

    /// Stores the copy of any node, for the entry `index`.
    fn store_version(&self, version: Version, index: u64) -> Result<()> {
        let (source, origin) = (self.save.source.find()?, self.progress().origin.clone());
        let mut reasons = vec![format!("no node sends version {version} of the program")];
        for endpoint in source.by_progress()? {
            let link = Link::connect(&endpoint, source.credentials());
            match link.and_then(|link| link.version(&origin, version, index)) {
                Ok(file) => return self.target.store(file).map(drop),
                Err(error) => reasons.push(format!("{endpoint}: {error}")),
            }
        }
        bail!(reasons.join("\n"))
    }

    /// Notices files that are gone.
    fn list(&self) -> Result<()> {
        self.target.list_again()?;
        let has_decisions = self.target.files().has_recent_decisions();
        let mut progress = self.progress();
        // An earlier leader may have ended before it had a version.
        progress.needs_backup |= !std::mem::replace(&mut progress.is_listed, true)
            && self.target.is_bucket()
            && has_decisions;
        Ok(())
    }

    fn look_at_neighbours(&self, neighbours: &mut Neighbours) -> Result<()> {
        let Some(prefix) = self.target.prefix() else { return Ok(()) };
        neighbours.look(prefix, &format!("{:032x}", self.cluster))?;

        let first_backup = self.target.files().backups().next().map(|name| name.point().time_ms);
        let mut progress = self.progress();
        progress.others = neighbours.ids();
        progress.rivals = neighbours.rivals(first_backup.unwrap_or_else(wall_clock_ms));
        Ok(())
    }

    fn keep_listing(&self) -> ! {
        let is_bucket = self.target.is_bucket();
        let mut neighbours = Neighbours::default();
        let mut listed_at = None::<Instant>;
        loop {
            let began = Instant::now();
            let is_due = !is_bucket || listed_at.is_none_or(|at| at.elapsed() >= EVERY_IN_BUCKET);
            let listed =
                if is_due { self.list().map(|()| listed_at = Some(began)) } else { Ok(()) };
            let looked = listed.and_then(|()| self.look_at_neighbours(&mut neighbours));

            let next = match looked {
                Err(_) => NOTE_INTERVAL,
                Ok(()) if is_bucket => NEIGHBOUR_INTERVAL,
                Ok(()) => NOTE_INTERVAL.max(began.elapsed() * LISTING_SHARE),
            };
            self.progress().unlisted = looked.err().map(|error| error.to_string());
            pause(next);
        }
    }

    /// Returns what the nodes are told.
    fn note(&self) -> ArchiveNote {
        let complete = self.progress().complete;
        let mut note = self.target.files().note(complete);

        let findings = self.findings();
        let progress = self.progress();
        let lost =
            progress.has_lost_backup.then(|| "somebody has deleted its newest backup".to_owned());
        let problems = [
            &progress.problem,
            &progress.unlisted,
            &lost,
            &findings.problem,
            &progress.unwatched,
            &progress.undeleted,
        ];
        note.problem = problems.into_iter().flatten().next().cloned();
        note.others.clone_from(&progress.others);
        if findings.is_replaced != Some(true) {
            note.rivals.clone_from(&progress.rivals);
        }
        note
    }

    fn tell_nodes(&self) -> ! {
        loop {
            let note = self.note();
            // If the first backup fails, `run` decides whether that leaves a warning.
            let is_news = note.span.is_some() || self.save.of_node;
            let next = match note.span {
                Some(_) => NOTE_INTERVAL,
                None if is_news => NOTE_INTERVAL / 5,
                None => NOTE_INTERVAL / 25,
            };
            if let Some(source) = self.save.source.find().ok().filter(|_| is_news) {
                source.note_archive(self.save.schedule(), Some(note));
            }
            pause(next);
        }
    }
}
