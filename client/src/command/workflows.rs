//! The command `workflows`. It reads the node's own tables with SQL, and changes them with [`edits`].

use std::fmt::Write;

use clap::{Args, Subcommand, ValueEnum};
use protocol::tables::HIDDEN;
use protocol::tables::edits::{self, Bulk, Edit};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::error::CliError;
use super::output::{Report, row, table, utc};
use super::own_tables::{cell, edit, failure, has_table, or_hidden, page, select};
use super::selection::{Meant, Selection, workflows_of_version};
use crate::Client;

/// Characters of a value in a table.
const SHOWN_CHARS: usize = 60;
/// The same for the arguments, the result and the error of the workflow that is shown.
const FACT_CHARS: usize = 1000;
/// A list reads so much of each error, because an answer has a limit. A longer one is then read alone.
const LISTED_ERROR_CHARS: usize = 300;

/// Arguments of `workflows`.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Workflows {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    filter: Filter,
}

#[derive(Args, Debug)]
struct Filter {
    /// Only those in this state
    #[arg(long)]
    state: Option<State>,
    /// Only those of this function
    #[arg(long)]
    name: Option<String>,
    /// Only those whose id begins with this text
    #[arg(long)]
    prefix: Option<String>,
    /// Only those that this version has started
    #[arg(long, value_name = "VERSION")]
    version: Option<Meant>,
    /// With --version: also the older ones that have taken a step in it
    #[arg(long, requires = "version")]
    continued: bool,
    /// Most workflows that are shown
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
}

#[derive(Clone, Copy, Debug, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
enum State {
    Running,
    Failed,
    Parked,
    Done,
    Refused,
    Cancelled,
    Dropped,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the workflows, the newest first. This is the default
    List(Filter),
    /// Show the steps of a workflow with their times and results, and what it waits for
    Show(Id),
    /// Send a message to a workflow
    Send {
        #[command(flatten)]
        to: Id,
        /// The name of the message's type
        name: String,
        /// The message
        #[arg(default_value = "{}")]
        json: String,
    },
    /// Raise Cancelled in a workflow, so that it can compensate
    Cancel(Id),
    /// Let a failed or parked workflow go on. Exit code 1 if it fails again
    ///
    /// If the workflow has not caught the refusal of a step, that step runs again.
    Retry(Retry),
    /// Let a workflow rest until `retry`. No upgrade is refused for it
    Park(Id),
    /// End a workflow at once, without its compensation
    Drop(Id),
    /// Delete a workflow that has ended, with its arguments and results. Its id is free again
    Delete(Which),
}

#[derive(Args, Debug)]
struct Id {
    /// As in the list
    id: String,
}

#[derive(Args, Debug)]
struct Which {
    /// As in the list
    #[arg(required_unless_present = "version")]
    id: Option<String>,
    /// All that this version has started. `delete` then takes only the dropped ones
    #[arg(long, value_name = "VERSION", conflicts_with = "id")]
    version: Option<Meant>,
    /// With --version: also the older ones that have taken a step in it
    #[arg(long, requires = "version")]
    continued: bool,
}

#[derive(Args, Debug)]
struct Retry {
    #[command(flatten)]
    which: Which,
    /// With --version: only the parked ones, so that no refused step runs again
    #[arg(long, requires = "version")]
    parked: bool,
}

/// The fields are the columns of [`COLUMNS`].
#[derive(Deserialize, Serialize)]
struct Listed {
    id: String,
    name: String,
    state: String,
    started_ms: u64,
    ended_ms: Option<u64>,
    is_cancelled: u8,
    /// The first of its open steps.
    waits_for: Option<String>,
    error: Option<String>,
    cancelled_too_late: u8,
    /// The words after `resume` that let it go on.
    pause: Option<String>,
}

impl Listed {
    async fn complete(&mut self, client: &Client) -> Result<(), CliError> {
        if self.error.as_ref().is_some_and(|error| error.chars().count() >= LISTED_ERROR_CHARS) {
            let sql = "SELECT error FROM outrigger_workflows WHERE id = ?";
            let whole: Vec<[Option<String>; 1]> = select(client, sql, json!([self.id])).await?;
            self.error = whole.concat().pop().flatten();
        }
        Ok(())
    }
}

const TOO_LATE: &str = "a cancellation came too late";
/// Below level 13, the tables lack the last two columns. Such a name then means the column of the outer query.
const COLUMNS: &str = "id, name, state, started_ms, ended_ms, is_cancelled, \
    (SELECT trim(kind || ' ' || s.name) FROM outrigger_steps s WHERE workflow = w.id AND s.ended_ms IS NULL ORDER BY number), substr(error, 1, 300), \
    (SELECT (SELECT cancelled_too_late FROM outrigger_workflows WHERE id = w.id) FROM (SELECT NULL AS cancelled_too_late)) IS 1, \
    (SELECT (SELECT max(waits_for) FROM outrigger_work WHERE workflow = w.id) FROM (SELECT NULL AS waits_for))";

