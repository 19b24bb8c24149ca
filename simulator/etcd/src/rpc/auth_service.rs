//! The Auth gRPC service, and authentication of callers by token or client certificate.
//!
//! Invariants: a certificate identifies a user only if the member verifies client certificates against a CA.

use etcd_client::proto::{
    PbAuthDisableRequest, PbAuthDisableResponse, PbAuthEnableRequest, PbAuthEnableResponse,
    PbAuthRoleAddResponse, PbAuthRoleDeleteResponse, PbAuthRoleGetRequest, PbAuthRoleGetResponse,
    PbAuthRoleGrantPermissionResponse, PbAuthRoleListRequest, PbAuthRoleListResponse,
    PbAuthRoleRevokePermissionResponse, PbAuthUserAddResponse, PbAuthUserChangePasswordResponse,
    PbAuthUserDeleteResponse, PbAuthUserGetRequest, PbAuthUserGetResponse,
    PbAuthUserGrantRoleResponse, PbAuthUserListRequest, PbAuthUserListResponse,
    PbAuthUserRevokeRoleResponse, PbAuthenticateRequest, PbAuthenticateResponse, PbResponseHeader,
};
use hyper::body::Incoming;
use prost::Message;
use tonic::{Code, Request, Response, Status, body::Body, server::Grpc};
use tonic_prost::ProstCodec;

use super::{GrpcApi, LearnerPolicy, RpcResult};
use crate::{
    auth::{AuthChange, AuthFailure, AuthInfo, AuthOp, AuthStore, Login},
    command::Op,
    failure::Failure,
    state::Applied,
};

/// Path prefix of the Auth service's methods.
pub(super) const AUTH_PATH_PREFIX: &str = "/etcdserverpb.Auth/";

/// The auth token from a request's metadata, if any.
#[derive(Clone, Debug, Default)]
pub(super) struct Credentials {
    pub(super) token: Option<String>,
}

impl GrpcApi {
    /// Identifies the caller by token or client certificate, using this member's current auth state.
    pub(super) fn identify_caller(&self, who: &Credentials) -> Result<AuthInfo, Failure> {
        self.server.with_member(|member| {
            let auth = &member.state().auth;
            if let Some(token) = who.token.as_ref().filter(|_| auth.enabled) {
                return Ok(auth.authenticate_token(token)?);
            }
            let tls = member.config().tls.as_ref();
            let counts = tls.is_some_and(|tls| tls.authorities.is_some());
            let name = self.client.as_ref().filter(|_| counts);
            Ok(name.map_or_else(AuthInfo::default, |name| auth.authenticate_certificate(name)))
        })
    }

    /// Replicates `op` through Raft on behalf of the caller.
    pub(super) async fn replicate_as_caller(
        &self,
        who: &Credentials,
        op: Op,
    ) -> Result<Applied, Failure> {
        let asker = self.identify_caller(who)?;
        let asks = self.server.with_member(|member| member.state().auth.enabled);
        let asker = (asks || asker.revision > 0).then_some(asker);
        self.server.replicate_as(asker, op).await
    }

    pub(super) fn require_root(&self, who: &Credentials) -> Result<(), Failure> {
        let asker = self.identify_caller(who)?;
        self.with_auth_state(|auth| auth.check_root(&asker))
    }

    /// Checks that the caller is authenticated. Older etcd releases skip this check.
    pub(super) fn require_authenticated(&self, who: &Credentials) -> Result<(), Failure> {
        if !self.server.with_member(|member| member.quirks().asks_who_looks) {
            return Ok(());
        }
        let asker = self.identify_caller(who)?;
        self.with_auth_state(|auth| auth.check_authenticated(&asker))
    }

    /// Converts an auth error to the status that this etcd release's Maintenance service returns.
    pub(super) fn to_maintenance_status(&self, checked: Result<(), Failure>) -> Result<(), Status> {
        let translates =
            |member: &super::Member| member.quirks().translates_refusals_in_maintenance;
        match checked {
            Err(Failure::Access(failure)) if !self.server.with_member(translates) => {
                let told = failure.to_string();
                let told = told.replace("etcdserver: ", "auth: ");
                Err(Status::new(Code::Unknown, told))
            }
            checked => Ok(checked?),
        }
    }

    fn with_auth_state<T>(
        &self,
        look: impl FnOnce(&AuthStore) -> Result<T, AuthFailure>,
    ) -> Result<T, Failure> {
        Ok(self.server.with_member(|member| look(&member.state().auth))?)
    }

