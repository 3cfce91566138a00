//! Remembers the gossip addresses of the other members in `data/member/peers`, one per line. So a
//! restarted member finds them without seeds. When `raft` gets the cluster key with a join token,
//! `raft` creates this file.
//!
//! The file is only a hint. Invalid lines are skipped, and a failed write has no other effect.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use protocol::member::{MAX_SEEDS, State, View};
use protocol::shortage::retry;
use protocol::text_file;
use tracing::debug;

const MAX_FILE_BYTES: u64 = 4096;

#[derive(Debug)]
pub(crate) struct Peers {
    path: PathBuf,
    addresses: Vec<SocketAddr>,
}

impl Peers {
    pub(crate) fn open(path: PathBuf) -> Self {
        // At the first start, there is no file.
        let text = retry(|| text_file::read(&path, MAX_FILE_BYTES)).unwrap_or_else(|error| {
            debug!(%error, path = %path.display(), "cannot read the remembered members");
            String::new()
        });
        let lines = text_file::lines(&text);
        let addresses = lines.filter_map(|(_, line)| line.parse().ok()).take(MAX_SEEDS).collect();
        Self { path, addresses }
    }

    pub(crate) fn reload(&mut self) {
        *self = Self::open(std::mem::take(&mut self.path));
    }

    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Remembers the members in this view, except the member `own` and members that left. If there
    /// are none, the old addresses stay.
    pub(crate) fn remember(&mut self, view: &View, own: u64) {
        let others = view.members.iter().filter(|member| member.id != own);
        let others = others.filter(|member| member.state != State::Left);
        let addresses: Vec<SocketAddr> = others
            .filter_map(|member| member.gossip_address.parse().ok())
            .take(MAX_SEEDS)
            .collect();
        if addresses.is_empty() || addresses == self.addresses {
            return;
        }
        let lines: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        let path = self.path.clone();
        self.addresses = addresses;
        // The event loop must not wait for the disk.
        tokio::task::spawn_blocking(move || {
            if let Err(error) = retry(|| fs::write(&path, lines.join("\n"))) {
                debug!(%error, path = %path.display(), "cannot remember the members");
            }
        });
    }
}
