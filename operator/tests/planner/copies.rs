//! Tests that the operator never destroys a needed copy of the data.

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::Time};
use operator::{
    execute::ActionOutcome,
    observe::{DeletedClusterWithRetainedPvcs, Observed, UnownedObject, VolumeReachability},
    plan::{
        Action, DataLossEvidence, Plan, RemovalReason, RestartReason,
        audit::{AuditFinding, audit},
        plan,
    },
    report,
    validate::Desired,
};

use super::{
    check,
    repair::third,
    sketch::{NOW, print, read},
};

fn audited_plan_summary(desired: &Desired, observed: &Observed) -> String {
    let plan = plan(desired, observed, NOW);
    assert_eq!(audit(desired, observed, &plan), []);
    print(&plan)
}

#[test]
fn a_volume_that_is_being_deleted_still_holds_a_copy() {
    check(
        "want 1 on 3.5.21 bootstrapped
         demo-0 leader outdated
         claim 0 gone
         candidate 1",
        "2 pods, 1 configs, add member 1 as learner",
    );
    check(
        "want 3 on 3.5.21 bootstrapped
         pod 0
         claim 0 gone
         demo-1 voter old
         claim 1 gone
         demo-2 leader old
         claim 2 gone",
        "3 pods, 2 configs, restart the pod of member 0: the pod was created for an earlier member with the same name",
    );
}

#[test]
fn member_with_a_deleted_pvc_is_removed_after_its_replacement_joins() {
    third(
        "demo-2 voter\n claim 2 gone\n candidate 3",
        "4 pods, 3 configs, add member 3 as learner",
    );
    third(
        "demo-2 voter\n claim 2 gone\n demo-3 learner",
        "4 pods, 4 configs, nothing to do; waits: LearnerStarting",
    );
    third(
        "demo-2 voter\n claim 2 gone\n demo-3 voter",
        "4 pods, 4 configs, remove member 2 to replace it: its volume is being deleted",
    );
    check(
        "want 1 on 3.5.21 bootstrapped
         demo-0 leader
         claim 0 gone
         demo-1 voter",
        "2 pods, 2 configs, move leadership from member 0 to member 1",
    );
    third("demo-3 voter\n candidate 2", "4 pods, 3 configs, add member 2 as learner");
}

/// The image may be the only problem, and a new pod would start without the data.
#[test]
fn pod_with_a_deleted_pvc_gets_its_image_updated_in_place() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter down pending ErrImagePull
         claim 2 gone",
    );
    let pod = observed.pods.get_mut(&2).expect("a pod");
    (pod.template, pod.node) = (Some("edited".into()), Some("there".into()));
    pod.image = Some("nobody/has:it".into());
    assert_eq!(
        audited_plan_summary(&desired, &observed),
        "3 pods, 3 configs, update the image of member 2 in its existing pod. The member's PVC is being deleted, so recreating the pod would lose the data"
    );
    observed.pods.get_mut(&2).expect("a pod").image = Some(desired.image.clone());
    assert_eq!(
        audited_plan_summary(&desired, &observed),
        "3 pods, 3 configs, nothing to do; waits: VolumeClaimTerminating"
    );
}

#[test]
fn member_that_lost_its_volume_is_removed_first() {
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 voter
         demo-1 leader
         demo-2 voter
         demo-3 voter
         claim 0 other
         claim 2 gone",
        "4 pods, 4 configs, remove member 0 to replace it: its volume is being deleted",
    );
}

#[test]
fn pod_with_a_deleted_pvc_is_not_restarted() {
    // The container was killed twice and is in backoff. The kubelet will restart it with its data.
    let (desired, mut observed) = read(
        "want 1 on 3.5.21 bootstrapped
         demo-0 voter dead crashes 2
         claim 0 gone
         membership unknown",
    );
    let pod = observed.pods.get_mut(&0).expect("a pod");
    let exit = pod.last_exit.as_mut().expect("an exit");
    (exit.code, exit.ran) = (137, Some(SignedDuration::from_mins(9)));
    assert_eq!(
        audited_plan_summary(&desired, &observed),
        "1 pods, 1 configs, nothing to do; waits: MembershipUnknown"
    );
    observed.claims.get_mut(&0).expect("a claim").terminating = false;
    assert!(audited_plan_summary(&desired, &observed).contains("restart the pod of member 0"));
}

