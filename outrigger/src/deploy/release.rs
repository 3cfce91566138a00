//! A release: the files of a project as the hosts get them, and the script that runs them with their libraries.
//!
//! The command of each node is `sh /opt/outrigger/current/outrigger-run.sh`. That script names the checksums of all
//! files and of the libraries, and a node counts it as a file of the program. So each release is another version,
//! and the copy of an old version runs with its own libraries, beside the new one or after a rollback.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use ignore::{DirEntry, WalkBuilder};
use protocol::keys::KEY_FILE;
use protocol::text_file;

use super::messages::{Entry, Libraries, Runtime, Tree};
use super::secrets::CLUSTER_KEY;
use super::settings::Settings;
use super::setup::{LIBRARIES, SCRIPT, WEB};
use super::sum_of;
use crate::os::git;
use crate::supervisor::web::Web;

/// Each path of the package for Python, with its text.
pub(super) const PYTHON_PACKAGE: &[(&str, &str)] =
    &include!(concat!(env!("OUT_DIR"), "/python.rs"));
pub(super) const REQUIREMENTS: &str = "requirements.txt";
/// It can have the token of a registry, so only the installation reads it.
pub(super) const NPMRC: &str = ".npmrc";
const NPM_LOCK: &str = "package-lock.json";
const RULES: &str = ".outriggerignore";
/// Of a backup or a snapshot, of an encrypted file from a bucket, and of a segment of the log.
const BEGINNINGS_OF_DATA: [&[u8]; 3] = [b"OUTRRAFT", b"OUTRSEAL", b"OUTRIGGR"];
const TABLE_OF_EXPORTS: &[u8] = b"outrigger_migrations";
const MAX_FILES: usize = 10_000;
const MAX_BYTES: u64 = 1 << 30;
const MAX_FILE_BYTES: u64 = 256 << 20;

/// A tree, and where its files are on this machine.
#[derive(Default)]
pub(super) struct Files {
    pub(super) tree: Tree,
    directory: PathBuf,
    /// The files that `deploy` has added, by their names.
    added: BTreeMap<&'static str, String>,
}

pub(super) struct Release {
    pub(super) files: Files,
    pub(super) libraries: Libraries,
    pub(super) web: Option<Web>,
}

impl Files {
    fn of(directory: &Path, paths: impl Iterator<Item = Result<PathBuf>>) -> Result<Self> {
        let (mut files, mut total_bytes) = (BTreeMap::new(), 0);
        for path in paths {
            let path = path?;
            let (shown, advice) =
                (path.display(), format!("List what the program does not need in {RULES}"));
            let unreadable = |error| anyhow!("cannot read {shown}: {error}");
            let found = fs::metadata(&path).map_err(unreadable)?;
            total_bytes += found.len();
            ensure!(found.len() <= MAX_FILE_BYTES, "{shown} has more than 256 MiB. {advice}");
            ensure!(
                files.len() < MAX_FILES && total_bytes <= MAX_BYTES,
                "{} has more than {MAX_FILES} files or 1 GiB, such as {shown}. {advice}",
                directory.display()
            );
            let name = path.strip_prefix(directory)?.to_str();
            let name =
                name.with_context(|| format!("the name of {shown} is not UTF-8. {advice}"))?;
            let content = fs::read(&path).map_err(unreadable)?;
            if !has_keys(&content) && !has_data_of_cluster(&content) {
                files.insert(
                    name.to_owned(),
                    entry(&content, found.permissions().mode() & 0o100 != 0),
                );
            }
        }
        let name = sum_of([serde_json::to_vec(&files)?]);
        Ok(Self { tree: Tree { name, files }, directory: directory.to_owned(), ..Self::default() })
    }

    /// Returns the libraries in the directory of the setting `packages`.
    pub(super) fn packages(directory: &Path) -> Result<Self> {
        let items = fs::read_dir(directory)
            .map_err(|error| anyhow!("cannot read {} (packages): {error}", directory.display()))?;
        let is_library = |it: &fs::DirEntry| {
            it.path().is_file() && !it.file_name().as_encoded_bytes().starts_with(b"outrigger")
        };
        Self::of(directory, items.flatten().filter(is_library).map(|it| Ok(it.path())))
    }

    pub(super) fn read(&self, path: &str) -> Result<Vec<u8>> {
        if let Some(text) = self.added.get(path) {
            return Ok(text.clone().into_bytes());
        }
        fs::read(self.directory.join(path)).map_err(|error| anyhow!("cannot read {path}: {error}"))
    }

