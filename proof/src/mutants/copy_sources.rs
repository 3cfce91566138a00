//! Copies the source tree and adds the mutants to the copy.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::{Catalogue, Layout, write_if_changed};

/// Exit code of the copied programs if `MUTANT` names an unknown mutant.
pub(super) const UNKNOWN_MUTANT: i32 = 97;

/// Updates the copy.
///
/// # Errors
/// If an edit does not match its file, or if a file cannot be read or written.
pub fn prepare(layout: &Layout, catalogue: &Catalogue) -> Result<()> {
    let edited = catalogue.edited(&layout.root)?;
    let tree = layout.tree();
    let files = sources(&layout.root)?;
    let mut kept: BTreeSet<PathBuf> = files.iter().map(|file| tree.join(file)).collect();
    for file in &files {
        let content = match edited.get(file) {
            Some(text) => text.clone().into_bytes(),
            None => std::fs::read(layout.root.join(file))?,
        };
        write_if_changed(&tree.join(file), &[content, appendix(file, catalogue).into()].concat())?;
    }
    let switch = switch(catalogue);
    for package in packages(catalogue) {
        let file = tree.join(package).join("src/mutant.rs");
        write_if_changed(&file, switch.as_bytes())?;
        kept.insert(file);
    }
    remove_others(&tree, &kept)
}

/// Returns the files that cargo needs: files in the root, and the package directories. Includes
/// uncommitted files.
fn sources(root: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(root)? {
        let path = entry?.path();
        if path.is_file() {
            files.push(path);
        } else if path.join("Cargo.toml").is_file() || path.ends_with("examples") {
            add_files(&path, &mut files)?;
        }
    }
    let below_root = |file: PathBuf| file.strip_prefix(root).map(Path::to_owned).ok();
    Ok(files.into_iter().filter_map(below_root).collect())
}

/// Adds all files below a directory, except build output.
fn add_files(directory: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    if directory.join("CACHEDIR.TAG").is_file() {
        return Ok(());
    }
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            add_files(&entry.path(), files)?;
        } else {
            files.push(entry.path());
        }
    }
    Ok(())
}

/// Returns the packages that have a mutant.
fn packages(catalogue: &Catalogue) -> BTreeSet<&Path> {
    let edits = catalogue.mutants.iter().flat_map(|mutant| &mutant.edits);
    edits.filter_map(|edit| edit.file.iter().next()).map(Path::new).collect()
}

/// Returns the text to append to a file of the copy.
fn appendix(file: &Path, catalogue: &Catalogue) -> &'static str {
    let is = |name| packages(catalogue).iter().any(|package| file == package.join(name));
    if is("src/lib.rs") {
        "\nmod mutant;\n"
    } else if is("Cargo.toml") {
        // `--test lib` then builds these unit tests. `--lib` would build those of all packages.
        "\n[[test]]\nname = \"lib\"\npath = \"src/lib.rs\"\n"
    } else {
        ""
    }
}

/// Returns the source of the module that tells whether a mutant is switched on.
fn switch(catalogue: &Catalogue) -> String {
    let mut names = String::new();
    for mutant in &catalogue.mutants {
        let _ = write!(names, "\n    {:?},", mutant.name);
    }
    format!(
        r#"//! Tells whether a mutant is switched on. Reads `MUTANT=name` once.

use std::sync::OnceLock;

const NAMES: &[&str] = &[{names}
];

static ACTIVE: OnceLock<Option<usize>> = OnceLock::new();

pub(crate) fn is(number: usize) -> bool {{
    *ACTIVE.get_or_init(read) == Some(number)
}}

fn read() -> Option<usize> {{
    let name = std::env::var("MUTANT").ok()?;
    let number = NAMES.iter().position(|known| *known == name);
    if number.is_none() {{
        eprintln!("there is no mutant {{name}}");
        std::process::exit({UNKNOWN_MUTANT});
    }}
    number
}}
"#
    )
}

/// Deletes files that the source tree no longer has.
fn remove_others(directory: &Path, kept: &BTreeSet<PathBuf>) -> Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        if entry.file_type()?.is_dir() {
            remove_others(&path, kept)?;
        } else if !kept.contains(&path) {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}
