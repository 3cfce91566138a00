//! The commands of `outrigger`, including the commands of `raft-client`.

mod help;

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{self, ExitCode};

use anyhow::Result;
use clap::error::{ContextKind, ErrorKind};
use clap::{Command, CommandFactory, FromArgMatches, Parser, Subcommand};

use protocol::settings::{Program, SettingError, environment};
use rustix::fs::Mode;

use crate::backups::import_etcd::{self, Import};
use crate::backups::restore::{self, Unpack};
use crate::backups::save::{self, Save};
use crate::data::export::{self, Export};
use crate::data::past::{self, AsOf, BringBack};
use crate::data::{self, ImportRows, Purge};
use crate::deploy::{self, Deploy};
use crate::nodes::dev_arguments::Dev;
use crate::nodes::init::{self, Init};
use crate::nodes::node::{self, Node, new_cluster};
use crate::nodes::provision::{self, NewKey};
use crate::nodes::{cluster, dev};
use crate::os::error::{CommandError, usage};
use crate::os::output::eprint_line;
use crate::os::variables;
use crate::supervisor::client::{data_at, with_cluster};
use crate::supervisor::commands::{self, ClusterArgs, Logs, Selection, Target};
use crate::supervisor::this_executable;
use crate::upgrade::check::{self, Check};
use crate::upgrade::level::{self, Level};
use crate::upgrade::{self, Upgrade};

/// Exit code of the client if it finds no leader.
const NO_LEADER: u8 = 4;
const INFORMATION: [&str; 4] = ["-h", "--help", "-V", "--version"];

/// Replicates your program with Raft
///
/// Begin with `outrigger init shop`: it writes a small program, and says how to test and run it.
#[derive(Debug, Parser)]
#[command(name = "outrigger", version = protocol::release::version(), arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Write a new project: a program, a migration and a test
    ///
    /// The program has tables, one command and one query. No file is overwritten. The output names the
    /// commands that test, run and call the program.
    Init(Init),
    /// Run a cluster on this machine, for development
    Dev(Dev),
    /// Bring the project to its hosts, through ssh
    ///
    /// The file outrigger.toml names the program and the hosts. The first run installs Outrigger, makes keys and
    /// certificates, and starts the cluster. Each later run sends what has changed, tries it, switches, and watches the
    /// functions. If a run is interrupted, the next one finishes it.
    ///
    /// With --remote, commands such as status, logs, sql, pause and rollback then reach that cluster.
    Deploy(Deploy),
    /// Run one node of a cluster on several machines
    ///
    /// A node with an empty directory joins a cluster. For the first node, run `outrigger new-cluster` before.
    Node(Box<Node>),
    /// Let a node begin a cluster: empty, or from a backup
    ///
    /// Run it once, for the first node. It prepares the directory, and ends. The cluster begins when `outrigger node` starts
    /// there. It takes the same settings as that command, and refuses a directory that has data.
    #[command(mut_args(new_cluster::hide_unless_used))]
    NewCluster(Box<Node>),
    /// Kill a node, or one of its processes (kill -9)
    ///
    /// A killed process restarts by itself. A killed node stays down until `outrigger start`.
    Kill(Target),
    /// Stop the cluster on this machine, a node, or a process
    Stop(Selection),
    /// Start a node or a process again
    Start(Target),
    /// Add a node to the cluster of `outrigger dev`
    Add(ClusterArgs),
    /// Show the logs of processes on this machine
    Logs(Logs),
    /// List the processes on this machine
    Ps(ClusterArgs),
    /// Deploy the changed program, or do a rolling restart
    ///
    /// First shows what the new version would do with recent commands and waiting timers. Then all nodes
    /// switch at the same entry, and old commands keep their answers. On several machines, run it
    /// on each: the last one switches.
    ///
    /// If the files have not changed, or Outrigger keeps no versions of the state machine, the nodes
    /// on this machine are restarted. That brings in a new Outrigger, or a new package.
    Upgrade(Upgrade),
    /// Keep a rollback possible while you upgrade Outrigger
    ///
    /// While the cluster's level is held, the nodes write nothing that the old release cannot read.
    /// Install the new release, and run `outrigger level hold` on each machine before you restart its
    /// node. When you trust the new release, run `outrigger level release` on each machine.
    Level(Level),
    /// Back up a cluster: once, on a schedule, or continuously
    ///
    /// Writes the state of a running cluster to a file, or keeps an archive, which restores any moment.
    Save(Box<Save>),
    /// Write the tables to a plain SQLite file
    ///
    /// The tables come from a cluster, a backup or an archive.
    /// The file has the rows of one moment, and the list of migrations. It has no timers, effects and
    /// idempotency keys, so it is no backup.
    Export(Export),
    /// Fill empty tables from a SQLite file, a dump or CSV
    ///
    /// The migrations must have made the tables. Commands go on meanwhile, and all rows become visible at once,
    /// or none. No trigger fires.
    Import(ImportRows),
    /// Erase deleted data from every file of every node
    ///
    /// It rewrites the tables, and deletes the log, the old snapshots and the stored answers. It names what it
    /// cannot reach, such as archives. Exit code 1: a node is not purged.
    Purge(Purge),
    /// Query a past point in time, from an archive
    ///
    /// It answers get, list, query and sql.
    /// Example: outrigger as-of /backups/shop 10m get color. It restores that moment in a temporary
    /// directory, and needs no cluster. It runs the program that the archive contains.
    AsOf(AsOf),
    /// Restore rows or keys from an archive into a running cluster
    ///
    /// It copies rows of a table, or keys with a prefix, from a past moment.
    /// Examples: outrigger bring-back /backups/shop 10m orders --where "customer = 'ann'", and for the key-value
    /// store: outrigger bring-back /backups/store 10m team-a/. It deletes nothing, and replaces nothing without
    /// --overwrite. It also brings back the rows that a cascade has deleted, but no keys that had a lease.
    BringBack(BringBack),
    /// Extract a point in time from an archive, for --load
    ///
    /// It writes a new directory, from which --load begins a cluster.
    /// For a node that cannot read the archive itself. It deletes the directory when it has loaded it.
    Unpack(Unpack),
    /// Copy the keys and leases of an etcd to a file, for --load
    ///
    /// Stop the programs that write first. Keys keep their revisions and versions. Users, roles and past
    /// revisions are not copied. Exit code 3: the file is written, but etcd has changed meanwhile.
    ImportEtcd(Import),
    /// Test a program for exceptions and nondeterminism
    Check(Check),
    /// Print a new cluster key, or write a key for an archive
    NewKey(NewKey),
    /// Copy this executable, such as to a container's volume
    CopySelf { file: PathBuf },
    /// Print completions for a shell
    Completions { shell: clap_complete::Shell },
    /// Write man pages to a directory
    #[command(hide = true)]
    ManPages { directory: PathBuf },
    /// Keep tables for the test of a program, which is on standard input and output
    #[command(hide = true)]
    SimulateTables { directory: PathBuf },
    /// Work on a host for `outrigger deploy`, or for a command with --remote
    #[command(hide = true)]
    DeployHost {
        #[arg(allow_hyphen_values = true)]
        encoded: Option<String>,
    },
    /// Keep the web server running on a host of `outrigger deploy`
    #[command(hide = true)]
    KeepWeb,
    /// Keep the web server of `outrigger dev --web` running
    #[command(hide = true)]
    KeepSite(dev::KeepSite),
    /// Supervise the cluster in a directory. `outrigger dev` does this
    #[command(hide = true)]
    Supervise { directory: PathBuf },
}

