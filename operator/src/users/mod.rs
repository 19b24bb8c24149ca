//! Derives etcd's users and roles from a cluster's EtcdUser resources.
//!
//! Invariants: changes are computed from etcd's current state, so the operator can resume after a crash. Manually
//! created users are left alone. The shared client certificate keeps full access when auth is enabled.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    api::{Access, EtcdUser, EtcdUserSpec, KeyPermission},
    etcd::{AccessChange, Keys, Permissions},
    version::EtcdVersion,
};

/// Name prefix of the roles that the operator creates. Such a role is deleted when its EtcdUser is gone.
const ROLE_PREFIX: &str = "etcd-operator/";

/// etcd's superuser. The operator connects as this user.
const ROOT: &str = "root";
/// Common name of the client certificate that all applications share.
const SHARED: &str = "client";

/// The users and roles that currently exist in etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// Whether etcd authentication is enabled.
    pub enabled: bool,
    /// Permissions of the roles that the operator created, by user name.
    pub roles: BTreeMap<String, Permissions>,
    /// The roles of every etcd user, by user name.
    pub users: BTreeMap<String, BTreeSet<String>>,
}

/// The changes that bring etcd's users and roles to the desired state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// The changes, in the order in which to apply them.
    pub changes: Vec<AccessChange>,
    /// Desired user names that already exist in etcd but were not created by the operator.
    pub taken: BTreeSet<String>,
}

/// Returns the user that an operator-managed role belongs to, or `None` for any other role.
#[must_use]
pub fn user_of_role(role: &str) -> Option<&str> {
    role.strip_prefix(ROLE_PREFIX)
}

/// Returns the name of the role that the operator creates for `user`.
#[must_use]
pub fn role_of(user: &str) -> String {
    [ROLE_PREFIX, user].concat()
}

/// Returns the permissions that an EtcdUser grants, merging entries for the same keys.
#[must_use]
pub fn permissions(spec: &EtcdUserSpec) -> Permissions {
    let mut all = Permissions::new();
    for KeyPermission { key, prefix, access } in &spec.permissions {
        let keys = match (key, prefix) {
            (Some(key), _) => Keys::one(key),
            (None, prefix) => Keys::starting_with(prefix.as_deref().unwrap_or_default()),
        };
        let whole = all.entry(keys).or_insert(*access);
        *whole = whole.and(*access);
    }
    all
}

/// Describes an EtcdUser's permissions for its status, such as "may read /flags".
#[must_use]
pub fn in_words(spec: &EtcdUserSpec) -> String {
    let one = |permission: &KeyPermission| {
        let what = match permission.access {
            Access::Read => "read",
            Access::Write => "write",
            Access::ReadWrite => "read and write",
        };
        match (&permission.key, permission.prefix.as_deref()) {
            (Some(key), _) => format!("{what} {key}"),
            (None, None | Some("")) => format!("{what} all keys"),
            (None, Some(prefix)) => format!("{what} keys that begin with {prefix}"),
        }
    };
    let all: Vec<String> = spec.permissions.iter().map(one).collect();
    if all.is_empty() { "may do nothing".to_owned() } else { format!("may {}", all.join(", ")) }
}

/// Returns warnings for the EtcdUser's status, given the etcd version that a member runs.
#[must_use]
pub fn caveats(spec: &EtcdUserSpec, runs: Option<EtcdVersion>) -> Vec<String> {
    let mut all = Vec::new();
    let reads = spec.permissions.iter().any(|it| it.access != Access::Write);
    if let Some((runs, better)) =
        runs.filter(|_| reads).and_then(|runs| Some((runs, runs.keeps_users_apart_from()?)))
    {
        all.push(format!(
            "etcd {runs} also lets this user watch keys that sort after the ones it may read: \
             set spec.version of the EtcdCluster to {better} or later"
        ));
    }
    let json = "clients of etcd's JSON API, such as Patroni and APISIX, must now log in with a \
         password and present json.crt from the cluster's client Secret";
    all.push(json.to_owned());
    all
}

