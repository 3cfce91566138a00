//! Command-line arguments.

use std::ffi::OsString;

use crate::bench::Workload;
use crate::{CommandId, Endpoint};
use anyhow::{Result, bail, ensure};
use clap::{Args, Parser, Subcommand};
use protocol::etcd::inquiry::HISTORY_MIB;
use protocol::kv::table::VERBS;

use super::common::Common;
use super::kv::KvCommand;

const AFTER_HELP: &str = "\
Commands may be written in upper or lower case. Write options before VALUE or TEXT. \
If the first word of VALUE or TEXT looks like an option, write -- before it.

The nodes are taken from the first of these that is set: --endpoints, --endpoints-file, \
OUTRIGGER_ENDPOINTS, OUTRIGGER_ENDPOINTS_FILE, the file data/endpoints, 127.0.0.1:6004.

With --output json, each result or error is one JSON value on one line of standard output.

Exit codes:
  0  applied, or answered
  1  refused: not applied; or the key does not exist
  2  wrong usage: nothing was sent
  3  unknown: a write may have been applied, or may be applied later; or a read got no answer
  4  no leader found; not applied
  5  committed, but not yet applied: it is applied when the leader's state machine runs again
  6  the command has run, but its result is no longer kept";

const AFTER_BENCH_HELP: &str = "\
The load uses the client library, like an application. Requests are retried until --timeout-ms, \
and each write is applied once. Each client waits for an answer before it sends the \
next request. The load writes keys that begin with bench/ and does not delete them.

Exit codes:
  0  at least one request succeeded
  1  --watch-term detected an election
  If no request succeeded, the code is that of the first error: 1 refused, 3 unknown, 4 no leader.";

