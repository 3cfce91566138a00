//! Puts a program together with its workers and its versions: for the node, and for each trial.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use protocol::machine::versions::Version;
use tokio::sync::oneshot;

use super::{DaemonError, run_machine, run_with_files};
use crate::daemon::settings::{Config, ProcessConfig};
use crate::daemon::trials::service::{Keeper, Starter, TrialEnd};
use crate::machine::hosted::Hosted;
use crate::machine::{Attachment, MachineError};
use crate::os::files::create_directory;
use crate::programs::any::any_program;
use crate::programs::subprocess::CommandLine;
use crate::programs::subprocess::effect_workers::EffectWorkers;
use crate::programs::subprocess::instance::successor::Successor;
use crate::programs::subprocess::lock::LOCK_FILE;
use crate::programs::subprocess::recycling::{RecyclePolicy, WorkerSlot};
use crate::programs::subprocess::shared_effects::SharedEffects;
use crate::programs::subprocess::starts::Starts;
use crate::programs::subprocess::{Instance, Launcher, Open};
use crate::programs::versions::VersionStore;
use crate::programs::versions::choice::Choice;
use crate::programs::with_tables::{QueryWorkers, Setup};
use crate::tables;

/// A program that is only asked for its modules belongs to no cluster.
const NO_OWNER: Attachment = Attachment { cluster: 1, node: 1, boot: 1 };

/// How this process runs a program.
pub(super) struct Runner<L> {
    pub(super) command: Vec<OsString>,
    pub(super) answer_timeout: Duration,
    pub(super) launcher: fn(CommandLine, &Path, Duration) -> io::Result<L>,
}

impl<L: Launcher> Runner<L> {
    /// Prepares the program in the directory of a state machine.
    pub(super) fn open(
        &self,
        directory: &Path,
        versions: Option<Choice>,
    ) -> Result<Instance<L>, DaemonError> {
        create_directory(directory).map_err(MachineError::storage("creating a directory"))?;
        let (command, lock) = (self.command.clone(), directory.join(LOCK_FILE));
        let launcher =
            (self.launcher)(CommandLine { command, lock }, directory, self.answer_timeout);
        let launcher = launcher.map_err(DaemonError::Listen)?;
        Ok(Instance::new(launcher, directory, self.answer_timeout)?.with_versions(versions))
    }
}

impl<L: Launcher> Starter for Runner<L> {
    fn store(&self, machine: &Path) -> VersionStore {
        VersionStore::new(machine, self.command.clone())
    }

    fn probe(&self, directory: &Path, choice: Choice) -> Result<(), DaemonError> {
        let program = self.open(&directory.join("machine"), Some(choice))?;
        Ok(any_program(program, Setup::for_node(None)).start_for(&NO_OWNER, false)?)
    }

    fn serve_trial(
        self: Arc<Self>,
        config: ProcessConfig,
        choice: Choice,
        stop: oneshot::Receiver<()>,
    ) -> TrialEnd {
        Box::pin(async move {
            let node = config.data_dir.with_file_name("");
            let open = |directory: &Path| {
                let program = self.open(directory, Some(choice))?;
                Ok(any_program(program, Setup::for_trial(tables::CheckedMigrations::beside(&node))))
            };
            run_machine(config, open, stop.map(drop)).await
        })
    }
}

/// Runs a program that this process starts, and beside it the service for its versions.
pub(super) async fn run_program<L: Launcher>(
    Config { process: config, has_versions, max_queries, max_growth_mib, .. }: Config,
    runner: Runner<L>,
    stop: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    let (runner, (locked, is_locked)) = (Arc::new(runner), oneshot::channel());
    let keeper =
        has_versions.then(|| Keeper::new(Arc::<Runner<L>>::clone(&runner), &config)).transpose()?;
    let choice = keeper.as_ref().map(|keeper| keeper.choice.clone());
    let [effects, queries, next] =
        ["effects", "queries", "next"].map(|name| config.data_dir.join(name));
    let open = |directory: &Path| {
        let _ = locked.send(());
        let recycling = Arc::new(RecyclePolicy::new(max_growth_mib));
        let starts = Arc::new(Starts::new());
        let program = runner.open(directory, choice.clone())?.with_recycling(&recycling);

        let open_next = move |directory: &Path, version: Option<Version>| {
            let choice = choice.as_ref().zip(version).map(|(choice, it)| choice.apart(it));
            let next = runner.open(directory, choice);
            let next = next.map_err(|error| MachineError::Program(error.to_string()))?;
            Ok(next.with_recycling(&recycling))
        };
        let open_next: Arc<Open<L>> = Arc::new(open_next);
        // Commands can wait for their next process, so only workers take turns to start.
        let program = program.with_successor(Successor::new(
            WorkerSlot::Commands,
            &next,
            Arc::clone(&open_next),
        ));
        let open_worker: Arc<Open<L>> = Arc::new(move |directory, version| {
            Ok(open_next(directory, version)?.with_starts(&starts))
        });

        let shared = SharedEffects::new(effects.join("shared"), Arc::clone(&open_worker));
        let program = program.with_performer(EffectWorkers::new(effects, Arc::clone(&open_worker)));
        let setup = Setup::for_node(Some(QueryWorkers::new(queries, open_worker, max_queries)));
        Ok(any_program(program, setup.with_shared_effects(shared)))
    };
    let versions = async {
        is_locked.await.ok()?;
        keeper?.run().await.err()
    };
    tokio::select! {
        end = run_with_files(config, open, stop) => end,
        Some(error) = versions => Err(DaemonError::Listen(error)),
    }
}
