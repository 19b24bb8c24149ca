//! Tests the operator against an API server that is slow or silently drops connections.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use k8s_openapi::api::{coordination::v1::Lease, core::v1::Pod};
use kube::{Api, api::DeleteParams};
use operator::Options;
use serde_json::Value;
use simulator::{
    determinism::simulate,
    world::{CallDestination, InterceptDecision, OutgoingCall, OutgoingCallInterceptor},
};
use tokio::time::{Instant, sleep};

use super::stage::{Stage, options};

/// Delays every Kubernetes API call by the given duration.
struct SlowApiServer(Duration);

impl OutgoingCallInterceptor for SlowApiServer {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        match call.to {
            CallDestination::Kubernetes => InterceptDecision::Late(self.0),
            CallDestination::Etcd => InterceptDecision::Pass,
        }
    }
}

#[test]
fn an_operator_leads_and_scales_though_each_answer_takes_more_than_a_second() {
    simulate(5, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let wire = Arc::new(SlowApiServer(Duration::from_millis(1200)));
        let _operator = stage
            .sim
            .world
            .start_intercepted_operator(options("first"), Some(wire))
            .expect("an address");
        stage.create("demo", 1).await;
        stage.until_ready(1).await;
        stage.scale(3).await;
        stage.until_ready(3).await;
        let transitions = || async {
            let leases: Api<Lease> = Api::default_namespaced(stage.user.clone());
            let lease = leases.get("etcd-operator").await.expect("the lease");
            lease.spec.and_then(|spec| spec.lease_transitions)
        };
        let before = transitions().await;
        sleep(Duration::from_secs(60)).await;
        assert_eq!(transitions().await, before);
    })
    .expect("a simulation");
}

/// Hangs the first read of the EtcdCluster, like a connection whose peer lost power.
struct HangFirstRead(AtomicBool);

impl OutgoingCallInterceptor for HangFirstRead {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        let is_read = call.path.ends_with("/etcdclusters/demo") && !call.writes && !call.watches;
        if call.to == CallDestination::Kubernetes
            && is_read
            && !self.0.swap(true, Ordering::Relaxed)
        {
            return InterceptDecision::Late(Duration::from_secs(3600));
        }
        InterceptDecision::Pass
    }
}

#[test]
fn hanging_request_times_out_within_seconds() {
    simulate(6, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let wire = Arc::new(HangFirstRead(AtomicBool::new(false)));
        let world = &stage.sim.world;
        let started =
            world.start_intercepted_operator(Options::default(), Some(Arc::clone(&wire) as _));
        let _operator = started.expect("an address");
        let began = Instant::now();
        stage.create("demo", 1).await;
        stage.until_ready(1).await;
        assert!(wire.0.load(Ordering::Relaxed), "no request was intercepted");
        assert!(began.elapsed() < Duration::from_secs(30), "{:?}", began.elapsed());
    })
    .expect("a simulation");
}

/// Once enabled, hangs the next watch request for member pods, like a dead connection.
struct HangNextWatch(AtomicBool);

impl OutgoingCallInterceptor for HangNextWatch {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        let is_theirs = call.name == "WATCH pods" && call.path.contains("managed-by");
        if is_theirs && self.0.swap(false, Ordering::Relaxed) {
            return InterceptDecision::Late(Duration::from_secs(7200));
        }
        InterceptDecision::Pass
    }
}

#[test]
fn hanging_watch_request_is_retried() {
    simulate(7, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let wire = Arc::new(HangNextWatch(AtomicBool::new(false)));
        let world = &stage.sim.world;
        let started =
            world.start_intercepted_operator(Options::default(), Some(Arc::clone(&wire) as _));
        let _operator = started.expect("an address");
        stage.create("demo", 3).await;
        stage.until_ready(3).await;
        wire.0.store(true, Ordering::Relaxed);
        // The API server ends watches within ten minutes.
        while wire.0.load(Ordering::Relaxed) {
            sleep(Duration::from_secs(1)).await;
        }
        sleep(Duration::from_secs(30)).await;
        let pods: Api<Pod> = Api::default_namespaced(stage.user.clone());
        let deleted = pods.delete("demo-1", &DeleteParams::default()).await;
        deleted.expect("a pod");
        let (two, deleted) = (|it: &Value| it["readyReplicas"] == 2, Instant::now());
        stage.until("demo", two).await;
        stage.until_ready(3).await;
        assert!(deleted.elapsed() < Duration::from_secs(30));
    })
    .expect("a simulation");
}
