//! `outrigger deploy`: from bare hosts to a cluster, and each later change.
//!
//! The command opens one `ssh` connection to each host, and starts its own executable there as root: the *agent*.
//! It decides, and the agents look and act. It never talks to the cluster itself, because the cluster key must not be
//! enough to run code.
//!
//! | module | content |
//! |---|---|
//! | [`settings`], [`secrets`], [`env_file`] | the two files that are all its state |
//! | [`release`], [`executable`], [`certificates`], [`setup`] | what a host gets |
//! | [`ssh`], [`messages`], [`hosts`] | the connections |
//! | [`checks`], [`earlier`], [`archive`], [`plan`] | what refuses a deployment; its steps in words |
//! | [`steps`], [`switch`], [`verdict`] | the changes of hosts and members; of the version; whether that works |
//! | [`web`] | the web servers during these changes |
//! | [`agent`] | what runs on a host |
//! | [`remote`] | the flag `--remote` of other commands |

mod agent;
mod archive;
mod certificates;
mod checks;
mod earlier;
mod env_file;
mod executable;
mod hosts;
mod messages;
mod plan;
mod release;
pub(crate) mod remote;
mod secrets;
mod settings;
mod setup;
mod ssh;
mod steps;
mod switch;
mod verdict;
mod web;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use clap::Args;
use protocol::hex::to_hex;
use protocol::tables::lineage::Commit;
use ring::digest::{Context, SHA256};
use tokio::sync::oneshot;

pub(crate) use self::agent::{keep_web, watch_host};
use self::hosts::Host;
use self::release::Release;
use self::secrets::{Keys, Secrets};
use self::settings::{Listed, Settings};
use self::setup::Founding;
use crate::backups::succession;
use crate::os::error::usage;
use crate::os::git;
use crate::os::output::print;
use crate::os::signals::StopSignals;
use crate::os::waiting::runtime;

/// Arguments of `outrigger deploy`.
#[derive(Args, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Deploy {
    /// The settings. Their directory is the project
    #[arg(value_name = "FILE", default_value = settings::FILE)]
    file: PathBuf,
    /// Check the hosts and show the plan, but change no node
    #[arg(long)]
    dry_run: bool,
    /// Remove this host, which the settings no longer list, when its replacement has caught up
    #[arg(long, value_name = "HOST")]
    remove: Vec<String>,
    /// Deploy without this host, which is down. Unless it is removed, it gets the release at the next deployment
    #[arg(long, value_name = "HOST")]
    skip: Vec<String>,
    /// Begin from the archive, on empty hosts. The old hosts must be off
    #[arg(long, conflicts_with_all = ["remove", "skip"])]
    restore: bool,
    /// With --restore: begin at this entry or time, such as 10m or 2026-05-04T14:30:00Z [default: the end]
    #[arg(long, value_name = "WHEN", requires = "restore")]
    until: Option<String>,
    /// With --restore: read the archive below this prefix, and not below that of the setting `archive`. For a test, or a move
    #[arg(long, value_name = "URL", requires = "restore")]
    from: Option<String>,
    /// With --restore, or after it: the id of the old cluster, which stops for good. Only a restore with --from can do without
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = succession::cluster_id)]
    replaces: Vec<String>,
    /// Replace the cluster key. The tokens of clients go on for this time, such as 24h or 0s
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, conflicts_with_all = ["remove", "skip", "restore"])]
    new_key: Option<Duration>,
    /// Switch although the dry run of the program objects; the log says who did it. Also forget what an earlier watch has found, and go on if the web server fails
    #[arg(long)]
    force: bool,
    /// For scripts of release 0.1.22. It asks for the default
    #[arg(long = "strict", hide = true)]
    _strict: bool,
    /// Go on although answers, rows, timers, effects, workflows or schedules differ in the dry run of the program. Unlike --force, it keeps the other checks
    #[arg(long)]
    accept_differences: bool,
    /// Let this secret return to a value that a later deployment has replaced
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    earlier_secret: Vec<String>,
    /// How long the dry run of the program compares commands [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = crate::upgrade::parse_time)]
    trial_time: Option<Duration>,
}

/// What is on this machine.
struct Project {
    settings: Settings,
    secrets: Secrets,
    release: Release,
    commit: Option<Commit>,
}

struct Deployment<'a> {
    given: &'a Deploy,
    project: Project,
    keys: Keys,
    /// Those of the list come first.
    hosts: Vec<Host>,
    /// The host that begins the cluster, until it has.
    founding: Option<(usize, Founding)>,
    /// See [`earlier`].
    earlier_secrets: String,
    /// Why the commit may not be the one that was meant.
    doubt: Option<String>,
    /// The clusters of `--replaces` that still lack their note, because the restore has begun without that flag.
    unreplaced: Vec<String>,
}

impl Deploy {
    fn leaving(&self) -> Vec<Listed> {
        self.remove.iter().cloned().map(Listed::Plain).collect()
    }

    fn skipped(&self) -> Vec<Listed> {
        self.skip.iter().cloned().map(Listed::Plain).collect()
    }

