//! The file of secrets: the keys that `deploy` has made, the bucket's credentials, and the program's variables.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use protocol::keys::ClusterKeys;
use protocol::spelling::nearest;
use protocol::text_file;

use super::certificates::Authority;
use super::env_file::{self, Value};
use super::settings::{self, Settings};
use crate::os::error::usage;
use crate::os::git;
use crate::os::variables::SECRETS_VARIABLE as VARIABLE;

/// No variable with this start reaches the program.
const OWN: &str = "OUTRIGGER_";
pub(super) const CLUSTER_KEY: &str = "OUTRIGGER_CLUSTER_KEY";
const OLD_CLUSTER_KEY: &str = "OUTRIGGER_OLD_CLUSTER_KEY";
const ARCHIVE_KEY: &str = "OUTRIGGER_ARCHIVE_KEY";
const AUTHORITY_KEY: &str = "OUTRIGGER_AUTHORITY_KEY";
/// From the making of the keys until they have begun a cluster: the hosts for which they were made.
const FIRST_HOSTS: &str = "OUTRIGGER_FIRST_HOSTS";
/// Each with its name in the file of a node. The first two are required.
const BUCKET: [(&str, &str); 6] = [
    ("OUTRIGGER_BUCKET_KEY_ID", "aws_access_key_id"),
    ("OUTRIGGER_BUCKET_SECRET", "aws_secret_access_key"),
    ("OUTRIGGER_BUCKET_REGION", "region"),
    ("OUTRIGGER_BUCKET_ENDPOINT", "endpoint_url"),
    ("OUTRIGGER_BUCKET_ADDRESSING_STYLE", "addressing_style"),
    ("OUTRIGGER_BUCKET_CA_BUNDLE", "ca_bundle"),
];
const MAX_BYTES: u64 = 1 << 20;
const HEADING: &str = "\
# The keys of the cluster, made by `outrigger deploy`. Keep a copy of this file in a password manager:
# without it, nobody can deploy, or restore the archive. Variables that do not begin with OUTRIGGER_ go to the program.";

/// The file, as it is in memory.
pub(super) struct Secrets {
    /// `None` if the text has come from [`VARIABLE`].
    file: Option<PathBuf>,
    pub(super) source: String,
    text: String,
    is_changed: bool,
    /// `None` for `NAME=`.
    values: BTreeMap<String, Option<String>>,
}

/// What the first deployment has made.
pub(super) struct Keys {
    pub(super) cluster: ClusterKeys,
    /// Hosts can still have it after `--new-key`.
    pub(super) old_cluster: Option<ClusterKeys>,
    pub(super) archive: String,
    pub(super) authority: Authority,
}