#[test]
fn audit_flags_removing_or_restarting_a_member_with_a_deleted_pvc() {
    let (desired, observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter
         claim 2 gone",
    );
    let found = |action| {
        let plan = Plan { action: Some(action), ..Plan::default() };
        audit(&desired, &observed, &plan)
    };
    let remove = Action::RemoveMember {
        ordinal: 2,
        id: 0x12,
        why: RemovalReason::DataLost(DataLossEvidence::VolumeGoing),
    };
    assert_eq!(found(remove), [AuditFinding::Copies { id: 0x12, left: 2, wanted: 3 }]);
    let restart = Action::RestartPod { ordinal: 2, uid: "p".into(), why: RestartReason::Stranded };
    assert_eq!(found(restart), [AuditFinding::DataGoesWithPod(2)]);
}

#[test]
fn terminating_member_without_its_pvc_does_not_count_as_a_copy() {
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 voter terminating
         claim 0 other
         demo-1 leader
         demo-2 voter
         demo-3 voter
         demo-4 voter",
        "5 pods, 5 configs, nothing to do; waits: MemberUnhealthy",
    );
}

#[test]
fn scale_down_removes_unreachable_members_first() {
    check(
        "want 3 on 3.5.21
         demo-0 leader
         demo-1 voter
         demo-2 voter down
         demo-3 voter down
         demo-4 voter",
        "5 pods, 5 configs, remove member 3",
    );
    let one_dead = |silent: &str| {
        format!(
            "want 3 on 3.5.21 bootstrapped
             demo-0 leader
             demo-1 voter down silent {silent}
             demo-2 voter
             demo-3 voter
             demo-4 voter"
        )
    };
    check(&one_dead("90s"), "5 pods, 5 configs, remove member 1");
    // The member's node may be rebooting.
    check(&one_dead("10s"), "5 pods, 5 configs, nothing to do; waits: MemberUnhealthy");
}

#[test]
fn one_start_without_data_is_no_proof_of_a_loss() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter down says no-data",
    );
    let pod = observed.pods.get_mut(&2).expect("a pod");
    pod.not_running_reason = None;
    let line = audited_plan_summary(&desired, &observed);
    assert!(line.ends_with("nothing to do; waits: MemberUnhealthy"), "{line}");
    observed.pods.get_mut(&2).expect("a pod").restarts = 1;
    assert!(audited_plan_summary(&desired, &observed).contains("remove member 2 to replace it"));
}

#[test]
fn full_disk_is_not_data_loss() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter down silent 7200s crashes 40",
    );
    let pod = observed.pods.get_mut(&2).expect("a pod");
    let exit = pod.last_exit.as_mut().expect("an exit");
    exit.message = r#"{"level":"fatal","msg":"failed to save Raft hard state and entries","error":"write /var/lib/etcd/12/member/wal/0.tmp: no space left on device"}"#.into();
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(plan.action, None);
    let told = plan.waiting.expect("a reason").to_string();
    assert!(told.contains("raise spec.storage.size"), "{told}");
}

#[test]
fn pvc_without_its_volume_is_data_loss() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter down silent 600s pending away",
    );
    assert!(!audited_plan_summary(&desired, &observed).contains("remove"));
    observed.claims.get_mut(&2).expect("a claim").home = VolumeReachability::Gone;
    assert!(audited_plan_summary(&desired, &observed).contains("remove member 2 to replace it"));
}

