//! Reconciles EtcdUsers: applies the changes from [`diff`] to etcd and writes each user's status. Their
//! certificates are issued by the `certificates` module.
//!
//! Invariants: a stale cache neither grants nor revokes access. etcd auth is enabled only after every member requires
//! client certificates, and disabled before any member stops requiring them.

mod auth_switch;
pub(crate) mod diff;

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use kube::{Api, ResourceExt};
use serde_json::json;
use tracing::{debug, info, warn};

use super::{ReconcileContext, ReconcileFailed, reconcile_state::ReconcileRound};
use crate::{
    api::{
        EtcdCluster, EtcdUser, EtcdUserStatus, MAX_USERS_PER_CLUSTER, READY, SpecError,
        version::EtcdVersion,
    },
    cluster::identity::ClusterKey,
    error::{error_chain_to_string, status_if_permanently_rejected},
    etcd::{AccessChange, EtcdCallError, MemberClient, Permissions},
    execute::write_status,
    k8s::lookup::find_by_name,
    memory::UserSyncOutcome,
    observe::Observed,
    report,
    resources::tls::user_secret_name,
};
use diff::AuthState;

struct EtcdUserReadyCondition {
    ready: bool,
    reason: &'static str,
    message: String,
}

impl EtcdUserReadyCondition {
    fn not_ready(reason: &'static str, message: impl Into<String>) -> Self {
        Self { ready: false, reason, message: message.into() }
    }

    fn invalid_spec(user: &EtcdUser) -> Self {
        Self::not_ready("InvalidSpec", SpecError::join_as_sentences(&user.spec.refused))
    }
}

