//! In each crate of the product, at most two files import each other.
//!
//! A folder counts as one unit with its `mod.rs`, so a file may use what its parents define.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

const CRATES: [&str; 7] =
    ["protocol", "raft", "member", "client", "state-machine", "replica", "outrigger"];

/// For each module, those that it names. A module is its path without `.rs`.
type Imports = BTreeMap<PathBuf, BTreeSet<PathBuf>>;

/// Returns the paths that begin with `crate` or `super`. Each item of a `{…}` is a path of its own.
fn paths_in(code: &str) -> Vec<String> {
    let is_in_path = |letter: char| letter.is_alphanumeric() || "_:".contains(letter);
    let (mut paths, mut groups) = (Vec::new(), Vec::<String>::new());
    for piece in code.split_inclusive(|letter| !is_in_path(letter)) {
        let word = piece.trim_end_matches(|letter| !is_in_path(letter));
        let path = format!("{}{word}", groups.last().map_or("", String::as_str));
        if piece.ends_with("::{") {
            groups.push(path);
            continue;
        }
        if !word.is_empty() && (path.starts_with("crate::") || path.starts_with("super::")) {
            paths.push(path);
        }
        if piece.ends_with('}') {
            groups.pop();
        }
    }
    paths
}

fn module_of(path: &str, from: &Path, root: &Path) -> PathBuf {
    let mut module = from.to_owned();
    for name in path.split("::") {
        match name {
            "crate" => root.clone_into(&mut module),
            "super" => drop(module.pop()),
            _ if module.join(name).is_dir() || module.join(format!("{name}.rs")).exists() => {
                module.push(name);
            }
            _ => break,
        }
    }
    module
}

fn read(directory: &Path, root: &Path, imports: &mut Imports) {
    for file in fs::read_dir(directory).expect("it can be read").flatten().map(|it| it.path()) {
        let name = file.to_string_lossy();
        if file.is_dir() {
            read(&file, root, imports);
        } else if let Some(module) = name.strip_suffix(".rs").filter(|it| !it.ends_with("tests")) {
            let module = Path::new(module.trim_end_matches("/mod"));
            let text = fs::read_to_string(&file).expect("it is text");
            let lines = text.lines().take_while(|line| *line != "mod tests {");
            let code: Vec<_> = lines.filter_map(|line| line.split("//").next()).collect();
            let named =
                paths_in(&code.join("\n")).into_iter().map(|it| module_of(&it, module, root));
            let others = named.filter(|other| !module.starts_with(other));
            imports.entry(module.to_owned()).or_default().extend(others);
        }
    }
}

/// Returns the groups of more than two modules in which each leads to all others.
fn circles(mut imports: Imports) -> BTreeSet<Vec<PathBuf>> {
    // Adds the indirect imports (Warshall's algorithm).
    for via in imports.clone().into_keys() {
        let further = imports[&via].clone();
        for all in imports.values_mut().filter(|all| all.contains(&via)) {
            all.extend(further.iter().cloned());
        }
    }
    let circle_of = |(module, all): (&PathBuf, &BTreeSet<PathBuf>)| {
        let leads_back =
            |other: &&PathBuf| imports.get(*other).is_some_and(|it| it.contains(module));
        all.iter().filter(leads_back).cloned().collect::<Vec<_>>()
    };
    imports.iter().map(circle_of).filter(|circle| circle.len() > 2).collect()
}

#[test]
fn no_more_than_two_files_import_each_other() {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    for name in CRATES {
        let (root, mut imports) = (repository.join(name).join("src"), Imports::new());
        read(&root, &root, &mut imports);
        assert!(imports.values().any(|all| !all.is_empty()), "{name}: no import was found");
        let circles = circles(imports);
        assert!(circles.is_empty(), "these files import each other: {circles:#?}");
    }
}

#[test]
fn circle_is_found_through_groups_and_paths_in_the_code() {
    let directory = tempfile::tempdir().unwrap();
    let (root, mut imports) = (directory.path(), Imports::new());
    for (file, code) in [
        ("a.rs", "use super::{\n    d::{One, Two},\n    b,\n};"),
        ("b.rs", "fn f() { crate::c::g() } // crate::e"),
        ("c.rs", "pub(crate) use crate::a::A;"),
        ("d.rs", "mod tests {\n    use crate::a;\n}"),
        ("e.rs", "use crate::a;"),
    ] {
        fs::write(root.join(file), code).unwrap();
    }
    read(root, root, &mut imports);
    assert_eq!(circles(imports), [["a", "b", "c"].map(|it| root.join(it)).to_vec()].into());
}
