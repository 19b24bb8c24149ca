//! Tests of rendered agent pods for clusters with a customized pod template.

use k8s_openapi::api::core::v1::Pod;

use super::*;
use crate::{
    api::{EtcdBackup, EtcdCluster},
    cluster::desired::{Desired, RestoreSource},
    resources::backup::agent_pod::{
        BackupPodInputs, backup_pod, restore_pod, source_cluster_of_backup_pod,
        was_bootstrap_source_edited, with_pull_policy,
    },
    validate::validate,
};

fn desired_from_spec(spec: Value) -> Desired {
    let cluster: EtcdCluster = serde_json::from_value(json!({
        "apiVersion": "etcd.etcd.io/v1alpha1",
        "kind": "EtcdCluster",
        "metadata": {"name": "demo", "namespace": "shop", "uid": "u1"},
        "spec": spec,
    }))
    .expect("a resource");
    validate(&cluster, "cluster.local").expect("a valid resource")
}

fn s3_store() -> Value {
    json!({"s3": {
        "bucket": "b", "prefix": "$(POD_NAME)/$$", "credentialsSecretRef": {"name": "keys"},
    }})
}

fn render_backup_pod(desired: &Desired, size: Option<i64>) -> Value {
    let backup: EtcdBackup = serde_json::from_value(json!({
        "metadata": {"name": "b", "uid": "u"}, "spec": {"clusterRef": {"name": "demo"}},
    }))
    .expect("a backup");
    let source = BackupPodInputs {
        image: "operator",
        variables: &BTreeMap::new(),
        cluster: &desired.identity,
        member: 0,
        store: &serde_json::from_value(s3_store()).expect("a store"),
        template: &desired.pod_template,
        resources: &resources_with_room_for_snapshot(&desired.resources, size),
        tls: None,
        more: Vec::new(),
    };
    with_pull_policy(backup_pod(&backup, 1, &source), Some("IfNotPresent"))
}

fn render_restore_pod(desired: &Desired, size: Option<i64>) -> Value {
    let source = RestoreSource {
        store: serde_json::from_value(s3_store()).expect("a store"),
        cluster: "shop/demo".to_owned(),
        backup: "b".to_owned(),
        size,
        ..RestoreSource::default()
    };
    let now = "2026-12-20T06:00:00Z".parse().expect("a time");
    let pod = restore_pod(desired, "operator", &BTreeMap::new(), &source, now);
    with_pull_policy(pod, Some("IfNotPresent"))
}

#[test]
fn restore_pod_inherits_member_scheduling() {
    let on_ssd = json!({"nodeSelectorTerms": [
        {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]},
    ]});
    let term =
        |labels: Value| json!({"topologyKey": "zone", "labelSelector": {"matchLabels": labels}});
    let near = [
        term(json!({"app": "cache"})),
        term(json!({"app": "shop"})),
        // Only members have this label, so the restore pod could never satisfy the term.
        term(json!({"app.kubernetes.io/name": "etcd"})),
    ];
    let spread = json!([{
        "maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "shop"}},
    }]);
    let desired = desired_from_spec(json!({"podTemplate": {
        "metadata": {"labels": {"app": "shop"}},
        "affinity": {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": on_ssd},
            "podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": near},
        },
        "topologySpreadConstraints": spread,
    }}));
    let first = &render_restore_pod(&desired, None)["spec"];
    let required = "requiredDuringSchedulingIgnoredDuringExecution";
    assert_eq!(first["affinity"]["nodeAffinity"][required], on_ssd);
    assert_eq!(first["affinity"]["podAffinity"][required], json!(near[..2]));
    assert_eq!(first["topologySpreadConstraints"], spread);
    // The backup volume may be on another node.
    let beside = &render_backup_pod(&desired, None)["spec"];
    let preferred = "preferredDuringSchedulingIgnoredDuringExecution";
    let preferred = &beside["affinity"]["nodeAffinity"][preferred][0]["preference"];
    assert_eq!(*preferred, on_ssd["nodeSelectorTerms"][0]);
    assert_eq!(beside["affinity"]["nodeAffinity"][required], Value::Null);
    assert_eq!(beside["topologySpreadConstraints"], Value::Null);
}

