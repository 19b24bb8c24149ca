//! Renders the members' pod template, and the hash that identifies outdated pods.
//!
//! The liveness probe ignores a full database and quorum loss, so a slow election cannot restart every member. The etcd
//! image runs unmodified, as non-root, on a read-only root file system. The user's pod template cannot override the
//! fields that the operator needs to run the pod as an etcd member.

use std::{cell::RefCell, collections::BTreeMap};

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::{Map, Value, json};
use sha1::{Digest, Sha1};

use super::{
    annotation_patch, drift, member_config,
    rendering::{POD_TEMPLATE_CODE_VERSION_ANNOTATION, POD_TEMPLATE_RENDERER_VERSION},
    tls,
};
use crate::{
    api::{PodTemplate, mounts::CONFIG_VOLUME},
    cluster::{
        defaults::EtcdDefaultsProfile,
        desired::Desired,
        identity::{CLIENT_PORT, CONFIG_MOUNT, DATA_MOUNT, METRICS_PORT, PEER_PORT},
    },
    k8s::quantity,
    tls::hex,
};

pub(crate) const ETCD_CONTAINER: &str = "etcd";

/// The pod annotation with the hash of the template and settings that the pod was created from.
pub(crate) const TEMPLATE_HASH_ANNOTATION: &str = "etcd.etcd.io/template-hash";

/// The pod annotation with the storage quota that the pod's template was rendered for. etcd 3.5 does not report it.
pub(crate) const QUOTA_ANNOTATION: &str = "etcd.etcd.io/quota-bytes";

/// The annotation that the operator sets on a pod that does not start although its PVC is bound. The update makes the
/// kubelet retry starting the pod.
pub(crate) const TRIGGER_KUBELET_RETRY_ANNOTATION: &str = "etcd.etcd.io/volume-bound";

/// Returns a patch that sets [`TRIGGER_KUBELET_RETRY_ANNOTATION`], which makes the kubelet retry starting the pod. The API
/// server rejects the patch unless the pod still has this `uid` and `resource_version`.
pub(crate) fn patch_to_trigger_kubelet_sync(uid: &str, resource_version: &str) -> Value {
    annotation_patch(uid, resource_version, json!({TRIGGER_KUBELET_RETRY_ANNOTATION: "true"}))
}

/// The pod annotation that the operator sets to make the kubelet refresh the mounted config file. Any update of a pod
/// has that effect.
pub(crate) const CONFIG_REFRESH_ANNOTATION: &str = "etcd.etcd.io/bootstrapped";

/// Returns the patch that makes the kubelet refresh a pod's config file, by setting [`CONFIG_REFRESH_ANNOTATION`].
pub(crate) fn patch_to_refresh_config(uid: &str) -> Value {
    json!({"metadata": {"uid": uid, "annotations": {CONFIG_REFRESH_ANNOTATION: "true"}}})
}

/// The pod label that is `false` while the operator takes the pod out of the client Service, and otherwise `true`.
pub const IN_CLIENT_SERVICE_LABEL: &str = "etcd.etcd.io/serving";

/// Returns the patch that sets [`IN_CLIENT_SERVICE_LABEL`], if the pod is unchanged since it was observed.
pub(crate) fn patch_to_set_serving_label(uid: &str, resource_version: &str, serves: bool) -> Value {
    let labels = json!({IN_CLIENT_SERVICE_LABEL: serves.to_string()});
    json!({"metadata": {"uid": uid, "resourceVersion": resource_version, "labels": labels}})
}

/// How long etcd keeps serving after its pod's deletion has begun, so that the Services drop the pod first.
const PRE_STOP_SLEEP_SECONDS: u32 = 2;

/// Gives the etcd container of a pod `template` a `preStop` hook that sleeps, unless the user has set a hook. The pod
/// template hash excludes this hook, so that adding it does not restart the members.
pub(crate) fn add_pre_stop_sleep(template: &mut Value) {
    // The API server rejects a sleep that is longer than the grace period, which the user may have shortened.
    let grace_period = template["spec"]["terminationGracePeriodSeconds"].as_u64();
    if grace_period.is_some_and(|it| it <= u64::from(PRE_STOP_SLEEP_SECONDS)) {
        return;
    }
    let hook = &mut template["spec"]["containers"][0]["lifecycle"]["preStop"];
    if hook.is_null() {
        *hook = json!({"sleep": {"seconds": PRE_STOP_SLEEP_SECONDS}});
    }
}

