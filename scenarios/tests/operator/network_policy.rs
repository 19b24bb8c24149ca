//! Tests which connections to members `spec.networkPolicy` allows.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};
use simulator::determinism::simulate;
use tokio::time::sleep;

use crate::one_cluster::Stage;

/// Returns the ports of the first member that an unrelated host can connect to.
async fn open_ports(stage: &Stage) -> Vec<u16> {
    let world = &stage.sim.world;
    let pods: Api<Pod> = Api::default_namespaced(stage.user.clone());
    let pods = pods.list(&ListParams::default()).await.expect("the pods");
    let ip = pods.items[0].status.as_ref().and_then(|it| it.pod_ip.clone());
    let host = world.net().add_host("stranger").expect("an address");
    let connector = world.connector(host).with_timeout(Duration::from_secs(1));
    let mut open = Vec::new();
    for port in [2379, 2380, 2381] {
        let connected = connector.connect(ip.as_ref().expect("an IP"), port).await;
        open.extend(connected.is_ok().then_some(port));
    }
    world.net().remove_host(host);
    open
}

async fn set_network_policy(stage: &Stage, policy: Value) {
    let clusters: Api<operator::EtcdCluster> = Api::default_namespaced(stage.user.clone());
    let patch = Patch::Merge(json!({"spec": {"networkPolicy": policy}}));
    let patched = clusters.patch("demo", &PatchParams::default(), &patch).await;
    patched.expect("a valid spec");
    sleep(Duration::from_secs(5)).await;
}

#[test]
fn network_policy_restricts_the_peer_port_to_members() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(3).await;
        stage.until_members(3).await;
        assert_eq!(open_ports(&stage).await, [2379, 2380, 2381]);
        set_network_policy(&stage, json!({})).await;
        assert_eq!(open_ports(&stage).await, [2379, 2381]);
        let strangers = json!([{"podSelector": {"matchLabels": {"app": "shop"}}}]);
        set_network_policy(&stage, json!({"clientsFrom": strangers, "metricsFrom": []})).await;
        assert_eq!(open_ports(&stage).await, [0; 0]);
        stage.scale(4).await;
        stage.until_members(4).await;
        set_network_policy(&stage, json!(null)).await;
        assert_eq!(open_ports(&stage).await, [0; 0], "an omitted field opens nothing");
        set_network_policy(&stage, json!(false)).await;
        assert_eq!(open_ports(&stage).await, [2379, 2380, 2381]);
    })
    .unwrap();
}
