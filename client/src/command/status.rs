//! The command `status`, for one node and for all.

use std::fmt::Write;
use std::slice::from_ref;
use std::time::Duration;

use futures_util::future::join_all;
use protocol::client::health::Health;
use protocol::client::operator::{Operator, Request};
use protocol::client::schedules::Schedules;
use protocol::compat::{MachineState, Role};
use protocol::level::LevelStatus;
use protocol::tables::FLOATS_QUERY;
use protocol::tables::lineage::Lineage;
use protocol::wall_clock_ms;
use serde_json::{Value, json};

use super::error::CliError;
use super::health::{self, Details, UNKNOWN};
use super::output::{Report, row, table};
use super::{effects, nodes, own_tables, program};
use crate::retry::Attempted;
use crate::{Client, Endpoint, MemberStatus, NodeStatus, Options};

/// The status must come quickly also from a cluster in trouble.
const FLOATS_LIMIT: Duration = Duration::from_secs(1);

impl Details {
    fn program_cell(&self) -> Option<String> {
        self.program.as_ref().and_then(program::cell)
    }

    fn to_json(&self) -> Value {
        let mut status = self.status.to_json();
        status["health"] = json!(self.health);
        status["level"] = json!(self.level);
        status["program"] = json!(self.program.as_ref().and_then(program::to_json));
        status["effects"] = json!(self.effects);
        status["backups"] = json!(self.backups);
        status["commit"] = json!(self.commit);
        status
    }

    /// `None` if there is nothing to say.
    fn effects_line(&self) -> Option<String> {
        self.effects.as_ref().filter(|it| it.waiting > 0 || it.is_held).map(effects::line)
    }

    fn failure(&self) -> Option<&str> {
        self.health.as_ref()?.failure.as_deref()
    }

    fn is_ready(&self) -> bool {
        self.health.is_some() && self.failure().is_none()
    }

    fn warnings(&self) -> impl Iterator<Item = &String> {
        self.health.iter().flat_map(|health| &health.warnings)
    }
}

async fn ask(options: &Options, endpoints: &[Endpoint], status: NodeStatus) -> Details {
    let mut told = health::ask(options, endpoints, status).await;
    let Some(version) = told.program.as_ref().and_then(|program| program.cluster) else {
        return told;
    };

    let Options { credentials, connect_timeout, .. } = options;
    for endpoint in endpoints {
        if let Ok(node) =
            Operator::connect(endpoint, credentials.as_ref(), 0, *connect_timeout).await
        {
            let lineage = node.call::<Lineage>(&Request::Lineage, *connect_timeout).await;
            told.commit = lineage.ok().and_then(|it| it.commit_of(version).cloned());
            break;
        }
    }
    told
}

pub(super) async fn of_one(client: &Client) -> Result<Report, CliError> {
    let options = client.options();
    let told = ask(options, &options.endpoints, client.status().await?).await;
    Ok(Report::new(lines_of(&told, &members(client).await), told.to_json()))
}

pub(super) async fn of_all(client: &Client, is_check: bool) -> Result<Report, CliError> {
    let asking = nodes::statuses(client).await?.into_iter().map(async |(endpoint, status)| {
        let told = match status {
            Ok(status) => Ok(ask(client.options(), from_ref(&endpoint), status).await),
            Err(error) => Err(error),
        };
        (endpoint, told)
    });
    let all = join_all(asking).await;
    let is_complete = all.iter().all(|(_, told)| told.is_ok());
    let members = if is_complete { Vec::new() } else { members(client).await };
    let json = all.iter().map(|one| json_of_one(one, &members)).collect();
    let is_well = |told: &Details| told.is_ready() && told.warnings().next().is_none();
    let is_faulty = !all.iter().all(|(_, told)| told.as_ref().is_ok_and(is_well));
    let has_program = |told: &Details| told.is_ready() && told.program_cell().is_some();
    let may_have_floats =
        !is_check && all.iter().any(|(_, told)| told.as_ref().is_ok_and(has_program));
    let floats = if may_have_floats { floats(client).await } else { None };

    let report = Report::new(table_of_statuses(&all, &members, floats.as_deref()), json);
    Ok(report.with_exit_code((is_check && is_faulty).into()))
}

