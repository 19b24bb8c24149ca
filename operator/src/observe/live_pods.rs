//! Lists the member pods from the API server, for decisions that must not rely on a stale cache.
//!
//! After an API server outage, the caches can be stale for 8 s. A pod that was replaced meanwhile has a new IP address,
//! so probing the cached address would report a healthy member as down.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, ResourceExt, api::ListParams};

use super::{PodView, views};
use crate::cluster::identity::ClusterIdentity;

pub(crate) async fn list_live_pods(
    kube: &Client,
    identity: &ClusterIdentity,
) -> Result<BTreeMap<u32, PodView>, kube::Error> {
    let api: Api<Pod> = Api::namespaced(kube.clone(), &identity.namespace);
    let ours = ListParams::default().labels(&identity.label_selector());
    let pods = api.list(&ours).await?.items;
    let named = |name: &str| pods.iter().find(|pod| pod.name_any() == name).cloned();
    Ok(views::pod_views(identity, named))
}
