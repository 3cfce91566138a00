//! Checks whether a cluster on this machine is ready. If not, says why.

mod catch_up;

use std::time::{Duration, Instant};

use protocol::compat::{Fault, MachineState, Seat, advice_for_executable};
use protocol::settings::Program;
use raft_client::{Client, Endpoint, NodeStatus, Options};

pub(crate) use self::catch_up::CatchUp;
use crate::supervisor::control::{Description, NodeDescription, ProcessState};

/// Default of `raft --target-voters`.
const MOST_VOTERS: usize = 5;
/// Longest time for the answers of all nodes.
const ANSWER_LIMIT: Duration = Duration::from_secs(1);
/// Time after which a member that starts counts as broken, unless it restores a snapshot.
const START_LIMIT: Duration = Duration::from_secs(15);
/// The same while its program starts: more than its node allows by default.
const PROGRAM_START_LIMIT: Duration = Duration::from_mins(1);
const START_INTERVAL: Duration = Duration::from_millis(50);
/// Time after which a failing program is reported, unless it cannot be started at all.
pub(crate) const PROGRAM_FAILS_AFTER: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(crate) enum State {
    /// All nodes are ready. The cluster survives the failure of a minority.
    Ready {
        leader: String,
    },
    Starting(String),
    /// The nodes run, but an operator must act: a command breaks the program, or a replay differs.
    Stuck(String),
    Failed(String),
}

/// Asks the nodes of a cluster until it is ready.
#[derive(Debug)]
pub(crate) struct Readiness {
    since: Instant,
    /// Since when a state machine has been in an abnormal state.
    failing_since: Option<Instant>,
    /// Last entry that each node must have applied before the cluster is ready, because an old
    /// command can break a program.
    wanted: Option<u64>,
    pub(crate) catch_up: CatchUp,
}

impl Readiness {
    pub(crate) fn new() -> Self {
        Self { since: Instant::now(), failing_since: None, wanted: None, catch_up: CatchUp::new() }
    }

    pub(crate) async fn look(&mut self, cluster: &Description) -> State {
        if let Some(failure) = failed_process(cluster) {
            return State::Failed(failure);
        }
        self.judge(cluster, &impatient_client(cluster).status_of_all().await)
    }

    fn judge(
        &mut self,
        cluster: &Description,
        statuses: &[(Endpoint, Result<NodeStatus, String>)],
    ) -> State {
        let answers = || statuses.iter().filter_map(|(_, status)| status.as_ref().ok());
        for status in answers() {
            self.catch_up.observe(status, self.wanted.unwrap_or_default());
        }
        if answers().all(|status| status.machine_state().is_normal()) {
            self.failing_since = None;
        } else {
            self.failing_since.get_or_insert_with(Instant::now);
        }
        // If the leader cannot hand over, no copy is healthy, and nobody will restore a follower.
        if let Some(leader) =
            answers().find(|it| it.is_leader() && it.machine_state() == MachineState::Differs)
            && self.has_failed_for(PROGRAM_FAILS_AFTER)
        {
            return State::Stuck(leader.state_machine.clone());
        }
        let (mut leader, mut applied_index, mut commit_index) = (String::new(), u64::MAX, 0);
        for node in &cluster.nodes {
            let endpoint = node.endpoint();
            let status = statuses.iter().find(|(asked, _)| *asked == endpoint);
            let Some((_, Ok(status))) = status else {
                return State::Starting(format!("{} does not answer", node.name));
            };
            if let Some(state) = self.program_failure(status, node) {
                return state;
            }
            if let Some(reason) = missing(status, cluster.nodes.len()) {
                return State::Starting(format!("{}: {reason}", node.name));
            }
            if status.is_leader() {
                leader.clone_from(&node.name);
                // A new leader does not know yet that the entries of its last run are committed.
                commit_index = commit_index.max(status.last_index);
            }
            applied_index = applied_index.min(status.applied_index);
            commit_index = commit_index.max(status.commit_index);
        }
        if leader.is_empty() {
            return State::Starting("there is no leader".to_owned());
        }
        if applied_index < *self.wanted.get_or_insert(commit_index) {
            return State::Starting("a state machine has not applied all commands".to_owned());
        }
        State::Ready { leader }
    }

