//! Command-line arguments.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::time::Duration;

use crate::bench::Workload;
use crate::{CommandId, DEFAULT_LIST_PAIRS, Endpoint, MAX_LIST_PAIRS};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, CommandFactory, Parser, Subcommand};
use protocol::token::Role;

use super::output::Format;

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
  5  committed, but not yet applied: it is applied when the leader's state machine runs again";

const AFTER_BENCH_HELP: &str = "\
The load uses the client library, like an application. Requests are retried until --timeout-ms, \
and each write is applied once. Each client waits for an answer before it sends the \
next request. The load writes keys that begin with bench/ and does not delete them.

Exit codes:
  0  at least one request succeeded
  1  --watch-term detected an election
  If no request succeeded, the code is that of the first error; `raft-client --help` lists the codes.";

/// Command-line client for an Outrigger cluster
#[derive(Debug, Parser)]
#[command(name = "raft-client", version, after_help = AFTER_HELP)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) common: Common,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Common options")]
pub(crate) struct Common {
    /// Nodes to connect to, separated by commas: `host:port`, `[ipv6]:port` or `unix:/path`
    #[arg(long, global = true, value_name = "LIST")]
    pub(crate) endpoints: Option<String>,
    /// File with nodes to connect to, one per line; # starts a comment
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) endpoints_file: Option<PathBuf>,
    /// Format of results and errors
    #[arg(long, global = true, value_enum, default_value = "human", env = "OUTRIGGER_OUTPUT")]
    pub(crate) output: Format,
    /// Maximum time for a request, 1–3600000 ms
    /// [default: 10000; for leave: 20000; for snapshot: 600000]
    #[arg(long, global = true, value_name = "MS", env = "OUTRIGGER_TIMEOUT_MS", value_parser = clap::value_parser!(u64).range(1..=3_600_000))]
    pub(crate) timeout_ms: Option<u64>,
    /// Id of the cluster; nodes of other clusters are refused
    /// [default: the first cluster that answers]
    #[arg(long, global = true, value_name = "HEX", env = "OUTRIGGER_CLUSTER", value_parser = cluster_id)]
    pub(crate) cluster: Option<u128>,
    /// File with the cluster key. Needed for admin commands such as leave and transfer, and for
    /// nodes on other machines
    /// [default: data/cluster.key; for the program outrigger, the key of the node on this machine]
    #[arg(long, global = true, value_name = "FILE", env = "OUTRIGGER_KEY_FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// Token to use instead of the cluster key. Prefer the environment variable: other users can
    /// see flags
    #[arg(
        long,
        global = true,
        value_name = "TOKEN",
        env = "OUTRIGGER_TOKEN",
        hide_env_values = true
    )]
    pub(crate) token: Option<String>,
    /// Send requests directly to the leader; other nodes do not forward them
    #[arg(long, global = true)]
    pub(crate) no_forward: bool,
    /// Session id that an earlier attempt printed. With it, a retried write is not applied twice
    #[arg(long, global = true, value_name = "HEX", requires = "sequence", value_parser = session_id)]
    pub(crate) session: Option<u64>,
    /// Sequence number that an earlier attempt printed, 1 or more
    #[arg(long, global = true, value_name = "N", requires = "session", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) sequence: Option<u64>,
}