#[test]
fn pods_keep_mesh_labels_but_not_member_labels() {
    let desired = desired_from_spec(json!({"podTemplate": {"metadata": {
        "labels": {
            "app": "shop", "app.kubernetes.io/part-of": "shop", "sidecar.istio.io/inject": "false",
        },
        "annotations": {
            "linkerd.io/inject": "disabled",
            "prometheus.io/scrape": "true",
            "pre.hook.backup.velero.io/command": "[\"etcdctl\", \"snapshot\", \"save\"]",
            "backup.velero.io/backup-volumes": "data",
            "k8up.io/backupcommand": "etcdctl snapshot save",
            "container.apparmor.security.beta.kubernetes.io/etcd": "runtime/default",
        },
    }}}));
    let (backup, restore) = (render_backup_pod(&desired, None), render_restore_pod(&desired, None));
    for pod in [&backup, &restore] {
        let labels = &pod["metadata"]["labels"];
        assert_eq!(labels["sidecar.istio.io/inject"], "false");
        assert_eq!(labels["velero.io/exclude-from-backup"], "true");
        assert_ne!(labels["app.kubernetes.io/name"], "etcd");
        assert_eq!(labels["etcd.etcd.io/cluster-uid"], Value::Null);
        let mut annotations = pod["metadata"]["annotations"].clone();
        let annotations = annotations.as_object_mut().expect("annotations");
        annotations.remove("kubectl.kubernetes.io/default-container");
        annotations.remove(crate::resources::backup::agent_pod::PEER_URL_ANNOTATION);
        annotations.remove(crate::resources::backup::agent_pod::RESTORE_SOURCE_ANNOTATION);
        annotations.remove(crate::resources::backup::agent_pod::RESTORE_VERSION_ANNOTATION);
        assert_eq!(json!(annotations), json!({"linkerd.io/inject": "disabled"}));
        assert!(pod["spec"]["readinessGates"][0].is_object(), "the pod must never become ready");
    }
    // A user's PodDisruptionBudget that selected the backup pod would block drains during a backup.
    let labels = &backup["metadata"]["labels"];
    assert_eq!(labels["app"], Value::Null);
    assert_eq!(labels["app.kubernetes.io/part-of"], Value::Null);
    assert_eq!(restore["metadata"]["labels"]["app"], "shop");
}

/// The scheduler also honors the anti-affinity of pods that are already running.
#[test]
fn member_anti_affinity_does_not_select_backup_pod() {
    let equal = |key: &str, value: &str| json!({"labelSelector": {"matchLabels": {key: value}}});
    let (instance, manager) = ("app.kubernetes.io/instance", "app.kubernetes.io/managed-by");
    let dedicated = json!([{"key": "example.com/tier", "operator": "NotIn", "values": ["etcd"]}]);
    let same = json!({"labelSelector": {}, "matchLabelKeys": [instance]});
    for (mut term, label) in [
        (equal(instance, "demo"), instance),
        (equal(manager, "etcd-operator"), manager),
        (equal("example.com/tier", "etcd"), "example.com/tier"),
        (json!({"labelSelector": {"matchExpressions": dedicated}}), "none"),
        (same, instance),
    ] {
        term["topologyKey"] = json!("kubernetes.io/hostname");
        let apart = json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
        let desired = desired_from_spec(json!({"podTemplate": {
            "affinity": {"podAntiAffinity": apart},
            "metadata": {"labels": {"example.com/tier": "etcd"}},
        }}));
        let pod: Pod = serde_json::from_value(render_backup_pod(&desired, None)).expect("a pod");
        let labels = pod.metadata.labels.clone().unwrap_or_default();
        for key in [instance, manager, "app.kubernetes.io/name", "example.com/tier"] {
            assert_eq!(labels.contains_key(key), key != label, "{key}: {term}");
        }
        assert_eq!(source_cluster_of_backup_pod(&pod).map(String::as_str), Some("demo"));
        assert_eq!(labels["etcd.etcd.io/backup"], "b");
    }
    let earlier = json!({"metadata": {"labels": {instance: "demo"}}});
    let earlier: Pod = serde_json::from_value(earlier).expect("a pod");
    assert!(source_cluster_of_backup_pod(&earlier).is_some(), "a pod of an earlier release");
}

#[test]
fn backup_pods_have_small_requests_unless_the_spec_sets_their_resources() {
    let of = |spec| json!(backup_pod_resources(&serde_json::from_value(spec).expect("a spec")));
    let members = json!({"requests": {"cpu": "50m"}, "limits": {"memory": "9Gi"}});
    let small = json!({"requests": {"cpu": "50m", "memory": "128Mi"}, "limits": {"memory": "9Gi"}});
    assert_eq!(of(json!({"resources": members})), small);
    let own = json!({"requests": {"cpu": "2"}});
    let backup = json!({"store": {"volume": {"claimName": "b"}}, "resources": own});
    assert_eq!(of(json!({"resources": members, "backup": backup})), own);
}

