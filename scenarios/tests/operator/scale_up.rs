//! Tests that a scale-up waits no longer than etcd requires, but stops if the leader cannot reach a voter.

use std::time::Duration;

use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::api::{DeleteParams, PostParams};
use serde_json::json;
use simulator::determinism::simulate;
use tokio::time::sleep;

use crate::one_cluster::Stage;

/// How long a member must have been connected to every voter before it accepts another member.
const REQUIRED_CONNECTION_AGE: Duration = Duration::from_secs(5);

/// etcd's 5 s, a second by which the start time is rounded down, and a second to schedule the pod.
const MAX_DELAY_OF_NEXT_MEMBER: Duration = Duration::from_secs(7);

#[test]
fn the_next_member_is_added_soon_after_etcd_accepts_it_and_before_its_pod_starts() {
    (1..=4).for_each(assert_third_member_is_added_in_time);
}

fn assert_third_member_is_added_in_time(seed: u64) {
    simulate(seed, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(1).await;
        stage.until_settled(1).await;
        stage.scale(3).await;
        stage.until_settled(3).await;

        let trace = stage.sim.world.trace().lines_since(0);
        let leader_logged_at = |start: &str, detail: &str| {
            let mut lines = trace.iter().filter(|line| line.who == "etcd/demo-0");
            let line = lines.find(|it| it.what.starts_with(start) && it.what.contains(detail));
            line.expect("a trace line of the leader").at
        };
        let connected = leader_logged_at("connected to peer", "");
        let added = leader_logged_at("applied: add learner", "demo-2");
        assert!(added < connected + MAX_DELAY_OF_NEXT_MEMBER, "seed {seed}");
        let mut of_third = trace.iter().filter(|line| line.who == "etcd/demo-2");
        let started = of_third.find(|it| it.what.starts_with("starts")).expect("a start");
        assert!(added < started.at, "seed {seed}");
    })
    .expect("the simulation finishes");
}

#[test]
fn no_member_is_added_while_a_voter_cannot_accept_peer_connections() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(1).await;
        stage.until_settled(1).await;
        let policy = serde_json::from_value(json!({
            "metadata": {"name": "no-peers"},
            "spec": {
                "podSelector": {"matchLabels": {"statefulset.kubernetes.io/pod-name": "demo-1"}},
                "policyTypes": ["Ingress"],
                "ingress": [{"ports": [{"port": 2379}, {"port": 2381}]}],
            },
        }));
        let policies = stage.objects::<NetworkPolicy>();
        policies.create(&PostParams::default(), &policy.expect("a policy")).await.expect("created");

        stage.scale(3).await;
        stage.until_members(2).await;
        sleep(6 * REQUIRED_CONNECTION_AGE).await;
        assert_eq!(stage.ids().await.len(), 2);

        policies.delete("no-peers", &DeleteParams::default()).await.expect("deleted");
        stage.until_settled(3).await;
    })
    .expect("the simulation finishes");
}
