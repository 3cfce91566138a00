//! Writes the events of the protocol to the log.

use std::net::IpAddr;

use protocol::member::State;
use protocol::warning_throttle::WarningThrottle;
use tracing::{error, info, warn};

use crate::codec::DatagramError;
use crate::swim::{DropReason, Event};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Host(IpAddr),
    OwnId,
    Table,
}

/// Writes events to the log. Logs a repeated warning at most once a minute.
#[derive(Debug, Default)]
pub(crate) struct Reporter {
    quiet: WarningThrottle<Source>,
}

impl Reporter {
    pub(crate) fn report(&mut self, now_ms: u64, event: Event) {
        match event {
            Event::StateChanged { name, node, address, before, after, incarnation, .. } => {
                // As in the log of `raft`. The member id would be a second id for the same node.
                let id = node.map_or_default(|id| format!("/{id:016x}"));
                let peer = format!("{}{id}", name.escape_debug());
                let before = before.map_or("unknown".to_owned(), |state| state.to_string());
                match after {
                    State::Alive => {
                        info!(%peer, %address, before, %incarnation, "member is alive");
                    }
                    State::Suspect => {
                        info!(%peer, %address, before, %incarnation, "member is suspect");
                    }
                    State::Dead => {
                        warn!(%peer, %address, before, %incarnation, "member is dead");
                    }
                    State::Left => {
                        info!(%peer, %address, before, %incarnation, "member left");
                    }
                }
            }
            Event::Refuted { claim, incarnation } => {
                warn!(%claim, %incarnation, "refuted a false report about this member");
            }
            Event::IdConflict { address } => {
                if let Some(skipped) = self.quiet.may_warn(now_ms, Source::OwnId) {
                    error!(%address, skipped, "another process uses this member id. If this repeats, a data directory was copied; raft refuses the copy");
                }
            }
            Event::Dropped { from, reason } => {
                let Some(skipped) = self.quiet.may_warn(now_ms, Source::Host(from.ip())) else {
                    return;
                };
                if let DropReason::Datagram(DatagramError::ForeignCluster(_)) = reason {
                    warn!(%from, %reason, skipped, "datagram from another cluster dropped; check the seeds of the sender");
                } else {
                    warn!(%from, %reason, skipped, "unreadable datagram dropped");
                }
            }
            Event::TableFull { id } => {
                if let Some(skipped) = self.quiet.may_warn(now_ms, Source::Table) {
                    warn!(gossip_id = %id, skipped, "member not added: too many members");
                }
            }
            Event::WasPaused { away_ms } => {
                warn!(away_ms, "process was paused; suspicions extended");
            }
        }
    }
}
