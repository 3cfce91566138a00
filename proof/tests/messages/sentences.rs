//! `protocol` says and recognises the texts in `sentences.txt`. The other crates test their own.

use protocol::client::operation::OperationError;
use protocol::client::operator::CallError;
use protocol::client::overview::{CommandRow, MAX_ROWS, NodeRow, Overview, Verdict};
use protocol::client::{LeaderHint, MemberStatus, NodeStatus, SubmitError};
use protocol::compat::{Fault, MachineState, Resignation, lacks_leader};
use protocol::machine::{KV_TYPE, PROGRAM_TYPE, RestoreError};

use super::recorded::sentence;

#[test]
fn recorded_refusals_are_said_and_recognised() {
    for (error, name) in [
        (SubmitError::no_room("the disk is full"), "refusal/no-room"),
        (SubmitError::not_started("not connected yet"), "refusal/not-started"),
        (SubmitError::sequence_reused(7), "refusal/sequence-reused"),
    ] {
        let recorded =
            postcard::to_vec(&SubmitError::Refused { reason: sentence(name).to_owned() }).unwrap();
        assert_eq!(postcard::to_vec(&error).unwrap(), recorded, "{name}");
        assert_eq!(postcard::from_bytes::<SubmitError>(&recorded).unwrap(), error, "{name}");
    }
}

#[test]
fn recorded_failures_of_calls_lack_a_leader() {
    let hint = LeaderHint { node: 7, address: "127.0.0.1:6004".to_owned() };
    for (name, error) in [
        ("call/no-leader", OperationError::NotLeader { hint: None }),
        ("call/other-leader", OperationError::NotLeader { hint: Some(hint) }),
        ("call/busy", OperationError::Busy),
    ] {
        assert_eq!(error.to_string(), sentence(name));
        assert!(lacks_leader(&CallError::Failed(error.to_string())), "{name}");
    }

    let of_pause = format!("{}. `outrigger status` shows what is paused", sentence("call/busy"));
    assert!(lacks_leader(&CallError::Failed(of_pause)));

    let undecided = OperationError::Unknown { reason: sentence("call/no-leader").to_owned() };
    assert!(!lacks_leader(&CallError::Failed(undecided.to_string())));
}

#[test]
fn bad_snapshot_is_said_as_recorded() {
    let error = RestoreError::BadSnapshot { reason: "it is too short".to_owned() };
    assert_eq!(error.to_string(), sentence("failure/bad-snapshot"));
}

#[test]
fn recorded_texts_have_their_types() {
    for (name, state) in [
        ("status/attached", MachineState::Attached),
        ("status/busy", MachineState::Busy),
        ("status/busy-with-snapshot", MachineState::Busy),
        ("status/not-connected", MachineState::Waiting),
        ("status/absent", MachineState::Waiting),
        ("status/attaching", MachineState::Waiting),
        ("status/behind", MachineState::Waiting),
        ("status/starting", MachineState::Starting),
        ("status/switching", MachineState::Switching),
        ("status/restoring-snapshot", MachineState::RestoringSnapshot),
        ("status/restoring-cluster", MachineState::RestoringCluster),
        ("status/ended", MachineState::Ended),
        ("failure/ended", MachineState::Exited),
        ("failure/cannot-start", MachineState::CannotStart),
        ("failure/panicked", MachineState::Panicked),
        ("failure/panicked-at-command", MachineState::Panicked),
        ("failure/raised", MachineState::Failed),
    ] {
        assert_eq!(MachineState::of(sentence(name)), state, "{name}");
    }
    let faults = [
        ("failure/cannot-start", Fault::CannotStart),
        ("failure/ended", Fault::Exited),
        ("status/stuck", Fault::Stuck),
        ("failure/bad-snapshot", Fault::BadSnapshot),
        ("status/wrong-machine", Fault::WrongMachine),
        ("failure/no-copy", Fault::NoCopy),
    ];
    for (name, fault) in faults {
        let named = faults.iter().map(|(_, it)| *it).filter(|it| it.is_in(sentence(name)));
        assert_eq!(named.collect::<Vec<_>>(), [fault], "{name}");
    }
    let reasons = ["disk", "voter", "quorum", "term"].map(|it| sentence(&format!("resigned/{it}")));
    let causes =
        [Resignation::Disk, Resignation::Removed, Resignation::NoQuorum, Resignation::Other];
    assert_eq!(reasons.map(Resignation::of), causes);
}

#[test]
fn types_of_state_machines_are_said_as_recorded() {
    assert_eq!([KV_TYPE, PROGRAM_TYPE], ["type/store", "type/program"].map(sentence));
}

#[test]
fn recorded_states_of_members_are_said_and_recognised() {
    assert_eq!(protocol::member::State::Alive.to_string(), sentence("state/alive"));
    for name in ["member/connected", "member/not-used"] {
        let status = NodeStatus { member: sentence(name).to_owned(), ..NodeStatus::default() };
        assert!(status.finds_peers(), "{name}");
    }
    for (configured, state, is_current) in [
        ("configured/voter", "dead", true),
        ("configured/none", sentence("state/alive"), true),
        ("configured/none", "dead", false),
    ] {
        let member = MemberStatus {
            name: String::new(),
            id: String::new(),
            state: state.to_owned(),
            configured: sentence(configured).to_owned(),
            raft_address: String::new(),
            gossip_address: String::new(),
            http_address: String::new(),
        };
        assert_eq!(member.is_current(), is_current, "{configured}, {state}");
    }
}

#[test]
fn overview_recognises_the_recorded_leader_and_applied_commands() {
    let leader = NodeRow { role: sentence("role/leader").to_owned(), ..NodeRow::default() };
    let row = |outcome: &str| CommandRow { outcome: outcome.to_owned(), ..CommandRow::default() };
    let mut commands = vec![row(sentence("outcome/applied")); MAX_ROWS + 1];
    commands.push(row("refused"));
    let other = Overview { nodes: vec![leader], commands, ..Overview::default() };
    let merged = Overview::default().merge(vec![other], Vec::new());
    assert_eq!(merged.verdict, Verdict::Well, "{}", merged.headline);
    assert_eq!(merged.commands.len(), MAX_ROWS + 1, "applied commands have a limit of their own");
}