impl Common {
    /// Returns --timeout-ms, or `default` if it is not set.
    pub(crate) fn timeout_or(&self, default: Duration) -> Duration {
        self.timeout_ms.map_or(default, Duration::from_millis)
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Set KEY to VALUE, or to the bytes of standard input
    #[command(alias = "set")]
    Put {
        /// 1 to 4096 bytes
        key: String,
        /// Words, joined by single spaces, up to 1016 KiB in all. A single - reads standard input
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        value: Vec<String>,
    },
    /// Print the value of KEY
    Get {
        /// 1 to 4096 bytes
        key: String,
    },
    /// Remove KEY
    #[command(aliases = ["delete", "rm"])]
    Del {
        /// 1 to 4096 bytes
        key: String,
    },
    /// Add BY to the number at KEY and print the result
    Incr {
        /// 1 to 4096 bytes
        key: String,
        /// An integer
        #[arg(default_value = "1", allow_negative_numbers = true)]
        by: i64,
    },
    /// Set KEY to VALUE if its current value is EXPECTED
    ///
    /// Otherwise prints the current value and fails.
    #[command(
        override_usage = "cas [OPTIONS] <KEY> <EXPECTED> <VALUE>...\n       cas [OPTIONS] <KEY> --absent <VALUE>..."
    )]
    Cas {
        /// 1 to 4096 bytes
        key: String,
        /// EXPECTED: one word, in quotes if it contains spaces; or --absent, if KEY must not exist.
        /// VALUE: all other words, joined by single spaces. Both together: up to 1016 KiB
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        values: Vec<String>,
    },
    /// Append VALUE to the value of KEY, and print the new length in bytes
    Append {
        /// 1 to 4096 bytes
        key: String,
        /// Words, joined by single spaces; up to 1016 KiB together with the current value
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        value: Vec<String>,
    },
    /// Print the keys that begin with PREFIX and their values, in byte order
    List {
        /// All keys if empty
        #[arg(default_value = "")]
        prefix: String,
        /// Maximum number of keys, 1 to 10000; an answer also ends at 1 MiB. The output says if
        /// there are more
        #[arg(long, value_name = "N", default_value_t = DEFAULT_LIST_PAIRS, value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_LIST_PAIRS)))]
        limit: u32,
        /// Print only keys after this one; use the last key of the previous answer
        #[arg(long, value_name = "KEY", default_value = "", hide_default_value = true)]
        after: String,
        /// Do not print values
        #[arg(long)]
        keys_only: bool,
    },
    /// Send TEXT as a command to the replicated program, and print its answer
    Submit {
        /// Words, joined by single spaces; up to 1 MiB in all
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        text: Vec<String>,
    },
    /// Send TEXT as a query to the replicated program, and print its answer
    Query {
        /// Words, joined by single spaces; up to 1 MiB in all. May be missing
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        text: Vec<String>,
    },
    /// Print the committed entries of the log
    ///
    /// Prints one entry per line: index, term, time, session and command. The log contains no
    /// results: the state machine may have refused a command.
    Log {
        /// Log index of the first entry [default: the first one that the node still has; with
        /// --follow: only new entries]
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        from: Option<u64>,
        /// Continue with new entries as they are committed
        #[arg(long)]
        follow: bool,
    },
    /// Show the status of the first node that answers
    Status {
        /// Show every node, including nodes that do not answer
        #[arg(long)]
        all: bool,
    },
    /// List the members of the cluster
    ///
    /// Shows their state in gossip, such as alive, and their role in Raft, such as voter.
    Members,
    /// Print or change the log filter of `raft` on one node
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
    },
    /// Take a snapshot of NODE's state machine now, and compact its log
    Snapshot {
        /// Name, id or address of a node, or a prefix of it [default: the node that answers]
        node: Option<String>,
    },
    /// Skip the entry at INDEX on all nodes, because it breaks the program
    ///
    /// Refused if a node has applied the entry, or does not answer.
    Quarantine {
        /// Log index, as shown by status --all
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        index: u64,
    },
    /// Print a token that allows a client or a new node to connect
    ///
    /// Needs the cluster key.
    Token {
        /// Rights of the token
        #[arg(value_enum)]
        role: Role,
        /// How long the token is valid, 1 to 315360000 s
        #[arg(long, value_name = "S", default_value_t = 3600, value_parser = clap::value_parser!(u64).range(1..=315_360_000))]
        ttl_s: u64,
    },
    /// Replace the cluster key on all nodes
    ///
    /// All tokens and all copies of the old key become invalid.
    RotateKey,
    /// Check that writes through one node work, and its three processes
    ///
    /// Exits with 0 if they do, otherwise with 1. Asks no other node, and takes 2 s at most.
    Health {
        /// Raft address of the node [default: the first of --endpoints]
        #[arg(long, value_name = "ENDPOINT")]
        endpoint: Option<Endpoint>,
        /// Check only the processes. Use this where a failed check restarts the node, or keeps other
        /// nodes from starting
        #[arg(long)]
        local: bool,
    },
    /// Generate load with many clients and measure it
    #[command(after_help = AFTER_BENCH_HELP)]
    Bench(Bench),
}

