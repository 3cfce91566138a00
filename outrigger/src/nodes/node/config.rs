//! `outrigger node --config` and `--print-config`: the settings of a whole node.
//!
//! The processes read the file themselves, so that SIGHUP can change their log filter. This module
//! reads their settings in advance, in the same way, to check and to print them.

use std::ffi::OsString;
use std::os::unix::fs::FileTypeExt;

use anyhow::Result;
use clap::{Args, Command, FromArgMatches};
use protocol::settings::{
    self, DaemonSettings, File, Layers, Merged, NODE_FILE_VARIABLE, Program, Row, SettingError,
    Source, Sources,
};
use raft::membership::identity;

use super::Node;
use crate::os::error::usage;
use crate::os::variables;
use crate::supervisor::NodeSettings;

/// Keys for the arguments that are not flags.
const POSITIONAL_KEYS: [&str; 2] = ["data_dir", "program"];
/// Settings that only the supervisor and tests use.
const INTERNAL_KEYS: [&str; 2] = ["ready_file", "separate"];
/// The flag with a secret. It can be a part of `--raft-flags`.
const SECRET_FLAG: &str = "--join-token";

/// The settings of a node, from all sources.
pub(super) struct Config {
    pub(super) given: Node,
    pub(super) node: NodeSettings,
    pub(super) etcd_port: Option<u16>,
    file: Option<File>,
    /// Settings in effect, each with its process; `None` for the node itself.
    rows: Vec<(Option<Program>, Row)>,
}

impl Config {
    pub(super) fn read(arguments: &[OsString]) -> Result<Self> {
        let command = Node::augment_args(Command::new("node").bin_name("outrigger node"));
        let positional = POSITIONAL_KEYS.map(str::to_owned).to_vec();
        let own_keys = [positional.clone(), settings::keys(&command)].concat();
        let other_keys: Vec<_> =
            variables::processes().iter().flat_map(settings::keys).chain(positional).collect();
        let layers = Layers { other_keys: &other_keys, ..Layers::default() };
        let Merged { matches, mut sources, file } = layers.merge(command, arguments)?;
        let mut given = Node::from_arg_matches(&matches).map_err(SettingError::Usage)?;
        add_positional(&mut given, &mut sources, file.as_ref())?;
        let example = given.common.print_config.then(|| "DIR".into());
        let dir = given.data_dir.clone().or(example).ok_or_else(|| {
            usage("name the data directory: node DIR, or data_dir in the file of --config")
        })?;
        let mut node = super::settings(&mut given, dir);
        for (key, variable) in [("log", "OUTRIGGER_LOG"), ("log_format", "OUTRIGGER_LOG_FORMAT")] {
            if let (Source::Flag(_), Some(values)) = (sources.of(key), matches.get_raw(key)) {
                node.variables.extend(values.map(|value| (variable, value.to_owned())));
            }
        }
        let trailing = "OUTRIGGER_KEEP_TRAILING_MIB";
        let is_in_file = file.as_ref().is_some_and(|it| it.texts("keep_trailing_mib").is_some());
        if given.archive.archive.is_some() && !is_in_file && std::env::var_os(trailing).is_none() {
            node.variables.push((trailing, super::archive::TRAILING_MIB.into()));
        }
        if let Some(file) = &file {
            node.variables.push((NODE_FILE_VARIABLE, path_for_processes(file)?));
        }
        // A restore stops the old cluster, so it must not fail afterwards for a wrong flag.
        let restores = given.load.is_some() && !identity::exists(&node.dir.join("raft"));
        let is_strict = file.is_some() || given.common.print_config || restores;
        let mut config = Self { given, node, etcd_port: None, file, rows: Vec::new() };
        match config.add_rows(own_keys, &sources) {
            Err(error) if is_strict => Err(error),
            // A process reports its wrong flag itself. Meanwhile, `raft` can vote.
            _ => Ok(config),
        }
    }

    fn add_rows(&mut self, own_keys: Vec<String>, sources: &Sources) -> Result<()> {
        self.add(None, Row::all(own_keys, &self.given, sources).map_err(usage)?);
        let raft = self.add_process::<raft::settings::Settings>(Program::Raft)?;
        self.node.is_listed = raft.peers().is_some();
        (self.node.raft_port, self.etcd_port) = (Some(raft.raft_port), raft.etcd_port);
        self.add_process::<member::settings::Flags>(Program::Member)?;
        if self.node.programs.executable.is_none() {
            self.add_process::<state_machine::daemon::settings::Flags>(Program::StateMachine)?;
        } else if let Err(error) =
            self.add_process::<state_machine::daemon::settings::ProcessFlags>(Program::StateMachine)
            // The user's executable can have flags of its own.
            && self.node.programs.state_machine_flags.is_empty()
        {
            return Err(error);
        }
        Ok(())
    }

