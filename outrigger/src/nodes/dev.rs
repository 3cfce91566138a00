//! `outrigger dev`: a cluster on this machine.
//!
//! ```text
//!   outrigger dev ── starts ──▶ outrigger supervise DIR ──▶ member, state-machine, raft of each node
//!        └── sends it requests through `control`, like every other command
//! ```
//!
//! The supervisor is a separate process. So the cluster continues after `outrigger dev --detach`
//! has returned.

mod output;
mod site;
mod versions;

use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use protocol::compat::MachineState;
use protocol::compat::log_message;
use protocol::settings::{Program, SUPERVISOR_VARIABLE};
use protocol::tables::SIZE_QUERY;
use raft::process::AUTHOR;
use raft::settings::default_etcd_port;
use raft_client::Client;
use tokio::time::sleep;

use self::output::Output;
pub(crate) use self::site::KeepSite;
use self::site::Site;
use self::versions::{FirstSwitch, upgrade_when_saved};
use crate::backups::loading::Load;
use crate::nodes::cluster::{Cluster, LOG_FILE};
use crate::nodes::dev_arguments::Dev;
use crate::os::error::{CommandError, keeps_running};
use crate::os::logs::{self, Follower};
use crate::os::output::{as_warnings, print};
use crate::os::ports::{self, HTTP_OFFSET, RAFT_OFFSET};
use crate::os::shell::{invoked_as, with_paths};
use crate::os::signals::StopSignals;
use crate::os::sweeper;
use crate::os::waiting::{pause, runtime};
use crate::supervisor::cluster_readiness::{Readiness, State};
use crate::supervisor::control::{self, ControlError, Request, RunningSupervisor};
use crate::supervisor::{check_load, children, commands, create_directory, this_executable};
use crate::upgrade::new_release::warning_of_edition;

/// Time between two looks at a cluster that starts.
const START_INTERVAL: Duration = Duration::from_millis(10);
/// Time between two looks at the logs.
const LOG_INTERVAL: Duration = Duration::from_millis(100);

/// Exit code after Ctrl-C, as in a shell.
const INTERRUPTED: u8 = 130;
/// Variables of `outrigger node` that can be set in the shell. The nodes of `outrigger dev` must
/// not get them.
const NODE_VARIABLES: [&str; 17] = [
    "OUTRIGGER_ADVERTISE",
    "OUTRIGGER_BIND",
    "OUTRIGGER_BOOTSTRAP",
    "OUTRIGGER_ETCD_PORT",
    "OUTRIGGER_ETCD_URL",
    "OUTRIGGER_GOSSIP_PORT",
    "OUTRIGGER_HTTP_PORT",
    "OUTRIGGER_ID",
    "OUTRIGGER_INTRODUCER_PORT",
    "OUTRIGGER_JOIN_TOKEN",
    "OUTRIGGER_LOAD",
    "OUTRIGGER_MEMBER",
    "OUTRIGGER_MEMBER_RPC_PORT",
    "OUTRIGGER_PEERS",
    "OUTRIGGER_RAFT_PORT",
    "OUTRIGGER_SEED",
    "OUTRIGGER_STATE_MACHINE",
];

impl Dev {
    fn unpack_load(&self, cluster: &mut Cluster) -> Result<()> {
        if self.load.is_none() {
            return Ok(());
        }
        // Otherwise a used port would waste the download, and leave a decrypted copy behind.
        check_ports(cluster)?;

        if let Some(source) = &mut cluster.load {
            let load = Load::new(source, self.until.as_deref(), Some(&self.programs))?;
            *source = load.fetch(&cluster.directory)?;
        }
        Ok(())
    }
}

pub(crate) fn run(mut dev: Dev) -> Result<ExitCode> {
    let site = dev.web.map(Site::open).transpose()?;
    if let Some(site) = site.as_ref().filter(|_| dev.programs.title().is_none()) {
        dev.programs.program.clone_from(&site.program);
    }

    // Before any directory is created, or any setting is replaced.
    dev.programs.check()?;
    check_load(dev.load.as_deref())?;

    let mut cluster = Cluster::open(&dev)?;
    let temporary = cluster.is_temporary.then(|| cluster.directory.clone());
    // Outside of the runtime, because a bucket has its own.
    let unpacked = dev.unpack_load(&mut cluster);

    runtime()?.block_on(async {
        let mut stops = StopSignals::listen()?;
        let started = unpacked.and_then(|()| Foreground::start(cluster, dev.detach));
        let mut foreground = started.inspect_err(|_| {
            // Nothing uses the directory yet.
            drop(temporary.as_ref().map(fs::remove_dir_all));
        })?;
        // From here on, the supervisor removes the directory, and it may run longer than this process.
        if let Some(directory) = &temporary {
            sweeper::keep(directory);
        }
        ensure!(
            foreground.is_owner || site.is_none(),
            "the cluster is running already, and --web starts its own. Stop it first"
        );
        let outcome = tokio::select! {
            outcome = foreground.work(Duration::from_secs(dev.wait_s), site) => outcome,
            () = stops.recv() => Err(CommandError::Interrupted.into()),
        };
        let Err(error) = outcome else { return Ok(ExitCode::SUCCESS) };
        let kind = error.downcast_ref::<CommandError>();
        // Another command may have started the cluster.
        if foreground.is_owner && !matches!(kind, Some(CommandError::KeepsRunning(_))) {
            print("Stopping all nodes…\n");
            commands::stop_all(&mut foreground.found)?;
            if dev.detach && matches!(kind, Some(CommandError::Interrupted)) {
                return Ok(ExitCode::from(INTERRUPTED));
            }
        }
        Err(error)
    })
}

