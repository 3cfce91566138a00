//! Merges the sources of settings.
//!
//! Clap parses the values of all sources, so the same rules apply everywhere. If no flag sets a
//! value, the value from another source is added to the arguments as a flag.

use std::error::Error;
use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

use super::file::File;
use super::{DaemonSettings, Preset, SettingError, Source, Sources, environment};
use crate::compat::Worded;

/// Variable with the file of `outrigger node --config`, for the processes of the node. Each takes
/// the keys that it knows. `outrigger node` has checked the others.
pub const NODE_FILE_VARIABLE: &str = "OUTRIGGER_NODE_CONFIG";
/// Keys that no process takes from the file of the node: a restart must not repeat them.
const FIRST_START_KEYS: [&str; 2] = ["bootstrap", "load"];

/// Checked settings.
#[derive(Debug)]
pub struct Loaded<S: DaemonSettings> {
    /// The configuration for the process.
    pub config: S::Config,
    /// The settings, with derived defaults filled in.
    pub settings: S,
    /// The source of each setting.
    pub sources: Sources,
    pub(super) arguments: Vec<OsString>,
}

/// Creates a parser for clap's `value_parser` that accepts numbers within `range`. `T` must be the
/// type of the field, for example `within::<u32>(1..=9)`.
pub fn within<T>(
    range: RangeInclusive<T>,
) -> impl Fn(&str) -> Worded<T> + Clone + Send + Sync + 'static
where
    T: FromStr + PartialOrd + Display + Clone + Send + Sync + 'static,
{
    move |text| {
        let number = text.parse().ok().filter(|number| range.contains(number));
        number.ok_or_else(|| format!("must be {} to {}", range.start(), range.end()))
    }
}

/// Reads and checks the settings of all sources. `arguments` starts with the program name.
///
/// # Errors
/// Names the setting, its value, the reason and the source.
pub fn load<S: DaemonSettings>(
    arguments: impl IntoIterator<Item = impl Into<OsString>>,
) -> Result<Loaded<S>, SettingError> {
    let node_file = environment::value(NODE_FILE_VARIABLE);
    let node_file = node_file.map(|path| File::read(Path::new(&path))).transpose()?;
    load_in_node(arguments.into_iter().map(Into::into).collect(), node_file.as_ref())
}

/// Like [`load`], for a process whose node has this file.
///
/// # Errors
/// See [`load`].
pub fn load_in_node<S: DaemonSettings>(
    arguments: Vec<OsString>,
    node_file: Option<&File>,
) -> Result<Loaded<S>, SettingError> {
    let layers = Layers { node_file, presets: S::PRESETS, other_keys: &[] };
    let Merged { matches, sources, .. } = layers.merge(S::command(), &arguments)?;
    let mut settings = S::from_arg_matches(&matches).map_err(SettingError::Usage)?;
    let config = settings.check(&sources)?;
    Ok(Loaded { config, settings, sources, arguments })
}

/// What a program reads besides its flags, its variables and the file of its `--config`.
#[derive(Debug, Default)]
pub struct Layers<'a> {
    /// See [`NODE_FILE_VARIABLE`].
    pub node_file: Option<&'a File>,
    /// See [`DaemonSettings::PRESETS`].
    pub presets: &'static [Preset],
    /// Keys that the file of `--config` may have, although the program has no such flag.
    pub other_keys: &'a [String],
}

/// The values of all sources.
#[derive(Debug)]
pub struct Merged {
    /// The values.
    pub matches: ArgMatches,
    /// The source of each value.
    pub sources: Sources,
    /// The file of `--config`.
    pub file: Option<File>,
}

/// The values of a setting with their source. Only a list has several values.
type Found = (Source, Vec<OsString>);

