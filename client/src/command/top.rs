//! The command `top`: the overview of the page, in a terminal.

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::select_ok;
use protocol::client::health::Topic;
use protocol::client::overview::{CommandRow, Overview, Second, Verdict, size_text};
use protocol::internal::ShownOverview;
use protocol::kv::purpose::text;
use serde_json::json;
use tokio::time::sleep;

use super::error::CliError;
use super::nodes;
use super::output::{Format, Report, row, table, utc};
use crate::{Client, Endpoint, Options};

const INTERVAL: Duration = Duration::from_millis(500);
/// Each further node is asked this much later. So usually only one of them asks all the others.
const HEAD_START: Duration = Duration::from_millis(100);
/// Rows of each list without a terminal.
const LIST_ROWS: usize = 10;

/// Redraws until the process is ended. It changes no mode of the terminal, so Ctrl-C needs no code.
pub(super) async fn run(client: &Client, format: Format, once: bool) -> Result<Report, CliError> {
    let (statuses, options) = (nodes::statuses(client).await?, client.options());
    let endpoints: Vec<_> = statuses.into_iter().map(|(endpoint, _)| endpoint).collect();
    if once || format == Format::Json || !io::stdout().is_terminal() {
        let all = ask(options, &endpoints).await;
        let all = all.map_err(|it| CliError::NoNodeAnswers { reasons: it.to_string() })?;
        return Ok(Report::new(lines(&all, usize::MAX).join("\n"), json!(all)));
    }
    loop {
        let size = rustix::termios::tcgetwinsize(io::stdout()).ok().filter(|it| it.ws_row > 1);
        let (height, width) = size.map_or((24, 80), |it| (it.ws_row.into(), it.ws_col.into()));
        let (verdict, lines) = match ask(options, &endpoints).await {
            Ok(shown) => (shown.all.verdict, lines(&shown, height - 1)),
            Err(reason) => {
                let reason = text(reason.to_string().as_bytes());
                (Verdict::Failing, vec![format!("No node answers: {reason}")])
            }
        };
        let color = match verdict {
            _ if std::env::var_os("NO_COLOR").is_some() => "",
            Verdict::Well => ";32",
            Verdict::Attention => ";33",
            Verdict::Failing => ";31",
        };
        let cut = |line: &String| line.chars().take(width).collect::<String>();
        let screen: Vec<_> = lines.iter().take(height - 1).map(cut).collect();
        // Home, the colour, and wide letters must not wrap. Each line is cleared first, then the rest.
        let screen = screen.join("\x1b[m\n\x1b[K");
        let screen = format!("\x1b[H\x1b[?7l\x1b[K\x1b[1{color}m{screen}\x1b[m\x1b[?7h\n\x1b[J");
        let mut out = io::stdout();
        out.write_all(screen.as_bytes()).and_then(|()| out.flush()).map_err(CliError::Print)?;
        sleep(INTERVAL).await;
    }
}

async fn ask(options: &Options, endpoints: &[Endpoint]) -> anyhow::Result<ShownOverview> {
    let asking = endpoints.iter().zip(0..).map(|(endpoint, place)| {
        Box::pin(async move {
            sleep(HEAD_START * place).await;
            let answer = nodes::report(options, endpoint, Topic::Cluster).await;
            answer.map_err(|reason| anyhow!("{endpoint}: {reason}"))
        })
    });
    select_ok(asking).await.map(|(all, _slower)| all)
}

/// The lists share what is left of `height`. No line has a control character.
fn lines(ShownOverview { all, hides_data }: &ShownOverview, height: usize) -> Vec<String> {
    let mut lines = vec![all.headline.clone(), format!("{} at {}", all.asked, clock(all.now_ms))];
    let nodes = all.nodes.iter().map(|node| {
        let known = |cell: String| if node.lag.is_some() { cell } else { "-".to_owned() };
        vec![
            node.name.clone(),
            node.role.clone(),
            known(node.term.to_string()),
            known(node.lag.unwrap_or_default().to_string()),
            known(node.disk_free_bytes.map_or_default(size_text)),
            known(node.version.clone()),
            node.program.clone().unwrap_or_else(|| "-".to_owned()),
        ]
    });
    lines
        .extend(section(row(["NODE", "ROLE", "TERM", "LAG", "FREE", "VERSION", "PROGRAM"]), nodes));
    for node in &all.nodes {
        let problems = node.failure.iter().chain(&node.warnings);
        lines.extend(problems.map(|problem| format!("{}: {problem}", node.name)));
    }
    let mut facts = facts(all).into_iter();
    lines.extend(section(facts.next().unwrap_or_default(), facts));
    if *hides_data {
        let note = "This client may not read the commands, the log, the effects and the errors.";
        lines.extend([String::new(), note.to_owned()]);
    }

    let rows = (height.saturating_sub(lines.len() + 6) / 3).clamp(1, LIST_ROWS);
    for (head, is_applied) in [("NOT APPLIED", false), ("APPLIED", true)] {
        let commands = all.commands.iter().filter(|it| it.is_applied() == is_applied);
        let commands = commands.take(rows).map(cells);
        lines.extend(section(row([head, "CLIENT", "COMMAND → ANSWER"]), commands));
    }
    let log =
        all.log.iter().take(rows).map(|it| row([&clock(it.at_ms), &it.node, &it.level, &it.text]));
    lines.extend(section(row(["LOG", "NODE", "LEVEL", "LINE"]), log));
    lines.iter().map(|line| text(line.as_bytes())).collect()
}

