//! Reads the state of a running cluster from `kubectl get -o yaml`: its status, Pods and PVCs.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use simulator::kubernetes::object::Meta;

use super::{Notes, names::is_name, notes::printable, placement::Placement};

const PROVISIONER_ANNOTATION: &str = "volume.kubernetes.io/storage-provisioner";

/// The default stands for a cluster that does not run yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunningCluster {
    pub(crate) placement: Option<Placement>,
    /// The size of the largest member's database.
    pub(crate) database_bytes: Option<u64>,
    /// The members that are missing or not healthy.
    pub(crate) unhealthy: BTreeSet<String>,
}

impl RunningCluster {
    /// Takes the members' Pods out of `generated`.
    pub(super) fn read(
        cluster: &Value,
        spec: &Value,
        generated: &mut Vec<Value>,
        notes: &mut Notes,
    ) -> Self {
        let size = member_count(spec);
        let is_member = |it: &mut Value| {
            it["kind"] == "Pod" && member_ordinal(cluster, it).is_some_and(|it| it < size)
        };
        let pods: Vec<Value> = generated.extract_if(.., is_member).collect();
        let node_of = |ordinal| {
            let pod = pods.iter().find(|it| member_ordinal(cluster, it) == Some(ordinal))?;
            Some(pod.text("/spec/nodeName").to_owned()).filter(|it| !it.is_empty())
        };
        let placement = Placement::new((0..size).map(node_of).collect(), cluster);
        if has_status(cluster) {
            let what = "the status, apart from the members' placement, health and database size";
            notes.add_ignored(what.to_owned());
        }
        if has_status(cluster) && placement.is_none() {
            notes.add_environment(
                "a new placement, because the input does not show that of the running cluster. \
                 Add its Pods and Nodes"
                    .to_owned(),
            );
        }
        let mut running = Self { placement, ..Self::from_status(cluster, size) };
        let is_down = |it: &&Value| {
            it.condition("Ready").is_some_and(|it| it["status"] != "True")
                || it.text("/status/phase") == "Pending"
        };
        running.unhealthy.extend(pods.iter().filter(is_down).map(|it| printable(it.name())));
        running
    }

    /// Like [`Self::read`], for runs on a real Kubernetes cluster, whose scheduler places the members.
    pub(super) fn read_status(cluster: &Value, spec: &Value, notes: &mut Notes) -> Self {
        if has_status(cluster) {
            let what = "the placement of the running cluster, which only simulation can repeat";
            notes.add_ignored(what.to_owned());
        }
        Self::from_status(cluster, member_count(spec))
    }

    pub(super) fn ignore(cluster: &Value, notes: &mut Notes) -> Self {
        if has_status(cluster) {
            let what = "the status of the running cluster, because each run creates a new one";
            notes.add_ignored(what.to_owned());
        }
        Self::default()
    }

    fn from_status(cluster: &Value, size: u32) -> Self {
        let members = cluster.items("/status/members");
        let down = members.iter().filter(|it| it["healthy"] == false || it["learner"] == true);
        let mut unhealthy: BTreeSet<String> = down.map(|it| printable(it.text("/name"))).collect();
        let voters = cluster["status"]["readyReplicas"].as_u64().filter(|_| !members.is_empty());
        if let Some(voters) = voters.filter(|it| *it < size.into() && unhealthy.is_empty()) {
            unhealthy.insert(format!("{} of {size} members", u64::from(size) - voters));
        }
        let database_bytes = members.iter().filter_map(|it| it["dbSize"].as_u64()).max();
        Self { placement: None, database_bytes, unhealthy }
    }
}

fn member_count(spec: &Value) -> u32 {
    spec["size"].as_u64().and_then(|it| u32::try_from(it).ok()).unwrap_or_default()
}

fn has_status(cluster: &Value) -> bool {
    cluster["status"].as_object().is_some_and(|it| !it.is_empty())
}

/// Returns the ordinal of the member whose Pod or PVC `object` is.
pub(super) fn member_ordinal(cluster: &Value, object: &Value) -> Option<u32> {
    let (prefix, ordinal) = object.name().rsplit_once('-')?;
    let has_name = match object.text("/kind") {
        "Pod" => prefix == cluster.name(),
        "PersistentVolumeClaim" => {
            prefix.starts_with("data-") && prefix.ends_with(&format!("-{}", cluster.name()))
        }
        _ => false,
    };
    let instance = object.label("app.kubernetes.io/instance");
    ordinal.parse().ok().filter(|_| has_name && instance.is_none_or(|it| it == cluster.name()))
}

/// Takes the members' PVCs out of `generated`, and makes the runs use their StorageClass. That need not be the default
/// class any more. If `objects` lacks the class, a PVC's annotation names its provisioner.
pub(super) fn use_class_of_claims(
    cluster: &Value,
    generated: &mut Vec<Value>,
    spec: &mut Value,
    objects: &mut Vec<Value>,
) {
    let desired = spec["storage"]["storageClassName"].as_str();
    let is_used = |it: &mut Value| {
        let class = it.text("/spec/storageClassName");
        member_ordinal(cluster, it).is_some()
            && is_name(class)
            && desired.is_none_or(|it| it == class)
    };
    let claims: Vec<Value> = generated.extract_if(.., is_used).collect();
    let Some(claim) = claims.first() else { return };
    let class = claim.text("/spec/storageClassName");
    spec["storage"]["storageClassName"] = class.into();
    let is_given = objects.iter().any(|it| it["kind"] == "StorageClass" && it.name() == class);
    if let Some(provisioner) = claim.annotation(PROVISIONER_ANNOTATION).filter(|_| !is_given) {
        objects.push(json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": class},
            "provisioner": provisioner, "volumeBindingMode": "WaitForFirstConsumer",
        }));
    }
}
