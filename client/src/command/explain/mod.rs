//! The command `explain`: why a node is not ready, and why there were elections.

mod causes;

use std::slice::from_ref;
use std::time::{Duration, UNIX_EPOCH};

use clap::Args;
use futures_util::future::join_all;
use protocol::client::decisions::{Decision, What};
use protocol::client::health::Topic;
use protocol::kv::purpose::text;
use protocol::wall_clock_ms;
use serde_json::{Value, json};

use self::causes::{Election, Evidence, History, elections};
use super::error::CliError;
use super::health::{self, Details};
use super::nodes;
use super::output::{Report, row, table, utc};
use crate::retry::Attempted;
use crate::{Client, NodeStatus};

const DAY_MS: u64 = 24 * 3_600 * 1_000;
/// So many decisions are shown for a node that is not ready.
const EVIDENCE_LINES: usize = 6;

#[derive(Args, Debug)]
pub(crate) struct Explain {
    /// Only say whether this node is ready, and why not
    node: Option<String>,
    /// Only the election nearest to this time: 03:12 or 2026-01-02T03:12 in UTC, or an age such as 2h
    #[arg(long, value_name = "TIME", conflicts_with = "node", value_parser = |text: &str| moment_ms(text, wall_clock_ms()))]
    at: Option<u64>,
    /// Number of elections to explain
    #[arg(long, value_name = "N", default_value_t = 3, conflicts_with_all = ["node", "at"])]
    last: usize,
}

/// What a node has told.
struct Told {
    name: String,
    failure: Option<String>,
    /// `None` if it does not answer.
    decisions: Option<Vec<Decision>>,
}

impl Explain {
    pub(super) async fn run(self, client: &Client) -> Result<Report, CliError> {
        let mut nodes = ask_all(client).await?;
        let histories =
            nodes.iter().filter_map(|told| Some((&*told.name, told.decisions.as_deref()?)));
        let histories: Vec<History<'_>> = histories.collect();
        let mut found = elections(&histories, nodes.len());
        if let Some(at_ms) = self.at {
            found.sort_by_key(|election| std::cmp::Reverse(election.at_ms.abs_diff(at_ms)));
        }
        let shown = if self.node.is_some() { 0 } else { self.at.map_or(self.last, |_| 1) };
        let found = found.split_off(found.len().saturating_sub(shown));
        let mut parts: Vec<_> = found.iter().map(election_text).collect();
        let elections: Vec<_> = found.iter().map(election_json).collect();
        if found.is_empty() && shown > 0 {
            // Each history has at least the start of its node.
            parts.push(if histories.iter().all(|(_, decisions)| decisions.is_empty()) {
                "No node has told this client its history, so the elections are not known."
                    .to_owned()
            } else {
                "The nodes remember no change of the leader.".to_owned()
            });
        }
        if let Some((at_ms, nearest)) = self.at.zip(found.first())
            && nearest.at_ms.abs_diff(at_ms) > 120_000
        {
            parts.insert(0, format!("No election is known at {}. The nearest one:", utc(at_ms)));
        }
        if let Some(name) = &self.node {
            let names = nodes.iter().map(|told| &*told.name).collect::<Vec<_>>().join(", ");
            // `dev` numbers its nodes.
            let meant = [name.clone(), format!("node{name}")];
            nodes.retain(|told| meant.iter().any(|name| told.name.eq_ignore_ascii_case(name)));
            if nodes.is_empty() {
                return Err(CliError::Usage(format!("there is no node {name:?}, only {names}")));
            }
        }
        parts.extend(nodes.iter().filter_map(failure_text));
        let ready: Vec<_> =
            nodes.iter().filter(|it| it.failure.is_none()).map(|it| &*it.name).collect();
        parts.extend((!ready.is_empty()).then(|| format!("Ready now: {}", ready.join(", "))));
        let nodes = nodes.iter().map(|told| json!({ "name": told.name, "failure": told.failure }));
        let json = json!({ "elections": elections, "nodes": nodes.collect::<Vec<_>>() });
        Ok(Report::new(parts.join("\n\n"), json))
    }
}

async fn ask_all(client: &Client) -> Result<Vec<Told>, CliError> {
    let (statuses, options) = (nodes::statuses(client).await?, client.options());
    let members = client.members().await.unwrap_or_default();
    let ask = async |(endpoint, status): Attempted<NodeStatus>| match status {
        Ok(status) => {
            let Details { status, health, .. } =
                health::ask(options, from_ref(&endpoint), status).await;
            let failure = health.map_or(Some(health::UNKNOWN.to_owned()), |health| health.failure);
            let decisions = nodes::report(options, &endpoint, Topic::Decisions).await.ok();
            Told { name: status.name, failure, decisions }
        }
        Err(reason) => {
            let name = super::status::name_at(&endpoint, &members).map(str::to_owned);
            let failure = Some(format!("it does not answer ({reason})"));
            Told { name: name.unwrap_or_else(|| endpoint.to_string()), failure, decisions: None }
        }
    };
    let mut nodes = join_all(statuses.into_iter().map(ask)).await;
    // A node can have two addresses.
    nodes.sort_by(|a, b| (&a.name, a.decisions.is_none()).cmp(&(&b.name, b.decisions.is_none())));
    nodes
        .dedup_by(|a, b| a.name == b.name && (a.decisions.is_none() || a.decisions == b.decisions));
    Ok(nodes)
}