impl Verb {
    /// Others do so only with certain flags, and are refused when they get there.
    fn runs_processes(&self) -> bool {
        matches!(
            self,
            Self::Dev(_)
                | Self::Node(_)
                | Self::NewCluster(_)
                | Self::DeployHost { .. }
                | Self::KeepWeb
                | Self::KeepSite(_)
                | Self::Supervise { .. }
                | Self::Kill(_)
                | Self::Stop(_)
                | Self::Start(_)
                | Self::Add(_)
                | Self::Logs(_)
                | Self::Ps(_)
                | Self::Upgrade(_)
                | Self::Level(_)
                | Self::Check(_)
                | Self::AsOf(_)
        )
    }
}

/// Runs `outrigger` with these arguments. The first one is its name.
pub(crate) fn main(arguments: &[OsString]) -> ExitCode {
    let arguments = &with_data_last(arguments);
    let verb = arguments.get(1).and_then(|verb| verb.to_str()).unwrap_or_default();
    let is_option = verb.starts_with('-') && !INFORMATION.contains(&verb);
    if Program::ALL.iter().any(|program| program.name() == verb) {
        return fail(&run_program(verb, &arguments[2..]));
    }
    if let Some((file, rest)) = deploy::remote::find(arguments) {
        let verb = rest.get(1).and_then(|verb| verb.to_str()).unwrap_or_default();
        let is_of_client = verb.starts_with('-') || is_client_command(verb);
        return deploy::remote::run(&file, &rest, is_of_client)
            .unwrap_or_else(|error| fail(&error));
    }
    if let Some(own) = own_command_after_options(arguments).filter(|_| is_option) {
        let rest = match own.as_str() {
            "save" => " FILE --endpoints HOST:6004",
            _ => ". Options such as --endpoints are only for client commands",
        };
        return fail(&usage(format!("write the command first: outrigger {own}{rest}")));
    }
    if let Err(error) = deploy::remote::require_named_cluster(arguments) {
        return fail(&error);
    }
    if is_option || is_client_command(verb) {
        variables::warn_of_misspelt(definition);
        return match with_cluster(arguments) {
            Ok(arguments) => raft_client::command::main_with(
                &arguments,
                past::read_archive,
                Some(past::read_results),
            ),
            Err(error) => {
                eprint_line(&format!("outrigger: {error}"));
                ExitCode::from(NO_LEADER)
            }
        };
    }
    if verb == "dev" {
        variables::warn_of_misspelt(definition);
    }
    let definition = definition().mut_subcommands(environment::without_irregular);
    let matches = match help::with_groups(definition).try_get_matches_from(arguments) {
        Ok(matches) => matches,
        Err(error) => match flag_of_a_process(&error).filter(|_| ["dev", "node"].contains(&verb)) {
            Some(advice) => return fail(&usage(advice)),
            None => error.exit(),
        },
    };
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    run(cli.verb, arguments).unwrap_or_else(|error| fail(&error))
}

