//! Pods that are of no use as they are, and are made anew.

use jiff::SignedDuration;
use operator::{
    observe::{ContainerExit, Observed},
    plan::plan,
};

use super::{
    check,
    repair::third,
    sketch::{NOW, files, print, read},
};

#[test]
fn a_pod_that_still_holds_the_volume_of_the_member_before_is_restarted() {
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 learner
         claim 1 gone
         demo-2 voter",
        "3 pods, 3 configs, restart the pod of member 1: the pod was created for an earlier member with the same name",
    );
}

#[test]
fn a_pod_whose_volume_went_before_it_ran_is_restarted() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 learner old pending away
         demo-2 voter",
    );
    observed.claims.remove(&1);
    assert_eq!(
        print(&plan(&desired, &observed, NOW)),
        "3 pods, 3 configs, restart pod 1: it is stuck waiting for a PVC that was deleted"
    );
}

/// The StatefulSet controller gives up on the set at a pending pod whose volume is being deleted.
#[test]
fn a_pod_without_a_member_does_not_stand_in_the_way_of_a_members() {
    let sketch = "want 4 on 3.5.21 bootstrapped
         demo-0 leader old
         pod 1 dead
         claim 1 gone
         demo-2 voter old
         demo-3 voter down";
    let (desired, mut observed) = read(sketch);
    let line = |observed: &_| print(&plan(&desired, observed, NOW));
    let learner = "4 pods, 3 configs, restart the pod of member 1: the pod was created for an earlier member with the same name";
    assert_eq!(line(&observed), learner, "both have a pod");
    observed.pods.remove(&3);
    let restart = "restart pod 1: it is stuck waiting for a PVC that was deleted";
    assert_eq!(line(&observed), format!("4 pods, 3 configs, {restart}"));

    let (_, mut blind) = read(&format!("{sketch}\n membership unknown"));
    blind.config = Some(files(&desired, &[0, 2, 3]));
    assert!(!line(&blind).contains("restart"), "both have a pod");
    blind.pods.remove(&3);
    assert!(line(&blind).contains(restart), "{}", line(&blind));
    // With its own file it is a member, whose volume may have data.
    blind.config = Some(files(&desired, &[0, 1, 2, 3]));
    assert!(!line(&blind).contains("restart"), "{}", line(&blind));
    // What has run is not pending, and in nobody's way.
    let pod = observed.pods.get_mut(&1).expect("a pod");
    pod.last_exit = Some(ContainerExit::default());
    assert_eq!(line(&observed), learner);
}

#[test]
fn a_pod_made_before_its_learner_had_a_file_is_restarted() {
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 learner old says no-configuration
         demo-2 voter",
        "3 pods, 3 configs, restart the pod of member 1: the pod was created for an earlier member with the same name",
    );
}

#[test]
fn a_member_that_was_killed_does_not_sit_out_the_kubelets_back_off() {
    let killed = |others: &str, code, seconds, reason: &str| {
        let (desired, mut observed) = read(&format!("want 3 on 3.5.21 bootstrapped\n {others}"));
        let pod = observed.pods.get_mut(&2).expect("a pod");
        pod.last_exit = Some(ContainerExit {
            code,
            reason: reason.into(),
            ran: Some(jiff::SignedDuration::from_secs(seconds)),
            ..ContainerExit::default()
        });
        print(&plan(&desired, &observed, NOW))
    };
    let two = "demo-0 leader\n demo-1 voter\n demo-2 voter down crashes 2";
    let restarted = "restart the pod of member 2: its container was killed, and a new pod avoids the kubelet's restart back-off";
    assert_eq!(killed(two, 137, 40, "Error"), format!("3 pods, 3 configs, {restarted}"));
    let nobody = "demo-0 voter down\n demo-1 voter down\n demo-2 voter down crashes 2
         membership unknown";
    assert!(killed(nobody, 137, 40, "Error").contains(restarted));
    let runs_again = "demo-0 leader\n demo-1 voter down\n demo-2 voter crashes 2";
    let left_alone = killed(runs_again, 137, 40, "Error");
    assert!(!left_alone.contains("restart"), "{left_alone}");
    for (code, seconds, reason) in [(137, 5, "Error"), (2, 40, "Error"), (137, 40, "OOMKilled")] {
        let left_alone = killed(two, code, seconds, reason);
        assert!(left_alone.contains("waits: MemberUnhealthy"), "{left_alone}");
    }
}

