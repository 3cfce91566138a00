//! Which version a start of the program gets, and whether it has really got it.
//!
//! Until `raft` names a version, the program's files run as they are. From then on only that
//! version runs, also after a restart of this process: `raft` may need a while to read its log.

use std::ffi::OsString;
use std::sync::Arc;

use protocol::machine::versions::Version;
use tokio::sync::watch;

use super::error::VersionError;
use super::store::{Introduction, VersionStore};
use super::workplace::Workplace;

/// What the program's thread and the service tell each other.
#[derive(Debug, Default)]
pub(crate) struct Situation {
    pub(crate) needed: Option<Version>,
    /// The version that this node offers.
    pub(crate) offered: Option<Version>,
    /// The version before the needed one that could use the tables, as far as this process knows.
    pub(crate) previous: Option<Version>,
    /// Whether the migrations of the needed version fail, and whether that is news.
    pub(crate) cannot_migrate: Option<bool>,
    /// What became of the files, when they last ran without a needed version.
    pub(crate) first: Option<Result<Version, VersionError>>,
    /// Starts of the needed version that have failed in a row.
    pub(crate) failed_starts: u32,
    /// The same for restores.
    pub(crate) failed_restores: u32,
    /// Failures of any kind.
    pub(crate) failures: u64,
}

/// Chooses the version for each start.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    pub(crate) store: Arc<VersionStore>,
    pub(crate) situation: watch::Sender<Situation>,
}

/// How a start gets its version.
#[derive(Debug)]
pub(crate) enum Plan {
    /// The files run, and are copied then. Has the checksum of those that the command names.
    Unknown(Result<Version, VersionError>),
    /// The files have the needed version.
    Present(Version),
    /// The copy of the needed version runs.
    Copy(Version, Arc<Workplace>),
}

impl Plan {
    /// Returns what must be kept until the program's process has ended.
    pub(crate) fn workplace(&self) -> Option<Arc<Workplace>> {
        if let Self::Copy(_, place) = self { Some(Arc::clone(place)) } else { None }
    }
}

impl Choice {
    pub(crate) fn new(store: Arc<VersionStore>, needed: Option<Version>) -> Self {
        Self { store, situation: watch::Sender::new(Situation { needed, ..Situation::default() }) }
    }

    /// Returns the choice for another process, whose failures are not those of this node.
    pub(crate) fn apart(&self, version: Version) -> Self {
        Self::new(Arc::clone(&self.store), Some(version))
    }

    pub(crate) fn needed(&self) -> Option<Version> {
        self.situation.borrow().needed
    }

    pub(crate) fn offered(&self) -> Option<Version> {
        self.situation.borrow().offered
    }

    /// Whether this node could offer the previous version, if the needed one cannot take over the tables.
    pub(crate) fn can_go_back(&self) -> bool {
        let Situation { needed, previous, .. } = *self.situation.borrow();
        previous.is_some_and(|it| Some(it) != needed && self.store.versions().contains(&it))
    }

    /// Resolves when `raft` names another version than this one.
    pub(crate) async fn needs_other(&self, version: Option<Version>) {
        let is_other = |now: &Situation| now.needed.is_some() && now.needed != version;
        // `self` has the sender.
        drop(self.situation.subscribe().wait_for(is_other).await);
    }

    /// Returns the command for the next start.
    pub(crate) fn plan(&self) -> Result<(Vec<OsString>, Plan), VersionError> {
        self.store.tidy();
        let plan = match self.needed() {
            Some(needed) if self.store.is_present(needed) && self.store.is_intact(needed) => {
                Plan::Present(needed)
            }
            // Other files must not open the data of a durable program. A new node has none.
            Some(needed) if !self.store.is_present(needed) && !self.store.versions().is_empty() => {
                let (command, place) = self.store.command_of_copy(needed)?;
                return Ok((command, Plan::Copy(needed, Arc::new(place))));
            }
            Some(_) | None => Plan::Unknown(self.store.named_checksum()),
        };
        Ok((self.store.command.clone(), plan))
    }

    /// Returns the version that has answered `hello`. `None` if it cannot have one, and need not.
    pub(crate) fn started(
        &self,
        plan: Plan,
        it: &Introduction,
    ) -> Result<Option<Version>, VersionError> {
        if matches!(plan, Plan::Present(_)) {
            self.store.locate(it);
        }
        let version = match plan {
            Plan::Present(version) if !self.store.is_present(version) => Err(VersionError::Changed),
            Plan::Present(version) => Ok(self.store.note_command(version).map(|()| version)?),
            Plan::Copy(version, place) => {
                self.store.check_copy(version, &place, it).map(|()| version)
            }
            Plan::Unknown(before) => {
                let kept = before.and_then(|before| self.store.keep(before, it));
                self.situation.send_modify(|now| now.first = Some(kept.clone()));
                match (kept, self.needed()) {
                    (Ok(kept), Some(needed)) if kept != needed => {
                        Err(VersionError::Missing(needed))
                    }
                    (Err(error @ VersionError::MigrationsOutside(_)), _) => Err(error),
                    (Err(_), None) => return Ok(None),
                    (kept, _) => kept,
                }
            }
        }?;
        self.situation.send_modify(|now| now.failed_starts = 0);
        Ok(Some(version))
    }

    /// Records that the migrations fail each time. They have changed nothing.
    pub(crate) fn cannot_migrate(&self) {
        self.situation.send_modify(|now| now.cannot_migrate = Some(true));
    }

    pub(crate) fn restored(&self, has_worked: bool) {
        self.situation.send_modify(|now| {
            now.failed_restores =
                if has_worked { 0 } else { now.failed_restores.saturating_add(1) };
        });
    }

    /// Records that the program has failed; `at_start`: before it was ready.
    pub(crate) fn failed(&self, at_start: bool) {
        self.situation.send_modify(|now| {
            now.failures += 1;
            now.failed_starts = now.failed_starts.saturating_add(at_start.into());
        });
    }
}
