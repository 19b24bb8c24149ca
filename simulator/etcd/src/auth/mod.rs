//! etcd's auth store: users, roles and permissions. Based on `server/auth` and `apply_auth.go` in etcd.
//!
//! Invariants: a request is first authenticated, and applied later. If the auth store changes in between, the request
//! is rejected.

mod failure;
mod ranges;
mod rows;

use std::collections::BTreeMap;

use etcd_client::proto::{
    PbAuthRoleAddRequest, PbAuthRoleDeleteRequest, PbAuthRoleGrantPermissionRequest,
    PbAuthRoleRevokePermissionRequest, PbAuthUserAddRequest, PbAuthUserChangePasswordRequest,
    PbAuthUserDeleteRequest, PbAuthUserGrantRoleRequest, PbAuthUserRevokeRoleRequest,
};

pub(crate) use failure::AuthFailure;
use ranges::covers_range;

/// The name of etcd's superuser, and also of the role that grants all permissions.
const ROOT_NAME: &str = "root";

/// The value of `READ` in etcd's `authpb.Permission.Type`. `WRITE` is 1, and higher values grant both.
const PERMISSION_READ: i32 = 0;
const PERMISSION_WRITE: i32 = 1;

/// The identity of a request's sender. `revision` is the auth store's revision at the time of authentication. It is 0
/// if the sender is not authenticated.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct AuthInfo {
    #[prost(string, tag = "1")]
    pub(super) user: String,
    #[prost(uint64, tag = "2")]
    pub(super) revision: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct AuthStore {
    #[prost(bool, tag = "1")]
    pub(super) enabled: bool,
    #[prost(uint64, tag = "2")]
    changes: u64,
    #[prost(btree_map = "string, message", tag = "3")]
    users: BTreeMap<String, User>,
    #[prost(btree_map = "string, message", tag = "4")]
    roles: BTreeMap<String, Role>,
    /// Maps each login token to its user name.
    #[prost(btree_map = "string, string", tag = "5")]
    logins: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct User {
    /// The password, or `None` for a user who authenticates only by certificate.
    #[prost(string, optional, tag = "1")]
    password: Option<String>,
    /// The names of the user's roles, sorted.
    #[prost(string, repeated, tag = "2")]
    roles: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Role {
    /// The role's permissions, sorted by the start key of their range.
    #[prost(message, repeated, tag = "1")]
    permissions: Vec<Permission>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Permission {
    #[prost(int32, tag = "1")]
    pub(super) kind: i32,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) range_end: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct AuthChange {
    #[prost(oneof = "AuthOp", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11")]
    pub(super) op: Option<AuthOp>,
}

impl AuthChange {
    pub(super) fn is_login(&self) -> bool {
        matches!(self.op, Some(AuthOp::Login(_)))
    }

    /// Describes this change for the simulation's event log. Returns `None` for logins and password changes.
    pub(super) fn describe_for_event_log(&self) -> Option<String> {
        Some(match self.op.as_ref()? {
            AuthOp::Enable(true) => "enable authentication".to_owned(),
            AuthOp::Enable(false) => "disable authentication".to_owned(),
            AuthOp::UserAdd(add) => format!("add user {}", add.name),
            AuthOp::UserDelete(delete) => format!("delete user {}", delete.name),
            AuthOp::UserGrant(it) => format!("grant role `{}` to user `{}`", it.role, it.user),
            AuthOp::UserRevoke(it) => format!("revoke role `{}` from user `{}`", it.role, it.name),
            AuthOp::RoleAdd(add) => format!("add role {}", add.name),
            AuthOp::RoleDelete(delete) => format!("delete role {}", delete.role),
            AuthOp::RoleGrant(grant) => format!("grant a permission to role `{}`", grant.name),
            AuthOp::RoleRevoke(revoke) => {
                format!("revoke a permission from role `{}`", revoke.role)
            }
            AuthOp::UserPassword(_) | AuthOp::Login(_) => return None,
        })
    }
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum AuthOp {
    /// Enables (`true`) or disables authentication.
    #[prost(bool, tag = "1")]
    Enable(bool),
    #[prost(message, tag = "2")]
    UserAdd(PbAuthUserAddRequest),
    #[prost(message, tag = "3")]
    UserDelete(PbAuthUserDeleteRequest),
    #[prost(message, tag = "4")]
    UserPassword(PbAuthUserChangePasswordRequest),
    #[prost(message, tag = "5")]
    UserGrant(PbAuthUserGrantRoleRequest),
    #[prost(message, tag = "6")]
    UserRevoke(PbAuthUserRevokeRoleRequest),
    #[prost(message, tag = "7")]
    RoleAdd(PbAuthRoleAddRequest),
    #[prost(message, tag = "8")]
    RoleDelete(PbAuthRoleDeleteRequest),
    #[prost(message, tag = "9")]
    RoleGrant(PbAuthRoleGrantPermissionRequest),
    #[prost(message, tag = "10")]
    RoleRevoke(PbAuthRoleRevokePermissionRequest),
    /// A successful password login, with the user name and the new token.
    #[prost(message, tag = "11")]
    Login(IssuedToken),
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct IssuedToken {
    #[prost(string, tag = "1")]
    pub(super) user: String,
    #[prost(string, tag = "2")]
    pub(super) token: String,
}

pub(super) type AuthResult<T = ()> = Result<T, AuthFailure>;

impl AuthStore {
    /// Returns the auth revision, which increases with every change.
    pub(super) fn revision(&self) -> u64 {
        self.changes + 1
    }

    pub(super) fn authenticate_certificate(&self, name: &str) -> AuthInfo {
        AuthInfo { user: name.to_owned(), revision: self.revision() }
    }

    pub(super) fn authenticate_token(&self, token: &str) -> AuthResult<AuthInfo> {
        let token = token.trim_start_matches("Bearer ");
        let user = self.logins.get(token).ok_or(AuthFailure::BadToken)?;
        Ok(self.authenticate_certificate(user))
    }

    pub(super) fn check_password(&self, user: &str, password: &str) -> AuthResult {
        if !self.enabled {
            return Err(AuthFailure::NotEnabled);
        }
        let user = self.users.get(user).ok_or(AuthFailure::LoginFailed)?;
        let is_right = user.password.as_deref() == Some(password);
        is_right.then_some(()).ok_or(AuthFailure::LoginFailed)
    }

    /// Checks that the caller has the root role, if authentication is enabled.
    pub(super) fn check_root_role(&self, caller: &AuthInfo) -> AuthResult {
        if !self.enabled {
            return Ok(());
        }
        if caller.user.is_empty() {
            return Err(AuthFailure::NoUser);
        }
        let user = self.users.get(&caller.user).ok_or(AuthFailure::NoSuchUser)?;
        let is_root = user.roles.iter().any(|role| role == ROOT_NAME);
        is_root.then_some(()).ok_or(AuthFailure::Denied)
    }

    /// Checks that the caller is authenticated, if authentication is enabled.
    pub(super) fn check_authenticated(&self, caller: &AuthInfo) -> AuthResult {
        if self.enabled && caller.revision == 0 {
            return Err(AuthFailure::NoUser);
        }
        Ok(())
    }

    pub(super) fn check_read(&self, caller: &AuthInfo, key: &[u8], end: &[u8]) -> AuthResult {
        self.check_permission(caller, key, end, PERMISSION_READ)
    }

    pub(super) fn check_write(&self, caller: &AuthInfo, key: &[u8], end: &[u8]) -> AuthResult {
        self.check_permission(caller, key, end, PERMISSION_WRITE)
    }

    fn check_permission(
        &self,
        caller: &AuthInfo,
        key: &[u8],
        range_end: &[u8],
        permission_type: i32,
    ) -> AuthResult {
        if !self.enabled {
            return Ok(());
        }
        self.check_authenticated(caller)?;
        if caller.revision < self.revision() {
            return Err(AuthFailure::OldRevision);
        }
        let user = self.users.get(&caller.user).ok_or(AuthFailure::Denied)?;
        if user.roles.iter().any(|role| role == ROOT_NAME) {
            return Ok(());
        }
        let roles = user.roles.iter().filter_map(|role| self.roles.get(role));
        let permissions = roles.flat_map(|role| &role.permissions);
        let permissions =
            permissions.filter(|it| it.kind == permission_type || it.kind > PERMISSION_WRITE);
        covers_range(permissions, key, range_end).then_some(()).ok_or(AuthFailure::Denied)
    }

    pub(super) fn user_names(&self) -> Vec<String> {
        self.users.keys().cloned().collect()
    }

    pub(super) fn role_names(&self) -> Vec<String> {
        self.roles.keys().cloned().collect()
    }

    /// Returns the roles of `user`. The caller must be that user or have the root role.
    pub(super) fn user_roles(&self, caller: &AuthInfo, user: &str) -> AuthResult<Vec<String>> {
        if caller.user != user {
            self.check_root_role(caller)?;
        }
        Ok(self.users.get(user).ok_or(AuthFailure::NoSuchUser)?.roles.clone())
    }

    /// Returns the permissions of `role`. The caller must have that role or the root role.
    pub(super) fn role_permissions(
        &self,
        caller: &AuthInfo,
        role: &str,
    ) -> AuthResult<Vec<Permission>> {
        let own = self.users.get(&caller.user);
        if !own.is_some_and(|own| own.roles.iter().any(|it| it == role)) {
            self.check_root_role(caller)?;
        }
        Ok(self.roles.get(role).ok_or(AuthFailure::NoSuchRole)?.permissions.clone())
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each change")]
    pub(super) fn apply_change(&mut self, change: &AuthChange) -> AuthResult {
        let Some(op) = &change.op else { return Ok(()) };
        match op {
            AuthOp::Enable(true) => return self.enable(),
            AuthOp::Enable(false) if !self.enabled => return Ok(()),
            AuthOp::Enable(false) => self.enabled = false,
            AuthOp::Login(IssuedToken { user, token }) => {
                self.logins.insert(token.clone(), user.clone());
                return Ok(());
            }
            AuthOp::UserAdd(add) => self.add_user(add)?,
            AuthOp::UserDelete(delete) => {
                if self.enabled && delete.name == ROOT_NAME {
                    return Err(AuthFailure::BadChange);
                }
                self.users.remove(&delete.name).ok_or(AuthFailure::NoSuchUser)?;
                self.revoke_tokens(&delete.name);
            }
            AuthOp::UserPassword(change) => {
                let user = self.users.get_mut(&change.name).ok_or(AuthFailure::NoSuchUser)?;
                if user.password.is_some() {
                    user.password = Some(change.password.clone());
                }
                self.revoke_tokens(&change.name);
            }
            AuthOp::UserGrant(grant) => {
                if grant.role != ROOT_NAME && !self.roles.contains_key(&grant.role) {
                    self.users.get(&grant.user).ok_or(AuthFailure::NoSuchUser)?;
                    return Err(AuthFailure::NoSuchRole);
                }
                let user = self.users.get_mut(&grant.user).ok_or(AuthFailure::NoSuchUser)?;
                match user.roles.binary_search(&grant.role) {
                    Ok(_) => return Ok(()),
                    Err(index) => user.roles.insert(index, grant.role.clone()),
                }
            }
            AuthOp::UserRevoke(revoke) => {
                if self.enabled && revoke.name == ROOT_NAME && revoke.role == ROOT_NAME {
                    return Err(AuthFailure::BadChange);
                }
                let user = self.users.get_mut(&revoke.name).ok_or(AuthFailure::NoSuchUser)?;
                let index = user.roles.binary_search(&revoke.role);
                user.roles.remove(index.map_err(|_| AuthFailure::NotGiven)?);
            }
            AuthOp::RoleAdd(add) if add.name.is_empty() => return Err(AuthFailure::NoRole),
            AuthOp::RoleAdd(add) if self.roles.contains_key(&add.name) => {
                return Err(AuthFailure::RoleExists);
            }
            AuthOp::RoleAdd(add) => {
                self.roles.insert(add.name.clone(), Role::default());
            }
            AuthOp::RoleDelete(delete) => {
                if self.enabled && delete.role == ROOT_NAME {
                    return Err(AuthFailure::BadChange);
                }
                self.roles.remove(&delete.role).ok_or(AuthFailure::NoSuchRole)?;
                for user in self.users.values_mut() {
                    user.roles.retain(|role| *role != delete.role);
                }
            }
            AuthOp::RoleGrant(grant) => self.grant_permission(grant)?,
            AuthOp::RoleRevoke(revoke) => self.revoke_permission(revoke)?,
        }
        self.changes += 1;
        Ok(())
    }

    fn revoke_permission(&mut self, revoke: &PbAuthRoleRevokePermissionRequest) -> AuthResult {
        let role = self.roles.get_mut(&revoke.role).ok_or(AuthFailure::NoSuchRole)?;
        let before = role.permissions.len();
        let stays = |it: &Permission| it.key != revoke.key || it.range_end != revoke.range_end;
        role.permissions.retain(stays);
        if role.permissions.len() == before {
            return Err(AuthFailure::NotGranted);
        }
        Ok(())
    }

    fn enable(&mut self) -> AuthResult {
        let root = self.users.get(ROOT_NAME).ok_or(AuthFailure::RootMissing)?;
        let has_role = root.roles.iter().any(|role| role == ROOT_NAME);
        has_role.then_some(()).ok_or(AuthFailure::RootWithoutRole)?;
        self.enabled = true;
        Ok(())
    }

    fn add_user(&mut self, add: &PbAuthUserAddRequest) -> AuthResult {
        if add.name.is_empty() {
            return Err(AuthFailure::NoUser);
        }
        if self.users.contains_key(&add.name) {
            return Err(AuthFailure::UserExists);
        }
        let has_none = add.options.as_ref().is_some_and(|it| it.no_password);
        let user = User { password: (!has_none).then(|| add.password.clone()), roles: Vec::new() };
        self.users.insert(add.name.clone(), user);
        Ok(())
    }

    fn grant_permission(&mut self, grant: &PbAuthRoleGrantPermissionRequest) -> AuthResult {
        let granted = grant.perm.as_ref().ok_or(AuthFailure::NoPermission)?;
        let (key, range_end) = (&granted.key, &granted.range_end);
        let is_range = range_end.is_empty() || range_end == &[0] || key < range_end;
        if key.is_empty() || !is_range {
            return Err(AuthFailure::BadChange);
        }
        let role = self.roles.get_mut(&grant.name);
        let permissions = &mut role.ok_or(AuthFailure::NoSuchRole)?.permissions;
        let same = permissions.iter_mut().find(|it| it.key == *key && it.range_end == *range_end);
        let kind = granted.perm_type;
        if let Some(same) = same {
            same.kind = kind;
            return Ok(());
        }
        permissions.push(Permission { kind, key: key.clone(), range_end: range_end.clone() });
        permissions.sort_by(|one, other| one.key.cmp(&other.key));
        Ok(())
    }

    fn revoke_tokens(&mut self, user: &str) {
        self.logins.retain(|_, it| it != user);
    }
}
