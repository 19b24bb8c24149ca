//! The state that the mock members of one etcd cluster share: its TLS configuration, users and roles.

use std::{collections::BTreeMap, sync::Arc};

use prost::Message as _;
use rustls::ServerConfig;
use tonic::Code;

/// A generic etcd Auth request: the name of a user or role, and optionally the role or permission to grant.
#[derive(prost::Message)]
struct AuthRequest {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    grant: Vec<u8>,
}

type GrantsByUserOrRoleName = BTreeMap<Vec<u8>, Vec<Vec<u8>>>;

pub(super) type GrpcResult<T> = Result<T, (Code, &'static str)>;

#[derive(Default)]
pub(super) struct SharedTlsAndAuthState {
    /// The TLS configuration, and the version of the Secret that it was built from.
    pub(super) tls: Option<(u64, Arc<ServerConfig>)>,
    is_auth_enabled: bool,
    users: GrantsByUserOrRoleName,
    roles: GrantsByUserOrRoleName,
}

impl SharedTlsAndAuthState {
    pub(super) fn handle_auth_call(
        &mut self,
        method: &str,
        message: &[u8],
    ) -> GrpcResult<Vec<Vec<u8>>> {
        let request = AuthRequest::decode(message);
        let AuthRequest { name, grant } =
            request.map_err(|_| (Code::Internal, "invalid request"))?;
        let grants = if method.starts_with("User") { &mut self.users } else { &mut self.roles };
        match method {
            "Authenticate" if self.is_auth_enabled => {
                let message = "etcdserver: authentication failed, invalid user ID or password";
                return Err((Code::InvalidArgument, message));
            }
            "Authenticate" => {
                let message = "etcdserver: authentication is not enabled";
                return Err((Code::FailedPrecondition, message));
            }
            "UserList" | "RoleList" => return Ok(grants.keys().cloned().collect()),
            "UserGet" | "RoleGet" => return Ok(grants.get(&name).cloned().unwrap_or_default()),
            "UserAdd" | "RoleAdd" => drop(grants.insert(name, Vec::new())),
            "UserGrantRole" | "RoleGrantPermission" => grants.entry(name).or_default().push(grant),
            "AuthEnable" => self.is_auth_enabled = true,
            _ => {
                let message =
                    "the benchmark's mock etcd server does not implement this gRPC method";
                return Err((Code::Unimplemented, message));
            }
        }
        Ok(Vec::new())
    }
}
