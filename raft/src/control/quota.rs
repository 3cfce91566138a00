//! Refuses commands while too many voters lack room, so that reads and deletes can go on.
//!
//! A minority without room stops nothing. Such a node takes entries until its disk is full, and ends.

use super::view::View;

#[derive(Debug, Default)]
pub(crate) struct Quota {
    /// Why commands that need room are refused.
    pub(crate) refusal: Option<String>,
}

impl Quota {
    /// Decides whether the voters that answer and have room are a majority.
    pub(super) fn run(&mut self, view: &View<'_>) {
        self.refusal = None;
        let members = &view.status.membership;
        let lack = |node| view.reports.of(node)?.lack_of_room.as_ref();
        let answers = |node| node == view.status.id || view.answers(node);
        if members.nodes.keys().any(|node| lack(*node).is_some())
            && members.is_quorum(answers)
            && !members.is_quorum(|voter| answers(voter) && lack(voter).is_none())
        {
            let voters = members.voters.union(&members.outgoing).filter(|voter| answers(**voter));
            let mut lacking: Vec<_> =
                voters.filter_map(|voter| Some((view.name(*voter), lack(*voter)?))).collect();
            lacking.sort();
            let names: Vec<_> = lacking.iter().map(|(name, _)| &**name).collect();
            self.refusal =
                lacking.first().map(|(_, lack)| format!("on {}, {lack}", names.join(", ")));
        }
    }
}
