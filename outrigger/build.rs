//! Finds the commit that `outrigger --version` shows: in `OUTRIGGER_COMMIT`, or else from git.

use std::env;
use std::path::Path;
use std::process::Command;

const VARIABLE: &str = "OUTRIGGER_COMMIT";
/// Left to itself, git would also find another repository that contains a copy of these sources.
const GIT_DIR: &str = "../.git";
const DIGITS: usize = 8;

fn main() -> Result<(), String> {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let given = env::var(VARIABLE).ok().filter(|commit| !commit.is_empty());
    let mut commit = given.or_else(head).unwrap_or_default();
    if !commit.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Err(format!(
            "{VARIABLE} is {commit}; set it to the output of `git rev-parse HEAD`"
        ));
    }
    commit.truncate(DIGITS);
    println!("cargo::rustc-env=BUILT_FROM_COMMIT={commit}");
    Ok(())
}

/// Returns the present commit, and lets cargo watch the files that name it.
fn head() -> Option<String> {
    let path = |name: &str| git(&["rev-parse", "--git-path", name]);
    watch(Path::new(&path("HEAD")?));
    let reftable = Path::new(&git(&["rev-parse", "--git-common-dir"])?).join("reftable");
    if reftable.exists() {
        watch(&reftable);
        watch(Path::new(&path("reftable")?));
    } else if let Some(branch) = git(&["symbolic-ref", "--quiet", "HEAD"]) {
        // A packed branch has no file until its next commit.
        watch(Path::new(&path(&branch)?).ancestors().find(|path| path.exists())?);
    }
    git(&["rev-parse", "--verify", "--quiet", "HEAD"])
}

fn watch(path: &Path) {
    println!("cargo::rerun-if-changed={}", path.display());
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(["--git-dir", GIT_DIR]).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
