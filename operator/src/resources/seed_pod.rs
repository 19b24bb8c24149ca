//! The pod that creates the data directory of a new cluster's member, before the StatefulSet exists.
//!
//! It runs etcd once with `initial-cluster-state: new`, unreachable for clients and peers. Members then only ever start with
//! `existing`. So a process that can create a data directory never serves, and a process that serves cannot bootstrap.
//!
//! The pod is rendered from the members' template. It binds the PVC, so the scheduler has to place it as it would place the member.
//! It runs etcd rather than `etcdutl`, because some etcd images lack that program, and because it has to keep running: the
//! scheduler ignores finished pods when it applies anti-affinity.

use serde_json::{Value, json};

use super::{agent_template::never_ready, annotated, metadata_of_members, pod};
use crate::{
    desired::Desired,
    identity::{Identity, METRICS_PORT, data_dir},
};

/// The annotation of a PVC with the number of members that the cluster is bootstrapped with.
pub(crate) const INITIAL_MEMBERS: &str = "etcd.etcd.io/initial-members";

/// The annotation of a seed pod with its [`inputs`].
pub(crate) const SEED_INPUTS: &str = "etcd.etcd.io/seed-inputs";

/// The loopback address, on a port that the kernel chooses.
const UNREACHABLE: &str = "http://127.0.0.1:0";

/// A proxy on a closed port, which keeps etcd from dialing its peers.
const NO_ROUTE: &str = "http://127.0.0.1:1";

/// Name of the seed pod for a member. It does not end in a number, so it cannot be the name of another cluster's member.
pub(crate) fn seed_pod_name(identity: &Identity, ordinal: u32) -> String {
    format!("{}-seed", identity.member(ordinal))
}

/// Identifies everything that a seed pod depends on. A pod with other inputs is outdated.
pub(crate) fn inputs(desired: &Desired, members: u32, claim_uid: &str) -> String {
    let cluster = desired.identity.bootstrap_cluster_id(members);
    format!("{cluster:x}/{claim_uid}/{}", desired.template_hash)
}

/// The patch that adds [`INITIAL_MEMBERS`] to a PVC, if it is still the version that was observed.
pub(crate) fn initial_members_patch(uid: &str, revision: &str, members: u32) -> Value {
    annotated(uid, revision, json!({INITIAL_MEMBERS: members.to_string()}))
}

/// The seed pod for one of `members` first members.
pub(crate) fn seed_pod(desired: &Desired, ordinal: u32, members: u32, claim_uid: &str) -> Value {
    let identity = &desired.identity;
    let mut template = pod::template(desired);
    let mut metadata = metadata_of_members(desired, &seed_pod_name(identity, ordinal));
    for field in ["labels", "annotations"] {
        for (key, value) in template["metadata"][field].as_object().into_iter().flatten() {
            metadata[field][key] = value.clone();
        }
    }
    metadata["annotations"][SEED_INPUTS] = json!(inputs(desired, members, claim_uid));
    let mut spec = template["spec"].take();
    spec["restartPolicy"] = json!("Never");
    spec["hostname"] = json!(identity.member(ordinal));
    // The pod has the members' labels, so Services would select it.
    spec["readinessGates"] = never_ready();
    add_volumes(&mut spec, identity, ordinal);
    run_isolated(&mut spec["containers"][0], arguments(identity, ordinal, members));
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

/// Adds the PVC, as the StatefulSet controller would. The members' ConfigMap does not exist yet.
fn add_volumes(spec: &mut Value, identity: &Identity, ordinal: u32) {
    let Some(volumes) = spec["volumes"].as_array_mut() else { return };
    for volume in volumes.iter_mut().filter(|it| it["configMap"]["name"] == identity.config_map()) {
        volume["configMap"]["optional"] = json!(true);
    }
    let claim = json!({"claimName": identity.claim(ordinal)});
    volumes.push(json!({"name": identity.volume(), "persistentVolumeClaim": claim}));
}

fn run_isolated(etcd: &mut Value, arguments: Vec<String>) {
    let proxies =
        [("HTTP_PROXY", NO_ROUTE), ("HTTPS_PROXY", NO_ROUTE), ("NO_PROXY", ""), ("no_proxy", "")];
    if let Some(variables) = etcd["env"].as_array_mut() {
        variables.retain(|it| proxies.iter().all(|(name, _)| it["name"] != *name));
        variables.extend(proxies.map(|(name, value)| json!({"name": name, "value": value})));
    }
    // A lifecycle hook may wait for a member that serves. etcd ignores ETCD_* variables only when it reads a configuration file.
    if let Some(fields) = etcd.as_object_mut() {
        for field in ["startupProbe", "livenessProbe", "lifecycle", "envFrom"] {
            fields.remove(field);
        }
    }
    etcd["args"] = json!(arguments);
    // etcd opens the metrics port after it has created the write-ahead log and started Raft.
    etcd["readinessProbe"] = json!({
        "httpGet": {"path": "/metrics", "port": METRICS_PORT, "scheme": "HTTP"},
        "periodSeconds": 1,
        "timeoutSeconds": 2,
    });
}

fn arguments(identity: &Identity, ordinal: u32, members: u32) -> Vec<String> {
    let peers = (0..members).map(|it| format!("{}={}", identity.member(it), identity.peer_url(it)));
    vec![
        format!("--name={}", identity.member(ordinal)),
        format!("--data-dir={}", data_dir(identity.bootstrap_member_id(ordinal))),
        format!("--initial-cluster={}", peers.collect::<Vec<_>>().join(",")),
        "--initial-cluster-state=new".to_owned(),
        format!("--initial-cluster-token={}", identity.uid),
        format!("--initial-advertise-peer-urls={}", identity.peer_url(ordinal)),
        format!("--advertise-client-urls={}", identity.client_url(ordinal)),
        format!("--listen-client-urls={UNREACHABLE}"),
        format!("--listen-peer-urls={UNREACHABLE}"),
        format!("--listen-metrics-urls=http://0.0.0.0:{METRICS_PORT}"),
        // The longest timeout that etcd accepts. A single member that elects itself records its version as the cluster's,
        // and the spec could then no longer be corrected to an earlier one.
        "--election-timeout=50000".to_owned(),
        "--heartbeat-interval=5000".to_owned(),
        "--initial-election-tick-advance=false".to_owned(),
    ]
}