#[derive(Deserialize, Serialize)]
struct Step {
    number: u32,
    /// The number of the first step of its `all` or `first`.
    wait: u32,
    kind: String,
    name: String,
    args: Option<String>,
    began_ms: u64,
    ended_ms: Option<u64>,
    value: Option<String>,
    refusal: Option<String>,
    /// The id of its effect or its child.
    link: Option<String>,
    timer: Option<String>,
    due_ms: Option<u64>,
}

async fn has_workflows(client: &Client) -> Result<bool, CliError> {
    has_table(client, "outrigger_workflows").await
}

impl Which {
    /// Returns the id, unless it means the workflows of a version. Then it acts on those.
    async fn one_or_all(
        self,
        client: &Client,
        action: Bulk,
        states: &'static str,
    ) -> Result<Result<Id, Report>, CliError> {
        let Some(version) = self.version else {
            return Ok(Ok(Id { id: self.id.unwrap_or_default() }));
        };
        let verb = if action == Bulk::RetryWorkflows { "Retried" } else { "Deleted" };
        let mut selection = Selection::of(client, version).await?;
        selection.with_continued = self.continued;
        selection.of_workflows = states;

        let ids = selection.act_on_workflows(action).await?;
        let text = format!("{verb} workflows: {}{}", ids.len(), selection.doubts().await?);
        Ok(Err(Report::new(text, json!({ "ids": ids }))))
    }
}

impl Workflows {
    pub(super) async fn run(self, client: &Client) -> Result<Report, CliError> {
        let (Id { id }, action) = match self.action.unwrap_or(Action::List(self.filter)) {
            Action::List(filter) => return list(client, &filter).await,
            Action::Show(Id { id }) => return show(client, &id).await,
            Action::Send { to, name, json } => (to, edits::Action::Send(name, json)),
            Action::Cancel(id) => (id, edits::Action::Cancel),
            Action::Retry(Retry { which, parked }) => {
                let states =
                    if parked { "state = 'parked'" } else { "state IN ('failed', 'parked')" };
                match which.one_or_all(client, Bulk::RetryWorkflows, states).await? {
                    Ok(id) => (id, edits::Action::Retry),
                    Err(report) => return Ok(report),
                }
            }
            Action::Park(id) => (id, edits::Action::Park),
            Action::Drop(id) => (id, edits::Action::Drop),
            Action::Delete(which) => {
                match which.one_or_all(client, Bulk::DeleteWorkflows, "state = 'dropped'").await? {
                    Ok(id) => (id, edits::Action::Delete),
                    Err(report) => return Ok(report),
                }
            }
        };
        let (is_retry, needs_function) = (
            action == edits::Action::Retry,
            !matches!(action, edits::Action::Park | edits::Action::Drop),
        );
        let is_cancellation = action == edits::Action::Cancel;
        let after = edit(client, &Edit::Workflow { id: id.clone(), action }).await?;
        let (state, error) =
            (after["state"].as_str().unwrap_or("deleted"), after["error"].as_str());
        let is_too_late = is_cancellation && after["cancelled_too_late"] == true;
        let has_failed = is_retry && state == "failed" || is_too_late;
        let mut text = match state {
            _ if is_too_late => {
                format!("The cancellation came too late: the workflow {id} is {state}")
            }
            "failed" if is_retry => format!("The workflow {id} has failed again"),
            "failed" | "parked" if is_cancellation => {
                format!(
                    "The cancellation is kept, but the workflow {id} cannot act on it while it is {state}"
                )
            }
            "failed" => format!("That is done, but the workflow {id} has failed"),
            "running" if is_cancellation => {
                format!("Success! The workflow {id} was told to cancel, and has not ended yet")
            }
            "running" if after["is_unread"] == true => {
                format!(
                    "The message is kept, but the workflow {id} does not wait for that name now; see `outrigger workflows show`"
                )
            }
            _ => format!("Success! The workflow {id} is {state}"),
        };
        if let Some(error) = error {
            let _ = write!(text, ": {}", cell(error, usize::MAX));
        }
        if needs_function && !is_retry && ["failed", "parked"].contains(&state) {
            text.push_str("\n`outrigger workflows retry` lets it go on. The next version also tries a failed workflow again");
        }
        Ok(Report::new(text, after).with_exit_code(has_failed.into()))
    }
}

