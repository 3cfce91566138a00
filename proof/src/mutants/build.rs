//! Builds the test programs of the copied tree. One build contains all mutants.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use super::{Layout, NamedTest, Simulator};

/// What the build optimizes for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// Short build time, to run the named tests and a few seeds.
    Build,
    /// Fast programs, to try many random seeds.
    Search,
}

/// Paths of the programs after the build.
#[derive(Clone, Debug, Default)]
pub struct Programs {
    tests: BTreeMap<(String, String), PathBuf>,
    world: Option<PathBuf>,
}

/// Line that cargo prints for each artifact.
#[derive(Deserialize)]
struct Artifact {
    #[serde(default)]
    manifest_path: PathBuf,
    target: Option<Target>,
    executable: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

impl Programs {
    /// Builds the programs that contain these tests and simulators. `pace` applies to the simulator
    /// of clusters. For the others, optimization takes more time than it saves.
    ///
    /// # Errors
    /// If the build fails.
    pub fn build(
        layout: &Layout,
        tests: &BTreeSet<&NamedTest>,
        simulators: &BTreeSet<Simulator>,
        pace: Pace,
    ) -> Result<Self> {
        let mut targets: BTreeSet<&str> = tests.iter().map(|test| test.target.as_str()).collect();
        if simulators.contains(&Simulator::Core) {
            targets.insert(CORE.1);
        }
        let mut arguments = vec!["build"];
        arguments.extend(targets.into_iter().flat_map(|target| ["--test", target]));
        let mut artifacts = cargo(layout, Pace::Build, &arguments)?;
        if simulators.contains(&Simulator::World) {
            artifacts.extend(cargo(layout, pace, &["build", "--bin", WORLD])?);
        }
        let mut programs = Self::default();
        for artifact in artifacts {
            programs.add(artifact);
        }
        Ok(programs)
    }

    /// Returns the program that contains this test.
    ///
    /// # Errors
    /// If it was not built.
    pub fn test(&self, test: &NamedTest) -> Result<&PathBuf> {
        let key = (test.package.clone(), test.target.clone());
        self.tests.get(&key).with_context(|| format!("no program has the test {test}"))
    }

    /// Returns the program of the simulator.
    ///
    /// # Errors
    /// If it was not built.
    pub fn simulator(&self, simulator: Simulator) -> Result<&PathBuf> {
        let program = match simulator {
            Simulator::Core => self.tests.get(&(CORE.0.to_owned(), CORE.1.to_owned())),
            Simulator::World => self.world.as_ref(),
        };
        program.with_context(|| format!("the simulator {simulator} was not built"))
    }

    fn add(&mut self, artifact: Artifact) {
        let (Some(target), Some(executable)) = (artifact.target, artifact.executable) else {
            return;
        };
        let package = artifact.manifest_path.parent().and_then(|directory| directory.file_name());
        let Some(package) = package.and_then(|name| name.to_str()) else { return };
        let name = match target.kind.first().map(String::as_str) {
            Some("test") => target.name,
            Some("bin") if target.name == WORLD => {
                self.world = Some(executable);
                return;
            }
            _ => return,
        };
        self.tests.insert((package.to_owned(), name), executable);
    }
}

/// Simulator of consensus cores: package and target.
const CORE: (&str, &str) = ("raft", "integration");

/// Simulator of whole clusters, in package `proof`.
const WORLD: &str = "simulate";

/// Returns the names of the packages in the workspace.
fn packages(layout: &Layout) -> Result<Vec<String>> {
    let mut command = Command::new("cargo");
    command.current_dir(layout.tree()).args(["metadata", "--no-deps", "--format-version=1"]);
    let output = command.stderr(Stdio::inherit()).output()?;
    let metadata: serde_json::Value =
        serde_json::from_slice(&output.stdout).context("the output of cargo metadata")?;
    let packages = metadata["packages"].as_array().context("cargo metadata has no packages")?;
    Ok(packages.iter().filter_map(|package| package["name"].as_str()).map(str::to_owned).collect())
}

/// Runs cargo in the copied tree. Cargo tells packages of the copy from the originals only by their
/// build settings. So the copy has a number of codegen units that no other build has.
///
/// The command selects the whole workspace. Features are then the same as in normal tests, and
/// cargo reuses the builds of the dependencies.
fn cargo(layout: &Layout, pace: Pace, arguments: &[&str]) -> Result<Vec<Artifact>> {
    let mut command = Command::new("cargo");
    command
        .current_dir(layout.tree())
        .env("CARGO_BUILD_BUILD_DIR", layout.target())
        .env("CARGO_TARGET_DIR", layout.build())
        .args(arguments)
        .args(["--workspace", "--locked", "--message-format=json-render-diagnostics"])
        .stderr(Stdio::inherit());
    let level = match pace {
        Pace::Build => 0,
        Pace::Search => 1,
    };
    for package in packages(layout)? {
        for setting in ["codegen-units=17", "incremental=false", &format!("opt-level={level}")] {
            command.args(["--config", &format!("profile.dev.package.{package}.{setting}")]);
        }
    }
    let output = command.output()?;
    ensure!(output.status.success(), "cargo {} failed", arguments.join(" "));
    let output = String::from_utf8(output.stdout).context("the output of cargo is not text")?;
    let artifact = |line| serde_json::from_str(line).context("the output of cargo is not JSON");
    output.lines().map(artifact).collect()
}