/// Command-line client for an Outrigger cluster
#[derive(Debug, Parser)]
#[command(name = "raft-client", version = protocol::release::version(), after_help = AFTER_HELP)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) common: Common,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    #[command(flatten)]
    Kv(KvCommand),
    /// Print the changes of KEY as they happen
    ///
    /// Prints one change per line: its log index, put or delete, the key and the value. No change is
    /// missing or repeated, also while nodes fail.
    Watch(super::watch::Watch),
    /// Show or set how many past revisions the store keeps
    ///
    /// Watches and reads at a past revision need them. Once a limit is set, the history counts towards
    /// the quota.
    History {
        /// Keep up to this size, until a client compacts. Needs the role admin
        #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u64).range(HISTORY_MIB))]
        limit_mib: Option<u64>,
    },
    /// Run COMMAND while this client holds the lock NAME
    ///
    /// Clients get the lock in the order in which they ask. COMMAND finds a number in the variable
    /// `OUTRIGGER_FENCE` that is higher for each holder. If the lock is lost, COMMAND and all that it has
    /// started get SIGTERM, and SIGKILL before the lease ends. The exit code is that of COMMAND; 75 if
    /// --wait has passed; 76 if the lock was lost.
    Lock(super::lock::Lock),
    /// Send a command to the program, and print its answer
    ///
    /// For a program with tables, TEXT is the name of the command, and then its arguments as a JSON object.
    /// `submit` is another name for this command.
    #[command(name = "call", visible_alias = "submit")]
    Submit {
        /// Words, joined by single spaces; up to 1 MiB in all. A single - reads standard input;
        /// after --, it is a dash
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        text: Vec<OsString>,
    },
    /// Send a query to the program, and print its answer
    ///
    /// For a program with tables, TEXT is the name of the query, and then its arguments as a JSON object.
    Query {
        /// Words, joined by single spaces; up to 1 MiB in all. May be missing. A single - reads
        /// standard input; after --, it is a dash
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        text: Vec<OsString>,
    },
    /// Read or repair the tables of a program, with SQL
    ///
    /// All statements of one call are one transaction: they read one moment, and write all or nothing.
    Sql(super::sql::Sql),
    /// Print the committed commands in the Raft log
    ///
    /// Prints one entry per line: index, term, time, session, caller and command. The state machine may
    /// have refused a command: for a program with tables, --results tells.
    Log(super::log::Log),
    /// Show the status of a node, or of all nodes
    ///
    /// Without --all, it shows the first node that answers.
    Status {
        /// Show every node, including nodes that do not answer
        #[arg(long)]
        all: bool,
        /// Show every node, and end with code 1 if writes fail, a node does not answer, or one warns
        #[arg(long)]
        check: bool,
    },
    /// Show the nodes, the last commands and the log, live
    ///
    /// The same facts as on the page of a node. Ctrl-C ends it. Without a terminal, it prints them once.
    Top {
        /// Print once, and end
        #[arg(long)]
        once: bool,
    },
    /// Say why there were elections, and why a node is not ready
    ///
    /// Each node remembers its last 512 decisions, also over restarts. Times are UTC.
    Explain(super::explain::Explain),
    /// List the members of the cluster
    ///
    /// Shows their state in gossip, such as alive, and their role in Raft, such as voter.
    Members,
    /// Print or change the logging level of `raft` on one node
    ///
    /// The node is the first one in --endpoints that answers.
    LogFilter {
        /// New filter: a level, and levels of modules, such as `info,raft::consensus=debug`. It is
        /// lost when the process ends or gets SIGHUP
        filter: Option<String>,
    },
    /// Transfer leadership to NODE
    Transfer {
        /// Name, id or address of a voter, or a prefix of it [default: the most up-to-date voter]
        node: Option<String>,
    },
    /// Make NODE the leader, even if there is no leader now
    Campaign {
        /// Name, id or address of a voter, or a prefix of it [default: the node that answers]
        node: Option<String>,
    },
    /// Remove NODE from the cluster
    ///
    /// The raft process of the node stops. When it is started again, it rejoins.
    Leave {
        /// Name, id or address of a node, or a prefix of it [default: the node that answers]
        node: Option<String>,
        /// Remove a dead voter even if only two are left. Writes then need both of them
        #[arg(long, requires = "node")]
        force: bool,
        /// Remove all members except those with these names, one after the other
        #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "node")]
        all_but: Vec<String>,
    },
    /// Take a snapshot of NODE's state machine now, and compact its log
    Snapshot {
        /// Name, id or address of a node, or a prefix of it [default: the node that answers]
        node: Option<String>,
    },
    /// Check that all copies have the same state
    ///
    /// Each node computes a checksum at the same entry. A node whose copy differs from the majority
    /// is rebuilt. Exit code 1 unless all copies are equal.
    Compare,
    /// Accept that a replay of the log gives other results now
    ///
    /// Use it only if no healthy copy is left.
    /// A cluster waits when a replay contradicts what clients were told. It is safer to undo the change
    /// that `status` names. After this command, earlier answers may no longer be true.
    Recompute {
        /// Check the results of this version no more, because they can never be repeated
        #[arg(long)]
        unchecked: bool,
    },
    /// Stop a function, or all effects, at once
    ///
    /// A paused command is refused as unavailable. Timers, effects and workflows wait, and lose no try.
    /// The pause lasts until `resume`, also over restarts and upgrades. Needs the role admin.
    Pause(super::brakes::Target),
    /// End a pause
    Resume(super::brakes::Stop),
    /// Let all nodes run the previous version of the program again
    ///
    /// It needs no files and no dry run. The tables stay as they are. The version that is taken back comes
    /// again only with `upgrade --force`. A repetition changes nothing. Needs the role admin.
    Rollback(super::brakes::Back),
    /// Drop the workflows, effects and timers that a bad version has created
    ///
    /// Without --yes, it only shows them. Neither an outcome function nor a compensation runs for them.
    /// Needs the role admin.
    Drop(super::selection::Drop),
    /// List, retry, drop or resume effects, such as mails
    Effects {
        /// List only those that this version has created
        #[arg(long, value_name = "VERSION")]
        version: Option<super::selection::Meant>,
        #[command(subcommand)]
        action: Option<super::effects::Action>,
    },
    /// List, fire, cancel, retry or drop timers
    ///
    /// The list also has the timers and outcomes that have failed.
    Timers {
        /// List only those that this version has created
        #[arg(long, value_name = "VERSION")]
        version: Option<super::selection::Meant>,
        #[command(subcommand)]
        action: Option<super::timers::Action>,
    },
    /// List workflows, show the steps of one, or act on one
    Workflows(super::workflows::Workflows),
    /// Skip a log entry that crashes the program
    ///
    /// All nodes skip the entry at INDEX.
    /// Refused if a node has applied the entry, or does not answer.
    Quarantine {
        /// Log index, as shown by status --all
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        index: u64,
    },
    /// Print a token that allows a client or a new node to connect
    ///
    /// Needs the cluster key.
    Token(super::access::NewToken),
    /// Revoke a token, or all tokens and certificates with a name
    ///
    /// All nodes refuse them within 2 s, also on open connections. Tokens that you make later with this
    /// name are valid.
    Revoke {
        /// A name, the id of a token as `log` shows it, or the token itself
        #[arg(value_name = "NAME|ID|TOKEN", allow_hyphen_values = true)]
        who: String,
    },
    /// List revocations, and manage client certificates
    ///
    /// It trusts an authority for client certificates, and gives rights to their names.
    Access {
        #[command(subcommand)]
        action: Option<super::access::Action>,
    },
    /// Replace the cluster key on all nodes
    ///
    /// All tokens and all copies of the old key become invalid.
    RotateKey {
        /// Leave out this node, which is lost. It is locked out until you give it the new key
        #[arg(long, value_name = "NODE")]
        without: Vec<String>,
        /// Let the tokens for reading and writing go on for this time, such as 2h
        #[arg(long, value_name = "TIME", value_parser = super::common::duration)]
        grace: Option<std::time::Duration>,
    },
    /// Check the health of one node, for probes and scripts
    ///
    /// Checks that writes through the node work, and its three processes.
    /// Exits with 0 if they do, otherwise with 1. Asks no other node. A check takes 2 s at most.
    Health {
        /// Raft address of the node [default: the first of --endpoints]
        #[arg(long, value_name = "ENDPOINT", value_parser = crate::endpoints::parse_one)]
        endpoint: Option<Endpoint>,
        /// Check only the processes. Use this where a failed check restarts the node, or keeps other
        /// nodes from starting
        #[arg(long)]
        local: bool,
        /// Check that this node is back after a restart: it votes or is not needed, has caught up, and
        /// runs its program. Changed files must have passed their dry run. Names the voters that still lack them
        #[arg(long, conflicts_with = "local")]
        rollout: bool,
        /// Repeat the check until it passes, for at most this time, such as 5m
        #[arg(long, value_name = "TIME", value_parser = super::common::duration)]
        wait: Option<std::time::Duration>,
    },
    /// Generate load with many clients and measure it
    #[command(after_help = AFTER_BENCH_HELP)]
    Bench(Bench),
}

