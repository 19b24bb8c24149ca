//! Tests that one team can neither take over nor hold up the clusters of another, with the operator's default settings.

use std::{collections::BTreeSet, time::Duration};

use operator::{Metrics, Options};
use serde_json::{Value, json};
use simulator::world::{Operator, operator_options};
use tokio::time::sleep;

use super::fleet::{
    BACKUP, CLUSTER, Fleet, Key, Kind, NETWORK_POLICY, POD, SERVICE, STATEFUL_SET, joining_spec,
    metric_value, simulate_fleet,
};

const SECRET: Kind = ("v1", "Secret");
const USER: Kind = ("etcd.etcd.io/v1alpha1", "EtcdUser");

const SHOP: Key = ("team-a", "shop");
const SHOP_HOST: &str = "shop-client.team-a.svc";
const NEIGHBOUR: Key = ("team-b", "billing");

const ALLOW_JOIN_ANNOTATION: &str = "etcd.etcd.io/allow-join";
const MAX_SPEC_BYTES: usize = 240 << 10;
/// Longer than a restarted member may take to recover before the fleet rollout halts.
const FAILED_RESTART_DELAY: Duration = Duration::from_secs(310);

#[test]
fn a_join_across_namespaces_waits_for_the_consent_of_the_target() {
    simulate_fleet(async |fleet| {
        let operator = fleet.start_operator(operator_options());
        fleet.start_clusters(&[SHOP], json!({"size": 1, "tls": false})).await;
        fleet.annotate(SHOP, ALLOW_JOIN_ANNOTATION, Some("team-b/other,team-c/billing"));
        fleet.create_cluster(NEIGHBOUR, joining_spec(SHOP_HOST));

        let command = "kubectl annotate etcdcluster shop -n team-a \
                       etcd.etcd.io/allow-join=team-b/billing";
        let has_command =
            || fleet.message(NEIGHBOUR, "JoinRefused").is_some_and(|it| it.contains(command));
        fleet.until("the refusal has the command", has_command).await;
        sleep(Duration::from_secs(30)).await;
        assert_eq!(operator.call_counter().counts().etcd.get("MemberAdd"), None);
        assert_eq!(fleet.member_count(SHOP), 1);

        fleet.annotate(SHOP, ALLOW_JOIN_ANNOTATION, Some("team-b/other,team-b/billing"));
        fleet.until_reason(NEIGHBOUR, "OthersStay").await;
    });
}

#[test]
fn consent_does_not_allow_a_host_that_only_resembles_a_service() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(operator_options());
        fleet.start_clusters(&[SHOP], json!({"size": 1})).await;
        fleet.annotate(SHOP, ALLOW_JOIN_ANNOTATION, Some("team-b/billing"));
        fleet.create_cluster(NEIGHBOUR, joining_spec(&format!("{SHOP_HOST}.elsewhere.test")));
        let message = fleet.until_reason(NEIGHBOUR, "JoinRefused").await;
        assert!(message.contains("--allowed-join-targets"), "{message}");
    });
}

#[test]
fn a_join_within_a_namespace_needs_no_consent() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(operator_options());
        fleet.start_clusters(&[SHOP], json!({"size": 1, "tls": false})).await;
        fleet.create_cluster(("team-a", "next"), joining_spec(SHOP_HOST));
        fleet.until_reason(("team-a", "next"), "OthersStay").await;
    });
}

#[test]
fn a_join_in_progress_continues_after_the_consent_is_removed() {
    simulate_fleet(async |fleet| {
        let operator = fleet.start_operator(operator_options());
        fleet.start_clusters(&[SHOP], json!({"size": 3, "tls": false})).await;
        fleet.annotate(SHOP, ALLOW_JOIN_ANNOTATION, Some("team-b/billing"));
        fleet.create_cluster(NEIGHBOUR, joining_spec(SHOP_HOST));
        fleet.until_reason(NEIGHBOUR, "OthersStay").await;

        fleet.annotate(SHOP, ALLOW_JOIN_ANNOTATION, None);
        operator.restart(operator_options());
        fleet.edit_spec(NEIGHBOUR, json!({"size": 2}));
        let has_grown = || fleet.status(NEIGHBOUR)["readyReplicas"] == 2;
        fleet.until("the second member has joined", has_grown).await;
    });
}

