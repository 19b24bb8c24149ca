//! The advice after a quorum loss recommends the copy with the highest revision.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::{
    api::{Continuous, MemberStatus, Phase, RestorePhase},
    cluster::desired::RestoreSource,
    execute::ActionOutcome,
    observe::{
        InPlaceRestoreRequest, Observed, PreRestoreBackupProgress, RestoreView, VolumeReachability,
    },
    plan::plan,
    report,
    validate::Desired,
};

use super::{backups::with_backups, sketch::NOW};

const RESTORE_APPROVAL: &str = "etcd.etcd.io/restore=c/@latest/anyway/outage-20270115T080000Z";
const RECOVERY_APPROVAL: &str = "etcd.etcd.io/recover-quorum=c/1";

/// Returns a cluster in which demo-1 and demo-2 have lost their volumes. The last full backup is an hour old, at
/// revision 7.
fn cluster_with_lost_volumes(first_member: &str) -> (Desired, Observed) {
    let sketch = format!(
        "want 3 on 3.5.21 bootstrapped\n replicas 3\n {first_member}\n demo-1 voter down\n claim 1 other\n \
         demo-2 voter down\n claim 2 other\n membership unknown"
    );
    let (desired, mut observed) = with_backups(&sketch, 3, 4);
    let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("a backup");
    (latest.revision, latest.time) = (Some(7), Some(NOW - SignedDuration::from_hours(1)));
    (desired, observed)
}

fn with_survivor(revision: u64) -> (Desired, Observed) {
    let (desired, mut observed) = cluster_with_lost_volumes("demo-0 voter alone term 3 index 42");
    observed.revisions.insert(0, revision);
    (desired, observed)
}

fn enable_continuous_backup(observed: &mut Observed, revision: Option<i64>) {
    let continuous: Continuous = serde_json::from_str("{}").expect("the defaults");
    observed.backups.as_mut().expect("backups").options.continuous = Some(continuous);
    observed.logged_revision = revision;
}

/// Returns the waiting message and the pending approvals, after asserting that the message lists their commands in the
/// same order.
fn message_and_approvals(desired: &Desired, observed: &Observed) -> (String, Vec<String>) {
    let plan = plan(desired, observed, NOW);
    let approvals = report::compute_status(desired, observed, &plan, &ActionOutcome::Nothing, NOW)
        .pending_approvals;
    let approvals: Vec<String> = approvals
        .into_iter()
        .map(|it| format!("{}={}", it.annotation, it.value.expect("a value")))
        .collect();
    let message = plan.waiting.expect("advice").to_string();
    let commands = message.split('`').skip(1).step_by(2).filter_map(|it| it.rsplit(' ').next());
    assert_eq!(commands.collect::<Vec<_>>(), approvals, "{message}");
    (message, approvals)
}

#[test]
fn a_restore_comes_first_when_the_store_is_ahead_of_the_survivor() {
    let (desired, observed) = with_survivor(2);
    let (message, approvals) = message_and_approvals(&desired, &observed);
    assert_eq!(approvals, [RESTORE_APPROVAL, RECOVERY_APPROVAL]);
    assert!(
        message.contains("restore revision 7") && message.contains("after revision 2"),
        "{message}"
    );

    let (desired, mut observed) = with_survivor(9);
    let (message, approvals) = message_and_approvals(&desired, &observed);
    assert_eq!(approvals, [RECOVERY_APPROVAL]);
    assert!(message.contains("The backup is older than demo-0 (revision 7 versus 9)"), "{message}");
    let (message, _) = message_and_approvals(&desired, &with_survivor(7).1);
    assert!(message.contains("both are at revision 7"), "{message}");

    enable_continuous_backup(&mut observed, Some(10));
    assert_eq!(message_and_approvals(&desired, &observed).1, [RESTORE_APPROVAL, RECOVERY_APPROVAL]);
}

#[test]
fn the_advice_says_when_the_end_of_the_log_is_unknown() {
    let (desired, mut observed) = with_survivor(9);
    enable_continuous_backup(&mut observed, None);
    assert!(
        message_and_approvals(&desired, &observed)
            .0
            .contains("The continuous backup may have more")
    );
}

#[test]
fn a_backup_from_before_the_last_recovery_is_not_ahead() {
    let first = |recovered_minutes_ago| {
        let (desired, mut observed) = with_survivor(2);
        observed.status.recoveries = 1;
        observed.status.recovered_at =
            Some(Time(NOW - SignedDuration::from_mins(recovered_minutes_ago)));
        message_and_approvals(&desired, &observed).1.remove(0)
    };
    assert_eq!(first(30), "etcd.etcd.io/recover-quorum=c/2");
    assert_eq!(first(90), RESTORE_APPROVAL);
}

#[test]
fn after_a_total_loss_the_advice_includes_the_continuous_backup() {
    let (desired, mut observed) = cluster_with_lost_volumes("demo-0 voter down\n claim 0 other");
    enable_continuous_backup(&mut observed, Some(12));
    let (message, approvals) = message_and_approvals(&desired, &observed);
    assert_eq!(approvals, [RESTORE_APPROVAL]);
    assert!(message.contains("restore revision 12"), "{message}");
}

