//! `--remote`: runs a command on a host of the project, through `ssh`. So it needs no token, and no open port.

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};

use anyhow::{Result, anyhow, bail, ensure};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use clap::Parser;
use protocol::client::log::Moment;
use protocol::settings::environment;

use super::messages::Remote;
use super::settings::{FILE, Listed, Settings};
use super::setup::{DATA, EXECUTABLE};
use super::{ssh, this_user};
use crate::os::error::usage;
use crate::os::output::eprint_line;

pub(super) const FLAG: &str = "--remote";
/// Commands of `outrigger` itself that read and write no file of this machine.
const OWN_COMMANDS: [&str; 3] = ["logs", "ps", "purge"];
/// Commands of `raft-client` whose success at the wrong cluster would let harm go on in production.
const EMERGENCY_COMMANDS: [&str; 5] = ["pause", "resume", "rollback", "revoke", "drop"];
/// A command may have been applied.
const UNKNOWN: u8 = 3;
/// The host prints it after its login scripts.
const BEGIN_LINE: &str = "outrigger-begins-here\n";

/// Shows the logs of all hosts
#[derive(Parser)]
#[command(name = "outrigger logs --remote")]
struct Logs {
    /// Show new lines until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Number of old lines of each host [default: 10; with --since: all]
    #[arg(long, short = 'n', value_name = "N")]
    lines: Option<usize>,
    /// Begin at this time, such as 10m for ten minutes ago, or 2026-05-04T14:30:00Z
    #[arg(long, value_name = "WHEN", value_parser = time_ms)]
    since: Option<u64>,
}

fn time_ms(text: &str) -> Result<u64, &'static str> {
    match text.parse() {
        Ok(Moment::Time(time_ms)) => Ok(time_ms),
        Ok(Moment::Index(_)) | Err(_) => {
            Err("write a time ago such as 10m, or a time such as 2026-05-04T14:30:00Z")
        }
    }
}

impl Logs {
    fn for_journal(&self) -> Vec<String> {
        let lines = self.lines.or(self.since.is_none().then_some(10));
        let mut flags =
            vec![lines.map_or("--no-tail".to_owned(), |lines| format!("--lines={lines}"))];
        flags.extend(self.since.map(|time_ms| format!("--since=@{}", time_ms / 1000)));
        flags.extend(self.follow.then(|| "--follow".to_owned()));
        flags
    }
}

/// Passes on what a command prints. What a login script has printed before it goes to standard error.
fn relay(output: impl Read, to: &mut impl Write) -> io::Result<()> {
    let mut output = BufReader::new(output);
    let mut noise = Vec::new();
    while output.read_until(b'\n', &mut noise)? > 0 && !noise.ends_with(BEGIN_LINE.as_bytes()) {}

    io::stderr().write_all(noise.strip_suffix(BEGIN_LINE.as_bytes()).unwrap_or(&noise))?;
    loop {
        let piece = output.fill_buf()?;
        if piece.is_empty() {
            return Ok(());
        }
        to.write_all(piece)?;
        to.flush()?;
        let length = piece.len();
        output.consume(length);
    }
}

/// Finds `--remote` or `--remote=FILE`, and returns the other arguments. Among the words of a value, it counts only
/// in a project, and directly after the command or at the end.
pub(crate) fn find(arguments: &[OsString]) -> Option<(PathBuf, Vec<OsString>)> {
    let words = arguments.iter().enumerate().skip(1).take_while(|(_, it)| *it != "--");
    let (at, file) =
        words.into_iter().find_map(|(at, word)| match word.to_str()?.strip_prefix(FLAG)? {
            "" => Some((at, PathBuf::from(FILE))),
            rest => Some((at, rest.strip_prefix('=')?.into())),
        })?;
    let is_value = raft_client::command::matches(arguments).is_ok();
    let is_flag = !is_value || file.exists() && (at == 2 || at == arguments.len() - 1);
    is_flag.then(|| (file, [&arguments[..at], &arguments[at + 1..]].concat()))
}

/// In the directory of a deployed project, refuses a command for an emergency that names no cluster, because it would
/// report its success at `outrigger dev`.
pub(crate) fn require_named_cluster(arguments: &[OsString]) -> Result<()> {
    let Some(verb) = emergency_without_cluster(arguments).filter(|_| is_deployed(FILE.as_ref()))
    else {
        return Ok(());
    };
    Err(usage(format!(
        "nothing was sent, because this project is deployed, and `{verb}` names no cluster. Add {FLAG} for the hosts \
         of {FILE}, or --data DIR for a cluster on this machine"
    )))
}

