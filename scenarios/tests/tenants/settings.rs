//! Tests the settings and metrics for administrators of an operator that many teams share.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use operator::{Metrics, Options, api::TenantPolicy, memory::RolloutLimits};
use serde_json::{Value, json};
use simulator::world::{
    InjectedError, InterceptDecision, OutgoingCall, OutgoingCallInterceptor, operator_options,
};
use tokio::time::sleep;

use super::fleet::{
    BACKUP, CLUSTER, Key, NETWORK_POLICY, POD, SERVICE, STATEFUL_SET, joining_spec, metric_value,
    simulate_fleet,
};

const SHOP: Key = ("team-a", "shop");
const CLUSTERS: [Key; 3] = [SHOP, ("team-b", "billing"), ("team-c", "search")];

#[test]
fn the_network_policy_admits_the_operator_only_from_its_own_namespace() {
    simulate_fleet(async |fleet| {
        // The simulated operator runs in `default`. The cluster starts only if the policy admits it.
        let operator_namespace = Some("default".to_owned());
        let _operator = fleet.start_operator(Options { operator_namespace, ..operator_options() });
        let closed = json!({"clientsFrom": [], "metricsFrom": []});
        fleet.start_clusters(&[SHOP], json!({"size": 1, "networkPolicy": closed})).await;

        let policy = fleet.get(NETWORK_POLICY, SHOP);
        let rules = policy["spec"]["ingress"].as_array().expect("a NetworkPolicy");
        let peers = rules.iter().filter_map(|rule| rule["from"].as_array()).flatten();
        let selectors: Vec<&Value> = peers.filter_map(|it| it.get("namespaceSelector")).collect();
        let own = json!({"matchLabels": {"kubernetes.io/metadata.name": "default"}});
        assert_eq!(selectors, [&own, &own], "one each for the client port and the metrics port");
    });
}

/// Returns options for restricted mode, in which the ServiceAccount `etcd` is allowed.
fn restricted_options() -> Options {
    let policy = TenantPolicy {
        restricted: true,
        allowed_service_accounts: vec!["etcd".to_owned()],
        ..TenantPolicy::default()
    };
    Options { policy, ..operator_options() }
}

fn privileged_pod_template() -> Value {
    let sidecar =
        json!({"name": "debug", "image": "busybox", "securityContext": {"privileged": true}});
    json!({"spec": {"containers": [sidecar]}})
}

#[test]
fn restricted_mode_rejects_fields_that_grant_more_than_an_etcd_cluster() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(restricted_options());
        let account = json!({"spec": {"serviceAccountName": "admin"}});
        let service = json!({"spec": {"externalIPs": ["192.0.2.1"]}});
        let tls = json!({"issuerRef": {"name": "company", "kind": "ClusterIssuer"}});
        fleet.world.install_cert_manager().expect("the CRDs are valid");
        for (name, field, value, culprit) in [
            ("sidecar", "podTemplate", privileged_pod_template(), "privileged"),
            ("respelled", "PodTemplate", privileged_pod_template(), "privileged"),
            ("account", "podTemplate", account, "serviceAccountName"),
            ("address", "clientService", service, "externalIPs"),
            ("issuer", "tls", tls, "issuerRef"),
        ] {
            fleet.create_cluster(("team-a", name), json!({"size": 1, field: value}));
            let message = fleet.until_reason(("team-a", name), "InvalidSpec").await;
            assert!(message.contains(culprit), "{name}: {message}");
        }
        sleep(Duration::from_secs(10)).await;
        for kind in [POD, SERVICE, STATEFUL_SET] {
            assert!(fleet.list(kind, Some("team-a")).is_empty(), "{kind:?}");
        }
    });
}

#[test]
fn restricted_mode_accepts_a_listed_service_account() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(restricted_options());
        fleet.create(("v1", "ServiceAccount"), ("team-a", "etcd"), json!({}));
        let template = json!({"spec": {"serviceAccountName": "etcd"}});
        fleet.start_clusters(&[SHOP], json!({"size": 1, "podTemplate": template})).await;
        assert_eq!(fleet.member_pods(SHOP)[0]["spec"]["serviceAccountName"], "etcd");
    });
}

#[test]
fn restricted_mode_does_not_dial_a_join_target_outside_the_namespace() {
    simulate_fleet(async |fleet| {
        let operator = fleet.start_operator(restricted_options());
        fleet.create_cluster(("team-a", "hanging-0"), joining_spec("silent.example"));
        let message = fleet.until_reason(("team-a", "hanging-0"), "JoinRefused").await;
        assert!(message.contains("--allowed-join-targets"), "{message}");
        assert!(operator.call_counter().counts().etcd.is_empty());

        fleet.start_clusters(&[SHOP], json!({"size": 1, "tls": false})).await;
        fleet.create_cluster(("team-a", "next"), joining_spec("shop-client.team-a.svc"));
        fleet.until_reason(("team-a", "next"), "OthersStay").await;
    });
}

