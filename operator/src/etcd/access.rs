//! Client calls for etcd's Auth service: users, roles and permissions.
//!
//! Invariants: the users that the operator creates are identified by the name in their client certificate and have no password.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

use etcd_client::{PermissionType, RoleRevokePermissionOptions, UserAddOptions};

use super::{EtcdCallError, MemberClient, call_with_quorum_timeout, call_with_timeout};
use crate::api::Access;

/// Name prefix of the roles that the operator creates. Such a role is deleted when its EtcdUser is gone.
pub(crate) const MANAGED_ROLE_PREFIX: &str = "etcd-operator/";
/// Common name of the client certificate that all applications share.
pub(crate) const SHARED_CLIENT_USER_NAME: &str = "client";

/// Timeout for a login, which needs quorum. Its bcrypt check can take seconds on a member with a low CPU limit.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoginOutcome {
    /// The login succeeded, or authentication is disabled.
    Admitted,
    Rejected,
    /// The login timed out, because the member is overloaded or has no quorum.
    TimedOut,
    /// The login failed for another reason.
    Unknown,
}

impl LoginOutcome {
    fn from_result(result: Result<(), EtcdCallError>) -> Self {
        match result.map_err(infer_auth_enabled) {
            Ok(()) | Err(Ok(false)) => Self::Admitted,
            Err(Ok(true)) => Self::Rejected,
            Err(Err(EtcdCallError::Undecided(_))) => Self::TimedOut,
            Err(Err(_)) => Self::Unknown,
        }
    }
}

/// An etcd key range `[first, end)`. If `end` is empty, the range is the single key `first`. If `end` is one zero byte,
/// the range has no upper bound.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyRange {
    /// The first key of the range, inclusive.
    pub first: Vec<u8>,
    /// The end of the range, exclusive.
    pub end: Vec<u8>,
}

impl KeyRange {
    #[must_use]
    pub(crate) fn single_key(key: &str) -> Self {
        Self { first: key.into(), end: Vec::new() }
    }

    #[must_use]
    pub(crate) fn from_prefix(prefix: &str) -> Self {
        // Keys are never empty, and etcd rejects an empty range start.
        let first = if prefix.is_empty() { "\0" } else { prefix };
        let mut end = prefix.as_bytes().to_vec();
        while end.pop_if(|last| *last == u8::MAX).is_some() {}
        match end.last_mut() {
            Some(last) => *last += 1,
            None => end.push(0),
        }
        Self { first: first.into(), end }
    }
}

pub(crate) type Permissions = BTreeMap<KeyRange, Access>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AccessChange {
    /// Adds a role without permissions.
    AddRole(String),
    /// Deletes a role, which revokes it from all users.
    DeleteRole(String),
    /// Grants a role access to a key range, replacing any existing permission for the same range.
    Grant(String, KeyRange, Access),
    /// Revokes a role's permission for a key range.
    Revoke(String, KeyRange),
    /// Adds a user without a password.
    AddUser(String),
    DeleteUser(String),
    GiveRole {
        user: String,
        role: String,
    },
    Enable,
    Disable,
}

impl AccessChange {
    /// Whether this change deletes a role or user, revokes a permission, or disables authentication.
    pub(crate) fn removes_access(&self) -> bool {
        matches!(self, Self::DeleteRole(_) | Self::Revoke(..) | Self::DeleteUser(_) | Self::Disable)
    }
}

impl fmt::Display for AccessChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddRole(role) => write!(f, "add role {role}"),
            Self::DeleteRole(role) => write!(f, "delete role {role}"),
            Self::Grant(role, ..) => write!(f, "grant a permission to role {role}"),
            Self::Revoke(role, _) => write!(f, "revoke a permission of role {role}"),
            Self::AddUser(user) => write!(f, "add user {user}"),
            Self::DeleteUser(user) => write!(f, "delete user {user}"),
            Self::GiveRole { user, role } => write!(f, "grant user {user} the role {role}"),
            Self::Enable => f.write_str("enable authentication"),
            Self::Disable => f.write_str("disable authentication"),
        }
    }
}

/// A dummy user name and password, used to test whether authentication is enabled. It is not `""`, because etcd rejects
/// an empty name.
const DUMMY_LOGIN_USER_NAME: &str = "?";

/// Infers from a failed login whether etcd authentication is enabled. Any unrelated error, such as a timeout, is
/// returned as `Err`.
fn infer_auth_enabled(login_error: EtcdCallError) -> Result<bool, EtcdCallError> {
    let EtcdCallError::Refused { message, .. } = &login_error else { return Err(login_error) };
    if message.contains("authentication failed") {
        Ok(true)
    } else if message.contains("authentication is not enabled") {
        Ok(false)
    } else {
        Err(login_error)
    }
}

/// Whether an auth token is a JWT, which has three parts. etcd's simple token has two: a random prefix and an index.
fn is_jwt(token: &str) -> bool {
    token.split('.').count() == 3
}

impl MemberClient {
    /// Whether etcd authentication is enabled. `etcd-client` has no `AuthStatus` call, so this attempts a login and
    /// inspects the error.
    pub(crate) async fn is_auth_enabled(&self) -> Result<bool, EtcdCallError> {
        let mut client = self.client.auth_client();
        let login =
            client.authenticate(DUMMY_LOGIN_USER_NAME.to_owned(), DUMMY_LOGIN_USER_NAME.to_owned());
        call_with_quorum_timeout(login).await.map(|_| true).or_else(infer_auth_enabled)
    }

