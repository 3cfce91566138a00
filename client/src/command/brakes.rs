//! The commands `pause`, `resume` and `rollback`.

use std::time::{Duration, Instant};

use anyhow::anyhow;
use clap::Args;
use protocol::client::effects::EffectsRequest;
use protocol::client::operator::Request;
use protocol::internal::this_user;
use protocol::machine::versions::{ProgramStatus, Version};
use protocol::tables::brakes::{Brakes, Rollback, subject};
use protocol::tables::lineage::GAP;
use serde_json::json;
use tokio::time::sleep;

use super::error::CliError;
use super::output::Report;
use super::own_tables::leader;
use super::selection::{self, Meant, Selection};
use super::{effects, nodes, own_tables};
use crate::{Client, Endpoint, NodeStatus};

/// Longest wait for the attempts that have begun before a pause, and for the followers after a rollback.
const SHORT_WAIT: Duration = Duration::from_secs(2);
/// A majority must start the version, and commands that hang can hold up the switch.
const ROLLBACK_LIMIT: Duration = Duration::from_mins(2);
const INTERVAL: Duration = Duration::from_millis(20);
const PAUSED_AFTER_OVERRULE: &str = "\nEffects are paused, because the successor may have performed them. See `outrigger effects`, \
                                     drop those that must not happen twice, and then run: outrigger resume --effects";

/// What `pause` stops.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(crate) struct Target {
    /// The name of a command, a timer, an effect, an outcome or a workflow
    function: Option<String>,
    /// All effects
    #[arg(long)]
    effects: bool,
    /// The workflows, effects and timers that this version has created, and the older workflows that have taken a step in it
    #[arg(long, value_name = "VERSION")]
    version: Option<Meant>,
}

/// What `resume` ends.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(crate) struct Stop {
    /// The name of a command, a timer, an effect, an outcome or a workflow
    function: Option<String>,
    /// All effects
    #[arg(long)]
    effects: bool,
    /// The work of this version
    #[arg(long, value_name = "VERSION")]
    version: Option<Meant>,
    /// Take writes again, although a restore has replaced this cluster. `status` shows the note of that restore. The successor
    /// stops in turn. With `gap`: perform effects, although this cluster has not reached its bucket since it was down
    #[arg(long, value_name = "NOTE")]
    overrule: Option<String>,
}

/// Arguments of `rollback`.
#[derive(Args, Debug)]
pub(crate) struct Back {
    /// A version that the nodes still have, as `log` shows it [default: the one before the present one]
    #[arg(long, value_name = "VERSION", value_parser = |it: &str| Version::parse(it).ok_or("a version has 16 hexadecimal digits"))]
    to: Option<Version>,
    /// Go back although the tables have had migrations that this version lacks, or although the cluster does not remember it
    #[arg(long)]
    force: bool,
}

pub(super) async fn state(client: &Client) -> Result<Brakes, CliError> {
    Ok(leader(client).await?.call(&Request::Brakes, client.options().timeout).await?)
}

impl Target {
    pub(super) async fn pause(self, client: &Client) -> Result<Report, CliError> {
        if let Some(version) = self.version {
            return selection::set_pause(client, version, true).await;
        }
        let request = Request::Pause { function: self.function.clone(), user: this_user() };
        let is_new: bool = own_tables::write(client, &request, client.options().timeout).await?;
        let (what, since) = (subject(self.function.as_deref()), Instant::now());
        let mut running = self.running(client).await;
        while running > 0 && since.elapsed() < SHORT_WAIT {
            sleep(INTERVAL).await;
            running = self.running(client).await;
        }
        let mut lines = vec![if is_new {
            format!("Success! Paused {what}")
        } else {
            format!("Nothing was changed: somebody has paused {what} already")
        }];
        lines.extend(
            (running > 0)
                .then(|| format!("Attempts that have begun before, and still run: {running}")),
        );
        lines.push(format!(
            "The timeouts of workflows run on. To go on: outrigger resume {}",
            self.function.as_deref().unwrap_or("--effects")
        ));
        let json = json!({ "function": self.function, "changed": is_new, "running": running });
        Ok(Report::new(lines.join("\n"), json))
    }

    /// The pause holds whether or not the leader can tell.
    async fn running(&self, client: &Client) -> usize {
        let listed = effects::ask(client, &EffectsRequest::List).await.unwrap_or_default().effects;
        let is_meant = |name: &String| self.function.as_ref().is_none_or(|it| it == name);
        listed.iter().filter(|it| it.next_in_ms.is_none() && is_meant(&it.summary.name)).count()
    }

    async fn resume(self, client: &Client) -> Result<Report, CliError> {
        if let Some(version) = self.version {
            return selection::set_pause(client, version, false).await;
        }
        let request = Request::Resume { function: self.function.clone(), user: this_user() };
        let was_paused: bool =
            own_tables::write(client, &request, client.options().timeout).await?;
        let (what, brakes) =
            (subject(self.function.as_deref()), state(client).await.unwrap_or_default());
        let mut left: Vec<_> = brakes.pauses().map(|(function, _)| subject(function)).collect();
        let versions = own_tables::functions(client).await.unwrap_or_default().paused_versions;
        left.extend(versions.iter().map(|version| format!("the work of version {version}")));
        let mut text = if was_paused {
            format!("Success! Resumed {what}")
        } else {
            format!("Nothing was changed: nobody has paused {what}")
        };
        if !left.is_empty() {
            text = format!("{text}\nStill paused: {}", left.join(", "));
        }
        if effects::ask(client, &EffectsRequest::List).await.is_ok_and(|it| it.status.is_held) {
            text.push_str("\nThis cluster began with --load, and holds all effects until `outrigger effects resume`");
        }
        // It may be a typo, while the function that was meant stays paused.
        let is_miss = !was_paused && !left.is_empty();
        let json =
            json!({ "function": self.function, "changed": was_paused, "still_paused": left });
        Ok(Report::new(text, json).with_exit_code(is_miss.into()))
    }
}

