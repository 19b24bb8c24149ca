//! Tests that a rollout transfers etcd leadership at most once, because each transfer can fail writes in flight.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering::SeqCst},
};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;
use simulator::{
    determinism::simulate,
    world::{InterceptDecision, OutgoingCall, OutgoingCallInterceptor},
};

use crate::one_cluster::Stage;

#[derive(Default)]
struct TransferCounter(AtomicU32);

impl OutgoingCallInterceptor for TransferCounter {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        self.0.fetch_add(u32::from(call.name == "MoveLeader"), SeqCst);
        InterceptDecision::Pass
    }
}

#[test]
fn each_rollout_transfers_leadership_once() {
    let run = simulate(1, async |simulation| {
        let transfers = Arc::new(TransferCounter::default());
        let stage = Stage::set_on(&simulation, Some(transfers.clone())).await;
        stage.create(3).await;
        stage.until_settled(3).await;
        // The second rollout starts with a different leader.
        for memory in ["512Mi", "1Gi"] {
            let old: Vec<_> = stage.all::<Pod>().await.iter().map(ResourceExt::uid).collect();
            stage.edit(json!({"resources": {"limits": {"memory": memory}}})).await;
            let replaced =
                async || stage.all::<Pod>().await.iter().all(|it| !old.contains(&it.uid()));
            stage.until("all pods are replaced", replaced).await;
            stage.until_settled(3).await;
            assert_eq!(transfers.0.swap(0, SeqCst), 1, "{memory}");
        }
    });
    run.expect("a simulation");
}