#[derive(Args, Debug)]
pub(crate) struct Bench {
    #[command(flatten)]
    pub(crate) workload: Workload,
    /// Bypass the client library: send requests directly to the leader, without sessions and
    /// retries
    #[arg(long)]
    pub(crate) bare: bool,
    /// Exit with 1 if the term changed during the load: there was an election
    #[arg(long)]
    pub(crate) watch_term: bool,
}

impl Verb {
    /// Whether the command needs more rights than reading and writing.
    pub(crate) fn operates_cluster(&self) -> bool {
        matches!(
            self,
            Self::Transfer { .. }
                | Self::Campaign { .. }
                | Self::Leave { .. }
                | Self::Snapshot { .. }
                | Self::Quarantine { .. }
                | Self::RotateKey
                | Self::LogFilter { filter: Some(_) }
        )
    }

    fn is_write(&self) -> bool {
        matches!(
            self,
            Self::Put { .. }
                | Self::Del { .. }
                | Self::Incr { .. }
                | Self::Cas { .. }
                | Self::Append { .. }
                | Self::Submit { .. }
        )
    }
}

impl Cli {
    /// Returns the session and sequence number of the write to retry.
    pub(crate) fn command_id(&self) -> Result<Option<CommandId>, String> {
        let Some((session, sequence)) = self.common.session.zip(self.common.sequence) else {
            return Ok(None);
        };
        if self.verb.is_write() {
            return Ok(Some(CommandId { session, sequence }));
        }
        let writes = "PUT, DEL, INCR, CAS, APPEND and submit";
        Err(format!("--session and --sequence work only for writes: {writes}"))
    }
}

fn cluster_id(text: &str) -> Result<u128, String> {
    match u128::from_str_radix(text, 16) {
        Ok(id) if id != 0 => Ok(id),
        _ => Err("must be up to 32 hexadecimal digits, not all 0".to_owned()),
    }
}

fn session_id(text: &str) -> Result<u64, String> {
    match u64::from_str_radix(text, 16) {
        Ok(id) if id != 0 => Ok(id),
        _ => Err("must be up to 16 hexadecimal digits, not all 0".to_owned()),
    }
}

/// Parses the arguments.
///
/// # Errors
/// A message for the user, which suggests a similar verb if there is one.
pub(crate) fn parse(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    let parsed = Cli::try_parse_from(with_verb_name(arguments));
    // After `--`, all words belong to the text.
    let is_escaped = arguments.iter().any(|word| word == "--");
    let parsed = if is_escaped { parsed } else { parsed.and_then(refuse_late_option) };
    parsed.map_err(|mut error| {
        // clap finds no similarity between words as short as GTE and GET.
        if let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand)
            && error.get(ContextKind::SuggestedSubcommand).is_none()
            && let Some(verb) = anagram(typed)
        {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(vec![verb]));
        }
        error
    })
}

/// Refuses a text with an option of the client after the first word. The user probably did not want
/// to send the option.
fn refuse_late_option(cli: Cli) -> Result<Cli, clap::Error> {
    let (Verb::Put { value: words, .. }
    | Verb::Append { value: words, .. }
    | Verb::Cas { values: words, .. }
    | Verb::Submit { text: words }
    | Verb::Query { text: words }) = &cli.verb
    else {
        return Ok(cli);
    };
    let mut command = Cli::command();
    let options = command.get_arguments().filter_map(clap::Arg::get_long);
    let options: Vec<String> = options.map(|name| format!("--{name}")).collect();
    let is_option = |word: &&String| {
        let name = word.split_once('=').map_or(word.as_str(), |(name, _)| name);
        options.iter().any(|option| option == name)
    };
    let Some(option) = words.iter().skip(1).find(is_option) else { return Ok(cli) };
    let text = format!(
        "{option} would be sent as a part of the text. Write options before the text. If it belongs to \
         the text, quote the whole text"
    );
    Err(command.error(ErrorKind::ArgumentConflict, text))
}

