//! `outrigger.toml`: the program, its web server, the hosts, the file of secrets and the archive.

use std::fs;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use protocol::text_file;
use serde::Deserialize;

use crate::os::error::usage;
use crate::os::files;
use crate::supervisor::web::Web;

pub(super) const FILE: &str = "outrigger.toml";
const MAX_BYTES: u64 = 1 << 20;
const DEFAULT_WATCH: Duration = Duration::from_secs(10);
/// Settings of a node that `deploy` chooses itself, or on which it relies.
const OWN_KEYS: &str = "advertise archive archive_credentials archive_key_file bind bootstrap client_auth data_dir executable \
    http_certificate http_certificate_key http_port gossip_port join key_file key_source load name port_base program raft_port replaces until";

/// The content of the file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    #[serde(skip)]
    pub(super) file: PathBuf,
    pub(super) program: Vec<String>,
    web: Option<Vec<String>>,
    web_port: Option<u16>,
    web_health: Option<String>,
    #[serde(default)]
    web_proxies: Vec<String>,
    pub(super) hosts: Vec<Listed>,
    #[serde(default = "default_secrets")]
    secrets: PathBuf,
    archive: Option<String>,
    /// Libraries for hosts without a registry, and Outrigger for other processors.
    packages: Option<PathBuf>,
    /// Further names in the certificates.
    #[serde(default)]
    pub(super) names: Vec<String>,
    watch: Option<String>,
    /// `init` of release 0.1.22 has written it. The dry run objects to each difference, whatever it says.
    #[serde(default, rename = "strict")]
    _strict: bool,
    pub(super) cluster: Option<String>,
    /// Further settings of each node.
    #[serde(default)]
    pub(super) node: toml::Table,
}

/// A host of the list.
#[derive(Clone, Debug, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = r#"write "USER@HOST", or { ssh = "USER@HOST", address = "10.0.0.1" }"#
)]
pub(super) enum Listed {
    Plain(String),
    WithAddress { ssh: String, address: IpAddr },
}

fn default_secrets() -> PathBuf {
    "production.env".into()
}

impl Listed {
    /// What `ssh` gets.
    pub(super) fn destination(&self) -> &str {
        let (Self::Plain(ssh) | Self::WithAddress { ssh, .. }) = self;
        ssh.trim()
    }

    pub(super) fn address(&self) -> Option<IpAddr> {
        if let Self::WithAddress { address, .. } = self { Some(*address) } else { None }
    }

    /// The destination without its user. It is also the name of the node.
    pub(super) fn name(&self) -> &str {
        let destination = self.destination();
        destination.rsplit('@').next().unwrap_or(destination).trim_start_matches("ssh://")
    }

    pub(super) fn check(&self) -> Result<()> {
        let text = self.destination();
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "@.-_:/[]".contains(it);
        ensure!(
            !self.name().is_empty() && !text.starts_with('-') && text.chars().all(is_plain),
            "{text:?} is no host. Write HOST, USER@HOST or ssh://USER@HOST:PORT"
        );
        let has_port = self.name().matches(':').count() == 1;
        ensure!(!has_port || text.starts_with("ssh://"), "for a port, write ssh://{text}");
        Ok(())
    }
}

impl Settings {
    pub(super) fn read(file: &Path) -> Result<Self> {
        let shown = file.display();
        let text = text_file::read(file, MAX_BYTES).map_err(|error| {
            usage(if error.kind() == ErrorKind::NotFound {
                format!("there is no {shown}. Run this in the directory of a project; `outrigger init` writes such a file")
            } else {
                format!("cannot read {shown}: {error}")
            })
        })?;
        Self::parse(&text, file).map_err(|error| usage(format!("{shown}: {error}").trim_end()))
    }

    pub(super) fn parse(text: &str, file: &Path) -> Result<Self> {
        let it = Self { file: std::path::absolute(file)?, ..toml::from_str(text)? };
        let example = r#"hosts = ["admin@10.0.0.1"]"#;
        ensure!(!it.hosts.is_empty(), "it names no host. List one or three, such as {example}");
        ensure!(
            it.hosts.len() != 2,
            "two hosts survive no more failures than one, because a write needs a majority. List one or three"
        );
        for (at, host) in it.hosts.iter().enumerate() {
            host.check()?;
            let is_twice = it.hosts[..at].iter().any(|other| other.name() == host.name());
            ensure!(!is_twice, "it lists {} twice", host.name());
        }
        ensure!(
            it.secrets.file_name().is_some(),
            r#"secrets must name a file, such as "production.env""#
        );
        if let Some(archive) = it.archive() {
            bucket::Address::parse(Path::new(archive))?;
        }
        if let Some(key) = OWN_KEYS.split_whitespace().find(|key| it.node.contains_key(*key)) {
            bail!(
                "[node] has {key}, which `deploy` sets itself. Remove it, or move it above [node]"
            );
        }
        let is_id = |id: &String| id.len() == 32 && id.bytes().all(|it| it.is_ascii_hexdigit());
        ensure!(it.cluster.iter().all(is_id), "cluster must have 32 hexadecimal digits");
        it.watch()?;
        it.web()?;
        Ok(it)
    }

