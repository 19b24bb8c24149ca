//! The Lease gRPC service. Generates lease IDs and enforces TTL limits.

use etcd_client::proto::{
    PbLeaseGrantRequest, PbLeaseGrantResponse, PbLeaseKeepAliveRequest, PbLeaseKeepAliveResponse,
    PbLeaseLeasesRequest, PbLeaseLeasesResponse, PbLeaseRevokeRequest, PbLeaseRevokeResponse,
    PbLeaseService, PbLeaseStatus, PbLeaseTimeToLiveRequest, PbLeaseTimeToLiveResponse,
};
use futures::StreamExt as _;
use tonic::{Request, Response, Status, Streaming};

use super::{Answer, Answers, Api, OnLearner, access::Credentials, mismatch};
use crate::{auth::AuthFailure, command::Op, failure::Failure, state::Applied};

/// Maximum lease TTL in seconds.
const MAX_TTL: i64 = 9_000_000_000;

#[tonic::async_trait]
impl PbLeaseService for Api {
    async fn lease_grant(
        &self,
        request: Request<PbLeaseGrantRequest>,
    ) -> Answer<PbLeaseGrantResponse> {
        self.admit("LeaseGrant", OnLearner::Refuses, &request)?;
        let mut request = request.into_inner();
        if request.ttl > MAX_TTL {
            return Err(Failure::LeaseTtlTooLarge.into());
        }
        let chosen = self.server.act(|member, _| member.choose_lease_id());
        if request.id == 0 {
            request.id = chosen;
        }
        request.ttl = self.server.look(|member| request.ttl.max(member.shortest_lease()));
        self.within_quota(0).await?;
        let Applied::LeaseGrant(mut response) =
            self.server.replicate(Op::LeaseGrant(request)).await?
        else {
            return Err(mismatch());
        };
        response.header = self.header_with_revision();
        Ok(Response::new(response))
    }

    async fn lease_revoke(
        &self,
        request: Request<PbLeaseRevokeRequest>,
    ) -> Answer<PbLeaseRevokeResponse> {
        let who = self.admit("LeaseRevoke", OnLearner::Refuses, &request)?;
        let op = Op::LeaseRevoke(request.into_inner());
        let Applied::LeaseRevoke(mut response) = self.change(&who, op).await? else {
            return Err(mismatch());
        };
        response.header = self.header_with_revision();
        Ok(Response::new(response))
    }

    type LeaseKeepAliveStream = Answers<PbLeaseKeepAliveResponse>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<PbLeaseKeepAliveRequest>>,
    ) -> Answer<Self::LeaseKeepAliveStream> {
        let who = self.admit("LeaseKeepAlive", OnLearner::Refuses, &request)?;
        let api = self.clone();
        let answers = request.into_inner().then(move |asked| {
            let (api, who) = (api.clone(), who.clone());
            async move { api.keep_alive(&who, asked?.id).await }
        });
        Ok(Response::new(Box::pin(answers)))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<PbLeaseTimeToLiveRequest>,
    ) -> Answer<PbLeaseTimeToLiveResponse> {
        let who = self.admit("LeaseTimeToLive", OnLearner::Refuses, &request)?;
        let asker = self.asker(&who)?;
        let PbLeaseTimeToLiveRequest { id, keys } = request.into_inner();
        self.server.look(|member| member.state().may_see_lease(&asker, id))?;
        let left = self.server.lease_left(id).await?;
        let keys = if keys && left.is_some() {
            self.server.look(|member| member.state().lease_keys(id))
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
    ) -> Answer<PbLeaseLeasesResponse> {
        let who = self.admit("LeaseLeases", OnLearner::Refuses, &request)?;
        let asker = self.asker(&who)?;
        let leases = self.server.look(|member| {
            let (state, asks) = (member.state(), member.quirks().asks_who_looks);
            if asks {
                state.auth.check_known(&asker)?;
            }
            let leases = state.leases.keys().map(|&id| {
                if asks {
                    state.may_see_lease(&asker, id)?;
                }
                Ok(PbLeaseStatus { id })
            });
            leases.collect::<Result<_, AuthFailure>>()
        })?;
        let header = self.header_with_revision();
        Ok(Response::new(PbLeaseLeasesResponse { header, leases }))
    }
}

impl Api {
    async fn keep_alive(
        &self,
        who: &Credentials,
        id: i64,
    ) -> Result<PbLeaseKeepAliveResponse, Status> {
        let asker = self.asker(who)?;
        self.server.look(|member| {
            member.state().auth.check_known(&asker)?;
            member.state().may_end_lease(&asker, id)
        })?;
        let ttl = match self.server.renew(id).await {
            Ok(seconds) => seconds,
            // etcd reports an expired lease with a TTL of 0 instead of an error.
            Err(Failure::LeaseNotFound) => 0,
            Err(failure) => return Err(failure.into()),
        };
        let header = self.header_with_revision();
        Ok(PbLeaseKeepAliveResponse { header, id, ttl })
    }
}