/// Returns the verb that has the same letters in another order.
fn anagram(typed: &str) -> Option<String> {
    let letters = |word: &str| {
        let mut letters = word.to_ascii_uppercase().into_bytes();
        letters.sort_unstable();
        letters
    };
    let command = Cli::command();
    let verbs = command.get_subcommands().map(clap::Command::get_name);
    verbs.into_iter().find(|verb| letters(verb) == letters(typed)).map(str::to_owned)
}

/// Replaces the typed verb with its standard name. The user can type any case, or an alias.
fn with_verb_name(arguments: &[OsString]) -> Vec<OsString> {
    let (command, mut known) = (Cli::command(), arguments.to_vec());
    if let Some(typed) = known.iter_mut().skip(1).find(after_options(&command)) {
        let is_typed = |name: &str| typed.eq_ignore_ascii_case(name);
        let verb = command
            .get_subcommands()
            .find(|verb| is_typed(verb.get_name()) || verb.get_all_aliases().any(is_typed));
        if let Some(verb) = verb {
            *typed = verb.get_name().into();
        }
    }
    known
}

/// Finds the first argument that is neither an option nor an option's value.
fn after_options(command: &clap::Command) -> impl FnMut(&&mut OsString) -> bool {
    let with_value: Vec<OsString> = command
        .get_arguments()
        .filter(|argument| argument.get_action().takes_values())
        .filter_map(|argument| argument.get_long().map(|long| format!("--{long}").into()))
        .collect();
    let mut value_follows = false;
    move |argument| {
        let is_value = value_follows;
        value_follows = !is_value && with_value.contains(argument);
        !is_value && !argument.as_encoded_bytes().starts_with(b"-")
    }
}

