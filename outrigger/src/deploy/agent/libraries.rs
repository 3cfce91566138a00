//! Installs the libraries of a lock. A library can run code while it is installed, so a user without rights does that.

use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use anyhow::{Result, anyhow, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;

use super::interpreter::{fits, made_with};
use super::users::User;
use super::{PATH, Unfinished, command, last_lines, locked, run, trees};
use crate::deploy::messages::{Libraries, Runtime};
use crate::deploy::release::{NPMRC, PYTHON_PACKAGE, REQUIREMENTS};
use crate::deploy::setup::LIBRARIES;
use crate::os::output::print;

const USER: &str = "outrigger-build";
/// A virtual environment cannot be renamed, so this file says that it is complete.
pub(super) const COMPLETE: &str = ".complete";
const HOME: &str = ".home";

struct Installer<'a> {
    unfinished: &'a Mutex<Unfinished>,
    directory: PathBuf,
    user: u32,
    group: u32,
}

/// After an upgrade of the host's interpreter, its libraries must be installed again.
pub(super) fn installed() -> Vec<String> {
    let items = fs::read_dir(LIBRARIES).into_iter().flatten().flatten();
    items
        .filter(|it| fs::read_to_string(it.path().join(COMPLETE)).is_ok_and(|text| fits(&text)))
        .filter_map(|it| it.file_name().into_string().ok())
        .collect()
}

/// `packages`: the tree to install from, in place of the registry.
pub(super) fn install(
    unfinished: &Mutex<Unfinished>,
    release: &str,
    libraries: &Libraries,
    packages: Option<&str>,
) -> Result<()> {
    let (release, directory) =
        (trees::path_of(release), Path::new(LIBRARIES).join(&libraries.name));
    if !installed().contains(&libraries.name) {
        print("installing the libraries\n");
        // Those for an earlier interpreter may still work.
        let earlier = directory.with_extension("earlier");
        if directory.join(COMPLETE).exists() {
            drop(fs::remove_dir_all(&earlier));
            fs::rename(&directory, &earlier)?;
        }
        drop(fs::remove_dir_all(&directory));
        fs::create_dir_all(directory.join(HOME))?;
        let (installer, packages) =
            (Installer::new(unfinished, &directory)?, packages.map(trees::path_of));
        let done = match &libraries.runtime {
            Runtime::Python(python) => installer.with_pip(python, &release, packages.as_deref()),
            Runtime::Node { .. } => {
                installer.with_npm(&libraries.inputs, &release, packages.as_deref())
            }
        };
        if let Err(error) = done {
            drop((fs::remove_dir_all(&directory), fs::rename(earlier, &directory)));
            return Err(anyhow!("the libraries cannot be installed:\n{error}"));
        }
        installer.complete(if let Runtime::Python(python) = &libraries.runtime {
            python
        } else {
            "node"
        })?;
    }
    let link = release.join("node_modules");
    if matches!(libraries.runtime, Runtime::Node { .. }) && !link.is_symlink() {
        symlink(directory.join("node_modules"), link)?;
    }
    Ok(())
}

impl<'a> Installer<'a> {
    fn new(unfinished: &'a Mutex<Unfinished>, directory: &Path) -> Result<Self> {
        let User { id, group } = User::find_or_create(USER)?;
        Ok(Self { unfinished, directory: directory.to_owned(), user: id, group })
    }

    fn give_to(&self, user: u32, group: u32) -> Result<()> {
        run(command("chown", &["-hR", &format!("{user}:{group}")]).arg(&self.directory)).map(drop)
    }

