//! Reads environment variables as people mean them.
//!
//! Files of variables leave quotes, spaces and carriage returns in values. Compose files create
//! empty variables. Kubernetes and Docker create variables whose names look like our settings.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::{Arg, Command};

/// Returns the value of a variable, without spaces and quotes around it, and without a comment after
/// ` # `. `None` if it is empty, or [describes a service](describes_service). The name of an
/// existing file or directory stays whole.
pub fn value(name: impl AsRef<OsStr>) -> Option<OsString> {
    let raw = env::var_os(&name)?;
    let Some(text) = raw.to_str().map(unquoted) else { return Some(raw) };
    let is_setting = !text.is_empty() && !describes_service(&name.as_ref().to_string_lossy(), text);
    // With a shortened path, a node would start without its data.
    let is_path = Path::new(&raw)
        .ancestors()
        .any(|path| path.as_os_str().len() > text.len() && path.exists());
    is_setting.then(|| if is_path { raw.clone() } else { text.into() })
}

/// Hides those variables from clap that it would read differently from [`value`].
pub fn without_irregular(command: Command) -> Command {
    command.mut_args(|arg| if irregular(&arg).is_some() { arg.env(None::<&str>) } else { arg })
}

/// Returns the variable of an argument if [`without_irregular`] hides it.
pub fn irregular(arg: &Arg) -> Option<&OsStr> {
    arg.get_env().filter(|name| env::var_os(name) != value(name))
}

/// Whether Kubernetes, or a link of Docker, made this variable for a service or a container.
pub fn describes_service(name: &str, value: &str) -> bool {
    const PROTOCOLS: [&str; 3] = ["TCP", "UDP", "SCTP"];
    let words: Vec<&str> = name.split('_').collect();
    (1..words.len()).any(|at| match words[at..] {
        ["SERVICE", "HOST"] | ["SERVICE", "PORT", ..] | ["ENV", _, ..] => true,
        ["PORT"] => value
            .split_once("://")
            .is_some_and(|(scheme, _)| PROTOCOLS.contains(&scheme.to_uppercase().as_str())),
        ["PORT", number, protocol, ..] => {
            number.parse::<u16>().is_ok() && PROTOCOLS.contains(&protocol)
        }
        // The name of a link is /CONTAINER/ALIAS.
        ["NAME"] => {
            let alias = format!("/{}", words[..at].join("_"));
            value.starts_with('/') && value.to_uppercase().replace('-', "_").ends_with(&alias)
        }
        _ => false,
    })
}

fn unquoted(text: &str) -> &str {
    // `$(cat FILE)` keeps the byte order mark of the file.
    let text = text.trim_start_matches('\u{feff}').trim();
    let within = |quote| {
        let (inner, rest) = text.strip_prefix(quote)?.split_once(quote)?;
        (rest.is_empty() || rest.trim_start().starts_with('#')).then_some(inner)
    };
    // systemd and `docker --env-file` leave a comment at the end of a line in the value.
    let before_comment = text.split(" # ").next().unwrap_or(text);
    within('"').or_else(|| within('\'')).unwrap_or(before_comment).trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quotes_around_the_whole_value_are_removed() {
        for text in
            ["a b", "a b  # why", "'a b' # why", " a b\r", "\"a b\" ", "' a b'", "\u{feff}a b"]
        {
            assert_eq!(unquoted(text), "a b", "{text:?}");
        }
        assert_eq!(unquoted("'a # b'"), "a # b");
        for text in ["\"", "it's", "rack #7", "'a\"", "'a','b'"] {
            assert_eq!(unquoted(text), text);
        }
    }

    #[test]
    fn variables_of_services_are_told_from_settings() {
        for (name, value, expected) in [
            ("OUTRIGGER_RAFT_PORT", "tcp://10.0.0.1:6004", true),
            ("OUTRIGGER_GOSSIP_PORT", "udp://10.0.0.1:6000", true),
            ("OUTRIGGER_0_SERVICE_HOST", "10.0.0.1", true),
            ("OUTRIGGER_SERVICE_PORT_HTTP", "6003", true),
            ("OUTRIGGER_PORT_6004_TCP_PORT", "6004", true),
            ("OUTRIGGER_ENV_SEEDS", "a", true),
            ("OUTRIGGER_A_NAME", "/web/outrigger-a", true),
            ("OUTRIGGER_NAME", "/rack/7", false),
            ("OUTRIGGER_RAFT_PORT", "6004", false),
            ("OUTRIGGER_PORT_BASE", "6000", false),
            ("OUTRIGGER_HTTP_HOST", "a.example", false),
        ] {
            assert_eq!(describes_service(name, value), expected, "{name}={value}");
        }
    }
}