    fn remote_flag(&self) -> String {
        let is_usual = self.file == Path::new(settings::FILE);
        if is_usual {
            remote::FLAG.to_owned()
        } else {
            format!("{}={}", remote::FLAG, crate::os::shell::for_shell(&self.file))
        }
    }
}

pub(crate) fn run(given: Deploy) -> Result<ExitCode> {
    runtime()?.block_on(async {
        let (mut stops, (done, outcome)) = (StopSignals::listen()?, oneshot::channel());
        std::thread::Builder::new().spawn(move || drop(done.send(deploy(&given))))?;
        tokio::select! {
            biased;
            () = stops.recv() => bail!("interrupted. The same command finishes the deployment"),
            outcome = outcome => outcome?.map(|()| ExitCode::SUCCESS),
        }
    })
}

/// Runs on a host: the agent, or an `encoded` command with `--remote`.
pub(crate) fn run_on_host(encoded: Option<&str>) -> Result<ExitCode> {
    encoded.map_or_else(agent::serve, remote::serve)
}

fn deploy(given: &Deploy) -> Result<()> {
    let (began, settings) = (Instant::now(), Settings::read(&given.file)?);
    let (mut secrets, release) =
        (Secrets::read(&settings)?, Release::of(&settings).map_err(usage)?);
    if settings.cluster.is_some() && secrets.keys()?.is_none() {
        return Err(secrets.lacks_keys());
    } else if settings.archive().is_some() {
        secrets.credentials()?;
    }
    let commit = git::commit_in(settings.directory());
    let mut project = Project { settings, secrets, release, commit };
    let names: Vec<_> = project.settings.hosts.iter().map(Listed::name).collect();
    say(&format!("Looking at {}", names.join(", ")));
    let hosts = hosts::connect(&project.settings, given)?;
    let unchanged = |error: anyhow::Error| anyhow!("{error}\nNothing was changed.");
    let founding = checks::founding(&project, given, &hosts).map_err(unchanged)?;
    let keys = checks::keys(&mut project, given, &hosts).map_err(unchanged)?;
    let mut deployment = Deployment {
        given,
        project,
        keys,
        hosts,
        founding,
        earlier_secrets: String::new(),
        doubt: None,
        unreplaced: Vec::new(),
    };
    deployment.check().map_err(unchanged)?;
    let plan = deployment.plan()?;
    say(if plan.is_empty() {
        "The hosts have this release and these settings"
    } else {
        "The plan:"
    });
    for step in plan {
        say(&format!("  - {step}"));
    }
    for warning in deployment.warnings() {
        say(&format!("warning: {warning}"));
    }
    if given.dry_run {
        say("Nothing was changed (--dry-run).");
        return Ok(());
    }
    let has_new_hosts = deployment.hosts.iter().any(|it| !it.has_cluster() && !it.leaves);
    let recorded = deployment.project.settings.cluster.clone();
    deployment.carry_out()?;
    if has_new_hosts
        || deployment.project.settings.cluster != recorded
        || deployment.project.secrets.is_changed()
    {
        say(&deployment.directions());
    }
    deployment.conclude(began.elapsed());
    Ok(())
}

impl Deployment<'_> {
    fn conclude(&self, took: Duration) {
        let settings = &self.project.settings;
        let staying = self.hosts.iter().filter(|it| !it.leaves);
        let warnings =
            staying.filter_map(|it| it.facts.node.as_ref()).flat_map(|it| &it.health.warnings);
        warnings.collect::<BTreeSet<_>>().iter().for_each(|it| say(&format!("warning: {it}")));
        if settings.archive().is_none() {
            say(&format!(
                "warning: {} names no archive, so there is no backup",
                settings.file_name()
            ));
        }
        if self.given.restore {
            let remote = self.given.remote_flag();
            say(&format!(
                "A restored cluster holds its effects. See `outrigger effects after-restore {remote}`, and then run `outrigger effects resume {remote}`."
            ));
        }
        if let Some(addresses) = self.web_addresses() {
            say(&format!("The web server answers at {addresses}"));
        }
        let Some(node) = hosts::newest(&self.hosts) else { return };
        let (version, voters) =
            (node.version.map_or_default(|it| it.to_string()), node.status.voters.len());
        say(&format!(
            "Deployed in {} s: version {version}, and {} of {voters} voters work.",
            took.as_secs(),
            node.health.working_voters
        ));
    }
}

fn say(line: &str) {
    print(&format!("{line}\n"));
}

/// Returns the user and this machine as one word, for the locks and the log.
fn this_user() -> String {
    let user = protocol::internal::this_user().replacen(" on ", "@", 1);
    user.replace(|it: char| !it.is_alphanumeric() && !"@.-".contains(it), "_")
}

/// Returns the start of the SHA-256 of these parts. That of a single part is what `sha256sum` prints.
fn sum_of(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    let mut sum = Context::new(&SHA256);
    for (number, part) in parts.into_iter().enumerate() {
        sum.update(if number == 0 { b"" } else { b"\0" });
        sum.update(part.as_ref());
    }
    to_hex(&sum.finish().as_ref()[..10])
}
