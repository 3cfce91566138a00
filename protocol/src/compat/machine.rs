//! What the status of a state machine means.

use crate::client::NodeStatus;
use crate::machine::failure::{BUSY, DIFFERS, ENDED, PANICKED, STARTING, SWITCHING};

/// What a state machine does, as its node says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MachineState {
    /// It applies commands.
    Attached,
    /// It is attached, but has not answered for some seconds.
    Busy,
    /// `raft` has not attached it yet, or waits for a snapshot for it.
    Waiting,
    /// Its program needs some seconds to start.
    Starting,
    /// Its program is replaced by another version.
    Switching,
    /// It loads a snapshot.
    RestoringSnapshot,
    /// It applies the log of the cluster from which this one was loaded.
    RestoringCluster,
    /// Its program has ended, and the reason is not known yet.
    Ended,
    /// Its program has ended with an exit status.
    Exited,
    /// Its program cannot be executed.
    CannotStart,
    /// It is written in Rust, and has panicked.
    Panicked,
    /// Its results contradict the log, so it gets nothing until it is restored.
    Differs,
    /// It has any other fault.
    Failed,
}

impl MachineState {
    /// Reads a status, or the reason why a state machine does not run.
    pub fn of(status: &str) -> Self {
        let beginnings = [
            (BUSY, Self::Busy),
            (SWITCHING, Self::Switching),
            ("not connected", Self::Waiting),
            ("cannot connect", Self::Waiting),
            ("attaching", Self::Waiting),
            ("behind the log", Self::Waiting),
            ("restoring the snapshot", Self::RestoringSnapshot),
            ("restoring", Self::RestoringCluster),
            (EXITED, Self::Exited),
            (CANNOT_START, Self::CannotStart),
            (PANICKED, Self::Panicked),
            (DIFFERS, Self::Differs),
        ];
        match status {
            ATTACHED => Self::Attached,
            "" => Self::Waiting,
            STARTING => Self::Starting,
            ENDED => Self::Ended,
            _ => {
                let found = beginnings.iter().find(|(beginning, _)| status.starts_with(beginning));
                found.map_or(Self::Failed, |(_, state)| *state)
            }
        }
    }

    /// Whether it gets commands, even if it is slow.
    pub fn runs(self) -> bool {
        matches!(self, Self::Attached | Self::Busy)
    }

    /// Whether this is no failure.
    pub fn is_normal(self) -> bool {
        !matches!(
            self,
            Self::Ended
                | Self::Exited
                | Self::CannotStart
                | Self::Panicked
                | Self::Differs
                | Self::Failed
        )
    }
}

impl NodeStatus {
    /// Returns what [`NodeStatus::state_machine`] means.
    #[doc(hidden)]
    pub fn machine_state(&self) -> MachineState {
        MachineState::of(&self.state_machine)
    }
}

const ATTACHED: &str = "attached";
const EXITED: &str = "the program ended (";
const CANNOT_START: &str = "cannot start";

/// A cause of a failure. A text can name several, and wrap them in other words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The program cannot be executed.
    CannotStart,
    /// The program has ended with an exit status.
    Exited,
    /// One entry breaks the program again and again.
    Stuck,
    /// The state machine cannot read the snapshot.
    BadSnapshot,
    /// The cluster runs a state machine of another type.
    WrongMachine,
    /// The node lacks the version for its next entry.
    NoCopy,
    /// The program has failed while it applied entries.
    AtEntries,
}

impl Fault {
    /// Whether a text names this fault.
    pub fn is_in(self, text: &str) -> bool {
        text.contains(match self {
            Self::CannotStart => CANNOT_START,
            Self::Exited => EXITED,
            Self::Stuck => "each time",
            Self::BadSnapshot => "invalid snapshot",
            Self::WrongMachine => "but this node runs",
            Self::NoCopy => "this node has no copy of it",
            Self::AtEntries => {
                return text.contains(" (at entry ") || text.contains(" (at entries ");
            }
        })
    }
}

/// Whether a line of a program probably names an error.
pub fn is_error_line(line: &str) -> bool {
    line.contains("rror") || line.contains("panic")
}

/// Whether a line of a program names the place of a panic. Rust prints the message below it.
pub fn is_place_of_panic(line: &str) -> bool {
    line.contains("panicked at") && line.ends_with(':')
}

/// Whether a failed operation of a storage is a sync. State machines of users name their own.
pub fn is_sync(doing: &str) -> bool {
    doing.starts_with("sync")
}
