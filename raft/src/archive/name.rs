//! The name of a file in an archive: `CLUSTER_FIRST-LAST_TIME.KIND.lz4`.

use std::fmt;

use protocol::client::archive::Point;
use protocol::client::log::{Moment, utc};
use protocol::machine::versions::Version;

/// Names are sorted by their entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) kind: Kind,
    /// Of a backup: when it was complete. Of entries: the first stamp.
    pub(super) time_ms: u64,
    /// The beginning of its id.
    pub(super) cluster: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Backup,
    Entries,
    /// Entries, of which one is [late](super::late).
    Decisions,
    /// Such entries, with a recompute: its first and its last entry. No replay leads past them.
    Recompute(u64, u64),
    /// Each backup and each switch has its own copy, so all files are deleted by one rule.
    Version(Version),
}

impl Name {
    /// Returns `None` for a file that does not belong to an archive.
    pub fn parse(text: &str) -> Option<Self> {
        let (cluster, rest) = text.strip_suffix(".lz4")?.split_once('_')?;
        let (entries, rest) = rest.split_once('_')?;
        let ((first, last), (time, kind)) = (entries.split_once('-')?, rest.rsplit_once('.')?);
        let time = format!("{}:{}:{}", time.get(..13)?, time.get(13..15)?, time.get(15..)?);
        let Ok(Moment::Time(time_ms)) = time.parse() else { return None };
        let kind = match kind {
            "backup" => Kind::Backup,
            "entries" => Kind::Entries,
            "decisions" => Kind::Decisions,
            other
                if let Some((from, to)) =
                    other.strip_prefix("recompute-").and_then(|it| it.split_once('-')) =>
            {
                Kind::Recompute(from.parse().ok()?, to.parse().ok()?)
            }
            other => Kind::Version(Version::parse(other.strip_prefix("version-")?)?),
        };
        let (first, last) = (first.parse().ok()?, last.parse().ok()?);
        let name =
            Self { first, last, kind, time_ms, cluster: u32::from_str_radix(cluster, 16).ok()? };
        (0 < first && first <= last && last < u64::MAX && name.to_string() == text).then_some(name)
    }

    /// Its last entry, and its time.
    pub fn point(&self) -> Point {
        Point::new(self.last, self.time_ms)
    }

    pub(super) fn has_entries(&self) -> bool {
        self.kind == Kind::Entries || self.has_decisions()
    }

    pub(super) fn has_decisions(&self) -> bool {
        matches!(self.kind, Kind::Decisions | Kind::Recompute(..))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Some file systems have no colons.
        let (Self { first, last, cluster, .. }, time) = (self, utc(self.time_ms).replace(':', ""));
        write!(f, "{cluster:08x}_{first:016}-{last:016}_{time}.")?;
        match self.kind {
            Kind::Backup => f.write_str("backup.lz4"),
            Kind::Entries => f.write_str("entries.lz4"),
            Kind::Decisions => f.write_str("decisions.lz4"),
            Kind::Recompute(from, to) => write!(f, "recompute-{from}-{to}.lz4"),
            Kind::Version(version) => write!(f, "version-{version}.lz4"),
        }
    }
}
