//! In each crate of the product, imports point down, and at most two files import each other.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Each crate with its modules, from the ground to the top. Those joined by `=` see each other.
const LAYERS: [(&str, &str); 9] = [
    (
        "protocol",
        "backoff hex large_file level release shortage spelling system task text_file warning_throttle worded keys token=wire \
         member etcd=kv client=compat=internal=machine=tables settings lib",
    ),
    (
        "raft",
        "consensus old_levels sorted_queue wal command session shown snapshots membership chores fatal intake observe \
         control checks pipeline peer archive api offline settings process lib main",
    ),
    (
        "member",
        "encryption codec swim advertised peers seeds server sockets store view report \
         persistent_state settings daemon process lib main",
    ),
    (
        "client",
        "endpoint_selector error options quarantine session link retry_rules connections \
         retry renewal client operation kv changes recent endpoints bench lib command main",
    ),
    ("state-machine", "os machine kv server tables programs daemon test_support lib main"),
    ("checked-pages", "page wal pages savepoints vfs lib"),
    (
        "bucket",
        "error address access keys resolver trust sealing answers clients download store lib",
    ),
    ("replica", "notice machine replica=thread lib"),
    ("outrigger", "os supervisor upgrade backups data nodes deploy cli lib main"),
];

/// The rooms of `raft/src/api`, from the ground to the top.
const ROOMS_OF_API: &str = "client_access connection_limits inbound identity limits handles calls live store \
                            operator rpc http etcd";

/// The rooms of `state-machine/src/tables`, from the ground to the top.
const ROOMS_OF_TABLES: &str =
    "sql import schema work reads storage old_levels entries tools sources";

/// The rooms of the other folders in `state-machine/src`, from the ground to the top.
const ROOMS_OF_STATE_MACHINE: [(&str, &str); 3] = [
    ("server", "host worker rpc"),
    ("programs", "versions subprocess with_tables own_state any"),
    ("daemon", "settings repair error directory_lock trials runner entry_points"),
];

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

/// Returns the module that a path names. What the root only passes on counts as an import of `lib`,
/// because it may come from any layer. What the root declares is open to all.
fn module_of(path: &str, from: &Path, root: &Path) -> Option<PathBuf> {
    let mut module = from.to_owned();
    for name in path.split("::").filter(|name| *name != "self") {
        match name {
            "crate" => root.clone_into(&mut module),
            "super" => drop(module.pop()),
            _ if module.join(name).is_dir() || module.join(format!("{name}.rs")).exists() => {
                module.push(name);
            }
            _ if module.with_extension("rs").exists() || module.join("mod.rs").exists() => break,
            _ => {
                let text = fs::read_to_string(root.join("lib.rs")).unwrap_or_default();
                return (!text.contains(&format!("fn {name}("))).then(|| root.join("lib"));
            }
        }
    }
    Some(module)
}

fn read(directory: &Path, root: &Path, imports: &mut Imports) {
    for file in fs::read_dir(directory).expect("it can be read").flatten().map(|it| it.path()) {
        let name = file.to_string_lossy();
        if file.is_dir() && !name.ends_with("/tests") {
            read(&file, root, imports);
        } else if let Some(module) = name.strip_suffix(".rs").filter(|it| !it.ends_with("tests")) {
            let module = Path::new(module.trim_end_matches("/mod"));
            let text = fs::read_to_string(&file).expect("it is text");
            let lines = text.lines().take_while(|line| !line.ends_with("mod tests {"));
            let code: Vec<_> = lines.filter_map(|line| line.split("//").next()).collect();
            let paths = paths_in(&code.join("\n"));
            let named = paths.iter().filter_map(|it| module_of(it, module, root));
            imports.entry(module.to_owned()).or_default().extend(named);
        }
    }
}

fn imports_of(root: &Path) -> Imports {
    let mut imports = Imports::new();
    read(root, root, &mut imports);
    imports
}

fn sources_of(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(name).join("src")
}

/// Returns each import from a higher layer, and each module without a layer.
fn upward(root: &Path, layers: &str) -> Vec<String> {
    upward_within(root, root, layers)
}

