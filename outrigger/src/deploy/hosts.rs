//! The hosts of a deployment, each with its connection and with what it has said about itself.

use std::net::IpAddr;
use std::thread;

use anyhow::{Result, anyhow, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde::de::DeserializeOwned;

use super::messages::{Facts, Request, Running};
use super::release::Files;
use super::settings::{Listed, Settings};
use super::ssh::{self, Connection, Unreachable};
use super::{Deploy, say, this_user};
use crate::os::error::usage;

const BATCH_BYTES: usize = 1 << 20;

pub(super) struct Host {
    pub(super) name: String,
    /// What the name stands for in the settings of `ssh`.
    pub(super) ssh_name: Option<String>,
    /// What clients write in a URL.
    pub(super) public_name: String,
    /// Where its node listens.
    pub(super) address: IpAddr,
    /// `--remove` names it.
    pub(super) leaves: bool,
    pub(super) facts: Facts,
    pub(super) connection: Connection,
}

/// Connects to one host after the other, so that `ssh` can ask questions, and of two deployments one gets all locks.
pub(super) fn connect(settings: &Settings, given: &Deploy) -> Result<Vec<Host>> {
    let is_named =
        |hosts: &[Listed], host: &Listed| hosts.iter().any(|it| it.name() == host.name());
    let (file, leaving, skipped) = (settings.file_name(), given.leaving(), given.skipped());
    for host in &leaving {
        host.check().map_err(usage)?;
        let advice = format!(
            "Take {} out of the hosts in {file} first, and list its replacement",
            host.name()
        );
        ensure!(
            !is_named(&settings.hosts, host),
            usage(format!("--remove names a host that is to stay. {advice}"))
        );
    }
    for host in &skipped {
        ensure!(
            is_named(&settings.hosts, host) || is_named(&leaving, host),
            usage(format!("--skip names {}, which {file} does not list", host.name()))
        );
    }
    let all = settings.hosts.iter().chain(&leaving).filter(|it| !is_named(&skipped, it));
    let mut all: Vec<_> = all.enumerate().collect();
    all.sort_by_key(|(_, it)| it.name());
    let mut hosts = Vec::new();
    for (position, listed) in all {
        let (name, leaves) = (listed.name(), is_named(&leaving, listed));
        // Messages name a host without its user.
        let user =
            settings.hosts[0].destination().rsplit_once('@').filter(|(it, _)| !it.contains('/'));
        let with_user = user
            .filter(|_| leaves && listed.destination() == name)
            .map(|(user, _)| Listed::Plain(format!("{user}@{name}")));
        match Host::open(with_user.as_ref().unwrap_or(listed), leaves, settings) {
            Ok(host) => hosts.push((position, host)),
            Err(error) if leaves && error.is::<Unreachable>() => {
                say(&format!("{name} cannot be reached: {error}"));
            }
            Err(error) if leaves => {
                return Err(anyhow!(
                    "{name}: {error}\nNothing was changed. Name its user, as in --remove USER@{name}. {}",
                    skip_advice(name)
                ));
            }
            Err(error) if error.is::<Unreachable>() && settings.cluster.is_some() => {
                return Err(anyhow!(
                    "{name}: {error}\nNothing was changed. To deploy code without that host: --skip {name}. If it is gone for good, \
                     list another one in its place, and add --remove {name}"
                ));
            }
            Err(error) => return Err(anyhow!("{name}: {error}\nNothing was changed.")),
        }
    }
    hosts.sort_by_key(|(position, _)| *position);
    ensure!(hosts.iter().any(|(_, it)| !it.leaves), usage("--skip leaves no host"));
    Ok(hosts.into_iter().map(|(_, host)| host).collect())
}

impl Host {
    fn open(listed: &Listed, leaves: bool, settings: &Settings) -> Result<Self> {
        let mut connection =
            Connection::open(listed.destination(), settings.packages().as_deref())?;
        let holder = format!("{}, process {}", this_user(), std::process::id());
        let other: Option<String> =
            connection.ask(&Request::Lock { holder: holder.clone() }, |_| ())?;
        ensure!(
            other.as_ref() != Some(&holder),
            "it is the same machine as another host of the list"
        );
        if let Some(other) = other {
            return Err(anyhow!(
                "another deployment runs ({other}). Wait for its end. If it has lost its connection, its lock ends within a minute"
            ));
        }
        let facts: Facts = connection.ask(&Request::Look, |_| ())?;
        let address = listed.address().or(facts.address()).or(connection.address);
        let address = address
            .ok_or_else(|| anyhow!(r#"name its address: {{ ssh = "…", address = "10.0.0.1" }}"#))?;
        // The name of the host leads to the address at which `ssh` has arrived. The node may listen at another one.
        let is_behind_name = connection.address.is_none_or(|arrived| arrived == address);
        let ssh_name = ssh::host_name(listed.destination());
        let public_name =
            ssh_name.clone().filter(|_| is_behind_name).unwrap_or_else(|| address.to_string());
        Ok(Self {
            name: listed.name().to_owned(),
            ssh_name,
            public_name,
            address,
            leaves,
            facts,
            connection,
        })
    }

    /// Shows the progress, and names the host in an error.
    pub(super) fn ask<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T> {
        let name = &self.name;
        let shown = |line: &str| {
            if !matches!(request, Request::Switch { .. }) {
                say(&format!("  {name}: {}", in_own_words(line)));
            }
        };
        let advice = if self.leaves { format!("\n{}", skip_advice(name)) } else { String::new() };
        self.connection
            .ask(request, shown)
            .map_err(|error| anyhow!("{name}: {}{advice}", in_own_words(&error.to_string())))
    }

    pub(super) fn tell(&mut self, request: &Request) -> Result<()> {
        self.ask(request)
    }

    pub(super) fn look(&mut self) -> Result<()> {
        self.facts = self.ask(&Request::Look)?;
        Ok(())
    }

    pub(super) fn has_cluster(&self) -> bool {
        self.facts.cluster.is_some()
    }

    /// A host that leaves needs it only for a switch, in which it votes.
    pub(super) fn needs_release(&self, switches: bool) -> bool {
        !self.leaves || switches && self.has_cluster() && self.facts.node.is_some()
    }

    pub(super) fn leads(&self) -> bool {
        self.facts.node.as_ref().is_some_and(|it| it.status.is_leader())
    }

    /// Sends the files that the host lacks.
    pub(super) fn send(&mut self, files: &Files) -> Result<()> {
        let missing: Vec<String> = self.ask(&Request::Begin(files.tree.clone()))?;
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for (number, path) in (1..).zip(&missing) {
            let content = files.read(path)?;
            bytes += content.len();
            batch.push((path.clone(), BASE64_STANDARD.encode(content)));
            if bytes >= BATCH_BYTES || number == missing.len() {
                self.tell(&Request::Add(std::mem::take(&mut batch)))?;
                bytes = 0;
            }
        }
        self.tell(&Request::Seal)
    }
}

fn skip_advice(name: &str) -> String {
    format!("To remove it without its help, turn it off, and add --skip {name}")
}

/// The dry run and the switch are those of `upgrade`, and advise its flags.
fn in_own_words(text: &str) -> String {
    let words = [
        ("`upgrade", "`deploy"),
        ("upgrade again", "deploy again"),
        ("`outrigger upgrade`", "`outrigger deploy`"),
    ];
    words.iter().fold(text.to_owned(), |text, (theirs, ours)| text.replace(theirs, ours))
}

/// Returns the node that knows most about the cluster.
pub(super) fn newest(hosts: &[Host]) -> Option<&Running> {
    let nodes = hosts.iter().filter_map(|it| it.facts.node.as_ref());
    nodes
        .filter(|it| it.status.cluster.is_some())
        .max_by_key(|it| (it.status.term, it.status.is_leader(), it.status.commit_index))
}

/// Does the same on these hosts at once. The error has those of all hosts, but the same one only once.
pub(super) fn each<'a, T: Send>(
    hosts: impl IntoIterator<Item = &'a mut Host>,
    work: impl Fn(&mut Host) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let (mut results, mut errors) = (Vec::new(), Vec::<String>::new());
    thread::scope(|scope| {
        let threads: Vec<_> = hosts.into_iter().map(|host| scope.spawn(|| work(host))).collect();
        for thread in threads {
            match thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                Ok(result) => results.push(result),
                Err(error) => {
                    let text = error.to_string();
                    let earlier = text
                        .split_once(": ")
                        .filter(|(_, own)| errors.iter().any(|it| it.ends_with(own)));
                    errors.push(
                        earlier.map_or(text.clone(), |(host, _)| format!("{host}: the same")),
                    );
                }
            }
        }
    });
    ensure!(errors.is_empty(), errors.join("\n"));
    Ok(results)
}