    /// The directory of the project.
    pub(super) fn directory(&self) -> &Path {
        self.file.parent().unwrap_or(&self.file)
    }

    pub(super) fn file_name(&self) -> String {
        self.file.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    pub(super) fn archive(&self) -> Option<&str> {
        self.archive.as_deref().filter(|it| !it.is_empty())
    }

    /// A missing line could be that of an old branch.
    pub(super) fn ends_archive(&self) -> bool {
        self.archive.as_deref() == Some("")
    }

    pub(super) fn secrets(&self) -> PathBuf {
        self.directory().join(&self.secrets)
    }

    pub(super) fn packages(&self) -> Option<PathBuf> {
        self.packages.as_ref().map(|it| self.directory().join(it))
    }

    /// The certificate that clients need.
    pub(super) fn authority(&self) -> PathBuf {
        self.file.with_extension("pem")
    }

    pub(super) fn watch(&self) -> Result<Duration> {
        let time = self.watch.as_deref().map(humantime::parse_duration).transpose();
        Ok(time.ok().context(r#"watch must be a time, such as "30s""#)?.unwrap_or(DEFAULT_WATCH))
    }

    pub(super) fn web(&self) -> Result<Option<Web>> {
        let web = Web::of(self.web.as_deref(), self.web_port, self.web_health.as_deref())?;
        web.map(|web| web.behind(&self.web_proxies)).transpose()
    }

    /// Writes the id into the file, and keeps all else.
    pub(super) fn record(&self, id: &str) -> Result<()> {
        let text = text_file::read(&self.file, MAX_BYTES)?;
        let text = match &self.cluster {
            Some(old) => text.replace(old, id),
            // Only the first line is surely outside of a table.
            None => format!(
                "cluster = \"{id}\"  # Written by `outrigger deploy`, so that it never begins a second cluster.\n\n{text}"
            ),
        };
        save(&self.file, &text, fs::metadata(&self.file)?.permissions())
    }
}

/// Replaces a file of the project durably.
pub(super) fn save(file: &Path, text: &str, permissions: fs::Permissions) -> Result<()> {
    files::real_path(file)
        .and_then(|real| files::replace(&real, text.as_bytes(), permissions, None))
        .map_err(|error| anyhow::anyhow!("cannot write {}: {error}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: &str = "program = ['python3', 'app.py']\n";

    #[test]
    fn mistakes_are_named() {
        for (rest, wanted) in [
            ("hosts = []", "names no host"),
            ("hosts = ['a', 'b']", "one or three"),
            ("hosts = ['a', 'b', 'root@a']", "lists a twice"),
            ("hosts = ['-oProxyCommand=x']", "is no host"),
            ("hosts = ['a b']", "is no host"),
            ("hosts = ['a:2222']", "ssh://a:2222"),
            ("hosts = [{ ssh = 'a', adress = '10.0.0.1' }]", "address = "),
            ("host = ['a']", "unknown field `host`"),
            ("hosts = ['a']\narchive = '/backups'", "s3://"),
            ("hosts = ['a']\nsecrets = ''", "must name a file"),
            ("hosts = ['a']\nwatch = 'long'", "must be a time"),
            ("hosts = ['a']\nweb = []", "one text for each word"),
            ("hosts = ['a']\nweb = ['node web.ts']", "one text for each word"),
            ("hosts = ['a']\nweb = ['w']\nweb_port = 443", "Let a proxy listen"),
            ("hosts = ['a']\nweb = ['w']\nweb_port = 6003", "none of the node's ports"),
            ("hosts = ['a']\nweb = ['w']\nweb_health = '/a b'", "the path of a URL"),
            ("hosts = ['a']\nweb = ['w']\nweb_proxies = ['proxy']", "only addresses and networks"),
            ("hosts = ['a']\nweb = ['w']\nweb_proxies = ['10.0.0.9/24']", "only addresses"),
            ("hosts = ['a']\nweb = ['w']\nweb_proxies = ['0.0.0.0/0']", "of your proxies"),
            ("hosts = ['a']\n[node]\nbind = '::'", "[node] has bind"),
        ] {
            let error = Settings::parse(&format!("{START}{rest}"), Path::new(FILE)).unwrap_err();
            assert!(error.to_string().contains(wanted), "{rest}: {error}");
        }
    }

    #[test]
    fn id_is_recorded_in_a_file_from_windows_with_a_table() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join(FILE);
        let text = format!("\u{feff}{START}hosts = ['ssh://ann@a:22']\n[node]\nlog = 'debug'\n");
        fs::write(&file, text.replace('\n', "\r\n")).unwrap();
        for id in ["a".repeat(32), "b".repeat(32)] {
            Settings::read(&file).unwrap().record(&id).unwrap();
            let read = Settings::read(&file).unwrap();
            assert_eq!((read.cluster, read.node.len()), (Some(id), 1));
            assert_eq!(read.hosts[0].name(), "a:22");
        }
    }
}