#[test]
fn the_peer_port_is_open_only_while_there_are_external_members() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(operator_options());
        fleet.start_clusters(&[SHOP], json!({"size": 1, "tls": false, "networkPolicy": {}})).await;
        let is_open = || {
            let policy = fleet.get(NETWORK_POLICY, SHOP);
            let rules = policy["spec"]["ingress"].as_array().expect("a NetworkPolicy");
            rules.iter().any(|rule| rule["ports"][0]["port"] == 2380 && rule["from"].is_null())
        };
        assert!(!is_open());

        let joiner = ("team-a", "next");
        fleet.create_cluster(joiner, joining_spec(SHOP_HOST));
        fleet.until("the peer port is open", is_open).await;
        fleet.until_reason(joiner, "OthersStay").await;
        fleet.edit_spec(joiner, json!({"size": 0}));
        fleet.until("the peer port is closed", || !is_open()).await;
    });
}

/// Checks that a newly started operator can list the clusters although one has a field that is nested `depth` deep.
fn assert_deep_spec_is_isolated(depth: usize) {
    simulate_fleet(async move |fleet| {
        let operator = fleet.start_operator(operator_options());
        let wrap = |inner: Value, _| Value::Object([("a".to_owned(), inner)].into_iter().collect());
        fleet.create_cluster(SHOP, json!({"size": 1, "unknown": (0..depth).fold(json!(1), wrap)}));
        sleep(Duration::from_secs(1)).await;
        operator.restart(operator_options());

        fleet.start_clusters(&[NEIGHBOUR], json!({"size": 1})).await;
        let message = fleet.until_reason(SHOP, "InvalidSpec").await;
        assert!(message.contains(&format!("nested {} levels deep", depth + 1)), "{message}");
    });
}

#[test]
fn a_spec_nested_125_deep_affects_no_other_cluster() {
    assert_deep_spec_is_isolated(125);
}

#[test]
fn a_spec_nested_1000_deep_affects_no_other_cluster() {
    assert_deep_spec_is_isolated(1000);
}

#[test]
fn a_reference_that_is_not_an_object_name_is_invalid() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(operator_options());
        for (namespace, name) in [("team-a", "?watch=true"), ("team-b", "../x")] {
            let restore = json!({"restore": {"backupRef": {"name": name}}});
            let cases = [
                ("restored", "backupRef", json!({"size": 1, "bootstrap": restore})),
                ("secured", "secretRef", json!({"size": 1, "tls": {"secretRef": {"name": name}}})),
            ];
            for (cluster, field, spec) in cases {
                fleet.create_cluster((namespace, cluster), spec);
                let message = fleet.until_reason((namespace, cluster), "InvalidSpec").await;
                assert!(message.contains(field), "{message}");
            }
        }
    });
}

#[test]
fn hanging_clusters_do_not_delay_an_edit_in_another_namespace() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(operator_options());
        fleet.start_clusters(&[SHOP], json!({"size": 1})).await;
        fleet.create_hanging_clusters("team-b", 300).await;
        for edit in ["first", "second", "third"] {
            sleep(Duration::from_millis(700)).await;
            fleet.edit_spec(
                SHOP,
                json!({"clientService": {"metadata": {"labels": {"edit": edit}}}}),
            );
            let service = || fleet.get(SERVICE, ("team-a", "shop-client"));
            let is_applied = || service()["metadata"]["labels"]["edit"] == edit;
            let took = fleet.until("the Service has the label", is_applied).await;
            assert!(took <= Duration::from_secs(1), "the {edit} edit took {took:?}");
        }
    });
}

