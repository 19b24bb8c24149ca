//! The version number of the operator's pod template rendering, and the annotation that records it.

use std::collections::BTreeMap;

pub use crate::compat::resources_rendering::*;
use k8s_openapi::api::apps::v1::StatefulSet;

/// The version of this release's pod template rendering. Increment it whenever the same spec renders differently.
///
/// An operator leaves a template with a higher version unchanged. Otherwise two releases that run side by side would
/// keep overwriting each other and restarting members.
pub const RENDERING_VERSION: u32 = 5;
/// The StatefulSet and pod annotation with the rendering version.
pub(crate) const RENDERING_ANNOTATION: &str = "etcd.etcd.io/rendering";

/// Returns the rendering version of a StatefulSet. The first release wrote no annotation and counts as 1.
#[must_use]
pub fn rendering_version(set: &StatefulSet) -> u32 {
    version_from_annotations(set.metadata.annotations.as_ref())
}

pub(crate) fn version_from_annotations(annotations: Option<&BTreeMap<String, String>>) -> u32 {
    let written = annotations.and_then(|all| all.get(RENDERING_ANNOTATION)?.parse().ok());
    written.unwrap_or(1)
}
