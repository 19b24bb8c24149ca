//! The KV gRPC service, including enforcement of the storage quota.

use etcd_client::proto::{
    PbCompactionRequest, PbCompactionResponse, PbDeleteRequest, PbDeleteResponse, PbKvService,
    PbPutRequest, PbPutResponse, PbRangeRequest, PbRangeResponse, PbRangeStreamResponse,
    PbTxnRequest, PbTxnResponse,
};
use prost::Message as _;
use tonic::{Request, Response};

use super::{AllowedMemberRoles, GrpcApi, ResponseStream, RpcResult, wrong_response_type};
use crate::{
    command::Op,
    failure::Failure,
    state::{ALARM_NO_SPACE, Applied},
    store::{check_put, check_txn, txn_puts, txn_writes, validate_range_request},
};

/// etcd's estimate of the bytes that a put needs in addition to its key and value.
const PUT_OVERHEAD_BYTES: usize = 256;

#[tonic::async_trait]
impl PbKvService for GrpcApi {
    async fn range(&self, request: Request<PbRangeRequest>) -> RpcResult<PbRangeResponse> {
        use AllowedMemberRoles::{All, Voters};
        let served_by = if request.get_ref().serializable { All } else { Voters };
        let credentials = self.admit_call("Range", served_by, &request)?;
        let request = request.into_inner();
        validate_range_request(&request)?;
        if request.serializable {
            self.server.wait_for_defrag().await;
        } else {
            self.server.wait_for_read_index().await?;
        }
        let caller = self.identify_caller(&credentials)?;
        let mut response = self.server.with_member(|member| {
            let state = member.state();
            state.auth.check_read(&caller, &request.key, &request.range_end)?;
            state.store.range(&request)
        })?;
        response.header = self.header_with_revision();
        Ok(Response::new(response))
    }

    type RangeStreamStream = ResponseStream<PbRangeStreamResponse>;

    async fn range_stream(
        &self,
        request: Request<PbRangeRequest>,
    ) -> RpcResult<Self::RangeStreamStream> {
        self.admit_call_for_voters("RangeStream", &request)?;
        Err(Failure::NotModelled("RangeStream").into())
    }

    async fn put(&self, request: Request<PbPutRequest>) -> RpcResult<PbPutResponse> {
        let credentials = self.admit_call_for_voters("Put", &request)?;
        let request = request.into_inner();
        check_put(&request)?;
        self.server.check_request_size(&request)?;
        self.enforce_quota(request.key.len() + request.value.len() + PUT_OVERHEAD_BYTES).await?;
        let applied = self.replicate_with_credentials(&credentials, Op::Put(request)).await?;
        let Applied::Put(mut response) = applied else { return Err(wrong_response_type()) };
        response.header = self.header_with_applied_revision(response.header);
        Ok(Response::new(response))
    }

    async fn delete_range(&self, request: Request<PbDeleteRequest>) -> RpcResult<PbDeleteResponse> {
        let credentials = self.admit_call_for_voters("DeleteRange", &request)?;
        let request = request.into_inner();
        if request.key.is_empty() {
            return Err(Failure::EmptyKey.into());
        }
        let applied = self.replicate_with_credentials(&credentials, Op::Delete(request)).await?;
        let Applied::Delete(mut response) = applied else {
            return Err(wrong_response_type());
        };
        response.header = self.header_with_applied_revision(response.header);
        Ok(Response::new(response))
    }

    async fn txn(&self, request: Request<PbTxnRequest>) -> RpcResult<PbTxnResponse> {
        let credentials = self.admit_call_for_voters("Txn", &request)?;
        let request = request.into_inner();
        let max_ops = self.server.with_member(|member| member.config().max_txn_ops);
        check_txn(&request, max_ops)?;
        self.server.check_request_size(&request)?;
        let mut response = if txn_writes(&request) {
            if txn_puts(&request) {
                self.enforce_quota(request.encoded_len()).await?;
            }
            match self.replicate_with_credentials(&credentials, Op::Txn(request)).await? {
                Applied::Txn(response) => response,
                _ => return Err(wrong_response_type()),
            }
        } else {
            self.server.wait_for_read_index().await?;
            let caller = self.identify_caller(&credentials)?;
            self.server.with_member(|member| {
                member.state().authorize_txn(&caller, &request)?;
                member.state().store.execute_read_only_txn(&request)
            })?
        };
        response.header = self.header_with_applied_revision(response.header);
        Ok(Response::new(response))
    }

    async fn compact(
        &self,
        request: Request<PbCompactionRequest>,
    ) -> RpcResult<PbCompactionResponse> {
        let credentials = self.admit_call_for_voters("Compact", &request)?;
        if self.server.quirks().asks_who_looks {
            self.require_root(&credentials)?;
        }
        self.server.replicate(Op::Compact(request.into_inner())).await?;
        Ok(Response::new(PbCompactionResponse { header: self.header_with_revision() }))
    }
}

impl GrpcApi {
    /// Rejects a write that would exceed the storage quota, and raises the cluster-wide NOSPACE alarm.
    pub(super) async fn enforce_quota(&self, bytes: usize) -> Result<(), Failure> {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        let (fits, id, raised) = self.server.with_member(|member| {
            let fits = member.db_size_bytes().saturating_add(bytes) < member.config().quota;
            (fits, member.id(), member.state().has_alarm(ALARM_NO_SPACE))
        });
        if fits {
            return Ok(());
        }
        if !raised {
            self.server.raise_alarm(id, ALARM_NO_SPACE).await?;
        }
        Err(Failure::NoSpace)
    }
}
