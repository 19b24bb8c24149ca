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

use super::{GrpcApi, RpcResult};
use crate::{
    auth::{AuthChange, AuthInfo, AuthOp, AuthResult, AuthStore, IssuedToken},
    command::Op,
    failure::Failure,
    state::Applied,
};

type HttpRequest = http::Request<Incoming>;
type HttpResponse = http::Response<Body>;

pub(super) const AUTH_PATH_PREFIX: &str = "/etcdserverpb.Auth/";

/// The auth token from a request's metadata, if any.
#[derive(Clone, Debug, Default)]
pub(super) struct Credentials {
    pub(super) token: Option<String>,
}

impl GrpcApi {
    /// Identifies the caller by token or client certificate, using this member's current auth state.
    pub(super) fn identify_caller(&self, credentials: &Credentials) -> Result<AuthInfo, Failure> {
        self.server.with_member(|member| {
            let auth = &member.state().auth;
            if let Some(token) = credentials.token.as_ref().filter(|_| auth.enabled) {
                return Ok(auth.authenticate_token(token)?);
            }
            let tls = member.config().tls.as_ref();
            let is_verified = tls.is_some_and(|tls| tls.trusted_ca_file.is_some());
            let name = self.client.as_ref().filter(|_| is_verified);
            Ok(name.map_or_else(AuthInfo::default, |name| auth.authenticate_certificate(name)))
        })
    }

    pub(super) async fn replicate_with_credentials(
        &self,
        credentials: &Credentials,
        op: Op,
    ) -> Result<Applied, Failure> {
        let caller = self.identify_caller(credentials)?;
        let is_enabled = self.server.with_member(|member| member.state().auth.enabled);
        let caller = (is_enabled || caller.revision > 0).then_some(caller);
        self.server.propose_as_caller_and_wait(caller, op).await
    }

    pub(super) fn require_root(&self, credentials: &Credentials) -> Result<(), Failure> {
        let caller = self.identify_caller(credentials)?;
        self.with_auth_state(|auth| auth.check_root_role(&caller))
    }

    /// Checks that the caller is authenticated. Older etcd releases skip this check.
    pub(super) fn require_authenticated(&self, credentials: &Credentials) -> Result<(), Failure> {
        if !self.server.quirks().asks_who_looks {
            return Ok(());
        }
        let caller = self.identify_caller(credentials)?;
        self.with_auth_state(|auth| auth.check_authenticated(&caller))
    }

    /// Converts an auth error to the gRPC status that etcd's Maintenance service returns. In some etcd releases, that
    /// service reports auth errors with the code `Unknown`.
    pub(super) fn map_auth_error_for_maintenance_rpc(
        &self,
        auth_result: Result<(), Failure>,
    ) -> Result<(), Status> {
        let translates = self.server.quirks().translates_refusals_in_maintenance;
        match auth_result {
            Err(Failure::Access(failure)) if !translates => {
                let message = failure.to_string().replace("etcdserver: ", "auth: ");
                Err(Status::new(Code::Unknown, message))
            }
            auth_result => Ok(auth_result?),
        }
    }

    fn with_auth_state<T>(
        &self,
        read: impl FnOnce(&AuthStore) -> AuthResult<T>,
    ) -> Result<T, Failure> {
        Ok(self.server.with_member(|member| read(&member.state().auth))?)
    }

    /// Serves an Auth call that changes the auth store. `op` builds the change, and `respond` the response.
    async fn serve_auth_write<A, B>(
        &self,
        method: &'static str,
        request: HttpRequest,
        op: fn(A) -> AuthOp,
        respond: fn(Option<PbResponseHeader>) -> B,
    ) -> HttpResponse
    where
        A: Message + Default + 'static,
        B: Message + Default + 'static,
    {
        let change = |request: Request<A>| async move {
            let credentials = self.admit_call_for_voters(method, &request)?;
            let op = Some(op(request.into_inner()));
            self.replicate_with_credentials(&credentials, Op::Auth(AuthChange { op })).await?;
            Ok(Response::new(respond(self.header_with_revision())))
        };
        serve_unary(request, change).await
    }

