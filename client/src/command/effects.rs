//! The command `effects`, and how `status` shows them.

use clap::Subcommand;
use protocol::client::backups::age_text;
use protocol::client::effects::{EffectsAnswer, EffectsRequest, EffectsStatus, WaitingEffect};
use serde_json::{Value, json};

use super::error::CliError;
use super::nodes;
use super::output::{Report, row, table};
use crate::Client;

/// What to do with the effects.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Action {
    /// List the effects that wait, the oldest first. This is the default
    List,
    /// Try an effect again now, without waiting for the end of its pause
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
    /// The old cluster may have performed the waiting ones. Drop those first that must not happen
    /// twice.
    Resume,
}

pub(super) async fn run(client: &Client, action: Option<Action>) -> Result<Report, CliError> {
    let request = match action.unwrap_or(Action::List) {
        Action::List => EffectsRequest::List,
        Action::Retry { id } => EffectsRequest::Retry(id),
        Action::Drop { id } => EffectsRequest::Drop(id),
        Action::Resume => EffectsRequest::Resume,
    };
    let leader = nodes::leader(client).await?;
    let answer = nodes::call(client.options(), &leader, async |node| {
        node.effects(tarpc::context::current(), request.clone()).await
    });
    let answer = answer.await.map_err(CliError::Effects)?;
    let mut json = json!(answer.status);
    json["effects"] = answer.effects.iter().map(to_json).collect();
    Ok(Report::new(text(&request, &answer), json))
}

fn text(request: &EffectsRequest, EffectsAnswer { status, effects }: &EffectsAnswer) -> String {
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
            let rows = effects.iter().map(|effect| cells(effect, status.is_held));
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

fn cells(effect: &WaitingEffect, is_held: bool) -> Vec<String> {
    let WaitingEffect { summary, age_ms, attempts, next_in_ms, error } = effect;
    let next = match next_in_ms {
        _ if is_held => "held".to_owned(),
        None => "running".to_owned(),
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
