//! The service of a host: its files, and systemd.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use protocol::internal::system::own_file;
use protocol::keys::KEY_FILE;

use super::{command, libraries, run, run_for_all_output, trees};
use crate::backups::restore;
use crate::deploy::messages::Facts;
use crate::deploy::setup::{self, DATA, EXECUTABLE, GROUP, STAMP_VARIABLE};
use crate::deploy::sum_of;
use crate::os::output::print;
use crate::os::waiting::pause;

const NAME: &str = "outrigger.service";
const ALERTS: (&str, &str) =
    ("/opt/outrigger/alerts.yml", include_str!("../../../../packaging/alerts.yml"));
/// Where the data is, even if the link to it is gone.
const PRIVATE_DATA: &str = "/var/lib/private/outrigger";
/// systemd kills a node after 30 s.
const RESTART_LIMIT: Duration = Duration::from_mins(1);

fn systemctl(arguments: &[&str]) -> Result<String> {
    run(command("systemctl", arguments).arg(NAME))
}

fn property(name: &str) -> Result<String> {
    systemctl(&["show", "--value", "--property", name])
}

/// systemd makes the link at the first start of the service.
pub(super) fn data_directory() -> &'static str {
    if Path::new(DATA).exists() { DATA } else { PRIVATE_DATA }
}

/// Returns all facts but those that the node tells.
pub(super) fn look() -> Result<Facts> {
    /// The executable is large, and only this process replaces it.
    static INSTALLED: Mutex<Option<(fs::Metadata, String, String)>> = Mutex::new(None);
    let files = setup::ALL
        .iter()
        .filter_map(|path| Some(((*path).to_owned(), fs::read_to_string(path).ok()?)));
    let data = Path::new(data_directory());
    let mut installed = INSTALLED.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    let file = fs::metadata(EXECUTABLE).ok();
    if installed.as_ref().map(|it| it.0.modified().ok())
        != file.as_ref().map(|it| it.modified().ok())
    {
        let release = run(&mut command(EXECUTABLE, &["--version"]))
            .unwrap_or_default()
            .replace("outrigger ", "");
        *installed = file
            .zip(fs::read(EXECUTABLE).ok())
            .map(|(file, content)| (file, sum_of([content]), release));
    }
    let cluster = raft::membership::identity::cluster_of(&data.join("raft"))?;
    let environment = match fs::read(format!("/proc/{}/environ", property("MainPID")?)) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            bail!("root cannot read the variables of the service: {error}")
        }
        read => read.ok(),
    };
    let stamp = environment.map(|it| {
        let (text, start) =
            (String::from_utf8_lossy(&it).into_owned(), format!("{STAMP_VARIABLE}="));
        text.split('\0').find_map(|it| it.strip_prefix(&start)).unwrap_or_default().to_owned()
    });
    Ok(Facts {
        files: files.collect(),
        outrigger: installed.clone().map(|(_, sum, release)| (sum, release)),
        has_data: data.join("raft").exists(),
        cluster: cluster.map(|it| format!("{it:032x}")),
        key: fs::read_to_string(data.join(KEY_FILE)).ok(),
        stamp,
        release: trees::current().map(|(release, _)| release),
        kept: trees::of_versions("").map(|(release, _)| release).collect(),
        libraries: libraries::installed(),
        node: None,
        web: None,
    })
}

pub(super) fn write(files: &[(String, String)]) -> Result<()> {
    let (group, secrets) = GROUP;
    let find = || run(&mut command("getent", &["group", group]));
    let found = find().or_else(|_none| {
        run(&mut command("groupadd", &["--system", group])).and_then(|_| find())
    })?;
    let group = found
        .split(':')
        .nth(2)
        .and_then(|it| it.parse().ok())
        .context("the group has no number")?;
    trees::replace(Path::new(EXECUTABLE), &fs::read(own_file()?)?, 0o755, 0)?;
    trees::replace(Path::new(ALERTS.0), ALERTS.1.as_bytes(), 0o644, 0)?;
    for (path, text) in files {
        let (mode, group) = if path.starts_with(secrets) { (0o640, group) } else { (0o644, 0) };
        trees::replace(Path::new(path), text.as_bytes(), mode, group)?;
    }
    Ok(())
}

/// Returns when the new process has begun. systemd finishes a restart also without this agent.
pub(super) fn restart() -> Result<()> {
    let (old, since) = (property("InvocationID")?, Instant::now());
    run(&mut command("systemctl", &["daemon-reload"]))?;
    enable()?;
    systemctl(&["restart", "--no-block"])?;
    while [old.as_str(), ""].contains(&&*property("InvocationID")?) {
        ensure!(since.elapsed() < RESTART_LIMIT, "systemd does not start the node.\n{}", journal());
        pause(Duration::from_millis(50));
    }
    Ok(())
}

/// Refuses if the service has ended, and systemd does not start it again.
pub(super) fn check_alive() -> Result<()> {
    match property("ActiveState")?.as_str() {
        "failed" | "inactive" => bail!("the node has ended. The end of its log:\n{}", journal()),
        _ => Ok(()),
    }
}

pub(super) fn journal() -> String {
    journal_of(NAME)
}

pub(super) fn journal_of(unit: &str) -> String {
    let mut journal =
        command("journalctl", &["--unit", unit, "--lines=12", "--output=cat", "--no-pager"]);
    run(&mut journal).unwrap_or_else(|error| error.to_string())
}

pub(super) fn enable() -> Result<()> {
    systemctl(&["is-enabled"]).or_else(|_disabled| systemctl(&["enable"])).map(drop)
}

pub(super) fn set_aside() -> Result<()> {
    systemctl(&["stop"])?;
    ensure!(look()?.cluster.is_none(), "its node has joined a cluster meanwhile");
    let earlier_id = restore::earlier_id(Path::new(PRIVATE_DATA));
    fs::rename(PRIVATE_DATA, format!("{PRIVATE_DATA}.unused-{}", protocol::wall_clock_ms()))?;

    // The notes of an interrupted restore name it, so only a cluster with this id can finish that restore.
    earlier_id.map_or(Ok(()), |id| restore::keep_id(Path::new(PRIVATE_DATA), &id))
}

/// systemd gives the directory to the service's user when it starts the node.
pub(super) fn new_cluster() -> Result<()> {
    run(&mut command("systemctl", &["daemon-reload"]))?;
    systemctl(&["stop"])?;
    let words = ["new-cluster", data_directory(), "--config", setup::NODE];
    let done = run_for_all_output(&mut command(EXECUTABLE, &words))?;

    let notes = String::from_utf8_lossy(&done.stderr);
    for warning in notes.lines().filter(|line| line.starts_with("warning: ")) {
        print(&format!("{warning}\n"));
    }
    Ok(())
}

pub(super) fn disable(stops: bool) -> Result<()> {
    systemctl(if stops { &["disable", "--now"] } else { &["disable"] }).map(drop)
}
