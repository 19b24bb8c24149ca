//! Which edits the API server takes by the rules of a real definition: that of an EtcdCluster in the last release that
//! left refusals to the API server.

use operator::{EtcdCluster, validate::validate};
use serde_json::{Value, json};

use crate::harness::Direct;

const CLUSTERS: &str = "/apis/etcd.etcd.io/v1alpha1/namespaces/default/etcdclusters";
const DEMO: &str = "/apis/etcd.etcd.io/v1alpha1/namespaces/default/etcdclusters/demo";

fn cluster(spec: Value) -> Value {
    json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
        "metadata": {"name": "demo"}, "spec": spec,
    })
}

fn definition() -> Value {
    let text = include_str!("../kubernetes/etcdcluster-crd.yaml");
    serde_saphyr::from_str(text).expect("a definition")
}

/// A cluster of which members have run this version, with volumes of this size.
fn having_run(version: &str, volume_size: &str) -> Direct {
    let mut api = Direct::new();
    api.install(&definition());
    let spec = json!({"version": version, "storage": {"size": volume_size}});
    api.must("POST", CLUSTERS, &cluster(spec));
    record(&mut api, version, volume_size);
    api
}

fn record(api: &mut Direct, version: &str, volume_size: &str) {
    let mut stored = api.get(DEMO);
    stored["status"] = json!({"version": version, "volumeSize": volume_size});
    api.must("PUT", &format!("{DEMO}/status"), &stored);
}

/// Sets a field of the spec as a user would. The refusal, if there is one.
fn set(api: &mut Direct, path: &[&str], value: &Value) -> Result<(), String> {
    let mut stored = api.get(DEMO);
    let field = path.iter().fold(&mut stored["spec"], |at, name| &mut at[*name]);
    *field = value.clone();
    let reply = api.ask("PUT", DEMO, &stored);
    match reply.json_body()["message"].as_str() {
        Some(message) if reply.code >= 400 => Err(message.to_owned()),
        _ => Ok(()),
    }
}

#[track_caller]
fn refused(result: Result<(), String>, why: &str) {
    let message = result.expect_err("the edit should have been refused");
    assert!(message.contains(why), "{message}");
}

/// What the operator says to the spec as it is stored.
fn told(api: &mut Direct) -> Option<String> {
    let stored: EtcdCluster = serde_json::from_value(api.get(DEMO)).expect("an EtcdCluster");
    let desired = validate(&stored, "cluster.local").expect("a valid one");
    desired.version_refused.map(|refused| refused.to_string())
}

/// Tools that apply by force delete an object that the API server refuses to change, so it takes every
/// manifest that it once took, and the operator says what cannot be.
#[test]
fn an_older_manifest_is_taken_and_refused_by_the_operator() {
    let mut api = having_run("3.7.4", "2Gi");
    for (version, size, why) in [
        ("3.7.5", "2Gi", None),
        ("3.5.30", "1Gi", Some("downgraded one minor version at a time")),
        ("3.6.12", "1Gi", None),
    ] {
        assert_eq!(set(&mut api, &["version"], &json!(version)), Ok(()));
        assert_eq!(set(&mut api, &["storage", "size"], &json!(size)), Ok(()));
        let told = told(&mut api);
        let as_expected = match why {
            Some(why) => told.as_ref().is_some_and(|told| told.contains(why)),
            None => told.is_none(),
        };
        assert!(as_expected, "{version}: {told:?}");
    }
    let class = json!("fast");
    assert_eq!(set(&mut api, &["storage", "storageClassName"], &class), Ok(()));
}

#[test]
fn etcd_3_6_follows_only_a_3_5_that_is_ready_for_it() {
    for (version, ready) in [("3.5.19", false), ("3.5.25", false), ("3.5.26", true)] {
        let mut api = having_run(version, "1Gi");
        assert_eq!(set(&mut api, &["version"], &json!("3.6.16")), Ok(()));
        assert_eq!(told(&mut api).is_none(), ready, "{version}");
    }
}

#[test]
fn what_a_status_says_is_never_refused_for_the_spec() {
    let mut api = having_run("3.5.21", "1Gi");
    record(&mut api, "3.6.16", "2Gi");
    record(&mut api, "3.5.21", "1Gi");
}

#[test]
fn members_are_configured_within_bounds() {
    let mut api = having_run("3.5.21", "1Gi");
    let edits = [
        (["options", "quotaBackendBytes"], json!(4_294_967_296_i64), None),
        (["options", "quotaBackendBytes"], json!(1), Some("greater than or equal to 1048576")),
        (["options", "heartbeatIntervalMs"], json!(200), None),
        (["options", "heartbeatIntervalMs"], json!(300), Some("at least 5 times")),
        (["options", "electionTimeoutMs"], json!(1500), None),
        (["options", "heartbeatIntervalMs"], json!(300), None),
        (["options", "autoCompactionRetention"], json!("30m"), None),
        (
            ["options", "autoCompactionMode"],
            json!("revision"),
            Some("must be a number of revisions"),
        ),
        (["options", "autoCompactionRetention"], json!("one hour"), Some("should match")),
        (["options", "logLevel"], json!("loud"), Some("Unsupported value")),
    ];
    for (path, value, why) in edits {
        let result = set(&mut api, &path, &value);
        match why {
            None => assert_eq!(result, Ok(()), "{path:?} {value}"),
            Some(why) => refused(result, why),
        }
    }
}

#[test]
fn pods_are_shaped_but_their_identity_is_not() {
    let mut api = having_run("3.5.21", "1Gi");
    let taken = [
        (
            ["podTemplate", "metadata"],
            json!({"labels": {"team": "a", "app.kubernetes.io/component": "store"}}),
        ),
        (["podTemplate", "nodeSelector"], json!({"disk": "ssd"})),
        (["podTemplate", "tolerations"], json!([{"key": "dedicated", "operator": "Exists"}])),
        (["podTemplate", "affinity"], json!({"nodeAffinity": {}})),
        (["podTemplate", "imagePullSecrets"], json!([{"name": "registry"}])),
    ];
    for (path, value) in taken {
        assert_eq!(set(&mut api, &path, &value), Ok(()), "{path:?}");
    }
    let label = json!({"labels": {"app.kubernetes.io/instance": "other"}});
    refused(set(&mut api, &["podTemplate", "metadata"], &label), "choose other keys");
    let annotation = json!({"annotations": {"etcd.etcd.io/template-hash": "x"}});
    refused(set(&mut api, &["podTemplate", "metadata"], &annotation), "set by the operator");
    let affinity = json!({"nodeAffinity": "yes"});
    refused(set(&mut api, &["podTemplate", "affinity"], &affinity), "must be of type object");
}

#[test]
fn a_new_cluster_says_what_it_was_given_by_default() {
    let mut api = Direct::new();
    api.install(&definition());
    let stored = api.must("POST", CLUSTERS, &cluster(json!({})));
    let spec = &stored["spec"];
    assert_eq!(spec["resources"]["requests"], json!({"cpu": "100m", "memory": "128Mi"}));
    assert_eq!(spec["storage"]["size"], json!("1Gi"));
    assert_eq!(spec["size"], json!(3));
}
