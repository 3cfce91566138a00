//! Finds environment variables that look like settings, but that no program reads.

use std::io::{self, Write};

use clap::{Arg, Command, CommandFactory};
use protocol::settings::{NODE_FILE_VARIABLE, SUPERVISOR_VARIABLE, environment};
use protocol::spelling::nearest;

/// Returns all commands of `outrigger`. Called only if needed, because it is slow.
type Definition = fn() -> Command;

const PREFIX: &str = "OUTRIGGER_";
/// It has the text of the file of secrets, for `deploy` in CI.
pub(crate) const SECRETS_VARIABLE: &str = "OUTRIGGER_SECRETS";
/// Variables that belong to no flag: of the client, between processes, of packages, of tests.
const WITHOUT_FLAG: &[&str] = &[
    "OUTRIGGER_ENDPOINTS",
    "OUTRIGGER_ENDPOINTS_FILE",
    "OUTRIGGER_APP_ENDPOINTS",
    "OUTRIGGER_APP_CA_FILE",
    "OUTRIGGER_APP_TOKEN_FILE",
    NODE_FILE_VARIABLE,
    SUPERVISOR_VARIABLE,
    "OUTRIGGER_MACHINE_SOCKET",
    "OUTRIGGER_NODE_FLAGS",
    SECRETS_VARIABLE,
    "OUTRIGGER_IMAGE",
    "OUTRIGGER_COMMIT",
    "OUTRIGGER_PUBLISH_HTTP",
    "OUTRIGGER_PUBLISH_RAFT",
    "OUTRIGGER_NEMESIS_INSIDE",
];

/// Returns the definitions of the processes of a node.
pub(crate) fn processes() -> [Command; 3] {
    [
        raft::settings::Settings::command(),
        member::settings::Flags::command(),
        state_machine::daemon::settings::Flags::command(),
    ]
}

/// Returns a warning for each unknown variable.
pub(crate) fn warnings(definition: Definition) -> Vec<String> {
    let general = "`outrigger node --print-config` lists the settings";
    unknown(definition)
        .map(|(name, advice)| warning(&name, advice.as_deref().unwrap_or(general)))
        .collect()
}

/// Prints a warning for each variable that is similar to a setting. Others can belong to a script
/// that runs many commands.
pub(crate) fn warn_of_misspelt(definition: Definition) {
    for text in unknown(definition).filter_map(|(name, advice)| Some(warning(&name, &advice?))) {
        // The command works without its warnings.
        drop(writeln!(io::stderr(), "outrigger: warning: {text}"));
    }
}

fn warning(name: &str, advice: &str) -> String {
    format!("the variable {name:?} has no effect; {advice}")
}

/// Returns the names of the unknown variables, with the correction if there is one.
fn unknown(definition: Definition) -> impl Iterator<Item = (String, Option<String>)> {
    let known = std::cell::LazyCell::new(move || known(definition));
    std::env::vars_os().filter_map(move |(name, _)| {
        let name = name.into_string().ok()?;
        let (prefix, typed) = name.split_once('_')?;
        // The prefix can be misspelt, too.
        nearest(prefix, ["OUTRIGGER"]).filter(|_| prefix.len() + 2 >= PREFIX.len())?;
        environment::value(&name).filter(|_| !known.contains(&name))?;
        let own = definition();
        let flag = own.find_subcommand("node")?.get_arguments().find(|arg| {
            arg.get_env().is_none() && arg.get_id().as_str().eq_ignore_ascii_case(typed)
        });
        let advice = match flag.and_then(Arg::get_long) {
            Some(flag) => Some(format!("use `outrigger node --{flag}`")),
            None => nearest(typed, known.iter().filter_map(|name| name.strip_prefix(PREFIX)))
                .map(|meant| format!("did you mean {PREFIX}{meant}?")),
        };
        (advice.is_some() || name.starts_with(PREFIX)).then_some((name, advice))
    })
}

fn known(definition: Definition) -> Vec<String> {
    let (processes, own) = (processes(), definition());
    let commands = processes.iter().chain(own.get_subcommands());
    let flags = commands.flat_map(Command::get_arguments).filter_map(|arg| arg.get_env()?.to_str());
    flags.chain(WITHOUT_FLAG.iter().copied()).map(str::to_owned).collect()
}
