//! No type and no file of the product outgrows its limit.
//!
//! A type with many fields and methods is hard to change, because each method can change each field.
//! It gets there by small steps that each look harmless, so a test has to say when to stop. A failure
//! says what to do instead. To raise a limit is never the answer.
//!
//! A free function that borrows a type of its crate counts as a method of that type, because it can do the same.
//!
//! The sources are read as text, in the layout that rustfmt gives them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

const PRODUCT: [&str; 9] = [
    "protocol",
    "raft",
    "member",
    "client",
    "state-machine",
    "checked-pages",
    "bucket",
    "replica",
    "outrigger",
];

/// Lines of code, also those of unit tests. Comments and empty lines do not count. It holds for the files of tests, too.
const MAX_FILE_LINES: usize = 620;
const USUAL: Size = Size { fields: 30, methods: 60 };

/// The types that have another limit. Lower it when a type shrinks, and add no type that is too large.
const OWN_LIMITS: [(&str, &str, Size); 13] = [
    ("DigestCommits", "raft/src/pipeline/digest_commits/mod.rs", Size { fields: 30, methods: 73 }),
    ("DigestEntries", "raft/src/pipeline/digest_entries.rs", Size { fields: 28, methods: 74 }),
    ("ClientServer", "raft/src/api/calls/mod.rs", Size { methods: 80, ..USUAL }),
    ("OperatorServer", "raft/src/api/operator/mod.rs", Size { methods: 73, ..USUAL }),
    ("Replica", "raft/src/consensus/replica.rs", Size { methods: 73, ..USUAL }),
    ("Sessions", "raft/src/session/mod.rs", Size { methods: 61, ..USUAL }),
    ("Swim", "member/src/swim/mod.rs", Size { methods: 70, ..USUAL }),
    ("Batch", "state-machine/src/kv/batch.rs", Size { methods: 78, ..USUAL }),
    // Each program in Rust sees all of these methods.
    ("Machine", "state-machine/src/machine/mod.rs", Size { methods: 42, ..USUAL }),
    // These are lists of independent values, with hardly a method.
    ("Settings", "raft/src/settings.rs", Size { fields: 60, methods: 10 }),
    ("Config", "raft/src/settings/checks.rs", Size { fields: 50, methods: 13 }),
    ("Metrics", "raft/src/observe/counters.rs", Size { fields: 40, methods: 10 }),
    (
        "Answer",
        "state-machine/src/programs/subprocess/message.rs",
        Size { fields: 40, methods: 20 },
    ),
];

/// Connections. A function that borrows one sends requests through it, as it would write to a file, and adds no job to it.
const HANDLES: [&str; 2] = ["Sql", "Client"];

/// Lines with an error that is only text.
const MAX_ERRORS_AS_TEXT: usize = 83;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Size {
    fields: usize,
    methods: usize,
}

/// Each file with its text. Paths are relative to the repository.
type Sources = BTreeMap<PathBuf, String>;

fn read(root: &Path, directory: &Path, sources: &mut Sources) {
    for file in fs::read_dir(directory).into_iter().flatten().flatten().map(|it| it.path()) {
        if file.is_dir() {
            read(root, &file, sources);
        } else if file.extension().is_some_and(|it| it == "rs") {
            let text = fs::read_to_string(&file).expect("it is text");
            sources.insert(file.strip_prefix(root).expect("it is below").to_owned(), text);
        }
    }
}

/// Returns the files in this folder of each crate.
fn sources(folder: &str) -> Sources {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("it is in the repository");
    let mut sources = Sources::new();
    for name in PRODUCT {
        read(root, &root.join(name).join(folder), &mut sources);
    }
    assert!(sources.len() > 100, "only {} files were found in {folder}", sources.len());
    sources
}

fn without_visibility(line: &str) -> &str {
    let rest = line.strip_prefix("pub(").and_then(|it| it.split_once(") "));
    rest.map(|(_, rest)| rest).or_else(|| line.strip_prefix("pub ")).unwrap_or(line)
}

fn first_word(text: &str) -> &str {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap_or("")
}

/// Returns the name of the type that this line declares or gives methods, and whether it declares it.
/// The methods of `impl Trait for Type` count for the trait.
fn type_in(line: &str) -> Option<(&str, bool)> {
    let line = without_visibility(line);
    if let Some(rest) = ["struct ", "enum ", "trait "].iter().find_map(|it| line.strip_prefix(it)) {
        return Some((first_word(rest), true));
    }
    let rest = line.strip_prefix("impl").filter(|it| !it.contains(" for "))?;
    let mut depth = 0;
    let (_, name) = rest.split_once(|letter| {
        depth += i32::from(letter == '<') - i32::from(letter == '>');
        letter == ' ' && depth <= 0
    })?;
    Some((first_word(name), false))
}

