//! Results of a load, as text and as JSON.

use std::fmt::Write;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;
use serde_json::{Value, json};

use super::Kind;

/// Results of a load.
#[derive(Clone, Debug)]
pub struct Report {
    /// Duration of the measurement.
    pub measured: Duration,
    /// Writes that succeeded.
    pub puts: Latency,
    /// Reads that succeeded.
    pub gets: Latency,
    /// Failed requests: kind, count, and the message of the first.
    pub errors: Vec<(Kind, u64, String)>,
    /// Results of each second.
    pub seconds: Vec<Second>,
    /// All successful requests, including those before and after the measurement.
    pub total: u64,
}

/// Latencies of successful requests of one kind. All are 0 if there was no request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Latency {
    /// Number of requests.
    pub count: u64,
    /// Mean, in microseconds.
    pub mean_us: f64,
    /// Median.
    pub p50_us: u64,
    /// 90th percentile.
    pub p90_us: u64,
    /// 99th percentile.
    pub p99_us: u64,
    /// 99.9th percentile.
    pub p99_9_us: u64,
    /// Slowest request.
    pub max_us: u64,
}

/// Results of one second. Latencies are 0 if no request succeeded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Second {
    /// Successful writes.
    pub puts: u64,
    /// Successful reads.
    pub gets: u64,
    /// Failed requests.
    pub errors: u64,
    /// Median latency, in microseconds.
    pub p50_us: u64,
    /// 99th percentile.
    pub p99_us: u64,
    /// Slowest request.
    pub max_us: u64,
}

impl Latency {
    pub(super) fn of(histogram: &Histogram<u64>) -> Self {
        Self {
            count: histogram.len(),
            mean_us: histogram.mean(),
            p50_us: histogram.value_at_quantile(0.5),
            p90_us: histogram.value_at_quantile(0.9),
            p99_us: histogram.value_at_quantile(0.99),
            p99_9_us: histogram.value_at_quantile(0.999),
            max_us: histogram.max(),
        }
    }

    fn json(&self, measured: Duration) -> Value {
        let mut json = json!(self);
        json["per_s"] = json!(rate(self.count, measured));
        json["mean_us"] = json!(tenths(self.mean_us));
        json
    }

    fn line(&self, name: &str, measured: Duration) -> String {
        let (count, per_s) = (self.count, rate(self.count, measured));
        let ms = columns_in_ms([self.p50_us, self.p90_us, self.p99_us, self.p99_9_us, self.max_us]);
        format!("{name:<5} {count:>10} {per_s:>10.0} {ms}\n")
    }
}

impl Report {
    /// Returns the number of failed requests.
    pub fn error_count(&self) -> u64 {
        self.errors.iter().map(|(_, count, _)| count).sum()
    }

    /// Returns whether no request succeeded.
    pub fn is_empty(&self) -> bool {
        self.puts.count + self.gets.count == 0
    }

    /// Returns the report as JSON. Times are whole microseconds.
    pub fn json(&self) -> Value {
        let errors: serde_json::Map<String, Value> = self
            .errors
            .iter()
            .map(|(kind, count, first)| {
                (kind.name().to_owned(), json!({ "count": count, "first": first }))
            })
            .collect();
        json!({
            "measured_s": self.measured.as_secs_f64(),
            "operations": self.puts.count + self.gets.count,
            "puts": self.puts.json(self.measured),
            "gets": self.gets.json(self.measured),
            "error_count": self.error_count(),
            "errors": errors,
            "seconds": self.seconds,
            "total_operations": self.total,
        })
    }

    /// Returns the report as text, without a final line break.
    pub fn text(&self) -> String {
        let mut text = String::from(
            "           count      per s    p50 ms    p90 ms    p99 ms  p99.9 ms    max ms\n",
        );
        for (name, latency) in [("put", &self.puts), ("get", &self.gets)] {
            if latency.count > 0 {
                text.push_str(&latency.line(name, self.measured));
            }
        }
        if self.errors.is_empty() {
            text.push_str("errors: none\n");
        }
        for (kind, count, first) in &self.errors {
            writeln!(text, "errors: {count} {}, the first: {first}", kind.name())
                .expect("writing to a String cannot fail");
        }
        text.push_str("\nsecond       puts       gets    errors    p50 ms    p99 ms    max ms");
        for (number, second) in (1..).zip(&self.seconds) {
            text.push_str(&second.line(number));
        }
        text
    }
}

impl Second {
    fn line(&self, number: u32) -> String {
        let Self { puts, gets, errors, p50_us, p99_us, max_us } = *self;
        let ms = columns_in_ms([p50_us, p99_us, max_us]);
        format!("\n{number:>6} {puts:>10} {gets:>10} {errors:>9} {ms}")
    }
}

#[allow(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
fn rate(count: u64, measured: Duration) -> f64 {
    if measured.is_zero() { 0.0 } else { tenths(count as f64 / measured.as_secs_f64()) }
}

fn tenths(number: f64) -> f64 {
    (number * 10.0).round() / 10.0
}

fn columns_in_ms<const N: usize>(times_us: [u64; N]) -> String {
    times_us.map(|us| format!("{:>5}.{:03}", us / 1_000, us % 1_000)).join(" ")
}
