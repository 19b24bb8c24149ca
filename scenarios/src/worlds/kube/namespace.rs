//! Creates and cleans up the namespace of a scenario run.
//!
//! Invariant: a namespace that existed before the run is never deleted. Only the run's own objects are removed from it.

use std::{collections::BTreeMap, time::Duration};

use chaos::{
    adapter::{Adapter, api_resource_for_cluster_kind},
    inspect::{cluster_api, format_error_chain},
    world::WorldSetupError,
};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim};
use kube::{
    Api, Client,
    api::{DeleteParams, ListParams, PostParams},
};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::kube_setup_error;

const CLEANUP_TIMEOUT: Duration = Duration::from_secs(120);

/// The namespace in which a scenario runs, either created for the run or given by the user.
pub(crate) struct ScenarioNamespace {
    kube: Client,
    pub(crate) name: String,
    is_temporary: bool,
    preexisting_pvcs: BTreeMap<String, String>,
}

impl ScenarioNamespace {
    pub(crate) async fn use_existing_or_create_temp(
        kube: &Client,
        existing_name: Option<&str>,
    ) -> Result<Self, WorldSetupError> {
        let namespaces: Api<Namespace> = Api::all(kube.clone());
        let name = match existing_name {
            Some(name) => namespaces.get(name).await.map(|_| name.to_owned()),
            None => create_temp_namespace(&namespaces).await,
        };
        let name = name.map_err(|error| {
            let doing = existing_name
                .map_or("create a namespace".to_owned(), |it| format!("find the namespace {it}"));
            kube_setup_error(&doing, &error)
        })?;
        let is_temporary = existing_name.is_none();
        let mut namespace =
            Self { kube: kube.clone(), name, is_temporary, preexisting_pvcs: BTreeMap::new() };
        // A new namespace has no PVCs. Also, an error from here on would leave it behind.
        if is_temporary {
            return Ok(namespace);
        }
        let doing = format!("list the PVCs in namespace {}", namespace.name);
        let pvcs = namespace.pvc_uids_and_names().await;
        let pvcs = pvcs.map_err(|error| kube_setup_error(&doing, &error))?;
        namespace.preexisting_pvcs = pvcs.into_iter().collect();
        Ok(namespace)
    }

    /// Fails if the namespace already has an EtcdCluster named `cluster`, or its PVCs. The run would mistake them
    /// for its own, and delete them.
    pub(crate) async fn check_cluster_name_is_free(
        &self,
        cluster: &str,
        adapter: Option<&Adapter>,
    ) -> Result<(), WorldSetupError> {
        if self.is_temporary {
            return Ok(());
        }
        let why = match cluster_api(self.kube.clone(), &self.name, adapter).get(cluster).await {
            Err(kube::Error::Api(status)) if status.code == 404 => {
                let is_of_member = |name: &&String| {
                    name.rsplit_once('-').is_some_and(|(it, _)| it == format!("data-{cluster}"))
                };
                let Some(pvc) = self.preexisting_pvcs.values().find(is_of_member) else {
                    return Ok(());
                };
                format!(
                    "PVC {pvc} may have the data of an earlier cluster. Delete it, or choose \
                     another namespace"
                )
            }
            Err(error) => format_error_chain(&error),
            Ok(_) => format!(
                "an etcd cluster named `{cluster}` already exists there. Choose another \
                 namespace, or omit --namespace to use a temporary one"
            ),
        };
        Err(WorldSetupError(format!("cannot run the scenario in namespace {}: {why}", self.name)))
    }