#[test]
fn an_unreachable_cluster_backs_off_to_one_reconcile_a_minute() {
    simulate_fleet(async |fleet| {
        let metrics = Metrics::default();
        let options = Options { metrics: metrics.clone(), ..operator_options() };
        let _operator = fleet.start_operator(options);
        fleet.create_hanging_clusters("team-a", 1).await;
        // The delay is a twentieth of the time waited so far.
        sleep(Duration::from_secs(20 * 60)).await;
        let before = metric_value(&metrics, "pass_duration_seconds_count");
        sleep(Duration::from_secs(300)).await;
        let reconciles = metric_value(&metrics, "pass_duration_seconds_count") - before;
        assert!((3.0..=7.0).contains(&reconciles), "{reconciles} reconciles in five minutes");
    });
}

#[test]
fn a_cluster_with_a_huge_spec_keeps_its_last_valid_spec_and_is_repaired() {
    simulate_fleet(async |fleet| {
        let operator = fleet.start_operator(operator_options());
        fleet.start_clusters(&[SHOP], json!({"size": 1})).await;
        let mut spec = json!({"size": 3});
        for number in 0..1000 {
            spec[format!("unknown{number}")] = json!("x".repeat(1000));
        }
        fleet.edit_spec(SHOP, spec);
        let message = fleet.until_reason(SHOP, "InvalidSpec").await;
        assert!(message.len() < 300 && message.contains("240 KiB"), "{message:.500}");

        operator.restart(operator_options());
        let service = ("team-a", "shop-client");
        fleet.delete(SERVICE, service);
        fleet.until("the Service is recreated", || !fleet.get(SERVICE, service).is_null()).await;
        sleep(Duration::from_secs(10)).await;
        assert_eq!(fleet.get(STATEFUL_SET, SHOP)["spec"]["replicas"], 1);
        assert_eq!(fleet.status(SHOP)["readyReplicas"], 1);
    });
}

/// Pads a pod annotation so that the stored spec, with its defaults, has exactly `bytes` as JSON. Returns the padding.
fn pad_spec(fleet: &Fleet, cluster: Key, bytes: usize) -> String {
    let set_padding = |padding: &str| {
        let metadata = json!({"annotations": {"padding": padding}});
        fleet.edit_spec(cluster, json!({"podTemplate": {"metadata": metadata}}));
        fleet.get(CLUSTER, cluster)["spec"].to_string().len()
    };
    let padding = "x".repeat(bytes - set_padding(""));
    assert_eq!(set_padding(&padding), bytes);
    padding
}

#[test]
fn a_spec_at_the_size_limit_is_applied_and_one_more_byte_is_rejected() {
    simulate_fleet(async |fleet| {
        // Both clusters get their spec before the operator starts, so that it never sees them without the padding.
        fleet.create_cluster(SHOP, json!({"size": 1}));
        fleet.create_cluster(NEIGHBOUR, json!({"size": 1}));
        let padding = pad_spec(fleet, SHOP, MAX_SPEC_BYTES);
        pad_spec(fleet, NEIGHBOUR, MAX_SPEC_BYTES + 1);
        let _operator = fleet.start_operator(operator_options());

        let message = fleet.until_reason(NEIGHBOUR, "InvalidSpec").await;
        assert!(message.contains("245761 bytes"), "{message:.500}");
        fleet.until_settled(SHOP).await;
        let pods = fleet.member_pods(SHOP);
        assert!(
            pods[0]["metadata"]["annotations"]["padding"] == padding,
            "the pod lacks the padding"
        );
    });
}

#[test]
fn a_fenced_member_does_not_hold_up_the_rollout_of_other_clusters() {
    simulate_fleet(async |fleet| {
        let operator = fleet.start_operator(operator_options());
        fleet.start_clusters(&[SHOP], json!({"size": 3})).await;
        fleet.start_clusters(&[NEIGHBOUR], json!({"size": 1})).await;
        fleet.annotate(SHOP, "etcd.etcd.io/fenced", Some("shop-2"));
        fleet.until_reason(SHOP, "Fenced").await;
        fleet.until("the member has stopped", || fleet.status(SHOP)["readyReplicas"] == 2).await;
        sleep(Duration::from_secs(10)).await;
        fleet.outdate_pods(SHOP);
        operator.restart(operator_options());
        sleep(FAILED_RESTART_DELAY + Duration::from_secs(20)).await;
        assert!(fleet.has_outdated_pod(SHOP));

        fleet.outdate_pods(NEIGHBOUR);
        fleet.until("the neighbour is updated", || !fleet.has_outdated_pod(NEIGHBOUR)).await;
    });
}

