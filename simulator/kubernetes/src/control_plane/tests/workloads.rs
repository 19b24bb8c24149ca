//! Deployments and Jobs with a scheduler and kubelets, which the comparison with a real control plane lacks.

use std::sync::Arc;

use serde_json::{Value, json};

use super::world::{World, pod};
use crate::{
    api::resource::{DEPLOYMENTS, JOBS, PODS},
    controllers::pods,
    object::Meta,
};

fn create_deployment(world: &mut World, mut spec: Value) {
    spec["selector"] = json!({"matchLabels": {"app": "demo"}});
    spec["template"] = json!({"metadata": {"labels": {"app": "demo"}}, "spec": pod("")["spec"]});
    world.create(&DEPLOYMENTS, json!({"metadata": {"name": "web"}, "spec": spec}));
    world.until("the first rollout", |world| has_progress(world, "NewReplicaSetAvailable"));
}

fn set_image(world: &mut World, image: &str) {
    world.edit(&DEPLOYMENTS, "web", |deployment| {
        deployment["spec"]["template"]["spec"]["containers"][0]["image"] = image.into();
    });
    world.run_millis(20);
}

fn has_progress(world: &World, reason: &str) -> bool {
    world.get(&DEPLOYMENTS, "web").condition("Progressing").is_some_and(|it| it["reason"] == reason)
}

fn all_pods(world: &World) -> Vec<Arc<Value>> {
    world.api.list(&PODS, None)
}

fn count_pods(world: &World, matches: impl Fn(&Value) -> bool) -> usize {
    all_pods(world).iter().filter(|pod| matches(pod)).count()
}

fn is_new(pod: &Value) -> bool {
    pod.text("/spec/containers/0/image") == "etcd:new"
}

fn create_job(world: &mut World, mut spec: Value) {
    spec["template"] = json!({"spec": pod("")["spec"]});
    spec["template"]["spec"]["restartPolicy"] = "Never".into();
    world.create(&JOBS, json!({"metadata": {"name": "work"}, "spec": spec}));
}

#[test]
fn a_rolling_update_stays_within_max_surge_and_max_unavailable() {
    let mut world = World::new();
    create_deployment(&mut world, json!({"replicas": 8, "minReadySeconds": 2}));
    set_image(&mut world, "etcd:new");
    let took = world.until("the rollout", |world| {
        assert!(count_pods(world, |pod| !pod.is_terminating()) <= 10);
        assert!(count_pods(world, |pod| !pod.is_terminating() && pods::is_ready(pod)) >= 6);
        count_pods(world, is_new) == 8 && has_progress(world, "NewReplicaSetAvailable")
    });
    assert!(took.as_secs() >= 4, "two rounds each wait for minReadySeconds: {took:?}");
}

#[test]
fn recreate_never_runs_two_versions() {
    let mut world = World::new();
    create_deployment(&mut world, json!({"replicas": 2, "strategy": {"type": "Recreate"}}));
    world.runtime.deaf.extend(world.names(&PODS));
    set_image(&mut world, "etcd:new");
    world.until("the first new pod", |world| count_pods(world, is_new) > 0);
    assert_eq!(count_pods(&world, |pod| !is_new(pod) && !pods::is_finished(pod)), 0);
}

#[test]
fn a_broken_image_exceeds_the_progress_deadline_and_keeps_the_old_pods() {
    let mut world = World::new();
    create_deployment(&mut world, json!({"replicas": 2, "progressDeadlineSeconds": 30}));
    set_image(&mut world, "missing");
    let took = world.until("the deadline", |world| has_progress(world, "ProgressDeadlineExceeded"));
    assert!((29..=31).contains(&took.as_secs()), "{took:?}");
    assert_eq!(count_pods(&world, pods::is_ready), 2);
}

#[test]
fn a_job_retries_with_a_doubling_delay_until_its_backoff_limit() {
    let mut world = World::new();
    world.runtime.exit_on_start = true;
    create_job(&mut world, json!({"backoffLimit": 2}));
    let took = world.until("the failure", |it| it.get(&JOBS, "work").condition_is_true("Failed"));
    assert!((29..38).contains(&took.as_secs()), "delays of 10 s and 20 s: {took:?}");
    assert_eq!(world.get(&JOBS, "work")["status"]["failed"], 3);
    assert!(world.has_event("work", "BackoffLimitExceeded", "backoff limit"));
}

