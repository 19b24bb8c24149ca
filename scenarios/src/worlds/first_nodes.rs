//! Puts each member's first pod on the node that the scenario's header names.
//!
//! The scheduler reacts a few milliseconds after a change, so this task always binds a pod first.

use std::collections::BTreeMap;

use chaos::world::NAMESPACE;
use jiff::Timestamp;
use serde_json::Value;
use simulator::{
    kubernetes::{
        api::{
            ApiServer,
            resource::{PERSISTENT_VOLUME_CLAIMS, PODS},
        },
        object::Meta,
    },
    world::World,
};

use crate::scenario::Scenario;

const SELECTED_NODE_ANNOTATION: &str = "volume.kubernetes.io/selected-node";
const ACTOR: &str = "scenario";

/// Returns the task that places the members, if the header names any of their nodes.
pub(super) fn place_members(
    world: &World,
    scenario: &Scenario,
) -> Option<impl Future<Output = ()> + use<>> {
    let places = scenario.surroundings.first_nodes.iter();
    let mut unplaced: BTreeMap<String, String> = places
        .map(|(ordinal, node)| (format!("{}-{ordinal}", scenario.cluster.name), node.clone()))
        .collect();
    let world = world.clone();
    (!unplaced.is_empty()).then_some(async move {
        let mut changes = world.with_api_server_state(|api| api.subscribe_to_resource_version());
        while !unplaced.is_empty() && changes.changed().await.is_ok() {
            let now = world.clock().now();
            world.with_api_server_state(|api| {
                unplaced.retain(|member, node| !try_place(api, now, member, node));
            });
        }
    })
}

/// Provisions the volume of `member` for `node`, and then binds the pods that mount it, such as the seed pod. Returns
/// whether the member's own pod is bound. A write that fails is repeated after the next change.
fn try_place(api: &mut ApiServer, now: Timestamp, member: &str, node: &str) -> bool {
    let claims = api.list(&PERSISTENT_VOLUME_CLAIMS, Some(NAMESPACE));
    let Some(claim) = claims.iter().find(|it| it.name().ends_with(&format!("-{member}"))) else {
        return false;
    };
    if claim.text("/status/phase") != "Bound" {
        if claim.annotation(SELECTED_NODE_ANNOTATION).is_none() {
            let mut selected = (**claim).clone();
            selected["metadata"]["annotations"][SELECTED_NODE_ANNOTATION] = node.into();
            drop(api.update(now, ACTOR, &PERSISTENT_VOLUME_CLAIMS, "", selected));
        }
        return false;
    }
    let is_claim = |volume: &Value| volume["persistentVolumeClaim"]["claimName"] == claim.name();
    for pod in api.list(&PODS, Some(NAMESPACE)) {
        if pod["spec"]["nodeName"].is_null() && pod.items("/spec/volumes").iter().any(is_claim) {
            drop(api.bind(now, ACTOR, (NAMESPACE, pod.name()), node));
        }
    }
    api.get(&PODS, NAMESPACE, member).is_some_and(|it| it["spec"]["nodeName"].is_string())
}
