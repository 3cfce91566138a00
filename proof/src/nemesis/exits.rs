//! Finds exits and errors in the log of a node, and decides whether a fault explains them.

use protocol::settings::Program;
use raft::fatal::FatalError;

use super::fault::{Fault, Kind, Need};

/// Unexpected failure.
const FAILED: i32 = 1;
/// The data directory cannot be written to.
const UNWRITABLE: i32 = 4;
/// A write or sync failed.
pub(super) const WRITE_FAILED: i32 = 13;
/// No space left on the disk.
const DISK_FULL: i32 = 14;
/// Exit code that a shell reports after SIGKILL.
pub(super) const KILLED: i32 = 128 + 9;

/// Exit of a process, except for a normal stop.
#[derive(Debug, Clone, Copy)]
pub(super) struct UnexpectedExit {
    pub(super) node: usize,
    pub(super) program: Program,
    /// Exit code; `None` after a signal other than SIGKILL.
    pub(super) code: Option<i32>,
    /// Whether the node is on the small disk.
    pub(super) on_small_disk: bool,
}

/// Whether the current or last fault explains the exit.
#[allow(clippy::wildcard_enum_match_arm, reason = "few of many kinds matter")]
pub(super) fn is_expected(end: UnexpectedExit, fault: Option<&Fault>) -> bool {
    let (Some(fault), Some(code)) = (fault, end.code) else { return false };
    match fault.kind {
        Kind::FailingSync => {
            end.node == fault.node && end.program == Program::Raft && code == WRITE_FAILED
        }
        // Includes writes that failed halfway, and starts that fail without free space.
        Kind::FullDisk => {
            end.on_small_disk && [FAILED, UNWRITABLE, WRITE_FAILED, DISK_FULL].contains(&code)
        }
        _ => false,
    }
}

/// Whether the line says that `raft` ends because its last sync took too long during shutdown. This
/// can happen on a busy disk, and no data is lost.
pub(super) fn was_cut_short(line: &str) -> bool {
    line.contains(&FatalError::TooSlow.to_string())
}

/// Whether the line reports a panic, a process that ignored SIGTERM, or a refused data directory.
pub(super) fn is_bad(line: &str) -> bool {
    let signs = ["panicked at", "did not stop in time: killed", "starts over as a new node. Its"];
    signs.into_iter().any(|text| line.contains(text))
}

/// Parses the supervisor's log line about an exit: "… worker-1: raft: exit code 13: …".
pub(super) fn end_in(line: &str) -> Option<(Program, Option<i32>)> {
    let (_, output) = line.split_once("outrigger::supervisor: ")?;
    let mut parts = output.split(": ").skip(1);
    let name = parts.next()?;
    let program = Program::ALL.into_iter().find(|program| program.name() == name)?;
    let code = match parts.next()?.split('.').next()? {
        // It was stopped while it started.
        "killed by SIGTERM" => return None,
        "killed by SIGKILL" => Some(KILLED),
        "stopped" => Some(0),
        how => how.strip_prefix("exit code ").and_then(|code| code.parse().ok()),
    };
    Some((program, code))
}

/// Whether a supervisor may give up on a process after this fault. This is allowed only if the disk
/// refused a write.
///
/// After all other faults, nodes recover without an operator. A wiped node starts as a new node. A
/// removed node joins again. A node that leaves on SIGTERM ends with its container, and joins again
/// when the container starts.
pub(super) fn needs_operator(fault: Option<&Fault>) -> bool {
    let needs = [Some(Need::SmallDisk), Some(Need::Trace)];
    fault.is_some_and(|fault| needs.contains(&fault.kind.need()))
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    fn explains(kind: Kind, program: Program, node: usize, code: i32) -> bool {
        let end = UnexpectedExit { node, program, code: Some(code), on_small_disk: node == 4 };
        is_expected(end, Some(&Fault { kind, node: 1, other: 2 }))
    }

    #[test]
    fn exit_is_explained_only_by_matching_fault() {
        assert!(explains(Kind::FailingSync, Program::Raft, 1, 13));
        assert!(!explains(Kind::FailingSync, Program::Raft, 2, 13), "another node");
        assert!(!explains(Kind::FailingSync, Program::StateMachine, 1, 13), "not traced");
        assert!(!explains(Kind::FailingSync, Program::Raft, 1, 11), "damaged");
        assert!(explains(Kind::FullDisk, Program::Member, 4, 4));
        assert!(!explains(Kind::FullDisk, Program::Raft, 4, 11), "damaged");
        assert!(!explains(Kind::FullDisk, Program::Raft, 1, 13), "another disk");
        assert!(!explains(Kind::Isolate, Program::Raft, 1, 0), "no reason to stop");
    }

    #[test]
    fn exit_without_fault_or_by_signal_is_unexplained() {
        let end =
            UnexpectedExit { node: 1, program: Program::Raft, code: Some(13), on_small_disk: true };
        assert!(!is_expected(end, None));
        let fault = Fault { kind: Kind::FullDisk, node: 1, other: 2 };
        assert!(!is_expected(UnexpectedExit { code: None, ..end }, Some(&fault)));
    }

    #[test]
    fn exits_are_parsed_from_supervisor_log() {
        let say = |text| format!("2026-03-01T10:00:00.000Z ERROR outrigger::supervisor: {text}");
        for (text, program, code) in [
            ("a: state-machine: exit code 13: a write failed", Program::StateMachine, Some(13)),
            ("a: raft: killed by SIGKILL. It restarts in 100 ms", Program::Raft, Some(KILLED)),
            ("a: raft: killed by SIGSEGV. It restarts in 100 ms", Program::Raft, None),
            ("a: member: stopped. It restarts in 100 ms", Program::Member, Some(0)),
        ] {
            assert_eq!(end_in(&say(text)), Some((program, code)), "{text}");
        }
        assert_eq!(end_in(&say("a: raft stopped")), None);
        assert_eq!(end_in("2026-03-01T10:00:00.000Z  INFO raft: role changed"), None);
    }

    #[test]
    fn only_disk_faults_may_keep_a_process_down() {
        let calls = |kind| needs_operator(Some(&Fault { kind, node: 1, other: 2 }));
        let kinds: Vec<_> =
            Kind::value_variants().iter().copied().filter(|kind| calls(*kind)).collect();
        assert_eq!(kinds, [Kind::FullDisk, Kind::FailingSync]);
        assert!(!needs_operator(None));
    }
}
