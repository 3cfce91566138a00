//! The list of mutants, and its check against the sources.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde::Deserialize;

use super::{CATALOGUE, anchor};

/// Placeholder for the mutant's switch in the replacement text.
const SWITCH: &str = "MUTANT";

/// All mutants, in the order of the file. The copied code identifies a mutant by its position.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Catalogue {
    /// The mutants.
    #[serde(rename = "mutant")]
    pub mutants: Vec<Mutant>,
}

/// One seeded bug.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mutant {
    /// Unique name, also used on the command line.
    pub name: String,
    /// Description of the bug.
    pub bug: String,
    /// Systems that had this bug.
    pub seen: String,
    /// Test that fails with the mutant and passes without it.
    pub test: NamedTest,
    /// Simulators that can find the mutant.
    pub simulators: BTreeSet<Simulator>,
    /// Options of the program `simulate`, for a bug that few of its first seeds can show.
    #[serde(default)]
    pub options: Vec<String>,
    /// Changes of the code.
    #[serde(rename = "edit")]
    pub edits: Vec<Edit>,
}

/// One replacement in one file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edit {
    /// Relative to the root of the repository.
    pub file: PathBuf,
    /// `name`, or `Type::name` if the file has several functions of that name.
    #[serde(rename = "fn")]
    pub function: String,
    /// Code that occurs exactly once in the function.
    pub find: String,
    /// New code. `MUTANT` in it is an expression that is true while the mutant is active.
    pub replace: String,
}

/// A test of the normal suite, written `package target path::of::the::test`. The target `lib` means
/// the unit tests of the package.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct NamedTest {
    /// Package of the workspace.
    pub package: String,
    /// `lib`, or an integration test of the package.
    pub target: String,
    /// Path as the test program lists it.
    pub path: String,
}

/// A program that runs simulations from seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Simulator {
    /// Clusters of consensus cores: `raft/tests/core_simulation`.
    Core,
    /// Clusters of whole nodes: program `simulate` of `proof`.
    World,
}

impl Catalogue {
    /// Reads the list.
    ///
    /// # Errors
    /// If the file cannot be read or is invalid.
    pub fn read(path: &Path) -> Result<Self> {
        let text =
            std::fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))?;
        let catalogue: Self = toml::from_str(&text).context("in the list of mutants")?;
        let mut names = BTreeSet::new();
        for mutant in &catalogue.mutants {
            ensure!(names.insert(&mutant.name), "{}: the name is used twice", mutant.name);
            let switched = mutant.edits.iter().any(|edit| edit.replace.contains(SWITCH));
            ensure!(switched, "{}: no edit contains {SWITCH}", mutant.name);
        }
        Ok(catalogue)
    }

    /// Returns the mutants with these names, or all mutants if `names` is empty.
    ///
    /// # Errors
    /// If a name is unknown.
    pub fn select(&self, names: &[String]) -> Result<Vec<&Mutant>> {
        if names.is_empty() {
            return Ok(self.mutants.iter().collect());
        }
        let find = |name: &String| {
            let found = self.mutants.iter().find(|mutant| mutant.name == *name);
            found.ok_or_else(|| anyhow!("there is no mutant {name}"))
        };
        names.iter().map(find).collect()
    }

    /// Returns the edited files with all mutants in them.
    ///
    /// # Errors
    /// Lists every edit that does not match: mutant, file, function, and how to correct it.
    pub fn edited(&self, root: &Path) -> Result<BTreeMap<PathBuf, String>> {
        let mut errors = Vec::new();
        let mut edited = BTreeMap::new();
        for (file, edits) in self.by_file() {
            let text = std::fs::read_to_string(root.join(file)).unwrap_or_default();
            match apply(&text, &edits) {
                Ok(text) => drop(edited.insert(file.clone(), text)),
                Err(error) => errors.push(error.to_string()),
            }
        }
        ensure!(errors.is_empty(), "{CATALOGUE} does not match the code:\n{}", errors.join("\n"));
        Ok(edited)
    }

    /// Checks that every named test exists.
    ///
    /// # Errors
    /// Lists the missing tests.
    pub fn check_tests(&self, root: &Path) -> Result<()> {
        let missing: Vec<String> = self
            .mutants
            .iter()
            .filter(|mutant| !mutant.test.exists(root))
            .map(|mutant| format!("{}: there is no test {}", mutant.name, mutant.test))
            .collect();
        if missing.is_empty() { Ok(()) } else { bail!("{}", missing.join("\n")) }
    }

    fn by_file(&self) -> BTreeMap<&PathBuf, Vec<Placed<'_>>> {
        let mut files: BTreeMap<&PathBuf, Vec<Placed<'_>>> = BTreeMap::new();
        for (number, mutant) in self.mutants.iter().enumerate() {
            for edit in &mutant.edits {
                files.entry(&edit.file).or_default().push(Placed { number, mutant, edit });
            }
        }
        files
    }
}

