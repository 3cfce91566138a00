//! Finds the commit that `outrigger --version` shows: in `OUTRIGGER_COMMIT`, or else from git.
//! Also lists the files of the package for TypeScript, which `outrigger init` writes, and of that for Python, which
//! `outrigger deploy` installs.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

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
    let whole = ["package.json", "outrigger.d.ts", "bin/outrigger.js", "bin/raft-client.js"];
    list_package("typescript", "src", &whole, "typescript.rs")
        .and_then(|()| list_package("python/outrigger", "", &[], "python.rs"))
        .map_err(|error| format!("cannot list the directories typescript and python: {error}"))
}

/// Writes an array with the path and the text of each module below `modules`, and of the `further` files.
fn list_package(package: &str, modules: &str, further: &[&str], array: &str) -> io::Result<()> {
    let package = Path::new("..").join(package).canonicalize()?;
    let (mut names, mut unread): (Vec<_>, _) =
        (further.iter().map(PathBuf::from).collect(), vec![PathBuf::from(modules)]);
    // Python writes its caches beside its modules. Only a changed module can import a new one.
    if !modules.is_empty() {
        watch(&package.join(modules));
    }
    while let Some(directory) = unread.pop() {
        for file in fs::read_dir(package.join(&directory))? {
            let name = directory.join(file?.file_name());
            if package.join(&name).is_dir() {
                unread.push(name);
            } else if name.extension().is_some_and(|it| it == "js" || it == "py") {
                watch(&package.join(&name));
                names.push(name);
            }
        }
    }
    names.sort();
    let items = names.iter().map(|name| {
        let (name, file) = (name.to_string_lossy(), package.join(name));
        format!("({name:?}, include_str!({:?}))", file.to_string_lossy())
    });
    let list = format!("[{}]", items.collect::<Vec<_>>().join(", "));
    fs::write(Path::new(&env::var_os("OUT_DIR").unwrap_or_default()).join(array), list)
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