/// The process in the terminal of the user.
struct Foreground {
    cluster: Cluster,
    found: RunningSupervisor,
    /// Whether this process started the supervisor.
    is_owner: bool,
    /// Returns when the cluster is ready.
    detach: bool,
    output: Output,
}

impl Foreground {
    /// Starts the supervisor. If it already runs, starts stopped nodes and adds missing nodes.
    fn start(mut cluster: Cluster, detach: bool) -> Result<Self> {
        let output = Output::new(&cluster.directory, usize::from(cluster.nodes));
        match control::find(Some(&cluster.directory)) {
            Ok(mut found) => {
                let running = found.description.nodes.first();
                let running = running.map(|node| with_paths(&node.program));
                let wanted = with_paths(&cluster.programs.program);
                ensure!(
                    running.is_none_or(|running| running == wanted),
                    "the cluster is running with another program. To replace it: {} upgrade -- PROGRAM",
                    invoked_as()
                );
                let started = Cluster::read(&cluster.directory)?;
                if cluster.programs.etcd && !started.programs.etcd {
                    bail!("the cluster is running without --etcd. Stop it first");
                }
                if cluster.programs.flags() != started.programs.flags() {
                    print(
                        "warning: the cluster is running with other flags, and keeps them. Stop it first\n",
                    );
                }
                cluster.is_temporary = started.is_temporary;
                start_missing(&mut found, usize::from(cluster.nodes))?;
                return Ok(Self { cluster, found, is_owner: false, detach: true, output });
            }
            Err(error @ (ControlError::Connection(_) | ControlError::Several(_))) => bail!(error),
            Err(_none) => {}
        }
        check_ports(&cluster)?;
        create_directory(&cluster.directory)
            .map_err(|error| anyhow!("cannot create {}: {error}", cluster.directory.display()))?;
        cluster.write()?;
        let mut supervisor = launch(&cluster, detach)?;
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            if let Ok(found) = control::find(Some(&cluster.directory)) {
                return Ok(Self { cluster, found, is_owner: true, detach, output });
            }
            if supervisor.try_wait()?.is_some() || Instant::now() > deadline {
                // The nodes end with the supervisor.
                supervisor.kill()?;
                supervisor.wait()?;
                let log = logs::tail(&cluster.directory.join(LOG_FILE), 3);
                bail!("cannot start the supervisor: {log}");
            }
            pause(Duration::from_millis(1));
        }
    }

    async fn work(&mut self, limit: Duration, site: Option<Site>) -> Result<()> {
        let ready = self.wait_until_ready(limit).await;
        // Before the greeting, because the user's first call can follow it at once.
        let has_tables = self.has_tables();
        let start = if self.detach { String::new() } else { self.output.of_start(has_tables) };
        match ready {
            Ok(leader) => print(&(self.greeting(&leader) + &self.warnings().await)),
            Err(error) => match error.downcast_ref() {
                Some(CommandError::KeepsRunning(text)) if !self.detach => {
                    print(&format!("{text}\n"));
                }
                _ => return Err(error),
            },
        }

        let (directory, endpoints) = (&self.cluster.directory, self.http_endpoints());
        if self.detach {
            let Some(site) = site else { return Ok(()) };
            return site.serve_detached(directory, &endpoints, limit).await;
        }
        print(&start);
        site.map(|site| site.serve(directory, &endpoints)).transpose()?;
        let found = self.found.clone();
        tokio::select! {
            outcome = self.show_logs() => outcome,
            never = upgrade_when_saved(found) => match never {},
        }
    }

    /// Returns the name of the leader.
    async fn wait_until_ready(&mut self, limit: Duration) -> Result<String> {
        let (mut readiness, started) = (Readiness::new(), Instant::now());
        let (mut switch, mut has_migrated) = (FirstSwitch::default(), false);
        loop {
            self.found.ask(&Request::Describe)?;
            let state = readiness.look(&self.found.description).await;
            let reason = match switch.look(&self.found.description, state).await? {
                // The migrations can fail only now, so the nodes need another look after them.
                State::Ready { .. } if !has_migrated => {
                    self.wait_for_migrations().await;
                    has_migrated = true;
                    continue;
                }
                State::Ready { leader } => {
                    match switch.unused_files {
                        // The tests of a script would pass against other code than the files have.
                        Some(why) if self.detach => return Err(keeps_running(why)),
                        Some(why) => print(&format!("warning: {why}\n")),
                        None => {}
                    }
                    return Ok(leader);
                }
                State::Starting(reason) => reason,
                State::Stuck(machine) => {
                    let text = if MachineState::of(&machine) == MachineState::Differs {
                        "the nodes are running, but your program gives old commands other results"
                    } else {
                        "the nodes are running, but a command breaks your program"
                    };
                    return Err(keeps_running(format!("{text}:\n{machine}")));
                }
                State::Failed(reason) => bail!(reason),
            };
            if readiness.catch_up.stalled() > limit {
                // A switch that cannot go on looks like one that is slow, and the operator's step needs a cluster that runs.
                if let Some(step) = switch.needs_operator {
                    return Err(keeps_running(format!(
                        "the nodes are running, but not ready:\n{step}"
                    )));
                }
                for node in &self.found.description.nodes {
                    readiness.catch_up.complete(&node.name, || node.last_failure());
                }
                let reason = readiness.catch_up.explain(&reason);
                bail!("not ready after {} s: {reason}", started.elapsed().as_secs());
            }
            // A long start needs the CPU more than frequent looks.
            sleep((started.elapsed() / 100).clamp(START_INTERVAL, 5 * START_INTERVAL)).await;
        }
    }

    /// The first entry of a new cluster runs them. A query waits for that entry, but a snapshot does not.
    async fn wait_for_migrations(&self) {
        if self.has_tables() {
            let client = Client::new(self.found.description.client_options());
            drop(client.query(SIZE_QUERY.into()).await);
        }
    }

    fn http_endpoints(&self) -> String {
        let Cluster { nodes, port_base, .. } = &self.cluster;
        let port = |node| Cluster::port_base_of(*port_base, node) + HTTP_OFFSET;
        let endpoints: Vec<_> =
            (1..=*nodes).map(|node| format!("127.0.0.1:{}", port(node))).collect();
        endpoints.join(",")
    }

    fn has_tables(&self) -> bool {
        state_machine::bytes_of_tables(&self.cluster.directory.join("node1")).is_some()
    }

    /// Returns what a program with tables has to tell its author. All nodes would say the same.
    async fn warnings(&self) -> String {
        if !self.has_tables() {
            return String::new();
        }
        let client = Client::new(self.found.description.client_options());
        let answer = client.query(state_machine::WARNINGS_QUERY.into()).await;
        let of_program = answer.map_or_default(|it| as_warnings(&it.result));
        of_program + &warning_of_edition(&self.found.description).await.unwrap_or_default()
    }

    fn greeting(&self, leader: &str) -> String {
        let Cluster { nodes, port_base, directory, is_temporary, .. } = &self.cluster;
        let http = format!("http://127.0.0.1:{}", port_base + HTTP_OFFSET);
        let outrigger = invoked_as();
        let (machine, examples) = match self.cluster.programs.title() {
            Some(program) if self.has_tables() => (
                format!("each with its own {program}"),
                format!("curl -d '{{…}}' {http}/v1/call/COMMAND\n  curl {http}/v1/openapi.json"),
            ),
            Some(program) => (
                format!("each with its own {program}"),
                format!("curl -d COMMAND {http}/v1/submit\n  curl -d QUERY {http}/v1/query"),
            ),
            None => (
                "with a key-value store".to_owned(),
                format!("{outrigger} put color blue\n  curl {http}/v1/kv/color"),
            ),
        };
        let ports = (2..=*nodes).map(|node| Cluster::port_base_of(*port_base, node) + HTTP_OFFSET);
        let ports: Vec<_> = ports.map(|port| port.to_string()).collect();
        let others = match ports.as_slice() {
            [] => String::new(),
            ports => format!("  # or port {}", ports.join(", ")),
        };
        let etcd = etcd_ports(&self.cluster).map(|port| format!("127.0.0.1:{port}"));
        let etcd = match etcd.collect::<Vec<_>>().join(",") {
            endpoints if endpoints.is_empty() => endpoints,
            endpoints => format!("\n  etcdctl --endpoints {endpoints} get color"),
        };
        let data = if *is_temporary {
            "Data is temporary (--data DIR keeps it).".to_owned()
        } else {
            format!("Data is in {}.", directory.display())
        };
        let end = if self.detach {
            format!("{outrigger} stop")
        } else {
            "Ctrl-C               # stops all nodes".to_owned()
        };
        let held = if self.cluster.load.is_some() && self.cluster.programs.title().is_some() {
            format!(
                "A loaded cluster holds its effects, such as mails, until: {outrigger} effects resume\n"
            )
        } else {
            String::new()
        };
        let survivors = if *nodes >= 3 { "; the others answer" } else { "" };
        let nodes = if *nodes == 1 { "1 node".to_owned() } else { format!("{nodes} nodes") };
        format!(
            "{nodes}, {machine}. Leader: {leader}. {data}\n  {examples}{others}{etcd}\n  {outrigger} status \
             --all\n  {outrigger} kill leader  # kill -9{survivors}\n  {end}\n{held}"
        )
    }

    /// Shows the standard error of the programs, and the events of the processes, until the
    /// supervisor ends.
    async fn show_logs(&mut self) -> Result<()> {
        let mut supervisor = Follower::at_end(self.cluster.directory.join(LOG_FILE));
        let mut rafts: Vec<(String, Follower)> = Vec::new();
        while self.found.ask(&Request::Describe).is_ok() {
            for node in self.found.description.nodes.iter().skip(rafts.len()) {
                rafts.push((node.name.clone(), Follower::at_end(node.log_file(Program::Raft))));
            }
            self.output.follow(&self.cluster.directory, rafts.len());
            for line in supervisor.new_lines() {
                if let Some(message) = log_message(&line, "outrigger::supervisor") {
                    print(&format!("{message}\n"));
                }
            }
            let has_tables = self.has_tables();
            print(&self.output.news(has_tables));
            for (node, raft) in &mut rafts {
                for text in raft.new_lines().iter().filter_map(|line| log_message(line, AUTHOR)) {
                    print(&format!("{node}: {text}\n"));
                }
            }
            // As process 1 of a container, this process gets its orphans.
            children::reap();
            sleep(LOG_INTERVAL).await;
        }
        print("The cluster was stopped.\n");
        Ok(())
    }
}

