//! The pod spec, labels and agent container that backup, restore and log archiver pods share.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Toleration;
use serde_json::{Value, json};

use crate::{
    agent::protocol::{ARCHIVER_HTTP_PORT, STAGING_DIR, STORE_MOUNT, STORE_SECRET_MOUNT},
    api::{
        AZURE_ACCOUNT_KEY, PodTemplate, STORE_CA_BUNDLE_SECRET_ENTRY, STORE_CA_FILE_ENV_VAR, Store,
    },
    resources::{
        VELERO_EXCLUDE_LABEL,
        backup::agent_template::{self as template, AGENT_CONTAINER, INSTANCE_LABEL},
        pod::{
            add_linux_node_selector, insert_optional_fields, push_to_array,
            restricted_security_context, scheduling_fields, security_context,
        },
        wal_commit::COMMIT_WAL_CONTAINER,
    },
};

/// The name of the init container that copies an existing data directory.
pub(crate) const DATA_DIR_COPY_CONTAINER: &str = "copy";

/// The `activeDeadlineSeconds` of agent pods. It is long because uploading gigabytes over a slow link can take hours.
pub(crate) const ACTIVE_DEADLINE_SECONDS: u32 = 6 * 3600;

/// The taints of a failed node. By default, a pod stays on such a node for five minutes. Backup agent pods are evicted
/// sooner, because a replacement pod can simply start the work over.
pub(crate) const FAILED_NODE_TAINTS: [&str; 2] =
    ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];
const FAILED_NODE_TOLERATION_SECONDS: i64 = 30;

/// Sets `imagePullPolicy`, if given, on the containers that run the operator's image.
#[must_use]
pub(crate) fn with_pull_policy(mut pod: Value, policy: Option<&str>) -> Value {
    let Some(policy) = policy else { return pod };
    for field in ["initContainers", "containers"] {
        let containers = pod["spec"][field].as_array_mut().into_iter().flatten();
        let ours = [AGENT_CONTAINER, DATA_DIR_COPY_CONTAINER, COMMIT_WAL_CONTAINER];
        for container in containers.filter(|it| ours.iter().any(|name| it["name"] == *name)) {
            container["imagePullPolicy"] = json!(policy);
        }
    }
    pod
}

pub(crate) fn to_strings<const N: usize>(arguments: [&str; N]) -> Vec<String> {
    arguments.map(str::to_owned).into()
}