impl Layers<'_> {
    /// Parses the values of all sources. `command` must have an argument `config`.
    ///
    /// # Errors
    /// See [`load`].
    pub fn merge(&self, command: Command, arguments: &[OsString]) -> Result<Merged, SettingError> {
        let all_args: Vec<Arg> = settings(&command).cloned().collect();
        let (known, variable) = (keys(&command), self.file_in_variable(&command));
        let parser = environment::without_irregular(command);
        let given = parse(&parser, arguments, |arg| upper_source(arg, arguments))?;
        let is_flag = given.value_source("config") == Some(ValueSource::CommandLine);
        let path = if is_flag { given.get_one("config").cloned() } else { variable };
        let file = path.as_deref().map(File::read).transpose()?;
        if let Some(file) = &file {
            file.check_keys(&[&known, self.other_keys].concat())?;
        }
        let find = |arg: &Arg| self.find(arg, &given, file.as_ref());
        // The parser rejects an unknown preset later.
        let name = all_args.iter().find(|arg| arg.get_id() == "preset").map(find).transpose()?;
        let name = name.flatten().and_then(|(_, mut names)| names.pop()).unwrap_or_default();
        let preset = self.presets.iter().find(|preset| name == preset.name);
        let (mut sources, mut all) = (Sources::default(), arguments.to_vec());
        let flags_begin = all.len().min(1);
        for arg in &all_args {
            let Some((source, values)) = find(arg)?.or_else(|| in_preset(preset?, arg)) else {
                continue;
            };
            // As a flag, a default from `--print-config` could conflict with another flag.
            let is_default =
                values.iter().eq(arg.get_default_values().iter().map(|value| &**value));
            if !is_default && !matches!(source, Source::Flag(_)) {
                let flags = values.iter().filter_map(|value| as_flag(arg, value));
                all.splice(flags_begin..flags_begin, flags);
            }
            sources.set(arg.get_id().as_str(), source);
        }
        let matches = parse(&parser, &all, |arg| sources.of(arg.get_id().as_str()).clone())?;
        Ok(Merged { matches, sources, file })
    }

    fn file_in_variable(&self, command: &Command) -> Option<PathBuf> {
        let name = command.get_arguments().find(|arg| arg.get_id() == "config")?.get_env()?;
        // `raft` shares this variable with `outrigger node`.
        let is_of_node = self.node_file.is_some() && name == "OUTRIGGER_CONFIG";
        environment::value(name).filter(|_| !is_of_node).map(PathBuf::from)
    }

    /// Looks at the flag, the variable and the files, in this order.
    fn find(
        &self,
        arg: &Arg,
        given: &ArgMatches,
        file: Option<&File>,
    ) -> Result<Option<Found>, SettingError> {
        let key = arg.get_id().as_str();
        if given.value_source(key) == Some(ValueSource::CommandLine) {
            let values = given.get_raw(key).into_iter().flatten().map(OsStr::to_owned);
            return Ok(Some((Source::Flag(flag(arg)), values.collect())));
        }
        for name in
            arg.get_env().into_iter().chain((key == "log").then_some(OsStr::new("RUST_LOG")))
        {
            if let Some(value) = environment::value(name) {
                return Ok(Some((Source::Environment(name.display().to_string()), vec![value])));
            }
        }
        let node_file = self.node_file.filter(|_| !FIRST_START_KEYS.contains(&key));
        let found = file.into_iter().chain(node_file).find_map(|file| file.texts(key));
        Ok(found
            .transpose()?
            .map(|(source, texts)| (source, texts.iter().map(Into::into).collect())))
    }
}

fn in_preset(preset: &Preset, arg: &Arg) -> Option<Found> {
    let (_, value) = preset.values.iter().find(|(key, _)| arg.get_id() == key)?;
    Some((Source::Preset(preset.name), vec![value.into()]))
}

/// Returns `None` for a switch that is off.
fn as_flag(arg: &Arg, value: &OsStr) -> Option<OsString> {
    if !arg.get_action().takes_values() && (value == "true" || value == "false") {
        return (value == "true").then(|| flag(arg).into());
    }
    // People write lists as "a, b".
    let list = value.to_str().filter(|_| arg.get_value_delimiter() == Some(','));
    let list = list.map(|list| list.split(',').map(str::trim).collect::<Vec<_>>().join(","));
    Some([OsStr::new(&flag(arg)), list.as_ref().map_or(value, OsStr::new)].join(OsStr::new("=")))
}

/// Returns the keys that the file of a program can have.
pub fn keys(command: &Command) -> Vec<String> {
    settings(command).map(|arg| arg.get_id().to_string()).collect()
}

/// Returns the arguments that can be set in a file.
fn settings(command: &Command) -> impl Iterator<Item = &Arg> {
    const OTHERS: [&str; 2] = ["config", "print_config"];
    let is_other = |arg: &Arg| arg.is_positional() || OTHERS.contains(&arg.get_id().as_str());
    command.get_arguments().filter(move |arg| !is_other(arg))
}

/// Returns the source of a setting that a flag or a variable sets.
fn upper_source(arg: &Arg, arguments: &[OsString]) -> Source {
    let flag = flag(arg);
    let is_flag = |word: &OsString| word.to_string_lossy().split('=').next() == Some(&*flag);
    match arg.get_env() {
        Some(name) if !arguments.iter().take_while(|word| *word != "--").any(is_flag) => {
            Source::Environment(name.to_string_lossy().into_owned())
        }
        _ => Source::Flag(flag),
    }
}