/// Returns what the schema computes with floats. That is no warning of a node, because a warning would hold up a deployment.
async fn floats(client: &Client) -> Option<String> {
    let ask = async {
        // A program without tables would get the query as one of its own.
        let leader = own_tables::leader(client).await.ok()?;
        leader.call::<Option<Vec<String>>>(&Request::Calls, FLOATS_LIMIT).await.ok()??;
        let answer = client.query(FLOATS_QUERY.into()).await.ok()?;
        serde_json::from_slice(&answer.result).ok()?
    };
    tokio::time::timeout(FLOATS_LIMIT, ask).await.ok()?
}

/// Returns the members, for their names. A status without names is better than none.
async fn members(client: &Client) -> Vec<MemberStatus> {
    client.members().await.unwrap_or_default()
}

/// Returns the name of a node that does not answer.
pub(super) fn name_at<'a>(endpoint: &Endpoint, members: &'a [MemberStatus]) -> Option<&'a str> {
    let there = members.iter().filter(|member| member.raft_address == endpoint.to_string());
    there.max_by_key(|member| member.is_current()).map(|member| &*member.name)
}

fn json_of_one((endpoint, status): &Attempted<Details>, members: &[MemberStatus]) -> Value {
    let (name, endpoint) = (name_at(endpoint, members), endpoint.to_string());
    match status {
        Ok(status) => json!({ "endpoint": endpoint, "status": status.to_json() }),
        Err(error) => json!({ "endpoint": endpoint, "name": name, "error": error.reason }),
    }
}

fn lines_of(told: &Details, members: &[MemberStatus]) -> String {
    let named = |id: &String| match members.iter().find(|member| member.id == *id) {
        Some(member) => format!("{}/{id}", member.name),
        None => id.clone(),
    };
    let list = |ids: &[String]| ids.iter().map(named).collect::<Vec<_>>().join(" ");
    let status = &told.status;
    let leader = status.leader.as_ref().map_or_else(
        || "unknown".to_owned(),
        |leader| format!("{} at {}", named(&format!("{:016x}", leader.node)), leader.address),
    );
    let committed = if status.membership_committed { "committed" } else { "not yet committed" };
    let fsync = if status.fsync { "on" } else { "OFF: an acknowledged write may be lost" };
    let mut rows = vec![
        row(["name", &status.name]),
        row(["id", &status.id]),
        row(["cluster", status.cluster.as_deref().unwrap_or("none yet")]),
        row(["role", &status.role]),
        row(["pid", &status.pid.to_string()]),
        row(["boot", &status.boot.to_string()]),
        row(["term", &status.term.to_string()]),
        row(["leader", &leader]),
        row(["commit_index", &status.commit_index.to_string()]),
        row(["applied_index", &status.applied_index.to_string()]),
        row(["first_index", &status.first_index.to_string()]),
        row(["last_index", &status.last_index.to_string()]),
        row(["snapshot_index", &status.snapshot_index.to_string()]),
        row(["snapshot_bytes", &status.snapshot_bytes.to_string()]),
        row(["log_bytes", &status.log_bytes.to_string()]),
        row(["voters", &format!("{} ({committed})", list(&status.voters))]),
    ];
    for (name, ids) in [("outgoing", &status.outgoing), ("learners", &status.learners)] {
        if !ids.is_empty() {
            rows.push(row([name, &list(ids)]));
        }
    }
    rows.push(row(["http_address", &status.http_address]));
    rows.push(row(["state_machine", &status.state_machine]));
    let program = told.program.as_ref().and_then(|told| program::line(told, &status.machine_type));
    rows.extend(program.map(|program| row(["program", &program])));
    rows.extend(told.commit.iter().map(|commit| row(["made from", &commit.to_string()])));
    rows.extend(told.effects_line().map(|effects| row(["effects", &effects])));
    if let Some(backups) = &told.backups {
        let mut lines = backups.lines(wall_clock_ms());
        if lines.is_empty() {
            lines.push(backups.summary().line(wall_clock_ms()));
        }
        rows.extend(lines.iter().map(|line| row(["backup", line])));
        rows.extend(
            backups.archive_lines(wall_clock_ms()).iter().map(|line| row(["archive", line])),
        );
        rows.extend(at_risk(status.voters.len(), backups).map(|line| row(["at risk", &line])));
    }
    rows.push(row(["member", &status.member]));
    rows.push(row(["fsync", fsync]));
    rows.push(row(["version", &status.version]));
    if let Some(LevelStatus { cluster, known }) = told.level {
        let known = known.map_or_default(|known| format!(" (this node knows {known})"));
        rows.push(row(["level", &format!("{cluster}{known}")]));
    }
    let writes = match (&told.health, told.failure()) {
        (None, _) => UNKNOWN.to_owned(),
        (_, Some(failure)) => format!("FAIL: {failure}"),
        (Some(health), None) => format!("work; {}", working_voters(status, health)),
    };
    rows.push(row(["writes", &writes]));
    rows.extend(told.warnings().map(|warning| row(["warning", warning])));
    table(&rows)
}