/// The parser would advise to write such a flag after `--`, where it becomes the program.
fn flag_of_a_process(error: &clap::Error) -> Option<String> {
    let flag = error.get(ContextKind::InvalidArg)?.to_string();
    let name = flag.strip_prefix("--").filter(|_| error.kind() == ErrorKind::UnknownArgument)?;
    let mut processes = ["raft", "member", "state-machine"].into_iter().zip(variables::processes());
    let has_it = |flags: &Command| flags.get_arguments().any(|own| own.get_long() == Some(name));
    // The parser suggests --data for --data-dir.
    let (process, _) = processes.find(|(_, flags)| has_it(flags) && name != "data-dir")?;
    Some(format!("{flag} is a flag of {process}: write --{process}-flags='{flag} …'"))
}

/// Prints an error, and returns its exit code.
fn fail(error: &anyhow::Error) -> ExitCode {
    let kind = error.downcast_ref::<CommandError>();
    if matches!(kind, Some(CommandError::Interrupted)) {
        return ExitCode::SUCCESS;
    }
    eprint_line(&format!("outrigger: {error}"));
    let is_usage = matches!(kind, Some(CommandError::Usage(_))) || error.is::<SettingError>();
    if is_usage { ExitCode::from(2) } else { ExitCode::FAILURE }
}

/// Replaces this process with another program in this executable. Returns only on an error.
fn run_program(name: &str, arguments: &[OsString]) -> anyhow::Error {
    match this_executable() {
        Ok(file) => process::Command::new(file).arg0(name).args(arguments).exec().into(),
        Err(error) => error.into(),
    }
}

fn run(verb: Verb, arguments: &[OsString]) -> Result<ExitCode> {
    if verb.runs_processes() {
        protocol::internal::system::check_processes().map_err(usage)?;
    }
    if matches!(verb, Verb::Dev(_) | Verb::Node(_) | Verb::NewCluster(_) | Verb::Supervise { .. }) {
        // Only this user may read the settings and the logs.
        rustix::process::umask(Mode::RWXG | Mode::RWXO);
    }
    match verb {
        Verb::Init(project) => init::run(&project),
        Verb::Dev(dev) => dev::run(dev),
        Verb::Deploy(given) => deploy::run(given),
        Verb::DeployHost { encoded } => deploy::run_on_host(encoded.as_deref()),
        Verb::KeepWeb => deploy::keep_web(),
        Verb::KeepSite(site) => site.run(),
        // It parses the arguments again, together with its file.
        Verb::Node(_) => {
            deploy::watch_host()?;
            node::run(&arguments[1..], variables::warnings(definition))
        }
        Verb::NewCluster(_) => new_cluster::run(&arguments[1..]),
        Verb::Kill(target) => commands::kill(&target),
        Verb::Stop(target) => commands::stop(&target),
        Verb::Start(target) => commands::start(&target),
        Verb::Add(place) => commands::add(&place),
        Verb::Logs(logs) => commands::show_logs(&logs),
        Verb::Ps(place) => commands::list(&place),
        Verb::Upgrade(upgrade) => upgrade::upgrade(&upgrade),
        Verb::Level(level) => level::run(&level),
        Verb::Save(save) => save::run(*save),
        Verb::Export(tables) => export::run(&tables),
        Verb::Import(files) => data::import(&files),
        Verb::Purge(purge) => data::purge(&purge),
        Verb::AsOf(question) => past::as_of(question),
        Verb::BringBack(keys) => past::bring_back(&keys),
        Verb::Unpack(moment) => restore::unpack(&moment),
        Verb::NewKey(key) => provision::new_key(&key),
        Verb::CopySelf { file } => provision::copy_self(&file),
        Verb::ImportEtcd(import) => import_etcd::run(&import),
        Verb::Check(check) => check::run(&check),
        Verb::Completions { shell } => {
            clap_complete::generate(shell, &mut definition(), "outrigger", &mut io::stdout());
            Ok(ExitCode::SUCCESS)
        }
        Verb::ManPages { directory } => {
            clap_mangen::generate_to(definition(), directory)?;
            Ok(ExitCode::SUCCESS)
        }
        Verb::SimulateTables { directory } => {
            state_machine::simulate_tables(&directory, io::stdin().lock(), io::stdout().lock())?;
            Ok(ExitCode::SUCCESS)
        }
        Verb::Supervise { directory } => cluster::supervise(&directory),
    }
}

