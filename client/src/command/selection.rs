//! The work that one version has begun: the flag `--version` of the three lists, and the command `drop`.
//!
//! The selection is SQL, so what a drop shows is what it drops. It reads pages, and the edits name their ids.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::str::FromStr;

use clap::Args;
use protocol::client::operator::Request;
use protocol::machine::agenda::Position;
use protocol::machine::versions::Version;
use protocol::tables::brakes::Brakes;
use protocol::tables::edits::{Bulk, Edit, Handled, MAX_SELECTED};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::error::CliError;
use super::output::{Report, row, table};
use super::own_tables::{self, cell, edit, failure, has_table, select};
use crate::Client;

const SHOWN_ROWS: usize = 50;
const SHOWN_CHARS: usize = 120;
/// Work can queue more work while it is dropped, so a drop looks again, up to so many times.
const ROUNDS: usize = 10;
const CHOOSE: &str = "Some of this work may be right and needed, so add --name with the functions whose work is wrong, or --all";
const WHOLE: &str = "--output json has all, with their whole arguments";

/// A value of `--version`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Meant {
    Named(Version),
    /// By the last rollback.
    RolledBack,
}

impl FromStr for Meant {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "rolled-back" {
            return Ok(Self::RolledBack);
        }
        Version::parse(text.trim())
            .map(Self::Named)
            .ok_or("write the 16 hexadecimal digits of a version, or rolled-back")
    }
}

/// The lists, in the order in which a drop takes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum List {
    Workflows,
    Effects,
    Timers,
    /// The effects of dropped workflows that have succeeded. Whoever begins those again must know them.
    Sent,
}

/// The open children, the open effects, and the effects that have succeeded, of the workflows whose ids are `?1`.
const BELONGINGS: [(List, &str); 3] = [
    (
        List::Workflows,
        "SELECT w.id, w.name, w.args FROM json_each(?1) j CROSS JOIN outrigger_steps s ON s.workflow = j.value \
         CROSS JOIN outrigger_workflows w ON w.id = s.link WHERE s.kind = 'child' AND s.ended_ms IS NULL AND w.ended_ms IS NULL",
    ),
    (
        List::Effects,
        "SELECT link AS id, name, args FROM json_each(?1) j CROSS JOIN outrigger_steps s ON s.workflow = j.value \
         WHERE kind = 'effect' AND ended_ms IS NULL AND link IS NOT NULL",
    ),
    (
        List::Sent,
        "SELECT link AS id, name, args FROM json_each(?1) j CROSS JOIN outrigger_steps s ON s.workflow = j.value \
         WHERE kind = 'effect' AND s.value IS NOT NULL",
    ),
];
/// A workflow whose child a version has continued counts as continued, too.
const PARENTS: &str = "SELECT DISTINCT p.id, p.name, p.args FROM json_each(?1) j CROSS JOIN outrigger_workflows w ON w.id = j.value \
                       CROSS JOIN outrigger_workflows p ON p.id = w.parent WHERE p.ended_ms IS NULL";

const LISTS: [List; 3] = [List::Workflows, List::Effects, List::Timers];

impl List {
    fn word(self) -> &'static str {
        ["workflows", "effects", "timers", "sent already"][self as usize]
    }
}

/// One workflow, effect or timer.
#[derive(Deserialize, Serialize)]
struct Item {
    id: String,
    name: String,
    args: Option<String>,
    /// Whether it is a workflow that only `--continued` selects. Its arguments are those of an earlier version.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_older: bool,
}

type Work = BTreeMap<List, Vec<Item>>;

/// Arguments of `drop`.
#[derive(Args, Debug)]
pub(crate) struct Drop {
    /// The version that has created the work, as `log` names it. rolled-back stands for that of the last rollback
    #[arg(long, value_name = "VERSION")]
    version: Meant,
    /// Only the work of these functions
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    name: Vec<String>,
    /// The work of all functions, also harmless work such as a timer that ends a login
    #[arg(long, conflicts_with = "name")]
    all: bool,
    /// Also the older workflows that have taken a step in this version
    #[arg(long)]
    continued: bool,
    /// Drop it, which needs --name or --all. Otherwise it is only shown
    #[arg(long)]
    yes: bool,
}

