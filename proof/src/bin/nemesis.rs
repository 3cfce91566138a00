//! Command line for fault injection on real processes or containers. Checks the histories of the
//! clients.

use std::env;
use std::fs;
use std::io::{self, BufRead as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use proof::kv_program::KvProgram;
use proof::nemesis::{
    Containers, Kind, NodeKind, Plan, Processes, Report, in_namespaces, obstacle_to_networks,
    perform, run,
};
use state_machine::kv::MemoryEngine;
use tokio::signal::unix::{SignalKind, signal};

/// Environment variable that is set for the process in the namespaces.
const INSIDE: &str = "OUTRIGGER_NEMESIS_INSIDE";
/// One command in this many can add timers and effects: about twenty effects per second.
const PLANS_EVERY: u64 = 2;

/// Injects faults into a cluster, one after another, and checks what the clients saw.
#[derive(Debug, Parser)]
struct Arguments {
    /// Time with faults, in seconds
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Seed of the faults and of the clients' requests
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of clients. Each sends one request at a time
    #[arg(long, default_value_t = 10)]
    clients: u64,
    /// Only these faults, separated by commas [all that are possible here]
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Kind>,
    /// File for the history, one operation per line
    #[arg(long)]
    history: Option<PathBuf>,
    #[command(subcommand)]
    site: Where,
}

#[derive(Debug, Subcommand)]
enum Where {
    /// Use local processes as nodes
    Processes {
        /// Directory of the built programs
        #[arg(long)]
        binaries: PathBuf,
        /// Empty directory for all files of the nodes. Its path must be short
        #[arg(long)]
        work: PathBuf,
        /// Number of nodes
        #[arg(long, default_value_t = 5)]
        nodes: usize,
        /// No clock jumps, and no libfaketime in the processes
        #[arg(long)]
        no_clock: bool,
        /// Run the key-value store as a program with timers and effects, behind the state machines
        #[arg(long)]
        exec: bool,
        /// Run each node as one program with an embedded replica
        #[arg(long, conflicts_with = "exec")]
        embedded: bool,
        /// Use etcd's API, with leases and watchers
        #[arg(long, conflicts_with_all = ["exec", "embedded"])]
        etcd: bool,
    },
    /// Use the containers of a running compose project as nodes
    Containers {
        /// Name of the project
        #[arg(long)]
        project: String,
        /// Compose command, to change the number of containers
        #[arg(long)]
        compose: String,
        /// Directory of the introducer's volume, if it is a separate small disk
        #[arg(long)]
        small_disk: Option<PathBuf>,
    },
    /// Run the key-value store as a program that speaks the machine protocol
    Program {
        /// Directory that receives the effects
        receiver: PathBuf,
    },
}

#[tokio::main]
async fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Where::Program { receiver } = &arguments.site {
        return serve(receiver).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    let outcome = tokio::select! {
        // Check this first: the same signal may have ended the processes in the namespaces.
        biased;
        // Dropping the run stops everything that it started.
        stopped = stop_signal() => stopped,
        outcome = run_faults(arguments) => outcome,
    };
    outcome.unwrap_or_else(|error| print_error(&error))
}

fn serve(receiver: &Path) -> io::Result<()> {
    let mut program = KvProgram::new(MemoryEngine::new(), false).with_plans(Some(PLANS_EVERY));
    let mut output = io::stdout().lock();
    for line in io::stdin().lock().split(b'\n') {
        writeln!(output, "{}", program.answer_with(&line?, |request| perform(receiver, request)))?;
    }
    Ok(())
}

#[allow(clippy::print_stderr, reason = "prints the results")]
fn print_error(error: &anyhow::Error) -> ExitCode {
    eprintln!("nemesis: the run failed to start: {error:#}");
    ExitCode::from(2)
}

async fn stop_signal() -> anyhow::Result<ExitCode> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    // Handle the loss of the terminal. The nodes would survive SIGHUP, because they only reload
    // their settings.
    let mut hangup = signal(SignalKind::hangup())?;
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        _ = hangup.recv() => {}
    }
    Ok(ExitCode::from(130))
}

async fn run_faults(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let is_inside = env::var_os(INSIDE).is_some();
    let no_networks = match arguments.site {
        Where::Processes { .. } if !is_inside => obstacle_to_networks().await,
        Where::Processes { .. } | Where::Containers { .. } | Where::Program { .. } => None,
    };
    if matches!(arguments.site, Where::Processes { .. }) && !is_inside && no_networks.is_none() {
        return run_in_namespaces().await;
    }
    let mut plan = Plan {
        length: Duration::from_secs(arguments.seconds),
        seed: arguments.seed,
        kinds: arguments.faults,
        clients: arguments.clients,
        receiver: None,
        etcd: None,
    };
    let (report, history) = match arguments.site {
        Where::Processes { binaries, work, nodes, no_clock, exec, embedded, etcd } => {
            let node_kind = if exec {
                let this = env::current_exe()?.to_string_lossy().into_owned();
                let receiver = plan.receiver.insert(std::path::absolute(&work)?.join("received"));
                fs::create_dir_all(&receiver)?;
                NodeKind::Program(vec![this, "program".to_owned(), receiver.display().to_string()])
            } else if embedded {
                NodeKind::Embedded
            } else if etcd {
                NodeKind::Etcd
            } else {
                NodeKind::Processes
            };
            let mut site =
                Processes::start(nodes, &binaries, &work, no_networks, !no_clock, &node_kind)
                    .await?;
            plan.etcd = etcd.then(|| site.etcd_addresses());
            run(&mut site, &plan).await?
        }
        Where::Containers { project, compose, small_disk } => {
            let mut site = Containers::find(project, compose, small_disk).await?;
            run(&mut site, &plan).await?
        }
        Where::Program { .. } => anyhow::bail!("this command does not inject faults"),
    };
    show(&report);
    if let Some(path) = arguments.history {
        let file = fs::File::create(&path).with_context(|| path.display().to_string())?;
        history.write_lines(io::BufWriter::new(file))?;
    }
    Ok(if report.has_passed() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs this program again in new namespaces. It is their first process, so they end with it. It is
/// killed together with the `unshare` command, which does not react to signals itself.
async fn run_in_namespaces() -> anyhow::Result<ExitCode> {
    let mut command = in_namespaces();
    command.args(env::args_os()).env(INSIDE, "1");
    let status = command.spawn().context("cannot run unshare")?.wait().await?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

#[allow(clippy::print_stdout, reason = "prints the results")]
fn show(report: &Report) {
    println!("{report}");
}