fn election_text(election: &Election<'_>) -> String {
    let Election { at_ms, term, leader, before, without_leader_ms, cause, evidence } = election;
    let gap = without_leader_ms.map(|ms| format!(", after {ms} ms without a leader"));
    let head = format!("{}  {leader} leads in term {term}{}", utc(*at_ms), gap.unwrap_or_default());
    let cause = format!("Cause: {}.", cause.text(before));
    format!("{}\n{}\n{}", text(head.as_bytes()), text(cause.as_bytes()), evidence_text(evidence))
}

fn election_json(election: &Election<'_>) -> Value {
    let Election { at_ms, term, leader, before, without_leader_ms, cause, evidence } = election;
    let evidence = evidence
        .iter()
        .map(|(node, it)| json!({ "node": node, "at_ms": it.at_ms, "text": it.what.to_string() }));
    json!({
        "at_ms": at_ms, "term": term, "leader": leader, "old_leader": before, "cause": cause,
        "without_leader_ms": without_leader_ms, "text": cause.text(before),
        "evidence": evidence.collect::<Vec<_>>(),
    })
}

fn failure_text(Told { name, failure, decisions }: &Told) -> Option<String> {
    let (failure, decisions) = (failure.as_ref()?, decisions.as_deref().unwrap_or_default());
    let failing = decisions.rsplit(|it| it.what == What::Ready).next().unwrap_or_default();
    let began = failing.iter().find(|it| matches!(it.what, What::NotReady { .. }));
    let since = began.map_or_default(|it| format!(" since {}", utc(it.at_ms)));
    let newest = &failing[failing.len().saturating_sub(EVIDENCE_LINES)..];
    let evidence: Vec<_> = newest.iter().map(|decision| (&**name, decision)).collect();
    let head = text(format!("{name} is not ready{since}: {failure}").as_bytes());
    Some(format!("{head}\n{}", evidence_text(&evidence)).trim_end().to_owned())
}

fn evidence_text(evidence: &[Evidence<'_>]) -> String {
    let line = |(node, it): &Evidence<'_>| {
        row(["", &utc(it.at_ms), &text(node.as_bytes()), &text(it.what.to_string().as_bytes())])
    };
    table(&evidence.iter().map(line).collect::<Vec<_>>())
}

/// A time of the day is the last such time.
fn moment_ms(given: &str, now_ms: u64) -> Result<u64, &'static str> {
    let in_ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let given = given.trim();
    if let Ok(age) = humantime::parse_duration(given.trim_end_matches(" ago")) {
        return Ok(now_ms.saturating_sub(in_ms(age)));
    }
    let parse = |text: String| {
        let seconds = if text.matches(':').count() == 1 { ":00" } else { "" };
        let time = humantime::parse_rfc3339_weak(&format!("{text}{seconds}")).ok()?;
        time.duration_since(UNIX_EPOCH).ok().map(in_ms)
    };
    let given = given.to_ascii_uppercase();
    let given = given.trim_end_matches('Z');
    let zero = if given.find(':') == Some(1) { "0" } else { "" };
    let of_day = parse(format!("1970-01-01T{zero}{given}"));
    let last = of_day.map(|ms| now_ms.saturating_sub((now_ms + DAY_MS - ms) % DAY_MS));
    last.or_else(|| parse(given.to_owned()))
        .ok_or("write 03:12 or 2026-01-02T03:12 in UTC, or an age such as 2h")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_write_them() {
        let now_ms = moment_ms("2026-01-02T12:00:00Z", 0).unwrap();
        for (given, expected) in [
            ("03:12", "2026-01-02T03:12:00.000Z"),
            ("3:12:05z", "2026-01-02T03:12:05.000Z"),
            ("23:00", "2026-01-01T23:00:00.000Z"),
            ("2025-12-31 01:02", "2025-12-31T01:02:00.000Z"),
            ("2h ago", "2026-01-02T10:00:00.000Z"),
        ] {
            assert_eq!(utc(moment_ms(given, now_ms).unwrap()), expected);
        }
        for given in ["", "25:00", "yesterday", "2026-01-02T03:12+01:00"] {
            moment_ms(given, now_ms).unwrap_err();
        }
    }
}
