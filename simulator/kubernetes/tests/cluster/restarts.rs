//! `RestartCheck` against planted controllers. Each reconciles the ConfigMap `parent`.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use futures::StreamExt;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Service};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ListParams, Patch, PatchParams},
    runtime::{Controller, controller::Action, watcher},
};
use serde_json::{Value, from_value, json};
use simulator_kubernetes::{Cluster, RestartCheck, RestartFailure};
use tokio::time::sleep;

use crate::fixtures::{config_map, config_maps, value};

async fn create_parent(cluster: &Cluster) {
    cluster.apply_object(&config_map("parent", "1")).unwrap();
}

async fn edit_parent(cluster: &Cluster) {
    cluster.apply_object(&config_map("parent", "2")).unwrap();
}

/// Returns a check of a kube `Controller` with this reconcile function.
fn check<F>(
    reconcile: impl Fn(Arc<ConfigMap>, Client) -> F + Copy + Send + 'static,
) -> RestartCheck<'static>
where
    F: Future<Output = kube::Result<()>> + Send + 'static,
{
    RestartCheck::new(create_parent, move |client: Client| {
        let parent = watcher::Config::default().fields("metadata.name=parent");
        let reconcile = move |parent, client: Arc<Client>| {
            let result = reconcile(parent, (*client).clone());
            async { result.await.map(|()| Action::requeue(Duration::from_secs(60))) }
        };
        let retry = |_, _: &kube::Error, _| Action::requeue(Duration::from_secs(5));
        let controller = Controller::new(config_maps(client.clone()), parent);
        controller.run(reconcile, retry, Arc::new(client)).for_each(async |_| ())
    })
}

async fn set_data(client: &Client, name: &str, data: Value) -> kube::Result<()> {
    let map =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data});
    let params = PatchParams::apply("planted").force();
    config_maps(client.clone()).patch(name, &params, &Patch::Apply(map)).await.map(drop)
}

fn has_key(map: &ConfigMap, key: &str) -> bool {
    map.data.as_ref().is_some_and(|data| data.contains_key(key))
}

async fn create_pod(parent: &ConfigMap, client: &Client) -> kube::Result<Pod> {
    let pod = json!({
        "metadata": {
            "generateName": "child-", "labels": {"value": value(parent), "app": "child"},
            "ownerReferences": [parent.controller_owner_ref(&())],
        },
        "spec": {"containers": [{"name": "app", "image": "app"}]},
    });
    let pods = Api::<Pod>::default_namespaced(client.clone());
    pods.create(&Default::default(), &from_value(pod).unwrap()).await
}

/// Keeps one pod per value and a Service, and records everything that the cluster assigned to them.
async fn reconcile_correctly(parent: Arc<ConfigMap>, client: Client) -> kube::Result<()> {
    let pods = Api::<Pod>::default_namespaced(client.clone());
    let selector = ListParams::default().labels(&format!("value={}", value(&parent)));
    let pod = match pods.list(&selector).await?.items.pop() {
        Some(pod) => pod,
        None => create_pod(&parent, &client).await?,
    };
    let spec = json!({"type": "NodePort", "selector": {"app": "child"}, "ports": [{"port": 80}]});
    let service = Patch::Apply(
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "child"}, "spec": spec}),
    );
    let services = Api::<Service>::default_namespaced(client.clone());
    let service = services.patch("child", &PatchParams::apply("planted"), &service).await?;
    let (name, ip) = (pod.name_any(), service.spec.unwrap().cluster_ip);
    let data = json!({name: pod.uid(), "since": pod.metadata.creation_timestamp, "ip": ip});
    set_data(&client, "summary", data).await
}

#[tokio::test]
async fn a_correct_controller_passes_and_is_restarted_after_each_write() {
    let delete_parent = async |cluster: &Cluster| {
        config_maps(cluster.client()).delete("parent", &Default::default()).await.unwrap();
    };
    let restarts = check(reconcile_correctly).then(edit_parent).then(delete_parent).run().unwrap();
    let restarts: Vec<String> = restarts.iter().map(ToString::to_string).collect();
    let (pod, summary) = ("create pods in default", "patch configmaps default/summary");
    assert_eq!(restarts, [pod, "patch services default/child", summary, pod, summary]);
}

#[test]
fn a_duplicate_with_a_generated_name_is_caught() {
    let planted = check(async |parent, client| {
        if !has_key(&parent, "child") {
            let pod = create_pod(&parent, &client).await?;
            set_data(&client, "parent", json!({"child": pod.name_any()})).await?;
        }
        Ok(())
    });
    let expected = "\
the check failed when the controller was restarted after write 1 (create pods in default):
the restart led to a different cluster state \
(- without the restart, + with the restart)
after the setup:
  Pod default/child-*****
-   count: 1
+   count: 2";
    assert_eq!(format!("{:?}", planted.run().unwrap_err()), expected);
}

