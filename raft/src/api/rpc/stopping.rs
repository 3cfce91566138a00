//! Sends the clients of the raft port to other nodes when this node stops.
//!
//! RPC has no equivalent of `Connection: close`. Without a refusal, a client would send commands
//! until the process ends, and the outcome of the last ones would be unknown.

use protocol::client::{
    ClientService, ClientServiceRequest as Request, ClientServiceResponse as Response, QueryError,
    SubmitError,
};
use tarpc::ServerError;
use tarpc::context::Context;
use tarpc::server::Serve;

use crate::api::calls::ClientServer;

/// Serves a client. When the node stops, it finishes the commands and reads in progress, and
/// refuses new ones.
#[derive(Clone, Debug)]
pub(super) struct UntilStopping(pub(super) ClientServer);

impl Serve for UntilStopping {
    type Req = Request;
    type Resp = Response;

    async fn serve(self, context: Context, request: Request) -> Result<Response, ServerError> {
        if self.0.shared.is_stopping()
            && let Some(refusal) = self.refusal(&request)
        {
            return Ok(refusal);
        }
        self.0.serve().serve(context, request).await
    }
}

impl UntilStopping {
    fn refusal(&self, request: &Request) -> Option<Response> {
        let shared = &self.0.shared;
        let leader = shared.leader.borrow().filter(|leader| *leader != shared.node.id);
        let hint = self.0.hint(leader);
        let refused = SubmitError::NotLeader { hint: hint.clone() };
        #[allow(
            clippy::wildcard_enum_match_arm,
            reason = "the node answers other calls to the end"
        )]
        match request {
            Request::Submit { .. } => Some(Response::Submit(Err(refused))),
            Request::OpenSession { .. } => Some(Response::OpenSession(Err(refused))),
            Request::ChangeSession { .. } => Some(Response::ChangeSession(Err(refused))),
            Request::Query { .. } => Some(Response::Query(Err(QueryError::NotLeader { hint }))),
            _ => None,
        }
    }
}