/// Upgrades the operator while no pod can be scheduled, so that the first of the `size` members of [`SHOP`] does not
/// come back from its restart. Returns once [`NEIGHBOUR`] reports that it waits for its turn.
async fn halt_rollout(fleet: &Fleet, size: usize) -> Operator {
    let operator = fleet.start_operator(operator_options());
    fleet.start_clusters(&[SHOP], json!({"size": size})).await;
    fleet.start_clusters(&[NEIGHBOUR], json!({"size": 1})).await;
    fleet.pods.set_registry_down(true);
    fleet.outdate_pods(SHOP);
    operator.restart(operator_options());
    fleet.until("a member is restarted", || fleet.outdated_pod_count(SHOP) < size).await;
    sleep(FAILED_RESTART_DELAY).await;
    fleet.outdate_pods(NEIGHBOUR);
    let is_waiting = || {
        let message = fleet.message(NEIGHBOUR, "RollingOut");
        message.is_some_and(|it| it.contains("is not healthy yet"))
    };
    fleet.until("the neighbour waits", is_waiting).await;
    operator
}

#[test]
fn a_restarted_member_that_stays_down_halts_the_rollout_until_it_recovers() {
    simulate_fleet(async |fleet| {
        let _operator = halt_rollout(fleet, 1).await;
        sleep(Duration::from_secs(60)).await;
        assert!(fleet.has_outdated_pod(NEIGHBOUR));
        fleet.pods.set_registry_down(false);
        // A new pod has no back-off for the image.
        fleet.delete(POD, (SHOP.0, "shop-0"));
        fleet.until("the rollout resumes", || !fleet.has_outdated_pod(NEIGHBOUR)).await;
    });
}

#[test]
fn a_failed_restart_still_halts_the_rollout_after_the_operator_restarts() {
    simulate_fleet(async |fleet| {
        let operator = halt_rollout(fleet, 3).await;
        // Keeps the neighbour from starting before the new operator has observed the failed cluster.
        fleet.annotate(NEIGHBOUR, "etcd.etcd.io/paused", Some("true"));
        operator.restart(operator_options());
        sleep(Duration::from_secs(10)).await;
        fleet.annotate(NEIGHBOUR, "etcd.etcd.io/paused", None);
        sleep(Duration::from_secs(60)).await;
        assert!(fleet.has_outdated_pod(NEIGHBOUR));
    });
}

#[test]
fn a_stopped_cluster_reports_a_rejected_edit() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(operator_options());
        fleet.start_clusters(&[SHOP], json!({"size": 1})).await;
        fleet.edit_spec(SHOP, json!({"size": 0}));
        fleet.until("the cluster has stopped", || fleet.status(SHOP)["phase"] == "Stopped").await;
        fleet.edit_spec(SHOP, json!({"size": 1, "colour": "blue"}));
        assert!(fleet.until_reason(SHOP, "InvalidSpec").await.contains("spec.colour"));
    });
}

#[test]
fn a_cluster_that_waits_for_the_rollout_names_no_other_cluster() {
    simulate_fleet(async |fleet| {
        let _operator = halt_rollout(fleet, 3).await;
        let status = fleet.status(NEIGHBOUR).to_string();
        assert!(!status.contains(SHOP.0) && !status.contains(SHOP.1), "{status}");
    });
}

