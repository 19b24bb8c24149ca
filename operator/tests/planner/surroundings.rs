//! Tests for conditions outside the operator's control: etcd auth, rejected pods, slow elections and resized PVCs.

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::{
    api::{EtcdClusterStatus, Phase},
    execute::ActionOutcome,
    observe::{ContainerExit, Membership, Observed, PodView},
    plan::plan,
    report,
    validate::Desired,
};

use super::{
    check,
    sketch::{NOW, print, read},
};

const THREE_VOTERS: &str = "want 3 on 3.5.21 bootstrapped
    demo-0 leader
    demo-1 voter
    demo-2 voter";

fn planned_status(desired: &Desired, observed: &Observed) -> EtcdClusterStatus {
    let plan = plan(desired, observed, NOW);
    report::compute_status(desired, observed, &plan, &ActionOutcome::Nothing, NOW)
}

fn condition_fields(status: &EtcdClusterStatus, kind: &str) -> (String, String, String) {
    let mut conditions = status.conditions.iter();
    let found = conditions.find(|it| it.type_ == kind).expect("the condition");
    let words = [&found.status, &found.reason, &found.message].map(ToString::to_string);
    words.into()
}

/// Returns a three-member cluster in which etcd rejects the operator's unauthenticated requests.
fn cluster_requiring_login() -> (Desired, Observed) {
    let (desired, mut observed) = read(THREE_VOTERS);
    observed.status.phase = Phase::Running;
    observed.status = planned_status(&desired, &observed);
    observed.reports.clear();
    observed.membership = Membership::Withheld;
    (desired, observed)
}

#[test]
fn ready_count_drops_if_a_member_stops_before_the_kubelet_reported_its_start() {
    let (desired, mut observed) = read(THREE_VOTERS);
    let unreported = PodView { ip: observed.pods[&2].ip.clone(), ..PodView::default() };
    observed.pods.insert(2, unreported.clone());
    let status = planned_status(&desired, &observed);
    assert_eq!((status.ready_replicas, status.members[2].healthy), (3, false));
    assert!(!report::has_unreported_stopped_member(&desired, &status, &observed.pods));

    let evicted = PodView { terminating: true, ..unreported.clone() };
    let exited = PodView { last_exit: Some(ContainerExit::default()), ..unreported };
    for pod in [evicted, exited, PodView::default()] {
        observed.pods.insert(2, pod);
        assert!(report::has_unreported_stopped_member(&desired, &status, &observed.pods));
        let marked = report::mark_stopped_members(&desired, &status, &observed.pods, NOW);
        // If the two writers disagreed, they would keep overwriting each other's status.
        for written in [marked, planned_status(&desired, &observed)] {
            assert_eq!(written.ready_replicas, 2);
            assert!(!report::has_unreported_stopped_member(&desired, &written, &observed.pods));
        }
    }
}

#[test]
fn cluster_requiring_login_is_available_but_degraded() {
    let (mut desired, observed) = cluster_requiring_login();
    let told = planned_status(&desired, &observed);
    assert_eq!((told.phase, told.ready_replicas), (Phase::Running, 3));
    assert!(told.members.iter().all(|it| it.healthy));
    assert_eq!(condition_fields(&told, report::AVAILABLE).0, "True");
    assert_eq!(condition_fields(&told, report::READY).0, "True");
    let (degraded, reason, message) = condition_fields(&told, report::DEGRADED);
    assert_eq!((degraded.as_str(), reason.as_str()), ("True", "LoginRequired"));
    assert!(message.contains("etcdctl auth disable"), "{message}");
    desired.size = 5;
    let nothing = "as they are pods, config as is, nothing to do; waits: LoginRequired";
    assert_eq!(print(&plan(&desired, &observed, NOW)), nothing);
}

#[test]
fn required_login_does_not_trigger_quorum_recovery() {
    let (mut desired, mut observed) = cluster_requiring_login();
    desired.recovery_token = Some("c/1".into());
    for condition in &mut observed.status.conditions {
        condition.last_transition_time.0 -= SignedDuration::from_hours(1);
    }
    let told = planned_status(&desired, &observed);
    assert_eq!((told.recoveries, told.lost_at_index), (0, None));
    assert_eq!(plan(&desired, &observed, NOW).config, None);
}

#[test]
fn kubernetes_rejection_is_quoted_in_the_status() {
    let (desired, mut observed) = read("want 3 on 3.5.21");
    let why = "pods \"demo-0-x\" is forbidden: exceeded quota: q";
    observed.refused_pods.insert(0, why.into());
    let told = planned_status(&desired, &observed);
    let (degraded, reason, message) = condition_fields(&told, report::DEGRADED);
    assert_eq!((degraded.as_str(), reason.as_str()), ("True", "KubernetesRefuses"));
    assert!(message.contains(why), "{message}");
}

/// With an election timeout of ten seconds, an election may take twenty.
#[test]
fn isolated_member_restart_respects_the_election_timeout() {
    let withdrawn = "want 3 on 3.5.21 bootstrapped
        demo-0 leader
        demo-1 voter
        demo-2 voter alone withdrawn 15s";
    check(
        withdrawn,
        "3 pods, 3 configs, restart the pod of member 2: it has had no leader for too long",
    );
    let (mut desired, observed) = read(withdrawn);
    desired.options.election_timeout_ms = Some(10_000);
    let planned = print(&plan(&desired, &observed, NOW));
    assert!(planned.contains("nothing to do"), "{planned}");
}

/// Kubernetes stores `1.2Gi` as `1288490188800m`. The status must hold a value that the API server accepts.
#[test]
fn fractional_volume_size_is_rounded_up_to_whole_bytes() {
    let (desired, mut observed) = read(THREE_VOTERS);
    for claim in observed.claims.values_mut() {
        claim.requested = Some(Quantity("1288490188800m".into()));
    }
    let size = planned_status(&desired, &observed).volume_size.expect("a size");
    assert_eq!(size.0, "1288490189");
}

#[test]
fn enlarged_claims_are_a_fault_only_if_the_spec_was_lowered() {
    for (largest_spec_size, is_rejected) in [("8Gi", false), ("10Gi", true)] {
        let (mut desired, mut observed) = read(THREE_VOTERS);
        desired.storage_size = Quantity("8Gi".into());
        let annotation = "etcd.etcd.io/largest-spec-size".to_owned();
        desired.claims.annotations.insert(annotation, largest_spec_size.to_owned());
        for claim in observed.claims.values_mut() {
            claim.requested = Some(Quantity("10Gi".into()));
            claim.capacity = claim.requested.clone();
        }
        let planned = print(&plan(&desired, &observed, NOW));
        assert!(planned.contains("nothing to do"), "{planned}");
        assert_eq!(planned.contains("VolumeShrinkRefused"), is_rejected, "{planned}");
    }
}
