//! Tests operators that divide the clusters among themselves, and clusters that move from one operator to another.

use std::{sync::Arc, time::Duration};

use operator::{
    LeaderElectionConfig, Metrics, Options, controller::ShardSelectors,
    k8s::label_selector::parse_selector,
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use simulator::{
    net::HostKillMode,
    world::{
        CallDestination, InterceptDecision, Operator, OutgoingCall, OutgoingCallInterceptor,
        operator_options,
    },
};
use tokio::time::sleep;

use super::fleet::{CLUSTER, Fleet, Key, Kind, NAMESPACE, metric_value, simulate_fleet};

/// Each operator is identified by the name of its Lease.
const SHARD_A: &str = "etcd-operator-a";
const SHARD_B: &str = "etcd-operator-b";
const UNSHARDED: &str = "etcd-operator";

const SHOP: Key = ("team-a", "shop");
const BILLING: Key = ("team-b", "billing");

/// The writes that the operators have attempted, to etcd and to the teams' namespaces, in order.
#[derive(Clone, Default)]
struct WriteLog(Arc<Mutex<Vec<(&'static str, OutgoingCall)>>>);

impl WriteLog {
    /// Returns the operators in the order in which they wrote. An operator is repeated if it wrote again after another.
    fn writers(&self, is_included: impl Fn(&OutgoingCall) -> bool) -> Vec<&'static str> {
        let writes = self.0.lock();
        let included = writes.iter().filter(|(_, call)| is_included(call));
        let mut writers: Vec<_> = included.map(|(writer, _)| *writer).collect();
        writers.dedup();
        writers
    }

    fn all_writers(&self) -> Vec<&'static str> {
        self.writers(|_| true)
    }

    fn writers_in_namespace(&self, namespace: &str) -> Vec<&'static str> {
        self.writers(|call| call.path.contains(&format!("/namespaces/{namespace}/")))
    }
}

struct WriteRecorder {
    lease: &'static str,
    log: WriteLog,
}

impl OutgoingCallInterceptor for WriteRecorder {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        let is_for_cluster =
            call.to == CallDestination::Etcd || call.path.contains("/namespaces/team-");
        if call.writes && is_for_cluster {
            self.log.0.lock().push((self.lease, call.clone()));
        }
        InterceptDecision::Pass
    }
}

fn start_operator(
    fleet: &Fleet,
    log: &WriteLog,
    lease: &'static str,
    shard: Option<ShardSelectors>,
) -> Operator {
    let leadership = LeaderElectionConfig {
        namespace: "default".to_owned(),
        name: lease.to_owned(),
        identity: format!("{lease}-pod"),
    };
    let options = Options { leadership: Some(leadership), shard, ..operator_options() };
    let recorder: Arc<dyn OutgoingCallInterceptor> =
        Arc::new(WriteRecorder { lease, log: log.clone() });
    fleet.world.start_intercepted_operator(options, Some(recorder)).expect("a free address")
}

fn select_clusters(selector: &str) -> ShardSelectors {
    ShardSelectors { clusters: parse_selector(selector).expect("a selector"), namespaces: None }
}

fn select_namespaces(selector: &str) -> ShardSelectors {
    let namespaces = Some(parse_selector(selector).expect("a selector"));
    ShardSelectors { namespaces, ..ShardSelectors::default() }
}

/// Starts two shards, which select the label `shard` with the values `a` and `b`.
fn start_shards(
    fleet: &Fleet,
    log: &WriteLog,
    select: fn(&str) -> ShardSelectors,
) -> [Operator; 2] {
    [(SHARD_A, "shard=a"), (SHARD_B, "shard=b")]
        .map(|(lease, selector)| start_operator(fleet, log, lease, Some(select(selector))))
}

fn set_shard_label(fleet: &Fleet, kind: Kind, key: Key, shard: &str) {
    fleet.patch(kind, key, json!({"metadata": {"labels": {"shard": shard}}}));
}

