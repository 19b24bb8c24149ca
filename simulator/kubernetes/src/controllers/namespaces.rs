//! The namespace controller: deletes the contents of a terminating namespace, reports what remains, and finalizes it
//! once it is empty.
//!
//! Invariants: a namespace is removed only after its last object.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    client::{ApiResult, ControllerClient},
    object::{Meta, ObjectKey, timestamp_to_json},
    queue::{Controller, Requeue},
};
use crate::api::{
    ApiError, ApiServer, DeleteOptions, ObjectChange, Propagation, resource::NAMESPACES,
};

/// The controller that empties and finalizes terminating namespaces.
#[derive(Debug, Default)]
pub(crate) struct NamespaceController;

impl Controller for NamespaceController {
    fn name(&self) -> &'static str {
        "namespace-controller"
    }

    fn affected(&mut self, change: &ObjectChange, api: &ApiServer) -> Vec<ObjectKey> {
        if change.is_for_resource(&NAMESPACES) {
            return vec![ObjectKey::from_object(&change.object)];
        }
        let namespace = change.object.namespace();
        let emptying =
            || api.get(&NAMESPACES, "", namespace).is_some_and(|found| found.is_terminating());
        let affected = change.deleted && !namespace.is_empty() && emptying();
        if affected { vec![ObjectKey::new("", namespace)] } else { Vec::new() }
    }

    fn reconcile(&mut self, cluster: &mut ControllerClient, key: &ObjectKey) -> ApiResult<Requeue> {
        let namespace = cluster.get(&NAMESPACES, "", &key.name);
        let Some(namespace) = namespace.filter(|it| it.is_terminating()) else {
            return Ok(Requeue::No);
        };
        if namespace.text("/status/phase") != "Terminating" {
            let mut marked = (*namespace).clone();
            marked["status"]["phase"] = "Terminating".into();
            cluster.update_status(&NAMESPACES, marked)?;
        }
        let left = delete_namespace_contents(cluster, &key.name);
        update_conditions(cluster, &key.name, &left)?;
        left.failure.map_or(Ok(()), Err)?;
        if left.objects.is_empty() && !namespace.items("/spec/finalizers").is_empty() {
            let live = cluster.get(&NAMESPACES, "", &key.name);
            let mut released = live.map_or_else(|| (*namespace).clone(), |live| (*live).clone());
            released["spec"]["finalizers"] = json!([]);
            cluster.update_subresource(&NAMESPACES, "finalize", released)?;
        }
        Ok(Requeue::No)
    }
}

#[derive(Debug, Default)]
struct RemainingNamespaceContent {
    /// The number of objects left in the namespace, by resource, such as `statefulsets.apps`.
    objects: BTreeMap<String, usize>,
    /// The number of remaining objects that have each finalizer.
    finalizers: BTreeMap<String, usize>,
    /// The first deletion that failed, for example because a webhook denied it.
    failure: Option<ApiError>,
}

impl RemainingNamespaceContent {
    /// Returns the conditions of a terminating namespace, as (type, status, reason, message). Their order and text
    /// follow Kubernetes' `status_condition_utils.go`.
    fn conditions(&self) -> [(&'static str, bool, &'static str, String); 5] {
        let listed = |of: &BTreeMap<String, usize>, verb: &str| {
            let items =
                of.iter().map(|(what, count)| format!("{what} {verb} {count} resource instances"));
            items.collect::<Vec<_>>().join(", ")
        };
        let cleared = |kind, reason, message: &str| (kind, false, reason, message.to_owned());
        [
            cleared(
                "NamespaceDeletionDiscoveryFailure",
                "ResourcesDiscovered",
                "All resources successfully discovered",
            ),
            cleared(
                "NamespaceDeletionGroupVersionParsingFailure",
                "ParsedGroupVersions",
                "All legacy kube types successfully parsed",
            ),
            match &self.failure {
                None => {
                    let message =
                        "All content successfully deleted, may be waiting on finalization";
                    cleared("NamespaceDeletionContentFailure", "ContentDeleted", message)
                }
                Some(error) => {
                    let message =
                        format!("Failed to delete all resource types, 1 remaining: {error}");
                    ("NamespaceDeletionContentFailure", true, "ContentDeletionFailed", message)
                }
            },
            if self.objects.is_empty() {
                let message = "All content successfully removed";
                cleared("NamespaceContentRemaining", "ContentRemoved", message)
            } else {
                let objects = listed(&self.objects, "has");
                let message = format!("Some resources are remaining: {objects}");
                ("NamespaceContentRemaining", true, "SomeResourcesRemain", message)
            },
            if self.finalizers.is_empty() {
                let message = "All content-preserving finalizers finished";
                cleared("NamespaceFinalizersRemaining", "ContentHasNoFinalizers", message)
            } else {
                let finalizers = listed(&self.finalizers, "in");
                let message =
                    format!("Some content in the namespace has finalizers remaining: {finalizers}");
                ("NamespaceFinalizersRemaining", true, "SomeFinalizersRemain", message)
            },
        ]
    }
}

fn update_conditions(
    cluster: &mut ControllerClient,
    name: &str,
    remaining: &RemainingNamespaceContent,
) -> ApiResult {
    let Some(live) = cluster.get(&NAMESPACES, "", name) else { return Ok(()) };
    let now = timestamp_to_json(cluster.now());
    let known = live.items("/status/conditions");
    let conditions = remaining.conditions().map(|(kind, holds, reason, message)| {
        let status = if holds { "True" } else { "False" };
        let before = known.iter().find(|it| it["type"] == kind);
        let since = before.filter(|it| it["status"] == status);
        let since = since.map_or(now.clone(), |it| it["lastTransitionTime"].clone());
        json!({
            "type": kind, "status": status, "lastTransitionTime": since, "reason": reason,
            "message": message,
        })
    });
    let conditions = Value::from(conditions.to_vec());
    if live["status"]["conditions"] == conditions {
        return Ok(());
    }
    let mut updated = (*live).clone();
    updated["status"]["conditions"] = conditions;
    cluster.update_status(&NAMESPACES, updated).map(drop)
}

/// Requests the deletion of all objects in a namespace. Returns counts of the objects that still exist afterwards, for
/// example because of finalizers.
fn delete_namespace_contents(
    cluster: &mut ControllerClient,
    namespace: &str,
) -> RemainingNamespaceContent {
    let resources = cluster.api().resources();
    let options =
        DeleteOptions { propagation: Some(Propagation::Background), ..DeleteOptions::default() };
    let mut left = RemainingNamespaceContent::default();
    for resource in resources.iter().filter(|resource| resource.namespaced) {
        for object in cluster.list(resource, Some(namespace)) {
            if !object.is_terminating() {
                let deleted =
                    cluster.delete_with_options(resource, namespace, object.name(), &options);
                left.failure = left.failure.or(deleted.err());
            }
            let Some(stays) = cluster.get(resource, namespace, object.name()) else { continue };
            let kind = format!("{}.{}", resource.plural, resource.group);
            *left.objects.entry(kind).or_default() += 1;
            for finalizer in stays.items("/metadata/finalizers") {
                let finalizer = finalizer.as_str().unwrap_or_default().to_owned();
                *left.finalizers.entry(finalizer).or_default() += 1;
            }
        }
    }
    left
}
