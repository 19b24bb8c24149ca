//! Derives etcd's users and roles from a cluster's EtcdUser resources.
//!
//! Invariants:
//! - Changes are computed from etcd's current state, so the operator can resume after a crash.
//! - Manually created users are left alone.
//! - Applications that use the cluster's shared client certificate keep their access when authentication is enabled.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    api::{Access, EtcdUser, EtcdUserSpec, KeyPermission, version::EtcdVersion},
    etcd::{AccessChange, KeyRange, MANAGED_ROLE_PREFIX, Permissions, SHARED_CLIENT_USER_NAME},
};

/// etcd's superuser. The operator connects as this user.
const ROOT_USER: &str = "root";

/// The users and roles that currently exist in etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AuthState {
    pub enabled: bool,
    /// Permissions of the roles that the operator created, by user name.
    pub roles: BTreeMap<String, Permissions>,
    /// The roles of every etcd user, by user name.
    pub users: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AuthChanges {
    /// The changes, in the order in which to apply them.
    pub changes: Vec<AccessChange>,
    /// Desired user names that already exist in etcd but were not created by the operator.
    pub taken: BTreeSet<String>,
}

/// Returns the user that an operator-managed role belongs to, or `None` for any other role.
#[must_use]
pub(crate) fn user_of_role(role: &str) -> Option<&str> {
    role.strip_prefix(MANAGED_ROLE_PREFIX)
}

#[must_use]
pub(crate) fn role_name_for_user(user: &str) -> String {
    [MANAGED_ROLE_PREFIX, user].concat()
}

/// Returns the permissions that an EtcdUser grants, merging entries for the same keys.
#[must_use]
pub(crate) fn permissions_from_spec(spec: &EtcdUserSpec) -> Permissions {
    let mut all = Permissions::new();
    for KeyPermission { key, prefix, access } in &spec.permissions {
        let keys = match (key, prefix) {
            (Some(key), _) => KeyRange::single_key(key),
            (None, prefix) => KeyRange::from_prefix(prefix.as_deref().unwrap_or_default()),
        };
        let whole = all.entry(keys).or_insert(*access);
        *whole = whole.union(*access);
    }
    all
}

/// Describes an EtcdUser's permissions for its status, such as "this user may read the key /flags".
#[must_use]
pub(crate) fn describe_permissions(spec: &EtcdUserSpec) -> String {
    let one = |permission: &KeyPermission| {
        let what = match permission.access {
            Access::Read => "read",
            Access::Write => "write",
            Access::ReadWrite => "read and write",
        };
        match (&permission.key, permission.prefix.as_deref()) {
            (Some(key), _) => format!("{what} the key {key}"),
            (None, None | Some("")) => format!("{what} all keys"),
            (None, Some(prefix)) => format!("{what} keys that begin with {prefix}"),
        }
    };
    let all: Vec<String> = spec.permissions.iter().map(one).collect();
    if all.is_empty() {
        "this user has no permissions, because spec.permissions is empty".to_owned()
    } else {
        format!("this user may {}", all.join(", "))
    }
}

/// Returns warnings for the EtcdUser's status. `version` is the etcd version that a member runs, if known.
#[must_use]
pub(crate) fn user_warnings(spec: &EtcdUserSpec, version: Option<EtcdVersion>) -> Vec<String> {
    let mut all = Vec::new();
    let reads = spec.permissions.iter().any(|it| it.access != Access::Write);
    let version = version.filter(|_| reads);
    if let Some((version, better)) =
        version.and_then(|it| Some((it, it.version_fixing_watch_vulnerability()?)))
    {
        all.push(format!(
            "Warning: a bug in etcd {version} lets this user watch keys that it has no permission \
             to read. Set spec.version of the EtcdCluster to {better} or a later patch release"
        ));
    }
    let json = "Note: creating an EtcdUser turns on etcd authentication for the whole cluster. \
        Clients of etcd's JSON API, such as Patroni, then fail until you set them up as described \
        in docs/operator/users.md";
    all.push(json.to_owned());
    all
}

/// Whether the operator must read the roles of `user` from etcd. True for root, the shared client user, users in
/// `desired`, and users that the operator created earlier.
#[must_use]
pub(crate) fn should_fetch_user_roles(
    user: &str,
    desired: &BTreeMap<String, Permissions>,
    current: &AuthState,
) -> bool {
    [ROOT_USER, SHARED_CLIENT_USER_NAME].contains(&user)
        || desired.contains_key(user)
        || current.roles.contains_key(user)
}

/// Returns the users that the operator created for EtcdUsers that are no longer desired.
pub(super) fn users_to_remove<'a>(
    desired: &'a BTreeMap<String, Permissions>,
    current: &'a AuthState,
) -> impl Iterator<Item = &'a String> {
    let users = current.roles.keys();
    users.filter(|user| !desired.contains_key(*user) && *user != SHARED_CLIENT_USER_NAME)
}

