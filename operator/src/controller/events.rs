//! Emits a log line and a Kubernetes event for each completed action and each state change of a cluster.
//!
//! Callers must not report the same change twice. A failure to publish an event never blocks the reconcile.

use k8s_openapi::api::core::v1::ObjectReference;
use kube::{
    Resource,
    runtime::events::{Event, EventType},
};
use tracing::{debug, info, warn};

use super::ReconcileContext;
use crate::{
    api::EtcdCluster, cluster::identity::ClusterIdentity, error::error_chain_to_string,
    plan::Action, report::Transition, validate::Desired,
};

const MAX_PUBLISH_ATTEMPTS: usize = 5;

pub(super) async fn log_action_and_publish_event(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
    desired: &Desired,
    action: &Action,
) {
    let identity = &desired.identity;
    let member = action.ordinal().map(|ordinal| identity.member_name(ordinal));
    let namespace = &identity.namespace;
    info!(namespace, cluster = identity.name, member, %action, "changed the cluster");
    let pod = member.map(|member| pod_reference(identity, &member));
    let (reason, note) = (action.event_reason(), action.describe_as_finished(identity));
    publish_event(context, cluster, EventType::Normal, reason, note, pod).await;
}

/// Logs and publishes each transition: as a warning for a fault, and as a normal event otherwise.
pub(super) async fn report_transitions(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
    identity: &impl AsRef<ClusterIdentity>,
    changes: &[Transition],
) {
    let identity = identity.as_ref();
    for change in changes {
        let (namespace, cluster_name) = (&identity.namespace, &identity.name);
        let (reason, member) = (change.reason.as_str(), change.member.as_deref());
        let kind = if change.fault {
            warn!(namespace, cluster = cluster_name, member, reason, "{}", change.message);
            EventType::Warning
        } else {
            info!(namespace, cluster = cluster_name, member, reason, "{}", change.message);
            EventType::Normal
        };
        let pod = member.map(|member| pod_reference(identity, member));
        publish_event(context, cluster, kind, reason, change.message.clone(), pod).await;
    }
}

/// Logs and publishes a warning event that another operator manages the cluster. Leaves the status untouched.
pub(super) async fn report_managed_by_other_operator(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
    why: String,
) {
    let about = &cluster.metadata;
    warn!(namespace = about.namespace.as_deref(), cluster = about.name.as_deref(), "{why}");
    publish_event(context, cluster, EventType::Warning, "ManagedByOtherOperator", why, None).await;
}

/// Pod spec fields that a user can set as `spec.podTemplate.FIELD` in the EtcdCluster.
const POD_TEMPLATE_FIELDS: [&str; 7] = [
    "affinity",
    "imagePullSecrets",
    "nodeSelector",
    "priorityClassName",
    "securityContext",
    "tolerations",
    "topologySpreadConstraints",
];

/// Publishes one warning event for each of `fields`. Someone added these fields to the StatefulSet's pod template by
/// hand, and the operator has removed them.
pub(super) async fn report_removed_pod_template_fields(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
    fields: &[String],
) {
    let about = cluster.object_ref(&());
    for field in fields {
        let note = message_for_removed_template_field(field);
        let (namespace, name) = (about.namespace.as_deref(), about.name.as_deref());
        warn!(namespace, cluster = name, "{note}");
        let template = ObjectReference {
            api_version: Some("apps/v1".to_owned()),
            kind: Some("StatefulSet".to_owned()),
            namespace: about.namespace.clone(),
            name: about.name.clone(),
            field_path: Some(format!("spec.template.spec.{field}")),
            ..ObjectReference::default()
        };
        let reason = "PodTemplateFieldRemoved";
        publish_event(context, cluster, EventType::Warning, reason, note, Some(template)).await;
    }
}

fn message_for_removed_template_field(field: &str) -> String {
    let top = field.split('.').next().unwrap_or_default();
    let place = if POD_TEMPLATE_FIELDS.contains(&top) {
        format!("set it in spec.podTemplate.{top} of the EtcdCluster")
    } else {
        "set it in spec.podTemplate.spec of the EtcdCluster (not all pod fields are supported \
         there)"
            .to_owned()
    };
    format!(
        "removed {field} from the StatefulSet's pod template, because the operator generates that \
         template. To keep the field, {place}"
    )
}

/// Returns a reference to a member's pod, to attach to an event about that member. kube's event recorder merges events
/// that differ only in their message. The reference keeps the events of different members apart.
fn pod_reference(identity: &ClusterIdentity, member: &str) -> ObjectReference {
    ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("Pod".to_owned()),
        namespace: Some(identity.namespace.clone()),
        name: Some(member.to_owned()),
        ..ObjectReference::default()
    }
}

/// The maximum length of an event's note in bytes (`NoteLengthLimit` in Kubernetes).
const MAX_EVENT_NOTE_BYTES: usize = 1024;

/// Truncates `note` to the maximum length of a Kubernetes Event's note. The full text remains in the status conditions.
fn truncate_note(mut note: String) -> String {
    if note.len() > MAX_EVENT_NOTE_BYTES {
        let longest = MAX_EVENT_NOTE_BYTES - '\u{2026}'.len_utf8();
        let end = (0..=longest).rev().find(|end| note.is_char_boundary(*end));
        note.truncate(end.unwrap_or(0));
        note.push('\u{2026}');
    }
    note
}

async fn publish_event(
    context: &ReconcileContext,
    cluster: &EtcdCluster,
    type_: EventType,
    reason: &str,
    note: String,
    related_object: Option<ObjectReference>,
) {
    let about: ObjectReference = cluster.object_ref(&());
    let event = Event {
        type_,
        reason: reason.to_owned(),
        note: Some(truncate_note(note)),
        action: "Reconcile".to_owned(),
        secondary: related_object,
    };
    // The recorder names an event after the current time, so two events within one clock tick collide.
    for _ in 0..MAX_PUBLISH_ATTEMPTS {
        match context.events.recorder_for_next_event().publish(&event, &about).await {
            Ok(()) => return,
            Err(kube::Error::Api(answer)) if answer.reason == "AlreadyExists" => {}
            Err(error) => {
                return debug!(error = error_chain_to_string(&error), "failed to record an Event");
            }
        }
    }
    debug!("failed to record an Event: each attempt collided with the name of an existing Event");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_field_message_names_the_spec_field() {
        let note = message_for_removed_template_field("nodeSelector.disk");
        assert!(note.contains("set it in spec.podTemplate.nodeSelector"));
        let note = message_for_removed_template_field("hostAliases");
        assert!(note.contains("removed hostAliases") && note.contains("in spec.podTemplate.spec "));
    }

    #[test]
    fn a_long_note_is_truncated_at_a_char_boundary() {
        assert_eq!(truncate_note("short".to_owned()), "short");
        let long = truncate_note("\u{fc}".repeat(MAX_EVENT_NOTE_BYTES));
        assert!(long.len() <= MAX_EVENT_NOTE_BYTES && long.ends_with("\u{fc}\u{2026}"), "{long}");
    }
}
