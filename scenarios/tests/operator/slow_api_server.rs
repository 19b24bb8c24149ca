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
    world::{Outgoing, Ruling, Side, Wire},
};
use tokio::time::{Instant, sleep};

use super::stage::{Stage, options};

/// Delays every Kubernetes API call by the given duration.
struct Slow(Duration);

impl Wire for Slow {
    fn rule(&self, call: &Outgoing) -> Ruling {
        match call.to {
            Side::Kubernetes => Ruling::Late(self.0),
            Side::Etcd => Ruling::Pass,
        }
    }
}

#[test]
fn an_operator_leads_and_scales_though_each_answer_takes_more_than_a_second() {
    simulate(5, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let wire = Arc::new(Slow(Duration::from_millis(1200)));
        let _operator =
            stage.sim.world.start_operator_on(options("first"), Some(wire)).expect("an address");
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
struct LosesOne(AtomicBool);

impl Wire for LosesOne {
    fn rule(&self, call: &Outgoing) -> Ruling {
        let is_read = call.path.ends_with("/etcdclusters/demo") && !call.writes && !call.watches;
        if call.to == Side::Kubernetes && is_read && !self.0.swap(true, Ordering::Relaxed) {
            return Ruling::Late(Duration::from_secs(3600));
        }
        Ruling::Pass
    }
}

#[test]
fn a_request_that_nobody_answers_holds_its_cluster_up_for_seconds_and_not_for_an_hour() {
    simulate(6, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let wire = Arc::new(LosesOne(AtomicBool::new(false)));
        let world = &stage.sim.world;
        let started = world.start_operator_on(Options::default(), Some(Arc::clone(&wire) as _));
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
struct LosesAWatch(AtomicBool);

impl Wire for LosesAWatch {
    fn rule(&self, call: &Outgoing) -> Ruling {
        let is_theirs = call.name == "WATCH pods" && call.path.contains("managed-by");
        if is_theirs && self.0.swap(false, Ordering::Relaxed) {
            return Ruling::Late(Duration::from_secs(7200));
        }
        Ruling::Pass
    }
}

#[test]
fn a_watch_that_never_begins_is_opened_anew() {
    simulate(7, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let wire = Arc::new(LosesAWatch(AtomicBool::new(false)));
        let world = &stage.sim.world;
        let started = world.start_operator_on(Options::default(), Some(Arc::clone(&wire) as _));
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
