//! Writes and leases. The store answers; these handlers complete the header.

use futures_util::{Stream, StreamExt};
use protocol::etcd::messages::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, Done, LeaseGrantRequest,
    LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseLeasesResponse, LeaseResponse,
    LeaseRevokeRequest, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, PutRequest, PutResponse,
    TxnRequest, TxnResponse,
};
use tonic::Status;

use super::caller::{Caller, Messages};

/// A client renews all its leases on one stream.
const MAX_RENEWALS_IN_FLIGHT: usize = 256;

macro_rules! passed_on {
    ($($name:ident($request:ty) -> $answer:ty;)*) => {$(
        pub(super) async fn $name(caller: &Caller, request: $request) -> Result<$answer, Status> {
            let mut answer = caller.ask(request).await?;
            answer.header = caller.complete(answer.header.as_ref());
            Ok(answer)
        }
    )*};
}

passed_on! {
    put(PutRequest) -> PutResponse;
    delete_range(DeleteRangeRequest) -> DeleteRangeResponse;
    txn(TxnRequest) -> TxnResponse;
    compact(CompactionRequest) -> Done;
    grant(LeaseGrantRequest) -> LeaseResponse;
    revoke(LeaseRevokeRequest) -> Done;
    renew(LeaseKeepAliveRequest) -> LeaseResponse;
    time_to_live(LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse;
    leases(LeaseLeasesRequest) -> LeaseLeasesResponse;
}

pub(super) fn keep_alive(
    caller: Caller,
    requests: Messages<LeaseKeepAliveRequest>,
) -> impl Stream<Item = Result<LeaseResponse, Status>> {
    let renewals = requests.map(move |request| {
        let caller = caller.clone();
        async move { renew(&caller, request?).await }
    });
    renewals.buffered(MAX_RENEWALS_IN_FLIGHT)
}
