//! Reads the labels of nodes. An operator that is installed for single namespaces may not, and then knows no zones.

use k8s_openapi::api::core::v1::Node;
use kube::{Api, Client, ResourceExt};

use crate::resources::placement::ZONE_LABEL;

/// Returns the node's zone, or `None` if it has none, no longer exists or may not be read.
pub(crate) async fn read_zone_of_node(kube: &Client, name: &str) -> kube::Result<Option<String>> {
    match Api::<Node>::all(kube.clone()).get_metadata(name).await {
        Ok(node) => Ok(node.labels().get(ZONE_LABEL).cloned()),
        Err(kube::Error::Api(status)) if [403, 404].contains(&status.code) => Ok(None),
        Err(error) => Err(error),
    }
}
