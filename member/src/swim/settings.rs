//! Settings and limits of the protocol.

use super::suspicion::SUSPICION_MULTIPLIER;

/// Maximum number of members in the view, including dead ones. Limits the memory that forged
/// updates can use.
pub const MAX_MEMBERS: usize = 1_000;
/// Maximum number of pings that this member sends for other members at a time.
pub(crate) const MAX_RELAYS: usize = 256;
/// Maximum number of datagrams in one sync. If the view is longer, the next sync continues it.
pub const MAX_SYNC_DATAGRAMS: usize = 16;
/// Maximum number of answers to sync requests per second. Members without an answer ask again
/// later.
pub(crate) const MAX_SYNC_ANSWERS_PER_SECOND: u32 = 8;

/// Number of helpers in a probe (k in SWIM).
pub(crate) const INDIRECT_PROBES: usize = 3;
/// Time between extra messages while there are pending updates, in ms.
pub const GOSSIP_INTERVAL_MS: u64 = 200;
/// Number of members that get these extra messages.
pub(crate) const GOSSIP_FANOUT: usize = 3;
/// Factor for the number of sends of an update (λ in SWIM).
const RETRANSMIT_MULTIPLIER: f64 = 3.0;
/// Time between two syncs with a random member, in ms; varies by 25 %.
pub(crate) const SYNC_INTERVAL_MS: u64 = 10_000;
/// Time between contacts to seeds and dead members while no other member is alive, in ms; varies by
/// 25 %.
pub(crate) const ISOLATED_INTERVAL_MS: u64 = 1_000;
/// Number of dead members that are contacted each time.
pub(crate) const DEAD_RETRIES: usize = 3;
/// Time until dead and left members are forgotten, in ms. Must be longer than the longest pause of
/// a member: after the pause, the member still sends old updates.
pub(crate) const FORGET_AFTER_MS: u64 = 72 * 3_600_000;
/// If a timer is late by more than this, in ms, this process was paused.
pub(crate) const PAUSE_THRESHOLD_MS: u64 = 500;

/// Settings of the protocol. The defaults are for a LAN: a dead member is detected in 2 to 4 s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Length of the protocol period, in ms. One member is probed in each period.
    pub probe_interval_ms: u64,
    /// Time for a direct ping before helpers are asked, in ms; less than half of
    /// `probe_interval_ms`.
    pub probe_timeout_ms: u64,
    /// Factor for the shortest suspicion; see [`Settings::suspicion_min_ms`].
    pub suspicion_multiplier: u32,
    /// Highest score of the local health (S in Lifeguard).
    pub health_max: u32,
    /// Time between contacts to seeds and dead members while other members are alive, in ms; varies
    /// by 25 %. These contacts merge groups that were separated.
    pub rejoin_interval_ms: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            probe_interval_ms: 500,
            probe_timeout_ms: 200,
            suspicion_multiplier: SUSPICION_MULTIPLIER,
            health_max: 8,
            rejoin_interval_ms: 20_000,
        }
    }
}

/// Returns how often a member sends an update: ⌈λ · ln(`members` + 1)⌉, at least once. `members`
/// includes this member.
pub(crate) fn retransmits(members: usize) -> u32 {
    to_u32((RETRANSMIT_MULTIPLIER * (to_f64(members) + 1.0).ln()).ceil()).max(1)
}

/// Returns `value` · `factor`, rounded. The factor is small and positive.
pub(super) fn scaled(value: u64, factor: f64) -> u64 {
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "milliseconds of at most some hours are exact in an f64, and the factor is positive"
    )]
    {
        (value as f64 * factor).round() as u64
    }
}

pub(super) fn to_f64(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

fn to_u32(number: f64) -> u32 {
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a small positive number; the cast saturates"
    )]
    {
        number as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suspicion_formulas_match_documentation() {
        let settings = Settings::default();
        for (members, min_ms, sends) in
            [(1, 2_000, 3), (5, 2_000, 6), (10, 2_000, 8), (100, 4_000, 14), (1_000, 6_000, 21)]
        {
            assert_eq!(settings.suspicion_min_ms(members), min_ms, "{members} members");
            assert_eq!(settings.suspicion_max_ms(members), 6 * min_ms, "{members} members");
            assert_eq!(retransmits(members), sends, "{members} members");
        }
    }
}
