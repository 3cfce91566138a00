//! Interface between a run and the cluster under test, and what all clusters record.

use protocol::settings::Program;
use protocol::wire::Endpoint;

use super::exits::{self, KILLED, UnexpectedExit, WRITE_FAILED};
use super::fault::{Fault, Kind, Need, Obstacles};
use super::network::Network;
use super::report::Counts;

/// A cluster that supports faults. The creator stops the cluster. If a site is dropped during a
/// fault, the fault can last until then.
pub trait Site: Send {
    /// Returns the number of nodes.
    fn nodes(&self) -> usize;
    /// Returns addresses for clients. Some of them may be unused.
    fn endpoints(&self) -> Vec<Endpoint>;
    /// Returns the node at this address, if it answers.
    fn node_at(&self, endpoint: &Endpoint) -> Option<usize>;
    /// Returns why a kind of fault is not possible here.
    fn obstacle(&self, kind: Kind) -> Option<String>;
    /// Chooses another node if this one does not support the fault.
    fn retarget(&self, fault: Fault) -> Fault {
        fault
    }
    /// Injects the fault. Before this call, no process may have ended by itself.
    fn begin(&mut self, fault: &Fault) -> impl Future<Output = anyhow::Result<()>> + Send;
    /// Ends all faults and starts the missing processes.
    fn heal(&mut self) -> impl Future<Output = anyhow::Result<()>> + Send;
    /// Starts processes that have ended since.
    fn restart_ended(&mut self) -> impl Future<Output = anyhow::Result<()>> + Send;
    /// Returns whether the last fault had a visible effect. Call this after the cluster has
    /// recovered.
    fn finish_fault(&mut self) -> impl Future<Output = anyhow::Result<bool>> + Send;
    /// Returns the counts of faults and exits so far, and a list of errors.
    fn results(&mut self) -> impl Future<Output = (Counts, Vec<String>)> + Send;
}

/// What a cluster records during a run.
#[derive(Default)]
pub(super) struct Record {
    /// Requirements of faults that are not met here.
    pub(super) obstacles: Obstacles,
    /// Current fault, until the cluster has recovered.
    pub(super) fault: Option<Fault>,
    /// Whether the current fault had a visible effect.
    pub(super) has_effect: bool,
    pub(super) counts: Counts,
    /// Errors.
    pub(super) errors: Vec<String>,
    /// Index of the node on the small disk.
    pub(super) small: Option<usize>,
    /// Node whose `raft` has said that it ends before its last sync.
    cut_short: Option<usize>,
}

impl Record {
    /// Records why some faults are not possible here.
    pub(super) fn exclude(&mut self, need: Need, reason: &str) {
        self.obstacles.insert(need, reason.to_owned());
    }

    pub(super) fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }

    /// Counts and checks a line in the log of a node.
    pub(super) fn check_line(&mut self, node: usize, line: &str) {
        if line.contains("received a snapshot") {
            self.count("snapshot installs");
        } else if line.contains("took a snapshot") {
            self.count("snapshots taken");
        } else if exits::is_bad(line) {
            self.errors.push(format!("node {node}: {line}"));
        } else if exits::was_cut_short(line) {
            self.cut_short = Some(node);
        } else if let Some((program, code)) = exits::end_in(line) {
            self.check_exit(node, program, code);
        }
    }

    /// Checks an exit that was no normal stop.
    pub(super) fn check_exit(&mut self, node: usize, program: Program, code: Option<i32>) {
        let fault = self.fault.as_ref();
        let end = UnexpectedExit { node, program, code, on_small_disk: self.small == Some(node) };
        let how = code.map_or("a signal".to_owned(), |code| format!("exit code {code}"));
        let is_failed_raft = (program, code) == (Program::Raft, Some(WRITE_FAILED));
        if is_failed_raft && self.cut_short.take() == Some(node) {
            self.count("raft stopped before its last sync had ended");
        } else if exits::is_expected(end, fault) {
            self.count(&format!("{program} ended because of the fault: {how}"));
            self.has_effect |= code == Some(WRITE_FAILED);
        } else if code != Some(KILLED) || !fault.is_some_and(|fault| fault.kills(program)) {
            self.errors.push(format!("{program} of node {node} ended: {how}"));
        }
    }

    /// Removes the network faults and counts the affected packets. Needs the networks of all nodes.
    pub(super) async fn heal_networks(&mut self, networks: &[Network]) -> anyhow::Result<()> {
        let Some(fault) = &self.fault else { return Ok(()) };
        let need = fault.kind.need();
        let (slowed, cut) =
            (need == Some(Need::Delay), [Some(Need::Cut), Some(Need::Loss)].contains(&need));
        if !slowed && !cut {
            return Ok(());
        }
        let mut packets = 0;
        for (node, network) in networks.iter().enumerate() {
            packets += network.heal(slowed && node == fault.node, cut).await?;
        }
        self.has_effect = packets > 0;
        let what = if cut { "dropped packets" } else { "packets delayed by a slow link" };
        *self.counts.entry(what.to_owned()).or_default() += packets;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn errors(lines: &[&str]) -> usize {
        let mut record = Record::default();
        for line in lines {
            record.check_line(0, &format!("WARN outrigger::supervisor: {line}"));
        }
        record.errors.len()
    }

    #[test]
    fn late_last_sync_during_shutdown_is_allowed() {
        let slow = "the log failed: the process did not stop in time after a signal";
        assert_eq!(errors(&[slow, "a: raft: exit code 13"]), 0);
        assert_eq!(errors(&["no space left on device", "a: raft: exit code 13"]), 1);
        assert_eq!(errors(&[slow, "a: raft: exit code 1"]), 1);
        assert_eq!(errors(&[slow, "a: state-machine: exit code 13"]), 1);
    }

    #[test]
    fn process_that_ignored_sigterm_is_an_error() {
        assert_eq!(errors(&["raft did not stop in time: killed"]), 1);
        assert_eq!(errors(&["thread 'main' panicked at raft/src/main.rs:1:1:"]), 1);
        assert_eq!(errors(&["a: raft stopped"]), 0);
    }
}
