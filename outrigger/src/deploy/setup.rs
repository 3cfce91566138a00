//! The files of a host: the setup of `docs/operate/by-hand.md`.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use anyhow::Result;
use toml::Table;

use super::env_file::{self, Value};
use super::messages::Facts;
use super::secrets::Keys;
use super::{Project, sum_of};

pub(super) const HTTP_PORT: u16 = 6003;
pub(super) const EXECUTABLE: &str = "/usr/bin/outrigger";
pub(super) const DATA: &str = "/var/lib/outrigger";
pub(super) const AGENTS: &str = "/opt/outrigger/bin";
pub(super) const RELEASES: &str = "/opt/outrigger/releases";
pub(super) const LIBRARIES: &str = "/opt/outrigger/libraries";
/// A link to the release that the node offers.
pub(super) const CURRENT: &str = "/opt/outrigger/current";
/// In each release. It is the command of the nodes.
pub(super) const SCRIPT: &str = "outrigger-run.sh";
/// In each release that has a web server: its settings.
pub(super) const WEB: &str = "outrigger-web.json";
/// It may read the files in this directory.
pub(super) const GROUP: (&str, &str) = ("outrigger-secrets", "/etc/outrigger");

pub(super) const NODE: &str = "/etc/outrigger/node.toml";
pub(super) const CLUSTER_KEY: &str = "/etc/outrigger/cluster.key";
pub(super) const ARCHIVE_KEY: &str = "/etc/outrigger/archive.key";
pub(super) const VARIABLES: &str = "/etc/outrigger/program.env";
/// It exists from before a change until the functions have been watched.
pub(super) const UNWATCHED: &str = "/opt/outrigger/unwatched.json";
/// The id of the cluster whose archive this host has loaded, and on a second line the moment.
pub(super) const RESTORED_FROM: &str = "/etc/outrigger/restored-from";
/// See [`earlier`](super::earlier).
pub(super) const EARLIER_SECRETS: &str = "/etc/outrigger/earlier-secrets";
pub(super) const CERTIFICATE: &str = "/etc/outrigger/node.pem";
pub(super) const CREDENTIALS: &str = "/etc/outrigger/credentials";
const UNIT: &str = "/etc/systemd/system/outrigger.service";
const DROP_IN: &str = "/etc/systemd/system/outrigger.service.d/secrets.conf";
const FLAGS: &str = "/etc/default/outrigger";
pub(super) const WEB_UNIT: &str = "/etc/systemd/system/outrigger-web.service";
/// What the clients in the web server need. Neither is a secret.
pub(super) const WEB_ENDPOINTS: &str = "/opt/outrigger/web/endpoints";
pub(super) const WEB_AUTHORITY: &str = "/opt/outrigger/web/authority.pem";
pub(super) const ALL: [&str; 15] = [
    WEB_UNIT,
    WEB_ENDPOINTS,
    WEB_AUTHORITY,
    EARLIER_SECRETS,
    UNWATCHED,
    NODE,
    RESTORED_FROM,
    CLUSTER_KEY,
    ARCHIVE_KEY,
    CREDENTIALS,
    CERTIFICATE,
    VARIABLES,
    UNIT,
    DROP_IN,
    FLAGS,
];

/// The checksum of all that a node reads only at its start. A running service shows in it whether it needs a restart.
pub(super) const STAMP_VARIABLE: &str = "DEPLOYED_WITH_OUTRIGGER";
const HEADING: &str = "# Written by `outrigger deploy`, which overwrites each change.\n";

/// Where a node is, and how it finds or makes its cluster.
pub(super) struct Place<'a> {
    pub(super) name: &'a str,
    pub(super) address: IpAddr,
    /// For its certificate.
    pub(super) names: Vec<String>,
    pub(super) others: Vec<IpAddr>,
    pub(super) founding: Option<&'a Founding>,
    /// The checksum of the executable.
    pub(super) outrigger: &'a str,
    /// The prefix that a restore reads, unless that is the setting `archive`.
    pub(super) from: Option<&'a str>,
    /// The clusters that a restore ends.
    pub(super) replaces: &'a [String],
    pub(super) earlier_secrets: &'a str,
}

/// How the first node begins.
#[derive(Clone, Default)]
pub(super) struct Founding {
    /// The cluster whose archive it loads.
    pub(super) restores: Option<String>,
    /// As it was typed.
    pub(super) until: Option<String>,
    /// The same as an entry or a date, because "10m" is another moment by the time that the node starts.
    pub(super) moment: Option<String>,
}

pub(super) struct Setup {
    /// The file with the stamp is the last, so that a stamp never promises more than is there.
    pub(super) files: Vec<(String, String)>,
    pub(super) stamp: String,
}