/// Returns the patch that changes the etcd container's image, if the pod is unchanged since it was observed.
pub(crate) fn patch_to_change_etcd_image(uid: &str, resource_version: &str, image: &str) -> Value {
    json!({
        "metadata": {"uid": uid, "resourceVersion": resource_version},
        "spec": {"containers": [{"name": ETCD_CONTAINER, "image": image}]},
    })
}

/// The time in seconds that a member gets to transfer leadership and stop. A healthy member needs only milliseconds.
const TERMINATION_GRACE_SECONDS: u32 = 30;

/// The user and group ID that pods run as. It is not root, as the restricted Pod Security Standard requires.
const NON_ROOT_UID: u32 = 65532;

/// Returns a hash of the pod template and of the etcd settings that all members share, used to detect outdated pods.
/// The member list is not hashed, because adding or removing a member must not restart the other members.
#[must_use]
pub(crate) fn template_hash(desired: &Desired) -> String {
    TEMPLATE_HASH_CACHE.with_borrow_mut(|hashed| {
        if let Some((_, hash)) = hashed.iter().find(|(known, _)| known == desired) {
            return hash.clone();
        }
        let hash = compute_template_hash(desired);
        hashed.truncate(MAX_CACHED_HASHES - 1);
        hashed.insert(0, (desired.clone(), hash.clone()));
        hash
    })
}

thread_local! {
    /// Caches recent results of [`template_hash`] by desired state. Every reconcile needs the hash, and recomputing it
    /// each time would be an eighth of the operator's work.
    static TEMPLATE_HASH_CACHE: RefCell<Vec<(Desired, String)>> = const { RefCell::new(Vec::new()) };
}

const MAX_CACHED_HASHES: usize = 4;

fn compute_template_hash(desired: &Desired) -> String {
    let mut hash = Sha1::new();
    hash.update(pod_template_with_annotations(desired, BTreeMap::new()).to_string());
    hash.update(member_config::shared_config_lines(desired));
    hex::encode(&hash.finalize()[..8])
}

/// The label with the EtcdCluster's UID that member pods have, and seed pods do not.
pub(super) const MEMBER_OF_LABEL: &str = "etcd.etcd.io/member-of";
pub(super) const POD_INDEX_LABEL: &str = "apps.kubernetes.io/pod-index";

/// Renders the StatefulSet's pod template. Its label lets a seed pod attract the member to the node where the volume is
/// already attached. That matters only at the first start, so it is not part of [`template_hash`].
pub(super) fn member_pod_template(desired: &Desired) -> Value {
    let mut template = template_for_members_and_seeds(desired);
    template["metadata"]["labels"][MEMBER_OF_LABEL] = json!(desired.identity.uid);
    template
}

/// Adds a preferred `term` with the highest weight to a node or pod `affinity`. `field` is the term's field name.
pub(super) fn add_preference(affinity: &mut Value, field: &str, term: Value) {
    let preferred = &mut affinity["preferredDuringSchedulingIgnoredDuringExecution"];
    push_to_optional_array(preferred, json!({"weight": 100, field: term}));
}

pub(super) fn template_for_members_and_seeds(desired: &Desired) -> Value {
    let hash = (TEMPLATE_HASH_ANNOTATION.to_owned(), desired.template_hash.clone());
    let version = POD_TEMPLATE_RENDERER_VERSION.to_string();
    let rendering = (POD_TEMPLATE_CODE_VERSION_ANNOTATION.to_owned(), version);
    let quota = (QUOTA_ANNOTATION.to_owned(), desired.options.effective_quota_bytes().to_string());
    let mut template = pod_template_with_annotations(desired, [hash, rendering, quota].into());
    template["metadata"]["labels"][IN_CLIENT_SERVICE_LABEL] = json!("true");
    add_linux_node_selector(&mut template["spec"]["nodeSelector"]);
    add_default_anti_affinity(&mut template["spec"]["affinity"], desired);
    // A chart renders an unset list as empty. Like the default anti-affinity, this is not worth a restart.
    if template["spec"]["topologySpreadConstraints"] == json!([]) {
        template["spec"]["topologySpreadConstraints"] = default_zone_spread(desired);
    }
    drift::remove_unset_fields(&mut template["spec"]);
    template
}

