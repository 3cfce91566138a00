//! Why a version of a program cannot be kept, or run.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use protocol::machine::versions::Version;

use crate::tables::Stray;

#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum VersionError {
    #[error(
        "the cluster runs version {0} of the program, and this node has no copy of it. Install the \
         same files as on the other nodes"
    )]
    Missing(Version),
    #[error(
        "version {version} cannot run from its copy: it has loaded {}, which has changed. Put the \
         old file back, or let the new one run old commands: outrigger upgrade --recompute",
        file.display()
    )]
    Mixed { version: Version, file: PathBuf },
    #[error("the migrations belong to the program's version, so {} must be in or below its directory", .0.display())]
    MigrationsOutside(PathBuf),
    #[error(transparent)]
    Stray(Stray),
    #[error("a file of the program was changed while it started")]
    Changed,
    #[error(
        "the command names no file of the program. To run it without versions: \
         --state-machine-flags=--versions=false"
    )]
    NoFiles,
    #[error(
        "it was built with a release of Outrigger that has no versions. Build it with this one"
    )]
    EarlierRelease,
    #[error("cannot keep a copy of the program: {0}")]
    Io(Arc<io::Error>),
    #[error(
        "the cluster runs the program {old:?}, but this is {new:?}. Start the right program, or use \
         another data directory. If it was only renamed: outrigger upgrade"
    )]
    OtherProgram { old: String, new: String },
    #[error(
        "at the switch, a migration has failed or a waiting workflow has not fitted, and the cluster has gone back to the \
         previous version. `outrigger log` says why"
    )]
    FailedAtSwitch,
    #[error("{0}")]
    FailedCheck(String),
    #[error("{0} dry runs are under way; try again")]
    TooManyTrials(usize),
    #[error("cannot start a thread: {0}")]
    NoThread(Arc<io::Error>),
    #[error("the copy has failed")]
    Panicked,
    #[error("the new version does not start: {0}")]
    DoesNotStart(String),
}

impl From<io::Error> for VersionError {
    fn from(error: io::Error) -> Self {
        Self::Io(Arc::new(error))
    }
}
