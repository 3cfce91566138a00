//! Settings of a load.

use std::time::Duration;

use clap::Args;
use protocol::kv::command::MAX_VALUE_BYTES;
use protocol::settings::within;

use super::data::KEY_BYTES;

/// Maximum size of the generated keys and values, which stay in memory (256 MiB).
const MAX_DATA_BYTES: u64 = 256 * 1024 * 1024;

/// Settings of a load, as flags of a command line.
#[derive(Args, Clone, Debug, PartialEq)]
pub struct Workload {
    /// Number of clients, 1–10000; each sends one request at a time
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = within::<usize>(1..=10_000))]
    pub clients: usize,
    /// Number of connections that the clients share, 1–1000, but at most one for each client. Each
    /// connection has one session
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = within::<usize>(1..=1_000))]
    pub connections: usize,
    /// Size of a value, 0–1572864 bytes
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = within::<usize>(0..=MAX_VALUE_BYTES))]
    pub value_bytes: usize,
    /// Number of keys, 1–1000000. Each key has 24 bytes, and each request uses a random key
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = within::<usize>(1..=1_000_000))]
    pub key_count: usize,
    /// Share of linearizable reads, 0–1; if above 0, all keys are written before the load starts
    #[arg(long, value_name = "SHARE", default_value_t = 0.0, value_parser = share)]
    pub read_share: f64,
    /// Duration of the load before the measurement, 0–3600 s
    #[arg(long, value_name = "S", default_value_t = 2, value_parser = clap::value_parser!(u64).range(0..=3_600))]
    pub warm_up_s: u64,
    /// Duration of the measurement, 1–86400 s
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub duration_s: u64,
    /// Number of requests to measure, 1–1000000000, instead of --duration-s
    #[arg(long, value_name = "N", conflicts_with = "duration_s", value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    pub operations: Option<u64>,
}

impl Workload {
    /// Checks limits that depend on several settings.
    ///
    /// # Errors
    /// A message for the user: which setting to change.
    pub fn check(&self) -> Result<(), String> {
        let bytes = (self.key_count as u64) * (KEY_BYTES + self.value_bytes) as u64;
        if bytes <= MAX_DATA_BYTES {
            return Ok(());
        }
        Err(format!(
            "{} keys with values of {} bytes need {} MiB, but the limit is {} MiB; \
             lower --key-count or --value-bytes",
            self.key_count,
            self.value_bytes,
            bytes / (1024 * 1024),
            MAX_DATA_BYTES / (1024 * 1024)
        ))
    }

    /// Returns the number of connections: at most one for each client.
    pub fn connections(&self) -> usize {
        self.connections.min(self.clients)
    }

    pub(super) fn warm_up(&self) -> Duration {
        Duration::from_secs(self.warm_up_s)
    }

    /// Returns `None` if the load ends after a number of requests.
    pub(super) fn duration(&self) -> Option<Duration> {
        self.operations.is_none().then(|| Duration::from_secs(self.duration_s))
    }

    pub(super) fn reads(&self) -> bool {
        self.read_share > 0.0
    }
}

fn share(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|it| (0.0..=1.0).contains(it)).ok_or("must be a number from 0 to 1")
}
