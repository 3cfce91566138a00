//! Decides whether an entry can be quarantined: no member may have applied it.

use std::collections::BTreeSet;

use protocol::client::NodeStatus;
use protocol::machine::PROGRAM_TYPE;

/// Why an entry must not be skipped.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Objection {
    #[error("no leader answers")]
    NoLeader,
    #[error(
        "{0} has already applied or skipped it. If the program fails only on some nodes, compare their \
         version and settings with {0}"
    )]
    Applied(String),
    #[error(
        "node {0} does not answer, and may have applied it. Start the node, or remove it from the cluster"
    )]
    Silent(String),
    #[error(
        "no node reports that this entry breaks its program. Perhaps it is skipped already. \
         `outrigger status --all` names an entry that breaks the program"
    )]
    Harmless,
    #[error("{0} may have applied it: its state machine has not run since raft was started ({1})")]
    NeverRan(String, String),
}

/// Checks the nodes that answer.
pub(crate) fn check(nodes: &[NodeStatus], index: u64) -> Result<(), Objection> {
    let leaders = nodes.iter().filter(|node| node.is_leader());
    let leader = leaders.max_by_key(|node| node.term).ok_or(Objection::NoLeader)?;
    let members: BTreeSet<&String> =
        [&leader.voters, &leader.outgoing, &leader.learners].into_iter().flatten().collect();
    let answering = || nodes.iter().filter(|node| members.contains(&node.id));
    let has_applied =
        |node: &&NodeStatus| node.highest_applied_index.max(node.snapshot_index) >= index;
    if let Some(NodeStatus { name, .. }) = answering().find(has_applied) {
        return Err(Objection::Applied(name.clone()));
    }
    if let Some(id) = members.iter().find(|id| answering().all(|node| node.id != ***id)) {
        return Err(Objection::Silent((*id).clone()));
    }
    // Only programs report which entry breaks them.
    let is_program = |node: &NodeStatus| node.machine_type == PROGRAM_TYPE;
    if answering().any(is_program) && answering().all(|node| node.poison_index != index) {
        return Err(Objection::Harmless);
    }
    if let Some(node) = answering().find(|node| node.machine_type.is_empty()) {
        return Err(Objection::NeverRan(node.name.clone(), node.state_machine.clone()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    fn node(id: &str, role: &str, highest_applied_index: u64) -> NodeStatus {
        NodeStatus {
            name: format!("node{id}"),
            id: id.to_owned(),
            role: role.to_owned(),
            highest_applied_index,
            voters: vec!["1".to_owned(), "2".to_owned()],
            learners: vec!["3".to_owned()],
            state_machine: "entry 7 breaks the program".to_owned(),
            machine_type: "program".to_owned(),
            poison_index: 7,
            ..NodeStatus::default()
        }
    }

    fn refusal(change: impl FnOnce(&mut Vec<NodeStatus>)) -> String {
        let mut nodes = vec![node("1", "leader", 6), node("2", "follower", 0)];
        nodes.extend([node("3", "learner", 6), node("4", "follower", 8)]);
        change(&mut nodes);
        check(&nodes, 7).err().map_or_default(|it| it.to_string())
    }

    #[test]
    fn entry_can_be_quarantined_if_no_member_has_applied_it() {
        assert_eq!(refusal(|_| {}), "", "node 4 is not a member");
        let applied = refusal(|nodes| nodes[2].highest_applied_index = 7);
        assert!(applied.contains("node3 has already applied or skipped it"), "{applied}");
        let applied = refusal(|nodes| nodes[1].snapshot_index = 7);
        assert!(applied.contains("node2 has already applied or skipped it"), "{applied}");
        assert!(refusal(|nodes| drop(nodes.remove(1))).contains("node 2 does not answer"));
        assert!(refusal(|nodes| drop(nodes.remove(0))).contains("no leader"));
        let is_good = refusal(|nodes| nodes.iter_mut().for_each(|node| node.poison_index = 8));
        assert!(is_good.contains("no node reports"), "{is_good}");
        let never_ran = refusal(|nodes| nodes[2].machine_type.clear());
        assert!(never_ran.contains("node3 may have applied it"), "{never_ran}");
    }

    #[test]
    fn recorded_leader_decides_and_recorded_program_must_name_the_entry() {
        let with_type = |name| {
            refusal(|nodes| {
                sentence("role/leader").clone_into(&mut nodes[0].role);
                for node in nodes {
                    (node.machine_type, node.poison_index) = (sentence(name).to_owned(), 0);
                }
            })
        };
        assert_eq!(with_type("type/store"), "");
        assert!(with_type("type/program").starts_with("no node reports"));
    }
}
