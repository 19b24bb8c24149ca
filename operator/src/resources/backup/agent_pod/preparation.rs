//! Renders the restore pod that fills the first member's volume while that member still serves from it.
//!
//! A `ReadWriteOnce` volume can be mounted by several pods on one node, and the restored member has its own data directory.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    base_spec::agent_labels,
    restore::{first_revision_after_restore, restore_pod},
};
use crate::{
    agent::protocol::LATEST_RESTORE_TARGET,
    cluster::desired::{Desired, RestoreSource},
    resources::backup::agent_template::{agent_labels_distinct_from_members, with_small_requests},
    tls::hex,
};

/// The annotation with the [`preparation_fingerprint`] of a restore pod that was created while the members served.
pub(crate) const PREPARED_FOR_ANNOTATION: &str = "etcd.etcd.io/prepared-for";

/// The annotation of such a pod if it only proves that the restore works, and must run again once the members have stopped.
pub(crate) const REHEARSAL_ANNOTATION: &str = "etcd.etcd.io/rehearsal";

/// How long the old cluster may go on writing before prepared data counts as outdated.
pub(crate) const PREPARATION_VALIDITY_PERIOD: SignedDuration = SignedDuration::from_hours(2);

/// Hashes all that must stay the same for the prepared data to be usable. `request` is the `restore` annotation.
pub(crate) fn preparation_fingerprint(
    desired: &Desired,
    request: &str,
    pvc_uid: &str,
    source: &RestoreSource,
) -> String {
    let data = (source.store.url(source.store.prefix()), &source.cluster, &source.backup_uid);
    let inputs = json!([request, pvc_uid, desired.image, desired.identity.peer_url(0), data]);
    hex::encode(&Sha256::digest(inputs.to_string())[..8])
}

/// `node` runs the first member.
pub(crate) fn restore_pod_beside_member(
    desired: &Desired,
    (image, variables): (&str, &BTreeMap<String, String>),
    source: &RestoreSource,
    (node, fingerprint): (&str, String),
    now: Timestamp,
) -> Value {
    let small = Desired { resources: with_small_requests(&desired.resources), ..desired.clone() };
    let mut pod = restore_pod(&small, image, variables, source, now);
    let (template, identity) = (&desired.pod_template, &desired.identity);
    let own = agent_labels("etcd-restore", &identity.name, []);
    let metadata = &mut pod["metadata"];
    let labels = agent_labels_distinct_from_members(template, own.clone(), &identity.labels());
    if let Some(all) = metadata["labels"].as_object_mut() {
        let is_chosen =
            |key: &str| own.contains_key(key) || template.metadata.labels.contains_key(key);
        all.retain(|key, _| labels.contains_key(key) || !is_chosen(key));
    }
    metadata["annotations"][PREPARED_FOR_ANNOTATION] = json!(fingerprint);
    if would_later_writes_outdate(source, now) {
        metadata["annotations"][REHEARSAL_ANNOTATION] = json!("true");
    }
    let term =
        json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
    let required = json!({"nodeSelectorTerms": [term]});
    pod["spec"]["affinity"] =
        json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}});
    pod["spec"]["topologySpreadConstraints"] = Value::Null;
    // With the members' priority, it would preempt other pods for room that stopping the member frees anyway.
    pod["spec"]["priorityClassName"] = Value::Null;
    pod
}

/// The latest state must include those writes. And if the old cluster was itself just restored, they could reach the
/// revision at which the new one starts.
fn would_later_writes_outdate(source: &RestoreSource, now: Timestamp) -> bool {
    let safe_revision = first_revision_after_restore(None, now - PREPARATION_VALIDITY_PERIOD);
    source.backup == LATEST_RESTORE_TARGET || source.old_cluster_revision >= Some(safe_revision)
}
