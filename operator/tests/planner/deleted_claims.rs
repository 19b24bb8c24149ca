//! Tests for members whose PVC is deleted before the status has recorded it, or before their pod has started.

use jiff::SignedDuration;
use operator::{
    api::EtcdClusterStatus,
    execute::ActionOutcome,
    observe::{ClaimView, DroppedMemberDataRetention, Membership, Observed, PodView},
    plan::{Action, Precondition, RestartReason, Task, audit::audit, plan},
    report,
    validate::Desired,
};

use crate::{
    lost_ca::with_lost_ca,
    sketch::{NOW, read},
};

const THREE_MEMBERS: &str = "want 3 on 3.5.21 bootstrapped
                     demo-0 leader
                     demo-1 voter
                     demo-2 voter old";

pub(super) fn audited_action(desired: &Desired, observed: &Observed) -> Option<Action> {
    let plan = plan(desired, observed, NOW);
    assert_eq!(audit(desired, observed, &plan), []);
    plan.action
}

fn planned_status(desired: &Desired, observed: &Observed) -> EtcdClusterStatus {
    report::compute_status(
        desired,
        observed,
        &plan(desired, observed, NOW),
        &ActionOutcome::Nothing,
        NOW,
    )
}

/// A recreated PVC that waits for its first consumer.
fn pending_claim() -> ClaimView {
    ClaimView { uid: "v".into(), created: Some(NOW), ..ClaimView::default() }
}

/// Force-deletes the PVC of member 1 before the status has recorded it.
fn force_delete(observed: &mut Observed, is_recreated: bool) {
    observed.status.members[1].volume = None;
    observed.claims.remove(&1);
    observed.claims.extend(is_recreated.then(|| (1, pending_claim())));
}

#[test]
fn the_claim_is_recorded_although_the_node_clock_is_behind() {
    for recorded in [None, Some("earlier".to_owned())] {
        let (desired, mut observed) = read(THREE_MEMBERS);
        let pod = observed.pods.get_mut(&1).expect("a pod");
        (pod.created, pod.started) = (Some(NOW), Some(NOW - SignedDuration::from_mins(2)));
        // The StatefulSet controller may create the first PVC after the pod.
        let delay = SignedDuration::from_secs(i64::from(recorded.is_none()));
        observed.claims.get_mut(&1).expect("a claim").created = Some(NOW + delay);
        observed.status.members[1].volume = recorded;
        assert_eq!(planned_status(&desired, &observed).members[1].volume.as_deref(), Some("u"));
    }
}

#[test]
fn a_member_without_a_usable_claim_gets_a_replacement_once_the_api_server_confirms_it() {
    for is_recreated in [false, true] {
        let (desired, mut observed) = read(THREE_MEMBERS);
        force_delete(&mut observed, is_recreated);
        super::sketch::add_candidate(&mut observed, 3);
        let action = audited_action(&desired, &observed).expect("an action");
        assert_eq!(action, Action::AddLearner { ordinal: 3 });
        assert_eq!(
            action.preconditions(&observed),
            [Precondition::HaveSameData, Precondition::LacksClaim(1)]
        );
        assert_eq!(planned_status(&desired, &observed).members[1].volume, None);
    }
}

#[test]
fn the_member_without_a_usable_claim_is_removed_and_not_the_highest_ordinal() {
    for is_recreated in [false, true] {
        let (desired, mut observed) = read(&format!("{THREE_MEMBERS}\n demo-3 voter"));
        force_delete(&mut observed, is_recreated);
        let action = audited_action(&desired, &observed);
        assert!(matches!(action, Some(Action::RemoveMember { ordinal: 1, .. })), "{action:?}");
    }
}

