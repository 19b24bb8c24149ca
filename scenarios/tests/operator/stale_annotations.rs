//! Tests an operator whose cached EtcdCluster lacks an annotation that the user has just set.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api,
    api::{DeleteParams, Patch, PatchParams},
};
use serde_json::json;
use simulator::{
    determinism::simulate,
    world::{InjectedError, InterceptDecision, OutgoingCall, OutgoingCallInterceptor},
};
use tokio::time::sleep;

use crate::stage::{Stage, options};

/// The API server ends every watch within this time.
const WATCH_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Default)]
struct ClusterWatchBlocker {
    is_active: AtomicBool,
}

impl OutgoingCallInterceptor for ClusterWatchBlocker {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        if !(self.is_active.load(SeqCst) && call.watches && call.path.contains("/etcdclusters")) {
            return InterceptDecision::Pass;
        }
        let message = "the test blocks this watch".to_owned();
        InterceptDecision::Refuse(InjectedError {
            code: 503,
            reason: "ServiceUnavailable",
            message,
        })
    }
}

#[test]
fn the_status_stays_current_and_keeps_the_rejection_of_an_unseen_restore_request() {
    simulate(1, async |simulation| {
        let (stage, blocker) =
            (Stage::set(&simulation).await, Arc::new(ClusterWatchBlocker::default()));
        let operator =
            stage.sim.world.start_intercepted_operator(options("a"), Some(blocker.clone()));
        let _operator = operator.expect("the operator starts");
        stage.create("demo", 3).await;
        stage.until_ready(3).await;
        blocker.is_active.store(true, SeqCst);
        sleep(WATCH_TIMEOUT).await;

        // The test records the rejection, as a previous leader would have.
        let (clusters, params) = (stage.clusters(), PatchParams::default());
        let request = json!({"metadata": {"annotations": {"etcd.etcd.io/restore": "1/@99"}}});
        clusters.patch("demo", &params, &Patch::Merge(request)).await.expect("annotated");
        let rejection = json!({"status": {"restore": {"request": "1/@99", "phase": "Rejected"}}});
        clusters.patch_status("demo", &params, &Patch::Merge(&rejection)).await.expect("rejected");

        let pods: Api<Pod> = Api::default_namespaced(stage.user.clone());
        pods.delete("demo-1", &DeleteParams::default()).await.expect("deleted");
        stage.until("demo", |status| status["readyReplicas"] == 2).await;
        stage.until_ready(3).await;
        assert_eq!(stage.status("demo").await["restore"], rejection["status"]["restore"]);
    })
    .expect("the simulation finishes");
}
