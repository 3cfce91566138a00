//! The past of a cluster, from its archive, as a scratch node.
//!
//! A scratch node is `raft` and the state machine in a temporary directory. It has no `member`, and a key
//! of its own, so it meets no other node. It takes no command, fires no timer, and performs no effect.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use protocol::client::archive::BEHIND_MS;
use protocol::client::backups::age_text;
use protocol::client::log::{Moment, utc};
use protocol::compat::MachineState;
use protocol::internal::empty_in_steps;
use protocol::keys::KEY_FILE;
use protocol::machine::{KV_TYPE, PROGRAM_TYPE};
use protocol::settings::Program;
use protocol::wall_clock_ms;
use raft::archive::{Archive, Restored};
use raft::process::SCRATCH_VARIABLE;
use raft_client::{Client, Credentials, KeyFile, Options};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::os::error::usage;
use crate::os::output::eprint_line;
use crate::os::waiting::runtime;
use crate::os::{logs, sweeper};
use crate::supervisor::children::signal_group;
use crate::supervisor::cluster_readiness::CatchUp;
use crate::supervisor::{Bootstrap, NodeSettings, Programs};

/// In the directory of the node or the cluster that loads it. `raft` removes it after the load.
pub(super) const RESTORED: &str = "from-archive";
const RAFT_FLAGS: &str = "--raft-port 0 --http-port 0 --client-auth all --unsafe-no-fsync \
    --compare-interval-ms 0 --segment-mib 16 --min-free-mib 0 --snapshot-floor-mib 65536";
/// A command that the cluster has given time needs that time here, too.
const TIME_LIMIT_VARIABLE: &str = "OUTRIGGER_MACHINE_ANSWER_TIMEOUT_MS";
const INTERVAL: Duration = Duration::from_millis(20);
/// Longest time without progress.
const STALL_LIMIT: Duration = Duration::from_mins(1);
/// A program that fails may be restarted, or its entry skipped, for this long.
const FAILURE_LIMIT: Duration = Duration::from_secs(15);

/// Why `bring-back --overwrite` refuses a time after the end of an archive.
pub(crate) const AFTER_END: &str = "the archive may have stopped long before that time. To overwrite with this state, name its entry";

/// Stands where tables need no program. It does not start, so they go on alone.
pub(crate) const NO_PROGRAM: &str = "/dev/null";

#[derive(Debug, thiserror::Error)]
#[error(
    "these entries are from before level 9, so only the program can apply them. Add -- PROGRAM"
)]
pub(crate) struct NeedsProgram;

/// Returns what a scratch node runs that must not start the program of its archive.
pub(crate) fn without_program() -> Programs {
    let (program, state_machine_flags) =
        (vec![NO_PROGRAM.to_owned()], "--versions=false".to_owned());
    Programs { state_machine_flags, program, ..Programs::default() }
}

/// Says which state was taken from an archive.
pub(crate) fn tell(verb: &str, moment: &Restored, wanted: Option<Moment>) {
    eprint_line(&format!("{verb} {}.", in_words(moment, wanted)));
    warn_of_end(moment, wanted);
    if moment.may_lack_revocations {
        eprint_line(
            "warning: the archive lacks entries after its last backup. Repeat the revocations of that time",
        );
    }
}

/// An archive cannot tell a cluster that was idle from an archiver that had stopped.
fn warn_of_end(restored: &Restored, wanted: Option<Moment>) {
    let before = |time_ms: u64| time_ms.saturating_sub(restored.point.time_ms);
    let when = match wanted {
        Some(Moment::Time(time_ms)) if restored.is_end => {
            format!("{} before {}", age_text(before(time_ms)), utc(time_ms))
        }
        None if restored.point.time_ms > 0 && before(wall_clock_ms()) > BEHIND_MS => {
            format!("{} ago", age_text(before(wall_clock_ms())))
        }
        Some(_) | None => return,
    };
    eprint_line(&format!(
        "warning: the archive ends {when}. If the cluster took writes in that time, they are missing"
    ));
}

fn in_words(restored: &Restored, wanted: Option<Moment>) -> String {
    let is_time = matches!(wanted, Some(Moment::Time(_)));
    let end = if restored.is_end && is_time { ". The archive has no later entry" } else { "" };
    format!(
        "the state after entry {}, of {}{end}",
        restored.point.index,
        utc(restored.point.time_ms)
    )
}

/// Its processes end, and its directory is removed, when this is dropped.
pub(crate) struct Scratch {
    processes: Vec<(Program, Child)>,
    node: NodeSettings,
    /// Which state it has, in words.
    pub(crate) moment: String,
    /// Whether it was asked for a time after the last entry of the archive.
    pub(crate) is_after_end: bool,
    pub(crate) endpoint: String,
    directory: TempDir,
}