impl Secrets {
    pub(super) fn read(settings: &Settings) -> Result<Self> {
        let given = std::env::var(VARIABLE).ok().filter(|it| !it.trim().is_empty());
        let file = given.is_none().then(|| settings.secrets());
        let shown = |it: &PathBuf| {
            it.strip_prefix(settings.directory()).unwrap_or(it).display().to_string()
        };
        let source = file.as_ref().map_or_else(|| format!("the variable {VARIABLE}"), shown);
        let text = match file.as_ref().map(|it| text_file::read(it, MAX_BYTES)) {
            None => given.unwrap_or_default().trim_start_matches('\u{feff}').to_owned(),
            Some(Err(error)) if error.kind() == ErrorKind::NotFound => String::new(),
            Some(read) => read.map_err(|error| usage(format!("cannot read {source}: {error}")))?,
        };
        let text = text.replace("\r\n", "\n");
        let values = values(&text).map_err(|error| usage(format!("{source}: {error}")))?;
        Ok(Self { file, source, text, is_changed: false, values })
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name)?.as_deref()
    }

    /// Returns the variables of the program.
    pub(super) fn variables(&self) -> impl Iterator<Item = (&str, &str)> {
        let own = self.values.iter().filter(|(name, _)| !name.starts_with(OWN));
        own.filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)))
    }

    /// Whether the file has a line for this variable, also one that removes it.
    pub(super) fn mentions(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Returns the file that a node needs for its bucket.
    pub(super) fn credentials(&self) -> Result<String> {
        let [(id, _), (secret, _), (region, _), (endpoint, _), ..] = BUCKET;
        ensure!(
            self.get(id).and(self.get(secret)).is_some(),
            usage(format!(
                "the archive needs the bucket's credentials. Write {id}=… and {secret}=… into {}, and if needed {region} and {endpoint}",
                self.source
            ))
        );
        let line = |(name, key): &(&str, &str)| Some(format!("{key} = {}\n", self.get(name)?));
        // The node has the variables of the program, whose `AWS_*` are for a bucket of its own.
        Ok(BUCKET.iter().filter_map(line).chain(["variables = ignored\n".to_owned()]).collect())
    }

    /// Returns `None` before the first deployment.
    pub(super) fn keys(&mut self) -> Result<Option<Keys>> {
        if [CLUSTER_KEY, ARCHIVE_KEY, AUTHORITY_KEY].iter().all(|it| self.get(it).is_none()) {
            return Ok(None);
        } else if self.values.get(AUTHORITY_KEY) == Some(&None) {
            self.set(AUTHORITY_KEY, &Authority::new_key()?)?;
        }
        let wrong = |name| {
            usage(format!(
                "{name} in {} is missing or damaged. Take it from your copy of that file",
                self.source
            ))
        };
        let cluster_keys = |name| self.get(name).and_then(|it| it.parse().ok());
        let archive = self.get(ARCHIVE_KEY).ok_or_else(|| wrong(ARCHIVE_KEY))?;
        Ok(Some(Keys {
            cluster: cluster_keys(CLUSTER_KEY).ok_or_else(|| wrong(CLUSTER_KEY))?,
            old_cluster: cluster_keys(OLD_CLUSTER_KEY),
            archive: format!("{}\n", archive.trim()),
            authority: self
                .get(AUTHORITY_KEY)
                .and_then(Authority::of)
                .ok_or_else(|| wrong(AUTHORITY_KEY))?,
        }))
    }

    pub(super) fn lacks_keys(&self) -> anyhow::Error {
        usage(format!(
            "this cluster has keys already, but they are not in {}. Put your copy of that file there, or its text into the variable {VARIABLE}",
            self.source
        ))
    }

    /// Makes the keys of a new cluster, in memory.
    pub(super) fn make_keys(&mut self, hosts: &[&str]) -> Result<Keys> {
        let gap = if self.text.is_empty() { "" } else { "\n" };
        self.text = format!("{}{gap}{HEADING}\n", self.text);
        self.set(CLUSTER_KEY, ClusterKeys::random().to_text().trim_end())?;
        self.set(ARCHIVE_KEY, &bucket::Keys::new_line()?)?;
        self.set(AUTHORITY_KEY, &Authority::new_key()?)?;
        self.set(FIRST_HOSTS, &hosts.join(" "))?;
        self.keys()?.ok_or_else(|| anyhow!("the new keys are missing"))
    }

    /// Whether the keys were made for this host, and have begun no cluster yet.
    pub(super) fn is_new_for(&self, host: &str) -> bool {
        self.get(FIRST_HOSTS).is_some_and(|hosts| hosts.split(' ').any(|first| first == host))
    }

    /// From now on, the keys begin no other cluster.
    pub(super) fn note_used(&mut self) -> Result<()> {
        let place = env_file::parse(&self.text)?.remove(FIRST_HOSTS).map(|(_, place)| place);
        let Some((file, place)) = self.file.as_ref().zip(place) else { return Ok(()) };

        let rest = self.text[place.end..].strip_prefix('\n').unwrap_or(&self.text[place.end..]);
        self.text = format!("{}{rest}", &self.text[..place.start]);
        self.values.remove(FIRST_HOSTS);
        settings::save(file, &self.text, Permissions::from_mode(0o600))
    }

    /// Replaces the cluster key, in memory. The tokens of clients go on for `grace`.
    pub(super) fn replace_key(&mut self, keys: &mut Keys, grace: Duration) -> Result<()> {
        let new = ClusterKeys::random();
        let new = if grace.is_zero() { new } else { new.retiring(&keys.cluster, grace) };
        self.set(OLD_CLUSTER_KEY, keys.cluster.to_text().trim_end())?;
        self.set(CLUSTER_KEY, new.to_text().trim_end())?;
        keys.old_cluster = Some(std::mem::replace(&mut keys.cluster, new));
        Ok(())
    }

    fn set(&mut self, name: &str, value: &str) -> Result<()> {
        ensure!(
            self.file.is_some(),
            usage(format!(
                "new keys cannot be stored in {}. Run this deployment without that variable, and then put the text of the file of secrets into it",
                self.source
            ))
        );
        let line = env_file::line(name, value);
        match env_file::parse(&self.text)?.remove(name) {
            Some((_, place)) => self.text.replace_range(place, &line),
            None => self.text = format!("{}\n{line}\n", self.text.trim_end()),
        }
        self.values.insert(name.to_owned(), Some(value.to_owned()));
        self.is_changed = true;
        Ok(())
    }

    pub(super) fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// `.gitignore` has no effect on a file that git already tracks.
    pub(super) fn check_untracked(&self) -> Result<()> {
        let Some(file) = self.file.as_ref().filter(|_| self.is_changed) else { return Ok(()) };
        if let Some(refusal) = file.parent().and_then(git::refusal) {
            bail!(
                "{refusal}, so it is not known whether your next commit would publish the keys in {}",
                self.source
            );
        }
        ensure!(
            !git::is_tracked(file),
            "git tracks {0}, so your next commit would publish the keys. Run `git rm --cached {0}`, or name another file in `secrets`",
            self.source
        );
        Ok(())
    }

    /// Makes git ignore the file, and then writes new keys.
    pub(super) fn save(&self) -> Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        // A project without git may get it later. A file that is tracked on purpose, such as an encrypted one, stays so.
        let is_open = git::is_ignored(file).map_or(self.is_changed, |is_ignored| !is_ignored);
        if is_open && !git::is_tracked(file) {
            git::ignore(file)?;
        }
        if self.is_changed {
            settings::save(file, &self.text, Permissions::from_mode(0o600))
        } else {
            Ok(())
        }
    }
}

