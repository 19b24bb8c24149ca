//! Creates the temporary EtcdCluster for a drill (restore test). See [`drill`](crate::backup::drill) for scheduling and
//! completion.
//!
//! Invariants: the drill cluster has one member, leaves nothing behind when deleted, and receives no traffic from the
//! source cluster's clients. A rejected create fails the drill; a transient API error does not.

use kube::{
    Api, Resource, ResourceExt,
    api::{ListParams, ObjectMeta},
};
use serde_json::Value;
use tracing::info;

use crate::{
    agent::protocol::MISSING_DECRYPTION_KEY_MESSAGE,
    api::{
        Bootstrap, DrillStatus, EtcdBackup, EtcdCluster, PodTemplate, Restore, RetentionPolicy,
        TlsOptions, version::EtcdVersion,
    },
    backup::{SCHEDULED_BACKUP_ANNOTATION, status_for_finished_drill},
    cluster::{desired::Desired, identity::DRILL_ANNOTATION},
    error::{error_chain_to_string, status_if_permanently_rejected},
    execute::{Executor, create_if_missing},
    k8s::quantity,
    observe::{Observed, is_owned_by},
    resources::backup::agent_template::common_metadata_for_other_pods,
    resources::{
        backup::agent_pod::{is_istio_label, never_passing_readiness_gates},
        pod::ETCD_CONTAINER,
    },
    validate::image_repository,
};

const NO_BACKUP_FOR_DRILL_MESSAGE: &str = "this cluster has no completed EtcdBackup object left. A \
    drill needs one, even if the backup files are still in the store. Create a new EtcdBackup";

impl Executor<'_> {
    /// Starts a drill (restore test) of `backup`, and returns the new value of `status.backup.drill`: `started` on
    /// success, a failed status if the drill cannot run, or the current status if the drill must wait for a scheduled
    /// backup.
    pub(in crate::execute) async fn start_drill(
        &self,
        backup: &str,
        started: &DrillStatus,
        observed: &Observed,
    ) -> kube::Result<DrillStatus> {
        let failed = |backup: &str, why| {
            status_for_finished_drill(started.clone(), backup, Err(why), self.backend.clock.now())
        };
        let backups: Api<EtcdBackup> = self.namespaced_api();
        let mut existing = backups.list(&ListParams::default()).await?.items;
        if existing.iter().any(|it| self.is_scheduled_backup_in_progress(it)) {
            // The drill stays due.
            return Ok(observed.backups.as_ref().map(|it| it.drill.clone()).unwrap_or_default());
        }
        existing.retain(|it| self.is_completed_backup_of_cluster(it));
        // Fall back to the newest EtcdBackup if the named one has been deleted.
        let named = existing.iter().find(|it| it.name_any() == backup);
        let completed = |it: &&EtcdBackup| it.status.as_ref()?.completed.clone();
        let latest = || existing.iter().max_by_key(completed);
        let Some(backup) = named.or_else(latest) else {
            return Ok(failed(backup, NO_BACKUP_FOR_DRILL_MESSAGE.to_owned()));
        };
        let has_keys =
            self.cluster.spec.backup.as_ref().is_some_and(|it| it.identity_secret_ref.is_some());
        if !has_keys && backup.status.as_ref().is_some_and(|it| it.is_encrypted()) {
            let why = format!(
                "the backup {MISSING_DECRYPTION_KEY_MESSAGE} spec.backup.identitySecretRef. To turn \
                 drills off instead, remove spec.backup.drill"
            );
            return Ok(failed(&backup.name_any(), why));
        }
        let clusters: Api<EtcdCluster> = self.namespaced_api();
        let drill = build_drill_cluster(self.cluster, self.desired, observed, backup);
        let (name, backup) = (drill.name_any(), backup.name_any());
        match create_if_missing(&clusters, &drill).await {
            Ok(true) => {
                info!(cluster = name, backup, "starting a drill (restore test)");
                return Ok(started.clone());
            }
            Ok(false) => {}
            Err(error) if status_if_permanently_rejected(&error).is_some() => {
                let why = error_chain_to_string(&error);
                return Ok(failed(&backup, format!("failed to create EtcdCluster {name}: {why}")));
            }
            Err(error) => return Err(error),
        }
        // The existing cluster may be this drill's own, not yet visible in the cache.
        let existing = clusters.get_opt(&name).await?;
        Ok(if existing.is_none_or(|it| is_owned_by(&it, &self.desired.identity.uid)) {
            started.clone()
        } else {
            let why = format!(
                "the drill needs to create EtcdCluster {name}, but an unrelated EtcdCluster \
                 already has that name"
            );
            failed(&backup, why)
        })
    }

    fn is_completed_backup_of_cluster(&self, backup: &EtcdBackup) -> bool {
        let own = Some(self.desired.identity.namespace_name_and_uid());
        backup.status.as_ref().is_some_and(|it| it.completed.is_some() && it.cluster == own)
    }

    /// Whether `backup` is a scheduled backup of this cluster that may be running now. A drill (restore test) waits for
    /// it, because a scheduled backup prunes old backups and could delete the one being restored.
    fn is_scheduled_backup_in_progress(&self, backup: &EtcdBackup) -> bool {
        backup.spec.cluster_ref.name == self.desired.identity.name
            && backup.annotations().contains_key(SCHEDULED_BACKUP_ANNOTATION)
            && backup.status.as_ref().is_none_or(|it| !it.phase.is_final() && it.message.is_none())
    }
}