/// Returns the name of the command.
fn emergency_without_cluster(arguments: &[OsString]) -> Option<String> {
    let has_flag = |flags: &[&str]| {
        let mut words = arguments.iter().filter_map(|word| word.to_str()?.split('=').next());
        words.any(|word| flags.contains(&word))
    };
    if has_flag(&["--data", "--endpoints", "--endpoints-file", "--help", "-h"]) {
        return None;
    } else if arguments.get(1)? == "purge" {
        // It takes no endpoints from the environment.
        return Some("purge".to_owned());
    }

    let variables = ["OUTRIGGER_ENDPOINTS", "OUTRIGGER_ENDPOINTS_FILE"];
    let has_variable = variables.into_iter().any(|name| environment::value(name).is_some());
    let given = raft_client::command::matches(arguments).ok().filter(|_| !has_variable)?;
    given.subcommand_name().filter(|verb| EMERGENCY_COMMANDS.contains(verb)).map(str::to_owned)
}

/// The first deployment writes `cluster`. A mistake in another setting must not hide it, so they are not checked.
fn is_deployed(file: &Path) -> bool {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    text.lines().filter_map(|line| line.split_once('=')).any(|(key, _)| key.trim() == "cluster")
}

/// `is_of_client`: it is a command of `raft-client`.
pub(crate) fn run(file: &Path, arguments: &[OsString], is_of_client: bool) -> Result<ExitCode> {
    let words = arguments[1..].iter().map(|it| it.clone().into_string());
    let words: Vec<_> = words
        .collect::<Result<_, _>>()
        .map_err(|word| usage(format!("{} is not UTF-8", word.display())))?;
    let verb = words.first().map_or("", String::as_str);
    let has_files = verb == "lock" || words.starts_with(&["access".to_owned(), "trust".to_owned()]);
    ensure!(
        verb != "rotate-key",
        usage("the file of secrets has the key. Replace it with `outrigger deploy --new-key 24h`")
    );
    ensure!(
        is_of_client && !has_files || OWN_COMMANDS.contains(&verb),
        usage(format!(
            "{FLAG} runs a command on a host, so it does not work with `{verb}`. To reach the cluster from this machine, \
             use --endpoints HOST:6004, and a token of `outrigger token admin {FLAG}`"
        ))
    );
    let names_cluster = |it: &&String| {
        ["--data", "--endpoints", "--key-file", "--token"]
            .contains(&it.split('=').next().unwrap_or_default())
    };
    if let Some(other) = words.iter().find(names_cluster) {
        bail!(usage(format!(
            "{FLAG} chooses the cluster, so leave out {}",
            other.split('=').next().unwrap_or_default()
        )));
    }
    let follows = verb == "logs" && Logs::parse_from(&words).follow;
    let settings = Settings::read(file)?;
    let remote =
        Remote { user: this_user(), cluster: settings.cluster.clone(), arguments: words.clone() };
    // No shell sees the user's text.
    let script = format!(
        "[ $(id -u) = 0 ] || S=\"sudo -n\"; exec $S {EXECUTABLE} deploy-host {}",
        BASE64_URL_SAFE_NO_PAD.encode(serde_json::to_vec(&remote)?)
    );
    if verb == "logs" {
        return show_logs(&settings.hosts, &script, follows);
    }

    let host = first_running(&settings)?;
    let mut ssh = if io::stdin().is_terminal() && io::stdout().is_terminal() {
        eprint_line(&format!(
            "On {}. A command that follows from this output needs {FLAG}, too.",
            host.name()
        ));
        start(host, "-qt", &script, Stdio::inherit())?
    } else {
        start(host, "-T", &format!("echo {}; {script}", BEGIN_LINE.trim_end()), Stdio::piped())?
    };
    // If our reader has gone, `ssh` finds its output closed, and ends.
    drop(ssh.stdout.take().map(|output| relay(output, &mut io::stdout())));

    let code = ssh.wait()?.code();
    let code = code.filter(|it| *it != ssh::UNREACHABLE).and_then(|it| u8::try_from(it).ok());
    Ok(code.unwrap_or(UNKNOWN).into())
}

fn start(host: &Listed, options: &str, script: &str, output: Stdio) -> Result<Child> {
    let mut ssh = ssh::command();
    ssh.args([options, "--", host.destination(), &format!("sh -c '{script}'")]).stdout(output);
    ssh.spawn().map_err(|error| ssh::cannot_run(&error))
}

/// A host that fails keeps no other one from being read.
fn show_logs(hosts: &[Listed], script: &str, follows: bool) -> Result<ExitCode> {
    let mut running = Vec::new();
    for host in hosts {
        let mut ssh = start(host, "-nT", script, Stdio::inherit())?;
        if !follows {
            ssh.wait()?;
        }
        running.push((host, ssh));
    }

    let mut is_whole = true;
    for (host, mut ssh) in running {
        if !ssh.wait()?.success() {
            eprint_line(&format!("warning: the lines of {} are missing", host.name()));
            is_whole = false;
        }
    }
    Ok(u8::from(!is_whole).into())
}

