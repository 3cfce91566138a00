//! Runs the `bench` command.

use futures_util::future::LocalBoxFuture;
use serde_json::{Value, json};

use super::cli::Bench;
use super::error::CliError;
use super::output::Report;
use crate::bench::{self, BenchError, Cluster, Data};
use crate::{Endpoint, Options};

/// The leader and its term, before the load and after it.
type Leaders = [Option<(Endpoint, u64)>; 2];

/// Runs the load. Fails if no request succeeded.
// Unlike the other commands, this one needs the optimisation of its own crate.
#[inline(never)]
pub(crate) fn run(
    options: Options,
    bench: Bench,
) -> LocalBoxFuture<'static, Result<Report, CliError>> {
    Box::pin(measure(options, bench))
}

async fn measure(options: Options, bench: Bench) -> Result<Report, CliError> {
    let (workload, connections) = (&bench.workload, bench.workload.connections());
    workload.check().map_err(CliError::Usage)?;
    let cluster = Cluster::connect(options, connections, bench.bare, Data::new(workload)).await?;
    let before = cluster.leader().await;
    let clients = (0..workload.clients).map(|number| cluster.client(number)).collect();
    let report = bench::run_at(bench.rate, workload, clients).await.map_err(CliError::Bench)?;
    let leaders = [before, cluster.leader().await];
    cluster.close().await;
    if let Some((kind, _, first)) = report.errors.first().filter(|_| report.is_empty()) {
        return Err(CliError::Bench(BenchError::new(*kind, first)));
    }
    let terms = terms(&leaders);
    let (text, measured) = (text(&bench, &report, &terms), to_json(&bench, &report, &leaders));
    if bench.watch_term && !matches!(leaders, [Some((_, old)), Some((_, new))] if old == new) {
        return Err(CliError::Election { text, terms, measured });
    }
    Ok(Report::new(text, measured))
}

fn terms(leaders: &Leaders) -> String {
    let [before, after] = leaders.each_ref().map(|leader| match leader {
        Some((endpoint, term)) => format!("term {term}, led by {endpoint}"),
        None => "no leader".to_owned(),
    });
    format!("{before} before, {after} after")
}

/// Returns the results without a final line break.
fn text(Bench { workload, bare, .. }: &Bench, report: &bench::Report, terms: &str) -> String {
    let kind = if *bare { "bare connections" } else { "connections" };
    format!(
        "{} clients, {} {kind}; values of {} bytes, {} keys, {} % reads\n\
         measured {:.1} s after {} s of warm-up; {terms}\n\n{}",
        workload.clients,
        workload.connections(),
        workload.value_bytes,
        workload.key_count,
        workload.read_share * 100.0,
        report.measured.as_secs_f64(),
        workload.warm_up_s,
        report.text()
    )
}

fn to_json(Bench { workload, bare, .. }: &Bench, report: &bench::Report, all: &Leaders) -> Value {
    let mut json = report.json();
    json["clients"] = json!(workload.clients);
    json["connections"] = json!(workload.connections());
    json["bare"] = json!(bare);
    json["value_bytes"] = json!(workload.value_bytes);
    json["key_count"] = json!(workload.key_count);
    json["read_share"] = json!(workload.read_share);
    json["warm_up_s"] = json!(workload.warm_up_s);
    for (name, leader) in ["before", "after"].into_iter().zip(all) {
        let told = |(at, term): &(Endpoint, u64)| json!({ "leader": at.to_string(), "term": term });
        json[name] = leader.as_ref().map_or(Value::Null, told);
    }
    json
}