/// Builds the EtcdCluster for a restore test: a single-member copy of `original` that bootstraps from `backup`.
fn build_drill_cluster(
    original: &EtcdCluster,
    desired: &Desired,
    observed: &Observed,
    backup: &EtcdBackup,
) -> EtcdCluster {
    let mut spec = original.spec.clone();
    spec.size = 1;
    // Use the version in effect, because the one in the spec may have been rejected.
    let (version, image) = match backup_version_if_too_new(backup, desired.version) {
        Some(later) => (later, image_repository(&desired.image)),
        None => (desired.version, desired.image.as_str()),
    };
    spec.version = version.to_string();
    spec.image = image.to_owned();
    // A new cluster gets the current defaults, so set the quota explicitly to fit the source's data.
    spec.options.quota_backend_bytes = Some(desired.options.effective_quota_bytes());
    spec.storage.retention_policy = RetentionPolicy::Delete;
    // Use the actual volume size and class, because a change in the spec may have been rejected.
    let has = observed.status.volume_size.as_ref();
    if let Some(has) = has.filter(|has| quantity::is_less(&spec.storage.size, has)) {
        spec.storage.size = has.clone();
    }
    let class = observed.claims.values().find_map(|claim| claim.class.clone());
    spec.storage.storage_class_name = class.or(spec.storage.storage_class_name);
    let identity_secret_ref = spec.backup.take().and_then(|it| it.identity_secret_ref);
    (spec.maintenance, spec.client_service) = (None, None);
    remove_user_labels_and_pod_affinity(&mut spec.pod_template);
    isolate_drill_pod(&mut spec.pod_template);
    if let Some(common) = &mut spec.common_metadata {
        *common = common_metadata_for_other_pods(&desired.pod_template, common, &desired.identity);
    }
    // A Service of the user may select these labels, and must not send clients to the drill.
    if !desired.common_metadata.labels.is_empty() {
        spec.pod_template.spec.insert("readinessGates".to_owned(), never_passing_readiness_gates());
    }
    // Only the operator connects. The source may rely on a NetworkPolicy that does not select the drill.
    spec.tls = Some(TlsOptions::default());
    let backup = backup.name_any();
    let restore = Restore { identity_secret_ref, ..Restore::from_backup(&backup) };
    spec.bootstrap = Some(Bootstrap { restore, join: None });
    let mut drill = EtcdCluster::new(&desired.identity.drill_cluster_name(), spec);
    drill.metadata = ObjectMeta {
        annotations: Some([(DRILL_ANNOTATION.to_owned(), backup)].into()),
        owner_references: original.controller_owner_ref(&()).map(|it| vec![it]),
        ..drill.metadata
    };
    desired.common_metadata.add_to(&mut drill.metadata);
    drill
}