/// Starts stopped nodes. Adds nodes until there are `nodes`.
fn start_missing(found: &mut RunningSupervisor, nodes: usize) -> Result<()> {
    for node in 1..=found.description.nodes.len() {
        found.ask(&Request::Start { node, program: None })?;
    }
    while found.description.nodes.len() < nodes {
        found.ask(&Request::Add)?;
    }
    Ok(())
}

/// Returns the etcd ports of the nodes, unless a flag of `raft` chooses them.
fn etcd_ports(cluster: &Cluster) -> impl Iterator<Item = u16> {
    let has_defaults =
        cluster.programs.etcd && !cluster.programs.raft_flags.contains("--etcd-port");
    let bases = (1..=cluster.nodes).map(|node| Cluster::port_base_of(cluster.port_base, node));
    bases.filter(move |_| has_defaults).filter_map(default_etcd_port)
}

fn check_ports(cluster: &Cluster) -> Result<()> {
    let find_used = |base: u16| {
        (1..=cluster.nodes)
            .find_map(|node| ports::find_used(Cluster::port_base_of(base, node), None))
    };
    let etcd = || etcd_ports(cluster).find_map(|port| ports::find_used_tcp(port, None));
    let Some(mut used) = find_used(cluster.port_base).or_else(etcd) else { return Ok(()) };
    let port = used.port;
    let is_there = |found: &RunningSupervisor| {
        let nodes = &found.description.nodes;
        nodes.iter().any(|node| (node.port_base..=node.port_base + RAFT_OFFSET).contains(&port))
    };
    if let Some(found) = control::find_all().into_iter().find(is_there) {
        used.owner = format!("the cluster in {}", found.description.directory.display());
    }
    let other = (7_000..60_000).step_by(1_000).find(|base| find_used(*base).is_none());
    let advice = match other {
        Some(base) if cluster.is_new => format!("use other ports: --port-base {base}"),
        _ => "start a new cluster with other ports: --data and --port-base".to_owned(),
    };
    bail!("{used}. Stop it, or {advice}")
}

fn launch(cluster: &Cluster, detach: bool) -> io::Result<Child> {
    let log = File::options().create(true).append(true).open(cluster.directory.join(LOG_FILE))?;
    let mut command = Command::new(this_executable()?);
    command.arg("supervise").arg(&cluster.directory);
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    // Ctrl-C in the terminal must not reach the supervisor.
    command.process_group(0).env_remove(SUPERVISOR_VARIABLE);
    for variable in NODE_VARIABLES {
        command.env_remove(variable);
    }
    if !detach {
        command.env(SUPERVISOR_VARIABLE, std::process::id().to_string());
    }
    command.spawn()
}
