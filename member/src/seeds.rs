//! Seeds: addresses of members to join. Host names are resolved again for each attempt.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;

use protocol::member::{MAX_ADDRESS_BYTES, MAX_SEEDS};
use protocol::wire::net;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tracing::{info, warn};

/// Longest time to resolve a host name. More than 5 s: then the system repeats a lost query.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(6);
/// Maximum number of addresses used for one host name.
const MAX_ADDRESSES: usize = 4;

/// `host:port` of a member or introducer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seed(String);

/// The text is not a [`Seed`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}; write host:port, for example 10.0.0.5:6001")]
pub struct SeedError(&'static str);

impl FromStr for Seed {
    type Err = SeedError;

    fn from_str(text: &str) -> Result<Self, SeedError> {
        let text = text.trim();
        let refuse = |reason| Err(SeedError(reason));
        let Some((host, port)) = text.rsplit_once(':') else { return refuse("no port") };
        let bracketed = host.starts_with('[') && host.ends_with(']');
        if text.len() > MAX_ADDRESS_BYTES {
            refuse("too long")
        } else if host.is_empty() || host.contains(|c: char| c.is_whitespace() || c.is_control()) {
            refuse("no host name")
        } else if host.contains(':') && !bracketed {
            refuse("write an IPv6 address in brackets")
        } else if port.parse::<u16>().unwrap_or(0) == 0 {
            refuse("the port must be 1 to 65535")
        } else {
            Ok(Self(text.to_owned()))
        }
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Result of resolving one seed.
#[derive(Debug)]
pub struct Resolved {
    seed: Seed,
    outcome: io::Result<Vec<SocketAddr>>,
}

/// Resolves seeds in other tasks, so the event loop never waits for a name server.
#[derive(Debug)]
pub struct Resolver {
    seeds: Vec<SeedState>,
    results: mpsc::Receiver<Resolved>,
    sender: mpsc::Sender<Resolved>,
}

#[derive(Debug)]
struct SeedState {
    seed: Seed,
    resolving: bool,
    failing: bool,
    /// Resolved, or failed to resolve, at least once.
    tried: bool,
}

impl Resolver {
    /// Creates a resolver with these seeds.
    pub fn new(seeds: Vec<Seed>) -> Self {
        let (sender, results) = mpsc::channel(MAX_SEEDS);
        let untried = |seed| SeedState { seed, resolving: false, failing: false, tried: false };
        Self { seeds: seeds.into_iter().map(untried).collect(), results, sender }
    }

    /// Starts to resolve each seed, except those that are being resolved.
    pub(crate) fn resolve_all(&mut self) {
        for state in self.seeds.iter_mut().filter(|state| !state.resolving) {
            state.resolving = true;
            let (seed, sender) = (state.seed.clone(), self.sender.clone());
            tokio::spawn(async move {
                let outcome = resolve(&seed).await;
                // The receiver is dropped only when the process stops.
                let _ended = sender.send(Resolved { seed, outcome }).await;
            });
        }
    }

    /// Returns true if each seed has been resolved, or has failed to resolve, at least once.
    pub(crate) fn has_tried_all(&self) -> bool {
        self.seeds.iter().all(|state| state.tried)
    }

    /// Waits for the next result.
    pub async fn next(&mut self) -> Resolved {
        self.results.recv().await.expect("self holds a sender")
    }

    /// Handles a result and returns the addresses to contact. Logs when a seed starts or stops
    /// failing.
    pub(crate) fn on_resolved(&mut self, resolved: Resolved) -> Vec<SocketAddr> {
        let Resolved { seed, outcome } = resolved;
        let state = self.seeds.iter_mut().find(|state| state.seed == seed);
        let was_failing = state.is_some_and(|state| {
            state.resolving = false;
            state.tried = true;
            std::mem::replace(&mut state.failing, outcome.is_err())
        });
        match outcome {
            Ok(addresses) => {
                if was_failing {
                    info!(%seed, "seed resolved again");
                }
                addresses
            }
            Err(error) => {
                if !was_failing {
                    warn!(%seed, reason = error.to_string(), "cannot resolve seed; retrying");
                }
                Vec::new()
            }
        }
    }
}

async fn resolve(seed: &Seed) -> io::Result<Vec<SocketAddr>> {
    let late = |_| io::Error::other(format!("no answer within {} s", RESOLVE_TIMEOUT.as_secs()));
    let addresses = timeout(RESOLVE_TIMEOUT, net::resolve(&seed.0)).await.map_err(late)??;
    Ok(addresses.into_iter().take(MAX_ADDRESSES).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_seeds_are_rejected() {
        for (text, fine) in [
            ("localhost:6001", true),
            (" 10.0.0.1:65535 ", true),
            ("[::1]:1", true),
            ("::1:1", false),
            ("host", false),
            (":1", false),
            ("host:0", false),
            ("host:65536", false),
            ("ho st:1", false),
            ("host:", false),
            ("", false),
        ] {
            assert_eq!(text.parse::<Seed>().is_ok(), fine, "{text:?}");
        }
        let long = format!("{}:1", "h".repeat(MAX_ADDRESS_BYTES));
        assert!(long.parse::<Seed>().is_err());
    }

    fn seeds(ports: std::ops::Range<usize>) -> Vec<Seed> {
        ports.map(|port| format!("127.0.0.1:{port}").parse().unwrap()).collect()
    }

    #[tokio::test]
    async fn all_seeds_are_tried_after_the_last_result() {
        let mut resolver = Resolver::new(seeds(1..3));
        resolver.resolve_all();
        for _ in 0..2 {
            assert!(!resolver.has_tried_all());
            let resolved = resolver.next().await;
            resolver.on_resolved(resolved);
        }
        assert!(resolver.has_tried_all());
    }

    #[tokio::test]
    async fn failed_seed_is_resolved_again() {
        let seed = "name.invalid:1".parse().unwrap();
        let mut resolver = Resolver::new([vec![seed], seeds(7..8)].concat());
        for _ in 0..2 {
            resolver.resolve_all();
            resolver.resolve_all();
            let mut addresses = Vec::new();
            for _ in 0..2 {
                let resolved = resolver.next().await;
                addresses.extend(resolver.on_resolved(resolved));
            }
            assert_eq!(addresses, [SocketAddr::from(([127, 0, 0, 1], 7))]);
        }
    }
}
