//! Versions the code that renders pod templates, so that an older operator does not overwrite a newer template.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;

/// The version of the code that renders pod templates. Increment it when a change alters the template for any spec.
///
/// An operator never overwrites a template that has a higher version than its own. Otherwise two operator releases that
/// run at the same time would keep overwriting each other's template and restarting members.
pub const POD_TEMPLATE_RENDERER_VERSION: u32 = 6;
/// The StatefulSet and pod annotation that records [`POD_TEMPLATE_RENDERER_VERSION`], the version of the pod template code.
pub(crate) const POD_TEMPLATE_CODE_VERSION_ANNOTATION: &str = "etcd.etcd.io/rendering";

/// Returns the [`POD_TEMPLATE_RENDERER_VERSION`] of the operator that wrote the StatefulSet, or 1 if no version is annotated.
#[must_use]
pub fn pod_template_renderer_version(set: &StatefulSet) -> u32 {
    rendering_version_from_annotations(set.metadata.annotations.as_ref())
}

pub(crate) fn rendering_version_from_annotations(
    annotations: Option<&BTreeMap<String, String>>,
) -> u32 {
    let written =
        annotations.and_then(|all| all.get(POD_TEMPLATE_CODE_VERSION_ANNOTATION)?.parse().ok());
    written.unwrap_or(1)
}