    fn add(&mut self, name: &'static str, text: String) {
        self.tree.files.insert(name.to_owned(), entry(text.as_bytes(), false));
        self.added.insert(name, text);
    }

    /// The number of files that are the project's own.
    pub(super) fn count(&self) -> usize {
        self.tree.files.len() - self.added.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.tree.files.values().map(|it| it.bytes).sum()
    }

    fn text(&self, path: &str, advice: &str) -> Result<String> {
        ensure!(
            self.tree.files.contains_key(path),
            "the project has no {path}, or ignores it. {advice}"
        );
        text_file::read(&self.directory.join(path), MAX_FILE_BYTES)
            .map_err(|error| anyhow!("cannot read {path}: {error}"))
    }
}

fn entry(content: &[u8], is_executable: bool) -> Entry {
    Entry { sum: sum_of([content]), bytes: content.len() as u64, is_executable }
}

/// Finds copies of a file of secrets and of an archive's key, whatever their names.
fn has_keys(content: &[u8]) -> bool {
    let start = format!("{CLUSTER_KEY}=\"");
    content.split(|it| *it == b'\n').any(|line| line.starts_with(start.as_bytes()))
        || bucket::Keys::are_in(content)
}

/// Finds backups and exports, whatever their names. Each host would keep them, where no purge reaches them.
fn has_data_of_cluster(content: &[u8]) -> bool {
    let is_export = content.starts_with(b"SQLite format 3\0")
        && content.windows(TABLE_OF_EXPORTS.len()).any(|bytes| bytes == TABLE_OF_EXPORTS);
    is_export || BEGINNINGS_OF_DATA.iter().any(|beginning| content.starts_with(beginning))
}

impl Release {
    pub(super) fn of(settings: &Settings) -> Result<Self> {
        let mut files = Files::of(settings.directory(), walk(settings))?;
        for name in [SCRIPT, WEB] {
            ensure!(
                !files.tree.files.contains_key(name),
                "rename {name}: `deploy` needs that name"
            );
        }
        let libraries = libraries(settings, &files)?;
        let is_code = |word: &&String| {
            let kind = Path::new(word).extension().unwrap_or_default();
            !word.starts_with('-')
                && ["py", "ts", "mts", "js", "mjs", "cjs"].iter().any(|it| kind == *it)
        };
        for word in settings.program.iter().filter(is_code) {
            ensure!(
                files.tree.files.contains_key(word.trim_start_matches("./"))
                    || word.starts_with("node_modules/"),
                "the program names {word}, but the project has no such file, or ignores it. A line in {RULES}, such as !dist/, deploys what git ignores"
            );
        }
        let quoted = |word: &String| format!("'{}'", word.replace('\'', r"'\''"));
        let command: Vec<_> = settings.program.iter().map(quoted).collect();
        let web = settings.web()?;
        let web_text = web.as_ref().map(serde_json::to_string).transpose()?;
        let parts =
            [&files.tree.name, &libraries.name].into_iter().chain(&command).chain(&web_text);
        files.tree.name = sum_of(parts);

        let script = format!(
            "# release {} libraries {}\ncd -P -- \"${{0%/*}}\" && PATH={LIBRARIES}/{1}/bin:$PATH exec {}\n",
            files.tree.name,
            libraries.name,
            command.join(" ")
        );
        files.add(SCRIPT, script);
        if let Some(text) = web_text {
            files.add(WEB, text);
        }
        Ok(Self { files, libraries, web })
    }

    pub(super) fn name(&self) -> &String {
        &self.files.tree.name
    }
}

/// Returns the release and the libraries that a script names.
pub(super) fn named_by(script: &Path) -> Option<(String, String)> {
    let text = fs::read_to_string(script).ok()?;
    let names = text.lines().next()?.strip_prefix("# release ")?.split_once(" libraries ")?;
    Some((names.0.to_owned(), names.1.to_owned()))
}