/// An edit and its mutant.
struct Placed<'a> {
    number: usize,
    mutant: &'a Mutant,
    edit: &'a Edit,
}

/// Returns the text after all edits.
fn apply(text: &str, edits: &[Placed<'_>]) -> Result<String> {
    let (mut spans, mut errors) = (Vec::new(), Vec::new());
    for placed in edits {
        let Edit { file, function, find, .. } = placed.edit;
        match anchor::find(text, function, find) {
            Ok(span) => spans.push((span, placed)),
            Err(error) => {
                errors.push(format!("{}: {}: {error}", placed.mutant.name, file.display()));
            }
        }
    }
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    spans.sort_by_key(|(span, _)| span.start);
    let (mut edited, mut copied) = (String::with_capacity(text.len() * 2), 0);
    for (span, placed) in spans {
        let Placed { mutant, edit, .. } = placed;
        ensure!(
            span.start >= copied,
            "{}: {}: `{}` in function `{}` overlaps another edit. Make `find` shorter.",
            mutant.name,
            edit.file.display(),
            edit.find,
            edit.function
        );
        edited.push_str(&text[copied..span.start]);
        let switch = format!("crate::mutant::is({})", placed.number);
        edited.push_str(&edit.replace.replace(SWITCH, &switch));
        copied = span.end;
    }
    edited.push_str(&text[copied..]);
    Ok(edited)
}

impl NamedTest {
    /// Whether the sources contain a function of that name in the expected module.
    fn exists(&self, root: &Path) -> bool {
        let directory = if self.target == "lib" { "src" } else { "tests" };
        let name = self.path.rsplit("::").next().unwrap_or(&self.path);
        let definition = format!("fn {name}(");
        contains_below(&root.join(&self.package).join(directory), &definition)
    }
}

fn contains_below(place: &Path, text: &str) -> bool {
    let Ok(entries) = std::fs::read_dir(place) else {
        return std::fs::read_to_string(place).is_ok_and(|file| file.contains(text));
    };
    entries.flatten().any(|entry| contains_below(&entry.path(), text))
}

impl TryFrom<String> for NamedTest {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            [package, target, path] => {
                Ok(Self { package: package.into(), target: target.into(), path: path.into() })
            }
            _ => Err(format!("`{text}` does not name a test: package target path")),
        }
    }
}

impl fmt::Display for NamedTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.package, self.target, self.path)
    }
}

impl fmt::Display for Simulator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Core => "core",
            Self::World => "world",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn catalogue(edits: &[(&str, &str)]) -> Catalogue {
        let mutants = edits
            .iter()
            .map(|(find, replace)| Mutant {
                name: format!("{find}-mutant"),
                bug: String::new(),
                seen: String::new(),
                test: NamedTest::try_from("raft lib name".to_owned()).unwrap(),
                simulators: BTreeSet::new(),
                options: Vec::new(),
                edits: vec![Edit {
                    file: PathBuf::from("a.rs"),
                    function: "f".to_owned(),
                    find: (*find).to_owned(),
                    replace: (*replace).to_owned(),
                }],
            })
            .collect();
        Catalogue { mutants }
    }

    fn edited(text: &str, edits: &[(&str, &str)]) -> Result<String> {
        let catalogue = catalogue(edits);
        apply(text, &catalogue.by_file()[&PathBuf::from("a.rs")])
    }

    #[test]
    fn edits_apply_in_any_order() {
        let text = edited("fn f() { a && b }", &[("b", "(MUTANT || b)"), ("a", "a != MUTANT")]);
        assert_eq!(
            text.unwrap(),
            "fn f() { a != crate::mutant::is(1) && (crate::mutant::is(0) || b) }"
        );
    }

    #[test]
    fn error_lists_every_edit_that_does_not_match() {
        let error = edited("fn f() { a a }", &[("a", "MUTANT"), ("b", "MUTANT")]).unwrap_err();
        for expected in ["a-mutant: a.rs: function `f`", "b-mutant: a.rs: function `f`"] {
            assert!(error.to_string().contains(expected), "{error}");
        }
        let overlap = edited("fn f() { a b c }", &[("a b", "MUTANT"), ("b c", "MUTANT")]);
        let error = overlap.unwrap_err().to_string();
        assert!(error.contains("b c-mutant: a.rs: `b c` in function `f` overlaps"), "{error}");
    }

    #[test]
    fn mutants_match_the_sources() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        let catalogue = Catalogue::read(&root.join("proof/mutants.toml")).unwrap();
        catalogue.edited(root).unwrap();
        catalogue.check_tests(root).unwrap();
        assert!(catalogue.mutants.len() >= 30, "only {} mutants", catalogue.mutants.len());
    }
}