fn table_of_statuses(
    statuses: &[Attempted<Details>],
    members: &[MemberStatus],
    floats: Option<&str>,
) -> String {
    let answers: Vec<_> = statuses.iter().filter_map(|(_, told)| told.as_ref().ok()).collect();
    let has_program = answers.iter().any(|told| told.program_cell().is_some());
    let mut heads =
        row(["ENDPOINT", "NAME", "ROLE", "TERM", "COMMIT", "APPLIED", "PID", "ID", "VERSION"]);
    heads.extend(has_program.then(|| "PROGRAM".to_owned()));
    heads.push("MACHINE".to_owned());
    let rows = statuses.iter().map(|(endpoint, status)| match status {
        Ok(told @ Details { status, .. }) => {
            let mut cells = vec![
                endpoint.to_string(),
                status.name.clone(),
                status.role.clone(),
                status.term.to_string(),
                status.commit_index.to_string(),
                applied(status),
                status.pid.to_string(),
                status.id.clone(),
                status.version.clone(),
            ];
            cells
                .extend(has_program.then(|| told.program_cell().unwrap_or_else(|| "-".to_owned())));
            cells.push(
                if has_long_text(status) { "fails" } else { &status.state_machine }.to_owned(),
            );
            cells
        }
        Err(error) => {
            let name = name_at(endpoint, members).unwrap_or_default();
            row([&endpoint.to_string(), name, &error.reason])
        }
    });
    let mut text = table(&[heads].into_iter().chain(rows).collect::<Vec<_>>());
    let summary = summary(&answers);
    for (note, names) in notes(&answers).iter().filter(|(note, _)| !summary.contains(note)) {
        // Writing to a string cannot fail.
        let _ = write!(text, "\n\n{}: {note}", names.join(", "));
    }
    let newest = answers.iter().max_by_key(|told| told.status.commit_index);
    if let Some(commit) = newest.and_then(|told| told.commit.as_ref()) {
        let _ = write!(text, "\n\nProgram: {commit}");
    }
    let leaders = answers.iter().filter(|told| told.status.is_leader());
    if let Some(line) = leaders.max_by_key(|told| told.status.term).and_then(|it| it.effects_line())
    {
        let _ = write!(text, "\n\nEffects: {line}");
    }
    if let Some(line) = floats {
        let _ = write!(text, "\n\nAmounts: {line}");
    }
    let mut backups = Schedules::default();
    answers.iter().filter_map(|told| told.backups.clone()).for_each(|known| backups.merge(known));
    if backups.summary().good.is_some() {
        let lines = backups.lines(wall_clock_ms()).join("\nLast good backup: ");
        let _ = write!(text, "\n\nLast good backup: {lines}");
    }
    for line in backups.archive_lines(wall_clock_ms()) {
        let _ = write!(text, "\n\nArchive {line}");
    }
    let voters = answers.iter().map(|told| told.status.voters.len()).max().unwrap_or(0);
    if let Some(line) = at_risk(voters, &backups) {
        let _ = write!(text, "\n\nAt risk: {line}");
    }
    text + "\n\n" + &summary
}

/// Says what the loss of its machine would cost a cluster that has only one, and an archive.
fn at_risk(voters: usize, backups: &Schedules) -> Option<String> {
    let behind_ms = backups.archives().filter_map(|(_, it)| it.behind_ms(wall_clock_ms())).min()?;
    let behind = protocol::client::backups::age_text(behind_ms.max(1).next_multiple_of(1000));
    (voters == 1).then(|| format!("1 node; the archive is {behind} behind"))
}