impl ReconcileRound<'_> {
    /// Synchronizes etcd's users and roles with the cluster's EtcdUsers. Returns whether members may restart now.
    ///
    /// When client certificates are being turned off, restarts must wait until etcd authentication is disabled.
    /// Otherwise a restarted member could not identify its clients, and would reject them.
    pub(super) async fn reconcile_users_and_check_can_restart(
        &self,
        observed: &Observed,
    ) -> Result<bool, ReconcileFailed> {
        let desired = self.desired;
        if desired.paused {
            return self.write_user_statuses_while_paused().await.map(|()| true);
        }
        let serves_tls = observed.pods.values().any(|pod| pod.tls.is_some());
        let users = self.accept_users_up_to_limit().await?;
        let Some(users) = users.filter(|it| !desired.deleting && (!it.is_empty() || serves_tls))
        else {
            return Ok(true);
        };
        let requires_certs = desired.requires_client_certificates();
        let all_require = self.all_members_require_client_certs(observed);
        let mut fingerprint = DefaultHasher::new();
        let versions = users.iter().map(|it| (it.uid(), it.metadata.generation));
        versions.collect::<Vec<_>>().hash(&mut fingerprint);
        let Some(cluster_id) = observed.status.cluster_id.as_ref() else {
            self.write_user_statuses(&users, &cluster_unavailable_condition()).await?;
            return Ok(true);
        };
        let earliest = oldest_member_version(observed);
        (requires_certs, all_require, cluster_id, &self.certificates.users_without, earliest)
            .hash(&mut fingerprint);
        let (fingerprint, memory) = (fingerprint.finish(), &self.context.memory);
        if memory.can_skip_user_sync(self.cluster, fingerprint) {
            return Ok(true);
        }
        if !requires_certs && !users.is_empty() {
            let why = "EtcdUsers need client certificates: set spec.tls of the EtcdCluster to \
                 {mode: Required, clientCertificates: true}";
            let condition = EtcdUserReadyCondition::not_ready("ClientCertificatesRequired", why);
            self.write_user_statuses(&users, &condition).await?;
            return self.ensure_auth_disabled_before_restarts(observed, fingerprint).await;
        }
        if observed.membership.members().is_none() {
            self.write_user_statuses(&users, &cluster_unavailable_condition()).await?;
            return Ok(true);
        }
        let outcome = self.sync_etcd_users(&users, observed, all_require).await?;
        let outcome = outcome.unwrap_or_else(|why| {
            let cluster = &desired.identity.name;
            debug!(cluster, error = why, "failed to reconcile users, retrying");
            UserSyncOutcome::Unsettled
        });
        // In these clusters the operator never disables auth, so restarts have nothing to wait for.
        let keeps_auth =
            observed.status.join.authentication || !observed.external_members.urls.is_empty();
        let may_act = requires_certs || keeps_auth || outcome != UserSyncOutcome::Unsettled;
        if may_act {
            memory.record_user_sync(self.cluster, fingerprint, outcome);
        }
        Ok(may_act)
    }

    /// Returns the cluster's EtcdUsers, up to the per-cluster limit. Marks any others as not ready, with the reason
    /// `TooManyUsers`. Returns `None` if the EtcdUser cache has not synced yet.
    async fn accept_users_up_to_limit(
        &self,
    ) -> Result<Option<Vec<Arc<EtcdUser>>>, ReconcileFailed> {
        let identity = &self.desired.identity;
        let Some(users) = self.context.indexes.cluster_users(&identity.namespace, &identity.name)
        else {
            return Ok(None);
        };
        if !users.over_limit.is_empty() {
            let why = format!(
                "the cluster already has {MAX_USERS_PER_CLUSTER} EtcdUsers, which is the maximum: \
                 delete one that is no longer needed"
            );
            let condition = EtcdUserReadyCondition::not_ready("TooManyUsers", why);
            self.write_user_statuses(&users.over_limit, &condition).await?;
        }
        Ok(Some(users.accepted))
    }

    /// Sets the condition reason `ClusterPaused` on each EtcdUser created or edited while the cluster is paused.
    async fn write_user_statuses_while_paused(&self) -> Result<(), ReconcileFailed> {
        let users = self.context.indexes.etcd_users_within_cluster_limit(&self.desired.identity);
        let has_changed = |user: &&Arc<EtcdUser>| {
            let known = user.status.as_ref().and_then(|it| it.observed_generation);
            known != user.metadata.generation
        };
        let why = "the cluster is paused, so changes to this EtcdUser are not applied yet";
        let condition = EtcdUserReadyCondition::not_ready("ClusterPaused", why);
        for user in users.iter().flatten().filter(has_changed) {
            write_user_status(self.context, user, &condition).await?;
        }
        Ok(())
    }

    /// Returns a user's `Ready` condition. `is_name_taken` means etcd has a user of that name that the operator did not
    /// create.
    fn user_condition(
        &self,
        user: &EtcdUser,
        is_name_taken: bool,
        observed: &Observed,
    ) -> EtcdUserReadyCondition {
        let name = user.name_any();
        if is_name_taken {
            let why = format!(
                "etcd already has a user {name} that the operator did not create. Give this \
                 EtcdUser another name, or delete the existing user with \
                 `etcdctl user delete {name}`"
            );
            EtcdUserReadyCondition::not_ready("NameTaken", why)
        } else if !user.spec.refused.is_empty() {
            EtcdUserReadyCondition::invalid_spec(user)
        } else if let Some(why) = self.certificates.users_without.get(&name) {
            EtcdUserReadyCondition::not_ready("NoCertificate", why.clone())
        } else {
            let mut parts = vec![diff::describe_permissions(&user.spec)];
            parts.extend(diff::user_warnings(&user.spec, oldest_member_version(observed)));
            EtcdUserReadyCondition { ready: true, reason: "UpToDate", message: parts.join(". ") }
        }
    }

    /// Changes etcd's users and roles to match the EtcdUsers. Returns `Ok(Err(reason))` after a transient failure.
    async fn sync_etcd_users(
        &self,
        users: &[Arc<EtcdUser>],
        observed: &Observed,
        all_require_certs: bool,
    ) -> Result<Result<UserSyncOutcome, String>, ReconcileFailed> {
        let voters = observed.responding_voters();
        let Some((pod, _)) = voters.first() else {
            return Ok(Err("no voting member is responding".to_owned()));
        };
        let dial = self.context.backend.etcd.as_ref();
        let member = match self.connections.connect_to_pod(dial, pod).await {
            Ok(member) => member,
            Err(why) => return Ok(Err(why)),
        };
        let mut target = diff::desired_permissions(users.iter().map(AsRef::as_ref));
        let found = match read_auth_state(&member, &target, &observed.status.join.users).await {
            Ok(found) => found,
            Err(failed) => return Ok(Err(error_chain_to_string(&failed))),
        };
        keep_permissions_of_invalid_users(users, &found, &mut target);
        let must_enable_auth = !found.enabled && !target.is_empty();
        if must_enable_auth
            && let Some(blocked) = condition_if_auth_cannot_be_enabled(observed, all_require_certs)
        {
            self.write_user_statuses(users, &blocked).await?;
            return Ok(Ok(UserSyncOutcome::Unsettled));
        }
        let mut next = diff::plan_auth_changes(&target, &found);
        let is_ours =
            diff::was_auth_enabled_by_operator(&found) && !observed.status.join.authentication;
        if is_ours && !self.desired.requires_client_certificates() {
            next.changes.push(AccessChange::Disable);
        }
        if !observed.external_members.urls.is_empty() {
            // External members may belong to another EtcdCluster with its own EtcdUsers, so never reduce access or
            // enable auth.
            next.keep_only_additions();
        }
        if !next.changes.is_empty()
            && !self.are_cached_users_and_spec_current(users, &target, &found).await?
        {
            return Ok(Err("the operator's cache is not up to date yet".to_owned()));
        }
        for change in &next.changes {
            self.context.lease.ensure_lease_held()?;
            if let Err(failed) = member.change_access(change).await {
                return Ok(Err(format!("failed to {change}: {}", error_chain_to_string(&failed))));
            }
            let cluster = &self.desired.identity.name;
            info!(cluster, %change, "changed etcd's users");
        }
        for user in users {
            let condition =
                self.user_condition(user, next.taken.contains(&user.name_any()), observed);
            write_user_status(self.context, user, &condition).await?;
        }
        Ok(Ok(if users.is_empty() { UserSyncOutcome::Nobody } else { UserSyncOutcome::Settled }))
    }

    /// Whether the cache is recent enough to change etcd's users safely. Compares the cached EtcdCluster with the API
    /// server's copy, and does the same for each EtcdUser whose access is about to change.
    async fn are_cached_users_and_spec_current(
        &self,
        users: &[Arc<EtcdUser>],
        desired_users: &BTreeMap<String, Permissions>,
        etcd_state: &AuthState,
    ) -> Result<bool, ReconcileFailed> {
        for name in diff::users_to_remove(desired_users, etcd_state) {
            if self.read_live_user(name).await?.is_some() {
                return Ok(false);
            }
        }
        let version = |it: &EtcdUser| (it.uid(), it.metadata.generation);
        for user in users.iter().filter(|it| it.spec.refused.is_empty()) {
            let name = user.name_any();
            let Some(desired) = desired_users.get(&name) else { continue };
            let is_applied = etcd_state.enabled && etcd_state.roles.get(&name) == Some(desired);
            if !is_applied
                && self.read_live_user(&name).await?.as_ref().map(version) != Some(version(user))
            {
                return Ok(false);
            }
        }
        Ok(self.executor().is_spec_current().await?)
    }

    /// Fetches the EtcdUser named `user` from the API server. Returns `None` if it does not exist, is being deleted, or
    /// belongs to another cluster.
    async fn read_live_user(&self, user: &str) -> Result<Option<EtcdUser>, ReconcileFailed> {
        let identity = &self.desired.identity;
        let users: Api<EtcdUser> =
            Api::namespaced(self.context.backend.kube.clone(), &identity.namespace);
        let live = find_by_name(&users, user).await.map_err(ReconcileFailed::User)?;
        Ok(live.filter(|it| {
            it.spec.cluster_ref.name == identity.name && it.metadata.deletion_timestamp.is_none()
        }))
    }

    async fn write_user_statuses(
        &self,
        users: &[Arc<EtcdUser>],
        condition: &EtcdUserReadyCondition,
    ) -> Result<(), ReconcileFailed> {
        for user in users {
            write_user_status(self.context, user, condition).await?;
        }
        Ok(())
    }
}

