//! Tests for a quorum recovery or a restore whose only volume loses its data before the operation completes.

use operator::{
    cluster::desired::RestoreSource,
    execute::ActionOutcome,
    observe::{ClaimView, InPlaceRestoreRequest, Observed, PreRestoreBackupProgress, RestoreView},
    plan::{RestoreStep, Task, Waiting, audit::audit, plan},
    report,
    resources::member_config,
    validate::Desired,
};

use super::sketch::{NOW, read};

const NO_DATA_CRASH_LOOP: &str = "down old says no-data crashes 3";

#[test]
fn a_recovery_ends_when_its_survivor_loses_its_data_and_needs_a_new_approval() {
    let (desired, mut observed) = read(&format!(
        "want 3 on 3.5.21 bootstrapped
         demo-0 voter {NO_DATA_CRASH_LOOP}
         demo-1 voter {NO_DATA_CRASH_LOOP}
         demo-2 voter alone
         membership unknown
         word c/1"
    ));
    observed.config = Some(member_config::config_file_with_force_new_cluster(&desired, 0, 0x10, 1));
    let waits = plan(&desired, &observed, NOW);
    assert_eq!((&waits.config, &waits.action), (&None, &None));
    observed.status =
        report::compute_status(&desired, &observed, &waits, &ActionOutcome::Nothing, NOW);

    let advises = plan(&desired, &observed, NOW);
    assert_eq!(audit(&desired, &observed, &advises), []);
    let files = advises.config.expect("a configuration");
    assert_eq!(files.len(), 3);
    assert!(!files.values().any(|file| member_config::forces_new_cluster(file)));
    assert_eq!(advises.approvals.iter().map(|it| &it.value).collect::<Vec<_>>(), ["c/2"]);
}

fn cluster_with_restore(sketch: &str, replaces: Option<&str>) -> (Desired, Observed) {
    let (desired, mut observed) = read(sketch);
    let replaces = replaces.map(str::to_owned);
    let source = RestoreSource { backup: "b".into(), replaces, ..RestoreSource::default() };
    observed.restore =
        Some(RestoreView { source: Ok(source), pod: None, first: PreRestoreBackupProgress::Done });
    (desired, observed)
}

/// Returns a cluster in an in-place restore whose first member was started and exits because its data directory is
/// empty.
fn restored_member_without_data() -> (Desired, Observed) {
    let sketch = format!(
        "want 1 on 3.5.21 bootstrapped\n demo-0 voter {NO_DATA_CRASH_LOOP}\n membership unknown\n unavailable 90s"
    );
    let (desired, mut observed) = cluster_with_restore(&sketch, Some("c"));
    let claim = observed.claims.get_mut(&0).expect("a PVC");
    (claim.restored, claim.replaces) = (Some("b".to_owned()), Some("c".to_owned()));
    let (_, id) =
        desired.identity.cluster_and_member_id_after_restore("b", claim.replaces.as_ref());
    observed.config = Some(member_config::config_files_for_existing_cluster(
        &desired,
        &[(0, id)].into(),
        &[0].into(),
    ));
    (desired, observed)
}

fn request_restore_again(desired: &Desired, observed: &mut Observed) {
    let value = plan(desired, observed, NOW).approvals.remove(0).value;
    let outage = value.rsplit_once("outage-").and_then(|(_, time)| time.parse().ok());
    observed.restore_request =
        Some(InPlaceRestoreRequest { outage, ..InPlaceRestoreRequest::default() });
}

#[test]
fn restore_is_not_repeated_without_a_new_request() {
    for is_pvc_replaced in [false, true] {
        let (desired, mut observed) = restored_member_without_data();
        if is_pvc_replaced {
            observed.claims.insert(0, ClaimView { uid: "v".into(), ..ClaimView::default() });
        }
        let waits = plan(&desired, &observed, NOW);
        assert_eq!((waits.replicas, waits.restoring, waits.tasks), (None, None, vec![]));
        let waiting = waits.waiting.expect("a reason");
        assert!(waiting.is_fault() && waiting.to_string().contains("those writes are lost"));
        assert!(waits.approvals[0].value.starts_with("c/b/anyway/outage-"));
    }
}

#[test]
fn a_new_request_restores_the_backup_again() {
    let (desired, mut observed) = restored_member_without_data();
    request_restore_again(&desired, &mut observed);
    let discard = Task::DiscardRestoredData { claim: "u".to_owned() };
    assert_eq!(plan(&desired, &observed, NOW).tasks, [discard]);

    observed.claims.get_mut(&0).expect("a PVC").restored = Some("@withdrawn".to_owned());
    let stops = plan(&desired, &observed, NOW);
    assert_eq!((stops.replicas, stops.tasks.len()), (Some(0), 0));
    let first = stops.config.and_then(|files| member_config::member_id(&files["demo-0.yaml"]));
    assert_eq!(first, Some(0x10), "the old cluster can start again");

    observed.pods.clear();
    observed.stateful_set.as_mut().expect("a StatefulSet").replicas = 0;
    assert_eq!(plan(&desired, &observed, NOW).restoring, Some(RestoreStep::Fetch));
}

#[test]
fn repeated_restore_request_applies_to_one_pod_only() {
    let (desired, mut observed) = restored_member_without_data();
    request_restore_again(&desired, &mut observed);
    observed.pods.get_mut(&0).expect("a pod").created = Some(NOW);
    assert_eq!(plan(&desired, &observed, NOW).tasks, []);
}

#[test]
fn a_restore_stops_no_serving_pod_whose_pvc_is_terminating() {
    let sketch = "want 1 on 3.5.21 bootstrapped\n demo-0 leader";
    let (desired, mut observed) = cluster_with_restore(sketch, Some("c"));
    assert_eq!(plan(&desired, &observed, NOW).replicas, Some(0));
    observed.claims.get_mut(&0).expect("a PVC").terminating = true;
    let plan = plan(&desired, &observed, NOW);
    assert_ne!(plan.replicas, Some(0));
    assert!(matches!(plan.waiting, Some(Waiting::RestorePending { .. })), "{plan:?}");
}

#[test]
fn scaling_to_zero_and_back_does_not_replace_the_new_request() {
    let (desired, mut observed) = restored_member_without_data();
    observed.pods.clear();
    observed.claims.clear();
    observed.stateful_set.as_mut().expect("a StatefulSet").replicas = 0;
    let waits = plan(&desired, &observed, NOW);
    assert_eq!((waits.replicas, waits.restoring), (Some(1), None));
}

#[test]
fn no_second_restore_is_advised_while_the_member_runs_on_its_deleted_pvc() {
    let (desired, mut observed) = restored_member_without_data();
    observed.pods.get_mut(&0).expect("a pod").running = true;
    observed.claims.get_mut(&0).expect("a PVC").terminating = true;
    let waits = plan(&desired, &observed, NOW);
    assert_eq!((waits.replicas, waits.approvals), (None, vec![]));
    assert!(waits.waiting.expect("a reason").to_string().contains("snapshot save"));
}

#[test]
fn an_api_error_does_not_start_the_old_cluster_while_the_restored_data_is_lost() {
    let (desired, mut observed) = restored_member_without_data();
    observed.claims.clear();
    observed.restore.as_mut().expect("a restore").source = Err("timeout".to_owned());
    let (value, is_source_unknown) = ("c/b".to_owned(), true);
    observed.restore_request = Some(InPlaceRestoreRequest {
        value,
        is_source_unknown,
        ..InPlaceRestoreRequest::default()
    });
    assert_eq!(plan(&desired, &observed, NOW).config, None);
}