fn flag(arg: &Arg) -> String {
    format!("--{}", arg.get_long().unwrap_or_default())
}

fn parse(
    command: &Command,
    arguments: &[OsString],
    source_of: impl Fn(&Arg) -> Source,
) -> Result<ArgMatches, SettingError> {
    let matches = command.clone().try_get_matches_from(arguments);
    matches.map_err(|error| explain(error, command, source_of))
}

/// Adds the source to clap's error about a value. Other errors, such as an unknown flag, stay as
/// they are.
fn explain(
    error: clap::Error,
    command: &Command,
    source_of: impl Fn(&Arg) -> Source,
) -> SettingError {
    let text_of = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text),
        _ => None,
    };
    let named = text_of(ContextKind::InvalidArg).and_then(|shown| {
        let is_part = |c: char| c == '-' || c.is_ascii_alphanumeric();
        let end = shown.find(|c| !is_part(c)).unwrap_or(shown.len());
        settings(command).find(|arg| flag(arg) == shown[..end])
    });
    let Some(arg) = named else { return SettingError::Usage(error) };
    let source_of_value = source_of(arg);
    let reason = match (error.source(), error.get(ContextKind::ValidValue), &source_of_value) {
        (Some(reason), _, _) => reason.to_string(),
        (None, Some(ContextValue::Strings(names)), _) if !names.is_empty() => {
            format!("must be {}", names.join(" or "))
        }
        (None, _, Source::Flag(_)) => return SettingError::Usage(error),
        (None, _, _) if !arg.get_action().takes_values() => "must be true or false".to_owned(),
        (None, _, _) if error.kind() == ErrorKind::InvalidValue => "must not be empty".to_owned(),
        (None, _, _) => match error.get(ContextKind::PriorArg) {
            Some(other) if Some(other) != error.get(ContextKind::InvalidArg) => {
                format!("cannot be combined with {other}")
            }
            _ => "only one value is allowed".to_owned(),
        },
    };
    let value = match text_of(ContextKind::InvalidValue) {
        Some(_) if arg.is_hide_env_values_set() => "(not shown)".to_owned(),
        Some(number) if number.parse::<f64>().is_ok() => number.clone(),
        text => format!("{:?}", text.map_or("", String::as_str)),
    };
    let key = arg.get_id().to_string();
    SettingError::Value { key, value, reason, source_of_value }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use clap::{Parser, ValueEnum};
    use serde::Serialize;

    use super::*;
    use crate::settings::Common;

    #[derive(Clone, Copy, Debug, Default, PartialEq, ValueEnum, Serialize)]
    #[serde(rename_all = "lowercase")]
    enum Pace {
        #[default]
        Default,
        Slow,
    }

    #[derive(Debug, Parser, Serialize)]
    struct Clock {
        #[arg(long)]
        #[serde(skip)]
        config: Option<PathBuf>,
        #[arg(long, value_enum, default_value_t)]
        preset: Pace,
        #[arg(long, default_value_t = 10, value_parser = within(1..=100u32))]
        tick_ms: u32,
        #[arg(long)]
        hour_ms: Option<u32>,
        #[arg(long, value_delimiter = ',')]
        zone: Vec<String>,
        #[arg(long, hide_env_values = true)]
        #[serde(skip)]
        key: Option<String>,
        #[command(flatten)]
        #[serde(flatten)]
        common: Common,
    }

    impl DaemonSettings for Clock {
        type Config = u32;
        const PRESETS: &'static [Preset] = &[Preset { name: "slow", values: &[("tick_ms", "77")] }];

        fn common(&self) -> &Common {
            &self.common
        }

        fn check(&mut self, sources: &Sources) -> Result<u32, SettingError> {
            let hour_ms = *self.hour_ms.get_or_insert(self.tick_ms * 60);
            sources.within("hour_ms", hour_ms, (self.tick_ms, 6_000))
        }
    }

    /// Loads a file with this text.
    fn loaded(text: &str, flags: &[&str]) -> Result<Loaded<Clock>, SettingError> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("f");
        fs::write(&path, text).unwrap();
        let file = format!("--config={}", path.display());
        load([&["clock", &file], flags].concat())
    }

    #[test]
    fn settings_follow_source_precedence() {
        let cases: [(&str, &[&str], u32, u32); 8] = [
            ("", &[], 10, 600),
            ("", &["--preset", "slow"], 77, 4620),
            ("preset = \"slow\"", &[], 77, 4620),
            ("preset = \"slow\"", &["--preset=default"], 10, 600),
            ("tick_ms = 5", &["--preset=slow"], 5, 300),
            ("tick_ms = \"5\"", &[], 5, 300),
            ("tick_ms = 5\nhour_ms = 50", &["--tick-ms", "3"], 3, 50),
            ("hour_ms = 50", &["--hour-ms=70"], 10, 70),
        ];
        for (file, flags, tick_ms, hour_ms) in cases {
            let loaded = loaded(file, flags).unwrap();
            assert_eq!(
                (loaded.settings.tick_ms, loaded.config),
                (tick_ms, hour_ms),
                "{file} {flags:?}"
            );
        }
    }

    #[test]
    fn invalid_setting_error_names_source() {
        let cases: [(&str, &[&str], &str); 20] = [
            ("", &["--tick-ms=0"], "tick_ms = 0: must be 1 to 100 (flag --tick-ms)"),
            ("\ntick_ms = 500", &[], "tick_ms = 500: must be 1 to 100 (file \"DIR/f\", line 2)"),
            ("tick_ms = \"ten\"", &[], "tick_ms = \"ten\": must be 1 to 100 (file"),
            ("tick_ms = [1, 2]", &[], "tick_ms = \"\": only one value is allowed (file"),
            (
                "tick_ms = {}",
                &[],
                "tick_ms = {}: must be a string, a number, true, false, or a list of these",
            ),
            ("hour_ms = 4", &[], "hour_ms = 4: must be 10 to 6000 (file \"DIR/f\", line 1)"),
            ("hour_ms = 70", &["--preset=slow"], "hour_ms = 70: must be 77 to 6000 (file"),
            ("preset = \"quick\"", &[], "preset = \"quick\": must be default or slow (file"),
            (
                "",
                &["--preset=quick"],
                "preset = \"quick\": must be default or slow (flag --preset)",
            ),
            ("tick_sm = 4", &[], "\"DIR/f\", line 1: unknown setting \"tick_sm\"; write tick_ms"),
            ("colour = 4", &[], "unknown setting \"colour\"; valid settings: "),
            (
                "\n[zone]\ntick_ms = 4",
                &[],
                "line 2: unknown setting \"zone\"; the file has no sections",
            ),
            ("tick-ms = 4", &[], "unknown setting \"tick-ms\"; write tick_ms"),
            ("config = \"x\"", &[], "unknown setting \"config\""),
            ("tick_ms =\u{a0}3", &[], "has a no-break space"),
            ("[tick]", &[], "the file has no sections"),
            ("zone = 127.0.0.1", &[], "addresses in quotes"),
            ("= 3", &[], "configuration file \"DIR/f\", line 1: not valid TOML"),
            ("", &["--no-such-flag"], "unexpected argument '--no-such-flag'"),
            ("", &["--tick-ms"], "a value is required for '--tick-ms"),
        ];
        for (file, flags, expected) in cases {
            let error = loaded(file, flags).unwrap_err().to_string();
            for part in expected.split("DIR") {
                assert!(error.contains(part), "{file} {flags:?}: {error}");
            }
        }
        let error = load::<Clock>(["clock", "--config=/nowhere"]).unwrap_err().to_string();
        assert!(error.contains("cannot read configuration file \"/nowhere\""), "{error}");
    }

    #[test]
    fn printed_settings_are_a_valid_file() {
        let file = "tick_ms = 5\nzone = [\"a\", \"b\"]\nkey = \"secret\"";
        let first = loaded(file, &["--log=warn"]).unwrap();
        let text = first.print().unwrap();
        for line in [
            "tick_ms = 5",
            "hour_ms = 300",
            "zone = [\"a\", \"b\"]",
            "log = \"warn\"",
            "preset = \"default\"",
            "# key is not shown",
        ] {
            assert!(text.lines().any(|shown| shown.starts_with(line)), "{line}: {text}");
        }
        for (key, source) in
            [("tick_ms", "line 1"), ("hour_ms", "# default"), ("log =", "# flag --log")]
        {
            let line = text.lines().find(|line| line.starts_with(key)).unwrap();
            assert!(line.ends_with(source), "{line}");
        }
        assert!(!text.contains("secret"), "{text}");
        let again = loaded(&text, &[]).unwrap();
        let values = |text: &str| {
            let lines = text.lines().filter_map(|line| line.split(" #").next()).map(str::trim_end);
            lines.filter(|line| line.contains('=')).collect::<Vec<_>>().join("\n")
        };
        assert_eq!(values(&again.print().unwrap()), values(&text));
    }

    #[test]
    fn file_size_is_limited_and_errors_hide_its_text() {
        let error = |text: &str| loaded(text, &[]).unwrap_err().to_string();
        assert!(!error("key = \"5ecret").contains("5ecret"));
        assert!(error(&"#".repeat(2 << 20)).contains("longer than"));
    }
}