fn values(text: &str) -> Result<BTreeMap<String, Option<String>>> {
    let own = [CLUSTER_KEY, OLD_CLUSTER_KEY, ARCHIVE_KEY, AUTHORITY_KEY, FIRST_HOSTS];
    let own: Vec<_> = own.into_iter().chain(BUCKET.map(|(name, _)| name)).collect();
    let mut values = BTreeMap::new();
    for (name, (value, _)) in env_file::parse(text)? {
        if name.starts_with(OWN) && !own.contains(&name.as_str()) {
            match nearest(&name, own.iter().copied()) {
                Some(meant) => bail!("{name} is unknown. Did you mean {meant}?"),
                None => bail!(
                    "{name} is unknown. Settings of the nodes belong below [node] in {}",
                    settings::FILE
                ),
            }
        }
        let value = match value {
            Value::Text(text) => Some(text),
            Value::Unset => None,
            Value::Inherited => match std::env::var(&name).ok().filter(|it| !it.is_empty()) {
                Some(text) => env_file::check(&name, &text).map(|()| Some(text))?,
                None => bail!(
                    "{name} has no value, neither there nor in the environment of this command"
                ),
            },
        };
        values.insert(name, value);
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn keys_are_added_to_the_users_lines_and_hidden_from_git() {
        let directory = tempfile::tempdir().unwrap();
        let text = "program = ['node']\nhosts = ['a']\nsecrets = 'my [own].env'";
        let settings = Settings::parse(text, &directory.path().join("outrigger.toml")).unwrap();
        fs::write(settings.secrets(), "\u{feff}BANK='a $b'\r\nGONE=").unwrap();
        // Git, unlike some libraries, takes braces for letters.
        fs::write(directory.path().join(".gitignore"), "*.{env,log}").unwrap();
        let mut init = std::process::Command::new("git");
        assert!(init.arg("init").current_dir(directory.path()).output().unwrap().status.success());
        assert_eq!(git::is_ignored(&settings.secrets()), Some(false));

        let mut secrets = Secrets::read(&settings).unwrap();
        assert!(secrets.keys().unwrap().is_none());
        let mut made = secrets.make_keys(&["a"]).unwrap();
        secrets.replace_key(&mut made, Duration::from_mins(1)).unwrap();
        secrets.save().unwrap();
        let mut again = Secrets::read(&settings).unwrap();
        let read = again.keys().unwrap().unwrap();
        assert!(read.cluster == made.cluster && read.old_cluster == made.old_cluster);
        assert_eq!(again.variables().collect::<Vec<_>>(), [("BANK", "a $b")]);
        assert!(again.mentions("GONE") && !again.is_changed());
        assert_eq!(git::is_ignored(&settings.secrets()), Some(true));

        assert!(again.is_new_for("a") && !again.is_new_for("staging"));
        again.note_used().unwrap();
        let mut used = Secrets::read(&settings).unwrap();
        assert!(!used.is_new_for("a") && used.keys().unwrap().is_some());
        assert_eq!(fs::metadata(settings.secrets()).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn misspelt_or_missing_variable_is_refused() {
        let error = |text| values(text).unwrap_err().to_string();
        assert!(error("OUTRIGGER_BUCKET_SECRETS=1").contains("mean OUTRIGGER_BUCKET_SECRET?"));
        assert!(error("NOBODY_SETS_THIS").contains("has no value"));
    }
}