/// Starts [`SHOP`] with TLS and two users, and waits until the operator has nothing left to do.
async fn start_cluster_with_users(fleet: &Fleet) {
    fleet.start_clusters(&[SHOP], json!({"size": 1, "tls": {}})).await;
    for name in ["orders", "stock"] {
        let spec = json!({"clusterRef": {"name": "shop"}, "permissions": [{"prefix": "/shop/"}]});
        fleet.create(USER, ("team-a", name), json!({"spec": spec}));
        let user = || fleet.get(USER, ("team-a", name));
        fleet
            .until("the user is ready", || user()["status"]["conditions"][0]["status"] == "True")
            .await;
    }
    sleep(Duration::from_secs(60)).await;
}

#[test]
fn an_idle_cluster_with_tls_and_users_costs_at_most_one_request_in_five_minutes() {
    simulate_fleet(async |fleet| {
        let operator = fleet.start_operator(operator_options());
        start_cluster_with_users(fleet).await;
        let before = operator.call_counter().counts().kubernetes;
        sleep(Duration::from_secs(300)).await;
        let mut sent = operator.call_counter().counts().kubernetes;
        sent.retain(|call, count| {
            *count -= before.get(call).copied().unwrap_or(0);
            *count > 0 && !call.starts_with("WATCH ") && !call.ends_with(" leases")
        });
        assert!(sent.values().sum::<u64>() <= 1, "{sent:?}");
    });
}

#[test]
fn a_deleted_client_secret_is_recreated_within_seconds() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(operator_options());
        start_cluster_with_users(fleet).await;
        let user = fleet.get(USER, ("team-a", "orders"));
        let user_secret = user["status"]["secretName"].as_str().expect("the user has a Secret");
        for name in ["shop-client-tls", user_secret] {
            fleet.delete(SECRET, ("team-a", name));
            let exists = || !fleet.get(SECRET, ("team-a", name)).is_null();
            let took = fleet.until("the Secret is recreated", exists).await;
            assert!(took <= Duration::from_secs(3), "{name} took {took:?}");
        }
    });
}

#[test]
fn backups_with_the_same_schedule_start_at_different_times() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(operator_options());
        let names: Vec<String> = (0..10).map(|number| format!("shop{number}")).collect();
        let clusters: Vec<Key> = names.iter().map(|name| ("team-a", name.as_str())).collect();
        // A simulation starts on the hour.
        fleet.start_backed_up_clusters(&clusters, "1 * * * *").await;
        assert!(
            fleet.list(BACKUP, None).is_empty(),
            "the clusters started after the scheduled time"
        );

        fleet.until("each cluster has a backup", || fleet.list(BACKUP, None).len() == 10).await;
        let backups = fleet.list(BACKUP, None);
        let created = backups.iter().map(|it| it["metadata"]["creationTimestamp"].to_string());
        let seconds: BTreeSet<String> = created.collect();
        assert!(seconds.len() >= 4, "{seconds:?}");
    });
}

#[test]
fn maintenance_windows_that_never_open_are_reported() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(operator_options());
        let windows = vec![json!({"schedule": "0 2 31 6 *", "duration": "1h"}); 32];
        fleet.create_cluster(SHOP, json!({"size": 0, "maintenance": {"windows": windows}}));
        fleet
            .until("the cluster has a status", || fleet.status(SHOP)["conditions"].is_array())
            .await;
        let status = fleet.status(SHOP).to_string();
        assert!(status.contains("never fires"), "{status}");
    });
}

#[test]
fn only_the_user_beyond_the_limit_is_rejected() {
    simulate_fleet(async |fleet| {
        let _operator = fleet.start_operator(operator_options());
        fleet.start_clusters(&[SHOP], json!({"size": 1})).await;
        let spec = json!({"spec": {"clusterRef": {"name": SHOP.1}, "permissions": []}});
        for number in 0..=1000 {
            fleet.create(USER, (SHOP.0, &format!("user-{number:04}")), spec.clone());
        }
        let reason =
            |name| fleet.get(USER, (SHOP.0, name))["status"]["conditions"][0]["reason"].clone();
        let is_answered = || !reason("user-0999").is_null() && !reason("user-1000").is_null();
        fleet.until("the last users have a status", is_answered).await;
        assert_eq!(reason("user-0999"), "UpToDate");
        assert_eq!(reason("user-1000"), "TooManyUsers");
    });
}
