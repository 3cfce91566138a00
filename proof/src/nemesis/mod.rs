//! Injects faults into real processes and containers, and checks the histories of their clients.
//!
//! | module | content |
//! |---|---|
//! | here | one run: load, faults, recovery, final reads, result |
//! | `fault` | kinds of faults, and their order for a seed |
//! | `site` | trait of a cluster that supports faults; what it records |
//! | `processes`, `node` | nodes as local processes |
//! | `places` | addresses and network namespaces of local nodes |
//! | `containers`, `engine` | nodes as containers of the compose file; queries to the engine |
//! | `exits` | whether a fault explains the exit of a process |
//! | `network` | packets dropped, lost and delayed in the network of a node |
//! | `failing`, `small_disk`, `clock` | failing syncs, a full disk, clock jumps |
//! | `workload` | clients and their histories |
//! | `etcd` | clients, leases and watchers that use etcd's API; checks what they saw |
//! | `effects` | receiver of the effects of a program; checks its timers and effects |
//! | `monitor` | polls the status of all nodes |
//! | `report` | settings and results of a run, and whether enough happened |
//! | `tools` | runs external programs |

mod clock;
mod containers;
mod effects;
mod engine;
mod etcd;
mod exits;
mod failing;
mod fault;
mod monitor;
mod network;
mod node;
mod places;
mod processes;
mod report;
mod site;
mod small_disk;
mod tools;
mod workload;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use clap::ValueEnum as _;
use protocol::wire::Endpoint;
use rand::rngs::ChaCha12Rng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::{Instant, sleep};

pub use containers::Containers;
pub use effects::perform;
pub use fault::Kind;
pub use node::NodeKind;
pub use places::{in_namespaces, obstacle_to_networks};
pub use processes::Processes;
pub use report::{Plan, Report};
pub use site::Site;

use crate::history::{History, Limit, check, check_appends};
use fault::{ClusterState, Fault, Schedule};
use monitor::Monitor;
use workload::{Ended, Workload};

/// Maximum time after a fault until the cluster is healthy again. Allows for a busy machine.
const RECOVERY_LIMIT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs faults on a cluster that is already up.
///
/// # Errors
/// If the run cannot start. Later problems are in the report, which is always returned with the
/// history.
pub async fn run<S: Site>(site: &mut S, plan: &Plan) -> anyhow::Result<(Report, History)> {
    let mut report = Report::new(plan);
    let monitor = Monitor::start(site.endpoints());
    let schedule = choose_faults(site, plan, &mut report)?;
    wait_until_healthy(site, &monitor).await.context("the cluster did not start")?;
    let workload = Clients::start(plan, &site.endpoints()).await?;
    monitor.begin_counting();
    let nemesis = Nemesis {
        site: &mut *site,
        plan,
        monitor: &monitor,
        workload: &workload,
        report: &mut report,
    };
    if let Err(why) = nemesis.run_faults(schedule).await {
        report.error(format!("{why:#}"));
    }
    let ended = workload.finish().await;
    report.add_counts(ended.counts);
    ended.errors.into_iter().for_each(|what| report.error(what));
    if let Some(receiver) = &plan.receiver {
        match effects::check(receiver, &workload::client(&site.endpoints(), 0)).await {
            Ok(counts) => report.add_counts(counts),
            Err(why) => report.error(format!("timers and effects: {why:#}")),
        }
    }
    if let Some(leaders) = monitor.second_leader() {
        report.error(leaders);
    }
    report.add_results(monitor.counts(), site.results().await);
    let verdict = check(&ended.history, Limit::default());
    report.add_verdict(&ended.history, &verdict, check_appends(&ended.history, &ended.finals));
    Ok((report, ended.history))
}

/// The clients of a run, by the API that they use.
enum Clients {
    Native(Box<Workload>),
    Etcd(Box<etcd::Workload>),
}

impl Clients {
    async fn start(plan: &Plan, endpoints: &[Endpoint]) -> anyhow::Result<Self> {
        Ok(match &plan.etcd {
            None => Self::Native(Workload::start(plan, endpoints).into()),
            Some(ports) => Self::Etcd(etcd::Workload::start(plan, ports, endpoints).await?.into()),
        })
    }