async fn list(
    client: &Client,
    Filter { state, name, prefix, version, continued, limit }: &Filter,
) -> Result<Report, CliError> {
    // With a state, SQLite can use its index.
    let condition = format!(
        "{} AND {} AND coalesce(name = ?3, 1) AND coalesce(instr(id, ?4) = 1, 1)",
        version.map_or_else(|| "?1 IS NULL".to_owned(), |_| workflows_of_version(*continued)),
        if state.is_some() { "state = ?2" } else { "?2 IS NULL" }
    );
    let mut values = json!([null, state, name, prefix]);
    let mut notes = String::new();
    if let Some(version) = version {
        let mut selection = Selection::of(client, *version).await?;
        selection.with_continued = *continued;
        values[0] = json!(selection.version.to_string());
        notes = selection.doubts().await?;
    }

    let (mut listed, mut counts) = (Vec::<Listed>::new(), Vec::<(String, u64)>::new());
    if has_workflows(client).await? {
        let newest = format!(
            "SELECT id FROM outrigger_workflows WHERE {condition} ORDER BY started_ms DESC, id LIMIT {limit}"
        );
        let sql = format!(
            "SELECT {COLUMNS} FROM outrigger_workflows w WHERE id IN ({newest}) ORDER BY started_ms DESC, id"
        );
        listed = select(client, &sql, values.clone()).await?;
        for one in &mut listed {
            one.complete(client).await?;
        }
        let sql = format!(
            "SELECT state, count(*) FROM outrigger_workflows WHERE {condition} GROUP BY state"
        );
        counts = select(client, &sql, values).await?;
    }
    let cells = listed.iter().map(|it| {
        let pause = it.pause.as_ref().map(|pause| format!("`outrigger resume {pause}`"));
        let last = it
            .error
            .as_ref()
            .or(pause.as_ref())
            .or(it.waits_for.as_ref())
            .map(|it| cell(it, 2 * SHOWN_CHARS));
        let last = last.or_else(|| (it.cancelled_too_late > 0).then(|| TOO_LATE.to_owned()));
        row([
            &cell(&it.id, usize::MAX),
            &it.name,
            &it.state,
            &utc(it.started_ms),
            &last.unwrap_or_default(),
        ])
    });
    let rows: Vec<_> = [row(["ID", "NAME", "STATE", "STARTED", "WAITS FOR, OR ERROR"])]
        .into_iter()
        .chain(cells)
        .collect();
    let sums: Vec<_> = counts.iter().map(|(state, count)| format!("{count} {state}")).collect();
    let is_cut = counts.iter().map(|it| it.1).sum::<u64>() > listed.len() as u64;
    let cut =
        if is_cut { format!(". The newest {} are shown", listed.len()) } else { String::new() };
    let text = if listed.is_empty() {
        "Workflows: none".to_owned()
    } else {
        format!("{}\n\nWorkflows: {}{cut}", table(&rows), sums.join(", "))
    };
    let counts: serde_json::Map<_, _> =
        counts.into_iter().map(|(state, count)| (state, count.into())).collect();
    let brakes = super::brakes::state(client).await.unwrap_or_default();
    notes.extend(brakes.warnings(protocol::wall_clock_ms()).map(|warning| format!("\n{warning}")));
    Ok(Report::new(text + &notes, json!({ "counts": counts, "workflows": listed })))
}

async fn steps(client: &Client, id: &str) -> Result<Vec<Step>, CliError> {
    let rows = "SELECT s.*, refusal || ': ' || detail AS refused, t.entry || '-' || t.number AS timer, at_ms, s.number AS place \
                FROM outrigger_steps s LEFT JOIN outrigger_work t ON t.workflow = s.workflow AND step = s.number \
                WHERE s.workflow = ? AND s.number > ?";
    let columns =
        "number, wait, kind, name, args, began_ms, ended_ms, value, refused, link, timer, at_ms";
    let bytes = "octet_length(args) + octet_length(coalesce(value, refused, '')) + 300";
    let sql = page(rows, columns, "place", bytes);

    let mut all = Vec::new();
    loop {
        let page: Vec<Step> = select(client, &sql, json!([id, all.len()])).await?;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page);
    }
}

/// Returns the name, the time and the value of each.
async fn unread_messages(
    client: &Client,
    id: &str,
) -> Result<Vec<(String, u64, Option<String>)>, CliError> {
    let rows = "SELECT * FROM outrigger_messages WHERE workflow = ? AND (entry, number) > (?, ?)";
    let sql = page(
        rows,
        "entry, number, name, time_ms, value",
        "entry, number",
        "octet_length(value) + 200",
    );

    let mut all = Vec::new();
    let mut last = [0; 2];
    loop {
        let page: Vec<(u64, u64, String, u64, Option<String>)> =
            select(client, &sql, json!([id, last[0], last[1]])).await?;
        if page.is_empty() {
            return Ok(all);
        }
        for (entry, number, name, time_ms, value) in page {
            last = [entry, number];
            all.push((name, time_ms, value));
        }
    }
}