#[test]
fn a_backup_in_another_store_is_requested_by_its_name() {
    let (desired, mut observed) = with_survivor(2);
    let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut());
    latest.expect("a backup").has_own_store = true;
    assert_eq!(
        message_and_approvals(&desired, &observed).1[0],
        RESTORE_APPROVAL.replace("@latest", "b")
    );
    enable_continuous_backup(&mut observed, Some(10));
    assert_eq!(message_and_approvals(&desired, &observed).1[0], RESTORE_APPROVAL);
}

#[test]
fn removing_external_voters_is_advised_before_a_restore() {
    let (desired, mut observed) = with_survivor(2);
    let external =
        MemberStatus { name: "etcd0".into(), id: "e0".into(), ..MemberStatus::default() };
    observed.status.members.push(external);
    let (_, approvals) = message_and_approvals(&desired, &observed);
    assert_eq!(
        approvals,
        ["etcd.etcd.io/remove-members=5f3e1c00/e0", RESTORE_APPROVAL, RECOVERY_APPROVAL]
    );
}

#[test]
fn advice_for_a_survivor_on_a_deleted_pvc_offers_to_delete_its_pod() {
    let (desired, mut observed) = with_survivor(9);
    observed.claims.get_mut(&0).expect("a PVC").terminating = true;
    let message = plan(&desired, &observed, NOW).waiting.expect("advice").to_string();
    assert!(
        message.contains("snapshot save") && message.contains("kubectl delete pod demo-0"),
        "{message}"
    );
    assert!(message.contains("loses the writes that only demo-0 has"), "{message}");
    assert_eq!(message.matches("spec.bootstrap.restore.file").count(), 1, "{message}");
}

/// Plans and updates the status after the user has requested a restore without a safety backup, for the given `outage`.
fn request_restore(
    survivor_revision: u64,
    outage: Option<Timestamp>,
) -> (Desired, Observed, Option<u32>) {
    let (desired, mut observed) = cluster_with_lost_volumes("demo-0 voter alone\n unavailable 0s");
    observed.revisions.insert(0, survivor_revision);
    observed.status.phase = Phase::Failed;
    let (backup, replaces) = ("@latest".to_owned(), Some("c".to_owned()));
    let source = Ok(RestoreSource { backup, replaces, ..RestoreSource::default() });
    observed.restore =
        Some(RestoreView { source, pod: None, first: PreRestoreBackupProgress::Done });
    let value = RESTORE_APPROVAL.replace("etcd.etcd.io/restore=", "");
    observed.restore_request = Some(InPlaceRestoreRequest { value, outage, ..Default::default() });
    let plan = plan(&desired, &observed, NOW);
    observed.status =
        report::compute_status(&desired, &observed, &plan, &ActionOutcome::Nothing, NOW);
    (desired, observed, plan.replicas)
}

#[test]
fn an_advised_restore_is_rejected_once_a_voter_with_newer_data_is_back() {
    for (survivor_revision, outage, expected) in [
        (900, Some(NOW), (RestorePhase::Rejected, Some(3))),
        (7, Some(NOW), (RestorePhase::Restoring, Some(0))),
        (900, None, (RestorePhase::Restoring, Some(0))),
    ] {
        let (_, observed, replicas) = request_restore(survivor_revision, outage);
        assert_eq!((observed.status.restore.expect("a restore").phase, replicas), expected);
    }
}

#[test]
fn a_restore_that_was_rejected_during_an_outage_is_reported_and_can_be_requested_again() {
    let (desired, mut observed, _) = request_restore(900, Some(NOW));
    let reason_of = |kind| {
        observed.status.conditions.iter().find(|it| it.type_ == kind).map(|it| it.reason.as_str())
    };
    assert_eq!(["Ready", "Degraded"].map(reason_of), [Some("RestoreRejected"), Some("QuorumLost")]);
    observed.revisions.insert(0, 2);
    let advised = message_and_approvals(&desired, &observed).1.remove(0);
    assert_eq!(advised, RESTORE_APPROVAL.replace("080000Z", "080001Z"));
}

const TOTAL_LOSS: &str = "demo-0 voter down\n claim 0 other";

#[test]
fn a_backup_in_another_store_does_not_hide_a_log_whose_end_is_unknown() {
    let (desired, mut observed) = cluster_with_lost_volumes(TOTAL_LOSS);
    let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut());
    latest.expect("a backup").has_own_store = true;
    enable_continuous_backup(&mut observed, None);
    let (message, approvals) = message_and_approvals(&desired, &observed);
    assert_eq!(approvals, [RESTORE_APPROVAL]);
    assert!(message.contains("the fallback is EtcdBackup b"), "{message}");
}

