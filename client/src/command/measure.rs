//! Runs the `bench` command.

use crate::Options;
use crate::bench::{self, Cluster, Data, Workload};
use futures_util::future::LocalBoxFuture;
use serde_json::{Value, json};

use super::cli::Bench;
use super::error::CliError;

/// Results of the `bench` command.
#[derive(Debug)]
pub(crate) struct Measured {
    workload: Workload,
    bare: bool,
    /// Endpoint and term of the leader before the load.
    before: Option<(String, u64)>,
    /// Endpoint and term of the leader after the load.
    after: Option<(String, u64)>,
    report: bench::Report,
}

/// Runs the load. Fails if no request succeeded.
// Unlike the other commands, this one needs the optimisation of its own crate.
#[inline(never)]
pub(crate) fn run(
    options: Options,
    bench: Bench,
) -> LocalBoxFuture<'static, Result<Measured, CliError>> {
    Box::pin(measure(options, bench))
}

async fn measure(options: Options, bench: Bench) -> Result<Measured, CliError> {
    let Bench { workload, bare, watch_term, .. } = bench;
    workload.check().map_err(CliError::Usage)?;
    let cluster =
        Cluster::connect(options, workload.connections(), bare, Data::new(&workload)).await?;
    let leader = async || {
        let found = cluster.leader().await;
        found.map(|(endpoint, term)| (endpoint.to_string(), term))
    };
    let before = leader().await;
    let clients = (0..workload.clients).map(|number| cluster.client(number)).collect();
    let report = bench::run(&workload, clients).await.map_err(CliError::Bench)?;
    let after = leader().await;
    cluster.close().await;
    let measured = Measured { workload, bare, before, after, report };
    match &measured.report.errors[..] {
        [(kind, _, first), ..] if measured.report.is_empty() => {
            Err(CliError::Bench(bench::BenchError::new(*kind, first)))
        }
        _ if watch_term && !measured.is_term_unchanged() => {
            let (text, terms) = (measured.text(), measured.terms());
            Err(CliError::Election { text, terms, measured: measured.json() })
        }
        _ => Ok(measured),
    }
}

impl Measured {
    /// Returns whether the term is known and did not change.
    fn is_term_unchanged(&self) -> bool {
        let term = |leader: &Option<(String, u64)>| leader.as_ref().map(|(_, term)| *term);
        self.before.is_some() && term(&self.before) == term(&self.after)
    }

    pub(crate) fn terms(&self) -> String {
        let word = |leader: &Option<(String, u64)>| match leader {
            Some((endpoint, term)) => format!("term {term}, led by {endpoint}"),
            None => "no leader".to_owned(),
        };
        format!("{} before, {} after", word(&self.before), word(&self.after))
    }

    /// Returns the results as text, without a final line break.
    pub(crate) fn text(&self) -> String {
        let workload = &self.workload;
        let kind = if self.bare { "bare connections" } else { "connections" };
        format!(
            "{} clients, {} {kind}; values of {} bytes, {} keys, {} % reads\n\
             measured {:.1} s after {} s of warm-up; {}\n\n{}",
            workload.clients,
            workload.connections(),
            workload.value_bytes,
            workload.key_count,
            workload.read_share * 100.0,
            self.report.measured.as_secs_f64(),
            workload.warm_up_s,
            self.terms(),
            self.report.text()
        )
    }

    pub(crate) fn json(&self) -> Value {
        let leader = |leader: &Option<(String, u64)>| match leader {
            Some((endpoint, term)) => json!({ "leader": endpoint, "term": term }),
            None => Value::Null,
        };
        let mut json = self.report.json();
        json["clients"] = json!(self.workload.clients);
        json["connections"] = json!(self.workload.connections());
        json["bare"] = json!(self.bare);
        json["value_bytes"] = json!(self.workload.value_bytes);
        json["key_count"] = json!(self.workload.key_count);
        json["read_share"] = json!(self.workload.read_share);
        json["warm_up_s"] = json!(self.workload.warm_up_s);
        json["before"] = leader(&self.before);
        json["after"] = leader(&self.after);
        json
    }
}
