//! Nodes whose clock is wrong. These tests need libfaketime.

use std::fs;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use serde_json::Value;

use crate::harness::command::{skip, succeed};
use crate::harness::nodes::Nodes;
use crate::harness::wait::wait_until;

/// Returns the variables with which the clock of a node follows [`set_clock`].
fn fake_clock(nodes: &Nodes) -> Option<[(&'static str, PathBuf); 4]> {
    let directories = fs::read_dir("/usr/lib").unwrap().flatten();
    let mut places = directories.map(|found| found.path().join("faketime/libfaketimeMT.so.1"));
    let Some(library) = places.find(|place| place.exists()) else {
        skip("libfaketime is not installed");
        return None;
    };
    set_clock(nodes, "+0");
    Some([
        ("LD_PRELOAD", library),
        ("FAKETIME_TIMESTAMP_FILE", nodes.path("offset")),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
        ("FAKETIME_CACHE_DURATION", "1".into()),
    ])
}

fn set_clock(nodes: &Nodes, offset: &str) {
    fs::write(nodes.path("offset.new"), offset).unwrap();
    fs::rename(nodes.path("offset.new"), nodes.path("offset")).unwrap();
}

/// Returns how many whole hours the time of a new entry is from the true time.
fn error_hours(nodes: &Nodes, name: char) -> u64 {
    let json = |text: &str| serde_json::from_str::<Value>(text.lines().next().unwrap()).unwrap();
    let index = json(&nodes.succeed(name, &["--output=json", "put", "k", "v"]))["index"].clone();
    let mut log = (false, String::new());
    wait_until("the entry is in the log", || {
        log = nodes.ask(name, &["--output=json", "log", &index.to_string()]);
        log.0 && log.1.contains("time_ms")
    });
    let time_s = json(&log.1)["time_ms"].as_u64().unwrap() / 1_000;
    (time_s.abs_diff(UNIX_EPOCH.elapsed().unwrap().as_secs()) + 1_800) / 3_600
}

#[test]
fn time_does_not_follow_a_leader_with_a_wrong_clock() {
    let mut nodes = Nodes::three();
    let Some(variables) = fake_clock(&nodes) else { return };
    nodes.stop('b');
    nodes.start_with('b', &[], &variables);
    for (offset, side) in [("+1d", "ahead of"), ("-1d", "behind")] {
        set_clock(&nodes, offset);
        let warning = format!("the clock of b is 86400 s {side} the cluster's time");
        wait_until("b is named", || nodes.succeed('a', &["status"]).contains(&warning));
        wait_until("b leads", || {
            nodes.ask('a', &["transfer", "b"]).1.contains("already the leader")
        });
        assert_eq!(error_hours(&nodes, 'b'), 0, "{offset}");
    }
    wait_until("the metric names b", || nodes.get('a', "/metrics").contains("name=\"b\"} -86"));
    wait_until("the log names b", || nodes.log('a').contains("the clock of b is"));
}

#[test]
fn time_that_is_a_year_ahead_comes_back_also_from_a_backup() {
    let mut nodes = Nodes::none();
    let Some(variables) = fake_clock(&nodes) else { return };
    set_clock(&nodes, "+365d");
    nodes.start_with('a', &["--bootstrap", "now"], &variables);
    nodes.until_voters('a', 1);
    assert_eq!(error_hours(&nodes, 'a'), 365 * 24, "the only voter is its own majority");
    let (data, backup) = (nodes.path('a'), nodes.path("backup"));
    let backup = backup.to_str().unwrap();
    succeed(&["save", backup, "--data", data.to_str().unwrap()]);
    set_clock(&nodes, "+0");
    nodes.start('b', &["--load", backup]);
    for name in ['a', 'b'] {
        wait_until("the time is set back", || nodes.log(name).contains("is set back"));
        nodes.stop(name);
        nodes.start(name, &[]);
        nodes.until_voters(name, 1);
        assert_eq!(error_hours(&nodes, name), 0, "{name}");
    }
}