impl Stop {
    pub(super) async fn end(self, client: &Client) -> Result<Report, CliError> {
        let Some(note) = self.overrule else {
            return Target {
                function: self.function,
                effects: self.effects,
                version: self.version,
            }
            .resume(client)
            .await;
        };

        let request = Request::Overrule { note: note.trim().to_owned(), user: this_user() };
        let was_fenced: bool =
            own_tables::write(client, &request, client.options().timeout).await?;
        let is_paused = state(client).await.is_ok_and(|it| it.pause_of(None).is_some());
        let text = match (was_fenced, note.trim() == GAP) {
            (true, true) => {
                "Success! This cluster performs effects again. It still stops if it finds the note of a restore"
            }
            (true, false) => &format!(
                "Success! This cluster takes writes again. It lacks all that its successor has done. If that still runs, stop it now: \
                 it stops by itself only within a minute, and only if it archives below the same prefix{}",
                if is_paused { PAUSED_AFTER_OVERRULE } else { "" }
            ),
            (false, true) => "Nothing was changed: no effect waits for a look at the bucket",
            (false, false) => "Nothing was changed: no note of a restore stops this cluster",
        };
        Ok(Report::new(text, json!({ "changed": was_fenced })))
    }
}

impl Back {
    pub(super) async fn run(self, client: &Client) -> Result<Report, CliError> {
        let request = Request::Rollback { to: self.to, is_forced: self.force, user: this_user() };
        let done: Rollback = own_tables::write(client, &request, ROLLBACK_LIMIT).await?;
        let Rollback { version, barred, staying } = done;
        wait_for(client, version).await?;
        let earlier = state(client).await.ok().and_then(|it| it.earlier.last().copied());
        let mut lines = vec![match (barred, earlier) {
            (Some(bad), _) => format!(
                "Success! The cluster runs version {version} again. Version {bad} stays away, unless you deploy or upgrade its files with --force\n\
                 What it has written stays. Workflows that do not fit fail in the next moments, and are kept for the next version"
            ),
            (None, Some(earlier)) => format!(
                "Nothing was changed: the cluster runs version {version}. To go further back: outrigger rollback --to {earlier}"
            ),
            (None, None) => format!("Nothing was changed: the cluster runs version {version}"),
        }];
        lines.extend(
            (!staying.is_empty()).then(|| format!("The tables keep {}", staying.join(", "))),
        );
        lines.extend(laggards(client, version).await);
        if let Some(bad) = barred {
            lines.extend(work_left_by(client, bad).await);
        }
        let json = json!({ "version": version.to_string(), "rolled_back": barred.map(|it| it.to_string()), "staying": staying });
        Ok(Report::new(lines.join("\n"), json))
    }
}

/// The rollback has happened, whether or not the tables can tell.
async fn work_left_by(client: &Client, bad: Version) -> Option<String> {
    let selection = Selection::of(client, Meant::Named(bad)).await.ok()?;
    let doubts = selection.doubts().await.ok()?;
    Some(match selection.counts().await.ok()? {
        Some(counts) => format!(
            "The work that it has created goes on with its arguments ({counts}). To see it: outrigger drop --version {bad}{doubts}"
        ),
        None => format!("No work that it has created waits{doubts}"),
    })
}

/// Returns a line for each node that does not run this version soon.
async fn laggards(client: &Client, version: Version) -> Vec<String> {
    let (since, mut lines) = (Instant::now(), Vec::new());
    for (at, status) in client.ask_all().await {
        let Ok(status) = status else {
            lines.push(format!("warning: {at} does not answer. It follows when it is back"));
            continue;
        };
        let node = (at, status);
        while program_of(client, &node).await.is_none_or(|it| it.running != Some(version)) {
            if since.elapsed() > SHORT_WAIT {
                lines.push(format!(
                    "warning: {} does not run that version yet; see `outrigger status --all`",
                    node.1.name
                ));
                break;
            }
            sleep(INTERVAL).await;
        }
    }
    lines
}

async fn program_of(client: &Client, node: &(Endpoint, NodeStatus)) -> Option<ProgramStatus> {
    let ask = nodes::call(client.options(), node, async |node| {
        node.program(tarpc::context::current()).await.map(Ok::<_, &str>)
    });
    ask.await.ok()
}

/// Returns when the leader runs this version.
async fn wait_for(client: &Client, version: Version) -> Result<(), CliError> {
    let since = Instant::now();
    loop {
        let leader = nodes::leader(client).await?;
        let program = program_of(client, &leader).await.filter(|_| leader.1.is_leader());
        if let Some(other) = program.as_ref().and_then(|it| it.cluster).filter(|it| *it != version)
        {
            return Err(CliError::Timers(anyhow!(
                "the cluster has gone on to version {other}. `outrigger status --all` says why"
            )));
        } else if program.is_some_and(|it| it.running == Some(version))
            && leader.1.machine_state().is_normal()
        {
            return Ok(());
        } else if since.elapsed() > ROLLBACK_LIMIT {
            return Err(CliError::Timers(anyhow!(
                "the rollback to {version} is in the log, but the leader does not run that version yet: {}",
                leader.1.state_machine
            )));
        }
        sleep(INTERVAL).await;
    }
}
