//! Finds the [effects](protocol::tables::later_effects) that an archive shows after the moment of a restore.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::{Context, Result};
use protocol::client::log::{Line, Moment};
use protocol::machine::agenda::Position;
use protocol::tables::execution::Run;
use protocol::tables::later_effects::{FILE, LaterEffect, State, summary};
use raft::archive::{Archive, Restored, WithResults, outcomes_after};
use state_machine::tables::{Logged, PlannedEffect};

use crate::os::output::eprint_line;

fn find(archive: &Archive, last: u64) -> Result<Vec<LaterEffect>> {
    let mut all = BTreeMap::new();
    // The second reading meets each gap again.
    for (time_ms, event) in outcomes_after(archive, last, &mut drop)? {
        let id = event.effect.unwrap_or_default();
        let state = if event.error.is_some() { State::GivenUp } else { State::Done };
        let Some(at) = Position::of(&id) else { continue };
        let outcome = event.error.or(event.result);
        all.entry(at).or_insert(LaterEffect {
            id,
            state,
            time_ms,
            outcome,
            ..LaterEffect::default()
        });
    }
    let first = all.first_key_value().map_or(u64::MAX, |(at, _)| at.0).min(last + 1);
    let mut each = |Line { entry, .. }, run: Option<Run>| {
        for PlannedEffect { number, name, args, id } in
            run.map_or_default(|it| Logged::of(&it.writes).effects)
        {
            let at = Position(entry.index, number);
            if entry.index > last || all.contains_key(&at) {
                let new = || LaterEffect {
                    id: format!("{}-{number}", entry.index),
                    time_ms: entry.time_ms,
                    ..LaterEffect::default()
                };
                let effect = all.entry(at).or_insert_with(new);
                (effect.name, effect.args) = (Some(name), Some(args));
                effect.id = id.unwrap_or(std::mem::take(&mut effect.id));
            }
        }
        true
    };
    let mut warn =
        |text| eprint_line(&format!("warning: {text}, so the list of later effects may lack some"));
    let mut reader = WithResults::new(&mut each);
    reader.read(archive, Some(Moment::Index(first)), &mut warn)?;
    reader.finish();
    Ok(all.into_values().collect())
}

/// Writes them into the restored directory, and tells of them. Damage after the moment must not stop the restore.
pub(crate) fn note(archive: &Archive, restored: &Restored, directory: &Path) -> Result<()> {
    if !restored.has_results {
        return Ok(());
    }
    let all = match (!restored.is_end).then(|| find(archive, restored.point.index)).transpose() {
        Ok(all) => all.unwrap_or_default(),
        Err(error) => {
            eprint_line(&format!("warning: the effects after that moment are not known: {error}"));
            return Ok(());
        }
    };
    let path = directory.join(FILE);
    let write = || {
        let mut file =
            BufWriter::new(File::options().write(true).create_new(true).mode(0o600).open(&path)?);
        all.iter().try_for_each(|it| writeln!(file, "{}", serde_json::json!(it)))?;
        file.into_inner()?.sync_all()
    };
    write().with_context(|| format!("cannot write {}", path.display()))?;
    if !all.is_empty() {
        eprint_line(&format!(
            "warning: the old cluster has had these effects after that moment: {}. Before `outrigger effects resume`, \
             see `outrigger effects after-restore`",
            summary(&all)
        ));
    }
    Ok(())
}