#[test]
fn the_last_durable_copy_is_kept_while_the_only_voter_stops_on_a_deleted_claim() {
    let deleted_again = ClaimView { terminating: true, ..pending_claim() };
    for copy in ["demo-1 learner", "demo-1 learner started", "claim 1"] {
        for claim in [None, Some(pending_claim()), Some(deleted_again.clone())] {
            let (desired, mut observed) = read(&format!(
                "want 1 on 3.5.21 bootstrapped\n demo-0 leader terminating\n {copy}"
            ));
            observed.claims.remove(&0);
            observed.claims.extend(claim.map(|claim| (0, claim)));
            assert_eq!(audited_action(&desired, &observed), None, "{copy}");
        }
    }
}

#[test]
fn a_former_members_volume_is_retained_if_no_voter_has_an_intact_claim() {
    let (desired, mut observed) =
        read("want 1 on 3.5.21 bootstrapped\n demo-0 leader\n claim 0 gone\n claim 1");
    observed.claims.get_mut(&1).expect("a claim").data_of = "c/11/u/3.5.21".parse().ok();
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::KeepVolume { ordinal: 1, .. })), "{action:?}");
}

#[test]
fn a_cluster_is_not_ready_while_a_member_with_a_deleted_claim_waits_for_its_replacement() {
    let (desired, mut observed) = read(THREE_MEMBERS);
    observed.status = planned_status(&desired, &observed);
    observed.claims.remove(&2);
    let status = planned_status(&desired, &observed);
    let ready = status.conditions.iter().find(|it| it.type_ == report::READY).expect("Ready");
    assert_eq!((&*ready.status, &*ready.reason), ("False", "VolumeClaimTerminating"));
}

#[test]
fn the_deleted_pvc_of_a_removed_member_is_not_reported_for_its_replacement() {
    let sketch = "want 3 on 3.5.21 bootstrapped\n demo-0 leader\n demo-1 voter\n demo-2 learner";
    let (desired, mut observed) = read(sketch);
    observed.status = planned_status(&desired, &observed);
    let created = observed.pods[&0].created;
    let pod = observed.pods.entry(2).or_default();
    (pod.running, pod.joined, pod.created) = (true, true, created);
    let claim = observed.claims.entry(2).or_default();
    (claim.terminating, claim.created) = (true, created);
    let conditions = planned_status(&desired, &observed).conditions;
    assert!(conditions.iter().all(|it| it.reason != "VolumeClaimTerminating"), "{conditions:?}");
}

#[test]
fn a_scheduled_pod_is_recreated_once_if_its_claim_was_recreated_after_it() {
    let (desired, mut observed) = read(&format!("{THREE_MEMBERS} down"));
    observed.status.members[2].volume = None;
    observed.claims.insert(2, pending_claim());
    let pod = observed.pods.get_mut(&2).expect("a pod");
    (pod.running, pod.ready, pod.started) = (false, false, None);
    assert_eq!(
        audited_action(&desired, &observed),
        None,
        "the scheduler still triggers provisioning"
    );

    observed.pods.get_mut(&2).expect("a pod").node = Some("node-1".into());
    let restart =
        Action::RestartPod { ordinal: 2, uid: "p".into(), why: RestartReason::VolumeGone };
    assert_eq!(audited_action(&desired, &observed), Some(restart));

    let claim = observed.claims.get_mut(&2).expect("a claim");
    claim.created = Some(NOW - SignedDuration::from_hours(1));
    assert_eq!(audited_action(&desired, &observed), None, "the pod is newer than the PVC");
}

#[test]
fn a_member_that_answers_keeps_its_pod_although_the_kubelet_has_not_reported_it_running() {
    let (desired, mut observed) = read(THREE_MEMBERS);
    observed.claims.remove(&2);
    observed.pods.get_mut(&2).expect("a pod").running = false;
    assert_eq!(audited_action(&desired, &observed), None);
}

fn degraded_message(desired: &Desired, observed: &Observed) -> String {
    let degraded =
        planned_status(desired, observed).conditions.into_iter().find(|it| it.type_ == "Degraded");
    degraded.expect("a condition").message
}

