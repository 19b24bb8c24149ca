//! Reconciles EtcdUsers: applies the changes from [`crate::users`] to etcd and writes each user's status. Their
//! certificates are issued by the `certificates` module.
//!
//! Invariants: a stale cache never revokes access. etcd auth is enabled only after every member requires client
//! certificates, and disabled before any member stops requiring them.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use kube::{Api, ResourceExt, runtime::reflector::ObjectRef};
use serde_json::json;
use tokio::time::timeout;
use tracing::{debug, info, warn};

use super::{Context, ReconcileFailed, progress::Reconcile};
use crate::{
    api::{EtcdCluster, EtcdUser, EtcdUserStatus, READY, TlsMode},
    causes::{chain, refusal_of},
    desired::Desired,
    etcd::{AccessChange, CallFailed, MemberClient, Permissions},
    execute::write_status,
    memory::UsersLook,
    observe::Observed,
    report,
    resources::tls::user_secret,
    users::{self, Found},
    version::EtcdVersion,
};

/// Interval between checks for EtcdUsers whose cluster does not exist.
const LOOK_EVERY: Duration = Duration::from_secs(30);

/// The content of an EtcdUser's `Ready` condition.
struct UserCondition {
    ready: bool,
    reason: &'static str,
    message: String,
}

impl UserCondition {
    fn not_yet(reason: &'static str, message: impl Into<String>) -> Self {
        Self { ready: false, reason, message: message.into() }
    }
}

