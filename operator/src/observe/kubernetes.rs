//! Observes a cluster's Kubernetes state before members are queried: conflicting objects, volumes that no node can
//! mount, and the reasons for missing pods.
//!
//! Invariants: for a healthy, unchanging cluster, this module reads only the caches and makes no API requests. It never
//! writes, so the `operator explain` command can use it too.

use jiff::{SignedDuration, Timestamp};
use kube::{
    ResourceExt,
    runtime::reflector::{ObjectRef, Store},
};

use super::{
    backups::restores::reject_restore_request_from_before_adoption,
    live_claims::refresh_possibly_stale_pvcs, predecessor::observe_objects_of_predecessor,
    retained_claims::claims_of_last_members, volume_topology::observe_volumes,
};
use crate::{
    api::{EtcdCluster, MemberStatus, PeerConnections, TlsStatus, version::EtcdVersion},
    backend::Backend,
    cluster::{
        desired::Desired,
        identity::{ClusterIdentity, DRILL_ANNOTATION},
    },
    observe::{
        ClusterObjects, DrillCluster, ExternalMembers, LiveObjects, ObjectCaches, Observed,
        ObservedBackupState, RestoreRequestResolver, dry_run_pod_and_claim_admission,
        find_unowned_objects, find_unowned_pods, find_unowned_pods_named,
        members_receiving_snapshot,
    },
    resources::{
        backup::agent_pod::{MARKER_POD_SUFFIXES, restore_pod_name},
        member_annotation::AUTH_ALREADY_ENABLED_ANNOTATION,
        seed_pod::seed_pod_name,
    },
};

/// How long the StatefulSet controller gets to create a pod before the operator looks for the cause of the delay.
const POD_CREATION_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);

/// Observes the parts of a cluster's Kubernetes state that the caches do not show.
pub(crate) struct KubernetesObserver<'a> {
    pub(crate) backend: &'a Backend,
    pub(crate) stores: &'a ObjectCaches,
    /// Cache of EtcdClusters, used to find the temporary cluster of this cluster's restore test (drill).
    pub(crate) clusters: &'a Store<EtcdCluster>,
    pub(crate) cluster: &'a EtcdCluster,
    pub(crate) desired: &'a Desired,
    /// Whether the operator has an image configured for backup and restore pods.
    pub(crate) has_image: bool,
    /// How long a learner may take to catch up. After that, the planner removes it unless it is making progress.
    pub(crate) learner_timeout: SignedDuration,
    /// Returns whether the operator has just written the object `KIND NAME`, such as `Service demo`. Such an object may
    /// not be in the caches yet.
    pub(crate) is_ours: &'a (dyn Fn(&str) -> bool + Sync),
}

