//! Commands for processes that already run: `kill`, `stop`, `start`, `add`, `logs`, `ps`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use clap::Args;
use protocol::settings::Program;
use protocol::spelling::nearest;
use raft_client::NodeStatus;

use crate::os::logs::{self, Follower};
use crate::os::output::{print_line, succeed_with};
use crate::os::shell::invoked_as;
use crate::os::waiting::{pause, runtime};
use crate::supervisor::control::{
    self, ControlError, Description, ProcessState, Request, RunningSupervisor,
};

/// Time between two looks at a process that starts or stops.
const INTERVAL: Duration = Duration::from_millis(10);
/// Longest time for a node to start or stop, in addition to its time for a normal stop.
const LIMIT: Duration = Duration::from_secs(40);
const ELECTION_LIMIT: Duration = Duration::from_secs(10);
const LOG_INTERVAL: Duration = Duration::from_millis(100);

/// Selects a cluster or node on this machine.
#[derive(Args, Debug)]
pub(crate) struct ClusterArgs {
    /// Directory of the cluster, if several are running
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
}

impl ClusterArgs {
    /// Returns ` --data DIR` if the user gave it, for hints that can be copied.
    pub(crate) fn as_flag(&self) -> String {
        self.data.as_ref().map_or_default(|data| format!(" --data {}", data.display()))
    }

    pub(crate) fn find(&self) -> Result<RunningSupervisor, ControlError> {
        control::find(self.data.as_deref())
    }
}