    /// Logs in with a password. Later calls of this client and of its clones carry the token.
    pub(crate) async fn log_in(&self, username: &str, password: &str) -> LoginOutcome {
        let mut client = self.client.clone();
        let login = client.update_user(Some((username.to_owned(), password.to_owned())));
        LoginOutcome::from_result(call_with_timeout(LOGIN_TIMEOUT, login).await)
    }

    /// Logs in with a password, and returns whether the token is a JWT. The client does not keep the token.
    pub(crate) async fn is_login_token_jwt(
        &self,
        username: &str,
        password: &str,
    ) -> Result<bool, EtcdCallError> {
        let mut client = self.client.auth_client();
        let login = client.authenticate(username.to_owned(), password.to_owned());
        Ok(is_jwt(call_with_timeout(LOGIN_TIMEOUT, login).await?.token()))
    }

    pub(crate) async fn list_roles(&self) -> Result<Vec<String>, EtcdCallError> {
        let mut client = self.client.auth_client();
        Ok(call_with_quorum_timeout(client.role_list()).await?.roles().to_vec())
    }

    pub(crate) async fn role_permissions(&self, role: &str) -> Result<Permissions, EtcdCallError> {
        let mut client = self.client.auth_client();
        let found = call_with_quorum_timeout(client.role_get(role)).await?;
        let found = found.permissions().into_iter().map(|permission| {
            let keys =
                KeyRange { first: permission.key().to_vec(), end: permission.range_end().to_vec() };
            let access = match PermissionType::try_from(permission.get_type()) {
                Ok(PermissionType::Read) => Access::Read,
                Ok(PermissionType::Write) => Access::Write,
                Ok(PermissionType::Readwrite) | Err(_) => Access::ReadWrite,
            };
            (keys, access)
        });
        Ok(found.collect())
    }

    pub(crate) async fn list_users(&self) -> Result<Vec<String>, EtcdCallError> {
        let mut client = self.client.auth_client();
        Ok(call_with_quorum_timeout(client.user_list()).await?.users().to_vec())
    }

    pub(crate) async fn user_roles(&self, user: &str) -> Result<BTreeSet<String>, EtcdCallError> {
        let mut client = self.client.auth_client();
        let found = call_with_quorum_timeout(client.user_get(user)).await?;
        Ok(found.roles().iter().cloned().collect())
    }

    /// Applies a change to users, roles or authentication. Any change can fail other clients' in-flight writes
    /// ("revision of auth store is old"), so callers must skip changes that are not needed.
    pub(crate) async fn change_access(&self, change: &AccessChange) -> Result<(), EtcdCallError> {
        use AccessChange::*;
        let mut client = self.client.auth_client();
        match change {
            AddRole(role) => call_with_quorum_timeout(client.role_add(role)).await.map(drop),
            DeleteRole(role) => call_with_quorum_timeout(client.role_delete(role)).await.map(drop),
            Grant(role, keys, access) => {
                let kind = match access {
                    Access::Read => PermissionType::Read,
                    Access::Write => PermissionType::Write,
                    Access::ReadWrite => PermissionType::Readwrite,
                };
                let permission = etcd_client::Permission::new(kind, keys.first.clone())
                    .with_range_end(keys.end.clone());
                let grant = client.role_grant_permission(role, permission);
                call_with_quorum_timeout(grant).await.map(drop)
            }
            Revoke(role, keys) => {
                let end = RoleRevokePermissionOptions::new().with_range_end(keys.end.clone());
                let revoke = client.role_revoke_permission(role, keys.first.clone(), Some(end));
                call_with_quorum_timeout(revoke).await.map(drop)
            }
            AddUser(user) => {
                let options = UserAddOptions::new().with_no_pwd();
                call_with_quorum_timeout(client.user_add(user, "", Some(options))).await.map(drop)
            }
            DeleteUser(user) => call_with_quorum_timeout(client.user_delete(user)).await.map(drop),
            GiveRole { user, role } => {
                call_with_quorum_timeout(client.user_grant_role(user, role)).await.map(drop)
            }
            Enable => call_with_quorum_timeout(client.auth_enable()).await.map(drop),
            Disable => call_with_quorum_timeout(client.auth_disable()).await.map(drop),
        }
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;

    #[test]
    fn only_a_rejected_login_means_auth_is_enabled() {
        let infer = |code, message: &str| {
            let message = message.to_owned();
            infer_auth_enabled(EtcdCallError::Refused { code, message }).ok()
        };
        let refused = "etcdserver: authentication failed, invalid user ID or password";
        assert_eq!(infer(Code::InvalidArgument, refused), Some(true));
        let off = "etcdserver: authentication is not enabled";
        assert_eq!(infer(Code::FailedPrecondition, off), Some(false));
        for other in ["etcdserver: leader changed", "etcdserver: too many requests"] {
            assert_eq!(infer(Code::Unavailable, other), None, "{other}");
        }
    }

    #[test]
    fn a_slow_login_is_not_a_rejected_one() {
        let slow = Err(EtcdCallError::Undecided(LOGIN_TIMEOUT));
        assert_eq!(LoginOutcome::from_result(slow), LoginOutcome::TimedOut);
    }

    #[test]
    fn a_simple_token_is_not_a_jwt() {
        assert!(is_jwt("header.claims.signature"));
        assert!(!is_jwt("sLvGPBuZcnKqxrTd.42"));
    }

    #[test]
    fn prefix_range_end_matches_etcdctl() {
        let end = |prefix: &str| KeyRange::from_prefix(prefix).end;
        assert_eq!(end("/billing/"), b"/billing0");
        assert_eq!(end("a\u{7f}"), b"a\x80");
        assert_eq!(KeyRange::from_prefix("").first, b"\0");
        assert_eq!(end(""), b"\0");
    }
}
