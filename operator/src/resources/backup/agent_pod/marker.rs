//! Renders the pods that leave the marker of an in-place restore: one for each store, because each store can need its
//! own ServiceAccount or node.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{
    base_spec::{
        agent_container, agent_labels, base_agent_pod_spec, literal_env_vars, to_strings,
        with_probes,
    },
    restore::DISCARDS_BELOW_ANNOTATION,
};
use crate::{
    api::Store,
    cluster::desired::Desired,
    resources::{
        backup::{agent_template as template, workload_identity::with_workload_identity},
        metadata_with_velero_exclude_label,
        pod::{insert_optional_fields, push_to_array},
    },
};

/// The suffixes of the pods' names, for the store that the restore reads and for the cluster's own store.
pub(crate) const MARKER_POD_SUFFIXES: [&str; 2] = ["-source-marker", "-store-marker"];

/// Returns no pod unless `restore_pod` discards data. `own` is `spec.backup.store`.
pub(crate) fn marker_pods(
    desired: &Desired,
    (image, variables): (&str, &BTreeMap<String, String>),
    restore_pod: &Pod,
    (source, own): (&Store, Option<&Store>),
) -> Vec<Value> {
    let Some(revision) = restore_pod.annotations().get(DISCARDS_BELOW_ANNOTATION) else {
        return Vec::new();
    };
    let (identity, user) = (&desired.identity, &desired.pod_template);
    // The source's credentials may be read-only.
    let stores = match own {
        Some(own) if own.is_same_location(source) => vec![own],
        _ => [source].into_iter().chain(own).collect(),
    };
    let render = |(store, suffix): (&Store, &str)| {
        let (json, cluster) = (json!(store).to_string(), identity.namespace_name_and_uid());
        let mut arguments = to_strings(["agent", "mark", "--store", &json, "--cluster", &cluster]);
        arguments.extend(to_strings(["--begin-at", revision]));
        let resources =
            template::agent_resources(&template::with_small_requests(&desired.resources));
        let mut container = agent_container(image, &arguments, store, resources);
        for variable in literal_env_vars(variables) {
            push_to_array(&mut container["env"], variable);
        }
        let name = format!("{}{suffix}", identity.name);
        let mut metadata = metadata_with_velero_exclude_label(desired, &name);
        let labels = agent_labels("etcd-restore", &identity.name, []);
        metadata["labels"] =
            json!(template::agent_labels_distinct_from_members(user, labels, &identity.labels()));
        for (key, value) in template::inherited_annotations(user) {
            metadata["annotations"][key] = json!(value);
        }
        let mut spec = base_agent_pod_spec(user, store);
        spec["containers"] = json!([with_probes(container)]);
        insert_optional_fields(&mut spec, [("affinity", template::preferred_node_affinity(user))]);
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        with_workload_identity(pod, store)
    };
    stores.into_iter().zip(MARKER_POD_SUFFIXES).map(render).collect()
}
