//! Checks that the operator adopts a cluster created by the first release without disrupting it.
//!
//! The fixtures in `format-1` were read from an API server after release 0.1.0 created a cluster with one member and
//! scaled it to three.

use std::{collections::BTreeMap, fs, path::PathBuf};

use jiff::Timestamp;
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service},
    policy::v1::PodDisruptionBudget,
};
use kube::{
    Resource, ResourceExt,
    runtime::{
        reflector::{self, Store},
        watcher::Event,
    },
};
use operator::{
    EtcdCluster,
    etcd::{Member, MemberStatusResponse},
    observe::{ClusterObjects, CompressedObject, Membership, ObjectCaches},
    plan::plan,
    resources::{self, drift, services, stateful_set},
    validate::{Desired, validate},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

fn load_fixture(file: &str) -> Value {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/format-1");
    let text = fs::read_to_string(folder.join(file)).expect("a recorded object");
    serde_json::from_str(&text).expect("JSON")
}

fn store_from_fixtures<K>(files: &[&str]) -> Store<CompressedObject<K>>
where
    K: Resource<DynamicType = ()> + Serialize + DeserializeOwned + Clone + 'static,
{
    let (store, mut writer) = reflector::store();
    writer.apply_watcher_event(&Event::Init);
    for file in files {
        let object = load_fixture(file);
        let items = object["items"].as_array().cloned();
        for item in items.unwrap_or_else(|| vec![object]) {
            let object: K = serde_json::from_value(item).expect("an object of this kind");
            writer.apply_watcher_event(&Event::InitApply(CompressedObject::new(&object)));
        }
    }
    writer.apply_watcher_event(&Event::InitDone);
    store
}

fn observe_recorded_cluster() -> (Desired, ClusterObjects) {
    let cluster: EtcdCluster =
        serde_json::from_value(load_fixture("etcdcluster.json")).expect("an EtcdCluster");
    let desired = validate(&cluster, "cluster.local").expect("a valid one");
    let stores = ObjectCaches {
        pods: store_from_fixtures::<Pod>(&["pods.json"]),
        claims: store_from_fixtures::<PersistentVolumeClaim>(&["claims.json"]),
        stateful_sets: store_from_fixtures::<StatefulSet>(&["statefulset.json"]),
        config_maps: store_from_fixtures::<ConfigMap>(&["configmap.json"]),
        services: store_from_fixtures::<Service>(&["service.json", "service-client.json"]),
        budgets: store_from_fixtures::<PodDisruptionBudget>(&["pdb.json"]),
        policies: reflector::store().0,
        users: reflector::store().0,
        latest_backups: Default::default(),
        changed: Default::default(),
    };
    let mut objects = stores.cluster_objects(&desired.identity, &cluster);
    add_member_reports(&desired, &mut objects);
    (desired, objects)
}

/// Fills in member reports and a membership that match the recorded status.
fn add_member_reports(desired: &Desired, objects: &mut ClusterObjects) {
    let observed = &mut objects.observed;
    let hex = |id: &str| u64::from_str_radix(id, 16).expect("an ID");
    let cluster_id = observed.status.cluster_id.as_deref().map_or(0, hex);
    let leader = observed.status.leader_id.as_deref().map(hex);
    let mut members = Vec::new();
    for (ordinal, member) in (0..).zip(&observed.status.members) {
        members.push(Member {
            id: hex(&member.id),
            name: member.name.clone(),
            peer_urls: vec![desired.identity.peer_url(ordinal)],
            client_urls: vec![desired.identity.client_url(ordinal)],
            learner: false,
        });
        let report = MemberStatusResponse {
            member_id: hex(&member.id),
            cluster_id,
            leader,
            term: 2,
            raft_index: 20,
            applied_index: 20,
            learner: false,
            version: "3.5.21".into(),
            db_size: 20480,
            errors: Vec::new(),
        };
        observed.reports.insert(ordinal, Ok(report));
    }
    observed.membership = Membership::Known { cluster_id, members };
}

#[test]
fn no_member_is_restarted_added_or_removed() {
    let (desired, objects) = observe_recorded_cluster();
    let now: Timestamp = "2027-01-01T00:00:00Z".parse().expect("a time");
    let plan = plan(&desired, &objects.observed, now);
    assert_eq!((plan.action, plan.waiting), (None, None));
    assert_eq!(plan.replicas, Some(3));
    assert_eq!(plan.config, objects.observed.config);
    for pod in objects.observed.pods.values() {
        assert_eq!(pod.template.as_ref(), Some(&desired.template_hash));
    }
}

#[test]
fn adopted_objects_get_only_non_disruptive_changes() {
    let (desired, ClusterObjects { live, .. }) = observe_recorded_cluster();
    let mut peer = services::peer_service(&desired);
    // The named port that etcd's tools use for SRV discovery. Adding it closes no connection.
    let ports = peer["spec"]["ports"].as_array_mut().expect("ports");
    assert!(ports.pop().is_some_and(|port| port["name"] == "etcd-client"));
    for service in [peer, services::client_service(&desired)] {
        let name = service["metadata"]["name"].as_str().expect("a name");
        assert!(drift::contains_desired_fields(&json!(live.services[name]), &service), "{name}");
    }
    assert!(drift::contains_desired_fields(
        &json!(live.budget),
        &resources::pod_disruption_budget(&desired, 3)
    ));
    let set = live.stateful_set.expect("a StatefulSet");
    let size = &desired.storage_size;
    let mut wanted = stateful_set::stateful_set(&desired, 3, size);
    // These annotations, the labels and the node selector affect only pods that are created later.
    let template = &mut wanted["spec"]["template"]["metadata"]["annotations"];
    let notes = template.as_object_mut().expect("annotations");
    assert!(notes.remove("etcd.etcd.io/rendering").is_some());
    assert!(notes.remove("etcd.etcd.io/quota-bytes").is_some());
    let labels = wanted["spec"]["template"]["metadata"]["labels"].as_object_mut();
    assert!(labels.expect("labels").remove(resources::pod::IN_CLIENT_SERVICE_LABEL).is_some());
    let labels = wanted["spec"]["template"]["metadata"]["labels"].as_object_mut();
    assert!(labels.expect("labels").remove("etcd.etcd.io/member-of").is_some());
    let selector = wanted["spec"]["template"]["spec"].as_object_mut();
    assert!(selector.expect("a pod").remove("nodeSelector").is_some());
    let templates = &set.spec.as_ref().expect("a spec").volume_claim_templates;
    wanted["spec"]["volumeClaimTemplates"] = json!(templates);
    assert!(drift::contains_desired_fields(&json!(set.spec), &wanted["spec"]));
    assert_eq!(stateful_set::pod_template_renderer_version(&set), 1);
    let names: BTreeMap<u32, String> =
        live.claims.iter().map(|(o, it)| (*o, it.name_any())).collect();
    let expected = (0..3).map(|ordinal| (ordinal, desired.identity.pvc_name(ordinal)));
    assert_eq!(names, expected.collect());
}
