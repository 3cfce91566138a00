//! How `status` shows the versions of a program.

use protocol::machine::KV_TYPE;
use protocol::machine::versions::{ProgramStatus, Stage, Version};
use serde_json::{Value, json};

const UNVERSIONED: &str =
    "Outrigger keeps no versions of it, so it must never change what an old command does";

/// Returns the text for one node. The key-value store has none.
pub(super) fn line(program: &ProgramStatus, machine_type: &str) -> Option<String> {
    if !is_versioned(program) {
        return (!["", KV_TYPE].contains(&machine_type)).then(|| UNVERSIONED.to_owned());
    }
    let cluster = program.cluster.map_or_else(
        || "the cluster has no version yet".to_owned(),
        |version| format!("version {version}"),
    );
    let running = program.running.filter(|running| Some(*running) != program.cluster);
    let running = running.map(|version| format!("; this node runs {version}"));
    let offered = offered(program).map(|version| format!("; this node offers {version}"));
    Some(cluster + &running.unwrap_or_default() + &offered.unwrap_or_default())
}

/// Returns the text for a table of nodes.
pub(super) fn cell(program: &ProgramStatus) -> Option<String> {
    let running = program.running.map_or_else(|| "-".to_owned(), |version| version.to_string());
    let offered = offered(program).map(|version| format!(" (offers {version})"));
    is_versioned(program).then(|| running + &offered.unwrap_or_default())
}

/// Versions are text, because many readers of JSON round large numbers.
pub(super) fn to_json(program: &ProgramStatus) -> Option<Value> {
    let [cluster, running, offered] = [program.cluster, program.running, offered(program)]
        .map(|version| version.as_ref().map(Version::to_string));
    is_versioned(program)
        .then(|| json!({ "cluster": cluster, "running": running, "offered": offered }))
}

fn is_versioned(program: &ProgramStatus) -> bool {
    program.stage != Stage::Unversioned
}

/// Returns the version that the node wants, if that is news.
fn offered(program: &ProgramStatus) -> Option<Version> {
    let offered = program.offer.map(|offer| offer.version);
    offered.filter(|version| Some(*version) != program.cluster.or(program.running))
}

#[cfg(test)]
mod tests {
    use protocol::machine::versions::Offer;

    use super::*;

    #[test]
    fn offer_is_shown_only_if_it_differs() {
        let offering = |version| ProgramStatus {
            cluster: Some(Version(1)),
            running: Some(Version(1)),
            offer: Some(Offer {
                version: Version(version),
                recompute: false,
                by_operator: true,
                number: 0,
            }),
            stage: Stage::Trying,
        };
        assert_eq!(cell(&offering(1)).unwrap(), "0000000000000001");
        assert_eq!(cell(&offering(2)).unwrap(), "0000000000000001 (offers 0000000000000002)");
    }

    #[test]
    fn only_own_state_machines_are_warned_of_missing_versions() {
        let lines = ["", "kv", "bank"].map(|machine| line(&ProgramStatus::default(), machine));
        assert_eq!(lines, [None, None, Some(UNVERSIONED.to_owned())]);
    }
}