impl Reconcile<'_> {
    /// Synchronizes etcd's users and roles with the cluster's EtcdUsers. Returns `false` while restarting a member
    /// would lock clients out, because auth is still enabled.
    pub(super) async fn look_after_users(
        &self,
        observed: &Observed,
    ) -> Result<bool, ReconcileFailed> {
        let desired = self.desired;
        let serves_tls = observed.pods.values().any(|pod| pod.tls.is_some());
        let users = self.context.stores.users_of(&desired.identity);
        let Some(users) = users.filter(|users| !users.is_empty() || serves_tls) else {
            return Ok(true);
        };
        if desired.deleting {
            return Ok(true);
        }
        let (asks, all_ask) =
            (desired.asks_for_certificates(), all_ask_for_certificates(desired, observed));
        let mut picture = DefaultHasher::new();
        let versions = users.iter().map(|it| (it.uid(), it.metadata.generation));
        versions.collect::<Vec<_>>().hash(&mut picture);
        let Some(cluster_id) = observed.status.cluster_id.as_ref() else {
            return self.tell_all(&users, &unavailable()).await.map(|()| true);
        };
        let earliest = earliest(observed);
        (asks, all_ask, cluster_id, &self.certificates.users_without, earliest).hash(&mut picture);
        let (picture, memory) = (picture.finish(), &self.context.memory);
        if memory.knows_users(self.cluster, picture) {
            return Ok(true);
        }
        if !asks && !users.is_empty() {
            let why = "the cluster must require client certificates: set spec.tls of the EtcdCluster, \
                 with mode Required";
            let told = UserCondition::not_yet("ClientCertificatesRequired", why);
            self.tell_all(&users, &told).await?;
            memory.know_users(self.cluster, picture, UsersLook::Settled);
            return Ok(true);
        }
        if observed.membership.members().is_none() {
            return self.tell_all(&users, &unavailable()).await.map(|()| true);
        }
        let look = match self.tell_etcd(&users, observed, all_ask).await? {
            Ok(look) => look,
            Err(why) => {
                let cluster = &desired.identity.name;
                debug!(cluster, why, "failed to reconcile users, retrying");
                UsersLook::Unsettled
            }
        };
        let may_go_on = asks || look != UsersLook::Unsettled;
        if may_go_on {
            memory.know_users(self.cluster, picture, look);
        }
        Ok(may_go_on)
    }

    /// Reports `ClusterPaused` on each EtcdUser that was created or changed during the pause.
    pub(super) async fn tell_users_of_the_pause(&self) -> Result<(), ReconcileFailed> {
        let users = self.context.stores.users_of(&self.desired.identity).unwrap_or_default();
        let is_news = |user: &&Arc<EtcdUser>| {
            let known = user.status.as_ref().and_then(|it| it.observed_generation);
            known != user.metadata.generation
        };
        let told = UserCondition::not_yet("ClusterPaused", "the cluster is paused");
        for user in users.iter().filter(is_news) {
            tell(self.context, user, &told).await?;
        }
        Ok(())
    }

    /// Returns a user's `Ready` condition. `is_taken` means that etcd has a user of that name that the operator did not
    /// create.
    fn condition(&self, user: &EtcdUser, is_taken: bool, observed: &Observed) -> UserCondition {
        let name = user.name_any();
        if is_taken {
            let why = format!(
                "etcd already has a user {name} that the operator did not create: delete it \
                 with `etcdctl user delete {name}`, or choose another name"
            );
            UserCondition::not_yet("NameTaken", why)
        } else if !user.spec.refused.is_empty() {
            UserCondition::not_yet("InvalidSpec", user.spec.refused.join("; "))
        } else if let Some(why) = self.certificates.users_without.get(&name) {
            UserCondition::not_yet("NoCertificate", why.clone())
        } else {
            let mut words = vec![users::in_words(&user.spec)];
            words.extend(users::caveats(&user.spec, earliest(observed)));
            UserCondition { ready: true, reason: "UpToDate", message: words.join("; ") }
        }
    }

    /// Compares etcd's users with the EtcdUsers and applies the difference. The inner error is transient.
    async fn tell_etcd(
        &self,
        users: &[Arc<EtcdUser>],
        observed: &Observed,
        all_ask: bool,
    ) -> Result<Result<UsersLook, String>, ReconcileFailed> {
        let voters = observed.answering_voters();
        let Some((pod, _)) = voters.first() else {
            return Ok(Err("no voter responds".to_owned()));
        };
        let dial = self.context.backend.etcd.as_ref();
        let member = match self.connections.to(dial, pod).await {
            Ok(member) => member,
            Err(why) => return Ok(Err(why)),
        };
        let mut wanted = users::wanted(users.iter().map(AsRef::as_ref));
        let found = match read(&member, &wanted).await {
            Ok(found) => found,
            Err(failed) => return Ok(Err(chain(&failed))),
        };
        for user in users.iter().filter(|user| !user.spec.refused.is_empty()) {
            // A user whose spec is invalid keeps its current permissions.
            let name = user.name_any();
            match found.roles.get(&name) {
                Some(has) => drop(wanted.insert(name, has.clone())),
                None => drop(wanted.remove(&name)),
            }
        }
        if !found.enabled && !wanted.is_empty() && !all_ask {
            let why = "members are still being restarted to require client certificates";
            self.tell_all(users, &UserCondition::not_yet("MembersRestarting", why)).await?;
            return Ok(Ok(UsersLook::Unsettled));
        }
        if !found.enabled && !wanted.is_empty() && !observed.others.urls.is_empty() {
            let why = "cannot enable etcd authentication while the cluster has external members: \
                 their clients have no certificates";
            self.tell_all(users, &UserCondition::not_yet("OtherMembers", why)).await?;
            return Ok(Ok(UsersLook::Unsettled));
        }
        for user in found.roles.keys().filter(|user| !wanted.contains_key(*user)) {
            if self.is_there(user).await? {
                return Ok(Err(format!("the cache does not show EtcdUser {user} yet")));
            }
        }
        let mut next = users::changes(&wanted, &found);
        if !self.desired.asks_for_certificates() && users::is_ours(&found) {
            next.changes.push(AccessChange::Disable);
        }
        if !observed.others.urls.is_empty() {
            // External members may belong to another EtcdCluster with its own EtcdUsers, so never revoke access or
            // enable auth.
            next.changes.retain(|it| !it.takes_access() && *it != AccessChange::Enable);
        }
        for change in &next.changes {
            self.context.lease.check()?;
            if let Err(failed) = member.change_access(change).await {
                return Ok(Err(format!("failed to {change}: {}", chain(&failed))));
            }
            let cluster = &self.desired.identity.name;
            info!(cluster, %change, "changed etcd's users");
        }
        for user in users {
            let told = self.condition(user, next.taken.contains(&user.name_any()), observed);
            tell(self.context, user, &told).await?;
        }
        Ok(Ok(if users.is_empty() { UsersLook::Nobody } else { UsersLook::Settled }))
    }

    /// Whether the API server has an EtcdUser of this name for this cluster, which the cache may not show yet.
    async fn is_there(&self, user: &str) -> Result<bool, ReconcileFailed> {
        let identity = &self.desired.identity;
        let users: Api<EtcdUser> =
            Api::namespaced(self.context.backend.kube.clone(), &identity.namespace);
        let live = users.get_opt(user).await.map_err(ReconcileFailed::User)?;
        Ok(live.is_some_and(|it| {
            it.spec.cluster_ref.name == identity.name && it.metadata.deletion_timestamp.is_none()
        }))
    }

    async fn tell_all(
        &self,
        users: &[Arc<EtcdUser>],
        told: &UserCondition,
    ) -> Result<(), ReconcileFailed> {
        for user in users {
            tell(self.context, user, told).await?;
        }
        Ok(())
    }
}