impl KubernetesObserver<'_> {
    /// Adds to `objects` the state that the caches do not hold, such as name conflicts and pods that the API server
    /// rejects.
    ///
    /// Returns `true` if member pods are missing, but a dry run shows that the API server would allow their creation.
    pub(crate) async fn add_uncached_state(
        &self,
        objects: &mut ClusterObjects,
    ) -> kube::Result<bool> {
        let (kube, identity) = (&self.backend.kube, &self.desired.identity);
        let now = self.backend.clock.now();
        let ClusterObjects { observed, live } = objects;
        // This must come before the cluster ID is rebuilt.
        reject_restore_request_from_before_adoption(self.cluster, observed);
        let recovery_token = self.desired.recovery_token.as_deref();
        if is_record_of_members_missing(observed, self.desired.has_others) {
            rebuild_member_statuses_from_pvcs(identity, live, observed, recovery_token);
        }
        refresh_possibly_stale_pvcs(kube, identity, observed).await;
        let (stores, status) = (self.stores, &observed.status);
        observed.backups =
            ObservedBackupState::from_caches(stores, self.cluster, self.desired, status, now);
        if self.cluster.spec.backup.is_none() {
            observed.standalone_backup =
                stores.latest_backups.latest_existing_backup(identity, now);
        }
        let drill = ObjectRef::new(&identity.drill_cluster_name()).within(&identity.namespace);
        let drill = self.clusters.get(&drill);
        observed.drill = drill.and_then(|it| DrillCluster::from_cluster(&it, identity));
        observed.external_members = ExternalMembers::from_cluster(self.cluster, observed);
        observed.backup_under_test = self.cluster.annotations().get(DRILL_ANNOTATION).cloned();
        observed.is_backup_running = self.stores.is_backup_running(identity);
        observed.unschedulable_backup_pod = stores.latest_backups.find_unschedulable_pod(identity);
        let Self { cluster, has_image, .. } = *self;
        observed.lacks_agent_image = !has_image;
        self.observe_restore(observed, now).await;
        let is_continuous = |it: &ObservedBackupState| it.options.continuous.is_some();
        if !observed.backups.as_ref().is_some_and(is_continuous) {
            observed.leftover_log_archiver = self.stores.archiver_pod(identity);
        }
        // The cluster's other objects are not written during seeding, and checking each one takes a request.
        observed.unowned_objects = match has_pvcs_but_no_cluster_id(observed) {
            true => {
                let missing = overdue_seed_pod_names(identity, observed, now);
                find_unowned_pods_named(kube, identity, missing).await.unwrap_or_default()
            }
            false => find_unowned_objects(kube, self.desired, live, self.is_ours).await?,
        };
        observe_objects_of_predecessor(stores, cluster, identity, live, observed);
        let missing = overdue_pod_ordinals(live, observed, now);
        if !missing.is_empty() {
            let found = find_unowned_pods(kube, identity, &missing).await;
            observed.unowned_objects.extend(found.unwrap_or_default());
        }
        let is_admitted = observed.unowned_objects.is_empty()
            && self.check_missing_pod_would_be_admitted(live, observed, &missing, now).await;
        if has_overdue_learner(observed, self.learner_timeout, now) {
            observed.receiving =
                members_receiving_snapshot(observed, self.backend.etcd.as_ref()).await;
        }
        observe_volumes(kube, &identity.namespace, observed, now).await;
        Ok(is_admitted)
    }

    async fn observe_restore(&self, observed: &mut Observed, now: Timestamp) {
        let Self { stores, cluster, desired, has_image, .. } = *self;
        let (kube, identity) = (&self.backend.kube, &desired.identity);
        let resolver = RestoreRequestResolver { kube, stores, cluster, desired, has_image };
        (observed.restore, observed.restore_request) =
            resolver.observe_requested_restore(observed, now).await;
        if observed.restore.is_none() {
            observed.leftover_restore_pod = stores.agent_pod(&restore_pod_name(identity), identity);
        }
        let names = MARKER_POD_SUFFIXES.iter().map(|it| format!("{}{it}", identity.name));
        observed.marker_pods = names.filter_map(|it| stores.agent_pod(&it, identity)).collect();
    }

    /// Checks with a dry run whether the API server would accept the missing member pods. A rejection is recorded in
    /// `observed`. Only one pod is tried, because all pods share a template.
    async fn check_missing_pod_would_be_admitted(
        &self,
        live: &LiveObjects,
        observed: &mut Observed,
        missing_ordinals: &[u32],
        now: Timestamp,
    ) -> bool {
        let identity = &self.desired.identity;
        let is_new = |ordinal: &&u32| {
            let name = identity.member_name(**ordinal);
            let mut members = observed.status.members.iter();
            let since = members.find(|it| it.name == name).and_then(|member| {
                let since = member.last_seen.as_ref().or(member.learner_since.as_ref());
                since.map(|since| now.duration_since(since.0))
            });
            since.is_some_and(|since| since < POD_CREATION_TIMEOUT)
        };
        let mut lasting = missing_ordinals.iter().filter(|it| !is_new(it));
        let (Some(ordinal), Some(set)) = (lasting.next().copied(), &live.stateful_set) else {
            return false;
        };
        let has_claim = observed.claims.contains_key(&ordinal);
        let refusal =
            dry_run_pod_and_claim_admission(&self.backend.kube, identity, set, ordinal, has_claim)
                .await;
        let is_admitted = refusal.is_none();
        observed.refused_pods.extend(refusal.map(|answer| (ordinal, answer.message)));
        is_admitted
    }
}

/// Whether neither the status nor the ConfigMap shows that the cluster has members.
///
/// The operator itself empties the ConfigMap of a cluster that has left its external members. That cluster must join
/// again, even if it still has its PVCs.
fn is_record_of_members_missing(observed: &Observed, has_external_members: bool) -> bool {
    let has_left =
        has_external_members && observed.config.is_some() && observed.stateful_set_replicas() == 0;
    observed.status.cluster_id.is_none() && observed.is_config_missing() && !has_left
}