#[test]
fn a_lost_ca_is_repaired_around_a_member_whose_pvc_was_deleted() {
    let (desired, observed) = with_lost_ca(THREE_MEMBERS, &[2]);
    let restart = audited_action(&desired, &observed);
    assert!(matches!(restart, Some(Action::RestartPod { ordinal: 1, .. })), "{restart:?}");
    assert!(
        degraded_message(&desired, &observed).contains("`kubectl delete pod demo-2 -n default`")
    );
}

#[test]
fn last_durable_copy_is_not_isolated_from_a_majority_on_deleted_pvcs() {
    let (desired, observed) = with_lost_ca(THREE_MEMBERS, &[0, 1]);
    assert!(!matches!(audited_action(&desired, &observed), Some(Action::RestartPod { .. })));
    assert!(
        degraded_message(&desired, &observed).contains("`kubectl delete pod demo-1 -n default`")
    );
}

#[test]
fn deleting_a_pod_is_not_advised_if_no_other_copy_would_be_left() {
    let (desired, observed) = with_lost_ca(THREE_MEMBERS, &[0, 1, 2]);
    let message = degraded_message(&desired, &observed);
    assert!(message.contains("snapshot save") && !message.contains("kubectl delete"), "{message}");
}

#[test]
fn deleting_a_pod_is_advised_if_an_external_voter_has_the_data() {
    let sketch = "want 1 on 3.5.21 bootstrapped
                  guest
                  other etcd0 leader
                  demo-0 learner started old";
    let (desired, observed) = with_lost_ca(sketch, &[0]);
    let message = plan(&desired, &observed, NOW).waiting.expect("a reason").to_string();
    assert!(message.contains("`kubectl delete pod demo-0 -n default`"), "{message}");
    assert!(message.contains("loses the writes that only demo-0 has"), "{message}");
    assert!(message.contains("spec.bootstrap.restore.file"), "{message}");
}

#[test]
fn a_survivor_whose_pvc_is_deleted_during_its_recovery_is_replaced() {
    let (desired, mut observed) =
        read("want 3 on 3.5.21 bootstrapped\n demo-0 leader recovery-1 old\n recovered 1");
    observed.claims.get_mut(&0).expect("a PVC").terminating = true;
    let refreshes = plan(&desired, &observed, NOW);
    assert!(matches!(
        (refreshes.action, &refreshes.tasks[..]),
        (None, [Task::RefreshConfig { .. }])
    ));
    observed.pods.get_mut(&0).expect("a pod").refreshed = true;
    super::sketch::add_candidate(&mut observed, 1);
    assert_eq!(audited_action(&desired, &observed), Some(Action::AddLearner { ordinal: 1 }));
}

#[test]
fn the_pod_of_a_replaced_survivor_is_deleted_before_any_other_step() {
    let (desired, mut observed) =
        read("want 3 on 3.5.21 bootstrapped\n recovered 1\n demo-0 leader\n demo-2 voter\n pod 1");
    observed.pods.get_mut(&1).expect("a pod").refreshed = true;
    let action = audited_action(&desired, &observed);
    let why = RestartReason::SurvivorRemoved;
    assert_eq!(
        action,
        Some(Action::RestartPod { ordinal: 1, uid: observed.pods[&1].uid.clone(), why })
    );
}

#[test]
fn a_removed_survivor_that_still_answers_from_a_force_deleted_pvc_loses_its_pod() {
    let (desired, mut observed) = read(&format!("{THREE_MEMBERS}\n recovered 1"));
    let Membership::Known { members, .. } = &mut observed.membership else { unreachable!() };
    members.remove(1);
    observed.claims.remove(&1);
    observed.pods.get_mut(&1).expect("a pod").refreshed = true;
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::RestartPod { ordinal: 1, .. })), "{action:?}");
}