impl Scratch {
    /// Returns when the state machine has the state of this moment, or of the end. Without a program in `programs`, it
    /// runs the command of the archive. The processes end with this thread.
    pub(crate) fn start(
        archive: &Archive,
        moment: Option<Moment>,
        mut programs: Programs,
        working_directory: Option<&Path>,
    ) -> Result<Self> {
        let directory = sweeper::private_directory("past")?;
        let dir = std::path::absolute(directory.path())?;
        let restored = archive.restore(moment, &dir.join(RESTORED))?;
        warn_of_end(&restored, moment);
        if programs.program == [NO_PROGRAM] {
            ensure!(restored.has_all_results, NeedsProgram);
            drop(fs::remove_dir_all(dir.join(RESTORED).join("machine")));
        } else {
            // So the node needs no file of the program. The store has no versions.
            drop(fs::rename(dir.join(RESTORED).join("machine"), dir.join("machine")));
            complete(&mut programs, &restored, &dir)?;
        }
        let time_ms = match moment {
            Some(Moment::Time(time_ms)) => time_ms.max(restored.point.time_ms),
            Some(Moment::Index(_)) | None => restored.point.time_ms,
        };
        let node = NodeSettings {
            name: "scratch".to_owned(),
            load: Some(dir.join(RESTORED)),
            dir,
            port_base: 6000,
            bootstrap: Bootstrap::Now,
            programs: Programs { raft_flags: RAFT_FLAGS.to_owned(), ..programs },
            variables: vec![(SCRATCH_VARIABLE, time_ms.to_string().into())],
            ..NodeSettings::default()
        };
        let is_after_end = restored.is_end && matches!(moment, Some(Moment::Time(_)));
        let moment = in_words(&restored, moment);
        let mut scratch = Self {
            processes: Vec::new(),
            node,
            moment,
            is_after_end,
            endpoint: String::new(),
            directory,
        };
        for program in [Program::StateMachine, Program::Raft] {
            let mut command = scratch.node.command(program)?;
            // They are meant for the real cluster.
            for (name, _) in std::env::vars_os().filter(|(name, _)| {
                name.as_encoded_bytes().starts_with(b"OUTRIGGER_") && name != TIME_LIMIT_VARIABLE
            }) {
                command.env_remove(name);
            }
            working_directory.map(|place| command.current_dir(place));
            let child =
                command.spawn().map_err(|error| anyhow!("cannot start {program}: {error}"))?;
            scratch.processes.push((program, child));
        }
        runtime()?.block_on(scratch.wait_for(&restored))?;
        Ok(scratch)
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.node.dir
    }

    pub(crate) fn key_file(&self) -> PathBuf {
        self.node.dir.join(KEY_FILE)
    }

    pub(crate) fn client(&self) -> Result<Client> {
        let keys = KeyFile::new(self.key_file()).read()?.context("the scratch node has no key")?;
        let options = Options::new(raft_client::parse_endpoints(&self.endpoint)?);
        Ok(Client::new(Options {
            credentials: Some(Credentials::from_keys(&keys)),
            discover: false,
            ..options
        }))
    }

    async fn wait_for(&mut self, &Restored { end, has_results, .. }: &Restored) -> Result<()> {
        while self.endpoint.is_empty() {
            self.pause().await?;
            let ready = fs::read(self.node.ready_file(Program::Raft)).unwrap_or_default();
            let ready: serde_json::Value = serde_json::from_slice(&ready).unwrap_or_default();
            ready["raft"].as_str().unwrap_or_default().clone_into(&mut self.endpoint);
        }
        let (client, mut catch_up, mut was_normal) =
            (self.client()?, CatchUp::new(), Instant::now());
        let mut applied = 0;
        loop {
            self.pause().await?;
            let status = client.status().await?;
            let state = status.machine_state();
            // Its first own entry follows all versions and skips, and a query waits for that.
            // Tables can get there without their program, and then answer SQL.
            let is_alone = has_results && !state.is_normal() && state != MachineState::Differs;
            if status.applied_index > end && (state == MachineState::Attached || is_alone) {
                return Ok(());
            }
            catch_up.observe(&status, end + 1);
            if std::mem::replace(&mut applied, status.applied_index) < applied || state.is_normal()
            {
                was_normal = Instant::now();
            }
            if state == MachineState::Differs
                || was_normal.elapsed() > FAILURE_LIMIT
                || catch_up.stalled() > STALL_LIMIT
            {
                let output =
                    logs::last_output(&logs::file_of(&self.node.dir, Program::StateMachine), 5);
                let reason = format!(
                    "the state machine gets only to entry {}: {}\n{output}",
                    status.applied_index, status.state_machine
                );
                bail!(reason.trim_end().to_owned());
            }
        }
    }

    async fn pause(&mut self) -> Result<()> {
        tokio::time::sleep(INTERVAL).await;
        for (program, child) in &mut self.processes {
            if let Some(status) = child.try_wait()? {
                let log = logs::tail(&logs::file_of(&self.node.dir, *program), 3);
                bail!("{program} of the scratch node has ended ({status}):\n{log}");
            }
        }
        Ok(())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        for (_, child) in self.processes.iter_mut().rev() {
            // Once it was waited for, its id can belong to another process.
            if matches!(child.try_wait(), Ok(None)) {
                signal_group(child, Signal::KILL);
                drop(child.wait());
            }
        }
        // The test of a backup leaves several copies of the data on the leader's disk.
        empty_in_steps(self.directory.path());
    }
}

/// Takes the command from the archive, unless the user has named one.
fn complete(programs: &mut Programs, restored: &Restored, node: &Path) -> Result<()> {
    let machine = &*restored.machine;
    let archived = state_machine::needed_command(node).filter(|command| !command.is_empty());
    match archived {
        // Only the command that has started a version finds its copy.
        Some(command) if machine != PROGRAM_TYPE => {
            programs.executable = Some(command[0].clone().into());
        }
        _ if programs.title().is_some() => {}
        Some(command) => {
            programs.program =
                command.iter().map(|word| word.to_string_lossy().into_owned()).collect();
        }
        None if [KV_TYPE, ""].contains(&machine) || !programs.state_machine_flags.is_empty() => {}
        None if restored.has_all_results => *programs = without_program(),
        None => bail!(usage(
            "the cluster has kept no versions of its program. Name it: --program 'COMMAND', or --executable FILE"
        )),
    }
    Ok(())
}
