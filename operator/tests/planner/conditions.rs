//! The conditions agree with the facts, and name the real cause.

use jiff::SignedDuration;
use operator::{
    api::{EtcdClusterStatus, Maintenance, Phase},
    etcd::EtcdCallError,
    execute::ActionOutcome,
    explain::Explanation,
    observe::{ClaimView, Membership, Observed, UnownedObject},
    plan::{Action, Plan, Waiting, plan},
    report::{self, AVAILABLE, DEGRADED, PROGRESSING, READY},
    resources::stateful_set::PVC_REPLACEMENT_ALLOWED_ANNOTATION,
    tls::Certificates,
    validate::Desired,
};

use super::sketch::{NOW, read};

type Cluster = (Desired, Observed);

const THREE: &str = "want 3 on 3.5.21 bootstrapped\n demo-0 leader\n demo-1 voter\n demo-2 voter";

/// Reads a sketch of a cluster whose previous status is that of three healthy members.
fn running(sketch: &str) -> Cluster {
    let (desired, observed) = read(sketch);
    (desired, Observed { status: status(&read(THREE)), ..observed })
}

fn status((desired, observed): &Cluster) -> EtcdClusterStatus {
    let plan = plan(desired, observed, NOW);
    report::compute_status(desired, observed, &plan, &ActionOutcome::Nothing, NOW)
}

/// Formats a condition as `STATUS REASON: MESSAGE`.
fn condition(status: &EtcdClusterStatus, kind: &str) -> String {
    let it = status.conditions.iter().find(|it| it.type_ == kind).expect(kind);
    format!("{} {}: {}", it.status, it.reason, it.message)
}

#[track_caller]
fn assert_condition(cluster: &Cluster, kind: &str, start: &str) -> String {
    let text = condition(&status(cluster), kind);
    assert!(text.starts_with(start), "{kind}={text}");
    text
}

fn change_storage_class((desired, observed): &mut Cluster) {
    desired.storage_class = Some("fsat".to_owned());
    let annotations = &mut desired.claims.annotations;
    annotations.insert(PVC_REPLACEMENT_ALLOWED_ANNOTATION.to_owned(), "uid".to_owned());
    for (ordinal, claim) in &mut observed.claims {
        claim.class = Some(if *ordinal < 3 { "slow" } else { "fsat" }.to_owned());
    }
}

#[test]
fn every_pending_edit_makes_ready_false_whatever_the_operator_is_doing() {
    let edits: [fn(&mut Cluster); 4] = [
        change_storage_class,
        |(desired, _)| desired.size = 5,
        |(desired, _)| desired.postponed_version = "3.5.26".parse().ok(),
        |(_, observed)| observed.certificates = Certificates::unavailable("no key".into()).state,
    ];
    let circumstances: [fn(&mut Cluster); 4] = [
        |_| (),
        |(desired, _)| desired.paused = true,
        |(desired, _)| desired.maintenance = Some(Maintenance::default()),
        |(_, observed)| drop(observed.reports.insert(2, Err("timed out".to_owned()))),
    ];
    for circumstance in circumstances {
        let mut unedited = running(THREE);
        circumstance(&mut unedited);
        assert_condition(&unedited, READY, "True Running");
        for edit in edits {
            let mut cluster = unedited.clone();
            edit(&mut cluster);
            assert_condition(&cluster, READY, "False");
        }
    }
}

#[test]
fn a_rejected_edit_makes_ready_false_while_a_member_is_down_or_the_cluster_is_stopped() {
    for mut cluster in [running(&format!("{THREE} down")), read("want 0 on 3.5.21 bootstrapped")] {
        cluster.0.refused = Some("a typo".to_owned());
        assert_condition(&cluster, READY, "False InvalidSpec: a typo");
    }
}

#[test]
fn a_rejected_certificate_makes_ready_false() {
    let mut cluster = running(THREE);
    cluster.1.certificates = Certificates::unavailable("no key".into()).state;
    cluster.1.certificates.as_mut().expect("a state").not_after = Some(jiff::Timestamp::MAX);
    assert_condition(&cluster, READY, "False Refused");
}