impl Step {
    fn cells(&self, has_company: bool) -> Vec<String> {
        let args = self.args.as_deref().filter(|args| *args != "{}").unwrap_or_default();
        let what = cell(format!("{} {} {args}", self.kind, self.name).trim_end(), SHOWN_CHARS);
        let took = self.ended_ms.map(|ms| match ms.saturating_sub(self.began_ms) {
            ms @ ..10_000 => format!("{ms} ms"),
            ms @ ..600_000 => format!("{} s", ms / 1_000),
            ms @ ..36_000_000 => format!("{} min", ms / 60_000),
            ms => format!("{} h", ms / 3_600_000),
        });
        let outcome = match (
            self.value.as_ref().or(self.refusal.as_ref()),
            &self.link,
            self.timer.as_ref().zip(self.due_ms),
        ) {
            (Some(outcome), ..) => cell(outcome, SHOWN_CHARS),
            (None, ..) if self.args.is_none() && self.ended_ms.is_some() => HIDDEN.to_owned(),
            (None, Some(link), _) if self.kind == "effect" => {
                format!("waits for the effect {link}; see `outrigger effects`")
            }
            (None, Some(link), _) => format!("waits for the workflow {}", cell(link, usize::MAX)),
            (None, None, Some((timer, at_ms))) => {
                format!("waits until {} (timer {timer})", utc(at_ms))
            }
            (None, None, None) => "waits".to_owned(),
        };
        let number = if has_company {
            format!("{} (with {})", self.number, self.wait)
        } else {
            self.number.to_string()
        };
        row([&number, &what, &utc(self.began_ms), &took.unwrap_or_default(), &outcome])
    }
}

async fn show(client: &Client, id: &str) -> Result<Report, CliError> {
    let missing =
        || failure(&format!("there is no workflow {id:?}; `outrigger workflows` lists them"));
    has_workflows(client).await?.then_some(()).ok_or_else(missing)?;
    let sql = format!("SELECT {COLUMNS} FROM outrigger_workflows w WHERE id = ?");
    let mut it: Listed = select(client, &sql, json!([id])).await?.pop().ok_or_else(missing)?;
    it.complete(client).await?;
    let sql = "SELECT args, result, parent FROM outrigger_workflows WHERE id = ?";
    let [args, result, parent]: [Option<String>; 3] =
        select(client, sql, json!([id])).await?.pop().ok_or_else(missing)?;
    let messages = unread_messages(client, id).await?;
    let steps = steps(client, id).await?;

    let state = match it {
        Listed { cancelled_too_late: 1.., .. } => format!("{}; {TOO_LATE}", it.state),
        Listed { is_cancelled: 1.., ended_ms: None, .. } => {
            format!("{}, and was told to cancel", it.state)
        }
        Listed { .. } => it.state.clone(),
    };
    let facts = [
        ("workflow", Some(format!("{} {}", it.name, or_hidden(args.as_ref())))),
        ("state", Some(state)),
        ("paused", it.pause.as_ref().map(|pause| format!("until `outrigger resume {pause}`"))),
        ("parent", parent.clone()),
        ("started", Some(utc(it.started_ms))),
        ("ended", it.ended_ms.map(utc)),
        ("result", result.clone()),
        ("error", it.error.clone()),
    ];
    let facts: Vec<_> = facts
        .into_iter()
        .filter_map(|(name, it)| Some(row([name, &cell(&it?, FACT_CHARS)])))
        .collect();
    let mut text = table(&facts);
    let mut add = |head: Vec<String>, rows: Vec<Vec<String>>| {
        if !rows.is_empty() {
            let _ = write!(text, "\n\n{}", table(&[vec![head], rows].concat()));
        }
    };
    add(
        row(["STEP", "WHAT", "BEGAN", "TOOK", "OUTCOME"]),
        steps.iter().map(|it| it.cells(it.wait != it.number)).collect(),
    );
    let unread = messages.iter().map(|(name, at_ms, value)| {
        row([name, &utc(*at_ms), &cell(or_hidden(value.as_ref()), SHOWN_CHARS)])
    });
    add(row(["UNREAD MESSAGE", "SENT", "VALUE"]), unread.collect());
    if text.contains('…') {
        text.push_str("\n\n--output json has the whole values");
    }
    let messages: Vec<_> = messages
        .iter()
        .map(|(name, at_ms, value)| json!({ "name": name, "time_ms": at_ms, "value": value }))
        .collect();
    Ok(Report::new(
        text,
        json!({ "workflow": it, "args": args, "result": result, "parent": parent, "steps": steps, "messages": messages }),
    ))
}