#[test]
fn a_survivor_that_forces_a_second_new_cluster_is_not_followed() {
    let is_ignored = |change: fn(&mut Observed)| {
        let (desired, mut observed) = read(
            "want 3 on 3.5.21 bootstrapped
             recovered 1
             demo-0 leader recovery-1
             demo-1 voter",
        );
        let Membership::Known { members, .. } = &mut observed.membership else { unreachable!() };
        members.truncate(1);
        change(&mut observed);
        let is_ignored = observed.discard_status_of_survivor_in_own_cluster(&desired.identity);
        assert_eq!(observed.status_response_by_ordinal(0).is_none(), is_ignored);
        is_ignored
    };
    assert!(is_ignored(|_| {}), "a voter that joined later still runs");
    assert!(!is_ignored(|it| it.status.recoveries = 0), "this is the first start with the flag");
    assert!(!is_ignored(|it| drop(it.reports.remove(&1))), "the other voter was removed");
    let remove_survivor = |it: &mut Observed| {
        it.status.members.remove(0);
        it.reports.remove(&1);
    };
    assert!(is_ignored(remove_survivor));
}

#[test]
fn a_survivor_that_loses_its_data_before_its_last_restart_is_replaced() {
    for survivor in ["dead recovery-1\n claim 2 other", "down says no-data recovery-1"] {
        let (desired, observed) = read(&format!(
            "want 3 on 3.5.21 bootstrapped
             recovered 1
             demo-0 leader
             demo-1 voter
             demo-2 voter {survivor}"
        ));
        let action = audited_action(&desired, &observed);
        let is_removal = matches!(action, Some(Action::RemoveMember { ordinal: 2, .. }));
        assert!(is_removal, "{survivor}: {action:?}");
    }
}

#[test]
fn a_voter_that_loses_its_data_does_not_block_the_last_restart_of_a_survivor() {
    for voter in ["down says no-data", "corrupt"] {
        let (desired, observed) = read(&format!(
            "want 3 on 3.5.21 bootstrapped
             recovered 1
             demo-0 leader recovery-1
             demo-1 voter
             demo-2 voter {voter}"
        ));
        let action = audited_action(&desired, &observed);
        let is_removal_step = matches!(
            action,
            Some(Action::RemoveMember { ordinal: 2, .. } | Action::KeepVolume { ordinal: 2, .. })
        );
        assert!(is_removal_step, "{voter}: {action:?}");
    }
}

#[test]
fn a_learner_that_cannot_join_does_not_hold_up_the_repair_of_a_lost_ca() {
    let sketch = format!("{}\n demo-3 learner", THREE_MEMBERS.replace("want 3", "want 4"));
    let (desired, mut observed) = with_lost_ca(&sketch, &[]);
    let crashed = PodView {
        accepted: desired.accepted.clone(),
        template: observed.pods[&0].template.clone(),
        ..PodView::default()
    };
    observed.pods.insert(3, crashed);
    observed.claims.insert(3, observed.claims[&0].clone());
    let restart = audited_action(&desired, &observed);
    assert!(matches!(restart, Some(Action::RestartPod { ordinal: 2, .. })), "{restart:?}");
}

#[test]
fn the_user_can_give_up_a_member_that_keeps_exiting_on_a_deleted_pvc() {
    let (desired, mut observed) =
        read(&THREE_MEMBERS.replace("voter old", "voter down old crashes 3"));
    observed.claims.get_mut(&2).expect("a PVC").terminating = true;
    assert_eq!(audited_action(&desired, &observed), None);
    assert!(
        degraded_message(&desired, &observed).contains("`kubectl delete pod demo-2 -n default`")
    );
}

#[test]
fn a_recovery_retains_the_volume_of_another_members_deleted_pvc() {
    let (desired, mut observed) = read(
        "want 5 on 3.5.21 bootstrapped
         word c/1
         demo-0 voter alone term 3 index 42
         demo-1 voter alone term 3 index 42
         demo-2 voter down\n claim 2 other
         demo-3 voter down\n claim 3 other
         demo-4 voter down\n claim 4 other
         claim 1 gone
         membership unknown",
    );
    observed.config = plan(&desired, &observed, NOW).config;
    let planned = plan(&desired, &observed, NOW).action;
    assert!(matches!(planned, Some(Action::KeepVolume { ordinal: 1, .. })), "{planned:?}");
}