#[test]
fn a_running_cluster_keeps_its_last_valid_spec_when_an_edit_violates_restricted_mode() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(restricted_options());
        fleet.start_clusters(&[SHOP], json!({"size": 1})).await;
        let before = fleet.get(STATEFUL_SET, SHOP);
        fleet.edit_spec(SHOP, json!({"podTemplate": privileged_pod_template()}));
        let message = fleet.until_reason(SHOP, "InvalidSpec").await;
        assert!(message.contains("privileged") && message.contains("last valid spec"), "{message}");

        let service = ("team-a", "shop-client");
        fleet.delete(SERVICE, service);
        fleet.until("the Service is recreated", || !fleet.get(SERVICE, service).is_null()).await;
        assert_eq!(fleet.get(STATEFUL_SET, SHOP)["spec"], before["spec"]);
        assert_eq!(fleet.status(SHOP)["readyReplicas"], 1);
    });
}

#[test]
fn the_rollout_restarts_as_many_clusters_at_once_as_its_width_allows() {
    simulate_fleet(async |fleet| {
        let rollout = RolloutLimits { width: 2, max_failures: 1 };
        let _operator = fleet.start_operator(Options { rollout, ..operator_options() });
        fleet.start_clusters(&CLUSTERS, json!({"size": 1})).await;
        let waiting = || CLUSTERS.iter().filter(|it| fleet.has_outdated_pod(**it)).count();

        // A restarted member stays pending, so its cluster keeps the slot.
        fleet.pods.set_registry_down(true);
        for cluster in CLUSTERS {
            fleet.outdate_pods(cluster);
        }
        fleet.until("two clusters have restarted", || waiting() <= 1).await;
        sleep(Duration::from_secs(60)).await;
        assert_eq!(waiting(), 1);
        fleet.pods.set_registry_down(false);
        fleet.until("the last cluster has restarted", || waiting() == 0).await;
    });
}

#[test]
fn scheduled_backups_beyond_the_limit_wait_for_a_running_one() {
    simulate_fleet(async |fleet| {
        let options = Options { max_concurrent_backups: 2, ..operator_options() };
        let _operator = fleet.start_operator(options);
        // A simulation starts on the hour.
        fleet.start_backed_up_clusters(&CLUSTERS, "2 * * * *").await;
        sleep(Duration::from_secs(30)).await;

        // A backup's pod stays pending, so the backup keeps its slot.
        fleet.set_scheduling_blocked(true);
        fleet.until("two backups have started", || fleet.list(BACKUP, None).len() >= 2).await;
        sleep(Duration::from_secs(30)).await;
        assert_eq!(fleet.list(BACKUP, None).len(), 2);

        fleet.set_scheduling_blocked(false);
        let are_completed = || {
            let backups = fleet.list(BACKUP, None);
            backups.len() == 3 && backups.iter().all(|it| it["status"]["phase"] == "Completed")
        };
        fleet.until("all backups are completed", are_completed).await;
    });
}

/// Fails the operator's lists of pods while `is_failing` is set.
struct FailingPodLists {
    is_failing: AtomicBool,
}

impl OutgoingCallInterceptor for FailingPodLists {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        if call.name != "GET pods" || !self.is_failing.load(SeqCst) {
            return InterceptDecision::Pass;
        }
        let message = "the list failed".to_owned();
        InterceptDecision::Refuse(InjectedError { code: 500, reason: "InternalError", message })
    }
}

#[test]
fn a_cache_counts_as_unsynced_while_its_list_fails() {
    simulate_fleet(async |fleet| {
        let metrics = Metrics::default();
        let lists = Arc::new(FailingPodLists { is_failing: AtomicBool::new(true) });
        let options = Options { metrics: metrics.clone(), ..operator_options() };
        let operator = fleet.world.start_intercepted_operator(options, Some(lists.clone()));
        let _operator = operator.expect("a free address");
        sleep(Duration::from_secs(30)).await;
        // `/readyz` fails while this list is not empty.
        let unsynced = metrics.unsynced_caches();
        assert!(unsynced.iter().any(|it| it == "pods"), "{unsynced:?}");
        assert_eq!(metric_value(&metrics, "unsynced_caches"), unsynced.len() as f64);

        lists.is_failing.store(false, SeqCst);
        fleet.until("all caches have synced", || metrics.unsynced_caches().is_empty()).await;
        assert_eq!(metric_value(&metrics, "unsynced_caches"), 0.0);
    });
}

#[test]
fn the_queue_metrics_show_clusters_that_wait_for_a_slot() {
    simulate_fleet(async |fleet| {
        let metrics = Metrics::default();
        let options = Options { metrics: metrics.clone(), ..operator_options() };
        let _operator = fleet.start_operator(options);
        let depth = || metric_value(&metrics, "queue_depth");
        let oldest_wait = || metric_value(&metrics, "queue_oldest_wait_seconds");
        sleep(Duration::from_secs(5)).await;
        assert_eq!((depth(), oldest_wait()), (0.0, 0.0));

        // One namespace has 64 slots.
        fleet.create_hanging_clusters("team-a", 70).await;
        fleet.until("six clusters are waiting", || depth() >= 6.0 && oldest_wait() >= 0.5).await;
        for cluster in fleet.list(CLUSTER, None) {
            fleet
                .delete(CLUSTER, ("team-a", cluster["metadata"]["name"].as_str().expect("a name")));
        }
        fleet.until("the queue is empty", || depth() == 0.0 && oldest_wait() == 0.0).await;
    });
}