/// Returns the command of this program that follows options for clients.
fn own_command_after_options(arguments: &[OsString]) -> Option<String> {
    if raft_client::command::definition().try_get_matches_from(arguments).is_ok() {
        return None;
    }
    let is_own = |word: &str| Cli::command().get_subcommands().any(|own| own.get_name() == word);
    let mut words = arguments.iter().skip(1).filter_map(|word| word.to_str());
    let verb = words.find(|word| is_own(word) || is_client_command(word))?;
    is_own(verb).then(|| verb.to_owned())
}

fn is_client_command(verb: &str) -> bool {
    let is_name = |name: &str| verb.eq_ignore_ascii_case(name);
    let client = raft_client::command::definition();
    let mut commands = client.get_subcommands();
    commands.any(|command| is_name(command.get_name()) || command.get_all_aliases().any(is_name))
}

/// Returns all commands, including the commands of `raft-client`.
pub(crate) fn definition() -> Command {
    let own = Cli::command();
    let first = own.get_subcommands().count();
    let client = raft_client::command::definition();
    let options = || client.get_arguments().cloned().map(|option| option.global(false));
    let commands = client.get_subcommands().map(|command| command.clone().args(options()));
    let commands = commands.enumerate();
    own.subcommands(commands.map(|(index, command)| command.display_order(first + index)))
}

/// Moves `--data DIR` behind the command, where clap expects it. Leaves the commands of
/// `raft-client` unchanged.
fn with_data_last(arguments: &[OsString]) -> Vec<OsString> {
    let is_own =
        |verb: &OsString| Cli::command().get_subcommands().any(|own| *verb == *own.get_name());
    if let Some((data, mut moved)) = data_at(arguments, 1)
        && moved.get(1).is_some_and(is_own)
    {
        moved.splice(2..2, ["--data".into(), data.into()]);
        return moved;
    }
    arguments.to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definition_is_valid() {
        definition().debug_assert();
    }

    #[test]
    fn short_help_has_a_dozen_commands_and_the_long_one_all() {
        let mut definition = help::with_groups(definition());
        let count = |help: String| help.lines().filter(|line| line.starts_with("  ")).count();
        assert_eq!(count(definition.render_help().to_string()), 12);
        assert_eq!(count(definition.render_long_help().to_string()), help::grouped().len());
    }

    #[test]
    fn each_command_stands_in_exactly_one_group_with_a_short_line() {
        let definition = definition();
        let visible = || definition.get_subcommands().filter(|command| !command.is_hide_set());
        let mut names: Vec<_> = visible().map(Command::get_name).collect();
        let mut grouped = help::grouped();
        names.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(names, grouped, "give each command one place in GROUPS of help.rs");
        for command in visible() {
            let about = command.get_about().unwrap().to_string();
            assert!(about.len() <= 70, "move the details into a second paragraph: {about}");
        }
    }

    #[test]
    fn own_command_after_options_is_found() {
        let find = |words: &str| {
            let words: Vec<_> = words.split(' ').map(OsString::from).collect();
            own_command_after_options(&words)
        };
        assert_eq!(find("outrigger --nodes 5 dev").as_deref(), Some("dev"));
        assert_eq!(find("outrigger --endpoints 127.0.0.1:6004 stop 1").as_deref(), Some("stop"));
        assert_eq!(find("outrigger --endpoints 127.0.0.1:6004 put start --bad"), None);
        assert_eq!(find("outrigger --endpoints node:6004 get color"), None);
    }
}
