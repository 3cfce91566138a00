//! `raft snapshot inspect`.

use std::io::{self, Write};
use std::path::Path;

use serde_json::json;

use super::read_only::ReadOnlyDisk;
use super::report::{Report, id_json, membership_json, membership_text};
use super::{Soundness, wrong_file};
use crate::session::SessionTableHeader;
use crate::snapshots::storage::{self, Inspection, SnapshotError};

/// Prints the contents of a snapshot, and whether it is intact.
pub(super) fn inspect<W: Write>(file: &Path, report: &mut Report<W>) -> io::Result<Soundness> {
    if !file.metadata().map_or(file != Path::new("-"), |kind| kind.is_file() || kind.is_dir()) {
        report.error(&format!("{} is not a file. Write it to a file first", file.display()))?;
        return Ok(Soundness::Unreadable);
    }
    let fault = match storage::inspect(&ReadOnlyDisk::Strict, file) {
        Ok(mut found) => {
            describe(&found, report)?;
            found.fault.take()
        }
        Err(error) => Some(error),
    };
    let Some(fault) = fault.map(wrong_file::explain) else {
        report.line(|| "intact", || json!({"type": "verdict", "whole": true}))?;
        return Ok(Soundness::Intact);
    };
    if let SnapshotError::Damaged(damage) = &fault {
        report.line(
            || format!("damaged: {damage}"),
            || json!({"type": "damage", "file": damage.file.display().to_string(), "offset": damage.offset, "what": damage.what}),
        )?;
    } else {
        report.error(&fault.to_string())?;
    }
    let is_damage =
        matches!(fault, SnapshotError::Damaged(_) | SnapshotError::UnknownVersion { .. });
    Ok(if is_damage { Soundness::Damaged } else { Soundness::Unreadable })
}

fn describe<W: Write>(found: &Inspection, report: &mut Report<W>) -> io::Result<()> {
    let Inspection { stored, cluster, frames, session_table_bytes, machine_bytes, .. } = found;
    let meta = &stored.meta;
    let level = found.sessions.map(|header| header.level);
    report.line(
        || {
            let machine = match &found.machine {
                Some((name, last)) => format!("{name:?} up to {last}, {machine_bytes} bytes"),
                None => format!("{machine_bytes} bytes"),
            };
            let sessions = match found.sessions {
                Some(SessionTableHeader { last_index, time_ms, sessions, .. }) => format!(
                    "{sessions}, of entries up to {last_index}, log time {time_ms} ms since 1970, {session_table_bytes} bytes"
                ),
                None => format!("{session_table_bytes} bytes"),
            };
            let level = level.map_or("unknown".to_owned(), |level| level.to_string());
            format!(
                "snapshot    {}\ncluster     {cluster:032x}\nlast entry  index {}, term {}\nmembership  of index {}: {}\n\
                 level       {level}\nsessions    {sessions}\nmachine     {machine}\nfile        {} bytes, {frames} complete frames",
                stored.id,
                meta.last.index,
                meta.last.term,
                meta.membership_index,
                membership_text(&meta.membership),
                stored.bytes,
            )
        },
        || {
            json!({
                "type": "snapshot",
                "id": stored.id.to_string(),
                "cluster": format!("{cluster:032x}"),
                "last": id_json(meta.last),
                "membership_index": meta.membership_index.0,
                "membership": membership_json(&meta.membership),
                "level": level,
                "sessions": found.sessions.map(|header| header.sessions),
                "sessions_up_to": found.sessions.map(|header| header.last_index.0),
                "log_time_ms": found.sessions.map(|header| header.time_ms),
                "sessions_bytes": session_table_bytes,
                "machine": found.machine.as_ref().map(|(name, last)| json!({"name": name, "last": id_json(*last)})),
                "machine_bytes": machine_bytes,
                "bytes": stored.bytes,
                "frames": frames,
            })
        },
    )
}