/// Returns whether errors should be JSON. Works for arguments that could not be parsed.
pub(crate) fn asks_for_json(arguments: &[OsString]) -> bool {
    let flag = |pair: &[OsString]| pair[0] == "--output" && pair[1] == "json";
    arguments.iter().any(|argument| argument == "--output=json")
        || arguments.windows(2).any(flag)
        || std::env::var_os("OUTRIGGER_OUTPUT").as_deref() == Some(OsStr::new("json"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(words: &[&str]) -> Result<Cli, clap::Error> {
        let arguments: Vec<OsString> =
            ["raft-client"].iter().chain(words).map(OsString::from).collect();
        super::parse(&arguments)
    }

    #[test]
    fn command_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn words_of_a_value_are_not_parsed() {
        let cases: &[(&[&str], &str, &str)] = &[
            (&["PUT", "k", "a", "b  c", "d"], "k", "a b  c d"),
            (&["put", "k", ""], "k", ""),
            (&["Put", "k", "-5"], "k", "-5"),
            (&["PUT", "k", "--", "-5"], "k", "-5"),
            (&["PUT", "k", "--", "--output", "json"], "k", "--output json"),
            (&["PUT", "k", "--", "run", "--output", "x"], "k", "run --output x"),
            (&["PUT", "k", "a --output json"], "k", "a --output json"),
            (&["PUT", "k", "a", "--", "b"], "k", "a -- b"),
            (&["PUT", "k", "--unknown", "-x"], "k", "--unknown -x"),
            (&["PUT", "--", "-k", "--all"], "-k", "--all"),
            (&["--timeout-ms", "5", "PUT", "--no-forward", "put", "GET"], "put", "GET"),
            (&["--endpoints", "PUT:1", "PUT", "K", "V"], "K", "V"),
        ];
        for (words, wanted_key, wanted_value) in cases {
            let Verb::Put { key, value } = parse(words).unwrap().verb else {
                panic!("{words:?} is not a PUT");
            };
            assert_eq!((key.as_str(), value.join(" ").as_str()), (*wanted_key, *wanted_value));
        }
    }

    #[test]
    fn verb_aliases_work_and_typos_get_a_suggestion() {
        assert!(matches!(parse(&["SET", "k", "v"]).unwrap().verb, Verb::Put { .. }));
        for words in [["DELETE", "k"], ["rm", "k"], ["Delete", "k"]] {
            assert!(matches!(parse(&words).unwrap().verb, Verb::Del { .. }), "{words:?}");
        }
        for (typed, meant) in [("GTE", "'get'"), ("gte", "'get'"), ("gett", "'get'")] {
            let refused = parse(&[typed, "k"]).unwrap_err().to_string();
            assert!(refused.contains(meant), "{refused}");
        }
    }

    #[test]
    fn timeout_flag_overrides_the_default_of_a_verb() {
        let default = Duration::from_mins(10);
        for (words, expected) in [
            (&["snapshot", "--timeout-ms=5"][..], Duration::from_millis(5)),
            (&["snapshot"], default),
        ] {
            assert_eq!(parse(words).unwrap().common.timeout_or(default), expected);
        }
    }

    #[test]
    fn options_are_accepted_before_and_after_the_verb() {
        for words in [
            &["--output", "json", "GET", "k"][..],
            &["GET", "--output=json", "k"],
            &["GET", "k", "--output", "json"],
        ] {
            let cli = parse(words).unwrap();
            assert!(matches!(cli.verb, Verb::Get { .. }), "{words:?}");
            assert_eq!(cli.common.output, Format::Json, "{words:?}");
        }
    }

    #[test]
    fn cas_arguments_are_key_expected_and_new_value() {
        let cases: &[(&[&str], &[&str])] = &[
            (&["cas", "k", "old", "new", "words"], &["old", "new", "words"]),
            (&["CAS", "k", "old words", "-1"], &["old words", "-1"]),
            (&["CAS", "k", "--absent", "new"], &["--absent", "new"]),
            (&["CAS", "k", "old", "--absent"], &["old", "--absent"]),
        ];
        for (words, wanted_values) in cases {
            let Verb::Cas { key, values } = parse(words).unwrap().verb else { panic!() };
            assert_eq!(key, "k", "{words:?}");
            assert_eq!(values, *wanted_values, "{words:?}");
        }
        let refused = parse(&["CAS", "--absent", "k", "new"]).unwrap_err().to_string();
        assert!(refused.contains("cas [OPTIONS] <KEY> --absent <VALUE>"), "{refused}");
    }

    #[test]
    fn wrong_usage_is_refused() {
        for words in [
            &["FROB", "k"][..],
            &[],
            &["PUT", "k"],
            &["PUT"],
            &["PUT", "k", "a", "--output", "json"],
            &["submit", "a", "--endpoints=b:1"],
            &["CAS", "k", "old", "new", "--output", "json"],
            &["GET"],
            &["GET", "k", "j"],
            &["INCR", "k", "x"],
            &["INCR", "k", "9223372036854775808"],
            &["CAS", "k"],
            &["APPEND", "k"],
            &["LIST", "a", "b"],
            &["LIST", "--limit", "0"],
            &["LIST", "--limit", "10001"],
            &["log", "0"],
            &["log", "x"],
            &["quarantine"],
            &["quarantine", "0"],
            &["quarantine", "node1"],
            &["submit"],
            &["status", "--timeout-ms", "0"],
            &["status", "--timeout-ms", "3600001"],
            &["status", "--cluster", "xyz"],
            &["status", "--cluster", "0"],
            &["DEL", "k", "--session", "1"],
            &["DEL", "k", "--sequence", "1"],
            &["DEL", "k", "--session", "1", "--sequence", "0"],
            &["status", "--output", "xml"],
            &["health", "--endpoint", "nonsense"],
        ] {
            let error = parse(words).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{words:?}: {error}");
        }
    }

    #[test]
    fn only_writes_accept_session_and_sequence() {
        let command_id = CommandId { session: 0x2a, sequence: 7 };
        let repeat = ["--session", "2a", "--sequence", "7"];
        let command_id_of = |verb: &[&str]| parse(&[&repeat, verb].concat()).unwrap().command_id();
        assert_eq!(command_id_of(&["PUT", "k", "v"]), Ok(Some(command_id)));
        assert_eq!(command_id_of(&["submit", "x"]), Ok(Some(command_id)));
        assert!(command_id_of(&["GET", "k"]).is_err());
        assert_eq!(parse(&["GET", "k"]).unwrap().command_id(), Ok(None));
    }
}