#[test]
fn cluster_resuming_from_size_0_is_not_reported_as_lost() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         replicas 0
         demo-0 voter down
         demo-1 voter down
         demo-2 voter down
         membership unknown
         unavailable 36000s",
    );
    observed.pods.clear();
    observed.reports.clear();
    observed.status.conditions[0].reason = "Stopped".into();
    let first = plan(&desired, &observed, NOW);
    let told = first.waiting.as_ref().expect("a reason").to_string();
    assert!(!told.contains("delete the EtcdCluster"), "{told}");
    let status = report::compute_status(&desired, &observed, &first, &ActionOutcome::Nothing, NOW);
    assert_eq!(status.conditions[0].reason, "Resuming");
}

const QUORUM_OUTAGE: &str = "want 3 on 3.5.21 bootstrapped
     word c/1
     demo-0 voter alone index 42
     demo-1 voter down silent 90s
     demo-2 voter down silent 90s
     membership unknown
     unavailable 90s";

#[test]
fn approval_after_quorum_returns_does_not_apply_to_the_next_outage() {
    let (desired, observed) = read(
        "want 3 on 3.5.21 bootstrapped
         word c/1
         demo-0 leader
         demo-1 voter
         demo-2 voter",
    );
    let status = |observed: &Observed| {
        let plan = plan(&desired, observed, NOW);
        report::compute_status(&desired, observed, &plan, &ActionOutcome::Nothing, NOW)
    };
    let told = status(&observed);
    assert_eq!(told.unused_approvals, 1);
    assert!(
        report::transitions(&observed.status, &told).iter().any(|it| it.reason == "ApprovalUnused")
    );
    let (desired, mut outage) = read(QUORUM_OUTAGE);
    assert!(audited_plan_summary(&desired, &outage).contains("forced"));
    outage.status.unused_approvals = 1;
    let plan = plan(&desired, &outage, NOW);
    assert!(!print(&plan).contains("forced"));
    let told = plan.waiting.expect("a reason").to_string();
    assert!(told.contains("recover-quorum=c/2"), "{told}");
}

/// The operator did not observe the quorum returning in between, but the Raft index shows that it did.
#[test]
fn an_approval_does_not_count_for_an_outage_that_began_after_it() {
    let (desired, mut observed) = read(QUORUM_OUTAGE);
    observed.status.lost_at_index = Some(42);
    assert!(audited_plan_summary(&desired, &observed).contains("forced"));
    observed.status.lost_at_index = Some(41);
    let plan = plan(&desired, &observed, NOW);
    assert!(!print(&plan).contains("forced"));
    let status = report::compute_status(&desired, &observed, &plan, &ActionOutcome::Nothing, NOW);
    assert_eq!(status.unused_approvals, 1);
    assert_eq!(status.lost_at_index, Some(42));
}

/// If quorum is lost during an observation, the majority may have committed one more entry.
#[test]
fn approval_applies_to_an_outage_that_began_during_an_observation() {
    let (approved, mut observed) = read(QUORUM_OUTAGE);
    observed.status.lost_at_index = Some(41);
    let desired = Desired { recovery_token: None, ..approved.clone() };
    let plan = plan(&desired, &observed, NOW);
    observed.status =
        report::compute_status(&desired, &observed, &plan, &ActionOutcome::Nothing, NOW);
    assert_eq!(observed.status.lost_at_index, Some(42));
    assert!(audited_plan_summary(&approved, &observed).contains("forced"));
}

#[test]
fn a_member_that_was_restarted_without_a_majority_is_a_survivor() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 voter down
         demo-1 voter down
         claim 1 other
         demo-2 voter down
         claim 2 other
         membership unknown",
    );
    observed.applied_index_of_starting_members = [(0, 42)].into();
    let told = plan(&desired, &observed, NOW).waiting.expect("a reason");
    let told = told.to_string();
    assert!(told.contains("demo-0 has its data (not serving clients)"), "{told}");
    assert!(told.contains("recover-quorum=c/1"), "{told}");
    let asked = Desired { recovery_token: Some("c/1".into()), ..desired };
    observed.config = plan(&asked, &observed, NOW).config;
    observed.stateful_set.as_mut().expect("a StatefulSet").wal_commit_image =
        Some("operator:1".into());
    let restart = "restart the pod of member 0: the approved quorum recovery makes this member a cluster of its own";
    assert!(audited_plan_summary(&asked, &observed).contains(restart));
    // The replacement pod reads the new configuration and is not restarted again.
    observed.pods.get_mut(&0).expect("a pod").uid = "its successor".into();
    crate::wal_commit::add_init_container(&mut observed);
    assert!(!audited_plan_summary(&asked, &observed).contains(restart));
}

