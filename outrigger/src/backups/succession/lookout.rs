//! The part of a cluster's archiver: it looks for the note of a successor, tells the leader, and answers the note with a mark.

use anyhow::{Result, anyhow};
use protocol::client::operator::Request;
use protocol::tables::lineage::{FenceStatus, Succession};

use super::folders::Folders;
use super::prefix::{LOOK_INTERVAL_MS, Mark, NOTE, Prefix};

/// After the bucket has failed. A restore counts on a look soon after its return.
const RETRY_MS: u64 = 5_000;

/// Makes a call at the leader. `None` if that does not answer.
pub(crate) type Ask<'a> = dyn FnMut(&Request) -> Option<FenceStatus> + 'a;

/// What the rest of the archiver must know.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    /// `None` while that is not known.
    pub(crate) is_replaced: Option<bool>,
    /// Why the bucket has failed last time.
    pub(crate) problem: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Lookout {
    cluster: String,
    /// Another archiver may write to another bucket, where it proves nothing that there is no note.
    is_of_node: bool,
    pub(crate) findings: Findings,
    /// What the last look has found.
    note: Option<Succession>,
    /// Whether the bucket has been told of the last change, and what it was told.
    is_shown: bool,
    mark: Option<Mark>,
    /// Whether the leader has waited for a look at the last turn.
    was_needed: bool,
    look_at_ms: u64,
    retry_at_ms: u64,
}

impl Lookout {
    pub(crate) fn new(cluster: String, is_of_node: bool) -> Self {
        Self { cluster, is_of_node, ..Self::default() }
    }

    /// Call it several times a second. It asks the bucket only when that is due.
    pub(crate) fn turn(&mut self, prefix: &dyn Prefix, ask: &mut Ask<'_>) {
        let Some(status) = ask(&Request::Lineage) else { return };
        let is_needed = status.needs_look && self.is_of_node;
        let was_needed = std::mem::replace(&mut self.was_needed, is_needed);
        if prefix.steady_ms() < self.retry_at_ms && (was_needed || !is_needed) {
            return;
        }

        let problem = self.follow(prefix, ask, status).err().map(|error| error.to_string());
        if let Some(problem) = &problem {
            self.retry_at_ms = prefix.steady_ms() + RETRY_MS;
            if self.findings.problem.is_none() {
                prefix.say(&format!("warning: {problem}"));
            }
        }
        self.findings.problem = problem;
    }

    fn follow(
        &mut self,
        prefix: &dyn Prefix,
        ask: &mut Ask<'_>,
        mut status: FenceStatus,
    ) -> Result<()> {
        let began_ms = prefix.steady_ms();
        if self.was_needed || began_ms >= self.look_at_ms {
            let found = prefix.note_of(&self.cluster);
            self.note = found.inspect_err(|_| self.findings.is_replaced = None)?;
            if self.note.is_some() || self.is_of_node {
                let look =
                    Request::NoteSuccessor { note: self.note.clone(), began_ms: status.now_ms };
                let Some(answer) = ask(&look) else { return Ok(()) };
                status = answer;
            }
            self.look_at_ms = began_ms + *LOOK_INTERVAL_MS;
        }

        if status.needs_reversal && self.is_of_node {
            self.stop_successor(prefix)?;
            let Some(answer) = ask(&Request::NoteReversal) else { return Ok(()) };
            status = answer;
        }
        if self.note.as_ref().is_some_and(|note| status.lineage.is_overruled(note)) {
            // An overrule does not wait for an archiver that belongs to no node.
            self.stop_successor(prefix)?;
            let removed = prefix.remove(&self.cluster, NOTE);
            removed.map_err(|error| anyhow!("cannot delete the overruled note: {error}"))?;
            self.note = None;
        }
        let fence = status.lineage.fence.as_ref();
        self.findings.is_replaced = Some(fence.is_some() || self.note.is_some());
        self.show(prefix, &status)
    }

    /// For an overrule: the successor stops in turn, also one that is off now and comes back, so one cluster stays live.
    fn stop_successor(&self, prefix: &dyn Prefix) -> Result<()> {
        let folders = Folders::below(prefix)?;
        if let Some(heir) = folders.successors_of(&self.cluster).last()
            && let Some(folder) = folders.0.get(heir).filter(|folder| folder.note.is_none())
        {
            let note = prefix.new_note(heir, &self.cluster, "an admin");
            prefix.claim(&Succession { is_reversal: true, ..note }, &folder.files)?;
            prefix
                .say(&format!("This cluster is to go on, so the cluster {heir} has got a note in turn. That stops it if it archives below this prefix."));
        }
        Ok(())
    }

    /// Tells a restore, and the other clusters below the prefix, whether this one has stopped.
    fn show(&mut self, prefix: &dyn Prefix, status: &FenceStatus) -> Result<()> {
        let fence = status.lineage.fence.as_ref();
        let mark = fence.map(|fence| {
            // A provider without conditional writes may have let another restore replace the note that has raised the fence.
            let note = self.note.as_ref().unwrap_or(fence).id.clone();
            // Later entries only open and close sessions.
            let told = self.mark.as_ref().filter(|told| told.note == note);
            Mark { last: told.and_then(|told| told.last).or(status.settled_at), note }
        });
        let has_never_stopped = mark.is_none() && status.lineage.overruled.is_empty();
        if self.is_shown && mark == self.mark || has_never_stopped {
            return Ok(());
        }

        prefix.set_mark(&self.cluster, mark.as_ref())?;
        if let Some(fence) = fence.filter(|_| self.mark.is_none()) {
            prefix.say(&format!("warning: {}", fence.reason()));
        }
        (self.is_shown, self.mark) = (true, mark);
        Ok(())
    }
}