#[test]
fn a_spare_learner_is_normal_progress_until_its_pvc_stays_unbound() {
    let mut cluster = running(&format!("{THREE}\n demo-3 learner"));
    change_storage_class(&mut cluster);
    assert_condition(&cluster, READY, "False Scaling");
    assert_eq!(status(&cluster).phase, Phase::Scaling);

    let (claim, pod) = (cluster.1.claims[&3].clone(), cluster.1.pods.get_mut(&3).expect("a pod"));
    pod.not_running_reason =
        Some("Unschedulable: pod has unbound immediate PersistentVolumeClaims".into());
    cluster.1.claims.insert(3, ClaimView { bound: false, ..claim });
    let ready = assert_condition(&cluster, READY, "False LearnerStarting");
    assert!(ready.contains("Check that StorageClass fsat exists"), "{ready}");

    cluster.1.pods.remove(&3);
    let progressing = assert_condition(&cluster, PROGRESSING, "True LearnerStarting");
    assert!(progressing.ends_with("it has no pod"), "{progressing}");
}

#[test]
fn ready_names_what_blocks_progress() {
    let mut new = read("want 3 on 3.5.21");
    let (kind, name, owner) = ("Service".into(), "demo-client".into(), "nothing".into());
    new.1.unowned_objects.push(UnownedObject { kind, name, owner, is_from_earlier_cluster: false });
    assert_condition(&new, READY, "False ObjectNotOwned");

    let mut rollout = running(&format!("{THREE} outdated"));
    assert_condition(&rollout, READY, "False Upgrading");
    let (what, why) = ("apply StatefulSet demo".to_owned(), "denied".to_owned());
    let refused =
        Plan { waiting: Some(Waiting::KubernetesRefuses { what, why }), ..Plan::default() };
    let told =
        report::compute_status(&rollout.0, &rollout.1, &refused, &ActionOutcome::Nothing, NOW);
    assert!(condition(&told, READY).starts_with("False KubernetesRefuses"));
    rollout.0.paused = true;
    assert_condition(&rollout, READY, "False Paused");

    let guest =
        "want 3 on 3.5.21 bootstrapped\n guest\n other etcd0 leader\n demo-0 learner started old";
    assert_condition(&read(guest), READY, "False OthersStay");
    let mut recovering = running(LOST);
    recovering.0.recovery_token = Some("c/1".to_owned());
    assert_condition(&recovering, READY, "False Recovering");
}

const LOST: &str = "want 3 on 3.5.21 bootstrapped\n demo-0 voter alone\n demo-1 voter down\n \
    claim 1 other\n demo-2 voter down\n claim 2 other\n membership unknown";

#[test]
fn a_service_without_endpoints_is_unavailable_but_no_outage() {
    let mut cluster = running(THREE);
    let healthy = cluster.1.status.clone();
    cluster.1.client_service_problem = Some("no member's pod is Ready");
    assert_condition(&cluster, AVAILABLE, "False NoEndpoints");
    assert_condition(&cluster, READY, "False NoEndpoints");
    assert_condition(&cluster, DEGRADED, "False");
    let mut without = status(&cluster);
    assert_eq!(report::transitions(&healthy, &without), []);
    assert_eq!(report::transitions(&without, &healthy), []);
    let formed = report::transitions(&EtcdClusterStatus::default(), &without);
    assert_eq!(formed.iter().map(|it| &it.reason).collect::<Vec<_>>(), ["ClusterFormed"]);

    // An outage that follows is timed from its own start.
    without.conditions[0].last_transition_time.0 = NOW - SignedDuration::from_hours(1);
    let mut lost = read(LOST);
    lost.1.status = without;
    assert!(assert_condition(&lost, DEGRADED, "True").contains("recover-quorum"));
    assert_eq!(status(&lost).conditions[0].last_transition_time.0, NOW);
}

#[test]
fn a_new_voter_that_does_not_serve_yet_is_no_fault_at_first() {
    let mut cluster = running(&format!("{THREE}\n demo-3 voter down unready"));
    cluster.0.size = 4;
    cluster.1.status.phase = Phase::Scaling;
    cluster.1.pods.get_mut(&3).expect("a pod").joined = true;
    assert_condition(&cluster, DEGRADED, "False Starting");
    assert_condition(&cluster, READY, "False Scaling");
    cluster.1.pods.get_mut(&3).expect("a pod").started = Some(NOW - SignedDuration::from_mins(1));
    assert_condition(&cluster, DEGRADED, "True MemberUnhealthy");
}

