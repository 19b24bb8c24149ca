//! The Maintenance gRPC service: status, alarms, defragmentation, hashes, snapshots, leader transfer and downgrade.
//!
//! `Status` responds even when the cluster has no quorum.

use etcd_client::proto::{
    PbAlarmMember, PbAlarmRequest, PbAlarmResponse, PbDefragmentRequest, PbDefragmentResponse,
    PbDowngradeInfo, PbDowngradeRequest, PbDowngradeResponse, PbHashKvRequest, PbHashKvResponse,
    PbHashRequest, PbHashResponse, PbMaintenanceService, PbMoveLeaderRequest, PbMoveLeaderResponse,
    PbSnapshotRequest, PbSnapshotResponse, PbStatusRequest, PbStatusResponse,
};
use tonic::{Request, Response, Status};

use super::{
    AllowedMemberRoles, GrpcApi, ResponseStream, RpcResult, response_header, wrong_response_type,
};
use crate::{
    command::Op,
    database_file,
    failure::Failure,
    member::Member,
    state::{ALARM_NO_SPACE, Applied},
    version::Version,
};

/// The value of `DowngradeRequest.action` that means `VALIDATE`: check the target version, but start no downgrade. The
/// other actions are `ENABLE` (1) and `CANCEL` (2).
const DOWNGRADE_VALIDATE: i32 = 0;
const DOWNGRADE_CANCEL: i32 = 2;

const SNAPSHOT_CHUNK_BYTES: usize = 32 * 1024;

#[tonic::async_trait]
impl PbMaintenanceService for GrpcApi {
    async fn status(&self, request: Request<PbStatusRequest>) -> RpcResult<PbStatusResponse> {
        let credentials = self.admit_call("Status", AllowedMemberRoles::All, &request)?;
        self.map_auth_error_for_maintenance_rpc(self.require_authenticated(&credentials))?;
        Ok(Response::new(self.server.with_member(status_response)))
    }

    async fn alarm(&self, request: Request<PbAlarmRequest>) -> RpcResult<PbAlarmResponse> {
        let credentials = self.admit_call_for_voters("Alarm", &request)?;
        if request.get_ref().action == 0 {
            self.map_auth_error_for_maintenance_rpc(self.require_authenticated(&credentials))?;
        } else if self.server.quirks().asks_who_looks {
            self.map_auth_error_for_maintenance_rpc(self.require_root(&credentials))?;
        }
        let op = Op::Alarm(request.into_inner());
        let Applied::Alarm(mut response) = self.server.replicate(op).await? else {
            return Err(wrong_response_type());
        };
        response.header = self.header_with_revision();
        Ok(Response::new(response))
    }

    async fn defragment(
        &self,
        request: Request<PbDefragmentRequest>,
    ) -> RpcResult<PbDefragmentResponse> {
        self.authorize_root_call("Defragment", &request)?;
        self.server.defragment().await;
        Ok(Response::new(PbDefragmentResponse::default()))
    }

    async fn hash(&self, request: Request<PbHashRequest>) -> RpcResult<PbHashResponse> {
        self.authorize_root_call("Hash", &request)?;
        let header = self.header_with_revision();
        let store_hash = |member: &Member| {
            let store = &member.state().store;
            store.hash_kv(store.revision())
        };
        Ok(Response::new(PbHashResponse { header, hash: self.server.with_member(store_hash) }))
    }

    async fn hash_kv(&self, request: Request<PbHashKvRequest>) -> RpcResult<PbHashKvResponse> {
        self.authorize_root_call("HashKV", &request)?;
        let requested = request.into_inner().revision;
        self.server.wait_for_defrag().await;
        let header = self.header_with_revision();
        let has_revision = self.server.quirks().tells_storage;
        let (revision, compacted, hash) = self.server.with_member(|member| {
            let store = &member.state().store;
            let revision = if requested > 0 { requested } else { store.revision() };
            if revision > store.revision() {
                return Err(Failure::FutureRevision);
            }
            if revision < store.compact_revision() {
                return Err(Failure::Compacted);
            }
            Ok((revision, store.compact_revision(), store.hash_kv(revision)))
        })?;
        // etcd reports -1 before the first compaction.
        let compact_revision = if compacted > 0 { compacted } else { -1 };
        let hash_revision = if has_revision { revision } else { 0 };
        Ok(Response::new(PbHashKvResponse { header, hash, compact_revision, hash_revision }))
    }

    type SnapshotStream = ResponseStream<PbSnapshotResponse>;

