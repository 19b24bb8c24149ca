//! The operator's own changes keep the members spread, need room, and spare the intact copies of the data.

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::Time};
use operator::{
    api::{EtcdClusterStatus, FailureTolerance, Maintenance},
    execute::ActionOutcome,
    observe::{DroppedMemberDataRetention, Observed},
    plan::{Action, Precondition, RemovalReason, audit::audit, plan},
    report::compute_status,
    validate::Desired,
};

use super::{
    sketch::{NOW, read},
    volume_replacement::{THREE, assert_step, moving},
};

type Cluster = (Desired, Observed);

/// Puts each pod on a node of its own, in the zone that the letter at its ordinal names.
fn in_zones(mut cluster: Cluster, zones: &str) -> Cluster {
    for (ordinal, zone) in (0..).zip(zones.chars()) {
        if let Some(pod) = cluster.1.pods.get_mut(&ordinal) {
            pod.node = Some(format!("node-{ordinal}"));
            cluster.1.zones.insert(format!("node-{ordinal}"), zone.to_string());
        }
    }
    cluster
}

fn status((desired, observed): &Cluster) -> EtcdClusterStatus {
    compute_status(desired, observed, &plan(desired, observed, NOW), &ActionOutcome::Nothing, NOW)
}

fn tolerance_in(zones: &str) -> Option<FailureTolerance> {
    status(&in_zones(read(THREE), zones)).failure_tolerance
}

#[test]
fn the_status_names_the_node_or_zone_that_holds_a_majority() {
    let describe = |cluster: &Cluster| {
        let found = status(cluster).conditions.into_iter().find(|it| it.type_ == "MembersSpread");
        found.map(|it| format!("{} {}: {}", it.status, it.reason, it.message)).unwrap_or_default()
    };
    assert!(describe(&in_zones(read(THREE), "abc")).starts_with("True Spread"));
    let mut crowded = in_zones(read(THREE), "aba");
    let expected = "False MajorityInOneZone: the cluster loses quorum if zone a fails, because it runs demo-0, demo-2.";
    assert!(describe(&crowded).starts_with(expected), "{}", describe(&crowded));
    assert_eq!(plan(&crowded.0, &crowded.1, NOW).action, None, "the operator moves no member");
    crowded.1.pods.get_mut(&2).expect("a pod").node = Some("node-0".to_owned());
    assert!(describe(&crowded).starts_with("False MajorityOnOneNode"));
}

#[test]
fn the_last_new_member_is_steered_to_the_zone_of_the_spare() {
    let without_first =
        "want 3 on 3.5.21 bootstrapped\n demo-1 voter\n demo-2 leader\n demo-3 voter";
    let zone = |zones| {
        let (desired, observed) = in_zones(moving(without_first, &[1, 2, 3]), zones);
        plan(&desired, &observed, NOW).preferred_place.zone
    };
    assert_eq!(zone("-bca").as_deref(), Some("a"));
    assert_eq!(zone("-bcb"), None, "the scheduler finds the empty zone by itself");
}

#[test]
fn a_pod_that_is_recreated_without_its_pvc_is_steered_to_the_zone_of_the_spare() {
    let sketch = "want 3 on 3.5.21 bootstrapped\n demo-0 voter\n demo-1 voter\n demo-2 leader\n demo-3 learner started";
    let (desired, mut observed) = in_zones(read(sketch), "abcb");
    assert_eq!(plan(&desired, &observed, NOW).preferred_place.zone, None);
    observed.claims.get_mut(&1).expect("a PVC").terminating = true;
    assert_eq!(plan(&desired, &observed, NOW).preferred_place.zone.as_deref(), Some("b"));
}

#[test]
fn a_replacement_in_an_occupied_zone_is_not_promoted() {
    let sketch = "want 3 on 3.5.21 bootstrapped\n demo-0 learner started\n demo-1 voter\n demo-2 leader\n demo-3 voter";
    for (before, now, step) in [
        ("abc", "abca", "promote member 0"),
        ("abc", "bbca", "waits: MemberMisplaced"),
        ("aab", "bbca", "promote member 0"),
    ] {
        let mut cluster = in_zones(moving(sketch, &[0, 1, 2, 3]), now);
        cluster.1.status.failure_tolerance = tolerance_in(before);
        assert_step(&cluster, step);
        assert_eq!(status(&cluster).failure_tolerance, tolerance_in(before));
    }
}

#[test]
fn a_member_that_the_cluster_needs_is_promoted_wherever_it_is() {
    let sketch =
        "want 3 on 3.5.21 bootstrapped\n demo-0 learner started\n demo-1 voter\n demo-2 leader";
    let mut cluster = in_zones(read(sketch), "bbc");
    cluster.1.status.failure_tolerance = tolerance_in("abc");
    assert_step(&cluster, "promote member 0");
}

fn scaling_down(sketch: &str, zones: &str, before: &str) -> Cluster {
    let mut cluster = in_zones(read(sketch), zones);
    cluster.1.status.failure_tolerance = tolerance_in(before);
    cluster
}

#[test]
fn a_scale_down_keeps_a_voter_in_each_zone() {
    let five = format!("{THREE}\n demo-3 voter\n demo-4 voter");
    assert_step(&scaling_down(&five, "abcab", "abc"), "remove member 4");
    assert_step(&scaling_down(&five, "aabbc", "abc"), "remove member 1");
    let four = five.replace("\n demo-1 voter", "");
    assert_step(&scaling_down(&four, "a-bbc", "abc"), "remove member 3");
}

