//! Monitors the status of all nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use protocol::client::{NodeStatus, connect};
use protocol::wire::Endpoint;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::report::Counts;

const PERIOD: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_millis(400);
/// Target number of voters.
const MOST_VOTERS: usize = 5;

/// Polls all nodes until it is stopped.
pub(super) struct Monitor {
    seen: Arc<Mutex<Statuses>>,
    polling: JoinHandle<()>,
}

#[derive(Default)]
struct Statuses {
    rounds: u64,
    /// Latest status, by the address that answered.
    latest: BTreeMap<Endpoint, NodeStatus>,
    leader_of_term: BTreeMap<u64, String>,
    /// Error message if two nodes led in the same term.
    second_leader: Option<String>,
    /// Configuration according to the leader of the highest term.
    configuration: (BTreeSet<String>, BTreeSet<String>),
    configurations: u64,
    /// Number of terms with a leader at the start of the count.
    leaders_before: usize,
}

impl Monitor {
    pub(super) fn start(endpoints: Vec<Endpoint>) -> Arc<Self> {
        let seen = Arc::<Mutex<Statuses>>::default();
        let polling = tokio::spawn(poll(endpoints, Arc::clone(&seen)));
        Arc::new(Self { seen, polling })
    }

    /// Returns the number of completed polls of all nodes.
    pub(super) fn round(&self) -> u64 {
        self.seen().rounds
    }

    /// Returns an error message if two nodes led in the same term.
    pub(super) fn second_leader(&self) -> Option<String> {
        self.seen().second_leader.clone()
    }

    /// Returns the address of the leader with the highest term, if it answers.
    pub(super) fn leader(&self) -> Option<Endpoint> {
        self.seen().leader().map(|(endpoint, _)| endpoint.clone())
    }

    /// Returns why a cluster of this size is not healthy.
    pub(super) fn missing(&self, nodes: usize) -> Option<String> {
        let seen = self.seen();
        let statuses: Vec<_> = seen.latest.values().collect();
        if statuses.len() != nodes {
            return Some(format!("{} of {nodes} nodes answer", statuses.len()));
        }
        for status in &statuses {
            if status.leader.is_none() {
                return Some(format!("{} does not know a leader", status.name));
            }
            if status.state_machine != "attached" || !status.finds_peers() {
                let (machine, member) = (&status.state_machine, &status.member);
                return Some(format!("{}: machine {machine}, member {member}", status.name));
            }
        }
        let Some((_, leader)) = seen.leader() else { return Some("there is no leader".to_owned()) };
        let most = nodes.min(MOST_VOTERS);
        let wanted = most - (most + 1) % 2;
        let is_there = |id: &String| statuses.iter().any(|status| status.id == *id);
        let voters = leader.voters.iter().filter(|id| is_there(id)).count();
        if voters != wanted || leader.voters.len() != wanted {
            return Some(format!("{voters} of {} voters answer", leader.voters.len()));
        }
        if !leader.outgoing.is_empty() || !leader.membership_committed {
            return Some("the configuration is changing".to_owned());
        }
        let behind =
            statuses.iter().find(|status| status.applied_index + 2000 < leader.commit_index);
        behind.map(|status| format!("{} is far behind", status.name))
    }

    /// Whether the leader has deleted the beginning of its log.
    pub(super) fn is_compacted(&self) -> bool {
        self.seen().leader().is_some_and(|(_, status)| status.first_index > 1)
    }

    /// Starts the count. Changes during the formation of the cluster do not count.
    pub(super) fn begin_counting(&self) {
        self.seen().begin_counting();
    }

    /// Returns the counts since [`begin_counting`](Self::begin_counting).
    pub(super) fn counts(&self) -> Counts {
        self.seen().counts()
    }

    fn seen(&self) -> MutexGuard<'_, Statuses> {
        self.seen.lock().expect("no thread panics with the lock")
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.polling.abort();
    }
}

impl Statuses {
    fn leader(&self) -> Option<(&Endpoint, &NodeStatus)> {
        let leaders = self.latest.iter().filter(|(_, status)| status.role == "leader");
        leaders.max_by_key(|(_, status)| status.term)
    }

    fn begin_counting(&mut self) {
        (self.leaders_before, self.configurations) = (self.leader_of_term.len(), 0);
    }

    fn counts(&self) -> Counts {
        let leaders = self.leader_of_term.len() - self.leaders_before;
        Counts::from([
            ("leader changes".to_owned(), leaders as u64),
            ("configuration changes".to_owned(), self.configurations),
        ])
    }

    fn update(&mut self, latest: BTreeMap<Endpoint, NodeStatus>) {
        self.rounds += 1;
        self.latest = latest;
        for status in self.latest.values().filter(|status| status.role == "leader") {
            let known = self.leader_of_term.entry(status.term).or_insert_with(|| status.id.clone());
            if *known != status.id {
                self.second_leader =
                    Some(format!("{known} and {} in term {}", status.id, status.term));
            }
        }
        let Some((_, leader)) = self.leader() else { return };
        let set = |ids: &[String]| ids.iter().cloned().collect::<BTreeSet<_>>();
        let configuration = (set(&leader.voters), set(&leader.learners));
        if configuration != self.configuration {
            self.configuration = configuration;
            self.configurations += 1;
        }
    }
}

async fn poll(endpoints: Vec<Endpoint>, seen: Arc<Mutex<Statuses>>) {
    loop {
        let mut asked = JoinSet::new();
        for endpoint in endpoints.clone() {
            asked.spawn(async move {
                let status = ask(&endpoint).await?;
                Some((endpoint, status))
            });
        }
        let latest = asked.join_all().await.into_iter().flatten().collect();
        seen.lock().expect("no thread panics with the lock").update(latest);
        sleep(PERIOD).await;
    }
}

async fn ask(endpoint: &Endpoint) -> Option<NodeStatus> {
    let client = connect(endpoint, None, 0, TIMEOUT).await.ok()?.client;
    timeout(TIMEOUT, client.status(tarpc::context::current())).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader(id: &str, term: u64, voters: &[&str]) -> BTreeMap<Endpoint, NodeStatus> {
        let status = NodeStatus {
            id: id.to_owned(),
            role: "leader".to_owned(),
            term,
            voters: voters.iter().map(|&voter| voter.to_owned()).collect(),
            ..NodeStatus::default()
        };
        [(Endpoint::Tcp(format!("{id}:6004")), status)].into()
    }

    fn counted(seen: &Statuses) -> [u64; 2] {
        let counts = seen.counts();
        ["leader changes", "configuration changes"].map(|what| counts[what])
    }

    #[test]
    fn changes_during_cluster_formation_are_not_counted() {
        let mut seen = Statuses::default();
        seen.update(leader("a", 1, &["a"]));
        seen.update(leader("b", 2, &["a", "b", "c"]));
        seen.begin_counting();
        assert_eq!(counted(&seen), [0, 0]);
        seen.update(leader("b", 2, &["a", "b", "c"]));
        assert_eq!(counted(&seen), [0, 0]);
        seen.update(leader("c", 4, &["a", "b", "c"]));
        assert_eq!(counted(&seen), [1, 0]);
        seen.update(leader("c", 4, &["b", "c", "d"]));
        assert_eq!(counted(&seen), [1, 1]);
    }
}
