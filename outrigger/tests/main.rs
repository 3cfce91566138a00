//! Tests with real processes on loopback.
//!
//! A test whose name begins with `slow_` waits for about 15 s or more, or computes for 10 s.
#![cfg(test)]

mod harness;

/// Clusters under load: formation, crashes, recovery and invalid input.
mod cluster {
    mod bad_input;
    mod bench;
    mod command_line;
    mod crashes;
    mod damage;
    mod formation;
    mod http;
    mod killed_clients;
    mod leadership;
    mod leaving;
    mod library;
    mod machine;
    mod members;
    mod middle;
    mod old_nodes;
    mod peers;
    mod privacy;
    mod recent_reads;
    mod refusals;
    mod security;
    mod settings;
    mod snapshots;
    mod watch;
}

/// The command `outrigger`, run as a person would.
mod command {
    mod access;
    mod archive;
    mod backups;
    mod callers;
    mod check;
    mod clocks;
    mod copies;
    mod credentials;
    mod data;
    mod determinism;
    mod dev;
    mod effects;
    mod equal_nodes;
    mod etcd;
    mod etcd_history;
    mod etcd_port;
    mod etcdctl;
    mod export;
    mod failed_work;
    mod first_minutes;
    mod founding;
    mod keys;
    mod levels;
    mod lock;
    mod lost_nodes;
    mod migrations;
    mod names;
    mod panics;
    mod processes;
    mod programs;
    mod releases;
    mod repair;
    mod restore;
    mod results;
    mod rollout;
    mod room;
    mod runs_once;
    mod seeing;
    mod sellers;
    mod settings;
    mod shortages;
    mod signs;
    mod stopping;
    mod tables;
    mod tables_damage;
    mod trials;
    mod typing;
    mod upgrades;
    mod versions;
}