impl Setup {
    pub(super) fn of(
        project: &Project,
        keys: &Keys,
        place: &Place<'_>,
        facts: &Facts,
    ) -> Result<Self> {
        let Project { settings, secrets, .. } = project;
        let mut node = settings.node.clone();
        let mut set = |key: &str, value: &str| node.insert(key.to_owned(), value.into());
        set("name", place.name);
        set("bind", &place.address.to_string());
        set("client_auth", "all");
        set("key_source", CLUSTER_KEY);
        // One file, so that both change at once.
        set("http_certificate", CERTIFICATE);
        set("http_certificate_key", CERTIFICATE);
        if let Some(archive) = settings.archive() {
            set("archive", archive);
            set("archive_key_file", ARCHIVE_KEY);
            set("archive_credentials", CREDENTIALS);
        }
        node.insert(
            "program".to_owned(),
            vec!["sh".to_owned(), format!("{CURRENT}/{SCRIPT}")].into(),
        );
        let variables = secrets.variables().map(|(name, value)| env_file::line(name, value) + "\n");
        let read_at_start = [
            (ARCHIVE_KEY, keys.archive.clone()),
            (VARIABLES, variables.collect()),
            (UNIT, include_str!("../../../packaging/outrigger.service").to_owned()),
            (
                DROP_IN,
                format!(
                    "[Service]\nSupplementaryGroups={}\nEnvironmentFile={VARIABLES}\n",
                    GROUP.0
                ),
            ),
        ];
        let texts = read_at_start.iter().map(|(_, text)| text.as_str());
        let stamp = sum_of(texts.chain([place.outrigger, &node.to_string()]));

        add_start(&mut node, place, settings.archive());
        let now_s = protocol::wall_clock_ms() / 1000;
        let certificate = keys.authority.for_host(facts.file(CERTIFICATE), &place.names, now_s)?;
        // The first file marks the host as one of `deploy`.
        let mut files = vec![(NODE, format!("{HEADING}{node}"))];
        if let Some(Founding { restores: Some(id), until, .. }) = place.founding {
            files.push((RESTORED_FROM, format!("{id}\n{}", until.as_deref().unwrap_or_default())));
        }
        files.push((EARLIER_SECRETS, place.earlier_secrets.to_owned()));
        files.extend([(CLUSTER_KEY, keys.cluster.to_text()), (CERTIFICATE, certificate)]);
        if settings.archive().is_some() {
            files.push((CREDENTIALS, secrets.credentials()?));
        }
        files.extend(read_at_start);
        if project.release.web.is_some() || facts.files.contains_key(WEB_UNIT) {
            let authority = keys.authority.for_clients(facts.file(WEB_AUTHORITY), now_s)?;
            files.push((WEB_AUTHORITY, authority));
            files.push((WEB_ENDPOINTS, endpoints(place)));
            files.push((WEB_UNIT, include_str!("web.service").to_owned()));
        }
        let flags = format!("OUTRIGGER_NODE_FLAGS=\"--config {NODE}\"\n{STAMP_VARIABLE}={stamp}\n");
        files.push((FLAGS, format!("{HEADING}{flags}")));
        Ok(Self {
            files: files.into_iter().map(|(path, text)| (path.to_owned(), text)).collect(),
            stamp,
        })
    }

    pub(super) fn file(&self, path: &str) -> &str {
        self.files.iter().find(|(own, _)| own == path).map_or("", |(_, text)| text)
    }
}

/// Returns the nodes for the web server of this host. Its own node comes first.
fn endpoints(place: &Place<'_>) -> String {
    let addresses = std::iter::once(&place.address).chain(&place.others);
    let url = |address: &IpAddr| format!("https://{}", SocketAddr::new(*address, HTTP_PORT));
    addresses.map(url).collect::<Vec<_>>().join(",")
}

/// Adds the settings for `new-cluster`, or for a join. A running node needs none of them.
fn add_start(node: &mut Table, place: &Place<'_>, archive: Option<&str>) {
    let Some(Founding { restores, moment, .. }) = place.founding else {
        // So a single host that has lost its disk waits until it is restored.
        node.insert("bootstrap".to_owned(), "never".into());
        let others: Vec<_> = place.others.iter().map(ToString::to_string).collect();
        node.extend((!others.is_empty()).then(|| ("join".to_owned(), others.into())));
        return;
    };
    node.insert("bootstrap".to_owned(), "now".into());
    if let Some((id, archive)) = restores.as_ref().zip(place.from.or(archive)) {
        node.insert("load".to_owned(), format!("{}/{id}", archive.trim_end_matches('/')).into());
        node.extend(moment.clone().map(|it| ("until".to_owned(), it.into())));
        node.extend(
            (!place.replaces.is_empty())
                .then(|| ("replaces".to_owned(), place.replaces.to_vec().into())),
        );
    }
}

/// Returns the variables in the file of a host.
pub(super) fn variables_in(text: &str) -> BTreeMap<String, Value> {
    let all = env_file::parse(text).unwrap_or_default();
    all.into_iter().map(|(name, (value, _))| (name, value)).collect()
}

impl Facts {
    pub(super) fn file(&self, path: &str) -> &str {
        self.files.get(path).map_or("", String::as_str)
    }

    pub(super) fn setting(&self, key: &str) -> Option<String> {
        Some(self.file(NODE).parse::<Table>().ok()?.get(key)?.as_str()?.to_owned())
    }

    /// Whether somebody has set up a node here in another way.
    pub(super) fn is_by_hand(&self) -> bool {
        !self.file(NODE).starts_with(HEADING)
            && (self.has_data || self.stamp.is_some() || self.files.contains_key(NODE))
    }

    pub(super) fn address(&self) -> Option<IpAddr> {
        self.setting("bind")?.parse().ok()
    }

    /// Returns the restore with which this node has begun, or was to begin.
    pub(super) fn restore(&self) -> Founding {
        let mut lines = self.file(RESTORED_FROM).lines().map(str::to_owned);
        Founding { restores: lines.next(), until: lines.next(), moment: self.setting("until") }
    }

    /// Whether an earlier deployment has told this node to begin the cluster, and has not seen it ready.
    pub(super) fn is_founding(&self) -> bool {
        self.setting("bootstrap").as_deref() == Some("now")
    }
}