#[test]
fn etcds_usual_delay_between_additions_is_not_called_an_error() {
    let (desired, observed) = running(&THREE.replace("want 3", "want 5"));
    let (action, why) = (Action::AddLearner { ordinal: 3 }, EtcdCallError::UnhealthyCluster.into());
    let outcome = ActionOutcome::NotNow { action, why };
    let told = report::compute_status(&desired, &observed, &Plan::default(), &outcome, NOW);
    assert!(condition(&told, PROGRESSING).contains("will add member demo-3 as learner once"));
    assert!(condition(&told, READY).starts_with("False Scaling"));
}

#[test]
fn ready_pods_that_the_operator_cannot_reach_point_to_network_policies() {
    let block = |mut cluster: Cluster, are_pods_ready| {
        cluster.1.reports.values_mut().for_each(|it| *it = Err("request timed out".to_owned()));
        cluster.1.pods.values_mut().for_each(|pod| pod.is_served = are_pods_ready);
        cluster.1.membership = Membership::Unknown { why: "no answer".to_owned() };
        cluster
    };
    let mut new = read(THREE);
    new.1.status.conditions = status(&read("want 3 on 3.5.21")).conditions;
    for (cluster, reason) in [(new, "FirstMembersStarting"), (running(THREE), "MembershipUnknown")]
    {
        for is_ready in [true, false] {
            let start = format!("True {reason}");
            let text = assert_condition(&block(cluster.clone(), is_ready), PROGRESSING, &start);
            assert_eq!(text.contains("NetworkPolicy"), is_ready, "{text}");
        }
        // The plugin reaches the members through the API server.
        let status = status(&block(cluster.clone(), true));
        let text = explain(&(cluster.0, Observed { status, ..cluster.1 }));
        assert!(text.contains("NetworkPolicy") && text.contains("follows demo-0"), "{text}");
    }
}

fn explain((desired, observed): &Cluster) -> String {
    Explanation::from_plan(desired, observed, &plan(desired, observed, NOW)).to_string()
}

#[test]
fn explain_describes_an_outage_without_connection_errors() {
    let mut cluster = running(&format!("{}\n pod 3", LOST.replace("down", "dead")));
    cluster.1.status.kept_volumes.push("pv-3".to_owned());
    let text = explain(&cluster);
    for part in ["etcd is not running", "demo-3 was not a voter", "PersistentVolumes pv-3"] {
        assert!(text.contains(part), "{part} in {text}");
    }
    let text = explain(&running("want 1 on 3.5.21 bootstrapped\n demo-0 leader withdrawn 5s"));
    assert!(text.contains("etcd has quorum") && text.contains("fails linearizable"), "{text}");
}

#[test]
fn members_that_had_a_leader_a_moment_ago_are_not_restarted_as_isolated() {
    let sketch = "want 3 on 3.5.21 bootstrapped\n demo-0 voter alone withdrawn 15s old\n \
        demo-1 voter alone withdrawn 15s old\n demo-2 voter down silent 60s\n membership unknown";
    let restarts = |(desired, observed): Cluster| plan(&desired, &observed, NOW).action.is_some();
    assert!(restarts(read(&format!("{sketch}\n unavailable 10s"))));
    assert!(!restarts(read(&format!("{sketch}\n unavailable 3s"))));
    assert!(!restarts(running(sketch)));
    let slow = "want 3 on 3.5.21 bootstrapped\n demo-0 leader withdrawn 15s\n \
        demo-1 voter withdrawn 15s\n demo-2 voter alone withdrawn 15s";
    assert!(!restarts(read(slow)));
}

#[test]
fn explain_says_when_no_shard_manages_the_cluster() {
    for (lease, is_reported) in [("none", true), ("shard-a", false)] {
        let (desired, mut observed) = running(THREE);
        observed.status.shard_lease = Some(lease.to_owned());
        let plan = plan(&desired, &observed, NOW);
        let text = Explanation::from_plan(&desired, &observed, &plan).to_string();
        assert_eq!(text.contains("no shard manages"), is_reported, "{text}");
    }
}