async fn start_cluster_in_shard(fleet: &Fleet, cluster: Key<'_>, shard: &str) {
    let object = json!({"metadata": {"labels": {"shard": shard}}, "spec": {"size": 1}});
    fleet.create(CLUSTER, cluster, object);
    fleet.until_settled(cluster).await;
}

fn is_held_by(fleet: &Fleet, cluster: Key, lease: &str) -> bool {
    fleet.status(cluster)["shardLease"] == format!("default/{lease}")
}

async fn scale(fleet: &Fleet, cluster: Key<'_>, size: u32) {
    fleet.edit_spec(cluster, json!({"size": size}));
    fleet.until_settled(cluster).await;
}

#[test]
fn each_shard_manages_only_the_clusters_that_it_selects() {
    simulate_fleet(async |fleet| {
        let log = WriteLog::default();
        let _shards = start_shards(fleet, &log, select_clusters);
        let unselected = ("team-c", "search");
        fleet.create_cluster(unselected, json!({"size": 1}));
        start_cluster_in_shard(fleet, SHOP, "a").await;
        start_cluster_in_shard(fleet, BILLING, "b").await;

        assert!(is_held_by(fleet, SHOP, SHARD_A) && is_held_by(fleet, BILLING, SHARD_B));
        assert_eq!(log.writers_in_namespace(SHOP.0), [SHARD_A]);
        assert_eq!(log.writers_in_namespace(BILLING.0), [SHARD_B]);
        assert_eq!(log.writers_in_namespace(unselected.0), [""; 0]);
    });
}

/// Relabels a cluster from shard A to shard B during a scale-up, right after `disturb` was applied to shard A. Checks
/// that B finishes the scale-up, and that A writes nothing after B's first write. Returns shard A and shard B.
async fn move_during_scale_up(
    fleet: &Fleet,
    log: &WriteLog,
    disturb: impl FnOnce(&Operator),
) -> [Operator; 2] {
    let shards = start_shards(fleet, log, select_clusters);
    start_cluster_in_shard(fleet, SHOP, "a").await;
    fleet.edit_spec(SHOP, json!({"size": 3}));
    fleet.until("a member is added", || fleet.member_count(SHOP) == 2).await;
    disturb(&shards[0]);
    set_shard_label(fleet, CLUSTER, SHOP, "b");

    fleet.until_settled(SHOP).await;
    assert!(is_held_by(fleet, SHOP, SHARD_B));
    assert_eq!(log.writers(|call| call.name.starts_with("Member")), [SHARD_A, SHARD_B]);
    assert_eq!(log.all_writers(), [SHARD_A, SHARD_B]);
    shards
}

#[test]
fn a_relabelled_cluster_moves_and_finishes_its_scale_up() {
    simulate_fleet(async |fleet| {
        move_during_scale_up(fleet, &WriteLog::default(), |_| {}).await;
    });
}

#[test]
fn a_cluster_moves_away_from_a_shard_that_was_killed() {
    simulate_fleet(async |fleet| {
        move_during_scale_up(fleet, &WriteLog::default(), |old| old.kill(HostKillMode::Node)).await;
    });
}

#[test]
fn a_cluster_moves_away_from_a_partitioned_shard_which_leaves_it_alone_afterwards() {
    simulate_fleet(async |fleet| {
        let (log, net, api) =
            (WriteLog::default(), fleet.world.net(), fleet.world.api_server_host());
        let partition = |old: &Operator| {
            net.cut(old.host(), api);
            net.cut(api, old.host());
        };
        let [old, _new] = move_during_scale_up(fleet, &log, partition).await;
        net.heal(old.host(), api);
        net.heal(api, old.host());

        // A new cluster shows when the old shard is leading again.
        start_cluster_in_shard(fleet, BILLING, "a").await;
        assert_eq!(log.writers_in_namespace(SHOP.0), [SHARD_A, SHARD_B]);
        assert!(is_held_by(fleet, SHOP, SHARD_B));
    });
}

