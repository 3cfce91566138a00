//! Writes backups and archives, and restores them.
//!
//! | module | content |
//! |---|---|
//! | [`save`] | `outrigger save`: once, on a schedule, or as an archive |
//! | [`places`] | where a backup or an archive is read from: a path, or a bucket |
//! | [`restore`] | fetches the data with which a cluster begins; `outrigger unpack` |
//! | [`loading`] | turns a backup or an archive into what `raft` loads |
//! | [`scratch`] | a past state from an archive, as a scratch node |
//! | [`succession`] | the clusters below one prefix, and how a restore stops the old one |
//! | [`later_effects`] | the effects that followed the moment of a restore |
//! | [`import_etcd`] | makes a backup from the keys of an etcd |

pub(crate) mod import_etcd;
pub(crate) mod later_effects;
pub(crate) mod loading;
pub(crate) mod places;
pub(crate) mod restore;
pub(crate) mod save;
pub(crate) mod scratch;
pub(crate) mod succession;
