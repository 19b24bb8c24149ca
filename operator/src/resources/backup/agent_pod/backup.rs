//! Renders the pod that takes a snapshot from a member and uploads it to the backup store.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Pod, ResourceRequirements};
use serde_json::{Value, json};

use super::base_spec::{
    agent_container, agent_labels, base_agent_pod_spec, literal_env_vars, to_strings, with_probes,
};
use crate::{
    api::{EtcdBackup, PodTemplate, Store},
    cluster::identity::ClusterIdentity,
    resources::{
        backup::{
            agent_template::{self as template, INSTANCE_LABEL},
            workload_identity::with_workload_identity,
        },
        pod::{insert_optional_fields, push_to_array},
        tls,
    },
};

/// The pod label with the name of the EtcdBackup that the pod belongs to.
pub(crate) const BACKUP_LABEL: &str = "etcd.etcd.io/backup";
/// The label on a backup pod that names the EtcdCluster being backed up. The usual `app.kubernetes.io/instance` label
/// cannot always be used, because the members' anti-affinity rules could then match the backup pod.
pub(crate) const BACKUP_SOURCE_CLUSTER_LABEL: &str = "etcd.etcd.io/backup-of";

/// Returns the name of the cluster that `pod` backs up, from the label `etcd.etcd.io/backup-of`. Falls back to
/// `app.kubernetes.io/instance`, because pods created by earlier operator releases have only that label.
pub(crate) fn source_cluster_of_backup_pod(pod: &Pod) -> Option<&String> {
    let labels = pod.metadata.labels.as_ref()?;
    labels.get(BACKUP_SOURCE_CLUSTER_LABEL).or_else(|| labels.get(INSTANCE_LABEL))
}

pub(crate) struct BackupPodInputs<'a> {
    /// The operator's image, which contains the backup agent.
    pub image: &'a str,
    /// Extra environment variables for the agent container, not including the backup store's credentials.
    pub variables: &'a BTreeMap<String, String>,
    pub cluster: &'a ClusterIdentity,
    /// The ordinal of the member to take the snapshot from.
    pub member: u32,
    pub store: &'a Store,
    /// The cluster's `spec.podTemplate`.
    pub template: &'a PodTemplate,
    pub resources: &'a ResourceRequirements,
    /// The name of the Secret with the client certificate, if the members serve TLS.
    pub tls: Option<String>,
    /// Extra command-line arguments for the agent.
    pub more: Vec<String>,
}

/// Returns the pod name for a backup attempt: `BACKUP-ATTEMPT-backup`. Without the suffix, the name could equal that of
/// a member pod (`CLUSTER-ORDINAL`) if a cluster has the same name as the backup.
#[must_use]
pub(crate) fn backup_pod_name(backup: &str, attempt: u32) -> String {
    format!("{backup}-{attempt}-backup")
}

/// Returns the pod name that earlier builds used for a backup attempt.
#[must_use]
pub(crate) fn legacy_backup_pod_name(backup: &str, attempt: u32) -> String {
    format!("{backup}-{attempt}")
}

#[must_use]
pub(crate) fn backup_pod(backup: &EtcdBackup, attempt: u32, inputs: &BackupPodInputs<'_>) -> Value {
    let name = backup.metadata.name.as_deref().unwrap_or_default();
    let cluster = inputs.cluster;
    let time = backup.requested_at().map(|it| it.to_string()).unwrap_or_default();
    let (member, store) = (cluster.member_dns_name(inputs.member), json!(inputs.store).to_string());
    let mut arguments = to_strings(["agent", "backup", "--member", &member, "--store", &store]);
    arguments.extend(to_strings(["--cluster", &cluster.namespace_name_and_uid()]));
    arguments.extend(to_strings(["--name", name, "--time", &time]));
    arguments.extend(inputs.more.iter().cloned());
    let resources = template::agent_resources(inputs.resources);
    let mut container = agent_container(inputs.image, &arguments, inputs.store, resources);
    let tls = inputs.tls.as_deref().map(tls::agent_tls_env_vars).into_iter().flatten();
    for variable in tls.chain(literal_env_vars(inputs.variables)) {
        push_to_array(&mut container["env"], variable);
    }
    let own_labels = [(BACKUP_LABEL, name), (BACKUP_SOURCE_CLUSTER_LABEL, cluster.name.as_str())];
    let labels = agent_labels("etcd-backup", &cluster.name, own_labels);
    let labels =
        template::agent_labels_distinct_from_members(inputs.template, labels, &cluster.labels());
    let mut pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": backup_pod_name(name, attempt),
            "namespace": cluster.namespace,
            "labels": labels,
            "annotations": template::inherited_annotations(inputs.template).collect::<BTreeMap<_, _>>(),
            "ownerReferences": [{
                "apiVersion": "etcd.etcd.io/v1alpha1",
                "kind": "EtcdBackup",
                "name": name,
                "uid": backup.metadata.uid,
                "controller": true,
                "blockOwnerDeletion": true,
            }],
        },
        "spec": base_agent_pod_spec(inputs.template, inputs.store),
    });
    pod["spec"]["containers"] = json!([with_probes(container)]);
    let affinity = template::preferred_node_affinity(inputs.template);
    insert_optional_fields(&mut pod["spec"], [("affinity", affinity)]);
    with_workload_identity(pod, inputs.store)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_pod_gets_proxies_from_operator_and_store_secret() {
        let backup: EtcdBackup = serde_json::from_value(json!({
            "metadata": {"name": "b", "uid": "u"}, "spec": {"clusterRef": {"name": "demo"}},
        }))
        .expect("a backup");
        let store = json!({"s3": {"bucket": "b", "credentialsSecretRef": {"name": "keys"}}});
        let proxy = "http://proxy/$(HOME)".to_owned();
        let inputs = BackupPodInputs {
            image: "operator",
            variables: &BTreeMap::from([("HTTPS_PROXY".to_owned(), proxy)]),
            cluster: &ClusterIdentity::example(),
            member: 0,
            store: &serde_json::from_value(store).expect("a store"),
            template: &PodTemplate::default(),
            resources: &ResourceRequirements::default(),
            tls: None,
            more: Vec::new(),
        };
        let pod = backup_pod(&backup, 1, &inputs);
        for probe in ["readinessProbe", "livenessProbe"] {
            let delay = &pod["spec"]["containers"][0][probe]["initialDelaySeconds"];
            assert!(delay.as_u64() > pod["spec"]["activeDeadlineSeconds"].as_u64(), "{probe}");
        }
        let variables = pod["spec"]["containers"][0]["env"].as_array().expect("variables");
        let value = |name: &str| variables.iter().find(|it| it["name"] == name).cloned();
        let escaped = json!({"name": "HTTPS_PROXY", "value": "http://proxy/$$(HOME)"});
        assert_eq!(value("HTTPS_PROXY"), Some(escaped));
        let own = json!({"name": "keys", "key": "HTTPS_PROXY", "optional": true});
        let own = json!({"name": "STORE_PROXY", "valueFrom": {"secretKeyRef": own}});
        assert_eq!(value("STORE_PROXY"), Some(own));
    }
}