/// Whether the operator needs to read this user's roles from etcd.
#[must_use]
pub fn concerns(user: &str, wanted: &BTreeMap<String, Permissions>, found: &Found) -> bool {
    [ROOT, SHARED].contains(&user) || wanted.contains_key(user) || found.roles.contains_key(user)
}

/// Computes the changes that turn the `found` users and roles into the `wanted` ones.
#[must_use]
pub fn changes(wanted: &BTreeMap<String, Permissions>, found: &Found) -> Changes {
    let mut next = Changes::default();
    let is_gone = |user: &&String| !wanted.contains_key(*user) && *user != SHARED;
    for user in found.roles.keys().filter(is_gone) {
        next.forget(user, found);
    }
    if !found.enabled && !wanted.is_empty() {
        let everything = || [(Keys::starting_with(""), Access::ReadWrite)].into();
        let had = found.roles.get(SHARED).filter(|had| !had.is_empty());
        next.give(SHARED, &had.cloned().unwrap_or_else(everything), found);
        // A manually created shared user is deliberate, so it is not reported as a conflict.
        next.taken.clear();
    }
    for (user, permissions) in wanted {
        next.give(user, permissions, found);
    }
    if !found.enabled && !wanted.is_empty() {
        next.give_role(ROOT, ROOT.to_owned(), found);
        next.changes.push(AccessChange::Enable);
    }
    next
}

/// Whether etcd authentication is on and the operator enabled it.
#[must_use]
pub fn is_ours(found: &Found) -> bool {
    found.enabled && found.roles.contains_key(SHARED)
}

impl Changes {
    fn give(&mut self, user: &str, permissions: &Permissions, found: &Found) {
        let (role, has) = (role_of(user), found.roles.get(user));
        // After a crash, the role may exist without having been granted to its user.
        let is_ours =
            |roles: &BTreeSet<String>| roles.contains(&role) || roles.is_empty() && has.is_some();
        if !found.users.get(user).is_none_or(is_ours) {
            self.taken.insert(user.to_owned());
            return;
        }
        let nothing = Permissions::new();
        if has.is_none() {
            self.changes.push(AccessChange::AddRole(role.clone()));
        }
        let has = has.unwrap_or(&nothing);
        for keys in has.keys().filter(|keys| !permissions.contains_key(keys)) {
            let revoked = AccessChange::Revoke(role.clone(), keys.clone());
            self.changes.push(revoked);
        }
        let differs = |(keys, access): &(&Keys, &Access)| has.get(keys) != Some(access);
        for (keys, access) in permissions.iter().filter(differs) {
            let granted = AccessChange::Grant(role.clone(), keys.clone(), *access);
            self.changes.push(granted);
        }
        self.give_role(user, role, found);
    }

    fn give_role(&mut self, user: &str, role: String, found: &Found) {
        let roles = found.users.get(user);
        if roles.is_none() {
            self.changes.push(AccessChange::AddUser(user.to_owned()));
        }
        if !roles.is_some_and(|roles| roles.contains(&role)) {
            let user = user.to_owned();
            self.changes.push(AccessChange::GiveRole { user, role });
        }
    }

    /// Deletes a user and its role. The role goes last because it marks the user as operator-managed.
    fn forget(&mut self, user: &str, found: &Found) {
        let role = role_of(user);
        let roles = found.users.get(user);
        if roles.is_some_and(|roles| roles.iter().all(|it| *it == role)) {
            self.changes.push(AccessChange::DeleteUser(user.to_owned()));
        }
        self.changes.push(AccessChange::DeleteRole(role));
    }
}

/// Returns the permissions of these EtcdUsers, by user name.
pub fn wanted<'a>(users: impl IntoIterator<Item = &'a EtcdUser>) -> BTreeMap<String, Permissions> {
    let users = users.into_iter();
    let named = users.filter_map(|it| Some((it.metadata.name.clone()?, permissions(&it.spec))));
    named.collect()
}

#[cfg(test)]
mod tests;