/// Returns the oldest etcd version that any member runs.
fn earliest(observed: &Observed) -> Option<EtcdVersion> {
    let reports = observed.reports.values().flatten();
    reports.filter_map(|it| it.version.parse().ok()).min()
}

fn unavailable() -> UserCondition {
    UserCondition::not_yet("ClusterUnavailable", "the cluster is not available yet")
}

/// Whether every member runs with a configuration that authenticates clients by certificate.
fn all_ask_for_certificates(desired: &Desired, observed: &Observed) -> bool {
    let asks = |tls: Option<TlsMode>, template: Option<&String>| {
        tls == Some(TlsMode::Required) && template == Some(&desired.template_hash)
    };
    let mut pods = observed.pods.values();
    desired.asks_for_certificates() && pods.all(|pod| asks(pod.tls, pod.template.as_ref()))
}

/// Reads etcd's auth state for the desired users and for any other users that an operator created.
async fn read(
    member: &MemberClient,
    wanted: &BTreeMap<String, Permissions>,
) -> Result<Found, CallFailed> {
    let mut found = Found { enabled: member.authentication_is_on().await?, ..Found::default() };
    if !found.enabled && wanted.is_empty() {
        // With auth disabled, leftover users and roles have no effect.
        return Ok(found);
    }
    for role in member.roles().await? {
        if let Some(user) = users::user_of_role(&role) {
            let permissions = member.permissions(&role).await?;
            found.roles.insert(user.to_owned(), permissions);
        }
    }
    for user in member.users().await? {
        if users::concerns(&user, wanted, &found) {
            let roles = member.roles_of(&user).await?;
            found.users.insert(user, roles);
        }
    }
    Ok(found)
}

/// Writes an EtcdUser's status if it has changed.
async fn tell(
    context: &Context,
    user: &EtcdUser,
    told: &UserCondition,
) -> Result<(), ReconcileFailed> {
    let before = user.status.clone().unwrap_or_default();
    let status = status(user, &before, told, context.backend.clock.now());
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
        Err(error) if refusal_of(&error).is_some() => {
            let error = chain(&error);
            warn!(namespace, user = name, error, "failed to write the status of an EtcdUser");
            Ok(())
        }
        written => written.map(drop).map_err(ReconcileFailed::User),
    }
}

fn status(
    user: &EtcdUser,
    before: &EtcdUserStatus,
    told: &UserCondition,
    now: jiff::Timestamp,
) -> EtcdUserStatus {
    let generation = user.metadata.generation;
    let ready = report::truth(READY, told.ready, told.reason, told.message.clone());
    let mut status = EtcdUserStatus {
        observed_generation: generation,
        conditions: report::stamp(&before.conditions, vec![ready], generation, now),
        ..before.clone()
    };
    if told.ready {
        status.secret_name = Some(user_secret(user));
        status.cluster = Some(user.spec.cluster_ref.name.clone());
    }
    status
}

/// Reports `ClusterNotFound` on EtcdUsers whose cluster does not exist. Each cluster's reconcile handles all other
/// users.
pub(super) async fn tell_orphans(context: Arc<Context>) {
    loop {
        let changed = context.stores.changed.notified();
        for user in context.stores.users.state() {
            if let Err(failed) = tell_if_orphan(&context, &user).await {
                let (namespace, user) = (user.namespace(), user.name_any());
                let error = chain(&failed);
                warn!(namespace, user, error, "failed to reconcile an EtcdUser, retrying");
            }
        }
        // Creating or deleting a cluster does not notify `changed`, so also poll.
        let _ = timeout(LOOK_EVERY, changed).await;
    }
}

async fn tell_if_orphan(context: &Context, user: &EtcdUser) -> Result<(), ReconcileFailed> {
    let namespace = user.namespace().unwrap_or_default();
    let cluster = &user.spec.cluster_ref.name;
    let key = ObjectRef::<EtcdCluster>::new(cluster).within(&namespace);
    if context.clusters.get(&key).is_some() {
        return Ok(());
    }
    let why = format!("there is no EtcdCluster {cluster} in the namespace");
    let told = UserCondition::not_yet("ClusterNotFound", why);
    let before = user.status.clone().unwrap_or_default();
    if before.conditions.iter().any(|it| it.message == told.message) {
        return Ok(());
    }
    let clusters: Api<EtcdCluster> = Api::namespaced(context.backend.kube.clone(), &namespace);
    let live = clusters.get_opt(cluster).await;
    if live.map_err(ReconcileFailed::User)?.is_some() {
        return Ok(());
    }
    tell(context, user, &told).await
}
