//! The operator's roles allow what it does, and nothing that it has no use for.

use std::{collections::BTreeSet, fs, time::Duration};

use crate::stage::{Stage, options};
use serde_json::{Value, json};
use simulator::{determinism::simulate, world::RbacRequestAttributes};
use tokio::time::sleep;

/// Granted, and not seen in the walk below.
const WITHOUT_A_CALL: [(&str, &str); 19] = [
    ("create etcdclusters.etcd.etcd.io", "a drill restores a backup into a cluster of its own"),
    ("delete etcdclusters.etcd.etcd.io", "the same"),
    ("delete etcdbackups.etcd.etcd.io", "one that is in its store no more"),
    ("get etcdbackups.etcd.etcd.io", "a cluster that begins with one looks it up"),
    ("patch etcdbackups.etcd.etcd.io", "one that is complete says when it was asked for"),
    ("update etcdbackups/finalizers.etcd.etcd.io", "as for clusters, below"),
    (
        "get etcdusers.etcd.etcd.io",
        "before a user is deleted in etcd, the API server is asked whether it is gone",
    ),
    ("patch etcdusers/status.etcd.etcd.io", "each EtcdUser says how it stands with it"),
    ("delete pods.", "a pod that outlives its member or its template is restarted"),
    ("patch pods.", "a kubelet that looked before a volume was bound is made to look again"),
    ("patch secrets.", "certificates are renewed before they end"),
    (
        "create customresourcedefinitions.apiextensions.k8s.io",
        "an operator that starts where there is none installs it",
    ),
    ("get customresourcedefinitions.apiextensions.k8s.io", "the same"),
    (
        "patch customresourcedefinitions.apiextensions.k8s.io",
        "the same, and where there is an older one",
    ),
    (
        "get persistentvolumes.",
        "a volume that no node can mount is looked up before it is given up",
    ),
    ("patch persistentvolumes.", "a recovery keeps the volumes of the others"),
    ("list nodes.", "a volume may be bound to one that is no more"),
    (
        "update etcdclusters/finalizers.etcd.etcd.io",
        "where OwnerReferencesPermissionEnforcement is on, an owner reference that blocks the \
         owner's deletion needs it; nothing is called",
    ),
    ("patch events.events.k8s.io", "an event that comes again within minutes is counted up"),
];

/// `verb resource.group` of every rule in the roles of the manifest.
fn granted() -> BTreeSet<String> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../kind-config/operator/operator.yaml");
    let text = fs::read_to_string(path).unwrap();
    let documents: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
    let roles = documents.iter().filter(|it| it["kind"] == "ClusterRole" || it["kind"] == "Role");
    let rules = roles.flat_map(|role| role["rules"].as_array().unwrap());
    let mut granted = BTreeSet::new();
    for rule in rules {
        for group in words(&rule["apiGroups"]) {
            for resource in words(&rule["resources"]) {
                for verb in words(&rule["verbs"]) {
                    granted.insert(format!("{verb} {resource}.{group}"));
                }
            }
        }
    }
    granted
}

fn words(list: &Value) -> Vec<&str> {
    let list = list.as_array().unwrap();
    list.iter().map(|it| it.as_str().unwrap()).collect()
}

fn name(access: &RbacRequestAttributes) -> String {
    format!("{} {}.{}", access.verb, access.resource, access.group)
}

/// A life with everything in it that makes the operator write.
async fn used(stage: &Stage) -> BTreeSet<RbacRequestAttributes> {
    let operator = stage.operator("only");
    stage.create("demo", 3).await;
    stage.until_ready(3).await;
    stage
        .edit(json!({
            "storage": {"size": "2Gi"},
            "resources": {"limits": {"memory": "256Mi"}},
            "tls": {},
            "backup": {"store": {"volume": {"claimName": "backups"}}, "schedule": "* * * * *"},
        }))
        .await;
    sleep(Duration::from_secs(60)).await;
    let installed = stage.sim.world.install_cert_manager();
    installed.expect("its kinds are accepted");
    let issuer = json!({"issuerRef": {"name": "company"}});
    let (named, open) = (json!({"dnsNames": ["etcd.example.org"]}), json!(false));
    for (tls, policy) in [(issuer, json!({})), (named, open)] {
        stage.edit(json!({"tls": tls, "networkPolicy": policy})).await;
        sleep(Duration::from_secs(15)).await;
    }
    for size in [3, 5, 3] {
        stage.scale(size).await;
        stage.until_ready(u64::from(size)).await;
    }
    stage.edit(json!({"storage": {"size": "512Mi"}})).await;
    sleep(Duration::from_secs(120)).await;
    stage.damage().await;
    sleep(Duration::from_secs(5)).await;
    stage.until_ready(3).await;
    operator.restart(options("only"));
    stage.scale(0).await;
    stage.until_phase("Stopped").await;
    stage.scale(3).await;
    stage.until_ready(3).await;
    stage.delete("demo").await;
    sleep(Duration::from_secs(30)).await;
    operator.stop();
    sleep(Duration::from_secs(5)).await;
    operator.call_counter().counts().accesses
}

#[test]
fn the_roles_allow_what_the_operator_does_and_no_more() {
    simulate(20, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let used: BTreeSet<String> = used(&stage).await.iter().map(name).collect();
        let granted = granted();
        let missing: Vec<_> = used.difference(&granted).collect();
        assert!(missing.is_empty(), "the roles lack {missing:?}");
        let explained: BTreeSet<String> =
            WITHOUT_A_CALL.iter().map(|(access, _)| (*access).to_owned()).collect();
        let spare: Vec<_> =
            granted.difference(&used).filter(|access| !explained.contains(*access)).collect();
        assert!(spare.is_empty(), "the roles grant without need {spare:?}");
    })
    .unwrap();
}