    /// Runs a command without rights, and ends all that it has started. Returns the end of its output.
    fn run(&self, place: &Path, words: &[&str]) -> Result<String> {
        let (mut output, input) = io::pipe()?;
        let mut command = command(words[0], &words[1..]);
        command
            .env_clear()
            .env("PATH", PATH)
            .env("HOME", self.directory.join(HOME))
            .current_dir(place);
        command
            .uid(self.user)
            .gid(self.group)
            .process_group(0)
            .stdout(input.try_clone()?)
            .stderr(input);
        let mut left = locked(self.unfinished);
        let mut child =
            command.spawn().map_err(|error| anyhow!("cannot run {}: {error}", words[0]))?;
        let group = *left.group.insert(Pid::from_child(&child));
        drop((left, command));
        let reader = std::thread::Builder::new().spawn(move || {
            let mut all = Vec::new();
            drop(output.read_to_end(&mut all));
            last_lines(&all)
        })?;
        let status = child.wait();
        let _ = kill_process_group(group, Signal::KILL);
        locked(self.unfinished).group = None;
        let output = reader.join().unwrap_or_default();
        ensure!(status?.success(), output);
        Ok(output)
    }

    fn with_pip(&self, python: &str, release: &Path, packages: Option<&Path>) -> Result<()> {
        let directory = self.directory.to_string_lossy();
        let own = format!("{directory}/bin/python3");
        self.give_to(self.user, self.group)?;
        self.run(&self.directory, &[python, "-m", "venv", &directory])?;
        // Before the code of any library has run, because root writes these files.
        let site = self.run(
            &self.directory,
            &[&own, "-I", "-c", "import sysconfig; print(sysconfig.get_path('purelib'))"],
        )?;
        let package = Path::new(&site).join("outrigger");
        PYTHON_PACKAGE
            .iter()
            .try_for_each(|(path, text)| trees::write(&package.join(path), text.as_bytes()))?;
        self.give_to(self.user, self.group)?;
        let links = packages.map(|it| format!("--find-links={}", it.display()));
        let mut pip = vec![
            &own,
            "-I",
            "-m",
            "pip",
            "install",
            "--quiet",
            "--disable-pip-version-check",
            "--require-hashes",
            "-r",
            REQUIREMENTS,
        ];
        pip.extend(links.iter().flat_map(|it| ["--no-index", it]));
        self.run(release, &pip)?;
        self.run(
            &self.directory,
            &[&own, "-I", "-m", "compileall", "-q", &package.to_string_lossy()],
        )
        .map(drop)
    }

    fn with_npm(&self, inputs: &[String], release: &Path, packages: Option<&Path>) -> Result<()> {
        for path in inputs {
            let file = self.directory.join(path);
            fs::create_dir_all(file.parent().unwrap_or(&file))?;
            fs::copy(release.join(path), file)?;
        }
        // That script sets up a developer's tools, such as the hooks of git, which are not installed here.
        let manifest = self.directory.join("package.json");
        let mut package: Value = serde_json::from_slice(&fs::read(&manifest)?).unwrap_or_default();
        if package
            .get_mut("scripts")
            .and_then(Value::as_object_mut)
            .and_then(|it| it.remove("prepare"))
            .is_some()
        {
            fs::write(manifest, package.to_string())?;
        }
        self.give_to(self.user, self.group)?;
        let mut npm =
            vec!["npm", "ci", "--omit=dev", "--no-audit", "--no-fund", "--no-update-notifier"];
        if let Some(packages) = packages {
            let files: Vec<_> = fs::read_dir(packages)?
                .flatten()
                .map(|it| it.path())
                .filter(|it| it.extension().is_some_and(|it| it == "tgz"))
                .collect();
            let files = files.iter().filter_map(|it| it.to_str());
            // npm then finds each by the checksum in the lock.
            let add: Vec<_> =
                ["npm", "cache", "add", "--offline"].into_iter().chain(files).collect();
            self.run(&self.directory, &add)?;
            npm.push("--offline");
        }
        self.run(&self.directory, &npm)?;
        drop(fs::remove_file(self.directory.join(NPMRC)));
        Ok(())
    }

    fn complete(&self, interpreter: &str) -> Result<()> {
        self.give_to(0, 0)?;
        run(command("chmod", &["-R", "ug-s,go-w,a+rX"]).arg(&self.directory))?;
        fs::remove_dir_all(self.directory.join(HOME))?;
        trees::sync_disk(&self.directory)?;
        trees::replace(&self.directory.join(COMPLETE), made_with(interpreter).as_bytes(), 0o644, 0)
            .map(drop)
    }
}
