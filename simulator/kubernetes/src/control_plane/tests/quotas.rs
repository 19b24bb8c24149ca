//! Tests of StatefulSets and PVCs under ResourceQuotas and LimitRanges.

use serde_json::json;

use super::world::World;
use crate::{
    api::resource::{LIMIT_RANGES, PERSISTENT_VOLUME_CLAIMS, PODS, RESOURCE_QUOTAS},
    controllers::object::Meta,
};

fn require_large_claims(world: &mut World) {
    let limits = json!([{"type": "PersistentVolumeClaim", "min": {"storage": "1Ti"}}]);
    world.create(&LIMIT_RANGES, json!({"metadata": {"name": "large"}, "spec": {"limits": limits}}));
}

#[test]
fn stateful_set_reports_exceeded_quota_and_resumes_when_it_is_raised() {
    let mut world = World::new();
    let quota = json!({"metadata": {"name": "small"}, "spec": {"hard": {"pods": "1"}}});
    world.create(&RESOURCE_QUOTAS, quota);
    world.run_seconds(1);
    world.create_set(2, |_| {});
    let why = "create Pod demo-1 in StatefulSet demo failed error: pods \"demo-1\" is forbidden: exceeded quota: small, requested: pods=1, used: pods=1, limited: pods=1";
    world.until("a FailedCreate event", |world| world.has_event("demo", "FailedCreate", why));
    assert_eq!(world.names(&PODS), ["demo-0"]);
    world.edit(&RESOURCE_QUOTAS, "small", |quota| quota["spec"]["hard"]["pods"] = "2".into());
    world.until("two ready pods", |world| world.ready_replicas("demo") == 2);
    assert_eq!(world.get(&RESOURCE_QUOTAS, "small").text("/status/used/pods"), "2");
}

#[test]
fn stateful_set_reports_a_pvc_rejected_by_a_limit_range() {
    let mut world = World::new();
    require_large_claims(&mut world);
    world.create_set(1, |_| {});
    let why = "create Claim data-demo-0 for Pod demo-0 in StatefulSet demo failed error: persistentvolumeclaims \"data-demo-0\" is forbidden: minimum storage usage per PersistentVolumeClaim is 1Ti, but request is 1Gi";
    world.until("a FailedCreate event", |world| world.has_event("demo", "FailedCreate", why));
    assert!(world.names(&PERSISTENT_VOLUME_CLAIMS).is_empty());
}

#[test]
fn pvc_below_a_new_limit_range_can_still_be_deleted() {
    let mut world = World::new();
    let claim = json!({
        "metadata": {"name": "small", "finalizers": ["example.com/hold"]},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    });
    world.create(&PERSISTENT_VOLUME_CLAIMS, claim);
    require_large_claims(&mut world);
    world.delete(&PERSISTENT_VOLUME_CLAIMS, "small");
    world.edit(&PERSISTENT_VOLUME_CLAIMS, "small", |it| it["metadata"]["finalizers"] = json!([]));
    assert!(world.names(&PERSISTENT_VOLUME_CLAIMS).is_empty());
}