/// Returns SQL that holds if the entry in this column is one of the version `?1`.
fn is_of_version(column: &str) -> String {
    format!(
        "(SELECT version FROM outrigger_versions WHERE first <= {column} ORDER BY first DESC LIMIT 1) IS ?1"
    )
}

/// Returns SQL that holds for the workflows of the version `?1`.
pub(super) fn workflows_of_version(with_continued: bool) -> String {
    let [began, moved] = ["began", "moved"].map(is_of_version);
    let begun = format!("{began} OR instr(origins, ?1) IS TRUE");
    if with_continued {
        format!("({begun} OR {moved} OR instr(continued, ?1) IS TRUE)")
    } else {
        format!("({begun})")
    }
}

/// Which work is meant.
pub(super) struct Selection<'a> {
    client: &'a Client,
    pub(super) version: Version,
    /// Empty stands for all.
    pub(super) names: Vec<String>,
    pub(super) with_continued: bool,
    /// SQL about the state of the workflows.
    pub(super) of_workflows: &'static str,
}

impl<'a> Selection<'a> {
    /// Refuses a version that the tables do not remember, because "none" would be untrue for it.
    pub(super) async fn of(client: &'a Client, meant: Meant) -> Result<Self, CliError> {
        let version = match meant {
            Meant::Named(version) => version,
            Meant::RolledBack => {
                let leader = own_tables::leader(client).await?;
                let brakes: Brakes =
                    leader.call(&Request::Brakes, client.options().timeout).await?;
                *brakes.barred.last().ok_or_else(|| {
                    failure("no version was rolled back. `outrigger log` names the versions")
                })?
            }
        };
        if own_tables::functions(client).await.is_none()
            || !has_table(client, "outrigger_versions").await?
        {
            return Err(failure("only the tables of a program know the version of their work"));
        }

        let sql =
            "SELECT version FROM outrigger_versions GROUP BY version ORDER BY max(first) DESC";
        let known: Vec<String> = select::<[String; 1]>(client, sql, json!([])).await?.concat();
        if !known.contains(&version.to_string()) {
            return Err(failure(&format!(
                "version {version} has run no entry, or too long ago. These have, the newest first: [{}]",
                known.join(", ")
            )));
        }
        Ok(Self {
            client,
            version,
            names: Vec::new(),
            with_continued: false,
            of_workflows: "ended_ms IS NULL",
        })
    }

    /// Returns the table and the condition, which takes [`Self::values`].
    fn source(&self, list: List) -> String {
        let entry = is_of_version("entry");
        let source = match list {
            List::Workflows => format!(
                "outrigger_workflows WHERE {} AND {}",
                self.of_workflows,
                workflows_of_version(self.with_continued)
            ),
            List::Effects => format!("outrigger_effects WHERE ({entry} OR instr(origins, ?1))"),
            // The outcome of an effect that has succeeded stays, so that the tables learn of it.
            List::Timers | List::Sent => format!(
                "outrigger_work WHERE coalesce(workflow, outcome ->> 'result') IS NULL \
                 AND (coalesce(rule, is_of_schedule) IS NULL AND {entry} OR instr(origins, ?1))"
            ),
        };
        format!("{source} AND (?2 = '[]' OR name IN (SELECT value FROM json_each(?2)))")
    }

    fn values(&self) -> Vec<Value> {
        vec![json!(self.version.to_string()), json!(json!(self.names).to_string())]
    }

    /// Returns the next items after this one.
    async fn page(&self, list: List, last: Option<&Item>) -> Result<Vec<Item>, CliError> {
        let mut values = self.values();
        let (id, place, after) = if list == List::Workflows {
            values.push(json!(last.map_or("", |item| &item.id)));
            ("id", "id", "id > ?3")
        } else {
            let at = last.and_then(|item| Position::of(&item.id)).unwrap_or_default();
            values.extend([json!(at.0), json!(at.1)]);
            let id = if list == List::Effects {
                "entry || '-' || number || coalesce('-' || id, '')"
            } else {
                "entry || '-' || number"
            };
            (id, "entry, number", "(entry, number) > (?3, ?4)")
        };

        let rows = format!("SELECT * FROM {} AND {after}", self.source(list));
        let sql = own_tables::page(
            &rows,
            &format!("{id}, name, args"),
            place,
            "octet_length(args) + 200",
        );
        select(self.client, &sql, values.into()).await
    }

