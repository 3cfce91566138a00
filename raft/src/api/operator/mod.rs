//! What operators and their monitoring ask of a node. An [`OperatorServer`] answers it, on all ports.
//!
//! | file | content |
//! |---|---|
//! | `requests`, `monitor` | the services of the command line, and of health checks |
//! | `status`, `readiness`, `overview` | how this node and the cluster are |
//! | `operations`, `audit` | transfers, leaves, snapshots and quarantines; their lines in the log |
//! | `access` | revocations and rights; the entries that record who has asked for an operation |
//! | `timers` | the timers and the failed work of a program |
//! | `functions` | the numbers of each function of a program with tables |
//! | `data` | edits of a program's tables, and the part of this node in a purge |
//! | `brakes`, `restored` | pauses and rollbacks; the effects around a restore |
//! | `backups`, `archive` | what `outrigger save` needs |

mod access;
mod archive;
mod audit;
mod backups;
mod brakes;
mod data;
mod error;
mod functions;
mod lineage;
mod monitor;
mod operations;
mod overview;
mod readiness;
mod requests;
mod restored;
mod status;
mod timers;

use std::sync::Arc;

use protocol::token::Role;

use crate::api::calls::ClientServer;
use crate::api::handles::Handles;
use backups::Download;
pub(crate) use backups::stored_backups;
pub(crate) use error::CallError;
pub(crate) use functions::{functions_of_all, own_functions};
pub(crate) use readiness::Readiness;
pub(crate) use restored::lacks_backup;

/// Serves the calls of an operator, and the tasks that watch this node.
#[derive(Clone, Debug)]
pub(crate) struct OperatorServer {
    pub(crate) shared: Arc<Handles>,
    /// Knows who the operator is and what the operator may do, and reaches the pipeline.
    pub(crate) server: ClientServer,
    /// Only on connections that can download a snapshot.
    download: Option<Arc<Download>>,
}

impl OperatorServer {
    /// Acts for the client of `server`, with the rights of that client.
    pub(crate) fn new(server: ClientServer) -> Self {
        Self { shared: Arc::clone(&server.shared), server, download: None }
    }

    /// Keeps a snapshot open between the calls that download it.
    pub(crate) fn with_downloads(self) -> Self {
        Self { download: Some(Arc::default()), ..self }
    }

    /// Checks a call of the command line.
    fn check_call(&self, needed: Role, what: &str) -> Result<(), CallError> {
        self.server.refuse_monitor()?;
        self.server.role.require(needed)?;
        Ok(self.server.check_unlimited(what)?)
    }
}
