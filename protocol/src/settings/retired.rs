//! Settings of earlier releases that have no effect. An old start script gets a warning.

use clap::{Arg, ArgMatches};

use super::{File, Source, environment};

/// A setting that is accepted and not used.
#[derive(Debug)]
pub struct Retired {
    /// The flag without its dashes. The key in a file has underscores.
    pub flag: &'static str,
    /// The variable, unless another program still uses it.
    pub variable: Option<&'static str>,
    /// What to do instead.
    pub advice: &'static str,
}

impl Retired {
    pub(super) fn key(&self) -> String {
        self.flag.replace('-', "_")
    }

    pub(super) fn arg(&self) -> Arg {
        Arg::new(self.flag).long(self.flag).num_args(0..=1).hide(true)
    }

    /// Returns a warning if a source has this setting. It omits the value, which can be a secret.
    pub(super) fn warning(&self, given: &ArgMatches, file: Option<&File>) -> Option<String> {
        let source = if given.contains_id(self.flag) {
            Source::Flag(format!("--{}", self.flag))
        } else if let Some(name) = self.variable.filter(|name| environment::value(name).is_some()) {
            Source::Environment(name.to_owned())
        } else {
            file?.source(&self.key())?
        };
        Some(format!("{} has no effect ({source}): {}", self.key(), self.advice))
    }
}
