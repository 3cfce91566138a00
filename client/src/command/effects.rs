//! The command `effects`, and how `status` shows them.

use std::collections::BTreeMap;

use anyhow::anyhow;
use clap::Subcommand;
use protocol::client::backups::age_text;
use protocol::client::effects::{EffectsAnswer, EffectsRequest, EffectsStatus, WaitingEffect};
use protocol::client::operator::Request;
use protocol::internal::shortened;
use protocol::machine::agenda::Position;
use protocol::machine::failure::one_line;
use protocol::tables::brakes::Brakes;
use protocol::tables::edits::{Bulk, MAX_SELECTED};
use protocol::tables::functions::Functions;
use protocol::tables::later_effects::LaterEffect;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::error::CliError;
use super::output::{Format, Report, can_ask, confirms, row, table, utc};
use super::own_tables::{self, cell};
use super::rows::RowFormat;
use super::selection::{self, List, Meant};
use super::{later_effects, nodes};
use crate::Client;

const SHOWN_CHARS: usize = 100;
const SHOWN_GIVEN_UP: usize = 10;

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
    /// Let the keys of dropped effects have other arguments
    ///
    /// A receiver drops a request whose id it knows. So first make sure that it has not got these.
    FreeKey {
        /// As the error or `outrigger drop` names them
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
    },
    /// Let a cluster that began with --load perform effects
    ///
    /// An effect that the archive shows as done ends with that outcome, and is not repeated. The old cluster may have
    /// begun others: see `after-restore`. Drop those first that must not happen twice.
    Resume {
        /// Needed after a restore without --replaces: you have made sure that the old cluster is off, and stays off
        #[arg(long)]
        old_cluster_is_off: bool,
    },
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
    let leader = if *request == EffectsRequest::List {
        nodes::leader(client).await?
    } else {
        nodes::elected(client).await?
    };
    let answer = nodes::call(client.options(), &leader, async |node| {
        node.effects(tarpc::context::current(), request.clone()).await
    });
    answer.await.map_err(CliError::Effects)
}

pub(super) async fn run(
    client: &Client,
    version: Option<Meant>,
    action: Option<Action>,
    output: Format,
) -> Result<Report, CliError> {
    if let Some(version) = version {
        return selection::list(
            client,
            version,
            List::Effects,
            matches!(action, None | Some(Action::List)),
        )
        .await;
    }
    let request = match action.unwrap_or(Action::List) {
        Action::List => EffectsRequest::List,
        Action::Retry { id } => EffectsRequest::Retry(id),
        Action::Drop { id } => EffectsRequest::Drop(id),
        Action::Resume { old_cluster_is_off } => {
            if !old_cluster_is_off {
                check_old_cluster_is_off(client).await?;
            }
            EffectsRequest::Resume
        }
        Action::FreeKey { ids } => return free_keys(client, &ids).await,
        Action::AfterRestore { format } => return later_effects::run(client, format, output).await,
        Action::Release { id } => {
            let (leader, request) =
                (own_tables::elected(client).await?, Request::ReleaseEffect { id: id.clone() });
            leader.call::<EffectsAnswer>(&request, client.options().timeout).await?;
            return Ok(Report::new(
                format!("Success! {id} is tried now"),
                json!({ "released": id }),
            ));
        }
    };
    let answer = match (ask(client, &request).await, &request) {
        (Err(unknown), EffectsRequest::Drop(id)) => {
            return drop_paused(client, id).await.ok_or(unknown);
        }
        (answer, _) => answer?,
    };
    let mut json = json!(answer.status);
    let functions = own_tables::functions(client).await.filter(|_| request == EffectsRequest::List);
    let ids = answer.effects.iter().map(|effect| &effect.summary.id);
    let whole = if functions.is_some() {
        own_tables::arguments_of(client, "outrigger_effects", ids).await
    } else {
        BTreeMap::new()
    };
    json["effects"] = answer.effects.iter().map(|effect| to_json(effect, &whole)).collect();

    // The list is useful without these two, and only an admin may read the second.
    let brakes = super::brakes::state(client).await.unwrap_or_default();
    let is_after_restore = answer.status.is_held && request == EffectsRequest::List;
    let later = if is_after_restore { later_effects::fetch(client).await.ok() } else { None };
    let states = later.iter().flatten().map(|it| (&*it.id, it)).collect();
    let mut lines = vec![text(&request, &answer, &Holds { brakes: &brakes, states, whole })];
    if let Some(Functions { given_up, paused_versions, .. }) = &functions {
        lines.extend(paused_versions.iter().map(|version| {
            format!("Those of the paused version {version} are in `outrigger effects --version {version}`")
        }));
        let given_up =
            if given_up.is_empty() { Vec::new() } else { given_up_lately(client).await? };
        lines.extend(table_of_given_up(&given_up));
        json["given_up"] = json!(given_up);
    }
    lines.extend(later.as_deref().map(|all| {
        let more =
            if all.is_empty() { "" } else { ". `outrigger effects after-restore` lists them" };
        later_effects::sentence(all) + more
    }));
    lines.extend(brakes.warnings(protocol::wall_clock_ms()));
    Ok(Report::new(lines.join("\n"), json))
}

/// Unless a note stops the old cluster, only the operator can know that.
async fn check_old_cluster_is_off(client: &Client) -> Result<(), CliError> {
    let restoration = later_effects::lineage(client).await?.restoration;
    let listed = ask(client, &EffectsRequest::List).await;
    let is_held = listed.map_or(restoration.is_some(), |answer| answer.status.is_held);
    if !is_held || restoration.is_some_and(|it| it.is_successor) {
        return Ok(());
    }

    let risk = "restore has not stopped the old cluster, so both could perform the same effects";
    if can_ask() && confirms(&format!("The {risk}. Is the old cluster off, and does it stay off?"))?
    {
        return Ok(());
    }
    Err(CliError::Effects(anyhow!(
        "nothing was changed: the {risk}. If that cluster is off and stays off, or if you want the effects of this copy in a test: \
         outrigger effects resume --old-cluster-is-off"
    )))
}