    async fn all(&self, list: List) -> Result<Vec<Item>, CliError> {
        let mut all = Vec::new();
        loop {
            let page = self.page(list, all.last()).await?;
            if page.is_empty() {
                return Ok(all);
            }
            all.extend(page);
        }
    }

    async fn count(&self, list: List) -> Result<u64, CliError> {
        let sql = format!("SELECT count(*) FROM {}", self.source(list));
        Ok(select::<[u64; 1]>(self.client, &sql, self.values().into()).await?.concat().iter().sum())
    }

    /// Returns what a drop takes: the selection, and what goes with its workflows.
    async fn plan(&self) -> Result<Work, CliError> {
        let mut work = Work::new();
        for list in LISTS {
            work.insert(list, self.all(list).await?);
        }

        let mut seen: BTreeSet<_> = work
            .iter()
            .flat_map(|(list, items)| items.iter().map(|item| (*list, item.id.clone())))
            .collect();
        let parents = self.with_continued.then_some((List::Workflows, PARENTS));
        let mut done = 0;
        while let Some(next) = work[&List::Workflows][done..].chunks(MAX_SELECTED).next() {
            let ids = json!(next.iter().map(|item| &item.id).collect::<Vec<_>>()).to_string();
            done += next.len();
            for (list, rows) in BELONGINGS.into_iter().chain(parents) {
                let mut found = self.related(rows, &ids).await?;
                found.retain(|item| seen.insert((list, item.id.clone())));
                work.entry(list).or_default().append(&mut found);
            }
        }

        if self.with_continued {
            let own = Self { names: Vec::new(), with_continued: false, ..*self };
            let own: BTreeSet<_> =
                own.all(List::Workflows).await?.into_iter().map(|item| item.id).collect();
            for workflow in work.entry(List::Workflows).or_default() {
                workflow.is_older = !own.contains(&workflow.id);
            }
        }
        Ok(work)
    }

    /// Takes one of [`BELONGINGS`], and the ids of some workflows as JSON.
    async fn related(&self, rows: &str, ids: &str) -> Result<Vec<Item>, CliError> {
        let rows = format!("SELECT * FROM ({rows}) WHERE id > ?2");
        let sql = own_tables::page(&rows, "id, name, args", "id", "octet_length(args) + 200");
        let mut all = Vec::<Item>::new();
        loop {
            let page =
                select(self.client, &sql, json!([ids, all.last().map_or("", |item| &item.id)]))
                    .await?;
            if page.is_empty() {
                return Ok(all);
            }
            all.extend(page);
        }
    }

    async fn act(&self, action: Bulk, items: &[Item]) -> Result<Handled, CliError> {
        let mut all = Handled::default();
        for part in items.chunks(MAX_SELECTED) {
            let ids = part.iter().map(|item| item.id.clone()).collect();
            let Handled { done, maybe_sent } = many(self.client, action, ids).await?;
            all.done.extend(done);
            all.maybe_sent.extend(maybe_sent);
        }
        Ok(all)
    }

    /// For `workflows retry` and `workflows delete`. Returns their ids.
    pub(super) async fn act_on_workflows(&self, action: Bulk) -> Result<Vec<String>, CliError> {
        Ok(self.act(action, &self.all(List::Workflows).await?).await?.done)
    }

