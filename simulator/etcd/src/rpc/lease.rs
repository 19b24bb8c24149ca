//! The Lease gRPC service. Generates lease IDs and enforces TTL limits.

use etcd_client::proto::{
    PbLeaseGrantRequest, PbLeaseGrantResponse, PbLeaseKeepAliveRequest, PbLeaseKeepAliveResponse,
    PbLeaseLeasesRequest, PbLeaseLeasesResponse, PbLeaseRevokeRequest, PbLeaseRevokeResponse,
    PbLeaseService, PbLeaseStatus, PbLeaseTimeToLiveRequest, PbLeaseTimeToLiveResponse,
};
use futures::StreamExt as _;
use tonic::{Request, Response, Status, Streaming};

use super::{GrpcApi, ResponseStream, RpcResult, auth_service::Credentials, wrong_response_type};
use crate::{auth::AuthFailure, command::Op, failure::Failure, state::Applied};

const MAX_TTL_SECONDS: i64 = 9_000_000_000;

#[tonic::async_trait]
impl PbLeaseService for GrpcApi {
    async fn lease_grant(
        &self,
        request: Request<PbLeaseGrantRequest>,
    ) -> RpcResult<PbLeaseGrantResponse> {
        self.admit_call_for_voters("LeaseGrant", &request)?;
        let mut request = request.into_inner();
        if request.ttl > MAX_TTL_SECONDS {
            return Err(Failure::LeaseTtlTooLarge.into());
        }
        let chosen = self.server.with_member_mut(|member, _| member.generate_lease_id());
        if request.id == 0 {
            request.id = chosen;
        }
        request.ttl =
            self.server.with_member(|member| request.ttl.max(member.min_lease_ttl_seconds()));
        self.enforce_quota(0).await?;
        let op = Op::LeaseGrant(request);
        let Applied::LeaseGrant(mut response) = self.server.replicate(op).await? else {
            return Err(wrong_response_type());
        };
        response.header = self.header_with_revision();
        Ok(Response::new(response))
    }

    async fn lease_revoke(
        &self,
        request: Request<PbLeaseRevokeRequest>,
    ) -> RpcResult<PbLeaseRevokeResponse> {
        let credentials = self.admit_call_for_voters("LeaseRevoke", &request)?;
        let op = Op::LeaseRevoke(request.into_inner());
        self.replicate_with_credentials(&credentials, op).await?;
        Ok(Response::new(PbLeaseRevokeResponse { header: self.header_with_revision() }))
    }

    type LeaseKeepAliveStream = ResponseStream<PbLeaseKeepAliveResponse>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<PbLeaseKeepAliveRequest>>,
    ) -> RpcResult<Self::LeaseKeepAliveStream> {
        let credentials = self.admit_call_for_voters("LeaseKeepAlive", &request)?;
        let api = self.clone();
        let responses = request.into_inner().then(move |message| {
            let (api, credentials) = (api.clone(), credentials.clone());
            async move { api.handle_keep_alive(&credentials, message?.id).await }
        });
        Ok(Response::new(Box::pin(responses)))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<PbLeaseTimeToLiveRequest>,
    ) -> RpcResult<PbLeaseTimeToLiveResponse> {
        let credentials = self.admit_call_for_voters("LeaseTimeToLive", &request)?;
        let caller = self.identify_caller(&credentials)?;
        let PbLeaseTimeToLiveRequest { id, keys } = request.into_inner();
        self.server.with_member(|member| member.state().authorize_lease_read(&caller, id))?;
        let left = self.server.lease_ttls(id).await?;
        let keys = if keys && left.is_some() {
            self.server.with_member(|member| member.state().store.keys_with_lease(id))
        } else {
            Vec::new()
        };
        // etcd reports a TTL of -1 for an unknown lease.
        let (ttl, granted_ttl) = left.unwrap_or((-1, 0));
        let header = self.header_with_revision();
        Ok(Response::new(PbLeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys }))
    }

    async fn lease_leases(
        &self,
        request: Request<PbLeaseLeasesRequest>,
    ) -> RpcResult<PbLeaseLeasesResponse> {
        let credentials = self.admit_call_for_voters("LeaseLeases", &request)?;
        let caller = self.identify_caller(&credentials)?;
        let leases = self.server.with_member(|member| {
            let (state, checks_auth) = (member.state(), member.version_quirks().asks_who_looks);
            if checks_auth {
                state.auth.check_authenticated(&caller)?;
            }
            let leases = state.leases.keys().map(|&id| {
                if checks_auth {
                    state.authorize_lease_read(&caller, id)?;
                }
                Ok(PbLeaseStatus { id })
            });
            leases.collect::<Result<_, AuthFailure>>()
        })?;
        let header = self.header_with_revision();
        Ok(Response::new(PbLeaseLeasesResponse { header, leases }))
    }
}

impl GrpcApi {
    async fn handle_keep_alive(
        &self,
        credentials: &Credentials,
        id: i64,
    ) -> Result<PbLeaseKeepAliveResponse, Status> {
        let caller = self.identify_caller(credentials)?;
        self.server.with_member(|member| {
            member.state().auth.check_authenticated(&caller)?;
            member.state().authorize_lease_write(&caller, id)
        })?;
        let ttl = match self.server.renew_lease(id).await {
            Ok(seconds) => seconds,
            // etcd reports an expired lease with a TTL of 0 instead of an error.
            Err(Failure::LeaseNotFound) => 0,
            Err(failure) => return Err(failure.into()),
        };
        let header = self.header_with_revision();
        Ok(PbLeaseKeepAliveResponse { header, id, ttl })
    }
}
