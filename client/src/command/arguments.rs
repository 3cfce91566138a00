//! Parses the command line as people type it: any case, options anywhere, words as values.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory, FromArgMatches};
use protocol::settings::environment;

use super::cli::{Cli, Verb};
use super::kv::KvCommand;

/// Parses the arguments.
///
/// # Errors
/// A message for the user, which suggests a similar verb if there is one.
pub(crate) fn parse(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    let (given, mut all) = (matches(arguments)?, arguments.to_vec());
    for arg in Cli::command().get_arguments() {
        if given.value_source(arg.get_id().as_str()) != Some(ValueSource::CommandLine)
            && let Some(value) = environment::irregular(arg).and_then(environment::value)
        {
            let flag = format!("--{}", arg.get_long().unwrap_or_default());
            all.insert(1, [flag.into(), value].join(OsStr::new("=")));
        }
    }
    let cli = Cli::from_arg_matches(&matches(&all)?);
    let mut cli = cli.map_err(|error| error.format(&mut command(arguments)))?;
    cli.common.is_escaped = arguments.iter().any(|word| word == "--");
    if cli.common.is_escaped { Ok(cli) } else { refuse_late_option(cli, command(arguments)) }
}

/// Returns the parser, with the name by which the user called this program.
fn command(arguments: &[OsString]) -> clap::Command {
    let name = arguments.first().and_then(|path| Path::new(path).file_name()).unwrap_or_default();
    environment::without_irregular(Cli::command()).bin_name(name.to_string_lossy())
}

/// Returns the command and the options in these arguments. The first one is the name of the program.
///
/// # Errors
/// The arguments are wrong, or ask for help.
pub fn matches(arguments: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let parsed = command(arguments).try_get_matches_from(with_key_first(with_verb_name(arguments)));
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
fn refuse_late_option(cli: Cli, mut command: clap::Command) -> Result<Cli, clap::Error> {
    let (Verb::Kv(KvCommand { words, .. })
    | Verb::Submit { text: words }
    | Verb::Query { text: words }) = &cli.verb
    else {
        return Ok(cli);
    };
    let options = command.get_arguments().filter_map(clap::Arg::get_long);
    let options: Vec<String> = options.map(|name| format!("--{name}")).collect();
    let is_option = |word: &&str| {
        let name = word.split_once('=').map_or(*word, |(name, _)| name);
        options.iter().any(|option| option == name)
    };
    let Some(option) = words.iter().skip(1).filter_map(|word| word.to_str()).find(is_option) else {
        return Ok(cli);
    };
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

/// Turns `cas --absent KEY VALUE` into `cas KEY --absent VALUE`.
fn with_key_first(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let command = Cli::command();
    let (mut is_word, mut is_escaped) = (after_options(&command), false);
    let mut words = arguments.iter_mut().enumerate().skip(1).filter_map(|(at, word)| {
        let place = (is_escaped || is_word(&word)).then_some(at);
        is_escaped |= word == "--";
        place
    });
    if let (Some(verb), Some(key)) = (words.next(), words.next())
        && arguments[verb] == "cas"
        && let Some(flag) = (verb..key).find(|at| arguments[*at] == "--absent")
    {
        // After `--absent`, a `--` would be a part of the value.
        let escape = usize::from(arguments.get(key + 1).is_some_and(|word| word == "--"));
        arguments[flag..=key + escape].rotate_left(1);
    }
    arguments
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
        || environment::value("OUTRIGGER_OUTPUT").as_deref() == Some(OsStr::new("json"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::CommandId;
    use crate::command::output::Format;

    fn parse(words: &[&str]) -> Result<Cli, clap::Error> {
        let arguments: Vec<OsString> =
            ["raft-client"].iter().chain(words).map(OsString::from).collect();
        super::parse(&arguments)
    }

    fn kv(words: &[&str]) -> KvCommand {
        let Verb::Kv(kv) = parse(words).unwrap().verb else { panic!("{words:?}") };
        kv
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
        for (words, key, value) in cases {
            assert_eq!(kv(words).command.encode().unwrap(), format!("PUT {key} {value}"));
        }
    }

    #[test]
    fn verb_aliases_work_and_typos_get_a_suggestion() {
        assert_eq!(kv(&["SET", "k", "v"]).command.encode().unwrap(), "PUT k v");
        for words in [["DELETE", "k"], ["rm", "k"], ["Delete", "k"]] {
            assert_eq!(kv(&words).command.encode().unwrap(), "DEL k", "{words:?}");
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
            assert_eq!(kv(words).command.encode().unwrap(), "GET k", "{words:?}");
            assert_eq!(cli.common.output, Format::Json, "{words:?}");
        }
    }

    #[test]
    fn cas_arguments_are_key_expected_and_new_value() {
        let cases: &[(&[&str], &[&str])] = &[
            (&["cas", "k", "old", "new", "words"], &["old", "new", "words"]),
            (&["CAS", "k", "old words", "-1"], &["old words", "-1"]),
            (&["CAS", "k", "--absent", "new"], &["--absent", "new"]),
            (&["CAS", "--absent", "k", "new", "words"], &["--absent", "new", "words"]),
            (&["CAS", "--absent", "--timeout-ms", "5", "k", "--", "-1"], &["--absent", "-1"]),
            (&["CAS", "--absent", "--", "k", "new"], &["--absent", "new"]),
            (&["CAS", "k", "old", "--absent"], &["old", "--absent"]),
        ];
        for (words, wanted_values) in cases {
            assert_eq!(kv(words).command.key(), "k", "{words:?}");
            assert_eq!(kv(words).words, *wanted_values, "{words:?}");
        }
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
            &["GET", "--key-hex", "abc"],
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
        let command_id_of =
            |verb: &[&str]| parse(&[&repeat, verb].concat()).unwrap().command_id().ok();
        assert_eq!(command_id_of(&["PUT", "k", "v"]), Some(Some(command_id)));
        assert_eq!(command_id_of(&["submit", "x"]), Some(Some(command_id)));
        assert!(command_id_of(&["GET", "k"]).is_none());
        assert_eq!(parse(&["GET", "k"]).unwrap().command_id().unwrap(), None);
    }
}