    /// Returns lines about work that may be the version's, although it is not selected.
    pub(super) async fn doubts(&self) -> Result<String, CliError> {
        let Self { client, version, .. } = *self;
        let mut text = String::new();

        let wider = Self {
            client,
            version,
            names: self.names.clone(),
            with_continued: true,
            of_workflows: self.of_workflows,
        };
        let continued =
            wider.count(List::Workflows).await?.saturating_sub(self.count(List::Workflows).await?);
        if continued > 0 {
            // Writing to a string cannot fail.
            let _ = write!(
                text,
                "\nOlder workflows that have taken a step in this version: {continued}. --continued selects them, too"
            );
        }

        // Only the oldest version that the tables know can have run before they knew it.
        let sql = "SELECT (SELECT count(*) FROM outrigger_workflows WHERE ended_ms IS NULL AND coalesce(began, 0) < first) \
                   + (SELECT count(*) FROM outrigger_effects WHERE entry < first) \
                   + (SELECT count(*) FROM outrigger_work WHERE entry < first AND coalesce(rule, workflow) IS NULL) \
                   FROM (SELECT * FROM outrigger_versions ORDER BY first LIMIT 1) WHERE version = ?";
        let unknown: u64 = select::<[u64; 1]>(client, sql, json!([version.to_string()]))
            .await?
            .concat()
            .iter()
            .sum();
        if unknown > 0 {
            let _ = write!(
                text,
                "\nWork from before the tables knew its version is left out: {unknown}"
            );
        }
        Ok(text)
    }

    /// Returns their numbers in words, unless there is no work.
    pub(super) async fn counts(&self) -> Result<Option<String>, CliError> {
        let mut counts = [0; 3];
        for (count, list) in counts.iter_mut().zip(LISTS) {
            *count = self.count(list).await?;
        }
        let [workflows, effects, timers] = counts;
        Ok((counts != [0; 3])
            .then(|| format!("workflows: {workflows}, effects: {effects}, timers: {timers}")))
    }

    async fn show(&self, list: List) -> Result<Report, CliError> {
        let all = self.all(list).await?;
        let shown = all.iter().take(SHOWN_ROWS);
        let cells = shown.map(|item| {
            row([
                &item.id,
                &item.name,
                &cell(own_tables::or_hidden(item.args.as_ref()), SHOWN_CHARS),
            ])
        });
        let rows: Vec<_> = [row(["ID", "NAME", "ARGUMENTS"])].into_iter().chain(cells).collect();

        let sum = format!("Of version {}, these {} wait: {}", self.version, list.word(), all.len());
        let text = if all.is_empty() { sum } else { format!("{}\n\n{sum}. {WHOLE}", table(&rows)) };
        Ok(Report::new(text + &self.doubts().await?, json!({ list.word(): all })))
    }
}

/// For `effects --version` and `timers --version`, which `is_alone` unless a subcommand follows.
pub(super) async fn list(
    client: &Client,
    version: Meant,
    list: List,
    is_alone: bool,
) -> Result<Report, CliError> {
    if !is_alone {
        return Err(failure(
            "--version only lists. `outrigger pause` and `outrigger drop` act on the work of a version",
        ));
    }
    Selection::of(client, version).await?.show(list).await
}

pub(super) async fn many(
    client: &Client,
    action: Bulk,
    ids: Vec<String>,
) -> Result<Handled, CliError> {
    let result = edit(client, &Edit::Many { action, ids }).await?;
    serde_json::from_value(result)
        .map_err(|error| failure(&format!("the answer of the tables is invalid: {error}")))
}

/// Returns a line for each function, with its first item as an example.
fn summary(work: &Work) -> Option<String> {
    let mut groups = BTreeMap::<_, (usize, &Item)>::new();
    for (list, items) in work {
        for item in items {
            groups.entry((list, item.is_older, &item.name)).or_insert((0, item)).0 += 1;
        }
    }

    let cells = groups.iter().map(|((list, is_older, name), (count, first))| {
        let kind = if *is_older { "older workflows" } else { list.word() };
        row([
            kind,
            name,
            &count.to_string(),
            &cell(own_tables::or_hidden(first.args.as_ref()), SHOWN_CHARS),
        ])
    });
    let rows: Vec<_> =
        [row(["KIND", "NAME", "COUNT", "SUCH AS"])].into_iter().chain(cells).collect();
    (!groups.is_empty()).then(|| table(&rows))
}

