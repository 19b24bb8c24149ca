//! Stops the creation of a cluster if an older CRD made the API server prune fields of `spec.bootstrap`.
//!
//! A cluster that was meant to restore a backup or join another cluster would otherwise start with the wrong data, or
//! with none. Adding the fields again later could not correct that.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, Client, CustomResourceExt};
use serde_json::{Value, json};

use super::{ReconcileContext, ReconcileFailed};
use crate::{
    api::{EtcdCluster, crd_schema_revision},
    report::BOOTSTRAP_FIELD_PRUNED_REASON,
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
        None if is_reported => {
            let has_source =
                bootstrap.as_ref().is_some_and(|it| it.join.is_some() || !it.restore.is_unset());
            status.observed_generation == generation || !has_source
        }
        None => return Ok(false),
    };
    // Under a current CRD, the user removed the fields on purpose.
    Ok(is_certain || does_installed_crd_prune_bootstrap(&context.backend.kube).await?)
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