#[test]
fn containers_get_the_given_resources() {
    let requests = json!({"cpu": "1", "memory": "2Gi"});
    let limits = json!({"cpu": "2", "memory": "4Gi"});
    for (resources, expected) in [
        (json!({"requests": requests, "limits": limits}), &requests),
        (json!({"requests": requests}), &requests),
        (json!({"limits": limits}), &limits),
    ] {
        let desired = desired_from_spec(json!({"resources": resources}));
        let (backup, restore) =
            (render_backup_pod(&desired, Some(1 << 30)), render_restore_pod(&desired, None));
        for container in [&backup["spec"]["containers"][0], &restore["spec"]["initContainers"][0]] {
            let given = &container["resources"];
            assert_eq!(given["requests"], *expected, "{resources}");
            let most = resources.get("limits").cloned().unwrap_or(json!({}));
            assert_eq!(given["limits"], most);
        }
    }
}

#[test]
fn requests_stay_within_limits_and_fit_snapshot() {
    let limits = json!({"cpu": "50m", "memory": "100Mi", "ephemeral-storage": "1Gi"});
    let desired = desired_from_spec(json!({"resources": {"limits": limits}}));
    let gibibytes = |count: i64| Some(count << 30);
    let resources = |pod: &Value| pod["spec"]["containers"][0]["resources"].clone();
    let small = resources(&render_backup_pod(&desired, Some(1000)));
    assert_eq!(small["limits"], limits);
    let least = json!({"cpu": "50m", "memory": "100Mi", "ephemeral-storage": "1100"});
    assert_eq!(small["requests"], least);
    let large = resources(&render_backup_pod(&desired, gibibytes(4)));
    let limit = |it: &Value| it["limits"]["ephemeral-storage"].as_str()?.parse::<i64>().ok();
    assert!(limit(&large) > gibibytes(4), "{large}");
    // The pod's disk usage counts against the combined limits of its containers.
    let pod = render_restore_pod(&desired, gibibytes(4));
    assert!(limit(&resources(&pod)) > gibibytes(4), "{pod}");
    assert!(limit(&pod["spec"]["initContainers"][0]["resources"]) > gibibytes(4));
    let unknown = resources(&render_backup_pod(&desired, None));
    assert_eq!(unknown["limits"], json!({"cpu": "50m", "memory": "100Mi"}));
    // Some nodes do not track ephemeral storage, and some namespaces have their own limit.
    let free = resources(&render_backup_pod(&desired_from_spec(json!({})), gibibytes(4)));
    assert_eq!(free["requests"], json!({"cpu": "100m", "memory": "128Mi"}));
    assert_eq!(free["limits"], json!({}));
    let requests = json!({"requests": {"ephemeral-storage": "1Gi"}});
    let desired = desired_from_spec(json!({"resources": requests}));
    let asking = resources(&render_backup_pod(&desired, gibibytes(4)));
    assert!(limit(&asking) > gibibytes(4), "a request must come with a limit");
}

#[test]
fn escapes_arguments_and_mounts_store_ca() {
    let desired = desired_from_spec(json!({}));
    for (pod, place) in [
        (render_backup_pod(&desired, None), "containers"),
        (render_restore_pod(&desired, None), "initContainers"),
    ] {
        let container = &pod["spec"][place][0];
        assert_eq!(container["imagePullPolicy"], "IfNotPresent");
        let arguments = container["args"].to_string();
        assert!(arguments.contains("$$(POD_NAME)/$$$$"), "{arguments}");
        let secret = json!({"name": "store", "secret": {
            "secretName": "keys", "optional": true, "items": [{"key": "ca.crt", "path": "ca.crt"}],
        }});
        let volumes = pod["spec"]["volumes"].as_array().expect("volumes");
        assert!(volumes.contains(&secret), "{volumes:?}");
        let variables = container["env"].as_array().expect("variables");
        let file = json!({"name": "STORE_CA_FILE", "value": "/store/ca.crt"});
        assert!(variables.contains(&file), "{variables:?}");
    }
}

#[test]
fn a_restore_target_that_an_older_crd_pruned_is_not_an_edit() {
    let at = |generation| Desired { generation: Some(generation), ..desired_from_spec(json!({})) };
    let store = serde_json::from_value(s3_store()).expect("a store");
    let latest = RestoreSource { store, ..RestoreSource::default() };
    let source = RestoreSource { to: "7".parse().ok(), ..latest.clone() };
    let pod = restore_pod(&at(1), "operator", &BTreeMap::new(), &source, Default::default());
    let pod: Pod = serde_json::from_value(pod).expect("a pod");
    assert!(!was_bootstrap_source_edited(&pod, &at(1), &latest), "pruned");
    assert!(!was_bootstrap_source_edited(&pod, &at(2), &source), "another field was edited");
    assert!(was_bootstrap_source_edited(&pod, &at(2), &latest));
}
