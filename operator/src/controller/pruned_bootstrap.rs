//! Stops the creation of a cluster if an older CRD made the API server prune fields of `spec.bootstrap`.
//!
//! A cluster that was meant to restore a backup or join another cluster would otherwise start with the wrong data, or
//! with none. Adding the fields again later could not correct that.
//!
//! The operator remembers the fields in memory. The condition `BootstrapSourcePending` tells the next leader that there
//! was a source at all. It is a condition because the older CRD would prune a new status field too.

use jiff::Timestamp;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, Client, CustomResourceExt};
use serde_json::{Value, json};

use super::{ReconcileContext, ReconcileFailed};
use crate::{
    api::{BOOTSTRAP_SOURCE_PENDING, EtcdCluster, EtcdClusterStatus, crd_schema_revision},
    report::{BOOTSTRAP_FIELD_PRUNED_REASON, new_condition, set_transition_times},
    validate::InvalidSpec,
};

/// The last CRD revision with which the API server prunes unknown fields from `spec.bootstrap`. Later revisions
/// preserve them.
const LAST_CRD_REVISION_THAT_PRUNES_BOOTSTRAP: u32 = 13;

pub(super) async fn check_bootstrap_spec_not_pruned(
    cluster: &EtcdCluster,
    context: &ReconcileContext,
) -> Result<(), ReconcileFailed> {
    let is_pending = !cluster.is_bootstrapped() && cluster.metadata.deletion_timestamp.is_none();
    if is_pending
        && was_bootstrap_spec_pruned(cluster, context).await.map_err(ReconcileFailed::Objects)?
    {
        return Err(InvalidSpec::BootstrapPruned.into());
    }
    context.memory.remember_pending_bootstrap_spec(cluster);
    Ok(())
}

async fn was_bootstrap_spec_pruned(
    cluster: &EtcdCluster,
    context: &ReconcileContext,
) -> kube::Result<bool> {
    let status = context.memory.status_at_reconcile_start(cluster);
    let is_reported = status.conditions.iter().any(|it| it.reason == BOOTSTRAP_FIELD_PRUNED_REASON);
    let (generation, bootstrap) = (cluster.metadata.generation, &cluster.spec.bootstrap);
    let current = json!(bootstrap);
    let is_certain = match context.memory.last_bootstrap_request(cluster) {
        Some(last) if sets_all_earlier_fields(&current, &last.fields) => return Ok(false),
        Some(last) => {
            let has_new_source = !sets_all_earlier_fields(&last.fields, &current);
            // Pruning alone does not change the generation.
            last.generation == generation || is_reported && !has_new_source
        }
        // After a restart of the operator, only the status shows that fields are missing.
        None if is_reported => status.observed_generation == generation || !names_source(&current),
        None => match status.conditions.iter().find(|it| it.type_ == BOOTSTRAP_SOURCE_PENDING) {
            Some(pending) if !names_source(&current) => pending.observed_generation == generation,
            _ => return Ok(false),
        },
    };
    // Under a current CRD, the user removed the fields on purpose.
    Ok(is_certain || does_installed_crd_prune_bootstrap(&context.backend.kube).await?)
}

/// Whether `spec.bootstrap`, given as JSON, names a backup to restore or a cluster to join.
fn names_source(bootstrap: &Value) -> bool {
    !bootstrap["restore"].is_null() || !bootstrap["join"].is_null()
}

/// Adds the condition `BootstrapSourcePending` to `status` if it applies. `previous` is the stored status.
pub(super) fn with_pending_source_condition(
    mut status: EtcdClusterStatus,
    previous: &EtcdClusterStatus,
    cluster: &EtcdCluster,
    context: &ReconcileContext,
    now: Timestamp,
) -> EtcdClusterStatus {
    status.conditions.retain(|it| it.type_ != BOOTSTRAP_SOURCE_PENDING);
    // `cluster` may hold the last valid spec. The remembered fields are those of the current spec.
    let request = context.memory.last_bootstrap_request(cluster);
    let pending = request.filter(|it| names_source(&it.fields) && status.cluster_id.is_none());
    if let Some(request) = pending {
        let message = "the cluster will get its data from the source in spec.bootstrap";
        let added = vec![new_condition(BOOTSTRAP_SOURCE_PENDING, true, "SourceSpecified", message)];
        let added = set_transition_times(&previous.conditions, added, request.generation, now);
        status.conditions.extend(added);
    }
    status
}

fn sets_all_earlier_fields(current: &Value, earlier: &Value) -> bool {
    match earlier {
        Value::Null => true,
        Value::Object(fields) => {
            fields.iter().all(|(name, it)| sets_all_earlier_fields(&current[name], it))
        }
        _ => !current.is_null(),
    }
}

async fn does_installed_crd_prune_bootstrap(kube: &Client) -> kube::Result<bool> {
    let crds: Api<CustomResourceDefinition> = Api::all(kube.clone());
    match crds.get_metadata(EtcdCluster::crd_name()).await {
        Ok(crd) => Ok(crd_schema_revision(&crd) <= LAST_CRD_REVISION_THAT_PRUNES_BOOTSTRAP),
        // An operator that is limited to namespaces may not read CRDs, and must still accept the user's edit.
        Err(kube::Error::Api(answer)) if answer.code == 403 => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_nested_field_counts_but_a_changed_value_does_not() {
        let earlier = json!({"restore": {"cluster": "a", "to": 12}});
        let changed = json!({"restore": {"cluster": "b", "to": 7, "file": "f"}});
        assert!(sets_all_earlier_fields(&changed, &earlier));
        assert!(!sets_all_earlier_fields(&json!({"restore": {"cluster": "a"}}), &earlier));
        assert!(!sets_all_earlier_fields(&Value::Null, &earlier));
    }
}
