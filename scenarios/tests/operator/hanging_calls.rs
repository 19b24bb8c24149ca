//! Tests that the status reflects lost members while the operator's calls hang.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, ListParams},
    runtime::wait::await_condition,
};
use scenarios::checks::QUORUM_LOSS_REPORT_TIMEOUT;
use serde_json::{Value, json};
use simulator::{
    determinism::simulate,
    world::{CallDestination, InterceptDecision, OutgoingCall, OutgoingCallInterceptor},
};
use tokio::time::{Instant, sleep};

use super::stage::{Stage, options};

const HANG_DELAY: Duration = Duration::from_secs(7200);

/// Once enabled, hangs all etcd calls, and optionally all Kubernetes calls except watches, status writes and Lease
/// calls.
struct HangingInterceptor {
    from_now_on: AtomicBool,
    kubernetes_too: bool,
}

impl OutgoingCallInterceptor for HangingInterceptor {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        let is_told =
            call.watches || call.path.contains("/status?") || call.path.contains("/leases/");
        let is_lost = match call.to {
            CallDestination::Kubernetes => self.kubernetes_too && !is_told,
            CallDestination::Etcd => true,
        };
        if is_lost && self.from_now_on.load(SeqCst) {
            return InterceptDecision::Late(HANG_DELAY);
        }
        InterceptDecision::Pass
    }
}

impl Stage {
    /// Deletes the pods and PVCs of two of the three members, like `kubectl delete pvc,pod`.
    async fn delete_two_members(&self) {
        let params = DeleteParams::default();
        let claims: Api<PersistentVolumeClaim> = Api::default_namespaced(self.user.clone());
        let pods: Api<Pod> = Api::default_namespaced(self.user.clone());
        for claim in claims.list(&ListParams::default()).await.expect("an answer") {
            if !claim.name_any().ends_with("-0") {
                claims.delete(&claim.name_any(), &params).await.expect("an answer");
            }
        }
        for name in ["demo-1", "demo-2"] {
            pods.delete(name, &params).await.expect("an answer");
        }
    }
}

fn is_available(status: &Value) -> bool {
    let conditions = status["conditions"].as_array().expect("a list");
    let available = conditions.iter().find(|it| it["type"] == "Available");
    available.is_some_and(|it| it["status"] == "True")
}

fn assert_status_tracks_pods(kubernetes_too: bool) {
    for seed in 1..5 {
        simulate(seed, async |simulation| {
            let stage = Stage::set(&simulation).await;
            let way = Arc::new(HangingInterceptor {
                from_now_on: AtomicBool::new(false),
                kubernetes_too,
            });
            let world = &stage.sim.world;
            let started = world.start_intercepted_operator(options("only"), Some(way.clone()));
            let _operator = started.expect("it starts");
            stage.create("demo", 3).await;
            stage.until_ready(3).await;
            sleep(Duration::from_millis(1300 * seed)).await;
            way.from_now_on.store(true, SeqCst);
            let gone = Instant::now();
            stage.delete_two_members().await;
            let at_most_one = |status: &Value| status["readyReplicas"].as_u64() <= Some(1);
            stage.until("demo", at_most_one).await;
            let counted = gone.elapsed();
            stage.until("demo", |status| !is_available(status)).await;
            let called = gone.elapsed();
            assert!(counted <= Duration::from_secs(1), "{counted:?}");
            assert!(called <= Duration::from_secs(3), "{called:?}");
            let status = stage.status("demo").await;
            assert_eq!(status["phase"], "Failed", "{status:#}");
        })
        .expect("an answer");
    }
}

#[test]
fn the_status_follows_the_pods_while_no_member_answers() {
    assert_status_tracks_pods(false);
}

#[test]
fn the_status_follows_the_pods_while_every_call_hangs() {
    assert_status_tracks_pods(true);
}

impl Stage {
    /// Creates a cluster of three, and waits until the kubelet reports that each member passes its readiness probe.
    async fn create_ready_cluster(&self) {
        self.create("demo", 3).await;
        self.until_ready(3).await;
        let is_ready =
            |pod: Option<&Pod>| json!(pod)["status"]["containerStatuses"][0]["ready"] == true;
        for name in ["demo-0", "demo-1", "demo-2"] {
            let pods = Api::<Pod>::default_namespaced(self.user.clone());
            await_condition(pods, name, is_ready).await.expect("a watch");
        }
    }

    /// Freezes two of the three members. Their pods keep running, so only a request shows that quorum is lost.
    fn freeze_two_members(&self) {
        for name in ["demo-1", "demo-2"] {
            let host = self.sim.pods.pod_host_id("default", name).expect("the pod is running");
            self.sim.world.net().pause(host);
        }
    }

    async fn assert_quorum_loss_is_reported_in_time(&self) {
        let took = self.until("demo", |status| !is_available(status)).await;
        assert!(took <= QUORUM_LOSS_REPORT_TIMEOUT, "{took:?}");
    }
}

#[test]
fn a_frozen_majority_is_reported_while_every_call_hangs() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let interceptor =
            Arc::new(HangingInterceptor { from_now_on: false.into(), kubernetes_too: true });
        let started =
            stage.sim.world.start_intercepted_operator(options("only"), Some(interceptor.clone()));
        let _operator = started.expect("the operator starts");
        stage.create_ready_cluster().await;
        interceptor.from_now_on.store(true, SeqCst);
        stage.freeze_two_members();
        stage.assert_quorum_loss_is_reported_in_time().await;
    })
    .expect("the simulation finishes");
}

#[test]
fn a_frozen_majority_is_reported_while_the_spec_keeps_changing() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.create_ready_cluster().await;
        stage.freeze_two_members();
        let edits = async {
            for size in [5, 3].into_iter().cycle() {
                stage.scale(size).await;
                sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::select! {
            biased;
            () = stage.assert_quorum_loss_is_reported_in_time() => {}
            () = edits => unreachable!("the edits never end"),
        }
    })
    .expect("the simulation finishes");
}