#[test]
fn a_deleted_claim_from_a_stale_cache_does_not_replace_the_recorded_one() {
    let (desired, mut observed) = read(THREE_MEMBERS);
    observed.status = planned_status(&desired, &observed);
    let claim = observed.claims.get_mut(&1).expect("a claim");
    (claim.uid, claim.terminating) = ("previous".into(), true);
    assert_eq!(planned_status(&desired, &observed).members[1].volume.as_deref(), Some("u"));
}

#[test]
fn a_partitioned_member_that_started_from_its_claim_is_kept_despite_a_wrong_record() {
    let hour = SignedDuration::from_hours(1);
    for (claim_created, joined, is_removed) in
        [(NOW - hour, true, false), (NOW - hour, false, true), (NOW, true, true)]
    {
        let (desired, mut observed) = read(THREE_MEMBERS);
        observed.status = planned_status(&desired, &observed);
        observed.status.members[1].volume = Some("previous".into());
        observed.reports.insert(1, Err("timed out".into()));
        observed.claims.get_mut(&1).expect("a claim").created = Some(claim_created);
        let pod = observed.pods.get_mut(&1).expect("a pod");
        (pod.created, pod.joined) = (Some(NOW - hour), joined);
        let action = audited_action(&desired, &observed);
        let removes = matches!(action, Some(Action::RemoveMember { ordinal: 1, .. }));
        assert_eq!(removes, is_removed, "{claim_created} {joined}: {action:?}");
    }
}

/// Makes the member a partitioned one that runs on its PVC, while the status records another PVC.
fn partition_with_wrong_record(observed: &mut Observed, ordinal: u32) {
    let ago = |minutes| Some(NOW - SignedDuration::from_mins(minutes));
    observed.status.members[ordinal as usize].volume = Some("previous".into());
    observed.reports.insert(ordinal, Err("timed out".into()));
    observed.claims.get_mut(&ordinal).expect("a claim").created = ago(59);
    let pod = observed.pods.get_mut(&ordinal).expect("a pod");
    (pod.created, pod.started, pod.running, pod.joined) = (ago(60), ago(58), true, true);
}

#[test]
fn a_claim_that_was_created_for_a_pending_pod_counts_as_mounted() {
    let (desired, mut observed) = read(THREE_MEMBERS);
    observed.status = planned_status(&desired, &observed);
    partition_with_wrong_record(&mut observed, 1);
    let action = audited_action(&desired, &observed);
    assert!(!matches!(action, Some(Action::RemoveMember { .. })), "{action:?}");
}

#[test]
fn a_recovery_retains_a_volume_in_use_despite_a_wrong_record() {
    for is_deleted in [false, true] {
        let (desired, mut observed) = read(
            "want 5 on 3.5.21 bootstrapped
             word c/1
             demo-0 voter alone term 3 index 42
             demo-1 voter down
             demo-2 voter down\n claim 2 other
             demo-3 voter down\n claim 3 other
             demo-4 voter down\n claim 4 other
             membership unknown",
        );
        partition_with_wrong_record(&mut observed, 1);
        observed.claims.get_mut(&1).expect("a claim").terminating = is_deleted;
        observed.config = plan(&desired, &observed, NOW).config;
        let planned = plan(&desired, &observed, NOW).action;
        assert!(matches!(planned, Some(Action::KeepVolume { ordinal: 1, .. })), "{planned:?}");
    }
}

#[test]
fn an_unannotated_pvc_of_a_deleted_cluster_may_go_only_if_a_majority_remains() {
    let claims = read(THREE_MEMBERS).1.claims;
    for (annotated, advice) in
        [(2, "The operator will then replace the member"), (1, "To use the old data")]
    {
        let (desired, mut observed) = read("want 3 on 3.5.21");
        observed.unadopted_claims = claims.clone();
        for (ordinal, claim) in &mut observed.unadopted_claims {
            let annotation = format!("c/{}/{}/3.5.21", ordinal + 1, claim.uid);
            claim.data_of = annotation.parse().ok().filter(|_| *ordinal < annotated);
            claim.owned = false;
        }
        let message = plan(&desired, &observed, NOW).waiting.expect("a reason").to_string();
        assert!(message.contains(advice), "{message}");
    }
}

