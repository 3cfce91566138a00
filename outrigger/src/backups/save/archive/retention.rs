//! Decides which files of an archive are old. One clock or one setting is not enough to delete the past.

use std::time::Duration;

use anyhow::{Result, anyhow};
use bucket::{Bucket, Error};
use protocol::client::archive::Point;
use protocol::wall_clock_ms;
use serde::{Deserialize, Serialize};

/// In the folder of a cluster.
pub(super) const CLAIM: &str = "keep-for";
const HOUR_MS: u64 = 3_600_000;
/// An archiver beside the nodes renews its claim after this time, and others respect it for twice as long.
const RENEWAL_MS: u64 = 24 * HOUR_MS;

/// How far back an archive must reach.
#[derive(Clone, Copy)]
pub(super) struct Rule {
    pub(super) keep_for: Duration,
    /// The time between two backups.
    pub(super) every: Duration,
    /// The earlier one of the clocks of the archiver and of the cluster.
    pub(super) now_ms: u64,
}

/// A bucket has no locks. So its archivers tell each other the longest time that one of them keeps.
#[derive(Serialize, Deserialize)]
struct Claim {
    keep_for_ms: u64,
    time_ms: u64,
    /// The archiver of the nodes shares its folder with nobody, and its claim never expires.
    is_of_node: bool,
}

fn in_ms(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}

impl Rule {
    pub(super) fn since_ms(self) -> u64 {
        self.now_ms.saturating_sub(in_ms(self.keep_for))
    }

    /// Returns the position of the oldest backup that must stay, if earlier files may go.
    ///
    /// The backups themselves are the second witness: the time that they cover, without the leaps of a wrong clock.
    pub(super) fn oldest_needed(self, backups: &[Point]) -> Option<usize> {
        let longest_gap_ms = in_ms(self.every).saturating_mul(2).saturating_add(HOUR_MS);
        let mut covered_ms = 0;
        let mut later_ms = self.now_ms;

        backups.iter().rposition(|backup| {
            let gap_ms = later_ms.saturating_sub(backup.time_ms);
            covered_ms += if gap_ms <= longest_gap_ms { gap_ms } else { 0 };
            later_ms = backup.time_ms;
            covered_ms >= in_ms(self.keep_for) && backup.time_ms <= self.since_ms()
        })
    }
}

/// Returns how long the files of this folder must be kept: for the `own` time, or for the longer one of another archiver.
/// `None` if only the nodes delete there.
pub(super) fn agree(folder: &Bucket, own: Duration, is_of_node: bool) -> Result<Option<Duration>> {
    let failed = |error| anyhow!("cannot use {}/{CLAIM}: {error}", folder.address());
    let known = match folder.read_note(CLAIM) {
        Ok(json) => json.and_then(|json| serde_json::from_slice::<Claim>(&json).ok()),
        Err(
            Error::OtherKey(_)
            | Error::Plain
            | Error::Swapped(_)
            | Error::Changed
            | Error::Local(_),
        ) if is_of_node => None,
        Err(error) => return Err(failed(error)),
    };

    let now_ms = wall_clock_ms();
    match known {
        Some(claim) if claim.is_of_node => return Ok(is_of_node.then_some(own)),
        Some(Claim { keep_for_ms, time_ms, .. }) if !is_of_node => {
            let age_ms = now_ms.abs_diff(time_ms);
            let is_longer = keep_for_ms > in_ms(own) && age_ms < 2 * RENEWAL_MS;
            if is_longer || keep_for_ms == in_ms(own) && age_ms < RENEWAL_MS {
                return Ok(Some(Duration::from_millis(keep_for_ms)));
            }
        }
        Some(_) | None => {}
    }

    let json = serde_json::to_vec(&Claim { keep_for_ms: in_ms(own), time_ms: now_ms, is_of_node })?;
    folder.put(CLAIM, &json[..], json.len() as u64).map_err(failed)?;
    Ok(Some(own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leap_of_a_clock_makes_no_backup_old() {
        const YEAR: u64 = 365 * 24;
        for (hours, now, expected) in [
            (&[100, 101, 102, 103, 104][..], 104, Some(1)),
            (&[100, 101, 102], 102, None),
            (&[100, 101, 102], 102 + YEAR, None),
            (&[100, 101, 102, 102 + YEAR], 102 + YEAR, None),
            (&[100, 101, 0, 102], 102, None),
            (&[100, 100 + YEAR, 101, 102, 103, 104], 104, Some(2)),
        ] {
            let backups: Vec<_> = hours.iter().map(|hour| Point::new(1, hour * HOUR_MS)).collect();
            let rule = Rule {
                keep_for: Duration::from_hours(3),
                every: Duration::from_hours(1),
                now_ms: now * HOUR_MS,
            };
            assert_eq!(rule.oldest_needed(&backups), expected, "{hours:?} at {now}");
        }
    }
}
