//! The command `effects`, and how `status` shows them.

use std::collections::BTreeMap;

use clap::Subcommand;
use protocol::client::backups::age_text;
use protocol::client::effects::{EffectsAnswer, EffectsRequest, EffectsStatus, WaitingEffect};
use protocol::client::operator::Request;
use protocol::internal::brakes::Brakes;
use protocol::internal::later_effects::LaterEffect;
use protocol::machine::failure::one_line;
use serde_json::{Value, json};

use super::error::CliError;
use super::output::{Format, Report, row, table};
use super::rows::RowFormat;
use super::{later_effects, nodes};
use crate::Client;

/// What to do with the effects.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Action {
    /// List the effects that wait, the oldest first. This is the default
    List,
    /// Try an effect again now, without waiting for its next attempt
    Retry {
        /// As in the list [default: all]
        id: Option<String>,
    },
    /// Give up an effect. The program gets an error for it
    Drop {
        /// As in the list
        id: String,
    },
    /// Let a cluster that began with --load perform effects
    ///
    /// The old cluster may have performed the waiting ones: see `after-restore`. Drop those first that
    /// must not happen twice.
    Resume,
    /// Let one held effect go out, before `resume`
    Release {
        /// As in the list
        id: String,
    },
    /// List what the old cluster has done after the moment at which its archive was loaded
    AfterRestore {
        /// How to print the rows
        #[arg(long, value_name = "FORMAT", default_value = "table")]
        format: RowFormat,
    },
}

pub(super) async fn ask(
    client: &Client,
    request: &EffectsRequest,
) -> Result<EffectsAnswer, CliError> {
    let leader = nodes::leader(client).await?;
    let answer = nodes::call(client.options(), &leader, async |node| {
        node.effects(tarpc::context::current(), request.clone()).await
    });
    answer.await.map_err(CliError::Effects)
}

pub(super) async fn run(
    client: &Client,
    action: Option<Action>,
    output: Format,
) -> Result<Report, CliError> {
    let request = match action.unwrap_or(Action::List) {
        Action::List => EffectsRequest::List,
        Action::Retry { id } => EffectsRequest::Retry(id),
        Action::Drop { id } => EffectsRequest::Drop(id),
        Action::Resume => EffectsRequest::Resume,
        Action::AfterRestore { format } => return later_effects::run(client, format, output).await,
        Action::Release { id } => {
            let (leader, request) =
                (super::timers::leader(client).await?, Request::ReleaseEffect { id: id.clone() });
            leader.call::<EffectsAnswer>(&request, client.options().timeout).await?;
            return Ok(Report::new(
                format!("Success! {id} is tried now"),
                json!({ "released": id }),
            ));
        }
    };
    let answer = ask(client, &request).await?;
    let mut json = json!(answer.status);
    json["effects"] = answer.effects.iter().map(to_json).collect();
    // An older node knows neither, and only an admin may read the second.
    let brakes = super::brakes::state(client).await.unwrap_or_default();
    let is_after_restore = answer.status.is_held && request == EffectsRequest::List;
    let later =
        if is_after_restore { later_effects::fetch(client).await.ok().flatten() } else { None };
    let states = later.iter().flatten().map(|it| (&*it.id, it)).collect();
    let mut lines = vec![text(&request, &answer, &Holds { brakes: &brakes, states })];
    lines.extend(later.as_deref().map(|all| {
        let more =
            if all.is_empty() { "" } else { ". `outrigger effects after-restore` lists them" };
        later_effects::sentence(all) + more
    }));
    lines.extend(brakes.warnings(protocol::wall_clock_ms()));
    Ok(Report::new(lines.join("\n"), json))
}

/// Why effects do not start.
struct Holds<'a> {
    brakes: &'a Brakes,
    /// What has become of them in the old cluster, by the id for their receiver.
    states: BTreeMap<&'a str, &'a LaterEffect>,
}

fn text(
    request: &EffectsRequest,
    EffectsAnswer { status, effects }: &EffectsAnswer,
    holds: &Holds<'_>,
) -> String {
    match (request, effects.first()) {
        (EffectsRequest::Retry(Some(_)), Some(it)) if it.next_in_ms.is_none() => {
            format!("{} is running now", it.summary.id)
        }
        (EffectsRequest::Retry(Some(_)), Some(it)) => {
            format!("Success! {} is tried again now", it.summary.id)
        }
        (EffectsRequest::Retry(None), Some(_)) => {
            format!("Success! All effects are tried again now ({})", line(status))
        }
        (EffectsRequest::Drop(_), Some(it)) => {
            let running =
                it.next_in_ms.map_or(", but its running attempt may still succeed", |_| "");
            format!("Success! {} is dropped{running}", it.summary.id)
        }
        (EffectsRequest::Resume, _) if status.is_held => {
            format!("Success! Effects are performed from now on; {} were held", status.waiting)
        }
        (EffectsRequest::Resume, _) => "Effects are not held. Nothing was changed".to_owned(),
        (_, None) => format!("Effects: {}", line(status)),
        (_, Some(_)) => {
            let heads = row(["ID", "NAME", "AGE", "ATTEMPTS", "NEXT", "DATA", "LAST ERROR"]);
            let rows = effects.iter().map(|effect| cells(effect, status.is_held, holds));
            let rest = if status.waiting > effects.len() as u64 {
                format!("; these are the oldest {}", effects.len())
            } else {
                String::new()
            };
            let table = table(&[heads].into_iter().chain(rows).collect::<Vec<_>>());
            format!("{table}\n\nEffects: {}{rest}", line(status))
        }
    }
}

fn cells(effect: &WaitingEffect, is_held: bool, holds: &Holds<'_>) -> Vec<String> {
    let WaitingEffect { summary, age_ms, attempts, next_in_ms, error } = effect;
    let next = match next_in_ms {
        None => "running".to_owned(),
        _ if is_held => match summary.id.rsplit('-').next().and_then(|id| holds.states.get(id)) {
            Some(LaterEffect { state, args, .. }) => {
                // Its receiver would drop it, although it is another request. The list has only the beginning of long ones.
                let is_same =
                    |it: &String| one_line(it).starts_with(summary.data.trim_end_matches('…'));
                let other =
                    if args.as_ref().is_none_or(is_same) { "" } else { ", WITH OTHER ARGUMENTS" };
                format!("held; {} in the old cluster{other}", state.words())
            }
            None => "held".to_owned(),
        },
        _ if holds.brakes.stops_effect(&summary.name) => "paused".to_owned(),
        Some(0) => "now".to_owned(),
        Some(ms) => format!("in {}", age_text(ms.next_multiple_of(1000))),
    };
    let (age, attempts) = (age_text(*age_ms), attempts.to_string());
    let error = error.as_deref().unwrap_or("-");
    row([&summary.id, &summary.name, &age, &attempts, &next, &summary.data, error])
}

fn to_json(
    WaitingEffect { summary, age_ms, attempts, next_in_ms, error }: &WaitingEffect,
) -> Value {
    json!({
        "id": summary.id, "name": summary.name, "time_ms": summary.time_ms, "data": summary.data,
        "age_ms": age_ms, "attempts": attempts, "next_in_ms": next_in_ms, "error": error,
    })
}

/// Says how many effects wait.
pub(super) fn line(status: &EffectsStatus) -> String {
    let held = if status.is_held { " (held until `outrigger effects resume`)" } else { "" };
    match status.waiting {
        0 => format!("none waiting{held}"),
        count => format!("{count} waiting{held}"),
    }
}