/// Like [`upward`], for the modules within one folder of a crate.
fn upward_within(root: &Path, folder: &Path, layers: &str) -> Vec<String> {
    let is_within = |module: &PathBuf| module.starts_with(folder) && module != folder;
    let name =
        |module: &Path| module.strip_prefix(folder).expect("it is below").display().to_string();
    let layer = |module: &Path| {
        let name = name(module);
        layers
            .split(' ')
            .position(|all| all.split('=').any(|it| name.split('/').next() == Some(it)))
    };
    let mut faults = Vec::new();
    for (module, named) in imports_of(root).into_iter().filter(|(module, _)| is_within(module)) {
        faults.extend(layer(&module).is_none().then(|| format!("{} has no layer", name(&module))));
        let higher = named.iter().filter(|other| is_within(other) && layer(other) > layer(&module));
        faults.extend(higher.map(|other| format!("{} imports {}", name(&module), name(other))));
    }
    faults
}

/// Returns the groups of more than two modules in which each leads to all others. A folder counts as
/// one unit with its `mod.rs`, so a file may use what its parents define.
fn circles(mut imports: Imports) -> BTreeSet<Vec<PathBuf>> {
    for (module, named) in &mut imports {
        named.retain(|other| !module.starts_with(other) && !other.ends_with("lib"));
    }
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
fn no_module_imports_from_a_higher_one() {
    let mut faults = Vec::new();
    for (name, layers) in LAYERS {
        faults.extend(upward(&sources_of(name), layers).iter().map(|it| format!("{name}: {it}")));
    }
    assert_eq!(faults, [""; 0]);
}

#[test]
fn no_room_of_the_api_imports_from_a_higher_one() {
    let root = sources_of("raft");
    let api = root.join("api");
    assert_eq!(upward_within(&root, &api, ROOMS_OF_API), [""; 0]);
    let upside_down = ROOMS_OF_API.rsplit(' ').collect::<Vec<_>>().join(" ");
    assert!(upward_within(&root, &api, &upside_down).contains(&"store imports calls".to_owned()));
}

#[test]
fn no_room_of_the_tables_imports_from_a_higher_one() {
    let root = sources_of("state-machine");
    let tables = root.join("tables");
    assert_eq!(upward_within(&root, &tables, ROOMS_OF_TABLES), [""; 0]);
    let upside_down = ROOMS_OF_TABLES.rsplit(' ').collect::<Vec<_>>().join(" ");
    assert!(upward_within(&root, &tables, &upside_down).contains(&"import imports sql".to_owned()));
    // The folder passes on items of each room, so that would be a way around their order.
    let around = imports_of(&root)
        .into_iter()
        .filter(|(it, named)| it.starts_with(&tables) && named.contains(&tables));
    assert_eq!(around.map(|(module, _)| module).collect::<Vec<_>>(), Vec::<PathBuf>::new());
}

#[test]
fn no_room_of_the_state_machine_imports_from_a_higher_one() {
    let root = sources_of("state-machine");
    for (folder, rooms) in ROOMS_OF_STATE_MACHINE {
        assert_eq!(upward_within(&root, &root.join(folder), rooms), [""; 0], "{folder}");
    }
}

#[test]
fn import_from_a_higher_layer_is_found_through_parents() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    fs::create_dir(root.join("low")).unwrap();
    for (file, code) in [
        ("lib.rs", "pub use high::Stage;\nfn deadline() {}"),
        ("high.rs", "use crate::low::{a, b};"),
        ("low/a.rs", "use super::super::high::Stage;"),
        ("low/b.rs", "use crate::{Stage, deadline};"),
        ("low/c.rs", "use {super::a, crate::deadline};"),
        ("new.rs", ""),
    ] {
        fs::write(root.join(file), code).unwrap();
    }
    let faults = ["low/a imports high", "low/b imports lib", "new has no layer"];
    assert_eq!(upward(root, "low high lib"), faults);
}

#[test]
fn no_more_than_two_files_import_each_other() {
    for (name, _) in LAYERS {
        let imports = imports_of(&sources_of(name));
        assert!(imports.values().any(|all| !all.is_empty()), "{name}: no import was found");
        let circles = circles(imports);
        assert!(circles.is_empty(), "these files import each other: {circles:#?}");
    }
}

#[test]
fn circle_is_found_through_groups_and_paths_in_the_code() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    for (file, code) in [
        ("a.rs", "use super::{\n    d::{One, Two},\n    b,\n};"),
        ("b.rs", "fn f() { crate::c::g() } // crate::e"),
        ("c.rs", "pub(crate) use crate::a::A;"),
        ("d.rs", "mod tests {\n    use crate::a;\n}"),
        ("e.rs", "use crate::a;"),
    ] {
        fs::write(root.join(file), code).unwrap();
    }
    assert_eq!(
        circles(imports_of(root)),
        [["a", "b", "c"].map(|it| root.join(it)).to_vec()].into()
    );
}