/// Rebuilds `status.members` from the annotations on the PVCs, after the status was lost.
///
/// Also marks `recovery_token`, the value of the `recover-quorum` annotation, as used. Otherwise the user's approval
/// for an earlier outage could start another quorum recovery.
fn rebuild_member_statuses_from_pvcs(
    identity: &ClusterIdentity,
    live: &LiveObjects,
    observed: &mut Observed,
    recovery_token: Option<&str>,
) {
    if !observed.unadopted_claims.is_empty() {
        return;
    }
    for (ordinal, claim, data) in claims_of_last_members(&observed.claims) {
        observed.status.cluster_id.get_or_insert_with(|| data.cluster.clone());
        observed.status.members.push(MemberStatus {
            name: identity.member_name(ordinal),
            id: data.member.clone(),
            volume: Some(claim.uid.clone()),
            version: Some(data.version.clone()),
            ..MemberStatus::default()
        });
        let annotations = live.claims.get(&ordinal).map(ResourceExt::annotations);
        observed.status.join.authentication |=
            annotations.is_some_and(|it| it.contains_key(AUTH_ALREADY_ENABLED_ANNOTATION));
        // So far the status describes a new cluster, but these members keep the peer URLs that they had.
        let peers = if data.over_tls { PeerConnections::Secure } else { PeerConnections::Plain };
        match &mut observed.status.tls {
            Some(tls) => tls.peers = peers,
            none => {
                *none = data.over_tls.then_some(TlsStatus {
                    client_secret_name: None,
                    not_after: None,
                    peers,
                })
            }
        }
    }
    // Edits of `spec.version` are validated against this version, also before the members have a quorum.
    let members = observed.status.members.iter();
    let versions = members.filter_map(|it| it.version.as_ref()?.parse::<EtcdVersion>().ok());
    if let Some(highest) = versions.max() {
        observed.status.version = Some(highest.to_string());
    }
    // The members may have joined an external cluster. The membership that a quorum reports settles this later.
    observed.status.guest = observed.status.cluster_id.is_some();
    let token = recovery_token.and_then(|it| it.split_once('/'));
    let own = token.filter(|(cluster, _)| observed.status.cluster_id.as_deref() == Some(cluster));
    let number = own.and_then(|(_, number)| number.trim().parse().ok());
    observed.status.unused_approvals = number.unwrap_or_default();
}

/// Returns the ordinals of pods that are missing although the StatefulSet controller has had time to create them.
fn overdue_pod_ordinals(live: &LiveObjects, observed: &Observed, now: Timestamp) -> Vec<u32> {
    let created = live.stateful_set.as_ref().and_then(ResourceExt::creation_timestamp);
    let had_time = created.is_some_and(|it| now.duration_since(it.0) >= POD_CREATION_TIMEOUT);
    let replicas = observed.stateful_set_replicas();
    let missing = (0..replicas).filter(|it| had_time && !observed.pods.contains_key(it));
    missing.collect()
}

/// Whether bootstrap has created PVCs for a cluster whose status has no cluster ID yet.
fn has_pvcs_but_no_cluster_id(observed: &Observed) -> bool {
    observed.status.cluster_id.is_none()
        && observed.unadopted_claims.is_empty()
        && observed.restore.is_none()
        && observed.external_members.host.is_none()
        && observed.claims.values().any(|claim| claim.first_seed.is_some())
}

/// Returns the names of the seed pods (which initialize the volumes) that should exist by now but do not.
fn overdue_seed_pod_names(
    identity: &ClusterIdentity,
    observed: &Observed,
    now: Timestamp,
) -> Vec<String> {
    let missing = observed.claims.iter().filter(|(ordinal, claim)| {
        let had_time =
            claim.created.is_some_and(|it| now.duration_since(it) >= POD_CREATION_TIMEOUT);
        had_time && !observed.seeds.contains_key(ordinal)
    });
    missing.map(|(ordinal, _)| seed_pod_name(identity, *ordinal)).collect()
}

/// Whether any member has been a learner for at least `timeout`. The planner removes such a learner if it is stuck.
fn has_overdue_learner(observed: &Observed, timeout: SignedDuration, now: Timestamp) -> bool {
    let members = observed.status.members.iter();
    let mut learner_times = members.filter_map(|member| member.learner_since.as_ref());
    learner_times.any(|since| now.duration_since(since.0) >= timeout)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{Observed, is_record_of_members_missing};
    use crate::observe::StatefulSetView;

    #[test]
    fn a_lost_status_is_rebuilt_if_the_config_map_is_deleted_or_emptied() {
        let (deleted, empty) = (None, Some(BTreeMap::new()));
        let intact = Some([("demo-0".to_owned(), String::new())].into());
        for (config, replicas, joins, expected, case) in [
            (&deleted, 3, false, true, "deleted"),
            (&deleted, 0, true, true, "deleted while stopped"),
            (&empty, 3, false, true, "emptied"),
            (&empty, 0, false, true, "emptied while stopped"),
            (&empty, 3, true, true, "emptied after a join"),
            (&empty, 0, true, false, "emptied by the operator, after leaving"),
            (&intact, 3, false, false, "intact"),
        ] {
            let stateful_set = Some(StatefulSetView { replicas, ..StatefulSetView::default() });
            let observed = Observed { config: config.clone(), stateful_set, ..Observed::default() };
            assert_eq!(is_record_of_members_missing(&observed, joins), expected, "{case}");
        }
    }
}