/// Changes `target` so that each user whose spec is invalid keeps its current permissions.
fn keep_permissions_of_invalid_users(
    users: &[Arc<EtcdUser>],
    current: &AuthState,
    target: &mut BTreeMap<String, Permissions>,
) {
    for name in users.iter().filter(|it| !it.spec.refused.is_empty()).map(|it| it.name_any()) {
        match current.roles.get(&name) {
            Some(has) => drop(target.insert(name, has.clone())),
            None => drop(target.remove(&name)),
        }
    }
}

/// Returns the condition to report on the EtcdUsers if etcd authentication cannot be enabled yet.
fn condition_if_auth_cannot_be_enabled(
    observed: &Observed,
    all_require_certs: bool,
) -> Option<EtcdUserReadyCondition> {
    if !all_require_certs {
        let why = "the operator is still restarting the members so that they require client \
            certificates";
        return Some(EtcdUserReadyCondition::not_ready("MembersRestarting", why));
    }
    let why = "cannot enable etcd authentication while the cluster has external members (those \
        not run by this operator). Clients of those members have no certificates and would be \
        locked out";
    (!observed.external_members.urls.is_empty())
        .then(|| EtcdUserReadyCondition::not_ready("OtherMembers", why))
}

fn oldest_member_version(observed: &Observed) -> Option<EtcdVersion> {
    observed.reports.values().flatten().filter_map(|it| it.version.parse().ok()).min()
}