#[test]
fn scaling_to_zero_retains_the_volume_of_a_removed_member_if_no_voter_responds() {
    let retains = |size, voter: &str| {
        let (desired, mut observed) = read(&format!(
            "want {size} on 3.5.21 bootstrapped
             membership unknown
             pod 0
             demo-1 voter {voter}
             demo-2 voter down
             replicas 3"
        ));
        let data_of = "c/f0/u/3.5.21".parse().ok();
        let claim = ClaimView { terminating: true, data_of, ..observed.claims[&1].clone() };
        observed.claims.insert(0, claim);
        let plan = plan(&desired, &observed, NOW);
        assert_eq!(audit(&desired, &observed, &plan), []);
        matches!(plan.action, Some(Action::KeepVolume { ordinal: 0, .. }))
            && plan.replicas.is_none()
    };
    assert!(retains(0, "down"));
    assert!(retains(3, "down"), "a drain could delete the pod");
    assert!(!retains(3, "alone"));
    assert!(!retains(0, "alone"));
}

#[test]
fn scaling_to_zero_retains_the_deleted_volume_of_the_only_voter_before_its_pod_has_run() {
    let (desired, mut observed) =
        read("want 0 on 3.5.21 bootstrapped\n membership unknown\n demo-0 voter down");
    observed.pods.insert(0, PodView { node: Some("node-1".into()), ..PodView::default() });
    observed.status = planned_status(&desired, &observed);
    let member = &observed.status.members[0].id;
    let claim = observed.claims.get_mut(&0).expect("a claim");
    (claim.terminating, claim.data_of) = (true, format!("c/{member}/u/3.5.21").parse().ok());
    let plan = plan(&desired, &observed, NOW);
    assert!(matches!(plan.action, Some(Action::KeepVolume { ordinal: 0, .. })), "{plan:?}");
    assert_eq!(plan.replicas, None);
}

#[test]
fn the_old_volume_of_a_learner_is_released_only_while_a_voter_has_its_pvc() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 learner
         demo-2 voter",
    );
    let old = observed.claims.get_mut(&1).expect("a claim");
    (old.terminating, old.data_of) = (true, "c/f0/u/3.5.21".parse().ok());
    for voter in [0, 2] {
        let restart = audited_action(&desired, &observed).expect("an action");
        assert!(matches!(restart, Action::RestartPod { ordinal: 1, .. }), "{restart}");
        assert!(restart.preconditions(&observed).contains(&Precondition::KeepsVolume(voter)));
        observed.claims.remove(&voter);
    }
    let retain = audited_action(&desired, &observed);
    assert!(matches!(retain, Some(Action::KeepVolume { ordinal: 1, .. })), "{retain:?}");
}

#[test]
fn a_dead_voter_with_a_pvc_does_not_count_as_a_durable_copy() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 learner
         demo-2 voter
         demo-3 voter down",
    );
    observed.claims.retain(|ordinal, _| [1, 3].contains(ordinal));
    let old = observed.claims.get_mut(&1).expect("a claim");
    (old.terminating, old.data_of) = (true, "c/f0/u/3.5.21".parse().ok());
    let retain = audited_action(&desired, &observed);
    assert!(matches!(retain, Some(Action::KeepVolume { ordinal: 1, .. })), "{retain:?}");
}

