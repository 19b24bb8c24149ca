//! A quorum recovery or a restore whose only volume loses its data before it is finished.

use operator::{
    desired::RestoreSource,
    execute::Outcome,
    observe::{First, Observed, RestoreView},
    plan::{Restoring, Task, Waiting, audit::audit, plan},
    report,
    resources::member_config,
    validate::Desired,
};

use super::sketch::{NOW, read};

const LOST: &str = "down old says no-data crashes 3";

#[test]
fn a_recovery_ends_when_its_survivor_loses_its_data_and_needs_a_new_approval() {
    let (desired, mut observed) = read(&format!(
        "want 3 on 3.5.21 bootstrapped
         demo-0 voter {LOST}
         demo-1 voter {LOST}
         demo-2 voter alone
         membership unknown
         word c/1"
    ));
    observed.config = Some(member_config::forced_file(&desired, 0, 0x10, 1));
    let waits = plan(&desired, &observed, NOW);
    assert_eq!((&waits.config, &waits.action), (&None, &None));
    observed.status = report::status(&desired, &observed, &waits, &Outcome::Nothing, NOW);

    let advises = plan(&desired, &observed, NOW);
    assert_eq!(audit(&desired, &observed, &advises), []);
    let files = advises.config.expect("a configuration");
    assert_eq!(files.len(), 3);
    assert!(!files.values().any(|file| member_config::forces_new_cluster(file)));
    assert_eq!(advises.approvals.iter().map(|it| &it.value).collect::<Vec<_>>(), ["c/2"]);
}

fn restoring(sketch: &str, replaces: Option<&str>) -> (Desired, Observed) {
    let (desired, mut observed) = read(sketch);
    let replaces = replaces.map(str::to_owned);
    let source = RestoreSource { backup: "b".into(), replaces, ..RestoreSource::default() };
    observed.restore = Some(RestoreView { source: Ok(source), pod: None, first: First::Done });
    (desired, observed)
}

#[test]
fn a_backup_is_restored_again_when_the_first_member_finds_no_data() {
    for (heading, replaces) in [("", None), ("bootstrapped", Some("c"))] {
        let sketch =
            format!("want 1 on 3.5.21 {heading}\n demo-0 voter {LOST}\n membership unknown");
        let (desired, mut observed) = restoring(&sketch, replaces);
        let claim = observed.claims.get_mut(&0).expect("a PVC");
        (claim.restored, claim.replaces) = (Some("b".to_owned()), replaces.map(str::to_owned));
        let (_, id) = desired.identity.restored_ids("b", claim.replaces.as_ref());
        observed.config = Some(member_config::files(&desired, &[(0, id)].into(), &[0].into()));
        let discard = Task::DiscardRestoredData { claim: "u".to_owned() };
        assert_eq!(plan(&desired, &observed, NOW).tasks, [discard], "{heading}");

        observed.claims.get_mut(&0).expect("a PVC").restored = Some("@withdrawn".to_owned());
        let stops = plan(&desired, &observed, NOW);
        assert_eq!((stops.replicas, stops.tasks.len()), (Some(0), 0), "{heading}");
        let first = stops.config.and_then(|files| member_config::member_id(&files["demo-0.yaml"]));
        assert_eq!(first, replaces.map(|_| 0x10), "the old cluster can start again");

        observed.pods.clear();
        observed.stateful_set.as_mut().expect("a StatefulSet").replicas = 0;
        assert_eq!(plan(&desired, &observed, NOW).restoring, Some(Restoring::Fetch), "{heading}");
    }
}

#[test]
fn a_restore_stops_no_serving_pod_whose_pvc_is_terminating() {
    let sketch = "want 1 on 3.5.21 bootstrapped\n demo-0 leader";
    let (desired, mut observed) = restoring(sketch, Some("c"));
    assert_eq!(plan(&desired, &observed, NOW).replicas, Some(0));
    observed.claims.get_mut(&0).expect("a PVC").terminating = true;
    let plan = plan(&desired, &observed, NOW);
    assert_ne!(plan.replicas, Some(0));
    assert!(matches!(plan.waiting, Some(Waiting::RestorePending { .. })), "{plan:?}");
}
