//! Tests user and role changes against a minimal model of etcd's auth store.

use proptest::{prelude::*, test_runner::RngSeed};

use super::*;

/// Applies a change as etcd does (`server/auth/store.go`), returning the error that etcd would return.
fn apply_change(etcd: &mut AuthState, change: &AccessChange) -> Result<(), &'static str> {
    let ours = |role: &str| user_of_role(role).map(str::to_owned);
    match change {
        AccessChange::AddRole(role) => {
            let user = ours(role).ok_or("not a role of the operator")?;
            let before = etcd.roles.insert(user, Permissions::new());
            before.map_or(Ok(()), |_| Err("role name already exists"))
        }
        AccessChange::DeleteRole(role) => {
            let user = ours(role).ok_or("not a role of the operator")?;
            etcd.roles.remove(&user).ok_or("role name not found")?;
            etcd.users.values_mut().for_each(|roles| {
                roles.remove(role);
            });
            Ok(())
        }
        AccessChange::Grant(role, keys, access) => {
            let role = ours(role).and_then(|user| etcd.roles.get_mut(&user));
            role.ok_or("role name not found")?.insert(keys.clone(), *access);
            Ok(())
        }
        AccessChange::Revoke(role, keys) => {
            let role = ours(role).and_then(|user| etcd.roles.get_mut(&user));
            let revoked = role.ok_or("role name not found")?.remove(keys);
            revoked.map(drop).ok_or("permission is not granted")
        }
        AccessChange::AddUser(user) => {
            let before = etcd.users.insert(user.clone(), BTreeSet::new());
            before.map_or(Ok(()), |_| Err("user name already exists"))
        }
        AccessChange::DeleteUser(user) => {
            etcd.users.remove(user).map(drop).ok_or("user name not found")
        }
        AccessChange::GiveRole { user, role } => {
            let is_there =
                role == ROOT_USER || ours(role).is_some_and(|it| etcd.roles.contains_key(&it));
            let roles = etcd.users.get_mut(user).ok_or("user name not found")?;
            is_there.then_some(()).ok_or("role name not found")?;
            roles.insert(role.clone());
            Ok(())
        }
        AccessChange::Enable => {
            let root = etcd.users.get(ROOT_USER).ok_or("root user does not exist")?;
            root.contains(ROOT_USER).then_some(()).ok_or("no root role")?;
            etcd.enabled = true;
            Ok(())
        }
        AccessChange::Disable => {
            etcd.enabled = false;
            Ok(())
        }
    }
}

fn permissions_by_user(all: &[(&str, &str, Access)]) -> BTreeMap<String, Permissions> {
    let one = |&(user, prefix, access): &(&str, &str, Access)| {
        let keys = KeyRange::from_prefix(prefix);
        (user.to_owned(), [(keys, access)].into())
    };
    all.iter().map(one).collect()
}

fn apply_all_changes(mut etcd: AuthState, desired: &BTreeMap<String, Permissions>) -> AuthState {
    for change in plan_auth_changes(desired, &etcd).changes {
        apply_change(&mut etcd, &change).unwrap_or_else(|why| panic!("{change}: {why}"));
    }
    etcd
}

#[test]
fn shared_certificate_keeps_full_access_when_auth_is_enabled() {
    let desired = permissions_by_user(&[("billing", "/billing/", Access::ReadWrite)]);
    let etcd = apply_all_changes(AuthState::default(), &desired);
    assert!(etcd.enabled && was_auth_enabled_by_operator(&etcd));
    let everything = [(KeyRange::from_prefix(""), Access::ReadWrite)].into();
    assert_eq!(etcd.roles.get(SHARED_CLIENT_USER_NAME), Some(&everything));
    assert_eq!(etcd.roles.get("billing"), desired.get("billing"));
    assert_eq!(plan_auth_changes(&desired, &etcd), AuthChanges::default(), "settled");
    let without = apply_all_changes(etcd, &BTreeMap::new());
    assert!(without.enabled, "a deleted user must not regain access");
    assert!(!without.users.contains_key("billing"));
    assert!(without.users.contains_key(SHARED_CLIENT_USER_NAME));
}

#[test]
fn manually_created_users_are_left_alone() {
    let by_hand = AuthState {
        enabled: true,
        users: [("billing".to_owned(), ["accounting".to_owned()].into())].into(),
        ..AuthState::default()
    };
    let desired = permissions_by_user(&[("billing", "", Access::Read)]);
    let next = plan_auth_changes(&desired, &by_hand);
    assert_eq!(next.taken, ["billing".to_owned()].into());
    assert_eq!(next.changes, []);
    assert_eq!(plan_auth_changes(&BTreeMap::new(), &by_hand), AuthChanges::default());
}

#[test]
fn user_keeps_a_manually_granted_role() {
    let desired = permissions_by_user(&[("a", "/a/", Access::Read)]);
    let mut etcd = apply_all_changes(AuthState::default(), &desired);
    let roles = etcd.users.get_mut("a").expect("a user");
    roles.insert("accounting".to_owned());
    let etcd = apply_all_changes(etcd, &BTreeMap::new());
    assert_eq!(etcd.users["a"], ["accounting".to_owned()].into());
}

