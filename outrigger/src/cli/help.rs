//! The text of `outrigger --help`: the commands, grouped by what one wants to do. `-h` has only those of a first week.
//!
//! The line of a command is the first line of its own help, which man pages and completions show, too.

use std::fmt::Write as _;

use clap::Command;

/// Each heading with its commands. An author needs only the first group.
const GROUPS: [(&str, &str); 11] = [
    ("Write and run a program", "init dev deploy call query sql logs stop"),
    ("Change and inspect a program", "upgrade check workflows timers effects log"),
    ("Stop a bad version", "pause resume rollback drop"),
    ("Watch a cluster", "status top explain health members ps"),
    ("Back up, restore and move data", "save export import as-of bring-back unpack purge"),
    ("Run nodes in production", "new-cluster node leave transfer snapshot level log-filter"),
    ("Control access", "token revoke access new-key rotate-key"),
    ("Repair a cluster", "compare quarantine recompute campaign"),
    ("Try failures and load", "kill start add bench"),
    ("Use the key-value store", "put get del list incr cas append watch lock history import-etcd"),
    ("Install", "completions copy-self"),
];

const FIRST_WEEK: [(&str, &str); 2] = [
    ("Write and run a program", "init dev call query sql stop"),
    ("Run it in production", "deploy upgrade status logs pause rollback"),
];
const FIRST_NOTES: &str = "\
For the cluster of `outrigger deploy`, add --remote in the project's directory.

`outrigger --help` lists all commands, and `outrigger help COMMAND` explains one.";

const NOTES: &str = "\
`outrigger help COMMAND` explains a command, and `outrigger --version` names the release.

Commands find a cluster on this machine automatically. For the cluster of `outrigger deploy`, add --remote \
in the project's directory. For any other cluster, use --endpoints, and --key-file or --token.

The program outrigger also contains raft, member and state-machine: `outrigger raft --help`.";

/// Replaces the flat list of commands in the help of `outrigger`.
pub(crate) fn with_groups(definition: Command) -> Command {
    let short = list(&definition, &FIRST_WEEK) + FIRST_NOTES;
    let long = list(&definition, &GROUPS) + NOTES;
    definition
        .help_template("{about-with-newline}\n{usage-heading} {usage}{after-help}")
        .after_help(short)
        .after_long_help(long)
}

fn list(definition: &Command, groups: &[(&str, &str)]) -> String {
    let mut text = String::new();
    for (heading, names) in groups {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{heading}:");
        for command in names.split(' ').filter_map(|name| definition.find_subcommand(name)) {
            let about = command.get_about().map_or_default(ToString::to_string);
            let _ = writeln!(text, "  {:<12} {about}", command.get_name());
        }
        text.push('\n');
    }
    text
}

/// Returns the commands of all groups.
#[cfg(test)]
pub(crate) fn grouped() -> Vec<&'static str> {
    GROUPS.iter().flat_map(|(_, names)| names.split(' ')).collect()
}
