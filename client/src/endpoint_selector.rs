//! Chooses the endpoint for the next attempt. Opens no connections.

use std::collections::BTreeSet;

use protocol::wire::Endpoint;

/// Maximum number of learned endpoints. The oldest are removed first.
const MAX_LEARNED: usize = 32;

/// The endpoints of a cluster and the preferred one. All requests of a client share one selector.
/// If many requests fail at the same endpoint, the selector moves on to the next one only once.
#[derive(Clone, Debug)]
pub(crate) struct EndpointSelector {
    /// Configured endpoints, then learned ones, oldest first. Never empty; no duplicates.
    known: Vec<Endpoint>,
    configured: usize,
    /// Where the search continues if no endpoint is preferred; below `known.len()`.
    cursor: usize,
    /// The leader that a node reported, or the first endpoint that answered. Kept until it fails.
    preferred: Option<Endpoint>,
}

impl EndpointSelector {
    /// `configured` must not be empty.
    pub(crate) fn new(configured: &[Endpoint]) -> Self {
        let mut known: Vec<Endpoint> = Vec::with_capacity(configured.len());
        for endpoint in configured {
            if !known.contains(endpoint) {
                known.push(endpoint.clone());
            }
        }
        assert!(!known.is_empty(), "a selector needs an endpoint");
        Self { configured: known.len(), known, cursor: 0, preferred: None }
    }

    /// Returns the best endpoint that is not in `avoid`.
    pub(crate) fn pick(&self, avoid: &BTreeSet<Endpoint>) -> Option<Endpoint> {
        let rotated = self.known[self.cursor..].iter().chain(&self.known[..self.cursor]);
        self.preferred.iter().chain(rotated).find(|endpoint| !avoid.contains(endpoint)).cloned()
    }

    pub(crate) fn preferred(&self) -> Option<&Endpoint> {
        self.preferred.as_ref()
    }

    /// Prefers an endpoint that has answered, unless another one is preferred.
    pub(crate) fn prefer(&mut self, endpoint: &Endpoint) {
        if self.preferred.is_none() {
            self.preferred = Some(endpoint.clone());
        }
    }

    /// Prefers the leader that a node named.
    pub(crate) fn set_leader(&mut self, leader: &Endpoint) {
        self.add(leader);
        self.preferred = Some(leader.clone());
    }

    /// Stops preferring an endpoint that failed, and continues the search after it.
    pub(crate) fn note_failure(&mut self, endpoint: &Endpoint) {
        if self.preferred.as_ref() == Some(endpoint) {
            self.preferred = None;
        }
        if &self.known[self.cursor] == endpoint {
            self.cursor = (self.cursor + 1) % self.known.len();
        }
    }

    /// Adds an endpoint that a node named.
    pub(crate) fn add(&mut self, endpoint: &Endpoint) {
        if self.known.contains(endpoint) {
            return;
        }
        if self.known.len() == self.configured + MAX_LEARNED {
            self.known.remove(self.configured);
            self.cursor = 0;
        }
        self.known.push(endpoint.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(port: u16) -> Endpoint {
        Endpoint::Tcp(format!("localhost:{port}"))
    }

    fn selector(ports: &[u16]) -> EndpointSelector {
        EndpointSelector::new(&ports.iter().map(|port| endpoint(*port)).collect::<Vec<_>>())
    }

    fn pick(selector: &EndpointSelector, avoid: &[u16]) -> Option<Endpoint> {
        selector.pick(&avoid.iter().map(|port| endpoint(*port)).collect())
    }

    #[test]
    fn search_cycles_and_skips_avoided_endpoints() {
        let mut selector = selector(&[1, 2, 3, 2]);
        assert_eq!(pick(&selector, &[]), Some(endpoint(1)));
        assert_eq!(pick(&selector, &[1]), Some(endpoint(2)));
        assert_eq!(pick(&selector, &[1, 2, 3]), None);
        selector.note_failure(&endpoint(1));
        selector.note_failure(&endpoint(2));
        assert_eq!(pick(&selector, &[]), Some(endpoint(3)));
        assert_eq!(pick(&selector, &[3]), Some(endpoint(1)));
    }

    #[test]
    fn repeated_failure_of_an_endpoint_advances_once() {
        let mut selector = selector(&[1, 2, 3]);
        for _ in 0..16 {
            selector.note_failure(&endpoint(1));
        }
        assert_eq!(pick(&selector, &[]), Some(endpoint(2)));
    }

    #[test]
    fn named_leader_is_preferred_until_it_fails() {
        let mut selector = selector(&[1]);
        selector.set_leader(&endpoint(9));
        assert_eq!(pick(&selector, &[]), Some(endpoint(9)));
        assert_eq!(pick(&selector, &[9]), Some(endpoint(1)));
        selector.note_failure(&endpoint(9));
        assert_eq!(pick(&selector, &[]), Some(endpoint(1)));
        assert_eq!(pick(&selector, &[1]), Some(endpoint(9)));
    }

    #[test]
    fn endpoint_that_answered_is_preferred() {
        let mut selector = selector(&[1, 2]);
        selector.prefer(&endpoint(2));
        selector.note_failure(&endpoint(1));
        assert_eq!(pick(&selector, &[]), Some(endpoint(2)));
        selector.set_leader(&endpoint(1));
        selector.prefer(&endpoint(2));
        assert_eq!(pick(&selector, &[]), Some(endpoint(1)), "a late answer changes nothing");
    }

    #[test]
    fn learned_endpoints_never_replace_configured_ones() {
        let mut selector = selector(&[1, 2]);
        for port in 100..1000 {
            selector.add(&endpoint(port));
            selector.note_failure(&endpoint(port));
        }
        assert_eq!(selector.known.len(), 2 + MAX_LEARNED);
        assert_eq!(selector.known[..2], [endpoint(1), endpoint(2)]);
        assert_eq!(selector.known.last(), Some(&endpoint(999)));
    }
}