#[derive(Args, Debug)]
pub(crate) struct Bench {
    #[command(flatten)]
    pub(crate) workload: Workload,
    /// Requests per second, however fast the cluster answers. A request that waits for a free client
    /// has this time in its latency
    #[arg(long, value_name = "N")]
    pub(crate) rate: Option<std::num::NonZeroU32>,
    /// Bypass the client library: send requests directly to the leader, without sessions and
    /// retries
    #[arg(long)]
    pub(crate) bare: bool,
    /// Exit with 1 if the term changed during the load: there was an election
    #[arg(long)]
    pub(crate) watch_term: bool,
}

impl Verb {
    /// Returns a warning if a flag stands where it has no effect.
    pub(crate) fn warning(&self) -> Option<&'static str> {
        let Self::Kv(put) = self else { return None };
        let is_ttl = |word: &str| word.split('=').next() == Some("--ttl");
        let is_late = put.command.verb().cli.contains(&"put")
            && put.words.iter().skip(1).any(|word| word.to_str().is_some_and(is_ttl));
        is_late.then_some(
            "--ttl is stored as a part of the value. To delete the key later, write it before the key",
        )
    }

    /// Whether the command needs more rights than reading and writing.
    pub(crate) fn operates_cluster(&self) -> bool {
        matches!(
            self,
            Self::Transfer { .. }
                | Self::Campaign { .. }
                | Self::Leave { .. }
                | Self::Snapshot { .. }
                | Self::Quarantine { .. }
                | Self::Recompute { .. }
                | Self::Pause(_)
                | Self::Resume(_)
                | Self::Rollback(_)
                | Self::Drop(_)
                | Self::RotateKey { .. }
                | Self::Revoke { .. }
                | Self::Access { .. }
                | Self::LogFilter { filter: Some(_) }
                | Self::History { limit_mib: Some(_) }
        )
    }

    /// Whether the command needs a node, and means the same at each node of its cluster.
    pub(crate) fn suits_any_node(&self) -> bool {
        if let Self::Log(log) = self {
            return log.archive.is_none();
        }
        let means_the_node_that_answers = matches!(
            self,
            Self::Health { .. }
                | Self::LogFilter { .. }
                | Self::Status { all: false, check: false }
                | Self::Campaign { node: None }
                | Self::Snapshot { node: None }
                | Self::Leave { node: None, .. }
        );
        !means_the_node_that_answers && !matches!(self, Self::Token(_))
    }

    fn is_write(&self) -> bool {
        matches!(self, Self::Submit { .. })
            || matches!(self, Self::Kv(kv) if !kv.command.verb().is_query)
    }
}

impl Cli {
    /// Refuses --max-stale-ms for a command that would ignore it.
    pub(crate) fn check_max_stale(&self) -> Result<()> {
        let is_read =
            matches!(self.verb, Verb::Query { .. } | Verb::Kv(_)) && !self.verb.is_write();
        let is_ignored = self.common.max_stale_ms.is_some() && !is_read;
        ensure!(!is_ignored, "--max-stale-ms works only for reads: get, list and query");
        Ok(())
    }

    /// Returns the session and sequence number of the write to retry.
    pub(crate) fn command_id(&self) -> Result<Option<CommandId>> {
        let Some((session, sequence)) = self.common.session.zip(self.common.sequence) else {
            return Ok(None);
        };
        if self.verb.is_write() {
            return Ok(Some(CommandId { session, sequence }));
        }
        let writes = VERBS.iter().filter(|verb| !verb.is_query).filter_map(|verb| verb.cli.first());
        let writes = writes.copied().collect::<Vec<_>>().join(", ").to_uppercase();
        bail!("--session and --sequence work only for writes: {writes} and submit")
    }
}