/// A connection of its own asks, because a command that has lost its connection must not be repeated.
fn first_running(settings: &Settings) -> Result<&Listed> {
    let mut reasons = Vec::new();
    for host in &settings.hosts {
        let mut ssh = ssh::command();
        ssh.args([
            "-nT",
            "-oLogLevel=ERROR",
            "--",
            host.destination(),
            "systemctl is-active outrigger",
        ]);
        let done = ssh.stdout(Stdio::null()).output().map_err(|error| ssh::cannot_run(&error))?;
        if done.status.success() {
            return Ok(host);
        }
        let said = String::from_utf8_lossy(&done.stderr);
        reasons.push(format!(
            "{}: {}",
            host.name(),
            said.lines().last().unwrap_or("its node does not run")
        ));
    }
    bail!("no host has a running node, so nothing was sent.\n{}", reasons.join("\n"))
}

/// The other end, on the host. Returns only with an error.
pub(super) fn serve(encoded: &str) -> Result<ExitCode> {
    let Remote { user, cluster, arguments } =
        serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(encoded)?)?;
    let mut command = Command::new(EXECUTABLE);
    if arguments.first().is_some_and(|it| it == "logs") {
        command = Command::new("journalctl");
        command
            .args(["--unit=outrigger", "--unit=outrigger-web", "--no-pager", "--all"])
            .args(Logs::parse_from(arguments).for_journal());
    } else {
        command.arg0("outrigger").args(["--data", DATA]).args(arguments).env("SUDO_USER", user);
        command.envs(cluster.map(|it| ("OUTRIGGER_CLUSTER", it)));
    }
    Err(anyhow!("cannot run the command: {}", command.exec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_of_a_login_script_is_not_passed_on() {
        let mut passed = Vec::new();
        relay(
            format!("Welcome!\nno line end{BEGIN_LINE}{{}}\n{BEGIN_LINE}").as_bytes(),
            &mut passed,
        )
        .unwrap();
        assert_eq!(String::from_utf8(passed).unwrap(), format!("{{}}\n{BEGIN_LINE}"));
    }

    #[test]
    fn logs_since_a_time_are_not_cut_to_ten_lines() {
        let flags = |words: &str| Logs::parse_from(words.split(' ')).for_journal().join(" ");
        assert_eq!(flags("logs"), "--lines=10");
        assert_eq!(flags("logs --since 1970-01-01T00:01:00Z"), "--no-tail --since=@60");
    }

    #[test]
    fn command_for_an_emergency_must_name_its_cluster_in_a_deployed_project() {
        let verb = |words: &str| {
            let words: Vec<_> = words.split(' ').map(OsString::from).collect();
            emergency_without_cluster(&words)
        };
        for words in [
            "o pause --effects",
            "o --output=json rollback",
            "o revoke ann",
            "o resume pay",
            "o purge",
        ] {
            assert!(verb(words).is_some_and(|verb| words.contains(&verb)), "{words}");
        }
        for words in [
            "o status",
            "o put pause 1",
            "o --data d rollback",
            "o pause a --endpoints=a:1",
            "o purge -h",
        ] {
            assert_eq!(verb(words), None, "{words}");
        }

        let project = tempfile::tempdir().unwrap();
        let file = project.path().join(FILE);
        assert!(!is_deployed(&file));
        for (settings, expected) in
            [("hosts = []\n# cluster = 1", false), ("hosts = []\ncluster = \"7f\"", true)]
        {
            std::fs::write(&file, settings).unwrap();
            assert_eq!(is_deployed(&file), expected, "{settings}");
        }
    }

    #[test]
    fn flag_among_the_words_of_a_value_stays_text() {
        let rest = |words: &str| {
            let words: Vec<_> = words.split(' ').map(OsString::from).collect();
            find(&words).map(|(_, rest)| rest.join(" ".as_ref()).into_string().unwrap())
        };
        assert_eq!(rest("o status --remote --all").as_deref(), Some("o status --all"));
        assert_eq!(rest("o --remote=staging.toml put a b").as_deref(), Some("o put a b"));
        assert_eq!(rest("o put a b --remote=Cargo.toml").as_deref(), Some("o put a b"));
        for words in ["o put a --remote=Cargo.toml b", "o put a --remote", "o dev -- p --remote"] {
            assert_eq!(rest(words), None, "{words}");
        }
    }
}