#[test]
fn work_that_is_marked_done_too_early_is_caught_in_a_later_step() {
    let planted = check(async |parent, client| {
        if value(&parent) == "1" {
            set_data(&client, "child", json!({"value": "1"})).await?;
        } else if !has_key(&parent, "done") {
            set_data(&client, "parent", json!({"done": "yes"})).await?;
            set_data(&client, "child", json!({"value": value(&parent)})).await?;
        }
        Ok(())
    });
    let error = planted.then(edit_parent).run().unwrap_err();
    assert_eq!(error.restart.map(|it| it.0), Some(2));
    let expected =
        "after step 1:\n  ConfigMap default/child\n-   /data/value: \"2\"\n+   /data/value: \"1\"";
    let failure = error.failure;
    assert!(matches!(&failure, RestartFailure::Diverged { diff } if diff == expected), "{failure}");
}

#[test]
fn a_controller_that_changes_nothing_fails() {
    // The dry run and the rejected write do not count.
    let idle = check(async |_, client| {
        let (maps, dry_run) = (config_maps(client), PatchParams::default().dry_run());
        maps.patch("parent", &dry_run, &Patch::Merge(config_map("parent", "2"))).await?;
        maps.create(&Default::default(), &config_map("parent", "2")).await.map(drop)
    });
    let error = idle.run().unwrap_err();
    assert!(matches!(error.failure, RestartFailure::NeverWrote), "{error}");
}

#[test]
fn a_controller_that_never_settles_fails() {
    for pause in [Duration::ZERO, Duration::from_secs(300)] {
        let count_forever = async |client| {
            for count in 0..=u32::MAX {
                set_data(&client, "count", json!({"value": count.to_string()})).await.unwrap();
                sleep(pause).await;
            }
        };
        let error = RestartCheck::new(create_parent, count_forever).run().unwrap_err();
        assert!(matches!(error.failure, RestartFailure::NeverSettled { .. }), "{error}");
    }
}

#[test]
fn a_controller_that_keeps_retrying_an_invalid_write_has_not_settled() {
    let stuck = check(async |_, client| {
        set_data(&client, "child", json!({"value": "1"})).await?;
        set_data(&client, "Invalid", json!({})).await
    });
    let error = stuck.run().unwrap_err();
    assert!(matches!(error.failure, RestartFailure::NeverSettled { .. }), "{error}");
    assert!(error.to_string().ends_with("patch configmaps default/Invalid → 422"), "{error}");
}

#[test]
fn a_panic_after_the_restart_fails_even_in_a_detached_task() {
    for is_detached in [false, true] {
        let controller = async |client| {
            let create = async move {
                let (maps, child) = (config_maps(client), config_map("child", ""));
                maps.create(&Default::default(), &child).await.expect("no child yet");
            };
            if is_detached {
                drop(tokio::spawn(create))
            } else {
                create.await
            }
            pending().await
        };
        let error = RestartCheck::new(create_parent, controller).run().unwrap_err();
        assert_eq!(error.restart.as_ref().map(|it| it.0), Some(1));
        let is_named = |message: &str| message.contains("no child yet");
        let failure = error.failure;
        assert!(matches!(&failure, RestartFailure::Panicked { message } if is_named(message)));
    }
}

#[test]
fn a_controller_that_returns_fails() {
    let once = async |client| set_data(&client, "child", json!({})).await.unwrap();
    let error = RestartCheck::new(create_parent, once).run().unwrap_err();
    assert!(matches!(error.failure, RestartFailure::Returned), "{error}");
}

#[test]
fn a_task_of_the_killed_controller_cannot_write_or_watch() {
    let attempts = Arc::new(AtomicUsize::new(0));
    let controller = async |client: Client| {
        // The task goes on only if this future is dropped while the cluster is still running.
        let (_alive, dropped) = tokio::sync::oneshot::channel::<()>();
        let (orphan, attempts) = (client.clone(), Arc::clone(&attempts));
        let events = config_maps(client.clone()).watch(&Default::default(), "0").await.unwrap();
        let mut events = events.boxed();
        tokio::spawn(async move {
            dropped.await.unwrap_err();
            attempts.fetch_add(1, SeqCst);
            tokio::select! {
                reply = set_data(&orphan, "orphan", json!({})) => panic!("got a reply: {reply:?}"),
                event = events.next() => panic!("got an event: {event:?}"),
            }
        });
        set_data(&client, "child", json!({})).await.unwrap();
        pending().await
    };
    assert_eq!(RestartCheck::new(create_parent, controller).run().unwrap().len(), 1);
    assert_eq!(attempts.load(SeqCst), 1);
}

