//! What the session table does in a cluster that a restore has [replaced](protocol::tables::lineage).

use std::sync::Arc;

use protocol::client::SubmitError;
use protocol::tables::edits::Edit;
use protocol::tables::lineage::{Lineage, Restoration};

use super::SessionTable;
use crate::command::{Command, Kind};

impl SessionTable {
    pub(crate) fn lineage(&self) -> &Arc<Lineage> {
        &self.lineage
    }

    /// Whether this command is applied if it is the entry after the last one of the table.
    pub(crate) fn would_apply(&self, command: &Command) -> bool {
        self.lineage.fence.is_none() && self.is_new_command(command)
    }

    /// Whether this is a command that its session has not had, and would take.
    pub(crate) fn is_new_command(&self, command: &Command) -> bool {
        let session = self.open.get(&command.session);
        let fits =
            command.session == 0 || session.is_some_and(|it| it.would_apply(command, self.time_ms));
        command.kind == Kind::Apply && fits
    }

    /// Returns the answer to a write behind the fence. The retry of an earlier command still gets the answer that it has had.
    pub(crate) fn refusal_of_fence(&self, command: &Command) -> Option<SubmitError> {
        let fence = self.lineage.fence.as_ref()?;
        let is_edit = command.kind == Kind::Event && !Edit::passes_fence(&command.body);
        (is_edit || self.is_new_command(command)).then(|| fence.refusal())
    }

    /// The notes were for the old cluster.
    pub(super) fn note_restoration(&mut self, restoration: Restoration) {
        let lineage = Arc::make_mut(&mut self.lineage);
        lineage.fence = None;
        // No note has this id. But release 0.1.22 refuses a snapshot whose lineage has only what it does not know.
        lineage.overruled = vec![restoration.source.clone()];
        lineage.restoration = Some(restoration);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::tables::lineage::{Change, Succession};

    use super::*;
    use crate::command::Tagged;
    use crate::consensus::Index;
    use crate::session::{Sessions, Verdict};

    fn command(kind: Kind, session: u64, sequence: u64) -> Command {
        Command { kind, time_ms: 1, session, sequence, acked_below: 0, body: Bytes::new() }
    }

    #[test]
    fn fence_refuses_only_new_commands_and_lasts_until_a_restore() {
        let note = Succession { id: "a".into(), ..Succession::default() };
        let mut sessions = Sessions::default();
        sessions.fold(Index(1), &command(Kind::OpenSession, 0, 0));
        assert_eq!(sessions.fold(Index(2), &command(Kind::Apply, 1, 0)), Verdict::Apply);
        sessions.fold_tagged(Index(3), &Tagged::Lineage(Change::Fence(note.clone())));

        let stored = sessions.session_table().encode();
        let mut sessions = Sessions::from_table(SessionTable::decode(&stored).unwrap());
        for (index, session, sequence, verdict) in [
            (4, 1, 0, Verdict::Duplicate { first: Index(2) }),
            (5, 1, 1, Verdict::Refused(note.refusal())),
            (6, 0, 0, Verdict::Refused(note.refusal())),
            (7, 9, 0, Verdict::Refused(SubmitError::SessionExpired { session: 9 })),
        ] {
            assert_eq!(
                sessions.fold(Index(index), &command(Kind::Apply, session, sequence)),
                verdict
            );
        }

        sessions.begin_after_load(Restoration::default());
        assert_eq!(sessions.fold(Index(8), &command(Kind::Apply, 1, 1)), Verdict::Apply);
    }
}
