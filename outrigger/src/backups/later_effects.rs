//! Finds the [effects](protocol::tables::later_effects) that an archive shows after the moment of a restore.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;
use protocol::client::log::{Line, Moment};
use protocol::machine::agenda::Position;
use protocol::tables::edits::{Edit, SLICE_BYTES};
use protocol::tables::execution::Run;
use protocol::tables::later_effects::{LaterEffect, State, summary};
use protocol::wall_clock_ms;
use raft::archive::{Archive, Restored, WithResults, outcomes_after};
use state_machine::tables::{Logged, PlannedEffect, writes_of_later_effects};

use crate::os::output::eprint_line;

fn find(archive: &Archive, last: u64) -> Result<Vec<LaterEffect>> {
    let mut all = BTreeMap::new();
    // The second reading meets each gap again.
    for (time_ms, event) in outcomes_after(archive, last, &mut drop)? {
        let id = event.effect.unwrap_or_default();
        let state = if event.error.is_some() { State::GivenUp } else { State::Done };
        let Some(at) = Position::of(&id) else { continue };
        let outcome = event.error.or(event.result);
        // From level 12 on, the id for its receiver follows the position.
        let id = id.splitn(3, '-').nth(2).filter(|own| own.len() == 32).unwrap_or(&id).to_owned();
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

/// Adds them to the log in the restored directory, and tells of them. Damage after the moment must not stop the restore.
pub(crate) fn note(archive: &Archive, restored: &Restored, directory: &Path) -> Result<()> {
    if !restored.has_results || restored.is_end {
        return Ok(());
    }
    let all = match find(archive, restored.point.index) {
        Ok(all) if all.is_empty() => return Ok(()),
        Ok(all) => all,
        Err(error) => {
            eprint_line(&format!(
                "warning: the effects after that moment are not known, so `effects resume` may repeat some: {error}"
            ));
            return Ok(());
        }
    };
    eprint_line(&format!(
        "warning: the old cluster has had these effects after that moment: {}. Before `outrigger effects resume`, \
         see `outrigger effects after-restore`",
        summary(&all)
    ));

    let (source, restored_ms) = (format!("{:032x}", restored.cluster), wall_clock_ms());
    let writes = slices(all).map(|effects| {
        let edit = Edit::LaterEffects { source: source.clone(), restored_ms, effects };
        writes_of_later_effects(&edit, restored.point.time_ms)
    });
    Ok(restored.append_writes(directory, writes)?)
}

/// Each slice fits into one entry.
fn slices(all: Vec<LaterEffect>) -> impl Iterator<Item = Vec<LaterEffect>> {
    let mut rest = all.into_iter().peekable();
    std::iter::from_fn(move || {
        let (mut slice, mut bytes) = (Vec::new(), 0);
        while let Some(effect) = rest.next_if(|_| bytes < SLICE_BYTES) {
            let texts = [&effect.name, &effect.args, &effect.outcome].into_iter().flatten();
            bytes += effect.id.len() + texts.map(String::len).sum::<usize>();
            slice.push(effect);
        }
        (!slice.is_empty()).then_some(slice)
    })
}