#[test]
fn a_member_that_was_cut_off_for_long_gets_a_pod_that_dials_anew() {
    let stranded =
        "3 pods, 3 configs, restart the pod of member 2: it has had no leader for too long";
    third("demo-2 voter alone withdrawn 10s", stranded);
    let waits = "3 pods, 3 configs, nothing to do; waits: MemberUnhealthy";
    third("demo-2 voter alone withdrawn 9s", waits);
    // It has served nobody since it was started for this: once is enough.
    third("demo-2 voter alone unready old", waits);
    // It hears the others, and catches up.
    third("demo-2 voter withdrawn 60s", waits);
    third("demo-2 voter down withdrawn 60s", waits);
}

#[test]
fn members_that_run_and_do_not_find_each_other_are_started_anew_one_at_a_time() {
    let sketch = |third: &str| {
        format!(
            "want 3 on 3.5.21 bootstrapped
             demo-0 voter alone withdrawn 15s old
             demo-1 voter alone withdrawn 15s old
             {third}
             membership unknown"
        )
    };
    check(
        &sketch("demo-2 voter down silent 60s"),
        "3 pods, 3 configs, restart the pod of member 1: it has had no leader for too long; waits: MembershipUnknown",
    );
    let alone = "3 pods, 3 configs, nothing to do; waits: MembershipUnknown";
    // The one before has just come back.
    check(&sketch("demo-2 voter alone unready"), alone);
    check(&sketch("demo-2 voter down terminating old"), alone);
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 voter alone withdrawn 15s old
         demo-1 voter down silent 60s
         demo-2 voter down silent 60s
         membership unknown",
        alone,
    );
}

#[test]
fn a_kubelet_that_looked_before_the_volume_was_bound_is_made_to_look_again_once() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21
         demo-0 leader
         demo-1 voter
         demo-2 voter dead",
    );
    let pod = observed.pods.get_mut(&2).unwrap();
    (pod.node, pod.ip) = (Some("node-1".to_owned()), None);
    let woken = "annotate the pod of member 2 to make the kubelet retry mounting its volume";
    let action = |observed: &Observed| plan(&desired, observed, NOW).action;
    assert_eq!(action(&observed).unwrap().to_string(), woken);
    let changed = |change: fn(&mut Observed)| {
        let mut observed = observed.clone();
        change(&mut observed);
        action(&observed)
    };
    assert_eq!(changed(|it| it.pods.get_mut(&2).unwrap().resynced = true), None);
    assert_eq!(changed(|it| it.pods.get_mut(&2).unwrap().created = Some(NOW)), None);
    assert_eq!(changed(|it| it.claims.get_mut(&2).unwrap().bound = false), None);
}

#[test]
fn members_that_wait_for_each_other_to_start_are_parted() {
    let (desired, mut observed) = read(
        "want 4 on 3.6.16 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 learner
         demo-3 learner",
    );
    let action = |observed: &Observed| {
        let action = plan(&desired, observed, NOW).action;
        action.map(|action| action.to_string())
    };
    let parted = "restart the pod of member 3: this member and another are deadlocked, each waiting for the other to start";
    let mut running_for = |seconds: [i64; 2]| {
        for (ordinal, seconds) in (2..).zip(seconds) {
            let pod = observed.pods.get_mut(&ordinal).unwrap();
            pod.started = Some(NOW - SignedDuration::from_secs(seconds));
        }
        action(&observed)
    };
    assert_eq!(running_for([9, 3]).as_deref(), Some(parted));
    assert_eq!(running_for([9, 2]), None);
    observed.pods.get_mut(&2).unwrap().joined = true;
    assert_ne!(action(&observed).as_deref(), Some(parted));
}