/// Sets the default `podAntiAffinity` if `affinity` has none. The default is only a scheduling preference and not worth
/// a restart. So it is left out of the pod template hash, which decides whether members are restarted.
fn add_default_anti_affinity(affinity: &mut Value, desired: &Desired) {
    const ANTI_AFFINITY_FIELD: &str = "podAntiAffinity";
    if affinity[ANTI_AFFINITY_FIELD].is_null() {
        affinity[ANTI_AFFINITY_FIELD] = default_anti_affinity(desired)[ANTI_AFFINITY_FIELD].take();
    }
}

/// Adds `kubernetes.io/os: linux` to a node selector that has no OS label, because etcd images exist only for Linux.
/// The label is not part of [`template_hash`], so adding it causes no rolling restart.
pub(super) fn add_linux_node_selector(selector: &mut Value) {
    if selector[OS_LABEL].is_null() {
        selector[OS_LABEL] = json!("linux");
    }
}

pub(crate) const OS_LABEL: &str = "kubernetes.io/os";
pub(crate) const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

fn pod_template_with_annotations(
    desired: &Desired,
    own_annotations: BTreeMap<String, String>,
) -> Value {
    let user = &desired.pod_template.metadata;
    let mut labels = user.labels.clone();
    labels.extend(desired.identity.labels());
    let mut annotations = user.annotations.clone();
    annotations.extend(own_annotations);
    annotations.extend(tls::tls_pod_annotations(desired));
    json!({
        "metadata": {"labels": labels, "annotations": annotations},
        "spec": pod_spec(desired),
    })
}

fn pod_spec(desired: &Desired) -> Value {
    let pod = &desired.pod_template;
    let mut spec = json!({
        "terminationGracePeriodSeconds": TERMINATION_GRACE_SECONDS,
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "securityContext": security_context(&desired.pod_template),
        "affinity": pod.affinity.as_ref().map_or_else(|| default_anti_affinity(desired), |affinity| json!(affinity)),
        "topologySpreadConstraints": match &pod.topology_spread_constraints {
            Some(constraints) => json!(constraints),
            None => default_zone_spread(desired),
        },
        "containers": [etcd_container(desired)],
        "volumes": [
            {"name": CONFIG_VOLUME, "configMap": {"name": desired.identity.config_map_name()}},
        ],
    });
    extend_list(&mut spec["volumes"], tls::tls_pod_volumes(desired));
    insert_optional_fields(&mut spec, scheduling_fields(pod));
    pod.merge_into_pod(&mut spec, &desired.identity.data_volume_name());
    spec
}

pub(super) fn scheduling_fields(pod: &PodTemplate) -> [(&'static str, Option<Value>); 4] {
    let (selector, secrets) = (&pod.node_selector, &pod.image_pull_secrets);
    [
        ("nodeSelector", (!selector.is_empty()).then(|| json!(selector))),
        ("tolerations", (!pod.tolerations.is_empty()).then(|| json!(pod.tolerations))),
        ("imagePullSecrets", (!secrets.is_empty()).then(|| json!(secrets))),
        ("priorityClassName", pod.priority_class_name.as_ref().map(|name| json!(name))),
    ]
}

/// Returns a pod security context that meets the restricted Pod Security Standard. Fields that the user set in `pod`
/// take precedence. If the user set any security context, no default user or group IDs are added. This lets a platform
/// assign its own IDs.
pub(super) fn security_context(pod: &PodTemplate) -> Value {
    let ids =
        json!({"runAsUser": NON_ROOT_UID, "runAsGroup": NON_ROOT_UID, "fsGroup": NON_ROOT_UID});
    let user = pod.security_context.as_ref();
    let given = user.map_or(ids, |context| json!(context));
    let mut context = json!({
        "runAsNonRoot": true,
        "fsGroupChangePolicy": "OnRootMismatch",
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    if let (Some(context), Value::Object(given)) = (context.as_object_mut(), given) {
        context.extend(given);
    }
    context
}

pub(super) fn insert_optional_fields<const N: usize>(
    object: &mut Value,
    optional: [(&str, Option<Value>); N],
) {
    let set = optional.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
    if let Some(map) = object.as_object_mut() {
        map.extend(set.collect::<Map<_, _>>());
    }
}

/// Returns the anti-affinity that spreads members over nodes. It is a preference and not a requirement, so that three
/// members can still run on a single node, such as a laptop.
fn default_anti_affinity(desired: &Desired) -> Value {
    json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{
        "weight": 100,
        "podAffinityTerm": {
            "topologyKey": HOSTNAME_LABEL,
            "labelSelector": {"matchLabels": desired.identity.labels()},
        },
    }]}})
}