    fn has_failed_for(&self, limit: Duration) -> bool {
        self.failing_since.is_some_and(|since| since.elapsed() > limit)
    }

    fn program_failure(&self, status: &NodeStatus, node: &NodeDescription) -> Option<State> {
        let (machine, state) = (&status.state_machine, status.machine_state());
        // Only if there is a leader, because `quarantine` needs one.
        if status.poison_index != 0 && status.leader.is_some() {
            return Some(State::Stuck(machine.clone()));
        }
        if Fault::BadSnapshot.is_in(machine) || Fault::WrongMachine.is_in(machine) {
            return Some(State::Failed(format!("{}: {machine}", node.name)));
        }
        if let Some(advice) = advice_for_executable(machine) {
            return Some(State::Failed(advice.to_owned()));
        }
        // The program does start. Its node is finding out which entry breaks it.
        if Fault::AtEntries.is_in(machine) || state == MachineState::Ended {
            return None;
        }
        if state == MachineState::Differs {
            // A follower is about to be restored, and a leader to hand over.
            return self.has_failed_for(START_LIMIT).then(|| State::Stuck(machine.clone()));
        }
        let fails = state == MachineState::CannotStart
            || state == MachineState::Exited && self.since.elapsed() > PROGRAM_FAILS_AFTER
            || !state.is_normal() && self.has_failed_for(PROGRAM_FAILS_AFTER);
        fails.then(|| {
            let output = node.last_output();
            let (name, output) = (&node.name, output.trim_end());
            State::Failed(format!("{name}: your program does not start:\n{machine}\n{output}"))
        })
    }
}

fn impatient_client(cluster: &Description) -> Client {
    Client::new(Options { timeout: ANSWER_LIMIT, discover: false, ..cluster.client_options() })
}

/// Waits for members that are only starting, or electing a leader. Also for a slow command: it may
/// turn out to hang.
pub(crate) async fn wait_for_starting(cluster: &Description) {
    let mut catch_up = CatchUp::new();
    loop {
        let statuses = impatient_client(cluster).status_of_all().await;
        let answers = statuses.into_iter().filter_map(|(_, status)| status.ok());
        let starting: Vec<_> = answers
            .filter(|status| status.machine_state().is_normal())
            .filter(|status| problem_of(status).is_some() || is_busy(status))
            .collect();
        if starting.is_empty() || catch_up.stalled() >= start_limit(&starting) {
            return;
        }
        for status in &starting {
            catch_up.observe(status, 0);
        }
        tokio::time::sleep(START_INTERVAL).await;
    }
}

fn start_limit(starting: &[NodeStatus]) -> Duration {
    let program_starts =
        starting.iter().any(|status| status.machine_state() == MachineState::Starting);
    if program_starts { PROGRAM_START_LIMIT } else { START_LIMIT }
}

/// A member that does not work.
pub(crate) struct Problem {
    /// Its number, if it is on this machine.
    pub(crate) node: Option<usize>,
    /// Whether it may be needed for a majority.
    pub(crate) votes: bool,
    pub(crate) reason: String,
}

/// Returns the members that do not work. `wanted`: last entry that each member must have applied.
pub(crate) async fn problems(cluster: &Description, wanted: u64) -> Vec<Problem> {
    let options = Options { timeout: ANSWER_LIMIT, ..cluster.client_options() };
    let members = Client::new(options).members().await.unwrap_or_default();
    let is_only = |endpoint: &Endpoint, seats: &[Seat]| {
        let address = endpoint.to_string();
        let mut entries = members.iter().filter(|member| member.raft_address == address).peekable();
        entries.peek().is_some() && entries.all(|member| seats.contains(&member.seat()))
    };
    // Gossip remembers nodes that were replaced.
    let is_gone = |endpoint: &Endpoint| is_only(endpoint, &[Seat::None]);
    let statuses = impatient_client(cluster).status_of_all().await.into_iter();
    let statuses = statuses.filter(|(endpoint, status)| status.is_ok() || !is_gone(endpoint));
    let problems = statuses.filter_map(|(endpoint, status)| {
        let node = cluster.number_at(&endpoint);
        let problem = match status {
            Ok(status) if status.applied_index < wanted => {
                problem_of(&status).unwrap_or_else(|| format!("it has not applied entry {wanted}"))
            }
            Ok(status) => problem_of(&status)?,
            Err(reason) => reason,
        };
        let name = node.map_or_else(|| endpoint.to_string(), |it| cluster.node(it).name.clone());
        let votes = !is_only(&endpoint, &[Seat::None, Seat::Learner]);
        Some(Problem { node, votes, reason: format!("{name}: {problem}") })
    });
    problems.collect()
}