#[test]
fn a_scale_down_replaces_no_member_twice_and_none_to_improve_the_placement() {
    let five = format!("{THREE}\n demo-3 voter\n demo-4 voter");
    assert_step(&scaling_down(&five, "aaabc", "aaa"), "remove member 4");

    let mut refilled = scaling_down(&five.replace("\n demo-3 voter", ""), "aab-c", "abc");
    assert_step(&refilled, "remove member 1");
    refilled.1.status.conditions = status(&refilled).conditions;
    refilled.1.claims.get_mut(&1).expect("a PVC").created = Some(NOW);
    assert_step(&refilled, "remove member 4");
}

#[test]
fn a_misplaced_replacement_is_reported_and_delays_no_restart() {
    let sketch = "want 3 on 3.5.21 bootstrapped\n demo-0 learner started\n demo-1 voter outdated\n demo-2 leader\n demo-3 voter";
    let mut cluster = in_zones(read(sketch), "bbcb");
    cluster.1.status.failure_tolerance = tolerance_in("abc");
    let spread = status(&cluster).conditions.into_iter().find(|it| it.type_ == "MembersSpread");
    assert_eq!(spread.expect("the condition").reason, "MajorityInOneZone");
    let restart = plan(&cluster.0, &cluster.1, NOW + jiff::SignedDuration::from_mins(1));
    assert!(matches!(restart.action, Some(Action::RestartPod { ordinal: 1, .. })), "{restart:?}");
    assert_eq!(audit(&cluster.0, &cluster.1, &restart), []);

    cluster.1.pods.get_mut(&0).expect("a pod").created = Some(NOW);
    assert_eq!(plan(&cluster.0, &cluster.1, NOW).action, None, "the learner is new");
}

#[test]
fn no_spare_is_added_without_room() {
    let mut cluster = moving(THREE, &[]);
    cluster.1.spare_obstacle = Some("all nodes are taken".to_owned());
    assert_step(&cluster, "nothing to do; waits: NoRoomForSpare");
}

#[test]
fn a_spare_is_withdrawn_if_it_stays_unschedulable_or_displaces_a_voter() {
    let withdraws = |(desired, observed): &Cluster| {
        let action = plan(desired, observed, NOW).action;
        matches!(
            action,
            Some(Action::RemoveMember { ordinal: 3, why: RemovalReason::LearnerTimedOut, .. })
        )
    };
    let mut pending = moving(&format!("{THREE}\n demo-3 learner down pending no-node"), &[3]);
    pending.1.status = status(&pending);
    assert!(!withdraws(&pending));
    pending.1.status.members[3].learner_since = Some(Time(NOW - SignedDuration::from_mins(6)));
    assert!(withdraws(&pending));

    let displaced = THREE.replace("demo-1 voter", "demo-1 voter down pending no-node");
    let mut cluster = moving(&format!("{displaced}\n demo-3 learner started"), &[3]);
    cluster.1.pods.get_mut(&1).expect("a pod").created = Some(NOW);
    assert!(withdraws(&cluster));
}

#[test]
fn no_voter_is_removed_while_the_data_differs() {
    let mut cluster = moving(&format!("{THREE}\n demo-3 voter"), &[3]);
    let removal = plan(&cluster.0, &cluster.1, NOW).action.expect("a removal");
    assert!(removal.preconditions(&cluster.1).contains(&Precondition::HaveSameData));

    let ids: Vec<u64> = cluster.1.reports.values().flatten().map(|it| it.member_id).collect();
    cluster.1.diverged_voters = vec![[ids[0], ids[1], ids[3]].into(), [ids[2]].into()];
    assert_step(&cluster, "member 2");
    cluster.1.claims.get_mut(&2).expect("a PVC").kept = Some(DroppedMemberDataRetention::Volume);
    assert_step(&cluster, "nothing to do; waits: DataCorrupt");
    let message = plan(&cluster.0, &cluster.1, NOW).waiting.expect("a wait").to_string();
    assert!(message.contains("`kubectl delete pod demo-2 "), "{message}");
}

#[test]
fn a_refused_shrink_does_not_start_once_the_database_fits() {
    let mut cluster = moving(THREE, &[0, 1, 2]);
    let annotations = &mut cluster.0.claims.annotations;
    annotations.insert("etcd.etcd.io/largest-spec-size".to_owned(), "8Gi".to_owned());
    cluster.0.storage_size = Quantity("1Gi".to_owned());
    for claim in cluster.1.claims.values_mut() {
        claim.requested = Some(Quantity("8Gi".to_owned()));
        (claim.capacity, claim.created_for) = (claim.requested.clone(), None);
    }
    assert_step(&cluster, "add member 3 as learner");
    let mut large = cluster.clone();
    large.1.reports.values_mut().flatten().for_each(|it| it.db_size = 1 << 30);
    cluster.1.status.refused_volume_size = status(&large).refused_volume_size;
    assert_step(&cluster, "nothing to do; waits: VolumeShrinkRefused");
    cluster.0.storage_size = Quantity("2Gi".to_owned());
    assert_eq!(status(&cluster).refused_volume_size, None);
}

#[test]
fn during_a_drain_the_obstacles_on_other_nodes_release_no_edit() {
    let repairs = |obstacles: &str| {
        let sketch = THREE.replace("demo-1 voter", "demo-1 voter down old pending no-node");
        let (mut desired, mut observed) = read(&sketch);
        desired.maintenance = Some(Maintenance::default());
        let trouble = format!("Unschedulable: 0/4 nodes are available: {obstacles}");
        observed.pods.get_mut(&1).expect("a pod").not_running_reason = Some(trouble);
        plan(&desired, &observed, NOW).template_repairs.len()
    };
    assert_eq!(repairs("4 Insufficient memory"), 2);
    assert_eq!(repairs("1 node(s) were unschedulable, 3 Insufficient memory"), 0);
}