    /// Handles an Auth call that changes state and responds with only a header.
    async fn handle_auth_write<A, B>(
        &self,
        method: &'static str,
        request: http::Request<Incoming>,
        op: fn(A) -> AuthOp,
        answer: fn(Option<PbResponseHeader>) -> B,
    ) -> http::Response<Body>
    where
        A: Message + Default + 'static,
        B: Message + Default + 'static,
    {
        let change = |request: Request<A>| async move {
            let who = self.admit_request(method, LearnerPolicy::Refuses, &request)?;
            let op = Some(op(request.into_inner()));
            self.replicate_as_caller(&who, Op::Auth(AuthChange { op })).await?;
            Ok(Response::new(answer(self.header_with_revision())))
        };
        serve_unary(request, change).await
    }

    /// Handles a read-only Auth call: runs `look` on the auth state after a linearizable read.
    async fn handle_auth_read<T, U>(
        &self,
        method: &'static str,
        request: &Request<T>,
        look: impl FnOnce(&AuthStore, &AuthInfo) -> Result<U, AuthFailure>,
    ) -> Result<(Option<PbResponseHeader>, U), Status> {
        let who = self.admit_request(method, LearnerPolicy::Refuses, request)?;
        self.server.wait_for_read_index().await?;
        let asker = self.identify_caller(&who)?;
        let found = self.with_auth_state(|auth| look(auth, &asker))?;
        Ok((self.header_with_revision(), found))
    }
}

/// Request of the `AuthStatus` call. Defined here because `etcd-client` does not export it.
#[derive(Clone, Copy, PartialEq, prost::Message)]
struct AuthStatusRequest {}

#[derive(Clone, PartialEq, prost::Message)]
struct AuthStatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<PbResponseHeader>,
    #[prost(bool, tag = "2")]
    enabled: bool,
    #[prost(uint64, tag = "3")]
    revision: u64,
}

/// Serves one unary gRPC call with the handler `answer`.
async fn serve_unary<A, B, F, T>(
    request: http::Request<Incoming>,
    answer: F,
) -> http::Response<Body>
where
    A: Message + Default + 'static,
    B: Message + Default + 'static,
    F: FnMut(Request<A>) -> T + Send,
    T: Future<Output = RpcResult<B>> + Send,
{
    let mut grpc = Grpc::new(ProstCodec::<B, A>::default());
    grpc.unary(tower::service_fn(answer), request).await
}

impl GrpcApi {
    /// Routes a request to its method of the Auth service.
    #[expect(clippy::too_many_lines, reason = "one arm for each call")]
    pub(super) async fn route_auth(
        &self,
        request: http::Request<Incoming>,
    ) -> http::Response<Body> {
        let path = request.uri().path().to_owned();
        match path.strip_prefix(AUTH_PATH_PREFIX).unwrap_or_default() {
            "AuthEnable" => {
                let answer = |header| PbAuthEnableResponse { header };
                self.handle_auth_write(
                    "AuthEnable",
                    request,
                    |_: PbAuthEnableRequest| AuthOp::Enable(true),
                    answer,
                )
                .await
            }
            "AuthDisable" => {
                let answer = |header| PbAuthDisableResponse { header };
                self.handle_auth_write(
                    "AuthDisable",
                    request,
                    |_: PbAuthDisableRequest| AuthOp::Enable(false),
                    answer,
                )
                .await
            }
            "AuthStatus" => serve_unary(request, |it| self.auth_status(it)).await,
            "Authenticate" => serve_unary(request, |it| self.authenticate(it)).await,
            "UserAdd" => {
                let answer = |header| PbAuthUserAddResponse { header };
                self.handle_auth_write("UserAdd", request, AuthOp::UserAdd, answer).await
            }
            "UserGet" => serve_unary(request, |it| self.user_get(it)).await,
            "UserList" => serve_unary(request, |it| self.user_list(it)).await,
            "UserDelete" => {
                let answer = |header| PbAuthUserDeleteResponse { header };
                self.handle_auth_write("UserDelete", request, AuthOp::UserDelete, answer).await
            }
            "UserChangePassword" => {
                let answer = |header| PbAuthUserChangePasswordResponse { header };
                self.handle_auth_write("UserChangePassword", request, AuthOp::UserPassword, answer)
                    .await
            }
            "UserGrantRole" => {
                let answer = |header| PbAuthUserGrantRoleResponse { header };
                self.handle_auth_write("UserGrantRole", request, AuthOp::UserGrant, answer).await
            }
            "UserRevokeRole" => {
                let answer = |header| PbAuthUserRevokeRoleResponse { header };
                self.handle_auth_write("UserRevokeRole", request, AuthOp::UserRevoke, answer).await
            }
            "RoleAdd" => {
                let answer = |header| PbAuthRoleAddResponse { header };
                self.handle_auth_write("RoleAdd", request, AuthOp::RoleAdd, answer).await
            }
            "RoleGet" => serve_unary(request, |it| self.role_get(it)).await,
            "RoleList" => serve_unary(request, |it| self.role_list(it)).await,
            "RoleDelete" => {
                let answer = |header| PbAuthRoleDeleteResponse { header };
                self.handle_auth_write("RoleDelete", request, AuthOp::RoleDelete, answer).await
            }
            "RoleGrantPermission" => {
                let answer = |header| PbAuthRoleGrantPermissionResponse { header };
                self.handle_auth_write("RoleGrantPermission", request, AuthOp::RoleGrant, answer)
                    .await
            }
            "RoleRevokePermission" => {
                let answer = |header| PbAuthRoleRevokePermissionResponse { header };
                self.handle_auth_write("RoleRevokePermission", request, AuthOp::RoleRevoke, answer)
                    .await
            }
            _ => Status::unimplemented(format!("not modelled: {path}")).into_http(),
        }
    }