/// Returns the backup's etcd version if it is too new for `cluster_version` to restore. This happens after a downgrade.
fn backup_version_if_too_new(
    backup: &EtcdBackup,
    cluster_version: EtcdVersion,
) -> Option<EtcdVersion> {
    let made = backup.status.as_ref()?.etcd_version.as_ref()?;
    cluster_version.check_can_restore(made).err().map(|it| it.made)
}

/// Removes the user's labels, so that the user's Services, PodDisruptionBudgets and NetworkPolicies do not select the
/// drill pod. Also removes pod affinity and spread rules, which would then be meaningless or make the pod
/// unschedulable.
fn remove_user_labels_and_pod_affinity(template: &mut PodTemplate) {
    // Keep the labels that opt pods out of a service mesh.
    template.metadata.labels.retain(|key, _| is_istio_label(key));
    template.topology_spread_constraints = None;
    if let Some(affinity) = &mut template.affinity {
        (affinity.pod_affinity, affinity.pod_anti_affinity) = (None, None);
    }
}

/// Keeps the real cluster's traffic away from the pod of a drill (restore test). Removes host networking. Removes
/// sidecars and lifecycle hooks, because they may register the pod with an external service. Removes readiness gates,
/// because they may wait for that registration. Keeps ordinary init containers, because etcd may need them.
fn isolate_drill_pod(template: &mut PodTemplate) {
    let spec = &mut template.spec;
    spec.remove("hostNetwork");
    spec.remove("readinessGates");
    if let Some(Value::Array(containers)) = spec.get_mut("containers") {
        containers.retain(|it| it["name"] == ETCD_CONTAINER);
        for etcd in containers.iter_mut().filter_map(Value::as_object_mut) {
            etcd.remove("lifecycle");
        }
    }
    let mut remaining = vec![Value::from(ETCD_CONTAINER)];
    if let Some(Value::Array(containers)) = spec.get_mut("initContainers") {
        containers.retain(|it| it["restartPolicy"] != "Always");
        remaining.extend(containers.iter().map(|it| it["name"].clone()));
    }
    spec.retain(|_, value| value.as_array().is_none_or(|it| !it.is_empty()));
    // The API server rejects a pod with an AppArmor annotation for a container that it does not have.
    template.metadata.annotations.retain(|key, _| {
        let container = key.strip_prefix("container.apparmor.security.beta.kubernetes.io/");
        container.is_none_or(|name| remaining.iter().any(|it| it == name))
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::validate::validate;

    #[test]
    fn drill_pod_is_not_exposed_externally() {
        let env = json!([{"name": "GOGC", "value": "50"}]);
        let hook = json!({"postStart": {"exec": {"command": ["/register"]}}});
        let owner = json!({"name": "owner", "image": "busybox"});
        let apparmor = "container.apparmor.security.beta.kubernetes.io/register";
        let cluster: EtcdCluster = serde_json::from_value(json!({
            "metadata": {"name": "demo", "namespace": "shop", "uid": "u1"},
            "spec": {"podTemplate": {"metadata": {"annotations": {apparmor: "unconfined"}}, "spec": {
                "hostNetwork": true,
                "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "a"}]}},
                "serviceAccountName": "etcd",
                "readinessGates": [{"conditionType": "example.com/registered"}],
                "initContainers": [owner, {"name": "proxy", "image": "p", "restartPolicy": "Always"}],
                "containers": [
                    {"name": "etcd", "env": env, "lifecycle": hook},
                    {"name": "register", "image": "r"},
                ],
            }}},
        }))
        .expect("a cluster");
        let backup = json!({"metadata": {"name": "b"}, "spec": {"clusterRef": {"name": "demo"}}});
        let backup = serde_json::from_value(backup).expect("a backup");
        let desired = validate(&cluster, "cluster.local").expect("a valid spec");
        let drill = build_drill_cluster(&cluster, &desired, &Observed::default(), &backup);
        let template = drill.spec.pod_template;
        let expected = json!({
            "serviceAccountName": "etcd",
            "initContainers": [owner],
            "containers": [{"name": "etcd", "env": env}],
        });
        assert_eq!(json!(template.spec), expected);
        assert!(template.metadata.annotations.is_empty());
        assert!(template.affinity.is_none_or(|it| it.pod_anti_affinity.is_none()));
    }
}