    /// Deletes the run's Kubernetes objects.
    ///
    /// A temporary namespace is deleted entirely. Otherwise, this deletes the EtcdCluster `cluster`, and each new PVC
    /// that is named after `cluster` or an entry of `pvc_owners`. Waits until the namespace or the EtcdCluster is gone.
    ///
    /// # Errors
    ///
    /// Returns the reason for the failure and a command for manual cleanup.
    pub(crate) async fn delete_run_objects_with_timeout(
        &self,
        cluster: &str,
        pvc_owners: &[&str],
        adapter: Option<&Adapter>,
    ) -> Result<(), String> {
        let deletion = self.delete_objects_created_by_run(cluster, pvc_owners, adapter);
        let why = match timeout(CLEANUP_TIMEOUT, deletion).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => format_error_chain(&error),
            Err(_) => format!("deletion did not finish within {} s", CLEANUP_TIMEOUT.as_secs()),
        };
        let advice = self.manual_cleanup_advice(cluster, adapter);
        Err(format!("failed to clean up after the scenario: {why}. {advice}"))
    }

    /// Tells the user how to delete the run's objects. Never advises deleting a namespace that the user supplied.
    pub(crate) fn manual_cleanup_advice(&self, cluster: &str, adapter: Option<&Adapter>) -> String {
        let by_hand = if self.is_temporary {
            format!("kubectl delete namespace {}", self.name)
        } else {
            let kind = api_resource_for_cluster_kind(adapter);
            format!("kubectl delete -n {} {}.{} {cluster}", self.name, kind.plural, kind.group)
        };
        let pvcs =
            if self.is_temporary { "" } else { ". Then delete the PVCs that the test created" };
        format!("To finish by hand, run `{by_hand}`{pvcs}")
    }

    async fn delete_objects_created_by_run(
        &self,
        cluster: &str,
        pvc_owners: &[&str],
        adapter: Option<&Adapter>,
    ) -> Result<(), kube::Error> {
        if self.is_temporary {
            let namespaces: Api<Namespace> = Api::all(self.kube.clone());
            ignore_not_found(namespaces.delete(&self.name, &DeleteParams::default()).await)?;
            while namespaces.get_opt(&self.name).await?.is_some() {
                sleep(Duration::from_millis(500)).await;
            }
            return Ok(());
        }
        let clusters = cluster_api(self.kube.clone(), &self.name, adapter);
        ignore_not_found(clusters.delete(cluster, &DeleteParams::foreground()).await)?;
        while clusters.get_opt(cluster).await?.is_some() {
            sleep(Duration::from_millis(500)).await;
        }
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.kube.clone(), &self.name);
        for (uid, name) in self.pvc_uids_and_names().await? {
            // Other users of the namespace may have created PVCs during the run.
            let is_named = |it: &&str| format!("-{name}-").contains(&format!("-{it}-"));
            if !self.preexisting_pvcs.contains_key(&uid)
                && pvc_owners.iter().chain([&cluster]).any(is_named)
            {
                ignore_not_found(claims.delete(&name, &DeleteParams::default()).await)?;
            }
        }
        Ok(())
    }

    async fn pvc_uids_and_names(&self) -> Result<Vec<(String, String)>, kube::Error> {
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.kube.clone(), &self.name);
        let found = claims.list(&ListParams::default()).await?.into_iter();
        Ok(found.filter_map(|claim| Some((claim.metadata.uid?, claim.metadata.name?))).collect())
    }
}

async fn create_temp_namespace(namespaces: &Api<Namespace>) -> Result<String, kube::Error> {
    let namespace: Namespace = serde_json::from_value(json!({
        "metadata": {
            "generateName": "scenario-",
            "labels": {"app.kubernetes.io/managed-by": "scenarios"},
        },
    }))
    .map_err(kube::Error::SerdeError)?;
    let created = namespaces.create(&PostParams::default(), &namespace).await?;
    Ok(created.metadata.name.unwrap_or_default())
}

fn ignore_not_found<T>(result: Result<T, kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
        other => other.map(drop),
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube::client::Body;

    use super::*;

    /// Denies requests for PVCs, and answers all others with a namespace.
    async fn respond(request: Request<Body>) -> Result<Response<Body>, Infallible> {
        let (code, reply) = if request.uri().path().ends_with("/persistentvolumeclaims") {
            (403_u16, json!({"status": "Failure", "message": "forbidden", "code": 403}))
        } else {
            (200, json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}))
        };
        Ok(Response::builder().status(code).body(reply.to_string().into_bytes().into()).unwrap())
    }

    #[tokio::test]
    async fn a_temporary_namespace_is_returned_for_cleanup_even_if_pvcs_cannot_be_listed() {
        let kube = Client::new(tower::service_fn(respond), "default");
        assert!(ScenarioNamespace::use_existing_or_create_temp(&kube, None).await.is_ok());
        assert!(ScenarioNamespace::use_existing_or_create_temp(&kube, Some("shop")).await.is_err());
    }
}