    /// Serves a read-only Auth call: waits until this member is up to date (ReadIndex), then calls `read`.
    async fn serve_auth_read<T, U>(
        &self,
        method: &'static str,
        request: &Request<T>,
        read: impl FnOnce(&AuthStore, &AuthInfo) -> AuthResult<U>,
    ) -> Result<(Option<PbResponseHeader>, U), Status> {
        let credentials = self.admit_call_for_voters(method, request)?;
        self.server.wait_for_read_index().await?;
        let caller = self.identify_caller(&credentials)?;
        let found = self.with_auth_state(|auth| read(auth, &caller))?;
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

async fn serve_unary<A, B, F, T>(request: HttpRequest, respond: F) -> HttpResponse
where
    A: Message + Default + 'static,
    B: Message + Default + 'static,
    F: FnMut(Request<A>) -> T + Send,
    T: Future<Output = RpcResult<B>> + Send,
{
    let mut grpc = Grpc::new(ProstCodec::<B, A>::default());
    grpc.unary(tower::service_fn(respond), request).await
}

impl GrpcApi {
    pub(super) async fn route_auth(&self, request: HttpRequest) -> HttpResponse {
        use AuthOp::*;
        let path = request.uri().path().to_owned();
        match path.strip_prefix(AUTH_PATH_PREFIX).unwrap_or_default() {
            "AuthEnable" => {
                let enable = |_: PbAuthEnableRequest| Enable(true);
                let respond = |header| PbAuthEnableResponse { header };
                self.serve_auth_write("AuthEnable", request, enable, respond).await
            }
            "AuthDisable" => {
                let disable = |_: PbAuthDisableRequest| Enable(false);
                let respond = |header| PbAuthDisableResponse { header };
                self.serve_auth_write("AuthDisable", request, disable, respond).await
            }
            "AuthStatus" => serve_unary(request, |it| self.auth_status(it)).await,
            "Authenticate" => serve_unary(request, |it| self.authenticate(it)).await,
            "UserAdd" => {
                let respond = |header| PbAuthUserAddResponse { header };
                self.serve_auth_write("UserAdd", request, UserAdd, respond).await
            }
            "UserGet" => serve_unary(request, |it| self.user_get(it)).await,
            "UserList" => serve_unary(request, |it| self.user_list(it)).await,
            "UserDelete" => {
                let respond = |header| PbAuthUserDeleteResponse { header };
                self.serve_auth_write("UserDelete", request, UserDelete, respond).await
            }
            "UserChangePassword" => {
                let respond = |header| PbAuthUserChangePasswordResponse { header };
                self.serve_auth_write("UserChangePassword", request, UserPassword, respond).await
            }
            "UserGrantRole" => {
                let respond = |header| PbAuthUserGrantRoleResponse { header };
                self.serve_auth_write("UserGrantRole", request, UserGrant, respond).await
            }
            "UserRevokeRole" => {
                let respond = |header| PbAuthUserRevokeRoleResponse { header };
                self.serve_auth_write("UserRevokeRole", request, UserRevoke, respond).await
            }
            "RoleAdd" => {
                let respond = |header| PbAuthRoleAddResponse { header };
                self.serve_auth_write("RoleAdd", request, RoleAdd, respond).await
            }
            "RoleGet" => serve_unary(request, |it| self.role_get(it)).await,
            "RoleList" => serve_unary(request, |it| self.role_list(it)).await,
            "RoleDelete" => {
                let respond = |header| PbAuthRoleDeleteResponse { header };
                self.serve_auth_write("RoleDelete", request, RoleDelete, respond).await
            }
            "RoleGrantPermission" => {
                let respond = |header| PbAuthRoleGrantPermissionResponse { header };
                self.serve_auth_write("RoleGrantPermission", request, RoleGrant, respond).await
            }
            "RoleRevokePermission" => {
                let respond = |header| PbAuthRoleRevokePermissionResponse { header };
                self.serve_auth_write("RoleRevokePermission", request, RoleRevoke, respond).await
            }
            _ => Status::unimplemented(format!("not modelled: {path}")).into_http(),
        }
    }

    async fn auth_status(
        &self,
        request: Request<AuthStatusRequest>,
    ) -> RpcResult<AuthStatusResponse> {
        let read = |auth: &AuthStore, caller: &AuthInfo| {
            auth.check_root_role(caller)?;
            Ok((auth.enabled, auth.revision()))
        };
        let (header, (enabled, revision)) =
            self.serve_auth_read("AuthStatus", &request, read).await?;
        Ok(Response::new(AuthStatusResponse { header, enabled, revision }))
    }

    async fn user_get(
        &self,
        request: Request<PbAuthUserGetRequest>,
    ) -> RpcResult<PbAuthUserGetResponse> {
        let name = request.get_ref().name.clone();
        let read = |auth: &AuthStore, caller: &AuthInfo| auth.user_roles(caller, &name);
        let (header, roles) = self.serve_auth_read("UserGet", &request, read).await?;
        Ok(Response::new(PbAuthUserGetResponse { header, roles }))
    }

    async fn user_list(
        &self,
        request: Request<PbAuthUserListRequest>,
    ) -> RpcResult<PbAuthUserListResponse> {
        let read =
            |auth: &AuthStore, it: &AuthInfo| auth.check_root_role(it).map(|()| auth.user_names());
        let (header, users) = self.serve_auth_read("UserList", &request, read).await?;
        Ok(Response::new(PbAuthUserListResponse { header, users }))
    }

    async fn role_get(
        &self,
        request: Request<PbAuthRoleGetRequest>,
    ) -> RpcResult<PbAuthRoleGetResponse> {
        let role = request.get_ref().role.clone();
        let read = |auth: &AuthStore, caller: &AuthInfo| auth.role_permissions(caller, &role);
        let (header, permissions) = self.serve_auth_read("RoleGet", &request, read).await?;
        let mut response = PbAuthRoleGetResponse { header, ..PbAuthRoleGetResponse::default() };
        for permission in permissions {
            // `etcd-client` does not export the permission type.
            response.perm.push(Default::default());
            if let Some(entry) = response.perm.last_mut() {
                (entry.perm_type, entry.key) = (permission.kind, permission.key);
                entry.range_end = permission.range_end;
            }
        }
        Ok(Response::new(response))
    }

    async fn role_list(
        &self,
        request: Request<PbAuthRoleListRequest>,
    ) -> RpcResult<PbAuthRoleListResponse> {
        let read =
            |auth: &AuthStore, it: &AuthInfo| auth.check_root_role(it).map(|()| auth.role_names());
        let (header, roles) = self.serve_auth_read("RoleList", &request, read).await?;
        Ok(Response::new(PbAuthRoleListResponse { header, roles }))
    }

    async fn authenticate(
        &self,
        request: Request<PbAuthenticateRequest>,
    ) -> RpcResult<PbAuthenticateResponse> {
        self.admit_call_for_voters("Authenticate", &request)?;
        let PbAuthenticateRequest { name: user, password } = request.into_inner();
        self.server.wait_for_read_index().await?;
        self.with_auth_state(|auth| auth.check_password(&user, &password))?;
        let number = self.server.with_member_mut(|member, _| member.generate_lease_id());
        let token = format!("{number:016x}.{number}");
        let login = IssuedToken { user, token: token.clone() };
        let op = Some(AuthOp::Login(login));
        self.server.replicate(Op::Auth(AuthChange { op })).await?;
        Ok(Response::new(PbAuthenticateResponse { header: self.header_with_revision(), token }))
    }
}