#[test]
fn permissions_for_the_same_keys_are_merged() {
    let spec = serde_json::json!({
        "clusterRef": {"name": "demo"},
        "permissions": [
            {"key": "/flags", "access": "Read"}, {"key": "/flags", "access": "Write"}, {"prefix": "/a"},
        ],
    });
    let spec: EtcdUserSpec = serde_json::from_value(spec).expect("a spec");
    let all: Vec<Access> = permissions_from_spec(&spec).into_values().collect();
    assert_eq!(all, [Access::ReadWrite, Access::ReadWrite]);
    assert_eq!(
        describe_permissions(&spec),
        "this user may read the key /flags, write the key /flags, read and write keys that begin with /a"
    );
}

#[test]
fn readers_are_warned_about_versions_that_leak_keys() {
    let warnings = |access: &str, runs: &str| {
        let permissions = serde_json::json!([{"key": "/a", "access": access}]);
        let spec = serde_json::json!({"clusterRef": {"name": "demo"}, "permissions": permissions});
        let spec: EtcdUserSpec = serde_json::from_value(spec).expect("a spec");
        user_warnings(&spec, runs.parse().ok()).join("; ")
    };
    let better = "Set spec.version of the EtcdCluster to 3.6.14 or a later patch";
    assert!(warnings("Read", "3.6.10").contains(better));
    assert!(!warnings("Write", "3.6.10").contains(better));
    assert!(!warnings("Read", "3.6.14").contains("spec.version"));
    assert!(warnings("Read", "3.6.14").contains("Patroni"));
}

fn arbitrary_users() -> impl Strategy<Value = BTreeMap<String, Permissions>> {
    let access = prop_oneof![Just(Access::Read), Just(Access::Write), Just(Access::ReadWrite)];
    let keys = prop_oneof![Just("/a/"), Just("/b/"), Just("")].prop_map(KeyRange::from_prefix);
    let permissions = proptest::collection::btree_map(keys, access, 0..3);
    let name = prop_oneof![Just("one"), Just("two"), Just("three")].prop_map(str::to_owned);
    proptest::collection::btree_map(name, permissions, 0..3)
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(26),
        ..ProptestConfig::default()
    })]

    /// The operator may crash after any change, and the EtcdUsers may change before it restarts.
    #[test]
    fn users_converge_after_operator_crashes(
        edits in proptest::collection::vec((arbitrary_users(), 0_usize..12), 1..4),
        last in arbitrary_users(),
    ) {
        let mut etcd = AuthState::default();
        for (desired, survives) in edits {
            for change in plan_auth_changes(&desired, &etcd).changes.into_iter().take(survives) {
                prop_assert_eq!(apply_change(&mut etcd, &change), Ok(()), "{}", change);
            }
        }
        let etcd = apply_all_changes(etcd, &last);
        let next = plan_auth_changes(&last, &etcd);
        prop_assert_eq!(next, AuthChanges::default());
        let mut has = etcd.roles.clone();
        has.remove(SHARED_CLIENT_USER_NAME);
        prop_assert_eq!(has, last);
    }
}

#[test]
fn access_is_revoked_before_it_changes_if_two_ranges_share_their_start() {
    let prefix = KeyRange::from_prefix("/config");
    let desired = |access| {
        let key = KeyRange { end: Vec::new(), ..prefix.clone() };
        BTreeMap::from([(
            "a".to_owned(),
            Permissions::from([(key, Access::ReadWrite), (prefix.clone(), access)]),
        )])
    };
    let etcd = apply_all_changes(AuthState::default(), &desired(Access::ReadWrite));
    let (changes, role) =
        (plan_auth_changes(&desired(Access::Read), &etcd).changes, role_name_for_user("a"));
    let mut with_external_members = plan_auth_changes(&desired(Access::Read), &etcd);
    with_external_members.keep_only_additions();
    assert_eq!(with_external_members.changes, []);
    let revoke = AccessChange::Revoke(role.clone(), prefix.clone());
    assert_eq!(changes, [revoke, AccessChange::Grant(role, prefix, Access::Read)]);
}

#[test]
fn no_permission_is_duplicated_while_revocations_wait() {
    let (prefix, role) = (KeyRange::from_prefix("/config"), role_name_for_user("a"));
    let with_key = |access| {
        let key = KeyRange { end: Vec::new(), ..prefix.clone() };
        BTreeMap::from([("a".to_owned(), [(key, access), (prefix.clone(), access)].into())])
    };
    let remove_key_and_change_prefix = |from, to| {
        let etcd = apply_all_changes(AuthState::default(), &with_key(from));
        let mut next = plan_auth_changes(&permissions_by_user(&[("a", "/config", to)]), &etcd);
        next.keep_only_additions();
        next.changes
    };
    assert_eq!(remove_key_and_change_prefix(Access::ReadWrite, Access::Read), []);
    let revoke = AccessChange::Revoke(role.clone(), prefix.clone());
    let grant = AccessChange::Grant(role, prefix.clone(), Access::ReadWrite);
    assert_eq!(remove_key_and_change_prefix(Access::Read, Access::ReadWrite), [revoke, grant]);
}