/// Returns each struct, enum, trait and `impl` at the top of a file, as [`type_in`] does, with its size.
fn blocks(text: &str) -> Vec<(&str, bool, Size)> {
    let (mut blocks, mut lines) = (Vec::new(), text.lines());
    while let Some(head) = lines.next() {
        let Some((name, declares)) = type_in(head) else { continue };
        let mut size = Size::default();
        let has_body = !head.ends_with([';', '}']);
        for line in lines.by_ref().take(if has_body { usize::MAX } else { 0 }) {
            if line.starts_with(['}', ')']) {
                break;
            }
            let Some(member) = line.strip_prefix("    ").map(without_visibility) else { continue };
            let word = first_word(member);
            if ["fn ", "async fn ", "const fn "].iter().any(|it| member.starts_with(it)) {
                size.methods += 1;
            } else if head.contains("struct ") && !word.is_empty() {
                size.fields += usize::from(member[word.len()..].starts_with(':'));
            }
        }
        blocks.push((name, declares, size));
    }
    blocks
}

/// Returns the types that the free functions of a file borrow, or take in an `Arc`, once for each function.
fn borrowed_types(text: &str) -> Vec<&str> {
    let (mut types, mut at) = (Vec::new(), 0);
    for line in text.split_inclusive('\n') {
        if ["fn ", "async fn ", "const fn "]
            .iter()
            .any(|it| without_visibility(line).starts_with(it))
        {
            let (head, mut depth) = (&text[at + line.find("fn ").unwrap_or(0)..], 0);
            let is_end = |letter| {
                depth += i32::from(letter == '(') - i32::from(letter == ')');
                letter == ')' && depth == 0
            };
            let parameters = head.split(is_end).next().unwrap_or("");
            let marks = parameters.match_indices('&').chain(parameters.match_indices("Arc<"));
            let name = |(at, mark): (usize, &str)| {
                let mut words = parameters[at + mark.len()..].split(' ');
                words
                    .find(|it| !it.starts_with('\'') && *it != "mut")?
                    .rsplit("::")
                    .next()
                    .map(first_word)
            };
            types.extend(marks.filter_map(name).collect::<BTreeSet<_>>());
        }
        at += line.len();
    }
    types
}

/// Returns the size of each type, by its name and the file that declares it. If several types have one
/// name, an `impl` belongs to the nearest.
fn types(sources: &Sources) -> BTreeMap<(&str, &Path), Size> {
    let (mut types, mut impls) = (BTreeMap::new(), Vec::new());
    for (file, text) in sources {
        for (name, declares, size) in blocks(text) {
            if declares {
                types.insert((name, file.as_path()), size);
            } else {
                impls.push((name, file, size));
            }
        }
        let is_test = file.iter().any(|it| it.to_string_lossy().contains("tests"));
        let borrowed =
            borrowed_types(text).into_iter().filter(|it| !is_test && !HANDLES.contains(it));
        impls.extend(borrowed.map(|name| (name, file, Size { fields: 0, methods: 1 })));
    }
    for (name, file, more) in impls {
        let nearness = |other: &Path| {
            let other = other.with_extension("");
            other.iter().zip(&file.with_extension("")).take_while(|(a, b)| a == b).count()
        };
        let named = types.iter_mut().filter(|((other, at), _)| *other == name && nearness(at) > 0);
        if let Some((_, size)) = named.max_by_key(|((_, other), _)| nearness(other)) {
            size.methods += more.methods;
        }
    }
    types
}

fn outgrown_types(sources: &Sources, own_limits: &[(&str, &str, Size)]) -> Vec<String> {
    let mut faults = Vec::new();
    let types = types(sources);
    for (&(name, file), size) in &types {
        let own = own_limits.iter().find(|it| (it.0, Path::new(it.1)) == (name, file));
        let limit = own.map_or(USUAL, |it| it.2);
        let place = format!("`{name}` in {}", file.display());
        if size.fields > limit.fields {
            faults.push(format!(
                "{place} has {} fields, and its limit is {}. Find the fields that change together, \
                 and give them a type of their own, with private fields and the methods that use them.",
                size.fields, limit.fields
            ));
        }
        if size.methods > limit.methods {
            faults.push(format!(
                "{place} has {} methods, and its limit is {}. Move the methods of one job to a type \
                 that owns the state of that job. Let it read a view and return a verdict, as the \
                 types in raft/src/checks do. Neither a further file with `impl {name}` helps, nor a free function.",
                size.methods, limit.methods
            ));
        }
    }
    let gone = own_limits.iter().filter(|it| !types.contains_key(&(it.0, Path::new(it.1))));
    faults.extend(
        gone.map(|(name, file, _)| format!("`{name}` is not in {file}. Correct OWN_LIMITS.")),
    );
    faults
}

fn lines_of_code(text: &str) -> usize {
    let is_code = |line: &&str| !line.is_empty() && !line.starts_with("//");
    text.lines().map(str::trim_start).filter(is_code).count()
}

fn outgrown_files(sources: &Sources) -> Vec<String> {
    let lengths = sources.iter().map(|(file, text)| (file.display(), lines_of_code(text)));
    let fault = |(file, lines)| {
        format!(
            "{file} has {lines} lines of code, and the limit is {MAX_FILE_LINES}. Name the jobs that it does, \
             and give each its own file. Its unit tests can move to a `tests.rs` in its folder."
        )
    };
    lengths.filter(|(_, lines)| *lines > MAX_FILE_LINES).map(fault).collect()
}