/// Only the project's own rules count, so that each clone gives the same release.
fn walk(settings: &Settings) -> impl Iterator<Item = Result<PathBuf>> {
    let directory = settings.directory();
    let own = [Some(settings.secrets()), settings.packages()].map(|it| it?.canonicalize().ok());
    let has_npm = settings.program.first().is_some_and(|it| it == "node");
    let is_wanted = move |item: &DirEntry| {
        let (path, name) = (item.path(), item.file_name().to_string_lossy());
        let kind = path.extension().unwrap_or_default();
        // The list of hosts is no part of the program, nor is the authority beside it.
        let is_setting = (kind == "toml" || kind == "pem")
            && fs::read_to_string(path.with_extension("toml")).is_ok_and(|text| {
                text.lines().any(|it| it.starts_with("hosts")) && text.contains("program")
            });
        let is_left_out = name.starts_with('.') && !(has_npm && name == NPMRC && item.depth() == 1)
            || ["node_modules", "__pycache__"].contains(&&*name)
            || kind == "env"
            || is_setting
            || name == KEY_FILE
            || raft::archive::Name::parse(&name).is_some()
            || ["pyvenv.cfg", "supervisor.lock"].iter().any(|it| path.join(it).exists())
            || path.canonicalize().is_ok_and(|it| own.contains(&Some(it)));
        item.depth() == 0 || !is_left_out
    };
    let is_in_git = git::is_in_clone(directory);
    let mut walk = WalkBuilder::new(directory);
    walk.standard_filters(false).git_ignore(true).parents(is_in_git).require_git(is_in_git);
    walk.add_custom_ignore_filename(RULES).follow_links(true).filter_entry(is_wanted);
    walk.build().filter_map(|item| match item {
        Ok(item) => item.path().is_file().then(|| Ok(item.into_path())),
        // A link to nowhere, such as the lock of an editor.
        Err(error) if error.io_error().is_some_and(|it| it.kind() == ErrorKind::NotFound) => None,
        Err(error) => Some(Err(anyhow!("cannot list the files of the project: {error}"))),
    })
}

fn libraries(settings: &Settings, files: &Files) -> Result<Libraries> {
    let first = settings.program.first().map_or("", String::as_str);
    let is_python = first
        .strip_prefix("python")
        .is_some_and(|it| it.chars().all(|it| it.is_ascii_digit() || it == '.'));
    let (runtime, inputs) = if is_python {
        let advice = "It locks the libraries: pip-compile --generate-hashes requirements.in";
        check_requirements(&files.text(REQUIREMENTS, advice)?)?;
        (Runtime::Python(first.to_owned()), vec![REQUIREMENTS.to_owned()])
    } else if first == "node" {
        let has_types = settings
            .program
            .iter()
            .any(|it| Path::new(it).extension().is_some_and(|it| it == "ts" || it == "mts"));
        (Runtime::Node { has_types }, inputs_of_npm(files)?)
    } else {
        bail!(
            r#"{}: program must be a list that begins with python3 or node, such as ["python3", "app.py"]"#,
            settings.file_name()
        );
    };
    let package =
        PYTHON_PACKAGE.iter().filter(|_| is_python).flat_map(|(path, text)| [*path, *text]);
    let sums = inputs.iter().flat_map(|path| [path.as_str(), &files.tree.files[path].sum]);
    Ok(Libraries { name: sum_of(sums.chain([first]).chain(package)), runtime, inputs })
}

fn check_requirements(text: &str) -> Result<()> {
    for (number, line) in text_file::lines(text) {
        let name = line.split(|it: char| !it.is_ascii_alphanumeric() && !"-_.".contains(it)).next();
        let name = name.unwrap_or_default().to_ascii_lowercase().replace('_', "-");
        ensure!(
            !["outrigger", "outrigger-db"].contains(&&*name),
            "{REQUIREMENTS}, line {number}: remove {name}. `deploy` installs Outrigger itself, and the name outrigger on PyPI is somebody else's"
        );
        ensure!(
            !["-r", "-c", "-e", "--requirement", "--constraint", "--editable"].contains(&&*name),
            "{REQUIREMENTS}, line {number}: {name} names files that the lock does not cover. Write one lock: pip-compile --generate-hashes"
        );
    }
    Ok(())
}