    async fn auth_status(
        &self,
        request: Request<AuthStatusRequest>,
    ) -> RpcResult<AuthStatusResponse> {
        let look = |auth: &AuthStore, asker: &AuthInfo| {
            auth.check_root(asker)?;
            Ok((auth.enabled, auth.revision()))
        };
        let (header, (enabled, revision)) =
            self.handle_auth_read("AuthStatus", &request, look).await?;
        Ok(Response::new(AuthStatusResponse { header, enabled, revision }))
    }

    async fn user_get(
        &self,
        request: Request<PbAuthUserGetRequest>,
    ) -> RpcResult<PbAuthUserGetResponse> {
        let name = request.get_ref().name.clone();
        let look = |auth: &AuthStore, asker: &AuthInfo| auth.user_roles(asker, &name);
        let (header, roles) = self.handle_auth_read("UserGet", &request, look).await?;
        Ok(Response::new(PbAuthUserGetResponse { header, roles }))
    }

    async fn user_list(
        &self,
        request: Request<PbAuthUserListRequest>,
    ) -> RpcResult<PbAuthUserListResponse> {
        let look =
            |auth: &AuthStore, asker: &AuthInfo| auth.check_root(asker).map(|()| auth.user_names());
        let (header, users) = self.handle_auth_read("UserList", &request, look).await?;
        Ok(Response::new(PbAuthUserListResponse { header, users }))
    }

    async fn role_get(
        &self,
        request: Request<PbAuthRoleGetRequest>,
    ) -> RpcResult<PbAuthRoleGetResponse> {
        let role = request.get_ref().role.clone();
        let look = |auth: &AuthStore, asker: &AuthInfo| auth.role_permissions(asker, &role);
        let (header, permissions) = self.handle_auth_read("RoleGet", &request, look).await?;
        let mut response = PbAuthRoleGetResponse { header, ..PbAuthRoleGetResponse::default() };
        for permission in permissions {
            // `etcd-client` does not export the permission type.
            response.perm.push(Default::default());
            if let Some(told) = response.perm.last_mut() {
                (told.perm_type, told.key) = (permission.kind, permission.key);
                told.range_end = permission.range_end;
            }
        }
        Ok(Response::new(response))
    }

    async fn role_list(
        &self,
        request: Request<PbAuthRoleListRequest>,
    ) -> RpcResult<PbAuthRoleListResponse> {
        let look =
            |auth: &AuthStore, asker: &AuthInfo| auth.check_root(asker).map(|()| auth.role_names());
        let (header, roles) = self.handle_auth_read("RoleList", &request, look).await?;
        Ok(Response::new(PbAuthRoleListResponse { header, roles }))
    }

    async fn authenticate(
        &self,
        request: Request<PbAuthenticateRequest>,
    ) -> RpcResult<PbAuthenticateResponse> {
        self.admit_request("Authenticate", LearnerPolicy::Refuses, &request)?;
        let PbAuthenticateRequest { name: user, password } = request.into_inner();
        self.server.wait_for_read_index().await?;
        self.with_auth_state(|auth| auth.check_password(&user, &password))?;
        let number = self.server.with_member_mut(|member, _| member.generate_lease_id());
        let token = format!("{number:016x}.{number}");
        let login = Login { user, token: token.clone() };
        let op = Some(AuthOp::Login(login));
        self.server.replicate(Op::Auth(AuthChange { op })).await?;
        Ok(Response::new(PbAuthenticateResponse { header: self.header_with_revision(), token }))
    }
}
