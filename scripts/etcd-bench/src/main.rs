//! Runs the load of `raft-client bench` against etcd's API, the bare log or our HTTP port, with the
//! same clients, clocks and histograms. The scripts in `scripts/bench` run it.

mod bare_log;
mod etcd;
mod gathered;
mod grpc;
mod http_port;
mod proto;
mod watchers;

use std::num::NonZeroU32;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use raft_client::bench::{self, BenchError, Data, Target, Workload};
use serde_json::{Value, json};

use bare_log::BareLog;
use etcd::{Etcd, Leader, Variant};
use grpc::Connection;
use http_port::Http;
use watchers::Watchers;

/// Measures a system with the load of `raft-client bench`, and prints the results as JSON
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    workload: Workload,
    /// Requests per second, however the system answers. Only for etcd's API
    #[arg(long)]
    rate: Option<NonZeroU32>,
    /// What to measure
    #[arg(long, value_enum, default_value = "etcd")]
    system: System,
    /// Client addresses of the nodes, as host:port, separated by commas
    #[arg(long, value_delimiter = ',', required = true)]
    endpoints: Vec<String>,
    /// Time limit for an answer, 1–3600000 ms
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=3_600_000))]
    timeout_ms: u64,
    #[command(flatten)]
    variant: Variant,
}

#[derive(Clone, Copy, ValueEnum)]
enum System {
    /// etcd's API by gRPC: etcd, or Outrigger with --etcd
    Etcd,
    /// The program bare-log. The first endpoint is its leader. Only puts
    BareLog,
    /// The HTTP port of Outrigger. Each client has its own connection
    Http,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Err(message) = arguments.workload.check() {
        eprintln!("etcd-bench: {message}");
        return ExitCode::from(2);
    }
    // Single-threaded, like `raft-client`.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let measured = match runtime {
        Ok(runtime) => runtime.block_on(measure(&arguments)),
        Err(error) => Err(BenchError::new(bench::Kind::Refused, &error)),
    };
    match measured {
        Ok(json) => {
            println!("{json}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("etcd-bench: {error}");
            ExitCode::from(3)
        }
    }
}

async fn measure(arguments: &Arguments) -> Result<Value, BenchError> {
    let Arguments { workload, rate, system, endpoints, timeout_ms, variant } = arguments;
    let timeout = Duration::from_millis(*timeout_ms);
    let data = Arc::new(Data::new(workload));
    let mut json = match system {
        System::Etcd => measure_etcd(workload, *rate, *variant, endpoints, &data, timeout).await?,
        System::BareLog => measure_bare_log(workload, &endpoints[0], &data, timeout).await?,
        System::Http => measure_http(workload, endpoints, &data, timeout).await?,
    };
    json["clients"] = json!(workload.clients);
    json["connections"] = match system {
        System::Etcd | System::BareLog => json!(workload.connections()),
        System::Http => json!(workload.clients),
    };
    Ok(json)
}

async fn measure_etcd(
    workload: &Workload,
    rate: Option<NonZeroU32>,
    variant: Variant,
    endpoints: &[String],
    data: &Arc<Data>,
    timeout: Duration,
) -> Result<Value, BenchError> {
    let before = etcd::leader(endpoints, timeout).await?;
    let mut connections = Vec::new();
    for _ in 0..workload.connections() {
        connections.push(Connection::open(&before.endpoint, timeout).await?);
    }
    let watchers = if variant.watch {
        Some(Watchers::open(&before.endpoint, data, timeout).await?)
    } else {
        None
    };
    let client = |number: usize| Etcd {
        connection: connections[number % connections.len()].clone(),
        data: Arc::clone(data),
        variant,
        ledger: watchers.as_ref().map(Watchers::ledger),
    };
    if variant.watch {
        // The load chooses keys at random, and might leave a watcher without an event.
        let mut writer = client(0);
        for key in 0..data.keys.len() {
            writer.put(key).await?;
        }
    }
    let clients = (0..workload.clients).map(client).collect();
    let mut json = bench::run_at(rate, workload, clients).await?.json();
    if let Some(watchers) = watchers {
        json["watchers"] = watchers.finish(timeout).await?;
    }
    let after = etcd::leader(endpoints, timeout).await?;
    let leader = |leader: &Leader| json!({ "leader": leader.endpoint, "term": leader.term });
    json["before"] = leader(&before);
    json["after"] = leader(&after);
    Ok(json)
}

async fn measure_bare_log(
    workload: &Workload,
    leader: &str,
    data: &Arc<Data>,
    timeout: Duration,
) -> Result<Value, BenchError> {
    let mut connections = Vec::new();
    for _ in 0..workload.connections() {
        connections.push(BareLog::connect(leader, Arc::clone(data), timeout).await?);
    }
    let clients = connections.into_iter().cycle().take(workload.clients).collect();
    Ok(bench::run(workload, clients).await?.json())
}

async fn measure_http(
    workload: &Workload,
    endpoints: &[String],
    data: &Arc<Data>,
    timeout: Duration,
) -> Result<Value, BenchError> {
    let leader = http_port::leader(endpoints, data, timeout).await?;
    let client = |_number| Http::new(&leader, Arc::clone(data), timeout);
    Ok(bench::run(workload, (0..workload.clients).map(client).collect()).await?.json())
}