#[test]
fn a_backup_in_another_store_comes_first_only_if_the_own_store_lacks_the_current_history() {
    let hours_ago = |hours| NOW - SignedDuration::from_hours(hours);
    for (recovered, restore, target) in [
        (Some(9), None, "@latest"),
        (Some(3), None, "b"),
        (None, Some((RestorePhase::Completed, 9)), "@latest"),
        (None, Some((RestorePhase::Completed, 3)), "b"),
        (None, Some((RestorePhase::Rejected, 3)), "@latest"),
    ] {
        let (desired, mut observed) = cluster_with_lost_volumes(TOTAL_LOSS);
        let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("a backup");
        (latest.has_own_store, latest.last_in_cluster_store) = (true, Some(hours_ago(5)));
        enable_continuous_backup(&mut observed, None);
        observed.status.recoveries = recovered.map_or(0, |_| 1);
        observed.status.recovered_at = recovered.map(|it| Time(hours_ago(it)));
        observed.status.restore = restore.map(|(phase, hours)| operator::api::RestoreStatus {
            phase,
            requested_at: Some(Time(hours_ago(hours))),
            ..Default::default()
        });
        let approvals = message_and_approvals(&desired, &observed).1;
        let expected = RESTORE_APPROVAL.replace("@latest", target);
        assert_eq!(approvals, [expected], "{recovered:?} {restore:?}");
    }
}

#[test]
fn a_restore_without_a_safety_backup_is_repeated_after_a_total_loss() {
    for (requested_minutes_ago, target) in [(10, "good"), (90, "@latest")] {
        let (desired, mut observed) = cluster_with_lost_volumes(TOTAL_LOSS);
        // Only the status records the latest backup, and an older one still has its EtcdBackup.
        let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut());
        latest.expect("a backup").completed = Some(NOW - SignedDuration::from_hours(9));
        observed.status.restore = Some(operator::api::RestoreStatus {
            phase: RestorePhase::Completed,
            request: Some("old/good/anyway".to_owned()),
            requested_at: Some(Time(NOW - SignedDuration::from_mins(requested_minutes_ago))),
            ..Default::default()
        });
        let approvals = message_and_approvals(&desired, &observed).1;
        assert_eq!(approvals, [RESTORE_APPROVAL.replace("@latest", target)]);
    }
}

#[test]
fn a_backup_is_compared_with_the_survivor_even_without_a_store_in_the_spec() {
    let (desired, mut observed) = with_survivor(2);
    observed.standalone_backup = observed.backups.take().and_then(|it| it.latest);
    observed.logged_revision = Some(1000);
    let (message, approvals) = message_and_approvals(&desired, &observed);
    assert!(message.contains("restore revision 7 "), "{message}");
    assert_eq!(approvals, [&RESTORE_APPROVAL.replace("@latest", "b"), RECOVERY_APPROVAL]);
}

/// Returns the advice for a cluster with backups in which `members` are the only ones that may have data.
fn advice_for_zonal_volumes(members: &[&str], change: fn(&mut Observed)) -> String {
    let lost = (members.len()..3).map(|it| format!("demo-{it} voter down\n claim {it} other\n"));
    let members = members.iter().zip(0..).map(|(pod, it)| format!("demo-{it} {pod}\n"));
    let members: String = members.chain(lost).collect();
    let sketch = format!(
        "want 3 on 3.5.21 bootstrapped\n replicas 3\n {members} membership unknown\n unavailable 90s"
    );
    let (desired, mut observed) = with_backups(&sketch, 3, 4);
    // A new node could mount a zonal volume.
    observed.claims.values_mut().for_each(|it| it.home = VolumeReachability::There);
    change(&mut observed);
    plan(&desired, &observed, NOW).waiting.expect("advice").to_string()
}

const WITHOUT_NODE: &str = "voter down silent 90s pending no-node";

#[test]
fn one_message_names_every_pvc_that_no_node_can_mount() {
    for count in [1, 2, 3] {
        let advice = advice_for_zonal_volumes(&vec![WITHOUT_NODE; count], |_| ());
        assert_eq!(advice.matches("`kubectl delete pvc ").count(), count, "{advice}");
        let order = ["add a node", "Retain", "once, while", "delete pvc data-5f3e1c00-demo-0 "];
        let positions = order.map(|it| advice.find(it).expect(&advice));
        assert!(positions.is_sorted(), "{advice}");
    }
}

#[test]
fn no_pvc_deletion_is_offered_without_a_backup_or_while_a_node_may_return() {
    let away = "voter down silent 90s pending away";
    let just_lost = "voter down silent 20s pending no-node";
    for advice in [
        advice_for_zonal_volumes(&[WITHOUT_NODE], |it| it.backups = None),
        advice_for_zonal_volumes(&[away], |_| ()),
        advice_for_zonal_volumes(&[WITHOUT_NODE, away], |_| ()),
        advice_for_zonal_volumes(&[just_lost], |observed| {
            observed.claims.values_mut().for_each(|it| it.home = VolumeReachability::Gone);
        }),
    ] {
        assert!(
            advice.contains("still has its volume") && !advice.contains("delete pvc"),
            "{advice}"
        );
    }
}