/// Returns the default `topologySpreadConstraints`, which spread the members over zones. They matter only when a member
/// is first scheduled. After that, the member's volume ties it to one zone.
fn default_zone_spread(desired: &Desired) -> Value {
    json!([{
        "maxSkew": 1,
        "topologyKey": "topology.kubernetes.io/zone",
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": desired.identity.labels()},
    }])
}

fn etcd_container(desired: &Desired) -> Value {
    let mut container = json!({
        "name": ETCD_CONTAINER,
        "image": desired.image,
        "command": ["/usr/local/bin/etcd"],
        "args": [format!("--config-file={CONFIG_MOUNT}/$(POD_NAME).yaml")],
        "env": etcd_env_vars(desired),
        "ports": [
            {"name": "client", "containerPort": CLIENT_PORT, "protocol": "TCP"},
            {"name": "peer", "containerPort": PEER_PORT, "protocol": "TCP"},
            {"name": "metrics", "containerPort": METRICS_PORT, "protocol": "TCP"},
        ],
        "resources": desired.resources,
        "securityContext": restricted_security_context(),
        // etcd reports its exit cause only in its log.
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [
            {"name": desired.identity.data_volume_name(), "mountPath": DATA_MOUNT},
            {"name": CONFIG_VOLUME, "mountPath": CONFIG_MOUNT, "readOnly": true},
        ],
        "startupProbe": startup_probe(desired),
        "livenessProbe": liveness_probe(desired),
        "readinessProbe": readiness_probe(desired),
    });
    extend_list(&mut container["volumeMounts"], tls::tls_volume_mounts(desired));
    container
}

fn extend_list(list: &mut Value, more: Vec<Value>) {
    if let Some(list) = list.as_array_mut() {
        list.extend(more);
    }
}

/// Returns a container security context with no capabilities, no privilege escalation and a read-only root file system.
pub(super) fn restricted_security_context() -> Value {
    json!({
        "allowPrivilegeEscalation": false,
        "readOnlyRootFilesystem": true,
        "capabilities": {"drop": ["ALL"]},
    })
}