/// The leader does not list the effects of a paused version, but its tables have them.
async fn drop_paused(client: &Client, id: &str) -> Option<Report> {
    let at = Position::of(id)?;
    own_tables::functions(client).await.filter(|it| !it.paused_versions.is_empty())?;
    let sql = "SELECT 1 FROM outrigger_effects WHERE entry = ? AND number = ? AND instr(entry || '-' || number || '-' || id, ?) = 1";
    own_tables::select::<Value>(client, sql, json!([at.0, at.1, id])).await.ok()?.pop()?;

    let handled = selection::many(client, Bulk::DropEffects, vec![id.to_owned()]).await.ok()?;
    let text = format!(
        "Success! {id} is dropped. Its version is paused, so no outcome function runs, and its workflow is parked"
    );
    (!handled.done.is_empty()).then(|| Report::new(text, json!(handled)))
}

async fn free_keys(client: &Client, ids: &[String]) -> Result<Report, CliError> {
    // The id in the list ends with the one for the receiver.
    let ids: Vec<_> =
        ids.iter().filter_map(|id| id.trim().rsplit('-').next()).map(str::to_owned).collect();
    let mut freed = Vec::new();
    for part in ids.chunks(MAX_SELECTED) {
        freed.extend(selection::many(client, Bulk::FreeKeys, part.to_vec()).await?.done);
    }

    let text = if freed.is_empty() {
        "Nothing was changed: no key has such an id".to_owned()
    } else {
        format!(
            "Success! Freed keys: {} of {}. A receiver that knows their ids still drops the next effect",
            freed.len(),
            ids.len()
        )
    };
    Ok(Report::new(text, json!({ "freed": freed })))
}

/// A row of `outrigger_given_up`.
#[derive(Deserialize, Serialize)]
struct GivenUp {
    number: u64,
    id: Option<String>,
    name: String,
    time_ms: u64,
    error: String,
    args: Option<String>,
}

/// The oldest comes first.
async fn given_up_lately(client: &Client) -> Result<Vec<GivenUp>, CliError> {
    let rows = "SELECT * FROM outrigger_given_up WHERE number > ?";
    let sql = own_tables::page(
        rows,
        "number, id, name, time_ms, error, args",
        "number",
        "octet_length(args) + 500",
    );
    let mut all = Vec::<GivenUp>::new();
    loop {
        let page =
            own_tables::select(client, &sql, json!([all.last().map_or(0, |it| it.number)])).await?;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page);
    }
}

fn table_of_given_up(all: &[GivenUp]) -> Option<String> {
    let newest = all.iter().rev().take(SHOWN_GIVEN_UP);
    let cells = newest.map(|it| {
        row([
            &utc(it.time_ms),
            &it.name,
            &cell(own_tables::or_hidden(it.args.as_ref()), SHOWN_CHARS),
            &cell(&it.error, usize::MAX),
        ])
    });
    let rows: Vec<_> =
        [row(["GIVEN UP", "NAME", "DATA", "LAST ERROR"])].into_iter().chain(cells).collect();
    (!all.is_empty()).then(|| {
        format!("\n{}\n\nGiven up: {}. --output json has all of them", table(&rows), all.len())
    })
}

/// Why effects do not start.
struct Holds<'a> {
    brakes: &'a Brakes,
    /// What has become of them in the old cluster, by the id for their receiver.
    states: BTreeMap<&'a str, &'a LaterEffect>,
    /// Their arguments, by their ids. The leader's list has only the beginning of long ones.
    whole: BTreeMap<&'a String, String>,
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
            let is_cut = table.contains('…') && !holds.whole.is_empty();
            let way = if is_cut { ". --output json has the whole data" } else { "" };
            format!("{table}\n\nEffects: {}{rest}{way}", line(status))
        }
    }
}

fn cells(effect: &WaitingEffect, is_held: bool, holds: &Holds<'_>) -> Vec<String> {
    let WaitingEffect { summary, age_ms, attempts, next_in_ms, error } = effect;
    let whole = holds.whole.get(&summary.id);
    let next = match next_in_ms {
        None => "running".to_owned(),
        _ if is_held => match summary.id.rsplit('-').next().and_then(|id| holds.states.get(id)) {
            Some(old) => format!("held; {} in the old cluster", old.state.words()),
            None => "held".to_owned(),
        },
        _ if holds.brakes.stops_effect(&summary.name) => "paused".to_owned(),
        Some(0) => "now".to_owned(),
        Some(ms) => format!("in {}", age_text(ms.next_multiple_of(1000))),
    };
    let (age, attempts) = (age_text(*age_ms), attempts.to_string());
    let data =
        whole.map_or_else(|| summary.data.clone(), |args| shortened(&one_line(args), SHOWN_CHARS));
    let error = error.as_deref().unwrap_or("-");
    row([&summary.id, &summary.name, &age, &attempts, &next, &data, error])
}

fn to_json(
    WaitingEffect { summary, age_ms, attempts, next_in_ms, error }: &WaitingEffect,
    whole: &BTreeMap<&String, String>,
) -> Value {
    let data = whole.get(&summary.id).unwrap_or(&summary.data);
    json!({
        "id": summary.id, "name": summary.name, "time_ms": summary.time_ms, "data": data,
        "is_shortened": !whole.contains_key(&summary.id) && data.ends_with('…'),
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