impl Drop {
    pub(super) async fn run(self, client: &Client) -> Result<Report, CliError> {
        let Self { version, name, all, continued, yes } = self;
        let is_chosen = all || !name.is_empty();
        let selection = Selection {
            names: name,
            with_continued: continued,
            ..Selection::of(client, version).await?
        };
        if yes && is_chosen {
            return drop_all(&selection).await;
        }
        let version = selection.version;

        let work = selection.plan().await?;
        let text = match summary(&work) {
            None => format!("No such work of version {version} waits"),
            Some(table) if yes => {
                return Err(failure(&format!("nothing was dropped. {CHOOSE}:\n\n{table}")));
            }
            Some(table) if is_chosen => {
                format!("{table}\n\nNothing was changed. To drop this work, add --yes. {WHOLE}")
            }
            Some(table) => format!("{table}\n\nNothing was changed. {CHOOSE}, and --yes. {WHOLE}"),
        };
        Ok(Report::new(text + &selection.doubts().await?, json!(work)))
    }
}

async fn drop_all(selection: &Selection<'_>) -> Result<Report, CliError> {
    let version = selection.version;
    let actions = [Bulk::DropWorkflows, Bulk::DropEffects, Bulk::DropTimers];
    let mut work = Work::new();
    let mut maybe_sent = Vec::new();

    let mut left = None;
    for _ in 0..ROUNDS {
        let plan = selection.plan().await?;
        for (list, action) in LISTS.into_iter().zip(actions) {
            maybe_sent.extend(selection.act(action, &plan[&list]).await?.maybe_sent);
        }
        for (list, items) in plan {
            work.entry(list).or_default().extend(items);
        }

        left = selection.counts().await?;
        if left.is_none() {
            break;
        }
    }
    work.entry(List::Sent).or_default();

    let mut lines = vec![summary(&work).map_or_else(
        || format!("Nothing was changed: no such work of version {version} waits"),
        |table| {
            format!(
                "{table}\n\nDropped this work, but for what was sent already. No outcome function and no compensation runs for it"
            )
        },
    )];
    lines.extend((!maybe_sent.is_empty()).then(|| {
        format!(
            "Their receivers may have got {} of these effects, because no pause is older than they are, so their keys stay taken: {}",
            maybe_sent.len(),
            shortened_list(&maybe_sent)
        )
    }));

    let parked = Selection {
        with_continued: true,
        of_workflows: "state = 'parked'",
        ..Selection::of(selection.client, Meant::Named(version)).await?
    };
    let parked = parked.count(List::Workflows).await?;
    lines.extend((parked > 0).then(|| {
        format!("Parked workflows: {parked}. After `outrigger workflows retry --version {version} --continued --parked`, each asks for its dropped step again. \
                 But if that was one of several steps of a wait, it has failed")
    }));
    lines.extend(left.iter().map(|left| {
        format!("The version keeps creating work ({left}). Take it back, or run `outrigger pause --version {version}` first")
    }));

    let mut json = json!(work);
    json["maybe_sent"] = json!(maybe_sent);
    let text = lines.join("\n") + &selection.doubts().await?;
    Ok(Report::new(text, json).with_exit_code(left.is_some().into()))
}

fn shortened_list(ids: &[String]) -> String {
    let more = if ids.len() > SHOWN_ROWS { ", and more in --output json" } else { "" };
    ids[..ids.len().min(SHOWN_ROWS)].join(" ") + more
}

/// For `pause --version` and `resume --version`.
pub(super) async fn set_pause(
    client: &Client,
    version: Meant,
    is_paused: bool,
) -> Result<Report, CliError> {
    let selection = Selection { with_continued: true, ..Selection::of(client, version).await? };
    let version = selection.version;
    let result =
        edit(client, &Edit::PauseVersion { version: version.to_string(), is_paused }).await?;
    let is_news = result["is_news"] == true;

    let counts = selection.counts().await?.unwrap_or_else(|| "none waits".to_owned());
    let text = match (is_news, is_paused) {
        (true, true) => format!(
            "Success! Paused the work that version {version} has created, and the older workflows that have taken a step in it ({counts})\n\
             The timeouts of workflows run on. To go on: outrigger resume --version {version}"
        ),
        (true, false) => format!("Success! Resumed the work of version {version} ({counts})"),
        (false, true) => {
            format!("Nothing was changed: somebody has paused version {version} already")
        }
        (false, false) => format!("Nothing was changed: nobody has paused version {version}"),
    };
    Ok(Report::new(text, json!({ "version": version.to_string(), "changed": is_news })))
}