/// Returns the etcd container's environment variables. `GOMEMLIMIT` and `GOMAXPROCS` tell the Go runtime about the
/// container's limits. Without them, the runtime would ignore the limits, and etcd would be OOM-killed or throttled.
fn etcd_env_vars(desired: &Desired) -> Value {
    let limit = |name| desired.resources.limits.as_ref().and_then(|limits| limits.get(name));
    let memory = limit("memory").and_then(go_memory_limit);
    let cores = limit("cpu").and_then(go_max_procs);
    let name =
        json!({"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}});
    let set = |name: &str, value: Option<i128>| {
        value.map(|value| json!({"name": name, "value": value.to_string()}))
    };
    let variables = [Some(name), set("GOMEMLIMIT", memory), set("GOMAXPROCS", cores)];
    variables.into_iter().flatten().collect()
}

/// Returns `GOMEMLIMIT` in bytes: 90 % of the memory limit. The rest is for memory that Go does not count (C stacks,
/// page tables, the mapped database).
fn go_memory_limit(limit: &Quantity) -> Option<i128> {
    quantity::parse_as_whole_units(limit).map(|bytes| bytes / 10 * 9).filter(|bytes| *bytes > 0)
}

/// Returns `GOMAXPROCS`: the CPU limit, rounded up to whole cores.
fn go_max_procs(limit: &Quantity) -> Option<i128> {
    quantity::to_thousandths(limit).map(|amount| (amount + 999) / 1000).filter(|cores| *cores > 0)
}

/// Returns the HTTP path for the liveness probe, which checks only the local etcd process. Lost quorum and the
/// `NOSPACE` and `CORRUPT` alarms do not fail the probe, because a restart would not fix them.
fn liveness_path(desired: &Desired) -> &'static str {
    if desired.version.has_livez() {
        "/livez"
    } else {
        "/health?serializable=true&exclude=NOSPACE&exclude=CORRUPT"
    }
}

/// Returns a startup probe that gives etcd an hour to start. A member may be replaying a large WAL or waiting for DNS,
/// and a restart would not help in either case.
fn startup_probe(desired: &Desired) -> Value {
    json!({
        "httpGet": {"path": liveness_path(desired), "port": METRICS_PORT, "scheme": "HTTP"},
        "periodSeconds": 1,
        "timeoutSeconds": 1,
        "failureThreshold": 3600,
    })
}

fn liveness_probe(desired: &Desired) -> Value {
    json!({
        "httpGet": {"path": liveness_path(desired), "port": METRICS_PORT, "scheme": "HTTP"},
        "periodSeconds": LIVENESS_PERIOD_SECONDS,
        "timeoutSeconds": 5,
        "failureThreshold": liveness_failure_threshold(desired),
    })
}

const LIVENESS_PERIOD_SECONDS: i64 = 10;
/// The assumed defragmentation throughput of a slow disk.
const DEFRAG_BYTES_PER_SECOND: i64 = 50 << 20;

/// Returns the liveness probe's `failureThreshold`. Defragmentation blocks the probe, so the threshold allows twice the
/// time needed to defragment a full database. The exception is a cluster with [`EtcdDefaultsProfile::Etcd`], which
/// always gets the minimum threshold.
fn liveness_failure_threshold(desired: &Desired) -> i64 {
    const MIN_LIVENESS_FAILURE_THRESHOLD: i64 = 6;
    match desired.defaults {
        EtcdDefaultsProfile::Etcd => MIN_LIVENESS_FAILURE_THRESHOLD,
        EtcdDefaultsProfile::Lasting
        | EtcdDefaultsProfile::Bounded
        | EtcdDefaultsProfile::Joined => {
            let seconds = 2 * desired.options.effective_quota_bytes() / DEFRAG_BYTES_PER_SECOND;
            (seconds / LIVENESS_PERIOD_SECONDS).max(MIN_LIVENESS_FAILURE_THRESHOLD)
        }
    }
}

/// Returns how many bytes of live data a member can defragment before the kubelet restarts it. The liveness probe fails
/// during defragmentation, so the work must finish within `failureThreshold` probe periods. As a safety margin, the
/// result is based on half of that time.
pub(crate) fn max_defragmentable_bytes(desired: &Desired) -> i64 {
    liveness_failure_threshold(desired) * LIVENESS_PERIOD_SECONDS / 2 * DEFRAG_BYTES_PER_SECOND
}

/// Returns the readiness probe, which passes if the member serves linearizable reads. Learners fail the probe in etcd
/// 3.5.19 and later, but can pass it in older versions.
///
/// The probe ignores the `NOSPACE` alarm, because a full database still serves reads and deletes. If etcd's compact
/// hash check is on, the probe also ignores the `CORRUPT` alarm, because one corrupt member would otherwise make every
/// member unready.
fn readiness_probe(desired: &Desired) -> Value {
    let checks_hashes = desired.options.compact_hash_check == Some(true);
    let path = match (desired.version.has_livez(), checks_hashes) {
        (true, true) => "/readyz?exclude=data_corruption",
        (true, false) => "/readyz",
        (false, true) => "/health?exclude=NOSPACE&exclude=CORRUPT",
        (false, false) => "/health?exclude=NOSPACE",
    };
    json!({
        "httpGet": {"path": path, "port": METRICS_PORT, "scheme": "HTTP"},
        "periodSeconds": 1,
        "timeoutSeconds": 2,
        "failureThreshold": 3,
    })
}

pub(super) fn push_to_array(list: &mut Value, item: Value) {
    if let Some(list) = list.as_array_mut() {
        list.push(item);
    }
}

pub(super) fn push_to_optional_array(list: &mut Value, item: Value) {
    if list.is_null() {
        *list = json!([]);
    }
    push_to_array(list, item);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validate::validate;

    fn with_pod_template(pod_template: Value) -> Desired {
        let cluster = json!({
            "metadata": {"name": "demo", "namespace": "n", "uid": "u-1"},
            "spec": {"podTemplate": pod_template},
        });
        let cluster = serde_json::from_value(cluster).expect("a cluster");
        validate(&cluster, "cluster.local").expect("a valid spec")
    }

    #[test]
    fn node_affinity_keeps_the_default_anti_affinity_without_a_restart() {
        let term = json!({"matchExpressions": [{"key": "disk", "operator": "Exists"}]});
        let nodes = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}});
        let affinity = json!({"nodeAffinity": nodes});
        let desired = with_pod_template(json!({"affinity": affinity}));
        let mut expected = default_anti_affinity(&desired);
        expected["nodeAffinity"] = nodes;
        assert_eq!(template_for_members_and_seeds(&desired)["spec"]["affinity"], expected);
        assert_eq!(pod_spec(&desired)["affinity"], affinity, "the hash covers this");
        let disabled = json!({"podAntiAffinity": {}});
        let desired = with_pod_template(json!({"affinity": disabled}));
        assert_eq!(template_for_members_and_seeds(&desired)["spec"]["affinity"], disabled);
    }

    #[test]
    fn a_template_matches_what_the_api_server_stores_of_it() {
        let template_of = |toleration: Value, sidecar: Value, size: &str| {
            let volumes = json!([{"name": "scratch", "emptyDir": {"sizeLimit": size}}]);
            let spec =
                json!({"tolerations": [toleration], "containers": [sidecar], "volumes": volumes});
            member_pod_template(&with_pod_template(json!({"spec": spec})))["spec"].take()
        };
        let written = template_of(
            json!({"key": "dedicated", "operator": "Exists", "value": "", "tolerationSeconds": 0}),
            json!({
                "name": "proxy", "image": "proxy:1", "imagePullPolicy": null,
                "ports": [{"containerPort": 80, "hostPort": 0}],
                "readinessProbe": {"tcpSocket": {"port": 80}, "initialDelaySeconds": 0, "periodSeconds": 0},
            }),
            "1024Mi",
        );
        let stored = template_of(
            json!({"key": "dedicated", "operator": "Exists", "tolerationSeconds": 0}),
            json!({
                "name": "proxy", "image": "proxy:1", "imagePullPolicy": "IfNotPresent",
                "ports": [{"containerPort": 80}],
                "readinessProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 10},
            }),
            "1Gi",
        );
        let is_covered = drift::contains_desired_fields(&stored, &written);
        assert!(is_covered, "{stored} does not cover {written}");
        assert_eq!(written["tolerations"][0]["tolerationSeconds"], 0);
    }

    #[test]
    fn the_pre_stop_sleep_yields_to_the_users_hook_and_to_a_short_grace_period() {
        let hook_with = |spec: Value| {
            let mut template = member_pod_template(&with_pod_template(json!({"spec": spec})));
            add_pre_stop_sleep(&mut template);
            template["spec"]["containers"][0]["lifecycle"]["preStop"].clone()
        };
        assert_eq!(hook_with(json!({})), json!({"sleep": {"seconds": 2}}));
        assert_eq!(hook_with(json!({"terminationGracePeriodSeconds": 1})), Value::Null);
        let own = json!({"sleep": {"seconds": 9}});
        let etcd = json!({"name": "etcd", "lifecycle": {"preStop": own}});
        assert_eq!(hook_with(json!({"containers": [etcd]})), own);
    }

    #[test]
    fn derives_go_limits_from_container_limits() {
        let amount = |text: &str| Quantity(text.to_owned());
        assert_eq!(go_memory_limit(&amount("1Gi")), Some(966_367_638));
        assert_eq!(go_memory_limit(&amount("rubbish")), None);
        assert_eq!(go_max_procs(&amount("1500m")), Some(2));
        assert_eq!(go_max_procs(&amount("2")), Some(2));
        assert_eq!(go_max_procs(&amount("0")), None);
    }
}