    fn add_process<S: DaemonSettings>(&mut self, program: Program) -> Result<S::Config> {
        let loaded = settings::load_in_node::<S>(self.node.arguments(program), self.file.as_ref());
        let loaded = loaded.map_err(|error| usage(format_args!("{program}: {error}")))?;
        let rows = Row::all(settings::keys(&S::command()), &loaded.settings, &loaded.sources);
        self.add(Some(program), rows.map_err(usage)?);
        Ok(loaded.config)
    }

    /// Adds a key a second time only if this process has a value of its own.
    fn add(&mut self, program: Option<Program>, rows: Vec<Row>) {
        for mut row in rows.into_iter().filter(|row| !INTERNAL_KEYS.contains(&row.key.as_str())) {
            row.value.take_if(|value| value.contains(SECRET_FLAG));
            match self.rows.iter_mut().find(|(_, first)| first.key == row.key) {
                Some((_, first)) if row.source == Source::Default => {
                    first.value = first.value.take().or(row.value);
                }
                Some((_, first)) if first.value == row.value => {}
                _ => self.rows.push((program, row)),
            }
        }
    }

    /// Names the values of the file that have no effect.
    pub(super) fn warnings(&self) -> Vec<String> {
        let rows: Vec<_> = self.rows.iter().map(|(_, row)| row.clone()).collect();
        self.file.as_ref().map_or_default(|file| file.unused(&rows))
    }

    /// Returns a file for `--config`. A value that follows from others is a comment. So it still
    /// follows them after the file was edited.
    pub(super) fn to_text(&self) -> String {
        let (mut lines, mut section) = (vec!["## node".to_owned()], None);
        for (at, (program, row)) in self.rows.iter().enumerate() {
            if std::mem::replace(&mut section, *program) != *program {
                lines.extend(program.map(|program| format!("\n## {program}")));
            }
            let is_chosen = match row.source {
                Source::Default | Source::Preset(_) => false,
                Source::Flag(_) => program.is_none(),
                Source::Environment(_) | Source::File { .. } => {
                    self.rows[..at].iter().all(|(_, earlier)| earlier.key != row.key)
                }
            };
            lines.push(if is_chosen { row.to_string() } else { format!("{row:#}") });
        }
        lines.join("\n")
    }
}

/// Takes the directory and the program from the file, if the command line does not have them.
fn add_positional(
    given: &mut Node,
    sources: &mut Sources,
    file: Option<&File>,
) -> Result<(), SettingError> {
    let in_file = |key| file.and_then(|file| file.texts(key)).transpose();
    if given.data_dir.is_some() {
        sources.set("data_dir", Source::Flag("DIR".to_owned()));
    } else if let Some((source, paths)) = in_file("data_dir")? {
        sources.set("data_dir", source);
        given.data_dir = match &paths[..] {
            [path] if !path.is_empty() => Some(path.into()),
            _ => return Err(sources.wrong("data_dir", format!("{paths:?}"), "must be one path")),
        };
    }
    if !given.programs.program.is_empty() {
        sources.set("program", Source::Flag("-- PROGRAM".to_owned()));
    } else if let Some((source, words)) = in_file("program")? {
        sources.set("program", source);
        if given.programs.executable.is_some() && !words.is_empty() {
            let reason = "cannot be combined with executable";
            return Err(sources.wrong("program", format!("{words:?}"), reason));
        }
        if let [line] = &words[..]
            && line.contains(' ')
            && !std::path::Path::new(line).exists()
        {
            let reason = format!("write a list: {:?}", line.split_whitespace().collect::<Vec<_>>());
            return Err(sources.wrong("program", format!("{line:?}"), reason));
        }
        given.programs.program = words;
    }
    Ok(())
}

fn path_for_processes(file: &File) -> Result<OsString> {
    let path = std::path::absolute(file.path())?;
    if path.metadata()?.file_type().is_fifo() || path.starts_with("/dev/stdin") {
        return Err(usage("--config needs a file, not a pipe: each process of the node reads it"));
    }
    Ok(path.into())
}