/// Returns an empty line and a table, or nothing if there are no rows.
fn section(heads: Vec<String>, rows: impl Iterator<Item = Vec<String>>) -> Vec<String> {
    let escaped = |row: Vec<String>| row.iter().map(|cell| text(cell.as_bytes())).collect();
    let rows: Vec<_> = [heads].into_iter().chain(rows).map(escaped).collect();
    let text = if rows.len() > 1 { format!("\n{}", table(&rows)) } else { String::new() };
    text.lines().map(str::to_owned).collect()
}

fn facts(Overview { seconds, machine, backups, now_ms, .. }: &Overview) -> Vec<Vec<String>> {
    let last = seconds.last().copied().unwrap_or_default();
    let (writes, mean) = (curve(seconds, |it| it.writes), curve(seconds, Second::mean_us));
    let mean_ms = Duration::from_micros(last.mean_us()).as_secs_f64() * 1e3;
    let mut facts = vec![
        row(["writes/s", &format!("{writes} {}", last.writes)]),
        row(["mean time", &format!("{mean} {mean_ms:.1} ms")]),
        row(["machine", &format!("{}: {}", machine.kind, machine.state)]),
    ];
    if let Some(size) = machine.size {
        let quota = machine.quota_bytes.map_or_default(|it| format!(" of {}", size_text(it)));
        facts.push(row(["size", &format!("{} keys, {}{quota}", size.keys, size_text(size.bytes))]));
    }
    facts.extend(machine.next_timer_ms.map(|at_ms| row(["next timer", &utc(at_ms)])));
    facts.extend(
        machine.effects.iter().map(|it| row(["effects", &super::effects::line(&it.status)])),
    );
    let error = machine.last_error.iter();
    facts
        .extend(error.map(|(at_ms, text)| row(["last error", &format!("{} {text}", utc(*at_ms))])));
    facts.push(row(["backup", &backups.line(*now_ms)]));
    facts
}

fn cells(it: &CommandRow) -> Vec<String> {
    let command: String = it.command.chars().take(40).collect();
    let dots = if command.len() < it.command.len() { "…" } else { "" };
    let outcome = if it.is_applied() { String::new() } else { format!("{}: ", it.outcome) };
    let text = format!("{command}{dots} → {outcome}{}", it.answer);
    row([&clock(it.at_ms), &it.client, text.trim_end_matches(" → ")])
}

fn curve(seconds: &[Second], value: impl Fn(&Second) -> u64) -> String {
    let top = seconds.iter().map(&value).max().unwrap_or_default().max(1);
    let bar = |second| {
        let eighths = (u128::from(value(second)) * 8).div_ceil(top.into());
        "·▁▂▃▄▅▆▇█".chars().nth(usize::try_from(eighths).unwrap_or_default())
    };
    // It fits a terminal of 80 columns.
    seconds[seconds.len().saturating_sub(55)..].iter().filter_map(bar).collect()
}

/// The time of the day.
fn clock(time_ms: u64) -> String {
    utc(time_ms).get(11..19).map_or_else(|| "-".to_owned(), |time| format!("{time}Z"))
}

#[cfg(test)]
mod tests {
    use protocol::client::overview::{LogLine, NodeRow};

    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn text_of_users_cannot_steer_the_terminal() {
        let evil = || "a\x1b[2J\nb\u{9b}".to_owned();
        let all = Overview {
            headline: evil(),
            nodes: vec![NodeRow { name: evil(), warnings: vec![evil()], ..NodeRow::default() }],
            commands: vec![CommandRow { command: evil(), answer: evil(), ..CommandRow::default() }],
            log: vec![LogLine { text: evil(), ..LogLine::default() }],
            seconds: [0, 1, 80].map(|writes| Second { writes, ..Second::default() }).into(),
            ..Overview::default()
        };
        let screen = lines(&ShownOverview { all, hides_data: false }, 0).concat();
        assert!(!screen.contains(char::is_control) && screen.contains("·▁█ 80"), "{screen}");
        assert_eq!(screen.matches(r"a\u{1b}[2J\nb").count(), 7, "{screen}");
    }

    #[test]
    fn recorded_outcome_counts_as_applied() {
        let (outcome, command, answer) =
            (sentence("outcome/applied").to_owned(), "sell".to_owned(), "7".to_owned());
        let commands = vec![CommandRow { outcome, command, answer, ..CommandRow::default() }];
        let all = Overview { commands, ..Overview::default() };
        let screen = lines(&ShownOverview { all, hides_data: false }, 0).concat();
        assert!(screen.contains("sell → 7") && !screen.contains("NOT APPLIED"), "{screen}");
    }
}