#[test]
fn a_job_completes_and_is_deleted_after_its_time_to_live() {
    let mut world = World::new();
    create_job(&mut world, json!({"ttlSecondsAfterFinished": 20}));
    world.until("the pod's start", |world| count_pods(world, pods::is_ready) == 1);
    let name = world.names(&PODS).remove(0);
    world.runtime.exit(&name, 0);
    world.until("completion", |world| world.get(&JOBS, "work").condition_is_true("Complete"));
    let took = world.until("the deletion", |world| world.find(&JOBS, "work").is_none());
    assert!((19..=21).contains(&took.as_secs()), "{took:?}");
    assert!(all_pods(&world).is_empty());
}

#[test]
fn a_job_past_its_deadline_fails_only_after_its_pod_has_stopped() {
    let mut world = World::new();
    create_job(&mut world, json!({"activeDeadlineSeconds": 10}));
    world.until("the pod's start", |world| count_pods(world, pods::is_ready) == 1);
    world.runtime.deaf.extend(world.names(&PODS));
    world.until("the deadline", |it| it.get(&JOBS, "work").condition_is_true("FailureTarget"));
    assert_eq!(world.get(&JOBS, "work")["status"]["terminating"], 1);
    world.until("the failure", |world| world.get(&JOBS, "work").condition_is_true("Failed"));
    assert!(world.runtime.running.is_empty());
    assert_eq!(world.get(&JOBS, "work")["status"]["failed"], 1);
}

#[test]
fn an_indexed_job_is_reported_as_not_modelled() {
    let mut world = World::new();
    create_job(&mut world, json!({"completionMode": "Indexed", "completions": 2}));
    world.run_seconds(1);
    assert!(world.has_event("work", "NotModelled", "not modelled: a Job with completionMode"));
    assert!(all_pods(&world).is_empty());
}

#[test]
fn a_huge_workload_gets_a_limited_number_of_pods_and_reports_it() {
    let mut world = World::new();
    let mut template = json!({"metadata": {"labels": {"app": "demo"}}, "spec": pod("")["spec"]});
    template["spec"]["schedulerName"] = "none".into();
    let selector = json!({"matchLabels": {"app": "demo"}});
    let spec = json!({"replicas": i32::MAX, "selector": selector, "template": template});
    world.create(&DEPLOYMENTS, json!({"metadata": {"name": "web"}, "spec": spec}));
    template["spec"]["restartPolicy"] = "Never".into();
    let spec = json!({"parallelism": i32::MAX, "template": template});
    world.create(&JOBS, json!({"metadata": {"name": "work"}, "spec": spec}));
    world.run_seconds(1);
    assert_eq!(all_pods(&world).len(), 2 * 256);
    let deployment = world.get(&DEPLOYMENTS, "web");
    let failure = deployment.condition("ReplicaFailure").expect("a condition").text("/message");
    assert_eq!(failure, "not modelled: a ReplicaSet with more than 256 active pods");
    assert_eq!(world.get(&JOBS, "work")["status"]["active"], 256);
    assert!(world.has_event("work", "FailedCreate", "not modelled: a Job with more than 256"));
}

#[test]
fn unmodelled_pod_features_are_accepted_only_if_the_runtime_runs_no_programs() {
    let exec = json!({"exec": {"command": ["true"]}});
    let mount = json!([{"name": "v", "mountPath": "/data/a", "subPath": "a"}]);
    let sidecar =
        json!({"name": "s", "image": "etcd", "restartPolicy": "Always", "startupProbe": exec});
    let features = [
        (json!({}), json!({"startupProbe": {"grpc": {"port": 1}}})),
        (json!({}), json!({"livenessProbe": {"httpGet": {"port": 1, "scheme": "HTTPS"}}})),
        (json!({}), json!({"readinessProbe": exec})),
        (json!({}), json!({"lifecycle": {"postStart": exec}})),
        (json!({"hostNetwork": true}), json!({})),
        (json!({"initContainers": [sidecar]}), json!({})),
        (json!({"volumes": [{"name": "v", "hostPath": {"path": "/a"}}]}), json!({})),
        (json!({"volumes": [{"name": "v", "csi": {"driver": "a.io"}}]}), json!({})),
        (json!({"volumes": [{"name": "v", "emptyDir": {}}]}), json!({"volumeMounts": mount})),
    ];
    for (mut spec, mut container) in features {
        container["name"] = "c".into();
        container["image"] = "etcd".into();
        spec["containers"] = json!([container]);
        for without_programs in [true, false] {
            let mut world = World::new();
            world.runtime.without_programs = without_programs;
            world.create(&PODS, json!({"metadata": {"name": "web"}, "spec": spec}));
            world.run_seconds(3);
            if spec["initContainers"].is_array() && world.runtime.runs("web") {
                world.runtime.exit("web", 0);
            }
            world.run_seconds(30);
            assert_eq!(world.ready("web"), without_programs, "{spec}");
        }
    }
}