/// Returns the files that `npm ci` reads, with the packages that are part of the project.
fn inputs_of_npm(files: &Files) -> Result<Vec<String>> {
    let lock = files.text(NPM_LOCK, "`npm install` writes it")?;
    let lock: serde_json::Value =
        serde_json::from_str(&lock).map_err(|error| anyhow!("{NPM_LOCK}: {error}"))?;
    let packages = lock["packages"].as_object().into_iter().flat_map(|it| it.values());
    let places = packages.filter_map(|it| {
        let place = it["resolved"].as_str()?;
        place.strip_prefix("file:").or((it["link"] == true).then_some(place))
    });
    let is_in = |path: &str, place: &str| Path::new(path).starts_with(place);
    let mut inputs = vec!["package.json", NPM_LOCK, NPMRC];
    for place in places {
        ensure!(
            files.tree.files.keys().any(|path| is_in(path, place)),
            "{NPM_LOCK} takes a package from {place}, which is no part of the project. Copy it into the project, and install it from there"
        );
        inputs.push(place);
    }
    let paths = files.tree.files.keys();
    Ok(paths.filter(|path| inputs.iter().any(|place| is_in(path, place))).cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTINGS: &str =
        "program = ['python3', \"it's $A.py\"]\nhosts = ['a']\nsecrets = 'keys'\n";

    fn release(files: &[(&str, &str)]) -> Result<Release> {
        let directory = tempfile::tempdir().unwrap();
        let usual = [("outrigger.toml", SETTINGS), ("it's $A.py", ""), (REQUIREMENTS, "")];
        for (path, text) in usual.iter().chain(files) {
            let path = directory.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        std::os::unix::fs::symlink("nowhere", directory.path().join(".#app.py")).unwrap();
        Release::of(&Settings::read(&directory.path().join("outrigger.toml")).unwrap())
    }

    #[test]
    fn secrets_settings_and_what_git_ignores_are_no_part_of_a_release() {
        let with_more = release(&[
            (".gitignore", "/dist/\n*.log"),
            ("a.log", ""),
            ("dist/b", ""),
            ("keys", "A=1"),
            ("keys.bak", "A=1\nOUTRIGGER_CLUSTER_KEY=\"00\""),
            ("staging.env", "A=1"),
            ("staging.toml", SETTINGS),
            ("outrigger.pem", ""),
            ("env/pyvenv.cfg", ""),
            ("data/supervisor.lock", ""),
        ]);
        assert_eq!(with_more.unwrap().name(), release(&[]).unwrap().name());
        let built =
            release(&[(".gitignore", "/dist/"), (RULES, "!dist/"), ("dist/b", "")]).unwrap();
        assert!(built.files.tree.files.contains_key("dist/b"));
    }

    /// Found from outside: each host got the rows of production, and the key of their archive.
    #[test]
    fn backups_exports_and_keys_are_no_part_of_a_release_under_any_name() {
        let key = bucket::Keys::new_line().unwrap();
        let with_more = release(&[
            ("a", &key),
            ("b", "OUTRRAFT…"),
            ("c", "OUTRSEAL…"),
            ("d", "SQLite format 3\0… CREATE TABLE outrigger_migrations"),
            (KEY_FILE, "00"),
            ("prices.db", "SQLite format 3\0… CREATE TABLE prices"),
        ]);
        let names: Vec<_> = with_more.unwrap().files.tree.files.into_keys().collect();
        assert_eq!(names, ["it's $A.py", SCRIPT, "prices.db", REQUIREMENTS]);
    }

    #[test]
    fn data_file_makes_another_script_and_only_the_lock_other_libraries() {
        let [first, data, lock] = [&[][..], &[("prices.csv", "1")], &[(REQUIREMENTS, "a==1")]]
            .map(|files| release(files).unwrap());
        assert!(first.files.added[SCRIPT].ends_with("exec 'python3' 'it'\\''s $A.py'\n"));
        assert_ne!(first.files.added[SCRIPT], data.files.added[SCRIPT]);
        assert_eq!(first.libraries.name, data.libraries.name);
        assert_ne!(first.libraries.name, lock.libraries.name);
    }

    #[test]
    fn each_setting_of_the_web_server_makes_another_release() {
        let names =
            ["", "web = ['a']", "web = ['b']", "web = ['b']\nweb_port = 8001"].map(|more| {
                let release = release(&[("outrigger.toml", &format!("{SETTINGS}{more}"))]).unwrap();
                assert_eq!(release.files.tree.files.contains_key(WEB), !more.is_empty());
                release.name().clone()
            });
        assert_eq!(std::collections::BTreeSet::from(names).len(), 4);
    }

    #[test]
    fn locks_that_hosts_must_not_install_are_refused() {
        for (lock, wanted) in
            [("a==1\nOutrigger==1.1", "line 2: remove"), ("-r more.txt", "one lock")]
        {
            let error = release(&[(REQUIREMENTS, lock)]).err().unwrap().to_string();
            assert!(error.contains(wanted), "{error}");
        }
    }
}