#[test]
fn volumes_left_by_a_recovery_are_retained() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         recovered 1
         demo-0 leader
         claim 1
         claim 2",
    );
    let first = audited_plan_summary(&desired, &observed);
    assert!(!first.contains("delete the volume"), "{first}");
    assert!(first.contains("keep volume"), "{first}");
    for claim in observed.claims.values_mut() {
        claim.kept = Some(operator::observe::DroppedMemberDataRetention::Volume);
    }
    assert!(audited_plan_summary(&desired, &observed).contains("delete the PVC of member 1"));
    for claim in observed.claims.values_mut() {
        claim.kept = Some(operator::observe::DroppedMemberDataRetention::Claim);
    }
    let kept = observed.claims[&1].clone();
    super::sketch::add_candidate(&mut observed, 1);
    observed.claims.insert(1, kept);
    assert!(audited_plan_summary(&desired, &observed).contains("add member 1 as learner"));
}

#[test]
fn volumes_are_retained_before_force_new_cluster() {
    let (desired, mut observed) = read(QUORUM_OUTAGE);
    observed.config = plan(&desired, &observed, NOW).config;
    for ordinal in [1, 2] {
        let line = audited_plan_summary(&desired, &observed);
        assert!(line.contains(&format!("of member {ordinal} even if")), "{line}");
        let claim = observed.claims.get_mut(&ordinal).expect("a claim");
        claim.kept = Some(operator::observe::DroppedMemberDataRetention::Volume);
    }
    assert!(!audited_plan_summary(&desired, &observed).contains("keep volume"));
}

#[test]
fn nothing_is_created_while_an_unowned_object_conflicts() {
    let (desired, mut observed) = read("want 1 on 3.5.21");
    observed.unowned_objects = vec![UnownedObject {
        is_from_earlier_cluster: false,
        kind: "ConfigMap".into(),
        name: "demo-config".into(),
        owner: "another owner".into(),
    }];
    assert_eq!(
        audited_plan_summary(&desired, &observed),
        "as they are pods, config as is, nothing to do; waits: ObjectNotOwned"
    );
}

#[test]
fn unrelated_config_map_keys_are_not_counted_as_members() {
    let (desired, mut observed) = read("want 1 on 3.5.21\n replicas 1");
    let mut files = plan(&desired, &observed, NOW).config.expect("files");
    files.insert("app.conf".into(), "x".into());
    observed.config = Some(files);
    assert!(audited_plan_summary(&desired, &observed).starts_with("1 pods, 1 configs new"));
    observed.config = None;
    observed.stateful_set.as_mut().expect("a set").replicas = 130;
    assert!(audited_plan_summary(&desired, &observed).starts_with("9 pods"));
}

#[test]
fn bootstrap_waits_while_an_earlier_clusters_volumes_exist() {
    let (desired, mut observed) = read("want 3 on 3.5.21");
    observed.deleted_cluster = Some(DeletedClusterWithRetainedPvcs {
        uid: "77".into(),
        claims: vec!["data-77-demo-0".into()],
    });
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(
        print(&plan),
        "as they are pods, config as is, nothing to do; waits: EarlierClusterKept"
    );
    let told = plan.waiting.expect("a reason").to_string();
    assert!(told.contains("etcd.etcd.io/start-empty=77"), "{told}");
}