/// Returns what is wrong, each with the names of the nodes that say so.
fn notes<'a>(answers: &[&'a Details]) -> Vec<(&'a str, Vec<&'a str>)> {
    let mut notes: Vec<(&str, Vec<&str>)> = Vec::new();
    for told @ Details { status, .. } in answers {
        let machine = has_long_text(status).then_some(status.state_machine.as_str());
        let failure = told.failure().filter(|failure| Some(*failure) != machine);
        for note in machine.into_iter().chain(failure).chain(told.warnings().map(String::as_str)) {
            match notes.iter_mut().find(|(known, _)| *known == note) {
                Some((_, names)) => names.push(&status.name),
                None => notes.push((note, vec![&status.name])),
            }
        }
    }
    notes
}

/// Says in one line whether writes work, and how many voters can commit them.
fn summary(answers: &[&Details]) -> String {
    let best_informed = answers.iter().max_by_key(|told| {
        let (role, term) = (Role::of(&told.status.role), told.status.term);
        (role != Role::Refused, term, role == Role::Leader, told.is_ready())
    });
    let Some(Details { status, health, .. }) = best_informed else { return String::new() };
    let Some(health) = health else { return format!("{}: {UNKNOWN}", status.name) };
    match (&health.failure, &status.leader) {
        (Some(failure), _) => format!("WRITES FAIL: {failure}"),
        (None, Some(leader)) if !status.is_leader() => {
            format!("The node at {} leads; {}", leader.address, working_voters(status, health))
        }
        (None, None) => "A leader has just been elected".to_owned(),
        (None, Some(_)) => format!("{} leads; {}", status.name, working_voters(status, health)),
    }
}

fn working_voters(status: &NodeStatus, health: &Health) -> String {
    let count = format!("{} of {} voters can commit", health.working_voters, status.voters.len());
    if health.missing_voters.is_empty() {
        count
    } else {
        format!("{count}; missing: {}", health.missing_voters.join(", "))
    }
}

/// Whether the state of the state machine does not fit into a table.
fn has_long_text(status: &NodeStatus) -> bool {
    status.state_machine.len() > 40
        && !matches!(status.machine_state(), MachineState::Busy | MachineState::Switching)
}

/// Returns the last applied index, or `-` while a program that keeps its state in memory does not
/// run. The program gets its state back when it starts.
fn applied(status: &NodeStatus) -> String {
    match status.applied_index {
        0 if status.machine_state() != MachineState::Attached => "-".to_owned(),
        index => index.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn sluggish_state_machine_is_not_shown_as_failing() {
        let busy = "busy with entries 1000001 to 1000009 for 4 s";
        let status = NodeStatus { state_machine: busy.to_owned(), ..NodeStatus::default() };
        let told = ("h:1".parse().unwrap(), Ok(Details { status, ..Details::default() }));
        let text = table_of_statuses(&[told], &[], None);
        assert!(text.contains(busy) && !text.contains("fails"), "{text}");
    }

    #[test]
    fn recorded_states_decide_what_the_table_shows() {
        let status = |state_machine: &str| NodeStatus {
            state_machine: state_machine.to_owned(),
            ..NodeStatus::default()
        };
        assert!(!has_long_text(&status(sentence("status/busy-with-snapshot"))));
        assert!(has_long_text(&status(sentence("status/stuck"))));
        assert_eq!(applied(&status(sentence("status/attached"))), "0");
        assert_eq!(applied(&status(sentence("status/ended"))), "-");
    }

    #[test]
    fn summary_believes_the_recorded_leader_and_no_refused_node() {
        let told = |name: &str, term| {
            let leader = Some(protocol::client::LeaderHint { node: 1, address: "h:1".to_owned() });
            let (role, name) = (sentence(name).to_owned(), name.to_owned());
            let status = NodeStatus { name, role, term, leader, ..NodeStatus::default() };
            Details { status, health: Some(Health::default()), ..Details::default() }
        };
        let text =
            summary(&[&told("role/leader", 1), &told("role/learner", 1), &told("role/refused", 2)]);
        assert!(text.starts_with("role/leader leads"), "{text}");
    }
}