#[test]
fn no_type_outgrows_its_limit() {
    let faults = outgrown_types(&sources("src"), &OWN_LIMITS);
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[test]
fn no_file_outgrows_its_limit() {
    let faults = [outgrown_files(&sources("src")), outgrown_files(&sources("tests"))].concat();
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[test]
fn metrics_hold_no_channel_and_no_shared_state() {
    let text = &sources("src")[Path::new("raft/src/observe/counters.rs")];
    let (_, fields) = text.split_once("pub struct Metrics {").expect("the type is there");
    let fields = fields.lines().take_while(|line| *line != "}");
    // Some public fields still hold shared state.
    for line in fields
        .filter(|line| !line.starts_with("    pub ") && line.contains(": ") && !line.contains("//"))
    {
        let is_private = !line.starts_with("    pub(");
        let has_type =
            |types: [&str; 2]| types.iter().any(|it| line.ends_with(&format!(": {it},")));
        assert!(
            has_type(["Counter", "Histogram"]) || is_private && has_type(["AtomicU64", "Instant"]),
            "`{}` in `Metrics` is no metric. What tasks tell each other belongs in raft/src/observe/reports.rs.",
            line.trim()
        );
    }
}

#[test]
fn errors_as_text_do_not_spread() {
    let is_text = |line: &str| {
        line.contains("Worded<")
            || line.split_once("Result<").is_some_and(|it| it.1.contains(", String>"))
    };
    let mut sources = sources("src");
    sources.retain(|file, _| !file.starts_with("member"));
    let lines = sources.values().flat_map(|text| text.lines()).filter(|line| is_text(line)).count();
    assert!(
        lines <= MAX_ERRORS_AS_TEXT,
        "{lines} lines have an error that is only text, and the limit is {MAX_ERRORS_AS_TEXT}. Give the \
         error a type, so that no caller has to decide by a sentence."
    );
}

#[test]
fn methods_are_counted_across_files_for_the_nearest_type_of_that_name() {
    let methods =
        "    pub(in crate::a) async fn f(\n        x: u8,\n    ) {\n        fn inner() {}\n    }\n";
    let sources = Sources::from(
        [
            ("c/src/a.rs", "pub(crate) struct S<T> {\n    /// x: y\n    pub one: T,\n    two: u8,\n}\nstruct U;\n"),
            ("c/src/a/more.rs", &format!("impl<T: Into<u8>> S<T> {{\n{}}}\n", methods.repeat(61))),
            ("c/src/a/traits.rs", &format!("impl Tr for U {{\n{methods}}}\npub trait Tr {{\n{methods}}}\n")),
            ("c/src/b.rs", &format!("enum S {{\n    V {{ x: u8 }},\n}}\nimpl S {{\n{methods}}}\n")),
        ]
        .map(|(file, text)| (file.into(), text.to_owned())),
    );
    let sizes: Vec<_> =
        types(&sources).iter().map(|(it, size)| (it.0, size.fields, size.methods)).collect();
    assert_eq!(sizes, [("S", 2, 61), ("S", 0, 1), ("Tr", 0, 1), ("U", 0, 0)]);

    let faults = outgrown_types(&sources, &[("Gone", "c/src/a.rs", USUAL)]);
    assert_eq!(faults.len(), 2);
    assert!(faults[0].starts_with("`S` in c/src/a.rs has 61 methods, and its limit is 60. Move "));
    assert_eq!(faults[1], "`Gone` is not in c/src/a.rs. Correct OWN_LIMITS.");
    let faults = outgrown_types(&sources, &[("S", "c/src/a.rs", Size { fields: 1, methods: 61 })]);
    assert!(matches!(&faults[..], [it] if it.contains("has 2 fields, and its limit is 1. Find ")));
}

#[test]
fn free_function_counts_for_each_type_of_its_crate_that_it_borrows() {
    let functions = "pub(crate) async fn f(\n    a: &'a mut S,\n    b: &S,\n) -> &U {\n    let _: &U;\n}\n\
                     fn g(s: Arc<S>, u: impl Fn(U) -> U, v: Option<&a::V>) {\n}\n";
    let sources = Sources::from(
        [
            ("c/src/a.rs", "struct S;\nstruct U;\nstruct V;\n"),
            ("c/src/b.rs", functions),
            ("c/src/tests.rs", functions),
            ("other/src/b.rs", functions),
        ]
        .map(|(file, text)| (file.into(), text.to_owned())),
    );
    let sizes: Vec<_> = types(&sources).iter().map(|(it, size)| (it.0, size.methods)).collect();
    assert_eq!(sizes, [("S", 2), ("U", 0), ("V", 1)]);
}

#[test]
fn file_is_too_long_from_the_line_after_its_limit() {
    let file = |lines| {
        Sources::from([("a.rs".into(), "    /// Why.\n\n    code(); // What.\n".repeat(lines))])
    };
    assert_eq!(outgrown_files(&file(MAX_FILE_LINES)), [""; 0]);
    assert_eq!(outgrown_files(&file(MAX_FILE_LINES + 1)).len(), 1);
}