pub(crate) fn agent_labels<const N: usize>(
    app_name: &str,
    cluster: &str,
    extra_labels: [(&str, &str); N],
) -> BTreeMap<String, String> {
    let common = [
        ("app.kubernetes.io/name", app_name),
        (INSTANCE_LABEL, cluster),
        ("app.kubernetes.io/managed-by", "etcd-operator"),
        // A pod restored by Velero would repeat its work.
        (VELERO_EXCLUDE_LABEL, "true"),
    ];
    let all = common.into_iter().chain(extra_labels);
    all.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

pub(crate) fn base_agent_pod_spec(member_template: &PodTemplate, store: &Store) -> Value {
    let mut spec = json!({
        "restartPolicy": "Never",
        "activeDeadlineSeconds": ACTIVE_DEADLINE_SECONDS,
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "securityContext": security_context(member_template),
        "readinessGates": template::never_passing_readiness_gates(),
        "volumes": [{"name": "staging", "emptyDir": {}}],
    });
    if let Some(volume) = &store.volume {
        let claim = json!({"claimName": volume.claim_name});
        let volume = json!({"name": "backups", "persistentVolumeClaim": claim});
        push_to_array(&mut spec["volumes"], volume);
    }
    if let Some((secret, _)) = store.credentials() {
        // Unlike its environment, a file shows the log archiver that the account has changed.
        let account = store.azure.as_ref().map(|_| AZURE_ACCOUNT_KEY);
        let keys = [STORE_CA_BUNDLE_SECRET_ENTRY].into_iter().chain(account);
        let files: Vec<_> = keys.map(|key| json!({"key": key, "path": key})).collect();
        let secret = json!({"secretName": secret, "optional": true, "items": files});
        push_to_array(&mut spec["volumes"], json!({"name": "store", "secret": secret}));
    }
    insert_optional_fields(&mut spec, scheduling_fields(member_template));
    add_linux_node_selector(&mut spec["nodeSelector"]);
    let own = FAILED_NODE_TAINTS.map(|taint| Toleration {
        key: Some(taint.to_owned()),
        operator: Some("Exists".to_owned()),
        effect: Some("NoExecute".to_owned()),
        toleration_seconds: Some(FAILED_NODE_TOLERATION_SECONDS),
        ..Toleration::default()
    });
    // With the members' toleration of a failed node, the scheduler could choose that node.
    let is_for_failure =
        |it: &Toleration| it.key.as_deref().is_some_and(|key| FAILED_NODE_TAINTS.contains(&key));
    let inherited = member_template.tolerations.iter().filter(|it| !is_for_failure(it));
    // Kubernetes uses the first toleration that matches a taint, and the members' may have no time limit.
    spec["tolerations"] = json!(own.iter().chain(inherited).collect::<Vec<_>>());
    spec
}

/// Returns a probe for admission policies that require one. It starts only after the deadline of a backup or restore
/// pod, in which nothing listens. In the log archiver, it only connects, so a slow store cannot fail it.
pub(crate) fn probe_for_admission_policies() -> Value {
    json!({
        "tcpSocket": {"port": ARCHIVER_HTTP_PORT},
        "initialDelaySeconds": 2 * ACTIVE_DEADLINE_SECONDS,
        "periodSeconds": 60,
        "failureThreshold": 10,
    })
}

/// Adds both probes to the regular container of a backup or restore pod. Kubernetes forbids them in init containers.
pub(super) fn with_probes(mut container: Value) -> Value {
    container["readinessProbe"] = probe_for_admission_policies();
    container["livenessProbe"] = probe_for_admission_policies();
    container
}

pub(crate) fn agent_container(
    image: &str,
    arguments: &[String],
    store: &Store,
    resources: Value,
) -> Value {
    let mut mounts = json!([{"name": "staging", "mountPath": STAGING_DIR}]);
    if store.volume.is_some() {
        push_to_array(&mut mounts, json!({"name": "backups", "mountPath": STORE_MOUNT}));
    }
    if store.credentials().is_some() {
        let mount = json!({"name": "store", "mountPath": STORE_SECRET_MOUNT, "readOnly": true});
        push_to_array(&mut mounts, mount);
    }
    json!({
        "name": AGENT_CONTAINER,
        "image": image,
        "command": ["/operator"],
        "args": arguments.iter().map(|it| escape_dollars(it)).collect::<Vec<_>>(),
        "env": credential_env_vars(store),
        "resources": resources,
        "securityContext": restricted_security_context(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": mounts,
    })
}

/// Escapes `$` as `$$`, so that Kubernetes does not expand `$(NAME)` as a variable.
fn escape_dollars(text: &str) -> String {
    text.replace('$', "$$")
}

pub(crate) fn literal_env_vars(
    variables: &BTreeMap<String, String>,
) -> impl Iterator<Item = Value> {
    variables.iter().map(|(name, value)| json!({"name": name, "value": escape_dollars(value)}))
}

fn credential_env_vars(store: &Store) -> Vec<Value> {
    let (secret, keys) = store.credentials().unwrap_or_default();
    let variable = |it: &crate::api::SecretKeyMapping| {
        let source = json!({"name": secret, "key": it.key, "optional": it.optional});
        json!({"name": it.variable, "valueFrom": {"secretKeyRef": source}})
    };
    let ca_file = format!("{STORE_SECRET_MOUNT}/{STORE_CA_BUNDLE_SECRET_ENTRY}");
    let ca_file = json!({"name": STORE_CA_FILE_ENV_VAR, "value": ca_file});
    let ca_file = (!keys.is_empty()).then_some(ca_file);
    keys.iter().map(variable).chain(ca_file).collect()
}