    /// Streams the state in etcd's database file format, followed by the SHA-256 checksum that clients verify.
    async fn snapshot(
        &self,
        request: Request<PbSnapshotRequest>,
    ) -> RpcResult<Self::SnapshotStream> {
        let credentials = self.admit_call("Snapshot", AllowedMemberRoles::All, &request)?;
        self.map_auth_error_for_maintenance_rpc(self.require_root(&credentials))?;
        self.server.wait_for_defrag().await;
        self.server.with_member_mut(|member, _| member.commit_database());
        let (state, version) = self.server.with_member(database_file::encode_snapshot_file);
        let version = version.map_or_else(String::new, |it| it.to_cluster_version().to_string());
        let total = state.len();
        let chunks = state.chunks(SNAPSHOT_CHUNK_BYTES).enumerate().map(|(index, chunk)| {
            let sent = (index * SNAPSHOT_CHUNK_BYTES + chunk.len()).min(total);
            Ok(PbSnapshotResponse {
                header: None,
                remaining_bytes: (total - sent) as u64,
                blob: chunk.to_vec(),
                version: version.clone(),
            })
        });
        let chunks: Vec<_> = chunks.collect();
        Ok(Response::new(Box::pin(futures::stream::iter(chunks))))
    }

    async fn move_leader(
        &self,
        request: Request<PbMoveLeaderRequest>,
    ) -> RpcResult<PbMoveLeaderResponse> {
        self.authorize_root_call("MoveLeader", &request)?;
        if !self.server.with_member(Member::is_leader) {
            return Err(Failure::NotLeader.into());
        }
        self.server.move_leader(request.into_inner().target_id).await?;
        Ok(Response::new(PbMoveLeaderResponse::default()))
    }

    async fn downgrade(
        &self,
        request: Request<PbDowngradeRequest>,
    ) -> RpcResult<PbDowngradeResponse> {
        self.authorize_root_call("Downgrade", &request)?;
        let request = request.into_inner();
        self.server.wait_for_read_index().await?;
        if !self.server.quirks().tells_storage {
            let feature = "the Downgrade RPC on etcd versions older than 3.6";
            return Err(Failure::NotModelled(feature).into());
        }
        let (cluster, enabled) = self.server.with_member(|member| {
            let state = member.state();
            (state.cluster_version.clone().unwrap_or_default(), state.downgrade.is_some())
        });
        let current: Version = cluster.parse().map_err(|_| wrong_response_type())?;
        let op = if request.action == DOWNGRADE_CANCEL {
            (enabled.then(String::new)).ok_or(Failure::NoDowngrade)?
        } else {
            let target = format!("{}.0", request.version.trim_end_matches(".0"));
            let one_back =
                Version::new(current.major, current.minor.saturating_sub(1), 0).to_string();
            if target != one_back {
                return Err(Failure::WrongDowngrade.into());
            }
            if enabled {
                return Err(Failure::DowngradeInProgress.into());
            }
            target
        };
        if request.action != DOWNGRADE_VALIDATE {
            self.server.replicate(Op::Downgrade(op)).await?;
        }
        let version = format!("{}.{}", current.major, current.minor);
        Ok(Response::new(PbDowngradeResponse { header: self.header_with_revision(), version }))
    }
}

impl GrpcApi {
    /// Checks a Maintenance call as [`Self::admit_call_for_voters`] does, and also requires the root role.
    fn authorize_root_call<T>(
        &self,
        method: &'static str,
        request: &Request<T>,
    ) -> Result<(), Status> {
        let credentials = self.admit_call_for_voters(method, request)?;
        self.map_auth_error_for_maintenance_rpc(self.require_root(&credentials))
    }
}

fn status_response(member: &Member) -> PbStatusResponse {
    let (state, version) = (member.state(), member.version());
    let leader = member.leader();
    let blanks = member.version_quirks().blanks_around_alarms;
    let mut errors: Vec<String> =
        state.alarms().iter().map(|alarm| format_alarm(alarm, blanks)).collect();
    if leader == 0 {
        errors.insert(0, Failure::NoLeader.to_string());
    }
    let mut header = response_header(member);
    header.revision = state.store.revision();
    let mut response = PbStatusResponse {
        header: Some(header),
        version: version.to_string(),
        db_size: member.db_size_bytes(),
        leader,
        raft_index: member.commit_index(),
        raft_term: member.term(),
        raft_applied_index: member.applied_index(),
        errors,
        db_size_in_use: member.db_size_in_use_bytes(),
        is_learner: member.is_learner(),
        ..PbStatusResponse::default()
    };
    if member.version_quirks().tells_storage {
        let format = member.storage_version().unwrap_or_else(|| version.to_cluster_version());
        response.storage_version = format.to_string();
        response.db_size_quota = member.config().quota;
        response.downgrade_info = Some(PbDowngradeInfo {
            enabled: state.downgrade.is_some(),
            target_version: state.downgrade.clone().unwrap_or_default(),
        });
    }
    response
}

/// Formats an alarm in Go's protobuf text format, such as `memberID:1 alarm:NOSPACE`. Omits a member ID of 0. Puts
/// `separator` between the two fields, and `suffix` at the end.
fn format_alarm(alarm: &PbAlarmMember, (separator, suffix): (&str, &str)) -> String {
    let kind = if alarm.alarm == ALARM_NO_SPACE { "NOSPACE" } else { "CORRUPT" };
    match alarm.member_id {
        0 => format!("alarm:{kind}{suffix}"),
        id => format!("memberID:{id}{separator}alarm:{kind}{suffix}"),
    }
}
