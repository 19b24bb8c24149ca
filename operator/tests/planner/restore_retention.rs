//! Tests that an in-place restore first retains the volumes whose data may have no other copy.

use operator::{
    api::MemberStatus,
    observe::{DroppedMemberDataRetention, PreRestoreBackupProgress},
    plan::{Action, RestoreStep, audit::audit, plan},
};

use super::{restore::with_in_place_restore, sketch::NOW};

#[test]
fn a_restore_without_quorum_retains_the_volume_of_a_deleted_pvc_before_it_stops_the_pods() {
    let outage = "want 3 on 3.5.21 bootstrapped
                  demo-0 voter down\n demo-1 voter down\n demo-2 voter down
                  claim 0 gone\n membership unknown";
    for unsaved in [true, false] {
        let (desired, mut observed) = with_in_place_restore(outage, PreRestoreBackupProgress::Done);
        let view = observed.restore.as_mut().expect("a view");
        view.source.as_mut().expect("a source").unsaved = unsaved;
        let step = plan(&desired, &observed, NOW);
        assert!(matches!(step.action, Some(Action::KeepVolume { ordinal: 0, .. })), "{step:?}");
        assert_ne!(step.replicas, Some(0));
        observed.claims.get_mut(&0).expect("a claim").kept =
            Some(DroppedMemberDataRetention::Volume);
        assert_eq!(plan(&desired, &observed, NOW).replicas, Some(0));
    }
}

#[test]
fn a_restore_without_quorum_retains_the_unannotated_volume_of_a_removed_member() {
    let outage = "want 3 on 3.5.21 bootstrapped
                  demo-0 voter down\n claim 0 other\n demo-2 voter down\n claim 2 other
                  pod 1\n claim 1 gone\n replicas 3\n membership unknown";
    let successor = MemberStatus { name: "demo-1".into(), learner: true, ..Default::default() };
    for learner in [None, Some(successor)] {
        let (desired, mut observed) = with_in_place_restore(outage, PreRestoreBackupProgress::Done);
        observed.status.members.extend(learner);
        let pod = observed.pods.get_mut(&1).expect("a pod");
        (pod.running, pod.restarts) = (false, 1);
        let step = plan(&desired, &observed, NOW);
        assert!(matches!(step.action, Some(Action::KeepVolume { ordinal: 1, .. })), "{step:?}");
        assert_eq!(step.replicas, None);
        assert_eq!(audit(&desired, &observed, &step), []);
        observed.claims.get_mut(&1).expect("a claim").kept =
            Some(DroppedMemberDataRetention::Volume);
        assert_eq!(plan(&desired, &observed, NOW).replicas, Some(0));
    }
}

#[test]
fn a_restore_without_a_safety_backup_retains_the_volume_of_a_removed_member() {
    let stopped = "want 3 on 3.5.21 bootstrapped\n replicas 0\n claim 0\n claim 1";
    let (desired, mut observed) = with_in_place_restore(stopped, PreRestoreBackupProgress::Done);
    observed.status.members = vec![MemberStatus { name: "demo-0".into(), ..Default::default() }];
    let view = observed.restore.as_mut().expect("a view");
    view.source.as_mut().expect("a source").unsaved = true;
    let step = plan(&desired, &observed, NOW);
    assert!(matches!(step.action, Some(Action::KeepVolume { ordinal: 1, .. })), "{step:?}");
}

#[test]
fn volumes_without_a_backup_are_retained_before_a_restore() {
    let stopped = "want 3 on 3.5.21 bootstrapped\n replicas 0\n claim 0\n claim 1";
    let (desired, mut observed) = with_in_place_restore(stopped, PreRestoreBackupProgress::Done);
    let member = MemberStatus {
        name: "demo-1".into(),
        volume: observed.claims.get(&1).map(|it| it.uid.clone()),
        ..MemberStatus::default()
    };
    observed.status.members.push(member);
    let view = observed.restore.as_mut().expect("a view");
    view.source.as_mut().expect("a source").unsaved = true;
    let step = plan(&desired, &observed, NOW);
    assert!(matches!(step.action, Some(Action::KeepVolume { ordinal: 1, .. })));
    assert_eq!(audit(&desired, &observed, &step), []);
    observed.claims.get_mut(&1).expect("a claim").kept = Some(DroppedMemberDataRetention::Volume);
    assert_eq!(plan(&desired, &observed, NOW).restoring, Some(RestoreStep::Fetch));
}