#[test]
fn pods_that_a_newer_release_has_made_are_left_as_they_are() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader outdated
         demo-1 voter outdated
         demo-2 voter outdated
         set outdated",
    );
    let set = observed.stateful_set.as_mut().expect("a set");
    set.rendering = operator::resources::stateful_set::POD_TEMPLATE_RENDERER_VERSION + 1;
    assert_eq!(
        audited_plan_summary(&desired, &observed),
        "3 pods, 3 configs, nothing to do; waits: ManagedByNewerOperator"
    );
}

/// A clock that is ahead, or an earlier period of unavailability, must not shorten the time that nodes get to return.
#[test]
fn recovery_waits_for_members_that_just_became_unreachable() {
    let (desired, mut observed) = read(&QUORUM_OUTAGE.replace("silent 90s", "silent 20s"));
    assert!(!audited_plan_summary(&desired, &observed).contains("forced"));
    for member in &mut observed.status.members {
        member.last_seen = Some(Time(NOW - SignedDuration::from_secs(61)));
    }
    assert!(audited_plan_summary(&desired, &observed).contains("forced"));
}

/// The user removed the finalizer from a terminating PVC, and the StatefulSet controller created a new one.
#[test]
fn pvc_recreated_under_a_running_pod_is_not_recorded_as_its_volume() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter\n claim 2 other\n candidate 3",
    );
    observed.claims.get_mut(&2).expect("a claim").created = Some(NOW);
    let plan = plan(&desired, &observed, NOW);
    assert!(print(&plan).contains("add member 3 as learner"));
    let status = report::compute_status(&desired, &observed, &plan, &ActionOutcome::Nothing, NOW);
    assert_eq!(status.members[2].volume.as_deref(), Some("u"));
}

/// A killed member can report an older applied index although its database has the last entry's writes.
#[test]
fn of_two_survivors_the_one_with_the_later_revision_is_taken() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         word c/1
         demo-0 voter down silent 90s
         demo-1 voter down silent 90s
         demo-2 voter down silent 90s
         membership unknown
         unavailable 90s",
    );
    observed.applied_index_of_starting_members = [(0, 14), (1, 13)].into();
    observed.revisions = [(0, 6), (1, 7)].into();
    let config = plan(&desired, &observed, NOW).config.expect("a file");
    assert_eq!(config.keys().collect::<Vec<_>>(), ["demo-1.yaml"]);
}

#[test]
fn failed_volume_expansion_can_be_reverted() {
    let (mut desired, mut observed) = read("want 1 on 3.5.21 bootstrapped\n demo-0 leader");
    let claim = observed.claims.get_mut(&0).expect("a claim");
    claim.requested = Some(Quantity("100Ti".into()));
    claim.capacity = Some(Quantity("1Gi".into()));
    assert_eq!(audited_plan_summary(&desired, &observed), "1 pods, 1 configs, nothing to do");
    desired.storage_size = Quantity("2Gi".into());
    assert!(
        audited_plan_summary(&desired, &observed).contains("grow the volume of member 0 to 2Gi")
    );
}

/// A full disk may have caused the quorum loss.
#[test]
fn volumes_grow_during_a_recovery_too() {
    let text = "want 3 on 3.5.21 bootstrapped\n recovered 1\n demo-0 leader recovery-1 terminating";
    let (mut desired, observed) = read(text);
    desired.storage_size = Quantity("2Gi".into());
    let planned = audited_plan_summary(&desired, &observed);
    assert!(planned.contains("grow the volume of member 0"), "{planned}");
}

#[test]
fn a_cluster_stops_once_its_data_outlives_its_pods() {
    let stop = |members: &str, expected: &str| {
        let (desired, observed) = read(&format!("want 0 on 3.5.21 bootstrapped\n {members}"));
        assert_eq!(audited_plan_summary(&desired, &observed), expected, "{members}");
    };
    stop(
        "demo-0 leader\n claim 0 gone\n candidate 1",
        "2 pods, 1 configs, add member 1 as learner",
    );
    stop(
        "demo-0 leader\n claim 0 gone\n demo-1 voter",
        "2 pods, 2 configs, move leadership from member 0 to member 1",
    );
    stop("demo-0 leader\n demo-1 voter", "0 pods, 2 configs, nothing to do; waits: Stopping");
    for (silent, reason) in [
        ("leader", "MembershipUnknown"),
        ("leader down crashes 1", "MembershipUnknown"),
        ("leader dead", "QuorumLost"),
    ] {
        stop(
            &format!("demo-0 {silent}\n claim 0 gone\n membership unknown"),
            &format!("1 pods, 1 configs, nothing to do; waits: {reason}"),
        );
    }
}