/// A process, or all processes of a node.
#[derive(Args, Debug)]
pub(crate) struct Target {
    /// Number or name of a node, or `leader`
    node: String,
    /// Only this process
    #[arg(value_enum)]
    process: Option<Program>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Some or all processes.
#[derive(Args, Debug)]
pub(crate) struct Selection {
    /// Number or name of a node, or `leader` [default: all nodes]
    node: Option<String>,
    /// Only this process
    #[arg(value_enum)]
    process: Option<Program>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `outrigger logs`.
#[derive(Args, Debug)]
pub(crate) struct Logs {
    #[command(flatten)]
    selection: Selection,
    /// Show new lines until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Number of old lines of each log
    #[arg(long, short = 'n', value_name = "N", default_value_t = 10)]
    lines: usize,
}

pub(crate) fn kill(target: &Target) -> Result<ExitCode> {
    let mut found = target.cluster.find()?;
    let node = find_node(&found.description, &target.node)?;
    let before = pids(&found.description, node, target.process);
    found.ask(&Request::Kill { node, program: target.process })?;
    wait_until(&mut found, |now| pids(now, node, target.process).is_disjoint(&before))?;
    match target.process {
        Some(program) => {
            succeed_with(&format!("Killed {program} of node {node}. It restarts by itself."))
        }
        None => succeed_with(&format!(
            "Killed node {node}. To start it again: {} start {node}{}",
            invoked_as(),
            target.cluster.as_flag()
        )),
    }
}

pub(crate) fn stop(target: &Selection) -> Result<ExitCode> {
    let mut found = match target.cluster.find() {
        Ok(found) => found,
        Err(ControlError::Waits(found)) if target.node.is_none() => *found,
        // Not an error, so that scripts can stop a cluster twice.
        Err(error @ (ControlError::NoneRuns | ControlError::NotThere { .. }))
            if target.node.is_none() =>
        {
            return succeed_with(&format!("Nothing to stop: {error}"));
        }
        Err(error) => return Err(error.into()),
    };
    let Some(node) = &target.node else {
        let processes = found.description.processes().filter(|process| process.pid.is_some());
        let (processes, directory) = (processes.count(), found.description.directory.clone());
        stop_all(&mut found)?;
        return succeed_with(&format!("Stopped {processes} processes in {}.", directory.display()));
    };
    let node = find_node(&found.description, node)?;
    found.ask(&Request::Stop { node, program: target.process })?;
    wait_until(&mut found, |now| pids(now, node, target.process).is_empty())?;
    match target.process {
        Some(program) => succeed_with(&format!("Stopped {program} of node {node}.")),
        None => succeed_with(&format!("Stopped node {node}.")),
    }
}

/// Stops a supervisor with all its processes, and waits for its end.
pub(crate) fn stop_all(found: &mut RunningSupervisor) -> Result<()> {
    // A temporary directory goes with the supervisor.
    let web_lock = fs::File::open(found.description.directory.join(super::web::LOCK_FILE));
    let has_web = || web_lock.as_ref().is_ok_and(|lock| lock.try_lock_shared().is_err());

    let asked = found.ask(&Request::StopAll);
    let limit = LIMIT + found.description.stop_grace;
    let deadline = Instant::now() + limit;
    while found.is_running() || has_web() {
        if Instant::now() > deadline {
            asked?;
            bail!("the processes are still stopping after {} s", limit.as_secs());
        }
        pause(INTERVAL);
    }
    Ok(())
}

pub(crate) fn start(target: &Target) -> Result<ExitCode> {
    let mut found = target.cluster.find()?;
    let node = find_node(&found.description, &target.node)?;
    found.ask(&Request::Start { node, program: target.process })?;
    wait_until_running(&mut found, node, target.process)?;
    succeed_with(&format!("Node {node} is running."))
}

pub(crate) fn add(cluster: &ClusterArgs) -> Result<ExitCode> {
    let mut found = cluster.find()?;
    found.ask(&Request::Add)?;
    let node = found.description.nodes.len();
    wait_until_running(&mut found, node, None)?;
    let votes = match node {
        2 | 4 => "It copies the data. It votes as soon as there is one more node.",
        0..=5 => "It joins the cluster.",
        _ => "It copies the data. It votes when one of the 5 voters fails.",
    };
    succeed_with(&format!("Node {node} is running. {votes}"))
}

/// Restarts a node, and waits until its old processes have ended.
pub(crate) fn restart(found: &mut RunningSupervisor, node: usize) -> Result<()> {
    let before = pids(&found.description, node, None);
    found.ask(&Request::Restart { node })?;
    wait_until(found, |now| pids(now, node, None).is_disjoint(&before))
}

fn wait_until_running(
    found: &mut RunningSupervisor,
    node: usize,
    program: Option<Program>,
) -> Result<()> {
    let settled = [ProcessState::Running, ProcessState::Failed];
    wait_until(found, |now| now.node(node).select(program).all(|it| settled.contains(&it.state)))?;
    found.description.node(node).failure(program).map_or(Ok(()), |failure| bail!(failure))
}

fn wait_until(
    found: &mut RunningSupervisor,
    mut is_done: impl FnMut(&Description) -> bool,
) -> Result<()> {
    let limit = LIMIT + found.description.stop_grace;
    let deadline = Instant::now() + limit;
    while !is_done(&found.description) {
        if Instant::now() > deadline {
            bail!("not done after {} s:\n{}", limit.as_secs(), table(&found.description));
        }
        pause(INTERVAL);
        found.ask(&Request::Describe)?;
    }
    Ok(())
}

/// Runs `outrigger logs`. Also shows the logs of a cluster that does not run.
pub(crate) fn show_logs(logs: &Logs) -> Result<ExitCode> {
    let Selection { node, process, cluster } = &logs.selection;
    let nodes = match (cluster.find(), &cluster.data) {
        (Ok(found), _) => {
            let only = node.as_ref().map(|node| find_node(&found.description, node));
            let only = only.transpose()?.map(|number| number - 1);
            let nodes = found.description.nodes.into_iter().enumerate();
            let nodes = nodes.filter(|(index, _)| only.is_none_or(|only| only == *index));
            nodes.map(|(_, node)| (node.name, node.directory)).collect()
        }
        (Err(_), Some(data)) if data.join("cluster.json").exists() => {
            stopped_nodes(data, node.as_deref())?
        }
        (Err(error), _) => return Err(error.into()),
    };
    let mut files = Vec::new();
    for (name, directory) in nodes {
        for program in Program::ALL {
            if process.is_none_or(|only| only == program) {
                files.push((format!("{name} {program} | "), logs::file_of(&directory, program)));
            }
        }
    }
    // A single log is printed as it is.
    if let [(title, _)] = files.as_mut_slice() {
        title.clear();
    }
    let mut followers = Vec::new();
    for (title, path) in files {
        let follower = Follower::at_end(path.clone());
        for line in logs::tail(&path, logs.lines).lines() {
            print_record(&title, line)?;
        }
        followers.push((title, follower));
    }
    if !logs.follow {
        return Ok(ExitCode::SUCCESS);
    }
    loop {
        for (title, follower) in &mut followers {
            for line in follower.new_lines() {
                print_record(title, &line)?;
            }
        }
        pause(LOG_INTERVAL);
    }
}

fn print_record(title: &str, record: &str) -> Result<()> {
    print_line(&format!("{title}{}", logs::unfolded(record).replace('\n', &format!("\n{title}"))))
}

/// Returns names and directories of the nodes in a directory.
fn stopped_nodes(data: &Path, only: Option<&str>) -> io::Result<Vec<(String, PathBuf)>> {
    let directories = fs::read_dir(data)?.flatten().map(|entry| entry.path());
    let named = directories.filter_map(|path| {
        let name = path.file_name()?.to_str()?.to_owned();
        let number = name.strip_prefix("node")?.to_owned();
        only.is_none_or(|only| only == name || only == number).then_some((name, path))
    });
    let mut nodes: Vec<_> = named.collect();
    nodes.sort();
    Ok(nodes)
}

pub(crate) fn list(cluster: &ClusterArgs) -> Result<ExitCode> {
    let mut all = if cluster.data.is_some() { Vec::new() } else { control::find_all() };
    if all.is_empty() {
        all = vec![cluster.find()?];
    }
    let tables = all.iter().map(|found| &found.description);
    let tables = tables.map(|it| it.wait().map_or_else(|| table(it), |wait| wait + "\n"));
    succeed_with(tables.collect::<Vec<_>>().join("\n").trim_end())
}

fn table(cluster: &Description) -> String {
    let (directory, supervisor) = (cluster.directory.display(), cluster.supervisor);
    let mut text = format!("{directory} (supervisor: process {supervisor})\n");
    for node in &cluster.nodes {
        for process in &node.processes {
            let pid = process.pid.map_or_else(|| "-".to_owned(), |pid| pid.to_string());
            let last = match process.last_exit_code {
                0 => String::new(),
                _ => format!(" (ended before: {})", process.last_exit),
            };
            let (name, program, state) = (&node.name, process.program, &process.state);
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{name:<8} {program:<14} {pid:>8}  {state}{last}");
        }
    }
    text
}

fn find_node(cluster: &Description, name: &str) -> Result<usize> {
    if name.eq_ignore_ascii_case("leader") {
        return runtime()?.block_on(find_leader(cluster));
    }
    let number = name.parse().ok().filter(|number| (1..=cluster.nodes.len()).contains(number));
    let named = || cluster.nodes.iter().position(|node| node.name.eq_ignore_ascii_case(name));
    number.or_else(|| named().map(|index| index + 1)).ok_or_else(|| {
        let names: Vec<_> = cluster.nodes.iter().map(|node| node.name.as_str()).collect();
        let meant = nearest(name, names.iter().copied().chain(["leader"]));
        let meant = meant.map_or_default(|meant| format!(". Did you mean {meant}?"));
        let names = names.join(", ");
        anyhow!("there is no node \"{name}\" here, only {names}{meant}")
    })
}

/// Returns the number of the leader. Waits for an election.
pub(crate) async fn find_leader(cluster: &Description) -> Result<usize> {
    let deadline = Instant::now() + ELECTION_LIMIT;
    loop {
        if let Some((leader, NodeStatus { name, .. })) = cluster.leader().await {
            let number = cluster.number_at(&leader);
            return number
                .ok_or_else(|| anyhow!("the leader is on another machine: {name} at {leader}"));
        }
        ensure!(Instant::now() <= deadline, "there is no leader");
        tokio::time::sleep(INTERVAL).await;
    }
}

fn pids(cluster: &Description, node: usize, program: Option<Program>) -> BTreeSet<u32> {
    cluster.node(node).select(program).filter_map(|process| process.pid).collect()
}
