//! `--key-source`: the key file of the node follows a file that something else manages, such as a
//! Kubernetes Secret.
//!
//! That file changes in one step, and at another time on each machine. So a node first accepts the new
//! key, uses it when the others accept it, and then forgets the old one. No node waits for one that is
//! down: that one takes the same steps when it is back.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use protocol::keys::{ClusterKeys, KeyFile, KeyFileError};
use raft_client::{Client, Credentials, Endpoint, MemberStatus, Options};
use tracing::{error, info, warn};

use super::others::{self, Answer};
use crate::os::error::usage;
use crate::os::waiting::runtime;
use crate::supervisor::NodeSettings;

const INTERVAL: Duration = Duration::from_secs(1);
/// Time in which the other nodes begin to use the new key, too.
const OVERLAP: Duration = Duration::from_secs(8);

/// What the key file needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Accept,
    Use,
    Forget,
}

fn next_step(own: &ClusterKeys, wanted: &ClusterKeys) -> Option<Step> {
    if !own.iter().any(|key| key == wanted.first()) {
        Some(Step::Accept)
    } else if own.first() != wanted.first() {
        Some(Step::Use)
    } else {
        (own != wanted).then_some(Step::Forget)
    }
}

struct Follower {
    source: KeyFile,
    own: KeyFile,
    /// The raft port of this node.
    endpoint: Endpoint,
    /// The raft addresses of `--join`.
    joined: Vec<String>,
    /// When the key file was last changed, or this process has started.
    changed: Instant,
    /// The node that was last named in the log.
    awaited: Option<String>,
}

/// Makes sure that there is a key file, and keeps it up to date in a thread.
pub(super) fn follow(source: &Path, node: &NodeSettings) -> Result<()> {
    let (source, own) = (KeyFile::new(source), node.key_file());
    let (endpoint, joined) = (node.endpoint(), node.others());
    if own.read().ok().flatten().is_none() {
        let missing =
            || usage(format!("{} does not exist (--key-source)", source.path().display()));
        own.write(&source.read().map_err(usage)?.ok_or_else(missing)?)?;
    }
    let follower =
        Follower { source, own, endpoint, joined, changed: Instant::now(), awaited: None };
    let runtime = runtime()?;
    std::thread::Builder::new()
        .name("key-source".to_owned())
        .spawn(move || runtime.block_on(follower.run()))?;
    Ok(())
}

impl Follower {
    async fn run(mut self) {
        let mut reported = None;
        loop {
            let problem = self.step().await.err().map(|error| error.to_string());
            if let Some(problem) = problem.as_ref().filter(|_| problem != reported) {
                error!("{problem}. The node keeps its key");
            }
            reported = problem;
            tokio::time::sleep(INTERVAL).await;
        }
    }

    async fn step(&mut self) -> Result<(), KeyFileError> {
        let (wanted, own) = (existing(&self.source)?, existing(&self.own)?);
        let (keys, news) = match next_step(&own, &wanted) {
            Some(Step::Accept) => (own.followed_by(&wanted), "accepting the new cluster key"),
            Some(Step::Use) if self.is_accepted(&wanted, &own).await => {
                (wanted.followed_by(&own), "using the new cluster key")
            }
            Some(Step::Forget) if self.changed.elapsed() >= OVERLAP => {
                (wanted, "the old cluster key is gone")
            }
            Some(Step::Use | Step::Forget) | None => return Ok(()),
        };
        self.own.write(&keys)?;
        self.changed = Instant::now();
        info!("{news}");
        Ok(())
    }

    /// Whether no node refuses the wanted key.
    async fn is_accepted(&mut self, wanted: &ClusterKeys, own: &ClusterKeys) -> bool {
        let credentials = Some(Credentials::from_keys(own));
        let options =
            Options { credentials, discover: false, ..Options::new(vec![self.endpoint.clone()]) };
        // Nodes may have joined since the start.
        let members = Client::new(options).members().await.unwrap_or_default().into_iter();
        let members = members.filter(MemberStatus::is_current).map(|member| member.raft_address);
        let addresses = Vec::from_iter(members.chain(self.joined.clone()).collect::<BTreeSet<_>>());
        let answers =
            others::ask(&addresses, &Credentials::from_keys(&wanted.followed_by(own))).await;
        let refuses = answers.into_iter().find(|(_, answer)| matches!(answer, Answer::Refuses(_)));
        let awaited = refuses.map(|(address, _)| address.to_owned());
        if let Some(address) = awaited.as_ref().filter(|_| awaited != self.awaited) {
            warn!(address, "waiting until this node has the new cluster key, too");
        }
        self.awaited = awaited;
        self.awaited.is_none()
    }
}

fn existing(file: &KeyFile) -> Result<ClusterKeys, KeyFileError> {
    let missing = || KeyFileError {
        path: file.path().to_owned(),
        source: std::io::ErrorKind::NotFound.into(),
    };
    file.read()?.ok_or_else(missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_lead_to_the_wanted_keys_also_if_those_change_meanwhile() {
        let [a, b, c] = [(); 3].map(|()| ClusterKeys::random());
        for (own, wanted, expected) in [
            (a.clone(), &a, None),
            (a.clone(), &b, Some(Step::Accept)),
            (a.followed_by(&b), &b, Some(Step::Use)),
            (b.followed_by(&a), &b, Some(Step::Forget)),
            (a.followed_by(&b), &c, Some(Step::Accept)),
            (b.followed_by(&a), &a, Some(Step::Use)),
            (a.followed_by(&b), &a, Some(Step::Forget)),
            (b.retiring(&a, OVERLAP), &b, Some(Step::Forget)),
        ] {
            assert_eq!(next_step(&own, wanted), expected);
        }
    }
}
