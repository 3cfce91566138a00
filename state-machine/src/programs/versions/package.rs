//! The package that defines a program. It belongs to the version, wherever it is installed.
//!
//! A command need not name it (`python3 -m shop`), so the program does, in `hello`. Its directory
//! becomes one of the program's. The copy of a Node package runs because the command names its entry
//! module. The copy of a Python package needs a finder: the working directory and the program's own
//! changes of `sys.path` come before `PYTHONPATH`.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::own_files::{Named, is_in_package, is_installed};

/// Python runs it at its start.
const FINDER: &str = include_str!("sitecustomize.py");

/// The field `package` of `hello`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Package {
    /// The absolute path of the directory or file that `import` finds.
    Python(PathBuf),
    /// The path of the entry module, from the directory of its package.
    Node(PathBuf),
}

impl Package {
    /// Ignores other values: a released program may use this field for something else.
    pub(crate) fn from_hello(field: &serde_json::Value) -> Option<Self> {
        Self::deserialize(field).ok().filter(|it| match it {
            Self::Python(path) => path.is_absolute(),
            Self::Node(entry) => entry.components().all(|it| matches!(it, Component::Normal(_))),
        })
    }

    /// Returns what a command names, with this package. `None` if the package is not found.
    pub(super) fn named_by(&self, command: &[OsString]) -> Option<Named> {
        match self {
            Self::Python(path) => {
                let (mut named, root) = (Named::by(command), path.parent()?.canonicalize().ok()?);
                named.package = Some((named.number_of(&root), path.file_name()?.into()));
                path.exists().then_some(named)
            }
            Self::Node(entry) => {
                let is_entry =
                    |file: &Path| file.canonicalize().is_ok_and(|it| it.ends_with(entry));
                let depth = |file: &Path| if is_entry(file) { entry.iter().count() } else { 1 };
                let mut named = Named::with(command, |it| is_entry(it) || !is_installed(it), depth);
                let (number, _) = named.places().into_iter().find(|(_, path)| path == entry)?;
                // Elsewhere, the directory has much else, such as tests and the data of nodes.
                let is_whole = is_in_package(&named.roots[*number]);
                named.package = is_whole.then(|| (*number, PathBuf::new()));
                Some(named)
            }
        }
    }

    /// Returns where the package is for `command`, without a start. It was here for `before`.
    pub(super) fn guess(
        &self,
        before: (&[OsString], &Named),
        command: &[OsString],
    ) -> Option<Self> {
        let (Self::Python(_), (old_command, old)) = (self, before) else {
            return Some(self.clone());
        };
        let ((root, name), now) = (old.package.as_ref()?, Named::by(command));
        if old.places().iter().any(|(number, _)| number == root) {
            return Some(Self::Python(now.roots.get(*root)?.join(name)));
        }
        // Another interpreter or script can have another package, while the old one still exists.
        let is_same = old_command.first() == command.first() && old.roots.starts_with(&now.roots);
        is_same.then(|| self.clone())
    }
}

/// Returns the command with which Python imports from `root`. Writes the finder into `directory`.
pub(super) fn importing_from(
    root: &Path,
    directory: &Path,
    command: Vec<OsString>,
) -> io::Result<Vec<OsString>> {
    fs::create_dir_all(directory)?;
    fs::write(directory.join("sitecustomize.py"), FINDER)?;
    let search_path = |rest: &OsStr| {
        let separator = OsStr::new(if rest.is_empty() { "" } else { ":" });
        OsString::from_iter([OsStr::new("PYTHONPATH="), directory.as_os_str(), separator, rest])
    };
    let inherited = search_path(&std::env::var_os("PYTHONPATH").unwrap_or_default());
    let root = OsString::from_iter([OsStr::new("OUTRIGGER_KEPT_ROOT="), root.as_os_str()]);
    // The command can begin with `env`, too.
    let command =
        command.into_iter().map(|word| match word.as_bytes().strip_prefix(b"PYTHONPATH=") {
            Some(own) => search_path(OsStr::from_bytes(own)),
            None => word,
        });
    Ok(["env".into(), inherited, root].into_iter().chain(command).collect())
}