/// Returns why a node is not ready: it cannot serve, or voters are missing.
fn missing(status: &NodeStatus, nodes: usize) -> Option<String> {
    let voters = expected_voters(nodes);
    let is_complete =
        status.voters.len() >= voters && status.outgoing.is_empty() && status.membership_committed;
    let incomplete = || format!("{} of {voters} nodes vote", status.voters.len().min(voters));
    problem_of(status).or_else(|| (!is_complete).then(incomplete))
}

/// Returns why a node cannot serve.
fn problem_of(status: &NodeStatus) -> Option<String> {
    if status.leader.is_none() {
        Some("no leader is known".to_owned())
    } else if !status.machine_state().runs() {
        Some(format!("the state machine does not run: {}", status.state_machine))
    } else {
        None
    }
}

fn is_busy(status: &NodeStatus) -> bool {
    status.machine_state() == MachineState::Busy
}

/// A cluster has an odd number of voters.
fn expected_voters(nodes: usize) -> usize {
    let voters = nodes.min(MOST_VOTERS);
    voters - (voters + 1) % 2
}

/// Returns why a process does not run, if the user must fix the cause.
fn failed_process(cluster: &Description) -> Option<String> {
    for node in &cluster.nodes {
        for process in &node.processes {
            // Address in use, directory locked, no space; a wrapper cannot run its program.
            let is_blocked =
                process.pid.is_none() && [3, 4, 14, 126, 127].contains(&process.last_exit_code);
            let has_returned =
                process.state == ProcessState::Waiting && process.has_exited_with_zero();
            if process.program == Program::StateMachine && has_returned {
                return Some(format!(
                    "{}: the state machine ended by itself, with code 0. --executable is for a Rust \
                     program that calls `state_machine::serve`. Write any other program after `--`",
                    node.name
                ));
            }
            if process.state == ProcessState::Failed || is_blocked {
                return Some(format!("{}: {}", node.name, node.end_of(process)));
            }
        }
    }
    None
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn long_command_does_not_make_a_node_broken() {
        let status = NodeStatus {
            leader: Some(protocol::client::LeaderHint { node: 1, address: "h:1".to_owned() }),
            state_machine: "busy with entry 7 for 4 s".to_owned(),
            ..NodeStatus::default()
        };
        assert_eq!(problem_of(&status), None);
    }

    /// `dev --nodes 7 --raft-flags=--target-voters=7` waited for exactly five voters.
    #[test]
    fn cluster_with_more_voters_than_the_default_is_ready() {
        let with = |voters| NodeStatus {
            leader: Some(protocol::client::LeaderHint { node: 1, address: "h:1".to_owned() }),
            state_machine: "attached".to_owned(),
            voters: vec![String::new(); voters],
            membership_committed: true,
            ..NodeStatus::default()
        };
        assert_eq!(
            [3, 5, 7].map(|voters| missing(&with(voters), 7).is_none()),
            [false, true, true]
        );
    }

    #[test]
    fn number_of_voters_is_odd() {
        let voters: Vec<_> = (1..=7).map(expected_voters).collect();
        assert_eq!(voters, [1, 1, 3, 3, 5, 5, 5]);
    }

    pub(crate) fn node(
        processes: Vec<crate::supervisor::control::ProcessDescription>,
    ) -> NodeDescription {
        NodeDescription {
            name: "node1".to_owned(),
            directory: "/no/such/node".into(),
            address: [127, 0, 0, 1].into(),
            port_base: 0,
            raft_port: None,
            key_file: "key".into(),
            program: Vec::new(),
            executable: None,
            working_directory: None,
            processes,
        }
    }

    fn with_machine(name: &str) -> NodeStatus {
        NodeStatus {
            leader: Some(protocol::client::LeaderHint { node: 1, address: "h:1".to_owned() }),
            state_machine: sentence(name).to_owned(),
            ..NodeStatus::default()
        }
    }

    #[test]
    fn recorded_states_decide_when_a_program_has_failed() {
        let long_ago = Instant::now().checked_sub(2 * PROGRAM_FAILS_AFTER).unwrap();
        let waits = [
            Readiness::new(),
            Readiness { since: long_ago, ..Readiness::new() },
            Readiness { since: long_ago, failing_since: Some(long_ago), ..Readiness::new() },
        ];
        let (at_once, after_the_start, if_it_lasts, never) = (Some(0), Some(1), Some(2), None);
        for (name, expected) in [
            ("failure/bad-snapshot", at_once),
            ("failure/cannot-start", at_once),
            ("failure/not-a-program", at_once),
            ("status/wrong-machine", at_once),
            ("failure/ended", after_the_start),
            ("failure/no-copy", if_it_lasts),
            ("failure/ended-at-entry", never),
            ("failure/ended-at-entries", never),
            ("status/ended", never),
            ("status/starting", never),
        ] {
            let (status, node) = (with_machine(name), node(Vec::new()));
            let fails = waits.iter().position(|it| it.program_failure(&status, &node).is_some());
            assert_eq!(fails, expected, "{name}");
        }
    }

    #[test]
    fn recorded_states_decide_whether_a_node_serves_and_how_long_it_may_start() {
        for (name, serves, limit) in [
            ("status/attached", true, START_LIMIT),
            ("status/busy", true, START_LIMIT),
            ("status/busy-with-snapshot", true, START_LIMIT),
            ("status/attaching", false, START_LIMIT),
            ("status/starting", false, PROGRAM_START_LIMIT),
        ] {
            let status = with_machine(name);
            assert_eq!(
                (problem_of(&status).is_none(), start_limit(&[status])),
                (serves, limit),
                "{name}"
            );
        }
    }

    /// `dev --detach` waited for the first node, then stopped all, and advised a command that needs them.
    #[test]
    fn leader_that_differs_is_reported_whichever_node_it_is() {
        let nodes = [0, 10].map(|port_base| NodeDescription { port_base, ..node(Vec::new()) });
        let differs = |role: &str| NodeStatus {
            role: role.to_owned(),
            state_machine: "stopped, so that no answer changes: entry 15 gives another result"
                .to_owned(),
            ..with_machine("status/attached")
        };
        let statuses = [(0, "follower"), (1, "leader")]
            .map(|(at, role)| (nodes[at].endpoint(), Ok(differs(role))));
        let cluster = Description {
            supervisor: 0,
            directory: "/no/such".into(),
            is_whole_cluster: true,
            stop_grace: Duration::ZERO,
            nodes: nodes.into(),
            waits_for: None,
        };
        let mut readiness = Readiness::new();
        assert!(matches!(readiness.judge(&cluster, &statuses), State::Starting(_)));
        readiness.failing_since = Instant::now().checked_sub(2 * PROGRAM_FAILS_AFTER);
        assert!(matches!(readiness.judge(&cluster, &statuses), State::Stuck(_)));
    }

    #[test]
    fn recorded_exit_of_a_state_machine_is_recognised() {
        let process = crate::supervisor::control::ProcessDescription {
            program: Program::StateMachine,
            pid: None,
            state: ProcessState::Waiting,
            last_exit: sentence("exit/stopped").to_owned(),
            last_exit_code: 0,
        };
        let cluster = Description {
            supervisor: 0,
            directory: "/no/such".into(),
            is_whole_cluster: true,
            stop_grace: Duration::ZERO,
            nodes: vec![node(vec![process])],
            waits_for: None,
        };
        assert!(failed_process(&cluster).unwrap().contains("ended by itself"));
    }
}
