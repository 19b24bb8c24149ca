//! Routes client calls to etcd's gRPC services.
//!
//! Also has the steps that all calls share: updating the call counts, rejecting calls that a learner or a leaderless
//! member must not serve, and building the response header.
//!
//! Invariants: every response header has the current cluster ID, member ID and term. A call that the simulator does not
//! support fails with the message "not modelled".

mod auth_service;
mod cluster;
mod kv;
mod lease;
mod maintenance;
mod watch;

use std::{pin::Pin, sync::Arc};

use etcd_client::proto::{
    PbClusterServer, PbKvServer, PbLeaseServer, PbMaintenanceServer, PbResponseHeader,
    PbWatchServer,
};
use http::{Request, Response};
use hyper::body::Incoming;
use tonic::{Code, Status, body::Body, codegen::Service, server::NamedService};

use auth_service::{AUTH_PATH_PREFIX, Credentials};

use super::{failure::Failure, member::Member, server::Server};

type RpcResult<T> = Result<tonic::Response<T>, Status>;
type ResponseStream<T> = Pin<Box<dyn futures::Stream<Item = Result<T, Status>> + Send>>;

#[derive(Clone)]
pub(super) struct GrpcApi {
    server: Arc<Server>,
    /// The common name in the caller's client certificate.
    client: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AllowedMemberRoles {
    All,
    Voters,
}

impl GrpcApi {
    pub(super) fn new(server: Arc<Server>) -> Self {
        Self { server, client: None }
    }

    pub(super) fn with_client_common_name(self, client: Option<String>) -> Self {
        Self { client, ..self }
    }

    pub(super) async fn route(&self, request: Request<Incoming>) -> Response<Body> {
        let path = request.uri().path().to_owned();
        let service = path.split('/').nth(1).unwrap_or_default();
        let this = self.clone();
        match service {
            _ if service == PbKvServer::<Self>::NAME => {
                let limit = self.server.with_member(|member| member.config().max_request_bytes)
                    + GRPC_OVERHEAD_BYTES;
                let service = PbKvServer::new(this).max_decoding_message_size(limit);
                translate_message_size_error(call_service(service, request).await)
            }
            _ if service == PbClusterServer::<Self>::NAME => {
                call_service(PbClusterServer::new(this), request).await
            }
            _ if service == PbMaintenanceServer::<Self>::NAME => {
                call_service(PbMaintenanceServer::new(this), request).await
            }
            _ if service == PbLeaseServer::<Self>::NAME => {
                call_service(PbLeaseServer::new(this), request).await
            }
            _ if service == PbWatchServer::<Self>::NAME => {
                call_service(PbWatchServer::new(this), request).await
            }
            _ if path.starts_with(AUTH_PATH_PREFIX) => this.route_auth(request).await,
            _ => Status::unimplemented(format!("not modelled: {path}")).into_http(),
        }
    }

    /// Records a gRPC call in the call counts, and returns the caller's credentials. Fails if this member is a learner,
    /// or if the client set `require-leader` and there is no leader.
    fn admit_call_for_voters<T>(
        &self,
        method: &'static str,
        request: &tonic::Request<T>,
    ) -> Result<Credentials, Failure> {
        self.admit_call(method, AllowedMemberRoles::Voters, request)
    }

    /// Runs the first steps of a gRPC call: records the call in the call counts, and returns the caller's credentials.
    /// Fails if this member is a learner and `served_by` allows only voters.
    /// Also fails if the client set `require-leader` and this member knows no leader.
    fn admit_call<T>(
        &self,
        method: &'static str,
        served_by: AllowedMemberRoles,
        request: &tonic::Request<T>,
    ) -> Result<Credentials, Failure> {
        self.server.process().record_grpc_call(method);
        let wants_leader = requires_leader(request);
        self.server.with_member(|member| {
            if served_by == AllowedMemberRoles::Voters && member.is_learner() {
                return Err(Failure::LearnerRefuses(member.version_quirks().learner_refusal));
            }
            if wants_leader && member.leader() == 0 {
                return Err(Failure::NoLeader);
            }
            Ok(())
        })?;
        let token = request.metadata().get("token");
        let token = token.or_else(|| request.metadata().get("authorization"));
        Ok(Credentials { token: token.and_then(|it| Some(it.to_str().ok()?.to_owned())) })
    }

    /// Returns a response header without a revision, as used by cluster and maintenance calls.
    fn header_without_revision(&self) -> Option<PbResponseHeader> {
        self.server.with_member(|member| Some(response_header(member)))
    }

    /// Returns the response header for a write, with the revision at which the write was applied. If `applied_header`
    /// is `None`, uses the store's current revision.
    fn header_with_applied_revision(
        &self,
        applied_header: Option<PbResponseHeader>,
    ) -> Option<PbResponseHeader> {
        self.server.with_member(|member| {
            let revision = applied_header.map_or(member.state().store.revision(), |it| it.revision);
            Some(PbResponseHeader { revision, ..response_header(member) })
        })
    }

    fn header_with_revision(&self) -> Option<PbResponseHeader> {
        self.header_with_applied_revision(None)
    }
}

/// Whether the client set `require-leader`, so that the call fails while there is no leader.
fn requires_leader<T>(request: &tonic::Request<T>) -> bool {
    request.metadata().get("hasleader").is_some_and(|value| value == "true")
}

/// Rewrites tonic's "message too large" error as the one that grpc-go returns. Other responses pass through.
fn translate_message_size_error(response: Response<Body>) -> Response<Body> {
    let status = Status::from_header_map(response.headers());
    let Some(status) = status.filter(|it| it.code() == Code::OutOfRange) else { return response };
    let text = status.message();
    let Some((_, found)) = text.split_once("too large: found ") else { return response };
    let Some((_, limit)) = text.split_once("the limit is: ") else { return response };
    let number = |text: &str| text.split(' ').next().unwrap_or_default().to_owned();
    let (found, limit) = (number(found), number(limit));
    let message = format!("grpc: received message larger than max ({found} vs. {limit})");
    Status::resource_exhausted(message).into_http()
}

/// Bytes that gRPC accepts beyond etcd's maximum request size.
const GRPC_OVERHEAD_BYTES: usize = 512 << 10;

fn response_header(member: &Member) -> PbResponseHeader {
    let (cluster_id, member_id) = (member.state().cluster, member.id());
    PbResponseHeader { cluster_id, member_id, revision: 0, raft_term: member.term() }
}

async fn call_service<S>(mut service: S, request: Request<Incoming>) -> Response<Body>
where
    S: Service<Request<Incoming>, Response = Response<Body>, Error = std::convert::Infallible>,
{
    // tonic's services are always ready, and cannot fail: failures are statuses.
    let Ok(response) = service.call(request).await;
    response
}

/// Returns the error for a simulator bug: applying a request produced the response of a different request type.
fn wrong_response_type() -> Status {
    Status::internal(
        "simulator bug: the result of an applied command does not match the request type",
    )
}