    fn answered(&self) -> u64 {
        match self {
            Self::Native(workload) => workload.answered(),
            Self::Etcd(workload) => workload.answered(),
        }
    }

    async fn finish(self) -> Ended {
        match self {
            Self::Native(workload) => workload.finish().await,
            Self::Etcd(workload) => workload.finish().await,
        }
    }
}

/// State of a run.
struct Nemesis<'a, S> {
    site: &'a mut S,
    plan: &'a Plan,
    monitor: &'a Arc<Monitor>,
    workload: &'a Clients,
    report: &'a mut Report,
}

impl<S: Site> Nemesis<'_, S> {
    /// Injects one fault after another.
    async fn run_faults(mut self, mut schedule: Schedule) -> anyhow::Result<()> {
        let began = Instant::now();
        let mut rng = ChaCha12Rng::seed_from_u64(self.plan.seed);
        while !self.is_over(began.elapsed()).await {
            let leader = self.monitor.leader().and_then(|endpoint| self.site.node_at(&endpoint));
            let (nodes, is_compacted) = (self.site.nodes(), self.monitor.is_compacted());
            let fault = schedule.next(&mut rng, ClusterState { nodes, leader, is_compacted });
            let fault = self.site.retarget(fault);
            self.report.log_event(began.elapsed(), &fault.to_string());
            self.inject(&fault, &mut rng).await?;
            let healed = Instant::now();
            wait_until_healthy(self.site, self.monitor)
                .await
                .with_context(|| format!("after {fault}"))?;
            self.report.note_recovery(healed.elapsed());
            let has_effect = self.site.finish_fault().await?;
            self.report.count(&fault, has_effect);
            sleep(Duration::from_millis(rng.random_range(200..1000))).await;
        }
        Ok(())
    }

    /// If the run has shown too little, for example on a slow machine, it may take twice as long.
    async fn is_over(&mut self, elapsed: Duration) -> bool {
        if elapsed < self.plan.length {
            return false;
        }
        let (mut counts, errors) = self.site.results().await;
        counts.extend(self.monitor.counts());
        let is_enough = self.report.is_enough(self.workload.answered(), &counts);
        is_enough || !errors.is_empty() || elapsed >= self.plan.length * 2
    }

    /// Injects a fault, heals it, and restarts processes that ended as a result.
    async fn inject(&mut self, fault: &Fault, rng: &mut ChaCha12Rng) -> anyhow::Result<()> {
        self.site.begin(fault).await.with_context(|| format!("during {fault}"))?;
        sleep(Duration::from_millis(rng.random_range(1500..4000))).await;
        self.site.heal().await.with_context(|| format!("cannot end: {fault}"))
    }
}

fn choose_faults<S: Site>(site: &S, plan: &Plan, report: &mut Report) -> anyhow::Result<Schedule> {
    let wanted =
        if plan.kinds.is_empty() { Kind::value_variants().to_vec() } else { plan.kinds.clone() };
    let mut possible = Vec::new();
    for kind in wanted {
        match site.obstacle(kind) {
            None => possible.push(kind),
            Some(why) => report.skipped(kind, &why),
        }
    }
    anyhow::ensure!(!possible.is_empty(), "none of the selected faults is possible here");
    report.set_possible(&possible);
    Ok(Schedule::new(possible))
}

/// Waits until the cluster is healthy.
async fn wait_until_healthy<S: Site>(site: &mut S, monitor: &Arc<Monitor>) -> anyhow::Result<()> {
    let deadline = Instant::now() + RECOVERY_LIMIT;
    let since = monitor.round();
    loop {
        site.restart_ended().await?;
        // After two more rounds, all statuses are newer than the healing.
        if monitor.round() >= since + 2 && monitor.missing(site.nodes()).is_none() {
            return Ok(());
        }
        if Instant::now() > deadline {
            let missing = monitor.missing(site.nodes()).unwrap_or_default();
            anyhow::bail!("not healthy after {} s: {missing}", RECOVERY_LIMIT.as_secs());
        }
        sleep(POLL_INTERVAL).await;
    }
}
