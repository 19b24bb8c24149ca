//! Identifies the Deployment of the operator under test, and its pods.
//!
//! Invariant: a label alone identifies neither, because other etcd operators use the same one.

use chaos::{adapter::Adapter, inspect::format_error_chain, world::WorldSetupError};
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{EnvVar, Pod},
};
use kube::{Api, Client, ResourceExt, api::ListParams, core::Selector};

use crate::worlds::{kube::kube_setup_error, world_setup_error};

/// The label of the operator's Deployments and pods, as deployed from `kind-config/`.
const OPERATOR_LABEL: &str = "app.kubernetes.io/name=etcd-operator";

/// The manifests and the chart in `kind-config/` both set this variable.
const OWN_OPERATOR_VARIABLE: &str = "LEASE_NAMESPACE";

pub(super) struct OperatorDeployment {
    pub(super) namespace: String,
    pub(super) name: String,
    /// Also matches the pods of other Deployments that have the same labels.
    pub(super) pod_selector: String,
}

impl OperatorDeployment {
    /// Returns the Deployment that the user `named`, or else the only one that fits. `None` if this project's operator
    /// has none, because it may run outside the cluster.
    pub(super) async fn find(
        kube: &Client,
        named: Option<&(String, String)>,
        run_namespace: &str,
        adapter: Option<&Adapter>,
    ) -> Result<Option<Self>, WorldSetupError> {
        if let Some((namespace, name)) = named {
            let found = Api::<Deployment>::namespaced(kube.clone(), namespace).get(name).await;
            let operation = format!("find --deployment {namespace}/{name}");
            return Self::new(&found.map_err(|it| kube_setup_error(&operation, &it))?).map(Some);
        }
        let Some(label) = adapter.map_or(Some(OPERATOR_LABEL), |it| it.deployed.as_deref()) else {
            let why = "the --adapter file has no `deployed` field, which --world kube needs to \
                find the operator. Set the field to a label selector for the operator's Deployment";
            return Err(WorldSetupError(why.to_owned()));
        };
        let operation = format!("find the operator's Deployment with the label selector `{label}`");
        let found =
            Api::<Deployment>::all(kube.clone()).list(&ListParams::default().labels(label)).await;
        let mut found = found.map_err(|it| kube_setup_error(&operation, &it))?.items;
        found.retain(|it| adapter.is_some() || runs_own_operator(it));
        found.retain(|it| may_watch(it, run_namespace));
        match &found[..] {
            [only] => Self::new(only).map(Some),
            [] if adapter.is_none() => Ok(None),
            all => {
                let names: Vec<_> = all.iter().map(namespaced_name).collect();
                let why = format!(
                    "{} Deployments match [{}]. Pass --deployment NAMESPACE/NAME",
                    names.len(),
                    names.join(", ")
                );
                Err(world_setup_error(&operation, why))
            }
        }
    }

    fn new(deployment: &Deployment) -> Result<Self, WorldSetupError> {
        let selector = deployment.spec.as_ref().map(|it| it.selector.clone()).unwrap_or_default();
        let selector = Selector::try_from(selector).map_err(|error| {
            world_setup_error(
                "read the selector of the operator's Deployment",
                format_error_chain(&error),
            )
        })?;
        Ok(Self {
            namespace: deployment.namespace().unwrap_or_default(),
            name: deployment.name_any(),
            pod_selector: selector.to_string(),
        })
    }

    /// A Deployment names each ReplicaSet after itself and the hash of the pod template.
    pub(super) fn owns(&self, pod: &Pod) -> bool {
        let mut sets = pod.owner_references().iter().filter(|it| it.kind == "ReplicaSet");
        sets.any(|set| set.name.rsplit_once('-').is_some_and(|(name, _)| name == self.name))
    }
}

fn find_variable<'a>(deployment: &'a Deployment, name: &str) -> Option<&'a EnvVar> {
    let pod = deployment.spec.iter().filter_map(|it| it.template.spec.as_ref());
    let mut variables = pod.flat_map(|it| &it.containers).flat_map(|it| it.env.iter().flatten());
    variables.find(|it| it.name == name)
}

fn runs_own_operator(deployment: &Deployment) -> bool {
    find_variable(deployment, OWN_OPERATOR_VARIABLE).is_some()
}

/// A `WATCH_NAMESPACE` without a value takes the Deployment's own namespace from the downward API.
fn may_watch(deployment: &Deployment, namespace: &str) -> bool {
    find_variable(deployment, "WATCH_NAMESPACE").is_none_or(|variable| {
        let own = variable.value_from.as_ref().and(deployment.metadata.namespace.as_ref());
        let watched = variable.value.as_ref().or(own).filter(|it| !it.is_empty());
        watched.is_none_or(|list| list.split(',').any(|it| it.trim() == namespace))
    })
}

/// Returns the name of a pod that may be a running operator, with which a second one would compete.
pub(super) async fn find_any_operator_pod(
    kube: &Client,
) -> Result<Option<String>, WorldSetupError> {
    let found =
        Api::<Pod>::all(kube.clone()).list(&ListParams::default().labels(OPERATOR_LABEL)).await;
    let found = found.map_err(|error| kube_setup_error("list the operator's pods", &error))?;
    Ok(found.items.first().map(namespaced_name))
}

pub(super) fn namespaced_name(object: &impl ResourceExt) -> String {
    format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any())
}
