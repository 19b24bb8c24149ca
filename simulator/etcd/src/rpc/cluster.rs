//! etcd's Cluster gRPC service, which lists, adds, removes, updates and promotes members. Requests are checked in the
//! same order as in etcd.
//!
//! Invariants: the peer URLs in a request are validated here, before any other code uses them.

use etcd_client::proto::{
    PbClusterService, PbMember, PbMemberAddRequest, PbMemberAddResponse, PbMemberListRequest,
    PbMemberListResponse, PbMemberPromoteRequest, PbMemberPromoteResponse, PbMemberRemoveRequest,
    PbMemberRemoveResponse, PbMemberUpdateRequest, PbMemberUpdateResponse,
};
use tonic::{Request, Response, Status};

use super::{GrpcApi, RpcResult, wrong_response_type};
use crate::{
    command::Op,
    failure::Failure,
    identity::member_id,
    membership::Change,
    state::Applied,
    urls::{Url, urls_to_strings},
};

#[tonic::async_trait]
impl PbClusterService for GrpcApi {
    async fn member_add(
        &self,
        request: Request<PbMemberAddRequest>,
    ) -> RpcResult<PbMemberAddResponse> {
        self.require_root(&self.admit_call_for_voters("MemberAdd", &request)?)?;
        let request = request.into_inner();
        let urls = Url::parse_all(&request.peer_ur_ls).map_err(|_| Failure::BadPeerUrls)?;
        let peer_ur_ls = urls_to_strings(&urls);
        let id = member_id(&peer_ur_ls, "", Some(self.server.process().unix_seconds()));
        let is_learner = request.is_learner;
        let member = PbMember { id, peer_ur_ls, is_learner, ..PbMember::default() };
        let checked =
            self.server.with_member_mut(|server, now| server.check_can_add(is_learner, now));
        self.trace_rejected_member_change("add", checked)?;
        let members =
            extract_member_list(self.server.change_membership(Change::Add(member.clone())).await?)?;
        let header = self.header_without_revision();
        Ok(Response::new(PbMemberAddResponse { header, member: Some(member), members }))
    }

    async fn member_remove(
        &self,
        request: Request<PbMemberRemoveRequest>,
    ) -> RpcResult<PbMemberRemoveResponse> {
        self.require_root(&self.admit_call_for_voters("MemberRemove", &request)?)?;
        let id = request.into_inner().id;
        let checked = self.server.with_member_mut(|member, now| member.check_can_remove(id, now));
        self.trace_rejected_member_change("remove", checked)?;
        let members =
            extract_member_list(self.server.change_membership(Change::Remove(id)).await?)?;
        let header = self.header_without_revision();
        Ok(Response::new(PbMemberRemoveResponse { header, members }))
    }

    async fn member_update(
        &self,
        request: Request<PbMemberUpdateRequest>,
    ) -> RpcResult<PbMemberUpdateResponse> {
        self.require_root(&self.admit_call_for_voters("MemberUpdate", &request)?)?;
        let request = request.into_inner();
        let urls = Url::parse_all(&request.peer_ur_ls).map_err(|_| Failure::BadPeerUrls)?;
        let member =
            PbMember { id: request.id, peer_ur_ls: urls_to_strings(&urls), ..PbMember::default() };
        let members = extract_member_list(self.server.replicate(Op::UpdateMember(member)).await?)?;
        let header = self.header_without_revision();
        Ok(Response::new(PbMemberUpdateResponse { header, members }))
    }

    async fn member_list(
        &self,
        request: Request<PbMemberListRequest>,
    ) -> RpcResult<PbMemberListResponse> {
        let credentials = self.admit_call_for_voters("MemberList", &request)?;
        if request.into_inner().linearizable {
            self.server.wait_for_read_index().await?;
        }
        self.require_authenticated(&credentials)?;
        let members = self.server.member_list();
        Ok(Response::new(PbMemberListResponse { header: self.header_without_revision(), members }))
    }

    async fn member_promote(
        &self,
        request: Request<PbMemberPromoteRequest>,
    ) -> RpcResult<PbMemberPromoteResponse> {
        self.require_root(&self.admit_call_for_voters("MemberPromote", &request)?)?;
        let promoted = self.server.promote_learner(request.into_inner().id).await;
        let members = extract_member_list(self.trace_rejected_member_change("promote", promoted)?)?;
        let header = self.header_without_revision();
        Ok(Response::new(PbMemberPromoteResponse { header, members }))
    }
}

impl GrpcApi {
    /// Logs a rejected membership change to the simulation trace, and returns `result` unchanged. `verb` names the
    /// change, such as `"add"`. The log line helps to explain the operator's next action.
    fn trace_rejected_member_change<T>(
        &self,
        verb: &str,
        result: Result<T, Failure>,
    ) -> Result<T, Failure> {
        result.inspect_err(|failure| {
            let process = self.server.process();
            process.trace(format_args!("rejects a request to {verb} a member: {failure}"));
        })
    }
}

fn extract_member_list(applied: Applied) -> Result<Vec<PbMember>, Status> {
    match applied {
        Applied::Members(members) => Ok(members),
        _ => Err(wrong_response_type()),
    }
}
