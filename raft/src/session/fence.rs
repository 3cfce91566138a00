//! What the session table does in a cluster that a restore has [replaced](protocol::internal::lineage).

use std::sync::Arc;

use protocol::client::SubmitError;
use protocol::internal::edits::Edit;
use protocol::internal::lineage::Lineage;

use super::{Sessions, is_new_command};
use crate::command::{Command, Kind};

pub(crate) fn lineage(sessions: &Sessions) -> &Arc<Lineage> {
    &sessions.table.lineage
}

/// Returns the answer to a write behind the fence. The retry of an earlier command still gets the answer that it has had.
pub(crate) fn refusal(sessions: &Sessions, command: &Command) -> Option<SubmitError> {
    let fence = sessions.table.lineage.fence.as_ref()?;
    let is_edit = command.kind == Kind::Event && !Edit::passes_fence(&command.body);
    (is_edit || is_new_command(sessions, command)).then(|| fence.refusal())
}

/// For a cluster that begins with this table. The notes were for the old one.
pub(crate) fn lift(sessions: &mut Sessions) {
    let lineage = Arc::make_mut(&mut sessions.table.lineage);
    lineage.fence = None;
    lineage.overruled.clear();
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::internal::lineage::{Change, Succession};

    use super::*;
    use crate::command::Tagged;
    use crate::consensus::Index;
    use crate::session::{SessionTable, Verdict};

    fn command(kind: Kind, session: u64, sequence: u64) -> Command {
        Command { kind, time_ms: 1, session, sequence, acked_below: 0, body: Bytes::new() }
    }

    #[test]
    fn fence_refuses_only_new_commands_and_lasts_until_a_restore() {
        let note = Succession { id: "a".into(), cluster: "c".into(), user: "u".into(), time_ms: 1 };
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

        lift(&mut sessions);
        assert_eq!(sessions.fold(Index(8), &command(Kind::Apply, 1, 1)), Verdict::Apply);
    }
}