#[test]
fn a_removed_member_that_still_responds_does_not_count_as_a_durable_copy() {
    let (desired, mut observed) = read(
        "want 1 on 3.5.21 bootstrapped\n demo-0 leader\n claim 0 gone\n claim 1\n pod 1 terminating",
    );
    observed.claims.get_mut(&1).expect("a claim").data_of = "c/11/u/3.5.21".parse().ok();
    let mut removed = observed.status_response_by_ordinal(0).expect("a report").clone();
    (removed.member_id, removed.leader) = (0x11, None);
    observed.reports.insert(1, Ok(removed));
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::KeepVolume { ordinal: 1, .. })), "{action:?}");
}

#[test]
fn a_voters_volume_is_retained_before_the_pvc_of_a_learner_that_never_answered_is_deleted() {
    let (desired, mut observed) =
        read("want 1 on 3.5.21 bootstrapped\n demo-0 leader\n claim 0 gone\n claim 1");
    observed.claims.get_mut(&1).expect("a PVC").created =
        Some(NOW - jiff::SignedDuration::from_mins(1));
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::KeepVolume { ordinal: 0, .. })), "{action:?}");
    observed.claims.get_mut(&0).expect("a PVC").kept = Some(DroppedMemberDataRetention::Volume);
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::DeleteClaim { ordinal: 1, .. })), "{action:?}");
}

#[test]
fn a_stopped_voter_keeps_its_pod_even_if_the_status_never_recorded_its_deleted_pvc() {
    for (state, problem) in [
        ("demo-2 voter", "says fenced crashes 6"),
        ("demo-2 voter down\nmembership unknown", "says fenced crashes 6"),
        ("demo-2 voter", "outdated crashes 6"),
    ] {
        let (desired, mut observed) = read(&format!(
            "want 3 on 3.5.21 bootstrapped\ndemo-0 leader\ndemo-1 voter down dead {problem}\n{state}"
        ));
        let restarts = |observed: &Observed| {
            let action = audited_action(&desired, observed);
            matches!(action, Some(Action::RestartPod { ordinal: 1, .. }))
        };
        observed.status.members.iter_mut().for_each(|it| it.volume = None);
        assert!(restarts(&observed), "{problem}, {state}");
        observed.claims.get_mut(&1).expect("a PVC").terminating = true;
        assert!(!restarts(&observed), "{problem}, {state}");
        observed.status.members[1].learner = observed.membership.members().is_some();
        assert!(!restarts(&observed), "an unrecorded promotion: {problem}, {state}");
    }
}

#[test]
fn a_voter_that_never_answered_is_replaced_when_its_node_is_deleted() {
    let (desired, mut observed) = read(&format!("{THREE_MEMBERS} down pending no-node"));
    observed.status.members[2].volume = None;
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::RemoveMember { ordinal: 2, .. })), "{action:?}");
}

#[test]
fn the_last_copy_on_a_deleted_pvc_is_retained_before_a_drain_can_release_it() {
    let retains = |desired: &Desired, observed: &Observed| {
        matches!(plan(desired, observed, NOW).action, Some(Action::KeepVolume { ordinal: 0, .. }))
    };
    let deleted = |sketch: &str| {
        let (desired, mut observed) = read(sketch);
        let claim = observed.claims.get_mut(&0).expect("a PVC");
        (claim.terminating, claim.data_of) = (true, "c/10/u/3.5.21".parse().ok());
        (desired, observed)
    };
    let (desired, observed) = deleted(THREE_MEMBERS);
    assert!(!retains(&desired, &observed), "other voters have the data");

    let (mut desired, mut observed) = deleted("want 1 on 3.5.21 bootstrapped\n demo-0 leader");
    assert!(retains(&desired, &observed));
    desired.deleting = true;
    assert!(!retains(&desired, &observed));
    desired.deleting = false;

    let claim = observed.claims.get_mut(&0).expect("a PVC");
    (claim.kept, claim.volume) = (Some(DroppedMemberDataRetention::Volume), Some("pv".into()));
    super::sketch::add_candidate(&mut observed, 1);
    assert_eq!(audited_action(&desired, &observed), Some(Action::AddLearner { ordinal: 1 }));
    assert_eq!(planned_status(&desired, &observed).kept_volumes, ["pv"]);
}
