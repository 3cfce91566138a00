//! Members, status and maintenance.

use protocol::client::operation::{Operate, Operation, OperationError, OperationOutcome};
use protocol::compat;
use protocol::etcd::messages::{
    AlarmAction, AlarmMember, AlarmRequest, AlarmResponse, AlarmType, Done, Empty, Member,
    MemberListRequest, MemberListResponse, MoveLeaderRequest, StatusResponse,
};
use protocol::token::Role;
use tarpc::context::Context;
use tonic::Status;

use super::caller::Caller;
use crate::api::operator::OperatorServer;
use crate::api::store::{Source, StoreError};
use crate::pipeline::ask;
use crate::pipeline::digest_entries::EntriesEvent;

/// The release of etcd whose API this is. Clients choose their calls by it: Kubernetes asks for the
/// progress of watches from 3.5.13 on, and kubeadm wants at least this one.
pub(super) const VERSION: &str = "3.5.24";
pub(super) const CLUSTER_VERSION: &str = "3.5.0";

fn stopping() -> Status {
    Status::unavailable("etcdserver: server stopped")
}

/// Needs no leader, unless it is linearizable. A member has a client URL once it has greeted this node.
pub(super) async fn members(
    caller: &Caller,
    request: MemberListRequest,
) -> Result<MemberListResponse, Status> {
    if request.linearizable {
        caller.store().reach_leader(caller.deadline()).await?;
    }
    let membership = caller.server().core_status().await.ok_or_else(stopping)?.membership;
    if membership.nodes.is_empty() {
        return Err(StoreError::NoLeader.into());
    }
    let mut urls =
        ask(&caller.shared().inbox, EntriesEvent::EtcdUrls).await.ok_or_else(stopping)?;
    let members = membership.nodes.iter().map(|(id, info)| Member {
        id: id.0,
        name: info.name.clone(),
        peer_urls: vec![format!("outrigger://{}", info.raft_address)],
        client_urls: urls.remove(id).into_iter().collect(),
        is_learner: membership.learners.contains(id),
    });
    Ok(MemberListResponse { header: caller.header(0), members: members.collect() })
}

pub(super) async fn status(caller: &Caller, _: Empty) -> Result<StatusResponse, Status> {
    let failure = caller.operator().readiness().await.ok_or_else(stopping)?.health.failure;
    let status = caller.operator().status().await;
    // The status is needed most when the store does not answer.
    let is_attached = caller.shared().commits.borrow().is_attached();
    let revision = if is_attached { caller.revision(Source::ThisNode).await.ok() } else { None };
    let db_size = (status.snapshot_bytes + status.log_bytes).cast_signed();
    Ok(StatusResponse {
        header: caller.header(revision.unwrap_or_default().max(caller.told_revision())),
        version: VERSION.to_owned(),
        db_size,
        leader: status.leader.map_or(0, |leader| leader.node),
        raft_index: status.commit_index,
        raft_term: status.term,
        raft_applied_index: status.applied_index,
        errors: failure.into_iter().collect(),
        db_size_in_use: db_size,
        is_learner: compat::Role::of(&status.role) == compat::Role::Learner,
    })
}

/// The only alarm is NOSPACE. It lasts as long as writes are refused for lack of room, so nobody can raise or disarm it.
pub(super) async fn alarm(caller: &Caller, request: AlarmRequest) -> Result<AlarmResponse, Status> {
    if request.action() == AlarmAction::Activate {
        return Err(Status::unimplemented(
            "Outrigger raises its alarm by itself: see `outrigger status --all`",
        ));
    }
    // `etcdctl endpoint health` asks for the alarms. A monitor may not ask the store.
    let revision = if caller.server().is_monitor() {
        caller.told_revision()
    } else {
        caller.revision(Source::Leader).await?
    };

    // The answer to `Deactivate` lists the alarms that have ended.
    let no_room = caller.operator().readiness().await.ok_or_else(stopping)?.condition.no_room;
    let is_listed = no_room.is_some() && request.action() == AlarmAction::Get;
    let alarm =
        AlarmMember { member_id: caller.shared().node.id.0, alarm: AlarmType::NoSpace.into() };
    Ok(AlarmResponse {
        header: caller.header(revision),
        alarms: is_listed.then_some(alarm).into_iter().collect(),
    })
}

/// The store frees its space by itself.
#[allow(clippy::unused_async, reason = "the form of all handlers")]
pub(super) async fn defragment(_: &Caller, _: Empty) -> Result<Empty, Status> {
    Ok(Empty {})
}

pub(super) async fn move_leader(
    caller: &Caller,
    request: MoveLeaderRequest,
) -> Result<Done, Status> {
    caller.require_admin()?;
    let operation = Operation::Transfer { node: request.target_id };
    operate(caller, crate::deadline(caller.shared().request_timeout), operation).await?;
    Ok(Done { header: caller.header(0) })
}

/// The caller has checked the role.
pub(super) async fn operate(
    caller: &Caller,
    context: Context,
    operation: Operation,
) -> Result<OperationOutcome, Status> {
    let server = caller.server().clone().for_client(Role::Admin, caller.peer.address.clone());
    let request = Operate { operation, forward: true };
    OperatorServer::new(server).operate(context, request).await.map_err(|error| {
        if matches!(error, OperationError::UnknownNode { .. } | OperationError::Learner { .. }) {
            return Status::failed_precondition("etcdserver: bad leader transferee");
        }
        Status::unavailable(error.to_string())
    })
}