#[must_use]
pub(crate) fn plan_auth_changes(
    desired: &BTreeMap<String, Permissions>,
    current: &AuthState,
) -> AuthChanges {
    let mut next = AuthChanges::default();
    for user in users_to_remove(desired, current) {
        next.remove_user(user, current);
    }
    if !current.enabled && !desired.is_empty() {
        let everything = || [(KeyRange::from_prefix(""), Access::ReadWrite)].into();
        let had = current.roles.get(SHARED_CLIENT_USER_NAME).filter(|had| !had.is_empty());
        let permissions = had.cloned().unwrap_or_else(everything);
        next.ensure_user(SHARED_CLIENT_USER_NAME, &permissions, current);
        // A manually created shared user is deliberate, so it is not reported as a conflict.
        next.taken.clear();
    }
    for (user, permissions) in desired {
        next.ensure_user(user, permissions, current);
    }
    if !current.enabled && !desired.is_empty() {
        next.grant_role(ROOT_USER, ROOT_USER.to_owned(), current);
        next.changes.push(AccessChange::Enable);
    }
    next
}

#[must_use]
pub(crate) fn was_auth_enabled_by_operator(current: &AuthState) -> bool {
    current.enabled && current.roles.contains_key(SHARED_CLIENT_USER_NAME)
}

impl AuthChanges {
    /// Drops the changes that reduce access or switch authentication.
    ///
    /// A revocation and the grant that replaces it are kept or dropped together. The grant alone would add a duplicate
    /// permission, which hides the old access from the next reconcile.
    pub(super) fn keep_only_additions(&mut self) {
        use AccessChange::{Enable, Grant, Revoke};
        let changes = std::mem::take(&mut self.changes);
        let groups = changes.chunk_by(|first, second| match (first, second) {
            (Revoke(role, keys), Grant(next_role, next_keys, _)) => {
                role == next_role && keys == next_keys
            }
            _ => false,
        });
        let additions = groups.filter(|group| match group {
            [Revoke(..), Grant(.., access)] => *access == Access::ReadWrite,
            _ => group.iter().all(|it| !it.removes_access() && *it != Enable),
        });
        self.changes = additions.flatten().cloned().collect();
    }

    fn ensure_user(&mut self, user: &str, permissions: &Permissions, current: &AuthState) {
        let (role, has) = (role_name_for_user(user), current.roles.get(user));
        // After a crash, the role may exist without having been granted to its user.
        let is_ours =
            |roles: &BTreeSet<String>| roles.contains(&role) || roles.is_empty() && has.is_some();
        if !current.users.get(user).is_none_or(is_ours) {
            self.taken.insert(user.to_owned());
            return;
        }
        let nothing = Permissions::new();
        if has.is_none() {
            self.changes.push(AccessChange::AddRole(role.clone()));
        }
        let has = has.unwrap_or(&nothing);
        for keys in has.keys().filter(|keys| !permissions.contains_key(keys)) {
            self.changes.push(AccessChange::Revoke(role.clone(), keys.clone()));
        }
        let differs = |(keys, access): &(&KeyRange, &Access)| has.get(keys) != Some(access);
        for (keys, access) in permissions.iter().filter(differs) {
            // etcd updates only the first range with this start key (`RoleGrantPermission`). For a later one, it would
            // add a second entry and keep the old access.
            let mut ranges = permissions.keys().chain(has.keys());
            if has.contains_key(keys) && ranges.any(|it| it != keys && it.first == keys.first) {
                self.changes.push(AccessChange::Revoke(role.clone(), keys.clone()));
            }
            self.changes.push(AccessChange::Grant(role.clone(), keys.clone(), *access));
        }
        self.grant_role(user, role, current);
    }

    fn grant_role(&mut self, user: &str, role: String, current: &AuthState) {
        let roles = current.users.get(user);
        if roles.is_none() {
            self.changes.push(AccessChange::AddUser(user.to_owned()));
        }
        if !roles.is_some_and(|roles| roles.contains(&role)) {
            let user = user.to_owned();
            self.changes.push(AccessChange::GiveRole { user, role });
        }
    }

    /// Plans the deletion of an etcd user and of the role that the operator created for it. If the user also has other
    /// roles, only the operator's role is deleted.
    ///
    /// The role is deleted last, because the operator recognizes its own users by their roles.
    fn remove_user(&mut self, user: &str, current: &AuthState) {
        let role = role_name_for_user(user);
        let roles = current.users.get(user);
        if roles.is_some_and(|roles| roles.iter().all(|it| *it == role)) {
            self.changes.push(AccessChange::DeleteUser(user.to_owned()));
        }
        self.changes.push(AccessChange::DeleteRole(role));
    }
}

pub(crate) fn desired_permissions<'a>(
    users: impl IntoIterator<Item = &'a EtcdUser>,
) -> BTreeMap<String, Permissions> {
    let named = |it: &EtcdUser| Some((it.metadata.name.clone()?, permissions_from_spec(&it.spec)));
    users.into_iter().filter_map(named).collect()
}

#[cfg(test)]
mod tests;