#[test]
fn only_one_of_two_shards_with_overlapping_selectors_manages_a_cluster() {
    simulate_fleet(async |fleet| {
        let log = WriteLog::default();
        let first = start_operator(fleet, &log, SHARD_A, Some(select_clusters("shard=a")));
        start_cluster_in_shard(fleet, SHOP, "a").await;
        let _second = start_operator(fleet, &log, SHARD_B, Some(ShardSelectors::default()));
        sleep(Duration::from_secs(30)).await;
        scale(fleet, SHOP, 2).await;
        assert_eq!(log.all_writers(), [SHARD_A]);

        first.stop();
        fleet.until("the other shard has the cluster", || is_held_by(fleet, SHOP, SHARD_B)).await;
        scale(fleet, SHOP, 1).await;
        assert_eq!(log.all_writers(), [SHARD_A, SHARD_B]);
    });
}

#[test]
fn a_cluster_follows_the_label_of_its_namespace() {
    simulate_fleet(async |fleet| {
        let (log, namespace) = (WriteLog::default(), ("", SHOP.0));
        let _shards = start_shards(fleet, &log, select_namespaces);
        fleet.create(NAMESPACE, namespace, json!({"metadata": {"labels": {"shard": "a"}}}));
        fleet.start_clusters(&[SHOP], json!({"size": 1})).await;
        assert!(is_held_by(fleet, SHOP, SHARD_A));

        set_shard_label(fleet, NAMESPACE, namespace, "b");
        let took = fleet.until("the cluster has moved", || is_held_by(fleet, SHOP, SHARD_B)).await;
        assert!(took <= Duration::from_secs(15), "{took:?}");
        scale(fleet, SHOP, 2).await;
        assert_eq!(log.all_writers(), [SHARD_A, SHARD_B]);
    });
}

#[test]
fn a_cluster_moves_from_an_unsharded_operator_to_a_shard_and_back() {
    simulate_fleet(async |fleet| {
        let log = WriteLog::default();
        let unsharded = start_operator(fleet, &log, UNSHARDED, None);
        start_cluster_in_shard(fleet, SHOP, "a").await;
        let shards = start_shards(fleet, &log, select_clusters);
        sleep(Duration::from_secs(30)).await;
        assert_eq!(fleet.status(SHOP)["shardLease"], Value::Null);

        unsharded.stop();
        scale(fleet, SHOP, 2).await;
        assert!(is_held_by(fleet, SHOP, SHARD_A));

        let _unsharded = start_operator(fleet, &log, UNSHARDED, None);
        sleep(Duration::from_secs(30)).await;
        assert!(is_held_by(fleet, SHOP, SHARD_A));
        shards.iter().for_each(Operator::stop);
        scale(fleet, SHOP, 1).await;
        assert_eq!(fleet.status(SHOP)["shardLease"], Value::Null);
        assert_eq!(log.all_writers(), [UNSHARDED, SHARD_A, UNSHARDED]);
    });
}

#[test]
fn an_operator_without_leader_election_leaves_a_shards_cluster_alone() {
    simulate_fleet(async |fleet| {
        let shard =
            start_operator(fleet, &WriteLog::default(), SHARD_A, Some(ShardSelectors::default()));
        fleet.start_clusters(&[SHOP], json!({"size": 1})).await;
        shard.stop();
        let metrics = Metrics::default();
        let _operator =
            fleet.start_operator(Options { metrics: metrics.clone(), ..operator_options() });
        fleet
            .until("the cluster counts as unmanaged", || {
                metric_value(&metrics, "unmanaged_clusters") > 0.0
            })
            .await;
        fleet.edit_spec(SHOP, json!({"size": 3}));
        sleep(Duration::from_secs(30)).await;
        assert_eq!(fleet.member_count(SHOP), 1);
    });
}