#[test]
fn unneeded_learner_is_removed() {
    check(
        "want 1 on 3.5.21 bootstrapped
         demo-0 voter
         claim 0 gone
         demo-1 leader
         demo-2 voter
         demo-3 learner",
        "4 pods, 4 configs, remove member 3",
    );
}

#[test]
fn only_durable_copy_is_kept_while_a_voter_is_down() {
    check(
        "want 0 on 3.5.21 bootstrapped
         demo-0 leader
         claim 0 gone
         demo-1 voter
         claim 1 gone
         demo-2 voter down
         claim 2 gone
         demo-3 learner",
        "4 pods, 4 configs, nothing to do; waits: LearnerStarting",
    );
}

/// Either member may return with its data, and only one of them is surplus.
#[test]
fn scale_down_waits_to_see_which_of_two_silent_members_is_dead() {
    let action = |low: &str, high: &str| {
        let (desired, observed) = read(&format!(
            "want 4 on 3.5.21 bootstrapped
             demo-0 voter {low}\n demo-1 leader\n demo-2 voter\n demo-3 voter\n demo-4 voter {high}"
        ));
        plan(&desired, &observed, NOW).action
    };
    let (down, dead) = ("down silent 1s", "down silent 90s");
    assert_eq!(action("terminating", down), None);
    assert_eq!(action(down, down), None);
    assert!(matches!(action(dead, down), Some(Action::RemoveMember { ordinal: 0, .. })));
    assert!(matches!(action(dead, dead), Some(Action::RemoveMember { ordinal: 4, .. })));
    assert!(matches!(action("", down), Some(Action::RemoveMember { ordinal: 4, .. })));
}

#[test]
fn a_rebuilt_status_does_not_make_a_silent_member_count_as_dead() {
    let (desired, mut observed) = read(
        "want 4 on 3.5.21 bootstrapped
         demo-0 voter down silent 1s\n demo-1 leader\n demo-2 voter\n demo-3 voter\n demo-4 voter",
    );
    let minute = jiff::SignedDuration::from_mins(1);
    observed.pods.get_mut(&0).expect("a pod").created = Some(NOW - minute * 60);
    let member = &mut observed.status.members[0];
    (member.last_seen, member.version) = (None, None);
    let condition = serde_json::json!({
        "type": "Available", "status": "True", "reason": "", "message": "", "lastTransitionTime": NOW,
    });
    observed.status.conditions = vec![serde_json::from_value(condition).expect("a condition")];
    assert_eq!(plan(&desired, &observed, NOW).action, None);
    let later = plan(&desired, &observed, NOW + minute).action;
    assert!(matches!(later, Some(Action::RemoveMember { ordinal: 0, .. })), "{later:?}");
}

#[test]
fn a_learner_whose_volume_loses_its_node_before_it_starts_is_replaced() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 learner old since 400s pending no-node",
    );
    let learner = observed.status.members.last_mut().expect("the learner");
    (learner.volume, learner.version, learner.last_seen) = (None, None, None);
    let why = RemovalReason::DataLost(DataLossEvidence::VolumeUnreachable);
    let removal = Some(Action::RemoveMember { ordinal: 2, id: 0x12, why });
    for (home, expected) in [(VolumeReachability::There, None), (VolumeReachability::Gone, removal)]
    {
        observed.claims.get_mut(&2).expect("a PVC").home = home;
        assert_eq!(plan(&desired, &observed, NOW).action, expected);
    }
}