#[test]
fn a_random_value_is_not_blamed_on_a_restart_and_can_be_ignored() {
    let starts = AtomicUsize::new(0);
    let controller = async |client| {
        let password = starts.fetch_add(1, SeqCst).to_string();
        set_data(&client, "child", json!({"password": password})).await.unwrap();
        pending().await
    };
    let check = || RestartCheck::new(create_parent, controller);
    for unrelated in
        [check(), check().ignore("Secret", "/data"), check().ignore("ConfigMap", "/da")]
    {
        let error = unrelated.run().unwrap_err();
        assert!(matches!(error.failure, RestartFailure::NotRepeatable { .. }), "{error}");
    }
    assert_eq!(check().ignore("ConfigMap", "/data").run().unwrap().len(), 1);
}

#[test]
fn a_controller_that_keeps_getting_a_conflict_has_not_settled() {
    let stuck = check(async |parent, client| {
        set_data(&client, "child", json!({"value": "1"})).await?;
        let mut stale = (*parent).clone();
        stale.metadata.resource_version = Some("1".to_owned());
        config_maps(client).replace("parent", &Default::default(), &stale).await.map(drop)
    });
    let error = stuck.run().unwrap_err();
    assert!(matches!(error.failure, RestartFailure::NeverSettled { .. }), "{error}");
}

#[test]
fn a_kind_or_feature_that_the_cluster_lacks_fails() {
    let unserved_kind = check(async |_, client| {
        set_data(&client, "child", json!({"value": "1"})).await?;
        let beta = GroupVersionKind::gvk("networking.k8s.io", "v1beta1", "Ingress");
        let ingresses =
            Api::<DynamicObject>::default_namespaced_with(client, &ApiResource::from_gvk(&beta));
        ingresses.get_opt("a").await.map(drop)
    });
    let blocked_pod = check(reconcile_correctly).then(async |cluster: &Cluster| {
        let spec =
            "{volumes: [{name: a, nfs: {server: a, path: /a}}], containers: [{name: a, image: a}]}";
        let pod = format!("{{apiVersion: v1, kind: Pod, metadata: {{name: a}}, spec: {spec}}}");
        cluster.apply(&pod).unwrap();
    });
    for (check, cause) in [(unserved_kind, "get ingresses"), (blocked_pod, "of kind nfs")] {
        let error = check.run().unwrap_err();
        assert!(matches!(error.failure, RestartFailure::NotServed { .. }), "{error}");
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[test]
fn a_step_that_never_finishes_fails() {
    let stuck = check(reconcile_correctly).then(async |_: &Cluster| pending().await);
    let error = stuck.run().unwrap_err();
    assert!(matches!(error.failure, RestartFailure::StepTimedOut { step: 1 }), "{error}");
}

#[test]
fn recreating_an_older_object_after_a_restart_is_caught() {
    let controller = async |client: Client| {
        let maps = config_maps(client.clone());
        if maps.get_opt("started").await.unwrap().is_some() {
            maps.delete("parent", &Default::default()).await.unwrap();
            maps.create(&Default::default(), &config_map("parent", "1")).await.unwrap();
        }
        set_data(&client, "started", json!({"value": "1"})).await.unwrap();
        pending().await
    };
    let error = RestartCheck::new(create_parent, controller).run().unwrap_err();
    let diff =
        "-   /metadata/uid: <created by the setup>\n+   /metadata/uid: <created after the setup>";
    assert!(error.to_string().ends_with(diff), "{error}");
}

#[test]
fn every_fault_finds_an_error_that_is_ignored_and_passes_a_correct_controller() {
    let careless = || {
        check(async |parent, client| {
            if !has_key(&parent, "done") {
                let _ignored = set_data(&client, "child", json!({"value": "1"})).await;
                set_data(&client, "parent", json!({"done": "yes"})).await?;
            }
            Ok(())
        })
    };
    assert_eq!(careless().run().unwrap().len(), 2);
    let error = careless().every_fault().run().unwrap_err();
    assert_eq!(
        error.other_fault.as_deref(),
        Some("step 0: 500 for patch configmaps default/child #1")
    );
    assert!(error.to_string().ends_with("- ConfigMap default/child"), "{error}");
    let correct = check(async |parent, client| {
        set_data(&client, "child", json!({"value": value(&parent)})).await
    });
    correct.then(edit_parent).every_fault().run().unwrap();
}

#[test]
fn recreating_an_object_within_its_step_is_caught() {
    let controller = async |client: Client| {
        let maps = config_maps(client.clone());
        if maps.get_opt("child").await.unwrap().is_some() {
            maps.delete("child", &Default::default()).await.unwrap();
        }
        set_data(&client, "child", json!({"value": "1"})).await.unwrap();
        pending().await
    };
    let error = RestartCheck::new(create_parent, controller).run().unwrap_err();
    assert!(error.to_string().ends_with("+   creations and deletions: 2 and 1"), "{error}");
}