fn cluster_unavailable_condition() -> EtcdUserReadyCondition {
    EtcdUserReadyCondition::not_ready("ClusterUnavailable", "the cluster is not available yet")
}

/// Reads from etcd the users and roles that concern the operator: `root`, `client`, the desired users, and the users
/// that the operator created.
///
/// `inherited_users` already existed in the cluster that `spec.bootstrap.join` names. They are skipped unless they are
/// also in `desired_users`, so that the operator does not delete them.
async fn read_auth_state(
    member: &MemberClient,
    desired_users: &BTreeMap<String, Permissions>,
    inherited_users: &[String],
) -> Result<AuthState, EtcdCallError> {
    let mut found = AuthState { enabled: member.is_auth_enabled().await?, ..AuthState::default() };
    if !found.enabled && desired_users.is_empty() {
        // With auth disabled, leftover users and roles have no effect.
        return Ok(found);
    }
    for role in member.list_roles().await? {
        if let Some(user) = diff::user_of_role(&role)
            && (desired_users.contains_key(user) || !inherited_users.iter().any(|it| it == user))
        {
            let permissions = member.role_permissions(&role).await?;
            found.roles.insert(user.to_owned(), permissions);
        }
    }
    for user in member.list_users().await? {
        if diff::should_fetch_user_roles(&user, desired_users, &found) {
            let roles = member.user_roles(&user).await?;
            found.users.insert(user, roles);
        }
    }
    Ok(found)
}

async fn write_user_status(
    context: &ReconcileContext,
    user: &EtcdUser,
    condition: &EtcdUserReadyCondition,
) -> Result<(), ReconcileFailed> {
    let before = user.status.clone().unwrap_or_default();
    let status = user_status(user, &before, condition, context.backend.clock.now());
    if status == before {
        return Ok(());
    }
    let namespace = user.namespace().unwrap_or_default();
    let users: Api<EtcdUser> = Api::namespaced(context.backend.kube.clone(), &namespace);
    let (name, seen) = (user.name_any(), json!({"resourceVersion": user.resource_version()}));
    match write_status(&users, &name, seen, &status).await {
        // The newer version triggers another reconcile.
        Err(kube::Error::Api(answer)) if answer.code == 409 => Ok(()),
        // Nothing else depends on this status, so only log the failure.
        Err(error) if status_if_permanently_rejected(&error).is_some() => {
            let error = error_chain_to_string(&error);
            warn!(namespace, user = name, error, "failed to write the status of an EtcdUser");
            Ok(())
        }
        written => written.map(drop).map_err(ReconcileFailed::User),
    }
}

fn user_status(
    user: &EtcdUser,
    before: &EtcdUserStatus,
    condition: &EtcdUserReadyCondition,
    now: jiff::Timestamp,
) -> EtcdUserStatus {
    let generation = user.metadata.generation;
    let ready =
        report::new_condition(READY, condition.ready, condition.reason, condition.message.clone());
    let mut status = EtcdUserStatus {
        observed_generation: generation,
        conditions: report::set_transition_times(&before.conditions, vec![ready], generation, now),
        ..before.clone()
    };
    if condition.ready {
        status.secret_name = Some(user_secret_name(user));
        status.cluster = Some(user.spec.cluster_ref.name.clone());
    }
    status
}

/// Marks EtcdUsers as not ready if the EtcdCluster that they name does not exist. Otherwise they would get no status,
/// because it is normally written when their cluster is reconciled.
pub(super) async fn report_orphaned_users(
    context: &ReconcileContext,
    (namespace, cluster): &ClusterKey,
) -> Result<(), ReconcileFailed> {
    let users = context.indexes.users.objects_by_index_key(namespace, cluster);
    let clusters: Api<EtcdCluster> = Api::namespaced(context.backend.kube.clone(), namespace);
    if users.is_empty()
        || find_by_name(&clusters, cluster).await.map_err(ReconcileFailed::User)?.is_some()
    {
        return Ok(());
    }
    for user in users {
        let condition = if user.spec.refused.is_empty() {
            let why = format!("there is no EtcdCluster {cluster} in the namespace");
            EtcdUserReadyCondition::not_ready("ClusterNotFound", why)
        } else {
            EtcdUserReadyCondition::invalid_spec(&user)
        };
        write_user_status(context, &user, &condition).await?;
    }
    Ok(())
}
